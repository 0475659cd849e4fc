/* SPDX-License-Identifier: Apache-2.0 */
/* Takes the clear passwords of earlier releases out of a stand-alone peer, before it starts.
 *
 * The section proposes entries that replace them. Snapshots then make libraft delete the older
 * segments and snapshots. A file says that this is done; after a crash it is all done again.
 * The peers of a cluster may have different keys, so their state is left as it is. */
#include <sys/stat.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/fault.h"
#include "base/file.h"
#include "base/json_build.h"
#include "collections/cluster/cluster_private.h"
#include "collections/cluster/tuned.h"

constexpr int SNAPSHOTS_KEPT = 2; /* by libraft */
constexpr int64_t POLL_MS = 5;

static enum dr_code seal_section(struct dr_cluster *c, struct dr_err *err)
{
    DR_AUTO(catalog) struct dr_catalog *cat = nullptr;
    DR_AUTO(json) json_t *entries = json_array();
    DR_TRY(dr_cluster_read(c, nullptr, &cat, err));
    DR_TRY(c->section->list_sealing_entries(dr_catalog_section(cat), entries, err));
    DR_JSON_EACH (entry, entries) {
        DR_TRY(dr_cluster_change_section(c, entry, err));
    }
    return dr_fault_pass("catalog.passwords-sealed", err);
}

/* Returns when a snapshot has all that was in the log before. Each barrier is an entry, which
 * starts a snapshot unless one is being written. */
static enum dr_code await_snapshot(struct dr_cluster *c, struct dr_err *err)
{
    DR_AUTO(free) struct dr_node_status *s = dr_calloc(1, sizeof *s);
    const dr_mono_ms until = dr_mono_now() + DR_CLUSTER_TIMEOUT_MS;
    dr_node_status(c->node, s);
    const uint64_t last_index = s->last_index;
    while (s->snapshot_index <= last_index) {
        struct dr_node_answer answer = {};
        if (dr_mono_now() > until) {
            return dr_fail(err, DR_BUSY, "no snapshot was written in time");
        }
        DR_TRY(dr_node_barrier(c->node, DR_CLUSTER_TIMEOUT_MS, &answer, err));
        (void)dr_wait_ms(POLL_MS, nullptr, nullptr);
        dr_node_status(c->node, s);
    }
    return DR_OK;
}

static enum dr_code replace_log(const struct dr_cluster_config *config, struct dr_err *err)
{
    const struct cluster_tuning tuning = {.snapshot_threshold = 1, .snapshot_trailing = 1};
    struct dr_cluster *c = nullptr;
    DR_TRY(dr_cluster_start_tuned(config, &tuning, &c, err));
    enum dr_code rc = seal_section(c, err);
    for (int i = 0; rc == DR_OK && i < SNAPSHOTS_KEPT; i++) {
        rc = await_snapshot(c, err);
    }
    dr_cluster_stop(c);
    return rc;
}

/* The key must be one that the folder's owner will find. */
static bool is_owner(const char *dir)
{
    struct stat status;
    return stat(dir, &status) == 0 && status.st_uid == geteuid();
}

enum dr_code dr_upgrade_seal_passwords(const struct dr_cluster_config *config, struct dr_err *err)
{
    DR_AUTO(free) char *mark = dr_asprintf("%s/sealed", config->dir);
    if (config->raft_listen != nullptr || config->section == nullptr || access(mark, F_OK) == 0) {
        return DR_OK;
    }
    DR_TRY(dr_dir_make(config->dir, err));
    if (!is_owner(config->dir)) {
        return DR_OK;
    }
    if (dr_node_has_log(config->dir)) {
        DR_TRY(replace_log(config, err));
    }
    return dr_file_replace(mark, "", 0, err);
}
