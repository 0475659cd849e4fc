# SPDX-License-Identifier: Apache-2.0
"""Finds the commands that drover suggests, and runs them in a shell exactly as they were printed."""
import json
import os
import re
import subprocess

from harness import BUILD, COMMAND_SECONDS_MAX, DROVER, KILLED, Failed, must, run_command, same, start_command

# A word of the shell. The punctuation of the sentence is not a part of it.
WORD = r"""(?:'[^']*'|\\.|[^\s'\\,;.:)]|[,.:](?=\S))+"""
# An option takes the next word unless that is an option too, so a flag must not be followed by prose.
OPTIONS = rf"(?: --[a-z-]+(?: (?!--){WORD})?)*"
QUESTION = re.compile(r"(?:Type (.+?) to go on|\[y/N\]): $")


def suggested(text, command):
    """The last line in the text that begins with `command`, a pattern such as "rollback 1", with its options."""
    lines = re.findall(rf"(?<![\w/])drover {command}(?![\w-]){OPTIONS}", text)
    must(lines, f"drover {command} is not suggested in:\n{text}")
    return lines[-1]


def paste(line, code=0, variables=None, **options):
    """Runs the line in a shell with a terminal, confirms its question, and returns all that it has printed."""
    keyboard, terminal = os.openpty()
    variables = {**(variables or {}), "PATH": f"{BUILD}:{os.environ['PATH']}"}
    printed = b""
    with start_command(["timeout", "--foreground", COMMAND_SECONDS_MAX, "sh", "-c", line], variables=variables,
                       stdin=terminal, stderr=subprocess.STDOUT, **options) as process:
        os.close(terminal)
        while more := os.read(process.stdout.fileno(), 65536):
            printed += more
            if question := QUESTION.search(printed.decode(errors="replace")):
                os.write(keyboard, f"{question[1] or 'y'}\n".encode())
    os.close(keyboard)
    if code is not None and process.returncode != code:
        raise Failed(f"{line}: exit {process.returncode}, not {code}\n{printed.decode()}")
    return printed.decode()


def follow_printed_lines(kind, data, words, read, can_undo=True, variables=None, cwd=None):
    """Takes one operation to its end and back, only by the lines that drover prints.

    `words` start it in the data folder `data`, and read() returns the data that it changes; None if there is none.
    It is killed, paused, resumed and continued, and then undone. The shell's own data folder is another one, so a
    line that lacks an option fails.
    test_printed_commands.py looks for one call of this for each kind."""
    shell = {"variables": {**(variables or {}), "DROVER_DATA": f"{data}.of-the-shell"}, "cwd": cwd}

    def drover(*more, **how):
        run = run_command([DROVER, "--data", data, *more], **shell, **how)
        return run.stdout + run.stderr

    def status():
        return json.loads(run_command([DROVER, "--data", data, "status", "last", "--json"], **shell).stdout)

    before = read and read()
    drover(*words, fault="worker.leased=kill", code=KILLED)
    same(status()["kind"], kind)
    op = status()["id"]
    go_on = suggested(drover("explain", op), f"run {op}")
    drover("pause", op)
    paste(suggested(drover("explain", op), f"resume {op}"), **shell)
    ending = paste(go_on, **shell)
    same(status()["status"], "done")
    must(not read or read() != before, "the operation has changed nothing")
    if not can_undo:
        must(f"drover rollback {op}" not in ending, f"an undo is offered in:\n{ending}")
        return
    paste(suggested(ending, f"rollback {op}"), **shell)
    same((status()["status"], read()), ("rolled back", before))


def follow_printed_undo(data, words, read, variables=None, cwd=None):
    """For an operation that can be undone only before it ends: kills it, and pastes the undo that explain offers."""
    shell = {"variables": {**(variables or {}), "DROVER_DATA": f"{data}.of-the-shell"}, "cwd": cwd}
    before = read()
    run_command([DROVER, "--data", data, *words], KILLED, fault="worker.leased@3=kill", **shell)
    explained = run_command([DROVER, "--data", data, "explain", "last"], **shell).stdout
    paste(suggested(explained, r"rollback \d+"), **shell)
    status = json.loads(run_command([DROVER, "--data", data, "status", "last", "--json"], **shell).stdout)
    same((status["status"], read()), ("rolled back", before))
