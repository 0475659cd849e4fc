/* SPDX-License-Identifier: Apache-2.0 */
/* Follows foreign keys and the job's relations from the chosen tables, and decides what each link
 * means: delete the children, change them, or keep the parent. */
#include "base/words.h"
#include "jobs/sql/family/model_private.h"

#include <inttypes.h>
#include <string.h>

#include "data/warning.h"
#include "jobs/sql/family/kind.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/select/purge_spec.h"
#include "sql/table/hidden.h"
#include "sql/text/sqltext.h"

constexpr size_t BLOCK_BYTES = 64 * 1024;

/* A table with a dot in its name wins. */
struct family_table *family_model_table(struct family_model *m, const char *name)
{
    const char *dot = strchr(name, '.');
    struct family_table *t =
        dr_set_has_text(&m->qualified, name) ? nullptr : family_table_find(m, m->database, name);
    if (t == nullptr && dot != nullptr && family_ok(m->db)) {
        (void)dr_set_add_text(&m->qualified, name);
        t = family_table_find(m, dr_sql_format(&m->db->x, "%.*s", (int)(dot - name), name),
                              dot + 1);
    }
    return t;
}

static struct family_table *need_table(struct family_model *m, const char *name)
{
    struct family_table *t = family_model_table(m, name);
    if (t == nullptr) {
        dr_sql_fail(&m->db->x, DR_NOT_FOUND, "there is no table %s in %s", name, m->database);
    }
    return t;
}

const char *family_has_value(struct family_db *db, const struct family_table *t, const char *name,
                             const char *value)
{
    struct dr_str text = {};
    int64_t number = 0;
    uint64_t large = 0;
    const struct family_column *c = family_column_need(db, t, name);
    if (c == nullptr) {
        return "";
    }
    bool is_integer = dr_parse_i64(value, &number) &&
                      strcmp(value, dr_sql_format(&db->x, "%" PRId64, number)) == 0;
    if (c->is_number && !is_integer && !dr_parse_u64(value, &large)) { /* MariaDB would read 0 */
        dr_sql_fail(&db->x, DR_INPUT, "%s.%s holds numbers, and \"%.80s\" is not a whole number",
                    t->shown, name, value);
    }
    dr_str_addf(&text, "%s IN (", c->quoted);
    if (c->is_number) { /* checked above */
        dr_str_add(&text, value);
    } else {
        family_add_literal(
            c, &(struct dr_value){.type = DR_V_TEXT, .data = value, .len = strlen(value)}, &text);
    }
    if (is_integer &&
        db->x.dialect == DR_SQL_SQLITE) { /* a column without a type converts nothing */
        dr_str_addf(&text, ", %s", value);
    }
    dr_str_addc(&text, ')');
    return dr_sql_keep(&db->x, &text);
}

static void seed_tenant(struct family_model *m, const char *column, const char *value)
{
    struct family_rows rows = family_table_names(m, column);
    if (rows.count == 0) {
        dr_sql_fail(&m->db->x, DR_NOT_FOUND, "no table of %s has a column %s", m->database, column);
    }
    for (size_t i = 0; i < rows.count; i++) {
        struct family_table *t = need_table(m, family_cell(rows.at[i]));
        if (t != nullptr && !t->is_kept && !t->described->is_view) {
            t->seed = family_has_value(m->db, t, column, value);
        }
    }
}

static void seed_tenant_row(struct family_model *m, const json_t *tenant)
{
    const char *name = dr_json_get_text(tenant, "row");
    struct family_table *t = nullptr;
    const struct family_column *c =
        name == nullptr ? nullptr : family_model_column(m, "--tenant-row", name, &t);
    if (c != nullptr && t->is_kept) {
        dr_sql_fail(&m->db->x, DR_INPUT, "‹keep› names %s, which has the tenant's row", t->shown);
    } else if (c != nullptr) {
        t->tenant_key = c->name;
        t->seed = family_has_value(m->db, t, c->name, dr_json_get_text(tenant, "value"));
    }
}

static void seed_whole(struct family_model *m, const json_t *names)
{
    for (size_t i = 0; i < json_array_size(names); i++) {
        struct family_table *t = need_table(m, json_string_value(json_array_get(names, i)));
        if (t != nullptr) {
            t->seed = "1 = 1";
        }
    }
}

static void seed(struct family_model *m, const json_t *job)
{
    const json_t *keep = json_object_get(job, "keep");
    const json_t *tenant = json_object_get(job, "tenant");
    for (size_t i = 0; i < json_array_size(keep); i++) {
        struct family_table *t = need_table(m, json_string_value(json_array_get(keep, i)));
        if (t != nullptr) {
            t->is_kept = true;
        }
    }
    m->is_whole = json_object_get(job, DR_LINKED_TABLES) != nullptr;
    if (m->is_whole) {
        seed_whole(m, json_object_get(job, DR_LINKED_TABLES));
        return;
    }
    if (tenant != nullptr) {
        seed_tenant(m, dr_json_get_text(tenant, "column"), dr_json_get_text(tenant, "value"));
        seed_tenant_row(m, tenant);
        return;
    }
    struct family_table *t = need_table(m, dr_json_get_text(job, "table"));
    if (t != nullptr && t->is_kept) {
        dr_sql_fail(&m->db->x, DR_INPUT, "‹keep› names %s, the table to purge", t->shown);
    } else if (t != nullptr) {
        const struct dr_stored_moment moment = dr_stored_moment_of(job);
        const char *zone = dr_purge_zone_of(&moment);
        struct dr_str where = {};
        dr_sql_add_where(&where, moment.where);
        t->seed = dr_sql_keep(&m->db->x, &where);
        m->zone = zone == nullptr ? nullptr : dr_arena_strdup(m->arena, zone);
        family_heirs_seed(m, t);
    }
}

/* SQLite compares a foreign key in the parent's collation. */
static void collate(struct family_db *db, struct family_link *l)
{
    struct dr_str text = {};
    for (size_t i = 0; i < l->from.count; i++) {
        const char *wanted = l->to.at[i]->collation;
        const char *own = l->from.at[i]->collation;
        dr_str_addf(&text, "%s%s", i > 0 ? ", " : "", l->from.at[i]->quoted);
        if (wanted != nullptr && (own == nullptr || strcmp(own, wanted) != 0)) {
            dr_str_addf(&text, " COLLATE %s", dr_sql_name(&db->x, wanted));
        }
    }
    l->from.text = dr_sql_keep(&db->x, &text);
}

/* A link over the same columns as an earlier one replaces that one's action. */
static void add_link(struct family_db *db, struct family_link link)
{
    if (!family_ok(db)) {
        return;
    }
    collate(db, &link);
    link.action = link.child->is_kept ? FAMILY_KEEP : link.action;
    struct family_link **end = &link.parent->links;
    for (; *end != nullptr; end = &(*end)->next) {
        struct family_link *l = *end;
        if (l->child == link.child && strcmp(l->from.text, link.from.text) == 0 &&
            strcmp(l->to.text, link.to.text) == 0 && strcmp(l->when, link.when) == 0) {
            l->action = link.action;
            l->is_optional = link.is_optional;
            l->is_gone = link.is_gone;
            return;
        }
    }
    *end = family_alloc(db, 1, sizeof link);
    link.next = link.next_up = nullptr;
    **end = link;
    struct family_link **up = &link.child->links_up;
    while (*up != nullptr) {
        up = &(*up)->next_up;
    }
    *up = *end;
}

/* Whether the job chooses rows of the table, or of the one that it is a partition of. */
static bool is_chosen_child(const struct family_model *m, const struct dr_sql_foreign_key *k)
{
    const struct family_table *t = k->root_table != nullptr
                                       ? family_table_known(m, k->root_schema, k->root_table)
                                       : family_table_known(m, k->child_schema, k->child_table);
    return t != nullptr && t->seed != nullptr;
}

/* Where whole tables go, children go first whatever the rule. Only a table's reference to itself is
 * still reset if that is harmless, because a long list would otherwise have to go at once. */
static enum family_action action_of(const struct family_model *m, const json_t *job,
                                    const struct dr_sql_foreign_key *k, const struct family_link *l)
{
    if (m->is_whole) {
        bool is_reset = k->is_self && k->on_delete == DR_SQL_SET_NULL && family_can_reset(l) &&
                        !dr_sql_table_fires(l->child->described, DR_SQL_ON_UPDATE);
        return is_reset ? FAMILY_SET_NULL : is_chosen_child(m, k) ? FAMILY_DELETE : FAMILY_KEEP;
    }
    if (k->on_delete == DR_SQL_SET_NULL || k->on_delete == DR_SQL_SET_DEFAULT) {
        return k->on_delete == DR_SQL_SET_NULL ? FAMILY_SET_NULL : FAMILY_SET_DEFAULT;
    }
    return k->on_delete != DR_SQL_CASCADE && dr_json_get_flag(job, "skip_referenced")
               ? FAMILY_KEEP
               : FAMILY_DELETE;
}

static void add_foreign_key(struct family_model *m, const json_t *job, struct family_table *parent,
                            struct dr_sql_foreign_key *k)
{
    struct family_db *db = m->db;
    struct family_link l = {.parent = parent,
                            .child = k->columns.count == 0
                                         ? nullptr
                                         : family_table_find(m, k->child_schema, k->child_table),
                            .action = FAMILY_SET_NULL,
                            .when = "",
                            .is_declared = true};
    if (l.child != nullptr && !l.child->is_kept && k->on_delete == DR_SQL_UNKNOWN_ACTION &&
        db->is_dry_run) {
        k->on_delete = dr_sql_table_hidden_rule(&db->x, l.child->quoted, k->name);
    }
    if (l.child == nullptr || (k->on_delete == DR_SQL_UNKNOWN_ACTION && !l.child->is_kept)) {
        dr_sql_fail(&db->x, DR_DENIED,
                    "%s.%s refers to %s, but this user may not read its definition; grant SELECT, "
                    "INSERT, UPDATE and DELETE on its whole database",
                    k->child_schema, k->child_table, parent->shown);
        return;
    }
    for (uint32_t i = 0; i < k->columns.count; i++) {
        struct family_column *from = family_column_need(db, l.child, k->child_column[i]);
        family_columns_add(db, &l.to, family_column_need(db, parent, k->parent_column[i]));
        family_columns_add(db, &l.from, from);
        family_columns_add(db, &l.reset, k->is_reset[i] ? from : nullptr);
        l.is_optional |= from != nullptr && from->described->is_nullable &&
                         !family_columns_have(&l.child->key, from); /* SQLite allows NULL there */
    }
    l.is_optional = (l.is_optional || l.child == parent) && k->on_delete != DR_SQL_CASCADE;
    l.from.has_period = k->has_period;
    l.action = action_of(m, job, k, &l);
    add_link(db, l);
}

/* `names` is one name or a list. */
static struct family_columns columns_of(struct family_db *db, const struct family_table *t,
                                        const json_t *names)
{
    struct family_columns list = {};
    if (json_is_string(names)) {
        family_columns_add(db, &list, family_column_need(db, t, json_string_value(names)));
    }
    for (size_t i = 0; i < json_array_size(names); i++) {
        family_columns_add(db, &list,
                           family_column_need(db, t, json_string_value(json_array_get(names, i))));
    }
    return list;
}

static void add_relation(struct family_model *m, struct family_table *parent,
                         const json_t *relation)
{
    struct family_db *db = m->db;
    const json_t *references = json_object_get(relation, "references");
    const char *rule = dr_json_get_text(relation, "on_delete");
    struct family_link l = {.parent = parent,
                            .child = need_table(m, dr_json_get_text(relation, "table")),
                            .action = FAMILY_DELETE,
                            .when = "",
                            .when_values = json_object_get(relation, "when")};
    if (l.child == nullptr) {
        return;
    }
    l.is_gone = dr_is_same_text(rule, "gone");
    if (l.is_gone && !db->is_preview) {
        dr_sql_fail(&db->x, DR_INPUT, "on_delete: expected delete, set null or keep");
        return;
    }
    if (rule != nullptr && strcmp(rule, "delete") != 0) {
        l.action = strcmp(rule, "set null") == 0 ? FAMILY_SET_NULL : FAMILY_KEEP;
    }
    l.reset = l.from = columns_of(db, l.child, json_object_get(relation, "column"));
    l.to = references == nullptr ? parent->key : columns_of(db, parent, references);
    if (l.from.count != l.to.count || l.to.count == 0 ||
        (references == nullptr && l.to.at[0]->described->is_rowid)) {
        dr_sql_fail(
            &db->x, DR_INPUT,
            "the relation from %s does not fit the key of %s; name the columns it refers to "
            "with \"references\" (--relation %s.COL=%s,references=COL)",
            l.child->shown, parent->shown, l.child->shown, parent->shown);
        return;
    }
    DR_JSON_MEMBERS (name, value, l.when_values) {
        l.when = dr_sql_format(&db->x, "%s AND %s", l.when,
                               family_has_value(db, l.child, name, json_string_value(value)));
    }
    add_link(db, l);
}

static void add_to_handle(struct family_db *db, struct family_table *t,
                          const struct family_columns *list)
{
    for (size_t i = 0; i < list->count; i++) {
        if (!family_columns_have(&t->handle, list->at[i])) {
            list->at[i]->slot = t->handle.count;
            family_columns_add(db, &t->handle, list->at[i]);
        }
    }
}

/* Children that belong to another tenant keep their parent, in whichever schema they are. */
static void add_boundary(struct family_db *db, const json_t *tenant, struct family_link *l)
{
    const char *column =
        l->child->tenant_key != nullptr ? l->child->tenant_key : dr_json_get_text(tenant, "column");
    if (family_column_find(l->child, column) == nullptr) {
        return;
    }
    l->of_tenant = family_has_value(db, l->child, column, dr_json_get_text(tenant, "value"));
    struct family_link boundary = *l;
    boundary.action = FAMILY_KEEP;
    boundary.is_boundary = true;
    boundary.when = dr_sql_format(&db->x, "%s AND NOT (%s)", l->when, l->of_tenant);
    add_link(db, boundary);
}

/* Rows that could not be put back stay, and keep their family like the rows of a kept table. */
static void add_guard(struct family_model *m, const struct family_link *l)
{
    struct family_link guard = *l;
    guard.action = FAMILY_KEEP;
    guard.is_guard = true;
    guard.when = dr_sql_format(&m->db->x, "%s AND NOT %s", l->when, l->child->restorable.sql);
    add_link(m->db, guard);
}

static void find_restorable(struct family_model *m, struct family_table *t)
{
    struct family_db *db = m->db;
    const struct dr_sql_undo_check_table table = {db->server, m->arena, t->schema, t->name,
                                                  nullptr};
    if (db->x.dialect != DR_SQL_SQLITE && family_is_connected(db)) {
        db->x.rc = dr_sql_undo_check_restorable(&table, &t->restorable, &db->err);
    }
    for (const struct family_link *l = t->links_up; l != nullptr && t->restorable.sql != nullptr;
         l = l->next_up) {
        if (l->action == FAMILY_DELETE) {
            add_guard(m, l);
        }
    }
}

static void add_legal_guards(struct family_model *m, struct family_table *t)
{
    family_legal_read(m, t);
    for (const struct family_link *l = t->links_up; l != nullptr && t->legal.held != nullptr;
         l = l->next_up) {
        if (l->action != FAMILY_KEEP) {
            struct family_link guard = *l;
            guard.action = FAMILY_KEEP;
            guard.is_guard = guard.is_legal = true;
            guard.when = dr_sql_format(&m->db->x, "%s AND %s", l->when, t->legal.held);
            add_link(m->db, guard);
        }
    }
}

/* The column refers to an earlier row of its own table, by a foreign key or a relation. */
static void cut_chain(struct family_model *m, struct family_table *t, const char *name)
{
    struct family_column *c = family_column_need(m->db, t, name);
    struct family_columns reset = {};
    bool is_known = c == nullptr;
    family_columns_add(m->db, &reset, c);
    for (struct family_link *l = t->links; l != nullptr; l = l->next) {
        if (l->child == t && family_columns_have(&l->from, c)) {
            l->action = FAMILY_SET_NULL;
            l->reset = reset;
            is_known = true;
        }
    }
    if (!is_known) {
        dr_sql_fail(
            &m->db->x, DR_INPUT,
            "‹cut_chain›: no foreign key leads from %s.%s to the same table; for one that is "
            "not declared, add a relation (--relation %s.%s=%s)",
            t->shown, name, t->name, name, t->name);
    }
}

static struct family_columns same_columns(struct family_db *db, const struct family_table *t,
                                          const struct family_columns *others)
{
    struct family_columns list = {};
    for (size_t i = 0; i < others->count; i++) {
        family_columns_add(db, &list, family_column_need(db, t, others->at[i]->name));
    }
    return list;
}

/* A query of the child also shows the rows of its heirs, but its foreign keys do not cover them. */
static void add_heirs(struct family_model *m, const json_t *tenant, const struct family_link *l)
{
    const struct dr_sql_relatives *heirs = &l->child->described->heirs;
    for (uint32_t i = 0; i < heirs->count; i++) {
        struct family_link copy = *l;
        copy.child = family_table_find(m, heirs->at[i].schema, heirs->at[i].name);
        if (copy.child == nullptr || copy.child->is_kept || l->child == l->parent || m->is_whole ||
            l->from.has_period || family_heirs_have_link(l, copy.child)) {
            continue;
        }
        copy.from = same_columns(m->db, copy.child, &l->from);
        copy.reset = same_columns(m->db, copy.child, &l->reset);
        copy.is_declared = false;
        copy.is_inherited = true;
        if (copy.action == FAMILY_DELETE && tenant != nullptr) {
            add_boundary(m->db, tenant, &copy);
        }
        add_link(m->db, copy);
    }
}

static bool is_target_of_all_links(const struct family_table *t,
                                   const struct family_columns *columns)
{
    for (const struct family_link *l = t->links; l != nullptr; l = l->next) {
        for (size_t i = 0; i < columns->count; i++) {
            if (!family_columns_have(&l->to, columns->at[i])) {
                return false;
            }
        }
    }
    return true;
}

/* A parent needs a key only for its rows with children. So a unique index that allows NULL will do
 * if all links refer to it. The other rows are chosen in UTC, so the seed must need no zone. */
static void take_nullable_key(const struct family_model *m, struct family_table *t)
{
    if (t->links == nullptr || m->is_whole || (t->seed != nullptr && m->zone != nullptr)) {
        return;
    }
    for (const struct family_index *index = t->indexes; index != nullptr; index = index->next) {
        const struct dr_sql_index *x = index->described;
        if (x->is_unique && x->predicate == nullptr && index->columns.count == x->part_count &&
            is_target_of_all_links(t, &index->columns)) {
            t->key = index->columns;
            t->has_nullable_key = true;
            return;
        }
    }
}

static void add_links(struct family_model *m, const json_t *job, struct family_table *t)
{
    const json_t *relations = json_object_get(job, "relations");
    m->may_miss_links = m->may_miss_links || t->described->may_miss_children;
    for (uint32_t i = 0; i < t->described->child_count; i++) {
        struct dr_sql_foreign_key *k = &t->described->child[i];
        if (!k->is_implied && !k->is_to_partition) { /* those are for the guards */
            add_foreign_key(m, job, t, k);
        }
    }
    for (size_t i = 0; i < json_array_size(relations); i++) {
        if (need_table(m, dr_json_get_text(json_array_get(relations, i), "of")) == t) {
            add_relation(m, t, json_array_get(relations, i));
        }
    }
    /* A key WITHOUT OVERLAPS is taken only where one is needed: stored steps depend on the keys. */
    if (t->key.count == 0 && m->db->x.is_pg &&
        (t->links != nullptr ||
         (t->seed != nullptr && !m->is_whole && json_object_get(job, "tenant") == nullptr))) {
        for (uint32_t k = 0; k < t->described->key.count; k++) {
            family_columns_add(m->db, &t->key, &t->column[t->described->key.at[k]]);
        }
    }
    if (t->key.count == 0 && dr_json_get_flag(job, "allow_no_key")) {
        take_nullable_key(m, t);
    }
    add_to_handle(m->db, t, &t->key);
    for (struct family_link *l = t->links; l != nullptr; l = l->next) {
        add_to_handle(m->db, t, &l->to);
        if (json_is_false(json_object_get(job, "with_children"))) {
            l->action = FAMILY_KEEP;
        }
        family_unlink_apply(m->db, l);
        if (l->action == FAMILY_DELETE && json_object_get(job, "tenant") != nullptr) {
            add_boundary(m->db, json_object_get(job, "tenant"), l);
        }
    }
    const json_t *chain = t->seed == nullptr ? nullptr : json_object_get(job, "cut_chain");
    for (size_t i = 0; i < json_array_size(chain); i++) {
        cut_chain(m, t, json_string_value(json_array_get(chain, i)));
    }
    for (const struct family_link *l = t->links; l != nullptr; l = l->next) {
        if (l->action != FAMILY_KEEP) {
            add_heirs(m, json_object_get(job, "tenant"), l);
        }
    }
}

static void reach(struct family_model *m, struct family_table *t)
{
    if (!t->is_purged) {
        t->is_purged = true;
        m->order[m->order_count++] = t;
        for (uint32_t i = 0; i < t->described->child_count; i++) {
            const struct dr_sql_foreign_key *k = &t->described->child[i];
            if (!k->is_implied && !k->is_to_partition) {
                dr_sqldb_catalog_expect(m->db->server, k->child_schema, k->child_table);
            }
        }
    }
}

void family_model_expect(const struct family_db *db, const json_t *job)
{
    const char *table = dr_json_get_text(job, "table");
    if (table != nullptr && !dr_json_get_flag(job, "skip_referenced") &&
        !json_is_false(json_object_get(job, "with_children"))) {
        dr_sql_table_expect_family(db->server, dr_json_get_text(job, "database"), table);
    }
}

/* In both ways in which family_model_table reads a name. */
static void expect_relations(const struct family_model *m, const json_t *relations)
{
    for (size_t i = 0; i < json_array_size(relations); i++) {
        const char *of = dr_json_get_text(json_array_get(relations, i), "of"),
                   *dot = strchr(of, '.');
        dr_sqldb_catalog_expect(m->db->server, m->database,
                                dr_json_get_text(json_array_get(relations, i), "table"));
        dr_sqldb_catalog_expect(m->db->server, m->database, of);
        if (dot != nullptr) {
            dr_sqldb_catalog_expect(m->db->server,
                                    dr_sql_format(&m->db->x, "%.*s", (int)(dot - of), of), dot + 1);
        }
    }
}

static void follow(struct family_model *m, const json_t *job)
{
    for (size_t i = 0; i < m->table_count; i++) {
        if (m->table[i]->seed != nullptr) {
            reach(m, m->table[i]);
        }
    }
    for (size_t i = 0; family_ok(m->db) && i < m->order_count; i++) {
        add_links(m, job, m->order[i]);
        for (const struct family_link *l = m->order[i]->links; l != nullptr; l = l->next) {
            if (l->action == FAMILY_DELETE) {
                reach(m, l->child);
            }
        }
    }
    const bool takes_misfits =
        dr_json_get_flag(job, "irreversible") || dr_json_get_flag(job, "allow_misfits");
    for (size_t i = 0; !takes_misfits && i < m->order_count; i++) {
        find_restorable(m, m->order[i]);
    }
    for (size_t i = 0; family_ok(m->db) && i < m->table_count; i++) {
        add_legal_guards(m, m->table[i]);
    }
}

/* With the tables of other schemas that refer to it. Half of the model is left for relations. */
static void read_schema(struct family_model *m)
{
    struct family_rows names = family_table_names(m, "");
    for (size_t i = 0; i < names.count && m->table_count < FAMILY_TABLES_MAX / 2; i++) {
        (void)family_table_find(m, m->database, family_cell(names.at[i]));
    }
    for (size_t i = 0; i < m->table_count; i++) {
        const struct dr_sql_table *t = m->table[i]->described;
        for (uint32_t k = 0; k < t->child_count && m->table_count < FAMILY_TABLES_MAX / 2; k++) {
            (void)family_table_find(m, t->child[k].child_schema, t->child[k].child_table);
        }
    }
}

static struct family_model *create(struct family_db *db, const json_t *job, bool is_bare)
{
    struct dr_arena *scratch = db->x.arena;
    struct family_model *m = family_ok(db) ? dr_calloc(1, sizeof *m) : nullptr;
    if (!family_have(db, m != nullptr)) {
        return nullptr;
    }
    m->db = db;
    m->database = dr_json_get_text(job, "database");
    m->arena = dr_arena_create(BLOCK_BYTES);
    m->entries = json_array();
    m->warnings = dr_warnings_create(m->arena);
    db->x.arena = m->arena;
    family_table_stamp_changing(m);
    dr_sqldb_catalog_begin();
    if (is_bare) {
        read_schema(m);
    } else {
        family_model_expect(db, job);
        expect_relations(m, json_object_get(job, "relations"));
        seed(m, job);
        family_unlink_mark(m, job);
        follow(m, job);
        family_heirs_describe(m, job);
    }
    dr_sqldb_catalog_end();
    db->x.arena = scratch;
    if (!family_ok(db)) {
        family_model_destroy(m);
        return nullptr;
    }
    family_model_order(m);
    return m;
}

struct family_model *family_model_create(struct family_db *db, const json_t *job)
{
    return create(db, job, false);
}

struct family_model *family_model_create_bare(struct family_db *db, const json_t *job)
{
    return create(db, job, true);
}

void family_model_destroy(struct family_model *m)
{
    if (m == nullptr) {
        return;
    }
    for (size_t i = 0; i < m->table_count; i++) {
        dr_sql_table_destroy(m->table[i]->described);
    }
    json_decref(m->entries);
    json_decref(m->links);
    dr_set_fini(&m->qualified);
    json_decref(m->stamps);
    dr_str_fini(&m->slices.seed);
    dr_arena_destroy(m->arena);
    dr_free(m);
}
