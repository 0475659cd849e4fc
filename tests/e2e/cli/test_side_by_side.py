#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: core long
"""Commands on different tables share a data folder, and survive each other's kill. Ctrl-C offers to stop or undo."""
import contextlib
import fcntl
import json
import os
import pty
import random
import re
import select
import signal
import subprocess
import sys
import termios
import time
from pathlib import Path

import paths  # noqa: F401
from harness import DROVER, PATIENCE_S, case, run_cases, run_drover, running, same, until
from sql_site import Site

BUSY, INTERRUPTED = 6, 130
SLOW = ("--rate", "5", "--batch-max", "2")


class Folder(Site):
    def reset(self):
        for table in "abc":
            self.fill(table, "id int PRIMARY KEY", "n")

    def words(self, table, *options, url=None):
        return ("sql", "purge", "--url", url or self.url, "--table", table, "--where", "id > 1", "--allow-scan",
                "--yes", *options)

    def size(self, table):
        return len(self.rows(table))

    def status(self, op):
        return json.loads(run_drover(self.data, "status", str(op), "--json").stdout)

    @contextlib.contextmanager
    def deleting(self, table, *words, **options):
        before = self.size(table)
        with running(DROVER, "--data", self.data, *(words or self.words(table, *SLOW)), **options) as process:
            until(lambda: self.size(table) < before or process.poll() is not None, what=f"a first batch of {table}")
            same(process.poll(), None)
            yield process

    def hurry(self, op):
        self.drover("tune", str(op), "--rate", "0", "--batch-max", "1000")

    def write(self, name, content):
        Path(self.data).mkdir(exist_ok=True)
        Path(self.data, name).write_text(json.dumps(content))
        return str(Path(self.data, name))

    def write_policies(self):
        self.write("policies.yaml", {"policies": {
            table: {"store": self.url, "table": table, "where": "id > 1", "approve_above": 1000, "schedule": "@daily",
                    "allow_scan": True,
                    "max_items": 1000, "tuning": {"rate": 5, "batch_items_max": 2}} for table in "ab"}})


@case("sqlite", long=("postgres", "mariadb"))
def other_tables_do_not_wait(db):
    with db.deleting("a") as slow:
        db.drover(*db.words("b"))
        same(db.size("b"), 1)
        db.drover("restore", "2", "--filter", "id=7", "--yes")
        same(db.size("b"), 2)
        db.drover("rollback", "2", "--yes")
        same((db.size("b"), slow.poll()), (600, None))


@case("sqlite", long=("postgres", "mariadb"))
def the_same_tables_and_the_whole_folder_are_refused(db):
    db.fill("child", "id int PRIMARY KEY, a int NOT NULL, FOREIGN KEY (a) REFERENCES a (id)", "n, n")
    alias = db.url.replace("/", "/./", 1) if db.kind == "sqlite" else db.url.replace("127.0.0.1", "localhost")
    with db.deleting("child"):
        for words in (db.words("child"), db.words("child", url=alias), db.words("a", "--with-children"),
                      ("run", "1"), ("work",)):
            db.drover(*words, code=BUSY)
        db.drover("status", "2", code=11)
        with open(Path(db.data, "owner.lock")) as lock, contextlib.suppress(BlockingIOError):
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            raise AssertionError("an older release could take the folder")


@case("sqlite", long=("postgres", "mariadb"))
def each_survives_the_kill_of_the_other(db):
    with db.deleting("a") as first, db.deleting("b") as second:
        first.kill()
        first.wait()
        same([db.status(op)["interrupted"] for op in (1, 2)], [True, False])
        with db.deleting("a", "run", "1") as again:
            second.kill()
            second.wait()
            db.drover("rollback", "2", "--yes")
            db.hurry(1)
            same(again.wait(PATIENCE_S), 0)
    same((db.size("a"), db.status(1)["items"]["done"], db.size("b")), (1, 599, 600))
    db.drover("rollback", "1", "--yes")
    same(db.size("a"), 600)


@case("sqlite", long=("postgres", "mariadb"))
def a_table_that_a_condition_reads_is_in_use(db):
    reading = [word.replace("id > 1", "id > 1 AND id IN (SELECT id FROM b)") for word in db.words("a", *SLOW)]
    with db.deleting("a", *reading):
        db.drover(*db.words("b"), code=BUSY)
    with db.deleting("b"):
        db.drover(*reading, code=BUSY)


@case("sqlite")
def a_rollback_waits_only_for_its_table(db):
    db.purge("a", "id > 500")
    with db.deleting("a") as later, db.deleting("b") as other, \
            running(DROVER, "--data", db.data, "rollback", "1", "--yes", stderr=subprocess.PIPE) as rollback:
        assert "drover stop 2" in rollback.stderr.readline()
        later.kill()
        same((rollback.wait(PATIENCE_S), len(db.rows("a", "id > 500")), other.poll()), (0, 100, None))


@case("sqlite")
def policies_run_beside_a_purge_and_each_ending_is_sent_once(db):
    log = Path(db.data, "sent")
    config = "--config", db.write("notify.json", {"notify": {"command": f"tee -a {log}"}})
    db.write_policies()
    with db.deleting("c", *config, *db.words("c", *SLOW)) as c, db.deleting("a", *config, "policy", "run", "a") as a, \
            db.deleting("b", *config, "policy", "run", "b") as b:
        for op in 1, 2, 3:
            db.hurry(op)
        same([process.wait(PATIENCE_S) for process in (a, b, c)], [0, 0, 0])
    same([db.size(table) for table in "abc"], [1, 1, 1])
    sent = [event["id"] for event in json.loads("[" + re.sub(r"}\s*{", "},{", log.read_text()) + "]")]
    same((len(sent), len(set(sent))), (3, 3))


@case(long=("sqlite", "postgres"))
def rivals_are_killed_at_random(db):
    dice = random.Random(1)
    for table in "abc":
        with db.deleting(table, *db.words(table, "--rate", "150", "--batch-max", "5")):
            pass
    for verb, size, count in ("run", 1, "done"), ("rollback", 600, "undone"):
        for _ in range(8):
            with contextlib.ExitStack() as stack:
                for process in [stack.enter_context(running(DROVER, "--data", db.data, verb, op, "--yes"))
                                for op in dice.sample("112233", 6)]:
                    time.sleep(dice.random() / 6)  # the moment of the kill
                    process.kill()
                    assert process.wait() in (0, BUSY, -signal.SIGKILL), process.returncode
        for op, table in zip("123", "abc"):
            db.drover(verb, op, "--yes")
            same((db.size(table), db.status(op)["items"][count]), (size, 599))


def press_ctrl_c(db, table, answer, *words):
    """Returns what the terminal has shown up to the question."""
    keyboard, terminal = pty.openpty()
    shown = b""
    with db.deleting(table, *words, stdin=terminal, stderr=terminal, start_new_session=True,
                     preexec_fn=lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0)) as process:
        os.write(keyboard, b"\x03")
        while b"/l]" not in shown:
            assert select.select([keyboard], [], [], PATIENCE_S)[0], shown
            shown += os.read(keyboard, 4096)
        os.write(keyboard, answer)

        def has_ended():
            if select.select([keyboard], [], [], 0)[0]:
                os.read(keyboard, 4096)
            return process.poll() is not None

        until(has_ended)
        same(process.returncode, INTERRUPTED)
    os.close(keyboard)
    os.close(terminal)
    return shown


@case("sqlite")
def ctrl_c_on_a_terminal_leaves_undoes_or_stops(db):
    press_ctrl_c(db, "a", b"l\n")
    press_ctrl_c(db, "a", b"\x03", "run", "1")
    assert db.status(1)["interrupted"]
    press_ctrl_c(db, "a", b"u\n", "run", "1")
    same((db.status(1)["status"], db.size("a")), ("rolled back", 600))
    assert b"[s/l]" in press_ctrl_c(db, "c", b"stop\n", *db.words("c", *SLOW, "--irreversible"))
    db.write_policies()
    press_ctrl_c(db, "b", b"s\n", "policy", "run", "b")
    left = db.size("b"), db.size("c")
    db.drover("work")
    same((db.status(2)["status"], db.status(3)["status"], db.size("b"), db.size("c")), ("stopped", "stopped", *left))


@case("sqlite")
def without_a_terminal_the_message_names_drover_stop(db):
    db.write_policies()
    for op, table, words in (1, "a", ()), (2, "b", ("policy", "run", "b")):
        with db.deleting(table, *words, stderr=subprocess.PIPE) as process:
            process.send_signal(signal.SIGINT)
            assert f"drover stop {op}" in process.stderr.read()
            same(process.wait(), INTERRUPTED)


def open_site(kind, folder):
    return Folder(kind, os.path.join(folder, kind))


sys.exit(run_cases(open_site))
