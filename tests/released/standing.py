# SPDX-License-Identifier: Apache-2.0
"""Policies, legal holds and erasures that a release left behind, and that must still be in force."""
import contextlib
import json
import sqlite3

import cases
import operations
import shared
import snapshot
from program import same, same_or_more
from harness import REFUSED

NAMES = dict.fromkeys(("0.3.0", "0.4.0", "0.5.0", "0.6.0"), ("sqlite-standing", "sqlite-standing-sealed"))
STORE = "sqlite:app.db"
FROM_DATA_FOLDER = "sqlite:../app.db"
MAP = {"version": 3, "identities": ["name"], "stores": {"app": FROM_DATA_FOLDER}, "links": {"app": cases.LINKS},
       "places": {"users": {"store": "app", "people": True, "find": {"name": "name"}},
                  "events": {"store": "app", "find": {"user_id": "users.id"}}}}
FINAL, UNDOABLE = 2, 3  # the erased users
POLICIES = {"steady": "age = 0", "widened": "age = 1 AND id < 2", "paused": "age = 2", "undone": "age = 3"}
# The lists, and the fields of their entries that must stay as they are.
LISTS = {"policy list": ("name", "state", "schedule", "kind"),
         "policy runs": ("id", "policy", "status", "cause", "operation", "planned", "items"),
         "legal-hold list --all": ("name", "active", "selection", "reason", "items"),
         "subject list": ("operation", "state", "people")}


def place_of(name):
    return "sealed" if name.endswith("sealed") else ""


def column(drover, query):
    with contextlib.closing(sqlite3.connect(drover.folder / "app.db")) as db:
        return sorted(value for value, in db.execute(query))


def ids(drover, age):
    return column(drover, f"SELECT id FROM log WHERE age = {age}")


def entries(answer):
    return answer if isinstance(answer, list) else next(value for value in answer.values() if isinstance(value, list))


def look(drover):
    return {command: [{key: entry[key] for key in keys} for entry in entries(drover.json(*command.split()))]
            for command, keys in LISTS.items()}


def write_policies(drover, expressions):
    drover.write("drover-data/policies.json", json.dumps({
        "defaults": {"store": FROM_DATA_FOLDER, "table": "log", "schedule": "@daily", "allow_scan": True},
        "policies": {name: {"where": where} for name, where in expressions.items()}}))


def erasure_of(drover, user):
    found, = entries(drover.json("subject", "list", f"name=it's {user}"))
    return found


def erase_people(drover):
    """Operation 1 has archived events of both."""
    drover.run("sql", "purge", "--url", STORE, "--table", "events", "--where", "user_id < 5", "--allow-scan", "--yes")
    for user in FINAL, UNDOABLE:
        drover.run("subject", "erase", f"name=it's {user}", "--yes")
    drover.run("subject", "finalize", erasure_of(drover, FINAL)["operation"], "--yes")


def add_holds(drover):
    for name, row in ("released", 8), ("active", 4):
        drover.run("legal-hold", "add", name, "--url", STORE, "--table", "log", "--where", f"id = {row}",
                   "--note", "dispute")
    drover.run("legal-hold", "release", "released", "--note", "settled", "--yes")


def run_policies(drover):
    write_policies(drover, POLICIES)
    drover.run("policy", "run", "widened")
    drover.run("policy", "run", "undone")
    drover.run("rollback", entries(drover.json("policy", "runs", "undone"))[0]["operation"], "--yes")
    drover.run("policy", "pause", "paused", "--note", "migration")
    write_policies(drover, POLICIES | {"widened": "age = 1"})
    drover.run("policy", "run", "widened", code=REFUSED)


def check_policies(drover):
    for name, age, left in ("widened", 1, [5, 9]), ("paused", 2, [2, 6, 10]), ("undone", 3, [3, 7, 11]):
        drover.run("policy", "run", name, code=REFUSED)
        same(f"the rows of the policy {name}", ids(drover, age), left)
    drover.run("policy", "approve", "widened", "--yes")
    drover.run("policy", "run", "widened")
    same("rows after the approval", ids(drover, 1), [])


def check_holds(drover):
    drover.run("policy", "run", "steady", "--yes")
    same("rows under a hold", ids(drover, 0), [4])
    drover.run("sql", "purge", "--url", STORE, "--table", "log", "--mode", "drop", "--irreversible", "--yes",
               code=REFUSED, mentions="active")


def check_erasures(drover):
    final, undoable = erasure_of(drover, FINAL), erasure_of(drover, UNDOABLE)
    same("erasures", (final["state"], undoable["state"]), ("final", "done"))
    drover.run("rollback", final["operation"], "--yes", code=REFUSED)
    drover.run("rollback", 1, "--yes")
    same("events after the rollback", column(drover, "SELECT DISTINCT user_id FROM events"), [1, 4, 5, 6])
    same("left out", drover.json("status", 1)["items"]["left_out"], 4)
    drover.run("rollback", undoable["operation"], "--yes")
    snapshot.load_sqlite(drover.folder / "app.db", f"INSERT INTO users (id, name) VALUES ({FINAL}, 'it''s {FINAL}');")
    drover.run("subject", "replay", "--yes")
    same("users after the replay", column(drover, "SELECT id FROM users"), [1, UNDOABLE, 4, 5, 6])


def check(new_drover, store, name):
    drover = new_drover()
    operations.unpack(drover, store, name, place_of(name), is_backdated=False)
    same_or_more("opened", look(drover), json.loads((drover.folder / "expected.json").read_text()))
    check_policies(drover)
    check_holds(drover)
    check_erasures(drover)


def record(new_drover, store, name):
    drover = new_drover()
    place = shared.Place(drover, place_of(name))
    place.configure({})
    store.seed(drover.folder)
    store.seed_shop(drover.folder)
    drover.write("drover-data/subject-map.yaml", json.dumps(MAP))
    erase_people(drover)
    add_holds(drover)
    run_policies(drover)
    drover.write("expected.json", json.dumps(look(drover)))
    operations.pack(drover, store, name, place)
    check(new_drover, store, name)
