#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Whoever does what a refusal of a purge in a bucket says gets a plan. See support/advice.py."""
import os
import sys

import paths  # noqa: F401
from advice import Advice, dry_runs, follow_all
from harness import finish, scratch_folder, skip_suite_if
from s3_client import s3_server, send, why_no_bucket

PURGE = "s3 purge --url s3://files"

TABLE = [
    Advice("adapters/s3/description/purge.c", "whole_collection", PURGE),
    Advice("adapters/s3/description/purge.c", "prefixes", PURGE, "a/"),
    Advice("adapters/s3/description/purge.c", "keys", PURGE, "a/1"),
    Advice("adapters/s3/description/purge.c", "older_than", PURGE, "30d"),
]

skip_suite_if(why_no_bucket(), "S3", len(TABLE))
with scratch_folder() as folder, s3_server(f"{folder}/s3", "files") as settings:
    os.environ.update(settings)
    for key in "a/1", "b/1":
        send("PUT", f"/files/{key}", b"x")
    follow_all("s3", dry_runs(f"{folder}/data"), TABLE)
sys.exit(finish())
