/* SPDX-License-Identifier: Apache-2.0 */
/* Refuses models that cannot be purged safely, and tells whether one is still as planned. */
#include "jobs/sql/family/model_private.h"

#include <inttypes.h>
#include <string.h>

#include "base/hash.h"
#include "data/consent.h"
#include "sql/table/guard.h"

struct guarded {
    const struct family_model *model;
    const struct family_table *table;
};

/* Whether the job says what becomes of an heir, or of a partition that lacks its siblings' foreign
 * key. */
static bool covers(const void *arg, const char *schema, const char *name)
{
    const struct guarded *g = arg;
    const struct family_table *own = family_table_known(g->model, schema, name);
    const struct family_table *root = nullptr;
    bool is_implied = false;
    for (uint32_t i = 0; i < g->table->described->child_count; i++) {
        const struct dr_sql_foreign_key *k = &g->table->described->child[i];
        if (k->is_implied && strcmp(k->child_schema, schema) == 0 &&
            strcmp(k->child_table, name) == 0) {
            is_implied = true;
            root = family_table_known(g->model, k->root_schema, k->root_table);
        }
    }
    bool is_covered =
        (own != nullptr && own->is_kept) ||
        (root != nullptr && (root->is_kept || (g->model->is_whole && root->seed != nullptr)));
    for (const struct family_link *l = g->table->links; l != nullptr; l = l->next) {
        is_covered = is_covered || (!l->is_declared && (l->child == own || l->child == root));
    }
    return (is_implied && is_covered) || family_heirs_cover(g->table, own);
}

void family_defer(struct family_db *db, struct dr_causes *causes)
{
    db->x.rc = dr_causes_defer(causes, db->x.rc, &db->err);
}

static void guard_table(const struct family_model *m, const json_t *job,
                        const struct family_table *t, unsigned events, bool needs_key,
                        struct dr_causes *causes)
{
    struct family_db *db = m->db;
    struct dr_sql_obstacle *obstacles = nullptr;
    const struct dr_sql_intent intent = {.events = events,
                                         .children = DR_CHILDREN_FOLLOWED,
                                         .allows_triggers = dr_json_get_flag(job, "allow_triggers"),
                                         .covers = covers,
                                         .arg = &(struct guarded){m, t},
                                         .causes = causes};
    if (t->described->has_unreadable_column && t->is_purged) {
        dr_sql_fail(&db->x, DR_DENIED, "the user must be allowed to read all columns of %s",
                    t->shown);
    }
    if (family_ok(db)) {
        dr_sql_obstacles(t->described, db->x.arena, &obstacles);
    }
    if (family_ok(db)) {
        db->x.rc = dr_sql_guard(obstacles, t->shown, &intent, &db->err);
    }
    family_defer(db, causes);
    if (needs_key && t->key.count == 0 && family_ok(db)) {
        const bool is_linked =
            t->seed == nullptr || t->links != nullptr || events == DR_SQL_ON_UPDATE;
        dr_sql_fail(&db->x, DR_REFUSED,
                    "%s needs a primary key, or a unique index over columns that are NOT NULL%s",
                    t->shown,
                    is_linked     ? ""
                    : db->x.is_pg ? "; or set ‹allow_no_key›: true"
                                  : "; nothing refers to it, so leave out --with-children");
        db->err.consent = !is_linked && db->x.is_pg ? DR_CONSENT_NO_KEY : DR_CONSENT_NONE;
        family_defer(db, causes);
    }
}

/* A change of such a column could cascade. */
static bool is_referenced(const struct family_table *t, const struct family_column *c)
{
    for (uint32_t i = 0; i < t->described->child_count; i++) {
        const struct dr_sql_foreign_key *k = &t->described->child[i];
        for (uint32_t n = 0; n < k->columns.count; n++) {
            if (family_column_find(t, k->parent_column[n]) == c) {
                return true;
            }
        }
    }
    return family_columns_have(&t->handle, c);
}

bool family_can_reset(const struct family_link *l)
{
    for (size_t i = 0; i < l->reset.count; i++) {
        const struct family_column *c = l->reset.at[i];
        if (family_columns_have(&l->child->key, c) || is_referenced(l->child, c) ||
            (l->action == FAMILY_SET_NULL && !c->described->is_nullable)) {
            return false;
        }
    }
    return true;
}

static void guard_reset(const struct family_model *m, const json_t *job,
                        const struct family_link *l, struct dr_causes *causes)
{
    guard_table(m, job, l->child, DR_SQL_ON_UPDATE, true, causes);
    if (!family_can_reset(l)) {
        dr_sql_fail(
            &m->db->x, DR_REFUSED,
            "%s (%s) cannot be reset when a row of %s goes: it is NOT NULL or part of a key; "
            "without --set-null, --relation %s.%s=%s deletes such rows, and --keep %s keeps their "
            "parents",
            l->child->shown, l->reset.text, l->parent->shown, l->child->shown,
            family_names(m->db, &l->from, "+"), l->parent->shown, l->child->shown);
    }
}

/* New children are kept out by locks in this index. */
static void guard_parent_index(struct family_db *db, const struct family_link *l)
{
    for (const struct family_index *index = l->parent->indexes; index != nullptr;
         index = index->next) {
        if (family_columns_start_with(&index->columns, &l->to)) {
            return;
        }
    }
    dr_sql_fail(
        &db->x, DR_REFUSED,
        "%s refers to %s (%s), which has no usable index; create one, or use ALTER INDEX ... "
        "NOT IGNORED",
        l->child->shown, l->parent->shown, l->to.text);
}

static void guard_link(const struct family_model *m, const json_t *job, const struct family_link *l,
                       struct dr_causes *causes)
{
    if (l->action == FAMILY_SET_NULL || l->action == FAMILY_SET_DEFAULT) {
        guard_reset(m, job, l, causes);
        family_defer(m->db, causes);
    }
    if (l->is_declared && m->db->x.dialect == DR_SQL_MARIADB) {
        guard_parent_index(m->db, l);
        family_defer(m->db, causes);
    }
    for (size_t i = 0; !l->is_declared && i < l->from.count; i++) {
        if (l->from.at[i]->is_number && !l->to.at[i]->is_number &&
            !family_needs_conversion(l->from.at[i], l->to.at[i])) {
            dr_sql_fail(&m->db->x, DR_INPUT, "%s.%s holds numbers, so it cannot refer to %s.%s",
                        l->child->shown, l->from.at[i]->name, l->parent->shown, l->to.at[i]->name);
        }
    }
}

/* MariaDB would read and compare such a key in local time, which repeats an hour each autumn. */
static void guard_zone(const struct family_model *m, const struct family_table *t)
{
    for (size_t i = 0; i < t->handle.count; i++) {
        if (strcmp(t->handle.at[i]->described->base_type, "timestamp") == 0) {
            dr_sql_fail(&m->db->x, DR_REFUSED,
                        "%s has a TIMESTAMP in its key; write the expression in UTC and set "
                        "‹where_timezone› to UTC, which changes what the expression selects",
                        t->shown);
        }
    }
}

void family_model_guard(const struct family_model *m, const json_t *job, struct dr_causes *causes)
{
    if (!family_ok(m->db)) {
        return;
    }
    bool is_tenant = m->is_whole || json_object_get(job, "tenant") != nullptr;
    const bool allows_no_key = m->db->x.is_pg && dr_json_get_flag(job, "allow_no_key");
    unsigned events =
        DR_SQL_ON_DELETE | (dr_json_get_flag(job, "irreversible") ? 0 : DR_SQL_ON_INSERT);
    for (size_t i = 0; i < m->table_count; i++) { /* no consent allows orphans */
        const struct family_table *t = m->table[i];
        if (t->links_up != nullptr && t->described->may_hide_rows) {
            dr_sql_fail(
                &m->db->x, DR_REFUSED,
                "row security may hide rows of %s that refer to %s; use a login with BYPASSRLS",
                t->shown, t->links_up->parent->shown);
            family_defer(m->db, causes);
        }
    }
    for (size_t i = 0; i < m->order_count; i++) {
        const struct family_table *t = m->order[i];
        bool needs_key =
            t->links != nullptr || (t->seed != nullptr && !is_tenant && !allows_no_key);
        guard_table(m, job, t, events, needs_key, causes);
        if (m->db->x.dialect == DR_SQL_MARIADB && t->seed != nullptr && m->zone != nullptr) {
            guard_zone(m, t);
            family_defer(m->db, causes);
        }
        for (const struct family_link *l = t->links; l != nullptr; l = l->next) {
            guard_link(m, job, l, causes);
        }
    }
}

static uint64_t hash_columns(uint64_t hash, const struct family_columns *list)
{
    for (size_t i = 0; i < list->count; i++) {
        hash = dr_fnv1a_text(hash, list->at[i]->name);
    }
    return dr_fnv1a_text(hash, "");
}

const char *family_model_shape(const struct family_model *m)
{
    uint64_t hash = DR_FNV_START;
    for (size_t i = 0; i < m->order_count; i++) {
        const struct family_table *t = m->order[i];
        hash = hash_columns(dr_fnv1a_text(hash, t->quoted), &t->handle) + (t->seed != nullptr);
        for (const struct family_link *l = t->links; l != nullptr; l = l->next) {
            if (l->is_guard) {
                continue;
            }
            hash = dr_fnv1a_text(hash + l->action, l->child->quoted);
            hash = hash_columns(hash_columns(hash, &l->from), &l->to);
        }
    }
    return dr_sql_format(&m->db->x, "%016" PRIx64, hash);
}
