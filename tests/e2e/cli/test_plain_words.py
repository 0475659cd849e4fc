#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: preflight core
"""Help, manual pages and everyday output use none of the code's private words, while JSON keeps the released ones."""
import re
import sys

import paths  # noqa: F401
from harness import UNHEALTHY, same
from newcomer_site import PURGE, case, here_and_at_a_daemon, run_registered

# wording: these words are what the suite looks for. An operation's stored name may begin with its kind.
PRIVATE = re.compile(r"misfit|rehears|\b(?:lanes?|walk(?:s|ed|ing)?|fenc(?:e|ed|ing)|drift|fronts?|frames?|chosen|"
                     r"authentic|wish|fate|glimpse)\b|purge-family(?!-)|parents stay|\(low\)|\d is stored|"
                     r"--hold\b|^hold:|(?<!in )(?<!its )\bplaces?\b|rows? in place|store: +subject:", re.I | re.M)


def private_words(text):
    unwrapped = re.sub(r"\n +", " ", text)
    return {found[0] for found in PRIVATE.finditer(re.sub(r"docs/[\w/-]+\.md", "", unwrapped))}


def must_be_plain(site, line, *words, code=0):
    done = site.run(line, *words, code=code)
    text = done.stdout + done.stderr
    same(private_words(text), set(), f"{line}: {text}")
    return text


@case
def help_and_manual_pages_are_plain(s):
    names = [command["name"] for command in s.json("help all")["commands"]]
    assert len(names) > 100, names
    for line in "help", "help all", *(f"help {name}" for name in names):
        must_be_plain(s, line)
    for group in "", *{name.split()[0] for name in names if " " in name}:
        same(private_words(s.run(f"manual {group}").stdout.replace("\\-", "-")), set(), group)


@case
def a_purge_with_children_and_its_undo_are_plain(s):
    s.sql("CREATE TABLE tags (id INTEGER PRIMARY KEY, event INTEGER NOT NULL REFERENCES events)")
    s.sql("CREATE INDEX tags_event ON tags (event)")
    s.sql("INSERT INTO tags SELECT id, id FROM events")
    must_be_plain(s, PURGE, "id <= 20", "--with-children", "--dry-run", "--verbose", "--allow-rejected")
    must_be_plain(s, PURGE, "id <= 20", "--with-children", "--yes")
    for line in "status", "status 1", "explain 1", "report 1", "tune 1", "audit", "archive verify 1":
        must_be_plain(s, line)
    same(s.json("status 1")["kind"], "sql.purge-family")


@case
def a_restore_and_rejected_rows_are_plain(s):
    s.run(PURGE, "id <= 20", "--yes")
    must_be_plain(s, "restore 1 id=3 --yes")
    s.sql("ALTER TABLE events DROP COLUMN note")
    for line in "rollback 1 --dry-run", "rollback 1 --yes":
        must_be_plain(s, line, code=9)
    for line in "status 1", "explain 1", "report 1", "quarantine list":
        must_be_plain(s, line)
    assert s.json("status 1")["items"]["misfits"] > 0


@case
def a_refused_scan_is_plain(s):
    s.env["DROVER_FAULT"] = "plan.light_scan=limit:100"
    must_be_plain(s, "sql purge --url sqlite:app.db --table events --yes --where", "note = 'note 7'", code=3)


@case
def an_erasure_is_plain(s):
    (s.folder / "map.yaml").write_text(
        "version: 3\nidentities: [note]\nstores: {app: 'sqlite:app.db'}\n"
        "places: {events: {store: app, find: {note: note}}}\n")
    s.sql("CREATE INDEX events_note ON events (note)")
    must_be_plain(s, "subject find --map map.yaml 'note=note 7'")
    s.run("subject erase --map map.yaml 'note=note 7' --yes", code=UNHEALTHY)  # the map has no review
    must_be_plain(s, "status 1")


@case
def a_sharded_table_is_plain(s):
    (s.folder / "node.db").touch()
    s.run("table create logs --columns 'id BIGINT PRIMARY KEY' --shards 2 --rf 1 --node sqlite:node.db --yes")
    must_be_plain(s, "table drop logs --grace-period 2d --dry-run")
    assert "hold" in [line["label"] for line in s.json("table drop logs --grace-period 2d --dry-run")["scope"]]


@case
def steps_say_what_the_job_does(s):
    s.run(PURGE, "id <= 20", "--yes")
    s.run("sql update --url sqlite:app.db --table events --set loose=1 --where 'id BETWEEN 50 AND 60' --yes")
    for number, verb in (1, "delete"), (2, "update"):
        same(s.run(f"steps {number}").stdout.splitlines()[1].split()[2], verb)
        same(s.json(f"steps {number}")[0]["kind"], "erase")


@case
def tune_prints_its_own_options(s):
    s.interrupt()
    printed = dict(re.findall(r"(?m)^  (--\S+) +(.*)", s.run("tune 1 --max-delay 10ms --write-pause-ms 40").stdout))
    same((printed["--batch-max"], printed["--max-delay"]), ("10", "10ms"))
    same(printed.keys() - set(re.findall(r"--[a-z-]+", s.run("help tune").stdout)), set())
    tuning = s.json("tune 1")
    same((len(printed), tuning["batch_items_max"]), (len(tuning), 10))


@case
def explain_says_how_to_go_on_after_the_run_time(s):
    s.run(PURGE, "id <= 200", "--yes", "--batch-max", "5", "--rate", "5", "--run-time", "1s")
    same(s.json("status 1")["status"], "stopped")
    assert "drover run 1" in s.run("explain 1").stdout


@here_and_at_a_daemon
def a_bare_duration_warns_unless_the_name_has_its_unit(s):
    drop = f"sql purge --url sqlite:{s.folder}/app.db --table events --mode drop --irreversible --dry-run"

    def warnings(options):
        plan = s.json(f"{drop} {options}")
        return [each["message"] for each in plan["warnings"] if each["code"] == "read_as"]

    for options, advice in ("--grace-period 7", "7d"), ("--grace-period 1d --max-delay 10", "10ms"):
        same([advice in text for text in warnings(options)], [True], options)
    for options in "--grace-period 7d", "--grace-period 0", "--grace-period 1d --target-ms 10 --max-delay 10ms":
        same(warnings(options), [], options)


sys.exit(run_registered())
