/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a purge by expression away from rows that a foreign key still refers to, by the rules of
 * store/sql/references.c. drover's connection does not enforce the keys, so nothing else would. */
#include <text/store/sqlite/references.sql.h>

#include "store/sqlite/sqlite_private.h"
#include "store/sqltext.h"

static bool append(const char **list, const char *separator, const char *text, struct dr_arena *a)
{
    *list = *list == NULL ? dr_arena_strdup(a, text)
                          : dr_arena_printf(a, "%s%s%s", *list, separator, text);
    return *list != NULL;
}

static enum dr_code add_key(struct sq_walk *w, sqlite3_stmt *st, struct dr_arena *a,
                            struct dr_err *err)
{
    struct sq_references *r = &w->references;
    bool is_self = sqlite3_column_int(st, 1) != 0;
    if (is_self && dr_sql_reads_table(w->where, w->table->name)) {
        return DR_OK;
    }
    r->is_tree = r->is_tree || is_self;
    bool is_good = append(&r->none, " AND ", dr_sql_text(st, 2), a);
    if (is_good && !is_self) {
        is_good =
            append(&r->none_elsewhere, " AND ", dr_sql_text(st, 2), a) &&
            (sqlite3_column_int(st, 3) != 1 || append(&r->tables, ", ", dr_sql_text(st, 0), a));
    }
    return is_good ? DR_OK : dr_fail_nomem(err);
}

enum dr_code sq_plan_references(struct sq_node *n, struct sq_walk *w, struct dr_arena *a,
                                struct dr_err *err)
{
    sqlite3_stmt *st = NULL;
    bool is_row = false;
    if (w->where == NULL) {
        return DR_OK;
    }
    enum dr_code rc = sq_prepare(n, references_sql, &st, err);
    if (rc == DR_OK) {
        (void)sqlite3_bind_text(st, 1, w->table->name, -1, SQLITE_STATIC);
    }
    while (rc == DR_OK && (rc = dr_sql_step(&n->sql, st, &is_row, err)) == DR_OK && is_row) {
        rc = add_key(w, st, a, err);
    }
    sq_done(st);
    return rc;
}

enum dr_code sq_survey_references(struct sq_node *n, const struct sq_walk *w, json_t **out,
                                  struct dr_err *err)
{
    const struct sq_references *r = &w->references;
    struct sq_query q;
    sqlite3_stmt *st = NULL;
    bool is_row = false;
    enum dr_code rc = DR_OK;
    sq_query_init(&q);
    if (r->none_elsewhere != NULL) {
        dr_str_addf(&q.text, "SELECT count(*) FROM %s WHERE (%s\n) AND NOT (%s)", w->table->quoted,
                    w->where, r->none_elsewhere);
        rc = sq_query_start(n, &q, &st, err);
        if (rc == DR_OK) {
            rc = dr_sql_step(&n->sql, st, &is_row, err);
        }
    }
    if (rc == DR_OK) {
        *out = json_pack("{s:s?, s:I, s:b}", "tables", r->tables, "rows",
                         is_row ? sqlite3_column_int64(st, 0) : 0, "is_tree", r->is_tree);
        rc = *out == NULL ? dr_fail_nomem(err) : DR_OK;
    }
    sq_done(st);
    sq_query_fini(&q);
    return rc;
}

enum dr_code sq_find_unreferenced(struct sq_node *n, const struct sq_walk *w,
                                  const struct dr_value *id, uint64_t count, bool *is_free_out,
                                  struct dr_err *err)
{
    const struct sq_table *t = w->table;
    struct sq_query q;
    sqlite3_stmt *st = NULL;
    bool is_row = false;
    sq_query_init(&q);
    dr_str_add(&q.text, "SELECT drover_batch.column1 FROM (VALUES ");
    for (uint64_t i = 0; i < count; i++) {
        is_free_out[i] = false;
        dr_str_addf(&q.text, "%s(%llu", i == 0 ? "" : ", ", (unsigned long long)i);
        for (uint32_t k = 0; k < t->id_count; k++) {
            dr_str_add(&q.text, ", ");
            sq_query_bind(&q, &id[i * t->id_count + k]);
        }
        dr_str_addc(&q.text, ')');
    }
    dr_str_addf(&q.text, ") drover_batch CROSS JOIN %s WHERE %s", t->quoted, w->references.none);
    for (uint32_t k = 0; k < t->id_count; k++) {
        dr_str_addf(&q.text, " AND %s.%s = drover_batch.column%u", t->quoted, t->id[k].sql, k + 2);
    }
    enum dr_code rc = sq_query_start(n, &q, &st, err);
    while (rc == DR_OK && (rc = dr_sql_step(&n->sql, st, &is_row, err)) == DR_OK && is_row) {
        is_free_out[sqlite3_column_int64(st, 0)] = true;
    }
    sq_done(st);
    sq_query_fini(&q);
    return rc;
}
