/* SPDX-License-Identifier: Apache-2.0 */
/* Finds today's points for the items of a batch. Runs on the store's thread. */
#include <stdlib.h>
#include <string.h>

#include "adapters/qdrant/qdrant_private.h"

struct found {
    struct dr_json_span id, point;
};

static int compare_ids(const void *a, const void *b)
{
    const struct dr_json_span *x = a, *y = b;
    return x->len != y->len ? (x->len > y->len) - (x->len < y->len) : memcmp(x->at, y->at, x->len);
}

void qdrant_add_ids(const struct qdrant_group *g, struct dr_str *out)
{
    dr_str_addc(out, '[');
    for (size_t i = 0; i < g->count; i++) {
        dr_str_add(out, i == 0 ? "" : ",");
        dr_str_addn(out, g->item[i]->key, g->item[i]->key_len);
    }
    dr_str_addc(out, ']');
}

enum dr_code qdrant_look_up(struct qdrant_store *s, const struct qdrant_group *g, bool is_brief,
                            void (*visit)(void *arg, struct dr_item *item,
                                          struct dr_json_span today),
                            void *arg, struct dr_err *err)
{
    const struct dr_qdrant_call call = {
        .method = "POST", .collection = g->collection, .path = "/points"};
    const struct dr_json_span absent = {};
    const char *whole = is_brief ? "false" : "true";
    DR_AUTO(qdrant_answer) struct dr_qdrant_answer answer = {};
    struct dr_str body = {};
    size_t count = 0;
    if (g->count == 0) {
        return DR_OK;
    }
    dr_str_addf(&body, "{\"with_payload\":%s,\"with_vector\":%s,\"ids\":", whole, whole);
    qdrant_add_ids(g, &body);
    dr_qdrant_add_member(&body, "shard_key", g->key);
    dr_str_addc(&body, '}');
    DR_TRY(dr_qdrant_send_built(s->client, call, &body, &answer, err));
    if (answer.result.at[0] != '[') {
        return dr_fail(err, DR_UNSUPPORTED, "%s: the answer is not a list of points",
                       g->collection);
    }
    DR_AUTO(free) struct found *found = dr_calloc(g->count, sizeof *found);
    struct dr_json_span rest = answer.result, point;
    while (count < g->count && dr_json_scan_next(&rest, nullptr, &point)) {
        found[count] = (struct found){dr_json_scan_member(point, "id"), point};
        count += found[count].id.at != nullptr;
    }
    qsort(found, count, sizeof *found, compare_ids);
    for (size_t i = 0; i < g->count; i++) {
        const struct dr_json_span id = qdrant_id_of(g->item[i]);
        const struct found *today = bsearch(&id, found, count, sizeof *found, compare_ids);
        visit(arg, g->item[i], today == nullptr ? absent : today->point);
    }
    return DR_OK;
}

struct dr_json_span qdrant_other_keys(const struct dr_qdrant_collection *c, struct dr_json_span key,
                                      struct dr_str *out)
{
    for (size_t i = 0; i < json_array_size(c->keys); i++) {
        if (!dr_json_span_equals(qdrant_key_at(c->keys, i), key)) {
            dr_str_addf(out, "%c%s", out->len == 0 ? '[' : ',', qdrant_key_at(c->keys, i).at);
        }
    }
    dr_str_addc(out, ']');
    return (struct dr_json_span){dr_str_text(out), out->len};
}

bool qdrant_repeats_ids(struct dr_qdrant *q, const char *name, const struct dr_qdrant_collection *c,
                        struct dr_json_span key, const char *ids)
{
    const struct dr_qdrant_call call = {.method = "POST", .collection = name, .path = "/points"};
    struct dr_qdrant_answer answer;
    struct dr_str body = {}, others = {};
    struct dr_json_span point;
    if (json_array_size(c->keys) < 2) {
        return false;
    }
    dr_str_addf(&body, "{\"with_payload\":false,\"ids\":%s,\"shard_key\":%s}", ids,
                qdrant_other_keys(c, key, &others).at);
    const bool are_repeated = dr_qdrant_send_built(q, call, &body, &answer, nullptr) != DR_OK ||
                              dr_json_scan_next(&answer.result, nullptr, &point);
    dr_qdrant_answer_fini(&answer);
    dr_str_fini(&others);
    return are_repeated;
}
