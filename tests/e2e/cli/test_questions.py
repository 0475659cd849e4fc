#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: preflight
"""`last`, colours, and what a command asks and says before it changes data. Usage: BUILD [NAME...]"""
import json
import re
import sys
import time

import paths  # noqa: F401
from harness import NOT_FOUND, PATIENCE_S, REFUSED, same, until
from newcomer_site import PURGE, case, here_and_at_a_daemon, run_registered

ESCAPE = "\x1b["
COLOUR = re.compile("\x1b\\[\\d+m")


@here_and_at_a_daemon
def last_is_the_newest_operation_and_is_shown_first(s):
    s.run("rollback last -y", code=NOT_FOUND)
    s.run(PURGE, "id <= 10", "-y")
    s.run(PURGE, "id <= 30", "-y", "-n")
    s.run(PURGE, "id <= 20", "-y")
    same(s.json("status last")["id"], 2)
    same(s.json("archive show last")["operation"], 2)
    for command in "explain", "report", "steps", "audit", "watch", "tune", "run", "archive verify", "archive list":
        assert "operation 2" in s.run(f"{command} last").stderr.splitlines()[0], command
    s.run("cleanup -n --same-database last")
    assert "operation 2" in s.answer("no", "rollback last", code=REFUSED).splitlines()[0]
    assert "operation 2" in s.run("rollback last -y --quiet").stderr
    same(s.rows(), 290)


@case
def a_file_named_last_is_still_a_job(s):
    s.run(PURGE, "id <= 10", "-y")
    (s.folder / "last").write_text(json.dumps(
        {"kind": "sql.purge", "store": "sqlite:app.db", "table": "events", "where": "id <= 20"}))
    same(s.json("run last -y")["id"], 2)


@here_and_at_a_daemon
def the_table_as_typed_confirms_and_a_few_rows_take_a_yes(s):
    for wrong in "y", "", "main", "vents":
        s.answer(wrong, f"{PURGE} 'id <= 200'", code=REFUSED)
    assert "Type events " in s.answer("events", f"{PURGE} 'id <= 200'")
    s.answer("main.events", f"{PURGE} 'id <= 210'")
    for wrong in "", "n":
        s.answer(wrong, "restore 1 id=7", code=REFUSED)
    s.answer("y", "restore 1 --table events", code=REFUSED)
    s.answer("y", "rollback 2", code=REFUSED)
    same(s.rows(), 90)
    s.answer("y", "restore 1 id=7")
    assert "drover rollback 1" in s.run("rollback 3 -y", code=REFUSED).stderr
    assert "Type events " in s.answer("events", "rollback 2")
    same(s.rows(), 101)


FAMILY = f"{PURGE} 'id = 1' --with-children"


def add_children(s):
    for child in "tags", "links", "unused":
        s.sql(f"CREATE TABLE {child} (id INTEGER PRIMARY KEY, event NOT NULL REFERENCES events)")
        s.sql(f"CREATE INDEX {child}_event ON {child} (event)")
    s.sql("INSERT INTO tags VALUES (1, 1), (2, 1), (3, 1)")
    s.sql("INSERT INTO links VALUES (1, 1)")


@here_and_at_a_daemon
def a_question_counts_the_other_tables_apart(s):
    def numbers(line, typed="", code=REFUSED):
        return re.findall(r"\d+", re.search(r"This .*?\. ", s.answer(typed, line, code))[0])

    add_children(s)
    same(numbers("tenant drop --url sqlite:app.db --database main"), ["304", "3"])
    same(numbers(FAMILY, "events", 0), ["1", "4", "2"])
    same(numbers("rollback 1"), ["1", "4", "2"])
    same(numbers("restore 1 --table events id=1"), ["1", "4", "2"])
    same(numbers(f"{PURGE} 'id = 2' --with-children"), ["1"])


@case
def an_ending_leaves_out_what_is_zero_or_empty(s):
    add_children(s)
    said = s.run(f"{FAMILY} -y").stderr
    assert "links" in said and "unused" not in said and not re.search(r" 0( |$)", said, re.M), said
    whole = s.run("report 1").stdout
    assert re.search(r"^unused +0", whole, re.M), whole


@case
def a_rollback_promises_no_rows_that_are_gone(s):
    s.run(PURGE, "id <= 5", "-y", "--irreversible")
    said = s.run("rollback 1", code=REFUSED).stderr
    assert "irreversible" in said and "puts back" not in said, said
    s.run(PURGE, "id <= 9", "-y")
    s.run("rollback 2 -y")
    s.run("archive expire 2 -y")
    assert "warning:" in s.run("rollback 2 -y --quiet").stderr


@case
def a_held_drop_is_not_called_permanent(s):
    drop = "sql purge --url sqlite:app.db --table events --mode drop --irreversible --grace-period"
    held, at_once = (s.answer("", f"{drop} {hold}", code=REFUSED) for hold in ("7d", "0s"))
    assert "drover rollback" in held and not re.search("NONE|permanent", held), held
    (s.folder / "job").write_text(json.dumps({"kind": "sql.purge", "store": "sqlite:app.db", "table": "events",
                                              "mode": "drop", "irreversible": True, "hold_until": 1700000000000,
                                              "accept": ["no-grace-period:main.events"]}))
    for said in at_once, s.answer("", "run job", code=REFUSED):
        assert "NONE" in said and "permanent" in said, said


@case
def the_rollback_of_a_held_drop_counts_no_rows(s):
    drop = s.start("sql purge --url sqlite:app.db --table events --mode drop --irreversible --grace-period 7d -y")
    until(lambda: not s.sql("SELECT 1 FROM sqlite_master WHERE name = 'events'"))
    drop.terminate()
    drop.communicate(timeout=PATIENCE_S)
    said = s.answer("events", "rollback 1")
    assert "This undoes" in said and "puts back" not in said, said
    same(s.rows(), 300)


@case
def a_saved_drop_says_when_its_hold_is_over(s):
    end = time.time() + 3
    (s.folder / "job").write_text(json.dumps({"kind": "sql.purge", "store": "sqlite:app.db", "table": "events",
                                              "mode": "drop", "irreversible": True, "hold_until": int(end * 1000)}))
    s.run("plan job --save")
    until(lambda: time.time() > end)
    said = s.answer("", "run 1", code=REFUSED)
    assert "permanent" in said and "300 rows" in said, said
    assert "warning" in s.run("run 1 -y --quiet").stderr


@case
def a_run_after_a_partial_rollback_ends_with_what_it_deleted(s):
    s.sql("CREATE TABLE tags (id INTEGER PRIMARY KEY)")
    s.sql("INSERT INTO tags VALUES (1), (2)")
    s.run("tenant drop --url sqlite:app.db --database main -y")
    s.start("rollback 1 --to-step 1 -y").communicate(timeout=PATIENCE_S)
    assert s.json("status 1")["items"]["undone"] > 0
    said = s.run("run 1 -y").stderr
    deleted, back = map(int, re.search(r"(\d+) rows deleted, (\d+) put back", said).groups())
    same((deleted - back, s.rows()), (302, 0), said)


@case
def a_table_can_be_kept_without_deleting_children(s):
    s.sql("CREATE TABLE tags (id INTEGER PRIMARY KEY, event INTEGER NOT NULL REFERENCES events)")
    s.sql("INSERT INTO tags VALUES (1, 1)")
    s.run(PURGE, "id <= 2", "--keep", "tags", "--skip-referenced", "-y")
    same((s.rows(), s.sql("SELECT * FROM tags")), (299, [(1, 1)]))


@case
def an_erasure_takes_a_yes_and_no_advice_for_purges(s):
    s.sql("CREATE TABLE tags (id INTEGER PRIMARY KEY, event INTEGER NOT NULL REFERENCES events)")
    s.sql("INSERT INTO tags VALUES (1, 1)")
    (s.folder / "map.yaml").write_text("""version: 3
identities: [id]
links: {'sqlite:app.db': [{owner: tags.event}]}
places:
  events: {store: 'sqlite:app.db', find: {id: id}}
""")
    s.run("subject review --map map.yaml")
    s.answer("y", "subject erase --map map.yaml id=1", code=REFUSED)
    for typed in "yes", "1 person":
        said = s.answer(typed, "subject erase --map map.yaml id=1")
        assert "Type yes " in said and not re.search(r"  -$", said.partition("to go on")[2], re.M), said
        assert "--keep" not in said and re.search(r"^note +-$", s.run("report last").stdout, re.M)
        same((s.rows(), s.sql("SELECT * FROM tags")), (299, []))
        assert "Type yes " in s.answer(typed, "rollback last")
        same(s.rows(), 300)
    assert "undone" in s.run("subject erase --map map.yaml id=1 --irreversible", code=REFUSED).stderr


@here_and_at_a_daemon
def colour_is_only_for_a_terminal(s):
    s.run(PURGE, "id <= 10", "-y")
    for line, code in ("status", 0), ("status 1", 0), ("status 9", NOT_FOUND):
        coloured = s.screen(line, code)
        assert COLOUR.search(coloured), coloured
        piped = s.run(line, code=code)
        for plain in (s.screen(line, code, NO_COLOR="1"), s.screen(line, code, TERM="dumb"),
                      s.screen(f"{line} --json", code), piped.stdout + piped.stderr):
            assert plain and ESCAPE not in plain, plain
    same(COLOUR.sub("", s.screen("status 1")), s.screen("status 1", NO_COLOR="1"))


sys.exit(run_registered())
