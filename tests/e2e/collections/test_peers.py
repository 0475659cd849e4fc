#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""Peers with empty, older and foreign data folders, and replicas that differ.

[SEED=N] test_peers.py BUILD [--long] [CASE...]"""
import os
import pathlib
import re
import signal
import socket
import ssl
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import paths  # noqa: F401
from cluster_lib import ADMIN, Cluster, close_all, count, promote, upsert, values, wait_for
from cluster_lib import Asker, reserve_ports
from peers_lib import HEAL_SECONDS, back_up, has_logged, logged, replace_folder, run_sql, stored, wait_healed
from peers_random import Run
from harness import (DROVER, IS_LONG, ask, attempt, check_same as same, finish, is_chosen, must, outcomes, run_command,
                     truth)

IDS = range(60)
LONG_SEEDS = range(3, 43)
LONG_FAULTS = 15


def filled(ids=IDS, **layout):
    c = Cluster(3).start()
    c.create("c", **layout)
    same("points", upsert(c.peers[0], "c", ids)[0], 200)
    return c


def metric(peer, name):
    status, text = ask(peer.port, "GET", "/metrics", headers={"api-key": ADMIN})
    must(status == 200, text)
    return sum(float(line.split()[-1]) for line in text.splitlines() if line.startswith(name))


def has_stopped(peer):
    return has_logged(peer, "CONFLICT.*--data") and not peer.is_ready()


def lose_machine(peer):
    """The note beside the folder is lost too."""
    replace_folder(peer)
    pathlib.Path(f"{peer.dir}.peers").unlink(missing_ok=True)


def finds_its_cluster(peer, options=()):
    """A first peer that knows no others listens for a limited time, which a loaded machine may miss."""
    lose_machine(peer)
    os.unlink(peer.log)
    peer.start(more=options)
    wait_for("it starts", lambda: has_logged(peer, r"peer=\d+ raft=\S+ api="))
    return has_logged(peer, "rejoining=yes")


def case_empty_and_older_folders_are_filled_again():
    c = filled(shards=3, replicas=2)
    first, second, third = c.peers
    before = stored(second)
    replace_folder(second)
    second.start(first, fault="cluster.folder.before_propose=kill")
    wait_for("it dies before the catalog knows its new folder", second.has_died)
    second.start()
    wait_healed(c, "c")
    same("the emptied peer has its points", stored(second), before)

    backup = back_up(second)
    second.start()
    wait_healed(c, "c")
    same("newer points", upsert(first, "c", IDS, 1)[0], 200)
    replace_folder(second, backup)
    second.start(first)
    wait_healed(c, "c")
    same("the restored peer has the newer points", stored(second), dict.fromkeys(before, 1))

    c.give_leadership(first)
    third.kill()
    same("a forced removal", first.ask("DELETE", "/cluster/peer/3?force=true")[0], 200)
    wait_healed(c, "c")
    same("the lost copies are made again", [stored(first), stored(second)], [dict.fromkeys(IDS, 1)] * 2)
    wait_for("the gauges agree", lambda: [2, 0] == [
        metric(first, f"drover_cluster_{name}") for name in ("members", "dead_replicas")])
    second.kill()
    same("a promotion without a quorum does not wait", promote(first, "c", timeout=3600)[0], 503)
    return c


def case_the_leader_is_removed_through_another_peer():
    c = Cluster(3).start()
    first, second, third = c.peers
    c.give_leadership(first)
    same("the removal", second.ask("DELETE", "/cluster/peer/1?timeout=60", seconds=90)[0], 200)
    first.kill()
    same("the last but one", third.ask("DELETE", "/cluster/peer/2?timeout=60", seconds=90)[0], 200)
    second.kill()
    c.create("c", shards=1, replicas=1)
    same("no removed peer counts as a voter", upsert(third, "c", IDS)[0], 200)
    return c


def force_election(peer):
    return peer.ask("POST", "/cluster/recover?force=true", seconds=60)[0]


def case_two_peers_survive_the_loss_of_the_first_folder():
    c = Cluster(2).start()
    first, second = c.peers
    c.create("c", shards=2, replicas=2)
    same("points", upsert(first, "c", IDS)[0], 200)
    wait_for("it notes its peers", lambda: os.path.exists(f"{first.dir}.peers"))
    second.kill()
    replace_folder(first)
    truth("--bootstrap refuses while the others are down",
          first.start().process.wait(60) > 0 and has_logged(first, "--bootstrap: .*http"))
    wait_for("the intact peer runs", second.start().does_answer)
    same("no election is forced while a peer is down", force_election(second), 503)
    replace_folder(first)
    wait_for("the emptied peer runs", first.start().does_answer)
    same("it cannot be made the leader", force_election(first), 400)
    truth("the two elect nobody", not first.is_ready() and not second.is_ready())
    wait_for("the election is forced", lambda: force_election(second) == 200)
    wait_healed(c, "c")
    same("the emptied peer has its points", stored(first), dict.fromkeys(IDS, 0))
    return c


def case_named_peers_decide_between_beginning_and_rejoining():
    c = Cluster(3)
    first, second, third = c.peers
    named = ["--peers", ",".join(p.url for p in c.peers)]
    for p in (second, third):
        wait_for("it waits for a cluster", p.start(first).does_answer)
    first.start(more=named)
    wait_for("a cluster begins", lambda: all(p.is_ready() for p in c.peers))
    c.wait_members([1, 2, 3])
    c.create("c", shards=1, replicas=3)
    same("points", upsert(third, "c", IDS)[0], 200)
    wait_healed(c, "c")
    lose_machine(first)
    lose_machine(second)
    wait_for("it rejoins although a named peer is down", first.start(more=named).does_answer)
    same("it decides that once", len(logged(first, "rejoining=yes")), 1)
    second.start(first)
    wait_for("the only intact peer is elected", lambda: force_election(third) == 200)
    wait_healed(c, "c")
    same("both are filled again", [stored(first), stored(second)], [dict.fromkeys(IDS, 0)] * 2)
    return c


def case_a_first_peer_without_any_trace_yields_to_its_cluster():
    c = filled(shards=3, replicas=1)
    first, second, third = c.peers
    lost = stored(first)
    second.kill()
    third.kill()
    lose_machine(first)
    wait_for("with no trace of its cluster, it starts alone", first.start().is_ready)
    second.start()
    third.start()
    wait_for("it stops when its old cluster is back", lambda: has_stopped(first))
    same("it does not show its empty catalog", first.ask("GET", "/collections")[0], 503)
    wait_for("the old cluster goes on", lambda: second.is_ready() and third.is_ready())
    replace_folder(first, back_up(first))
    truth("a foreign folder cannot join", first.start(second).process.wait(60) > 0)

    wait_for("--bootstrap finds the running cluster", lambda: finds_its_cluster(first))
    wait_for("its only copy is lost", lambda: second.get("/collections/c")["status"] == "red")
    truth("no answer has holes", re.search(r"shard \d+ .*replica", count(second, "c")))
    shard = next(s for s in second.get("/collections/c/cluster")["remote_shards"] if s["peer_id"] == 1)
    accept = {"activate_replica": {"shard_id": shard["shard_id"], "peer_id": 1}}
    same("the loss is accepted", second.ask("POST", "/collections/c/cluster", accept)[0], 200)
    same("only without an active replica", second.ask("POST", "/collections/c/cluster", accept)[0], 400)
    wait_healed(c, "c")
    same("the rest is there", count(first, "c"), len(IDS) - len(lost))
    return c


def case_a_peer_with_an_older_folder_does_not_vote():
    c = Cluster(3).start()
    first, second, third = c.peers
    backup = back_up(second)
    wait_for("it is back", second.start().is_ready)
    c.agree("all know its new generation")
    third.kill()
    replace_folder(second, backup)
    wait_for("no leader is left", lambda: "leader" not in first.info()["raft_info"])
    second.start(first)
    wait_for("it says why it abstains", lambda: has_logged(second, "voting=no"))
    wait_for("it runs", second.does_answer)
    same("the two elect nobody", first.ask("PUT", "/collections/c?timeout=4", {})[0], 500)
    first.kill()
    second.kill()
    wait_for("it restarts with nobody to ask", second.start().does_answer)
    truth("and still abstains", second.inside("hello")["is_abstaining"])
    first.start()
    third.start()
    wait_for("the intact majority takes it back", second.is_ready)
    return c


def case_replicas_that_differ_are_repaired():
    ids = range(2100)  # several ranges
    c = filled(ids, shards=1, replicas=3)
    first, second, third = c.peers
    same("a deletion", first.ask("POST", "/collections/c/points/delete", {"points": [0]})[0], 200)
    wanted = dict.fromkeys(ids[1:], 0)
    wait_healed(c, "c")
    second.kill()
    run_sql(second, "DELETE FROM points")
    wait_for("it is back", second.start().is_ready)
    truth("a peer compares before it serves", values(second, "c", ids) == wanted)

    run_sql(third, "UPDATE points SET version = 1, doc = ? WHERE doc IS NULL OR seq % 500 = 0", '{"payload":{"v":-1}}')
    same("a write", upsert(first, "c", [1])[0], 200)
    wait_for("old points and a missed deletion are repaired", lambda: stored(third) == wanted, HEAL_SECONDS)
    wait_for("and counted", lambda: metric(third, "drover_replica_repaired_points_total") >= 5)
    return c


def case_a_resharding_survives_the_loss_of_its_source():
    c = filled(shards=1, replicas=2)
    lost, intact, target = sorted(c.peers, key=lambda p: not stored(p))

    def run(operation, **fields):
        return intact.ask("POST", "/collections/c/cluster", {operation: fields})[0]

    def transfer(source):
        return {"shard_id": 0, "to_shard_id": 1, "from_peer_id": source.number, "to_peer_id": target.number}
    c.give_leadership(intact)
    same("it begins", run("start_resharding", direction="up", peer_id=target.number), 200)
    replace_folder(lost)
    same("a transfer from the lost peer", run("replicate_shard", **transfer(lost)), 200)
    lost.start(intact)
    wait_for("the transfer is tried twice", lambda: len(logged(lost, r"shard=0 to=\d+ failures=.*whole")) >= 2)
    same("it does not look complete", run("commit_read_hash_ring"), 400)
    same("it is aborted", run("abort_transfer", **transfer(lost)), 200)
    same("and repeated from the other replica", run("replicate_shard", **transfer(intact)), 200)
    for step in ("commit_read_hash_ring", "commit_write_hash_ring", "finish_resharding"):
        wait_for(step, lambda: run(step) == 200)
    wait_healed(c, "c")
    same("no point is lost", values(lost, "c", IDS), dict.fromkeys(IDS, 0))
    return c


def case_idle_clients_leave_room_for_the_peers():
    c = Cluster(2).start()
    first, second = c.peers
    c.create("c", shards=1, replicas=2)
    pool = [Asker(second.host, second.port) for _ in range(450)]
    same("every client is served", {client.ask("GET", "/collections")[0] for client in pool}, {200})
    same("points", upsert(first, "c", IDS)[0], 200)
    same("they reached the other peer", stored(second), dict.fromkeys(IDS, 0))
    for client in pool:
        client.close()
    return c


def case_everything_runs_over_tls():
    c = Cluster(3)
    first, second, third = c.peers
    cert, key = f"{c.top}/cert.pem", f"{c.top}/key.pem"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
                    "-subj", "/CN=peer", "-addext", "subjectAltName=IP:127.0.0.1", "-out", cert, "-keyout", key],
                   check=True, capture_output=True)
    secret = ["--raft-secret-file", c.write("raft", "0123456789abcdef0123\n"), "--tls-ca", cert]
    tls = [*secret, "--tls-cert", cert, "--tls-key", key]
    for p in c.peers:
        p.asker.tls = p.inner.tls = ssl.create_default_context(cafile=cert)
        p.rpc = reserve_ports(1)[0]
    c.start(lambda p: [*tls, "--grpc-listen", f"127.0.0.1:{p.rpc}"])
    c.create("c", shards=2, replicas=3)
    same("points", upsert(second, "c", IDS)[0], 200)
    same("they reached the other peers", stored(third), dict.fromkeys(IDS, 0))
    http2 = ssl.create_default_context(cafile=cert)
    http2.set_alpn_protocols(["h2"])
    with http2.wrap_socket(socket.create_connection(("127.0.0.1", first.rpc)), server_hostname="127.0.0.1") as s:
        same("gRPC", s.selected_alpn_protocol(), "h2")
    command = [DROVER, "collection", "list", "--server", first.url, "--token-file", f"{c.top}/token"]
    same("the command line checks the certificate", [
        run_command(command, None, variables=env).returncode == 0
        for env in ({}, {"DROVER_CA_FILE": cert})], [False, True])
    wait_for("--bootstrap finds the running cluster", lambda: finds_its_cluster(first, tls))
    wait_healed(c, "c")
    same("a graceful end", third.stop(), 0)
    third.start(more=secret)
    wait_for("a peer without TLS is not heard", lambda: has_logged(third, r"from=.* cause=handshake"))
    return c


def case_random_faults_of_three():
    return Run(1).play(5)


def case_random_faults_of_five():
    return Run(2).play(2)


def run_case(case):
    attempt(case.__name__, lambda: case().close(), is_counted=False)


def main():
    cases = [f for n, f in globals().items() if n.startswith("case_") and is_chosen(n)]
    if "SEED" in os.environ:
        cases = [lambda: Run(int(os.environ["SEED"])).play(LONG_FAULTS)]
    os.environ["DROVER_COMPARE_SECONDS"] = "1"
    signal.signal(signal.SIGTERM, lambda *_: (close_all(), os._exit(130)))
    try:
        with ThreadPoolExecutor(4) as pool:  # the cases mostly wait
            list(pool.map(run_case, reversed(cases)))
        for seed in LONG_SEEDS if IS_LONG else ():
            if not outcomes["failed"]:
                run_case(lambda: Run(seed).play(LONG_FAULTS))
        for peer in (p for c in Cluster.all_tops for p in c.peers if os.path.exists(p.log)):
            lines = [line for line in peer.tail(100000).splitlines() if "request m" not in line]
            print(f"--- {peer}", *lines[-15:], sep="\n")
    finally:
        close_all()
    return finish()


if __name__ == "__main__":
    sys.exit(main())
