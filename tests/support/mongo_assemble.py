#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Joins the servers that mongo_server.sh has launched: mongo_assemble.py PIDS ROUTER CONFIG_SET SHARD_SET...

A set is written NAME/PRIMARY,SECONDARY... PIDS is the file of the servers' marks (see process.sh).
"""
import os
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

from mongo_client import Client  # noqa: E402

LIMIT_S = 300
# A primary must not step down because a busy machine delays a heartbeat.
SETTINGS = {"electionTimeoutMillis": 24 * 3600 * 1000, "catchUpTimeoutMillis": 0}


def is_running(mark):
    try:
        with open(f"/proc/{mark.split(':')[0]}/stat") as stat:
            return stat.read().rpartition(") ")[2][0] != "Z"
    except OSError:
        return False


def until(what, attempt):
    """Returns the first true result of attempt(). Gives up at once when a server has ended."""
    limit = time.monotonic() + LIMIT_S
    while True:
        try:
            result = attempt()
        except (OSError, EOFError):
            result = None
        if result:
            return result
        with open(sys.argv[1]) as marks:
            if not all(map(is_running, marks)):
                sys.exit(f"a server ended while waiting for {what}")
        if time.monotonic() > limit:
            sys.exit(f"timed out waiting for {what}")
        time.sleep(0.05)


def connect(address):
    host, port = address.split(":")
    client = until(address, lambda: Client(int(port), host, LIMIT_S))
    if key := os.environ.get("DROVER_TEST_MONGODB_KEY"):
        client.log_in("admin", "__system", key)
    return client


def initiate(replica_set, is_config):
    """Returns a connection to each member, the future primary first."""
    name, hosts = replica_set.split("/")
    members = [{"_id": i, "host": host, "priority": int(i == 0)} for i, host in enumerate(hosts.split(","))]
    clients = [connect(member["host"]) for member in members]
    clients[0].admin(replSetInitiate={"_id": name, "configsvr": is_config, "members": members, "settings": SETTINGS})
    return clients


def is_primary(client, has_secondaries):
    state = client.admin(isMaster=1)
    if has_secondaries and state["secondary"] and state.get("primary") is None:
        client.call("admin", {"replSetStepUp": 1})
    return state["ismaster"]


def main():
    router, config, *shards = sys.argv[2:]
    sets = [initiate(replica_set, replica_set == config) for replica_set in [config, *shards]]
    for primary, *secondaries in sets:
        until("a primary", lambda: is_primary(primary, bool(secondaries)))
    for _, *secondaries in sets:
        for secondary in secondaries:
            until("a secondary", lambda: secondary.admin(isMaster=1)["secondary"])
    client = connect(router)
    for shard in shards:
        client.admin(addShard=shard, name=shard.split("/")[0])
    client.admin(balancerStop=1)  # only the tests may move chunks


if __name__ == "__main__":
    main()
