/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds in a model. A held row is never chosen, and keeps its whole family like a row of a
 * kept table, whether it would be deleted or only changed. */
#include "jobs/sql_family/model_private.h"

static bool is_changed(const struct fam_table *t)
{
    bool is_so = t->is_purged;
    for (const struct fam_link *l = t->links_up; l != NULL; l = l->next_up) {
        is_so = is_so || l->action != FAM_KEEP;
    }
    return is_so;
}

void fam_legal_read(struct fam_model *m, struct fam_table *t)
{
    struct fam_db *db = m->db;
    if (!dr_legal_has_holds(db->holds) || !is_changed(t) || !fam_is_connected(db)) {
        return;
    }
    db->rc = dr_sql_legal_read(db->server, db->holds, t->described, m->arena, &t->legal, &db->err);
    if (t->legal.refusal != NULL) {
        fam_fail(db, DR_REFUSED, "%s: %s", t->shown, t->legal.refusal);
    }
    m->has_holds = m->has_holds || t->legal.held != NULL;
}

const char *fam_unheld(struct fam_db *db, const struct fam_table *t, const char *condition)
{
    return t->legal.held == NULL ? condition
                                 : fam_text(db, "(%s) AND NOT %s", condition, t->legal.held);
}

void fam_legal_count_seed(struct fam_db *db, struct fam_table *t)
{
    if (t->legal.held != NULL) {
        t->under_hold +=
            fam_number(db, "SELECT count(*) FROM %s WHERE (%s) AND %s AND %s", t->quoted, t->seed,
                       t->legal.held, t->restorable.sql != NULL ? t->restorable.sql : "1 = 1");
    }
}

/* Where a family stays for several reasons, it counts as held if any hold keeps a family. */
uint64_t fam_legal_total(const struct fam_model *m)
{
    uint64_t direct = 0;
    uint64_t kept = 0;
    bool keeps_family = false;
    for (size_t i = 0; i < m->order_count; i++) {
        const struct fam_table *t = m->order[i];
        direct += t->under_hold;
        kept += t->kept - t->unrestorable;
        for (const struct fam_link *l = t->links; l != NULL; l = l->next) {
            keeps_family = keeps_family || (l->is_legal && l->rows > 0);
        }
    }
    return keeps_family ? kept : direct;
}
