# SPDX-License-Identifier: Apache-2.0
"""Lifecycle policies. ISM is real where the server has it (see ageing.py). ILM and the lifecycle of data streams are
played by the front, in the form that Elasticsearch documents."""
import json
import re
import time
import urllib.parse

import ageing
from ageing import CLOSE, DELETE, FORCE_MERGE, ISM, READ_ONLY, ROLLOVER, SHRINK, chain
from harness import same
from search_site import BY_AGE, OLD, OPENSEARCH, case

DOCUMENTS = {str(n): {"at": OLD, "tenant": n} for n in range(3)}
TENANT = {"term": {"tenant": 1}}
DROP = (*BY_AGE, "--drop-indices", "--allow-all")
MONTHLY = {"hot": [], "gone": [DELETE], "waits": {"gone": "30d"}}
DENIAL = 403, {"error": {"type": "security_exception", "reason": "no permissions"}}
DAY_MS = 86_400_000


def create(site, suffix, documents=DOCUMENTS, **definition):
    index = f"{site.name}-{suffix}"
    site.create(documents, index, **{"shards": 1, "settings": {"number_of_replicas": 0}} | definition)
    return index


def hold_warnings(site, name, expression=None):
    return site.json("legal-hold", "add", name, "--url", site.url, "--table", expression or f"{site.name}*",
                     "--filter", json.dumps(TENANT), "--note", "dispute")["warnings"]


def undo_warnings(site, *words, **how):
    return [one["message"] for one in site.plan(*words, **how)["warnings"] if one["code"] == "about_undo"]


def printed_request(text):
    return re.search(r"(POST|PUT) (/\S+)", text).groups()


def shape(site, index):
    """Its aliases, and the settings that tell its stage. Those of ISM are left out; a stand-in cannot set them."""
    definition = site.call("GET", f"/{index}?flat_settings=true")[index]
    ignored = r"uuid|creation_date|provided_name|version|replication|initial_recovery|index_state_management"
    return definition["aliases"], {name.removeprefix("index."): value for name, value in definition["settings"].items()
                                   if not re.search(ignored, name)}


@case(*OPENSEARCH)
def a_policy_ages_indices(site):
    ism, alias = ageing.start(site), f"live.{site.name}"
    first = create(site, "000001", shards=2, aliases={alias: {"is_write_index": True}})
    ism.put_policy(site.name, chain(hot=[ROLLOVER], warm=[READ_ONLY, FORCE_MERGE, SHRINK], cold=[CLOSE], gone=[DELETE],
                                    waits={"gone": "30d"}))
    ism.add(site.name, first, rollover_alias=alias)
    same(ism.age(first), "cold")
    same(shape(site, first), ({alias: {"is_write_index": False}}, {
        "number_of_shards": "2", "number_of_replicas": "0", "blocks.write": "true", "verified_before_close": "true"}))
    same(shape(site, f"{first}_shrunken"), ({}, {
        "number_of_shards": "1", "number_of_replicas": "1", "blocks.write": "true", "resize.source.name": first,
        "routing_partition_size": "1"}))
    same(shape(site, f"{site.name}-000002")[0], {alias: {"is_write_index": True}})
    same(site.ids(f"{first}_shrunken"), set(DOCUMENTS))


@case(*OPENSEARCH)
def a_hold_names_the_ism_that_deletes(site):
    ism = ageing.start(site)
    ism.put_policy(f"{site.name}.deletes", chain(**MONTHLY))
    ism.put_policy(f"{site.name}.keeps", chain(hot=[], warm=[READ_ONLY]))
    ism.put_policy(f"{site.name}.passed", chain(**MONTHLY) | {"default_state": "kept", "states": [
        *chain(**MONTHLY)["states"], {"name": "kept", "actions": [], "transitions": []}]})
    doomed = [create(site, "a"), create(site, "b")]
    others = {create(site, "unheld", {"0": {"tenant": 0}}): "deletes", create(site, "c"): "keeps",
              create(site, "d"): "passed"}
    for index, policy in (dict.fromkeys(doomed, "deletes") | others).items():
        ism.add(f"{site.name}.{policy}", index)
    create(site, "unmanaged")
    same(ism.age(doomed[0]), "hot")
    warning, = hold_warnings(site, "first")
    assert f"{site.name}.deletes will" in warning, warning
    same(printed_request(warning), ("POST", f"{ISM}/remove/{','.join(doomed)}"))
    same(ism.request(*printed_request(warning))["updated_indices"], 2)
    same([ism.policy_of(doomed[0]), hold_warnings(site, "second")], [None, []])


@case("opensearch")
def an_unreadable_ism_stops_nothing(site):
    site.create(DOCUMENTS)
    front = site.add_front()
    for n, failure in enumerate([DENIAL, (500, {"error": {"type": "search_phase_execution_exception"}})]):
        front.before = lambda request: failure if request.path.startswith(ISM) else None
        warning, = hold_warnings(site, f"case-{n}")
        assert " may " in warning, warning
        same(undo_warnings(site, *BY_AGE, "--allow-all"), [])
    site.purge(*BY_AGE, "--allow-all")
    same(site.ids(), {"1"})


@case("opensearch")
def many_indices_share_their_requests(site):
    ism, asked = ageing.StandIn(site), []
    ism.put_policy("monthly", chain(**MONTHLY, pattern=f"{site.name}*"))
    indices = [create(site, f"{n:02}-{'x' * 200}") for n in range(16)]

    def hold_with(name, answer):
        asked.clear()
        site.front.before = lambda request: (asked.append(request), answer(request))[1] if ISM in request.path else None
        return hold_warnings(site, name)

    def lose_an_index(request):
        if indices[0] in request.path:
            return 404, {"error": {"type": "index_not_found_exception"}}
        return ism.answer(request)
    site.add_front()
    same((len(hold_with("managed", ism.answer)), len(asked)), (1, 2))
    unknown_route = 400, {"error": "no handler found"}  # wording: the server's own
    same((hold_with("without-ism", lambda _: unknown_route), len(asked)), ([], 1))
    warning, = hold_with("one-is-gone", lose_an_index)
    same(printed_request(warning)[1], f"{ISM}/remove/{','.join(indices[1:11])}")


@case(*OPENSEARCH)
def ism_does_not_delete_a_restored_index(site):
    ism, index = ageing.start(site), create(site, "old")
    ism.put_policy(site.name, chain(hot=[], gone=[DELETE], waits={"gone": {"min_doc_count": 3}},
                                    pattern=f"{site.name}-*"))
    warning, = undo_warnings(site, *DROP, index=index)
    assert f"ISM policy {site.name} " in warning, warning
    same(undo_warnings(site, *DROP, "--irreversible", index=index), [])
    site.purge(*DROP, index=index)
    assert f"ISM policy {site.name}," in site.roll_back().stderr
    same((ism.policy_of(index), site.ids(index)), (None, set(DOCUMENTS)))
    same(ism.age(create(site, "unprotected")), None)


@case(*OPENSEARCH)
def a_rollback_says_what_ism_does_next(site):
    ism, pattern = ageing.start(site), f"{site.name}-*"
    ism.put_policy(f"{site.name}.template", chain(**MONTHLY, pattern=f"{site.name}-a*"))
    ism.put_policy(f"{site.name}.by-hand", chain(**MONTHLY))
    again, apart, left = (create(site, suffix) for suffix in ("again", "apart", "left"))
    assert ism.policy_of(apart)
    ism.request("POST", f"{ISM}/remove/{apart}")
    ism.add(f"{site.name}.by-hand", left)
    same(undo_warnings(site, *DROP, index=pattern), [])
    site.purge(*DROP, index=pattern)
    said = site.roll_back().stderr
    assert re.search(rf"{again}.*\.template starts", said) and re.search(rf"{left}.*\.by-hand no longer", said), said
    same((ism.age(again), ism.policy_of(apart), ism.policy_of(left)), ("hot", None, None))


@case(*OPENSEARCH)
def an_index_that_is_due_is_named(site):
    ism, index = ageing.start(site), create(site, "due")
    ism.put_policy(site.name, chain(hot=[], gone=[DELETE], waits={"gone": "30m"}))
    site.purge(query=TENANT, index=index)
    ism.add(site.name, index)
    warning, = undo_warnings(site, query={"term": {"tenant": 2}}, index=index)
    same(printed_request(warning), ("POST", f"{ISM}/remove/{index}"))
    assert warning in site.roll_back().stderr


class Ilm:
    """Keeps the index.lifecycle settings, which the server does not know, and explains indices by them."""

    def __init__(self, site, **delete_ages):
        self.site, self.settings, self.retention, self.is_readable = site, {}, {}, True
        self.policies = {}
        for name, age in delete_ages.items():
            self.policies[name] = {"phases": {"hot": {"min_age": "0ms", "actions": {"rollover": {"max_age": "1d"}}}}}
            if age:
                self.policies[name]["phases"]["delete"] = {"min_age": age, "actions": {"delete": {}}}
        site.add_front().before = self.answer

    def add(self, index, name, days_old=None):
        self.settings[index] = {"index.lifecycle.name": name, "index.lifecycle.indexing_complete": "true"}
        if days_old:
            self.settings[index]["index.lifecycle.origination_date"] = str(int(time.time() * 1000) - days_old * DAY_MS)
        return index

    def explain(self, index):
        settings = self.settings[index]
        return {"index": index, "managed": True, "policy": settings["index.lifecycle.name"],
                "lifecycle_date_millis": int(settings.get("index.lifecycle.origination_date", time.time() * 1000))}

    def answer(self, request):
        target, _, route = urllib.parse.unquote(request.path.partition("?")[0])[1:].partition("/")
        if target == "_ilm":
            name = route.removeprefix("policy/")
            if name not in self.policies:
                return 404, {"error": {"type": "resource_not_found_exception"}}
            return (200, {name: {"version": 1, "policy": self.policies[name]}}) if self.is_readable else DENIAL
        if route == "_ilm/explain":
            return 200, {"indices": {index: self.explain(index) for index in target.split(",")}}
        if route == "_lifecycle/explain":
            return 200, {"indices": {index: {"index": index, "managed_by_lifecycle": True,
                                             "lifecycle": {"enabled": True, **self.retention}}
                                     for index in target.split(",")}}
        if target not in self.settings or route:
            return None
        if request.command == "PUT":
            definition = json.loads(request.body)
            self.settings[target] = {name: definition["settings"].pop(name) for name in list(definition["settings"])
                                     if name.startswith("index.lifecycle.")}
            return request.forward(definition)
        status, text = request.forward()
        answer = json.loads(text)
        if request.command == "GET" and status == 200:
            answer[target]["settings"] |= self.settings[target]
        return status, answer


@case()
def a_hold_names_the_ilm_that_deletes(site):
    ilm = Ilm(site, monthly="30d", forever=None)
    doomed = [ilm.add(create(site, suffix), "monthly") for suffix in "ab"]
    ilm.add(create(site, "c"), "forever")
    ilm.add(create(site, "d"), "missing")
    warning, = hold_warnings(site, "first")
    assert "monthly will" in warning, warning
    same(printed_request(warning), ("POST", f"/{','.join(doomed)}/_ilm/remove"))
    ilm.is_readable = False
    same([" may " in warning for warning in hold_warnings(site, "second")], [True, True])


@case("opensearch")
def a_hold_names_a_streams_retention(site):
    ilm = Ilm(site)
    site.add_stream([{str(n): {"@timestamp": OLD, "tenant": 1}} for n in range(2)])
    same(hold_warnings(site, "first", site.name), [])
    ilm.retention = {"data_retention": "7d"}
    warning, = hold_warnings(site, "second", site.name)
    same(printed_request(warning), ("PUT", f"/_data_stream/{site.name}/_lifecycle"))


@case()
def ilm_does_not_delete_a_restored_index(site):
    ilm, pattern = Ilm(site, monthly="30d"), f"{site.name}-*"
    indices = [ilm.add(create(site, days), "monthly", days) for days in (31, 10, 0)]
    warning, = undo_warnings(site, *DROP, index=pattern)
    assert indices[0] in warning, warning
    warning, = undo_warnings(site, query=TENANT, index=pattern)
    same(printed_request(warning), ("POST", f"/{indices[0]}/_ilm/remove"))
    for is_readable, expected in [(True, ["", "monthly", "monthly"]), (False, ["", "", "monthly"])]:
        ilm.is_readable = is_readable
        site.purge(*DROP, index=pattern)
        site.roll_back()
        same([ilm.settings[index]["index.lifecycle.name"] for index in indices], expected)
        same(len(site.documents(pattern)), 9)
