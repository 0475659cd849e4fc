#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only=test_released long no-coverage short='sqlite-hold sqlite-archive'
"""The last release honours or refuses each kind of thing that the build stores, in the state or beside the archives:
test_previous_release.py [BUILD] [--long] [NAME...]

It builds that release from git's history into build/previous, once. DROVER_PREVIOUS may name a ready program instead,
of any release from 0.4.0 on."""
import fcntl
import os
import pathlib
import subprocess
import sys

import paths
import cases
import census
import previous
import released
import snapshot
from harness import DROVER, choose, finish, run_command, scratch_folder, skip_suite_if

PROJECT = paths.TESTS.parent


def build(commit):
    """Returns the program. Its paths and options are those of `make test`, so that both share a compiler cache."""
    folder = PROJECT / "build/previous" / commit
    program = folder / "build/core/drover"
    folder.mkdir(parents=True, exist_ok=True)
    with open(f"{folder}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not program.exists():
            sources = subprocess.run(["git", "-C", PROJECT, "archive", commit], capture_output=True, check=False)
            skip_suite_if(sources.returncode and f"git's history here lacks the commit {commit}", "the last release")
            subprocess.run(["tar", "-x", "-C", folder], input=sources.stdout, check=True)
            run_command([sys.executable, "-B", "tests/builds.py"], cwd=folder, timeout=None)
    return program


def main():
    program = os.environ.get("DROVER_PREVIOUS") or build(cases.COMMITS[max(cases.RELEASES)])
    chosen = choose(census.CASES | previous.all_cases(os.path.abspath(program)))
    with scratch_folder() as top:
        snapshot.ROOT = pathlib.Path(top)
        (snapshot.ROOT / "build/folders").mkdir(parents=True)
        released.run_groups(DROVER, pathlib.Path(top), chosen)
    return finish()


sys.exit(main())
