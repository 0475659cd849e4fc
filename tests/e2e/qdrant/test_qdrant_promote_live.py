#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""`drover qdrant promote` and running peers. Most cases need `qdrant` on PATH. Usage: BUILD [NAME...]"""
import contextlib
import functools
import json
import pathlib
import shutil
import sys
import tempfile

import paths  # noqa: F401
from ports import reserve_port
from qdrant_collections import answering
from qdrant_cases import case, cases, real_case
from qdrant_folders import entry, read_log, write_log
from qdrant_limits import Limits
from qdrant_promotion import NAME, NO_ACCESS, PATH, Operator, fill, make_points
from qdrant_server import Cluster, wait_until
from qdrant_standin import Qdrant
from harness import DROVER, INPUT, NOT_FOUND, REFUSED, run_each

KEY = "s3cret-key"


class Site(Operator):
    def __init__(self, folder, stack):
        super().__init__(DROVER, folder / "data")
        self.folder, self.stack, self.cluster = folder, stack, None

    def start(self, peers=3, **settings):
        self.cluster = self.stack.enter_context(Cluster(self.folder / "cluster", peers, **settings))
        return self.cluster

    @property
    def urls(self):
        return [peer.url for peer in self.cluster.running]

    @property
    def storages(self):
        return [peer.storage for peer in self.cluster.peers]

    def restart(self):
        self.cluster.stop()
        self.cluster.start()
        self.cluster.wait_for_shards(NAME)

    def promote_cluster(self, *words):
        self.cluster.wait_for_shards(self.name)
        self.cluster.settle()
        self.cluster.stop()
        self.promote(self.storages, *words)
        self.promote(self.storages, "--confirm", *words)
        self.restart()

    def answers(self, key=None):
        """Searches, filters and every point, which must be the same through all peers."""
        selector = {} if key is None else {"shard_key": key}
        results = []
        for peer in self.cluster.running:
            queries = [{"query": point["vector"], "limit": 10, "with_payload": True} for point in make_points(3, 9)]
            queries += [{**query, "filter": {"must": [{"key": "n", "match": {"value": 3}}]}} for query in queries]
            found = [peer.call("POST", PATH + "/points/query", {**query, **selector})["points"] for query in queries]
            found.append(peer.call("POST", PATH + "/points/scroll",
                                   {"limit": 1000, "with_vector": True, **selector})["points"])
            results.append([[(p["id"], p.get("score"), p["payload"], p.get("vector")) for p in page] for page in found])
        assert all(result == results[0] for result in results) and all(results[0])
        return results[0]

    def shard_counts(self):
        return {(peer.id, shard["shard_id"]): shard["points_count"] for peer in self.cluster.running
                for shard in peer.call("GET", PATH + "/cluster")["local_shards"]}

    def write(self, points, key=None):
        body = {"points": points, **({} if key is None else {"shard_key": key})}
        return self.cluster.running[-1].request("PUT", PATH + "/points?wait=true&ordering=strong", body)[0]

    def move_a_shard_to(self, peer):
        source = self.cluster.peers[0]
        held = {shard["shard_id"] for shard in peer.call("GET", PATH + "/cluster")["local_shards"]}
        shard = min({shard["shard_id"] for shard in source.call("GET", PATH + "/cluster")["local_shards"]} - held)
        source.call("POST", PATH + "/cluster",
                    {"move_shard": {"shard_id": shard, "from_peer_id": source.id, "to_peer_id": peer.id}})
        self.cluster.settle()
        self.cluster.wait_for_shards(NAME)
        assert self.shard_counts()[peer.id, shard] > 0 and (source.id, shard) not in self.shard_counts()


def method_of(peer):
    """From its file: the API may answer with the configuration of another peer."""
    config = json.loads((peer.storage / "collections" / NAME / "config.json").read_text())
    return config["params"].get("sharding_method", "auto")


@contextlib.contextmanager
def open_site(_):
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        yield Site(pathlib.Path(folder), stack)


@case
def the_check_records_a_baseline_and_the_verification_compares_with_it(s):
    server = s.stack.enter_context(Qdrant(DROVER, str(s.folder / "server"), api_key=KEY))
    url, baseline, requests = server.url.replace("//", f"//:{KEY}@"), s.folder / "baseline.json", []
    server.call("PUT", PATH, {"vectors": {"size": 4, "distance": "Dot"}, "shard_number": 3})
    if server.cluster:
        server.cluster.wait_for_shards(NAME)
    else:
        server.exchange = Limits(server.exchange)
    assert s.ask([url])["points"] == 0
    server.call("PUT", PATH + "/points?wait=true", {"points": make_points(60)})
    server.before = lambda method, path, body: requests.append((method, path))
    result = s.ask([url], "--baseline", baseline)
    assert (result["result"], result["points"], result["sampled"]) == ("ready", 60, 60)
    assert all(method == "GET" or path.endswith(("/count", "/scroll")) for method, path in requests)
    s.ask([url], "--verify", code=REFUSED)
    s.ask([server.url], code=NO_ACCESS)
    s.ask([url, f"http://:{KEY}@127.0.0.1:{reserve_port()}"], code=NO_ACCESS)
    assert KEY not in s.errors
    (s.folder / "notes").write_text("{}")
    s.ask([url], "--baseline", s.folder / "notes", code=INPUT)
    server.call("POST", "/collections/aliases",
                {"actions": [{"create_alias": {"alias_name": "current", "collection_name": NAME}}]})
    Operator(DROVER, s.data, "current").ask([url], code=REFUSED, naming=[NAME])
    Operator(DROVER, s.data, "missing").ask([url], code=NOT_FOUND)

    if server.cluster:
        s.cluster = server.cluster
        s.promote_cluster()
    else:
        server.call("POST", PATH + "/sharding/promote_to_custom", {})
    before = server.points(NAME)
    assert s.ask([url], "--verify", "--baseline", baseline)["result"] == s.ask([url])["result"] == "verified"
    assert server.points(NAME) == before
    with answering(server, "/cluster", lambda view: {**view, "peers": {**view["peers"], "9": {}}}), \
            answering(server, "/cluster/telemetry?timeout=20", lambda _: {}):
        s.ask([url, url], "--verify", code=REFUSED)
        assert s.ask([url])["result"] == "incomplete"
    with answering(server, "/cluster/metadata/keys/drover-log-cut", lambda _: None):
        assert not s.ask([url])["log_is_cut"]
        s.ask([url], "--verify", code=REFUSED, naming=["storage snapshot"])
    s.ask([url], "--default-shard-key", "other", code=REFUSED)
    server.before = lambda method, path, body: 404 if "/points/payload" in path else None
    s.ask([url], code=REFUSED)
    s.ask([url], "--dry-run")
    server.before = lambda *_: None
    server.call("PATCH", PATH, {"strict_mode_config": {
        "enabled": True, "search_allow_exact": False, "max_query_limit": 25, "write_rate_limit": 15}})
    assert s.ask([url], "--verify", "--baseline", baseline)["points"] == 60
    server.call("PATCH", PATH, {"strict_mode_config": {"enabled": False}})
    server.call("PUT", PATH + "/points?wait=true", {"points": [{"id": 999, "vector": [1] * 4}], "shard_key": "default"})
    s.ask([url], "--baseline", baseline, code=REFUSED, naming=[60, 61])
    server.call("POST", PATH + "/points/delete?wait=true", {"points": [2**64 - 1], "shard_key": "default"})
    s.ask([url], "--baseline", baseline, code=REFUSED, naming=[59, 60])
    assert not (s.data / "queue.db").exists() or server.cluster


@real_case
def a_promoted_cluster_answers_the_same_and_takes_keys_peers_and_moves(s):
    cluster, baseline = s.start(), s.folder / "baseline.json"
    fill(cluster)
    before, counts = s.answers(), s.shard_counts()
    assert s.ask(s.urls[:1], "--baseline", baseline)["peers_reached"] == 3
    assert s.write(make_points(9), "default") == 400
    s.promote(s.storages, code=REFUSED)
    s.promote_cluster()
    assert s.ask(s.urls, "--verify", "--baseline", baseline)["peers_asked"] == 3
    assert s.answers() == s.answers("default") == before
    assert s.write(make_points(200)) == 400 and s.write(make_points(200), "default") == 200
    assert s.shard_counts() == counts and s.answers() == before
    s.run("rollback", 1, code=REFUSED)

    cluster.call("PUT", PATH + "/shards", {"shard_key": "acme", "shards_number": 1})
    cluster.wait_for_shards(NAME)
    assert s.write(make_points(40, seed=2), "acme") == 200
    tenant = s.answers("acme")
    s.restart()
    assert (s.answers("default"), s.answers("acme")) == (before, tenant)

    assert cluster.call("GET", "/cluster")["raft_info"]["commit"] < 128, "Qdrant itself has not compacted its log"
    s.move_a_shard_to(cluster.add_peer())
    assert method_of(cluster.peers[3]) == "custom"
    assert s.ask(s.urls, "--verify", "--baseline", baseline)["peers_asked"] == 4
    s.ask(s.urls[:3], "--verify", code=REFUSED)
    cluster.kill()
    s.restart()
    assert (s.answers("default"), s.answers("acme")) == (before, tenant)
    cluster.stop()
    s.run("rollback", 1, code=REFUSED)


@real_case
def a_peer_that_was_down_past_compaction_keeps_its_shards(s):
    cluster = s.start()
    fill(cluster)
    before = s.answers()
    s.promote_cluster("--default-shard-key", 7)
    late = cluster.peers[2]
    segments = sorted(late.storage.glob(f"collections/{NAME}/*/segments/*"))
    late.stop()
    cluster.settle()
    for n in range(140):
        wait_until(lambda: cluster.call("PUT", "/cluster/metadata/keys/n?wait=true&timeout=5", n), "a leader")
    late.start()
    cluster.settle()
    cluster.wait_for_shards(NAME)
    assert json.loads((late.storage / "raft_state.json").read_text())["latest_snapshot_meta"]["index"] > 0
    assert sorted(late.storage.glob(f"collections/{NAME}/*/segments/*")) == segments
    assert s.ask(s.urls, "--default-shard-key", 7)["result"] == "verified" and s.answers(7) == before


@real_case
def snapshots_from_before_and_after_are_recovered(s):
    cluster = s.start()
    fill(cluster)
    before = s.answers()

    def take():
        return [f"file://{peer.folder}/snapshots/{NAME}/{peer.call('POST', PATH + '/snapshots')['name']}"
                for peer in cluster.peers]

    def recover(peer, location):
        """Qdrant proposes the shards' activation only once, so an election at that moment takes another try."""
        peer.call("PUT", PATH + "/snapshots/recover", {"location": location, "priority": "no_sync"})
        with contextlib.suppress(AssertionError):
            return wait_until(lambda: all(shard["state"] == "Active" for shard in
                                          peer.call("GET", PATH + "/cluster")["local_shards"]), "activation", 30)

    older = take()
    s.promote_cluster()
    for locations in (older, take()):
        cluster.call("POST", PATH + "/points/delete?wait=true", {"filter": {}, "shard_key": "default"})
        for peer, location in zip(cluster.peers, locations):
            wait_until(functools.partial(recover, peer, location), "a recovery")
            cluster.settle()
            cluster.wait_for_shards(NAME)
        s.restart()
        assert s.ask(s.urls, "--verify")["points"] == 200 and s.answers("default") == before


@real_case
def a_peer_from_a_storage_snapshot_is_noticed_and_takes_peers_once_promoted_again(s):
    cluster = s.start(peers=1)
    peer = cluster.peers[0]
    fill(cluster, replicas=1)
    s.promote_cluster()
    cluster.call("PUT", PATH + "/shards", {"shard_key": "acme", "shards_number": 1})
    cluster.wait_for_shards(NAME)
    assert s.ask(s.urls, "--verify")["log_is_cut"]
    before, snapshot = s.answers(), cluster.call("POST", "/snapshots?wait=true")["name"]
    cluster.stop()
    shutil.rmtree(peer.storage)
    peer.launch("--storage-snapshot", f"snapshots/{snapshot}")
    peer.wait()
    wait_until(lambda: sum(NAME.encode() in one for one in read_log(peer.storage)) >= 7, "the move into consensus")
    s.restart()
    assert not s.ask(s.urls)["log_is_cut"]
    s.ask(s.urls, "--verify", code=REFUSED, naming=["storage snapshot", "--storage"])

    early = cluster.add_peer()
    s.ask(s.urls, "--verify", code=REFUSED, naming=["--storage"])
    cluster.call("DELETE", f"/cluster/peer/{early.id}")
    cluster.peers.pop().kill()
    shutil.rmtree(early.folder)
    s.promote_cluster()
    cluster.add_peer()
    assert s.ask(s.urls, "--verify")["log_is_cut"] and s.answers() == before


@real_case
def a_rollback_keeps_what_was_written_and_set_since(s):
    cluster = s.start()
    fill(cluster)
    s.promote_cluster()
    assert s.write(make_points(300, seed=3), "default") == 200
    cluster.call("PATCH", PATH, {"hnsw_config": {"m": 24}})
    cluster.call("PUT", PATH + "/shards", {"shard_key": "acme", "shards_number": 1})
    cluster.wait_for_shards(NAME)
    cluster.settle()
    cluster.stop()
    s.run("rollback", 1, code=REFUSED)
    s.restart()
    cluster.call("POST", PATH + "/shards/delete", {"shard_key": "acme"})
    cluster.settle()
    before, counts = s.answers(), s.shard_counts()
    cluster.stop()
    s.run("rollback", 1)
    s.promote(s.storages, "--confirm-rollback")
    s.restart()
    assert s.write(make_points(300, seed=3)) == 200 and (s.answers(), s.shard_counts()) == (before, counts)
    assert method_of(cluster.add_peer()) == "auto" and cluster.call("GET", PATH)["config"]["hnsw_config"]["m"] == 24
    assert s.ask(s.urls)["result"] == "ready"


@real_case
def peers_that_stop_one_by_one_are_promoted_machine_by_machine(s):
    cluster = s.start()
    fill(cluster)
    before = s.answers()
    leader = cluster.call("GET", "/cluster")["raft_info"]["leader"]
    first = next(peer for peer in cluster.peers if peer.id == leader)
    first.stop()
    wait_until(lambda: cluster.call("GET", "/cluster")["raft_info"]["leader"] not in (None, 0, leader), "an election")
    cluster.settle()
    s.ask(s.urls, code=REFUSED)
    s.promote([first.storage], code=REFUSED)
    cluster.stop()
    for n, storage in enumerate(s.storages):
        Operator(DROVER, s.folder / f"data{n}").promote([storage])
    s.promote(s.storages, "--confirm")
    s.restart()
    assert s.ask(s.urls, "--verify")["result"] == "verified" and s.answers() == before


@real_case
def without_the_cut_a_new_peer_would_replay_automatic_sharding(s):
    cluster = s.start(peers=1)
    fill(cluster, replicas=1)
    cluster.stop()
    s.promote(s.storages)
    write_log(s.storages[0], [entry(1)] + read_log(s.storages[0]))
    s.restart()
    assert [method_of(peer) for peer in (cluster.peers[0], cluster.add_peer())] == ["custom", "auto"]
    s.ask(s.urls, code=REFUSED, naming=["auto", *(peer.id for peer in cluster.peers)])
    s.promote_cluster()
    assert s.ask(s.urls, "--verify")["points"] == 200


@real_case
def the_verification_finds_points_that_the_ring_does_not_lead_to(s):
    cluster = s.start(peers=1)
    fill(cluster, replicas=1)
    cluster.stop()
    s.promote(s.storages)
    shards = s.storages[0] / "collections" / NAME
    for old, new in (("0", "away"), ("1", "0"), ("away", "1")):
        (shards / old).rename(shards / new)
    s.restart()
    assert s.ask(s.urls, "--dry-run")["points"] == 200
    s.ask(s.urls, "--verify", code=REFUSED)


@real_case
def a_single_server_is_promoted_once_it_runs_with_consensus(s):
    cluster = s.start(peers=0, api_key=KEY, tls=True)
    fill(cluster, replicas=1)
    cluster.call("PATCH", PATH, {"strict_mode_config": {"enabled": True, "max_query_limit": 50}})
    url, environment = f"{cluster.url}?ca_file={cluster.ca_file}", {"QDRANT_API_KEY": KEY}
    s.ask([url], environment=environment, code=REFUSED)
    s.promote(s.storages, code=REFUSED, naming=["wal"])
    cluster.stop()
    s.promote(s.storages, code=REFUSED, naming=["cluster.enabled"])
    cluster.settings["cluster.enabled"] = True
    s.restart()
    wait_until(lambda: any(NAME.encode() in one for one in read_log(s.storages[0])), "the move into consensus")
    cluster.settle()
    assert s.ask([url], environment=environment)["sampled"] == 50
    s.promote_cluster()
    assert s.ask([url], "--verify", environment=environment)["points"] == 200


@real_case
def resharding_is_refused_running_and_stopped(s):
    cluster = s.start(peers=1, settings={"cluster.resharding_enabled": True})
    fill(cluster, replicas=1)
    cluster.call("POST", PATH + "/cluster", {"start_resharding": {"direction": "up"}})
    s.ask(s.urls, code=REFUSED)
    cluster.stop()
    s.promote(s.storages, code=REFUSED)
    cluster.start()
    cluster.call("POST", PATH + "/cluster", {"abort_resharding": {}})
    s.promote_cluster()
    assert s.ask(s.urls, "--verify")["points"] == 200


sys.exit(run_each(cases, open_site))
