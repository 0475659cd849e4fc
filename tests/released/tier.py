# SPDX-License-Identifier: Apache-2.0
"""A cold tier that a release left behind, with a row that was restored and a person whose erasure is not final."""
import json

import cases
import operations
import shared
import tier_files
from program import same
from standing import MAP, STORE, erasure_of

NAMES = {"0.6.0": ("sqlite-tier-kept",)}
RESTORED, ERASED = 1, 2  # users


def purge(drover, where):
    drover.run("sql", "purge", "--url", STORE, "--table", "reviews", "--where", where, "--tier-to", tier_files.PLACE,
               "--tier-by", "none", "--yes")


def check_users(drover, when, expected):
    same(f"the tier {when}", sorted(user for user, in tier_files.rows(drover, "reviews", "user_id")), expected)
    tier_files.verify(drover)


def check(new_drover, store, name):
    drover = new_drover()
    operations.unpack(drover, store, name, is_backdated=False)
    check_users(drover, "as it was left", [ERASED, 3, 4])
    for path in tier_files.files(drover):
        path.unlink()
    drover.run("tier", "--repair")
    check_users(drover, "after a repair", [ERASED, 3, 4])
    purge(drover, "id = 5")
    check_users(drover, "after the next purge", [ERASED, 3, 4, 5])
    drover.run("subject", "finalize", erasure_of(drover, ERASED)["operation"], "--yes")
    check_users(drover, "after the erasure", [3, 4, 5])
    drover.run("rollback", 1, "--yes")
    check_users(drover, "after the rollback", [5])


def record(new_drover, store, name):
    drover = new_drover()
    store.seed_shop(drover.folder)
    drover.write("drover-data/subject-map.yaml", json.dumps(MAP | {"links": {"app": [
        {"owner": [*cases.OWNED, "reviews.user_id"]}, {"mention": "users.invited_by"}]}}))
    purge(drover, "id < 5")
    drover.run("restore", 1, "--key", RESTORED, "--yes")
    drover.run("subject", "erase", f"name=it's {ERASED}", "--yes")
    operations.pack(drover, store, name, shared.Place(drover, ""))
    check(new_drover, store, name)
