/* SPDX-License-Identifier: Apache-2.0 */
/* Seals and opens messages. No state but libsodium's; any thread. */
#include "base/cipher.h"

#include <assert.h>
#include <pthread.h>
#include <sodium.h>
#include <string.h>

#include "base/base64.h"
#include "base/cipher_repeatable.h"
#include "base/keyed_hash.h"
#include "base/mem.h"

static_assert(DR_CIPHER_KEY_BYTES == crypto_aead_xchacha20poly1305_ietf_KEYBYTES, "key");
static_assert(DR_CIPHER_NONCE_BYTES == crypto_aead_xchacha20poly1305_ietf_NPUBBYTES, "nonce");
static_assert(DR_CIPHER_OVERHEAD_BYTES ==
                  DR_CIPHER_NONCE_BYTES + crypto_aead_xchacha20poly1305_ietf_ABYTES,
              "tag");

static void start_library(void)
{
    const int result = sodium_init(); /* fails only if it cannot lock its own mutex */
    assert(result >= 0);
}

void dr_cipher_start(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, start_library);
}

void dr_cipher_key_make(struct dr_cipher_key *out)
{
    dr_cipher_start();
    randombytes_buf(out->bytes, sizeof out->bytes);
    out->is_set = true;
}

void dr_cipher_key_wipe(struct dr_cipher_key *key)
{
    sodium_memzero(key, sizeof *key);
}

void dr_cipher_seal(const struct dr_cipher_key *key, const void *label, size_t label_bytes,
                    uint8_t *message, size_t bytes)
{
    uint8_t *body = message + DR_CIPHER_NONCE_BYTES;
    assert(key->is_set);
    dr_cipher_start();
    randombytes_buf(message, DR_CIPHER_NONCE_BYTES);
    (void)crypto_aead_xchacha20poly1305_ietf_encrypt(body, nullptr, body, bytes, label, label_bytes,
                                                     nullptr, message, key->bytes);
}

void dr_cipher_seal_repeatable(const struct dr_cipher_key *key, uint8_t *message, size_t bytes)
{
    uint8_t subkey[crypto_generichash_KEYBYTES];
    uint8_t *body = message + DR_CIPHER_NONCE_BYTES;
    assert(key->is_set);
    dr_cipher_start();
    (void)crypto_kdf_derive_from_key(subkey, sizeof subkey, 1, "urlnonce", key->bytes);
    (void)crypto_generichash(message, DR_CIPHER_NONCE_BYTES, body, bytes, subkey, sizeof subkey);
    (void)crypto_aead_xchacha20poly1305_ietf_encrypt(body, nullptr, body, bytes, nullptr, 0,
                                                     nullptr, message, key->bytes);
    sodium_memzero(subkey, sizeof subkey);
}

bool dr_cipher_open(const struct dr_cipher_key *key, const void *label, size_t label_bytes,
                    const uint8_t *message, size_t bytes, void *plain_out)
{
    dr_cipher_start();
    return key->is_set && bytes >= DR_CIPHER_OVERHEAD_BYTES &&
           crypto_aead_xchacha20poly1305_ietf_decrypt(
               plain_out, nullptr, nullptr, message + DR_CIPHER_NONCE_BYTES,
               bytes - DR_CIPHER_NONCE_BYTES, label, label_bytes, message, key->bytes) == 0;
}

char *dr_cipher_seal_text(const struct dr_cipher_key *key, const char *label, const char *text)
{
    const size_t length = strlen(text);
    const size_t bytes = length + DR_CIPHER_OVERHEAD_BYTES;
    DR_AUTO(free) uint8_t *message = dr_malloc(bytes);
    memcpy(message + DR_CIPHER_NONCE_BYTES, text, length + 1); /* the tag replaces the NUL */
    dr_cipher_seal(key, label, strlen(label), message, length);
    return dr_base64_encode(message, bytes, DR_BASE64_STANDARD);
}

enum dr_code dr_cipher_open_text(const struct dr_cipher_key *key, const char *label,
                                 const char *sealed, char **out, struct dr_err *err)
{
    const size_t length = sealed == nullptr ? 0 : strlen(sealed);
    DR_AUTO(free) uint8_t *message = dr_malloc(length + 1);
    const size_t bytes = length == 0 ? 0 : dr_base64_decode(sealed, message, length);
    *out = dr_calloc(length + 1, 1);
    if (!dr_cipher_open(key, label, strlen(label), message, bytes, *out)) {
        dr_free(*out);
        *out = nullptr;
        return dr_fail(err, DR_CORRUPT, "an encrypted %s was changed or damaged", label);
    }
    return DR_OK;
}

char *dr_hash_key_make(char key_out[DR_HASH_KEY_BYTES])
{
    uint8_t bytes[DR_HASH_KEY_BYTES / 2];
    dr_cipher_start();
    randombytes_buf(bytes, sizeof bytes);
    return sodium_bin2hex(key_out, DR_HASH_KEY_BYTES, bytes, sizeof bytes);
}

void dr_keyed_hash_raw(const void *key, size_t key_bytes, const void *data, size_t bytes,
                       uint8_t *hash_out, size_t hash_bytes)
{
    dr_cipher_start();
    (void)crypto_generichash(hash_out, hash_bytes, data, bytes, key, key_bytes);
}

char *dr_keyed_hash(const char key[DR_HASH_KEY_BYTES], const void *data, size_t bytes,
                    char hash_out[DR_KEYED_HASH_BYTES])
{
    uint8_t hash[DR_KEYED_HASH_BYTES / 2];
    dr_keyed_hash_raw(key, DR_HASH_KEY_BYTES - 1, data, bytes, hash, sizeof hash);
    return sodium_bin2hex(hash_out, DR_KEYED_HASH_BYTES, hash, sizeof hash);
}
