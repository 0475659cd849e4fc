#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""Backups of a PostgreSQL front, made with PostgreSQL's own tools: test_table_backups.py BUILD [--long] [CASE...]

A copy neither reads nor writes the live shards, a restored front is right after node-up, and the owner's dump keeps
working. --long adds rarer restores, a second server, and an account that is not a superuser."""
import contextlib
import os
import sys
import tempfile

import paths  # noqa: F401
from table_apps import admin_url
from table_distribute_site import DATABASES, PATIENT, Site, start_server
from table_steps import YES, fails, kill_at, leave_held
from harness import (BUILD, INPUT, IS_LONG, NAMES, REFUSED, UNHEALTHY, attempt, finish, is_chosen, must, run_command,
                     run_in)

IS_COPY = "55000"
WAYS_IN = ("TABLE users", "SELECT v FROM users WHERE id = 1", "INSERT INTO users (v) VALUES (1)",
           "UPDATE users SET v = 0", "DELETE FROM users", "TRUNCATE users", "COPY users FROM '/dev/null'",
           "TABLE drover_part_users_s0", "DELETE FROM drover_part_users_s1",
           "INSERT INTO drover_part_users_s0 (id, n) VALUES (900, 900)")
UNGUARDED = "SET session_replication_role = replica; SET drover.check_writes = off; SET constraint_exclusion = off"


class Shop(Site):
    """The application's role owns the three databases and the table."""

    def __init__(self, server, top):
        super().__init__(BUILD, server, top)
        self.front = f"front@127.0.0.1:{server.port}/shop"
        self.ask(*(f"ALTER DATABASE {name} OWNER TO drover" for name in DATABASES))
        self.ask("CREATE TABLE users (id BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY, mail TEXT, n SERIAL, "
                 "v INT CONSTRAINT small CHECK (v < 100), fax TEXT)", is_admin=False)
        self.insert(20)

    def insert(self, count, database="shop"):
        """Returns the numbers of the last row."""
        return self.ask(f"INSERT INTO users (v) SELECT generate_series(1, {count}) RETURNING id, n",
                        database=database, is_admin=False)[-1]

    def rows(self, database="shop"):
        return self.ask("SELECT to_json(u) FROM users u ORDER BY id", database=database, is_admin=False)

    def owner_url(self, database):
        return admin_url(self.server, database).replace("//postgres:", "//drover:")

    def dump(self, url):
        path = os.path.join(self.dir, "night.dump")
        run_command(["pg_dump", "-Fc", "--no-sync", "-f", path, url])
        return path

    def renew(self, database, options=""):
        self.ask(f"DROP DATABASE IF EXISTS {database} WITH (FORCE)",
                 f"CREATE DATABASE {database} OWNER drover {options}", database="drover")

    def bring_up(self):
        self.drover.must("health", wanted=UNHEALTHY, says=f"stale*{self.front}")
        self.drover.must("table", "node-up", self.front, *YES)
        self.drover.must("health")


def restore(dump, url, *options, code=0):
    run_command(["pg_restore", *options, "-d", url, dump], code)


def check_shut_out(server, database):
    with contextlib.closing(server.connect(database, True)) as link:
        link.query(UNGUARDED)
        for statement in WAYS_IN:
            error = fails(link.query, statement)
            must(error.code == IS_COPY, f"{statement}: {error}")


def a_copy_is_shut_out_until_it_is_named_the_front(site):
    site.drover.must(*site.distribute("users"))
    rows = site.rows()
    site.renew("staging", "TEMPLATE shop")
    check_shut_out(site.server, "staging")
    site.renew("staging")
    restore(site.dump(site.url("shop")), site.url("staging"))
    check_shut_out(site.server, "staging")
    code, out = site.drover.run("sql", "purge", "--url", site.url("staging"), "--table", "users",
                                "--where", "id < 5", *YES)
    must(code != 0 and "copy" in out, out)
    failover = ("table", "node-failover", site.front, *YES, "--url")
    site.drover.must(*failover, site.url("staging"), wanted=REFUSED, says="DROP TABLE users")
    site.drover.must(*failover, site.url("shop") + "?connect_timeout=9")
    site.ask("ALTER DATABASE shop RENAME TO former", database="drover")
    site.drover.must("health", wanted=UNHEALTHY, says="no router")
    must(site.rows("former") == rows, "the live rows have changed")
    site.insert(5, "former")
    site.drover.must(*failover, site.url("staging"), says="warning*former")
    must(site.insert(1, "staging") == ("26", "26"), "numbers are repeated")
    site.drover.must("health")
    site.drover.must(*failover, site.url("former"), wanted=REFUSED)
    site.ask("DROP TABLE users", database="staging")
    site.drover.must(*failover, site.url("former"))
    must(site.insert(1, "former") == ("27", "27") and len(site.rows("former")) == 27, "the way back failed")


def staging_gets_an_ordinary_table(site):
    site.drover.must(*site.distribute("users"))
    rows, dump = site.rows(), site.dump(site.url("shop"))
    for url, options, code in ((site.url("staging"), (), 0), (site.owner_url("staging"), ("-O", "-x"), 1)):
        site.renew("staging")
        restore(dump, url, *options, code=code)
        run_command(["psql", url, "-c", "ALTER SEQUENCE users_n_seq OWNED BY NONE; CREATE TABLE empty (LIKE users "
                     "INCLUDING ALL); DROP TABLE users; ALTER TABLE empty RENAME TO users"])
        found = site.ask("TRUNCATE users", "INSERT INTO users (v) VALUES (1) ON CONFLICT (id) DO NOTHING",
                         "SELECT v FROM users", database="staging")
        must(found == [("1",)] and site.rows() == rows, f"staging has {found}, or the live rows have changed")


def node_up_mends_only_what_is_wrong(site):
    by_hand = "INSERT INTO users (n) SELECT "
    site.drover.must(*site.distribute("users"))
    site.ask(by_hand + "2147483000", "REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA public FROM PUBLIC")
    site.drover.must("health", wanted=UNHEALTHY, says="EXECUTE*node-up")
    site.drover.must("table", "node-up", site.front, *YES)
    must(site.insert(1) == ("22", "21"), "a sequence has jumped")
    site.ask(by_hand + "generate_series(4000, 100000, 4000)")
    site.drover.must("table", "node-up", site.front, *YES)
    must(site.insert(1)[1] == "100001", "the sequence is not just past the rows ahead of it")
    site.drover.must("health")


def a_dump_of_the_grace_period_is_restored_after_a_rename(site):
    op = kill_at(site, "fleet.plain.swap.done", *site.distribute("users"))
    site.ask("CREATE VIEW faxes AS SELECT fax FROM users")
    dump = site.dump(site.url("shop"))
    site.drover.must("run", op, *YES)
    site.drover.must("table", "exec", "users", "--do", "ALTER TABLE {shard} RENAME fax TO phone",
                     "--undo", "ALTER TABLE {shard} RENAME phone TO fax", *YES)
    site.renew("shop")
    restore(dump, site.url("shop"))
    code, out = site.drover.run("table", "node-up", site.front, *YES)
    must(code != 0 and "ALTER TABLE" in out, out)
    site.ask("ALTER TABLE users RENAME fax TO phone")
    site.drover.must("quarantine", "retry", int(op) + 2, *YES)
    site.drover.must("run", int(op) + 2, *YES)
    must(len(site.ask("TABLE faxes")) == 20, "the view lacks rows")
    must(fails(site.ask, "ALTER TABLE users RENAME phone TO fax").code == "0A000", "the live front has no guard")
    site.ask("UPDATE drover_shards SET created_at = 1")
    out = site.drover.must("cleanup", "--leftovers", *YES) + site.drover.must("health", says="users_dr_plain*old copy")
    must(" users on " not in out and "name=users " not in out, out)
    site.drover.must(*site.undistribute("users"), wanted=INPUT, says="drop it")
    site.ask("DROP TABLE users_dr_plain")
    site.drover.must(*site.undistribute("users"))
    must(len(site.rows()) == 20, "rows are missing")


def a_lost_front_is_restored_from_an_old_dump(site):
    """The owner's dump has no passwords. Restored by the owner, it has no partitions either."""
    site.drover.must(*site.distribute("users"))
    dump = site.dump(site.owner_url("shop"))
    site.insert(10)
    for change in ("RENAME mail TO email", "DROP fax, ADD age INT NOT NULL DEFAULT 7, ALTER v TYPE BIGINT"):
        site.drover.must("table", "exec", "users", "--do", "ALTER TABLE {shard} " + change,
                         "--undo", "ALTER TABLE {shard} ADD unused INT", "--accept", "lost-values:users", *YES)
    site.drover.must("table", "rebalance", "users", "--remove", "n1", "--grace-period", "0s", *PATIENT, *YES)
    left = site.ask("SELECT tablename FROM pg_tables WHERE schemaname = 'public'", database="n1")
    must(not left, f"the removed node keeps {left}")
    site.drover.must("table", "reshard", "users", "--shards", 3, "--grace-period", "0s", *PATIENT, *YES)
    for url, code, number in ((site.url("shop"), 0, "31"), (site.owner_url("shop"), 1, "32")):
        rows = site.rows()
        site.renew("shop")
        restore(dump, url, code=code)
        must(fails(site.insert, 1).code == IS_COPY, "the insert failed for another reason")
        site.drover.must(*site.undistribute("users"), wanted=REFUSED, says="node-up")
        site.bring_up()
        must(site.rows() == rows, f"the rows differ: {site.rows()[:1]}")
        must(site.insert(1) == (number, number), "numbers are repeated")
    site.ask("SELECT setval('users_id_seq', 500), setval('users_n_seq', 3)", "DROP TYPE drover_mark_users CASCADE")
    site.drover.must("health", says=site.front)  # as an earlier release made it
    site.drover.must("table", "node-up", site.front, *YES)
    must(site.insert(1) == ("501", "33"), "a sequence is too low")
    must(not site.drover.json("health")["warnings"], "it is still outdated")


def the_owner_dumps_and_grants_throughout(site):
    """In the grace period, a dump is also restored over the front."""
    def check():
        for name in ("n1", "shop"):
            site.ask("BEGIN; GRANT SELECT ON ALL TABLES IN SCHEMA public TO pg_monitor; ROLLBACK",
                     database=name, is_admin=False)
            site.dump(site.owner_url(name))

    def schemas():
        return [line for name in DATABASES for line in run_command(["pg_dump", "-s", site.url(name)]).stdout.split("\n")
                if not line.startswith("\\")]

    before = schemas()
    op = kill_at(site, "fleet.plain.swap", *site.distribute("users", hold="1h"))
    check()
    leave_held(site, "run", op, *YES, op=op)
    check()
    dump = site.dump(site.url("shop"))
    site.insert(5)
    restore(dump, site.url("shop"), "--clean", "--if-exists")
    site.bring_up()
    must(site.insert(1) == ("26", "26"), "numbers are repeated")
    site.drover.must("table", "grace-period", "users", "--for", "0s", *YES)
    site.drover.must("run", op, *YES)
    check()
    op = kill_at(site, "fleet.plain.swap", *site.undistribute("users"))
    check()
    kill_at(site, "fleet.plain.swap.done", "run", op, *YES)
    check()
    site.drover.must("run", op, *YES)
    after = schemas()
    must(after == before, f"differences: {set(after) ^ set(before)}")


def a_namesake_on_another_server_is_a_copy(site):
    site.drover.must(*site.distribute("users"))
    with tempfile.TemporaryDirectory(prefix="drover-backups.") as top:
        other = start_server("postgres", top)
        try:
            oid = site.ask("SELECT oid FROM pg_database WHERE datname = 'shop'")[0][0]
            run_command(["psql", admin_url(other, "drover"), "-c", f"CREATE DATABASE shop OID {oid}"])
            text = run_command(["pg_dump", "--no-owner", "--no-acl", site.url("shop")]).stdout
            run_command(["psql", "-v", "ON_ERROR_STOP=1", admin_url(other, "shop")], input=text)
            check_shut_out(other, "shop")
        finally:
            other.stop()
    site.ask("CHECKPOINT")
    site.server.crash()
    site.server.again()
    must(len(site.rows()) == 20, "the front did not survive a restart")


def an_ordinary_account_is_enough(site):
    wrapper = "CREATE EXTENSION postgres_fdw; GRANT USAGE ON FOREIGN DATA WRAPPER postgres_fdw TO drover"
    site.url = site.owner_url
    site.ask(wrapper)
    site.drover.must(*site.distribute("users"))
    dump = site.dump(site.url("shop"))
    site.insert(5)
    site.renew("shop")
    site.ask(wrapper)
    restore(dump, site.url("shop"), "--no-comments", "--no-acl")
    check_shut_out(site.server, "shop")
    site.bring_up()
    must(site.insert(1) == ("26", "26"), "numbers are repeated")


SHORT = (a_copy_is_shut_out_until_it_is_named_the_front, a_lost_front_is_restored_from_an_old_dump,
         the_owner_dumps_and_grants_throughout, node_up_mends_only_what_is_wrong)
LONG = (staging_gets_an_ordinary_table, a_dump_of_the_grace_period_is_restored_after_a_rename,
        a_namesake_on_another_server_is_a_copy, an_ordinary_account_is_enough)


def main():
    with tempfile.TemporaryDirectory(prefix="drover-backups.") as top:
        server = start_server("postgres", top)
        try:
            for case in SHORT + LONG * IS_LONG:
                if is_chosen(case.__name__, NAMES):
                    attempt(case.__name__, run_in, contextlib.closing(Shop(server, top)), case)
        finally:
            server.stop()
    return finish()


if __name__ == "__main__":
    sys.exit(main())
