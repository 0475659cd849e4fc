/* SPDX-License-Identifier: Apache-2.0 */
/* Has the server compute a shard's digest: the hashes of all rows, combined so that their order
 * does not matter. It is taken in key ranges to stay within the read timeout.
 *
 * CRC32 would not do, because the XOR of CRCs misses two swapped values. */
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "adapters/sql_server/shard_private.h"
#include "shards/rows.h"

enum { PIECE_ROWS = 500000, ARENA_BYTES = 16 * 1024 };

struct summing {
    struct dr_shard_sum *sum;
    bool is_pg;
};

/* The last 64 bits of a decimal number of any length. */
static uint64_t parse_wrapped(const char *text, size_t bytes)
{
    uint64_t n = 0;
    bool is_negative = bytes > 0 && text[0] == '-';
    for (size_t i = is_negative; i < bytes && text[i] >= '0' && text[i] <= '9'; i++) {
        n = n * 10 + (uint64_t)(text[i] - '0');
    }
    return is_negative ? 0 - n : n;
}

uint64_t sql_shard_hash_of(const struct dr_value *v)
{
    return v->type == DR_V_INT    ? (uint64_t)v->i
           : v->type == DR_V_TEXT ? parse_wrapped(v->data, v->len)
                                  : 0;
}

static enum dr_code take_sum(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    const struct summing *x = arg;
    struct dr_shard_sum *s = x->sum;
    if (count != 2) {
        return DR_OK;
    }
    uint64_t hash = sql_shard_hash_of(&v[1]);
    s->rows += (uint64_t)sql_store_int(&v[0]);
    s->hash = x->is_pg ? s->hash + hash : s->hash ^ hash;
    return DR_OK;
}

/* A row of PostgreSQL as text tells NULL from '' and floats exactly. */
void sql_shard_add_row_hash(struct dr_str *to, const struct sql_store *s,
                            const struct sql_shard_table *t)
{
    if (s->is_pg) {
        dr_str_add(to, "pg_catalog.hashtextextended((t.*)::text COLLATE \"C\", 0)");
        return;
    }
    dr_str_add(to, "CAST(CONV(LEFT(MD5(CONCAT_WS(',', ");
    for (uint32_t i = 0; i < t->column_count; i++) {
        dr_str_addf(to, "%s%s", i > 0 ? ", " : "", t->column[i].digest);
    }
    dr_str_add(to, ")), 16), 16, 10) AS UNSIGNED)");
}

static void add_hashes(struct dr_str *to, const struct sql_store *s,
                       const struct sql_shard_table *t, bool is_hashed)
{
    dr_str_add(to, s->is_pg ? "SELECT count(*), sum(" : "SELECT COUNT(*), BIT_XOR(");
    if (is_hashed) {
        dr_str_add(to, "pg_catalog.hash_record_extended(t.*, 0)");
    } else {
        sql_shard_add_row_hash(to, s, t);
    }
    dr_str_addf(to, s->is_pg ? ")::text FROM ONLY %s t" : ") FROM %s FORCE INDEX (PRIMARY)",
                t->quoted);
}

enum dr_code shard_sum_range(struct sql_store *s, const struct sql_shard_table *t, bool is_hashed,
                             const struct sql_shard_range *range, struct dr_shard_sum *sum,
                             struct dr_err *err)
{
    DR_AUTO(str) struct dr_str sql = {0};
    add_hashes(&sql, s, t, is_hashed);
    DR_TRY(sql_shard_add_range(&sql, s, t, range, err));
    return sql_shard_rows(s->db, take_sum, &(struct summing){sum, s->is_pg}, err, "%s", sql.data);
}

enum dr_code sql_shard_digest(void *impl, const struct dr_shard_id *id, struct dr_shard_digest *out,
                              struct dr_err *err)
{
    struct sql_store *s = impl;
    struct sql_shard_thing shard;
    struct sql_shard_table t;
    struct dr_shard_sum sum = {0};
    struct sql_shard_range piece = {.has_upto = true};
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(ARENA_BYTES);
    DR_TRY(sql_shard_need(s, id, SQL_SHARD, false, a, &shard, err));
    DR_TRY(sql_shard_table_load(s, id->name, a, &t, err));
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && piece.has_upto) {
        piece.has_upto = false;
        rc = shard_narrow_range(s, &t, PIECE_ROWS, &piece, err);
        if (rc == DR_OK) {
            rc = shard_sum_range(s, &t, false, &piece, &sum, err);
        }
        memcpy(piece.after, piece.upto, sizeof piece.after);
        piece.has_after = piece.has_upto;
    }
    DR_TRY(rc);
    out->rows = sum.rows;
    (void)snprintf(out->text, sizeof out->text, "%016llx%016llx", (unsigned long long)sum.rows,
                   (unsigned long long)sum.hash);
    return DR_OK;
}

/* ---- comparing range by range ---- */

/* One node's part: the servers count at the same time. */
struct side {
    struct sql_store *s;
    const struct dr_shard_id *id;
    const struct sql_shard_range *at;
    uint64_t rows_max;
    struct dr_arena *arena;
    struct sql_shard_thing shard;
    struct sql_shard_table table;
    struct dr_shard_sum sum;
    bool is_hashed; /* on all sides, or none: servers of different age hash differently */
    bool is_over;   /* more than rows_max */
    bool has_thread;
    pthread_t thread;
    enum dr_code rc;
    struct dr_err err;
};

struct comparing {
    struct side source;
    struct side target[DR_SHARD_TARGETS_MAX];
    uint32_t target_count;
    struct sql_shard_range at;
};

/* Checks whether a target has more rows than the source, without counting all of them. */
static enum dr_code count_range(struct side *x)
{
    DR_AUTO(str) struct dr_str sql = {0};
    int64_t rows = 0;
    dr_str_addf(&sql, "SELECT COUNT(*) FROM (SELECT 1 FROM %s%s%s", x->s->is_pg ? "ONLY " : "",
                x->table.quoted, x->s->is_pg ? "" : " FORCE INDEX (PRIMARY)");
    enum dr_code rc = sql_shard_add_range(&sql, x->s, &x->table, x->at, &x->err);
    dr_str_addf(&sql, " LIMIT %" PRIu64 ") x", x->rows_max + 1);
    if (rc == DR_OK) {
        rc = sql_shard_number(x->s->db, &rows, &x->err, "%s", sql.data);
    }
    x->is_over = (uint64_t)rows > x->rows_max;
    return rc;
}

static enum dr_code load_side(struct side *x)
{
    x->arena = dr_arena_create(ARENA_BYTES);
    DR_TRY(sql_shard_need(x->s, x->id, SQL_SHARD, false, x->arena, &x->shard, &x->err));
    return sql_shard_table_load(x->s, x->id->name, x->arena, &x->table, &x->err);
}

static enum dr_code sum_side(struct side *x)
{
    return shard_sum_range(x->s, &x->table, x->is_hashed, x->at, &x->sum, &x->err);
}

static void *target_main(void *arg)
{
    struct side *x = arg;
    x->rc = x->rc == DR_OK ? count_range(x) : x->rc;
    x->rc = x->rc == DR_OK && !x->is_over ? sum_side(x) : x->rc;
    return NULL;
}

static void load_targets(struct comparing *c)
{
    bool is_hashed = c->source.table.is_hashed;
    for (uint32_t i = 0; i < c->target_count; i++) {
        c->target[i].rc = load_side(&c->target[i]);
        is_hashed = is_hashed && c->target[i].table.is_hashed;
    }
    c->source.is_hashed = is_hashed;
    for (uint32_t i = 0; i < c->target_count; i++) {
        c->target[i].is_hashed = is_hashed;
    }
}

/* Runs in this thread if no other can be started. */
static void sum_all(struct comparing *c)
{
    for (uint32_t i = 0; i < c->target_count; i++) {
        struct side *x = &c->target[i];
        x->has_thread = pthread_create(&x->thread, NULL, target_main, x) == 0;
    }
    c->source.rc = sum_side(&c->source);
    for (uint32_t i = 0; i < c->target_count; i++) {
        struct side *x = &c->target[i];
        if (x->has_thread) {
            (void)pthread_join(x->thread, NULL);
        } else {
            (void)target_main(x);
        }
    }
}

static enum dr_code judge_target(const struct comparing *c, struct side *x, bool *same,
                                 struct dr_err *err)
{
    if (x->rc != DR_OK) {
        return dr_fail(err, x->rc, "target: %s", x->err.msg);
    }
    if (strcmp(x->shard.made_of, c->source.shard.made_of) != 0 ||
        x->table.key_count != c->source.table.key_count) {
        return dr_fail(err, DR_CONFLICT, "target %s is made of other columns than the source",
                       x->shard.quoted);
    }
    *same = *same && !x->is_over && x->sum.rows == c->source.sum.rows &&
            x->sum.hash == c->source.sum.hash;
    return DR_OK;
}

static struct dr_str print_key(char *const *part, uint32_t count)
{
    struct dr_str text;
    dr_str_init(&text);
    for (uint32_t i = 0; i < count; i++) {
        dr_str_addf(&text, "%s%s", i > 0 ? ", " : "(", part[i]);
    }
    dr_str_add(&text, count > 0 ? ")" : "");
    return text;
}

/* The range of the next rows, and what all sides have in it. */
static enum dr_code sum_next(struct comparing *c, const struct dr_budget *budget,
                             const struct dr_cursor *cursor, struct dr_err *err)
{
    struct side *x = &c->source;
    struct sql_shard_range *at = &c->at;
    uint64_t rows_max = sql_shard_plan_rows(x->s, x->id, budget);
    enum dr_code rc = load_side(x);
    if (rc == DR_OK) {
        rc = sql_shard_cursor_read(cursor, &x->table, at->after, &at->has_after, &x->err);
    }
    if (rc == DR_OK) {
        rc = shard_narrow_range(x->s, &x->table, rows_max, at, &x->err);
    }
    for (uint32_t i = 0; i < c->target_count; i++) {
        c->target[i].rows_max = rows_max;
    }
    if (rc == DR_OK) {
        load_targets(c);
        sum_all(c);
        rc = x->rc;
    }
    return rc == DR_OK ? rc : dr_fail(err, rc, "%s", x->err.msg);
}

static enum dr_code find_logged(const struct comparing *c, bool *out, struct dr_err *err)
{
    struct sql_shard_look_at node[DR_SHARD_TARGETS_MAX + 1] = {{c->source.s, &c->source.table}};
    for (uint32_t i = 0; i < c->target_count; i++) {
        node[i + 1] = (struct sql_shard_look_at){c->target[i].s, &c->target[i].table};
    }
    return sql_shard_is_logged(node, c->target_count + 1, c->source.id, &c->at, out, err);
}

enum dr_code sql_shard_compare(void *source, void *const *target, uint32_t target_count,
                               const struct dr_shard_id *id, const struct dr_budget *budget,
                               struct dr_cursor *cursor, struct dr_shard_compared *out,
                               struct dr_err *err)
{
    bool is_same = true;
    bool is_logged = false;
    DR_AUTO(free) struct comparing *c = dr_calloc(1, sizeof *c);
    c->target_count = target_count;
    c->source = (struct side){.s = source, .id = id, .at = &c->at};
    for (uint32_t i = 0; i < target_count; i++) {
        c->target[i] = (struct side){.s = target[i], .id = id, .at = &c->at};
    }
    const struct sql_shard_table *t = &c->source.table;
    enum dr_code rc = sum_next(c, budget, cursor, err);
    for (uint32_t i = 0; rc == DR_OK && i < target_count; i++) {
        rc = judge_target(c, &c->target[i], &is_same, err);
    }
    if (rc == DR_OK && !is_same && c->source.sum.rows <= DR_SHARD_ROWS_MAX) {
        rc = find_logged(c, &is_logged, err);
    }
    if (rc == DR_OK) {
        *out = (struct dr_shard_compared){.rows = c->source.sum.rows,
                                          .is_different = !is_same,
                                          .is_logged = is_logged,
                                          .is_end = !c->at.has_upto};
        struct dr_str after = print_key(c->at.after, c->at.has_after ? t->key_count : 0);
        struct dr_str upto = print_key(c->at.upto, c->at.has_upto ? t->key_count : 0);
        dr_shard_name_range(&after, &upto, out);
    }
    if (rc == DR_OK && (is_same || is_logged) && c->at.has_upto) {
        rc = sql_shard_cursor_write(t, c->at.upto, cursor, err);
    }
    for (uint32_t i = 0; i < target_count; i++) {
        dr_arena_destroy(c->target[i].arena);
    }
    dr_arena_destroy(c->source.arena);
    return rc;
}
