#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""Asks `purge`, `sql purge`, `sql purge --with-children` and `tenant drop` the same questions on every engine.
test_sql_guards.py BUILD [--long] [NAME...]; see support/harness.py."""
import contextlib
import json
import os
import pathlib
import shutil
import sys

import paths  # noqa: F401
from sql_site import Site
from tcp_proxy import Rule, TcpProxy
from harness import ALL, BLOCKED, INNODB, INPUT, IS_LONG, KILLED, REFUSED, SERVERS, case, run_cases, start_over

FILTER, PLAIN, FAMILY, TENANT = COMMANDS = ("purge", "sql purge", "with children", "tenant drop")
DENIED = 5
SELECTIVE = (FILTER, PLAIN, FAMILY)
UNBOUNDED_COUNT = rb"(SELECT \(?(SELECT )?count\(\*\)(?!.*LIMIT)|drover_first\), count\(\*\)).*big"
PROBE = rb"SELECT 1 FROM \S*big\S* WHERE (CASE WHEN |NOT )?\(TRUE"
LINKED = (FAMILY, TENANT)  # these must read and write the children


class Asker(Site):
    def __init__(self, kind, folder):
        super().__init__(kind, os.path.join(folder, kind))
        self.schema = {"sqlite": "main", "postgres": "public"}.get(kind, "drover")

    def ask(self, command, table, *options, url=None, last=5, **expected):
        """Selects the rows with an id up to `last`, or all for `tenant drop`."""
        shutil.rmtree(self.data, ignore_errors=True)
        place = ("--url", url or self.url, "--database", self.schema)
        words = {FILTER: ("purge", *place, "--collection", table, "--filter", json.dumps({"id": {"le": last}}),
                          "--allow-scan", "--yes"),
                 PLAIN: self.job(table, f"id <= {last}", url),
                 FAMILY: (*self.job(table, f"id <= {last}", url), "--with-children"),
                 TENANT: ("tenant", "drop", *place, "--table", table, "--yes")}[command]
        return self.drover(*words, *options, **expected)

    def refuses(self, commands, table, names, *options, url=None, denied=()):
        """The commands in `denied` end with the code for a missing privilege."""
        whole = self.rows(table)
        for command in commands:
            said = self.ask(command, table, *options, url=url, code=DENIED if command in denied else REFUSED)
            assert all(name in said for name in names), f"{command}: {said}"
        assert self.rows(table) == whole

    def accepts(self, commands, table, *options, url=None, stays="id > 5"):
        whole, kept = self.rows(table), self.rows(table, stays)
        for command in commands:
            self.ask(command, table, *options, url=url)
            assert self.rows(table) == ([] if command == TENANT else kept), command
            self.drover("rollback", "1", "--yes")
            assert self.rows(table) == whole, command

    def login(self, user, *grants):
        words = "PASSWORD" if self.kind == "postgres" else "IDENTIFIED BY"
        self.admin(f"CREATE USER {user} {words} 'first';" + "".join(f"GRANT {x} TO {user};" for x in grants))
        return self.url.replace(f"drover:{self.password_url}", f"{user}:first")

    @contextlib.contextmanager
    def losing(self, *patterns, how="cut_before"):
        """A URL on which these statements get no answer. To drover a cut is the same as a timeout, but it is quick."""
        with contextlib.closing(TcpProxy(self.port)) as proxy:
            proxy.set(*(Rule(how, pattern, times=1000) for pattern in patterns))
            yield self.url.replace(f":{self.port}/", f":{proxy.port}/") + "?sslmode=disable"

    def trigger(self, name, event, table, statement):
        if self.kind == "postgres":
            self.sql(f"CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql"
                     f" AS 'BEGIN {statement}; RETURN NULL; END';"
                     f"CREATE TRIGGER {name} {event} ON {table} FOR EACH ROW EXECUTE FUNCTION {name}();")
        else:
            body = f"BEGIN {statement}; END" if self.kind == "sqlite" else statement
            self.admin_or_own(f"CREATE TRIGGER {name} {event} ON {table} FOR EACH ROW {body};")

    def admin_or_own(self, text):
        """With a binary log, only the administrator may create triggers."""
        return self.sql(text) if self.kind == "sqlite" else self.admin(text)

    def parents(self, rule, children=3):
        self.fill("cart", "id int PRIMARY KEY", "n", 8)
        self.fill("line", f"id int PRIMARY KEY, cart int{' NOT NULL' * (rule != 'SET NULL')},"
                  f" FOREIGN KEY (cart) REFERENCES cart (id) ON DELETE {rule}", "n, n", children)


@case(*ALL)
def a_trigger_that_cannot_fire_is_no_obstacle(db):
    db.fill("note", "id int PRIMARY KEY", "n", 8)
    db.sql("CREATE TABLE log (id int);")
    db.trigger("touch", "AFTER UPDATE", "note", "INSERT INTO log VALUES (1)")
    if db.kind == "postgres":
        db.trigger("off", "AFTER DELETE", "note", "INSERT INTO log VALUES (2)")
        db.trigger("mirror", "AFTER DELETE", "note", "INSERT INTO log VALUES (3)")
        db.sql("ALTER TABLE note DISABLE TRIGGER off, ENABLE REPLICA TRIGGER mirror;"
               "CREATE RULE frozen AS ON UPDATE TO note DO INSTEAD NOTHING;")
    db.accepts(COMMANDS, "note")
    db.trigger("greet", "AFTER INSERT", "note", "INSERT INTO log VALUES (4)")
    db.refuses(COMMANDS, "note", ("greet", "--allow-triggers"))
    for command in COMMANDS:
        db.ask(command, "note", "--irreversible", "--dry-run")
    assert db.rows("log") == []


def row_trigger(db, name, event, body):
    """A trigger on the table note that can change the row, in place of any other of that name."""
    if db.kind == "postgres":
        db.sql(f"CREATE OR REPLACE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {body};"
               f" RETURN NEW; END $$; CREATE OR REPLACE TRIGGER {name} BEFORE {event} ON note FOR EACH ROW"
               f" EXECUTE FUNCTION {name}();")
    else:
        db.admin_or_own(f"DROP TRIGGER IF EXISTS {name};")
        if db.kind == "sqlite":
            db.trigger(name, f"AFTER {event}", "note", body)
        else:
            db.admin(f"DELIMITER //\nCREATE TRIGGER {name} BEFORE {event} ON note FOR EACH ROW {body}//")


def assigning(db, assignment):
    return {"sqlite": f"UPDATE note SET {assignment} WHERE id = NEW.id",
            "postgres": f"NEW.{assignment}"}.get(db.kind, f"SET NEW.{assignment}")


@case("sqlite", "postgres", "mariadb", long=ALL)
def a_trigger_that_keeps_to_its_own_row_needs_no_consent(db):
    db.fill("cart", "id int PRIMARY KEY", "n", 8)
    db.fill("note", "id int PRIMARY KEY, body varchar(40), edited timestamp NULL, cart int,"
            " FOREIGN KEY (cart) REFERENCES cart (id) ON DELETE SET NULL", "n, 'text', NULL, n", 8)
    row_trigger(db, "fills", "INSERT", assigning(db, "body = upper(NEW.body)"))
    db.accepts(COMMANDS, "note")
    assert "untested" not in db.ask(PLAIN, "note", "--dry-run")

    whole = db.rows("note")
    place = "--url", db.url, "--where", "id < 4", "--yes", "--table"
    for words in (("update", *place, "note", "--set", "body = 'other'"),
                  ("mask", *place, "note", "--mask", "body=null"),
                  ("purge", *place, "cart", "--with-children")):
        db.drover("sql", *words)
        assert len(set(whole) - set(db.rows("note"))) == 3, words
        db.drover("rollback", "last", "--yes")
        assert db.rows("note") == whole, words

    row_trigger(db, "fills", "INSERT", assigning(db, "body = 'new'"))
    row_trigger(db, "checks", "UPDATE", assigning(db, "edited = CURRENT_TIMESTAMP"))
    if db.kind != "sqlite":  # this login cannot keep the repair of a restored row from stamping it
        db.refuses(COMMANDS, "note", ("trial", "edited"))


@case("sqlite", "postgres", "mariadb", long=ALL)
def a_trigger_that_could_reject_an_old_row_needs_consent_unless_the_rollback_can_avoid_it(db):
    db.fill("note", "id int PRIMARY KEY, body varchar(40)", "n, CASE WHEN n = 25 THEN 'bad' ELSE 'text' END", 30)
    whole = db.rows("note")
    rejections = {
        "sqlite": ["SELECT RAISE(ABORT, 'no') WHERE NEW.body = 'bad'"],
        "postgres": [f"IF NEW.body = 'bad' THEN {how}; END IF"
                     for how in ("RAISE 'no'", "ASSERT false", "RETURN NULL")],
    }.get(db.kind, ["IF NEW.body = 'bad' THEN SIGNAL SQLSTATE '45000'; END IF"])
    for body in rejections:
        for event, command in ("INSERT", ("purge",)), ("UPDATE", ("update", "--set", "body = 'good'")):
            row_trigger(db, "checks", event, body)
            words = "sql", *command, "--url", db.url, "--table", "note", "--where", "id < 28", "--yes"
            if (db.kind, event) == ("sqlite", "INSERT"):
                db.drover(*words)
                db.drover("rollback", "last", "--yes")
            else:
                assert "--allow-triggers" in db.drover(*words, code=REFUSED), body
            assert db.rows("note") == whole


@case("sqlite", "postgres", "mariadb", long=ALL)
def a_trigger_that_may_reach_further_needs_consent(db):
    db.fill("note", "id int PRIMARY KEY, body varchar(40), former varchar(40)", "n, 'text', NULL", 8)
    db.sql("CREATE TABLE log (id int);")
    elsewhere = ["DELETE FROM log", "UPDATE log SET id = 1 WHERE id = NEW.id",
                 *(f"UPDATE note SET former = 'x' WHERE {rows}"
                   for rows in ("id > NEW.id", "id = NEW.id + 1", "body = NEW.body"))]
    own_row = [assigning(db, "former = CURRENT_DATE")]
    if db.kind == "postgres":
        elsewhere += ["TRUNCATE log", "EXECUTE 'SELECT 1'", "NOTIFY changed", "NEW.former := public.now()",
                      "WITH gone AS (DELETE FROM log RETURNING id) SELECT max(id) INTO NEW.former FROM gone"]
        own_row += ["SELECT OLD.body INTO NEW.former", "RETURN OLD"]
    elif db.kind == "sqlite":
        own_row.append("SELECT RAISE(IGNORE) WHERE NEW.id = 7")
    for body in elsewhere:
        row_trigger(db, "fills", "INSERT", body)
        db.refuses((PLAIN,), "note", ("fills", "--allow-triggers"))
    update = "sql", "update", "--url", db.url, "--table", "note", "--where", "id < 4", "--set", "body = 'x'", "--yes"
    for body in *elsewhere[:1], *own_row:
        row_trigger(db, "changes", "UPDATE", body)
        assert "--allow-triggers" in db.drover(*update, code=REFUSED), body

    row_trigger(db, "changes", "UPDATE", "DELETE FROM log")  # a rollback's repair would run it
    row_trigger(db, "fills", "INSERT", assigning(db, "former = 'new'"))
    db.refuses(COMMANDS, "note", ("fills", "--allow-triggers"))

    row_trigger(db, "changes", "DELETE", "DELETE FROM log")  # no update runs it
    db.drover(*update, fault="erase.before=kill", code=KILLED)
    row_trigger(db, "changes", "UPDATE", "INSERT INTO log VALUES (1)")
    db.drover("run", "last", "--yes", code=BLOCKED)
    assert not db.rows("log")


@case(*SERVERS)
def a_table_without_a_key_needs_consent_only_for_its_load(db):
    db.fill("visit", "id int, page varchar(9)", "n % 7, 'start'", 21)
    db.accepts((PLAIN,), "visit")
    said = db.ask(PLAIN, "visit", "--dry-run", fault="plan.light_scan=limit:20", code=REFUSED)
    assert "--allow-no-key" in said
    mask = "sql", "mask", "--url", db.url, "--table", "visit", "--where", "id < 3", "--mask", "page=null", "--yes"
    assert "--allow-no-key" in db.drover(*mask, code=REFUSED)


@case("sqlite", "postgres", long=ALL)
def a_delete_trigger_runs_only_when_it_is_allowed(db):
    db.fill("note", "id int PRIMARY KEY", "n", 8)
    db.sql("CREATE TABLE log (id int);")
    db.trigger("audit", "AFTER DELETE", "note", "INSERT INTO log VALUES (OLD.id)")
    db.refuses(COMMANDS, "note", ("audit", "--allow-triggers"))
    assert db.rows("log") == []
    db.accepts(COMMANDS, "note", "--allow-triggers")
    assert len(db.rows("log")) == 3 * 5 + 8


@case("sqlite", "mariadb", long=ALL)
def the_permission_for_triggers_outlasts_a_kill_and_a_new_trigger_stops_the_purge(db):
    db.fill("note", "id int PRIMARY KEY", "n", 8)
    db.sql("CREATE TABLE log (id int);")
    db.ask(FILTER, "note", fault="erase.before=kill", code=KILLED)
    db.trigger("audit", "AFTER DELETE", "note", "INSERT INTO log VALUES (OLD.id)")
    db.drover("run", "1", "--yes", code=BLOCKED)
    assert len(db.rows("note")) == 8
    db.ask(FILTER, "note", "--allow-triggers", fault="erase.before=kill", code=KILLED)
    db.drover("run", "1", "--yes")
    assert (len(db.rows("note")), len(db.rows("log"))) == (3, 5)


@case("sqlite", "postgres")
def rows_that_a_trigger_keeps_are_never_reported_as_erased(db):
    db.fill("note", "id int PRIMARY KEY", "n", 8)
    unrehearsed = "OLD.id = 7"
    db.trigger("keep", "BEFORE DELETE", "note", f"SELECT RAISE(IGNORE) WHERE {unrehearsed}" if db.kind == "sqlite"
               else f"IF NOT {unrehearsed} THEN RETURN OLD; END IF")
    for command in COMMANDS:
        db.ask(command, "note", "--allow-triggers", last=7, code=BLOCKED)
        assert (db.items()["done"], len(db.rows("note"))) == (0, 8), command


@case("postgres")
def a_rule_is_a_trigger_unless_it_replaces_the_delete(db):
    db.fill("note", "id int PRIMARY KEY", "n", 8)
    db.sql("CREATE TABLE log (id int); CREATE RULE audit AS ON DELETE TO note DO ALSO INSERT INTO log VALUES (OLD.id);")
    db.refuses(COMMANDS, "note", ("audit", "--allow-triggers"))
    db.accepts(COMMANDS, "note", "--allow-triggers")
    assert len(db.rows("log")) == 3 * 5 + 8
    db.sql("CREATE RULE soft AS ON DELETE TO note DO INSTEAD NOTHING;")
    db.refuses(COMMANDS, "note", ("soft",), "--allow-triggers")


@case("sqlite")
def a_full_text_index_stays_true(db):
    db.fill("post", "id integer PRIMARY KEY, body text", "n, 'word ' || n", 8)
    db.fill("search_log", "id integer PRIMARY KEY", "n", 8)
    db.sql("CREATE VIRTUAL TABLE search USING fts5(body, content = post, content_rowid = id);"
           "INSERT INTO search(search) VALUES ('rebuild');")
    db.trigger("added", "/* not on delete */ AFTER INSERT", "post",
               "INSERT INTO search(rowid, body) VALUES (new.id, new.body)")
    db.trigger('"after update"', "AFTER DELETE", "post",
               "INSERT INTO search(search, rowid, body) VALUES ('delete', old.id, old.body)")
    found = "INSERT INTO search(search, rank) VALUES ('integrity-check', 1); SELECT count(body) FROM search('word')"
    db.refuses(COMMANDS, "post", ("after update", "--allow-triggers"), "--irreversible")
    for command in COMMANDS:
        db.ask(command, "post", "--allow-triggers")
        assert db.number(found) == (0 if command == TENANT else 3)
        db.drover("rollback", "1", "--yes")
        assert db.number(found) == 8
    db.refuses(COMMANDS, "search_docsize", ())
    db.accepts((PLAIN,), "search_log")


@case(*ALL)
def no_cascade_runs_and_no_orphan_is_left(db):
    for rule in ("CASCADE", "RESTRICT") + ("SET NULL",) * IS_LONG:
        start_over(db)
        db.parents(rule)
        children = db.rows("line")
        db.accepts((FILTER, PLAIN), "cart", stays="id <= 3 OR id > 5")
        db.accepts((FAMILY,), "cart")
        if rule != "RESTRICT" or db.kind == "sqlite":
            db.refuses((TENANT,), "cart", ("line",))
        assert db.rows("line") == children


@case("sqlite", "postgres", long=ALL)
def a_purge_that_could_delete_nothing_names_the_option(db):
    db.parents("CASCADE", children=8)
    db.refuses((FILTER, PLAIN), "cart", ("line", "--with-children"))


@case("sqlite", "postgres", long=ALL)
def a_filter_takes_a_tree_from_its_leaves(db):
    db.fill("node", "id int PRIMARY KEY, up int, FOREIGN KEY (up) REFERENCES node (id) ON DELETE CASCADE",
            "n, CASE n WHEN 3 THEN 2 WHEN 4 THEN 3 WHEN 7 THEN 5 END", 8)
    db.accepts((FILTER, PLAIN), "node", stays="id >= 5")


@case(*SERVERS)
def a_cascade_into_a_table_that_the_login_cannot_see_is_refused(db):
    db.parents("CASCADE")
    db.fill("alone", "id int PRIMARY KEY", "n", 8)
    rights = "SELECT, INSERT, UPDATE, DELETE, TRIGGER"
    url = db.login("narrow", f"{rights} ON cart", f"{rights} ON alone")
    db.refuses(COMMANDS, "cart", ("PROCESS" if db.kind == "mariadb" else "line",), url=url,
               denied={"mariadb": (), "mysql": LINKED, "postgres": (FAMILY,)}[db.kind])
    db.accepts((FILTER, PLAIN, TENANT), "alone", url=url)
    db.trigger("touch", "AFTER UPDATE", "alone", "INSERT INTO cart VALUES (0)")
    db.accepts((PLAIN,), "alone", url=url)
    if db.kind == "mariadb":
        db.trigger("audit", "AFTER DELETE", "alone", "DELETE FROM line WHERE id = 0")
        db.refuses(COMMANDS, "alone", ("PROCESS",), "--allow-triggers", url=url)
        db.admin("GRANT PROCESS ON *.* TO narrow;")
        db.refuses(COMMANDS, "cart", ("line",), url=url, denied=LINKED)
    db.admin("GRANT SELECT ON line TO narrow;")
    db.accepts((FILTER, PLAIN), "cart", url=url, stays="id <= 3 OR id > 5")
    db.fill("secret", "cart int, FOREIGN KEY (cart) REFERENCES cart (id) ON DELETE CASCADE", "4", 1)
    db.admin("GRANT DELETE ON line TO narrow;" + "REVOKE PROCESS ON *.* FROM narrow;" * (db.kind == "mariadb"))
    db.refuses((FILTER, PLAIN), "cart", ("PROCESS" if db.kind == "mariadb" else "secret",), url=url)
    assert len(db.rows("line")) == 3


@case("mariadb")
def an_update_needs_no_privilege_on_children(db):
    db.parents("CASCADE")
    db.sql("ALTER TABLE cart ADD closed int;")
    db.fill("visit", "id int PRIMARY KEY, cart int, FOREIGN KEY (cart) REFERENCES cart (id) ON DELETE SET NULL",
            "n, n % 2 + 1", 6)
    db.fill("badge", "cart int, FOREIGN KEY (cart) REFERENCES cart (id)", "n", 2)  # two children are not enough
    url = db.login("narrow", "SELECT, UPDATE, TRIGGER ON cart", "SELECT ON visit", "PROCESS ON *.*")
    join = "UPDATE cart c JOIN (SELECT cart, max(id) AS id FROM visit GROUP BY cart) v ON v.cart = c.id"
    said = db.drover("sql", "run", "--url", url, f"{join} SET c.closed = 1 WHERE id = 6", "--yes", code=REFUSED)
    assert "ambiguous" in said
    db.drover("sql", "run", "--url", url, f"{join} SET c.closed = 1 WHERE v.id = 6 AND 'a?' <> 'it''s'", "--yes")
    assert db.rows("cart", "closed = 1", "id") == ["1"]


@case("postgres")
def a_trigger_that_lacks_a_privilege_is_found_before_the_run(db):
    db.fill("note", "id int PRIMARY KEY, body text", "n, 'text'", 8)
    db.sql("CREATE TABLE log (id int);")
    db.trigger("audit", "AFTER UPDATE OR DELETE", "note", "INSERT INTO log VALUES (1)")
    url = db.login("narrow", "SELECT, INSERT, UPDATE, DELETE ON note")
    reader = db.login("reader", "SELECT ON note")
    for command in ("purge",), ("purge", "--with-children"), ("update", "--set", "body = 'new'"):
        words = "sql", *command, "--table", "note", "--where", "id < 4", "--allow-triggers"
        assert "table log" in db.drover(*words, "--url", url, "--yes", code=REFUSED)
        db.drover(*words, "--url", reader, "--dry-run")


@case("mariadb")
def a_visible_cascade_does_not_cover_a_hidden_one(db):
    """The notes are reached in two ways, and the login may only read the lines."""
    def refers(column, parent):
        return f"FOREIGN KEY ({column}) REFERENCES {parent} (id) ON DELETE CASCADE"

    db.parents("CASCADE")
    db.fill("note", f"cart int, line int, {refers('cart', 'cart')}, {refers('line', 'line')}", "1, 1", 1)
    url = db.login("narrow", "SELECT, INSERT, DELETE ON cart", "SELECT ON line", "SELECT ON note")
    db.accepts((PLAIN,), "cart", url=url, stays="id <= 3 OR id > 5")
    db.fill("secret", f"cart int, {refers('cart', 'cart')}", "4", 1)
    db.refuses((FILTER, PLAIN), "cart", ("GRANT PROCESS ON *.* TO 'narrow'@'%'",), url=url)
    db.admin("GRANT DELETE ON line TO narrow; GRANT DELETE ON note TO narrow;")
    db.refuses((PLAIN,), "cart", ("PROCESS",), url=url)
    db.trigger("audit", "AFTER DELETE", "line", "DELETE FROM secret WHERE cart = 0")
    db.admin("GRANT SELECT ON *.* TO narrow;")
    db.accepts((PLAIN,), "cart", url=url, stays="id <> 5")


@case("mariadb")
def a_hidden_key_keeps_the_rows_of_a_ring(db):
    db.fill("node", "id int PRIMARY KEY, up int, FOREIGN KEY (up) REFERENCES node (id)", "n, NULL", 8)
    db.sql("UPDATE node SET up = id % 5 + 1 WHERE id <= 5;")
    url = db.login("owner", "ALL ON drover.*")
    db.accepts((FAMILY,), "node", url=url)
    db.admin("CREATE DATABASE far; CREATE TABLE far.pin (node int REFERENCES drover.node (id));"
             "INSERT INTO far.pin VALUES (3);")
    assert "PROCESS" in db.ask(FAMILY, "node", url=url, code=BLOCKED)
    assert len(db.rows("node")) == 8
    db.admin("DROP DATABASE far;")


@case("mysql")
def triggers_that_the_login_cannot_see_are_refused(db):
    db.fill("cart", "id int PRIMARY KEY, note text", "n, 'a'", 8)
    url = db.login("narrow", "SELECT, INSERT, UPDATE, DELETE, CREATE TEMPORARY TABLES ON drover.*")
    grant = "GRANT TRIGGER ON `drover`.`cart` TO 'narrow'@'%'"
    db.refuses(COMMANDS, "cart", (grant, "--allow-triggers"), url=url)
    update = "sql", "update", "--url", url, "--table", "cart", "--where", "id = 1", "--set", "note = 'b'", "--yes"
    assert grant in db.drover(*update, code=REFUSED)
    db.accepts((PLAIN,), "cart", "--allow-triggers", url=url)
    db.ask(PLAIN, "cart", "--dry-run", url=db.login("reader", "SELECT ON cart"))
    db.admin("CREATE ROLE watchers; GRANT TRIGGER ON `dr_ver`.* TO watchers; GRANT watchers TO narrow;"
             "SET DEFAULT ROLE watchers TO narrow;")
    db.accepts((PLAIN,), "cart", url=url)
    db.admin(f"DROP ROLE watchers; {grant};")
    db.accepts((PLAIN, FAMILY), "cart", url=url)


@case("mariadb", long=INNODB)
def a_hidden_child_is_found_whatever_its_name(db):
    db.fill("`c@rt-é`", "id int PRIMARY KEY", "n", 8)
    db.admin("CREATE DATABASE `else-where`; CREATE TABLE `else-where`.`l/ne é` (cart int,"
             " FOREIGN KEY (cart) REFERENCES drover.`c@rt-é` (id) ON DELETE SET NULL);")
    url = db.login("watcher", "ALL ON drover.*", "PROCESS ON *.*")
    for command in COMMANDS:
        assert "else-where.l/ne é" in db.ask(command, "c@rt-é", url=url,
                                             code=DENIED if command in LINKED else REFUSED)
    db.admin("DROP DATABASE `else-where`;")


@case("postgres")
def rows_of_tables_that_inherit_are_never_passed_over(db):
    db.sql("CREATE TABLE log (id int PRIMARY KEY); CREATE TABLE early (PRIMARY KEY (id)) INHERITS (log);"
           "CREATE TABLE earliest (PRIMARY KEY (id), more text) INHERITS (early);"
           "CREATE TABLE late (PRIMARY KEY (id)) INHERITS (log);"
           "INSERT INTO earliest VALUES (1, 'a'), (9, 'b'); INSERT INTO late VALUES (7);")
    for own_rows in ("", "INSERT INTO log VALUES (0), (1), (8);"):
        db.sql(own_rows)
        db.refuses((FILTER, PLAIN, TENANT), "log", ("earliest", "--with-children"))
        whole = db.rows("log", columns="tableoid, id"), db.rows("earliest")
        db.accepts((FAMILY,), "log")
        assert (db.rows("log", columns="tableoid, id"), db.rows("earliest")) == whole
    for where in ("id IN (SELECT min(id) FROM earliest)", "random() < 0.5"):
        db.purge("log", where, "--with-children", code=REFUSED)
    db.sql("CREATE TABLE remark (id int PRIMARY KEY, log int);")
    db.refuses((FAMILY,), "log", ("earliest",), "--relation", "remark.log=log")
    db.accepts(COMMANDS, "earliest")
    db.sql("DELETE FROM earliest WHERE id = 1;")
    db.accepts((FILTER, PLAIN), "log")
    whole = db.rows("log", columns="tableoid, id")
    db.ask(TENANT, "log", *(word for name in ("early", "earliest", "late") for word in ("--table", name)))
    assert db.rows("log") == []
    db.drover("rollback", "1", "--yes")
    assert db.rows("log", columns="tableoid, id") == whole


@case("postgres")
def the_heirs_of_a_child_share_its_fate(db):
    db.fill("payer", "id int PRIMARY KEY", "n", 3)
    tables = ("payment", "seen")
    for t, rule in zip(tables, ("RESTRICT", "SET NULL")):
        key = f"FOREIGN KEY (payer) REFERENCES payer ON DELETE {rule}"
        db.sql(f"CREATE TABLE {t} (id int PRIMARY KEY, payer int, {key});"
               f"CREATE TABLE {t}_own (PRIMARY KEY (id), {key}) INHERITS ({t});"
               f"CREATE TABLE {t}_bare (PRIMARY KEY (id)) INHERITS ({t});"
               + "".join(f"INSERT INTO {t}{end} VALUES (1, 1), (2, 2);" for end in ("", "_own", "_bare")))
    whole = [db.rows(t, columns="tableoid, *") for t in tables]
    db.purge("payer", "id = 1", "--with-children",
             *(f"--accept=deleted-children:payment{end}.payer" for end in ("", "_own", "_bare")))
    assert db.rows("payment") == ["2\t2"] * 3 and db.rows("seen", "payer IS NULL", "id") == ["1"] * 3
    db.drover("rollback", "1", "--yes")
    assert [db.rows(t, columns="tableoid, *") for t in tables] == whole


@case("postgres")
def a_period_key_refers_to_the_rows_that_it_overlaps(db):
    if db.number("SHOW server_version_num") < 180000:
        return
    columns = "id int, item int4range, valid int4range, PRIMARY KEY (item, valid WITHOUT OVERLAPS)"
    db.fill("price", columns, "n, '[1,2)', int4range(n * 10, n * 10 + 10)", 4)
    db.sql(f"CREATE TABLE offer ({columns}, FOREIGN KEY (item, PERIOD valid) REFERENCES price);"
           "INSERT INTO offer VALUES (1, '[1,2)', '[25,35)'), (2, '[1,2)', '[41,42)');")
    whole = db.rows("price"), db.rows("offer")
    for role in "SUPERUSER", "NOSUPERUSER":  # the first may switch foreign keys off
        db.admin(f"ALTER ROLE drover {role};")
        for option, prices, offers in ("--with-children", 2, 1), ("--skip-referenced", 3, 2):
            db.purge("price", "id < 3", option)
            assert (len(db.rows("price")), len(db.rows("offer"))) == (prices, offers)
            db.drover("rollback", "1", "--yes")
            assert (db.rows("price"), db.rows("offer")) == whole
    db.sql("ALTER TABLE price ALTER id SET NOT NULL, ADD UNIQUE (id);")
    db.there_and_back("price", "id < 3", stays="id > 1")


# ---- counts that fail ----

@case("postgres")
def a_count_that_times_out_lets_only_a_part_of_the_table_go(db):
    db.fill("big", "id int PRIMARY KEY", "n", 30)
    with db.losing(rb"SELECT \(SELECT count", how="hang") as url:
        assert "--allow-all" in db.purge("big", "id > 0", url=url + "&read_timeout=3", code=REFUSED)
        db.purge("big", "id < 30", url=url + "&read_timeout=3")
    assert db.rows("big") == ["30"]


@case("postgres")
def a_read_that_times_out_shrinks_the_batch(db):
    db.fill("big", "id int PRIMARY KEY", "n", 30)
    with db.losing(rb"LIMIT 500\b", how="hang") as url:
        db.drover(*db.job("big", "id < 30", url + "&read_timeout=2"))
    assert db.rows("big") == ["30"]


@case(*SERVERS)
def without_a_count_one_row_that_stays_is_enough(db):
    db.fill("big", "id int PRIMARY KEY, v int, at timestamp NULL", "n, NULLIF(n, 450), '2001-01-01'", 900)
    with db.losing(UNBOUNDED_COUNT) as url:
        for command in SELECTIVE:
            assert "--allow-all" in db.ask(command, "big", url=url, last=900, code=REFUSED)
            db.ask(command, "big", "--dry-run", url=url, last=899)
        for where in "id > 1", "id <> 450", "v > 0":
            said = db.purge("big", where, "--dry-run", "--json", url=url)
            assert not json.JSONDecoder().raw_decode(said)[0]["estimate_known"]
        db.purge("big", "id > 0", "--dry-run", "--allow-all", url=url)
        db.drover("sql", "mask", "--url", url, "--table", "big", "--where", "id > 0", "--mask", "at=null", "--yes",
                  code=REFUSED)
        keys = pathlib.Path(db.data + ".keys")
        for upto, code in (900, REFUSED), (899, 0):
            keys.write_text("".join(f"{n + 1}\n" for n in range(upto)))
            db.purge("big", "id > 0", "--keys-from", keys, "--dry-run", url=url, code=code)
        whole = "sql", "purge", "--url", url, "--table", "big", "--mode", "truncate", "--irreversible", "--dry-run"
        db.drover(*whole)
        assert "--max-items" in db.drover(*whole, "--max-items", "5000", code=REFUSED)
        # All of a small table may fall due. Its statistics are no proof that it is small.
        aged = "--older-than", "1d", "--column", "at", "--dry-run"
        db.purge("big", "at < now()", *aged, url=url)
        db.sql("INSERT INTO big SELECT id + 900, v, at FROM big WHERE id <= 101;")
        db.purge("big", "at < now()", *aged, url=url, code=REFUSED)
    with db.losing(UNBOUNDED_COUNT, PROBE) as url:
        for command in FILTER, PLAIN:
            assert "read_timeout" in db.ask(command, "big", url=url, code=REFUSED)
    assert db.number("SELECT count(*) FROM big") == 1001


@case("postgres", "mariadb", long=SERVERS)
def without_a_count_one_row_without_children_is_enough(db):
    db.fill("big", "id int PRIMARY KEY", "n", 8)
    db.fill("line", "id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES big (id) ON DELETE CASCADE", "n", 5)
    with db.losing(UNBOUNDED_COUNT) as url:
        db.refuses((FILTER, PLAIN), "big", ("line", "--with-children"), url=url)
        for command in FILTER, PLAIN:
            for last in 0, 6:
                db.ask(command, "big", "--dry-run", url=url, last=last)


@case("mysql")
def without_a_count_the_first_rows_show_that_a_text_is_read_as_a_number(db):
    db.fill("big", "id int PRIMARY KEY, code varchar(9)", "n, CASE n WHEN 1 THEN '1' ELSE 'a' END", 8)
    with db.losing(UNBOUNDED_COUNT) as url:
        db.purge("big", "code = 0", "--dry-run", url=url, code=INPUT)
        db.purge("big", "lower(code) = 'a'", "--dry-run", url=url)


# ---- row security ----

def tenants(db, user, *policies):
    """A table with 200 rows, of which the login owns those with an even id."""
    db.fill("doc", "id int PRIMARY KEY, owner text, body text", f"n, CASE n % 2 WHEN 0 THEN '{user}' END, 'x'", 200)
    db.sql("ALTER TABLE doc ENABLE ROW LEVEL SECURITY;" +
           "".join(f"CREATE POLICY p{i} ON doc {policy};" for i, policy in enumerate(policies)))
    return db.login(user, "ALL ON doc", "CREATE ON SCHEMA public")


@case("postgres")
def a_tenant_purges_its_own_rows_with_a_warning(db):
    url = tenants(db, "acme", "USING (owner = current_user)")
    db.fill("line", "id int PRIMARY KEY REFERENCES doc", "2 * n", 0)
    db.sql("GRANT ALL ON line TO acme; DELETE FROM line;")
    whole = db.rows("doc")
    purge = db.job("doc", "id <= 5", url)
    for words, left in ((purge, 198), ((*purge, "--dest", url, "--into", "old"), 198),
                        ((*purge, "--with-children"), 198),
                        (("sql", "mask", *purge[2:], "--mask", "body=null"), 198),
                        (("tenant", "drop", "--url", url, "--tenant", "owner=acme", "--yes"), 100),
                        (("tenant", "drop", "--url", url, "--database", "public", "--table", "doc", "--yes"),
                         100)):
        shutil.rmtree(db.data, ignore_errors=True)
        assert "row security" in db.drover(*words), words  # wording: the warning has no code
        assert db.number("SELECT count(body) FROM doc") == left, words
        db.drover("rollback", "1", "--yes")
        assert db.rows("doc") == whole, words
    db.accepts((FILTER,), "doc", url=url, stays="id NOT IN (2, 4)")
    db.sql("ALTER TABLE line ENABLE ROW LEVEL SECURITY, DROP CONSTRAINT line_id_fkey,"
           " ADD FOREIGN KEY (id) REFERENCES doc ON DELETE CASCADE; INSERT INTO line VALUES (2);")
    db.refuses(SELECTIVE, "doc", ("line",), "--allow-row-security", url=url)
    db.sql("DROP TABLE line;")
    db.admin("ALTER TABLE doc OWNER TO acme, FORCE ROW LEVEL SECURITY;")
    db.ask(TENANT, "doc", "--drop-when-empty", "--irreversible", url=url, code=REFUSED)
    assert db.admin("SELECT count(*) FROM doc") == "200\n"


@case("postgres")
def a_login_that_sees_no_row_is_refused(db):
    url = tenants(db, "blind")
    by_column = "tenant", "drop", "--url", url, "--tenant", "owner=blind", "--yes"
    for policy in "", "CREATE POLICY own ON doc USING (owner = current_setting('app.tenant', true));":
        db.sql(policy)
        db.refuses(COMMANDS, "doc", ("--allow-row-security",), url=url)
        db.ask(PLAIN, "doc", "--allow-all", url=url, code=REFUSED)
        db.drover(*by_column, code=REFUSED)
    for command in COMMANDS:
        db.ask(command, "doc", "--allow-row-security", url=url)
    assert len(db.rows("doc")) == 200
    db.sql("ALTER POLICY own ON doc USING (owner = current_user);")
    for _ in "tonight", "tomorrow":  # a job that takes all of the login's rows can be repeated
        db.purge("doc", "id > 0", "--allow-all", url=url)
        db.drover(*by_column)
    db.ask(PLAIN, "doc", url=url, code=REFUSED)
    assert len(db.rows("doc")) == 100
    db.sql("DROP POLICY own ON doc; TRUNCATE doc;")
    for command in COMMANDS:
        db.ask(command, "doc", url=url)


@case("postgres")
def statistics_are_no_proof_that_a_login_sees_a_row(db):
    db.fill("big", "id int PRIMARY KEY", "n", 30)
    db.sql("ALTER TABLE big ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY; ANALYZE big;")
    with db.losing(rb"SELECT \(?(SELECT )?count\(\*\).*big") as url:
        assert "--allow-row-security" in db.ask(TENANT, "big", "--dry-run", url=url, code=REFUSED)


@case("postgres")
def a_function_in_a_policy_may_read_a_setting(db):
    db.sql("CREATE FUNCTION tenant() RETURNS text STABLE LANGUAGE sql"
           " AS $$ SELECT current_setting('app.tenant', true) $$;")
    url = tenants(db, "unset", "USING (owner = tenant())")
    assert "--allow-row-security" in db.ask(TENANT, "doc", url=url, code=REFUSED)
    db.sql("ALTER TABLE doc ADD at timestamp DEFAULT '2001-01-01';")
    db.purge("doc", "id > 0", "--older-than", "1y", "--column", "at", url=url, code=REFUSED)
    os.makedirs(db.data, exist_ok=True)
    pathlib.Path(db.data, "policies.yaml").write_text(json.dumps({"policies": {"old": {
        "store": url, "table": "doc", "older_than": {"column": "at", "age": "1y"}, "allow_scan": True,
        "approve_above": 1000, "schedule": "@daily"}}}))
    db.drover("policy", "run", "old", "--yes", code=REFUSED)
    db.sql("ALTER POLICY p0 ON doc USING (owner = current_user);")
    db.drover("policy", "run", "old", "--yes")
    assert len(db.rows("doc")) == 100
    said = db.drover("policy", "run", "old", "--yes", "--json")
    assert "nothing_due" in said and "row security" in said, said  # wording: the warning has no code


@case("postgres")
def a_login_that_loses_sight_of_planned_rows_is_blocked(db):
    url = tenants(db, "fading", "USING (owner = current_user)")
    for command, policy in ((FILTER, "false"), (TENANT, "false"), (PLAIN, "id > 100"), (FAMILY, "id > 100")):
        db.ask(command, "doc", url=url, fault="family.collected=kill" if command == FAMILY else "erase.before=kill",
               code=KILLED)
        db.sql(f"ALTER POLICY p0 ON doc USING ({policy});")
        db.drover("run", "1", "--yes", code=BLOCKED)
        assert len(db.rows("doc")) == 200
        db.sql("ALTER POLICY p0 ON doc USING (owner = current_user);")
        if command != FAMILY:
            db.drover("quarantine", "retry", "1")
            db.drover("run", "1", "--yes")
            assert len(db.rows("doc")) == (100 if command == TENANT else 198)
            db.drover("rollback", "1", "--yes")
    shutil.rmtree(db.data)
    db.drover("tenant", "drop", "--url", url, "--tenant", "owner=fading", "--yes",
              fault="family.collected=kill", code=KILLED)
    db.sql("ALTER POLICY p0 ON doc USING (false);")
    db.drover("run", "1", "--yes", code=BLOCKED)
    db.admin("ALTER ROLE fading SET app.tenant = 'fading';")
    db.sql("ALTER POLICY p0 ON doc USING (owner = current_setting('app.tenant', true));")
    db.purge("doc", "id > 0", "--allow-all", url=url, fault="erase.before=kill", code=KILLED)
    db.admin("ALTER ROLE fading RESET app.tenant;")
    db.drover("run", "1", "--yes", code=BLOCKED)
    db.admin("ALTER ROLE fading SET app.tenant = 'fading';")
    db.purge("doc", "id > 0", "--allow-all", url=url)
    assert len(db.rows("doc")) == 100


@case("postgres")
def truncate_is_not_advised_under_row_security_and_refused_to_a_blind_login(db):
    url = tenants(db, "whole", "USING (owner = current_user)")
    said = db.purge("doc", "id > 0", url=url, code=REFUSED)
    assert "--allow-all" in said and "truncate" not in said.lower(), said
    whole = "sql", "purge", "--url", url, "--table", "doc", "--irreversible", "--yes", "--mode"
    db.drover(*whole, "truncate", "--dry-run")
    db.sql("ALTER POLICY p0 ON doc USING (false);")
    for mode in "truncate", "drop":
        assert "--allow-row-security" in db.drover(*whole, mode, code=REFUSED)
    db.drover(*whole, "truncate", "--allow-row-security")
    db.drover(*whole, "truncate")


@case("postgres")
def a_subquery_must_see_all_rows(db):
    url = tenants(db, "asker", "USING (owner = current_user)")
    db.fill("note", "id int PRIMARY KEY, n int", "n, n", 8)
    db.sql("CREATE VIEW own WITH (security_invoker) AS SELECT * FROM doc; CREATE VIEW every AS SELECT * FROM doc;"
           "CREATE VIEW nested AS SELECT id FROM own; GRANT ALL ON note, own, every, nested TO asker;")
    for source, options in ("doc", ()), ("doc", ("--with-children",)), ("own", ()), ("nested", ()), ("every", ()):
        where = f"NOT EXISTS (SELECT 1 FROM {source} d WHERE d.id = note.id)"
        said = db.purge("note", where, "--dry-run", *options, url=url, code=REFUSED * (source != "every"))
        assert ("--allow-row-security" in said) == (source != "every"), said
    db.sql("CREATE TABLE wanted AS SELECT 1 AS id; GRANT ALL ON wanted TO asker;"
           "ALTER TABLE wanted ENABLE ROW LEVEL SECURITY;")
    for statement in ("DELETE FROM note WHERE id NOT IN (TABLE wanted)",
                      "DELETE FROM doc WHERE NOT EXISTS (SELECT FROM doc d WHERE d.id = doc.id + 1 OR doc.id > 9)",
                      "UPDATE note SET n = (SELECT count(*) FROM doc) WHERE id = 1"):
        words = ("sql", "run", "--url", url, statement, "--dry-run", "--accept", "unchecked-rows:doc",
                 "--accept", "unchecked-rows:note")
        assert "--allow-row-security" in db.drover(*words, code=REFUSED), statement
        db.drover(*words, "--allow-row-security", "--allow-all")
    db.purge("doc", "id IN (SELECT id FROM doc ORDER BY id LIMIT 3)", url=url)


@case("postgres")
def the_plan_warns_of_rows_that_the_login_could_not_insert(db):
    url = tenants(db, "picky", "USING (owner = current_user) WITH CHECK (owner = current_user AND id <> 190)")
    for command in SELECTIVE:
        for last in 188, 190:
            said = db.ask(command, "doc", "--dry-run", "--allow-rejected", url=url, last=last)
            assert ("(WITH CHECK)" in said) == (last == 190), said  # wording: the warning has no code
        assert "rejected-by-row-security:public.doc" in db.ask(command, "doc", url=url, last=190, code=REFUSED)


@case("postgres")
def rows_that_a_login_may_only_read_block_the_run(db):
    """The row lies beyond the first batch, where a walk may delete without reading."""
    url = tenants(db, "reader", "USING (true)", "AS RESTRICTIVE FOR DELETE USING (id <> 100)")
    db.sql("CREATE TABLE loose AS SELECT id FROM doc; GRANT ALL ON loose TO reader;"
           "ALTER TABLE loose ENABLE ROW LEVEL SECURITY; CREATE POLICY look ON loose FOR SELECT USING (true);")
    whole = db.rows("doc")
    for _ in "it can be locked", "it cannot":
        for command in COMMANDS:
            db.ask(command, "doc", "--batch-max", "40", url=url, last=150, code=BLOCKED)
            db.drover("rollback", "1", "--yes")
            assert db.rows("doc") == whole, command
        db.sql("DROP POLICY IF EXISTS fixed ON doc;"
               "CREATE POLICY fixed ON doc AS RESTRICTIVE FOR UPDATE USING (id <> 100);")
    db.drover("sql", "mask", *db.job("doc", "id <= 150", url)[2:], "--mask", "body=null", code=BLOCKED)
    db.ask(PLAIN, "loose", "--allow-no-key", url=url, code=BLOCKED)
    db.ask(TENANT, "loose", url=url, code=BLOCKED)
    db.drover("sql", "mask", *db.job("loose", "id <= 5", url)[2:], "--allow-no-key", "--mask", "id=null", code=BLOCKED)


@case("postgres")
def a_partition_without_the_foreign_key_of_its_siblings_gets_no_orphans(db):
    db.fill("cart", "id int PRIMARY KEY", "n", 8)
    db.sql("CREATE TABLE line (id int PRIMARY KEY, cart int NOT NULL) PARTITION BY RANGE (id);"
           "CREATE TABLE line_1 PARTITION OF line FOR VALUES FROM (1) TO (2);"
           "ALTER TABLE line_1 ADD FOREIGN KEY (cart) REFERENCES cart;"
           "CREATE TABLE line_2 (cart int NOT NULL, id int NOT NULL);"
           "ALTER TABLE line ATTACH PARTITION line_2 FOR VALUES FROM (2) TO (3);"
           "INSERT INTO line VALUES (1, 1), (2, 2);")
    db.accepts((FILTER, PLAIN), "cart", stays="id <= 2 OR id > 5")
    db.refuses((FAMILY, TENANT), "cart", ("line_2",))
    db.ask(FAMILY, "cart", "--relation", "line_2.cart=cart")
    assert (len(db.rows("cart")), db.rows("line")) == (3, [])


if __name__ == "__main__":
    sys.exit(run_cases(Asker))
