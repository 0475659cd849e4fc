/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes the rows of format 1: [hash, hidden rowid if there is one, columns that are not
 * generated]. The hash covers the kind of table and the columns' names, which are not stored. They
 * are found by trying today's names: fewer of them, and with the operator's options undone. */
#include <string.h>

#include "adapters/sqlite/sqlite_private.h"
#include "base/words.h"

constexpr int VALUES_MAX = 40000;
constexpr int DROPPED_MAX = 3;
constexpr int TRIES_MAX = 200000;
constexpr int HAS_HIDDEN_ROWID = 'r';
constexpr int HAS_ROWID_COLUMN = 'c';
constexpr int HAS_NO_ROWID = 'w';

struct search {
    int64_t hash;
    char kind;
    uint32_t wanted; /* how many names */
    const char **today;
    uint32_t today_count;
    const char *dropped[DROPPED_MAX]; /* NULL while it is placed */
    uint32_t dropped_count;
    const char **name; /* what is being tried */
    struct dr_str text;
    uint32_t tries;
};

static bool has_hash(struct search *s)
{
    s->tries++;
    dr_str_clear(&s->text);
    dr_str_addc(&s->text, s->kind);
    for (uint32_t i = 0; i < s->wanted; i++) {
        dr_str_add(&s->text, s->name[i]);
        dr_str_addc(&s->text, '\0');
    }
    const struct dr_value v = {.type = DR_V_TEXT, .data = s->text.data, .len = s->text.len};
    return dr_value_hash(&v) == s->hash;
}

/* Continues `count` names with today's from `next` on, and tries each dropped one at each place.
 * It recurses once for each dropped name. */
static bool find_names(struct search *s, uint32_t count, uint32_t next)
{
    for (; count < s->wanted && s->tries < TRIES_MAX; count++) {
        for (uint32_t i = 0; i < s->dropped_count; i++) {
            const char *dropped = s->dropped[i];
            s->name[count] = dropped;
            s->dropped[i] = nullptr;
            bool is_found = dropped != nullptr && find_names(s, count + 1, next);
            s->dropped[i] = dropped;
            if (is_found) {
                return true;
            }
        }
        if (next == s->today_count) {
            return false;
        }
        s->name[count] = s->today[next++];
    }
    return count == s->wanted && has_hash(s);
}

/* An option may put the table's name before the column's. */
static const char *column_part(const char *option)
{
    const char *dot = strrchr(option, '.');
    return dot == nullptr ? option : dot + 1;
}

static const char *name_before(const struct dr_fit_location *location, const char *today)
{
    DR_JSON_MEMBERS (option, value, json_object_get(location->fit, "rename_column")) {
        const char *now = dr_fit_column_name(location, column_part(option));
        if (now != nullptr && sqlite3_stricmp(now, today) == 0) {
            return column_part(option);
        }
    }
    return today;
}

static void list_names(struct search *s, const struct sqlite_open_table *t,
                       const struct dr_fit_location *location, struct dr_arena *a)
{
    const json_t *drops = json_object_get(location->fit, "drop_column");
    s->today = dr_arena_array(a, t->column_count, sizeof *s->today);
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (!t->column[i].is_generated) {
            s->today[s->today_count++] =
                dr_arena_strdup(a, name_before(location, t->column[i].name));
        }
    }
    for (size_t i = 0; i < json_array_size(drops) && s->dropped_count < DROPPED_MAX; i++) {
        const char *name = column_part(json_string_value(json_array_get(drops, i)));
        if (dr_fit_drops(location, name) && sqlite_column_find(t, name) < 0) {
            s->dropped[s->dropped_count++] = name;
        }
    }
}

static void make_shape(struct dr_sql_batch *b, const struct search *s)
{
    struct dr_sql_column *column = dr_arena_array(b->arena, s->wanted + 1, sizeof *column);
    for (uint32_t i = 0; i < s->wanted; i++) {
        column[i] = (struct dr_sql_column){.name = s->name[i]};
    }
    column[s->wanted] = (struct dr_sql_column){.name = "rowid", .is_rowid = true};
    b->shape.column = column;
    b->shape.column_count = s->wanted + (s->kind == HAS_HIDDEN_ROWID);
}

/* Leaves the shape without columns if no names fit. `count` values follow the hash. */
static void find_shape(struct dr_sql_batch *b, const struct sqlite_open_table *t,
                       const struct dr_fit_location *location, int64_t hash, uint32_t count)
{
    static const char kinds[] = {HAS_ROWID_COLUMN, HAS_HIDDEN_ROWID, HAS_NO_ROWID};
    struct search s = {.hash = hash, .name = dr_arena_array(b->arena, count, sizeof *s.name)};
    list_names(&s, t, location, b->arena);
    bool is_found = false;
    for (size_t i = 0; !is_found && i < sizeof kinds; i++) {
        s.kind = kinds[i];
        s.wanted = count - (s.kind == HAS_HIDDEN_ROWID);
        s.tries = 0;
        is_found = find_names(&s, 0, 0);
    }
    dr_str_fini(&s.text);
    if (is_found) {
        make_shape(b, &s);
    }
}

/* ---- rows ---- */

static bool decode_item(const struct dr_item *item, struct dr_value *v, uint32_t *count_out)
{
    bool is_good = dr_values_decode(item->value, item->value_len, v, VALUES_MAX, count_out,
                                    nullptr) == DR_OK &&
                   *count_out > 1 && v[0].type == DR_V_INT;
    for (uint32_t k = 1; is_good && k < *count_out; k++) {
        is_good = v[k].type != DR_V_MIN && v[k].type != DR_V_MAX && v[k].type != DR_V_TAGGED;
    }
    return is_good;
}

/* The loader expects the rowid last. `v` has room for one more value. */
static void keep_row(struct dr_sql_batch *b, uint64_t i, struct dr_value *v)
{
    const uint32_t count = b->shape.column_count;
    const bool has_rowid = b->shape.column[count - 1].is_rowid;
    v[count + 1] = v[1];
    b->row[i].value = dr_arena_memdup(b->arena, v + 1 + has_rowid, count * sizeof *v);
}

/* One statement read the rows of a frame, so they all have the same hash. */
static void decode_rows(struct dr_sql_batch *b, const struct sqlite_open_table *t,
                        const struct dr_fit_location *location)
{
    struct dr_value *v = dr_arena_alloc(b->arena, (VALUES_MAX + 1) * sizeof *v);
    uint32_t first_count = 0;
    int64_t first_hash = 0;
    for (uint64_t i = 0; i < b->batch->count; i++) {
        uint32_t count = 0;
        bool is_row = decode_item(&b->batch->item[i], v, &count);
        if (is_row && first_count == 0) {
            first_count = count;
            first_hash = v[0].i;
            find_shape(b, t, location, first_hash, count - 1);
        }
        if (!is_row || count != first_count || v[0].i != first_hash) {
            dr_sql_batch_reject(b, i, DR_REJECT_DAMAGED, "its archived bytes are not a row");
        } else if (b->shape.column_count == 0) {
            dr_sql_batch_reject(b, i, DR_REJECT_COLUMNS_CHANGED,
                                "the table's columns have changed, and an archive of format 1 does "
                                "not hold their names; give them with --drop-column NAME or "
                                "--rename-column OLD=NEW");
        } else {
            keep_row(b, i, v);
        }
    }
}

static enum dr_code reject_all(struct dr_sql_batch *b, struct dr_err *err)
{
    const struct dr_difference missing = {.kind = DR_TABLE_MISSING, .table = b->range->collection};
    for (uint64_t i = 0; i < b->batch->count; i++) {
        dr_sql_batch_reject(b, i, DR_REJECT_TABLE_MISSING,
                            "the table is missing; create it, or use --rename-table OLD=NEW");
    }
    return dr_restore_differ(b->range->restore, &missing, err);
}

enum dr_code sqlite_decode_format_1(struct sqlite_node *n, struct dr_sql_batch *b,
                                    struct dr_err *err)
{
    const struct dr_restore *restore = b->range->restore;
    const struct dr_fit_location location = {restore == nullptr ? nullptr : restore->fit,
                                             b->shape.schema, b->shape.table, nullptr};
    const char *renamed = dr_fit_table_name(&location);
    const struct sqlite_open_table *t = nullptr;
    if (renamed != nullptr && dr_starts_with(renamed, "main.")) {
        renamed += strlen("main.");
    }
    enum dr_code rc = sqlite_table_get(n, renamed != nullptr ? renamed : b->shape.table, &t, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        return reject_all(b, err);
    }
    DR_TRY(rc);
    decode_rows(b, t, &location);
    const uint32_t count = b->shape.column_count;
    return count > 0 && b->shape.column[count - 1].is_rowid ? sqlite_guess_twins(n, t, b, err)
                                                            : DR_OK;
}
