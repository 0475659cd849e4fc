/* SPDX-License-Identifier: Apache-2.0 */
/* Fixes a selection as a list of keys. Runs on the planning thread.
 *
 * Some conditions select other rows once a batch has been deleted, such as a subquery on the same
 * table. Evaluating them for each batch could delete more than one DELETE would. So the keys are
 * read once, and stored in slices. The cost is a read of all selected keys during the plan. Memory
 * holds one slice.
 *
 * This file decides whether the keys must be fixed, and leads through the work. fix_names.c chooses
 * how a row is named, fix_rows.c reads the rows, and fix_list.c does that for a list of keys. */
#include <string.h>

#include "base/words.h"
#include "data/decision.h"
#include "sql/parse/facts.h"
#include "sql/select/fix_private.h"
#include "sql/select/purge_spec.h"
#include "sql/walk/sight.h"
#include "store/mask.h"

/* ---- texts that MariaDB and MySQL read as numbers ---- */

enum scope { ALL_ROWS, FIRST_ROWS };

/* MariaDB and MySQL: gives the session the login's mode. MySQL would then reject a zero date in the
 * condition, and nobody could select such rows. So there it is taken as it is written. */
static enum dr_code enter_login_mode(struct fixing *x, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(x->db, nullptr, err);
    if (sql.dialect != DR_SQL_MARIADB) {
        return DR_OK;
    }
    const char *mode = dr_sql_literal(&sql, dr_sql_login_mode(&sql));
    if (sql.info->is_mysql && strstr(dr_or_empty(x->selection->where), "0000-00-00") != nullptr) {
        mode = dr_sql_format(&sql,
                             "REPLACE(REPLACE(REPLACE(%s, 'NO_ZERO_DATE', ''), 'NO_ZERO_IN_DATE', "
                             "''), 'TRADITIONAL', '')",
                             mode);
    }
    x->has_login_mode = true;
    return dr_sql_exec(&sql, "SET sql_mode = %s", mode);
}

static enum dr_code leave_login_mode(struct fixing *x, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(x->db, nullptr, err);
    if (x->has_login_mode) {
        dr_sql_exec(&sql, "SET sql_mode = '%s'", dr_sqldb_own_mode(sql.info));
    }
    x->has_login_mode = false;
    return sql.rc;
}

/* Runs the expression only for the warnings that it leaves in the session. May leave a transaction
 * open. */
static enum dr_code evaluate(struct fixing *x, const char *where, enum scope scope,
                             struct dr_err *err)
{
    uint64_t ignored = 0;
    DR_TRY(selection_enter_zone(x->db, x->selection->zone, x->arena, err));
    DR_TRY(enter_login_mode(x, err));
    if (scope == FIRST_ROWS) {
        dr_str_add(&x->sql, "SELECT count(drover_value) FROM (SELECT ");
        dr_sql_add_where(&x->sql, where);
        dr_str_addf(&x->sql, " IS TRUE AS drover_value FROM %s LIMIT %d) drover_first",
                    x->table->quoted, DR_SMALL_ITEMS_MAX);
    } else {
        selection_fix_write_count(x, where);
    }
    return selection_fix_send_count(x, &ignored, err);
}

/* Changes the verdict so that the keys are fixed, and no batch evaluates any part of the
 * expression. The columns that it mentions are watched instead. */
static void hide_expression_from_batches(struct fixing *x)
{
    struct selection_verdict *v = &x->verdict;
    const char *where = x->selection->where;
    v->why = "the expression converts values";
    dr_str_clear(&v->asked_again);
    v->costly_count = 0;
    v->if_touched = nullptr;
    if (dr_sql_has_subquery(x->table->dialect, where)) {
        v->unchecked = "converts texts";
    }
    for (uint32_t i = 0; i < x->table->column_count; i++) {
        if (dr_sql_has_name(where, x->table->column[i].name)) {
            v->is_watched[i] = true;
        }
    }
}

static void require_decision(const struct dr_sql_selection *s)
{
    dr_require_decision(
        s->warnings, DR_LOSS_SELECTS_MORE, "texts-as-numbers", s->table,
        "the expression reads a text as a number or date, which fails for some rows; "
        "such a text counts as 0 or NULL. To compare texts, put the value in quotes");
}

/* May roll back the open transaction, and leave another one open. */
static enum dr_code try_conversions(struct fixing *x, const char *where, bool *has_failed_out,
                                    struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(x->db, nullptr, err);
    enum dr_code rc = evaluate(x, where, ALL_ROWS, err);
    if (rc == DR_UNREACHABLE || rc == DR_BUSY) { /* it timed out, as the survey's count may */
        dr_sqldb_rollback(x->db);
        dr_err_clear(err);
        rc = evaluate(x, where, FIRST_ROWS, err);
    }
    DR_TRY(rc);
    selection_read_last_warning(&sql);
    *has_failed_out = dr_sql_number(&sql, "SELECT IFNULL(@drover_code IN (1292, 1411), 0)") != 0;
    DR_TRY(sql.rc);
    return leave_login_mode(x, err);
}

/* With `name = 0`, a SELECT matches every name that is not a number, and warns. Where the client's
 * strict DELETE or UPDATE would fail instead, so does this, with DR_INPUT. Elsewhere it requires a
 * decision, unless the other terms leave those rows out, and may set verdict.needs_login_mode.
 * Has the effects of try_conversions. */
static enum dr_code check_conversions(struct fixing *x, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(x->db, nullptr, err);
    const struct dr_sql_selection *s = x->selection;
    bool has_failed = false;
    DR_TRY(try_conversions(x, s->where, &has_failed, err));
    if (!has_failed) {
        return DR_OK;
    }
    const bool is_mysql = dr_sqldb_info(x->db)->is_mysql;
    if (selection_is_strict(x->db) && (is_mysql || dr_mask_is_update(s->mask))) {
        return dr_fail(err, DR_INPUT,
                       "where: it reads a text as a number or date, which fails for some rows, so "
                       "the server would refuse the %s; compare texts, as in code = '0', or "
                       "correct those rows first",
                       s->mask != nullptr ? "UPDATE" : "DELETE");
    }
    const char *others = x->verdict.without_conversion;
    const char *narrowed =
        dr_sql_format(&sql, "CASE WHEN %s THEN (%s) END", others != nullptr ? others : "TRUE",
                      x->verdict.converting);
    DR_TRY(try_conversions(x, narrowed, &has_failed, err));
    x->doubts_conversions = has_failed && s->kept != nullptr;
    if (has_failed && s->kept == nullptr) {
        require_decision(s);
    }
    x->verdict.needs_login_mode |= is_mysql || has_failed;
    return DR_OK;
}

/* Where a query has chosen the rows, only their texts matter. Has the effects of try_conversions.
 */
static enum dr_code check_chosen_conversions(struct fixing *x, struct dr_err *err)
{
    bool has_failed = false;
    for (uint64_t n = 0; !has_failed && n < dr_spool_count(x->slices); n++) {
        DR_AUTO(free) char *slice = nullptr;
        DR_TRY(dr_spool_read(x->slices, n, &slice, err));
        DR_AUTO(free) char *where = dr_asprintf("(%s) AND %s", slice, x->verdict.converting);
        DR_TRY(try_conversions(x, where, &has_failed, err));
    }
    if (has_failed) {
        require_decision(x->selection);
    }
    return DR_OK;
}

/* ---- whether the keys must be fixed ---- */

/* MySQL looks a TIMESTAMP up by its local time. In an hour that repeats, no batch finds such a
 * parent's cutoff. */
static void warn_of_repeated_hours(const struct fixing *x)
{
    const char *zone = x->selection->zone;
    const bool is_named_zone = zone != nullptr && strchr("+-", *zone) == nullptr;
    if (!x->ranking.is_mysql || !is_named_zone) {
        return;
    }
    for (uint32_t i = 0; i < x->ranking.by; i++) {
        if (strcmp(x->ranking.part[i]->base_type, "timestamp") == 0) {
            dr_warn(
                x->selection->warnings, DR_WARN_ITEMS_STAY,
                "rows stay if their parent's TIMESTAMP lies in a repeated hour; --where-timezone "
                "UTC reaches them, but changes what --where selects");
        }
    }
}

/* For "keep_newest": sets x->ranking and verdict.why, and may warn. */
static enum dr_code prepare_ranking(struct fixing *x, struct dr_err *err)
{
    const struct dr_sql_selection *s = x->selection;
    const bool is_mysql = x->table->dialect == DR_SQL_MARIADB && dr_sqldb_info(x->db)->is_mysql;
    x->ranking = (struct selection_ranking){.table = x->table,
                                            .among = s->among,
                                            .is_narrowed = s->is_few && x->verdict.why == nullptr,
                                            .kept = s->newest->count,
                                            .is_mysql = is_mysql};
    x->verdict.why = "the newest rows are kept";
    DR_TRY(selection_ranking_find(x->db, s, &x->ranking, err));
    selection_ranking_advise(&x->ranking, s->warnings);
    warn_of_repeated_hours(x);
    return DR_OK;
}

static enum dr_code guard_sight(const struct fixing *x, struct dr_err *err)
{
    const struct dr_sql_selection *s = x->selection;
    DR_TRY(dr_sql_sight_guard(x->db, x->table, s->where, err));
    DR_JSON_EACH (assignment, s->assignments) {
        DR_TRY(dr_sql_sight_guard(x->db, x->table, json_string_value(assignment), err));
    }
    const char *query = dr_json_get_text(s->kept, "query");
    if (query == nullptr) {
        return DR_OK;
    }
    return dr_sql_sight_guard(x->db, x->table, dr_arena_printf(x->arena, "(%s\n)", query), err);
}

/* Sets x->table and the fields under "What is selected". The keys must be fixed if verdict.why is
 * set afterwards. May warn, and leave a transaction open. */
static enum dr_code judge(struct fixing *x, struct dr_err *err)
{
    const struct dr_sql_selection *s = x->selection;
    DR_TRY(dr_sql_table_describe(x->db, s->schema, s->table, &x->table, err));
    DR_TRY(s->needs_sight ? guard_sight(x, err) : DR_OK);
    x->verdict.is_watched = dr_calloc(x->table->column_count + 1, sizeof(bool));
    if (s->pinned_max > 0) {
        memset(x->verdict.is_watched, s->pins_values, x->table->column_count);
        x->verdict.why = "they are pinned";
    } else if (s->where != nullptr) {
        DR_TRY(selection_judge(x->db, s, x->table, x->arena, &x->verdict, err));
    }
    if (x->verdict.converting != nullptr) {
        DR_TRY(check_conversions(x, err));
    }
    if (x->verdict.needs_login_mode) {
        hide_expression_from_batches(x);
    }
    x->kept = (struct selection_kept){
        .db = x->db, .table = x->table, .slice = &x->slice, .arena = x->arena};
    DR_TRY(selection_kept_read(&x->kept, s, x->verdict.is_watched, err));
    if (x->kept.why != nullptr) {
        x->verdict.why = x->kept.why;
    }
    if (s->may_move && x->verdict.why == nullptr) {
        x->verdict.why = "rows may move in the index that finds them";
    }
    if (s->fixes_negated && x->verdict.why == nullptr && x->table->key.count > 0 &&
        x->table->heirs.count == 0 && dr_sql_has_negated_subquery(x->table->dialect, s->where)) {
        x->verdict.why = "a table that is emptied meanwhile would select more";
    }
    if (s->newest != nullptr) {
        DR_TRY(prepare_ranking(x, err));
    }
    if (s->list != nullptr) {
        DR_TRY(selection_fix_read_list(x, err));
    }
    return DR_OK;
}

/* ---- fixing them ---- */

/* Whether again.c has a term to add to the slices. */
static bool asks_costly_terms(const struct fixing *x)
{
    if (x->kept.value_count > 0) {
        return false;
    }
    for (size_t i = 0; i < x->verdict.costly_count; i++) {
        if (x->verdict.costly[i].is_proven || x->verdict.has_new_rows != nullptr) {
            return true;
        }
    }
    return false;
}

/* Uses the slices and the count of an earlier call. */
static enum dr_code copy_slices(struct fixing *x, struct dr_err *err)
{
    for (uint64_t n = 0; n < dr_spool_count(x->selection->made_slices); n++) {
        DR_AUTO(free) char *slice = nullptr;
        DR_TRY(dr_spool_read(x->selection->made_slices, n, &slice, err));
        DR_TRY(dr_spool_add(x->slices, slice, err));
    }
    x->fixed->rows = x->selection->made_rows;
    return DR_OK;
}

/* Fills x->keys, or else x->slices, and sets fixed->rows. May leave a transaction open. */
static enum dr_code make_slices(struct fixing *x, struct dr_err *err)
{
    const struct dr_sql_selection *s = x->selection;
    DR_TRY(selection_enter_zone(x->db, s->zone, x->arena, err));
    if (s->made_slices != nullptr) {
        return copy_slices(x, err);
    }
    if (x->verdict.needs_login_mode || x->kept.why != nullptr || !dr_sqldb_info(x->db)->is_mysql) {
        DR_TRY(enter_login_mode(x, err));
    }
    DR_TRY(selection_kept_begin(&x->kept, s, err));
    if (s->list != nullptr) {
        DR_TRY(selection_fix_collect_list(x, err));
    } else {
        DR_TRY(selection_fix_collect(x, s->where, err));
    }
    return leave_login_mode(x, err);
}

/* A hash of the whole row names all rows that are identical. DR_REFUSED if the slices therefore
 * name more rows than were selected. */
static enum dr_code check_twins(struct fixing *x, struct dr_err *err)
{
    uint64_t rows = 0;
    for (uint64_t n = 0; n < dr_spool_count(x->slices); n++) {
        DR_AUTO(free) char *slice = nullptr;
        DR_TRY(dr_spool_read(x->slices, n, &slice, err));
        selection_fix_write_count(x, slice);
        DR_TRY(selection_fix_send_count(x, &rows, err));
    }
    if (rows > x->fixed->rows) {
        return dr_fail(err, DR_REFUSED,
                       "%s has no key, and the expression selects only some of several identical "
                       "rows; add a key, or select by the values of the columns",
                       x->table->name);
    }
    return DR_OK;
}

/* Stores the slices, and fills x->fixed except for its extent. May warn, and roll back or leave
 * open a transaction. */
static enum dr_code fix(struct fixing *x, struct dr_err *err)
{
    DR_TRY(selection_fix_choose_names(x, err));
    if (asks_costly_terms(x)) {
        x->keys = dr_spool_create();
    }
    DR_TRY(make_slices(x, err));
    if (x->keys != nullptr) {
        dr_sqldb_rollback(x->db); /* a trial may fail */
        DR_TRY(selection_ask_again(x->db, x->table, x->selection->zone, x->keys, &x->verdict,
                                   x->slices, err));
    }
    DR_TRY(x->doubts_conversions ? check_chosen_conversions(x, err) : DR_OK);
    if (x->verdict.unchecked != nullptr && x->kept.value_count == 0) {
        dr_require_decision(x->selection->warnings, DR_LOSS_NOT_CHECKED_AGAIN, "unchecked-rows",
                            x->selection->table,
                            "the condition %s and cannot be fully checked again, so a row that "
                            "stops matching during the run may still %s",
                            x->verdict.unchecked,
                            x->selection->mask != nullptr ? "be changed" : "go");
    }
    if (x->slice.parts == 0 && x->selection->pinned_max == 0) {
        DR_TRY(check_twins(x, err));
    }
    if (x->verdict.asked_again.len > 0) {
        x->fixed->asked_again = dr_arena_strdup(x->arena, x->verdict.asked_again.data);
    }
    x->fixed->why = x->verdict.why;
    x->fixed->has_values = x->kept.value_count > 0;
    return DR_OK;
}

/* Whether the table has more rows than were fixed. That reads no more rows than the purge will. */
static enum dr_extent find_extent(const struct fixing *x)
{
    const struct dr_sql_table *t = x->table;
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(x->db, x->scratch, nullptr);
    const bool has_other =
        dr_sql_number(&sql, "SELECT 1 FROM %s%s LIMIT 1 OFFSET %llu", dr_sql_table_only(t),
                      t->quoted, (unsigned long long)x->fixed->rows) != 0;
    if (!dr_sql_ok(&sql)) {
        return DR_EXTENT_UNKNOWN;
    }
    if (has_other || x->fixed->rows == 0) {
        return DR_EXTENT_PART;
    }
    return DR_EXTENT_ALL;
}

static enum dr_code judge_and_fix(struct fixing *x, struct dr_err *err)
{
    const struct dr_sql_selection *s = x->selection;
    DR_TRY(judge(x, err));
    if (x->verdict.why != nullptr) {
        x->fixed->extent = DR_EXTENT_COUNTED;
        DR_TRY(fix(x, err));
        if (s->asks_extent) {
            x->fixed->extent = find_extent(x);
        }
    }
    if (s->list == nullptr) { /* a list has done this for each of its parts */
        selection_fix_warn_of_nulls(x, s->where);
    }
    return DR_OK;
}

static void fixing_fini(struct fixing *x)
{
    struct dr_str *texts[] = {&x->hash,  &x->reads,         &x->read_names,
                              &x->order, &x->sql,           &x->literals,
                              &x->text,  &x->last_literals, &x->verdict.asked_again};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        dr_str_fini(texts[i]);
    }
    selection_slice_fini(&x->slice);
    selection_kept_fini(&x->kept);
    dr_spool_destroy(x->keys);
    dr_set_fini(&x->seen);
    selection_list_fini(&x->list);
    dr_arena_destroy(x->list.arena);
    dr_free(x->verdict.is_watched);
    dr_sql_table_destroy(x->table);
    dr_arena_destroy(x->scratch);
    if (x->list.added > DR_PURGE_SLICE_KEYS_MAX) {
        dr_mem_trim(); /* the workers have heaps of their own */
    }
}

enum dr_code dr_sql_selection_fix(struct dr_sqldb *db, const struct dr_sql_selection *s,
                                  struct dr_spool *slices, struct dr_arena *a,
                                  struct dr_sql_fixed *out, struct dr_err *err)
{
    struct fixing x = {.db = db,
                       .selection = s,
                       .arena = a,
                       .slices = slices,
                       .fixed = out,
                       .scratch = dr_arena_create(SELECTION_FIX_BLOCK_BYTES),
                       .is_last_new = true};
    *out = (struct dr_sql_fixed){};
    const enum dr_code rc = judge_and_fix(&x, err);
    dr_sqldb_rollback(db);
    const enum dr_code left = leave_login_mode(&x, rc == DR_OK ? err : nullptr);
    fixing_fini(&x);
    return rc != DR_OK ? rc : left;
}
