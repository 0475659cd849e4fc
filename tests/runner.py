# SPDX-License-Identifier: Apache-2.0
"""Runs builds one after another and, beside them, the tests whose builds are done. Nothing is retried."""
import os
import re
import subprocess
import tempfile
import time
from dataclasses import dataclass, field

COUNTS = re.compile(r"^\[  PASSED  \]|(passed|checks), \d+ failed|^crash: \d+ kills")
COMPLAINT = re.compile(r"^FAIL|\[ +(ERROR|LINE) +\]|error:|Sanitizer")
PASSED = re.compile(r"^ok |^\[ +(RUN|OK) +\]")
TAIL_LINES, RECALLED_LINES = 60, 20


def find_reasons(lines):
    """The lines from the first complaint on, or else the last ones, without the cases that passed."""
    lines = [line for line in lines if not PASSED.search(line)]
    first = next((i for i, line in enumerate(lines) if COMPLAINT.search(line)), -RECALLED_LINES)
    return lines[first:][:RECALLED_LINES]


@dataclass(eq=False)
class Task:
    name: str
    command: list
    needs: list = field(default_factory=list)
    is_test: bool = True
    load: float = 1  # how much of a job it counts for
    has_passed: bool | None = None  # None until it has ended
    reasons: list = field(default_factory=list)  # of a failure, repeated at the end of the run

    def start(self):
        self.log = tempfile.TemporaryFile()
        self.begun = time.monotonic()
        self.process = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log)

    def finish(self, status, cpu_seconds):
        code = self.process.returncode = os.waitstatus_to_exitcode(status)
        self.has_passed = code == 0
        with self.log:
            self.log.seek(0)
            lines = self.log.read().decode(errors="replace").splitlines()
        if self.has_passed:
            shown = list(filter(COUNTS.search, lines))[-1:]
        else:
            earlier = list(filter(COMPLAINT.search, lines[:-TAIL_LINES]))
            shown = [f"exit {code}", *earlier[:TAIL_LINES], *lines[-TAIL_LINES:]]
            self.reasons = find_reasons(lines)
        print(f"{'ok  ' if self.has_passed else 'FAIL'} {self.name:34} {time.monotonic() - self.begun:4.0f}s wall "
              f"{cpu_seconds:4.0f}s cpu ", "\n".join(shown), flush=True)


def start_ready(waiting, running, jobs):
    for task in list(waiting):
        broken = [need.name for need in task.needs if need.has_passed is False]
        load = sum(other.load for other in running.values() if other.is_test == task.is_test)
        if broken:
            task.has_passed = False
            print(f"FAIL {task.name}: not run, because '{broken[0]}' failed", flush=True)
            waiting.remove(task)
        elif all(need.has_passed for need in task.needs) and load <= (jobs - 1 if task.is_test else 0):
            task.start()
            running[task.process.pid] = task
            waiting.remove(task)


def run(tasks, jobs):
    """Earlier tasks start first, and each is listed after those it needs. Returns the exit code."""
    waiting, running, begun, cpu_seconds = list(tasks), {}, time.monotonic(), 0
    try:
        start_ready(waiting, running, jobs)
        while running:
            pid, status, usage = os.wait4(-1, 0)
            if pid in running:
                cpu_seconds += usage.ru_utime + usage.ru_stime
                running.pop(pid).finish(status, usage.ru_utime + usage.ru_stime)
                start_ready(waiting, running, jobs)
    finally:
        for task in running.values():
            task.process.terminate()
            try:
                task.process.wait(1)
            except subprocess.TimeoutExpired:
                task.process.kill()
    passed = sum(task.is_test for task in tasks if task.has_passed)
    failed = [task for task in tasks if not task.has_passed]
    for task in failed:
        print(f"FAIL {task.name}", *task.reasons, sep="\n    ")
    print(f"in all: {time.monotonic() - begun:.0f}s wall, {cpu_seconds:.0f}s cpu")
    print(f"{passed} passed, {len(failed)} failed")
    return 0 if passed and not failed else 1
