#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan
"""Legal holds in MongoDB. usage: test_legal_holds_mongodb.py BUILD [--long] [PATTERN]"""
import json
import sys

import paths  # noqa: F401
from test_mongodb_purge import DB, by_age, date, run_cases
from mongo_bson import Oid
from harness import BLOCKED, INPUT, REFUSED, UNHEALTHY, run_drover, same


def hold(s, name, *words, exit_code=0):
    words = "legal-hold", "add", name, "--url", s.servers.url, "--database", DB, "--note", "case 17", *words
    return s.drover.run(*words, exit_code=exit_code) if exit_code else s.drover.json(*words)["items"]


def warnings(s, name, *words):
    return s.drover.json("legal-hold", "add", name, "--url", s.servers.url, "--database", DB, "--note", "case 17",
                         *words)["warnings"]


def shrunken(s, exit_code=UNHEALTHY):
    report = json.loads(s.drover.run("health", "--json", exit_code=exit_code).stdout)
    same(report["checks"]["uncounted_holds"]["count"], 0)
    return {one["hold"]: (one["most"], one["now"]) for issue in report["issues"] for one in issue["details"]
            if issue["type"] == "shrunken_holds"}


def orders(count=200):
    return ({"_id": n, "account": n % 10, "at": date(100 if n < count - 10 else 0)} for n in range(count))


def held_documents_stay_in_a_purge_and_a_drop(s):
    s.fill("orders", orders(), "at")
    s.fill("other", orders(20))
    same(hold(s, "four", "--table", "orders", "--filter", "{account: 4}"), 20)
    hold(s, "bad", "--table", "orders", "--filter", "{account: {$nope: 4}}", exit_code=INPUT)
    plan = s.drover.json(*s.words(*by_age("orders"), "--dry-run"))
    same((plan["estimated"], plan["held"]), (171, 19))
    same(s.purge(*by_age("orders")), 171)
    same((s.answer["items"]["held"], s.answer["items"]["late"]), (19, 0))
    again = s.drover.json(*s.words(*by_age("orders")))
    same((again["nothing_due"], again["held"]), (True, 19))
    s.drover.run(*s.words("--drop-when-empty", command="drop"), exit_code=REFUSED)
    same(s.purge("--irreversible", command="drop"), 29)
    same((s.values("orders"), s.values("other")), (list(range(4, 200, 10)), []))


def another_installation_and_a_lost_field_refuse_the_job(s):
    s.fill("orders", orders(20), "at")
    hold(s, "four", "--table", "orders", "--filter", "{account: 4}")
    s.purge(command="drop")
    s.fill("orders", [{"_id": 99, "account": 1, "at": date(100)}])
    colleague = s.drover.folder / "other", *s.words(*by_age("orders"))
    assert "legal hold four" in run_drover(*colleague, code=REFUSED).stderr
    s.run(update="orders", updates=[{"q": {}, "u": {"$rename": {"account": "customer"}}, "multi": True}])
    assert "account" in s.refusal(REFUSED, *by_age("orders"))
    s.drover.run("legal-hold", "release", "four")
    run_drover(*colleague)
    same(s.values("orders"), [14])


def a_hold_in_mid_run_and_a_renamed_collection(s):
    s.fill("orders", orders(), "at")
    s.killed("erase.before@3=kill", *by_age("orders"), "--batch-min", "20", "--batch-max", "20")
    hold(s, "low", "--table", "orders", "--filter", "{account: {$lt: 5}}")
    there = [n for n in s.values("orders") if n % 10 < 5 or n >= 190]
    s.drover.run("run", "1", "--yes")
    same(s.values("orders"), there)
    s.client.admin(renameCollection=f"{DB}.orders", to=f"{DB}.renamed")
    same(s.drover.json(*s.words(*by_age("renamed")))["held"], len(there) - 10)


def masks_stay_on_held_documents_until_the_release(s):
    s.fill("orders", ({**order, "name": "somebody"} for order in orders(20)))
    s.purge("--collection", "orders", "--filter", "{_id: {$gt: 0}}", "--mask", "name=null", command="mask")
    hold(s, "four", "--table", "orders", "--filter", "{account: 4}")
    same(s.drover.json("rollback", "1", "--dry-run", exit_code=BLOCKED)["legal_holds"], {"four": 2})
    same(s.drover.json("rollback", "1", "--yes", exit_code=BLOCKED)["items"]["conflicts"], 2)
    same(s.run(count="orders", query={"name": None, "account": 4})["n"], 2)
    same(s.run(count="orders", query={"name": "somebody"})["n"], 18)
    s.drover.run("legal-hold", "release", "four")
    same(s.drover.json("rollback", "1", "--yes")["items"]["conflicts"], 0)
    same(s.run(count="orders", query={"name": "somebody"})["n"], 20)


def an_archive_from_before_a_renaming_stays(s):
    s.fill("orders", orders(20), "at")
    same(s.purge(*by_age("orders")), 10)
    s.client.admin(renameCollection=f"{DB}.orders", to=f"{DB}.renamed")
    hold(s, "four", "--table", "renamed", "--filter", "{account: 4}")
    s.drover.run("archive", "expire", "1", "--yes", exit_code=REFUSED)


def held_files_keep_their_chunks(s):
    s.fill("fs.files", ({"_id": n, "owner": n % 2, "uploadDate": date(100 if n else 0)} for n in range(6)),
           "uploadDate")
    s.fill("fs.chunks", ({"_id": n, "files_id": n // 2, "n": n % 2} for n in range(12)), "files_id")
    same(hold(s, "odd", "--table", "fs.files", "--filter", "{owner: 1}"), 3)
    s.purge(*by_age("fs.files", "uploadDate"))
    same((s.values("fs.files"), s.values("fs.chunks")), ([0, 1, 3, 5], [0, 1, 2, 3, 6, 7, 10, 11]))
    s.purge(command="drop")
    same((s.values("fs.files"), s.values("fs.chunks")), ([1, 3, 5], [2, 3, 6, 7, 10, 11]))


def held_measurements_stay(s):
    s.run(create="series", timeseries={"timeField": "at", "metaField": "sensor"})
    s.fill("series", ({"at": date(100 if n < 50 else 0), "sensor": n % 3, "n": n} for n in range(60)))
    same(hold(s, "some", "--table", "series", "--filter", "{n: {$lt: 7}}"), 7)
    s.purge(*by_age("series"))
    same(s.values("series", "n"), [*range(7), *range(50, 60)])


def a_count_follows_a_renaming_and_sees_every_loss(s):
    s.fill("orders", orders(), "at")
    s.fill("fs.files", ({"_id": n, "length": 3 * n, "chunkSize": 2} for n in range(3)))
    s.fill("fs.chunks", ({"_id": n, "files_id": file} for n, file in enumerate((1, 1, 2, 2, 2))), "files_id")
    same(hold(s, "four", "--table", "orders", "--filter", "{account: 4}"), 20)
    same(hold(s, "files", "--table", "fs.files"), 3)
    s.killed("erase.before@3=kill", *by_age("orders"), "--batch-min", "20", "--batch-max", "20")
    s.run(delete="orders", deletes=[{"q": {"_id": 4}, "limit": 1}])
    s.drover.run("run", "1", "--yes", exit_code=BLOCKED)
    same(hold(s, "all"), 29 + 3 + 5 - 1)
    s.client.admin(renameCollection=f"{DB}.orders", to=f"{DB}.renamed")
    s.run(delete="fs.chunks", deletes=[{"q": {"_id": 4}, "limit": 1}])
    same(shrunken(s), {"four": (20, 19), "files": (3, 2), "all": (36, 35)})
    s.run(dropDatabase=1)
    same(shrunken(s), {"four": (20, 0), "files": (3, 0), "all": (36, 0)})


def what_the_server_removes_is_warned_of_and_left_to_health(s):
    s.fill("orders", orders(), "at")
    s.fill("sessions", orders(20))
    s.run(createIndexes="sessions", indexes=[{"key": {"until": 1}, "name": "until", "expireAfterSeconds": 60}])
    s.run(create="log", capped=True, size=100000)
    s.run(create="series", timeseries={"timeField": "at"}, expireAfterSeconds=10**8)
    s.fill("log", orders(1))
    s.fill("series", orders(1))
    for name in ("sessions", "log", "series"):
        (text,) = warnings(s, name, "--table", name)
        assert f"{DB}.{name}" in text, text
    same(warnings(s, "plain", "--table", "orders", "--filter", "{account: 4}"), [])
    s.killed("erase.before@3=kill", *by_age("orders"), "--batch-min", "20", "--batch-max", "20")
    s.run(delete="sessions", deletes=[{"q": {"_id": 4}, "limit": 1}])
    s.drover.run("run", "1", "--yes")
    same(shrunken(s), {"sessions": (20, 19)})
    same(len(warnings(s, "all")), 3)


def an_id_is_held_in_each_of_its_types(s):
    text = "65a000000000000000000001"
    users = [text, Oid(bytes.fromhex(text)), 42, "42", "other"]
    s.fill("orders", ({"_id": n, "user": users[n % 5], "at": date(100 if n else 0)} for n in range(25)), "at")
    for n, query in enumerate((f"{{user: '{text}'}}", f"{{user: ObjectId('{text}')}}", "{user: {$eq: '42'}}",
                               "{$or: [{user: {$in: [42]}}, {user: UUID('0123456789abcdef0123456789abcdef')}]}")):
        same(hold(s, f"h{n}", "--table", "orders", "--filter", query), 10)
    same(s.purge(*by_age("orders")), 5)


def a_hold_means_the_same_to_every_job(s):
    s.run(create="series", timeseries={"timeField": "at"}, collation={"locale": "en", "strength": 2})
    s.fill("series", ({"at": date(100 if n else 0), "user": "ann"} for n in range(5)))
    hold(s, "other-case", "--table", "series", "--filter", "{user: 'ANN'}", exit_code=INPUT)
    hold(s, "random", "--table", "series", "--filter", "{$expr: {$lt: [{$rand: {}}, 0.5]}}", exit_code=INPUT)
    url = s.servers.url.replace("/?", f"/{DB}?")
    record = s.drover.json("legal-hold", "add", "ann", "--url", url, "--note", "case 17", "--table", "series",
                           "--filter", "{user: 'ann', $expr: {$lt: ['$at', '$$NOW']}}")
    same((record["selection"]["database"], "$$NOW" in record["selection_text"]), (DB, False))
    s.fill("series", [{"at": date(100), "user": "Ann"}])
    s.refusal(REFUSED, *by_age("series"))


if __name__ == "__main__":
    sys.exit(run_cases([held_documents_stay_in_a_purge_and_a_drop, a_hold_in_mid_run_and_a_renamed_collection,
                        another_installation_and_a_lost_field_refuse_the_job,
                        an_archive_from_before_a_renaming_stays, held_files_keep_their_chunks, held_measurements_stay,
                        a_count_follows_a_renaming_and_sees_every_loss,
                        what_the_server_removes_is_warned_of_and_left_to_health, an_id_is_held_in_each_of_its_types,
                        a_hold_means_the_same_to_every_job, masks_stay_on_held_documents_until_the_release]))
