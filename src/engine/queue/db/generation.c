/* SPDX-License-Identifier: Apache-2.0 */
/* The generations of the state's marks, and what follows when a mark is ahead. Any thread. */
#include "engine/queue/generation.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/json_build.h"
#include "engine/queue/db/queue_private.h"

static void take_generation(struct queue_statement *st, void *arg)
{
    *(struct dr_generation *)arg = (struct dr_generation){.generation = dr_q_number(st, 0),
                                                          .last_operation = dr_q_number(st, 1),
                                                          .last_rollback = dr_q_number(st, 2),
                                                          .erasures = dr_q_number(st, 3)};
}

/* A bucket that is new to this installation may have got a copy of the mark of another bucket. */
static enum dr_code read_generation(struct queue_conn *c, const char *name,
                                    struct dr_generation *out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT coalesce((SELECT CAST(value AS bigint) FROM policy_facts WHERE name=?1),"
        " (SELECT max(CAST(value AS bigint)) FROM policy_facts WHERE name LIKE 'mark %' AND "
        "?1<>'mark')),"
        " (SELECT seq FROM counters WHERE name='operations'),"
        " (SELECT max(id) FROM rollbacks), (SELECT count(*) FROM erasures)";
    return dr_q_each(c, take_generation, out, err, sql, "s", name);
}

enum dr_code dr_queue_generation(struct dr_queue *q, const char *name, struct dr_generation *out,
                                 struct dr_err *err)
{
    return read_generation(&q->r, name, out, err);
}

bool dr_generation_shows_restore(const struct dr_generation *found, const struct dr_generation *own)
{
    return found->generation > own->generation ||
           (found->is_copy && found->generation == own->generation);
}

static enum dr_code raise_fact(struct dr_queue *q, const char *name, int64_t value,
                               struct dr_err *err)
{
    static const char sql[] =
        "INSERT INTO policy_facts(name, value) VALUES(?1, ?2) ON CONFLICT(name) DO UPDATE SET"
        " value=?2 WHERE CAST('0' || policy_facts.value AS bigint)<=?3";
    char text[DR_NAME_BYTES];
    value = value < 0 ? 0 : value;
    (void)snprintf(text, sizeof text, "%" PRId64, value);
    return dr_q_run(&q->w, err, sql, "ssi", name, text, value);
}

static enum dr_code pause_all(struct dr_queue *q, struct dr_err *err)
{
    static const char next[] = "SELECT min(id) FROM operations WHERE id>? AND ended_at=0 AND"
                               " parent_id=0 AND wish IN ({wish_run},{wish_rollback})";
    static const char reason[] = "the state was restored or copied, and may have lost a request to "
                                 "pause, stop or roll back this operation; ask again, or resume it";
    for (int64_t op_id = 0;;) {
        DR_TRY(dr_q_int(&q->w, &op_id, 0, err, next, "i", op_id));
        if (op_id == 0) {
            return DR_OK;
        }
        enum dr_code rc = dr_q_pause(q, op_id, reason, err);
        if (rc != DR_OK && rc != DR_REFUSED) { /* refused: it has nothing left to do */
            return rc;
        }
        dr_err_clear(err);
    }
}

static enum dr_code note_loss(struct dr_queue *q, const struct dr_generation *found,
                              const struct dr_generation *own, struct dr_err *err)
{
    char line[DR_REASON_BYTES];
    const int64_t erasures = found->erasures > own->erasures ? found->erasures - own->erasures : 0;
    (void)snprintf(line, sizeof line,
                   "the state has gone back in time: it had reached operation %" PRId64
                   "; lost erasures: %" PRId64,
                   found->last_operation, erasures);
    DR_TRY(dr_q_audit(q, 0, DR_BY_GUARD, line, err));
    DR_TRY(dr_q_note_id(q, "operations", found->last_operation, err));
    DR_TRY(raise_fact(q, DR_FACT_REACHED, found->last_operation, err));
    DR_TRY(raise_fact(q, DR_FACT_LOST_ERASURES, erasures, err));
    return dr_queue_is_shared(q) ? dr_q_run(&q->w, err, "UPDATE election SET is_adoption_due=1", "")
                                 : DR_OK;
}

static enum dr_code set_fact(struct dr_queue *q, const char *name, const char *value,
                             struct dr_err *err)
{
    static const char sql[] = "INSERT INTO policy_facts(name, value) VALUES(?1, ?2) ON "
                              "CONFLICT(name) DO UPDATE SET value=?2";
    return dr_q_run(&q->w, err, sql, "ss", name, value);
}

/* Records where the state is. A copy in another place may have an original that is still in use. */
static enum dr_code note_home(struct dr_queue *q, bool is_copy, struct dr_err *err)
{
    static const char server[] = "SELECT hashtext(concat_ws(' ', inet_server_addr(), "
                                 "inet_server_port(), current_database()))";
    static const char other[] = "SELECT count(*) FROM policy_facts WHERE name='home' AND value<>?";
    char text[PATH_MAX] = "";
    int64_t hash = 0, is_elsewhere = 0;
    if (dr_queue_is_shared(q)) {
        DR_TRY(dr_q_probe(&q->w, server, &hash, err));
    }
    if (!dr_queue_is_shared(q) && realpath(q->db_path, text) != nullptr) {
        (void)gethostname(text + strlen(text), sizeof text - strlen(text) - 1);
        hash = (int64_t)(dr_fnv1a(DR_FNV_START, text, strlen(text)) >> 1);
    }
    (void)snprintf(text, sizeof text, "%" PRId64, hash);
    if (is_copy) {
        DR_TRY(dr_q_int(&q->w, &is_elsewhere, 0, err, other, "s", text));
        DR_TRY(raise_fact(q, DR_FACT_IS_COPY, is_elsewhere > 0 || hash == 0, err));
    }
    return set_fact(q, "home", text, err);
}

static enum dr_code note_restore(struct dr_queue *q, struct dr_err *err)
{
    char now[DR_NAME_BYTES];
    DR_TRY(pause_all(q, err));
    DR_TRY(raise_fact(q, DR_FACT_LOST_ERASURES, 0, err));
    (void)snprintf(now, sizeof now, "%" PRId64, dr_queue_now(q));
    return set_fact(q, DR_FACT_RESTORED_AT, now, err);
}

/* A table from a dump has a new number. A standby and pg_upgrade keep it. */
#define TABLE_NUMBER "CAST(CAST(to_regclass(?1 || '.policies') AS oid) AS text)"
enum { TABLE_UNKNOWN, TABLE_SAME, TABLE_OTHER };
static const char compare_table[] = "SELECT CASE WHEN value=" TABLE_NUMBER
                                    " THEN 1 ELSE 2 END FROM policy_facts WHERE name='table'";

static enum dr_code run_notice(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char record[] =
        "INSERT INTO policy_facts(name, value) VALUES('table', " TABLE_NUMBER
        ") ON CONFLICT(name) DO UPDATE SET value=excluded.value";
    int64_t table = 0;
    DR_TRY(dr_q_int(&q->w, &table, TABLE_UNKNOWN, err, compare_table, "s", q->schema));
    if (table == TABLE_OTHER) {
        DR_TRY(note_restore(q, err));
    }
    DR_TRY(note_home(q, table == TABLE_OTHER, err));
    return dr_q_run(&q->w, err, record, "s", q->schema);
}

enum dr_code dr_queue_notice_dump(struct dr_queue *q, bool may_begin, struct dr_err *err)
{
    int64_t table = 0;
    DR_TRY(dr_q_int(&q->r, &table, TABLE_UNKNOWN, err, compare_table, "s", q->schema));
    return table == TABLE_SAME || (table == TABLE_UNKNOWN && !may_begin)
               ? DR_OK
               : dr_q_commit(q, run_notice, nullptr, err);
}

struct advance_work {
    const char *name;
    struct dr_generation found, own;
};

static enum dr_code run_advance(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    struct advance_work *w = job->arg;
    DR_TRY(read_generation(&q->w, w->name, &w->own, err));
    const bool is_older = w->found.generation > w->own.generation;
    if (is_older) {
        DR_TRY(note_loss(q, &w->found, &w->own, err));
    }
    if (dr_generation_shows_restore(&w->found, &w->own)) {
        DR_TRY(note_restore(q, err));
    }
    DR_TRY(note_home(q, w->found.is_copy, err));
    DR_TRY(raise_fact(q, w->name,
                      is_older ? w->found.generation + w->found.is_copy : w->own.generation + 1,
                      err));
    return read_generation(&q->w, w->name, &w->own, err);
}

enum dr_code dr_queue_advance_generation(struct dr_queue *q, const char *name,
                                         struct dr_generation *own_generation, struct dr_err *err)
{
    struct advance_work w = {.name = name, .found = *own_generation};
    const enum dr_code rc = dr_q_commit(q, run_advance, &w, err);
    *own_generation = w.own;
    return rc;
}

static enum dr_code run_accept(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    int64_t count = 0;
    DR_TRY(dr_q_int(&q->w, &count, 0, err, "SELECT count(*) FROM policy_facts WHERE name=?", "s",
                    DR_FACT_LOST_ERASURES));
    if (count == 0) {
        return DR_OK;
    }
    DR_TRY(dr_q_audit(q, 0, *(const char **)job->arg, "accepted the restored state", err));
    return dr_q_run(&q->w, err, "DELETE FROM policy_facts WHERE name IN (?, ?, ?)", "sss",
                    DR_FACT_REACHED, DR_FACT_LOST_ERASURES, DR_FACT_IS_COPY);
}

enum dr_code dr_queue_accept_restore(struct dr_queue *q, const char *by, struct dr_err *err)
{
    return dr_q_commit(q, run_accept, (void *)&by, err);
}

static enum dr_code run_note_found(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] =
        "UPDATE policy_facts SET value=CASE WHEN CAST(value AS bigint)>?1 THEN"
        " CAST(CAST(value AS bigint)-?1 AS text) ELSE '0' END WHERE name=?2";
    return dr_q_run(&q->w, err, sql, "is", (int64_t)*(uint64_t *)job->arg, DR_FACT_LOST_ERASURES);
}

enum dr_code dr_queue_note_found_erasures(struct dr_queue *q, uint64_t count, struct dr_err *err)
{
    return dr_q_commit(q, run_note_found, &count, err);
}

static void take_url(struct queue_statement *st, void *urls)
{
    dr_json_push(urls, json_string_nocheck(dr_q_text(st, 0)));
}

enum dr_code dr_queue_generation_buckets(struct dr_queue *q, json_t **out, struct dr_err *err)
{
    static const char sql[] = "SELECT substr(name, length(?1) + 1) FROM policy_facts"
                              " WHERE name LIKE ?1 || '%'";
    char start[2 * DR_NAME_BYTES];
    (void)snprintf(start, sizeof start, DR_FACT_MARKED_FORMAT, q->installation, "");
    *out = json_array();
    DR_TRY(dr_q_each(&q->r, take_url, out, err, sql, "s", start));
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

enum dr_code dr_queue_newest_in_bucket(struct dr_queue *q, const char *url, int64_t *op_id_out,
                                       struct dr_err *err)
{
    static const char sql[] =
        "SELECT id FROM operations o WHERE archive_url=? AND origin_op=0 AND source_op=0 AND"
        " archive_expired=0 AND archive_until>? AND EXISTS(SELECT 1 FROM steps s WHERE"
        " s.id>=o.first_step AND s.id<o.first_step+o.steps AND s.kind={kind_erase} AND"
        " s.archive_bytes>0) ORDER BY id DESC LIMIT 1";
    return dr_q_int(&q->r, op_id_out, 0, err, sql, "si", url, dr_queue_now(q));
}

enum dr_code dr_queue_is_own_installation(struct dr_queue *q, const char *installation,
                                          bool *is_out, struct dr_err *err)
{
    static const char sql[] = "SELECT count(*) FROM migrations WHERE folder=?";
    int64_t count = strcmp(installation, q->installation) == 0;
    const enum dr_code rc = count == 0 && dr_queue_is_shared(q)
                                ? dr_q_int(&q->r, &count, 0, err, sql, "s", installation)
                                : DR_OK;
    *is_out = count > 0;
    return rc;
}
