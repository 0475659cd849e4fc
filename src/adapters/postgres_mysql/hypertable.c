/* SPDX-License-Identifier: Apache-2.0 */
/* What TimescaleDB's hypertables need beyond a partitioned table. Runs on the store's thread.
 *
 * The server leaves out a chunk only if constants rule it out. A statement that names rows by a
 * list therefore also names the span of their times. Otherwise it would search and lock every
 * chunk, and fail on a compressed one. */
#include "adapters/postgres_mysql/sql_private.h"
#include "data/warning.h"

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

/* A compression policy also takes the chunks that earlier purges have emptied. The time is not
 * cached, because a rollback may bring older rows back. */
enum dr_code sql_store_skip_emptied_chunks(struct sql_store *s, struct sql_store_walk *w,
                                           struct dr_arena *a, struct dr_err *err)
{
    const struct sql_store_table *t = w->table;
    if (t->time == NULL || !t->described->hypertable.has_compressed_chunks) {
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
    if (hypertable->aggregates != NULL) {
        dr_warn(warnings, DR_WARN_AFFECTS_APPLICATION,
                "a refresh of the purged times also takes their rows out of the continuous "
                "aggregates (%s); to keep those, purge only what is older than the refresh window",
                hypertable->aggregates);
    }
    if (w->table->time != NULL && w->spec.drops_partitions) {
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
