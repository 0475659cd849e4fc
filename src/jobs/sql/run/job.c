/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the job that one DELETE or UPDATE means, and asks the server whether batches would give
 * the statement's result. Planning thread. */
#include <string.h>

#include "data/consent.h"
#include "jobs/sql/family_options.h"
#include "jobs/sql/run/run_private.h"
#include "sql/table/table.h"
#include "sql/text/sqlscan.h"

enum { GROUPED_ROWS = 5000 };
enum { TRIED_ROWS = 100, TRIES = 3, TRIED_MS_MAX = 50, LOOKUPS_MS_MAX = 30000 };

/* Runs a statement in the client's form. Returns its first value, or NULL. */
static const char *ask(struct run *run, const char *sql)
{
    struct dr_sql_script *x = &run->x;
    const char *translated = "";
    if (dr_sql_ok(x)) {
        x->rc = dr_sql_translate(&run->reader.reading, "sql", sql, x->arena, &translated, x->err);
    }
    dr_sql_scan_add(&x->text, x->dialect, x->dialect == DR_SQL_SQLITE ? sql : translated);
    return dr_sql_string(x, " ");
}
#define ASK(run, ...) ask(run, dr_sql_format(&(run)->x, __VA_ARGS__))

bool run_accepts(void *arg, const char *from, const char *expression)
{
    struct run *run = arg;
    (void)ASK(run, "EXPLAIN SELECT (%s) FROM %s", expression, from);
    return !dr_sql_ignore_error(&run->x, DR_INPUT) && !dr_sql_ignore_error(&run->x, DR_NOT_FOUND);
}

static const char *quote(struct run *run, const char *name)
{
    return run->x.dialect == DR_SQL_MARIADB ? dr_sql_format(&run->x, "`%s`", name)
                                            : dr_sql_name(&run->x, name);
}

/* A purge leaves a row that has children, whereas a DELETE cascades or fails. */
static enum dr_code check_children(struct run *run, const struct dr_sql_run_statement *s,
                                   const struct dr_sql_foreign_key *k, struct dr_err *err)
{
    const char *own = "", *other = "";
    const char *child = k->root_table != NULL ? k->root_table : k->child_table;
    bool may_be_gone = dr_json_get_flag(run->changed, child);
    for (uint32_t i = 0; i < k->columns.count; i++) {
        own = dr_sql_format(&run->x, "%s,%s", own, quote(run, k->parent_column[i]));
        other = dr_sql_format(&run->x, "%s,%s", other, quote(run, k->child_column[i]));
        may_be_gone |= dr_sql_has_name(dr_json_get_string(run->set, child), k->child_column[i]);
    }
    if (*own == '\0' || !k->is_readable || k->is_implied || may_be_gone ||
        ASK(run,
            "SELECT sum(1) FROM %s WHERE %s AND (%s) IN "
            "(SELECT %s FROM %s.%s WHERE (%s) IS NOT TRUE)",
            s->from, s->where, own + 1, other + 1, quote(run, k->child_schema),
            quote(run, k->child_table), k->is_self ? s->where : "1 = 0") == NULL) {
        return run->x.rc;
    }
    return DR_REFUSE_WITHOUT(DR_CONSENT_CHILDREN, err,
                             "rows of %s refer to the selected rows (on delete: %s); delete them "
                             "in an earlier statement, or set \"with_children\": true",
                             k->child_table, dr_sql_action_name(k->on_delete));
}

/* With LIMIT 1, PostgreSQL would expect an early hit and choose a nested loop. */
static enum dr_code check_partners(struct run *run, const struct dr_sql_run_statement *s,
                                   const struct dr_sql_table *t, struct dr_err *err)
{
    const char *type = t->dialect == DR_SQL_MARIADB ? "BINARY" : "text";
    const char *key = t->key.count > 0 ? "" : dr_sql_format(&run->x, ",%s.rowid", s->qualifier);
    for (uint32_t i = 0; i < t->key.count; i++) {
        key = dr_sql_format(&run->x, "%s,%s.%s", key, s->qualifier,
                            quote(run, t->column[t->key.at[i]].name));
    }
    for (size_t i = 0; i < json_array_size(s->values); i++) {
        const char *value = json_string_value(json_array_get(s->values, i));
        if (ASK(run,
                "SELECT sum(1) FROM (SELECT 1 FROM %s GROUP BY %s HAVING count(DISTINCT "
                "CAST((%s) AS %s)) > 1 OR count(%s) NOT IN (0, count(*))) d",
                s->join, key + 1, value, type, value) != NULL) {
            return dr_fail(err, DR_REFUSED,
                           "a row of %s has several partners with different values of %s, and the "
                           "server would pick any; narrow the join, or use min() or max()",
                           s->table, value);
        }
    }
    return run->x.rc;
}

/* Partners are looked up row by row. Each try times one row and then many, and subtracts. */
static enum dr_code check_speed(struct run *run, const struct dr_sql_run_statement *s,
                                struct dr_err *err)
{
    int64_t ms = 0;
    for (int i = 0; i < 2 * TRIES && (i == 0 || i % 2 == 1 || ms >= TRIED_MS_MAX); i++) {
        const dr_mono_ms began = dr_mono_now();
        (void)ASK(run,
                  "SELECT (SELECT count(*) FROM %s) FROM (SELECT * FROM %s WHERE %s LIMIT %d) %s",
                  s->partners, s->from, s->own, 1 + i % 2 * TRIED_ROWS, s->qualifier);
        ms = dr_mono_now() - began - i % 2 * ms;
    }
    (void)(dr_sql_ignore_error(&run->x, DR_INPUT) ||
           dr_sql_ignore_error(&run->x, DR_NOT_FOUND)); /* rowid */
    if (ms < TRIED_MS_MAX || ASK(run, "SELECT 1 FROM %s WHERE %s LIMIT 1 OFFSET %d", s->from,
                                 s->own, (int)(LOOKUPS_MS_MAX / ms) * TRIED_ROWS) == NULL) {
        return run->x.rc;
    }
    return DR_REFUSE_WITHOUT(DR_CONSENT_REPEATED_SCAN, err,
                             "each row of %s takes a scan to find its partner; index the partner's "
                             "side of the join, or set \"allow_scan\": true",
                             s->table);
}

enum dr_code run_make_job(struct run *run, json_t *job, struct dr_err *err)
{
    struct dr_sql_script *x = &run->x;
    DR_AUTO(json) json_t *set = json_array(), *values = json_array();
    DR_AUTO(sql_table) struct dr_sql_table *t = NULL;
    struct dr_sql_run_statement s = {.set = set, .values = values};
    const char *sql = dr_json_get_text(job, "sql");
    DR_TRY(dr_sql_run_parse(&run->reader, sql, &s, err));
    DR_TRY(x->rc);
    (void)ASK(run, "EXPLAIN %s", sql);
    (void)(run->request->is_dry_run && dr_sql_ignore_error(x, DR_DENIED));
    if (x->is_pg) { /* by the search path */
        s.schema = dr_sql_string(x,
                                 "SELECT nspname FROM pg_namespace n JOIN pg_class c ON n.oid = "
                                 "relnamespace WHERE c.oid = %s::regclass",
                                 dr_sql_literal(x, s.from));
    }
    DR_TRY(x->rc);
    DR_TRY(dr_sql_table_read(x->db, s.schema != NULL ? s.schema : run->request->database, s.table,
                             DR_SQL_FOR_GUARDS, &t, err));
    if (s.is_only && t->heirs.count + t->partitions.count > 0) {
        return dr_fail(err, DR_INPUT, "ONLY cannot be kept, because tables inherit from %s",
                       s.table);
    }
    const bool is_update = json_array_size(set) > 0;
    const bool is_family =
        !is_update && t->child_count > 0 && dr_json_get_flag(job, "with_children");
    (void)json_object_del(job, "sql");
    (void)json_object_del(job, is_family ? "" : "with_children");
    const char *kind = is_update ? "sql.update" : is_family ? DR_SQL_FAMILY_NAME : "sql.purge";
    json_t *made =
        json_pack("{s:s, s:s, s:s, s:O*, s:s}", "kind", kind, "database", t->schema, "table",
                  t->listed_name, "set", is_update ? set : NULL, "where", s.where);
    DR_TRY(dr_json_set(run->current, "job", made, err));
    (void)json_object_update(job, made);
    if (!s.has_condition && !run->request->whole_collection) {
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_ALL, err,
            "the statement has no WHERE; set \"whole_collection\": true if that is intended");
    }
    if (s.is_grouped && run->request->tuning.batch_items_max >= GROUPED_ROWS) {
        /* Each batch may compute all groups again, so a smaller one would be no quicker. */
        json_t *tuning = json_pack("{s:i}", "batch_items_min", GROUPED_ROWS);
        (void)json_object_update_missing(tuning, json_object_get(job, "tuning"));
        DR_TRY(dr_json_set(job, "tuning", tuning, err));
    }
    const bool looks_up = json_array_size(values) > 0 || !x->is_pg;
    DR_TRY(s.partners && looks_up && !run->request->allow_scan ? check_speed(run, &s, err) : DR_OK);
    for (uint32_t i = 0; !is_update && !is_family && i < t->child_count; i++) {
        DR_TRY(check_children(run, &s, &t->child[i], err));
    }
    return t->key.count > 0 || x->dialect == DR_SQL_SQLITE ? check_partners(run, &s, t, err)
                                                           : DR_OK; /* an update needs a key */
}
