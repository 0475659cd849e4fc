#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""`drover mongodb mask` on a replica set: paths, arrays, refusals, kills, and what a rollback puts back."""
import json
import re
import sys

import paths  # noqa: F401
from pasting import follow_printed_lines, paste, suggested
from test_mongodb_purge import DB, by_age, date, run_cases
from harness import BLOCKED, KILLED, REFUSED, same

TOKEN = "masked-[0-9b-df-hj-np-tv-xz]{17}"
PEOPLE = ("email=hash:@example.invalid", "login=random", "name=text:n/a (é)", "homes.street=null", "tags=text:x")


def words(masks, query="{n: {$lt: 200}}", collection="people"):
    return ("--collection", collection, "--filter", query, "--allow-scan", "--batch-max", "90", "--target-ms", "30000",
            *(word for one in masks for word in ("--mask", one)))


def fill(site, count):
    site.fill("people",
              [{"_id": i, "n": i, "email": f"u{i % 50}@x.org", "login": f"l{i}", "name": "Zoë", "tags": ["a", "b"],
                          "homes": [{"street": "A", "city": "X"}, {"street": "B", "city": "Y"}]} for i in range(count)],
              "n")
    site.fill("people", [{"_id": "other", "n": 999, "login": "other"}])
    return documents(site)


def documents(site, collection="people"):
    return {one["_id"]: one for one in site.client.find(DB, collection)}


def change(site, key, update):
    site.run(update="people", updates=[{"q": {"_id": key}, "u": update}])


def is_nothing_due(site, *given):
    site.purge(*given, command="mask")
    return site.answer["operation"] is None


def masks_repeats_and_rolls_back(site):
    fill(site, 250)
    odd = [{}, {"email": None, "name": "n/a (é)", "tags": [], "homes": [7, {"city": "Z"}, {"street": None}]},
           {"name": "n/a (é)\n"}, {"email": 42}, {"login": {"a": date(1)}}, {"tags": [["deep"]]},
           {"tags": ["x", None, 1.5]},
           {"homes": {"street": ["A"]}}, {"homes": [{"street": None}, {"street": "B"}]}]
    site.fill("people", [{"_id": -1 - i, "n": -1, **one} for i, one in enumerate(odd)])
    before, exact = documents(site), site.contents("people")
    same(site.purge(*words(PEOPLE), command="mask"), 207)
    same([table["action"] for table in site.drover.json("archive", "show", "last")["tables"]], ["masked"])
    after = documents(site)
    same([key for key in after if after[key] == before[key] and key not in range(200, 250)], ["other", -1, -2])
    assert all(re.fullmatch(TOKEN + "@example.invalid", after[i]["email"]) for i in (*range(200), -4))
    same([len({after[i][field] for i in range(200)}) for field in ("email", "login")], [50, 200])
    same([after[3][field] for field in ("name", "tags", "homes")],
         ["n/a (é)", ["x", "x"], [{"street": None, "city": "X"}, {"street": None, "city": "Y"}]])
    same((after[-7]["tags"], after[-8]["homes"], list(after[-3])),
         (["x", None, "x"], {"street": None}, ["_id", "n", "name"]))
    assert is_nothing_due(site, *words(PEOPLE)) and is_nothing_due(site, *words(("email=random",)))
    for _ in range(2):
        site.roll_back(1)
        same(site.contents("people"), exact)


def rollback_keeps_later_changes(site):
    before = fill(site, 8)
    site.run(createIndexes="people", indexes=[{"key": {"login": 1}, "name": "login", "unique": True}])
    site.purge(*words(PEOPLE), command="mask")
    change(site, 1, {"$set": {"n": -1}, "$push": {"homes": {"street": "C"}}})
    change(site, 2, {"$set": {"name": "New"}})
    change(site, 3, {"$pop": {"homes": -1}})
    change(site, 4, {"email": "new", "login": "new", "homes": before[4]["homes"][:1] + [{"street": None, "city": "Y"}]})
    site.run(delete="people", deletes=[{"q": {"_id": 5}, "limit": 1}])
    site.fill("people", [{"_id": 99, "login": "l6"}])
    for _ in range(2):
        site.drover.run("rollback", "1", "--yes", exit_code=BLOCKED)
        lines = map(json.loads, (site.drover.folder / "data/archive/op-1/conflicts.jsonl").read_text().splitlines())
        same({line["key"]["_id"]: line["cause"] for line in lines},
             {2: "mask_changed", 3: "mask_changed", 4: "mask_changed", 5: "gone", 6: "unique_taken"})
        after = documents(site)
        same(after[1], {**before[1], "n": -1, "homes": [*before[1]["homes"], {"street": "C"}]})
        same((after[2], after[3]["homes"]), ({**before[2], "name": "New"}, [{"street": None, "city": "Y"}]))
        same((after[4]["homes"][1]["street"], 5 in after, after[7]), (None, False, before[7]))


def kills_lose_nothing(site):
    before = fill(site, 200)
    for operation, point in enumerate(("erase.archived@2=kill", "erase.after@2=kill"), 1):
        site.drover.run(*site.words(*words(PEOPLE), command="mask"), fault=point, exit_code=KILLED)
        same(site.drover.json("run", str(operation), "--yes")["items"]["done"], 200)
        site.roll_back(operation)
        same(documents(site), before)


def plan_refuses_what_does_not_fit(site):
    before = fill(site, 3)
    site.run(createIndexes="people", indexes=[{"key": {"login": 1, "n": 1}, "name": "single", "unique": True}])
    site.run(collMod="people",
             validator={"$jsonSchema": {"properties": {"email": {"bsonType": "string", "pattern": "@"}}}})
    for masks in (("_id=null",), ("login=null",), ("login=text:x",), ("tags.0=null",),
                  ("homes=null", "homes.street=null"),
                  ("name=null", "email=null"), ("email=random",)):
        assert masks[-1].split("=")[0] in site.refusal(REFUSED, *words(masks), command="mask"), masks
    assert "emial" in site.refusal(0, *words(("emial=null",)), command="mask")
    site.drover.run(*site.words(*words(("email=null",)), "--irreversible", command="mask"), exit_code=BLOCKED)
    same(documents(site), before)


def an_age_masks_once_and_spares_what_is_held(site):
    site.fill("visits", [{"_id": i, "at": date(i + 0.5), "ip": f"10.0.0.{i}"} for i in range(60)], "at")
    given = *by_age("visits"), "--mask", "ip=null"
    site.drover.run("legal-hold", "add", "case", "--url", site.servers.url, "--database", DB, "--table", "visits",
                    "--filter", "{_id: 40}", "--note", "court")
    same(site.purge(*given, command="mask"), 29)
    same([key for key, one in documents(site, "visits").items() if one["ip"]], [*range(30), 40])
    assert is_nothing_due(site, *given) and site.answer["oldest_overdue"] is None


def templates_and_the_time_are_written_once(site):
    site.fill("people", [{"_id": 1, "n": 1, "name": "Ann", "tags": ["a"]}, {"_id": 2, "n": 2, "gone": None},
                         {"_id": "c", "n": 3, "name": "$x-other", "gone": date(3)}, {"_id": 9, "n": 999}], "n")
    before, exact = documents(site), site.contents("people")
    given = words(("name=template:$x-{_id}", "tags=template:t{n}", "gone=now"))
    site.refusal(REFUSED, *words(("name=template:x{id}",)), command="mask")
    same(site.purge(*given, command="mask"), 3)
    after = documents(site)
    same((after[1]["name"], after[1]["tags"], after["c"]), ("$x-1", ["t1"], {**before["c"], "name": "$x-c"}))
    assert after[1]["gone"] and after[1]["gone"] == after[2]["gone"] and is_nothing_due(site, *given)
    site.roll_back(1)
    same(site.contents("people"), exact)


def printed_lines_work_as_printed(site):
    def read():
        return site.contents("people")

    fill(site, 20)
    data = site.drover.folder / "data"
    follow_printed_lines("mongodb.mask", data, site.words(*words(PEOPLE), command="mask"), read)
    follow_printed_lines("mongodb.purge", data, site.words(*words(())), read)
    # Here --config names the file of the drop, which no other command takes.
    drop = (*site.drover.drop(site.servers.url, tenant_db_name=DB), "--live", "--yes")
    follow_printed_lines("mongodb.drop", data, drop, read)
    before = read()
    paste(suggested(site.drover.run(*drop).stderr, "rollback 4"))
    same(read(), before)


if __name__ == "__main__":
    sys.exit(run_cases([masks_repeats_and_rolls_back, rollback_keeps_later_changes, kills_lose_nothing,
                        plan_refuses_what_does_not_fit, an_age_masks_once_and_spares_what_is_held,
                        templates_and_the_time_are_written_once, printed_lines_work_as_printed]))
