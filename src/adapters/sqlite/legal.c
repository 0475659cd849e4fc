/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds (sql/legal/legal.h) in a plain file. Their condition is a part of a table's facts,
 * and follows every walk's expression. Runs on the handle's thread. */
#include "adapters/sqlite/sqlite_private.h"

static enum dr_code open_main(struct sqlite_store *s, struct sqlite_node **out, struct dr_err *err)
{
    if (!s->is_plain) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: a sharded layout has no legal holds", s->path);
    }
    return sqlite_node_find(s, "main", out, err);
}

static enum dr_code examine(void *impl, struct dr_legal_hold *hold, struct dr_legal_count *out,
                            struct dr_err *err)
{
    struct sqlite_node *n = nullptr;
    DR_TRY(open_main(impl, &n, err));
    return n != nullptr ? dr_sql_legal_examine(n->db, hold, out, err) : DR_OK;
}

static enum dr_code count(void *impl, const struct dr_legal_hold *hold, struct dr_legal_count *out,
                          struct dr_err *err)
{
    struct sqlite_node *n = nullptr;
    DR_TRY(open_main(impl, &n, err));
    return n != nullptr ? dr_sql_legal_recount(n->db, hold, out, err) : DR_OK;
}

static void use(void *impl, struct dr_legal_holds *holds)
{
    const struct sqlite_store *s = impl;
    struct sqlite_node *n = s->is_plain ? s->node[0] : nullptr;
    if (n != nullptr && n->db != nullptr) {
        dr_sqldb_set_watch(n->db, nullptr); /* it points to the old holds */
    }
    for (uint32_t i = 0; n != nullptr && i < SQLITE_TABLES_MAX; i++) {
        sqlite_table_destroy(n->table[i]);
        n->table[i] = nullptr;
        n->holds = holds;
    }
}

static enum dr_code find(void *impl, const char *database, const char *table, const char **name_out,
                         struct dr_err *err)
{
    struct sqlite_store *s = impl;
    struct sqlite_node *n = nullptr;
    DR_TRY(s->is_plain ? open_main(s, &n, err) : DR_OK);
    return n != nullptr ? dr_sql_legal_find(n->db, n->holds, "main", table, name_out, err) : DR_OK;
}

static enum dr_code read_marks(void *impl, const char *database, json_t *texts, struct dr_err *err)
{
    struct sqlite_store *s = impl;
    struct sqlite_node *n = nullptr;
    DR_TRY(s->is_plain ? open_main(s, &n, err) : DR_OK);
    return n != nullptr ? dr_sql_legal_read_marks(n->db, texts, err) : DR_OK;
}

static enum dr_code write_mark(void *impl, const struct dr_legal_mark *mark, struct dr_err *err)
{
    struct sqlite_node *n = nullptr;
    DR_TRY(open_main(impl, &n, err));
    return n != nullptr ? dr_sql_legal_write_mark(n->db, mark, err) : DR_OK;
}

const struct dr_legal_ops sqlite_legal_ops = {.examine = examine,
                                              .count = count,
                                              .use = use,
                                              .find = find,
                                              .read_marks = read_marks,
                                              .write_mark = write_mark};

enum dr_code sqlite_read_legal(struct sqlite_node *n, struct sqlite_open_table *t,
                               struct dr_err *err)
{
    if (!dr_legal_has_holds(n->holds)) {
        return DR_OK;
    }
    return dr_sql_legal_read(n->db, n->holds, t->described, t->arena, &t->legal, err);
}

uint64_t sqlite_count_held(struct sqlite_node *n, struct dr_sql_script *x,
                           const struct sqlite_walk *w, const struct dr_filter *f)
{
    bool is_first = true;
    if (w->table->legal.held == nullptr) {
        return 0;
    }
    dr_str_addf(&x->text, "SELECT count(*) FROM %s", w->table->quoted);
    sqlite_add_filter(x, w->table, f, &is_first);
    n->holds->is_inverted = true;
    sqlite_add_where(x, w, &is_first);
    n->holds->is_inverted = false;
    return (uint64_t)dr_sql_send_number(x);
}
