/* SPDX-License-Identifier: Apache-2.0 */
/* Authenticated encryption with libsodium: XChaCha20-Poly1305 with a random nonce. A sealed message
 * is the nonce, the ciphertext and the tag. Any thread. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

constexpr size_t DR_CIPHER_KEY_BYTES = 32;
constexpr size_t DR_CIPHER_NONCE_BYTES = 24;
constexpr size_t DR_CIPHER_OVERHEAD_BYTES = 40;

struct dr_cipher_key { /* zeroed: no key, and nothing is encrypted */
    bool is_set;
    uint8_t bytes[DR_CIPHER_KEY_BYTES];
};

/* Prepares libsodium. The functions here call it themselves. */
void dr_cipher_start(void);
void dr_cipher_key_make(struct dr_cipher_key *out);
void dr_cipher_key_wipe(struct dr_cipher_key *key);

/* Seals in place. The `bytes` to encrypt begin DR_CIPHER_NONCE_BYTES into `message`, which has room
 * for DR_CIPHER_OVERHEAD_BYTES more than `bytes`. Opening needs the same `label`. */
void dr_cipher_seal(const struct dr_cipher_key *key, const void *label, size_t label_bytes,
                    uint8_t *message, size_t bytes);
/* Writes DR_CIPHER_OVERHEAD_BYTES fewer than `bytes`. False unless the message is authentic. */
DR_MUST bool dr_cipher_open(const struct dr_cipher_key *key, const void *label, size_t label_bytes,
                            const uint8_t *message, size_t bytes, void *plain_out);

/* A sealed text in base64; dr_free it. */
char *dr_cipher_seal_text(const struct dr_cipher_key *key, const char *label, const char *text);
/* DR_CORRUPT unless `sealed` (may be NULL) is authentic. Free *out with dr_free. */
DR_MUST enum dr_code dr_cipher_open_text(const struct dr_cipher_key *key, const char *label,
                                         const char *sealed, char **out, struct dr_err *err);
