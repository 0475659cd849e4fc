# SPDX-License-Identifier: Apache-2.0
"""Restores, and a rollback after a column was renamed. The table of causes is compared with the program's list."""
import re

import samples
from page import ROOT
from harness import same

prepare = samples.app_db


def check(host):
    same((host.statuses(), samples.sessions_left(host)), (["rolled back", "done", "done", "done"], 2000))
    same([op["items"]["done"] for op in host.operations()[1:]], [1, 10, 100])
    same(int(host.run("sqlite3 app.db 'SELECT count(*) FROM sessions_back'")), 10)
    same(int(host.run("sqlite3 old.db 'SELECT count(*) FROM sessions'")), 100)
    causes = set(re.findall(r'X\(\w+, "(\w+)"', (ROOT / "src/store/restore.h").read_text()))
    same(causes - set(host.page.keys("The four counts")), set())
