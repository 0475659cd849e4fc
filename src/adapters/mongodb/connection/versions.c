/* SPDX-License-Identifier: Apache-2.0 */
/* What differs between versions of MongoDB. 4.2, 5.0.3, 6.0, 7.0, 8.0 and 8.3 were checked on real
 * clusters; the rest follows the manual and the release notes. Pure. */
#include <string.h>

#include "adapters/mongodb/connection/connection.h"

#define TICKETS "wiredTiger.concurrentTransactions.write"

/* A row holds until the next one. */
static const struct mongodb_dialect dialects[] = {
    {.wire = 7, /* 4.0, 4.2 */
     .has_migration_locks = true,
     .cleanup_deletes = true,
     .member_delay = "slaveDelay",
     .write_tickets = TICKETS},
    {.wire = 9, /* 4.4 */
     .has_migration_locks = true,
     .has_delete_hint = true,
     .has_primary_shard = true,
     .member_delay = "slaveDelay",
     .write_tickets = TICKETS},
    {.wire = 13, /* 5.0 */
     .has_delete_hint = true,
     .has_primary_shard = true,
     .member_delay = "secondaryDelaySecs",
     .write_tickets = TICKETS},
    {.wire = 13, /* up to 5.3 */
     .since = "5.0.7",
     .has_delete_hint = true,
     .has_primary_shard = true,
     .deletes_from_capped = true,
     .member_delay = "secondaryDelaySecs",
     .write_tickets = TICKETS},
    {.wire = 17, /* 6.0 */
     .has_delete_hint = true,
     .has_primary_shard = true,
     .has_collection_uuid = true,
     .deletes_from_capped = true,
     .member_delay = "secondaryDelaySecs",
     .write_tickets = TICKETS},
    {.wire = 21, /* 7.0 */
     .has_delete_hint = true,
     .has_primary_shard = true,
     .has_collection_uuid = true,
     .deletes_from_capped = true,
     .deletes_from_time_series = true,
     .member_delay = "secondaryDelaySecs",
     .write_queue = TICKETS ".queueLength"},
    {.wire = 25, /* 8.0 */
     .has_delete_hint = true,
     .has_primary_shard = true,
     .has_collection_uuid = true,
     .deletes_from_capped = true,
     .deletes_from_time_series = true,
     .member_delay = "secondaryDelaySecs",
     .write_queue = "queues.execution.write.normalPriority.queueLength"},
};

static bool is_newer(const struct mongodb_dialect *d, const struct mongodb_store *s)
{
    return d->wire > s->wire ||
           (d->wire == s->wire && d->since != nullptr && strverscmp(d->since, s->version) > 0);
}

const struct mongodb_dialect *mongodb_dialect(const struct mongodb_store *s)
{
    size_t row = sizeof dialects / sizeof dialects[0] - 1;
    while (row > 0 && is_newer(&dialects[row], s)) {
        row--;
    }
    return &dialects[row];
}
