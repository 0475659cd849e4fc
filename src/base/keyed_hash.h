/* SPDX-License-Identifier: Apache-2.0 */
/* Keyed hashes by which a value is recognised without being kept: BLAKE2b of 128 bits. Keys and
 * hashes are in hexadecimal. cipher.c has the code. Any thread. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* with the NUL */
constexpr size_t DR_KEYED_HASH_BYTES = 33;
constexpr size_t DR_HASH_KEY_BYTES = 65;

char *dr_hash_key_make(char key_out[DR_HASH_KEY_BYTES]);
char *dr_keyed_hash(const char key[DR_HASH_KEY_BYTES], const void *data, size_t bytes,
                    char hash_out[DR_KEYED_HASH_BYTES]);
/* BLAKE2b in bytes. The key and the hash have 16 to 64 of them; the key may also be empty. */
void dr_keyed_hash_raw(const void *key, size_t key_bytes, const void *data, size_t bytes,
                       uint8_t *hash_out, size_t hash_bytes);
