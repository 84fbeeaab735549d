// JSON like that of Kubernetes' pods. It follows from the key and the version alone, so a reader can check every byte.
#pragma once

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { podSizeMin = 10 << 10, podSizeMax = 20 << 10 };

static inline uint64_t splitmix64(uint64_t *state) {
    uint64_t z = (*state += 0x9e3779b97f4a7c15u);
    z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9u;
    z = (z ^ z >> 27) * 0x94d049bb133111ebu;
    return z ^ z >> 31;
}

/// The same for all versions of a key.
static inline size_t pod_size(uint64_t key) { return podSizeMin + splitmix64(&key) % (podSizeMax - podSizeMin); }

/// Field names that repeat, between names and digests that do not. Returns the size.
static inline size_t write_pod(char *out, uint64_t key, uint64_t version) {
    enum { partMax = 256 };
    static const struct { const char *text; int digits; } parts[] = {
        {"\"valueFrom\":{\"fieldRef\":{\"apiVersion\":\"v1\",\"fieldPath\":\"status.podIP\"}},\"name\":\"ENV_", 8},
        {"\"mountPath\":\"/var/run/secrets/kubernetes.io/serviceaccount\",\"readOnly\":true,\"name\":\"access-", 5},
        {"\"imagePullPolicy\":\"IfNotPresent\",\"imageID\":\"registry.example.com/shop/service@sha256:", 64},
        {"\"ready\":true,\"restartCount\":0,\"started\":true,\"lastState\":{},\"containerID\":\"containerd://", 64},
        {"\"apiVersion\":\"apps/v1\",\"kind\":\"ReplicaSet\",\"controller\":true,\"uid\":\"", 32},
        {"\"f:resources\":{\".\":{},\"f:limits\":{\"f:cpu\":{},\"f:memory\":{}}},\"manager\":\"kubelet-", 6},
        {"\"httpGet\":{\"path\":\"/healthz\",\"port\":8080},\"periodSeconds\":10,\"name\":\"probe-", 10},
        {"\"key\":\"node.kubernetes.io/not-ready\",\"operator\":\"Equal\",\"effect\":\"NoExecute\",\"value\":\"", 8},
    };
    size_t size = pod_size(key);
    uint64_t state = key << 20 ^ version;
    char *p = out + sprintf(out, "{\"kind\":\"Pod\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"pod-%" PRIu64
                                 "\",\"generation\":%" PRIu64 "},\"spec\":[{", key, version);
    while (p + partMax < out + size) {
        uint64_t part = splitmix64(&state) % (sizeof parts / sizeof *parts), bits = 0;
        p = stpcpy(p, parts[part].text);
        for (int i = 0; i < parts[part].digits; i++, bits >>= 4) {
            if (i % 16 == 0) bits = splitmix64(&state);
            *p++ = "0123456789abcdef"[bits & 15];
        }
        p = stpcpy(p, "\"},{");
    }
    p = stpcpy(p, "}]}");
    memset(p, ' ', (size_t)(out + size - p));
    return size;
}
