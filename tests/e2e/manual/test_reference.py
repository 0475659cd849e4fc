#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: preflight core
"""test_reference.py BUILD [NAME...]: the generated reference has every command, option and key, and a stale page is
noticed. It reads the help as a user sees it, and not the JSON that tools/reference.py reads."""
import json
import pathlib
import re
import subprocess
import sys

import paths  # noqa: F401
from harness import DROVER, run_each, same, scratch_folder
from page import PATHS, ROOT, Page, code_in


def schema_of(name):
    return json.loads(subprocess.check_output([DROVER, "schema", name]))


def key_names(schema):
    """The names of all keys at any depth."""
    if isinstance(schema, list):
        return {name for item in schema for name in key_names(item)}
    if not isinstance(schema, dict):
        return set()
    keys = schema.get("properties", {})
    return set(keys) | key_names([*keys.values(), *(inner for word, inner in schema.items() if word != "properties")])


def names_in(*texts):
    return {name for text in texts for code in code_in(text) for name in re.findall(r"[\w-]+", code)}


def every_command_has_a_section_with_its_options(_folder):
    sections = Page(PATHS["commands"]).sections
    overview = subprocess.check_output([DROVER, "help", "all"], text=True)
    names = [title.removeprefix("drover ") for title in sections if title.startswith("drover ")]
    listed = re.findall(r"^  ([a-z].*)", overview, re.M)
    same(len(names), len(listed))
    for name, line in zip(names, listed):
        assert line.startswith(f"{name} "), (name, line)
        text = sections[f"drover {name}"]
        groups = [sections[title] for title in re.findall(r"^- \[(.*)\]\(#.*\): all$", text, re.M)]
        told = subprocess.check_output([DROVER, "help", *name.split()], text=True)
        options = set(re.findall(r"^  (--[\w-]+)", told, re.M))
        same(options - names_in(text, *groups, sections["Options of all commands"]), set(), name)
    same(set(re.findall(r"^  (--[\w-]+)", overview, re.M)) - names_in(sections["Options of all commands"]), set())


def every_key_of_a_job_is_under_its_kind(_folder):
    sections = Page(PATHS["job-keys"]).sections
    for branch in schema_of("job")["allOf"]:
        kind = branch["if"]["properties"]["kind"]["const"]
        same(key_names(branch["then"]) - names_in(sections[kind], sections["Shared keys"], sections["Tuning"]), set(),
             kind)


def every_key_of_the_other_files_is_on_their_page(_folder):
    files = {"policies": "policy-keys", "map": "map-keys", "config": "configuration-keys"}
    usage = re.search(r"drover schema (\S+\|\S+)", subprocess.check_output([DROVER, "help", "schema"], text=True))
    same(set(usage[1].split("|")), {"job", *files})
    jobs = Page(PATHS["job-keys"])
    for name, title in files.items():
        linked = jobs.prose if name == "policies" else jobs.sections["Tuning"]
        same(key_names(schema_of(name)) - names_in(Page(PATHS[title]).prose, linked), set(), name)
    same(set(schema_of("policies")["definitions"]["policy"]["properties"]) - names_in(Page(PATHS["policy-keys"]).prose),
         set())


def a_stale_page_fails_the_check_and_is_written_again(folder):
    def tool(*words):
        return subprocess.run([sys.executable, ROOT / "tools/reference.py", DROVER, "--folder", folder, *words],
                              capture_output=True, text=True, check=False)

    same([tool("--check").returncode, tool().returncode, tool("--check").returncode], [1, 0, 0])
    generated = {path.name for path in ROOT.glob("docs/**/*.md") if Page(path).is_generated}
    same({path.name for path in pathlib.Path(folder).iterdir()}, generated)
    edited = pathlib.Path(folder, "map-keys.md")
    edited.write_text("old")
    refusal = tool("--check")
    same((refusal.returncode, edited.read_text()), (1, "old"))
    assert "map-keys.md" in refusal.stderr and "make reference" in refusal.stderr, refusal.stderr
    same([tool().returncode, tool("--check").returncode], [0, 0])


if __name__ == "__main__":
    sys.exit(run_each([every_command_has_a_section_with_its_options, every_key_of_a_job_is_under_its_kind,
                       every_key_of_the_other_files_is_on_their_page,
                       a_stale_page_fails_the_check_and_is_written_again], lambda _name: scratch_folder()))
