# SPDX-License-Identifier: Apache-2.0
"""Compares the generated pages and the schema's defaults with the keys and variables that the program reads."""
import json
import re

import schemas
from page import PATHS, ROOT, Page
from harness import same


def prepare(host):
    host.default_rules = host.run("drover alerts rules")


def check(host):
    host.write("first.json", next(iter(host.page.blocks())).text)
    assert host.run("drover alerts rules --config first.json") != host.default_rules, "it changes no threshold"
    listed = Page(PATHS["configuration-keys"]).keys("Top level")
    same(set(listed) - {"tend"}, host.known_keys("alerts rules --config", {"????????": 0}))
    for name in ("config", "policies", "map"):
        same(list(schemas.undescribed(host.json(f"schema {name}"), name)), [])

    alerts = host.json("schema config")["properties"]["alerts"]
    defaults = schemas.defaults(alerts)
    same(set(alerts["properties"]) - set(defaults),
         {"webhook", "webhook_from", "routing_key", "headers", "proxy_from_environment", "command"})
    host.write("defaults.json", json.dumps({"alerts": defaults}))
    same(host.run("drover alerts rules --config defaults.json"), host.default_rules)

    sources = "".join(path.read_text(encoding="utf-8") for path in ROOT.glob("src/**/*.c") if path.name != "fault.c")
    same(set(Page(PATHS["commands"]).keys("Environment")),
         set(re.findall(r'getenv\("((?:DROVER_|TZ|NO_COLOR|COLUMNS)\w*)"', sources)))
