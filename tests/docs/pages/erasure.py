# SPDX-License-Identifier: Apache-2.0
"""One of three customers is erased and comes back. Then two are erased for good, and again after a restore."""
import servers
from harness import same


def prepare(host):
    host.db, host.redis = servers.postgres(host, "db"), servers.redis(host, "cache")
    host.db.sql("""CREATE TABLE users (id int PRIMARY KEY, email text UNIQUE, former_email text);
        CREATE TABLE orders (id int PRIMARY KEY, user_id int REFERENCES users, packed_by int REFERENCES users);
        CREATE TABLE invoices (id int PRIMARY KEY, user_id int REFERENCES users, name text);
        INSERT INTO users VALUES (1, 'ann@example.com'), (2, 'bob@example.com'), (3, 'eve@example.com');
        INSERT INTO orders SELECT n, n % 3 + 1 FROM generate_series(1, 6) n;
        INSERT INTO invoices SELECT id, user_id, 'name' FROM orders;""")
    host.run("pg_dump -h db -U app --clean shop >backup.sql")
    host.redis("MSET user:1 a session:1:a b session:11:a c")


def full_map(host, text):
    """Its SQL places fit, so the search gets as far as the MongoDB that is not there."""
    host.db.sql("""CREATE TABLE events (id int PRIMARY KEY, actor_type text, actor_id int);
        CREATE TABLE emails (id int PRIMARY KEY, user_id int REFERENCES users, address text, verified_at date);
        CREATE TABLE newsletter (address text PRIMARY KEY);""")
    host.write("full.yaml", text)
    assert "places.carts" in host.run("drover subject find --map full.yaml email=eve@example.com", code=5)
    host.db.sql("DROP TABLE events, emails, newsletter")


def add_suppliers(host):
    host.db.sql("CREATE TABLE suppliers (id int PRIMARY KEY, phone text);")


def erasures_of_ann(host, folder):
    return [row["state"] for row in host.json(f"--data {folder} subject list email=ann@example.com")["erasures"]]


def restore_backup(host):
    host.db.sql("DROP TABLE suppliers")
    same(erasures_of_ann(host, "drover-data"), ["final"])
    host.run("psql -h db -U app -v ON_ERROR_STOP=1 shop <backup.sql")
    same(host.db.number("SELECT count(*) FROM users"), 3)


def add_party(host):
    host.db.sql("INSERT INTO users VALUES (4, 'dan@example.com')")
    host.write("unsubscribe", "#!/bin/sh\ncat >told\n")
    host.run("chmod +x unsubscribe")


def check(host):
    assert "dan@example.com" in host.run("cat told")
    same([host.db.number(f"SELECT count(*) FROM {table}") for table in ("users", "orders", "invoices")], [1, 2, 6])
    same(host.redis("DBSIZE"), ["1"])
    assert "final" in erasures_of_ann(host, "new-folder")
