/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the totals and figures that summaries have left (engine/queue/summaries.h), and takes the
 * names of erased people out of them. Any thread. */
#include <string.h>
#include <text/engine/queue/db/sql/totals.sql.h>

#include "base/json_build.h"
#include "base/units.h"
#include "engine/queue/db/queue_private.h"
#include "engine/queue/history.h"

/* as in sql/add_totals.sql */
constexpr int SHORT_SPAN_DAYS = 32;
constexpr int LONG_SPAN_DAYS = 1024;

/* ---- totals ---- */

static int64_t round_up(int64_t number, int64_t unit)
{
    return (number + unit - 1) / unit * unit;
}

static dr_wall_ms end_of(dr_wall_ms upto)
{
    return upto != 0 ? upto : INT64_MAX;
}

struct dr_days dr_days_within(dr_wall_ms from, dr_wall_ms upto)
{
    struct dr_days days = {round_up(from, DR_DAY_MS) / DR_DAY_MS, end_of(upto) / DR_DAY_MS};
    if (days.upto < days.from) {
        days.upto = days.from;
    }
    return days;
}

struct dr_days dr_days_in_spans(struct dr_days days, int64_t length)
{
    const struct dr_days spans = {round_up(days.from, length), days.upto / length * length};
    return spans.from < spans.upto ? spans : (struct dr_days){days.upto, days.upto};
}

struct totals_reading {
    const struct dr_totals_query *query;
    struct dr_id_set *unsummarized;
};

static void take_total(struct queue_statement *st, void *arg)
{
    const struct totals_reading *r = arg;
    if (dr_q_number(st, 0) != 0) {
        dr_q_take_into_set(st, r->unsummarized);
        return;
    }
    const struct dr_table_tally tally = {.items = dr_q_number(st, 1),
                                         .put_back = dr_q_number(st, 2),
                                         .operations = dr_q_number(st, 3),
                                         .estimated = dr_q_number(st, 4),
                                         .pruned = dr_q_number(st, 5),
                                         .last_at = dr_q_number(st, 6),
                                         .key = {.store_url = dr_q_text(st, 7),
                                                 .table = dr_q_text(st, 8),
                                                 .target = dr_q_text(st, 9),
                                                 .action = dr_q_text(st, 10),
                                                 .noun = dr_q_text(st, 11),
                                                 .policy = dr_q_text(st, 12),
                                                 .status = dr_q_text(st, 13)}};
    r->query->visit(r->query->arg, &tally);
}

enum dr_code dr_queue_totals(struct dr_queue *q, const struct dr_totals_query *query,
                             struct dr_id_set *unsummarized, struct dr_err *err)
{
    const struct dr_days days = dr_days_within(query->from, query->upto);
    const struct dr_days none = {days.upto, days.upto};
    const struct dr_days shorter =
        query->is_by_day ? none : dr_days_in_spans(days, SHORT_SPAN_DAYS);
    const struct dr_days longer = dr_days_in_spans(shorter, LONG_SPAN_DAYS);
    struct totals_reading r = {query, unsummarized};
    return dr_q_each(&q->r, take_total, &r, err, totals_sql, "iiiiiiiii", query->from,
                     end_of(query->upto), days.from, shorter.from, longer.from, longer.upto,
                     shorter.upto, days.upto, (int64_t)query->is_by_day);
}

enum dr_code dr_queue_totals_complete_from(struct dr_queue *q, dr_wall_ms *out, struct dr_err *err)
{
    /* Each data folder that has moved to shared state may have brought one. */
    static const char sql[] = "SELECT max(CAST(value AS BIGINT)) FROM policy_facts WHERE"
                              " name BETWEEN 'totals_complete_from ' AND 'totals_complete_from g'";
    return dr_q_int(&q->r, out, 0, err, sql, "");
}

enum dr_code dr_queue_was_pruned(struct dr_queue *q, const struct dr_origin *origin, bool *was_out,
                                 struct dr_err *err)
{
    constexpr int BLOCK = 32; /* as in sql/note_pruned.sql */
    int64_t bits = 0;
    if (strcmp(origin->installation, q->installation) == 0) {
        DR_TRY(dr_q_int(&q->r, &bits, 0, err, "SELECT bits FROM pruned_numbers WHERE block=?", "i",
                        origin->op_id / BLOCK));
    }
    *was_out = ((uint64_t)bits >> (origin->op_id % BLOCK) & 1) != 0;
    return DR_OK;
}

static void take_table(struct queue_statement *st, void *by_id)
{
    json_t *counts = json_pack("{s:I, s:I}", "items", (json_int_t)dr_q_number(st, 2), "put_back",
                               (json_int_t)dr_q_number(st, 3));
    if (dr_q_number(st, 4) != 0) {
        dr_json_put(&counts, "estimated", json_true());
    }
    (void)json_object_set_new(dr_q_member_of_row(by_id, st, json_object), dr_q_text(st, 1), counts);
}

enum dr_code dr_queue_stored_tables(struct dr_queue *q, const struct dr_id_list *ids, json_t **out,
                                    struct dr_err *err)
{
    static const char sql[] =
        "SELECT t.op_id, k.table_name, sum(t.items), sum(t.put_back), max(t.estimated)"
        " FROM op_tallies t"
        " JOIN tally_keys k ON k.tally_key=t.tally_key WHERE t.op_id IN {list_1}"
        " AND (SELECT ended_at=t.ended_at OR undo_round>0 FROM operations WHERE id=t.op_id) GROUP "
        "BY 1, 2 ORDER BY "
        "1, 2";
    DR_AUTO(free) char *list = dr_id_list_json(ids);
    *out = json_object();
    return dr_q_each(&q->r, take_table, *out, err, sql, "s", list);
}

/* ---- figures ---- */

void dr_figures_add(json_t *sums, const json_t *figures, int factor)
{
    DR_JSON_MEMBERS (name, value, figures) {
        const json_int_t sum = dr_json_get_integer(sums, name) + factor * json_integer_value(value);
        (void)json_object_set_new(sums, name, json_integer(sum));
    }
}

struct figures_reading {
    json_t *sums;
    struct dr_id_set *unsummarized;
};

static void take_figures(struct queue_statement *st, void *arg)
{
    const struct figures_reading *r = arg;
    DR_AUTO(json) json_t *figures = json_loads(dr_q_text(st, 1), 0, nullptr);
    if (dr_q_number(st, 0) == 0) {
        dr_figures_add(r->sums, figures, 1);
        return;
    }
    dr_figures_add(r->sums, figures, -1);
    dr_q_take_into_set(st, r->unsummarized);
}

enum dr_code dr_queue_figures(struct dr_queue *q, json_t *sums, struct dr_id_set *unsummarized,
                              struct dr_err *err)
{
    static const char sql[] = "SELECT op_id, figures FROM op_figures WHERE op_id=0 UNION ALL"
                              " SELECT id, (SELECT figures FROM op_figures WHERE op_id=o.id)"
                              " FROM operations o WHERE " QUEUE_UNSUMMARIZED;
    struct figures_reading r = {sums, unsummarized};
    return dr_q_each(&q->r, take_figures, &r, err, sql, "");
}

/* ---- erased people ---- */

/* A name can be a person's, such as the prefix of their objects in a bucket. */
#define KEYS_TO_REDACT                                                                             \
    " FROM tally_keys WHERE redacted_at<(SELECT max(closed_at) FROM erasures WHERE rolled_back=0)"

enum dr_code dr_queue_has_totals_to_redact(struct dr_queue *q, bool *has_out, struct dr_err *err)
{
    int64_t found = 0;
    DR_TRY(dr_q_int(&q->r, &found, 0, err, "SELECT 1" KEYS_TO_REDACT " LIMIT 1", ""));
    *has_out = found != 0;
    return DR_OK;
}

struct redact_work {
    const struct dr_name_cleaner *cleaner;
    json_t *changed; /* [[KEY, TABLE, TARGET]] */
};

static void take_names(struct queue_statement *st, void *arg)
{
    const struct redact_work *w = arg;
    DR_AUTO(str) struct dr_str table = {};
    DR_AUTO(str) struct dr_str target = {};
    w->cleaner->clean(w->cleaner->arg, dr_q_text(st, 1), &table);
    w->cleaner->clean(w->cleaner->arg, dr_q_text(st, 2), &target);
    if (strcmp(dr_str_text(&table), dr_q_text(st, 1)) != 0 ||
        strcmp(dr_str_text(&target), dr_q_text(st, 2)) != 0) {
        (void)json_array_append_new(w->changed,
                                    json_pack("[I, s, s]", (json_int_t)dr_q_number(st, 0),
                                              dr_str_text(&table), dr_str_text(&target)));
    }
}

static enum dr_code run_redact(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char find[] = "SELECT tally_key, table_name, target" KEYS_TO_REDACT;
    static const char rename[] =
        "UPDATE tally_keys SET table_name=?2, target=?3 WHERE tally_key=?1";
    static const char done[] = "UPDATE tally_keys SET redacted_at=?1 WHERE redacted_at<?1";
    DR_AUTO(json) json_t *changed = json_array();
    struct redact_work w = {job->arg, changed};
    DR_TRY(dr_q_each(&q->w, take_names, &w, err, find, ""));
    DR_JSON_EACH (row, changed) {
        DR_TRY(dr_q_run(
            &q->w, err, rename, "iss", (int64_t)json_integer_value(json_array_get(row, 0)),
            json_string_value(json_array_get(row, 1)), json_string_value(json_array_get(row, 2))));
    }
    return dr_q_run(&q->w, err, done, "i", w.cleaner->at);
}

enum dr_code dr_queue_redact_totals(struct dr_queue *q, const struct dr_name_cleaner *cleaner,
                                    struct dr_err *err)
{
    return dr_q_commit(q, run_redact, (void *)cleaner, err);
}
