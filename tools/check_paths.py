#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Fails where a tool names a path that does not exist. A rule for a folder that has moved would match nothing, and
pass in silence.

A path starts with a folder of the repository, of src/ or of tests/. In a pattern, each alternative of (a|b) is a path
of its own, and counts up to its first wildcard or variable. `check_paths.py FILE...` checks other files.
"""
import re
import subprocess
import sys
from pathlib import Path
from typing import Iterator

ROOT = Path(__file__).resolve().parents[1]
TOOLS = re.compile(r"(Makefile|CMakeLists\.txt|\.flake8|(\.ci|\.github|tools)/.*|(packaging|bench)/[^/]*\.(sh|cmake)|"
                   r"tests/[^/]*\.(py|sh|tsv)|tests/fuzz/run\.sh)$")
# The self-tests of the checks make up their own trees, and libraries.cmake names the headers of libraries.
NOT_CHECKED = re.compile(r"tools/(\w+_test\.sh|libraries\.cmake)")
ALTERNATIVES = re.compile(r"\(([\w./|-]*\|[\w./|-]*)\)")


def list_files() -> list[str]:
    listed = subprocess.check_output(["git", "ls-files", "--cached", "--others", "--exclude-standard"], cwd=ROOT,
                                     text=True)
    return [name for name in listed.splitlines() if (ROOT / name).exists()]


def expand(word: str) -> Iterator[str]:
    """Yields the word once for each choice among its alternatives."""
    group = ALTERNATIVES.search(word)
    if group is None:
        yield word
        return
    for choice in group[1].split("|"):
        yield from expand(word[:group.start()] + choice + word[group.end():])


def fixed_part(path: str) -> str:
    """Drops a name with a wildcard, and the full stop or the second slash that ends a sentence or a pattern of awk."""
    return re.sub(r"[^/]*\*$|\.+$|(?<=/)/$", "", path)


def find_stale(tool: Path, known: set[str]) -> Iterator[str]:
    folders = {name.split("/")[0] for name in known if "/" in name} - {"drover"}  # also a folder of installations
    path_pattern = re.compile(rf"(?<![\w./}}$-])(?:{'|'.join(map(re.escape, folders))})/[a-z0-9_./-]*\*?")
    for number, line in enumerate(tool.read_text().splitlines(), 1):
        unescaped = re.sub(r"\\([/.])|\[([.])\]", r"\1\2", line)
        spellings = (spelling for word in unescaped.split() for spelling in expand(word))
        paths = {fixed_part(path) for spelling in spellings for path in path_pattern.findall(spelling)}
        for path in sorted(paths):
            if not any(name.startswith(path) for name in known):
                yield f"{tool}:{number}: no file's name begins with {path}"


def main() -> None:
    files = list_files()
    known = {name.removeprefix(base) for name in files for base in ("", "src/", "tests/")}
    tools = sys.argv[1:] or [str(ROOT / name) for name in files if TOOLS.match(name) and not NOT_CHECKED.match(name)]
    complaints = "\n".join(complaint for tool in tools for complaint in find_stale(Path(tool), known))
    if complaints:
        sys.exit(complaints)
    print("paths: all that the tools name exist")


if __name__ == "__main__":
    main()
