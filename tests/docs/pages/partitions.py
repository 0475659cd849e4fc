# SPDX-License-Identifier: Apache-2.0
"""Two of three monthly partitions are dropped, and come back."""
import servers
from harness import same


def prepare(host):
    host.db = servers.postgres(host, "db")
    host.db.sql("CREATE TABLE events (id int, created date, PRIMARY KEY (id, created)) PARTITION BY RANGE (created);"
                + "".join(f"CREATE TABLE events_2024_0{n} PARTITION OF events"
                          f" FOR VALUES FROM ('2024-0{n}-01') TO ('2024-0{n + 1}-01');"
                          for n in (1, 2, 3))
                + "INSERT INTO events SELECT n, DATE '2024-01-01' + n % 90 FROM generate_series(1, 9000) n;")


def check(host):
    same(host.db.number("SELECT count(*) FROM events_2024_01"), 3100)
