# SPDX-License-Identifier: Apache-2.0
"""A legal hold by person, an erasure that it keeps open, and a task outside the stores, which must still be in force.
The hold must also come back from its copy. In the folder of 0.5.0, the hold and the erasure have a
map before version 3, which nobody converts."""
import json

import operations
import shared
import standing
from program import same
from standing import STORE, column, entries, erasure_of
from harness import REFUSED

NAMES = dict.fromkeys(("0.5.0", "0.6.0"), ("sqlite-people",))
HELD, ERASED = 2, 3  # users
PAPER = {"outside": "office", "send": {"customer": "users.id"}, "early": True}


def count_copies(drover):
    return len(list(drover.folder.glob("drover-data/archive/legal-holds/*.added")))


def check_held(drover):
    drover.run("sql", "purge", "--url", STORE, "--table", "events", "--where", "user_id < 6", "--allow-scan", "--yes")
    same("users with events", column(drover, "SELECT DISTINCT user_id FROM events"), [HELD, 6])


def check_state(drover):
    check_held(drover)
    same("copies of the hold", count_copies(drover), 1)
    erased = erasure_of(drover, ERASED)["operation"]
    same("tasks", [task["place"] for task in entries(drover.json("subject", "tasks", erased))], ["paper"])
    drover.run("subject", "confirm", erased, "paper")
    same("tasks after the confirmation", entries(drover.json("subject", "tasks", erased)), [])
    kept_open = erasure_of(drover, HELD)["operation"]
    drover.run("subject", "finalize", kept_open, "--yes", code=REFUSED)
    drover.run("legal-hold", "release", "person", "--yes")
    same("copies that name the person", count_copies(drover), 0)
    drover.run("subject", "replay", "--finish", kept_open, "--yes")
    same("users after the release", column(drover, "SELECT id FROM users"), [1, 4, 5, 6])


def lose_queue(drover):
    for path in drover.folder.glob("drover-data/queue.db*"):
        path.unlink()


def check_copy(drover):
    """The second time, the build's own copy lies beside the release's."""
    for count in 2, 3:
        lose_queue(drover)
        drover.run("archive", "import")
        same("holds", [hold["name"] for hold in entries(drover.json("legal-hold", "list"))], ["person"])
        same("the copies of all installations", count_copies(drover), count)
    check_held(drover)


def check(new_drover, store, name):
    for future in check_state, check_copy:
        drover = new_drover()
        operations.unpack(drover, store, name, is_backdated=False)
        future(drover)


def record(new_drover, store, name):
    drover = new_drover()
    store.seed_shop(drover.folder)
    drover.write("drover-data/drover.json", json.dumps({"outside": {"office": {"task": "Shred the file."}}}))
    drover.write("drover-data/subject-map.yaml", json.dumps(standing.MAP))
    drover.run("legal-hold", "add", "person", f"name=it's {HELD}", "--note", "dispute")
    drover.run("subject", "erase", f"name=it's {HELD}", "--yes")
    with_paper = standing.MAP | {"places": standing.MAP["places"] | {"paper": PAPER}}
    drover.run("subject", "erase", f"name=it's {ERASED}", "--yes", "--map",
               drover.write("drover-data/with-paper.yaml", json.dumps(with_paper)))
    operations.pack(drover, store, name, shared.Place(drover, ""))
