/* SPDX-License-Identifier: Apache-2.0 */
/* Owns a data folder, and tells other processes what the owner works on. A field is appended to the
 * lock file, so it counts only while the lock is held:
 *
 *   pid 12 on db1, operation 7
 *   pid 12 on db1, daemon
 *   pid 12 on db1, daemon at http://127.0.0.1:8350
 *
 * Of commands that share the folder, the file names the one that began last.
 * This is a stored format, which other versions of drover and scripts read. Do not reword it. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/str.h"
#include "base/words.h"
#include "engine/queue/daemons.h"
#include "engine/queue/db/queue_private.h"
#include "engine/queue/neighbours.h"

#define OPERATION ", operation "
#define DAEMON ", daemon"
#define DAEMON_AT DAEMON " at "

/* The leases of earlier owners: their processes are gone, what they did last is not known. */
enum dr_code dr_q_take_over(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char find[] = "SELECT op_id FROM steps WHERE " QUEUE_LEASED " AND status={leased}";
    static const char forget_owners[] =
        "UPDATE operations SET waiting='', waiting_cause='' WHERE ended_at=0 AND waiting<>'';"
        "UPDATE operations SET owner=0 WHERE owner>0;"
        "UPDATE heartbeats SET has_ended=1 WHERE has_ended=0";
    DR_TRY(dr_q_script(&q->w, forget_owners, err));
    for (;;) {
        int64_t op_id = 0;
        DR_TRY(dr_q_int(&q->w, &op_id, 0, err, find, ""));
        if (op_id == 0) {
            return DR_OK;
        }
        DR_TRY(dr_q_lose_leases(q, op_id, err));
    }
}

enum dr_code dr_q_fail_in_use(const struct dr_queue *q, struct dr_err *err)
{
    struct dr_owner owner;
    dr_queue_owner(q, &owner);
    return dr_fail(err, DR_BUSY,
                   "%s: in use by another drover (%s); control it with status, "
                   "pause or stop, or choose another folder",
                   q->dir, owner.holder[0] != '\0' ? owner.holder : "unknown");
}

enum dr_code dr_queue_lock_folder(struct dr_queue *q, struct dr_err *err)
{
    char host[DR_NAME_BYTES / 2];
    char content[256];
    if (q->owner_fd >= 0) {
        return DR_OK;
    }
    dr_queue_unshare_folder(q);
    if (dr_q_find_command(q, 0, nullptr, 0)) {
        return dr_q_fail_in_use(q, err);
    }
    dr_q_host_name(host);
    (void)snprintf(content, sizeof content, "pid %ld on %s", (long)getpid(), host);
    if (dr_queue_is_shared(q)) {
        DR_TRY(dr_dir_make(q->dir, err));
    }
    const enum dr_code rc = dr_file_lock(q->lock_path, content, &q->owner_fd, nullptr, 0, err);
    if (rc != DR_OK) {
        q->owner_fd = -1;
    }
    return rc != DR_BUSY ? rc : dr_q_fail_in_use(q, err);
}

enum dr_code dr_queue_own(struct dr_queue *q, struct dr_err *err)
{
    if (q->owner_fd >= 0 || dr_queue_is_shared(q)) {
        return DR_OK;
    }
    DR_TRY(dr_queue_lock_folder(q, err));
    enum dr_code rc = dr_q_commit(q, dr_q_take_over, nullptr, err);
    if (rc != DR_OK) {
        (void)close(q->owner_fd);
        q->owner_fd = -1;
    }
    return rc;
}

static bool is_folder_locked(const struct dr_queue *q, char *holder, size_t holder_bytes)
{
    if (q->owner_fd >= 0) {
        dr_copy_text(holder, holder_bytes, "this process");
        return true;
    }
    return dr_file_is_locked(q->lock_path, holder, holder_bytes) ||
           dr_q_find_command(q, 0, holder, holder_bytes);
}

bool dr_queue_is_owned(const struct dr_queue *q, char *holder, size_t holder_bytes)
{
    return dr_queue_is_shared(q) ? dr_q_has_daemon(q->r.queue, holder, holder_bytes)
                                 : is_folder_locked(q, holder, holder_bytes);
}

void dr_queue_announce_op(struct dr_queue *q, int64_t op_id)
{
    char self[DR_NAME_BYTES];
    if (q->owner_fd >= 0) {
        (void)dprintf(q->owner_fd, OPERATION "%lld", (long long)op_id);
    } else if (q->share_fd >= 0 && dr_q_find_command(q, q->owner, self, sizeof self) &&
               ftruncate(q->share_fd, 0) == 0 && lseek(q->share_fd, 0, SEEK_SET) == 0) {
        (void)dprintf(q->share_fd, "%s" OPERATION "%lld", self, (long long)op_id);
    }
}

void dr_queue_announce_daemon(struct dr_queue *q, const char *url)
{
    q->member.rank = url != nullptr ? QUEUE_RANK_SERVE : QUEUE_RANK_WORK;
    dr_copy_text(q->member.url, sizeof q->member.url, url != nullptr ? url : "");
    if (q->owner_fd >= 0) {
        (void)dprintf(q->owner_fd, "%s%s", url != nullptr ? DAEMON_AT : DAEMON,
                      url != nullptr ? url : "");
    }
}

/* What follows `key` in the field; NULL if the field has another key. */
static const char *value_of(const char *field, const char *key)
{
    return dr_starts_with(field, key) ? field + strlen(key) : nullptr;
}

/* Fills the rest from out->holder. */
static void read_field(struct dr_owner *out)
{
    const char *field = strchr(out->holder, ',');
    if (field == nullptr) {
        return;
    }
    const char *url = value_of(field, DAEMON_AT);
    const char *op = value_of(field, OPERATION);
    out->is_daemon = url != nullptr || strcmp(field, DAEMON) == 0;
    if (url != nullptr) {
        dr_copy_text(out->url, sizeof out->url, url);
    }
    if (op != nullptr) {
        (void)dr_parse_i64(op, &out->op_id);
    }
}

void dr_queue_owner(const struct dr_queue *q, struct dr_owner *out)
{
    *out = (struct dr_owner){};
    if (is_folder_locked(q, out->holder, sizeof out->holder)) {
        read_field(out);
    }
}

void dr_queue_owner_of_folder(const char *data_dir, struct dr_owner *out)
{
    DR_AUTO(free) char *path = dr_asprintf("%s/owner.lock", data_dir);
    *out = (struct dr_owner){};
    if (dr_file_is_locked(path, out->holder, sizeof out->holder)) {
        read_field(out);
    }
}
