# SPDX-License-Identifier: Apache-2.0
"""Compares routes and roles with openapi.json, which tests/api compares with the program."""
import json

import samples
from page import ROOT
from harness import same, wait_for

prepare = samples.app_db


def check(host):
    wait_for("the rollback", lambda: host.statuses() == ["rolled back"])
    same(samples.sessions_left(host), 2000)
    same(host.run("wc -l <sessions.csv").strip(), "101")
    paths = json.loads((ROOT / "docs/openapi.json").read_text(encoding="utf-8"))["paths"]
    routes = {(f"{method.upper()} {path.replace('/collections/{collection}', '/C')}", route["x-role"])
              for path in paths for method, route in paths[path].items()
              if method != "parameters" and not path.startswith("/internal")}
    same({(name, row[1]) for name, row in host.page.keys().items() if " /" in name}, routes)
