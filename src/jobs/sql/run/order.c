/* SPDX-License-Identifier: Apache-2.0 */
/* Orders the tables of a statement that changes several. Planning thread.
 *
 * Updates come first. A foreign key makes children go before their parent. Without one the parent
 * goes first, and a child only once its parent has gone. So a parent that stays, because it is held
 * or the application has changed it, keeps its children. */
#include <string.h>

#include "jobs/sql/run/job_private.h"

/* The COLUMN of the child in a term "parent.key = child.column", either way round; or NULL. */
static const struct dr_node *match_link(const struct making *m, const struct dr_node *term,
                                        size_t child, size_t parent)
{
    const struct dr_syntax *s = &m->statement.syntax;
    if (!dr_node_equates_columns(s, term)) {
        return nullptr;
    }
    const struct dr_node *child_table = m->statement.part[child].target;
    const bool is_child_first = dr_node_table_of(s, term->first) == child_table;
    const struct dr_node *reference = is_child_first ? term->first : term->last;
    const struct dr_node *key = is_child_first ? term->last : term->first;
    const struct dr_sql_table *t = m->table[parent];
    const bool is_link = dr_node_table_of(s, reference) == child_table &&
                         dr_node_table_of(s, key) == m->statement.part[parent].target &&
                         dr_syntax_is_named(s, key->name, t->column[t->key.at[0]].name);
    return is_link ? reference : nullptr;
}

/* The terms that hold for each row that the part deletes. */
static struct dr_nodes list_certain_terms(const struct dr_syntax *s,
                                          const struct dr_sql_run_part *part)
{
    struct dr_nodes terms = {};
    const struct dr_node *where = dr_node_child(part->change, DR_NODE_WHERE);
    if (where != nullptr) {
        dr_nodes_add_terms(s, &terms, where->first);
    }
    DR_NODE_CHILDREN (table, dr_node_child(part->change, DR_NODE_TABLES)) {
        const struct dr_node *on = dr_node_child(table, DR_NODE_ON);
        const bool holds =
            table->join == DR_JOIN_INNER || (table->join == DR_JOIN_LEFT && table == part->target);
        if (on != nullptr && holds) {
            dr_nodes_add_terms(s, &terms, on->first);
        }
    }
    return terms;
}

/* The column by which each row that one DELETE part chooses names a row that the other deletes. */
static const struct dr_node *find_link(const struct making *m, size_t child, size_t parent)
{
    const struct dr_sql_run_part *part = &m->statement.part[child];
    const bool is_same_delete =
        part->change->kind == DR_NODE_DELETE && part->change == m->statement.part[parent].change;
    const bool is_same_table = strcmp(m->table[child]->quoted, m->table[parent]->quoted) == 0;
    if (!is_same_delete || is_same_table || m->table[parent]->key.count != 1) {
        return nullptr;
    }
    const struct dr_nodes terms = list_certain_terms(&m->statement.syntax, part);
    for (size_t i = 0; i < terms.count; i++) {
        const struct dr_node *column = match_link(m, terms.at[i], child, parent);
        if (column != nullptr) {
            return column;
        }
    }
    return nullptr;
}

bool run_is_child(const struct dr_sql_foreign_key *k, const struct dr_sql_table *t)
{
    const char *child = k->root_table != nullptr ? k->root_table : k->child_table;
    return strcmp(child, t->listed_name) == 0;
}

static bool has_children_in(const struct dr_sql_table *t, const struct dr_sql_table *other)
{
    for (uint32_t i = 0; i < t->child_count; i++) {
        if (!t->child[i].is_self && run_is_child(&t->child[i], other)) {
            return true;
        }
    }
    return false;
}

enum { PREFERS = 1, MUST = 1000 };

/* How strongly a part needs another to run before it. */
static size_t need_to_follow(const struct making *m, size_t part, size_t other)
{
    if (m->statement.part[part].change->kind == DR_NODE_UPDATE) {
        return 0;
    }
    if (m->statement.part[other].change->kind == DR_NODE_UPDATE ||
        has_children_in(m->table[part], m->table[other])) {
        return MUST;
    }
    const bool is_child_without_foreign_key =
        find_link(m, part, other) != nullptr && !has_children_in(m->table[other], m->table[part]);
    return is_child_without_foreign_key ? PREFERS : 0;
}

/* The sum of that over all parts that have not run yet. */
static size_t need_to_wait(const struct making *m, size_t part, const bool *has_run)
{
    size_t need = 0;
    for (size_t other = 0; other < m->statement.part_count; other++) {
        if (other != part && !has_run[other]) {
            need += need_to_follow(m, part, other);
        }
    }
    return need;
}

/* The part that runs as number `rank`. In a circle of foreign keys the statement's order decides.
 */
static size_t find_part(const struct making *m, size_t rank)
{
    const size_t count = m->statement.part_count;
    DR_AUTO(free) bool *has_run = dr_calloc(count, sizeof *has_run);
    size_t next = 0;
    for (size_t turn = 0; turn <= rank; turn++) {
        size_t least = SIZE_MAX;
        for (size_t part = 0; part < count; part++) {
            if (has_run[part]) {
                continue;
            }
            const size_t need = need_to_wait(m, part, has_run);
            if (need < least) {
                next = part;
                least = need;
            }
        }
        has_run[next] = true;
    }
    return next;
}

/* The preview decides, so that the order stays when foreign keys change. */
enum dr_code run_choose_part(struct making *m, json_t *part, struct dr_err *err)
{
    const size_t count = m->statement.part_count;
    if (part != nullptr && json_object_get(part, "number") == nullptr) {
        const size_t number = find_part(m, dr_json_get_count(part, "rank") % count);
        DR_TRY(dr_json_set(part, "number", json_integer((json_int_t)number), err));
    }
    m->number = dr_json_get_count(part, "number");
    const bool expects_several = part != nullptr;
    if (expects_several != (count > 1) || m->number >= count) {
        return dr_fail(err, DR_INPUT,
                       "cannot tell which tables it changes; write each column with its table");
    }
    m->part = &m->statement.part[m->number];
    return DR_OK;
}

void run_await_parents(struct making *m)
{
    const struct dr_sql_run_statement *s = &m->statement;
    for (size_t rank = 0; rank < s->part_count; rank++) {
        const size_t parent = find_part(m, rank);
        if (parent == m->number) {
            break; /* the other parts run after this one */
        }
        const struct dr_node *column = find_link(m, m->number, parent);
        const struct dr_sql_table *t = m->table[parent];
        if (column != nullptr) {
            m->job.where =
                dr_sql_format(&m->run->x,
                              "%s AND NOT EXISTS (SELECT 1 FROM %s drover_parent WHERE "
                              "drover_parent.`%s` = %s.%s)",
                              m->job.where, s->part[parent].from, t->column[t->key.at[0]].name,
                              m->part->qualifier, s->text[column->name]);
        }
    }
}
