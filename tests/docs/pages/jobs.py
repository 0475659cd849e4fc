# SPDX-License-Identifier: Apache-2.0
"""Runs the sample jobs, and compares the reference with the keys that the program accepts."""
import json
import re
import shlex

import samples
from page import code_in
from harness import same

UNKNOWN = {"????????": 0}
WITHOUT_EXAMPLE = {"table.hold": {"table": "t", "hold_s": 0}, "table.adopt": {"table": "t"},
                   "table.distribute": {"table": "t", "url": "mysql://a/b", "nodes": ["mysql://c/d"], "shards": 2},
                   "mongodb.mask": {"store": "mongodb://a", "database": "d", "tenant_field": "t", "tenant": 1,
                                    "mask": {"name": None}},
                   "subject.erase": {"people_count": 1},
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


def restore_job(host, text):
    host.write("restore.json", text)
    assert json.loads(host.run("drover plan restore.json --json"))["preview"]["complete"]


def check_kind(host, job):
    page, kind = host.page, job["kind"]
    rows = page.keys(next(title for title in page.sections if kind in code_in(title)))
    elsewhere = {*page.keys("Keys of every job"), *page.keys("Keys that drover adds"), *REFUSED.get(kind, ())}
    elsewhere -= {"operation"} & set(rows)  # drover adds it to a table's job, but a restore is given one
    if kind == "redis.expire":
        elsewhere |= set(page.keys("`redis.purge`"))
    if kind.endswith(".mask"):
        elsewhere |= set(page.keys(f"`{kind.replace('mask', 'purge')}`"))
    same(set(rows), host.known_keys("plan", job | UNKNOWN) - elsewhere)
    for key, row in rows.items():
        assert len(row) == 4 and all(row), f"{kind}: {key} needs a type, a default and a meaning"
        if row[2] == "required":
            host.write("probe.json", json.dumps({name: job[name] for name in job if name != key}))
            assert key in host.run("drover plan probe.json", code=4), f"{kind}: {key} is not required"


def check_keys(host):
    examples = (json.loads(block.text) for block in host.page.blocks() if block.language == "json")
    jobs = {kind: {"kind": kind, **keys} for kind, keys in WITHOUT_EXAMPLE.items()} | {j["kind"]: j for j in examples}
    same(set(jobs), {kind["name"] for kind in host.request("GET", "/kinds")["kinds"]})
    for job in jobs.values():
        check_kind(host, job)
    same(set(host.page.keys("Keys of every job")) - host.known_keys("plan", jobs["purge"] | UNKNOWN), set())
    relation = jobs["sql.purge-family"]["relations"][0]
    for title, kind, change in (("Tuning", "purge", {"tuning": UNKNOWN}),
                                ("Ages", "sql.purge", {"older_than": {"age": 0} | UNKNOWN}),
                                ("The newest", "sql.purge", {"keep_newest": {"count": 1, "by": "a"} | UNKNOWN}),
                                ("Layout", "redis.purge-stats", {"layout": UNKNOWN}),
                                ("Relations", "sql.purge-family", {"relations": [relation | UNKNOWN]})):
        same(set(host.page.keys(title)), host.known_keys("plan", jobs[kind] | change))


def check_tuning_defaults(host):
    rows = host.page.keys("Tuning")
    for key, value in host.request("GET", "/operations/2/plan")["tuning"].items():
        if type(value) in (int, float):
            same((key, float(rows[key][2].split()[0].replace(",", ""))), (key, value))


def check_filters(host):
    plan = "drover purge --store sqlite:app.db --database main --collection sessions --allow-scan --dry-run --filter "
    refusal = host.run(plan + """'{"id": {"?": 1}}'""", code=4)
    same(set(host.page.keys("Filters")), set(re.findall(r"\w+", refusal[refusal.index(" eq"):])))
    for row in host.page.rows("Filters"):
        for example in code_in(row[1]):
            host.run(plan + shlex.quote(example) + " --whole-collection")


def check(host):
    same(samples.sessions_left(host), 1900)
    same([host.db.number(f"SELECT count(*) FROM {table}")
          for table in ("acme.visits", "sessions", "users", "events", "crm.notes")], [0, 50, 99, 99, 1])
    same(host.redis("DBSIZE"), ["3"])
    if host.mongodb:
        same(host.mongodb("left", "acme"), "99")
    host.daemon()
    check_keys(host)
    check_tuning_defaults(host)
    check_filters(host)
