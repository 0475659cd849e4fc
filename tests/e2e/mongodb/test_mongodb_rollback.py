#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Rollbacks after the collection, the application or the servers have changed.

The cases run on a sharded cluster, except those that start a standalone server or a replica set."""
import contextlib
import json
import shutil
import subprocess
import sys

import paths  # noqa: F401
from mongodb_cases import TENANT, FailPoint, main, wait_for
import mongo_tool
from lost_folder import lose
from mongo_assemble import SETTINGS
from mongo_bson import Bin, Date, Dec, Long, Ts
from mongo_client import Client
from ports import reserve_port
from secrecy import MARK, Vault
from conda import find_programs
from harness import same

NS = f"{TENANT}.c"
YEAR_2001, YEAR_2200 = Date(10**12), Date(7258118400000)


class Shop:
    """The tenant's database on one deployment, and drover's first operation on it."""

    def __init__(self, client, uri, drover):
        self.client, self.uri, self.drover = client, uri, drover
        self.run(dropDatabase=1)

    def run(self, **command):
        return self.client.run(TENANT, command)

    def insert(self, documents, name="c"):
        self.client.insert(TENANT, name, list(documents))

    def index(self, name, key, **options):
        self.run(createIndexes="c", indexes=[{"name": name, "key": key, **options}])

    def documents(self, name="c"):
        return sorted(bytes(document.raw) for document in self.client.find(TENANT, name))

    def ids(self, name="c"):
        return sorted(document["_id"] for document in self.client.find(TENANT, name))

    def names(self):
        return sorted(entry["name"] for entry in self.client.all(TENANT, {"listCollections": 1}))

    def definition(self, name="c"):
        """Options and indexes, with the type of each value."""
        entry, = self.client.all(TENANT, {"listCollections": 1, "filter": {"name": name}})
        indexes = {index["name"]: {field: getattr(value, "raw", (type(value), value)) for field, value in index.items()}
                   for index in self.client.all(TENANT, {"listIndexes": name})}
        return bytes(entry["options"].raw), indexes

    def erase(self, *options):
        self.drover.run("mongodb", "drop", "--url", self.uri, "--database", TENANT, "--yes", "--quiet", *options)

    def erase_in_batches(self, size):
        self.erase("--batch-min", str(size), "--batch-max", str(size), "--target-ms", "60000")

    def answer(self, exit_code, *options):
        return json.loads(self.drover.run("rollback", "1", "--yes", "--json", *options, exit_code=exit_code).stdout)

    def listed(self):
        return self.drover.json("report", "1").get("conflict_list", {"first": []})["first"]

    def roll_back(self, restored, rejects, *options):
        """`rejects` maps each _id that stays away to its cause. A dry run must foresee the same, and write nothing."""
        misfits = sum(not cause.endswith("_taken") for cause in rejects.values())
        before = {name: self.documents(name) for name in self.names()}
        foreseen = self.answer(9 if rejects else 0, "--dry-run", *options)
        same({name: self.documents(name) for name in self.names()}, before)
        done = self.answer(9 if rejects else 0, *options)
        for items, lines in (foreseen["items"], foreseen["not_restored"]), (done["items"], self.listed()):
            same({line["key"]["_id"]: line["cause"] for line in lines}, rejects)
            same((items["undone"], items["conflicts"], items["misfits"]), (restored, len(rejects) - misfits, misfits))
            assert "private" not in json.dumps(lines), lines
        for key in list(rejects)[:1]:
            found = self.drover.json("archive", "find", "--key", json.dumps(key))["found"]
            same(found[-1]["returned"]["state"], "failed")
        return foreseen

    def differences(self, *options):
        self.answer(9, *options)
        assert all(line["cause"] == "definition_differs" for line in self.listed()), self.listed()
        return sorted(name for line in self.listed() for name in line["key"].values())


def on_cluster(case):
    return lambda cluster, drover: case(Shop(cluster.router, f"mongodb://{cluster.address}", drover))


def numbered(count):
    return [{"_id": i, "n": i} for i in range(count)]


# ---- documents ----

def purge(shop, *options, **expected):
    return shop.drover.run("mongodb", "purge", "--url", shop.uri, "--database", TENANT, "--collection", "c",
                           "--filter", '{"_id": {"$lt": 30}}', "--yes", *options, **expected)


def rehearsed(shop):
    shop.insert(numbered(100))
    whole = shop.documents()
    plan = purge(shop, "--dry-run").stdout
    assert "20 documents" in plan and "untested" not in plan, plan
    same(shop.documents(), whole)
    # Unless the server shows that it has understood the transaction, it must not be given a delete.
    with FailPoint(shop.client, "failCommand", failCommands=["count", "delete"], errorCode=59) as failing:
        assert "untested" in purge(shop, "--dry-run").stdout
    same((failing.hits, shop.documents()), (1, whole))


def queryable_encryption(shop):
    """The documents are written in their stored form, as the restore of a dump does."""
    key = Bin(4, bytes(range(16)))
    for name in "enxcol_.c.esc", "enxcol_.c.ecoc":
        shop.run(create=name, clusteredIndex={"key": {"_id": 1}, "unique": True})
    shop.run(create="c", encryptedFields={"fields": [
        {"keyId": key, "path": "ssn", "bsonType": "string", "queries": {"queryType": "equality"}}]})
    shop.run(insert="c", bypassDocumentValidation=True, documents=[
        {"_id": n, "ssn": Bin(6, b"\x0e" + bytes(range(16)) + b"\x02" + bytes(160)),
         "__safeContent__": [Bin(0, bytes([n]) * 32)]} for n in range(50)])
    whole = shop.documents()
    purge(shop)
    shop.roll_back(30, {})
    same(shop.documents(), whole)


def prepared_unique_index(shop):
    shop.insert({"_id": n, "a": [{"b": n}, {"b": -n - 1}]} for n in range(100))
    shop.index("ab", {"a.b": 1})
    prepare = {"collMod": "c", "index": {"name": "ab", "prepareUnique": True}}
    shop.run(**prepare)
    purge(shop, "--dry-run")
    shop.run(collMod="c", index={"name": "ab", "prepareUnique": False})
    shop.insert([{"_id": 100, "a": [{"b": 29}]}])  # its twin is beyond the trial's documents
    shop.run(**prepare)
    whole = shop.documents()
    assert "prepareUnique" in purge(shop, exit_code=3).stderr
    purge(shop, "--accept", f"rejected-documents:{NS}")
    shop.roll_back(29, {29: "unique_taken"})
    shop.run(collMod="c", index={"name": "ab", "prepareUnique": False})
    shop.answer(0)
    same(shop.documents(), whole)


def dropped_again(shop):
    shop.insert(numbered(20))
    shop.erase("--drop-when-empty")
    shop.answer(0)
    shop.erase("--collection", "c", "--filter", '{"n": {"$lt": 5}}', "--allow-scan")
    shop.run(delete="c", deletes=[{"q": {"_id": 9}, "limit": 1}])
    same(shop.answer(9)["items"]["conflicts"], 5)
    same(shop.ids(), list(range(5, 20)))
    shop.erase("--drop-when-empty", "--again")
    same(shop.answer(9)["items"]["conflicts"], 20)
    same(shop.names(), [])


def named_store(shop):
    shop.insert(numbered(20))
    whole = shop.documents()
    (shop.drover.folder / "data").mkdir()
    (shop.drover.folder / "data/drover.json").write_text(json.dumps({"stores": {"docs": shop.uri}}))
    shop.uri = "docs"
    shop.erase("--config-url", "docs", "--status-url", "docs", "--status-database", "named_drover")
    same(shop.documents(), [])
    assert shop.client.all("named_drover", {"listCollections": 1})
    shop.roll_back(20, {})
    same(shop.documents(), whole)


def every_byte(shop):
    shop.run(insert="c", bypassEmptyTsReplacement=True, documents=[
        {"_id": 0, "z": 1, "a": Ts(0, 0), "m": {"y": Ts(0, 0), "b": Long(1)}},
        {"_id": 1, "a": -0.0, "b": float("nan"), "c": Dec(bytes(15) + b"\x30"), "a.b": 1, "in": {"$x": 1}},
        {"_id": 2, "text": "\udcff\0"}])
    whole = shop.documents()
    shop.erase()
    shop.roll_back(3, {})
    same(shop.documents(), whole)
    shop.run(delete="c", deletes=[{"q": {"_id": 0}, "limit": 1}])
    shop.roll_back(3, {})
    same(shop.documents(), whole)


def server_replaces_timestamps(cluster, drover):
    """An older server refuses the option that keeps them."""
    shop = Shop(cluster.router, f"mongodb://{cluster.address}", drover)
    shop.run(insert="c", bypassEmptyTsReplacement=True, documents=[{"_id": 0, "at": Ts(0, 0)}, {"_id": 1}])
    shop.erase()
    for exit_code, options, ids in (9, [], [1]), (0, ["--convert-column", "at"], [0, 1]):
        with FailPoint(cluster.router, "failCommand", {"times": 1}, failCommands=["insert"], errorCode=40415):
            same(shop.answer(exit_code, *options)["items"]["undone"], len(ids))
        same(shop.ids(), ids)


def among_others(shop):
    """The scan that reads documents back ends before it has seen them all."""
    shop.insert({"_id": i, "n": i % 10} for i in range(1000))
    whole = shop.documents()
    shop.erase("--collection", "c", "--filter", '{"n": 9}', "--allow-scan")
    shop.roll_back(100, {})
    same(shop.documents(), whole)


def new_indexes_and_documents(shop):
    shop.insert([*numbered(300), {"_id": 301, "a": ["private"], "b": [2]}, {"_id": 302, "at": "private"},
                 {"_id": 303, "at": {"type": "Point", "coordinates": [500, 1]}}, {"_id": 304, "at": [5, 1]},
                 {"_id": 305, "h": {"x": ["private"]}}, {"_id": 306, "mail": "Private"},
                 {"_id": 307, "tags": [{"t": 1}, {"t": 2}], "on": True}, {"_id": 308, "tags": [{"t": 2}]}])
    shop.erase_in_batches(100)
    shop.index("pair", {"a": 1, "b": 1})
    shop.index("place", {"at": "2dsphere"})
    shop.index("hash", {"h.x": "hashed"})
    shop.index("mail", {"mail": 1}, unique=True, sparse=True, collation={"locale": "en", "strength": 2})
    shop.index("tags", {"tags.t": 1}, unique=True, partialFilterExpression={"on": True})
    shop.insert([{"_id": 7, "n": 7.0}, {"_id": 8, "n": 8},
                 {"_id": 400, "mail": "private", "tags": {"t": 2}, "on": True}])
    conflicts = {7: "key_taken", 306: "unique_taken", 307: "unique_taken"}
    shop.roll_back(301, {**conflicts, **dict.fromkeys([301, 302, 303, 305], "refused")})
    shop.run(dropIndexes="c", index=["pair", "place", "hash"])
    shop.roll_back(305, conflicts)
    same(shop.ids(), [*range(300), 301, 302, 303, 304, 305, 308, 400])


def new_shard_key(shop):
    shop.insert([*numbered(5), {"_id": 5, "n": ["private"]}, {"_id": 6}])
    shop.erase()
    shop.client.admin(shardCollection=NS, key={"n": 1})
    shop.roll_back(6, {5: "refused"})


def new_document_on_another_shard(shop):
    shop.client.admin(shardCollection=NS, key={"n": 1})
    shop.client.admin(split=NS, middle={"n": 1000})
    owner = shop.client.find("config", "databases", {"_id": TENANT})[0]["primary"]
    other = next(shard["_id"] for shard in shop.client.find("config", "shards") if shard["_id"] != owner)
    shop.client.admin(moveChunk=NS, find={"n": 1000}, to=other)
    shop.insert(numbered(60))
    shop.erase_in_batches(20)
    shop.insert([{"_id": 7, "n": 5000}, {"_id": 51, "n": 5000}])
    shop.roll_back(58, {7: "key_taken", 51: "key_taken"})
    same(shop.ids(), list(range(60)))
    shop.roll_back(60, {}, "--accept", "repeated-ids")
    same(shop.ids(), sorted([*range(60), 7, 51]))


def capped(shop):
    shop.run(create="c", capped=True, size=4096, max=10)
    shop.insert(numbered(10))
    shop.erase_in_batches(3)
    shop.insert({"_id": i} for i in range(100, 105))
    shop.roll_back(5, dict.fromkeys([0, 1, 2, 4, 5], "no_room"))
    shop.run(collMod="c", cappedMax=100)
    used = sum(map(len, shop.documents()))
    shop.insert([{"_id": 105, "pad": "x" * (4096 - used - 24 - 2 * 21)}])  # room for two more, to the byte
    shop.roll_back(7, dict.fromkeys([0, 1, 2], "no_room"))
    same(sum(map(len, shop.documents())), 4096)
    shop.run(collMod="c", cappedSize=8192)
    shop.roll_back(10, {})
    same(shop.ids(), [*range(10), *range(100, 106)])


def expired(shop):
    shop.insert([{"_id": 0, "at": YEAR_2001, "on": True}, {"_id": 1, "at": [YEAR_2200, YEAR_2001], "on": True},
                 {"_id": 2, "at": YEAR_2200, "on": True}, {"_id": 3, "at": YEAR_2001}, {"_id": 4, "at": 1, "on": True}])
    shop.erase()
    shop.index("expiry", {"at": 1}, expireAfterSeconds=60, partialFilterExpression={"on": True})
    shop.roll_back(3, {0: "refused", 1: "refused"})
    assert "expiry" in shop.listed()[0]["reason"]
    shop.run(dropIndexes="c", index="expiry")
    shop.roll_back(5, {})


def renamed_or_replaced(shop):
    shop.insert(numbered(3))
    whole = shop.documents()
    shop.erase()
    missing = dict.fromkeys(range(3), "table_missing")
    shop.client.admin(renameCollection=NS, to=f"{TENANT}.c.old")
    difference, = shop.roll_back(0, missing)["differences"]
    same((difference["kind"], difference["to"], difference["settled"]), ("table_renamed", "c.old", False))
    same(shop.names(), ["c.old"])
    shop.run(create="c", timeseries={"timeField": "at"})
    shop.roll_back(0, missing)
    shop.roll_back(3, {}, "--rename-table", "c=c.old")
    same(shop.documents("c.old"), whole)


# ---- dropped collections ----

def make_elaborate(shop):
    shop.run(create="c", idIndex={"key": {"_id": 1}, "name": "_id_", "v": 1}, validationLevel="moderate",
             validator={"n": {"$type": "number", "$gte": Long(0)}}, changeStreamPreAndPostImages={"enabled": True})
    shop.index("old", {"a": Long(1), "b": -1.0}, v=1)
    shop.index("mail", {"mail": 1}, unique=True, partialFilterExpression={"mail": {"$gt": Long(0)}})
    shop.index("expiry", {"at": 1}, expireAfterSeconds=3600, hidden=True)
    shop.index("words", {"t": "text"}, weights={"t": 3})
    shop.index("place", {"p": "2d"}, min=-10, max=10.5)
    shop.insert(numbered(20))


def exact_definition(shop):
    make_elaborate(shop)
    shop.run(create="clustered", clusteredIndex={"key": {"_id": 1}, "unique": True, "name": "own"})
    shop.run(create="ring", capped=True, size=5000, max=7, collation={"locale": "de"})
    shop.insert(numbered(2), "clustered")
    shop.insert(numbered(7), "ring")
    whole = {name: (shop.definition(name), shop.documents(name)) for name in shop.names()}
    shop.erase("--drop-when-empty")
    same(shop.names(), [])
    for _ in range(2):
        shop.roll_back(29, {})
        same({name: (shop.definition(name), shop.documents(name)) for name in shop.names()}, whole)


def created_by_an_insert(shop):
    shop.run(create="c", validator={"n": {"$type": "int"}})
    shop.index("mail", {"n": 1, "mail": 1}, unique=True)
    shop.client.admin(shardCollection=NS, key={"n": 1})
    shop.client.admin(split=NS, middle={"n": 10})
    shop.insert(numbered(20))
    _, indexes = shop.definition()
    shop.erase("--drop-when-empty", "--stop-balancer")
    shop.insert([{"_id": 50, "n": 50}])
    shop.roll_back(20, {})
    same((shop.definition()[1], len(mongo_tool.chunks(shop.client, NS))), (indexes, 2))
    assert shop.client.call(TENANT, {"insert": "c", "documents": [{"n": "x"}]})["writeErrors"]

    shop.client.admin(split=NS, middle={"n": 15})  # a later round leaves the chunks of a collection in use alone
    shop.roll_back(20, {})
    same((len(mongo_tool.chunks(shop.client, NS)), mongo_tool.metadata(shop.client, NS).get("noBalance")), (3, None))


def created_differently(shop):
    shop.run(create="c", collation={"locale": "en"}, validator={"n": {"$gte": 0}})
    shop.index("by_team", {"team": 1}, collation={"locale": "simple"})
    shop.index("mail", {"mail": 1}, unique=True, sparse=True)
    shop.index("seen", {"seen": 1})
    shop.index("n", {"n": 1}, unique=True, sparse=True)
    shop.insert(numbered(20))
    whole = shop.definition(), shop.documents()
    shop.erase("--drop-when-empty")
    shop.run(create="c", validator={"n": {"$lt": 5}})
    shop.index("team_1", {"team": 1})
    shop.index("seen", {"seen": -1})
    shop.insert([{"_id": 50, "n": -1, "mail": "private"}, {"_id": 51, "n": -2, "mail": "private"}])
    assert set(shop.differences()) == {"by_team", "collation", "mail", "seen", "validator"}, shop.listed()
    assert "private" not in json.dumps(shop.listed())
    same((shop.ids(), shop.definition()[1]["n"]), ([*range(20), 50, 51], whole[0][1]["n"]))
    shop.roll_back(20, {}, "--rename-table", "c=before")
    same((shop.definition("before"), shop.documents("before")), whole)


def created_as_a_time_series(shop):
    shop.index("n", {"n": 1})
    shop.insert(numbered(3))
    shop.erase("--drop-when-empty")
    shop.run(create="c", timeseries={"timeField": "at"})
    theirs = shop.definition()
    same(shop.answer(9)["items"]["undone"], 0)
    same((shop.definition(), shop.ids()), (theirs, []))


def index_added_after_planning(cluster, drover):
    shop = Shop(cluster.router, f"mongodb://{cluster.address}", drover)
    shop.insert(numbered(5))
    with FailPoint(cluster.router, "failCommand", failCommands=["delete"], errorCode=24):
        drover.start("mongodb", "drop", "--url", shop.uri, "--database", TENANT, "--drop-when-empty", "--yes")
        wait_for("the plan", lambda: "drover explain" in (drover.folder / "output").read_text())
        shop.index("late", {"n": 1})
    drover.finish(9)
    assert "late" in shop.definition()[1]
    shop.roll_back(5, {})


# ---- other deployments ----

def connect(port):
    def answers():
        with contextlib.suppress(OSError):
            Client(port).close()
            return True
    wait_for("mongod", answers)
    return Client(port)


@contextlib.contextmanager
def mongod(folder, *options):
    """Yields the process and its port."""
    programs = find_programs("mongodb").folder
    program = f"{programs}/mongod" if programs else shutil.which("mongod")
    port = reserve_port()
    folder.mkdir()
    with subprocess.Popen(
            [program, "--dbpath", folder, "--port", str(port), "--bind_ip", "127.0.0.1", "--nounixsocket", "--logpath",
             folder / "log", "--wiredTigerCacheSizeGB", "0.25", "--setParameter", "enableTestCommands=1",
             "--wiredTigerEngineConfigString", "log=(file_max=8MB,prealloc=false)",
             "--setParameter", "diagnosticDataCollectionEnabled=false", *options], stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL) as server:
        try:
            yield server, port
        finally:
            server.kill()


def standalone(cluster, drover):
    with mongod(drover.folder / "server") as (_, port):
        client = connect(port)
        client.admin(createUser="reader", pwd="reader", roles=[])  # without access control it may do everything
        shop = Shop(client, f"mongodb://reader:reader@127.0.0.1:{port}", drover)
        make_elaborate(shop)
        client.admin(setParameter=1, ttlMonitorEnabled=False)
        shop.insert([{"_id": 20, "n": 1, "at": YEAR_2001}])
        whole = shop.definition(), shop.documents()
        drover.run("mongodb", "drop", "--url", shop.uri, "--database", TENANT, "--dry-run",
                   "--write-concern", '{"w": 2}', exit_code=3)
        shop.erase("--drop-when-empty")
        drover.run("rollback", "1", "--yes", "--url", f"mongodb://{cluster.address}", exit_code=3)
        shop.roll_back(21, {}, "--url", f"mongodb://localhost:{port}")
        same((shop.definition(), shop.documents()), whole)


def election(_, drover):
    """With w=1 the first primary acknowledges documents that the second never gets. drover must not see the lag."""
    with contextlib.ExitStack() as stack:
        servers, ports = zip(*(stack.enter_context(mongod(drover.folder / name, "--replSet", "r", "--oplogSize", "990"))
                               for name in "abc"))
        first, second, arbiter = map(connect, ports)
        members = [{"_id": i, "host": f"127.0.0.1:{port}", "arbiterOnly": i == 2} for i, port in enumerate(ports)]
        second.admin(replSetInitiate={"_id": "r", "members": members, "settings": SETTINGS})

        def elect(client):
            wait_for("an election", lambda: client.call("admin", {"replSetStepUp": 1})["ok"] and
                     client.admin(isMaster=1)["ismaster"])

        elect(second)
        shop = Shop(second, f"mongodb://127.0.0.1:{ports[1]}/?w=1&serverSelectionTimeoutMS=1000", drover)
        shop.insert(numbered(300))
        whole = shop.documents()
        shop.erase_in_batches(50)
        shop.run(insert="mark", documents=[{}], writeConcern={"w": 2})
        elect(first)  # now the URL names only a secondary
        shop.client = first
        shop.run(insert="mark", documents=[{}], writeConcern={"w": 2})
        with FailPoint(second, "stopReplProducer") as stopped:
            stopped.wait_until_hit()
            FailPoint(first, "failCommand", failCommands=["replSetGetStatus"], errorCode=13, appName="drover").on()
            third_insert = FailPoint(first, "hangDuringBatchInsert", {"skip": 2}, nss=NS).on()
            drover.start("rollback", "1", "--yes")
            third_insert.wait_until_hit()
            same(len(shop.ids()), 100)
            servers[0].kill()
            servers[0].wait()
        elect(second)
        drover.finish()
        shop.client = second
        same(shop.documents(), whole)


def imported(shop):
    shop.run(create="c", validator={"n": {"$gte": 0}})
    shop.index("by_n", {"n": -1}, unique=True)
    shop.insert(numbered(120))
    shop.insert(numbered(30), "other")
    before = shop.definition(), shop.documents(), shop.documents("other")
    for lists_steps in True, False:
        shop.erase("--drop-when-empty")
        same(shop.names(), [])
        shop.drover.run("archive", "import", lose(shop.drover.folder / "data", lists_steps))
        same(shop.answer(0)["items"]["undone"], 150)
        same((shop.definition(), shop.documents(), shop.documents("other")), before)
        lose(shop.drover.folder / "data")


def encrypted(shop):
    """The bounds of chunks are values too."""
    documents = [{"_id": f"{MARK}{n:02}", "k": f"{MARK}{n:02}", "old": n % 3} for n in range(90)]
    mongo_tool.shard_by_range(shop.client, NS, {"k": 1}, [{"k": f"{MARK}45"}], [], [])
    shop.insert(documents)
    place = "--url", shop.uri, "--database", TENANT
    jobs = ("purge", "--collection", "c", "--filter", '{"old": 0}', "--allow-scan"), ("drop",)
    for command, *words in jobs:
        Vault(shop.drover.program, shop.drover.folder / command).journey(
            ("mongodb", command, *place, *words), lambda: {d["_id"]: d["old"] for d in shop.client.find(TENANT, "c")},
            lambda: shop.insert([{**documents[0], "old": "new"}]))
        shop.run(update="c", updates=[{"q": {"k": f"{MARK}00"}, "u": {"$set": {"old": 0}}}])


CASES = {
    "the cluster, its metadata and its status documents may be named stores": on_cluster(named_store),
    "a repeat leaves later purges and drops alone": on_cluster(dropped_again),
    "a plan rehearses the undo in a transaction": on_cluster(rehearsed),
    "documents of Queryable Encryption come back": on_cluster(queryable_encryption),
    "duplicates under prepareUnique need a decision": on_cluster(prepared_unique_index),
    "encrypted purges leave no value behind": on_cluster(encrypted),
    "every byte comes back, also in a second round": on_cluster(every_byte),
    "an empty timestamp is replaced only on request": server_replaces_timestamps,
    "documents that lie among others are read back": on_cluster(among_others),
    "new indexes and documents hold back only what they must": on_cluster(new_indexes_and_documents),
    "a new shard key holds back only what it must": on_cluster(new_shard_key),
    "an _id that another shard has got since is a conflict": on_cluster(new_document_on_another_shard),
    "nothing is pushed out of a capped collection": on_cluster(capped),
    "documents that a TTL index would delete stay in the archive": on_cluster(expired),
    "a collection that was renamed or replaced is not created": on_cluster(renamed_or_replaced),
    "a dropped collection comes back exactly": on_cluster(exact_definition),
    "dropped collections come back after a lost data folder": on_cluster(imported),
    "a collection that an insert has created gets the rest back": on_cluster(created_by_an_insert),
    "a collection that was created differently is reported": on_cluster(created_differently),
    "a time series of the same name is left alone": on_cluster(created_as_a_time_series),
    "a collection with an index that the plan has not seen is not dropped": index_added_after_planning,
    "a standalone server is recognised at another address": standalone,
    "an election during the rollback loses nothing": election,
}

if __name__ == "__main__":
    sys.exit(main(CASES, lambda cluster: None))
