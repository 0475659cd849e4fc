/* SPDX-License-Identifier: Apache-2.0 */
/* Implements sql/rows/versions.h, and answers the loader's questions from it. */
#include "sql/rows/versions.h"

#include <string.h>
#include <xxhash.h>

#include "base/backoff.h"
#include "sql/rows/rows_private.h"

enum record_kind { RECORD_ARCHIVED, RECORD_UPDATED, RECORD_INSERTED };

struct cell {
    uint64_t column, value; /* hashes */
};

struct record {
    uint64_t subject; /* the hash of a row's key, or of a unique value that an undo gives up */
    int64_t statement;
    enum record_kind kind;
    const struct cell *cell;
    size_t cell_count;
    const char *hold;
};

struct sql_cells {
    const struct sql_cells *next;
    size_t count;
    struct cell at[];
};

/* ---- hashes ---- */

static uint64_t hash_text(uint64_t seed, const char *text)
{
    return XXH3_64bits_withSeed(text, strlen(text), seed);
}

static uint64_t hash_value(uint64_t seed, const struct dr_value *v)
{
    seed += v->type;
    if (v->type == DR_V_INT) {
        return XXH3_64bits_withSeed(&v->i, sizeof v->i, seed);
    }
    if (v->type == DR_V_REAL) {
        return XXH3_64bits_withSeed(&v->r, sizeof v->r, seed);
    }
    return XXH3_64bits_withSeed(v->data, dr_value_has_bytes(v) ? v->len : 0, seed);
}

static uint64_t hash_table(const struct dr_sql_versions *v, const struct dr_sql_shape *shape)
{
    return hash_text(hash_text(v->seed, shape->schema), shape->table);
}

static uint64_t hash_key(const struct dr_sql_versions *v, const struct dr_sql_shape *shape,
                         const struct dr_value *value)
{
    uint64_t hash = hash_table(v, shape);
    for (uint32_t k = 0; k < shape->key.count; k++) {
        hash = hash_value(hash, &value[shape->key.at[k]]);
    }
    return hash;
}

static struct cell hash_cell(const struct dr_sql_versions *v, const char *column,
                             const struct dr_value *value)
{
    const uint64_t name = hash_text(v->seed, column);
    return (struct cell){name, hash_value(name, value)};
}

static uint64_t hash_unique(const struct dr_sql_versions *v, const struct sql_target *t,
                            uint32_t pair, const struct dr_value *value)
{
    return hash_value(hash_text(hash_table(v, t->part->shape), t->pair[pair].from->name), value);
}

/* ---- the temporary file ---- */

void dr_sql_versions_fini(struct dr_sql_versions *v)
{
    (void)sqlite3_finalize(v->insert);
    (void)sqlite3_finalize(v->select);
    dr_sqlite_close(&v->db);
    *v = (struct dr_sql_versions){};
}

/* Without a name, SQLite makes a file only when its cache is full, and unlinks it at once. */
static enum dr_code open_file(struct dr_sql_versions *v, struct dr_err *err)
{
    static const char create[] = "PRAGMA journal_mode = OFF; PRAGMA cache_size = -512;"
                                 " CREATE TABLE records (subject, statement, kind, cells, hold,"
                                 " PRIMARY KEY (subject, statement, kind)) WITHOUT ROWID; BEGIN";
    static const char insert[] = "INSERT OR REPLACE INTO records VALUES (?, ?, ?, ?, ?)";
    static const char select[] = "SELECT statement, kind, cells, hold FROM records"
                                 " WHERE subject = ? ORDER BY statement DESC";
    v->seed = dr_random();
    DR_TRY(dr_sqlite_open(&v->db, "", 0, 0, err));
    DR_TRY(dr_sqlite_exec(&v->db, create, err));
    DR_TRY(dr_sqlite_prepare(&v->db, insert, &v->insert, err));
    return dr_sqlite_prepare(&v->db, select, &v->select, err);
}

static enum dr_code save(struct dr_sql_versions *v, const struct record *record, struct dr_err *err)
{
    (void)sqlite3_bind_int64(v->insert, 1, (int64_t)record->subject);
    (void)sqlite3_bind_int64(v->insert, 2, record->statement);
    (void)sqlite3_bind_int(v->insert, 3, (int)record->kind);
    (void)sqlite3_bind_blob64(v->insert, 4, record->cell, record->cell_count * sizeof(struct cell),
                              SQLITE_STATIC);
    (void)sqlite3_bind_text(v->insert, 5, record->hold, -1, SQLITE_STATIC);
    return dr_sqlite_run(&v->db, v->insert, err);
}

enum dr_code dr_sql_versions_add(struct dr_sql_versions *v, int64_t statement,
                                 const struct dr_sql_shape *shape, const struct dr_value *value,
                                 struct dr_err *err)
{
    DR_TRY(v->select == nullptr ? open_file(v, err) : DR_OK);
    DR_AUTO(free) struct cell *cell = dr_calloc(shape->column_count, sizeof *cell);
    struct record record = {hash_key(v, shape, value), statement, RECORD_ARCHIVED, .cell = cell};
    for (uint32_t i = 0; i < shape->column_count; i++) {
        if (shape->column[i].after == nullptr) {
            cell[record.cell_count++] = hash_cell(v, shape->column[i].name, &value[i]);
        }
    }
    return save(v, &record, err);
}

/* ---- asking ---- */

/* NULL unless something is known. */
static struct dr_sql_versions *versions_of(const struct sql_run *r)
{
    struct dr_sql_versions *v = r->load->restore == nullptr ? nullptr : r->load->restore->versions;
    return v != nullptr && v->is_read && v->select != nullptr ? v : nullptr;
}

static const struct sql_cells *prepend_cells(struct sql_run *r, sqlite3_stmt *select,
                                             const struct sql_cells *list)
{
    const void *data = sqlite3_column_blob(select, 2);
    const size_t bytes = (size_t)sqlite3_column_bytes(select, 2);
    struct sql_cells *cells = dr_arena_alloc(r->x.arena, sizeof *cells + bytes);
    cells->next = list;
    cells->count = bytes / sizeof(struct cell);
    if (bytes > 0) {
        memcpy(cells->at, data, bytes);
    }
    return cells;
}

static void take_record(struct sql_run *r, const struct dr_sql_versions *v, struct sql_history *out)
{
    const int64_t statement = sqlite3_column_int64(v->select, 0);
    const enum record_kind kind = (enum record_kind)sqlite3_column_int(v->select, 1);
    if (kind == RECORD_ARCHIVED && statement < v->statement) {
        out->earlier = prepend_cells(r, v->select, out->earlier);
    } else if (kind == RECORD_ARCHIVED) {
        out->is_updated_later |= statement > v->statement;
    } else if (statement > v->statement) {
        out->tried = prepend_cells(r, v->select, out->tried);
        out->is_inserted |= kind == RECORD_INSERTED;
        if (sqlite3_column_type(v->select, 3) != SQLITE_NULL) {
            out->hold = dr_arena_strdup(r->x.arena, dr_sqlite_text(v->select, 3));
        }
    }
}

static void look_up(struct sql_run *r, struct dr_sql_versions *v, uint64_t subject,
                    struct sql_history *out)
{
    bool has_row = true;
    (void)sqlite3_bind_int64(v->select, 1, (int64_t)subject);
    while (sql_rows_ok(r) && has_row) {
        r->x.rc = dr_sqlite_step(&v->db, v->select, &has_row, &r->err);
        if (sql_rows_ok(r) && has_row) {
            take_record(r, v, out);
        }
    }
    (void)sqlite3_reset(v->select);
}

const struct sql_history *sql_rows_history(struct sql_run *r, struct sql_item *item)
{
    static const struct sql_history none;
    struct dr_sql_versions *v = versions_of(r);
    const struct dr_sql_shape *shape = item->target->part->shape;
    if (v == nullptr || shape->key.count == 0 || item->row->value == nullptr) {
        return &none;
    }
    if (item->history == nullptr) {
        struct sql_history *history = dr_arena_memdup(r->x.arena, &none, sizeof none);
        look_up(r, v, hash_key(v, shape, item->row->value), history);
        item->history = history;
    }
    return item->history;
}

bool sql_rows_is_updated_later(struct sql_run *r, struct sql_item *item)
{
    struct dr_sql_versions *v = r->load->restore == nullptr ? nullptr : r->load->restore->versions;
    if (v != nullptr && v->file_id != 0 && !v->is_read && sql_rows_ok(r)) {
        v->is_wanted = true;
        r->x.rc = dr_fail(&r->err, DR_BUSY, "the other statements of the file must be read first");
    }
    return sql_rows_history(r, item)->is_updated_later;
}

bool sql_rows_may_be_further_back(struct sql_run *r, struct sql_item *item)
{
    const struct dr_sql_versions *v = versions_of(r);
    return v != nullptr && v->is_repeat && sql_rows_history(r, item)->earlier != nullptr;
}

bool sql_rows_is_earlier_value(struct sql_run *r, struct sql_item *item, uint32_t pair,
                               const struct dr_value *value)
{
    if (!sql_rows_may_be_further_back(r, item)) {
        return false;
    }
    const struct cell cell = hash_cell(versions_of(r), item->target->pair[pair].from->name, value);
    for (const struct sql_cells *list = item->history->earlier; list != nullptr;
         list = list->next) {
        for (size_t i = 0; i < list->count; i++) {
            if (list->at[i].value == cell.value) {
                return true;
            }
        }
    }
    return false;
}

/* What the undo of the later statements would leave in the column, or NULL. */
static const struct cell *find_tried(struct sql_run *r, struct sql_item *item, uint32_t pair)
{
    for (const struct sql_cells *list = sql_rows_history(r, item)->tried; list != nullptr;
         list = list->next) {
        const uint64_t column =
            hash_text(versions_of(r)->seed, item->target->pair[pair].from->name);
        for (size_t i = 0; i < list->count; i++) {
            if (list->at[i].column == column) {
                return &list->at[i];
            }
        }
    }
    return nullptr;
}

bool sql_rows_has_value(struct sql_run *r, struct sql_item *item, uint32_t pair,
                        const struct dr_value *value, const struct dr_value *now)
{
    const struct cell *tried = find_tried(r, item, pair);
    if (tried != nullptr) {
        return tried->value == hash_value(tried->column, value);
    }
    return sql_rows_is_equal(r, &item->target->pair[pair], value, now);
}

/* ---- a dry run ---- */

bool sql_rows_is_unique(const struct sql_target *t, uint32_t pair)
{
    const struct dr_sql_table *table = t->table;
    for (const struct dr_sql_index *x = table->index; x < table->index + table->index_count; x++) {
        for (uint32_t k = 0; x->is_unique && !x->is_primary && k < x->part_count; k++) {
            const int column = x->part[k].column;
            if (column < 0 || &table->column[column] == t->pair[pair].to) {
                return true;
            }
        }
    }
    return false;
}

bool sql_rows_is_freed(struct sql_run *r, const struct sql_item *item)
{
    struct dr_sql_versions *v = versions_of(r);
    const struct sql_target *t = item->target;
    struct sql_history history = {};
    for (uint32_t i = 0; v != nullptr && v->is_dry_run && i < t->pair_count; i++) {
        if (sql_rows_is_unique(t, i)) {
            look_up(r, v, hash_unique(v, t, i, &item->row->value[i]), &history);
        }
    }
    return history.tried != nullptr;
}

static bool is_replaced(const struct dr_sql_versions *v, const struct sql_target *t,
                        const struct dr_value *const *replaced, uint64_t column)
{
    for (uint32_t i = 0; i < t->pair_count; i++) {
        if (replaced[i] != nullptr && hash_text(v->seed, t->pair[i].from->name) == column) {
            return true;
        }
    }
    return false;
}

bool sql_rows_awaits_other_columns(struct sql_run *r, struct sql_item *item,
                                   const struct dr_value *const *replaced)
{
    for (const struct sql_cells *list = sql_rows_history(r, item)->tried; list != nullptr;
         list = list->next) {
        for (size_t i = 0; i < list->count; i++) {
            if (!is_replaced(versions_of(r), item->target, replaced, list->at[i].column)) {
                return true;
            }
        }
    }
    return false;
}

static void save_in_run(struct sql_run *r, struct dr_sql_versions *v, struct record record)
{
    record.statement = v->statement;
    if (sql_rows_ok(r)) {
        r->x.rc = save(v, &record, &r->err);
    }
}

void sql_rows_note_updated(struct sql_run *r, struct sql_item *item,
                           const struct dr_value *const *replaced)
{
    struct dr_sql_versions *v = versions_of(r);
    const struct sql_target *t = item->target;
    if (v == nullptr || !v->is_dry_run) {
        return;
    }
    DR_AUTO(free) struct cell *cell = dr_calloc(t->pair_count, sizeof *cell);
    struct record record = {hash_key(v, t->part->shape, item->row->value), .kind = RECORD_UPDATED,
                            .cell = cell};
    for (uint32_t i = 0; i < t->pair_count; i++) {
        if (replaced[i] == nullptr) {
            continue;
        }
        cell[record.cell_count++] = hash_cell(v, t->pair[i].from->name, &item->row->value[i]);
        if (replaced[i]->type != DR_V_NULL && sql_rows_is_unique(t, i) &&
            !sql_rows_is_equal(r, &t->pair[i], replaced[i], &item->row->value[i])) {
            save_in_run(r, v,
                        (struct record){hash_unique(v, t, i, replaced[i]), .kind = RECORD_UPDATED});
        }
    }
    if (sql_rows_history(r, item)->earlier != nullptr) {
        save_in_run(r, v, record);
    }
}

/* Copies of the written items that an earlier statement has updated. */
static struct sql_list copy_updated(struct sql_run *r, const struct sql_target *t)
{
    struct sql_list copies = {sql_rows_alloc(r, t->item_count, sizeof(struct sql_item *)), 0};
    for (struct sql_item *item = t->item; sql_rows_ok(r) && item < t->item + t->item_count;
         item++) {
        if ((item->state == SQL_WRITTEN || item->state == SQL_ASSUMED) &&
            sql_rows_history(r, item)->earlier != nullptr) {
            copies.at[copies.count++] = dr_arena_memdup(r->x.arena, item, sizeof *item);
        }
    }
    return copies;
}

void sql_rows_note_inserted(struct sql_run *r, const struct sql_target *t)
{
    struct dr_sql_versions *v = versions_of(r);
    if (v == nullptr || !v->is_dry_run) {
        return;
    }
    const struct sql_list items = copy_updated(r, t);
    struct cell *cell = sql_rows_alloc(r, t->pair_count, sizeof *cell);
    sql_rows_reject_held(r, items); /* only now are they in the table */
    for (size_t n = 0; sql_rows_ok(r) && n < items.count; n++) {
        const struct dr_value *value = items.at[n]->row->value;
        for (uint32_t i = 0; i < t->pair_count; i++) {
            cell[i] = hash_cell(v, t->pair[i].from->name, &value[i]);
        }
        save_in_run(r, v,
                    (struct record){hash_key(v, t->part->shape, value), .kind = RECORD_INSERTED,
                                    cell, t->pair_count, items.at[n]->hold});
    }
}
