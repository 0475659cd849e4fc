#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Prints line coverage by folder: coverage.py BUILD, after the tests have run on a build with --coverage.

A process that is killed writes no counts, so the figures are lower bounds.
"""
import json
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

SOURCES = Path(__file__).resolve().parents[1] / "src"


def read_lines(build: Path) -> dict[tuple[Path, int], bool]:
    """Says for each line of code below src/ whether it ran. A header's lines occur in several objects."""
    notes = [str(note) for note in (build / "CMakeFiles/libdrover.dir/src").rglob("*.gcno")]
    if not notes:
        sys.exit(f"{build} was not built with --coverage; run make coverage")
    report = subprocess.run(["gcov", "--json-format", "--stdout", *notes], capture_output=True, text=True, check=True)
    has_run: dict[tuple[Path, int], bool] = defaultdict(bool)
    for unit in map(json.loads, report.stdout.splitlines()):
        for file in unit["files"]:
            path = (build / file["file"]).resolve()
            for line in file["lines"] if path.is_relative_to(SOURCES) else ():
                has_run[path, line["line_number"]] |= line["count"] > 0
    return has_run


def main() -> None:
    folders: dict[str, list[bool]] = defaultdict(list)
    lines = read_lines(Path(sys.argv[1]).resolve())
    for (path, _), has_run in lines.items():
        folders["/".join(path.relative_to(SOURCES).parent.parts[:2])].append(has_run)
    print(f"{'folder':24} {'lines':>7} {'run':>7} {'share':>7}")
    for name, results in [*sorted(folders.items()), ("all", list(lines.values()))]:
        print(f"{name:24} {len(results):7} {sum(results):7} {sum(results) / len(results):7.1%}")


if __name__ == "__main__":
    main()
