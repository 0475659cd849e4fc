# SPDX-License-Identifier: Apache-2.0
"""Three peers. Peer 2 has lost its disk with the only copy of a shard, and peer 3 is gone."""
import signal

from host import Shell
from harness import same, wait_for


def serve(number, folder):
    return (f"drover serve --data {folder} --listen 127.0.0.{number}:8350 --raft-listen 127.0.0.{number}:8351 "
            f"--raft-id {number} --peer-token-file peer.token "
            + ("--bootstrap" if number == 1 else "--join http://127.0.0.1:8350"))


def second_knows_its_loss(host):
    try:
        return host.request("GET", "/collections/books", address="127.0.0.2:8350")["result"]["status"] == "red"
    except OSError:
        return False


def get(host, path):
    return host.request("GET", path)["result"]


def holders(host):
    shards = get(host, "/collections/books/cluster")
    return [1] * len(shards["local_shards"]) + [shard["peer_id"] for shard in shards["remote_shards"]]


def prepare(host):
    host.write("peer.token", "0123456789abcdef0123")
    _, second, third = (host.daemon(serve(n, f"d{n}"), f"127.0.0.{n}:8350") for n in (1, 2, 3))
    host.request("PUT", "/collections/books?timeout=120", {"shard_number": 1})
    if holders(host) != [2]:
        move = {"shard_id": 0, "from_peer_id": holders(host)[0], "to_peer_id": 2}
        host.request("POST", "/collections/books/cluster?timeout=120", {"move_shard": move})
        wait_for("the move", lambda: holders(host) == [2])
    second.stop(signal.SIGTERM, 0)
    Shell(serve(2, "empty")).run_until("the loss", lambda: second_knows_its_loss(host))
    third.stop(signal.SIGTERM, 0)
    wait_for("a leader", lambda: get(host, "/cluster")["raft_info"].get("leader") in (1, 2))


def check(host):
    same(set(get(host, "/cluster")["peers"]), {"1", "2"})
    wait_for("the collection", lambda: get(host, "/collections/books")["status"] == "green")
