/* SPDX-License-Identifier: Apache-2.0 */
/* Implements sql/rows/batch.h, on the thread of the store's handle. */
#include "sql/rows/batch.h"

#include <string.h>

#include "base/fault.h"
#include "sql/rows/mask.h"
#include "sql/rows/orphans.h"
#include "sql/rows/rows_private.h"
#include "sql/rows/update.h"
#include "sql/walk/transaction.h"

constexpr size_t BLOCK_BYTES = 64 * 1024;
constexpr int REHEARSED_ROWS = 5;
constexpr size_t REHEARSED_BYTES = 1024 * 1024;
constexpr int64_t REHEARSAL_SCAN_MS = 5000;

/* ---- writing ---- */

const char *dr_sql_batch_schema(const struct dr_sqldb *db, const struct dr_sql_table *t,
                                struct dr_arena *a)
{
    json_t *tables = json_pack("[o]", dr_sql_table_json(t));
    DR_AUTO(json) json_t *schema = tables == nullptr ? nullptr : dr_sql_schema_json(db, tables);
    DR_AUTO(free) char *text = schema == nullptr ? nullptr : dr_json_text_in_order(schema);
    return text == nullptr ? nullptr : dr_arena_strdup(a, text);
}

enum dr_code dr_sql_batch_note_twins(struct dr_batch *batch, uint64_t i, int64_t twins,
                                     struct dr_value *room, uint32_t count, struct dr_err *err)
{
    struct dr_item *item = &batch->item[i];
    DR_AUTO(str) struct dr_str text = {};
    DR_TRY(dr_values_decode(item->value, item->value_len, room, count, &count, err));
    room[count] = (struct dr_value){.type = DR_V_INT, .i = twins};
    dr_values_encode(room, count + 1, &text);
    const void *value = dr_arena_memdup(batch->arena, text.data, text.len);
    batch->bytes += text.len - item->value_len;
    item->value = value;
    item->value_len = (uint32_t)text.len;
    return DR_OK;
}

/* ---- decoding ---- */

struct dr_sql_batch dr_sql_batch(struct dr_sql_loader *loader, const struct dr_range *range,
                                 const struct dr_batch *batch)
{
    return (struct dr_sql_batch){
        .loader = loader, .range = range, .batch = batch, .arena = dr_arena_create(BLOCK_BYTES)};
}

void dr_sql_batch_fini(struct dr_sql_batch *b)
{
    json_decref(b->schema);
    dr_arena_destroy(b->arena);
}

void dr_sql_batch_reject(struct dr_sql_batch *b, uint64_t i, enum dr_reject_cause cause,
                         const char *reason)
{
    b->row[i].outcome = DR_ROW_REJECTED;
    b->row[i].reject = (struct dr_reject){.cause = cause, .reason = reason};
}

static enum dr_code decode_rows(struct dr_sql_batch *b, struct dr_err *err)
{
    const struct dr_batch *batch = b->batch;
    struct dr_sql_shape shape = {};
    size_t bytes = strlen(batch->schema);
    enum dr_code rc = dr_json_parse_upto("schema", batch->schema, bytes, bytes, &b->schema, err);
    if (rc == DR_OK) {
        rc = dr_sql_shape_parse(json_array_get(json_object_get(b->schema, "tables"), 0), b->arena,
                                &shape, err);
    }
    if (rc == DR_NOMEM) {
        return rc;
    }
    if (rc != DR_OK) {
        dr_err_clear(err);
        for (uint64_t i = 0; i < batch->count; i++) {
            dr_sql_batch_reject(b, i, DR_REJECT_DAMAGED, "its schema cannot be read");
        }
        return DR_OK;
    }
    shape.is_elsewhere =
        strcmp(shape.schema, b->shape.schema) != 0 || strcmp(shape.table, b->shape.table) != 0;
    shape.schema = b->shape.schema; /* the range says where the rows go */
    shape.table = b->shape.table;
    shape.engine = dr_json_get_text(b->schema, "engine");
    b->shape = shape;
    for (uint64_t i = 0; i < batch->count; i++) {
        dr_sql_row_decode(&b->shape, batch->item[i].value, batch->item[i].value_len, b->arena,
                          &b->row[i]);
    }
    return DR_OK;
}

enum dr_code dr_sql_batch_decode(struct dr_sql_batch *b, const char *schema, const char *table,
                                 struct dr_err *err)
{
    const struct dr_batch *batch = b->batch;
    b->shape = (struct dr_sql_shape){.schema = schema, .table = table};
    b->row = dr_arena_array(b->arena, batch->count + 1, sizeof *b->row);
    for (uint64_t i = 0; i < batch->count; i++) {
        b->row[i] = (struct dr_sql_row){.outcome = DR_ROW_PENDING};
        if (batch->item[i].value == nullptr) {
            return dr_fail(err, DR_INPUT, "%s: an item without its value cannot be put back",
                           b->range->collection);
        }
    }
    return batch->schema == nullptr ? DR_OK : decode_rows(b, err);
}

/* ---- restoring ---- */

enum dr_restore_mode dr_sql_batch_mode(const struct dr_sql_batch *b)
{
    return b->range->restore == nullptr ? DR_RESTORE_WRITE : b->range->restore->mode;
}

bool dr_sql_batch_disables_triggers(const struct dr_sql_batch *b)
{
    const struct dr_restore *restore = b->range->restore;
    return b->range->undoes_without_triggers ||
           (restore != nullptr && dr_json_get_flag(restore->fit, DR_FIT_WITHOUT_TRIGGERS));
}

/* `load` holds the options. */
static enum dr_code run_loader(struct dr_sql_batch *b, struct dr_sql_load load, bool is_look,
                               struct dr_err *err)
{
    struct dr_sql_part part = {.shape = &b->shape, .row = b->row, .row_count = b->batch->count};
    load.part = &part;
    load.part_count = 1;
    load.arena = b->arena;
    if (b->shape.column_count == 0) {
        return DR_OK;
    }
    if (b->range->mask != nullptr) {
        return is_look ? dr_sql_mask_look(b, err) : dr_sql_mask_undo(b, err);
    }
    if (is_look) {
        return dr_sql_look(b->loader, &load, err);
    }
    /* The table may refer to itself. */
    DR_AUTO(json)
    json_t *earlier =
        json_pack("{s:O*}", "itself", json_array_get(json_object_get(b->schema, "tables"), 0));
    load.earlier = earlier;
    load.had_triggers = b->range->partition == nullptr;
    load.skips_counterparts = !load.had_triggers;
    load.disables_triggers = dr_sql_batch_disables_triggers(b);
    load.is_rehearsal = b->is_rehearsal;
    load.orphans = json_object_get(b->schema, DR_SQL_ORPHANS);
    return dr_sql_load(b->loader, &load, err);
}

/* A dry run has not really written the frames before this one. They hold parents of these rows if
 * whole tables were erased, or if the table refers to itself. */
static enum dr_code expect_parents(struct dr_sql_batch *b, bool *out, struct dr_err *err)
{
    struct dr_sql_location location = {};
    *out = b->range->filter == nullptr && b->range->spec == nullptr;
    if (!*out && b->shape.column_count > 0) {
        DR_TRY(dr_sql_loader_location(b->loader, &b->shape, b->range->restore, b->arena, &location,
                                      err));
    }
    for (uint32_t i = 0; location.table != nullptr && i < location.table->foreign_key_count; i++) {
        const struct dr_sql_foreign_key *key = &location.table->foreign_key[i];
        *out = *out || (strcmp(key->parent_schema, location.table->schema) == 0 &&
                        strcmp(key->parent_table, location.table->name) == 0);
    }
    return DR_OK;
}

/* For a row that cannot be decoded: the values of the item's key, whose names are unknown. */
static json_t *show_item_key(const struct dr_item *item)
{
    struct dr_bound key = {};
    if (dr_values_decode(item->key, item->key_len, key.part, DR_KEY_PARTS_MAX, &key.parts,
                         nullptr) != DR_OK) {
        return json_object();
    }
    return json_pack("{s:o}", "key", dr_bound_to_json(&key));
}

static enum dr_code pass_reject(const struct dr_sql_batch *b, uint64_t i, struct dr_err *err)
{
    const struct dr_sql_row *row = &b->row[i];
    struct dr_arena *a = b->batch->arena;
    if (row->value == nullptr) {
        return dr_batch_reject(b->batch, i, row->reject.cause, show_item_key(&b->batch->item[i]),
                               row->reject.reason, err);
    }
    const struct dr_reject reject = {
        .cause = row->reject.cause,
        .key = row->reject.key != nullptr ? dr_arena_strdup(a, row->reject.key)
                                          : dr_sql_row_key(&b->shape, row->value, a),
        .reason = dr_arena_strdup(a, row->reject.reason),
        .differs =
            row->reject.differs != nullptr ? dr_arena_strdup(a, row->reject.differs) : nullptr,
        .hold = row->reject.hold != nullptr ? dr_arena_strdup(a, row->reject.hold) : nullptr};
    b->batch->item[i].reject =
        reject.key == nullptr ? nullptr : dr_arena_memdup(a, &reject, sizeof reject);
    return b->batch->item[i].reject == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code load_rows(struct dr_sql_batch *b, struct dr_tally *tally, struct dr_err *err)
{
    const enum dr_restore_mode mode = dr_sql_batch_mode(b);
    struct dr_sql_load load = {.restore = b->range->restore};
    DR_TRY(mode == DR_RESTORE_DRY_RUN ? expect_parents(b, &load.expects_parents, err) : DR_OK);
    DR_TRY(run_loader(b, load, false, err));
    for (uint64_t i = 0; mode != DR_RESTORE_COMPARE && i < b->batch->count; i++) {
        const struct dr_sql_row *row = &b->row[i];
        tally->restored += row->outcome == DR_ROW_RESTORED;
        tally->same += row->outcome == DR_ROW_SAME;
        if (mode == DR_RESTORE_DRY_RUN) {
            b->batch->item[i].has_stayed = row->outcome == DR_ROW_SAME;
        }
        if (row->outcome == DR_ROW_REJECTED) {
            bool is_conflict = dr_reject_disposition(row->reject.cause) == DR_DISPOSITION_CONFLICT;
            tally->conflicts += is_conflict;
            tally->misfits += !is_conflict;
            DR_TRY(pass_reject(b, i, err));
        }
    }
    return DR_OK;
}

enum dr_code dr_sql_batch_restore(struct dr_sql_batch *b, const struct dr_sql_restorer *restorer,
                                  struct dr_sqldb *db, struct dr_tally *tally_out,
                                  struct dr_err *err)
{
    const bool is_written = dr_sql_batch_mode(b) == DR_RESTORE_WRITE;
    struct dr_tally tally = {};
    DR_TRY(is_written ? dr_fault_pass(restorer->begun, err) : DR_OK);
    DR_TRY(load_rows(b, &tally, err));
    if (is_written) {
        DR_TRY(dr_fault_pass(restorer->inserted, err));
        DR_TRY(dr_sql_commit(db, restorer->committed, err));
    }
    *tally_out = tally;
    return DR_OK;
}

/* SQLite gives the highest ids out again, in order, after their rows were deleted. */
static bool may_be_refilled(const struct dr_sql_part *part)
{
    int64_t last_there = INT64_MIN;
    int64_t first_missing = INT64_MAX;
    for (size_t i = 0; part->shape->key.count == 1 && i < part->row_count; i++) {
        const struct dr_sql_row *row = &part->row[i];
        const struct dr_value *id =
            row->value == nullptr ? nullptr : &row->value[part->shape->key.at[0]];
        if (id == nullptr || id->type != DR_V_INT) {
            return false;
        }
        if (row->outcome == DR_ROW_PENDING) {
            first_missing = id->i < first_missing ? id->i : first_missing;
        } else {
            last_there = id->i > last_there ? id->i : last_there;
        }
    }
    return first_missing != INT64_MAX && last_there < first_missing;
}

/* A front commits on each shard by itself. */
static enum dr_code ask_atomic(struct dr_sqldb *db, const struct dr_sql_shape *shape,
                               struct dr_arena *a, bool *out, struct dr_err *err)
{
    static const char *const sql[] = {
        [DR_SQL_MARIADB] = "SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA = ? AND "
                           "TABLE_NAME = ? AND ENGINE = 'InnoDB'",
        [DR_SQL_POSTGRES] = "WITH RECURSIVE t(id) AS (SELECT to_regclass(format('%I.%I', ?::text, "
                            "?::text))::oid UNION SELECT inhrelid FROM pg_catalog.pg_inherits, t "
                            "WHERE inhparent = id) SELECT 1 FROM t, pg_catalog.pg_class c WHERE "
                            "c.oid = id HAVING bool_and(relkind IN ('r', 'p'))"};
    const struct dr_value name[] = {
        {.type = DR_V_TEXT, .data = shape->schema, .len = strlen(shape->schema)},
        {.type = DR_V_TEXT, .data = shape->table, .len = strlen(shape->table)}};
    return dr_sqldb_value(db, sql[dr_sqldb_info(db)->dialect], name, 2, a, &(struct dr_value){},
                          out, err);
}

enum dr_code dr_sql_batch_add_witnesses(struct dr_sqldb *db, const struct dr_sql_part *part,
                                        struct dr_arena *a, struct dr_tally *tally,
                                        struct dr_err *err)
{
    const struct dr_sql_shape *shape = part->shape;
    bool is_atomic = dr_sqldb_info(db)->dialect == DR_SQL_SQLITE;
    uint64_t count = 0;
    if (shape->key.count == 0 || (is_atomic && may_be_refilled(part)) ||
        shape->key.count + shape->column[shape->column_count - 1].is_rowid == shape->column_count) {
        return DR_OK;
    }
    for (size_t i = 0; i < part->row_count; i++) {
        count += part->row[i].outcome == DR_ROW_SAME && part->row[i].copies == 0;
    }
    DR_TRY(is_atomic || count == 0 ? DR_OK : ask_atomic(db, shape, a, &is_atomic, err));
    tally->witnesses += is_atomic ? count : 0;
    return DR_OK;
}

/* A row that cannot be looked for counts as absent, so that a rollback does not leave it out. */
enum dr_code dr_sql_batch_probe(struct dr_sql_batch *b, struct dr_sqldb *db,
                                struct dr_tally *tally_out, struct dr_err *err)
{
    const struct dr_sql_load load = {.waits_for_writers = b->range->is_moved};
    *tally_out = (struct dr_tally){};
    if (dr_mask_is_update(b->range->mask)) {
        return dr_sql_update_probe(b, tally_out, err);
    }
    DR_TRY(run_loader(b, load, true, err));
    for (uint64_t i = 0; i < b->batch->count; i++) {
        const struct dr_sql_row *row = &b->row[i];
        bool is_same = row->outcome == DR_ROW_SAME;
        bool is_rejected = row->outcome == DR_ROW_REJECTED;
        bool is_changed = is_rejected && row->reject.cause == DR_REJECT_KEY_TAKEN;
        if (is_rejected && row->reject.cause == DR_REJECT_DAMAGED) {
            return dr_fail(err, DR_CORRUPT, "an archived row of %s is damaged",
                           b->range->collection);
        }
        b->batch->item[i].has_stayed = is_same || is_changed;
        tally_out->same += is_same;
        tally_out->changed += is_changed;
        tally_out->absent += !is_same && !is_changed;
    }
    const struct dr_sql_part part = {&b->shape, b->row, b->batch->count};
    return tally_out->absent > 0 ? dr_sql_batch_add_witnesses(db, &part, b->arena, tally_out, err)
                                 : DR_OK;
}

/* ---- rehearsing ---- */

enum dr_code dr_sql_batch_read_first(dr_sql_scan_fn scan, void *impl, struct dr_range *range,
                                     struct dr_batch *batch, struct dr_err *err)
{
    range->updated = dr_mask_is_update(range->mask) ? batch : nullptr;
    const struct dr_budget budget = {.items_max = REHEARSED_ROWS,
                                     .bytes_max = REHEARSED_BYTES,
                                     .ms_max = REHEARSAL_SCAN_MS,
                                     .with_values = range->updated == nullptr,
                                     .is_check = true};
    const enum dr_code rc = scan(impl, range, &budget, nullptr, batch, err);
    if (rc != DR_NOT_FOUND || range->access != DR_BY_INDEX) {
        return rc;
    }
    dr_err_clear(err); /* the plan has yet to create the index */
    range->access = DR_BY_SCAN;
    return scan(impl, range, &budget, nullptr, batch, err);
}

enum dr_code dr_sql_batch_judge_misfit(const struct dr_sql_batch *b, const struct dr_reject *reject,
                                       struct dr_undo_check *check, struct dr_err *err)
{
    const struct dr_range *range = b->range;
    const enum dr_sql_event event = range->mask != nullptr ? DR_SQL_ON_UPDATE : DR_SQL_ON_INSERT;
    const char *reason = reject->reason;
    struct dr_sql_remedy remedy = dr_sql_trial_remedy_for_parent(range->allows_triggers);
    if (reject->cause != DR_REJECT_PARENT_MISFIT) {
        DR_TRY(dr_sql_loader_find_remedy(b->loader, &b->shape, event,
                                         range->undoes_without_triggers, b->arena, &remedy, err));
    }
    if (!range->allows_misfits) {
        const char *finding = dr_arena_printf(
            b->arena, "%s: in a trial, rows did not come back (%.300s)", range->collection, reason);
        return dr_sql_trial_refuse(finding, remedy, check->used_numbers, err);
    }
    if (remedy.text != nullptr) {
        reason = dr_arena_printf(b->arena, "%s; %s", reason, remedy.text);
    }
    dr_copy_text(check->misfit, sizeof check->misfit, reason);
    dr_copy_text(check->obstacle, sizeof check->obstacle, "the trial has found rejected rows");
    return DR_OK;
}

enum dr_code dr_sql_batch_rehearse(struct dr_sql_batch *b, bool fires, struct dr_undo_check *check,
                                   struct dr_err *err)
{
    const struct dr_batch *batch = b->batch;
    uint64_t equal = 0;
    const char *changed = nullptr; /* why a trigger has left a row different */
    /* Such an undo reads its rows back itself, and knows which columns the triggers stamp. */
    const bool is_judged = fires && b->range->mask != nullptr;
    b->is_rehearsal = true;
    b->loader->has_retried_without_triggers = false;
    /* It undoes only its own changes, by which a row may have become held. */
    dr_sql_loader_obey(b->loader, (struct dr_sql_gate){});
    (void)json_array_clear(check->examples); /* those of a SELECT are less exact */
    for (uint64_t i = 0; i < batch->count; i++) {
        if (b->range->updated != nullptr) {
            json_t *shown = dr_sql_update_show(&b->shape, b->row[i].value, false, b->arena);
            (void)json_array_append_new(check->examples, shown);
        }
        b->row[i].outcome = batch->item[i].has_stayed ? DR_ROW_SAME : b->row[i].outcome;
        b->row[i].twins = DR_TWINS_ABSENT;
    }
    DR_TRY(run_loader(b, (struct dr_sql_load){}, false, err));
    const char *sequences = fires || b->range->updated != nullptr
                                ? dr_sql_trial_sequences(b->loader->db, b->arena)
                                : nullptr;
    if (sequences != nullptr) {
        dr_copy_text(check->used_numbers, sizeof check->used_numbers, sequences);
    }
    for (uint64_t i = 0; i < batch->count; i++) {
        struct dr_sql_row *row = &b->row[i];
        const bool is_back =
            row->outcome == DR_ROW_RESTORED ||
            (row->outcome == DR_ROW_REJECTED && row->reject.cause == DR_REJECT_TRIGGERED);
        if (is_back && row->outcome == DR_ROW_REJECTED && changed == nullptr) {
            changed = row->reject.reason;
            DR_TRY(dr_sql_trial_judge_change(b->range->collection, changed,
                                             b->range->allows_triggers || !fires, check->warnings,
                                             err));
        }
        if (is_back) {
            row->outcome = is_judged ? DR_ROW_SAME : DR_ROW_PENDING;
        }
        row->twins = 0;
    }
    DR_TRY(run_loader(b, (struct dr_sql_load){}, true, err));
    for (uint64_t i = 0; i < batch->count; i++) {
        const struct dr_sql_row *row = &b->row[i];
        if (row->outcome != DR_ROW_SAME) {
            static const struct dr_reject unseen = {DR_REJECT_ALTERED,
                                                    .reason = "one was not found again"};
            const bool is_rejected = row->outcome == DR_ROW_REJECTED;
            return dr_sql_batch_judge_misfit(b, is_rejected ? &row->reject : &unseen, check, err);
        }
        equal += !batch->item[i].has_stayed;
    }
    if (dr_sql_loader_has_retried(b->loader)) {
        dr_warn(check->warnings, DR_WARN_ABOUT_UNDO,
                "in a rollback, " DR_SQL_RETRIED_WITHOUT_TRIGGERS);
    }
    check->rehearsed = equal;
    return DR_OK;
}
