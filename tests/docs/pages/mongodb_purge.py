# SPDX-License-Identifier: Apache-2.0
"""Old events are purged and restored; then one customer's go, and then the old debug events."""
import json

import servers
from harness import same


def prepare(host):
    host.mongodb = servers.mongodb(host, "router")
    if not host.mongodb:
        return
    events = [{"createdAt": {"$date": {"$numberLong": str(ms)}}, "accountId": account, "level": level}
              for ms in (1500000000000, 4000000000000) for account in (7, 42) for level in ("debug", "error")]
    host.mongodb("run", "app", json.dumps({"insert": "events", "documents": events}),
                 '{"createIndexes": "events", "indexes": [{"key": {"createdAt": 1}, "name": "age"}]}')


def check(host):
    if host.mongodb:
        same((host.statuses(), host.mongodb("left", "app")), (["rolled back", "done", "done"], "3"))
