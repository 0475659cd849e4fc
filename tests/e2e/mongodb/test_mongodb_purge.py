#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""`drover mongodb purge` on a replica set: of one member, or with --long of three."""
import json
import random
import struct
import sys
import tempfile
import threading
import time
import uuid
from datetime import datetime, timedelta, timezone
from pathlib import Path

import paths  # noqa: F401
from client_lib import job_over_http
from mongodb_cases import FailPoint, wait_for, with_drover
from mongo_bson import Bin, Date, Long, Oid, ejson
from mongo_set import ReplicaSet, find_mongod
from harness import BLOCKED, INPUT, IS_LONG, KILLED, REFUSED, USAGE, choose, finish, same, scratch_folder, skip_suite_if

DB, DAY_S, NOW_S = "app", 86400, int(time.time())
MAJORITY = {"w": "majority"}
FAULT = "erase.after@2=kill"


def seconds(days):
    return NOW_S - int(days * DAY_S)


def date(days):
    return Date(seconds(days) * 1000)


def object_id(days):
    return Oid(struct.pack(">I", seconds(days)) + random.randbytes(8))


def by_age(collection, field="at", age="30d"):
    return "--collection", collection, "--older-than", age, "--column", field


class Site:
    """An empty database, and drover with an empty data folder."""

    def __init__(self, servers, drover):
        self.servers, self.drover, self.client = servers, drover, servers.primary()
        self.answer = None
        self.run(dropDatabase=1)

    def run(self, **command):
        return self.client.run(DB, command)

    def fill(self, collection, documents, *indexed):
        self.client.insert(DB, collection, list(documents))
        for field in indexed:
            self.run(createIndexes=collection, indexes=[{"key": {field: 1}, "name": field}])

    def values(self, collection, field="_id"):
        return sorted(document[field] for document in self.client.find(DB, collection))

    def contents(self, *collections):
        """Without the order of fields, which a time series does not keep."""
        return [sorted(json.dumps(ejson(document), sort_keys=True) for document in self.client.find(DB, name))
                for name in collections]

    def words(self, *words, command="purge"):
        return "mongodb", command, "--url", self.servers.url, "--database", DB, "--yes", *words

    def purge(self, *words, command="purge"):
        self.answer = self.drover.json(*self.words(*words, command=command))
        return self.answer["items"]["done"]

    def refusal(self, code, *words, command="purge"):
        return self.drover.run(*self.words(*words, command=command), exit_code=code).stderr

    def roll_back(self, operation=None, **how):
        return self.drover.json("rollback", str(operation or self.answer["id"]), "--yes", **how)

    def killed(self, point, *words):
        self.drover.run(*self.words(*words), fault=point, exit_code=KILLED)


def every_kind_of_time_is_read_and_the_rest_stays(site):
    for name, make in (("dates", date), ("seconds", seconds), ("halves", lambda days: seconds(days) + 0.5),
                       ("milliseconds", lambda days: Long(seconds(days) * 1000)), ("ids", object_id)):
        odd = [None, 0, -1, 7, Date(0), Date(-62135596800000), "2001-01-01", True, [make(99)], [make(99), make(1)], {}]
        site.fill(name, [{"_id": i, "m": {"at": make(i + 0.5)}} for i in range(60)], "m.at")
        site.fill(name, [{"_id": -1 - i, "m": {"at": value}} for i, value in enumerate(odd) if type(value) is not list])
        site.fill(name, [{"_id": -20}, {"_id": -21, "m": {"at": odd[8]}}, {"_id": -22, "m": {"at": odd[9]}},
                         {"_id": -23, "m": [{"at": make(99)}]}])
        before, ids = site.contents(name), site.values(name)
        same((name, site.purge(*by_age(name, "m.at"), "--allow-scan")), (name, 30))
        same(site.values(name), [i for i in ids if i < 30])
        site.roll_back()
        same(site.contents(name), before)
    site.fill("plain", [{"_id": object_id(i + 0.5), "n": i} for i in range(60)])
    same(site.purge(*by_age("plain", "_id"), "--filter", '{"n": {"$ne": 40}}'), 29)
    same(site.values("plain", "n"), [*range(30), 40])


def a_time_in_a_text_or_a_number_is_recognised(site):
    def written(form):
        return lambda days: time.strftime(form, time.gmtime(seconds(days)))

    day, moment = written("%Y%m%d"), written("%Y%m%d%H%M%S")
    forms = {"iso": written("%Y-%m-%dT%H:%M:%SZ"), "micro": lambda days: seconds(days) * 10**6, "day_text": day,
             "moment_text": moment, "day": lambda days: int(day(days)), "moment": lambda days: int(moment(days))}
    for name, write in forms.items():
        values = [write(days) for days in (*range(20), *range(40, 60))] + ["", 0]
        if "day" in name:
            values.append(type(values[0])(moment(50)))
        site.fill(name, [{"_id": i, "at": value} for i, value in enumerate(values)], "at")
        same(site.purge(*by_age(name)), 20)
        same(site.values(name), [*range(20), *range(40, len(values))])


def an_unclear_unit_is_refused_and_a_wrong_one_deletes_nothing(site):
    site.fill("mixed", [{"_id": i, "at": seconds(i + 0.5) * (1000 if i % 2 else 1)} for i in range(60)], "at")
    for name, values in (("amounts", range(20240101, 20240199)), ("minutes", range(202401010000, 202401010059)),
                         ("text", ["01/02/2001"])):
        site.fill(name, [{"at": value} for value in values], "at")
        assert "--column-type" in site.refusal(REFUSED, *by_age(name))
    site.fill("counted", [{"_id": seconds(i), "at": seconds(i)} for i in range(60)], "at")
    for words in (by_age("mixed"), by_age("mixed", "typo"), by_age("counted", "_id"),
                  (*by_age("counted"), "--column-type", "milliseconds"), (*by_age("counted"), "--column-type", "date"),
                  by_age("counted", age="1s") + ("--filter", "{}")):
        site.refusal(REFUSED, *words)
    for words in ((), by_age("mixed", age="30"), by_age("mixed", age="-1d"), by_age("mixed", "$at"),
                  by_age("mixed")[:4], by_age("mixed")[2:], (*by_age("mixed"), "--column-type", "years")):
        site.refusal(INPUT, *words)
    same(site.purge(*by_age("mixed"), "--column-type", "milliseconds"), 15)
    same(site.values("mixed"), [i for i in range(60) if i < 30 or i % 2 == 0])
    same(site.purge(*by_age("mixed"), "--column-type", "seconds"), 15)
    same(site.values("mixed"), list(range(30)))


def run_job(site, collection, *words, exit_code=0, **keys):
    path = Path(f"{site.drover.folder}.json")
    path.write_text(json.dumps({"kind": "mongodb.purge", "store": site.servers.url, "database": DB,
                                "collections": [collection], **keys}))
    done = site.drover.run("run", str(path), "--yes", "--json", *words, exit_code=exit_code)
    return json.loads(done.stdout) if exit_code == 0 else None


def iso(days, hours_east=0):
    return datetime.fromtimestamp(seconds(days), timezone(timedelta(hours=hours_east))).isoformat()


def ages_are_read_as_in_other_stores(site):
    def texts(days):
        return [iso(days, 11), iso(days, -11), iso(days)[:19] + ".5Z", iso(days, 5)[:19].replace("T", " ")]
    for name, old, kept in (("micro", [Long(seconds(90) * 10**6)], [Long(seconds(29) * 10**6), 0]),
                            ("text", [iso(90), *texts(30.02), iso(32)[:10]],
                             [*texts(29.98), iso(29.98, 5)[:10], "", "1999 or so", "2001-13-45 10:00:00"])):
        site.fill(name, [{"_id": i, "at": value} for i, value in enumerate(old + kept)], "at")
        age = {"field": "at", "age": "30d", "timezone": "+05:00"}
        plan = run_job(site, name, "--dry-run", older_than=age)
        same((plan["oldest_overdue"], "undo_untested" in plan), (iso(90)[:19] + ".000Z", False))
        run_job(site, name, older_than=age)
        same(site.values(name), list(range(len(old), len(old + kept))))
    site.fill("expiring", [{"_id": days, "at": date(days)} for days in (-1, 1, 50, 70)], "at")
    same((site.purge(*by_age("expiring", age="2mo")), site.purge(*by_age("expiring", age="0"))), (1, 2))


def tenants_have_their_own_ages(site):
    names = [*range(1500), *(f"t{n}" for n in range(1500)), object_id(1)]
    days = {name: random.choice([None, 0, random.randrange(90)]) for name in names}
    documents = [{"_id": i, "at": date(random.randrange(100) + 0.5), "owner": random.choice([*names, *[None] * 300])}
                 for i in range(600)]
    site.fill("log", documents + [{"_id": 600, "at": date(999), "owner": [0, 1]}], "at")
    ages = {name.parts[0].hex() if isinstance(name, Oid) else name: "forever" if age is None else f"{age}d"
            for name, age in days.items()}
    age = {"field": "at", "age": "30d", "tenant": "owner", "ages": ages}
    run_job(site, "log", older_than={**age, "tenant": "typo"}, exit_code=REFUSED)
    run_job(site, "log", older_than=age)
    limits = [days.get(document["owner"], 30) for document in documents]
    same(site.values("log"), [d["_id"] for d, limit in zip(documents, limits)
                              if limit is None or d["at"].parts[0] > seconds(limit) * 1000] + [600])


def minutes_that_may_mean_months_are_refused(site):
    site.fill("log", [{"_id": i, "at": date(i)} for i in range(-5, 5)], "at")
    words = "--collection", "log", "--column", "at", "--dry-run", "--older-than"
    assert "6mo" in site.refusal(INPUT, *words, "6m")
    site.drover.run(*site.words(*words, "6min"))


def the_newest_of_each_parent_stay(site):
    rows = [(random.choice([None, *range(0, 60, 7)]), random.choice([None, 1, 2, 3]), random.choice("xy"), i % 2)
            for i in range(200)]
    newest = "--keep-newest", "4", "--newest-per", "a", "--newest-per", "m.b", "--newest-by", "at"
    for n, (words, ok, days) in enumerate((((), 0, -1), (("--irreversible", "--filter", '{"ok": 1}'), 1, -1),
                                           (("--older-than", "10d", "--column", "at"), 0, 10))):
        site.fill(f"c{n}", [{"_id": i, "at": None if at is None else date(at), "a": a, "m": {"b": b}, "ok": flag}
                            for i, (at, a, b, flag) in enumerate(rows)], "a", "at")
        ranked = [(row[1:3], -row[0], i) for i, row in enumerate(rows) if None not in row and row[3] >= ok]
        gone = {i for parent, at, i in ranked
                if -at > days and sum(other[0] == parent and other[1:] > (at, i) for other in ranked) >= 4}
        same(site.purge("--collection", f"c{n}", *newest, *words, "--batch-min", "7", "--batch-max", "7"), len(gone))
        same(site.values(f"c{n}"), sorted(set(range(200)) - gone))
        same((site.purge("--collection", f"c{n}", *newest, *words), site.answer["id"]), (0, None))
    site.fill("live", [{"_id": i, "at": i % 10, "a": i // 10} for i in range(30)], "a")
    site.killed(FAULT, "--collection", "live", *newest[:4], *newest[6:], "--batch-min", "2", "--batch-max", "2")
    site.run(delete="live", deletes=[{"q": {"_id": {"$gte": 28}}, "limit": 0}])
    site.fill("live", [{"_id": 30, "at": 99, "a": 1}])
    site.drover.run("run", "4", "--yes")
    same(site.values("live"), [*range(6, 10), *range(16, 20), *range(24, 28), 30])
    site.drover.run("legal-hold", "add", "h", "--url", site.servers.url, "--database", DB, "--table", "live",
                    "--filter", '{"a": {"$gt": 0}}', "--note", "r")
    same(site.purge("--collection", "live", "--keep-newest", "3", *newest[2:4], *newest[6:]), 1)
    same(site.answer["items"]["held"], 3)


def what_the_collation_ranks_first_stays(site):
    numeric, caseless = {"locale": "en", "numericOrdering": True}, {"locale": "en", "strength": 2}
    for name, collation, pairs, left, is_warned in (
            ("versions", numeric, enumerate(["1.7", "1.8", "1.9", "1.10", "2.0"]), [2, 3, 4], True),
            ("ties", caseless, [(key, date(1)) for key in "0abCD"], [*"CDab"], False),
            ("days", caseless, enumerate(f"2024-01-0{day}" for day in range(1, 6)), [3, 4], True),
            ("mixed", {"locale": "simple"}, enumerate(["2019", date(3), date(2), date(1)]), [0, 2, 3], True)):
        site.run(create=name, collation=collation)
        site.fill(name, [{"_id": key, "at": at} for key, at in pairs], "at")
        words = "--collection", name, "--keep-newest", "2", "--newest-by", "at"
        same(f"at of app.{name}" in site.drover.run(*site.words(*words, "--dry-run")).stdout, is_warned, name)
        site.purge(*words)
        same(site.values(name), left)


def a_resumed_purge_keeps_its_cutoff(site):
    site.fill("log", [{"_id": i, "at": date(50 if i else -1)} for i in range(40)], "at")
    site.killed(FAULT, *by_age("log", age="1s"), "--batch-min", "10", "--batch-max", "10")
    written = time.time()
    site.fill("log", [{"_id": 99, "at": Date(int(written * 1000))}])
    wait_for("the new document to be old", lambda: time.time() > written + 2)
    site.drover.run("run", "1", "--yes")
    same(site.values("log"), [0, 99])


def a_purge_works_over_http(site):
    site.fill("log", [{"_id": i, "at": date(i + 0.5)} for i in range(60)], "at")
    before = site.contents("log")
    job = {"kind": "mongodb.purge", "store": site.servers.url, "database": DB, "collections": ["log"],
           "older_than": "30d", "field": "at", "filter": "{_id: {$ne: 40}}"}
    with job_over_http(site.drover.program, site.drover.folder, job) as (sample, rows):
        same((len(sample), len(rows), site.values("log")), (2, 29, [*range(30), 40]))
    same(site.contents("log"), before)


def one_tenant_goes_from_every_collection(site):
    oid, key = object_id(5), uuid.UUID(int=random.getrandbits(128))
    site.fill("numbers", [{"_id": i, "account": v} for i, v in enumerate([42, Long(42), 42.0, 43, None, [42, 43]])])
    site.fill("texts", [{"_id": i, "account": v} for i, v in enumerate(["42", "042", "420", str(key)])], "account")
    site.fill("only", [{"_id": 0, "account": 42}], "account")
    site.fill("rare", [{"_id": i, **({"account": 42} if i == 24000 else {})} for i in range(25000)])
    site.fill("ids", [{"_id": i, "account": v} for i, v in enumerate([oid, object_id(5), Bin(4, key.bytes)])])
    site.fill("shared", [{"_id": 42}])
    site.run(create="view", viewOn="numbers", pipeline=[])
    names = "numbers", "texts", "only", "rare", "ids", "shared"
    before = site.contents(*names)
    site.refusal(REFUSED, "--tenant", "acount=42", "--allow-scan")
    site.refusal(REFUSED, "--tenant", "account=42", "--allow-scan", "--collection", "ids")
    site.refusal(INPUT, "--tenant", 'account="42"', "--allow-scan")
    site.refusal(USAGE, "--tenant", "account=")
    same(site.purge("--tenant", "account=42", "--temp-index", "--allow-scan"), 6)
    same([site.values(name) for name in ("numbers", "texts", "only", "shared")], [[3, 4, 5], [1, 2, 3], [], [42]])
    assert "app.ids" in site.drover.run("report", "1").stdout
    same(site.purge("--tenant", f"account={oid.parts[0].hex()}", "--allow-scan"), 1)
    same(site.purge("--tenant", f"account={key}", "--allow-scan"), 2)
    for operation in 3, 2, 1:
        site.roll_back(operation)
    same(site.contents(*names), before)


def a_tenant_is_compared_exactly(site):
    for strength in 2, 3:
        site.run(create=f"c{strength}", collation={"locale": "en", "strength": strength})
        site.fill(f"c{strength}", [{"t": t} for t in ("aB3x", "Ab3X", "other")], "t")
    plan = site.refusal(REFUSED, "--collection", "c2", "--older-than", "1d", "--column", "_id", "--age-per", "t",
                        "--age-for", "aB3x=2d")
    assert "collation of app.c2" in plan, plan
    same(site.purge("--tenant", "t=aB3x"), 2)
    same(site.drover.json("tenant", "drop", "--url", site.servers.url, "--database", DB, "--tenant", "t=other",
                          "--yes")["items"]["done"], 2)
    same([site.values(name, "t") for name in ("c2", "c3")], [["Ab3X"], ["Ab3X"]])


def fill_files(site):
    site.fill("fs.files", [{"_id": i, "uploadDate": date(i * 4 + 1), "length": 3, "chunkSize": 1} for i in range(20)],
              "uploadDate")
    site.fill("fs.chunks", [{"files_id": i, "n": n, "data": Bin(0, b"x")} for i in range(20) for n in range(3)])
    site.run(createIndexes="fs.chunks", indexes=[{"key": {"files_id": 1, "n": 1}, "name": "own", "unique": True}])


def reported(site, *keys):
    rows = site.drover.json("report", "last")["rows"]
    return {row["collection"].removeprefix(DB + "."): tuple(row.get(key) for key in keys) for row in rows}


def files_go_and_come_back_with_their_chunks(site):
    fill_files(site)
    before = site.contents("fs.files", "fs.chunks")
    site.refusal(REFUSED, *by_age("fs.chunks", "_id"))
    same(site.purge(*by_age("fs.files", "uploadDate", "300d")), 0)
    same(site.purge(*by_age("fs.files", "uploadDate")), 12 * 4)
    same((site.values("fs.files"), site.values("fs.chunks", "files_id")), ([*range(8)], sorted([*range(8)] * 3)))
    same(reported(site, "total", "done"), {"fs.files": (12, 12), "fs.chunks": (36, 36)})
    site.roll_back()
    same(site.contents("fs.files", "fs.chunks"), before)
    same(reported(site, "done", "put_back"), {"fs.files": (0, 12), "fs.chunks": (0, 36)})


def a_file_that_changes_after_the_plan_keeps_its_chunks(site):
    fill_files(site)
    site.killed(FAULT, *by_age("fs.files", "uploadDate"), "--batch-min", "2", "--batch-max", "2")
    renewed = site.values("fs.files")[10]
    site.run(update="fs.files", updates=[{"q": {"_id": renewed}, "u": {"$set": {"uploadDate": date(0)}}},
                                         {"q": {"_id": 0}, "u": {"$set": {"uploadDate": date(99)}}}])
    gone = min(set(range(20)) - set(site.values("fs.files")))
    site.fill("fs.chunks", [{"files_id": gone, "n": n} for n in range(3)])  # an upload writes its entry last
    site.drover.run("run", "1", "--yes")
    site.fill("fs.files", [{"_id": gone}])
    same(reported(site, "includes_chunks")["fs.files"], (True,))  # the plan's counts no longer tell them apart
    left = sorted([*range(8), renewed, gone])
    same((site.values("fs.files"), site.values("fs.chunks", "files_id")), (left, sorted(left * 3)))


def read_files(site, bucket="fs"):
    """As a driver does. Fails for a broken file, and for a chunk without one."""
    files = {file["_id"]: file["length"] for file in site.client.find(DB, bucket + ".files")}
    same(sorted((chunk["files_id"], chunk["n"]) for chunk in site.client.find(DB, bucket + ".chunks")),
         sorted((id, n) for id, length in files.items() for n in range(length)))
    return files


def files_are_whole_whenever_a_purge_ends(site):
    fill_files(site)
    before = site.contents("fs.files", "fs.chunks")
    words = *by_age("fs.files", "uploadDate"), "--batch-min", "9", "--batch-max", "9"
    done = site.purge(*words, "--rate", "8", "--run-time", "1s")
    assert 0 < done < 48 and len(read_files(site)) == 20 - done // 4, done
    site.roll_back()
    for n, point in enumerate(("erase.archived@3", "erase.before@2", "erase.after@2", "erase.owners@2"), 2):
        site.killed(point + "=kill", *words)
        if "owners" not in point:
            read_files(site)
        same(site.drover.json("run", str(n), "--yes")["items"]["done"], 48)
        same(len(read_files(site)), 8)
        same(site.roll_back(n)["items"]["conflicts"], 0)
        same(site.contents("fs.files", "fs.chunks"), before)
    site.killed("erase.archived@1=kill", *words)  # the files are archived, and their chunks are not
    site.purge(*words)
    assert site.roll_back(6, exit_code=BLOCKED)["items"]["conflicts"] > 0 and len(read_files(site)) == 8
    site.roll_back(7)
    site.killed("erase.archived@1=kill", *words)
    same((site.roll_back(8)["items"]["conflicts"], len(read_files(site))), (0, 20))
    same((site.purge(*words, "--irreversible"), len(read_files(site))), (48, 8))


def a_file_is_restored_and_in_conflict_as_a_whole(site):
    for n, words, command in (1, by_age("fs.files", "uploadDate"), "purge"), (4, (), "drop"):
        site.run(dropDatabase=1)
        fill_files(site)
        site.purge(*words, command=command)
        left = read_files(site)
        site.drover.run("restore", str(n), "--key", "9", "--yes")
        same(read_files(site), {**left, 9: 3})
        into = "restore", str(n), "--table", "fs.files", "--into", "old.files"
        same(site.drover.json(*into, "--dry-run")["preview"]["differences"], [])
        site.drover.run(*into, "--yes")
        same(len(read_files(site, "old")), 20 - len(left))
        site.fill("fs.chunks", [{"files_id": id, "n": 0, "data": Bin(0, b"new")} for id in (10, 12)])
        newer = [{"_id": id, "length": length, "chunkSize": 1} for id, length in ((10, 1), (11, 0), (12, 1))]
        site.fill("fs.files", newer[:2])  # the last one is still being uploaded
        site.run(dropIndexes="fs.chunks", index="own")
        same(site.roll_back(n, exit_code=BLOCKED)["items"]["conflicts"], 12)
        site.fill("fs.files", newer[2:])
        same(read_files(site), {**dict.fromkeys(range(20), 3), 10: 1, 11: 0, 12: 1})
        assert any(index.get("unique") for index in site.run(listIndexes="old.chunks")["cursor"]["firstBatch"])


def a_stop_between_the_two_deletes_strands_no_chunks(site):
    fill_files(site)
    before = site.contents("fs.files", "fs.chunks")
    words = by_age("fs.files", "uploadDate")
    site.killed("erase.owners@1=kill", *words, "--batch-min", "999")
    site.drover.run("stop", "1")
    same((site.purge(*words), len(read_files(site))), (0, 8))
    site.roll_back(1)
    same(site.contents("fs.files", "fs.chunks"), before)
    with FailPoint(site.client, "failCommand", failCommands=["delete"], namespace="app.fs.chunks", errorCode=91,
                   mode={"skip": 2}) as failing:  # the rehearsal deletes too
        site.drover.start(*site.words(*words, "--batch-min", "999"))
        wait_for("the first delete", lambda: len(site.values("fs.files")) == 8)
        site.drover.run("pause", "2")
        time.sleep(0.5)
        failing.off()
        assert failing.hits > 0
        wait_for("the second delete", lambda: len(site.values("fs.chunks", "n")) == 24)
        site.drover.kill()
    site.roll_back(2)
    same(site.contents("fs.files", "fs.chunks"), before)
    site.fill("fs.chunks", [{"files_id": 99, "n": 0}])
    done = site.purge("--batch-min", "9", "--batch-max", "9", "--rate", "8", "--run-time", "1s", command="drop")
    site.run(delete="fs.chunks", deletes=[{"q": {"files_id": 99}, "limit": 1}])
    assert 0 < done < 80 and len(read_files(site)) == 20 - done // 4, done


def old_chunks_never_join_a_newer_file(site):
    def upload(id):
        site.fill("fs.chunks", [{"files_id": id, "n": 0, "data": Bin(0, b"new")}])
        return {"_id": id, "length": 1, "chunkSize": 1, "uploadDate": date(0)}
    fill_files(site)
    site.fill("fs.files", [{"_id": 20, "length": 0, "chunkSize": 1, "uploadDate": date(99)}])
    site.purge(*by_age("fs.files", "uploadDate"), "--batch-min", "999")
    site.drover.run("restore", "1", "--key", "8", "--yes")
    over_empty = upload(20)
    with FailPoint(site.client, "failCommand", failCommands=["insert"], namespace="app.fs.chunks",
                   mode={"times": 1}, blockConnection=True, blockTimeMS=1500) as held:
        site.drover.start("rollback", "1", "--yes")
        held.wait_until_hit()
        site.fill("fs.files", [upload(9), over_empty])
        site.drover.finish(BLOCKED)
    whole = {**dict.fromkeys(range(20), 3), 9: 1, 20: 1}
    same(read_files(site), whole)
    site.run(delete="fs.files", deletes=[{"q": {"_id": 10}, "limit": 1}])
    site.run(delete="fs.chunks", deletes=[{"q": {"files_id": 10}, "limit": 0}])
    site.fill("fs.files", [upload(10)])
    site.purge("--collection", "fs.files", "--filter", "{_id: 10}")
    site.roll_back(1, exit_code=BLOCKED)
    site.roll_back(3)
    same(read_files(site), {**whole, 10: 1})


def a_rollback_deletes_no_chunks_of_a_live_or_unfinished_file(site):
    fill_files(site)
    site.fill("fs.files", [{"_id": "a\0b", "length": 0, "chunkSize": 1}])  # some clients write the file first
    site.fill("fs.chunks", [{"files_id": "a\0b", "n": 0, "data": Bin(0, b"x")}])
    before = site.contents("fs.files", "fs.chunks")
    site.purge("--batch-min", "999", command="drop")
    same((site.roll_back(1)["items"]["conflicts"], site.contents("fs.files", "fs.chunks")), (0, before))
    site.purge(*by_age("fs.files", "uploadDate"), "--batch-min", "999")
    site.drover.run("restore", "2", "--key", "9", "--yes")
    with FailPoint(site.client, "failCommand", failCommands=["insert"], namespace="app.fs.chunks",
                   mode={"times": 1}, blockConnection=True, blockTimeMS=1000) as held:
        site.drover.start("rollback", "2", "--yes")
        held.wait_until_hit()
        site.run(update="fs.files", updates=[{"q": {"_id": 9}, "u": {"$set": {"filename": "new"}}}])
        site.drover.finish(BLOCKED)
    same(site.contents("fs.chunks"), before[1:])


def an_erased_persons_contents_stay_out_of_older_archives(site):
    fill_files(site)
    site.run(update="fs.files", updates=[{"q": {"_id": {"$in": [0, 19]}}, "u": {"$set": {"by": "ann"}}, "multi": True}])
    site.purge(*by_age("fs.files", "uploadDate"))
    file = site.drover.folder / "map.json"
    file.write_text(json.dumps({"version": 3, "identities": ["user"], "places": {"uploads": {
        "store": site.servers.url, "database": DB, "collection": "fs.files", "find": {"by": "user"}}}}))
    assert "differ" not in site.drover.run("subject", "erase", "user=ann", "--map", str(file), "--yes").stdout
    export = "archive", "export", "1", "--format", "jsonl"
    same(len(site.drover.run(*export, "--table", "fs.chunks").stdout.splitlines()), 33)
    same(len(site.drover.run(*export, "--key", "18").stdout.splitlines()), 1)
    site.drover.run("restore", "1", "--table", "fs.chunks", "--into", "copy", "--yes")
    same(set(site.values("copy", "files_id")), set(range(8, 19)))
    same((site.roll_back(1)["items"]["conflicts"], set(read_files(site))), (0, set(range(1, 19))))


def fill_series(site):
    """Some measurements lack an _id, some share one, and some are equal in everything."""
    site.run(create="series", timeseries={"timeField": "at", "metaField": "m"})
    site.fill("series", [{"_id": i, "v": i / 2, "at": date(i / 10 + 0.05), "m": {"b": i % 3, "a": 1},
                          **({"k": [i]} if i % 4 else {})} for i in range(600)])
    odd = [{"_id": -1, "v": 1}] * 3 + [{"_id": -1, "v": 1, "keep": True}, {"_id": -1, "v": 2}]
    odd += [{"v": 1, "m": 1}, {"v": 1, "m": 1}, {"v": 1, "m": 1, "keep": True}, {"v": 3}]
    site.fill("series", [{"at": date(40), **one} for one in odd])


def measurements_go_and_come_back(site):
    fill_series(site)
    before = site.contents("series")
    kept = site.client.find(DB, "series", {"$or": [{"at": {"$gt": date(30)}}, {"keep": True}]})
    words = *by_age("series"), "--filter", "{keep: {$ne: true}}"
    same(site.purge(*words), 307)
    same(len(site.client.find(DB, "series")), len(kept))
    same(len(site.client.find(DB, "series", {"keep": True})), 2)
    same(len(site.drover.run("archive", "export", "1", "--format", "jsonl").stdout.splitlines()), 307)
    site.roll_back()
    same(site.contents("series"), before)
    site.killed(FAULT, *words, "--batch-min", "2", "--batch-max", "2" if IS_LONG else "50")
    site.drover.run("run", "2", "--yes")
    same(len(site.client.find(DB, "series")), len(kept))
    site.roll_back(2)
    same(site.contents("series"), before)
    same(site.purge("--tenant", "m.b=1", "--irreversible"), 200)
    same(site.client.find(DB, "series", {"m.b": 1}), [])


def a_drop_names_what_it_leaves(site):
    fill_series(site)
    fill_files(site)
    site.run(create="open", viewOn="fs.files", pipeline=[])
    before = site.contents("series", "fs.files", "fs.chunks")

    def last_lines(*words):
        done = site.drover.run(*site.words(*words, command="drop"))
        return done.stdout + done.stderr
    assert "--time-series" in site.refusal(REFUSED, "--drop-when-empty", command="drop")
    assert "app.fs.chunks" in last_lines("--collection", "fs.files")
    assert "app.series" in last_lines()
    same(site.contents("series"), before[:1])
    assert "app.open" in last_lines("--drop-when-empty", "--time-series")
    same(site.contents("series"), [[]])
    for operation in 3, 2, 1:
        site.roll_back(operation)
    same(site.contents("series", "fs.files", "fs.chunks"), before)


def the_plan_counts_what_expr_selects_without_the_field(site):
    site.fill("log", [{"at": date(i)} for i in range(70)] + [{} for _ in range(913)])
    words = "--collection", "log", "--allow-scan", "--dry-run", "--filter"
    old = '{$expr: {$lt: ["$at", new Date(%d)]}' % (seconds(30) * 1000)
    for command in "purge", "drop":
        refused = site.drover.run(*site.words(*words, old + "}", command=command), exit_code=REFUSED)
        assert "lack at: 913" in refused.stderr
    assert "lack" not in site.drover.run(*site.words(*words, old + ", at: {$exists: true}}")).stdout


class Application(threading.Thread):
    """Writes new events and renews old ones, to `events` and its twin alike. Every write is safe to repeat."""

    def __init__(self, servers, night):
        super().__init__(daemon=True)
        self.servers, self.night, self.stop, self.writes = servers, night, threading.Event(), 0

    def run(self):
        client = self.servers.primary()
        while not self.stop.wait(0.01):
            change = {"q": {"_id": f"{self.night} {self.writes % 50}"}, "upsert": True,
                      "u": {"$set": {"at": date(0), "n": self.writes}}}
            for name in "events", "twin":
                client = self.write(client, {"update": name, "updates": [change], "writeConcern": MAJORITY})
            self.writes += 1

    def write(self, client, command):
        while True:
            try:
                if "writeConcernError" not in client.run(DB, command):
                    return client
            except (OSError, EOFError, RuntimeError):
                pass
            client = self.servers.primary()


def purge_through_failover(site, words, count, operation):
    """With three members the primary is killed; a single one is restarted."""
    before = site.run(count="events")["n"]
    site.drover.start(*site.words(*words, "--rate", str(count // 30)))
    wait_for("the first batch", lambda: site.run(count="events")["n"] < before - count // 10)
    assert site.drover.background.poll() is None, site.drover.ending()
    site.servers.kill(site.client.port)
    site.drover.run("tune", str(operation), "--rate", "0")
    if IS_LONG:
        site.servers.primary()
    site.servers.start(site.client.port)
    site.drover.finish()
    site.servers.wait_for_all()
    site.client = site.servers.primary()


def seven_nights_equal_delete_many(site):
    """The clock cannot be moved, so the age shrinks by a day each night."""
    count = 2000 if IS_LONG else 300
    documents = [{"_id": i, "at": date(28.1 + i % 10 + random.random() * 0.8), "text": "x" * random.randrange(200)}
                 for i in range(count * 10)]
    documents += [{"_id": "none"}, {"_id": "null", "at": None}, {"_id": "text", "at": "2001-01-01"}]
    for name in "events", "twin":
        site.fill(name, documents, "at")
    before = site.contents("events")[0]
    for night in range(1, 8):
        application = Application(site.servers, night)
        application.start()
        words = *by_age("events", age=f"{38 - night}d"), "--batch-min", "10", "--batch-max", str(count // 10)
        try:
            wait_for("the application", lambda: application.writes > 0)
            if night == 3:
                site.killed(FAULT, *words)
                site.drover.run("run", "3", "--yes")
            elif night == 5:
                purge_through_failover(site, words, count, night)
            else:
                same(site.purge(*words), count)
        finally:
            application.stop.set()
            application.join()
        deleted = site.run(delete="twin", deletes=[{"q": {"at": {"$lt": date(38 - night)}}, "limit": 0}])["n"]
        same((night, deleted), (night, count))
        events, twin = site.contents("events", "twin")
        same((night, set(events) ^ set(twin)), (night, set()))
    for night in range(7, 0, -1):
        site.roll_back(night)
    same(set(site.contents("events")[0]) ^ {*before, *events}, set())


def a_policy_s_edit_waits_only_if_it_adds_documents(site):
    def run(query, code=0):
        policy = {"store": site.servers.url, "database": DB, "collection": "tasks", "filter": query, "allow_scan": True,
                  "older_than": {"field": "at", "age": "30d"}, "approve_above": 1000, "schedule": "@daily"}
        file.write_text(json.dumps({"policies": {"p": policy}}))
        site.drover.run("policy", "run", "p", "--policies", file, exit_code=code)
        return site.values("tasks")

    file, done = site.drover.folder / "policies.json", {"state": "done", "at": date(99)}
    site.fill("tasks", [{"_id": 1, **done, "pinned": 0}, {"_id": 2, **done, "at": date(0)}], "at")
    same(run({"state": "done", "pinned": 0}), [2])
    site.fill("tasks", [{"_id": 3, **done, "pinned": 0}])
    same(run("{state: {$in: ['done']}}"), [2])
    site.fill("tasks", [{"_id": 4, **done}])
    same(run("{state: {$in: ['done']}}", REFUSED), [2, 4])


def a_policy_without_documents_to_delete_has_a_quiet_night(site):
    def night(**keys):
        """The items, and whether there was a warning."""
        file.write_text(json.dumps({"policies": {"p": {
            "store": site.servers.url, "database": DB, "collection": "accounts", "approve_above": 1000,
            "schedule": "@daily",
            "older_than": {"field": "closed", "age": "30d"}, **keys}}}))
        run, = site.drover.json("--policies", str(file), "policy", "run", "p")["runs"]
        return run["items"], run["reason"] is not None
    with tempfile.NamedTemporaryFile(suffix=".json") as temporary:
        file = Path(temporary.name)
        same(night(), (0, True))  # not even the database exists
        site.run(create="accounts")
        same(night(), (0, False))
        site.fill("accounts", [{"_id": i} for i in range(50)], "closed")
        assert "closed" in site.drover.run("--policies", str(file), "policy", "run", "p", exit_code=REFUSED).stderr
        site.fill("accounts", [{"_id": 50, "closed": date(99)}])
        same(night(), (1, False))
        same(night(), (0, True))
        same(night(keep_newest={"count": 1, "by": "closed"}), (0, True))
    site.fill("users", [{"_id": 1, "closed": date(99)}], "closed")
    assert "closed" in site.refusal(REFUSED, *by_age("users", "colsed"), "--allow-scan")


CASES = [a_policy_without_documents_to_delete_has_a_quiet_night,
         every_kind_of_time_is_read_and_the_rest_stays, a_time_in_a_text_or_a_number_is_recognised,
         an_unclear_unit_is_refused_and_a_wrong_one_deletes_nothing,
         ages_are_read_as_in_other_stores, tenants_have_their_own_ages, the_newest_of_each_parent_stay,
         a_resumed_purge_keeps_its_cutoff, a_purge_works_over_http, one_tenant_goes_from_every_collection,
         a_tenant_is_compared_exactly, what_the_collation_ranks_first_stays,
         files_go_and_come_back_with_their_chunks, a_file_that_changes_after_the_plan_keeps_its_chunks,
         files_are_whole_whenever_a_purge_ends, a_file_is_restored_and_in_conflict_as_a_whole,
         a_stop_between_the_two_deletes_strands_no_chunks, old_chunks_never_join_a_newer_file,
         a_rollback_deletes_no_chunks_of_a_live_or_unfinished_file,
         an_erased_persons_contents_stay_out_of_older_archives,
         measurements_go_and_come_back, a_drop_names_what_it_leaves,
         the_plan_counts_what_expr_selects_without_the_field, seven_nights_equal_delete_many,
         minutes_that_may_mean_months_are_refused,
         a_policy_s_edit_waits_only_if_it_adds_documents]


def run_cases(cases):
    skip_suite_if(not find_mongod() and "it is not installed", "MongoDB", len(choose(cases)))
    random.seed(1)
    with scratch_folder() as top, ReplicaSet(top, 3 if IS_LONG else 1) as servers:
        for name, case in choose(cases).items():
            with_drover(name, lambda drover: case(Site(servers, drover)), Path(top, name))
    return finish()


if __name__ == "__main__":
    sys.exit(run_cases(CASES))
