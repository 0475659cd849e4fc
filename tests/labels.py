# SPDX-License-Identifier: Apache-2.0
"""Finds the tests and reads their labels. README.md explains each label.

Labels stand in the first lines of a test, after `labels:` in a comment. They are words as a shell splits them, NAME or
NAME=VALUE, and a name may be repeated."""
import functools
import itertools
import re
import shlex
import sys
from pathlib import Path

TESTS = Path(__file__).resolve().parent
FILES = ("**/test_*.c", "**/test_*.py", "**/test_*.sh", "crash/crash*.py")
LINE = re.compile(r"(?:#|/\*) labels:(.*?)(?:\*/)?$")
HEAD_LINES = 10
KNOWN = {"core", "quick", "preflight", "plain", "asan", "tsan", "soak-only", "short", "long", "parts", "mysql",
         "valkey", "newer", "newest", "threads", "idle", "npm", "builds", "whole-build", "no-build", "no-coverage",
         "network"}


class Test:
    def __init__(self, path):
        self.name = str(path.relative_to(TESTS))
        self.stem, self.is_program = path.stem, path.suffix == ".c"
        self.labels = {}
        with path.open() as lines:
            for found in filter(None, map(LINE.match, itertools.islice(lines, HEAD_LINES))):
                for word in shlex.split(found[1]):
                    label, _, value = word.partition("=")
                    if label not in KNOWN:
                        sys.exit(f"{path}: unknown label '{label}'; tests/README.md lists the labels")
                    self.labels.setdefault(label, []).append(value)

    def has(self, *labels):
        """Whether it has at least one of them."""
        return any(label in self.labels for label in labels)

    def values(self, label):
        """One for each time that the label stands. A label without a value gives an empty string."""
        return self.labels.get(label, [])

    def value(self, label):
        return "".join(self.values(label)[:1])

    def long_forms(self):
        """The arguments of each run of a script's long form, with {seed} still to be filled in."""
        count = int(self.value("parts") or 1)
        forms = [form or "--long" for form in self.values("long")] or [self.value("short")]
        return [form.replace("{part}", f"{n}/{count}") for form in forms for n in range(1, count + 1)]


@functools.cache
def find_tests():
    """Maps the name of each test, which is its path below tests/, to the test."""
    paths = sorted(path for pattern in FILES for path in TESTS.glob(pattern) if "node_modules" not in path.parts)
    return {test.name: test for test in map(Test, paths)}
