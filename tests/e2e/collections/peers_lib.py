# SPDX-License-Identifier: Apache-2.0
"""Replacing a peer's data folder, and looking at its replicas without asking it."""
import contextlib
import glob
import json
import re
import shutil
import sqlite3

from cluster_lib import Lost, wait_for

HEAL_SECONDS = 180


def back_up(peer):
    """Kills the peer and copies its folder."""
    peer.kill()
    backup = peer.dir + ".backup"
    shutil.rmtree(backup, ignore_errors=True)
    return shutil.copytree(peer.dir, backup)


def replace_folder(peer, backup=None):
    """Kills the peer. Its next start has --bootstrap or --join again, as under a service manager."""
    peer.kill()
    shutil.rmtree(peer.dir)
    peer.has_started = False
    if backup:
        shutil.copytree(backup, peer.dir)


def wait_healed(c, name):
    def is_healed():
        try:
            before = {p.state() for p in c.alive()}
            return len(before) == 1 and all(
                p.is_ready() and p.get(f"/collections/{name}")["status"] == "green" and p.state() in before
                for p in c.alive())
        except Lost:
            return False
    wait_for(f"{name} is green on all peers", is_healed, HEAL_SECONDS)


def run_sql(peer, sql, *parameters):
    """On every shard file of the peer; returns all rows."""
    rows = []
    for path in glob.glob(f"{peer.dir}/cluster/shards/*/*.db"):
        with contextlib.closing(sqlite3.connect(f"file:{path}?mode=rw", timeout=60, uri=True)) as db, db:
            rows += db.execute(sql, parameters).fetchall()
    return rows


def stored(peer):
    """The payload's "v" by id."""
    rows = run_sql(peer, "SELECT id, doc FROM points WHERE doc IS NOT NULL")
    return {int.from_bytes(key, "big"): json.loads(doc)["payload"]["v"] for key, doc in rows}


def logged(peer, pattern):
    return re.findall(pattern, peer.tail(100000))


def has_logged(peer, pattern):
    return bool(logged(peer, pattern))
