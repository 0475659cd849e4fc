#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""`drover qdrant purge` and its undo, on three real peers if `qdrant` is on PATH. Usage: BUILD [NAME...]"""
import json
import pathlib
import random
import subprocess
import sys
import time
import uuid

import paths  # noqa: F401
import qdrant_server
from pasting import follow_printed_lines
from qdrant_cases import KEY, NO_ACCESS, PLAIN, Site, case, main, make_points, real_case
from qdrant_limits import OVERFLOW, Limits
from qdrant_standin import LOSE_REPLY
from secrecy import MARK, Vault
from harness import BLOCKED, DROVER, INPUT, KILLED, NOT_FOUND, REFUSED, ask, returns, run_command, serving, wait_for

ACME = {"must": [{"key": "tenant", "match": {"value": "acme"}}]}


def without_acme(points):
    return {key: point for key, point in points.items() if point["payload"].get("tenant") != "acme"}


class PurgeSite(Site):
    def __init__(self, server, *more):
        super().__init__(server, *more)
        if not server.cluster and not isinstance(server.exchange, Limits):
            server.exchange = Limits(server.exchange)

    def strict(self, **settings):
        self.server.call("PATCH", f"/collections/{self.name}",
                         {"strict_mode_config": {"enabled": bool(settings), **settings}})

    def index(self, field, schema):
        self.server.call("PUT", f"/collections/{self.name}/index?wait=true",
                         {"field_name": field, "field_schema": schema})

    def purge(self, *words, chosen=ACME, name=None, url=None, **more):
        return self.drover("qdrant", "purge", "--url", url or self.server.url, "--collection", name or self.name,
                           "--filter", json.dumps(chosen), "--yes", "--batch-min", "8", "--batch-max", "8",
                           *words, **more)

    def erased(self):
        return self.json("status", "1")["items"]["done"]

    def not_restored(self):
        lines = pathlib.Path(self.data, "archive/op-1/conflicts.jsonl").read_text().splitlines()
        return {(entry["key"]["id"], entry["cause"]) for entry in map(json.loads, lines)}


@case
def every_kind_of_point_comes_back_equal(s):
    ids = [0, 7, 2**63, 2**64 - 1, *(str(uuid.UUID(int=n * 2**100 + 11)) for n in range(1, 20))]
    config = {"vectors": {"dense": {"size": 3, "distance": "Euclid"},
                          "bytes": {"size": 2, "distance": "Dot", "datatype": "uint8"},
                          "many": {"size": 2, "distance": "Dot", "multivector_config": {"comparator": "max_sim"}}},
              "sparse_vectors": {"words": {}}}
    vectors = {"dense": [0.1, -3e-20, 7.0], "bytes": [0, 255], "many": [[1.0, 2.0], [3.0, 4.5]],
               "words": {"indices": [3, 4000000000], "values": [0.5, 2.0]}}
    payload = {"text": "\"}]\\ \n é 🐑", "big": 2**63 - 1, "small": -2**63, "none": None,
               "deep": [{"a": [{}, []]}], "": 0.25}
    before = s.create(config, [{"id": id, "vector": dict(list(vectors.items())[:n % 5]),
                                "payload": {"tenant": "acme" if n != 1 else "other", **payload}}
                               for n, id in enumerate(ids)])
    s.purge()
    assert set(s.points()) == {(None, 7)}
    assert s.erased() == len(ids) - 1
    s.roll_back()
    assert s.points() == before


@case
def a_time_in_the_payload_gives_the_age(s):
    def forms(days):
        at = int(time.time() - days * 86400)
        return {"s": at, "ms": at * 1000, "text": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(at))}
    times = [forms(30.1), forms(29.9), {"s": 0, "ms": forms(40)["s"]}, {"s": [forms(40)["s"], forms(1)["s"]]}, {}]
    before = s.create(points=[{**point, "payload": {"tenant": "acme" if n < 5 else "other", "m": times[n % 5]}}
                              for n, point in enumerate(make_points(10))])
    for field in "m.ms", "tennant":
        s.purge("--older-than", "30d", "--column", field, code=REFUSED)
    for n, words in enumerate((("m.s",), ("m.text",), ("m.ms", "--column-type", "milliseconds")), 1):
        s.purge("--older-than", "30d", "--column", *words)
        assert [before[key]["payload"] for key in before.keys() - s.points()] == [{"tenant": "acme", "m": times[0]}]
        s.drover("rollback", str(n), "--yes")
    s.drover("qdrant", "purge", "--url", s.server.url, "--collection", s.name, "--older-than", "0", "--column", "m.s",
             "--yes")
    assert len(s.points()) == 6


@case
def a_policy_that_has_deleted_all_points_with_its_field_has_a_quiet_night(s):
    s.create(points=[{**point, "payload": {"closed": 1500000000} if n == 0 else {"open": 1}}
                     for n, point in enumerate(make_points(5))])
    pathlib.Path(s.data).mkdir(exist_ok=True)
    pathlib.Path(s.data, "policies.json").write_text(json.dumps({"policies": {"p": {
        "store": s.server.url, "collection": s.name, "older_than": {"field": "closed", "age": "30d"},
        "approve_above": 1000, "schedule": "@daily"}}}))
    assert s.json("policy", "run", "p")["runs"][0]["items"] == 1
    run, = s.json("policy", "run", "p")["runs"]
    assert run["status"] == "nothing_due" and "closed" in run["reason"], run


@real_case
def an_index_shows_the_oldest_point(s):
    s.create(points=[{**point, "payload": {"at": f"{2020 + 40 * n}-01-02", "s": 1600000000 + n * 10**9}}
                     for n, point in enumerate(make_points(2))])
    for field, schema, oldest in ("at", "datetime", "2020-01-02T00:00:00"), ("s", "integer", "2020-09-13T12:26:40"):
        s.server.call("PUT", f"/collections/{s.name}/index?wait=true", {"field_name": field, "field_schema": schema})
        plan = s.json("qdrant", "purge", "--url", s.server.url, "--collection", s.name, "--older-than", "1y",
                      "--column", field, "--dry-run")
        assert (plan["estimated"], plan["oldest_overdue"]) == (1, oldest + ".000Z"), plan


@case
def an_encrypted_purge_leaves_no_value_behind(s):
    prefix = "5ec2e7aa-5ec2-47aa"
    points = [{**point, "id": f"{prefix}-8000-{n:012}", "payload": {**point["payload"], "name": f"{MARK}{n}"}}
              for n, point in enumerate(make_points(90))]
    s.create(points=points)
    vault = Vault(DROVER, s.data, marks=(MARK, prefix, bytes.fromhex(prefix.replace("-", ""))), QDRANT_API_KEY=KEY)
    vault.journey(("qdrant", "purge", "--url", s.server.url, "--collection", s.name, "--filter", json.dumps(ACME)),
                  s.points, lambda: s.put([{**points[0], "payload": {"tenant": "new"}}]))


@real_case
def rounding_by_the_server_is_not_a_conflict(s):
    dice = random.Random(1)
    config = {"vectors": {"full": {"size": 700, "distance": "Cosine"},
                          "half": {"size": 9, "distance": "Cosine", "datatype": "float16"}}}
    before = s.create(config, [{"id": n, "vector": {name: [dice.gauss(0, 1) for _ in range(v["size"])]
                                                    for name, v in config["vectors"].items()},
                                "payload": {"tenant": "acme", "huge": 2**64 - 1,
                                            "x": [dice.random() * 10**e for e in range(-9, 9)]}}
                               for n in range(60)])
    s.purge("--allow-all")
    assert s.points() == {}
    s.roll_back()
    s.roll_back()
    assert s.points().keys() == before.keys() and s.json("status", "1")["items"]["conflicts"] == 0


@case
def one_id_under_several_shard_keys_is_several_points(s):
    before = s.create(keys=["eu", 7, "7"], points=make_points(30))
    s.purge()
    assert s.points() == without_acme(before) and len(before) == 90
    s.drover("restore", "1", "--yes", "--key", "3")
    assert len(s.points()) == 63
    s.roll_back()
    assert s.points() == before


@case
def a_killed_purge_and_a_killed_rollback_go_on(s):
    before = s.create()
    s.purge(DROVER_FAULT="erase.before@2=kill", code=KILLED)
    s.drover("work", DROVER_FAULT="erase.after@2=kill", code=KILLED)
    assert len(without_acme(before)) < len(s.points()) < len(before)
    s.drover("work")
    assert s.points() == without_acme(before) and s.erased() == 30
    s.roll_back(DROVER_FAULT="restore.after@2=kill", code=KILLED)
    s.roll_back()
    assert s.points() == before


@case
def lost_replies_and_errors_keep_the_counts_exact(s):
    before = s.create()
    orders = {"/points/delete": [LOSE_REPLY, 429, None, 503, LOSE_REPLY], "/points/scroll": [None, LOSE_REPLY]}
    s.server.before = lambda _, path, __: next((left.pop(0) for route, left in orders.items()
                                                if route in path and left), None)
    s.purge()
    assert not any(orders.values()) and s.points() == without_acme(before) and s.erased() == 30
    s.once("PUT", "/points", lambda _: LOSE_REPLY)
    s.roll_back()
    assert s.points() == before


@case
def the_newest_version_of_a_changed_point_is_archived(s):
    s.create()
    changed = [{"id": 0, "vector": [9.0] * 4, "payload": {"tenant": "acme", "n": -1}}]
    moved = [{"id": 3, "vector": [8.0] * 4, "payload": {"tenant": "new owner"}}]

    def change(_):
        s.put(changed)
        s.once("POST", "/points/delete", lambda _: s.put(moved))
    s.once("POST", "/points", change)
    s.purge()
    assert (None, 0) not in s.points() and s.points()[None, 3] == moved[0] and s.erased() == 29
    s.roll_back()
    assert s.points()[None, 0] == changed[0] and s.points()[None, 3] == moved[0]


@case
def a_rollback_overwrites_nothing(s):
    before = s.create()
    s.purge()
    early, late = ({"id": n, "vector": [5.0] * 4, "payload": {"tenant": "new"}} for n in (0, 87))
    s.put([early])
    s.once("PUT", "/points", lambda _: s.put([late]))
    s.roll_back(code=BLOCKED)
    assert s.points() == {**before, (None, 0): early, (None, 87): late}
    assert s.not_restored() == {(0, "key_taken"), (87, "key_taken")}
    states = returns(s.json("archive", "find", "tenant=acme"))
    assert (states.pop("0"), states.pop("87"), set(states.values())) == ("failed", "failed", {"back"})


@case
def a_repeated_rollback_leaves_later_purges_alone(s):
    before = s.create(name="real")
    s.alias(s.name, "real")
    s.purge()
    s.roll_back()
    for n, name, options in (0, s.name, ()), (3, "real", ()), (6, "real", ("--irreversible",)):
        s.purge(*options, chosen={"must": [{"has_id": [n]}]}, name=name)
        del before[None, n]
        s.roll_back(code=BLOCKED)
        assert s.points("real") == before, n


@case
def a_rollback_follows_the_alias_into_custom_sharding(s):
    s.create(name="first")
    s.alias(s.name, "first")
    s.purge()
    s.create(name="second", keys=["default"], points=[])
    s.alias(s.name, "second")
    s.roll_back()
    assert set(s.points("second")) == {("default", n) for n in range(0, 90, 3)} and len(s.points("first")) == 60


@case
def a_purge_ends_with_an_error_when_its_alias_moves(s):
    s.create(name="old")
    copied = s.create(name="new")
    s.alias(s.name, "old")
    s.once("POST", "/points/delete", lambda _: s.alias(s.name, "new"))
    s.purge(code=BLOCKED)
    assert s.points("new") == copied and len(s.points("old")) == 82


@case
def points_that_do_not_fit_are_listed_until_an_option_settles_it(s):
    s.create()
    s.purge()
    s.server.call("DELETE", f"/collections/{s.name}")
    s.roll_back(code=BLOCKED)
    assert s.not_restored() == {(n, "table_missing") for n in range(0, 90, 3)}
    for number, vectors in enumerate(({"size": 4, "distance": "Cosine"}, {"size": 5, "distance": "Dot"})):
        s.create({"vectors": vectors}, [], f"unfit{number}")
        s.roll_back("--rename-table", f"{s.name}=unfit{number}", code=BLOCKED)
        assert s.points(f"unfit{number}") == {} and len(s.not_restored()) == 30
    s.create(name="keyed", keys=["a", "b"], points=[])
    s.roll_back("--rename-table", f"{s.name}=keyed", code=BLOCKED)
    s.roll_back("--rename-table", f"{s.name}=keyed", "--fill-column", "shard_key=b")
    assert set(s.points("keyed")) == {("b", n) for n in range(0, 90, 3)}


@case
def the_archive_is_shown_searched_exported_and_restored_in_part(s):
    special = {"id": "5c56c793-69f3-4fbf-87e6-c4bf54c28c26", "vector": [1.0] * 4,
               "payload": {"tenant": "acme", "tags": [{"name": "x"}, {"name": "y"}]}}
    before = s.create(points=[*make_points(30), special])
    assert len(json.loads(s.purge("--dry-run", "--sample", "3", "--json").stdout)["sample"]["rows"]) == 3
    s.purge()
    s.drover("archive", "export", "1", "--format", "jsonl", "--output", s.data + ".out")
    lines = next(pathlib.Path(s.data + ".out").glob("*.jsonl")).read_text().splitlines()
    assert [json.loads(line) for line in lines] == [
        {**point, "shard_key": None} for point in before.values() if point["payload"]["tenant"] == "acme"]
    assert special["id"] in s.drover("archive", "find", "--key", special["id"].upper(), "--json").stdout
    assert len(json.loads(s.drover("archive", "find", "n=21", "tenant=acme", "--json").stdout)["found"]) == 1
    s.drover("restore", "1", "--yes", "--filter", '{"tags.name": "y"}')
    s.drover("restore", "1", "--yes", "--filter", '{"n": {"ge": 21, "lt": 25}}')
    s.drover("restore", "1", "--yes", "--key", "3")
    assert {id for _, id in set(s.points()) - set(without_acme(before))} == {special["id"], 21, 24, 3}
    s.drover("restore", "1", "--yes", "--into", "copy", code=NOT_FOUND)
    s.create(name="copy", points=[])
    s.drover("restore", "1", "--yes", "--into", "copy")
    assert len(s.points("copy")) == 11


@case
def filters_that_would_select_more_than_meant_are_refused(s):
    before = s.create()
    for chosen in ({}, {"tenant": "acme"}, {"must": []}, {"should": []}, {"must": [{}]}, {"must": None},
                   {"must": [{"key": "n", "range": {"less": 5}}]}, {"must": [{"key": "n", "range": {}}]},
                   {"must": [{"key": "n", "range": {"lt": 5}, "match": {"value": 80}}]},
                   {"must": [{"key": "tenant", "match": {"except": []}}]},
                   {"must": [{"key": "tenant", "match": {"prefix": ""}}]},
                   {"min_should": {"conditions": ACME["must"], "min_count": 0}}):
        s.purge(chosen=chosen, code=INPUT)
    s.purge(chosen={"must": [{"key": "n", "range": {"gte": 0}}]}, code=REFUSED)
    s.purge("--max-items", "29", code=REFUSED)
    s.purge(name="missing", code=NOT_FOUND)
    s.purge(chosen={"must": [{"has_id": []}]})
    assert s.points() == before
    s.drover("status", "1", code=NOT_FOUND)


@case
def the_api_key_comes_from_the_url_or_a_variable(s):
    before = s.create()
    s.purge(QDRANT_API_KEY="", code=NO_ACCESS)
    s.purge(url=f"{s.server.url}?api_key={KEY}", code=INPUT)
    s.purge("--dry-run", url=s.server.url.replace("//", f"//:{KEY}@"), QDRANT_API_KEY="")
    s.purge("--irreversible", url=s.server.url + "/?password_env=OWN", QDRANT_API_KEY="wrong", OWN=KEY)
    assert s.points() == without_acme(before) and s.erased() == 30


@case
def each_request_reads_the_key_and_a_refusal_is_tried_again(s):
    before = s.create()
    secret, config, deletes = pathlib.Path(s.data + ".key"), pathlib.Path(s.data + ".json"), []
    secret.write_text(KEY)
    config.write_text(json.dumps({"stores": {"vectors": {"url": s.server.url, "password_file": str(secret)}}}))

    def spoil_the_next_request(method, path, body):
        deletes.append("/points/delete" in path)
        secret.write_text("wrong" if deletes[-1] and sum(deletes) == 3 else KEY)
    s.server.before = spoil_the_next_request
    s.purge("--config", config, url="vectors", QDRANT_API_KEY="")
    assert sum(deletes) > 3 and s.points() == without_acme(before)


@case
def a_daemon_takes_the_job_over_http(s):
    before = s.create()
    with serving("--data", s.data + ".daemon", "--no-catalog", variables={"QDRANT_API_KEY": KEY}) as daemon:
        wait_for("the daemon", lambda: ask(daemon.port, "GET", "/readyz")[0] == 200)
        s.purge("--server", daemon.url)
        s.server.before = lambda method, *_: 400 if method == "PUT" else None
        run = run_command([DROVER, "rollback", "1", "--yes", "--server", daemon.url], None, stderr=subprocess.STDOUT)
        s.server.before = lambda *_: None
        assert "withheld" in run.stdout and "refused by the test" not in run.stdout, run.stdout
    assert s.points() == without_acme(before)


@case
def strict_mode_limits_the_batches_and_the_plan(s):
    before = s.create(points=make_points(30))
    s.strict(max_query_limit=5, upsert_max_batchsize=3, unindexed_filtering_update=False, search_allow_exact=False,
             filter_max_conditions=1)
    s.purge(code=REFUSED)
    s.index("tenant", "keyword")
    s.purge(chosen={"must": [{"key": "tenant", "match": {"any": ["acme", "other"]}}]}, code=REFUSED)
    assert "filter_max_conditions" in s.purge("--dry-run", code=REFUSED).stderr
    decided = "--accept", f"not-checked-again:{s.name}"
    s.purge(*decided)
    assert s.erased() == 10
    s.roll_back()
    moved = {**before[None, 0], "payload": {"tenant": "new owner"}}
    s.once("POST", "/points", lambda _: s.put([moved]))
    assert json.loads(s.purge("--irreversible", "--json", *decided).stdout)["items"]["done"] == 9
    s.strict()
    assert s.points() == {**without_acme(before), (None, 0): moved}


@case
def an_age_needs_only_its_own_index_and_spares_today_s_date(s):
    today = time.strftime("%Y-%m-%d", time.gmtime(time.time() + 300))
    payloads = [{"at": "2020-01-01T10:00:00Z"}, {"at": "2020-01-02"}, {"at": today}, {"s": 10**9}, {"s": 4 * 10**9}]
    s.create(points=[{**point, "payload": payload} for point, payload in zip(make_points(5), payloads)])
    s.strict(unindexed_filtering_retrieve=False, unindexed_filtering_update=False)
    for field, schema in ("at", "datetime"), ("s", "integer"):
        s.index(field, schema)
        s.drover("qdrant", "purge", "--url", s.server.url, "--collection", s.name, "--older-than", "0",
                 "--column", field, "--yes")
    assert set(s.points()) == {(None, 2), (None, 4)}


@case
def most_of_a_write_rate_is_left_to_the_application(s):
    s.create(points=make_points(600))
    s.strict(write_rate_limit=300)
    began = time.monotonic()
    s.purge("--run-time", "1s")
    assert 0 < s.erased() <= 40 + (time.monotonic() - began) * 2
    s.put(make_points(240, 600))


@case
def requests_above_the_server_s_size_are_split(s):
    before = s.create()
    s.server.before = lambda _, __, body: 413 if body and len(body.get("points") or body.get("ids", [])) > 3 else None
    s.purge()
    assert s.erased() == 30
    s.roll_back()
    assert s.points() == before


@case
def points_that_could_not_come_back_stay_and_are_named(s):
    points = [{**point, "vector": {"null": [OVERFLOW if point["id"] < 27 else 1, 2]}} for point in make_points(60)]
    before = s.create({"vectors": {"null": {"size": 2, "distance": "Dot", "datatype": "float16"}}}, points)
    run = s.purge(code=BLOCKED)
    assert "0, 3, 6, 9, 12, 15, 18, 21, 24" in run.stdout + run.stderr and s.erased() == 11
    s.roll_back()
    assert s.points() == before
    s.purge("--irreversible")
    assert s.points() == without_acme(before)


@case
def a_lossy_datatype_is_purged_only_without_an_archive(s):
    def as_1_19(*request):
        status, text = exchange(*request)
        return status, text.replace('"float16"', '"turbo4"')
    s.create({"vectors": {**PLAIN["vectors"], "datatype": "float16"}}, make_points(6))
    exchange, s.server.exchange = s.server.exchange, as_1_19
    try:
        s.purge(code=REFUSED)
        s.purge("--irreversible")
    finally:
        s.server.exchange = exchange


@case
def a_rollback_follows_a_tenant_to_its_key_and_repeats_no_id(s):
    def point(id, tenant, **more):
        return {"id": id, "vector": [1.0] * 4, "payload": {"owner": {"id": tenant}, **more}}
    s.create(keys=["default", "old"], points=[])
    s.put([point(n, tenant, friend="acme", supplier="empty" * (n == 2))
           for n, tenant in enumerate(("acme", "acme", "x", "x", "empty", "old", 7))], key="default")
    s.purge("--allow-all", chosen={"must": [{"has_id": [*range(7)]}]})
    for key in "acme", "empty", 7:
        s.server.call("PUT", f"/collections/{s.name}/shards", {"shard_key": key})
    if s.server.cluster:
        s.server.cluster.wait_for_shards(s.name)
    for id, key in (1, "acme"), (3, "old"), (9, 7):
        s.put([point(id, key)], key=key)
    for _ in range(2):
        s.roll_back(code=BLOCKED)
        assert set(s.points()) == {("acme", 0), ("acme", 1), ("default", 2), ("old", 3), ("empty", 4), ("default", 5),
                                   (7, 6), (7, 9)}
        assert s.not_restored() == {(1, "key_taken"), (3, "key_taken")}
    s.roll_back("--convert-column", "id", code=BLOCKED)
    assert ("default", 3) in s.points()


@case
def a_rollback_gives_no_point_to_another_tenant(s):
    def point(id, tenant, author):
        return {"id": id, "vector": [1.0] * 4, "payload": {"tenant": tenant, "author": author}}
    s.create(keys=["default", "alice", "early"], points=[])
    s.put([point(0, "alice", "carol")], key="alice")
    s.put([point(1, "bob", "carol"), point(2, "carol", "carol"), point(3, "early", "x")], key="default")
    s.purge("--allow-all", chosen={"must": [{"has_id": [*range(4)]}]})
    s.server.call("PUT", f"/collections/{s.name}/shards", {"shard_key": "carol"})
    if s.server.cluster:
        s.server.cluster.wait_for_shards(s.name)
    s.put([point(8, "carol", "carol")], key="carol")
    s.put([point(9, "early", "x")], key="early")
    live = {("carol", 8), ("early", 9), ("alice", 0), ("carol", 2)}
    s.roll_back(code=BLOCKED)
    assert set(s.points()) == live | {("default", 3)} and s.not_restored() == {(1, "columns_changed")}
    s.server.call("POST", f"/collections/{s.name}/points/delete?wait=true", {"points": [3], "shard_key": "default"})
    s.index("tenant", {"type": "keyword", "is_tenant": True})
    s.drover("restore", "1", "--key", "1", "--key", "3", "--yes")
    assert set(s.points()) == live | {("default", 1), ("default", 3)}


@case
def a_rollback_can_leave_out_a_named_vector(s):
    vectors = {name: {"size": 1, "distance": "Dot"} for name in "abc"}
    s.create({"vectors": vectors}, [{"id": 1, "vector": {name: [1.0] for name in "abc"}, "payload": {"tenant": "acme"}},
                                    {"id": 2, "vector": {"a": [2.0]}}])
    s.purge()
    s.roll_back("--drop-column", "b")
    assert s.points()[None, 1]["vector"] == {"a": [1.0], "c": [1.0]}


@case
def a_rollback_knows_the_field_of_a_later_reshard(s):
    s.create(keys=["default", "acme"], points=[])
    s.put([{"id": n, "vector": [1.0] * 4, "payload": {"tenant": tenant, "author": author}}
           for n, (tenant, author) in enumerate((("acme", "bob"), ("bob", "acme"), ("acme", "acme")))], key="default")
    s.purge(chosen={"must": [{"has_id": [0, 1]}]})
    s.drover("qdrant", "reshard", "--url", s.server.url, "--collection", s.name, "--shard-key-field", "tenant",
             "--dedicated", "acme", "--writes-stopped", "--grace-period", "0s", "--yes")
    s.roll_back()
    assert set(s.points()) == {("acme", 0), ("default", 1), ("acme", 2)}


@real_case
def a_single_server_with_tls_needs_its_authority(s):
    with qdrant_server.Cluster(s.data + ".tls", peers=0, api_key=KEY, tls=True) as alone:
        alone.call("PUT", "/collections/c", PLAIN)
        alone.call("PUT", "/collections/c/points?wait=true", {"points": make_points(9)})
        s.purge(url=alone.url, name="c", code=NO_ACCESS)
        s.purge(url=f"{alone.url}?ca_file={alone.ca_file}", name="c")
        assert alone.call("POST", "/collections/c/points/count", {})["count"] == 6
        s.roll_back("--url", f"{alone.url.replace('127.0.0.1', 'localhost')}?ca_file={alone.ca_file}")
        assert alone.call("POST", "/collections/c/points/count", {})["count"] == 9


@case
def a_policy_s_edit_waits_only_if_it_adds_points(s):
    def run(*conditions, code=0):
        policy = {"store": s.server.url, "collection": s.name, "filter": {"must": conditions}, "approve_above": 1000,
                  "schedule": "@daily"}
        pathlib.Path(s.data + ".json").write_text(json.dumps({"policies": {"p": policy}}))
        return s.json("policy", "run", "p", "--policies", s.data + ".json", code=code)["runs"][0]["items"]

    acme = {"key": "tenant", "match": {"value": "acme"}}
    s.create()
    assert run(acme, {"key": "n", "range": {"lt": 30}}) == 10
    s.put(make_points(30))
    assert run({"key": "n", "range": {"lte": 29}}, acme) == 10
    assert run(acme, code=REFUSED) == 0 and len(s.points()) == 80


@case
def printed_lines_work_as_printed(s):
    s.create()
    words = ("qdrant", "purge", "--url", s.server.url, "--collection", s.name, "--filter", json.dumps(ACME), "--yes")
    follow_printed_lines("qdrant.purge", s.data, words, s.points, variables={"QDRANT_API_KEY": KEY})


sys.exit(main(PurgeSite))
