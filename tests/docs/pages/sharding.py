# SPDX-License-Identifier: Apache-2.0
"""A shop on PostgreSQL and four nodes, of which one crashes and returns."""
import servers
from harness import same

PSQL = "psql -At postgres://admin@gateway/shop -c "


def prepare(host):
    host.nodes = {name: servers.postgres(host, name) for name in ("db1", "db2", "db3", "db4")}
    servers.postgres(host, "gateway")
    host.run(PSQL + "'CREATE TABLE customers (id INT PRIMARY KEY); INSERT INTO customers VALUES (1);"
             "CREATE TABLE orders (id SERIAL PRIMARY KEY, customer INT REFERENCES customers);"
             "INSERT INTO orders (customer) SELECT 1 FROM generate_series(1, 100)'")


def crash_db2(host):
    servers.control(host, "crash", host.nodes["db2"])


def restart_db2(host):
    servers.control(host, "again", host.nodes["db2"])


def check(host):
    same(host.run(PSQL + "'SELECT count(*) FROM ONLY orders'"), "100\n")
    host.run(f"drover rollback {host.operations()[-1]['id']}")
    copies = "SELECT count(*) FROM information_schema.columns WHERE table_name ~ '^users_g1_s' AND column_name = 'age'"
    same([node.number(copies) for node in host.nodes.values()], [4, 0, 4, 4])
