/* SPDX-License-Identifier: Apache-2.0 */
/* Joins shared state, renews the daemon's lease, ends dead daemons and elects the leader. The
 * statements are PostgreSQL's alone. */
#include "engine/queue/daemons.h"

#include <stdio.h>
#include <stdlib.h>
#include <text/engine/queue/db/sql/daemon_beat.sql.h>
#include <text/engine/queue/db/sql/daemon_epoch.sql.h>
#include <text/engine/queue/db/sql/daemon_list.sql.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/json_build.h"
#include "engine/queue/db/queue_private.h"
#include "sql/db/probe.h"

constexpr int64_t DEAD_SHOWN_MS = 3600 * 1000;
constexpr int64_t FORGET_MS = 24 * 3600 * 1000;
constexpr size_t WHEN_BYTES = 32;

void dr_q_host_name(char name[DR_NAME_BYTES / 2])
{
    if (gethostname(name, DR_NAME_BYTES / 2) != 0) {
        dr_copy_text(name, DR_NAME_BYTES / 2, "?");
    }
    name[DR_NAME_BYTES / 2 - 1] = '\0';
}

/* The link runs its own transactions, so it also takes its own savepoint. */
enum dr_code dr_q_probe(struct queue_conn *c, const char *sql, int64_t *out, struct dr_err *err)
{
    DR_TRY(dr_q_change(c, &(uint64_t){}, err, "SAVEPOINT probe", "")); /* sends what is pending */
    enum dr_code rc = dr_q_int(c, out, 0, err, sql, "");
    if (dr_sql_is_unavailable(rc)) {
        *out = 0;
        dr_err_clear(err);
        rc = dr_q_run(c, err, "ROLLBACK TO probe", "");
    }
    return rc; /* the job's own savepoint releases this one */
}

/* Reads the next of some numbers that are separated by spaces. 0 at the end. */
static int64_t next_id(const char **at)
{
    char *end = nullptr;
    const int64_t id = strtoll(*at, &end, 10);
    *at = end;
    return id;
}

/* ---- leading ---- */

bool dr_queue_is_leader(const struct dr_queue *q)
{
    return !dr_queue_is_shared(q) || dr_mono_now() < atomic_load(&q->member.leader_until);
}

int64_t dr_queue_begin_leading(struct dr_queue *q)
{
    (void)atomic_fetch_add(&q->member.leading, 1);
    if (!dr_queue_is_leader(q)) {
        dr_queue_end_leading(q);
        return 0;
    }
    return dr_queue_is_shared(q) ? atomic_load(&q->member.leader_term) : 1;
}

void dr_queue_end_leading(struct dr_queue *q)
{
    (void)atomic_fetch_sub(&q->member.leading, 1);
}

static enum dr_code elect(struct dr_queue *q, struct dr_err *err)
{
    static const char resign[] =
        "UPDATE election SET leader=0 WHERE leader=?1 AND EXISTS(SELECT 1 FROM live_daemons"
        " WHERE rank>?2)";
    static const char lead[] =
        "UPDATE election SET leader=?1, term=greatest(term + 1, (SELECT now_ms FROM clock))"
        " WHERE EXISTS(SELECT 1 FROM live_daemons WHERE id=?1)"
        " AND NOT EXISTS(SELECT 1 FROM live_daemons WHERE id=leader OR rank>?2)";
    const int64_t self = atomic_load(&q->owner);
    const int64_t rank = q->member.rank;
    const bool may_resign = !dr_queue_is_leader(q) && atomic_load(&q->member.leading) == 0;
    DR_TRY(may_resign ? dr_q_run(&q->w, err, resign, "ii", self, rank) : DR_OK);
    return dr_q_run(&q->w, err, lead, "ii", self, rank);
}

static enum dr_code run_maintain(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char end_dead[] =
        "UPDATE daemons SET ending='died' FROM clock c CROSS JOIN election e WHERE ending=''"
        " AND greatest(alive_until, e.hold_until)<=c.now_ms";
    DR_TRY(dr_q_run(&q->w, err, end_dead, ""));
    DR_TRY(dr_q_free_orphans(q, err));
    return elect(q, err);
}

enum dr_code dr_queue_maintain(struct dr_queue *q, struct dr_err *err)
{
    return dr_q_commit(q, run_maintain, nullptr, err);
}

static enum dr_code run_adopted(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] =
        "UPDATE election e SET is_adoption_due=0 FROM clock c WHERE e.leader=? AND"
        " e.epoch=c.epoch AND e.hold_until<=c.now_ms";
    return dr_q_run(&q->w, err, sql, "i", atomic_load(&q->owner));
}

enum dr_code dr_queue_note_adopted(struct dr_queue *q, struct dr_err *err)
{
    return dr_q_commit(q, run_adopted, nullptr, err);
}

/* ---- joining and leaving ---- */

struct join_work {
    int64_t id, previous, only_op, threads;
};

static enum dr_code run_join(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char replace[] = "UPDATE daemons SET is_replaced=1 WHERE id=?";
    static const char forget[] =
        "DELETE FROM daemons WHERE ending<>'' AND seen_at<(SELECT now_ms FROM clock)-?";
    static const char add[] =
        "INSERT INTO daemons(id, host, pid, version, url, rank, only_op, threads, epoch,"
        " started_at, seen_at, alive_until) SELECT ?, ?, ?, ?, ?, ?, ?, ?, epoch, now_ms, now_ms,"
        " now_ms+? FROM clock ON CONFLICT DO NOTHING";
    const struct join_work *w = job->arg;
    const struct queue_member *m = &q->member;
    const int64_t lease_ms = DR_DAEMON_LEASE_MS;
    char host[DR_NAME_BYTES / 2];
    dr_q_host_name(host);
    int64_t was_primary = 0;
    DR_TRY(dr_q_probe(&q->w, "SELECT pg_last_wal_replay_lsn() IS NULL", &was_primary, err));
    DR_TRY(dr_q_run(&q->w, err, daemon_epoch_sql, "iiii", w->previous, m->beats, lease_ms,
                    was_primary));
    DR_TRY(dr_q_run(&q->w, err, replace, "i", w->previous));
    DR_TRY(dr_q_run(&q->w, err, forget, "i", (int64_t)FORGET_MS));
    return dr_q_run(&q->w, err, add, "isissiiii", w->id, host, (int64_t)getpid(), DROVER_VERSION,
                    m->url, (int64_t)m->rank, w->only_op, w->threads, lease_ms);
}

enum dr_code dr_queue_join(struct dr_queue *q, int64_t only_op, uint32_t threads,
                           struct dr_err *err)
{
    struct join_work w = {.id = (int64_t)(dr_random() >> 1U | 1U),
                          .previous = atomic_load(&q->owner),
                          .only_op = only_op,
                          .threads = threads};
    if (q->member.conn == nullptr) {
        q->member.conn = dr_calloc(1, sizeof *q->member.conn);
        dr_q_conn_open(q, q->member.conn);
    }
    DR_TRY(dr_q_commit(q, run_join, &w, err));
    q->member.beats = 0;
    atomic_store(&q->owner, w.id);
    enum dr_code ignored =
        dr_queue_maintain(q, nullptr); /* so that a short run leads from its start */
    (void)ignored;
    return DR_OK;
}

static enum dr_code run_leave(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = "UPDATE daemons SET ending='left' WHERE id=?";
    DR_TRY(dr_q_run(&q->w, err, sql, "i", atomic_load(&q->owner)));
    return dr_q_free_orphans(q, err);
}

void dr_queue_leave(struct dr_queue *q)
{
    if (atomic_load(&q->owner) > 0) {
        atomic_store(&q->member.leader_until, 0);
        enum dr_code rc = dr_q_commit(q, run_leave, nullptr, nullptr);
        (void)rc; /* the lease ends by itself */
        atomic_store(&q->owner, -1);
    }
}

void dr_q_member_fini(struct dr_queue *q)
{
    dr_queue_leave(q);
    if (q->member.conn != nullptr) {
        dr_q_conn_close(q->member.conn);
        dr_free(q->member.conn);
        q->member.conn = nullptr;
    }
}

/* ---- the heartbeat ---- */

struct beat_work {
    struct dr_heartbeat_reply *reply;
    bool is_renewed;
    int64_t leader_term; /* 0: it does not lead, or is about to resign */
};

static void take_reply(struct queue_statement *st, void *arg)
{
    enum {
        TERM,
        OUTRANKED,
        LED,
        DEAD,
        SUSPENDED,
        ADOPTION,
        DAEMONS,
        OFFER,
        CLEANUP_TASK,
        RIVAL,
        OWNED
    };
    struct beat_work *w = arg;
    const int64_t term = dr_q_number(st, TERM);
    const bool is_outranked = dr_q_number(st, OUTRANKED) != 0;
    const bool is_suspended = dr_q_number(st, SUSPENDED) != 0;
    const bool is_election_due = is_outranked ? term != 0 : dr_q_number(st, LED) == 0;
    struct dr_heartbeat_reply *r = w->reply;
    w->is_renewed = true;
    w->leader_term = is_outranked ? 0 : term;
    *r = (struct dr_heartbeat_reply){
        .daemons = (uint32_t)dr_q_number(st, DAEMONS),
        .has_offer = dr_q_number(st, OFFER) != 0,
        .has_cleanup_task = dr_q_number(st, CLEANUP_TASK) != 0,
        .has_rival = dr_q_number(st, RIVAL) > 0,
        .is_rival_blocked = dr_q_number(st, RIVAL) > 1,
        .is_tending_due = is_election_due || (dr_q_number(st, DEAD) != 0 && !is_suspended),
        .is_adoption_due = w->leader_term != 0 && dr_q_number(st, ADOPTION) != 0,
        .is_suspended = is_suspended};
    const char *at = dr_q_text(st, OWNED);
    for (int64_t id; r->op_count < DR_DAEMON_OPS_MAX && (id = next_id(&at)) != 0;) {
        r->op[r->op_count++] = id;
    }
}

enum dr_code dr_queue_beat(struct dr_queue *q, struct dr_heartbeat_reply *out, struct dr_err *err)
{
    struct queue_member *m = &q->member;
    struct beat_work w = {.reply = out};
    const dr_mono_ms begin = dr_mono_now();
    DR_TRY(dr_q_each(m->conn, take_reply, &w, err, daemon_beat_sql, "iii", atomic_load(&q->owner),
                     (int64_t)DR_DAEMON_LEASE_MS, m->beats));
    if (w.leader_term != 0) {
        atomic_store(&m->leader_term, w.leader_term);
    }
    atomic_store(&m->leader_until, w.leader_term != 0 ? begin + DR_DAEMON_WORK_MS : 0);
    if (!w.is_renewed) {
        return dr_fail(err, DR_LOST,
                       "it was not renewed in time, or the state's database has restarted");
    }
    m->beats++;
    return DR_OK;
}

/* ---- who is there ---- */

static void take_daemon(struct queue_statement *st, void *arg)
{
    enum { HOST, PID, VERSION, RANK, URL, ALIVE, LEADER, THREADS, STARTED, SEEN, SILENT, OWNED };
    static const char *const roles[] = {"run", "work", "serve"};
    char name[DR_NAME_BYTES];
    char started[WHEN_BYTES];
    char seen[WHEN_BYTES];
    json_t *ops = json_array();
    const char *at = dr_q_text(st, OWNED);
    for (int64_t id; (id = next_id(&at)) != 0;) {
        dr_json_push(&ops, json_integer(id));
    }
    const char *url = dr_q_text(st, URL);
    const uint64_t rank = (uint64_t)dr_q_number(st, RANK);
    const json_int_t pid = dr_q_number(st, PID);
    const int is_alive = dr_q_number(st, ALIVE) != 0;
    (void)snprintf(name, sizeof name, "%.64s:%lld", dr_q_text(st, HOST), (long long)pid);
    dr_json_push(arg,
                 json_pack("{s:s, s:s, s:I, s:s, s:s, s:s?, s:b, s:b, s:I, s:s, s:s, s:I, s:o}",
                           "name", name, "host", dr_q_text(st, HOST), "pid", pid, "version",
                           dr_q_text(st, VERSION), "role",
                           roles[rank < QUEUE_RANK_SERVE ? rank : QUEUE_RANK_SERVE], "url",
                           url[0] != '\0' ? url : nullptr, "alive", is_alive, "leader",
                           is_alive && dr_q_number(st, LEADER) != 0, "threads",
                           (json_int_t)dr_q_number(st, THREADS), "started_at",
                           dr_wall_text(dr_q_number(st, STARTED), started, sizeof started),
                           "seen_at", dr_wall_text(dr_q_number(st, SEEN), seen, sizeof seen),
                           "silent_ms", (json_int_t)dr_q_number(st, SILENT), "operations", ops));
}

enum dr_code dr_queue_daemons(struct dr_queue *q, json_t **out, struct dr_err *err)
{
    *out = json_array();
    enum dr_code rc =
        dr_queue_is_shared(q)
            ? dr_q_each(&q->r, take_daemon, out, err, daemon_list_sql, "i", (int64_t)DEAD_SHOWN_MS)
            : DR_OK;
    if (rc != DR_OK) {
        json_decref(*out);
        *out = nullptr;
        return rc;
    }
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

static void take_name(struct queue_statement *st, void *arg)
{
    dr_copy_text(arg, DR_NAME_BYTES, dr_q_text(st, 0));
}

enum dr_code dr_queue_owner_of(struct dr_queue *q, int64_t op_id, char name[DR_NAME_BYTES],
                               struct dr_err *err)
{
    static const char sql[] =
        "SELECT host || ':' || pid FROM daemons d JOIN operations o ON o.owner=d.id WHERE o.id=?";
    name[0] = '\0';
    return dr_queue_is_shared(q) ? dr_q_each(&q->r, take_name, name, err, sql, "i", op_id) : DR_OK;
}

bool dr_q_has_daemon(struct dr_queue *q, char *name, size_t name_bytes)
{
    /* After a restart of the database, daemons need a moment to join again. */
    static const char sql[] =
        "SELECT count(*) FROM daemons CROSS JOIN clock WHERE ending='' AND is_replaced=0 AND"
        " greatest(alive_until, started_ms+?)>now_ms";
    int64_t count = 0;
    enum dr_code rc = dr_q_int(&q->r, &count, 0, nullptr, sql, "i", (int64_t)DR_DAEMON_LEASE_MS);
    (void)snprintf(name, name_bytes, "%lld daemon%s", (long long)count, count == 1 ? "" : "s");
    return rc != DR_OK || count > 0;
}
