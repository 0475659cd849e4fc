/* SPDX-License-Identifier: Apache-2.0 */
/* Carries out a partial update: reads the newest version of each point, edits it, writes it back.
 *
 * The result gets a version just above the one it was made from, not the current time. So an upsert
 * or deletion that races with the update wins, instead of being overwritten with old fields. */
#include <string.h>

#include "base/backoff.h"
#include "base/json_build.h"
#include "collections/points/points.h"

/* below one tick of the clock; random, so that two editors differ */
constexpr int VERSION_STEP_MAX = 255;
constexpr int EDITED_BYTES_MAX = 64 * 1024 * 1024;

struct partial {
    struct dr_cluster *c;
    const struct dr_cluster_caller *who;
    const struct dr_collection_info *info;
    const struct point_change *change;
    json_t *ids;
    bool *is_found; /* by place in the request */
};

/* Also updates `stored`, so that a repeated id builds on the earlier edit. */
static enum dr_code edit_point(const struct partial *p, size_t at, json_t *stored,
                               struct point_op *op, struct dr_err *err)
{
    const json_t *text = json_object_get(stored, "doc");
    json_t *version = json_object_get(stored, "version");
    struct point_edit e = {.info = p->info,
                           .body = p->change->body,
                           .point = json_array_get(json_object_get(p->change->body, "points"), at)};
    op->id = p->change->op[at].id;
    op->version = (uint64_t)json_integer_value(version) + 1 + dr_random() % VERSION_STEP_MAX;
    (void)json_integer_set(version, (json_int_t)op->version);
    DR_AUTO(json) json_t *doc = nullptr;
    DR_TRY(dr_json_parse("point", json_string_value(text), json_string_length(text), &doc, err));
    e.doc = doc;
    DR_TRY(p->change->edit(&e, err));
    DR_TRY(dr_change_make_doc(json_object_get(e.doc, "vector"), json_object_get(e.doc, "payload"),
                              op, err));
    /* A nested key can make the document too deep to be read again. */
    DR_AUTO(json) json_t *again = nullptr;
    enum dr_code rc = dr_json_parse("point", op->doc, strlen(op->doc), &again, err);
    return dr_shape_set(stored, "doc", json_string(op->doc)) ? rc : dr_fail_text(err);
}

static enum dr_code edit_found(const struct partial *p, const json_t *found,
                               struct point_change *out, struct dr_err *err)
{
    size_t bytes = 0;
    out->op = dr_calloc(p->change->count, sizeof *out->op);
    for (size_t i = 0; i < p->change->count; i++) {
        json_t *stored = json_array_get(found, i);
        if (!json_is_object(stored)) {
            continue;
        }
        p->is_found[i] = true;
        DR_TRY(edit_point(p, i, stored, &out->op[out->count++], err));
        bytes += json_string_length(json_object_get(stored, "doc"));
        if (bytes > EDITED_BYTES_MAX) {
            return dr_fail(err, DR_INPUT, "the changed points exceed %d MiB: name fewer at a time",
                           EDITED_BYTES_MAX >> 20);
        }
    }
    return DR_OK;
}

static void edit_under_key(const struct partial *p, const json_t *key,
                           struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    struct point_change edited = {};
    DR_AUTO(json) json_t *body = json_pack("{s:O, s:O*}", "ids", p->ids, "shard_key", key);
    if (body == nullptr) {
        dr_reply_give(reply, nullptr);
        return;
    }
    dr_cluster_reply_fini(reply);
    dr_points_newest(p->c, p->who, p->info->name, body, reply);
    if (reply->class != DR_CLASS_OK) {
        return;
    }
    if (edit_found(p, reply->result, &edited, &err) == DR_OK) {
        dr_points_write(p->c, p->who, p->info->name, key, edited.op, edited.count, reply);
    } else {
        dr_reply_err(reply, &err);
    }
    dr_change_fini(&edited);
}

static void fail_missing(const json_t *id, struct dr_cluster_reply *reply)
{
    if (json_is_string(id)) {
        dr_reply_fail(reply, DR_CLASS_NOT_FOUND, "No point with id %s found",
                      json_string_value(id));
    } else {
        dr_reply_fail(reply, DR_CLASS_NOT_FOUND, "No point with id %lld found",
                      (long long)json_integer_value(id));
    }
}

void dr_points_edit(struct dr_cluster *c, const struct dr_cluster_caller *who,
                    const struct dr_collection_info *info, const struct point_change *change,
                    struct dr_cluster_reply *reply)
{
    struct partial p = {c, who, info, change, json_array(), dr_calloc(change->count, sizeof(bool))};
    const json_t *keys = json_object_get(change->body, "shard_key");
    for (size_t i = 0; i < change->count; i++) {
        dr_json_push(&p.ids, json_incref(change->op[i].owned_id));
    }
    if (p.ids == nullptr || p.is_found == nullptr) {
        dr_reply_give(reply, nullptr);
        goto out;
    }
    if (json_array_size(keys) == 0 || json_array_size(keys) > DR_SELECTOR_KEYS_MAX) {
        edit_under_key(&p, keys, reply); /* routing refuses a list that is too long */
    }
    /* One id under two keys is two points, so the keys are edited one by one. */
    for (size_t i = 0; reply->class == DR_CLASS_OK && i < json_array_size(keys); i++) {
        edit_under_key(&p, json_array_get(keys, i), reply);
    }
    for (size_t i = 0; reply->class == DR_CLASS_OK && i < change->count; i++) {
        if (!p.is_found[i]) {
            fail_missing(json_array_get(p.ids, i), reply);
        }
    }
out:
    json_decref(p.ids);
    dr_free(p.is_found);
}
