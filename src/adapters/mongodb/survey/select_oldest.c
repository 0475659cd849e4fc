/* SPDX-License-Identifier: Apache-2.0 */
/* What the survey measures for a job with ages: the oldest selected document, and how many are not
 * among the newest. Reads only, on the handle's thread. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "adapters/mongodb/filter/filter.h"
#include "adapters/mongodb/survey/select_private.h"
#include "adapters/mongodb/survey/survey_private.h"

constexpr int64_t OLDEST_MS_MAX = 10000;
constexpr size_t TENANT_BYTES = 64;

static dr_wall_ms time_of(const struct dr_age *age, enum dr_time_type type, const bson_iter_t *v)
{
    char buf[DR_AGE_TEXT_BYTES];
    if (type == DR_TIME_DATE && !BSON_ITER_HOLDS_DATE_TIME(v)) {
        return dr_age_read_digits(age, mongodb_digits_of(v, buf), dr_age_offset_here_s(age->now));
    }
    if (BSON_ITER_HOLDS_UTF8(v)) {
        return dr_age_read_text(age, bson_iter_utf8(v, nullptr), dr_age_offset_here_s(age->now));
    }
    if (BSON_ITER_HOLDS_OID(v)) {
        return (dr_wall_ms)bson_oid_get_time_t(bson_iter_oid(v)) * DR_SECOND_MS;
    }
    if (BSON_ITER_HOLDS_NUMBER(v) && dr_time_per_second(type) > 0) {
        return (dr_wall_ms)(bson_iter_as_double(v) * DR_SECOND_MS /
                            (double)dr_time_per_second(type));
    }
    return BSON_ITER_HOLDS_DATE_TIME(v) ? bson_iter_date_time(v) : 0;
}

/* The longest of the ages that may be the document's. */
static struct dr_age_span span_of(const struct dr_age *age, const bson_t *doc)
{
    char buf[TENANT_BYTES] = "";
    const char *tenant = buf;
    bson_iter_t v;
    if (age->group_count == 0 || !mongodb_find_path(doc, age->tenant, &v)) {
        return age->span;
    }
    if (BSON_ITER_HOLDS_UTF8(&v)) {
        tenant = bson_iter_utf8(&v, nullptr);
    } else if (BSON_ITER_HOLDS_OID(&v)) {
        bson_oid_to_string(bson_iter_oid(&v), buf);
    } else if (BSON_ITER_HOLDS_NUMBER(&v)) {
        (void)snprintf(buf, sizeof buf, "%" PRId64, bson_iter_as_int64(&v));
    }
    for (size_t g = 0; g < age->group_count; g++) {
        for (size_t i = 0; i < age->group[g].count; i++) {
            if (tenant[0] == '\0' || strcasecmp(tenant, age->group[g].tenant[i]) == 0) {
                return age->group[g].span;
            }
        }
    }
    return age->span;
}

/* A search that fails or takes too long leaves it unknown. */
static void find_oldest(struct mongodb_store *s, struct dr_age *age, enum dr_time_type type,
                        const bson_t *query)
{
    struct dr_err ignored = {};
    DR_AUTO(bson) bson_t *doc = nullptr;
    bson_iter_t v;
    bson_t *opts = BCON_NEW("sort", "{", age->column, BCON_INT32(1), "}", "maxTimeMS",
                            BCON_INT32(OLDEST_MS_MAX));
    mongodb_append_collation(&s->coll, opts);
    if (mongodb_find_one(s, s->coll.database, s->coll.name, query, opts, &doc, &ignored) == DR_OK &&
        doc != nullptr && mongodb_find_path(doc, age->column, &v)) {
        dr_age_note_oldest(age, time_of(age, type, &v), span_of(age, doc));
    }
    bson_destroy(opts);
}

static enum dr_code count_outranked(struct mongodb_store *s, struct dr_age *age,
                                    const json_t *facts, const bson_t *query, uint64_t *count_out,
                                    struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    bson_iter_t v;
    double count = 0;
    enum dr_code rc =
        mongodb_newest_count(s, age, json_object_get(facts, "among"), query, &reply, err);
    (void)mongodb_number(&reply, "cursor.firstBatch.0.n", &count);
    *count_out = (uint64_t)count;
    age->oldest_overdue = 0;
    if (age->has_limit && bson_iter_init(&v, &reply) &&
        bson_iter_find_descendant(&v, "cursor.firstBatch.0.oldest", &v)) {
        dr_age_note_oldest(age, time_of(age, dr_json_get_integer(facts, "type"), &v), age->span);
    }
    return rc;
}

/* The survey has counted all candidates, and all held ones. `unheld` is the query without those. */
static enum dr_code correct_counts(struct mongodb_store *s, struct dr_age *age, const json_t *facts,
                                   const bson_t *query, const bson_t *unheld,
                                   struct mongodb_use *use, struct dr_collection *c,
                                   struct dr_err *err)
{
    uint64_t all = 0;
    DR_TRY(c->rows_held == 0 ? DR_OK : count_outranked(s, age, facts, query, &all, err));
    DR_TRY(count_outranked(s, age, facts, unheld, &use->matched, err));
    c->rows_held = all > use->matched ? all - use->matched : 0;
    c->is_counted = true;
    use->sampled = 0;
    return DR_OK;
}

enum dr_code mongodb_selection_measure(struct mongodb_store *s, const json_t *selection,
                                       struct dr_arena *a, const bson_t *query, bool may_scan,
                                       struct mongodb_use *use, struct dr_collection *c,
                                       struct dr_err *err)
{
    json_t *facts = json_object_get(json_object_get(selection, "facts"), s->coll.name);
    struct dr_age *age = nullptr;
    if (json_object_get(facts, "where") == nullptr) { /* the chunks of files */
        return DR_OK;
    }
    DR_TRY(dr_age_of_job(json_object_get(selection, "job"), a, &age, err));
    if (age == nullptr) {
        return DR_OK;
    }
    dr_age_fix(age, dr_json_get_integer(selection, "now_ms"), 0);
    DR_AUTO(bson) bson_t *unheld = bson_copy(query);
    DR_TRY(mongodb_legal_narrow(s, s->coll.ns, &unheld, err));
    if (age->newest.count > 0) {
        DR_TRY(correct_counts(s, age, facts, query, unheld, use, c, err));
    } else if (use->matched > 0 && (use->has_index || may_scan)) {
        find_oldest(s, age, dr_json_get_integer(facts, "type"), unheld);
    }
    json_t *found = json_pack("{s:I, s:I}", "oldest_ms", (json_int_t)age->oldest_overdue,
                              "overdue_s", (json_int_t)age->overdue_s);
    return json_object_update_new(facts, found) != 0 ? dr_fail_text(err) : DR_OK;
}
