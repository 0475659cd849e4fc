#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""`drover qdrant reshard` and its rollback. Usage: BUILD [NAME...]

No acknowledged write is lost, after kills and lost replies, or when it crosses the switch. The cases run on three real
peers if `qdrant` is on PATH, and otherwise on support/qdrant_standin.py."""
import contextlib
import itertools
import json
import math
import os
import pathlib
import random
import signal
import subprocess
import sys
import threading
import uuid

import paths  # noqa: F401
import qdrant_cases
import qdrant_server
from pasting import follow_printed_lines, follow_printed_undo
from qdrant_cases import KEY, NO_ACCESS, PAUSED, PLAIN, case, make_points, real_case
from qdrant_collections import answering, described
from qdrant_limits import Limits
from qdrant_server import wait_until
from qdrant_standin import LOSE_REPLY
from harness import BLOCKED, DROVER, INPUT, KILLED, NOT_FOUND, REFUSED, run_drover, running

BY_TENANT = ("--shard-key-field", "tenant")
AT_ONCE = ("--writes-stopped", "--grace-period", "0s")


def point(id, tenant="acme", version=0):
    return {"id": id, "vector": [version, 1.0, 2.0, 3.0], "payload": {"tenant": tenant, "version": version}}


def contents(points):
    """By id, without the shard keys."""
    found = {id: (one["payload"], one["vector"]) for (_, id), one in points.items()}
    assert len(found) == len(points), "an id is under several keys"
    return found


def keys_by_id(points):
    return {id: key for key, id in points}


class Site(qdrant_cases.Site):
    """The application uses the alias `live`. It points to `name`, and after the switch to `new`."""

    def __init__(self, *given):
        super().__init__(*given)
        if not self.server.cluster and not isinstance(self.server.exchange, Limits):
            self.server.exchange = Limits(self.server.exchange)
        self.live, self.new = f"{self.name}_live", f"{self.name}_live_2"

    def prepare(self, *given, **more):
        before = self.create(*given, **more)
        self.alias(self.live, self.name)
        return before

    def words(self, *words, name=None, url=None):
        return ("qdrant", "reshard", "--url", url or self.server.url, "--collection", name or self.live, "--yes",
                "--batch-max", "32", *words)

    def reshard(self, *words, name=None, url=None, **more):
        return self.drover(*self.words(*words, name=name, url=url), **more)

    def running(self, *words):
        return running(DROVER, "--data", self.data, *words, variables={"QDRANT_API_KEY": KEY})

    def until_held(self, *words):
        """Runs the command until the hold has begun."""
        def is_held():
            assert process.poll() is None, self.drover("explain", "1").stdout
            status = run_drover(self.data, "status", "1", "--json", code=None)
            return status.returncode == 0 and json.loads(status.stdout)["cause"] == "hold"
        with self.running(*words or ("run", "1", "--yes")) as process:
            wait_until(is_held, "the hold")
            process.send_signal(signal.SIGINT)
            process.wait()

    def end_hold(self, **more):
        self.edit_ledger("UPDATE progress SET value=1 WHERE name IN ('switched_at', 'checked_at')")
        self.edit("queue.db", "UPDATE steps SET next_attempt_at=1 WHERE status=2")
        return self.resume(**more)

    def edit(self, name, statement):
        subprocess.run(["sqlite3", f"{self.data}/{name}", statement], check=True)

    def edit_ledger(self, statement):
        self.edit(self.ledgers()[0].name, statement)

    def ledgers(self):
        return sorted(pathlib.Path(self.data).glob("reshard-*"))

    def resume(self, **more):
        return self.drover("run", "1", "--yes", **more)

    def retry(self, **more):
        self.drover("quarantine", "retry", "1")
        return self.resume(**more)

    def failure(self):
        return self.drover("quarantine", "list", "1").stdout

    def delete(self, ids, name=None, key=None):
        self.server.call("POST", f"/collections/{name or self.name}/points/delete?wait=true",
                         {"points": ids, **({} if key is None else {"shard_key": key})})

    def target(self, alias=None):
        aliases = self.server.call("GET", "/aliases")["aliases"]
        return {one["alias_name"]: one["collection_name"] for one in aliases}.get(alias or self.live)

    def collections(self):
        names = (one["name"] for one in self.server.call("GET", "/collections")["collections"])
        return {name for name in names if name.startswith(self.name)}

    def info(self, name):
        return self.server.call("GET", f"/collections/{name}")

    def shard_count(self, name):
        return self.server.call("GET", f"/collections/{name}/cluster")["shard_count"]

    def change(self, name, method, route, body=None):
        self.server.call(method, f"/collections/{name}{route}", body)
        if self.server.cluster:
            self.server.cluster.settle()
            self.server.cluster.wait_for_shards(name)

    def index(self, name, field, schema):
        self.change(name, "PUT", "/index?wait=true", {"field_name": field, "field_schema": schema})

    def settings(self, name):
        info = self.info(name)
        info["config"]["params"].update(shard_number=None, sharding_method=None)
        return info["config"], {field: {**index, "points": 0} for field, index in info["payload_schema"].items()}

    def replicas(self, name):
        """{key: {shard: peers}}"""
        view, keys = self.info(name + "/cluster"), {}
        for one in view["local_shards"] + view["remote_shards"]:
            shards = keys.setdefault(one.get("shard_key"), {})
            shards.setdefault(one["shard_id"], set()).add(one.get("peer_id", view["peer_id"]))
        return keys

    def placement(self, name):
        return {key: list(shards.values()) for key, shards in self.replicas(name).items()}

    def transfer(self, name, verb, key, source, target):
        for shard in self.replicas(name)[key]:
            self.change(name, "POST", "/cluster",
                        {verb: {"shard_id": shard, "from_peer_id": source, "to_peer_id": target}})

    def expect_finished(self, wanted, name):
        assert (self.target(), self.collections(), self.ledgers()) == (name, {name}, [])
        assert contents(self.points(name)) == wanted


@case
def every_kind_of_point_arrives_equal_under_one_key(s):
    ids = [0, 7, 2**63, 2**64 - 1, *(str(uuid.UUID(int=n * 2**121 + 11)) for n in range(100))]
    config = {"vectors": {"dense": {"size": 3, "distance": "Euclid"},
                          "half": {"size": 2, "distance": "Dot", "datatype": "float16"},
                          "bytes": {"size": 2, "distance": "Dot", "datatype": "uint8"},
                          "many": {"size": 2, "distance": "Dot", "multivector_config": {"comparator": "max_sim"}}},
              "sparse_vectors": {"words": {}}}
    vectors = {"dense": [0.1, -3e-20, 7.0], "half": [0.1, 60000.0], "bytes": [0, 255],
               "many": [[1.0, 2.0], [3.0, 4.5]], "words": {"indices": [3, 4000000000], "values": [0.5, 2.0]}}
    payload = {"text": "\"}]\\ \n é 🐑", "big": 2**63 - 1, "small": -2**63, "none": None,
               "deep": [{"a": [{}, []], "b": 1, "c": 2}], "": 0.25}
    before = s.prepare(config, [{"id": id, "vector": dict(list(vectors.items())[:n % 6]),
                                 "payload": payload if n % 7 else {}} for n, id in enumerate(ids)])
    s.alias(s.name + "_other", s.name)
    s.reshard(*AT_ONCE)
    s.expect_finished(contents(before), s.new)
    assert set(keys_by_id(s.points(s.new)).values()) == {"default"}
    assert (s.target(s.name + "_other"), s.shard_count(s.new)) == (s.new, 2)
    assert s.json("status", "1")["items"]["done"] == len(ids)


@case
def each_tenant_gets_a_key_and_the_rest_the_default(s):
    tenants = [("a", "a"), ("é \"\\", "é \"\\"), (7, 7), ("7", "7"), (["a"], "a"), (["a", "b"], "rest"), ([], "rest"),
               (None, "rest"), ("", "rest"), (-1, "rest"), (1.5, "rest"), (True, "rest"), ({"a": 1}, "rest")]
    points = [{**point(n), "payload": {"org": {"id": value}}} for n, (value, _) in enumerate(tenants)]
    before = s.prepare(points=points + [point(99)])
    s.reshard("--shard-key-field", "org.id", "--default-shard-key", "rest", *AT_ONCE)
    s.expect_finished(contents(before), s.new)
    assert keys_by_id(s.points(s.new)) == {99: "rest", **{n: key for n, (_, key) in enumerate(tenants)}}


@case
def only_dedicated_tenants_get_a_key(s):
    s.prepare(points=[point(n, tenant) for n, tenant in enumerate(["b\"ig", "b\"igger", "b", 42, 4])])
    s.reshard(*BY_TENANT, "--dedicated", "b\"ig", "--dedicated", "42", "--dedicated", "later", *AT_ONCE)
    assert keys_by_id(s.points(s.new)) == {0: "b\"ig", 1: "default", 2: "default", 3: 42, 4: "default"}
    assert s.shard_count(s.new) == 4


@case
def a_shard_number_alone_keeps_the_method_and_the_name(s):
    before = s.create()
    s.reshard("--shards", "3", *AT_ONCE, name=s.name)
    assert (s.collections(), s.target(s.name)) == ({s.name + "_2"}, s.name + "_2")
    assert (s.points(), s.shard_count(s.name)) == (before, 3)
    assert s.json(*s.words("--shards", "3", name=s.name))["operation"] is None


@case
def existing_keys_are_kept_and_a_repeated_id_blocks(s):
    s.prepare(points=[], keys=("eu", 5, "empty"))
    s.put([point(1), point(2)], key="eu")
    s.put([point(2, "other"), point(3)], key=5)
    s.reshard("--shards", "2", *AT_ONCE, code=BLOCKED)
    assert s.target() == s.name and "point 2 " in s.failure()
    s.delete([2], key="eu")
    before = s.points()
    s.retry()
    assert (s.points(s.new), s.shard_count(s.new), s.collections()) == (before, 6, {s.new})


@case
def changes_during_the_copy_and_the_pause_arrive(s):
    s.create({"vectors": {"a": PLAIN["vectors"], "b": PLAIN["vectors"]}},
             [{**one, "vector": {"a": one["vector"], "b": one["vector"]}} for one in make_points(90)])

    def write(first):
        s.delete(list(range(first, first + 40, 4)))
        s.put([{**point(n, tenant), "vector": {"a": [1, 2, 3, 4]}}
               for n, tenant in ((first + 1, "moved"), (first + 2, "other"), (first + 100, "new"))])
    s.once("PUT", "/points", lambda _: write(0))
    s.reshard(*BY_TENANT, "--alias", s.live, "--into", s.new, "--grace-period", "0s", name=s.name, code=PAUSED)
    assert (s.target(), s.json("status", "1")["cause"]) == (s.name, "confirmation")
    assert contents(s.points(s.new)) == contents(s.points())
    write(41)
    s.put([{**point(5, "moved"), "vector": {}}], s.new, "new")  # a second copy, under another key
    wanted = contents(s.points())
    s.resume()
    s.expect_finished(wanted, s.new)
    assert all(key == one["payload"]["tenant"] for (key, _), one in s.points(s.new).items())
    assert s.target(s.name) == s.new


@case
def nothing_is_switched_while_writes_go_on(s):
    s.prepare(points=make_points(5))
    versions = itertools.count(1)
    s.server.before = lambda _, path, body: s.put([point(1, version=next(versions))]) if "scroll" in path else None
    s.reshard(*AT_ONCE, code=PAUSED)
    assert s.target() == s.name
    s.server.before = lambda *_: None
    wanted = contents(s.points())
    s.resume()
    s.expect_finished(wanted, s.new)


@case
def writes_that_cross_the_switch_arrive_although_its_reply_is_lost(s):
    s.prepare()
    wanted = {}

    def write(_):
        s.put([point(1, "moved"), point(500)])
        s.delete([2])
        wanted.update(contents(s.points()))
        return LOSE_REPLY
    s.once("POST", "/aliases", write)
    s.reshard(*BY_TENANT, *AT_ONCE)
    s.expect_finished(wanted, s.new)


@case
def a_kill_after_the_switch_keeps_what_was_written_since(s):
    s.prepare()
    s.reshard(*AT_ONCE, code=KILLED, DROVER_FAULT="reshard.moved=kill")
    s.put([point(1, version=9), point(500)], s.live, "default")
    s.delete([2], s.live, "default")
    wanted = contents(s.points(s.live))
    s.resume()
    s.expect_finished(wanted, s.new)


@case
def a_point_written_on_both_sides_blocks_until_it_is_settled(s):
    s.prepare()
    s.reshard(*AT_ONCE, code=KILLED, DROVER_FAULT="reshard.moved=kill")
    s.put([point(17, version=1)])
    s.put([point(17, version=2)], s.live, "default")
    wanted = contents(s.points(s.live))
    s.resume(code=BLOCKED)
    assert "17" in s.failure() and contents(s.points())[17][0]["version"] == 1
    s.put([point(17, version=2)])
    s.retry()
    s.expect_finished(wanted, s.new)


@case
def a_write_during_the_hold_prevents_the_drop_and_survives_the_rollback(s):
    before = contents(s.prepare())
    s.until_held(*s.words("--writes-stopped"))
    s.put([point(500)])
    s.end_hold(code=BLOCKED)
    assert "500" in s.failure() and contents(s.points(s.live)) == before
    wanted = contents(s.points())
    s.roll_back()
    s.expect_finished(wanted, s.name)


@case
def the_old_collection_goes_after_the_hold_unless_it_is_in_use(s):
    s.prepare()
    s.until_held(*s.words("--writes-stopped"))
    s.put([point(1, version=9)], s.live, "default")
    s.alias(s.name + "_report", s.name)
    s.end_hold(code=BLOCKED)
    assert s.collections() == {s.name, s.new}
    s.alias(s.name + "_report", s.new)
    wanted = contents(s.points(s.live))
    s.retry()
    s.expect_finished(wanted, s.new)
    s.roll_back(code=REFUSED)


@case
def the_rollback_carries_back_writes_and_deletions_through_kills(s):
    s.prepare()
    s.until_held(*s.words(*BY_TENANT, "--writes-stopped"))
    s.server.call("PUT", f"/collections/{s.new}/shards", {"shard_key": "fresh"})
    s.put([point(500, "fresh")], s.live, "fresh")
    s.delete(list(range(0, 60, 3)), s.live, "acme")
    for version, fault in enumerate(("written", "saved@2", "moving"), 1):
        s.put([point(1, "other", version)], s.live, "other")
        s.roll_back(code=KILLED, DROVER_FAULT=f"reshard.{fault}=kill")
    s.put([point(2, "other", 5)], s.live, "other")
    wanted = contents(s.points(s.live))
    s.roll_back(code=KILLED, DROVER_FAULT="reshard.moved=kill")
    s.put([point(501)], s.live)
    s.put([point(502)], s.new, "acme")
    wanted.update(contents({(None, id): point(id) for id in (501, 502)}))
    s.roll_back(code=KILLED, DROVER_FAULT="reshard.dropped=kill")
    s.roll_back()
    s.expect_finished(wanted, s.name)


@case
def a_rollback_keeps_the_new_collection_if_it_would_lose_points(s):
    before = contents(s.prepare())
    s.until_held(*s.words(*BY_TENANT, "--writes-stopped"))
    s.delete(list(before))
    s.roll_back(code=BLOCKED)
    assert (s.target(), contents(s.points(s.live))) == (s.new, before)
    s.ledgers()[0].unlink()
    s.roll_back(code=BLOCKED)
    assert (s.target(), contents(s.points(s.live))) == (s.new, before)


@case
def a_rollback_obeys_legal_holds_and_keeps_a_tenant_together(s):
    def hold(name, collection):
        s.drover("legal-hold", "add", name, "--url", s.server.url, "--table", collection, "--note", "case 17")
    s.prepare(keys=["eu", "us"], points=[])
    s.put([point(1), point(2), point(4)], key="eu")
    s.put([point(3, "other")], key="us")
    s.until_held(*s.words(*BY_TENANT, "--writes-stopped"))
    s.drover("qdrant", "purge", "--url", s.server.url, "--collection", s.live, "--filter",
             json.dumps({"must": [{"has_id": [2]}]}), "--yes")
    s.put([point(5)], s.live, "acme")
    hold("old", s.name)
    hold("new", s.new)
    s.roll_back(code=BLOCKED)
    assert "old" in s.failure() and (s.target(), len(s.points())) == (s.new, 4)
    s.drover("legal-hold", "release", "old")
    s.roll_back(code=BLOCKED)
    assert (s.target(), s.collections()) == (s.name, {s.name, s.new})
    s.drover("legal-hold", "release", "new")
    s.roll_back()
    assert (keys_by_id(s.points()), s.collections()) == ({1: "eu", 3: "us", 4: "eu", 5: "eu"}, {s.name})


@case
def the_rollback_of_a_purge_says_that_the_collection_is_being_replaced(s):
    s.prepare()
    s.drover("qdrant", "purge", "--url", s.server.url, "--collection", s.name, "--filter",
             json.dumps({"must": [{"has_id": [2]}]}), "--yes")
    s.reshard("--shards", "1", code=PAUSED)
    assert f"--rename-table {s.name}={s.new}" in s.roll_back("--dry-run").stdout


@case
def the_retired_collection_is_refused_until_the_rollback(s):
    def purge(id, *more, name=s.name, url=s.server.url):
        return ("qdrant", "purge", "--url", url, "--collection", name, "--filter",
                json.dumps({"must": [{"has_id": [id]}]}), "--yes", *more)
    s.prepare(points=[point(id) for id in range(1, 7)])
    s.reshard("--shards", "1", code=PAUSED)
    s.drover(*purge(1))
    s.drover(*purge(2), code=KILLED, DROVER_FAULT="erase.before=kill")
    s.resume(code=KILLED, DROVER_FAULT="reshard.moved=kill")
    policy = {"store": s.server.url, "collection": s.name, "filter": {"must": [{"has_id": [3]}]}, "approve_above": 1000,
              "schedule": "@daily"}
    pathlib.Path(s.data, "policies.yaml").write_text(json.dumps({"policies": {"old": policy}}))
    for words in (purge(3), purge(3, "--dry-run"), purge(3, url=s.server.url.replace("127.0.0.1", "localhost")),
                  ("policy", "run", "old", "--yes"), ("rollback", "2", "--yes"), ("rollback", "2", "--dry-run"),
                  ("restore", "2", "--key", "1", "--yes"), s.words("--shards", "3", *AT_ONCE, name=s.name)):
        assert s.live in s.drover(*words, code=REFUSED).stderr, words
    assert s.live in s.drover("run", "3", "--yes", code=BLOCKED).stderr
    s.drover("rollback", "2", "--yes", "--rename-table", f"{s.name}={s.live}")
    s.drover(*purge(4, name=s.live))
    assert sorted(contents(s.points())) == [2, 3, 4, 5, 6]
    s.roll_back()
    s.drover(*purge(3))
    assert sorted(contents(s.points())) == [1, 2, 5, 6]
    s.reshard("--shards", "1", *AT_ONCE)
    assert s.live in s.drover(*purge(5), code=NOT_FOUND).stderr


@case
def a_rollback_before_the_switch_leaves_no_trace(s):
    before = s.prepare()
    s.reshard(code=PAUSED)
    s.reshard(code=REFUSED)
    s.roll_back()
    s.expect_finished(contents(before), s.name)


@case
def a_collection_of_somebody_else_is_never_touched(s):
    s.prepare()
    job = pathlib.Path(s.data + ".json")
    job.write_text(json.dumps({"kind": "qdrant.reshard", "store": s.server.url, "collection": s.live}))
    s.drover("submit", str(job), "--yes")
    foreign = s.create(points=[point(1)], name=s.new)
    s.resume(code=BLOCKED)
    s.roll_back()
    assert (s.points(s.new), s.target()) == (foreign, s.name)


@case
def a_copy_that_is_in_use_is_neither_overwritten_nor_dropped(s):
    s.prepare()
    s.reshard(code=PAUSED)
    s.alias(s.live, s.new)
    s.put([point(500)], s.live, "default")
    s.resume(code=BLOCKED)
    s.roll_back(code=BLOCKED)
    assert 500 in contents(s.points(s.new))


@case
def strict_mode_and_a_small_request_size_do_not_block_the_copy(s):
    before = s.prepare(points=make_points(30))
    s.change(s.name, "PATCH", "", {"strict_mode_config": {
        "enabled": True, "search_allow_exact": False, "upsert_max_batchsize": 8, "write_rate_limit": 100}})
    s.server.before = lambda _, path, body: 413 if "/points" in path and len(json.dumps(body)) > 400 else None
    s.reshard(*AT_ONCE)
    s.expect_finished(contents(before), s.new)
    assert s.info(s.new)["config"]["strict_mode_config"]["enabled"]


@case
def a_vector_that_is_not_finite_blocks_and_is_named(s):
    s.prepare({"vectors": {**PLAIN["vectors"], "datatype": "float16"}}, [point(1), point(47, version=70000)])
    s.reshard(*AT_ONCE, code=BLOCKED)
    assert "point 47 " in s.failure()


@case
def it_goes_on_after_a_kill_at_each_point(s):
    s.prepare()
    s.reshard(*BY_TENANT, *AT_ONCE, code=KILLED, DROVER_FAULT="reshard.created=kill")
    for n, fault in enumerate(("key_created@2", "written", "deleted", "saved", "moving", "moved")):
        s.put([point(1, ("acme", "other")[n % 2], n)])
        s.resume(code=KILLED, DROVER_FAULT=f"reshard.{fault}=kill")
    wanted = contents(s.points())
    s.resume(code=KILLED, DROVER_FAULT="reshard.dropped=kill")
    s.resume()
    s.expect_finished(wanted, s.new)


class Writer(threading.Thread):
    """Upserts and deletes through the alias until it is told to stop, and keeps what was acknowledged in `model`."""

    def __init__(self, site, model, has_keys):
        super().__init__()
        self.site, self.model, self.has_keys = site, model, has_keys
        self.is_over, self.error, self.writes = threading.Event(), None, 0

    def write(self, chance):
        id, tenant = chance.randrange(200), chance.choice(("acme", "other"))
        if id in self.model and (self.has_keys or chance.random() < 0.3):
            self.site.delete([id], self.site.live, self.model[id][0]["tenant"] if self.has_keys else None)
            del self.model[id]
        else:
            one = point(id, tenant, self.writes)
            self.site.put([one], self.site.live, tenant if self.has_keys else None)
            self.model[id] = (one["payload"], one["vector"])

    def run(self):
        chance = random.Random(len(self.model))
        try:
            while not self.is_over.wait(0.005):
                self.write(chance)
                self.writes += 1
        except Exception as error:
            self.error = error

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.is_over.set()
        self.join()
        assert not self.error and self.writes, self.error


@case
def no_acknowledged_write_is_lost_with_a_writer_and_kills(s):
    model = contents(s.prepare(points=make_points(200)))
    with Writer(s, model, has_keys=False):
        s.reshard(*BY_TENANT, code=KILLED, DROVER_FAULT="reshard.written@2=kill")
        for fault in ("saved@2", "written@2", "saved@3"):
            s.resume(code=KILLED, DROVER_FAULT=f"reshard.{fault}=kill")
        s.resume(code=PAUSED)
    s.until_held()
    assert (s.target(), contents(s.points(s.live))) == (s.new, model)
    with Writer(s, model, has_keys=True) as writer:
        wait_until(lambda: writer.writes > 40, "writes to the new collection")
        for fault in ("written", "saved@2", "saved@3"):
            s.roll_back(code=KILLED, DROVER_FAULT=f"reshard.{fault}=kill")
    s.roll_back()
    s.expect_finished(model, s.name)


@case
def mistakes_are_refused_before_anything_is_created(s):
    s.create(points=[point(n, f"t{n}") for n in range(1000)])
    s.reshard(name=s.name, code=REFUSED)
    s.reshard(code=NOT_FOUND)
    s.alias(s.live, s.name)
    for code, words in ((REFUSED, BY_TENANT), (REFUSED, ("--shard-key-field", "tennant")),
                        (INPUT, ("--into", s.name)), (INPUT, ("--into", s.live)), (INPUT, ("--alias", s.name)),
                        (INPUT, ("--into", "a/b")), (INPUT, ("--into", "..")), (INPUT, ("--dedicated", "t1")),
                        (INPUT, ("--shards", "0")), (INPUT, ("--shard-key-field", "a[].b"))):
        s.reshard(*words, code=code)
    s.reshard(code=NO_ACCESS, QDRANT_API_KEY="wrong")
    s.reshard(*BY_TENANT, "--dedicated", "t1", "--dry-run")
    assert s.collections() == {s.name} and not os.path.exists(s.data + "/queue.db")


@case
def keys_keep_their_replicas_and_peers_in_both_directions(s):
    with described(s.server) as (a, b, c):
        s.prepare(points=[], keys=("gone",))
        for n, (key, peers) in enumerate((("paying", [a, b, c]), ("eu", [b]), (7, [c]))):
            s.change(s.name, "PUT", "/shards", {"shard_key": key, "placement": peers, "replication_factor": len(peers)})
            s.put([point(n)], key=key)
        before = s.points()
        s.put([point(9)], key="gone")
        s.reshard("--shards", "2", code=PAUSED)
        s.change(s.name, "POST", "/shards/delete", {"shard_key": "gone"})
        s.transfer(s.name, "replicate_shard", 7, c, a)
        s.until_held()
        assert s.placement(s.new) == {"paying": [{a, b, c}] * 2, "eu": [{b}] * 2, 7: [{a, c}] * 2}
        s.transfer(s.new, "move_shard", "eu", b, c)
        s.change(s.new, "PUT", "/shards", {"shard_key": "empty", "placement": [b]})
        s.roll_back()
        assert s.placement(s.name) == {"paying": [{a, b, c}], "eu": [{c}], 7: [{a, c}], "empty": [{b}]}
        assert s.points() == before


@case
def replicas_beyond_the_factor_are_kept(s):
    with described(s.server) as peers:
        s.change(s.name, "PUT", "", {**PLAIN, "shard_number": 1, "replication_factor": 1})
        s.put([point(1)])
        (holder,), = s.placement(s.name)[None]
        s.transfer(s.name, "replicate_shard", None, holder, min(set(peers) - {holder}))
        s.reshard("--shards", "2", *AT_ONCE, "--into", s.new, name=s.name)
        assert [len(one) for one in s.placement(s.new)[None]] == [2, 2]


@case
def settings_and_indexes_follow_the_collection_in_use(s):
    with described(s.server):
        s.prepare({**PLAIN, "quantization_config": {"scalar": {"type": "int8", "quantile": 0.99}},
                   "metadata": {"old": 1, "index": {"on_disk": True}}}, make_points(9))
        s.index(s.name, "a.b[].c", "integer")
        s.reshard(code=PAUSED)
        s.change(s.name, "PATCH", "", {
            "hnsw_config": {"m": 20}, "vectors": {"": {"on_disk": True}}, "quantization_config": {"binary": {}},
            "optimizers_config": {"max_optimization_threads": 1, "deleted_threshold": 0.3},
            "strict_mode_config": {"enabled": True, "max_points_count": 5}})
        s.index(s.name, "tenant", "keyword")
        s.until_held()
        assert s.settings(s.new) == s.settings(s.name)
        s.change(s.new, "PATCH", "", {
            "quantization_config": "Disabled", "metadata": {"old": None, "index": {"new": 2}},
            "optimizers_config": {"max_optimization_threads": "auto"}, "params": {"read_fan_out_factor": 1}})
        s.change(s.new, "DELETE", "/index/a.b%5B%5D.c?wait=true")
        s.change(s.new, "POST", "/points/payload/delete?wait=true",
                 {"keys": ["n"], "points": [1], "shard_key": "default"})
        s.index(s.new, "tenant", {"type": "keyword", "is_tenant": True})
        s.index(s.new, "n", "integer")
        wanted = s.settings(s.new), contents(s.points(s.new))
        s.roll_back()
        assert (s.settings(s.name), contents(s.points())) == wanted


@case
def newer_defaults_of_the_server_are_not_taken(s):
    defaults, cluster = {}, s.server.cluster
    former = cluster and cluster.settings

    def restart(settings):
        if cluster:
            cluster.stop()
            cluster.settings = {**former, **{"storage.collection." + name: one for name, one in settings.items()}}
            cluster.start()

    with described(s.server, defaults), contextlib.ExitStack() as stack:
        s.prepare(points=make_points(9))
        defaults.update(quantization_config={"scalar": {"type": "int8"}},
                        strict_mode_config={"enabled": True, "max_query_limit": 3})
        stack.callback(restart, {})
        restart({"quantization.scalar.type": "int8", "strict_mode.enabled": True, "strict_mode.max_query_limit": 3,
                 "vectors.on_disk": True})
        s.reshard(*AT_ONCE)
        config = s.info(s.new)["config"]
        assert not (config["quantization_config"] or config["strict_mode_config"]["enabled"]
                    or config["params"]["vectors"].get("on_disk"))


@case
def an_unknown_setting_that_differs_stops_either_switch(s):
    def add(info):
        return {**info, "config": {**info["config"], "future": {"mode": 1}}}

    s.prepare(points=make_points(9))
    s.reshard(code=PAUSED)
    with answering(s.server, f"/collections/{s.new}", add):
        s.resume(code=BLOCKED)
    assert s.target() == s.name and "config.future" in s.failure()
    s.drover("quarantine", "retry", "1")
    s.until_held()
    with answering(s.server, f"/collections/{s.new}", add):
        s.roll_back(code=BLOCKED)
    assert s.target() == s.new


@case
def lossy_vectors_are_refused_and_idf_is_announced(s):
    def having(**params):
        return answering(s.server, f"/collections/{s.name}",
                         lambda info: {**info, "config": {"params": {**info["config"]["params"], **params}}})

    s.prepare(points=[])
    lossy = {**PLAIN["vectors"], "datatype": "turbo4"}
    for vectors in (lossy, {"a": PLAIN["vectors"], "b": lossy}):
        with having(vectors=vectors):
            s.reshard(code=REFUSED)
    with having(sparse_vectors={"words": {"modifier": "idf"}}):
        assert "IDF" in s.reshard("--dry-run").stdout


@real_case
def vectors_that_are_added_or_removed_follow_too(s):
    dense = PLAIN["vectors"]
    s.prepare({"vectors": {"a": dense, "b": dense}},
              [{**point(n), "vector": {"a": [1] * 4, "b": [2] * 4}} for n in (1, 2)])
    s.reshard(code=PAUSED)
    s.change(s.name, "PUT", "/vectors/c?wait=true", {"dense": dense})
    s.put([{**point(3), "vector": {"c": [3] * 4}}])
    s.until_held()
    s.change(s.new, "PUT", "/vectors/words?wait=true", {"sparse": {"modifier": "idf", "datatype": "float16"}})
    s.change(s.new, "DELETE", "/vectors/b?wait=true")
    s.put([{**point(1), "vector": {"words": {"indices": [1], "values": [2]}}}], s.new, "default")
    wanted = s.settings(s.new), contents(s.points(s.new))
    s.roll_back()
    assert (s.settings(s.name), contents(s.points())) == wanted


@real_case
def settings_indexes_and_search_results_stay_the_same(s):
    chance = random.Random(1)
    config = {"vectors": {"full": {"size": 48, "distance": "Cosine", "on_disk": True},
                          "half": {"size": 8, "distance": "Cosine", "datatype": "float16", "hnsw_config": {"m": 8}}},
              "sparse_vectors": {"words": {"modifier": "idf"}}, "on_disk_payload": False,
              "hnsw_config": {"m": 12, "payload_m": 4}, "optimizers_config": {"indexing_threshold": 12345},
              "quantization_config": {"scalar": {"type": "int8"}}, "metadata": {"owner": "search"}}

    def vectors():
        return {name: [chance.gauss(0, 1) for _ in range(one["size"])] for name, one in config["vectors"].items()}
    before = contents(s.prepare(config, [
        {"id": n, "vector": vectors(), "payload": {"tenant": f"t{n % 2}", "score": chance.random()}}
        for n in range(90)]))
    path = f"/collections/{s.name}"
    for field, schema in (("tenant", {"type": "keyword", "is_tenant": True}), ("score", "float")):
        s.server.call("PUT", path + "/index?wait=true", {"field_name": field, "field_schema": schema})
    s.server.call("PATCH", path, {"params": {"read_fan_out_factor": 1}, "strict_mode_config": {
        "enabled": True, "max_query_limit": 20, "upsert_max_batchsize": 10, "search_allow_exact": False}})
    queries = [{"query": vectors()["full"], "using": "full", "limit": 10,
                **({"filter": {"must": [{"key": "tenant", "match": {"value": "t1"}}]}} if n % 2 else {})}
               for n in range(10)]

    def look():
        info = s.info(s.live)
        for name in ("shard_number", "sharding_method"):
            info["config"]["params"].pop(name, None)
        answers = [s.server.call("POST", f"/collections/{s.live}/points/query", query) for query in queries]
        return (info["config"], {field: {**index, "points": 0} for field, index in info["payload_schema"].items()},
                [[hit["id"] for hit in answer["points"]] for answer in answers])
    seen = look()
    s.until_held(*s.words(*BY_TENANT, "--writes-stopped"))
    assert s.target() == s.new and look() == seen
    s.server.call("PATCH", f"/collections/{s.new}", {"strict_mode_config": {"enabled": False}})
    for id, (payload, vector) in contents(s.points(s.new)).items():
        assert math.isclose(payload["score"], before[id][0]["score"], rel_tol=1e-15)
        for name, tolerance in (("full", 1e-6), ("half", 1e-3)):
            assert math.dist(vector[name], before[id][1][name]) < tolerance
    s.server.call("PATCH", f"/collections/{s.new}", {"strict_mode_config": {"enabled": True}})
    s.roll_back()
    assert s.target() == s.name and look() == seen


@real_case
def integers_above_63_bits_do_not_block_the_copy(s):
    s.prepare(points=[{**point(n), "payload": {"hash": 2**64 - 1 - n}} for n in range(40)])
    s.reshard("--shards", "3", *AT_ONCE)
    assert [float(payload["hash"]) for payload, _ in contents(s.points(s.new)).values()] == [2.0**64] * 40


@real_case
def a_peer_may_die_during_the_copy(s):
    before = s.prepare(points=make_points(200))
    peer = s.server.cluster.peers[2]
    s.once("PUT", "/points", lambda _: peer.kill())
    with s.running(*s.words(*AT_ONCE)) as process:
        wait_until(lambda: not peer.process and len(s.points(s.new)) > 0, "writes without the peer")
        peer.start()
        assert process.wait(qdrant_server.WAIT_S) == 0, s.drover("explain", "1").stdout
    s.server.cluster.settle()
    s.server.cluster.wait_for_shards(s.new)
    s.expect_finished(contents(before), s.new)


@real_case
def a_single_server_with_tls_can_change_only_its_shard_number(s):
    with qdrant_server.Cluster(s.data + ".tls", peers=0, api_key=KEY, tls=True) as alone:
        alone.call("PUT", "/collections/c", PLAIN)
        alone.call("PUT", "/collections/c/points?wait=true", {"points": make_points(9)})
        url = f"{alone.url}?ca_file={alone.ca_file}"
        s.reshard(*AT_ONCE, url=url, name="c", code=REFUSED)
        s.reshard("--shards", "2", *AT_ONCE, url=url, name="c")
        assert alone.call("POST", "/collections/c/points/count", {})["count"] == 9
        assert alone.call("GET", "/collections/c/cluster")["shard_count"] == 2


@case
def printed_lines_work_as_printed(s):
    def read():
        return s.server.call("GET", "/aliases"), contents(s.points(s.live))

    s.prepare()
    words, variables = s.words("--shards", "3", *AT_ONCE), {"QDRANT_API_KEY": KEY}
    follow_printed_undo(s.data, words, read, variables=variables)
    follow_printed_lines("qdrant.reshard", s.data, words, read, can_undo=False, variables=variables)


sys.exit(qdrant_cases.main(Site))
