/* SPDX-License-Identifier: Apache-2.0 */
/* Once a frame is back, gives its parents the values from before the purge (originals.c), whatever
 * triggers have done in either direction.
 *
 * A deleted row is mended only in the transaction that writes it, and only if all that belongs to
 * it is back, or its counters would be wrong. A row that the frame left is mended if it still has
 * the value from the purge, and this transaction has written the whole frame, or its reference. */
#include "jobs/sql/family/restore_private.h"

#include "sql/text/sqltext.h"

struct family_patch {
    struct family_section section; /* narrow, with the original values */
    struct dr_sql_row *left;       /* the same rows as the purge left them */
    struct dr_sql_row **item;      /* and in the frame; NULL for those that it did not delete */
    struct dr_sql_shape whole;
    struct dr_sql_columns changed; /* in `whole` */
    bool is_one_to_one;
};

enum table_flag : uint32_t { IS_WHOLE = 1, HAS_WHOLE_PARENTS = 2, HAS_REFERENCE_BACK = 4 };

static struct dr_sql_columns parse_positions(struct family_db *db, const json_t *list,
                                             uint32_t upto)
{
    struct dr_sql_columns c = {.at = family_alloc(db, json_array_size(list), sizeof *c.at)};
    for (; c.at != nullptr && c.count < json_array_size(list); c.count++) {
        c.at[c.count] = (uint32_t)json_integer_value(json_array_get(list, c.count));
        if (c.at[c.count] >= upto) {
            dr_sql_fail(&db->x, DR_CORRUPT, "a frame of the archive names a column that it lacks");
        }
    }
    return c;
}

/* Writes encoded values to their positions in a whole row. */
static void decode(struct family_db *db, const json_t *encoded, const struct dr_sql_columns *at,
                   struct dr_value *whole)
{
    struct dr_value bytes = {};
    struct dr_sql_row row = {};
    if (!family_ok(db) || at->count == 0) {
        return;
    }
    db->x.rc = dr_value_from_json(encoded, db->x.arena, &bytes, &db->err);
    if (family_ok(db)) {
        dr_sql_row_decode(&(struct dr_sql_shape){.column_count = at->count}, bytes.data, bytes.len,
                          db->x.arena, &row);
    }
    if (row.value == nullptr) {
        dr_sql_fail(&db->x, DR_CORRUPT,
                    "the original values in a frame of the archive cannot be read");
    }
    for (uint32_t k = 0; row.value != nullptr && k < at->count; k++) {
        whole[at->at[k]] = row.value[k];
    }
}

/* Copies the values of an item of the frame, and returns its row. NULL if it is damaged. */
static struct dr_sql_row *find_item(const struct family_sections *all, uint64_t item,
                                    uint32_t column_count, struct dr_value *whole)
{
    for (size_t n = 0; n < all->count; n++) {
        const struct family_section *s = &all->at[n];
        struct dr_sql_row *row =
            item - s->first_item < s->count ? &s->row[item - s->first_item] : nullptr;
        if (row != nullptr && row->value != nullptr && s->shape.column_count == column_count) {
            for (uint32_t k = 0; k < column_count; k++) {
                whole[k] = row->value[k];
            }
            return row;
        }
    }
    return nullptr;
}

void family_call_loader(struct family_restorer *x, struct dr_sql_part *part, size_t count,
                        bool is_mending)
{
    const struct dr_restore quiet = {.mode = x->restore.mode, .fit = x->restore.fit};
    const struct dr_sql_load load = {.part = part,
                                     .part_count = count,
                                     .restore = &quiet,
                                     .arena = x->db->x.arena,
                                     .waits_for_writers = true};
    if (count > 0 && family_is_connected(x->db)) {
        x->db->x.rc = (is_mending ? dr_sql_mend : dr_sql_look)(x->loader, &load, &x->db->err);
    }
}

static void read_patch(struct family_restorer *x, const json_t *group,
                       const struct family_sections *all, struct family_patch *p)
{
    struct family_db *db = x->db;
    struct family_section *s = &p->section;
    const json_t *rows = json_object_get(group, "rows");
    const size_t count = json_array_size(rows);
    *p = (struct family_patch){.section.shown = dr_json_get_text(group, "shown"),
                               .is_one_to_one = dr_json_get_flag(group, "one_to_one")};
    db->x.rc =
        dr_sql_shape_parse(json_object_get(group, "table"), db->x.arena, &p->whole, &db->err);
    const uint32_t width = p->whole.column_count;
    const struct dr_sql_columns kept =
        parse_positions(db, json_object_get(group, "columns"), width);
    struct dr_value *whole = family_alloc(db, width, sizeof *whole);
    p->changed = parse_positions(db, json_object_get(group, "changed"), width);
    p->left = family_alloc(db, count, sizeof *p->left);
    p->item = family_alloc(db, count, sizeof(void *));
    s->row = family_alloc(db, count, sizeof *s->row);
    if (!family_ok(db)) {
        return;
    }
    s->shape = family_shape_narrow(db, &p->whole, &kept);
    for (size_t i = 0; family_ok(db) && i < count; i++) {
        const json_t *now = json_array_get(json_array_get(rows, i), 0);
        if (!json_is_integer(now)) {
            decode(db, now, &kept, whole);
        } else if ((p->item[s->count] = find_item(all, (uint64_t)json_integer_value(now), width,
                                                  whole)) == nullptr) {
            continue;
        }
        p->left[s->count].value = family_row_narrow(db, whole, &kept);
        decode(db, json_array_get(json_array_get(rows, i), 1), &p->changed, whole);
        s->row[s->count++].value = family_row_narrow(db, whole, &kept);
    }
    s->count = family_ok(db) ? s->count : 0;
    if (s->count > 0) {
        family_section_link(x, s, nullptr);
    }
}

/* A row with nothing else to compare could be a new one that was given the same key. */
void family_mend_note(struct family_restorer *x, const json_t *groups)
{
    for (size_t n = 0; family_ok(x->db) && n < json_array_size(groups); n++) {
        struct family_patch p;
        read_patch(x, json_array_get(groups, n), &(struct family_sections){}, &p);
        const json_t *known = json_object_get(x->reset_columns, p.section.shown);
        uint32_t others = 0;
        for (uint32_t k = 0; p.section.count > 0 && k < p.whole.column_count; k++) {
            const struct dr_sql_column *c = &p.whole.column[k];
            others += k != p.changed.at[0] && !c->is_generated && !c->is_rowid &&
                      json_object_get(known, c->name) == nullptr;
        }
        if (others > p.whole.key.count) {
            json_t *column = json_pack("{s:s}", p.whole.column[p.changed.at[0]].name, "");
            p.section.reset = column;
            family_resets_note(x, &p.section);
            json_decref(column);
        }
    }
}

/* A row that has its original values is no conflict, although its archived form has others. */
static void look_at_patch(struct family_restorer *x, const struct family_patch *p)
{
    const struct family_section *s = &p->section;
    struct dr_sql_part part = {&s->shape, p->item[0] == nullptr ? p->left : s->row, s->count};
    family_call_loader(x, &part, p->changed.count > 0, false);
    for (size_t i = 0; i < s->count; i++) {
        if (p->item[i] != nullptr && s->row[i].outcome == DR_ROW_SAME) {
            p->item[i]->outcome = DR_ROW_SAME;
        }
    }
}

/* Adds 1 or -1 to the number of children that each parent of the row waits for. */
static void count_child(struct family_restorer *x, const struct family_section *s,
                        const struct dr_sql_row *row, int step)
{
    for (const struct family_reference *ref = s->parents; ref != nullptr; ref = ref->next) {
        const uint64_t hash = family_parent_hash(x->db, s, ref, row);
        family_counts_set(x->db, &x->awaited, hash,
                          family_counts_get(&x->awaited, hash) + (uint64_t)step);
    }
}

void family_mend_begin(struct family_restorer *x, const json_t *groups,
                       const struct family_sections *all)
{
    dr_set_fini(&x->awaited);
    x->awaited_rows = x->patch_count = 0;
    if (groups == nullptr || all->count == 0 || x->is_void) {
        return;
    }
    x->patch = family_alloc(x->db, json_array_size(groups), sizeof *x->patch);
    for (size_t n = 0; family_ok(x->db) && n < json_array_size(groups); n++) {
        struct family_patch *p = &x->patch[x->patch_count];
        read_patch(x, json_array_get(groups, n), all, p);
        if (p->section.count > 0) {
            p->section.shape.schema = x->schema != nullptr ? x->schema : p->whole.schema;
            p->section.shape.engine = all->at->shape.engine;
            look_at_patch(x, p);
            x->patch_count++;
        }
    }
    for (const struct family_section *s = all->at; s < all->at + all->count; s++) {
        x->awaited_rows += s->count;
        for (size_t i = 0; i < s->count; i++) {
            count_child(x, s, &s->row[i], 1);
        }
    }
}

static bool awaits(const struct family_restorer *x, const struct family_reference *ref,
                   const struct dr_sql_row *row)
{
    while (ref != nullptr && family_counts_get(&x->awaited, family_reference_hash(ref, row)) == 0) {
        ref = ref->next;
    }
    return ref != nullptr;
}

/* The counters of a family in several frames depend on all of them. */
static void find_references(struct family_restorer *x, const struct family_sections *all,
                            struct dr_set *flags)
{
    for (const struct family_section *s = all->at; s < all->at + all->count; s++) {
        for (size_t i = 0; s->reset != nullptr && !x->is_part && i < s->count; i++) {
            if (s->row[i].outcome == DR_ROW_RESTORED) {
                family_counts_set(x->db, flags, family_row_identity(s, &s->row[i]),
                                  HAS_REFERENCE_BACK);
            }
        }
    }
}

/* Notes the flags of the written rows. A gap spreads upwards, since children come first. */
static void find_whole(struct family_restorer *x, const struct family_sections *all,
                       struct dr_set *flags)
{
    enum { COUNT, SPREAD, NOTE };
    for (int pass = COUNT; pass <= NOTE; pass++) {
        for (const struct family_section *s = all->at; s < all->at + all->count; s++) {
            for (size_t i = s->reset == nullptr || pass == COUNT ? s->count : 0; i-- > 0;) {
                const struct dr_sql_row *row = &s->row[i];
                const bool is_whole = !awaits(x, s->children, row);
                const bool is_written = row->outcome == DR_ROW_RESTORED;
                if (pass == COUNT && (is_written || row->outcome == DR_ROW_SAME)) {
                    count_child(x, s, row, -1);
                    x->awaited_rows -= is_written;
                } else if (pass == SPREAD && !is_whole) {
                    count_child(x, s, row, 1);
                } else if (pass == NOTE && is_whole && is_written) {
                    family_counts_set(x->db, flags, family_row_identity(s, row),
                                      IS_WHOLE |
                                          (awaits(x, s->parents, row) ? 0 : HAS_WHOLE_PARENTS));
                }
            }
        }
    }
}

static bool is_due(const struct family_restorer *x, const struct family_patch *p, size_t i,
                   const struct dr_set *flags)
{
    const uint64_t identity = family_row_identity(&p->section, &p->section.row[i]);
    if (p->item[i] == nullptr) {
        return p->left[i].outcome == DR_ROW_SAME &&
               (x->awaited_rows == 0 || family_counts_get(flags, identity) == HAS_REFERENCE_BACK) &&
               family_counts_get(&x->lost, identity) == 0;
    }
    return (family_counts_get(flags, identity) &
            (p->is_one_to_one ? HAS_WHOLE_PARENTS : IS_WHOLE)) != 0;
}

/* Nobody has searched the original values for erased people. */
static bool may_name_erased(const struct family_restorer *x, const struct family_patch *p,
                            const char *personal)
{
    const struct dr_fit_location fit = {x->restore.fit, p->whole.schema, p->whole.table, nullptr};
    bool may = json_object_size(x->restore.mentions) > 0;
    for (uint32_t k = 0; k < p->changed.count; k++) {
        const char *name = p->whole.column[p->changed.at[k]].name;
        const char *renamed = dr_fit_column_name(&fit, name);
        may |= dr_sql_has_name(personal, name) ||
               (renamed != nullptr && dr_sql_has_name(personal, renamed));
    }
    return may;
}

/* Only the transaction that writes a frame mends it, so a later rollback would not help. */
static struct dr_reject explain_held(struct family_restorer *x, const struct dr_reject *held)
{
    const char *reason = dr_sql_format(
        &x->db->x, "a trigger has changed it, and it stays so under legal hold %s", held->hold);
    return (struct dr_reject){DR_REJECT_TRIGGERED, .key = held->key, .reason = reason};
}

void family_mend(struct family_restorer *x, const struct family_sections *all, const char *personal)
{
    DR_AUTO(set) struct dr_set flags = {};
    struct dr_sql_part *part = family_alloc(x->db, x->patch_count, sizeof *part);
    if (x->patch_count == 0 || !family_ok(x->db)) {
        return;
    }
    find_references(x, all, &flags);
    find_whole(x, all, &flags);
    for (const struct family_patch *p = x->patch; p < x->patch + x->patch_count; p++) {
        const struct family_section *s = &p->section;
        const bool is_safe = !may_name_erased(x, p, personal);
        for (size_t i = 0; i < s->count; i++) {
            s->row[i].outcome = is_safe && is_due(x, p, i, &flags) ? DR_ROW_PENDING : DR_ROW_SAME;
            s->row[i].is_new = p->item[i] != nullptr;
        }
        part[p - x->patch] = (struct dr_sql_part){&s->shape, s->row, s->count};
    }
    family_call_loader(x, part, x->patch_count, true);
    for (const struct family_patch *p = x->patch; p < x->patch + x->patch_count; p++) {
        for (size_t i = 0; family_ok(x->db) && i < p->section.count; i++) {
            struct dr_sql_row *row = &p->section.row[i];
            if (row->outcome == DR_ROW_REJECTED && row->reject.cause == DR_REJECT_HELD) {
                row->reject = explain_held(x, &row->reject);
            }
            if (row->outcome == DR_ROW_REJECTED && row->reject.cause == DR_REJECT_TRIGGERED) {
                x->list(x->arg, &p->section, &row->reject, nullptr);
                x->undone -= p->item[i] != nullptr;
            }
        }
    }
}
