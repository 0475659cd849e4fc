# SPDX-License-Identifier: Apache-2.0
"""Both examples are rolled back, so every key is as it was."""
import servers
from harness import same


def prepare(host):
    host.redis = servers.redis(host, "cache")
    host.redis("MSET session:1 a session:admin b cart:1 c")


def check(host):
    same((host.statuses(), host.redis("DBSIZE"), host.redis("TTL cart:1")), (["rolled back"] * 2, ["3"], ["-1"]))
