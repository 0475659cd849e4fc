/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the forms of an archive into tables, and names, orders and finds those. Runs on the
 * reader's thread. */
#include "archive/rows/rows_private.h"

#include <assert.h>
#include <string.h>
#include <strings.h>

#include "base/array.h"

constexpr size_t LISTED_BYTES_MAX = 400;

/* ---- learning ---- */

struct rows_form *rows_tables_form(struct rows_tables *t, uint64_t hash, const char *collection)
{
    for (size_t i = 0; i < t->form_count; i++) {
        const size_t at = (t->last_found + i) % t->form_count;
        struct rows_form *form = t->form[at];
        if (form->hash == hash &&
            (form->decoder == nullptr || strcmp(form->collection, collection) == 0)) {
            t->last_found = at;
            return form;
        }
    }
    return nullptr;
}

struct copier {
    struct dr_arena *arena;
};

static void *copy_bytes(struct copier *c, const void *data, size_t bytes)
{
    return dr_arena_memdup(c->arena, bytes == 0 ? "" : data, bytes);
}

static const char *copy_text(struct copier *c, const char *text)
{
    return text == nullptr ? nullptr : copy_bytes(c, text, strlen(text) + 1);
}

static struct rows_form *copy_form(struct dr_arena *a, const struct rows_form *from,
                                   const char *collection)
{
    struct copier c = {.arena = a};
    struct rows_form *form = copy_bytes(&c, from, sizeof *from);
    struct dr_sql_shape *shape = &form->archived.shape;
    form->collection = copy_text(&c, collection);
    form->archived.engine = copy_text(&c, from->archived.engine);
    shape->schema = copy_text(&c, shape->schema);
    shape->table = copy_text(&c, shape->table);
    shape->key.at = copy_bytes(&c, shape->key.at, shape->key.count * sizeof *shape->key.at);
    shape->column = copy_bytes(&c, shape->column, shape->column_count * sizeof *shape->column);
    for (uint32_t i = 0; i < shape->column_count; i++) {
        shape->column[i].name = copy_text(&c, shape->column[i].name);
        shape->column[i].type = copy_text(&c, shape->column[i].type);
        shape->column[i].domain_base = copy_text(&c, shape->column[i].domain_base);
        shape->column[i].charset = copy_text(&c, shape->column[i].charset);
        shape->column[i].after = copy_text(&c, shape->column[i].after);
    }
    if (form->decoder == nullptr) {
        rows_form_complete(form, a);
    }
    return form;
}

static bool is_named(const struct rows_table *table, const char *schema, const char *name)
{
    const struct dr_sql_shape *shape = &table->form[0]->archived.shape;
    return strcmp(shape->table, name) == 0 && strcmp(shape->schema, schema) == 0;
}

/* In one table with an update, the columns that another has set would seem to have been NULL. */
static void join_table(struct rows_tables *t, struct rows_form *form)
{
    const struct dr_sql_shape *shape = &form->archived.shape;
    for (size_t i = 0; form->table == nullptr && i < t->count; i++) {
        const struct rows_form *other = t->at[i]->form[0];
        const bool stays_apart =
            t->has_parts && (form->archived.is_changed || other->archived.is_changed);
        if (is_named(t->at[i], shape->schema, shape->table) && other->decoder == form->decoder &&
            !stays_apart) {
            form->table = t->at[i];
        }
    }
    if (form->table == nullptr) {
        form->table = dr_arena_memdup(t->arena, &(struct rows_table){}, sizeof *form->table);
        DR_ARRAY_GROW_IN(t->arena, t->at, t->count, t->room);
        t->at[t->count++] = form->table;
    }
    struct rows_table *table = form->table;
    DR_ARRAY_GROW_IN(t->arena, table->form, table->form_count, table->form_room);
    DR_ARRAY_GROW_IN(t->arena, t->form, t->form_count, t->form_room);
    table->form[table->form_count++] = form;
    t->form[t->form_count++] = form;
}

/* Keeps the links whose child is this table. */
static void add_links(struct rows_tables *t, struct rows_table *table, const json_t *links)
{
    struct copier c = {.arena = t->arena};
    for (size_t i = 0; i < json_array_size(links); i++) {
        const json_t *child = json_object_get(json_array_get(links, i), "child");
        const json_t *parent = json_object_get(json_array_get(links, i), "parent");
        if (!is_named(table, dr_json_get_string(child, "schema"),
                      dr_json_get_string(child, "table"))) {
            continue;
        }
        DR_ARRAY_GROW_IN(t->arena, table->parent, table->parent_count, table->parent_room);
        table->parent[table->parent_count++] =
            (struct rows_parent){copy_text(&c, dr_json_get_string(parent, "schema")),
                                 copy_text(&c, dr_json_get_string(parent, "table"))};
    }
}

void rows_tables_learn(struct rows_tables *t, const struct rows_contents *c, const char *collection)
{
    t->arena = t->arena != nullptr ? t->arena : dr_arena_create(ROWS_ARENA_BYTES);
    for (size_t i = 0; i < c->run_count; i++) {
        const struct rows_form *found = c->run[i].form;
        if (found == nullptr || rows_tables_form(t, found->hash, collection) != nullptr) {
            continue;
        }
        struct rows_form *form = copy_form(t->arena, found, collection);
        form->archived.is_changed = json_object_get(c->schema, "mask") != nullptr;
        join_table(t, form);
        add_links(t, form->table, json_object_get(c->schema, "links"));
        form->table->is_in_family = c->is_family;
    }
}

/* ---- names and order ---- */

static bool has_name(const struct dr_sql_shape *shape, const char *name,
                     int (*compare)(const char *, const char *, size_t))
{
    const size_t bytes = strlen(shape->schema);
    return compare(name, shape->table, SIZE_MAX / 2) == 0 ||
           (compare(name, shape->schema, bytes) == 0 && name[bytes] == '.' &&
            compare(name + bytes + 1, shape->table, SIZE_MAX / 2) == 0);
}

void rows_table_note_part(struct rows_table *table, const struct rows_part *part)
{
    if (part->shown.title == nullptr || table->last_part == part) {
        return;
    }
    table->first_part = table->last_part == nullptr ? part->shown.title : table->first_part;
    table->last_part = part;
    table->part_count++;
    table->is_root_of_part |=
        has_name(&table->form[0]->archived.shape, part->shown.root, strncasecmp);
}

bool dr_rows_are_namesakes(const struct dr_archived_table *a, const struct dr_archived_table *b)
{
    return strcmp(a->shape.table, b->shape.table) == 0 &&
           strcmp(a->shape.schema, b->shape.schema) == 0;
}

/* "users-line-3", which also serves as the name of a file. */
static const char *name_with_part(struct dr_arena *a, const struct dr_archived_table *table)
{
    char *name = dr_arena_printf(a, "%s-%s", table->shown, table->first_part);
    for (char *c = name + strlen(table->shown); *c != '\0'; c++) {
        *c = *c == ' ' ? '-' : *c;
    }
    return name;
}

static void name_tables(struct rows_tables *t)
{
    for (size_t i = 0; i < t->count; i++) {
        struct dr_archived_table *table = &t->at[i]->shown;
        bool is_unique = true;
        bool has_namesake = false;
        for (size_t k = 0; k < t->count; k++) {
            const struct dr_archived_table *other = &t->at[k]->shown;
            if (k != i && table->first_part != nullptr && dr_rows_are_namesakes(table, other)) {
                has_namesake = true;
            } else if (k != i && has_name(&other->shape, table->shape.table, strncmp)) {
                is_unique = false;
            }
        }
        table->shown =
            is_unique || table->shape.schema[0] == '\0'
                ? table->shape.table
                : dr_arena_printf(t->arena, "%s.%s", table->shape.schema, table->shape.table);
        if (has_namesake) {
            table->shown = name_with_part(t->arena, table);
        }
    }
}

/* Whether a parent of the table is among those from `from` on. */
static bool has_parent(const struct rows_tables *t, const struct rows_table *table, size_t from)
{
    for (size_t i = 0; i < table->parent_count; i++) {
        for (size_t k = from; k < t->count; k++) {
            if (t->at[k] != table &&
                is_named(t->at[k], table->parent[i].schema, table->parent[i].table)) {
                return true;
            }
        }
    }
    return false;
}

/* Children are deleted first, so without links the order of the frames is reversed. */
static void order_family(struct rows_tables *t, size_t from)
{
    for (size_t placed = from; placed < t->count; placed++) {
        size_t best = t->count - 1;
        int best_rank = -1;
        for (size_t i = t->count; i-- > placed && best_rank < 2;) {
            const int rank = t->at[i]->shown.is_root ? 2
                             : best_rank < 1         ? !has_parent(t, t->at[i], placed)
                                                     : 0;
            best = rank > best_rank ? i : best;
            best_rank = rank > best_rank ? rank : best_rank;
        }
        struct rows_table *next = t->at[best];
        memmove(&t->at[placed + 1], &t->at[placed], (best - placed) * sizeof(struct rows_table *));
        t->at[placed] = next;
    }
}

/* Updates keep their order. The deleted rows follow, in one in which they can be inserted. */
static void order_parts(struct rows_tables *t)
{
    size_t updates = 0;
    for (size_t i = 0; i < t->count; i++) {
        struct rows_table *table = t->at[i];
        table->shown.is_root = false;
        if (table->shown.is_changed) {
            memmove(&t->at[updates + 1], &t->at[updates],
                    (i - updates) * sizeof(struct rows_table *));
            t->at[updates++] = table;
        }
    }
    order_family(t, updates);
    for (size_t i = 0; i < t->count; i++) {
        struct rows_table *table = t->at[i];
        table->shown.is_root = table->is_root_of_part || !table->is_in_family;
        table->shown.first_part = table->first_part;
        table->shown.part_count = table->part_count;
    }
}

/* Where two schemas have a table of the job's name, the root is the one that was deleted last. */
static void find_root(struct rows_tables *t, const char *root)
{
    int (*const compares[])(const char *, const char *, size_t) = {strncmp, strncasecmp};
    for (size_t k = 0; k < 2; k++) {
        for (size_t i = t->count; i-- > 0;) {
            if (has_name(&t->at[i]->shown.shape, root, compares[k])) {
                t->at[i]->shown.is_root = true;
                return;
            }
        }
    }
}

const char *dr_rows_action(const struct dr_archived_table *table)
{
    if (table->is_update) {
        return "updated";
    }
    return table->is_changed ? "masked" : "deleted";
}

bool dr_rows_is_attached(const struct dr_archived_table *table)
{
    return table->kind == DR_ARCHIVED_DOCUMENT && dr_glob_match("?*.chunks", table->shape.table);
}

static struct rows_table *find_attached(const struct rows_tables *t,
                                        const struct dr_archived_table *files)
{
    const char *name = files->shape.table;
    for (size_t i = 0; i < t->count && dr_glob_match("?*.files", name); i++) {
        const struct dr_archived_table *other = &t->at[i]->shown;
        const size_t stem = strlen(name) - strlen("files");
        if (dr_rows_is_attached(other) && strncmp(other->shape.table, name, stem) == 0 &&
            strcmp(other->shape.table + stem, "chunks") == 0) {
            return t->at[i];
        }
    }
    return nullptr;
}

const struct dr_archived_table *dr_rows_find_attached(const struct dr_rows *r,
                                                      const struct dr_archived_table *table)
{
    const struct rows_table *found = table == nullptr ? nullptr : find_attached(&r->tables, table);
    return found == nullptr ? nullptr : &found->shown;
}

void rows_tables_finish(struct rows_tables *t, const char *root)
{
    bool is_family = false;
    for (size_t i = 0; i < t->count; i++) {
        struct rows_table *table = t->at[i];
        rows_table_merge(table, t->arena);
        const uint32_t columns = table->shown.shape.column_count;
        t->columns_max = columns > t->columns_max ? columns : t->columns_max;
        table->shown.is_root = !table->is_in_family;
        is_family = is_family || table->is_in_family;
    }
    for (size_t i = 0; i < t->count; i++) {
        struct rows_table *chunks = find_attached(t, &t->at[i]->shown);
        if (chunks != nullptr) {
            chunks->shown.is_root = false;
        }
    }
    if (t->has_parts) {
        order_parts(t);
    } else if (is_family) {
        find_root(t, root);
        order_family(t, 0);
        t->at[0]->shown.is_root |= root[0] == '\0';
    }
    name_tables(t);
}

/* ---- finding ---- */

uint32_t dr_rows_table_count(const struct dr_rows *r)
{
    return (uint32_t)r->tables.count;
}

const struct dr_archived_table *dr_rows_table_at(const struct dr_rows *r, uint32_t i)
{
    assert(i < r->tables.count);
    return &r->tables.at[i]->shown;
}

void rows_list_name(struct dr_str *list, const char *name)
{
    if (list->len < LISTED_BYTES_MAX) {
        dr_str_addf(list, "%s%.100s", list->len > 0 ? ", " : "", name);
    } else if (strcmp(list->data + list->len - 3, "...") != 0) {
        dr_str_add(list, ", ...");
    }
}

enum dr_code rows_refuse(struct dr_err *err, enum dr_code code)
{
    for (char *c = err == nullptr ? nullptr : err->msg; c != nullptr && *c != '\0'; c++) {
        *c = (unsigned char)*c < ' ' || *c == 0x7f ? '?' : *c;
    }
    return code;
}

static size_t count_named(const struct rows_tables *t, const char *name,
                          int (*compare)(const char *, const char *, size_t), struct dr_str *list,
                          const struct dr_archived_table **out)
{
    size_t count = 0;
    for (size_t i = 0; i < t->count; i++) {
        if (has_name(&t->at[i]->shown.shape, name, compare)) {
            *out = &t->at[i]->shown;
            rows_list_name(list, (*out)->shown);
            count++;
        }
    }
    return count;
}

enum dr_code dr_rows_find_table(const struct dr_rows *r, const char *name,
                                const struct dr_archived_table **out, struct dr_err *err)
{
    const struct rows_tables *t = &r->tables;
    DR_AUTO(str) struct dr_str list = {};
    enum dr_code rc = DR_OK;
    for (size_t i = 0; i < t->count; i++) {
        if (strcmp(t->at[i]->shown.shown, name) == 0) {
            *out = &t->at[i]->shown;
            return DR_OK;
        }
    }
    size_t count = count_named(t, name, strncmp, &list, out);
    count = count > 0 ? count : count_named(t, name, strncasecmp, &list, out);
    for (size_t i = 0; count == 0 && i < t->count; i++) {
        rows_list_name(&list, t->at[i]->shown.shown);
    }
    if (count == 0) {
        rc = dr_fail(err, DR_NOT_FOUND, "the archive has no table \"%.200s\"; it has %s", name,
                     t->count == 0 ? "no rows" : dr_str_text(&list));
    } else if (count > 1) {
        rc = dr_fail(err, DR_INPUT, "\"%.200s\" may mean several tables; name one of %s", name,
                     dr_str_text(&list));
    }
    if (rc != DR_OK) {
        *out = nullptr;
    }
    return rc == DR_OK ? rc : rows_refuse(err, rc);
}

enum dr_code dr_rows_choose_table(const struct dr_rows *r, const char *name,
                                  struct dr_rows_query *query, struct dr_err *err)
{
    const enum dr_code rc = dr_rows_find_table(r, name, &query->table, err);
    if (rc != DR_INPUT || !r->tables.has_parts) {
        return rc;
    }
    const struct dr_archived_table *first = nullptr;
    for (size_t i = 0; i < r->tables.count; i++) {
        const struct dr_archived_table *table = &r->tables.at[i]->shown;
        if (!has_name(&table->shape, name, strncasecmp)) {
            continue;
        }
        first = first != nullptr ? first : table;
        if (!dr_rows_are_namesakes(first, table)) {
            return rc;
        }
    }
    dr_err_clear(err);
    query->table = first;
    query->with_namesakes = true;
    return DR_OK;
}

bool dr_rows_is_selected(const struct dr_archived_table *table)
{
    return ((const struct rows_table *)table)->form[0]->match != nullptr;
}
