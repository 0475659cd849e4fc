/* SPDX-License-Identifier: Apache-2.0 */
/* Implements store/sqlfile.h on a node of its own. */
#include "store/sqlfile.h"

#include "store/sqlite/sqlite_private.h"

struct dr_sqlfile {
    struct sq_node *node;
};

void dr_sqlfile_close(struct dr_sqlfile *file)
{
    if (file != NULL && file->node != NULL) {
        sq_node_destroy(file->node);
    }
    dr_free(file);
}

enum dr_code dr_sqlfile_open(const char *path, struct dr_sqlfile **out, struct dr_err *err)
{
    struct dr_sqlfile *file = dr_calloc(1, sizeof *file);
    *out = NULL;
    if (file == NULL) {
        return dr_fail_nomem(err);
    }
    file->node = sq_node_create("main", path);
    enum dr_code rc = file->node == NULL ? dr_fail_nomem(err) : sq_node_connect(file->node, err);
    if (rc != DR_OK) {
        dr_sqlfile_close(file);
        return rc;
    }
    *out = file;
    return DR_OK;
}

static enum dr_code read_rows(struct sq_node *n, sqlite3_stmt *st, dr_sqldb_row_fn row, void *arg,
                              struct dr_err *err)
{
    int count = sqlite3_column_count(st);
    struct dr_value *value = dr_calloc((size_t)count + 1, sizeof *value);
    enum dr_code rc = value == NULL ? dr_fail_nomem(err) : DR_OK;
    for (bool has_row = true; rc == DR_OK && has_row;) {
        rc = dr_sql_step(&n->sql, st, &has_row, err);
        for (int i = 0; rc == DR_OK && has_row && i < count; i++) {
            rc = sq_column_value(n, st, i, &value[i], err);
        }
        if (rc == DR_OK && has_row && row != NULL) {
            rc = row(arg, value, (uint32_t)count, err);
        }
    }
    dr_free(value);
    return rc;
}

enum dr_code dr_sqlfile_run(struct dr_sqlfile *file, const char *sql, const struct dr_value *param,
                            uint32_t param_count, dr_sqldb_row_fn row, void *arg,
                            uint64_t *affected_out, struct dr_err *err)
{
    struct sq_node *n = file->node;
    sqlite3_stmt *st = NULL;
    enum dr_code rc = dr_sql_prepare(&n->sql, sql, &st, err);
    for (uint32_t i = 0; rc == DR_OK && i < param_count; i++) {
        rc = sq_bind(n, st, (int)i + 1, &param[i], err);
    }
    if (rc == DR_OK) {
        rc = read_rows(n, st, row, arg, err);
    }
    *affected_out = rc == DR_OK ? (uint64_t)sqlite3_changes(n->sql.db) : 0;
    (void)sqlite3_finalize(st);
    return rc;
}

void dr_sqlfile_rollback(struct dr_sqlfile *file)
{
    dr_sql_rollback(&file->node->sql);
}
