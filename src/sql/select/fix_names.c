/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses how a slice names its rows. Runs on the planning thread.
 *
 * A row is named by its key. If the selection rests on other columns, a hash of those is added, so
 * that a row in which they have changed is no longer named. Without a key the hash covers the whole
 * row; SQLite's rowid alone could change in a VACUUM. */
#include <inttypes.h>
#include <string.h>

#include "sql/select/fix_private.h"
#include "sql/table/columns.h"

constexpr size_t IF_TOUCHED_BYTES_MAX = 128 * 1024;

/* Sets x->lookup for a table of PostgreSQL, unless it has foreign partitions. */
static enum dr_code find_lookup(struct fixing *x, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(x->db, nullptr, err);
    if (!sql.is_pg) {
        return DR_OK;
    }
    dr_sql_bind_text(&sql, x->table->quoted);
    const struct dr_sql_rows rows = dr_sql_query(
        &sql, "SELECT relhassubclass, EXISTS (SELECT FROM pg_partition_tree(t.oid) JOIN "
              "pg_catalog.pg_foreign_table ON ftrelid = relid) FROM pg_catalog.pg_class t WHERE "
              "t.oid = to_regclass(?::text)");
    if (rows.count == 0) {
        return sql.rc;
    }
    const bool has_subtables = rows.at[0][0].number != 0;
    const bool has_foreign_tables = rows.at[0][1].number != 0;
    if (!has_foreign_tables) {
        x->lookup = has_subtables ? SELECTION_JOINS : SELECTION_PROBES;
    }
    return sql.rc;
}

/* Adds an expression to the select list of the query for the rows. */
static void add_read(struct fixing *x, const char *what)
{
    const char *comma = x->reads.len > 0 ? ", " : "";
    dr_str_addf(&x->reads, "%s%s AS drover_read_%" PRIu32, comma, what, x->read_count);
    dr_str_addf(&x->read_names, "%sdrover_read_%" PRIu32, comma, x->read_count);
    x->read_count++;
}

/* Makes the column the next part of the key: in the slice, the query and x->fixed. */
static void add_key_column(struct fixing *x, const struct dr_sql_column *c)
{
    const uint32_t part = x->slice.parts;
    struct dr_sql_column *key = &x->key[part];
    *key = *c;
    const bool is_local_time = x->table->dialect == DR_SQL_MARIADB &&
                               x->selection->zone != nullptr &&
                               strcmp(c->base_type, "timestamp") == 0;
    if (is_local_time) { /* it repeats an hour each autumn */
        key->quoted = dr_arena_printf(x->arena, "IFNULL(UNIX_TIMESTAMP(%s), 0)", c->quoted);
        key->read = key->quoted;
        key->logical = DR_LOGICAL_DECIMAL;
    }
    const char *name = dr_arena_strdup(x->arena, c->name);
    x->fixed->key[part] = c->is_rowid ? nullptr : name;
    x->fixed->has_key = true;
    add_read(x, key->read);
    dr_str_addf(&x->order, "%s%s.%s", part > 0 ? ", " : "", x->table->quoted, c->quoted);
    x->slice.column[part] = c;
    x->slice.name[part] = key->quoted;
    x->slice.parts++;
}

static bool has_usable_key(const struct dr_sql_table *t)
{
    return t->key.count > 0 && t->key.count <= DR_KEY_PARTS_MAX;
}

/* Takes the table's key, or else SQLite's rowid unless the keys are pinned. */
static void choose_key(struct fixing *x)
{
    const struct dr_sql_table *t = x->table;
    if (has_usable_key(t)) {
        for (uint32_t k = 0; k < t->key.count; k++) {
            add_key_column(x, &t->column[t->key.at[k]]);
        }
    } else if (x->selection->pinned_max == 0) {
        for (uint32_t i = 0; i < t->column_count; i++) {
            if (t->column[i].is_rowid) {
                add_key_column(x, &t->column[i]);
            }
        }
    }
    if (x->slice.parts == 0) {
        dr_str_add(&x->order, "1"); /* by the hash, so that identical rows follow each other */
    }
}

/* Leaves in is_watched the columns outside the key whose change spares a row, and sets
 * fixed->watched if there are any. */
static void choose_watched(struct fixing *x)
{
    const struct dr_sql_table *t = x->table;
    const bool has_key = has_usable_key(t);
    bool *is_watched = x->verdict.is_watched;
    DR_AUTO(str) struct dr_str names = {};
    for (uint32_t i = 0; i < t->column_count; i++) {
        const struct dr_sql_column *c = &t->column[i];
        if (c->is_rowid || (has_key && dr_sql_columns_have(&t->key, i))) {
            is_watched[i] = false;
        } else if (!has_key && c->is_archived) {
            is_watched[i] = true;
        }
        if (is_watched[i]) {
            dr_str_addf(&names, "%s%s", names.len > 0 ? ", " : "", c->name);
        }
    }
    if (names.len == 0) {
        return;
    }
    if (has_key) {
        x->fixed->watched = dr_arena_strdup(x->arena, names.data);
    } else {
        x->fixed->watched = "any column";
    }
}

/* SQLite may compare a column in another collation than its unique index. */
static bool may_key_match_others(const struct fixing *x)
{
    const struct dr_sql_table *t = x->table;
    if (t->dialect != DR_SQL_SQLITE || !has_usable_key(t)) {
        return false;
    }
    for (uint32_t k = 0; k < t->key.count; k++) {
        if (x->key[k].logical != DR_LOGICAL_INTEGER) {
            return true;
        }
    }
    return false;
}

/* Sets slice.hash, unless the key is enough. The hash covers the watched columns and the key, which
 * is marked in is_watched for that. */
static void choose_hash(struct fixing *x)
{
    const struct dr_sql_table *t = x->table;
    if (x->fixed->watched == nullptr && !may_key_match_others(x)) {
        return;
    }
    for (uint32_t k = 0; k < t->key.count; k++) {
        x->verdict.is_watched[t->key.at[k]] = true;
    }
    selection_add_hash(t, x->verdict.is_watched, &x->hash);
    x->slice.hash = dr_str_text(&x->hash);
    add_read(x, x->slice.hash);
}

/* Every slice repeats if_touched. If that is very long, its columns are watched instead, so a row
 * in which they change stays. */
static void limit_if_touched(struct fixing *x)
{
    struct selection_verdict *v = &x->verdict;
    if (v->if_touched == nullptr || strlen(v->if_touched) <= IF_TOUCHED_BYTES_MAX) {
        return;
    }
    for (uint32_t i = 0; i < x->table->column_count; i++) {
        v->is_watched[i] |= v->is_tested[i];
    }
    v->if_touched = nullptr;
}

/* Sets slice.tested_hash, if if_touched has columns that the first hash does not cover. The second
 * hash covers those and the key, and is_tested is changed to say so. */
static void choose_tested_hash(struct fixing *x)
{
    const struct dr_sql_table *t = x->table;
    struct selection_verdict *v = &x->verdict;
    if (v->if_touched == nullptr) {
        return;
    }
    DR_AUTO(str) struct dr_str hash = {};
    bool is_needed = false;
    for (uint32_t i = 0; i < t->column_count; i++) {
        const bool is_key = dr_sql_columns_have(&t->key, i);
        const bool is_tested = v->is_tested[i] && !v->is_watched[i] && !t->column[i].is_rowid;
        if (is_tested && !is_key) {
            is_needed = true;
        }
        v->is_tested[i] = is_tested || is_key;
    }
    if (is_needed) {
        selection_add_hash(t, v->is_tested, &hash);
        x->slice.tested_hash = dr_arena_strdup(x->arena, hash.data);
        x->slice.if_touched = v->if_touched;
        add_read(x, x->slice.tested_hash);
    }
}

enum dr_code selection_fix_choose_names(struct fixing *x, struct dr_err *err)
{
    DR_TRY(find_lookup(x, err));
    x->slice = (struct selection_slice){
        .dialect = x->table->dialect, .lookup = x->lookup, .is_sorted = x->ranking.by == 0};
    limit_if_touched(x);
    choose_key(x);
    choose_watched(x);
    choose_hash(x);
    choose_tested_hash(x);
    return DR_OK;
}
