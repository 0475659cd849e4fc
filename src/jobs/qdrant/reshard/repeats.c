/* SPDX-License-Identifier: Apache-2.0 */
/* Looks for ids that exist under several shard keys. A read across keys shows only one of them, so
 * the comparison cannot see the others. Worker threads. */
#include "jobs/qdrant/reshard/reshard_private.h"

#include "base/hash.h"

/* Keys are visited in the order of these numbers, which a new key does not shift. */
static int64_t number_of(struct dr_json_span key)
{
    return (int64_t)(dr_fnv1a(DR_FNV_START, key.at, key.len) >> 2);
}

/* The key with the lowest number from `from` on; absent if there is none. */
static struct dr_json_span find_key(const struct dr_qdrant_collection *c, int64_t from)
{
    struct dr_json_span found = {};
    for (size_t i = 0; i < json_array_size(c->keys); i++) {
        const struct dr_json_span key = reshard_span(json_string_value(json_array_get(c->keys, i)));
        if (number_of(key) >= from && (found.at == nullptr || number_of(key) < number_of(found))) {
            found = key;
        }
    }
    return found;
}

static enum dr_code send_for_id(struct reshard_run *run, struct dr_qdrant_call call, const char *id,
                                struct dr_json_span key, struct dr_qdrant_answer *out,
                                struct dr_err *err)
{
    struct dr_str body = {};
    dr_str_addf(&body, "{\"%s\":[%s]", call.is_write ? "points" : "ids", id);
    dr_qdrant_add_member(&body, "shard_key", key);
    dr_str_addc(&body, '}');
    return dr_qdrant_send_built(run->client, call, &body, out, err);
}

/* The point may also have moved since it was seen under `first`. */
static enum dr_code settle_repeat(struct reshard_run *run, enum reshard_side side, const char *id,
                                  struct dr_json_span first, struct dr_json_span second,
                                  struct dr_err *err)
{
    struct dr_qdrant_call call = {
        .method = "POST", .collection = run->task.name[side], .path = "/points"};
    struct dr_qdrant_answer answer;
    struct dr_json_span point;
    enum dr_code rc = send_for_id(run, call, id, first, &answer, err);
    const bool is_repeated = rc == DR_OK && dr_json_scan_next(&answer.result, nullptr, &point);
    dr_qdrant_answer_fini(&answer);
    if (!is_repeated) {
        return rc;
    }
    if (side == run->from) {
        return dr_fail(err, DR_CONFLICT,
                       "%s has point %s under the shard keys %.*s and %.*s, and drover can carry "
                       "only one point for each id; delete one or change its id, then retry the "
                       "step",
                       call.collection, id, (int)first.len, first.at, (int)second.len, second.at);
    }
    /* It is drover's own copy, which the next pass writes again. */
    run->ledger.pass.differences++;
    call.path = "/points/delete?wait=true";
    call.is_write = true;
    rc = send_for_id(run, call, id, first, nullptr, err);
    return rc == DR_OK ? send_for_id(run, call, id, second, nullptr, err) : rc;
}

enum dr_code reshard_find_repeats(struct reshard_run *run, enum reshard_side side,
                                  bool *is_last_out, struct dr_err *err)
{
    const struct dr_qdrant_collection *c = &run->collection[side];
    struct reshard_pass *pass = &run->ledger.pass;
    struct reshard_page page = {};
    char id[RESHARD_ID_TEXT_BYTES];
    const struct dr_json_span key = find_key(c, pass->key);
    *is_last_out = key.at == nullptr;
    if (*is_last_out) {
        return DR_OK;
    }
    enum dr_code rc = pass->key == 0 ? reshard_ledger_forget_seen(&run->ledger, err) : DR_OK;
    if (pass->key != number_of(key)) {
        pass->key = number_of(key);
        pass->offset = (struct reshard_id){};
    }
    if (rc == DR_OK) {
        rc = reshard_list_ids(run, side, key, reshard_points_max(run), &page, err);
    }
    for (size_t i = 0; rc == DR_OK && i < page.count; i++) {
        int64_t first = 0;
        rc = reshard_ledger_see(&run->ledger, &page.row[i].id, pass->key, &first, err);
        if (rc == DR_OK && first != pass->key && number_of(find_key(c, first)) == first) {
            rc = settle_repeat(run, side, reshard_id_text(&page.row[i].id, id), find_key(c, first),
                               key, err);
        }
    }
    pass->key += page.is_last;
    pass->offset = page.next;
    reshard_page_fini(&page);
    return rc;
}
