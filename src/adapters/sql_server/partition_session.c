/* SPDX-License-Identifier: Apache-2.0 */
/* Statements whose first failure sticks, and the functions of store/partition.h. Runs on
 * the store's thread. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "adapters/sql_server/partition_private.h"
#include "base/array.h"
#include "sql/text/sqltext.h"
#include "store/restore.h"

enum { BLOCK_BYTES = 16 * 1024 };

/* ---- texts ---- */

const char *partition_text(struct dr_partition *p, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    const char *text = dr_arena_vprintf(p->arena, fmt, args);
    va_end(args);
    return text;
}

const char *partition_take(struct dr_partition *p, struct dr_str *text)
{
    const char *kept = dr_arena_strdup(p->arena, dr_str_text(text));
    dr_str_fini(text);
    return kept;
}

const char *partition_quote(struct dr_partition *p, const char *name)
{
    return sql_store_quote(p->arena, name);
}

/* ---- statements ---- */

void partition_run(struct dr_partition *p, const char *fmt, ...)
{
    struct dr_str sql = {0};
    va_list args;
    va_start(args, fmt);
    const char *at = dr_arena_vprintf(p->arena, fmt, args);
    va_end(args);
    for (; *at != '\0'; at += dr_sql_token_bytes(at)) { /* a definition may use the operator ? */
        dr_str_addn(&sql, at, dr_sql_token_bytes(at));
        dr_str_add(&sql, *at == '?' && p->store->is_pg ? "?" : "");
    }
    const char *text = partition_take(p, &sql);
    if (p->rc == DR_OK) {
        p->rc = dr_sqldb_exec(p->store->db, text, NULL, 0, NULL, p->err);
    }
}

struct gathering {
    struct dr_arena *arena;
    const char **cell;
    size_t count, room, columns;
};

static enum dr_code take_row(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    struct gathering *g = arg;
    g->columns = count;
    for (uint32_t i = 0; i < count; i++) {
        const char *text = v[i].type == DR_V_NULL ? "" : sql_store_copy(g->arena, &v[i]);
        if (text == NULL) {
            return dr_fail_nomem(err);
        }
        DR_ARRAY_GROW(g->cell, g->count, g->room);
        g->cell[g->count++] = text;
    }
    return DR_OK;
}

static struct partition_rows gather(struct dr_partition *p, struct sql_store_query *q)
{
    struct gathering g = {.arena = p->arena};
    struct partition_rows rows = {0};
    if (p->rc == DR_OK) {
        p->rc = sql_store_query_rows(p->store, q, take_row, &g, p->err);
    }
    if (p->rc == DR_OK && g.count > 0) {
        rows.cell = dr_arena_memdup(p->arena, g.cell, g.count * sizeof *g.cell);
        rows.count = g.count / g.columns;
        rows.columns = g.columns;
    }
    dr_free(g.cell);
    sql_store_query_fini(q);
    return rows;
}

struct partition_rows partition_ask(struct dr_partition *p, const char *sql, const char *a,
                                    const char *b)
{
    const char *const param[] = {a, b};
    struct sql_store_query q;
    sql_store_query_init(&q, p->store);
    dr_str_add(&q.text, sql);
    for (size_t i = 0; i < 2 && param[i] != NULL; i++) {
        const struct dr_value value = sql_store_text(param[i]);
        sql_store_bind(&q, &value);
    }
    return gather(p, &q);
}

const char *partition_cell(const struct partition_rows *rows, size_t row, size_t column)
{
    return row < rows->count && column < rows->columns ? rows->cell[row * rows->columns + column]
                                                       : "";
}

uint64_t partition_number(const struct partition_rows *rows, size_t column)
{
    uint64_t n = 0;
    return dr_parse_u64(partition_cell(rows, 0, column), &n) ? n : 0;
}

bool partition_forgive(struct dr_partition *p, struct dr_err *why)
{
    /* DR_IO stands for every error that the driver has no code for. */
    if (p->rc == DR_OK || (dr_code_retry(p->rc) != DR_RETRY_NEVER && p->rc != DR_IO)) {
        return false;
    }
    if (why != NULL && why->code == DR_OK) {
        *why = *p->err;
    }
    dr_err_clear(p->err);
    p->rc = DR_OK;
    return true;
}

uint64_t partition_count(struct dr_partition *p, uint64_t *strangers_out)
{
    uint64_t rows = 0;
    const char *from;
    for (size_t i = 0; (from = p->dialect->source(p, i)) != NULL; i++) {
        struct sql_store_query q;
        sql_store_query_init(&q, p->store);
        dr_str_add(&q.text, "SELECT count(*)");
        if (strangers_out != NULL) {
            q.zone = p->spec.zone;
            dr_str_add(&q.text, ", count(CASE WHEN ");
            dr_sql_add_where(&q.text, p->spec.where);
            dr_str_addf(&q.text, " AND %s THEN NULL ELSE 1 END)",
                        p->restorable == NULL ? "TRUE" : p->restorable);
        }
        dr_str_addf(&q.text, " FROM %s AS %s", from, partition_quote(p, p->table->name));
        const struct partition_rows counted = gather(p, &q);
        rows += partition_number(&counted, 0);
        if (strangers_out != NULL) {
            *strangers_out += partition_number(&counted, 1);
        }
    }
    return rows;
}

/* ---- the table ---- */

void partition_init(struct dr_partition *p, struct sql_store *s, const char *collection,
                    struct dr_err *err)
{
    *p = (struct dr_partition){.store = s,
                               .dialect = s->is_pg ? &partition_postgres : &partition_mariadb,
                               .arena = dr_arena_create(BLOCK_BYTES),
                               .err = err,
                               .collection = collection};
}

void partition_fini(struct dr_partition *p)
{
    dr_sql_table_destroy(p->table);
    json_decref(p->planned);
    dr_free(p->twin);
    dr_arena_destroy(p->arena);
}

void partition_load_table(struct dr_partition *p)
{
    struct sql_store_walk w = {.table = p->walked};
    if (p->rc != DR_OK || p->table != NULL) {
        return;
    }
    p->rc =
        p->walked != NULL ? DR_OK : sql_store_table_get(p->store, p->collection, &w.table, p->err);
    if (p->rc == DR_OK) {
        p->rc = sql_store_select_restorable(p->store, &w, p->err);
    }
    if (p->rc == DR_OK) {
        p->restorable = w.restorable == NULL ? NULL : partition_text(p, "%s", w.restorable);
        p->rc =
            dr_sql_table_describe(p->store->db, w.table->schema, w.table->name, &p->table, p->err);
    }
}

/* ---- store/partition.h ---- */

static void begin_call(struct dr_partition *p, struct dr_err *err)
{
    p->rc = DR_OK;
    p->err = err;
}

static void close_partition(struct dr_partition *p)
{
    if (p != NULL) {
        partition_fini(p);
        dr_free(p);
    }
}

static const char *name_partition(const struct dr_partition *p)
{
    return dr_json_get_string(p->planned, "name");
}

static enum dr_code open_partition(void *impl, const struct dr_range *range, const char *owner,
                                   struct dr_partition **out, struct dr_err *err)
{
    struct sql_store *s = impl;
    struct dr_partition *p = dr_malloc(sizeof *p);
    partition_init(p, s, range->collection, err);
    if (p->rc == DR_OK) {
        p->rc = dr_json_parse("partition", range->partition, strlen(range->partition), &p->planned,
                              err);
    }
    if (p->rc == DR_OK) {
        p->rc = dr_purge_spec_parse(range->spec, s->info->schema, s->info->dialect, p->arena,
                                    &p->spec, err);
    }
    if (p->rc == DR_OK) {
        p->definition = json_object_get(p->planned, "definition");
        const char *id = partition_text(p, "%s %s", owner, dr_json_get_string(p->definition, "id"));
        p->hold = partition_text(p, "drover_detached_%016" PRIx64, XXH3_64bits(id, strlen(id)));
    }
    const enum dr_code rc = p->rc;
    *out = rc == DR_OK ? p : NULL;
    close_partition(rc == DR_OK ? NULL : p);
    return rc;
}

static enum dr_code find_partition(struct dr_partition *p, enum dr_partition_state *out,
                                   struct dr_err *err)
{
    begin_call(p, err);
    p->dialect->find(p);
    *out = p->state;
    return p->rc;
}

static void check_definition(struct dr_partition *p)
{
    const char *obstacle = NULL;
    json_t *now = p->dialect->define(p, dr_json_get_string(p->definition, "id"), &obstacle);
    /* That member describes other tables, and plans of earlier versions lack it. */
    (void)json_object_del(now, "inherited");
    (void)json_object_set(now, "inherited", json_object_get(p->definition, "inherited"));
    if (p->rc == DR_OK && (obstacle != NULL || !json_equal(now, p->definition))) {
        p->rc = dr_fail(p->err, DR_REFUSED, "%s",
                        obstacle != NULL ? obstacle : "its definition changed after planning");
    }
    json_decref(now);
}

static enum dr_code inspect_partition(struct dr_partition *p, uint64_t *rows_out,
                                      struct dr_err *err)
{
    const bool is_attached = p->state == DR_PARTITION_ATTACHED;
    const bool must_recheck =
        dr_json_get_flag(p->planned, "recheck") || (!is_attached && rows_out == NULL);
    uint64_t strangers = 0;
    uint64_t rows = 0;
    begin_call(p, err);
    partition_load_table(p);
    if (p->rc == DR_OK && is_attached) {
        check_definition(p);
    }
    if (p->rc == DR_OK && (must_recheck || rows_out != NULL)) {
        rows = partition_count(p, must_recheck && p->spec.where != NULL ? &strangers : NULL);
    }
    if (rows_out != NULL) {
        *rows_out = rows;
    }
    if (p->rc != DR_OK || strangers == 0) {
        return p->rc;
    }
    return is_attached
               ? dr_fail(err, DR_REFUSED, "%" PRIu64 " of its rows are not selected", strangers)
               : dr_fail(err, DR_REFUSED,
                         "partition %s got %" PRIu64 " rows that are not selected just before it "
                         "was detached. All its rows are kept in the table %s; roll the operation "
                         "back, or without an archive copy them back yourself",
                         name_partition(p), strangers, p->dialect->source(p, 0));
}

static enum dr_code read_partition(struct dr_partition *p, const struct dr_budget *budget,
                                   const struct dr_cursor *from, struct dr_batch *batch,
                                   struct dr_err *err)
{
    begin_call(p, err);
    partition_read(p, budget, from, batch);
    return p->rc;
}

static enum dr_code compare_partition(struct dr_partition *p, const struct dr_cursor *cursor,
                                      uint64_t rows, bool *is_same_out, struct dr_err *err)
{
    begin_call(p, err);
    *is_same_out = partition_is_same(p, cursor, rows) && p->rc == DR_OK;
    return p->rc;
}

static enum dr_code explain_wait(struct dr_partition *p, const char *action)
{
    if (p->rc == DR_BUSY) {
        dr_wrap(p->err, "partition %s cannot be %s while other sessions use %s", name_partition(p),
                action, p->collection);
    }
    return p->rc;
}

static enum dr_code detach_partition(struct dr_partition *p, struct dr_err *err)
{
    struct dr_err why = {0};
    begin_call(p, err);
    p->dialect->detach(p);
    return partition_forgive(p, &why) ? dr_fail(err, DR_REFUSED, "%s", why.msg)
                                      : explain_wait(p, "detached");
}

static enum dr_code drop_partition(struct dr_partition *p, struct dr_err *err)
{
    begin_call(p, err);
    p->dialect->drop(p);
    return explain_wait(p, "dropped");
}

static enum dr_code follow_table(struct dr_partition *p, const json_t *fit, struct dr_err *err)
{
    struct dr_fit_place old = {.fit = fit};
    struct dr_sql_table *t = NULL;
    enum dr_code rc = sql_store_split_name(p->collection, p->arena, &old.schema, &old.table, err);
    const char *name = rc == DR_OK ? dr_fit_table_name(&old) : NULL;
    const char *schema = old.schema;
    if (name == NULL) {
        return rc;
    }
    begin_call(p, err);
    p->rc = dr_sql_table_describe(p->store->db, schema, name, &t, err);
    if (p->rc == DR_NOT_FOUND &&
        sql_store_split_name(name, p->arena, &schema, &name, NULL) == DR_OK) {
        p->rc = dr_sql_table_describe(p->store->db, schema, name, &t, err);
    }
    if (!partition_forgive(p, NULL) && t != NULL) {
        dr_sql_table_destroy(p->table);
        p->table = t;
        p->successor = t->quoted;
    }
    return p->rc;
}

static enum dr_code remake_partition(struct dr_partition *p, struct dr_err *difference,
                                     struct dr_err *err)
{
    begin_call(p, err);
    p->dialect->remake(p, difference);
    return explain_wait(p, "made again");
}

const struct dr_partition_ops sql_store_partition_ops = {
    .open = open_partition,
    .close = close_partition,
    .name = name_partition,
    .find = find_partition,
    .inspect = inspect_partition,
    .read = read_partition,
    .compare = compare_partition,
    .detach = detach_partition,
    .drop = drop_partition,
    .follow = follow_table,
    .remake = remake_partition,
};
