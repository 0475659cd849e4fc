/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the user's assignments on locked rows, and reads those rows before and afterwards. Reading
 * them again, rather than RETURNING, works on every engine and sees what AFTER triggers did.
 *
 * The reads are paired by position: all are ordered by the key, so row n of one must be row n of
 * the next. If a key has changed or a row is missing, the update is refused, because its undo could
 * not find the row. The cost is two reads for each UPDATE, or three if u->unchanged is set, and the
 * old values in memory. */
#include "sql/rows/update.h"

#include <assert.h>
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
#include "sql/walk/undo_check.h"

/* In a batch of so few rows each gets its own statement, so that a refusal names its row. */
constexpr int SINGLY_MAX = 5;

/* Integer keys that are spread this thinly are listed, and not named as a range. */
constexpr int NUMBERS_PER_ROW_MAX = 6;

struct updating {
    struct dr_sql_script x;
    const struct dr_sql_update *u;

    /* Of the whole batch: */
    struct dr_sql_shape shape; /* of an archived row: the old values, and then the new ones */
    uint32_t old_count;        /* the columns with old values */
    const char *old_reads;     /* the select list for those */
    const char *new_reads;     /* the select list for the key and the new values */
    const char *key_names;     /* for ORDER BY */
    const char *key_range;     /* a condition for exactly its rows, or NULL */
    struct dr_sql_condition restorable; /* what each row must meet, or nothing */
    json_t *witnesses;                  /* their names (update.h), or NULL */
    uint64_t old_bytes;                 /* of the old values so far */
    bool skips_rows;                    /* any so far */

    /* Of the rows of one statement, in the order of the key: */
    uint64_t row_count;
    struct dr_value *rows; /* each with all columns of the shape */
    bool *is_skipped;

    struct dr_str key, row; /* buffers for encoding one item */
};

/* ---- the columns ---- */

/* The archive's column for the new value of the column `old`. Its name is not in the table. */
static json_t *describe_new(struct updating *w, json_t *old)
{
    json_t *column = json_copy(old);
    const char *name = dr_sql_format(&w->x, "%s_after", dr_json_get_text(old, "name"));
    while (dr_sql_table_column(w->u->table, name) != nullptr) {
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
    for (size_t i = 0; i < sizeof endings / sizeof endings[0]; i++) {
        const size_t ending_bytes = strlen(endings[i]);
        if (bytes > ending_bytes && strcmp(name + bytes - ending_bytes, endings[i]) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_reference(const struct dr_sql_table *t, uint32_t column)
{
    for (uint32_t i = 0; i < t->foreign_key_count; i++) {
        if (dr_sql_columns_have(&t->foreign_key[i].columns, column)) {
            return true;
        }
    }
    return is_named_like_reference(t->column[column].name);
}

/* Sets w->witnesses to the columns that only earlier statements have set. None are needed unless
 * this statement sets a column again, because only then can it take back an earlier change. */
static void choose_witnesses(struct updating *w, json_t *set)
{
    const struct dr_sql_table *t = w->u->table;
    const char *earlier = dr_or_empty(w->u->set_earlier);
    bool sets_again = false;
    DR_JSON_MEMBERS (name, mask, set) {
        sets_again |= dr_sql_has_name(earlier, name);
    }
    if (!sets_again) {
        return;
    }
    for (uint32_t i = 0; i < t->column_count; i++) {
        const char *name = t->column[i].name;
        if (json_object_get(set, name) != nullptr || !dr_sql_has_name(earlier, name)) {
            continue;
        }
        if (w->witnesses == nullptr) {
            w->witnesses = json_array();
        }
        dr_json_push(&w->witnesses, json_string(name));
    }
}

/* Returns a copy of the table in which is_archived marks the columns whose old values are archived,
 * and is_stamped those that the UPDATE changes. Sets w->witnesses.
 *
 * References tell an erasure whose row it was, even if the row has gone. A trigger may change any
 * column, so all are archived then (mask_stamps.c). */
static struct dr_sql_table choose_columns(struct updating *w)
{
    DR_AUTO(json) json_t *set = json_loads(w->u->range->mask, 0, nullptr);
    choose_witnesses(w, set);

    struct dr_sql_table t = *w->u->table;
    t.column = dr_arena_memdup(w->x.arena, t.column, t.column_count * sizeof *t.column);
    const bool has_triggers = dr_sql_table_fires_users(&t, DR_SQL_ON_UPDATE);
    for (uint32_t i = 0; i < t.column_count; i++) {
        struct dr_sql_column *c = &t.column[i];
        if (json_object_get(set, c->name) != nullptr) {
            c->is_stamped = true;
        }
        const bool is_needed = has_triggers || c->is_stamped ||
                               dr_json_lists(w->witnesses, c->name) || is_reference(&t, i);
        if (!is_needed) {
            c->is_archived = false;
        }
    }
    for (uint32_t k = 0; k < t.key.count; k++) {
        t.column[t.key.at[k]].is_archived = true;
    }
    return t;
}

/* Returns the entry of the archive's schema for `t`, which is from choose_columns; NULL if a name
 * is not UTF-8. Sets the matching select lists in `w`, with old_count and key_names. */
static json_t *describe_rows(struct updating *w, const struct dr_sql_table *t)
{
    json_t *entry = dr_sql_table_json(t);
    if (entry == nullptr) {
        return nullptr;
    }
    struct dr_arena *arena = w->x.arena;
    for (uint32_t k = 0; k < t->key.count; k++) {
        const struct dr_sql_column *c = &t->column[t->key.at[k]];
        const char *qualified = dr_sql_format(&w->x, "%s.%s", t->quoted, c->quoted);
        dr_sql_survey_list(&w->new_reads, c->read, arena);
        dr_sql_survey_list(&w->key_names, qualified, arena);
    }
    json_t *columns = json_object_get(entry, "columns");
    for (uint32_t i = 0; i < t->column_count; i++) {
        const struct dr_sql_column *c = &t->column[i];
        if (!c->is_archived) {
            continue;
        }
        if (c->is_stamped) {
            json_t *old = json_array_get(columns, w->old_count);
            (void)json_array_append_new(columns, describe_new(w, old));
            dr_sql_survey_list(&w->new_reads, c->read, arena);
        }
        dr_sql_survey_list(&w->old_reads, c->read, arena);
        w->old_count++;
    }
    return entry;
}

/* Sets the schema of range->updated, and in `w` the shape and the select lists. The
 * schema names the server's run and the transaction, for update_outcome.c. */
static enum dr_code describe_batch(struct updating *w, struct dr_err *err)
{
    const struct dr_sql_table table = choose_columns(w);
    json_t *entry = describe_rows(w, &table);
    DR_AUTO(json) json_t *schema = dr_sql_schema_json(w->x.db, json_pack("[o]", entry));
    if (schema == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(dr_sql_shape_parse(entry, w->x.arena, &w->shape, err));

    const struct dr_sql_rows session = sql_update_read_session(&w->x);
    dr_json_put(&schema, "server", json_string(dr_sql_cell(&session, 0, SQL_SESSION_SERVER)));
    dr_json_put(&schema, "transaction",
                json_string(dr_sql_cell(&session, 0, SQL_SESSION_TRANSACTION)));
    if (w->witnesses != nullptr) {
        dr_json_put(&schema, "witnesses", json_incref(w->witnesses));
    }

    DR_AUTO(free) char *text = nullptr;
    if (schema != nullptr) {
        text = dr_json_text_in_order(schema);
    }
    struct dr_batch *out = w->u->range->updated;
    out->schema = text;
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    dr_mask_note_schema(w->u->range, out); /* replaces `text` by a copy in the batch's arena */
    return w->x.rc;
}

/* ---- naming the rows ---- */

/* A condition for the picked keys among the `width` numbers from `low` on. It looks the key up in a
 * string with a byte for each number. */
static const char *name_marked_keys(struct dr_sql_script *x, const struct dr_sql_update *u,
                                    int64_t low, uint64_t width)
{
    static const struct {
        const char *before_bytes, *after_bytes; /* make a literal binary */
        const char *after_position;             /* gives it the type that substr() takes */
    } casts[] = {
        [DR_SQL_POSTGRES] = {"bytea", "", "::int"},
        [DR_SQL_MARIADB] = {"_binary", "", ""},
        [DR_SQL_SQLITE] = {"CAST(", " AS BLOB)", ""},
    };
    char *marks = dr_arena_alloc(x->arena, width);
    memset(marks, '-', width);
    for (uint64_t i = 0; i < u->count; i++) {
        marks[u->key[u->pick[i]].i - low] = '1';
    }
    const char *before = casts[x->dialect].before_bytes;
    const char *after = casts[x->dialect].after_bytes;
    const char *position = dr_sql_format(x, "(%s - %" PRId64 ")%s", u->integer_key, low - 1,
                                         casts[x->dialect].after_position);
    return dr_sql_format(x, "substr(%s'%.*s'%s, %s, 1) <> %s'-'%s", before, (int)width, marks,
                         after, position, before, after);
}

/* Integer keys that lie close together are found fastest as a range. Returns a condition that names
 * exactly these rows, whatever others insert; or NULL for other keys. */
static const char *name_key_range(struct dr_sql_script *x, const struct dr_sql_update *u)
{
    if (u->integer_key == nullptr) {
        return nullptr;
    }
    int64_t low = INT64_MAX;
    int64_t high = INT64_MIN;
    for (uint64_t i = 0; i < u->count; i++) {
        const struct dr_value *key = &u->key[u->pick[i]];
        if (key->type != DR_V_INT || key->i < 0) {
            return nullptr;
        }
        if (key->i < low) {
            low = key->i;
        }
        if (key->i > high) {
            high = key->i;
        }
    }
    assert(u->count > 0);
    const uint64_t width = (uint64_t)(high - low) + 1;
    if (width / u->count >= NUMBERS_PER_ROW_MAX) {
        return nullptr;
    }
    const char *range =
        dr_sql_format(x, "%s BETWEEN %" PRId64 " AND %" PRId64, u->integer_key, low, high);
    if (width == u->count) {
        return range; /* it has no gaps */
    }
    return dr_sql_format(x, "%s AND %s", range, name_marked_keys(x, u, low, width));
}

/* Appends the WHERE for those rows to the next statement. With a key_range they are the whole
 * batch. */
static void add_keys(struct updating *w, uint64_t from, uint64_t upto)
{
    if (w->key_range != nullptr) {
        dr_str_addf(&w->x.text, " WHERE %s", w->key_range);
    } else {
        w->u->add_keys(w->u, &w->x, from, upto);
    }
}

/* ---- reading the rows ---- */

/* In a row callback: the position of that row among those of the statement. */
static uint64_t current_row(const struct updating *w)
{
    return w->x.count - 1;
}

/* In a row callback: whether the keys have found more rows than they should. */
static bool is_extra_row(const struct updating *w)
{
    return w->x.count > w->row_count;
}

/* A single row may have any size. */
static enum dr_code check_size(const struct updating *w, uint64_t bytes, struct dr_err *err)
{
    if (bytes > DR_UPDATE_BYTES_MAX && w->u->count > 1) {
        return dr_fail(err, DR_BUSY, "the rows are too large for one batch");
    }
    return DR_OK;
}

/* Copies a row's old values to w->rows, and counts them in w->old_bytes. */
static enum dr_code keep_old(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    struct updating *w = arg;
    if (is_extra_row(w)) {
        return check_size(w, w->old_bytes, err); /* read_rows notices the row afterwards */
    }
    struct dr_value *row = &w->rows[current_row(w) * w->shape.column_count];
    for (uint32_t i = 0; i < count; i++) {
        row[i] = v[i];
        if (dr_value_has_bytes(&v[i]) && v[i].len > 0) {
            row[i].data = dr_arena_memdup(w->x.arena, v[i].data, v[i].len);
            w->old_bytes += v[i].len;
        }
    }
    return check_size(w, w->old_bytes, err);
}

static enum dr_code fail_key(struct dr_err *err)
{
    return dr_fail(err, DR_CONFLICT, "its key would not find it again, so it could not be undone");
}

/* `v` has a row's key and new values. Adds the row with its old values to the items of
 * range->updated, or only its key to `skipped` there. */
static enum dr_code add_updated_row(void *arg, const struct dr_value *v, uint32_t count,
                                    struct dr_err *err)
{
    struct updating *w = arg;
    const struct dr_sql_columns *key = &w->shape.key;
    struct dr_batch *out = w->u->range->updated;
    if (is_extra_row(w)) {
        return fail_key(err);
    }
    DR_TRY(check_size(w, out->bytes, err));
    struct dr_value *row = &w->rows[current_row(w) * w->shape.column_count];
    for (uint32_t k = 0; k < key->count; k++) {
        if (v[k].type == DR_V_NULL || dr_value_compare(&v[k], &row[key->at[k]]) != 0) {
            return fail_key(err);
        }
    }
    if (w->is_skipped[current_row(w)]) {
        DR_ARRAY_GROW_IN(out->arena, out->skipped, out->skipped_count, out->skipped_room);
        out->skipped[out->skipped_count++] = dr_sql_row_key(&w->shape, row, out->arena);
        return DR_OK;
    }
    memcpy(row + w->old_count, v + key->count, (count - key->count) * sizeof *v);
    w->key.len = 0;
    w->row.len = 0;
    dr_values_encode(v, key->count, &w->key);
    dr_values_encode(row, w->shape.column_count, &w->row);
    return dr_batch_add(out, w->key.data, w->key.len, w->row.data, w->row.len, err);
}

/* Passes the rows to `keep` in the order of the key. DR_CONFLICT unless each key finds one row. */
static enum dr_code read_rows(struct updating *w, const char *reads, dr_sqldb_row_fn keep,
                              uint64_t from, uint64_t upto)
{
    dr_str_addf(&w->x.text, "SELECT %s FROM %s", reads, w->u->from);
    add_keys(w, from, upto);
    DR_TRY(dr_sql_each(&w->x, keep, w, " ORDER BY %s", w->key_names));
    if (w->x.count != w->row_count) {
        return fail_key(w->x.err);
    }
    return DR_OK;
}

/* `v` is the result of u->unchanged for a row. */
static enum dr_code note_if_skipped(void *arg, const struct dr_value *v, uint32_t count,
                                    struct dr_err *err)
{
    struct updating *w = arg;
    if (is_extra_row(w)) {
        return fail_key(err);
    }
    const bool has_changed = dr_sql_int(v) == 0;
    w->is_skipped[current_row(w)] = has_changed;
    w->skips_rows |= has_changed;
    return DR_OK;
}

/* Sets w->is_skipped and w->skips_rows for the rows whose kept values are out of date. The test
 * compares hashes that were made in the zone of the plan. */
static enum dr_code find_skipped(struct updating *w, uint64_t from, uint64_t upto)
{
    DR_AUTO(str) struct dr_str test = {};
    dr_sql_add_where(&test, w->u->unchanged);
    w->x.zone = w->u->zone;
    const enum dr_code rc = read_rows(w, test.data, note_if_skipped, from, upto);
    w->x.zone = nullptr;
    return rc;
}

/* The plan has checked this too, but rows may have changed since. */
static enum dr_code check_restorable(struct updating *w, uint64_t from, uint64_t upto)
{
    if (w->restorable.sql == nullptr) {
        return DR_OK;
    }
    dr_str_addf(&w->x.text, "SELECT count(*) FROM %s", w->u->from);
    add_keys(w, from, upto);
    if (dr_sql_number(&w->x, " AND NOT %s", w->restorable.sql) > 0) {
        return dr_sql_undo_check_refuse_update(w->u->range->collection, &w->restorable, w->x.err);
    }
    return w->x.rc;
}

/* ---- the UPDATE ---- */

/* The session's settings around MariaDB's UPDATE. InnoDB would end a deadlock at the application's
 * expense, so only a single row waits for a lock. On MySQL every batch does, as the shortest
 * timeout there is one second. */
static struct dr_sqldb_setting mariadb_setting(struct updating *w)
{
    struct dr_sql_script *x = &w->x;
    const char *zone = w->u->zone != nullptr ? w->u->zone : x->syntax->utc;
    const bool waits_for_locks = w->u->count == 1 || x->info->is_mysql;
    const int wait_s = waits_for_locks ? 1 : 0;
    return (struct dr_sqldb_setting){
        .enter = dr_sql_format(
            x,
            "SET @drover_mode = @@sql_mode, @drover_wait = @@innodb_lock_wait_timeout, sql_mode = "
            "'%s', time_zone = '%s', innodb_lock_wait_timeout = %d",
            dr_sql_login_mode(x), zone, wait_s),
        .leave = "SET sql_mode = @drover_mode, time_zone = '+00:00', "
                 "innodb_lock_wait_timeout = @drover_wait",
    };
}

/* Changes the rows in the database, in the zone of the plan. */
static enum dr_code send_update(struct updating *w, uint64_t from, uint64_t upto)
{
    struct dr_sql_script *x = &w->x;
    /* SQLite's ON CONFLICT REPLACE would delete another row. */
    const char *on_conflict = x->dialect == DR_SQL_SQLITE ? "OR ABORT " : "";
    dr_str_addf(&x->text, "UPDATE %s%s SET ", on_conflict, w->u->from);
    dr_sql_scan_add(&x->text, x->dialect, w->u->assignments);
    x->zone = w->u->zone; /* before the keys, because a TIMESTAMP among them is written for it */
    add_keys(w, from, upto);
    if (w->u->where != nullptr) {
        dr_str_add(&x->text, " AND ");
        dr_sql_add_where(&x->text, w->u->where);
    }
    if (w->u->unchanged != nullptr && w->skips_rows) {
        dr_str_add(&x->text, " AND ");
        dr_sql_add_where(&x->text, w->u->unchanged);
    }
    if (x->dialect == DR_SQL_MARIADB) { /* the limit keeps it from locking the row after them */
        dr_str_addf(&x->text, " LIMIT %" PRIu64, upto - from);
        x->setting = mariadb_setting(w);
        x->zone = nullptr; /* that setting has it */
    }
    dr_sql_send(x, nullptr, nullptr);
    x->zone = nullptr;
    return x->rc;
}

/* Whether `rc` is the fault of a row, which the other rows could be updated without. */
static bool is_row_rejected(const struct updating *w, enum dr_code rc)
{
    if (rc == DR_OK || rc == DR_NOMEM) {
        return false;
    }
    return rc == DR_INPUT || rc == DR_CONFLICT || w->x.refusal.kind != DR_REFUSAL_NONE;
}

/* Updates pick[from] to pick[upto - 1] with one statement, and adds them to range->updated. If a
 * row is rejected, DR_BUSY asks for a smaller batch, and DR_REFUSED names a single row. */
static enum dr_code update_some(struct updating *w, uint64_t from, uint64_t upto,
                                struct dr_err *err)
{
    w->row_count = upto - from;
    DR_TRY(read_rows(w, w->old_reads, keep_old, from, upto));
    DR_TRY(check_restorable(w, from, upto));
    if (w->u->unchanged != nullptr) {
        DR_TRY(find_skipped(w, from, upto));
    }
    enum dr_code rc = send_update(w, from, upto);
    if (rc == DR_OK) {
        rc = read_rows(w, w->new_reads, add_updated_row, from, upto);
    }
    if (!is_row_rejected(w, rc)) {
        return rc;
    }
    if (w->row_count > 1) {
        return dr_fail(err, DR_BUSY, "the server rejects a row of the batch");
    }
    const char *key = dr_sql_row_key(&w->shape, w->rows, w->x.arena);
    (void)dr_redact_reveal(err); /* an error withholds one text, so the reason joins the key */
    const char *details = dr_arena_printf(w->x.arena, "%s: %.400s", dr_or_empty(key), err->msg);
    (void)dr_fail(err, DR_REFUSED,
                  "%s: a row cannot be updated, and is unchanged: %s; correct the row or the "
                  "expression",
                  w->u->range->collection, dr_redact(details));
    return dr_withhold(err, details, DR_REFUSED);
}

static uint64_t rows_per_statement(const struct updating *w)
{
    const struct dr_sql_update *u = w->u;
    if (u->count <= SINGLY_MAX) {
        return 1;
    }
    if (w->key_range != nullptr || u->count < u->keys_max) {
        return u->count;
    }
    return u->keys_max;
}

static enum dr_code update_all(struct updating *w, struct dr_err *err)
{
    const struct dr_sql_update *u = w->u;
    const struct dr_sql_table *t = u->table;
    const bool has_unapproved_trigger =
        dr_sql_table_needs_consent(t, DR_SQL_ON_UPDATE) && !u->range->allows_triggers;
    if (t->key.count == 0 || has_unapproved_trigger) {
        return dr_fail(err, DR_REFUSED,
                       "%s has got an UPDATE trigger or lost its key since the plan was made",
                       u->range->collection);
    }
    DR_TRY(describe_batch(w, err));
    if (!u->range->allows_misfits) {
        w->restorable = dr_sql_undo_check_update(&w->x, t, u->range->mask);
    }
    if (t->has_deferrable || t->has_deferrable_trigger) {
        /* A row must be rejected by its UPDATE, and not by the COMMIT after it is archived. */
        DR_TRY(dr_sql_command(&w->x, "SET CONSTRAINTS ALL IMMEDIATE"));
    }
    if (u->count > SINGLY_MAX) {
        w->key_range = name_key_range(&w->x, u);
    }

    const uint64_t each = rows_per_statement(w);
    w->rows = dr_arena_array(w->x.arena, each * w->shape.column_count, sizeof *w->rows);
    w->is_skipped = dr_arena_array(w->x.arena, each, sizeof *w->is_skipped);
    memset(w->is_skipped, 0, each * sizeof *w->is_skipped);
    for (uint64_t from = 0; from < u->count; from += each) {
        const bool is_last = u->count - from < each;
        const uint64_t upto = is_last ? u->count : from + each;
        DR_TRY(update_some(w, from, upto, err));
    }
    return DR_OK;
}

enum dr_code dr_sql_update_apply(const struct dr_sql_update *u, struct dr_err *err)
{
    struct updating w = {.x = dr_sql_script(u->db, nullptr, err), .u = u};
    /* Not dr_batch_reset: the caller's keys stay in the batch's arena. */
    struct dr_batch *out = u->range->updated;
    out->count = 0;
    out->bytes = 0;
    out->skipped_count = 0;

    enum dr_code rc = DR_OK;
    if (u->count > 0) {
        rc = update_all(&w, err);
    }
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
    const struct dr_sql_column *c = shape->column;
    json_t *old_values = json_object();
    json_t *new_values = json_object();
    for (uint32_t i = 0; i < shape->column_count; i++) {
        for (uint32_t old = 0; old < i; old++) {
            if (dr_is_same_text(c[i].after, c[old].name)) {
                dr_json_put(&old_values, c[old].name, sql_rows_show_value(&c[old], v[old]));
                dr_json_put(&new_values, c[old].name, sql_rows_show_value(&c[i], v[i]));
            }
        }
    }
    json_t *before = is_undo ? new_values : old_values;
    json_t *after = is_undo ? old_values : new_values;
    return json_pack("{s:s, s:o, s:o}", "key", dr_sql_row_key(shape, v, a), "before", before,
                     "after", after);
}
