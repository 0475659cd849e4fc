# SPDX-License-Identifier: Apache-2.0
"""A year of events, of which the old ones move to Parquet files."""
import servers
from harness import same


def prepare(host):
    host.db = servers.postgres(host, "db")
    host.db.sql("""CREATE TABLE events (id int PRIMARY KEY, created timestamptz, email text);
        CREATE INDEX ON events (created);
        INSERT INTO events SELECT n, now() - (n - 0.5) * interval '24 hours', n || '@example.org'
        FROM generate_series(1, 365) n;""")


def check(host):
    same(host.db.number("SELECT count(*) FROM events"), 90)
    same([table["rows"] for table in host.json("tier --verify")["tiers"][0]["tables"]], [275])
