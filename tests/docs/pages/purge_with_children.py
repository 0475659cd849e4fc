# SPDX-License-Identifier: Apache-2.0
"""The shop loses user 42 and the ten users of account 42."""
import samples
from harness import same


def prepare(host):
    host.db = samples.shop(host)


def check(host):
    same([host.db.number(f"SELECT count(*) FROM {table}") for table in ("users", "items", "events", "reviews")],
         [89, 89, 99, 100])
