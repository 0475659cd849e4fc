#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan
"""Legal holds in Qdrant. usage: test_legal_holds_qdrant.py BUILD [NAME...]"""
import json
import sys

import paths  # noqa: F401
from qdrant_cases import Site, case, main
from harness import INPUT, REFUSED, UNHEALTHY

ACME = json.dumps({"must": [{"key": "tenant", "match": {"value": "acme"}}]})
LOW = json.dumps({"must": [{"key": "n", "range": {"lt": 10}}]})


@case
def held_points_stay_under_any_name(s):
    s.create()
    s.alias("held_alias", s.name)
    hold = "legal-hold", "add", "low", "--url", s.server.url, "--note", "case 17", "--table", "held_alias"
    purge = "qdrant", "purge", "--url", s.server.url, "--collection", s.name, "--filter", ACME, "--allow-scan", "--yes"
    s.drover(*hold, "--filter", '{"mst": []}', code=INPUT)
    assert s.json(*hold, "--filter", LOW)["items"] == 10
    plan = s.json(*purge, "--dry-run")
    assert (plan["estimated"], plan["held"]) == (26, 4), plan
    items = s.json(*purge)["items"]
    assert (items["done"], items["held"], items["late"]) == (26, 4, 0), items
    assert len(s.points()) == 64
    s.drover("qdrant", "reshard", "--url", s.server.url, "--collection", s.name, "--alias", "held_alias",
             "--shard-key-field", "tenant", "--yes", code=REFUSED)
    assert "legal hold low" in Site(s.server, f"{s.data}-other", s.name).drover(*purge, code=REFUSED).stderr
    s.drover("legal-hold", "release", "low")
    s.drover(*hold)
    again = s.json(*purge)
    assert (again["nothing_due"], again["held"], len(s.points())) == (True, 4, 64), again


@case
def a_count_covers_both_collections_of_a_moved_alias(s):
    def shrunken():
        (issue,) = s.json("health", code=UNHEALTHY)["issues"]
        return [(one["most"], one["now"]) for one in issue["details"]]

    s.create()
    s.alias("counted_alias", s.name)
    s.drover("legal-hold", "add", "low", "--url", s.server.url, "--note", "case 17", "--table", "counted_alias",
             "--filter", LOW)
    s.create(name="counted_copy")
    s.server.call("POST", "/collections/aliases", {"actions": [{"delete_alias": {"alias_name": "counted_alias"}}]})
    s.alias("counted_alias", "counted_copy")
    assert s.json("health")["warnings"] == []
    s.server.call("DELETE", f"/collections/{s.name}")
    assert shrunken() == [(20, 10)]
    s.server.call("DELETE", "/collections/counted_copy")
    assert shrunken() == [(20, 0)]


sys.exit(main(Site))
