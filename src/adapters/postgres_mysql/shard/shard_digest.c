/* SPDX-License-Identifier: Apache-2.0 */
/* Has the server compute a shard's digest: the hashes of all rows, combined so that their order
 * does not matter. It is taken in key ranges to stay within the read timeout.
 *
 * CRC32 would not do, because the XOR of CRCs misses two swapped values. MySQL 9.6 has no MD5. */
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "adapters/postgres_mysql/shard/shard_private.h"
#include "shard_admin/rows.h"

constexpr int PIECE_ROWS = 500000;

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

/* A row of PostgreSQL as text tells NULL from '' and floats exactly. */
void sql_shard_add_row_hash(struct dr_sql_script *x, const struct sql_shard_table *t)
{
    struct dr_str *to = &x->text;
    if (x->is_pg) {
        dr_str_add(to, "pg_catalog.hashtextextended((t.*)::text COLLATE \"C\", 0)");
        return;
    }
    dr_str_add(to, "CAST(CONV(LEFT(SHA2(CONCAT_WS(',', ");
    for (uint32_t i = 0; i < t->column_count; i++) {
        dr_str_addf(to, "%s%s", i > 0 ? ", " : "", t->column[i].digest);
    }
    dr_str_add(to, "), 256), 16), 16, 10) AS UNSIGNED)");
}

void shard_add_sums(struct dr_sql_script *x, const struct sql_shard_table *t, bool is_hashed,
                    const char *more_fields, const struct sql_shard_range *range)
{
    dr_str_add(&x->text, x->is_pg ? "SELECT count(*), sum(" : "SELECT COUNT(*), BIT_XOR(");
    if (is_hashed) {
        dr_str_add(&x->text, "pg_catalog.hash_record_extended(t.*, 0)");
    } else {
        sql_shard_add_row_hash(x, t);
    }
    dr_str_addf(&x->text,
                x->is_pg ? ")::text%s FROM ONLY %s t" : ")%s FROM %s FORCE INDEX (PRIMARY)",
                more_fields, t->quoted);
    sql_shard_add_range(x, t, range);
}

struct dr_sql_rows shard_send_sums(struct dr_sql_script *x, struct dr_shard_sum *sum)
{
    const struct dr_sql_rows rows = dr_sql_send_rows(x);
    for (size_t i = 0; i < rows.count; i++) {
        dr_shard_sum_add(sum, (struct dr_shard_sum){.rows = (uint64_t)rows.at[i][0].number,
                                                    .hash = sql_shard_hash_of(&rows.at[i][1].value),
                                                    .is_xor = !x->is_pg});
    }
    return rows;
}

enum dr_code shard_sum_range(struct dr_sql_script *x, const struct sql_shard_table *t,
                             bool is_hashed, const struct sql_shard_range *range,
                             struct dr_shard_sum *sum)
{
    shard_add_sums(x, t, is_hashed, "", range);
    (void)shard_send_sums(x, sum);
    return x->rc;
}

enum dr_code sql_shard_digest(void *impl, const struct dr_shard_id *id, struct dr_shard_digest *out,
                              struct dr_err *err)
{
    struct sql_store *s = impl;
    struct sql_shard_thing shard;
    struct sql_shard_table t;
    struct dr_shard_sum sum = {};
    struct sql_shard_range piece = {.has_upto = true};
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, nullptr, err);
    DR_TRY(sql_shard_need(&x, id, SQL_SHARD, false, &shard));
    DR_TRY(sql_shard_table_load(&x, id->name, &t));
    while (piece.has_upto) {
        piece.has_upto = false;
        DR_TRY(shard_narrow_range(&x, &t, PIECE_ROWS, &piece));
        DR_TRY(shard_sum_range(&x, &t, false, &piece, &sum));
        memcpy(piece.after, piece.upto, sizeof piece.after);
        piece.has_after = piece.has_upto;
    }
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
    struct dr_sql_script sql;
    struct sql_shard_thing shard;
    struct sql_shard_table table;
    struct dr_shard_sum sum;
    bool is_hashed; /* on all sides, or none: servers of different age hash differently */
    bool is_over;   /* more than rows_max */
    bool has_thread;
    pthread_t thread;
    struct dr_err err;
};

struct comparing {
    struct side source;
    struct side target[DR_SHARD_TARGETS_MAX];
    uint32_t target_count;
    struct sql_shard_range at;
};

/* Checks whether a target has more rows than the source, without counting all of them. */
static bool has_more_rows(struct side *x)
{
    const struct dr_sql_syntax *syntax = x->sql.syntax;
    dr_str_addf(&x->sql.text, "SELECT COUNT(*) FROM (SELECT 1 FROM %s%s%s", syntax->only,
                x->table.quoted, syntax->force_primary);
    sql_shard_add_range(&x->sql, &x->table, x->at);
    return dr_sql_count(&x->sql, " LIMIT %" PRIu64 ") x", x->rows_max + 1) > x->rows_max;
}

static enum dr_code load_side(struct side *x)
{
    x->sql = dr_sql_script(x->s->db, nullptr, &x->err);
    DR_TRY(sql_shard_need(&x->sql, x->id, SQL_SHARD, false, &x->shard));
    return sql_shard_table_load(&x->sql, x->id->name, &x->table);
}

static enum dr_code sum_side(struct side *x)
{
    return shard_sum_range(&x->sql, &x->table, x->is_hashed, x->at, &x->sum);
}

static void *target_main(void *arg)
{
    struct side *x = arg;
    x->is_over = dr_sql_ok(&x->sql) && has_more_rows(x);
    if (dr_sql_ok(&x->sql) && !x->is_over) {
        sum_side(x);
    }
    return nullptr;
}

static void load_targets(struct comparing *c)
{
    bool is_hashed = c->source.table.is_hashed;
    for (uint32_t i = 0; i < c->target_count; i++) {
        load_side(&c->target[i]);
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
        x->has_thread = pthread_create(&x->thread, nullptr, target_main, x) == 0;
    }
    sum_side(&c->source);
    for (uint32_t i = 0; i < c->target_count; i++) {
        struct side *x = &c->target[i];
        if (x->has_thread) {
            (void)pthread_join(x->thread, nullptr);
        } else {
            (void)target_main(x);
        }
    }
}

static enum dr_code judge_target(const struct comparing *c, struct side *x, bool *same,
                                 struct dr_err *err)
{
    if (!dr_sql_ok(&x->sql)) {
        return dr_fail_from(err, x->sql.rc, &x->err, "target: %s", x->err.msg);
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

static struct dr_str print_key(const char *const *part, uint32_t count)
{
    struct dr_str text = {};
    for (uint32_t i = 0; i < count; i++) {
        dr_str_addf(&text, "%s%s", i > 0 ? ", " : "(", part[i]);
    }
    dr_str_add(&text, count > 0 ? ")" : "");
    return text;
}

/* The range of the next rows, and what all sides have in it. */
static enum dr_code sum_next(struct comparing *c, const struct dr_budget *budget,
                             const struct dr_cursor *cursor)
{
    struct side *x = &c->source;
    struct sql_shard_range *at = &c->at;
    uint64_t rows_max = sql_shard_plan_rows(x->s, x->id, budget);
    DR_TRY(load_side(x));
    DR_TRY(sql_shard_cursor_read(cursor, &x->table, at->after, &at->has_after, &x->err));
    DR_TRY(shard_narrow_range(&x->sql, &x->table, rows_max, at));
    for (uint32_t i = 0; i < c->target_count; i++) {
        c->target[i].rows_max = rows_max;
    }
    load_targets(c);
    sum_all(c);
    return x->sql.rc;
}

static enum dr_code find_logged(const struct comparing *c, bool *out, struct dr_err *err)
{
    struct sql_shard_look_at node[DR_SHARD_TARGETS_MAX + 1] = {{c->source.s, &c->source.table}};
    for (uint32_t i = 0; i < c->target_count; i++) {
        node[i + 1] = (struct sql_shard_look_at){c->target[i].s, &c->target[i].table};
    }
    return sql_shard_is_logged(node, c->target_count + 1, c->source.id, &c->at, out, err);
}

static enum dr_code compare_next(struct comparing *c, const struct dr_budget *budget,
                                 struct dr_cursor *cursor, struct dr_shard_compared *out,
                                 struct dr_err *err)
{
    const struct sql_shard_table *t = &c->source.table;
    bool is_same = true;
    bool is_logged = false;
    const enum dr_code rc = sum_next(c, budget, cursor);
    if (rc != DR_OK) {
        return dr_fail_as(err, rc, &c->source.err);
    }
    for (uint32_t i = 0; i < c->target_count; i++) {
        DR_TRY(judge_target(c, &c->target[i], &is_same, err));
    }
    if (!is_same && c->source.sum.rows <= DR_SHARD_ROWS_MAX) {
        DR_TRY(find_logged(c, &is_logged, err));
    }
    *out = (struct dr_shard_compared){.rows = c->source.sum.rows,
                                      .is_different = !is_same,
                                      .is_logged = is_logged,
                                      .is_end = !c->at.has_upto};
    struct dr_str after = print_key(c->at.after, c->at.has_after ? t->key_count : 0);
    struct dr_str upto = print_key(c->at.upto, c->at.has_upto ? t->key_count : 0);
    dr_shard_name_range(&after, &upto, out);
    return (is_same || is_logged) && c->at.has_upto
               ? sql_shard_cursor_write(t, c->at.upto, cursor, err)
               : DR_OK;
}

enum dr_code sql_shard_compare(void *source, void *const *target, uint32_t target_count,
                               const struct dr_shard_id *id, const struct dr_budget *budget,
                               struct dr_cursor *cursor, struct dr_shard_compared *out,
                               struct dr_err *err)
{
    DR_AUTO(free) struct comparing *c = dr_calloc(1, sizeof *c);
    c->target_count = target_count;
    c->source = (struct side){.s = source, .id = id, .at = &c->at};
    for (uint32_t i = 0; i < target_count; i++) {
        c->target[i] = (struct side){.s = target[i], .id = id, .at = &c->at};
    }
    const enum dr_code rc = compare_next(c, budget, cursor, out, err);
    for (uint32_t i = 0; i < target_count; i++) {
        dr_sql_script_fini(&c->target[i].sql);
    }
    dr_sql_script_fini(&c->source.sql);
    return rc;
}
