# SPDX-License-Identifier: Apache-2.0
"""What the tests of drafted policies and maps share: a small shop, and drafts that PyYAML reads too."""
import json
import pathlib
import re

import sql_site
import debian_libraries  # noqa: F401
import yaml
from mongo_bson import Date, Long, Oid
from harness import run_drover

ODD = ["no", "010", "a: b #c", "it's \"x\" {y}", "two\nlines\u202e", "größe"]
ENGINES = ("sqlite", "mariadb", "postgres")
SHOP = """
CREATE TABLE users (id int PRIMARY KEY, email varchar(80), born date, email_verified boolean);
CREATE TABLE orders (id int PRIMARY KEY, user_id int, placed_at bigint, total_at_risk int,
                     FOREIGN KEY (user_id) REFERENCES users (id));
CREATE INDEX placed ON orders (placed_at);
CREATE TABLE parcels (id int PRIMARY KEY, order_id int, street text, FOREIGN KEY (order_id) REFERENCES orders (id));
CREATE TABLE articles (id int PRIMARY KEY, created_by int, FOREIGN KEY (created_by) REFERENCES users (id));
CREATE TABLE likes (id int PRIMARY KEY, user_id int, FOREIGN KEY (user_id) REFERENCES users (id) ON DELETE SET NULL);
CREATE TABLE suppliers (id int PRIMARY KEY, phone text);
CREATE VIEW people_view AS SELECT email FROM users;
INSERT INTO users VALUES (1, 'ann@example.org', '1990-01-01', true), (2, 'bob@example.org', '1991-01-01', true);
INSERT INTO orders VALUES (1, 1, 1500000000000, 5), (2, 2, 1500000000000, 7), (3, 2, 1500000000000, 7);
INSERT INTO parcels VALUES (1, 1, 'a'), (2, 2, 'b');
INSERT INTO articles VALUES (1, 1);
"""


def drover(folder, *words, code=0):
    return run_drover("data", *words, code=code, cwd=folder).stdout


def draft(folder, name, *words):
    """Saves a draft, and returns its values."""
    answer = json.loads(drover(folder, *words, "--json"))
    assert yaml.safe_load(answer["text"]) == answer["file"] and "\u202e" not in answer["text"], answer["text"]
    assert "example.org" not in answer["text"]
    pathlib.Path(folder, name).write_text(answer["text"], encoding="utf-8")
    return answer["file"]


def save(folder, name, values):
    pathlib.Path(folder, name).write_text(json.dumps(values), encoding="utf-8")
    return name


def without_reviews(text):
    """A drafted map with every proposal accepted unread."""
    return re.sub(r"(?m)^( +)review: >-\n(\1 .*\n)+", "", text)


def assert_has_no_password(site, *command):
    text = drover(site.home, *command, "--url", site.url)
    assert site.kind == "sqlite" or (site.password not in text and site.password_url not in text), text
    assert (site.url if site.kind == "sqlite" else f"drover@127.0.0.1:{site.port}/drover") in text


class Shop(sql_site.Site):
    def __init__(self, kind, folder):
        super().__init__(kind, f"{folder}/{kind}")

    def reset(self):
        self.home = self.folder + "-home"
        self.sql(SHOP)
        self.fill("events", "user_id int, ts int, body text", "n % 3, 1500000000 + n, 'some text that takes room'", 900)
        quote = "`" if self.dialect == "mariadb" else '"'
        for name in ODD:
            table = quote + name.replace(quote, quote * 2) + quote
            self.sql(f"CREATE TABLE {table} (id int PRIMARY KEY, user_id int, {quote}on{quote} date);"
                     f"INSERT INTO {table} VALUES (1, 1, '2001-01-01');")
        pathlib.Path(self.home, "data").mkdir(parents=True)
        save(self.home, "data/drover.json", {"stores": {"shop": self.url}, "protect": ["users"]})


def fill_mongodb(client):
    """Makes the database "app" anew."""
    client.run("app", {"dropDatabase": 1})
    client.insert("app", "users", [{"_id": 1, "contact": {"eMail": "ann@example.org"}}])
    client.insert("app", "carts", [{"_id": n, "userId": 1, "meta": {"updatedAt": Long(1500000000000)},
                                    "items": [{"addedAt": Date(1500000000000)}]} for n in range(300)])
    client.insert("app", "no", [{"_id": Oid(bytes.fromhex("5" * 24))}])
    client.insert("app", "members", [{"_id": Oid(bytes.fromhex("5" * 24))}])
    client.insert("app", "logins", [{"_id": Oid(bytes.fromhex("5" * 24)), "local": {"passwordHash": "x"}}])
    client.insert("app", "werte", [{"_id": 1, "price": 1500000000, "wann": 1500000000}])
    client.insert("app", "chats", [{"_id": 1, "members": [{"userId": 2}, {"userId": 3}]}])
    client.insert("app", "leads", [{"_id": n} for n in range(300)] + [{"_id": 300, "phone": "1"}])
    client.run("app", {"create": "all_users", "viewOn": "users", "pipeline": []})
