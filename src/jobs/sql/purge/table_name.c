/* SPDX-License-Identifier: Apache-2.0 */
/* Decides what dots and quotes in "table" mean. They are part of the name if there is such a table,
 * and otherwise they are read as in SQL. Runs on the planning thread. */
#include <string.h>

#include "base/url.h"
#include "engine/request/parse.h"
#include "jobs/sql/purge/kind.h"

struct name {
    const char *schema, *table;
};

/* Reads a name in quotes, or else up to one of `ends`, and moves past it. "" if it is malformed. */
static const char *read_part(const char **text, const char *ends, struct dr_arena *a)
{
    const char *at = *text;
    const char quote = *at;
    DR_AUTO(str) struct dr_str part = {};
    if (quote != '"' && quote != '`') {
        *text += strcspn(at, ends);
        return dr_arena_printf(a, "%.*s", (int)(*text - at), at);
    }
    for (at++; *at != '\0' && (*at != quote || at[1] == quote); at += 1 + (*at == quote)) {
        dr_str_addc(&part, *at);
    }
    *text = at + (*at == quote);
    return *at == quote ? dr_arena_strdup(a, dr_str_text(&part)) : "";
}

/* False if the name has no other reading, or if the job names another schema. */
static bool read_name(const struct dr_request *r, struct name *out)
{
    const struct dr_sql_purge *p = r->details;
    const char *at = p->table;
    if (at == nullptr) {
        return false;
    }
    *out = (struct name){r->database, read_part(&at, ".", r->arena)};
    if (*at == '.') {
        at++;
        *out = (struct name){out->table, read_part(&at, "", r->arena)};
    }
    return *at == '\0' && out->schema[0] != '\0' && strchr(out->schema, '.') == nullptr &&
           out->table[0] != '\0' && strcmp(out->table, p->table) != 0 &&
           (!p->has_database || strcmp(out->schema, r->database) == 0);
}

static enum dr_code rename_table(struct dr_request *r, struct name name, struct dr_err *err)
{
    struct dr_sql_purge *p = r->details;
    r->database = name.schema;
    if (p->move.dest.table == p->table) {
        p->move.dest.table = name.table;
    }
    p->table = name.table;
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
    struct name name = {};
    const bool is_plain = dr_sql_purge_is_sharded(r) || !read_name(r, &name);
    bool is_literal = true;
    bool is_qualified = false;
    /* The survey remembers the catalog's answers, and the epoch must be the oldest of them. */
    const bool is_remembered =
        r->kind->runner == nullptr && !dr_sql_purge_is_sharded(r) && !dr_url_is_file(r->store_url);
    DR_TRY(is_plain && !is_remembered ? DR_OK : has_table(r, store, r->target, &is_literal, err));
    if (is_plain || is_literal) {
        return DR_OK;
    }
    DR_TRY(has_table(r, store, dr_arena_printf(r->arena, "%s.%s", name.schema, name.table),
                     &is_qualified, err));
    if (!is_qualified) {
        return dr_fail(err, DR_NOT_FOUND,
                       "there is no table %s in %s, and none named \"%s\" in %s, or this login "
                       "cannot see it",
                       name.table, name.schema, p->table, r->database);
    }
    /* The planner owns the request, and guards it again. */
    return rename_table((struct dr_request *)r, name, err);
}
