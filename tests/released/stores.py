# SPDX-License-Identifier: Apache-2.0
"""The databases that the stored operations work on. All are read without drover's help."""
import contextlib
import hashlib
import itertools
import json
import os
import re
import socket
import sqlite3
import subprocess
import time

import manticore_nodes
import mongo_client
import mongo_tool
import sql_database
import sql_wire
from mongo_bson import Date, ejson, from_ejson
from ports import reserve_ports
from program import LIMIT_S, wait_for
from snapshot import facts_of, load_sqlite
from harness import Skipped

manticore_nodes.START_S = LIMIT_S


SHOP = """
    CREATE TABLE users(id INT PRIMARY KEY, account INT, gone INT, name VARCHAR(20), invited_by INT,
                       FOREIGN KEY (invited_by) REFERENCES users(id) ON DELETE SET NULL);
    CREATE TABLE orders(id INT PRIMARY KEY, account INT, user_id INT, total DECIMAL(6, 2),
                        FOREIGN KEY (user_id) REFERENCES users(id) ON DELETE CASCADE);
    CREATE TABLE items(order_id INT, line INT, seen DATE, PRIMARY KEY (order_id, line),
                       FOREIGN KEY (order_id) REFERENCES orders(id) ON DELETE CASCADE);
    CREATE TABLE invoices(id INT PRIMARY KEY, order_id INT, FOREIGN KEY (order_id) REFERENCES orders(id));
    CREATE TABLE reviews(id INT PRIMARY KEY, user_id INT,
                         FOREIGN KEY (user_id) REFERENCES users(id) ON DELETE SET NULL);
    CREATE TABLE events(user_id INT, what VARCHAR(20));
""" + "".join(f"""
    INSERT INTO users VALUES ({n}, {n % 2}, {int(n != 4)}, 'it''s {n}', {n - 1 or 'NULL'});
    INSERT INTO orders VALUES ({10 * n}, {n % 2}, {n}, {n / 4});
    INSERT INTO items VALUES ({10 * n}, 1, '2020-02-0{n}'), ({10 * n}, 2, NULL);
    INSERT INTO reviews VALUES ({n}, {n});
    INSERT INTO events VALUES ({n}, 'twin'), ({n}, 'twin');
""" for n in range(1, 7)) + "INSERT INTO invoices VALUES (1, 50);"


def digest(items):
    lines = sorted(map(repr, items))
    return f"{len(lines)} items, {hashlib.sha256(repr(lines).encode()).hexdigest()[:12]}"


def fnv1a(text):
    value = 14695981039346656037
    for byte in text.encode():
        value = (value ^ byte) * 1099511628211 % 2 ** 64
    return value


class Store:
    """Subclasses add seed(folder), which makes the first data, and contents(folder), which describes the data."""
    url, ports = None, ()
    env = {}  # what drover needs to reach it

    def __init__(self, top):
        """Starts the server, if there is one."""

    def prepare(self, folder):
        """Called with each new working folder, before `ports` is read."""

    def facts(self, folder):
        """Values other than ports that drover stores about this server, by name."""
        return {}

    def logins(self):
        """The URLs that have a password, by the names that they get in the configuration."""
        return {}

    def save(self, folder):
        """Writes the server's data into the folder."""

    def load(self, folder):
        """Replaces the server's data by what save() wrote."""

    def close(self):
        """Stops the server."""


class Sqlite(Store):
    url = "sqlite:app.db"
    OBJECTS = """SELECT type, name FROM sqlite_schema
                 WHERE tbl_name NOT IN ('drover_shards', 'drover_collections', 'drover_pass', 'drover_owners',
                                        'drover_changes', 'drover_fences', 'sqlite_sequence')"""

    def seed(self, folder):
        rows = ",".join(f"({n}, {n % 4}, 'it''s {n}', x'00ff{n:02x}', {n / 4 if n % 5 else 'NULL'})" for n in range(12))
        load_sqlite(folder / "app.db", "CREATE TABLE log(id INTEGER PRIMARY KEY, age INT, note TEXT, raw BLOB, f REAL);"
                                       f"INSERT INTO log VALUES {rows};")

    def seed_shop(self, folder):
        load_sqlite(folder / "app.db", SHOP)

    def seed_triggers(self, folder):
        """The trigger changes a row that the same transaction deletes later."""
        self.seed_shop(folder)
        load_sqlite(folder / "app.db", """CREATE TRIGGER count_down AFTER DELETE ON items
            BEGIN UPDATE orders SET total = total - 1 WHERE id = old.order_id; END;""")

    def hide_row(self, folder):
        load_sqlite(folder / "app.db", "UPDATE log SET age = age + 10 WHERE id IN (1, 2);")

    def show_row(self, folder):
        load_sqlite(folder / "app.db", "UPDATE log SET age = age - 10 WHERE id IN (1, 2);")

    def contents(self, folder):
        found = {}
        for path in folder.glob("*.db"):
            with contextlib.closing(sqlite3.connect(path)) as db:
                for kind, name in db.execute(self.OBJECTS).fetchall():
                    rows = db.execute(f'SELECT * FROM "{name}"') if kind == "table" else None
                    found[f"{path.name} {name}"] = digest(rows) if rows else kind
        return found


class ShardedSqlite(Sqlite):
    url = "sqlite:layout.db"

    def seed(self, folder):
        load_sqlite(folder / "layout.db", """
            CREATE TABLE drover_shards(name, path);
            CREATE TABLE drover_collections(database, name, sharding, key, hash_column, primary_node, epoch);
            CREATE TABLE drover_chunks(database, name, node, min, max);
            INSERT INTO drover_shards VALUES ('s0', 's0.db'), ('s1', 's1.db');
            INSERT INTO drover_collections VALUES ('acme', 'orders', 'range', '["k"]', NULL, 's0', 1);
            INSERT INTO drover_chunks VALUES ('acme', 'orders', 's0', '[]', '[5]'),
                                             ('acme', 'orders', 's1', '[5]', '[]');""")
        for shard in (0, 1):
            rows = ",".join(f"({n}, {n}, 'order {n}')" for n in range(5 * shard, 5 * shard + 5))
            load_sqlite(folder / f"s{shard}.db", f"""
                CREATE TABLE "acme.orders"(id INTEGER PRIMARY KEY, k INT, note TEXT DEFAULT 'a;b');
                CREATE INDEX "acme.by_k" ON "acme.orders"(k);
                CREATE UNIQUE INDEX "acme.by_note" ON "acme.orders"(note);
                INSERT INTO "acme.orders" VALUES {rows};
                CREATE TABLE "globex.orders" AS SELECT 1 AS id;""")


class SqliteNodes(Sqlite):
    """The nodes of a sharded table."""
    url, columns = None, "id INTEGER PRIMARY KEY, v TEXT"

    def seed(self, folder):
        for name in ("n1", "n2", "n3"):
            (folder / f"{name}.db").touch()

    def node_url(self, name):
        return f"sqlite:{name}.db"

    def fill(self, drover):
        for shard in drover.json("table", "status", "users")["shards"]:
            rows = ",".join(f"({n}, 'user {n}')" for n in range(1, 13) if manticore_nodes.route(n, 2) == shard["shard"])
            for name in shard["holders"]:
                load_sqlite(drover.folder / f"{name}.db", f"INSERT INTO {shard['table']} VALUES {rows}")

    @contextlib.contextmanager
    def without(self, folder, name):
        away = (folder / f"{name}.db").rename(folder / "away")
        yield
        away.rename(folder / f"{name}.db")


class SqlServer(Store):
    EVENTS = "INSERT INTO events VALUES " + ",".join(f"({n}, 'event {n}')" for n in range(1, 16, 2)) + ";"

    def __init__(self, top):
        self.server = sql_database.Database(self.kind, top / self.kind)
        self.url, self.ports = self.server.url, [self.server.port]
        self.query = self.client(self.server.port, "drover", "drover", self.server.password, LIMIT_S).query

    def logins(self):
        return {"shop": self.url}

    def tables(self):
        rows = self.query(f"SELECT table_name FROM information_schema.tables WHERE table_schema = '{self.schema}'")
        return [row[0] for row in rows]

    def replace(self, script):
        drops = "".join(f"DROP TABLE IF EXISTS {name} CASCADE;" for name in self.tables())
        self.query(self.before_load + drops + script + "SELECT 1")

    def seed_shop(self, folder):
        self.replace(SHOP)

    def seed(self, folder, width=20):
        rows = ",".join(f"({n}, {n % 4}, 'it''s {n}', {n / 4 if n % 5 else 'NULL'}, '2020-02-{n + 1:02}')"
                        for n in range(12))
        self.replace(f"CREATE TABLE log(id INT PRIMARY KEY, age INT, note VARCHAR({width}), f DECIMAL(6, 2), "
                     f"seen DATE); CREATE INDEX by_note ON log(note); INSERT INTO log VALUES {rows};")

    def seed_history(self, folder):
        self.seed(folder)
        self.query("CREATE TABLE old(id INT PRIMARY KEY, age INT, note VARCHAR(20), f DECIMAL(6, 2), seen DATE)")

    def seed_wide(self, folder):
        """With room for a hash."""
        self.seed(folder, 30)

    def seed_partitions(self, folder):
        self.replace(self.partitions + self.EVENTS)

    def save(self, folder):
        text = subprocess.check_output([*self.dump, "-h127.0.0.1", f"--port={self.server.port}", "drover"],
                                       env=self.server.env, text=True)
        (folder / "server.sql").write_text(re.sub(r"(?m)^((--|/\*|\\|SET |SELECT ).*)?\n", "", text))

    def load(self, folder):
        self.replace((folder / "server.sql").read_text())

    def contents(self, folder):
        found = {name: digest(map(tuple, self.query(f"SELECT * FROM {name}"))) for name in self.tables()
                 if name != "drover_moves"}
        bounds = sorted(" ".join(row) for row in self.query(self.bounds))
        found |= {"partitions": bounds} if bounds else {}
        return found | {"indexes": sorted(row[0] for row in self.query(self.indexes))}

    def close(self):
        self.server.stop()


class MariaDb(SqlServer):
    kind, schema, client = "mariadb", "drover", sql_wire.MariaDb
    before_load = "SET foreign_key_checks = 0;"
    dump = ["mariadb-dump", "--no-defaults", "--compact", "-udrover"]
    indexes = """SELECT index_name FROM information_schema.statistics
                 WHERE table_schema = 'drover' AND table_name <> 'drover_moves'"""
    bounds = """SELECT partition_name, partition_description FROM information_schema.partitions
                WHERE table_schema = 'drover' AND partition_name IS NOT NULL"""
    partitions = """CREATE TABLE events(id INT PRIMARY KEY, what VARCHAR(20)) PARTITION BY RANGE (id) (
        PARTITION p0 VALUES LESS THAN (4), PARTITION p1 VALUES LESS THAN (8), PARTITION p2 VALUES LESS THAN (12),
        PARTITION p3 VALUES LESS THAN (16));"""

    def facts(self, folder):
        (installation, host), = self.query("SELECT HEX(CRC32(CONCAT(@@datadir, @@server_id))), HEX(CRC32(@@hostname))")
        return {"installation and host": f":{installation}:{host}:"}


class Postgres(SqlServer):
    kind, schema, client = "postgres", "public", sql_wire.Postgres
    before_load = ""
    dump = ["pg_dump", "--rows-per-insert=100", "--no-owner", "--no-privileges", "-Udrover"]
    indexes = "SELECT indexname FROM pg_indexes WHERE schemaname = 'public' AND tablename <> 'drover_moves'"
    bounds = "SELECT relname, pg_get_expr(relpartbound, oid) FROM pg_class WHERE relispartition AND relkind = 'r'"
    partitions = "CREATE TABLE events(id INT PRIMARY KEY, what VARCHAR(20)) PARTITION BY RANGE (id);" + "".join(
        f"CREATE TABLE events_{n} PARTITION OF events FOR VALUES FROM ({4 * n}) TO ({4 * n + 4});" for n in range(4))

    def facts(self, folder):
        """With another start, the server would look like a copy of the recorded one."""
        (server, start), = self.query("""SELECT system_identifier,
            to_hex((extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint) FROM pg_control_system()""")
        return {"server": server, "server start": start}


class Redis(Store):
    MARKED = "set_with_services_marked_for_deletion"
    HOT = "stats/{service:7}/uinstance:u/metric:m/hour:201912161"

    def __init__(self, top):
        self.ports = reserve_ports(1)
        self.url = f"redis://127.0.0.1:{self.ports[0]}"
        self.process = subprocess.Popen(["redis-server", "--bind", "127.0.0.1", "--port", str(self.ports[0]),
                                         "--save", "", "--dir", top], stdout=subprocess.DEVNULL)
        wait_for("Redis", lambda: socket.create_connection(("127.0.0.1", self.ports[0]))).close()

    def call(self, *lines):
        replies = subprocess.check_output(["redis-cli", "--json", "-p", str(self.ports[0])], text=True,
                                          input="\n".join(lines) + "\n")
        return [json.loads(reply) for reply in replies.splitlines()]

    def seed(self, folder):
        """The keys are spread over the generated sequence, so a change of its order leaves some behind."""
        paths = ("metric:m", "response_code:404", "cinstance:a/metric:m", "uinstance:u/metric:m")
        periods = ("eternity", "month:20191201", "week:20191216", "day:20191216", "hour:201912161", "day:20180101")
        keys = [f"stats/{{service:7}}/{path}/{period}" for path in paths for period in periods]
        keys += [f"stats/{{service:{service}}}/metric:m/eternity" for service in ("8", 'a "b')]
        self.call("FLUSHALL", f"SADD {self.MARKED} 7 'a \"b'", *(f"SET '{key}' {n}" for n, key in enumerate(keys)))

    def facts(self, folder):
        """A plan notes a hash of the server's ids. While that stays the same, verification may only spot-check."""
        info = subprocess.check_output(["redis-cli", "-p", str(self.ports[0]), "INFO"], text=True)
        ids = re.findall(r"(?:run_id|master_replid):(\w+)", info)
        return {"servers": f"{fnv1a(''.join(ids)):016x}", "run": f"{fnv1a(ids[0] + chr(0)):016x}"}

    def seed_sessions(self, folder):
        self.call("FLUSHALL", "SET other 1", *(f"SET session:{n} {n}" for n in range(4)),
                  *(f"HSET session:{n} user {n}" for n in range(4, 8)))

    def seed_crowded(self, folder):
        """A small server is never spot-checked. The filler is not recorded."""
        self.seed(folder)
        self.call("EVAL \"for n = 1, 100000 do redis.call('SET', 'filler' .. n, 1) end\" 0")

    def start_writer(self, folder):
        """Keeps changing a key that comes too late in the generated sequence for a spot check."""
        self.old_value, = self.call(f"GET {self.HOT}")
        self.writer = subprocess.Popen(["redis-cli", "-p", str(self.ports[0]), "-r", "-1", "INCR", self.HOT],
                                       stdout=subprocess.DEVNULL)
        wait_for("the writer", lambda: self.call(f"GET {self.HOT}") != [self.old_value])

    def stop_writer(self, folder):
        self.writer.kill()
        self.writer.wait()
        self.call(f"SET {self.HOT} {self.old_value}")

    def commands(self):
        keys, marked = map(sorted, self.call("KEYS *", f"SMEMBERS {self.MARKED}"))
        keys = [key for key in keys if key != self.MARKED and not key.startswith("filler")]
        facts = self.call(*(f"{ask} '{key}'" for key in keys for ask in ("TYPE", "PEXPIRETIME")))
        is_hash = {key: kind == "hash" for key, kind in zip(keys, facts[::2], strict=True)}
        values = self.call(*(f"HGET '{key}' user" if is_hash[key] else f"GET '{key}'" for key in keys))
        return ([f"HSET '{key}' user {value}" if is_hash[key] else f"SET '{key}' {value}"
                 for key, value in zip(keys, values, strict=True)]
                + [f"PEXPIREAT '{key}' {at}" for key, at in zip(keys, facts[1::2], strict=True) if at > 0]
                + [f"SADD {self.MARKED} '{service}'" for service in marked])

    def save(self, folder):
        (folder / "server.redis").write_text("\n".join(self.commands()))

    def load(self, folder):
        self.call("FLUSHALL", (folder / "server.redis").read_text())

    def contents(self, folder):
        """Expiries count in days from now, which is the same in each unpacked copy."""
        def days(match):
            return f"{round((int(match[0]) / 1000 - time.time()) / 86400)} days"
        return {"keys": digest(re.sub(r"\d{13}$", days, line) for line in self.commands())}

    def close(self):
        self.process.kill()
        self.process.wait()


class MongoDb(Store):
    """A cluster of its own, because the folders name the shards a and b and a router on loopback."""
    SERVER = sql_database.HERE / "mongo_server.sh"

    def __init__(self, top):
        self.folder = top / "mongodb"
        env = {name: value for name, value in os.environ.items() if name != "DROVER_TEST_MONGODB_URI"}
        found = subprocess.run([self.SERVER, "available"], env=env, text=True, stdout=subprocess.PIPE, check=False)
        if found.returncode != 0:
            raise Skipped(found.stdout.strip())
        started = subprocess.check_output([self.SERVER, "start", self.folder], env=env, text=True)
        self.ports = [int(re.search(r"ROUTER=.*:(\d+)", started)[1])]
        self.url = f"mongodb://127.0.0.1:{self.ports[0]}"
        self.client = mongo_client.Client(self.ports[0], timeout=LIMIT_S)

    def replace(self, collections):
        client = self.client
        for database in ("acme", "status"):
            client.run(database, {"dropDatabase": 1})
        for name, c in collections.items():
            client.admin(enableSharding="acme", primaryShard="a")
            client.run("acme", {"create": name, **c["options"]})
            if c["key"]:
                client.admin(shardCollection=f"acme.{name}", key=c["key"])
            if c["key"] == {"k": 1}:
                client.admin(split=f"acme.{name}", middle={"k": 3})
                mongo_tool.on_each(client, f"acme.{name}", [{"k": 0}, {"k": 3}], mongo_tool.shards(client))
            if c["no_balance"]:
                client.run("config", {"update": "collections",
                                      "updates": [{"q": {"_id": f"acme.{name}"}, "u": {"$set": {"noBalance": True}}}]})
            for index, key in c["indexes"].items():
                client.run("acme", {"createIndexes": name, "indexes": [{"name": index, "key": key}]})
            client.insert("acme", name, c["documents"])

    def seed(self, folder):
        common = {"options": {"validationAction": "warn"}, "no_balance": False, "indexes": {"by_at": {"at": 1}},
                  "documents": [{"_id": n, "k": n, "age": n % 3, "at": Date(n)} for n in range(6)]}
        keys = {"ranged": {"k": 1}, "hashed": {"k": "hashed"}, "plain": None}
        self.replace({name: common | {"key": key} for name, key in keys.items()})

    def seed_people(self, folder):
        documents = [{"_id": n, "k": n, "age": n % 3, "at": Date(1500000000000 + n), "name": f"user {n}",
                      "homes": [{"street": "x"}]} for n in range(8)]
        self.replace({"plain": {"options": {}, "no_balance": False, "indexes": {"by_at": {"at": 1}}, "key": None,
                                "documents": documents}})

    def facts(self, folder):
        return {"cluster": ejson(self.client.find("config", "version")[0]["clusterId"])["$oid"]}

    def collections(self):
        found = {}
        for info in self.client.all("acme", {"listCollections": 1}):
            name = info["name"]
            sharding = mongo_tool.metadata(self.client, f"acme.{name}") or {}
            indexes = self.client.all("acme", {"listIndexes": name})
            found[name] = {"options": info["options"], "key": sharding.get("key"),
                           "no_balance": bool(sharding.get("noBalance")),
                           "indexes": {i["name"]: i["key"] for i in indexes if i["name"] != "_id_"},
                           "documents": self.client.find("acme", name, sort={"_id": 1})}
        return ejson(found)

    def save(self, folder):
        (folder / "server.json").write_text(json.dumps(self.collections()))

    def load(self, folder):
        self.replace(from_ejson(json.loads((folder / "server.json").read_text())))

    def contents(self, folder):
        return {name: c | {"documents": digest(c["documents"])} for name, c in self.collections().items()}

    def close(self):
        subprocess.run([self.SERVER, "stop", self.folder], check=True)


class Manticore(Store):
    """Always stand-ins. Their files are in the working folder."""
    columns = "id bigint, v string"

    def __init__(self, top):
        self.nodes = {}

    @property
    def ports(self):
        return [int(address.split(":")[1]) for node in self.nodes.values() for address in (node.sql, node.binary)]

    def prepare(self, folder):
        self.close()
        addresses = [f"127.0.0.1:{port}" for port in reserve_ports(6)]
        for number in (1, 2, 3):
            node = manticore_nodes.Node(number, addresses.pop(), str(folder / f"n{number}"), options=["--restored"])
            node.binary = addresses.pop()
            self.nodes[node.name] = node

    def seed(self, folder):
        for node in self.nodes.values():
            os.makedirs(node.folder, exist_ok=True)
            node.start()

    def load(self, folder):
        self.seed(folder)
        known = set()
        for node in self.nodes.values():  # After all members were down, one of them has to start the cluster.
            for name in node.clusters().keys() - known:
                known.add(name)
                node.ask(f"SET CLUSTER {name} GLOBAL 'pc.bootstrap' = 1")
        wait_for("the clusters", lambda: all((c["status"], c["node_state"]) == ("primary", "synced")
                                             for node in self.nodes.values() for c in node.clusters().values()))

    def facts(self, folder):
        """The name of a cluster has a hash of its owner and one of its members' addresses."""
        found = {"clusters": f"drover_{fnv1a(facts_of(folder)['owner']) & 0xffffff:06x}_"}
        for names in (*itertools.combinations(self.nodes, 1), *itertools.combinations(self.nodes, 2), self.nodes):
            hashes = (fnv1a(self.nodes[name].binary) for name in names)
            found[" ".join(names)] = f"{sum((h ^ h >> 29) * (h | 1) for h in hashes) % 2 ** 64 >> 16:012x}"
        return found

    def node_url(self, name):
        return f"manticore://{self.nodes[name].sql}"

    def fill(self, drover):
        self.nodes["n1"].ask("INSERT INTO users (id, v) VALUES " + ",".join(f"({n}, 'u{n}')" for n in range(1, 13)))

    @contextlib.contextmanager
    def without(self, folder, name):
        dead = self.nodes[name]
        dead.die()
        wait_for("the loss of the quorum",
                 lambda: all(c["status"] != "primary" for c in self.nodes["n1"].clusters().values()))
        yield
        dead.start()

    def contents(self, folder):
        found = {}
        for name, node in self.nodes.items():
            found |= {f"{name} {t}": digest(node.rows(t).items()) for t in node.tables() | node.tables(True)
                      if not t.endswith("_drover")}
            found |= {f"{name} cluster {cluster}": sorted(c["tables"]) for cluster, c in node.clusters().items()}
        for fact, value in self.facts(folder).items():
            found = {key.replace(value, f"({fact})"): content for key, content in found.items()}
        return found

    def close(self):
        for node in self.nodes.values():
            if node.process:
                node.die()
