# SPDX-License-Identifier: Apache-2.0
"""A held order keeps its user, while the other deleted users go."""
import samples
from harness import same


def prepare(host):
    host.db = samples.shop(host)


def check(host):
    same(host.db.number("SELECT sum(id) FROM users WHERE id < 10"), 2)
    same(host.db.number("SELECT count(*) FROM items WHERE id < 10"), 1)
