# SPDX-License-Identifier: Apache-2.0
"""A tenant's users are purged and restored, and the old logs go. Then some logs are held, and one user is erased."""
import time

import servers
from harness import UNHEALTHY, same

OLD_MS, NEW_MS = 1_500_000_000_000, int(time.time()) * 1000
FIELDS = {"tenant": {"type": "integer"}, "email": {"type": "keyword"}, "@timestamp": {"type": "date"}}
USERS = {"ann": {"tenant": 42, "email": "ann@example.com"}, "bob": {"tenant": 42, "email": "bob@example.com"},
         "eve": {"tenant": 7, "email": "eve@example.com"}}
INDICES = {"users": USERS,
           "logs-1": {"a": {"tenant": 7, "@timestamp": OLD_MS}, "b": {"tenant": 42, "@timestamp": OLD_MS}},
           "logs-2": {"c": {"tenant": 42, "@timestamp": OLD_MS}, "d": {"tenant": 7, "@timestamp": NEW_MS},
                      "e": {"tenant": 42, "@timestamp": NEW_MS}}}


def prepare(host):
    host.search = servers.opensearch(host, "search")
    if not host.search:
        return
    for index, sources in INDICES.items():
        host.search.call("PUT", f"/{index}", {"mappings": {"properties": FIELDS}})
        host.search.bulk(line for name, source in sources.items()
                         for line in ({"index": {"_index": index, "_id": name}}, source))


def documents(host, index):
    host.search.call("POST", f"/{index}/_refresh")
    return {hit["_id"]: hit["_source"] for hit in host.search.call("GET", f"/{index}/_search")["hits"]["hits"]}


def erase_ann(host, text):
    same(documents(host, "users"), USERS)
    host.write("map.yaml", text)
    host.run("drover subject erase --map map.yaml email=ann@example.com --yes", UNHEALTHY)  # it has no review
    same(set(documents(host, "users")), {"bob", "eve"})


def check(host):
    if not host.search:
        return
    same(host.statuses()[:2], ["rolled back", "done"])
    same(host.json("report 1")["put_back"], 2)
    same((set(host.search.call("GET", "/logs-*")), set(documents(host, "logs-*"))), ({"logs-2"}, {"d", "e"}))
    host.run("drover opensearch purge --url opensearch://search:9200 --index 'logs-*' --yes --allow-all"
             """ --query '{"match_all": {}}'""")
    same(set(documents(host, "logs-*")), {"d"})  # the hold keeps it
