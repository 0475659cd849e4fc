/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds in a model. A held row is never chosen, and keeps its whole family like a row of a
 * kept table, whether it would be deleted or only changed. */
#include "base/redact.h"
#include "jobs/sql/family/model_private.h"

/* How the purge changes the table's rows, or 0. */
static unsigned events_of(const struct family_table *t)
{
    unsigned events = t->is_purged ? DR_SQL_ON_DELETE : 0;
    for (const struct family_link *l = t->links_up; l != nullptr; l = l->next_up) {
        if (l->action != FAMILY_KEEP) {
            events |= l->action == FAMILY_DELETE ? DR_SQL_ON_DELETE : DR_SQL_ON_UPDATE;
        }
    }
    return events;
}

void family_legal_read(struct family_model *m, struct family_table *t)
{
    struct family_db *db = m->db;
    if (!dr_legal_has_holds(db->holds) || events_of(t) == 0 || !family_is_connected(db)) {
        return;
    }
    db->x.rc =
        dr_sql_legal_read(db->server, db->holds, t->described, m->arena, &t->legal, &db->err);
    if (t->legal.refusal != nullptr) {
        dr_sql_fail(&db->x, DR_REFUSED, "%s: %s", t->shown, t->legal.refusal);
        (void)dr_withhold_from(&db->err, t->legal.withheld, db->x.rc);
    }
    if (family_ok(db)) {
        db->x.rc = dr_sql_legal_watch(db->server, &t->legal, t->described, events_of(t), &db->err);
    }
    m->has_holds = m->has_holds || t->legal.held != nullptr;
}

const char *family_unheld(struct family_db *db, const struct family_table *t, const char *condition)
{
    return t->legal.held == nullptr
               ? condition
               : dr_sql_format(&db->x, "(%s) AND NOT %s", condition, t->legal.held);
}

void family_legal_count_seed(struct family_db *db, struct family_table *t)
{
    if (t->legal.held != nullptr) {
        t->under_hold += dr_sql_count(&db->x, "SELECT count(*) FROM %s WHERE (%s) AND %s AND %s",
                                      t->quoted, t->seed, t->legal.held,
                                      t->restorable.sql != nullptr ? t->restorable.sql : "1 = 1");
    }
}

/* Where a family stays for several reasons, it counts as held if any hold keeps a family. */
uint64_t family_legal_total(const struct family_model *m)
{
    uint64_t direct = 0;
    uint64_t kept = 0;
    bool keeps_family = false;
    for (size_t i = 0; i < m->order_count; i++) {
        const struct family_table *t = m->order[i];
        direct += t->under_hold;
        kept += t->kept - t->unrestorable;
        for (const struct family_link *l = t->links; l != nullptr; l = l->next) {
            keeps_family = keeps_family || (l->is_legal && l->rows > 0);
        }
    }
    return keeps_family ? kept : direct;
}
