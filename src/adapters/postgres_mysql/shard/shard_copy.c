/* SPDX-License-Identifier: Apache-2.0 */
/* Copies a shard in batches, in key order. A batch's last key is found first, so its rows can be
 * streamed without being parsed. */
#include <assert.h>
#include <string.h>

#include "adapters/postgres_mysql/shard/shard_private.h"

constexpr int ROWS_FIRST = 5000;
constexpr int ROW_BYTES_GUESS = 1024;
constexpr int ROUNDS_MAX = 64;

/* ---- the cursor: a JSON array of the last key's texts ---- */

enum dr_code sql_shard_cursor_read(const struct dr_cursor *cursor, const struct sql_shard_table *t,
                                   const char **text_out, bool *found_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *list = nullptr;
    *found_out = cursor->len > 0;
    if (cursor->len == 0) {
        return DR_OK;
    }
    DR_TRY(dr_json_parse("cursor", (const char *)cursor->data, cursor->len, &list, err));
    if (!json_is_array(list) || json_array_size(list) != t->key_count) {
        return dr_fail(err, DR_CORRUPT, "the cursor does not fit the key of %s", t->quoted);
    }
    for (uint32_t i = 0; i < t->key_count; i++) {
        const char *text = json_string_value(json_array_get(list, i));
        if (text == nullptr) {
            return dr_fail(err, DR_CORRUPT, "the cursor holds no text");
        }
        text_out[i] = dr_arena_strdup(t->arena, text);
    }
    return DR_OK;
}

enum dr_code sql_shard_cursor_write(const struct sql_shard_table *t, const char *const *text,
                                    struct dr_cursor *cursor, struct dr_err *err)
{
    DR_AUTO(json) json_t *list = json_array();
    DR_AUTO(free) char *out = nullptr;
    for (uint32_t i = 0; i < t->key_count; i++) {
        if (json_array_append_new(list, json_string(text[i])) != 0) {
            return dr_fail(err, DR_UNSUPPORTED, "a key of %s is not UTF-8 text", t->quoted);
        }
    }
    if ((out = dr_json_text(list)) == nullptr) {
        return dr_fail_text(err);
    }
    if (strlen(out) > DR_CURSOR_BYTES_MAX) {
        return dr_fail(err, DR_UNSUPPORTED, "a key of %s is longer than a cursor can hold",
                       t->quoted);
    }
    cursor->len = (uint32_t)strlen(out);
    memcpy(cursor->data, out, cursor->len);
    return DR_OK;
}

/* ---- where a batch ends ---- */

enum dr_code shard_narrow_range(struct dr_sql_script *x, const struct sql_shard_table *t,
                                uint64_t rows_max, struct sql_shard_range *range)
{
    assert(rows_max > 0);
    /* Without an alias, "a"::text would be named "a", and ORDER BY would sort the text. */
    dr_str_add(&x->text, "SELECT ");
    for (uint32_t i = 0; i < t->key_count; i++) {
        dr_str_addf(&x->text, "%s%s AS drover_k%u", i > 0 ? ", " : "", t->key[i]->key_text, i);
    }
    if (x->is_pg) { /* it would make the text of every row that it skips */
        dr_str_addf(&x->text, " FROM (SELECT %s", t->keys);
    }
    dr_str_addf(&x->text, " FROM %s%s%s", x->syntax->only, t->quoted, x->syntax->force_primary);
    sql_shard_add_range(x, t, range);
    const struct dr_sql_rows last =
        dr_sql_query(x, " ORDER BY %s LIMIT 1 OFFSET %llu%s", t->keys,
                     (unsigned long long)(rows_max - 1), x->is_pg ? ") drover_last" : "");
    for (uint32_t i = 0; last.count > 0 && i < t->key_count; i++) {
        range->upto[i] = dr_sql_cell(&last, 0, i);
        range->has_upto = true;
    }
    return x->rc;
}

/* ---- one batch ---- */

struct batch {
    struct sql_shard_move *m;
    struct sql_shard_range at;
    const char *range; /* " WHERE ..." or empty */
};

static enum dr_code make_range(struct batch *b, uint64_t rows, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = sql_shard_script(b->m, b->m->source, err);
    b->at.has_upto = false;
    shard_narrow_range(&x, &b->m->table, rows, &b->at);
    sql_shard_add_range(&x, &b->m->table, &b->at);
    b->range = dr_sql_keep(&x, &x.text);
    return x.rc;
}

/* PostgreSQL copies straight into the shard, or into a staging table if rows conflict. MariaDB
 * replaces rows by itself. */
static enum dr_code choose_locations(struct batch *b, bool is_all_staged, const char **into,
                                     bool *staged, struct dr_err *err)
{
    for (uint32_t i = 0; i < b->m->target_count; i++) {
        DR_AUTO(script) struct dr_sql_script x = sql_shard_script(b->m, b->m->target[i], err);
        into[i] = sql_shard_location(&x, "", b->m->id->name);
        staged[i] =
            x.is_pg && (is_all_staged ||
                        dr_sql_number(&x, "SELECT count(*) FROM (SELECT 1 FROM %s%s LIMIT 1) x",
                                      into[i], b->range) > 0);
        DR_TRY(x.rc);
        if (staged[i]) {
            into[i] = dr_sql_format(&x, "pg_temp.\"" SQL_SHARD_ROWS "%s\"", b->m->id->name);
            DR_TRY(sql_shard_stage_make(b->m, b->m->target[i], err));
        }
    }
    return DR_OK;
}

static enum dr_code pass_batch(struct batch *b, bool is_all_staged, uint64_t bytes_max,
                               struct dr_sqldb_piped *piped, struct dr_err *err)
{
    struct sql_shard_move *m = b->m;
    const char *into[DR_SHARD_TARGETS_MAX];
    bool staged[DR_SHARD_TARGETS_MAX] = {false};
    DR_AUTO(script) struct dr_sql_script x = sql_shard_script(m, m->source, err);
    DR_TRY(choose_locations(b, is_all_staged, into, staged, err));
    const char *select =
        dr_sql_format(&x, "SELECT %s FROM %s%s%s%s ORDER BY %s", m->table.select, x.syntax->only,
                      m->table.quoted, x.syntax->force_primary, b->range, m->table.keys);
    DR_TRY(sql_shard_pipe(m, select, m->table.columns, into, bytes_max, piped, err));
    for (uint32_t i = 0; !piped->is_over && i < m->target_count; i++) {
        DR_TRY(staged[i] ? sql_shard_stage_apply(m, m->target[i], true, err) : DR_OK);
    }
    return DR_OK;
}

/* ---- the size of a batch ---- */

uint64_t sql_shard_plan_rows(struct sql_store *s, const struct dr_shard_id *id,
                             const struct dr_budget *budget)
{
    struct sql_store_pace *p = &s->pace;
    if (strcmp(p->name, id->name) != 0) {
        *p = (struct sql_store_pace){};
        dr_copy_text(p->name, sizeof p->name, id->name);
    }
    uint64_t row_bytes = p->row_bytes == 0 ? ROW_BYTES_GUESS : p->row_bytes;
    uint64_t rows = budget->bytes_max / row_bytes;
    uint64_t in_time = p->rows_s == 0 ? ROWS_FIRST : p->rows_s * (budget->ms_max / 10 + 1) / 100;
    rows = rows < in_time ? rows : in_time;
    rows = rows < budget->items_max ? rows : budget->items_max;
    return rows == 0 ? 1 : rows;
}

void shard_note_pace(struct sql_store *s, const struct dr_sqldb_piped *piped, dr_mono_ms ms)
{
    if (piped->rows > 0) {
        s->pace.row_bytes = piped->bytes / piped->rows + 1;
        s->pace.rows_s = piped->rows * 1000 / (uint64_t)(ms + 1) + 1;
    }
}

/* Retries a batch with half the rows if it is too large, and through the staging table if a unique
 * value conflicts. */
static enum dr_code copy_batch(struct batch *b, const struct dr_budget *budget, uint64_t rows,
                               struct dr_sqldb_piped *piped, struct dr_err *err)
{
    bool is_staged = false;
    for (int round = 0; round < ROUNDS_MAX; round++) {
        *piped = (struct dr_sqldb_piped){};
        DR_TRY(round == 0 ? DR_OK : sql_shard_move_again(b->m, err));
        DR_TRY(make_range(b, rows, err));
        const enum dr_code rc =
            pass_batch(b, is_staged, rows == 1 ? UINT64_MAX : budget->bytes_max, piped, err);
        if (rc == DR_EXISTS && !is_staged && b->m->source->is_pg) {
            is_staged = true;
        } else if (rc == DR_OK && piped->is_over && rows > 1) {
            rows = rows / 2;
            b->m->source->pace.row_bytes *= 2;
        } else {
            return rc;
        }
    }
    return dr_fail(err, DR_BUSY, "the batch does not come to its end; again later");
}

/* Sequences are advanced before the commit, and MariaDB's counters after it. */
static enum dr_code copy_next(struct batch *b, const struct dr_budget *budget,
                              struct dr_cursor *cursor, struct dr_sqldb_piped *piped,
                              struct dr_err *err)
{
    struct sql_shard_move *m = b->m;
    DR_TRY(sql_shard_cursor_read(cursor, &m->table, b->at.after, &b->at.has_after, err));
    DR_TRY(copy_batch(b, budget, sql_shard_plan_rows(m->source, m->id, budget), piped, err));
    if (!b->at.has_upto && m->source->is_pg) {
        DR_TRY(sql_shard_sync_numbers(m, err));
    }
    DR_TRY(sql_shard_move_commit(m, err));
    if (b->at.has_upto) {
        return sql_shard_cursor_write(&m->table, b->at.upto, cursor, err);
    }
    return m->source->is_pg ? DR_OK : sql_shard_sync_numbers(m, err);
}

enum dr_code sql_shard_copy(void *source, void *const *target, uint32_t target_count,
                            const struct dr_shard_id *id, const struct dr_budget *budget,
                            struct dr_cursor *cursor, uint64_t *rows_out, uint64_t *bytes_out,
                            bool *is_end_out, struct dr_err *err)
{
    struct sql_shard_move m;
    struct batch b = {.m = &m};
    struct dr_sqldb_piped piped = {};
    dr_mono_ms begun = dr_mono_now();
    enum dr_code rc = sql_shard_move_begin(&m, source, target, target_count, id, true, err);
    if (rc == DR_OK) {
        rc = copy_next(&b, budget, cursor, &piped, err);
    }
    sql_shard_move_end(&m);
    DR_TRY(rc);
    shard_note_pace(source, &piped, dr_mono_now() - begun);
    *rows_out = piped.rows;
    *bytes_out = piped.bytes;
    *is_end_out = !b.at.has_upto;
    return DR_OK;
}
