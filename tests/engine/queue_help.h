/* SPDX-License-Identifier: Apache-2.0 */
/* What the tests of the queue share: a queue in a folder of its own, plans made of a few lines,
 * and short words for leasing, finishing and looking. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/fault.h"
#include "base/mem.h"
#include "base/sqlite.h"
#include "engine/queue/db/queue_private.h"
#include "engine/queue/moves.h"
#include "engine/queue/queue.h"
#include "engine/queue/shared.h"
#include "support/asserts.h"
#include "support/names.h"

constexpr int PLAN_MAX = 40;
constexpr int64_t LEASE_MS = 600000;

struct rig {
    char dir[64];
    struct dr_queue *q;
    struct dr_err err;
    struct dr_put put;
    struct dr_lease_rules rules;
    /* The plan that is put next. */
    struct dr_plan_step step[PLAN_MAX];
    int steps;
    int at;
    int fail_at; /* the call of next() that fails; 0: none */
};

#define OK(r, call) check_ok(r, call, #call, __FILE__, __LINE__)

static DR_UNUSED void check_ok(struct rig *r, enum dr_code rc, const char *what, const char *file,
                               int line)
{
    if (rc != DR_OK) {
        print_error("%s: %s: %s\n", what, dr_code_name(rc), r->err.msg);
        _fail(file, line);
    }
}

static DR_UNUSED void make_folder(char *dir, size_t bytes)
{
    /* In memory where possible: these tests make thousands of commits. */
    const char *base = access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp";
    (void)snprintf(dir, bytes, "%s/drover-queue-XXXXXX", base);
    assert_non_null(mkdtemp(dir));
}

static DR_UNUSED void remove_folder(const char *dir)
{
    char command[96];
    (void)snprintf(command, sizeof command, "rm -rf '%s'", dir);
    assert_int_equal(system(command), 0);
}

/* With $DROVER_TEST_STATE the queues are in that PostgreSQL database, each in a schema named after
 * its folder. tests/e2e/daemon/test_shared_state.py sets it. */
static DR_UNUSED bool is_on_postgres(void)
{
    return getenv("DROVER_TEST_STATE") != nullptr;
}

static DR_UNUSED enum dr_code open_at(const char *dir, bool must_exist, struct dr_queue **out,
                                      struct dr_err *err)
{
    char url[512];
    if (!is_on_postgres()) {
        return dr_queue_open(dir, must_exist, out, err);
    }
    (void)snprintf(url, sizeof url, "%s?schema=%s", getenv("DROVER_TEST_STATE"),
                   strrchr(dir, '/') + 1);
    enum dr_code rc = dr_queue_open_shared(url, dir, must_exist, out, err);
    if (rc == DR_OK) {
        (*out)->owner = 0; /* as in a data folder: no daemon has claimed anything */
    }
    return rc;
}

/* What dr_queue_own does in a data folder. */
static enum dr_code run_lose_leases(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = "SELECT min(op_id) FROM steps WHERE status={leased}";
    static const char forget[] =
        "UPDATE operations SET waiting='', waiting_cause=''; UPDATE heartbeats SET has_ended=1";
    int64_t op_id = 0;
    enum dr_code rc = dr_q_script(&q->w, forget, err);
    while (rc == DR_OK && (rc = dr_q_int(&q->w, &op_id, 0, err, sql, "")) == DR_OK && op_id != 0) {
        rc = dr_q_lose_leases(q, op_id, err);
    }
    return rc;
}

static DR_UNUSED void open_queue(struct rig *r)
{
    OK(r, open_at(r->dir, false, &r->q, &r->err));
    OK(r, is_on_postgres() ? dr_q_commit(r->q, run_lose_leases, nullptr, &r->err)
                           : dr_queue_own(r->q, &r->err));
}

static DR_UNUSED void reopen_queue(struct rig *r)
{
    dr_queue_close(r->q);
    r->q = nullptr;
    open_queue(r);
}

/* A folder without a queue in it. */
static DR_UNUSED struct rig *make_empty_rig(void)
{
    struct rig *r = calloc(1, sizeof *r);
    assert_non_null(r);
    make_folder(r->dir, sizeof r->dir);
    r->put = (struct dr_put){.kind = "tenant.drop",
                             .target = "acme",
                             .store_url = "sqlite:/data",
                             .request_json = "{\"kind\":\"tenant.drop\"}",
                             .desired_state = DR_DESIRED_RUN,
                             .plan_hash = 42,
                             .by = "ann@host"};
    r->rules = (struct dr_lease_rules){
        .worker = "host:1:1", .lease_ms = LEASE_MS, .per_node_default = 100};
    return r;
}

static DR_UNUSED struct rig *make_rig(void)
{
    struct rig *r = make_empty_rig();
    open_queue(r);
    return r;
}

static DR_UNUSED void free_rig(struct rig *r)
{
    dr_fault_arm(nullptr);
    dr_queue_close(r->q);
    remove_folder(r->dir);
    free(r);
}

/* --- plans ------------------------------------------------------------------------------------ */

static DR_UNUSED struct dr_plan_step *add(struct rig *r, const char *node, uint32_t stage)
{
    assert_true(r->steps < PLAN_MAX);
    struct dr_plan_step *s = &r->step[r->steps++];
    *s = (struct dr_plan_step){.number = r->steps,
                               .kind = DR_STEP_ERASE,
                               .node = node,
                               .query = "{\"range\":1}",
                               .rollback_query = "{\"do\":\"restore\"}",
                               .stage = stage,
                               .estimated = 10,
                               .title = "erase something"};
    return s;
}

static DR_UNUSED void add_many(struct rig *r, int count, const char *node, uint32_t stage)
{
    for (int i = 0; i < count; i++) {
        (void)add(r, node, stage);
    }
}

static enum dr_code next_step(void *arg, struct dr_plan_step *step, bool *has_out,
                              struct dr_err *err)
{
    struct rig *r = arg;
    *has_out = r->at < r->steps;
    if (r->fail_at > 0 && r->at + 1 == r->fail_at) {
        return dr_fail(err, DR_IO, "the plan broke off");
    }
    if (*has_out) {
        *step = r->step[r->at++];
    }
    return DR_OK;
}

static DR_UNUSED enum dr_code try_put(struct rig *r, int64_t *op_out)
{
    r->at = 0;
    dr_err_clear(&r->err);
    return dr_queue_put(r->q, &r->put, next_step, r, op_out, &r->err);
}

/* Put what was added; the next plan starts anew. */
static DR_UNUSED int64_t put(struct rig *r)
{
    int64_t op = 0;
    OK(r, try_put(r, &op));
    assert_true(op > 0);
    r->steps = 0;
    return op;
}

/* --- looking ---------------------------------------------------------------------------------- */

static DR_UNUSED struct dr_op op_of(struct rig *r, int64_t op_id)
{
    struct dr_op op;
    OK(r, dr_queue_op(r->q, op_id, &op, &r->err));
    return op;
}

/* The n-th step (from 1) of an operation. */
static DR_UNUSED struct dr_step step_of(struct rig *r, int64_t op_id, int n)
{
    struct dr_step *all = calloc(PLAN_MAX, sizeof *all);
    uint32_t count = 0;
    assert_non_null(all);
    OK(r, dr_queue_steps(r->q, op_id, DR_S_COUNT, 0, all, PLAN_MAX, &count, &r->err));
    assert_true(n >= 1 && (uint32_t)n <= count);
    struct dr_step s = all[n - 1];
    free(all);
    return s;
}

static DR_UNUSED void expect_step(struct rig *r, int64_t op_id, int n, enum dr_step_status status)
{
    assert_string_equal(dr_step_status_name(step_of(r, op_id, n).status),
                        dr_step_status_name(status));
}

static DR_UNUSED void expect_op(struct rig *r, int64_t op_id, enum dr_op_status status)
{
    assert_string_equal(dr_op_status_name(op_of(r, op_id).status), dr_op_status_name(status));
}

static DR_UNUSED void expect_can_move(struct rig *r, int64_t op_id, bool expected)
{
    bool can = !expected;
    OK(r, dr_queue_can_move(r->q, op_id, &can, &r->err));
    assert_int_equal(can, expected);
}

static DR_UNUSED void expect_idle(struct rig *r, bool expected)
{
    bool is_idle = !expected;
    OK(r, dr_queue_is_idle(r->q, &is_idle, &r->err));
    assert_int_equal(is_idle, expected);
}

struct raw_statement {
    const char *sql;
    int64_t *out; /* NULL: a script */
};

static enum dr_code run_raw(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    const struct raw_statement *raw = job->arg;
    return raw->out == nullptr ? dr_q_script(&q->w, raw->sql, err)
                               : dr_q_int(&q->w, raw->out, -1, err, raw->sql, "");
}

static void run_on_postgres(struct rig *r, struct raw_statement raw)
{
    struct dr_queue *q = r->q;
    /* A statement is found again by its address, so a text in a buffer needs a new connection. */
    if (raw.out != nullptr || q == nullptr) {
        OK(r, open_at(r->dir, true, &q, &r->err));
    }
    OK(r, dr_q_commit(q, run_raw, &raw, &r->err));
    if (q != r->q) {
        dr_queue_close(q);
    }
}

/* A number out of the file, past the queue's own reading. */
static DR_UNUSED int64_t raw_int(struct rig *r, const char *sql)
{
    struct dr_sqlite s = {};
    char path[96];
    int64_t n = 0;
    if (is_on_postgres()) {
        run_on_postgres(r, (struct raw_statement){sql, &n});
        return n;
    }
    (void)snprintf(path, sizeof path, "%s/queue.db", r->dir);
    OK(r, dr_sqlite_open(&s, path, DR_SQLITE_READONLY, 5000, &r->err));
    OK(r, dr_sqlite_int(&s, sql, -1, &n, &r->err));
    dr_sqlite_close(&s);
    return n;
}

static DR_UNUSED void raw_exec(struct rig *r, const char *sql)
{
    struct dr_sqlite s = {};
    char path[96];
    if (is_on_postgres()) {
        run_on_postgres(r, (struct raw_statement){sql, nullptr});
        return;
    }
    (void)snprintf(path, sizeof path, "%s/queue.db", r->dir);
    OK(r, dr_sqlite_open(&s, path, DR_SQLITE_CREATE, 5000, &r->err));
    OK(r, dr_sqlite_exec(&s, sql, &r->err));
    dr_sqlite_close(&s);
}

/* The counts of the operation are those of its steps; so are the open stages. */
static DR_UNUSED void expect_counts_agree(struct rig *r)
{
#define X(name, text)                                                                              \
    " OR steps_" text "<>(SELECT count(*) FROM steps WHERE op_id=o.id AND status={" text "})"
    static const char counts[] =
        "SELECT count(*) FROM operations o WHERE 1=0" DR_STEP_STATUS_MAP(X);
#undef X
    static const char stages[] =
        "SELECT count(*) FROM stages g WHERE (open, undo_open) <> (SELECT count(*) FILTER (WHERE"
        " status IN (0,4) OR (status IN (1,2,3) AND is_undo=0)), count(*) FILTER (WHERE status IN"
        " (7,9) OR (status IN (1,2,3) AND is_undo=1)) FROM steps s WHERE s.op_id=g.op_id AND"
        " s.stage=g.stage)";
    int64_t wrong = -1;
    OK(r, dr_q_int(&r->q->r, &wrong, -1, &r->err, counts, ""));
    assert_int_equal(wrong, 0);
    OK(r, dr_q_int(&r->q->r, &wrong, -1, &r->err, stages, ""));
    assert_int_equal(wrong, 0);
}

/* --- acting ----------------------------------------------------------------------------------- */

/* True with one leased step, false when nothing is runnable. */
static DR_UNUSED bool lease(struct rig *r, struct dr_lease *l)
{
    uint32_t count = 7;
    OK(r, dr_queue_lease(r->q, &r->rules, l, 1, &count, &r->err));
    assert_true(count <= 1);
    return count == 1;
}

static DR_UNUSED void expect_no_lease(struct rig *r)
{
    struct dr_lease l = {};
    assert_false(lease(r, &l));
}

/* Lease, and insist that it is the n-th step of the operation. */
static DR_UNUSED void lease_step(struct rig *r, int64_t op_id, int n, struct dr_lease *l)
{
    assert_true(lease(r, l));
    assert_int_equal(l->op_id, op_id);
    assert_int_equal(l->step_id, step_of(r, op_id, n).id);
}

static DR_UNUSED void finish(struct rig *r, struct dr_lease *l, enum dr_outcome outcome)
{
    struct dr_finish f = {.outcome = outcome, .duration_ms = 5};
    f.error = outcome == DR_OUT_DONE || outcome == DR_OUT_RELEASE ? nullptr : "it broke";
    OK(r, dr_queue_finish(r->q, l, &f, true, &r->err));
    dr_lease_fini(l);
}

static DR_UNUSED void run_step(struct rig *r, int64_t op_id, int n, enum dr_outcome outcome)
{
    struct dr_lease l;
    lease_step(r, op_id, n, &l);
    finish(r, &l, outcome);
}

/* Lease and finish well until nothing is left; gives how many. */
static DR_UNUSED int run_all(struct rig *r)
{
    struct dr_lease l;
    int count = 0;
    while (lease(r, &l)) {
        finish(r, &l, DR_OUT_DONE);
        assert_true(++count < 10000);
    }
    return count;
}

static DR_UNUSED void desired_state(struct rig *r, int64_t op_id, enum dr_desired_state w)
{
    OK(r, dr_queue_set_desired_state(r->q, op_id, w, "bob@host", "because", &r->err));
}

static DR_UNUSED void refuse_desired_state(struct rig *r, int64_t op_id, enum dr_desired_state w,
                                           const char *part)
{
    struct dr_op before = op_of(r, op_id);
    assert_int_equal(dr_queue_set_desired_state(r->q, op_id, w, "bob@host", "because", &r->err),
                     DR_REFUSED);
    assert_names(r->err.msg, part);
    struct dr_op after = op_of(r, op_id);
    assert_memory_equal(&before, &after, sizeof before);
}

/* Make the leases and retries of all steps due now, as if their time had passed. */
static DR_UNUSED uint64_t sweep_late(struct rig *r)
{
    uint64_t moved = 0;
    raw_exec(r, "UPDATE steps SET next_attempt_at=1 WHERE status IN (1,2,3)");
    OK(r, dr_queue_sweep(r->q, &moved, &r->err));
    return moved;
}
