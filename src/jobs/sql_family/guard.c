/* SPDX-License-Identifier: Apache-2.0 */
/* Refuses models that cannot be purged safely, and tells whether one is still as planned. */
#include "jobs/sql_family/model_private.h"

#include <inttypes.h>
#include <string.h>

#include "base/hash.h"

static void guard_table(struct fam_db *db, const json_t *job, const struct fam_table *t,
                        bool has_triggers, bool needs_key)
{
    if (t->unfit != NULL) {
        fam_fail(db, DR_REFUSED, "%s cannot be purged: %s", t->shown, t->unfit);
    }
    if (has_triggers && !fam_flag(job, "allow_triggers")) {
        fam_fail(db, DR_REFUSED,
                 "%s has triggers, and what they change cannot be archived; set "
                 "\"allow_triggers\": true to let them run",
                 t->shown);
    }
    if (needs_key && t->key.count == 0) {
        fam_fail(db, DR_REFUSED,
                 "%s needs a primary key, or a unique index over columns that are NOT NULL",
                 t->shown);
    }
}

static void guard_reset(const struct fam_model *m, const json_t *job, const struct fam_link *l)
{
    guard_table(m->db, job, l->child, l->child->has_update_triggers, true);
    for (size_t i = 0; i < l->reset.count; i++) {
        const struct fam_column *c = l->reset.at[i];
        if (fam_columns_have(&l->child->key, c) || fam_columns_have(&l->child->handle, c) ||
            (l->action == FAM_SET_NULL && !c->is_nullable)) {
            fam_fail(m->db, DR_REFUSED,
                     "%s.%s cannot be reset when a row of %s goes: it is NOT NULL or part of a "
                     "key; give it another \"on_delete\" in \"relations\"",
                     l->child->shown, c->name, l->parent->shown);
        }
    }
}

static void guard_link(const struct fam_model *m, const json_t *job, const struct fam_link *l)
{
    if (l->action == FAM_SET_NULL || l->action == FAM_SET_DEFAULT) {
        guard_reset(m, job, l);
    }
    for (size_t i = 0; !l->is_declared && i < l->from.count; i++) {
        if (l->from.at[i]->is_number && !l->to.at[i]->is_number) {
            fam_fail(m->db, DR_INPUT, "%s.%s holds numbers, so it cannot refer to %s.%s",
                     l->child->shown, l->from.at[i]->name, l->parent->shown, l->to.at[i]->name);
        }
    }
}

/* MariaDB would read and compare such a key in local time, which repeats an hour each autumn. */
static void guard_zone(const struct fam_model *m, const struct fam_table *t)
{
    for (size_t i = 0; i < t->handle.count; i++) {
        if (strcmp(t->handle.at[i]->type, "timestamp") == 0) {
            fam_fail(m->db, DR_REFUSED,
                     "%s has a TIMESTAMP in its key; write the expression in UTC and set "
                     "\"where_timezone\" to UTC",
                     t->shown);
        }
    }
}

void fam_model_guard(const struct fam_model *m, const json_t *job)
{
    bool is_tenant = json_object_get(job, "tenant") != NULL;
    for (size_t i = 0; i < m->order_count; i++) {
        const struct fam_table *t = m->order[i];
        bool needs_key =
            t->links != NULL || (t->seed != NULL && !is_tenant) || !m->db->has_returning;
        guard_table(m->db, job, t, t->has_row_triggers, needs_key);
        if (t->seed != NULL && m->zone != NULL && m->db->sql->engine == FAM_MARIADB) {
            guard_zone(m, t);
        }
        for (const struct fam_link *l = t->links; l != NULL; l = l->next) {
            guard_link(m, job, l);
        }
    }
}

static uint64_t hash_text(uint64_t hash, const char *text)
{
    return dr_fnv1a(hash, text, strlen(text) + 1);
}

static uint64_t hash_columns(uint64_t hash, const struct fam_columns *list)
{
    for (size_t i = 0; i < list->count; i++) {
        hash = hash_text(hash, list->at[i]->name);
    }
    return hash_text(hash, "");
}

const char *fam_model_shape(const struct fam_model *m)
{
    uint64_t hash = DR_FNV_START;
    for (size_t i = 0; i < m->order_count; i++) {
        const struct fam_table *t = m->order[i];
        hash = hash_columns(hash_text(hash, t->quoted), &t->handle) + (t->seed != NULL);
        for (const struct fam_link *l = t->links; l != NULL; l = l->next) {
            hash = hash_text(hash + l->action, l->child->quoted);
            hash = hash_columns(hash_columns(hash, &l->from), &l->to);
        }
    }
    return fam_text(m->db, "%016" PRIx64, hash);
}
