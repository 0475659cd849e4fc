/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the user's assignments on locked rows, and reads those rows before and afterwards. Reading
 * them again, rather than RETURNING, works on every engine and sees what AFTER triggers did. */
#include "sql/rows/update.h"

#include <inttypes.h>
#include <string.h>

#include "base/array.h"
#include "base/json_build.h"
#include "base/redact.h"
#include "base/words.h"
#include "sql/rows/mask_private.h"
#include "sql/table/columns.h"
#include "sql/text/sqlscan.h"
#include "sql/text/sqltext.h"
#include "sql/walk/survey.h"

enum { SINGLY_MAX = 5 }; /* so few rows get a statement each, so that a refusal names its row */

enum { NUMBERS_PER_ROW_MAX = 6 };

struct updating {
    struct dr_sql_script x;
    const struct dr_sql_update *u;
    struct dr_sql_shape shape;
    const char *old_reads, *new_reads, *key_names, *mode, *range;
    uint32_t old_count;
    json_t *witnesses;     /* their names */
    struct dr_value *rows; /* of one statement, each with all columns of the shape */
    bool skips_rows;       /* any so far */
    bool *is_skipped;      /* for each of those */
    uint64_t row_count, old_bytes;
    struct dr_str key, row;
};

/* ---- the columns ---- */

static json_t *describe_new(struct updating *w, json_t *old)
{
    json_t *column = json_copy(old);
    const char *name = dr_sql_format(&w->x, "%s_after", dr_json_get_text(old, "name"));
    while (dr_sql_table_column(w->u->table, name) != NULL) {
        name = dr_sql_format(&w->x, "%s_", name);
    }
    (void)json_object_del(column, "number");
    dr_json_put(&column, "name", json_string(name));
    dr_json_put(&column, "after", json_incref(json_object_get(old, "name")));
    return column;
}

/* Many applications declare no foreign keys, but call the column user_id, userId or UserID. */
static bool is_named_like_reference(const char *name)
{
    static const char *const endings[] = {"_id", "Id", "ID"};
    const size_t bytes = strlen(name);
    bool is_found = false;
    for (size_t i = 0; i < sizeof endings / sizeof endings[0]; i++) {
        const size_t ending_bytes = strlen(endings[i]);
        is_found |= bytes > ending_bytes && strcmp(name + bytes - ending_bytes, endings[i]) == 0;
    }
    return is_found;
}

static bool is_reference(const struct dr_sql_table *t, uint32_t column)
{
    bool is_found = is_named_like_reference(t->column[column].name);
    for (uint32_t i = 0; i < t->foreign_key_count; i++) {
        is_found |= dr_sql_columns_have(&t->foreign_key[i].columns, column);
    }
    return is_found;
}

/* Unless the statement sets one of those columns again, it cannot take back an earlier change. */
static void choose_witnesses(struct updating *w, json_t *set)
{
    const struct dr_sql_table *t = w->u->table;
    const char *earlier = dr_or_empty(w->u->set_earlier);
    bool sets_again = false;
    DR_JSON_MEMBERS (name, mask, set) {
        sets_again |= dr_sql_has_name(earlier, name);
    }
    for (uint32_t i = 0; sets_again && i < t->column_count; i++) {
        const char *name = t->column[i].name;
        if (json_object_get(set, name) == NULL && dr_sql_has_name(earlier, name)) {
            w->witnesses = w->witnesses != NULL ? w->witnesses : json_array();
            dr_json_push(&w->witnesses, json_string(name));
        }
    }
}

/* References tell an erasure whose row it was, even if the row has gone. A trigger may change any
 * column, so all are archived then (mask_stamps.c). */
static json_t *describe_rows(struct updating *w)
{
    struct dr_sql_table t = *w->u->table;
    DR_AUTO(json) json_t *set = json_loads(w->u->range->mask, 0, NULL);
    const bool fires = dr_sql_table_fires_users(&t, DR_SQL_ON_UPDATE);
    choose_witnesses(w, set);
    t.column = dr_arena_memdup(w->x.arena, t.column, t.column_count * sizeof *t.column);
    for (struct dr_sql_column *c = t.column; c < t.column + t.column_count; c++) {
        c->is_stamped |= json_object_get(set, c->name) != NULL;
        c->is_archived &= fires || c->is_stamped || dr_json_lists(w->witnesses, c->name) ||
                          is_reference(&t, (uint32_t)(c - t.column));
    }
    for (uint32_t k = 0; k < t.key.count; k++) {
        struct dr_sql_column *c = &t.column[t.key.at[k]];
        c->is_archived = true;
        dr_sql_survey_list(&w->new_reads, c->read, w->x.arena);
        dr_sql_survey_list(&w->key_names, dr_sql_format(&w->x, "%s.%s", t.quoted, c->quoted),
                           w->x.arena);
    }
    json_t *entry = dr_sql_table_json(&t);
    json_t *columns = json_object_get(entry, "columns");
    for (struct dr_sql_column *c = t.column; entry != NULL && c < t.column + t.column_count; c++) {
        if (c->is_archived && c->is_stamped) {
            dr_sql_survey_list(&w->new_reads, c->read, w->x.arena);
            (void)json_array_append_new(columns,
                                        describe_new(w, json_array_get(columns, w->old_count)));
        }
        if (c->is_archived) {
            dr_sql_survey_list(&w->old_reads, c->read, w->x.arena);
            w->old_count++;
        }
    }
    return entry;
}

/* The parts of the server's sql_mode that decide which value is stored. */
static const char *choose_mode(struct dr_sql_script *x, const char *global)
{
    const char *mode = "ANSI_QUOTES";
    for (struct dr_sql_token t = {global, 0}; (t = dr_sql_token_after(t)).len > 0;) {
        if (dr_sql_token_is(t, "strict_trans_tables strict_all_tables no_zero_date no_zero_in_date "
                               "allow_invalid_dates error_for_division_by_zero "
                               "no_unsigned_subtraction simultaneous_assignment "
                               "time_round_fractional time_truncate_fractional")) {
            mode = dr_sql_format(x, "%s,%.*s", mode, (int)t.len, t.at);
        }
    }
    return mode;
}

static enum dr_code describe_batch(struct updating *w, struct dr_err *err)
{
    struct dr_batch *out = w->u->range->updated;
    json_t *entry = describe_rows(w);
    DR_AUTO(json) json_t *schema = dr_sql_schema_json(w->x.db, json_pack("[o]", entry));
    DR_TRY(schema == NULL ? dr_fail_text(err)
                          : dr_sql_shape_parse(entry, w->x.arena, &w->shape, err));
    const struct dr_sql_rows session = sql_update_read_session(&w->x);
    w->mode = choose_mode(&w->x, dr_sql_cell(&session, 0, SQL_SESSION_MODE));
    dr_json_put(&schema, "server", json_string(dr_sql_cell(&session, 0, SQL_SESSION_SERVER)));
    dr_json_put(&schema, "transaction",
                json_string(dr_sql_cell(&session, 0, SQL_SESSION_TRANSACTION)));
    if (w->witnesses != NULL) {
        dr_json_put(&schema, "witnesses", json_incref(w->witnesses));
    }
    DR_AUTO(free) char *text = schema == NULL ? NULL : dr_json_text_in_order(schema);
    out->schema = text;
    dr_mask_note_schema(w->u->range, out); /* makes a copy */
    return text == NULL ? dr_fail_text(err) : w->x.rc;
}

/* ---- the statements ---- */

/* Integer keys that lie close together are found fastest as a range. A string with a byte for each
 * number in it names exactly these rows, whatever others insert. NULL for other keys. */
static const char *name_range(struct dr_sql_script *x, const struct dr_sql_update *u)
{
    int64_t low = INT64_MAX, high = INT64_MIN;
    for (uint64_t i = 0; i < u->count; i++) {
        const struct dr_value *v = &u->key[u->pick[i]];
        if (u->integer_key == NULL || v->type != DR_V_INT || v->i < 0) {
            return NULL;
        }
        low = v->i < low ? v->i : low;
        high = v->i > high ? v->i : high;
    }
    const uint64_t width = (uint64_t)(high - low) + 1;
    const char *range =
        dr_sql_format(x, "%s BETWEEN %" PRId64 " AND %" PRId64, u->integer_key, low, high);
    if (width == u->count || width / u->count >= NUMBERS_PER_ROW_MAX) {
        return width == u->count ? range : NULL;
    }
    char *marks = memset(dr_arena_alloc(x->arena, width), '-', width);
    for (uint64_t i = 0; i < u->count; i++) {
        marks[u->key[u->pick[i]].i - low] = '1';
    }
    const bool is_sqlite = x->dialect == DR_SQL_SQLITE;
    const char *open = x->is_pg ? "bytea" : is_sqlite ? "CAST(" : "_binary";
    const char *close = is_sqlite ? " AS BLOB)" : "";
    return dr_sql_format(x, "%s AND substr(%s'%.*s'%s, (%s - %" PRId64 ")%s, 1) <> %s'-'%s", range,
                         open, (int)width, marks, close, u->integer_key, low - 1,
                         x->is_pg ? "::int" : "", open, close);
}

static void add_keys(struct updating *w, uint64_t from, uint64_t upto)
{
    if (w->range != NULL) {
        dr_str_addf(&w->x.text, " WHERE %s", w->range);
    } else {
        w->u->add_keys(w->u, &w->x, from, upto);
    }
}

static enum dr_code check_size(const struct updating *w, uint64_t bytes, struct dr_err *err)
{
    return bytes > DR_UPDATE_BYTES_MAX && w->u->count > 1
               ? dr_fail(err, DR_BUSY, "the rows are too large for one batch")
               : DR_OK;
}

static enum dr_code keep_old(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    struct updating *w = arg;
    for (uint32_t i = 0; w->x.count <= w->row_count && i < count; i++) {
        struct dr_value *kept = &w->rows[(w->x.count - 1) * w->shape.column_count + i];
        *kept = v[i];
        if (dr_value_has_bytes(kept) && kept->len > 0) {
            kept->data = dr_arena_memdup(w->x.arena, kept->data, kept->len);
            w->old_bytes += kept->len;
        }
    }
    return check_size(w, w->old_bytes, err);
}

static enum dr_code fail_key(struct dr_err *err)
{
    return dr_fail(err, DR_CONFLICT, "its key would not find it again, so it could not be undone");
}

static enum dr_code keep_new(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    struct updating *w = arg;
    const struct dr_sql_columns *key = &w->shape.key;
    struct dr_batch *out = w->u->range->updated;
    DR_TRY(w->x.count > w->row_count ? fail_key(err) : check_size(w, out->bytes, err));
    struct dr_value *row = &w->rows[(w->x.count - 1) * w->shape.column_count];
    for (uint32_t k = 0; k < key->count; k++) {
        if (v[k].type == DR_V_NULL || dr_value_compare(&v[k], &row[key->at[k]]) != 0) {
            return fail_key(err);
        }
    }
    if (w->is_skipped[w->x.count - 1]) {
        DR_ARRAY_GROW_IN(out->arena, out->skipped, out->skipped_count, out->skipped_room);
        out->skipped[out->skipped_count++] = dr_sql_row_key(&w->shape, row, out->arena);
        return DR_OK;
    }
    memcpy(row + w->old_count, v + key->count, (count - key->count) * sizeof *v);
    w->key.len = w->row.len = 0;
    dr_values_encode(v, key->count, &w->key);
    dr_values_encode(row, w->shape.column_count, &w->row);
    return dr_batch_add(out, w->key.data, w->key.len, w->row.data, w->row.len, err);
}

static enum dr_code read_rows(struct updating *w, const char *reads, dr_sqldb_row_fn keep,
                              uint64_t from, uint64_t upto)
{
    dr_str_addf(&w->x.text, "SELECT %s FROM %s", reads, w->u->from);
    add_keys(w, from, upto);
    DR_TRY(dr_sql_each(&w->x, keep, w, " ORDER BY %s", w->key_names));
    return w->x.count == w->row_count ? DR_OK : fail_key(w->x.err);
}

static enum dr_code note_unchanged(void *arg, const struct dr_value *v, uint32_t count,
                                   struct dr_err *err)
{
    struct updating *w = arg;
    DR_TRY(w->x.count > w->row_count ? fail_key(err) : DR_OK);
    w->is_skipped[w->x.count - 1] = dr_sql_int(v) == 0;
    w->skips_rows |= w->is_skipped[w->x.count - 1];
    return DR_OK;
}

/* The hashes were made in the zone of the plan. */
static enum dr_code find_skipped(struct updating *w, uint64_t from, uint64_t upto)
{
    DR_AUTO(str) struct dr_str test = {0};
    dr_sql_add_where(&test, w->u->unchanged);
    w->x.zone = w->u->zone;
    const enum dr_code rc = read_rows(w, test.data, note_unchanged, from, upto);
    w->x.zone = NULL;
    return rc;
}

/* SQLite's ON CONFLICT REPLACE would delete another row. InnoDB would end a deadlock at the
 * application's expense, so only a single row waits for a lock. On MySQL every batch does, as the
 * shortest timeout there is one second. */
static enum dr_code assign(struct updating *w, uint64_t from, uint64_t upto)
{
    struct dr_sql_script *x = &w->x;
    dr_str_addf(&x->text, "UPDATE %s%s SET ", x->dialect == DR_SQL_SQLITE ? "OR ABORT " : "",
                w->u->from);
    dr_sql_scan_add(&x->text, x->dialect, w->u->assignments);
    x->zone = w->u->zone;
    add_keys(w, from, upto);
    if (w->u->where != NULL) {
        dr_str_add(&x->text, " AND ");
        dr_sql_add_where(&x->text, w->u->where);
    }
    if (w->u->unchanged != NULL && w->skips_rows) {
        dr_str_add(&x->text, " AND ");
        dr_sql_add_where(&x->text, w->u->unchanged);
    }
    if (x->dialect == DR_SQL_MARIADB) { /* the limit keeps it from locking the row after them */
        dr_str_addf(&x->text, " LIMIT %" PRIu64, upto - from);
        x->setting.enter = dr_sql_format(
            x,
            "SET @drover_mode = @@sql_mode, @drover_wait = @@innodb_lock_wait_timeout, sql_mode = "
            "'%s', time_zone = '%s', innodb_lock_wait_timeout = %d",
            w->mode, x->zone != NULL ? x->zone : x->syntax->utc,
            w->u->count == 1 || x->info->is_mysql);
        x->setting.leave = "SET sql_mode = @drover_mode, time_zone = '+00:00', "
                           "innodb_lock_wait_timeout = @drover_wait";
        x->zone = NULL;
    }
    dr_sql_send(x, NULL, NULL);
    x->zone = NULL;
    return x->rc;
}

static enum dr_code update_some(struct updating *w, uint64_t from, uint64_t upto,
                                struct dr_err *err)
{
    w->row_count = upto - from;
    DR_TRY(read_rows(w, w->old_reads, keep_old, from, upto));
    DR_TRY(w->u->unchanged != NULL ? find_skipped(w, from, upto) : DR_OK);
    enum dr_code rc = assign(w, from, upto);
    if (rc == DR_OK) {
        rc = read_rows(w, w->new_reads, keep_new, from, upto);
    }
    if (rc != DR_INPUT && rc != DR_CONFLICT &&
        (rc == DR_OK || rc == DR_NOMEM || w->x.refusal.kind == DR_REFUSAL_NONE)) {
        return rc;
    }
    if (w->row_count > 1) {
        return dr_fail(err, DR_BUSY, "the server rejects a row of the batch");
    }
    return dr_fail(err, DR_REFUSED,
                   "%s: the row %s cannot be updated, and is unchanged: %.400s; correct the row or "
                   "the expression",
                   w->u->range->collection,
                   dr_redact(dr_sql_row_key(&w->shape, w->rows, w->x.arena)), dr_redact(err->msg));
}

static enum dr_code update_all(struct updating *w, struct dr_err *err)
{
    const struct dr_sql_update *u = w->u;
    const struct dr_sql_table *t = u->table;
    if (t->key.count == 0 ||
        (dr_sql_table_fires_users(t, DR_SQL_ON_UPDATE) && !u->range->allows_triggers)) {
        return dr_fail(err, DR_REFUSED,
                       "%s has got an UPDATE trigger or lost its key since the plan was made",
                       u->range->collection);
    }
    DR_TRY(describe_batch(w, err));
    if (t->has_deferrable || t->has_deferrable_trigger) {
        DR_TRY(dr_sql_command(&w->x, "SET CONSTRAINTS ALL IMMEDIATE"));
    }
    w->range = u->count > SINGLY_MAX ? name_range(&w->x, u) : NULL;
    uint64_t each = w->range != NULL || u->count < u->keys_max ? u->count : u->keys_max;
    each = u->count <= SINGLY_MAX ? 1 : each;
    w->rows = dr_arena_alloc(w->x.arena, each * w->shape.column_count * sizeof *w->rows);
    w->is_skipped = memset(dr_arena_alloc(w->x.arena, each), 0, each);
    for (uint64_t from = 0; from < u->count; from += each) {
        DR_TRY(update_some(w, from, u->count - from < each ? u->count : from + each, err));
    }
    return DR_OK;
}

enum dr_code dr_sql_update_apply(const struct dr_sql_update *u, struct dr_err *err)
{
    struct updating w = {.x = dr_sql_script(u->db, NULL, err), .u = u};
    u->range->updated->count = u->range->updated->bytes = 0; /* the keys stay in its arena */
    u->range->updated->skipped_count = 0;
    const enum dr_code rc = u->count == 0 ? DR_OK : update_all(&w, err);
    dr_sql_script_fini(&w.x);
    dr_str_fini(&w.key);
    dr_str_fini(&w.row);
    json_decref(w.witnesses);
    return rc;
}

/* ---- archived rows ---- */

json_t *dr_sql_update_show(const struct dr_sql_shape *shape, const struct dr_value *v, bool is_undo,
                           struct dr_arena *a)
{
    json_t *side[] = {json_object(), json_object()};
    for (uint32_t i = 0; i < shape->column_count; i++) {
        const struct dr_sql_column *c = shape->column;
        for (uint32_t old = 0; old < i; old++) {
            if (dr_is_same_text(c[i].after, c[old].name)) {
                dr_json_put(&side[0], c[old].name, sql_rows_show_value(&c[old], v[old]));
                dr_json_put(&side[1], c[old].name, sql_rows_show_value(&c[i], v[i]));
            }
        }
    }
    return json_pack("{s:s, s:o, s:o}", "key", dr_sql_row_key(shape, v, a), "before", side[is_undo],
                     "after", side[!is_undo]);
}
