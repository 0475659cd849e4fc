#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Points written and read per second over three peers with two replicas, by one client.

bench_points.py DROVER [SECONDS per figure] [SHARDS of the large collection]
"""
import contextlib
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator

BATCH = 2000
POINTS = {"points": [{"id": i, "vector": [i, 1, 2, 3], "payload": {"n": i}} for i in range(BATCH)]}


def call(method: str, url: str, body: object = None) -> None:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"content-type": "application/json"}, method=method)
    with urllib.request.urlopen(request, timeout=300) as answer:
        answer.read()


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as s:
        return f"127.0.0.1:{s.getsockname()[1]}"


def wait_ready(url: str) -> None:
    for _ in range(1200):
        with contextlib.suppress(OSError):
            return call("GET", f"{url}/readyz")
        time.sleep(0.05)
    raise SystemExit(f"{url} did not become ready")


@contextlib.contextmanager
def cluster(drover: str, compare_seconds: int) -> Iterator[str]:
    urls: list[str] = []
    with tempfile.TemporaryDirectory() as top, contextlib.ExitStack() as peers:
        for number in "123":
            address = free_address()
            peer = peers.enter_context(subprocess.Popen(
                [drover, "serve", "--data", f"{top}/{number}", "--listen", address, "--raft-listen", free_address(),
                 "--allow-anonymous",
                 "--raft-id", number, *(["--join", urls[0]] if urls else ["--bootstrap"])],
                env={**os.environ, "DROVER_COMPARE_SECONDS": str(compare_seconds)},
                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
            peers.callback(peer.kill)
            urls.append(f"http://{address}")
            wait_ready(urls[-1])
        yield urls[0]


def rate(seconds: float, method: str, url: str, body: object) -> float:
    call(method, url, body)  # creates and opens the shards
    begun, points = time.monotonic(), 0
    while time.monotonic() - begun < seconds:
        call(method, url, body)
        points += BATCH
    return points / (time.monotonic() - begun)


def main() -> None:
    seconds = float(sys.argv[2]) if len(sys.argv) > 2 else 4
    many = int(sys.argv[3]) if len(sys.argv) > 3 else 1000
    print("shards  comparison  written/s     read/s")
    for shards, compares in ((many // 10, False), (many // 10, True), (many, True)):
        with cluster(sys.argv[1], 1 if compares else 86400) as peer:
            url = f"{peer}/collections/bench"
            vectors = {"size": 4, "distance": "Dot"}
            call("PUT", url, {"vectors": vectors, "shard_number": shards, "replication_factor": 2})
            written = rate(seconds, "PUT", f"{url}/points", POINTS)
            read = rate(seconds, "POST", f"{url}/points", {"ids": list(range(BATCH))})
        print(f"{shards:6}  {'on' if compares else 'off':10} {written:10.0f} {read:10.0f}", flush=True)


if __name__ == "__main__":
    main()
