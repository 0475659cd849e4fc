# SPDX-License-Identifier: Apache-2.0
"""A Qdrant for tests: the real one if `qdrant` is on PATH, and otherwise drover's own daemon.

    with Qdrant(drover_program, folder, peers=3) as server:
        server.call("PUT", "/collections/c", {"vectors": {"size": 4, "distance": "Dot"}})

`server.url` is a front on loopback. It adds what the daemon lacks: filters, "insert_only", and an API key. The same
cases run on both, which checks the stand-in. On either, `server.before(method, path, body)` is called for each request
through the front. It may change the server, and may return LOSE_REPLY, or an HTTP status to answer with instead."""
import ctypes
import http.client
import http.server
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading

import qdrant_server
from ports import reserve_port
from qdrant_server import HOST, Refused, wait_until
from harness import ask

LOSE_REPLY = "lose the reply"
TESTS = {"lt": lambda a, b: a < b, "lte": lambda a, b: a <= b, "gt": lambda a, b: a > b, "gte": lambda a, b: a >= b}


def listed(value):
    return [] if value is None else value if isinstance(value, list) else [value]


def values_at(payload, key):
    values = [payload]
    for name in re.findall(r"\[]|[^.[]+", key):
        if name == "[]":
            values = [found for value in values if isinstance(value, list) for found in value]
        else:
            values = [value.get(name) for value in values if isinstance(value, dict)]
    return [found for value in values for found in listed(value)]


def is_within(value, test, bound):
    """Times are compared as texts, so both need the same form. A date is its midnight."""
    value, bound = (f"{one}T00:00:00Z" if isinstance(one, str) and len(one) == 10 else one for one in (value, bound))
    return type(value) in ((str,) if isinstance(bound, str) else (int, float)) and TESTS[test](value, bound)


def holds(condition, point):
    if "has_id" in condition:
        return point["id"] in condition["has_id"]
    if "is_empty" in condition:
        return not values_at(point["payload"], condition["is_empty"]["key"])
    if "key" not in condition:
        must, should, must_not = (listed(condition.get(name)) for name in ("must", "should", "must_not"))
        return (all(holds(c, point) for c in must) and not any(holds(c, point) for c in must_not)
                and (not should or any(holds(c, point) for c in should)))
    values = values_at(point["payload"], condition["key"])
    if "values_count" in condition:
        return all(TESTS[name](len(values), bound) for name, bound in condition["values_count"].items())
    if "range" in condition:
        return any(all(is_within(value, name, bound) for name, bound in condition["range"].items()) for value in values)
    wanted = condition["match"]["any"] if "any" in condition["match"] else [condition["match"]["value"]]
    return any(type(value) is type(one) and value == one for value in values for one in wanted)


class Front(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def answer(self):
        qdrant = self.server.qdrant
        text = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        order = qdrant.before(self.command, self.path, json.loads(text) if text else None)
        key = self.headers.get("api-key") or self.headers.get("Authorization", "").removeprefix("Bearer ")
        if isinstance(order, int):
            status, reply = order, '{"status":{"error":"refused by the test"}}'
        else:
            status, reply = qdrant.exchange(self.command, self.path, text, key)
        if order == LOSE_REPLY:
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n{")  # libcurl would repeat after silence
            self.close_connection = True
            return
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", len(reply.encode()))
        self.end_headers()
        self.wfile.write(reply.encode())

    do_GET = do_PUT = do_POST = do_PATCH = do_DELETE = answer


class QuietServer(http.server.ThreadingHTTPServer):
    def handle_error(self, *_):
        """Killed clients leave broken connections."""


class Qdrant:
    """`cluster` is the real one, or None. `peers` applies to it alone."""

    def __init__(self, drover, folder, peers=1, api_key=None):
        self.before = lambda method, path, body: None
        self.api_key, self.cluster, self.daemon = api_key, None, None
        self.lock = threading.Lock()
        if qdrant_server.is_available():
            self.cluster = qdrant_server.Cluster(folder, peers, api_key)
            self.port = self.cluster.peers[0].port
        else:
            self.port = reserve_port()
            os.makedirs(folder, exist_ok=True)
            self.daemon = subprocess.Popen(
                [drover, "serve", "--data", folder, "--listen", f"{HOST}:{self.port}", "--raft-listen",
                 f"{HOST}:{reserve_port()}", "--bootstrap", "--allow-anonymous"],
                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            wait_until(lambda: self.call("GET", "/cluster")["raft_info"]["leader"], "the daemon")
        self.front = QuietServer((HOST, reserve_port()), Front)
        self.front.qdrant = self
        self.url = f"http://{HOST}:{self.front.server_port}"
        threading.Thread(target=self.front.serve_forever, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.front.shutdown()
        self.front.server_close()
        if self.cluster:
            self.cluster.kill()
        else:
            self.daemon.kill()
            self.daemon.wait()

    def call(self, method, path, body=None):
        """Returns the answer's "result", or raises Refused. It does not pass `before`."""
        status, text = self.exchange(method, path, b"" if body is None else json.dumps(body).encode(), self.api_key)
        if status >= 300:
            raise Refused(status, text)
        answer = json.loads(text)
        return answer.get("result", answer)

    def points(self, collection):
        """All points with payloads and vectors, by shard key and id."""
        shards = self.call("GET", f"/collections/{collection}/cluster")
        keys = {shard.get("shard_key") for shard in shards["local_shards"] + shards["remote_shards"]}
        path = f"/collections/{collection}"
        return {(key, point["id"]): point for key in keys
                for point in self.scroll(self.call, path, {"shard_key": key, "with_vector": True})}

    @staticmethod
    def scroll(call, collection, asked):
        body = {"limit": 500, "with_payload": True,
                **{name: value for name, value in asked.items() if value is not None}}
        while True:
            page = call("POST", collection + "/points/scroll", body)
            yield from page["points"]
            if page.get("next_page_offset") is None:
                return
            body["offset"] = page["next_page_offset"]

    def send(self, method, path, text, key=None):
        return ask(self.port, method, path, text or None, {"api-key": key} if key else {})

    def ask(self, method, path, body):
        status, text = self.send(method, path, json.dumps(body).encode())
        if status >= 300:
            raise Refused(status, json.loads(text)["status"]["error"])
        return json.loads(text)["result"]

    def exchange(self, method, path, text, key):
        if self.cluster:
            return self.send(method, path, text, key)
        if self.api_key and key != self.api_key:
            return 401, "Invalid API key or JWT"
        if path == "/cluster/metadata/keys/drover-log-cut":  # a promotion of the real one's files leaves this note
            return 200, '{"result":true,"status":"ok"}'
        body = json.loads(text) if text else {}
        with self.lock:
            if not isinstance(body, dict) or not (body.get("filter") or body.get("update_mode")):
                return self.send(method, path, text)
            try:
                result = self.imitate(method, path, body)
            except Refused as refusal:
                return refusal.status, json.dumps({"status": {"error": str(refusal)}})
            return 200, json.dumps({"result": result, "status": "ok"}, separators=(",", ":"), ensure_ascii=False)

    def imitate(self, method, path, body):
        collection, route = re.match(r"(/collections/[^/]+)/points([^?]*)", path).groups()
        key = {"shard_key": body["shard_key"]} if "shard_key" in body else {}
        done = {"operation_id": 0, "status": "completed"}
        if body.get("update_mode") == "insert_only":
            ids = [point["id"] for point in body["points"]]
            taken = {point["id"] for point in self.ask("POST", collection + "/points", {"ids": ids, **key})}
            new = [point for point in body["points"] if point["id"] not in taken]
            return self.ask(method, path, {"points": new, **key}) if new else done
        asked = {"offset": body.get("offset"), "with_vector": body.get("with_vector"), **key}
        matches = (point for point in self.scroll(self.ask, collection, asked) if holds(body["filter"], point))
        if route == "/count":
            return {"count": sum(1 for _ in matches)}
        if route == "/delete":
            ids = [point["id"] for point in matches]
            return self.ask(method, path, {"points": ids, **key}) if ids else done
        assert route == "/scroll", path
        limit = body.get("limit", 10)
        page = [point for _, point in zip(range(limit + 1), matches)]
        if body.get("with_payload") is False:
            page = [{name: value for name, value in point.items() if name != "payload"} for point in page]
        return {"points": page[:limit], "next_page_offset": page[limit]["id"] if len(page) > limit else None}


def main():
    """For C tests: prints its process id and URL, and serves until SIGTERM or the end of its parent."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    ctypes.CDLL(None).prctl(qdrant_server.PR_SET_PDEATHSIG, signal.SIGTERM)
    with tempfile.TemporaryDirectory(prefix="drover-qdrant-") as folder, Qdrant(sys.argv[1], folder) as server:
        print(os.getpid(), server.url, flush=True)
        while True:
            signal.pause()


if __name__ == "__main__":
    main()
