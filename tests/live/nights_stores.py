# SPDX-License-Identifier: Apache-2.0
"""The servers of test_policies_over_weeks.py, and the places in them that its application adds items to, touches and
lists."""
import collections

import sql_database
from mongo_bson import Date
from mongo_set import ReplicaSet, find_mongod
from week_stores import Redis, literal

Item = collections.namedtuple("Item", "at id owner")  # the newer is the greater


def why_missing():
    return (sql_database.why_missing("postgres") or sql_database.why_missing("mysql")
            or ("" if find_mongod() else "MongoDB is not installed"))


def start_servers(folder, stack):
    """PostgreSQL, MySQL, MongoDB and Redis, each with a `url`."""
    def stopped_later(server):
        stack.callback(server.stop)
        return server
    redis = stopped_later(Redis(folder))
    redis.url = f"redis://127.0.0.1:{redis.port}"
    return (*(stopped_later(sql_database.Database(kind, folder / kind)) for kind in ("postgres", "mysql")),
            stack.enter_context(ReplicaSet(folder, 1)), redis)


class Rows:
    rows_each = 1

    def __init__(self, server, table, time_type):
        self.query, self.table, self.is_epoch = server.connect().query, table, time_type == "bigint"
        self.query(f"CREATE TABLE {table} (id INT PRIMARY KEY, at {time_type}, owner INT NOT NULL, views INT)")
        self.query(f"CREATE INDEX {table}_by_time ON {table} (at)")
        self.query(f"CREATE INDEX {table}_by_owner ON {table} (owner, at)")

    def add(self, items):
        rows = (f"({id}, {int(at.timestamp()) * 1000 if self.is_epoch else literal(at)}, {owner}, 0)"
                for at, id, owner in items)
        self.query(f"INSERT INTO {self.table} VALUES {', '.join(rows)}")

    def touch(self, item):
        self.query(f"UPDATE {self.table} SET views = views + 1 WHERE id = {item.id}")

    def ids(self):
        return {int(row[0]) for row in self.query(f"SELECT id FROM {self.table}")}


class Orders(Rows):
    """Each has two lines."""
    rows_each = 3

    def __init__(self, server):
        super().__init__(server, "orders", "timestamp")
        self.query("CREATE TABLE lines (order_id INT REFERENCES orders, n INT, PRIMARY KEY (order_id, n))")

    def add(self, items):
        super().add(items)
        self.query("INSERT INTO lines VALUES " + ", ".join(f"({item.id}, {n})" for item in items for n in (1, 2)))

    def ids(self):
        whole = {int(row[0]) for row in self.query("SELECT order_id FROM lines GROUP BY 1 HAVING count(*) = 2")}
        assert whole == super().ids(), "an order has lost a line"
        return whole


class Documents:
    rows_each = 1

    def __init__(self, servers):
        self.client = servers.primary()
        self.client.run("app", {"createIndexes": "logs", "indexes": [{"key": {"at": 1}, "name": "at"}]})

    def add(self, items):
        self.client.insert("app", "logs", [{"_id": id, "at": Date(int(at.timestamp()) * 1000), "owner": owner}
                                           for at, id, owner in items])

    def touch(self, item):
        self.client.run("app", {"update": "logs", "updates": [{"q": {"_id": item.id}, "u": {"$inc": {"views": 1}}}]})

    def ids(self):
        return {document["_id"] for document in self.client.find("app", "logs")}


class Carts:
    """Hashes, of which every other has its time as text."""
    rows_each = 1

    def __init__(self, server):
        self.client = server.copies[0]

    def add(self, items):
        self.client.many([("HSET", f"cart:{owner}:{id}", "at", at.isoformat() if id % 2 else int(at.timestamp()))
                          for at, id, owner in items])

    def touch(self, item):
        self.client.call("EVAL", "if redis.call('EXISTS', KEYS[1]) == 1 then redis.call('HINCRBY', KEYS[1], 'views', 1)"
                         " end", 1, f"cart:{item.owner}:{item.id}")

    def ids(self):
        return {int(key.rpartition(b":")[2]) for key in self.client.keys() if key != b"drover_holds"}
