# SPDX-License-Identifier: Apache-2.0
"""Runs a job of each kind, and checks that the schema describes every key. test_json_schemas.py compares the keys."""
import json
import re
import shlex

import samples
import schemas
from page import code_in
from harness import same

SHOP, ROUTER, QDRANT = "postgres://app@db/shop", "mongodb://router:27017", "http://qdrant:6333"
# These run in this order, after the page's examples.
JOBS = {
    "purge": {"store": "sqlite:app.db", "database": "main", "collection": "sessions",
              "filter": {"id": {"gt": 100, "le": 200}}},
    "archive.restore": {"operation": 1, "filter": {"id": {"lt": 100}}, "into": "sessions_back"},
    "tenant.drop": {"store": SHOP, "database": "acme", "collections": ["visits"]},
    "sql.mask": {"store": SHOP, "table": "reviews", "keys": [7], "mask": {"user_id": None}},
    "redis.purge": {"store": "redis://stats", "match": ["session:*"], "no_ttl": True},
    "redis.expire": {"store": "redis://stats", "match": ["cart:*"], "expire": "7d"},
    "redis.purge-stats": {"store": "redis://stats:6379/0", "services": ["1006"], "applications": ["a60", "a61"],
                          "metrics": ["255"], "from": "2019-01-01", "to": "2019-01-31"},
    "mongodb.drop": {"store": ROUTER, "database": "acme", "collections": ["orders"],
                     "filter": {"customer": {"$lt": 100}}},
    "mongodb.purge": {"store": ROUTER, "database": "acme", "tenant_field": "customer", "tenant": 142},
    "qdrant.purge": {"store": QDRANT, "collection": "articles",
                     "filter": {"must": [{"key": "year", "range": {"lt": 2021}}]}},
    "qdrant.reshard": {"store": QDRANT, "collection": "articles", "shard_number": 4, "writes_stopped": True,
                       "hold_s": 0},
    "qdrant.promote": {"collection": "articles", "storage": ["qdrant1", "qdrant2", "qdrant3"]},
    "s3.purge": {"store": "s3://uploads", "prefixes": ["users/4"], "keys": ["avatars/4.png"]},
    "table.create": {"table": "carts", "columns": "id INTEGER PRIMARY KEY, owner TEXT", "shards": 4, "rf": 2,
                     "nodes": [{"url": "sqlite:a.db", "name": "a"}, {"url": "sqlite:b.db", "name": "b"}]},
    "table.rebalance": {"table": "carts", "add": [{"url": "sqlite:c.db", "name": "c"}], "remove": ["a"], "hold_s": 0},
    "table.reshard": {"table": "carts", "shards": 6, "hold_s": 0},
    "table.exec": {"table": "carts", "do": "ALTER TABLE {shard} ADD COLUMN total INT",
                   "undo": "ALTER TABLE {shard} DROP COLUMN total"},
    "table.drop": {"table": "carts", "hold_s": 0}}
# For test_json_schemas.py: a job of each kind that has no example on the page.
WITHOUT_EXAMPLE = {**JOBS, "table.hold": {"table": "t", "hold_s": 0}, "table.adopt": {"table": "t"},
                   "table.distribute": {"table": "t", "url": "mysql://a/b", "nodes": ["mysql://c/d"], "shards": 2},
                   "mongodb.mask": {"store": "mongodb://a", "database": "d", "tenant_field": "t", "tenant": 1,
                                    "mask": {"name": None}},
                   "sql.update": {"store": SHOP, "table": "t", "where": "id = 1", "set": ["n = 1"]},
                   "sql.run": {"store": SHOP, "sql": "DELETE FROM t WHERE id = 1"},
                   "subject.erase": {"people_count": 1},
                   **{f"{name}.purge": {"store": f"{name}://a", "index": "i", "query": {"term": {"tenant": 1}}}
                      for name in ("opensearch", "elasticsearch")},
                   "table.undistribute": {"table": "t"},
                   **{f"table.node-{verb}": {"node": "n"} for verb in ("down", "up", "failover")}}
# The purge of a family shares its parser with sql.purge, and then refuses these.
REFUSED = {"sql.purge-family": {"mode", "key", "drop_partitions", "allow_no_key", "hold_days", "hold_until",
                                "dest", "dest_table", "dest_database"}}


def prepare(host):
    samples.app_db(host)
    host.db, host.redis, host.mongodb = samples.shop(host), samples.stats(host), samples.acme(host)
    host.qdrant = samples.articles(host)
    samples.stopped_peers(host)
    samples.uploads(host)
    host.redis("MSET session:1 a cart:1 b")
    host.run("touch a.db b.db c.db")


def run_jobs(host):
    for kind, keys in JOBS.items():
        text = json.dumps({"kind": kind, **keys})
        if not any(re.search(pattern, text) for pattern in host.missing):
            host.write("next.json", text)
            same((kind, host.json("run next.json --yes").get("nothing_due", False)), (kind, False))
    same((samples.sessions_left(host), host.run("sqlite3 app.db 'SELECT count(*) FROM sessions_back'")), (1800, "99\n"))
    same([host.db.number(f"SELECT count(*) FROM {table}") for table in ("acme.visits", "users", "events", "crm.notes")],
         [0, 99, 99, 1])
    same(host.redis("DBSIZE"), ["3"])
    if host.mongodb:
        same(host.mongodb("left", "acme"), "99")


def check_schema(host):
    schema = host.json("schema job")
    kinds = {branch["if"]["properties"]["kind"]["const"]: branch["then"] for branch in schema["allOf"]}
    for kind, branch in kinds.items():
        same(list(schemas.undescribed(branch, kind)), [])
    for kind, keys in WITHOUT_EXAMPLE.items():
        for key in kinds[kind]["required"]:
            host.write("probe.json", json.dumps({"kind": kind} | {name: keys[name] for name in keys if name != key}))
            assert key in host.run("drover plan probe.json", code=4), f"{kind}: {key} is not required"

    host.daemon("drover serve --allow-anonymous")
    tuning = host.request("GET", "/operations/2/plan")["tuning"]
    numbers = {key: value for key, value in tuning.items() if type(value) in (int, float)}
    same(schemas.defaults(kinds["purge"]["properties"]["tuning"]), numbers)


def check_filters(host):
    dry = "drover purge --url sqlite:app.db --database main --collection sessions --allow-scan --dry-run --filter "
    refusal = host.run(dry + """'{"id": {"?": 1}}'""", code=4)
    same(set(host.page.keys("Filters")), set(re.findall(r"\w+", refusal[refusal.index(" eq"):])))
    for row in host.page.rows("Filters"):
        for example in code_in(row[1]):
            host.run(dry + shlex.quote(example) + " --allow-all")


def check(host):
    run_jobs(host)
    check_filters(host)
    check_schema(host)
