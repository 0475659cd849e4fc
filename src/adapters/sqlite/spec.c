/* SPDX-License-Identifier: Apache-2.0 */
/* Applies a selection (sql/select/purge_spec.h) to a plain file: the expression, which stands
 * in parentheses in every statement, the key to walk by and its last value at planning. */
#include <string.h>
#include <strings.h>

#include "adapters/sqlite/sqlite_private.h"

enum dr_code sqlite_spec_parse(const char *text, struct dr_arena *a, struct dr_purge_spec *out,
                               struct dr_err *err)
{
    DR_TRY(dr_purge_spec_parse(text, "main", DR_SQL_SQLITE, a, out, err));
    for (uint32_t i = 0; i < out->last.parts; i++) {
        enum dr_value_type type = out->last.part[i].type;
        if (type == DR_V_NULL || type == DR_V_MIN || type == DR_V_MAX || type == DR_V_TAGGED) {
            return dr_fail(err, DR_INPUT, "last_key: values of the key are needed");
        }
    }
    return DR_OK;
}

bool sqlite_is_rowid(const struct sqlite_open_table *t, const struct dr_purge_spec *spec)
{
    return spec->key_count == 1 && !t->is_without_rowid && t->rowid != nullptr &&
           strcasecmp(spec->key[0], "rowid") == 0 && sqlite_column_find(t, spec->key[0]) < 0;
}

/* ---- statements ---- */

void sqlite_add_where(struct dr_sql_script *x, const struct sqlite_walk *w, bool *is_first)
{
    if (w->where != nullptr) {
        dr_str_addf(&x->text, "%s(%s\n)", *is_first ? " WHERE " : " AND ", w->where);
        *is_first = false;
    }
    if (w->table != nullptr) {
        dr_sql_legal_add(&w->table->legal, &x->text, is_first);
    }
}
