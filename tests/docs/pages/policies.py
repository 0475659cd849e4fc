# SPDX-License-Identifier: Apache-2.0
"""Old sessions go, and after the approval those of ten days ago too. The report counts them all."""
import samples
from harness import same


def prepare(host):
    host.db = samples.shop(host)
    host.db.sql("UPDATE sessions SET expires = now() - interval '60 days' WHERE id % 2 = 0;")


def add_sessions(host):
    host.db.sql("UPDATE sessions SET expires = now() - interval '10 days'"
                " WHERE id = (SELECT min(id) FROM sessions);")


def check(host):
    same(host.db.number("SELECT count(*) FROM sessions WHERE expires < now() - interval '7 days'"), 0)
    same(host.db.number("SELECT least(count(*), 1) FROM sessions"), 1)
    same(host.json("policy report")["totals"]["items"], 100 - host.db.number("SELECT count(*) FROM sessions"))
    host.run("grep -q old-sessions retention.html")
