# SPDX-License-Identifier: Apache-2.0
"""An erasure is verified only if no index can still have the person."""
import json

from harness import UNHEALTHY, same
from product_cases import ANN, erase
from search_site import OPENSEARCH, case

PEOPLE = {"1": {"email": ANN, "name": "Ann"}, "2": {"email": "bob@example.com", "name": "Bob"}}
KEYWORD = {"type": "keyword"}


def erase_by_address(site, index=None, **place):
    """Returns whether it is verified, and what the certificate says was not searched or is still found."""
    for old in site.data.glob("certificates/op-*.json"):
        old.unlink()
    certificate = erase(site, {"users": {"index": index or site.name, "find": {"email": "email"}, **place}},
                        (0, UNHEALTHY))
    return certificate["verified"], json.dumps(certificate["not_searched"] + certificate["still_found"])


@case()
def a_field_outside_the_source_is_searched_too(site):
    site.create(PEOPLE, mappings={"_source": {"excludes": ["email"]}, "properties": {"email": KEYWORD}})
    logs = f"{site.name}-logs"
    site.create({"1": {"mail": {"body": f"write to {ANN} soon"}}}, logs, mappings={"_source": {"enabled": False}})
    is_verified, said = erase_by_address(site)
    assert not is_verified and "email" in said and "mail.body" in said and ANN not in said, said
    same(site.ids(), {"1", "2"})
    site.call("DELETE", f"/{site.name}/_doc/1")
    site.put({"1": {"mail": {"body": "write to bob@example.com"}}}, logs)
    site.create(PEOPLE, f"{site.name}-plain")
    same(erase_by_address(site, f"{site.name},{site.name}-plain"), (True, "[]"))


@case()
def every_way_into_a_field_outside_the_source_is_searched(site):
    unindexed = KEYWORD | {"index": False, "doc_values": False}
    flat = {"type": "flattened" if site.server.name == "elasticsearch" else "flat_object"}
    shapes = {"copied": (unindexed | {"copy_to": "all"}, ANN),
              "subfield": (unindexed | {"fields": {"raw": KEYWORD}}, ANN),
              "named": (KEYWORD, f"Ann <{ANN.upper()}>"), "flat": (flat, {"to": ANN}), "joann": (KEYWORD, f"jo{ANN}")}
    site.create(PEOPLE)
    for name, (mapping, value) in shapes.items():
        site.create({"1": {"mail": value}}, f"{site.name}-{name}", 1,
                    mappings={"_source": {"excludes": ["mail"]}, "properties": {"mail": mapping, "all": KEYWORD}})
    said = erase_by_address(site)[1]
    same({name for name in shapes if f"{site.name}-{name}" in said}, set(shapes) - {"joann"})


@case()
def what_the_mapping_does_not_index_is_searched_in_every_document(site):
    site.create(PEOPLE)
    others = {str(n): {"line": "other"} for n in range(150)}
    shapes = {"unmapped": ({"dynamic": False}, {"rare": [{"to": ANN}]}),
              "long": ({"properties": {"line": KEYWORD | {"ignore_above": 10}}}, {"line": f"written to {ANN}"})}
    for name, (mappings, document) in shapes.items():
        site.create(others | {"x": document}, f"{site.name}-{name}", 1, mappings=mappings)
    is_verified, said = erase_by_address(site)
    assert not is_verified and "rare.to" in said and f"{site.name}-long" in said, said


@case()
def thousands_of_fields_are_searched(site):
    fields = {f"group{n // 50}.field{n}": KEYWORD for n in range(3000)}
    wide = f"{site.name}-wide"
    site.create(PEOPLE)
    site.create({str(n): {"group0": {"field1": "other"}} for n in range(500)} | {"x": {"group59": {"field2987": ANN}}},
                wide, 1, {"mapping.total_fields.limit": 10000}, mappings={"properties": fields})
    front, read = site.add_front(), []

    def count_hits(request):
        status, body = request.forward()
        read.append(body.count(b'"_source"') if f"/{wide}/_search" in request.path else 0)
        return status, body
    front.before = count_hits
    is_verified, said = erase_by_address(site)
    assert not is_verified and "group59.field2987" in said, said
    assert sum(read) < 10, read
    site.call("DELETE", f"/{wide}/_doc/x")
    site.put(PEOPLE)
    same(erase_by_address(site), (True, "[]"))


@case()
def a_blocked_or_closed_index_is_named(site):
    free, old, pattern = f"{site.name}-a", f"{site.name}-b", f"{site.name}-*"
    site.create(PEOPLE, free)
    site.create(PEOPLE, old)
    site.call("PUT", f"/{old}/_block/write")
    site.call("POST", f"/{old}/_close")
    is_verified, said = erase_by_address(site, pattern)
    assert not is_verified and old in said, said
    same(site.ids(free), {"2"})
    site.call("POST", f"/{old}/_open")
    same((erase_by_address(site, pattern)[0], site.ids(old)), (False, {"1", "2"}))
    same(erase_by_address(site, pattern, options={"lift_blocks": True}), (True, "[]"))
    same((site.ids(old), site.lock_of(old)), ({"2"}, {"write"}))


@case(*OPENSEARCH)
def a_searchable_snapshot_still_has_the_person(site):
    site.create(PEOPLE, settings={"number_of_replicas": 0})
    site.mount(site.name)
    is_verified, said = erase_by_address(site, options={"lift_blocks": True})
    assert not is_verified and site.name in said, said


@case("opensearch")
def cold_storage_is_named(site):
    site.create(PEOPLE, f"{site.name}-2")
    cold = {"indices": [{"index": f"{site.name}-1"}]}
    site.add_front().before = lambda request: (200, cold) if request.path.startswith("/_cold/") else None
    is_verified, said = erase_by_address(site, f"{site.name}-*")
    assert not is_verified and f"{site.name}-1" in said, said
