# SPDX-License-Identifier: Apache-2.0
"""Old events are purged and restored; then one customer's go, and the old debug events. Last, acme is emptied."""
import json

import samples
from harness import same


def prepare(host):
    host.mongodb = samples.acme(host)
    if not host.mongodb:
        return
    events = [{"createdAt": {"$date": {"$numberLong": str(ms)}}, "accountId": account, "level": level}
              for ms in (1500000000000, 4000000000000) for account in (7, 42) for level in ("debug", "error")]
    host.mongodb("run", "app", json.dumps({"insert": "events", "documents": events}),
                 '{"createIndexes": "events", "indexes": [{"key": {"createdAt": 1}, "name": "age"}]}')


def check(host):
    if not host.mongodb:
        return
    same(host.statuses(), ["rolled back", "done", "done", "done"])
    same([host.mongodb("left", database) for database in ("app", "acme")], ["3", "0"])
    assert "completed 200/200" in host.mongodb("status", "alcatraz", "acme")
