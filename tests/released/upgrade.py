# SPDX-License-Identifier: Apache-2.0
"""The upgrade of the last release's queue: beside that release's processes, and through a crash.

The tests stand in for those processes, with the lock, the rows and the statements that the release uses."""
import contextlib
import fcntl
import json
import signal
import sqlite3

import cases
import operations
import shared
import snapshot
import sql_wire
from program import LIMIT_S, fails, same, wait_for
from harness import INPUT

BUSY = 6
FOLDER, STATE = f"{cases.LAST}/sqlite-children-held", f"{cases.LAST}/postgres-children-held-state"
OLD_FORMAT = snapshot.format_of(cases.LAST)  # the highest of a queue, a manifest or a backup that it opens
OLD_COMMIT = f"INSERT INTO commits VALUES(1, 1, 1, {OLD_FORMAT}) ON CONFLICT(writer) DO UPDATE SET number=1, at=1"
OLD_JOIN = f"""INSERT INTO daemons(id, host, pid, version, url, rank, only_op, threads, epoch, started_at, seen_at,
    alive_until) SELECT 1, 'old-host', 77, '{cases.LAST}', '', 2, 0, 1, epoch, now_ms, now_ms, now_ms + 12000
    FROM clock"""
OLD_BEAT = "UPDATE daemons SET alive_until = now_ms + {}, beats = beats + 1 FROM clock WHERE id = 1"
CRASH = {"code": -signal.SIGKILL, "DROVER_FAULT": "queue.migrate.uncommitted=kill"}


def check_folder(new_drover, store, name):
    drover = new_drover()
    operations.unpack(drover, store, FOLDER)
    data = drover.folder / "drover-data"
    with contextlib.closing(sqlite3.connect(data / "queue.db", isolation_level=None)) as old:
        def version():
            return old.execute("PRAGMA user_version").fetchone()[0]
        with open(data / "owner.lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            print("pid 77 on old-host, daemon", end="", file=lock, flush=True)
            drover.run("status", code=BUSY, mentions="old-host")
        drover.run("status", **CRASH)
        same("the version after a refusal and a crash", version(), OLD_FORMAT)
        drover.run("status")
        assert version() > OLD_FORMAT, "the release can still write, since each of its transactions reads this"
    drover.run("run", 1, "--yes")
    assert json.loads((data / "archive/op-1/manifest.json").read_text())["format"] > OLD_FORMAT
    drover.run("subject", "backup", "erased.json")
    backup = json.loads((drover.folder / "erased.json").read_text())
    assert backup["format"] > OLD_FORMAT
    drover.run("subject", "import", "erased.json")
    drover.run("subject", "import", drover.write("newer.json", json.dumps(backup | {"format": backup["format"] + 1})),
               code=INPUT)


def check_state(new_drover, store, name):
    drover = new_drover()
    operations.unpack(drover, store, STATE, "state")
    with contextlib.closing(shared.servers.state().connect(seconds=LIMIT_S)) as old:
        def number(query):
            return int(old.query(query)[0][0])

        def version():
            return number("SELECT schema_version FROM shared_state")
        old.query(f'SET search_path = "{drover.folder.name[:20]}"')
        old.query(f"UPDATE daemons SET ending = 'died'; {OLD_JOIN}")
        with drover.background("status") as process:
            wait_for("the refusal", lambda: (old.query(OLD_BEAT.format(12000)), process.poll())[1] is not None)
        same("the exit code beside a daemon", process.returncode, BUSY)
        assert "old-host" in (drover.folder / "drover.log").read_text(), "the daemon is not named"
        old.query(OLD_BEAT.format(1000))  # its last
        drover.run("status", **CRASH)
        same("leases that had not ended", number("SELECT count(*) FROM daemons, clock WHERE id = 1 AND "
                                                 "alive_until > now_ms"), 0)
        same("the version after a refusal and a crash", version(), OLD_FORMAT)
        old.query(OLD_COMMIT)
        drover.run("status")
        assert version() > OLD_FORMAT, "the release still opens the state"
        assert fails(sql_wire.SqlError, old.query, OLD_COMMIT), "the release can still write"


CASES = {"build/sqlite-upgrade": check_folder, "build/postgres-upgrade": check_state}
