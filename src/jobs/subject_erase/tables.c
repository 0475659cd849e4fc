/* SPDX-License-Identifier: Apache-2.0 */
/* Follows the foreign keys of a map's SQL places, and decides what each one means for a person.
 * Reads only the catalog. */
#include <string.h>
#include <strings.h>

#include "base/array.h"
#include "base/named.h"
#include "jobs/subject_erase/search_private.h"

enum { NAME_BYTES = 256 };

/* ---- descriptions ---- */

static bool remember(struct subject_search *s, struct subject_table entry)
{
    if (!subject_have(s, DR_ARRAY_GROW_IN(s->arena, s->table, s->table_count, s->table_room))) {
        dr_sql_table_destroy(entry.table);
        dr_sqldb_close(entry.table == NULL ? entry.db : NULL);
        return false;
    }
    s->table[s->table_count++] = entry;
    return true;
}

enum dr_code subject_tables_open(const char *url, struct dr_sqldb **out, struct dr_err *err)
{
    static const char file[] = "sqlite:";
    return strncmp(url, file, strlen(file)) == 0 ? dr_sqldb_open_file(url + strlen(file), out, err)
                                                 : dr_sqldb_open(url, out, err);
}

static struct dr_sqldb *connect_to(struct subject_search *s, const struct subject_site *site)
{
    const char *url = site->place->url;
    struct dr_sqldb *db = NULL;
    for (size_t i = 0; i < s->table_count; i++) {
        if (strcmp(s->table[i].url, url) == 0) {
            return s->table[i].db;
        }
    }
    const enum dr_code rc = subject_tables_open(url, &db, &s->err);
    return subject_check(s, site, rc) && remember(s, (struct subject_table){url, db, NULL}) ? db
                                                                                            : NULL;
}

void subject_tables_close(struct subject_search *s)
{
    for (size_t i = 0; i < s->table_count; i++) {
        dr_sqldb_close(s->table[i].table == NULL ? s->table[i].db : NULL);
        s->table[i].db = NULL;
    }
}

static const struct dr_sql_table *find_known(const struct subject_search *s,
                                             const struct dr_sqldb *db, const char *schema,
                                             const char *name)
{
    for (size_t i = 0; i < s->table_count; i++) {
        const struct dr_sql_table *t = s->table[i].table;
        if (t != NULL && s->table[i].db == db && strcmp(t->schema, schema) == 0 &&
            (t->dialect == DR_SQL_SQLITE ? strcasecmp : strcmp)(t->listed_name, name) == 0) {
            return t;
        }
    }
    return NULL;
}

/* Each table is described once, so equal tables have equal pointers. */
static enum dr_code describe(struct subject_search *s, const struct subject_site *site,
                             const char *schema, const char *name, const struct dr_sql_table **out)
{
    struct dr_sql_table *t = NULL;
    *out = find_known(s, site->db, schema, name);
    const enum dr_code rc =
        *out != NULL ? DR_OK
                     : dr_sql_table_read(site->db, schema, name, DR_SQL_CHILDREN, &t, &s->err);
    if (t != NULL && remember(s, (struct subject_table){site->place->url, site->db, t})) {
        *out = find_known(s, site->db, schema, t->listed_name);
    }
    return rc;
}

const struct dr_sql_column *subject_column_of(const struct dr_sql_table *t, const char *path)
{
    char name[NAME_BYTES];
    dr_copy_text(name, sizeof name, path);
    const struct dr_sql_column *c = dr_sql_table_column(t, name);
    for (char *dot; c == NULL && (dot = strrchr(name, '.')) != NULL;) {
        *dot = '\0';
        c = dr_sql_table_column(t, name);
    }
    return c;
}

static void need_column(struct subject_search *s, const struct subject_site *site,
                        const char *where, const char *name, bool is_there)
{
    if (!is_there) {
        subject_fail(s, DR_INPUT, "%s: the table %s has no column %s", where, site->table->name,
                     name);
    }
}

static void check_columns(struct subject_search *s, const struct subject_site *site)
{
    const struct dr_subject_place *p = site->place;
    const char *name;
    json_t *value;
    for (uint32_t i = 0; i < p->lookup_count; i++) {
        for (uint32_t k = 0; k < p->lookup[i].term_count; k++) {
            const struct dr_subject_term *t = &p->lookup[i].term[k];
            need_column(s, site, t->where, t->field,
                        dr_sql_table_column(site->table, t->field) != NULL);
        }
    }
    json_object_foreach(site->wanted, name, value)
    {
        need_column(s, site, json_string_value(value), name,
                    subject_column_of(site->table, name) != NULL);
    }
    json_object_foreach((json_t *)p->mask, name, value)
    {
        need_column(s, site, p->where, name, dr_sql_table_column(site->table, name) != NULL);
    }
}

/* A table with a dot in its name wins over SCHEMA.TABLE. */
static void describe_place(struct subject_search *s, struct subject_site *site)
{
    const struct dr_subject_place *p = site->place;
    const char *dot = strchr(p->table, '.');
    site->db = connect_to(s, site);
    if (site->db == NULL) {
        return;
    }
    const char *schema = p->database != NULL  ? p->database
                         : site->root != site ? site->root->table->schema
                                              : dr_sqldb_info(site->db)->schema;
    if (schema == NULL || schema[0] == '\0') {
        subject_fail(s, DR_INPUT, "%s: name its \"database\"", p->where);
        return;
    }
    enum dr_code rc = describe(s, site, schema, p->table, &site->table);
    if ((rc == DR_NOT_FOUND || rc == DR_DENIED) && dot != NULL) {
        schema = dr_arena_printf(s->arena, "%.*s", (int)(dot - p->table), p->table);
        rc = schema == NULL ? dr_fail_nomem(&s->err)
                            : describe(s, site, schema, dot + 1, &site->table);
    }
    if (subject_check(s, site, rc)) {
        check_columns(s, site);
    }
}

/* ---- links ---- */

bool subject_mask_releases(const struct subject_site *site, const struct dr_sql_foreign_key *k)
{
    const char *name;
    json_t *mask;
    json_object_foreach((json_t *)(site->is_listed ? site->place->mask : NULL), name, mask)
    {
        const bool is_null = json_is_null(mask) ||
                             (json_is_string(mask) && strcmp(json_string_value(mask), "null") == 0);
        for (uint32_t i = 0; is_null && i < k->columns.count; i++) {
            if (dr_sql_table_column(site->table, name) ==
                dr_sql_table_column(site->table, k->child_column[i])) {
                return true;
            }
        }
    }
    return false;
}

static bool is_nullable(const struct subject_link *l)
{
    for (uint32_t i = 0; i < l->key->columns.count; i++) {
        const struct dr_sql_column *c = dr_sql_table_column(l->table, l->key->child_column[i]);
        if (c == NULL || !c->is_nullable) {
            return false;
        }
    }
    return true;
}

static bool resets(const struct dr_sql_foreign_key *k)
{
    return k->on_delete == DR_SQL_SET_NULL || k->on_delete == DR_SQL_SET_DEFAULT;
}

/* A key from the root's table, or from that of a place on the way to it, leads to other people:
 * those whom the person has invited, or the other members of the person's team. */
static bool leads_back(const struct subject_search *s, const struct subject_link *l)
{
    const struct subject_site *root = l->parent->root;
    for (size_t i = 0; i <= root->index; i++) {
        const struct subject_site *other = s->site[i];
        if (other->table == l->table &&
            (other == root || dr_subject_place_needs(root->place, other->place))) {
            return true;
        }
    }
    return l->table == l->parent->table && l->key->on_delete != DR_SQL_CASCADE && is_nullable(l);
}

static struct subject_site *find_listed(const struct subject_search *s,
                                        const struct subject_link *l)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (s->site[i]->table == l->table && s->site[i]->root == l->parent->root) {
            return s->site[i];
        }
    }
    return NULL;
}

/* Whether another place of the map says what happens to the table's rows, and they must not simply
 * share the fate of their parent. */
static bool is_decided_elsewhere(const struct subject_search *s, const struct subject_link *l)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (s->site[i]->table == l->table &&
            (s->site[i]->action != DR_SUBJECT_DELETE || l->parent->action != DR_SUBJECT_DELETE)) {
            return true;
        }
    }
    return false;
}

static struct subject_site *find_unlisted(struct subject_search *s, const struct subject_link *l)
{
    const struct subject_site *parent = l->parent;
    const bool is_deleted = parent->action == DR_SUBJECT_DELETE;
    for (size_t i = s->map->place_count; i < s->site_count; i++) {
        if (s->site[i]->table == l->table && s->site[i]->root == parent->root &&
            (s->site[i]->action == DR_SUBJECT_DELETE) == is_deleted) {
            return s->site[i];
        }
    }
    struct subject_site *site = subject_site_add(s, parent->root->place);
    if (site != NULL) {
        site->root = parent->root;
        site->db = parent->db;
        site->table = l->table;
        site->name = subject_shown_name(s, parent->root, l->table);
        site->action = is_deleted ? DR_SUBJECT_DELETE : DR_SUBJECT_KEEP;
        site->reason =
            is_deleted ? NULL
            : parent->reason != NULL
                ? parent->reason
                : dr_arena_printf(s->arena, "they belong to rows of %s, which stay", parent->name);
    }
    return site;
}

/* Rows that stay can only lose their parent if a mask takes the reference away first. */
static void release(struct subject_search *s, struct subject_link *l)
{
    const struct subject_site *staying = l->child;
    bool is_possible = false;
    l->rule = SUBJECT_GONE_BEFORE;
    for (size_t i = 0; i < s->map->place_count; i++) {
        struct subject_site *site = s->site[i];
        if (site->table == l->table && (l->child == NULL || l->child == site)) {
            const bool is_releasing = subject_mask_releases(site, l->key);
            site->is_releasing = site->is_releasing || is_releasing;
            is_possible = is_possible || is_releasing || site->action == DR_SUBJECT_DELETE;
            staying = site;
        }
    }
    if (!is_possible && staying != NULL) {
        subject_fail(s, DR_REFUSED,
                     "%s: its rows stay, but their column %s refers to rows of %s, which are "
                     "deleted; %smask %s instead of deleting it",
                     staying->place->where, l->key->child_column[0], l->parent->name,
                     is_nullable(l) ? "mask that column with null, or " : "", l->parent->name);
    }
}

static void decide(struct subject_search *s, struct subject_link *l)
{
    const bool is_deleted = l->parent->action == DR_SUBJECT_DELETE;
    struct subject_site *listed = find_listed(s, l);
    if (leads_back(s, l)) {
        if (is_deleted && !resets(l->key)) {
            l->rule = is_nullable(l) ? SUBJECT_SET_NULL : SUBJECT_GONE_BEFORE;
        }
    } else if (listed != NULL) {
        l->child = listed;
        listed->is_reached = true;
        if (listed->action == DR_SUBJECT_DELETE) {
            listed->has_own_job = listed->has_own_job || !is_deleted;
            l->rule = is_deleted && resets(l->key) ? SUBJECT_DELETE : SUBJECT_AS_DECLARED;
        } else if (is_deleted && !resets(l->key)) {
            release(s, l);
        }
    } else if (resets(l->key)) {
        return;
    } else if (!is_decided_elsewhere(s, l)) {
        l->child = find_unlisted(s, l);
    } else if (is_deleted) {
        release(s, l);
    }
}

static bool is_same_key(const struct subject_link *a, const struct subject_link *b)
{
    bool is_same = a->parent == b->parent && a->table == b->table &&
                   a->key->columns.count == b->key->columns.count;
    for (uint32_t i = 0; is_same && i < a->key->columns.count; i++) {
        is_same = strcmp(a->key->child_column[i], b->key->child_column[i]) == 0 &&
                  strcmp(a->key->parent_column[i], b->key->parent_column[i]) == 0;
    }
    return is_same;
}

static void add_link(struct subject_search *s, struct subject_site *parent,
                     const struct dr_sql_foreign_key *k)
{
    const bool is_partition = k->root_table != NULL;
    struct subject_link *l = dr_arena_alloc(s->arena, sizeof *l);
    if (k->columns.count == 0 || k->columns.count > DR_KEY_PARTS_MAX) {
        subject_fail(s, DR_DENIED,
                     "%s: %s.%s refers to %s by a key that this login may not see, or that has "
                     "more than %d columns",
                     parent->place->where, k->child_schema, k->child_table, parent->name,
                     DR_KEY_PARTS_MAX);
    }
    if (!subject_have(s, l != NULL &&
                             DR_ARRAY_GROW_IN(s->arena, s->link, s->link_count, s->link_room))) {
        return;
    }
    *l = (struct subject_link){.parent = parent, .key = k};
    if (subject_check(s, parent,
                      describe(s, parent, is_partition ? k->root_schema : k->child_schema,
                               is_partition ? k->root_table : k->child_table, &l->table))) {
        for (size_t i = 0; i < s->link_count; i++) {
            l->is_repeated = l->is_repeated || is_same_key(s->link[i], l);
        }
        s->link[s->link_count++] = l;
        decide(s, l);
    }
}

static void add_links(struct subject_search *s, struct subject_site *site)
{
    for (uint32_t i = 0; subject_ok(s) && i < site->table->child_count; i++) {
        add_link(s, site, &site->table->child[i]);
    }
}

/* The links are also the list of sites that are yet to be followed. */
static void follow_root(struct subject_search *s, struct subject_site *root)
{
    const size_t first = s->link_count;
    add_links(s, root);
    for (size_t i = first; subject_ok(s) && i < s->link_count; i++) {
        bool is_new = s->link[i]->child != NULL;
        for (size_t k = first; is_new && k < i; k++) {
            is_new = s->link[k]->child != s->link[i]->child;
        }
        if (is_new) {
            add_links(s, s->link[i]->child);
        }
    }
}

/* An erasure reads a child only if something depends on its rows. The plan of its parent's job
 * counts the others. */
static void choose_read(struct subject_search *s)
{
    for (size_t i = 0; i < s->site_count; i++) {
        struct subject_site *site = s->site[i];
        site->is_read =
            site->table != NULL &&
            (!s->is_erasing || s->has_holds || site->root == site || site->has_own_job ||
             site->action != DR_SUBJECT_DELETE || json_object_size(site->wanted) > 0);
        for (size_t k = 0; site->table != NULL && k < s->site_count; k++) {
            site->is_read = site->is_read || (k != i && s->site[k]->table == site->table);
        }
    }
    for (bool has_changed = true; has_changed;) {
        has_changed = false;
        for (size_t i = 0; i < s->link_count; i++) {
            const struct subject_link *l = s->link[i];
            if (!l->parent->is_read &&
                (l->child != NULL ? l->child->is_read : l->rule == SUBJECT_GONE_BEFORE)) {
                has_changed = l->parent->is_read = true;
            }
        }
    }
}

void subject_tables_model(struct subject_search *s)
{
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        if (s->site[i]->place->kind == DR_SUBJECT_SQL) {
            describe_place(s, s->site[i]);
        }
    }
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        struct subject_site *site = s->site[i];
        if (site->root == site && site->table != NULL) {
            follow_root(s, site);
        } else if (site->root != site && !site->is_reached) {
            subject_fail(s, DR_INPUT,
                         "%s: no identity reaches this place, because no foreign key leads to it "
                         "from %s; give it \"find\"",
                         site->place->where, site->root->name);
        }
    }
    for (size_t i = 0; subject_ok(s) && i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        if (site->table != NULL && site->table->may_hide_rows &&
            !json_is_true(json_object_get(site->place->option, "allow_row_security"))) {
            subject_fail(s, DR_REFUSED,
                         "%s: row security may hide the person's rows of %s from this login; use "
                         "another, or set allow_row_security under \"options\"",
                         site->place->where, site->table->name);
        }
    }
    if (subject_ok(s)) {
        choose_read(s);
    }
}
