/* SPDX-License-Identifier: Apache-2.0 */
/* Lets commands share a data folder. Any thread.
 *
 * Each holds a shared lock on DIR/owner.lock, which keeps out whoever needs the folder alone, in
 * any release. It also draws a number, locks the byte of DIR/commands.lock at that offset, and
 * writes the number into the column `owner` of its operations. The kernel drops the lock when the
 * process dies, so no timeout is needed, and a suspended process keeps what it has.
 *
 * The file begins with one lockable record for each duty, which says who did it last. */
#include "engine/queue/neighbours.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/file.h"
#include "engine/queue/daemons.h"
#include "engine/queue/db/queue_private.h"

/* A number is random, with the process id in its low bits. */
constexpr int PID_BITS = 22;
constexpr int NUMBER_MIN = 1 << PID_BITS;
constexpr int64_t EXCLUSIVE_TASK_MS_MAX = 60000;
constexpr int64_t EXCLUSIVE_TASK_PAUSE_MS = 10;

static char *commands_path(const struct dr_queue *q)
{
    return dr_asprintf("%s/commands.lock", q->dir);
}

static bool lock_byte(int fd, short type, int64_t offset)
{
    struct flock lock = {.l_type = type, .l_whence = SEEK_SET, .l_start = offset, .l_len = 1};
    return fcntl(fd, F_OFD_SETLK, &lock) == 0;
}

bool dr_q_find_command(const struct dr_queue *q, int64_t number, char *holder, size_t holder_bytes)
{
    char host[DR_NAME_BYTES / 2];
    struct flock lock = {.l_type = F_RDLCK,
                         .l_whence = SEEK_SET,
                         .l_start = number != 0 ? number : NUMBER_MIN,
                         .l_len = number != 0};
    DR_AUTO(free) char *path = commands_path(q);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    /* In doubt a command is alive. */
    const bool is_alive = fd < 0 ? number != 0 && errno != ENOENT
                                 : fcntl(fd, F_OFD_GETLK, &lock) != 0 || lock.l_type != F_UNLCK;
    if (fd >= 0) {
        (void)close(fd);
    }
    if (is_alive && holder != nullptr) {
        dr_q_host_name(host);
        (void)snprintf(holder, holder_bytes, "pid %ld on %s", (long)(lock.l_start % NUMBER_MIN),
                       host);
    }
    return is_alive;
}

bool dr_queue_shares_folder(const struct dr_queue *q)
{
    return !dr_queue_is_shared(q) && q->owner != 0;
}

/* ---- who owns an operation ---- */

static enum dr_code read_owner(struct queue_conn *c, int64_t op_id, int64_t *out,
                               struct dr_err *err)
{
    return dr_q_int(c, out, 0, err, "SELECT owner FROM operations WHERE id=?", "i", op_id);
}

bool dr_queue_may_work_on(struct dr_queue *q, int64_t op_id)
{
    int64_t owner = 0;
    return !dr_queue_shares_folder(q) || read_owner(&q->r, op_id, &owner, nullptr) != DR_OK ||
           owner == q->owner;
}

bool dr_queue_is_neighbours(struct dr_queue *q, int64_t op_id, char holder[DR_NAME_BYTES])
{
    int64_t owner = 0;
    return !dr_queue_is_shared(q) && read_owner(&q->r, op_id, &owner, nullptr) == DR_OK &&
           owner != 0 && owner != q->owner && dr_q_find_command(q, owner, holder, DR_NAME_BYTES);
}

bool dr_queue_is_attended(struct dr_queue *q, int64_t op_id, char *holder, size_t holder_bytes)
{
    int64_t owner = 0;
    if (dr_queue_is_shared(q) || !dr_q_find_command(q, 0, nullptr, 0)) {
        return dr_queue_is_owned(q, holder, holder_bytes);
    }
    return read_owner(&q->r, op_id, &owner, nullptr) == DR_OK && owner != 0 &&
           dr_q_find_command(q, owner, holder, holder_bytes);
}

/* An operation whose process has ended, or 0. Owner 0 had the folder alone. */
static enum dr_code find_orphan(struct queue_conn *c, int64_t *op_id_out, struct dr_err *err)
{
    static const char next[] =
        "SELECT min(id) FROM (SELECT id, owner FROM operations WHERE owner>0 UNION ALL"
        " SELECT id, owner FROM operations WHERE ended_at=0 AND steps_leased>0) AS owned"
        " WHERE id+0>? AND owner<>?";
    int64_t owner = 0;
    *op_id_out = 0;
    do {
        DR_TRY(dr_q_int(c, op_id_out, 0, err, next, "ii", *op_id_out, (int64_t)c->queue->owner));
        DR_TRY(read_owner(c, *op_id_out, &owner, err));
    } while (owner != 0 && dr_q_find_command(c->queue, owner, nullptr, 0));
    return DR_OK;
}

static enum dr_code run_free_orphans(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char disown[] =
        "UPDATE operations SET owner=0, waiting='', waiting_cause='' WHERE id=?";
    static const char count[] = "SELECT steps_leased FROM operations WHERE id=?";
    for (;;) {
        int64_t op_id = 0, leased = 0;
        DR_TRY(find_orphan(&q->w, &op_id, err));
        if (op_id == 0) {
            return DR_OK;
        }
        DR_TRY(dr_q_run(&q->w, err, disown, "i", op_id));
        DR_TRY(dr_q_int(&q->w, &leased, 0, err, count, "i", op_id));
        DR_TRY(leased > 0 ? dr_q_lose_leases(q, op_id, err) : DR_OK);
    }
}

static enum dr_code run_take(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char take[] = "UPDATE operations SET owner=?1 WHERE id=?2 AND owner IN (0, ?1)";
    const int64_t *op_id = job->arg;
    uint64_t changed = 0;
    DR_TRY(run_free_orphans(q, job, err));
    DR_TRY(dr_q_change(&q->w, &changed, err, take, "ii", (int64_t)q->owner, *op_id));
    return changed > 0 ? DR_OK
                       : dr_fail(err, DR_BUSY, "operation %lld is in use by another drover",
                                 (long long)*op_id);
}

enum dr_code dr_queue_take(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    return dr_q_commit(q, run_take, &op_id, err);
}

/* The clean-up of an atomic operation may need the catalog. */
#define HAS_CLEANUP_TASKS                                                                          \
    " WHERE owner=0 AND ended_at<>0 AND id IN (SELECT id FROM operations "                         \
    "WHERE " QUEUE_MANIFEST_DUE " UNION ALL SELECT op_id FROM cleanups c WHERE is_done=0 AND"      \
    " (SELECT atomic FROM operations WHERE id=c.op_id)=0)"

static enum dr_code run_take_cleanup_tasks(struct dr_queue *q, struct queue_job *job,
                                           struct dr_err *err)
{
    DR_TRY(run_free_orphans(q, job, err));
    return dr_q_run(&q->w, err, "UPDATE operations SET owner=?" HAS_CLEANUP_TASKS, "i",
                    (int64_t)q->owner);
}

enum dr_code dr_queue_take_cleanup_tasks(struct dr_queue *q, struct dr_err *err)
{
    int64_t orphan = 0, cleanup_tasks = 0;
    DR_TRY(find_orphan(&q->r, &orphan, err));
    DR_TRY(dr_q_int(&q->r, &cleanup_tasks, 0, err,
                    "SELECT count(*) FROM operations" HAS_CLEANUP_TASKS, ""));
    return orphan != 0 || cleanup_tasks > 0 ? dr_q_commit(q, run_take_cleanup_tasks, nullptr, err)
                                            : DR_OK;
}

static enum dr_code run_give_up(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] =
        "UPDATE operations SET owner=0 WHERE id=? AND owner=? AND steps_leased=0";
    return dr_q_run(&q->w, err, sql, "ii", *(const int64_t *)job->arg, (int64_t)q->owner);
}

enum dr_code dr_queue_give_up(struct dr_queue *q, bool (*keeps)(void *arg, int64_t op_id),
                              void *arg, struct dr_err *err)
{
    static const char next[] = "SELECT min(id) FROM operations WHERE id>? AND owner=? AND owner>0";
    for (int64_t op_id = 0;;) {
        DR_TRY(dr_q_int(&q->r, &op_id, 0, err, next, "ii", op_id, (int64_t)q->owner));
        if (op_id == 0) {
            return DR_OK;
        }
        DR_TRY(keeps(arg, op_id) ? DR_OK : dr_q_commit(q, run_give_up, &op_id, err));
    }
}

/* ---- joining and leaving ---- */

static enum dr_code run_join(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    int64_t owned = 0;
    DR_TRY(run_free_orphans(q, job, err));
    DR_TRY(dr_q_int(&q->w, &owned, 0, err, "SELECT count(*) FROM operations WHERE owner>0", ""));
    return owned == 0 ? dr_q_take_over(q, job, err) : DR_OK;
}

static enum dr_code join(struct dr_queue *q, struct dr_err *err)
{
    DR_AUTO(free) char *path = commands_path(q);
    DR_TRY(dr_file_open(q->lock_path, O_RDWR | O_CREAT, &q->share_fd, err));
    if (flock(q->share_fd, LOCK_SH | LOCK_NB) != 0) {
        return errno == EWOULDBLOCK ? dr_q_fail_in_use(q, err)
                                    : dr_fail_errno(err, errno, "lock", q->lock_path);
    }
    DR_TRY(dr_file_open(path, O_RDWR | O_CREAT, &q->commands_fd, err));
    q->owner = ((int64_t)(dr_random() >> 34U) + 1) * NUMBER_MIN + getpid() % NUMBER_MIN;
    /* What an earlier owner has announced is no longer true. */
    if (!lock_byte(q->commands_fd, F_WRLCK, q->owner) || ftruncate(q->share_fd, 0) != 0) {
        return dr_fail_errno(err, errno, "lock", path);
    }
    return dr_q_commit(q, run_join, nullptr, err);
}

enum dr_code dr_queue_share_folder(struct dr_queue *q, struct dr_err *err)
{
    if (dr_queue_is_shared(q) || q->owner_fd >= 0 || q->share_fd >= 0) {
        return DR_OK;
    }
    const enum dr_code rc = join(q, err);
    if (rc != DR_OK) {
        dr_queue_unshare_folder(q);
    }
    return rc;
}

void dr_queue_unshare_folder(struct dr_queue *q)
{
    if (q->commands_fd >= 0) {
        (void)close(q->commands_fd);
        q->owner = 0;
    }
    if (q->share_fd >= 0) {
        (void)close(q->share_fd);
    }
    q->share_fd = q->commands_fd = -1;
}

/* ---- duties ---- */

struct exclusive_task_record {
    int64_t number, term;
};

static int64_t offset_of(enum dr_exclusive_task exclusive_task)
{
    return (int64_t)(exclusive_task * sizeof(struct exclusive_task_record));
}

int64_t dr_queue_begin_exclusive_task(struct dr_queue *q, enum dr_exclusive_task exclusive_task,
                                      bool waits)
{
    const dr_mono_ms begin = dr_mono_now();
    struct exclusive_task_record last = {};
    if (!dr_queue_shares_folder(q)) {
        return dr_queue_begin_leading(q);
    }
    while (!lock_byte(q->commands_fd, F_WRLCK, offset_of(exclusive_task))) {
        if (!waits || dr_mono_now() - begin >= EXCLUSIVE_TASK_MS_MAX) {
            return 0;
        }
        (void)dr_wait_ms(EXCLUSIVE_TASK_PAUSE_MS, nullptr, nullptr);
    }
    if (pread(q->commands_fd, &last, sizeof last, offset_of(exclusive_task)) < 0 ||
        last.number != q->owner) {
        last = (struct exclusive_task_record){q->owner, (int64_t)(dr_random() >> 1U | 1U)};
        const ssize_t ignored =
            pwrite(q->commands_fd, &last, sizeof last, offset_of(exclusive_task));
        (void)ignored; /* then each turn has a new term */
    }
    return last.term;
}

void dr_queue_end_exclusive_task(struct dr_queue *q, enum dr_exclusive_task exclusive_task)
{
    if (dr_queue_shares_folder(q)) {
        (void)lock_byte(q->commands_fd, F_UNLCK, offset_of(exclusive_task));
    } else {
        dr_queue_end_leading(q);
    }
}
