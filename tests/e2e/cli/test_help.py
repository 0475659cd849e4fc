#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: preflight core
"""Help leads a newcomer: one screen of tasks, all commands in groups, everyday options first, and 80 columns."""
import re
import sys

import paths  # noqa: F401
from harness import SUPPORT, same
from newcomer_site import case, run_registered


def groups_in(text):
    """Maps each heading of `help all` to the lines below it."""
    blocks = (block.splitlines() for block in text.split("\n\n"))
    return {lines[0].rstrip(":"): lines[1:] for lines in blocks if re.fullmatch(r"[A-Z].*:", lines[0])}


@case
def the_first_screen_leads_to_updates_and_pasted_statements(s):
    lines = s.run("help").stdout.splitlines()
    assert len(lines) < 24, len(lines)
    named = {line[20:37].strip() for line in lines[2:-2]}
    assert {"sql purge", "sql update", "sql run", "rollback", "status"} <= named, named
    same(named - {command["name"] for command in s.json("help all")["commands"]}, set())


@case
def every_command_is_in_one_group_of_help_and_manual(s):
    commands = s.json("help all")["commands"]
    tasks = (SUPPORT.parents[1] / "src/cli/help/tasks.txt").read_text()
    listed = {line.partition(": ")[0]: line.partition(": ")[2].split(", ") for line in tasks.splitlines()}
    groups = groups_in(s.run("help all").stdout)
    manual = s.run("manual").stdout.replace("\\-", "-")
    sections = dict(re.findall(r"(?ms)^\.SH COMMANDS: (.*?)$(.*?)(?=^\.SH )", manual))
    same((list(groups), list(sections)), (list(listed), [name.upper() for name in listed]))
    for command in commands:
        name, group = command["name"], command["group"]
        assert {name, name.split()[0]} & set(listed[group]), f"tasks.txt lacks {name}"
        assert any(f"{line} ".startswith(f"  {name} ") for line in groups[group]), name
        assert re.search(f'(?m)^\\.SS "{name}[ "]', sections[group.upper()]), name
    same(commands[0]["name"], "sql purge")


@case
def everyday_options_come_first(s):
    for command, everyday in {"sql purge": "--url --table --where --older-than --dry-run", "sql run": "--url --file",
                              "tenant drop": "--url --database", "archive export": "--format --output"}.items():
        first, _, rest = s.run(f"help {command}").stdout.partition("\noptions:\n")[2].partition("\n\n")
        options = re.findall(r"(?m)^  (--\S+)", first)
        assert set(everyday.split()) <= set(options) and len(options) <= 12, (command, options)
        same(options[0], everyday.split()[0])
        assert re.search(r"(?m)^  --", rest), command


@case
def help_fits_80_columns_except_for_examples_to_paste(s):
    for words in "", "all", "archive", *(command["name"] for command in s.json("help all")["commands"]):
        lines = s.run(f"help {words}").stdout.splitlines()
        same([line for line in lines if len(line) > 80 and not line.startswith("    drover ")], [], words)


@case
def the_manual_and_a_completion_are_the_same_with_json(s):
    for words in "manual", "completion fish":
        same(s.run(f"{words} --json").stdout, s.run(words).stdout, words)


@case
def commands_about_the_program_print_json_too(s):
    same([command["name"] for command in s.json("help sql run")["commands"]], ["sql run"])
    same({command["name"].split()[0] for command in s.json("help key")["commands"]}, {"key"})
    alerts = re.findall(r"- alert: (\w+)", s.run("alerts rules").stdout)
    assert alerts
    same([rule["alert"] for group in s.json("alerts rules")["groups"] for rule in group["rules"]], alerts)


@case
def dash_f_reads_a_file_of_statements(s):
    (s.folder / "fix.sql").write_text("DELETE FROM events WHERE id <= 10;\n")
    s.run("sql run --url sqlite:app.db -f fix.sql --yes")
    same(s.rows(), 290)


sys.exit(run_registered())
