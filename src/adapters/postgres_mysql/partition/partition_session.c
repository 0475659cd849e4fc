/* SPDX-License-Identifier: Apache-2.0 */
/* The functions of store/partition.h, and what both dialects share. On the store's thread. */
#include <inttypes.h>
#include <string.h>
#include <xxhash.h>

#include "adapters/postgres_mysql/partition/partition_private.h"
#include "sql/text/sqltext.h"
#include "store/restore.h"

constexpr int LOCKED_SEARCH_S = 2;

/* ---- statements ---- */

struct dr_sql_rows partition_ask(struct dr_partition *p, const char *sql, const char *a,
                                 const char *b)
{
    const char *const param[] = {a, b};
    for (size_t i = 0; i < 2 && param[i] != nullptr; i++) {
        dr_sql_bind_text(&p->x, param[i]);
    }
    return dr_sql_query(&p->x, "%s", sql);
}

uint64_t partition_number(const struct dr_sql_rows *rows, size_t column)
{
    uint64_t n = 0;
    return dr_parse_u64(dr_sql_cell(rows, 0, column), &n) ? n : 0;
}

bool partition_ignore_error(struct dr_partition *p, struct dr_err *why)
{
    /* DR_IO stands for every error that the driver has no code for. */
    if (dr_sql_ok(&p->x) || (dr_code_retry(p->x.rc) != DR_RETRY_NEVER && p->x.rc != DR_IO)) {
        return false;
    }
    if (why != nullptr && why->code == DR_OK) {
        *why = *p->x.err;
    }
    return dr_sql_ignore_error(&p->x, p->x.rc);
}

/* True for a row that must not be deleted, also if the expression is NULL. */
static void add_is_unselected(struct dr_partition *p)
{
    p->x.zone = p->spec.zone;
    dr_str_add(&p->x.text, "(");
    dr_sql_add_where(&p->x.text, p->spec.where);
    dr_str_addf(&p->x.text, " AND %s) IS NOT TRUE",
                p->restorable == nullptr ? "TRUE" : p->restorable);
}

bool partition_has_unselected(struct dr_partition *p, const char *from)
{
    dr_str_addf(&p->x.text, "SELECT 1 FROM %s AS %s WHERE ", from,
                dr_sql_name(&p->x, p->table->name));
    add_is_unselected(p);
    const bool is_found = dr_sql_number(&p->x, " LIMIT 1") != 0;
    p->x.zone = nullptr;
    return is_found;
}

void partition_check_locked_rows(struct dr_partition *p, const char *from)
{
    struct dr_sql_script *x = &p->x;
    const char *limit = x->is_pg            ? "LOCAL statement_timeout"
                        : x->info->is_mysql ? "max_execution_time"
                                            : "max_statement_time";
    const int units_per_s = x->is_pg || x->info->is_mysql ? 1000 : 1;
    if (dr_sql_run(x, "SET %s = %d", limit, LOCKED_SEARCH_S * units_per_s) != DR_OK) {
        return;
    }
    if (partition_has_unselected(p, from)) {
        dr_sql_fail(x, DR_REFUSED, "it got a row that is not selected");
    } else if (dr_sql_ignore_error(x, DR_BUSY)) {
        dr_sql_fail(x, DR_REFUSED, "checking its rows would make writers wait for over %d seconds",
                    LOCKED_SEARCH_S);
    }
    dr_sql_finally(x, dr_sql_format(x, "SET %s = 0", limit));
}

uint64_t partition_count(struct dr_partition *p, uint64_t *unexpected_rows_out)
{
    uint64_t rows = 0;
    const char *from;
    for (size_t i = 0; (from = p->dialect->source(p, i)) != nullptr; i++) {
        struct dr_sql_script *x = &p->x;
        dr_str_add(&x->text, "SELECT count(*)");
        if (unexpected_rows_out != nullptr) {
            dr_str_add(&x->text, ", count(CASE WHEN ");
            add_is_unselected(p);
            dr_str_add(&x->text, " THEN 1 END)");
        }
        const struct dr_sql_rows counted =
            dr_sql_query(x, " FROM %s AS %s", from, dr_sql_name(x, p->table->name));
        x->zone = nullptr;
        rows += partition_number(&counted, 0);
        if (unexpected_rows_out != nullptr) {
            *unexpected_rows_out += partition_number(&counted, 1);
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
                               .x = dr_sql_script(s->db, nullptr, err),
                               .collection = collection};
}

void partition_fini(struct dr_partition *p)
{
    dr_sql_table_destroy(p->table);
    json_decref(p->planned);
    dr_free(p->twin);
    dr_sql_script_fini(&p->x);
}

void partition_load_table(struct dr_partition *p)
{
    struct sql_store_walk w = {.table = p->walked};
    if (!dr_sql_ok(&p->x) || p->table != nullptr) {
        return;
    }
    p->x.rc = p->walked != nullptr
                  ? DR_OK
                  : sql_store_table_get(p->store, p->collection, &w.table, p->x.err);
    if (dr_sql_ok(&p->x)) {
        p->x.rc = sql_store_select_restorable(p->store, &w, p->x.err);
    }
    if (dr_sql_ok(&p->x)) {
        p->restorable =
            w.restorable == nullptr ? nullptr : dr_sql_format(&p->x, "%s", w.restorable);
        /* PostgreSQL's triggers are found by partition_obstacles.sql. */
        const unsigned facts = p->x.is_pg ? DR_SQL_ONLY_TO_READ : 0;
        p->x.rc = dr_sql_table_read(p->store->db, w.table->schema, w.table->name, facts, &p->table,
                                    p->x.err);
    }
}

/* ---- store/partition.h ---- */

static void begin_call(struct dr_partition *p, struct dr_err *err)
{
    p->x.rc = DR_OK;
    p->x.err = err;
}

static void close_partition(struct dr_partition *p)
{
    if (p != nullptr) {
        partition_fini(p);
        dr_free(p);
    }
}

static const char *name_partition(const struct dr_partition *p)
{
    return dr_json_get_string(p->planned, "name");
}

static enum dr_code read_plan(struct dr_partition *p, const struct dr_range *range,
                              const char *owner, struct dr_err *err)
{
    DR_TRY(
        dr_json_parse("partition", range->partition, strlen(range->partition), &p->planned, err));
    DR_TRY(dr_purge_spec_parse(range->spec, p->x.info->schema, p->x.dialect, p->x.arena, &p->spec,
                               err));
    p->definition = json_object_get(p->planned, "definition");
    p->is_emptied = range->keeps_partition;
    const char *id = dr_sql_format(&p->x, "%s %s", owner, dr_json_get_string(p->definition, "id"));
    p->staging = dr_sql_format(&p->x, "drover_detached_%016" PRIx64, XXH3_64bits(id, strlen(id)));
    return DR_OK;
}

static enum dr_code open_partition(void *impl, const struct dr_range *range, const char *owner,
                                   struct dr_partition **out, struct dr_err *err)
{
    struct sql_store *s = impl;
    struct dr_partition *p = dr_malloc(sizeof *p);
    partition_init(p, s, range->collection, err);
    const enum dr_code rc = read_plan(p, range, owner, err);
    *out = rc == DR_OK ? p : nullptr;
    close_partition(rc == DR_OK ? nullptr : p);
    return rc;
}

static enum dr_code find_partition(struct dr_partition *p, enum dr_partition_state *out,
                                   struct dr_err *err)
{
    begin_call(p, err);
    p->dialect->find(p);
    *out = p->state;
    return p->x.rc;
}

void partition_check_definition(struct dr_partition *p)
{
    const char *obstacle = nullptr;
    json_t *now = p->dialect->define(p, dr_json_get_string(p->definition, "id"), &obstacle);
    /* That member describes other tables, and plans of earlier versions lack it. */
    (void)json_object_del(now, "inherited");
    (void)json_object_set(now, "inherited", json_object_get(p->definition, "inherited"));
    if (dr_sql_ok(&p->x) && (obstacle != nullptr || !json_equal(now, p->definition))) {
        dr_sql_fail(&p->x, DR_REFUSED, "%s",
                    obstacle != nullptr ? obstacle : "its definition changed after planning");
    }
    json_decref(now);
}

static enum dr_code inspect_partition(struct dr_partition *p, uint64_t *rows_out,
                                      struct dr_err *err)
{
    const bool is_attached = p->state == DR_PARTITION_ATTACHED;
    const bool must_recheck =
        dr_json_get_flag(p->planned, "recheck") || (!is_attached && rows_out == nullptr);
    uint64_t unexpected_rows = 0;
    uint64_t rows = 0;
    begin_call(p, err);
    partition_load_table(p);
    if (dr_sql_ok(&p->x) && is_attached) {
        partition_check_definition(p);
    }
    if (dr_sql_ok(&p->x) && (must_recheck || rows_out != nullptr)) {
        rows = partition_count(p, must_recheck && p->spec.where != nullptr ? &unexpected_rows
                                                                           : nullptr);
    }
    if (dr_sql_ok(&p->x) && rows_out != nullptr) {
        *rows_out = rows - unexpected_rows;
    }
    if (!dr_sql_ok(&p->x) || unexpected_rows == 0) {
        return p->x.rc;
    }
    return is_attached
               ? dr_fail(err, DR_REFUSED, "%" PRIu64 " of its rows are not selected",
                         unexpected_rows)
               : dr_fail(err, DR_REFUSED,
                         "partition %s got %" PRIu64 " rows that are not selected just before it "
                         "was detached. All its rows are kept in the table %s; roll the operation "
                         "back, or without an archive copy them back yourself",
                         name_partition(p), unexpected_rows, p->dialect->source(p, 0));
}

static enum dr_code read_partition(struct dr_partition *p, const struct dr_budget *budget,
                                   const struct dr_cursor *from, struct dr_batch *batch,
                                   struct dr_err *err)
{
    begin_call(p, err);
    partition_read(p, budget, from, batch);
    return p->x.rc;
}

static enum dr_code compare_partition(struct dr_partition *p, const struct dr_cursor *cursor,
                                      uint64_t rows, bool *is_same_out, struct dr_err *err)
{
    begin_call(p, err);
    *is_same_out = partition_is_same(p, cursor, rows) && dr_sql_ok(&p->x);
    return p->x.rc;
}

static enum dr_code explain_wait(struct dr_partition *p, const char *action)
{
    if (p->x.rc == DR_BUSY) {
        dr_wrap(p->x.err, "partition %s cannot be %s while other sessions use %s",
                name_partition(p), action, p->collection);
    }
    return p->x.rc;
}

static enum dr_code detach_partition(struct dr_partition *p, struct dr_err *err)
{
    struct dr_err why = {};
    begin_call(p, err);
    p->dialect->detach(p);
    return partition_ignore_error(p, &why) ? dr_fail_as(err, DR_REFUSED, &why)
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
    struct dr_fit_location old = {.fit = fit};
    struct dr_sql_table *t = nullptr;
    enum dr_code rc = sql_store_split_name(p->collection, p->x.arena, &old.schema, &old.table, err);
    const char *name = rc == DR_OK ? dr_fit_table_name(&old) : nullptr;
    const char *schema = old.schema;
    if (name == nullptr) {
        return rc;
    }
    begin_call(p, err);
    p->x.rc = dr_sql_table_describe(p->store->db, schema, name, &t, err);
    if (p->x.rc == DR_NOT_FOUND &&
        sql_store_split_name(name, p->x.arena, &schema, &name, nullptr) == DR_OK) {
        p->x.rc = dr_sql_table_describe(p->store->db, schema, name, &t, err);
    }
    if (!partition_ignore_error(p, nullptr) && t != nullptr) {
        dr_sql_table_destroy(p->table);
        p->table = t;
        p->successor = t->quoted;
    }
    return p->x.rc;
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
