/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the tables whose rows refer to held rows, on any level, and writes a condition for each.
 * Runs on the connection's thread. */
#include <assert.h>
#include <string.h>

#include "base/array.h"
#include "base/clock.h"
#include "base/words.h"
#include "sql/legal/legal_private.h"

constexpr int DEPTH_MAX = 1000;
constexpr int64_t FRESH_MS = 2000;

struct node {
    struct dr_legal_hold found; /* the table's rows to hold */
    struct dr_legal_hold owned; /* those of them whose own children are held too */
    bool is_found, is_seen;
};

struct descent {
    struct dr_sqldb *db;
    bool is_strict; /* a child that this login cannot read is a failure */
    bool is_later;  /* the hold has its children already */
    const struct dr_legal_hold *hold;
    struct dr_arena *arena;
    struct dr_set names; /* of the nodes */
    struct node **node;
    struct dr_legal_hold **last; /* the end of the chain of found tables */
    struct dr_sql_table **table; /* that were seen; children first, unless they form a cycle */
    size_t count, room, node_room, depth;
};

/* The rows of the child that refer to a row for which `condition` is true or NULL. */
static void add_referring(const struct dr_sql_table *parent, const struct dr_sql_foreign_key *k,
                          const char *condition, bool is_recursive, struct dr_str *out)
{
    dr_str_add(out, "((");
    hold_add_names(out, k->child_column, k->columns.count);
    dr_str_addf(out, ") IN (%sSELECT ", is_recursive ? "WITH RECURSIVE drover_tree AS (" : "");
    hold_add_names(out, k->parent_column, k->columns.count);
    dr_str_addf(out, " FROM %s WHERE (%s) IS NOT FALSE", parent->quoted, condition);
    hold_add_not_null(out, k->parent_column, k->columns.count);
    for (uint32_t i = 0; is_recursive && i < k->columns.count; i++) {
        dr_str_add(out, i == 0 ? " UNION SELECT " : ", ");
        dr_sql_quote_table(out, "drover_row", k->parent_column[i]);
    }
    for (uint32_t i = 0; is_recursive && i < k->columns.count; i++) {
        dr_str_addf(out, i == 0 ? " FROM %s drover_row, drover_tree WHERE " : " AND ",
                    parent->quoted);
        dr_sql_quote_table(out, "drover_row", k->child_column[i]);
        dr_str_add(out, " = ");
        dr_sql_quote_table(out, "drover_tree", k->parent_column[i]);
    }
    dr_str_add(out, is_recursive ? ") SELECT * FROM drover_tree)" : ")");
    hold_add_not_null(out, k->child_column, k->columns.count);
    dr_str_addc(out, ')');
}

/* Widens both forms of the conditions in `to`, by those in `from` or by the rows that refer to
 * theirs. `k` is NULL for the former. */
static enum dr_code widen(struct dr_legal_hold *to, const struct dr_legal_hold *from,
                          const struct dr_sql_table *parent, const struct dr_sql_foreign_key *k,
                          struct dr_err *err)
{
    const char **const forms[] = {&to->own, &to->held};
    for (size_t i = 0; i < 2; i++) {
        const char *before = *forms[i];
        const char *given = i == 0 ? from->own : from->held;
        DR_AUTO(str) struct dr_str text = {};
        dr_str_addf(&text, before != nullptr ? "(%s) OR " : "%.0s",
                    before != nullptr ? before : "");
        if (k == nullptr) {
            dr_str_add(&text, given);
        } else {
            add_referring(parent, k, given != nullptr ? given : "1 = 1", k->is_self, &text);
        }
        if (text.len > DR_SQL_EXPRESSION_BYTES_MAX) {
            return dr_fail(err, DR_INPUT,
                           "too many foreign keys lead to %s; hold the tables that matter one by "
                           "one, with --without-children",
                           parent->name);
        }
        *forms[i] = dr_arena_strdup(to->arena, text.data);
    }
    return DR_OK;
}

/* Adds the node if it is missing. */
static struct node *node_of(struct descent *d, const char *schema, const char *name)
{
    DR_AUTO(free) char *key = dr_asprintf("%s.%s", schema, name);
    DR_ARRAY_GROW_IN(d->arena, d->node, d->names.count, d->node_room);
    if (dr_set_add_text(&d->names, key)) {
        const struct dr_legal_hold rows = {.arena = d->arena,
                                           .database = dr_arena_strdup(d->arena, schema),
                                           .table = dr_arena_strdup(d->arena, name)};
        const struct node added = {.found = rows, .owned = rows};
        d->node[d->names.count - 1] = dr_arena_memdup(d->arena, &added, sizeof added);
    }
    return d->node[dr_set_find(&d->names, key, strlen(key))];
}

static struct node *child_of(struct descent *d, const struct dr_sql_foreign_key *k)
{
    return k->root_table != nullptr ? node_of(d, k->root_schema, k->root_table)
                                    : node_of(d, k->child_schema, k->child_table);
}

static void add_found(struct descent *d, struct node *n)
{
    if (!n->is_found) {
        n->is_found = true;
        *d->last = &n->found;
        d->last = &n->found.next_child;
    }
}

static bool is_visible(const struct dr_sql_foreign_key *k)
{
    return k->is_readable && k->columns.count > 0;
}

/* A partition repeats the foreign keys of its table. */
static bool is_repeated(const struct dr_sql_table *t, const struct dr_sql_foreign_key *k)
{
    for (const struct dr_sql_foreign_key *o = t->child; k->root_table != nullptr && o < k; o++) {
        if (strcmp(o->root_table != nullptr ? o->root_table : o->child_table, k->root_table) == 0 &&
            strcmp(o->root_table != nullptr ? o->root_schema : o->child_schema, k->root_schema) ==
                0 &&
            o->columns.count == k->columns.count && k->columns.count > 0 &&
            strcmp(o->child_column[0], k->child_column[0]) == 0) {
            return true;
        }
    }
    return false;
}

static char *name_link(const struct dr_sql_foreign_key *k)
{
    const bool is_partition = k->root_table != nullptr;
    return dr_asprintf("%s.%s.%s", is_partition ? k->root_schema : k->child_schema,
                       is_partition ? k->root_table : k->child_table,
                       k->columns.count > 0 ? k->child_column[0] : "");
}

static bool is_known_link(const struct dr_legal_hold *hold, const struct dr_sql_foreign_key *k)
{
    DR_AUTO(free) char *name = name_link(k);
    for (size_t i = 0; i < hold->known_links.count; i++) {
        if (strcmp(hold->known_links.text[i], name) == 0) {
            return true;
        }
    }
    return false;
}

static void drop_known_links(const struct dr_legal_hold *hold, struct dr_sql_table *t)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < t->child_count; i++) {
        if (!is_known_link(hold, &t->child[i])) {
            t->child[kept++] = t->child[i];
        }
    }
    t->child_count = kept;
}

enum dr_code hold_list_links(struct dr_sqldb *db, struct dr_legal_hold *hold, struct dr_err *err)
{
    DR_AUTO(sql_table) struct dr_sql_table *t = nullptr;
    DR_TRY(dr_sql_table_read(db, hold->database, hold->table, DR_SQL_CHILDREN | DR_SQL_UNENFORCED,
                             &t, err));
    hold->known_links.arena = hold->arena;
    for (uint32_t i = 0; i < t->child_count; i++) {
        DR_AUTO(free) char *name = name_link(&t->child[i]);
        dr_legal_list_add(&hold->known_links, name);
    }
    return DR_OK;
}

/* Reads each table once. A reference that is only set to NULL does not make its row a part of the
 * held one, so it is held but its own children are not. */
static enum dr_code descend(struct descent *d, struct node *n, struct dr_err *err)
{
    struct dr_sql_table *t = nullptr;
    n->is_seen = true;
    if (++d->depth > DEPTH_MAX) {
        return dr_fail(err, DR_INPUT, "more than %d levels of tables depend on each other",
                       DEPTH_MAX);
    }
    enum dr_code rc = dr_sql_table_read(d->db, n->owned.database, n->owned.table,
                                        DR_SQL_CHILDREN | DR_SQL_UNENFORCED, &t, err);
    /* Once the hold stands, a table that the server cannot describe counts as gone. */
    DR_TRY(rc == DR_INPUT && d->is_later ? DR_NOT_FOUND : rc);
    if (rc == DR_OK && d->depth == 1) {
        drop_known_links(d->hold, t);
    }
    for (uint32_t i = 0; rc == DR_OK && i < t->child_count; i++) {
        const struct dr_sql_foreign_key *k = &t->child[i];
        struct node *child = child_of(d, k);
        if (!k->is_self) {
            add_found(d, child);
        }
        DR_AUTO(json) json_t *storable = dr_legal_hold_json(&child->found);
        if (storable == nullptr) {
            rc = dr_fail_text(err);
        } else if (!is_visible(k) && d->is_strict) {
            rc = dr_fail(err, DR_DENIED, "%s.%s refers to %s, and this login cannot read it",
                         k->child_schema, k->child_table, t->name);
        } else if (is_visible(k) && k->on_delete != DR_SQL_SET_NULL && !child->is_seen) {
            rc = descend(d, child, err);
        }
    }
    d->depth--;
    DR_ARRAY_GROW_IN(d->arena, d->table, d->count, d->room);
    d->table[d->count++] = t;
    return rc;
}

/* The conditions of a table's parents are complete, so its own are too. Passes them on. */
static enum dr_code pass_on(struct descent *d, const struct dr_sql_table *t,
                            struct dr_legal_hold *rows, struct dr_err *err)
{
    const struct dr_sql_foreign_key *const end = t->child + t->child_count;
    const bool needs_tree = rows->own != nullptr && !rows->is_tree;
    for (const struct dr_sql_foreign_key *k = t->child; needs_tree && k < end; k++) {
        if (k->is_self && is_visible(k)) {
            rows->is_tree = true;
            DR_TRY(widen(rows, rows, t, k, err));
        }
    }
    for (const struct dr_sql_foreign_key *k = t->child; k < end; k++) {
        if (!k->is_self && is_visible(k) && !is_repeated(t, k)) {
            struct node *child = child_of(d, k);
            const bool is_part = k->on_delete != DR_SQL_SET_NULL && child->is_seen;
            DR_TRY(widen(is_part ? &child->owned : &child->found, rows, t, k, err));
        }
    }
    return DR_OK;
}

/* Parents come first. What reaches a table later, by a cycle, is held but not followed again. */
static enum dr_code write_conditions(struct descent *d, struct dr_legal_hold *hold,
                                     struct dr_err *err)
{
    for (size_t i = d->count; i-- > 0;) {
        const struct dr_sql_table *t = d->table[i];
        struct node *n = node_of(d, t->schema, t->name);
        const bool is_root = i + 1 == d->count;
        n->is_seen = false;
        DR_TRY(pass_on(d, t, is_root ? hold : &n->owned, err));
        if (!is_root) {
            add_found(d, n);
            DR_TRY(widen(&n->found, &n->owned, t, nullptr, err));
        }
    }
    return DR_OK;
}

enum dr_code hold_find_children(struct dr_sqldb *db, struct dr_legal_hold *hold,
                                struct dr_legal_hold **out, struct dr_err *err)
{
    struct descent d = {.db = db,
                        .is_strict = !hold->has_children,
                        .is_later = hold->has_children,
                        .hold = hold,
                        .arena = hold->arena,
                        .last = out};
    *out = nullptr;
    enum dr_code rc = descend(&d, node_of(&d, hold->database, hold->table), err);
    if (rc == DR_OK) {
        rc = write_conditions(&d, hold, err);
    }
    while (d.count > 0) {
        dr_sql_table_destroy(d.table[--d.count]);
    }
    dr_set_fini(&d.names);
    return rc;
}

static bool is_same_table(const struct dr_legal_hold *a, const struct dr_legal_hold *b)
{
    return dr_is_same_text(a->database, b->database) && dr_is_same_text(a->table, b->table);
}

static bool is_same_rows(const struct dr_legal_hold *a, const struct dr_legal_hold *b)
{
    return is_same_table(a, b) && dr_is_same_text(a->held, b->held);
}

/* Appends a child to the hold's chain unless it is recorded. An equal one is moved over from
 * `before`, so the arena grows only when the schema changes. */
static void add_later(struct dr_legal_hold *hold, const struct dr_legal_hold *child,
                      struct dr_legal_hold **before)
{
    assert(hold != nullptr);
    bool is_again = false;
    struct dr_legal_hold *last = hold;
    for (struct dr_legal_hold *e = hold; e != nullptr; last = e, e = e->next_child) {
        is_again = is_again || (!e->is_later && is_same_table(e, child));
        if (child->held == nullptr || is_same_rows(e, child)) {
            return;
        }
    }
    while (*before != nullptr && !is_same_rows(*before, child)) {
        before = &(*before)->next_child;
    }
    if (*before != nullptr) {
        last->next_child = *before;
        *before = (*before)->next_child;
        last->next_child->next_child = nullptr;
        return;
    }
    const struct dr_legal_hold added = {.name = hold->name,
                                        .database = dr_arena_strdup(hold->arena, child->database),
                                        .table = dr_arena_strdup(hold->arena, child->table),
                                        .own = dr_arena_strdup(hold->arena, child->own),
                                        .held = dr_arena_strdup(hold->arena, child->held),
                                        .zone = hold->zone,
                                        .is_certain = hold->is_certain,
                                        .is_strict = hold->is_strict,
                                        .is_erasing = hold->is_erasing,
                                        .is_child = true,
                                        .is_later = true,
                                        .is_again = is_again};
    last->next_child = dr_arena_memdup(hold->arena, &added, sizeof added);
}

/* A purge with children asks for each of its tables, so the answer lasts for a moment. If the
 * hold's table cannot be found, the recorded children are all that is known. */
enum dr_code hold_refresh_children(struct dr_sqldb *db, struct dr_legal_hold *hold,
                                   struct dr_err *err)
{
    if (!hold->has_children ||
        (dr_mono_now() < hold->later_until && dr_sqldb_info(db)->dialect != DR_SQL_SQLITE)) {
        return DR_OK;
    }
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(HOLD_BLOCK_BYTES);
    struct dr_legal_hold root = *hold, *found = nullptr, *recorded = hold;
    root.arena = arena;
    const enum dr_code rc = hold_find_children(db, &root, &found, err);
    DR_TRY(rc == DR_NOT_FOUND || rc == DR_DENIED ? DR_OK : rc);
    while (recorded->next_child != nullptr && !recorded->next_child->is_later) {
        recorded = recorded->next_child;
    }
    struct dr_legal_hold *before = recorded->next_child;
    recorded->next_child = nullptr;
    for (; found != nullptr; found = found->next_child) {
        add_later(hold, found, &before);
    }
    add_later(hold, &root, &before); /* its table may have come to refer to itself */
    hold->later_until = dr_mono_now() + FRESH_MS;
    return DR_OK;
}
