# SPDX-License-Identifier: Apache-2.0
"""The drafts of the sample shop."""
import samples
from host import same


def prepare(host):
    host.db = samples.shop(host)


def add_suppliers(host):
    host.db.sql("CREATE TABLE suppliers (id int PRIMARY KEY, phone text);")


def check(host):
    same(host.db.number("SELECT count(*) FROM sessions"), 100)
