/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes and restores the measurements of a time series. A delete cannot compare whole
 * measurements, so each slice is looked up first; measurements change only by their meta value,
 * which the delete names. Runs on the handle's thread. */
#include <string.h>

#include "adapters/mongodb/admin/admin.h"
#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/items/items.h"
#include "adapters/mongodb/series/series.h"

constexpr int COPIES_MAX = 10000; /* of one measurement that a single item may bring back */

static bool is_there(const struct mongodb_measurement *m)
{
    return m->copies >= m->copy;
}

static enum dr_code use_series(struct mongodb_store *s, const struct dr_range *range,
                               struct dr_err *err)
{
    DR_TRY(mongodb_node_use(s, range->node, err));
    return mongodb_coll_use(s, range->collection, err);
}

/* Takes the command, and adds the reply's count to *count. */
static enum dr_code send_write(struct mongodb_store *s, bson_t *command, uint64_t *count,
                               struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    double n = 0;
    mongodb_append_write_concern(s, command);
    enum dr_code rc = mongodb_run(s, s->coll.database, command, true, false, &reply,
                                  mongodb_command_name(command), err);
    *count += mongodb_number(&reply, "n", &n) && n > 0 ? (uint64_t)n : 0;
    if (rc != DR_OK) {
        mongodb_doubt_writes();
    }
    bson_destroy(command);
    return rc;
}

/* ---- deleting ---- */

static enum dr_code send_delete(const struct mongodb_series *t, const bson_t *query, int32_t limit,
                                uint64_t *erased, struct dr_err *err)
{
    DR_AUTO(bson)
    bson_t *statement = BCON_NEW("q", BCON_DOCUMENT(query), "limit", BCON_INT32(limit));
    mongodb_series_append_collation(t, statement);
    bson_t *command = BCON_NEW("delete", BCON_UTF8(t->s->coll.name), "deletes", "[",
                               BCON_DOCUMENT(statement), "]");
    return send_write(t->s, command, erased, err);
}

/* Requires the field to be as in `doc`, where it may be missing. False if a query cannot name it.
 */
static bool require_field(const struct mongodb_series *t, const bson_t *doc, const char *field,
                          bson_t *list)
{
    char digits[16];
    const char *name = nullptr;
    bson_iter_t v;
    if (field[0] == '\0' || field[0] == '$' || strchr(field, '.') != nullptr) {
        return false;
    }
    char *path = bson_strdup_printf("$%s", field);
    (void)bson_uint32_to_string(bson_count_keys(list), &name, digits, sizeof digits);
    if (!bson_iter_init_find(&v, doc, field)) {
        BCON_APPEND(list, name, "{", field, "{", "$exists", BCON_BOOL(false), "}", "}");
    } else if (strcmp(field, t->time_field) == 0 || strcmp(field, t->meta_field) == 0) {
        BCON_APPEND(list, name, "{", field, "{", "$eq", BCON_ITER(&v), "}", "}");
    } else {
        BCON_APPEND(list, name, "{", "$expr", "{", "$eq", "[", BCON_UTF8(path), "{", "$literal",
                    BCON_ITER(&v), "}", "]", "}", "}");
    }
    bson_free(path);
    return true;
}

/* Tells the measurement from the others at its time by every field that one of them has. */
static enum dr_code delete_one(const struct mongodb_series *t, const bson_t *doc, uint64_t *erased,
                               struct dr_err *err)
{
    const bson_t *const sources[] = {doc, t->other_fields};
    DR_AUTO(document) bson_t list = BSON_INITIALIZER;
    bson_iter_t it;
    bool is_ok = true;
    for (size_t i = 0; i < sizeof sources / sizeof sources[0]; i++) {
        (void)bson_iter_init(&it, sources[i]);
        while (is_ok && bson_iter_next(&it)) {
            is_ok = require_field(t, doc, bson_iter_key(&it), &list);
        }
    }
    DR_AUTO(bson) bson_t *query = BCON_NEW("$and", BCON_ARRAY(&list));
    if (!is_ok) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "%s: measurements with the same time and _id cannot be told "
                       "apart, because a field's name has a dot or begins with $",
                       t->s->coll.ns);
    }
    return send_delete(t, query, 1, erased, err);
}

static enum dr_code erase_slice(struct mongodb_series *t, uint64_t *erased, struct dr_tally *tally,
                                struct dr_err *err)
{
    bool was_there[MONGODB_SERIES_ITEMS] = {false};
    uint64_t present = 0, before = *erased;
    for (uint32_t k = 0; k < t->count; k++) {
        was_there[k] = is_there(&t->item[k]);
        present += was_there[k];
        if (was_there[k] && t->other_fields != nullptr) {
            DR_TRY(delete_one(t, t->item[k].found, erased, err));
        }
    }
    if (present > 0 && t->other_fields == nullptr) {
        DR_TRY(send_delete(t, t->query, 0, erased, err));
    }
    if (*erased - before > present) {
        return dr_fail(err, DR_CORRUPT,
                       "%s: a delete also took measurements that were just written with the time "
                       "and _id of others; check the collection before retrying",
                       t->s->coll.ns);
    }
    bool is_incomplete = *erased - before < present;
    if (is_incomplete) {
        DR_TRY(mongodb_series_look(t, err));
    }
    for (uint32_t k = 0; k < t->count; k++) {
        bool is_left = is_incomplete && is_there(&t->item[k]);
        t->batch->item[t->item[k].at].has_stayed = is_left || !was_there[k];
        *(is_left ? &tally->changed : was_there[k] ? &tally->erased : &tally->absent) += 1;
    }
    return DR_OK;
}

static enum dr_code erase_slices(struct mongodb_store *s, const struct dr_range *range,
                                 const struct dr_batch *batch, struct dr_tally *sum,
                                 uint64_t *erased, struct dr_err *err)
{
    DR_AUTO(series) struct mongodb_series *t = nullptr;
    DR_TRY(use_series(s, range, err));
    if (!s->coll.is_there || s->coll.epoch != range->epoch) {
        return dr_fail(err, DR_STALE, "%s has changed; nothing was deleted", range->collection);
    }
    DR_TRY(mongodb_series_create(s, batch, &t, err));
    for (uint64_t from = 0; from < batch->count; from += t->count) {
        DR_TRY(mongodb_series_open(t, from, err));
        DR_TRY(erase_slice(t, erased, sum, err));
    }
    return DR_OK;
}

enum dr_code mongodb_series_erase(struct mongodb_store *s, const struct dr_range *range,
                                  const struct dr_batch *batch, struct dr_tally *tally,
                                  struct dr_err *err)
{
    struct dr_tally sum = {};
    uint64_t erased = 0;
    enum dr_code rc = erase_slices(s, range, batch, &sum, &erased, err);
    if (rc != DR_OK) {
        return mongodb_fail_partly(rc, erased, err);
    }
    *tally = sum;
    return DR_OK;
}

enum dr_code mongodb_series_probe(struct mongodb_store *s, const struct dr_range *range,
                                  const struct dr_batch *batch, struct dr_tally *tally,
                                  struct dr_err *err)
{
    DR_AUTO(series) struct mongodb_series *t = nullptr;
    DR_TRY(use_series(s, range, err));
    if (s->coll.kind != MONGODB_TIMESERIES) {
        tally->absent = batch->count;
        return DR_OK;
    }
    if (batch->item[0].value != nullptr) {
        DR_TRY(mongodb_confirm_writes(s, err));
    }
    DR_TRY(mongodb_series_create(s, batch, &t, err));
    for (uint64_t from = 0; from < batch->count; from += t->count) {
        DR_TRY(mongodb_series_open(t, from, err));
        for (uint32_t k = 0; k < t->count; k++) {
            batch->item[t->item[k].at].has_stayed = is_there(&t->item[k]);
            *(is_there(&t->item[k]) ? &tally->same : &tally->absent) += 1;
        }
    }
    return DR_OK;
}

/* ---- restoring ---- */

/* Why the measurement must not be inserted, or NULL. */
static const char *find_obstacle(const struct mongodb_series *t,
                                 const struct mongodb_measurement *m, bson_t *doc)
{
    const struct dr_item *item = &t->batch->item[m->at];
    double expiry_s = 0;
    bson_iter_t it;
    if (!bson_init_static(doc, item->value, item->value_len) ||
        !bson_validate(doc, BSON_VALIDATE_NONE, nullptr) || m->copy - m->copies > COPIES_MAX) {
        return "it is not a valid measurement";
    }
    if (!bson_iter_init_find(&it, doc, t->time_field) || !BSON_ITER_HOLDS_DATE_TIME(&it)) {
        return "the time series has another timeField now";
    }
    return mongodb_number(t->listed, "options.expireAfterSeconds", &expiry_s) &&
                   (double)bson_iter_date_time(&it) < (double)dr_wall_now() - expiry_s * 1000
               ? "it has expired, and the time series would delete it again; raise "
                 "expireAfterSeconds with collMod, then run the rollback again"
               : nullptr;
}

static enum dr_code insert(const struct mongodb_series *t, const bson_t *documents,
                           struct dr_err *err)
{
    uint64_t inserted = 0;
    return send_write(t->s,
                      BCON_NEW("insert", BCON_UTF8(t->s->coll.name), "documents",
                               BCON_ARRAY(documents), "ordered", BCON_BOOL(false)),
                      &inserted, err);
}

static enum dr_code restore_slice(struct mongodb_restorer *r, struct mongodb_series *t,
                                  struct dr_err *err)
{
    bool is_sent[MONGODB_SERIES_ITEMS] = {false};
    DR_AUTO(document) bson_t documents = BSON_INITIALIZER;
    bson_t doc;
    for (uint32_t k = 0, n = 0, copies = 0; k < t->count; k++) {
        const struct mongodb_measurement *m = &t->item[k];
        const char *why_not = is_there(m) ? nullptr : find_obstacle(t, m, &doc);
        copies = k > 0 && memcmp(m->hash, m[-1].hash, sizeof m->hash) == 0 ? copies : m->copies;
        r->tally.same += is_there(m);
        is_sent[k] = !is_there(m) && why_not == nullptr;
        if (why_not != nullptr) {
            DR_TRY(mongodb_restorer_reject(r, m->at, DR_REJECT_REFUSED, why_not, err));
        }
        for (; is_sent[k] && copies < m->copy; copies++) {
            char digits[16];
            const char *name = nullptr;
            (void)bson_uint32_to_string(n++, &name, digits, sizeof digits);
            BSON_APPEND_DOCUMENT(&documents, name, &doc);
        }
    }
    if (!r->is_dry && !bson_empty(&documents)) {
        DR_TRY(insert(t, &documents, err));
        DR_TRY(mongodb_series_look(t, err));
    }
    for (uint32_t k = 0; k < t->count; k++) {
        if (is_sent[k] && (r->is_dry || is_there(&t->item[k]))) {
            r->tally.restored++;
        } else if (is_sent[k]) {
            DR_TRY(mongodb_restorer_reject(
                r, t->item[k].at, DR_REJECT_ALTERED,
                "it was inserted, but changed or deleted before it could be read back", err));
        }
    }
    return DR_OK;
}

enum dr_code mongodb_series_restore(struct mongodb_restorer *r, struct dr_err *err)
{
    DR_AUTO(series) struct mongodb_series *t = nullptr;
    DR_TRY(mongodb_series_create(r->s, r->batch, &t, err));
    for (uint64_t from = 0; from < r->batch->count; from += t->count) {
        DR_TRY(mongodb_series_open(t, from, err));
        DR_TRY(restore_slice(r, t, err));
    }
    return DR_OK;
}
