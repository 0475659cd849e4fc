/* SPDX-License-Identifier: Apache-2.0 */
/* Erases, probes and restores a batch on every copy of its shards. */
#include <assert.h>
#include <string.h>

#include "adapters/sharded/sharded_private.h"
#include "base/fault.h"
#include "sql/rows/rows.h"
#include "store/relational.h"

constexpr int KEYS_PER_STATEMENT = 200;
constexpr size_t NAME_BYTES = 512;

/* The rows of a batch. A damaged one has no values. */
struct rows {
    struct dr_sql_shape shape;
    struct dr_sql_row *row;
};

static enum dr_code decode(struct sharded_store *s, const struct dr_batch *batch, struct rows *out,
                           struct dr_err *err)
{
    DR_AUTO(json)
    json_t *schema = batch->schema == nullptr ? nullptr : json_loads(batch->schema, 0, nullptr);
    DR_TRY(dr_sql_shape_parse(json_array_get(json_object_get(schema, "tables"), 0), s->arena,
                              &out->shape, err));
    if (out->shape.key.count == 0) {
        return dr_fail(err, DR_CORRUPT, "%s: the rows have no key", s->table);
    }
    out->row = dr_arena_array(s->arena, batch->count + 1, sizeof *out->row);
    for (uint64_t i = 0; i < batch->count; i++) {
        out->row[i] = (struct dr_sql_row){};
        dr_sql_row_decode(&out->shape, batch->item[i].value, batch->item[i].value_len, s->arena,
                          &out->row[i]);
    }
    return DR_OK;
}

/* ---- erasing ---- */

struct erasure {
    struct sharded_store *store;
    const struct dr_range *range;
    const struct dr_batch *batch;
    uint32_t shard;
    struct rows rows;
};

static enum dr_code add_key(const struct dr_sql_table *t, const struct rows *rows, uint64_t i,
                            struct dr_str *sql, struct dr_err *err)
{
    for (uint32_t k = 0; k < rows->shape.key.count; k++) {
        const uint32_t at = rows->shape.key.at[k];
        const struct dr_sql_column *c = dr_sql_table_column(t, rows->shape.column[at].name);
        if (c == nullptr || rows->row[i].value == nullptr) {
            return dr_fail(err, DR_CONFLICT, "the copies of %s have different keys", t->name);
        }
        dr_str_addf(sql, "%s%s = ", k == 0 ? "(" : " AND ", c->quoted);
        dr_sql_table_add_literal(t, c, &rows->row[i].value[at], sql);
    }
    dr_str_addc(sql, ')');
    return DR_OK;
}

/* Only the key counts: a default such as now() gives each copy another value. */
static enum dr_code delete_keys(const struct erasure *e, struct dr_sqldb *db,
                                const struct dr_sql_table *t, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str sql = {};
    for (uint64_t i = 0; i < e->batch->count;) {
        uint32_t keys = 0;
        dr_str_clear(&sql);
        dr_str_addf(&sql, "DELETE FROM %s WHERE ", t->quoted);
        for (; i < e->batch->count && keys < KEYS_PER_STATEMENT; i++) {
            if (!e->batch->item[i].has_stayed) {
                dr_str_add(&sql, keys++ == 0 ? "" : " OR ");
                DR_TRY(add_key(t, &e->rows, i, &sql, err));
            }
        }
        if (keys > 0) {
            DR_TRY(dr_sqldb_exec(db, dr_str_text(&sql), nullptr, 0, nullptr, err));
        }
    }
    return DR_OK;
}

static enum dr_code begin_deletion(const struct erasure *e, struct sharded_copy *c,
                                   struct dr_err *err)
{
    DR_AUTO(sql_table) struct dr_sql_table *t = nullptr;
    DR_TRY(dr_sql_table_describe(c->node->db, c->schema, c->table, &t, err));
    DR_TRY(dr_sqldb_begin(c->node->db, err));
    return delete_keys(e, c->node->db, t, err);
}

/* Runs inside the first holder's transaction. All copies delete before any of them commits. */
static enum dr_code erase_copies(void *arg, struct dr_err *err)
{
    const struct erasure *e = arg;
    struct sharded_store *s = e->store;
    const uint32_t count = sharded_copies(s, e->shard);
    struct sharded_copy *copy = dr_arena_array(s->arena, count, sizeof *copy);
    enum dr_code rc = sharded_check_map(s, err);
    uint32_t begun = 1;
    for (; rc == DR_OK && begun < count; begun++) {
        struct sharded_copy *c = &copy[begun];
        rc = sharded_open(s, e->shard, begun, nullptr, c, err);
        if (rc != DR_OK) {
            break;
        }
        rc = begin_deletion(e, c, err);
    }
    for (uint32_t i = 1; i < begun; i++) {
        if (rc == DR_OK) {
            rc = dr_sqldb_commit(copy[i].node->db, err);
        }
        dr_sqldb_rollback(copy[i].node->db);
    }
    return rc == DR_OK ? dr_fault_pass("store.sharded.copies_erased", err) : rc;
}

static enum dr_code report_undeleted_rows(void *arg, struct dr_err *err)
{
    const struct dr_range *range = ((const struct erasure *)arg)->range;
    return range->hooks->before_partial_commit(range->hooks->arg, err);
}

static enum dr_code erase(struct sharded_store *s, const struct dr_range *range,
                          const struct dr_batch *batch, struct dr_tally *tally, struct dr_err *err)
{
    struct erasure e = {.store = s, .range = range, .batch = batch};
    struct sharded_copy first;
    const bool is_known = sharded_origin(s, batch, &e.shard);
    const bool has_copies = is_known && sharded_copies(s, e.shard) > 1;
    if (!is_known || (has_copies && batch->schema == nullptr)) {
        return dr_fail(err, DR_BUSY, "%s: its shards have just changed", s->table);
    }
    DR_TRY(has_copies ? decode(s, batch, &e.rows, err) : DR_OK);
    DR_TRY(sharded_open(s, e.shard, 0, range, &first, err));
    struct dr_batch own = *batch;
    own.read_token = 0; /* it may be that of a copy which has been replaced since */
    assert(dr_range_hooks(range).may_commit == nullptr); /* a sharded table has no "dest" */
    const bool reports = dr_range_hooks(range).before_partial_commit != nullptr;
    first.range.hooks = &(struct dr_commit_hooks){.before_partial_commit =
                                                      reports ? report_undeleted_rows : nullptr,
                                                  .before_commit = erase_copies,
                                                  .arg = &e};
    return dr_store_erase(first.node->store, &first.range, &own, tally, err);
}

enum dr_code sharded_erase(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                           struct dr_tally *tally, struct dr_err *err)
{
    enum dr_code rc = sharded_begin(impl, range->collection, err);
    return sharded_end(impl, rc == DR_OK ? erase(impl, range, batch, tally, err) : rc, err);
}

/* ---- the parts of a batch ---- */

typedef enum dr_code (*part_fn)(struct sharded_store *s, uint32_t shard,
                                const struct dr_range *range, struct dr_batch *part,
                                struct dr_tally *tally, struct dr_err *err);

/* Archived rows may come from a purge of one shard by its own name. */
static enum dr_code begin_archived(struct sharded_store *s, const char *collection,
                                   struct dr_err *err)
{
    char whole[NAME_BYTES];
    const size_t bytes = dr_sharded_stem_bytes(collection);
    const enum dr_code rc = sharded_begin(s, collection, err);
    if (rc != DR_NOT_FOUND || bytes >= sizeof whole) {
        return rc;
    }
    dr_err_clear(err);
    dr_copy_text(whole, bytes + 1, collection);
    return sharded_begin(s, whole, err);
}

static enum dr_code find_shards(struct sharded_store *s, const char *collection,
                                const struct dr_batch *batch, uint32_t *shard_of,
                                struct dr_err *err)
{
    struct rows rows = {};
    uint32_t origin = 0;
    const char *dot = strchr(collection, '.');
    bool is_known = sharded_origin(s, batch, &origin);
    for (uint32_t i = 0; !is_known && dot != nullptr && i < sharded_count(s); i++) {
        is_known = strcmp(sharded_name(s, i), dot + 1) == 0;
        origin = i;
    }
    DR_TRY(is_known ? DR_OK : decode(s, batch, &rows, err));
    for (uint64_t i = 0; i < batch->count; i++) {
        const struct dr_value *value = is_known ? nullptr : rows.row[i].value;
        shard_of[i] = is_known           ? origin
                      : value == nullptr ? 0 /* which rejects it as damaged */
                                         : sharded_route(s, &value[rows.shape.key.at[0]]);
    }
    return DR_OK;
}

static enum dr_code each_part(struct sharded_store *s, const struct dr_range *range,
                              const struct dr_batch *batch, part_fn run, struct dr_tally *tally,
                              struct dr_err *err)
{
    uint32_t *shard_of = dr_arena_array(s->arena, batch->count, sizeof *shard_of);
    struct dr_item *item = dr_arena_array(s->arena, batch->count, sizeof *item);
    DR_TRY(find_shards(s, range->collection, batch, shard_of, err));
    enum dr_code rc = DR_OK;
    for (uint32_t shard = 0; rc == DR_OK && shard < sharded_count(s); shard++) {
        struct dr_batch part = {.arena = batch->arena, .item = item, .schema = batch->schema};
        struct dr_tally one = {};
        for (uint64_t i = 0; i < batch->count; i++) {
            if (shard_of[i] == shard) {
                item[part.count++] = batch->item[i];
            }
        }
        rc = part.count == 0 ? DR_OK : run(s, shard, range, &part, &one, err);
        for (uint64_t i = 0, k = 0; rc == DR_OK && i < batch->count; i++) {
            if (shard_of[i] == shard) {
                batch->item[i] = item[k++];
            }
        }
        tally->absent += one.absent;
        tally->changed += one.changed;
        tally->restored += one.restored;
        tally->same += one.same;
        tally->conflicts += one.conflicts;
        tally->misfits += one.misfits;
        tally->witnesses += one.witnesses;
    }
    /* A copy that was added meanwhile lacks what was written here. All of it can be repeated. */
    return rc == DR_OK ? sharded_check_map(s, err) : rc;
}

/* Rows that a copy has are left as they are. */
static enum dr_code restore_to_others(struct sharded_store *s, uint32_t shard,
                                      const struct dr_range *range, const struct dr_batch *part,
                                      struct dr_err *err)
{
    for (uint32_t i = 1; part->count > 0 && i < sharded_copies(s, shard); i++) {
        struct sharded_copy copy;
        struct dr_tally tally = {};
        DR_TRY(sharded_open(s, shard, i, range, &copy, err));
        DR_TRY(dr_store_restore(copy.node->store, &copy.range, part, &tally, err));
        for (uint64_t k = 0; k < part->count; k++) {
            const struct dr_reject *reject = part->item[k].reject;
            if (reject != nullptr && reject->cause != DR_REJECT_KEY_TAKEN) {
                return dr_fail(err, DR_CONFLICT,
                               "copy %u of %s refuses a row that the first takes: %s", i + 1,
                               copy.table, reject->reason);
            }
        }
    }
    return DR_OK;
}

/* The items of `part` that `is_wanted`, as a batch of their own. */
static void choose(struct sharded_store *s, const struct dr_batch *part,
                   bool (*is_wanted)(const struct dr_item *item), struct dr_batch *out)
{
    out->arena = part->arena;
    out->schema = part->schema;
    out->item = dr_arena_array(s->arena, part->count, sizeof *out->item);
    for (uint64_t i = 0; i < part->count; i++) {
        if (is_wanted(&part->item[i])) {
            out->item[out->count++] = part->item[i];
        }
    }
}

/* ---- probing ---- */

static bool is_there(const struct dr_item *item)
{
    return item->has_stayed && item->value != nullptr;
}

/* After a crash between the commits, the first holder has rows that the others have lost. */
static enum dr_code probe_part(struct sharded_store *s, uint32_t shard,
                               const struct dr_range *range, struct dr_batch *part,
                               struct dr_tally *tally, struct dr_err *err)
{
    struct sharded_copy first;
    struct dr_batch kept = {};
    DR_TRY(sharded_open(s, shard, 0, range, &first, err));
    DR_TRY(dr_store_probe(first.node->store, &first.range, part, tally, err));
    choose(s, part, is_there, &kept);
    return restore_to_others(s, shard, range, &kept, err);
}

enum dr_code sharded_probe(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                           struct dr_tally *tally, struct dr_err *err)
{
    enum dr_code rc = begin_archived(impl, range->collection, err);
    return sharded_end(
        impl, rc == DR_OK ? each_part(impl, range, batch, probe_part, tally, err) : rc, err);
}

/* ---- restoring ---- */

static bool is_accepted(const struct dr_item *item)
{
    return item->reject == nullptr;
}

/* A row appears on the first holder last, so that no writer changes it before all copies have it.
 * A dry run there tells which rows the others are to get. */
static enum dr_code restore_part(struct sharded_store *s, uint32_t shard,
                                 const struct dr_range *range, struct dr_batch *part,
                                 struct dr_tally *tally, struct dr_err *err)
{
    struct sharded_copy first;
    struct dr_batch accepted = {};
    struct dr_restore trial = {};
    if (range->restore != nullptr) {
        trial = *range->restore;
    }
    DR_TRY(sharded_open(s, shard, 0, range, &first, err));
    if (trial.mode == DR_RESTORE_WRITE && sharded_copies(s, shard) > 1) {
        struct dr_range tried = first.range;
        trial.mode = DR_RESTORE_DRY_RUN;
        tried.restore = &trial;
        DR_TRY(dr_store_restore(first.node->store, &tried, part, tally, err));
        choose(s, part, is_accepted, &accepted);
        DR_TRY(restore_to_others(s, shard, range, &accepted, err));
        DR_TRY(dr_fault_pass("store.sharded.copies_restored", err));
    }
    return dr_store_restore(first.node->store, &first.range, part, tally, err);
}

enum dr_code sharded_restore(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                             struct dr_tally *tally, struct dr_err *err)
{
    if (range->restore != nullptr &&
        json_object_get(range->restore->fit, "rename_table") != nullptr) {
        return dr_fail(err, DR_REFUSED,
                       "%s is sharded; to restore into another table, name its database with --url",
                       range->collection);
    }
    enum dr_code rc = begin_archived(impl, range->collection, err);
    return sharded_end(
        impl, rc == DR_OK ? each_part(impl, range, batch, restore_part, tally, err) : rc, err);
}
