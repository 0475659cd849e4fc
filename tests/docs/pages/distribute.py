# SPDX-License-Identifier: Apache-2.0
"""A shop on PostgreSQL, and two empty nodes."""
import servers
from harness import same

PSQL = "psql -At postgres://admin@gateway/shop -c "


def prepare(host):
    for name in ("db1", "db2", "gateway"):
        servers.postgres(host, name)
    host.run(PSQL + "'CREATE TABLE customers (id INT PRIMARY KEY); INSERT INTO customers VALUES (1);"
             "CREATE TABLE orders (id SERIAL PRIMARY KEY, customer INT REFERENCES customers);"
             "INSERT INTO orders (customer) SELECT 1 FROM generate_series(1, 100)'")


def check(host):
    same(host.run(PSQL + "'SELECT count(*) FROM ONLY orders'"), "100\n")
