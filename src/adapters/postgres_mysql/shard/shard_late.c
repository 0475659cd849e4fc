/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the rows of a range and the keys in its log, to find out whether copies are only late. */
#include <inttypes.h>

#include "adapters/postgres_mysql/shard/shard_private.h"
#include "shard_admin/rows.h"

constexpr int LOG_ENTRIES_MAX = 20000;

struct taker {
    struct dr_shard_rows *rows;
    uint32_t key_count;
    struct dr_str key;
};

struct sides {
    const struct sql_shard_look_at *node; /* the source, then the targets */
    uint32_t node_count;
    const struct dr_shard_id *id;
    const struct sql_shard_range *range;
};

/* The key's parts, each with its length before it. */
static enum dr_code take_row(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    struct taker *x = arg;
    if (count != x->key_count + 1) {
        return DR_OK;
    }
    dr_str_clear(&x->key);
    for (uint32_t i = 0; i < x->key_count; i++) {
        if (v[i].type == DR_V_INT) {
            dr_str_addf(&x->key, "i%lld,", (long long)v[i].i);
        } else if (v[i].type == DR_V_NULL) {
            x->rows->is_truncated = true;
        } else {
            dr_str_addf(&x->key, "t%zu:", (size_t)v[i].len);
            dr_str_addn(&x->key, v[i].data, v[i].len);
        }
    }
    dr_shard_rows_add(x->rows, dr_str_text(&x->key), x->key.len,
                      sql_shard_hash_of(&v[x->key_count]));
    return DR_OK;
}

static void add_key_texts(struct dr_str *to, const struct sql_shard_table *t)
{
    for (uint32_t i = 0; i < t->key_count; i++) {
        dr_str_addf(to, "%s AS drover_k%u, ", t->key[i]->key_text, i);
    }
}

enum dr_code shard_list_range(struct dr_sql_script *x, const struct sql_shard_table *t,
                              const char *log, const struct sql_shard_range *range,
                              uint64_t rows_max, struct dr_shard_rows *out)
{
    struct taker taker = {.rows = out, .key_count = t->key_count};
    dr_str_add(&x->text, log == nullptr ? "SELECT " : "SELECT DISTINCT ");
    add_key_texts(&x->text, t);
    if (log == nullptr) {
        sql_shard_add_row_hash(x, t);
        dr_str_addf(&x->text, x->is_pg ? " FROM ONLY %s t" : " FROM %s FORCE INDEX (PRIMARY)",
                    t->quoted);
    } else {
        dr_str_addf(&x->text, "0 FROM %s", log);
    }
    sql_shard_add_range(x, t, range);
    if (log != nullptr && x->is_pg && (range->has_after || range->has_upto)) {
        dr_str_add(&x->text, " OR drover_kind = 't'");
    }
    dr_sql_each(x, take_row, &taker, " LIMIT %" PRIu64, rows_max);
    dr_str_fini(&taker.key);
    return x->rc;
}

static enum dr_code read_side(void *arg, uint32_t side, struct dr_shard_rows *out,
                              struct dr_err *err)
{
    const struct sides *x = arg;
    const struct sql_shard_look_at *n = &x->node[side < x->node_count ? side : 0];
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(n->s->db, nullptr, err);
    struct sql_shard_thing log;
    if (side < x->node_count) {
        return shard_list_range(&sql, n->t, nullptr, x->range, DR_SHARD_ROWS_MAX + 1, out);
    }
    DR_TRY(sql_shard_look(&sql, x->id, SQL_SHARD_LOGGED, false, &log));
    return log.exists && log.is_ours
               ? shard_list_range(&sql, n->t, log.quoted, x->range, LOG_ENTRIES_MAX, out)
               : DR_OK;
}

enum dr_code sql_shard_is_logged(const struct sql_shard_look_at *node, uint32_t count,
                                 const struct dr_shard_id *id, const struct sql_shard_range *range,
                                 bool *out, struct dr_err *err)
{
    struct sides x = {.node = node, .node_count = count, .id = id, .range = range};
    return dr_shard_rows_are_late(read_side, &x, count - 1, DR_SHARD_ROWS_MAX, node[0].t->arena,
                                  out, err);
}
