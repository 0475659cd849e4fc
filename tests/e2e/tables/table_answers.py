# SPDX-License-Identifier: Apache-2.0
"""Cases of test_table_lifecycle.py: a front answers as a plain table would, or drover refuses what leads there."""
import concurrent.futures
import contextlib
import os
import re
import subprocess
import threading

from table_apps import admin_url, start_gateway
from table_live import ask
from table_standby import postgres_program
from table_steps import YES, fails
from sql_wire import SqlError
import column_types
from harness import REFUSED, ROLLED_BACK, ROUTER_ACCEPTED, UNHEALTHY, must, run_drover

SERIAL = {"postgres": "id BIGSERIAL PRIMARY KEY, n INT", "mariadb": "id BIGINT AUTO_INCREMENT PRIMARY KEY, n INT"}
ROWS = {"postgres": "generate_series(1, %d) seq", "mariadb": "seq_1_to_%d"}
SPIDER_LACKS = ("float", "bit", "geometry", "point", "polygon", "multipoint")


class Fronts:
    """A case with the fronts f1 and f2."""

    def __init__(self, case, gateway):
        self.case, self.gateway, self.kind, self.must = case, gateway, case.kind, case.drover.must

    def ask(self, query, front="f1"):
        return ask(self.gateway, front, query)

    def value(self, query, front="f1"):
        return self.ask(query, front)[0][0]

    def connect(self):
        return contextlib.closing(self.gateway.connect("f1", is_admin=True))

    def option(self, front):
        return "--router", f"{front}={admin_url(self.gateway, front)}", *ROUTER_ACCEPTED

    def create(self, table, columns, shards=2, front="f1", nodes=(1, 2), **expected):
        args = self.case.create_args(shards, 1, nodes, *self.option(front), table=table)
        args[args.index("--columns") + 1] = columns
        return self.must(*args, **expected)

    def change(self, table, statement, *more, **expected):
        self.must("table", "exec", table, "--do", statement, "--undo", "SELECT 1 FROM {shard}", *more, *YES,
                  "--accept", f"lost-values:{table}", **expected)

    def rebalance(self, table, *more, **expected):
        self.must("table", "rebalance", table, "--grace-period", "0s", *more, *YES, **expected)

    def move(self, table):
        nodes = self.case.nodes.all
        self.rebalance(table, "--add", nodes[2].option, "--remove", nodes[0].name, "--remove", nodes[1].name)

    def fill(self, table, rows):
        self.ask(f"INSERT INTO {table} (n) SELECT seq FROM {ROWS[self.kind] % rows}")


def every_type_comes_back(f):
    columns = column_types.columns_of(f.kind)
    if f.kind == "postgres":
        for database in (f, *f.case.nodes.all[:2]):
            database.ask(column_types.POSTGRES_SETUP)
        refused = ["id mood PRIMARY KEY", "id mood[] PRIMARY KEY", "id INT PRIMARY KEY, c regclass"]
        f.create("loose", "id INT PRIMARY KEY, c INT UNIQUE")  # Spider refuses this; here it is a warning
    else:
        lacking = [c for c in columns if c.declared.startswith(SPIDER_LACKS)]
        columns = [c for c in columns if c not in lacking and c.parquet != column_types.BAD_TEXT]
        refused = [f"id INT PRIMARY KEY, c {declared}"
                   for declared in (*(c.declared for c in lacking), "TEXT COMPRESSED", "INT UNIQUE")]
    for definition in refused:
        f.create("typed", definition, wanted=REFUSED)
    definition = "id INT PRIMARY KEY, " + ", ".join(f"{c.name} {c.declared}" for c in columns) + ", n INT"
    f.create("typed", definition)
    f.ask(f"CREATE TABLE plain ({definition})")
    session = column_types.SESSION[f.kind] + ("SET NAMES utf8mb4;" if f.kind == "mariadb" else "")
    shown = ", ".join(f"HEX(CONCAT({c.name}))" if f.kind == "mariadb" else c.name for c in columns)
    seen = []
    for table in ("plain", "typed"):
        for i in range(max(len(c.literals) for c in columns) + 1):
            values = ", ".join(c.literals[i] if i < len(c.literals) else "NULL" for c in columns)
            f.ask(f"{session} INSERT INTO {table} VALUES ({i}, {values}, 0)")
        each_read = ", ".join(f"{c.name} = {c.name}" for c in columns)
        f.ask(f"{session} UPDATE {table} SET n = id + 1, {each_read}")
        seen.append(f.ask(f"{session} SELECT {shown}, n FROM {table} ORDER BY id"))
    wrong = {c.declared for one, two in zip(*seen) for c, a, b in zip(columns, one, two) if a != b}
    must(seen[0] == seen[1] and len(seen[0]) > 1, f"changed on the way: {wrong}")


def the_key_keeps_its_hash(f):
    f.create("logins", "name VARCHAR(40), n INT, CONSTRAINT logins_pkey PRIMARY KEY (name)", shards=3)
    f.ask(f"INSERT INTO logins SELECT CONCAT('user', seq), seq FROM {ROWS[f.kind] % 30}")
    refused = {"postgres": ["ALTER TABLE {shard} ALTER name TYPE TEXT COLLATE \"C\"",
                            "ALTER TABLE {shard} ALTER name TYPE VARCHAR(40) USING upper(name)",
                            "ALTER TABLE {shard} ADD c SERIAL"],
               "mariadb": ["ALTER TABLE {shard} CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_unicode_ci",
                           "ALTER TABLE `{shard}` MODIFY name VARBINARY(40)", "ALTER TABLE {shard} ADD c FLOAT"]}
    for statement in (*refused[f.kind], "ALTER TABLE {shard} RENAME TO other",
                      "UPDATE {shard} SET n = 0, name = CONCAT(name, 'x')", "INSERT INTO {shard} VALUES ('x', 1)"):
        f.change("logins", statement, "--on-routers", "never", wanted=REFUSED)
    f.change("logins", "CREATE UNIQUE INDEX {shard}_n ON {shard} (n)", wanted=REFUSED)
    f.change("logins", "UPDATE {shard} SET n = LENGTH(name) WHERE name = 'user1'", "--on-routers", "never")
    f.change("logins", {"postgres": "ALTER TABLE {shard} ALTER n TYPE TEXT USING n::text",
                        "mariadb": "ALTER TABLE {shard} MODIFY name VARCHAR(400)"}[f.kind])
    if f.kind == "mariadb":
        block = "BEGIN NOT ATOMIC ALTER TABLE {shard} CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_%s; END"
        default = f.value("SELECT @@collation_database").removeprefix("utf8mb4_")
        f.must("table", "exec", "logins", "--do", block % "bin", "--undo", block % default, "--on-routers", "last",
               "--accept", "lost-values:logins",
               *YES, wanted=ROLLED_BACK)
    f.change("logins", "ALTER TABLE {shard} ADD twice INT GENERATED ALWAYS AS (LENGTH(name) * 2) STORED")
    f.ask("INSERT INTO logins (name) VALUES ('new')")
    must(f.value("SELECT twice FROM logins WHERE name = 'new'") == "6", "the generated column is wrong")
    found = f.ask(";".join(f"SELECT n FROM logins WHERE name = 'user{i}'" for i in range(1, 31)))
    must(len(found) == 30, "rows are no longer found by their keys")

    first, second = f.case.nodes.all[:2]
    stray = first.ask("SELECT min(name) FROM logins_s0")[0][0]
    first.ask(f"DELETE FROM logins_s0 WHERE name = '{stray}'")
    second.ask(f"INSERT INTO logins_s1 (name, n) VALUES ('{stray}', 0)")
    f.rebalance("logins", *f.option("f2"), wanted=ROLLED_BACK, says="logins_s1")
    second.ask(f"DELETE FROM logins_s1 WHERE name = '{stray}'")
    f.rebalance("logins", *f.option("f2"))


def other_collations_are_refused(f):
    if f.kind == "postgres":
        f.ask("CREATE DATABASE icu TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'en'")
        f.create("words", "id INT PRIMARY KEY, word TEXT", front="icu", wanted=ROLLED_BACK, says="column word")
        node = f"icu={admin_url(f.gateway, 'icu')}"
        f.rebalance("logins", "--add", node, wanted=ROLLED_BACK, says="column name")
        return
    node = f.case.nodes.all[1]
    node.ask("ALTER DATABASE COLLATE utf8mb4_bin")
    try:
        f.create("words", "word VARCHAR(9) PRIMARY KEY", wanted=ROLLED_BACK, says="column word")
    finally:
        node.ask("ALTER DATABASE COLLATE utf8mb4_general_ci")


def a_migration_is_noticed(f):
    f.create("users", SERIAL[f.kind])
    if f.kind == "mariadb":
        f.must("health", says="spider_direct_order_limit")
        f.ask("SET GLOBAL spider_direct_order_limit = 0")
    migration = "ALTER TABLE users ADD age INT"
    if f.kind == "postgres":
        must("table exec users --do 'ALTER TABLE {shard} ADD age INT'" in str(fails(f.ask, migration)), "no advice")
        for statement in ("CREATE INDEX ON users (n)", "ALTER TABLE users ADD CHECK (n > 0)"):
            fails(f.ask, statement)
        f.ask("ALTER TABLE users ALTER n SET DEFAULT 0; ALTER TABLE plain ADD age INT")
        migration = "SET drover.is_changing = on; " + migration  # as where drover is not a superuser
    f.ask(migration)
    f.must("health", wanted=UNHEALTHY, says="column age*table exec users")
    f.change("users", "ALTER TABLE {shard} ADD age INT", "--on-routers", "never")
    if f.kind == "postgres":
        f.ask("ALTER TYPE mood ADD VALUE 'glad'; DROP FOREIGN TABLE drover_part_users_s1")
        must({d["table"] for d in f.case.drover.findings("table_mismatch")} == {"typed", "users"}, "not noticed")
        for node in f.case.nodes.all[:2]:
            node.ask("ALTER TYPE mood ADD VALUE 'glad'")
        f.must("table", "node", "up", "f1", *YES)
    must(not f.case.drover.findings("table_mismatch"), "the shards have caught up")


def an_old_front_is_updated(f):
    """Takes away what version 0.2.0 did not make. The following steps use this front."""
    if f.kind == "postgres":
        f.ask("DROP FUNCTION drover_guard_fronts CASCADE; ALTER TABLE users DROP CONSTRAINT drover_key_users")
        f.ask("DROP TRIGGER drover_writes ON users")
        for server, in f.ask("SELECT srvname FROM pg_foreign_server"):
            f.ask(f"ALTER SERVER {server} OPTIONS (DROP use_remote_estimate, DROP options)")
        f.ask("ALTER DATABASE f1 SET drover.lock_timeout = '2s'")
    else:
        f.change("users", "CREATE INDEX n ON {shard} (n)")
        definition = f.ask("SHOW CREATE TABLE users")[0][1]
        f.ask("DROP TABLE users; " + re.sub(r", auto_increment_mode [^']*|\w+_decoy |ENGINES% ", "", definition))
        f.ask("SET GLOBAL spider_direct_aggregate = ON")
        f.must("health", says="spider_direct_aggregate = OFF")
        f.ask("SET GLOBAL spider_direct_aggregate = OFF")
    f.fill("users", 2000)
    f.must("health", says="table node up f1")
    f.must("table", "node", "up", "f1", *YES)
    must(not f.case.drover.findings("table_mismatch"), "it is still outdated")
    fails(f.ask, "DELETE FROM ONLY users" if f.kind == "postgres" else "UPDATE users SET id = -2 WHERE id = 1")
    must(f.value("SELECT count(*) FROM users WHERE n <> 9 OR id < 5") == "1999", "rows are doubled")


def what_differs_must_be_accepted(f):
    def attempt(*more):
        args = f.case.create_args(2, 1, (1, 2), *f.option("f1")[:2], *more, table="asked")
        return run_drover(f.case.drover.data, *args, code=None)
    first = attempt()
    options = [word for found in re.findall(r"(--accept) (\S+)  -- ", first.stderr) for word in found]
    must(first.returncode == REFUSED and "snapshots" in options, first.stderr)
    must(first.stderr.rstrip().endswith(" ".join(options)), "the last line is not the whole command")
    must(attempt(*options[2:]).returncode == REFUSED, "one was not accepted")
    must(attempt(*options).returncode == 0, "all were accepted")
    f.must("table", "drop", "asked", "--grace-period", "0s", *YES)


def no_update_is_lost(f):
    def add(statement):
        with f.connect() as link:
            return sum(succeeds(link, statement) for _ in range(40))

    def succeeds(link, statement):
        with contextlib.suppress(SqlError):
            return link.query(statement) == []
        return False
    statements = ["UPDATE users SET n = n + 1 WHERE id = 1"] * 2
    statements += ["INSERT INTO users (id) VALUES (1) ON DUPLICATE KEY UPDATE n = n + 1"] * 2 * (f.kind == "mariadb")
    f.ask("UPDATE users SET n = 0 WHERE id = 1")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        added = sum(pool.map(add, statements))
    found = int(f.value("SELECT n FROM users WHERE id = 1"))
    must(found == added >= 40, f"{found} of {added}")


def a_join_fetches_its_rows(f):
    f.ask("CREATE TABLE notes AS SELECT 7 AS person")
    join = "SELECT users.*, count(*) AS notes FROM notes JOIN users ON id = person GROUP BY id"
    f.ask(f"CREATE VIEW noted AS {join}")
    if f.kind == "postgres":
        plan = [line for line, in f.ask(f"ANALYZE notes; EXPLAIN (ANALYZE, TIMING OFF) {join}")]
        sent = [int(line.split("actual rows=")[1].split()[0].split(".")[0])
                for line in plan if "Foreign Scan" in line and "actual" in line]
        must(sent == [1], plan)
    else:
        status = dict(f.ask("SELECT * FROM noted; SHOW SESSION STATUS LIKE 'Handler_read_%next'")[1:])
        must(sum(map(int, status.values())) < 100, status)


def a_deadlock_ends(f):
    f.create("accounts", SERIAL[f.kind], nodes=(1, 4))  # two servers
    f.fill("accounts", 10)
    keys = [node.ask(f"SELECT min(id) FROM accounts_s{i}")[0][0] for i, node in enumerate(f.case.nodes.all[::3])]
    both_hold_one = threading.Barrier(2, timeout=60)

    def pay(source, target):
        with f.connect() as link:
            link.query(f"BEGIN; UPDATE accounts SET n = n - 1 WHERE id = {source}")
            both_hold_one.wait()
            link.query(f"UPDATE accounts SET n = n + 1 WHERE id = {target}; COMMIT")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        ends = [pool.submit(pay, *keys), pool.submit(pay, *reversed(keys))]
    codes = {getattr(end.exception(), "code", end.exception()) for end in ends}
    must(codes - {None} == {"55P03" if f.kind == "postgres" else 1205}, codes)


def no_number_is_given_twice(f):
    def insert(_):
        with f.connect() as link:
            for _ in range(25):
                link.query("INSERT INTO users (n) VALUES (-1)")
    with f.connect() as link, concurrent.futures.ThreadPoolExecutor() as pool:
        link.query("BEGIN; INSERT INTO users (n) VALUES (-1)")
        list(pool.map(insert, range(4)))
        link.query("COMMIT")
    must(f.value("SELECT count(DISTINCT id) FROM users WHERE n = -1") == "101", "inserts are missing")
    highest = int(f.value("SELECT max(id) FROM users"))
    f.ask("DELETE FROM users WHERE id > 50")
    f.move("users")
    f.gateway.crash()
    f.gateway.again()
    f.fill("users", 1)
    must(int(f.value("SELECT max(id) FROM users")) > highest, "a number was given again")
    must(f.value("SELECT notes FROM noted") == "1", "the view did not survive the move")
    with f.connect() as link:
        link.query("DELETE FROM users WHERE id IN (10, 11, 12)")
        must(link.affected == 3, f"DELETE reports {link.affected} rows")


def a_backup_is_restored(f):
    """With the commands of the manual: first the rows into a new table, and then a lost front."""
    def run(*command, given=None):
        return subprocess.run(command, input=given, check=True, stdout=subprocess.PIPE,
                              env=dict(os.environ, MYSQL_PWD=f.gateway.password)).stdout

    def dump(*options):
        if f.kind == "postgres":
            return run(postgres_program("pg_dump"), admin_url(f.gateway, "f1"), *options)
        return run("mariadb-dump", *login, "f1", *options)

    def load(text):
        if f.kind == "postgres":
            run(postgres_program("psql"), "-Xq", "-v", "ON_ERROR_STOP=1", admin_url(f.gateway, "f1"), given=text)
        else:
            run("mariadb", *login, "f1", given=text)

    login = ("--no-defaults", "-h127.0.0.1", f"-P{f.gateway.port}", "-uroot")
    before = f.ask("SELECT * FROM users ORDER BY id")
    rows = dump(*{"postgres": ("--data-only", "--include-foreign-data", "drover_*", "--load-via-partition-root",
                               "-t", "users", "-t", "drover_part_users_*"),
                  "mariadb": ("--single-transaction", "--no-create-info", "--skip-no-data-med", "--skip-add-locks",
                              "users")}[f.kind])
    f.ask("DROP VIEW noted")
    f.must("table", "drop", "users", "--grace-period", "0s", *YES)
    f.create("users", SERIAL[f.kind] + ", age INT", shards=3)
    load(rows)
    whole = dump()
    ask(f.gateway, "f2", "DROP DATABASE f1")
    ask(f.gateway, "f2", "CREATE DATABASE f1")
    load(whole)
    f.must("table", "node", "up", "f1", *YES)
    must(f.ask("SELECT * FROM users ORDER BY id") == before, "the rows differ")
    f.fill("users", 1)
    must(f.value("SELECT n FROM users ORDER BY id DESC LIMIT 1") == "1", "the numbers do not go on")
    f.case.check_healthy()


def limit_lock_waits(case, seconds):
    if case.kind == "mariadb":
        for server in case.nodes.servers:
            ask(server, "drover", f"SET GLOBAL innodb_lock_wait_timeout = {seconds}")


def a_front_answers_rightly(case):
    gateway = start_gateway(case.kind, os.path.join(os.path.dirname(case.dir), "gateway"), ("f1", "f2"))
    fronts = Fronts(case, gateway)
    limit_lock_waits(case, 2)
    try:
        for step in (every_type_comes_back, the_key_keeps_its_hash, other_collations_are_refused,
                     a_migration_is_noticed, an_old_front_is_updated, a_join_fetches_its_rows,
                     what_differs_must_be_accepted, no_update_is_lost, a_deadlock_ends,
                     no_number_is_given_twice, a_backup_is_restored):
            step(fronts)
    finally:
        gateway.stop()
        limit_lock_waits(case, "DEFAULT")
