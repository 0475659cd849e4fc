/* SPDX-License-Identifier: Apache-2.0 */
/* Surveys a job: fixes its moment, follows the links, counts, and describes the tree as JSON. */
#include "jobs/sql/family/kind.h"

#include <string.h>

#include "base/json_build.h"
#include "data/warning.h"
#include "jobs/sql/family/run_private.h"
#include "jobs/sql/purge/access.h"
#include "jobs/sql/purge/kind.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/parse/facts.h"
#include "sql/table/outline.h"
#include "sql/text/sqltext.h"
#include "sql/text/stored_moment.h"

constexpr size_t BLOCK_BYTES = 4096;

struct tree {
    struct family_model *model;
    struct family_db *db;
    json_t *lines;
    json_t *tables; /* [schema, name, rows that go] */
    json_t *names;  /* of the tables that may be changed, in each form that can be protected */
};

/* MariaDB's clients quote names with backticks, unlike drover's own session. */
static const char *with_backticks(struct family_db *db, const char *sql)
{
    struct dr_str text = {};
    bool is_in_name = false;
    for (const char *at = sql; *at != '\0'; at++) {
        if (*at != '"') {
            dr_str_addf(&text, "%c%s", *at, *at == '`' ? "`" : "");
        } else if (is_in_name && at[1] == '"') {
            dr_str_addc(&text, *at++);
        } else {
            dr_str_addc(&text, '`');
            is_in_name = !is_in_name;
        }
    }
    return dr_sql_keep(&db->x, &text);
}

static const char *advice_of(struct family_db *db, const struct family_link *l)
{
    const struct family_table *t = l->child;
    enum dr_dialect engine = db->x.dialect;
    const char *name = dr_sql_name(
        &db->x, dr_sql_format(&db->x, "%s_%s", t->name, family_names(db, &l->from, "_")));
    bool is_concurrent = engine == DR_SQL_POSTGRES && !t->described->is_partitioned;
    const char *sql = dr_sql_format(
        &db->x, "CREATE INDEX %s%s ON %s (%s)", is_concurrent ? "CONCURRENTLY " : "", name,
        engine == DR_SQL_SQLITE ? dr_sql_name(&db->x, t->name) : t->quoted, l->from.text);
    return engine == DR_SQL_MARIADB ? with_backticks(db, sql) : sql;
}

static void add_names(struct tree *tree, const struct family_table *t)
{
    dr_json_push(&tree->names, json_string(t->schema));
    dr_json_push(&tree->names, json_string(t->name));
    dr_json_push(&tree->names, json_sprintf("%s.%s", t->schema, t->name));
}

/* The link under which the table's children are listed: one that leads to rows, or else the first,
 * which is on a shortest way because the model is built breadth first. Neither forms a cycle. */
static const struct family_link *main_link(const struct family_table *t)
{
    const struct family_link *l = t->rows > 0 ? t->reached_by : t->links_up;
    while (l != nullptr && l->action != FAMILY_DELETE) {
        l = l->next_up;
    }
    return l;
}

/* Why PostgreSQL reads all of the link's child for each deleted parent, or NULL if it does not. */
static const char *scan_per_row_of(struct family_model *m, const struct family_link *l)
{
    if (l->index != nullptr || !l->is_declared || l->is_guard || l->is_boundary) {
        return nullptr;
    }
    switch (family_checks_of(m, l->parent)) {
    case FAMILY_CHECKS_NEEDED:
        return "checks_needed";
    case FAMILY_CHECKS_FORCED:
        return "missing_privilege";
    case FAMILY_CHECKS_NONE:
    case FAMILY_CHECKS_SKIPPED:
        break;
    }
    return nullptr;
}

/* The children of a table are listed once, so this is at most FAMILY_TABLES_MAX calls deep. */
static void add_children(struct tree *tree, const struct family_table *t, int depth)
{
    static const char *const actions[] = {"keep", "delete", "set null", "set default"};
    struct family_db *db = tree->db;
    for (const struct family_link *l = t->links; l != nullptr; l = l->next) {
        if ((l->is_boundary || l->is_guard) && l->rows == 0) {
            continue;
        }
        const char *via = dr_sql_format(&db->x, "%s -> %s(%s)%s", family_names(db, &l->from, ", "),
                                        t->shown, family_names(db, &l->to, ", "),
                                        l->is_legal      ? ", under legal hold"
                                        : l->is_guard    ? ", could not be put back"
                                        : l->is_boundary ? ", other tenants"
                                                         : l->when);
        dr_json_push(&tree->lines,
                     json_pack("{s:i, s:s, s:s, s:s, s:b, s:s, s:I, s:s?, s:s*, s:s*}", "depth",
                               depth, "table", l->child->shown, "parent", t->shown, "via", via,
                               "declared", l->is_declared, "action", actions[l->action], "rows",
                               (json_int_t)l->rows, "index", l->index, "advice",
                               l->index == nullptr ? advice_of(db, l) : nullptr, "scan_per_row",
                               scan_per_row_of(tree->model, l)));
        if (l->action != FAMILY_KEEP) {
            add_names(tree, l->child);
        }
        if (l->child->seed == nullptr && l == main_link(l->child)) {
            add_children(tree, l->child, depth + 1);
        }
    }
}

/* Names the first such table. A number has no other spelling. */
static void warn_of_spellings(const struct family_model *m, const json_t *tenant,
                              struct dr_warnings *warnings)
{
    struct family_db *db = m->db;
    struct dr_warnings *found = dr_warnings_create(m->arena);
    const char *value = dr_json_get_text(tenant, "value");
    const bool has_letters = value != nullptr && value[strspn(value, "0123456789-")] != '\0';
    for (size_t i = 0;
         has_letters && dr_warnings_first(found) == nullptr && family_ok(db) && i < m->order_count;
         i++) {
        const struct family_column *c =
            family_column_find(m->order[i], dr_json_get_text(tenant, "column"));
        if (c != nullptr) {
            db->x.rc =
                dr_sql_warn_of_spellings(db->server, c->table, c->described, found, &db->err);
        }
    }
    dr_warnings_add_all(warnings, found);
}

/* [schema, name] of each table in which the census has found rows to delete or reset. */
static json_t *changing_json(const struct family_model *m)
{
    json_t *list = json_array();
    for (size_t i = 0; i < m->table_count; i++) {
        const struct family_table *t = m->table[i];
        uint64_t rows = t->rows;
        for (const struct family_link *l = t->links_up; l != nullptr; l = l->next_up) {
            rows += l->rows;
        }
        if (rows > 0) {
            dr_json_push(&list, json_pack("[s, s]", t->schema, t->name));
        }
    }
    return list;
}

/* Takes the reference of `undo_check`. */
static json_t *describe(struct family_model *m, const json_t *job, json_t *undo_check)
{
    struct tree tree = {.model = m,
                        .db = m->db,
                        .lines = json_array(),
                        .tables = json_array(),
                        .names = json_array()};
    json_int_t chosen = 0;
    json_int_t kept = 0;
    json_int_t rows = 0;
    json_int_t unchosen = 0;
    for (size_t i = m->order_count; i-- > 0;) {
        const struct family_table *t = m->order[i];
        json_int_t going = (json_int_t)(t->chosen - t->kept);
        rows += (json_int_t)t->rows;
        dr_json_push(&tree.tables, json_pack("[s, s, I]", t->schema, t->name, (json_int_t)t->rows));
        if (t->seed == nullptr) {
            continue;
        }
        chosen += (json_int_t)t->chosen;
        kept += (json_int_t)t->kept;
        unchosen += (json_int_t)t->rows - going;
        dr_json_push(&tree.lines,
                     json_pack("{s:i, s:s, s:s, s:s, s:I}", "depth", 0, "table", t->shown, "via",
                               "chosen", "action", "delete", "rows", going));
        add_names(&tree, t);
        add_children(&tree, t, 1);
    }
    return json_pack("{s:I, s:{s:I, s:I, s:o, s:I}, s:o, s:o, s:I, s:I, s:o, s:s, s:O*, s:o}",
                     "held", (json_int_t)family_legal_total(m), "layout", "chosen", chosen, "kept",
                     kept, "tree", tree.lines, "rehearsed_rows",
                     (json_int_t)dr_json_get_count(undo_check, "rehearsed"), "promise", undo_check,
                     "tables", tree.tables, "rows", rows, "unchosen", unchosen, "names", tree.names,
                     "shape", family_model_shape(m), DR_STORED_MOMENT_KEY,
                     json_object_get(job, DR_STORED_MOMENT_KEY), "changing", changing_json(m));
}

/* The store's survey of the one table fixes the expression at the database's clock and zone. */
static enum dr_code survey_table(const struct dr_request *r, struct dr_store *store, json_t *job,
                                 struct dr_survey **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *extra = nullptr;
    DR_TRY(dr_sql_purge_first_survey(r, store, job, out, err));
    if ((*out)->extra != nullptr) {
        DR_TRY(dr_json_parse("survey", (*out)->extra, strlen((*out)->extra), &extra, err));
    }
    const struct dr_stored_moment moment = dr_stored_moment_of(extra);
    if (moment.where == nullptr) {
        return dr_fail(err, DR_REFUSED, "%s is not a table with a primary key",
                       dr_json_get_text(job, "table"));
    }
    return dr_stored_moment_put(job, &moment, err);
}

/* The other warnings of the table's survey are about a purge without children. */
static void keep_brake_warnings(const struct dr_collection *table, struct dr_warnings *warnings)
{
    for (const struct dr_warning *w = dr_warnings_first(table->warnings); w != nullptr;
         w = w->next) {
        if (w->code == DR_WARN_HEALTH_UNWATCHED || w->code == DR_WARN_NOT_CHECKED) {
            dr_warn_again(warnings, w, "%s", w->text);
        }
    }
}

static void create_survey(struct dr_survey **out)
{
    *out = dr_calloc(1, sizeof **out);
    (*out)->arena = dr_arena_create(BLOCK_BYTES);
}

void family_survey_keep(struct family_db *db, json_t *extra, struct dr_survey *s)
{
    DR_AUTO(free) char *text = extra == nullptr ? nullptr : dr_json_text_in_order(extra);
    s->extra = text == nullptr ? nullptr : dr_arena_strdup(s->arena, text);
    family_have(db, s->extra != nullptr);
    json_decref(extra);
}

enum dr_code family_survey_end(struct family_run *r, struct dr_err *err)
{
    enum dr_code rc = family_result(&r->db, err);
    family_restorer_fini(&r->restorer);
    family_journal_close(r);
    dr_str_fini(&r->encoded);
    family_model_destroy(r->model);
    family_db_close(&r->db);
    return rc;
}

/* A tenant's survey lists only the tables with row security, and whether each shows a row. */
static void list_hidden(const struct family_model *m, struct dr_survey *s)
{
    s->collection = dr_arena_array(s->arena, m->order_count + 1, sizeof *s->collection);
    for (size_t i = 0; i < m->order_count; i++) {
        const struct family_table *t = m->order[i];
        if (t->described->sight != DR_SEES_ALL) {
            struct dr_collection *c = &s->collection[s->collection_count++];
            *c = (struct dr_collection){
                .name = dr_arena_strdup(s->arena, t->shown),
                .rows_total = dr_sql_count(&m->db->x, "SELECT 1 FROM %s LIMIT 1", t->quoted),
                .sight = t->described->sight};
        }
    }
}

/* Rows that stay for the sake of others are not overdue, and only the census knows them. This ends
 * the transaction that may hold its sets. */
static void find_oldest(struct family_model *m, struct dr_sql_age *age)
{
    struct family_db *db = m->db;
    for (size_t i = 0; family_ok(db) && age->condition != nullptr && i < m->order_count; i++) {
        const struct family_table *t = m->order[i];
        if (t->seed != nullptr && t->held > 0) {
            const char *going = dr_sql_format(&db->x, "(%s) IN (SELECT %s FROM %s)", t->key.text,
                                              t->key.text, family_census_chosen(m, t));
            db->x.rc = dr_sql_age_find_oldest(db->server, age, going,
                                              m->has_inline_sets ? m->zone : nullptr, &db->err);
            age->condition = nullptr; /* so that the plan does not search again */
        }
    }
}

/* In an erasure, the map has decided about every table. */
static bool is_erasure(const struct dr_request *r)
{
    return r->is_preview || r->is_rehearsed;
}

static struct family_model *create_model(struct family_db *db, const struct dr_request *r,
                                         json_t *job)
{
    /* An erasure's repeated part is known only by its form, and must delete what the first did. */
    const bool is_settled = dr_sql_purge_of(r)->is_listed &&
                            json_object_get(job, "relations") != nullptr &&
                            json_object_get(job, "with_children") == nullptr;
    struct family_model *m = family_model_create(db, job);
    if (m != nullptr && !is_erasure(r) && !is_settled && family_unlink_like_triggers(m, job)) {
        family_model_destroy(m);
        m = family_model_create(db, job);
    }
    if (m != nullptr) {
        family_unlink_check(m);
        family_guard_tenant(m, json_object_get(job, "tenant"));
        family_model_guard(m, job, r->causes);
    }
    if (family_ok(db)) {
        db->x.rc = dr_causes_raise(r->causes, &db->err);
    }
    return m;
}

/* Whether the job names its rows, as one for a customer does, instead of finding what is due. */
static bool names_rows(struct family_model *m, const struct dr_request *r)
{
    const struct dr_sql_purge *p = dr_sql_purge_of(r);
    if (r->age != nullptr || p->where == nullptr) {
        return r->age == nullptr;
    }
    if (strpbrk(p->where, "<>") != nullptr || dr_sql_has_subquery(m->db->x.dialect, p->where)) {
        return false;
    }
    const struct family_table *t = family_model_table(m, p->table);
    if (t == nullptr) {
        return false;
    }
    for (const struct family_index *x = t->indexes; x != nullptr; x = x->next) {
        if (x->described->is_unique && x->columns.count > 0 &&
            dr_sql_has_name(p->where, x->columns.at[x->columns.count - 1]->name)) {
            return true;
        }
    }
    return t->chosen == 1 &&
           dr_outline_has_word(p->where,
                               "id uuid email name username login slug phone number no code");
}

/* The check of the undo refuses only for tables that lose rows today. */
static void predict_privileges(struct family_model *m)
{
    struct family_db *db = m->db;
    for (size_t i = 0; i < m->order_count && db->x.dialect != DR_SQL_SQLITE; i++) {
        const struct family_table *t = m->order[i];
        const struct dr_sql_undo_check_table table = {db->server, db->x.arena, t->schema, t->name,
                                                      nullptr};
        const char *obstacle = nullptr;
        if (t->rows > 0 || !family_is_connected(db)) {
            continue;
        }
        db->x.rc = dr_sql_undo_check_privileges(&table, false, &obstacle, &db->err);
        if (dr_sql_ignore_error(&db->x, DR_REFUSED)) {
            dr_warn(m->warnings, DR_WARN_MISSING_PRIVILEGE,
                    "a run that finds rows in %s will be refused, because this "
                    "login could not put them back; grant INSERT on it",
                    t->shown);
        }
    }
}

/* A login that only reads may look at a plan, but its operation would be blocked at once. */
static void guard_deletion(const struct family_model *m, const struct dr_request *r)
{
    struct family_db *db = m->db;
    if (r->is_dry_run || is_erasure(r) || db->x.dialect == DR_SQL_SQLITE) {
        return;
    }
    for (size_t i = 0; i < m->order_count && family_is_connected(db); i++) {
        const struct family_table *t = m->order[i];
        DR_AUTO(sql_table) struct dr_sql_table *table = nullptr;
        if (t->rows == 0) {
            continue;
        }
        db->x.rc = dr_sql_table_read(db->server, t->schema, t->name,
                                     DR_SQL_STORAGE | DR_SQL_PRIVILEGES, &table, &db->err);
        if (family_ok(db) && !table->privileges.may_delete) {
            dr_sql_fail(&db->x, DR_REFUSED,
                        "%s: this login may not delete its rows; use another login, or run GRANT "
                        "INSERT, UPDATE, DELETE ON %s TO %s",
                        t->shown, t->quoted, table->privileges.login);
            family_defer(db, r->causes);
        }
    }
    if (family_ok(db)) {
        db->x.rc = dr_causes_raise(r->causes, &db->err);
    }
}

static void add_warnings(struct family_model *m, const struct dr_request *r, const json_t *job)
{
    if (family_ok(m->db) && !is_erasure(r) &&
        !json_is_false(json_object_get(job, "with_children")) &&
        (r->is_dry_run || names_rows(m, r))) {
        family_leftovers_find(m, job, !names_rows(m, r));
    }
    family_schemas_search(m, json_object_get(job, "tenant"));
    if (!is_erasure(r) && !r->irreversible && !m->has_inline_sets) {
        predict_privileges(m);
    }
    if (m->has_inline_sets) {
        dr_warn(m->warnings, DR_WARN_NOT_CHECKED,
                "the undo and the privileges were not checked: the real run must be able to "
                "write, and to create temporary tables");
    }
    if (m->is_incomplete) {
        dr_warn(m->warnings, DR_WARN_COUNT_FAILED,
                "the counts are incomplete, because so many linked rows cannot be followed "
                "without temporary tables");
    }
}

/* Returns whether the job has links that it has not decided about. */
static bool count_rows(struct family_model *m, const struct dr_request *r, const json_t *job)
{
    if (r->is_erasing) { /* its map has decided */
        family_census_count(m);
        return false;
    }
    m->is_statement = r->is_preview || r->is_rehearsed;
    family_guard_tenant(m, json_object_get(job, "tenant"));
    const bool has_undecided = family_optional_count(m, job);
    family_spellings_check(m);
    return has_undecided;
}

static enum dr_code survey_family(const struct dr_request *request, struct dr_store *store,
                                  json_t *job, struct dr_survey *s, struct dr_err *err)
{
    struct family_run r = {.job = job,
                           .step = FAMILY_ERASE,
                           .is_preview = request->is_preview,
                           .is_rehearsed = request->is_rehearsed,
                           .assumes_consent = request->assumes_consent};
    struct family_db *db = &r.db;
    family_db_open(db, request->store_url, request->guards);
    db->commits_nothing = true;
    db->holds = dr_store_legal_holds(store);
    db->is_dry_run = request->is_dry_run;
    db->is_preview = request->is_preview;
    if (db->x.is_pg && !request->irreversible) { /* a rollback needs it; NULL locks nothing */
        dr_sql_count(&db->x, "SELECT pg_advisory_xact_lock((SELECT NULL::bigint))");
    }
    r.model = create_model(db, request, job);
    if (r.model != nullptr && family_ok(db)) {
        family_slices_fix(r.model, request, job, s->collection);
        if (s->collection == nullptr) {
            list_hidden(r.model, s);
        } else {
            keep_brake_warnings(s->collection, request->warnings);
        }
        family_indexes_find(r.model);
        family_census_choose(r.model);
        const bool has_undecided = count_rows(r.model, request, job);
        family_heirs_measure(r.model, job, s->collection);
        guard_deletion(r.model, request);
        json_t *extra = describe(r.model, job, family_undo_check(&r));
        dr_json_put(&extra, "undecided", json_boolean(has_undecided));
        add_warnings(r.model, request, job);
        warn_of_spellings(r.model, json_object_get(job, "tenant"), request->warnings);
        dr_warnings_add_all(request->warnings, r.model->warnings);
        if (json_object_get(job, "set_null") != nullptr) {
            dr_json_put(&extra, "set_null", json_incref(json_object_get(job, "set_null")));
        }
        family_survey_keep(db, extra, s);
        find_oldest(r.model, &((struct dr_sql_purge *)request->details)->age);
    }
    return family_survey_end(&r, err);
}

/* The part of an erasure has one reading of the catalog for the table's survey and the model. */
static void expect_family(const struct dr_request *r, const json_t *job)
{
    struct family_db db;
    family_db_open(&db, r->store_url, r->guards);
    if (family_ok(&db)) {
        family_model_expect(&db, job);
    }
    family_db_close(&db);
}

enum dr_code dr_sql_family_survey(const struct dr_request *r, struct dr_store *store,
                                  struct dr_survey **out, struct dr_err *err)
{
    enum dr_code rc = dr_sql_purge_find_table(r, store, err);
    if (rc == DR_OK) {
        rc = dr_sql_purge_settle_age(r, store, err);
    }
    DR_AUTO(json) json_t *job = rc == DR_OK ? dr_sql_purge_first_spec(r) : nullptr;
    *out = nullptr;
    if (job == nullptr) {
        return rc == DR_OK ? dr_fail_text(err) : dr_sql_purge_suggest_tables(r, rc, err);
    }
    if (!is_erasure(r) && json_object_get(job, "tenant") == nullptr) {
        if (dr_sql_purge_check_reader(r, &(bool){false}, err) == DR_REFUSED) {
            return DR_REFUSED;
        }
        dr_err_clear(err); /* the survey reports any other failure */
    }
    if (r->is_rehearsed) {
        expect_family(r, job);
    }
    if (json_object_get(job, "tenant") != nullptr) {
        create_survey(out);
    } else {
        rc = survey_table(r, store, job, out, err);
    }
    if (rc == DR_OK) {
        dr_sqldb_catalog_begin();
        rc = survey_family(r, store, job, *out, err);
        dr_sqldb_catalog_end();
    }
    if (rc != DR_OK) {
        dr_survey_destroy(*out);
        *out = nullptr;
    }
    return dr_sql_purge_suggest_tables(r, rc, err);
}
