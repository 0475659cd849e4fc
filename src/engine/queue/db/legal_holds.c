/* SPDX-License-Identifier: Apache-2.0 */
/* The statements of legal holds. A row is never removed. Any thread. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/json_build.h"
#include "data/literals.h"
#include "engine/queue/db/queue_private.h"

struct hold_work {
    const struct dr_legal_row *row;
    const char *line;
};

#define DELETING_STEPS                                                                             \
    " FROM operations o JOIN {steps_of_o} WHERE"                                                   \
    " o.ended_at=0 AND o.steps_leased>0 AND s.status={leased} AND s.kind<>{kind_verify}"

/* A later lease reads the hold, so only those that exist in this transaction can lack it. */
static enum dr_code note_leases(struct dr_queue *q, const struct dr_legal_row *r,
                                struct dr_err *err)
{
    static const char sql[] =
        "INSERT INTO audit(op_id, at, by, what, event, step_id, items, mark) SELECT o.id, ?, ?,"
        " 'a legal hold was added while a step ran', 'hold_awaits', s.id, s.lease_token, "
        "?" DELETING_STEPS;
    return dr_q_run(&q->w, err, sql, "iss", dr_queue_now(q), r->added_by, r->name);
}

static enum dr_code run_add(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] =
        "INSERT INTO legal_holds(name, store_url, identity_words, selection, reason, items,"
        " added_by, added_at) SELECT ?1,?2,?3,?4,?5,?6,?7,?8"
        " WHERE ?9=(SELECT count(*) FROM legal_holds WHERE name=?1 AND released_at=0)";
    const struct hold_work *w = job->arg;
    const struct dr_legal_row *r = w->row;
    uint64_t changed = 0;
    DR_TRY(dr_q_change(&q->w, &changed, err, sql, "sssssisii", r->name, r->store_url, r->identity,
                       r->selection, r->reason, (int64_t)r->items, r->added_by,
                       r->added_at != 0 ? r->added_at : dr_queue_now(q), r->earlier));
    if (changed == 0) {
        return dr_fail(err, DR_EXISTS, "legal hold %s exists already", r->name);
    }
    DR_TRY(note_leases(q, r, err));
    return dr_q_audit(q, 0, r->added_by, w->line, err);
}

enum dr_code dr_queue_add_legal_hold(struct dr_queue *q, const struct dr_legal_row *row,
                                     const char *line, struct dr_err *err)
{
    struct hold_work w = {row, line};
    return dr_q_commit(q, run_add, &w, err);
}

#define RELEASE                                                                                    \
    "UPDATE legal_holds SET selection=CASE store_url WHEN '" DR_LEGAL_PERSON                       \
    "' THEN '{}' ELSE selection END,"

static enum dr_code run_release(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = RELEASE " released_at=?, released_by=?,"
                                      " release_reason=? WHERE name=? AND released_at=0";
    const struct hold_work *w = job->arg;
    const struct dr_legal_row *r = w->row;
    uint64_t changed = 0;
    DR_TRY(dr_q_change(&q->w, &changed, err, sql, "isss", dr_queue_now(q), r->released_by,
                       r->release_reason, r->name));
    if (changed == 0) {
        return dr_fail(err, DR_NOT_FOUND,
                       "there is no active legal hold \"%.100s\"; see drover legal-hold list --all",
                       r->name);
    }
    return dr_q_audit(q, 0, r->released_by, w->line, err);
}

enum dr_code dr_queue_release_legal_hold(struct dr_queue *q, const struct dr_legal_row *row,
                                         const char *line, struct dr_err *err)
{
    struct hold_work w = {row, line};
    return dr_q_commit(q, run_release, &w, err);
}

#define SAME_HOLD "added_at=?2 AND name IN (?1, ?1 || '~' || CAST(?2 AS TEXT))"

static enum dr_code run_restore(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char add[] =
        "INSERT INTO legal_holds(name, added_at, store_url, identity_words, selection, reason,"
        " items, added_by) SELECT ?1 || coalesce((SELECT '~' || CAST(?2 AS TEXT) FROM legal_holds"
        " WHERE name=?1 AND released_at=0 AND ?9=0"
        " AND (?10='' OR substr(selection,1,length(?10))<>?10) LIMIT 1), ''),?2,?3,?4,?5,?6,?7,?8"
        " WHERE NOT EXISTS(SELECT 1 FROM legal_holds WHERE " SAME_HOLD ")";
    static const char release[] =
        RELEASE " released_at=?3, released_by=?4,"
                " release_reason=?5 WHERE ?3>0 AND released_at=0 AND " SAME_HOLD;
    const struct hold_work *w = job->arg;
    const struct dr_legal_row *r = w->row;
    char name[DR_ERR_BYTES];
    char line[2 * DR_ERR_BYTES];
    uint64_t changed = 0;
    (void)snprintf(name, sizeof name, "%.*s", (int)strcspn(r->name, "~"), r->name);
    (void)snprintf(line, sizeof line, "restored %slegal hold %s from %s",
                   r->released_at > 0 ? "the release of " : "", name, w->line);
    /* The rows of a person's hold keep their common name. Each selection begins with the person. */
    const char *end =
        strcmp(r->store_url, DR_LEGAL_PERSON) == 0 ? strstr(r->selection, "}]") : nullptr;
    DR_AUTO(free)
    char *person = dr_strndup(r->selection, end != nullptr ? (size_t)(end - r->selection) : 0);
    DR_TRY(dr_q_change(&q->w, &changed, err, add, "sissssisis", name, r->added_at, r->store_url,
                       r->identity, r->selection, r->reason, (int64_t)r->items, r->added_by,
                       r->released_at, person));
    DR_TRY(dr_q_change(&q->w, &changed, err, release, "siiss", name, r->added_at, r->released_at,
                       r->released_by, r->release_reason));
    return changed > 0 ? dr_q_audit(q, 0, DR_BY_GUARD, line, err) : DR_OK;
}

enum dr_code dr_queue_restore_legal_hold(struct dr_queue *q, const struct dr_legal_row *row,
                                         const char *location, struct dr_err *err)
{
    struct hold_work w = {row, location};
    return dr_q_commit(q, run_restore, &w, err);
}

struct listing {
    void (*take)(void *arg, const struct dr_legal_row *row);
    void *arg;
};

static void take_hold(struct queue_statement *st, void *arg)
{
    enum { NAME, URL, WORDS, SELECTION, REASON, ITEMS, BY, AT, END_BY, END_AT, END_REASON };
    const struct listing *l = arg;
    l->take(l->arg, &(struct dr_legal_row){.name = dr_q_text(st, NAME),
                                           .store_url = dr_q_text(st, URL),
                                           .identity = dr_q_text(st, WORDS),
                                           .selection = dr_q_text(st, SELECTION),
                                           .reason = dr_q_text(st, REASON),
                                           .items = (uint64_t)dr_q_number(st, ITEMS),
                                           .added_by = dr_q_text(st, BY),
                                           .added_at = dr_q_number(st, AT),
                                           .released_by = dr_q_text(st, END_BY),
                                           .released_at = dr_q_number(st, END_AT),
                                           .release_reason = dr_q_text(st, END_REASON)});
    dr_literals_note(DR_LITERALS_OF_HOLDS, dr_q_text(st, SELECTION));
}

enum dr_code dr_queue_legal_holds(struct dr_queue *q, bool with_released,
                                  void (*take)(void *arg, const struct dr_legal_row *row),
                                  void *arg, struct dr_err *err)
{
    static const char sql[] =
        "SELECT name, store_url, identity_words, selection, reason, items, added_by, added_at,"
        " released_by, released_at, release_reason FROM legal_holds WHERE ?=1 OR released_at=0"
        " ORDER BY id";
    struct listing l = {take, arg};
    return dr_q_each(&q->r, take_hold, &l, err, sql, "i", (int64_t)with_released);
}

static void take_versions(struct queue_statement *st, void *arg)
{
    *(struct dr_legal_versions *)arg =
        (struct dr_legal_versions){dr_q_number(st, 0), dr_q_number(st, 1)};
}

#define VERSION "SELECT CAST(sum(1 + added_at + released_at) AS bigint), "

/* The server is asked, because a pooler keeps the connection through a failover. */
enum dr_code dr_queue_legal_versions(struct dr_queue *q, struct dr_legal_versions *out,
                                     struct dr_err *err)
{
    static const char shared[] =
        VERSION "CAST(extract(epoch from pg_postmaster_start_time()) * 1000000 AS bigint) +"
                " (SELECT CAST(relfilenode AS bigint) FROM \"pg_class\""
                " WHERE oid=to_regclass(? || '.legal_holds'))"
                " FROM legal_holds";
    return dr_queue_is_shared(q)
               ? dr_q_each(&q->r, take_versions, out, err, shared, "s", q->schema)
               : dr_q_each(&q->r, take_versions, out, err, VERSION "0 FROM legal_holds", "");
}

static void take_url(struct queue_statement *st, void *arg)
{
    dr_copy_text(arg, DR_ERR_BYTES, dr_q_text(st, 0));
}

enum dr_code dr_queue_legal_bucket(struct dr_queue *q, char url_out[DR_ERR_BYTES],
                                   struct dr_err *err)
{
    static const char sql[] =
        "SELECT coalesce((SELECT value FROM policy_facts WHERE name='legal_bucket'),"
        " (SELECT max(archive_url) FROM operations WHERE ended_at=0))";
    return dr_q_each(&q->r, take_url, url_out, err, sql, "");
}

struct dr_legal_watch *dr_queue_legal_watch(struct dr_queue *q)
{
    return &q->legal;
}

static void take_step(struct queue_statement *st, void *arg)
{
    dr_json_push(arg, json_pack("{s:I, s:I, s:I, s:o}", "operation", (json_int_t)dr_q_number(st, 0),
                                "step", (json_int_t)dr_q_number(st, 1), "token",
                                (json_int_t)dr_q_number(st, 2), "store",
                                json_string_nocheck(dr_q_text(st, 3))));
}

enum dr_code dr_queue_deleting_steps(struct dr_queue *q, const char *name, json_t **out,
                                     struct dr_err *err)
{
    static const char sql[] =
        "SELECT o.id, s.id, s.lease_token, o.store_url" DELETING_STEPS
        " AND EXISTS(SELECT 1 FROM audit a WHERE a.op_id=o.id AND a.event='hold_awaits' AND"
        " a.step_id=s.id AND a.items=s.lease_token AND a.mark=?)";
    *out = json_array();
    DR_TRY(dr_q_each(&q->r, take_step, out, err, sql, "s", name));
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

enum dr_code dr_queue_is_awaited(struct dr_queue *q, const struct dr_lease *l, bool *out,
                                 struct dr_err *err)
{
    static const char sql[] = "SELECT count(*) FROM audit WHERE op_id=? AND event='hold_awaits' "
                              "AND step_id=? AND items=?";
    int64_t found = 0;
    enum dr_code rc =
        dr_q_int(&q->r, &found, 0, err, sql, "iii", l->op_id, l->step_id, (int64_t)l->token);
    *out = found != 0;
    return rc;
}

enum dr_code dr_queue_is_still_deleting(struct dr_queue *q, const json_t *step, bool *out,
                                        struct dr_err *err)
{
    static const char sql[] =
        "SELECT 1 FROM steps WHERE id=? AND lease_token=? AND status={leased} AND lease_until>?";
    int64_t found = 0;
    enum dr_code rc =
        dr_q_int(&q->r, &found, 0, err, sql, "iii", (int64_t)dr_json_get_integer(step, "step"),
                 (int64_t)dr_json_get_integer(step, "token"), dr_queue_now(q));
    *out = found != 0;
    return rc;
}

struct held_work {
    const struct dr_lease *lease;
    uint64_t items;
};

static enum dr_code run_held(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = "INSERT INTO audit(op_id, at, by, what, event, step_id, items, mark)"
                              " VALUES(?, ?, ?, ?, 'held_items', ?, ?, '')";
    const struct held_work *w = job->arg;
    char by[48];
    char what[64];
    (void)snprintf(by, sizeof(by), "verify step %" PRId64, w->lease->step_id);
    (void)snprintf(what, sizeof(what), "%" PRIu64 " items stay because of legal holds", w->items);
    return dr_q_run(&q->w, err, sql, "iissii", w->lease->op_id, dr_queue_now(q), by, what,
                    w->lease->step_id, (int64_t)w->items);
}

enum dr_code dr_queue_note_held(struct dr_queue *q, const struct dr_lease *l, uint64_t items,
                                struct dr_err *err)
{
    struct held_work w = {l, items};
    return items == 0 ? DR_OK : dr_q_commit(q, run_held, &w, err);
}

enum dr_code dr_queue_held(struct dr_queue *q, int64_t op_id, uint64_t *items_out,
                           struct dr_err *err)
{
    static const char sql[] =
        "SELECT sum(items) FROM audit WHERE id IN"
        " (SELECT max(id) FROM audit WHERE op_id=? AND event='held_items' GROUP BY step_id)";
    int64_t items = 0;
    enum dr_code rc = dr_q_int(&q->r, &items, 0, err, sql, "i", op_id);
    *items_out = (uint64_t)items;
    return rc;
}
