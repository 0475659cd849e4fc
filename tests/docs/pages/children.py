# SPDX-License-Identifier: Apache-2.0
"""The shop loses user 42, the ten users of account 42, and the rows of the schema acme."""
import samples
from harness import same


def prepare(host):
    host.db = samples.shop(host)


def check(host):
    tables = ("users", "items", "events", "reviews", "acme.visits")
    same([host.db.number(f"SELECT count(*) FROM {table}") for table in tables], [89, 89, 99, 100, 0])
