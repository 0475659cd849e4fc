/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the rows of a hold wherever they are now: for the engine, and around each transaction that
 * could reach them. Runs on the connection's thread. */
#include <inttypes.h>
#include <string.h>

#include "store/sql_legal/sql_legal_private.h"

/* ---- counting ---- */

/* No index finds the rows for which a condition is NULL. A quick count leaves them out, unless the
 * hold began with such rows. */
static enum dr_code count_table(struct dr_sqldb *db, const json_t *hold, const char *table,
                                bool is_quick, uint64_t *sum, struct dr_err *err)
{
    const char *pinned = dr_legal_text(hold, "pinned");
    const bool has_nulls = !is_quick || !json_is_false(json_object_get(hold, "has_nulls"));
    struct dr_str sql = {0};
    dr_str_addf(&sql, "SELECT count(*) FROM %s WHERE ", table);
    dr_sql_add_where(&sql, hold_own_condition(hold));
    dr_str_add(&sql, has_nulls ? " IS NOT FALSE" : "");
    if (pinned != NULL) {
        dr_str_addf(&sql, " UNION ALL SELECT count(*) FROM %s WHERE ", table);
        dr_sql_add_where(&sql, pinned);
        dr_str_add(&sql, " AND ");
        dr_sql_add_where(&sql, hold_own_condition(hold));
        dr_str_add(&sql, has_nulls ? " IS FALSE" : " IS NOT TRUE");
    }
    return hold_count(db, hold, &sql, sum, err);
}

/* Whether a failed count was of a table that is gone, rather than of a condition that fails. */
static bool is_gone(struct dr_sqldb *db, const char *table)
{
    struct dr_str sql = {0};
    dr_str_addf(&sql, "SELECT 1 FROM %s LIMIT 0", table);
    const enum dr_code rc = hold_count(db, NULL, &sql, &(uint64_t){0}, NULL);
    return dr_sqldb_info(db)->dialect != DR_SQL_POSTGRES && hold_is_rejection(rc) &&
           rc != DR_DENIED;
}

/* Appends [ENTRY, TABLE] for each table that has rows of the hold. */
static enum dr_code locate(struct dr_sqldb *db, const json_t *hold, json_t *out, struct dr_err *err)
{
    json_t *one = json_pack("[O]", hold);
    json_t *entries = one == NULL ? NULL : hold_list_entries(one);
    json_t *tables = json_array();
    enum dr_code rc = entries == NULL || tables == NULL ? dr_fail_nomem(err) : DR_OK;
    for (size_t i = 0; rc == DR_OK && i < json_array_size(entries); i++) {
        json_t *entry = json_array_get(entries, i);
        (void)json_array_clear(tables);
        rc = hold_list_tables(db, entry, tables, err);
        for (size_t k = 0; rc == DR_OK && k < json_array_size(tables); k++) {
            json_t *place = json_pack("[OO]", entry, json_array_get(tables, k));
            rc = json_array_append_new(out, place) == 0 ? DR_OK : dr_fail_nomem(err);
        }
    }
    json_decref(one);
    json_decref(entries);
    json_decref(tables);
    return rc;
}

static enum dr_code count_places(struct dr_sqldb *db, const json_t *places, bool is_quick,
                                 uint64_t *out, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    *out = 0;
    for (size_t i = 0; rc == DR_OK && i < json_array_size(places); i++) {
        const json_t *place = json_array_get(places, i);
        const char *table = json_string_value(json_array_get(place, 1));
        rc = count_table(db, json_array_get(place, 0), table, is_quick, out, err);
        rc = hold_is_rejection(rc) && is_gone(db, table) ? DR_OK : rc;
    }
    return rc;
}

enum dr_code dr_sql_legal_recount(struct dr_sqldb *db, const json_t *hold, uint64_t *out,
                                  struct dr_err *err)
{
    if (hold_is(hold, "sharded")) {
        return dr_fail(err, DR_UNSUPPORTED, "a sharded table is counted through its catalog");
    }
    json_t *places = json_array();
    enum dr_code rc = locate(db, hold, places, err);
    if (rc == DR_OK) {
        rc = count_places(db, places, false, out, err);
    }
    json_decref(places);
    return rc;
}

/* ---- transactions ---- */

/* The state has "holds", "table" and "is_lenient". This adds "before": {"name", "places", "rows"}
 * for each hold that has rows. */
static enum dr_code count_before(struct dr_sqldb *db, json_t *state, struct dr_err *err)
{
    const json_t *holds = json_object_get(state, "holds");
    json_t *counts = json_array();
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < json_array_size(holds); i++) {
        const json_t *hold = json_array_get(holds, i);
        const char *name = dr_legal_text(hold, "name");
        json_t *places = json_array();
        uint64_t rows = 0;
        if ((rc = locate(db, hold, places, err)) == DR_OK &&
            (rc = count_places(db, places, true, &rows, err)) == DR_OK && rows > 0) {
            dr_json_push(&counts, json_pack("{s:s, s:O, s:I}", "name", name, "places", places,
                                            "rows", (json_int_t)rows));
        }
        json_decref(places);
        if (hold_is_rejection(rc) && (hold_is(state, "is_lenient") || !hold_is(hold, "certain"))) {
            rc = DR_OK;
        } else if (rc != DR_OK) {
            dr_wrap(err,
                    "changing %s could reach the rows of legal hold %s, which cannot be counted",
                    dr_legal_text(state, "table"), name);
            rc = hold_is_rejection(rc) && err != NULL ? (err->code = DR_REFUSED) : rc;
        }
    }
    return json_object_set_new(state, "before", counts) != 0 && rc == DR_OK ? dr_fail_nomem(err)
                                                                            : rc;
}

/* The application may have deleted rows meanwhile. Then they are still missing after a rollback. */
static enum dr_code count_after(struct dr_sqldb *db, const char *table, const json_t *counted,
                                struct dr_err *err)
{
    const json_t *places = json_object_get(counted, "places");
    const uint64_t before = (uint64_t)json_integer_value(json_object_get(counted, "rows"));
    uint64_t after = 0;
    uint64_t again = before;
    enum dr_code rc = count_places(db, places, true, &after, err);
    if (rc != DR_OK || after >= before) {
        return rc;
    }
    if (dr_sqldb_in_transaction(db)) {
        dr_sqldb_rollback(db);
        if ((rc = count_places(db, places, true, &again, err)) != DR_OK) {
            return rc;
        }
    }
    if (again < before) {
        return dr_fail(err, DR_BUSY, "another session has changed the rows of legal hold %s",
                       dr_legal_text(counted, "name"));
    }
    return dr_fail(err, DR_REFUSED,
                   "a batch of %s was rolled back, because legal hold %s would have had %" PRIu64
                   " rows instead of %" PRIu64 "; a trigger, a rule or the hold's own condition "
                   "connects the two, so leave those rows out of the job",
                   table, dr_legal_text(counted, "name"), after, before);
}

static enum dr_code compare(struct dr_sqldb *db, json_t *state, bool is_end, struct dr_err *err)
{
    const json_t *counts = json_object_get(state, "before");
    if (!is_end) {
        return count_before(db, state, err);
    }
    /* Deferred triggers would run after the count. */
    enum dr_code rc = dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES
                          ? dr_sqldb_exec(db, "SET CONSTRAINTS ALL IMMEDIATE", NULL, 0, NULL, err)
                          : DR_OK;
    for (size_t i = 0; rc == DR_OK && i < json_array_size(counts); i++) {
        rc = count_after(db, dr_legal_text(state, "table"), json_array_get(counts, i), err);
    }
    return rc;
}

enum dr_code dr_sql_legal_watch(struct dr_sqldb *db, const struct dr_sql_legal *l,
                                const struct dr_sql_table *t, unsigned events, struct dr_err *err)
{
    const bool fires = dr_sql_table_fires_users(t, events);
    const bool is_read =
        l->reader != NULL && strcmp(l->held != NULL ? l->held : "", "(1 = 1)") != 0;
    const bool is_known = fires || is_read || l->has_other_path;
    if (l->holds == NULL || (!is_known && !l->may_miss_triggers)) {
        return DR_OK;
    }
    json_t *holds = json_array();
    for (size_t i = 0; i < json_array_size(l->holds->list); i++) {
        json_t *hold = json_array_get(l->holds->list, i);
        const bool is_lasting = !t->is_transactional || (fires && hold_is(hold, "lacks_rollback"));
        if (is_known && is_lasting) {
            json_decref(holds);
            return dr_fail(err, DR_REFUSED,
                           "changing %s could reach the rows of legal hold %s, and the engine "
                           "could not roll that back",
                           t->name, dr_legal_text(hold, "name"));
        }
        if (!hold_is(hold, "sharded")) {
            dr_json_push(&holds, json_incref(hold));
        }
    }
    json_t *state =
        json_pack("{s:o, s:s, s:b}", "holds", holds, "table", t->name, "is_lenient", !fires);
    dr_sqldb_set_watch(db, compare, state);
    return state == NULL ? dr_fail_nomem(err) : DR_OK;
}
