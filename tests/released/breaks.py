# SPDX-License-Identifier: Apache-2.0
"""The recorded calls that a build breaks on purpose. surface/breaks.toml lists them, and describes its keys."""
import dataclasses
import re
import tomllib

from program import HERE

CHANGELOG = HERE.parent.parent / "CHANGELOG.md"


def matches(pattern, text):
    """Only * is special, because lines are full of brackets."""
    return re.fullmatch(".*".join(map(re.escape, pattern.split("*"))), text) is not None


def newest_changes():
    """The changelog's first section, on one line."""
    return " ".join(CHANGELOG.read_text().split("\n## ")[1].split())


@dataclasses.dataclass
class Break:
    changelog: str
    lines: list
    fields: list = ()
    replace: list = ()
    edit: list = ()

    def concerns(self, name, line):
        return any(matches(pattern, f"{name}: {line}") for pattern in self.lines)

    def lost_of(self, recorded):
        return [word for word in recorded if any(matches(pattern, word) for pattern in self.fields)]

    def problems(self, read_list):
        """What is wrong with this entry, without running a line."""
        if self.changelog not in newest_changes():
            yield f"the first section of CHANGELOG.md lacks: {self.changelog}"
        words = []
        for pattern in self.lines:
            name = pattern.partition(": ")[0]
            shapes = [recorded for line, recorded in read_list(name)
                      if not line.startswith("#") and matches(pattern, f"{name}: {line}")]
            if not shapes:
                yield f"no recorded line is like {pattern}"
            words += [word for recorded in shapes for word in recorded]
        for pattern in self.fields:
            if not any(matches(pattern, word) for word in words):
                yield f"no recorded field is like {pattern}"


def read(folder):
    return [Break(**entry) for entry in tomllib.loads((folder / "breaks.toml").read_text()).get("break", ())]
