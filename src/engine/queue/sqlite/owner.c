/* SPDX-License-Identifier: Apache-2.0 */
/* Tells other processes what the owner of a data folder works on. The text is appended to the lock
 * file, so it counts only while the lock is held:
 *
 *   pid 12 on db1, operation 7
 *   pid 12 on db1, daemon
 *   pid 12 on db1, daemon at http://127.0.0.1:8350 */
#include <stdio.h>
#include <string.h>

#include "base/str.h"
#include "engine/queue/sqlite/queue_private.h"

#define OPERATION ", operation "
#define DAEMON ", daemon"
#define DAEMON_AT DAEMON " at "

void dr_queue_announce_op(struct dr_queue *q, int64_t op_id)
{
    (void)dprintf(q->owner_fd, OPERATION "%lld", (long long)op_id);
}

void dr_queue_announce_daemon(struct dr_queue *q, const char *url)
{
    (void)dprintf(q->owner_fd, "%s%s", url != NULL ? DAEMON_AT : DAEMON, url != NULL ? url : "");
}

void dr_queue_owner(const struct dr_queue *q, struct dr_owner *out)
{
    *out = (struct dr_owner){0};
    if (!dr_queue_is_owned(q, out->holder, sizeof out->holder)) {
        return;
    }
    const char *url = strstr(out->holder, DAEMON_AT);
    const char *op = strstr(out->holder, OPERATION);
    out->is_daemon = strstr(out->holder, DAEMON) != NULL;
    if (url != NULL) {
        dr_copy_text(out->url, sizeof out->url, url + strlen(DAEMON_AT));
    }
    if (op != NULL) {
        (void)dr_parse_i64(op + strlen(OPERATION), &out->op_id);
    }
}
