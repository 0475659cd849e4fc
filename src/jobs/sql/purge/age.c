/* SPDX-License-Identifier: Apache-2.0 */
/* "older_than" and "keep_newest" of an SQL purge. The age becomes a part of the expression that the
 * survey fixes, so the steps know nothing of it. Used by the purge with children too. Planning
 * thread. */
#include "engine/request/age.h"

#include "engine/plan/nightly.h"
#include "jobs/sql/purge/kind.h"
#include "sql/age/placeholders.h"
#include "sql/db/sqldb_spare.h"
#include "sql/select/purge_spec.h"
#include "store/sharded.h"

constexpr size_t BLOCK_BYTES = 1024;

enum dr_code dr_sql_purge_read_age(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    const struct dr_sql_purge *p = r->details;
    DR_TRY(dr_age_read(jr, r, DR_AGE_COLUMN | DR_AGE_BY_TENANT | DR_AGE_NEWEST, err));
    if (r->age == nullptr) {
        return DR_OK;
    }
    if (p->mode != DR_SQL_ROWS) {
        return dr_fail(err, DR_INPUT, "%s.%s: only with mode \"rows\"", jr->path,
                       r->age->has_limit ? "older_than" : "keep_newest");
    }
    if (r->age->newest.count > 0 && (p->is_listed || dr_sql_purge_is_sharded(r))) {
        return dr_fail(err, DR_INPUT, "%s.keep_newest: does not apply to %s", jr->path,
                       p->is_listed ? "a list of keys" : "a sharded table without a router");
    }
    return DR_OK;
}

struct visit {
    const struct dr_request *request;
    /* Without any of these, a visit settles the condition. */
    const char *where, *zone;                 /* to find the oldest row */
    struct dr_sql_placeholders *placeholders; /* to count them */
};

static enum dr_code examine(struct dr_sqldb *db, const struct visit *v, bool is_last,
                            struct dr_err *err)
{
    struct dr_sql_purge *p = v->request->details;
    if (v->placeholders != nullptr) {
        return dr_sql_placeholders_count(db, p->age.schema, p->age.table, v->placeholders, err);
    }
    if (v->where != nullptr) {
        return dr_sql_age_find_oldest(db, &p->age, v->where, v->zone, err);
    }
    DR_TRY(dr_sql_age_examine(db, &p->age, err));
    return is_last ? dr_sql_age_settle(db, &p->age, v->request->planned_at, err) : DR_OK;
}

static enum dr_code visit_one(const struct visit *v, const char *url, const char *shard,
                              bool is_last, struct dr_err *err)
{
    struct dr_sql_purge *p = v->request->details;
    struct dr_sqldb *db = nullptr;
    DR_TRY(dr_sqldb_borrow(v->request->lender, url, &db, err));
    p->age.schema = shard != nullptr ? dr_sqldb_info(db)->schema : v->request->database;
    p->age.table = shard != nullptr ? shard : p->table;
    const enum dr_code rc = examine(db, v, is_last, err);
    dr_sqldb_close(db);
    return rc;
}

static enum dr_code visit_all(const struct visit *v, struct dr_err *err)
{
    const struct dr_sql_purge *p = v->request->details;
    DR_AUTO(json) json_t *map = nullptr;
    if (!dr_sql_purge_is_sharded(v->request)) {
        return visit_one(v, v->request->store_url, nullptr, true, err);
    }
    enum dr_code rc = dr_sharded_map(p->table, &map, err);
    if (rc == DR_NOT_FOUND) {
        return dr_fail(err, DR_USAGE,
                       "--url is needed, because %s is not a sharded table of this data folder",
                       p->table);
    }
    const json_t *shards = json_object_get(map, "shards");
    for (size_t i = 0; rc == DR_OK && i < json_array_size(shards); i++) {
        const json_t *shard = json_array_get(shards, i);
        const char *url = json_string_value(json_array_get(json_object_get(shard, "urls"), 0));
        rc = url == nullptr ? dr_fail(err, DR_UNREACHABLE, "%s: shard %zu has no node", p->table, i)
                            : visit_one(v, url, dr_json_get_text(shard, "table"),
                                        i + 1 == json_array_size(shards), err);
    }
    return rc;
}

enum dr_code dr_sql_purge_settle_age(const struct dr_request *r, struct dr_store *store,
                                     struct dr_err *err)
{
    struct dr_sql_purge *p = r->details;
    if (r->age == nullptr || !r->age->has_limit) {
        return DR_OK;
    }
    p->age = (struct dr_sql_age){.age = r->age,
                                 .warnings = r->warnings,
                                 .arena = r->arena,
                                 .holds = dr_store_legal_holds(store)};
    if ((r->is_policy || r->is_dry_run) && !p->is_listed) {
        p->age.undated_where = p->where != nullptr ? p->where : "1 = 1";
    }
    DR_TRY(visit_all(&(struct visit){.request = r}, err));
    return p->age.condition == nullptr ? dr_fail(err, DR_NOT_FOUND, "%s has no shards", p->table)
                                       : DR_OK;
}

static enum dr_code find_oldest(const struct dr_request *r, const char *where, struct dr_err *err)
{
    const struct dr_stored_moment moment = dr_stored_moment_of(r->json);
    const char *zone = dr_purge_zone_of(&moment);
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(BLOCK_BYTES);
    struct dr_purge_spec due = {.where = where, .unmasked = dr_json_get_text(r->json, "unmasked")};
    dr_purge_spec_narrow(&due, a);
    const struct visit v = {.request = r, .where = due.where, .zone = zone};
    return where == nullptr ? DR_OK : visit_all(&v, err);
}

enum dr_code dr_sql_purge_find_oldest(const struct dr_request *r, const struct dr_survey *s,
                                      struct dr_err *err)
{
    const struct dr_sql_purge *p = r->details;
    if (p->age.condition == nullptr || p->is_listed || s->collection_count == 0 ||
        s->collection->rows_matched == 0) {
        return DR_OK;
    }
    if (r->age->newest.count ==
        0) { /* otherwise only the slices leave out the rows that are kept */
        const struct dr_stored_moment moment = dr_stored_moment_of(r->json);
        return find_oldest(r, p->fixed.why == nullptr ? moment.where : moment.fixed_where, err);
    }
    for (uint64_t n = 0; n < dr_spool_count(r->slices); n++) {
        DR_AUTO(free) char *slice = nullptr;
        DR_TRY(dr_spool_read(r->slices, n, &slice, err));
        DR_TRY(find_oldest(r, slice, err));
    }
    return DR_OK;
}

enum dr_code dr_sql_purge_warn_of_placeholders(const struct dr_request *r,
                                               const struct dr_survey *s, struct dr_err *err)
{
    const struct dr_sql_purge *p = r->details;
    const struct dr_stored_moment moment = dr_stored_moment_of(r->json);
    struct dr_purge_spec due = {.where = dr_plan_evaluated_where(r->json),
                                .unmasked = dr_json_get_text(r->json, "unmasked")};
    const char *written = moment.written_where != nullptr ? moment.written_where : due.where;
    if (p->where == nullptr || p->is_listed || s->collection_count == 0 ||
        s->collection->rows_matched == 0 || !dr_sql_may_compare_times(written)) {
        return DR_OK;
    }
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(BLOCK_BYTES);
    dr_purge_spec_narrow(&due, a);
    struct dr_sql_placeholders found = {
        .arena = a, .written = written, .selected = due.where, .zone = dr_purge_zone_of(&moment)};
    const struct visit v = {.request = r, .placeholders = &found};
    const bool is_chosen_by_query = json_object_get(r->json, "kept") != nullptr;
    DR_TRY(is_chosen_by_query ? DR_OK : visit_all(&v, err));
    for (uint64_t n = 0; is_chosen_by_query && n < dr_spool_count(r->slices); n++) {
        DR_AUTO(free) char *slice = nullptr;
        DR_TRY(dr_spool_read(r->slices, n, &slice, err));
        found.selected = slice;
        DR_TRY(visit_all(&v, err));
    }
    dr_sql_placeholders_report(&found, p->table, r->warnings);
    return DR_OK;
}
