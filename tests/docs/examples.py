# SPDX-License-Identifier: Apache-2.0
"""Runs the code blocks of one page, inside namespaces that test_docs.py made: examples.py BUILD FOLDER PAGE"""
import contextlib
import importlib
import importlib.util
import json
import os
import pathlib
import re
import signal
import sys

import whole
from host import LISTEN, Host, Shell
from page import PATHS, ROOT, Page

MARKS = {"exit", "daemon", "holds", "job", "config", "file", "output", "whole", "check", "before", "skip"}


def pattern_of(text):
    pattern = r"\s+".join(re.escape(word) for word in text.split()).replace(r"\.\.\.", ".*")
    return re.sub(r"\d+(,\d{3})*", r"[\\d,]+", pattern)


def is_part(shown, printed):
    if isinstance(shown, dict):
        return isinstance(printed, dict) and all(key in printed and is_part(shown[key], printed[key]) for key in shown)
    if isinstance(shown, str):
        return isinstance(printed, str) and re.fullmatch(pattern_of(shown), printed)
    return type(shown) is type(printed) and (type(shown) in (int, float) or shown == printed)


def objects_in(text):
    for brace in re.finditer("{", text):
        with contextlib.suppress(ValueError):
            yield json.JSONDecoder().raw_decode(text, brace.start())[0]


def check_output(block, output):
    if block.language == "json":
        shown = json.loads(block.text)
        assert any(is_part(shown, printed) for printed in objects_in(output)), f"it printed:\n{output}"
        return
    for line in block.text.splitlines():
        assert re.search(pattern_of(line), output), f"{line!r} is not in:\n{output}"


def run_until_hold(host, script):
    def is_holding():
        number = re.search(r"operation (\d+) has started", shell.output()) or re.match(r"drover run (\d+)", script)
        steps = host.json(f"steps {number[1]} --status waiting") if number else []
        return any("grace period" in step["last_error"] for step in steps)
    shell = Shell(script)
    shell.run_until("the hold", is_holding)
    return shell.stop(signal.SIGINT, 130)


def run_script(host, script, marks):
    assert not re.search(r"\bsudo\b|[\s=:>'\"]/(etc|var|usr|run|opt|srv)/", script), "it would change this machine"
    if "daemon" in marks:
        return host.daemon(script, marks["daemon"] or LISTEN).output()
    if "holds" in marks:
        return run_until_hold(host, script)
    output = host.run(script, int(marks.get("exit", 0)))
    lines = iter(output.splitlines())
    assert all(number in lines for number in re.findall(r"# (\d+)$", script, re.M)), f"it printed:\n{output}"
    return output


def run_block(host, fixture, block):
    marks = block.marks
    assert set(marks) <= MARKS, f"unknown marks: {set(marks) - MARKS}"
    if "before" in marks:
        getattr(fixture, marks["before"])(host)
    if "check" in marks:
        getattr(fixture, marks["check"])(host, block.text)
    elif "output" in marks:
        check_output(block, host.output)
    elif "whole" in marks:
        whole.check(host.page, block, host.output)
    elif "file" in marks:
        assert any(marks["file"] in b.text for b in host.page.blocks() if b.line > block.line), "no example uses it"
        host.write(marks["file"], block.text)
    elif "job" in marks:
        host.write(f"example.{block.language}", block.text)
        host.output = host.run(f"drover run example.{block.language} --yes --json")
        assert not any(o.get("nothing_due") for o in objects_in(host.output)), "the job had nothing to do"
    elif "config" in marks:
        host.write(f"example.{block.language}", block.text)
        host.output = host.run(f"drover --config example.{block.language} alerts rules")
    elif block.language == "crontab":
        commands, count = re.subn(r"(?m)^([\d*/,-]+ +){5}", "", block.text)
        assert count == len(block.text.splitlines()) and "%" not in commands, "this is not a valid crontab"
        host.output = run_script(host, f"exec </dev/null\n{commands}", marks)
    else:
        assert block.language == "sh", "nothing tests this block; see tests/docs/README.md"
        host.output = run_script(host, block.text, marks)


def main(build, folder, name):
    page = Page(PATHS[name])
    host = Host(build, pathlib.Path(folder), page)
    module = f"pages.{name.replace('-', '_')}"
    fixture = importlib.import_module(module) if importlib.util.find_spec(module) else None
    if fixture:
        fixture.prepare(host)
    for block in page.blocks():
        place = f"{page.path.relative_to(ROOT)}:{block.line}"
        if block.marks.get("skip"):
            print(f"unrun {place}: {block.marks['skip']}")
            continue
        if reasons := [reason for pattern, reason in host.missing.items() if re.search(pattern, block.text)]:
            print(f"skipped {place}: {reasons[0]}")
            continue
        if hasattr(fixture, "marks_of"):
            block.marks |= fixture.marks_of(block.text)
        try:
            run_block(host, fixture, block)
        except AssertionError as error:
            sys.exit(f"{place}: {error}")
        print(f"passed {place}", host.output if os.environ.get("VERBOSE") else "", sep="\n", flush=True)
    if fixture:
        fixture.check(host)
        print(f"skipped part of {module}: {next(iter(host.missing.values()))}" if host.missing else f"passed {module}")


if __name__ == "__main__":
    main(*sys.argv[1:])
