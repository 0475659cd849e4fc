# SPDX-License-Identifier: Apache-2.0
"""Records the operations of cases.py with a release, and finishes or rolls them back with a later build."""
import contextlib
import json
import re
import signal

import shared
import snapshot
from lost_folder import lose
from program import same, same_or_more, wait_for

SMALL_BATCHES = {"batch_items_max": 2, "lanes": 1}
COMMANDS = {"end-hold": ("table", "hold", "users", "--for", "0s"),
            "undo-as-cleanup": ("rollback", 1, "--reason", "cleanup: failed and left alone")}
# Once a later build has finished these, they have a manifest and can be imported.
IMPORTED = ("0.2.0/sqlite-rows-killed", "0.2.0/sqlite-family-committed", "0.2.0/sharded-tenant-killed",
            "0.2.0/redis-keys-killed")
RESTORED = ("0.2.0/sqlite-rows-finished", "0.2.0/sqlite-family-finished", "0.2.0/postgres-family-finished",
            "0.2.0/mariadb-rows-finished", "0.2.0/redis-keys-finished", "0.2.0/mongodb-drop-finished")
DATES = ("timestamp", "started", "ended")


def write_job(drover, store, job):
    job = {"tuning": SMALL_BATCHES} | job | ({"store": store.url} if store.url else {})
    for key in job.keys() & {"nodes", "add", "fronts"}:
        job[key] = [{"name": name, "url": store.node_url(name)} for name in job[key]]
    if "nodes" in job:
        job["columns"] = store.columns
    return drover.job(job)


def look(drover, store, case):
    """The data, and for a sharded table where the catalog says that it is."""
    found = store.contents(drover.folder)
    if case.job["kind"].startswith("table."):
        for table in drover.json("table", "status"):
            found[f"catalog {table['name']}"] = [table["state"], *(shard["holders"] for shard in table["shards"])]
    return found


def without_dates(answer):
    return {key: value for key, value in answer.items() if key not in DATES}


def progress(drover, op):
    status = drover.json("status", op)
    found = {"kind": status["kind"], "status": status["status"], "steps": status["steps"]["total"]}
    found |= {key: status["items"][key] for key in ("done", "undone", "conflicts", "late")}
    if (status["kind"], status["status"]) == ("sql.purge-family", "done"):
        found["certificate"] = without_dates(drover.json("report", op)["certificate"])
    return found


def answers(drover, case):
    return {command: without_dates(drover.json(*command.split(), "--yes")) for command in case.asks}


def unpack(drover, store, name):
    store.prepare(drover.folder)
    snapshot.unpack(name, drover.folder, store.ports, store.facts(drover.folder))
    store.load(drover.folder)


def outage(drover, store, case):
    return store.without(drover.folder, case.dead) if case.dead else contextlib.nullcontext()


def run_into_hold(drover, op):
    with drover.background("run", op, "--yes") as process:
        wait_for("the hold", lambda: process.poll() is not None or drover.is_holding(op))
        same("the exit code of a run that should wait", process.poll(), None)


def play_history(drover, store, case, op):
    """An event is VERB, VERB:POINT (killed at that fault point), "hold" (killed during the hold), a key of COMMANDS,
    or +METHOD of the store."""
    job = write_job(drover, store, case.job)
    last_undoable = (drover.json("plan", job).get("no_return") or 0) - 1
    drover.run("submit", job, "--yes")
    for event in case.history.replace("no-return", f"worker.finished@{last_undoable}").split():
        verb, _, point = event.partition(":")
        if point:
            drover.run(verb, op, "--yes", code=-signal.SIGKILL, DROVER_FAULT=f"{point}=kill")
        elif event == "hold":
            run_into_hold(drover, op)
        elif event in COMMANDS:
            drover.run(*COMMANDS[event], "--yes")
        elif event.startswith("+"):
            getattr(store, event[1:])(drover.folder)
        else:
            drover.run(verb, op, "--yes")


def finish(drover, store, case, op):
    with outage(drover, store, case):
        drover.run("run", write_job(drover, store, case.then) if case.then else op, "--yes")
    if case.dead:
        drover.run("cleanup", "--clusters", "--yes")


def record(new_drover, store, name, case):
    """Stores the folder, with the data before the operation and after the released program has finished it."""
    drover, op = new_drover(), 1 + bool(case.table) + len(case.setup)
    store.prepare(drover.folder)
    getattr(store, "seed_shop" if case.job["kind"] == "sql.purge-family" else case.seed)(drover.folder)
    if case.table:
        drover.run("run", write_job(drover, store, case.table), "--yes")
        store.fill(drover)
    for job in case.setup:
        drover.run("run", write_job(drover, store, job), "--yes")
    expected = {"op": op, "before": look(drover, store, case)}
    with outage(drover, store, case):
        play_history(drover, store, case, op)
    store.save(drover.folder)
    snapshot.pack(drover.folder, name, store.ports, store.facts(drover.folder))
    for text in case.stores:
        assert text in snapshot.path_of(name).read_text(), f"the folder lacks {text}"
    drover = new_drover()
    unpack(drover, store, name)
    expected |= {"opened": progress(drover, op), "answers": answers(drover, case)}
    if case.futures[0].startswith("run"):
        finish(drover, store, case, op)
        expected |= {"finished": progress(drover, op), "after": look(drover, store, case)}
    snapshot.add_text(name, "expected.json", json.dumps(expected))


def check_selection(drover, case, op):
    selection = drover.json("status", op)["selection"]
    keys = case.job.keys() & {"table", "database", "where", "services", "collections"}
    same("selection", {key: selection.get(key) for key in keys}, {key: case.job[key] for key in keys})
    same("passwords in the selection", re.findall(r"://[^/@\"]*:[^*/@\"]+@", json.dumps(selection)), [])


def restore(drover, store, case, expected):
    """One item by its key, and then all."""
    row, = drover.json("archive", "show", expected["op"], "--limit", 1)["rows"]
    chosen = ("--table", row["table"], *(("--key", row["key"]) if row["key"] else ()))
    assert drover.json("restore", expected["op"], *chosen, "--yes")["items"]["done"] > 0
    same("restored", drover.json("restore", expected["op"], "--yes")["items"]["conflicts"], case.conflicts)
    same("data after the restore", look(drover, store, case), expected["before"])


def check(new_drover, store, name, case):
    more = ("run import rollback",) * (name in IMPORTED and not shared.env) + ("restore rollback",) * (name in RESTORED)
    for future in case.futures + more:
        drover = new_drover()
        unpack(drover, store, name)
        expected = json.loads((drover.folder / "expected.json").read_text())
        op = expected["op"]
        same_or_more("opened", progress(drover, op), expected["opened"])
        drover.json("steps", op)
        check_selection(drover, case, op)
        same_or_more("answer", answers(drover, case), expected.get("answers", {}))
        if shared.env:
            before = progress(drover, op)
            shared.migrate(drover, store)
            same("migrated", progress(drover, op) | {"status": ""}, before | {"status": ""})  # "pausing" is over
        if "wait" in future:
            run_into_hold(drover, op)
        if "run" in future:
            finish(drover, store, case, op)
            same("data after finishing", look(drover, store, case), expected["after"])
            same_or_more("finished", progress(drover, op), expected["finished"])
        if "import" in future:
            backup = lose(drover.folder / "drover-data")
            drover.make_data_folder()
            for result in "imported", "known":
                same(result, drover.json("archive", "import", backup)[result], 1)
        if "restore" in future:
            restore(drover, store, case, expected)
        if "rollback" in future:
            if any((drover.folder / name).exists() for name in ("drover-data/archive", "archive.moved")):
                drover.run("archive", "verify", op)
            drover.run("rollback", op, "--yes")
            same("data after the rollback", look(drover, store, case), expected["before"])
            undone = progress(drover, op)
            same("rolled back", (undone["status"], undone["conflicts"]), ("rolled back", case.conflicts))
