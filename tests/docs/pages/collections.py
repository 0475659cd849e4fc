# SPDX-License-Identifier: Apache-2.0
"""The page starts its own daemons. One of them keeps its points in PostgreSQL."""
import json
import os

import servers
from harness import same


def prepare(host):
    host.db = servers.postgres(host, "db")
    os.environ["DB_PASSWORD"] = "secret"


def check(host):
    same(host.request("POST", "/collections/books/points/count", {})["result"]["count"], 1)
    same(host.request("GET", "/collections/books/cluster")["result"]["shard_count"], 6)
    cluster = json.loads(host.run('curl -H "api-key: $(cat admin.token)" http://10.0.0.1:8350/cluster'))
    same(set(cluster["result"]["peers"]), {"1", "2"})
    same(host.db.number("SELECT count(*) FROM drover_points_owner"), 1)
