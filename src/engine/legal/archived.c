/* SPDX-License-Identifier: Apache-2.0 */
/* Tries legal holds on archived items; see archived.h. */
#include "engine/legal/archived.h"

#include "engine/legal/legal_private.h"
#include "engine/operation/stored.h"

void dr_legal_inquiry_fini(struct dr_legal_inquiry *n)
{
    dr_sql_table_destroy(n->table);
    dr_arena_destroy(n->arena);
    if (n->db != nullptr) {
        dr_sqldb_close(n->db);
    }
    dr_store_close(n->store);
}

static enum dr_code read_table(struct dr_legal_inquiry *n, const struct dr_archived_table *archived,
                               struct dr_err *err)
{
    if (n->db == nullptr) {
        DR_TRY(dr_sqldb_open_any(n->op->store_url, &n->db, err));
        n->arena = dr_arena_create(DR_ERR_BYTES);
    }
    dr_sql_table_destroy(n->table);
    dr_arena_reset(n->arena);
    n->table = nullptr;
    n->archived = archived;
    DR_TRY(dr_sql_table_read(n->db, archived->shape.schema, archived->shape.table,
                             DR_SQL_FOR_GUARDS, &n->table, err));
    return dr_sql_legal_read(n->db, dr_store_legal_holds(n->store), n->table, n->arena, &n->legal,
                             err);
}

enum dr_code dr_legal_inquire(struct dr_legal_inquiry *n, const struct dr_archived_row *row,
                              bool *is_held_out, struct dr_err *err)
{
    const struct dr_archived_table *archived = row->table;
    if (archived->kind == DR_ARCHIVED_DOCUMENT || archived->kind == DR_ARCHIVED_JSON) {
        *is_held_out = true;
        return DR_OK;
    }
    if (n->store == nullptr) {
        DR_TRY(dr_store_open(n->op->store_url, &n->store, err));
        DR_TRY(dr_legal_hold_apply_for(n->queue, n->op->store_url, true, n->store, err));
    }
    if (archived->kind != DR_ARCHIVED_SQL_ROW) { /* its first column is its name */
        *is_held_out = dr_legal_has_key(dr_store_legal_holds(n->store), nullptr, row->value[0].data,
                                        row->value[0].len);
        return DR_OK;
    }
    if (n->archived != archived) {
        DR_TRY(read_table(n, archived, err));
    }
    return dr_sql_legal_holds_row(n->db, &n->legal, n->table, &archived->shape, row->value,
                                  is_held_out, err);
}

static enum dr_code find_held(struct dr_legal_inquiry *n, struct dr_rows *rows, bool *is_held_out,
                              struct dr_err *err)
{
    const struct dr_archived_row *row = nullptr;
    DR_TRY(dr_rows_next(rows, &row, err));
    while (row != nullptr && !*is_held_out) {
        DR_TRY(dr_legal_inquire(n, row, is_held_out, err));
        DR_TRY(dr_rows_next(rows, &row, err));
    }
    return DR_OK;
}

bool legal_is_archive_free(struct dr_queue *q, const struct dr_op *op)
{
    DR_AUTO(legal_inquiry) struct dr_legal_inquiry n = {.queue = q, .op = op};
    struct dr_err ignored = {};
    struct dr_rows *rows = nullptr;
    bool is_held = false;
    const bool is_read = dr_archive_view_open_whole(q, op, &rows, &ignored) == DR_OK &&
                         find_held(&n, rows, &is_held, &ignored) == DR_OK;
    dr_rows_close(rows);
    return is_read && !is_held;
}
