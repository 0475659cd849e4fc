/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that the rows of a range could be put back: before a plan promises it, and after a walk
 * that has left out the rows that could not. */
#include <inttypes.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "data/warning.h"
#include "sql/walk/sight.h"
#include "store/mask.h"

constexpr size_t CHECK_BLOCK_BYTES = 8 * 1024;

struct checking {
    struct sql_store *store;
    struct dr_range range;
    struct dr_undo_check *check;
    struct dr_sql_undo_check_table table;
};

enum dr_code sql_store_select_restorable(struct sql_store *s, struct sql_store_walk *w,
                                         struct dr_err *err)
{
    struct sql_store_table *t = w->table;
    if (w->allows_misfits) {
        return DR_OK;
    }
    const struct dr_sql_undo_check_table table = {
        .db = s->db, .arena = t->arena, .schema = t->schema, .table = t->name};
    enum dr_code rc =
        t->is_restorable_known ? DR_OK : dr_sql_undo_check_restorable(&table, &t->restorable, err);
    t->is_restorable_known = rc == DR_OK;
    w->restorable = t->restorable.sql;
    return rc;
}

/* Counts the rows that the walk would erase and that meet `condition`, up to `rows_max`. */
static enum dr_code count_selected(struct checking *k, const char *prefix, const char *condition,
                                   uint64_t rows_max, int64_t *out, struct dr_err *err)
{
    struct sql_store_walk w;
    bool is_first = false;
    struct dr_range scan = k->range;
    scan.access = DR_BY_SCAN;
    DR_TRY(sql_store_walk_plan(k->store, &scan, k->table.arena, &w, err));
    sql_store_walk_sparse(&w);
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(k->store, &w, err);
    w.index = k->check->is_erased && !w.is_by_key ? w.index : nullptr; /* it finds few rows now */
    dr_str_add(&q.text, "SELECT count(*) FROM (SELECT 1");
    sql_store_add_from(&q, &w);
    dr_str_addf(&q.text, " WHERE %s%s", prefix, condition);
    sql_store_add_selection(&q, &w, &is_first);
    sql_store_add_unreferenced(&q, &w, &is_first);
    *out = dr_sql_number(&q, " LIMIT %" PRIu64 ") drover_found", rows_max);
    return q.rc;
}

static enum dr_code check_erased(struct checking *k, struct dr_err *err)
{
    struct sql_store_walk w = {.allows_misfits = k->range.allows_misfits};
    int64_t rows = 0;
    DR_TRY(sql_store_table_get(k->store, k->range.collection, &w.table, err));
    DR_TRY(sql_store_select_restorable(k->store, &w, err)); /* as the walk knew it */
    if (w.restorable == nullptr) {
        return DR_OK;
    }
    /* Copies, because counting may load the table again. */
    const char *condition = dr_arena_strdup(k->table.arena, w.restorable);
    const char *reason = dr_arena_strdup(k->table.arena, w.table->restorable.reason);
    const char *remedy = w.table->restorable.remedy; /* static */
    DR_TRY(count_selected(k, "NOT ", condition, INT64_MAX, &rows, err));
    if (rows == 0) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED,
                   "%s: the other rows are done, but %" PRId64
                   " stay because %s; %s, " DR_SQL_MISFIT_OPTIONS,
                   k->range.collection, rows, reason, remedy);
}

/* ---- planning ---- */

/* Whether a selected row meets the condition. If that takes too long, one is assumed to. */
static enum dr_code may_meet(struct checking *k, const char *prefix, const char *condition,
                             bool *out, struct dr_err *err)
{
    int64_t rows = 0;
    *out = false;
    if (condition == nullptr) {
        return DR_OK;
    }
    enum dr_code rc = dr_sql_undo_check_begin(k->store->db, err);
    if (rc == DR_OK) {
        rc = count_selected(k, prefix, condition, 1, &rows, err);
    }
    dr_sql_undo_check_end(k->store->db);
    *out = rows > 0 || rc == DR_BUSY;
    if (rc == DR_BUSY) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

typedef enum dr_code find_fn(const struct dr_sql_undo_check_table *t, struct dr_sql_condition *out,
                             struct dr_err *err);

static enum dr_code doubt_if_met(struct checking *k, find_fn *find, const char *topic,
                                 struct dr_err *err)
{
    struct dr_sql_condition condition;
    bool is_met = false;
    DR_TRY(find(&k->table, &condition, err));
    k->check->tests_items |= condition.sql != nullptr;
    DR_TRY(may_meet(k, "", condition.sql, &is_met, err));
    if (is_met) {
        dr_sql_undo_check_doubt(&k->table, topic, condition.reason, k->range.allows_misfits,
                                k->check->warnings);
    }
    return DR_OK;
}

static enum dr_code warn_of_misfits(struct checking *k, struct dr_err *err)
{
    struct dr_sql_condition condition;
    bool is_met = false;
    DR_TRY(dr_sql_undo_check_restorable(&k->table, &condition, err));
    DR_TRY(may_meet(k, "NOT ", condition.sql, &is_met, err));
    if (is_met && k->range.allows_misfits) {
        dr_copy_text(k->check->misfit, sizeof k->check->misfit, condition.reason);
    } else if (is_met) {
        dr_warn(k->check->warnings, DR_WARN_ITEMS_STAY,
                "some rows may stay and block the run, because %s; %s, " DR_SQL_MISFIT_OPTIONS,
                condition.reason, condition.remedy);
    }
    return DR_OK;
}

static enum dr_code check_planned(struct checking *k, struct dr_err *err)
{
    const char *obstacle = nullptr;
    enum dr_code rc =
        dr_sql_undo_check_privileges(&k->table, k->check->is_recreated, &obstacle, err);
    if (obstacle != nullptr) {
        dr_copy_text(k->check->obstacle, sizeof k->check->obstacle, obstacle);
    }
    DR_TRY(rc);
    DR_TRY(doubt_if_met(k, dr_sql_undo_check_large_objects, DR_SQL_TOPIC_LARGE_OBJECTS, err));
    DR_TRY(doubt_if_met(k, dr_sql_sight_misfits, DR_SQL_TOPIC_ROW_SECURITY, err));
    DR_TRY(warn_of_misfits(k, err));
    if (obstacle == nullptr && k->check->may_rehearse) {
        DR_TRY(sql_store_rehearse(k->store, &k->range, k->check, err));
    }
    return DR_OK;
}

/* An update cannot leave such rows out, because its own results may look the same. */
static enum dr_code guard_update(struct checking *k, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(k->store->db, k->table.arena, err);
    struct sql_store_table *t = nullptr;
    bool is_met = false;
    DR_TRY(sql_store_table_get(k->store, k->range.collection, &t, err));
    const struct dr_sql_condition fits = dr_sql_undo_check_update(&x, t->described, k->range.mask);
    k->check->tests_items |= fits.sql != nullptr;
    DR_TRY(may_meet(k, "NOT ", fits.sql, &is_met, err));
    if (is_met && !k->range.allows_misfits) {
        return dr_sql_undo_check_refuse_update(k->range.collection, &fits, err);
    }
    if (is_met) {
        dr_copy_text(k->check->misfit, sizeof k->check->misfit, fits.reason);
    }
    return DR_OK;
}

/* The survey of the masks has checked the privileges. */
static enum dr_code check_masks(struct checking *k, struct dr_err *err)
{
    DR_TRY(dr_mask_is_update(k->range.mask) ? guard_update(k, err) : warn_of_misfits(k, err));
    return k->check->may_rehearse ? sql_store_rehearse(k->store, &k->range, k->check, err) : DR_OK;
}

enum dr_code sql_store_check_undo(void *impl, const struct dr_range *range,
                                  struct dr_undo_check *check, struct dr_err *err)
{
    struct sql_store *s = impl;
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(CHECK_BLOCK_BYTES);
    struct checking k = {
        .store = s, .range = *range, .check = check, .table = {.db = s->db, .arena = a}};
    DR_TRY(sql_store_split_name(range->collection, a, &k.table.schema, &k.table.table, err));
    enum dr_code rc = check->is_erased         ? check_erased(&k, err)
                      : range->mask != nullptr ? check_masks(&k, err)
                                               : check_planned(&k, err);
    if (rc == DR_UNKNOWN) { /* nothing here is committed */
        const struct dr_err lost = *err;
        rc = dr_fail_as(err, DR_UNREACHABLE, &lost);
    }
    if (rc != DR_OK) {
        sql_store_table_forget(s, range->collection); /* a retry must see the remedy */
    }
    return rc;
}
