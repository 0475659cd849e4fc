/* SPDX-License-Identifier: Apache-2.0 */
/* Copies a shard's rows, or applies its log, to the shards of another layout. A batch is read once
 * into memory, and each node then gets its part in one transaction.
 *
 * Every node is locked for this source before the source is read. If a worker that was presumed
 * dead overlaps with its replacement, the later writer has therefore read the newer rows. */
#include "adapters/postgres_mysql/shard/shard_packet_private.h"
#include "base/fault.h"

constexpr size_t ARENA_BYTES = 64 * 1024;
constexpr size_t BATCH_BYTES_MAX = 16 << 20;
constexpr int ENTRIES_MAX = 20000;
constexpr int LOCK_WAIT_S = 10;
constexpr size_t PLACE_ARENA_BYTES = 4096;

struct batch {
    struct dr_shard_spread *x;
    struct sql_shard_move m;    /* its source alone */
    struct shard_entries taken; /* `log` is NULL for a copy */
    struct sql_shard_range range;
    struct sql_store **node; /* each handle once; the source is last */
    uint32_t node_count;
    const char *lock; /* an expression for the lock's name */
    struct shard_packet keys, rows;
    bool is_second_try; /* rows were in the way */
    bool may_displace;
};

/* ---- the nodes ---- */

static void list_nodes(struct batch *b)
{
    const struct dr_shard_layout *to = b->x->to;
    b->node = dr_arena_array(b->m.arena, (size_t)to->shard_count * DR_SHARD_TARGETS_MAX + 1,
                             sizeof(struct sql_store *));
    for (uint32_t s = 0; s < to->shard_count; s++) {
        for (uint32_t i = 0; i < to->shard[s].count; i++) {
            struct sql_store *node = to->shard[s].location[i].impl;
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
    DR_AUTO(script) struct dr_sql_script x = sql_shard_script(&b->m, node, err);
    const bool is_source = node == b->m.source;
    dr_sql_begin(&x);
    const int64_t is_locked =
        x.is_pg ? dr_sql_number(&x,
                                "SELECT 1 FROM pg_advisory_xact_lock(%s + %d), "
                                "set_config('drover.pass', '%s', true)",
                                b->lock, is_source, b->m.id->owner)
                : dr_sql_number(&x, "SELECT GET_LOCK(CONCAT(%s, %d), %d), @drover_pass := '%s'",
                                b->lock, is_source, LOCK_WAIT_S, b->m.id->owner);
    return is_locked != 1 ? dr_sql_fail(&x, DR_BUSY, "another worker is copying the same rows")
                          : DR_OK;
}

static void unlock_nodes(const struct batch *b)
{
    for (uint32_t i = 0; i < b->node_count; i++) {
        struct sql_store *node = b->node[i];
        dr_sqldb_rollback(node->db);
        if (!node->is_pg && dr_sqldb_is_alive(node->db)) { /* else both are gone already */
            DR_AUTO(script) struct dr_sql_script x = sql_shard_script(&b->m, node, nullptr);
            dr_sql_exec(&x, "DO RELEASE_LOCK(CONCAT(%s, %d)), @drover_pass := NULL", b->lock,
                        node == b->m.source);
        }
    }
}

/* A row that has the unique value of an incoming one is outdated, if both come from one table. That
 * is so when every unique index includes the shard key. */
static enum dr_code find_may_displace(struct batch *b, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = sql_shard_script(&b->m, b->m.source, err);
    const char *table = dr_sql_literal(&x, x.is_pg ? b->m.table.quoted : b->m.id->name);
    const char *key = dr_sql_literal(&x, b->m.table.key[0]->name);
    int64_t is_loose = 0;
    if (dr_shard_spread_merges(b->x)) {
        is_loose = dr_sql_number(
            &x,
            x.is_pg ? "SELECT 1 FROM pg_index JOIN pg_attribute ON attrelid = indrelid "
                      "WHERE indrelid = %s::regclass AND attname = %s AND indisunique "
                      "AND attnum <> ALL ((indkey::int2[])[0:indnkeyatts - 1])"
                    : "SELECT 1 FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = "
                      "DATABASE() AND TABLE_NAME = %s AND NOT NON_UNIQUE GROUP BY "
                      "INDEX_NAME HAVING NOT MAX(COLUMN_NAME = %s AND SUB_PART IS NULL)",
            table, key);
    }
    b->may_displace = is_loose == 0;
    return x.rc;
}

/* ---- reading ---- */

static const char *key_fields(const struct batch *b)
{
    const char *fields = "";
    for (uint32_t i = 0; i < b->m.table.key_count; i++) {
        fields = dr_arena_printf(b->m.arena, "%s%s%s", fields, i > 0 ? ", " : "",
                                 b->m.table.key[i]->key_text);
    }
    return fields;
}

static enum dr_code read_packet(struct batch *b, struct shard_packet *p, const struct dr_str *from,
                                uint64_t items, struct dr_err *err)
{
    const char *fields = p == &b->keys ? key_fields(b) : b->m.table.select;
    uint64_t bytes_max =
        b->x->budget->bytes_max < BATCH_BYTES_MAX ? b->x->budget->bytes_max : BATCH_BYTES_MAX;

    return shard_packet_read(b->x, &b->m, fields, from->data,
                             p == &b->keys || items == 1 ? UINT64_MAX : bytes_max, p, err);
}

static enum dr_code read_range(struct batch *b, uint64_t rows, struct dr_err *err)
{
    const struct sql_shard_move *m = &b->m;
    DR_AUTO(script) struct dr_sql_script x = sql_shard_script(&b->m, m->source, err);
    b->range.has_upto = false;
    DR_TRY(shard_narrow_range(&x, &m->table, rows, &b->range));
    dr_str_addf(&x.text, "%s%s%s", x.syntax->only, m->table.quoted, x.syntax->force_primary);
    DR_TRY(sql_shard_add_range(&x, &m->table, &b->range));
    if (b->is_second_try) {
        DR_TRY(read_packet(b, &b->keys, &x.text, rows, err));
    }
    DR_TRY(read_packet(b, &b->rows, &x.text, rows, err));
    return shard_packet_check(b->x, m, &b->rows, err);
}

static enum dr_code read_logged(struct batch *b, uint64_t entries, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str from = {};
    DR_TRY(shard_entries_take(&b->taken, entries, err));
    if (b->taken.entries == 0) {
        return DR_OK;
    }
    shard_entries_add_keys(&from, &b->taken, false);
    DR_TRY(read_packet(b, &b->keys, &from, entries, err));
    dr_str_clear(&from);
    shard_entries_add_rows(&from, &b->taken);
    return read_packet(b, &b->rows, &from, entries, err);
}

/* ---- writing ---- */

/* PostgreSQL logs a TRUNCATE. It removes the rows that came from this source. */
static enum dr_code repeat_truncate(const struct dr_shard_spread *spread,
                                    const struct sql_shard_move *m, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = sql_shard_script(m, m->target[0], err);
    const char *filter = shard_route_filter(spread, m);
    const char *location = sql_shard_location(&x, "", m->id->name);
    if (filter == nullptr) {
        return dr_fail(
            err, DR_CONFLICT,
            "the shard was truncated, which cannot be repeated on shards that have other rows too");
    }
    return dr_sql_exec(&x, "DELETE FROM %s WHERE %s", location, filter);
}

static bool is_reached(const struct batch *b, uint32_t shard)
{
    return b->x->from->shard_count != b->x->to->shard_count || shard == b->x->shard;
}

static struct sql_shard_move move_to(const struct batch *b, const struct dr_shard_location *p)
{
    struct sql_shard_move m = b->m;
    m.id = &p->id;
    m.target[m.target_count++] = p->impl;
    return m;
}

static enum dr_code deliver(const struct batch *b, struct sql_shard_move *m, uint32_t shard,
                            struct dr_err *err)
{
    if (b->taken.is_truncated && is_reached(b, shard)) {
        DR_TRY(repeat_truncate(b->x, m, err));
    }
    if (b->keys.count > 0) {
        DR_TRY(shard_deliver_keys(m, m->target[0], b->keys.first[shard], err));
    }
    return b->rows.count > 0 && b->rows.first[shard] != nullptr
               ? shard_deliver_rows(m, m->target[0], &b->rows, shard,
                                    b->is_second_try && b->may_displace, err)
               : DR_OK;
}

static enum dr_code wrap_target(const struct dr_shard_task *task, enum dr_code rc,
                                struct dr_err *err)
{
    if (rc != DR_OK) {
        dr_wrap(err, "target %s", task->location->id.name);
    }
    return rc;
}

static enum dr_code write_location(void *arg, struct dr_shard_task *task, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(PLACE_ARENA_BYTES);
    struct sql_shard_move m = move_to(arg, task->location);
    m.arena = m.table.arena = a;
    return wrap_target(task, deliver(arg, &m, task->shard, err), err);
}

/* The steps of several sources write to the targets in one order. Otherwise two could wait for each
 * other on different nodes, which no server would notice. */
static enum dr_code write_all(struct batch *b, struct dr_err *err)
{
    size_t count = 0;
    struct dr_shard_task *task = dr_shard_list_tasks(b->x->to, b->m.arena, &count);
    const bool is_alone = b->x->from->shard_count == 1;
    /* A front gives out the numbers itself, and MariaDB's counters follow the rows. */
    const bool has_numbers = b->m.source->is_pg && b->x->to->route != nullptr && !b->range.has_upto;
    DR_TRY(is_alone ? dr_shard_run_tasks(task, count, write_location, b, err) : DR_OK);
    for (size_t i = 0; i < count; i++) {
        DR_TRY(is_alone ? DR_OK : write_location(b, &task[i], err));
        if (has_numbers && is_reached(b, task[i].shard)) {
            struct sql_shard_move m = move_to(b, task[i].location);
            DR_TRY(wrap_target(&task[i], sql_shard_sync_numbers(&m, err), err));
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
    shard_packet_fini(&b->keys);
    shard_packet_fini(&b->rows);
    for (uint32_t i = 0; i < b->node_count; i++) {
        DR_TRY(lock_node(b, b->node[i], err));
    }
    DR_TRY(b->taken.log == nullptr ? read_range(b, items, err) : read_logged(b, items, err));
    return b->rows.piped.is_over ? DR_OK : write_all(b, err);
}

/* Tries again with half the rows if they are too large, and once more if others are in the way. */
static enum dr_code run_batch(struct batch *b, uint64_t items, struct dr_err *err)
{
    list_nodes(b);
    DR_TRY(shard_route_prepare(b->x, &b->m, err));
    for (;;) {
        const enum dr_code rc = try_batch(b, items, err);
        unlock_nodes(b);
        if (rc == DR_EXISTS && !b->is_second_try) {
            b->is_second_try = true;
            DR_TRY(find_may_displace(b, err));
        } else if (rc == DR_OK && b->rows.piped.is_over) {
            items /= 2;
        } else {
            return rc;
        }
    }
}

static void batch_init(struct batch *b, struct dr_shard_spread *x)
{
    const struct dr_shard_location *source = x->from->shard[x->shard].location;
    struct sql_store *s = source->impl;
    *b = (struct batch){
        .x = x, .m = {.source = s, .id = &source->id, .arena = dr_arena_create(ARENA_BYTES)}};
    b->taken.m = &b->m;
    /* Two nodes may be on one server. */
    b->lock = dr_arena_printf(b->m.arena,
                              s->is_pg ? "hashtextextended(current_schema() || ' %s %s', 0)"
                                       : "SHA2(CONCAT(DATABASE(), ' %s %s'), 224)",
                              source->id.owner, source->id.name);
}

static void dr_auto_spread_batch(struct batch *b)
{
    shard_packet_fini(&b->keys);
    shard_packet_fini(&b->rows);
    dr_str_fini(&b->taken.ids);
    dr_arena_destroy(b->m.arena);
}

enum dr_code shard_spread(struct dr_shard_spread *x, struct dr_cursor *cursor, struct dr_err *err)
{
    DR_AUTO(spread_batch) struct batch b = {};
    struct dr_budget budget = *x->budget;
    const dr_mono_ms begun = dr_mono_now();
    budget.bytes_max =
        budget.bytes_max < BATCH_BYTES_MAX / 2 ? budget.bytes_max : BATCH_BYTES_MAX / 2;
    budget.ms_max = UINT32_MAX; /* the worker's pace allows for the round trips to all nodes */
    batch_init(&b, x);
    DR_AUTO(script) struct dr_sql_script sql = sql_shard_script(&b.m, b.m.source, err);
    DR_TRY(sql_shard_need(&sql, b.m.id, SQL_SHARD, false, &b.m.shard));
    DR_TRY(sql_shard_table_load(&sql, b.m.id->name, &b.m.table));
    DR_TRY(sql_shard_cursor_read(cursor, &b.m.table, b.range.after, &b.range.has_after, err));
    DR_TRY(run_batch(&b, sql_shard_plan_rows(b.m.source, b.m.id, &budget), err));
    if (b.range.has_upto) {
        DR_TRY(sql_shard_cursor_write(&b.m.table, b.range.upto, cursor, err));
    }
    shard_note_pace(b.m.source, &b.rows.piped, dr_mono_now() - begun);
    x->items = b.rows.piped.rows;
    x->bytes = b.rows.piped.bytes;
    x->is_end = !b.range.has_upto;
    return DR_OK;
}

enum dr_code shard_spread_log(struct dr_shard_spread *x, struct dr_err *err)
{
    DR_AUTO(spread_batch) struct batch b = {};
    const uint64_t entries =
        x->budget->items_max < ENTRIES_MAX ? x->budget->items_max : ENTRIES_MAX;
    x->items = 0;
    batch_init(&b, x);
    DR_AUTO(script) struct dr_sql_script sql = sql_shard_script(&b.m, b.m.source, err);
    b.taken.log = sql_shard_location(&sql, SQL_SHARD_LOG, dr_shard_short_name(b.m.id).text);
    DR_TRY(shard_entries_left(&b.taken, &x->left, err));
    if (x->left > 0) {
        DR_TRY(sql_shard_table_load(&sql, b.m.id->name, &b.m.table));
        DR_TRY(run_batch(&b, entries == 0 ? 1 : entries, err));
        DR_TRY(shard_entries_forget(&b.taken, err));
        DR_TRY(shard_entries_left(&b.taken, &x->left, err));
    }
    x->items = b.taken.entries;
    return DR_OK;
}
