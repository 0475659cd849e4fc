/* SPDX-License-Identifier: Apache-2.0 */
/* Fixes a selection as a list of keys. Runs on the planning thread.
 *
 * Some conditions select other rows once a batch has been deleted, such as a subquery on the same
 * table. Evaluating them for each batch could delete more than one DELETE would. So the keys are
 * read once, and stored in slices. The cost is a read of all selected keys during the plan. Memory
 * holds one slice. */
#include <inttypes.h>
#include <string.h>

#include "base/hash.h"
#include "base/set.h"
#include "base/words.h"
#include "data/consent.h"
#include "data/warning.h"
#include "sql/db/script.h"
#include "sql/select/kept.h"
#include "sql/select/purge_spec.h"
#include "sql/select/select_private.h"
#include "sql/table/columns.h"
#include "sql/walk/lookup.h"
#include "store/mask.h"

enum { BLOCK_BYTES = 64 * 1024, COSTLY_KEYS_MAX = 500, IF_TOUCHED_BYTES_MAX = 128 * 1024 };

struct fixing {
    struct dr_sqldb *db;
    const struct dr_sql_selection *selection;
    struct dr_sql_table *table;
    struct dr_arena *arena, *scratch;
    struct dr_spool *slices;
    struct dr_spool *keys; /* takes their place at first if there are costly terms; or NULL */
    struct dr_sql_fixed *fixed;
    struct selection_verdict verdict;
    struct selection_list list;
    struct selection_slice slice;
    struct selection_kept kept;
    enum selection_lookup lookup;
    struct selection_ranking ranking; /* without a table unless the newest rows are kept */
    struct dr_sql_column key[DR_KEY_PARTS_MAX];
    struct dr_str hash, reads, read_names, order, sql, literals, last_literals, text;
    /* The hashes of rows that a list has found already: 'a' and 'A' may find the same one. */
    struct dr_set seen;
    uint32_t read_count;
    uint64_t last_row;
    bool is_last_new;
    bool counts_first; /* no part of the list has lacked a row so far */
};

static enum dr_code query(struct fixing *x, dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    const char *entered = dr_sqldb_in_transaction(x->db) ? x->selection->zone : NULL;
    enum dr_code rc = selection_read_values(x->db, entered, x->sql.data, row, arg, err);
    dr_str_clear(&x->sql);
    return rc;
}

static void add_select(struct fixing *x, const char *what, const char *where)
{
    dr_str_addf(&x->sql, "SELECT %s FROM %s WHERE ", what, x->table->quoted);
    dr_sql_add_where(&x->sql, where);
}

static enum dr_code add_count(void *arg, const struct dr_value *v, uint32_t count,
                              struct dr_err *err)
{
    *(uint64_t *)arg += (uint64_t)v[0].i;
    return DR_OK;
}

/* ---- texts that MariaDB and MySQL read as numbers ---- */

/* Runs the expression for its warnings: on all rows, or only on the first ones. */
static enum dr_code evaluate(struct fixing *x, bool is_sample, struct dr_err *err)
{
    uint64_t ignored = 0;
    const enum dr_code rc = selection_enter_zone(x->db, x->selection->zone, x->arena, err);
    if (is_sample) {
        dr_str_add(&x->sql, "SELECT count(drover_value) FROM (SELECT ");
        dr_sql_add_where(&x->sql, x->selection->where);
        dr_str_addf(&x->sql, " IS TRUE AS drover_value FROM %s LIMIT %d) drover_first",
                    x->table->quoted, DR_SMALL_ITEMS_MAX);
    } else {
        add_select(x, "count(*)", x->selection->where);
    }
    return rc == DR_OK ? query(x, add_count, &ignored, err) : rc;
}

/* With `name = 0`, a SELECT matches every name that is not a number, and warns. A strict DELETE
 * fails instead. Where the client's DELETE would go on, drover's must not see the expression. */
static enum dr_code check_conversions(struct fixing *x, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(x->db, NULL, err);

    enum dr_code rc = evaluate(x, false, err);
    if (rc == DR_UNREACHABLE || rc == DR_BUSY) { /* it timed out, as the survey's count may */
        dr_sqldb_rollback(x->db);
        dr_err_clear(err);
        rc = evaluate(x, true, err);
    }
    DR_TRY(rc);
    /* SHOW WARNINGS would be prepared, which clears them in MySQL. */
    dr_sql_exec(&sql, "GET DIAGNOSTICS @drover_last = NUMBER");
    dr_sql_exec(&sql, "GET DIAGNOSTICS CONDITION @drover_last @drover_code = MYSQL_ERRNO");
    if (dr_sql_number(&sql, "SELECT IFNULL(@drover_code IN (1292, 1411), 0)") == 0) {
        return sql.rc;
    }
    if (dr_sql_number(&sql, "SELECT @@global.sql_mode LIKE '%%STRICT%%'") > 0 &&
        dr_sqldb_info(x->db)->is_mysql) {
        return dr_fail(
            err, DR_INPUT,
            "where: it reads a text as a number or date, which fails for some rows, so "
            "the server would refuse the DELETE; put the value in quotes, as in code = '0'");
    }
    dr_warn(x->selection->warnings, DR_WARN_SELECTS_MORE,
            "the expression reads a text as a number or date, which fails for some rows; "
            "such a text counts as 0 or NULL. Write code = '0' to compare texts");
    if (dr_sqldb_info(x->db)->is_mysql) {
        x->verdict.why = "the expression converts texts";
        dr_str_clear(&x->verdict.asked_again);
        x->verdict.costly_count = 0;
        x->verdict.if_touched = NULL;
        if (dr_sql_has_name(x->selection->where, "select")) {
            x->verdict.unchecked = "converts texts";
        }
        for (uint32_t i = 0; i < x->table->column_count; i++) {
            x->verdict.is_watched[i] |=
                dr_sql_has_name(x->selection->where, x->table->column[i].name);
        }
    }
    return sql.rc;
}

/* ---- how rows are named ---- */

static void add_read(struct fixing *x, const char *what)
{
    const char *comma = x->reads.len > 0 ? ", " : "";
    dr_str_addf(&x->reads, "%s%s AS drover_read_%" PRIu32, comma, what, x->read_count);
    dr_str_addf(&x->read_names, "%sdrover_read_%" PRIu32, comma, x->read_count++);
}

static void add_key_column(struct fixing *x, const struct dr_sql_column *c)
{
    struct dr_sql_column *key = &x->key[x->slice.parts];
    *key = *c;
    /* Local time repeats an hour each autumn. */
    if (x->table->dialect == DR_SQL_MARIADB && x->selection->zone != NULL &&
        strcmp(c->base_type, "timestamp") == 0) {
        key->read = key->quoted =
            dr_arena_printf(x->arena, "IFNULL(UNIX_TIMESTAMP(%s), 0)", c->quoted);
        key->logical = DR_LOGICAL_DECIMAL;
    }
    const char *name = dr_arena_strdup(x->arena, c->name);
    x->fixed->key[x->slice.parts] = c->is_rowid ? NULL : name;
    x->fixed->has_key = true;
    add_read(x, key->read);
    dr_str_addf(&x->order, "%s%s.%s", x->slice.parts > 0 ? ", " : "", x->table->quoted, c->quoted);
    x->slice.column[x->slice.parts] = c;
    x->slice.name[x->slice.parts++] = key->quoted;
}

/* A row is named by its key. If the selection rests on other columns, a hash of those is added.
 * Without a key the hash covers the whole row; SQLite's rowid alone could change in a VACUUM. */
static void choose_names(struct fixing *x)
{
    const struct dr_sql_table *t = x->table;
    bool *is_hashed = x->verdict.is_watched;
    const bool has_key = t->key.count > 0 && t->key.count <= DR_KEY_PARTS_MAX;
    bool needs_hash = false;
    x->slice = (struct selection_slice){
        .dialect = t->dialect, .lookup = x->lookup, .is_sorted = x->ranking.by == 0};
    for (uint32_t k = 0; has_key && k < t->key.count; k++) {
        add_key_column(x, &t->column[t->key.at[k]]);
        is_hashed[t->key.at[k]] = false;
        /* SQLite may compare a column in another collation than its unique index. */
        needs_hash |= t->dialect == DR_SQL_SQLITE && x->key[k].logical != DR_LOGICAL_INTEGER;
    }
    for (uint32_t i = 0; i < t->column_count; i++) {
        const struct dr_sql_column *c = &t->column[i];
        is_hashed[i] = !c->is_rowid && (is_hashed[i] || (!has_key && c->is_archived));
        if (c->is_rowid && !has_key && x->selection->pinned_max == 0) {
            add_key_column(x, c);
        } else if (is_hashed[i]) {
            dr_str_addf(&x->text, "%s%s", x->text.len > 0 ? ", " : "", c->name);
        }
    }
    if (x->text.len > 0) {
        x->fixed->watched = has_key ? dr_arena_strdup(x->arena, x->text.data) : "any column";
    }
    if (needs_hash || x->text.len > 0) {
        for (uint32_t k = 0; k < t->key.count; k++) {
            is_hashed[t->key.at[k]] = true;
        }
        selection_add_hash(t, is_hashed, &x->hash);
        x->slice.hash = dr_str_text(&x->hash);
        add_read(x, x->slice.hash);
    }
    dr_str_add(&x->order, x->slice.parts == 0 ? "1" : "");
}

/* Every slice repeats the terms, so with very long ones a touched row stays. */
static void limit_if_touched(struct fixing *x)
{
    struct selection_verdict *v = &x->verdict;
    if (v->if_touched == NULL || strlen(v->if_touched) <= IF_TOUCHED_BYTES_MAX) {
        return;
    }
    for (uint32_t i = 0; i < x->table->column_count; i++) {
        v->is_watched[i] |= v->is_tested[i];
    }
    v->if_touched = NULL;
}

/* The second hash covers what the first does not, and the key. */
static void choose_tested_hash(struct fixing *x)
{
    const struct dr_sql_table *t = x->table;
    struct selection_verdict *v = &x->verdict;
    DR_AUTO(str) struct dr_str hash = {0};
    bool is_needed = false;
    for (uint32_t i = 0; v->if_touched != NULL && i < t->column_count; i++) {
        const bool is_key = dr_sql_columns_have(&t->key, i);
        const bool is_tested = v->is_tested[i] && !v->is_watched[i] && !t->column[i].is_rowid;
        is_needed |= is_tested && !is_key;
        v->is_tested[i] = is_tested || is_key;
    }
    if (is_needed) {
        selection_add_hash(t, v->is_tested, &hash);
        x->slice.tested_hash = dr_arena_strdup(x->arena, hash.data);
        x->slice.if_touched = v->if_touched;
        add_read(x, x->slice.tested_hash);
    }
}

/* ---- slices ---- */

/* Takes the condition, with its literals in the form of a checked expression. */
static enum dr_code take_condition(struct fixing *x, struct selection_slice *slice,
                                   const char *further, const char **out, struct dr_err *err)
{
    dr_arena_reset(x->scratch);
    dr_str_clear(&x->text);
    selection_slice_take(slice, &x->text);
    if (x->ranking.table != NULL) {
        const char *keys = dr_arena_strdup(x->scratch, x->text.data);
        dr_str_add(&x->text, " AND ");
        selection_add_outranked(&x->ranking, keys, &x->text);
    }
    dr_str_addf(&x->text, "%s%s%s", *further == '\0' ? "" : " AND (", further,
                *further == '\0' ? "" : ")");
    return selection_check_own(x->table->dialect, "where, with the keys filled in", x->text.data,
                               x->scratch, out, err);
}

/* The hashes stand apart from the condition, so that a batch finds the rows that it must skip. */
static enum dr_code end_slice_with_values(struct fixing *x, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str unchanged = {0}, text = {0};
    const char *condition = NULL;
    if (x->slice.hash != NULL) {
        selection_slice_take_hashes(&x->slice, &unchanged);
    }
    DR_TRY(take_condition(x, &x->slice, dr_str_text(&x->verdict.asked_again), &condition, err));
    dr_str_addf(&text, "%s" DR_PURGE_SLICE_SEPARATOR "%s" DR_PURGE_SLICE_SEPARATOR, condition,
                dr_str_text(&unchanged));
    DR_TRY(selection_kept_take(&x->kept, x->scratch, &text, err));
    return dr_spool_add(x->slices, text.data, err);
}

static enum dr_code end_slice(struct fixing *x, struct dr_err *err)
{
    const char *text = NULL;
    if (x->slice.count == 0) {
        return DR_OK;
    }
    if (x->kept.value_count > 0) {
        return end_slice_with_values(x, err);
    }
    const char *further = x->keys != NULL ? "" : dr_str_text(&x->verdict.asked_again);
    DR_TRY(take_condition(x, &x->slice, further, &text, err));
    return dr_spool_add(x->keys != NULL ? x->keys : x->slices, text, err);
}

/* A join gives a row once for each of its partners. They follow each other, and must agree. */
static enum dr_code check_repetition(struct fixing *x, size_t key_bytes, bool *is_repeated_out,
                                     struct dr_err *err)
{
    const struct dr_str *row = &x->literals, *before = &x->last_literals;
    *is_repeated_out = key_bytes <= before->len && memcmp(row->data, before->data, key_bytes) == 0;
    if (*is_repeated_out &&
        (row->len != before->len || memcmp(row->data, before->data, row->len) != 0)) {
        return dr_fail(err, DR_REFUSED,
                       "a row of %s has several partners with different values, and the server "
                       "would pick any; narrow the join, or use min() or max()",
                       x->table->name);
    }
    dr_str_clear(&x->last_literals);
    dr_str_addn(&x->last_literals, row->data, row->len);
    return DR_OK;
}

static enum dr_code take_row(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    struct fixing *x = arg;
    const char *literal[DR_KEY_PARTS_MAX + 2];
    bool is_repeated = false;
    count -= (uint32_t)x->kept.value_count;
    dr_str_clear(&x->literals);
    for (uint32_t k = 0; k < count; k++) {
        if (v[k].type == DR_V_NULL) {
            return dr_fail(
                err, DR_REFUSED,
                "%s: a selected row has NULL in its key, so the keys cannot be fixed; purge "
                "such rows first, with an expression such as \"id IS NULL\"",
                x->table->name);
        }
        if (k < x->slice.parts) {
            selection_add_literal(x->table, &x->key[k], &v[k], &x->literals);
        } else {
            dr_str_addf(&x->literals, "%" PRId64, v[k].i);
        }
        dr_str_addc(&x->literals, '\0');
    }
    const size_t key_bytes = x->literals.len;
    selection_kept_add_literals(&x->kept, v + count, &x->literals);
    if (x->kept.has_query && x->slice.parts > 0) {
        DR_TRY(check_repetition(x, key_bytes, &is_repeated, err));
    }
    if (is_repeated) {
        return DR_OK;
    }
    const uint64_t hash = dr_fnv1a(DR_FNV_START, x->literals.data, key_bytes);
    const bool is_twin = x->slice.parts == 0 && hash == x->last_row;
    x->last_row = hash;
    if (!is_twin && x->list.may_repeat) {
        x->is_last_new = dr_set_add(&x->seen, &hash, sizeof hash);
    }
    x->fixed->rows += x->is_last_new;
    if (is_twin || !x->is_last_new) {
        return DR_OK;
    }
    for (uint32_t k = 0; k < count; k++) {
        literal[k] = k == 0 ? x->literals.data : strchr(literal[k - 1], '\0') + 1;
    }
    selection_slice_add(&x->slice, literal);
    if (x->kept.value_count > 0) {
        selection_kept_add(&x->kept, literal, x->literals.data + key_bytes);
    }
    const bool is_full = selection_slice_is_full(&x->slice) || selection_kept_is_full(&x->kept) ||
                         (x->keys != NULL && x->slice.count >= COSTLY_KEYS_MAX);
    return is_full ? end_slice(x, err) : DR_OK;
}

static void tell_nulls(const struct fixing *x, const char *where)
{
    const struct dr_sql_selection *s = x->selection;
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(x->db, NULL, NULL);
    struct dr_masks masks = {0};
    const char *test = "";
    sql.rc = s->tells_nulls ? dr_masks_read(s->mask, sql.arena, &masks, NULL) : DR_OK;
    sql.is_verbatim = true;
    for (uint32_t i = 0; i < masks.count; i++) {
        const struct dr_sql_column *c = dr_sql_table_column(x->table, masks.mask[i].name);
        if (c != NULL && c->is_nullable && masks.mask[i].kind != DR_MASK_NULL &&
            masks.mask[i].kind != DR_MASK_NOW) {
            test = dr_sql_format(&sql, "%s%s%s IS NULL", test, *test ? " OR " : "", c->quoted);
        }
    }
    if (*test != '\0' && selection_enter_zone(x->db, s->zone, sql.arena, NULL) == DR_OK &&
        dr_sql_number(&sql, "SELECT 1 FROM %s WHERE (%s) AND (%s) LIMIT 1", x->table->quoted, where,
                      test) > 0) {
        dr_warn(
            s->warnings, DR_WARN_ITEMS_STAY,
            "a mask leaves NULL in the selected rows where %s; drover sql update can fill it in",
            test);
    }
}

static enum dr_code collect(struct fixing *x, const char *where, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str due = {0};
    dr_sql_add_where(&due, x->kept.has_query ? DR_SQL_EVERY_ROW : where);
    if (x->kept.where != NULL) {
        dr_str_addf(&due, " AND %s", x->kept.where);
    }
    if (x->selection->unmasked != NULL) {
        dr_str_add(&due, " AND ");
        dr_sql_add_where(&due, x->selection->unmasked);
    }
    if (x->ranking.table != NULL) {
        DR_AUTO(free) char *reads = dr_asprintf("%s%s", x->reads.data, x->kept.reads);
        DR_AUTO(free) char *names = dr_asprintf("%s%s", x->read_names.data, x->kept.read_names);
        selection_add_ranked_query(&x->ranking, reads, names, due.data, &x->sql);
    } else {
        dr_str_addf(&x->sql, "SELECT %s%s FROM %s WHERE %s ORDER BY %s", x->reads.data,
                    x->kept.reads, x->kept.from, due.data,
                    x->kept.is_in_order ? DR_SQL_KEPT_PLACE : x->order.data);
    }
    if (x->selection->pinned_max > 0) {
        dr_str_addf(&x->sql, " LIMIT %" PRIu64, x->selection->pinned_max);
    }
    DR_TRY(query(x, take_row, x, err));
    DR_TRY(selection_kept_check(&x->kept, err));
    return end_slice(x, err);
}

static bool lists_key(const struct fixing *x)
{
    return x->list.parts == x->slice.parts &&
           memcmp(x->list.column, x->slice.column, x->list.parts * sizeof(void *)) == 0;
}

/* A value of other columns than the key may have many rows, and so hide one that has none. */
static enum dr_code count_found(struct fixing *x, const char *condition, struct dr_err *err)
{
    dr_str_add(&x->sql, "SELECT count(*) FROM (SELECT DISTINCT ");
    for (uint32_t k = 0; k < x->list.parts; k++) {
        dr_str_addf(&x->sql, "%s%s", k > 0 ? ", " : "", x->list.column[k]->quoted);
    }
    dr_str_addf(&x->sql, " FROM %s WHERE ", x->table->quoted);
    dr_sql_add_where(&x->sql, condition);
    dr_str_add(&x->sql, ") drover_found");
    return query(x, add_count, &x->fixed->found, err);
}

/* Whether a part of the list is the very slice that its rows would give, if each key has one. */
static bool is_list_of_slices(const struct fixing *x)
{
    const struct dr_sql_selection *s = x->selection;
    const bool selects_alone =
        s->where == NULL && s->unmasked == NULL && s->kept == NULL && s->pinned_max == 0;
    const bool reads_only_key = x->read_count == 1 && x->kept.value_count == 0;
    /* A key may repeat in the tables that inherit from this one. */
    const bool is_key_unique = x->lookup != SELECTION_JOINS && !x->list.may_repeat;
    return lists_key(x) && selects_alone && reads_only_key && is_key_unique;
}

/* Stores a part of the list as a slice if each of its keys has a row, which spares reading them. */
static enum dr_code keep_if_complete(struct fixing *x, const char *condition, uint64_t keys,
                                     bool *is_kept_out, struct dr_err *err)
{
    uint64_t rows = 0;
    add_select(x, "count(*)", condition);
    DR_TRY(query(x, add_count, &rows, err));
    *is_kept_out = rows == keys;
    if (!*is_kept_out) {
        return DR_OK;
    }
    x->fixed->rows += rows;
    x->fixed->found += rows;
    return dr_spool_add(x->slices, condition, err);
}

static enum dr_code collect_some(struct fixing *x, struct selection_slice *some, struct dr_err *err)
{
    const char *condition = NULL;
    const uint64_t keys = some->count;
    const bool is_counted =
        !lists_key(x) && x->selection->where == NULL && x->selection->unmasked == NULL;
    bool is_kept = false;
    DR_TRY(take_condition(x, some, dr_or_empty(x->selection->where), &condition, err));
    if (x->counts_first) {
        DR_TRY(keep_if_complete(x, condition, keys, &is_kept, err));
    }
    if (is_kept) {
        return DR_OK;
    }
    x->counts_first = false;
    DR_TRY(is_counted ? count_found(x, condition, err) : DR_OK);
    tell_nulls(x, condition);
    DR_TRY(collect(x, condition, err)); /* this frees the condition */
    x->fixed->found = is_counted ? x->fixed->found : x->fixed->rows;
    return DR_OK;
}

/* Goes through the list, slice by slice. Also counts and hashes its keys. */
static enum dr_code collect_keys(struct fixing *x, struct selection_slice *some, struct dr_err *err)
{
    const char *literal[DR_KEY_PARTS_MAX];
    struct dr_sql_fixed *fixed = x->fixed;
    fixed->list_hash = DR_FNV_START;
    DR_TRY(selection_list_next(&x->list, literal, err));
    while (literal[0] != NULL) {
        for (uint32_t k = 0; k < x->list.parts; k++) {
            fixed->list_hash = dr_fnv1a(fixed->list_hash, literal[k], strlen(literal[k]) + 1);
        }
        fixed->listed++;
        selection_slice_add(some, literal);
        DR_TRY(selection_list_next(&x->list, literal, err));
        if (selection_slice_is_full(some) || literal[0] == NULL) {
            DR_TRY(collect_some(x, some, err));
        }
    }
    return DR_OK;
}

static enum dr_code collect_listed(struct fixing *x, struct dr_err *err)
{
    const struct selection_list *l = &x->list;
    struct selection_slice some = {.dialect = x->table->dialect, .parts = l->parts};
    const bool is_key = x->slice.parts == 1 && l->column[0] == x->slice.column[0];
    some.lookup = x->lookup == SELECTION_PROBES && !is_key ? SELECTION_JOINS : x->lookup;
    /* A list that fits into one slice gains nothing. */
    x->counts_first = l->added > DR_PURGE_SLICE_KEYS_MAX && is_list_of_slices(x);
    for (uint32_t k = 0; k < l->parts; k++) {
        some.name[k] = l->column[k]->quoted;
        some.column[k] = l->column[k];
    }
    const enum dr_code rc = collect_keys(x, &some, err);
    selection_slice_fini(&some);
    return rc;
}

static enum dr_code read_list(struct fixing *x, struct dr_err *err)
{
    struct selection_list *l = &x->list;
    *l = (struct selection_list){.table = x->table,
                                 .arena = dr_arena_create(BLOCK_BYTES),
                                 .warnings = x->selection->warnings};
    DR_TRY(selection_list_read(l, x->selection, err));
    bool is_indexed = x->selection->allows_scan;
    const char *names = "";
    for (uint32_t k = 0; k < l->parts; k++) {
        x->verdict.is_watched[l->column[k] - x->table->column] = true;
        if (!is_indexed) {
            DR_TRY(dr_sql_column_has_index(x->db, x->table, l->column[k]->name, &is_indexed, err));
        }
        names = dr_arena_printf(x->arena, "%s%s%s", names, k > 0 ? ", " : "", l->column[k]->name);
    }
    if (!is_indexed) {
        enum { SHORT_LIST_MAX = 1000 };
        return DR_REFUSE_WITHOUT(
            l->added * l->parts <= SHORT_LIST_MAX ? DR_CONSENT_SCAN : DR_CONSENT_REPEATED_SCAN, err,
            "%s: no index begins with %s, so the table would be read again for every few "
            "thousand keys; create an index, or set \"allow_scan\": true",
            x->table->name, names);
    }
    x->verdict.why = "they are listed";
    x->fixed->list_columns = names;
    return DR_OK;
}

/* A hash of the whole row names all rows that are identical. */
static enum dr_code check_twins(struct fixing *x, struct dr_err *err)
{
    uint64_t rows = 0;
    for (uint64_t n = 0; n < dr_spool_count(x->slices); n++) {
        DR_AUTO(free) char *slice = NULL;
        DR_TRY(dr_spool_read(x->slices, n, &slice, err));
        add_select(x, "count(*)", slice);
        DR_TRY(query(x, add_count, &rows, err));
    }
    if (rows > x->fixed->rows) {
        return dr_fail(err, DR_REFUSED,
                       "%s has no key, and the expression selects only some of several identical "
                       "rows; add a key, or select by the values of the columns",
                       x->table->name);
    }
    return DR_OK;
}

static enum dr_code find_lookup(struct fixing *x, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(x->db, NULL, err);
    if (!sql.is_pg) {
        return DR_OK;
    }
    dr_sql_bind_text(&sql, x->table->quoted);
    const struct dr_sql_rows rows = dr_sql_query(
        &sql, "SELECT relhassubclass, EXISTS (SELECT FROM pg_partition_tree(t.oid) JOIN "
              "pg_catalog.pg_foreign_table ON ftrelid = relid) FROM pg_catalog.pg_class t WHERE "
              "t.oid = to_regclass(?::text)");
    if (rows.count > 0 && rows.at[0][1].number == 0) {
        x->lookup = rows.at[0][0].number == 0 ? SELECTION_PROBES : SELECTION_JOINS;
    }
    return sql.rc;
}

static enum dr_code collect_all(struct fixing *x, struct dr_err *err)
{
    DR_TRY(selection_kept_begin(&x->kept, x->selection, err));
    return x->selection->list != NULL ? collect_listed(x, err)
                                      : collect(x, x->selection->where, err);
}

static enum dr_code copy_slices(struct fixing *x, struct dr_err *err)
{
    for (uint64_t n = 0; n < dr_spool_count(x->selection->made_slices); n++) {
        DR_AUTO(free) char *slice = NULL;
        DR_TRY(dr_spool_read(x->selection->made_slices, n, &slice, err));
        DR_TRY(dr_spool_add(x->slices, slice, err));
    }
    x->fixed->rows = x->selection->made_rows;
    return DR_OK;
}

static enum dr_code fix(struct fixing *x, struct dr_err *err)
{
    DR_TRY(find_lookup(x, err));
    limit_if_touched(x);
    choose_names(x);
    choose_tested_hash(x);
    for (size_t i = 0; x->keys == NULL && x->kept.value_count == 0 && i < x->verdict.costly_count;
         i++) {
        if (x->verdict.costly[i].is_proven || x->verdict.has_new_rows != NULL) {
            x->keys = dr_spool_create();
        }
    }
    DR_TRY(selection_enter_zone(x->db, x->selection->zone, x->arena, err));
    DR_TRY(x->selection->made_slices != NULL ? copy_slices(x, err) : collect_all(x, err));
    if (x->keys != NULL) {
        dr_sqldb_rollback(x->db); /* a trial may fail */
        DR_TRY(selection_ask_again(x->db, x->table, x->selection->zone, x->keys, &x->verdict,
                                   x->slices, err));
    }
    if (x->verdict.unchecked != NULL && x->kept.value_count == 0) {
        dr_warn(x->selection->warnings, DR_WARN_NOT_CHECKED_AGAIN,
                "the condition %s and cannot be fully checked again, so a row that "
                "stops matching during the run may still %s",
                x->verdict.unchecked, x->selection->mask != NULL ? "be changed" : "go");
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

static enum dr_code rank(struct fixing *x, struct dr_err *err)
{
    const struct dr_sql_selection *s = x->selection;
    x->ranking = (struct selection_ranking){.table = x->table,
                                            .among = s->among,
                                            .is_narrowed = s->is_few && x->verdict.why == NULL,
                                            .kept = s->newest->count,
                                            .is_mysql = x->table->dialect == DR_SQL_MARIADB &&
                                                        dr_sqldb_info(x->db)->is_mysql};
    x->verdict.why = "the newest rows are kept";
    DR_TRY(selection_ranking_find(x->db, s, &x->ranking, err));
    selection_ranking_advise(&x->ranking, s->warnings);
    /* MySQL looks a TIMESTAMP up by its local time, so no batch finds such a parent's cutoff. */
    for (uint32_t i = 0; x->ranking.is_mysql && s->zone != NULL && i < x->ranking.by; i++) {
        if (strcmp(x->ranking.part[i]->base_type, "timestamp") == 0 && !strchr("+-", *s->zone)) {
            dr_warn(
                x->selection->warnings, DR_WARN_ITEMS_STAY,
                "rows stay if their parent's TIMESTAMP lies in a repeated hour; --where-timezone "
                "UTC reaches them, but changes what --where selects");
        }
    }
    return DR_OK;
}

static enum dr_code judge(struct fixing *x, struct dr_err *err)
{
    const struct dr_sql_selection *s = x->selection;
    DR_TRY(dr_sql_table_describe(x->db, s->schema, s->table, &x->table, err));
    x->verdict.is_watched = dr_calloc(x->table->column_count + 1, sizeof(bool));
    if (s->pinned_max > 0) {
        memset(x->verdict.is_watched, s->pins_values, x->table->column_count);
        x->verdict.why = "they are pinned";
    } else if (s->where != NULL) {
        DR_TRY(selection_judge(x->db, s, x->table, x->arena, &x->verdict, err));
    }
    if (x->verdict.may_convert && x->table->dialect == DR_SQL_MARIADB) {
        DR_TRY(check_conversions(x, err));
    }
    x->kept = (struct selection_kept){x->db, x->table, &x->slice, .arena = x->arena};
    DR_TRY(selection_kept_read(&x->kept, s, x->verdict.is_watched, err));
    if (x->kept.why != NULL) {
        x->verdict.why = x->kept.why;
    }
    if (s->may_move && x->verdict.why == NULL) {
        x->verdict.why = "rows may move in the index that finds them";
    }
    if (s->newest != NULL) {
        DR_TRY(rank(x, err));
    }
    return s->list != NULL ? read_list(x, err) : DR_OK;
}

/* Whether the table has more rows than were fixed. That reads no more rows than the purge will. */
static enum dr_extent find_extent(const struct fixing *x)
{
    const struct dr_sql_table *t = x->table;
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(x->db, x->scratch, NULL);
    const bool has_other =
        dr_sql_number(&sql, "SELECT 1 FROM %s%s LIMIT 1 OFFSET %llu", dr_sql_table_only(t),
                      t->quoted, (unsigned long long)x->fixed->rows) != 0;
    return !dr_sql_ok(&sql)                   ? DR_EXTENT_UNKNOWN
           : has_other || x->fixed->rows == 0 ? DR_EXTENT_PART
                                              : DR_EXTENT_ALL;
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
                       .scratch = dr_arena_create(BLOCK_BYTES),
                       .is_last_new = true};
    *out = (struct dr_sql_fixed){0};
    enum dr_code rc = judge(&x, err);
    if (rc == DR_OK && x.verdict.why != NULL) {
        rc = fix(&x, err);
        out->extent = rc == DR_OK && s->asks_extent ? find_extent(&x) : DR_EXTENT_COUNTED;
    }
    if (rc == DR_OK && s->list == NULL) {
        tell_nulls(&x, s->where);
    }
    dr_sqldb_rollback(db);
    struct dr_str *texts[] = {&x.hash,  &x.reads,         &x.read_names,
                              &x.order, &x.sql,           &x.literals,
                              &x.text,  &x.last_literals, &x.verdict.asked_again};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        dr_str_fini(texts[i]);
    }
    selection_slice_fini(&x.slice);
    selection_kept_fini(&x.kept);
    dr_spool_destroy(x.keys);
    dr_set_fini(&x.seen);
    selection_list_fini(&x.list);
    dr_arena_destroy(x.list.arena);
    dr_free(x.verdict.is_watched);
    dr_sql_table_destroy(x.table);
    dr_arena_destroy(x.scratch);
    if (x.list.added > DR_PURGE_SLICE_KEYS_MAX) {
        dr_mem_trim(); /* the workers have heaps of their own */
    }
    return rc;
}
