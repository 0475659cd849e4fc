# SPDX-License-Identifier: Apache-2.0
"""A purge and its rollback, through a daemon."""
import samples
from harness import same

prepare = samples.app_db


def check(host):
    same(host.statuses(), ["rolled back"])
    same(samples.sessions_left(host), 2000)
    same(host.run("jq .operation purge.json").strip(), "1")
