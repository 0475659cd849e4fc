/* SPDX-License-Identifier: Apache-2.0 */
/* Knows which archived rows belong to which, by hashes of the values that refer to a parent.
 *
 * A row shares the fate of a parent that stayed out, also where no foreign key is enforced: the
 * children of an old user must not appear under a new user with the same id. */
#include "jobs/sql/family/restore_private.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>

#include "base/hash.h"
#include "engine/undo/undo.h"

/* SQLite and MariaDB ignore the case of column names, and a job may spell them in its own way. */
static uint64_t hash_caseless(uint64_t hash, const char *text, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++) {
        const uint8_t lower = (uint8_t)tolower((unsigned char)text[i]);
        hash = dr_fnv1a(hash, &lower, 1);
    }
    return dr_fnv1a(hash, &(uint64_t){bytes}, sizeof(uint64_t)); /* as in family_value_hash */
}

static uint64_t hash_name(uint64_t hash, const char *name)
{
    return name == nullptr ? hash : dr_fnv1a(hash, name, strlen(name) + 1);
}

static uint64_t salt_of(const json_t *parent)
{
    const json_t *names = json_object_get(parent, "columns");
    uint64_t salt = hash_name(hash_name(DR_FNV_START, dr_json_get_text(parent, "schema")),
                              dr_json_get_text(parent, "table"));
    DR_JSON_EACH (name, names) {
        salt = hash_caseless(salt, json_string_value(name), json_string_length(name));
    }
    return salt;
}

/* Adds an end of a link to a list, if the section is of its table and has its columns. */
static void add_reference(struct family_db *db, const struct family_section *s, const json_t *link,
                          const char *side, struct family_reference **list)
{
    const json_t *end = json_object_get(link, side);
    const json_t *names = json_object_get(end, "columns");
    if (!family_end_is(end, s->shape.schema, s->shape.table)) {
        return;
    }
    struct family_reference ref = {.columns.at =
                                       family_alloc(db, json_array_size(names), sizeof(uint32_t)),
                                   .salt = salt_of(json_object_get(link, "parent")),
                                   .link = link,
                                   .ignores_case = dr_json_get_flag(link, "ignores_case"),
                                   .next = *list};
    for (size_t i = 0; ref.columns.at != nullptr && i < json_array_size(names); i++) {
        uint32_t at = family_shape_find(db, &s->shape, json_string_value(json_array_get(names, i)));
        if (at == s->shape.column_count) {
            return;
        }
        ref.columns.at[ref.columns.count++] = at;
    }
    for (const struct family_reference *known = *list; known != nullptr && list == &s->children;
         known = known->next) {
        if (known->salt == ref.salt) {
            return;
        }
    }
    struct family_reference *added = family_alloc(db, 1, sizeof *added);
    *added = ref;
    *list = added;
}

/* Format 1 does not name the key, so today's is used. */
static struct dr_sql_columns find_key(struct family_restorer *x, const struct dr_sql_shape *shape)
{
    struct dr_sql_columns key = {};
    if (shape->column_count == 0 || shape->column[0].type != nullptr) {
        return shape->key;
    }
    struct dr_sql_location location = family_location(x, shape);
    key.at = family_alloc(x->db, shape->column_count, sizeof *key.at);
    if (location.table == nullptr) {
        return key;
    }
    for (uint32_t k = 0; k < location.table->key.count; k++) {
        for (uint32_t i = 0; i < shape->column_count && key.count == k; i++) {
            if (location.column[i] == &location.table->column[location.table->key.at[k]]) {
                key.at[key.count++] = i;
            }
        }
    }
    return key.count == location.table->key.count ? key : (struct dr_sql_columns){};
}

void family_section_link(struct family_restorer *x, struct family_section *s, const json_t *links)
{
    s->identity = (struct family_reference){
        .columns = find_key(x, &s->shape),
        .salt = ~hash_name(hash_name(DR_FNV_START, s->shape.schema), s->shape.table)};
    for (size_t i = 0; i < json_array_size(links); i++) {
        add_reference(x->db, s, json_array_get(links, i), "child", &s->parents);
        add_reference(x->db, s, json_array_get(links, i), "parent", &s->children);
    }
}

static bool has_columns_of(struct family_restorer *x, const json_t *end, struct dr_sql_shape shape)
{
    shape.schema = dr_json_get_text(end, "schema");
    shape.table = dr_json_get_text(end, "table");
    const struct dr_sql_location location = family_location(x, &shape);
    uint32_t found = 0;
    while (location.table != nullptr && found < shape.column_count &&
           location.column[found] != nullptr) {
        found++;
    }
    return found == shape.column_count;
}

/* Format 1: in today's links, a parent renamed since the purge gets its archived name back. */
void family_follow_rename(struct family_restorer *x, const struct dr_sql_shape *shape,
                          json_t *links, const json_t *archived)
{
    if (family_location(x, shape).table != nullptr) {
        return;
    }
    for (size_t i = 0; family_ok(x->db) && i < json_array_size(links); i++) {
        json_t *end = json_object_get(json_array_get(links, i), "parent");
        const char *table = dr_json_get_text(end, "table");
        const char *qualified =
            dr_sql_format(&x->db->x, "%s.%s", dr_json_get_text(end, "schema"), table);
        if (json_object_get(archived, table) == nullptr &&
            json_object_get(archived, qualified) == nullptr && has_columns_of(x, end, *shape)) {
            family_have(x->db,
                        json_object_set_new(end, "schema", json_string(shape->schema)) == 0 &&
                            json_object_set_new(end, "table", json_string(shape->table)) == 0);
        }
    }
}

static uint64_t hash_value(uint64_t hash, const struct dr_value *v, bool ignores_case)
{
    return ignores_case && v->type == DR_V_TEXT ? hash_caseless(hash, v->data, v->len)
                                                : family_value_hash(hash, v);
}

static bool meets_when(struct family_db *db, const struct family_section *s, const json_t *link,
                       const struct dr_value *value)
{
    DR_JSON_MEMBERS (name, wanted, json_object_get(link, "when")) {
        const struct dr_value text = {.type = DR_V_TEXT,
                                      .data = json_string_value(wanted),
                                      .len = json_string_length(wanted)};
        bool is_caseless = db->x.dialect == DR_SQL_MARIADB;
        uint32_t at = family_shape_find(db, &s->shape, name);
        if (at == s->shape.column_count ||
            hash_value(0, &value[at], is_caseless) != hash_value(0, &text, is_caseless)) {
            return false;
        }
    }
    return true;
}

uint64_t family_reference_hash(const struct family_reference *ref, const struct dr_sql_row *row)
{
    uint64_t hash = ref->salt;
    if (row->value == nullptr || ref->columns.count == 0) {
        return 0;
    }
    for (uint32_t k = 0; k < ref->columns.count; k++) {
        const struct dr_value *v = &row->value[ref->columns.at[k]];
        if (v->type == DR_V_NULL) {
            return 0;
        }
        hash = hash_value(hash, v, ref->ignores_case);
    }
    return hash | 1;
}

/* A changed row depends only on the parents that its reset columns named. */
uint64_t family_parent_hash(struct family_db *db, const struct family_section *s,
                            const struct family_reference *ref, const struct dr_sql_row *row)
{
    bool is_relevant = s->reset == nullptr;
    for (uint32_t k = 0; !is_relevant && k < ref->columns.count; k++) {
        is_relevant =
            json_object_get(s->reset, s->shape.column[ref->columns.at[k]].name) != nullptr;
    }
    uint64_t hash = is_relevant ? family_reference_hash(ref, row) : 0;
    return hash != 0 && meets_when(db, s, ref->link, row->value) ? hash : 0;
}

void family_note_present(struct family_restorer *x, const struct family_section *s)
{
    for (const struct family_reference *ref = s->children; ref != nullptr; ref = ref->next) {
        for (size_t i = 0; i < s->count; i++) {
            family_counts_set(x->db, &x->present, family_reference_hash(ref, &s->row[i]), 1);
        }
    }
}

static struct dr_sql_shape shape_of_parent(struct family_db *db, const json_t *link)
{
    const json_t *end = json_object_get(link, "parent");
    const json_t *names = json_object_get(end, "columns");
    struct dr_sql_shape shape = {
        .schema = dr_json_get_text(end, "schema"),
        .table = dr_json_get_text(end, "table"),
        .column = family_alloc(db, json_array_size(names), sizeof *shape.column)};
    for (size_t i = 0; i < json_array_size(names); i++) {
        shape.column[shape.column_count++].name = json_string_value(json_array_get(names, i));
    }
    return shape;
}

/* A parent that cannot be found under its archived names is left to the server's own check. */
static bool has_parent(struct family_restorer *x, const struct dr_sql_location *parent,
                       const struct family_reference *ref, const struct dr_value *value)
{
    DR_AUTO(str) struct dr_str condition = {};
    bool is_found = parent->table != nullptr;
    for (uint32_t k = 0; is_found && k < ref->columns.count; k++) {
        is_found = parent->column[k] != nullptr;
    }
    if (!is_found) {
        return !x->follows_damage;
    }
    for (uint32_t k = 0; k < ref->columns.count; k++) {
        dr_str_addf(&condition, "%s%s = ", k > 0 ? " AND " : "", parent->column[k]->quoted);
        dr_sql_table_add_literal(parent->table, parent->column[k], &value[ref->columns.at[k]],
                                 &condition);
    }
    is_found = dr_sql_count(&x->db->x, "SELECT 1 FROM %s WHERE %s LIMIT 1", parent->table->quoted,
                            dr_str_text(&condition)) > 0;
    return is_found;
}

static bool is_known(const struct family_restorer *x, uint64_t hash)
{
    return hash == 0 || family_counts_get(&x->present, hash) + family_counts_get(&x->lost, hash) +
                                family_counts_get(&x->missing, hash) +
                                family_counts_get(&x->assumed, hash) >
                            0;
}

/* A login need not be allowed to read the parents that the job does not reach. */
static void find_parents_of(struct family_restorer *x, const struct family_section *s,
                            const struct family_reference *ref)
{
    struct family_db *db = x->db;
    struct dr_sql_location parent = {};
    bool is_placed = false;
    for (size_t i = 0; family_ok(db) && i < s->count; i++) {
        uint64_t hash = family_parent_hash(db, s, ref, &s->row[i]);
        if (is_known(x, hash)) {
            continue;
        }
        if (!is_placed) {
            struct dr_sql_shape shape = shape_of_parent(db, ref->link);
            shape.schema = x->schema != nullptr ? x->schema : shape.schema;
            dr_sql_exec(&db->x, "SAVEPOINT parents");
            parent = family_location(x, &shape);
            is_placed = true;
        }
        bool is_there = has_parent(x, &parent, ref, s->row[i].value);
        if (family_ok(db)) {
            family_counts_set(db, is_there ? &x->present : &x->missing, hash, 1);
        }
    }
    if (is_placed && (db->x.rc == DR_DENIED || family_is_refusal(db))) {
        (void)family_result(db, nullptr);
        dr_sql_exec(&db->x, "ROLLBACK TO SAVEPOINT parents");
    }
    family_set(db, is_placed ? "RELEASE SAVEPOINT parents" : nullptr);
}

void family_find_parents(struct family_restorer *x, const struct family_section *s,
                         bool also_purged)
{
    for (const struct family_reference *ref = s->parents; ref != nullptr; ref = ref->next) {
        if (dr_json_get_flag(ref->link, "enforced") ||
            (also_purged && dr_json_get_flag(ref->link, "purged"))) {
            find_parents_of(x, s, ref);
        }
    }
}

bool family_is_orphan(struct family_restorer *x, const struct family_section *s,
                      struct dr_sql_row *row)
{
    const char *reason = nullptr;
    if (dr_undo_is_withheld(&row->reject)) {
        return true;
    }
    if (x->lost.count + x->missing.count == 0 && !x->is_root_damaged) {
        return false;
    }
    for (const struct family_reference *ref = s->parents; ref != nullptr; ref = ref->next) {
        uint64_t hash = family_parent_hash(x->db, s, ref, row);
        uint64_t disposition = hash == 0 ? 0 : family_counts_get(&x->lost, hash);
        if (disposition == 1 + DR_DISPOSITION_CONFLICT) {
            row->reject = (struct dr_reject){.cause = DR_REJECT_PARENT_CONFLICT,
                                             .reason = "its parent was not put back"};
            return true;
        }
        if (disposition == FAMILY_LOST_UNCHOSEN) {
            reason =
                dr_sql_format(&x->db->x, "its parent in %s is still deleted; restore that row too",
                              dr_json_get_text(json_object_get(ref->link, "parent"), "table"));
        } else if (disposition != 0) {
            reason = "its parent was not put back";
        } else if (hash != 0 && x->is_root_damaged && dr_json_get_flag(ref->link, "purged")) {
            reason = "it belonged to a row in a damaged part of the archive";
        } else if (hash != 0 && family_counts_get(&x->missing, hash) > 0) {
            reason = "its parent is missing";
        }
    }
    if (reason != nullptr) {
        row->reject = (struct dr_reject){.cause = DR_REJECT_PARENT_MISFIT, .reason = reason};
    }
    return reason != nullptr;
}

static bool are_same_columns(const struct dr_sql_columns *a, const struct dr_sql_columns *b)
{
    return a->count == b->count && memcmp(a->at, b->at, a->count * sizeof *a->at) == 0;
}

bool family_has_assumed_parent(struct family_restorer *x, const struct family_section *s,
                               const struct dr_sql_row *row, const struct dr_sql_columns *columns)
{
    for (const struct family_reference *ref = s->parents; ref != nullptr && x->assumed.count > 0;
         ref = ref->next) {
        uint64_t hash = family_parent_hash(x->db, s, ref, row);
        const bool is_asked = columns == nullptr || are_same_columns(columns, &ref->columns);
        if (is_asked && hash != 0 && family_counts_get(&x->assumed, hash) > 0) {
            return true;
        }
    }
    return false;
}

uint64_t family_row_identity(const struct family_section *s, const struct dr_sql_row *row)
{
    for (uint32_t k = 0; s->identity.columns.count == 0 && k < s->shape.column_count; k++) {
        if (s->shape.column[k].is_rowid && row->value != nullptr) {
            return family_value_hash(s->identity.salt, &row->value[k]) | 1;
        }
    }
    return family_reference_hash(&s->identity, row);
}

static void lose_hash(struct family_restorer *x, uint64_t hash, const struct dr_sql_row *row,
                      json_t *marks)
{
    if (hash == 0) {
        return;
    }
    family_counts_set(x->db, &x->lost, hash,
                      1 + (uint64_t)dr_reject_disposition(row->reject.cause));
    if (marks != nullptr) {
        family_have(x->db, json_array_append_new(marks, json_sprintf("%" PRIx64, hash)) == 0);
    }
}

void family_lose(struct family_restorer *x, const struct family_section *s,
                 const struct dr_sql_row *row, json_t *marks)
{
    lose_hash(x, family_row_identity(s, row), row, marks);
    for (const struct family_reference *ref = s->children; ref != nullptr; ref = ref->next) {
        lose_hash(x, family_reference_hash(ref, row), row, marks);
    }
}
