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

/* A change of such a column could cascade. */
static bool is_referenced(const struct fam_model *m, const struct fam_table *t,
                          const struct fam_column *c)
{
    for (size_t i = 0; i < m->foreign_keys.count; i++) {
        const struct dr_value *key = m->foreign_keys.at[i];
        if (fam_refers_to(key, t) && fam_column_find(m->db, t, fam_cell(&key[FK_TO])) == c) {
            return true;
        }
    }
    return fam_columns_have(&t->handle, c);
}

static void guard_reset(const struct fam_model *m, const json_t *job, const struct fam_link *l)
{
    guard_table(m->db, job, l->child, l->child->has_update_triggers, true);
    for (size_t i = 0; i < l->reset.count; i++) {
        const struct fam_column *c = l->reset.at[i];
        if (fam_columns_have(&l->child->key, c) || is_referenced(m, l->child, c) ||
            (l->action == FAM_SET_NULL && !c->is_nullable)) {
            fam_fail(m->db, DR_REFUSED,
                     "%s.%s cannot be reset when a row of %s goes: it is NOT NULL or part of a "
                     "key; give it another \"on_delete\" in \"relations\"",
                     l->child->shown, c->name, l->parent->shown);
        }
    }
}

/* New children are kept out by locks in this index. */
static void guard_parent_index(struct fam_db *db, const struct fam_link *l)
{
    for (const struct fam_index *index = l->parent->indexes; index != NULL; index = index->next) {
        if (fam_columns_start_with(&index->columns, &l->to)) {
            return;
        }
    }
    fam_fail(db, DR_REFUSED,
             "%s refers to %s (%s), which has no usable index; create one, or use ALTER INDEX ... "
             "NOT IGNORED",
             l->child->shown, l->parent->shown, l->to.text);
}

static void guard_link(const struct fam_model *m, const json_t *job, const struct fam_link *l)
{
    if (l->action == FAM_SET_NULL || l->action == FAM_SET_DEFAULT) {
        guard_reset(m, job, l);
    }
    if (l->is_declared && m->db->sql->engine == FAM_MARIADB) {
        guard_parent_index(m->db, l);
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

static void guard_mariadb_table(const struct fam_model *m, const struct fam_table *t)
{
    struct fam_db *db = m->db;
    if (t->seed != NULL && m->zone != NULL) {
        guard_zone(m, t);
    }
    if (m->may_miss_links &&
        t->has_row_triggers) { /* triggers need the checks of foreign keys on */
        fam_fail(db, DR_DENIED,
                 "%s has triggers, so this user needs the PROCESS privilege to rule out hidden "
                 "foreign keys",
                 t->shown);
    }
    if (!fam_ok(db)) {
        return;
    }
    /* The catalog omits columns that the user may not read, and so would the archive. */
    fam_number(db, "SELECT * FROM %s LIMIT 0", t->quoted);
    if (db->rc == DR_DENIED) {
        dr_wrap(&db->err, "the user must be allowed to read all columns of %s", t->shown);
    }
}

static void guard_mariadb_server(const struct fam_model *m)
{
    if (fam_number(m->db, "SELECT @@log_bin AND @@sql_log_bin AND @@binlog_format = 'STATEMENT'") >
        0) {
        fam_fail(m->db, DR_REFUSED,
                 "the server rejects these deletions with binlog_format=STATEMENT; use MIXED or "
                 "ROW, or grant BINLOG ADMIN so that drover can set it for its session");
    }
    const char *hidden = fam_references_unknown(m);
    if (hidden != NULL) {
        fam_fail(m->db, DR_DENIED,
                 "the foreign key %s is hidden from this user; grant SELECT, INSERT, UPDATE and "
                 "DELETE on that database",
                 hidden);
    }
}

void fam_model_guard(const struct fam_model *m, const json_t *job)
{
    bool is_tenant = json_object_get(job, "tenant") != NULL;
    if (m->db->sql->engine == FAM_MARIADB) {
        guard_mariadb_server(m);
    }
    for (size_t i = 0; i < m->order_count; i++) {
        const struct fam_table *t = m->order[i];
        bool needs_key = t->links != NULL || (t->seed != NULL && !is_tenant);
        guard_table(m->db, job, t, t->has_row_triggers, needs_key);
        if (m->db->sql->engine == FAM_MARIADB) {
            guard_mariadb_table(m, t);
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
            if (l->is_guard) {
                continue;
            }
            hash = hash_text(hash + l->action, l->child->quoted);
            hash = hash_columns(hash_columns(hash, &l->from), &l->to);
        }
    }
    return fam_text(m->db, "%016" PRIx64, hash);
}
