/* SPDX-License-Identifier: Apache-2.0 */
/* Notes on a node that its cluster has gone on without another node. Manticore forgets that in a
 * restart, and the copy that missed updates and deletions may well have more rows. */
#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/str.h"
#include "tables/manticore/site_private.h"

static struct site_name key_of(const struct manticore_site *s, const struct site_node *n,
                               const struct site_node *other, size_t shard)
{
    struct site_name key;
    (void)snprintf(key.text, sizeof key.text, "%.32s is ahead of %.64s",
                   site_cluster_of(s, n, shard).text, other->name);
    return key;
}

/* The time of the note, or 0. */
static int64_t ahead_since(const struct manticore_site *s, const struct site_node *n,
                           const struct site_node *other, size_t shard)
{
    int64_t since = 0;
    return dr_parse_i64(site_noted(s, n, key_of(s, n, other, shard).text), &since) ? since : 0;
}

bool site_is_behind(const struct manticore_site *s, const struct site_node *n, size_t shard)
{
    const struct site_set holders = site_holders(s, shard);
    bool is = false;
    for (uint32_t i = 0; !is && i < holders.count; i++) {
        is = ahead_since(s, holders.node[i], n, shard) > ahead_since(s, n, holders.node[i], shard);
    }
    return is;
}

/* A node that started a cluster of its own beside a holder that answers is not ahead of that
 * holder. */
static bool goes_on_without_silent_holders(const struct manticore_site *s,
                                           const struct site_node *n, size_t shard)
{
    const struct site_set holders = site_holders(s, shard);
    bool does = !site_misses_member(s, n, site_cluster_of(s, n, shard).text);
    for (uint32_t i = 0; does && i < holders.count; i++) {
        does = holders.node[i]->facts == NULL || site_in_sync(s, n, holders.node[i], shard);
    }
    return does;
}

static enum dr_code note_lead(struct manticore_site *s, struct site_node *n,
                              const struct site_node *other, size_t shard, struct dr_err *err)
{
    const struct site_name key = key_of(s, n, other, shard);
    struct site_name value = {""};
    if (ahead_since(s, n, other, shard) > 0) {
        if (!site_in_sync(s, n, other, shard)) {
            return DR_OK;
        }
    } else if (other->facts == NULL && goes_on_without_silent_holders(s, n, shard)) {
        (void)snprintf(value.text, sizeof value.text, "%" PRId64, dr_wall_now());
    } else {
        return DR_OK;
    }
    DR_TRY(site_look(s, n, err)); /* checks whose table it is */
    DR_TRY(site_note(s, n, key.text, value.text, err));
    return site_look(s, n, err);
}

enum dr_code site_note_leads(struct manticore_site *s, struct site_node *n, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    if (!site_is_serving(n) || site_noted(s, n, "uuid")[0] == '\0') {
        return DR_OK;
    }
    for (size_t shard = 0; shard < s->shard_count; shard++) {
        const struct site_set holders = site_holders(s, shard);
        for (uint32_t i = 0; rc == DR_OK && site_set_has(&holders, n) && i < holders.count; i++) {
            rc = holders.node[i] == n ? DR_OK : note_lead(s, n, holders.node[i], shard, err);
        }
    }
    return rc;
}
