#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Fails when the program has a column or a JSON word that the last release lacked, and nobody has decided what that
release may do with it.

    check_stored.py                     check
    check_stored.py DECISION WORD...    record a decision; a WORD is a name, or a folder for all of its new names
    check_stored.py release             after a release: take the present names as known

A name is a column in a CREATE TABLE or ADD COLUMN, or a C string that is one word. So it covers JSON keys however they
are written or read, and values such as a new kind of step. It also covers some strings that are never stored. Names
count for each folder of src/, so a known word that is put into another folder's records needs a decision too.
"""
import collections
import pathlib
import re
import sys
import textwrap
from typing import Iterator

ROOT = pathlib.Path(__file__).resolve().parent.parent
KNOWN, DECIDED = ROOT / "tests/released/stored_known.txt", ROOT / "tests/released/stored_decided.txt"
STORE_NOTHING = ("api", "cli", "net", "obs")  # What they pass on is read in another folder before it is stored.
DECISIONS = {"ignorable": "an older release does no harm if it ignores it, or refuses it by itself",
             "raises": "an older release would misread it, so DROVER_FORMAT must be above the last release's",
             "not-stored": "it is in no queue, manifest, archive, catalog or other file that drover reads back",
             "moved": "only the code has moved here from another folder"}
C_TOKEN = re.compile(r"""/\*.*?\*/|//[^\n]*|'(?:\\.|[^'\\])+'|((?:"(?:\\.|[^"\\\n])*"\s*)+)""", re.S)
Name = tuple[str, str]  # a folder and a word


def columns_of(sql: str) -> Iterator[str]:
    """A column of a table whose name is computed is ".column"."""
    sql = re.sub(r"--[^\n]*|IF NOT EXISTS ", "", sql)
    for verb, table, body in re.findall(r"(CREATE|ALTER) TABLE ([^\s(]+)([^;]*)", sql):
        pattern = r"[(,]\s*([a-z]\w*)\s+[A-Za-z%]" if verb == "CREATE" else r"(?:ADD COLUMN|ADD|TO) ([a-z]\w*)"
        yield from (f"{table if table.isidentifier() else ''}.{column}" for column in re.findall(pattern, body))


def words_of(path: pathlib.Path) -> Iterator[str]:
    text = path.read_text()
    if path.suffix == ".sql":
        yield from columns_of(text)
        return
    for token in C_TOKEN.finditer(text):
        string = re.sub(r'"\s*"', "", (token[1] or "").strip()[1:-1])
        yield from [string] if re.fullmatch(r"[a-z][a-z0-9_]*", string) else columns_of(string)


def folder_of(path: pathlib.Path) -> str:
    """An adapter counts as one folder."""
    return "/".join(path.parent.parts[:2] if path.parts[0] == "adapters" else path.parent.parts)


def find_names() -> set[Name]:
    source = ROOT / "src"
    return {(folder_of(path.relative_to(source)), word) for path in source.rglob("*")
            if path.suffix in (".c", ".h", ".sql") and path.relative_to(source).parts[0] not in STORE_NOTHING
            for word in words_of(path)}


def read_lines(path: pathlib.Path) -> list[list[str]]:
    return [line.split() for line in path.read_text().splitlines() if line.strip() and not line.startswith("#")]


def write_lines(path: pathlib.Path, lines: list[str]) -> None:
    head = [line for line in path.read_text().splitlines() if line.startswith("#")]
    path.write_text("".join(f"{line}\n" for line in head + lines))


def present_format() -> int:
    return int(re.findall(r"DROVER_FORMAT = (\d+)", (ROOT / "src/base/version.h").read_text())[0])


def note_release(names: set[Name], version: int) -> None:
    words = collections.defaultdict(list)
    for folder, word in sorted(names):
        words[folder].append(word)
    rows = [f"{folder} {row}" for folder in words for row in textwrap.wrap(" ".join(words[folder]), 119 - len(folder))]
    write_lines(KNOWN, [f"format {version}", *rows])
    write_lines(DECIDED, [])


def main(arguments: list[str]) -> str | None:
    names = find_names()
    if arguments == ["release"]:
        note_release(names, present_format())
        return None
    (_, released_format), *rows = read_lines(KNOWN)
    decided = {(folder, word): decision for folder, word, decision in read_lines(DECIDED)}
    undecided = sorted(names - {(folder, word) for folder, *words in rows for word in words} - set(decided))
    if arguments:
        decision, *chosen = arguments
        if decision not in DECISIONS or not chosen:
            return __doc__
        if unknown := set(chosen).difference(*undecided):
            return f"not a new name, or a folder with one: {' '.join(sorted(unknown))}"
        decided |= {name: decision for name in undecided if set(name) & set(chosen)}
        write_lines(DECIDED, [f"{folder} {word} {decided[folder, word]}" for folder, word in sorted(decided)])
        undecided = [name for name in undecided if name not in decided]
    if mistyped := set(decided.values()) - set(DECISIONS):
        return f"{DECIDED.name}: not a decision: {' '.join(sorted(mistyped))}"
    if "raises" in decided.values() and present_format() <= int(released_format):
        return (f"{DECIDED.name} has a name that raises the format, but the last release opens format "
                f"{released_format} too. Raise DROVER_FORMAT in src/base/version.h, and add a schema_N.sql.")
    if not undecided:
        return None
    return "\n".join([*(f"src/{folder}: {word} is new" for folder, word in undecided),
                      "What may the last release do when it finds these in stored data? Record that for each with",
                      *(f"    tools/check_stored.py {name} WORD...\n        {why}" for name, why in DECISIONS.items()),
                      "A folder such as engine/legal in place of a WORD decides for all of its new names."])


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
