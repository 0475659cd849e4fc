#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: tsan='mariadb a_table_in_a_schema' long threads=src/shard_admin/swap.c
"""table distribute and table undistribute: test_table_distribute.py BUILD [--long] [ENGINE [CASE]]

--long kills at every fault point, and adds pgbench, sysbench and Django.
A table in use is sharded, gathered and rolled back, and its writers get no error and lose no row."""
import contextlib
import sys
import tempfile

import paths  # noqa: F401
import table_distribute_apps as apps
import table_distribute_around as around
from pasting import follow_printed_lines, follow_printed_undo
from table_distribute_site import PATIENT, Site, Writer, check_writers, start_server
from table_steps import YES, fails, kill_at, leave_held
from harness import (BUILD, IS_LONG, NAMES, NOT_FOUND, REFUSED, ROLLED_BACK, ROUTER_ACCEPTED, attempt, finish,
                     is_chosen, must, run_in)

NUMBERED = {"postgres": "BIGINT GENERATED ALWAYS AS IDENTITY", "mariadb": "BIGINT AUTO_INCREMENT"}
# What must be the same after a way there and back.
DEFINITION = {
    "postgres": """SELECT concat_ws(' ', attname, format_type(atttypid, atttypmod), attnotnull, attidentity, attacl,
                          pg_get_expr(adbin, adrelid), pg_get_serial_sequence('{0}', attname))
                   FROM pg_attribute LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
                   WHERE attrelid = '{0}'::regclass AND attnum > 0
                   UNION ALL SELECT pg_get_indexdef(indexrelid) FROM pg_index WHERE indrelid = '{0}'::regclass
                   UNION ALL SELECT conname || pg_get_constraintdef(oid) FROM pg_constraint
                   WHERE '{0}'::regclass IN (conrelid, confrelid)
                   UNION ALL SELECT pg_get_triggerdef(oid) FROM pg_trigger
                   WHERE tgrelid = '{0}'::regclass AND NOT tgisinternal
                   UNION ALL SELECT polname FROM pg_policy WHERE polrelid = '{0}'::regclass
                   UNION ALL SELECT prpubid::text FROM pg_publication_rel WHERE prrelid = '{0}'::regclass
                   UNION ALL SELECT concat_ws(' ', relowner, relacl, relrowsecurity, obj_description(oid, 'pg_class'))
                   FROM pg_class WHERE oid = '{0}'::regclass""",
    "mariadb": "SHOW CREATE TABLE {0}"}


def definition(site, table="users"):
    rows = site.ask(DEFINITION[site.kind].format(table))
    if site.kind == "mariadb":
        for name, *_ in site.ask("SHOW TRIGGERS LIKE 'users'"):
            rows.append((" ".join(site.ask(f"SHOW CREATE TRIGGER {name}")[0][:5]),))
    return sorted(word for row in rows for word in row[-1].split() if not word.startswith("AUTO_INCREMENT="))


def make_users(site, more=""):
    """Returns its rows. The highest numbers are those of deleted rows."""
    site.ask(f"CREATE TABLE users (id {NUMBERED[site.kind]} PRIMARY KEY, v INT NOT NULL DEFAULT 7 CHECK (v > 0), "
             f"twice INT GENERATED ALWAYS AS (2 * v) STORED{more})", "CREATE INDEX by_v ON users (v)",
             "GRANT SELECT, INSERT, UPDATE (v), DELETE ON users TO drover",
             "INSERT INTO users (v) VALUES " + ", ".join(["(5)"] * 200), "DELETE FROM users WHERE id > 150")
    return dict(site.ask("SELECT id, v FROM users"))


def rollback(op):
    return ("rollback", op, *YES)


# --- under writers ----------------------------------------------------------------------------------

def there_and_back_under_writers(site):
    base = make_users(site)
    before = definition(site)
    Writer(site, 1), Writer(site, 2)
    for job, is_front in ((site.distribute("users", hold="1h"), True), (site.undistribute("users", "1h"), False)):
        op = kill_at(site, "fleet.swap.drained", *job)
        check_writers(site, base)
        leave_held(site, "run", op, *YES, op=op)
        must(site.is_front("users") == is_front, "it was not switched")
        check_writers(site, base)
        site.drover.must(*rollback(op))
        must(site.is_front("users") != is_front, "it was not switched back")
        check_writers(site, base)
        site.drover.must(*("0s" if word == "1h" else word for word in job))
        check_writers(site, base)
        site.drover.must("health")
    must(definition(site) == before, f"the definition has changed: {set(definition(site)) ^ set(before)}")
    site.check_tidy()


def kills_at_every_point(site):
    base = make_users(site)
    Writer(site, 1), Writer(site, 2)
    swap = ["fleet.plain.swap", "fleet.swap.locked", "fleet.swap.renaming", "fleet.plain.swap.done"]
    swap[2:2] = ["fleet.swap.queued"] if site.kind == "mariadb" else []
    points = ["fleet.plain.make.done", "fleet.capture.done", "store.shard.spread.committed", "fleet.spread-verify",
              *swap, "fleet.plain.drop", "fleet.plain.drop.done"]
    for job in (site.distribute("users"), site.undistribute("users")):
        if site.kind == "postgres" and site.is_front("users"):
            site.drover.must(*rollback(kill_at(site, "fleet.swap.mirrored", *job)))
        for point in points[:-2]:  # each is rolled back
            site.drover.must(*rollback(kill_at(site, point, *job)))
            check_writers(site, base)
        for point in swap:  # and so is a rollback killed
            op = kill_at(site, "fleet.plain.swap.done", *job)
            check_writers(site, base)
            kill_at(site, point, *rollback(op))
            check_writers(site, base)
            site.drover.must(*rollback(op))
        op = kill_at(site, points[0], *job)
        for point in points[1:]:
            if point == "fleet.plain.swap.done" or site.is_front("users") == (job[1] == "undistribute") \
                    or "drop" in point:
                kill_at(site, point, "run", op, *YES)
                check_writers(site, base)
        site.drover.must("run", op, *YES)
        check_writers(site, base)
    site.check_tidy()


def an_open_transaction_delays_the_switch(site):
    base = make_users(site)
    job = list(site.distribute("users"))
    job[job.index(PATIENT[0]) + 1] = 4000
    op = kill_at(site, "fleet.plain.swap", *job)
    with contextlib.closing(site.server.connect("shop")) as link:
        link.query("BEGIN")
        link.query("UPDATE users SET v = 9 WHERE id = 1")
        Writer(site, 1)
        run = site.drover.start("run", op, *YES)
        site.until(lambda: site.drover.has_step_error(op, "BUSY", "users"), 120, pause=0.2)
        must(not site.is_front("users"), "it was switched under an open transaction")
        link.query("COMMIT")
    must(site.drover.finish(run)[0] == 0, "it did not go on")
    check_writers(site, {**base, "1": "9"})


def rehearsals_change_nothing(site):
    base = make_users(site)
    Writer(site, 1)
    site.drover.must(*site.distribute("users"), "--trial")
    site.check_tidy()
    site.drover.must(*site.distribute("users"))
    site.drover.must(*site.undistribute("users"), "--trial")
    must(site.is_front("users"), "the rehearsal gathered it")
    check_writers(site, base)


# --- guards -----------------------------------------------------------------------------------------

def attach_everything(site):
    """Returns the names of the obstacles."""
    site.ask("CREATE TABLE teams (id INT PRIMARY KEY)", "INSERT INTO teams VALUES (1)")
    make_users(site, ", team INT DEFAULT 1, email VARCHAR(40), CONSTRAINT one_email UNIQUE (email), "
               "CONSTRAINT in_team FOREIGN KEY (team) REFERENCES teams (id) ON DELETE CASCADE")
    site.ask("CREATE TABLE orders (id INT PRIMARY KEY, u BIGINT, "
             "CONSTRAINT of_user FOREIGN KEY (u) REFERENCES users (id))", "CREATE VIEW ids AS SELECT id FROM users")
    names = ["foreign-key:in_team", "foreign-key:of_user", "unique:one_email", "view:ids", "trigger:bump"]
    if site.kind == "mariadb":
        site.ask("SET NAMES latin1 COLLATE latin1_bin, sql_mode = ANSI",
                 "create trigger bump before insert on users for each row SET NEW.v = NEW.v + 98 + LENGTH('é')")
        return names
    site.ask("CREATE FUNCTION bump() RETURNS trigger LANGUAGE plpgsql AS "
             "$$BEGIN NEW.v = NEW.v + 100; RETURN NEW; END$$",
             "CREATE TRIGGER bump BEFORE INSERT ON users FOR EACH ROW EXECUTE FUNCTION bump()",
             "CREATE PUBLICATION feed FOR TABLE users", "ALTER TABLE users ENABLE ROW LEVEL SECURITY",
             "CREATE POLICY few ON users USING (id < 4)")
    return [*names, "publication:feed", "row-security"]


def obstacles_are_accepted_by_name(site):
    names = attach_everything(site)
    before = definition(site)
    for name in names:
        others = (other for other in names if other != name)
        site.drover.must(*site.distribute("users", *others), wanted=REFUSED, says=f"--accept {name}")
    site.check_tidy()
    op = kill_at(site, "fleet.plain.swap.done", *site.distribute("users", *names, hold="1h"))
    site.ask("INSERT INTO users (v) VALUES (1)", "INSERT INTO orders VALUES (1, 201)")
    must(site.ask("SELECT max(id) FROM ids") == [("201",)], "the view does not read the front")
    must(fails(site.ask, "INSERT INTO users (v) VALUES (0)"), "the check is gone")
    if site.kind == "postgres":
        must(site.ask("SELECT count(*) FROM users", is_admin=False) == [("3",)], "the policy is gone")
    site.drover.must(*rollback(op))
    must(definition(site) == before, f"differences: {set(definition(site)) ^ set(before)}")
    must(site.ask("SELECT v FROM users WHERE id = 201") == [("1",)], "the trigger fired on the way back")
    site.ask("INSERT INTO users (v) VALUES (1)")
    must(site.ask("SELECT v FROM users JOIN ids USING (id) WHERE id > 201") == [("101",)], "the trigger is not back")
    must(fails(site.ask, "INSERT INTO orders VALUES (2, 999)"), "the foreign key is not back")
    site.check_tidy()


def what_cannot_work_is_refused(site):
    tables = [("CREATE TABLE t (id INT)", "primary-key")]
    if site.kind == "postgres":
        keyed = "CREATE TABLE t (id INT PRIMARY KEY"
        tables += [(f"{keyed}) PARTITION BY RANGE (id)", "ordinary"),
                   (f"{keyed}); CREATE TABLE heir () INHERITS (t)", "inheritance"),
                   (f"{keyed}); CREATE MATERIALIZED VIEW m AS TABLE t", "view:m"),
                   (f"{keyed}); CREATE VIEW k AS SELECT 't_pkey'::regclass", "view k"),
                   (f"{keyed}, n INT CONSTRAINT late UNIQUE DEFERRABLE)", "constraint:late"),
                   (f"CREATE TYPE mood AS ENUM ('ok'); {keyed}, m mood)", "n1*mood")]
    else:
        tables += [("CREATE TABLE t (id INT PRIMARY KEY) ENGINE = MyISAM", "InnoDB")]
    site.drover.must(*site.distribute("t"), wanted=NOT_FOUND)
    site.drover.must(*site.undistribute("t"), wanted=NOT_FOUND)
    for statement, name in tables:
        site.ask(statement)
        site.drover.must(*site.distribute("t", name), wanted=REFUSED, says=name)
        site.ask("DROP TABLE t CASCADE")
    site.ask("CREATE TABLE t (id INT PRIMARY KEY)")
    if site.kind == "postgres":
        site.drover.must(*site.distribute("t")[:-2], wanted=REFUSED, says="--accept upserts")
    else:
        site.ask("SET GLOBAL spider_same_server_link = 0")
        code, out = site.drover.run(*site.distribute("t"))
        site.ask("SET GLOBAL spider_same_server_link = 1")
        must(code == REFUSED and "spider_same_server_link" in out, out)
    site.check_tidy()


def a_migration_during_the_copy_stops_it(site):
    base = make_users(site)
    op = kill_at(site, "fleet.plain.swap", *site.distribute("users"))
    site.ask("CREATE INDEX later ON users (twice)")
    site.drover.must("run", op, *YES, wanted=ROLLED_BACK)
    check_writers(site, base)
    site.check_tidy()


def a_duplicate_is_not_lost_on_the_way_back(site):
    make_users(site, ", email VARCHAR(40), CONSTRAINT one_email UNIQUE (email)")
    op = kill_at(site, "fleet.plain.swap.done", *site.distribute("users", "unique:one_email", hold="1h"))
    keys = [site.ask(f"SELECT min(id) FROM users_s{n}", database=f"n{n + 1}")[0][0] for n in (0, 1)]
    site.ask(f"UPDATE users SET email = 'same' WHERE id IN ({keys[0]}, {keys[1]})")
    run = site.drover.start(*rollback(op))
    site.until(lambda: site.drover.has_step_error(op, "BUSY", "unique"), 120, pause=0.2)
    site.ask(f"UPDATE users SET email = 'other' WHERE id = {keys[1]}")
    must(site.drover.finish(run)[0] == 0 and not site.is_front("users"), "the rollback did not go on")
    must(site.ask("SELECT count(*), count(email) FROM users") == [("150", "2")], "a row is lost")


# --- other shapes -----------------------------------------------------------------------------------

def a_table_in_a_schema_keeps_its_shape(site):
    """With the longest name, a composite key, and on PostgreSQL with shards in the application's database."""
    is_postgres = site.kind == "postgres"
    name = "Lines".ljust(63 if is_postgres else 64, "z")
    table, quoted = (f"sales.{name}", f'sales."{name}"') if is_postgres else (f"shop.{name}", f"shop.`{name}`")
    columns = f"code VARCHAR(9), n {'SERIAL' if is_postgres else 'INT'}, body TEXT, PRIMARY KEY (code, n)"
    site.ask(*["CREATE SCHEMA sales"] * is_postgres, f"CREATE TABLE {quoted} ({columns})",
             f"CREATE INDEX {'long_' * 12} ON {quoted} (n)",
             f"INSERT INTO {quoted} VALUES " + ", ".join(f"('é{n % 7}', {n}, 'it''s\t{n}')" for n in range(50)))
    before = definition(site, quoted), sorted(site.ask(f"SELECT * FROM {quoted}"))
    site.drover.must(*site.distribute(table, shards=3, nodes=("shop", "n1") if is_postgres else ("n1",)))
    must(len(site.ask(f"SELECT n FROM {quoted} WHERE code = 'é3'")) == 7, "rows are in the wrong shard")
    shard = site.drover.tables()[name]["shards"][0]["table"]
    wanted = {"postgres": "Linez_0b884fe8_s0", "mariadb": "Linez_989f3516_s0"}[site.kind]
    must(shard == wanted, f"the shard is called {shard}")
    site.drover.must("table", "reshard", name, "--shards", 2, "--grace-period", "0s", *PATIENT, *YES)
    site.drover.must(*site.undistribute(f"other.{name}"), wanted=NOT_FOUND)
    site.drover.must(*site.undistribute(table))
    after = definition(site, quoted), sorted(site.ask(f"SELECT * FROM {quoted}"))
    must(after == before, f"differences: {set(after[0]) ^ set(before[0])}")


def create_users(site, *options):
    number = {"postgres": "BIGSERIAL", "mariadb": "BIGINT AUTO_INCREMENT"}[site.kind]
    site.drover.must("table", "create", "users", "--columns", f"id {number} PRIMARY KEY, v INT", "--shards", 2,
                     *site.nodes(), *options, *YES)
    site.drover.must("table", "exec", "users", "--do", "CREATE INDEX {shard}_v ON {shard} (v)",
                     "--undo", "DROP INDEX {shard}_v", *YES)


def a_created_table_is_gathered(site):
    create_users(site, "--rf", 1, "--router", site.url("shop"), *ROUTER_ACCEPTED)
    site.ask("GRANT SELECT, INSERT, UPDATE, DELETE ON users TO drover")
    Writer(site, 1)
    check_writers(site, {})
    site.drover.must(*site.undistribute("users"))
    check_writers(site, {})
    must(site.kind != "postgres" or site.ask("SELECT 'users_v'::regclass, 'users_pkey'::regclass"), "no indexes")
    site.check_tidy()


def a_table_without_a_front_is_gathered(site):
    create_users(site, "--rf", 2)
    for node in ("n1", "n2"):  # where `table route` has these keys
        site.ask("INSERT INTO users_s0 VALUES (1, 1)", "GRANT SELECT ON users_s0 TO drover", database=node)
    site.drover.must(*site.undistribute("users"), wanted=REFUSED, says="--url")
    shard = site.drover.json("table", "route", "users", 1)[0]["table"]
    must(shard == "users_s0", f"the row belongs in {shard}")
    job = (*site.undistribute("users"), "--url", site.url("shop"))
    op = kill_at(site, "fleet.plain.swap.done", *job)
    must(fails(lambda: site.ask("DELETE FROM users_s0", database="n2")), "the shard still takes writes")
    site.drover.must("sql", "purge", "--table", "users", "--where", "id = 9", *YES, wanted=REFUSED, says="--url")
    site.ask("INSERT INTO users (v) VALUES (2)")
    site.drover.must(*rollback(op))
    site.ask("UPDATE users_s0 SET v = v", database="n1")
    site.drover.must(*job)
    must(site.ask("SELECT id, v FROM users ORDER BY id", is_admin=False) == [("1", "1"), ("2", "2")], "rows are lost")
    site.check_tidy()


def a_purge_is_rolled_back_into_what_the_table_is_then(site):
    def purge(where):
        site.drover.must("sql", "purge", "--url", site.url("shop"), "--table", "users", "--where", where, *YES)
        return site.drover.last_op()

    base = make_users(site)
    first = purge("id <= 60")
    site.drover.must(*site.distribute("users"))
    site.drover.must(*rollback(first))
    must(dict(site.ask("SELECT id, v FROM users")) == base, "the front lacks rows")
    second = purge("id > 100")
    must(len(site.ask("SELECT id FROM users")) == 100, "the front has other rows")
    site.drover.must(*site.undistribute("users"))
    site.drover.must(*rollback(second))
    must(dict(site.ask("SELECT id, v FROM users")) == base, "the table lacks rows")


def printed_lines_work_as_printed(site):
    def read():
        return site.is_front("users"), dict(site.ask("SELECT id, v FROM users"))

    make_users(site)
    data = site.drover.data
    follow_printed_undo(data, site.distribute("users"), read)
    follow_printed_lines("table.distribute", data, site.distribute("users"), read, can_undo=False)
    follow_printed_lines("table.node-failover", data, ("table", "node-failover", "n1", *YES), None, can_undo=False)
    follow_printed_undo(data, site.undistribute("users"), read)
    follow_printed_lines("table.undistribute", data, site.undistribute("users"), read, can_undo=False)


SHORT = (printed_lines_work_as_printed, a_purge_is_rolled_back_into_what_the_table_is_then,
         there_and_back_under_writers, obstacles_are_accepted_by_name, what_cannot_work_is_refused,
         a_table_in_a_schema_keeps_its_shape, *around.SHORT)
LONG = (kills_at_every_point, an_open_transaction_delays_the_switch, rehearsals_change_nothing,
        a_migration_during_the_copy_stops_it, a_duplicate_is_not_lost_on_the_way_back, a_created_table_is_gathered,
        a_table_without_a_front_is_gathered, apps.a_benchmark_keeps_its_balances, apps.django_keeps_working,
        *around.LONG)
# Without --long or an ENGINE, a case that fits both engines runs on one: these on MariaDB, the others on PostgreSQL.
ON_MARIADB = (a_purge_is_rolled_back_into_what_the_table_is_then, a_table_in_a_schema_keeps_its_shape,
              around.the_dump_is_the_same_afterwards, around.retired_tables_are_refused_with_the_live_name)


def kinds_of(case):
    if hasattr(case, "kinds"):
        return case.kinds
    if IS_LONG or NAMES:
        return "postgres", "mariadb"
    return ("mariadb",) if case in ON_MARIADB else ("postgres",)


def main():
    for kind in NAMES[:1] or ("postgres", "mariadb"):
        with tempfile.TemporaryDirectory(prefix="drover-distribute.") as top:
            server = start_server(kind, top)
            try:
                for case in SHORT + LONG * IS_LONG:
                    if kind in kinds_of(case) and is_chosen(case.__name__, NAMES[1:]):
                        attempt(f"{kind}: {case.__name__}", run_in, contextlib.closing(Site(BUILD, server, top)), case)
            finally:
                server.stop()
    return finish()


if __name__ == "__main__":
    sys.exit(main())
