/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps an undo on SQLite from creating orphans.
 *
 * SQLite's own check is of no use here. Many files hold orphans, because the check is off unless an
 * application turns it on. Such a row must come back as it was, or a purge of orphans would have no
 * undo. So the archive records the references that had no parent when their rows were archived,
 * and an undo looks up the parents of all others. That costs one lookup for each distinct parent,
 * at both times. An archive without the record cannot tell, so it only gets a warning. */
#include "sql/rows/orphans.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "base/json_build.h"
#include "base/words.h"
#include "data/value.h"
#include "sql/rows/batch.h"
#include "sql/rows/rows_private.h"

constexpr size_t HASH_BYTES = 17;
constexpr int PLAN_DETAIL = 3;

/* Looks up the parents of one foreign key. */
struct lookup {
    struct dr_sql_script *x;
    const struct dr_sql_shape *shape;
    struct dr_sql_columns columns; /* of the shape */
    const char *query;             /* NULL if the key cannot be checked */
    struct dr_set present;
    struct dr_str bytes;
};

static void lookup_fini(struct lookup *l)
{
    dr_set_fini(&l->present);
    dr_str_fini(&l->bytes);
}
#define dr_auto_lookup lookup_fini

/* The query for a parent. NULL if its table, column or index is missing: SQLite accepts such a key,
 * but never enforces it. */
static const char *prepare_query(struct dr_sql_script *x, const struct dr_sql_foreign_key *key)
{
    struct dr_str text = {};
    dr_str_addf(&text, "SELECT 1 FROM %s drover_parent",
                dr_sql_table_name(x, key->parent_schema, key->parent_table));
    for (uint32_t i = 0; i < key->columns.count; i++) {
        dr_str_addf(&text, " %s drover_parent.%s = ?", i == 0 ? "WHERE" : "AND",
                    dr_sql_name(x, key->parent_column[i]));
        dr_sql_bind_int(x, 0);
    }
    const char *query = dr_sql_keep(x, &text);
    const struct dr_sql_rows plan = dr_sql_query(x, "EXPLAIN QUERY PLAN %s", query);
    (void)dr_sql_ignore_error(x, DR_NOT_FOUND);
    (void)dr_sql_ignore_error(x, DR_INPUT);
    return dr_starts_with(dr_sql_cell(&plan, 0, PLAN_DETAIL), "SEARCH") ? query : nullptr;
}

/* Of the archived names and values, which outlast a migration. 0 if one of the values is NULL. */
static uint64_t hash_reference(struct lookup *l, const struct dr_value *archived)
{
    dr_str_clear(&l->bytes);
    for (uint32_t i = 0; i < l->columns.count; i++) {
        const uint32_t at = l->columns.at[i];
        if (archived[at].type == DR_V_NULL) {
            return 0;
        }
        dr_str_add(&l->bytes, l->shape->column[at].name);
        dr_values_encode(&archived[at], 1, &l->bytes);
    }
    return dr_fnv1a(DR_FNV_START, l->bytes.data, l->bytes.len) | 1;
}

/* Whether the row refers to a parent that is missing. If so, writes the reference's key for the
 * record. `written` has the values as they are in today's table. */
static bool lacks_parent(struct lookup *l, const struct dr_value *archived,
                         const struct dr_value *written, char key_out[HASH_BYTES])
{
    const uint64_t hash = hash_reference(l, archived);
    if (hash == 0 || dr_set_has(&l->present, &hash, sizeof hash) || !dr_sql_ok(l->x)) {
        return false;
    }
    for (uint32_t i = 0; i < l->columns.count; i++) {
        dr_sql_bind(l->x, &written[l->columns.at[i]]);
    }
    if (dr_sql_number(l->x, "%s", l->query) == 1) {
        (void)dr_set_add(&l->present, &hash, sizeof hash);
        return false;
    }
    (void)snprintf(key_out, HASH_BYTES, "%016" PRIx64, hash);
    return dr_sql_ok(l->x);
}

static struct lookup lookup_of(struct dr_sql_script *x, const struct dr_sql_shape *shape,
                               const struct dr_sql_foreign_key *key)
{
    uint32_t *at = dr_arena_array(x->arena, key->columns.count + 1, sizeof *at);
    return (struct lookup){.x = x, .shape = shape, .columns.at = at};
}

/* ---- archiving ---- */

static void record_key(struct dr_sql_script *x, const struct dr_sql_table *t,
                       const struct dr_sql_foreign_key *key, const struct dr_sql_part *part,
                       json_t *record)
{
    DR_AUTO(lookup) struct lookup l = lookup_of(x, part->shape, key);
    for (uint32_t i = 0; i < key->columns.count; i++) {
        const char *name = t->column[key->columns.at[i]].name;
        for (uint32_t at = 0; at < part->shape->column_count && l.columns.count == i; at++) {
            if (strcmp(part->shape->column[at].name, name) == 0) {
                l.columns.at[l.columns.count++] = at;
            }
        }
    }
    if (l.columns.count == key->columns.count) {
        l.query = prepare_query(x, key);
    }
    for (size_t n = 0; l.query != nullptr && n < part->row_count; n++) {
        const struct dr_value *value = part->row[n].value;
        char reference[HASH_BYTES];
        if (value != nullptr && lacks_parent(&l, value, value, reference)) {
            (void)json_object_set_new(record, reference, json_true());
        }
    }
}

static void record_part(struct dr_sql_script *x, const struct dr_sql_table *t,
                        const struct dr_sql_part *part, json_t *record)
{
    for (uint32_t i = 0; dr_sql_ok(x) && part->row_count > 0 && i < t->foreign_key_count; i++) {
        record_key(x, t, &t->foreign_key[i], part, record);
    }
}

/* The + takes the child's affinity away, so that the values compare as parameters do. */
static void add_orphan_test(struct dr_sql_script *x, const struct dr_sql_table *t,
                            const struct dr_sql_foreign_key *key, struct dr_str *sql)
{
    dr_str_add(sql, sql->len > 0 ? " OR " : "");
    for (uint32_t i = 0; i < key->columns.count; i++) {
        dr_str_addf(sql, "%s IS NOT NULL AND ", t->column[key->columns.at[i]].quoted);
    }
    dr_str_addf(sql, "NOT EXISTS (SELECT 1 FROM %s drover_parent",
                dr_sql_table_name(x, key->parent_schema, key->parent_table));
    for (uint32_t i = 0; i < key->columns.count; i++) {
        dr_str_addf(sql, " %s drover_parent.%s = +%s.%s", i == 0 ? "WHERE" : "AND",
                    dr_sql_name(x, key->parent_column[i]), t->quoted,
                    t->column[key->columns.at[i]].quoted);
    }
    dr_str_addc(sql, ')');
}

/* One statement finds the orphans, which are few, and reads only their references. */
enum dr_code dr_sql_find_orphans(struct dr_sqldb *db, const struct dr_sql_table *t,
                                 const char *condition, json_t *record, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    DR_AUTO(str) struct dr_str reads = {};
    DR_AUTO(str) struct dr_str tests = {};
    struct dr_sql_shape shape = {.column =
                                     dr_arena_array(x.arena, t->column_count, sizeof *t->column)};
    DR_AUTO(set) struct dr_set names = {};
    for (const struct dr_sql_foreign_key *key = t->foreign_key;
         key < t->foreign_key + t->foreign_key_count; key++) {
        if (prepare_query(&x, key) == nullptr) {
            continue;
        }
        add_orphan_test(&x, t, key, &tests);
        for (uint32_t i = 0; i < key->columns.count; i++) {
            const struct dr_sql_column *c = &t->column[key->columns.at[i]];
            if (dr_set_add_text(&names, c->name)) {
                dr_str_addf(&reads, "%s%s", reads.len > 0 ? ", " : "", c->read);
                shape.column[shape.column_count++] = *c;
            }
        }
    }
    if (tests.len == 0) {
        return x.rc;
    }
    const struct dr_sql_rows found = dr_sql_query(&x, "SELECT %s FROM %s WHERE (%s) AND (%s)",
                                                  reads.data, t->quoted, condition, tests.data);
    struct dr_sql_row *row = dr_arena_array(x.arena, found.count + 1, sizeof *row);
    for (size_t n = 0; n < found.count; n++) {
        struct dr_value *value = dr_arena_array(x.arena, shape.column_count, sizeof *value);
        for (uint32_t i = 0; i < shape.column_count; i++) {
            value[i] = found.at[n][i].value;
        }
        row[n] = (struct dr_sql_row){.value = value};
    }
    record_part(&x, t, &(struct dr_sql_part){&shape, row, found.count}, record);
    return x.rc;
}

enum dr_code dr_sql_note_orphans(struct dr_sqldb *db, const struct dr_sql_table *t,
                                 struct dr_batch *batch, struct dr_err *err)
{
    if (t->foreign_key_count == 0 || batch->count == 0 || batch->schema == nullptr) {
        return DR_OK;
    }
    const struct dr_range range = {.collection = t->name};
    DR_AUTO(sql_batch) struct dr_sql_batch b = dr_sql_batch(nullptr, &range, batch);
    DR_TRY(dr_sql_batch_decode(&b, t->schema, t->name, err));
    json_t *record = json_object();
    DR_TRY(dr_json_set(b.schema, DR_SQL_ORPHANS, record, err));
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    record_part(&x, t, &(struct dr_sql_part){&b.shape, b.row, batch->count}, record);
    DR_TRY(x.rc);
    DR_AUTO(free) char *text = dr_json_text_in_order(b.schema);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    batch->schema = dr_arena_strdup(batch->arena, text);
    return DR_OK;
}

/* ---- undoing ---- */

static void warn_of_orphans(struct sql_run *r, const struct sql_target *t,
                            const struct dr_sql_foreign_key *key)
{
    const char *text = dr_sql_format(&r->x,
                                     "%s: rows come back without their parent in %s; this archive "
                                     "does not record whether they had one",
                                     t->shown, key->parent_table);
    if (sql_rows_ok(r)) {
        r->x.rc = dr_restore_warn(r->load->restore, t->shown, nullptr, text, &r->err);
    }
}

void sql_rows_reject_orphans(struct sql_run *r, const struct sql_target *t,
                             const struct dr_sql_foreign_key *key, struct sql_list items)
{
    const struct dr_sql_load *load = r->load;
    const bool expects_all = load->expects_parents && load->expects_parent == nullptr;
    if (r->x.dialect != DR_SQL_SQLITE || expects_all || load->is_history) {
        return;
    }
    if (sql_rows_lacks_parent(r->load->restore, key)) {
        sql_rows_assume_parents(r, t);
        return;
    }
    DR_AUTO(lookup) struct lookup l = lookup_of(&r->x, t->part->shape, key);
    for (uint32_t i = 0; i < key->columns.count; i++) {
        const int pair = sql_rows_pair_of(t, &t->table->column[key->columns.at[i]]);
        if (pair < 0) { /* a new column */
            return;
        }
        l.columns.at[l.columns.count++] = (uint32_t)pair;
    }
    l.query = prepare_query(&r->x, key);
    for (size_t n = 0; l.query != nullptr && n < items.count; n++) {
        struct sql_item *item = items.at[n];
        char reference[HASH_BYTES];
        if (item->state == SQL_REJECTED ||
            !lacks_parent(&l, item->row->value, item->value, reference)) {
            continue;
        }
        if (load->expects_parents && load->expects_parent(load->arg, item->row, l.columns)) {
            continue;
        }
        if (r->load->orphans == nullptr) {
            warn_of_orphans(r, t, key);
            return;
        }
        if (json_object_get(r->load->orphans, reference) == nullptr) {
            sql_rows_reject(item, DR_REJECT_PARENT_MISFIT,
                            dr_sql_format(&r->x, "its parent in %s is missing", key->parent_table));
        }
    }
}
