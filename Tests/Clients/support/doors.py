"""One call, through either of a member's doors: gRPC, and the JSON gateway."""

import http.client
import json
from contextlib import closing

from . import http2, messages
from .messages import METHODS

# grpc-gateway's, by gRPC's code.
HTTP_STATUS = {
    0: 200, 1: 499, 2: 500, 3: 400, 4: 504, 5: 404, 7: 403, 8: 429, 9: 400, 11: 400, 12: 501, 14: 503, 15: 500,
    16: 401,
}


def http_connection(port, seconds, tls=None):
    if not tls:
        return http.client.HTTPConnection("127.0.0.1", port, timeout=seconds)
    tls.set_alpn_protocols(["http/1.1"])
    return http.client.HTTPSConnection("127.0.0.1", port, timeout=seconds, context=tls)


class GRPCCall:
    """A call with one request, or a list of them, on a connection of its own."""

    def __init__(self, member, method, request, metadata=(), seconds=20, tls=None):
        _, self.request, self.response, streams = METHODS[method]
        self.connection = http2.Connection(member.client_port, timeout=seconds, tls=tls)
        self.stream = self.connection.open("/" + method, metadata)
        self.taken = 0
        self.send(request, end=streams != "both")

    def send(self, request, end=False):
        requests = request if isinstance(request, list) else [request]
        data = b"".join(http2.grpc_frame(messages.encode(self.request, one)) for one in requests)
        self.connection.send(self.stream, data, end)

    def next(self):
        """The next answer; (code, text) when the call has ended."""
        reply = self.connection.replies[self.stream]
        while True:
            begin = self.taken + 5
            end = begin + int.from_bytes(reply.data[begin - 4 : begin], "big")
            if end <= len(reply.data):
                self.taken = end
                return messages.decode(self.response, bytes(reply.data[begin:end]))
            if reply.ended or self.connection.closed:
                return reply.status, reply.text
            self.connection.read_frame()

    def close(self):
        self.connection.close()


class GatewayCall:
    """The same through the gateway, where all requests are sent at the beginning."""

    def __init__(self, member, method, request, metadata=(), seconds=20, tls=None):
        path, kind, self.response, self.streams = METHODS[method]
        requests = request if isinstance(request, list) else [request]
        body = "".join(json.dumps(messages.to_json(kind, one)) for one in requests)
        fields = {
            name if name.startswith(("grpc-", "authorization")) else f"Grpc-Metadata-{name}": value
            for name, value in metadata
        }
        self.connection = http_connection(member.client_port, seconds, tls)
        self.connection.request("POST", path, body, {"accept": "*/*", **fields})
        self.answer = self.connection.getresponse()

    def next(self):
        """As over gRPC. What is no JSON, or has a status that does not fit its code, is ("HTTP status", body)."""
        line, status = self.answer.readline().decode(errors="replace").strip(), self.answer.status
        if not line.startswith("{"):
            return (0, "") if status == 200 and not line else (f"HTTP {status}", line)
        said = json.loads(line)
        if "error" not in said:
            return messages.from_json(self.response, said["result"] if self.streams else said)
        said = said["error"] if isinstance(said["error"], dict) else said
        code = said.get("grpc_code", said.get("code"))
        fits = HTTP_STATUS.get(code) == said.get("http_code", status)
        return (code, said["message"]) if fits else (f"HTTP {status}", line)

    def close(self):
        self.answer.close()
        self.connection.close()


def over_grpc(member, method, request={}, metadata=(), seconds=20):
    """(code, text) of a call with one request, or a list of them; of a stream, when the member has ended it."""
    with closing(GRPCCall(member, method, request, metadata, seconds)) as call:
        reply = call.connection.wait(call.stream, seconds)
        return reply.status, reply.text


def over_gateway(member, method, request={}, metadata=(), seconds=20):
    """(HTTP status, what the body says of the error); an error of a stream is the last of its lines."""
    with closing(GatewayCall(member, method, request, metadata, seconds)) as call:
        lines = call.answer.read().decode().splitlines()
    said = json.loads(lines[-1]) if lines else {}
    if call.streams:
        said = said.get("error", {})
        # Each version has the names of its own for these; ours has both.
        return call.answer.status, {name: said.get(name) for name in ("grpc_code", "http_code", "message")}
    return call.answer.status, {name: said.get(name) for name in ("error", "code", "message")}


def said_by_gateway(method, code, text):
    """What `over_gateway` is to come back with where `over_grpc` comes back with (code, text)."""
    status = HTTP_STATUS[code]
    if METHODS[method][3]:
        return status, {"grpc_code": code, "http_code": status, "message": text}
    return status, {"error": text, "code": code, "message": text}
