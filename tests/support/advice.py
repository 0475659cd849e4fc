# SPDX-License-Identifier: Apache-2.0
"""Provokes a refusal, does what it says, and checks that this leads on. Also reads the refusals in the sources.

A suite is a table of Advice. tests/e2e/cli/test_advice.py checks that these tables leave out no refusal."""
import dataclasses
import functools
import json
import re
import shlex

from harness import DROVER, SUPPORT, attempt, must, run_command

SOURCES = SUPPORT.parents[1] / "src"
TOKEN = re.compile(r"""/\*.*?\*/|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])'|\w+|\S""", re.S)
OPTION = r"(?<![\w-])--[a-z][a-z_-]*[a-z]"
REFUSING = re.compile(r"DR_REFUSE_WITHOUT|DR_REFUSED|DR_UNSUPPORTED")
ATTEMPTS_MAX, FRAGMENT_BYTES_MIN = 6, 16
LEAVE_OUT, AS_PRINTED = object(), object()


@dataclasses.dataclass
class Advice:
    """`command` is refused by a message in `source`, which names `name`: a key, or an option with its dashes.

    `value` is what the option gets: None for a flag, a text, LEAVE_OUT, or AS_PRINTED for the word that follows it in
    the message. `also` has words that the advice implies, and `without` options that it replaces."""
    source: str
    name: str
    command: str
    value: object = None
    also: str = ""
    without: str = ""


# --- what the sources say ---

@functools.cache
def tokens_of(path):
    return [token for token in TOKEN.findall(path.read_text()) if not token.startswith("/*")]


def texts_of(tokens):
    """The string literals as a message shows them, with cited keys in double quotes."""
    return [re.sub("[‹›]", '"', text) for text in literals_of(tokens)]


def literals_of(tokens):
    """The string literals, with neighbours joined as the compiler does."""
    texts, is_joined = [], False
    for token in tokens:
        is_text = token.startswith('"')
        if is_text or token.startswith("PRI"):
            piece = token[1:-1].replace('\\"', '"') if is_text else "d"
            texts.append((texts.pop() if is_joined else "") + piece)
        is_joined = is_text or token.startswith("PRI")
    return texts


def names_in(text):
    return set(re.findall(OPTION, text)) | set(re.findall(r'"([a-z_.]+)"', text)) & job_keys()


def refusals_of(path):
    """The texts of each call that refuses."""
    tokens = tokens_of(path)
    for at, token in enumerate(tokens):
        if token in ("dr_fail", "dr_fail_from", "dr_sql_fail", "DR_REFUSE_WITHOUT"):
            end, depth = at + 2, 1
            while depth > 0:
                depth += {"(": 1, ")": -1}.get(tokens[end], 0)
                end += 1
            if any(map(REFUSING.fullmatch, tokens[at:end])):
                yield " ".join(texts_of(tokens[at:end]))


# --- what the program says ---

@functools.cache
def commands():
    """{command: {option: its description}}"""
    described = json.loads(run_command([DROVER, "help", "all", "--json"]).stdout)
    return {command["name"]: {f"--{name}": one for one in command["options"] + described["options"]
                              for name in one["names"]} for command in described["commands"]}


@functools.cache
def keys_of_kinds():
    schema = json.loads(run_command([DROVER, "schema", "job"]).stdout)
    return {branch["if"]["properties"]["kind"]["const"]: set(branch["then"]["properties"])
            for branch in schema["allOf"]}


@functools.cache
def job_keys():
    of_options = {one["key"] for options in commands().values() for one in options.values() if one["key"]}
    return of_options.union(*keys_of_kinds().values())


def command_of(words):
    return next(name for name in (" ".join(words[:2]), words[0]) if name in commands())


def option_of(command, name):
    if name.startswith("--"):
        return name
    options = commands()[command]
    setters = [option for option, one in options.items() if one["key"] in (name, f"tuning.{name}")]
    alike = "--" + name.replace("_", "-")
    return alike if alike in options and alike not in setters or not setters else setters[0]


# --- following ---

def error_of(run):
    return json.loads(run.stderr.splitlines()[-1])["error"]


def check_source(advice, said):
    """The refusal comes from the file that the row claims. Its wording is taken from there."""
    texts = texts_of(tokens_of(SOURCES / advice.source))
    fragments = (piece for text in texts for piece in re.split(r'%[.*\d]*[a-z]+|"[^"]*"(?:: \S+)?', text))
    is_from_there = any(len(one) >= FRAGMENT_BYTES_MIN and one.removeprefix("drover ") in said for one in fragments)
    must(is_from_there, f"this is not a refusal of {advice.source}:\n{said}")


def check_names(words, message):
    """A message names only options that were typed, that the command has, or that one has which it spells out."""
    command = command_of(words)
    spelt_out = [name for name in commands() if f"drover {name}" in message]
    known = {option for name in (command, *spelt_out) for option in commands()[name]}
    must(set(re.findall(OPTION, message)) <= known | set(words), f"drover {command} lacks an option in: {message}")
    must(not re.search(r'"\w+": true', message), f"a key was not turned into an option in: {message}")


def leave_out(command, words, option):
    at = words.index(option)
    has_value = commands()[command].get(option, {}).get("placeholder")
    return words[:at] + words[at + 1 + bool(has_value):]


def apply(advice, words, said):
    command = command_of(words)
    option = option_of(command, advice.name)
    key = advice.name.lstrip("-")
    must(re.search(rf'{option}(?![\w-])|"{key}"', said), f"{option} is not named in:\n{said}")
    for old in (option, *advice.without.split()):
        words = leave_out(command, words, old) if old in words else words
    value = re.search(rf"{option} ([\w.=]*\w)", said)[1] if advice.value is AS_PRINTED else advice.value
    given = [] if value is LEAVE_OUT else [option] if value is None else [option, value]
    return words + given + shlex.split(advice.also)


def follow_consents(run, words, seen):
    """Adds the options that each refusal offers, until the plan is made. No refusal may come back."""
    command = command_of(words)
    for _ in range(ATTEMPTS_MAX):
        result = run(words)
        if result.returncode == 0:
            return
        error = error_of(result)
        must(error["message"] not in seen, f"the advice leads back to: {error['message']}")
        seen.append(error["message"])
        check_names(words, error["message"])
        keys = [refusal["key"] for refusal in error.get("refusals", []) if refusal["key"]]
        must(keys, f"{shlex.join(words)} ends at: {error['message']}")
        words = words + [option_of(command, key) for key in keys]
    must(False, f"no end after {seen}")


def provoke(run, words):
    """Returns all that the refusal says, and its first message."""
    refused = run(words)
    must(refused.returncode != 0, f"{shlex.join(words)} is not refused")
    message = error_of(refused)["message"]
    check_names(words, message)
    return "\n".join(refused.stderr.splitlines()[:-1]), message


def follow(run, advice, **fields):
    """`run(words)` makes a dry run with --json, and returns the process. `fields` fill in $NAME in the command."""
    words = fill_in(shlex.split(advice.command), fields)
    said, message = provoke(run, words)
    check_source(advice, said)
    follow_consents(run, fill_in(apply(advice, words, said), fields), [message])


def follow_to_command(run, command, other, **fields):
    """The refusal of `command` must name the command that `other` begins with."""
    said, message = provoke(run, fill_in(shlex.split(command), fields))
    words = fill_in(shlex.split(other), fields)
    must(f"drover {command_of(words)}" in said, f"{command_of(words)} is not named in:\n{said}")
    follow_consents(run, words, [message])


def fill_in(words, fields):
    return [re.sub(r"^\$([A-Z]+)", lambda found: str(fields[found[1]]), word) for word in words]


def follow_all(store, run, table, **fields):
    """Counts each row as a case."""
    for advice in table:
        attempt(f"{store} {advice.name} after {advice.command}", lambda: follow(run, advice, **fields))


def dry_runs(data, **variables):
    """A `run` for follow()."""
    return lambda words: run_command([DROVER, *words, "--data", data, "--dry-run", "--json"], code=None,
                                     variables=variables)
