/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds (sql/legal/legal.h). Their condition is a part of a table's description, and of every
 * walk's selection. Runs on the handle's thread. */
#include <string.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "sql/parse/facts.h"

static enum dr_code examine(void *impl, struct dr_legal_hold *hold, struct dr_legal_count *out,
                            struct dr_err *err)
{
    return dr_sql_legal_examine(((struct sql_store *)impl)->db, hold, out, err);
}

static enum dr_code count(void *impl, const struct dr_legal_hold *hold, struct dr_legal_count *out,
                          struct dr_err *err)
{
    return dr_sql_legal_recount(((struct sql_store *)impl)->db, hold, out, err);
}

static void use(void *impl, struct dr_legal_holds *holds)
{
    struct sql_store *s = impl;
    s->holds = holds;
    dr_sqldb_set_watch(s->db, nullptr);
    sql_store_forget_lists(s);
    sql_store_forget_tables(s);
}

static enum dr_code find(void *impl, const char *database, const char *table, const char **name_out,
                         struct dr_err *err)
{
    const struct sql_store *s = impl;
    return dr_sql_legal_find(s->db, s->holds, database, table, name_out, err);
}

static enum dr_code read_marks(void *impl, const char *database, json_t *texts, struct dr_err *err)
{
    return dr_sql_legal_read_marks(((struct sql_store *)impl)->db, texts, err);
}

static enum dr_code write_mark(void *impl, const struct dr_legal_mark *mark, struct dr_err *err)
{
    return dr_sql_legal_write_mark(((struct sql_store *)impl)->db, mark, err);
}

const struct dr_legal_ops sql_store_legal_ops = {.examine = examine,
                                                 .count = count,
                                                 .use = use,
                                                 .find = find,
                                                 .read_marks = read_marks,
                                                 .write_mark = write_mark};

enum dr_code sql_store_guard_legal(struct sql_store *s, const struct sql_store_walk *w,
                                   bool is_mask, struct dr_err *err)
{
    DR_TRY(dr_sql_legal_guard(&w->table->legal, err));
    if (dr_sqldb_in_transaction(s->db)) {
        return DR_OK;
    }
    dr_sqldb_set_watch(s->db, nullptr);
    return dr_sql_legal_watch(s->db, &w->table->legal, w->table->described,
                              is_mask || w->spec.keeps_rows ? DR_SQL_ON_UPDATE : DR_SQL_ON_DELETE,
                              err);
}

enum dr_code sql_store_count_held(struct sql_store *s, const struct sql_store_walk *w,
                                  uint64_t *out, struct dr_err *err)
{
    bool is_first = true;
    *out = 0;
    if (w->table->legal.held == nullptr) {
        return DR_OK;
    }
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(s, w, err);
    dr_str_addf(&q.text, "SELECT count(*) FROM %s", w->table->from);
    s->holds->is_inverted = true;
    sql_store_add_selection(&q, w, &is_first);
    s->holds->is_inverted = false;
    *out = (uint64_t)dr_sql_send_number(&q);
    return q.rc;
}

bool sql_store_has_subquery(const struct sql_store_walk *w)
{
    const enum dr_dialect dialect = w->table->described->dialect;
    return dr_sql_has_subquery(dialect, w->spec.where) ||
           dr_sql_has_subquery(dialect, w->table->legal.held);
}
