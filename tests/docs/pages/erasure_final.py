# SPDX-License-Identifier: Apache-2.0
"""A person is erased, stays out of a rollback, and is erased again after a restore."""
from harness import same


def prepare(host):
    host.run("""sqlite3 shop.db "CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT UNIQUE);
        CREATE TABLE orders (id INTEGER PRIMARY KEY, user_id INT REFERENCES users, year INT);
        CREATE INDEX orders_user ON orders (user_id);
        INSERT INTO users VALUES (1, 'ann@example.com'), (2, 'bob@example.com');
        INSERT INTO orders VALUES (1, 1, 2018), (2, 1, 2019), (3, 1, 2024), (4, 2, 2019), (5, 2, 2024)" """)


def check(host):
    same(host.run("sqlite3 shop.db 'SELECT email FROM users; SELECT id FROM orders'").split(), ["bob@example.com", "5"])
