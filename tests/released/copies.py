# SPDX-License-Identifier: Apache-2.0
"""What a release keeps outside its queue, and a later build must read after the queue is lost: the copy of a legal hold
with children, and a backup of erasures."""
import json

import operations
import shared
import snapshot
from program import same
from standing import MAP, STORE, column

NAMES = dict.fromkeys(("0.4.0", "0.5.0", "0.6.0"), ("sqlite-copies",))
ERASED, HELD = 2, 5  # users


def check(new_drover, store, name):
    drover = new_drover()
    operations.unpack(drover, store, name, is_backdated=False)
    for path in drover.folder.glob("drover-data/queue.db*"):
        path.unlink()
    drover.run("sql", "purge", "--url", STORE, "--table", "items", "--where", "order_id < 60", "--allow-scan", "--yes")
    same("orders with items", column(drover, "SELECT DISTINCT order_id FROM items"), [10 * HELD, 60])
    drover.run("subject", "import", "erased.json")
    snapshot.load_sqlite(drover.folder / "app.db", f"INSERT INTO users (id, name) VALUES ({ERASED}, 'it''s {ERASED}');")
    drover.run("subject", "replay", "--yes")
    same("users after the replay", column(drover, "SELECT id FROM users"), [1, 3, 4, 5, 6])


def record(new_drover, store, name):
    drover = new_drover()
    store.seed_shop(drover.folder)
    drover.write("drover-data/subject-map.yaml", json.dumps(MAP))
    drover.run("subject", "erase", f"name=it's {ERASED}", "--irreversible", "--yes")
    drover.run("subject", "backup", "erased.json")
    drover.run("legal-hold", "add", "family", "--url", STORE, "--table", "users", "--where", f"id = {HELD}",
               "--with-children", "--note", "dispute")
    operations.pack(drover, store, name, shared.Place(drover, ""))
    check(new_drover, store, name)
