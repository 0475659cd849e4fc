/* SPDX-License-Identifier: Apache-2.0 */
/* Copies a shard's rows, or applies its log, to the shards of another layout. A batch is read once
 * into memory, and each node then gets its part in one transaction.
 *
 * Every node is locked for this source before the source is read. If a worker that was presumed
 * dead overlaps with its replacement, the later writer has therefore read the newer rows. */
#include <string.h>

#include "adapters/sql_server/shard_parcel_private.h"
#include "base/fault.h"

enum { ARENA_BYTES = 64 * 1024, BATCH_BYTES_MAX = 16 << 20, ENTRIES_MAX = 20000, LOCK_WAIT_S = 10 };

struct batch {
    struct dr_shard_spread *x;
    struct sql_shard_move m;    /* its source alone */
    struct shard_entries taken; /* `log` is NULL for a copy */
    struct sql_shard_range range;
    struct sql_store **node; /* each handle once; the source is last */
    uint32_t node_count;
    const char *lock; /* an expression for the lock's name */
    struct shard_parcel keys, rows;
    bool is_second_try; /* rows were in the way */
    bool may_displace;
};

/* ---- the nodes ---- */

static void list_nodes(struct batch *b)
{
    const struct dr_shard_layout *to = b->x->to;
    b->node = dr_arena_alloc(b->m.arena, ((size_t)to->shard_count * DR_SHARD_TARGETS_MAX + 1) *
                                             sizeof(struct sql_store *));
    for (uint32_t s = 0; s < to->shard_count; s++) {
        for (uint32_t i = 0; i < to->shard[s].count; i++) {
            struct sql_store *node = to->shard[s].place[i].impl;
            uint32_t at = 0;
            while (at < b->node_count && b->node[at] != node) {
                at++;
            }
            if (at == b->node_count && node != b->m.source) {
                b->node[b->node_count++] = node;
            }
        }
    }
    b->node[b->node_count++] = b->m.source;
}

/* Also lets the transaction pass fences. The source has a lock of its own, because the database of
 * a front may be a node too. */
static enum dr_code lock_node(const struct batch *b, struct sql_store *node, struct dr_err *err)
{
    int64_t is_locked = 0;
    DR_TRY(dr_sqldb_begin(node->db, err));
    if (node->is_pg) {
        DR_TRY(sql_shard_number(
            node->db, &is_locked, err,
            "SELECT 1 FROM pg_advisory_xact_lock(%s + %d), set_config('drover.pass', '%s', true)",
            b->lock, node == b->m.source, b->m.id->owner));
    } else {
        DR_TRY(sql_shard_number(node->db, &is_locked, err,
                                "SELECT GET_LOCK(CONCAT(%s, %d), %d), @drover_pass := '%s'",
                                b->lock, node == b->m.source, LOCK_WAIT_S, b->m.id->owner));
    }
    return is_locked != 1 ? dr_fail(err, DR_BUSY, "another worker is copying the same rows")
                          : DR_OK;
}

static void unlock_nodes(const struct batch *b)
{
    for (uint32_t i = 0; i < b->node_count; i++) {
        struct sql_store *node = b->node[i];
        dr_sqldb_rollback(node->db);
        if (!node->is_pg && dr_sqldb_is_alive(node->db) &&
            sql_shard_exec(node->db, NULL, NULL,
                           "DO RELEASE_LOCK(CONCAT(%s, %d)), @drover_pass := NULL", b->lock,
                           node == b->m.source) != DR_OK) {
            continue; /* the connection is lost, and both with it */
        }
    }
}

/* A row that has the unique value of an incoming one is outdated, if both come from one table. That
 * is so when every unique index includes the shard key. */
static enum dr_code find_may_displace(struct batch *b, struct dr_err *err)
{
    struct sql_store *s = b->m.source;
    const char *table =
        sql_shard_literal(s, b->m.arena, s->is_pg ? b->m.table.quoted : b->m.id->name);
    const char *key = sql_shard_literal(s, b->m.arena, b->m.table.key[0]->name);
    int64_t is_loose = 0;
    enum dr_code rc = DR_OK;
    if (dr_shard_spread_merges(b->x)) {
        rc = sql_shard_number(
            s->db, &is_loose, err,
            s->is_pg ? "SELECT 1 FROM pg_index JOIN pg_attribute ON attrelid = indrelid "
                       "WHERE indrelid = %s::regclass AND attname = %s AND indisunique "
                       "AND attnum <> ALL ((indkey::int2[])[0:indnkeyatts - 1])"
                     : "SELECT 1 FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = "
                       "DATABASE() AND TABLE_NAME = %s AND NOT NON_UNIQUE GROUP BY "
                       "INDEX_NAME HAVING NOT MAX(COLUMN_NAME = %s AND SUB_PART IS NULL)",
            table, key);
    }
    b->may_displace = is_loose == 0;
    return rc;
}

/* ---- reading ---- */

static const char *key_fields(const struct batch *b)
{
    const char *fields = "";
    for (uint32_t i = 0; fields != NULL && i < b->m.table.key_count; i++) {
        fields = dr_arena_printf(b->m.arena, "%s%s%s", fields, i > 0 ? ", " : "",
                                 b->m.table.key[i]->key_text);
    }
    return fields;
}

static enum dr_code read_parcel(struct batch *b, struct shard_parcel *p, const struct dr_str *from,
                                uint64_t items, struct dr_err *err)
{
    const char *fields = p == &b->keys ? key_fields(b) : b->m.table.select;
    uint64_t bytes_max =
        b->x->budget->bytes_max < BATCH_BYTES_MAX ? b->x->budget->bytes_max : BATCH_BYTES_MAX;
    if (fields == NULL) {
        return dr_fail_nomem(err);
    }
    return shard_parcel_read(b->x, &b->m, fields, from->data,
                             p == &b->keys || items == 1 ? UINT64_MAX : bytes_max, p, err);
}

static enum dr_code read_range(struct batch *b, uint64_t rows, struct dr_err *err)
{
    const struct sql_shard_move *m = &b->m;
    DR_AUTO(str) struct dr_str from = {0};
    b->range.has_upto = false;
    DR_TRY(shard_narrow_range(m->source, &m->table, rows, &b->range, err));
    dr_str_addf(&from, m->source->is_pg ? "ONLY %s" : "%s FORCE INDEX (PRIMARY)", m->table.quoted);
    DR_TRY(sql_shard_add_range(&from, m->source, &m->table, &b->range, err));
    if (b->is_second_try) {
        DR_TRY(read_parcel(b, &b->keys, &from, rows, err));
    }
    DR_TRY(read_parcel(b, &b->rows, &from, rows, err));
    return shard_parcel_check(b->x, m, &b->rows, err);
}

static enum dr_code read_logged(struct batch *b, uint64_t entries, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str from = {0};
    DR_TRY(shard_entries_take(&b->taken, entries, err));
    if (b->taken.entries == 0) {
        return DR_OK;
    }
    shard_entries_add_keys(&from, &b->taken, false);
    enum dr_code rc = read_parcel(b, &b->keys, &from, entries, err);
    dr_str_clear(&from);
    shard_entries_add_rows(&from, &b->taken);
    DR_TRY(rc);
    return read_parcel(b, &b->rows, &from, entries, err);
}

/* ---- writing ---- */

/* PostgreSQL logs a TRUNCATE. It removes the rows that came from this source. */
static enum dr_code repeat_truncate(const struct batch *b, const struct dr_shard_place *p,
                                    struct dr_err *err)
{
    const struct sql_store *to = p->impl;
    const char *filter = shard_route_filter(b->x, &b->m);
    const char *place = sql_shard_place(to, b->m.arena, "", p->id.name);
    if (filter == NULL) {
        return dr_fail(
            err, DR_CONFLICT,
            "the shard was truncated, which cannot be repeated on shards that have other rows too");
    }
    return sql_shard_exec(to->db, NULL, err, "DELETE FROM %s WHERE %s", place, filter);
}

static enum dr_code write_place(struct batch *b, uint32_t shard, const struct dr_shard_place *p,
                                struct dr_err *err)
{
    struct sql_store *to = p->impl;
    struct sql_shard_move m = b->m;
    const bool is_reached =
        b->x->from->shard_count != b->x->to->shard_count || shard == b->x->shard;
    enum dr_code rc = b->taken.is_truncated && is_reached ? repeat_truncate(b, p, err) : DR_OK;
    m.id = &p->id;
    m.target[m.target_count++] = to;
    if (rc == DR_OK && b->keys.count > 0) {
        rc = shard_deliver_keys(&m, to, b->keys.first[shard], err);
    }
    if (rc == DR_OK && b->rows.count > 0 && b->rows.first[shard] != NULL) {
        rc = shard_deliver_rows(&m, to, &b->rows, shard, b->is_second_try && b->may_displace, err);
    }
    /* A front gives out the numbers itself, and MariaDB's counters follow the rows. */
    if (rc == DR_OK && to->is_pg && is_reached && b->x->to->route != NULL && !b->range.has_upto) {
        rc = sql_shard_sync_numbers(&m, err);
    }
    if (rc != DR_OK) {
        dr_wrap(err, "target %s", p->id.name);
    }
    return rc;
}

static enum dr_code write_all(struct batch *b, struct dr_err *err)
{
    const struct dr_shard_layout *to = b->x->to;
    for (uint32_t s = 0; s < to->shard_count; s++) {
        for (uint32_t i = 0; i < to->shard[s].count; i++) {
            DR_TRY(write_place(b, s, &to->shard[s].place[i], err));
        }
    }
    for (uint32_t i = 0; i < b->node_count; i++) {
        DR_TRY(dr_sqldb_commit(b->node[i]->db, err));
        DR_TRY(dr_fault_pass("store.shard.spread.committed", err));
    }
    return DR_OK;
}

/* ---- one batch ---- */

static enum dr_code try_batch(struct batch *b, uint64_t items, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    shard_parcel_fini(&b->keys);
    shard_parcel_fini(&b->rows);
    for (uint32_t i = 0; rc == DR_OK && i < b->node_count; i++) {
        rc = lock_node(b, b->node[i], err);
    }
    if (rc == DR_OK) {
        rc = b->taken.log == NULL ? read_range(b, items, err) : read_logged(b, items, err);
    }
    if (rc == DR_OK && !b->rows.piped.is_over) {
        rc = write_all(b, err);
    }
    unlock_nodes(b);
    return rc;
}

/* Tries again with half the rows if they are too large, and once more if others are in the way. */
static enum dr_code run_batch(struct batch *b, uint64_t items, struct dr_err *err)
{
    list_nodes(b);
    DR_TRY(shard_route_prepare(b->x, &b->m, err));
    enum dr_code rc = DR_OK;
    while (rc == DR_OK) {
        rc = try_batch(b, items, err);
        if (rc == DR_EXISTS && !b->is_second_try) {
            b->is_second_try = true;
            rc = find_may_displace(b, err);
        } else {
            DR_TRY(rc);
            if (b->rows.piped.is_over) {
                items /= 2;
            } else {
                break;
            }
        }
    }
    return rc;
}

static enum dr_code begin_batch(struct batch *b, struct dr_shard_spread *x, struct dr_err *err)
{
    const struct dr_shard_place *source = x->from->shard[x->shard].place;
    struct sql_store *s = source->impl;
    *b = (struct batch){
        .x = x, .m = {.source = s, .id = &source->id, .arena = dr_arena_create(ARENA_BYTES)}};
    b->taken.m = &b->m;
    if (b->m.arena != NULL) { /* two nodes may be on one server */
        b->lock = dr_arena_printf(b->m.arena,
                                  s->is_pg ? "hashtextextended(current_schema() || ' %s %s', 0)"
                                           : "MD5(CONCAT(DATABASE(), ' %s %s'))",
                                  source->id.owner, source->id.name);
    }
    return b->lock == NULL ? dr_fail_nomem(err) : DR_OK;
}

static void end_batch(struct batch *b)
{
    shard_parcel_fini(&b->keys);
    shard_parcel_fini(&b->rows);
    dr_str_fini(&b->taken.ids);
    dr_arena_destroy(b->m.arena);
}

enum dr_code shard_spread(struct dr_shard_spread *x, struct dr_cursor *cursor, struct dr_err *err)
{
    struct batch b;
    struct dr_budget budget = *x->budget;
    const dr_mono_ms begun = dr_mono_now();
    budget.bytes_max =
        budget.bytes_max < BATCH_BYTES_MAX / 2 ? budget.bytes_max : BATCH_BYTES_MAX / 2;
    budget.ms_max = UINT32_MAX; /* the worker's pace allows for the round trips to all nodes */
    enum dr_code rc = begin_batch(&b, x, err);
    if (rc == DR_OK) {
        rc = sql_shard_need(b.m.source, b.m.id, SQL_SHARD, false, b.m.arena, &b.m.shard, err);
    }
    if (rc == DR_OK) {
        rc = sql_shard_table_load(b.m.source, b.m.id->name, b.m.arena, &b.m.table, err);
    }
    if (rc == DR_OK) {
        rc = sql_shard_cursor_read(cursor, &b.m.table, b.range.after, &b.range.has_after, err);
    }
    if (rc == DR_OK) {
        rc = run_batch(&b, sql_shard_plan_rows(b.m.source, b.m.id, &budget), err);
    }
    if (rc == DR_OK && b.range.has_upto) {
        rc = sql_shard_cursor_write(&b.m.table, b.range.upto, cursor, err);
    }
    if (rc == DR_OK) {
        shard_note_pace(b.m.source, &b.rows.piped, dr_mono_now() - begun);
        x->items = b.rows.piped.rows;
        x->bytes = b.rows.piped.bytes;
        x->is_end = !b.range.has_upto;
    }
    end_batch(&b);
    return rc;
}

enum dr_code shard_spread_log(struct dr_shard_spread *x, struct dr_err *err)
{
    struct batch b;
    const uint64_t entries =
        x->budget->items_max < ENTRIES_MAX ? x->budget->items_max : ENTRIES_MAX;
    enum dr_code rc = begin_batch(&b, x, err);
    if (rc == DR_OK) {
        b.taken.log =
            sql_shard_place(b.m.source, b.m.arena, SQL_SHARD_LOG, dr_shard_short_name(b.m.id).text);
        rc = shard_entries_left(&b.taken, &x->left, err);
    }
    if (rc == DR_OK && x->left > 0) {
        rc = sql_shard_table_load(b.m.source, b.m.id->name, b.m.arena, &b.m.table, err);
        if (rc == DR_OK) {
            rc = run_batch(&b, entries == 0 ? 1 : entries, err);
        }
        if (rc == DR_OK) {
            rc = shard_entries_forget(&b.taken, err);
        }
        if (rc == DR_OK) {
            rc = shard_entries_left(&b.taken, &x->left, err);
        }
    }
    x->items = rc == DR_OK ? b.taken.entries : 0;
    end_batch(&b);
    return rc;
}
