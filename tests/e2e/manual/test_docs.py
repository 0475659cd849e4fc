#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: preflight whole-build
"""Tests the documentation: test_docs.py [BUILD] [PAGE...]. See README.md."""
import collections
import concurrent.futures
import os
import pathlib
import subprocess
import sys
import tempfile

import paths  # noqa: F401
import prose
from page import PATHS, ROOT, Page
from harness import BUILD, NAMES, finish

ISOLATED = "setpriv --pdeathsig KILL unshare --net --ipc --pid --fork --kill-child --mount-proc".split()


def test_page(name, build, commands, can_isolate):
    """Returns the counts and the lines to print."""
    page = Page(PATHS[name])
    report = [f"FAIL {name}: {problem}" for problem in prose.problems(page, commands)]
    counts = collections.Counter(failed=len(report), passed=int(not report))
    blocks = list(page.blocks())
    if not blocks or not can_isolate:
        return counts + collections.Counter(skipped=len(blocks)), report
    with tempfile.TemporaryDirectory(prefix="drover-docs.") as folder:
        run = subprocess.run([*ISOLATED, sys.executable, "-B", ROOT / "tests/docs/examples.py", build, folder, name],
                             stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    for line in run.stdout.splitlines():
        counts[line.partition(" ")[0]] += 1
        if line.startswith("skipped "):
            report.append(line.replace("skipped", "SKIP", 1))
        elif line.startswith("unrun ") or os.environ.get("VERBOSE"):
            report.append(line)
    if run.returncode != 0:
        counts["failed"] += 1
        report.append(f"FAIL {name}: {run.stderr}")
    return counts, report


def main():
    build = pathlib.Path(BUILD).resolve()
    names = [pathlib.Path(page).stem for page in NAMES] or list(PATHS)
    if not set(names) <= set(PATHS):
        sys.exit(f"the pages are: {' '.join(PATHS)}")
    os.environ["PATH"] = f"{os.path.dirname(sys.executable)}:{os.environ['PATH']}:/usr/sbin"
    os.environ["MONGOC_DISABLE_SHM"] = "1"
    if "SQL_SERVER_TEMPLATES" not in os.environ:
        (build / "templates").mkdir(exist_ok=True)
        os.environ["SQL_SERVER_TEMPLATES"] = str(build / "templates")
    can_isolate = subprocess.run([*ISOLATED, "true"], check=False).returncode == 0
    if not can_isolate:
        print("SKIP the examples of the documentation: their host names need private namespaces, which need root")
    commands = prose.read_commands(build / "drover")
    total = collections.Counter()
    with concurrent.futures.ThreadPoolExecutor(4) as pool:  # pages mostly wait for their servers
        for counts, report in pool.map(lambda name: test_page(name, build, commands, can_isolate), names):
            total += counts
            for line in report:
                print(line, flush=True)
    return finish(passed=total["passed"], failed=total["failed"], skipped=total["skipped"])


if __name__ == "__main__":
    sys.exit(main())
