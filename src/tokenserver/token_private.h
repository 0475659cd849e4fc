/* SPDX-License-Identifier: Apache-2.0 */
/* What token.c and hawk.c share: MACs and random bytes. For this folder and its tests. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "tokenserver/token.h"

constexpr size_t DR_MAC_BYTES = 32;
constexpr size_t DR_NONCE_BYTES = 6;

/* HMAC-SHA256. */
DR_MUST enum dr_code dr_token_mac(const void *key, size_t key_bytes, const void *data,
                                  size_t data_bytes, uint8_t out[DR_MAC_BYTES], struct dr_err *err);
/* Cryptographically random bytes. */
DR_MUST enum dr_code dr_token_random(void *out, size_t bytes, struct dr_err *err);
/* Wipe, then free; accepts NULL. */
void dr_token_free_secret(char *text);

/* The JSON inside of a token, byte for byte as Python's json.dumps writes it. Caller frees. */
DR_MUST enum dr_code dr_token_payload(const struct dr_token_user *u, const char *salt,
                                      const char *expires_text, char **out, struct dr_err *err);
/* Derives the key that signs tokens. */
DR_MUST enum dr_code dr_token_signing_key(const char *master_secret, uint8_t out[DR_MAC_BYTES],
                                          struct dr_err *err);
/* The text that a request's MAC covers. Caller frees. */
DR_MUST enum dr_code dr_hawk_normalize(const char *method, const char *url, int64_t ts,
                                       const char *nonce, char **out, struct dr_err *err);
