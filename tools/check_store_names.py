#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Fails where code that serves every store names one of them. Such code asks store/description.h instead.

The names and schemes come from the descriptions, so a new store is covered at once. Comments, a product's name in a
sentence, and the dialects DR_SQL_* do not count. `check_store_names.py DIR` checks another tree.
"""
import pathlib
import re
import sys
from typing import Iterator

FOLDERS = ("engine", "management", "api", "jobs/archive_restore", "jobs/subject_erase")
COMMON_WORDS = {"http", "https", "catalog", "sharded"}
EXCEPTIONS = (  # the start of a path, and what may stand there
    ("engine/queue/db/", r"(?i)sqlite|postgres"),  # the queue's own databases
    ("api/grpc_", r"(?i)qdrant"),  # the names of the wire protocol
    ("api/archives.c", r"s3:// URL"),  # a bucket for archives
    ("management/config_find.c", r'"(s3:|sqlite:|postgres)"'),  # signs that a stray file is drover's configuration
    ("engine/request/protect.c", r'"sqlite_\*"'),  # a released default of "protect", in every store
    ("", r"DR_SQL_[A-Z]+|sqlite:/\w|postgres://HOST"),  # dialects, and examples in messages
)
TOKEN = re.compile(r"""/\*.*?\*/|//[^\n]*|'(?:\\.|[^'\\\n])*'|"(?:\\.|[^"\\\n])*"|`[^`]*`""", re.S)


def read_names(root: pathlib.Path) -> set[str]:
    """A macro may fill in a description's fields, so the name of its variable counts too."""
    text = "".join(path.read_text() for path in root.glob("adapters/*/description/description.c"))
    lists = re.findall(r'\.(?:name|schemes|url) =[\s{]*"([^"]+)"', text)
    variables = re.findall(r"struct dr_store_description dr_(\w+)_description\b", text)
    return set(" ".join(lists + variables).split()) - COMMON_WORDS


def without_prose(token: re.Match[str]) -> str:
    if token[0].startswith("/"):
        return "\n" * token[0].count("\n")
    return re.sub(r"\b[A-Z][A-Za-z0-9]*\b", "", token[0]) if " " in token[0] else token[0]


def find_names(root: pathlib.Path) -> Iterator[str]:
    names = "|".join(map(re.escape, sorted(read_names(root))))
    pattern = re.compile(rf"(?<![a-z])({names})(?![a-z])", re.I)
    for path in sorted(path for folder in FOLDERS for path in (root / folder).rglob("*")):
        if path.suffix not in (".c", ".h", ".js"):
            continue
        code = path.read_text()
        for start, allowed in EXCEPTIONS:
            if str(path.relative_to(root)).startswith(start):
                code = re.sub(allowed, "", code)
        code = TOKEN.sub(without_prose, code)
        for found in pattern.finditer(code):
            line = code.count("\n", 0, found.start()) + 1
            yield f"{path}:{line}: names the store {found[0]}; ask its description (src/store/description.h)"


if __name__ == "__main__":
    complaints = "\n".join(find_names(pathlib.Path(sys.argv[1] if len(sys.argv) > 1 else "src")))
    if complaints:
        sys.exit(complaints)
    print("store names: only where they belong")
