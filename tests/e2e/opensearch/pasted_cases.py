# SPDX-License-Identifier: Apache-2.0
"""Queries as people paste them. The server judges what each text selects; test_pasted_query.c has the refusals."""
import itertools
import json

from harness import INPUT, REFUSED, ask, for_any_store, same, serving
from search_site import NEW, OLD, case

MAPPINGS = {"properties": {"tenant": {"type": "keyword"}, "status": {"type": "keyword"}, "bytes": {"type": "long"},
                           "at": {"type": "date"}, "note": {"type": "keyword"},
                           "lines": {"type": "nested", "properties": {"sku": {"type": "keyword"}}}}}


def term(field, value):
    return {"term": {field: value}}


def every(*clauses, but=()):
    return {"bool": {"filter": clauses, "must_not": but}}


def either(*clauses):
    return {"bool": {"should": clauses}}


ACME, CLOSED, OPEN = term("tenant", "acme"), term("status", "closed"), term("status", "open")
LARGE = {"range": {"bytes": {"gte": 10}}}


def create(site):
    rows = itertools.product(("acme", "acme-eu", "globex"), ("open", "closed", "in work"), (9, 10))
    return site.create({str(n): {"tenant": tenant, "status": status, "bytes": size, "at": OLD if n % 4 else NEW,
                                 "note": None if n % 5 else "x", "lines": [{"sku": "a"}, {"sku": "bcd"[n % 3]}]}
                        for n, (tenant, status, size) in enumerate(rows)}, shards=1, mappings=MAPPINGS)


@case()
def a_pasted_query_deletes_what_its_clauses_select(site):
    before = create(site)
    body = json.dumps({"query": ACME}, indent=2)
    for text, meant in [
            (json.dumps({"query": ACME, "post_filter": CLOSED, "size": 1, "sort": ["at"]}), every(ACME, CLOSED)),
            (f"# why\r\nPOST /{site.name}/_delete_by_query?conflicts=proceed\r\n{body}", ACME),
            (f"GET {site.name}/_count?q=tenant:acme+AND+bytes:>=10", every(ACME, LARGE)),
            (f"curl -XGET \"http://localhost:9200/{site.name}/_search\" -d'{body}'", ACME),
            ("tenant:acme AND status:closed", every(ACME, CLOSED)),
            ("tenant:acme -status:closed", every(ACME, but=[CLOSED])),
            ("tenant:acme OR (NOT status:closed)", either(ACME, every(but=[CLOSED]))),
            ("NOT status:(open OR closed) AND bytes:[10 TO *]", every(LARGE, but=[OPEN, CLOSED])),
            ('tenant : "acme" and not status : (open or "in work") and bytes >= 10', every(ACME, CLOSED, LARGE)),
            ("tenant:acme or status:closed and bytes > 9", either(ACME, every(CLOSED, LARGE))),
            ("tenant: acme-* or not note: *",
             either(term("tenant", "acme-eu"), every(but=[{"exists": {"field": "note"}}]))),
            ('lines:{ sku: b or sku: c } and at < "2021-01-01T00:00:00Z"',
             every({"nested": {"path": "lines", "query": {"terms": {"lines.sku": ["b", "c"]}}}},
                   {"range": {"at": {"lte": OLD}}}))]:
        selected = set(site.documents(query=meant))
        assert 0 < len(selected) < len(before), text
        site.purge("--query", text, "--irreversible", "--accept", "size-ignored", "--accept", "other-host",
                   "--accept", "loose-query")
        assert set(before) - set(site.documents()) == selected, text
        site.put({key[1]: json.loads(before[key]) for key in selected})


@case("opensearch")
def the_job_has_the_clause_and_a_page_size_needs_a_decision(site):
    before = create(site)
    for text in ("tenant:acme status:closed", "not tenent: acme", "NOT tenent:acme", '{"term": {"tenant": "acme"}',
                 "GET other/_search?q=tenant:acme", json.dumps({"query": ACME, "max_docs": 1})):
        site.purge("--query", text, code=INPUT)
    same(site.documents(), before)
    same(site.warnings(query={"query": ACME}), set())
    site.purge(query={"query": ACME, "size": 1}, code=REFUSED)
    same(site.warnings("--accept", "size-ignored", query={"query": ACME, "size": 1}), {"selects_more"})
    job = {"kind": "opensearch.purge", "store": site.url, "index": site.name, "query": "tenant : acme"}
    (site.folder / "job.json").write_text(json.dumps(job))
    assert '{"match":{"tenant":"acme"}}' in site.drover("plan", site.folder / "job.json").stdout
    site.drover("opensearch", "purge", "--url", site.url, "--index", site.name, "--query", job["query"], "--yes")
    assert '{"match": {"tenant": "acme"}}' in json.dumps(site.json("status", "last"))


@case("opensearch")
def a_hold_takes_the_names_and_the_texts_of_a_purge(site):
    def add(*words, **how):
        return site.drover("legal-hold", "add", "one", "--url", site.url, "--note", "dispute", *words, **how)
    create(site)
    kept = site.documents(query=either(ACME, CLOSED))
    add("--index", site.name, "--query", "GET other/_search?q=tenant:acme", code=INPUT)
    add("--index", site.name, "--query", "tenant:acme", "--filter", "tenant:globex", code=INPUT)
    add("--index", site.name, "--query", "tenant : acme")
    token = "holds-token-0123456789abcdef0123"
    (site.folder / "tokens").write_text(f"holds:ann:{token}\n")
    (site.folder / "tokens").chmod(0o600)
    with serving("--data", site.data, "--tokens", site.folder / "tokens", *for_any_store(site.folder / "config"),
                 variables=site.variables) as daemon:
        hold = {"name": "two", "store": site.url, "reason": "audit", "index": site.name, "query": "status : closed"}
        same(ask(daemon.port, "POST", "/legal-holds", hold, {"Authorization": f"Bearer {token}"})[0], 200)
    same([hold["selection"] for hold in site.json("legal-hold", "list")["legal_holds"]],
         [{"table": site.name, "filter": {"match": match}} for match in ({"tenant": "acme"}, {"status": "closed"})])
    site.purge("--allow-all", "--query", "*:*")
    same(site.documents(), kept)


@case("opensearch")
def a_policy_with_a_wider_text_waits_for_approval(site):
    def run(query, **how):
        policy = {"store": site.url, "index": site.name, "approve_above": 1000, "schedule": "@daily", "query": query}
        (site.data / "policies.yaml").write_text(json.dumps({"policies": {"old": policy}}))
        site.drover("policy", "run", "old", **how)
    before = create(site)
    site.data.mkdir()
    run("tenant:acme AND status:closed")
    left = site.documents()
    same(len(before) - len(left), 2)
    for wider in ("tenant:acme", "tenant:acme or status:closed", {"query": ACME, "size": 2},
                  f"GET {site.name}/_search?q=status:closed"):
        run(wider, code=REFUSED)
        same(site.documents(), left)
    site.put({"new": {"tenant": "acme", "status": "closed"}})
    run('status : "closed" and tenant : "acme"')
    same(site.documents(), left)
