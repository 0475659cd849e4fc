#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan long
"""Legal holds in Redis. usage: test_legal_holds_redis.py BUILD [--long] [NAME...]"""
import pathlib
import sys

import paths  # noqa: F401
from redis_cases import REDIS, case, main
from harness import BLOCKED, KILLED, REFUSED, UNHEALTHY, run_drover


def hold(site, name, url, *words):
    return site.run("legal-hold", "add", name, "--url", url, "--note", "case 17", *words)["items"]


@case(REDIS)
def held_keys_are_neither_deleted_nor_given_an_expiry(site):
    server = site.server()
    server.many(("SET", f"user:{n}:name", n) for n in range(100))
    server.many(("HSET", f"user:{n}:cart", "a", n) for n in range(100))
    server("SET", b"user:42:\0\xff", 1)
    assert hold(site, "one", server.url, "--match", "user:42:*", "--key", "user:7:cart") == 4
    assert hold(site, "two", server.url.replace("127.0.0.1", "localhost"), "--match", "user:[1-2]:nam?") == 2
    assert hold(site, "other-database", server.url + "/1") == 0
    held = {key: value for key, value in server.contents().items()
            if key.startswith(b"user:42:") or key in (b"user:7:cart", b"user:1:name", b"user:2:name")}
    purge = "redis", "purge", "--url", server.url, "--match", "user:*", "--allow-scan", "--yes"
    plan = site.run(*purge, "--dry-run")
    assert (plan["estimated"], plan["held"]) == (195, 6), plan
    site.run(*purge, "--expire", "1d")
    assert {key: value for key, value in server.contents().items() if value[2] == -1} == held
    items = site.run(*purge)["items"]
    assert (items["done"], items["held"], items["late"]) == (195, 6, 0), items
    assert server.contents() == held
    pathlib.Path(site.folder, "keys").write_text("user:7:cart\nuser:1:name\nuser:3:name\n")
    server("SET", "user:3:name", 1)
    site.run("redis", "purge", "--url", server.url, "--keys-from", f"{site.folder}/keys", "--irreversible", "--yes")
    assert server.contents() == held


@case(REDIS)
def another_installation_is_refused_until_the_release(site):
    server = site.server()
    server.many(("SET", f"user:{n}", n) for n in range(5))
    hold(site, "one", server.url, "--key", "user:1")
    purge = "redis", "purge", "--url", server.url, "--match", "user:*", "--allow-scan", "--yes"
    run_drover(f"{site.folder}/other", *purge, code=REFUSED)
    site.run("legal-hold", "release", "one")
    run_drover(f"{site.folder}/other", *purge)
    assert server("DBSIZE") == 0


@case(REDIS)
def held_statistics_stay(site):
    server = site.server()
    keys = [f"stats/{{service:7}}/metric:{n}/eternity" for n in range(20)]
    server.many(("SET", key, 1) for key in keys)
    assert hold(site, "metric", server.url, "--match", "stats/*/metric:3/*") == 1
    assert site.purge(server.url)["items"]["held"] == 1
    assert list(server.contents()) == [keys[3].encode()]


@case(REDIS)
def a_rollback_overwrites_no_held_key(site):
    server = site.server()
    keys = [f"stats/{{service:7}}/metric:{n}/eternity" for n in range(3)]
    server.many(("SET", key, 1) for key in keys)
    site.purge(server.url, overwrite=True)
    server("SET", keys[1], 2)
    hold(site, "metric", server.url, "--key", keys[1])
    assert site.rollback(code=BLOCKED) == (2, 1, 0)
    assert [server("GET", key) for key in keys] == [b"1", b"2", b"1"]
    site.run("legal-hold", "release", "metric", "--note", "settled")
    site.rollback()
    assert server("GET", keys[1]) == b"1"


def shrunken(site, code=UNHEALTHY):
    report = site.run("health", code=code)
    assert report["checks"]["uncounted_holds"]["count"] == 0, report
    return {one["hold"]: (one["most"], one["now"]) for issue in report["issues"] for one in issue["details"]
            if issue["type"] == "shrunken_holds"}


@case(REDIS)
def each_key_of_a_cluster_counts_once(site):
    first, second, _ = site.cluster()
    for node, tag in ((first, "b"), (second, "a")):
        node.many(("SET", f"user:{{{tag}}}:{n}", n) for n in range(1500))
    assert hold(site, "all", first.url, "--match", "user:*") == 3000
    keys = "user:{a}:1", "user:{b}:1", "user:{b}:1", "missing"
    assert hold(site, "some", first.url, *(word for key in keys for word in ("--key", key))) == 2
    assert shrunken(site, code=0) == {}
    second("DEL", "user:{a}:1")
    assert shrunken(site) == {"all": (3000, 2999), "some": (2, 1)}


@case(REDIS)
def keys_that_expire_are_warned_of_and_left_to_health(site):
    def warnings(name, *words):
        return site.run("legal-hold", "add", name, "--url", server.url, "--note", "case 17", *words)["warnings"]

    server = site.server("maxmemory 1gb", "maxmemory-policy volatile-lru")
    server.many(("SET", f"{kind}:{n}", n) for kind in ("user", "session", "junk") for n in range(10))
    server("EXPIRE", "session:1", 10**6)
    assert (len(warnings("users", "--match", "user:*")), len(warnings("sessions", "--match", "session:*"))) == (0, 1)
    site.run("redis", "purge", "--url", server.url, "--match", "junk:*", "--allow-scan", "--yes", code=KILLED,
             DROVER_FAULT="erase.before=kill")
    server("DEL", "session:1", "user:1")
    site.run("run", 1, "--yes", code=BLOCKED)
    server("SET", "user:1", 1)
    site.run("quarantine", "retry", 1)
    assert site.run("run", 1, "--yes")["status"] == "done"
    assert shrunken(site) == {"sessions": (10, 9)}
    server("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    assert "maxmemory-policy" in warnings("one", "--key", "user:2")[0]


sys.exit(main())
