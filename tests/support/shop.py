# SPDX-License-Identifier: Apache-2.0
"""A sample shop in five stores, with made-up customers and a map of where they are.

    with Shop(drover, folder) as shop:
        shop.fill()
        shop.run("subject", "erase", f"email={email(4)}", "--yes")

The data folder names the stores, and has the map as its default. Whatever is personal about customer n contains
mark(n), and `dump` gives every item of every store as a line."""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import shutil
import xml.etree.ElementTree as ElementTree

import redis_site
from mongo_bson import Oid
from mongo_set import ReplicaSet, find_mongod
from qdrant_standin import Qdrant
from s3_client import s3_server, send, why_no_bucket
from sql_database import Database, why_missing as why_no_sql
from harness import has_code, start_command
from subject_maps import review

TABLES = ("users", "orders", "items", "invoices", "invoice_lines", "reviews", "events", "consents", "newsletter")
SCHEMA = """
CREATE TABLE users (id bigint PRIMARY KEY, email text UNIQUE NOT NULL, name text, invited_by bigint REFERENCES users);
CREATE TABLE orders (id bigint PRIMARY KEY, user_id bigint NOT NULL REFERENCES users, address text);
CREATE TABLE items (order_id bigint REFERENCES orders ON DELETE CASCADE, line int, engraving text,
                    PRIMARY KEY (order_id, line));
CREATE TABLE invoices (id bigint PRIMARY KEY, user_id bigint REFERENCES users, order_id bigint REFERENCES orders,
                       name text NOT NULL, cents int);
CREATE TABLE invoice_lines (id bigint PRIMARY KEY, invoice_id bigint NOT NULL REFERENCES invoices, cents int);
CREATE TABLE reviews (id bigint PRIMARY KEY, user_id bigint REFERENCES users ON DELETE SET NULL, signature text);
CREATE TABLE events (id bigint PRIMARY KEY, actor_type text, actor_id bigint, detail text);
CREATE TABLE consents (id bigint PRIMARY KEY, user_id bigint, version int);
CREATE TABLE newsletter (email text PRIMARY KEY);
""" + "".join(f"CREATE INDEX ON {on};" for on in (
    "users (invited_by)", "orders (user_id)", "invoices (user_id)", "invoices (order_id)", "invoice_lines (invoice_id)",
    "reviews (user_id)", "events (actor_id)", "consents (user_id)"))
MAP = """
version: 3
identities: [email, user_id]
links:
  shop:
    - owner: [orders.user_id, items.order_id, reviews.user_id, invoices.user_id, invoices.order_id]
    - owner: invoice_lines.invoice_id
    - mention: users.invited_by
places:
  users:
    store: shop
    find: [{email: email}, {id: user_id}]
    children:
      orders: delete
      reviews: delete
      invoices:
        mask: {user_id: null, order_id: null, name: {text: erased}}
        reason: tax law requires invoices for ten years
  newsletter:
    store: shop
    find: {email: users.email}
  events:
    store: shop
    find: {actor_id: users.id}
    when: {actor_type: User}
  consents:
    store: shop
    find: {user_id: users.id}
    action: keep
    reason: proof of consent
  carts:
    store: docs
    database: shop
    find: {owner.id: users.id}
  shipments:
    store: docs
    database: shop
    find: {cart: carts._id}
    mask: {to.name: random}
  sessions:
    store: cache
    keys: ["user:{users.id}", "coupon:{carts.lines.coupon}"]
    patterns: ["session:{users.id}:*"]
  uploads:
    store: s3://uploads
    prefixes: ["users/{users.id}"]
  embeddings:
    store: search
    find: {user_id: users.id}
"""


def mark(n):
    return f"cust{n:06}x"


def email(n):
    return f"{mark(n)}@example.com"


def why_missing():
    return (why_no_sql("postgres") or why_no_bucket() or (not find_mongod() and "MongoDB is not installed")
            or (not shutil.which("redis-server") and "Redis is not installed"))


class Shop(contextlib.ExitStack):
    def __init__(self, drover, folder):
        super().__init__()
        self.drover, self.folder = drover, pathlib.Path(folder)
        self.data = self.folder / "data"

    def __enter__(self):
        with contextlib.ExitStack() as undo, concurrent.futures.ThreadPoolExecutor() as pool:
            undo.push(self)
            self.folder.chmod(0o755)  # PostgreSQL runs as another user
            for started in [pool.submit(f) for f in (self.start_sql, self.start_mongodb, self.start_s3)]:
                started.result()
            self.qdrant = self.enter_context(Qdrant(self.drover, str(self.folder / "qdrant")))
            site = redis_site.Site(self.drover, "redis-server", str(self.folder))
            self.callback(site.close)
            self.redis = site.server()
            undo.pop_all()
        self.urls = {"shop": self.postgres.url, "docs": self.mongodb.url, "cache": self.redis.url,
                     "search": self.qdrant.url}
        self.new_data_folder()
        return self

    def start_sql(self):
        self.postgres = Database("postgres", str(self.folder / "postgres"))
        self.callback(self.postgres.stop)

    def start_mongodb(self):
        self.mongodb = self.enter_context(ReplicaSet(self.folder / "mongodb", 1))
        self.documents = self.mongodb.primary()

    def start_s3(self):
        os.environ.update(self.enter_context(s3_server(self.folder / "s3", "uploads")))

    def new_data_folder(self):
        shutil.rmtree(self.data, ignore_errors=True)
        self.data.mkdir(mode=0o700)
        (self.data / "drover.json").write_text(json.dumps({"stores": self.urls}))
        (self.data / "drover.json").chmod(0o600)
        (self.data / "subject-map.yaml").write_text(MAP)

    def review(self):
        """An erasure is only verified after this."""
        review(self.data, self.data / "subject-map.yaml", variables={"HOME": str(self.folder), "XDG_CONFIG_HOME": ""})

    def objects(self):
        names, after = [], ""
        while True:
            page = ElementTree.fromstring(send("GET", "/uploads", list_type="2", start_after=after)[1])
            found = [key.text for key in page.iterfind(".//{*}Key")]
            if not found:
                return [name for name in names if not name.endswith("/")]
            names, after = names + found, found[-1]

    def clear(self):
        self.postgres.sql(f"DROP TABLE IF EXISTS {', '.join(TABLES)} CASCADE;")
        self.documents.run("shop", {"dropDatabase": 1})
        self.redis("FLUSHALL")
        for name in self.objects():
            send("DELETE", f"/uploads/{name}")
        self.qdrant.call("DELETE", "/collections/embeddings")

    def fill(self, customers=(4, 14, 42, 44), each=3, objects=None):
        """Each customer has `each` orders, carts, sessions, points and so on, and has invited the next one."""
        self.clear()
        numbers = [(n, k, n * 1000 + k) for n in customers for k in range(each)]
        rows = {
            "users": [(n, email(n), mark(n), before) for n, before in zip(customers, (r"\N", *customers))],
            "orders": [(id, n, f"{mark(n)} street") for n, _, id in numbers],
            "items": [(id, line, mark(n)) for n, _, id in numbers for line in (1, 2)],
            "invoices": [(id, n, id, mark(n), 100 + k) for n, k, id in numbers],
            "invoice_lines": [(id, id, 100 + k) for _, k, id in numbers],
            "reviews": [(n, n, mark(n)) for n in customers],
            "events": [row for n in customers for row in ((2 * n, "User", n, mark(n)), (2 * n + 1, "Robot", n, "-"))],
            "consents": [(n, n, 1) for n in customers],
            "newsletter": [(email(n),) for n in customers]}
        copies = (f"COPY {table} FROM STDIN;\n" + "".join("\t".join(map(str, row)) + "\n" for row in rows[table])
                  + "\\.\n" for table in TABLES)
        self.postgres.sql(SCHEMA + "\n" + "".join(copies) + "ANALYZE;")
        carts = {id: Oid(id.to_bytes(12, "big")) for _, _, id in numbers}
        self.documents.insert("shop", "carts", [
            {"_id": carts[id], "owner": {"id": str(n) if k == 1 else n, "name": mark(n)},
             "lines": [{"coupon": f"c{id}"}, {"coupon": None}, {"coupon": ""}]} for n, k, id in numbers])
        self.documents.insert("shop", "shipments", [{"_id": id, "cart": carts[id], "to": {"name": mark(n)}}
                                                    for n, _, id in numbers])
        for collection, field in (("carts", "owner.id"), ("shipments", "cart")):
            self.documents.run("shop", {"createIndexes": collection, "indexes": [{"key": {field: 1}, "name": field}]})
        self.redis.many([("SET", "coupon:", "nobody's"), *(("HSET", f"user:{n}", "name", mark(n)) for n in customers)])
        self.redis.many(("SET", key, mark(n)) for n, k, id in numbers for key in (f"session:{n}:{k}", f"coupon:c{id}"))
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda at: send("PUT", f"/uploads/users/{at[0]}/{at[1]}.txt", mark(at[0]).encode()),
                          numbers[:objects]))
        self.qdrant.call("PUT", "/collections/embeddings", {"vectors": {"size": 2, "distance": "Dot"}})
        points = [{"id": id, "vector": [1.0, float(k)], "payload": {"user_id": n, "text": mark(n)}}
                  for n, k, id in numbers]
        for at in range(0, len(points), 1000):
            self.qdrant.call("PUT", "/collections/embeddings/points?wait=true", {"points": points[at:at + 1000]})

    def dump(self):
        lines = self.postgres.sql("".join(f"SELECT '{t}', * FROM {t};" for t in TABLES)).splitlines()
        lines += [f"{name} {doc}" for name in ("carts", "shipments") for doc in self.documents.find("shop", name)]
        lines += [f"redis {key} {value}" for key, value in self.redis.contents().items()]
        lines += [f"object {name} {send('GET', f'/uploads/{name}')[1]}" for name in self.objects()]
        return sorted(lines + [f"point {point}" for point in self.qdrant.points("embeddings").values()])

    def start(self, *words, fault="", **more):
        return start_command([self.drover, "--data", self.data, *words], fault=fault,
                             variables={"HOME": str(self.folder), "XDG_CONFIG_HOME": ""}, **more)

    def run(self, *words, code=0, fault=""):
        """Returns standard output. `messages` is standard error."""
        with self.start(*words, fault=fault) as process:
            try:
                out, self.messages = process.communicate(timeout=600)
            finally:
                process.kill()
        assert has_code(process.returncode, self.messages, code), \
            f"{words}: exit {process.returncode}\n{out}{self.messages}"
        return out

    def json(self, *words, **more):
        return json.loads(self.run(*words, "--json", **more))
