#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan=^sqlite plain='^(?!sqlite)' long
"""The purge with children: test_sql_family.py BUILD [--long] [NAME...]

--long runs each case on every kind of database that it suits. It also prints the trees, draws more schemas, uses
smaller batches, and kills at the queue's fault points too. SEED=N repeats a random schema."""
import contextlib
import json
import os
import pathlib
import re
import signal
import sys
import time

import paths  # noqa: F401
import batches  # noqa: F401 (it registers its cases)
import rollbacks  # noqa: F401
import tenants  # noqa: F401
from checks import DENIED, GO_ON, LEFT, ROLLBACK, check_purged, check_restored, roll_back
from drawn import Drawn
from schema import Schema
from family_shop import CHILDREN, Application, Site, SqlError, create_shop, kind_of
from tcp_proxy import Rule, TcpProxy
from harness import (ALL, BLOCKED, DROVER, EARLY, INNODB, INPUT, IS_LONG, KILLED, NOT_FOUND, POOLS, REFUSED, SERVERS,
                     USAGE, ask, ask_json, case, run_cases, same, serving, start_over, until)


def follow_advice(site):
    """Creates the indexes that the plan asks for, and returns their tables."""
    tree = json.loads(site.purge(*LEFT, "--dry-run", "--json"))["layout"]["tree"]
    advised = [line for line in tree if "advice" in line]
    for line in advised:
        site.sql(line["advice"])
    return [line["table"] for line in advised]


def interrupt(site, *options):
    """Leaves an operation that has collected its keys and erased nothing."""
    site.purge(*options, code=KILLED, DROVER_FAULT="family.changed=kill")


# Without --long, SQLite takes every schema and the servers share them.
SCHEMAS_OF = {"mariadb": ("zabbix", "woocommerce", "cycle"), "mysql": ("magento", "cycle"),
              "pgbouncer-session": ("airflow", "odoo", "cycle")}


@case("sqlite", *SCHEMAS_OF, long=ALL + POOLS)
def test_schemas_end_as_after_plain_sql_and_come_back(site):
    for name, batch in dict(zabbix=50, woocommerce=9, magento=500, airflow=7, odoo=12, cycle=3).items():
        if not IS_LONG and name not in SCHEMAS_OF.get(site.kind, [name]):
            continue
        start_over(site)
        schema = Schema(name).load(site)
        if IS_LONG:
            print(site.purge(*schema.options, "--dry-run"))
        planned = dict.fromkeys(schema.deleted, 0)
        for line in json.loads(site.purge(*schema.options, "--dry-run", "--json"))["layout"]["tree"]:
            if line["action"] == "delete" and line["rows"]:
                planned[line["table"]] += line["rows"]
        same(planned, schema.deleted)
        site.purge(*schema.options, "--batch-max", str(batch if IS_LONG or name == "cycle" else 3 * batch))
        check_purged(site, schema)
        roll_back(site, schema.before)


def purge_drawn(site, schema):
    """Each direction is killed at a drawn batch, if it has that many."""
    def run_with_kill(*words):
        point = schema.random.choice(["family.changed", "family.committed", "archive.put.synced"])
        process = site.start(*words, DROVER_FAULT=f"{point}@{schema.random.randint(1, 8)}=kill")
        process.communicate(timeout=600)
        if process.returncode != 0:
            same(process.returncode, KILLED)
            site.drover(*words)

    run_with_kill("sql", "purge", "--url", site.url, "--yes", *schema.options, "--idempotency-key", "k")
    if not schema.deleted:
        return same(site.content(), schema.before)
    check_purged(site, schema)
    run_with_kill(*ROLLBACK)
    check_restored(site, schema.before)


@case("sqlite", "postgres", long=ALL)
def test_drawn_schemas_end_as_worked_out_and_come_back(site):
    first = int(os.environ.get("SEED", 0))
    for seed in range(first, first + (300 if IS_LONG else 4)):
        start_over(site)
        try:
            purge_drawn(site, Drawn(seed).load(site))
        except AssertionError as error:
            raise AssertionError(f"SEED={seed}") from error


def fault_prefixes(site):
    """How the names of the fault points begin that are tried on this site."""
    if IS_LONG:
        return ""
    return ("family.committed", "archive.put.synced") if site.server else ("family", "archive")


@case("sqlite", "mariadb", "pgbouncer-transaction", long=ALL + POOLS)
def test_kills_at_fault_points_change_nothing(site):
    schema = Schema("cycle").load(site)
    options = [*schema.options, "--batch-max", "40"]

    # An undisturbed purge and rollback show which fault points they pass.
    logs = [pathlib.Path(site.folder, name) for name in ("forward", "back")]
    site.purge(*options, DROVER_FAULT_LOG=str(logs[0]))
    site.drover(*ROLLBACK, DROVER_FAULT_LOG=str(logs[1]))
    forward, back = (set(log.read_text().split()) for log in logs)
    assert {"family.committed", "archive.put.synced"} <= forward & back

    # Each direction is killed at each of them, and goes on.
    for point in sorted(p for p in forward | back if p.startswith(fault_prefixes(site))):
        site.forget()
        is_put = point.startswith("archive.put")  # its first two passings write the keys
        if point in forward:
            site.purge(*options, "--idempotency-key", "k", code=KILLED, DROVER_FAULT=f"{point}@{1 + 3 * is_put}=kill")
        site.purge(*options, "--idempotency-key", "k")
        check_purged(site, schema)
        if point in back:
            nth = 2 if point.startswith("family") else 1  # the rows need at least two batches
            site.drover(*ROLLBACK, code=KILLED, DROVER_FAULT=f"{point}@{nth}=kill")
        roll_back(site, schema.before)

    # A killed purge can also be rolled back without going on.
    site.forget()
    site.purge(*options, code=KILLED, DROVER_FAULT="archive.put.synced@4=kill")
    roll_back(site, schema.before)


@case("sqlite", long=ALL)
def test_a_row_written_again_after_a_crash_costs_no_others(site):
    """The children have no key, so the parent is the only row that could show whether the batch was committed."""
    site.sql("CREATE TABLE users (id int PRIMARY KEY, has_left int);"
             "CREATE TABLE log (u int NOT NULL REFERENCES users (id));"
             "INSERT INTO users VALUES (1, 1), (2, 0), (3, 1); INSERT INTO log VALUES (1), (1), (2), (3)")
    before = site.content()
    site.purge(*LEFT, code=KILLED, DROVER_FAULT="family.committed=kill")
    site.insert("users", [(1, 1)])
    roll_back(site, before)


@case("mariadb", "postgres", long=SERVERS)
def test_a_lost_commit_is_counted_once(site):
    schema = Schema("cycle").load(site)
    proxy = TcpProxy(site.server.port)
    url = site.url_through(proxy)
    rules = [Rule("cut_after", rb"(?<!AUTO)COMMIT(?!T)") for _ in range(2)]
    proxy.set(rules[0])
    site.drover("sql", "purge", "--url", url, "--yes", *schema.options)
    check_purged(site, schema)
    proxy.set(rules[1])
    roll_back(site, schema.before)
    proxy.close()
    assert all(rule.done for rule in rules)


@case(*ALL)
def test_odd_values_rings_and_large_families_come_back(site):
    columns, values = {
        "mariadb": ("a float, b bit(9), c bigint unsigned, d text CHARSET latin1, e timestamp(6) DEFAULT now(6) "
                    "ON UPDATE now(6)", "0.1, 65, 18446744073709551615, concat('é', char(0 USING utf8mb4)), DEFAULT"),
        "postgres": ("a float4, b json, c int GENERATED ALWAYS AS IDENTITY, d bytea, e bool[]",
                     "'NaN', '{\"a\":  1}', DEFAULT, '\\x00ff', '{t,NULL}'"),
        "sqlite": ("a, b, c, d, e", "0.1 + 0.2, x'00ff', -9223372036854775808, 'a' || char(0) || 'b', 2.0"),
    }[site.dialect]
    site.sql("CREATE TABLE users (id int PRIMARY KEY, has_left int, friend int REFERENCES users (id));"
             f"CREATE TABLE log (u int NOT NULL REFERENCES users (id), {columns}, big text,"
             " g int GENERATED ALWAYS AS (u) "
             f"STORED); CREATE TABLE notes (id int PRIMARY KEY, u int REFERENCES users (id) ON DELETE SET NULL, "
             f"{columns}); INSERT INTO users VALUES (9, 0, NULL), (1, 1, 1), (2, 0, 1), (3, 0, 2), (4, 0, 3);"
             f"UPDATE users SET friend = 4 WHERE id = 1; INSERT INTO notes VALUES (1, 2, {values});"
             "INSERT INTO log (u, a, b, c, d, e, big) VALUES " + ",".join([f"(3, {values}, '{'x' * 9000}')"] * 7))
    before = site.content()
    site.purge(*LEFT, "--accept=deleted-children:users.friend", "--batch-max", "3", "--batch-bytes", "16KB",
               code=KILLED, DROVER_FAULT="archive.put.synced@4=kill")
    site.drover(*GO_ON)
    same((site.numbers("SELECT id FROM users"), site.report()["erased"]), ([9], 11))
    roll_back(site, before)


@case("mysql")
def test_a_part_of_a_table_without_a_key_is_archived_as_it_is_deleted(site):
    """The rows differ only in ways that MySQL's comparisons or its casts to text overlook."""
    site.sql("CREATE TABLE users (id int PRIMARY KEY, has_left int); INSERT INTO users VALUES (1, 1), (2, 0);"
             "CREATE TABLE log (u int NOT NULL REFERENCES users (id), t char(3), f float, j json, p point)")
    rows = [f"(1, {t}, {f}, '[1]', POINT(1, 2))" for t in ("'a'", "'A'", "''", "NULL") for f in (16777215, 16777214)]
    site.sql("INSERT INTO log VALUES (2, 'a', 0, NULL, NULL), " + ",".join(rows * 2))
    query = "SELECT u, hex(t), f * 1e0, j, ST_AsText(p) FROM log ORDER BY 1, 2, 3"
    before = site.sql(query)
    for fault in "", "family.other_rows=error,":
        site.forget()
        site.purge(*LEFT, "--batch-min", "5", "--batch-max", "5", code=KILLED,
                   DROVER_FAULT=f"{fault}family.committed@2=kill")
        same(len(site.sql(query)), 7)
        site.drover(*GO_ON)
        same(site.numbers("SELECT u FROM log"), [2])
        site.drover(*ROLLBACK)
        same(site.sql(query), before)


@case(*SERVERS)
def test_odd_keys_names_and_operators(site):
    if site.dialect == "postgres":
        site.sql("CREATE TYPE size AS ENUM ('2', '1')")
        table, size, doc, where = '"a.b?"', "size", "jsonb", "doc ? '_x'"
    else:
        table, size, doc, where = "`a.b?`", "enum('2', '1')", "text", r"doc LIKE '%\_x%'"
    site.sql(f"CREATE TABLE {table} (s {size}, b bit(2), doc {doc}, PRIMARY KEY (s, b));"
             f"CREATE TABLE log (n int, s {size}, b bit(2), FOREIGN KEY (s, b) REFERENCES {table} (s, b));"
             f"""INSERT INTO {table} VALUES ('1', b'01', '["_x"]'), ('2', b'01', '["ax"]'), ('2', b'10', '["_x"]');"""
             "INSERT INTO log VALUES (1, '1', b'01'), (2, '2', b'01'), (3, '2', b'10')")
    before = site.content()
    site.purge("--table", "a.b?", "--where", where, "--with-children", "--accept=deleted-children:log.s+b")
    same(site.numbers("SELECT n FROM log"), [2])
    roll_back(site, before)


@case("sqlite", "mysql", long=ALL)
def test_kept_and_referenced_rows_stay_whole(site):
    create_shop(site, 8)
    site.sql("CREATE TABLE invoices (o int REFERENCES orders (id)); INSERT INTO invoices VALUES (3)")
    same(json.loads(site.purge(*LEFT, "--skip-referenced", "--dry-run", "--json"))["layout"]["kept"], 1)
    interrupt(site, *LEFT, "--keep", "invoices")
    site.sql("INSERT INTO invoices VALUES (5); UPDATE users SET has_left = 0 WHERE id = 7;"
             "INSERT INTO users VALUES (9, 1, 'later')")
    site.drover(*GO_ON, code=BLOCKED)
    same(site.numbers("SELECT parent FROM addresses"), [2, 3, 4, 5, 6, 7, 8])
    wanted = dict(chosen=4, kept=1, remaining=1, no_longer_selected=1, selected_later=1, deleted=20, verified=False)
    assert wanted.items() <= site.report()["certificate"].items()
    site.drover("stop", "1", "--yes")
    site.purge(*LEFT[:-1], "--skip-referenced")
    same(site.numbers("SELECT id FROM users"), [2, 3, 4, 5, 6, 7, 8])


@case("sqlite", long=ALL)
def test_a_new_user_does_not_inherit_in_a_rollback(site):
    create_shop(site, 6)
    site.sql("CREATE UNIQUE INDEX one_note ON users (note)")
    note = site.sql("SELECT note FROM users WHERE id = 3")[0][0]
    site.purge(*LEFT, "--batch-max", "8")
    site.insert("users", [(1, 0, "somebody else"), (50, 0, note)])
    site.drover(*ROLLBACK, code=KILLED, DROVER_FAULT="family.committed@8=kill")
    site.drover(*ROLLBACK, code=KILLED, DROVER_FAULT="family.changed=kill")
    site.drover(*ROLLBACK, code=BLOCKED)
    same(site.numbers("SELECT DISTINCT parent FROM orders"), [2, 4, 5, 6])
    report = site.report()
    same((report["put_back"], report["conflicts"]), (20, 40))
    listed = report["conflict_list"]["first"]
    same(len({json.dumps(line) for line in listed}), 40)
    same(site.listed(), listed)
    same(sorted(line["key"]["id"] for line in listed if line["table"] == "users"), [1, 3])
    assert '{"id":3}' in site.drover("report", "1")


@case("mariadb", "postgres", long=SERVERS)
def test_a_ring_with_a_conflict_does_not_cost_the_others(site):
    site.sql("CREATE TABLE teams (id int PRIMARY KEY); INSERT INTO teams VALUES (1), (2);"
             "CREATE TABLE users (id int PRIMARY KEY, has_left int, mail int UNIQUE, team int REFERENCES teams (id), "
             "friend int REFERENCES users (id))")
    site.insert("users", [(n, int(n < 7), n, 1 + (n == 1), None) for n in range(1, 8)])
    site.sql("UPDATE users SET friend = 7 - id WHERE id < 7")
    site.purge(*LEFT)
    site.sql("DELETE FROM teams WHERE id = 2; UPDATE users SET mail = 2")
    site.drover(*ROLLBACK, code=BLOCKED)
    same((site.numbers("SELECT id FROM users"), site.counts()), ([3, 4, 7], (2, 2, 2, 0)))


@case("sqlite", "mariadb", "postgres", long=ALL)
def test_a_tenant_goes_and_others_stay(site):
    site.sql("CREATE TABLE projects (id int PRIMARY KEY, account int); CREATE TABLE audit (account int);"
             "CREATE TABLE tasks (id int PRIMARY KEY, account int, p int REFERENCES projects (id));"
             "CREATE TABLE files (id int PRIMARY KEY, t int NOT NULL REFERENCES tasks (id));"
             "INSERT INTO projects VALUES (1, 42), (2, 42), (3, 0); INSERT INTO audit VALUES (42), (42), (0);"
             "INSERT INTO tasks VALUES (1, 42, 1), (2, 0, 2), (3, 42, 3); INSERT INTO files VALUES (1, 1), (2, 2)")
    before = site.content()
    drop = ["tenant", "drop", "--url", site.url, "--yes", "--tenant"]
    site.drover(*drop[:-1], code=USAGE)
    site.drover(*drop, "", code=USAGE)
    site.drover(*drop, "account=", code=INPUT)
    site.drover(*drop, "account=x' OR ''='", code=INPUT if site.server else 0)
    site.drover(*drop, "account=42")
    same([site.numbers(f"SELECT * FROM {t}") for t in site.tables], [[2, 3], [0], [2], [2]])
    roll_back(site, before)


@case("sqlite", "mariadb", "postgres", long=ALL)
def test_a_collation_that_selects_other_spellings_is_warned_of(site):
    loose, exact = {"sqlite": ("NOCASE", "BINARY"), "postgres": ("loose", '"C"')}.get(
        site.kind, ("latin1_swedish_ci", "utf8mb4_bin"))
    if site.kind == "postgres":
        site.sql("CREATE COLLATION loose (provider = icu, locale = 'und-u-ks-level2', deterministic = false);"
                 "CREATE TYPE listed AS ENUM ('aB')")
    site.sql(f"CREATE TABLE t (id int PRIMARY KEY, a varchar(9) COLLATE {loose}, b varchar(9) COLLATE {exact}, "
             f"c {'listed' if site.kind == 'postgres' else 'varbinary(9)'}, at date);"
             "INSERT INTO t VALUES (1, 'aB', 'aB', 'aB', '2020-01-01')")
    for column in "abc":
        plans = (site.drover("tenant", "drop", "--url", site.url, "--dry-run", "--tenant", f"{column}=aB"),
                 site.purge("--table", "t", "--older-than", "1y", "--column", "at", "--age-per", column,
                            "--age-for", "aB=1d", "--allow-scan", "--dry-run"))
        same(["spellings" in plan for plan in plans], [column == "a"] * 2)


@case("sqlite")
def test_identical_rows_of_a_tenant_come_back_from_many_batches(site):
    site.sql("CREATE TABLE audit (account int)")
    site.insert("audit", [[42]] * 11 + [[0]])
    before = site.content()
    for more in {}, dict(code=KILLED, DROVER_FAULT="family.committed@2=kill"):
        site.forget()
        site.drover("tenant", "drop", "--url", site.url, "--yes", "--tenant", "account=42", "--batch-max", "3",
                    **more)
        site.drover(*ROLLBACK, code=KILLED, DROVER_FAULT="family.committed@1=kill")
        roll_back(site, before)


@case(*ALL)
def test_a_live_application_loses_nothing(site):
    create_shop(site, 200)
    with Application(site, 200) as application:
        site.purge(*LEFT, "--batch-max", "200", "--max-overrun", "100")
    print(f"{site.kind}: the application had {application}")
    # MySQL cannot switch lock waits off, so there the application may be chosen to end a deadlock.
    assert set(application.errors) <= {"foreign key", *(["deadlock"] if site.kind == "mysql" else [])}
    same(site.numbers("SELECT id FROM users WHERE has_left = 1"), [])
    for table, parent, _ in CHILDREN:
        same(site.numbers(f"SELECT id FROM {table} WHERE parent NOT IN (SELECT id FROM {parent})"), [])
    site.drover(*ROLLBACK)
    same(site.numbers("SELECT id FROM items WHERE note = 'new'"), application.orders)


@case("postgres")
def test_a_login_that_may_skip_the_servers_checks_leaves_no_orphan(site):
    def skipped(*options):
        seen = []

        class Watching(TcpProxy):
            def choose(self, data):
                seen.extend(re.findall(rb"session_replication_role = replica", data))
        proxy = Watching(site.server.port)
        site.forget()
        site.drover("sql", "purge", "--url", site.url_through(proxy), "--yes", "--irreversible", *LEFT, *options)
        proxy.close()
        return len(seen) > 0

    with site.may_skip_checks():
        create_shop(site, 200)
        with Application(site, 200):
            assert skipped("--batch-max", "200", "--max-overrun", "100")
        for table, parent, _ in CHILDREN:
            same(site.numbers(f"SELECT id FROM {table} WHERE parent NOT IN (SELECT id FROM {parent})"), [])
        site.sql("UPDATE users SET has_left = 1 WHERE id = 2; CREATE TRIGGER t BEFORE UPDATE ON items FOR EACH ROW "
                 "EXECUTE FUNCTION suppress_redundant_updates_trigger()")
        assert not skipped()


@case("mariadb", "postgres", long=SERVERS)
def test_a_locked_family_does_not_hold_up_the_others(site):
    create_shop(site, 200)
    other = site.connect()
    other.query("BEGIN; INSERT INTO orders VALUES (9999, 1, 'late'); UPDATE items SET note = 'x' WHERE id = 3")
    purge = site.start("sql", "purge", "--url", site.url, "--yes", *LEFT)
    try:
        until(lambda: purge.poll() is not None or site.numbers("SELECT id FROM users WHERE has_left = 1") == [1, 3])
    finally:
        other.query("COMMIT")
        site.finish(purge)
    same(site.report()["erased"], 2001)


@case(*INNODB)
def test_no_child_slips_in_by_a_unique_index(site):
    site.sql("CREATE TABLE users (id int PRIMARY KEY, has_left int, name int UNIQUE);"
             "CREATE TABLE posts (name int REFERENCES users (name) ON DELETE CASCADE);"
             "INSERT INTO users VALUES (1, 1, 7), (2, 0, 8)")
    proxy = TcpProxy(site.server.port)
    rule = Rule("delay", rb'DELETE FROM "drover"."users"')
    site.drover("sql", "purge", "--url", site.url_through(proxy), "--yes", *LEFT, code=KILLED,
                DROVER_FAULT="family.collected=kill")  # so that the rule misses the plan's rehearsal
    proxy.set(rule)
    purge = site.start(*GO_ON)
    try:
        until(lambda: rule.seen or purge.poll() is not None)
        site.insert("posts", [[7]])
        raise AssertionError("a child arrived after the children were archived")
    except SqlError as error:
        same(kind_of(error), "foreign key")
    finally:
        site.finish(purge)
        proxy.close()


@case(*INNODB)
def test_hidden_foreign_keys_never_cascade(site):
    create_shop(site, 4)
    site.as_root("CREATE DATABASE `se-cret`; CREATE TABLE `se-cret`.a (o int REFERENCES drover.orders (id));"
                 "CREATE TABLE `se-cret`.b (i int REFERENCES drover.items (id) ON DELETE CASCADE);"
                 "INSERT INTO `se-cret`.a VALUES (1); INSERT INTO `se-cret`.b VALUES (1)")
    before = site.content()

    # With PROCESS, drover sees the keys and names their tables.
    assert "se-cret." in site.purge(*LEFT, code=DENIED)

    # Without it, a hidden key that cascades refuses the purge.
    site.as_root("REVOKE PROCESS ON *.* FROM drover")
    if site.kind == "mysql":  # it lists its foreign keys to every user
        assert "se-cret." in site.purge(*LEFT, code=DENIED)
        return same(site.content(), before)
    assert "PROCESS" in site.purge(*LEFT, code=REFUSED)

    # One that restricts blocks it.
    site.as_root("DROP TABLE `se-cret`.b")
    site.purge(*LEFT, code=BLOCKED)
    same(site.content(), before)

    # With no hidden key, the purge does not need PROCESS.
    site.as_root("DROP TABLE `se-cret`.a")
    site.forget()
    site.purge(*LEFT)
    same(site.numbers("SELECT id FROM users"), [2, 4])
    roll_back(site, before)


@case(*INNODB)
def test_a_user_who_sees_all_foreign_keys_is_not_warned_and_may_run_triggers(site):
    create_shop(site, 4)
    site.sql("CREATE TRIGGER touch BEFORE INSERT ON items FOR EACH ROW SET NEW.note = NEW.note")
    before = site.content()
    plan = json.loads(site.purge(*LEFT, "--allow-triggers", "--dry-run", "--json"))
    assert "PROCESS" not in json.dumps([plan["scope"], plan["warnings"]]), plan
    site.purge(*LEFT, "--allow-triggers")
    assert site.report()["erased"] == 40 and "not_checked" not in site.report()["certificate"]
    roll_back(site, before)


@case(*INNODB)
def test_hidden_columns_and_ignored_indexes_are_named(site):
    create_shop(site, 4)
    ignored = "INVISIBLE" if site.kind == "mysql" else "IGNORED"
    site.sql(f"ALTER TABLE items ALTER INDEX parent {ignored}")
    same(follow_advice(site), ["items"])
    site.as_root("CREATE DATABASE crm; CREATE TABLE crm.cards (u int PRIMARY KEY, number int);"
                 "GRANT DELETE, SELECT (u) ON crm.cards TO drover")
    assert "crm.cards" in site.purge(*LEFT, "--relation", "crm.cards.u=users", code=DENIED)
    site.sql("CREATE UNIQUE INDEX note ON users (note); CREATE TABLE posts (note varchar(40) REFERENCES users (note));"
             f"ALTER TABLE users ALTER INDEX note {ignored}")
    site.purge(*LEFT, code=REFUSED)


@case(*SERVERS)
def test_a_foreign_key_added_between_batches_costs_no_row(site):
    """The key is added after the worker has read the catalog, just before it begins its transaction."""
    create_shop(site, 4)

    class Migrating(TcpProxy):
        def choose(self, data):
            if re.search(rb"SET (innodb_lock_wait_timeout = 1|lock_timeout = 500)\b", data) and "x" not in site.tables:
                site.sql("CREATE TABLE x (i int REFERENCES items (id) ON DELETE CASCADE); INSERT INTO x VALUES (1)")
    proxy = Migrating(site.server.port)
    errors = site.drover("sql", "purge", "--url", site.url_through(proxy), "--yes", *LEFT, code=BLOCKED)
    proxy.close()
    assert " in_ms=" in errors  # a retry: noticed by the batch, not by reading the catalog
    same((site.numbers("SELECT i FROM x"), site.numbers("SELECT id FROM users")), ([1], [1, 2, 3, 4]))


@case(*SERVERS)
def test_links_cross_schemas_but_not_tenants(site):
    if site.dialect == "mariadb":
        site.as_root("GRANT ALL ON billing.* TO drover")
    site.sql("CREATE SCHEMA billing; CREATE TABLE users (id int PRIMARY KEY, account int);"
             "CREATE TABLE billing.users (id int PRIMARY KEY, account int, "
             f"u int NOT NULL REFERENCES {site.database}.users (id));"
             "CREATE TABLE cards (b int REFERENCES billing.users (id) ON DELETE CASCADE);"
             "CREATE TABLE billing.log (b int); INSERT INTO users VALUES (1, 42), (2, 42), (3, 0);"
             "INSERT INTO billing.users VALUES (4, 42, 1), (5, 0, 2), (6, 0, 3);"
             "INSERT INTO cards VALUES (4), (5); INSERT INTO billing.log VALUES (4), (6)")
    before = site.content()
    site.drover("tenant", "drop", "--url", site.url, "--database", site.database, "--yes",
                "--tenant", "account=42", "--relation", "billing.log.b=billing.users")
    same([site.numbers(f"SELECT * FROM {t}") for t in site.tables], [[2, 3], [5, 6], [5], [6]])
    roll_back(site, before)
    site.sql("DROP TABLE cards, billing.users")


@case("mariadb", long=INNODB)
def test_a_table_that_loses_its_transactions_between_two_batches_loses_no_row(site):
    site.sql("CREATE TABLE users (id int PRIMARY KEY, has_left int); CREATE TABLE notes (id int PRIMARY KEY, u int)")
    site.insert("users", [(n, 1) for n in range(20)] + [(n, 0) for n in range(20, 60)])
    site.insert("notes", [(n, n) for n in range(60)])
    before = site.content()
    purge = site.start("sql", "purge", "--url", site.url, "--yes", *LEFT, "--relation", "notes.u=users",
                       "--batch-max", "5", DROVER_FAULT="family.committed=stop")
    assert os.WIFSTOPPED(os.waitpid(purge.pid, os.WUNTRACED)[1])
    site.sql("ALTER TABLE notes ENGINE=MyISAM")
    notes = site.numbers("SELECT id FROM notes")
    assert 40 < len(notes) < 60
    purge.send_signal(signal.SIGCONT)
    site.finish(purge, BLOCKED)
    same(site.numbers("SELECT id FROM notes"), notes)
    site.sql("ALTER TABLE notes ENGINE=InnoDB")
    site.drover("quarantine", "retry", "1")
    site.drover(*GO_ON)
    same(len(site.numbers("SELECT id FROM notes")), 40)
    roll_back(site, before)


@case("mariadb", long=INNODB)
def test_a_rehearsal_deletes_nothing_from_a_table_that_has_just_lost_its_transactions(site):
    site.sql("CREATE TABLE users (id int PRIMARY KEY, has_left int); CREATE TABLE notes (id int PRIMARY KEY, u int);"
             "INSERT INTO users VALUES (1, 1), (2, 0), (3, 0); INSERT INTO notes VALUES (1, 1), (2, 2), (3, 3)")

    class Altering(TcpProxy):
        has_altered = has_deleted = False

        def choose(self, data):
            self.has_deleted |= b"DELETE " in data and b"notes" in data
            if b"FOR UPDATE" in data and not self.has_altered:
                site.sql("ALTER TABLE notes ENGINE=MyISAM")
                self.has_altered = True

    with contextlib.closing(Altering(site.server.port)) as proxy:
        site.drover("sql", "purge", "--url", site.url_through(proxy), *LEFT, "--relation", "notes.u=users", "--dry-run")
    assert proxy.has_altered and not proxy.has_deleted


@case("sqlite", long=ALL)
def test_late_orphans_go_at_every_level_and_no_new_row_inherits_them(site):
    site.sql("CREATE TABLE users (id int PRIMARY KEY, has_left int); CREATE TABLE orders (id int PRIMARY KEY, u int);"
             "CREATE TABLE items (id int PRIMARY KEY, o int); CREATE TABLE tags (i int); CREATE TABLE claims (i int);"
             "INSERT INTO users VALUES (1, 1), (2, 0);"
             "INSERT INTO orders VALUES (1, 1), (2, 2), (3, 1), (4, 1), (5, 1)")
    relations = [f"--relation={r}" for r in ("orders.u=users", "items.o=orders", "tags.i=items", "claims.i=items")]
    site.purge(*LEFT, *relations, "--keep", "claims", "--batch-max", "5", "--max-overrun", "1000", code=KILLED,
               DROVER_FAULT="family.committed=kill")

    # Children of deleted orders arrive, and order 3 gets a new owner.
    site.insert("items", [(1, 1), (2, 2), (3, 3), (4, 4), (5, 5), (9, 99)])
    site.insert("tags", [[1]] * 7)  # more than a batch
    site.sql("INSERT INTO orders VALUES (3, 2); INSERT INTO claims VALUES (4)")
    site.drover(*GO_ON, code=KILLED, DROVER_FAULT="family.committed@2=kill")
    site.drover(*GO_ON, code=BLOCKED)
    same((site.numbers("SELECT id FROM items"), site.numbers("SELECT i FROM tags")), ([2, 3, 4, 9], []))
    assert dict(deleted=14, orphans=1, verified=False).items() <= site.report()["certificate"].items()

    # The rollback gives the new owner of order 5 no item.
    site.sql("INSERT INTO orders VALUES (5, 2)")
    site.drover(*ROLLBACK, code=BLOCKED)
    same((site.numbers("SELECT id FROM items"), site.numbers("SELECT i FROM tags")), ([1, 2, 3, 4, 9], [1] * 7))
    same([(line["table"], line["key"]["id"]) for line in site.report()["conflict_list"]["first"]],
         [("items", 5), ("orders", 3), ("orders", 5)])


@case(*ALL)
def test_changed_definitions_are_noticed(site):
    create_shop(site, 4)
    interrupt(site, *LEFT)
    site.sql("ALTER TABLE items ADD size int; UPDATE items SET size = id")
    before = site.content()
    site.db.query(*site.statements("CREATE TABLE extra (u int REFERENCES users (id) ON DELETE CASCADE)"))
    site.drover(*GO_ON, code=BLOCKED)
    site.sql("DROP TABLE extra")
    site.drover("quarantine", "retry", "1")
    site.drover(*GO_ON)
    same(site.report()["erased"], 40)
    roll_back(site, before)


@case(*ALL)
def test_the_expression_has_its_zone_and_late_orphans_go(site):
    now = "datetime('now', 'localtime')" if site.kind == "sqlite" else "now()"
    hours = [time.strftime("%F %T", time.gmtime(time.time() + 3600 * h)) for h in (4, 6)]
    site.sql(f"CREATE TABLE users (id int PRIMARY KEY, due {'datetime' if site.dialect == 'mariadb' else 'timestamp'});"
             "CREATE TABLE events (u int); INSERT INTO events VALUES (1), (2), (3)")
    site.insert("users", enumerate(hours, 1))
    site.purge("--table", "users", "--where", f"due < {now}", "--where-timezone", "+05:00", "--with-children",
               "--relation", "events.u=users", "--irreversible", code=KILLED, DROVER_FAULT="family.committed=kill")
    site.insert("events", [[1]])
    site.drover(*GO_ON)
    same((site.numbers("SELECT u FROM events"), site.report()["certificate"]["deleted"]), ([2, 3], 3))
    same(os.listdir(f"{site.data}/archive"), [])


def check_set_default(site):
    site.sql("CREATE TABLE posts (id int PRIMARY KEY, u int DEFAULT 2 REFERENCES users ON DELETE SET DEFAULT);"
             "INSERT INTO posts VALUES (1, 1), (2, 4)")
    before = site.content()
    site.purge(*LEFT, "--batch-max", "15")
    same(site.numbers("SELECT u FROM posts"), [2, 4])
    roll_back(site, before)


@case("postgres")
def test_a_partitioned_child_in_another_schema_gets_an_index_and_comes_back(site):
    create_shop(site, 4)
    site.sql("CREATE SCHEMA other; CREATE TABLE other.log (u int NOT NULL REFERENCES users) PARTITION BY LIST (u);"
             "CREATE TABLE other.a PARTITION OF other.log FOR VALUES IN (1);"
             "CREATE TABLE other.b PARTITION OF other.log DEFAULT;"
             "INSERT INTO other.log SELECT n % 2 + 1 FROM generate_series(1, 40) n")
    same(follow_advice(site), ["other.log"])
    same(follow_advice(site), [])
    check_set_default(site)
    same(site.numbers("SELECT u FROM other.log"), [1] * 20 + [2] * 20)


@case("sqlite")
def test_a_reference_that_is_set_to_its_default_comes_back(site):
    create_shop(site, 4)
    check_set_default(site)


@case("sqlite")
def test_a_purge_runs_again_after_a_partial_rollback(site):
    schema = Schema("cycle").load(site)
    site.purge(*schema.options)
    site.drover(*ROLLBACK, "--to-step", "1")
    same(site.content(), schema.before)
    site.drover(*GO_ON)
    same(site.content(), schema.after)
    site.drover("archive", "verify", "1")
    roll_back(site, schema.before)


@case("sqlite")
def test_a_plan_advises_the_index_that_a_child_lacks(site):
    create_shop(site, 4)
    site.sql("DROP INDEX items_parent")
    assert 'CREATE INDEX "items_parent" ON "items" ("parent")' in site.purge(*LEFT, "--dry-run")


@case("sqlite")
def test_wrong_options_are_refused(site):
    create_shop(site, 4)
    site.purge(*LEFT, "--keep", "invoces", code=NOT_FOUND)
    site.purge(*LEFT, "--relation", "items.nothing=users", code=NOT_FOUND)
    site.purge(*LEFT[:-1], "--keep", "orders", code=USAGE)


@case("sqlite")
def test_a_selection_of_too_many_rows_is_refused(site):
    create_shop(site, 4)
    site.sql("DROP INDEX items_parent")  # children count also without an index
    site.purge(*LEFT, "--max-items", "39", code=REFUSED)
    site.purge("--table", "users", "--where", "id > 0", "--with-children", code=REFUSED)


DESKS = "CREATE TABLE desks (id int PRIMARY KEY, u int UNIQUE REFERENCES users ON DELETE SET NULL);"
TRIGGER_ON_ITEMS = "CREATE TRIGGER t AFTER DELETE ON items BEGIN SELECT 1; END"


@case("sqlite")
def test_a_cleared_reference_that_would_cascade_is_refused(site):
    create_shop(site, 4)
    site.sql(DESKS + "CREATE TABLE chairs (u int REFERENCES desks (u) ON UPDATE CASCADE)")
    site.purge(*LEFT, code=REFUSED)


@case("sqlite")
def test_a_protected_child_is_refused(site):
    create_shop(site, 4)
    site.purge(*LEFT, "--dry-run")
    pathlib.Path(site.data).mkdir(mode=0o700, exist_ok=True)
    pathlib.Path(site.data, "drover.json").write_text('{"protect": ["items"]}')
    site.purge(*LEFT, code=REFUSED)


@case("sqlite")
def test_a_childs_trigger_must_be_allowed(site):
    create_shop(site, 4)
    site.db.query(TRIGGER_ON_ITEMS)
    site.purge(*LEFT, code=REFUSED)


@case("sqlite")
def test_a_child_that_arrives_after_the_plan_does_not_pass_the_limit(site):
    create_shop(site, 4)
    site.sql(DESKS + "DROP INDEX items_parent")
    site.db.query(TRIGGER_ON_ITEMS)
    interrupt(site, *LEFT, "--allow-triggers", "--max-items", "40")
    site.insert("sessions", [(99, 1, "one too many")])
    site.drover(*GO_ON, code=EARLY)
    same(site.report()["erased"], 40)


LATEST = "--accept=deleted-children:pages.latest"


def create_wiki(site):
    """User 1 wrote the latest revision of user 2's page. User 3 has only a revision, and a cascading tag."""
    site.sql("""CREATE TABLE users (id int PRIMARY KEY);
        CREATE TABLE revisions (id int PRIMARY KEY, author int NOT NULL REFERENCES users (id));
        CREATE TABLE pages (id int PRIMARY KEY, owner int REFERENCES users (id), latest int REFERENCES revisions (id));
        CREATE TABLE tags (id int PRIMARY KEY, page int NOT NULL REFERENCES pages (id),
                           maker int REFERENCES users (id) ON DELETE CASCADE);
        INSERT INTO users VALUES (1), (2), (3);
        INSERT INTO revisions VALUES (1, 1), (3, 3);
        INSERT INTO pages VALUES (1, 2, 1), (2, 2, NULL);
        INSERT INTO tags VALUES (1, 1, 2), (2, 2, 1), (3, 2, 3)""")


def plan_of_user(site, user, *options):
    return json.loads(site.purge("--table", "users", "--where", f"id = {user}", "--with-children", *options,
                                 "--dry-run", "--json"))


def decisions(site, *words):
    """The columns whose rows a purge asks about."""
    process = site.start("sql", "purge", "--url", site.url, *words, "--dry-run", "--json")
    errors = process.communicate(timeout=600)[1]
    refusals = json.loads(errors.splitlines()[-1])["error"]["refusals"] if process.returncode else []
    return [each["accept"].removeprefix("deleted-children:") for each in refusals if each["accept"]]


@case("sqlite", "postgres", "mariadb", long=ALL)
def test_rows_on_a_nullable_key_need_a_decision(site):
    def asked(user, *options):
        return decisions(site, "--table", "users", "--where", f"id = {user}", "--with-children", *options)

    create_wiki(site)
    same(asked(1), ["pages.latest"])
    same(asked(2), ["pages.owner"])
    same(asked(3), [])
    for option in ("--keep=pages", "--relation=pages.latest=revisions", "--set-null=pages.latest", LATEST):
        same(asked(1, option), [])
    before = site.content()
    said = site.purge("--table", "users", "--where", "id = 1", "--with-children", code=REFUSED)
    assert "deleted-children:pages.latest" in said and "--set-null pages.latest" in said, said
    site.drover("sql", "run", "--url", site.url, "DELETE FROM users WHERE id = 1", "--with-children", "--yes",
                code=REFUSED)
    same(site.content(), before)
    site.purge("--table", "users", "--where", "id = 1", "--with-children", LATEST)
    same(site.numbers("SELECT id FROM pages"), [2])
    roll_back(site, before)


def create_desk(site, users=12):
    """Those who have left invited each other, and their tickets are assigned to the next of them."""
    site.sql("CREATE TABLE users (id int PRIMARY KEY, has_left int, inviter int REFERENCES users (id));"
             "CREATE TABLE boards (id int PRIMARY KEY, owner int NOT NULL REFERENCES users (id));"
             "CREATE TABLE tickets (id int PRIMARY KEY, board int NOT NULL REFERENCES boards (id),"
             " assignee int REFERENCES users (id))")
    site.insert("users", [(n, 1, n - 1 if n % 3 > 1 else None) for n in range(1, users + 1)] + [(0, 0, None)])
    site.insert("boards", [(n, n) for n in range(users + 1)])
    site.insert("tickets", [(n, n, n % users + 1) for n in range(1, users + 1)])


@case("sqlite", "postgres", "mariadb", long=ALL)
def test_rows_that_go_anyway_need_no_decision(site):
    create_desk(site)
    before = site.content()
    for batch in "3", "500":
        site.forget()
        site.purge(*LEFT, "--batch-max", batch)
        same([site.numbers(f"SELECT id FROM {table}") for table in site.tables], [[0], [0], []])
        roll_back(site, before)
    site.sql("UPDATE users SET inviter = 5 WHERE id = 0")
    same(decisions(site, *LEFT), ["users.inviter"])


@case("sqlite")
def test_rows_that_another_slice_of_a_list_selects_go_too(site):
    create_desk(site, 3000)
    site.sql("CREATE INDEX a ON users (inviter); CREATE INDEX b ON boards (owner); CREATE INDEX c ON tickets (board);"
             "CREATE INDEX d ON tickets (assignee); UPDATE users SET inviter = 1 WHERE id = 3000")
    keys = pathlib.Path(site.folder, "keys")
    keys.write_text("".join(f"{n}\n" for n in range(1, 3001)))
    site.purge("--table", "users", "--keys-from", str(keys), "--with-children")
    same(site.numbers("SELECT id FROM users"), [0])


@case("sqlite", "postgres", "mariadb", long=ALL)
def test_rows_that_come_to_a_nullable_key_during_the_run_stay(site):
    create_desk(site)
    interrupt(site, *LEFT, "--batch-max", "3")
    site.sql("INSERT INTO users VALUES (50, 0, 3); INSERT INTO tickets VALUES (50, 0, 9)")
    site.drover(*GO_ON, code=BLOCKED)
    same(site.numbers("SELECT id FROM users"), [0, 3, 9, 50])
    same(site.numbers("SELECT id FROM tickets WHERE board = 0"), [50])
    same(sorted(decisions(site, *LEFT)), ["tickets.assignee", "users.inviter"])


@case("sqlite", long=("sqlite", "postgres"))
def test_a_relation_that_sets_null_keeps_the_rows_without_a_decision(site):
    create_wiki(site)
    job = pathlib.Path(site.folder, "job.json")
    job.write_text(json.dumps({"kind": "sql.purge-family", "store": site.url, "table": "users", "where": "id = 1",
                               "relations": [dict(table="pages", column="latest", of="revisions",
                                                  on_delete="set null")]}))
    site.drover("run", str(job), "--yes")
    same(site.numbers("SELECT id FROM pages WHERE latest IS NULL"), [1, 2])


@case("sqlite")
def test_a_table_that_two_keys_reach_is_counted_once_and_under_the_key_with_rows(site):
    create_wiki(site)
    plan = plan_of_user(site, 1, LATEST)
    above = {}
    for line in plan["layout"]["tree"]:
        above[line["depth"]] = line
        assert not line["rows"] or not line["depth"] or above[line["depth"] - 1]["rows"], line
    rows, = (line["text"] for line in plan["scope"] if line["label"] == "rows")
    same(sorted(rows.split(", ")), ["1 of pages", "1 of revisions", "1 of users", "2 of tags"])


@case("sqlite")
def test_a_daemon_serves_the_certificate_that_it_has_saved(site):
    create_shop(site, 4)
    with serving("--data", site.data, "--no-catalog") as daemon:
        site.purge(*LEFT, "--server", daemon.url, "--note", "<script>")
        same(ask_json(daemon.port, "/operations/1/certificate")["deleted"], 40)
        page = ask(daemon.port, "GET", "/operations/1/certificate?format=html")[1]
    assert "<td>items</td><td>18</td>" in page and "<script>" not in page
    same(pathlib.Path(site.data, "certificates", "op-1.html").read_text(), page)


def open_site(kind, folder):
    return Site(DROVER, kind, folder)


sys.exit(run_cases(open_site))
