# SPDX-License-Identifier: Apache-2.0
"""Compares a `text whole` block with all that the last example printed, or refreshes the block."""
import difflib
import os
import pwd
import re
import socket

from page import FENCE

PROGRESS = re.compile(r"^.*\[[#.]{30}\].*\n", re.M)  # how many of these lines appear depends on the machine's speed
QUESTION = re.compile(r"Type (.+?) to go on: ")
NUMBER = r"\d+(?:[,.]\d+)*"
# In this order, because dates, durations and sizes contain numbers.
VARIABLE = {"DATE": r"\d{4}-\d\d-\d\d(?:[ T]\d\d:\d\d(?::\d\d(?:\.\d+)?)?)?",
            "DURATION": rf"(?<=^time: ).*|\b{NUMBER}(?:ms|[smhd])(?: ?\d+[smh])*\b",
            "SIZE": rf"\b{NUMBER} [kMG]?B\b",
            "N": NUMBER}


def as_seen(output):
    """Adds the answers that the reader types, drops the progress bars, and replaces this machine's user and name."""
    output = output.replace(f"{pwd.getpwuid(os.geteuid()).pw_name}@{socket.gethostname()}", "you@laptop")
    text = QUESTION.sub(r"\g<0>\1\n", PROGRESS.sub("", output))
    return "".join(f"{line.rstrip()}\n" for line in text.strip("\n").splitlines())


def shape_of(text):
    """The lines without what may differ. The width of a column depends on its numbers."""
    for name, pattern in VARIABLE.items():
        text = re.sub(pattern, name, text, flags=re.M)
    return [" ".join(line.split()) for line in text.splitlines()]


def refresh(page, block, text):
    """Finds the block by its position among the blocks, because an earlier refresh may have moved its lines."""
    position = [other.line for other in page.blocks()].index(block.line)
    current = page.path.read_text(encoding="utf-8")
    start, end = list(FENCE.finditer(current))[position].span(2)
    page.path.write_text(current[:start] + text + current[end:], encoding="utf-8")


def check(page, block, output):
    seen = as_seen(output)
    assert seen, "the last example printed nothing"
    if shape_of(block.text) == shape_of(seen):
        return
    if os.environ.get("REFRESH"):
        refresh(page, block, seen)
        return
    changes = difflib.unified_diff(shape_of(block.text), shape_of(seen), "the page", "the output", lineterm="")
    raise AssertionError("\n".join(["the output has changed; REFRESH=1 writes it into the page", *changes]))
