# SPDX-License-Identifier: Apache-2.0
"""Reads a page of the documentation: its code blocks, sections and tables."""
import dataclasses
import pathlib
import re
import shlex

ROOT = pathlib.Path(__file__).resolve().parents[2]
PATHS = {**{name: ROOT / f"{name}.md" for name in ("README", "CHANGELOG", "CONTRIBUTING", "SECURITY")},
         "manual": ROOT / "src/cli/help/examples.txt",
         **{path.stem.replace("README", "index"): path for path in sorted(ROOT.glob("docs/**/*.md"))}}
OPENAPI = ROOT / "docs/openapi.json"
FENCE = re.compile(r"^```([^\n]*)\n(.*?)^```$", re.M | re.S)


@dataclasses.dataclass
class Block:
    line: int
    language: str
    marks: dict
    text: str


def code_in(text):
    return re.findall(r"`([^`]+)`", re.sub(r"``.*?``", "", text))


class Page:
    def __init__(self, path):
        self.path = path
        self.text = path.read_text(encoding="utf-8")
        self.is_generated = "\n*Generated from the program by `make reference`" in self.text
        self.prose = FENCE.sub("", self.text)
        parts = re.split(r"^#+ (.*)", self.prose, flags=re.M)
        self.sections = dict(zip(parts[1::2], parts[2::2]))

    def blocks(self):
        if self.is_generated:  # its examples are those of the help
            return
        if self.path == PATHS["manual"]:
            for number, line in enumerate(self.text.splitlines(), 1):
                if line.startswith("drover "):
                    yield Block(number, "sh", {}, line)
        for match in FENCE.finditer(self.text):
            language, *marks = shlex.split(match[1]) or [""]
            yield Block(self.text.count("\n", 0, match.start()) + 1, language,
                        dict(mark.partition("=")[::2] for mark in marks), match[2])

    def anchors(self):
        return {re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-") for title in self.sections}

    def rows(self, title=None):
        """The cells of each table row, in one section or on the whole page."""
        text = self.sections[title] if title else self.prose
        return [[cell.strip() for cell in line.split("|")[1:-1]] for line in text.splitlines() if line.startswith("| ")]

    def keys(self, title=None):
        """Maps each name in the first column of a table to its row."""
        return {name: row for row in self.rows(title) for name in code_in(row[0])}
