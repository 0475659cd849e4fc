# SPDX-License-Identifier: Apache-2.0
"""Half a year of events, a server that asks for the new login's password, and a night that passes at once."""
import datetime
import json
import os

import servers
from fake_clock import Clock
from harness import same, wait_for

AFTERNOON = datetime.datetime.fromisoformat("2027-01-04 15:00+01:00")
NIGHT = datetime.datetime.fromisoformat("2027-01-05 03:15+01:00")
# One event every 15 minutes, so that the test has 13 minutes before another one is due.
SHOP = f"""CREATE TABLE events (id bigint PRIMARY KEY, created timestamptz NOT NULL, kind text);
INSERT INTO events SELECT n, timestamptz '{AFTERNOON}' - (17280 - n + 0.1) * interval '15 minutes', 'page_view'
    FROM generate_series(1, 17280) n;
CREATE INDEX ON events (created); ANALYZE;"""
MAIL = '#!/bin/sh\n{ cat; echo; } >>"$HOME/mailbox"\n'


def prepare(host):
    host.clock = Clock(host.top)
    host.clock.set(AFTERNOON)
    host.db = servers.postgres(host, "db")
    host.db.sql(SHOP)
    host.run("sed -i '1i host all purger all scram-sha-256' hba.conf;"
             "psql postgres://admin@db/shop -c 'SELECT pg_reload_conf()'")
    host.write("mail", MAIL)
    host.run("mkdir bin; install mail bin/")
    os.environ["PATH"] = f"{host.top}/bin:{os.environ['PATH']}"


def read_mail(host):
    host.output = host.run("cat mailbox")


def pass_night(host):
    """The jump of the clock makes the daemon look dead until its next heartbeat."""
    host.clock.set(NIGHT)
    wait_for("the scheduled run", lambda: '"done"' in host.run("drover policy runs --json"))
    wait_for("a heartbeat", lambda: "dead_workers" not in host.run("drover health || true"))


def check(host):
    mails = map(json.loads, host.run("grep failed_policies mailbox").splitlines())
    same([mail["state"] for mail in mails], ["firing", "resolved"])
    same(host.db.number("SELECT min(id) FROM events"), 8640 + 49 + 1)
    host.run("drover restore 2 id=8650 --yes; drover rollback 2 --yes; drover rollback 1 --yes")
    same(host.db.number("SELECT count(*) FROM events"), 17280)
