#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Whoever does what a refusal of a Qdrant job says gets a plan. See support/advice.py."""
import json
import sys

import paths  # noqa: F401
from advice import AS_PRINTED, Advice, dry_runs, follow_all
from qdrant_cases import KEY, Site, case, main

EVERY_POINT = json.dumps({"must": [{"key": "n", "range": {"gte": 0}}]})
PURGE, RESHARD = "qdrant purge --url $URL --collection", "qdrant reshard --url $URL --collection small --shards 3"

TABLE = [
    Advice("engine/plan/guard.c", "whole_collection", f"{PURGE} small --filter '{EVERY_POINT}'"),
    Advice("adapters/qdrant/description/purge.c", "older_than.type", f"{PURGE} small --older-than 9d --column n",
           "seconds"),
    Advice("jobs/qdrant/reshard/survey.c", "alias", RESHARD, "live"),
    Advice("jobs/qdrant/reshard/survey.c", "hold_s", RESHARD, AS_PRINTED),
    Advice("jobs/qdrant/reshard/survey.c", "shard_key_field", f"{RESHARD} --alias live --shard-key-field tenat",
           "tenant"),
]


@case
def advice_leads_on(s):
    s.create(name="small")
    follow_all("qdrant", dry_runs(s.data, QDRANT_API_KEY=KEY), TABLE, URL=s.server.url)


sys.exit(main(Site))
