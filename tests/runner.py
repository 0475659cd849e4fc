# SPDX-License-Identifier: Apache-2.0
"""Runs builds one after another and, beside them, the tests whose builds are done. Nothing is retried.

A test names each thing that it leaves out on a line "SKIP what: why". Every such line counts as a skip, and a test
that passed no case does not count as passed. A sanitizer's report fails the test, whichever process made it."""
import os
import re
import subprocess
import tempfile
import time
from dataclasses import dataclass, field

import times
from sanitizers import Reports

COUNTS = re.compile(r"(?:^| )(\d+) passed, \d+ failed(?:, (\d+) skipped)?")
CMOCKA_COUNT = re.compile(r"^\[  (PASSED |SKIPPED) \] (\d+) test")
COMPLAINT = re.compile(r"^(crash: )?FAIL|^ERROR: |\[ +(ERROR|LINE) +\]|error:|Sanitizer")
PASSED = re.compile(r"^ok |^\[ +(RUN|OK) +\]")
TAIL_LINES, RECALLED_LINES = 60, 20


def find_reasons(lines):
    """The lines from the first complaint on, or else the last ones, without the cases that passed."""
    lines = [line for line in lines if not PASSED.search(line)]
    first = next((i for i, line in enumerate(lines) if COMPLAINT.search(line)), -RECALLED_LINES)
    return lines[first:][:RECALLED_LINES]


def count_cases(lines):
    """Returns the cases that passed and were skipped, by the test's own counts. None when it printed no counts."""
    closing = [found for line in lines if (found := COUNTS.search(line))]
    if closing:
        return int(closing[-1][1]), int(closing[-1][2] or 0)
    groups = [found for line in lines if (found := CMOCKA_COUNT.match(line))]
    if groups:
        return tuple(sum(int(found[2]) for found in groups if found[1] == kind) for kind in ("PASSED ", "SKIPPED"))
    return None


@dataclass(eq=False)
class Task:
    name: str
    command: list
    needs: list = field(default_factory=list)
    is_test: bool = True
    load: float = 1  # how much of a job it counts for
    outcome: str | None = None  # "ok", "skip" or "FAIL", once it has ended
    skips: list = field(default_factory=list)  # what it left out, and why
    reasons: list = field(default_factory=list)  # of a failure, repeated at the end of the run
    measured: tuple = ()  # seconds on the clock and of the processor, once it has run
    cases: int = 0  # that passed

    def start(self):
        self.log = tempfile.TemporaryFile()
        self.begun = time.monotonic()
        self.reports = Reports()
        self.process = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log,
                                        env={**os.environ, **self.reports.environment})

    def judge(self, lines):
        """Sets the outcome of a test that exited with 0, and returns what to show of it."""
        counts = count_cases(lines)
        if counts in (None, (0, 0)):
            self.outcome, self.reasons = "FAIL", ["it counted no case; a test ends with 'N passed, N failed'"]
            return self.reasons[0]
        self.cases, skipped = counts
        self.outcome = "ok" if self.cases else "skip"
        self.skips = list(dict.fromkeys(line[5:] for line in lines if line.startswith("SKIP ")))
        if skipped and not self.skips:
            self.skips = [f"{skipped} of its cases"]
        return f"{self.cases} cases" + (f", {skipped} skipped" if skipped else "")

    def finish(self, status, cpu_seconds):
        code = self.process.returncode = os.waitstatus_to_exitcode(status)
        with self.log:
            self.log.seek(0)
            lines = self.log.read().decode(errors="replace").splitlines()
        if reports := self.reports.collect():
            self.outcome, self.reasons = "FAIL", [f"{len(reports)} reports of a sanitizer in {self.reports.folder}",
                                                  *reports[0].splitlines()[:RECALLED_LINES]]
            shown = "\n".join([*self.reasons, f"exit {code}", *find_reasons(lines)])
        elif code != 0:
            earlier = list(filter(COMPLAINT.search, lines[:-TAIL_LINES]))
            shown = "\n".join([f"exit {code}", *earlier[:TAIL_LINES], *lines[-TAIL_LINES:]])
            self.outcome, self.reasons = "FAIL", find_reasons(lines)
        elif self.is_test:
            shown = self.judge(lines)
        else:
            self.outcome, shown = "ok", ""
        self.measured = time.monotonic() - self.begun, cpu_seconds
        print("{:4} {:56} {:4.0f}s wall {:4.0f}s cpu ".format(self.outcome, self.name, *self.measured), shown,
              flush=True)


def start_ready(waiting, running, jobs):
    for task in list(waiting):
        broken = [need.name for need in task.needs if need.outcome == "FAIL"]
        load = sum(other.load for other in running.values() if other.is_test == task.is_test)
        if broken:
            task.outcome = "FAIL"
            print(f"FAIL {task.name}: not run, because '{broken[0]}' failed", flush=True)
            waiting.remove(task)
        elif all(need.outcome == "ok" for need in task.needs) and load <= (jobs - 1 if task.is_test else 0):
            task.start()
            running[task.process.pid] = task
            waiting.remove(task)


def run(tasks, jobs, record=None):
    """Earlier tasks start first, and each is listed after those it needs. `record` is the file that keeps each task's
    time and outcome, also after an interrupt. Returns the exit code."""
    waiting, running, begun, cpu_seconds = list(tasks), {}, time.monotonic(), 0
    try:
        if record:
            times.keep(tasks, record)  # as "unrun", in case this process is killed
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
        if record:
            times.keep(tasks, record)
    passed = sum(task.is_test for task in tasks if task.outcome == "ok")
    failed = [task for task in tasks if task.outcome not in ("ok", "skip")]
    skips = [f"SKIP {task.name}: {what}" for task in tasks for what in task.skips]
    for line in skips:
        print(line)
    for task in failed:
        print(f"FAIL {task.name}", *task.reasons, sep="\n    ")
    print(f"in all: {sum(task.cases for task in tasks)} cases, {time.monotonic() - begun:.0f}s wall, "
          f"{cpu_seconds:.0f}s cpu" + (f"; each test's time is in {record}" if record else ""))
    if failed and record:
        print("to run only what failed, repeat the command with FAILED=1 in front")
    print(f"{passed} passed, {len(failed)} failed, {len(skips)} skipped")
    return 0 if (passed or skips) and not failed else 1
