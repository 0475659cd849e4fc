/* SPDX-License-Identifier: Apache-2.0 */
/* Counts identical rows without a key, so that no round doubles one and none leaves one out.
 *
 * The loader writes a row until the table holds it `twins` times plus as often as the frame has it.
 * The twins are the rows that newer frames have put back, and those that a purge left when it ended
 * in the middle of a family. The latter are counted once, before the first row is put back. */
#include "jobs/sql_family/restore_private.h"

/* Rows that differ only in a column that has been dropped are identical now. */
static uint64_t *hash_rows(struct fam_restorer *x, const struct fam_section *s)
{
    if (s->identity.columns.count > 0 || s->reset != NULL) {
        return NULL;
    }
    const struct dr_sql_place place = fam_place(x, &s->shape);
    uint64_t *hash = fam_alloc(x->db, s->count, sizeof *hash);
    for (size_t i = 0; hash != NULL && i < s->count; i++) {
        hash[i] = s->identity.salt;
        for (uint32_t k = 0; s->row[i].value != NULL && k < s->shape.column_count; k++) {
            if (!s->shape.column[k].is_rowid && (place.table == NULL || place.column[k] != NULL)) {
                hash[i] = fam_value_hash(hash[i], &s->row[i].value[k]);
            }
        }
    }
    return hash;
}

void fam_twins_set(struct fam_restorer *x, struct fam_section *s)
{
    const uint64_t *hash = x->twins.count + x->family_twins.count > 0 ? hash_rows(x, s) : NULL;
    for (size_t i = 0; i < s->count; i++) {
        s->row[i].twins = hash == NULL ? 0
                                       : (int64_t)(fam_counts_get(&x->twins, hash[i]) +
                                                   fam_counts_get(&x->family_twins, hash[i]));
    }
}

void fam_twins_add(struct fam_restorer *x, const struct fam_section *s, struct fam_counts *counts)
{
    const uint64_t *hash = hash_rows(x, s);
    for (size_t i = 0; hash != NULL && i < s->count; i++) {
        fam_counts_set(x->db, counts, hash[i], fam_counts_get(counts, hash[i]) + 1);
    }
}

void fam_twins_survey(struct fam_restorer *x, struct fam_section *s)
{
    const uint64_t *hash = hash_rows(x, s);
    if (hash == NULL) {
        return;
    }
    fam_look(x, &(struct dr_sql_part){&s->shape, s->row, s->count});
    for (size_t i = 0; fam_ok(x->db) && i < s->count; i++) {
        if (s->row[i].copies > 0) {
            fam_counts_set(x->db, &x->twins, hash[i], (uint64_t)s->row[i].copies);
        }
    }
}
