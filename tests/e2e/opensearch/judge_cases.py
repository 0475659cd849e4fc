# SPDX-License-Identifier: Apache-2.0
"""Random mappings and queries, with kills and a writer. The judge is `_delete_by_query` on a twin index.

SEED=N repeats one round."""
import itertools
import json
import os
import random
import threading

from harness import IS_LONG, KILLED, same
from search_site import case

DAYS = [f"20{year}-0{month}-15T12:00:00Z" for year in (19, 20, 21) for month in (1, 6)]
VALUES = {"keyword": ["a", "b", "B", "é", "a b"], "long": [0, 1, 2, -5, 2**53 + 1], "double": [0.5, 1.25, -3.0],
          "boolean": [True, False], "date": DAYS, "ip": ["10.0.0.1", "10.0.1.1", "::1"],
          "text": ["red fox", "Red dog", "blue fox jumps"]}
POINTS = ["erase.read", "erase.archived", "erase.before", "erase.after"]


def draw_mapping(draw, depth=0):
    properties = {}
    for n in range(draw.randint(2, 4)):
        kind = draw.choice([*VALUES, *(["object", "nested"] * 2 if depth < 2 else [])])
        properties[f"f{n}"] = {"type": kind} | ({} if kind in VALUES else draw_mapping(draw, depth + 1))
    return {"properties": properties}


def draw_source(draw, mapping):
    def one(field):
        return draw_source(draw, field) if "properties" in field else draw.choice(VALUES[field["type"]])
    return {name: one(field) if draw.random() < 0.8 else [one(field) for _ in range(draw.randint(0, 2))]
            for name, field in mapping["properties"].items() if draw.random() < 0.85}


def draw_query(draw, mapping, prefix="", depth=0):
    if depth < 2 and draw.random() < 0.4:
        return {"bool": {occur: [draw_query(draw, mapping, prefix, depth + 1) for _ in range(draw.randint(1, 2))]
                         for occur in draw.sample(["must", "filter", "should", "must_not"], draw.randint(1, 2))}}
    name, field = draw.choice(list(mapping["properties"].items()))
    path, kind = prefix + name, field["type"]
    if "properties" in field:
        inner = draw_query(draw, field, path + ".", depth + 1)
        return {"nested": {"path": path, "query": inner}} if kind == "nested" else inner
    value, other = draw.choice(VALUES[kind]), draw.choice(VALUES[kind])
    forms = [{"exists": {"field": path}}, {"match": {path: value}}]
    if kind == "text":
        return draw.choice([*forms, {"match_phrase": {path: value}}, {"query_string": {"query": f"{path}:fox"}}])
    forms += [{"term": {path: value}}, {"terms": {path: [value, other]}}]
    if kind == "date":
        forms += [{"range": {path: {"gte": value, "lt": "now-1y/d"}}}] * 2
    return draw.choice(forms if kind == "boolean" else [*forms, {"range": {path: {draw.choice(["lt", "gte"]): value}}}])


def delete_by_query(site, index, query):
    """The smallest Elasticsearch lacks that call, so there its search is the judge."""
    if site.server.name == "opensearch":
        site.call("POST", f"/{index}/_delete_by_query?refresh=true", {"query": query})
    elif found := site.documents(index, query):
        site.server.bulk({"delete": {"_index": index, "_id": key[1], **({"routing": key[2]} if key[2] else {})}}
                         for key in found)


def play(site, seed):
    draw = random.Random(seed)
    index, twin = f"{site.name}-{seed}", f"{site.name}-{seed}-twin"
    mapping, shards = draw_mapping(draw), draw.randint(1, 3)
    documents = {(str(n), f"r{n % 5}") if n % 3 == 0 else str(n): draw_source(draw, mapping) for n in range(150)}
    for name in (index, twin):
        site.create(documents, name, shards, {"refresh_interval": draw.choice(["1s", "-1"])}, mappings=mapping)
    query = next(query for query in (draw_query(draw, mapping) for _ in range(50))
                 if 0 < len(site.documents(twin, query)) < len(documents))

    def contents(name):
        return {key[1:]: source for key, source in site.documents(name).items()}
    before = contents(index)
    delete_by_query(site, twin, query)
    expected, is_over = contents(twin), threading.Event()
    stayers = [key for key in documents if (key if isinstance(key, tuple) else (key, None)) in expected]

    def write():
        """Rewrites documents as they are, and only if they still exist. Adds copies of those that stay."""
        for n in itertools.takewhile(lambda _: not is_over.wait(0.02), itertools.count()):
            key = list(documents)[n * 7 % len(documents)]
            path = f"/{index}/_doc/{key}?" if isinstance(key, str) else f"/{index}/_doc/{key[0]}?routing={key[1]}&"
            found = json.loads(site.server.send("GET", path)[1])
            if found["found"]:
                site.server.send("PUT", f"{path}if_seq_no={found['_seq_no']}&if_primary_term={found['_primary_term']}",
                                 documents[key])
            site.call("PUT", f"/{index}/_doc/new-{n}", source := documents[stayers[n % len(stayers)]])
            before[f"new-{n}", None] = expected[f"new-{n}", None] = json.dumps(source).encode()
    writer = threading.Thread(target=write)
    writer.start()
    try:
        run = site.purge("--batch-max", draw.randint(3, 30), "--accept", "loose-query", query=query, index=index,
                         code=(0, KILLED), fault=f"{draw.choice(POINTS)}@{draw.randint(1, 3)}=kill")
        for fault in (f"{draw.choice(POINTS)}@2=kill", None) if run.returncode == KILLED else ():
            if site.drover("run", "last", fault=fault, code=(0, KILLED)).returncode == 0:
                break
    finally:
        is_over.set()
        writer.join()
    same(contents(index), expected, f"SEED={seed} {query}")
    if site.roll_back(fault=f"restore.{draw.choice(['before', 'after'])}@2=kill", code=(0, KILLED)).returncode:
        site.roll_back()
    same(contents(index), before, f"SEED={seed}, restored documents")
    site.call("DELETE", f"/{index},{twin}")


@case()
def a_purge_equals_delete_by_query(site):
    for seed in [int(os.environ["SEED"])] if "SEED" in os.environ else range(60 if IS_LONG else 5):
        play(site, seed)
