#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan=sqlite plain newer=postgres
"""The plan's undo line is a result: the undo was rehearsed with the rollback's login and triggers, or the line says
that it is untested. A rehearsal that fails refuses the job, and its cure works. A trial leaves nothing unnamed behind.
test_undo_line.py BUILD [NAME...]; see support/harness.py."""
import json
import re
import shutil
import sys

import paths  # noqa: F401
from harness import BLOCKED, KILLED, REFUSED, accept, case, run_cases, run_drover
from sql_site import open_site

ENGINES = "sqlite", "postgres", "mariadb"
FORMS = (), ("--with-children",)
OWNER_OPTION = "--undo-without-triggers"
GIVE_ID = {"postgres": "NEW.id := nextval('ids')", "mariadb": "SET NEW.id = NEXTVAL(ids)"}


def add_trigger(db, name, when, table, body):
    if db.kind == "postgres":
        db.sql(f"CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS"
               f" $$ BEGIN {body}; RETURN COALESCE(NEW, OLD); END $$;"
               f"CREATE TRIGGER {name} {when} ON {table} FOR EACH ROW EXECUTE FUNCTION {name}();")
    elif db.kind == "mariadb":
        db.admin(f"DELIMITER //\nCREATE TRIGGER {name} {when} ON {table} FOR EACH ROW BEGIN {body}; END//")
    else:
        db.sql(f"CREATE TRIGGER {name} {when} ON {table} FOR EACH ROW BEGIN {body}; END;")


def refuse_if(db, condition):
    return {"postgres": f"IF {condition} THEN RAISE 'not allowed'; END IF",
            "mariadb": f"IF {condition} THEN SIGNAL SQLSTATE '45000'; END IF",
            "sqlite": f"SELECT RAISE(ABORT, 'not allowed') WHERE {condition}"}[db.kind]


def fill_builds(db, columns="id int PRIMARY KEY, v int"):
    """A table whose trigger gives every new row its id. Returns its rows."""
    db.fill("builds", columns, "n, n", 20)
    db.sql("CREATE SEQUENCE ids START WITH 1000" + (" NOCACHE;" if db.kind == "mariadb" else ";"))
    add_trigger(db, "give_id", "BEFORE INSERT", "builds", GIVE_ID[db.kind])
    return db.rows("builds")


def next_id(db):
    return db.number({"postgres": "SELECT last_value + is_called::int FROM ids",
                      "mariadb": "SELECT next_not_cached_value FROM ids"}[db.kind])


def answer(db, *words, code=0):
    return json.loads(run_drover(db.data, *words, "--json", code=code).stdout)


def plan(db, table, where, *options, url=None, code=0):
    return answer(db, *db.job(table, where, url), *options, "--dry-run", code=code)


def update(db, table, assignment, where="id < 9"):
    shutil.rmtree(db.data, ignore_errors=True)
    return "sql", "update", "--url", db.url, "--table", table, "--set", assignment, "--where", where, "--yes"


def scope(planned, label):
    return " ".join(line["text"] for line in planned["scope"] if line["label"] == label)


def is_tested(planned):
    return planned["rehearsed"] and "undo_untested" not in planned


def undo_line(said):
    return next(line for line in said.splitlines() if line.startswith("undo:"))


def disabled_triggers(db):
    return db.number("SELECT count(*) FROM pg_trigger WHERE tgenabled <> 'O'")


def conflicts(db):
    lines = run_drover(db.data, "archive", "conflicts", "1", "--json").stdout
    return re.findall(r'"cause": ?"(\w+)"', lines), lines


# ---- triggers in the way ----


@case("postgres")
def an_owner_gets_past_a_trigger_that_assigns_ids(db):
    whole = fill_builds(db)
    for form in FORMS:
        said = db.purge("builds", "id < 9", "--allow-triggers", *form, code=REFUSED)
        assert OWNER_OPTION in said and "give_id" in said and "sequence ids" in said, said
        before = next_id(db)
        assert is_tested(plan(db, "builds", "id < 9", "--allow-triggers", OWNER_OPTION, *form))
        db.there_and_back("builds", "id < 9", "--allow-triggers", OWNER_OPTION, *form, batch=3)
        assert (db.rows("builds"), next_id(db), disabled_triggers(db)) == (whole, before, 0)


@case("postgres")
def the_option_also_serves_partitions_deferred_keys_and_restores(db):
    db.fill("teams", "id int PRIMARY KEY", "n", 20)
    db.sql("CREATE TABLE builds (id int PRIMARY KEY, v int NOT NULL REFERENCES teams DEFERRABLE INITIALLY DEFERRED)"
           " PARTITION BY HASH (id); CREATE SEQUENCE ids START 1000;" +
           "".join(f"CREATE TABLE b{n} PARTITION OF builds FOR VALUES WITH (MODULUS 2, REMAINDER {n});" for n in (0, 1))
           + "INSERT INTO builds SELECT id, id FROM teams;")
    add_trigger(db, "give_id", "BEFORE INSERT", "builds", GIVE_ID[db.kind])
    whole = db.rows("builds")
    db.purge("teams", "id < 9", "--with-children", "--allow-triggers", OWNER_OPTION)
    db.drover("rollback", "1", "--yes")
    assert db.rows("builds") == whole
    db.purge("builds", "id < 9", "--allow-triggers", OWNER_OPTION)
    db.drover("restore", "1", "--yes")
    assert (db.rows("builds"), disabled_triggers(db)) == (whole, 0)


@case("postgres")
def a_rollback_takes_the_option_later_and_a_kill_leaves_the_triggers_on(db):
    whole = fill_builds(db)
    for form, fault in zip(FORMS, ("store.sql.restore.inserted", "family.changed")):
        db.purge("builds", "id < 9", "--allow-triggers", "--allow-rejected", *form)
        db.drover("rollback", "1", "--yes", code=BLOCKED)
        causes, lines = conflicts(db)
        assert set(causes) == {"altered"} and OWNER_OPTION in lines, lines
        db.drover("rollback", "1", "--yes", OWNER_OPTION, fault=f"{fault}=kill", code=KILLED)
        assert (len(db.rows("builds")), disabled_triggers(db)) == (12, 0)
        db.drover("rollback", "1", "--yes")
        assert (db.rows("builds"), disabled_triggers(db)) == (whole, 0)


@case("postgres")
def another_login_is_told_a_grant_that_works(db):
    fill_builds(db)
    db.admin("CREATE USER clerk PASSWORD 'first'; GRANT ALL ON builds, ids TO clerk;")
    url = db.url.replace(f"drover:{db.password_url}", "clerk:first")
    said = db.purge("builds", "id < 9", "--allow-triggers", url=url, code=REFUSED)
    assert said.count("GRANT") == db.purge("builds", "id < 9", "--allow-triggers", OWNER_OPTION, url=url,
                                           code=REFUSED).count("GRANT") > 0
    whole = db.rows("builds")
    db.admin(re.search(r"GRANT .*? TO clerk", said)[0])
    db.purge("builds", "id < 9", "--allow-triggers", url=url)
    db.drover("rollback", "1", "--yes")
    assert db.rows("builds") == whole
    db.admin("DROP OWNED BY clerk;")


@case("mariadb")
def a_trigger_that_cannot_be_off_is_named_and_dropping_it_works(db):
    whole = fill_builds(db)
    for form in FORMS:
        said = db.purge("builds", "id < 9", "--allow-triggers", *form, code=REFUSED)
        assert "give_id" in said and "--allow-rejected" in said and OWNER_OPTION not in said, said
    assert "undo_untested" in plan(db, "builds", "id < 9", "--allow-triggers", "--allow-rejected")
    db.purge("builds", "id < 9", "--allow-triggers", "--allow-rejected")
    db.admin("DROP TRIGGER give_id;")
    db.drover("rollback", "1", "--yes")
    assert db.rows("builds") == whole


@case("postgres", "mariadb")
def the_rehearsal_finds_a_trigger_that_only_a_late_family_has(db):
    db.fill("teams", "id int PRIMARY KEY", "n", 30)
    fill_builds(db, "id int PRIMARY KEY, v int NOT NULL, FOREIGN KEY (v) REFERENCES teams (id)")
    db.sql("DELETE FROM builds WHERE id < 15;")
    assert "give_id" in db.purge("teams", "id < 18", "--with-children", "--allow-triggers", code=REFUSED)


@case("postgres", "mariadb")
def a_duplicate_that_a_trigger_writes_is_a_misfit(db):
    db.fill("tasks", "id int PRIMARY KEY", "n", 20)
    db.fill("lookup", "task int PRIMARY KEY", "n", 20)
    add_trigger(db, "enter", "AFTER INSERT", "tasks", "INSERT INTO lookup VALUES (NEW.id)")
    db.purge("tasks", "id < 9", "--allow-triggers", code=REFUSED)
    db.sql("DELETE FROM lookup WHERE task < 8;")
    db.purge("tasks", "id < 9", "--allow-triggers")
    db.drover("rollback", "1", "--yes", *accept(db, "triggers-fire-again", "tasks"), code=BLOCKED)
    assert conflicts(db)[0] == ["refused"] and len(db.rows("tasks")) == 19


@case(*ENGINES)
def an_update_that_a_trigger_would_not_let_go_back_is_refused(db):
    db.fill("orders", "id int PRIMARY KEY, state int", "n, 1", 20)
    add_trigger(db, "forward", "BEFORE UPDATE", "orders", refuse_if(db, "NEW.state < OLD.state"))
    whole = db.rows("orders")
    said = db.drover(*update(db, "orders", "state = 2"), "--allow-triggers", code=REFUSED)
    assert "forward" in said and (OWNER_OPTION in said) == (db.kind != "mariadb"), said
    if db.kind != "mariadb":
        db.drover(*update(db, "orders", "state = 2"), "--allow-triggers", OWNER_OPTION)
        db.drover("rollback", "1", "--yes")
    assert db.rows("orders") == whole


@case("postgres")
def the_option_leaves_counters_on(db):
    whole = fill_builds(db)
    db.fill("total", "n int", "20", 1)
    add_trigger(db, "up", "AFTER INSERT", "builds", "UPDATE total SET n = n + 1")
    add_trigger(db, "down", "AFTER DELETE", "builds", "UPDATE total SET n = n - 1")
    for form in FORMS:
        db.there_and_back("builds", "id < 9", "--allow-triggers", OWNER_OPTION, *form)
        assert (db.rows("builds"), db.rows("total"), next_id(db)) == (whole, ["20"], 1000)


@case("sqlite", "postgres")
def an_update_without_triggers_gets_its_derived_columns_back(db):
    db.fill("orders", "id int PRIMARY KEY, state int, title text, loud text, words text", "n, 1, 'a', 'A', NULL", 20)
    if db.kind == "postgres":
        db.sql("ALTER TABLE orders ALTER words TYPE tsvector USING to_tsvector('simple', title); CREATE TRIGGER search"
               " BEFORE UPDATE ON orders FOR EACH ROW"
               " EXECUTE FUNCTION tsvector_update_trigger(words, 'pg_catalog.simple', title);")
    derive = {"postgres": "NEW.loud := upper(NEW.title)",
              "sqlite": "UPDATE orders SET loud = upper(NEW.title) WHERE id = NEW.id"}[db.kind]
    add_trigger(db, "forward", "BEFORE UPDATE" if db.kind == "postgres" else "AFTER UPDATE OF state, title", "orders",
                f"{refuse_if(db, 'NEW.state < OLD.state')}; {derive}")
    whole = db.rows("orders")
    db.drover(*update(db, "orders", "state = 2, title = 'b'"), "--allow-triggers", OWNER_OPTION)
    assert db.rows("orders", "id = 1", "loud") == ["B"]
    db.drover("rollback", "1", "--yes")
    assert db.rows("orders") == whole


@case("postgres")
def a_trigger_of_one_partition_leaves_the_undo_in_doubt(db):
    db.sql("CREATE TABLE builds (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE SEQUENCE ids START 500;"
           "CREATE TABLE early PARTITION OF builds FOR VALUES FROM (0) TO (10);"
           "CREATE TABLE late PARTITION OF builds DEFAULT; INSERT INTO builds SELECT generate_series(1, 30);")
    add_trigger(db, "give_id", "BEFORE INSERT", "late", GIVE_ID[db.kind])
    for form in FORMS:
        assert "late" in plan(db, "builds", "id < 20", "--allow-triggers", *form)["undo_untested"]


@case("postgres")
def a_trigger_that_only_marks_rows_refuses_the_job(db):
    db.fill("notes", "id int PRIMARY KEY, gone bool", "n, false", 20)
    add_trigger(db, "mark", "BEFORE DELETE", "notes", "UPDATE notes SET gone = true WHERE id = OLD.id; RETURN NULL")
    for form in FORMS:
        db.purge("notes", "id < 9", "--allow-triggers", *form, code=REFUSED)
    assert db.rows("notes", "gone") == []


@case("sqlite", "postgres")
def a_trigger_that_may_delete_the_parent_leaves_the_undo_in_doubt(db):
    db.fill("albums", "id int PRIMARY KEY", "n", 3)
    db.fill("photos", "id int PRIMARY KEY, album int NOT NULL REFERENCES albums", "n, 1 + (n - 1) / 10", 30)
    add_trigger(db, "drop_empty", "AFTER DELETE", "photos", "DELETE FROM albums WHERE id = OLD.album"
                " AND NOT EXISTS (SELECT 1 FROM photos WHERE album = OLD.album)")
    for is_made_anew in False, True:
        if is_made_anew:
            add_trigger(db, "make_album", "BEFORE INSERT", "photos", "INSERT INTO albums SELECT NEW.album"
                        " WHERE NOT EXISTS (SELECT 1 FROM albums WHERE id = NEW.album)")
        for form in FORMS:
            assert "albums" in plan(db, "photos", "id < 15", "--allow-triggers", *form)["undo_untested"]


@case("postgres")
def a_deferred_trigger_that_needs_more_rows_refuses_nothing(db):
    db.fill("entries", "id int PRIMARY KEY, amount int", "n, 1 - 2 * (n % 2)", 20)
    db.sql("CREATE FUNCTION balance() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN"
           f" {refuse_if(db, '(SELECT sum(amount) FROM entries) <> 0')}; RETURN NULL; END $$; CREATE CONSTRAINT TRIGGER"
           " balance AFTER DELETE ON entries INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION balance();")
    for form in FORMS:
        assert plan(db, "entries", "id <= 10", "--allow-triggers", *form)["undo_untested"]
    db.there_and_back("entries", "id <= 10", "--allow-triggers", "--batch-min", "100")


@case("mariadb")
def a_used_counter_of_the_table_itself_is_named(db):
    db.fill("docs", "id int AUTO_INCREMENT PRIMARY KEY", "n", 20)
    add_trigger(db, "renumber", "BEFORE INSERT", "docs", "SET NEW.id = NULL")
    assert "AUTO_INCREMENT of docs" in db.purge("docs", "id < 9", "--allow-triggers", code=REFUSED)  # wording: a name


@case(*ENGINES)
def a_trigger_that_forbids_the_delete_refuses_the_job(db):
    db.fill("tags", "id int PRIMARY KEY", "n", 20)
    add_trigger(db, "keep", "BEFORE DELETE", "tags", refuse_if(db, "OLD.id < 5"))
    for form in FORMS:
        db.purge("tags", "id < 9", "--allow-triggers", *form, code=REFUSED)
        db.there_and_back("tags", "id > 9", "--allow-triggers", *form)


@case("sqlite", "postgres")
def a_trigger_that_deletes_the_parent_refuses_the_job(db):
    db.fill("hosts", "id int PRIMARY KEY", "n", 20)
    db.fill("static_hosts", "id int PRIMARY KEY REFERENCES hosts ON DELETE CASCADE", "n", 20)
    add_trigger(db, "drop_host", "AFTER DELETE", "static_hosts", "DELETE FROM hosts WHERE id = OLD.id")
    for form in FORMS:
        assert OWNER_OPTION not in db.purge("static_hosts", "id < 9", "--allow-triggers", *form, code=REFUSED)
    db.purge("hosts", "id < 9", "--allow-triggers", "--with-children", code=REFUSED)
    assert len(db.rows("hosts")) == len(db.rows("static_hosts")) == 20


@case("postgres", "mariadb")
def any_error_of_a_trigger_keeps_only_its_row_out(db):
    db.fill("scopes", "id int PRIMARY KEY", "n", 20)
    nothing = "NULL" if db.kind == "postgres" else "DO 0"
    add_trigger(db, "by_kind", "BEFORE INSERT", "scopes", f"CASE WHEN NEW.id <> 8 THEN {nothing}; END CASE")
    db.purge("scopes", "id < 9", "--allow-triggers")
    db.drover("rollback", "1", "--yes", code=BLOCKED)
    assert conflicts(db)[0] == ["refused"] and len(db.rows("scopes")) == 19


@case(*ENGINES)
def the_plan_warns_of_rows_that_a_trigger_deletes_for_good(db):
    db.fill("books", "id int PRIMARY KEY", "n", 20)
    db.fill("notes", "id int PRIMARY KEY, book int", "n, n", 20)
    add_trigger(db, "tidy", "AFTER DELETE", "books", "DELETE FROM notes WHERE book = OLD.id")

    def losses(*options):
        planned = plan(db, "books", "id < 9", "--allow-triggers", *options)
        found = [w for w in planned["warnings"] if w["code"] == "incomplete_undo" and "notes" in w["message"]]
        assert is_tested(planned) == (not found)
        return found

    assert losses() and losses("--with-children")
    assert not losses("--with-children", "--relation", "notes.book=books")
    assert len(db.rows("notes")) == 20


# ---- what a trial leaves behind ----


@case(*ENGINES)
def triggers_are_rehearsed_and_used_numbers_are_named(db):
    key = {"sqlite": "INTEGER PRIMARY KEY AUTOINCREMENT", "mariadb": "int AUTO_INCREMENT PRIMARY KEY",
           "postgres": "serial PRIMARY KEY"}[db.kind]
    db.fill("items", "id int PRIMARY KEY", "n", 20)
    db.sql(f"CREATE TABLE audit (n {key}, item int);")
    add_trigger(db, "log_in", "AFTER INSERT", "items", "INSERT INTO audit (item) VALUES (NEW.id)")
    for form in FORMS:
        planned = plan(db, "items", "id < 9", "--allow-triggers", *form)
        assert is_tested(planned) and ("audit" in scope(planned, "numbers")) == (db.kind != "sqlite"), planned
    db.purge("items", "id < 9", "--allow-triggers")
    said = db.drover("rollback", "1", "--dry-run", *accept(db, "triggers-fire-again", "items"))
    assert ("used up" in said) == (db.kind != "sqlite")  # wording: has no code
    assert db.rows("audit") == []


@case("postgres", "mariadb")
def no_trigger_runs_before_the_user_has_agreed(db):
    fill_builds(db)
    before = next_id(db)
    for form in FORMS:
        assert "--allow-triggers" in db.purge("builds", "id < 9", *form, code=REFUSED)
    assert next_id(db) == before


@case("postgres", "mariadb")
def triggers_that_act_for_good_are_not_tried(db):
    db.fill("items", "id int PRIMARY KEY", "n", 20)
    if db.kind == "postgres":
        db.sql("CREATE SEQUENCE ids; CREATE FUNCTION mark(n int) RETURNS bigint LANGUAGE sql AS"
               " $$ SELECT setval('ids', 500 + n) $$;")
        add_trigger(db, "tell", "AFTER INSERT", "items", "PERFORM mark(NEW.id)")
    else:
        db.sql("CREATE TABLE ids (next_not_cached_value int) ENGINE=MyISAM; INSERT INTO ids VALUES (1);")
        add_trigger(db, "tell", "AFTER INSERT", "items", "UPDATE ids SET next_not_cached_value = 500")
    whole, decision = db.rows("items"), accept(db, "triggers-fire-again", "items")
    for form in FORMS:
        before = next_id(db)
        planned = plan(db, "items", "id < 9", "--allow-triggers", *form)
        assert not planned["rehearsed"] and planned["undo_untested"]
        said = db.purge("items", "id < 9", "--allow-triggers", "--dry-run", *form)
        assert planned["undo_untested"] in undo_line(said)
        db.purge("items", "id < 9", "--allow-triggers", *form)
        assert answer(db, "rollback", "1", "--dry-run", *decision)["items"]["undone"] == 8
        assert next_id(db) == before
        db.drover("rollback", "1", "--yes", *decision)
        assert db.rows("items") == whole and next_id(db) >= 500
        db.sql("SELECT setval('ids', 1);" if db.kind == "postgres" else "UPDATE ids SET next_not_cached_value = 1;")


@case("postgres")
def a_trigger_that_calls_another_server_is_not_tried(db):
    db.admin("CREATE EXTENSION dblink;")
    db.fill("items", "id int PRIMARY KEY", "n", 20)
    add_trigger(db, "tell", "AFTER DELETE", "items", "PERFORM dblink_exec('never_opened', 'SELECT 1')")
    assert "dblink_exec" in plan(db, "items", "id < 9", "--allow-triggers")["undo_untested"]
    db.fill("outer_items", "id int PRIMARY KEY", "n", 20)
    add_trigger(db, "pass_on", "AFTER DELETE", "outer_items", "EXECUTE 'DELETE FROM it' || 'ems'")
    for form in FORMS:
        assert "dblink_exec" in plan(db, "outer_items", "id < 9", "--allow-triggers", *form)["undo_untested"]
    db.sql("DROP FUNCTION tell CASCADE;")  # an extension that nothing uses is harmless
    assert is_tested(plan(db, "outer_items", "id < 9", "--allow-triggers"))
    db.admin("DROP EXTENSION dblink;")


@case("postgres", "mariadb")
def an_update_that_draws_numbers_is_not_rehearsed(db):
    db.fill("invoices", "id int PRIMARY KEY, number int", "n, 0", 20)
    db.sql("CREATE SEQUENCE ids;")
    job = update(db, "invoices", "number = " + ("nextval('ids')" if db.kind == "postgres" else "NEXT VALUE FOR ids"))
    assert answer(db, *job, "--dry-run")["undo_untested"]
    db.drover(*job)
    assert db.rows("invoices", "id < 9", "number") == sorted(str(n) for n in range(1, 9))


# ---- the line ----


@case("postgres", "mariadb")
def a_file_of_statements_passes_on_what_is_untested(db):
    db.fill("tried", "id int PRIMARY KEY", "n", 20)
    db.fill("busy", "id int PRIMARY KEY", "n", 20)
    job = "sql", "run", "--url", db.url, "DELETE FROM tried WHERE id = 1; DELETE FROM busy WHERE id = 1", "--dry-run"
    assert is_tested(answer(db, *job))
    with db.transaction("SELECT id FROM busy WHERE id = 1 FOR UPDATE"):
        reason = answer(db, *job)["undo_untested"]
        assert "busy" in reason and reason in undo_line(db.drover(*job))
        assert "undo_untested" not in plan(db, "busy", "id = 1", "--irreversible")


@case("sqlite")
def a_statement_that_cannot_be_checked_yet_is_untested(db):
    db.fill("notes", "id int PRIMARY KEY", "n", 20)
    db.fill("tags", "id int PRIMARY KEY REFERENCES notes ON DELETE CASCADE", "n", 20)
    text = "DELETE FROM tags WHERE id < 5; DELETE FROM notes WHERE id < 5"
    assert answer(db, "sql", "run", "--url", db.url, text, "--dry-run")["undo_untested"]


sys.exit(run_cases(open_site))
