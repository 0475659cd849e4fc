#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan
"""The case of test_drafts.py that needs MongoDB: test_mongodb_drafts.py [BUILD]"""
import sys

import paths  # noqa: F401
from test_drafts import on_mongodb
from mongo_set import ReplicaSet, find_mongod
from harness import attempt, finish, scratch_folder, skip_suite_if

skip_suite_if(not find_mongod() and "it is not installed", "drafts on MongoDB")
with scratch_folder() as folder, ReplicaSet(folder, 1) as servers:
    attempt("on_mongodb", on_mongodb, folder, servers)
sys.exit(finish())
