#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan
"""The cases of test_drafts.py and test_subject_drafts.py that need MongoDB: test_mongodb_drafts.py [BUILD]"""
import sys

import paths  # noqa: F401
from test_drafts import policies_on_mongodb
from test_subject_drafts import maps_on_mongodb
from mongo_set import ReplicaSet, find_mongod
from harness import attempt, finish, scratch_folder, skip_suite_if

skip_suite_if(not find_mongod() and "it is not installed", "drafts on MongoDB")
with scratch_folder() as folder, ReplicaSet(folder, 1) as servers:
    for function in policies_on_mongodb, maps_on_mongodb:
        attempt(function.__name__, function, folder, servers.primary(), f"mongodb://{servers.hosts[0]}/app")
sys.exit(finish())
