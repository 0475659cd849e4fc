#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A rolling drop waits while a shard is in trouble. The collection is on shard a, which has a secondary."""
import contextlib
import functools
import random
import signal
import sys

import paths  # noqa: F401
from mongodb_cases import TENANT, FailPoint, main, wait_for
from test_mongodb_faults import before
import mongo_tool
from mongo_bson import Bin, Long, Ts
from harness import same

DOCUMENTS = 700
LOAD = "load"
DELETE = rb"\x02delete\x00.{4}docs\x00(?!.*(?:confirm earlier writes|autocommit))"
SHORT_CONCERN = {"w": "majority", "wtimeout": 500}
UNCONFIRMED = {"writeConcern": {"w": 1}}


def prepare(cluster):
    cluster.secondary = cluster.connect(next(host for host in cluster.members["a"] if host != cluster.primary["a"]))
    cluster.uri = f"mongodb://{cluster.address}"
    for database, collection in ((TENANT, "docs"), (LOAD, "noise")):
        cluster.router.admin(enableSharding=database, primaryShard="a")
        cluster.router.run(database, {"create": collection})
    cluster.a.admin(setParameter=1, enableFlowControl=False)


def refill(cluster):
    mongo_tool.clear(cluster.router, TENANT, "docs")
    mongo_tool.fill(cluster.router, TENANT, "docs", 0, DOCUMENTS, {})


def server_status(cluster):
    return cluster.a.admin(serverStatus=1)


def write_on_primary(cluster, **more):
    cluster.a.run(LOAD, {"insert": "noise", "documents": [{}], **UNCONFIRMED, **more})


@contextlib.contextmanager
def parameters(server, **values):
    old = {name: server.admin(setParameter=1, **{name: value})["was"] for name, value in values.items()}
    try:
        yield
    finally:
        server.admin(setParameter=1, **old)


@contextlib.contextmanager
def stopped_replication(cluster):
    with FailPoint(cluster.secondary, "stopReplProducer") as point:
        write_on_primary(cluster)  # the secondary reaches the fail point with its next batch
        point.wait_until_hit()
        yield


def set_hidden(cluster, is_hidden):
    config = cluster.a.admin(replSetGetConfig=1)["config"]
    members = [{**member, "hidden": is_hidden and not member["priority"]} for member in config["members"]]
    cluster.a.admin(replSetReconfig={**config, "members": members, "version": config["version"] + 1})


@contextlib.contextmanager
def hidden_secondary(cluster):
    """A hidden member counts for the write concern, but not for the lag."""
    set_hidden(cluster, True)
    try:
        yield
    finally:
        set_hidden(cluster, False)


# --- kinds of trouble ---

@contextlib.contextmanager
def lag(cluster):
    """The primary's cluster time jumps by a minute, so that the test need not wait for one."""
    with stopped_replication(cluster):
        seconds, _ = cluster.a.admin(ping=1)["operationTime"].parts
        write_on_primary(cluster, **{"$clusterTime": {"clusterTime": Ts(seconds + 60, 1),
                                                      "signature": {"hash": Bin(0, bytes(20)), "keyId": Long(0)}}})
        yield


@contextlib.contextmanager
def missed_concern(cluster):
    with hidden_secondary(cluster), lag(cluster):
        yield


@contextlib.contextmanager
def flow_control(cluster):
    def is_lagged():
        write_on_primary(cluster)
        return server_status(cluster)["flowControl"]["isLagged"]

    with parameters(cluster.a, flowControlTargetLagSeconds=1, flowControlSamplePeriod=1, enableFlowControl=True):
        with stopped_replication(cluster):
            wait_for("flow control", is_lagged)
            yield
        wait_for("the end of flow control", lambda: not is_lagged())


@contextlib.contextmanager
def dirty_cache(cluster):
    """The server normally writes dirty pages out long before they fill a fifth of its cache."""
    def configure(text):
        cluster.a.admin(setParameter=1, wiredTigerEngineRuntimeConfig=text)

    def is_dirty():
        cluster.a.run(LOAD, {"insert": "noise", "documents": [{"pad": pad}] * 100, **UNCONFIRMED})
        cache = server_status(cluster)["wiredTiger"]["cache"]
        # wording: these are fields of serverStatus
        return cache["tracked dirty bytes in the cache"] > 0.4 * cache["maximum bytes configured"]

    pad = random.Random(1).randbytes(4000).hex()
    with FailPoint(cluster.a, "pauseCheckpointThread"):
        configure("cache_size=32M,eviction_target=90,eviction_trigger=99,eviction_dirty_target=85,"
                  "eviction_dirty_trigger=95,eviction_updates_target=85,eviction_updates_trigger=95")
        try:
            wait_for("a dirty cache", is_dirty)
            yield
        finally:
            configure("cache_size=256M")


@contextlib.contextmanager
def queued_writes(cluster):
    """The first writers hang with their tickets, and the others wait for one."""
    def queue_length():
        return server_status(cluster)["queues"]["execution"]["write"]["normalPriority"]["queueLength"]

    writers = [cluster.connect(cluster.primary["a"]) for _ in range(60)]
    with parameters(cluster.a, throughputProbingMaxConcurrency=16):
        with FailPoint(cluster.a, "hangWithLockDuringBatchInsert"):
            for writer in writers:
                writer.send(LOAD, {"insert": "noise", "documents": [{}], **UNCONFIRMED})
            wait_for("queued writes", lambda: queue_length() >= 44)
            yield
    for writer in writers:
        same(writer.reply()["n"], 1)
        writer.close()


# --- cases ---

def waits(cluster, drover, trouble, name, **fields):
    refill(cluster)
    with trouble(cluster):
        drover.start(*drover.live(cluster.uri, writeConcern=SHORT_CONCERN))
        drover.wait_until_explained(name, **fields)
        same(cluster.left(), DOCUMENTS)
    drover.finish()
    same((cluster.left(), drover.items_done()), (0, DOCUMENTS))


def lag_on_another_shard(cluster, drover):
    """The step is planned for shard b, and its chunk then moves to a."""
    ns = f"{TENANT}.moved"
    cluster.router.admin(shardCollection=ns, key={"_id": 1})
    cluster.router.admin(moveChunk=ns, find={"_id": 0}, to="b", _waitForDelete=True)
    mongo_tool.fill(cluster.router, TENANT, "moved", 0, 50, {})
    with contextlib.ExitStack() as stack:
        stack.callback(cluster.router.run, TENANT, {"drop": "moved"})
        lagging = stack.enter_context(contextlib.ExitStack())

        def move_and_lag(_):
            cluster.router.admin(moveChunk=ns, find={"_id": 0}, to="a")
            lagging.enter_context(lag(cluster))

        with before(cluster, DELETE.replace(b"docs", b"moved"), move_and_lag) as proxy:
            drover.start(*drover.live(proxy.uri, collections=["moved"], deletes_per_batch=10, **UNCONFIRMED))
            drover.wait_until_explained("secondary", brake="replica_lag")
            same(proxy.rule.seen, 1)
            lagging.close()
            drover.finish()
        same((cluster.left("moved"), drover.items_done()), (0, 50))


@contextlib.contextmanager
def unconfirmed_batch(cluster, drover, *options):
    """Replication stops just before the first irreversible batch. Yields how many documents that has deleted."""
    refill(cluster)
    with hidden_secondary(cluster), contextlib.ExitStack() as stack:
        with before(cluster, DELETE, lambda _: stack.enter_context(stopped_replication(cluster))) as proxy:
            drover.start(*drover.live(proxy.uri, writeConcern=SHORT_CONCERN, irreversible=True), *options)
            drover.wait_until_explained("write concern", cause="confirmation")
            gone = DOCUMENTS - cluster.left()
            assert gone > 100, gone
            same(drover.items_done(), 0)
            yield gone
            stack.close()
            drover.background.wait()


def failover_after_missed_concern(cluster, drover, options=()):
    with unconfirmed_batch(cluster, drover, *options) as gone:
        # As after a failover that has kept only 100 of the deletions.
        cluster.router.run(TENANT, {"insert": "docs", "documents": [{"_id": n} for n in range(100, gone)],
                                    **UNCONFIRMED})
        same(cluster.left(), DOCUMENTS - 100)
    drover.finish()
    same((cluster.left(), drover.items_done()), (0, DOCUMENTS))


def stop_after_missed_concern(cluster, drover):
    with unconfirmed_batch(cluster, drover) as gone:
        drover.background.send_signal(signal.SIGTERM)
        drover.finish(130)
        same(drover.items_done(), gone)


partial = functools.partial
CASES = {
    "explain names the replication lag": partial(waits, trouble=lag, name="secondary", brake="replica_lag"),
    "every shard that a step writes to is watched": lag_on_another_shard,
    "explain names the write concern": partial(waits, trouble=missed_concern, name="write concern", cause="retry",
                                               error_code="BUSY"),
    "explain names flow control": partial(waits, trouble=flow_control, name="flow control", brake="flow_control"),
    "explain names the tickets": partial(waits, trouble=queued_writes, name="tickets", brake="write_queue"),
    "a span that missed its write concern counts once": failover_after_missed_concern,
    "ids that missed their write concern count once": partial(failover_after_missed_concern,
                                                              options=[f"--max-items={DOCUMENTS}"]),
    "a stop ends the wait for the write concern and counts the batch": stop_after_missed_concern,
    "explain names the dirty cache": partial(waits, trouble=dirty_cache, name="cache", brake="dirty_cache"),
}

if __name__ == "__main__":
    sys.exit(main(CASES, prepare, SECONDARIES="1 0"))
