#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Finds tests that depend on the wording of a message: check_sentences.py [FILE...]

Reports a string of a test that has phrases of three or more plain words, all of which also occur in the strings
of src/. Compare an exit code, an error code, a field or the name that the message must contain instead.
Where the words are the contract (Qdrant's texts, a foreign server's message, a test of the formatting), write
`wording: REASON` in a comment. It covers its own line or, on a line of its own, the lines up to the next empty one.
"""
import ast
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
# Imitations of foreign servers, recorded releases, and the examples of the manual.
NOT_CHECKED = ("tests/support/", "tests/tools/test_manticore_standin.py", "tests/released/", "tests/docs/")
# Texts that clients rely on: Qdrant's, the fence's error, a value of the API, and command lines.
FIXED = re.compile("Format error in|Shard temporarily unavailable|Qdrant is running in standalone mode|Point with id|"
                   "drover: shard moved(, ask the catalog)?|shards per key|drover( [a-z]+)+|table node [a-z]+")
PHRASE = re.compile(r"(?<![\w./=-])(?:a|[A-Za-z][a-z']+)(?:[,:;]? (?:a|[a-z][a-z']+)){2,}(?![\w/=-])")
LONG_WORD = re.compile("[a-z]{5}")  # "they go on" is in some message by chance
C_TOKEN = re.compile(r"""/\*.*?\*/|//[^\n]*|'(?:\\.|[^'\\])+'|((?:"(?:\\.|[^"\\\n])*"[\s\\]*)+)""", re.S)
C_PIECE = re.compile(r'"((?:\\.|[^"\\])*)"')
C_OUTPUT = re.compile(r"\b(fail_msg|print_message|print_error|printf|dr_fail|dr_wrap)\([^;\"]*$")
SHELL_TOKEN = re.compile(r"""(?<!\S)#[^\n]*|\\.|'([^']*)'|"((?:\\.|[^"\\])*)\"""", re.S)
SHELL_LABEL = re.compile(r"\b(expect\w* \S+|ended \S+|truth|same|holds|echo|skip( \".*\")?) +$")
PYTHON_LABELLED = {"check", "same", "truth", "print", "skip", "fail", "until", "wait_for", "eventually"}
MARKER = re.compile(r"(#|/\*) wording: \S")

Strings = Iterator[tuple[int, str]]


def line_at(text: str, offset: int) -> int:
    return text.count("\n", 0, offset) + 1


def c_strings(text: str, with_output: bool = False) -> Strings:
    for token in C_TOKEN.finditer(text):
        if token[1] and (with_output or not C_OUTPUT.search(text[max(0, token.start() - 100):token.start()])):
            joined = "".join(C_PIECE.findall(token[1]))
            yield token.start(), re.sub(r"\\[nt]", "\n", joined).replace('\\"', '"')


def shell_strings(text: str) -> Strings:
    for token in SHELL_TOKEN.finditer(text):
        before = text[text.rfind("\n", 0, token.start()) + 1:token.start()]
        if (token[1] or token[2]) and not SHELL_LABEL.search(before):
            yield line_at(text, token.start()), token[1] or token[2]


def python_strings(text: str) -> Strings:
    nodes = list(ast.walk(ast.parse(text)))
    labels: set[ast.AST] = set()
    for node in nodes:
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
            labels.add(node.value)
        elif isinstance(node, ast.Assert) and node.msg:
            labels.update(ast.walk(node.msg))
        elif isinstance(node, ast.Raise):
            labels.update(ast.walk(node))
        elif isinstance(node, ast.Call) and ast.unparse(node.func).split(".")[-1] in PYTHON_LABELLED:
            for argument in node.args[:1]:
                if isinstance(argument, (ast.Constant, ast.JoinedStr, ast.BinOp)):
                    labels.update(ast.walk(argument))
    for node in nodes:
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and node not in labels:
            yield node.lineno, node.value


def test_strings(path: str, text: str) -> Strings:
    if path.endswith(".py"):
        return python_strings(text)
    if path.endswith(".sh"):
        return shell_strings(text)
    return ((line_at(text, offset), string) for offset, string in c_strings(text))


def marked_lines(text: str) -> set[int]:
    marked = set()
    is_in_block = False
    for number, line in enumerate(text.splitlines(), 1):
        is_in_block = bool(line.strip()) and (is_in_block or bool(MARKER.match(line.strip())))
        if is_in_block or MARKER.search(line):
            marked.add(number)
    return marked


def files(*patterns: str) -> list[str]:
    command = ["git", "ls-files", "--cached", "--others", "--exclude-standard", *patterns]
    return [path for path in subprocess.check_output(command, cwd=ROOT, text=True).split() if (ROOT / path).exists()]


def main(paths: list[str]) -> int:
    sources = ((ROOT / path).read_text() for path in files("src/*.c", "src/*.h"))
    messages = "\n".join(string for text in sources for _, string in c_strings(text, with_output=True))
    found = 0
    for path in paths or files("tests/*.c", "tests/*.h", "tests/*.py", "tests/*.sh"):
        if path.startswith(NOT_CHECKED):
            continue
        text = (ROOT / path).read_text()
        marked = marked_lines(text)
        for line, string in sorted(test_strings(path, text)):
            phrases = [phrase for phrase in PHRASE.findall(FIXED.sub("*", string)) if LONG_WORD.search(phrase)]
            if phrases and line not in marked and all(phrase in messages for phrase in phrases):
                print(f"{path}:{line}: depends on the wording {phrases[0]!r}")
                found += 1
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
