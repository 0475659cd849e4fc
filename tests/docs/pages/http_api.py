# SPDX-License-Identifier: Apache-2.0
"""Every route has a summary in openapi.json, which tests/api compares with the program; the page's roles match it."""
import json

import samples
from page import OPENAPI
from harness import same, wait_for

prepare = samples.app_db


def check(host):
    wait_for("the rollback", lambda: host.statuses() == ["rolled back"])
    same(samples.sessions_left(host), 2000)
    same(host.run("wc -l <sessions.csv").strip(), "101")
    paths = json.loads(OPENAPI.read_text(encoding="utf-8"))["paths"]
    routes = {f"{method.upper()} {path}": route
              for path in paths for method, route in paths[path].items() if method != "parameters"}
    same([name for name, route in routes.items() if not route.get("summary")], [])
    same(set(host.page.keys("Tokens")), {route["x-role"] for route in routes.values()} - {"none"})
