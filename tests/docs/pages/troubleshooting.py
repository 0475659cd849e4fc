# SPDX-License-Identifier: Apache-2.0
"""A purge whose login loses a privilege between the plan and the run, and an alert that is sent to a command."""
import re

import samples
from page import ROOT
from harness import same


def prepare(host):
    host.db = samples.shop(host)


def block(host):
    host.write("job.yaml",
               "{kind: sql.purge, store: 'postgres://app@db/shop', table: sessions, where: expires < now()}")
    host.run("drover plan job.yaml --save")
    host.db.sql("REVOKE DELETE ON sessions FROM app;")
    host.run("drover run 1 --yes", code=9)


def fire_alert(host):
    same((host.statuses(), host.db.number("SELECT count(*) FROM sessions")), (["done"], 50))
    host.run("drover-sample . 200")
    host.write("job.json", '{"kind": "tenant.drop", "store": "sqlite:cluster.db", "database": "acme"}')
    host.run("drover submit job.json")
    host.write("low.json", '{"alerts": {"queue_depth": 1, "command": "tee alert.json"}}')
    host.run("drover --config low.json alerts check", code=13)
    host.output = host.run("cat alert.json")


def check(host):
    in_rules = set(re.findall(r"drover_\w+", host.run("grep expr: drover-alerts.yml")))
    assert in_rules
    sources = "".join(path.read_text(encoding="utf-8") for path in ROOT.glob("src/**/*.c"))
    same({metric for metric in in_rules if f'"{metric}"' not in sources}, set())
