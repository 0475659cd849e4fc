# SPDX-License-Identifier: Apache-2.0
"""One row goes back, some into a new table, and all into another file."""
import samples
from harness import same

prepare = samples.app_db


def check(host):
    same(host.statuses(), ["done"] * 4)
    deleted = int(host.run("sqlite3 old.db 'SELECT count(*) FROM sessions'"))
    same(samples.sessions_left(host), 2000 - deleted + 1)
    same(int(host.run("sqlite3 app.db 'SELECT count(*) FROM sessions_back'")), 10)
