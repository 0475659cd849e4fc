# SPDX-License-Identifier: Apache-2.0
"""An empty PostgreSQL database. Each block has a shell of its own, so the variable is set here."""
import os

import servers
from harness import same


def prepare(host):
    host.db = servers.postgres(host, "db")
    os.environ["DB"] = "postgres://app@db/shop"


def check(host):
    same(host.statuses()[0], "rolled back")
