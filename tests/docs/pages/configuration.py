# SPDX-License-Identifier: Apache-2.0
"""Compares the reference with the keys and variables that the program reads."""
import json
import re

from page import ROOT
from harness import same

UNKNOWN = {"????????": 0}
SECTIONS = {"`encryption`": {"encryption": UNKNOWN},
            "Configuration": UNKNOWN, "`notify`": {"notify": UNKNOWN}, "`alerts`": {"alerts": UNKNOWN},
            "`maintenance`": {"maintenance": UNKNOWN}, "`ages`": {"maintenance": {"ages": UNKNOWN}}}


def prepare(host):
    host.default_rules = host.run("drover alerts rules")


def check(host):
    host.write("first.json", next(iter(host.page.blocks())).text)
    assert host.run("drover alerts rules --config first.json") != host.default_rules, "it changes no threshold"
    for title, config in SECTIONS.items():
        same(set(host.page.keys(title)), host.known_keys("alerts rules --config", config))

    defaults = {key: json.loads(row[2].replace("`", '"').replace(",", ""))
                for key, row in host.page.keys("`alerts`").items() if row[2] != "none"}
    host.write("defaults.json", json.dumps({"alerts": defaults}))
    same(host.run("drover alerts rules --config defaults.json"), host.default_rules)

    sources = "".join(path.read_text(encoding="utf-8") for path in ROOT.glob("src/**/*.c") if path.name != "fault.c")
    same(set(host.page.keys("Environment")), set(re.findall(r'getenv\("((?:DROVER_|TZ)\w*)"', sources)))
