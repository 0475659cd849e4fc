# SPDX-License-Identifier: Apache-2.0
"""The tenant is emptied, restored and emptied again."""
import samples
from harness import same


def prepare(host):
    host.mongodb = samples.acme(host)


def check(host):
    if not host.mongodb:
        return
    same((host.statuses(), host.mongodb("left", "acme")), (["rolled back", "done"], "0"))
    assert "completed 200/200" in host.mongodb("status", "alcatraz", "acme")
