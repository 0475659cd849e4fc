/* SPDX-License-Identifier: Apache-2.0 */
/* Fixes the rows that a list of keys selects. Runs on the planning thread.
 *
 * The list may be far longer than one statement. So it is cut into parts, each of which is written
 * like a slice, and selects the rows from which fix_rows.c makes the real slices. */
#include <string.h>

#include "base/hash.h"
#include "base/words.h"
#include "data/consent.h"
#include "sql/select/fix_private.h"
#include "sql/select/purge_spec.h"
#include "sql/walk/lookup.h"

constexpr int SHORT_LIST_MAX = 1000;

enum dr_code selection_fix_read_list(struct fixing *x, struct dr_err *err)
{
    struct selection_list *l = &x->list;
    *l = (struct selection_list){.table = x->table,
                                 .arena = dr_arena_create(SELECTION_FIX_BLOCK_BYTES),
                                 .warnings = x->selection->warnings};
    DR_TRY(selection_list_read(l, x->selection, err));
    bool may_look_up = x->selection->allows_scan;
    const char *names = "";
    for (uint32_t k = 0; k < l->parts; k++) {
        x->verdict.is_watched[l->column[k] - x->table->column] = true;
        if (!may_look_up) {
            DR_TRY(dr_sql_column_has_index(x->db, x->table, l->column[k]->name, &may_look_up, err));
        }
        names = dr_arena_printf(x->arena, "%s%s%s", names, k > 0 ? ", " : "", l->column[k]->name);
    }
    if (!may_look_up) {
        const bool is_short = l->added * l->parts <= SHORT_LIST_MAX;
        return DR_REFUSE_WITHOUT(
            is_short ? DR_CONSENT_SCAN : DR_CONSENT_REPEATED_SCAN, err,
            "%s: no index begins with %s, so the table would be read again for every few "
            "thousand keys; create an index, or set ‹allow_scan›: true",
            x->table->name, names);
    }
    x->verdict.why = "they are listed";
    x->fixed->list_columns = names;
    return DR_OK;
}

static bool lists_key(const struct fixing *x)
{
    return x->list.parts == x->slice.parts &&
           memcmp(x->list.column, x->slice.column, x->list.parts * sizeof(void *)) == 0;
}

/* Adds the listed values that have a row to fixed->found. The number of rows would not tell: a
 * value of other columns than the key may have many, and so hide one that has none. */
static enum dr_code count_found(struct fixing *x, const char *condition, struct dr_err *err)
{
    dr_str_add(&x->sql, "SELECT count(*) FROM (SELECT DISTINCT ");
    for (uint32_t k = 0; k < x->list.parts; k++) {
        dr_str_addf(&x->sql, "%s%s", k > 0 ? ", " : "", x->list.column[k]->quoted);
    }
    dr_str_addf(&x->sql, " FROM %s WHERE ", x->table->quoted);
    dr_sql_add_where(&x->sql, condition);
    dr_str_add(&x->sql, ") drover_found");
    return selection_fix_send_count(x, &x->fixed->found, err);
}

/* Whether a part of the list is the very slice that its rows would give, if each key has one. */
static bool is_list_of_slices(const struct fixing *x)
{
    const struct dr_sql_selection *s = x->selection;
    const bool selects_alone =
        s->where == nullptr && s->unmasked == nullptr && s->kept == nullptr && s->pinned_max == 0;
    const bool reads_only_key = x->read_count == 1 && x->kept.value_count == 0;
    /* A key may repeat in the tables that inherit from this one. */
    const bool is_key_unique = x->lookup != SELECTION_JOINS && !x->list.may_repeat;
    return lists_key(x) && selects_alone && reads_only_key && is_key_unique;
}

/* Stores a part of the list as a slice if each of its keys has a row, which spares reading them.
 * It then adds them to fixed->rows and fixed->found. */
static enum dr_code keep_if_complete(struct fixing *x, const char *condition, uint64_t keys,
                                     bool *is_kept_out, struct dr_err *err)
{
    uint64_t rows = 0;
    selection_fix_write_count(x, condition);
    DR_TRY(selection_fix_send_count(x, &rows, err));
    *is_kept_out = rows == keys;
    if (!*is_kept_out) {
        return DR_OK;
    }
    x->fixed->rows += rows;
    x->fixed->found += rows;
    return dr_spool_add(x->slices, condition, err);
}

/* Fixes the rows of one part of the list, and empties `part`. Updates fixed->found. */
static enum dr_code collect_part(struct fixing *x, struct selection_slice *part, struct dr_err *err)
{
    const struct dr_sql_selection *s = x->selection;
    const uint64_t keys = part->count;
    const char *condition = nullptr;
    DR_TRY(selection_fix_take_condition(x, part, dr_or_empty(s->where), &condition, err));
    if (x->counts_first) {
        bool is_kept = false;
        DR_TRY(keep_if_complete(x, condition, keys, &is_kept, err));
        if (is_kept) {
            return DR_OK;
        }
        x->counts_first = false;
    }
    const bool counts_values = !lists_key(x) && s->where == nullptr && s->unmasked == nullptr;
    if (counts_values) {
        DR_TRY(count_found(x, condition, err));
    }
    selection_fix_warn_of_nulls(x, condition);
    DR_TRY(selection_fix_collect(x, condition, err)); /* this frees the condition */
    if (!counts_values) {
        x->fixed->found = x->fixed->rows;
    }
    return DR_OK;
}

/* Goes through the list, part by part. Also counts and hashes its keys. */
static enum dr_code collect_keys(struct fixing *x, struct selection_slice *part, struct dr_err *err)
{
    const char *literal[DR_KEY_PARTS_MAX];
    struct dr_sql_fixed *fixed = x->fixed;
    fixed->list_hash = DR_FNV_START;
    DR_TRY(selection_list_next(&x->list, literal, err));
    while (literal[0] != nullptr) {
        for (uint32_t k = 0; k < x->list.parts; k++) {
            fixed->list_hash = dr_fnv1a(fixed->list_hash, literal[k], strlen(literal[k]) + 1);
        }
        fixed->listed++;
        selection_slice_add(part, literal);
        DR_TRY(selection_list_next(&x->list, literal, err));
        if (selection_slice_is_full(part) || literal[0] == nullptr) {
            DR_TRY(collect_part(x, part, err));
        }
    }
    return DR_OK;
}

enum dr_code selection_fix_collect_list(struct fixing *x, struct dr_err *err)
{
    const struct selection_list *l = &x->list;
    struct selection_slice part = {.dialect = x->table->dialect, .parts = l->parts};
    const bool is_key = x->slice.parts == 1 && l->column[0] == x->slice.column[0];
    part.lookup = x->lookup;
    if (x->lookup == SELECTION_PROBES && !is_key) {
        part.lookup = SELECTION_JOINS;
    }
    /* A list that fits into one slice gains nothing. */
    x->counts_first = l->added > DR_PURGE_SLICE_KEYS_MAX && is_list_of_slices(x);
    for (uint32_t k = 0; k < l->parts; k++) {
        part.name[k] = l->column[k]->quoted;
        part.column[k] = l->column[k];
    }
    const enum dr_code rc = collect_keys(x, &part, err);
    selection_slice_fini(&part);
    return rc;
}
