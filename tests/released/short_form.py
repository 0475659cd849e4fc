# SPDX-License-Identifier: Apache-2.0
"""The cases that run without --long.

For each stored format, the short form opens the first folder of each store and the first of each place. It adds the
folders that prove a migration or have a kind of record that those lack, and the recorded calls.
"""
import fnmatch

import shared
import snapshot

ALWAYS = (
    "build/*", "*surface*",
    # Commands that were stored as text.
    "0.1.0/*-drop-held", "0.1.0/*-purge-killed", "0.1.0/*-truncate-queued", "0.1.0/*-tenant-paused",
    "0.1.0/sharded-tenant-half-undone", "0.1.0/manticore-move-held", "0.1.0/manticore-replica-half-undone",
    "0.2.0/sqlite-drop-held",
    # Facts that were stored as sentences.
    "0.2.0/sqlite-rows-late", "0.2.0/table-create-undone-*", "0.2.0/redis-rewritten-finished",
    # Maps before version 3, in erasures and holds.
    "0.3.0/sqlite-erase-killed", "0.3.0/sqlite-erase-half-undone", "0.3.0/sqlite-standing", "0.4.0/sqlite-copies",
    "0.5.0/sqlite-people", "0.6.0/sqlite-erase-old-map-killed",
    # Policies, holds, cold tiers and totals, in their newest form.
    "0.6.0/sqlite-standing", "0.6.0/sqlite-people", "0.6.0/sqlite-tier-kept", "0.6.0/sqlite-history")
NEVER = ("*/opensearch-*",)  # Its server takes longer to start than most stores need for all their cases.


def is_among(name, patterns):
    return any(fnmatch.fnmatchcase(name, pattern) for pattern in patterns)


def sample_of(name):
    """The format, with the place if that is not a plain data folder, and otherwise with the store."""
    release, _, case = name.partition("/")
    words = case.split("-")
    return snapshot.format_of(release), words[-1] if words[-1] in shared.PLACES else words[0]


def choose(names):
    unused = [pattern for pattern in ALWAYS if not fnmatch.filter(names, pattern)]
    assert not unused, f"no case is like {unused}"
    first = {}
    for name in names:
        if not name.startswith("build/"):
            first.setdefault(sample_of(name), name)
    return [name for name in names if (name in first.values() or is_among(name, ALWAYS)) and not is_among(name, NEVER)]
