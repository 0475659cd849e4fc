/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the job that one DELETE or UPDATE means, and asks the server whether batches would give
 * the statement's result. Planning thread. */
#include <string.h>

#include "base/words.h"
#include "data/consent.h"
#include "data/decision.h"
#include "engine/request/slices.h"
#include "jobs/sql/family_options.h"
#include "jobs/sql/run/job_private.h"
#include "sql/parse/facts.h"
#include "sql/select/assign.h"
#include "sql/table/columns.h"
#include "sql/text/sqlscan.h"

/* The smallest batch of a job whose partners are computed from many rows. */
constexpr int GROUPED_ROWS = 5000;
/* Lookups are slow if TRIED_ROWS of them take TRIED_MS_MAX in each of TRIES tries. They are then
 * refused if all of them would take more than LOOKUPS_MS_MAX. */
constexpr int TRIED_ROWS = 100;
constexpr int TRIES = 3;
constexpr int64_t TRIED_MS_MAX = 50;
constexpr int64_t LOOKUPS_MS_MAX = 30000;
/* A refusal names so many child tables, and counts the rest. */
constexpr int NAMED_CHILDREN_MAX = 8;

/* Makes a statement in the client's form the next one of run->x. Fails that script if the statement
 * cannot be translated. */
static void add_statement(struct run *run, const char *sql)
{
    struct dr_sql_script *x = &run->x;
    const char *translated = "";
    if (dr_sql_ok(x)) {
        x->rc = dr_sql_translate(&run->reader.reading, "sql", sql, x->arena, &translated, x->err);
    }
    dr_sql_scan_add(&x->text, x->dialect, x->dialect == DR_SQL_SQLITE ? sql : translated);
}

/* Runs such a statement. Returns its first value, or NULL. Errors stay in run->x. */
static const char *ask(struct run *run, const char *sql)
{
    add_statement(run, sql);
    return dr_sql_string(&run->x, " ");
}
#define ASK(run, ...) ask(run, dr_sql_format(&(run)->x, __VA_ARGS__))

/* Clears the script's error if the server has found the statement wrong. Returns whether it did. */
static bool clear_rejection(struct dr_sql_script *x)
{
    const bool is_rejected = x->rc == DR_INPUT || x->rc == DR_NOT_FOUND;
    if (is_rejected) {
        (void)dr_sql_ignore_error(x, x->rc);
    }
    return is_rejected;
}

bool run_accepts(void *arg, const char *from, const char *expression)
{
    struct run *run = arg;
    (void)ASK(run, "EXPLAIN SELECT (%s) FROM %s", expression, from);
    const bool is_rejected = clear_rejection(&run->x);
    return !is_rejected;
}

/* A name in the client's form. */
static const char *quote(struct run *run, const char *name)
{
    if (run->x.dialect == DR_SQL_MARIADB) {
        return dr_sql_format(&run->x, "`%s`", name);
    }
    return dr_sql_name(&run->x, name);
}

/* The names, quoted and with commas between them. */
static const char *quote_list(struct run *run, const char *const *names, uint32_t count)
{
    DR_AUTO(str) struct dr_str list = {};
    for (uint32_t i = 0; i < count; i++) {
        dr_str_addf(&list, "%s%s", i > 0 ? "," : "", quote(run, names[i]));
    }
    return dr_arena_strdup(run->x.arena, dr_str_text(&list));
}

/* ---- the tables ---- */

/* The caller destroys *out, also after a failure. */
static enum dr_code read_table(struct run *run, const struct dr_sql_run_part *part,
                               struct dr_sql_table **out, struct dr_err *err)
{
    struct dr_sql_script *x = &run->x;
    const char *schema = part->schema;
    if (x->is_pg) { /* by the search path */
        schema = dr_sql_string(x,
                               "SELECT nspname FROM pg_namespace n JOIN pg_class c ON n.oid = "
                               "relnamespace WHERE c.oid = %s::regclass",
                               dr_sql_literal(x, part->from));
    }
    DR_TRY(x->rc);
    if (schema == nullptr) {
        schema = run->request->database;
    }
    DR_TRY(dr_sql_table_read(x->db, schema, part->table, DR_SQL_FOR_GUARDS, out, err));
    const struct dr_sql_table *t = *out;
    if (part->target->is_only && t->heirs.count + t->partitions.count > 0) {
        return dr_fail(err, DR_INPUT, "ONLY cannot be kept, because tables inherit from %s",
                       part->table);
    }
    return DR_OK;
}

/* ---- checks ---- */

/* A condition for the child rows that the statement deletes itself. Sets *has_part_out if it
 * deletes from their table at all. */
static const char *find_deleted(struct making *m, const struct dr_sql_foreign_key *k,
                                const json_t *variables, bool *has_part_out)
{
    struct dr_sql_script *x = &m->run->x;
    const char *deleted = "1 = 0";
    for (size_t i = 0; i < m->statement.part_count; i++) {
        if (!run_is_child(k, m->table[i]) || m->statement.part[i].change->kind != DR_NODE_DELETE) {
            continue;
        }
        *has_part_out = true;
        if (i == m->number) {
            deleted = dr_sql_format(x, "%s OR %s", deleted, m->job.selects);
            continue;
        }
        DR_AUTO(sql_run_job) struct dr_sql_run_job other = {};
        const enum dr_code rc =
            dr_sql_run_rewrite(&m->statement, i, nullptr, variables, &other, nullptr);
        if (rc == DR_OK) {
            deleted = dr_sql_format(x, "%s OR %s", deleted, other.selects);
        }
    }
    return deleted;
}

/* The plan cannot tell which rows a statement will select after earlier ones have run. */
static void warn_of_later_children(const struct making *m, const struct dr_sql_foreign_key *k)
{
    const struct run *run = m->run;
    bool depends = false;
    DR_JSON_MEMBERS (table, columns, run->set) {
        depends |= dr_sql_has_name(m->statement.explained, table);
    }
    if (depends && m->statement.part_count == 1) {
        dr_warn(run->request->warnings, DR_WARN_NOT_CHECKED,
                "the file stops half way if rows of %s refer to rows of %s that earlier lines make "
                "it delete; --with-children would delete those too",
                k->child_table, m->part->table);
    }
}

/* Whether earlier statements may delete the rows of `child`, or change their references. */
static bool may_lose_references(const struct making *m, const struct dr_sql_foreign_key *k,
                                const char *child, bool has_child_part)
{
    const struct run *run = m->run;
    /* An earlier part of this same statement is in run->changed too, but its rows are known. */
    const bool is_changed_by_part = has_child_part && m->statement.part_count > 1;
    if (dr_json_get_flag(run->changed, child) && !is_changed_by_part) {
        return true;
    }
    const char *set_columns = dr_json_get_string(run->set, child);
    for (uint32_t i = 0; i < k->columns.count; i++) {
        if (dr_sql_has_name(set_columns, k->child_column[i])) {
            return true;
        }
    }
    return false;
}

/* Appends "a, b (on delete cascade) and c" for {TABLE: its action}. The catalog reads RESTRICT and
 * NO ACTION as one, so neither is named. */
static void name_children(json_t *children, struct dr_str *out)
{
    const size_t count = json_object_size(children);
    size_t named = 0;
    DR_JSON_MEMBERS (table, number, children) {
        const enum dr_sql_action action = (enum dr_sql_action)json_integer_value(number);
        if (named == NAMED_CHILDREN_MAX) {
            dr_str_addf(out, " and %zu more", count - named);
            return;
        }
        if (named++ > 0) {
            dr_str_add(out, named == count ? " and " : ", ");
        }
        dr_str_add(out, table);
        if (action != DR_SQL_RESTRICT && action != DR_SQL_UNKNOWN_ACTION) {
            dr_str_addf(out, " (on delete %s)", dr_sql_action_name(action));
        }
    }
}

static enum dr_code refuse_children(const struct run *run, json_t *children, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str tables = {};
    name_children(children, &tables);
    if (run->request->is_rehearsed) { /* the file has begun, and takes no further option */
        return dr_fail(err, DR_REFUSED,
                       "rows of %s refer to the selected rows; delete them and retry, or roll the "
                       "file back and run it with --with-children",
                       tables.data);
    }
    return DR_REFUSE_WITHOUT(DR_CONSENT_CHILDREN, err,
                             "rows of %s refer to the selected rows; delete them or set the "
                             "reference to NULL in an earlier statement, or set "
                             "‹with_children›: true",
                             tables.data);
}

/* Whether the server finds a row that refers to a selected one by this key, and would stay.
 * Otherwise it may add a warning. Errors stay in run->x. */
static bool leaves_child(struct making *m, const struct dr_sql_foreign_key *k,
                         const json_t *variables)
{
    struct run *run = m->run;
    const char *child = k->root_table != nullptr ? k->root_table : k->child_table;
    bool has_child_part = false;
    const char *deleted = find_deleted(m, k, variables, &has_child_part);
    const char *parent_columns = quote_list(run, k->parent_column, k->columns.count);
    const char *child_columns = quote_list(run, k->child_column, k->columns.count);

    const bool has_variables = json_object_get(m->job.kept, "variables") != nullptr;
    const bool can_ask = k->columns.count > 0 && k->is_readable && !has_variables;
    if (!can_ask || k->is_implied || may_lose_references(m, k, child, has_child_part)) {
        return false;
    }
    const char *child_table = has_child_part ? child : k->child_table;
    const char *parents = ASK(run,
                              "SELECT sum(1) FROM %s WHERE %s AND (%s) IN "
                              "(SELECT %s FROM %s.%s WHERE (%s) IS NOT TRUE)",
                              m->part->from, m->job.selects, parent_columns, child_columns,
                              quote(run, k->child_schema), quote(run, child_table), deleted);
    if (parents == nullptr) {
        warn_of_later_children(m, k);
    }
    return parents != nullptr;
}

/* A purge leaves a row that has children, whereas a DELETE cascades or fails. So this refuses the
 * statement if a child would stay. */
static enum dr_code check_children(struct making *m, const json_t *variables, struct dr_err *err)
{
    const struct dr_sql_table *t = m->table[m->number];
    DR_AUTO(json) json_t *children = json_object();
    for (uint32_t i = 0; i < t->child_count; i++) {
        const struct dr_sql_foreign_key *k = &t->child[i];
        const char *table = k->child_table;
        if (strcmp(k->child_schema, t->schema) != 0) {
            table = dr_sql_format(&m->run->x, "%s.%s", k->child_schema, table);
        }
        if (json_object_get(children, table) == nullptr && leaves_child(m, k, variables)) {
            DR_TRY(dr_json_set(children, table, json_integer(k->on_delete), err));
        }
        DR_TRY(m->run->x.rc);
    }
    return json_object_size(children) > 0 ? refuse_children(m->run, children, err) : DR_OK;
}

/* The columns of the target's key, each with its table; or SQLite's rowid. */
static const char *list_key(const struct making *m)
{
    struct run *run = m->run;
    const struct dr_sql_table *t = m->table[m->number];
    if (t->key.count == 0) {
        return dr_sql_format(&run->x, "%s.rowid", m->part->qualifier);
    }
    DR_AUTO(str) struct dr_str key = {};
    for (uint32_t i = 0; i < t->key.count; i++) {
        const char *column = quote(run, t->column[t->key.at[i]].name);
        dr_str_addf(&key, "%s%s.%s", i > 0 ? "," : "", m->part->qualifier, column);
    }
    return dr_arena_strdup(run->x.arena, dr_str_text(&key));
}

/* A lookup takes the first partner, so this refuses a join in which the partners of a row give it
 * different values. It counts all such rows: with LIMIT 1, PostgreSQL would expect an early hit and
 * choose a nested loop. */
static enum dr_code check_partners(const struct making *m, struct dr_err *err)
{
    struct run *run = m->run;
    const char *type = m->table[m->number]->dialect == DR_SQL_MARIADB ? "BINARY" : "text";
    const char *key = list_key(m);
    DR_JSON_EACH (item, m->job.values) {
        const char *value = json_string_value(item);
        const char *ambiguous_rows =
            ASK(run,
                "SELECT sum(1) FROM (SELECT 1 FROM %s GROUP BY %s HAVING count(DISTINCT "
                "CAST((%s) AS %s)) > 1 OR count(%s) NOT IN (0, count(*))) d",
                m->job.join, key, value, type, value);
        if (ambiguous_rows != nullptr) {
            return dr_fail(err, DR_REFUSED,
                           "a row of %s has several partners with different values of %s, and the "
                           "server would pick any; narrow the join, or use min() or max()",
                           m->part->table, value);
        }
    }
    return run->x.rc;
}

/* Has the server look up the partners of so many rows, and returns the milliseconds. */
static int64_t time_lookups(const struct making *m, int rows)
{
    const dr_mono_ms began = dr_mono_now();
    (void)ASK(m->run,
              "SELECT (SELECT count(*) FROM %s) FROM (SELECT * FROM %s WHERE %s LIMIT %d) %s",
              m->job.partners, m->part->from, m->job.own, rows, m->part->qualifier);
    return dr_mono_now() - began;
}

/* Partners are looked up row by row, so this refuses a job that would take too long for that. Each
 * try subtracts the time for one row, which leaves out the statement's fixed cost. */
static enum dr_code check_speed(const struct making *m, struct dr_err *err)
{
    struct run *run = m->run;
    int64_t ms = 0;
    for (int i = 0; i < TRIES; i++) {
        const int64_t one_row_ms = time_lookups(m, 1);
        ms = time_lookups(m, 1 + TRIED_ROWS) - one_row_ms;
        if (ms < TRIED_MS_MAX) {
            break;
        }
    }
    (void)clear_rejection(&run->x); /* the join may use rowid, which a derived table lacks */
    if (ms < TRIED_MS_MAX) {
        return run->x.rc;
    }
    const int rows_max = (int)(LOOKUPS_MS_MAX / ms) * TRIED_ROWS;
    const char *further_row = ASK(run, "SELECT 1 FROM %s WHERE %s LIMIT 1 OFFSET %d", m->part->from,
                                  m->job.own, rows_max);
    if (further_row == nullptr) {
        return run->x.rc;
    }
    return DR_REFUSE_WITHOUT(DR_CONSENT_REPEATED_SCAN, err,
                             "each row of %s takes a scan to find its partner; index the partner's "
                             "side of the join, or set ‹allow_scan›: true",
                             m->part->table);
}

/* ---- the job ---- */

static bool mysql_buffers_changes(struct making *m)
{
    const char *tree = ASK(m->run, "EXPLAIN FORMAT=TREE %s", m->statement.explained);
    return tree != nullptr && strstr(tree, " (buffered)") != nullptr &&
           strstr(tree, " (immediate)") == nullptr;
}

/* Only the first table of a join, not counting constant ones, is changed row by row. */
static bool mariadb_buffers_changes(struct making *m)
{
    enum { ID, TABLE = 2, TYPE };
    const struct dr_sql_run_statement *s = &m->statement;
    if (dr_node_child(m->part->change, DR_NODE_TABLES)->first->next != nullptr) {
        return false; /* in its own joins the order stays undefined */
    }
    add_statement(m->run, dr_sql_format(&m->run->x, "EXPLAIN %s", s->explained));
    const struct dr_sql_rows plan = dr_sql_send_rows(&m->run->x);
    for (size_t i = 0; i < plan.count; i++) {
        if (strcmp(dr_sql_cell(&plan, i, ID), "1") != 0) {
            break; /* the subqueries follow the outer join */
        }
        const char *table = dr_sql_cell(&plan, i, TABLE);
        if (dr_syntax_is_named(&s->syntax, dr_node_label(m->part->target), table)) {
            return false;
        }
        if (*table != '\0' && !dr_is_listed(dr_sql_cell(&plan, i, TYPE), "const system")) {
            return true;
        }
    }
    return false;
}

/* MySQL, and MariaDB from 11.1 on, turn an UPDATE with a subquery into a join. They then may put
 * the changes aside until the join has ended, and so compute them all from the old row. */
static bool assigns_at_once(struct making *m)
{
    struct dr_sql_script *x = &m->run->x;
    if (!dr_sql_run_has_chained_values(&m->statement)) {
        return false;
    }
    bool buffers = false;
    if (x->info->is_mysql) {
        buffers = mysql_buffers_changes(m);
    } else {
        buffers = mariadb_buffers_changes(m);
    }
    (void)dr_sql_ignore_error(x, DR_INPUT);
    (void)dr_sql_ignore_error(x, DR_DENIED);
    return buffers;
}

/* Sets *why_out if a value reads rows that earlier batches have changed. */
static enum dr_code judge_values(const struct making *m, const char **why_out, struct dr_err *err)
{
    struct dr_arena *a = m->run->x.arena;
    const struct dr_sql_table *t = m->table[m->number];
    DR_AUTO(json) json_t *columns = json_object();
    struct dr_sql_set set = {
        .db = m->run->x.db, .table = t, .dialect = t->dialect, .arena = a, .columns = columns};
    const struct dr_node *assignments = dr_node_child(m->part->change, DR_NODE_SET);
    const bool reads_rows =
        json_array_size(m->job.values) > 0 || dr_node_find(assignments, DR_NODE_QUERY) != nullptr;
    if (m->job.kept != nullptr || !reads_rows) {
        return DR_OK;
    }
    DR_TRY(dr_sql_set_read(&set, m->job.set, err));
    const struct dr_masks masks = dr_sql_set_masks(&set);
    return dr_sql_set_judge(&set, dr_masks_text(&masks, a), why_out, err);
}

/* Sets m->job and the statement's assigns_at_once. If the server shows that batches would change
 * each other's values, the job is made again, with those computed once. */
static enum dr_code rewrite(struct making *m, const json_t *variables, struct dr_err *err)
{
    const char *why = nullptr;
    m->statement.assigns_at_once = assigns_at_once(m);
    DR_TRY(dr_sql_run_rewrite(&m->statement, m->number, nullptr, variables, &m->job, err));
    DR_TRY(m->run->x.rc);
    DR_TRY(judge_values(m, &why, err));
    if (why != nullptr) {
        DR_TRY(dr_sql_run_rewrite(&m->statement, m->number, why, variables, &m->job, err));
    }
    return m->run->x.rc;
}

/* Whether the statement's rows were chosen before its first part ran. Its earlier parts have then
 * changed what a query would give now. */
static bool has_chosen_rows(const struct run *run)
{
    if (run->context == nullptr || run->context->early_slices == nullptr) {
        return false;
    }
    return run->context->early_slices->is_made;
}

/* Whether a row may stop meeting the part's own condition while it keeps its key. */
static bool tests_values(const struct making *m)
{
    const struct dr_sql_table *t = m->table[m->number];
    const struct dr_syntax_facts f = dr_syntax_facts_of(t->dialect, m->job.where, m->run->x.arena);
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (!dr_sql_columns_have(&t->key, i) &&
            dr_syntax_facts_name(&f, &f.columns, t->column[i].name)) {
            return true;
        }
    }
    return false;
}

/* The tables are changed in turn. A row of a later one stays if it has stopped matching or has got
 * a new child, although its partners are deleted by then. Call it before run_await_parents. */
static void check_turns(const struct making *m, const json_t *part)
{
    if (dr_json_get_count(part, "rank") == 0 || has_chosen_rows(m->run)) {
        return; /* to stop between two tables would make the loss certain */
    }
    const struct dr_sql_table *t = m->table[m->number];
    bool may_stay = tests_values(m);
    bool deletes_partners = false;
    for (size_t i = 0; i < m->statement.part_count; i++) {
        if (i == m->number || m->statement.part[i].change->kind != DR_NODE_DELETE) {
            continue;
        }
        deletes_partners = true;
        for (uint32_t k = 0; k < t->child_count; k++) {
            may_stay |= run_is_child(&t->child[k], m->table[i]);
        }
    }
    if (may_stay && deletes_partners) {
        dr_require_decision(
            m->run->request->warnings, DR_LOSS_NOT_CHECKED_AGAIN, "tables-in-turn", t->listed_name,
            "the statement changes its tables one after the other, so a row of %s that stops "
            "matching meanwhile stays without its partners; if those are its children, delete from "
            "it alone, with ‹with_children›",
            t->listed_name);
    }
}

/* Adds to the request's warnings how the job differs from the statement. */
static void add_remarks(const struct making *m)
{
    struct dr_warnings *warnings = m->run->request->warnings;
    const char *limit = dr_sql_run_find_limit(&m->statement);
    if (limit != nullptr) {
        dr_warn(warnings, DR_WARN_ITEMS_STAY,
                "%s applies once; if it was meant for a loop, leave it out, because drover makes "
                "its own batches",
                limit);
    }
    const struct dr_node *root = m->statement.syntax.root;
    if (root->kind == DR_NODE_QUERY || dr_node_child(root, DR_NODE_RETURNING) != nullptr) {
        dr_warn(warnings, DR_WARN_REMARK,
                "no rows are returned; drover archive show lists the changed ones afterwards");
    }
    if (dr_json_get_flag(m->job.kept, "in_order")) {
        dr_warn(warnings, DR_WARN_REMARK, "ORDER BY matters here, so each batch has one row");
    }
}

/* Replaces the keys of sql.run in `job` by those of m->job. The current step gets the new keys too,
 * as its "job". */
static enum dr_code write_job(const struct making *m, json_t *job, bool is_family,
                              struct dr_err *err)
{
    const struct dr_sql_table *t = m->table[m->number];
    const bool is_update = m->part->change->kind == DR_NODE_UPDATE;
    const char *kind = "sql.purge";
    if (is_update) {
        kind = "sql.update";
    } else if (is_family) {
        kind = DR_SQL_FAMILY_NAME;
    }
    (void)json_object_del(job, "sql");
    (void)json_object_del(job, "variables");
    (void)json_object_del(job, RUN_PART_KEY);
    (void)json_object_del(job, RUN_AHEAD_KEY);
    if (!is_family) {
        (void)json_object_del(job, "with_children");
    }
    json_t *made =
        json_pack("{s:s, s:s, s:s, s:O*, s:s, s:O*}", "kind", kind, "database", t->schema, "table",
                  t->listed_name, "set", is_update ? m->job.set : nullptr, "where", m->job.where,
                  "kept", m->job.kept);
    DR_TRY(dr_json_set(m->run->current, "job", made, err));
    (void)json_object_update(job, made);
    if (m->job.means_all_rows) {
        DR_TRY(dr_json_set(job, "whole_collection", json_true(), err));
    }
    if (m->job.is_grouped && m->run->request->tuning.batch_items_max >= GROUPED_ROWS) {
        /* Each batch may compute all groups again, so a smaller one would be no quicker. */
        json_t *tuning = json_pack("{s:i}", "batch_items_min", GROUPED_ROWS);
        (void)json_object_update_missing(tuning, json_object_get(job, "tuning"));
        DR_TRY(dr_json_set(job, "tuning", tuning, err));
    }
    return DR_OK;
}

/* Refuses a job that needs consent, or that would not give the statement's result. */
static enum dr_code check_job(struct making *m, bool leaves_children, const json_t *variables,
                              struct dr_err *err)
{
    const struct run *run = m->run;
    const struct dr_sql_table *t = m->table[m->number];
    if (!m->job.has_condition && !m->job.means_all_rows && !run->request->whole_collection) {
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_ALL, err,
            "the statement has no WHERE; set ‹whole_collection›: true if that is intended");
    }
    const bool looks_up = json_array_size(m->job.values) > 0 || !run->x.is_pg;
    if (m->job.partners != nullptr && looks_up && !run->request->allow_scan) {
        DR_TRY(check_speed(m, err));
    }
    if (leaves_children && !has_chosen_rows(run)) {
        DR_TRY(check_children(m, variables, err));
    }
    const bool has_key = t->key.count > 0 || run->x.dialect == DR_SQL_SQLITE;
    if (!has_key) {
        return DR_OK; /* only an update has values, and it needs a key */
    }
    return check_partners(m, err);
}

/* The server checks the statement as written. Errors stay in run->x. MariaDB's EXPLAIN of a join
 * may want privileges on the table's children, which the statement itself does not need. */
static void check_statement(struct run *run, const char *sql)
{
    struct dr_sql_script *x = &run->x;
    (void)ASK(run, "EXPLAIN %s", sql);
    if (x->dialect == DR_SQL_MARIADB && !x->info->is_mysql && dr_sql_ignore_error(x, DR_DENIED)) {
        add_statement(run, sql);
        const char *statement = dr_sql_keep(x, &x->text);
        dr_sql_exec(x, "PREPARE drover_check FROM %s", dr_sql_literal(x, statement));
    }
    if (run->request->is_dry_run) {
        (void)dr_sql_ignore_error(x, DR_DENIED);
    }
}

static enum dr_code make_job(struct making *m, json_t *job, struct dr_err *err)
{
    struct run *run = m->run;
    DR_AUTO(json) json_t *variables = json_incref(json_object_get(job, "variables"));
    check_statement(run, m->statement.explained); /* read_table returns its error */
    for (size_t i = 0; i < m->statement.part_count; i++) {
        DR_TRY(read_table(run, &m->statement.part[i], &m->table[i], err));
        m->statement.part[i].described = m->table[i];
    }
    DR_TRY(run_choose_part(m, run_part_of(job), err));
    DR_TRY(rewrite(m, variables, err));
    check_turns(m, run_part_of(job));
    run_await_parents(m);
    const bool is_delete = m->part->change->kind == DR_NODE_DELETE;
    const bool is_family =
        is_delete && m->table[m->number]->child_count > 0 && dr_json_get_flag(job, "with_children");
    DR_TRY(write_job(m, job, is_family, err));
    add_remarks(m);
    return check_job(m, is_delete && !is_family, variables, err);
}

enum dr_code run_make_job(struct run *run, json_t *job, struct dr_err *err)
{
    struct making m = {.run = run};
    /* The tree points into the text, which write_job removes from the job. */
    const char *sql = dr_arena_strdup(run->x.arena, dr_json_get_text(job, "sql"));
    DR_TRY(dr_sql_run_read(&run->reader, sql, &m.statement, err));
    DR_TRY(run->x.rc);
    m.table = dr_calloc(m.statement.part_count, sizeof(void *));
    const enum dr_code rc = make_job(&m, job, err);
    for (size_t i = 0; i < m.statement.part_count; i++) {
        dr_sql_table_destroy(m.table[i]);
    }
    dr_free(m.table);
    dr_sql_run_job_fini(&m.job);
    return rc;
}
