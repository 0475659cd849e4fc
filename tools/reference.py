#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Writes the generated pages of docs/reference from what the program says about itself (`make reference`).

The sources are `drover help all --json`, `drover manual` and `drover schema`. To change a text, change it in src/.
"""
import argparse
import json
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path
from typing import Any

Json = dict[str, Any]

FOLDER = Path(__file__).resolve().parent.parent / "docs/reference"
NOTICE = "*Generated from the program by `make reference`. Do not edit.*"
VALUES = "[Values](values.md) shows how to write durations, sizes and counts."
# A code span, a page of the manual, or a word that a user types.
SPECIAL = re.compile(r"(`[^`]+`|docs/[\w/-]+\.md|(?<![\w-])--[a-z][a-z0-9_-]*|\$[A-Z][A-Z_]+)")
DEFAULT = re.compile(r" \(default:? ([^()]+)\)$")
TYPES = {"string": "text", "integer": "integer", "number": "number", "boolean": "boolean", "object": "object",
         "null": "null"}
# The types of src/engine/schema/shared.yaml that have a unit, each by a part of its pattern.
UNITS = {"forever": "age", "[bB]": "size", "[kKmMgG]": "count", "[A-Za-z]": "duration"}


# --- Markdown ---

def escape(text: str) -> str:
    def piece(part: str) -> str:
        if not SPECIAL.fullmatch(part):
            return re.sub(r"[\\*<>\[\]$~]|(?<!\w)_", r"\\\g<0>", part)
        if part.startswith("docs/"):
            return f"[{part}](../{part.removeprefix('docs/')})"
        return f"`{part.strip('`')}`"
    return "".join(map(piece, SPECIAL.split(text)))


def sentence(text: str) -> str:
    return f"{escape(text[0].upper() + text[1:])}."


def codes(words: Iterable[str]) -> str:
    return ", ".join(f"`{word}`" for word in words)


def link(title: str, page: str = "", text: str = "") -> str:
    anchor = re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-")
    return f"[{text or title}]({page}#{anchor})"


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Leaves out empty columns. Empty if there are no rows."""
    cells = [[cell.replace("|", "\\|") for cell in row] for row in rows]
    kept = [i for i in range(len(header)) if any(row[i] for row in cells)]
    lines = ["| " + " | ".join(row[i] for i in kept) + " |" for row in (header, *cells)]
    return "\n".join([lines[0], "|---" * len(kept) + "|", *lines[1:]]) if cells else ""


def page(title: str, *paragraphs: str) -> str:
    return "\n\n".join(filter(None, (f"# {title}", NOTICE, *paragraphs))) + "\n"


def in_most(lists: Sequence[list[Json]]) -> list[Json]:
    """The items that more than half of the lists have."""
    counts = Counter(json.dumps(item) for items in lists for item in items)
    return [json.loads(item) for item, count in counts.items() if 2 * count > len(lists)]


# --- commands ---

def flag(option: Json) -> str:
    return f"--{option['names'][0]}"


def option_table(options: list[Json]) -> str:
    return table(("option", "meaning"), (
        (codes([f"{flag(option)} {option['placeholder'] or ''}".strip()]),
         "**Required.** " * option["required"] + escape(option["help"])) for option in options))


def command_table(commands: list[Json]) -> str:
    return table(("command", "purpose"), (
        (link(f"drover {command['name']}", text=command["name"]), escape(command["summary"])) for command in commands))


def command_section(command: Json, groups: dict[str, list[Json]]) -> Iterator[str]:
    name, options = command["name"], command["options"]
    yield f"### drover {name}"
    yield sentence(command["summary"])
    usage = " ".join(filter(None, ("drover", name, command["arguments"], "[OPTIONS]" * bool(options))))
    yield f"```text\n{usage}\n```"
    yield escape(command["help"])
    if command["examples"]:
        lines = (f"# {purpose.rstrip(':')}\ndrover {line}" for purpose, line in command["examples"])
        yield "```sh\n" + "\n\n".join(lines) + "\n```"
    yield option_table([option for option in options if not any(option in group for group in groups.values())])
    notes = []
    for title, group in groups.items():
        taken = [flag(option) for option in group if option in options]
        if taken:
            notes.append(f"- {link(title)}: {'all' if len(taken) == len(group) else codes(taken)}")
    if command["kind"]:
        notes.append(f"- In a job file: {link(command['kind'], 'job-keys.md')}")
    yield "\n".join(notes)


def manual_items(manual: str, section: str) -> list[tuple[str, str]]:
    text = manual.split(f".SH {section}\n")[1].split("\n.SH ")[0].replace("\\-", "-")
    return [(f"`{name}`", escape(meaning)) for name, meaning in re.findall(r"\.TP\n\\fB(.*)\\fR\n(.*)", text)]


def commands_page(described: Json, manual: str) -> str:
    commands = described["commands"]
    shared = in_most([command["options"] for command in commands if command["kind"]])
    tuning = [option for option in shared if (option["key"] or "").startswith("tuning.")]
    groups = {"Options of jobs": [option for option in shared if option not in tuning],
              "Speed and quiet hours": tuning}
    tasks = {task: list(listed) for task, listed in groupby(commands, key=lambda command: command["group"])}
    sections = {
        "List of commands": [part for task, listed in tasks.items() for part in (f"**{task}**", command_table(listed))],
        "Options of all commands": [option_table(described["options"]),
                                    "`-h` is `--help`, `-y` is `--yes`, `-q` is `--quiet`, and `-n` is `--dry-run`."],
        **{title: ["Each command says which of these it takes.", option_table(group)]
           for title, group in groups.items()},
        "Environment": [table(("variable", "meaning"), manual_items(manual, "ENVIRONMENT")),
                        "A bucket has [variables of its own](../operating/protecting-archives.md)."],
        "Exit codes": [table(("code", "meaning"), manual_items(manual, "EXIT STATUS"))],
        **{task: [part for command in listed for part in command_section(command, groups)]
           for task, listed in tasks.items()}}
    return page("Commands", "Every command and option. `drover help COMMAND` shows the same in a terminal. OP is an "
                f"operation's number or `last`, and JOB is a job file. {VALUES}", *with_contents(sections))


def with_contents(sections: dict[str, list[str]]) -> Iterator[str]:
    yield "\n".join(f"- {link(title)}" for title in sections)
    for title, paragraphs in sections.items():
        yield f"## {title}"
        yield from paragraphs


# --- keys ---

@dataclass(frozen=True)
class Key:
    path: str
    type: str
    default: str
    meaning: str


def forms_of(schema: Json) -> list[Json]:
    """The alternatives or parts of a schema, or the schema itself."""
    inner = schema.get("anyOf", []) + schema.get("allOf", [])
    return [form for each in inner for form in forms_of(each)] or [schema]


def type_names(schema: Json) -> list[str]:
    if "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        return [link("An entry", "map-keys.md", "entry") if name == "place" else link(f"A {name}", text=name)]
    if "enum" in schema:
        return [f"`{value}`" for value in schema["enum"]]
    types = schema.get("type", [])
    pattern = schema.get("pattern", "")
    unit = next((name for part, name in UNITS.items() if part in pattern), None)
    names = []
    for name in [types] if isinstance(types, str) else types:
        if name == "array":
            item = type_text(schema.get("items", {}))
            names.append(f"list of ({item})" if " or " in item else f"list of {item}" if item else "list")
        elif name == "string" and (words := re.fullmatch(r"\^\(([a-z|]+)\)\$", pattern)):
            names += [f"`{word}`" for word in words[1].split("|")]
        elif "maximum" in schema:
            names.append(f"{TYPES[name]}, {schema.get('minimum', 0)} to {schema['maximum']}")
        else:
            names.append(unit if unit and name != "object" else TYPES[name])
    return names


def type_text(schema: Json) -> str:
    names = list(dict.fromkeys(name for form in forms_of(schema) for name in type_names(form)))
    return " or ".join(filter(None, (", ".join(names[:-1]), *names[-1:])))


def key_of(path: str, schema: Json, is_required: bool) -> Key:
    text = next((form["description"] for form in forms_of(schema) if "description" in form), "")
    default = DEFAULT.search(text)
    return Key(path, type_text(schema), "required" if is_required else escape(default[1]) if default else "",
               escape(DEFAULT.sub("", text)))


def keys_in(schema: Json, tuning: Json | None, prefix: str = "") -> Iterator[Key]:
    """Every key below `schema`. Those of `tuning` are replaced by a link."""
    for name, inner in schema.get("properties", {}).items():
        key = key_of(prefix + name, inner, name in schema.get("required", []))
        if inner == tuning:
            yield Key(key.path, link("Tuning", "job-keys.md", "tuning"), key.default, key.meaning)
            continue
        yield key
        if not key.meaning.startswith("the same as"):
            yield from keys_in(inner, tuning, f"{key.path}.")
    named = schema.get("additionalProperties")
    if isinstance(named, dict):
        if type_text(named) not in ("text", "object"):
            yield key_of(f"{prefix}NAME", named, False)
        yield from keys_in(named, tuning, f"{prefix}NAME.")
    elif "items" in schema:
        yield from keys_in(schema["items"], tuning, f"{prefix[:-1]}[].")


def key_table(keys: Iterable[Key], options: dict[str, str] | None = None) -> str:
    return table(("key", "type", "default", "meaning", "option"), (
        (f"`{key.path}`", key.type, key.default, key.meaning, (options or {}).get(key.path, "")) for key in keys))


def only(schema: Json, names: Iterable[str]) -> Json:
    return schema | {"properties": {name: schema["properties"][name] for name in names}}


def option_of_each_key(options: list[Json]) -> dict[str, str]:
    """An option that names no key is read by its command, and sets the key of its name. --keys-from sets `keys`."""
    by_name = {name.removesuffix("-from").replace("-", "_"): option
               for option in options for name in option["names"] if not option["key"]}
    by_key = {option["key"]: option for option in reversed(options) if option["key"]}
    return {key: f"`{flag(option)}`" for key, option in (by_name | by_key).items()}


def command_of(kind: str, schema: Json, commands: list[Json]) -> Json:
    """A kind without a command of its own is built by the command of its store that sets most of its keys."""
    def fit(command: Json) -> tuple[bool, bool, int]:
        return (command["kind"] == kind, command["name"].split()[0] == kind.split(".")[0],
                len(option_of_each_key(command["options"]).keys() & schema["properties"].keys()))
    return max(commands, key=fit)


def jobs_page(kinds: dict[str, Json], commands: list[Json], tuning: Json) -> str:
    lists = [[{name: inner} for name, inner in schema["properties"].items()] for schema in kinds.values()]
    shared = {name: inner for item in in_most(lists) for name, inner in item.items()}
    options = option_of_each_key(
        [option for command in commands if command["kind"] for option in command["options"]])
    rows, parts = [], []
    for kind, schema in kinds.items():
        keys, command = schema["properties"], command_of(kind, schema, commands)
        summary = keys["kind"]["description"]
        own = [name for name in keys if name != "kind" and keys[name] != shared.get(name)]
        needed = [name for name in shared if name in schema["required"] and name not in own]
        lacking = [name for name in shared if name not in keys]
        short_form = link(f"drover {command['name']}", "commands.md")
        rows.append((link(kind), escape(summary)))
        parts += [f"### {kind}", f"{sentence(summary)} The options are those of {short_form}.",
                  key_table(keys_in(only(schema, own), tuning), option_of_each_key(command["options"])),
                  f"It takes the {link('Shared keys', text='shared keys')}"
                  + f" except {codes(lacking)}" * bool(lacking) + f", and requires {codes(needed)}" * bool(needed)
                  + "."]
    kind_key = Key("kind", "text", "required", f"one of the {link('Kinds', text='kinds')}")
    return page("Job keys", "Every key of a [job file](jobs.md), with the option that sets it. A dot stands for a "
                f"nested key, `[]` for each item of a list, and NAME for a name that you choose. {VALUES}",
                *with_contents({
                    "Kinds": [table(("kind", "purpose"), rows)],
                    "Shared keys": [key_table([kind_key, *keys_in({"properties": shared}, tuning)], options)],
                    "Tuning": ["A job's `tuning` wins over `defaults` in the configuration, which has the same keys.",
                               key_table(keys_in(tuning, None, "tuning."), options)],
                    "Each kind": parts}))


def policies_page(schema: Json, kinds: dict[str, Json]) -> str:
    policy = schema["definitions"]["policy"]
    allowed = policy["properties"]["kind"]["enum"]
    of_jobs = {name for kind in allowed for name in kinds[kind]["properties"]}
    own = [name for name in policy["properties"] if name not in of_jobs]
    return page("Policy keys", f"Every key of a [policy file](../guides/policies.md). {VALUES}", *with_contents({
        "The file": [key_table(keys_in(schema, None))],
        "A policy": [key_table(keys_in(only(policy, own), None))],
        "The job of a policy": [
            "A policy also takes the keys of its job. drover chooses the `kind` from the store and the other keys, "
            "unless you set it.",
            table(("kind", "keys"), (
                (link(kind, "job-keys.md"), codes(sorted(kinds[kind]["properties"].keys() - {"kind"})))
                for kind in allowed))]}))


def map_page(schema: Json, tuning: Json) -> str:
    return page("Map keys", "Every key of the map that tells an [erasure](../guides/erasure.md) where a person is. "
                "A dot stands for a nested key, `[]` for each item of a list, and NAME for a name that you choose.",
                *with_contents({"The file": [key_table(keys_in(schema, tuning))],
                                "An entry": [key_table(keys_in(schema["definitions"]["place"], tuning))]}))


def configuration_page(schema: Json, tuning: Json) -> str:
    keys = list(keys_in(schema, tuning))
    sections: dict[str, list[str]] = {"Top level": [key_table(key for key in keys if "." not in key.path)]}
    for section in keys:
        inner = [key for key in keys if key.path.startswith(f"{section.path}.")]
        if inner and "." not in section.path:
            sections[section.path] = [f"{section.meaning[0].upper()}{section.meaning[1:]}.", key_table(inner)]
    return page("Configuration keys", "Every key of the [configuration](configuration.md). A dot stands for a nested "
                f"key, and NAME for a name that you choose. {VALUES}", *with_contents(sections))


def make_pages(program: str) -> dict[str, str]:
    environment: dict[str, str] = {}  # so that no configuration or daemon of the caller is used

    def ask(*words: str) -> str:
        return subprocess.check_output([program, *words], text=True, env=environment)

    left_out = json.loads(ask("version", "--json"))["left_out"]
    if left_out:
        sys.exit(f"the reference needs a build with all parts, but {program} lacks: {left_out}")
    described = json.loads(ask("help", "all", "--json"))
    job, policies, places, config = (json.loads(ask("schema", name)) for name in ("job", "policies", "map", "config"))
    kinds = {branch["if"]["properties"]["kind"]["const"]: branch["then"] for branch in job["allOf"]}
    tuning = config["properties"]["defaults"]
    return {"commands.md": commands_page(described, ask("manual")),
            "job-keys.md": jobs_page(kinds, described["commands"], tuning),
            "policy-keys.md": policies_page(policies, kinds),
            "map-keys.md": map_page(places, tuning),
            "configuration-keys.md": configuration_page(config, tuning)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="the path of drover")
    parser.add_argument("--check", action="store_true", help="write nothing, and fail if a page is out of date")
    parser.add_argument("--folder", type=Path, default=FOLDER, help="where the pages are")
    args = parser.parse_args()
    pages = {args.folder / name: text for name, text in make_pages(args.program).items()}
    stale = [path for path, text in pages.items() if not path.exists() or path.read_text(encoding="utf-8") != text]
    if args.check and stale:
        sys.exit(f"out of date in {args.folder}: {', '.join(path.name for path in stale)}; "
                 "run `make reference` and commit the result")
    for path in stale:
        path.write_text(pages[path], encoding="utf-8")
        print(f"wrote {path}")


if __name__ == "__main__":
    main()
