#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: idle threads=src/api/serve.c
"""SIGHUP reloads a daemon's tokens and configuration, while its operations go on."""
import concurrent.futures
import contextlib
import json
import pathlib
import signal
import sys
import urllib.request

import paths  # noqa: F401
from harness import DROVER, INPUT, REFUSED, ask, case, run_cases, run_command, same, serving, until
from sql_site import open_site

OLD, NEW = "o" * 20, "n" * 20


class Daemon:
    def __init__(self, site):
        self.folder = pathlib.Path(site.data)
        self.folder.mkdir()
        self.tokens, self.log = self.folder / "tokens", self.folder / "log"
        self.tokens.touch(0o600)
        self.tokens.write_text(f"admin:ann:{OLD}\n")

    @contextlib.contextmanager
    def running(self):
        with self.log.open("w") as log, serving("--data", self.folder, "--tokens", self.tokens, "--no-catalog",
                                                "--log-format", "json", stderr=log) as self.process:
            yield self
        same(self.process.returncode, 0)

    def reload(self, **config):
        (self.folder / "drover.json").write_text(json.dumps(config))
        self.process.send_signal(signal.SIGHUP)

    def wait_for_log(self, **fields):
        until(lambda: any(fields.items() <= json.loads(line).items() for line in self.log.read_text().split("\n")[:-1]))

    def get(self, path, token=OLD):
        return ask(self.process.port, "GET", path, headers={"api-key": token})

    def drover(self, *words, **how):
        return run_command([DROVER, "--server", self.process.url, *words], variables={"DROVER_TOKEN": OLD}, **how)

    def purge(self, store, table, *words, **how):
        self.drover("sql", "purge", "--url", store, "--table", table, "--where", "id > 0", "--allow-all", "--yes",
                    *words, **how)


@case("sqlite")
def a_revoked_token_loses_its_open_stream_even_if_the_configuration_is_wrong(site):
    with Daemon(site).running() as d:
        request = urllib.request.Request(d.process.url + "/events", headers={"api-key": OLD})
        with urllib.request.urlopen(request) as stream:
            d.tokens.write_text(f"admin:ann:{NEW}\n")
            d.reload(unknown=1)
            until(lambda: not stream.readline(), 60)
        same((d.get("/stores")[0], d.get("/stores", NEW)[0]), (401, 200))
        d.tokens.write_text(f"admin:ann:{OLD}\nbroken\n")
        d.reload(unknown=1)
        d.wait_for_log(failed_files=2)
        same((d.get("/stores")[0], d.get("/stores", NEW)[0]), (401, 200))


@case("sqlite")
def a_new_configuration_applies_as_a_whole_and_work_goes_on(site):
    for table in "t", "kept":
        site.fill(table, "id int PRIMARY KEY", "n", rows=100)
    with Daemon(site).running() as d, concurrent.futures.ThreadPoolExecutor() as pool:
        purge = pool.submit(d.purge, site.url, "t", "--rate", "1", "--batch-max", "1")
        until(lambda: len(site.rows("t")) < 100)
        d.reload(stores={"shop": site.url}, protect=["kept"], threads=2, notify={"command": f"touch {d.folder}/told"})
        d.wait_for_log(failed_files=0)
        d.wait_for_log(key="threads")
        d.reload(stores={"other": site.url}, defaults={"rate": "wrong"})
        d.wait_for_log(failed_files=1)
        d.purge("shop", "kept", code=REFUSED)
        d.purge("other", "kept", code=INPUT)
        d.drover("tune", "1", "--rate", "1000")
        purge.result()
        until((d.folder / "told").exists)
        same(site.rows("t"), [])


@case("sqlite")
def policies_are_read_again_for_a_new_store(site):
    d = Daemon(site)
    (d.folder / "drover.json").write_text(json.dumps({"stores": {"other": site.url}}))
    (d.folder / "policies.yaml").write_text(
        'policies: {old: {store: shop, table: t, where: id > 0, schedule: "@weekly"}}')
    with d.running():
        d.wait_for_log(level="error")
        d.reload(stores={"shop": site.url})
        d.wait_for_log(count=1)


sys.exit(run_cases(open_site))
