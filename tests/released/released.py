#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks that a build keeps what was released, or records that with the released program.

    released.py check|record PROGRAM [PREFIX...]

A PREFIX selects cases by name, for example "redis" or "table-move-held".
"""
import concurrent.futures
import contextlib
import functools
import os
import pathlib
import sys
import tempfile
import traceback

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "support"))

import catalog  # noqa: E402
import operations  # noqa: E402
import surface  # noqa: E402
from program import Drover  # noqa: E402

GROUPS_AT_ONCE = 4


def attempt(name, function, *args):
    try:
        function(*args)
        return True
    except Exception as error:
        print(f"FAIL {name}: {error if isinstance(error, AssertionError) else traceback.format_exc()}", flush=True)
        return False


def run_group(mode, program, prefixes, top, group):
    new_drover = functools.partial(Drover, program, top)
    if group in (catalog, surface):
        return [attempt(name, getattr(group, mode), new_drover, name)
                for name in group.NAMES if name.startswith(prefixes)]
    store_class, cases = operations.GROUPS[group]
    chosen = {name: case for case in cases if (name := f"{group}-{case.name}").startswith(prefixes)}
    if not chosen:
        return []
    with contextlib.closing(store_class(top)) as store:
        return [attempt(name, getattr(operations, mode), new_drover, store, name, case)
                for name, case in chosen.items()]


def main():
    if len(sys.argv) < 3 or sys.argv[1] not in ("check", "record"):
        sys.exit(__doc__)
    mode, program, prefixes = sys.argv[1], os.path.abspath(sys.argv[2]), tuple(sys.argv[3:]) or ""
    groups = [*operations.GROUPS, catalog] + ([surface] if mode == "check" else [])
    with tempfile.TemporaryDirectory() as top, concurrent.futures.ThreadPoolExecutor(GROUPS_AT_ONCE) as pool:
        os.chmod(top, 0o755)  # SQL servers may run as another user.
        results = sum(pool.map(functools.partial(run_group, mode, program, prefixes, pathlib.Path(top)), groups), [])
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return 0 if results and all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
