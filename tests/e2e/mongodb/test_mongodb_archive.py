#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Archived documents are shown, found, exported and restored as the server held them."""
import csv
import io
import json
import random
import shutil
import struct
import subprocess
import sys
from pathlib import Path

import paths  # noqa: F401
from mongodb_cases import TENANT, main
from test_mongodb_rollback import on_cluster
import mongo_tool
from mongo_bson import MAXKEY, MINKEY, Bin, Date, Dec, Long, Odd, Oid, Regex, Ts, decode, ejson, encode, from_ejson
import snapshot
from conda import find_programs
from harness import INPUT, KILLED, run_command, same

OID, UUID = "65a1b2c3d4e5f60718293a4b", "0123e567-e89b-42d3-a456-426614174000"
BINARY_UUID = Bin(4, bytes.fromhex(UUID.replace("-", "")))
NEW_YEAR = 1704067200000
EVERY_TYPE = [
    None, True, False, 0, -2**31, Long(1), Long(-2**63), 0.1, 1.0, -0.0, 1e22, 5e-324, float("inf"), float("nan"),
    Dec.parse("19.990"), Dec.parse("-1E+6000"), "", 'a "b" \\ \n\0\x1f é😀', "=1+1", Bin(0, b""), Bin(0x80, b"\xff\0"),
    BINARY_UUID, Oid(bytes.fromhex(OID)), Date(-1), Date(2**62), Ts(2**32 - 1, 1), Regex(b'a "b', b"im"), MINKEY,
    MAXKEY, {}, [], {"z": 1, "a": [[], {"": None}], "a.b": 2, 'a "b"': 3}]


TOOLS, DUCKDB = find_programs("mongo-tools").folder, find_programs("duckdb").folder


def export(drover, *words, source="1", exit_code=0):
    done = drover.run("archive", "export", source, *words, exit_code=exit_code, text=False)
    return done.stderr.decode() if exit_code else done.stdout


def run_until_killed(command, fault):
    run_command(command, KILLED, fault=f"{fault}=kill", text=False)


def lines(drover, *words, **how):
    return [json.loads(line) for line in export(drover, "--format", "jsonl", *words, **how).splitlines()]


def as_bytes(documents):
    return sorted(encode(from_ejson(document)) for document in documents)


def split_dump(data):
    documents = []
    while data:
        length, = struct.unpack_from("<i", data)
        documents.append(data[:length])
        data = data[length:]
    return sorted(documents)


def has_only_canonical_numbers(value):
    if isinstance(value, dict):
        return bool({"$timestamp", "$minKey", "$maxKey"} & set(value)) or has_only_canonical_numbers([*value.values()])
    return all(map(has_only_canonical_numbers, value)) if isinstance(value, list) else type(value) not in (int, float)


def every_type(shop):
    drover = shop.drover
    shop.insert({"_id": i, "v": value} for i, value in enumerate(EVERY_TYPE))
    whole = shop.documents()
    sample = drover.json("mongodb", "drop", "--url", shop.uri, "--database", TENANT, "--dry-run", "--sample", "3")
    shop.erase_in_batches(10)
    documents = lines(drover)
    same(as_bytes(documents), whole)
    assert has_only_canonical_numbers(documents)
    same([found["row"] for found in sample["sample"]["rows"]], documents[:3])
    same([found["row"] for found in drover.json("archive", "show", "1", "--limit", "100")["rows"]], documents)
    table = list(csv.DictReader(io.StringIO(export(drover, "--format", "csv", "--exact").decode(), newline="")))
    same([(json.loads(line["_id"]), json.loads(line["document"])) for line in table],
         [(document["_id"], document) for document in documents])
    bare = shutil.move(drover.folder / "data/archive/op-1", drover.folder / "kept")
    shutil.rmtree(drover.folder / "data")
    same(split_dump(export(drover, "--format", "bson", source=bare)), whole)


def rare_values(shop):
    code = struct.pack("<i", 4) + b"f()\0"
    scope = code + encode({"n": 1})
    deep = 1
    for _ in range(150):
        deep = {"a": deep}
    shop.insert([{"_id": 0, "code": Odd(13, code), "symbol": Odd(14, code),
                  "scope": Odd(15, struct.pack("<i", len(scope) + 4) + scope)},
                 {"_id": 1, "deep": deep}, {"_id": 2, "in": [{"text": "\udcff"}]},
                 {"_id": 3, "big": "x" * 15000000, "bytes": Bin(0, random.Random(1).randbytes(10000))}])
    whole = shop.documents()
    shop.erase()
    old, nested, broken, big = lines(shop.drover)
    same(old, {"_id": {"$numberInt": "0"}, "code": {"$code": "f()"}, "symbol": {"$symbol": "f()"},
               "scope": {"$code": "f()", "$scope": {"n": {"$numberInt": "1"}}}})
    assert {*as_bytes([nested, big]), bytes.fromhex(broken["$bson"])} < set(whole)
    assert split_dump(export(shop.drover, "--format", "bson")) == whole


# ---- filters ----

SCALARS = [None, 1, Long(2), 2.0, 2.5, Dec.parse("2.50"), Long(2**53 + 1), 2.0**53, float("nan"), "", "2", "b", True,
           Date(NEW_YEAR), Oid(bytes.fromhex(OID))]
NATIVE = {"eq": "$eq", "lt": "$lt", "le": "$lte", "gt": "$gt", "ge": "$gte", "in": "$in"}


def random_value(dice, depth):
    shape = dice.randrange(4) if depth else 0
    if shape == 2:
        return [random_value(dice, depth - 1) for _ in range(dice.randrange(4))]
    if shape == 3:
        return {name: random_value(dice, depth - 1) for name in dice.sample("ab", dice.randrange(3))}
    return dice.choice(SCALARS)


def random_term(dice):
    """A comparison of the neutral filter, and the server's query for it."""
    operator = dice.choice([*NATIVE, "ne", "is_null"])
    values = dice.sample([*SCALARS[1:], [], [1], {"a": 1}], 2)
    if operator == "is_null":
        wanted = dice.random() < 0.5
        return {operator: wanted}, {"$eq" if wanted else "$ne": None}
    value = values if operator == "in" else values[0]
    return {operator: ejson(value)}, {"$nin": [value, None]} if operator == "ne" else {NATIVE[operator]: value}


def filters_agree_with_the_server(shop):
    dice = random.Random(1)
    shop.insert({"_id": i, "a": random_value(dice, 3), "b": random_value(dice, 1)} for i in range(600))
    trials = []
    for _ in range(80):
        chosen = dice.sample(["a", "b", "a.a", "a.b.a", "a.0", "b.1"], dice.choice([1, 1, 2]))
        terms = {path: random_term(dice) for path in chosen}
        if any(term[0].keys() & {"ne", "is_null"} and path[-1].isdigit() for path, term in terms.items()):
            continue  # the server's answer depends on its query engine
        found = shop.client.find(TENANT, "c", {path: term[1] for path, term in terms.items()})
        trials.append(({path: term[0] for path, term in terms.items()}, sorted(one["_id"] for one in found)))
    shop.erase()
    assert sum(bool(ids) for _, ids in trials) > len(trials) / 2
    for wanted, ids in trials:
        done = shop.drover.run("archive", "export", "1", "--format", "jsonl", "--filter", json.dumps(wanted),
                               exit_code=0 if ids else (0, INPUT))
        same((wanted, sorted(from_ejson(json.loads(line))["_id"] for line in done.stdout.splitlines())), (wanted, ids))


def values_as_people_type_them(shop):
    shop.insert([{"_id": 0, "who": Oid(bytes.fromhex(OID)), "at": Date(NEW_YEAR + 1), "price": Dec.parse("19.99")},
                 {"_id": 1, "who": OID, "at": Date(-1000), "price": 19.99, "n": 5},
                 {"_id": 2, "who": BINARY_UUID, "at": "2024-06-01", "price": 20}])
    shop.erase()
    for wanted, ids in [
            ({"who": OID}, [0, 1]), ({"who": {"$oid": OID}}, [0]), ({"who": UUID}, [2]), ({"price": 19.99}, [0, 1]),
            ({"price": {"$gt": 19.99}}, [2]), ({"price": {"lt": 19.99}}, []), ({"at": {"lt": "1970-01-01"}}, [1]),
            ({"at": {"gt": "2024-01-01T01:00:00+01:00"}}, [0, 2]), ({"at": "2024-01-01T00:00:00.001Z"}, [0]),
            ({"at": {"ge": {"$date": "2024-01-01T00:00:00Z"}}}, [0]), ({"n": None}, [0, 2]), ({"n": 6}, []),
            ({"_id": {"in": [2.0, 7]}}, [2])]:
        found = lines(shop.drover, "--filter", json.dumps(wanted))
        same((wanted, [from_ejson(document)["_id"] for document in found]), (wanted, ids))
    for wrong, named in [({"pirce": 20}, "pirce"), ({"n": 6, "at.day": 1}, "at.day"), ({"n": "five"}, "filter.n"),
                         ({"n": {"$exists": True}}, "$exists"), ({"who": {"$oid": "12"}}, "who"),
                         ({"who": {"$regex": "^6"}}, "who"), ({"$or": []}, "$or")]:
        message = export(shop.drover, "--format", "jsonl", "--filter", json.dumps(wrong), exit_code=INPUT)
        assert named in message and message.count("\n") == 1, message


def keys_of_every_type(shop):
    long_number = "123456789012345678901234567890"
    typed = {OID: Oid(bytes.fromhex(OID)), "7": 7, "8": Long(8), "9": 9.0, "10": Dec.parse("10.00"), "0.1": 0.1,
             "9007199254740993": Long(2**53 + 1), "9007199254740992": 2.0**53, long_number: Dec.parse(long_number),
             long_number[:-1] + "1": Dec.parse(long_number[:-1] + "1"), "ann@example.com": "ann@example.com",
             "007": "007", '"{}"': "{}", "{}": {}, UUID: BINARY_UUID, "2024-01-01T00:00:00Z": Date(NEW_YEAR),
             '{"shop": 1, "n": "a"}': {"shop": Long(1), "n": "a"}, '{"n": "a", "shop": 1}': {"n": "a", "shop": 1},
             'ObjectId("ffffffffffffffffffffffff")': Oid(b"\xff" * 12), "null": None}
    shop.insert([*({"_id": value, "typed": text} for text, value in typed.items()), {"_id": 42}, {"_id": "42"}])
    shop.erase_in_batches(2)
    for text in typed:
        same([document["typed"] for document in lines(shop.drover, "--key", text)], [text])
    same([len(lines(shop.drover, "--key", text)) for text in ("42", '"42"', "43")], [2, 1, 0])
    same([len(lines(shop.drover, f"_id={text}")) for text in ("42", "007", "8", OID, "43")], [2, 1, 1, 1, 0])
    for shown in shop.drover.json("archive", "show", "1", "--limit", "100")["rows"]:
        found, = shop.drover.json("archive", "find", "--table", "c", "--key", shown["key"])["found"]
        same((found["operation"], found["row"]), (1, shown["row"]))


# ---- whole archives ----

def one_id_on_two_shards_and_a_kill(shop):
    namespace = f"{TENANT}.c"
    shop.client.admin(shardCollection=namespace, key={"k": 1})
    shop.client.admin(split=namespace, middle={"k": 100})
    mongo_tool.on_each(shop.client, namespace, [{"k": 0}, {"k": 100}], mongo_tool.shards(shop.client))
    shop.insert({"_id": i, "k": base + i} for base in (0, 100) for i in range(30))
    whole = shop.documents()
    words = shop.drover.command("mongodb", "drop", "--url", shop.uri, "--database", TENANT, "--yes", "--quiet",
                                "--batch-min", "10", "--batch-max", "10")
    run_until_killed(words, "archive.put.synced@4")
    gone = set(whole) - set(shop.documents())
    assert gone and gone <= set(as_bytes(lines(shop.drover)))
    shop.drover.run("work")
    same(shop.documents(), [])
    same(as_bytes(lines(shop.drover)), whole)
    same(len(lines(shop.drover, "--key", "7")), 2)


def the_tools_read_an_export(shop):
    names = ["c", "a/b.c %2F é", "empty", "n" * 230 + "é" * 3, "Twin", "twin"]
    shop.run(create="c", collation={"locale": "en", "strength": 2}, validator={"_id": {"$type": "number"}})
    shop.index("by_v", {"z": 1, "a": Long(-1)}, partialFilterExpression={"z": {"$gt": 1.0}})
    shop.index("secret", {"password": 1}, partialFilterExpression={"password": "https://a:b@example.com"})
    shop.index("simple", {"s": 1}, collation={"locale": "simple"})
    shop.run(create="empty", capped=True, size=4096)
    shop.insert({"_id": i, "v": value} for i, value in enumerate(EVERY_TYPE))
    for name in names[1], *names[3:]:
        shop.insert([{"_id": name}], name)
    before = {name: (shop.documents(name), shop.definition(name)) for name in names}
    shop.erase("--drop-when-empty")
    same(shop.names(), [])
    dump = shop.drover.folder / "dump"
    same(shop.drover.json("archive", "export", "1", "--format", "bson", "--output", dump)["warnings"], [])
    subprocess.run([TOOLS / "mongorestore", "--quiet", "--uri", shop.uri, "--dir", dump], check=True)
    for name in names:
        same((shop.documents(name), shop.definition(name)), before[name])
    subprocess.run([TOOLS / "mongoimport", "--quiet", "--uri", shop.uri, "-d", TENANT, "-c", "imported"],
                   input=export(shop.drover, "--format", "jsonl", "--table", "c"), check=True)
    same([ejson(decode(raw)) for raw in shop.documents("imported")], [ejson(decode(raw)) for raw in before["c"][0]])


def duckdb_reads_parquet(shop):
    shop.insert({"_id": i, "v": value} for i, value in enumerate(EVERY_TYPE))
    whole = shop.documents()
    shop.erase()
    export(shop.drover, "--format", "parquet", "--output", shop.drover.folder / "out")
    query = f"SELECT document::VARCHAR AS text FROM '{shop.drover.folder}/out/c.parquet'"
    rows = json.loads(subprocess.check_output([DUCKDB / "duckdb", "-no-init", "-json", "-c", query]))
    same(as_bytes(json.loads(row["text"]) for row in rows), whole)


def chosen_documents_are_restored(shop):
    shop.insert({"_id": Oid(bytes([i]) * 12), "n": i, "tags": [i % 3]} for i in range(30))
    shop.insert([{"_id": 1}], "other")
    whole = shop.documents()
    shop.erase_in_batches(7)

    def restore(*words):
        shop.drover.run("restore", "1", "--table", "c", "--yes", *words)
    restore("--key", "05" * 12)
    same(shop.documents(), [whole[5]])
    restore("--filter", '{"tags": 0}', "--into", "copy")
    same((shop.documents("copy"), shop.documents(), shop.documents("other")), (whole[::3], [whole[5]], []))
    shop.client.run("elsewhere", {"dropDatabase": 1})
    words = shop.drover.command("restore", "1", "--table", "c", "--filter", '{"n": {"lt": 25}}', "--url",
                                f"{shop.uri}/elsewhere", "--yes")
    run_until_killed(words, "restore.after@2")
    same(shop.drover.json("run", "4", "--yes")["items"]["done"], 25)
    same(sorted(document.raw for document in shop.client.find("elsewhere", "c")), whole[:25])
    shop.drover.run("restore", "1", "--table", "c", "--filter", '{"tag": 0}', "--yes", exit_code=INPUT)
    shop.drover.run("rollback", "1", "--yes")
    same(shop.documents(), whole)


def restored_into_a_dropped_collection(shop):
    shop.index("by_n", {"n": 1}, unique=True)
    shop.insert({"_id": i, "n": i} for i in range(5))
    whole, definition = shop.documents(), shop.definition()
    shop.erase("--drop-when-empty")
    shop.drover.run("restore", "1", "--key", "3", "--yes")
    same((shop.documents(), shop.definition()), ([whole[3]], definition))
    shop.drover.run("rollback", "1", "--yes")
    same((shop.documents(), shop.definition()), (whole, definition))


def format_1(cluster, drover):
    snapshot.unpack("0.1.0/mongodb-drop-killed", drover.folder, [1])
    folder = drover.folder / "drover-data/archive/op-1"
    tables = drover.json("archive", "show", folder)["tables"]
    assert tables and {table["table"] for table in tables} <= {"plain", "ranged", "hashed"}, tables
    for table in tables:
        found = as_bytes(lines(drover, "--table", table["table"], source=folder))
        assert found and set(found) <= {encode({"_id": n, "k": n, "age": n % 3, "at": Date(n)}) for n in range(6)}
        same(split_dump(export(drover, "--format", "bson", "--table", table["table"], source=folder)), found)
        key = str(decode(found[0])["_id"])
        same(as_bytes(lines(drover, "--table", table["table"], "--key", key, source=folder)), found[:1])
    if (Path(drover.program).parent.parent / "lib/drover").is_dir():  # the installed program, now without its modules
        (drover.folder / "lib/drover").mkdir(parents=True)
        (drover.folder / "bin").mkdir()
        drover.program = shutil.copy(drover.program, drover.folder / "bin")
        assert "drover-mongodb" in export(drover, source=folder, exit_code=INPUT)


CASES = {
    "every type is shown and exported": on_cluster(every_type),
    "old types, depth, size and broken text": on_cluster(rare_values),
    "filters agree with the server": on_cluster(filters_agree_with_the_server),
    "filters take values as people type them": on_cluster(values_as_people_type_them),
    "keys of every type are found": on_cluster(keys_of_every_type),
    "after a kill each document comes once": on_cluster(one_id_on_two_shards_and_a_kill),
    "chosen documents are restored": on_cluster(chosen_documents_are_restored),
    "a restore creates a dropped collection again": on_cluster(restored_into_a_dropped_collection),
    "format 1 is exported": format_1,
}

if __name__ == "__main__":
    for title, case, programs in (("mongorestore and mongoimport read an export", the_tools_read_an_export, TOOLS),
                                  ("DuckDB reads the documents in Parquet", duckdb_reads_parquet, DUCKDB)):
        if programs:
            CASES[title] = on_cluster(case)
        else:
            print(f"SKIP {title}: not installed; run tests/support/conda.sh install")
    sys.exit(main(CASES, lambda cluster: None))
