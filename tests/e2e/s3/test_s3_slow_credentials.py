#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: idle
"""A credential_process may take longer than a request or a lease lasts, and Ctrl-C still ends drover meanwhile."""
import contextlib
import json
import os
import pathlib
import signal
import sys

import paths  # noqa: F401
from harness import DROVER, PATIENCE_S, case, run_cases, run_drover, running, same, skip_suite_if, until
from s3_client import s3_server, why_no_bucket
from sql_site import Site

LONGER_THAN_A_REQUEST_S = 12  # and than a lease
INTERRUPTED = 130
PURGE = "sql", "purge", "--table", "t", "--where", "id > 0", "--allow-all", "--yes"


def has_ended(pid):
    try:
        return not pathlib.Path(f"/proc/{pid}/cmdline").read_text()
    except OSError:
        return True


class Archiving(Site):
    """Its credentials expire at once, so that they are renewed during a run."""

    def __init__(self, kind, folder):
        super().__init__(kind, f"{folder}/{kind}")
        self.stack = contextlib.ExitStack()
        self.aws = self.stack.enter_context(s3_server(f"{folder}/s3"))

    def close(self):
        self.stack.close()

    def reset(self):
        self.home = pathlib.Path(self.folder + "-home")
        self.home.mkdir()
        self.log, self.pid = self.home / "log", self.home / "pid"
        keys = {"Version": 1, "AccessKeyId": self.aws["AWS_ACCESS_KEY_ID"], "Expiration": "2020-01-01T00:00:00Z",
                "SecretAccessKey": self.aws["AWS_SECRET_ACCESS_KEY"]}
        (self.home / "keys").write_text(json.dumps(keys))
        (self.home / "config").write_text(f"[default]\ncredential_process = cd {self.home} && . ./first && cat keys\n")
        self.first("true")
        self.variables = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")} | {
            "AWS_ENDPOINT_URL": self.aws["AWS_ENDPOINT_URL"], "AWS_CONFIG_FILE": str(self.home / "config"),
            "AWS_SHARED_CREDENTIALS_FILE": str(self.home / "none"), "AWS_EC2_METADATA_DISABLED": "true",
            "DROVER_ARCHIVE": f"s3://drover/{os.urandom(4).hex()}", "DROVER_KEY_FILE": "none"}
        self.fill("t", "id int PRIMARY KEY", "n", rows=100)

    def first(self, line):
        """What the process does before it prints the keys."""
        (self.home / "next").write_text(line + "\n")
        (self.home / "next").rename(self.home / "first")

    def run(self, *words, **how):
        return run_drover(self.data, *words, env=self.variables, **how)

    @contextlib.contextmanager
    def purging(self):
        command = DROVER, "--data", self.data, *PURGE, "--url", self.url, "--rate", "20", "--batch-max", "5"
        with self.log.open("w") as log, running(*command, env=self.variables, stdout=log, stderr=log) as process:
            yield process

    def await_progress(self):
        until(lambda: len(self.rows("t")) < 100)

    def interrupt(self, process):
        until(lambda: self.pid.exists() and self.pid.read_text())
        process.send_signal(signal.SIGINT)
        code = process.wait(PATIENCE_S)
        until(lambda: has_ended(self.pid.read_text().strip()), what="the end of the process")
        return code


HANG = "echo $$ >pid; sleep 600"


@case("sqlite")
def a_slow_process_costs_no_lease(site):
    with site.purging() as process:
        site.await_progress()
        site.first(f"if mkdir slept; then sleep {LONGER_THAN_A_REQUEST_S} && touch woke; fi")
        same(process.wait(PATIENCE_S), 0, site.log.read_text())
    assert (site.home / "woke").exists()
    assert "lease lost" not in site.log.read_text() and " in_ms=" not in site.log.read_text(), site.log.read_text()
    site.run("rollback", "1", "--yes")
    same(len(site.rows("t")), 100)


@case("sqlite")
def an_interrupted_plan_ends_the_process(site):
    site.first(HANG)
    with site.purging() as process:
        same(site.interrupt(process), INTERRUPTED)


@case("sqlite")
def an_interrupted_run_ends_the_process_and_goes_on_later(site):
    with site.purging() as process:
        site.await_progress()
        site.first(HANG)
        site.interrupt(process)
    site.first("true")
    assert json.loads(site.run("status", "1", "--json").stdout)["status"] != "blocked", site.log.read_text()
    site.run("run", "1", "--yes")
    same(site.rows("t"), [])
    site.run("rollback", "1", "--yes")
    same(len(site.rows("t")), 100)


@case("sqlite")
def a_failing_process_gives_its_reason(site):
    site.first("cat keys; cat keys >&2; echo the_session_has_expired >&2; exit 1")
    said = site.run(*PURGE, "--url", site.url, code=None).stderr
    assert "the_session_has_expired" in said and site.aws["AWS_SECRET_ACCESS_KEY"] not in said, said
    site.first("kill -TTIN $$")  # what reading from the terminal does to it
    assert "terminal" in site.run(*PURGE, "--url", site.url, code=None).stderr


skip_suite_if(why_no_bucket(), "slow credentials")
sys.exit(run_cases(Archiving))
