#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks that a build keeps what was released, or records that with the released program.

    released.py check PROGRAM [--long] [PREFIX...]
    released.py migrate PROGRAM [PREFIX...]     as check, but operations go on in shared state
    released.py record PROGRAM RELEASE/[PREFIX]...

A PREFIX selects cases by name, with or without the release: "redis", "0.2.0/table-move-held".
`check` runs only the cases that short_form.py chooses, unless it gets --long or a PREFIX with a release.
"""
import concurrent.futures
import contextlib
import functools
import json
import os
import pathlib
import sqlite3
import sys

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "support"))
import cases  # noqa: E402
import catalog  # noqa: E402
import copies  # noqa: E402
import fronts  # noqa: E402
import history  # noqa: E402
import http_stores  # noqa: E402
import operations  # noqa: E402
import people  # noqa: E402
import shared  # noqa: E402
import short_form  # noqa: E402
import snapshot  # noqa: E402
import standing  # noqa: E402
import stores  # noqa: E402
import surface  # noqa: E402
import tier  # noqa: E402
import upgrade  # noqa: E402
from program import HERE, Drover, same  # noqa: E402
from harness import Skipped, attempt, finish, outcomes, scratch_folder, skip  # noqa: E402

GROUPS_AT_ONCE = 4
OPENAPI = HERE.parent.parent / "docs/openapi.json"
# The cases of a group run one after another on its server, whichever release they are of. Slow groups come first.
GROUPS = {"opensearch": http_stores.OpenSearch,
          "mongodb": stores.MongoDb, "manticore": stores.Manticore, "spider": fronts.Spider, "fdw": fronts.PostgresFdw,
          "surface": stores.Redis, "mariadb": stores.MariaDb, "postgres": stores.Postgres, "table": stores.SqliteNodes,
          "sqlite": stores.Sqlite, "sharded": stores.ShardedSqlite, "redis": stores.Redis,
          "qdrant": http_stores.Qdrant, "s3": http_stores.Bucket, "peers": http_stores.QdrantFolders,
          "catalog": stores.Store, "version": stores.Store}


def check_version(new_drover, store, name):
    """A build with a release's version cannot be told from that release. With its format, the release would open
    what the build has stored."""
    drover = new_drover()
    version = drover.json("version")["version"]
    assert version not in cases.RELEASES, f"{version} has been released; raise the version in src/base/version.h"
    same("the version in openapi.json", json.loads(OPENAPI.read_text())["info"]["version"], version)
    stores.Sqlite(None).seed(drover.folder)
    drover.run("submit", drover.job(cases.ROWS | {"store": stores.Sqlite.url}), "--yes")
    with contextlib.closing(sqlite3.connect(drover.folder / "drover-data/queue.db")) as queue:
        stored, = queue.execute("PRAGMA user_version").fetchone()
    assert stored > upgrade.OLD_FORMAT, f"{cases.LAST} has format {stored} too; raise it in src/base/version.h"


def all_cases(mode):
    """Maps RELEASE/GROUP-CASE to a function of (new_drover, store, name)."""
    found = {"build/version-is-new": check_version, "build/version-breaks": surface.check_breaks} | upgrade.CASES
    left_out = set()
    verb = "record" if mode == "record" else "check"
    for release, groups in cases.RELEASES.items():
        for group, members in groups.items():
            for case in members:
                name = f"{release}/{group}-{case.name}"
                found[name] = functools.partial(getattr(operations, verb), case=case)
                if mode == "migrate" and case.place:
                    left_out.add(name)
        for module in catalog, copies, history, people, standing, surface, tier:
            found |= {f"{release}/{name}": getattr(module, verb) for name in module.NAMES.get(release, ())}
        if mode == "migrate":  # which suspends policies
            left_out |= {f"{release}/{name}" for name in standing.NAMES.get(release, ())}
    same("folders without a case", set(HERE.glob("*/folders/*.txt")) - set(map(snapshot.path_of, found)), set())
    same("releases without cases", {path.parent.name for path in HERE.glob("*/folders")}, set(cases.RELEASES))
    same("releases with recorded calls", {path.parent.name for path in HERE.glob("*/surface")}, {cases.LAST})
    return {name: function for name, function in found.items() if name not in left_out}


def run_group(program, top, chosen, group):
    members = {name: function for name, function in chosen.items() if f"/{group}-" in name}
    if not members:
        return
    try:
        store = GROUPS[group](top)
    except Skipped as reason:
        for name in members:
            skip(name, reason)
        return
    with contextlib.closing(store):
        for name, function in members.items():
            attempt(name, function, functools.partial(Drover, program, top), store, name)


def run_groups(program, top, chosen):
    http_stores.Qdrant.program, shared.servers.top = program, top
    with shared.servers, concurrent.futures.ThreadPoolExecutor(GROUPS_AT_ONCE) as pool:
        list(pool.map(functools.partial(run_group, program, top, chosen), GROUPS))
    same("cases that ran", outcomes.total(), len(chosen))


def main(mode, program, words):
    prefixes = tuple(word for word in words if word != "--long") or ""
    is_short = "--long" not in words and not any(word[0].isdigit() for word in words)
    found = all_cases(mode)
    names = short_form.choose(found) if is_short and mode == "check" else found
    chosen = {name: found[name] for name in names
              if name.startswith(prefixes) or name.split("/")[1].startswith(prefixes)}
    with scratch_folder() as top:
        if mode == "record":
            version = Drover(program, top).json("version")["version"]
            same("the releases to record", {name.split("/")[0] for name in chosen}, {version})
        shared.servers.is_migrating = mode == "migrate"
        run_groups(program, pathlib.Path(top), chosen)
    return finish()


if __name__ == "__main__":
    if len(sys.argv) < 3 or sys.argv[1] not in ("check", "migrate", "record"):
        sys.exit(__doc__)
    sys.exit(main(sys.argv[1], os.path.abspath(sys.argv[2]), sys.argv[3:]))
