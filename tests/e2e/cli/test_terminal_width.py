#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: core
"""Tables fit the terminal, here and at a daemon, and cut no name. In a pipe, a row is one line with every column."""
import json
import re
import subprocess
import sys
import termios
import unicodedata

import paths  # noqa: F401
from harness import PATIENCE_S, same
from newcomer_site import PURGE, case, here_and_at_a_daemon, read_for, run_registered

LONG = "events_of_the_year_before_last_that_nobody_has_looked_at_since"
WIDE = "注文履歴の保存用テーブル二〇二六年度版東日本"
LISTS = ("status", "watch", "status --totals", "archive list", "steps 1", "steps 2", "audit", "rollbacks",
         "legal-hold list", "policy list", "policy runs", "policy plan", "alerts check --dry-run", "archive show 3")
STATUS_HEADS = ["OP", "STATUS", "KIND", "TARGET", "DONE", "ITEMS", "STARTED"]


def width_of(text):
    return sum(0 if unicodedata.combining(each) else 1 + (unicodedata.east_asian_width(each) in "WF") for each in text)


def shown(site, columns, line, *words):
    """The lines of standard output in a terminal of that width."""
    with site.terminal() as (ours, theirs):
        termios.tcsetwinsize(theirs, (24, columns))
        process = site.start(line, *words, out=theirs, messages=subprocess.PIPE, NO_COLOR="1")
        said = process.communicate(timeout=PATIENCE_S)[1]
        same(process.returncode, 0, f"{line}: {said}")
        return re.sub(r"\x1b\[[0-9;]*[A-Za-z]", "", read_for(ours, 0.05)).splitlines()


def purge(site, table):
    site.sql(f'CREATE TABLE "{table}" (id INTEGER PRIMARY KEY, a DEFAULT "{"a" * 40}", b DEFAULT "{"b" * 40}")')
    site.sql(f'INSERT INTO "{table}" (id) SELECT id FROM events')
    site.run(f"sql purge --url sqlite:{site.folder}/app.db --where 'id < 20' --yes --table", table)


@here_and_at_a_daemon
def every_list_fits_and_has_whole_names(s):
    for table in LONG, WIDE, "short":
        purge(s, table)
    s.run("rollback 3 --yes --note", "a long reason " * 9)
    s.hold(" OR ".join(f"id = {n}" for n in range(200, 220)))
    if "DROVER_SERVER" not in s.env:
        s.write_policy(timezone="America/Argentina/Buenos_Aires")
        s.run("policy run old")
    for columns in 80, 100:
        for line in LISTS if "DROVER_SERVER" not in s.env else [each for each in LISTS if "policy" not in each]:
            lines = shown(s, columns, line)
            assert lines, line
            same([each for each in lines if width_of(each) > columns], [], f"{line} in {columns} columns")
        for line in "status", "archive list", "status --totals", "audit":
            words = " ".join(shown(s, columns, line))
            assert LONG in words and WIDE in words, words


@here_and_at_a_daemon
def a_wide_terminal_shows_what_a_narrow_one_names_as_missing(s):
    purge(s, LONG)
    s.run("rollback 1 --yes")
    narrow, wide = shown(s, 80, "status"), shown(s, 200, "status")
    same((wide[0].split(), len(wide)), (STATUS_HEADS, 2))
    missing = set(STATUS_HEADS) - set(narrow[0].split())
    assert missing and all(head in narrow[-1] for head in missing), narrow
    same(s.run("status").stdout.splitlines(), wide)


@case
def a_plain_status_needs_one_line_in_80_columns(s):
    s.run(PURGE, "id <= 10", "--yes")
    lines = shown(s, 80, "status")
    same((lines[0].split(), len(lines)), (STATUS_HEADS, 2))


@case
def one_long_name_costs_only_its_own_row_a_line(s):
    for table in "short", LONG, "brief":
        purge(s, table)
    rows = [line for line in shown(s, 80, "status")[1:] if not line.startswith("(")]
    same(len(rows), 4, rows)


@case
def a_suggested_command_is_not_broken(s):
    s.run(PURGE, "id <= 10", "--yes")
    s.run("rollback 1 --yes --note", "it was wrong, so look at it with drover archive show 1 --limit 0")
    assert any("drover archive show 1 --limit 0" in line for line in shown(s, 80, "rollbacks"))


@case
def wide_and_combining_characters_keep_columns_straight(s):
    for table in "注文", "cafe\N{COMBINING ACUTE ACCENT}s", "orders":
        purge(s, table)
    head, *rows = s.run("status").stdout.splitlines()
    same({width_of(row[:row.index("100")]) + len(re.search(r"100\S*", row)[0]) for row in rows},
         {head.index("DONE") + len("DONE")})


@case
def a_pipe_follows_the_variable_and_json_never_changes(s):
    purge(s, LONG)
    assert max(map(width_of, s.run("status", COLUMNS="80").stdout.splitlines())) <= 80
    same(json.loads(s.run("status --json", COLUMNS="40").stdout), s.json("status"))


@case
def a_plan_and_a_report_fit(s):
    purge(s, LONG)
    plan = shown(s, 80, f"sql purge --url sqlite:app.db --table {LONG} --where 'id < 50' --dry-run --verbose")
    steps = plan[next(i for i, line in enumerate(plan) if line.startswith("#")):]
    report = shown(s, 80, "report 1")
    for table in steps[:steps.index("")], report[next(i for i, line in enumerate(report) if "STATUS" in line):][:3]:
        assert LONG in " ".join(table) and max(map(width_of, table)) <= 80, table


sys.exit(run_registered())
