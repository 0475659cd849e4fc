/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the rows of a range and the keys in its log, to find out whether copies are only late. */
#include <inttypes.h>
#include <string.h>

#include "store/shard_rows.h"
#include "store/sql/shard_private.h"

enum { LOG_ENTRIES_MAX = 20000 };

struct taker {
    struct dr_shard_rows *rows;
    uint32_t key_count;
    struct dr_str key;
    const struct sh_look_at *node; /* the source, then the targets */
    uint32_t node_count;
    const struct dr_shard_id *id;
    const struct sh_range *range;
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
    return x->key.is_short ? dr_fail_nomem(err)
                           : dr_shard_rows_add(x->rows, dr_str_text(&x->key), x->key.len,
                                               sh_hash_of(&v[x->key_count]), err);
}

static void add_key_texts(struct dr_str *to, const struct sh_table *t)
{
    for (uint32_t i = 0; i < t->key_count; i++) {
        dr_str_addf(to, "%s AS drover_k%u, ", t->key[i]->key_text, i);
    }
}

static enum dr_code take_all(struct sa_store *s, struct dr_str *sql, struct taker *x,
                             struct dr_err *err)
{
    return sql->is_short ? dr_fail_nomem(err)
                         : sh_rows(s->db, take_row, x, err, "%s", dr_str_text(sql));
}

static enum dr_code read_rows(struct sa_store *s, const struct sh_table *t,
                              const struct sh_range *r, struct taker *x, struct dr_err *err)
{
    struct dr_str sql;
    dr_str_init(&sql);
    dr_str_add(&sql, "SELECT ");
    add_key_texts(&sql, t);
    sh_add_row_hash(&sql, s, t);
    dr_str_addf(&sql, s->is_pg ? " FROM ONLY %s t" : " FROM %s FORCE INDEX (PRIMARY)", t->quoted);
    enum dr_code rc = sh_add_range(&sql, s, t, r, err);
    dr_str_addf(&sql, " LIMIT %d", DR_SHARD_ROWS_MAX + 1);
    if (rc == DR_OK) {
        rc = take_all(s, &sql, x, err);
    }
    dr_str_fini(&sql);
    return rc;
}

static enum dr_code read_log(struct sa_store *s, const struct dr_shard_id *id,
                             const struct sh_table *t, const struct sh_range *r, struct taker *x,
                             struct dr_err *err)
{
    struct dr_str sql;
    struct sh_thing log;
    enum dr_code rc = sh_look(s, id, SH_LOGGED, false, t->arena, &log, err);
    if (rc != DR_OK || !log.exists || !log.is_ours) {
        return rc;
    }
    dr_str_init(&sql);
    dr_str_add(&sql, "SELECT DISTINCT ");
    add_key_texts(&sql, t);
    dr_str_addf(&sql, "0 FROM %s", log.quoted);
    rc = sh_add_range(&sql, s, t, r, err);
    if (s->is_pg && (r->has_after || r->has_upto)) {
        dr_str_add(&sql, " OR drover_kind = 't'");
    }
    dr_str_addf(&sql, " LIMIT %d", LOG_ENTRIES_MAX);
    if (rc == DR_OK) {
        rc = take_all(s, &sql, x, err);
    }
    dr_str_fini(&sql);
    return rc;
}

static enum dr_code read_side(void *arg, uint32_t side, struct dr_shard_rows *out,
                              struct dr_err *err)
{
    struct taker *x = arg;
    x->rows = out;
    return side < x->node_count ? read_rows(x->node[side].s, x->node[side].t, x->range, x, err)
                                : read_log(x->node[0].s, x->id, x->node[0].t, x->range, x, err);
}

enum dr_code sh_is_logged(const struct sh_look_at *node, uint32_t count,
                          const struct dr_shard_id *id, const struct sh_range *range, bool *out,
                          struct dr_err *err)
{
    const struct sh_table *t = node[0].t;
    struct taker x = {
        .key_count = t->key_count, .node = node, .node_count = count, .id = id, .range = range};
    dr_str_init(&x.key);
    enum dr_code rc = dr_shard_rows_are_late(read_side, &x, count - 1, t->arena, out, err);
    dr_str_fini(&x.key);
    return rc;
}
