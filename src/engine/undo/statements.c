/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the archives of a file's updates. Runs on the step's thread. */
#include "engine/undo/statements.h"

#include "archive/keys/keys.h"
#include "archive/rows/rows.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "sql/rows/versions.h"

struct reading {
    struct dr_queue *queue;
    struct dr_sql_versions *versions;
};

static enum dr_code add_rows(struct dr_sql_versions *v, int64_t statement, struct dr_rows *rows,
                             struct dr_err *err)
{
    for (;;) {
        const struct dr_archived_row *row = nullptr;
        DR_TRY(dr_rows_next(rows, &row, err));
        if (row == nullptr) {
            return DR_OK;
        }
        DR_TRY(dr_sql_versions_add(v, statement, &row->table->shape, row->value, err));
    }
}

/* A lost or damaged archive is reported by its own undo, and must not block the others. */
static enum dr_code read_statement(void *arg, const struct dr_op *op, struct dr_err *err)
{
    const struct reading *r = arg;
    struct dr_rows *rows = nullptr;
    if (!dr_kinds_is_update(op->kind) || op->is_irreversible || op->is_archive_expired ||
        op->started_at == 0) {
        return DR_OK;
    }
    enum dr_code rc = dr_archive_view_open_whole(r->queue, op, &rows, err);
    if (rc == DR_OK) {
        rc = add_rows(r->versions, op->id, rows, err);
    }
    dr_rows_close(rows);
    if (rc == DR_NOT_FOUND || rc == DR_CORRUPT || rc == DR_REFUSED) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

enum dr_code dr_statements_read(struct dr_queue *q, struct dr_sql_versions *v, struct dr_err *err)
{
    const enum dr_code rc =
        dr_each_child(q, v->file_id, read_statement, &(struct reading){q, v}, err);
    v->is_read = true;
    v->is_wanted = false;
    if (rc != DR_OK) {
        dr_sql_versions_fini(v);
        dr_wrap(err, "compare the statements of the file");
    }
    return rc;
}

enum dr_code dr_statements_aim(struct dr_queue *q, struct dr_undo *u, struct dr_err *err)
{
    struct dr_sql_versions *v = u->restore.versions;
    struct dr_op own;
    DR_TRY(dr_queue_op(q, u->op_id, &own, err));
    const int64_t file_id = dr_uid_is_private(own.uid) ? 0 : own.parent_id;
    if (v->file_id != file_id) {
        dr_sql_versions_fini(v);
    }
    v->file_id = file_id;
    v->statement = own.id;
    v->is_repeat = u->restore.is_repeat;
    v->is_dry_run = u->restore.mode == DR_RESTORE_DRY_RUN;
    const bool is_needed = file_id != 0 && (v->is_repeat || v->is_dry_run);
    return is_needed && !v->is_read ? dr_statements_read(q, v, err) : DR_OK;
}
