/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of this folder share. */
#pragma once

#include <sodium.h>

#include "archive/keys/keys.h"

constexpr size_t KEYS_SEALED_BYTES = crypto_box_SEALBYTES + DR_CIPHER_KEY_BYTES;

struct key_file {
    struct dr_public_keys public;
    uint8_t secret[DR_KEYS_MAX][crypto_box_SECRETKEYBYTES];
};
/* DR_REFUSED if it is missing, unreadable or not a key file. */
DR_MUST enum dr_code key_file_read(const char *path, struct key_file *out, struct dr_err *err);

/* Opens a data key that was sealed for the key `id`. False if the keyring, as dr_keyring_own last
 * read it, cannot. */
bool keyring_unseal(const char *id, const uint8_t sealed[KEYS_SEALED_BYTES],
                    struct dr_cipher_key *out);
/* The cache of data keys. A key that is not set removes the entry. */
void keyring_remember(const char *uid, const struct dr_cipher_key *key);
bool keyring_recall(const char *uid, struct dr_cipher_key *out);
