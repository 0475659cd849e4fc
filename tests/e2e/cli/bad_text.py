# SPDX-License-Identifier: Apache-2.0
"""Gives every option and argument a value that is not UTF-8. It works, or it is an error of the user's.
An option that several commands share is tried once. Usage: bad_text.py BUILD"""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time

import paths  # noqa: F401
from ports import reserve_port
from harness import DROVER, INPUT, finish, outcomes, run_command, truth

BAD = os.fsdecode(b"t.\xff=t")
INTERNAL = 1
COMMON = "options of all commands:"  # wording: a heading of the help
ENDLESS = ("serve", "work", "watch", "tokenserver purge")
PATHS = ("--data", "--report", "--output", "--idempotency-key")  # these must go on taking any bytes
CLOSED = f"http://127.0.0.1:{reserve_port()}"
SAMPLES = {"--url": "sqlite:app.db", "--table": "t", "--where": "id < 5", "--mask": "v=null", "--note": "r",
           "--database": "main", "--for": "1h", "--shards": "2", "--node": "sqlite:node.db"}
WORDS = {"OP": "2", "JOB": "job.json", "JOB|OP": "job.json", "OP|PATH": "1"}


def run(*words):
    done = run_command([DROVER, *words], None, text=False, variables={"DROVER_DATA": "data"})
    return done.returncode, (done.stdout + done.stderr).decode(errors="replace")


def prepare():
    """Operation 1 is done, and operation 2 is queued."""
    subprocess.run(["sqlite3", "app.db", "CREATE TABLE t (id INTEGER PRIMARY KEY, v text);"
                    "INSERT INTO t SELECT value, 'x' FROM generate_series(1, 9)"], check=True)
    job = {"store": "sqlite:app.db", "table": "t", "where": "id < 4"}
    pathlib.Path("job.json").write_text(json.dumps({"kind": "sql.purge", **job}))
    assert run("sql", "purge", "--url", job["store"], "--table", "t", "--where", "id = 1", "--yes")[0] == 0
    assert run("submit", "job.json", "--yes")[0] == 0
    schedule = f"0 {(time.localtime().tm_hour + 12) % 24} * * *"  # far from now, so that it is not due
    pathlib.Path("data/policies.yaml").write_text(json.dumps({"policies": {"x": {**job, "schedule": schedule}}}))
    assert run("policy", "run", "--due")[0] == 0
    shutil.copytree(".", "../seed")


def attempt(words, options):
    """Adds the options that the command asks for. The files are reset in place, so the database stays the same."""
    while True:
        shutil.rmtree("data")
        shutil.copytree("../seed", ".", dirs_exist_ok=True)
        code, said = run(*words, *(word for pair in options.items() for word in pair), "--yes", "--json")
        needed = re.search(r"needs (--[\w-]+)", said)  # wording: only to get past the usage check
        if code != 2 or not needed or needed[1] in options:
            return code, said
        options = {needed[1]: SAMPLES.get(needed[1], "x"), **options}


def list_trials():
    commands, _, common = run("help", "all")[1].partition(COMMON)
    seen = set()
    for command in re.findall(r"(?m)^  ([a-z-]+(?: [a-z-]+(?= ))?) ", commands):
        if command in ENDLESS:
            continue
        text = run("help", *command.split())[1].partition(COMMON)[0]
        places = re.search(rf"usage: drover {command}(.*)", text)[1].replace("[OPTIONS]", "").split()
        words = [WORDS.get(place.strip("[]"), "x") for place in places if place[0] != "[" or "NAME" in place]
        base = {"--server": CLOSED} if command.startswith("collection") else {}
        if command.startswith(("sql", "legal-hold add", "tenant", "policy suggest")):
            base = {name: value for name, value in list(SAMPLES.items())[:5] if f"\n  {name} " in text}
        for i, place in enumerate(places):
            yield place, [*command.split(), *words[:i], BAD, *words[i + 1:]], base
        for line in re.findall(r"(?m)^  --[\w-]+ (?:[A-Z[]|\w+\|).*", text + common * (command == "sql purge")):
            name = line.split()[0]
            if line not in seen or name == "--note":
                value = ("sqlite:" if name == "--url" else "") + BAD
                yield name, [*command.split(), *words], {**base, name: value}
            seen.add(line)


def main():
    prepare()
    for name, words, options in list_trials():
        code, said = attempt(words, options)
        is_good = code > INTERNAL or code == 0
        if name in ("--relation", "--tenant", "--mask", "--age-for", "--fill-column"):
            is_good = code == INPUT and name in said
        elif name in PATHS:
            is_good = is_good and "UTF-8" not in said
        if code == 0:  # what was stored can still be shown
            is_good = is_good and all(run(*look, "--json")[0] in (0, 13) for look in
                                      (("status",), ("explain", "2"), ("policy", "list"), ("legal-hold", "list")))
        truth(f"{ascii(words)} {name}:", is_good, f"exit {code}: {said[-200:]}")
    return finish() or int(outcomes.total() < 200)


with tempfile.TemporaryDirectory() as top:
    os.mkdir(f"{top}/work")
    os.chdir(f"{top}/work")
    sys.exit(main())
