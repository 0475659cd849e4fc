# SPDX-License-Identifier: Apache-2.0
"""Records the operations of cases.py with a release, and finishes or rolls them back with a later build."""
import contextlib
import json
import re
import signal

import cases
import shared
import snapshot
import tier_files
from harness import BLOCKED, ROUTER_LIMITS
from lost_folder import lose
from program import same, same_or_more, wait_for

SMALL_BATCHES = {"batch_items_max": 2, "lanes": 1}
COMMANDS = {"end-hold": ("table", "grace-period", "users", "--for", "0s"),
            "undo-as-cleanup": ("rollback", 1, "--note", "cleanup: failed and left alone")}
# Once a later build has finished these, they have a manifest and can be imported.
IMPORTED = ("0.2.0/sqlite-rows-killed", "0.2.0/sqlite-family-committed", "0.2.0/sharded-tenant-killed",
            "0.2.0/redis-keys-killed")
RESTORED = ("0.2.0/sqlite-rows-finished", "0.2.0/sqlite-family-finished", "0.2.0/postgres-family-finished",
            "0.2.0/mariadb-rows-finished", "0.2.0/redis-keys-finished", "0.2.0/mongodb-drop-finished")
DATES = ("timestamp", "started", "ended", "received_on", "due_on", "final_on")
COUNTS = ("done", "undone", "conflicts", "late", "held")


def named_stores(store, case):
    """Shared state keeps no passwords."""
    return store.logins() if case.is_named or "state" in shared.PLACES[case.place] else {}


def url_of(store, case):
    """The store's URL, with the options that the job adds."""
    written = case.job.get("store") or ""
    return (written if written.startswith("$STORE") else "$STORE").replace("$STORE", store.url or "")


def write_job(drover, store, job, names=()):
    """$STORE stands for the store. A key with the value None is left out. `names` replace their URLs."""
    def node_url(name):
        return name if name in names else store.node_url(name)
    url = "shop" if "shop" in names else store.url
    job = {"tuning": SMALL_BATCHES} | ({"store": url} if url else {}) | job
    job = {key: value for key, value in json.loads(json.dumps(job).replace("$STORE", url or "")).items()
           if value is not None}
    for key in job.keys() & {"nodes", "add", "fronts"}:
        job[key] = [{"name": name, "url": node_url(name)} for name in job[key]]
    if job["kind"] == "table.create":
        job["columns"] = store.columns
    if job["kind"] == "table.distribute":
        job["url"] = node_url(job["url"])
    if "fronts" in job or job["kind"] == "table.distribute":
        job["accept"] = [*job.get("accept", ()), *ROUTER_LIMITS]
    return drover.job(job)


def look(drover, store, case):
    """The data with its cold tier, and for a sharded table where the catalog says that it is."""
    found = store.contents(drover.folder) | tier_files.contents(drover)
    if case.job["kind"].startswith("table."):
        for table in drover.json("table", "status"):
            found[f"catalog {table['name']}"] = [table["state"], *(shard["holders"] for shard in table["shards"])]
    return found


def without_dates(answer):
    return {key: value for key, value in answer.items() if key not in DATES}


def progress(drover, op):
    status = drover.json("status", op)
    found = {"kind": status["kind"], "status": status["status"], "steps": status["steps"]["total"]}
    found |= {key: status["items"][key] for key in COUNTS if key in status["items"]}
    if status["kind"] in ("sql.purge-family", "subject.erase") and status["status"] == "done":
        found["certificate"] = without_dates(drover.json("report", op)["certificate"])
    if status["kind"] == "subject.erase":
        found.get("certificate", {}).pop("result", None)  # a sentence
    return found


def answers(drover, case):
    return {command: without_dates(drover.json(*command.split(), "--yes")) for command in case.asks}


def pack(drover, store, name, place):
    store.save(drover.folder)
    place.save(name)
    snapshot.pack(drover.folder, name, [*store.ports, *place.ports], store.facts(drover.folder) | place.facts())


def unpack(drover, store, name, place_name="", is_backdated=True):
    store.prepare(drover.folder)
    drover.env |= store.env
    place = shared.Place(drover, place_name)
    snapshot.unpack(name, drover.folder, [*store.ports, *place.ports], store.facts(drover.folder) | place.facts(),
                    is_backdated)
    store.load(drover.folder)
    place.load(name)


def outage(drover, store, case):
    return store.without(drover.folder, case.dead) if case.dead else contextlib.nullcontext()


def run_into_hold(drover, op):
    with drover.background("run", op, "--yes") as process:
        wait_for("the hold", lambda: process.poll() is not None or drover.is_holding(op))
        same("the exit code of a run that should wait", process.poll(), None)


def review(drover, store, case):
    """Returns the job's key with the reviewed schema."""
    drover.write("map.json", json.dumps(case.job["map"]).replace("$STORE", store.url))
    drover.run("subject", "review", "--map", "map.json")
    return {"map_reviewed": (drover.folder / "map.json.reviewed").read_text()}


def play_history(drover, store, case, op):
    """An event is VERB, VERB:POINT (killed at that fault point), "hold" (killed during the hold), a key of COMMANDS,
    "legal-hold" (adds that of the case), or +METHOD of the store."""
    names = named_stores(store, case)
    job = write_job(drover, store, case.job | (review(drover, store, case) if case.is_reviewed else {}), names)
    last_undoable = (drover.json("plan", job).get("no_return") or 0) - 1
    drover.run("submit", job, "--yes")
    for event in case.history.replace("no-return", f"worker.finished@{last_undoable}").split():
        verb, _, point = event.partition(":")
        if point:
            drover.run(verb, op, "--yes", code=-signal.SIGKILL, DROVER_FAULT=f"{point}=kill")
        elif event == "hold":
            run_into_hold(drover, op)
        elif event == "legal-hold":
            held = drover.json("legal-hold", "add", "case-17", "--url", "shop" if names else store.url, *case.held,
                               "--note", "dispute")
            assert held["items"] > 0, held
        elif event in COMMANDS:
            drover.run(*COMMANDS[event], "--yes")
        elif event.startswith("+"):
            getattr(store, event[1:])(drover.folder)
        else:
            drover.run(verb, op, "--yes")


def decide_what_the_plan_warned_of(drover, name, op):
    """Up to 0.6.0, a plan only warned of these. Such an operation now waits for a person."""
    for code in set(re.findall(r'"code":"(placeholder_times|not_checked_again)"', snapshot.path_of(name).read_text())):
        command = f"quarantine retry {op} --accept {code}"
        drover.run("run", op, "--yes", code=BLOCKED, mentions=f"drover {command}")
        drover.run(*command.split())


def finish(drover, store, case, op):
    with outage(drover, store, case):
        drover.run("run", write_job(drover, store, case.then, named_stores(store, case)) if case.then else op, "--yes")
    if case.dead:
        drover.run("cleanup", "--leftovers", "--yes")


def record(new_drover, store, name, case):
    """Stores the folder, with the data before the operation and after the released program has finished it."""
    drover, op = new_drover(), 1 + bool(case.table) + len(case.setup)
    store.prepare(drover.folder)
    drover.env |= store.env
    place, names = shared.Place(drover, case.place), named_stores(store, case)
    place.configure(names)
    needs_shop = case.job["kind"] == "sql.purge-family" and case.seed == "seed"
    getattr(store, "seed_shop" if needs_shop else case.seed)(drover.folder)
    expected = {"op": op} | ({"seeded": look(drover, store, case)} if "undo-first" in case.futures[0] else {})
    if case.table:
        drover.run("run", write_job(drover, store, case.table, names), "--yes")
        store.fill(drover)
    for job in case.setup:
        drover.run("run", write_job(drover, store, job, names), "--yes")
    expected["before"] = look(drover, store, case)
    with outage(drover, store, case):
        play_history(drover, store, case, op)
    pack(drover, store, name, place)
    is_changed = look(drover, store, case) != expected["before"]
    for text in case.stores:
        assert text in snapshot.path_of(name).read_text(), f"the folder lacks {text}"
    drover = new_drover()
    unpack(drover, store, name, case.place)
    expected |= {"opened": progress(drover, op), "answers": answers(drover, case)}
    if case.futures[0].startswith("run"):
        finish(drover, store, case, op)
        expected |= {"finished": progress(drover, op), "after": look(drover, store, case)}
    assert not case.held or expected["finished"]["held"] > 0, "the legal hold has kept nothing"
    assert is_changed or "half-undone" not in case.name, "the rollback has nothing left to do"
    snapshot.add_text(name, "expected.json", json.dumps(expected))


def check_selection(drover, case, op):
    selection = drover.json("status", op)["selection"]
    keys = case.job.keys() & {"table", "database", "where", "services", "collections"}
    same("selection", {key: selection.get(key) for key in keys}, {key: case.job[key] for key in keys})
    same("passwords in the selection", re.findall(r"://[^/@\"]*:[^*/@\"]+@", json.dumps(selection)), [])


def check_no_password(drover, files="queue.db*"):
    """The release stored passwords in clear text. Free pages and the log count too."""
    for path in (drover.folder / "drover-data").glob(files):
        if path.is_dir():
            continue
        same(f"passwords in {path.name}", re.findall(rb"://\w*:[\w%]+@127\.0\.0\.1", path.read_bytes()), [])


def restore(drover, store, case, expected):
    """One item by its key, and then all."""
    row, = drover.json("archive", "show", expected["op"], "--limit", 1)["rows"]
    chosen = ("--table", row["table"], *(("--key", row["key"]) if row["key"] else ()))
    assert drover.json("restore", expected["op"], *chosen, "--yes")["items"]["done"] > 0
    restored = drover.run("restore", expected["op"], "--yes", "--json", code=BLOCKED if case.conflicts else 0)
    same("restored", json.loads(restored)["items"]["conflicts"], case.conflicts)
    same("data after the restore", look(drover, store, case), expected["before"])


def import_archive(drover, case):
    """Loses the data folder, but not the key file or the bucket."""
    backup = lose(drover.folder / "drover-data")
    drover.make_data_folder()
    if "key" in shared.PLACES[case.place]:
        drover.env["DROVER_KEY_FILE"] = "archive.key"
    if "bucket" in shared.PLACES[case.place]:
        backup = json.loads((backup / "drover.json").read_text())["archive"]
    for result in "imported", "known":
        same(result, drover.json("archive", "import", backup)[result], 1)


def check(new_drover, store, name, case):
    more = ("run import rollback",) * (name in IMPORTED) + ("restore rollback",) * (name in RESTORED)
    for future in case.futures + more:
        if "import" in future and shared.servers.is_migrating:
            continue
        drover = new_drover()
        unpack(drover, store, name, case.place)
        expected = json.loads((drover.folder / "expected.json").read_text())
        op = expected["op"]
        same_or_more("opened", progress(drover, op), expected["opened"])
        drover.json("steps", op)
        check_no_password(drover)
        check_selection(drover, case, op)
        same_or_more("answers", list(answers(drover, case).values()), list(expected.get("answers", {}).values()))
        if shared.servers.is_migrating and case.asks != cases.FORGET:  # that may have removed the operation
            before = progress(drover, op)
            shared.migrate(drover, url_of(store, case))
            same("migrated", progress(drover, op) | {"status": ""}, before | {"status": ""})  # "pausing" is over
        if "wait" in future:
            run_into_hold(drover, op)
        if "run" in future:
            decide_what_the_plan_warned_of(drover, name, op)
            finish(drover, store, case, op)
            check_no_password(drover, "cluster/**/*")
            same("data after finishing", look(drover, store, case), expected["after"])
            same_or_more("finished", progress(drover, op), expected["finished"])
            tier_files.verify(drover)
        if "import" in future:
            import_archive(drover, case)
        if "restore" in future:
            restore(drover, store, case, expected)
        if "undo-first" in future:
            drover.run("rollback", 1, "--yes")
            same("data after the rollback of the first operation", look(drover, store, case), expected["seeded"])
        if "rollback" in future:
            if any((drover.folder / name).exists() for name in ("drover-data/archive", "archive.moved", "bucket")):
                drover.run("archive", "verify", op)
            # A manifest that the release wrote names the database by its path in the recording.
            is_moved = future == "import rollback"
            drover.run("rollback", op, "--yes", *("--url", store.url, "--same-database") * is_moved,
                       code=BLOCKED if case.conflicts else 0)
            same("data after the rollback", look(drover, store, case), expected["before"])
            undone = progress(drover, op)
            same("rolled back", (undone["status"], undone["conflicts"]), ("rolled back", case.conflicts))
            tier_files.verify(drover)
