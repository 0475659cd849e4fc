# SPDX-License-Identifier: Apache-2.0
"""Operations that the released program left behind: how each is made, and what a later build must do with it."""
import contextlib
import dataclasses
import json
import signal

import snapshot
import stores
from program import same, wait_for

SMALL_BATCHES = {"batch_items_max": 2, "lanes": 1}
FINISH_AND_UNDO = ("run rollback",)
FINISH_OR_UNDO = ("run", "rollback")  # for operations with a point of no return
FINISH, UNDO = ("run",), ("rollback",)


@dataclasses.dataclass
class Case:
    name: str
    job: dict
    history: str  # What the released program does after `submit`; VERB:POINT is killed at that fault point.
    futures: tuple = FINISH_AND_UNDO  # What the new build does, each on a fresh copy.
    table: dict = None  # A sharded table to create and fill first.
    dead: str = None  # A node that does not answer until the operation has ended.


PURGE = {"kind": "purge", "database": "main", "collection": "log", "filter": {"age": {"lt": 3}}, "temp_index": True}
TENANT = {"kind": "tenant.drop", "database": "acme", "drop_when_empty": True, "allow_scan": True}
ROWS = {"kind": "sql.purge", "table": "log", "where": "age < 3 AND note <> 'it''s 9'", "allow_scan": True}
DROP = {"kind": "sql.purge", "table": "log", "mode": "drop", "hold_days": 1, "irreversible": True}
TRUNCATE = {"kind": "sql.purge", "table": "log", "mode": "truncate", "irreversible": True}
SCAN = {"kind": "redis.purge-stats", "services": ["7"], "strategy": "scan"}
KEYS = SCAN | {"strategy": "keys", "applications": ["a"], "metrics": ["m"], "users": ["u"], "partition_keys": 70,
               "from": "2019-12-16T10:00:00Z", "to": "2019-12-16T11:00:00Z", "tuning": {"batch_items_max": 4}}
MARKED = {"kind": "redis.purge-stats", "marked": True}
MONGO = {"kind": "mongodb.drop", "database": "acme", "stop_balancer": True, "drop_when_empty": True,
         "status_database": "status", "allow_scan": True}
MONGO_FILTER = {"kind": "mongodb.drop", "database": "acme", "collections": ["ranged"], "filter": {"age": {"$lt": 2}},
                "temp_index": True, "stop_balancer": True}
RF1 = {"kind": "table.create", "table": "users", "shards": 2, "rf": 1, "nodes": ["n1"], "timeout_s": 600}
RF2 = RF1 | {"rf": 2, "nodes": ["n1", "n2"]}
ADD = {"kind": "table.rebalance", "table": "users", "add": ["n3"], "fence_ms": 60000}
DROP_TABLE = {"kind": "table.drop", "table": "users"}


def sql_cases():
    return [Case("rows-killed", ROWS, "run:erase.after@2"),
            Case("drop-queued", DROP, "", FINISH),
            Case("drop-held", DROP, "run:worker.leased@2", FINISH_OR_UNDO)]


def sql_server_cases(database):
    return [*sql_cases(),
            Case("rows-half-undone", ROWS, "run rollback:restore.after@2", UNDO),
            Case("truncate-queued", TRUNCATE, "", FINISH),
            Case("purge-killed", PURGE | {"database": database}, "run:worker.leased@1"),
            Case("tenant-paused", TENANT | {"database": database}, "run:worker.saved@2 pause")]


def table_cases():
    return [Case("create-queued", RF2, "", FINISH),
            Case("create-killed", RF2, "run:no-return", UNDO),
            Case("move-queued", ADD, "", FINISH, RF1),
            Case("move-held", ADD, "run:fleet.hold-until", FINISH_OR_UNDO, RF1),
            Case("replica-paused", ADD, "run:worker.finished@1 pause", FINISH, RF2),
            Case("replica-half-undone", ADD, "run:fleet.hold-until rollback:worker.finished@1", UNDO, RF2),
            Case("dead-node", ADD | {"remove": ["n2"]}, "run:worker.finished@1", FINISH, RF2, "n2"),
            Case("drop-killed", DROP_TABLE, "run:worker.finished@2", FINISH_OR_UNDO, RF2)]


GROUPS = {
    "manticore": (stores.Manticore, table_cases()),
    "mariadb": (stores.MariaDb, sql_server_cases("drover")),
    "postgres": (stores.Postgres, sql_server_cases("public")),
    "table": (stores.SqliteNodes, [
        *table_cases(),
        Case("move-copying", ADD, "run:fleet.copy.done@2", FINISH_OR_UNDO, RF1),
        Case("move-fenced", ADD, "run:fleet.cutover.fenced", FINISH_OR_UNDO, RF1)]),
    "sqlite": (stores.Sqlite, [
        *sql_cases(),
        Case("drop-held-a-week", DROP | {"hold_days": 7}, "run:worker.leased@2", ("wait rollback",)),
        Case("purge-queued", PURGE, ""),
        Case("purge-killed", PURGE, "run:erase.after@2", FINISH_AND_UNDO + UNDO),
        Case("purge-torn-archive", PURGE, "run:archive.put.half@3"),
        Case("purge-paused", PURGE, "run:worker.saved@2 pause"),
        Case("purge-finished", PURGE, "run", UNDO),
        Case("purge-half-undone", PURGE, "run rollback:restore.after@2", UNDO)]),
    "sharded": (stores.ShardedSqlite, [
        Case("tenant-killed", TENANT, "run:erase.archived@2"),
        Case("tenant-finished", TENANT, "run", UNDO),
        Case("tenant-half-undone", TENANT, "run rollback:restore.after@2", UNDO)]),
    "redis": (stores.Redis, [
        Case("keys-killed", KEYS, "run:erase.after@3"),
        Case("keys-half-undone", KEYS, "run rollback:restore.after@2", UNDO),
        # A cursor of SCAN means nothing to another server process, so scans are killed before they save one.
        Case("scan-killed", SCAN, "run:erase.after@1"),
        Case("marked-paused", MARKED, "run:erase.after@1 pause"),
        Case("marked-finished", MARKED, "run", UNDO)]),
    "mongodb": (stores.MongoDb, [
        Case("drop-killed", MONGO, "run:erase.after@3"),
        Case("drop-half-undone", MONGO, "run rollback:restore.after@2", UNDO),
        Case("filter-queued", MONGO_FILTER, ""),
        Case("filter-paused", MONGO_FILTER, "run:worker.saved@1 pause", FINISH_AND_UNDO + UNDO)]),
}


def write_job(drover, store, job):
    job = {"tuning": SMALL_BATCHES} | job | ({"store": store.url} if store.url else {})
    for key in job.keys() & {"nodes", "add"}:
        job[key] = [{"name": name, "url": store.node_url(name)} for name in job[key]]
    if "nodes" in job:
        job["columns"] = store.columns
    return drover.job(job)


def look(drover, store, case):
    """The data, and for a sharded table where the catalog says that it is."""
    found = store.contents(drover.folder)
    if case.job["kind"].startswith("table."):
        for table in drover.json("table", "status"):
            found[f"catalog {table['name']}"] = [table["state"], *(shard["holders"] for shard in table["shards"])]
    return found


def progress(drover, op):
    status = drover.json("status", op)
    return {"kind": status["kind"], "status": status["status"], "steps": status["steps"]["total"],
            "done": status["items"]["done"], "conflicts": status["items"]["conflicts"]}


def unpack(drover, store, name):
    store.prepare(drover.folder)
    snapshot.unpack(name, drover.folder, store.ports)
    store.load(drover.folder)


def outage(drover, store, case):
    return store.without(drover.folder, case.dead) if case.dead else contextlib.nullcontext()


def play_history(drover, store, case, op):
    job = write_job(drover, store, case.job)
    last_undoable = (drover.json("plan", job).get("no_return") or 0) - 1
    drover.run("submit", job, "--yes")
    for event in case.history.replace("no-return", f"worker.finished@{last_undoable}").split():
        verb, _, point = event.partition(":")
        if point:
            drover.run(verb, op, "--yes", code=-signal.SIGKILL, DROVER_FAULT=f"{point}=kill")
        else:
            drover.run(verb, op, "--yes")


def finish(drover, store, case, op):
    with outage(drover, store, case):
        drover.run("run", op, "--yes")
    if case.dead:
        drover.run("cleanup", "--clusters", "--yes")


def record(new_drover, store, name, case):
    """Stores the folder, with the data before the operation and after the released program has finished it."""
    drover, op = new_drover(), 2 if case.table else 1
    store.prepare(drover.folder)
    store.seed(drover.folder)
    if case.table:
        drover.run("run", write_job(drover, store, case.table), "--yes")
        store.fill(drover)
    expected = {"op": op, "before": look(drover, store, case)}
    with outage(drover, store, case):
        play_history(drover, store, case, op)
    expected["opened"] = progress(drover, op)
    store.save(drover.folder)
    snapshot.pack(drover.folder, name, store.ports)
    if case.futures[0].startswith("run"):
        drover = new_drover()
        unpack(drover, store, name)
        finish(drover, store, case, op)
        expected |= {"finished": progress(drover, op), "after": look(drover, store, case)}
        assert expected["after"] != expected["before"], "the operation changes nothing"
    snapshot.add_text(name, "expected.json", json.dumps(expected))


def check(new_drover, store, name, case):
    for future in case.futures:
        drover = new_drover()
        unpack(drover, store, name)
        expected = json.loads((drover.folder / "expected.json").read_text())
        op = expected["op"]
        same("opened", progress(drover, op), expected["opened"])
        drover.json("steps", op)
        if "wait" in future:
            with drover.background("run", op, "--yes") as process:
                wait_for("the hold", lambda: process.poll() is not None or "held until" in drover.run("explain", op))
        if "run" in future:
            finish(drover, store, case, op)
            same("data after finishing", look(drover, store, case), expected["after"])
            same("finished", progress(drover, op), expected["finished"])
        if "rollback" in future:
            if (drover.folder / "drover-data/archive").exists():
                drover.run("archive", "verify", op)
            drover.run("rollback", op, "--yes")
            same("data after the rollback", look(drover, store, case), expected["before"])
            undone = progress(drover, op)
            same("rolled back", (undone["status"], undone["conflicts"]), ("rolled back", 0))
