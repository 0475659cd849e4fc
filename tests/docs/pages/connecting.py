# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL with one table."""
import servers
from harness import same


def prepare(host):
    host.db = servers.postgres(host, "db")
    host.db.sql("CREATE TABLE sessions (id int PRIMARY KEY); INSERT INTO sessions SELECT generate_series(1, 100);")


def check(host):
    same(host.db.number("SELECT count(*) FROM sessions"), 100)
