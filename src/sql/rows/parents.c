/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the triggers of restored children from changing the rows that came back before them: their
 * ancestors in purged tables, and the rows that belong to those one to one.
 *
 * Such rows are locked and read before the children are written, and repaired afterwards. Two kinds
 * of column are left to the triggers: one that the archive lacks, and one
 * that the children's DELETE triggers had changed when the row was archived, such as a counter. */
#include <string.h>

#include "base/array.h"
#include "data/value.h"
#include "sql/rows/rows_private.h"
#include "sql/text/sqltext.h"

constexpr int RELATIVES_MAX = 100;

/* A table on the way from the children. */
struct sql_relative {
    struct sql_target target;        /* its compared columns must not change */
    const struct sql_relative *near; /* the table before it; NULL: the children's */
    const struct dr_sql_foreign_key *key;
    bool is_parent;   /* of that table */
    const char *rows; /* "TABLE WHERE ..." for the children at hand */
};

/* Some rows of a relative, as they were. */
struct sql_watch {
    struct sql_run *run;
    struct sql_target target;
    size_t room;
    struct sql_watch *next;
};

static const char *todays_name(const struct sql_run *r, const json_t *entry)
{
    const struct dr_fit_location location = {.fit = r->load->restore->fit,
                                             .schema = dr_json_get_text(entry, "schema"),
                                             .table = dr_json_get_text(entry, "table")};
    const char *name = dr_fit_table_name(&location);
    return name == nullptr                ? location.table
           : strchr(name, '.') == nullptr ? name
                                          : strchr(name, '.') + 1;
}

/* Fits the archived table, without a report. False if it is gone. */
static bool fit_entry(struct sql_run *r, const json_t *entry, struct sql_target *out)
{
    struct dr_sql_shape *shape = sql_rows_alloc(r, 1, sizeof *shape);
    struct dr_sql_part *part = sql_rows_alloc(r, 1, sizeof *part);
    *out = (struct sql_target){.part = part, .is_quiet = true};
    if (part != nullptr) {
        part->shape = shape;
        r->x.rc = dr_sql_shape_parse(entry, r->x.arena, shape, &r->err);
    }
    if (sql_rows_ok(r)) {
        sql_rows_fit(r, out, false);
    }
    return sql_rows_ok(r) && out->table != nullptr;
}

/* Decides for each column who is in charge. Afterwards the pairs read today's values as they are.
 * May set child->needs_triggers. */
static void divide_columns(struct sql_run *r, struct sql_target *child, struct sql_target *t)
{
    const struct sql_triggers *triggers = sql_rows_read_triggers(r, child->known);
    t->compared.count = 0;
    t->fires = true;
    for (uint32_t i = 0; i < t->table->column_count; i++) {
        const struct dr_sql_column *c = &t->table->column[i];
        const int at = sql_rows_pair_of(t, c);
        const enum sql_setting added = sql_rows_sets(&triggers->insert, t->table->name, c->name);
        if (at < 0) {
            child->needs_triggers |= added != SQL_LEAVES && sql_rows_is_open(t, c);
            continue;
        }
        const bool was_changed =
            r->load->had_triggers &&
            (triggers->delete.is_unclear ||
             sql_rows_sets(&triggers->delete, t->table->name, c->name) == SQL_DERIVES);
        const bool is_kept = !was_changed && !c->is_generated && !c->is_rowid;
        t->pair[at] = (struct sql_pair){.from = c,
                                        .to = c,
                                        .charset = c->charset,
                                        .read = c->is_rowid ? nullptr : c->read,
                                        .is_written = is_kept};
        if (is_kept) {
            t->compared.at[t->compared.count++] = (uint32_t)at;
        }
    }
}

static void add_relative(struct sql_run *r, struct sql_target *child, const json_t *entry,
                         struct sql_relative found)
{
    bool is_new = child->relative_count < RELATIVES_MAX;
    for (size_t i = 0; i < child->relative_count; i++) {
        is_new &= child->relative[i].key != found.key;
    }
    if (is_new && fit_entry(r, entry, &found.target) &&
        (!found.is_parent || sql_rows_names_one_row(found.key, found.target.table))) {
        divide_columns(r, child, &found.target);
        child->relative[child->relative_count++] = found;
    }
}

static void add_parents(struct sql_run *r, struct sql_target *child,
                        const struct sql_relative *near)
{
    const struct dr_sql_table *t = near == nullptr ? child->table : near->target.table;
    DR_JSON_MEMBERS (name, entry, r->load->earlier) {
        for (uint32_t i = 0; i < t->foreign_key_count; i++) {
            const struct dr_sql_foreign_key *k = &t->foreign_key[i];
            if (dr_sql_has_name(k->parent_table, todays_name(r, entry))) {
                add_relative(r, child, entry,
                             (struct sql_relative){.near = near, .key = k, .is_parent = true});
            }
        }
    }
}

static bool is_one_to_one(const struct dr_sql_table *t, const struct dr_sql_columns *key)
{
    bool is_unique = false;
    for (uint32_t i = 0; i < t->unique_count; i++) {
        const struct dr_sql_columns *u = &t->unique[i].columns;
        is_unique |=
            u->count == key->count && memcmp(u->at, key->at, u->count * sizeof *u->at) == 0;
    }
    return is_unique;
}

/* Adds the table if the triggers update it, and it has one row for each row of an ancestor. */
static void add_sibling(struct sql_run *r, struct sql_target *child, const json_t *entry)
{
    const struct sql_effects *e = &sql_rows_read_triggers(r, child->known)->insert;
    struct sql_target t;
    if (!sql_rows_does(e, SQL_UPDATES, todays_name(r, entry)) || !fit_entry(r, entry, &t)) {
        return;
    }
    for (uint32_t i = 0; i < t.table->foreign_key_count; i++) {
        const struct dr_sql_foreign_key *k = &t.table->foreign_key[i];
        for (size_t n = 0; is_one_to_one(t.table, &k->columns) && n < child->relative_count; n++) {
            const struct sql_relative *near = &child->relative[n];
            if (sql_rows_names_one_row(k, near->target.table)) {
                add_relative(r, child, entry, (struct sql_relative){.near = near, .key = k});
            }
        }
    }
}

void sql_rows_find_relatives(struct sql_run *r, struct sql_target *t)
{
    if (r->load->restore == nullptr || json_object_size(r->load->earlier) == 0) {
        return;
    }
    const struct sql_effects *e = &sql_rows_read_triggers(r, t->known)->insert;
    if (sql_rows_does(e, SQL_UPDATES, nullptr) || e->is_unclear) {
        t->relative = sql_rows_alloc(r, RELATIVES_MAX, sizeof *t->relative);
    }
    if (t->relative == nullptr) {
        return;
    }
    add_parents(r, t, nullptr);
    for (size_t i = 0; i < t->relative_count; i++) {
        add_parents(r, t, &t->relative[i]);
    }
    DR_JSON_MEMBERS (name, entry, r->load->earlier) {
        add_sibling(r, t, entry);
    }
}

bool sql_rows_has_relative(const struct sql_target *t, const char *table)
{
    bool has = false;
    for (size_t i = 0; i < t->relative_count; i++) {
        has |= dr_sql_has_name(table, t->relative[i].target.table->name);
    }
    return has;
}

/* A row with nothing else to compare could be a new one that was given the same key. */
bool sql_rows_is_only_touched(struct sql_run *r, const struct sql_item *item)
{
    const struct sql_target *t = item->target;
    if (r->load->earlier == nullptr || item->differs == nullptr) {
        return false;
    }
    const struct sql_effects *e = sql_rows_read_any_triggers(r, t->known);
    uint32_t equal = 0;
    for (uint32_t k = 0; k < t->compared.count; k++) {
        const struct dr_sql_column *c = t->pair[t->compared.at[k]].to;
        const bool is_touched = c->is_stamped || c->is_generated ||
                                sql_rows_sets(e, t->table->name, c->name) != SQL_LEAVES;
        if (!is_touched && item->differs[t->compared.at[k]]) {
            return false;
        }
        equal += !is_touched;
    }
    return equal > t->key.count && sql_rows_does(e, SQL_UPDATES, t->table->name);
}

static enum dr_code take_row(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    struct sql_watch *w = arg;
    struct sql_run *r = w->run;
    struct sql_target *t = &w->target;
    struct dr_value *value = sql_rows_alloc(r, t->pair_count, sizeof *value);
    for (uint32_t i = 0; value != nullptr && i < count && i < t->pair_count; i++) {
        value[i] = v[i];
        if (dr_value_has_bytes(&v[i])) {
            value[i].data = sql_rows_text(r, &v[i]);
        }
    }
    DR_ARRAY_GROW_IN(r->x.arena, t->item, t->item_count, w->room);
    t->item[t->item_count++] = (struct sql_item){.target = t, .value = value};
    return r->x.rc;
}

static struct sql_watch **watch_some(struct sql_run *r, struct sql_list children,
                                     struct sql_watch **link)
{
    const struct sql_target *child = children.at[0]->target;
    for (size_t i = 0; i < child->relative_count; i++) {
        struct sql_relative *x = &child->relative[i];
        const struct sql_target *t = &x->target;
        const char *condition = sql_rows_join(
            r, x->key, x->is_parent, x->near == nullptr ? nullptr : x->near->rows, children);
        x->rows = dr_sql_format(&r->x, "%s WHERE %s", t->from, condition);
        struct sql_watch *w =
            t->is_key_enforced && t->compared.count > 0 ? sql_rows_alloc(r, 1, sizeof *w) : nullptr;
        if (w != nullptr) {
            *w = (struct sql_watch){.run = r, .target = *t};
            sql_rows_add_select(r, t);
            dr_str_addf(&r->x.text, "%s%s", condition, r->x.syntax->update_lock);
            (void)sql_rows_attempt(r, take_row, w);
            *link = w;
            link = &w->next;
        }
    }
    return link;
}

struct sql_watch *sql_rows_watch_relatives(struct sql_run *r)
{
    struct sql_watch *first = nullptr;
    struct sql_watch **link = &first;
    for (size_t i = 0; i < r->load->part_count; i++) {
        const struct sql_target *t = &r->target[i];
        struct sql_list left = t->fires && t->relative_count > 0 ? sql_rows_select(r, t, SQL_TODO)
                                                                 : (struct sql_list){};
        while (sql_rows_ok(r) && left.count > 0) {
            const struct sql_list some = sql_rows_first_keys(left);
            link = watch_some(r, some, link);
            left = (struct sql_list){left.at + some.count, left.count - some.count};
        }
    }
    return first;
}

/* A repair may fire a trigger that changes a row which was repaired before it. */
void sql_rows_repair_relatives(struct sql_run *r, struct sql_watch *first)
{
    sql_rows_mute(r, first != nullptr && r->x.is_pg && sql_rows_can_mute(r));
    r->has_repaired = false;
    for (int pass = 0; pass < (r->has_repaired ? 2 : 1); pass++) {
        for (struct sql_watch *w = first; sql_rows_ok(r) && w != nullptr; w = w->next) {
            sql_rows_scan_and_repair(r, &w->target, sql_rows_select(r, &w->target, SQL_TODO));
        }
    }
}
