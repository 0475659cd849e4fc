# SPDX-License-Identifier: Apache-2.0
"""Runs the examples and the command of the manifest with the documented grants. Kubernetes is not involved."""
import os
import re
import signal

import samples
from host import Shell
from harness import same


def prepare(host):
    host.tokens = samples.tokenserver(host)


def grant(host, text):
    host.tokens.db.sql(text)


def run_container(host, manifest):
    same((host.tokens.left(), host.tokens.data_left(), host.tokens.freed()), (0, 0, 10))
    os.environ.update(DROVER_SECRET=samples.SECRET,
                      SYNC_TOKENSERVER__DATABASE_URL="mysql://purger:password@db/tokenserver")
    host.tokens.clear()
    host.tokens.old(range(1, 11))
    shell = Shell(re.search(r"command: \[(.*)\]", manifest)[1].replace(",", ""))
    shell.run_until("the first run", lambda: "purge run ended" in shell.output())
    host.output = shell.stop(signal.SIGTERM, 130)
    same((host.tokens.left(), host.tokens.data_left(), host.tokens.freed()), (0, 0, 10))


def check(host):
    assert host.tokens.neighbours_are_safe()
