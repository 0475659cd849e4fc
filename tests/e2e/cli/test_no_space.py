#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: idle
"""On a disk that is full to the last block, the commands that free space work, and jobs end cleanly and go on later.

The disks are real: a tmpfs, and ext4 on a loop device. The databases are elsewhere."""
import contextlib
import functools
import itertools
import json
import os
import pathlib
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import paths  # noqa: F401
from fake_clock import later
from frozen import is_frozen
from harness import (DONE, DROVER, FULL, ROLLED_BACK, UNHEALTHY, Skipped, ask, ask_json, attempt, finish, is_chosen,
                     must, run_command, run_drover, running, same, scratch_folder, serving, until)
from sql_site import Site

DISK_BYTES = 64 << 20  # a daemon's catalog takes 24 MiB
PEOPLE = ("id INTEGER PRIMARY KEY, email TEXT, at TEXT, note TEXT",
          "n, iif(n % 3, 'ann', 'bob') || '@example.com', iif(n % 3, '2020-01-01', '2999-01-01'), hex(randomblob(200))")
KEPT = "id % 3 = 0"


@contextlib.contextmanager
def mounted(kind, point):
    point.mkdir()
    if kind == "tmpfs":
        commands = [["mount", "-t", "tmpfs", "-o", f"size={DISK_BYTES}", "none", point]]
    else:
        image = point.with_suffix(".image")
        commands = [["/sbin/mkfs.ext4", "-q", "-m0", "-b4096", image, f"{DISK_BYTES >> 10}k"],
                    ["mount", "-o", "loop", image, point]]
    for command in commands:
        if os.geteuid() != 0 or run_command(["env", *command], code=None).returncode != 0:
            raise Skipped(f"cannot mount a small {kind}; that needs root, and for ext4 a loop device")
    try:
        yield
    finally:
        run_command(["umount", "--lazy", point])


class Host:
    def __init__(self, folder):
        self.folder, self.disk = folder, folder / "disk"
        self.data = self.disk / "data"
        self.db = Site("sqlite", str(folder / "app.db"))
        self.db.fill("people", *PEOPLE, rows=3000)
        self.whole, self.kept = self.db.rows("people"), self.db.rows("people", KEPT)

    def fill(self):
        """ext4 gives back a few blocks when it has written the others."""
        with open(self.disk / "filler", "ab", buffering=0) as filler:
            for size in 1 << 20, 4096, 4096, 4096:
                with contextlib.suppress(OSError):
                    while filler.write(bytes(size)):
                        pass
                os.fsync(filler.fileno())

    def free(self):
        (self.disk / "filler").unlink()

    def run(self, *words, **how):
        return run_drover(self.data, *words, **how)

    def json(self, *words, **how):
        return json.loads(self.run(*words, "--json", **how).stdout)

    def purge(self, where=f"NOT {KEPT}"):
        return ("sql", "purge", "--url", self.db.url, "--table", "people", "--where", where, "--allow-scan",
                "--batch-max", "50", "--yes")

    def submit(self):
        job = {"kind": "sql.purge", "store": self.db.url, "table": "people", "where": f"NOT {KEPT}",
               "allow_scan": True, "tuning": {"batch_items_max": 50}}
        (self.folder / "job.json").write_text(json.dumps(job))
        self.run("submit", self.folder / "job.json", "--yes")

    def erase(self):
        places = {"people": {"store": self.db.url, "find": {"email": "email"}, "people": False}}
        (self.folder / "map.json").write_text(json.dumps({"version": 3, "identities": ["email"], "places": places}))
        return "subject", "erase", "--map", self.folder / "map.json", "email=ann@example.com", "--yes"

    def has_archive(self, number):
        return any((self.data / f"archive/op-{number}").glob("*"))

    def roll_back(self):
        self.run("rollback", "1", "--yes", code=(DONE, ROLLED_BACK))
        same(self.db.rows("people"), self.whole)

    def meet_full_disk(self, words, fault, next_command):
        """Fills the disk while the command stands at a fault point."""
        log = self.folder / "log"
        with log.open("w") as out, running(DROVER, "--data", self.data, *words, fault=fault, stderr=out) as process:
            until(lambda: is_frozen(process))
            self.fill()
            process.send_signal(signal.SIGCONT)
            same(process.wait(180), FULL, log.read_text())
        must(next_command in log.read_text().splitlines()[-1], log.read_text())
        self.fill()
        same(self.json("quarantine", "list", "1"), [])
        self.free()


def choosing_and_removing_archives_works(host):
    for number in range(1, 5):
        host.run(*host.purge(f"id % 5 = {number}"), "--archive-days", "1" if number > 2 else "30")
    for _ in range(30):  # looking does not use up the reserve
        host.fill()
        host.run("status")
    for words, code in (("archive", "list"), DONE), (("health",), UNHEALTHY), (("health", "--recover"), DONE), (
            ("cleanup",), DONE), (("archive", "expire", "1", "--yes"), DONE):
        host.fill()
        host.run(*words, code=code)
    same([host.has_archive(number) for number in range(1, 5)], [False, True, True, True])
    host.fill()
    same(host.json("cleanup", "--all", variables=later(9))["errors"], [])
    same([host.has_archive(number) for number in range(1, 5)], [False, True, False, False])
    host.fill()
    same(host.json("archive", "expire", "--due", variables=later(31))["archives"], 1)


def a_growing_log_leaves_room_to_remove_archives(host):
    host.run(*host.purge())
    for _ in range(20):  # the log takes whatever a monitor's command frees
        host.fill()
        with running(DROVER, "--data", host.data, "health") as monitor:
            while monitor.poll() is None:
                host.fill()
    host.fill()
    host.run("archive", "expire", "1", "--yes")
    same(host.has_archive(1), False)


def an_encrypted_erasure_can_be_made_final(host):
    key = "--key-file", host.folder / "key"
    host.run("key", "create", key[1])
    host.run(*host.erase(), *key)
    host.fill()
    host.run("cleanup", *key, variables=later(31))
    same([each["state"] for each in host.json("subject", "list", *key)["erasures"]], ["final"])


def a_cron_line_makes_room_by_itself(host):
    host.db.fill("large", "id INTEGER PRIMARY KEY, body BLOB", "n, randomblob(100000)", rows=170)
    host.run("sql", "purge", "--url", host.db.url, "--table", "large", "--where", "id > 1", "--yes")
    host.fill()
    host.run(*host.purge(), variables=later(31))
    same((host.has_archive(1), host.db.rows("people")), (False, host.kept))


def a_plan_that_cannot_be_stored_changes_nothing(host):
    with running(DROVER, "--data", host.data, *host.purge(), fault="queue.put.begun=stop",
                 stderr=subprocess.DEVNULL) as process:
        until(lambda: is_frozen(process))
        host.fill()
        process.send_signal(signal.SIGCONT)
        same(process.wait(180), FULL)
    host.free()
    same((host.json("status"), host.db.rows("people")), ([], host.whole))
    host.run(*host.purge())
    same(host.db.rows("people"), host.kept)


def a_purge_ends_and_goes_on(host):
    host.meet_full_disk(host.purge(), "archive.put.begun@5=stop", "run 1")
    host.run("run", "1", "--yes")
    same(host.db.rows("people"), host.kept)
    host.roll_back()


def a_purge_in_postgres_commits_nothing_without_its_archive(host):
    with contextlib.closing(Site("postgres", str(host.folder / "postgres"))) as host.db:
        host.db.fill("people", "id int PRIMARY KEY, note text", "n, (SELECT string_agg(md5(n || '-' || i), '')"
                     " FROM generate_series(1, 20) i)", rows=3000)
        host.whole = host.db.rows("people")
        host.meet_full_disk(host.purge(), "store.sql.take.deleted@3=stop", "run 1")
        host.run("run", "1", "--yes")
        same(len(host.db.rows("people")), 1000)
        host.roll_back()


def a_purge_that_ended_can_be_rolled_back_at_once(host):
    host.meet_full_disk(host.purge(), "archive.put.half@5=stop", "run 1")
    assert len(host.db.rows("people")) < len(host.whole)
    host.roll_back()


def a_rollback_ends_and_goes_on(host):
    host.run(*host.purge())
    host.meet_full_disk(("rollback", "1", "--yes"), "restore.before=stop,restore.after=delay:5000", "rollback 1")
    host.roll_back()


def an_erasure_ends_and_goes_on(host):
    host.meet_full_disk(host.erase(), "archive.put.begun=stop", "run 1")
    host.run("run", "1", "--yes")
    same(host.db.rows("people"), host.kept)
    host.roll_back()


def a_policy_run_ends_and_goes_on(host):
    policy = {"store": host.db.url, "table": "people", "older_than": {"column": "at", "age": "90d"},
              "approve_above": "1M", "schedule": "@daily"}
    (host.folder / "policies.json").write_text(json.dumps({"policies": {"old": policy}}))
    words = "policy", "run", "old", "--policies", host.folder / "policies.json"
    host.meet_full_disk(words, "archive.put.begun@2=stop", "policy run old")
    host.run(*words)
    same(host.db.rows("people"), host.kept)
    host.roll_back()


def a_purge_ends_on_the_full_disk_of_its_tier_and_goes_on(host):
    host.data = host.folder / "data"
    words = *host.purge(), "--tier-to", host.disk / "lake", "--tier-column", "at"
    host.fill()
    host.run(*words, code=FULL)
    same(host.db.rows("people"), host.whole)
    host.free()
    host.meet_full_disk(words, "tier.begun=stop", "run 1")
    host.run("run", "1", "--yes")
    same([table["rows"] for table in host.json("tier", "--verify")["tiers"][0]["tables"]], [2000])


def a_daemon_frees_space_and_goes_on_by_itself(host):
    host.db.fill("other", *PEOPLE)
    host.submit()
    host.run("pause", "1")
    for where in "id < 100", "id < 200":
        host.run("sql", "purge", "--url", host.db.url, "--table", "other", "--where", where, "--yes")
    with (host.folder / "log").open("w") as log, serving("--data", host.data, fault="archive.put.begun@5=stop",
                                                         stderr=log) as daemon:
        host.run("resume", "1", "--yes")
        until(lambda: is_frozen(daemon))
        host.fill()
        daemon.send_signal(signal.SIGCONT)
        until(lambda: ask_json(daemon.port, "/operations/1")["cause"] == "disk_full")
        rates = itertools.count(100000)

        def is_write_refused():
            host.fill()
            return ask(daemon.port, "POST", "/operations/1/tune", {"rate": next(rates)})[0] != 200

        until(is_write_refused, pause=0)  # ordinary writes have used up their share of the reserve
        for words, code in (("status",), DONE), (("archive", "list"), DONE), (("health",), UNHEALTHY), (
                ("archive", "expire", "2", "--yes"), DONE), (("cleanup", "--all", "--older-than", "0s"), DONE):
            host.fill()
            host.run("--server", daemon.url, *words, code=code)
        host.fill()
        host.run("archive", "expire", "3", "--yes")
        same((host.has_archive(2), host.has_archive(3)), (False, False))
        host.free()
        until(lambda: ask_json(daemon.port, "/operations/1")["status"] == "done")
        same(host.db.rows("people"), host.kept)
        host.roll_back()


def a_daemon_outlasts_a_queue_that_cannot_be_written(host):
    host.submit()
    host.run("pause", "1")
    log = host.folder / "log"
    with log.open("w") as out, serving("--data", host.data, fault="archive.put.synced@5=stop", stderr=out) as daemon:
        host.run("resume", "1", "--yes")
        until(lambda: is_frozen(daemon))
        (host.data / "reserve").write_bytes(b"")
        run_command(["sqlite3", host.data / "queue.db", "PRAGMA wal_checkpoint(TRUNCATE)"], code=None)
        host.fill()
        daemon.send_signal(signal.SIGCONT)
        on_disk("tmpfs", a_purge_that_ended_can_be_rolled_back_at_once)  # lasts until a command has given up
        same(daemon.poll(), None, log.read_text())
        host.free()
        until(lambda: ask_json(daemon.port, "/operations/1")["status"] == "done")
        same((host.db.rows("people"), host.json("status", "1")["items"]["done"]), (host.kept, 2000))
        must((host.data / "reserve").stat().st_size > 0, "the reserve is not back")
        host.roll_back()


def a_daemon_starts_on_a_full_disk(host):
    with serving("--data", host.data) as daemon:
        host.submit()
        until(lambda: ask_json(daemon.port, "/operations/1")["status"] == "done")
    host.fill()
    with serving("--data", host.data, variables=later(31)):
        until(lambda: not host.has_archive(1))


def on_disk(kind, function):
    with scratch_folder() as folder, mounted(kind, pathlib.Path(folder, "disk")):
        function(Host(pathlib.Path(folder)))


CASES = [choosing_and_removing_archives_works, a_growing_log_leaves_room_to_remove_archives,
         an_encrypted_erasure_can_be_made_final,
         a_cron_line_makes_room_by_itself, a_plan_that_cannot_be_stored_changes_nothing,
         a_purge_ends_and_goes_on, a_purge_in_postgres_commits_nothing_without_its_archive,
         a_rollback_ends_and_goes_on, an_erasure_ends_and_goes_on,
         a_purge_ends_on_the_full_disk_of_its_tier_and_goes_on,
         a_policy_run_ends_and_goes_on, a_daemon_frees_space_and_goes_on_by_itself,
         a_daemon_outlasts_a_queue_that_cannot_be_written, a_daemon_starts_on_a_full_disk]

# The cases mostly wait for a command to give up, so they run together.
for disk in "tmpfs", "ext4":
    with ThreadPoolExecutor(len(CASES)) as pool:
        for each in CASES:
            if is_chosen(name := f"{disk} {each.__name__}"):
                pool.submit(attempt, name, functools.partial(on_disk, disk, each))
sys.exit(finish())
