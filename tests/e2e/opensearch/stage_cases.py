# SPDX-License-Identifier: Apache-2.0
"""Indices in the later stages of their life: blocked, resized, closed or mounted from a snapshot."""
import ageing
from ageing import CLOSE, DELETE, FORCE_MERGE, READ_ONLY, ROLLOVER, SHRINK, chain
from harness import KILLED, REFUSED, same
from product_cases import add_hold
from search_site import BY_AGE, NEW, OLD, OPENSEARCH, case, make_documents

TENANT = {"term": {"tenant": 1}}
DROP = (*BY_AGE, "--drop-indices", "--allow-all")
ALL_OLD = {key: {**source, "at": OLD} for key, source in make_documents().items()}
ALONE = {"number_of_replicas": 0}


def create(site, suffix, documents=None, lock=None, shards=2):
    index = f"{site.name}-{suffix}"
    site.create(documents, index, shards, ALONE)
    if lock == "closed":
        site.call("POST", f"/{index}/_close")
    elif lock:
        site.call("PUT", f"/{index}/_block/{lock}")
    return index


def read_closed(site, index):
    site.call("POST", f"/{index}/_open")
    documents = site.documents(index)
    site.call("POST", f"/{index}/_close")
    return documents


def messages(plan, code):
    return " ".join(warning["message"] for warning in plan["warnings"] if warning["code"] == code)


@case(*OPENSEARCH)
def indices_that_a_policy_has_aged_are_purged_dropped_and_restored(site):
    ism, alias, pattern = ageing.start(site), f"live.{site.name}", f"{site.name}-*"
    closed, shrunk = f"{site.name}-000001", f"{site.name}-000001_shrunken"
    before = site.create(ALL_OLD, closed, 4, ALONE, aliases={alias: {"is_write_index": True}})
    ism.put_policy(site.name, chain(hot=[ROLLOVER], warm=[READ_ONLY, FORCE_MERGE, SHRINK], cold=[CLOSE],
                                    gone=[DELETE], waits={"gone": "30d"}))
    ism.add(site.name, closed, rollover_alias=alias)
    same(ism.age(closed), "cold")
    site.put({"young": {"at": NEW}}, alias)
    copied = site.documents(shrunk)

    def is_as_before():
        same((site.lock_of(closed), site.lock_of(shrunk)), ({"write", "closed"}, {"write"}))
        same((read_closed(site, closed), site.documents(shrunk)), (before, copied))
    site.purge("--lift-blocks", "--open-closed", "--batch-min", "3", "--batch-max", "3", query=TENANT, index=pattern)
    same((len(read_closed(site, closed)), len(site.ids(shrunk)), site.counts()["done"]), (40, 40, 40))
    site.roll_back()
    is_as_before()
    site.purge(*DROP, "--open-closed", "--batch-min", "7", "--batch-max", "7", index=pattern)
    same((site.exists(closed), site.exists(shrunk), site.counts()["done"]), (False, False, 120))
    site.roll_back()
    is_as_before()


@case()
def resized_indices_are_read_once_in_any_batch(site):
    source = create(site, "source", ALL_OLD, "write", shards=4)
    for verb, shards in ("shrink", 1), ("split", 8), ("clone", 4):
        index = f"{site.name}-{verb}"
        site.call("POST", f"/{source}/_{verb}/{index}?wait_for_active_shards=1", {
            "settings": {"index.number_of_shards": shards, "index.number_of_replicas": 0, "index.blocks.write": None}})
        site.call("GET", f"/_cluster/health/{index}?wait_for_status=green")
        before = site.documents(index)
        site.configure({"max_result_window": 1 if verb == "shrink" else None}, index)
        site.purge(query=TENANT, index=index, fault="erase.after@3=kill", code=KILLED)
        site.drover("run", "last")
        same(site.counts()["done"], 20, verb)
        site.roll_back()
        site.configure({"max_result_window": None}, index)
        site.purge(*DROP, "--batch-min", "2", "--batch-max", "2", index=index)
        same((site.exists(index), site.counts()["done"]), (False, 60), verb)
        site.roll_back()
        same(site.documents(index), before, verb)


@case()
def a_blocked_index_stays_until_its_block_may_be_lifted(site):
    free, blocked, frozen = create(site, "a"), create(site, "b", lock="write"), create(site, "c", lock="read_only")
    pattern = f"{site.name}-*"
    before = site.documents(pattern)
    said = messages(site.plan(query=TENANT, index=pattern), "items_stay")
    assert blocked in said and frozen in said and "--lift-blocks" in said, said
    site.purge(query={"match_all": {}}, index=pattern, code=REFUSED)
    site.purge(query=TENANT, index=pattern)
    same([len(site.ids(index)) for index in (free, blocked, frozen)], [40, 60, 60])
    add_hold(site, "case", pattern, {"ids": {"values": ["1"]}})
    site.purge("--lift-blocks", query=TENANT, index=pattern)
    same([(len(site.ids(index)), site.lock_of(index)) for index in (blocked, frozen)],
         [(41, {"write"}), (41, {"read_only"})])
    site.drover("restore", "2", "--table", blocked, "--key", "4", "--yes")
    same((len(site.ids(blocked)), site.lock_of(blocked)), (42, {"write"}))
    site.roll_back(op="2")
    site.roll_back(op="2")
    site.roll_back(op="1")
    same((site.documents(pattern), site.lock_of(blocked), site.lock_of(frozen)), (before, {"write"}, {"read_only"}))


@case()
def a_lock_returns_however_a_killed_purge_ends(site):
    index = create(site, "old", lock="write", shards=1)
    before = site.documents(index)
    site.call("POST", f"/{index}/_close")
    for ending in ("run", "stop", "rollback"):
        site.purge("--lift-blocks", "--open-closed", "--allow-all", query=TENANT, index=index,
                   fault="erase.after=kill", code=KILLED)
        same(site.lock_of(index), set())
        site.drover(ending, "last", *["--yes"] * (ending == "rollback"))
        same(site.lock_of(index), {"write", "closed"}, ending)
        if ending != "rollback":
            site.roll_back(fault="restore.after=kill", code=KILLED)
            site.roll_back()
        same((site.lock_of(index), read_closed(site, index)), ({"write", "closed"}, before), ending)


@case()
def a_block_that_came_after_the_purge_outlasts_a_killed_undo(site):
    index = create(site, "old")
    site.purge("--lift-blocks", query=TENANT, index=index)
    site.call("PUT", f"/{index}/_block/write")
    for words, count in (("restore", "1", "--key", "1"), 41), (("rollback", "1"), 60):
        site.drover(*words, "--yes", fault="search.unlocked=kill", code=KILLED)
        same(site.lock_of(index), set())
        site.drover("run", "2" if words[0] == "restore" else "1", code=None)
        same((site.lock_of(index), len(site.ids(index))), ({"write"}, count), words)


@case()
def a_closed_index_is_dropped_only_if_all_of_it_is_due(site):
    pattern = f"{site.name}-*"
    create(site, "open", {"young": {"at": NEW}})
    due, mixed = create(site, "due", ALL_OLD, "closed"), create(site, "mixed", lock="closed")
    held, empty = create(site, "held", ALL_OLD, "closed"), create(site, "empty", {}, "closed")
    added = add_hold(site, "case", held, TENANT)
    assert "closed" in added.stderr, added.stderr
    words = (*BY_AGE, "--drop-indices")
    assert "--open-closed" in messages(site.plan(*words, index=pattern), "not_searched")
    site.purge(*words, "--open-closed", index=due, code=REFUSED)
    same(site.plan(*words, "--open-closed", "--sample", "5", index=pattern)["estimate_known"], False)
    same(site.lock_of(due), {"closed"})
    site.purge(*words, "--open-closed", "--irreversible", index=pattern)
    same((site.exists(due), site.counts()["done"]), (False, 60 + 45 + 40))
    same([(site.lock_of(index), len(read_closed(site, index))) for index in (mixed, held, empty)],
         [({"closed"}, 15), ({"closed"}, 20), ({"closed"}, 0)])


def hold_findings(site):
    checks = site.json("health", code=None)["checks"]
    return {name for name in ("shrunken_holds", "uncounted_holds") if checks[name]["count"]}


@case()
def closing_an_index_is_not_a_loss_of_held_documents(site):
    index = create(site, "held")
    add_hold(site, "case", index, TENANT)
    site.call("POST", f"/{index}/_close")
    same(hold_findings(site), {"uncounted_holds"})
    site.call("POST", f"/{index}/_open")
    site.call("DELETE", f"/{index}/_doc/1")
    same(hold_findings(site), {"shrunken_holds"})


@case()
def a_loss_shows_beside_a_closed_index(site):
    index = create(site, "open")
    create(site, "shut", lock="closed")
    add_hold(site, "case", f"{site.name}-*", TENANT)
    site.call("DELETE", f"/{index}/_doc/1")
    same(hold_findings(site), {"shrunken_holds", "uncounted_holds"})


@case()
def a_new_template_does_not_keep_a_dropped_index_out(site):
    index, alias = f"{site.name}-old", f"all.{site.name}"
    before = site.create({"1": {"at": OLD, "host": "web-1"}}, index, aliases={alias: {}})
    site.create({"2": {"at": NEW}}, f"{site.name}-new", aliases={alias: {}})
    mapping = site.call("GET", f"/{index}/_mapping")
    site.stack.callback(site.server.send, "DELETE", f"/_index_template/{site.name}")
    for mappings in {"properties": {"host.name": {"type": "keyword"}}}, {"_source": {"excludes": ["host"]}}:
        site.purge(*DROP, index=index)
        site.call("PUT", f"/_index_template/{site.name}",
                  {"index_patterns": [f"{site.name}-*"], "template": {"mappings": mappings}})
        site.roll_back()
        same((site.documents(index), site.call("GET", f"/{index}/_mapping")), (before, mapping))
        same((site.ids(alias), site.lock_of(index)), ({"1", "2"}, set()))
        same(site.call("GET", "/drover-blank-*?expand_wildcards=all"), {})


@case()
def a_copy_gets_the_mapping_of_its_documents(site):
    kept, dropped = create(site, "kept"), create(site, "dropped", ALL_OLD)
    mapping = site.call("GET", f"/{kept}/_mapping")[kept]
    for index, words, count in (kept, BY_AGE, 45), (dropped, DROP, 60):
        copy = f"{index}-copy"
        site.purge(*words, index=index)
        site.drover("restore", "last", "--into", copy, "--dry-run")
        assert not site.exists(copy)
        site.drover("restore", "last", "--into", copy, "--yes")
        same((len(site.ids(copy)), site.call("GET", f"/{copy}/_mapping")[copy]), (count, mapping))
    assert not site.exists(dropped)


@case()
def a_hold_stops_the_drop_only_where_it_holds_something(site):
    pattern = f"{site.name}-*"
    held, free = create(site, "held", ALL_OLD), create(site, "free", {"a": {"at": OLD, "tenant": 2}})
    add_hold(site, "by-pattern", pattern, TENANT)
    add_hold(site, "by-name", free, TENANT)
    site.purge(*DROP, index=pattern)
    same((site.exists(free), len(site.ids(held))), (False, 20))
    site.roll_back()
    site.purge(*DROP, index=free, fault="partition.secured=kill", code=KILLED)
    add_hold(site, "late", free, {"term": {"tenant": 2}})
    site.drover("run", "last", code=None)
    same(site.ids(free), {"a"})


@case()
def somebody_elses_block_outlasts_a_refused_drop(site):
    index = create(site, "old", ALL_OLD)
    site.add_front()

    def write_and_block(_):
        site.put({"young": {"at": NEW}}, index)
        site.call("PUT", f"/{index}/_block/write")
    site.once(lambda request: b'"_seq_no"' in request.body and b'"size":7' in request.body, write_and_block)
    site.purge(*DROP, "--batch-min", "7", "--batch-max", "7", "--run-time", "3s", index=index, code=None)
    same((site.lock_of(index), len(site.ids(index))), ({"write"}, 61))


@case()
def a_rollback_warns_of_an_index_that_a_late_write_has_made(site):
    index = create(site, "old", ALL_OLD, "closed")
    site.purge(*DROP, "--open-closed", index=index)
    site.put({"late": {"other": 1}}, index)
    assert "--rename-table" in site.roll_back().stderr
    same((site.lock_of(index), len(site.ids(index))), (set(), 61))


@case("opensearch")
def an_imported_archive_unlocks_its_index_too(site):
    index = create(site, "old", lock="write")
    before = site.documents(index)
    site.purge("--lift-blocks", query=TENANT, index=index)
    lost, site.data = site.data, site.folder / "new"
    site.drover("archive", "import", lost / "archive")
    site.roll_back()
    same((site.documents(index), site.lock_of(index)), (before, {"write"}))


@case(*OPENSEARCH)
def a_searchable_snapshot_keeps_its_documents_and_says_so(site):
    pattern = f"{site.name}-*"
    free, mounted = create(site, "a"), create(site, "b", ALL_OLD)
    site.mount(mounted)
    before = site.documents(mounted)
    assert mounted in messages(site.plan("--lift-blocks", query=TENANT, index=pattern), "items_stay")
    site.purge("--lift-blocks", query=TENANT, index=pattern)
    same((len(site.ids(free)), site.documents(mounted)), (40, before))
    site.purge("--lift-blocks", query=TENANT, index=mounted, code=REFUSED)
    assert mounted in messages(site.plan(*DROP, index=mounted), "items_stay")
    site.purge(*DROP, index=mounted)
    assert not site.exists(mounted)
    site.roll_back()
    same(site.documents(mounted), before)
