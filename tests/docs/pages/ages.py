# SPDX-License-Identifier: Apache-2.0
"""An item for each of the last 100 days in three tables, and two carts."""
import servers
from harness import same


def prepare(host):
    host.db, host.redis = servers.postgres(host, "db"), servers.redis(host, "cache")
    host.db.sql("""CREATE TABLE sessions (id int PRIMARY KEY, expires timestamptz);
        INSERT INTO sessions SELECT n, now() - (n + 0.5) * interval '24 hours' FROM generate_series(0, 99) n;
        CREATE TABLE events (id int PRIMARY KEY, created timestamptz, account_id int);
        INSERT INTO events SELECT *, (ARRAY[7, 42, 99, 1])[id % 4 + 1] FROM sessions;
        CREATE TABLE builds (id int PRIMARY KEY, finished timestamptz, project_id int);
        INSERT INTO builds SELECT * FROM events;
        CREATE INDEX ON sessions (expires); CREATE INDEX ON events (created);
        CREATE INDEX ON builds (project_id, finished);""")
    host.redis("HSET cart:1 updated 1600000000")
    host.redis("HSET cart:2 updated 4000000000")


def check(host):
    same([host.db.number(f"SELECT count(*) FROM {table}") for table in ("sessions", "events", "builds")], [30, 80, 40])
    same(host.redis("KEYS *"), ["cart:2"])
