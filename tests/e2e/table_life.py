#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Sharded tables over their life: table_life.py BUILD [--long] [ENGINE [CASE]]

--long runs each case on every engine that it fits, and the fronts for about two minutes each."""
import concurrent.futures
import contextlib
import os
import shutil
import sys
import tempfile
import time

from table import Daemon, one_case
from table_apps import Application, admin_url, client, drover_table, latencies, put, start_gateway
from table_lib import BLOCKED, NOT_FOUND, REFUSED, ROLLED_BACK, UNHEALTHY, Drover, Failed
from table_moves import holds, layout, must
from shard_nodes import KINDS, Nodes

IS_LONG = "--long" in sys.argv
BUILD, *CHOSEN = (word for word in sys.argv[1:] if word != "--long")
YES = ("--yes", "--quiet")
ADD_AGE = ("table", "exec", "users", "--do", "ALTER TABLE {shard} ADD COLUMN age INT DEFAULT 7",
           "--undo", "ALTER TABLE {shard} DROP COLUMN age", *YES)


def fails(what, *args):
    try:
        what(*args)
    except Exception as error:
        return error
    raise Failed(f"it did not fail: {args}")


def leave_held(case, *args):
    """Runs a job up to its hold and returns the operation."""
    op = case.drover.last_op() + 1
    run = case.drover.start(*args)
    try:
        case.until(lambda: "held until" in case.drover.run("explain", op)[1], 300)
    finally:
        run.terminate()
        case.drover.finish(run)
    return op


def kill_at(case, point, *args):
    code, out = case.drover.run(*args, env={"DROVER_FAULT": f"{point}=kill"})
    must(code < 0 or code > 100, f"not killed at {point}: exit {code}: {out[-400:]}")
    return case.drover.last_op()


@contextlib.contextmanager
def dead(node):
    node.die()
    try:
        yield
    finally:
        node.come_back()


# --- whose it is ---------------------------------------------------------------------------------

def another_folder_cleans_nothing(case):
    case.create(1, 1, (1,)).fill(20)
    other = Drover(BUILD, case.drover.data + "2")
    other.must(*case.create_args(1, 1, (1,), table="theirs"))
    op = leave_held(case, "table", "drop", "users", *YES)
    case.nodes.all[0].ask("UPDATE drover_shards SET created_at = 0")
    for drover in (other, case.drover):
        must(drover.json("cleanup", "--clusters")["resources_cleaned"] == 0, "it cleaned something")
    case.drover.must("rollback", op, *YES)
    case.check_rows()
    op = leave_held(case, "table", "drop", "users", *YES)
    case.nodes.all[0].ask("DROP TABLE drover_held_users_s0")
    case.drover.must("rollback", op, *YES, wanted=BLOCKED)
    case.drover.must("quarantine", "list", says="is gone")


def a_copy_needs_to_adopt(case):
    case.create(2, 1, (1,)).fill(20)
    original, case.drover = case.drover, Drover(BUILD, shutil.copytree(case.drover.data, case.drover.data + "2"))
    case.drover.must(*case.rebalance_args(add=(2,)), wanted=REFUSED, says="table adopt")
    case.drover.must("table", "adopt", "users", *YES)
    case.drover.must(*case.rebalance_args(add=(2,)))
    original.must("table", "drop", "users", *YES, wanted=REFUSED)
    original.must("table", "adopt", "users", *YES, wanted=REFUSED, says="out of date")
    case.check_all()


def a_dump_does_not_keep_the_fence_up(case):
    case.create(1, 2, (1, 2)).fill(20)
    with contextlib.closing(case.nodes.all[1].connect()) as dump, contextlib.closing(client(case)) as table:
        dump.query("BEGIN; LOCK TABLE users_s0 IN ACCESS SHARE MODE")  # as pg_dump does
        op = leave_held(case, *case.rebalance_args(add=(3,), remove=(1,), hold="1h"))
        put(case, table, 100, "moved")
        case.drover.must("rollback", op, *YES)
        put(case, table, 101, "back")
    case.base.update({100: "moved", 101: "back"})
    case.drover.must(*case.rebalance_args(add=(3,), remove=(1,)))
    case.check_all()


# --- nodes die -----------------------------------------------------------------------------------

def a_node_dies_and_comes_back(case):
    case.create(1, 2, (1, 4)).fill(20)
    node = case.nodes.all[3]
    asleep, awake = client(case), client(case)
    put(case, asleep, 1, "before")
    asleep.close()
    with dead(node):
        must(isinstance(fails(put, case, client(case, 0), 2, "lost"), drover_table.GaveUp), "it did not give up")
        alerts = case.drover.must("alerts", "check", "--dry-run", wanted=UNHEALTHY)
        must("1 nodes" in alerts and "1 shards" in alerts, alerts)
        case.drover.must("table", "node", "down", case.nodes.all[0].name, *YES, wanted=REFUSED)
        case.drover.must("table", "node", "down", "nowhere", *YES, wanted=NOT_FOUND)
        case.drover.must("table", "node", "down", node.name, *YES)
        put(case, awake, 3, "one copy")
        case.drover.must(*case.rebalance_args(add=(2,)))
        put(case, awake, 4, "two copies")
    put(case, asleep, 5, "old map")
    must(asleep.read(3, "SELECT v FROM {shard} WHERE id = 3") == [("one copy",)], "an outdated row was read")
    node.ask("INSERT INTO users_s0 (id, v) VALUES (99, 'never acknowledged')")
    case.drover.must("table", "node", "up", node.name, *YES)
    case.drover.must(*case.rebalance_args(remove=(1,)))
    case.base.update({1: "before", 3: "one copy", 4: "two copies", 5: "old map"})
    must(holds(case, 4) == 1 and 99 not in node.rows("users_s0"), "the node was not emptied and taken in")
    case.check_all()
    asleep.close()
    awake.close()


def a_move_ends_without(case, role, point, ending):
    """The node that dies is leaving, staying or coming."""
    first, add, remove = {"leaving": ((1, 4), 2, 4), "staying": ((1, 4), 2, 1), "coming": ((1, 2), 4, 1)}[role]
    case.create(1, 2, first).fill(20)
    op = kill_at(case, point, *case.rebalance_args(add=(add,), remove=(remove,)))
    with dead(case.nodes.all[3]), contextlib.closing(client(case)) as table:
        case.drover.must("table", "node-down", case.nodes.all[3].name, *YES)
        case.drover.run(ending, op, *YES)
        must(case.drover.status(op) in ("done", "rolled back"), case.drover.must("explain", op))
        put(case, table, 1, "after")
        case.base[1] = "after"
        case.drover.must(*case.rebalance_args(add=(3,)))
        case.check_all(skip=(4,))


def the_last_rows_are_kept(case):
    case.create(1, 1, (4,)).fill(20)
    op = kill_at(case, "fleet.cutover.begin", *case.rebalance_args(add=(1,), remove=(4,)))
    with dead(case.nodes.all[3]):
        case.drover.must("table", "node", "down", case.nodes.all[3].name, *YES)
        case.drover.must("run", op, *YES, wanted=ROLLED_BACK)
        must(case.nodes.all[0].rows("users_s0") == case.base, "the only reachable copy was dropped")
    case.drover.must("table", "node", "up", case.nodes.all[3].name, *YES)
    case.check_all(skip=(1,))


def a_stopped_move_is_reported_and_kept(case):
    case.create(2, 1, (1,)).fill(20)
    op = leave_held(case, *case.rebalance_args(add=(2,), hold="1h"))
    case.drover.must("stop", op)
    case.drover.run("work")
    case.drover.must("cleanup", "--older-than", "0s")
    case.drover.must("health", wanted=UNHEALTHY, says=f"drover rollback {op}")
    must(case.drover.json("status", op)["progress_percentage"] < 100, "it claims to be complete")
    case.drover.must("rollback", op, *YES)
    case.check_all()


def a_hold_is_prolonged_and_ended(case):
    case.create(2, 1, (1,)).fill(20)
    case.drover.must("table", "hold", "users", "--for", "1h", *YES, wanted=REFUSED)
    op = leave_held(case, *case.rebalance_args(add=(2,), hold="1h"))
    daemon = Daemon(case)
    try:
        case.drover.must("table", "hold", "users", "--for", "3d", "--server", daemon.url, *YES)
        until = drover_table.http_map(daemon.url, "users")()["options"]["hold"]["until"]
        must(until / 1000 > time.time() + 2 * 86400, "the hold was not prolonged")
        case.drover.must("table", "hold", "users", "--for", "0s", *YES)
        case.until(lambda: case.drover.status(op) == "done", 120)
    finally:
        daemon.stop()
    case.check_all()


def two_writers_of_one_row_agree(case):
    case.create(1, 2, (1, 2))

    def write(name):
        with contextlib.closing(client(case)) as table:
            for key in range(60):
                put(case, table, key, name)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(write, ("Anna", "Bert")))
    one, two = (node.rows("users_s0") for node in case.nodes.all[:2])
    must(len(one) == 60 and one == two, "the copies differ")


# --- the shape of a table ------------------------------------------------------------------------

SHAPES = {
    "sqlite": (["CREATE INDEX part ON users_s0 (n) WHERE n > 0"],
               "SELECT sql FROM sqlite_master WHERE tbl_name = 'users_s0' ORDER BY 1"),
    "mariadb": (["ALTER TABLE users_s0 ADD c INT COMMENT 'why?' CHECK (c > 0), ROW_FORMAT = COMPACT",
                 "CREATE USER IF NOT EXISTS app", "GRANT SELECT, UPDATE (v) ON users_s0 TO app"],
                "SHOW CREATE TABLE users_s0; SELECT User, Table_priv, Column_priv FROM mysql.tables_priv "
                "WHERE Db = DATABASE()"),
    "postgres": (["ALTER TABLE users_s0 DROP n, ADD s SERIAL, ADD i INT GENERATED ALWAYS AS IDENTITY (START 5), "
                  "ADD g BIGINT GENERATED ALWAYS AS (id * 2) STORED, ADD j JSONB CHECK (j ? 'a'), "
                  "ADD t TEXT COLLATE \"C\" UNIQUE, SET (fillfactor = 70), ALTER v SET STATISTICS 50",
                  "COMMENT ON COLUMN users_s0.v IS 'it''s'", "CREATE STATISTICS pair ON v, s FROM users_s0",
                  "GRANT SELECT, UPDATE (v) ON users_s0 TO pg_monitor", "GRANT USAGE ON users_s0_s_seq TO PUBLIC",
                  "ANALYZE users_s0"],
                 "SELECT relname, reloptions, relacl, obj_description(oid) FROM pg_class WHERE relname ~ '^users_s0' "
                 "ORDER BY 1; SELECT attname, atttypid, attcollation, attidentity, attgenerated, attstattarget, "
                 "attacl, col_description(attrelid, attnum), pg_get_expr(adbin, adrelid) FROM pg_attribute "
                 "LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum) WHERE NOT attisdropped AND "
                 "attrelid = 'users_s0'::regclass ORDER BY attnum; SELECT pg_get_constraintdef(oid) FROM pg_constraint "
                 "WHERE conrelid = 'users_s0'::regclass ORDER BY 1; SELECT stxname FROM pg_statistic_ext; "
                 "SELECT count(*) FROM pg_stats WHERE tablename = 'users_s0'"),
}
COMMENT = {"mariadb": "ALTER TABLE {shard} COMMENT = '%s'", "postgres": "COMMENT ON TABLE {shard} IS '%s'"}


def a_move_brings_everything(case):
    def ask(node, *statements):
        link = node.server.connect(node.database, is_admin=True) if case.kind == "mariadb" else node.connect()
        with contextlib.closing(link):
            return [link.query(one) for one in statements]

    def option(node):  # only an account that may read the schema mysql sees the grants of others
        return f"{node.name}={admin_url(node.server, node.database)}" if case.kind == "mariadb" else node.option

    old, new = case.nodes.all[:2]
    changes, look = SHAPES[case.kind]
    case.drover.must(*case.create_args(1, 1, (), "--node", option(old)))
    case.fill(20).drover.must(*ADD_AGE)
    if case.kind in COMMENT:
        case.drover.must(*ADD_AGE[:3], "--do", COMMENT[case.kind] % "people", "--undo", COMMENT[case.kind] % "", *YES)
    ask(old, "CREATE UNIQUE INDEX users_s0_v ON users_s0 (v)", *changes, "CREATE VIEW few AS SELECT id FROM users_s0")
    move = case.rebalance_args("--add", option(new), remove=(1,))
    case.drover.must(*move, "--dry-run", says="not moved with users_s0: view few")
    before = ask(old, "DROP VIEW few", look)[1:]
    case.drover.must(*move)
    must(ask(new, look) == before, f"{before} became {ask(new, look)}")
    case.check_all()


def a_change_is_all_or_nothing(case):
    case.create(2, 2, (1, 2)).fill(20)
    copies = [(node, f"SELECT DISTINCT age FROM users_s{shard}") for node in case.nodes.all[:2] for shard in (0, 1)]
    odd = case.nodes.all[1]
    odd.ask("ALTER TABLE users_s1 ADD COLUMN age INT DEFAULT 1")
    case.drover.must(*ADD_AGE, wanted=ROLLED_BACK)
    for node, query in copies[:-1]:
        fails(node.ask, query)
    odd.ask("ALTER TABLE users_s1 DROP COLUMN age")  # the undo has not run where the statement failed
    must(case.settle(kill_at(case, "fleet.exec.done", *ADD_AGE)) == "done", "the statement ran twice")
    must(all(node.ask(query) == [("7",)] for node, query in copies), "a copy lacks the column")
    case.check_all()


# --- fronts --------------------------------------------------------------------------------------

def change_under_load(case, apps):
    def let_them_work():
        goals = [len(app.seconds) + (1500 if IS_LONG else 5) for app in apps]
        case.until(lambda: all(len(app.seconds) >= goal for app, goal in zip(apps, goals)), 300)

    let_them_work()
    before = layout(case)
    op = leave_held(case, *case.rebalance_args(add=(4,), hold="1h"))
    must(layout(case) != before, "nothing has moved")
    drop_age = (*ADD_AGE[:3], "--do", ADD_AGE[6], "--undo", ADD_AGE[4], "--on-fronts", "first", *YES)
    for args in (("rollback", op, *YES), ADD_AGE, drop_age, ADD_AGE, case.rebalance_args(add=(4,), remove=(1,))):
        let_them_work()
        case.drover.must(*args)
    let_them_work()


def use_fronts(case, gateway):
    def ask(database, query):
        with contextlib.closing(gateway.connect(database, is_admin=True)) as link:
            return link.query(query)

    fronts = [word for name in ("f1", "f2") for word in ("--front", f"{name}={admin_url(gateway, name)}")]
    case.drover.must(*case.create_args(3, 2, (1, 2), *fronts), wanted=REFUSED)
    ask("f2", "CREATE TABLE users (id INT)")
    case.drover.must(*case.create_args(3, 1, (1, 2), *fronts), wanted=ROLLED_BACK)
    ask("f2", "DROP TABLE users")
    case.drover.must(*case.create_args(3, 1, (1, 2), *fronts))
    case.drover.must("table", "route", "users", 1, wanted=REFUSED)
    apps = [Application(gateway.connect(f"f{n}", is_admin=True), n * 1000000) for n in (1, 2)]
    try:
        change_under_load(case, apps)
    finally:
        for app in apps:
            app.stop()
    must(not any(app.errors for app in apps), f"the application saw {[app.errors[:2] for app in apps]}")
    print(f"     an insert and a read: {latencies(apps[0].seconds + apps[1].seconds)}")
    with dead(case.nodes.all[3]):
        case.drover.must("table", "node", "down", "n4", *YES)
    case.drover.must("table", "node", "up", "n4", *YES)
    case.drover.must("table", "node", "down", "f2", *YES)  # so that it misses the next move
    replace = ("--front", admin_url(gateway, "f3"), "--remove", "f1")
    op = kill_at(case, "fleet.cutover.switched", *case.rebalance_args(*replace, remove=(4,)))
    must(case.settle(op) == "done", "the move was not resumed")
    case.drover.must("table", "node", "up", "f2", *YES)
    for name in ("f2", "f3"):
        rows = sorted(int(row[0]) for row in ask(name, "SELECT id FROM users WHERE age = 7"))
        must(rows == sorted(apps[0].acknowledged | apps[1].acknowledged), f"{name} has other rows")
    case.check_healthy()
    case.drover.must("table", "drop", "users", "--hold", "0s", *YES)
    for name in ("f1", "f2", "f3"):
        ask(name, "CREATE TABLE users (id INT)")
        must(not ask(name, "SELECT 1 FROM " + ("mysql.servers" if case.kind == "mariadb" else "pg_foreign_server")),
             f"{name} still has a server")
    case.check_nodes()


def fronts_hide_every_change(case):
    gateway = start_gateway(case.kind, os.path.join(os.path.dirname(case.dir), "gateway"), ("f1", "f2", "f3"))
    try:
        use_fronts(case, gateway)
    finally:
        gateway.stop()


ANY = KINDS if IS_LONG else ("sqlite",)
CASES = [(what.__name__, what, kinds) for what, kinds in (
    (another_folder_cleans_nothing, ANY), (a_copy_needs_to_adopt, ANY),
    (a_dump_does_not_keep_the_fence_up, ("postgres",)), (a_node_dies_and_comes_back, (*ANY, "postgres")),
    (a_stopped_move_is_reported_and_kept, ANY), (a_hold_is_prolonged_and_ended, ANY),
    (two_writers_of_one_row_agree, KINDS), (a_move_brings_everything, KINDS), (a_change_is_all_or_nothing, KINDS),
    (the_last_rows_are_kept, ANY), (fronts_hide_every_change, ("mariadb", "postgres")))]
CASES += [(f"a_move_ends_without a {role} node: {ending} at {point}",
           lambda case, args=(role, point, ending): a_move_ends_without(case, *args), ANY)
          for role in ("leaving", "staying", "coming")
          for point, ending in (("fleet.cutover.captured", "run"), ("fleet.cutover.switched", "rollback"),
                                ("fleet.cutover.switched", "run"), ("fleet.copy", "run"),
                                ("fleet.retire", "run"))[:5 if IS_LONG else 2]]


def main():
    counts = {"passed": 0, "failed": 0}
    for kind in CHOSEN[:1] or KINDS:
        with tempfile.TemporaryDirectory(prefix="drover-table.") as top:
            os.chmod(top, 0o755)
            nodes = Nodes(kind, top)
            try:
                for name, what, kinds in CASES:
                    if kind in kinds and any(word in name for word in CHOSEN[1:] or [""]):
                        one_case(BUILD, nodes, top, name, what, counts)
            finally:
                nodes.stop()
    print(f"{counts['passed']} passed, {counts['failed']} failed")
    return 1 if counts["failed"] or not counts["passed"] else 0


if __name__ == "__main__":
    sys.exit(main())
