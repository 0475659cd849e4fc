/* SPDX-License-Identifier: Apache-2.0 */
/* Tells other processes what the owner of a data folder works on. A field is appended to the lock
 * file, so it counts only while the lock is held:
 *
 *   pid 12 on db1, operation 7
 *   pid 12 on db1, daemon
 *   pid 12 on db1, daemon at http://127.0.0.1:8350
 *
 * This is a stored format, which other versions of drover and scripts read. Do not reword it. */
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

/* What follows `key` in the field; NULL if the field has another key. */
static const char *value_of(const char *field, const char *key)
{
    return strncmp(field, key, strlen(key)) == 0 ? field + strlen(key) : NULL;
}

void dr_queue_owner(const struct dr_queue *q, struct dr_owner *out)
{
    *out = (struct dr_owner){0};
    if (!dr_queue_is_owned(q, out->holder, sizeof out->holder)) {
        return;
    }
    const char *field = strchr(out->holder, ',');
    if (field == NULL) {
        return;
    }
    const char *url = value_of(field, DAEMON_AT);
    const char *op = value_of(field, OPERATION);
    out->is_daemon = url != NULL || strcmp(field, DAEMON) == 0;
    if (url != NULL) {
        dr_copy_text(out->url, sizeof out->url, url);
    }
    if (op != NULL) {
        (void)dr_parse_i64(op, &out->op_id);
    }
}
