/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the rows of a hold wherever they are now: for the engine, and around each transaction that
 * could reach them. Runs on the connection's thread. */
#include <inttypes.h>
#include <string.h>

#include "base/words.h"
#include "sql/legal/legal_private.h"

enum { SUMMED_ROWS_MAX = 100000 };

/* ---- counting ---- */

enum counting {
    COUNT_LASTING,  /* the rows that stay held as time passes */
    COUNT_NOW,      /* all held rows, in a way that indexes can serve */
    COUNT_SELECTED, /* the same without those that only their pinned keys hold */
    SUM_VALUES,     /* a checksum of the rows of COUNT_NOW */
};

static enum dr_code add_row(void *arg, const struct dr_value *v, uint32_t count, struct dr_err *err)
{
    uint64_t hash = 0;
    for (uint32_t i = 0; i < count; i++) {
        hash = hash * UINT64_C(1099511628211) + (uint64_t)dr_value_hash(&v[i]);
    }
    *(uint64_t *)arg += hash;
    return DR_OK;
}

static void add_count(const json_t *hold, const char *what, const char *table, const char *among,
                      const char *condition, const char *test, struct dr_str *sql)
{
    const char *name = dr_json_get_text(hold, "table");
    dr_str_addf(sql, "%sSELECT %s FROM %s ", sql->len > 0 ? " UNION ALL " : "", what, table);
    if (name != NULL && !dr_sql_has_name(table, name)) { /* it may stand in front of a column */
        dr_sql_quote_name(sql, name);
    }
    dr_str_add(sql, " WHERE ");
    if (among != NULL) {
        dr_sql_add_where(sql, among);
        dr_str_add(sql, " AND ");
    }
    dr_sql_add_where(sql, condition);
    dr_str_add(sql, test);
}

/* No index finds the rows for which a condition is NULL, but one finds those with a NULL column. */
static enum dr_code count_place(struct dr_sqldb *db, const json_t *place, enum counting how,
                                uint64_t *sum, struct dr_err *err)
{
    const json_t *hold = json_array_get(place, 0);
    const char *table = json_string_value(json_array_get(place, 1));
    const json_t *pinned = how == COUNT_SELECTED ? NULL : json_object_get(hold, "pinned");
    const char *nulls = how == COUNT_LASTING ? NULL : dr_json_get_text(hold, "nulls");
    const char *moving = how == COUNT_LASTING ? NULL : dr_json_get_text(hold, "moving");
    const char *condition = moving != NULL ? moving : hold_own_condition(hold);
    const char *what = how == SUM_VALUES ? "*" : "count(*)";
    struct dr_str sql = {0};
    DR_AUTO(str) struct dr_str keys = {0};
    add_count(hold, what, table, NULL, condition, nulls != NULL ? "" : " IS NOT FALSE", &sql);
    if (nulls != NULL) {
        add_count(hold, what, table, nulls, condition, " IS NULL", &sql);
    }
    for (size_t i = 0; i < json_array_size(pinned); i++) {
        dr_str_addf(&keys, "%s%s", i > 0 ? " OR " : "",
                    json_string_value(json_array_get(pinned, i)));
    }
    if (keys.len > 0) {
        add_count(hold, what, table, keys.data, condition, " IS FALSE", &sql);
    }
    const enum dr_code rc = hold_ask(db, hold, &sql, how == SUM_VALUES ? add_row : NULL, sum, err);
    if (!hold_is_rejection(rc) || dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES) {
        return rc;
    }
    const enum dr_code found = hold_probe(db, table, NULL);
    return hold_is_rejection(found) && found != DR_DENIED ? DR_OK : rc; /* it is gone */
}

/* Appends [ENTRY, TABLE] for each table that has rows of the hold. */
static enum dr_code locate(struct dr_sqldb *db, const json_t *hold, json_t *out, struct dr_err *err)
{
    DR_AUTO(json) json_t *entries = json_array();
    DR_AUTO(json) json_t *tables = json_array();
    DR_TRY(hold_list_entries(db, (json_t *)hold, entries, err));
    for (size_t i = 0; i < json_array_size(entries); i++) {
        json_t *entry = json_array_get(entries, i);
        (void)json_array_clear(tables);
        DR_TRY(hold_list_tables(db, entry, tables, err));
        for (size_t k = 0; k < json_array_size(tables); k++) {
            json_t *place = json_pack("[OO]", entry, json_array_get(tables, k));
            DR_TRY(dr_json_add(out, place, err));
        }
    }
    return DR_OK;
}

/* Version 0.3 did not fix the clock. */
static bool may_age(const json_t *hold)
{
    static const char clocks[] = "now 'now' 'today' current_timestamp current_date curdate sysdate "
                                 "localtimestamp utc_timestamp unix_timestamp unixepoch age";
    struct dr_sql_token t = {hold_own_condition(hold), 0};
    while ((t = dr_sql_token_after(t)).len > 0 && !dr_sql_token_is(t, clocks)) {
    }
    return t.len > 0 && json_object_get(hold, "own") == NULL;
}

enum dr_code dr_sql_legal_recount(struct dr_sqldb *db, const json_t *hold,
                                  struct dr_legal_count *out, struct dr_err *err)
{
    if (dr_json_get_flag(hold, "sharded")) {
        return dr_fail(err, DR_UNSUPPORTED, "a sharded table is counted through its catalog");
    }
    DR_AUTO(json) json_t *places = json_array();
    enum dr_code rc = locate(db, hold, places, err);
    for (size_t i = 0; rc == DR_OK && i < json_array_size(places); i++) {
        const json_t *place = json_array_get(places, i);
        rc = dr_json_get_flag(json_array_get(place, 0), "is_again")
                 ? DR_OK
                 : count_place(db, place, COUNT_LASTING, &out->items, err);
    }
    if (may_age(hold)) {
        (void)json_array_append_new(out->warnings, json_string("its condition reads the clock"));
    }
    return rc;
}

/* ---- transactions ----
 *
 * The state has "holds": {"hold", "table", "fires", "is_known"} by name. From the beginning of a
 * transaction it has "before": {"name", "table", "place", "how", "rows", "sum"} for each count.
 * Tables are not added up, because a trigger may write to one what it deletes from another. */

static enum dr_code guard_engine(struct dr_sqldb *db, const json_t *hold, struct dr_err *err)
{
    static const char sql[] =
        "SELECT TABLE_NAME FROM information_schema.TABLES JOIN information_schema.ENGINES USING "
        "(ENGINE) WHERE TABLE_SCHEMA = ? AND ? IN ('', TABLE_NAME) AND TRANSACTIONS = 'NO'";
    const struct dr_value param[] = {hold_parameter(dr_json_get_text(hold, "database")),
                                     hold_parameter(dr_json_get_text(hold, "table"))};
    DR_AUTO(json) json_t *names = json_array();
    DR_TRY(dr_sqldb_query(db, sql, param, 2, hold_take_name, names, err));
    if (json_array_size(names) > 0) {
        return dr_fail(err, DR_REFUSED, "the engine of %s cannot roll back",
                       json_string_value(json_array_get(names, 0)));
    }
    return DR_OK;
}

/* A trigger may also overwrite rows, so a count for one has their checksum. */
static enum dr_code note_count(struct dr_sqldb *db, const json_t *watched, json_t *place,
                               enum counting how, json_t **counts, struct dr_err *err)
{
    uint64_t rows = 0;
    uint64_t sum = 0;
    DR_TRY(count_place(db, place, how, &rows, err));
    const bool is_summed =
        how == COUNT_NOW && dr_json_get_flag(watched, "fires") && rows <= SUMMED_ROWS_MAX;
    if (rows == 0) {
        return DR_OK;
    }
    DR_TRY(is_summed ? count_place(db, place, SUM_VALUES, &sum, err) : DR_OK);
    dr_json_push(counts, json_pack("{s:s, s:s, s:O, s:i, s:I, s:o*}", "name",
                                   dr_json_get_text(json_array_get(place, 0), "name"), "table",
                                   dr_json_get_text(watched, "table"), "place", place, "how",
                                   (int)how, "rows", (json_int_t)rows, "sum",
                                   is_summed ? json_integer((json_int_t)sum) : NULL));
    return DR_OK;
}

/* Jobs do not look at many pinned keys in every batch, so the condition of such a hold must go on
 * selecting its rows. Children follow their parents unless a trigger reaches them. */
static enum dr_code count_hold(struct dr_sqldb *db, const json_t *watched, json_t **counts,
                               struct dr_err *err)
{
    const json_t *hold = json_object_get(watched, "hold");
    const bool fires = dr_json_get_flag(watched, "fires");
    const bool may_fire = fires || !dr_json_get_flag(watched, "is_known");
    DR_AUTO(json) json_t *places = json_array();
    if (fires && dr_sqldb_info(db)->dialect == DR_SQL_MARIADB) {
        DR_TRY(guard_engine(db, hold, err));
    }
    DR_TRY(locate(db, hold, places, err));
    for (size_t i = 0; i < json_array_size(places); i++) {
        json_t *place = json_array_get(places, i);
        const bool is_child = dr_json_get_flag(json_array_get(place, 0), "is_child");
        const bool is_large = !is_child && hold_has_many_pins(db, json_array_get(place, 0));
        if (may_fire || (!is_large && !is_child)) {
            DR_TRY(note_count(db, watched, place, COUNT_NOW, counts, err));
        }
        if (is_large) {
            DR_TRY(note_count(db, watched, place, COUNT_SELECTED, counts, err));
        }
    }
    return DR_OK;
}

static enum dr_code count_before(struct dr_sqldb *db, json_t *state, struct dr_err *err)
{
    json_t *counts = json_array();
    const char *name;
    json_t *watched;
    json_object_foreach(json_object_get(state, "holds"), name, watched)
    {
        struct dr_err why = {0};
        const enum dr_code rc = count_hold(db, watched, &counts, &why);
        const bool is_sure =
            dr_json_get_flag(watched, "is_known") &&
            (rc == DR_REFUSED || dr_json_get_flag(json_object_get(watched, "hold"), "certain"));
        if (rc != DR_OK && (is_sure || !hold_is_rejection(rc))) {
            json_decref(counts);
            return dr_fail(err, hold_is_rejection(rc) ? DR_REFUSED : rc,
                           "changing %s could reach the rows of legal hold %s, and that cannot be "
                           "checked: %s",
                           dr_json_get_text(watched, "table"), name, why.msg);
        }
    }
    return dr_json_set(state, "before", counts, err);
}

/* Whether there are fewer rows than were counted, or as many with other values. */
static enum dr_code find_loss(struct dr_sqldb *db, const json_t *counted, bool with_values,
                              bool *out, struct dr_err *err)
{
    const json_t *place = json_object_get(counted, "place");
    const json_t *summed = json_object_get(counted, "sum");
    const enum counting how = (enum counting)dr_json_get_integer(counted, "how");
    const uint64_t before = dr_json_get_count(counted, "rows");
    uint64_t rows = 0;
    uint64_t sum = 0;
    enum dr_code rc = count_place(db, place, how, &rows, err);
    *out = rows < before;
    DR_TRY(rc);
    if (rows == before && with_values) {
        rc = count_place(db, place, SUM_VALUES, &sum, err);
        *out = (json_int_t)sum != json_integer_value(summed);
    }
    return rc;
}

/* The application changes held rows too, perhaps all the time. Sets *out to false if this
 * transaction cannot have done so: by the server's counters, or since no trigger names the table.
 */
static enum dr_code may_have_changed(struct dr_sqldb *db, const json_t *place, bool *out,
                                     struct dr_err *err)
{
    static const char *const sql[] = {
        [DR_SQL_POSTGRES] =
            "WITH RECURSIVE part AS (SELECT ?::text::regclass::oid AS oid UNION SELECT inhrelid "
            "FROM pg_catalog.pg_inherits JOIN part ON inhparent = part.oid) SELECT 'x' FROM part "
            "WHERE pg_stat_get_xact_tuples_updated(oid) + pg_stat_get_xact_tuples_deleted(oid) > 0",
        [DR_SQL_MARIADB] =
            "SELECT 'x' FROM (SELECT CONVERT(ACTION_STATEMENT USING utf8mb4) AS body FROM "
            "information_schema.TRIGGERS WHERE TRIGGER_SCHEMA <> 'sys' UNION ALL SELECT "
            "CONVERT(ROUTINE_DEFINITION USING utf8mb4) FROM information_schema.ROUTINES WHERE "
            "ROUTINE_SCHEMA NOT IN ('mysql', 'sys')) bodies WHERE IFNULL(LOCATE(LOWER(?), "
            "LOWER(body) COLLATE utf8mb4_bin), 1) > 0",
        [DR_SQL_SQLITE] = "SELECT ?"};
    const enum dr_dialect dialect = dr_sqldb_info(db)->dialect;
    const json_t *hold = json_array_get(place, 0);
    const struct dr_value param = hold_parameter(
        dialect == DR_SQL_POSTGRES
            ? json_string_value(json_array_get(place, 1))
            : dr_json_get_text(hold,
                               json_object_get(hold, "table") != NULL ? "table" : "database"));
    DR_AUTO(json) json_t *found = json_array();
    const enum dr_code rc = dr_sqldb_query(db, sql[dialect], &param, 1, hold_take_name, found, err);
    *out = json_array_size(found) > 0;
    return rc;
}

/* The application may have changed rows meanwhile. Then that still shows after a rollback. */
static enum dr_code count_after(struct dr_sqldb *db, const json_t *counted, struct dr_err *err)
{
    const char *name = dr_json_get_text(counted, "name");
    bool is_lost = false;
    bool with_values = json_object_get(counted, "sum") != NULL;
    if (with_values) {
        DR_TRY(may_have_changed(db, json_object_get(counted, "place"), &with_values, err));
    }
    DR_TRY(find_loss(db, counted, with_values, &is_lost, err));
    if (!is_lost) {
        return DR_OK;
    }
    if (dr_sqldb_in_transaction(db)) {
        dr_sqldb_rollback(db);
        DR_TRY(find_loss(db, counted, with_values, &is_lost, err));
        if (is_lost) {
            return dr_fail(err, DR_BUSY, "another session has changed the rows of legal hold %s",
                           name);
        }
    }
    return dr_fail(err, DR_REFUSED,
                   "a batch of %s was rolled back, because it would have deleted, changed or "
                   "released rows of %s under legal hold %s; a trigger, a rule or the hold's own "
                   "condition connects the two, so leave those rows out of the job",
                   dr_json_get_text(counted, "table"),
                   json_string_value(json_array_get(json_object_get(counted, "place"), 1)), name);
}

/* A second call at the end does nothing. */
static enum dr_code compare(struct dr_sqldb *db, json_t *state, bool is_end, struct dr_err *err)
{
    json_t *counts = json_object_get(state, "before");
    if (!is_end) {
        return count_before(db, state, err);
    }
    /* Deferred triggers would run after the count. */
    enum dr_code rc = dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES && json_array_size(counts) > 0
                          ? dr_sqldb_exec(db, "SET CONSTRAINTS ALL IMMEDIATE", NULL, 0, NULL, err)
                          : DR_OK;
    for (size_t i = 0; rc == DR_OK && i < json_array_size(counts); i++) {
        rc = count_after(db, json_array_get(counts, i), err);
    }
    (void)json_array_clear(counts);
    return rc;
}

enum dr_code dr_sql_legal_watch(struct dr_sqldb *db, const struct dr_sql_legal *l,
                                const struct dr_sql_table *t, unsigned events, struct dr_err *err)
{
    const bool fires = dr_sql_table_fires_users(t, events);
    for (size_t i = 0; l->holds != NULL && i < json_array_size(l->holds->list); i++) {
        json_t *hold = json_array_get(l->holds->list, i);
        const char *name = dr_json_get_text(hold, "name");
        const bool is_known = fires || (l->at_risk != NULL && dr_is_listed(name, l->at_risk));
        if (dr_json_get_flag(hold, "sharded") ||
            (!is_known && !(l->may_miss_triggers && dr_json_get_flag(hold, "certain")))) {
            continue;
        }
        if (is_known && !t->is_transactional) {
            return dr_fail(err, DR_REFUSED,
                           "changing %s could reach the rows of legal hold %s, and its engine "
                           "cannot roll that back",
                           t->name, name);
        }
        if (dr_sqldb_watched(db) == NULL) {
            dr_sqldb_set_watch(db, compare, json_pack("{s:{}}", "holds"));
        }
        json_t *holds = json_object_get(dr_sqldb_watched(db), "holds");
        const json_t *old = json_object_get(holds, name);
        if (!dr_json_get_flag(old, "fires") && (is_known || old == NULL)) {
            DR_TRY(dr_json_set(holds, name,
                               json_pack("{s:O, s:s, s:b, s:b}", "hold", hold, "table", t->name,
                                         "fires", fires, "is_known", is_known),
                               err));
        }
    }
    return DR_OK;
}
