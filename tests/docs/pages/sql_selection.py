# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL with three days of events, and with users to list."""
import servers
from harness import same


def prepare(host):
    host.db = servers.postgres(host, "db")
    host.db.sql("""CREATE TABLE events AS SELECT n AS id, CASE n % 2 WHEN 0 THEN 'debug' END AS kind,
            timestamp '2024-01-01' + n * interval '1 hour' AS at FROM generate_series(0, 71) n;
        ALTER TABLE events ADD PRIMARY KEY (id);
        CREATE TABLE users (id int PRIMARY KEY, is_admin boolean);
        INSERT INTO users SELECT n, n = 23 FROM generate_series(1, 40) n;
        CREATE TABLE signups (id int PRIMARY KEY, email text UNIQUE);
        INSERT INTO signups VALUES (1, 'ada@example.com'), (2, 'grace@example.com');""")


def check(host):
    same([host.db.number(f"SELECT count(*) FROM {table}") for table in ("events", "users", "signups")], [60, 37, 1])
