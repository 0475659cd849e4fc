# SPDX-License-Identifier: Apache-2.0
"""An empty PostgreSQL database, and an earlier operation that the tutorial must leave alone."""
import os

import samples
import servers
from harness import same


def prepare(host):
    servers.postgres(host, "db")
    samples.app_db(host)
    host.run("drover sql purge --url sqlite:app.db --table sessions --where 'id <= 500' --yes")


def export(host, script):
    """Each block has a shell of its own, so the variables are passed on here."""
    lines = host.run(f"{script}env | grep -E '^(DB|DROVER_DATA)='").splitlines()
    os.environ.update(line.split("=", 1) for line in lines)


def check_rollback(host):
    same(host.statuses()[0], "rolled back")


def check(host):
    del os.environ["DROVER_DATA"]
    same(host.statuses(), ["done"])
    host.run("drover rollback 1 --yes")
    same(samples.sessions_left(host), 2000)
