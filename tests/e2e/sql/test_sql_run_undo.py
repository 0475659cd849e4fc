#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan=^sqlite plain='^(?!sqlite)'
"""A file has one undo, also when its statements change the same rows. Its dry run and a second run agree with it."""
import json
import shutil
import sys

import paths  # noqa: F401
from harness import BLOCKED, KILLED, case, run_cases, run_drover, start_over
from sql_site import open_site

ENGINES = ("sqlite", "postgres", "mariadb", "mysql")
COUNTS = ("done", "undone", "conflicts", "misfits")
VALUES = "id, price, state, note"
OVERLAPPING = ("UPDATE t SET price = price * 100{0} WHERE id <= 20;"
               "UPDATE t SET price = price + 1, state = 'checked'{0} WHERE id <= 15;"
               "UPDATE t SET state = 'open'{0} WHERE id <= 10;"
               "DELETE FROM t WHERE id BETWEEN 8 AND 17;")
CHANGES = 20 + 15 + 10 + 10
CLOCK = {"sqlite": "strftime('%Y-%m-%d %H:%M:%f', 'now')", "postgres": "now()", "mariadb": "now(6)"}


def create(site, stamp=None):
    """`stamp` says what maintains updated_at."""
    time = {"sqlite": "text", "postgres": "timestamptz", "mariadb": "datetime(6)"}[site.dialect]
    time += " ON UPDATE current_timestamp(6)" * (stamp == "column")
    site.fill("t", f"id int PRIMARY KEY, price int, state varchar(9), note varchar(9), updated_at {time}",
              "n, n, 'open', '', '2020-01-01 00:00:00'", rows=30)
    if stamp == "trigger" and site.dialect == "sqlite":
        site.sql("CREATE TRIGGER stamp AFTER UPDATE ON t BEGIN"
                 f" UPDATE t SET updated_at = {CLOCK['sqlite']} WHERE id = NEW.id; END;")
    elif stamp == "trigger" and site.dialect == "postgres":
        site.sql("CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS"
                 " 'BEGIN NEW.updated_at = now(); RETURN NEW; END';"
                 "CREATE TRIGGER stamp BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION stamp();")
    elif stamp == "trigger":
        site.admin("CREATE TRIGGER stamp BEFORE UPDATE ON t FOR EACH ROW SET NEW.updated_at = now(6);")
    return site.rows("t", columns=VALUES)


def run(site, sql, *words):
    site.drover("sql", "run", "--url", site.url, "--yes", "--allow-scan", "--allow-triggers", "--batch-max", "8", sql,
                *words)


def roll_back(site, *words, code=0):
    """Returns the counts, which the dry run must have foreseen."""
    plan = json.loads(run_drover(site.data, "rollback", "1", "--dry-run", "--json", *words, code=code).stdout)
    site.drover("rollback", "1", "--yes", *words, code=code)
    promised, kept = ([items[count] for count in COUNTS] for items in (plan["items"], site.items()))
    assert promised == kept, (promised, kept, plan["not_restored"])
    return dict(zip(COUNTS, kept))


def conflicts(site):
    lines = run_drover(site.data, "archive", "conflicts", "1", "--json").stdout.splitlines()
    return {json.loads(line)["key"]["id"] for line in lines}


def stamps(site):
    return (None, "trigger", "column")[:3 if site.dialect == "mariadb" else 2]


@case(*ENGINES)
def statements_on_the_same_rows_are_undone_without_conflicts(site):
    for stamp in stamps(site):
        start_over(site)
        before = create(site, stamp)
        run(site, OVERLAPPING.format(f", updated_at = {CLOCK[site.dialect]}" * bool(stamp)))
        for _ in 1, 2:
            assert roll_back(site) == {"done": CHANGES, "undone": CHANGES, "conflicts": 0, "misfits": 0}, stamp
            assert site.rows("t", columns=VALUES) == before, stamp


@case(*ENGINES)
def a_write_of_the_application_is_a_conflict(site):
    """Row 19 gets the price that it has, which only its time shows."""
    for stamp in stamps(site)[1:]:
        start_over(site)
        before = create(site, stamp)
        run(site, OVERLAPPING.format(f", updated_at = {CLOCK[site.dialect]}"))
        site.sql("UPDATE t SET price = 7 WHERE id = 1; UPDATE t SET note = 'mine' WHERE id = 2;"
                 f"UPDATE t SET price = price, updated_at = {CLOCK[site.dialect]} WHERE id = 19;"
                 "INSERT INTO t VALUES (9, 5, 'new', '', NULL);")
        written = site.rows("t", "id IN (1, 2, 9, 19)")
        assert "overwritten" in site.drover("rollback", "1", "--dry-run", code=BLOCKED)  # wording: the manual names it
        for _ in 1, 2:
            roll_back(site, code=BLOCKED)
            assert conflicts(site) == {1, 2, 9, 19}, stamp
            assert site.rows("t", "id IN (1, 2, 9, 19)") == written, stamp
            assert len(set(before) - set(site.rows("t", columns=VALUES))) == 4, stamp


@case("sqlite", "postgres")
def an_interrupted_rollback_goes_on_without_conflicts(site):
    for fault in "restore.after@4=kill", "child.turned_back@3=kill":
        start_over(site)
        before = create(site, "trigger")
        run(site, OVERLAPPING.format(f", updated_at = {CLOCK[site.dialect]}"))
        site.drover("rollback", "1", "--yes", fault=fault, code=KILLED)
        assert roll_back(site)["conflicts"] == 0
        assert site.rows("t", columns=VALUES) == before


@case("sqlite", "postgres", "mariadb")
def the_dry_run_foresees_constraints_and_holds(site):
    site.fill("t", "id int PRIMARY KEY, email int UNIQUE, low int, high int, CHECK (low <= high)", "n, n, 1, 2", rows=9)
    before = site.rows("t")
    run(site, "DELETE FROM t WHERE id = 1; UPDATE t SET email = 1 WHERE id = 2; UPDATE t SET email = 2 WHERE id = 3;"
              "UPDATE t SET high = 20 WHERE id > 5; UPDATE t SET low = 10 WHERE id > 5; DELETE FROM t WHERE id = 9;")
    site.drover("legal-hold", "add", "h", "--url", site.url, "--table", "t", "--where", "id >= 8", "--note", "x")
    assert roll_back(site, code=BLOCKED)["conflicts"] == 4
    site.drover("legal-hold", "release", "h", "--yes")
    assert roll_back(site)["conflicts"] == 0
    assert site.rows("t") == before


@case("sqlite", "postgres", "mariadb")
def options_apply_to_every_statement(site):
    before = create(site)
    run(site, OVERLAPPING.format(""))
    site.sql("ALTER TABLE t RENAME COLUMN price TO cents;")
    assert roll_back(site, code=9)["misfits"] > 0
    assert roll_back(site, "--rename-column", "price=cents")["undone"] == CHANGES
    assert site.rows("t", columns=VALUES.replace("price", "cents")) == before


@case("postgres")
def triggers_can_be_off_for_the_whole_file(site):
    before = create(site)
    run(site, OVERLAPPING.format(""))
    site.sql("CREATE FUNCTION forbid() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'final'; END$$;"
             "CREATE TRIGGER forbid BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION forbid();")
    site.drover("rollback", "1", "--yes", code=9)
    assert roll_back(site, "--undo-without-triggers")["undone"] == CHANGES
    assert site.rows("t", columns=VALUES) == before


@case("sqlite")
def a_new_url_applies_to_every_statement(site):
    before = create(site)
    run(site, OVERLAPPING.format(""))
    moved = shutil.move(site.folder, site.folder + "-moved")
    assert roll_back(site, "--url", f"sqlite:{moved}")["undone"] == CHANGES
    shutil.move(moved, site.folder)
    assert site.rows("t", columns=VALUES) == before


sys.exit(run_cases(open_site))
