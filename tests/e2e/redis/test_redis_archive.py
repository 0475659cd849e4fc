#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""Archived Redis keys are shown, found, exported and restored as the server held them."""
import csv
import datetime
import io
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import paths  # noqa: F401
from test_redis_rollback import FAR_MS, REDIS, TYPES, VALKEY, fill, key, main, noise
import snapshot
from redis_cases import case, cases
from redis_site import pairs
from secrecy import MARK, Vault
from conda import find_programs
from harness import DAMAGED, INPUT, KILLED, run_command, same

cases.clear()  # those of the rollback
FRAME_OF_ONE_ITEM = rb"\xf7DF\xfe\x02\x01.{18}\x01\0\0\0"
BINARY_KEY = key("@").encode().replace(b"@", b"\xff\n")
ODD = [b"", b"\0", b"\xff\xfe", "é😀".encode(), b'"\\\n', b"$text", b"$dump", b"$text:00", b"=1+1", b"007", b"-0",
       *(b"%d" % n for power in (0, 3, 7, 12, 15, 23, 31, 63) for n in (2**power - 1, 2**power, -2**power, ~2**power)),
       b"a" * 63, b"ab" * 2048, noise(16378), noise(20000), b"x" * 70000]
ODD = list(dict.fromkeys(ODD))


# ---- from a row back to what the server answers ----

def bytes_of(value):
    return value.encode() if isinstance(value, str) else bytes.fromhex(*value.values())


def ms_of(text):
    return -1 if text is None else round(datetime.datetime.fromisoformat(text).timestamp() * 1000)


def fields_of(value):
    """Field: its value and expiry."""
    return {bytes.fromhex(name[6:]) if name.startswith("$text:") else name.encode():
            (bytes_of(inner["value"]), ms_of(inner["expires_at"])) if isinstance(inner, dict) and "value" in inner
            else (bytes_of(inner), -1) for name, inner in value.items()}


JOIN = {
    "string": lambda parts: b"".join(map(bytes_of, parts)),
    "list": lambda parts: [bytes_of(member) for part in parts for member in part],
    "set": lambda parts: {bytes_of(member) for part in parts for member in part},
    "hash": lambda parts: {name: value for part in parts for name, (value, _) in fields_of(part).items()},
    "zset": lambda parts: [(bytes_of(one["member"]), float(one["score"])) for part in parts for one in part],
    "stream": lambda parts: [[entry["id"].encode(), list(map(bytes_of, entry["fields"]))]
                             for part in parts for entry in part["entries"]],
}


def contents_of(rows):
    by_key = {}
    for row in rows:
        by_key.setdefault(bytes_of(row["key"]), []).append(row)
    for parts in by_key.values():
        same([row["part"] for row in parts], list(range(1, len(parts) + 1)) if parts[1:] else [None])
    return {name: (parts[0]["type"].encode(), JOIN[parts[0]["type"]]([row["value"] for row in parts]),
                   ms_of(parts[0]["expires_at"])) for name, parts in by_key.items()}


def held_by(server):
    return {name: (kind, list(zip(value[::2], map(float, value[1::2]))) if kind == b"zset" else value, expiry)
            for name, (kind, value, expiry) in server.contents().items()}


def assert_equal_keys(found, expected):
    same(sorted(found), sorted(expected))
    for name, value in expected.items():
        same((name, found[name]), (name, value))


def export(site, *words, source=1, code=0):
    done = run_command([site.drover, "archive", "export", source, *words], code, env=site.environment, text=False)
    site.messages = done.stderr.decode()
    return done.stdout


def exported(site, *words, **how):
    return [json.loads(line) for line in export(site, "--format", "jsonl", *words, **how).splitlines()]


def fill_every_encoding(server):
    short = [member for member in ODD if len(member) < 64]
    scores = ["-inf", "inf", 0.1, -1e-300, 2**53, 1.7976931348623157e308, 3, 0]
    server.many(("SET", key(f"string{i}"), member) for i, member in enumerate(ODD))
    server("SET", BINARY_KEY, "1", "PXAT", FAR_MS)
    for size, members in ("packed", short), ("table", ODD):
        server("RPUSH", key(f"list-{size}"), *members, *members[:3])
        server("SADD", key(f"set-{size}"), *members)
        server("HSET", key(f"hash-{size}"), *(word for pair in zip(members, members[::-1]) for word in pair))
        server("ZADD", key(f"zset-{size}"), *(word for i, m in enumerate(members) for word in (scores[i % 8], m)))
    server("PEXPIREAT", key("hash-packed"), FAR_MS)
    for bits in 15, 31, 63:
        server("SADD", key(f"integers{bits}"), -2**bits, 0, 2**bits - 1)
    server("CONFIG", "SET", "list-compress-depth", 1)
    server("RPUSH", key("compressed"), *(f"member {i:030}" for i in range(2000)))
    server.many(("XADD", key("stream"), f"{2**63 + i // 3}-{i}", f"f{i // 7}", member, "f", i)
                for i, member in enumerate(short * 5))
    server("XDEL", key("stream"), f"{2**63}-1")
    server("XADD", key("emptied"), "MAXLEN", 0, "5-5", "a", "b")


# ---- cases ----

@case(REDIS)
def every_type_and_encoding_is_exported(site):
    server = site.server()
    fill_every_encoding(server)
    before = held_by(server)
    site.purge(server.url, layout=TYPES)
    server.kill()
    rows = exported(site)
    assert_equal_keys(contents_of(rows), before)
    same([found["row"] for found in site.run("archive", "show", 1, "--limit", 1000)["rows"]], rows)
    csv.field_size_limit(2**30)
    table = list(csv.DictReader(io.StringIO(export(site, "--format", "csv", "--exact").decode(errors="replace"),
                                            newline="")))
    same([json.loads(line["value"]) for line in table], [row["value"] for row in rows])
    bare = shutil.move(f"{site.folder}/data/archive/op-1", f"{site.folder}/kept")
    shutil.rmtree(f"{site.folder}/data")
    same(exported(site, source=bare), rows)
    same(export(site, "--format", "bson", source=bare, code=INPUT), b"")


@case(REDIS)
def plain_strings_are_exported(site):
    server = site.server()
    server.many(("SET", key(i), member, "PXAT", FAR_MS + i) for i, member in enumerate(ODD))
    before = held_by(server)
    site.purge(server.url)
    assert_equal_keys(contents_of(exported(site)), before)


@case()
def duckdb_reads_parquet(site):
    programs, why_missing = find_programs("duckdb")
    assert programs, why_missing
    server = site.server()
    fill_every_encoding(server)
    before = held_by(server)
    site.purge(server.url, layout=TYPES)
    export(site, "--format", "parquet", "--output", f"{site.folder}/out")
    query = ("SELECT type, value::VARCHAR AS value, hex(key) AS key, epoch_ms(expires_at) AS expiry"
             f" FROM '{site.folder}/out/stats.parquet'")
    rows = json.loads(subprocess.check_output([programs / "duckdb", "-no-init", "-json", "-c", query]))
    assert_equal_keys({bytes.fromhex(row["key"]): (row["type"].encode(), JOIN[row["type"]]([json.loads(row["value"])]),
                                                   row["expiry"] or -1) for row in rows}, before)


@case(VALKEY)
def groups_and_expiring_fields_are_exported(site):
    server = site.server()
    server.many(("XADD", key("s"), f"1-{i}", "n", i) for i in range(1, 6))
    server("XGROUP", "CREATE", key("s"), b"\xff", 0)
    server("XREADGROUP", "GROUP", b"\xff", "reader", "COUNT", 2, "STREAMS", key("s"), ">")
    state = pairs(server("XINFO", "STREAM", key("s"), "FULL"))
    expected = {}
    for name, count in (("small", 3), ("big", 6000)) if server("COMMAND", "INFO", "HPEXPIREAT") != [None] else ():
        server("HSET", key(name), *(word for i in range(count) for word in (i, f"{i:040}")))
        server("HPEXPIREAT", key(name), FAR_MS, "FIELDS", 1, 1)
        expected[key(name)] = {b"%d" % i: (b"%040d" % i, FAR_MS if i == 1 else -1) for i in range(count)}
    site.purge(server.url, layout=TYPES)
    values = {row["key"]: row["value"] for row in exported(site)}
    stream = values.pop(key("s"))
    group, = stream["groups"]
    told = pairs(*state[b"groups"])
    same((stream["last_id"], bytes_of(group["name"]), group["last_delivered_id"]), ("1-5", b"\xff", "1-2"))
    same([[one["id"].encode(), b"reader", ms_of(one["delivered_at"]), one["deliveries"]] for one in group["pending"]],
         told[b"pending"])
    same([(one["name"], one["pending"]) for one in group["consumers"]], [("reader", ["1-1", "1-2"])])
    same({name: fields_of(value) for name, value in values.items()}, expected)


def fill_big_keys(server):
    members = [noise(300, i) for i in range(2500)]
    server("SET", key("text"), "x" + "€" * 3000000, "PXAT", FAR_MS)
    server("SET", key("bytes"), noise(1500000))
    server("RPUSH", key("list"), *members, *(f"{i:060000}" for i in range(80)), "last")
    server("SADD", key("set"), *members)
    server("HSET", key("hash"), *(word for pair in enumerate(members) for word in pair))
    server("ZADD", key("zset"), *(word for pair in enumerate(members) for word in pair))
    for name in "stream", "dumped":
        server.many(("XADD", key(name), f"1-{i + 1}", "f", member) for i, member in enumerate(members))
    server("XGROUP", "CREATE", key("dumped"), "g", 0)  # so it cannot be archived in parts


@case(REDIS)
def big_keys_come_in_several_rows(site):
    server = site.server()
    fill_big_keys(server)
    before = held_by(server)
    sample = site.run("run", site.job(server.url, layout=TYPES), "--dry-run", "--sample", 100)["sample"]
    same({bytes_of(found["row"]["key"]) for found in sample["rows"]}, set(before))
    site.purge(server.url, layout=TYPES)
    rows = exported(site)
    assert_equal_keys(contents_of(rows), before)
    assert all(row["part"] for row in rows) and max(len(json.dumps(row, ensure_ascii=False)) for row in rows) < 2300000
    assert all(isinstance(row["value"], str) for row in rows if row["key"] == key("text"))
    same(exported(site, "--filter", '{"value": "last"}'), [row for row in rows if row["key"] == key("list")])
    site.run("restore", 1, "--key", key("list"), "--key", key("text"), "--yes")
    assert_equal_keys(held_by(server), {name: before[name] for name in (key("list").encode(), key("text").encode())})
    segment = max(Path(site.folder, "data/archive/op-1").glob("*.dra"), key=os.path.getsize)
    data = segment.read_bytes()
    part = re.search(FRAME_OF_ONE_ITEM, data, re.DOTALL).start()
    segment.write_bytes(data[:part + 80] + b"damage" + data[part + 86:])
    left = exported(site, code=DAMAGED)
    same(len({row["key"] for row in rows if row not in left}), 1)


@case()
def memory_does_not_grow_with_a_key(site):
    server = site.server()
    server.many(("APPEND", key("s"), noise(1000000, i)) for i in range(200))
    site.purge(server.url)
    with subprocess.Popen(["prlimit", f"--data={64 * 2**20}", site.drover, "archive", "export", "1", "--format",
                           "jsonl"], env=site.environment, stdout=subprocess.PIPE) as run:
        same(sum(len(bytes_of(json.loads(line)["value"])) for line in run.stdout), 200000000)
    same(run.returncode, 0)


@case(REDIS)
def filters_and_keys_choose_whole_keys(site):
    server = site.server()
    server.many([("SET", key("a"), 9), ("SET", key("b"), 10, "PXAT", FAR_MS), ("SET", key("c"), "ten"),
                 ("RPUSH", key("l"), "x", 11), ("HSET", key("h"), "city", "Oslo", "n", 3), ("SET", BINARY_KEY, b"\xff"),
                 ("ZADD", key("z"), 50, "x"), ("XADD", key("s"), "1-1", "city", "Rome")])
    site.purge(server.url, layout=TYPES)
    name = {**{key(letter).encode(): letter for letter in "abclhzs"}, BINARY_KEY: "~"}

    def chosen(*words):
        return "".join(sorted(name[bytes_of(row["key"])] for row in exported(site, *words)))
    for wanted, expected in [
            ({"type": "string"}, "abc~"), ({"type": {"in": ["list", "zset"]}, "value": "x"}, "lz"),
            ({"value": {"gt": 9}}, "bl"), ({"value": 10}, "b"), ({"value": {"ge": "t"}}, "clz~"),
            ({"value": {"$text": "ff"}}, "~"), ({"value.city": {"ne": "Oslo"}}, "s"), ({"value.n": 3.0}, "h"),
            ({"value.city": None, "type": {"ne": "string"}}, "lz"), ({"expires_at": {"is_null": False}}, "b"),
            ({"expires_at": "2096-10-02T08:06:40.123+01:00"}, "b"), ({"expires_at": {"lt": "2096-10-02"}}, ""),
            ({"key": {"ge": key("b"), "lt": key("h")}}, "bc"), ({"key": {"in": [key("a"), "other"]}}, "a")]:
        same((wanted, chosen("--filter", json.dumps(wanted))), (wanted, expected))
    same([chosen("value=10"), chosen("value=10.0"), chosen("type=hash", "value.n=3")], ["b", "", "h"])
    for wrong, named in ({"ttl": 5}, "ttl"), ({"type": "hsah"}, "hsah"), ({"expires_at": "soon"}, "soon"):
        export(site, "--format", "jsonl", "--filter", json.dumps(wrong), code=INPUT)
        assert named in site.messages and site.messages.count("\n") == 1, site.messages
    same(chosen("--key", key("h"), "--key", json.dumps({"$text": BINARY_KEY.hex()})), "h~")
    for shown in site.run("archive", "show", 1, "--limit", 100)["rows"]:
        found, = site.run("archive", "find", "--key", shown["key"])["found"]
        same((found["operation"], found["row"]), (1, shown["row"]))


@case(REDIS)
def a_value_is_found_once_in_any_part_of_a_big_key(site):
    server = site.server()
    members = [f"member {i:0100}" for i in range(20000)]
    server("RPUSH", key("big"), "twice", *members, "twice", "last")
    site.purge(server.url, layout=TYPES)
    assert len(exported(site)) > 1
    for value, count in ("twice", 1), ("last", 1), ("absent", 0):
        same(len(site.run("archive", "find", "--value", value)["found"]), count, value)


@case(REDIS)
def a_killed_purge_exports_each_key_once(site):
    server = site.server()
    fill(server, 50)
    before = held_by(server)
    site.purge(server.url, code=KILLED, fault="archive.put.synced@3=kill", tuning={"batch_items_max": 10})
    gone = set(before) - set(held_by(server))
    assert 0 < len(gone) < 50 and gone <= set(contents_of(exported(site)))
    site.run("work")
    same(server("DBSIZE"), 0)
    assert_equal_keys(contents_of(exported(site)), before)


@case(REDIS)
def chosen_keys_are_restored(site):
    server, other = site.server(), site.server()
    fill_every_encoding(server)
    before = held_by(server)
    site.purge(server.url, layout=TYPES)
    site.run("restore", 1, "--key", json.dumps({"$text": BINARY_KEY.hex()}), "--dry-run")
    same(server("DBSIZE"), 0)
    site.run("restore", 1, "--key", json.dumps({"$text": BINARY_KEY.hex()}), "--yes")
    site.run("restore", 1, "--filter", '{"type": "hash"}', "--url", other.url, "--yes")
    site.run("restore", 1, "--key", key("stream"), "--into", "elsewhere", "--yes", code=INPUT)
    assert_equal_keys(held_by(server), {BINARY_KEY: before[BINARY_KEY]})
    assert_equal_keys(held_by(other), {name: value for name, value in before.items() if value[0] == b"hash"})
    site.rollback()
    assert_equal_keys(held_by(server), before)


@case(REDIS)
def a_killed_restore_goes_on(site):
    server = site.server()
    fill(server, 50)
    before = held_by(server)
    site.purge(server.url, tuning={"batch_items_max": 10})
    site.run("restore", 1, "--filter", '{"value": {"lt": 40}}', "--url", f"{server.url}/1", "--yes", code=KILLED,
             DROVER_FAULT="restore.after@2=kill")
    same((site.run("run", 2, "--yes")["items"]["done"], server("DBSIZE")), (40, 0))
    server("SELECT", 1)
    assert_equal_keys(held_by(server), {name: value for name, value in before.items() if int(value[1]) < 40})


@case(REDIS)
def encrypted_purges_leave_no_value_behind(site):
    server = site.server()
    names = [f"stats/{{service:7}}/metric:{MARK}{n}/eternity" for n in range(60)]
    listed = Path(site.folder, "keys.txt")
    listed.write_text("\n".join(names))
    jobs = (("purge", "--match", "stats/*", "--allow-scan"), ("purge", "--keys-from", listed),
            ("purge-stats", "--service", "7", "--allow-scan"))
    for number, (command, *words) in enumerate(jobs):
        server.many(("SET", name, MARK * (40000 if name == names[9] else 1)) for name in names)
        server("SET", f"stats/{{service:7}}/{MARK}", "does not fit the layout of statistics")
        vault = Vault(site.drover, Path(site.folder, str(number)))
        vault.journey(("redis", command, "--url", server.url, *words), server.contents,
                      lambda: server("SET", names[0], "new"))


@case(REDIS)
def format_1_is_exported(site):
    for release in "0.1.0", "0.2.0":
        folder = Path(site.folder, release)
        folder.mkdir()
        snapshot.unpack(f"{release}/redis-marked-finished", folder, [1])
        found = contents_of(exported(site, source=folder / "drover-data/archive/op-1"))
        same(sorted(int(value) for _, value, _ in found.values()), [*range(24), 25])
        server = site.server()
        site.run("--data", folder / "drover-data", "restore", 1, "--filter", '{"value": 25}', "--url", server.url,
                 "--yes")
        same([*held_by(server).values()], [(b"string", b"25", -1)])
        same(found[b'stats/{service:a "b}/metric:m/eternity'], (b"string", b"25", -1))


if __name__ == "__main__":
    sys.exit(main())
