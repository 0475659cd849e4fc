/* SPDX-License-Identifier: Apache-2.0 */
/* What TimescaleDB's hypertables need beyond a partitioned table. Runs on the store's thread.
 *
 * The server leaves out a chunk only if constants rule it out. A statement that names rows by a
 * list therefore also names the span of their times. Otherwise it would search and lock every
 * chunk, and fail on a compressed one.
 *
 * A walk without a key can still follow the time. Identical rows have the same time, so a batch
 * that is a span of times has all of them or none. */
#include <inttypes.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "data/warning.h"
#include "sql/text/sqltext.h"

void sql_store_add_times(struct dr_sql_script *q, const struct sql_store_table *t,
                         const struct dr_sql_times *times, bool *is_first)
{
    if (times->is_bounded) {
        sql_store_add_and(q, is_first);
        dr_str_addf(&q->text, "%s BETWEEN %s AND %s", t->time->quoted, t->time->param,
                    t->time->param);
        dr_sql_bind(q, &times->first);
        dr_sql_bind(q, &times->last);
    }
}

bool sql_store_needs_time_index(const struct sql_store_walk *w, const struct sql_store_index *x)
{
    return x->is_backward && !w->is_listed && sql_store_ref(w, 0) != w->table->time;
}

const struct sql_store_index *sql_store_find_time_index(const struct sql_store_table *t)
{
    for (const struct sql_store_index *x = t->index; x < t->index + t->index_count; x++) {
        const bool is_ordered = !x->shown.is_partial || x->is_backward;
        if (is_ordered && &t->column[x->column[0]] == t->time) {
            return x;
        }
    }
    return nullptr;
}

/* Beside compressed chunks, rows are deleted by their positions, which the server refuses there. */
bool sql_store_follow_time(const struct sql_store *s, struct sql_store_walk *w,
                           const struct dr_range *r)
{
    constexpr int VERSION_WITH_TIES = 130000;
    const struct sql_store_table *t = w->table;
    if (t->time == nullptr || s->info->version < VERSION_WITH_TIES) {
        return false;
    }
    if (r->mask != nullptr || w->spec.is_slice || w->spec.where == nullptr) {
        return false;
    }
    const bool is_plain_time = t->time->class == SQL_STORE_TIME || t->time->class == SQL_STORE_INT;
    const bool has_plain_chunks =
        !t->described->hypertable.has_compressed_chunks && !t->described->has_foreign_partition;
    const struct sql_store_index *x = sql_store_find_time_index(t);
    if (x == nullptr || !is_plain_time || t->time->is_nullable || !has_plain_chunks ||
        !dr_sql_has_name(w->spec.where, t->time->name)) {
        return false;
    }
    w->index = x;
    w->ref[0] = x->column[0];
    w->ref_count = 1;
    return true;
}

struct window_reading {
    struct dr_arena *arena;
    struct sql_store_window *window;
};

static enum dr_code take_window(void *arg, const struct dr_value *value, uint32_t count,
                                struct dr_err *err)
{
    const struct window_reading *r = arg;
    r->window->rows = dr_sql_int(&value[0]);
    r->window->times.is_bounded = r->window->rows > 0;
    sql_store_copy_value(r->arena, &value[1], &r->window->times.first);
    sql_store_copy_value(r->arena, &value[2], &r->window->times.last);
    return DR_OK;
}

enum dr_code sql_store_find_window(struct sql_store *s, const struct sql_store_walk *w,
                                   const struct dr_cursor *from, uint64_t rows, struct dr_arena *a,
                                   struct sql_store_window *out, struct dr_err *err)
{
    const char *time = w->table->time->quoted;
    struct sql_store_position position;
    bool is_first = true;
    *out = (struct sql_store_window){};
    if (sql_store_position_read(w, from, &position, nullptr) != DR_OK) {
        position = (struct sql_store_position){};
    }
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(s, w, err);
    dr_str_addf(&q.text, "SELECT count(*), min(%s), max(%s) FROM (SELECT %s", time, time, time);
    sql_store_add_from(&q, w);
    (void)sql_store_add_behind(&q, w, &position, 0, &is_first);
    sql_store_add_selection(&q, w, &is_first);
    return dr_sql_each(&q, take_window, &(struct window_reading){a, out},
                       " ORDER BY %s FETCH FIRST %" PRIu64 " ROWS WITH TIES) drover_window", time,
                       rows);
}

/* A compression policy also takes the chunks that earlier purges have emptied. The time is not
 * cached, because a rollback may bring older rows back. */
enum dr_code sql_store_skip_emptied_chunks(struct sql_store *s, struct sql_store_walk *w,
                                           struct dr_arena *a, struct dr_err *err)
{
    const struct sql_store_table *t = w->table;
    if (t->time == nullptr || !t->described->hypertable.has_compressed_chunks) {
        return DR_OK;
    }
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(s->db, a, err);
    const char *first =
        dr_sql_string(&q, "SELECT quote_nullable((SELECT %s FROM %s ORDER BY 1 LIMIT 1))",
                      t->time->quoted, t->from);
    DR_TRY(q.rc);
    w->earliest = dr_sql_format(&q, "%s >= %s", t->time->quoted, first);
    return DR_OK;
}

enum dr_code sql_store_survey_hypertable(struct sql_store *s, const struct sql_store_walk *w,
                                         struct dr_warnings *warnings, struct dr_err *err)
{
    const struct dr_sql_hypertable *hypertable = &w->table->described->hypertable;
    if (hypertable->aggregates != nullptr) {
        dr_warn(warnings, DR_WARN_AFFECTS_APPLICATION,
                "a refresh of the purged times also takes their rows out of the continuous "
                "aggregates (%s); to keep those, purge only what is older than the refresh window",
                hypertable->aggregates);
    }
    if (w->table->time != nullptr && w->spec.drops_partitions) {
        dr_warn(warnings, DR_WARN_TABLES_LEFT,
                "the chunks of a hypertable are only emptied; remove them with drop_chunks()");
    }
    if (!hypertable->has_compressed_chunks) {
        return DR_OK;
    }
    /* Compressed rows have no position. The server objects unless it can rule all of them out. */
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(s, w, err);
    dr_str_addf(&q.text, "SELECT ctid::text FROM %s", w->table->from);
    sql_store_add_choice(&q, w, &(bool){true});
    (void)dr_sql_query(&q, " LIMIT 0");
    return q.rc;
}
