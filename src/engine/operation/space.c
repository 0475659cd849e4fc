/* SPDX-License-Identifier: Apache-2.0 */
/* Estimates the space that an operation frees inside its tables. Any thread. */
#include "engine/operation/space.h"

#include <string.h>

#include "base/url.h"
#include "data/warning.h"
#include "engine/plan/builder.h"
#include "engine/plan/reclaim.h"
#include "engine/queue/reclaimed.h"
#include "sql/db/sqldb.h"
#include "sql/reclaim/reclaim.h"
#include "store/relational.h"

constexpr size_t WORTH_SAYING_BYTES = 100 * 1000 * 1000;
constexpr size_t SIZE_TEXT_BYTES = 32;

static enum dr_code measure_table(struct dr_plan *p, const struct dr_plan_table *t,
                                  struct dr_store *store, uint64_t *free_bytes_out,
                                  struct dr_err *err)
{
    struct dr_table_size size = {
        .schema = t->schema, .table = t->table, .asks_analyze = p->request->analyze};
    DR_TRY(dr_store_measure(store, &size, err));
    if (size.asks_analyze && !size.may_analyze) {
        return size.remedy == nullptr
                   ? dr_fail(err, DR_INPUT, "%s: ‹analyze› needs one SQL database", p->target)
                   : dr_fail(err, DR_REFUSED,
                             "%s: this login may not analyze it; that takes its owner in "
                             "PostgreSQL, and INSERT in MariaDB and MySQL",
                             t->table);
    }
    if (dr_plan_reclaims(p) && size.remedy == nullptr) {
        return dr_fail(err, DR_INPUT, "%s: ‹reclaim› needs one SQL database", p->target);
    }
    /* Statistics can be missing or old, but the plan has counted at least the selected rows. */
    uint64_t rows = t->rows_total > 0 ? t->rows_total : size.rows;
    rows = size.is_sample ? size.rows : rows > t->rows ? rows : t->rows;
    if (size.bytes > 0 && t->rows > 0) {
        *free_bytes_out = (uint64_t)((double)size.bytes * (double)t->rows / (double)rows);
        p->free_bytes += *free_bytes_out;
        p->space_remedy = size.remedy;
    }
    return DR_OK;
}

/* The tool and the privilege are the same every night, so only they refuse. A full disk is the time
 * when the purge is needed most. */
static enum dr_code judge_reclaim(struct dr_plan *p, const char *name,
                                  const struct dr_reclaim_check *c, uint64_t needed_bytes,
                                  struct dr_err *err)
{
    char room[SIZE_TEXT_BYTES];
    if (c->tool != nullptr || (c->privilege != nullptr && !p->request->is_dry_run)) {
        return dr_fail(err, DR_REFUSED, "%s: --reclaim needs %s", name,
                       c->tool != nullptr ? c->tool : c->privilege);
    }
    if (c->privilege != nullptr) {
        dr_warn(p->warnings, DR_WARN_MISSING_PRIVILEGE, "--reclaim needs %s", c->privilege);
    }
    if (c->obstacle != nullptr) {
        dr_warn(p->warnings, DR_WARN_SKIPPED, "--reclaim skips %s: %s", name, c->obstacle);
    } else if (needed_bytes > c->room_bytes) {
        dr_warn(p->warnings, DR_WARN_SKIPPED, "--reclaim skips %s while its disk has only %s free",
                name, dr_human_bytes(c->room_bytes, room, sizeof room));
    }
    return DR_OK;
}

static enum dr_code check_reclaim(struct dr_plan *p, struct dr_sqldb *db,
                                  const uint64_t *free_bytes, struct dr_err *err)
{
    char needed[SIZE_TEXT_BYTES], room[SIZE_TEXT_BYTES];
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    const bool is_file = x.dialect == DR_SQL_SQLITE;
    struct dr_reclaim_check c = {};
    uint64_t most = 0;
    unsigned skipped = 0;
    const size_t count = is_file ? 1 : p->table_count;
    for (size_t i = 0; i < count; i++) {
        const struct dr_reclaim r = {.schema = p->table[i].schema, .table = p->table[i].table};
        const uint64_t gain = is_file ? p->free_bytes : free_bytes[i];
        DR_TRY(dr_reclaim_check(&x, &r, &c));
        const uint64_t bytes = c.copies * (c.bytes > gain ? c.bytes - gain : 0);
        DR_TRY(judge_reclaim(p, is_file ? "the file" : r.table, &c, bytes, err));
        most = bytes > most ? bytes : most;
        skipped += c.obstacle != nullptr || bytes > c.room_bytes;
    }
    dr_plan_add_scope(
        p, "reclaim", "%s; needs about %s of disk (free: %s)%s", c.method,
        dr_human_bytes(most, needed, sizeof needed),
        c.room_bytes == UINT64_MAX ? "unknown" : dr_human_bytes(c.room_bytes, room, sizeof room),
        skipped > 0 ? dr_plan_text(p, "; %u of %zu cannot be rebuilt", skipped, count) : "");
    return DR_OK;
}

enum dr_code dr_space_measure(struct dr_plan *p, struct dr_store *store, struct dr_err *err)
{
    struct dr_sqldb *db = nullptr;
    if (store == nullptr || p->table_count == 0) {
        return DR_OK;
    }
    uint64_t *free_bytes = dr_plan_alloc(p, dr_array_bytes(p->table_count, sizeof *free_bytes));
    for (size_t i = 0; i < p->table_count; i++) {
        DR_TRY(measure_table(p, &p->table[i], store, &free_bytes[i], err));
    }
    if (!dr_plan_reclaims(p)) {
        return DR_OK;
    }
    DR_TRY(dr_request_connect(p->request, &db, err));
    const enum dr_code rc = check_reclaim(p, db, free_bytes, err);
    dr_sqldb_close(db);
    return rc;
}

json_t *dr_space_json(const json_t *summary, const struct dr_op *op)
{
    const json_t *space = json_object_get(summary, "space");
    if (!json_is_object(space) || op->items_estimated == 0 || op->items_done <= op->items_undone ||
        op->status == DR_O_ROLLED_BACK) {
        return nullptr;
    }
    const double share = (double)(op->items_done - op->items_undone) / (double)op->items_estimated;
    const double planned = (double)dr_json_get_integer(space, "free_bytes");
    return json_pack("{s:I, s:O}", "free_bytes", (json_int_t)(planned * share), "remedy",
                     json_object_get(space, "remedy"));
}

static void print_reclaimed(const json_t *results, bool is_file, const char *label,
                            struct dr_str *out)
{
    char before[SIZE_TEXT_BYTES], after[SIZE_TEXT_BYTES];
    DR_AUTO(str) struct dr_str skipped = {};
    DR_JSON_EACH (one, results) {
        const char *name = is_file ? "the file" : dr_json_get_string(one, "table");
        (void)dr_human_bytes(dr_json_get_count(one, "before_bytes"), before, sizeof before);
        (void)dr_human_bytes(dr_json_get_count(one, "after_bytes"), after, sizeof after);
        if (strcmp(dr_json_get_string(one, "outcome"), "rebuilt") == 0) {
            dr_str_addf(out, "%srebuilt %s: %s before, %s after\n", label, name, before, after);
        } else if (strcmp(dr_json_get_string(one, "outcome"), "skipped") == 0) {
            dr_str_addf(&skipped, "%s%s (%s)", skipped.len > 0 ? ", " : "", name, before);
        }
    }
    if (skipped.len > 0) {
        dr_str_addf(out, "%snot rebuilt, with little to gain: %s\n", label, skipped.data);
    }
}

void dr_space_print(struct dr_queue *q, const json_t *summary, const struct dr_op *op,
                    const char *label, struct dr_str *out)
{
    char bytes[SIZE_TEXT_BYTES];
    DR_AUTO(json) json_t *results = dr_queue_reclaimed(q, op->id);
    DR_AUTO(json) json_t *space = dr_space_json(summary, op);
    const uint64_t free_bytes = dr_json_get_count(space, "free_bytes");
    print_reclaimed(results, dr_url_is_file(op->store_url), label, out);
    if (json_array_size(results) > 0 || op->status != DR_O_DONE ||
        free_bytes < WORTH_SAYING_BYTES) {
        return;
    }
    if (dr_reclaim_is_worthwhile(free_bytes, free_bytes / op->items_done *
                                                 dr_json_get_count(summary, "total"))) {
        dr_str_addf(out,
                    "%sabout %s is free inside the tables; a purge with --reclaim shrinks them\n",
                    label, dr_human_bytes(free_bytes, bytes, sizeof bytes));
    }
}
