# SPDX-License-Identifier: Apache-2.0
"""The fixtures of the test_erasure_* suites: a shop and a forum, each an SQLite file with its own data folder."""
import glob
import itertools
import json
import os

import daemons_site
from harness import DROVER
from secrecy import MARK, Vault
from sql_site import Site
from subject_maps import links, review

ANN = f"ann.o'{MARK}@example.com"
QUOTED_ANN = ANN.replace("'", "''")  # for an SQL string
numbers = itertools.count()
TABLES = ("users", "orders", "items", "invoices", "letters")
# Ann is user 7, with the orders 1 and 2. Everything of hers that is not a number has the mark.
SHOP = f"""
    CREATE TABLE users (id INTEGER PRIMARY KEY, email VARCHAR(80) UNIQUE, name VARCHAR(80));
    CREATE TABLE orders (id INTEGER PRIMARY KEY, user_id INT REFERENCES users (id), year INT, note VARCHAR(80));
    CREATE TABLE items (id INTEGER PRIMARY KEY, order_id INT REFERENCES orders (id), what VARCHAR(80));
    CREATE TABLE invoices (id INTEGER PRIMARY KEY, user_id INT, name VARCHAR(80));
    CREATE TABLE letters (email VARCHAR(80) PRIMARY KEY, year INT);
    CREATE INDEX orders_user ON orders (user_id);
    CREATE INDEX items_order ON items (order_id);
    INSERT INTO users VALUES (7, '{QUOTED_ANN}', '{MARK}'), (70, 'bob@example.com', 'Bob');
    INSERT INTO orders VALUES (1, 7, 2019, '{MARK}'), (2, 7, 2024, '{MARK}'), (3, 70, 2019, 'b'), (4, 70, 2024, 'b');
    INSERT INTO items VALUES (1, 1, '{MARK}'), (2, 1, '{MARK}'), (3, 2, '{MARK}'), (4, 3, 'b'), (5, 4, 'b');
    INSERT INTO invoices VALUES (1, 7, '{MARK}'), (2, 70, 'Bob');
    INSERT INTO letters SELECT email, 2019 FROM users;"""
MENTIONS = "posts.edited_by", "posts.editor", "edits.editor", "users.boss", "bills.address_id", "orders.cart_id"
FOREIGN_KEYS = """
    SELECT t.name || '.' || group_concat(k."from", '+') FROM sqlite_schema t, pragma_foreign_key_list(t.name) k
    WHERE t.type = 'table' GROUP BY t.name, k.id;"""


def places(url):
    return {"users": {"store": url, "find": {"email": "email"}},
            "invoices": {"store": url, "find": {"user_id": "users.id"}, "action": "mask",
                         "mask": {"name": {"text": "erased"}}},
            "letters": {"store": url, "find": {"email": "email"}}}


def later(days):
    """The environment of a command that runs this many days from now."""
    library = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    assert library, "libfaketime is not installed"
    return {"LD_PRELOAD": library[0], "FAKETIME": f"+{days}d", "FAKETIME_DONT_FAKE_MONOTONIC": "1", "NO_FAKE_STAT": "1"}


class Shop:
    """An SQLite file, a map, and a data folder that also gets drover's log and notifications."""

    def __init__(self, site, has_key=False, sql=SHOP, find=places):
        self.db = Site("sqlite", f"{site.folder}-{next(numbers)}")
        self.db.sql(sql)
        self.vault = Vault(DROVER, f"{self.db.folder}-vault", has_key=has_key)
        self.map, self.sent = self.vault.folder / "map.json", self.vault.data / "sent"
        self.vault.data.mkdir(exist_ok=True)
        hook = self.vault.folder / "hook"
        hook.write_text(f"#!/bin/sh\n(cat; echo) >>{self.sent}\n")
        hook.chmod(0o755)
        (self.vault.data / "drover.json").write_text(json.dumps(
            {"notify": {"command": str(hook)}, "log_level": "debug", "log_file": str(self.vault.data / "log")}))
        if find:
            self.write_map(find(self.db.url))

    def write_map(self, the_places, identities=("email",), is_valid=True):
        """Every foreign key of the database makes its rows the parent's, except for MENTIONS."""
        keys = self.db.sql(FOREIGN_KEYS).split()
        entries = links(owner=" ".join(key for key in keys if key not in MENTIONS),
                        mention=" ".join(key for key in keys if key in MENTIONS))
        self.save_map({"version": 3, "identities": identities, "links": {self.db.url: entries}, "places": the_places},
                      is_valid)

    def save_map(self, the_map, is_valid=True):
        """Has a valid one reviewed too, but not in the shop's data folder."""
        self.map.write_text(json.dumps(the_map))
        if is_valid:
            review(f"{self.db.folder}-review", self.map)

    def json(self, *words, **more):
        return json.loads(self.vault.run(*words, "--json", **more).stdout or "null")

    def erase(self, *options, who=ANN, **more):
        return self.json("subject", "erase", "--map", self.map, f"email={who}", "--yes", *options, **more)["id"]

    def erase_finally(self, who=ANN):
        self.json("subject", "finalize", self.erase(who=who), "--yes")

    def purge(self, table, where, *options):
        if "--with-children" in options:
            options += "--accept", "deleted-children:orders.user_id", "--accept", "deleted-children:items.order_id"
        return self.json("sql", "purge", "--url", self.db.url, "--table", table, "--where", where, "--allow-scan",
                         "--allow-all", "--yes", *options)["id"]

    def replay(self, *options, **more):
        return self.json("subject", "replay", "--map", self.map, "--yes", *options, **more)

    def certificate(self, op):
        return json.loads((self.vault.data / f"certificates/op-{op}.json").read_text())

    def states(self, *identity, **more):
        return [one["state"] for one in self.json("subject", "list", *identity, **more)["erasures"]]

    def events(self):
        sent = [json.loads(line) for line in self.sent.read_text().splitlines() if line]
        return [(one["event"], one["operation"]["id"]) for one in sent]

    def contents(self, tables=TABLES):
        return [f"{table} {row}" for table in tables for row in self.db.rows(table)]

    def marked(self):
        """The rows that still have something of Ann's."""
        return [row for row in self.contents() if MARK in row]


def open_site(kind, folder):
    if kind == "sqlite":
        return Site(kind, os.path.join(folder, kind))
    return daemons_site.Site(DROVER, folder)


FORUM = """
    CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT, phone TEXT, avatar TEXT, guest INT);
    CREATE TABLE files (id INTEGER PRIMARY KEY, name TEXT);
    CREATE TABLE thumbs (id INTEGER PRIMARY KEY, file INT);
    CREATE TABLE carts (id INTEGER PRIMARY KEY, guest INT);
    CREATE TABLE calls (id INTEGER PRIMARY KEY, phone TEXT);
    CREATE TABLE posts (id INTEGER PRIMARY KEY, user_id INT NOT NULL REFERENCES users,
                        edited_by INT REFERENCES users, body TEXT);
    CREATE TABLE comments (id INTEGER PRIMARY KEY, post_id INT NOT NULL REFERENCES posts,
                           user_id INT NOT NULL REFERENCES users, body TEXT);
    CREATE TABLE messages (id INTEGER PRIMARY KEY, sender INT, recipient INT, body TEXT);
    CREATE TABLE orders (id INTEGER PRIMARY KEY, user_id INT REFERENCES users, email TEXT);
    CREATE TABLE parcels (id INTEGER PRIMARY KEY, of_order INT);
    INSERT INTO users VALUES (1, 'ann@x', '555', 'default', 0), (2, 'bob@x', '555', 'default', 5);
    INSERT INTO files VALUES (1, 'default'); INSERT INTO thumbs VALUES (1, 1);
    INSERT INTO carts VALUES (1, 0); INSERT INTO calls VALUES (1, '555');"""


def forum(site, rows="", **more):
    """A Shop with the tables of FORUM. `more` adds settings to the places of these names."""
    finds = {"users": [{"email": "email"}, {"phone": "phone"}], "files": {"name": "users.avatar"},
             "thumbs": {"file": "files.id"}, "carts": {"guest": "users.guest"}, "calls": {"phone": "phone"},
             "messages": [{"sender": "users.id"}, {"recipient": "users.id"}],
             "orders": [{"user_id": "users.id"}, {"email": "email"}], "parcels": {"of_order": "orders.id"}}
    shop = Shop(site, sql=FORUM + rows, find=None)
    shop.write_map({name: {"store": shop.db.url, "find": find, **more.get(name, {})} for name, find in finds.items()},
                   ["email", "phone"])
    return shop


def ids(shop, table):
    return [int(one) for one in shop.db.rows(table, columns="id")]


def part_with(shop, table, key):
    """The operation whose archive has this row."""
    return shop.json("archive", "find", "--table", table, "--key", key)["found"][0]["operation"]
