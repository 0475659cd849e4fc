/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the result of the triggers that run while a frame is put back. The loader accepts a row
 * that differs only in columns which triggers write, since it may have come back earlier. A look
 * before the frame tells those from the rows that a trigger has just made. */
#include "jobs/sql/family/restore_private.h"

#include <string.h>

#include "base/hash.h"

static bool has_triggers(struct family_restorer *x, const struct family_sections *all)
{
    for (const struct family_section *s = all->at; s < all->at + all->count; s++) {
        const uint64_t hash = dr_fnv1a(DR_FNV_START, s->shown, strlen(s->shown)) | 1;
        if (!x->has_triggers && family_counts_add(x->db, &x->studied, hash)) {
            const struct dr_sql_table *t = family_location(x, &s->shape).table;
            x->has_triggers = t != nullptr && t->triggers != nullptr;
        }
    }
    return x->has_triggers;
}

void family_made_look(struct family_restorer *x, const struct family_sections *all)
{
    if (x->earlier == nullptr || x->is_void || !has_triggers(x, all)) {
        return;
    }
    for (struct family_section *s = all->at; s < all->at + all->count; s++) {
        if (s->reset == nullptr && s->shape.key.count > 0 && s->count > 0) {
            s->before = family_alloc(x->db, s->count, sizeof *s->before);
            memcpy(s->before, s->row, s->count * sizeof *s->row);
            family_call_loader(x, &(struct dr_sql_part){&s->shape, s->before, s->count},
                               s->parents != nullptr, false);
        }
    }
}

/* The row is in the table, so its children still come back. */
static void list_changed(struct family_restorer *x, const struct family_section *s, size_t i,
                         const char *reason)
{
    x->list(x->arg, s,
            &(struct dr_reject){DR_REJECT_TRIGGERED, s->before[i].reject.key, .reason = reason},
            nullptr);
    x->undone--;
    s->row[i].outcome = DR_ROW_SAME;
}

/* Gives the archived values to the rows that were missing before, and have that outcome now. */
static void overwrite(struct family_restorer *x, const struct family_section *s,
                      enum dr_sql_outcome outcome)
{
    struct dr_sql_row *row =
        s->before == nullptr ? nullptr : family_alloc(x->db, s->count, sizeof *row);
    bool has_any = false;
    for (size_t i = 0; row != nullptr && i < s->count; i++) {
        const bool is_due = s->before[i].outcome == DR_ROW_PENDING && s->row[i].outcome == outcome;
        row[i] = (struct dr_sql_row){.value = s->row[i].value,
                                     .outcome = is_due ? DR_ROW_PENDING : DR_ROW_SAME};
        has_any |= is_due;
    }
    family_call_loader(x, &(struct dr_sql_part){&s->shape, row, s->count}, has_any, true);
    for (size_t i = 0; has_any && family_ok(x->db) && i < s->count; i++) {
        if (row[i].outcome == DR_ROW_REJECTED) {
            s->before[i] = row[i];
            list_changed(x, s, i, row[i].reject.reason);
        } else if (row[i].outcome == DR_ROW_PENDING) {
            s->row[i].outcome = DR_ROW_RESTORED;
        }
    }
}

/* In a part of a family, the trigger has run in an earlier transaction. The application may have
 * written to the row since, so it is only listed. */
void family_made_settle(struct family_restorer *x, const struct family_section *s)
{
    for (size_t i = 0; s->before != nullptr && x->is_part && i < s->count; i++) {
        if (s->before[i].outcome == DR_ROW_REJECTED && s->row[i].outcome == DR_ROW_SAME) {
            list_changed(x, s, i, "a trigger has made it anew for its parent, with other values");
        }
    }
    if (s->parents != nullptr) {
        overwrite(x, s, DR_ROW_SAME);
    }
}

void family_made_verify(struct family_restorer *x, const struct family_sections *all)
{
    for (size_t n = 0; !x->had_triggers && n < all->count; n++) {
        overwrite(x, &all->at[n], DR_ROW_RESTORED);
    }
}
