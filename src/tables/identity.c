/* SPDX-License-Identifier: Apache-2.0 */
/* An identity is "INODE-BIRTH", followed by "+peer" for a peer of a cluster. */
#include "tables/identity.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "store/shard_admin.h"
#include "tables/record.h"

static bool is_peer(const char *data_dir)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/cluster/peer.json", data_dir);
    json_t *peer = json_load_file(path, 0, NULL);
    const char *raft = dr_record_text(peer, "raft");
    bool has_address = raft[0] != '\0' && strcmp(raft, "embedded") != 0;
    json_decref(peer);
    return has_address;
}

struct dr_identity dr_identity_of(const struct dr_catalog_port *port)
{
    struct dr_identity self = {""};
    struct statx folder;
    if (port != NULL && port->data_dir != NULL &&
        statx(AT_FDCWD, port->data_dir, 0, STATX_INO | STATX_BTIME, &folder) == 0) {
        if ((folder.stx_mask & STATX_BTIME) == 0) {
            folder.stx_btime = (struct statx_timestamp){0};
        }
        (void)snprintf(self.text, sizeof self.text, "%llx-%llx.%x%s",
                       (unsigned long long)folder.stx_ino,
                       (unsigned long long)folder.stx_btime.tv_sec, folder.stx_btime.tv_nsec,
                       is_peer(port->data_dir) ? "+peer" : "");
    }
    return self;
}

bool dr_identity_owns(const struct dr_identity *self, const char *claim, bool is_listed)
{
    size_t own = strcspn(self->text, "+");
    size_t other = strcspn(claim, "+");
    return (own == other && strncmp(self->text, claim, own) == 0) ||
           (is_listed && self->text[own] == '+' && claim[other] == '+');
}

enum dr_code dr_identity_check(const struct dr_identity *self, struct dr_store *node,
                               const struct dr_shard_id *id, bool *is_claimed_out,
                               struct dr_err *err)
{
    json_t *owners = NULL;
    enum dr_code rc = dr_shard_is_supported(node) ? dr_shard_owners(node, &owners, err) : DR_OK;
    const char *claim = dr_record_text(owners, id->owner);
    *is_claimed_out = claim[0] != '\0';
    if (*is_claimed_out && !dr_identity_owns(self, claim, true)) {
        rc = dr_fail(err, DR_REFUSED,
                     "table %s belongs to another data folder, of which this one is a copy. If the "
                     "other folder is gone for good: drover table adopt %s",
                     id->table, id->table);
    }
    json_decref(owners);
    return rc;
}
