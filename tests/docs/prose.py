# SPDX-License-Identifier: Apache-2.0
"""Checks the text around the examples: links, commands, options and length."""
import re
import subprocess

from links import broken_links
from page import PATHS, ROOT, Page, code_in

README_WORDS_MAX = 850


def read_commands(drover):
    """Maps each command to its help text."""
    overview = subprocess.check_output([drover, "help", "all"], text=True)
    names = re.findall(r"^  ([a-z][a-z0-9-]*(?: [a-z][a-z-]*)?) ", overview, re.M)
    return {name: subprocess.check_output([drover, "help", *name.split()], text=True) + overview for name in names}


def without_old_spellings(text):
    """Leaves out each table's column that is named "old"."""
    lines, column = [], None
    for line in text.splitlines():
        cells = line.split("|")
        if not line.startswith("|"):
            column = None
        elif " old " in cells:
            column = cells.index(" old ")
        lines.append("|".join(cell for number, cell in enumerate(cells) if number != column))
    return "\n".join(lines)


def unknown_words(page, commands):
    for code in code_in(without_old_spellings(page.prose)):
        words = code.split()
        if code.startswith(("--", "drover --")):
            texts = commands.values()
        elif code.startswith("drover "):
            typed = "-".join(words[1:]) + "-"
            texts = [text for name, text in commands.items()
                     if typed.startswith(name.replace(" ", "-") + "-") or words[1:] == name.split()[:1]]
        else:
            continue
        options = re.compile(r"--[a-z][\w-]*")
        if not any(set(options.findall(code)) <= set(options.findall(text)) for text in texts):
            yield f"unknown command or option: {code}"


def excess_words(page):
    words = len(page.text.split())
    if page.path == PATHS["README"] and words > README_WORDS_MAX:
        yield f"{words} words, but the limit is {README_WORDS_MAX}; move facts to the manual"


def unasked_changes(text):
    """The reader's operation of that number is another one, unless the examples have a data folder of their own."""
    if "export DROVER_DATA=" not in text:
        for line in re.findall(r"^drover [a-z -]+ (?:\d+|last)\b.*(?:--yes|-y)\b.*", text, re.M):
            if "--data" not in line:
                yield f"this could change one of the reader's operations without asking: {line}"


def problems(page, commands):
    yield from excess_words(page)
    yield from unasked_changes(page.text)
    yield from broken_links(page)
    if not page.is_generated:  # it also has the older names of options
        yield from unknown_words(page, commands)
    for line in re.findall(r"\n\n(?: {4}|\t).*|\n *(?:```|~~~).*", page.prose):
        yield f"a code block needs a fence at the start of its line: {line.strip()}"
    if page.path.is_relative_to(ROOT / "docs") and page.path != PATHS["index"]:
        if f"({page.path.relative_to(ROOT / 'docs')})" not in Page(PATHS["index"]).text:
            yield "docs/README.md does not link to this page"
