#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""A job that works tonight works tomorrow: test_every_night.py BUILD [--long] [STORE...]

Generated jobs, as commands and as policies, clear a backlog. Then come, in random order, ordinary nights, empty ones,
and ones on which everything is due. Every run must succeed, and leave what the store's own client says should stay.
SEED=N repeats one job."""
import contextlib
import itertools
import json
import os
import pathlib
import random
import sys
import time

import paths  # noqa: F401
import redis_site
import s3_client
from mongo_bson import Date
from mongo_set import ReplicaSet, find_mongod
from qdrant_standin import Qdrant
from sql_database import why_missing
from sql_site import open_site
from harness import (DROVER, IS_LONG, REFUSED, attempt, finish, is_chosen, run_drover, same, scratch_folder, skip,
                     until)

DAY_S = 86400
CUTOFF = int(time.time()) - 30 * DAY_S
OLD, YOUNG = CUTOFF - 5 * DAY_S, CUTOFF + 5 * DAY_S
BY_AGE = {"older_than": {"column": "closed", "age": "30d"}}


class Place:
    """The items of one job. put() writes {id: time or None}, and times() reads them back."""

    def ids(self):
        return set(self.times())

    def staying(self):
        return {n for n, at in self.times().items() if at is None or at >= CUTOFF}


class Table(Place):
    command = "sql"

    def __init__(self, db, name, dice):
        self.db, self.name, self.child_every = db, name, dice.choice((3, 3, 10 ** 6))
        now = {"sqlite": "strftime('%s', 'now')", "postgres": "extract(epoch FROM now())::bigint",
               "mariadb": "UNIX_TIMESTAMP()"}[db.dialect]
        selection = dice.choice((BY_AGE, {"where": f"closed < {now} - {30 * DAY_S}"}, {"where": f"closed < {CUTOFF}"}))
        self.keys = {"store": db.url, "table": name, **selection}
        db.sql(f"CREATE TABLE {name} (id int PRIMARY KEY, closed bigint);"
               f"CREATE TABLE {name}_child (id int PRIMARY KEY,"
               f" FOREIGN KEY (id) REFERENCES {name} (id) ON DELETE {dice.choice(('CASCADE', 'CASCADE', 'RESTRICT'))});"
               + f"CREATE INDEX {name}_closed ON {name} (closed);" * (dice.random() < 0.3))

    def put(self, items):
        t, ids = self.name, ", ".join(map(str, items))
        rows = ", ".join(f"({n}, {at or 'NULL'})" for n, at in items.items())
        self.db.sql(f"DELETE FROM {t}_child WHERE id IN ({ids}); DELETE FROM {t} WHERE id IN ({ids});"
                    f"INSERT INTO {t} VALUES {rows}; INSERT INTO {t}_child SELECT id FROM {t}"
                    f" WHERE id IN ({ids}) AND id % {self.child_every} = 0 AND id < 10;"
                    f"ANALYZE {'TABLE' * (self.db.dialect == 'mariadb')} {t};")

    def ids(self, where="1 = 1"):
        return set(map(int, self.db.rows(self.name, where, "id")))

    def staying(self):
        return self.ids(f"(closed < {CUTOFF}) IS NOT TRUE OR id IN (SELECT id FROM {self.name}_child)")


class Documents(Place):
    command = "mongodb"

    def __init__(self, servers, name, dice):
        self.client, self.name, self.unset = servers.primary(), name, dice.choice(({}, {"closed": None}))
        self.keys = {"store": servers.url, "database": "app", "collection": name, **BY_AGE}
        self.client.run("app", {"createIndexes": name, "indexes": [{"key": {"closed": 1}, "name": "closed"}]})

    def put(self, items):
        self.client.run("app", {"update": self.name, "updates": [
            {"q": {"_id": n}, "u": {"closed": Date(at * 1000)} if at else self.unset, "upsert": True}
            for n, at in items.items()]})

    def ids(self, query=None):
        return {document["_id"] for document in self.client.find("app", self.name, query)}

    def staying(self):
        return self.ids({"closed": {"$not": {"$lt": Date(CUTOFF * 1000)}}})


class Hashes(Place):
    command = "redis"

    def __init__(self, site, name, dice):
        self.server, self.unit = site.server(), dice.choice((1, 1000))
        self.keys = {"store": self.server.url, "match": ["job:*"], **BY_AGE}

    def put(self, items):
        self.server.many(("HSET", f"job:{n}", "name", "mail", *(("closed", at * self.unit) if at else ()))
                         for n, at in items.items())

    def times(self):
        return {int(key[4:]): int(fields.get(b"closed", 0)) // self.unit or None
                for key, (_, fields, _) in self.server.contents().items()}


class Points(Place):
    command = "qdrant"

    def __init__(self, server, name, dice):
        self.server, self.name = server, name
        self.keys = {"store": server.url, "collection": name, **BY_AGE}
        server.call("PUT", f"/collections/{name}", {"vectors": {"size": 1, "distance": "Dot"}})

    def put(self, items):
        self.server.call("PUT", f"/collections/{self.name}/points?wait=true", {"points": [
            {"id": n, "vector": [1.0], "payload": {"n": n, **({"closed": at} if at else {})}}
            for n, at in items.items()]})

    def times(self):
        return {p["payload"]["n"]: p["payload"].get("closed") for p in self.server.points(self.name).values()}


class Objects(Place):
    """An object's time cannot be set, so the old ones are those below a prefix."""
    command = "s3"

    def __init__(self, variables, name, dice):
        os.environ.update(variables)
        self.name, self.keys = name, {"store": "s3://files", "prefixes": [f"{name}/{OLD}/"]}

    def put(self, items):
        for n, at in self.times().items():
            if n in items:
                s3_client.send("DELETE", f"/files/{self.name}/{at}/{n}")
        for n, at in items.items():
            s3_client.send("PUT", f"/files/{self.name}/{at or YOUNG}/{n}", b"x")

    def times(self):
        listed = s3_client.send("GET", "/files", list_type="2", prefix=self.name + "/")[1].decode()
        keys = [part.partition("<")[0].split("/") for part in listed.split("<Key>")[1:]]
        return {int(n): int(at) for _, at, n in keys}


def command_of(place, field="closed"):
    words = [place.command, "purge"]
    for key, value in place.keys.items():
        option = "--" + {"store": "url", "prefixes": "prefix"}.get(key, key)
        words += (["--older-than", "30d", "--column", field] if key == "older_than"
                  else [option, value[0] if isinstance(value, list) else value])
    return words


def run_nights(make_place, server, data, seed):
    dice, numbers = random.Random(seed), itertools.count(1)
    place = make_place(server, f"t{seed}", dice)
    words, young = command_of(place), dice.choice((YOUNG, None)) if seed > 0 else None
    data.mkdir()
    if seed % 2:
        (data / "policies.json").write_text(json.dumps({"policies": {"p": {**place.keys, "approve_above": 1000,
                                                                           "schedule": "@daily"}}}))
        words = ["policy", "run", "p"]
    for night in "backlog", "empty", *dice.sample(("ordinary", "all due") * (1 + IS_LONG), 2 + 2 * IS_LONG), "empty":
        written = {"backlog": [OLD] * 30 + [young] * 50, "ordinary": [OLD] + [young] * 20}.get(night, [])
        if items := dict.fromkeys(place.ids(), OLD) if night == "all due" else dict(zip(numbers, written)):
            place.put(items)
        if seed == 0 and night == "backlog" and make_place in (Documents, Hashes, Points):
            assert "closed" in run_drover(data, *command_of(place, "colsed"), "--yes", code=REFUSED).stderr
            run = run_drover(data, *command_of(place, "ended"), "--dry-run", code=REFUSED * (make_place is Documents))
            assert "closed" in run.stdout + run.stderr, run
        staying = place.staying()
        run_drover(data, *words, "--yes")
        same(place.ids(), staying, night)


def only_a_run_that_stands_vouches_for_a_job(db, data):
    db.fill("jobs", "id int PRIMARY KEY, done int", "n, n > 8", 20)
    job = "sql", "purge", "--url", db.url, "--table", "jobs", "--yes", "--where"
    run_drover(data, *job, "done = 1")
    db.sql("UPDATE jobs SET done = 1; INSERT INTO jobs SELECT a.id * 10000 + b.id * 100 + c.id, 1"
           " FROM jobs a, jobs b, jobs c;")
    run_drover(data, *job, "done = 1", code=REFUSED)
    db.sql("DELETE FROM jobs WHERE id > 20;")
    run_drover(data, *job, "done = 1", "--dry-run")
    run_drover(data, *job, "done >= 0", code=REFUSED)
    run_drover(data, "rollback", "1", "--yes")
    run_drover(data, *job, "done = 1", code=REFUSED)


def an_earlier_run_does_not_excuse_every_whole_table(db, data):
    by_age = "--older-than", "30d", "--column", "at"
    for n, (rows, code, *selection) in enumerate((
            (20, REFUSED, "--where", "id NOT IN (SELECT id FROM wanted)"), (20, REFUSED, *by_age, "--irreversible"),
            (20, REFUSED, "--where", "id > 0 -- that aren't wanted\nAND id NOT IN (SELECT id FROM wanted)"),
            (20, 0, "--where", f"at < {CUTOFF}"), (400, REFUSED, "--where", f"id < 50 OR at = {OLD} + 1"),
            (2400, REFUSED, "--where", f"at < {CUTOFF}"), (4000, REFUSED, *by_age), (2400, 0, *by_age))):
        db.fill(f"w{n}", "id int PRIMARY KEY, at int", f"n, iif(n <= {min(rows // 2, 1200)}, {OLD}, {YOUNG})", rows)
        db.sql(f"DROP TABLE IF EXISTS wanted; CREATE TABLE wanted AS SELECT id FROM w{n} WHERE at = {YOUNG};")
        job = "sql", "purge", "--url", db.url, "--table", f"w{n}", *selection
        run_drover(data, *job, "--yes")
        db.sql(f"DELETE FROM wanted; UPDATE w{n} SET at = {OLD} + 1;")
        assert "takes_all" in run_drover(data, *job, "--dry-run", "--json", code=code).stdout or code == REFUSED


def a_policy_recalls_its_size_after_empty_nights(db, data):
    db.fill("mails", "id int PRIMARY KEY, sent int", "n, 0")
    data.mkdir()
    (data / "policies.json").write_text(json.dumps({"policies": {"p": {
        "store": db.url, "table": "mails", "where": "sent = 1", "schedule": "@daily", "approve_above": 5}}}))
    for last in 100, *[120] * 33, 140, 400:
        db.sql(f"UPDATE mails SET sent = 1 WHERE id <= {last};")
        run_drover(data, "policy", "run", "p", "--yes", code=REFUSED * (last == 400))
    same(len(db.rows("mails")), 460)


def a_filter_takes_every_item_only_of_a_queue(make_place, selection, server, data):
    """`selection` has the words that choose the items whose time is OLD, and not by their age."""
    for name, first_night, code in ("table", [OLD] * 2 + [YOUNG] * 8, REFUSED), ("queue", [OLD] * 8 + [YOUNG] * 2, 0):
        place = make_place(server, name, random.Random(0))
        job = *command_of(place)[:-4], *selection, "--allow-scan", "--yes", "--quiet", "--json"
        place.put(dict(enumerate(first_night, 1)))
        run_drover(data, *job)
        place.put(dict.fromkeys(place.ids(), OLD))
        run = run_drover(data, *job, code=code)
        if code == REFUSED:
            same(len(place.ids()), 8)
            run = run_drover(data, *job, "--allow-all")
        same(place.ids(), set())
        assert json.loads(run.stdout)["emptied"] and name in run.stderr, run  # no run has left it empty before
    place.put(dict.fromkeys(range(11, 15), OLD))
    run = run_drover(data, *job)
    same([place.ids(), json.loads(run.stdout)["emptied"], name in run.stderr], [set(), [], False], run)


def documents_are_guarded(server, data):
    is_old = {"closed": {"$date": {"$numberLong": str(OLD * 1000)}}}
    a_filter_takes_every_item_only_of_a_queue(Documents, ("--filter", json.dumps(is_old)), server, data)


def points_are_guarded(server, data):
    is_old = {"must": [{"key": "closed", "match": {"value": OLD}}]}
    a_filter_takes_every_item_only_of_a_queue(Points, ("--filter", json.dumps(is_old)), server, data)


def a_pattern_that_suddenly_matches_every_key_is_refused(site, data):
    server = site.server()
    job = "redis", "purge", "--url", server.url, "--match", "tmp:*", "--yes", "--quiet", "--json"
    server.many(("SET", f"{'tmp' if n < 2 else 'user'}:{n}", "x") for n in range(10))
    same(json.loads(run_drover(data, *job).stdout)["emptied"], [])
    server.many(("RENAME", f"user:{n}", f"tmp:{n}") for n in range(2, 10))
    assert "whole_collection" in run_drover(data, *job, code=REFUSED).stderr
    same(len(server.contents()), 8)
    run = run_drover(data, *job, "--allow-all")
    assert json.loads(run.stdout)["emptied"] and "warning" in run.stderr and not server.contents(), run


def an_age_that_empties_a_folder_says_so(variables, data):
    place = Objects(variables, "logs", None)
    place.put({1: OLD})
    job = *command_of(place), "--older-than", "0", "--dry-run", "--json"
    until(lambda: "takes_all" in run_drover(data, *job).stdout)
    run = run_drover(data, *job[:-2], "--yes", "--quiet", "--json")
    assert json.loads(run.stdout)["emptied"] and "logs/" in run.stderr and not place.ids(), run


def a_dry_run_reads_a_replica_and_needs_no_right_to_write(site, data):
    place = Hashes(site, "", random.Random(0))
    place.put({1: OLD, 2: YOUNG})
    place.server("ACL", "SETUSER", "reader", "on", ">first", "~*", "+@read", "+@connection", "+info")
    replica = site.server(f"replicaof 127.0.0.1 {place.server.port}")
    until(lambda: replica.has_caught_up_with(place.server))
    for url, need in (replica.url, "primary"), (place.server.url.replace("//", "//reader:first@"), "+unlink"):
        place.keys["store"] = url
        said = run_drover(data, *command_of(place), "--dry-run", "--json").stdout
        assert need in said and json.loads(said)["estimated"] == 1, said
        assert run_drover(data, *command_of(place), "--yes", code=None).returncode != 0
    same(place.ids(), {1, 2})


def run_store(store, make_place, start, jobs, *cases, why_not=str):
    if not is_chosen(store) or not (jobs or IS_LONG):
        return
    if why_not():
        skip(store, why_not())
        return
    with scratch_folder() as folder, start(folder) as server:
        for seed in [int(os.environ["SEED"])] if "SEED" in os.environ else range(jobs + 6 * IS_LONG):
            attempt(f"{store} SEED={seed}", run_nights, make_place, server, pathlib.Path(folder, f"data{seed}"), seed)
        for function in cases:
            attempt(f"{store} {function.__name__}", function, server, pathlib.Path(folder, function.__name__))


run_store("sqlite", Table, lambda folder: contextlib.closing(open_site("sqlite", folder)), 6,
          only_a_run_that_stands_vouches_for_a_job, an_earlier_run_does_not_excuse_every_whole_table,
          a_policy_recalls_its_size_after_empty_nights)
for kind, count in ("postgres", 2), ("mariadb", 0), ("mysql", 0):
    run_store(kind, Table, lambda folder: contextlib.closing(open_site(kind, folder)), count,
              why_not=lambda: why_missing(kind))
run_store("redis", Hashes, lambda folder: contextlib.closing(redis_site.Site(DROVER, "redis-server", folder)), 2,
          a_dry_run_reads_a_replica_and_needs_no_right_to_write, a_pattern_that_suddenly_matches_every_key_is_refused)
run_store("mongodb", Documents, lambda folder: ReplicaSet(folder, 1), 2, documents_are_guarded,
          why_not=lambda: "" if find_mongod() else "MongoDB is not installed")
run_store("qdrant", Points, lambda folder: Qdrant(DROVER, folder + "/server"), 2, points_are_guarded)
run_store("s3", Objects, lambda folder: s3_client.s3_server(folder + "/server", "files"), 0,
          an_age_that_empties_a_folder_says_so, why_not=s3_client.why_no_bucket)
sys.exit(finish())
