# SPDX-License-Identifier: Apache-2.0
"""The summaries of a release's history. Its totals are all that is left of the operations that it has removed."""
import json

import operations
import shared
from program import same
from standing import STORE, entries

NAMES = {"0.6.0": ("sqlite-history", "sqlite-history-state")}
REMOVE = ("cleanup", "--queue", "--older-than", "0s", "--yes")


def place_of(name):
    return "state" if name.endswith("state") else ""


def purge(drover, table, where, *options):
    drover.run("sql", "purge", "--url", STORE, "--table", table, "--where", where, "--allow-scan", "--yes", *options)


def totals(drover, *filters):
    return {f"{entry['table']} {entry['action']}": [entry[key] for key in ("items", "put_back", "operations")]
            for entry in drover.json("status", "--totals", *filters)["tables"]}


def found_by(drover, *filters):
    return sorted(entry["id"] for entry in entries(drover.json("status", *filters)))


def check(new_drover, store, name):
    drover = new_drover()
    operations.unpack(drover, store, name, place_of(name), is_backdated=False)
    expected = json.loads((drover.folder / "expected.json").read_text())
    same("totals", totals(drover), expected)
    same("totals of the last week", totals(drover, "--since", "7d"), expected)
    same("operations on log", found_by(drover, "--table", "log"), [2, 4])
    same("operations with a note", found_by(drover, "--search", "ticket"), [3])
    drover.run("rollback", 2, "--yes")
    purge(drover, "reviews", "id = 6", "--irreversible")
    drover.run(*REMOVE)
    same("totals with the build's work", totals(drover),
         expected | {"main.log deleted": [6, 3, 2], "main.reviews deleted": [3, 2, 2]})


def record(new_drover, store, name):
    drover = new_drover()
    place = shared.Place(drover, place_of(name))
    place.configure({})
    store.seed(drover.folder)
    store.seed_shop(drover.folder)
    purge(drover, "log", "age = 0", "--irreversible")
    drover.run(*REMOVE)
    purge(drover, "log", "age = 1")
    purge(drover, "reviews", "id < 3", "--note", "ticket")
    drover.run("rollback", 3, "--yes")
    drover.run("sql", "update", "--url", STORE, "--table", "log", "--where", "id = 2", "--set", "f = 0", "--yes")
    same("operations that are left", found_by(drover), [2, 3, 4])
    drover.write("expected.json", json.dumps(totals(drover)))
    operations.pack(drover, store, name, place)
    check(new_drover, store, name)
