/* SPDX-License-Identifier: Apache-2.0 */
/* Encryption whose results can be compared. cipher.c has the code. Any thread. */
#pragma once

#include "base/cipher.h"

/* Like dr_cipher_seal with an empty label, but the nonce is a keyed hash of the text. So equal
 * texts give equal messages, which reveals that they are equal and nothing else. */
void dr_cipher_seal_repeatable(const struct dr_cipher_key *key, uint8_t *message, size_t bytes);
