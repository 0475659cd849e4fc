/* SPDX-License-Identifier: Apache-2.0 */
/* Checks masks against a collection, for the plan. Only reads. Runs on the handle's thread. */
#include <stdio.h>
#include <string.h>

#include "adapters/mongodb/change/change.h"
#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/items/items.h"
#include "adapters/mongodb/survey/select_private.h"
#include "adapters/mongodb/survey/survey_private.h"
#include "adapters/mongodb/walk/walk.h"

constexpr int64_t SEARCH_MS = 2000;
constexpr int SAMPLE_ITEMS = 20;
constexpr size_t SAMPLE_BYTES = 1024 * 1024;

static enum dr_code refuse(const struct mongodb_coll *c, const struct dr_mask *m, const char *why,
                           struct dr_err *err)
{
    return dr_fail(err, DR_REFUSED, "%s: field %s cannot be masked: %s", c->ns, m->name, why);
}

/* Whether one path is the other, or leads into it. */
static bool overlaps(const char *a, const char *b)
{
    const size_t bytes = strlen(a) < strlen(b) ? strlen(a) : strlen(b);
    return strncmp(a, b, bytes) == 0 && (a[bytes] == b[bytes] || a[bytes] + b[bytes] == '.');
}

static enum dr_code check_path(const struct mongodb_coll *c, const struct dr_masks *masks,
                               const struct dr_mask *m, struct dr_err *err)
{
    const char *part = m->name;
    do {
        if (part[0] == '$' || strspn(part, "0123456789") == strcspn(part, ".")) {
            return refuse(c, m,
                          "write its path as in address.street, without positions or $; a mask "
                          "applies to all elements of an array",
                          err);
        }
        part += strcspn(part, ".");
    } while (*part++ != '\0');
    if (m->kind == DR_MASK_NOW && strchr(m->name, '.') != nullptr) {
        return refuse(c, m, "now needs a field at the top of the document", err);
    }
    bool is_key = overlaps(m->name, "_id");
    for (uint32_t i = 0; i < c->key_count; i++) {
        is_key = is_key || overlaps(m->name, c->key[i]);
    }
    if (is_key) {
        return refuse(c, m,
                      "it is part of _id or the shard key, by which a rollback finds the document; "
                      "delete the documents instead",
                      err);
    }
    for (const struct dr_mask *other = masks->mask; other < m; other++) {
        if (overlaps(other->name, m->name)) {
            return refuse(c, m, "a field around it has a mask too; leave one of them out", err);
        }
    }
    return DR_OK;
}

/* A partial index that asks for a type leaves null out. */
static bool skips_null(const bson_t *index, const char *field)
{
    bson_iter_t it, inner;
    return mongodb_list(index, "partialFilterExpression", &it) && bson_iter_find(&it, field) &&
           BSON_ITER_HOLDS_DOCUMENT(&it) && bson_iter_recurse(&it, &inner) &&
           (bson_iter_find(&inner, "$type") ||
            (bson_iter_recurse(&it, &inner) && bson_iter_find(&inner, "$gt")));
}

static enum dr_code check_index(const struct mongodb_coll *c, const struct dr_masks *masks,
                                const bson_t *index, struct dr_err *err)
{
    const struct dr_mask *equal = nullptr;
    char why[MONGODB_REASON_BYTES];
    bson_iter_t it;
    const bool is_unique = mongodb_is_true(index, "unique") && mongodb_list(index, "key", &it);
    while (is_unique && bson_iter_next(&it)) {
        const char *field = bson_iter_key(&it);
        for (const struct dr_mask *m = masks->mask; m < masks->mask + masks->count; m++) {
            if (!overlaps(field, m->name) || m->kind == DR_MASK_NOW) {
                continue;
            }
            const bool is_inside = strlen(field) > strlen(m->name); /* it becomes missing */
            if (m->kind == DR_MASK_NULL || is_inside
                    ? skips_null(index, field) || (is_inside && mongodb_is_true(index, "sparse"))
                    : dr_mask_makes_token(m) ||
                          (m->kind == DR_MASK_TEMPLATE && strstr(m->text, "{_id}") != nullptr)) {
                return DR_OK;
            }
            equal = m;
        }
    }
    (void)snprintf(why, sizeof why,
                   "masked documents would be equal in the unique index %.200s; use random",
                   mongodb_text(index, "name"));
    return equal == nullptr ? DR_OK : refuse(c, equal, why, err);
}

static enum dr_code check_indexes(struct mongodb_store *s, const struct dr_masks *masks,
                                  struct dr_err *err)
{
    bson_t indexes = BSON_INITIALIZER, index;
    bson_iter_t it;
    enum dr_code rc = mongodb_read_indexes(s, &indexes, err);
    (void)bson_iter_init(&it, &indexes);
    while (rc == DR_OK && mongodb_next_document(&it, &index)) {
        rc = check_index(&s->coll, masks, &index, err);
    }
    bson_destroy(&indexes);
    return rc;
}

static enum dr_code find_field(struct mongodb_scope *c, const char *name, bool *is_there_out,
                               struct dr_err *err)
{
    const struct mongodb_coll *coll = &c->s->coll;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_AUTO(bson)
    bson_t *command =
        BCON_NEW("find", BCON_UTF8(coll->name), "filter", "{", name, "{", "$exists",
                 BCON_BOOL(true), "}", "}", "projection", "{", "_id", BCON_INT32(1), "}", "limit",
                 BCON_INT32(1), "singleBatch", BCON_BOOL(true), "maxTimeMS", BCON_INT32(SEARCH_MS));
    DR_TRY(mongodb_run(c->s, coll->database, command, false, true, &reply, coll->ns, err));
    *is_there_out = bson_has_field(&reply, "cursor.firstBatch.0");
    return DR_OK;
}

/* A mistyped name would otherwise look like a field that is masked already. */
static enum dr_code note_absence(struct mongodb_scope *c, const struct dr_mask *m,
                                 struct dr_err *err)
{
    bool is_there = true;
    DR_TRY(m->kind != DR_MASK_NOW ? find_field(c, m->name, &is_there, err) : DR_OK);
    DR_AUTO(json) json_t *pieces = m->kind == DR_MASK_TEMPLATE ? dr_mask_pieces(m->text) : nullptr;
    for (size_t i = 1; is_there && i < json_array_size(pieces); i += 2) {
        DR_TRY(find_field(c, json_string_value(json_array_get(pieces, i)), &is_there, err));
        DR_TRY(is_there ? DR_OK
                        : refuse(&c->s->coll, m, "its template names a field that no document has",
                                 err));
    }
    if (!is_there) {
        DR_TRY(dr_json_set(c->facts, "absent_field", json_string(m->name), err));
    }
    return DR_OK;
}

enum dr_code mongodb_mask_scope(struct mongodb_scope *c, struct dr_arena *a, struct dr_err *err)
{
    const struct mongodb_coll *coll = &c->s->coll;
    struct dr_masks masks = {};
    if (coll->kind != MONGODB_PLAIN && coll->kind != MONGODB_SHARDED) {
        return dr_fail(err, DR_REFUSED,
                       "%s is %s, whose documents cannot be masked; delete them instead", coll->ns,
                       coll->kind == MONGODB_CAPPED ? "capped" : "a time series");
    }
    DR_TRY(dr_masks_parse(json_object_get(c->job, "mask"), "mask", a, &masks, err));
    for (uint32_t i = 0; i < masks.count; i++) {
        DR_TRY(check_path(coll, &masks, &masks.mask[i], err));
        if (c->is_named) {
            DR_TRY(note_absence(c, &masks.mask[i], err));
        }
    }
    DR_TRY(check_indexes(c->s, &masks, err));
    return mongodb_scope_require(c, mongodb_mask_query(&masks, json_object_get(c->job, "elements")),
                                 err);
}

/* ---- the validator ---- */

/* Masks the picked documents of the sample with `masks`. Returns DR_OK if the validator takes them.
 */
static enum dr_code try_masks(struct mongodb_restorer *r, struct dr_masks masks,
                              const bson_t *validator, bool *is_valid_out, struct dr_err *err)
{
    struct mongodb_masker masker = {.masks = masks};
    bson_t *masked[SAMPLE_ITEMS] = {};
    for (uint32_t k = 0; k < r->count; k++) {
        masked[k] = bson_new();
        mongodb_mask_copy(&masker, &r->batch->item[r->at[k]], masked[k]);
        r->item[k] =
            (struct dr_item){.value = bson_get_data(masked[k]), .value_len = masked[k]->len};
        r->is_picked[k] = true;
    }
    mongodb_masker_fini(&masker);
    enum dr_code rc = mongodb_restorer_match(r, validator, err);
    *is_valid_out = true;
    for (uint32_t k = 0; k < r->count; k++) {
        *is_valid_out = *is_valid_out && r->is_picked[k];
        bson_destroy(masked[k]);
    }
    return rc;
}

/* Documents that are invalid already say nothing about the masks. */
static enum dr_code keep_valid(struct mongodb_restorer *r, const bson_t *validator,
                               struct dr_err *err)
{
    const uint32_t count = r->count = (uint32_t)r->batch->count;
    for (uint32_t k = 0; k < count; k++) {
        r->item[k] = r->batch->item[k];
        r->is_picked[k] = true;
    }
    enum dr_code rc = mongodb_restorer_match(r, validator, err);
    r->count = 0;
    for (uint32_t k = 0; k < count; k++) {
        r->at[r->count] = k;
        r->count += r->is_picked[k];
    }
    return rc;
}

/* Masks are added one by one only to find the one to name. */
static enum dr_code check_sample(struct mongodb_restorer *r, const struct dr_range *range,
                                 const bson_t *validator, struct dr_err *err)
{
    struct dr_masks masks = {};
    bool is_valid = true;
    DR_TRY(dr_masks_read(range->mask, r->batch->arena, &masks, err));
    DR_TRY(keep_valid(r, validator, err));
    DR_TRY(try_masks(r, masks, validator, &is_valid, err));
    for (uint32_t count = 1; !is_valid && count <= masks.count; count++) {
        bool are_valid = true;
        DR_TRY(try_masks(r, (struct dr_masks){count, masks.mask}, validator, &are_valid, err));
        if (!are_valid) {
            return refuse(
                &r->s->coll, &masks.mask[count - 1],
                "the collection's validator rejects the mask; choose one that it accepts, "
                "such as random with a suffix",
                err);
        }
    }
    return DR_OK;
}

static enum dr_code check_validator(struct mongodb_store *s, const struct dr_range *range,
                                    struct dr_batch *batch, struct mongodb_restorer *r,
                                    struct dr_err *err)
{
    static const struct dr_budget budget = {.items_max = SAMPLE_ITEMS,
                                            .bytes_max = SAMPLE_BYTES,
                                            .ms_max = SEARCH_MS,
                                            .with_values = true,
                                            .is_sample = true};
    static const struct dr_cursor start = {};
    struct dr_err unread; /* the plan may have yet to create its index */
    bson_t validator;
    DR_TRY(mongodb_coll_use(s, range->collection, err));
    DR_TRY(mongodb_read_definition(s, &r->listed, nullptr, err));
    r->s = s;
    r->batch = batch;
    if (mongodb_active_validator(r->listed, &validator) &&
        mongodb_follow_scan(s, range, &budget, &start, batch, &unread) == DR_OK) {
        DR_TRY(check_sample(r, range, &validator, err));
    }
    return DR_OK;
}

enum dr_code mongodb_mask_check(struct mongodb_store *s, const struct dr_range *range,
                                struct dr_err *err)
{
    DR_AUTO(batch) struct dr_batch *batch = nullptr;
    DR_AUTO(free) struct mongodb_restorer *r = dr_calloc(1, sizeof *r);
    DR_TRY(dr_batch_create(&batch, err));
    enum dr_code rc = check_validator(s, range, batch, r, err);
    mongodb_live_close(s);
    bson_destroy(r->listed);
    return rc;
}
