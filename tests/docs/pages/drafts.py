# SPDX-License-Identifier: Apache-2.0
"""The drafts of the sample shop."""
import re

import samples
from harness import same


def prepare(host):
    host.db = samples.shop(host)


def decide_reviews(host):
    draft = re.sub(r" +review: >-\n( {10}.*\n)+", "", host.run("cat map.yaml"))
    host.write("map.yaml", draft.replace("mentions: [user_id]", "owners: [user_id]") +
               "  notes: {store: db, table: crm.notes, find: {owner_id: users.id}, when: {owner_type: User}}\n")


def add_suppliers(host):
    host.db.sql("CREATE TABLE suppliers (id int PRIMARY KEY, phone text);")


def check(host):
    same(host.db.number("SELECT count(*) FROM sessions"), 100)
