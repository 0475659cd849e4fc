/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the rows of a hold wherever they are now: for the engine, and around each transaction that
 * could reach them. Runs on the connection's thread. */
#include "base/array.h"
#include "base/words.h"
#include "sql/legal/legal_private.h"
#include "sql/text/sqlclock.h"

constexpr int SUMMED_ROWS_MAX = 100000;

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

static void add_count(const struct dr_legal_hold *hold, const char *what, const char *table,
                      const char *among, const char *condition, const char *test,
                      struct dr_str *sql)
{
    const char *name = hold->table;
    dr_str_addf(sql, "%sSELECT %s FROM %s ", sql->len > 0 ? " UNION ALL " : "", what, table);
    if (name != nullptr && !dr_sql_has_name(table, name)) { /* it may stand in front of a column */
        dr_sql_quote_name(sql, name);
    }
    dr_str_add(sql, " WHERE ");
    if (among != nullptr) {
        dr_sql_add_where(sql, among);
        dr_str_add(sql, " AND ");
    }
    dr_sql_add_where(sql, condition);
    dr_str_add(sql, test);
}

/* No index finds the rows for which a condition is NULL, but one finds those with a NULL column. */
static enum dr_code count_location(struct dr_sqldb *db, const struct dr_legal_hold *hold,
                                   const char *table, enum counting how, uint64_t *sum,
                                   struct dr_err *err)
{
    const char *nulls = how == COUNT_LASTING ? nullptr : hold->nulls;
    const char *moving = how == COUNT_LASTING ? nullptr : hold->moving;
    const char *condition = moving != nullptr ? moving : hold_own_condition(hold);
    DR_AUTO(str) struct dr_str strict = {};
    if (how == COUNT_LASTING || hold->is_erasing) {
        condition = hold_tighten(hold, condition, &strict);
    }
    const char *what = how == SUM_VALUES ? "*" : "count(*)";
    struct dr_str sql = {};
    DR_AUTO(str) struct dr_str keys = {};
    add_count(hold, what, table, nullptr, condition, nulls != nullptr ? "" : " IS NOT FALSE", &sql);
    if (nulls != nullptr) {
        add_count(hold, what, table, nulls, condition, " IS NULL", &sql);
    }
    for (size_t i = 0; how != COUNT_SELECTED && i < hold->pinned.count; i++) {
        dr_str_addf(&keys, "%s%s", i > 0 ? " OR " : "", hold->pinned.text[i]);
    }
    if (keys.len > 0) {
        add_count(hold, what, table, keys.data, condition, " IS FALSE", &sql);
    }
    const enum dr_code rc =
        hold_ask(db, hold, &sql, how == SUM_VALUES ? add_row : nullptr, sum, err);
    if (!hold_is_rejection(rc) || dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES) {
        return rc;
    }
    const enum dr_code found = hold_probe(db, table, nullptr);
    return hold_is_rejection(found) && found != DR_DENIED ? DR_OK : rc; /* it is gone */
}

/* Version 0.3 did not fix the clock. */
static bool may_age(const struct dr_legal_hold *hold)
{
    static const char clocks[] = DR_SQL_CLOCKS " " DR_SQL_EPOCH_CLOCKS " 'now' 'today' age";
    struct dr_sql_token t = {hold_own_condition(hold), 0};
    while ((t = dr_sql_token_after(t)).len > 0 && !dr_sql_token_is(t, clocks)) {
    }
    return t.len > 0 && hold->own == nullptr;
}

enum dr_code dr_sql_legal_recount(struct dr_sqldb *db, const struct dr_legal_hold *hold,
                                  struct dr_legal_count *out, struct dr_err *err)
{
    if (hold->is_sharded) {
        return dr_fail(err, DR_UNSUPPORTED, "a sharded table is counted through its catalog");
    }
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(HOLD_BLOCK_BYTES);
    DR_TRY(hold_refresh_children(db, (struct dr_legal_hold *)hold, err));
    for (const struct dr_legal_hold *e = hold; e != nullptr; e = e->next_child) {
        struct dr_legal_list tables = {.arena = arena};
        DR_TRY(hold_list_tables(db, e, &tables, err));
        for (size_t i = 0; !e->is_again && i < tables.count; i++) {
            DR_TRY(count_location(db, e, tables.text[i], COUNT_LASTING, &out->items, err));
        }
    }
    if (may_age(hold)) {
        (void)json_array_append_new(out->warnings, json_string("its condition reads the clock"));
    }
    return DR_OK;
}

/* ---- transactions ---- */

struct watched {
    struct dr_legal_hold *hold;
    char *changed; /* the table that the job changes */
    bool fires;    /* that runs a trigger */
    bool is_known; /* otherwise only a trigger that this login cannot see could reach the hold */
};

/* Tables are not added up, because a trigger may write to one what it deletes from another. */
struct counted {
    const struct dr_legal_hold *hold; /* or one of its children */
    const char *table, *changed;
    enum counting how;
    bool is_summed;
    uint64_t rows, sum;
};

struct watcher {
    struct dr_sqldb_watcher base;
    struct watched *watched;
    struct dr_arena *arena; /* for one transaction */
    struct counted *before;
    size_t watched_count, watched_room, before_count, before_room;
};

static enum dr_code guard_engine(struct dr_sqldb *db, const struct dr_legal_hold *hold,
                                 struct dr_arena *arena, struct dr_err *err)
{
    static const char sql[] =
        "SELECT TABLE_NAME FROM information_schema.TABLES JOIN information_schema.ENGINES USING "
        "(ENGINE) WHERE TABLE_SCHEMA = ? AND ? IN ('', TABLE_NAME) AND TRANSACTIONS = 'NO'";
    const struct dr_value param[] = {hold_parameter(hold->database), hold_parameter(hold->table)};
    struct dr_legal_list names = {.arena = arena};
    DR_TRY(dr_sqldb_query(db, sql, param, 2, hold_take_name, &names, err));
    if (names.count > 0) {
        return dr_fail(err, DR_REFUSED, "the engine of %s cannot roll back", names.text[0]);
    }
    return DR_OK;
}

/* A trigger may also overwrite rows, so a count for one has their checksum. */
static enum dr_code note_count(struct dr_sqldb *db, struct watcher *w, struct counted c, bool fires,
                               struct dr_err *err)
{
    DR_TRY(count_location(db, c.hold, c.table, c.how, &c.rows, err));
    c.is_summed = fires && c.rows <= SUMMED_ROWS_MAX;
    if (c.rows > 0) {
        DR_TRY(c.is_summed ? count_location(db, c.hold, c.table, SUM_VALUES, &c.sum, err) : DR_OK);
        DR_ARRAY_GROW_IN(w->arena, w->before, w->before_count, w->before_room);
        w->before[w->before_count++] = c;
    }
    return DR_OK;
}

/* Jobs do not look at many pinned keys in every batch, so the condition of such a hold must go on
 * selecting its rows. Children follow their parents unless a trigger reaches them. */
static enum dr_code count_hold(struct dr_sqldb *db, struct watcher *w, const struct watched *one,
                               struct dr_err *err)
{
    const char *changed = dr_arena_strdup(w->arena, one->changed);
    if (one->fires && dr_sqldb_info(db)->dialect == DR_SQL_MARIADB) {
        DR_TRY(guard_engine(db, one->hold, w->arena, err));
    }
    DR_TRY(hold_refresh_children(db, one->hold, err));
    for (const struct dr_legal_hold *e = one->hold; e != nullptr; e = e->next_child) {
        const bool is_large = !e->is_child && hold_has_many_pins(db, e);
        struct dr_legal_list tables = {.arena = w->arena};
        DR_TRY(hold_list_tables(db, e, &tables, err));
        for (size_t i = 0; i < tables.count; i++) {
            struct counted c = {e, tables.text[i], changed, .how = COUNT_NOW};
            if (one->fires || !one->is_known || (!is_large && !e->is_child)) {
                DR_TRY(note_count(db, w, c, one->fires, err));
            }
            c.how = COUNT_SELECTED;
            DR_TRY(is_large ? note_count(db, w, c, false, err) : DR_OK);
        }
    }
    return DR_OK;
}

static enum dr_code count_before(struct dr_sqldb *db, struct watcher *w, struct dr_err *err)
{
    dr_arena_reset(w->arena);
    w->before_count = w->before_room = 0;
    for (const struct watched *one = w->watched; one < w->watched + w->watched_count; one++) {
        struct dr_err why = {};
        const enum dr_code rc = count_hold(db, w, one, &why);
        const bool is_sure = one->is_known && (rc == DR_REFUSED || one->hold->is_certain);
        if (rc != DR_OK && (is_sure || !hold_is_rejection(rc))) {
            return dr_fail_from(
                err, hold_is_rejection(rc) ? DR_REFUSED : rc, &why,
                "changing %s could reach the rows of legal hold %s, and that cannot be "
                "checked: %s",
                one->changed, one->hold->name, why.msg);
        }
    }
    return DR_OK;
}

/* Whether there are fewer rows than were counted, or as many with other values. */
static enum dr_code find_loss(struct dr_sqldb *db, const struct counted *c, bool with_values,
                              bool *out, struct dr_err *err)
{
    uint64_t rows = 0;
    uint64_t sum = 0;
    DR_TRY(count_location(db, c->hold, c->table, c->how, &rows, err));
    *out = rows < c->rows;
    if (rows == c->rows && with_values) {
        DR_TRY(count_location(db, c->hold, c->table, SUM_VALUES, &sum, err));
        *out = sum != c->sum;
    }
    return DR_OK;
}

/* The application changes held rows too, perhaps all the time. Sets *out to false if this
 * transaction cannot have done so: by the server's counters, or since no trigger names the table.
 */
static enum dr_code may_have_changed(struct dr_sqldb *db, const struct counted *c, bool *out,
                                     struct dr_err *err)
{
    static const char *const sql[] = {
        [DR_SQL_POSTGRES] =
            "WITH RECURSIVE part AS (SELECT ?::text::regclass::oid AS oid UNION SELECT inhrelid "
            "FROM pg_catalog.pg_inherits JOIN part ON inhparent = part.oid) SELECT 'x' FROM part "
            "WHERE /*probe*/pg_stat_get_xact_tuples_updated(oid) + "
            "pg_stat_get_xact_tuples_deleted(oid) > 0/*else true*/",
        [DR_SQL_MARIADB] =
            "SELECT 'x' FROM (SELECT CONVERT(ACTION_STATEMENT USING utf8mb4) AS body FROM "
            "information_schema.TRIGGERS WHERE TRIGGER_SCHEMA <> 'sys' UNION ALL SELECT "
            "CONVERT(ROUTINE_DEFINITION USING utf8mb4) FROM information_schema.ROUTINES WHERE "
            "ROUTINE_SCHEMA NOT IN ('mysql', 'sys')) bodies WHERE IFNULL(LOCATE(LOWER(?), "
            "LOWER(body) COLLATE utf8mb4_bin), 1) > 0",
        [DR_SQL_SQLITE] = "SELECT ?"};
    const enum dr_dialect dialect = dr_sqldb_info(db)->dialect;
    const char *name = c->hold->table != nullptr ? c->hold->table : c->hold->database;
    const struct dr_value param = hold_parameter(dialect == DR_SQL_POSTGRES ? c->table : name);
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(HOLD_BLOCK_BYTES);
    struct dr_legal_list found = {.arena = arena};
    DR_TRY(dr_sqldb_query(db, sql[dialect], &param, 1, hold_take_name, &found, err));
    *out = found.count > 0;
    return DR_OK;
}

/* The application may have changed rows meanwhile. Then that still shows after a rollback. */
static enum dr_code count_after(struct dr_sqldb *db, const struct counted *c, struct dr_err *err)
{
    bool is_lost = false;
    bool with_values = c->is_summed;
    if (with_values) {
        DR_TRY(may_have_changed(db, c, &with_values, err));
    }
    DR_TRY(find_loss(db, c, with_values, &is_lost, err));
    if (!is_lost) {
        return DR_OK;
    }
    if (dr_sqldb_in_transaction(db)) {
        dr_sqldb_rollback(db);
        DR_TRY(find_loss(db, c, with_values, &is_lost, err));
        if (is_lost) {
            return dr_fail(err, DR_BUSY, "another session has changed the rows of legal hold %s",
                           c->hold->name);
        }
    }
    return dr_fail(err, DR_REFUSED,
                   "a batch of %s was rolled back, because it would have deleted, changed or "
                   "released rows of %s under legal hold %s; a trigger, a rule or the hold's own "
                   "condition connects the two, so leave those rows out of the job",
                   c->changed, c->table, c->hold->name);
}

/* A second call at the end does nothing. */
static enum dr_code compare(struct dr_sqldb *db, void *self, bool is_end, struct dr_err *err)
{
    struct watcher *w = self;
    if (!is_end) {
        return count_before(db, w, err);
    }
    /* Deferred triggers would run after the count. */
    enum dr_code rc =
        dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES && w->before_count > 0
            ? dr_sqldb_exec(db, "SET CONSTRAINTS ALL IMMEDIATE", nullptr, 0, nullptr, err)
            : DR_OK;
    for (size_t i = 0; rc == DR_OK && i < w->before_count; i++) {
        rc = count_after(db, &w->before[i], err);
    }
    w->before_count = 0;
    return rc;
}

static void destroy_watcher(void *self)
{
    struct watcher *w = self;
    while (w->watched_count > 0) {
        dr_free(w->watched[--w->watched_count].changed);
    }
    dr_free(w->watched);
    dr_arena_destroy(w->arena);
    dr_free(w);
}

/* Adds the connection's watcher and its entry for the hold, if they are missing. */
static struct watched *find_watched(struct dr_sqldb *db, struct dr_legal_hold *hold)
{
    struct watcher *w = dr_sqldb_watched(db);
    if (w == nullptr) {
        w = dr_malloc(sizeof *w);
        *w = (struct watcher){{compare, destroy_watcher},
                              .arena = dr_arena_create(HOLD_BLOCK_BYTES)};
        dr_sqldb_set_watch(db, &w->base);
    }
    for (size_t i = 0; i < w->watched_count; i++) {
        if (w->watched[i].hold == hold) {
            return &w->watched[i];
        }
    }
    DR_ARRAY_GROW(w->watched, w->watched_count, w->watched_room);
    w->watched[w->watched_count] = (struct watched){.hold = hold};
    return &w->watched[w->watched_count++];
}

enum dr_code dr_sql_legal_watch(struct dr_sqldb *db, const struct dr_sql_legal *l,
                                const struct dr_sql_table *t, unsigned events, struct dr_err *err)
{
    const bool fires = dr_sql_table_fires_users(t, events);
    for (struct dr_legal_hold *hold = l->holds != nullptr ? l->holds->first : nullptr;
         hold != nullptr; hold = hold->next) {
        const char *name = hold->name;
        const bool is_known = fires || (l->at_risk != nullptr && dr_is_listed(name, l->at_risk));
        if (hold->is_sharded || (!is_known && !(l->may_miss_triggers && hold->is_certain))) {
            continue;
        }
        if (is_known && !t->is_transactional) {
            return dr_fail(err, DR_REFUSED,
                           "changing %s could reach the rows of legal hold %s, and its engine "
                           "cannot roll that back",
                           t->name, name);
        }
        struct watched *one = find_watched(db, hold);
        if (!one->fires && (is_known || one->changed == nullptr)) {
            dr_free(one->changed);
            *one = (struct watched){hold, dr_strdup(t->name), fires, is_known};
        }
    }
    return DR_OK;
}
