#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Beside an application, the plan, the progress line, status and explain say that drover yields."""
import contextlib
import json
import pathlib
import re
import subprocess
import sys
import threading

import paths  # noqa: F401
from harness import DROVER, case, run_cases, running, until
from sql_site import open_site


@contextlib.contextmanager
def application(site):
    """Commits 300 times a second."""
    site.fill("visits", "n int", "0", rows=1)
    is_over = threading.Event()
    with subprocess.Popen(site.shell, env=site.env, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True,
                          bufsize=1) as session:
        def work():
            while not is_over.wait(0.003):
                session.stdin.write("UPDATE visits SET n = n + 1;\n")
        thread = threading.Thread(target=work)
        thread.start()
        try:
            until(lambda: site.rows("visits") != ["0"])
            yield
        finally:
            is_over.set()
            thread.join()


@case("postgres")
def the_plan_expects_the_pace(site):
    def times(*options):
        said = site.drover(*site.job("t", "id > 1"), "--dry-run", *options)
        line, = (line for line in said.splitlines() if line.startswith("time:"))
        return line

    site.fill("t", "id int PRIMARY KEY", "n", rows=30000)
    idle = times()
    assert "yielding" not in idle and "roughly" in times("--sleep-ratio", "9")
    with application(site):
        usual = until(lambda: "--max-delay 10ms" in (line := times()) and line)
        faster = until(lambda: "larger --max-delay" in (line := times("--max-delay", "100ms")) and line)
        assert not usual.startswith(idle) and faster.startswith(idle), (idle, usual, faster)
        assert times("--target-ms", "100") == idle
        assert "yielding" not in times("--rate", "100")


@case("postgres")
def a_run_and_its_parent_say_that_they_yield(site):
    def status(number):
        return json.loads(site.drover("--json", "status", number))

    site.fill("t", "id int PRIMARY KEY", "n", rows=30000)
    script, log = pathlib.Path(f"{site.data}.sql"), pathlib.Path(f"{site.data}.log")
    script.write_text("DELETE FROM t WHERE id > 10; DELETE FROM t WHERE id = 1;")
    with log.open("w") as output, running(DROVER, "--data", site.data, "sql", "run", "--file", script, "--url",
                                          site.url, "--yes", "--rate", "200", stderr=output) as run:
        with application(site):
            until(lambda: "  yielding\n" in log.read_text() or run.poll() is not None)
            assert re.search("drover tune 1 .*--max-delay", log.read_text()), log.read_text()
            for number in "12":
                assert status(number)["yielding"] and not status(number)["waiting"] and not status(number)["cause"]
                for command in ("status", "explain"):
                    assert re.search(f"drover tune {number} .*--max-delay", site.drover(command, number))
            site.drover("tune", "1", "--max-delay", "100ms")
            until(lambda: status("1")["yielding"] == "--max-delay 200ms")
        until(lambda: status("1")["yielding"] is None, pause=1)
        assert status("2")["status"] == "running"


sys.exit(run_cases(open_site))
