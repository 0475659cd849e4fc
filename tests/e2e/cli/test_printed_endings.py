#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: preflight
"""What commands say about a run: warnings, interruptions, counts and the undo. Usage: BUILD [NAME...]"""
import contextlib
import json
import re
import select
import signal
import sqlite3
import sys

import paths  # noqa: F401
from harness import BLOCKED, INPUT, INTERRUPTED, KILLED, NOT_FOUND, PATIENCE_S, REFUSED, same, until
from newcomer_site import PURGE, case, here_and_at_a_daemon, read_for, run_registered


@here_and_at_a_daemon
def a_warning_survives_yes_and_quiet(s):
    s.sql("CREATE TABLE orders (id INTEGER PRIMARY KEY, event int NOT NULL REFERENCES events)")
    s.sql("INSERT INTO orders VALUES (1, 7)")
    [warning] = [part["warning"] for part in s.json(PURGE, "id = 7", "-n")["parts"]]
    for words in [], ["--quiet"], ["--json"]:
        same(s.run(PURGE, "id = 7", "-y", *words).stderr.count(warning), 1, words)


@case
def a_warning_that_arises_during_the_run_is_shown_at_its_end(s):
    s.write_policy()
    s.sql("CREATE TABLE evidence AS SELECT 4 AS account")
    s.run(f"legal-hold add four --url sqlite:{s.folder}/app.db --table evidence --note case --where", "account = 4")
    s.sql("ALTER TABLE evidence RENAME COLUMN account TO client")
    assert "four" in s.run(PURGE, "id = 100", "-y", "--quiet").stderr
    assert "four" not in s.run("rollback 1 -y --quiet").stderr
    assert "four" in s.run("policy run old --quiet").stderr


@case
def a_killed_operation_can_be_paused_and_stopped(s):
    for number, (command, status) in enumerate((("pause", "paused"), ("stop", "stopped")), 1):
        s.interrupt()
        left = s.rows()
        said = s.run(f"{command} {number}").stderr
        assert "drover run" not in said and (f"drover rollback {number}" in said) == (command == "stop"), said
        same((s.json(f"status {number}")["status"], s.rows()), (status, left))
        s.run(f"rollback {number} -y")
        same(s.rows(), 300)


@case
def a_stop_tells_of_a_batch_that_is_not_counted(s):
    s.run(PURGE, "id <= 200", "-y", "--batch-max", "10", code=KILLED, DROVER_FAULT="erase.after@1=kill")
    away = (s.folder / "app.db").rename(s.folder / "away.db")  # or the stop would count it
    assert "drover rollback 1" in s.run("stop 1 --quiet").stderr
    away.rename(s.folder / "app.db")
    same((s.json("status 1")["items"]["done"], s.rows()), (0, 290))
    s.run("rollback 1 -y")
    same(s.rows(), 300)


@case
def a_repeated_rollback_leaves_out_a_warning_that_is_over(s):
    s.run(PURGE, "id <= 20", "-y", "--dest", "sqlite:app.db", "--into", "past")
    s.sql("ALTER TABLE past RENAME TO away")
    assert "warning: " in s.run("rollback 1 -y --quiet").stderr
    assert "warning: " in s.run("rollback 1 -y --quiet").stderr
    s.sql("ALTER TABLE away RENAME TO past")
    same((s.run("rollback 1 -y --quiet").stderr, s.sql("SELECT * FROM past")), ("", []))


@case
def an_interrupted_or_repeated_rollback_is_called_that(s):
    s.run(PURGE, "id <= 200", "-y", "--batch-max", "10")
    s.run("rollback 1 -y", code=KILLED, DROVER_FAULT="restore.after@2=kill")
    for command in "status", "status 1", "explain 1", "report 1", "archive list":
        assert "rollback interrupted" in s.run(command).stdout, command  # wording: a status
    assert "put back" in s.run("rollback 1 -y").stderr  # wording: it tells the two endings apart
    s.sql("DELETE FROM events WHERE id = 1")
    said = s.answer("events", "rollback 1")
    assert "--dry-run" in said and "rows put back" not in said and s.rows() == 300, said


@case
def a_dropped_table_ends_with_its_rows_and_has_no_archive(s):
    said = s.run("sql purge --url sqlite:app.db --table events --mode drop --irreversible -y").stderr
    assert "300 rows" in said and "drover rollback" not in said, said
    same(s.json("archive expire 1 -y"), {"archives": 0, "bytes": 0})


@case
def a_plan_without_rows_is_brief(s):
    shown = s.run(PURGE, "id < 0", "-n").stdout
    assert "0 rows" in shown and not re.search("STRATEGY|steps|rollback", shown), shown


@case
def the_plan_of_a_restore_shows_its_steps_only_if_verbose(s):
    s.run(PURGE, "id < 9", "-y")
    same(["STAGE" in s.run(f"restore 1 id=4 -n {words}").stdout for words in ("", "--verbose")], [False, True])


def assert_called_interrupted(s, status):
    """Asks every command that shows operation 1. `status` is what its JSON has."""
    for view in s.json("status 1"), s.json("report 1"):
        same([view["status"], view["interrupted"]], [status, True])
    same(s.json("health")["checks"]["queue"]["interrupted"], 1)
    for command in ("status", "status 1", "explain 1", "report 1", "archive list", "health", "archive import -n",
                    "archive show 1", "archive find id=1"):
        text = s.run(command).stdout
        assert "interrupted" in text and not re.search("running|queued|leased|wish|in_progress", text), text
    assert "drover run 1" in s.run("restore 1 id=1 -y", code=REFUSED).stderr
    assert "interrupted" in s.run("archive expire 1 -y", code=REFUSED).stderr
    assert "interrupted" in s.run("steps 1").stderr
    watch = s.start("watch 1")
    watch.stderr.readline()
    watch.send_signal(signal.SIGINT)
    assert "drover run 1" in watch.stderr.read()


@case
def an_interrupted_operation_is_called_that(s):
    # After a kill.
    s.interrupt()
    assert_called_interrupted(s, "running")

    # Not while it runs again, but after Ctrl-C.
    s.run("tune 1 --rate 2")
    before = s.rows()
    run = s.start("run 1 --report report.json")
    until(lambda: s.rows() < before)
    assert not s.json("status 1")["interrupted"]
    run.send_signal(signal.SIGINT)
    same(run.wait(PATIENCE_S), INTERRUPTED)
    assert "in_progress" not in run.stderr.read()
    assert json.loads((s.folder / "report.json").read_text())["interrupted"]
    assert_called_interrupted(s, "queued")

    # Not once it is done.
    s.run("tune 1 --rate 0")
    assert not s.json("run 1")["interrupted"] and not s.json("report 1")["interrupted"]


@case
def an_operation_that_has_not_begun_is_not_interrupted(s):
    (s.folder / "job.json").write_text(json.dumps(
        {"kind": "sql.purge", "store": "sqlite:app.db", "table": "events", "where": "id = 300"}))
    s.run("submit job.json -y")
    assert not s.json("status 1")["interrupted"]


@case
def watch_prints_nothing_while_nothing_changes(s):
    s.interrupt()
    with s.terminal() as (ours, theirs):
        one = s.start("watch 1", out=theirs)
        table, line = s.start("watch"), s.start("watch 1")
        assert table.stdout.readline().startswith("OP ") and "interrupted" in table.stdout.readline()
        assert "drover run 1" in line.stderr.readline() and "interrupted" in line.stderr.readline()
        same(select.select([table.stdout, line.stderr], [], [], 6)[0], [])  # longer than the time between two looks
        one.kill()
        assert read_for(ours, 0.2).count("\n") == 1
    s.run("run 1")
    rest = table.communicate(timeout=PATIENCE_S)[0].splitlines()
    assert "done" in rest[-1] and not any("STATUS" in row for row in rest), rest
    same(line.wait(PATIENCE_S), 0)


@here_and_at_a_daemon
def a_purge_ends_with_its_count_and_its_undo(s):
    said = s.run(PURGE, "id = 1", "-y").stderr
    assert "1 row deleted" in said and "drover rollback 1" in said.splitlines()[-1], said
    said += s.run("report 1").stdout + s.run("status 1").stdout + s.screen(f"{PURGE} 'id <= 9' -y")
    said += s.run("rollback 1 -n").stdout + s.run("rollback 1 -y").stderr
    noise = r"NODE|CHUNKS|ERROR|TOTAL|VACUUM|ETA 0|wish|\b0 (put|conf|misf)|conflicts: 0|\b1 (rows|items)"
    assert not re.search(noise, said), said


@case
def the_undo_can_be_pasted_whatever_the_folder(s):
    s.run(PURGE, "id <= 5", "-y")
    said = s.run(PURGE, "id > 290", "-y", "--data", "it's other").stderr
    explained = s.run("explain 1", "--data", "it's other").stdout
    undo = re.search(r"drover (rollback .*)", said)[1]
    assert undo in explained, explained
    s.run(undo, "-y")
    same(s.sql("SELECT min(id), max(id) FROM events"), [(6, 300)])


@case
def the_undo_of_a_daemons_operation_can_be_pasted(s):
    s.run(PURGE, "id <= 5", "-y")
    s.env["DROVER_DATA"] = f"{s.folder}/served"
    s.serve()
    s.env["DROVER_DATA"] = f"{s.folder}/data"
    said = s.run(PURGE, "id > 290", "-y", "--server", s.env.pop("DROVER_SERVER")).stderr
    s.run(re.search(r"drover (rollback .*)", said)[1], "-y")
    same(s.sql("SELECT min(id), max(id) FROM events"), [(6, 300)])


@case
def the_advice_for_a_policy_can_be_pasted(s):
    s.write_policy()
    there = ("--data", "other", "--policies", s.env.pop("DROVER_POLICIES"))
    s.run("policy run old -y", *there)
    s.run("rollback 1 -y", *there)
    said = s.start("health", *there).communicate()[0]
    s.run(re.search(r"drover (policy resume .*\.yaml)", said)[1])
    assert "policy resume" not in s.start("health", *there).communicate()[0]


def assert_undo_tells_of_suspension(s):
    assert "suspended" not in s.run("policy run old -y").stderr
    for undo in "restore 1 id=3", "rollback 1":
        said = s.run(undo, "-y", "--quiet").stderr
        s.run(re.search("warning: policy old is suspended.* drover (policy resume old.*)", said)[1])
    s.run(PURGE, "id = 300", "-y")
    s.run("policy pause old")
    assert "suspended" not in s.run("rollback last -y").stderr + s.run("watch 1").stderr


@case
def an_undo_says_that_it_has_suspended_the_policy(s):
    s.write_policy()
    assert_undo_tells_of_suspension(s)


@case
def a_daemons_undo_says_that_it_has_suspended_the_policy(s):
    s.write_policy()
    s.serve()
    assert_undo_tells_of_suspension(s)


@case
def a_quiet_policy_tells_of_rows_that_stay(s):
    s.sql("CREATE TABLE old (id INTEGER PRIMARY KEY, at TEXT)")
    s.sql("CREATE TABLE child (id INTEGER PRIMARY KEY REFERENCES old)")
    s.sql("INSERT INTO old VALUES (1, '2001-01-01'), (2, '2001-01-01'), (3, '2999-01-01')")
    s.sql("INSERT INTO child VALUES (1)")
    policy = {"store": f"sqlite:{s.folder}/app.db", "table": "old",
              "older_than": {"column": "at", "age": "30d"}, "allow_scan": True, "approve_above": 1000,
              "schedule": "@daily"}
    (s.folder / "data").mkdir(exist_ok=True)
    (s.folder / "data/policies.yaml").write_text(json.dumps({"policies": {"p": policy}}))

    # Each run warns of the row that has a child.
    for again in range(2):  # the second run finds no other row
        said = s.run("policy run p -y --quiet").stderr
        assert "warning: " in said and (again or s.json("report 1")["notes"][0] in said), said
        same(s.sql("SELECT id FROM old"), [(1,), (3,)])

    # With skip_referenced, it warns only until it has deleted a row.
    s.env["DROVER_DATA"] = str(s.folder / "other")
    (s.folder / "other").mkdir()
    asked = {"asked": policy | {"skip_referenced": True}}
    (s.folder / "other/policies.yaml").write_text(json.dumps({"policies": asked}))
    assert "warning: " in s.run("policy run asked -y --quiet").stderr  # it has never deleted a row
    s.sql("INSERT INTO old VALUES (2, '2001-01-01')")
    same([s.run("policy run asked -y --quiet").stderr for _ in range(2)], ["", ""])
    assert "kept_as_asked" in [each["code"] for each in s.json("policy plan")["policies"][0]["plan"]["warnings"]]


@here_and_at_a_daemon
def quiet_tells_of_rows_that_stay_or_do_not_come_back(s):
    def warns(line, *words, code=0):
        done = s.run(line, *words, "-y", "--quiet", code=code)
        same((done.stdout, done.stderr[:9]), ("", "warning: "), line)
        return done.stderr
    same(s.run(PURGE, "id <= 10", "-y", "--quiet").stderr, "")
    s.sql("INSERT INTO events VALUES (7, 'new', NULL)")
    assert "drover report 2" in warns("restore 1 id=7", code=BLOCKED)
    assert "drover report 1" in warns("rollback 1", code=BLOCKED)
    s.hold("id = 3")
    for _ in range(2):  # the second run finds no other row
        assert re.search(r"1 (selected )?row stays", warns(PURGE, "id <= 10"))
    same(s.run(PURGE, "id = 20", "-y", "--quiet").stderr, "")


@case
def a_held_table_has_no_count_and_can_come_back(s):
    drop = s.start("sql purge --url sqlite:app.db --table events --mode drop --grace-period 7d",
                   "--irreversible", "--allow-all", "-y")
    until(lambda: s.sql("SELECT 1 FROM sqlite_master WHERE name = 'events_drover_hold'"))
    until(lambda: s.json("status 1")["steps"]["waiting"])
    drop.send_signal(signal.SIGINT)
    same(drop.wait(PATIENCE_S), INTERRUPTED)
    said = "".join(s.run(f"{command} 1").stdout for command in ("explain", "status", "report"))
    assert "drover rollback 1" in said and "is irreversible" not in said and s.json("explain 1")["can_undo"], said
    said += s.run("rollback 1 -y").stderr
    assert not re.search(r"\b0 (rows|of|deleted)", said), said
    same(s.rows(), 300)


@case
def a_policy_says_what_it_did_and_what_it_needs(s):
    s.write_policy()
    assert "policies.yaml" in s.run("policy suggest --url sqlite:app.db").stdout
    assert "drover serve" in s.run("policy list").stderr
    s.hold("id = 3")
    s.run("policy run old", code=KILLED, DROVER_FAULT="erase.after@1=kill")
    same(s.run("policy list").stdout.splitlines()[1].count("interrupted"), 2)
    said = s.run("policy run old").stderr
    assert "19 rows deleted" in said and "drover rollback 1" in said, said
    assert "legal-hold list" in s.run("policy run old --quiet").stderr
    s.serve()
    assert "drover serve" not in s.run("policy list").stderr


@case
def rows_that_were_put_back_and_deleted_again_are_not_overdue(s):
    s.write_policy()
    for undo in "restore last id=1", "rollback last":
        s.run("policy run old")
        s.run(undo, "-y")
        s.run("policy resume old")
    s.run("policy run old")
    same({run["cause"] for run in s.json("policy runs")["runs"]}, {None})
    same(s.json("policy list")["policies"][0]["oldest_overdue"], None)


@case
def a_restore_does_not_hide_a_row_that_runs_leave_behind(s):
    s.write_policy()
    s.sql("UPDATE events SET at = '2000-01-01 00:00:00' WHERE id = 1")
    for _ in range(2):
        s.run("policy run old")
        s.sql("INSERT INTO events (id, at) VALUES (1, '2000-01-01 00:00:00')")
    same(s.json("policy runs")["runs"][0]["cause"], "left_over")
    s.run("restore 1 id=2 -y")
    [policy] = s.json("policy list")["policies"]
    same((policy["state"], policy["oldest_overdue"]), ("suspended", "2000-01-01T12:00:00.000Z"))  # read as UTC-12
    s.run("policy resume old")
    s.run("policy run old")
    same(s.json("policy list")["policies"][0]["oldest_overdue"], "2000-01-01T12:00:00.000Z")


@case
def a_policys_times_have_their_zone(s):
    s.write_policy(timezone="Asia/Tokyo")
    assert "Asia/Tokyo" in s.run("policy plan").stdout
    s.run("policy run old")
    assert "Asia/Tokyo" in s.run("policy runs").stdout


@case
def a_search_that_cannot_match_says_why(s):
    s.sql("CREATE TABLE typed (number INTEGER PRIMARY KEY) STRICT")
    s.sql("INSERT INTO typed VALUES (1), (2)")
    s.run("sql purge --url sqlite:app.db --table typed --where number=1 -y")
    s.run(PURGE, "id <= 9", "-y")
    assert "--filter" in s.run("archive find loose=NULL").stderr
    said = s.run("archive find number=1x", code=INPUT).stderr
    same(said, s.run("archive find number=1x --table typed", code=INPUT).stderr)
    s.run("archive expire 1 -y")
    assert "expired" not in said and "expired" in s.run("archive find number=1 --table typed", code=NOT_FOUND).stderr


@case
def a_setting_of_speed_is_led_to_its_place(s):
    job = {"kind": "sql.purge", "store": "sqlite:app.db", "table": "events", "where": "id < 9"}
    for key in "rate", "lanes":
        (s.folder / "job.json").write_text(json.dumps(job | {key: 9999}))
        assert '"tuning"' in s.run("plan job.json", code=INPUT).stderr


@case
def equal_misfits_give_their_reason_once(s):
    s.run(PURGE, "id <= 90", "-y")
    s.sql("ALTER TABLE events RENAME note TO remark")
    said = s.run("rollback 1 -y", code=BLOCKED).stderr
    assert said.count("--rename-column") == 2 and said.count("\n") < 25, said
    s.run("rollback 1 -y " + re.search("--rename-column \\S+=", said)[0] + "remark")
    same(s.rows(), 300)


@case
def a_move_names_its_table(s):
    s.sql("CREATE TABLE child (id INTEGER PRIMARY KEY REFERENCES events)")
    assert "history" in s.run(PURGE, "id <= 9", "-y", "--dest", "sqlite:app.db", "--into", "history").stderr


@case
def the_plan_of_a_family_shows_its_steps_only_if_verbose(s):
    s.sql("CREATE TABLE child (id INTEGER PRIMARY KEY REFERENCES events)")
    plans = [s.run(f"{PURGE} id=20 --with-children -n {more}").stdout for more in ("", "--verbose")]
    same([("child" in plan, "STAGE" in plan) for plan in plans], [(True, False), (True, True)])


@here_and_at_a_daemon
def the_progress_line_ends_with_the_last_state(s):
    screen = s.screen(f"{PURGE} 'id <= 200' -y --rate 60 --batch-max 100")
    same(re.findall(r"[\d.]+%", screen)[-1], "100.0%", screen)


@case
def a_repeated_purge_names_the_interrupted_one(s):
    s.interrupt()
    assert "drover rollback 1" in s.run(PURGE, "id <= 200", "-y", "--quiet").stderr
    assert "drover rollback 1" in s.run("rollback last -y").stderr
    s.run("rollback 1 -y")
    same([s.rows(), s.run(PURGE, "id <= 200", "-y", "--quiet").stderr], [300, ""])


@case
def the_auditors_report_calls_a_run_interrupted(s):
    s.write_policy()
    s.run("policy run old", code=KILLED, DROVER_FAULT="erase.after=kill")
    s.run("policy report --output report.html")
    page = (s.folder / "report.html").read_text()
    assert "interrupted" in page and "running" not in page, page


@case
def a_cleanup_names_only_what_it_removes(s):
    s.run(PURGE, "id <= 200", "-y")
    assert not re.search(r"\d", s.run("cleanup --all").stdout)
    s.run("archive expire 1 -y")
    counts = re.findall(r"\d+", s.run("cleanup --all --older-than 0s").stdout)
    assert counts and "0" not in counts, counts


@case
def a_rollback_is_timed_from_its_own_start(s):
    s.run(PURGE, "id <= 9", "-y")
    with contextlib.closing(sqlite3.connect(s.folder / "data/queue.db")) as queue, queue:
        queue.execute("UPDATE operations SET started_at = started_at - 5 * 3600000")
    assert "5h" in s.run("report 1").stdout
    assert "5h" not in s.run("rollback 1 -y").stderr + s.run("report 1").stdout


sys.exit(run_registered())
