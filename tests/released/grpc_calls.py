# SPDX-License-Identifier: Apache-2.0
"""Sends one gRPC call without a gRPC library."""
import socket
import struct

from program import LIMIT_S

DATA, HEADERS, SETTINGS = 0, 1, 4  # HTTP/2 frames
END_STREAM, END_HEADERS = 1, 4  # and their flags


def protobuf(message):
    """Encodes field numbers below 16, and numbers and lengths below 128."""
    out = b""
    for number, value in message.items():
        if isinstance(value, int):
            out += bytes([number << 3, value])
        else:
            data = value.encode() if isinstance(value, str) else protobuf(value)
            out += bytes([number << 3 | 2, len(data)]) + data
    return out


def frame(kind, flags, stream, payload=b""):
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def send(port, call, message, token):
    """Only a call that succeeds gets a message in reply. Uses bare HTTP/2, because curl loses early replies."""
    data = protobuf(message)
    headers = {":method": "POST", ":scheme": "http", ":path": f"/{call}", ":authority": "localhost", "te": "trailers",
               "content-type": "application/grpc", "api-key": token}
    block = "".join(f"\0{len(name):c}{name}{len(value):c}{value}" for name, value in headers.items()).encode()
    with socket.create_connection(("127.0.0.1", port), LIMIT_S) as connection, connection.makefile("rb") as reply:
        connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0)
                           + frame(HEADERS, END_HEADERS, 1, block)
                           + frame(DATA, END_STREAM, 1, struct.pack(">BI", 0, len(data)) + data))
        kind, flags, outcome = None, 0, "fails"
        while not (kind == HEADERS and flags & END_STREAM):
            length, kind, flags, _ = struct.unpack(">3sBBI", reply.read(9))
            payload = reply.read(int.from_bytes(length, "big"))
            if kind == DATA:
                outcome = "succeeds"
    return outcome, payload
