#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: core
"""A danger stops the job until its decision is recorded by name: on the command line, on a terminal, over HTTP, in a
policy, and in an operation that has begun. The danger here is a misspelt name under "protect"."""
import json
import os
import shlex
import sys

import paths  # noqa: F401
from harness import BLOCKED, PATIENCE_S, REFUSED, UNHEALTHY, ask, same
from newcomer_site import case, here_and_at_a_daemon, read_for, run_registered

NAME = "unmatched-protect:event"
PURGE = "sql purge --url sqlite:app.db --table events --where"


def misspell(s):
    (s.folder / "config.json").write_text(json.dumps({"protect": ["event"]}))
    s.env["DROVER_CONFIG"] = f"{s.folder}/config.json"


def error_of(run):
    return json.loads(run.stderr.splitlines()[-1])["error"]


def on_terminal(s, line, *answers, code=0):
    with s.terminal() as (ours, theirs):
        os.write(ours, "".join(f"{answer}\n" for answer in answers).encode())
        process = s.start(line, stdin=theirs, out=theirs)
        process.wait(timeout=PATIENCE_S)
        said = read_for(ours, 0.2)
    same(process.returncode, code, said)
    return said


@case
def yes_decides_nothing_and_the_printed_command_runs(s):
    misspell(s)
    for more in "--yes", "--dry-run", "--yes --accept unmatched-protect", "--yes --accept unmatched-protect:other":
        error = error_of(s.run(f"{PURGE} 'id <= 10' {more} --json", code=REFUSED))
        same([refusal["accept"] for refusal in error["refusals"]], [NAME])
    same(s.rows(), 300)
    s.run(shlex.join(shlex.split(error["command"])[1:]))
    same(s.rows(), 290)
    warnings = s.json(f"{PURGE} 'id <= 20' --dry-run --accept {NAME}")["warnings"]
    same([(each["accept"], each["accepted"]) for each in warnings if each["risk"] == "loss"], [(NAME, True)])
    same(s.run(f"{PURGE} 'id <= 20' --yes --quiet --accept {NAME}").stderr, "")


@case
def one_refusal_names_the_options_and_the_decisions(s):
    misspell(s)
    error = error_of(s.run(f"{PURGE} 'id > 0' --yes --json", code=REFUSED))
    same([refusal["key"] or refusal["accept"] for refusal in error["refusals"]], ["whole_collection", NAME])
    s.run(shlex.join(shlex.split(error["command"])[1:]))
    same(s.rows(), 0)


@case
def an_option_adds_to_the_decisions_of_a_job_file(s):
    misspell(s)
    job = {"kind": "sql.purge", "store": "sqlite:app.db", "table": "events", "where": "id <= 10", "accept": [NAME]}
    (s.folder / "job.json").write_text(json.dumps(job))
    s.run("run job.json --yes --accept another")
    same(s.rows(), 290)


@case
def a_terminal_asks_in_turn_and_prints_the_command(s):
    misspell(s)
    on_terminal(s, f"{PURGE} 'id > 0'", "y", "n", code=REFUSED)
    on_terminal(s, f"{PURGE} 'id > 0' --yes", "y", "y", code=REFUSED)
    same(s.rows(), 300)
    said = on_terminal(s, f"{PURGE} 'id > 0'", "y", "y", "events")
    assert f"--allow-all --accept {NAME}" in said, said
    same(s.rows(), 0)


@case
def a_daemon_takes_the_same_decisions(s):
    misspell(s)
    s.serve()
    port = int(s.env["DROVER_SERVER"].rpartition(":")[2])
    job = {"kind": "sql.purge", "store": f"sqlite:{s.folder}/app.db", "table": "events", "where": "id <= 10"}
    same([each["accept"] for each in json.loads(ask(port, "POST", "/operations", job)[1])["error"]["refusals"]], [NAME])
    s.run(f"watch {json.loads(ask(port, 'POST', '/operations', job | {'accept': [NAME]})[1])['id']}")
    same(s.rows(), 290)
    on_terminal(s, f"{PURGE} 'id <= 20'", "y", "events")
    same(s.rows(), 280)


@case
def a_policy_waits_and_alerts_until_it_has_the_decision(s):
    s.write_policy()
    s.run("policy run old")
    misspell(s)
    s.sql("INSERT INTO events (id) VALUES (1)")
    assert NAME in s.run("policy plan", code=REFUSED).stdout
    s.run("policy run old", code=REFUSED)
    same(s.rows(), 281)
    assert "failed_policies" in s.run("alerts check --json", code=UNHEALTHY).stdout
    policies = json.loads((s.folder / "policies.yaml").read_text())
    policies["policies"]["old"]["accept"] = [NAME]
    (s.folder / "policies.yaml").write_text(json.dumps(policies))
    s.run("policy run old", code=REFUSED)
    s.run("policy approve old --yes")
    s.run("policy run --due")
    same(s.rows(), 280)


@case
def a_danger_that_a_later_statement_meets_is_decided_then(s):
    job = {"kind": "sql.run", "store": f"sqlite:{s.folder}/app.db",
           "sql": "DELETE FROM events WHERE id <= 10; DELETE FROM events WHERE id > 290"}
    (s.folder / "job.json").write_text(json.dumps(job))
    s.run("plan job.json --save")
    misspell(s)
    assert f"drover quarantine retry 1 --accept {NAME}" in s.run("run 1 --yes", code=BLOCKED).stderr
    same(s.rows(), 300)
    s.run(f"quarantine retry 1 --accept {NAME}")
    s.run("run 1")
    same(s.rows(), 280)


@here_and_at_a_daemon
def a_scan_is_refused_only_where_it_would_be_felt(s):
    s.run(f"{PURGE} \"note = 'note 7'\" --yes")
    s.sql("WITH RECURSIVE s(n) AS (SELECT 301 UNION ALL SELECT n + 1 FROM s WHERE n < 1100000)"
          " INSERT INTO events SELECT n, 'more', NULL FROM s")
    assert "--allow-scan" in s.run(f"{PURGE} \"note = 'note 8'\" --yes", code=REFUSED).stderr


sys.exit(run_registered())
