#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only=test_mongodb_filters
"""Filters on large collections and unusual indexes. The server's own answer says what must go, and its profiler
how much each command has read."""
import json
import sys
from functools import partial

import paths  # noqa: F401
from mongodb_cases import TENANT, main
from harness import same

LARGE, SMALL, WINDOW = 24000, 300, 10000
CASELESS = {"locale": "en", "strength": 2}


def document(n):
    doc = {"_id": n, "at": n * 7919 % LARGE, "rare": n % 1000, "one": 1, "tags": [n % 50, 100 + n], "on": n % 2 == 0,
           "name": "aAbBc"[n % 5], "free": n}
    return {**doc, "maybe": n} if n % 3 else doc


def make(cluster, name, size, *indexes, **options):
    cluster.router.run(TENANT, {"create": name, **options})
    cluster.router.insert(TENANT, name, [document(n) for n in range(size)])
    if indexes:
        named = [{"name": f"index{i}", **index} for i, index in enumerate(indexes)]
        cluster.router.run(TENANT, {"createIndexes": name, "indexes": named})


def prepare(cluster):
    cluster.router.admin(enableSharding=TENANT, primaryShard="a")
    make(cluster, "large", LARGE, {"key": {"at": -1}}, {"key": {"one": 1}}, {"key": {"tags": 1}})


def ids(cluster, name, query):
    return {doc["_id"] for doc in cluster.router.find(TENANT, name, query, projection={"_id": 1})}


def drop(cluster, name, query, *options):
    return ("mongodb", "drop", "--url", f"mongodb://{cluster.address}", "--database", TENANT, "--collection", name,
            "--filter", json.dumps(query), *options)


def reads(cluster, action):
    """The keys or documents that each command has examined on shard a. A list of ids costs two keys for each."""
    cluster.a.call(TENANT, {"drop": "system.profile"})
    cluster.a.run(TENANT, {"create": "system.profile", "capped": True, "size": 16 << 20})
    cluster.a.run(TENANT, {"profile": 2})
    try:
        action()
    finally:
        cluster.a.run(TENANT, {"profile": 0})
    found = cluster.a.find(TENANT, "system.profile", projection={"keysExamined": 1, "docsExamined": 1})
    return [max(entry.get("keysExamined", 0) // 2, entry.get("docsExamined", 0)) for entry in found]


def deletes_the_matches(cluster, drover, name, query, *options):
    due, kept = ids(cluster, name, query), ids(cluster, name, {"$nor": [query]})
    assert due and kept
    most = max(reads(cluster, lambda: drover.run(*drop(cluster, name, query, "--yes", "--quiet", *options))))
    assert 0 < most <= WINDOW + 2, most
    same(ids(cluster, name, {}), kept)
    same(drover.items_done(), len(due))


def in_windows(cluster, drover, query):
    deletes_the_matches(cluster, drover, "large", query)


def killed_in_a_window(cluster, drover):
    query = {"at": {"$gte": 0}, "rare": {"$in": [20, 21]}}
    kept = ids(cluster, "large", {"$nor": [query]})
    words = drop(cluster, "large", query, "--yes", "--batch-min", "10", "--batch-max", "10")
    drover.run(*words, fault="erase.after@3=kill", exit_code=(-9, 137))
    drover.run("run", "1", "--yes", "--quiet")
    same(ids(cluster, "large", {}), kept)


def refused_scan(cluster, drover):
    for field in ("free", "misspelled"):
        refused = partial(drover.run, *drop(cluster, "large", {field: 5}, "--yes"), exit_code=3)
        assert sum(reads(cluster, refused)) < LARGE * 0.6


def rare_field_under_a_negation(cluster, drover):
    cluster.router.run(TENANT, {"update": "large", "updates": [{"q": {"_id": 15500}, "u": {"$set": {"hold": 17}}}]})
    query = {"_id": {"$in": [15500, 15600]}, "hold": {"$ne": "17"}}
    drover.run(*drop(cluster, "large", query, "--yes"))
    same(ids(cluster, "large", {"_id": query["_id"]}), {15500})


def purge(cluster, drover, name, terms, **keys):
    path = drover.folder / "job.json"
    path.write_text(json.dumps({"kind": "purge", "store": f"mongodb://{cluster.address}", "database": TENANT,
                                "collection": name, "filter": terms, **keys}))
    return "run", path, "--yes"


def estimates(cluster, drover):
    """A purge job does not tell the survey that it accepts a scan, so its matches are always sampled."""
    def job(terms, **keys):
        return purge(cluster, drover, "large", terms, allow_scan=True, **keys)
    half = {"free": {"lt": LARGE // 2}}
    plan = drover.json(*job(half), "--dry-run")
    # WiredTiger samples pages, not documents, so a field that follows the order of insertion can be far off.
    assert not plan["estimate_known"] and 0.3 < plan["estimated"] / LARGE < 0.7, plan
    assert "about" in drover.run(*job(half), "--dry-run").stdout
    drover.run(*job(half, max_items=1000), exit_code=3)
    assert "whole_collection" in drover.run(*job({"free": {"ge": 0}}), exit_code=3).stderr
    drover.run(*job({"free": {"lt": LARGE - 5}}), "--dry-run")
    drover.run(*job({"free": {"eq": 77}}, max_items=1))  # a sample without a hit is not "nothing due"
    same(ids(cluster, "large", {"free": 77}), set())


def exact_where_the_index_tells(cluster, drover):
    """One window is always counted. On a slow machine the time for counting may end before the second."""
    for limit in -1, 5000, 15000:
        query = {"at": {"$lt": limit}}
        plan, due = drover.json(*drop(cluster, "large", query, "--dry-run")), len(ids(cluster, "large", query))
        if limit == 15000 and not plan["estimate_known"]:
            assert 0.8 < plan["estimated"] / due < 1.2, plan
        else:
            same((plan["estimate_known"], plan["estimated"]), (True, due))


def serves(cluster, drover, query, *indexes, flags=(), **options):
    name = f"small{drover.folder.name}"
    make(cluster, name, SMALL, *indexes, **options)
    if flags:
        drover.run(*drop(cluster, name, query, "--yes"), exit_code=3)
    deletes_the_matches(cluster, drover, name, query, *flags)


def case(query, *indexes, **options):
    return lambda cluster, drover: serves(cluster, drover, query, *indexes, **options)


def purge_job_with_holes(cluster, drover):
    make(cluster, "holes", SMALL, {"key": {"free": 1}, "partialFilterExpression": {"on": True}})
    drover.run(*purge(cluster, drover, "holes", {"free": {"lt": 100}}), exit_code=3)
    drover.run(*purge(cluster, drover, "holes", {"free": {"lt": 100}, "on": True}))
    same(len(ids(cluster, "holes", {})), SMALL - 50)


def index_lost_its_cover(cluster, drover):
    make(cluster, "swapped", SMALL, {"key": {"free": 1}})
    words = drop(cluster, "swapped", {"free": {"$lt": 100}}, "--yes", "--batch-min", "10", "--batch-max", "10")
    drover.run(*words, fault="erase.after@1=kill", exit_code=None)
    cluster.router.run(TENANT, {"dropIndexes": "swapped", "index": "index0"})
    cluster.router.run(TENANT, {"createIndexes": "swapped", "indexes": [
        {"key": {"free": 1}, "name": "index0", "partialFilterExpression": {"on": True}}]})
    done = drover.run("run", "1", "--yes", exit_code=None)
    assert done.returncode != 0 and "index0" in done.stdout + done.stderr, done


def sharded(cluster, drover):
    make(cluster, "spread", LARGE, {"key": {"at": 1}, "sparse": True})
    cluster.router.admin(shardCollection=f"{TENANT}.spread", key={"_id": 1})
    cluster.router.admin(split=f"{TENANT}.spread", middle={"_id": 1000})
    cluster.router.admin(moveChunk=f"{TENANT}.spread", find={"_id": 0}, to="b", _waitForDelete=True)
    query = {"at": {"$gte": 0}, "rare": {"$lt": 5}}
    same(drover.json(*drop(cluster, "spread", query, "--dry-run"))["parts"][0]["strategy"], "indexed")
    plan = drover.json(*drop(cluster, "spread", {"rare": 3}, "--dry-run", "--allow-scan"))
    assert plan["estimated"] == LARGE // 1000 or not plan["estimate_known"], plan
    deletes_the_matches(cluster, drover, "spread", query)
    drover.run(*purge(cluster, drover, "spread", {"free": {"lt": 3000}}, allow_scan=True))  # no pause for drift
    same(ids(cluster, "spread", {"free": {"$lt": 3000}}), set())


def hashed(cluster, drover):
    cluster.router.admin(shardCollection=f"{TENANT}.hashed", key={"maybe": "hashed"})
    cluster.router.insert(TENANT, "hashed", [document(n) for n in range(SMALL)])
    cluster.router.run(TENANT, {"createIndexes": "hashed", "indexes": [{"key": {"free": 1}, "name": "free"}]})
    whole = cluster.digest("hashed")
    deletes_the_matches(cluster, drover, "hashed", {"free": {"$lt": 200}})
    drover.roll_back()
    same(cluster.digest("hashed"), whole)


SPARSE = {"key": {"maybe": 1}, "sparse": True}
PARTIAL = {"key": {"free": 1}, "partialFilterExpression": {"on": True}}
CLUSTERED = {"key": {"_id": 1}, "unique": True, "name": "mine"}
SCAN, TEMP = ("--allow-scan",), ("--temp-index",)
CASES = {
    "a scan is refused without reading everything": refused_scan,
    "an indexed filter is counted exactly": exact_where_the_index_tells,
    "estimates are stated, and the guards hold": estimates,
    "rare matches in a range": partial(in_windows, query={"at": {"$gte": 0}, "rare": 1}),
    "rare matches under one key": partial(in_windows, query={"one": 1, "rare": 2}),
    "rare matches in arrays": partial(in_windows, query={"tags": {"$gte": 100}, "rare": 3}),
    "rare matches in branches": partial(in_windows, query={"$or": [{"at": {"$lt": 15000}, "rare": 4},
                                                                   {"at": {"$gt": 9000}, "rare": 5}]}),
    "a rare field is converted under a negation": rare_field_under_a_negation,
    "a killed walk goes on": killed_in_a_window,
    "a sparse index": case({"maybe": {"$lt": 100}, "on": True}, SPARSE),
    "a sparse index and $exists": case({"maybe": {"$exists": True}}, SPARSE),
    "a sparse index lacks null": case({"maybe": None}, SPARSE, flags=SCAN),
    "a partial index": case({"free": {"$lt": 100}, "on": True, "name": "a"}, PARTIAL),
    "a partial index that does not cover, and a temporary one": case({"free": {"$lt": 100}}, PARTIAL, flags=TEMP),
    "a hidden index, and a temporary one": case({"free": 3}, {"key": {"free": 1}, "hidden": True}, flags=TEMP),
    "an array's bounds are met by different elements": case({"tags": {"$gt": 200, "$lt": 9}}, {"key": {"tags": 1}}),
    "a default collation applies": case({"name": {"$lt": "B"}, "on": True}, {"key": {"name": 1}}, collation=CASELESS),
    "an index's own collation does not widen": case({"name": "a"}, {"key": {"name": 1}, "collation": CASELESS},
                                                    flags=TEMP),
    "a named clustered index, by range": case({"_id": {"$lt": 100}, "on": True}, clusteredIndex=CLUSTERED),
    "a named clustered index, by value": case({"_id": 7}, clusteredIndex=CLUSTERED),
    "a purge job takes a partial index that covers": purge_job_with_holes,
    "an index that no longer covers stops the walk": index_lost_its_cover,
    "an index outside the shard key": sharded,
    "an index outside a hashed key that some documents lack": hashed,
}

if __name__ == "__main__":
    sys.exit(main(CASES, prepare))
