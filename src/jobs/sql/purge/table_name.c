/* SPDX-License-Identifier: Apache-2.0 */
/* Decides what a dot in "table" means. It is part of the name if there is such a table, and
 * otherwise it ends the schema's name. Runs on the planning thread. */
#include <string.h>

#include "base/url.h"
#include "engine/request/parse.h"
#include "jobs/sql/purge/kind.h"

/* NULL if the name cannot be SCHEMA.NAME, or if the job names another schema. */
static const char *find_dot(const struct dr_request *r)
{
    const struct dr_sql_purge *p = r->details;
    const char *dot = p->table == NULL ? NULL : strchr(p->table, '.');
    if (dot == NULL || dot == p->table || dot[1] == '\0') {
        return NULL;
    }
    const size_t len = (size_t)(dot - p->table);
    return !p->has_database ||
                   (strncmp(r->database, p->table, len) == 0 && r->database[len] == '\0')
               ? dot
               : NULL;
}

static enum dr_code split(struct dr_request *r, const char *dot, struct dr_err *err)
{
    struct dr_sql_purge *p = r->details;
    r->database = dr_arena_printf(r->arena, "%.*s", (int)(dot - p->table), p->table);
    if (p->move.dest.table == p->table) {
        p->move.dest.table = dot + 1;
    }
    p->table = dot + 1;
    DR_TRY(dr_json_set(r->json, "database", json_string(r->database), err));
    DR_TRY(dr_json_set(r->json, "table", json_string(p->table), err));
    dr_request_set_collection(r, &p->table);
    return DR_OK;
}

/* MariaDB denies access to a missing table unless the login has rights on its whole database. */
static enum dr_code has_table(const struct dr_request *r, struct dr_store *store, const char *name,
                              bool *out, struct dr_err *err)
{
    const struct dr_range all = {.node = "main", .collection = name, .access = DR_BY_SCAN};
    uint64_t unused = 0;
    enum dr_code rc = strcmp(dr_url_engine(r->store_url), "sqlite") == 0
                          ? dr_store_count(store, &all, &unused, err) /* its epoch is constant */
                          : dr_store_epoch(store, name, &unused, err);
    *out = rc == DR_OK || rc == DR_UNSUPPORTED;
    if (*out || rc == DR_NOT_FOUND || rc == DR_DENIED) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

enum dr_code dr_sql_purge_find_table(const struct dr_request *r, struct dr_store *store,
                                     struct dr_err *err)
{
    const struct dr_sql_purge *p = r->details;
    const char *dot = dr_sql_purge_is_sharded(r) ? NULL : find_dot(r);
    bool is_literal = true;
    bool is_qualified = false;
    /* The survey remembers the catalog's answers, and the epoch must be the oldest of them. */
    const bool is_remembered =
        r->kind->runner == NULL && !dr_sql_purge_is_sharded(r) && !dr_url_is_file(r->store_url);
    DR_TRY(dot == NULL && !is_remembered ? DR_OK
                                         : has_table(r, store, r->target, &is_literal, err));
    if (dot == NULL || is_literal) {
        return DR_OK;
    }
    DR_TRY(has_table(r, store, p->table, &is_qualified, err));
    if (!is_qualified) {
        return dr_fail(err, DR_NOT_FOUND,
                       "there is no table %s in %.*s, and none named \"%s\" in %s, or this login "
                       "cannot see it",
                       dot + 1, (int)(dot - p->table), p->table, p->table, r->database);
    }
    return split((struct dr_request *)r, dot, err); /* the planner owns it, and guards it again */
}
