/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds (../sql_legal.h). Their condition is a part of a table's description, and of every
 * walk's selection. Runs on the handle's thread. */
#include <string.h>

#include "store/sql/sql_private.h"

static enum dr_code examine(void *impl, json_t *selection, struct dr_legal_count *out,
                            struct dr_err *err)
{
    const struct sa_store *s = impl;
    return dr_sql_legal_examine(s->db, selection, out, err);
}

static void use(void *impl, struct dr_legal_holds *holds)
{
    struct sa_store *s = impl;
    s->holds = holds;
    sa_forget_lists(s);
    for (uint32_t i = 0; i < SA_TABLES_MAX; i++) {
        sa_table_destroy(s->table[i]);
        s->table[i] = NULL;
    }
}

static enum dr_code find(void *impl, const char *database, const char *table, const char **name_out,
                         struct dr_err *err)
{
    const struct sa_store *s = impl;
    return dr_sql_legal_find(s->db, s->holds, database, table, name_out, err);
}

const struct dr_legal_ops sa_legal_ops = {
    .keys = DR_SQL_LEGAL_KEYS, .examine = examine, .use = use, .find = find};

enum dr_code sa_count_held(struct sa_store *s, const struct sa_walk *w, uint64_t *out,
                           struct dr_err *err)
{
    struct sa_query q;
    bool is_first = true;
    int64_t rows = 0;
    *out = 0;
    if (w->table->legal.held == NULL) {
        return DR_OK;
    }
    sa_query_init_in(&q, s, w);
    dr_str_addf(&q.text, "SELECT count(*) FROM %s", w->table->from);
    s->holds->is_inverted = true;
    sa_add_selection(&q, w, &is_first);
    s->holds->is_inverted = false;
    enum dr_code rc = sa_query_number(s, &q, &rows, err);
    sa_query_fini(&q);
    *out = (uint64_t)rows;
    return rc;
}

bool sa_has_subquery(const struct sa_walk *w)
{
    const char *held = w->table->legal.held;
    return (w->spec.where != NULL && strcasestr(w->spec.where, "select") != NULL) ||
           (held != NULL && strcasestr(held, "select") != NULL);
}
