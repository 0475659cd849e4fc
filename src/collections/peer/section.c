/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and changes the section that shares the log with the collections. Any thread. */
#include <inttypes.h>

#include "collections/peer/peer.h"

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
    enum dr_code rc = dr_propose(c, text, DR_CLUSTER_TIMEOUT_MS, &made, err);
    if (rc == DR_OK && made.result.code != DR_OK) {
        rc = dr_fail(err, made.result.code, "%s", made.result.message);
    }
    json_decref(made.result.value);
    return rc;
}
