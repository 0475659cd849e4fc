#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: preflight
"""Every option that a message names exists, and a refusal that names one has a row in a suite that follows it.

Those suites are the tables of support/advice.py, one for each store. This one needs no database server."""
import contextlib
import json
import pathlib
import re
import sqlite3
import sys

import paths  # noqa: F401
from advice import (OPTION, SOURCES, commands, job_keys, keys_of_kinds, literals_of, names_in, refusals_of, texts_of,
                    tokens_of)
from harness import INPUT, SUPPORT, must, run_drover, run_each, same, scratch_folder, serving

FOLDERS_OF_JOBS = ("jobs", "adapters", "sql", "engine/plan", "engine/job", "engine/request")
OF_OTHER_PROGRAMS = {"--cluster", "--profile", "--uri", "--version", "--no-kill-backend", "--wait-timeout",
                     "--no-password", "--no-superuser-check", "--elevel", "--data-raw", "--data-binary", "--insecure",
                     "--header", "--request", "--silent", "--headless", "--parameter", "--project_id",
                     "--use_legacy_sql"}

# Names in refusals that no table follows. Give a new refusal a row there, and not a line here.
NOT_FOLLOWED = {
    "it names the cause, not the remedy": {
        "adapters/mongodb/restore/restore_target.c": "--rename-table",
        "adapters/mongodb/survey/select_age.c": "older_than.ages",
        "adapters/mongodb/survey/select_newest.c": "keep_newest",
        "jobs/redis/stats/plan.c": "keys",
        "sql/select/kept.c": "keep_newest keys",
        "sql/select/newest.c": "keep_newest",
    },
    "it comes during a run or a rollback, and the tables make only plans": {
        "adapters/opensearch/erase.c": "allow_misfits",
        "adapters/postgres_mysql/table.c": "allow_no_key",
        "adapters/qdrant/erase.c": "--irreversible",
        "jobs/sql/run/job.c": "--with-children",
        "sql/dest/create.c": "--dest",
        "sql/rows/remove.c": "--keep-dest",
    },
    "an earlier guard comes first, or the stores in the tables have the ability": {
        "engine/job/refusals.c": "with_children",
        "engine/plan/guard.c": "allow_triggers irreversible",
        "jobs/mongodb/drop/plan.c": "stop_balancer",
        "jobs/redis/stats/plan.c": "marked",
        "jobs/sql/family/guard.c": "allow_no_key",
    },
    "the remedy depends on the code of a trigger": {
        "sql/rows/trial.c": "--relation --with-children allow_triggers",
    },
    "it takes very much data": {
        "adapters/qdrant/description/purge.c": "allow_scan",
        "jobs/qdrant/reshard/placement.c": "--dedicated",
        "jobs/qdrant/reshard/survey.c": "dedicated",
        "jobs/redis/stats/plan.c": "partition_keys",
        "jobs/sql/run/job.c": "allow_scan",
        "sql/table/outline.c": "--database",
    },
    "it takes a cluster, a second database or a server with special settings": {
        "sql/walk/sight.c": "allow_row_security",
        "sql/walk/undo_check.c": "allow_misfits",
        "adapters/manticore/command.c": "--remove",
        "adapters/opensearch/capability.c": "--drop-indices --irreversible",
        "adapters/qdrant/description/purge.c": "irreversible",
        "adapters/s3/rehearse.c": "irreversible",
        "adapters/sharded/change.c": "--url",
        "adapters/sharded/nodes.c": "--url",
        "jobs/archive_restore/survey.c": "into",
        "jobs/archive_restore/target.c": "--url same_database",
        "jobs/qdrant/promote/confirm.c": "--receipt --storage",
        "jobs/qdrant/promote/live.c": "--default-shard-key --url",
        "jobs/qdrant/promote/peers.c": "--no-peer-check",
        "jobs/sql/family/guard.c": "where_timezone",
    },
}


def rows_of_suites():
    found = (re.findall(r'Advice\("([\w/.]+)", "([\w.-]+)"', path.read_text())
             for path in (SUPPORT.parent / "e2e").rglob("*.py"))
    return {row for rows in found for row in rows}


def every_refusal_that_names_an_option_has_a_row(_):
    files = (path for folder in FOLDERS_OF_JOBS for path in (SOURCES / folder).rglob("*.c"))
    named = {(str(path.relative_to(SOURCES)), name)
             for path in files for text in refusals_of(path) for name in names_in(text) - OF_OTHER_PROGRAMS}
    excused = {(source, name) for sources in NOT_FOLLOWED.values() for source, names in sources.items()
               for name in names.split()}
    same(excused, named - rows_of_suites(), "the refusals without a row are not those of NOT_FOLLOWED")


def every_consent_has_a_row(_):
    keys = set(re.findall(r'\[DR_CONSENT_\w+\] =\s*{"(\w+)"', (SOURCES / "engine/job/refusals.c").read_text()))
    must(len(keys) > 5, f"only {keys} were found")
    same(keys - {name for _, name in rows_of_suites()}, set(), "consents that no suite follows")


def every_option_in_any_message_exists(_):
    options = {option for known in commands().values() for option in known} | OF_OTHER_PROGRAMS
    unknown = set()
    for path in SOURCES.rglob("*.[ch]"):
        for text in texts_of(tokens_of(path)):
            unknown |= {(path.name, option) for option in re.findall(OPTION, text) if option not in options}
            if path.is_relative_to(SOURCES / "jobs") or path.is_relative_to(SOURCES / "engine/plan"):
                keys = re.findall(r'(?:[Ss]et|leave out|raise) "([a-z_.]+)"', text)
                unknown |= {(path.name, key) for key in keys if key not in job_keys()}
    same(unknown, set())


def is_key_or_option(name):
    option = "--" + name.replace("_", "-")
    return name in job_keys() or any(option in options for options in commands().values())


def advice_cites_its_keys_and_only_keys(_):
    """A key in plain double quotes would reach the command line as a key, not as its option."""
    advised = re.compile(r'(?:[Ss]et|leave out|raise|use|give|add) "([a-z_.]+)"')
    uncited, unknown = set(), set()
    for path in (path for folder in FOLDERS_OF_JOBS for path in (SOURCES / folder).rglob("*.c")):
        for text in literals_of(tokens_of(path)):
            uncited |= {(path.name, key) for key in advised.findall(text) if key in job_keys()}
            unknown |= {(path.name, key) for key in re.findall("‹([a-z_.]+)›", text) if not is_key_or_option(key)}
    same(uncited, set(), "keys without ‹ ›")
    same(unknown, set(), "words in ‹ › that no job has")


def keys_become_options_and_columns_stay_also_through_a_daemon(folder):
    with contextlib.closing(sqlite3.connect(f"{folder}/app.db")) as db:
        db.executescript("CREATE TABLE t (id INTEGER PRIMARY KEY); INSERT INTO t VALUES (1), (2), (3)")
    purge = ("sql", "purge", "--url", f"sqlite:{folder}/app.db", "--table", "t", "--where", "id < 3", "--yes")

    with serving("--data", f"{folder}/served", "--no-catalog") as daemon:
        for place in (), ("--server", daemon.url):
            too_many = run_drover(f"{folder}/data", *place, *purge, "--max-items", 1, code=None).stderr
            must("--max-items" in too_many and "max_items" not in too_many, too_many)
            no_column = run_drover(f"{folder}/data", *place, *purge, "--order-by", "archive_days", code=None).stderr
            must('"archive_days"' in no_column and "--archive-days" not in no_column, no_column)


def an_unknown_key_of_a_policy_gets_only_public_keys(folder):
    public = set().union(*keys_of_kinds().values())
    sql = {"store": "sqlite:app.db", "table": "t", "where": "id = 1"}
    jobs = [sql, sql | {"with_children": True}, sql | {"mask": {"n": "null"}}, sql | {"set": ["n = 1"]},
            {"store": "redis://127.0.0.1:1", "match": ["a*"]}, {"store": "s3://files", "prefixes": ["a/"]},
            {"store": "mongodb://127.0.0.1:1/app", "collection": "c", "filter": {"n": 1}},
            {"store": "http://127.0.0.1:1", "kind": "qdrant.purge", "collection": "c",
             "filter": {"must": [{"has_id": [1]}]}},
            {"store": "opensearch://127.0.0.1:1", "index": "i", "query": {"term": {"n": 1}}}]

    def check(job):
        path = pathlib.Path(folder, "policies.json")
        path.write_text(json.dumps({"policies": {"p": job | {"schedule": "@daily"}}}))
        run = run_drover(f"{folder}/data", "--policies", path, "policy", "check", code=INPUT)
        return run.stdout + run.stderr

    for job in jobs:
        offered = set(re.findall(r"\w+", check(job | {"frobnicate": 1}).split("frobnicate")[1])[1:])
        must("store" in offered, f"no keys are offered for {job}")
        same(offered - public, set(), f"keys that the schema lacks, for {job}")
    assert '"enabled"' in check(sql | {"enabeld": False})


sys.exit(run_each([every_refusal_that_names_an_option_has_a_row, every_consent_has_a_row,
                   every_option_in_any_message_exists, advice_cites_its_keys_and_only_keys,
                   keys_become_options_and_columns_stay_also_through_a_daemon,
                   an_unknown_key_of_a_policy_gets_only_public_keys],
                  lambda _: scratch_folder()))
