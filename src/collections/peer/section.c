/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and changes the section that shares the log with the collections. Any thread. */
#include <inttypes.h>

#include "base/backoff.h"
#include "collections/peer/peer.h"

constexpr int64_t ANNOUNCE_PAUSE_MS = 10;

static enum dr_code catch_up(struct dr_cluster *c, uint64_t timeout_ms, struct dr_err *err)
{
    if (dr_cluster_catch_up(c, timeout_ms)) {
        return DR_OK;
    }
    return dr_fail(err, DR_UNREACHABLE,
                   "this peer has not caught up with the catalog within %" PRIu64
                   " s: are most of its peers reachable?",
                   timeout_ms / 1000);
}

enum dr_code dr_cluster_read(struct dr_cluster *c, const struct dr_cluster_caller *who,
                             struct dr_catalog **out, struct dr_err *err)
{
    enum dr_code rc = catch_up(c, dr_caller_timeout(who), err);
    *out = rc == DR_OK ? dr_cluster_catalog(c) : nullptr;
    return rc;
}

/* An old peer would take these entries for mistakes and hold another state than the others. Our own
 * announcement may still be on its way: that is waited for. */
static enum dr_code check_peers(struct dr_cluster *c, struct dr_err *err)
{
    dr_mono_ms until = dr_mono_now() + DR_CLUSTER_TIMEOUT_MS;
    for (;;) {
        struct dr_catalog *cat = dr_cluster_catalog(c);
        const struct dr_peer *self = dr_catalog_peer(cat, c->id);
        bool is_good = dr_catalog_all_understand(cat, c->section->format);
        uint64_t old_id = 0;
        for (uint32_t i = 0; i < dr_catalog_peer_count(cat); i++) {
            const struct dr_peer *p = dr_catalog_peer_at(cat, i);
            old_id = p->format < c->section->format && p->id != c->id ? p->id : old_id;
        }
        bool is_self_old = self == nullptr || self->format < c->section->format;
        dr_catalog_unref(cat);
        if (is_good) {
            return DR_OK;
        }
        if (old_id != 0) {
            return dr_fail(err, DR_UNSUPPORTED,
                           "peer %" PRIu64 " does not understand %s: update its "
                           "program, or remove it from the cluster",
                           old_id, c->section->title);
        }
        if (!is_self_old || dr_mono_now() >= until ||
            dr_wait_ms(ANNOUNCE_PAUSE_MS, dr_cluster_is_stopping, c)) {
            return dr_fail(err, DR_UNREACHABLE,
                           "this peer could not announce itself to the catalog within %d s",
                           DR_CLUSTER_TIMEOUT_MS / 1000);
        }
    }
}

enum dr_code dr_cluster_change_section(struct dr_cluster *c, const json_t *entry,
                                       struct dr_err *err)
{
    if (!json_is_object(entry)) {
        return dr_fail(err, DR_INPUT, "a catalog entry is a JSON object");
    }
    struct proposal made = {};
    DR_AUTO(json) json_t *whole = json_pack("{s:i}", "v", (int)c->section->format);
    DR_AUTO(free)
    char *text = json_object_update(whole, (json_t *)entry) == 0 ? dr_json_text(whole) : nullptr;
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(catch_up(c, DR_CLUSTER_TIMEOUT_MS, err));
    DR_TRY(check_peers(c, err));
    enum dr_code rc = dr_propose(c, text, DR_CLUSTER_TIMEOUT_MS, &made, err);
    if (rc == DR_OK && made.result.code != DR_OK) {
        rc = dr_fail(err, made.result.code, "%s", made.result.message);
    }
    json_decref(made.result.value);
    return rc;
}
