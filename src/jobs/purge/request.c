/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "purge": the rows of one collection that a filter selects. No state. */
#include <string.h>

#include "base/named.h"
#include "data/mongosh.h"
#include "engine/request/age.h"
#include "engine/request/parse.h"
#include "jobs/mongodb/drop/kind.h"
#include "jobs/purge/kind.h"

bool dr_purge_is_on_mongodb(const char *url)
{
    DR_AUTO(free) char *record = nullptr;
    if (dr_named_is_name(url) && dr_named_record(url, &record, nullptr) == DR_OK) {
        url = record;
    }
    return url != nullptr && dr_mongodb_is_url(url);
}

/* Gives the job's filter in the neutral form. */
static enum dr_code read_filter(struct dr_jr *jr, struct dr_request *r, const json_t *given,
                                json_t **out, struct dr_err *err)
{
    const json_t *query = nullptr;
    if (dr_purge_is_on_mongodb(r->store_url)) {
        enum dr_code rc = dr_request_read_query(jr, r, &query, err);
        if (rc == DR_OK) {
            rc = dr_mongosh_to_neutral(query, out, err);
        }
        if (rc == DR_UNSUPPORTED) {
            return dr_fail_from(err, DR_INPUT, err, "%s: %s; use the kind mongodb.drop", jr->path,
                                err->msg);
        }
        return rc;
    }
    if (json_is_string(given)) {
        /* Text that is not JSON is reported with its place. */
        DR_AUTO(json) json_t *parsed = nullptr;
        DR_TRY(dr_json_parse("--filter", json_string_value(given), json_string_length(given),
                             &parsed, err));
    }
    *out = json_incref((json_t *)given);
    return DR_OK;
}

static enum dr_code parse_filter(struct dr_jr *jr, struct dr_request *r, const json_t *given,
                                 struct dr_err *err)
{
    DR_AUTO(json) json_t *neutral = nullptr;
    DR_TRY(read_filter(jr, r, given, &neutral, err));
    enum dr_code rc = dr_filter_parse(neutral, r->arena, &r->filter, err);
    if (rc == DR_REFUSED && json_object_size(neutral) == 0) {
        (void)dr_fail_from(err, rc, err, "%s, or %s", err->msg,
                           r->age != nullptr
                               ? "leave out ‹filter›"
                               : "empty the table with drover tenant drop (the kind tenant.drop)");
    }
    if (rc != DR_OK && rc != DR_NOMEM) {
        dr_wrap_document(err, jr->path); /* its message names the place */
    }
    return rc;
}

enum dr_code dr_purge_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_purge *p = r->details;
    dr_request_read_name(jr, "collection", r->arena, &p->collection);
    dr_request_read_sql_consent(jr, r);
    (void)dr_jr_bool(jr, "temp_index", false, &p->temp_index);
    const json_t *filter = nullptr;
    jr->rc = dr_age_read(jr, r, DR_AGE_COLUMN | DR_AGE_PLAIN_TYPES, err);
    const bool has_filter = dr_jr_any(jr, "filter", r->age == nullptr, &filter);
    if (jr->rc != DR_OK) {
        return DR_OK; /* an unknown key may explain the mistake */
    }
    DR_TRY(has_filter ? parse_filter(jr, r, filter, err) : DR_OK);
    if (r->age != nullptr) {
        p->with_age = r->filter != nullptr ? *r->filter : p->with_age;
        r->filter = &p->with_age;
    }
    dr_request_set_collection(r, &p->collection);
    return DR_OK;
}

enum dr_code dr_purge_guard(const struct dr_request *r, struct dr_err *err)
{
    const struct dr_filter *filter = r->filter;
    if (r->age != nullptr) {
        return DR_OK;
    }
    if (filter == nullptr || filter->term_count == 0) {
        return dr_fail(err, DR_REFUSED,
                       "%s: an empty filter would match every row; add a condition", r->target);
    }
    if (dr_filter_is_catch_all(filter) && !r->whole_collection) {
        return dr_fail(err, DR_REFUSED,
                       "%s: the filter matches every row or nearly so; narrow it, or set "
                       "‹whole_collection›: true if that is intended",
                       r->target);
    }
    return DR_OK;
}
