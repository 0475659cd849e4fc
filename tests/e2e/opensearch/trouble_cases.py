# SPDX-License-Identifier: Apache-2.0
"""Writers, lost replies, replaced indices and an overloaded server."""
import json

from harness import BLOCKED, KILLED, STORE, same, until
from search_site import BY_AGE, OLD, Request, case, make_documents

TENANT = {"term": {"tenant": 1}}


@case()
def only_the_archived_version_is_deleted(site):
    site.create(shards=1)
    site.add_front()

    def write(_):
        site.put({"1": {"tenant": 2}, "4": {"tenant": 1, "n": "newer"}})
        site.call("DELETE", f"/{site.name}/_doc/7")
    site.once(Request.is_delete, write)
    site.purge(query=TENANT)
    same((site.ids() & {"1", "4", "7"}, site.counts()["done"]), ({"1"}, 18))
    site.roll_back()
    same((site.ids() & {"1", "4", "7"}, site.counts()["conflicts"]), ({"1", "4"}, 0))
    assert b"newer" in site.documents()[site.name, "4", None]


@case()
def a_lost_or_repeated_delete_loses_nothing(site):
    before = site.create(shards=1)
    site.add_front()
    for action in (lambda request: (request.forward(), (None, None))[1],
                   lambda request: (request.forward(), (504, b"<html>"))[1],
                   lambda request: (request.forward(), request.forward())[1]):  # as after a failover
        seen = site.once(Request.is_delete, action)
        site.purge(query=TENANT)
        same((len(site.ids()), len(seen)), (40, 1))
        site.roll_back()
        same(site.documents(), before)
    same([site.counts(op)["done"] for op in "12"], [20, 20])


@case()
def a_replaced_index_is_left_alone(site):
    site.create(shards=1)
    site.add_front()

    def read_and_replace(request):
        answer = request.forward()
        site.call("DELETE", f"/{site.name}")
        site.create(shards=1)
        return answer
    site.once(lambda request: b'"_seq_no"' in request.body and b'"size":7' in request.body, read_and_replace)
    site.purge("--batch-max", "7", "--batch-min", "7", query=TENANT, code=BLOCKED)
    same(len(site.ids()), 60)


@case()
def a_moved_alias_blocks_the_rest(site):
    alias, second = f"live.{site.name}", f"{site.name}-2"
    site.create(aliases={alias: {}})
    site.create(index=second)
    site.purge(query=TENANT, index=alias, fault="erase.read=kill", code=KILLED)
    site.call("POST", "/_aliases", {"actions": [{"remove": {"index": site.name, "alias": alias}},
                                                {"add": {"index": second, "alias": alias}}]})
    site.drover("run", "1", code=BLOCKED)
    same(len(site.ids(second)), 60)


@case()
def rejected_items_are_sent_again_alone(site):
    before = site.create(shards=1)
    site.add_front()
    sizes = []

    def reject_half(request):
        if not (request.is_delete() or request.body.startswith(b'{"create"')):
            return None
        lines = request.body.splitlines(keepends=True)
        step = 1 if request.is_delete() else 2
        count = len(lines) // step
        sizes.append(count)
        answer = json.loads(request.forward(b"".join(lines[:(count + 1) // 2 * step]))[1])
        rejection = {"delete": {"status": 429, "error": {"type": "rejected_execution_exception", "reason": "full"}}}
        return 200, {"items": answer["items"] + [rejection] * (count // 2)}
    site.front.before = reject_half
    site.purge("--batch-min", "20", query=TENANT)
    same((sizes, site.counts()["done"], len(site.ids())), ([20, 10, 5, 2, 1], 20, 40))
    site.roll_back()
    same(site.documents(), before)


@case()
def a_full_write_queue_is_waited_for(site):
    site.create()
    front = site.add_front()
    pools = [{"node_name": "busy", "queue": "9000", "queue_size": "10000"}]
    front.before = lambda request: (200, pools) if request.path.startswith("/_cat/thread_pool") else None
    with site.waiting(site.purge_words(query=TENANT), lambda status: status["brake"] == "write_queue"):
        same(len(site.ids()), 60)
        pools[0]["queue"] = "0"
    same(len(site.ids()), 40)


@case()
def a_full_disk_is_explained_and_lets_indices_be_dropped(site):
    site.create()
    whole = f"{site.name}-old"
    site.create({key: {"at": OLD} for key in make_documents()}, whole)
    # This is the block of the flood watermark. The test's server does not watch its disk, so the block stays.
    site.configure({"index.blocks.read_only_allow_delete": True}, f"{site.name}*")
    site.purge(*BY_AGE, "--drop-indices", "--allow-all", index=whole)
    assert not site.exists(whole)
    with site.waiting(site.purge_words(query=TENANT), lambda status: status["brake"] == "disk_space"):
        assert "--drop-indices" in site.json("status", "last")["waiting"]
        site.configure({"index.blocks.read_only_allow_delete": None})
    same(len(site.ids()), 40)


@case()
def a_shard_that_does_not_answer_is_an_error(site):
    site.call("PUT", f"/{site.name}?wait_for_active_shards=0", {
        "settings": {"number_of_shards": 2, "routing.allocation.enable": "none", "number_of_replicas": 0},
        "mappings": {"properties": {"tenant": {"type": "long"}}}})
    site.call("POST", "/_cluster/reroute", {"commands": [{"allocate_empty_primary": {
        "index": site.name, "shard": 0, "node": "node-0", "accept_data_loss": True}}]})
    until(lambda: site.call("GET", f"/_cluster/health/{site.name}")["active_shards"] == 1)
    site.purge(query=TENANT, code=STORE)
    site.configure({"routing.allocation.enable": None})
    site.put(make_documents())
    front = site.add_front()

    def lose_a_shard(request):
        status, body = request.forward()
        return status, body.replace(b'"successful":2', b'"successful":1') if "_search" in request.path else body
    front.before = lose_a_shard
    site.purge(query={"term": {"tenant": 2}}, code=STORE)
    same(len(site.ids()), 60)


@case("opensearch")
def a_proxys_404_is_no_missing_index(site):
    site.create()
    site.add_front()

    def go_away(_):
        site.front.before = lambda _: (404, b"default backend - 404")
    site.once(lambda request: request.is_delete(), go_away)
    site.purge("--batch-max", "5", "--batch-min", "5", query={"term": {"tenant": 1}}, code=BLOCKED)
    site.front.before = lambda _: None
    site.drover("quarantine", "retry", "1")
    site.drover("run", "1")
    same((len(site.ids()), site.counts()["done"]), (40, 20))
