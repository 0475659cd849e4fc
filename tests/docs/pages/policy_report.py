# SPDX-License-Identifier: Apache-2.0
"""A policy runs once, and is reported."""
import json

import samples
from harness import same


def prepare(host):
    samples.app_db(host)
    policy = {"store": "sqlite:app.db", "table": "sessions", "where": "id <= 100", "schedule": "@daily"}
    host.write("policies.json", json.dumps({"policies": {"old-sessions": policy}}))
    host.run("drover policy run old-sessions --policies policies.json")


def check(host):
    same(json.loads(host.run("drover policy report --json"))["totals"]["items"], 100)
    host.run("grep -q old-sessions retention.html")
