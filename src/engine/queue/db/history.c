/* SPDX-License-Identifier: Apache-2.0 */
/* Reads about many operations in one statement. Any thread. */
#include "engine/queue/history.h"

#include <stdio.h>

#include "base/json_build.h"
#include "base/str.h"
#include "engine/queue/db/queue_private.h"

enum { SEGMENTS_PER_PAGE = 10000 };

static void take_details(struct queue_statement *st, void *all)
{
    char id[24];
    (void)snprintf(id, sizeof id, "%lld", (long long)dr_q_number(st, 0));
    dr_json_put(all, id,
                json_pack("{s:I, s:I, s:b, s:o*}", "late", (json_int_t)dr_q_number(st, 1), "held",
                          (json_int_t)dr_q_number(st, 2), "empties", dr_q_number(st, 4) != 0, "job",
                          json_loads(dr_q_text(st, 3), 0, NULL)));
}

enum dr_code dr_queue_details(struct dr_queue *q, int64_t op_id, uint32_t max, json_t **out,
                              struct dr_err *err)
{
    static const char sql[] =
        "SELECT op_id, (SELECT sum(items) FROM audit WHERE id IN (SELECT max(id) FROM audit"
        " WHERE op_id=t.op_id AND event='late_items' GROUP BY step_id)),"
        " (SELECT sum(items) FROM audit WHERE id IN (SELECT max(id) FROM audit"
        " WHERE op_id=t.op_id AND event='held_items' GROUP BY step_id)),"
        " request_json, CASE WHEN summary_json LIKE '%\"emptied\":%' THEN 1 ELSE 0 END"
        " FROM texts t WHERE op_id<=? ORDER BY op_id DESC LIMIT ?";
    *out = json_object();
    return dr_q_each(&q->r, take_details, out, err, sql, "ii", op_id, (int64_t)max);
}

json_t *dr_queue_member(const json_t *by_id, int64_t op_id)
{
    char id[24];
    (void)snprintf(id, sizeof id, "%lld", (long long)op_id);
    return json_object_get(by_id, id);
}

/* The member for the id in the first column; `make` creates a missing one. */
static json_t *member_of_row(json_t *by_id, struct queue_statement *st, json_t *(*make)(void))
{
    char id[24];
    (void)snprintf(id, sizeof id, "%lld", (long long)dr_q_number(st, 0));
    if (json_object_get(by_id, id) == NULL) {
        (void)json_object_set_new(by_id, id, make());
    }
    return json_object_get(by_id, id);
}

static void take_table(struct queue_statement *st, void *by_id)
{
    (void)json_object_set_new(member_of_row(by_id, st, json_object), dr_q_text(st, 1),
                              json_pack("{s:I, s:I}", "items", (json_int_t)dr_q_number(st, 2),
                                        "put_back", (json_int_t)dr_q_number(st, 3)));
}

enum dr_code dr_queue_erased_by_table(struct dr_queue *q, int64_t op_id, dr_wall_ms from,
                                      json_t **out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT o.id, coalesce(CASE WHEN json_valid(s.query) THEN"
        " json_extract(s.query, '$.range.collection') END, o.target), sum(" QUEUE_DONE_OF_S "),"
        " sum(s.undone) FROM operations o JOIN steps s ON s.id>=o.first_step AND "
        "s.id<o.first_step+o.steps"
        " WHERE o.id BETWEEN ?1 AND ?2 AND (o.ended_at=0 OR o.ended_at>=?3)"
        " AND s.kind={kind_erase} AND " QUEUE_DONE_OF_S ">0 GROUP BY 1, 2";
    *out = json_object();
    return dr_q_each(&q->r, take_table, *out, err, sql, "iii", op_id,
                     op_id != 0 ? op_id : INT64_MAX, from);
}

static void take_restore(struct queue_statement *st, void *by_id)
{
    (void)json_array_append_new(member_of_row(by_id, st, json_array),
                                json_integer(dr_q_number(st, 1)));
}

enum dr_code dr_queue_restores(struct dr_queue *q, json_t **out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT source_op, id FROM operations WHERE source_op>0 AND started_at>0 ORDER BY id";
    *out = json_object();
    return dr_q_each(&q->r, take_restore, *out, err, sql, "");
}

static void take_sizes(struct queue_statement *st, void *out)
{
    *(json_t **)out =
        json_pack("{s:I, s:I, s:o}", "count", (json_int_t)dr_q_number(st, 0), "bytes",
                  (json_int_t)dr_q_number(st, 1), "first_expiry", dr_json_time(dr_q_number(st, 2)));
}

enum dr_code dr_queue_archive_sizes(struct dr_queue *q, json_t **out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT count(DISTINCT o.id), sum(s.archive_bytes), min(nullif(o.archive_until, 0))"
        " FROM operations o JOIN steps s ON s.id>=o.first_step AND s.id<o.first_step+o.steps"
        " WHERE o.archive_days>0 AND o.archive_expired=0 AND s.archive_bytes>0";
    *out = NULL;
    return dr_q_each(&q->r, take_sizes, (void *)out, err, sql, "");
}

struct walk {
    const struct dr_kept_visitor *visitor;
    int64_t after, rows;
};

static void take_archive(struct queue_statement *st, void *arg)
{
    struct walk *w = arg;
    struct dr_op op = {.id = dr_q_number(st, 0)};
    dr_copy_text(op.uid, sizeof op.uid, dr_q_text(st, 1));
    dr_q_fill_origin(st, 3, &op.origin);
    w->rows++;
    w->visitor->archive(w->visitor->arg, &op, dr_q_number(st, 2) != 0);
}

static void take_segment(struct queue_statement *st, void *arg)
{
    struct walk *w = arg;
    const struct dr_kept_segment segment = {.op_id = dr_q_number(st, 0),
                                            .step_id = dr_q_number(st, 1),
                                            .bytes = (uint64_t)dr_q_number(st, 2),
                                            .frames = (uint64_t)dr_q_number(st, 3),
                                            .items = (uint64_t)dr_q_number(st, 4)};
    w->after = segment.step_id;
    w->rows++;
    w->visitor->segment(w->visitor->arg, &segment);
}

enum dr_code dr_queue_kept_in_buckets(struct dr_queue *q, const struct dr_kept_visitor *v,
                                      struct dr_err *err)
{
    static const char archives[] =
        "SELECT id, " QUEUE_UID ", CAST(manifest_ended_at=ended_at AS INTEGER),"
        " origin_installation, origin_op, step_shift, archive_url FROM operations WHERE"
        " archive_url<>'' AND archive_days>0 AND archive_expired=0 AND started_at>0 ORDER BY id";
    static const char segments[] =
        "SELECT s.op_id, s.id, s.archive_bytes, s.archive_frames, s.done FROM steps s"
        " JOIN operations o ON o.id=s.op_id WHERE s.id>? AND s.archive_bytes>0 AND"
        " o.archive_url<>'' AND o.archive_expired=0 ORDER BY s.id LIMIT ?";
    struct walk w = {.visitor = v};
    DR_TRY(dr_q_each(&q->r, take_archive, &w, err, archives, ""));
    for (bool has_more = w.rows > 0; has_more;) {
        w.rows = 0;
        DR_TRY(dr_q_each(&q->r, take_segment, &w, err, segments, "ii", w.after,
                         (int64_t)SEGMENTS_PER_PAGE));
        has_more = w.rows == SEGMENTS_PER_PAGE;
    }
    return DR_OK;
}
