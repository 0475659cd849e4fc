#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only=test_table_distribute,test_table_reshard long
"""Sharded tables over their life: test_table_lifecycle.py BUILD [--long] [ENGINE [CASE]]

--long runs each case on every engine that it fits, and the live scenarios for about three minutes each.
The cases have nodes that die and fronts, with writers and readers throughout."""
import concurrent.futures
import contextlib
import re
import shutil
import socket
import subprocess
import sys
import threading
import time

import paths  # noqa: F401
import table_answers as answers
import table_cron as cron
import table_fronts as fronts
from test_table import Daemon, one_case, started_nodes
from table_apps import admin_url, client, drover_table, put
from table_lib import INPUT_OR_REFUSED, Drover
from table_live import live_with_fronts, live_with_the_client
from table_moves import holds
from table_standby import postgres_program
from table_steps import ADD_AGE, YES, dead, fails, kill_at, leave_held
from shard_nodes import COLUMNS, KINDS
from tcp_proxy import Rule
from harness import BLOCKED, BUILD, IS_LONG, NAMES, NOT_FOUND, REFUSED, ROLLED_BACK, UNHEALTHY, finish, is_chosen, must


# --- whose it is ---------------------------------------------------------------------------------

def another_folder_cleans_nothing(case):
    case.create(1, 1, (1,)).fill(20)
    other = Drover(BUILD, case.drover.data + "2")
    other.must(*case.create_args(1, 1, (1,), table="theirs"))
    op = leave_held(case, "table", "drop", "users", *YES)
    case.nodes.all[0].ask("UPDATE drover_shards SET created_at = 0")
    for drover in (other, case.drover):
        must(drover.json("cleanup", "--leftovers")["resources_cleaned"] == 0, "it cleaned something")
    case.drover.must("rollback", op, *YES)
    case.check_rows()
    op = leave_held(case, "table", "drop", "users", *YES)
    case.nodes.all[0].ask("DROP TABLE drover_held_users_s0")
    case.drover.must("rollback", op, *YES, wanted=BLOCKED)
    must(case.drover.has_step_error(op, "CONFLICT", "users_s0*backup"), "the lost table is not named")
    case.nodes.all[0].ask(f"CREATE TABLE drover_held_users_s0 ({COLUMNS[case.kind]})")
    if case.kind != "sqlite":  # as the error advises
        comment = re.search("'drover:[^']+'", " ".join(step["last_error"] or "" for step in case.drover.steps(op)))[0]
        case.nodes.all[0].ask(f"COMMENT ON TABLE drover_held_users_s0 IS {comment}" if case.kind == "postgres" else
                              f"ALTER TABLE drover_held_users_s0 COMMENT {comment}")
    must(case.settle(op) == "rolled back", "an empty table does not release it")


def a_copy_needs_to_adopt(case):
    case.create(2, 1, (1,)).fill(20)
    original, case.drover = case.drover, Drover(BUILD, shutil.copytree(case.drover.data, case.drover.data + "2"))
    case.drover.must(*case.rebalance_args(add=(2,)), wanted=REFUSED, says="table adopt")
    case.drover.must("table", "adopt", "users", *YES)
    case.drover.must(*case.rebalance_args(add=(2,)))
    original.must("table", "drop", "users", *YES, wanted=REFUSED)
    original.must("table", "adopt", "users", *YES, wanted=REFUSED, says="map*users_s*n1")
    case.check_all()


def one_database_under_two_urls_loses_nothing(case):
    case.create(1, 1, (1,)).fill(20)
    node = case.nodes.all[0]
    alias = "alias=" + (node.url.replace("/n1.db", "/./n1.db") if case.kind == "sqlite" else node.url + "0")
    case.drover.must(*case.create_args(1, 1, (), "--node", alias, table="orders"))
    node.ask("UPDATE drover_shards SET created_at = 0")
    must(case.drover.json("cleanup", "--leftovers")["resources_cleaned"] == 0, "it cleaned something")
    case.check_healthy()
    case.drover.must(*case.rebalance_args("--add", alias, remove=(1,)), wanted=(REFUSED, ROLLED_BACK))
    case.drover.must(*case.rebalance_args("--add", alias))  # it gets no shard
    case.drover.must("cleanup", "--leftovers")
    case.drover.must(*case.rebalance_args("--remove", "alias"))
    case.check_rows()


def a_second_primary_loses_nothing(case):
    """n2 stands for a server that replicates to n1, and is added as a node by mistake."""
    def replicate():
        while not is_ending.wait(0.2):
            first.ask("UPDATE drover_shards SET created_at = (SELECT max(created_at) FROM n2.drover_shards)")

    first, second = case.nodes.all[:2]
    case.create(1, 1, (1,)).fill(20)
    for table in first.tables():
        second.ask(f"CREATE TABLE {table} LIKE n1.{table}", f"INSERT INTO {table} SELECT * FROM n1.{table}")
    is_ending = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(replicate)
        try:
            case.drover.must(*case.rebalance_args(add=(2,), remove=(1,)), wanted=ROLLED_BACK)
        finally:
            is_ending.set()
    must("users_s0" in second.tables(), "the shard was dropped, and that would have reached n1")


def peers_share_their_tables(case):
    def start(drover, number, *options):
        daemon = Daemon(case, "--raft-listen", addresses[number], "--raft-id", number, *options, drover=drover)
        stack.callback(daemon.stop)
        case.until(lambda: drover.run("table", "status", "--server", daemon.url)[0] == 0, 120, pause=0.1)
        return daemon

    with socket.create_server(("127.0.0.1", 0)) as a, socket.create_server(("127.0.0.1", 0)) as b:
        addresses = {n: f"127.0.0.1:{s.getsockname()[1]}" for n, s in ((1, a), (2, b))}
    second, copy = (Drover(BUILD, case.drover.data + suffix) for suffix in "23")
    with contextlib.ExitStack() as stack:
        start(case.drover, 1, "--bootstrap")
        case.create(2, 1, (1,)).fill(20)
    shutil.copytree(case.drover.data, copy.data)
    with contextlib.ExitStack() as stack:
        start(copy, 1)
        copy.must("table", "drop", "users", "--grace-period", "0s", *YES, wanted=INPUT_OR_REFUSED, says="table adopt")
    with contextlib.ExitStack() as stack:
        start(second, 2, "--join", start(case.drover, 1).url)
        case.until(second.tables, 120, pause=0.1)
        second.must(*case.rebalance_args(add=(2,)))
        case.until(lambda: case.drover.table("users")["state"] == "ready", 120)
        case.drover.must(*case.rebalance_args(remove=(2,)))
        case.check_all()
        leave_held(case, "table", "drop", "users", "--grace-period", "1h", *YES)
        case.until(lambda: "warning locked_tables" in second.must("health"), 120, pause=0.1)


# --- dumps and long transactions ------------------------------------------------------------------

@contextlib.contextmanager
def dumping(node):
    """Runs the database's dump program, which stalls inside the shard because nobody reads its output."""
    server = node.server
    command = [postgres_program("pg_dump"), admin_url(server, node.database)] if node.kind == "postgres" else [
        "mariadb-dump", "--no-defaults", "--single-transaction", "--skip-extended-insert", "-h127.0.0.1",
        f"-P{server.port}", "-uroot", f"-p{server.password}", node.database]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as dump:
        must(any(b"base-" in line for line in dump.stdout), "the dump has no rows")
        yield
        must(dump.poll() is None, "the dump ended too early")
        dump.communicate()
        must(dump.returncode == 0, "the dump failed")


def a_dump_does_not_keep_the_fence_up(case):
    def write(key):
        put(case, table, key, "during the dump")
        case.base[key] = "during the dump"

    case.create(1, 2, (1, 2)).fill(8000)
    op = kill_at(case, "fleet.cutover.switched", *case.rebalance_args(add=(3,), remove=(1,), hold="1h"))
    with contextlib.closing(client(case)) as table:
        with dumping(case.nodes.all[1]):  # of the holder that stays, and is fenced now
            leave_held(case, "run", op, *YES, op=op)
            write(10000)
            kill_at(case, "fleet.cutback.followed", "rollback", op, *YES)
            refusal = fails(case.nodes.all[1].ask, "DELETE FROM users_s0 WHERE id = 1")
            must("drover: shard moved" in str(refusal), f"the fence did not go up again: {refusal}")
            rollback = case.drover.start("rollback", op, *YES)
            write(10001)
        case.drover.finish(rollback)
    must(case.settle(op) == "rolled back", "it was not rolled back")
    case.drover.must(*case.rebalance_args(add=(3,), remove=(1,)))
    case.check_all()


def a_long_log_is_applied_before_the_fence(case):
    """It grows between two tries of a switch, and during the hold."""
    def write_and_switch(holders, value, point, *args):
        for node in holders:
            node.ask(f"UPDATE users_s0 SET v = '{value}'")
        case.base = dict.fromkeys(case.base, value)
        kill_at(case, point, *args, *YES)
        must(holders[0].ask("SELECT count(*) FROM drover_log_users_s0") == [("0",)], f"the log is long at {point}")

    one, two, three = case.nodes.all[:3]
    case.create(1, 2, (1, 2)).fill(300)
    op = kill_at(case, "fleet.cutover.begin", *case.rebalance_args(add=(3,), remove=(1,), hold="1h"))
    write_and_switch((one, two), "there", "fleet.cutover.fenced", "run", op)
    leave_held(case, "run", op, *YES, op=op)
    write_and_switch((two, three), "back", "fleet.cutback.fenced", "rollback", op)
    must(case.settle(op) == "rolled back", "it was not rolled back")
    case.check_all()
    case.drover.must("table", "node", "down", two.name, *YES)  # so that no copy needs the log on the way back
    op = leave_held(case, *case.rebalance_args(add=(3,), hold="1h"))
    write_and_switch((one, three), "alone", "fleet.cutback.fenced", "rollback", op)
    must(case.settle(op) == "rolled back", "it was not rolled back")
    case.check_all(skip=(2,))


def many_shards_move_in_parallel(case):
    """An open transaction stalls the moves from n1 to n3. Those from n2 to n4 do not wait for them."""
    share = 16 if IS_LONG else 4
    case.create(4 * share, 1, (1, 2)).fill(500)
    with contextlib.closing(case.nodes.all[0].connect()) as writer:
        writer.query("BEGIN")
        writer.query("UPDATE users_s0 SET n = 1")
        run = case.drover.start(*case.rebalance_args(add=(3, 4)))
        case.until(lambda: holds(case, 4) == share, 600, pause=0.2)
        percent = case.drover.json("status", 2)["progress_percentage"]
        must(holds(case, 3) == 0 and 25 < percent < 75, f"{percent}% are done")
    must(case.drover.finish(run, 600)[0] == 0, "the rebalance failed")
    must([holds(case, n) for n in (1, 2, 3, 4)] == [share] * 4, "the nodes are not level")
    must(case.drover.json("status", 2)["progress_percentage"] == 100, "it is not complete")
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
        alerts = case.drover.alerts("--dry-run")
        must((alerts.get("dead_nodes"), alerts.get("lost_copies")) == (1, 1), alerts)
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


def a_dead_node_is_asked_once(case):
    """Each try may cost a time-out, and writes wait until the node is down."""
    node = case.nodes.all[3]
    for table in ("users", "orders", "carts"):
        case.drover.must(*case.create_args(1, 2, (1, 4), table=table))
    proxy = node.server.proxy
    before = proxy.connections
    proxy.set(Rule("cut_before", b".", times=100))
    try:
        case.drover.must("table", "node", "down", node.name, "--dry-run")
    finally:
        proxy.set()
    must(proxy.connections == before + 1, "it was asked for each table")


def an_unfinished_copy_refuses_an_old_map(case):
    case.create(1, 1, (1,)).fill(20)
    with contextlib.closing(client(case)) as table:
        put(case, table, 1, "before")
        case.drover.must(*case.rebalance_args(add=(2,), remove=(1,)))
        op = kill_at(case, "fleet.copy", *case.rebalance_args(add=(1,), remove=(2,)))
        put(case, table, 1, "old map")
    case.base[1] = "old map"
    must(case.settle(op) == "done", "the move did not end")
    case.check_all()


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
    case.drover.must(*case.rebalance_args(add=(1,), remove=(4,)))  # to the node with the kept copy
    case.check_all()


def node_down_outlasts_a_rollback(case):
    """The rollback removes a node to which `node down` has yet to send the map's version."""
    case.create(1, 2, (1, 4)).fill(20)
    move = kill_at(case, "fleet.copy", *case.rebalance_args(add=(2,), remove=(1,)))
    with dead(case.nodes.all[3]):
        down = kill_at(case, "fleet.publish", "table", "node", "down", case.nodes.all[3].name, *YES)
        case.drover.must("pause", down)
        must(case.settle(move) == "rolled back", "the move was not rolled back")
        case.drover.run("resume", down)
        must(case.settle(down, tries=2) == "done", "it did not end")
        case.check_all(skip=(4,))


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
    case.drover.must("table", "grace-period", "users", "--for", "1h", *YES, wanted=REFUSED)
    op = leave_held(case, *case.rebalance_args(add=(2,), hold="1h"))
    daemon = Daemon(case)
    try:
        case.drover.must("table", "grace-period", "users", "--for", "3d", "--server", daemon.url, *YES)
        until = drover_table.http_map(daemon.url, "users")()["options"]["hold"]["until"]
        must(until / 1000 > time.time() + 2 * 86400, "the hold was not prolonged")
        case.drover.must("table", "grace-period", "users", "--for", "0s", *YES)
        case.until(lambda: case.drover.status(op) == "done", 120)
    finally:
        daemon.stop()
    case.check_all()


def a_hold_begins_after_the_move(case):
    case.create(2, 1, (1,)).fill(20)
    op = kill_at(case, "fleet.cutover.begin", *case.rebalance_args(add=(2,), hold="1h"))
    resumed = time.time()
    leave_held(case, "run", op, *YES, op=op)
    until = case.drover.table("users")["options"]["hold"]["until"]
    must(until / 1000 >= resumed + 3600, "the move has used up a part of the hold")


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
    case.drover.must(*move, "--dry-run", wanted=REFUSED, says="view few of users_s0")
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


SERVERS = ("mariadb", "postgres")
ANY = KINDS if IS_LONG else ("sqlite",)
CASES = [(what.__name__, what, kinds) for what, kinds in (
    (another_folder_cleans_nothing, ANY), (a_copy_needs_to_adopt, ANY),
    (one_database_under_two_urls_loses_nothing, ANY), (peers_share_their_tables, ("sqlite",)),
    (many_shards_move_in_parallel, ANY), (live_with_the_client, ANY), (an_unfinished_copy_refuses_an_old_map, ANY),
    (a_dump_does_not_keep_the_fence_up, SERVERS), (a_node_dies_and_comes_back, (*ANY, "postgres")),
    (a_stopped_move_is_reported_and_kept, ANY), (a_hold_is_prolonged_and_ended, ANY),
    (a_hold_begins_after_the_move, ("sqlite",)),
    (two_writers_of_one_row_agree, KINDS), (a_move_brings_everything, KINDS), (a_change_is_all_or_nothing, KINDS),
    (cron.commands_wait_for_maintenance, ("mariadb",)), (cron.health_sees_a_lost_shard_beside_a_job, ("mariadb",)),
    (cron.an_alert_outlasts_a_job, ANY), (cron.an_alert_can_run_drover, ANY),
    (a_long_log_is_applied_before_the_fence, KINDS),
    (node_down_outlasts_a_rollback, ANY), (a_second_primary_loses_nothing, ("mariadb",)),
    (the_last_rows_are_kept, ANY), (a_dead_node_is_asked_once, ("postgres",)), (live_with_fronts, SERVERS),
    (fronts.a_front_is_looked_after, SERVERS), (fronts.a_front_stays_usable, SERVERS),
    (fronts.a_front_counts_before_shards_change, ("mariadb",)), (answers.a_front_answers_rightly, SERVERS),
    (fronts.a_primary_loses_power, SERVERS if IS_LONG else ()))]
CASES += [(f"a_move_ends_without a {role} node: {ending} at {point}",
           lambda case, args=(role, point, ending): a_move_ends_without(case, *args), ANY)
          for role in ("leaving", "staying", "coming")
          for point, ending in (("fleet.cutover.captured", "run"), ("fleet.cutover.switched", "rollback"),
                                ("fleet.cutover.switched", "run"), ("fleet.copy", "run"),
                                ("fleet.retire", "run"))[:5 if IS_LONG else 2]]


def main():
    for kind in NAMES[:1] or KINDS:
        with started_nodes(kind) as (nodes, top):
            for name, what, kinds in CASES:
                if kind in kinds and is_chosen(name, NAMES[1:]):
                    one_case(nodes, top, name, what)
    return finish()


if __name__ == "__main__":
    sys.exit(main())
