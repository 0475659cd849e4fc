/* SPDX-License-Identifier: Apache-2.0 */
/* Reads about many operations in one statement. Any thread. */
#include "engine/queue/history.h"

#include <stdio.h>

#include "base/json_build.h"
#include "base/str.h"
#include "data/literals.h"
#include "engine/queue/db/queue_private.h"

/* Runs a statement about the list ?1, whose rows `take` puts into a new object. */
static enum dr_code read_by_id(struct dr_queue *q, const char *sql, const struct dr_id_list *ids,
                               void (*take)(struct queue_statement *st, void *by_id), json_t **out,
                               struct dr_err *err)
{
    DR_AUTO(free) char *list = dr_id_list_json(ids);
    *out = json_object();
    return dr_q_each(&q->r, take, *out, err, sql, "s", list);
}

static void take_details(struct queue_statement *st, void *by_id)
{
    json_t *details =
        json_pack("{s:I, s:I, s:b, s:o*}", "late", (json_int_t)dr_q_number(st, 1), "held",
                  (json_int_t)dr_q_number(st, 2), "empties", dr_q_number(st, 4) != 0, "job",
                  json_loads(dr_q_text(st, 3), 0, nullptr));
    dr_literals_note(DR_LITERALS_OF_JOBS, dr_q_text(st, 3));
    (void)json_object_update_new(dr_q_member_of_row(by_id, st, json_object), details);
}

enum dr_code dr_queue_details(struct dr_queue *q, const struct dr_id_list *ids, json_t **out,
                              struct dr_err *err)
{
    static const char sql[] =
        "SELECT op_id, (SELECT sum(items) FROM audit WHERE id IN (SELECT max(id) FROM audit"
        " WHERE op_id=t.op_id AND event='late_items' GROUP BY step_id)),"
        " (SELECT sum(items) FROM audit WHERE id IN (SELECT max(id) FROM audit"
        " WHERE op_id=t.op_id AND event='held_items' GROUP BY step_id)),"
        " request_json, CASE WHEN summary_json LIKE '%\"emptied\":%' THEN 1 ELSE 0 END"
        " FROM texts t WHERE op_id IN {list_1}";
    return read_by_id(q, sql, ids, take_details, out, err);
}

json_t *dr_queue_member(const json_t *by_id, int64_t op_id)
{
    char id[24];
    (void)snprintf(id, sizeof id, "%lld", (long long)op_id);
    return json_object_get(by_id, id);
}

json_t *dr_q_member_of_row(json_t *by_id, struct queue_statement *st, json_t *(*make)(void))
{
    char id[24];
    (void)snprintf(id, sizeof id, "%lld", (long long)dr_q_number(st, 0));
    if (json_object_get(by_id, id) == nullptr) {
        (void)json_object_set_new(by_id, id, make());
    }
    return json_object_get(by_id, id);
}

static void take_facts(struct queue_statement *st, void *by_id)
{
    json_t *facts = json_pack("{s:s, s:s, s:I}", "policy", dr_q_text(st, 1), "job_hash",
                              dr_q_text(st, 2), "archive_bytes", (json_int_t)dr_q_number(st, 3));
    (void)json_object_update_new(dr_q_member_of_row(by_id, st, json_object), facts);
}

enum dr_code dr_queue_summary_facts(struct dr_queue *q, const struct dr_id_list *ids, json_t **out,
                                    struct dr_err *err)
{
    static const char sql[] =
        "SELECT o.id, (SELECT r.policy FROM policy_runs r WHERE"
        " r.op_id=coalesce(nullif(o.parent_id, 0), o.id) LIMIT 1),"
        " (SELECT CASE WHEN json_valid(summary_json) THEN json_extract(summary_json,"
        " '$." DR_ASKED_KEY "') END FROM texts WHERE op_id=o.id),"
        " (SELECT sum(s.archive_bytes) FROM steps s WHERE " QUEUE_STEPS_OF_O ")"
        " FROM operations o WHERE o.id IN {list_1}";
    return read_by_id(q, sql, ids, take_facts, out, err);
}

static void take_table(struct queue_statement *st, void *by_id)
{
    (void)json_object_set_new(dr_q_member_of_row(by_id, st, json_object), dr_q_text(st, 1),
                              json_pack("{s:I, s:I}", "items", (json_int_t)dr_q_number(st, 2),
                                        "put_back", (json_int_t)dr_q_number(st, 3)));
}

enum dr_code dr_queue_erased_by_table(struct dr_queue *q, const struct dr_id_list *ids,
                                      json_t **out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT o.id, coalesce(CASE WHEN json_valid(s.query) THEN"
        " json_extract(s.query, '$.range.collection') END, o.target), sum(" QUEUE_DONE_OF_S "),"
        " sum(s.undone) FROM operations o JOIN {steps_of_o}"
        " WHERE o.id IN {list_1} AND s.kind={kind_erase} AND " QUEUE_DONE_OF_S ">0 GROUP BY 1, 2";
    return read_by_id(q, sql, ids, take_table, out, err);
}

static void take_restore(struct queue_statement *st, void *by_id)
{
    (void)json_array_append_new(dr_q_member_of_row(by_id, st, json_array),
                                json_integer(dr_q_number(st, 1)));
}

enum dr_code dr_queue_restores(struct dr_queue *q, const struct dr_id_list *ids, json_t **out,
                               struct dr_err *err)
{
#define RESTORES "SELECT source_op, id FROM operations WHERE source_op>0 AND started_at>0"
    static const char all[] = RESTORES " ORDER BY source_op, id";
    static const char listed[] = RESTORES " AND source_op IN {list_1} ORDER BY source_op, id";
#undef RESTORES
    if (ids != nullptr) {
        return read_by_id(q, listed, ids, take_restore, out, err);
    }
    *out = json_object();
    return dr_q_each(&q->r, take_restore, *out, err, all, "");
}

enum dr_code dr_queue_first_expiry(struct dr_queue *q, dr_wall_ms *out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT archive_until FROM operations o WHERE " QUEUE_KEPT " AND archive_until>0 AND"
        " (SELECT max(s.archive_bytes) FROM steps s WHERE " QUEUE_STEPS_OF_O ")>0"
        " ORDER BY archive_until LIMIT 1";
    return dr_q_int(&q->r, out, 0, err, sql, "");
}

static void take_uid(struct queue_statement *st, void *uids)
{
    (void)dr_set_add_text(uids, dr_q_text(st, 0));
}

enum dr_code dr_queue_uids_with_files(struct dr_queue *q, struct dr_set *uids, struct dr_err *err)
{
    static const char sql[] = "SELECT uid FROM operations WHERE " QUEUE_KEPT
                              " UNION ALL SELECT uid FROM operations WHERE " QUEUE_LEFT_IN_BUCKET;
    return dr_q_each(&q->r, take_uid, uids, err, sql, "");
}

static void take_archive(struct queue_statement *st, void *visitor)
{
    const struct dr_kept_visitor *v = visitor;
    struct dr_op op = {.id = dr_q_number(st, 0)};
    dr_copy_text(op.uid, sizeof op.uid, dr_q_text(st, 1));
    dr_q_fill_origin(st, 3, &op.origin);
    v->archive(v->arg, &op, dr_q_number(st, 2) != 0);
}

static void take_segment(struct queue_statement *st, void *visitor)
{
    const struct dr_kept_visitor *v = visitor;
    const struct dr_kept_segment segment = {.op_id = dr_q_number(st, 0),
                                            .step_id = dr_q_number(st, 1),
                                            .bytes = (uint64_t)dr_q_number(st, 2),
                                            .frames = (uint64_t)dr_q_number(st, 3),
                                            .items = (uint64_t)dr_q_number(st, 4)};
    v->segment(v->arg, &segment);
}

enum dr_code dr_queue_kept_in_buckets(struct dr_queue *q, const struct dr_id_list *ids,
                                      const struct dr_kept_visitor *v, struct dr_err *err)
{
#define IS_IN_BUCKET                                                                               \
    "o.id IN {list_1} AND archive_url<>'' AND archive_days+0>0 AND archive_expired=0"
    static const char archives[] =
        "SELECT id, uid, CAST(manifest_ended_at=ended_at AS INTEGER), " QUEUE_ORIGIN
        " FROM operations o WHERE " IS_IN_BUCKET " AND started_at>0 ORDER BY id";
    static const char segments[] =
        "SELECT s.op_id, s.id, s.archive_bytes, s.archive_frames, s.done FROM operations o"
        " JOIN {steps_of_o} WHERE " IS_IN_BUCKET " AND s.archive_bytes>0 ORDER BY s.id+0";
#undef IS_IN_BUCKET
    DR_AUTO(free) char *list = dr_id_list_json(ids);
    DR_TRY(dr_q_each(&q->r, take_archive, (void *)v, err, archives, "s", list));
    return dr_q_each(&q->r, take_segment, (void *)v, err, segments, "s", list);
}
