# SPDX-License-Identifier: Apache-2.0
"""A fixture of the test_erasure_* suites: Bob, Cy and Ann, who are the users 1, 2 and 3, each with one order."""
import contextlib
import json

from erasure_shop import Shop

PEOPLE = """
    CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT);
    INSERT INTO users VALUES (1, 'bob@x'), (2, 'cy@x'), (3, 'ann@x');"""
ORDERS = """
    CREATE TABLE orders (id INTEGER PRIMARY KEY, user_id INT NOT NULL REFERENCES users);
    CREATE TABLE items (id INTEGER PRIMARY KEY, order_id INT NOT NULL REFERENCES orders);
    CREATE TABLE notes (id INTEGER PRIMARY KEY, user_id INT);
    INSERT INTO orders SELECT id, id FROM users;"""
CREATED_AT = "ALTER TABLE users ADD created_at TEXT DEFAULT '2020-01-01';"
# Cy and Ann share an address.
FAMILY = "UPDATE users SET email = 'family@x' WHERE id > 1;"
# Dan gets Ann's id.
DAN = "INSERT INTO users VALUES (3, 'dan@x'); INSERT INTO orders VALUES (8, 3); INSERT INTO notes VALUES (8, 3);"


def open_shop(site, sql=ORDERS, identities=("email", "id")):
    shop = Shop(site, sql=PEOPLE + sql, find=None)
    places = {"users": {"store": shop.db.url, "find": [{name: name} for name in identities]}}
    if "notes" in sql:
        places["notes"] = {"store": shop.db.url, "find": {"user_id": "users.id"}}
    shop.write_map(places, identities)
    return shop


@contextlib.contextmanager
def editing_map(shop):
    """Yields the shop's map, and writes it back at the end of the block."""
    the_map = json.loads(shop.map.read_text())
    yield the_map
    shop.save_map(the_map)


def erase(shop, *people):
    return shop.json("subject", "erase", "--map", shop.map, *people, "--yes")["id"]


def erase_finally(shop, *people):
    shop.json("subject", "finalize", erase(shop, *people), "--yes")


def is_verified(shop, erasure):
    return shop.json("status", erasure)["verdict"]["verified"]


def purge(shop, table, key):
    return shop.purge(table, f"id = {key}", "--with-children")


def roll_back(shop, *operations, code=0):
    """Returns how many rows each rollback has left out."""
    return [shop.json("rollback", op, "--yes", code=code)["items"]["left_out"] for op in operations]
