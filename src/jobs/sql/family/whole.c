/* SPDX-License-Identifier: Apache-2.0 */
/* Empties whole tables that foreign keys tie together, or that have no key for a plain walk, for
 * `tenant drop`. The job lists them as "linked_tables", and every row of them is chosen. Runs on
 * the planning thread. */
#include "jobs/sql/family/kind.h"

#include <string.h>

#include "base/json_build.h"
#include "base/url.h"
#include "base/words.h"
#include "data/consent.h"
#include "engine/plan/builder.h"
#include "jobs/sql/family/run_private.h"

struct links {
    json_t *wanted, *parents, *children,
        *keyless;         /* sets of names; the first has the rows of each */
    bool needs_row_order; /* it is not enough to empty the children first and then the parents */
};

static void note(struct family_db *db, json_t *set, const char *name, uint64_t rows)
{
    family_have(db, json_object_set_new_nocheck(set, name, json_integer((json_int_t)rows)) == 0);
}

/* A sharded SQLite store names its tables in another way, and has no foreign keys to follow. */
static bool is_wanted(const struct dr_request *r, const struct dr_collection *c)
{
    bool is_named = r->collections.count == 0;
    if (c->table == nullptr || c->is_view || c->is_system ||
        strcmp(c->name + strlen(r->database) + 1, c->table) != 0) {
        return false;
    }
    for (uint32_t i = 0; i < r->collections.count; i++) {
        is_named = is_named || strcmp(r->collections.name[i], c->table) == 0;
    }
    return is_named;
}

static void note_children(struct family_db *db, const char *schema, const char *name,
                          struct links *l)
{
    DR_AUTO(sql_table) struct dr_sql_table *t = family_describe(db, schema, name, DR_SQL_CHILDREN);
    if (t != nullptr && t->key.count == 0 && t->is_transactional && t->dialect != DR_SQL_SQLITE) {
        note(db, l->keyless, name, 0);
    }
    for (uint32_t i = 0; t != nullptr && i < t->child_count; i++) {
        const struct dr_sql_foreign_key *k = &t->child[i];
        const char *child = k->root_table != nullptr ? k->root_table : k->child_table;
        bool is_inside =
            strcmp(k->root_table != nullptr ? k->root_schema : k->child_schema, schema) == 0 &&
            json_object_get(l->wanted, child) != nullptr;
        l->needs_row_order = l->needs_row_order || !is_inside || k->on_delete != DR_SQL_RESTRICT;
        note(db, l->parents, name, 0);
        if (is_inside) {
            note(db, l->children, child, 0);
        }
    }
}

/* NULL if plain walks can empty the tables. */
static json_t *find_linked(struct family_db *db, const char *schema, struct links *l)
{
    json_t *linked = json_array();
    DR_JSON_MEMBERS (name, rows, l->wanted) {
        note_children(db, schema, name, l);
    }
    DR_JSON_MEMBERS (name, rows, l->wanted) {
        bool is_parent = json_object_get(l->parents, name) != nullptr;
        bool is_child = json_object_get(l->children, name) != nullptr;
        bool is_keyless =
            json_object_get(l->keyless, name) != nullptr && json_integer_value(rows) > 0;
        l->needs_row_order = l->needs_row_order || (is_parent && is_child) || is_keyless;
        if (is_parent || is_child || is_keyless) {
            dr_json_push(&linked, json_string(name));
        }
    }
    if (!family_have(db, linked != nullptr) || !l->needs_row_order) {
        json_decref(linked);
        return nullptr;
    }
    return linked;
}

static bool has_row(struct family_db *db, const struct family_table *t, const char *condition)
{
    return dr_sql_count(&db->x, "SELECT 1 FROM %s WHERE %s LIMIT 1", t->quoted, condition) > 0;
}

/* Refuses a table that could not be emptied. */
static void guard_whole(struct family_db *db, const json_t *job, const struct family_table *t)
{
    if (t->restorable.sql != nullptr &&
        has_row(db, t, dr_sql_format(&db->x, "NOT %s", t->restorable.sql))) {
        db->x.rc = DR_REFUSE_WITHOUT(
            DR_CONSENT_MISFITS, &db->err,
            "%s cannot be emptied: rows would stay because %s; %s, " DR_SQL_MISFIT_OPTIONS,
            t->shown, t->restorable.reason, t->restorable.remedy);
    }
    for (const struct family_link *l = t->links; l != nullptr; l = l->next) {
        if (l->action == FAMILY_KEEP && !l->is_guard &&
            (dr_json_get_flag(job, "drop_when_empty") ||
             has_row(db, l->child,
                     dr_sql_format(&db->x, "(%s) IN (SELECT %s FROM %s)", l->from.text, l->to.text,
                                   t->quoted)))) {
            dr_sql_fail(&db->x, DR_REFUSED,
                        "%s refers to %s but is not part of this job; name it with --table, or "
                        "remove its %s first",
                        l->child->shown, t->shown,
                        dr_json_get_flag(job, "drop_when_empty") ? "foreign key" : "references");
        }
    }
}

/* Leaves refusals in `causes`, to which the plan adds those of the other tables. */
static json_t *survey_linked(struct family_run *r, const json_t *wanted, struct dr_causes *causes)
{
    struct family_model *m = r->model = family_model_create(&r->db, r->job);
    if (m == nullptr) {
        return nullptr;
    }
    uint64_t rows = 0;
    family_model_guard(m, r->job, causes);
    for (size_t i = 0; i < m->order_count; i++) {
        struct family_table *t = m->order[i];
        t->rows = t->chosen = t->seed == nullptr ? 0 : dr_json_get_count(wanted, t->name);
        rows += t->rows;
        guard_whole(&r->db, r->job, t);
        family_defer(&r->db, causes);
    }
    if (dr_causes_first(causes) != nullptr) {
        return json_pack("{s:O}", DR_LINKED_TABLES, json_object_get(r->job, DR_LINKED_TABLES));
    }
    return json_pack("{s:O, s:s, s:I, s:o}", DR_LINKED_TABLES,
                     json_object_get(r->job, DR_LINKED_TABLES), "shape", family_model_shape(m),
                     "rows", (json_int_t)rows, "promise", family_undo_check(r));
}

enum dr_code dr_sql_family_survey_linked(const struct dr_request *r, struct dr_store *store,
                                         struct dr_survey *s, struct dr_err *err)
{
    const char *engine = dr_url_engine(r->store_url);
    if (engine == nullptr || !dr_is_listed(engine, "mysql postgres sqlite")) {
        return DR_OK;
    }
    struct links l = {json_object(), json_object(), json_object(), json_object(), false};
    struct family_run run = {.job = json_copy(r->json), .step = FAMILY_ERASE};
    struct family_db *db = &run.db;
    for (uint32_t i = 0; i < s->collection_count; i++) {
        if (is_wanted(r, &s->collection[i])) {
            const struct dr_collection *c = &s->collection[i];
            /* A table that could not be counted must not pass for an empty one. */
            note(db, l.wanted, c->table, c->rows_total + (c->selected == DR_EXTENT_UNKNOWN));
        }
    }
    if (family_ok(db) && json_object_size(l.wanted) > 0) {
        family_db_open(db, r->store_url, r->guards);
        db->holds = dr_store_legal_holds(store);
        json_t *linked = find_linked(db, r->database, &l);
        if (linked != nullptr &&
            family_have(db, json_object_set_new(run.job, DR_LINKED_TABLES, linked) == 0)) {
            family_survey_keep(db, survey_linked(&run, l.wanted, r->causes), s);
        }
    }
    json_decref(l.wanted);
    json_decref(l.parents);
    json_decref(l.children);
    json_decref(l.keyless);
    json_decref(run.job);
    return family_survey_end(&run, err);
}

enum dr_code dr_sql_family_resolve_linked(struct dr_request *r, const struct dr_survey *s,
                                          struct dr_err *err)
{
    DR_AUTO(json) json_t *extra = nullptr;
    enum dr_code rc = s->extra == nullptr
                          ? DR_OK
                          : dr_json_parse("survey", s->extra, strlen(s->extra), &extra, err);
    json_t *linked = json_object_get(extra, DR_LINKED_TABLES);
    (void)json_object_del(r->json, DR_LINKED_TABLES);
    if (linked != nullptr) {
        DR_TRY(dr_json_set(r->json, DR_LINKED_TABLES, json_incref(linked), err));
    }
    return rc;
}

bool dr_sql_family_is_linked(const struct dr_plan *p, const struct dr_collection *c)
{
    return c->table != nullptr &&
           dr_json_lists(json_object_get(p->extra, DR_LINKED_TABLES), c->table);
}
