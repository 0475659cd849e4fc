# SPDX-License-Identifier: Apache-2.0
"""The operations that each release left behind: a job, where it was interrupted, and what a later build does with it.

The cases of a release describe its recorded folders. Do not change them, except to give commands today's spelling.
"""
import dataclasses

FINISH_AND_UNDO = ("run rollback",)
FINISH_OR_UNDO = ("run", "rollback")  # for operations with a point of no return
FINISH, UNDO, OPEN = ("run",), ("rollback",), ("open",)


@dataclasses.dataclass
class Case:
    name: str
    job: dict
    history: str  # What the released program does after `submit`; see operations.play_history().
    futures: tuple = FINISH_AND_UNDO  # What the new build does, each on a fresh copy.
    table: dict = None  # A sharded table to create and fill first.
    dead: str = None  # A node that does not answer until the operation has ended.
    setup: tuple = ()  # Jobs that run after `table`.
    then: dict = None  # A new job that the future "run" runs, because the operation has ended.
    asks: tuple = ()  # Commands that must answer as the release did when the folder is opened.
    seed: str = "seed"  # The store's method that makes the first data.
    stores: tuple = ()  # Texts without which the recording has missed its purpose.
    conflicts: int = 0  # Of the rollback.
    place: str = ""  # Where the queue and the archives are; see shared.PLACES.
    held: tuple = ()  # The selection of the event "legal-hold".
    is_named: bool = False  # The job names its store, as it always does in shared state.
    is_reviewed: bool = False  # The erasure gets the schema that `subject review` records for its map.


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


# --- 0.1.0 ---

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


FIRST = {
    "manticore": table_cases(),
    "mariadb": sql_server_cases("drover"),
    "postgres": sql_server_cases("public"),
    "table": [
        *table_cases(),
        Case("move-copying", ADD, "run:fleet.copy.done@2", FINISH_OR_UNDO, RF1),
        Case("move-fenced", ADD, "run:fleet.cutover.fenced", FINISH_OR_UNDO, RF1)],
    "sqlite": [
        *sql_cases(),
        Case("drop-held-a-week", DROP | {"hold_days": 7}, "run:worker.leased@2", ("wait rollback",)),
        Case("purge-queued", PURGE, ""),
        Case("purge-killed", PURGE, "run:erase.after@2", FINISH_AND_UNDO + UNDO),
        Case("purge-torn-archive", PURGE, "run:archive.put.half@3"),
        Case("purge-paused", PURGE, "run:worker.saved@2 pause"),
        Case("purge-finished", PURGE, "run", UNDO),
        Case("purge-half-undone", PURGE, "run rollback:restore.after@2", UNDO)],
    "sharded": [
        Case("tenant-killed", TENANT, "run:erase.archived@2"),
        Case("tenant-finished", TENANT, "run", UNDO),
        Case("tenant-half-undone", TENANT, "run rollback:restore.after@2", UNDO)],
    "redis": [
        Case("keys-killed", KEYS, "run:erase.after@3"),
        Case("keys-half-undone", KEYS, "run rollback:restore.after@2", UNDO),
        # A cursor of SCAN means nothing to another server process, so scans are killed before they save one.
        Case("scan-killed", SCAN, "run:erase.after@1"),
        Case("marked-paused", MARKED, "run:erase.after@1 pause"),
        Case("marked-finished", MARKED, "run", UNDO)],
    "mongodb": [
        Case("drop-killed", MONGO, "run:erase.after@3"),
        Case("drop-half-undone", MONGO, "run rollback:restore.after@2", UNDO),
        Case("filter-queued", MONGO_FILTER, ""),
        Case("filter-paused", MONGO_FILTER, "run:worker.saved@1 pause", FINISH_AND_UNDO + UNDO)],
}


# --- 0.2.0 ---

FAMILY = {"kind": "sql.purge-family", "table": "users", "where": "gone = 1", "keep": ["invoices"], "allow_scan": True,
          "relations": [{"table": "events", "column": "user_id", "of": "users"}], "tuning": {"batch_items_max": 8}}
FAMILY_TENANT = {"kind": "sql.purge-family", "tenant": {"column": "account", "value": 1}, "allow_scan": True,
                 "skip_referenced": True}
ZONED_ROWS = ROWS | {"where_timezone": "+05:30"}
MONTH = KEYS | {"from": "2019-12-01", "to": "2019-12-31", "partition_keys": 100000, "tuning": {}}
ADD_NOW, ADD_FOR_A_WEEK = ADD | {"hold_s": 0}, ADD | {"hold_s": 7 * 86400}
EXEC = {"kind": "table.exec", "table": "users", "fence_ms": 60000,
        "do": "ALTER TABLE {shard} ADD COLUMN n INT DEFAULT 5", "undo": "ALTER TABLE {shard} DROP COLUMN n"}
DOWN, UP = {"kind": "table.node-down", "node": "n2"}, {"kind": "table.node-up", "node": "n2"}
ADOPT = {"kind": "table.adopt", "table": "users"}
FAILOVER = {"kind": "table.node-failover", "node": "n1"}
FRONTED = RF1 | {"fronts": ["f1"]}
FORGET = ("cleanup --failed",)


def three_states(name, job, point="erase.after@2"):
    return [Case(f"{name}-killed", job, f"run:{point}"),
            Case(f"{name}-finished", job, "run", UNDO),
            Case(f"{name}-half-undone", job, "run rollback:restore.after@2", UNDO)]


def family_cases():
    """A frame is synced before its transaction commits. A run's first batch is its third frame."""
    return [Case("family-framed", FAMILY, "run:archive.put.synced@4", FINISH_AND_UNDO + UNDO),
            Case("family-voided", FAMILY, "run:archive.put.synced@4 run:family.changed@1"),
            Case("family-committed", FAMILY, "run:family.committed@2", FINISH_AND_UNDO + UNDO),
            Case("family-finished", FAMILY, "run", UNDO),
            Case("family-undo-framed", FAMILY, "run rollback:archive.put.synced@2", UNDO),
            Case("family-half-undone", FAMILY, "run rollback:family.committed@2", UNDO),
            Case("family-tenant-killed", FAMILY_TENANT, "run:family.committed@2")]


def second_sql_server_cases(database):
    return [*family_cases(), *three_states("rows", ZONED_ROWS),
            Case("purge-killed", PURGE | {"database": database}, "run:erase.after@2"),
            Case("tenant-finished", TENANT | {"database": database}, "run", UNDO),
            Case("drop-held", DROP, "run:worker.leased@2", FINISH_OR_UNDO),
            Case("truncate-queued", TRUNCATE, "", FINISH)]


def second_table_cases(table):
    return [Case("create-killed", table, "run:no-return", FINISH_OR_UNDO),
            Case("move-held", ADD, "hold", FINISH_OR_UNDO, table),
            Case("move-half-undone", ADD, "hold rollback:worker.finished@2", UNDO, table),
            Case("drop-held", DROP_TABLE, "hold", FINISH_OR_UNDO, table)]


def front_cases():
    return [*second_table_cases(FRONTED),
            Case("move-fenced", ADD_NOW, "run:fleet.cutover.fenced", FINISH_OR_UNDO, FRONTED),
            Case("exec-killed", EXEC, "run:fleet.exec.done@1", FINISH_OR_UNDO, FRONTED),
            Case("failover-killed", FAILOVER, "run:worker.finished@1", FINISH, FRONTED),
            Case("failover-finished", FAILOVER, "run", FINISH, FRONTED, then=ADD_NOW)]


SECOND = {
    "manticore": second_table_cases(RF2),
    "mariadb": second_sql_server_cases("drover"),
    "postgres": second_sql_server_cases("public"),
    "spider": front_cases(),
    "fdw": front_cases(),
    "table": [
        *second_table_cases(RF1),
        Case("create-finished", RF2, "run", FINISH, then=DROP_TABLE | {"hold_s": 0}),
        Case("create-half-undone", RF2, "run:no-return rollback:worker.finished@2", UNDO),
        Case("create-undone-by-user", RF2, "run:no-return rollback", OPEN, asks=FORGET),
        # The reason makes it a failed operation, which the cleanup removes sooner than one that a user rolled back.
        Case("create-undone-as-cleanup", RF2, "run:no-return undo-as-cleanup", OPEN, asks=FORGET),
        Case("move-copying", ADD_NOW, "run:fleet.copy.done@2", FINISH_OR_UNDO, RF1),
        Case("move-held-a-week", ADD_FOR_A_WEEK, "hold", ("wait rollback",), RF1),
        Case("move-hold-ended", ADD_FOR_A_WEEK, "hold end-hold", FINISH, RF1),
        Case("move-finished", ADD_NOW, "run", FINISH, RF2, then=EXEC),
        Case("drop-half-undone", DROP_TABLE, "hold rollback:worker.finished@2", UNDO, RF2),
        Case("drop-finished", DROP_TABLE | {"hold_s": 0}, "run", FINISH, RF2, then=RF1),
        Case("exec-killed", EXEC, "run:fleet.exec.done@1", FINISH_OR_UNDO, RF2),
        Case("exec-half-undone", EXEC | {"hold_s": 60}, "hold rollback:worker.finished@2", UNDO, RF2),
        Case("exec-finished", EXEC, "run", FINISH, RF1, then=ADD_NOW),
        Case("down-killed", DOWN, "run:worker.finished@1", FINISH, RF2),
        Case("down-finished", DOWN, "run", FINISH, RF2, then=UP),
        Case("up-killed", UP, "run:worker.leased@1", FINISH, RF2, setup=(DOWN,)),
        Case("up-finished", UP, "run", FINISH, RF2, setup=(DOWN,), then=ADD_NOW),
        Case("adopt-killed", ADOPT, "run:worker.finished@1", FINISH, RF2),
        Case("adopt-finished", ADOPT, "run", FINISH, RF1, then=ADD_NOW)],
    "sqlite": [
        *family_cases(), *three_states("purge", PURGE), *three_states("rows", ROWS),
        Case("family-queued", FAMILY, ""),
        Case("family-collected", FAMILY, "run:family.collected"),
        Case("family-torn-archive", FAMILY, "run:archive.put.half@3"),
        Case("family-paused", FAMILY, "run:worker.saved@3 pause"),
        Case("family-certified", FAMILY, "run:family.certified"),
        Case("rows-late", ROWS, "+hide_row run:worker.leased@2 +show_row run", UNDO, stores=("2 late items",)),
        Case("rows-late-killed", ROWS, "+hide_row run:worker.leased@2 +show_row run:worker.finished@1",
             stores=("2 late items",)),
        Case("drop-held", DROP, "run:worker.leased@2", FINISH_OR_UNDO)],
    "sharded": three_states("tenant", TENANT),
    "redis": [
        *three_states("keys", KEYS | {"overlapping": True}),
        Case("scan-killed", SCAN, "run:erase.after@1"),
        Case("marked-finished", MARKED, "run", UNDO),
        Case("rewritten-killed", MONTH, "+start_writer run:worker.leased@2 +stop_writer", seed="seed_crowded",
             stores=("were rewritten", "<servers>"), conflicts=1),
        Case("rewritten-finished", MONTH, "+start_writer run +stop_writer", UNDO, seed="seed_crowded",
             stores=("were rewritten", "1 late items"), conflicts=1)],
    "mongodb": [*three_states("drop", MONGO, "erase.after@3"),
                Case("filter-paused", MONGO_FILTER, "run:worker.saved@1 pause")],
}


# --- 0.3.0 ---

MASK = ROWS | {"kind": "sql.mask", "where": "age < 3", "mask": {"note": "hash", "f": None}}
HELD_ROW = ("--table", "log", "--where", "id = 8")
HELD_DOCUMENT = ("--database", "acme", "--table", "plain", "--filter", '{"k": 7}')
HELD_POINT = ("--table", "articles", "--filter", '{"must": [{"has_id": [10]}]}')
MOVE = ROWS | {"dest": "$STORE", "dest_table": "old"}
PARTITIONS = {"kind": "sql.purge", "table": "events", "where": "id < 10", "drop_partitions": True}
LISTED = {"kind": "sql.purge", "table": "log", "keys": [1, 2, 3, 5, 8, 11]}
FIXED = ROWS | {"where": "id <= (SELECT min(id) + 6 FROM log)"}
NEWEST = {"kind": "sql.purge", "table": "log", "older_than": {"column": "seen", "age": "30d"}, "allow_scan": True,
          "keep_newest": {"count": 1, "per": "age"}}
RESTORE = {"kind": "archive.restore", "operation": 1, "filter": {"id": {"lt": 9}}}
MAP = {"identities": ["name"], "places": {
    "users": {"store": "$STORE", "find": {"name": "name"},
              "children": {"invoices": {"mask": {"order_id": None}, "reason": "tax law"}}},
    "events": {"store": "$STORE", "find": {"user_id": "users.id"}, "action": "keep", "reason": "evidence"}}}
ERASE = {"kind": "subject.erase", "store": None, "map": MAP, "people": [{"name": "it's 2"}, {"name": "it's 5"}]}
SESSIONS = {"kind": "redis.purge", "keys": [f"session:{n}" for n in range(8)]}
EXPIRE = SESSIONS | {"kind": "redis.expire", "expire": "30d", "spread": "1h"}
DOCUMENTS = {"kind": "mongodb.purge", "database": "acme", "collections": ["plain"], "filter": {"age": {"$lt": 2}},
             "older_than": {"field": "at", "age": "30d"}, "allow_scan": True}
MASK_DOCUMENTS = DOCUMENTS | {"kind": "mongodb.mask", "mask": {"name": "hash", "homes.street": None}}
OBJECTS = {"kind": "s3.purge", "prefixes": ["users/4"], "keys": ["avatars/4.png"]}
POINTS = {"kind": "qdrant.purge", "collection": "articles",
          "filter": {"must": [{"key": "tenant", "match": {"value": "acme"}}]}}
COPY = {"kind": "qdrant.reshard", "collection": "live", "shard_key_field": "tenant", "writes_stopped": True,
        "tuning": {"batch_items_min": 2, "batch_items_max": 2}}
PROMOTE = {"kind": "qdrant.promote", "collection": "articles", "storage": ["q1", "q2"], "peer_check": False}
RESHARD = {"kind": "table.reshard", "table": "users", "shards": 3, "fence_ms": 60000}
SHARDED_ROWS = {"kind": "sql.purge", "store": "catalog:tables", "table": "users", "where": "id < 9"}
DISTRIBUTE = {"kind": "table.distribute", "table": "users", "url": "f1", "nodes": ["n1", "n2"], "shards": 2,
              "fence_ms": 60000}
GATHER = {"kind": "table.undistribute", "table": "users", "fence_ms": 60000}


def moved(place, *cases):
    return [dataclasses.replace(case, name=f"{case.name}-{place}", place=place) for case in cases]


def in_both(*cases, place="state"):
    """In a data folder, and in shared state."""
    return [*cases, *moved(place, *cases)]


def purge_states(name, job, point="erase.after@2", undo_point="restore.after@2", held=(), **more):
    """With `held`, the killed operation gets a legal hold that its plan does not know."""
    return [Case(f"{name}-killed", job, f"run:{point}" + " legal-hold" * bool(held), held=held, **more),
            Case(f"{name}-finished", job, "run", UNDO, **more),
            Case(f"{name}-half-undone", job, f"run rollback:{undo_point}", UNDO, **more)]


def change_states(name, job, point, then=None, **more):
    """For jobs that can be rolled back only until their hold ends."""
    return [Case(f"{name}-killed", job | {"hold_s": 0}, f"run:{point}", FINISH_OR_UNDO, **more),
            Case(f"{name}-held", job, "hold", FINISH_OR_UNDO, **more),
            Case(f"{name}-half-undone", job, "hold rollback:worker.finished@2", UNDO, **more),
            Case(f"{name}-finished", job | {"hold_s": 0}, "run", FINISH, then=then, **more)]


def restore_states():
    """A restore has no rollback, but the purge before it still has."""
    return [Case("restore-killed", RESTORE, "run:restore.after@2", ("run undo-first",), setup=(ROWS,)),
            Case("restore-finished", RESTORE, "run", ("undo-first",), setup=(ROWS,))]


def archive_cases(place):
    """Format 2, also after the queue is lost."""
    cases = [Case("rows-uploading", ROWS, "run:remote.put.after@4") if place == "bucket" else
             Case("rows-torn-archive", ROWS, "run:archive.put.half@3"),
             Case("family-committed", FAMILY, "run:family.committed@2"),
             Case("rows-finished", ROWS, "run", ("restore rollback", "import rollback"))]
    return moved(place, *cases) if place else cases


def erase_states(name="erase", job=ERASE, **more):
    return purge_states(name, job, "family.committed@1", "family.committed@1", seed="seed_shop", **more)


THIRD = {
    "mariadb": [
        *purge_states("partitions", PARTITIONS, "partition.detached@2", "partition.remade@1", seed="seed_partitions"),
        purge_states("mask", MASK, held=HELD_ROW, seed="seed_wide")[0],
        Case("move-killed", MOVE, "run:erase.archived@2", seed="seed_history")],
    "postgres": [
        *in_both(*purge_states("partitions", PARTITIONS, "partition.detached@2", "partition.remade@1",
                               seed="seed_partitions")),
        *in_both(*purge_states("move", MOVE, "erase.archived@2", seed="seed_history")),
        *in_both(*purge_states("mask", MASK, held=HELD_ROW, seed="seed_wide"), place="sealed"),
        Case("newest-killed", NEWEST, "run:erase.after@2", is_named=True)],
    "spider": [
        Case("distribute-held", DISTRIBUTE, "hold", FINISH_OR_UNDO, seed="seed_plain"),
        Case("distribute-half-undone", DISTRIBUTE, "hold rollback:worker.finished@2", UNDO, seed="seed_plain")],
    "fdw": [
        *in_both(*change_states("distribute", DISTRIBUTE | {"accept": ["upserts"]}, "fleet.swap.locked",
                                ADD_NOW, seed="seed_plain")),
        *in_both(*change_states("gather", GATHER, "fleet.swap.locked", table=FRONTED))],
    "table": [
        *in_both(*change_states("reshard", RESHARD, "fleet.switch.fenced", ADD_NOW, table=RF2)),
        *purge_states("rows", SHARDED_ROWS, table=RF2)],
    "sqlite": [
        *archive_cases(""), *archive_cases("encrypted"), *archive_cases("bucket"),
        *in_both(*restore_states()), *in_both(*erase_states(), place="sealed"),
        Case("mask-killed", MASK, "run:erase.after@2"),
        Case("listed-killed", LISTED, "run:erase.after@2"),
        *moved("encrypted", Case("fixed-killed", FIXED, "run:erase.after@2"))],
    "redis": [
        *in_both(*purge_states("purge", SESSIONS, held=("--match", "session:[0-4]"), seed="seed_sessions")),
        *in_both(*purge_states("expire", EXPIRE, seed="seed_sessions"))],
    "mongodb": [
        *in_both(*purge_states("purge", DOCUMENTS, "erase.after@1", seed="seed_people", held=HELD_DOCUMENT)),
        *in_both(*purge_states("mask", MASK_DOCUMENTS, seed="seed_people"))],
    "s3": in_both(*purge_states("purge", OBJECTS, held=("--key", "users/4/5"))),
    "qdrant": [
        *in_both(*purge_states("purge", POINTS, held=HELD_POINT)),
        *in_both(*change_states("reshard", COPY, "reshard.written@2"))],
    "peers": in_both(*purge_states("promote", PROMOTE, "promote.replaced@2", "promote.replaced@1")),
}


# --- 0.4.0 ---

ITEMS = {"kind": "sql.purge", "table": "items", "where": "order_id < 60", "allow_scan": True}
HELD_FAMILY = ("--table", "users", "--where", "id = 3", "--with-children")
CHILDREN_HELD = Case("children-held", ITEMS, "run:erase.after@1 legal-hold", held=HELD_FAMILY, seed="seed_shop",
                     stores=("with_children",))
# The rollback appends a verdict about the frame whose commit nobody saw.
VERDICT = Case("rows-judged", ROWS, "run:erase.after@2 rollback:restore.after@1", UNDO)
TRIGGERED = Case("family-triggered", FAMILY | {"allow_triggers": True}, "run:family.committed@2", seed="seed_triggers")

FAMILIES = [case for case in family_cases() if case.name != "family-undo-framed"]  # no longer a state

NEW_IN_FOURTH = {
    "sqlite": [CHILDREN_HELD, VERDICT, TRIGGERED, *(case for case in FAMILIES if case.name != "family-committed")],
    "postgres": [*moved("state", CHILDREN_HELD), CHILDREN_HELD, VERDICT, *FAMILIES],
    "mariadb": [CHILDREN_HELD, VERDICT, *FAMILIES],
}
FOURTH = {group: [*members, *NEW_IN_FOURTH.get(group, ())] for group, members in THIRD.items()}


# --- 0.5.0 ---

# It changes the column that selects, and would show a row that was changed twice.
UPDATE = {"kind": "sql.update", "table": "log", "where": "age < 3", "set": ["age = age - 10", "f = NULL"],
          "allow_scan": True}
STATEMENTS = {"kind": "sql.run", "allow_scan": True,
              "sql": "UPDATE log SET age = age + 10 WHERE id < 5; DELETE FROM log WHERE age < 2"}
UNLINK = FAMILY | {"keep": None, "set_null": ["invoices.order_id"]}
TEMPLATE = MASK | {"mask": {"note": {"template": "deleted-{id}"}}}
HITS = {"kind": "opensearch.purge", "index": "logs-*", "query": {"term": {"tenant": "acme"}}}
INDICES = {"kind": "opensearch.purge", "index": "logs-*", "older_than": {"field": "at", "age": "30d"},
           "drop_indices": True}
HELD_HIT = ("--table", "logs-*", "--filter", '{"range": {"n": {"gte": 4}}}')


def update_cases():
    """An update's frame is synced before its transaction commits."""
    return [*purge_states("update", UPDATE), Case("update-framed", UPDATE, "run:archive.put.synced@2")]


NEW_IN_FIFTH = {
    "sqlite": [
        *update_cases(),
        *moved("encrypted", Case("update-finished", UPDATE, "run", ("import rollback",))),
        Case("statements-killed", STATEMENTS, "run:erase.after@4"),
        Case("statements-half-undone", STATEMENTS, "run rollback:restore.after@2", UNDO),
        Case("unlink-committed", UNLINK, "run:family.committed@2"),
        Case("template-killed", TEMPLATE, "run:erase.after@2"),
        Case("reclaim-killed", ROWS | {"reclaim": True}, "run:erase.after@2")],
    "postgres": [*update_cases(), *moved("state", update_cases()[0])],
    "mariadb": update_cases(),
    "opensearch": [*purge_states("purge", HITS, held=HELD_HIT),
                   *purge_states("indices", INDICES, "worker.leased@2")[:2]],
}
FIFTH = {group: [*FOURTH.get(group, ()), *NEW_IN_FIFTH.get(group, ())] for group in FOURTH | NEW_IN_FIFTH}


# --- 0.6.0: what it stores anew, and one folder for each store and place ---

OWNED = ["orders.user_id", "items.order_id", "invoices.order_id"]
LINKS = [{"owner": OWNED}, {"mention": ["reviews.user_id", "users.invited_by"]}]
LINKED_MAP = {"version": 3, "identities": ["name"], "stores": {"app": "$STORE"}, "links": {"app": LINKS}, "places": {
    "users": {"store": "app", "people": True, "find": {"name": "name"}},
    "invoices": {"store": "app", "mask": {"order_id": None}, "reason": "tax law"},
    "events": {"store": "app", "find": {"user_id": "users.id"}, "action": "keep", "reason": "evidence"}}}
LINKED = ERASE | {"map": LINKED_MAP, "require_verified": True}
# Nobody has decided about invoices, so the person who has one stays.
UNDECIDED = ERASE | {"map": LINKED_MAP | {
    "links": {"app": [{"owner": OWNED[:2]}, LINKS[1]]},
    "places": {name: LINKED_MAP["places"][name] for name in ("users", "events")}}}
TIER = ROWS | {"tier_to": "lake", "tier_column": "seen", "tier_by": "day", "tier_omit": ["f"]}
TIER_FAMILY = FAMILY | {"tier_to": "lake", "tier_by": "none", "tier_mask": {"name": None}, "tier_keep": "100y"}
# Statements whose rows and values the plan computes once.
RANKS = STATEMENTS | {"sql": "WITH r AS (SELECT id, row_number() OVER (ORDER BY age, id) AS n FROM log) "
                             "UPDATE log SET age = r.n FROM r WHERE log.id = r.id AND log.id < 8"}
SUMS = STATEMENTS | {"sql": "UPDATE log SET age = (SELECT sum(age) + 1 FROM log l WHERE l.id <= log.id) WHERE id < 8"}
NUMBERED = STATEMENTS | {"sql": "SET @n = 100; UPDATE log SET age = (@n := @n + 1) WHERE id < 8 ORDER BY id DESC"}
JOINED = STATEMENTS | {"sql": "DELETE e, r FROM items e JOIN reviews r ON r.id * 10 = e.order_id WHERE r.id < 5"}
# With the usual style, the date would be in May.
STYLED = ROWS | {"store": "$STORE?options=-cDateStyle%3DGerman", "where": "seen < '05.02.2020'"}


SIXTH = {
    "manticore": [Case("move-held", ADD, "hold", FINISH_OR_UNDO, RF2)],
    "mariadb": [
        Case("numbered-killed", NUMBERED, "run:erase.after@2", stores=("variables",)),
        Case("joined-killed", JOINED, "run:erase.after@2", seed="seed_shop"),
        Case("family-committed", FAMILY, "run:family.committed@2")],
    "postgres": [
        Case("tier-killed", TIER, "run:tier.written@2"),
        *moved("state", Case("tier-finished", TIER, "run", UNDO), CHILDREN_HELD),
        Case("ranks-killed", RANKS, "run:erase.after@2", stores=("watched",)),
        Case("styled-killed", STYLED, "run:erase.after@1", stores=("styled_zone",))],
    "spider": [Case("move-held", ADD, "hold", FINISH_OR_UNDO, FRONTED)],
    "fdw": [Case("move-held", ADD, "hold", FINISH_OR_UNDO, FRONTED)],
    "table": [Case("reshard-killed", RESHARD | {"hold_s": 0}, "run:fleet.switch.fenced", FINISH_OR_UNDO, RF2)],
    "sqlite": [
        *erase_states("erase", LINKED, is_reviewed=True),
        *moved("sealed", erase_states("erase", LINKED, is_reviewed=True)[0]),
        *erase_states("undecided", UNDECIDED)[:2],
        erase_states("erase-old-map")[0],
        Case("tier-deleting", TIER_FAMILY, "run:family.committed@2", FINISH_AND_UNDO + UNDO),
        Case("tier-killed", TIER_FAMILY, "run:tier.written@2", FINISH_AND_UNDO + UNDO),
        Case("tier-finished", TIER_FAMILY, "run", UNDO),
        Case("tier-half-undone", TIER_FAMILY, "run rollback:family.committed@2", UNDO),
        Case("ranks-killed", RANKS, "run:erase.after@2", stores=("watched",)),
        Case("sums-killed", SUMS, "run:erase.after@2", stores=("replay",)),
        CHILDREN_HELD,
        *(archive_cases(place)[2] for place in ("", "encrypted", "bucket"))],
    "sharded": [Case("tenant-killed", TENANT, "run:erase.after@2")],
    "redis": purge_states("purge", SESSIONS, held=("--match", "session:[0-4]"), seed="seed_sessions")[:1],
    "mongodb": purge_states("purge", DOCUMENTS, "erase.after@1", held=HELD_DOCUMENT, seed="seed_people")[:1],
    "s3": purge_states("purge", OBJECTS, held=("--key", "users/4/5"))[:1],
    "qdrant": purge_states("purge", POINTS, held=HELD_POINT)[:1],
    "peers": purge_states("promote", PROMOTE, "promote.replaced@2")[:1],
    "opensearch": [
        Case("purge-killed", HITS, "run:erase.after@2 legal-hold", held=HELD_HIT, stores=("kinds",)),
        Case("blocked-killed", HITS | {"lift_blocks": True}, "run:erase.after@3", seed="seed_blocked")],
}

RELEASES = {"0.1.0": FIRST, "0.2.0": SECOND, "0.3.0": THIRD, "0.4.0": FOURTH, "0.5.0": FIFTH, "0.6.0": SIXTH}
LAST = list(RELEASES)[-1]
