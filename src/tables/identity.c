/* SPDX-License-Identifier: Apache-2.0 */
/* An identity is "INODE-BIRTH", followed by "+peer" for a peer of a cluster. */
#include "tables/identity.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/str.h"
#include "shard_admin/admin.h"
#include "tables/catalog/record.h"

static bool is_peer(const char *data_dir)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/cluster/peer.json", data_dir);
    DR_AUTO(json) json_t *peer = json_load_file(path, 0, nullptr);
    const char *raft = dr_json_get_string(peer, "raft");
    return raft[0] != '\0' && strcmp(raft, "embedded") != 0;
}

#define ORIGIN "%s/cluster/origin.json"

/* A peer notes the identity of its folder inside it. In a copy, the note names another folder. */
static bool is_original(const char *data_dir, const char *identity)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, ORIGIN, data_dir);
    DR_AUTO(json) json_t *note = json_load_file(path, 0, nullptr);
    if (note == nullptr) {
        char text[2 * DR_IDENTITY_BYTES];
        (void)snprintf(text, sizeof text, "{\"folder\": \"%s\"}\n", identity);
        enum dr_code written = dr_file_replace(path, text, strlen(text), nullptr);
        (void)written; /* the next call tries again */
        return true;
    }
    return strcmp(dr_json_get_string(note, "folder"), identity) == 0;
}

enum dr_code dr_identity_adopt(const struct dr_catalog_port *port, struct dr_err *err)
{
    char path[PATH_MAX];
    if (port->data_dir == nullptr) {
        return DR_OK;
    }
    (void)snprintf(path, sizeof path, ORIGIN, port->data_dir);
    return unlink(path) == 0 || errno == ENOENT ? DR_OK : dr_fail_errno(err, errno, "remove", path);
}

struct dr_identity dr_identity_of(const struct dr_catalog_port *port)
{
    struct dr_identity self = {""};
    struct statx folder;
    if (port != nullptr && port->data_dir != nullptr &&
        statx(AT_FDCWD, port->data_dir, 0, STATX_INO | STATX_BTIME, &folder) == 0) {
        if ((folder.stx_mask & STATX_BTIME) == 0) {
            folder.stx_btime = (struct statx_timestamp){};
        }
        (void)snprintf(self.text, sizeof self.text, "%llx-%llx.%x",
                       (unsigned long long)folder.stx_ino,
                       (unsigned long long)folder.stx_btime.tv_sec, folder.stx_btime.tv_nsec);
        if (is_peer(port->data_dir) && is_original(port->data_dir, self.text)) {
            size_t used = strlen(self.text);
            dr_copy_text(self.text + used, sizeof self.text - used, "+peer");
        }
    }
    return self;
}

bool dr_identity_is_peer(const struct dr_identity *self)
{
    return strchr(self->text, '+') != nullptr;
}

bool dr_identity_owns(const struct dr_identity *self, const char *claim, bool is_listed)
{
    size_t own = strcspn(self->text, "+");
    size_t other = strcspn(claim, "+");
    return (own == other && strncmp(self->text, claim, own) == 0) ||
           (is_listed && dr_identity_is_peer(self) && claim[other] == '+');
}

enum dr_code dr_identity_check(const struct dr_identity *self, struct dr_store *node,
                               const struct dr_shard_id *id, bool *is_claimed_out,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *owners = nullptr;
    enum dr_code rc = dr_shard_is_supported(node) ? dr_shard_owners(node, &owners, err) : DR_OK;
    const char *claim = dr_json_get_string(owners, id->owner);
    *is_claimed_out = claim[0] != '\0';
    if (*is_claimed_out && !dr_identity_owns(self, claim, true)) {
        return dr_fail(
            err, DR_REFUSED,
            "table %s belongs to another data folder, of which this one is a copy. If the "
            "other folder is gone for good: drover table adopt %s",
            id->table, id->table);
    }
    return rc;
}

enum dr_code dr_identity_is_holder(const json_t *record, struct dr_store *node,
                                   const struct dr_shard_id *id, bool *out, struct dr_err *err)
{
    const json_t *holders = json_object_get(dr_record_shard(record, id->name), "holders");
    enum dr_code rc = DR_OK;
    *out = false;
    if (strcmp(dr_json_get_string(record, "uuid"), id->owner) != 0) {
        return DR_OK;
    }
    for (size_t i = 0; rc == DR_OK && !*out && i < json_array_size(holders); i++) {
        struct dr_store *holder = nullptr;
        const char *name = json_string_value(json_array_get(holders, i));
        DR_TRY(dr_shard_open(dr_record_node_url(record, name), &holder, nullptr, err));
        rc = dr_shard_is_same_copy(node, holder, id, out, err);
        dr_store_close(holder);
    }
    return rc;
}
