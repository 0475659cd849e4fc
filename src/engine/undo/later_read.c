/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the keys that later operations have deleted or masked in a table, from their archives.
 * Runs on the step's thread.
 *
 * An archive that is missing, damaged, too large or still being written does not show all keys.
 * If the plan of such an operation names the table, it may have taken any row: it is "unknown". */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/compare.h"
#include "base/hash.h"
#include "base/url.h"
#include "engine/archive_registry/inventory.h"
#include "engine/encryption/encryption.h"
#include "engine/operation/stored.h"
#include "engine/undo/identity.h"
#include "engine/undo/later_private.h"
#include "engine/undo/references.h"

/* 64 MiB for a table. Beyond that, the answer is unknown. */
constexpr int KEYS_MAX = 8 * 1024 * 1024;

/* ---- one archive ---- */

/* Appends the keys of the rows of `other` to `taken`, unsorted. DR_UNSUPPORTED if the rows cannot
 * be compared, or are too many. */
static enum dr_code add_keys(struct later_look *look, const struct dr_archived_table *own,
                             struct dr_rows *rows, const struct dr_archived_table *other,
                             struct later_table *taken, struct dr_err *err)
{
    const uint32_t count = later_count_key_columns(own);
    DR_AUTO(free) uint32_t *column = dr_calloc(count + 1, sizeof *column);
    const bool is_comparable = later_find_key_columns(look, own, other, column);
    if (!is_comparable) {
        return dr_fail(err, DR_UNSUPPORTED, "the columns differ");
    }
    DR_TRY(dr_rows_select(rows, &(struct dr_rows_query){.table = other}, err));
    for (;;) {
        const struct dr_archived_row *row = nullptr;
        DR_TRY(dr_rows_next(rows, &row, err));
        if (row == nullptr) {
            return DR_OK;
        }
        if (taken->count >= KEYS_MAX) {
            return dr_fail(err, DR_UNSUPPORTED, "there are too many keys");
        }
        DR_ARRAY_GROW(taken->key, taken->count, taken->room);
        taken->key[taken->count++] = later_hash_key(look, row, column, count);
    }
}

/* Like add_keys, with all columns as the key. A table with other columns adds nothing, and that is
 * not a failure. */
static enum dr_code add_whole_rows(struct later_look *look, const struct dr_archived_table *own,
                                   struct dr_rows *rows, const struct dr_archived_table *other,
                                   struct later_table *taken, struct dr_err *err)
{
    const struct dr_archived_table whole = later_without_key(own);
    const size_t count_before = taken->count;
    const enum dr_code rc = add_keys(look, &whole, rows, other, taken, err);
    if (taken->count > count_before) {
        taken->has_whole_rows = true;
        return rc;
    }
    return rc == DR_UNSUPPORTED ? DR_OK : rc;
}

/* A table that is gone may have been a partition of `own`. Asks PostgreSQL's catalog. */
static bool may_be_dropped_partition(struct later_look *look, const struct dr_archived_table *own,
                                     const struct dr_archived_table *other)
{
    if (!look->is_kin_read || look->is_reference) {
        return false;
    }
    if (other->shape.column_count != own->shape.column_count) {
        return false;
    }
    return dr_identity_may_be_gone(look->lease->store_url, dr_step_guards(look->env), &look->db,
                                   &other->shape);
}

/* Adds the keys of `other` to `taken`, if it may be the same table as `own`. The rows of a possible
 * partition count only if all their values are equal. */
static enum dr_code read_table(struct later_look *look, const struct dr_archived_table *own,
                               struct dr_rows *rows, const struct dr_archived_table *other,
                               struct later_table *taken, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str name = {};
    dr_str_addf(&name, "%s.%s", other->shape.schema, other->shape.table);
    const bool is_named =
        other->kind == own->kind && later_is_name_of(look, own, nullptr, dr_str_text(&name));
    bool may_be_same = is_named;
    if (!is_named) {
        may_be_same = may_be_dropped_partition(look, own, other);
    }
    if (may_be_same && !later_is_sharded(look)) {
        DR_TRY(later_may_be_same_store(look, &may_be_same, err));
    }
    if (!may_be_same) {
        return DR_OK;
    }
    if (is_named) {
        return add_keys(look, own, rows, other, taken, err);
    }
    return add_whole_rows(look, own, rows, other, taken, err);
}

struct reference_search {
    struct later_look *look;
    const struct dr_archived_table *own;
    struct later_table *taken;
};

static enum dr_code read_section(void *arg, struct dr_rows *rows, struct dr_archived_position first,
                                 struct dr_err *err)
{
    const struct reference_search *s = arg;
    const struct dr_archived_table *other = dr_rows_table_at(rows, 0);
    for (uint32_t i = 0; i < other->shape.column_count; i++) {
        if (later_is_reset_column(s->look, s->own, other->shape.column[i].name)) {
            return read_table(s->look, s->own, rows, other, s->taken, err);
        }
    }
    return DR_OK;
}

/* Adds the rows in which the other operation has reset the same reference. */
static enum dr_code read_references(struct reference_search *s, struct dr_err *err)
{
    DR_AUTO(inventory) struct dr_inventory v = {};
    DR_TRY(dr_inventory_take(s->look->env->queue, &s->look->other, &v, err));
    for (size_t i = 0; i < v.expected.count; i++) {
        DR_TRY(dr_references_each(&v.location, &v.expected.at[i],
                                  (struct dr_references_visitor){read_section, s}, err));
    }
    return DR_OK;
}

static enum dr_code read_tables(struct later_look *look, const struct dr_archived_table *own,
                                struct dr_rows *rows, struct later_table *taken, struct dr_err *err)
{
    for (uint32_t i = 0; i < dr_rows_table_count(rows); i++) {
        DR_TRY(read_table(look, own, rows, dr_rows_table_at(rows, i), taken, err));
    }
    if (look->is_reference) {
        return read_references(&(struct reference_search){look, own, taken}, err);
    }
    return DR_OK;
}

static bool has_damage(struct dr_rows *rows)
{
    return dr_rows_gaps(rows).damaged_frames + dr_rows_gaps(rows).damaged_items > 0;
}

/* Adds the keys in the archive of look->other to `taken`. *is_complete_out: those are all that the
 * operation took from the table. Fails only with DR_NOMEM or DR_STOPPED; after any other failure
 * the keys are incomplete. */
static enum dr_code read_archive(struct later_look *look, const struct dr_archived_table *own,
                                 struct later_table *taken, bool *is_complete_out,
                                 struct dr_err *err)
{
    struct dr_rows *rows = nullptr;
    enum dr_code rc = dr_archive_view_open_whole(look->env->queue, &look->other, &rows, err);
    if (rc == DR_OK) {
        rc = read_tables(look, own, rows, taken, err);
    }
    *is_complete_out = rc == DR_OK && !has_damage(rows);
    dr_rows_close(rows);
    if (rc == DR_NOMEM || rc == DR_STOPPED) {
        return rc;
    }
    dr_err_clear(err);
    return DR_OK;
}

/* ---- one operation ---- */

/* Rules out look->other without reading its archive. */
static bool may_concern_table(const struct later_look *look, const struct dr_archived_table *own)
{
    if (look->other.has_children) {
        return false; /* its parts are operations of their own */
    }
    if (look->is_reference && later_masks_other_columns(look, own)) {
        return false;
    }
    if (later_is_sharded(look)) {
        return own->kind == DR_ARCHIVED_SQL_ROW;
    }
    return dr_url_is_same_engine(look->lease->store_url, look->other.store_url);
}

/* Adds the keys of look->other to `taken`. *is_unknown_out: it may have taken other rows too. */
static enum dr_code read_op(struct later_look *look, const struct dr_archived_table *own,
                            struct later_table *taken, bool *is_unknown_out, struct dr_err *err)
{
    *is_unknown_out = false;
    if (!may_concern_table(look, own)) {
        return DR_OK;
    }
    look->is_same_collection = own->kind == DR_ARCHIVED_JSON && later_is_same_collection(look);
    DR_TRY(later_read_kin(look, own, err));

    bool is_complete = false;
    const bool is_deleting_now = look->other.count[DR_S_LEASED] != 0;
    if (!is_deleting_now) {
        DR_TRY(read_archive(look, own, taken, &is_complete, err));
    }
    /* An erasure needs no archive: its record keeps its people out (privacy/erasure/sieve.h). */
    if (is_complete || dr_uid_is_private(look->other.uid)) {
        return DR_OK;
    }
    DR_TRY(later_is_in_plan(look, own, is_unknown_out, err));
    if (*is_unknown_out && !later_is_sharded(look)) {
        DR_TRY(later_may_be_same_store(look, is_unknown_out, err));
    }
    return DR_OK;
}

/* Reads one entry of look->found.ops, unless that operation has not gone on since it was read.
 * Notes it in taken->seen, and in taken->unknown_op if it may have taken any row. */
static enum dr_code read_op_if_changed(struct later_look *look, const struct dr_archived_table *own,
                                       struct later_table *taken, const json_t *entry,
                                       struct dr_err *err)
{
    const int64_t id = json_integer_value(json_array_get(entry, 0));
    json_t *progress = json_array_get(entry, 1);
    const bool may_have_met_items = json_is_true(json_array_get(entry, 2));

    char name[LATER_ID_BYTES];
    (void)snprintf(name, sizeof name, "%" PRId64, id);
    const json_t *seen = json_object_get(taken->seen, name);
    const json_t *seen_progress = json_array_get(seen, 0);
    bool is_unknown = json_is_true(json_array_get(seen, 1));
    if (!json_equal(seen_progress, progress)) {
        DR_TRY(dr_queue_op(look->env->queue, id, &look->other, err));
        DR_TRY(read_op(look, own, taken, &is_unknown, err));
        (void)json_object_set_new(taken->seen, name, json_pack("[O, b]", progress, is_unknown));
    }
    if (is_unknown && may_have_met_items) {
        taken->unknown_op = id;
    }
    return DR_OK;
}

/* ---- all operations ---- */

/* An operation that has gone on is read again from its beginning, so keys repeat. */
static void sort_unique_keys(struct later_table *taken)
{
    qsort(taken->key, taken->count, sizeof *taken->key, dr_compare_uint64);
    size_t kept = 1;
    for (size_t i = 1; i < taken->count; i++) {
        if (taken->key[i] != taken->key[kept - 1]) {
            taken->key[kept++] = taken->key[i];
        }
    }
    taken->count = kept;
}

enum dr_code later_read_new_ops(struct later_look *look, const struct dr_archived_table *own,
                                struct later_table *taken, struct dr_err *err)
{
    const size_t sorted = taken->count;
    enum dr_code rc = DR_OK;
    taken->unknown_op = 0;
    for (size_t i = 0; rc == DR_OK && i < json_array_size(look->found.ops); i++) {
        rc = read_op_if_changed(look, own, taken, json_array_get(look->found.ops, i), err);
    }
    dr_set_fini(&look->kin);
    look->is_kin_read = false;
    if (taken->count > sorted) {
        sort_unique_keys(taken);
    }
    return rc;
}

static uint64_t hash_text(uint64_t hash, const char *text)
{
    return dr_fnv1a(hash, text, strlen(text) + 1);
}

static uint64_t table_id(const struct later_look *look, const struct dr_archived_table *own)
{
    uint64_t id = hash_text(DR_FNV_START, own->shape.schema);
    id = hash_text(id, own->shape.table);
    id = dr_fnv1a(id, &look->is_reference, sizeof look->is_reference);
    for (uint32_t n = 0; n < own->shape.key.count; n++) {
        id = dr_fnv1a(id, &own->shape.key.at[n], sizeof *own->shape.key.at);
    }
    if (own->kind != DR_ARCHIVED_SQL_ROW) {
        return id;
    }
    for (uint32_t i = 0; i < own->shape.column_count; i++) {
        const struct dr_sql_column *column = &own->shape.column[i];
        id = hash_text(id, column->name);
        if (column->type != nullptr) {
            id = hash_text(id, column->type);
        }
    }
    return id;
}

struct later_table *later_open_table(const struct later_look *look,
                                     const struct dr_archived_table *own)
{
    struct dr_later *later = look->later;
    const uint64_t id = table_id(look, own);
    for (size_t i = later->table_count; i-- > 0;) {
        if (later->table[i].id == id) {
            return &later->table[i];
        }
    }
    DR_ARRAY_GROW(later->table, later->table_count, later->table_room);
    later->table[later->table_count] = (struct later_table){.id = id, .seen = json_object()};
    return &later->table[later->table_count++];
}
