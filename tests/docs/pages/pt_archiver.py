# SPDX-License-Identifier: Apache-2.0
"""MariaDB with 100 orders, a quarter of them old."""
import servers
from harness import same


def prepare(host):
    host.db = servers.mariadb(host, "db")
    host.db.sql("""CREATE TABLE orders (id INT PRIMARY KEY, placed DATE, KEY (placed));
        INSERT INTO orders SELECT seq, IF(seq % 4, '2024-01-01', '2019-01-01') FROM seq_1_to_100;""")


def check(host):
    same([host.db.number(f"SELECT count(*) FROM {table}") for table in ("orders", "history")], [75, 25])
