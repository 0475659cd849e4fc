/* SPDX-License-Identifier: Apache-2.0 */
/* Finds rows again that an earlier erasure of the same people has masked. The search's thread.
 *
 * A mask may remove the very value that led to a row, so a changed map would not reach it. But
 * until the erasure is final, its archives have the row's key and old values. So each query is also
 * answered from those, and the live rows with these keys are seen with their old values.
 *
 * A key may be given out again. Unless its type rules that out, a live row counts only if all its
 * other columns are unchanged. What cannot be found in this way is reported as not searched.
 *
 * An entry of subject_table.masked is {"old": {COLUMN: TEXT or null}, "masks": {COLUMN: MASK}},
 * under the joined values of its key. All masked rows of those erasures are in memory. */
#include <string.h>

#include "archive/rows/rows.h"
#include "base/named.h"
#include "base/url.h"
#include "engine/operation/stored.h"
#include "engine/queue/children.h"
#include "jobs/subject_erase/walk/archives.h"
#include "jobs/subject_erase/walk/rows_private.h"

/* The row's values in the table's key, as subject_join gives them. */
static const char *join_key(struct subject_search *s, const struct dr_sql_table *t,
                            const json_t *row)
{
    const char *column[DR_KEY_PARTS_MAX];
    if (t->key.count > DR_KEY_PARTS_MAX || !subject_row_has_key(t, row)) {
        return "";
    }
    for (uint32_t i = 0; i < t->key.count; i++) {
        column[i] = t->column[t->key.at[i]].name;
    }
    return subject_join(s, row, column, t->key.count);
}

static json_t *find_entry(const struct subject_table *table, const char *key)
{
    return json_array_get(table->masked.rows, dr_set_find(&table->masked.ids, key, strlen(key)));
}

/* ---- loading ---- */

static bool is_same_store(const char *a, const char *b)
{
    DR_AUTO(free) char *first = dr_asprintf("%.*s", (int)dr_named_url_bytes(a), a);
    DR_AUTO(free) char *second = dr_asprintf("%.*s", (int)dr_named_url_bytes(b), b);
    return strcmp(first, second) == 0 || dr_url_is_same_location(first, second);
}

/* The search's entry for a table of the operation's archive, or NULL. */
static struct subject_table *find_table(const struct subject_search *s, const struct dr_op *op,
                                        const struct dr_archived_table *archived)
{
    for (size_t i = 0; archived->kind == DR_ARCHIVED_SQL_ROW && i < s->table_count; i++) {
        const struct dr_sql_table *t = s->table[i].table;
        if (t != nullptr && strcmp(t->listed_name, archived->shape.table) == 0 &&
            strcmp(t->schema, archived->shape.schema) == 0 &&
            is_same_store(s->table[i].url, op->store_url)) {
            return &s->table[i];
        }
    }
    return nullptr;
}

/* A new object with the values of the columns that the table still has. */
static json_t *read_values(struct subject_search *s, const struct dr_sql_table *t,
                           struct dr_cells *cells, const struct dr_archived_row *row)
{
    DR_AUTO(str) struct dr_str text = {};
    json_t *values = json_object();
    for (uint32_t i = 0; i < row->table->shape.column_count; i++) {
        const struct dr_sql_column *c = dr_sql_table_column(t, row->table->shape.column[i].name);
        if (c == nullptr) {
            continue;
        }
        json_t *value = json_null();
        if (row->value[i].type != DR_V_NULL) {
            subject_cell_text(cells, i, &row->value[i], &text);
            subject_trim_padding(c, &text);
            value = json_stringn_nocheck(dr_str_text(&text), text.len);
        }
        subject_put(s, values, c->name, value);
    }
    return values;
}

/* Adds the masks of the row's frame. That of a JSON path counts as `true` for its column. */
static void add_masks(struct subject_search *s, const struct dr_sql_table *t,
                      const struct dr_archived_row *row, json_t *masks)
{
    DR_AUTO(json) json_t *schema = json_loads(dr_or_empty(row->schema), JSON_ALLOW_NUL, nullptr);
    DR_JSON_MEMBERS (name, mask, json_object_get(schema, "mask")) {
        const struct dr_sql_column *c = subject_column_of(t, name);
        if (c != nullptr) {
            const bool is_path = dr_sql_table_column(t, name) == nullptr;
            subject_put(s, masks, c->name, is_path ? json_true() : json_incref(mask));
        }
    }
}

/* Several jobs may have masked the row. The first one has its oldest values. */
static void add_row(struct subject_search *s, struct subject_table *table, struct dr_cells *cells,
                    const struct dr_archived_row *row)
{
    DR_AUTO(json) json_t *old = read_values(s, table->table, cells, row);
    const char *joined = join_key(s, table->table, old);
    DR_AUTO(free)
    char *key =
        joined[0] != '\0' ? dr_strdup(joined) : dr_asprintf("\n%zu", table->masked.ids.count);
    if (find_entry(table, key) == nullptr) {
        DR_AUTO(json) json_t *entry = json_pack("{s:O, s:{}}", "old", old, "masks");
        subject_rowset_add(&table->masked, entry, key, strlen(key));
    }
    add_masks(s, table->table, row, json_object_get(find_entry(table, key), "masks"));
}

static void load_table(struct subject_search *s, struct subject_table *table, struct dr_rows *rows,
                       const struct dr_archived_table *archived)
{
    struct dr_cells cells;
    struct dr_err ignored = {};
    const struct dr_archived_row *row = nullptr;
    if (dr_rows_select(rows, &(struct dr_rows_query){.table = archived}, &ignored) != DR_OK) {
        return;
    }
    dr_cells_init(&cells, archived);
    while (subject_ok(s) && dr_rows_next(rows, &row, &ignored) == DR_OK && row != nullptr) {
        add_row(s, table, &cells, row);
    }
    dr_cells_fini(&cells);
}

/* archives.c reads the same archives, and reports one that cannot be read. */
static void load_operation(struct subject_search *s, const struct dr_op *op)
{
    struct dr_rows *rows = nullptr;
    struct dr_err ignored = {};
    const bool is_open =
        dr_archive_view_open_whole(s->archives->queue, op, &rows, &ignored) == DR_OK;
    for (uint32_t i = 0; is_open && i < dr_rows_table_count(rows); i++) {
        const struct dr_archived_table *archived = dr_rows_table_at(rows, i);
        struct subject_table *table = archived->is_changed ? find_table(s, op, archived) : nullptr;
        if (table != nullptr) {
            load_table(s, table, rows, archived);
        }
    }
    dr_rows_close(rows);
}

void subject_earlier_rows_load(struct subject_search *s)
{
    for (size_t i = json_array_size(s->earlier_ops); i-- > 0;) {
        const int64_t parent = json_integer_value(json_array_get(s->earlier_ops, i));
        struct dr_op child = {};
        while (subject_ok(s)) {
            s->rc = dr_queue_next_child(s->archives->queue, parent, 0, child.id, &child, &s->err);
            if (!subject_ok(s) || child.id == 0) {
                break;
            }
            load_operation(s, &child);
        }
    }
}

/* ---- matching ---- */

/* Whether the server cannot find the row, because a compared column is masked. */
static bool is_hidden(const struct dr_sql_table *t, const struct masked_match *m,
                      const json_t *masks)
{
    const struct dr_subject_lookup *l =
        m->lookup != NO_LOOKUP ? &m->site->place->lookup[m->lookup] : nullptr;
    const uint32_t count = l != nullptr ? l->term_count : m->count;
    for (uint32_t i = 0; i < count; i++) {
        const char *field = l != nullptr ? l->term[i].field : m->column[i];
        if (json_object_get(masks, subject_column_of(t, field)->name) != nullptr) {
            return true;
        }
    }
    return false;
}

static bool matches(struct subject_search *s, const struct masked_match *m, const json_t *row)
{
    if (m->lookup != NO_LOOKUP) {
        return subject_values_match(s, m->site, (uint32_t)m->lookup, row, nullptr);
    }
    return dr_set_has_text(&m->joined, subject_join(s, row, m->column, m->count));
}

static void join_tuples(struct masked_match *m)
{
    DR_AUTO(str) struct dr_str text = {};
    DR_JSON_EACH (tuple, m->tuples) {
        dr_str_clear(&text);
        for (size_t i = 0; i < json_array_size(tuple); i++) {
            dr_str_addf(&text, "%s%s", i > 0 ? "\n" : "",
                        json_string_value(json_array_get(tuple, i)));
        }
        (void)dr_set_add_text(&m->joined, dr_str_text(&text));
    }
}

/* The positions of the people for whom the lookup has found a live row, as the keys of a set.
 * Somebody has signed up with their address again, and the request is about that account. */
static struct dr_set list_newcomers(struct subject_search *s, const struct masked_match *m)
{
    struct dr_set positions = {};
    DR_AUTO(json) json_t *people = json_array();
    DR_JSON_EACH (row, m->lookup != NO_LOOKUP && m->site->is_person ? m->site->rows : nullptr) {
        (void)subject_values_match(s, m->site, (uint32_t)m->lookup, row, people);
    }
    DR_JSON_EACH (person, people) {
        const json_int_t position = json_integer_value(person);
        (void)dr_set_add(&positions, &position, sizeof position);
    }
    return positions;
}

static bool is_of_newcomer(struct subject_search *s, const struct masked_match *m,
                           const json_t *old, const struct dr_set *newcomers)
{
    if (newcomers->count == 0) {
        return false;
    }
    DR_AUTO(json) json_t *people = json_array();
    (void)subject_values_match(s, m->site, (uint32_t)m->lookup, old, people);
    const json_int_t position = json_integer_value(json_array_get(people, 0));
    return dr_set_has(newcomers, &position, sizeof position);
}

/* Whether the map now wants more of the row than the earlier masks, or leads further from it. */
static bool is_unfinished(const struct subject_site *site, const json_t *masks)
{
    if (site->action == DR_SUBJECT_DELETE || site->has_links || site->wanted.count > 0) {
        return true;
    }
    DR_JSON_MEMBERS (name, ignored, site->action == DR_SUBJECT_MASK ? site->place->mask : nullptr) {
        if (json_object_get(masks, subject_column_of(site->table, name)->name) == nullptr) {
            return true;
        }
    }
    return false;
}

static void note_lost(struct subject_table *table, const struct masked_match *m,
                      const json_t *masks)
{
    table->has_lost_masked |= m->site != nullptr && is_unfinished(m->site, masks);
}

/* The row's key as a new tuple. NULL if it has none, or if that was masked too. */
static json_t *make_key(struct subject_search *s, const struct dr_sql_table *t, const json_t *old,
                        const json_t *masks)
{
    DR_AUTO(json) json_t *key = json_array();
    for (uint32_t i = 0; i < t->key.count; i++) {
        const char *name = t->column[t->key.at[i]].name;
        if (json_object_get(masks, name) != nullptr) {
            return nullptr;
        }
        (void)json_array_append(key, json_object_get(old, name));
    }
    return join_key(s, t, old)[0] != '\0' ? json_incref(key) : nullptr;
}

json_t *subject_masked_keys(struct subject_search *s, const struct dr_sql_table *t,
                            struct masked_match *m)
{
    struct subject_table *table = &s->table[subject_table_index(s, t)];
    json_t *keys = json_array();
    if (table->masked.ids.count == 0) {
        return keys;
    }
    join_tuples(m);
    DR_AUTO(set) struct dr_set newcomers = list_newcomers(s, m);
    DR_JSON_EACH (entry, table->masked.rows) {
        const json_t *old = json_object_get(entry, "old");
        const json_t *masks = json_object_get(entry, "masks");
        if (!is_hidden(t, m, masks) || !matches(s, m, old) ||
            is_of_newcomer(s, m, old, &newcomers)) {
            continue;
        }
        json_t *key = make_key(s, t, old, masks);
        if (key != nullptr) {
            subject_push(s, keys, key);
        } else {
            note_lost(table, m, masks);
        }
    }
    return keys;
}

/* ---- live rows ---- */

/* False if the application has written another value since. Tokens and templates are not compared.
 */
static bool still_has_mask(const json_t *mask, const json_t *value)
{
    if (json_is_null(value)) {
        return true;
    }
    if (json_is_null(mask) || dr_is_same_text(json_string_value(mask), "null")) {
        return false;
    }
    const json_t *constant = json_object_get(mask, "text");
    return constant == nullptr || json_equal(constant, value);
}

/* JSON that was parsed is not compared, nor what changes with any update. */
static bool has_same_other_values(const struct dr_sql_table *t, const json_t *entry,
                                  const json_t *row)
{
    const json_t *masks = json_object_get(entry, "masks");
    DR_JSON_MEMBERS (name, old, json_object_get(entry, "old")) {
        const struct dr_sql_column *c = dr_sql_table_column(t, name);
        const bool is_compared = json_object_get(masks, name) == nullptr && !c->is_generated &&
                                 !c->is_stamped && c->logical != DR_LOGICAL_JSON && !is_array(t, c);
        if (is_compared && !json_equal(old, json_object_get(row, name))) {
            return false;
        }
    }
    return true;
}

bool subject_masked_restore(struct subject_search *s, const struct dr_sql_table *t,
                            const struct masked_match *m, json_t *row)
{
    struct subject_table *table = &s->table[subject_table_index(s, t)];
    const json_t *entry = find_entry(table, join_key(s, t, row));
    const json_t *masks = json_object_get(entry, "masks");
    if (entry == nullptr) { /* the server has taken another spelling for the key */
        return false;
    }
    DR_JSON_MEMBERS (name, mask, masks) {
        if (still_has_mask(mask, json_object_get(row, name))) {
            (void)json_object_set(row, name, json_object_get(json_object_get(entry, "old"), name));
        }
    }
    if (!matches(s, m, row)) {
        return false;
    }
    const bool is_key_final = t->key.count == 1 && !subject_key_may_recur(t);
    if (is_key_final || has_same_other_values(t, entry, row)) {
        return true;
    }
    note_lost(table, m, masks);
    return false;
}

void subject_earlier_rows_report(struct subject_search *s)
{
    for (size_t i = 0; subject_has_earlier(s) && i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        struct subject_table *table =
            site->table != nullptr ? &s->table[subject_table_index(s, site->table)] : nullptr;
        if (table != nullptr && table->has_lost_masked) {
            table->has_lost_masked = false;
            subject_record_unsearched(
                s, site, site->table->listed_name,
                "rows that an earlier erasure has masked have no key, or have "
                "changed since; roll that erasure back, and erase again");
        }
    }
}
