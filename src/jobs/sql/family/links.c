/* SPDX-License-Identifier: Apache-2.0 */
/* Describes foreign keys and the job's relations by their names, so that a rollback can follow them
 * whatever has become of the tables. */
#include "jobs/sql/family/model_private.h"

#include <string.h>
#include <strings.h>

#include "base/json_build.h"

static bool ignores_case(const struct family_table *parent, const json_t *names)
{
    for (size_t i = 0; parent != nullptr && i < json_array_size(names); i++) {
        const struct family_column *c =
            family_column_find(parent, json_string_value(json_array_get(names, i)));
        if (c != nullptr &&
            (c->described->ignores_case ||
             (c->collation != nullptr && strcasecmp(c->collation, "NOCASE") == 0))) {
            return true;
        }
    }
    return false;
}

/* A bare model cannot tell. */
static bool may_be_purged(const struct family_model *m, const struct family_table *t)
{
    return m->order_count == 0 || (t != nullptr && t->is_purged);
}

static json_t *key_names(const struct dr_sql_foreign_key *k, const char *const *name)
{
    json_t *names = json_array();
    for (uint32_t i = 0; i < k->columns.count; i++) {
        dr_json_push(&names, json_string(name[i]));
    }
    return names;
}

/* Takes the reference of `columns`. */
static json_t *end_json(const char *schema, const char *table, json_t *columns)
{
    return json_pack("{s:s, s:s, s:o}", "schema", schema, "table", table, "columns", columns);
}

static json_t *foreign_key_json(const struct family_model *m, const struct family_table *child,
                                const struct dr_sql_foreign_key *k)
{
    json_t *to = key_names(k, k->parent_column);
    const struct family_table *parent = family_table_known(m, k->parent_schema, k->parent_table);
    bool is_caseless = ignores_case(parent, to);
    return json_pack("{s:o, s:o, s:b, s:b, s:b, s:b}", "child",
                     end_json(child->schema, child->name, key_names(k, k->child_column)), "parent",
                     end_json(k->parent_schema, k->parent_table, to), "enforced",
                     m->db->x.dialect != DR_SQL_SQLITE, "purged", may_be_purged(m, parent),
                     "ignores_case", is_caseless, "resets",
                     k->on_delete == DR_SQL_SET_NULL || k->on_delete == DR_SQL_SET_DEFAULT);
}

/* `names` is one name, a list, or NULL for the key. A missing table gets the commonest key. */
static json_t *relation_end(struct family_model *m, const char *table, const json_t *names)
{
    const struct family_table *t = family_model_table(m, table);
    const char *dot = t == nullptr ? strchr(table, '.') : nullptr;
    json_t *columns = json_is_array(names)    ? json_deep_copy(names)
                      : json_is_string(names) ? json_pack("[s]", json_string_value(names))
                      : t == nullptr          ? json_pack("[s]", "id")
                                              : json_array();
    for (size_t i = 0; names == nullptr && t != nullptr && i < t->key.count; i++) {
        dr_json_push(&columns, json_string(t->key.at[i]->name));
    }
    if (dot != nullptr) {
        return end_json(dr_sql_format(&m->db->x, "%.*s", (int)(dot - table), table), dot + 1,
                        columns);
    }
    return t != nullptr ? end_json(t->schema, t->name, columns)
                        : end_json(m->database, table, columns);
}

static json_t *relation_json(struct family_model *m, const json_t *relation)
{
    const char *of = dr_json_get_text(relation, "of");
    json_t *parent = relation_end(m, of, json_object_get(relation, "references"));
    bool is_caseless = ignores_case(family_model_table(m, of), json_object_get(parent, "columns"));
    return json_pack(
        "{s:o, s:o, s:b, s:b, s:b, s:O*}", "child",
        relation_end(m, dr_json_get_text(relation, "table"), json_object_get(relation, "column")),
        "parent", parent, "enforced", false, "purged", may_be_purged(m, family_model_table(m, of)),
        "ignores_case", is_caseless, "when", json_object_get(relation, "when"));
}

/* A relation's action also replaces that of a foreign key on the same columns. */
static void set_resets(struct family_db *db, json_t *links, const json_t *relation)
{
    const char *action = dr_json_get_text(relation, "on_delete");
    const json_t *own = json_array_get(links, json_array_size(links) - 1);
    json_t *resets = json_boolean(action != nullptr && strcmp(action, "set null") == 0);
    DR_JSON_EACH (link, links) {
        if (link == own ||
            (!json_is_object(json_object_get(link, "when")) &&
             json_equal(json_object_get(link, "child"), json_object_get(own, "child")) &&
             json_equal(json_object_get(link, "parent"), json_object_get(own, "parent")))) {
            family_have(db, json_object_set(link, "resets", resets) == 0);
        }
    }
}

static bool is_unlinked(const struct family_model *m, const json_t *child)
{
    const json_t *names = json_object_get(child, "columns");
    const struct family_table *t =
        family_table_known(m, dr_json_get_text(child, "schema"), dr_json_get_text(child, "table"));
    for (size_t i = 0; t != nullptr && i < json_array_size(names); i++) {
        const struct family_column *c =
            family_column_find(t, json_string_value(json_array_get(names, i)));
        if (c != nullptr && c->is_unlinked) {
            return true;
        }
    }
    return false;
}

json_t *family_links_json(struct family_model *m, const json_t *job)
{
    const json_t *relations = json_object_get(job, "relations");
    json_t *links = json_array();
    for (size_t i = 0; i < m->table_count; i++) {
        const struct dr_sql_table *t = m->table[i]->described;
        for (uint32_t k = 0; k < t->foreign_key_count; k++) {
            dr_json_push(&links, foreign_key_json(m, m->table[i], &t->foreign_key[k]));
        }
    }
    for (size_t i = 0; i < json_array_size(relations); i++) {
        dr_json_push(&links, relation_json(m, json_array_get(relations, i)));
        set_resets(m->db, links, json_array_get(relations, i));
    }
    DR_JSON_EACH (link, links) {
        if (is_unlinked(m, json_object_get(link, "child"))) {
            family_have(m->db, json_object_set(link, "resets", json_true()) == 0);
        }
    }
    family_have(m->db, links != nullptr);
    return links;
}

bool family_end_is(const json_t *end, const char *schema, const char *table)
{
    const char *own_schema = dr_json_get_text(end, "schema");
    const char *own_table = dr_json_get_text(end, "table");
    return own_schema != nullptr && own_table != nullptr && strcmp(own_table, table) == 0 &&
           strcmp(own_schema, schema) == 0;
}

/* ---- today's names, taken back to the archived ones ---- */

static const char *last_part(const char *name)
{
    const char *dot = strrchr(name, '.');
    return dot == nullptr ? name : dot + 1;
}

static void rename_table_back(struct family_db *db, json_t *end, const json_t *fit)
{
    DR_JSON_MEMBERS (old_name, new_name, json_object_get(fit, "rename_table")) {
        const char *wanted = json_string_value(new_name);
        if (strcmp(last_part(wanted), dr_json_get_text(end, "table")) == 0) {
            family_have(db,
                        json_object_set_new(end, "table", json_string(last_part(old_name))) == 0);
            return;
        }
    }
}

static void rename_columns_back(struct family_db *db, json_t *end, const json_t *fit)
{
    const struct dr_fit_location location = {fit, dr_json_get_text(end, "schema"),
                                             dr_json_get_text(end, "table"), nullptr};
    json_t *columns = json_object_get(end, "columns");
    for (size_t i = 0; i < json_array_size(columns); i++) {
        DR_JSON_MEMBERS (old_name, new_name, json_object_get(fit, "rename_column")) {
            if (json_equal(new_name, json_array_get(columns, i)) &&
                dr_fit_column_name(&location, last_part(old_name)) == json_string_value(new_name)) {
                family_have(db,
                            json_array_set_new(columns, i, json_string(last_part(old_name))) == 0);
                break;
            }
        }
    }
}

void family_links_rename_back(struct family_db *db, json_t *links, const json_t *fit)
{
    static const char *const ends[] = {"child", "parent"};
    for (size_t i = 0; i < json_array_size(links); i++) {
        for (size_t k = 0; k < sizeof ends / sizeof ends[0]; k++) {
            json_t *end = json_object_get(json_array_get(links, i), ends[k]);
            rename_table_back(db, end, fit);
            rename_columns_back(db, end, fit);
        }
    }
}
