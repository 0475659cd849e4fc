# SPDX-License-Identifier: Apache-2.0
"""What every store has: legal holds, policies, the erasure of a person, and the daemon."""
import json

from harness import INPUT, REFUSED, UNHEALTHY, ask, ask_json, for_any_store, same, serving, until
from search_site import BY_AGE, NEW, OLD, OPENSEARCH, case, make_documents
from subject_maps import review

ANN = "ann@example.com"


def add_hold(site, name, index, query=None, **how):
    return site.drover("legal-hold", "add", name, "--url", site.url, "--table", index, "--note", "dispute",
                       *(("--filter", json.dumps(query)) if query else ()), **how)


@case()
def held_documents_stay_under_any_name(site):
    alias, pattern = f"live.{site.name}", f"{site.name}-*"
    old = {key: {**source, "at": OLD} for key, source in make_documents().items()}
    site.create(old, f"{site.name}-1", aliases={alias: {}})
    add_hold(site, "typo", alias, {"term": {"tenent": 1}}, code=INPUT)
    add_hold(site, "one", alias, {"term": {"tenant": 1}})
    add_hold(site, "two", pattern, {"ids": {"values": ["0"]}})
    site.call("DELETE", f"/{site.name}-1/_alias/{alias}")
    site.create(old, f"{site.name}-2")
    same(site.plan(*BY_AGE, "--allow-all", index=pattern)["held"], 22)
    site.purge(*BY_AGE, "--allow-all", "--drop-indices", index=pattern)
    same((len(site.ids(f"{site.name}-1")), site.ids(f"{site.name}-2"), site.counts()["held"]), (21, {"0"}, 22))
    for name in ("one", "two"):
        site.drover("legal-hold", "release", name, "--note", "settled")
    site.purge(*BY_AGE, "--drop-indices", index=pattern)
    same(site.call("GET", f"/{pattern}"), {})


@case()
def a_policy_does_each_nights_work(site):
    def write(query):
        site.data.mkdir(exist_ok=True)
        (site.data / "policies.yaml").write_text(
            f"policies:\n  logs:\n    store: {site.url}\n    index: {site.name}-*\n    schedule: '@daily'\n"
            "    approve_above: 1000\n"
            f"    older_than: {{column: at, age: 90d}}\n    drop_indices: true\n{query}")
    write("")
    site.drover("policy", "check", site.data / "policies.yaml")
    site.drover("policy", "run", "logs")
    for night in (1, 2):
        site.create({"a": {"at": OLD, "tenant": 1}}, f"{site.name}-{night}-old")
        site.create({"a": {"at": OLD, "tenant": 1}, "b": {"at": NEW}}, f"{site.name}-{night}-new")
        site.drover("policy", "run", "logs")
        same(sorted(site.documents(f"{site.name}-*")), [(f"{site.name}-{n + 1}-new", "b", None) for n in range(night)])
        write("    query: {term: {tenant: 1}}\n")


def erase(site, places, code=0):
    site.data.mkdir(exist_ok=True)
    (site.data / "subject-map.yaml").write_text(json.dumps(
        {"version": 3, "identities": ["email"], "stores": {"search": site.url},
         "places": {name: {"store": "search", **place} for name, place in places.items()}}))
    review(site.data, site.data / "subject-map.yaml", variables=site.variables)
    site.drover("subject", "erase", f"email={ANN}", "--yes", code=code)
    return json.loads(next(site.data.glob("certificates/op-*.json")).read_text())


@case()
def a_person_is_erased_from_every_kind_of_field(site):
    users, events, texts = (f"{site.name}-{name}" for name in ("users", "events", "texts"))
    site.create({"1": {"email": ANN}, "2": {"email": "mary-" + ANN}}, users + "-v2", aliases={users: {}})
    for day in ("2026.01.01", "2026.01.02"):
        site.create({"a": {"by": [{"id": 1}]}, "b": {"by": [{"id": 2}]}}, f"{events}-{day}",
                    mappings={"properties": {"by": {"type": "nested"}}})
    # The same id stands for somebody else in another index, and under another routing.
    only_text = {"properties": {"to": {"type": "text"}}}
    site.create({"x": {"to": ANN}, ("y", "a"): {"to": ANN}, ("y", "c"): {"to": "bob"}, "z": {"to": "mary-" + ANN}},
                texts + "-a", 5, mappings=only_text)
    site.create({"x": {"to": "bob"}}, texts + "-b", mappings=only_text)
    before = site.documents(f"{site.name}-*")
    places = {"users": {"index": users, "find": {"email": "email"}},
              "events": {"index": events + "-*", "find": {"by.id": "users._id"}},
              "texts": {"index": texts + "-*", "find": {"to": "email"}}}
    certificate = erase(site, places)
    same(set(before) - set(site.documents(f"{site.name}-*")),
         {(users + "-v2", "1", None), (f"{events}-2026.01.01", "a", None), (f"{events}-2026.01.02", "a", None),
          (texts + "-a", "x", None), (texts + "-a", "y", "a")})
    assert certificate["verified"], certificate
    site.roll_back()
    same(site.documents(f"{site.name}-*"), before)
    site.create({"a": {"by": [{"id": 3}]}}, f"{events}-2026.01.03", mappings={"properties": {"by": {"type": "nested"}}})
    site.drover("subject", "check")
    assert ANN in site.drover("subject", "export", f"email={ANN}", "--json").stdout


@case()
def a_person_is_erased_by_ids_and_numbers(site):
    site.create({"7": {"email": ANN}})
    site.create({"user:7": {"n": 1}, "user:77": {"n": 2}}, f"{site.name}-keys")
    site.create({"a": {"by": "7"}, "b": {"by": "7-b"}}, f"{site.name}-words",
                mappings={"properties": {"by": {"type": "text"}}})
    erase(site, {"users": {"index": site.name, "find": {"email": "email"}},
                 "keys": {"index": f"{site.name}-keys", "keys": ["user:{users._id}"]},
                 "words": {"index": f"{site.name}-words", "find": {"by": "users._id"}, "shared": "erase"}})
    same(site.ids(f"{site.name}*"), {"user:77", "b"})


@case()
def the_second_search_finds_what_the_map_forgot(site):
    site.create({"1": {"email": ANN}})
    site.create({"1": {"message": f"mail sent to {ANN.upper()}."}, "2": {"message": "other"}}, f"{site.name}-2026.01")
    site.create({"1": {"raw": {"email": ANN}}}, f"{site.name}-raw", mappings={"dynamic": False})
    certificate = erase(site, {"users": {"index": site.name, "find": {"email": "email"}}}, (0, UNHEALTHY))
    same((site.ids(), certificate["verified"]), (set(), False))
    text = json.dumps(certificate)
    assert f"{site.name}-2*" in text and "raw.email" in text, text


@case(*OPENSEARCH)
def an_older_archive_does_not_bring_the_person_back(site):
    site.add_stream([{"a": {"@timestamp": OLD, "email": ANN}, "b": {"@timestamp": OLD, "email": "bob@example.com"}},
                     {"c": {"@timestamp": NEW, "email": ANN}, "d": {"@timestamp": NEW, "email": "eve@example.com"}}])
    site.purge("--older-than", "90d", "--column", "@timestamp", "--drop-indices")
    assert erase(site, {"events": {"index": site.name, "find": {"email": "email"}}})["verified"]
    site.roll_back(op="1", code=None)
    same((site.ids(), site.counts("1")["left_out"]), ({"b", "d"}, 1))


@case("opensearch")
def an_export_leaves_out_a_person_in_a_list(site):
    site.create({"a": {"at": OLD, "tags": [{"value": ANN}, {"value": "GET"}]}, "c": {"at": NEW},
                 "b": {"at": OLD, "tags": [{"value": "x"}]}}, mappings={"properties": {"tags": {"type": "nested"}}})
    site.purge(*BY_AGE)
    erase(site, {"spans": {"index": site.name, "find": {"tags.value": "email"}, "shared": "erase"}})
    same([json.loads(line)["_id"] for line in site.drover("archive", "export", "1").stdout.splitlines()], ["b"])


@case("opensearch")
def a_draft_names_the_alias(site):
    site.create({"1": {"email": ANN}}, f"{site.name}_xq", aliases={site.name: {}})
    draft = site.drover("subject", "map", "--url", site.url).stdout
    assert site.name in draft and f"{site.name}_xq" not in draft, draft


@case("opensearch")
def a_draft_proposes_only_what_an_index_can_do(site):
    mail = {"reply_to": {"address": ANN}, "from": {"address": ANN}, "direction": "inbound"}
    site.create({"1": {"user": {"email": ANN}, "email": mail}})
    draft = site.drover("subject", "map", "--url", site.url).stdout
    same([word in draft for word in ("email.from.address", "email.direction", "mask:")], [True, False, False], draft)


@case()
def a_held_person_stays(site):
    site.create({"1": {"email": ANN, "at": OLD}, "2": {"email": "bob@example.com", "at": OLD}})
    site.data.mkdir()
    (site.data / "subject-map.yaml").write_text(json.dumps({"version": 3, "identities": ["email"], "places": {
        "users": {"store": site.url, "index": site.name, "find": {"email": "email"}}}}))
    site.drover("legal-hold", "add", "case", f"email={ANN}", "--note", "dispute")
    site.put({"3": {"email": ANN, "at": OLD}})
    site.purge(*BY_AGE)
    same(site.ids(), {"1", "3"})
    site.drover("subject", "erase", f"email={ANN}", "--yes", code=(0, REFUSED))
    same(site.ids(), {"1", "3"})


@case("opensearch")
def the_daemon_runs_the_job_and_keeps_its_own_keys(site):
    site.create()
    (site.folder / "tokens").write_text("operate:ann:operator-token-0123456789abcdef\n")
    (site.folder / "tokens").chmod(0o600)
    job = {"kind": "opensearch.purge", "store": site.url, "index": site.name, "query": {"term": {"tenant": 1}}}
    with serving("--data", site.data, "--tokens", site.folder / "tokens", *for_any_store(site.folder / "config"),
                 variables=site.variables) as daemon:
        def post(**more):
            return ask(daemon.port, "POST", "/operations", job | more,
                       {"Authorization": "Bearer operator-token-0123456789abcdef"})[0]
        same([post(store=site.url + option) for option in ("?auth=aws", "?key_file=/k")], [403, 403])
        same(post(), 202)
        until(lambda: len(site.ids()) == 40)
    with serving("--data", site.data) as daemon:
        assert "opensearch.purge" in json.dumps(ask_json(daemon.port, "/kinds"))
