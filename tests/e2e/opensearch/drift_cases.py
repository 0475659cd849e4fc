# SPDX-License-Identifier: Apache-2.0
"""One query on indices whose mappings differ."""
import json
import random

from harness import INPUT, same
from product_cases import add_hold
from search_site import BY_AGE, OLD, case

KEYWORD, TEXT = {"type": "keyword"}, {"type": "text"}
MAPPINGS = {"keyword": KEYWORD, "both": TEXT | {"fields": {"keyword": KEYWORD}}, "text": TEXT,
            "folded": KEYWORD | {"normalizer": "lowercase"}}
VALUES = ["acme", "Acme", "acme corp", "acmes", "globex", "corp"]
ALL = ("--allow-all",)


def create(site, *names, **mappings):
    """One index for each name of MAPPINGS. A document's id is its tenant."""
    documents = {value: {"at": OLD, "tenant": value} for value in VALUES} | {"none": {"at": OLD}}
    for name in names:
        site.create(documents, f"{site.name}-{name}", 1,
                    mappings=mappings or {"properties": {"tenant": MAPPINGS[name]}})
    return f"{site.name}-*"


def left(site):
    """{the index's suffix: its ids}"""
    found = {}
    for index, id, _ in site.documents(f"{site.name}-*"):
        found.setdefault(index.removeprefix(f"{site.name}-"), set()).add(id)
    return found


def list_selected(site, *words, **how):
    return {row["key"] for row in site.plan("--sample", "100", *ALL, *words, **how)["sample"]["rows"]}


def hold_warnings(site, query):
    return json.loads(site.drover("legal-hold", "add", "case", "--url", site.url, "--index", f"{site.name}-*",
                                  "--query", json.dumps(query), "--note", "dispute", "--json").stdout)["warnings"]


@case()
def a_hold_finds_a_subfield_that_has_become_the_field(site):
    pattern = create(site, "both", "keyword")
    warning, = hold_warnings(site, {"term": {"tenant.keyword": "acme"}})
    assert f"{site.name}-keyword" in warning, warning
    create(site, "text")
    create(site, "hidden", dynamic=False, properties={"at": {"type": "date"}})
    site.purge(*BY_AGE, *ALL, index=pattern)
    same(left(site), {"both": {"acme"}, "keyword": {"acme"}, "text": {"acme", "Acme", "acme corp"},
                      "hidden": {*VALUES, "none"}})


@case()
def a_hold_keeps_its_meaning_after_a_new_template(site):
    pattern = create(site, "text")
    same(hold_warnings(site, {"match": {"tenant": "acme"}}), [])
    site.call("DELETE", f"/{site.name}-text")
    create(site, "keyword")
    site.purge(*BY_AGE, *ALL, index=pattern)
    same(left(site), {"keyword": {"acme", "Acme", "acme corp", "acmes"}})


@case()
def a_purge_takes_whole_values_wherever_it_can(site):
    pattern, everything = create(site, "both", "keyword", "text"), {*VALUES, "none"}
    for query in ({"term": {"tenant": "acme"}}, {"match": {"tenant": "acme"}}, {"terms": {"tenant": ["acme"]}},
                  {"query_string": {"query": "tenant:acme AND NOT tenant:globex"}}):
        assert "items_stay" in site.warnings(query=query, index=pattern)
        site.purge(query=query, index=pattern)
        same(left(site), {"both": everything - {"acme"}, "keyword": everything - {"acme"}, "text": everything})
        site.roll_back()
    site.purge(query={"bool": {"must_not": {"term": {"tenant.keyword": "acme"}}}}, index=pattern)
    same(left(site), {"both": {"acme"}, "keyword": {"acme"}, "text": {"acme", "Acme", "acme corp"}})
    site.purge(query={"term": {"tenant": "acme"}}, index=f"{site.name}-both,{site.name}-text", code=INPUT)


@case()
def numbers_and_dates_are_not_compared_as_texts(site):
    pattern = f"{site.name}-*"
    site.create({"60": {"status": "60", "seen": "2999-01-01"}, "failed": {"status": "failed"}}, f"{site.name}-old", 1,
                mappings={"properties": {"status": KEYWORD, "seen": KEYWORD}})
    site.create({"60": {"status": 60, "seen": OLD}, "503": {"status": 503}, "200": {"status": 200}},
                f"{site.name}-new", 1)
    site.purge(query={"range": {"status": {"gte": 500}}}, index=pattern)
    site.purge(query={"range": {"seen": {"lt": "now-90d"}}}, index=pattern)
    same(left(site), {"old": {"60", "failed"}, "new": {"200"}})
    site.purge(query={"terms": {"status": ["failed", "200"]}}, index=pattern)
    same(left(site), {"old": {"60"}})


@case()
def a_hold_keeps_what_a_keyword_spells_differently(site):
    pattern, names = f"{site.name}-*", ["smyth", "MÜLLER GMBH", "other"]
    for kind in "text", "keyword":
        site.create({name: {"at": OLD, "name": name} for name in names}, f"{site.name}-{kind}", 1,
                    mappings={"properties": {"name": {"type": kind}}})
    for query, kept in (({"match": {"name": "müller"}}, {"MÜLLER GMBH"}),
                        ({"match": {"name": {"query": "smith", "fuzziness": 1}}}, set(names)),
                        ({"multi_match": {"query": "gmbh", "fields": ["na*"]}}, set(names))):
        add_hold(site, "case", pattern, query)
        same(set(names) - list_selected(site, *BY_AGE, index=f"{site.name}-keyword"), kept, query)
        site.drover("legal-hold", "release", "case", "--note", "settled")


@case()
def a_hold_on_a_field_that_came_later_compares_numbers(site):
    site.create({}, f"{site.name}-empty")
    add_hold(site, "case", f"{site.name}-*", {"range": {"amount": {"gte": 500}}})
    site.create({"1000": {"at": OLD, "amount": 1000}, "none": {"at": OLD}}, f"{site.name}-keyword",
                mappings={"properties": {"amount": KEYWORD}})
    same(list_selected(site, *BY_AGE, index=f"{site.name}-*"), {"none"})


@case()
def a_float_does_not_stand_for_its_neighbours(site):
    for kind in "long", "float":
        site.create({f"{kind} {n}": {"account": n} for n in (7, 123456789, 123456790)}, f"{site.name}-{kind}", 1,
                    mappings={"properties": {"account": {"type": kind}}})
    same([list_selected(site, query={"term": {"account": n}}, index=f"{site.name}-*") for n in (7, 123456789)],
         [{"long 7", "float 7"}, {"long 123456789"}])


def make_query(rng):
    value, path = rng.choice(VALUES), rng.choice(["tenant", "tenant", "tenant.keyword"])
    leaf = rng.choice([{"term": {path: value}}, {"terms": {path: rng.sample(VALUES, 2)}}, {"match": {path: value}},
                       {"match_phrase": {path: value}}, {"prefix": {path: value[:3].lower()}},
                       {"exists": {"field": path}},
                       {"range": {path: {"gte": value}}}, {"query_string": {"query": f'{path}:"{value}"'}}])
    return {"bool": {"must_not": leaf}} if rng.random() < 0.4 else leaf


def list_meanings(site, query):
    """What the server finds in each index that has the query's field. It is not asked for single words."""
    text = json.dumps(query)
    names = ["both"] if "tenant.keyword" in text else list(MAPPINGS)
    if any(f'"{word}"' in text for word in ("term", "terms", "range")) and len(names) > 1:
        names = ["keyword", "folded"]
    return [{key[1] for key in site.documents(f"{site.name}-{name}", query)} for name in names]


@case("opensearch")
def a_purge_takes_no_more_and_a_hold_no_less_than_any_index_means(site):
    pattern, rng = create(site, *MAPPINGS), random.Random(6)
    everything = {*VALUES, "none"}
    for n in range(14):
        query = make_query(rng)
        meanings = list_meanings(site, query)
        assert list_selected(site, query=query, index=pattern) <= meanings[0], query
        add_hold(site, f"case-{n}", pattern, query)
        free = list_selected(site, *BY_AGE, index=pattern)
        assert free <= everything - set().union(*meanings), (query, free)
        site.drover("legal-hold", "release", f"case-{n}", "--note", "settled")
