# SPDX-License-Identifier: Apache-2.0
"""Legal holds in MongoDB. usage: legal_holds_mongodb.py BUILD [--long] [PATTERN]"""
import sys

from mongodb_cases import same
from mongodb_purge import DB, INPUT, REFUSED, by_age, date, run_cases


def hold(s, name, *words, exit_code=0):
    words = "legal-hold", "add", name, "--url", s.servers.url, "--database", DB, "--reason", "case 17", *words
    return s.drover.run(*words, exit_code=exit_code) if exit_code else s.drover.json(*words)["items"]


def orders(count=200):
    return ({"_id": n, "account": n % 10, "at": date(100 if n < count - 10 else 0)} for n in range(count))


def held_documents_stay_in_a_purge_and_a_drop(s):
    s.fill("orders", orders(), "at")
    s.fill("other", orders(20))
    same(hold(s, "four", "--collection", "orders", "--filter", "{account: 4}"), 20)
    hold(s, "bad", "--collection", "orders", "--filter", "{account: {$nope: 4}}", exit_code=INPUT)
    plan = s.drover.json(*s.words(*by_age("orders"), "--dry-run"))
    same((plan["estimated"], plan["held"]), (171, 19))
    same(s.purge(*by_age("orders")), 171)
    same((s.answer["items"]["held"], s.answer["items"]["late"]), (19, 0))
    again = s.drover.json(*s.words(*by_age("orders")))
    same((again["nothing_due"], again["held"]), (True, 19))
    s.drover.run(*s.words("--drop-when-empty", command="drop"), exit_code=REFUSED)
    same(s.purge("--irreversible", command="drop"), 29)
    same((s.values("orders"), s.values("other")), (list(range(4, 200, 10)), []))


def a_hold_in_mid_run_and_a_renamed_collection(s):
    s.fill("orders", orders(), "at")
    s.killed("erase.before@3=kill", *by_age("orders"), "--batch-min", "20", "--batch-max", "20")
    hold(s, "low", "--collection", "orders", "--filter", "{account: {$lt: 5}}")
    there = [n for n in s.values("orders") if n % 10 < 5 or n >= 190]
    s.drover.run("run", "1", "--yes")
    same(s.values("orders"), there)
    s.client.admin(renameCollection=f"{DB}.orders", to=f"{DB}.renamed")
    same(s.drover.json(*s.words(*by_age("renamed")))["held"], len(there) - 10)


def held_files_keep_their_chunks(s):
    s.fill("fs.files", ({"_id": n, "owner": n % 2, "uploadDate": date(100 if n else 0)} for n in range(6)),
           "uploadDate")
    s.fill("fs.chunks", ({"_id": n, "files_id": n // 2, "n": n % 2} for n in range(12)), "files_id")
    same(hold(s, "odd", "--collection", "fs.files", "--filter", "{owner: 1}"), 3)
    s.purge(*by_age("fs.files", "uploadDate"))
    same((s.values("fs.files"), s.values("fs.chunks")), ([0, 1, 3, 5], [0, 1, 2, 3, 6, 7, 10, 11]))
    s.purge(command="drop")
    same((s.values("fs.files"), s.values("fs.chunks")), ([1, 3, 5], [2, 3, 6, 7, 10, 11]))


def held_measurements_stay(s):
    s.run(create="series", timeseries={"timeField": "at", "metaField": "sensor"})
    s.fill("series", ({"at": date(100 if n < 50 else 0), "sensor": n % 3, "n": n} for n in range(60)))
    same(hold(s, "some", "--collection", "series", "--filter", "{n: {$lt: 7}}"), 7)
    s.purge(*by_age("series"))
    same(s.values("series", "n"), [*range(7), *range(50, 60)])


if __name__ == "__main__":
    sys.exit(run_cases([held_documents_stay_in_a_purge_and_a_drop, a_hold_in_mid_run_and_a_renamed_collection,
                        held_files_keep_their_chunks, held_measurements_stay]))
