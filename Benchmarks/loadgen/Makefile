# Builds the load generator and the baseline probe into OUT (scripts/bench calls this).
OUT ?= ../../.tools/bin
CFLAGS ?= -O2 -g -std=gnu11 -Wall -Wextra -Werror -pthread
LIBRARIES := $(shell pkg-config --cflags --libs libnghttp2 libssl libcrypto)

all: $(OUT)/loadgen $(OUT)/baseline

$(OUT)/loadgen: loadgen.c http2.c http2.h histogram.h pods.h protobuf.h servers.h Makefile
	@mkdir -p $(OUT)
	$(CC) $(CFLAGS) -o $@ loadgen.c http2.c $(LIBRARIES)

$(OUT)/baseline: baseline.c histogram.h Makefile
	@mkdir -p $(OUT)
	$(CC) $(CFLAGS) -o $@ baseline.c

clean:
	rm -f $(OUT)/loadgen $(OUT)/baseline

.PHONY: all clean
