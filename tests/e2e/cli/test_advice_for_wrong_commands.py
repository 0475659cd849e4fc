#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: preflight
"""test_advice_for_wrong_commands.py BUILD [NAME...]: what a newcomer types works, or gets the right advice. On
SQLite."""
import contextlib
import json
import os
import pathlib
import pty
import re
import select
import shlex
import signal
import sqlite3
import subprocess
import sys
import time

import paths  # noqa: F401
from harness import (BLOCKED, DROVER, INPUT, INTERRUPTED, KILLED, NOT_FOUND, PATIENCE_S, REFUSED, SUPPORT, USAGE,
                     run_each, same, scratch_folder, until)
from ports import reserve_port

ESCAPE = "\x1b["
COLOUR = re.compile("\x1b\\[\\d+m")
PURGE = "sql purge --url sqlite:app.db --table events --allow-scan --where"


class Site:
    def __init__(self, folder):
        self.folder = pathlib.Path(folder)
        self.env = {name: value for name, value in os.environ.items() if name != "NO_COLOR"}
        self.env |= {"DROVER_DATA": f"{folder}/data", "TERM": "xterm"}
        self.started = []
        self.sql("CREATE TABLE events (id INTEGER PRIMARY KEY, note TEXT, loose)")
        self.sql("WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < 300)"
                 " INSERT INTO events SELECT n, 'note ' || n, NULL FROM s")

    def sql(self, statement, *values):
        with contextlib.closing(sqlite3.connect(self.folder / "app.db", timeout=PATIENCE_S)) as db, db:
            return db.execute(statement, values).fetchall()

    def rows(self):
        return self.sql("SELECT count(*) FROM events")[0][0]

    def start(self, line, *words, stdin=subprocess.DEVNULL, out=subprocess.PIPE, **env):
        self.started.append(subprocess.Popen([DROVER, *shlex.split(line), *words], cwd=self.folder, text=True,
                                             env=self.env | env, stdin=stdin, stdout=out, stderr=out))
        return self.started[-1]

    def run(self, line, *words, code=0, **how):
        process = self.start(line, *words, **how)
        out, said = process.communicate(timeout=PATIENCE_S)
        same(process.returncode, code, f"{line} {words}: {said}")
        return subprocess.CompletedProcess(line, code, out, said)

    def json(self, line, *words):
        return json.loads(self.run(line, *words, "--json").stdout)

    @contextlib.contextmanager
    def terminal(self):
        ours, theirs = pty.openpty()
        try:
            yield ours, theirs
        finally:
            os.close(ours)
            os.close(theirs)

    def answer(self, typed, line, code=0):
        with self.terminal() as (ours, theirs):
            os.write(ours, f"{typed}\n".encode())
            return self.run(line, code=code, stdin=theirs).stderr

    def screen(self, line, code=0, **env):
        with self.terminal() as (ours, theirs):
            self.run(line, code=code, out=theirs, **env)
            return read_for(ours, 0.2)

    def serve(self):
        """From here on, commands go to a daemon."""
        address = f"127.0.0.1:{reserve_port()}"
        self.start(f"serve --no-catalog --allow-rows --listen {address}", out=subprocess.DEVNULL)
        self.env |= {"DROVER_SERVER": f"http://{address}", "DROVER_DATA": f"{self.folder}/client"}
        self.run("status --server-wait 2m")

    def hold(self, where):
        self.run(f"legal-hold add h --url sqlite:{self.folder}/app.db --table events --note case --where", where)

    def write_policy(self, **more):
        self.sql("ALTER TABLE events ADD at TIMESTAMP DEFAULT '2001-01-01 00:00:00'")
        (self.folder / "policies.yaml").write_text(json.dumps({"policies": {"old": {
            "store": f"sqlite:{self.folder}/app.db", "table": "events", "older_than": {"column": "at", "age": "1d"},
            "allow_scan": True, "max_items": 1000, "where": "id <= 20", "schedule": "@yearly", **more}}}))
        self.env["DROVER_POLICIES"] = f"{self.folder}/policies.yaml"

    def interrupt(self):
        self.run(PURGE, "id <= 200", "-y", "--batch-max", "10", code=KILLED, DROVER_FAULT="erase.after@2=kill")


@contextlib.contextmanager
def open_site(name):
    with scratch_folder() as folder:
        site = Site(folder)
        try:
            yield site
        finally:
            for process in site.started:
                process.kill()
                process.wait()


def read_for(fd, quiet_s):
    """Reads until nothing has come for that long."""
    seen = b""
    while len(seen) < 100000 and select.select([fd], [], [], quiet_s)[0] and (piece := os.read(fd, 65536)):
        seen += piece
    return seen.decode()


def here_and_at_a_daemon(function):
    return {function.__name__: function, f"{function.__name__}_at_a_daemon": lambda s: (s.serve(), function(s))}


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


def a_wrong_guess_gets_advice_and_runs_nothing(s):
    for guess, advice in GUESSES.items():
        said = s.run(guess, "--yes", code=USAGE).stderr
        assert advice in said and said.count("\n") == 1 and "drover: drover" not in said, (guess, said)
    same(["-n is" in s.run(f"help {command}").stdout for command in ("rollback", "policy run")], [True, False])
    assert "--url" not in s.run("frobnicate --url x", code=USAGE).stderr
    assert "--report" not in s.run("sql mask --remove", code=USAGE).stderr
    assert "hunter2" not in s.run("sql purge -phunter2", code=USAGE).stderr
    s.run("delete --url sqlite:app.db --table events --where 'id < 9' --yes", code=USAGE)
    for forgotten in "-n", "-ny":
        s.run(PURGE, "id < 9", "--note", forgotten, "-y", code=USAGE)
    assert s.rows() == 300 and not (s.folder / "data").exists()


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


RENAMED = [
    ("sql purge", "--key", "--order-by"), ("sql mask", "--key", "--order-by"), ("sql purge", "--store", "--url"),
    ("sql purge", "--limit-per-batch", "--batch-max"), ("sql purge", "--hold-days", "--hold"),
    ("sql purge", "--dest-table", "--into"), ("sql purge", "--whole-table", "--allow-all"),
    ("s3 purge", "--whole-collection", "--allow-all"),
    ("s3 purge", "--object", "--key"), ("tenant drop", "--tenant-column", "--tenant"),
    ("mongodb purge", "--tenant-field", "--tenant"), ("tenant drop", "--collection", "--table"),
    ("qdrant reshard", "--shard-number", "--shards"), ("collection create", "--replication-factor", "--rf"),
    ("pause", "--reason", "--note"), ("stop", "--now", "--rollback"), ("rollback", "--to", "--to-step"),
    ("sql purge", "--field-type", "--column-type"), ("mongodb purge", "--field-timezone", "--column-timezone"),
    ("cleanup", "--state", "--history"), ("cleanup", "--groups", "--failed"), ("submit", "--key", "--idempotency-key")]


def one_name_is_shown_and_the_old_one_works(s):
    completion = s.run("completion bash").stdout
    for command, old, shown in RENAMED:
        text = s.run(f"help {command}").stdout.partition("options of all commands")[0]  # wording: a heading
        offered = re.search(f"' {command} -'\\) REPLY='(.*)'", completion)[1].split()
        for names in re.findall(r"--[a-z-]+", text), offered:
            assert shown in names and old not in names, (command, old)
        value = ["1"] if re.search(f"(?m)^  {shown} [A-Z]", text) else []
        for name in old, shown:
            same(s.run(command, name, *value, "--help").stderr, "")
    assert "archive restore" not in s.run("help all").stdout + completion
    assert "--note" in s.run("legal-hold add h --url sqlite:app.db", code=USAGE).stderr
    plans = [s.json(PURGE, "id > 0", "-n", *words.split())["hash"] for words in
             ("--whole-table --key id --dest sqlite:old.db --dest-table t",
              "--allow-all --order-by id --dest sqlite:old.db --into t")]
    same(*plans)


def column_is_another_name_for_field(s):
    s.sql("UPDATE events SET loose = iif(id <= 40, '2020-01-01 00:00:00', '2999-01-01 00:00:00')")
    for name, undo in ("--field", "1"), ("--column", "2"):
        s.run("sql purge --url sqlite:app.db --table events --allow-scan --older-than 1y -y", name, "loose",
              f"{name}-type", "text", f"{name}-timezone", "Asia/Tokyo")
        same(s.rows(), 260)
        s.run("rollback -y", undo)
    s.run("sql purge --field a --column b", code=USAGE)
    for command in s.json("help all")["commands"]:
        names = {name for option in command["options"] for name in option["names"]}
        assert "field" not in names or {"column", "column-type", "column-timezone"} <= names, command["name"]


def q_is_quiet(s):
    same(s.run(PURGE, "id <= 10", "-y", "-q").stderr, "")
    assert s.run(PURGE, "id <= 20", "-y").stderr
    same(s.rows(), 280)


# --- short forms and questions ---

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


def a_file_named_last_is_still_a_job(s):
    s.run(PURGE, "id <= 10", "-y")
    (s.folder / "last").write_text(json.dumps(
        {"kind": "sql.purge", "store": "sqlite:app.db", "table": "events", "where": "id <= 20"}))
    same(s.json("run last -y")["id"], 2)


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


def a_question_counts_the_other_tables_apart(s):
    def numbers(line, typed="", code=REFUSED):
        return re.findall(r"\d+", re.search(r"This .*?\. ", s.answer(typed, line, code))[0])

    add_children(s)
    same(numbers("tenant drop --url sqlite:app.db --database main"), ["304", "3"])
    same(numbers(FAMILY, "events", 0), ["1", "4", "2"])
    same(numbers("rollback 1"), ["1", "4", "2"])
    same(numbers("restore 1 --table events id=1"), ["1", "4", "2"])
    same(numbers(f"{PURGE} 'id = 2' --with-children"), ["1"])


def an_ending_leaves_out_what_is_zero_or_empty(s):
    add_children(s)
    said = s.run(f"{FAMILY} -y").stderr
    assert "links" in said and "unused" not in said and not re.search(r" 0( |$)", said, re.M), said
    whole = s.run("report 1").stdout
    assert re.search(r"^unused +0", whole, re.M), whole


def a_rollback_promises_no_rows_that_are_gone(s):
    s.run(PURGE, "id <= 5", "-y", "--irreversible")
    said = s.run("rollback 1", code=REFUSED).stderr
    assert "irreversible" in said and "puts back" not in said, said
    s.run(PURGE, "id <= 9", "-y")
    s.run("rollback 2 -y")
    s.run("archive expire 2 -y")
    assert "warning:" in s.run("rollback 2 -y --quiet").stderr


def a_held_drop_is_not_called_permanent(s):
    drop = "sql purge --url sqlite:app.db --table events --mode drop --irreversible --hold"
    held, at_once = (s.answer("", f"{drop} {hold}", code=REFUSED) for hold in ("7d", "0s"))
    assert "drover rollback" in held and not re.search("NONE|permanent", held), held
    (s.folder / "job").write_text(json.dumps({"kind": "sql.purge", "store": "sqlite:app.db", "table": "events",
                                              "mode": "drop", "irreversible": True, "hold_until": 1700000000000}))
    for said in at_once, s.answer("", "run job", code=REFUSED):
        assert "NONE" in said and "permanent" in said, said


def the_rollback_of_a_held_drop_counts_no_rows(s):
    drop = s.start("sql purge --url sqlite:app.db --table events --mode drop --irreversible --hold 7d -y")
    until(lambda: not s.sql("SELECT 1 FROM sqlite_master WHERE name = 'events'"))
    drop.terminate()
    drop.communicate(timeout=PATIENCE_S)
    said = s.answer("events", "rollback 1")
    assert "This undoes" in said and "puts back" not in said, said
    same(s.rows(), 300)


def a_saved_drop_says_when_its_hold_is_over(s):
    end = time.time() + 3
    (s.folder / "job").write_text(json.dumps({"kind": "sql.purge", "store": "sqlite:app.db", "table": "events",
                                              "mode": "drop", "irreversible": True, "hold_until": int(end * 1000)}))
    s.run("plan job --save")
    until(lambda: time.time() > end)
    said = s.answer("", "run 1", code=REFUSED)
    assert "permanent" in said and "300 rows" in said, said
    assert "warning" in s.run("run 1 -y --quiet").stderr


def a_run_after_a_partial_rollback_ends_with_what_it_deleted(s):
    s.sql("CREATE TABLE tags (id INTEGER PRIMARY KEY)")
    s.sql("INSERT INTO tags VALUES (1), (2)")
    s.run("tenant drop --url sqlite:app.db --database main -y")
    s.start("rollback 1 --to-step 1 -y").communicate(timeout=PATIENCE_S)
    assert s.json("status 1")["items"]["undone"] > 0
    said = s.run("run 1 -y").stderr
    deleted, back = map(int, re.search(r"(\d+) rows deleted, (\d+) put back", said).groups())
    same((deleted - back, s.rows()), (302, 0), said)


def a_table_can_be_kept_without_deleting_children(s):
    s.sql("CREATE TABLE tags (id INTEGER PRIMARY KEY, event INTEGER REFERENCES events)")
    s.sql("INSERT INTO tags VALUES (1, 1)")
    s.run(PURGE, "id <= 2", "--keep", "tags", "--skip-referenced", "-y")
    same((s.rows(), s.sql("SELECT * FROM tags")), (299, [(1, 1)]))


def an_erasure_takes_a_yes_and_no_advice_for_purges(s):
    s.sql("CREATE TABLE tags (id INTEGER PRIMARY KEY, event INTEGER REFERENCES events)")
    s.sql("INSERT INTO tags VALUES (1, 1)")
    (s.folder / "map.yaml").write_text("""identities: [id]
places:
  events: {store: 'sqlite:app.db', find: {id: id}, children: {tags: {owners: [event]}}}
""")
    s.answer("y", "subject erase --map map.yaml id=1", code=REFUSED)
    for typed in "yes", "1 person":
        said = s.answer(typed, "subject erase --map map.yaml id=1")
        assert "Type yes " in said and not re.search(r"  -$", said.partition("to go on")[2], re.M), said
        assert "--keep" not in said and re.search(r"^note +-$", s.run("report last").stdout, re.M)
        same((s.rows(), s.sql("SELECT * FROM tags")), (299, []))
        assert "Type yes " in s.answer(typed, "rollback last")
        same(s.rows(), 300)
    assert "undone" in s.run("subject erase --map map.yaml id=1 --irreversible", code=REFUSED).stderr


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


# --- COLUMN=VALUE ---

TEXTS = ["it's", '"quoted"', "a=b=", "", "007", "7", "true", "1", "null", '{"lt": 9}', "x' OR 1=1 --", "1.50", "é \\"]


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


def a_search_in_one_operation_is_led_to_the_command_for_that(s):
    s.run(PURGE, "id < 9", "-y")
    for op in "1", "last":
        advice = re.search("drover (archive show .*)", s.run(f"archive find {op} id=7", code=NOT_FOUND).stderr)[1]
        assert "note 7" in s.run(advice.replace("COLUMN=VALUE", "id=7")).stdout
    (s.folder / "1").symlink_to("data/archive/op-1")
    assert "note 7" in s.run("archive find 1 id=7").stdout


def a_folder_with_an_equals_sign_is_still_a_path(s):
    s.run(PURGE, "id <= 50", "-y")
    (s.folder / "data/archive").rename(s.folder / "day=1")
    for words in "--key 7", "id=7":
        same(len(s.json(f"archive find day=1 --data none {words}")["found"]), 1)


# --- what is printed ---

def a_warning_survives_yes_and_quiet(s):
    s.sql("CREATE TABLE orders (id INTEGER PRIMARY KEY, event int REFERENCES events)")
    s.sql("INSERT INTO orders VALUES (1, 7)")
    [warning] = [part["warning"] for part in s.json(PURGE, "id = 7", "-n")["parts"]]
    for words in [], ["--quiet"], ["--json"]:
        same(s.run(PURGE, "id = 7", "-y", *words).stderr.count(warning), 1, words)


def a_warning_that_arises_during_the_run_is_shown_at_its_end(s):
    s.write_policy()
    s.sql("CREATE TABLE evidence AS SELECT 4 AS account")
    s.run(f"legal-hold add four --url sqlite:{s.folder}/app.db --table evidence --note case --where", "account = 4")
    s.sql("ALTER TABLE evidence RENAME COLUMN account TO client")
    assert "four" in s.run(PURGE, "id = 100", "-y", "--quiet").stderr
    assert "four" not in s.run("rollback 1 -y --quiet").stderr
    assert "four" in s.run("policy run old --quiet").stderr


def a_killed_operation_can_be_paused_and_stopped(s):
    for number, (command, status) in enumerate((("pause", "paused"), ("stop", "stopped")), 1):
        s.interrupt()
        left = s.rows()
        said = s.run(f"{command} {number}").stderr
        assert "drover run" not in said and (f"drover rollback {number}" in said) == (command == "stop"), said
        same((s.json(f"status {number}")["status"], s.rows()), (status, left))
        s.run(f"rollback {number} -y")
        same(s.rows(), 300)


def a_stop_tells_of_a_batch_that_is_not_counted(s):
    s.run(PURGE, "id <= 200", "-y", "--batch-max", "10", code=KILLED, DROVER_FAULT="erase.after@1=kill")
    away = (s.folder / "app.db").rename(s.folder / "away.db")  # or the stop would count it
    assert "drover rollback 1" in s.run("stop 1 --quiet").stderr
    away.rename(s.folder / "app.db")
    same((s.json("status 1")["items"]["done"], s.rows()), (0, 290))
    s.run("rollback 1 -y")
    same(s.rows(), 300)


def a_repeated_rollback_leaves_out_a_warning_that_is_over(s):
    s.run(PURGE, "id <= 20", "-y", "--dest", "sqlite:app.db", "--into", "past")
    s.sql("ALTER TABLE past RENAME TO away")
    assert "warning: " in s.run("rollback 1 -y --quiet").stderr
    assert "warning: " in s.run("rollback 1 -y --quiet").stderr
    s.sql("ALTER TABLE away RENAME TO past")
    same((s.run("rollback 1 -y --quiet").stderr, s.sql("SELECT * FROM past")), ("", []))


def an_interrupted_or_repeated_rollback_is_called_that(s):
    s.run(PURGE, "id <= 200", "-y", "--batch-max", "10")
    s.run("rollback 1 -y", code=KILLED, DROVER_FAULT="restore.after@2=kill")
    for command in "status", "status 1", "explain 1", "report 1", "archive list":
        assert "rollback interrupted" in s.run(command).stdout, command  # wording: a status
    assert "put back" in s.run("rollback 1 -y").stderr  # wording: it tells the two endings apart
    s.sql("DELETE FROM events WHERE id = 1")
    said = s.answer("events", "rollback 1")
    assert "--dry-run" in said and "rows put back" not in said and s.rows() == 300, said


def a_dropped_table_ends_with_its_rows_and_has_no_archive(s):
    said = s.run("sql purge --url sqlite:app.db --table events --mode drop --irreversible -y").stderr
    assert "300 rows" in said and "drover rollback" not in said, said
    same(s.json("archive expire 1 -y"), {"archives": 0, "bytes": 0})


def idle_plans_and_restores_are_brief(s):
    shown = s.run(PURGE, "id < 0", "-n").stdout
    assert "0 rows" in shown and not re.search("STRATEGY|steps|rollback", shown), shown
    s.run(PURGE, "id < 9", "-y")
    same(["STAGE" in s.run(f"restore 1 id=4 -n {words}").stdout for words in ("", "--verbose")], [False, True])


def an_interrupted_operation_is_called_that(s):
    def check(status):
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
    s.interrupt()
    check("running")
    s.run("tune 1 --rate 2")
    before = s.rows()
    run = s.start("run 1 --report report.json")
    until(lambda: s.rows() < before)
    assert not s.json("status 1")["interrupted"]
    run.send_signal(signal.SIGINT)
    same(run.wait(PATIENCE_S), INTERRUPTED)
    assert "in_progress" not in run.stderr.read()
    assert json.loads((s.folder / "report.json").read_text())["interrupted"]
    check("queued")
    s.run("tune 1 --rate 0")
    assert not s.json("run 1")["interrupted"] and not s.json("report 1")["interrupted"]
    (s.folder / "job.json").write_text(json.dumps(
        {"kind": "sql.purge", "store": "sqlite:app.db", "table": "events", "where": "id = 300"}))
    s.run("submit job.json -y")
    assert not s.json("status 2")["interrupted"], "it has not begun"


def watch_prints_nothing_while_nothing_changes(s):
    s.interrupt()
    with s.terminal() as (ours, theirs):
        one = s.start("watch 1", out=theirs)
        table, line = s.start("watch"), s.start("watch 1")
        assert table.stdout.readline().startswith("   OP") and "interrupted" in table.stdout.readline()
        assert "drover run 1" in line.stderr.readline() and "interrupted" in line.stderr.readline()
        same(select.select([table.stdout, line.stderr], [], [], 6)[0], [])  # longer than the time between two looks
        one.kill()
        assert read_for(ours, 0.2).count("\n") == 1
    s.run("run 1")
    rest = table.communicate(timeout=PATIENCE_S)[0].splitlines()
    assert "done" in rest[-1] and not any("STATUS" in row for row in rest), rest
    same(line.wait(PATIENCE_S), 0)


def a_purge_ends_with_its_count_and_its_undo(s):
    said = s.run(PURGE, "id = 1", "-y").stderr
    assert "1 row deleted" in said and "drover rollback 1" in said.splitlines()[-1], said
    said += s.run("report 1").stdout + s.run("status 1").stdout + s.screen(f"{PURGE} 'id <= 9' -y")
    said += s.run("rollback 1 -n").stdout + s.run("rollback 1 -y").stderr
    noise = r"NODE|CHUNKS|ERROR|TOTAL|VACUUM|ETA 0|wish|\b0 (put|conf|misf)|conflicts: 0|\b1 (rows|items)"
    assert not re.search(noise, said), said


def the_undo_can_be_pasted_whatever_the_folder(s):
    s.run(PURGE, "id <= 5", "-y")
    said = s.run(PURGE, "id > 290", "-y", "--data", "it's other").stderr
    explained = s.run("explain 1", "--data", "it's other").stdout
    undo = re.search(r"drover (rollback .*)", said)[1]
    assert undo in explained, explained
    s.run(undo, "-y")
    same(s.sql("SELECT min(id), max(id) FROM events"), [(6, 300)])


def the_undo_of_a_daemons_operation_can_be_pasted(s):
    s.run(PURGE, "id <= 5", "-y")
    s.env["DROVER_DATA"] = f"{s.folder}/served"
    s.serve()
    s.env["DROVER_DATA"] = f"{s.folder}/data"
    said = s.run(PURGE, "id > 290", "-y", "--server", s.env.pop("DROVER_SERVER")).stderr
    s.run(re.search(r"drover (rollback .*)", said)[1], "-y")
    same(s.sql("SELECT min(id), max(id) FROM events"), [(6, 300)])


def the_advice_for_a_policy_can_be_pasted(s):
    s.write_policy()
    there = ("--data", "other", "--policies", s.env.pop("DROVER_POLICIES"))
    s.run("policy run old -y", *there)
    s.run("rollback 1 -y", *there)
    said = s.start("health", *there).communicate()[0]
    s.run(re.search(r"drover (policy resume .*\.yaml)", said)[1])
    assert "policy resume" not in s.start("health", *there).communicate()[0]


def an_undo_says_that_it_has_suspended_the_policy(s, is_served=False):
    s.write_policy()
    if is_served:
        s.serve()
    assert "suspended" not in s.run("policy run old -y").stderr
    for undo in "restore 1 id=3", "rollback 1":
        said = s.run(undo, "-y", "--quiet").stderr
        s.run(re.search("warning: policy old is suspended.* drover (policy resume old.*)", said)[1])
    s.run(PURGE, "id = 300", "-y")
    s.run("policy pause old")
    assert "suspended" not in s.run("rollback last -y").stderr + s.run("watch 1").stderr


def a_daemons_undo_says_that_it_has_suspended_the_policy(s):
    an_undo_says_that_it_has_suspended_the_policy(s, is_served=True)


def a_quiet_policy_tells_of_rows_that_stay(s):
    s.sql("CREATE TABLE old (id INTEGER PRIMARY KEY, at TEXT)")
    s.sql("CREATE TABLE child (id INTEGER PRIMARY KEY REFERENCES old)")
    s.sql("INSERT INTO old VALUES (1, '2001-01-01'), (2, '2001-01-01'), (3, '2999-01-01')")
    s.sql("INSERT INTO child VALUES (1)")
    policy = {"store": f"sqlite:{s.folder}/app.db", "table": "old",
              "older_than": {"column": "at", "age": "30d"}, "allow_scan": True, "schedule": "@daily"}
    (s.folder / "data").mkdir(exist_ok=True)
    (s.folder / "data/policies.yaml").write_text(json.dumps({"policies": {"p": policy}}))
    for again in range(2):  # the second run finds no other row
        said = s.run("policy run p -y --quiet").stderr
        assert "warning: " in said and (again or s.json("report 1")["notes"][0] in said), said
        same(s.sql("SELECT id FROM old"), [(1,), (3,)])
    s.env["DROVER_DATA"] = str(s.folder / "other")
    (s.folder / "other").mkdir()
    asked = {"asked": policy | {"skip_referenced": True}}
    (s.folder / "other/policies.yaml").write_text(json.dumps({"policies": asked}))
    assert "warning: " in s.run("policy run asked -y --quiet").stderr  # it has never deleted a row
    s.sql("INSERT INTO old VALUES (2, '2001-01-01')")
    same([s.run("policy run asked -y --quiet").stderr for _ in range(2)], ["", ""])
    assert "kept_as_asked" in [each["code"] for each in s.json("policy plan")["policies"][0]["plan"]["warnings"]]


def quiet_tells_of_rows_that_stay_or_do_not_come_back(s):
    def warns(line, *words):
        done = s.run(line, *words, "-y", "--quiet")
        same((done.stdout, done.stderr[:9]), ("", "warning: "), line)
        return done.stderr
    same(s.run(PURGE, "id <= 10", "-y", "--quiet").stderr, "")
    s.sql("INSERT INTO events VALUES (7, 'new', NULL)")
    assert "drover report 2" in warns("restore 1 id=7")
    assert "drover report 1" in warns("rollback 1")
    s.hold("id = 3")
    for _ in range(2):  # the second run finds no other row
        assert re.search(r"1 (selected )?row stays", warns(PURGE, "id <= 10"))
    same(s.run(PURGE, "id = 20", "-y", "--quiet").stderr, "")


def a_held_table_has_no_count_and_can_come_back(s):
    drop = s.start("sql purge --url sqlite:app.db --table events --mode drop --hold 7d --irreversible --allow-all -y")
    until(lambda: s.sql("SELECT 1 FROM sqlite_master WHERE name = 'events_drover_hold'"))
    until(lambda: s.json("status 1")["steps"]["waiting"])
    drop.send_signal(signal.SIGINT)
    same(drop.wait(PATIENCE_S), INTERRUPTED)
    said = "".join(s.run(f"{command} 1").stdout for command in ("explain", "status", "report"))
    assert "drover rollback 1" in said and "is irreversible" not in said and s.json("explain 1")["can_undo"], said
    said += s.run("rollback 1 -y").stderr
    assert not re.search(r"\b0 (rows|of|deleted)", said), said
    same(s.rows(), 300)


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


def rows_that_were_put_back_and_deleted_again_are_not_overdue(s):
    s.write_policy()
    for undo in "restore last id=1", "rollback last":
        s.run("policy run old")
        s.run(undo, "-y")
        s.run("policy resume old")
    s.run("policy run old")
    same({run["cause"] for run in s.json("policy runs")["runs"]}, {None})
    same(s.json("policy list")["policies"][0]["oldest_overdue"], None)


def a_restore_does_not_hide_a_row_that_runs_leave_behind(s):
    s.write_policy()
    s.sql("UPDATE events SET at = '2000-01-01 00:00:00' WHERE id = 1")
    for _ in range(2):
        s.run("policy run old")
        s.sql("INSERT INTO events (id, at) VALUES (1, '2000-01-01 00:00:00')")
    same(s.json("policy runs")["runs"][0]["cause"], "left_over")
    s.run("restore 1 id=2 -y")
    [policy] = s.json("policy list")["policies"]
    same((policy["state"], policy["oldest_overdue"]), ("suspended", "2000-01-01T00:00:00.000Z"))
    s.run("policy resume old")
    s.run("policy run old")
    same(s.json("policy list")["policies"][0]["oldest_overdue"], "2000-01-01T00:00:00.000Z")


def a_policys_times_have_their_zone(s):
    s.write_policy(timezone="Asia/Tokyo")
    assert "Asia/Tokyo" in s.run("policy plan").stdout
    s.run("policy run old")
    assert "Asia/Tokyo" in s.run("policy runs").stdout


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


def a_setting_of_speed_is_led_to_its_place(s):
    job = {"kind": "sql.purge", "store": "sqlite:app.db", "table": "events", "where": "id < 9"}
    for key in "rate", "lanes":
        (s.folder / "job.json").write_text(json.dumps(job | {key: 9999}))
        assert '"tuning"' in s.run("plan job.json", code=INPUT).stderr


def equal_misfits_give_their_reason_once(s):
    s.run(PURGE, "id <= 90", "-y")
    s.sql("ALTER TABLE events RENAME note TO remark")
    said = s.run("rollback 1 -y", code=BLOCKED).stderr
    assert said.count("--rename-column") == 2 and said.count("\n") < 25, said
    s.run("rollback 1 -y " + re.search("--rename-column \\S+=", said)[0] + "remark")
    same(s.rows(), 300)


def a_move_names_its_table_and_a_family_hides_its_steps(s):
    s.sql("CREATE TABLE child (id INTEGER PRIMARY KEY REFERENCES events)")
    assert "history" in s.run(PURGE, "id <= 9", "-y", "--dest", "sqlite:app.db", "--into", "history").stderr
    plans = [s.run(f"{PURGE} id=20 --with-children -n {more}").stdout for more in ("", "--verbose")]
    same([("child" in plan, "STAGE" in plan) for plan in plans], [(True, False), (True, True)])


def the_progress_line_ends_with_the_last_state(s):
    screen = s.screen(f"{PURGE} 'id <= 200' -y --rate 60 --batch-max 100")
    same(re.findall(r"[\d.]+%", screen)[-1], "100.0%", screen)


def a_repeated_purge_names_the_interrupted_one(s):
    s.interrupt()
    assert "drover rollback 1" in s.run(PURGE, "id <= 200", "-y", "--quiet").stderr
    assert "drover rollback 1" in s.run("rollback last -y").stderr
    s.run("rollback 1 -y")
    same([s.rows(), s.run(PURGE, "id <= 200", "-y", "--quiet").stderr], [300, ""])


def the_auditors_report_calls_a_run_interrupted(s):
    s.write_policy()
    s.run("policy run old", code=KILLED, DROVER_FAULT="erase.after=kill")
    s.run("policy report --output report.html")
    page = (s.folder / "report.html").read_text()
    assert "interrupted" in page and "running" not in page, page


def a_cleanup_names_only_what_it_removes(s):
    s.run(PURGE, "id <= 200", "-y")
    assert not re.search(r"\d", s.run("cleanup --all").stdout)
    s.run("archive expire 1 -y")
    counts = re.findall(r"\d+", s.run("cleanup --all --older-than 0s").stdout)
    assert counts and "0" not in counts, counts


def a_rollback_is_timed_from_its_own_start(s):
    s.run(PURGE, "id <= 9", "-y")
    with contextlib.closing(sqlite3.connect(s.folder / "data/queue.db")) as queue, queue:
        queue.execute("UPDATE operations SET started_at = started_at - 5 * 3600000")
    assert "5h" in s.run("report 1").stdout
    assert "5h" not in s.run("rollback 1 -y").stderr + s.run("report 1").stdout


CASES = {function.__name__: function for function in (
    a_held_table_has_no_count_and_can_come_back, a_policy_says_what_it_did_and_what_it_needs,
    a_wrong_guess_gets_advice_and_runs_nothing, all_advice_names_what_exists, one_name_is_shown_and_the_old_one_works,
    a_file_named_last_is_still_a_job, a_folder_with_an_equals_sign_is_still_a_path,
    an_interrupted_operation_is_called_that, watch_prints_nothing_while_nothing_changes,
    a_cleanup_names_only_what_it_removes, a_repeated_purge_names_the_interrupted_one,
    the_auditors_report_calls_a_run_interrupted,
    a_rollback_is_timed_from_its_own_start, an_ending_leaves_out_what_is_zero_or_empty,
    the_rollback_of_a_held_drop_counts_no_rows, the_undo_can_be_pasted_whatever_the_folder,
    the_undo_of_a_daemons_operation_can_be_pasted, the_advice_for_a_policy_can_be_pasted,
    a_quiet_policy_tells_of_rows_that_stay, a_search_in_one_operation_is_led_to_the_command_for_that,
    an_undo_says_that_it_has_suspended_the_policy, a_daemons_undo_says_that_it_has_suspended_the_policy,
    a_saved_drop_says_when_its_hold_is_over, a_run_after_a_partial_rollback_ends_with_what_it_deleted,
    a_table_can_be_kept_without_deleting_children, a_held_drop_is_not_called_permanent,
    rows_that_were_put_back_and_deleted_again_are_not_overdue, a_search_that_cannot_match_says_why,
    a_setting_of_speed_is_led_to_its_place, equal_misfits_give_their_reason_once,
    a_move_names_its_table_and_a_family_hides_its_steps, a_policys_times_have_their_zone,
    a_restore_does_not_hide_a_row_that_runs_leave_behind, a_warning_that_arises_during_the_run_is_shown_at_its_end,
    a_killed_operation_can_be_paused_and_stopped, an_interrupted_or_repeated_rollback_is_called_that,
    a_dropped_table_ends_with_its_rows_and_has_no_archive, idle_plans_and_restores_are_brief,
    a_stop_tells_of_a_batch_that_is_not_counted, a_repeated_rollback_leaves_out_a_warning_that_is_over,
    a_rollback_promises_no_rows_that_are_gone, an_erasure_takes_a_yes_and_no_advice_for_purges)}
for both in (quiet_tells_of_rows_that_stay_or_do_not_come_back, the_progress_line_ends_with_the_last_state,
             last_is_the_newest_operation_and_is_shown_first, the_table_as_typed_confirms_and_a_few_rows_take_a_yes,
             colour_is_only_for_a_terminal, a_value_is_data, a_warning_survives_yes_and_quiet,
             a_purge_ends_with_its_count_and_its_undo, a_question_counts_the_other_tables_apart,
             column_is_another_name_for_field, q_is_quiet):
    CASES |= here_and_at_a_daemon(both)
sys.exit(run_each(CASES, open_site))
