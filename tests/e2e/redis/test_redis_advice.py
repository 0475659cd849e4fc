#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Whoever does what a refusal of a Redis job says gets a plan. See support/advice.py."""
import sys

import paths  # noqa: F401
from advice import LEAVE_OUT, Advice, dry_runs, follow_all
from redis_cases import REDIS, case, main

PURGE, STATS = "redis purge --url $URL", "redis purge-stats --url $URL/1 --service 7"
BY_AGE = f"{PURGE} --match 'user:*' --older-than 30d --column n"
MINUTES = f"{STATS} --application a --metric 1 --from 2020-01-01T10:00:10Z --to 2020-01-01T10:00:20Z"

TABLE = [
    Advice("jobs/redis/purge/request.c", "all_keys", PURGE),
    Advice("jobs/redis/purge/request.c", "match", PURGE, "user:1*"),
    Advice("jobs/redis/purge/request.c", "all_keys", f"{PURGE} --match '*'"),
    Advice("jobs/redis/purge/plan.c", "whole_collection", f"{PURGE} --match 'user:*'"),
    Advice("adapters/redis/age.c", "older_than.type", BY_AGE, "seconds"),
    Advice("adapters/redis/age.c", "older_than.column", BY_AGE, "seen"),
    Advice("jobs/redis/stats/plan.c", "allow_scan", STATS),
    Advice("jobs/redis/stats/plan.c", "overlapping", MINUTES),
    Advice("jobs/redis/stats/request.c", "marked", f"{STATS} --marked", LEAVE_OUT),
    Advice("jobs/redis/purge/kind.c", "--expire", f"{PURGE} --match 'user:1*' --spread 1h", "1d"),
]


@case(REDIS)
def advice_leads_on(site):
    server = site.server()
    server.many(("SET", key, 1) for key in ("user:0", *range(99)))
    site.run("redis", "purge", "--url", server.url, "--match", "user:*", "--yes")  # it has taken few keys before
    server("FLUSHALL")
    server.many(("HSET", f"user:{n}", "n", n + 1, "seen", 1600000000 + n) for n in range(2000))
    server("SELECT", 1)
    server("SADD", "set_with_services_marked_for_deletion", "8")
    follow_all("redis", dry_runs(f"{site.folder}/data"), TABLE, URL=server.url)


sys.exit(main())
