#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A rolling drop while commands fail and chunks move. "defect:" is explained in test_mongodb_rolling_drop.sh.

Before it trusts a read, drover sends a delete that matches nothing. A fail point that counts deletes would be used up
by those, so a proxy turns the fail point on just before a delete of real documents.
"""
import contextlib
import functools
import sys
from concurrent.futures import ThreadPoolExecutor

import paths  # noqa: F401
from mongodb_cases import STATUS, TENANT, FailPoint, main, wait_for
import mongo_tool
from mongo_bson import encode
from tcp_proxy import Rule, TcpProxy
from harness import KILLED, same

NS = f"{TENANT}.ranged"
SIZE = 200
DOCUMENTS = SIZE + 3
COMPLETED = {"a": "completed 102/102 2/2 -", "b": "completed 101/101 1/1 -"}
JOB = {"collections": ["ranged"], "alcatraz_db_name": STATUS, "deletes_per_batch": 40}
DELETE = rb"\x02delete\x00.{4}ranged\x00(?!.*(?:confirm earlier writes|autocommit))"
FIND = rb"\x02find\x00.{4}ranged\x00"
INSERT = rb"\x02insert\x00.{4}ranged\x00"


class Trigger(TcpProxy):
    """Calls action(request) before it passes on a request that the rule selects."""

    def __init__(self, cluster, rule, action=None):
        super().__init__(int(cluster.address.split(":")[1]))
        self.rule, self.action = rule, action
        self.uri = f"mongodb://127.0.0.1:{self.port}"
        self.set(rule)

    def choose(self, data):
        rule = super().choose(data)
        if rule and self.action:
            self.action(data)
        return rule


def before(cluster, pattern, action, nth=1, times=1):
    return contextlib.closing(Trigger(cluster, Rule("delay", pattern, nth, times, seconds=0), action))


def cutting(cluster, how, pattern, nth=1, times=1):
    return contextlib.closing(Trigger(cluster, Rule(how, pattern, nth, times)))


def direct(cluster):
    return f"mongodb://{cluster.address}"


def prepare(cluster):
    mongo_tool.make_world(cluster.router, TENANT, SIZE, ["ranged"])


def case(function):
    """Gives the case all documents, and no status documents."""
    def run(cluster, drover, **arguments):
        cluster.forget_status_documents()
        mongo_tool.refill(cluster.router, TENANT, SIZE, ["ranged"])
        function(cluster, drover, **arguments)
    return run


def erase_and_restore(cluster, drover, proxy):
    """Despite the faults, each document is erased, counted once and restored."""
    whole = cluster.digest()
    drover.run(*drover.live(proxy.uri, **JOB))
    same((cluster.left(), drover.items_done(), cluster.status_documents("ranged")), (0, DOCUMENTS, COMPLETED))
    drover.roll_back()
    same(cluster.digest(), whole)
    same(proxy.rule.done, proxy.rule.last - proxy.rule.first + 1)


# --- errors that heal ---
# defect: backoff multiplier 1 (a unit test shows that the pauses grow; here they end)

def count_retries(drover):
    return drover.log().count(" in_ms=")


@case
def failing_deletes(cluster, drover, on="router", times=3, is_applied=False, **failure):
    """The first deletes fail on the router, or on the shard of the first chunk."""
    point = FailPoint(getattr(cluster, on), "failCommand", {"times": 1}, failCommands=["delete"], namespace=NS,
                      failInternalCommands=True, **failure)

    def arm(request):
        point.off()
        if is_applied:
            cluster.router.sock.sendall(request)
            assert cluster.router.reply()["n"] > 0
        point.on()

    with before(cluster, DELETE, arm, times=times) as proxy:
        try:
            erase_and_restore(cluster, drover, proxy)
        finally:
            point.off()
    same((point.hits, count_retries(drover)), (times, times))


@case
def one_statement_fails(cluster, drover):
    """The first batch has the keys null and -5, which need one statement each."""
    point = FailPoint(cluster.a, "failAllRemoves", {"times": 1})
    with before(cluster, DELETE, lambda _: point.on()) as proxy:
        erase_and_restore(cluster, drover, proxy)
    point.off()
    same((point.hits, count_retries(drover)), (1, 1))


@case
def killed_and_repeated(cluster, drover):
    whole = cluster.digest()
    words = drover.live(direct(cluster), **JOB)
    drover.run(*words, fault="worker.saved=kill", exit_code=KILLED)
    drover.run(*words)
    same((drover.json("status", "1")["cause"], cluster.status_documents("ranged")["a"].split()[0]),
         ("superseded", "completed"))
    drover.run("rollback", "2", "--yes")
    left = cluster.left()
    drover.run("work")
    same(cluster.left(), left)
    drover.roll_back()
    same(cluster.digest(), whole)


@case
def cut(cluster, drover, **rule):
    with cutting(cluster, **rule) as proxy:
        erase_and_restore(cluster, drover, proxy)


@case
def late_delete(cluster, drover):
    """The connection breaks, and the delete is applied only after the retry has probed its documents."""
    held = []

    def deliver_late(request):
        held.append(request)
        if len(held) == 1:
            proxy.set(Rule("delay", DELETE, seconds=0))
        else:
            cluster.router.sock.sendall(held[0])
            assert cluster.router.reply()["n"] > 0

    with contextlib.closing(Trigger(cluster, Rule("cut_before", DELETE), deliver_late)) as proxy:
        drover.run(*drover.live(proxy.uri, collections=["ranged"], filter={"k": {"$gte": 10, "$lt": 40}}))
    same((len(held), drover.items_done()), (2, DOCUMENTS - cluster.left()))


@case
def applied_and_refused(cluster, drover, **keys):
    point = FailPoint(cluster.router, "failCommand", {"times": 1}, failCommands=["delete"], errorCode=13)

    def arm(request):
        cluster.router.sock.sendall(request)
        assert cluster.router.reply()["n"] > 0
        point.on()

    with before(cluster, DELETE, arm) as proxy:
        drover.run(*drover.live(proxy.uri, **JOB, **keys), exit_code=9)
        point.off()
        same(drover.items_done(), DOCUMENTS - cluster.left())
        drover.run("quarantine", "retry", "1")
        drover.run("run", "1", "--yes", "--quiet")
    same((cluster.left(), drover.items_done()), (0, DOCUMENTS))


@case
def unwritable_status_documents(cluster, drover):
    with FailPoint(cluster.router, "failCommand", failCommands=["update"], errorCode=91):
        drover.run(*drover.live(direct(cluster), **JOB))
    same((cluster.left(), cluster.status_documents("ranged")), (0, {}))
    assert "(error 91)" in drover.log(), drover.log()
    drover.run("run", "1", "--yes", "--quiet")
    same(cluster.status_documents("ranged"), COMPLETED)


# --- sizes that are unknown or wrong ---

def failing_sizes(cluster):
    return FailPoint(cluster.router, "failCommand", failCommands=["dataSize"], errorCode=1)


# defect: skips a chunk for good when dataSize fails
@case
def unknown_sizes(cluster, drover):
    with failing_sizes(cluster):
        assert "dataSize" in drover.json(*drover.drop(direct(cluster), **JOB))["parts"][0]["warning"]
        drover.run(*drover.live(direct(cluster), **JOB))
    same((cluster.left(), drover.items_done()), (0, DOCUMENTS))
    assert cluster.status_documents("ranged")["a"].startswith("completed 102/")


def stored(cluster):
    return mongo_tool.stored(cluster.router, TENANT, "ranged")


def move(client, key, shard):
    client.admin(moveChunk=NS, find={"k": key}, to=shard)


def shard_of(cluster, key):
    chunks = mongo_tool.chunks(cluster.router, NS)
    return next(chunk["shard"] for chunk in chunks if mongo_tool.inside(chunk, {"k": key}))


def other_shard(cluster, key):
    """The shard that the key's chunk can move to, once it has deleted its copy from an earlier move."""
    wait_for("range deletions", lambda: not any(s.find("config", "rangeDeletions") for s in (cluster.a, cluster.b)))
    return "b" if shard_of(cluster, key) == "a" else "a"


# defect: counts by estimate and stops when the estimate is reached
@case
def orphans(cluster, drover):
    """The chunk's 100 documents stay on the donor, and so the estimate of the collection is too high."""
    target = other_shard(cluster, 10)
    with FailPoint(cluster.a if target == "b" else cluster.b, "suspendRangeDeletion"), failing_sizes(cluster):
        move(cluster.router, 10, target)
        same(stored(cluster), DOCUMENTS + 100)
        everything = "mongodb", "purge", "--url", direct(cluster), "--database", TENANT, "--collection", "ranged", \
            "--filter", '{"absent": null}', "--allow-scan", "--dry-run"
        drover.run(*everything, exit_code=3)
        drover.run(*everything, "--allow-all")
        drover.start(*drover.live(direct(cluster), **JOB))
        drover.wait_until_explained("orphanCleanupDelaySecs", cause="hold")
        same((cluster.left(), drover.items_done(), stored(cluster)), (0, DOCUMENTS, 100))
    drover.finish()
    same((drover.items_done(), stored(cluster)), (DOCUMENTS, 0))
    notes = drover.json("report", "1")["notes"]
    assert any("orphans" in note and ": 100," in note for note in notes), notes


# --- moves ---

@case
def slow_move(cluster, drover):
    target = other_shard(cluster, 10)
    with ThreadPoolExecutor(1) as pool:
        with FailPoint(cluster.a if target == "b" else cluster.b, "moveChunkHangAtStep4") as point:
            moving = pool.submit(move, cluster.connect(cluster.address), 10, target)
            point.wait_until_hit()
            assert "rebalancing" in drover.json(*drover.drop(direct(cluster), **JOB))["parts"][0]["warning"]
            drover.start(*drover.live(direct(cluster), **JOB))
            drover.wait_until_explained(NS, brake="chunk_migration")
            same(cluster.left(), DOCUMENTS)
        moving.result()
    drover.finish()
    same((cluster.left(), drover.items_done(), shard_of(cluster, 10)), (0, DOCUMENTS, target))


def erase_while(cluster, drover, change, documents):
    """Makes the change just before the third delete, which is in the middle of a chunk."""
    done = []
    with before(cluster, DELETE, lambda _: done.append(change()), nth=3) as proxy:
        drover.run(*drover.live(proxy.uri, **JOB))
        same((len(done), cluster.left(), drover.items_done()), (1, 0, documents))
        drover.roll_back()
    same(cluster.left(), documents)


@case
def move_before_a_delete(cluster, drover):
    target = other_shard(cluster, 10)
    erase_while(cluster, drover, lambda: move(cluster.router, 10, target), DOCUMENTS)


@case
def insert_behind_the_cursor(cluster, drover):
    erase_while(cluster, drover, lambda: mongo_tool.fill(cluster.router, TENANT, "ranged", 9000, 1, {"k": 0}),
                DOCUMENTS + 1)


@case
def splits_and_moves(cluster, drover):
    """Half of the current chunk moves away, half of a later one moves too, and documents appear behind the cursor."""
    targets = {middle: other_shard(cluster, middle) for middle in (60, 170)}

    def change():
        for middle, target in targets.items():
            cluster.router.admin(split=NS, middle={"k": middle})
            move(cluster.router, middle, target)
        mongo_tool.fill(cluster.router, TENANT, "ranged", 9000, 3, {"k": 0.5})

    erase_while(cluster, drover, change, DOCUMENTS + 3)


@case
def new_layout(cluster, drover, **command):
    config = cluster.connect(cluster.router.admin(getShardMap=1)["map"]["config"].split("/")[1])
    config.admin(setParameter=1, reshardingMinimumOperationDurationMillis=0)
    config.admin(setParameter=1, reshardingDelayBeforeRemainingOperationTimeQueryMillis=0)
    whole = sorted(map(encode, cluster.router.find(TENANT, "ranged")))
    erase_while(cluster, drover, lambda: cluster.router.admin(**command), DOCUMENTS)
    same(sorted(map(encode, cluster.router.find(TENANT, "ranged"))), whole)


partial = functools.partial
CONCERN_TIMEOUT = {"code": 64, "errmsg": "waiting for replication timed out", "errInfo": {"wtimeout": True}}
# The cases that count documents by shard come before those that move chunks.
CASES = {
    "a delete that lands after the probe is counted": late_delete,
    "a blocked batch is counted": applied_and_refused,
    "a blocked batch is counted without an archive": partial(applied_and_refused, irreversible=True),
    "a primary that steps down": partial(failing_deletes, errorCode=10107),
    "a label says to try again": partial(failing_deletes, errorCode=91, errorLabels=["RetryableWriteError"]),
    "write conflicts": partial(failing_deletes, errorCode=112),
    "a stale shard version": partial(failing_deletes, errorCode=63),
    "write concerns time out": partial(failing_deletes, writeConcernError=CONCERN_TIMEOUT),
    "applied, and the primary steps down": partial(failing_deletes, errorCode=189, is_applied=True),
    "the router closes the connection": partial(failing_deletes, closeConnection=True),
    "statements fail on the shard": partial(failing_deletes, on="a", times=1, errorCode=112),
    "a killed drop is superseded by its repeat": killed_and_repeated,
    "one statement of two fails": one_statement_fails,
    "answers of deletes are lost": partial(cut, how="cut_after", pattern=DELETE, nth=2, times=3),
    "connections break while reading": partial(cut, how="cut_before", pattern=FIND, times=3),
    "answers of inserts are lost in a rollback": partial(cut, how="cut_after", pattern=INSERT, times=2),
    "status documents that cannot be written are written later": unwritable_status_documents,
    "chunks of unknown size are erased": unknown_sizes,
    "a document appears behind the cursor": insert_behind_the_cursor,
    "orphans are not counted, and are waited for": orphans,
    "no batch goes while a chunk moves": slow_move,
    "a chunk moves just before a delete": move_before_a_delete,
    "chunks split and move during the run": splits_and_moves,
    "a new shard key during the run": partial(new_layout, reshardCollection=NS, key={"_id": "hashed"},
                                              numInitialChunks=2),
    "the collection is unsharded during the run": partial(new_layout, unshardCollection=NS, toShard="a"),
    "the collection is moved during the run": partial(new_layout, moveCollection=NS, toShard="b"),
}

if __name__ == "__main__":
    sys.exit(main(CASES, prepare))
