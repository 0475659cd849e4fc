#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Whoever does what a refusal of a MongoDB job says gets a plan. See support/advice.py."""
import sys

import paths  # noqa: F401
from advice import LEAVE_OUT, Advice, dry_runs, error_of, follow_all, follow_to_command
from harness import same
from test_mongodb_purge import date, run_cases

LOGS = "--url $URL --database app --collection logs"
PURGE, DROP, MASK = f"mongodb purge {LOGS}", f"mongodb drop {LOGS}", f"mongodb mask {LOGS} --mask n=null"
BY_AGE = "--older-than 30d --column at"
EVERY_DOCUMENT = '{"_id": {"$exists": true}}'

TABLE = [
    Advice("jobs/mongodb/drop/request.c", "filter", f"{DROP} --filter {{}}", LEAVE_OUT),
    Advice("jobs/mongodb/drop/request.c", "filter", f"{PURGE} {BY_AGE} --filter {{}}", LEAVE_OUT),
    Advice("jobs/mongodb/drop/request.c", "filter", f"{PURGE} --tenant n=1 --filter {{}}", LEAVE_OUT),
    Advice("jobs/mongodb/drop/request.c", "whole_collection", f"{MASK} --filter {{}}",
           also=f"--filter '{EVERY_DOCUMENT}'", without="--filter"),
    Advice("jobs/mongodb/drop/request.c", "whole_collection", MASK, also=f"--filter '{EVERY_DOCUMENT}'"),
    Advice("engine/plan/guard.c", "whole_collection", f"{PURGE} --filter '{EVERY_DOCUMENT}'"),
    Advice("jobs/mongodb/drop/plan.c", "allow_scan", f"{PURGE} --filter '{{n: 1}}'"),
    Advice("jobs/mongodb/drop/plan.c", "allow_scan", f"{DROP} --filter '{{n: 1}}'"),
    Advice("jobs/mongodb/drop/plan.c", "temp_index", f"{PURGE} --filter '{{n: 1}}'"),
    Advice("jobs/mongodb/drop/plan.c", "allow_scan", f"{PURGE} --temp-index --filter '{{$or: [{{n: 1}}, {{m: 1}}]}}'"),
    Advice("adapters/mongodb/survey/select_newest.c", "allow_scan",
           f"{PURGE} --keep-newest 1 --newest-by at --newest-per n"),
    Advice("adapters/mongodb/survey/select_age.c", "filter", f"{PURGE} --older-than 30d --column n", "{_id: 1}",
           without="--older-than --column"),
]


def advice_leads_on(site):
    site.fill("logs", [{"_id": n, "n": n % 5000, "at": date(n / 100)} for n in range(30000)], "at")
    run = dry_runs(site.drover.folder / "data")
    follow_all("mongodb", run, TABLE, URL=site.servers.url)
    for command in PURGE, f"{PURGE} --filter {{}}":
        follow_to_command(run, command, DROP, URL=site.servers.url)


def one_refusal_names_every_collection(site):
    for name in "abc":
        site.fill(f"logs_{name}", [{"tenant": n} for n in range(50)])
    refused = dry_runs(site.drover.folder / "data")(site.words("--tenant", "tenant=1"))
    refusal, = error_of(refused)["refusals"]
    texts = [refusal["message"], *refusal["others"]]
    same([f"logs_{name}" in text for name, text in zip("abc", texts)], [True] * 3)


sys.exit(run_cases([advice_leads_on, one_refusal_names_every_collection]))
