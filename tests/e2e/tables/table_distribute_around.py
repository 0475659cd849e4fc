# SPDX-License-Identifier: Apache-2.0
"""Cases of test_table_distribute.py for what surrounds a table: privileges, replication, comments and options."""
import contextlib
import json
import os
import pathlib
import re
import shlex
import subprocess

from test_table import Daemon
from table_apps import SPIDER, admin_url
from table_distribute_site import PATIENT
from table_steps import YES, kill_at
from shard_nodes import Server
from sql_wire import SqlError
from harness import BLOCKED, NOT_FOUND, REFUSED, ROUTER_ACCEPTED, ask, must

ITEMS = ("CREATE TABLE items (id INT PRIMARY KEY, v INT)", "INSERT INTO items VALUES (1, 1), (2, 2), (3, 3)")
RESHARD = ("table", "reshard", "items", "--shards", 3, "--grace-period", "0s", *PATIENT, *YES)
LONG_NAME = "long_" * 12
ORNATE = {
    "postgres": f"""
        CREATE TABLE items (id INT GENERATED ALWAYS AS IDENTITY PRIMARY KEY
            WITH (fillfactor = 70, deduplicate_items = off),
            n SERIAL, v INT CONSTRAINT positive CHECK (v > 0), body TEXT COMPRESSION pglz)
            WITH (fillfactor = 80, autovacuum_enabled = off, toast.autovacuum_enabled = off);
        INSERT INTO items (v) VALUES (1), (2); CREATE INDEX {LONG_NAME} ON items ((v + 1));
        ALTER INDEX {LONG_NAME} ALTER 1 SET STATISTICS 50; CREATE STATISTICS pair ON n, v FROM items;
        ALTER TABLE items REPLICA IDENTITY FULL, CLUSTER ON items_pkey, ALTER body SET STORAGE EXTERNAL,
            ALTER v SET (n_distinct = -0.5), ALTER v SET STATISTICS 7;
        CREATE POLICY few ON items USING (id < 2); COMMENT ON POLICY few ON items IS 'a';
        COMMENT ON INDEX {LONG_NAME} IS 'it''s\nlong?'; COMMENT ON INDEX items_pkey IS 'b';
        COMMENT ON TABLE items IS 'c';
        COMMENT ON CONSTRAINT positive ON items IS 'd'; COMMENT ON CONSTRAINT items_pkey ON items IS 'e';
        COMMENT ON STATISTICS pair IS 'f'; COMMENT ON SEQUENCE items_id_seq IS 'g';
        REVOKE TRUNCATE ON items FROM postgres;
        GRANT INSERT ON items TO pg_monitor; GRANT SELECT, UPDATE (v) ON items TO drover WITH GRANT OPTION;
        GRANT USAGE ON items_n_seq, items_id_seq TO drover;
        SET ROLE drover; GRANT SELECT ON items TO PUBLIC; RESET ROLE;
        ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO pg_signal_backend;
        ALTER DEFAULT PRIVILEGES GRANT ALL ON SEQUENCES TO pg_signal_backend""",
    "mariadb": """
        CREATE TABLE items (id INT PRIMARY KEY, v INT COMMENT 'a', KEY by_v (v DESC) COMMENT 'b',
            CONSTRAINT positive CHECK (v > 0))
            ROW_FORMAT = COMPACT STATS_PERSISTENT = 1 COMMENT 'c'
            PARTITION BY RANGE (id) (PARTITION low VALUES LESS THAN (2), PARTITION rest VALUES LESS THAN MAXVALUE);
        INSERT INTO items VALUES (1, 1), (2, 2)"""}
# What the application may do with tables and privileged functions other than its own.
OPEN = """SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'p', 'f')
          AND relname <> 'items' AND has_table_privilege('drover', oid, 'INSERT, UPDATE, DELETE, TRUNCATE' ||
              CASE WHEN relname IN ('drover_owners', 'drover_changes') THEN '' ELSE ', SELECT' END)
          UNION SELECT proname FROM pg_proc WHERE prosecdef AND has_function_privilege('drover', oid, 'EXECUTE')"""


def only_postgres(case):
    case.kinds = ("postgres",)
    return case


def dump(site):
    if site.kind == "mariadb":
        return site.ask("SHOW CREATE TABLE items")[0][1].splitlines()
    text = subprocess.check_output(["pg_dump", "--schema-only", "-T", "drover_*", site.url("shop")], text=True)
    return [line for line in text.splitlines() if line and not re.search(r"^--|^\\|postgres_fdw", line)]


def bring_front_up(site):
    front = next(node["name"] for node in site.drover.tables()["items"]["nodes"] if node.get("front"))
    site.drover.must("table", "node", "up", front, *YES)


def the_dump_is_the_same_afterwards(site):
    """Meanwhile a migration replaces the front's comment, and sets a statistics target."""
    site.ask(ORNATE[site.kind])
    erase = "ALTER TABLE items COMMENT = ''"
    if site.kind == "postgres":
        erase = "COMMENT ON TABLE items IS 'c'; ALTER TABLE items ALTER n SET STATISTICS 9"
        site.ask(erase)
    before = dump(site)
    if site.kind == "mariadb":
        site.drover.must(*site.distribute("items"), wanted=REFUSED, says="--accept partitions")
    else:
        site.ask("ALTER TABLE items ALTER n SET STATISTICS -1")
    site.drover.must(*site.distribute("items", "partitions"))
    for job in (RESHARD, site.undistribute("items")):
        site.ask(erase)
        site.drover.must(*job)
    must(dump(site) == before, f"differences: {set(dump(site)) ^ set(before)}")
    report = site.drover.run("report", 3)[1]
    must("does not keep" not in report, report)


def later_indexes_lose_no_rows(site):
    def check():
        found = site.ask("SELECT v FROM items WHERE v IS NULL OR v < 2 GROUP BY v")
        must(set(found) == {(None,), ("1",)}, f"found {found}")

    site.ask(*ITEMS, "INSERT INTO items VALUES (4, NULL)")
    site.drover.must(*site.distribute("items"))
    site.drover.must("table", "exec", "items", "--do", "CREATE INDEX by_v ON {shard} (v)",
                     "--undo", "DROP INDEX by_v ON {shard}", *YES)
    check()
    site.ask("ALTER TABLE items DROP KEY by_v, ADD KEY by_v (v)")  # as earlier releases made it
    must("node up" in site.drover.run("health")[1], "health is silent")
    bring_front_up(site)
    check()


later_indexes_lose_no_rows.kinds = ("mariadb",)


@only_postgres
def a_disabled_rule_comes_back_disabled(site):
    """The rollback first stops at a function that is bound to the front."""
    site.ask(*ITEMS, "CREATE RULE keep AS ON DELETE TO items DO INSTEAD NOTHING", "ALTER TABLE items DISABLE RULE keep")
    before = dump(site)
    op = kill_at(site, "fleet.plain.swap.done", *site.distribute("items", "rule:keep", hold="1h"))
    site.ask("CREATE FUNCTION total() RETURNS bigint BEGIN ATOMIC SELECT sum(v) FROM items; END")
    code, out = site.drover.run("rollback", op, "--yes")
    must(code != 0 and "function total()" in out and site.is_front("items"), out)
    site.ask("DROP FUNCTION total")
    site.drover.must("rollback", op, *YES)
    must(dump(site) == before, f"differences: {set(dump(site)) ^ set(before)}")


@only_postgres
def default_privileges_open_nothing(site):
    def check_closed():
        for database in ("shop", "n1"):
            must(not site.ask(OPEN, database=database), f"open in {database}: {site.ask(OPEN, database=database)}")

    for database in ("shop", "n1", "n2"):
        site.ask("ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO drover", database=database)
    site.ask(*ITEMS, "ALTER TABLE items ENABLE ROW LEVEL SECURITY", "REVOKE DELETE ON items FROM drover")
    op = kill_at(site, "fleet.plain.swap", *site.distribute("items", "row-security", nodes=("shop", "n1")))
    check_closed()
    kill_at(site, "fleet.plain.swap.done", "run", op, *YES)
    check_closed()
    site.drover.must("run", op, *YES)
    site.drover.must(*RESHARD)
    check_closed()
    site.drover.must("table", "rebalance", "items", "--router", "second=" + site.url("n2"), *YES,
                     says="warning: NOWAIT")
    must(site.ask("SELECT has_table_privilege('drover', 'items', 'DELETE')", database="n2") == [("f",)], "it is open")
    site.ask("GRANT ALL ON ALL TABLES IN SCHEMA public TO drover", "DROP TRIGGER drover_key ON items")
    must("bypass" in site.drover.run("health")[1], "health is silent")
    bring_front_up(site)
    check_closed()


@only_postgres
def policies_check_new_rows(site):
    """The plain table is the judge. The policy's function needs the writer's search path."""
    writes = [*(f"INSERT INTO items VALUES (8, 2), (9, {v})" for v in (1, 4, 6, 7, 20, 30, "NULL")),
              *(f"UPDATE items SET v = {v} WHERE id = 1" for v in (1, 4, 6, 7, 20, 30, "NULL"))]

    def answer(statement):
        with contextlib.closing(site.server.connect("shop", False)) as link:
            link.query("BEGIN")
            try:
                return link.query(statement)
            except SqlError as error:
                return error.code

    def check():
        got = [answer(statement) for statement in writes]
        must(got == wanted, f"{got}, wanted {wanted}")

    site.ask(*ITEMS, "CREATE TABLE top AS SELECT 5 AS n", "GRANT ALL ON items, top TO drover",
             "CREATE FUNCTION top() RETURNS int LANGUAGE sql AS 'TABLE top'",
             "ALTER TABLE items ENABLE ROW LEVEL SECURITY",
             "CREATE POLICY low ON items TO drover USING (v < top())",
             "CREATE POLICY next ON items FOR INSERT WITH CHECK (EXISTS (SELECT FROM top WHERE n + 1 = v))",
             "CREATE POLICY hidden ON items FOR UPDATE USING (false) WITH CHECK (v = 20)",
             "CREATE POLICY other ON items TO pg_signal_backend USING (v = 30)",
             "CREATE POLICY not_four ON items AS RESTRICTIVE USING (true) WITH CHECK (v <> 4)")
    wanted = [answer(statement) for statement in writes]
    site.drover.must(*site.distribute("items", "row-security"))
    site.drover.must(*RESHARD)
    check()
    site.ask("INSERT INTO items VALUES (7, 99)", "DROP TRIGGER drover_policies ON items")
    must(answer(writes[0]) == "0A000" and "policies" in site.drover.run("health")[1], "nothing checks the rows")
    bring_front_up(site)
    check()
    for verb, undo in (("DISABLE", "ENABLE"), ("ENABLE", "DISABLE")):
        site.drover.must("table", "exec", "items", "--do", f"ALTER TABLE {{shard}} {verb} ROW LEVEL SECURITY",
                         "--undo", f"ALTER TABLE {{shard}} {undo} ROW LEVEL SECURITY", *YES)
    check()


@only_postgres
def every_role_can_use_the_front(site):
    rules = pathlib.Path(site.ask("SHOW hba_file")[0][0])
    before = rules.read_text()
    rules.write_text("host n1 all 127.0.0.1/32 trust\n" + before)
    try:
        site.ask("SELECT pg_reload_conf()", *ITEMS, "GRANT SELECT ON items TO drover")
        op = kill_at(site, "fleet.plain.swap", *site.distribute("items", nodes=("n1",)))
        server = site.ask("SELECT srvname FROM pg_foreign_server")[0][0]
        site.ask(f"CREATE USER MAPPING FOR drover SERVER {server}")
        code, out = site.drover.run("run", op, *YES)
        must(code != 0 and "role drover" in out and not site.is_front("items"), out)
        site.drover.must(*site.distribute("items"))
        must(len(site.ask("TABLE items", is_admin=False)) == 3, "rows are missing")
    finally:
        rules.write_text(before)
        site.ask("SELECT pg_reload_conf()")


def a_rollback_keeps_or_lists_what_was_added(site):
    def add_trigger(name, mark):
        action = f"EXECUTE FUNCTION note({mark})" if site.kind == "postgres" else f"INSERT INTO audit VALUES ('{mark}')"
        site.ask(f"CREATE TRIGGER {name} AFTER INSERT ON items FOR EACH ROW {action}")

    def marks_of_insert(key):
        return site.ask("DELETE FROM audit", f"INSERT INTO items VALUES ({key}, 1)", "SELECT * FROM audit ORDER BY 1")

    site.ask(*ITEMS, "CREATE TABLE audit (mark TEXT)")
    if site.kind == "postgres":
        site.ask("CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS "
                 "'BEGIN INSERT INTO audit VALUES (TG_ARGV[0]); RETURN NULL; END'")
    add_trigger("one", 0)
    op = kill_at(site, "fleet.plain.swap.done", *site.distribute("items", "trigger:one", hold="1h"))
    add_trigger("one", 1), add_trigger("two", 2)
    site.ask("GRANT SELECT ON items TO drover", "INSERT INTO items VALUES (4, 4)")
    site.drover.must("rollback", op, *YES)
    must(len(site.ask("SELECT * FROM audit")) == 2, "a trigger fired on the way back")
    must(marks_of_insert(5) == [("1",), ("2",)] and site.ask("SELECT 1 FROM items", is_admin=False), "not kept")

    site.drover.must(*site.distribute("items", "trigger:one", "trigger:two"))
    op = kill_at(site, "fleet.plain.swap.done", *site.undistribute("items", "1h"))
    add_trigger("three", 3)
    site.ask("CREATE INDEX later ON items (v)",
             "CREATE TABLE child (id INT, CONSTRAINT of_item FOREIGN KEY (id) REFERENCES items (id))")
    code, out = site.drover.run("rollback", op, "--yes")
    must(code == 0 and "foreign-key:of_item" in out and "the index" in out, out)
    must(marks_of_insert(6) == [("3",)], "the front lacks the trigger")


def one_attempt_explains_everything_to_accept(site):
    keys = [f"items_{n}_with_the_long_name_that_a_framework_gives_fk" for n in range(30)]
    columns = (f"c{n} INT, CONSTRAINT {key} FOREIGN KEY (c{n}) REFERENCES people (id)" for n, key in enumerate(keys))
    site.ask("CREATE TABLE people (id INT PRIMARY KEY)",
             f"CREATE TABLE items (id INT PRIMARY KEY, {', '.join(columns)})")
    wanted = {"snapshots", *(f"foreign-key:{key}" for key in keys)}
    caution = "SELECT FOR UPDATE" if site.kind == "postgres" else "experimental"
    job = {"kind": "table.distribute", "table": "items", "url": site.url("shop"), "nodes": [site.url("n1")],
           "shards": 1, "accept": ["upserts"]}
    words = (*site.distribute("items", limits=()), "--dry-run")

    def attempt(*more):
        out = site.drover.must(*words, "--json", *more, wanted=REFUSED, says=caution)
        explained = re.findall(r"^  --accept (\S+)  -- \S", out, re.M)
        error = json.loads(out.splitlines()[-1])["error"]
        must(wanted <= set(explained), out)
        must([one["accept"] for one in error["refusals"] if not one["warning"]] == explained, error)
        return explained, shlex.split(error["command"])[-2 * len(explained):]
    names, options = attempt()
    must("--accept" not in site.drover.must(*words, *options, says=caution), "something is still open")
    daemon = Daemon(site)
    try:
        must(attempt("--server", daemon.url) == (names, options), "a client gets another list")
        error = json.loads(ask(daemon.port, "POST", "/operations", job)[1])["error"]
        must([one["accept"] for one in error["refusals"] if not one["warning"]] == names, error)
    finally:
        daemon.stop()


def retired_tables_are_refused_with_the_live_name(site):
    def purge(database, table, *more, **wanted):
        url = site.url(database).replace("127.0.0.1", "localhost")
        site.drover.must("sql", "purge", "--url", url, "--table", table, "--where", "id = 1", *YES, *more, **wanted)
    refused = {"wanted": REFUSED, "says": "retired* items"}
    site.ask(*ITEMS)
    op = kill_at(site, "fleet.plain.swap.done", *site.distribute("items", shards=1, nodes=("n1",)))
    for more in ((), ("--dry-run",), ("--with-children",)):
        purge("shop", "items_dr_plain", *more, **refused)
    purge("shop", ("public" if site.kind == "postgres" else "shop") + ".items_dr_plain", **refused)
    site.drover.must("run", op, *YES)
    early = kill_at(site, "erase.before", "sql", "purge", "--url", site.url("n1"), "--table", "items_s0",
                    "--where", "id = 2", *YES)
    op = kill_at(site, "fleet.plain.swap.done", *site.undistribute("items", "1h"))
    purge("shop", "items_dr_front", **refused)
    purge("n1", "items_s0", **refused)
    purge("n1", "drover_held_items_s0", **refused)
    site.drover.must("run", early, *YES, wanted=BLOCKED, says=refused["says"])
    must(len(site.ask("SELECT id FROM items_s0", database="n1")) == 3, "the retired shard was purged")
    if site.kind == "postgres":
        site.ask(*(one.replace("items", "items_s0") for one in ITEMS), database="n2")
        purge("n2", "items_s0")
    site.drover.must("rollback", op, *YES)
    purge("n1", "items_s0")
    purge("shop", "items_dr_plain", wanted=NOT_FOUND, says=refused["says"])


def a_switch_gets_more_time(site):
    site.ask(*ITEMS)
    op = kill_at(site, "fleet.plain.swap", *site.distribute("items"))
    site.drover.must("tune", op, "--write-pause-ms", 44)
    with contextlib.closing(site.server.connect("shop", True)) as link:
        link.query("BEGIN")
        link.query("UPDATE items SET v = 9")
        run = site.drover.start("run", op, *YES)
        site.until(lambda: site.drover.has_step_error(op, "BUSY", "11 ms"), 60, pause=0.2)
        site.drover.must("tune", op, "--write-pause-ms", "20s")
    must(site.drover.finish(run)[0] == 0 and site.is_front("items"), "it did not go on")


@contextlib.contextmanager
def replicating_server(site):
    """Yields the URL of a server whose table `items` is replicated to the site's database "shop"."""
    is_postgres = site.kind == "postgres"
    os.chmod(site.dir, 0o755)
    source = Server(site.kind, os.path.join(site.dir, "source"), ("shop",),
                    *(("-c", "wal_level=logical") if is_postgres else (*SPIDER, "--log-bin=bin", "--server-id=7")))
    try:
        site.ask(ITEMS[0])
        with contextlib.closing(source.connect("shop", True)) as link:
            link.query(ITEMS[0])
            if is_postgres:
                link.query("CREATE PUBLICATION news FOR ALL TABLES")
                site.ask(f"CREATE SUBSCRIPTION news CONNECTION '{admin_url(source, 'shop')}' PUBLICATION news")
            else:
                file, position = link.query("SHOW MASTER STATUS")[0][:2]
                site.ask(f"CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {source.port}, "
                         f"MASTER_USER = 'root', MASTER_PASSWORD = '{source.password}', "
                         f"MASTER_LOG_FILE = '{file}', MASTER_LOG_POS = {position}",
                         "START SLAVE")
            link.query(ITEMS[1])
        site.until(lambda: site.ask("SELECT 1 FROM items"))
        yield admin_url(source, "shop")
    finally:
        site.ask(*(["DROP SUBSCRIPTION IF EXISTS news"] if is_postgres else ["STOP SLAVE", "RESET SLAVE ALL"]))
        source.stop()


def replication_is_not_broken(site):
    create = ("table", "create", "more", "--columns", "id INT PRIMARY KEY", "--shards", 1, "--rf", 1,
              *site.nodes(), *YES, *ROUTER_ACCEPTED)
    with replicating_server(site) as source:
        if site.kind == "mariadb":
            site.ask("STOP SLAVE")
        site.drover.must(*site.distribute("items"), wanted=REFUSED,
                         says="subscription:news" if site.kind == "postgres" else "--accept replicas")
        distribute = [source if word == site.url("shop") else word for word in site.distribute("items")]
        for job in (distribute, (*create, "--router", source)):
            site.drover.must(*job, wanted=REFUSED, says="--accept replicas")
        site.drover.must(*create, "--router", site.url("shop"))
        rebalance = ("table", "rebalance", "more", "--router", source, "--dry-run", *ROUTER_ACCEPTED)
        site.drover.must(*rebalance, wanted=REFUSED, says="--accept replicas")
        site.drover.must(*rebalance, "--accept", "replicas")


SHORT = (the_dump_is_the_same_afterwards, default_privileges_open_nothing, policies_check_new_rows,
         a_disabled_rule_comes_back_disabled, later_indexes_lose_no_rows,
         one_attempt_explains_everything_to_accept, retired_tables_are_refused_with_the_live_name)
LONG = (every_role_can_use_the_front, a_rollback_keeps_or_lists_what_was_added, a_switch_gets_more_time,
        replication_is_not_broken)
