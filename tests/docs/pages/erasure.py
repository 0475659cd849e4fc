# SPDX-License-Identifier: Apache-2.0
"""One of three customers is erased and comes back, and then two are erased."""
import servers
from harness import same


def prepare(host):
    host.db, host.redis = servers.postgres(host, "db"), servers.redis(host, "cache")
    host.db.sql("""CREATE TABLE users (id int PRIMARY KEY, email text UNIQUE);
        CREATE TABLE orders (id int PRIMARY KEY, user_id int REFERENCES users);
        CREATE TABLE invoices (id int PRIMARY KEY, user_id int REFERENCES users, name text);
        CREATE TABLE audit_log (id int PRIMARY KEY, actor_type text, actor_id int);
        INSERT INTO users VALUES (1, 'ann@example.com'), (2, 'bob@example.com'), (3, 'eve@example.com');
        INSERT INTO orders SELECT n, n % 3 + 1 FROM generate_series(1, 6) n;
        INSERT INTO invoices SELECT id, user_id, 'name' FROM orders;""")
    host.redis("MSET user:1 a session:1:a b session:11:a c")


def full_map(host, text):
    """Its SQL places fit, so the search gets as far as the MongoDB that is not there."""
    host.write("full.yaml", text)
    assert "places.carts" in host.run("drover subject find --map full.yaml email=eve@example.com", code=5)


def check(host):
    same([host.db.number(f"SELECT count(*) FROM {table}") for table in ("users", "orders", "invoices")], [1, 2, 6])
    same(host.redis("DBSIZE"), ["1"])
