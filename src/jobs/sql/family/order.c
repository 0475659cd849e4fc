/* SPDX-License-Identifier: Apache-2.0 */
/* Sorts the purged tables children first and finds their cycles, by Tarjan's algorithm. Pure. */
#include "jobs/sql/family/model_private.h"

struct search {
    struct family_model *model;
    struct family_table *top;
    size_t visits;
};

/* At most FAMILY_TABLES_MAX calls deep. */
static void visit(struct search *s, struct family_table *t)
{
    t->visit = t->low = ++s->visits;
    t->below = s->top;
    s->top = t;
    for (const struct family_link *l = t->links; l != nullptr; l = l->next) {
        if (l->action != FAMILY_DELETE) {
            continue;
        }
        if (l->child->visit == 0) {
            visit(s, l->child);
        }
        if (l->child->component == 0) { /* still on the stack */
            t->is_cyclic = true;
            t->low = l->child->low < t->low ? l->child->low : t->low;
        }
    }
    while (t->low == t->visit && t->component == 0 && s->top != nullptr) {
        s->top->component = t->visit;
        s->model->order[s->model->order_count++] = s->top;
        s->top = s->top->below;
    }
}

void family_model_order(struct family_model *m)
{
    struct search s = {.model = m};
    m->order_count = 0;
    for (size_t i = 0; i < m->table_count; i++) {
        if (m->table[i]->is_purged && m->table[i]->visit == 0) {
            visit(&s, m->table[i]);
        }
    }
}
