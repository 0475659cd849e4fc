#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""Rollbacks on Redis and Valkey after something has changed: memory, limits, passwords, clocks, primaries and slots."""
import contextlib
import glob
import os
import random
import signal
import sys
from pathlib import Path

import paths  # noqa: F401
from frozen import is_frozen
from lost_folder import lose
from pasting import follow_printed_lines
from peak import run_within
from redis_cases import NEWEST, REDIS, VALKEY, case, main
from redis_site import pairs, wait_until
from tcp_proxy import TcpProxy
from harness import BLOCKED, KILLED, returns

TYPES = {"types": ["string", "list", "set", "hash", "zset", "stream"]}
FAR_MS = 4000000000123


def key(name, service=7):
    return f"stats/{{service:{service}}}/metric:{name}/eternity"


def fill(server, count, service=7, *options):
    server.many(("SET", key(i, service), i, *options) for i in range(count))


def noise(count, seed=0):
    return random.Random(seed).randbytes(count)


def fill_big(server, service=7, count=5000):
    """Returns how many keys that makes."""
    def name(kind):
        return key(kind, service)
    server("SET", name("string"), noise(1500000), "PXAT", FAR_MS)
    for i in range(0, count, 500):
        members = [noise(70, k) for k in range(i, i + 500)]
        server("RPUSH", name("list"), *members, "", "same", "same")
        server("SADD", name("set"), *members, i)
        server("HSET", name("hash"), *[word for member in members for word in (member, member[:9])], "", "")
        numbered = list(enumerate(members, i + 1))
        server("ZADD", name("zset"), *[word for k, member in numbered for word in (k / 7, member)], "-inf", "low")
        server.many(("XADD", name("stream"), f"{k}-0", "f", member, "f", "") for k, member in numbered)
    server("XDEL", name("stream"), "7-0", f"{count}-0")
    server("PEXPIREAT", name("hash"), FAR_MS)
    return 6


def causes(site):
    return {line["cause"] for line in site.rejects()}


@case(REDIS)
def a_repeat_leaves_the_keys_of_a_later_purge_alone(site):
    server, other = site.server(), site.server()
    for one in server, other:
        fill(one, 20)
    site.purge(server.url)
    assert site.rollback() == (20, 0, 0)
    site.run("redis", "purge", "--url", server.url.replace("127.0.0.1", "localhost"), "--match", key("1?"), "--yes")
    site.run("redis", "purge", "--url", other.url, "--match", key("?"), "--yes")
    server("DEL", key(3))
    assert site.rollback(code=BLOCKED) == (10, 10, 0) and causes(site) == {"later_operation"} and server("DBSIZE") == 10
    found = site.run("archive", "find", "--key", key(3), "--key", key(13))
    assert returns(found) == {key(3): "unknown", key(13): "unknown"}  # the list has no keys for them
    server("SET", key(13), "newer")
    assert site.rollback("--undo-later", code=BLOCKED) == (19, 1, 0)
    assert returns(site.run("archive", "find", "--key", key(3), "--key", key(13))) == {
        key(3): "back", key(13): "failed"}
    server("DEL", key(13))
    assert site.rollback("--undo-later") == (20, 0, 0)


@case(REDIS)
def printed_lines_work_as_printed(site):
    server, data = site.server(), f"{site.folder}/data"
    fill(server, 20)
    purge = ("redis", "purge", "--url", server.url, "--match", key("1?"), "--allow-scan", "--yes")
    follow_printed_lines("redis.purge", data, purge, server.contents)
    follow_printed_lines("redis.expire", data, (*purge, "--expire", "7d"), server.contents)
    follow_printed_lines("redis.purge-stats", data, ("run", site.job(server.url), "--yes"), server.contents)


# ---- room ----

def purge_and_crowd(site, server, url):
    """Purges 3,000 keys; another service then takes all but a little of the memory."""
    fill(server, 3000)
    site.purge(url)
    fill(server, 3000, 8, "PXAT", FAR_MS)
    server.leave_room(450000)


@case(REDIS, VALKEY)
def a_full_server_loses_no_key_and_the_rest_comes_later(site):
    server = site.server()
    for policy in ("volatile-lru", "volatile-random", "noeviction"):
        server.many([("FLUSHALL",), ("CONFIG", "SET", "maxmemory-policy", policy)])
        purge_and_crowd(site, server, server.url)
        assert site.rollback("--dry-run", code=BLOCKED)[2] > 0 and server("DBSIZE") == 3000
        restored, _, misfits = site.rollback(code=BLOCKED)
        assert misfits > 0 and restored + misfits == 3000 and causes(site) == {"no_room"}
        assert server("DBSIZE") == 3000 + restored and server.info()["evicted_keys"] == "0"
        server.leave_room(4000000)
        assert site.rollback("--dry-run") == site.rollback() == (3000, 0, 0)
        server.leave_room(200000)
        assert site.rollback() == (3000, 0, 0), "keys that are there need no room"
        assert server("DBSIZE") == 6000
        server("CONFIG", "SET", "maxmemory", 0)


@case(REDIS, VALKEY)
def a_full_cache_makes_room_for_the_keys(site):
    server = site.server("maxmemory-policy allkeys-lru")
    purge_and_crowd(site, server, server.url)
    fill(server, 30000, 9)
    server.leave_room(50000)
    assert site.rollback("--dry-run") == site.rollback() == (3000, 0, 0)
    assert int(server.info()["evicted_keys"]) > 0 and server("EXISTS", *map(key, range(2990, 3000))) > 0


@case(REDIS, VALKEY)
def room_is_found_without_info_and_evictions_end_a_blind_rollback(site):
    server = site.server("maxmemory-policy volatile-random")
    server("ACL", "SETUSER", "drover", "on", ">secret", "~*", "+@all", "-info")
    purge_and_crowd(site, server, server.url.replace("//", "//drover:secret@"))
    site.rollback(code=BLOCKED)
    assert server.info()["evicted_keys"] == "0"
    server("ACL", "SETUSER", "drover", "-config")
    server.leave_room(150000)
    evicted = int(server.info()["evicted_keys"])
    assert site.rollback(code=BLOCKED)[2] > 0 and "no_room" in causes(site)
    assert int(server.info()["evicted_keys"]) - evicted < 500


@case(REDIS)
def values_that_compress_well_are_not_underestimated(site):
    server = site.server("maxmemory-policy volatile-lru")
    server.many(("SET", key(i), "0" * 100000) for i in range(30))
    server.many(("RPUSH", key("list"), "0" * 1000) for _ in range(3000))
    site.purge(server.url, layout=TYPES)
    fill(server, 100, 8)
    server.leave_room(1200000)
    assert site.rollback(code=BLOCKED)[2] > 20 and server.info()["evicted_keys"] == "0"
    server.leave_room(20000000)
    assert site.rollback() == (31, 0, 0)
    server.leave_room(400000)
    assert site.rollback() == (31, 0, 0) and server.info()["evicted_keys"] == "0", "reading evicts nothing either"


@case(REDIS)
def a_marked_service_does_not_wait_for_ever_on_a_full_server(site):
    server = site.server()
    fill(server, 10)
    server("SADD", "set_with_services_marked_for_deletion", 7)
    before = server.contents()
    site.operation = site.run("redis", "purge-stats", "--url", server.url, "--marked", "--yes")["id"]
    server("CONFIG", "SET", "maxmemory", 1)
    site.rollback(code=BLOCKED)
    server("CONFIG", "SET", "maxmemory", 0)
    assert site.rollback() == (10, 0, 0) and server.contents() == before


# ---- what comes back ----

@case(REDIS, VALKEY)
def small_keys_of_every_type_come_back_equal_or_are_listed(site):
    server = site.server("hash-max-listpack-entries 4", "set-max-intset-entries 4")
    fill_big(server, count=500)
    server.many([("DEL", key("string")), ("SET", key("a"), 1), ("SET", key("b"), 2),
                 ("XGROUP", "CREATE", key("stream"), "g", 0)])
    before = server.contents()
    site.purge(server.url, layout=TYPES)
    server.many([("SET", key("a"), 1, "PXAT", FAR_MS), ("RPUSH", key("b"), 2),
                 ("CONFIG", "SET", "hash-max-listpack-entries", 999, "hash-max-listpack-value", 999)])
    assert site.rollback("--dry-run", code=BLOCKED) == (5, 2, 0) and server("DBSIZE") == 2
    assert site.rollback(code=BLOCKED) == (5, 2, 0)
    assert sorted(line["key"]["key"] for line in site.rejects()) == [key("a"), key("b")]
    server("DEL", key("a"), key("b"), key("set"))
    assert site.rollback() == (7, 0, 0) and server.contents() == before


@case(VALKEY, long=[VALKEY])
def a_payload_of_a_newer_server_is_a_misfit(site):
    new = site.server()
    site.program = "redis-server"
    old = site.server()
    new.many([("HSET", key("small"), "a", 1), ("SET", key("big"), noise(300000))])
    site.purge(new.url, layout=TYPES)
    for words in (["--dry-run"], []):
        assert site.rollback("--url", old.url, "--same-database", *words, code=BLOCKED) == (1, 0, 1)
    assert causes(site) == {"refused"} and old("GET", key("big")) == noise(300000)


@case(REDIS)
def the_clock_of_the_server_decides_what_has_expired(site):
    server = site.server()
    server("SET", key("lasting"), 1, "EX", 3600)
    before = server.contents()
    site.purge(server.url)
    library = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    assert library, "libfaketime is not installed"
    assert site.rollback(LD_PRELOAD=library[0], FAKETIME="+1d", FAKETIME_DONT_FAKE_MONOTONIC="1", NO_FAKE_STAT="1",
                         FAKETIME_FORCE_MONOTONIC_FIX="0") == (1, 0, 0)
    assert server.contents() == before


@case(REDIS)
def the_plan_refuses_a_server_that_could_not_take_the_keys_back(site):
    for hidden, more in ((["RESTORE"], {"layout": TYPES}), (["SET"], {}), (["EVAL", "MULTI"], {})):
        server = site.server(*[f'rename-command {command} ""' for command in hidden])
        server("INCR", key(1))
        site.purge(server.url, code=5, **more)
        assert server("DBSIZE") == 1
        site.purge(server.url, irreversible=True, **more)
        assert server("DBSIZE") == 0


# ---- big keys ----

@case(REDIS, VALKEY)
def big_keys_travel_in_pieces(site):
    server = site.server()
    count = fill_big(server)
    before, stream = server.contents(), pairs(server("XINFO", "STREAM", key("stream")))
    server("CONFIG", "RESETSTAT")
    site.purge(server.url, layout=TYPES)
    assert site.rollback("--dry-run") == (count, 0, 0) and server("DBSIZE") == 0
    assert site.rollback() == (count, 0, 0)
    assert site.rollback() == (count, 0, 0)
    used = server.info()
    assert all(used[name].startswith("calls=1,") for name in ("cmdstat_dump", "cmdstat_restore")), "the plan's trials"
    assert server.contents() == before
    now = pairs(server("XINFO", "STREAM", key("stream")))
    assert all(now[name] == stream[name] for name in (b"last-generated-id", b"entries-added", b"max-deleted-entry-id"))
    server.many([("LSET", key("list"), 4000, "other"), ("SETRANGE", key("string"), 1400000, "other"),
                 ("PERSIST", key("hash"))])
    assert site.rollback(code=BLOCKED) == (count - 3, 3, 0) and server("LINDEX", key("list"), 4000) == b"other"


@case(NEWEST, long=[NEWEST])
def a_big_stream_keeps_its_settings_and_producers(site):
    server = site.server()
    names = key("plain"), key("configured"), key("produced")
    for name in names:
        server.many(("XADD", name, f"{k}-0", "f", noise(300, k)) for k in range(1, 5000))
    server("XCFGSET", key("configured"), "IDMP-DURATION", 5000, "IDMP-MAXSIZE", 7)
    added = "XADD", key("produced"), "IDMP", "producer", "message", "*", "f", "v"
    entry = server(*added)

    def describe():
        return [{field: value for field, value in pairs(server("XINFO", "STREAM", name)).items()
                 if not field.startswith(b"radix")} for name in names]

    before = describe()
    site.purge(server.url, layout=TYPES)
    assert site.rollback() == (3, 0, 0) and describe() == before
    assert server(*added) == entry
    assert server.info()["cmdstat_xsetid"].startswith("calls=1,"), "the plain stream travels in pieces"


@case(REDIS)
def a_big_string_among_counters_is_not_read_whole(site):
    server = site.server()
    fill(server, 50)
    server("SET", key("big"), noise(3000000))
    before = server.contents()
    server.many([("CONFIG", "SET", "slowlog-log-slower-than", 0), ("CONFIG", "SET", "slowlog-max-len", 10000)])
    server("SLOWLOG", "RESET")  # on a busy machine it has the GET of contents()
    site.purge(server.url)
    assert site.rollback() == (51, 0, 0)
    commands = {entry[3][0] for entry in server("SLOWLOG", "GET", -1) if key("big").encode() in entry[3]}
    assert b"GETRANGE" in commands and not commands & {b"MGET", b"GET", b"SET", b"EVAL"}, commands
    assert server.contents() == before


@case(VALKEY, long=[VALKEY])
def the_fields_of_a_big_hash_keep_their_expiries(site):
    server = site.server()
    server.many(("HSET", key("hash"), i, noise(100, i)) for i in range(4000))
    server("HPEXPIREAT", key("hash"), FAR_MS, "FIELDS", 2, 5, 3000)
    site.purge(server.url, layout=TYPES)
    assert site.rollback() == (1, 0, 0)
    assert server("HPEXPIRETIME", key("hash"), "FIELDS", 3, 5, 6, 3000) == [FAR_MS, -1, FAR_MS]


@case(VALKEY, long=[VALKEY])
def fields_that_have_expired_since_are_not_a_conflict(site):
    server = site.server()
    sizes = 3, 4, 600, 1500, 3000, 9000
    for size in sizes:
        server.many(("HSET", key(size), i, noise(100, i)) for i in range(size))
    server.many(("HPEXPIRE", key(size), 1500, "FIELDS", 1, 1) for size in sizes)
    site.purge(server.url, layout=TYPES)
    assert site.rollback() == (6, 0, 0)
    wait_until(lambda: all(server("HLEN", key(size)) == size - 1 for size in sizes))
    server("HDEL", key(4), 2)
    assert site.rollback(code=BLOCKED) == (5, 1, 0), site.rejects()


@case(REDIS)
def a_restore_that_dies_leaves_no_half_key(site):
    server = site.server()
    server.many(("RPUSH", key("list"), noise(100, i)) for i in range(6000))
    before = server.contents()
    site.purge(server.url, layout=TYPES)
    for fault in ("store.redis.restore.sent@3=kill", "store.redis.restore.built=kill"):
        site.rollback(code=KILLED, DROVER_FAULT=fault)
        assert not server("EXISTS", key("list"))
        assert [server("PTTL", name) > 0 for name in server.client.keys()] == [True]
    assert site.rollback(DROVER_FAULT="store.redis.restore.sent@2=error") == (1, 0, 0) and server.contents() == before


@case(REDIS)
def a_key_bigger_than_drovers_memory_comes_back(site):
    server = site.server()
    for i in range(80):
        server("RPUSH", key("list"), *[noise(10000, 100 * i + k) for k in range(100)])
    before = server.contents()
    run_within(64, [site.drover, "run", site.job(server.url, layout=TYPES), "--yes", "--quiet"], env=site.environment)
    assert server("DBSIZE") == 0
    run_within(64, [site.drover, "rollback", "1", "--yes", "--quiet"], env=site.environment)
    assert server.contents() == before


@case(REDIS)
def parts_survive_a_kill_and_a_damaged_one_costs_only_its_key(site):
    server = site.server()
    server.many([("SET", key("big"), noise(10000000)), ("SET", key("small"), 1)])
    before = server.contents()
    site.purge(server.url, code=KILLED, fault="erase.part@2=kill")
    site.operation = 1
    assert server.contents() == before
    assert site.run("run", 1, "--yes")["items"]["done"] == 2 and server("DBSIZE") == 0
    assert site.rollback() == (2, 0, 0) and server.contents() == before
    server("FLUSHALL")
    segment = max(Path(site.folder, "data").rglob("*.dra"), key=lambda path: path.stat().st_size)
    with open(segment, "r+b") as file:
        file.seek(-4000000, os.SEEK_END)
        file.write(b"damage")
    assert site.rollback(code=BLOCKED) == (1, 0, 0) and server.client.keys() == {key("small").encode()}
    assert [(line["cause"], line["key"]) for line in site.rejects()] == [("damaged", {"key": key("big")})]


@case(REDIS)
def a_big_key_that_changes_before_its_deletion_is_archived_again(site):
    server = site.server()
    server.many(("HSET", key("hash"), i, noise(100, i)) for i in range(4000))
    compared = "store.redis.erase.compared"
    for is_full, point in ((False, "erase.archived"), (False, compared), (True, compared)):
        run = site.start("run", site.job(server.url, layout=TYPES), "--yes", DROVER_FAULT=f"{point}=stop")
        wait_until(lambda: is_frozen(run))
        server("HSET", key("hash"), 7, f"{point}.{is_full}")
        changed = server.contents()
        server("CONFIG", "SET", "maxmemory", int(is_full))
        run.send_signal(signal.SIGCONT)
        site.operation = site.finish(run)["id"]
        assert server("DBSIZE") == 0
        server("CONFIG", "SET", "maxmemory", 0)
        assert site.rollback()[1:] == (0, 0) and server.contents() == changed


@case(REDIS)
def a_key_beyond_the_limits_of_the_server_stays_or_is_a_misfit(site):
    server = site.server()
    server.many([("SET", key("string"), noise(1500000)), ("RPUSH", key("list"), "a", noise(1500000))])
    server("SET", key("small"), 1)
    before = server.contents()
    for setting in ("proto-max-bulk-len", "client-query-buffer-limit"):
        server("CONFIG", "SET", setting, "1mb")
        site.purge(server.url, code=BLOCKED, layout={"types": ["list"]})
        assert setting in site.messages and key("list") in site.messages and server.contents() == before
        site.run("stop", site.operation)
        server("CONFIG", "SET", setting, "512mb")
    site.purge(server.url, layout=TYPES)
    server.many([("CONFIG", "SET", "proto-max-bulk-len", "1mb"), ("ACL", "SETUSER", "default", "-config")])
    assert site.rollback(code=BLOCKED) == (1, 0, 2) and causes(site) == {"refused"} and server("DBSIZE") == 1
    server.many([("ACL", "SETUSER", "default", "+config"), ("CONFIG", "SET", "proto-max-bulk-len", "512mb")])
    assert site.rollback() == (3, 0, 0) and server.contents() == before


@case(REDIS)
def a_user_without_the_rights_for_pieces_takes_big_keys_whole(site):
    server = site.server()
    count = fill_big(server)
    before = server.contents()
    server("ACL", "SETUSER", "default", "-renamenx")
    site.purge(server.url, layout=TYPES)
    server.many([("CONFIG", "SET", "client-query-buffer-limit", "1mb"), ("ACL", "SETUSER", "default", "-config")])
    assert site.rollback(code=BLOCKED) == (count - 1, 0, 1)
    server.many([("ACL", "SETUSER", "default", "+config"), ("CONFIG", "SET", "client-query-buffer-limit", "1gb")])
    assert site.rollback() == (count, 0, 0) and server.contents() == before


# ---- a lost data folder ----

@case(REDIS)
def an_imported_purge_brings_back_keys_and_marks(site):
    server = site.server()
    fill(server, 300)
    count = 300 + fill_big(server)
    server("SADD", "set_with_services_marked_for_deletion", 7)
    whole = server.contents()
    server("CONFIG", "SET", "requirepass", "hush")
    url = server.url.replace("//", "//:hush@")
    for lists_steps in True, False:
        job = site.job(url, layout=TYPES)
        Path(job).write_text(Path(job).read_text().replace('"services": ["7"]', '"marked": true'))
        site.operation = site.run("run", job, "--yes")["id"]
        assert server("DBSIZE") == 0
        archive, = site.run("archive", "import", lose(f"{site.folder}/data", lists_steps))["archives"]
        assert (archive["items"], [warning["code"] for warning in archive["warnings"]]) == (count, ["no_password"])
        site.rollback(code=5)
        assert site.rollback("--url", url) == (count, 0, 0) and server.contents() == whole
        lose(f"{site.folder}/data")


# ---- addresses ----

@case(REDIS)
def a_new_password_comes_from_the_variable_or_a_new_url(site):
    server = site.server()
    fill(server, 20)
    server("CONFIG", "SET", "requirepass", "first")
    site.purge(server.url + "?password_env=CACHE_PASSWORD", code=4)
    site.environment["CACHE_PASSWORD"] = "first"
    site.purge(server.url + "?password_env=CACHE_PASSWORD")
    assert not any(b":first@" in path.read_bytes() for path in Path(site.folder, "data").glob("queue*"))
    server("CONFIG", "SET", "requirepass", "second")
    site.rollback(code=BLOCKED)
    assert site.rollback(CACHE_PASSWORD="second") == (20, 0, 0)
    server.many([("FLUSHALL",), ("CONFIG", "SET", "requirepass", "third")])
    assert site.rollback("--url", server.url.replace("//", "//:third@")) == (20, 0, 0) and server("DBSIZE") == 20


@case(REDIS, VALKEY)
def a_new_url_must_lead_to_the_same_database(site):
    server, replica, stranger = site.server(), site.server(), site.server()
    replica("REPLICAOF", "127.0.0.1", server.port)
    wait_until(lambda: replica.has_caught_up_with(server))
    fill(server, 20)
    site.purge(server.url)
    site.rollback("--url", stranger.url, code=3)
    site.rollback("--url", server.url + "/1", code=3)
    wait_until(lambda: replica.has_caught_up_with(server))
    server.kill()
    replica("REPLICAOF", "NO", "ONE")
    assert site.rollback("--url", replica.url) == (20, 0, 0) and replica("DBSIZE") == 20 and stranger("DBSIZE") == 0


@case(REDIS)
def another_server_behind_a_tunnel_gets_no_keys(site):
    server, stranger = site.server(), site.server()
    fill(server, 20)
    with contextlib.closing(TcpProxy(server.port)) as tunnel:
        site.purge(f"redis://127.0.0.1:{tunnel.port}")
        tunnel.target = ("127.0.0.1", stranger.port)
        site.rollback(code=BLOCKED)
        tunnel.target = ("127.0.0.1", server.port)
        assert site.rollback() == (20, 0, 0) and server("DBSIZE") == 20 and stranger("DBSIZE") == 0


def roll_back_across(site, server, disturb):
    """Calls `disturb` when a part of the keys is back."""
    run = site.start("rollback", site.operation, "--yes", DROVER_FAULT="restore.after=stop")
    wait_until(lambda: is_frozen(run))
    assert server("DBSIZE") > 0
    disturb()
    run.send_signal(signal.SIGCONT)
    site.finish(run)


@case(REDIS)
def a_restart_that_loses_restored_keys_is_noticed(site):
    server = site.server()
    fill(server, 300)
    site.purge(server.url, tuning={"batch_items_max": 100})
    roll_back_across(site, server, lambda: (server.kill(), server.start()))
    assert server("DBSIZE") == 300


@case(REDIS, VALKEY)
def other_sentinels_lead_to_the_new_primary(site):
    primary, replica = site.server(), site.server()
    replica("REPLICAOF", "127.0.0.1", primary.port)
    wait_until(lambda: replica.has_caught_up_with(primary))
    first, second = (site.sentinel(primary, "requirepass word") for _ in range(2))
    first("AUTH", "word")
    second("AUTH", "word")
    wait_until(lambda: first("SENTINEL", "SENTINELS", "stats"))
    fill(primary, 50)
    site.environment["SENTINEL_WORD"] = "word"
    site.purge(first.url + "?sentinel=stats&sentinel_password_env=SENTINEL_WORD")
    wait_until(lambda: replica.has_caught_up_with(primary))
    first.kill()
    wait_until(lambda: second("SENTINEL", "FAILOVER", "stats"))
    wait_until(lambda: int(second("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "stats")[1]) == replica.port)
    primary.kill()
    assert site.rollback() == (50, 0, 0)
    replica.connect()  # a failover closes the connections
    assert replica("DBSIZE") == 50


def service_on(node, first_slot, last_slot):
    return next(s for s in range(100) if first_slot <= node("CLUSTER", "KEYSLOT", key(0, s)) <= last_slot)


@case(REDIS, VALKEY)
def a_cluster_is_found_after_its_named_node_is_gone(site):
    named, other, heir = site.cluster()
    near, far = service_on(named, 0, 8191), service_on(named, 8192, 16383)
    fill(named, 300, near)
    named("SET", key("big", near), noise(300000))
    fill(other, 300, far)
    before = named.contents(), other.contents()
    site.purge(named.url, services=[str(near), str(far)])
    wait_until(lambda: heir.has_caught_up_with(named))
    named.kill()
    heir("CLUSTER", "FAILOVER", "TAKEOVER")
    wait_until(lambda: heir.port in [slots[2][1] for slots in other("CLUSTER", "SLOTS")])
    assert site.rollback("--dry-run") == site.rollback() == (601, 0, 0)
    assert (heir.contents(), other.contents()) == before


@case(REDIS, VALKEY)
def room_is_checked_where_a_slot_is_moving_and_has_moved(site):
    source, target, _ = site.cluster()
    service = service_on(source, 0, 8191)
    slot = source("CLUSTER", "KEYSLOT", key(0, service))
    fill(source, 3000, service)
    before = source.contents()
    site.purge(source.url, services=[str(service)])
    fill(target, 1000, service_on(source, 8192, 16383))
    others = target.contents()
    target("CONFIG", "SET", "maxmemory-policy", "volatile-lru")
    target("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id)
    source("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id)
    target.leave_room(450000)
    assert site.rollback(code=BLOCKED)[2] > 0 and target.info()["evicted_keys"] == "0"
    for node in (target, source):
        node("CLUSTER", "SETSLOT", slot, "NODE", target.id)
    target("CONFIG", "SET", "maxmemory", 0)
    assert site.rollback() == (3000, 0, 0) and target.contents() == {**before, **others}


@case(REDIS)
def a_failover_of_a_cluster_that_loses_restored_keys_is_noticed(site):
    primary, other, heir = site.cluster()
    service = service_on(primary, 0, 8191)
    fill(primary, 300, service)
    site.purge(other.url + "?max_lag_bytes=0", services=[str(service)], tuning={"batch_items_max": 100})
    wait_until(lambda: heir.has_caught_up_with(primary))
    heir("CONFIG", "SET", "masterauth", "wrong")
    heir("CLIENT", "KILL", "TYPE", "master")
    primary("ACL", "SETUSER", "default", "-psync", "-sync")
    primary("CLIENT", "KILL", "TYPE", "replica")

    def fail_over():
        assert heir("DBSIZE") == 0
        primary.kill()
        heir("CLUSTER", "FAILOVER", "TAKEOVER")
        wait_until(lambda: heir.port in [slots[2][1] for slots in other("CLUSTER", "SLOTS")])
    roll_back_across(site, primary, fail_over)
    assert heir("DBSIZE") == 300


if __name__ == "__main__":
    sys.exit(main())
