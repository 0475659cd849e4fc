#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: plain=postgres|mariadb asan=sqlite
"""A refused job learns all that it needs at once. Plans are short, their warnings have codes, and cron gets no
hints."""
import json
import os
import pathlib
import pty
import sys

import paths  # noqa: F401
from harness import REFUSED, ask, case, run_cases, run_command, run_drover, same, serving
from sql_site import open_site

ENGINES = ("sqlite", "postgres", "mariadb")
WHERE = "name <> 'it''s $HOME'"
KEYS = ["with_children", "allow_triggers", "whole_collection"]


def make_jobs(site):
    """Only a purge with children meets the trigger."""
    site.fill("jobs", "id int PRIMARY KEY, name varchar(20)", "n, 'mail'", rows=20)
    site.fill("steps", "id int PRIMARY KEY, job int NOT NULL, FOREIGN KEY (job) REFERENCES jobs (id) ON DELETE CASCADE",
              "n, n", rows=20)
    body = "BEGIN INSERT INTO seen VALUES (1); END"
    site.sql("CREATE TABLE seen (n int);")
    if site.dialect == "postgres":
        site.sql("CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql AS"
                 " 'BEGIN INSERT INTO seen VALUES (1); RETURN OLD; END';")
        body = "EXECUTE FUNCTION see()"
    if site.dialect == "mariadb":
        site.admin("CREATE TRIGGER see AFTER DELETE ON steps FOR EACH ROW INSERT INTO seen VALUES (1);")
    else:
        site.sql(f"CREATE TRIGGER see AFTER DELETE ON steps FOR EACH ROW {body};")


def purge(site, table, *options, **how):
    config = pathlib.Path(f"{site.folder}-config.json")
    config.write_text(json.dumps({"stores": {"app": site.url}}))
    return run_drover(site.data, "--config", config, "sql", "purge", "--url", "app", "--table", table, *options, **how)


def error_of(run):
    return json.loads(run.stderr.splitlines()[-1])["error"]


def keys_of(error):
    return [refusal["key"] for refusal in error["refusals"]]


@case(*ENGINES)
def the_printed_command_runs(site):
    make_jobs(site)
    run = purge(site, "jobs", "--where", WHERE, "--yes", "--json", code=REFUSED)
    error = error_of(run)
    same(keys_of(error), KEYS)
    assert error["command"] in run.stderr.splitlines()
    same([len(site.rows(table)) for table in ("jobs", "steps", "seen")], [20, 20, 0])
    run_command(["sh", "-c", error["command"]])
    same(site.rows("jobs") + site.rows("steps"), [])


@case("postgres", "mariadb")
def a_table_without_key_and_index_takes_one_attempt_and_shows_no_password(site):
    site.fill("log", "n int", "n")
    run = run_drover(site.data, "sql", "purge", f"--url={site.url}", "--table", "log", "--where", "n = 7", "--yes",
                     "--json", code=REFUSED, fault="plan.light_scan=limit:100")
    same(keys_of(error_of(run)), ["allow_no_key", "allow_scan"])
    assert site.password_url not in run.stderr, run.stderr
    run_command(["sh", "-c", error_of(run)["command"].replace("***", site.password_url)])
    same(len(site.rows("log")), 599)


@case("sqlite")
def what_no_option_lifts_comes_last(site):
    make_jobs(site)
    same(keys_of(error_of(purge(site, "jobs", "--where", WHERE, "--max-items", "5", "-n", "--json", code=REFUSED))),
         [*KEYS, None])


@case("sqlite")
def a_nightly_job_that_would_delete_nothing_learns_all_options(site):
    make_jobs(site)
    site.sql("ALTER TABLE jobs ADD ended date; UPDATE jobs SET ended = '2001-01-01' WHERE id < 9;")
    said = purge(site, "jobs", "--older-than", "30d", "--column", "ended", "--yes").stderr
    assert "--with-children" in said and "--allow-triggers" in said, said
    same(len(site.rows("jobs")), 20)


@case("sqlite")
def files_policies_and_http_get_all_keys(site):
    make_jobs(site)
    path = pathlib.Path(f"{site.folder}-job.json")
    job = {"store": site.url, "table": "jobs", "where": WHERE}
    path.write_text(json.dumps({"policies": {"p": job | {"schedule": "@daily"}}}))
    said = site.drover("--policies", path, "policy", "plan", code=REFUSED)
    assert all(key in said for key in KEYS), said
    job["kind"] = "sql.purge"
    with serving("--data", site.data) as daemon:
        answer = json.loads(ask(daemon.port, "POST", "/operations", job)[1])
    path.write_text(json.dumps(job))
    error = error_of(run_drover(site.data, "run", path, "--yes", "--json", code=REFUSED))
    same((keys_of(error), answer["error"]["refusals"]), (KEYS, error["refusals"]))
    path.write_text(json.dumps(job | dict.fromkeys(KEYS, True) | {"kind": error["refusals"][0]["kind"]}))
    site.drover("run", path, "--yes")
    same(site.rows("jobs"), [])


def make_users(site, children):
    site.fill("users", "id int PRIMARY KEY", "n", rows=40)
    for n in range(children):
        site.fill(f"notes_{n}", "id int PRIMARY KEY, author int NOT NULL, FOREIGN KEY (author) REFERENCES users (id)",
                  "n, n", rows=10)


@case("sqlite", "postgres")  # InnoDB has an index for every foreign key
def hints_are_for_terminals_and_dry_runs(site):
    make_users(site, 1)
    job = ("users", "--with-children", "--yes", "--where")
    warnings = json.loads(purge(site, *job, "id < 3", "-n", "--json").stdout)["warnings"]
    same([warning["code"] for warning in warnings], ["child_needs_index"])
    dry_run = purge(site, *job, "id < 3", "-n").stdout
    for _ in "due", "nothing due":
        run = purge(site, *job, "id < 3", "--quiet")
        same(run.stdout + run.stderr, "")
    ours, theirs = pty.openpty()
    on_terminal = purge(site, *job, "id < 5", stdin=theirs).stderr
    os.close(ours)
    os.close(theirs)
    for warning in warnings:
        assert warning["message"] in dry_run and warning["message"] in on_terminal, (warning, dry_run, on_terminal)


@case("sqlite")
def an_accepted_danger_is_not_mailed(site):
    make_users(site, 0)
    job = ("users", "--where", "id < (SELECT avg(id) FROM users)", "--accept", "unchecked-rows:users", "--yes")
    same(purge(site, *job, "--quiet").stderr, "")
    assert "not_checked_again" in purge(site, *job, "-n", "--json").stdout


@case("postgres")
def rows_that_stay_come_first_and_leave_the_headline(site):
    make_users(site, 1)
    job = ("users", "--where", "id <= 27", "--yes")
    plan = json.loads(purge(site, *job, "-n", "--json").stdout)
    same([warning["code"] for warning in plan["warnings"]], ["referenced_rows", "child_needs_index"])
    same(plan["parts"][0]["warning"], "; ".join(warning["message"] for warning in plan["warnings"]))
    same(purge(site, *job, "-n").stdout.splitlines()[1].split()[1], "17")
    said = purge(site, *job, "--quiet").stderr
    same([warning["message"] in said for warning in plan["warnings"]], [True, False])


@case(*ENGINES)
def plans_are_short(site):
    site.fill("events", "id int PRIMARY KEY, created date, kind varchar(9)",
              "n, CASE WHEN n < 400 THEN date('2001-01-01') ELSE date('2999-01-01') END, 'debug'")
    said = site.purge("events", "kind = 'debug'", "--older-than", "90d", "--column", "created", "-n")
    assert len(said.split()) <= 80, said
    make_users(site, 12)
    job = ("users", "--where", "id < 9", "--with-children", "-n")
    head, _, foot = purge(site, *job).stdout.split("\n\n")
    assert len(f"{head} {foot}".split()) <= 150, head + foot
    verbose = purge(site, *job, "--verbose").stdout
    assert all(each["message"] in verbose for each in json.loads(purge(site, *job, "--json").stdout)["warnings"])


sys.exit(run_cases(open_site))
