# SPDX-License-Identifier: Apache-2.0
"""What comes back, and what is refused because it could not."""
import json
import time

from harness import BLOCKED, KILLED, REFUSED, returns, same
from pasting import follow_printed_lines
from search_site import BY_AGE, NEW, OLD, OPENSEARCH, case, make_documents

TENANT = {"term": {"tenant": 1}}


@case()
def sources_come_back_byte_for_byte(site):
    odd = ['a/b?c#d', 'é "quoted" \\ \U0001F600', "+ %41", " "]
    site.create({"stays": {"tenant": 0}, ("twin", "a"): {"tenant": 1, "n": 1.5}, ("twin", "c"): {"tenant": 0},
                 **{key: ' { "tenant" : 1, "n": 1.10, "big": "\\u00e9\\/", "a.b": 18446744073709551616.0 }\t'
                    for key in odd}}, shards=5)
    site.call("PUT", f"/{site.name}/_doc/pretty%2F%C3%A9?routing=x%26y", '\n{\r\n  "tenant": 1\n}\n')
    before = site.documents()
    same(len(before), 8)
    site.configure({"max_result_window": 1})
    site.purge(query=TENANT)
    site.configure({"max_result_window": None})
    same(set(site.documents()), {(site.name, "stays", None), (site.name, "twin", "c")})
    site.drover("restore", "1", "--key", odd[1], "--yes")
    same(site.ids(), {"stays", "twin", odd[1]})
    site.drover("restore", "1", "--filter", '{"a.b": {"gt": 1}}', "--yes")
    same(site.ids(), {"stays", "twin", *odd})
    site.roll_back(op="1")
    same(site.documents(), before)


@case()
def printed_lines_work_as_printed(site):
    site.create()
    how = (site.data, site.purge_words(query=TENANT), site.documents)
    if site.server.name == "opensearch":
        follow_printed_lines("opensearch.purge", *how, variables=site.variables)
    else:
        follow_printed_lines("elasticsearch.purge", *how, variables=site.variables)


@case()
def a_rollback_never_overwrites(site):
    site.create()
    site.purge(query=TENANT)
    site.put({"1": {"tenant": "7"}})
    dry = site.json("rollback", "1", "--dry-run", code=None)["items"]
    same((dry["missing"], dry["conflicts"], len(site.ids())), (19, 1, 41))
    site.roll_back(code=None)
    same((site.counts()["undone"], site.counts()["conflicts"]), (19, 1))
    same(site.documents()[site.name, "1", None], b'{"tenant": "7"}')
    states = returns(site.json("archive", "find", "tenant=1"))
    same((states["1"], sorted(states.values())), ("failed", ["back"] * 19 + ["failed"]))


@case()
def a_missing_index_is_not_guessed(site):
    before = site.create()
    site.purge(query=TENANT)
    site.call("DELETE", f"/{site.name}")
    site.roll_back(code=BLOCKED)
    assert not site.exists(site.name)
    copy, strict = f"{site.name}-copy", f"{site.name}-strict"
    site.drover("restore", "1", "--into", copy, "--yes", code=(REFUSED, BLOCKED))
    assert not site.exists(copy)
    site.create({}, strict, mappings={"properties": {"email": {"type": "long"}}})
    run = site.drover("restore", "1", "--into", strict, "--yes", code=BLOCKED)
    assert "user1@" not in run.stdout + run.stderr + json.dumps(site.json("status", "last"))
    site.create({}, copy)
    site.roll_back("--rename-table", f"{site.name}={copy}", op="1")
    same(sorted(site.documents(copy).values()), sorted(s for key, s in before.items() if int(key[1]) % 3 == 1))


@case()
def an_incomplete_source_is_refused(site):
    forms = {"excludes": {"mappings": {"_source": {"excludes": ["email"]}}},
             "disabled": {"mappings": {"_source": {"enabled": False}}}}
    if site.server.name == "elasticsearch":
        forms["synthetic"] = {"settings": {"index.mapping.source.mode": "synthetic"}}
    elif site.call("GET", "/")["version"]["number"] >= "3.2":
        forms["derived"] = {"settings": {"index.derived_source.enabled": True},
                            "mappings": {"properties": {"email": {"type": "keyword"}}}}
    for name, form in forms.items():
        index = f"{site.name}-{name}"
        site.create(index=index, **form)
        assert "_source" in site.purge(query=TENANT, index=index, code=REFUSED).stderr
        same(len(site.ids(index)), 60)
        if name == "disabled":
            site.purge("--allow-rejected", query=TENANT, index=index, code=REFUSED)
            site.purge("--irreversible", query=TENANT, index=index)
            same(len(site.ids(index)), 40)
        else:
            assert "incomplete_undo" in site.warnings("--allow-rejected", query=TENANT, index=index)
            site.purge("--allow-rejected", query=TENANT, index=index)
            site.roll_back()
            same(len(site.ids(index)), 60)


@case()
def the_rehearsal_finds_a_mapping_that_rejects_its_own_documents(site):
    before = site.create(mappings={"dynamic": False, "properties": {"tenant": {"type": "long"}}})
    site.call("PUT", f"/{site.name}/_mapping", {"dynamic": "strict"})
    assert "strict_dynamic_mapping" in site.purge(query=TENANT, code=REFUSED).stderr
    same(site.documents(), before)


@case(*OPENSEARCH)
def pipelines_do_not_run_again_unnoticed(site):
    site.call("PUT", f"/_ingest/pipeline/{site.name}", {"processors": [{"append": {"field": "seen", "value": 1}}]})
    before = site.create(settings={"default_pipeline": site.name})
    site.purge(query=TENANT)
    site.configure({"final_pipeline": site.name})
    site.roll_back(code=BLOCKED)
    same((site.counts()["misfits"], len(site.ids())), (20, 40))
    assert "final_pipeline" in site.purge(query={"term": {"tenant": 2}}, code=REFUSED).stderr
    site.configure({"final_pipeline": None})
    site.roll_back()
    same(site.documents(), before)


@case()
def external_versions_come_back(site):
    site.create({}, settings={"gc_deletes": "2s"})
    site.put(make_documents(6), version=100, version_type="external")
    before = site.documents()
    site.purge(query=TENANT)
    site.roll_back()
    same(site.documents(), before)
    same(site.call("GET", f"/{site.name}/_doc/1")["_version"], 100)
    site.put({"1": {"tenant": 2}}, version=101, version_type="external")


@case(*OPENSEARCH)
def joins_are_named_and_keep_their_routing(site):
    before = site.create({"p": {"link": "question"}, "q": {"link": "question"},
                          ("c", "p"): {"link": {"name": "answer", "parent": "p"}}},
                         mappings={"properties": {"link": {"type": "join", "relations": {"question": "answer"}}}})
    assert "items_stay" in site.warnings(query={"ids": {"values": ["p"]}})
    site.purge(query={"bool": {"should": [{"ids": {"values": ["p"]}}, {"parent_id": {"type": "answer", "id": "p"}}]}})
    same(site.ids(), {"q"})
    site.roll_back()
    same(site.documents(), before)


@case(*OPENSEARCH)
def documents_return_to_their_data_stream_once(site):
    site.add_stream([{f"{n}-{i}": {"@timestamp": at} for i, at in enumerate(times)}
                     for n, times in enumerate([(OLD, OLD), (OLD, NEW), (OLD,)])])
    before = {key[1]: source for key, source in site.documents().items()}
    site.purge("--older-than", "90d", "--column", "@timestamp", "--drop-indices")
    same(site.ids(), {"1-1"})
    same(len(site.call("GET", f"/{site.name}")), 2, "the write index stays")
    site.roll_back(fault="restore.after=kill", code=KILLED)
    site.call("POST", f"/{site.name}/_rollover")
    site.roll_back()
    same(sorted((key[1], source) for key, source in site.documents().items()), sorted(before.items()))


def make_days(site):
    """Returns the names of an old index, an old one under a write block, one that is old in part, and all."""
    names = [f"{site.name}-{n}" for n in range(3)]
    for name in names:
        old = {key: {**source, "at": OLD} for key, source in make_documents().items()}
        site.create(None if name == names[2] else old, name, 3,
                    {"analysis.analyzer.own.tokenizer": "standard", "refresh_interval": "30s"},
                    aliases={f"all.{site.name}": {}},
                    mappings={"properties": {"email": {"type": "text", "analyzer": "own"}}})
    site.call("PUT", f"/{names[1]}/_block/write")
    return *names, f"{site.name}-*"


def definition(site, index):
    found = site.call("GET", f"/{index}?flat_settings=true")[index]
    return {**found, "settings": {name: value for name, value in found["settings"].items()
                                  if name not in ("index.uuid", "index.creation_date")}}


@case()
def old_indices_are_dropped_and_made_again(site):
    old, blocked, mixed, pattern = make_days(site)
    described = definition(site, old)
    assert "index.blocks.write" in site.purge(*BY_AGE, index=blocked, code=REFUSED).stderr
    site.create({"young": {"at": NEW}}, f"{site.name}-new")
    before = site.documents(pattern)
    same(site.plan(*BY_AGE, "--drop-indices", index=pattern)["total"], 181)
    site.purge(*BY_AGE, "--drop-indices", index=pattern)
    same((site.exists(old), site.exists(blocked), len(site.ids(mixed))), (False, False, 15))
    same(site.counts()["done"], 165)
    same(site.json("rollback", "1", "--dry-run")["items"]["missing"], 165)
    assert "--rename-table" not in site.roll_back().stderr
    same(site.documents(pattern), before)
    same((definition(site, old), site.lock_of(blocked)), (described, {"write"}))


@case()
def an_index_that_an_alias_writes_to_is_only_emptied(site):
    site.create({"1": {"at": OLD}}, f"{site.name}-1", aliases={f"only.{site.name}": {}})
    site.call("PUT", f"/{site.name}-empty")
    time.sleep(1.1)  # an age has whole seconds
    site.purge("--older-than", "0", "--column", "at", "--drop-indices", "--allow-all", index=f"{site.name}-*")
    same((list(site.call("GET", f"/{site.name}-*")), site.ids(f"only.{site.name}")), ([f"{site.name}-1"], set()))


@case()
def a_drop_survives_a_kill_at_each_point(site):
    old = make_days(site)[0]
    before, described = site.documents(old), definition(site, old)
    for point in ("erase.archived@2", "partition.archived", "partition.detached", "partition.secured",
                  "partition.dropped"):
        for is_resumed in (True, False):
            site.purge(*BY_AGE, "--drop-indices", "--allow-all", index=old, fault=f"{point}=kill", code=KILLED)
            if is_resumed:
                site.drover("run", "last")
                same((site.exists(old), site.counts()["done"]), (False, 60), point)
            site.roll_back()
            same((site.documents(old), definition(site, old)), (before, described), point)


@case()
def writes_before_a_drop_are_not_lost(site):
    old = make_days(site)[0]
    site.add_front()

    def is_block(request):
        return request.path == f"/{old}/_block/write"
    site.once(is_block, lambda _: site.put({"1": {"at": OLD, "tenant": 9}}, old))
    site.purge(*BY_AGE, "--drop-indices", "--allow-all", index=old)
    assert not site.exists(old)
    site.roll_back()
    same((len(site.ids(old)), json.loads(site.documents(old)[old, "1", None])["tenant"]), (60, 9))

    site.once(is_block, lambda _: site.put({"young": {"at": NEW}}, old))
    site.purge(*BY_AGE, "--drop-indices", "--allow-all", index=old)
    same((site.ids(old), site.counts()["done"]), ({"young"}, 60))
    site.roll_back()
    same(len(site.ids(old)), 61)
