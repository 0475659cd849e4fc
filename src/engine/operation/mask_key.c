/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the key of hashed masks. Any thread. */
#include "engine/operation/mask_key.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/file.h"
#include "engine/queue/erasures.h"

constexpr int SECRET_BYTES_MIN = 16;
constexpr size_t SECRET_BYTES_MAX = 4096;

static enum dr_code read_key_file(const char *path, struct dr_mask_keys *keys, struct dr_err *err)
{
    DR_AUTO(free) char *secret = nullptr;
    size_t bytes = 0;
    enum dr_code rc = dr_file_load(path, SECRET_BYTES_MAX, &secret, &bytes, err);
    while (rc == DR_OK && bytes > 0 && isspace((unsigned char)secret[bytes - 1])) {
        bytes--;
    }
    if (rc == DR_OK && bytes < SECRET_BYTES_MIN) {
        rc = dr_fail(err, DR_INPUT, "%s has fewer than %d bytes", path, SECRET_BYTES_MIN);
    }
    if (rc == DR_OK) {
        dr_mask_derive_key(secret, bytes, keys);
        explicit_bzero(secret, bytes);
    } else {
        dr_wrap(err, "DROVER_MASK_KEY_FILE");
    }
    return rc;
}

static const char *key_file(void)
{
    const char *path = getenv("DROVER_MASK_KEY_FILE");
    return path != nullptr && path[0] != '\0' ? path : nullptr;
}

enum dr_code dr_mask_key_load(struct dr_queue *q, bool may_make, struct dr_mask_keys *keys,
                              struct dr_err *err)
{
    char secret[DR_HASH_KEY_BYTES];
    if (key_file() != nullptr) {
        return read_key_file(key_file(), keys, err);
    }
    enum dr_code rc = dr_queue_hash_key(q, may_make, secret, err);
    if (rc == DR_OK) {
        dr_mask_derive_key(secret, strlen(secret), keys);
    }
    explicit_bzero(secret, sizeof secret);
    return rc;
}

enum dr_code dr_mask_key_check(struct dr_err *err)
{
    struct dr_mask_keys keys = {};
    const enum dr_code rc = key_file() == nullptr ? DR_OK : read_key_file(key_file(), &keys, err);
    dr_cipher_key_wipe(&keys.key);
    return rc;
}
