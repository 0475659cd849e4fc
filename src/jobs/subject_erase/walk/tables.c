/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the tables of a map's SQL places, and lists the references that lead to them. Reads
 * only the catalog. */
#include <string.h>
#include <strings.h>

#include "base/array.h"
#include "base/words.h"
#include "engine/privacy/subject/guess.h"
#include "jobs/subject_erase/walk/search.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/table/columns.h"

constexpr size_t NAME_BYTES = 256;

/* ---- descriptions ---- */

static bool remember(struct subject_search *s, struct subject_table entry)
{
    DR_ARRAY_GROW_IN(s->arena, s->table, s->table_count, s->table_room);
    if (!subject_ok(s)) {
        dr_sql_table_destroy(entry.table);
        dr_sqldb_close(entry.table == nullptr ? entry.db : nullptr);
        return false;
    }
    s->table[s->table_count++] = entry;
    return true;
}

static struct dr_sqldb *connect_to(struct subject_search *s, const struct subject_site *site)
{
    const char *url = site->place->url;
    struct dr_sqldb *db = nullptr;
    for (size_t i = 0; i < s->table_count; i++) {
        if (strcmp(s->table[i].url, url) == 0) {
            return s->table[i].db;
        }
    }
    const enum dr_code rc = dr_sqldb_open_any(url, &db, &s->err);
    return subject_check(s, site, rc) && remember(s, (struct subject_table){.url = url, .db = db})
               ? db
               : nullptr;
}

void subject_tables_close(struct subject_search *s)
{
    for (size_t i = 0; i < s->table_count; i++) {
        dr_sqldb_close(s->table[i].table == nullptr ? s->table[i].db : nullptr);
        s->table[i].db = nullptr;
    }
}

static const struct dr_sql_table *find_known(const struct subject_search *s,
                                             const struct dr_sqldb *db, const char *schema,
                                             const char *name)
{
    for (size_t i = 0; i < s->table_count; i++) {
        const struct dr_sql_table *t = s->table[i].table;
        if (t != nullptr && s->table[i].db == db && strcmp(t->schema, schema) == 0 &&
            (t->dialect == DR_SQL_SQLITE ? strcasecmp : strcmp)(t->listed_name, name) == 0) {
            return t;
        }
    }
    return nullptr;
}

bool subject_key_allows_null(const struct dr_sql_table *t)
{
    if (t->unique_count == 0 || t->unique[0].is_primary) {
        return false;
    }
    for (uint32_t i = 0; i < t->key.count; i++) {
        if (t->column[t->key.at[i]].is_nullable) {
            return true;
        }
    }
    return false;
}

bool subject_row_has_key(const struct dr_sql_table *t, const json_t *row)
{
    for (uint32_t i = 0; i < t->key.count; i++) {
        if (dr_json_get_text(row, t->column[t->key.at[i]].name) == nullptr) {
            return false;
        }
    }
    return t->key.count > 0;
}

static bool can_be_key(const struct dr_sql_table *t, const struct dr_sql_columns *columns)
{
    for (uint32_t i = 0; i < columns->count; i++) {
        if (!t->column[columns->at[i]].is_archived) {
            return false;
        }
    }
    return columns->count <= DR_KEY_PARTS_MAX;
}

/* Whether a foreign key or a link of the map refers to the column. */
static bool is_target(const struct subject_search *s, const struct dr_sql_table *t, uint32_t column)
{
    for (uint32_t i = 0; i < t->child_count; i++) {
        if (dr_sql_columns_have(&t->child[i].columns, column)) {
            return true;
        }
    }
    for (uint32_t i = 0; i < s->map->link_count; i++) {
        const struct dr_subject_link *link = &s->map->link[i];
        if (dr_is_same_text(link->to_table, t->listed_name) &&
            dr_is_same_text(link->to_column, t->column[column].name)) {
            return true;
        }
    }
    return false;
}

/* Gives a table without a key a unique index that allows NULL as its key, preferably one that
 * others refer to. It tells all rows apart that have values there. The converter goes without,
 * because its rules must not change. */
static void take_nullable_key(const struct subject_search *s, struct dr_sql_table *t)
{
    if (t == nullptr || t->key.count > 0 || !dr_subject_map_has_links(s->map)) {
        return;
    }
    for (uint32_t i = t->unique_count; i-- > 0;) {
        const struct dr_sql_columns *columns = &t->unique[i].columns;
        if (can_be_key(t, columns) && (t->key.count == 0 || !is_target(s, t, t->key.at[0]))) {
            t->key = *columns;
        }
    }
}

/* Each table is described once, so equal tables have equal pointers. Adds a new one to s->table. A
 * failure is only in s->err; pass its code to subject_check. */
static enum dr_code describe(struct subject_search *s, const struct subject_site *site,
                             const char *schema, const char *name, const struct dr_sql_table **out)
{
    struct dr_sql_table *t = nullptr;
    *out = find_known(s, site->db, schema, name);
    const enum dr_code rc =
        *out != nullptr ? DR_OK
                        : dr_sql_table_read(site->db, schema, name,
                                            DR_SQL_CHILDREN | DR_SQL_UNENFORCED, &t, &s->err);
    if (t != nullptr &&
        remember(s, (struct subject_table){.url = site->place->url, .db = site->db, .table = t})) {
        *out = find_known(s, site->db, schema, t->listed_name);
    }
    return rc;
}

size_t subject_table_index(const struct subject_search *s, const struct dr_sql_table *t)
{
    size_t i = 0;
    while (s->table[i].table != t) {
        i++;
    }
    return i;
}

const struct dr_sql_column *subject_column_of(const struct dr_sql_table *t, const char *path)
{
    char name[NAME_BYTES];
    dr_copy_text(name, sizeof name, path);
    const struct dr_sql_column *c = dr_sql_table_column(t, name);
    for (char *dot; c == nullptr && (dot = strrchr(name, '.')) != nullptr;) {
        *dot = '\0';
        c = dr_sql_table_column(t, name);
    }
    return c;
}

static void need_column(struct subject_search *s, const struct dr_sql_table *t, const char *where,
                        const char *name, bool is_there)
{
    if (!is_there) {
        subject_fail(
            s, DR_INPUT,
            "%s: the table %s has no column %s; correct that name, or the entry's \"table\"", where,
            t->name, name);
    }
}

void subject_check_columns(struct subject_search *s, const struct subject_site *site,
                           const json_t *names)
{
    DR_JSON_EACH (entry, names) {
        const char *name = json_string_value(entry);
        need_column(s, site->table, site->place->where, name,
                    dr_sql_table_column(site->table, name) != nullptr);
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
            need_column(s, site->table, t->where, t->field,
                        subject_column_of(site->table, t->field) != nullptr);
        }
    }
    for (size_t i = 0; i < site->wanted.count; i++) {
        name = dr_set_key(&site->wanted, i, nullptr);
        need_column(s, site->table, site->wanted_by[i], name,
                    subject_column_of(site->table, name) != nullptr);
    }
    json_object_foreach((json_t *)p->mask, name, value)
    {
        need_column(s, site->table, p->where, name,
                    subject_column_of(site->table, name) != nullptr);
    }
    subject_check_columns(s, site, p->mentions);
}

/* A table with a dot in its name wins over SCHEMA.TABLE. */
static bool describe_named(struct subject_search *s, const struct subject_site *site,
                           const char *schema, const char *name, const struct dr_sql_table **out)
{
    const char *dot = strchr(name, '.');
    enum dr_code rc = describe(s, site, schema, name, out);
    if ((rc == DR_NOT_FOUND || rc == DR_DENIED) && dot != nullptr) {
        schema = dr_arena_printf(s->arena, "%.*s", (int)(dot - name), name);
        rc = describe(s, site, schema, dot + 1, out);
    }
    return subject_check(s, site, rc) && *out != nullptr;
}

/* The places that name their tables as `site` does. */
static void expect_places(const struct subject_search *s, const struct subject_site *site,
                          const char *schema)
{
    for (size_t i = site->index; site->root == site && i < s->map->place_count; i++) {
        const struct dr_subject_place *p = s->site[i]->place;
        if (strcmp(p->url, site->place->url) == 0 &&
            (p->database == nullptr || strcmp(p->database, schema) == 0)) {
            dr_sqldb_catalog_expect(site->db, schema, p->table);
        }
    }
}

static void describe_place(struct subject_search *s, struct subject_site *site)
{
    const struct dr_subject_place *p = site->place;
    site->db = connect_to(s, site);
    if (site->db == nullptr) {
        return;
    }
    const char *schema = dr_sqldb_info(site->db)->schema;
    if (p->database != nullptr) {
        schema = p->database;
    } else if (site->root != site && !p->is_table_rule) {
        schema = site->root->table->schema;
    }
    if (schema == nullptr || schema[0] == '\0') {
        subject_fail(s, DR_INPUT, "%s: name its \"database\"", p->where);
        return;
    }
    dr_sql_table_expect_family(site->db, schema, p->table);
    expect_places(s, site, schema);
    if (describe_named(s, site, schema, p->table, &site->table)) {
        check_columns(s, site);
    }
}

bool subject_is_unique(const struct dr_sql_table *t, const char *const *path, uint32_t count)
{
    for (uint32_t u = 0; u <= t->unique_count; u++) {
        const struct dr_sql_columns *all = u < t->unique_count ? &t->unique[u].columns : &t->key;
        uint32_t found = 0;
        for (uint32_t n = 0; n < all->count; n++) {
            uint32_t i = 0;
            while (i < count && dr_sql_table_column(t, path[i]) != &t->column[all->at[n]]) {
                i++;
            }
            found += i < count;
        }
        if (found > 0 && found == all->count) {
            return true;
        }
    }
    return false;
}

void subject_table_need(struct subject_search *s, const struct dr_sql_table *t, const char *column)
{
    (void)dr_set_add_text(&s->table[subject_table_index(s, t)].needed, column);
}

/* ---- references ---- */

static void add_key_columns(const struct dr_sql_foreign_key *k, struct dr_str *out)
{
    for (uint32_t i = 0; i < k->columns.count; i++) {
        dr_str_addf(out, "%s%s", i > 0 ? "+" : "", k->child_column[i]);
    }
}

static const struct dr_subject_link *find_entry(const struct subject_search *s,
                                                const struct dr_sql_table *t,
                                                const struct dr_sql_foreign_key *k)
{
    DR_AUTO(str) struct dr_str columns = {};
    add_key_columns(k, &columns);
    return dr_subject_find_link(s->map, s->table[subject_table_index(s, t)].url, t->schema,
                                t->listed_name, dr_str_text(&columns));
}

const struct dr_subject_link *subject_find_decision(const struct subject_search *s,
                                                    const struct dr_sql_table *t,
                                                    const struct dr_sql_foreign_key *k)
{
    const struct dr_subject_link *link = find_entry(s, t, k);
    const bool is_conditional = link != nullptr && link->when != nullptr;
    return is_conditional ? nullptr : link;
}

const char *subject_link_name(struct subject_search *s, const struct dr_sql_table *t,
                              const struct dr_sql_foreign_key *k)
{
    DR_AUTO(str) struct dr_str name = {};
    const struct subject_table *entry = &s->table[subject_table_index(s, t)];
    if (!dr_is_same_text(t->schema, dr_sqldb_info(entry->db)->schema)) {
        dr_str_addf(&name, "%s.", t->schema);
    }
    dr_str_addf(&name, "%s.", t->listed_name);
    add_key_columns(k, &name);
    return dr_arena_strdup(s->arena, dr_str_text(&name));
}

static void add_reference(struct subject_search *s, struct subject_reference r)
{
    DR_ARRAY_GROW_IN(s->arena, s->reference, s->reference_count, s->reference_room);
    if (subject_ok(s)) {
        s->reference[s->reference_count++] = r;
    }
}

/* Without `names`, the table's key. Returns how many there are. */
static uint32_t read_columns(struct subject_search *s, const struct subject_site *site,
                             const struct dr_sql_table *t, const json_t *names, const char ***out)
{
    const uint32_t count = names != nullptr ? (uint32_t)json_array_size(names) : t->key.count;
    *out = dr_arena_array(s->arena, count + 1, sizeof **out);
    for (uint32_t i = 0; subject_ok(s) && i < count; i++) {
        const char *name = names != nullptr ? json_string_value(json_array_get(names, i))
                                            : t->column[t->key.at[i]].name;
        const struct dr_sql_column *c = dr_sql_table_column(t, name);
        need_column(s, t, site->place->where, name, c != nullptr);
        (*out)[i] = c != nullptr ? c->name : name;
    }
    return count;
}

static bool has_foreign_key(const struct subject_search *s, const struct subject_reference *r)
{
    for (uint32_t i = 0; i < r->parent->child_count; i++) {
        const struct dr_sql_foreign_key *k = &r->parent->child[i];
        const char *table = k->root_table != nullptr ? k->root_table : k->child_table;
        const char *schema = k->root_table != nullptr ? k->root_schema : k->child_schema;
        if (strcmp(table, r->table->listed_name) == 0 && strcmp(schema, r->table->schema) == 0 &&
            subject_find_decision(s, r->table, k) == r->decision) {
            return true;
        }
    }
    return false;
}

void subject_add_relation(struct subject_search *s, const struct subject_site *site,
                          const char *schema, const json_t *relation,
                          const struct dr_subject_link *decision)
{
    const char *child = dr_json_get_text(relation, "table");
    struct dr_sql_foreign_key *k = dr_arena_alloc(s->arena, sizeof *k);
    struct subject_reference r = {.table = site->table, .key = k, .decision = decision};
    if (!subject_ok(s) ||
        !describe_named(s, site, schema, dr_json_get_text(relation, "of"), &r.parent) ||
        (child != nullptr && !describe_named(s, site, schema, child, &r.table)) ||
        (decision != nullptr && has_foreign_key(s, &r))) {
        return;
    }
    *k = (struct dr_sql_foreign_key){.child_schema = r.table->schema,
                                     .child_table = r.table->listed_name};
    k->columns.count =
        read_columns(s, site, r.table, json_object_get(relation, "column"), &k->child_column);
    if (read_columns(s, site, r.parent, json_object_get(relation, "references"),
                     &k->parent_column) != k->columns.count ||
        k->columns.count == 0 || k->columns.count > DR_KEY_PARTS_MAX) {
        subject_fail(s, DR_INPUT,
                     "%s: the relation from %s does not fit the key of %s; name the columns it "
                     "refers to with \"%s\"",
                     site->place->where, r.table->name, r.parent->name,
                     decision != nullptr ? "to" : "references");
    }
    add_reference(s, r);
}

/* ---- the links of a map that name their target ---- */

static void add_identity_column(struct subject_search *s, const struct subject_site *site,
                                const char *schema, const struct dr_subject_link *link)
{
    struct subject_identity_column c = {link, .column = link->column,
                                        .confirmed_by = link->confirmed_by};
    if (!describe_named(s, site, schema, link->table, &c.table)) {
        return;
    }
    const char *const names[] = {c.column, c.confirmed_by};
    for (size_t i = 0; i < 2 && names[i] != nullptr; i++) {
        need_column(s, c.table, link->where, names[i],
                    dr_sql_table_column(c.table, names[i]) != nullptr);
        subject_table_need(s, c.table, names[i]);
    }
    DR_ARRAY_GROW_IN(s->arena, s->identity_column, s->identity_column_count,
                     s->identity_column_room);
    s->identity_column[s->identity_column_count++] = c;
}

/* Those that map_implied.c has turned into lookups need nothing more. */
static bool needs_tables(const struct dr_subject_link *link)
{
    if (link->identity != nullptr) {
        return link->proposed == DR_SUBJECT_SAME_PERSON;
    }
    return link->to_table != nullptr && link->when == nullptr &&
           link->meaning != DR_SUBJECT_UNRELATED;
}

/* `first` is the store's first site. */
static void add_named_links(struct subject_search *s, const struct subject_site *first)
{
    const char *usual = dr_sqldb_info(first->db)->schema;
    const char *schema = usual != nullptr && usual[0] != '\0' ? usual : first->table->schema;
    for (uint32_t i = 0; i < s->map->link_count; i++) {
        const struct dr_subject_link *link = &s->map->link[i];
        if (needs_tables(link) && strcmp(link->url, first->place->url) == 0) {
            dr_sqldb_catalog_expect(first->db, schema, link->table);
        }
    }
    for (uint32_t i = 0; subject_ok(s) && i < s->map->link_count; i++) {
        const struct dr_subject_link *link = &s->map->link[i];
        if (!needs_tables(link) || strcmp(link->url, first->place->url) != 0) {
            continue;
        }
        const struct dr_subject_place place = {
            .where = link->where, .url = link->url, .traits = first->place->traits};
        const struct subject_site site = {.place = &place, .db = first->db};
        if (link->identity != nullptr) {
            add_identity_column(s, &site, schema, link);
            continue;
        }
        DR_AUTO(json)
        json_t *relation = json_pack("{s:s, s:o, s:s, s:o}", "table", link->table, "column",
                                     dr_subject_link_columns(link->column), "of", link->to_table,
                                     "references", dr_subject_link_columns(link->to_column));
        if (subject_have(s, relation != nullptr)) {
            subject_add_relation(s, &site, schema, relation, link);
        }
    }
}

/* ---- foreign keys ---- */

static void expect_children(const struct subject_site *site, const struct dr_sql_table *parent)
{
    for (uint32_t i = 0; i < parent->child_count; i++) {
        if (parent->child[i].root_table == nullptr) {
            dr_sqldb_catalog_expect(site->db, parent->child[i].child_schema,
                                    parent->child[i].child_table);
        }
    }
}

/* `site` is the place from which the table was reached. */
static void add_foreign_keys(struct subject_search *s, const struct subject_site *site,
                             const struct dr_sql_table *parent)
{
    for (uint32_t i = 0; subject_ok(s) && i < parent->child_count; i++) {
        const struct dr_sql_foreign_key *k = &parent->child[i];
        const bool is_partition = k->root_table != nullptr;
        struct subject_reference r = {
            .parent = parent, .key = k, .is_declared = !k->is_implied && !k->is_unenforced};
        if (k->columns.count == 0 || k->columns.count > DR_KEY_PARTS_MAX) {
            subject_fail(s, DR_DENIED,
                         "%s: %s.%s refers to %s by a key that this login may not see, or that has "
                         "more than %d columns",
                         site->place->where, k->child_schema, k->child_table, parent->name,
                         DR_KEY_PARTS_MAX);
        } else if (subject_check(s, site,
                                 describe(s, site, is_partition ? k->root_schema : k->child_schema,
                                          is_partition ? k->root_table : k->child_table,
                                          &r.table))) {
            r.decision = find_entry(s, r.table, k);
            if (r.decision != nullptr && r.decision->when != nullptr) {
                subject_fail(s, DR_INPUT,
                             "%s: %s has a foreign key, so it needs one meaning for all its rows; "
                             "remove \"when\"",
                             r.decision->where, r.decision->name);
            }
            add_reference(s, r);
        }
    }
}

/* Only the keys that own their rows lead further. */
// NOLINTNEXTLINE(misc-no-recursion)
static void add_references(struct subject_search *s, const struct subject_site *site,
                           const struct dr_sql_table *t, subject_owning *owns)
{
    const size_t entry = subject_table_index(s, t);
    if (s->table[entry].is_followed) {
        return;
    }
    s->table[entry].is_followed = true;
    expect_children(site, t);
    add_foreign_keys(s, site, t);
    for (size_t i = 0; subject_ok(s) && i < s->reference_count; i++) {
        if (s->reference[i].parent == t && owns(s, &s->reference[i])) {
            expect_children(site, s->reference[i].table);
        }
    }
    for (size_t i = 0, count = s->reference_count; subject_ok(s) && i < count; i++) {
        if (s->reference[i].parent == t && owns(s, &s->reference[i])) {
            add_references(s, site, s->reference[i].table, owns);
        }
    }
}

void subject_tables_describe_places(struct subject_search *s)
{
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        if (s->site[i]->place->traits->is_sql) {
            describe_place(s, s->site[i]);
        }
    }
}

static bool is_called_people(const struct dr_subject_place *p)
{
    return p->people != nullptr ? json_is_true(p->people) : dr_guess_contains_people(p->table);
}

void subject_tables_list_references(struct subject_search *s, subject_owning *owns)
{
    DR_AUTO(set) struct dr_set stores = {};
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        if (s->site[i]->table != nullptr && dr_set_add_text(&stores, s->site[i]->place->url)) {
            add_named_links(s, s->site[i]);
        }
    }
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        if (s->site[i]->table != nullptr && is_called_people(s->site[i]->place)) {
            take_nullable_key(s, s->table[subject_table_index(s, s->site[i]->table)].table);
        }
    }
    subject_people_choose_sites(s); /* such a key alone makes no table one of people */
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        if (s->site[i]->table != nullptr) {
            add_references(s, s->site[i], s->site[i]->table, owns);
        }
    }
    for (size_t i = 0; i < s->table_count; i++) {
        take_nullable_key(s, s->table[i].table);
    }
}
