#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: core='^redis.(keys_of|a_key_that|seven)' plain='^(?!redis.(keys_of|a_key_that|seven))' long
"""`drover redis purge` on Redis and Valkey; see support/redis_cases.py."""
import itertools
import json
import random
import signal
import sys
import time
from datetime import datetime, timedelta, timezone
from pathlib import Path

import paths  # noqa: F401
from client_lib import job_over_http
from redis_cases import REDIS, VALKEY, case, main
from redis_site import wait_until
from harness import BLOCKED, INPUT, KILLED, REFUSED, STORE, USAGE

DAY_S, FAR_MS = 86400, 4000000000123
BOTH = REDIS, VALKEY


def purge(site, url, *words, code=0, fault=""):
    answer = site.run("redis", "purge", "--url", url, "--yes", *words, code=code, DROVER_FAULT=fault)
    site.operation = answer and answer.get("id")
    return answer and answer["items"]["done"]


def dry_run(site, url, *words):
    return site.run("redis", "purge", "--url", url, "--dry-run", *words)


def of_every_type(prefix, count):
    for i in range(count):
        key = prefix + str(i).encode()
        yield [("SET", key, i), ("SET", key, b"\0\xff", "PXAT", FAR_MS), ("HSET", key, "f", i), ("SADD", key, i, "x"),
               ("RPUSH", key, i), ("ZADD", key, i, "m"), ("XADD", key, "1-1", "f", i)][i % 7]


def names(server):
    return set(server.client.keys())


def age(server, keys, seconds):
    dumps = server.many(("DUMP", key) for key in keys)
    server.many(("RESTORE", key, 0, dump, "REPLACE", "IDLETIME", seconds) for key, dump in zip(keys, dumps))


def send(nodes, commands):
    """To whichever primary of a cluster takes each command."""
    commands = list(commands)
    for node in nodes:
        replies = node.client.many(commands)
        commands = [command for command, reply in zip(commands, replies) if isinstance(reply, RuntimeError)]
    assert not commands


@case(*BOTH)
def keys_of_every_type_go_and_come_back(site):
    server = site.server()
    for prefix in b"session:", b"session:keep:", b"cart:\xff\0 ", b"other:":
        server.many(of_every_type(prefix, 700))
    server("SET", "session:big", random.Random(1).randbytes(600000))
    server("SADD", "session:members", *range(100000, 130000), "x")
    before = server.contents()
    chosen = "--match", "session:*", "--match", r'"cart:\xff\x00*"', "--except", "*:keep:*"
    plan = dry_run(site, server.url, *chosen)["layout"]
    assert (plan["keys"], plan["exact"]) == (1402, True) and plan["memory_bytes"] > 1000000
    assert {entry["key"] for entry in plan["largest"][:2]} == {"session:big", "session:members"}
    assert plan["prefixes"] == [{"prefix": "session:", "keys": 702}, {"prefix": "cart:", "keys": 700}]
    assert purge(site, server.url, *chosen, "--batch-bytes", "64KB") == 1402
    assert names(server) == {key for key in before if key.startswith((b"other:", b"session:keep:"))}
    assert len(site.run("archive", "show", site.operation, "--limit", 0)["rows"]) == 1402
    operation = site.operation
    assert purge(site, server.url, *chosen) == 0 and site.operation is None
    site.operation = operation
    assert site.rollback() == (1402, 0, 0) and server.contents() == before
    assert purge(site, server.url.replace("redis:", "valkey:") + "?db=0", *chosen, "--irreversible") == 1402


def forms_of_time(days):
    at = datetime.now(timezone.utc).replace(microsecond=0) - timedelta(days=days)
    zoned = [at.astimezone(timezone(timedelta(minutes=east))).isoformat() for east in (330, -600, 120)]
    return [*(int(at.timestamp()) * unit for unit in (1, 1000, 10**6)), f"{at.timestamp():.3f}", *zoned[:2],
            zoned[1][:22], f"{at:%Y-%m-%dT%H:%M:%S}.25Z", zoned[2][:19].replace("T", " ")]


@case(*BOTH)
def a_time_in_a_field_or_a_value_gives_the_age(site):
    server = site.server()
    old = [*forms_of_time(30.02), "2020-02-29"]
    kept = [*forms_of_time(29.98), 0, -1, 7, "", "never", 253402300799, "1970-01-01", "2020-01-01 and more"]
    for field in ("--column", "seen at"), ():
        server("FLUSHALL")
        server.many(("HSET", f"s:{i}", "seen at", value) if field else ("SET", f"s:{i}", value)
                    for i, value in enumerate(old + kept))
        server.many([("HSET", "s:other", "x", old[0]), ("RPUSH", "s:list", old[0]), ("SET", "t:0", old[0])])
        before = server.contents()
        words = "--match", "s:*", "--older-than", "30d", "--column-timezone", "+02:00", *field
        assert dry_run(site, server.url, *words)["oldest_overdue"] == "2020-02-28T22:00:00.000Z"
        assert purge(site, server.url, *words) == len(old)
        assert set(before) - names(server) == {b"s:%d" % i for i in range(len(old))}
        assert site.rollback() == (len(old), 0, 0) and server.contents() == before
        assert purge(site, server.url, *words, "--column-type", "milliseconds", "--irreversible") == 1
    server("FLUSHALL")
    server("HSET", "s:hash", "finished", old[0])
    purge(site, server.url, *words, "--column", "finsihed", code=REFUSED)
    assert [each["code"] for each in dry_run(site, server.url, *words, "--column",
                                             "typo")["warnings"]] == ["missing_field"]
    purge(site, server.url, *words, "--idle", "1d", code=INPUT)


@case(REDIS)
def a_key_that_is_used_again_before_its_deletion_stays(site):
    server, young = site.server(), forms_of_time(29.98)
    server.many(("HSET", f"s:{i}", "at", 1600000000) for i in range(len(young) + 1))
    run = site.start("redis", "purge", "--url", server.url, "--match", "s:*", "--older-than", "30d", "--column", "at",
                     "--column-timezone", "+02:00", "--irreversible", "--yes", DROVER_FAULT="erase.read=stop")
    wait_until(lambda: Path(f"/proc/{run.pid}/stat").read_text().rpartition(") ")[2][0] == "T")
    server.many(("HSET", f"s:{i}", "at", value) for i, value in enumerate(young))
    run.send_signal(signal.SIGCONT)
    assert site.finish(run)["items"]["done"] == 1 and server("DBSIZE") == len(young)


@case(REDIS)
def patterns_mean_what_they_mean_to_the_server(site):
    server, dice = site.server(), random.Random(5)
    server.many(("SET", "k" + "".join(dice.choices("ab-]^\\*[", k=dice.randrange(5))), 1) for _ in range(2000))
    for _ in range(40):
        pattern = "k" + "".join(dice.choices([*"ab-]^\\*[?", "[a-b]", "[^a]"], k=dice.randrange(1, 6)))
        left = dry_run(site, server.url, "--all-keys", "--except", pattern)["layout"]["keys"]
        assert server("DBSIZE") - left == len(server("KEYS", pattern)), pattern


@case(REDIS)
def what_could_mean_everything_is_refused(site):
    server = site.server()
    server.many(of_every_type(b"k", 7))
    empty = Path(site.folder, "empty")
    empty.write_text("\n")
    for words, code in ((["--match", "*"], REFUSED), (["--match", "?*", "--no-ttl"], REFUSED), (["--no-ttl"], REFUSED),
                        (["--match", ""], INPUT), (["--match", "k*", "--except", ""], INPUT),
                        (["--keys-from", empty], INPUT), (["--match", '"k*'], INPUT),
                        (["--match", "k*", "--type", "strings"], INPUT), (["--match", "k*", "--idle", "200d"], INPUT),
                        (["--match", "k*", "--idle", "0"], INPUT), (["--match", "k*", "--expire", "0"], INPUT),
                        (["--match", "k*", "--spread", "1h"], USAGE), (["--match", "k*", "--max-items", 6], REFUSED)):
        purge(site, server.url, *words, code=code)
    server("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")
    purge(site, server.url, "--match", "k*", "--idle", "1d", code=INPUT)
    server("ACL", "SETUSER", "limited", "on", ">pw", "~*", "+@all", "-eval")
    limited = server.url.replace("//", "//limited:pw@")
    purge(site, limited, "--match", "k*", "--no-ttl", code=STORE)
    assert "+eval" in site.messages and server("DBSIZE") == 7
    assert purge(site, limited, "--all-keys") == 7 and site.rollback() == (7, 0, 0)


@case(*BOTH)
def conditions_choose_and_looking_leaves_idle_times(site):
    server = site.server()
    for mode in [], ["--irreversible"]:
        server("FLUSHALL")
        server.many(of_every_type(b"k:", 70))
        server.many([("SET", "k:large", "x" * 50000), *(("SET", f"k:{i}", "text") for i in range(0, 70, 7))])
        old, recent = ([b"k:%d" % i for i in range(start, start + 7)] for start in (0, 7))
        age(server, old, 40 * DAY_S)
        age(server, recent, 20 * DAY_S)
        sample = dry_run(site, server.url, "--match", "k:*", "--idle", "30d", "--sample", 9)["sample"]
        assert {row["key"].encode() for row in sample["rows"]} == set(old)
        for words, count in ((["--larger-than", "40KB"], 1), (["--idle", "30d"], 7)):
            assert purge(site, server.url, "--match", "k:*", *words, *mode) == count
        assert min(server.many(("OBJECT", "IDLETIME", key) for key in recent)) >= 20 * DAY_S
        assert purge(site, server.url, "--match", "k:*", "--type", "hash", "--type", "set", *mode) == 18
        assert purge(site, server.url, "--match", "k:*", "--type", "list", *mode) == 9
        assert purge(site, server.url, "--match", "k:*", "--no-ttl", *mode) == 28
        assert names(server) == {b"k:%d" % i for i in range(15, 70, 7)}


@case(*BOTH)
def a_counter_that_was_just_written_is_not_idle(site):
    server = site.server()
    server("ACL", "SETUSER", "limited", "on", ">pw", "~*", "+@all", "-object|refcount")
    limited = server.url.replace("//", "//limited:pw@")
    for url, mode in itertools.product((server.url, limited), ([], ["--irreversible"])):
        server.many([("SET", "k:twin", 5), ("SET", "k:old", "text"), ("SET", "k:changed", "text")])
        age(server, ["k:twin", "k:old", "k:changed"], 40 * DAY_S)
        server("SET", "k:fresh", 5)
        run = site.start("redis", "purge", "--url", url, "--yes", "--match", "k:*", "--idle", "30d", *mode,
                         DROVER_FAULT="erase.before=stop")
        wait_until(lambda: Path(f"/proc/{run.pid}/stat").read_text().split(") ")[1].startswith("T"))
        server("SET", "k:changed", 5)
        run.send_signal(signal.SIGCONT)
        site.finish(run)
        assert names(server) - {b"k:twin"} == {b"k:fresh", b"k:changed"}, (url, mode)


@case(*BOTH)
def conditions_are_checked_again_at_the_deletion(site):
    server = site.server()
    changes = ((["--no-ttl"], ("EXPIRE", "k:0", 9999)), (["--idle", "30d"], ("GET", "k:0")),
               (["--larger-than", "2KB"], ("SET", "k:0", "short")),
               (["--type", "string"], ("SUNIONSTORE", "k:0", "members")))
    for words, change in changes:
        for mode in [], ["--irreversible"], ["--expire", "1h"]:
            server.many([("FLUSHALL",), ("SADD", "members", 1), *(("SET", f"k:{i}", "x" * 3000) for i in range(3))])
            age(server, ["k:0", "k:1", "k:2"], 40 * DAY_S)
            run = site.start("redis", "purge", "--url", server.url, "--yes", "--match", "k:*", *words, *mode,
                             DROVER_FAULT="erase.before=stop")
            wait_until(lambda: Path(f"/proc/{run.pid}/stat").read_text().split(") ")[1].startswith("T"))
            if "--idle" in words and server("OBJECT", "IDLETIME", "k:1") < DAY_S:  # reading has reset it
                wait_until(lambda: server("OBJECT", "IDLETIME", "k:1") > 4)
            server(*change)
            run.send_signal(signal.SIGCONT)
            assert site.finish(run)["items"]["done"] == 2, (words, mode)
            assert server("TTL", "k:0") == -1 or server("TTL", "k:0") > 9000, (words, mode)


@case(*BOTH)
def an_expiry_is_spread_and_taken_back(site):
    server = site.server()
    server.many(of_every_type(b"k:", 700))
    server.many([("SET", "k:soon", 1, "EX", 500), ("SET", "k:big", "x" * 600000)])
    before = server.contents()
    purge(site, server.url, "--match", "k:*", "--expire", "7d", "--batch-max", 100, code=KILLED,
          fault="store.redis.erase.acked@3=kill")
    site.operation = 1
    assert site.run("run", 1)["items"]["done"] == 701
    left = server.many(("TTL", key) for key in before if key != b"k:soon")
    assert 7 * DAY_S - 200 < min(left) and max(left) < 7.7 * DAY_S + 2 and len(set(left)) > 600
    assert purge(site, server.url, "--match", "k:*", "--expire", "7d") == 0, "the next night has nothing to do"
    site.operation = 1
    server.many([("EXPIRE", "k:0", 99), ("DEL", "k:7"), ("HSET", "k:2", "f", "newer")])
    for words in ["--dry-run"], [], []:
        assert site.rollback(*words, code=BLOCKED) == (699, 2, 0)
    after = server.contents()
    assert after.pop(b"k:2") == (b"hash", {b"f": b"newer"}, -1) and after.pop(b"k:0")[2] > 0
    assert after == {key: value for key, value in before.items() if key not in (b"k:0", b"k:2", b"k:7")}
    before = server.contents()
    assert purge(site, server.url, "--match", "k:*", "--expire", "1s", "--spread", "1s") == 701
    wait_until(lambda: not server("KEYS", "*"))
    assert site.rollback() == (701, 0, 0) and server.contents() == before


@case(REDIS)
def a_list_of_keys_is_taken_as_people_save_it(site):
    server = site.server()
    listed = [b"k:%d" % i for i in range(12000)] + [b"with blank", b"\xff\xfe", b" \0\n\"", b"star*"]
    server.many(("SET", key, 1) for key in [*listed, b"starry", b"k:12000"])
    before = server.contents()
    path = Path(site.folder, "keys.txt")
    path.write_bytes(b"\xef\xbb\xbf" + b"\r\n".join([*listed[:-2], rb'" \x00\n\""', b"", b"star*", b"k:1", b"absent"]))
    assert dry_run(site, server.url, "--keys-from", path)["layout"]["keys"] == 12004
    assert purge(site, server.url, "--keys-from", path, "--except", "k:7") == 12003
    assert names(server) == {b"starry", b"k:12000", b"k:7"}
    assert site.rollback() == (12003, 0, 0) and server.contents() == before


@case(REDIS)
def a_user_who_may_only_read_can_try_a_pattern_and_a_list(site):
    server = site.server()
    server.many(("SET", f"k:{i}", 1) for i in range(3))
    server("ACL", "SETUSER", "reader", "on", ">secret", "+@all", "-@write", "~*")
    url = server.url.replace("//", "//reader:secret@")
    path = Path(site.folder, "keys.txt")
    path.write_text("k:0\nk:1\n")
    assert dry_run(site, url, "--match", "k:*")["layout"]["keys"] == 3
    assert dry_run(site, url, "--keys-from", path)["layout"]["keys"] == 2


@case(REDIS)
def a_repeat_supersedes_only_the_same_list(site):
    server = site.server()
    server.many(("SET", f"{prefix}:{i}", 1) for prefix in "ab" for i in range(30))
    for prefix in "ab":
        Path(site.folder, prefix).write_text("".join(f"{prefix}:{i}\n" for i in range(30)))
        purge(site, server.url, "--keys-from", Path(site.folder, prefix), "--batch-max", 10, code=KILLED,
              fault="worker.saved=kill")
    purge(site, server.url, "--keys-from", Path(site.folder, "a"))
    server("SET", "a:29", "new")
    site.run("work")
    assert (names(server), site.run("status", 1)["cause"]) == ({b"a:29"}, "superseded")


@case(REDIS)
def a_count_of_many_keys_is_a_stated_estimate(site):
    server = site.server("enable-debug-command yes")
    server.many([("DEBUG", "POPULATE", 40000, "a"), ("DEBUG", "POPULATE", 60000, "b")])
    assert dry_run(site, server.url, "--match", "a:*")["layout"]["keys"] == 40000
    job = Path(site.folder, "job.json")
    job.write_text(json.dumps({"kind": "redis.purge", "store": server.url, "match": ["a:*"], "irreversible": True}))
    plan = site.run("plan", job, "--save")["layout"]
    assert site.run("run", 1, "--yes")["items"]["done"] == 40000
    assert not plan["exact"] and 30000 < plan["keys"] < 50000 and plan["largest"] == []


@case(*BOTH)
def a_cluster_is_purged_by_pattern_and_by_list(site):
    nodes = site.cluster()[:2]
    send(nodes, [*of_every_type(b"session:", 700), *of_every_type(b"cart:", 70)])
    before = [node.contents() for node in nodes]
    assert dry_run(site, nodes[1].url, "--match", "session:*")["layout"]["keys"] == 700
    assert purge(site, nodes[1].url, "--match", "session:*", "--no-ttl") == 600
    assert site.rollback() == (600, 0, 0) and [node.contents() for node in nodes] == before
    assert purge(site, nodes[0].url, "--match", "session:*", "--expire", "1h") == 700
    assert site.rollback() == (700, 0, 0) and [node.contents() for node in nodes] == before
    path = Path(site.folder, "keys.txt")
    path.write_text("".join(f"cart:{i}\n" for i in range(70)))
    assert purge(site, nodes[0].url, "--keys-from", path) == 70
    assert sum(node("DBSIZE") for node in nodes) == 700


@case(VALKEY)
def a_cluster_may_have_numbered_databases(site):
    if "valkey" not in site.program:
        return purge(site, site.cluster()[0].url + "/1", "--match", "k*", code=INPUT)
    node = site.server("cluster-enabled yes", "cluster-databases 4")
    node("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    wait_until(lambda: node("SET", "k0", 1))
    node.many([("SELECT", 1), *of_every_type(b"k", 14)])
    assert purge(site, node.url + "/1", "--match", "k*") == 14 and node("DBSIZE") == 0
    assert site.rollback() == (14, 0, 0) and node.many([("DBSIZE",), ("SELECT", 0), ("DBSIZE",)])[::2] == [14, 1]


@case(REDIS)
def a_slot_that_moves_is_followed_over_ipv6(site):
    nodes = [site.server("cluster-enabled yes", "bind ::1 127.0.0.1") for _ in range(2)]
    ids = [node("CLUSTER", "MYID") for node in nodes]
    nodes[0]("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    nodes[0]("CLUSTER", "MEET", "::1", nodes[1].port)
    wait_until(lambda: all(b"cluster_state:ok" in node("CLUSTER", "INFO") for node in nodes))
    wait_until(lambda: ids[1] in nodes[0]("CLUSTER", "NODES"))
    nodes[0].many(of_every_type(b"{k}", 14))
    slot, path = nodes[0]("CLUSTER", "KEYSLOT", "k"), Path(site.folder, "keys.txt")
    path.write_text("".join(f"{{k}}{i}\n" for i in range(14)))
    nodes[1]("CLUSTER", "SETSLOT", slot, "IMPORTING", ids[0])
    nodes[0]("CLUSTER", "SETSLOT", slot, "MIGRATING", ids[1])
    nodes[0]("MIGRATE", "::1", nodes[1].port, "", 0, 5000, "KEYS", *names(nodes[0]))
    assert purge(site, f"redis://[::1]:{nodes[0].port}", "--keys-from", path) == 14 and nodes[1]("DBSIZE") == 0


@case(REDIS)
def a_purge_works_over_http(site):
    server = site.server()
    server.many([*of_every_type(b"session:\xff", 70), ("SET", "other", 1)])
    before = server.contents()
    job = {"kind": "redis.purge", "store": server.url, "match": ["session:*"]}
    with job_over_http(Path(site.drover).resolve(), site.folder, job) as (sample, rows):
        assert (len(sample), len(rows), names(server)) == (2, 70, {b"other"})
    assert server.contents() == before


@case(REDIS)
def a_purge_through_sentinel_follows_a_failover(site):
    primary = site.server()
    replica = site.server(f"replicaof 127.0.0.1 {primary.port}")
    primary.many([*of_every_type(b"session:", 700), ("SET", "other", 1)])
    before = primary.contents()
    wait_until(lambda: replica.has_caught_up_with(primary))
    sentinel = site.sentinel(primary)
    wait_until(lambda: sentinel("SENTINEL", "REPLICAS", "stats"))
    url = sentinel.url + "?sentinel=stats"
    site.run("redis", "purge", "--url", url, "--match", "session:*", "--batch-max", 50, "--yes", code=KILLED,
             DROVER_FAULT="store.redis.erase.sent@4=kill")
    wait_until(lambda: replica.has_caught_up_with(primary))
    wait_until(lambda: sentinel("SENTINEL", "FAILOVER", "stats"))
    wait_until(lambda: int(sentinel("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "stats")[1]) == replica.port)
    primary.kill()
    assert site.run("run", 1)["items"]["done"] == 700
    replica.connect()  # a failover closes the connections
    assert names(replica) == {b"other"}
    site.run("rollback", 1, "--yes")
    assert replica.contents() == before


@case(REDIS)
def blanks_in_the_names_of_statistics_are_encoded(site):
    server = site.server()
    key = "stats/{service:7}/cinstance:%s/metric:1/day:20200101"
    server.many(("SET", key % name, 1) for name in ("mobile+app", "mobile app", "mobile"))
    site.purge(server.url, applications=["mobile app"])
    assert names(server) == {(key % "mobile").encode()}


@case(REDIS)
def seven_nights_equal_the_servers_own_deletion(site):
    """An application writes to two servers. On one of them the night's keys go by KEYS and DEL."""
    primary, twin, dice = site.server(), site.server(), random.Random(7)
    replica = site.server(f"replicaof 127.0.0.1 {primary.port}")
    words = "redis", "purge", "--url", primary.url, "--match", "session:*", "--no-ttl", "--batch-max", 50, "--yes"

    def write(commands):
        for server in primary, twin:
            server.many(commands)

    for night in range(1, 8):
        write(list(of_every_type(b"session:%d:" % night, 700)))
        wait_until(lambda: replica.has_caught_up_with(primary))
        due = [key for key in twin("KEYS", "session:*") if twin("TTL", key) == -1]
        twin("DEL", *due)
        if night == 3:
            site.run(*words, code=KILLED, DROVER_FAULT="store.redis.erase.sent@4=kill")
        run = site.start("run", night) if night == 3 else site.start(*words, "--rate", 600 if night == 5 else 0)
        if night == 5:  # the address leads to a replica for a while
            wait_until(lambda: primary("DBSIZE") < twin("DBSIZE") + 500)
            primary("FAILOVER")
            wait_until(lambda: replica.info()["role"] == "master" and primary.has_caught_up_with(replica))
            time.sleep(1)
            replica("FAILOVER")
            wait_until(lambda: primary.info()["role"] == "master")
        while run.poll() is None:
            write([("SET", f"session:live:{dice.randrange(50)}", night, "PXAT", FAR_MS), ("INCR", "visits")])
            time.sleep(0.005)
        assert site.finish(run)["items"]["done"] == len(due)
        assert primary.contents() == twin.contents(), night


@case(REDIS)
def the_size_of_a_policy_s_run_is_what_is_due(site):
    server, file = site.server(), Path(site.folder, "policies.json")
    server.many(("SET", f"page:{n}", n) for n in range(12000))
    file.write_text(json.dumps({"policies": {"p": {"store": server.url, "match": ["job:*"], "approve_above": 1000,
                                                   "schedule": "@daily"}}}))
    for count, code, items in (5, 0, 5), (7, 0, 7), (1500, REFUSED, 0):
        server.many(("SET", f"job:{n}", n) for n in range(count))
        run, = site.run("policy", "run", "p", "--policies", file, code=code)["runs"]
        assert (run["planned"], run["items"]) == (count, items), run


@case(REDIS)
def an_undo_warns_of_keys_that_have_expired(site):
    server = site.server()
    server("SET", "job:lasting", 1, "PXAT", FAR_MS)
    server.many(("SET", key, 1, "EX", 10) for key in ("job:brief", "clock"))
    assert purge(site, server.url, "--match", "job:*") == 2
    wait_until(lambda: not server("EXISTS", "clock"))
    for key in "job:brief", "job:lasting":
        site.run("restore", site.operation, f"key={key}", "--yes", "--quiet")
        assert ("expiry" in site.messages) == (key == "job:brief"), site.messages
    assert site.rollback("--quiet") == (2, 0, 0) and "expiry" in site.messages
    assert names(server) == {b"job:lasting"}


@case(REDIS)
def a_batch_that_is_refused_half_way_is_counted(site):
    server, keys = site.server(), [f"job:{n}" for n in range(900)]
    for words in [], ["--irreversible"]:
        server.many(("SADD", key, 1) for key in keys)
        server("ACL", "SETUSER", "job", "on", ">secret", "+@all", "~*")
        purge(site, server.url.replace("//", "//job:secret@"), "--match", "job:*", "--batch-min", "1000", *words,
              code=KILLED, fault="erase.read=kill")
        server("ACL", "SETUSER", "job", "resetkeys", "%R~*", *(b"~" + key for key in list(server.client.keys())[:-1]))
        site.run("work")
        blocked = site.run("status", "last")
        assert 0 < blocked["items"]["done"] == len(keys) - len(names(server)), (blocked["items"], len(names(server)))
        server("ACL", "SETUSER", "job", "allkeys")
        site.run("quarantine", "retry", blocked["id"])
        site.run("work")
        assert (site.run("status", "last")["items"]["done"], names(server)) == (len(keys), set())


if __name__ == "__main__":
    sys.exit(main())
