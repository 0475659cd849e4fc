# SPDX-License-Identifier: Apache-2.0
"""What a data stream gets back."""
from harness import KILLED, same
from search_site import NEW, OLD, OPENSEARCH, case

BY_AGE = ("--older-than", "90d", "--column", "@timestamp")
FAILED = {str(n): {"@timestamp": OLD, "status": "failed"} for n in range(5)}


def status_is(kind):
    return {"mappings": {"properties": {"status": {"type": kind}}}}


def change_template(site):
    site.set_template(**status_is("integer"))
    site.call("POST", f"/{site.name}/_rollover")
    site.put({"new": {"@timestamp": NEW, "status": 500}}, verb="create")


@case(*OPENSEARCH)
def documents_return_to_their_own_index_byte_for_byte(site):
    site.call("PUT", f"/_ingest/pipeline/{site.name}", {"processors": [{"append": {"field": "seen", "value": 1}}]})
    site.add_stream([{**FAILED, "odd": ' { "@timestamp" : "%s", "n": 1.10 }' % OLD}], **status_is("keyword"))
    site.call("PUT", f"/{site.name}/_create/lines", '{\n "@timestamp": "%s"\n}' % OLD)
    change_template(site)
    site.configure({"default_pipeline": site.name}, site.backing()[0])
    before = site.documents()
    site.purge(*BY_AGE, "--drop-indices")
    same((site.ids(), len(site.backing())), ({"new"}, 2), "it could not return if it were dropped")
    site.add_front()
    site.roll_back()
    same(site.documents(), before)

    site.purge(*BY_AGE)
    site.once(lambda request: b'"upsert"' in request.body, lambda request: (request.forward(), (None, None))[1])
    site.roll_back()
    same((site.documents(), site.counts()["conflicts"]), (before, 0))


@case(*OPENSEARCH)
def an_id_may_be_in_two_backing_indices(site):
    site.add_stream([FAILED, {"3": {"@timestamp": NEW}}])
    before = site.documents()
    site.purge(*BY_AGE)
    site.roll_back()
    same(site.documents(), before)


@case(*OPENSEARCH)
def a_closed_backing_index_does_not_block_the_undo(site):
    site.add_stream([{"first": {"@timestamp": OLD}}, FAILED, {"new": {"@timestamp": NEW}}])
    closed, *others = site.backing()
    site.call("POST", f"/{closed}/_close")
    for words in (), ("--drop-indices",):
        site.purge(*BY_AGE, *words)
        site.roll_back(fault="restore.after=kill", code=KILLED)
        site.roll_back()
        same(sorted(key[1] for key in site.documents(",".join(site.backing()[1:]))), [*FAILED, "new"], words)


@case(*OPENSEARCH)
def documents_go_to_the_newest_index_if_their_own_does_not_take_them(site):
    site.add_stream([FAILED, {"new": {"@timestamp": NEW}}])
    old, newest = site.backing()
    front = site.add_front()
    site.purge(*BY_AGE)
    site.call("PUT", f"/{old}/_block/write")
    site.roll_back()
    same(site.ids(newest), {*FAILED, "new"})

    def forbid_upserts(request):
        if b'"upsert"' in request.body:
            rejection = {"update": {"status": 400, "error": {"type": "illegal_argument_exception", "reason": "no"}}}
            return 200, {"items": [rejection] * request.body.count(b'"upsert"')}
    site.purge(*BY_AGE)
    front.before = forbid_upserts
    site.roll_back()
    same(site.ids(newest), {*FAILED, "new"})


@case(*OPENSEARCH)
def a_dropped_index_returns_alone_if_the_template_has_changed_since(site):
    site.add_stream([FAILED, {}], **status_is("keyword"))
    old = site.backing()[0]
    before = site.documents(old)
    site.purge(*BY_AGE, "--drop-indices", "--allow-all")
    change_template(site)
    assert old in site.roll_back().stderr
    same((site.documents(old), site.ids()), (before, {"new"}))
