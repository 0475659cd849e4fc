# SPDX-License-Identifier: Apache-2.0
"""Cases of test_sql_rollback.py: a rollback that could be wrong waits for a decision, and one that has left rows out
says so."""
import json

import paths  # noqa: F401
from fake_clock import later
from harness import ALL, BLOCKED, REFUSED, SERVERS, ask, ask_json, case, run_drover, serving, until


def asked(db, *words):
    """The decisions without which the command is refused."""
    said = run_drover(db.data, "--json", *words, "--yes", code=REFUSED).stderr
    refusals = json.loads(said.splitlines()[-1])["error"]["refusals"]
    return [refusal["accept"] for refusal in refusals if refusal["accept"]]


def topics(names):
    return [(name.partition(":")[0], name.partition(".")[2]) for name in names]


def accepting(names):
    return [word for name in names for word in ("--accept", name)]


def status(db):
    return json.loads(run_drover(db.data, "--json", "status", "1").stdout)


def retype(db, table, column, kind):
    db.sql({"postgres": f"ALTER TABLE {table} ALTER {column} TYPE {kind};",
            "mariadb": f"ALTER TABLE {table} MODIFY {column} {kind};",
            "sqlite": f"ALTER TABLE {table} ADD fresh {kind}; UPDATE {table} SET fresh = {column};"
                      f"ALTER TABLE {table} DROP {column}; ALTER TABLE {table} RENAME fresh TO {column};"}[db.dialect])


def add_trigger(db, name, event, body):
    head = f"CREATE TRIGGER {name} AFTER {event} ON people FOR EACH ROW"
    if db.kind == "postgres":
        db.sql(f"CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN {body}; RETURN NULL; END$$;"
               f"{head} EXECUTE FUNCTION {name}();")
    elif db.kind == "sqlite":
        db.sql(f"{head} BEGIN {body}; END;")
    else:
        db.admin(f"{head} {body};")


@case(*ALL)
def only_a_wider_type_needs_no_decision(db):
    db.fill("prices", "id int PRIMARY KEY, price decimal(9,2)", "n, 20", 9)
    db.purge("prices", "id < 4")
    retype(db, "prices", "price", "decimal(12,2)")
    db.drover("rollback", "1", "--dry-run")
    retype(db, "prices", "price", "bigint")
    names = asked(db, "rollback", "1")
    assert topics(names) == [("retyped-column", "prices.price")] and asked(db, "restore", "1", "id=1") == names
    assert names[0] in db.drover("rollback", "1", "--dry-run", code=BLOCKED)
    assert (status(db)["status"], len(db.rows("prices"))) == ("done", 6)
    db.drover("restore", "1", "id=1", "--yes", *accepting(names))
    assert len(db.rows("prices")) == 7
    db.drover("rollback", "1", "--yes", *accepting(names))
    assert len(db.rows("prices", "price = 20")) == 9


@case("sqlite", "postgres")
def the_undo_of_a_mask_needs_the_decision_too(db):
    db.fill("prices", "id int PRIMARY KEY, price decimal(9,2)", "n, 20", 9)
    db.drover("sql", "mask", "--url", db.url, "--table", "prices", "--where", "id < 4", "--mask", "price=null", "--yes")
    retype(db, "prices", "price", "decimal(5,2)")
    db.drover("rollback", "1", "--yes", *accepting(asked(db, "rollback", "1")))
    assert len(db.rows("prices", "price = 20")) == 9


@case(*ALL)
def a_daemon_asks_about_a_replaced_column_and_obeys_the_answer(db):
    db.fill("logins", "id int PRIMARY KEY, token text, n int", "n, 'plain', n", 9)
    db.purge("logins", "id < 4")
    db.sql("ALTER TABLE logins ADD digest text; UPDATE logins SET digest = 'hashed'; ALTER TABLE logins DROP token;"
           "ALTER TABLE logins RENAME COLUMN digest TO token;")
    with serving("--data", db.data) as daemon:
        code, text = ask(daemon.port, "POST", "/operations/1/rollback", {})
        names = [refusal["accept"] for refusal in json.loads(text)["error"]["refusals"]]
        assert code >= 400 and topics(names) == [("replaced-column", "logins.token")], text
        assert ask_json(daemon.port, "/operations/1")["status"] == "done"
        ask_json(daemon.port, "/operations/1/rollback", {"accept": names})
        until(lambda: ask_json(daemon.port, "/operations/1")["status"] == "rolled back")
    assert len(db.rows("logins", "token = 'plain'")) == 3


@case("sqlite", "postgres", "mariadb")
def an_update_does_not_come_back_into_a_replaced_column(db):
    db.fill("prices", "cents int, tax int, id int PRIMARY KEY", "n, n, n", 9)
    update = "sql", "update", "--url", db.url, "--table", "prices", "--where", "id < 4", "--yes"
    db.drover(*update, "--set", "tax = 0", "--set", "cents = 0")
    db.drover("rollback", "1", "--yes")
    db.drover(*update, "--set", "cents = 0")
    db.sql("ALTER TABLE prices ADD wide int; UPDATE prices SET wide = cents * 100; ALTER TABLE prices DROP cents;"
           "ALTER TABLE prices RENAME COLUMN wide TO cents;")
    assert "replaced-column" in db.drover("rollback", "2", "--yes", code=REFUSED)
    assert len(db.rows("prices", "cents = 0")) == 3


@case("sqlite", "postgres", "mariadb")
def nobody_is_greeted_again_without_a_decision(db):
    db.fill("people", "id int PRIMARY KEY", "n", 9)
    db.fill("total", "n int PRIMARY KEY", "9", 1)
    db.sql("CREATE TABLE mails (id int);")
    add_trigger(db, "up", "INSERT", "UPDATE total SET n = n + 1")
    add_trigger(db, "down", "DELETE", "UPDATE total SET n = n - 1")
    db.purge("people", "id < 4", "--allow-triggers")
    db.drover("rollback", "1", "--dry-run")
    add_trigger(db, "greet", "INSERT", "INSERT INTO mails VALUES (NEW.id)")
    names = asked(db, "rollback", "1")
    assert topics(names) == [("triggers-fire-again", "people")] and len(db.rows("people")) == 6
    db.drover("stop", "1", "--rollback", "--yes", code=BLOCKED)  # it asks nothing, so the worker must decide
    assert (len(db.rows("people")), db.rows("mails")) == (6, [])
    can_disable = db.kind == "postgres"
    db.drover("rollback", "1", "--yes", *["--undo-without-triggers"] if can_disable else accepting(names))
    assert (len(db.rows("people")), db.rows("total"), len(db.rows("mails"))) == (9, ["9"], 0 if can_disable else 3)


@case("postgres")
def a_sequence_that_cannot_be_moved_needs_a_grant(db):
    db.sql("CREATE TABLE tickets (id serial PRIMARY KEY); INSERT INTO tickets SELECT FROM generate_series(1, 9);")
    db.admin("CREATE USER clerk PASSWORD 'first'; GRANT SELECT, INSERT, DELETE ON tickets TO clerk;")
    url = db.url.replace(f"drover:{db.password_url}", "clerk:first")
    db.purge("tickets", "id < 4", url=url)
    db.drover("rollback", "1", "--yes", "--url", url)
    db.purge("tickets", "id < 4", url=url)
    db.sql("TRUNCATE tickets RESTART IDENTITY;")
    grant = "GRANT USAGE, UPDATE ON SEQUENCE tickets_id_seq TO clerk"
    assert grant in db.drover("rollback", "1", "--yes", "--url", url, code=REFUSED) and not db.rows("tickets")
    db.drover("rollback", "1", "--dry-run", "--url", url, "--accept", "unmoved-sequences")
    db.sql(f"{grant};")
    db.drover("rollback", "1", "--yes", "--url", url)
    assert db.number("SELECT nextval('tickets_id_seq')") == 4


@case("sqlite", long=SERVERS)
def conflicts_are_no_success_and_keep_the_archive(db):
    db.fill("taken", "id int PRIMARY KEY, v int", "n, n", 9)
    db.purge("taken", "id < 4")
    db.sql("INSERT INTO taken VALUES (2, 0);")
    db.drover("rollback", "1", "--dry-run", code=BLOCKED)
    db.drover("rollback", "1", "--yes", code=BLOCKED)
    assert (status(db)["cause"], status(db)["kept_as_incomplete"]) == ("incomplete", True)
    run_drover(db.data, "archive", "expire", "--due", variables=later(33))
    assert not status(db)["archive_expired"]
    assert "overdue_archives" not in run_drover(db.data, "health").stdout
    assert "overdue_archives" in run_drover(db.data, "health", variables=later(33)).stdout
    db.sql("DELETE FROM taken WHERE id = 2;")
    db.drover("rollback", "1", "--yes")
    assert status(db)["cause"] is None and len(db.rows("taken", "v = id")) == 9
    run_drover(db.data, "archive", "expire", "--due", variables=later(33))
    assert status(db)["archive_expired"]
