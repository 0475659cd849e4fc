/* SPDX-License-Identifier: Apache-2.0 */
/* PostgreSQL's inheritance. One DELETE also removes the rows of the tables that inherit, so those
 * are chosen by the same condition. Each is read with ONLY and archived under its own name. */
#include "jobs/sql_family/model_private.h"

#include <string.h>

void family_heirs_seed(struct family_model *m, const struct family_table *t)
{
    const struct dr_sql_relatives *heirs = &t->described->heirs;
    for (uint32_t i = 0; i < heirs->count; i++) {
        struct family_table *heir = family_table_find(m, heirs->at[i].schema, heirs->at[i].name);
        if (heir != NULL && !heir->is_kept) {
            heir->seed = t->seed;
        }
    }
}

/* A link to or from the table does not reach its heirs. Only a foreign key to it is meant so. */
bool family_heirs_cover(const struct family_table *t, const struct family_table *other)
{
    const struct dr_sql_relatives *heirs = &t->described->heirs;
    bool is_heir = false;
    for (uint32_t i = 0; other != NULL && i < heirs->count; i++) {
        is_heir = is_heir || (strcmp(heirs->at[i].schema, other->schema) == 0 &&
                              strcmp(heirs->at[i].name, other->name) == 0);
    }
    bool is_linked = t->links_up != NULL;
    for (const struct family_link *l = t->links; l != NULL; l = l->next) {
        is_linked = is_linked || (!l->is_declared && !l->is_guard);
    }
    return is_heir && (other->is_kept || (other->seed != NULL && !is_linked));
}
