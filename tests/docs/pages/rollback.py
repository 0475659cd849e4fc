# SPDX-License-Identifier: Apache-2.0
"""A rollback after a column was renamed; the table of causes against the program's own list."""
import json
import re
from pathlib import Path

import samples
from harness import same

ROOT = Path(__file__).resolve().parents[3]

prepare = samples.app_db


def body(host, text):
    schema = json.loads((ROOT / "docs/openapi.json").read_text())["components"]["schemas"]["Rollback"]["properties"]
    shown = json.loads(text)
    same(set(shown), set(schema) - {"reason", "to_step"})
    same(set(shown["options"]), set(schema["options"]["properties"]))


def check(host):
    same((host.statuses(), samples.sessions_left(host)), (["rolled back"], 2000))
    causes = set(re.findall(r'X\(\w+, "(\w+)"', (ROOT / "src/store/restore.h").read_text()))
    same(causes - set(re.findall(r"`(\w+)`", (ROOT / "docs/rollback.md").read_text())), set())
