# SPDX-License-Identifier: Apache-2.0
"""A healthy data folder, and an alert that is sent to a command."""
import re

from harness import same


def prepare(host):
    host.run("drover-sample . 200")
    host.write("job.json", '{"kind": "tenant.drop", "store": "sqlite:cluster.db", "database": "acme"}')
    host.run("drover submit job.json")


def fire_alert(host):
    host.write("low.json", '{"alerts": {"queue_depth": 1, "command": "tee alert.json"}}')
    host.run("drover --config low.json alerts check", code=13)
    host.output = host.run("cat alert.json")


def check(host):
    same(set(host.page.keys("Checks")), set(host.json("health")["checks"]) - {"queue"})
    in_rules = set(re.findall(r"drover_\w+", host.run("grep expr: drover-alerts.yml")))
    same(in_rules - set(host.page.keys("Metrics")), set())
