/* SPDX-License-Identifier: Apache-2.0 */
/* Once a frame is back, gives its parents the values from before the purge (originals.c), whatever
 * triggers have done in either direction.
 *
 * A row is mended only if this transaction has written it, or has found it as the purge or an
 * earlier mending left it. All that belongs to it must be back, or its counters would be wrong. */
#include "jobs/sql_family/restore_private.h"

struct family_patch {
    struct family_section section; /* narrow, with the original values */
    uint64_t *identity;            /* of each row; 0 if the frame has not deleted it */
    bool *is_untouched;            /* by the application */
    bool is_one_to_one;
};

enum { IS_WHOLE = 1, HAS_WHOLE_PARENTS = 2, IS_WRITTEN = 4 };

static struct dr_sql_columns parse_positions(struct family_db *db, const json_t *list,
                                             uint32_t upto)
{
    struct dr_sql_columns c = {.at = family_alloc(db, json_array_size(list), sizeof *c.at)};
    for (; c.at != NULL && c.count < json_array_size(list); c.count++) {
        c.at[c.count] = (uint32_t)json_integer_value(json_array_get(list, c.count));
        if (c.at[c.count] >= upto) {
            family_fail(db, DR_CORRUPT, "a frame of the archive names a column that it lacks");
        }
    }
    return c;
}

/* Writes encoded values to their positions in a whole row. */
static void decode(struct family_db *db, const json_t *encoded, const struct dr_sql_columns *at,
                   struct dr_value *whole)
{
    struct dr_value bytes = {0};
    struct dr_sql_row row = {0};
    if (!family_ok(db) || at->count == 0) {
        return;
    }
    db->rc = dr_value_from_json(encoded, db->arena, &bytes, &db->err);
    if (family_ok(db)) {
        db->rc = dr_sql_row_decode(&(struct dr_sql_shape){.column_count = at->count}, bytes.data,
                                   bytes.len, db->arena, &row, &db->err);
    }
    if (row.value == NULL) {
        family_fail(db, DR_CORRUPT, "the original values in a frame of the archive cannot be read");
    }
    for (uint32_t k = 0; row.value != NULL && k < at->count; k++) {
        whole[at->at[k]] = row.value[k];
    }
}

/* Copies the values of an item of the frame, and returns its row. NULL if it is damaged. */
static struct dr_sql_row *find_item(const struct family_sections *all, uint64_t item,
                                    uint32_t column_count, struct dr_value *whole,
                                    uint64_t *identity_out)
{
    for (const struct family_section *s = all->at; s < all->at + all->count; s++) {
        struct dr_sql_row *row =
            item - s->first_item < s->count ? &s->row[item - s->first_item] : NULL;
        if (row != NULL && row->value != NULL && s->shape.column_count == column_count) {
            for (uint32_t k = 0; k < column_count; k++) {
                whole[k] = row->value[k];
            }
            *identity_out = family_row_identity(s, row);
            return row;
        }
    }
    return NULL;
}

static void call_loader(struct family_restorer *x, struct dr_sql_part *part, size_t count,
                        bool is_mending)
{
    const struct dr_restore quiet = {.mode = x->restore.mode, .fit = x->restore.fit};
    const struct dr_sql_load load = {.part = part,
                                     .part_count = count,
                                     .restore = &quiet,
                                     .arena = x->db->arena,
                                     .waits_for_writers = true};
    if (count > 0 && family_is_connected(x->db)) {
        x->db->rc = (is_mending ? dr_sql_mend : dr_sql_look)(x->loader, &load, &x->db->err);
    }
}

/* A row that has its original values is no conflict, although its archived form has others. */
static void read_patch(struct family_restorer *x, const json_t *group,
                       const struct family_sections *all, struct family_patch *p)
{
    struct family_db *db = x->db;
    struct family_section *s = &p->section;
    struct dr_sql_shape shape = {0};
    const json_t *rows = json_object_get(group, "rows");
    const size_t count = json_array_size(rows);
    db->rc = dr_sql_shape_parse(json_object_get(group, "table"), db->arena, &shape, &db->err);
    const uint32_t width = shape.column_count;
    const struct dr_sql_columns kept =
        parse_positions(db, json_object_get(group, "columns"), width);
    const struct dr_sql_columns changed =
        parse_positions(db, json_object_get(group, "changed"), width);
    struct dr_value *whole = family_alloc(db, width, sizeof *whole);
    struct dr_sql_row *left = family_alloc(db, count, sizeof *left); /* by the purge */
    struct dr_sql_row **item = family_alloc(db, count, sizeof(void *));
    *p = (struct family_patch){.section.shown = family_string(group, "shown"),
                               .section.row = family_alloc(db, count, sizeof *s->row),
                               .identity = family_alloc(db, count, sizeof *p->identity),
                               .is_untouched = family_alloc(db, count, sizeof *p->is_untouched),
                               .is_one_to_one = family_flag(group, "one_to_one")};
    if (!family_ok(db) || count == 0) {
        return;
    }
    shape.schema = x->schema != NULL ? x->schema : shape.schema;
    shape.engine = all->at->shape.engine;
    s->shape = family_shape_narrow(db, &shape, &kept);
    for (size_t i = 0; family_ok(db) && i < count; i++) {
        const json_t *now = json_array_get(json_array_get(rows, i), 0);
        if (!json_is_integer(now)) {
            decode(db, now, &kept, whole);
        } else if ((item[s->count] = find_item(all, (uint64_t)json_integer_value(now), width, whole,
                                               &p->identity[s->count])) == NULL) {
            continue;
        }
        left[s->count].value = family_row_narrow(db, whole, &kept);
        decode(db, json_array_get(json_array_get(rows, i), 1), &changed, whole);
        s->row[s->count++].value = family_row_narrow(db, whole, &kept);
    }
    call_loader(x, &(struct dr_sql_part){&s->shape, left, s->count}, 1, false);
    call_loader(x, &(struct dr_sql_part){&s->shape, s->row, s->count}, changed.count > 0, false);
    for (size_t i = 0; i < s->count; i++) {
        p->is_untouched[i] = left[i].outcome == DR_ROW_SAME || s->row[i].outcome == DR_ROW_SAME;
        if (item[i] != NULL && s->row[i].outcome == DR_ROW_SAME) {
            item[i]->outcome = DR_ROW_SAME;
        }
    }
}

/* Adds 1 or -1 to the number of children that each parent of the row waits for. */
static void count_child(struct family_restorer *x, const struct family_section *s,
                        const struct dr_sql_row *row, int step)
{
    for (const struct family_reference *ref = s->parents; ref != NULL; ref = ref->next) {
        const uint64_t hash = family_parent_hash(x->db, s, ref, row);
        family_counts_set(x->db, &x->awaited, hash,
                          family_counts_get(&x->awaited, hash) + (uint64_t)step);
    }
    x->awaited_rows += (uint64_t)step;
}

void family_mend_begin(struct family_restorer *x, const json_t *groups,
                       const struct family_sections *all)
{
    family_counts_clear(&x->awaited);
    x->awaited_rows = x->patch_count = 0;
    if (groups == NULL || all->count == 0 || x->is_void) {
        return;
    }
    x->patch = family_alloc(x->db, json_array_size(groups), sizeof *x->patch);
    for (; family_ok(x->db) && x->patch_count < json_array_size(groups); x->patch_count++) {
        read_patch(x, json_array_get(groups, x->patch_count), all, &x->patch[x->patch_count]);
    }
    for (const struct family_section *s = all->at; s < all->at + all->count; s++) {
        for (size_t i = 0; s->reset == NULL && i < s->count; i++) {
            count_child(x, s, &s->row[i], 1);
        }
    }
}

static bool awaits(const struct family_restorer *x, const struct family_reference *ref,
                   const struct dr_sql_row *row)
{
    while (ref != NULL && family_counts_get(&x->awaited, family_reference_hash(ref, row)) == 0) {
        ref = ref->next;
    }
    return ref != NULL;
}

/* Notes the flags of the rows that are back. A gap spreads upwards, since children come first. */
static void find_whole(struct family_restorer *x, const struct family_sections *all,
                       struct family_counts *flags)
{
    enum { COUNT, SPREAD, NOTE };
    for (int pass = COUNT; pass <= NOTE; pass++) {
        for (const struct family_section *s = all->at; s < all->at + all->count; s++) {
            for (size_t i = s->reset == NULL ? s->count : 0; i-- > 0;) {
                const struct dr_sql_row *row = &s->row[i];
                const bool is_whole = !awaits(x, s->children, row);
                if (row->outcome == DR_ROW_REJECTED) {
                    continue;
                }
                if (pass == COUNT || (pass == SPREAD && !is_whole)) {
                    count_child(x, s, row, pass == COUNT ? -1 : 1);
                } else if (pass == NOTE && is_whole) {
                    family_counts_set(x->db, flags, family_row_identity(s, row),
                                      IS_WHOLE |
                                          (awaits(x, s->parents, row) ? 0 : HAS_WHOLE_PARENTS) |
                                          (row->outcome == DR_ROW_RESTORED ? IS_WRITTEN : 0));
                }
            }
        }
    }
}

static bool is_due(const struct family_restorer *x, const struct family_patch *p, size_t i,
                   uint64_t flags)
{
    if (p->identity[i] == 0) {
        return p->is_untouched[i] && x->awaited_rows == 0;
    }
    return (flags & (p->is_one_to_one ? HAS_WHOLE_PARENTS : IS_WHOLE)) != 0 &&
           (p->is_untouched[i] || (flags & IS_WRITTEN) != 0);
}

void family_mend(struct family_restorer *x, const struct family_sections *all)
{
    struct family_counts flags = {0};
    struct dr_sql_part *part = family_alloc(x->db, x->patch_count, sizeof *part);
    size_t parts = 0;
    /* An original value might name an erased person. */
    if (x->patch_count == 0 || !family_ok(x->db) || json_object_size(x->restore.mentions) > 0 ||
        (x->written == 0 && x->undone > 0)) {
        return;
    }
    find_whole(x, all, &flags);
    for (const struct family_patch *p = x->patch; p < x->patch + x->patch_count; p++) {
        const struct family_section *s = &p->section;
        for (size_t i = 0; i < s->count; i++) {
            const bool is_wanted = is_due(x, p, i, family_counts_get(&flags, p->identity[i]));
            s->row[i].outcome = is_wanted ? DR_ROW_PENDING : DR_ROW_SAME;
        }
        part[parts] = (struct dr_sql_part){&s->shape, s->row, s->count};
        parts += s->count > 0;
    }
    family_counts_clear(&flags);
    call_loader(x, part, parts, true);
    for (const struct family_patch *p = x->patch; p < x->patch + x->patch_count; p++) {
        for (size_t i = 0; family_ok(x->db) && i < p->section.count; i++) {
            const struct dr_sql_row *row = &p->section.row[i];
            if (row->outcome == DR_ROW_REJECTED && row->reject.cause == DR_REJECT_TRIGGERED) {
                x->list(x->arg, &p->section, &row->reject, NULL);
                x->undone -= p->identity[i] != 0;
            }
        }
    }
}
