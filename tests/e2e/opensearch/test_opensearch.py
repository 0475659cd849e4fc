#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long='--long ^opensearch\s' long='--long ^opensearch-2' long='--long ^elasticsearch'
"""Purges on a real search server: test_opensearch.py BUILD [--long] [NAME...]

The cases are in the files *_cases.py, and share one server. A case's name is "FLAVOUR FUNCTION". Without --long, the
only flavour is opensearch. The others are opensearch-2 and elasticsearch."""
import contextlib
import sys

import paths  # noqa: F401
import advice_cases  # noqa: F401
import drift_cases  # noqa: F401
import hosted_cases  # noqa: F401
import judge_cases  # noqa: F401
import lifecycle_cases  # noqa: F401
import login_cases  # noqa: F401
import pasted_cases  # noqa: F401
import product_cases  # noqa: F401
import selection_cases  # noqa: F401
import stage_cases  # noqa: F401
import stream_cases  # noqa: F401
import trouble_cases  # noqa: F401
import undo_cases  # noqa: F401
import unverified_cases  # noqa: F401
from harness import IS_LONG, attempt, choose, finish, run_in, scratch_folder, skip
from opensearch_server import cluster, for_searchable_snapshots, why_missing
from search_site import FLAVOURS, Site, cases

for flavour in FLAVOURS if IS_LONG else FLAVOURS[:1]:
    chosen = choose({f"{flavour} {function.__name__}": function for function in cases[flavour]})
    if chosen and why_missing(flavour):
        skip(f"{len(chosen)} cases on {flavour}", why_missing(flavour), len(chosen))
    elif chosen:
        with scratch_folder() as folder, cluster(flavour, settings=for_searchable_snapshots(flavour)) as (server,):
            for name, function in chosen.items():
                attempt(name, lambda: run_in(contextlib.closing(Site(server, folder, function.__name__)), function))
sys.exit(finish())
