#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: no-build
"""The stand-in's own test: each fact of a real Manticore node that it models, and the ways to lose rows
that a careful plan must avoid: they must really lose rows here, or tests against it prove nothing.

With searchd on PATH the same facts are checked on real servers, except where a test needs the stand-in's hooks."""
import os
import signal
import sys
import tempfile
import threading
import unittest

import paths  # noqa: F401
from manticore_engine import new_table
from manticore_nodes import Node
from manticore_real import is_available
from manticore_sql import route
from manticore_wire import Client, Gone, SqlError, ask_peer
from ports import reserve_port
from harness import finish, skip, wait_for


class Machine(Node):
    def __init__(self, folder, is_real):
        super().__init__(0, "127.0.0.1:%d" % reserve_port(), folder, is_real)
        self.conn = None
        os.makedirs(folder)

    def kill(self, number=signal.SIGKILL):
        self.process.send_signal(number)
        self.process.wait()
        if self.conn is not None:
            self.conn.close()
            self.conn = None

    def q(self, sql):
        if self.conn is None:
            self.conn = Client(self.sql)
        try:
            return self.conn.query(sql)
        except (Gone, OSError):
            self.conn.close()
            self.conn = None
            raise

    def rows(self, sql):
        return self.q(sql).rows

    def count(self, table):
        return int(self.rows("SELECT count(*) FROM %s" % table)[0][0])

    def status(self, cluster, key):
        for name, value in self.rows("SHOW STATUS LIKE 'cluster%'"):
            if name == "cluster_%s_%s" % (cluster, key):
                return value
        return None

    def path(self, name):
        os.makedirs(os.path.join(self.folder, name), exist_ok=True)


def view(machine, cluster):
    return sorted(v for v in (machine.status(cluster, "nodes_view") or "").split(",")
                  if v and not v.endswith(":replication"))


class Case(unittest.TestCase):
    def setUp(self):
        self.temporary = tempfile.TemporaryDirectory()
        self.machines = []

    def tearDown(self):
        for m in self.machines:
            if m.process.poll() is None:
                m.kill()
        self.temporary.cleanup()

    def nodes(self, count, has_hooks=False):
        for _ in range(count):
            folder = os.path.join(self.temporary.name, "n%d" % len(self.machines))
            self.machines.append(Machine(folder, is_available() and not has_hooks).start())
        return self.machines[-count:]

    def fails(self, machine, sql, text, number=1064):
        with self.assertRaises(SqlError) as caught:
            machine.q(sql)
        self.assertIn(text, caught.exception.text)
        self.assertEqual(caught.exception.number, number)

    def until(self, check, what, seconds=60):
        wait_for(what, check, seconds, pause=0.02)

    def pair(self, machines, cluster="c"):
        for m in machines:
            m.path(cluster)
        machines[0].q("CREATE CLUSTER %s '%s' as path" % (cluster, cluster))
        for m in machines[1:]:
            m.q("JOIN CLUSTER %s AT '%s' '%s' as path" % (cluster, machines[0].binary, cluster))

    def shard(self, machine, name="system.t_s0"):
        machine.q("CREATE TABLE IF NOT EXISTS %s (id bigint, name string)" % name)

    def wrapper(self, machine, agents, name="t"):
        clauses = " ".join("agent='%s[retry_count=2,ha_strategy=roundrobin]'" % a for a in agents)
        machine.q("CREATE TABLE `%s` (id bigint, name string) type='shard' %s" % (name, clauses))


class Tables(Case):
    def test_rows_survive_kill(self):
        n, = self.nodes(1)
        self.shard(n)
        n.q("INSERT INTO system.t_s0 (id, name) VALUES (1, 'a'), (2, 'it\\'s')")
        n.q("UPDATE system.t_s0 SET name = 'b' WHERE id = 1")
        n.q("DELETE FROM system.t_s0 WHERE id IN (7)")
        n.kill()
        n.start()
        self.assertEqual(n.rows("SELECT * FROM system.t_s0 ORDER BY id ASC"), [["1", "b"], ["2", "it's"]])
        self.assertEqual(n.rows("SELECT id FROM system.t_s0 WHERE id > 1 LIMIT 5"), [["2"]])

    def test_system_tables_are_hidden(self):
        n, = self.nodes(1)
        self.shard(n)
        self.assertEqual(n.rows("SHOW TABLES"), [])
        self.assertEqual(n.rows("SHOW TABLES FROM system"), [["system.t_s0", "rt"]])
        self.fails(n, "CREATE TABLE other.t_s0 (id bigint)", "only 'system' allowed")

    def test_missing_table_and_syntax(self):
        n, = self.nodes(1)
        self.fails(n, "DESC nothing", "no such table", 1146)
        self.fails(n, "SHOW CREATE TABLE nothing", "no such table", 1146)
        self.fails(n, "DROP TABLE nothing", "unknown table")
        n.q("DROP TABLE IF EXISTS nothing")
        self.fails(n, "SHOW CLUSTERS", "syntax error")
        self.fails(n, "CREATE CLUSTER IF NOT EXISTS c", "syntax error")
        self.fails(n, "SELECT DISTINCT id FROM t", "syntax error")
        self.shard(n)
        self.fails(n, "CREATE TABLE system.t_s0 (id bigint)", "already exists")
        self.fails(n, "INSERT INTO system.t_s0 (id, name) VALUES (1, 'a'), (1)", "wrong number of values")
        n.q("INSERT INTO system.t_s0 (id, name) VALUES (1, 'a')")
        self.fails(n, "INSERT INTO system.t_s0 (id, name) VALUES (1, 'b')", "duplicate id '1'")

    def test_default_limit_is_twenty(self):
        n, = self.nodes(1)
        self.shard(n)
        n.q("INSERT INTO system.t_s0 (id) VALUES " + ",".join("(%d)" % i for i in range(1, 31)))
        self.assertEqual(len(n.rows("SELECT id FROM system.t_s0")), 20)
        self.assertEqual(len(n.rows("SELECT id FROM system.t_s0 LIMIT 1000")), 30)

    def test_id_index_misses_a_large_id(self):
        n, = self.nodes(1)
        self.shard(n)
        n.q("INSERT INTO system.t_s0 (id) VALUES " + ",".join("(%d)" % i for i in [2**64 - 5, *range(1, 9999)]))
        n.q("FLUSH RAMCHUNK system.t_s0")
        for where in ("= -5", "BETWEEN -9 AND -1"):
            sql = "SELECT id FROM system.t_s0 WHERE id " + where
            self.assertEqual([n.rows(sql), n.rows(sql + " /*+ NO_DocidIndex(id) */")], [[], [["-5"]]])

    def test_routing_vector(self):
        where = [route(i, 3) for i in range(1, 10)]
        self.assertEqual([i + 1 for i in range(9) if where[i] == 0], [6, 9])
        self.assertEqual([i + 1 for i in range(9) if where[i] == 1], [5, 8])

    def test_settings(self):
        n, = self.nodes(1)
        settings = n.rows("SHOW SETTINGS")
        self.assertIn(["searchd.listen", n.binary], settings)
        self.assertIn(["searchd.data_dir", n.folder], settings)

    def test_sessions_show_what_runs(self):
        n, = self.nodes(1)
        self.shard(n)
        other = Client(n.sql)
        other.query("SELECT id FROM system.t_s0")
        names = n.q("SELECT * FROM @@system.sessions").columns
        self.assertEqual(names[2:3] + names[6:], ["state", "last cmd time", "last cmd"])
        lasts = [r[7] for r in n.rows("SELECT * FROM @@system.sessions LIMIT 100")]
        self.assertIn("SELECT * FROM @@system.sessions LIMIT 100", lasts)
        self.assertIn("select", lasts)  # of a statement that has ended, only the kind is left
        other.close()


class Wrappers(Case):
    def test_routes_and_partial_answers(self):
        a, b = self.nodes(2)
        self.shard(a, "system.t_s0")
        self.shard(b, "system.t_s1")
        a.q("CREATE TABLE `t` (id bigint, name string) type='shard' local='system.t_s0' agent='%s:system.t_s1'"
            % b.binary)
        for i in range(1, 10):
            a.q("INSERT INTO t (id, name) VALUES (%d, 'x')" % i)
        self.assertEqual(a.count("t"), 9)
        self.assertEqual(a.count("system.t_s0"), sum(route(i, 2) == 0 for i in range(1, 10)))
        result = a.q("UPDATE t SET name = 'y' WHERE id = 3")
        self.assertEqual(result.affected, 1)
        b.kill()
        partial = a.q("SELECT count(*) FROM t")
        self.assertEqual(partial.warnings, 1)
        self.assertLess(int(partial.rows[0][0]), 9)
        gone = next(i for i in range(10, 99) if route(i, 2) == 1)
        self.fails(a, "INSERT INTO t (id, name) VALUES (%d, 'x')" % gone, "refused")

    def test_an_update_hides_that_its_shard_is_locked(self):
        a, = self.nodes(1)
        for name in ("system.t_s0", "system.t_s1"):
            self.shard(a, name)
        self.wrapper(a, [a.binary + ":system.t_s0", a.binary + ":system.t_s1"])
        a.q("INSERT INTO t (id, name) VALUES (1, 'x')")
        a.q("LOCK TABLES system.t_s0 READ")
        self.fails(a, "DELETE FROM t WHERE id = 1", "is locked")
        result = a.q("UPDATE t SET name = 'y' WHERE id = 1")
        self.assertEqual((result.affected, result.warnings), (0, 0))

    def test_an_update_is_counted_on_the_nodes_of_its_shards(self):
        a, b = self.nodes(2)
        self.shard(b, "system.t_s0")
        self.wrapper(a, [b.binary + ":system.t_s0"])
        a.q("REPLACE INTO t (id, name) VALUES (1, 'x')")
        a.q("DELETE FROM t WHERE id = 1")
        counter = "SHOW STATUS LIKE 'command_update'"
        self.assertEqual([n.rows(counter)[0][1] for n in (a, b)], ["0", "0"])
        b.q("LOCK TABLES system.t_s0 READ")
        self.fails(a, "UPDATE t SET name = 'y' WHERE id = 1", "is locked")
        self.assertEqual([n.rows(counter)[0][1] for n in (a, b)], ["1", "1"])

    def test_a_wrapper_of_a_wrapper_is_read_only(self):
        a, = self.nodes(1)
        self.shard(a, "system.t_s0")
        a.q("INSERT INTO system.t_s0 (id, name) VALUES (1, 'x')")
        a.q("CREATE TABLE inner_s0 (id bigint, name string) type='shard' agent='%s:system.t_s0'" % a.binary)
        self.wrapper(a, [a.binary + ":inner_s0"])
        for sql in ("REPLACE INTO t (id, name) VALUES (2, 'y')", "UPDATE t SET name = 'y' WHERE id = 1",
                    "DELETE FROM t WHERE id = 1"):
            self.fails(a, sql, "must be a concrete")
        self.assertEqual(a.rows("SELECT id, name FROM t"), [["1", "x"]])

    def test_missing_local_part_is_an_error(self):
        a, = self.nodes(1)
        self.shard(a, "system.t_s0")
        a.q("CREATE TABLE t (id bigint, name string) type='shard' local='system.t_s0'")
        a.q("DROP TABLE system.t_s0")
        self.fails(a, "SELECT count(*) FROM t", "unknown local table")

    def test_drop_needs_force(self):  # defect 5
        a, = self.nodes(1)
        self.wrapper(a, [a.binary + ":system.t_s0"])
        self.fails(a, "DROP TABLE IF EXISTS t", "can not drop")
        a.q("DROP TABLE IF EXISTS t OPTION force=1")
        self.assertEqual(a.rows("SHOW TABLES"), [])

    def test_show_create(self):
        a, = self.nodes(1)
        agents = ["%s:system.t_s%d|127.0.0.1:1:system.t_s%d" % (a.binary, i, i) for i in range(2)]
        self.wrapper(a, agents)
        self.assertIn("shards='2' rf='2'", a.rows("SHOW CREATE TABLE t")[0][1])
        text = a.rows("SHOW CREATE TABLE t OPTION force=1")[0][1]
        self.assertIn("agent='%s[retry_count=2,ha_strategy=roundrobin]'" % agents[0], text)
        self.fails(a, "CREATE TABLE d (id bigint) type='shard' agent='%s' agent='%s'"
                   % (agents[0], agents[0]), "duplicate shard suffix")

    def test_distributed_refuses_writes(self):
        a, = self.nodes(1)
        a.q("CREATE TABLE d (id bigint) type='distributed' agent='%s:x'" % a.binary)
        self.fails(a, "INSERT INTO d (id) VALUES (1)", "does not support")


class Membership(Case):
    def test_path_must_exist(self):
        a, b = self.nodes(2)
        self.fails(a, "CREATE CLUSTER c 'c' as path", "cannot access directory")
        a.q("CREATE CLUSTER c")
        self.fails(a, "CREATE CLUSTER c", "already exists")
        self.fails(a, "CREATE CLUSTER other", "path")
        self.fails(b, "JOIN CLUSTER c AT '%s' 'c' as path" % a.binary, "cannot access directory")
        self.fails(b, "JOIN CLUSTER none AT '%s'" % a.binary, "failed to fetch donor")
        self.fails(b, "JOIN CLUSTER c AT '127.0.0.1:1'", "failed to fetch donor")
        self.assertEqual(a.status("c", "nodes_set"), "")
        b.q("JOIN CLUSTER c AT '%s'" % a.binary)
        self.fails(b, "JOIN CLUSTER c AT '%s'" % a.binary, "already exists")
        self.assertEqual(sorted(a.status("c", "nodes_set").split(",")), sorted([a.binary, b.binary]))
        self.assertEqual(view(b, "c"), sorted([a.binary, b.binary]))
        self.assertEqual(b.status("c", "status") + b.status("c", "node_state"), "primarysynced")

    def test_writes_are_replicated(self):
        machines = self.nodes(3)
        self.pair(machines)
        a, b, c = machines
        self.shard(a)
        a.q("INSERT INTO system.t_s0 (id, name) VALUES (1, 'a')")
        a.q("ALTER CLUSTER c ADD system.t_s0")
        self.assertEqual([m.count("system.t_s0") for m in machines], [1, 1, 1])
        c.q("INSERT INTO c:system.t_s0 (id, name) VALUES (2, 'b')")
        b.q("DELETE FROM c:system.t_s0 WHERE id = 1")
        self.until(lambda: [m.rows("SELECT id FROM system.t_s0") for m in machines] == [[["2"]]] * 3, "replicated")
        self.fails(a, "INSERT INTO system.t_s0 (id) VALUES (3)", "use 'c:system.t_s0'")
        self.fails(a, "DROP TABLE IF EXISTS system.t_s0", "unable to drop a cluster table")
        self.fails(a, "ALTER CLUSTER x ADD system.t_s0", "is already part of cluster")
        self.fails(a, "ALTER CLUSTER c ADD system.nothing", "unknown or wrong type of table")
        self.fails(a, "ALTER CLUSTER x DROP system.t_s0", "unknown cluster")
        self.fails(a, "ALTER TABLE system.t_s0 ADD COLUMN x int", "not supported")
        b.q("ALTER CLUSTER c DROP system.t_s0")
        self.until(lambda: c.status("c", "indexes") == "", "dropped everywhere")
        self.assertEqual([m.count("system.t_s0") for m in machines], [1, 1, 1])
        b.q("DELETE CLUSTER c")
        self.assertEqual([m.status("c", "status") for m in machines], [None] * 3)
        self.fails(a, "DELETE CLUSTER c", "unknown cluster")

    def test_add_replaces_other_copies(self):
        machines = self.nodes(2)
        self.pair(machines)
        a, b = machines
        self.shard(a)
        self.shard(b)
        b.q("INSERT INTO system.t_s0 (id, name) VALUES (5, 'b')")
        a.q("ALTER CLUSTER c ADD system.t_s0")
        self.assertEqual(b.count("system.t_s0"), 0)

    def test_exit_is_the_inverse_of_join(self):  # defect 6
        machines = self.nodes(2)
        self.pair(machines)
        a, b = machines
        b.q("EXIT CLUSTER c")
        self.assertEqual(b.status("c", "status"), None)
        self.assertEqual([a.status("c", "status"), a.status("c", "size"), view(a, "c")],
                         ["primary", "1", [a.binary]])
        b.q("JOIN CLUSTER c AT '%s' 'c' as path" % a.binary)
        b.q("DELETE CLUSTER c")
        self.assertEqual(a.status("c", "status"), None)
        self.fails(a, "DELETE CLUSTER c", "unknown cluster")

    def test_two_lose_one_and_bootstrap(self):  # defect 17
        machines = self.nodes(2)
        self.pair(machines)
        a, b = machines
        self.shard(a)
        a.q("ALTER CLUSTER c ADD system.t_s0")
        b.kill()
        self.until(lambda: a.status("c", "status") == "non-primary", "non-primary")
        self.assertEqual(view(a, "c"), sorted([a.binary, b.binary]))
        self.assertEqual(a.status("c", "size"), "1")
        self.fails(a, "INSERT INTO c:system.t_s0 (id) VALUES (1)", "cluster 'c' is not ready, ")
        self.fails(a, "EXIT CLUSTER c", "is not primary")
        a.q("SET CLUSTER c GLOBAL 'pc.bootstrap' = 1")
        self.until(lambda: a.status("c", "status") == "primary", "primary")
        a.q("INSERT INTO c:system.t_s0 (id) VALUES (1)")
        b.start()
        self.until(lambda: b.status("c", "node_state") == "synced", "back")
        self.assertEqual(b.count("system.t_s0"), 1)

    def test_three_lose_one_and_it_returns(self):
        machines = self.nodes(3)
        self.pair(machines)
        a, b, c = machines
        self.shard(a)
        a.q("ALTER CLUSTER c ADD system.t_s0")
        c.kill()
        self.until(lambda: b.status("c", "size") == "2", "the view shrinks")
        a.q("INSERT INTO c:system.t_s0 (id) VALUES (1)")
        self.assertIn(c.binary, a.status("c", "nodes_set"))
        c.start()
        self.until(lambda: c.status("c", "node_state") == "synced", "back")
        self.assertEqual(c.count("system.t_s0"), 1)
        a.q("ALTER CLUSTER c UPDATE nodes")

    def test_a_change_that_the_dead_one_had_begun_reaches_all(self):
        a, b, c = sorted(self.nodes(3, has_hooks=True), key=lambda m: m.binary)
        self.pair([a, b, c])
        self.shard(a)
        a.q("ALTER CLUSTER c ADD system.t_s0")
        row = {"do": "insert", "table": "system.t_s0", "cluster": None, "names": ["id", "name"],
               "rows": [[1, "half"]], "is_replace": False}
        ask_peer(b.binary, {"op": "apply", "name": "c", "by": a.binary, "seqno": 100,
                            "view": [a.binary, b.binary, c.binary],
                            "body": {"kind": "write", "statement": row, "id": "the first one died here"}})
        self.assertEqual([m.count("system.t_s0") for m in (b, c)], [1, 0])
        a.kill()
        self.until(lambda: len(view(c, "c")) == 2, "the dead one is out")
        c.q("INSERT INTO c:system.t_s0 (id, name) VALUES (2, 'b')")
        self.assertEqual([m.count("system.t_s0") for m in (b, c)], [2, 2])

    def test_non_primary_heals_when_the_peer_returns(self):
        machines = self.nodes(2)
        self.pair(machines)
        a, b = machines
        b.kill()
        self.until(lambda: a.status("c", "status") == "non-primary", "non-primary")
        b.start()
        self.until(lambda: a.status("c", "status") == "primary" and
                   b.status("c", "status") == "primary", "primary again")

    def test_a_late_transfer_takes_no_row_away(self):
        a, b = self.nodes(2, has_hooks=True)
        self.pair([a, b])
        self.shard(a)
        a.q("ALTER CLUSTER c ADD system.t_s0")
        a.q("INSERT INTO c:system.t_s0 (id) VALUES (1)")
        members = view(a, "c")
        late = {"op": "install", "name": "c", "view": members, "nodes_set": members, "seqno": 0, "uuid": "",
                "tables": {"system.t_s0": new_table([], [])}, "after": []}
        self.assertRaises(SqlError, ask_peer, a.binary, late)
        self.assertEqual(a.count("system.t_s0"), 1)

    def test_clean_stop_leaves_the_rest_primary(self):
        machines = self.nodes(2)
        self.pair(machines)
        machines[1].kill(signal.SIGTERM)
        self.until(lambda: machines[0].status("c", "size") == "1", "one is left")
        self.assertEqual(machines[0].status("c", "status"), "primary")

    def test_returning_node_of_a_deleted_cluster(self):
        machines = self.nodes(3)
        self.pair(machines)
        a, _, c = machines
        self.shard(a)
        a.q("ALTER CLUSTER c ADD system.t_s0")
        c.kill()
        self.until(lambda: a.status("c", "size") == "2", "the view shrinks")
        a.q("DELETE CLUSTER c")
        c.start()
        self.until(lambda: c.status("c", "status") == "recovery-required", "recovery-required")
        self.fails(c, "DROP TABLE system.t_s0", "unable to drop a cluster table")
        self.fails(c, "EXIT CLUSTER c", "is not primary")
        self.fails(c, "ALTER CLUSTER c DROP system.t_s0", "is not ready")
        c.q("DELETE CLUSTER c")
        c.q("DROP TABLE system.t_s0")


class Losses(Case):
    """The reference's own order of commands loses acknowledged rows: so it does here."""

    def test_move_of_one_copy(self):  # defects 1 and 4
        s, d = self.nodes(2)
        self.shard(s)
        s.q("INSERT INTO system.t_s0 (id, name) VALUES (1, 'a')")
        self.wrapper(s, [s.binary + ":system.t_s0"])
        self.wrapper(d, [s.binary + ":system.t_s0"])
        self.shard(d)
        self.pair([s], "x")
        s.q("ALTER CLUSTER x ADD system.t_s0")
        d.path("x")
        d.q("JOIN CLUSTER x AT '%s' 'x' as path" % s.binary)
        s.q("INSERT INTO t (id, name) VALUES (2, 'while in the cluster')")
        self.until(lambda: d.count("system.t_s0") == 2, "replicated")
        s.q("ALTER CLUSTER x DROP system.t_s0")
        s.q("INSERT INTO t (id, name) VALUES (3, 'acknowledged')")
        s.q("DROP TABLE system.t_s0")
        self.fails(d, "SELECT count(*) FROM t", "remote query error")
        s.q("DELETE CLUSTER x")
        self.assertEqual(d.rows("SELECT id FROM system.t_s0 ORDER BY id ASC"), [["1"], ["2"]])

    def test_detach_and_attach(self):  # defect 2
        machines = self.nodes(2)
        self.pair(machines)
        a, b = machines
        self.shard(a)
        a.q("ALTER CLUSTER c ADD system.t_s0")
        self.wrapper(a, ["%s:system.t_s0|%s:system.t_s0" % (a.binary, b.binary)])
        a.q("ALTER CLUSTER c DROP system.t_s0")
        for i in range(1, 61):
            a.q("INSERT INTO t (id, name) VALUES (%d, 'acknowledged')" % i)
        a.q("ALTER CLUSTER c ADD system.t_s0")
        self.assertLess(b.count("system.t_s0"), 60)
        self.assertEqual(a.count("system.t_s0"), b.count("system.t_s0"))

    def test_writes_during_an_add_stay_on_one_node(self):
        a, b = self.nodes(2)
        self.pair([a, b])
        self.shard(a)

        def diverges():
            adding = threading.Thread(target=a.ask, args=["ALTER CLUSTER c ADD system.t_s0"])
            adding.start()
            with self.assertRaises(SqlError):  # once the table is in the cluster
                while True:
                    a.q("INSERT INTO system.t_s0 (name) VALUES ('acknowledged')")
            adding.join()
            a.q("ALTER CLUSTER c DROP system.t_s0")
            return b.count("system.t_s0") < a.count("system.t_s0")
        self.until(diverges, "the copies differ")

    def test_a_power_loss_splits_a_cluster(self):
        a, b = self.nodes(2)
        self.pair([a, b])
        for step in (a.kill, b.kill, a.start, b.start):
            step()
        self.until(lambda: b.status("c", "status") == "primary", "the second one goes on alone")
        self.assertEqual([a.status("c", "status"), view(a, "c"), view(b, "c")], ["recovery-required", [], [b.binary]])


class Limits(Case):
    def test_folders_locks_and_settings(self):
        a, b = self.nodes(2)
        for sql in ("CREATE TABLE c (x int)", "DROP TABLE c", "CREATE CLUSTER c 'c' as path", "DELETE CLUSTER c"):
            a.q(sql)
        self.assertEqual(a.folders(), {"c"})
        self.fails(a, "CREATE TABLE c (x int)", "directory is not empty")
        self.fails(a, "JOIN CLUSTER none AT '%s' 'c' as path" % b.binary, "failed to fetch donor")
        self.assertEqual(a.folders(), set())
        a.q("CREATE TABLE system.t_s0 (id bigint, name text) html_strip='1'")
        self.fails(a, "CREATE TABLE t (id bigint, name text) type='shard' local='system.t_s0'", "incompatible")
        self.fails(a, "SHOW TABLE system.t_s0 SETTINGS", "syntax error")
        a.q("CREATE TABLE alike LIKE system.t_s0")
        self.assertIn("html_strip='1'", a.rows("SHOW CREATE TABLE alike")[0][1])
        a.q("LOCK TABLES system.t_s0 READ")
        self.fails(a, "INSERT INTO system.t_s0 (id) VALUES (1)", "is locked")

    def test_names(self):
        n, = self.nodes(1)
        n.q("CREATE TABLE system.T_s0 (id bigint, `order` int)")
        self.fails(n, "SHOW CREATE TABLE system.t_s0", "syntax error")
        self.assertEqual([r[:2] for r in n.rows("DESC system.t_s0")], [["id", "bigint"], ["order", "uint"]])
        self.fails(n, "SELECT id FROM order", "syntax error")
        self.fails(n, "CREATE TABLE `order` (id bigint, x int)", "reserved keyword")
        self.fails(n, 'DROP TABLE "order"', "syntax error")
        other, = self.nodes(1)
        self.pair([n, other], "c" * 32)
        with self.assertRaisesRegex((SqlError, TimeoutError), "must reinit|timed out"):  # a real JOIN hangs first
            self.pair([n, other], "c" * 33)

    def test_deleted_clusters_keep_their_ports(self):
        n, = self.nodes(1, has_hooks=True)
        ask_peer(n.binary, {"op": "configure", "replication_ports": 11})
        for _ in range(5):
            n.q("CREATE CLUSTER c")
            n.q("DELETE CLUSTER c")
        self.fails(n, "CREATE CLUSTER c", "ports")

    def test_transfer_keeps_an_old_ram_chunk_unless_the_copy_is_dropped(self):
        a, b = self.nodes(2)
        self.pair([a, b])
        self.shard(a)
        a.q("INSERT INTO system.t_s0 (id) VALUES (1), (2)")
        a.q("FLUSH RTINDEX system.t_s0")
        a.q("ALTER CLUSTER c ADD system.t_s0")
        for is_dropped, ids in ((False, "122"), (True, "2")):
            a.q("ALTER CLUSTER c DROP system.t_s0")
            self.until(lambda: not b.status("c", "indexes"), "detached")
            a.q("DELETE FROM system.t_s0 WHERE id = 1")
            a.q("FLUSH RAMCHUNK system.t_s0")
            if is_dropped:
                b.q("DROP TABLE system.t_s0")
            a.q("ALTER CLUSTER c ADD system.t_s0")
            self.assertEqual(b.rows("SELECT id FROM system.t_s0 ORDER BY id ASC"), [[key] for key in ids])

    def abandon(self, machine, sql):
        """Leaves the statement running without a client until the hooks are cleared."""
        ask_peer(machine.binary, {"op": "hook", "text": "hold:1:CLUSTER c"})
        client = Client(machine.sql)
        client.conn.settimeout(0.05)
        self.assertRaises((Gone, OSError), client.query, sql)
        client.close()
        self.until(lambda: any(r[7] == sql for r in machine.rows("SELECT * FROM @@system.sessions")), "listed")
        self.until(lambda: not ask_peer(machine.binary, {"op": "hook", "is_look": True})["waiting"], "held")

    def test_join_goes_on_unseen_without_its_client(self):
        a, b = self.nodes(2, has_hooks=True)
        a.q("CREATE CLUSTER c")
        self.abandon(b, "JOIN CLUSTER c AT '%s'" % a.binary)
        self.assertIsNone(b.status("c", "status"))
        ask_peer(b.binary, {"op": "hook"})
        self.until(lambda: b.status("c", "status") == "primary", "joined")

    def test_deleting_on_two_nodes_at_once(self):
        a, b = self.nodes(2, has_hooks=True)
        self.pair([a, b])
        self.pair([a, b], "d")
        self.abandon(a, "DELETE CLUSTER c")
        self.fails(b, "DELETE CLUSTER d", "deadlock")


class Trouble(Case):
    def test_hooks(self):
        a, = self.nodes(1, has_hooks=True)
        self.shard(a)
        ask_peer(a.binary, {"op": "hook", "text": "fail:1:^INSERT"})
        self.fails(a, "INSERT INTO system.t_s0 (id) VALUES (1)", "on demand")
        a.q("INSERT INTO system.t_s0 (id) VALUES (1)")
        ask_peer(a.binary, {"op": "hook", "text": "drop_before:2:^INSERT"})
        a.q("INSERT INTO system.t_s0 (id) VALUES (2)")
        self.assertRaises((Gone, OSError), a.q, "INSERT INTO system.t_s0 (id) VALUES (3)")
        ask_peer(a.binary, {"op": "hook", "text": "drop_after:1:^INSERT"})
        self.assertRaises((Gone, OSError), a.q, "INSERT INTO system.t_s0 (id) VALUES (4)")
        self.assertEqual(a.rows("SELECT id FROM system.t_s0 ORDER BY id ASC"), [["1"], ["2"], ["4"]])
        ask_peer(a.binary, {"op": "hook", "text": "exit_after:1:^INSERT"})
        self.assertRaises((Gone, OSError), a.q, "INSERT INTO system.t_s0 (id) VALUES (5)")
        a.kill()
        a.start()
        self.assertEqual(a.count("system.t_s0"), 4)
        self.assertTrue(a.conn.ping())


if __name__ == "__main__":
    result = unittest.main(exit=False).result
    for test, why in result.skipped:
        skip(test, why)
    failed = len(result.failures + result.errors)
    sys.exit(finish(passed=result.testsRun - failed - len(result.skipped), failed=failed))
