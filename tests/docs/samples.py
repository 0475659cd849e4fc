# SPDX-License-Identifier: Apache-2.0
"""The data that the examples expect."""
import os
import pathlib

import qdrant_folders
import servers
from page import ROOT
from ports import reserve_ports
from tokenserver_world import SECRET, World

SHOP = """
CREATE TABLE sessions (id int PRIMARY KEY, expires timestamptz);
INSERT INTO sessions SELECT n, now() + (n % 2 * 18 - 9) * interval '1 day' FROM generate_series(1, 100) n;
CREATE INDEX ON sessions (expires);
CREATE TABLE users (id int PRIMARY KEY, account_id int, deleted_at timestamptz);
CREATE TABLE orders (id int PRIMARY KEY, user_id int NOT NULL REFERENCES users);
CREATE TABLE invoices (id int PRIMARY KEY, order_id int NOT NULL REFERENCES orders);
CREATE TABLE items (id int PRIMARY KEY, order_id int NOT NULL REFERENCES orders);
CREATE TABLE reviews (id int PRIMARY KEY, user_id int REFERENCES users ON DELETE SET NULL);
CREATE TABLE events (id int PRIMARY KEY, user_id int);
CREATE SCHEMA crm CREATE TABLE notes (id int PRIMARY KEY, owner_id int, owner_type text);
CREATE SCHEMA acme CREATE TABLE visits (id int PRIMARY KEY);
CREATE INDEX orders_user_id ON orders (user_id);
CREATE INDEX invoices_order_id ON invoices (order_id);
CREATE INDEX reviews_user_id ON reviews (user_id);
INSERT INTO users SELECT n, 40 + n / 10, CASE WHEN n < 10 THEN date '2020-01-01' END FROM generate_series(1, 100) n;
INSERT INTO orders SELECT id, id FROM users;
INSERT INTO items SELECT id, id FROM users;
INSERT INTO reviews SELECT id, id FROM users;
INSERT INTO events SELECT id, id FROM users;
INSERT INTO acme.visits SELECT id FROM users;
INSERT INTO invoices VALUES (1, 1);
INSERT INTO crm.notes VALUES (1, 42, 'User'), (2, 42, 'Team');
"""
STAT = "stats/{service:1006}/cinstance:a60/metric:255/"


def app_db(host):
    """The README's table with 2,000 sessions, of which 100 have expired."""
    host.run("""sqlite3 app.db "CREATE TABLE sessions (id INTEGER PRIMARY KEY, expires TEXT);
        CREATE INDEX by_expiry ON sessions (expires); INSERT INTO sessions
        SELECT value, date('now', iif(value % 20, '+9 days', '-9 days')) FROM generate_series(1, 2000)" """)


def sessions_left(host):
    return int(host.run("sqlite3 -cmd '.timeout 60000' app.db 'SELECT count(*) FROM sessions'"))


def shop(host):
    """postgres://app@db/shop with 100 sessions, half of them expired, and 100 users with their rows."""
    db = servers.postgres(host, "db")
    db.sql(SHOP)
    return db


def stats(host):
    """redis://stats with a day of 2019, a day of 2020 and the lifetime total of service 1006."""
    redis = servers.redis(host, "stats")
    redis(f"MSET {STAT}day:20190115 1 {STAT}day:20200115 2 {STAT}eternity 3")
    return redis


def acme(host):
    """mongodb://router with 200 documents in the sharded collection acme.orders. None without MongoDB."""
    tool = servers.mongodb(host, "router")
    if not tool:
        return None
    tool("run", "admin", '{"enableSharding": "acme"}', '{"shardCollection": "acme.orders", "key": {"customer": 1}}')
    tool("fill", "acme", "orders", "0", "200", '{"customer": "$n"}')
    return tool


def articles(host):
    """http://qdrant:6333 with 30 points in the collection articles. A third belong to the tenant acme."""
    server = servers.qdrant(host, "qdrant")
    server.call("PUT", "/collections/articles", {"vectors": {"size": 2, "distance": "Dot"}, "shard_number": 2})
    server.call("PUT", "/collections/articles/points?wait=true", {"points": [
        {"id": n, "vector": [n, 0.5], "payload": {"tenant": "other" if n % 3 else "acme", "year": 2020 + n % 5}}
        for n in range(30)]})
    return server


def uploads(host, *more_buckets):
    """s3://uploads with the files of the users 4 and 42."""
    server = f"{servers.SUPPORT}/s3_server.sh"
    if reason := host.run(f"{server} available || true").strip():
        host.missing["s3://"] = reason
        return
    settings = host.run(f"setsid --wait {server} start {host.top}/s3 uploads {' '.join(more_buckets)}")
    os.environ.update(line.split("=", 1) for line in settings.split())
    for name in ("users/4/a.txt", "users/42/a.txt", "avatars/4.png"):
        host.run(f"{server} curl {host.top}/s3 /uploads/{name} -X PUT --data x")


def stopped_peers(_):
    """The folders qdrant1 to qdrant3, with the collection articles."""
    qdrant_folders.write_cluster([pathlib.Path(f"qdrant{n}") for n in (1, 2, 3)], "articles",
                                 [f"http://127.0.0.1:{port}/" for port in reserve_ports(3)], shards=2)


def tokenserver(host):
    """mysql://app@db/tokenserver with ten old records, their storage node, and the file master.secret."""
    tokens = World("mariadb", 1)
    servers.name_mariadb(host, "db", tokens.db, "tokenserver").load(ROOT / "tests/support/tokenserver_schema.mysql.sql")
    tokens.db.sql("CREATE USER purger IDENTIFIED BY 'password';")
    tokens.clear()
    tokens.old(range(1, 11))
    host.write("master.secret", SECRET)
    return tokens
