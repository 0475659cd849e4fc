# SPDX-License-Identifier: Apache-2.0
"""A backfill and a file of statements are rolled back; a soft delete and a join stay."""
import servers
from harness import same


def prepare(host):
    host.db = servers.postgres(host, "db")
    host.db.sql("""CREATE TABLE customers (id int PRIMARY KEY, region text);
        INSERT INTO customers VALUES (0, 'north'), (1, 'south');
        CREATE TABLE orders (id int PRIMARY KEY, customer_id int REFERENCES customers, price numeric, cents int,
                             currency text, region text);
        INSERT INTO orders SELECT n, n % 2, n % 5 FROM generate_series(1, 100) n;
        CREATE TABLE users (id int PRIMARY KEY, last_seen date, deleted_at timestamptz);
        INSERT INTO users SELECT n, current_date - n % 2 * 900 FROM generate_series(1, 100) n;""")


def check(host):
    same(host.db.number("SELECT count(region) FROM orders WHERE price = id % 5 AND currency IS NULL"), 100)
    same(host.db.number("SELECT count(deleted_at) FROM users"), 50)
