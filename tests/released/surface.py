# SPDX-License-Identifier: Apache-2.0
"""Tries every line of the lists in surface/ on a build."""
import ast
import contextlib
import json
import pathlib
import re
import signal
import socket
import string
import struct
import time

import operations
import stores
from ports import reserve_ports
from program import LIMIT_S, request, same, wait_for
from snapshot import DAY_MS

LISTS = pathlib.Path(__file__).resolve().parent / "surface"
NAMES = ("surface",)
TOKENS = {role: f"{role}-0123456789abcdef" for role in ("read", "operate", "admin", "peer")}
DATA, HEADERS, SETTINGS = 0, 1, 4  # HTTP/2 frames
END_STREAM, END_HEADERS = 1, 4  # and their flags
SAMPLES = {"N": "2", "S": "2", "R": "0.5", "STEP": "2", "UID": "2", "PORT": "8125", "AGE": "2h", "DURATION": "2s",
           "T": "2019-12-16", "Z": "UTC", "WINDOW": "Mon-Fri 08:00-18:00", "LEVEL": "warn", "JSON": "{}",
           "EXTJSON": "{}", "FILE": "drover-data/drover.json", "URL": "sqlite:app.db"}


def try_command(drover, line):
    """With --help the options are parsed and the command is not run."""
    words = []
    for word in line.split():
        name, _, value = word.partition("=")
        words += [name, SAMPLES.get(value, value.split("|")[0])] if value else [name]
    text = drover.run(*words, *([] if "--help" in words else ["--help"]))
    assert f"drover {line.partition('--')[0].strip()}" in text, "the help is about another command"


def try_job(drover, line):
    code, job = line.split(" ", 1)
    drover.run("plan", drover.write("job.json", job), code=int(code))


def try_exit(drover, line):
    first, _, second = line.partition(" & ")
    code, *words = first.split()
    env = dict(word.split("=", 1) for word in words if re.match("[A-Z_]+=", word))
    if not second:
        drover.run(*words[len(env):], code=int(code), **env)
        return
    with drover.background(*words) as process:
        wait_for("the start", lambda: process.poll() is not None or is_working(drover, words[1]))
        if second == "interrupt":
            process.send_signal(signal.SIGINT)
        else:
            drover.run(*second.split())
        same("exit code", process.wait(LIMIT_S), int(code))


def is_working(drover, op):
    status = drover.json("status", op)
    return status["wish"] == "run" and status["steps"]["waiting"] > 0


def try_route(port, line):
    expected, role, method, path, *body = line.split(" ", 4)
    status, text = request(port, method, path, json.loads(body[0]) if body else None, TOKENS.get(role))
    same(text[:300], status, int(expected))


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


def try_grpc(port, line):
    """Only a call that succeeds gets a message in reply. Uses bare HTTP/2, because curl loses early replies."""
    expected, call, message = line.split(" ", 2)
    data = protobuf(ast.literal_eval(message))
    headers = {":method": "POST", ":scheme": "http", ":path": f"/{call}", ":authority": "localhost", "te": "trailers",
               "content-type": "application/grpc", "api-key": TOKENS["admin"]}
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
    same(payload, outcome, expected)


def read(name, values):
    return string.Template((LISTS / name).read_text()).safe_substitute(values)


def failures(name, values, try_line, target):
    for line in read(name, values).splitlines():
        try:
            if not line.startswith("#"):
                try_line(target, line)
        except AssertionError as error:
            yield f"{name}: {line[:100]}: {error}"


def prepare(drover, values):
    """Makes the files and the three operations that the lists refer to."""
    plain, sharded, nodes = (kind(None) for kind in (stores.Sqlite, stores.ShardedSqlite, stores.SqliteNodes))
    for store in (plain, sharded, nodes):
        store.seed(drover.folder)
    drover.write("garbage", "neither JSON nor a database\n" * 40)
    drover.run("run", operations.write_job(drover, nodes, operations.RF1), "--yes")
    drover.run("purge", "--store", sharded.url, "--database", "acme", "--collection", "orders",
               "--filter", '{"k": {"lt": 3}}', "--yes")
    drover.run("submit", operations.write_job(drover, plain, operations.DROP | {"hold_days": 7}), "--yes")
    drover.write("drover-data/drover.json", json.dumps({
        "protect": ["billing*"], "threads": 2, "log_level": "info", "defaults": {"rate": 1000}, "alerts": {},
        "tend": {}, "redis_stats": {"store": values["REDIS"], "allow_scan": True}}))
    return drover


def command_line_failures(drover, values):
    yield from failures("commands.txt", values, try_command, drover)
    yield from failures("jobs.txt", values, try_job, drover)
    drover.write("uri", values["MONGODB"])
    drover.run("mongodb", "drop", "--config", drover.write("drop.json", read("mongodb_config.json", values)),
               ROUTER=values["MONGODB"])
    for segment in drover.folder.rglob("*.dra"):
        segment.write_bytes(segment.read_bytes()[::-1])
    yield from failures("exits.txt", values, try_exit, drover)


def daemon_failures(drover, values):
    http, raft, grpc = reserve_ports(3)
    drover.write("tokens", "".join(f"{role}:{TOKENS[role]}\n" for role in ("read", "operate", "admin")))
    with drover.serve(http, "--tokens", "tokens", "--peer-token-file", drover.write("peer", TOKENS["peer"]),
                      "--raft-listen", f"127.0.0.1:{raft}", "--bootstrap", "--grpc-listen", f"127.0.0.1:{grpc}"):
        yield from failures("routes.txt", values, try_route, http)
        yield from failures("grpc.txt", values, try_grpc, grpc)
        yield from failures("environment.txt", values | {"SERVER": f"http://127.0.0.1:{http}"}, try_exit, drover)


def check(new_drover, name):
    top = new_drover().folder
    with (contextlib.closing(stores.Redis(top)) as redis, contextlib.closing(stores.MongoDb(top)) as mongodb,
          socket.socket() as refusing):
        refusing.bind(("127.0.0.1", 0))
        redis.seed(top)
        mongodb.seed(top)
        values = {"REDIS": redis.url, "MONGODB": mongodb.url, "REFUSED": f"127.0.0.1:{refusing.getsockname()[1]}",
                  "TOMORROW_MS": int(time.time() * 1000) + DAY_MS}
        found = [*command_line_failures(prepare(new_drover(), values), values),
                 *daemon_failures(prepare(new_drover(), values), values)]
    assert not found, "\n".join(found)
