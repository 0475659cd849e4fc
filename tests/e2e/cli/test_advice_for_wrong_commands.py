#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: preflight
"""What a newcomer types works, or gets the right advice. Usage: BUILD [NAME...]"""
import re
import sys

import paths  # noqa: F401
from harness import INPUT, NOT_FOUND, SUPPORT, USAGE, same
from newcomer_site import PURGE, case, here_and_at_a_daemon, run_registered

# --- names and advice ---

GUESSES = {
    "delete --url x": "sql purge", "sql delete --url x": "sql purge", "postgres purge --url x": "sql purge",
    "redis del": "redis purge", "undo 1": "rollback", "list": "status", "show 1": "status", "cancel 1": "stop",
    "get jobs": "status", "find x": "archive find", "archive rm 1": "archive expire", "rollbak 1": "rollback",
    "purge --table t": "sql purge", "purge --url x --where y": "sql purge", "sql purge --tabel t": "--table",
    "sql purge --batch-size 5": "--batch-max", "sql purge --limit 5": "--max-items", "sql purge -url x": "--url",
    "sql purge --cascade": "--with-children", "sql purge --time-column c": "--column", "sql purge -U app": "--url",
    "redis purge --pattern x": "--match", "s3 purge --pattern x": "--prefix", "mongodb purge --where x": "--filter",
    "archive find --where x": "COLUMN=VALUE", "status -o json": "--json", "submit j -n": "plan",
    "redis purge --all": "--all-keys", "sql purge -ny": "-n and -y", "redis purge --ttl 1d": "--no-ttl",
    "sql purge --no-delete": "only copies", "sql purge --per c": "--newest-per", "sql purge --before 2020": "--where",
    f"{PURGE} id=1 --keep 10": "--keep-newest", "policy run p -n": "policy plan", "rollback 1 id=4": "restore",
    "rollback latest": "last ", "rollback HEAD": "last ", "redis purge --url x 'x*'": "--match",
    "legal-hold add h user_id=2 --url sqlite:app.db --note x": "--where",
    "policy add": "policy suggest", "--version --data d": "drover version",
    "redis purge --key k": "--keys-from", "redis purge --prefix k": "PREFIX*", "archive find id>3": "--filter",
    "sql purge --count 5": "--dry-run", "redis scan": "--dry-run", "redis purge --exclude x": "--except",
    "policy delete p": "policy pause",
    "sql purge x": "help sql purge",  # wording: a command
    "archive expire 1 -n": "archive list", "subject finalize 1 -n": "subject list", "rollback": "OP"}


def assert_nothing_has_run(s):
    assert s.rows() == 300 and not (s.folder / "data").exists()


@case
def a_wrong_guess_gets_advice_and_runs_nothing(s):
    for guess, advice in GUESSES.items():
        said = s.run(guess, "--yes", code=USAGE).stderr
        assert advice in said and said.count("\n") == 1 and "drover: drover" not in said, (guess, said)
    assert_nothing_has_run(s)


@case
def the_help_mentions_n_only_where_it_works(s):
    same(["-n is" in s.run(f"help {command}").stdout for command in ("rollback", "policy run")], [True, False])


@case
def no_advice_is_given_that_does_not_fit(s):
    assert "--url" not in s.run("frobnicate --url x", code=USAGE).stderr
    assert "--report" not in s.run("sql mask --remove", code=USAGE).stderr
    assert_nothing_has_run(s)


@case
def a_wrong_option_is_not_repeated_with_its_password(s):
    assert "hunter2" not in s.run("sql purge -phunter2", code=USAGE).stderr
    assert_nothing_has_run(s)


@case
def a_guess_with_all_it_needs_is_not_run(s):
    s.run("delete --url sqlite:app.db --table events --where 'id < 9' --yes", code=USAGE)
    assert_nothing_has_run(s)


@case
def a_dry_run_option_is_not_taken_for_a_forgotten_value(s):
    for forgotten in "-n", "-ny":
        s.run(PURGE, "id < 9", "--note", forgotten, "-y", code=USAGE)
    assert_nothing_has_run(s)


@case
def all_advice_names_what_exists(s):
    listed = s.run("help all").stdout
    manual = s.run("manual").stdout.replace("\\-", "-")
    for line in (SUPPORT.parents[1] / "src/cli/options/advice.txt").read_text().splitlines():
        if line and not line.startswith("#"):
            _, condition, advice = line.split(" | ")
            for option in re.findall(r"--[a-z-]+", f"{condition} {advice}"):
                assert f"\\fB{option}\\fR" in manual, line
            for command in re.findall(r"drover ([a-z0-9-]+)", advice):
                assert f"\n  {command} " in listed, line


# The command, a spelling that it refuses, and the option that its advice names.
RESPELLED = """sql purge --store --url, mongodb drop --uri --url, rollback 1 --store --url, sql purge --field --column,
    sql purge --field-type --column-type, mongodb purge --field-timezone --column-timezone,
    sql purge --whole-table --allow-all, s3 purge --whole-collection --allow-all,
    sql purge --allow-misfits --allow-rejected, sql purge --drift --max-overrun, tune 1 --lanes --concurrency,
    pause 1 --reason --note, legal-hold add h --reason --note, sql purge --key --order-by, sql mask --key --order-by,
    sql purge --dest-table --into, sql purge --hold --grace-period, sql purge --hold-days --grace-period,
    sql purge --limit-per-batch --batch-max, mongodb drop --config-uri --config-url,
    mongodb drop --status-uri --status-url, mongodb purge --tenant-field --tenant, opensearch purge --table --index,
    opensearch purge --filter --query, s3 purge --object --key, tenant drop --collection --table,
    legal-hold add h --collection --table, tenant drop --tenant-column --tenant, submit j --key --idempotency-key,
    table drop t --key --idempotency-key, rollback 1 --to --to-step, stop 1 --now --rollback,
    tune 1 --fence-ms --write-pause-ms, serve --api-uri --api-url, cleanup --clusters --leftovers,
    cleanup --groups --failed, table create t --front --router, table reshard t --rehearse --trial,
    table drop t --hold --grace-period, qdrant reshard c --hold --grace-period, table exec t --on-fronts --on-routers,
    qdrant reshard c --shard-number --shards, collection create c --replication-factor --rf,
    tokenserver purge --database --url, tokenserver purge --store --url"""


@case
def another_spelling_is_refused_with_the_right_one(s):
    for *command, wrong, right in map(str.split, RESPELLED.split(",")):
        for option in (wrong, "1"), (f"{wrong}=1",):
            said = s.run(" ".join(command), *option, "--yes", code=USAGE).stderr
            assert re.findall(r"--[a-z-]+", said)[:2] == [wrong, right], (command, said)
    assert "drover table grace-period" in s.run("table hold t --for 0s --yes", code=USAGE).stderr
    said = s.run("archive restore 1 --yes", code=USAGE).stderr
    assert "drover rollback" in said and "drover restore" in said, said
    assert_nothing_has_run(s)


@case
def cleanup_with_a_bare_state_removes_nothing(s):
    s.run(PURGE, "id <= 10", "-y")
    for words in "--state", "--state --yes", "--state -y", "--state -q", "--state -n":
        s.run(f"cleanup --older-than 0s {words}", code=USAGE)
    s.run("rollback 1 -y")
    same(s.rows(), 300)


@case
def a_missing_option_is_named(s):
    assert "--note" in s.run("legal-hold add h --url sqlite:app.db", code=USAGE).stderr


@here_and_at_a_daemon
def column_options_say_how_to_read_a_time(s):
    s.sql("UPDATE events SET loose = iif(id <= 40, '2020-01-01 00:00:00', '2999-01-01 00:00:00')")
    s.run("sql purge --url sqlite:app.db --table events --allow-scan --older-than 1y -y",
          "--column", "loose", "--column-type", "text", "--column-timezone", "Asia/Tokyo")
    same(s.rows(), 260)


@here_and_at_a_daemon
def q_is_short_for_quiet(s):
    same(s.run(PURGE, "id <= 10", "-y", "-q").stderr, "")
    assert s.run(PURGE, "id <= 20", "-y").stderr
    same(s.rows(), 280)


# --- COLUMN=VALUE ---

TEXTS = ["it's", '"quoted"', "a=b=", "", "007", "7", "true", "1", "null", '{"lt": 9}', "x' OR 1=1 --", "1.50", "é \\"]


@here_and_at_a_daemon
def a_value_is_data(s):
    def found(*words):
        return sorted(hit["row"]["id"] for hit in s.json("archive find", *words)["found"])
    for n, text in enumerate(TEXTS, 1):
        s.sql("UPDATE events SET note = ? WHERE id = ?", text, n)
    for n, loose in (21, 40), (22, "40"), (23, "040"), (24, 41):
        s.sql("UPDATE events SET note = NULL, loose = ? WHERE id = ?", loose, n)
    s.run(PURGE, "id <= 50", "-y")
    for n, text in enumerate(TEXTS, 1):
        same(found(f"note={text}"), [n], text)
    same((found("id=40"), found("loose=40"), found("--filter", "note=a=b=")), ([40], [21, 22], [3]))
    same((found("id=5", "note=007"), found("id=6", "note=007")), ([5], []))
    same([row["row"]["id"] for row in s.json("archive show 1 note=7")["rows"]], [6])
    for wrong in "id=1 id=2", "id>=5", "=5", "id=1 --key 2", "id=1 --filter {}", "id=1 stray":
        s.run(f"restore 1 -y {wrong}", code=USAGE)
    s.run("restore 1 -y nosuch=1", code=INPUT)
    same(s.rows(), 250)
    for condition in "note=7", "note=", "note=it's", "id=40":
        s.run("restore 1 -y", condition)
    same(s.sql("SELECT id FROM events WHERE id <= 50"), [(1,), (4,), (6,), (40,)])


@case
def a_search_in_one_operation_is_led_to_the_command_for_that(s):
    s.run(PURGE, "id < 9", "-y")
    for op in "1", "last":
        advice = re.search("drover (archive show .*)", s.run(f"archive find {op} id=7", code=NOT_FOUND).stderr)[1]
        assert "note 7" in s.run(advice.replace("COLUMN=VALUE", "id=7")).stdout
    (s.folder / "1").symlink_to("data/archive/op-1")
    assert "note 7" in s.run("archive find 1 id=7").stdout


@case
def a_folder_with_an_equals_sign_is_still_a_path(s):
    s.run(PURGE, "id <= 50", "-y")
    (s.folder / "data/archive").rename(s.folder / "day=1")
    for words in "--key 7", "id=7":
        same(len(s.json(f"archive find day=1 --data none {words}")["found"]), 1)


sys.exit(run_registered())
