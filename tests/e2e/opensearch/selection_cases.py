# SPDX-License-Identifier: Apache-2.0
"""What a purge selects, and what it refuses to."""
import datetime
import json
import time

from harness import INPUT, KILLED, NOT_FOUND, REFUSED, STORE, USAGE, same
from search_site import BY_AGE, NEW, OLD, OPENSEARCH, case, make_documents

TENANT = {"term": {"tenant": 1}}
MAPPING = {"properties": {"lines": {"type": "nested", "properties": {"sku": {"type": "keyword"}}},
                          "notes": {"type": "object", "dynamic": False},
                          "code": {"type": "keyword", "ignore_above": 4},
                          "mail": {"type": "alias", "path": "code"}}}


@case()
def a_query_goes_and_comes_back(site):
    before = site.create()
    selected = site.documents(query=TENANT)
    plan = site.plan(query=TENANT)
    same((plan["estimated"], plan["total"], plan["rehearsed"]), (20, 60, True))
    same(site.documents(), before)
    site.purge("--batch-max", "7", query={"query": TENANT})
    same(set(site.documents()), set(before) - set(selected))
    exported = [json.loads(line) for line in site.drover("archive", "export", "last").stdout.splitlines()]
    same({row["_id"]: row["_source"] for row in exported},
         {key[1]: json.loads(source) for key, source in selected.items()})
    site.roll_back()
    same(site.call("GET", f"/{site.name}/_count")["count"], 60, "visible without a refresh")
    same(site.documents(), before)


@case()
def bad_input_deletes_nothing(site):
    before = site.create({**make_documents(), "x": {"lines": [{"sku": "a"}], "notes": {"who": "b"}}}, mappings=MAPPING)
    site.purge("--query", '{"term": ', code=(USAGE, INPUT))
    site.purge(code=USAGE)
    site.purge(query=TENANT, index="absent", code=(NOT_FOUND, STORE))
    site.purge(query=TENANT, index="absent-*", code=(NOT_FOUND, STORE))
    site.purge(query=TENANT, index=f"{site.name},absent", code=(NOT_FOUND, STORE))
    for index in ("_all", "-x", "a/b", "..", "<a-{now/d}>", "far:index"):
        site.purge(query=TENANT, index=index, code=(INPUT, USAGE))
    site.purge(query={"match_all": {}}, code=REFUSED)
    site.purge(query={"bool": {"should": []}}, code=REFUSED)
    site.purge("--drop-indices", query=TENANT, code=INPUT)
    for named, query in [
            ("tenant", {"term": {"tenent": 1}}),
            ("tenent", {"bool": {"must_not": {"term": {"tenent": 1}}}}),
            ("tenent", {"bool": {"must_not": [{"exists": {"field": "tenent"}}]}}),
            ("tenent", {"constant_score": {"filter": {"range": {"tenent": {"lt": 1}}}}}),
            ("tenent", {"query_string": {"query": 'tenant:[1 TO 2] AND NOT tenent : "a:b"'}}),
            ("tenent", {"query_string": {"query": "tenant:1 -_exists_:tenent"}}),
            ("tenent", {"multi_match": {"query": "1", "fields": ["tenant", "tenent^2"]}}),
            ("keyword field", {"term": {"email": "user1@example.com"}}),
            ("lines", {"bool": {"must_not": {"term": {"lines.sku": "a"}}}}),
            ("lines", {"nested": {"path": "lines", "query": TENANT}}),
            ("notes.who", {"term": {"notes.who": "b"}}),
            ("ignore_above", {"bool": {"must_not": {"terms": {"mail": ["ab", "abcde"]}}}}),
            ("has_child", {"has_child": {"type": "a", "query": TENANT}}),
            ("script", {"script": {"script": "true"}}),
            ("terms", {"terms": {"tenant": {"index": "a", "id": "1", "path": "b"}}}),
            ("400", {"term": {"tenant": "abc"}}),
            ("term", {}), ("term", {"term": 1}), ("term", {**TENANT, "size": 1})]:
        assert named in site.purge(query=query, code=INPUT).stderr, query
    assert "text" in site.purge("--older-than", "1d", "--column", "email", code=INPUT).stderr
    assert "at" in site.purge("--older-than", "1d", "--column", "att", code=INPUT).stderr
    same(site.documents(), before)


@case()
def loose_queries_need_a_decision(site):
    site.create()
    site.create({"1": {"other": 1}}, f"{site.name}-older")
    for query in ({"match": {"email": "user1"}}, {"bool": {"filter": TENANT, "should": {"ids": {"values": ["1"]}}}},
                  {"query_string": {"query": r'email.keyword:"a:b" OR at:[2020-01-02T03:04:05Z TO 2021] OR /a:b/'}}):
        site.purge(query=query, code=REFUSED)
        assert "selects_more" in site.warnings("--accept", "loose-query", query=query), query
    spared = {"bool": {"must_not": TENANT}}
    assert "selects_more" in site.warnings("--accept", "loose-query", query=spared, index=f"{site.name}*")
    same(site.warnings(query=spared), set())


@case()
def an_age_reads_dates_and_numbers(site):
    now = int(time.time())
    today = datetime.datetime.fromtimestamp(now, datetime.timezone.utc).date().isoformat()
    forms = {"date": ({"type": "date"}, OLD, NEW), "nanos": ({"type": "date_nanos"}, OLD, "2200-01-01T00:00:00Z"),
             "own": ({"type": "date", "format": "dd.MM.yyyy"}, "02.01.2020", "01.01.2999"),
             "day": ({"type": "date"}, "2020-01-02", today),
             "epoch": ({"type": "date", "format": "epoch_second"}, now - 900, now + 9000),
             "seconds": ({"type": "integer"}, now - 900, now + 9000),
             "millis": ({"type": "long"}, (now - 900) * 1000, (now + 9000) * 1000)}
    for name, (mapping, old, new) in forms.items():
        placeholder = {"zero": {"at": 0}} if name in ("date", "seconds", "millis") else {}
        site.create({"old": {"at": old}, "new": {"at": new}, "both": {"at": [old, new]}, "none": {}, **placeholder},
                    f"{site.name}-{name}", 1, mappings={"properties": {"at": mapping}})
    site.put({"wrong unit": {"at": now}}, f"{site.name}-date")
    before = site.documents(f"{site.name}-*")
    site.purge("--older-than", "0", "--column", "at", index=f"{site.name}-*")
    same(set(site.documents(f"{site.name}-*")), {key for key in before if key[1] != "old"})
    site.put({"other unit": {"at": now - 900}, "old": {"at": (now - 900) * 1000}}, f"{site.name}-millis")
    site.purge(*BY_AGE, index=f"{site.name}-millis", code=REFUSED)


@case()
def now_is_the_time_of_the_plan(site):
    site.create({"old": {"at": 1600000000}, "new": {"at": 4000000000}},
                mappings={"properties": {"at": {"type": "date", "format": "epoch_second"}}})
    site.purge(query={"range": {"at": {"gte": 1500000000, "lt": "now"}}}, fault="erase.read=kill", code=KILLED)
    site.put({"later": {"at": int(time.time()) + 2}})
    while site.call("POST", f"/{site.name}/_count", {"query": {"range": {"at": {"lt": "now"}}}})["count"] < 2:
        time.sleep(0.2)
    site.drover("run", "1")
    same(site.ids(), {"new", "later"})


@case()
def aliases_and_patterns_show_what_a_search_shows(site):
    first, second, audit, shut = (f"{site.name}-{name}" for name in ("1", "2", "audit", "shut"))
    view, routed = f"View.{site.name}", f"routed.{site.name}"
    for index in (first, second, audit):
        site.create(index=index, aliases={view: {"filter": TENANT}} if index != audit else {routed: {"routing": "a"}})
    site.put({("r", "a"): {"at": OLD}}, audit)
    before = site.documents(f"{site.name}-*")
    old = {"range": {"at": {"lt": "2021"}}}
    for expression, selected in [(view, site.documents(view, old)), (routed, {(audit, "r", "a")}),
                                 (f"{site.name}-*,-{audit}", site.documents(f"{first},{second}", old))]:
        site.purge(*BY_AGE, index=expression)
        same(set(site.documents(f"{site.name}-*")), set(before) - set(selected), expression)
        site.roll_back()
    same(site.documents(f"{site.name}-*"), before)

    site.create(index=shut)
    site.call("POST", f"/{shut}/_close")
    assert "not_searched" in site.warnings(*BY_AGE, index=f"{site.name}-*")
    assert "not_searched" in site.warnings(query=TENANT, index=f"{site.name}-*")
    assert shut in site.purge(query=TENANT, index=shut, code=REFUSED).stderr
    (site.folder / "drover.json").write_text(json.dumps({"protect": ["*-audit"]}))
    site.purge("--config", site.folder / "drover.json", query={"ids": {"values": []}}, index=f"{site.name}-a*",
               code=REFUSED)


@case(*OPENSEARCH)
def a_pattern_does_not_take_the_servers_own_indices(site):
    site.create()
    own = f".{site.name}"
    site.stack.callback(site.server.send, "DELETE", f"/{own}")
    site.create(index=own)
    assert own in site.purge(query=TENANT, index=f"*{site.name}", code=REFUSED).stderr
    site.purge(query=TENANT, index=f"*{site.name},-.*")
    same((len(site.ids()), len(site.ids(own))), (40, 60))


@case(*OPENSEARCH)
def a_search_pipeline_hides_nothing(site):
    site.call("PUT", f"/_search/pipeline/{site.name}", {
        "request_processors": [{"filter_query": {"query": {"ids": {"values": ["1"]}}}}],
        "response_processors": [{"rename_field": {"field": "email", "target_field": "other"}}]})
    before = site.create()
    site.configure({"index.search.default_pipeline": site.name})
    site.purge(query=TENANT)
    same(site.counts()["done"], 20)
    site.roll_back()
    site.configure({"index.search.default_pipeline": None})
    same(site.documents(), before)
