/* SPDX-License-Identifier: Apache-2.0 */
/* Orders the tables of a statement that changes several. Planning thread.
 *
 * Updates come first. A foreign key makes children go before their parent. Without one the parent
 * goes first, and a child only once its parent has gone. So a parent that stays, because it is held
 * or the application has changed it, keeps its children. */
#include <string.h>

#include "jobs/sql/run/job_private.h"

/* The COLUMN of the child in a term "parent.key = child.column", or NULL. */
static const struct dr_node *match_link(const struct making *m, const struct dr_node *term,
                                        size_t child, size_t parent)
{
    const struct dr_syntax *s = &m->statement.syntax;
    const struct dr_sql_table *t = m->table[parent];
    const struct dr_node *a = term->first, *b = term->last;
    if (term->kind != DR_NODE_TERM || a == NULL || a->next != b || a->kind != DR_NODE_COLUMN ||
        b->kind != DR_NODE_COLUMN || a->from != term->from || b->upto != term->upto ||
        b->from != a->upto + 1 || !dr_syntax_is(s, a->upto, "=")) {
        return NULL;
    }
    const struct dr_node *own = dr_node_table_of(s, a) == m->statement.part[child].target ? a : b;
    const struct dr_node *key = own == a ? b : a;
    const bool is_link = dr_node_table_of(s, own) == m->statement.part[child].target &&
                         dr_node_table_of(s, key) == m->statement.part[parent].target &&
                         dr_syntax_is_named(s, key->name, t->column[t->key.at[0]].name);
    return is_link ? own : NULL;
}

/* The column by which each row that one DELETE part chooses names a row that the other deletes. */
static const struct dr_node *find_link(const struct making *m, size_t child, size_t parent)
{
    const struct dr_syntax *s = &m->statement.syntax;
    const struct dr_sql_run_part *part = &m->statement.part[child];
    const struct dr_node *where = dr_node_child(part->change, DR_NODE_WHERE);
    struct dr_nodes terms = {0};
    if (part->change->kind != DR_NODE_DELETE || part->change != m->statement.part[parent].change ||
        m->table[parent]->key.count != 1 ||
        strcmp(m->table[child]->quoted, m->table[parent]->quoted) == 0) {
        return NULL;
    }
    dr_nodes_add_terms(s, &terms, where == NULL ? NULL : where->first);
    DR_NODE_CHILDREN (table, dr_node_child(part->change, DR_NODE_TABLES)) {
        const struct dr_node *on = dr_node_child(table, DR_NODE_ON);
        const bool holds =
            table->join == DR_JOIN_INNER || (table->join == DR_JOIN_LEFT && table == part->target);
        dr_nodes_add_terms(s, &terms, on != NULL && holds ? on->first : NULL);
    }
    const struct dr_node *column = NULL;
    for (size_t i = 0; column == NULL && i < terms.count; i++) {
        column = match_link(m, terms.at[i], child, parent);
    }
    return column;
}

bool run_is_child(const struct dr_sql_foreign_key *k, const struct dr_sql_table *t)
{
    return strcmp(k->root_table != NULL ? k->root_table : k->child_table, t->listed_name) == 0;
}

static bool has_children_in(const struct dr_sql_table *t, const struct dr_sql_table *other)
{
    bool has = false;
    for (uint32_t i = 0; i < t->child_count; i++) {
        has |= !t->child[i].is_self && run_is_child(&t->child[i], other);
    }
    return has;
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
    return find_link(m, part, other) != NULL && !has_children_in(m->table[other], m->table[part])
               ? PREFERS
               : 0;
}

/* The part that runs as number `rank`. In a circle of foreign keys the statement's order decides.
 */
static size_t find_part(const struct making *m, size_t rank)
{
    const size_t count = m->statement.part_count;
    DR_AUTO(free) bool *has_run = dr_calloc(count, sizeof *has_run);
    size_t next = 0;
    for (size_t turn = 0; turn <= rank; turn++) {
        size_t fewest = SIZE_MAX;
        for (size_t part = 0; part < count; part++) {
            size_t waits = 0;
            for (size_t other = 0; other < count; other++) {
                waits += has_run[other] || other == part ? 0 : need_to_follow(m, part, other);
            }
            if (!has_run[part] && waits < fewest) {
                next = part;
                fewest = waits;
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
    if (part != NULL && json_object_get(part, "number") == NULL) {
        const size_t number = find_part(m, dr_json_get_count(part, "rank") % count);
        DR_TRY(dr_json_set(part, "number", json_integer((json_int_t)number), err));
    }
    m->number = dr_json_get_count(part, "number");
    if ((part != NULL) != (count > 1) || m->number >= count) {
        return dr_fail(err, DR_INPUT,
                       "cannot tell which tables it changes; write each column with its table");
    }
    m->part = &m->statement.part[m->number];
    return DR_OK;
}

void run_await_parents(struct making *m)
{
    const struct dr_sql_run_statement *s = &m->statement;
    for (size_t rank = 0, parent = 0;
         rank < s->part_count && (parent = find_part(m, rank)) != m->number; rank++) {
        const struct dr_node *column = find_link(m, m->number, parent);
        const struct dr_sql_table *t = m->table[parent];
        if (column != NULL) {
            m->job.where =
                dr_sql_format(&m->run->x,
                              "%s AND NOT EXISTS (SELECT 1 FROM %s drover_parent WHERE "
                              "drover_parent.`%s` = %s.%s)",
                              m->job.where, s->part[parent].from, t->column[t->key.at[0]].name,
                              m->part->qualifier, s->text[column->name]);
        }
    }
}
