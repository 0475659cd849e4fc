#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long mysql
"""Resharding: test_table_reshard.py BUILD [--long] [ENGINE [CASE]]

--long kills drover at every fault point on every engine, and adds a run under pgbench."""
import collections
import contextlib
import os
import random
import subprocess
import sys
import threading
import time

import paths  # noqa: F401
from test_table import Daemon, one_case, started_nodes
from table_apps import admin_url, client, put, start_gateway
from table_live import ask
from table_standby import postgres_program
from table_steps import YES, kill_at, leave_held
from shard_nodes import IS_ON_MYSQL, KINDS
from harness import BLOCKED, IS_LONG, NAMES, REFUSED, ROLLED_BACK, ROUTER_ACCEPTED, ask_json, finish, is_chosen, must

SERVERS = ("mariadb", "postgres")
# These cases, also of test_table_purge.py, use routers, `table exec`, `table undistribute` or MariaDB's types.
NEED_MARIADB = {"a_dropped_column_needs_a_decision", "the_table_stays_manageable", "lax_values_move",
                "writers_get_no_error", "the_front_finds_every_key", "the_rows_of_one_shard_follow_it",
                "a_front_purges_by_name_and_the_rollback_finds_the_shards"}
BEFORE_SWITCH = ("fleet.ensure.done", "store.shard.spread.committed", "fleet.spread.done", "fleet.spread-verify.done",
                 "fleet.switch.prepared")
IN_SWITCH = ("fleet.switch.fenced", "fleet.switch.followed", "fleet.switch.switched", "fleet.switch.unfenced",
             "fleet.switch.pointed")


def reshard(*options, hold="0s"):
    """The fence is long enough for a busy machine."""
    return ("table", "reshard", "users", "--grace-period", hold, "--write-pause-ms", 30000, *options, *YES)


def must_have(case, shards, rf=1):
    record = case.drover.table("users")
    have = (len(record["shards"]), record["rf"], {len(shard["holders"]) for shard in record["shards"]})
    must(have == (shards, rf, {rf}), f"shards, rf and copies are {have}")
    return record


def kill_again_and_again(case, points, *args):
    op = kill_at(case, points[0], *args)
    for point in points[1:]:
        kill_at(case, point, "run", op, *YES)
    return op


# --- without a front -----------------------------------------------------------------------------

def up_and_down_with_kills(case):
    many = 16 if IS_LONG else 5
    case.create(4, 1).fill(1500).write(pause=0.01)
    points = (*BEFORE_SWITCH, *IN_SWITCH[:3], "fleet.switch.uncaptured", "fleet.retire.drop")
    op = kill_again_and_again(case, points if IS_LONG or case.kind == "sqlite" else points[1::3],
                              *reshard("--shards", many))
    must(case.settle(op) == "done", "it was not done")
    must_have(case, many)
    case.check_rows_while_writing()
    case.drover.must(*reshard("--shards", 3, "--rf", 2))
    must_have(case, 3, 2)
    case.stop_writing()
    case.check_all()
    case.check_healthy()


def a_rollback_keeps_new_rows(case):
    case.create(2, 2).fill(300).write(pause=0.01)
    op = leave_held(case, *reshard("--shards", 3, "--rf", 1, hold="1h"))
    must_have(case, 3)
    must(case.drover.json("cleanup", "--leftovers")["resources_cleaned"] == 0, "the clean-up took something")
    case.check_rows_while_writing()
    for point in IN_SWITCH[:3] if IS_LONG else IN_SWITCH[2:3]:
        kill_at(case, point, "rollback", op, *YES)
    must(case.settle(op) == "rolled back", "it was not rolled back")
    case.stop_writing()
    must_have(case, 2, 2)
    case.check_all()


def a_killed_run_is_rolled_back(case):
    case.create(3, 1).fill(100)
    for point in (*BEFORE_SWITCH, *IN_SWITCH[:3]) if IS_LONG else ("fleet.spread.done", "fleet.switch.fenced"):
        case.drover.must("rollback", kill_at(case, point, *reshard("--shards", 2)), *YES)
        must_have(case, 3)
        case.check_all()


def a_dropped_old_copy_is_rebuilt(case):
    case.create(2, 1, (1, 2)).fill(200).write(1, pause=0.01)
    for change in (reshard("--shards", 3, hold="1h"), case.rebalance_args(add=(3,), remove=(1,), hold="1h")):
        op = leave_held(case, *change)
        case.nodes.all[0].ask("DROP TABLE drover_held_users_s0")
        kill_at(case, "fleet.rebuild.made", "rollback", op, *YES)
        must(case.settle(op) == "rolled back", "it was not rolled back")
    case.stop_writing()
    case.check_all()


def a_truncate_in_the_hold_stops_the_rollback(case):
    node = case.nodes.all[0]
    case.create(1, 1, (1,)).fill(50)
    op = leave_held(case, *reshard("--shards", 2, hold="1h"))
    case.base = node.rows("users_g1_s1")
    node.ask("TRUNCATE users_g1_s0")
    case.drover.must("rollback", op, *YES, wanted=BLOCKED)
    must(len(node.rows("users_s0")) == 50, "the old shard has lost rows")
    node.ask("DROP TABLE users_s0")
    must(case.settle(op) == "rolled back", "it was not rolled back")
    case.check_all()


def a_daemon_pauses_and_resumes(case):
    case.create(2, 1).fill(200)
    daemon = Daemon(case)
    try:
        job = {"kind": "table.reshard", "table": "users", "shards": 3, "hold_s": 0, "tuning": {"rate": 5}}
        ask_json(daemon.port, "/operations", job)
        op = case.drover.last_op()
        case.until(lambda: case.drover.json("status", op)["progress_percentage"] > 0, 120, pause=0.1)
        case.drover.must("pause", op)
        case.until(lambda: case.drover.status(op) == "paused", 120, pause=0.1)
        must_have(case, 2)
        case.drover.must("tune", op, "--rate", 0)
        case.drover.must("resume", op)
        case.until(lambda: case.drover.status(op) == "done", 120, pause=0.1)
    finally:
        daemon.stop()
    must_have(case, 3)
    case.check_all()


def lax_values_move(case):
    def rows():
        shards = case.drover.table("users")["shards"]
        return sorted(row for shard in shards for row in case.nodes.by_name(shard["holders"][0]).ask(
            f"SELECT id, e + 0, d, t, g, HEX(b), f, u, HEX(x) FROM {shard['table']}"))

    columns = ("id INT PRIMARY KEY, e ENUM('a', 'b') NOT NULL, d DATE, t TIMESTAMP NULL, b BIT(9), f FLOAT, u UUID, "
               "x BLOB, n INT, g TINYINT AS (n * 100) STORED")
    case.drover.must("table", "create", "users", "--columns", columns, "--shards", 1, "--rf", 1, "--node",
                     case.nodes.all[0].option, *YES)
    case.nodes.all[0].ask("SET sql_mode = ALLOW_INVALID_DATES",
                          "INSERT INTO users_s0 (id, e, d, t, b, f, u, x, n) VALUES "
                          "(1, 'z', '2020-02-31', 0, 300, 1.2345678, UUID(), x'00095C0A4EFF', 9), "
                          "(2, 'b', 0, NULL, 0, NULL, NULL, '', 1)")
    before, server = rows(), case.nodes.all[0].server
    try:
        for is_local_on, here, there in ((1, 1, 2), (0, 2, 1)):
            ask(server, "drover", f"SET GLOBAL local_infile = {is_local_on}")
            case.drover.must(*case.rebalance_args(add=(there,), remove=(here,)))
            case.drover.must(*reshard("--shards", there))
            must(rows() == before, "the rows have changed")
    finally:
        ask(server, "drover", "SET GLOBAL local_infile = 1")


def a_dropped_column_needs_a_decision(case):
    drop = ("table", "exec", "users", "--do", "ALTER TABLE {shard} DROP COLUMN v",
            "--undo", "ALTER TABLE {shard} ADD COLUMN v TEXT", *YES)
    case.create(2, 1, (1, 2)).fill(50)
    case.drover.must(*drop, wanted=REFUSED, says="--accept lost-values:users")
    case.drover.must("table", "exec", "users", "--do", "ALTER TABLE {shard} ADD COLUMN IF NOT EXISTS v TEXT",
                     "--undo", drop[4], *YES, wanted=REFUSED, says="--accept lost-values:users")
    case.check_rows()
    case.drover.must(*drop, "--accept", "lost-values:users")


def what_would_stay_behind_needs_a_decision(case):
    case.create(2, 1, (1,)).fill(50)
    case.nodes.all[0].ask("CREATE VIEW first_users AS SELECT id FROM users_s0")
    try:
        for job in reshard("--shards", 3), case.rebalance_args(add=(2,), remove=(1,)):
            refusal = case.drover.must(*job, wanted=REFUSED, says="--accept not-copied:users")
            must("first_users" in refusal, refusal)
            case.drover.must(*job, "--accept", "not-copied:users", "--dry-run")
    finally:
        case.nodes.all[0].ask("DROP VIEW first_users")
    case.check_rows()


def the_table_stays_manageable(case):
    index = ("CREATE INDEX {shard}_v ON {shard} (v)", "DROP INDEX {shard}_v" + " ON {shard}" * (case.kind == "mariadb"))
    case.create(2, 1, (1, 2)).fill(50)
    case.drover.must("table", "exec", "users", "--do", index[0], "--undo", index[1], *YES)
    case.drover.must(*reshard("--shards", 3, "--dry-run"))
    case.drover.must(*reshard("--shards", 3, "--trial"))
    case.drover.must(*reshard("--shards", 2))
    must(must_have(case, 2)["version"] == 3, "a reshard to the same numbers changed the map")
    case.drover.must(*reshard("--rf", 3), wanted=REFUSED, says="--add")
    with contextlib.closing(client(case)) as table:  # it keeps the old map
        put(case, table, 1, "before")
        case.drover.must(*reshard("--rf", 2))
        put(case, table, 1, "after")
        case.base[1] = "after"
    case.drover.must(*case.rebalance_args(add=(3,), remove=(1,)))
    case.drover.must("table", "exec", "users", "--do", index[1], "--undo", index[0], *YES)
    before = must_have(case, 2, 2)
    case.drover.must(*case.create_args(2, 1, (1, 2), "--if-not-exists"))
    must(case.drover.table("users") == before, "create --if-not-exists changed the table")
    case.check_all()
    case.drover.must("table", "drop", "users", "--grace-period", "0s", *YES)
    case.check_nodes()


def nothing_is_lost_in_silence(case):
    def must_roll_back(shards):
        case.drover.must(*reshard("--shards", shards), wanted=ROLLED_BACK, says="users_s*")
        case.check_nodes()

    node = case.nodes.all[0]
    case.create(2, 1, (1,)).fill(50)
    key = min(node.rows("users_s1"))
    node.ask(f"INSERT INTO users_s0 (id, v) VALUES ({key}, 'misplaced')")
    must_roll_back(3)
    node.ask(f"DELETE FROM users_s0 WHERE id = {key}")
    for shard in ("users_s0", "users_s1"):
        node.ask(f"CREATE UNIQUE INDEX {shard}_v ON {shard} (v)")
    node.ask(f"UPDATE users_s0 SET v = 'base-{key}' WHERE id = {min(node.rows('users_s0'))}")
    must_roll_back(1)
    node.ask(f"UPDATE users_s1 SET v = 'other' WHERE id = {key}")
    op = kill_at(case, "fleet.switch", *reshard("--shards", 1))
    if case.kind == "mariadb":
        node.ask("TRUNCATE users_s1")
    else:
        node.ask("DELETE FROM users_s1", "DELETE FROM drover_log_users_s1")
    must(case.settle(op) == "rolled back", "rows that were deleted have come back")


# --- through a front -----------------------------------------------------------------------------

class Bank(threading.Thread):
    """Adds to balances and opens accounts through the front. It never repeats a statement."""

    def __init__(self, gateway, seed):
        super().__init__(daemon=True)
        self.link, self.random, self.key = gateway.connect("f1", is_admin=True), random.Random(seed), seed * 10**6
        self.added, self.errors, self.is_ending = 0, [], threading.Event()
        self.own = range(seed, 1000, 2)  # two updates of a row would fail on PostgreSQL
        self.start()

    def run(self):
        while not self.is_ending.wait(0.01):
            self.key += 1
            try:
                self.link.query(self.random.choice((f"INSERT INTO users (id, n) VALUES ({self.key}, 1)",
                                                    f"UPDATE users SET n = n + 1 WHERE id = "
                                                    f"{self.random.choice(self.own)}")))
                self.added += 1
            except Exception as error:
                self.errors.append(str(error))
        self.link.close()


@contextlib.contextmanager
def banking(case):
    banks = [Bank(case.gateway, seed) for seed in (1, 2)]
    try:
        yield banks
    finally:
        for bank in banks:
            bank.is_ending.set()
            bank.join()
    total = sum(bank.added for bank in banks)
    must(ask(case.gateway, "f1", "SELECT sum(n) FROM users") == [(str(total),)], f"the sum is not {total}")


def create_fronted(case, columns, shards):
    nodes = (word for node in case.nodes.all[:2] for word in ("--node", node.option))
    case.drover.must("table", "create", "users", "--columns", columns, "--shards", shards, "--rf", 1,
                     *ROUTER_ACCEPTED, "--router",
                     admin_url(case.gateway, "f1"), *nodes, *YES)


def drop_fronted(case):
    case.check_nodes()
    case.drover.must("table", "drop", "users", "--grace-period", "0s", *YES)


def writers_get_no_error(case):
    def write_some():
        before = banks[0].added
        case.until(lambda: banks[0].added > before + 10 or banks[0].errors)

    create_fronted(case, "id BIGINT PRIMARY KEY, n INT NOT NULL DEFAULT 0", 4)
    ask(case.gateway, "f1", "INSERT INTO users (id) VALUES " + ", ".join(f"({k})" for k in range(1000)))
    with banking(case) as banks:
        case.drover.must(*reshard("--shards", 16 if IS_LONG else 6))
        op = leave_held(case, *reshard("--shards", 3, hold="1h"))
        write_some()
        case.drover.must("rollback", op, *YES)
        write_some()
        must(not any(bank.errors for bank in banks), [bank.errors[:2] for bank in banks])
        op = kill_again_and_again(case, IN_SWITCH[:4] if IS_LONG else IN_SWITCH[2:3], *reshard("--shards", 3))
        must(case.settle(op) == "done", "it was not done")
    must_have(case, 3)
    case.check_healthy()
    drop_fronted(case)


KEYS = {"postgres": {"text": ["a", "B", "tab\t'x'\\", "é\n", ""], "numeric": ["1.50", "-2", "1e30"],
                     "uuid": [f"{k:032x}" for k in range(5)], "timestamptz": ["2020-01-01 10:00+02", "infinity"]},
        "mariadb": {"VARCHAR(20) CHARACTER SET utf8mb4 COLLATE utf8mb4_unicode_ci": ["a", "B", "t\t'x'\\", "é\n", ""],
                    "INT": [32, 65, 97, -1, 2**29], "DECIMAL(9, 2)": ["1.5", "-2"],
                    "DATETIME(3)": ["2020-01-01 10:00:00.5", "1999-12-31"]}}


def the_front_finds_every_key(case):
    def literal(key):
        text = str(key).replace("'", "''")
        return "'" + (text.replace("\\", "\\\\") if case.kind == "mariadb" else text) + "'"

    for kind, keys in list(KEYS[case.kind].items())[:None if IS_LONG else 1]:
        create_fronted(case, f"k {kind}, i INT, v TEXT, PRIMARY KEY (k, i)", 2)
        rows = ", ".join(f"({literal(k)}, {i}, {literal(k) if i else 'NULL'})" for k in keys for i in range(3))
        ask(case.gateway, "f1", f"INSERT INTO users VALUES {rows}")
        op = kill_at(case, "fleet.switch", *reshard("--shards", 7))
        ask(case.gateway, "f1", "DELETE FROM users WHERE i = 1")
        before = collections.Counter(ask(case.gateway, "f1", "SELECT * FROM users"))
        must(case.settle(op) == "done", "it was not done")
        found = (row for k in keys for row in ask(case.gateway, "f1", f"SELECT * FROM users WHERE k = {literal(k)}"))
        must(len(before) == 2 * len(keys), before)
        must(collections.Counter(found) == before, kind)
        drop_fronted(case)


def a_truncate_is_repeated(case):
    create_fronted(case, "id BIGINT PRIMARY KEY", 2)
    ask(case.gateway, "f1", "INSERT INTO users SELECT generate_series(1, 100)")
    op = kill_at(case, "fleet.switch", *reshard("--shards", 3))
    case.nodes.all[0].ask("TRUNCATE users_s0")
    before = ask(case.gateway, "f1", "SELECT id FROM users ORDER BY id")
    must(case.settle(op) == "done", "it was not done")
    must(ask(case.gateway, "f1", "SELECT id FROM users ORDER BY id") == before, "the rows differ")
    drop_fronted(case)


def under_pgbench(case):
    create_fronted(case, "id BIGINT PRIMARY KEY, n INT NOT NULL DEFAULT 0, filler CHAR(84) DEFAULT ''", 4)
    ask(case.gateway, "f1", "INSERT INTO users (id) SELECT generate_series(0, 399999)")
    ask(case.gateway, "f1", "CREATE TABLE history (delta INT)")
    script = os.path.join(case.dir, "script")
    with open(script, "w", encoding="utf-8") as file:
        file.write("\\set id 4 * random(0, 99999) + :client_id\n\\set delta random(1, 9)\nBEGIN;\n"
                   "UPDATE users SET n = n + :delta WHERE id = :id;\nINSERT INTO history VALUES (:delta);\nEND;\n")
    command = [postgres_program("pgbench"), "-n", "-c4", "-R200", "-T3600", "-f", script, admin_url(case.gateway, "f1")]
    with subprocess.Popen(command) as bench:
        try:
            for shards in (16, 3):
                begin = time.monotonic()
                op = kill_again_and_again(case, BEFORE_SWITCH, *reshard("--shards", shards))
                must(case.settle(op) == "done", "it was not done")
                print(f"     to {shards} shards in {time.monotonic() - begin:.1f} s")
            must(bench.poll() is None, "pgbench has met an error")
        finally:
            bench.terminate()
    case.until(lambda: ask(case.gateway, "f1", "SELECT count(*), sum(n) = (SELECT sum(delta) FROM history) FROM users")
               == [("400000", "t")])
    drop_fronted(case)


# Each case, the engines that it fits, and those of the short form.
CASES = ((up_and_down_with_kills, KINDS, ("sqlite", "mariadb")),
         (a_rollback_keeps_new_rows, KINDS, ("sqlite",)),
         (a_killed_run_is_rolled_back, KINDS, ("sqlite",)),
         (a_dropped_column_needs_a_decision, KINDS, ("sqlite",)),
         (what_would_stay_behind_needs_a_decision, KINDS, KINDS),
         (the_table_stays_manageable, KINDS, ("postgres",)),
         (nothing_is_lost_in_silence, KINDS, ("sqlite", "postgres")),
         (a_truncate_in_the_hold_stops_the_rollback, SERVERS, ("mariadb",)),
         (a_dropped_old_copy_is_rebuilt, KINDS, ("sqlite",)),
         (lax_values_move, ("mariadb",), ("mariadb",)),
         (a_daemon_pauses_and_resumes, ("sqlite",), ("sqlite",)),
         (writers_get_no_error, SERVERS, ("postgres",)),
         (the_front_finds_every_key, SERVERS, ("mariadb",)),
         (a_truncate_is_repeated, ("postgres",), ("postgres",)),
         (under_pgbench, ("postgres",), ()))


def run_cases(cases, kind):
    with started_nodes(kind) as (nodes, top), contextlib.ExitStack() as stack:
        has_gateway = kind in SERVERS and not IS_ON_MYSQL  # which has no Spider
        gateway = start_gateway(kind, os.path.join(top, "gateway"), ("f1",)) if has_gateway else None
        if gateway:
            stack.callback(gateway.stop)

        def run(case):
            case.gateway = gateway
            if gateway:
                ask(gateway, "f1", "DROP TABLE IF EXISTS users")
            what(case)

        for what, kinds in cases:
            if kind in kinds and is_chosen(what.__name__, NAMES[1:]):
                one_case(nodes, top, what.__name__, run)


def main(table):
    cases = [(what, kinds if IS_LONG or IS_ON_MYSQL else short_kinds) for what, kinds, short_kinds in table
             if not (IS_ON_MYSQL and what.__name__ in NEED_MARIADB)]
    for kind in NAMES[:1] or KINDS:
        run_cases(cases, kind)
    return finish()


if __name__ == "__main__":
    sys.exit(main(CASES))
