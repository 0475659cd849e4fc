/* SPDX-License-Identifier: Apache-2.0 */
/* Builds tokens: the key id, the payload, its signature and the derived secret. No state; any
 * thread. Storage nodes verify tokens, so the payload's spaces, escapes and order must match
 * Python's tokenlib byte for byte. */
#include "tokenserver/token.h"

#include <assert.h>
#include <ctype.h>
#include <limits.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <string.h>

#include "base/base64.h"
#include "base/clock.h"
#include "base/hex.h"
#include "base/mem.h"
#include "base/str.h"
#include "tokenserver/token_private.h"

constexpr size_t SALT_BYTES = 3;
constexpr int SALT_DIGITS = 6;

#define INFO_SIGNING "services.mozilla.com/tokenlib/v1/signing"
#define INFO_DERIVE "services.mozilla.com/tokenlib/v1/derive/"

enum dr_code dr_token_mac(const void *key, size_t key_bytes, const void *data, size_t data_bytes,
                          uint8_t out[DR_MAC_BYTES], struct dr_err *err)
{
    assert(key != nullptr && data != nullptr);
    if (key_bytes > INT_MAX) {
        return dr_fail(err, DR_INPUT, "a key of %zu bytes is too long", key_bytes);
    }
    unsigned out_bytes = 0;
    if (HMAC(EVP_sha256(), key, (int)key_bytes, data, data_bytes, out, &out_bytes) == nullptr ||
        out_bytes != DR_MAC_BYTES) {
        return dr_fail(err, DR_INTERNAL,
                       "HMAC-SHA256 failed; is OpenSSL's default provider switched off?");
    }
    return DR_OK;
}

/* HKDF-SHA256 (RFC 5869) with 32 bytes of output, which is one block of its expansion. */
static enum dr_code token_hkdf(const char *secret, const void *salt, size_t salt_bytes,
                               const char *info, uint8_t out[DR_MAC_BYTES], struct dr_err *err)
{
    uint8_t extracted[DR_MAC_BYTES] = {};
    DR_AUTO(str) struct dr_str block = {};
    enum dr_code rc = dr_token_mac(salt, salt_bytes, secret, strlen(secret), extracted, err);
    if (rc != DR_OK) {
        goto out;
    }
    dr_str_add(&block, info);
    dr_str_addc(&block, '\x01');
    rc = dr_token_mac(extracted, sizeof extracted, block.data, block.len, out, err);
out:
    OPENSSL_cleanse(extracted, sizeof extracted);
    return rc;
}

enum dr_code dr_token_random(void *out, size_t bytes, struct dr_err *err)
{
    if (RAND_bytes(out, (int)bytes) != 1) {
        return dr_fail(err, DR_IO, "OpenSSL has no random bytes for a salt or a nonce");
    }
    return DR_OK;
}

void dr_token_free_secret(char *text)
{
    if (text != nullptr) {
        OPENSSL_cleanse(text, strlen(text));
        dr_free(text);
    }
}

enum dr_code dr_token_key_id(const struct dr_token_user *u, char **out, struct dr_err *err)
{
    *out = nullptr;
    const size_t digits = strlen(u->client_state);
    DR_AUTO(free) uint8_t *state = dr_malloc(digits / 2 + 1);
    if (digits % 2 != 0 || !dr_hex_read(u->client_state, digits / 2, state)) {
        return dr_fail(err, DR_INPUT, "client_state must be pairs of hex digits");
    }
    DR_AUTO(free) char *encoded = dr_base64_encode(state, digits / 2, DR_BASE64_URL_UNPADDED);
    /* The Python script has "keys_changed_at or generation", so a zero counts as absent. */
    bool is_changed = u->has_keys_changed_at && u->keys_changed_at != 0;
    long long stamp = is_changed ? u->keys_changed_at : u->generation;
    *out = dr_asprintf("%013lld-%s", stamp, encoded);
    return DR_OK;
}

/* One UTF-8 character at text[0..len): its length, or 0 if it is invalid. */
static size_t read_utf8(const unsigned char *text, size_t len, uint32_t *point_out)
{
    static const struct {
        unsigned char mask, lead;
        uint32_t least;
    } forms[] = {{0x80, 0x00, 0}, {0xE0, 0xC0, 0x80}, {0xF0, 0xE0, 0x800}, {0xF8, 0xF0, 0x10000}};
    for (size_t more = 0; more < 4; more++) {
        if ((text[0] & forms[more].mask) != forms[more].lead) {
            continue;
        }
        uint32_t point = text[0] & (unsigned char)~forms[more].mask;
        for (size_t i = 1; i <= more; i++) {
            if (i >= len || (text[i] & 0xC0) != 0x80) {
                return 0;
            }
            point = point << 6 | (text[i] & 0x3FU);
        }
        bool is_surrogate = point >= 0xD800 && point <= 0xDFFF;
        *point_out = point;
        return point < forms[more].least || is_surrogate || point > 0x10FFFF ? 0 : more + 1;
    }
    return 0;
}

static void add_escaped(struct dr_str *s, uint32_t point)
{
    static const char plain[] = "\"\\\b\f\n\r\t";
    static const char letter[] = "\"\\bfnrt";
    const char *found = point < 0x80 && point != 0 ? strchr(plain, (int)point) : nullptr;
    if (found != nullptr) {
        dr_str_addc(s, '\\');
        dr_str_addc(s, letter[found - plain]);
    } else if (point >= ' ' && point <= '~') {
        dr_str_addc(s, (char)point);
    } else if (point < 0x10000) {
        dr_str_addf(s, "\\u%04x", point);
    } else {
        dr_str_addf(s, "\\u%04x\\u%04x", 0xD800 + ((point - 0x10000) >> 10),
                    0xDC00 + ((point - 0x10000) & 0x3FF));
    }
}

/* A JSON string as Python writes it with ensure_ascii. */
static enum dr_code add_json_string(struct dr_str *s, const char *what, const char *text,
                                    size_t len, struct dr_err *err)
{
    dr_str_addc(s, '"');
    for (size_t i = 0; i < len;) {
        uint32_t point = 0;
        size_t used = read_utf8((const unsigned char *)text + i, len - i, &point);
        if (used == 0) {
            return dr_fail(err, DR_INPUT, "%s is not valid UTF-8 at byte %zu", what, i + 1);
        }
        add_escaped(s, point);
        i += used;
    }
    dr_str_addc(s, '"');
    return DR_OK;
}

enum dr_code dr_token_payload(const struct dr_token_user *u, const char *salt,
                              const char *expires_text, char **out, struct dr_err *err)
{
    *out = nullptr;
    DR_AUTO(free) char *key_id = nullptr;
    DR_AUTO(str) struct dr_str s = {};
    DR_TRY(dr_token_key_id(u, &key_id, err));
    dr_str_addf(&s, "{\"uid\": %lld, \"node\": ", (long long)u->uid);
    DR_TRY(add_json_string(&s, "node", u->node, strlen(u->node), err));
    dr_str_add(&s, ", \"fxa_uid\": ");
    DR_TRY(add_json_string(&s, "email", u->email, strcspn(u->email, "@"), err));
    dr_str_addf(&s, ", \"fxa_kid\": \"%s\", \"salt\": \"%s\", \"expires\": %s}", key_id, salt,
                expires_text);
    *out = dr_str_take(&s);
    return DR_OK;
}

enum dr_code dr_token_signing_key(const char *master_secret, uint8_t out[DR_MAC_BYTES],
                                  struct dr_err *err)
{
    static const uint8_t zeros[DR_MAC_BYTES];
    return token_hkdf(master_secret, zeros, sizeof zeros, INFO_SIGNING, out, err);
}

static enum dr_code sign_payload(const char *master_secret, const char *payload, char **token_out,
                                 struct dr_err *err)
{
    uint8_t key[DR_MAC_BYTES] = {};
    uint8_t mac[DR_MAC_BYTES];
    DR_AUTO(str) struct dr_str s = {};
    enum dr_code rc = dr_token_signing_key(master_secret, key, err);
    if (rc != DR_OK) {
        goto out;
    }
    rc = dr_token_mac(key, sizeof key, payload, strlen(payload), mac, err);
    if (rc != DR_OK) {
        goto out;
    }
    dr_str_add(&s, payload);
    dr_str_addn(&s, mac, sizeof mac);
    *token_out = dr_base64_encode(s.data, s.len, DR_BASE64_URL);
out:
    OPENSSL_cleanse(key, sizeof key);
    return rc;
}

static enum dr_code derive_secret(const char *master_secret, const char *salt, const char *token,
                                  char **out, struct dr_err *err)
{
    uint8_t derived[DR_MAC_BYTES] = {};
    DR_AUTO(free) char *info = dr_asprintf("%s%s", INFO_DERIVE, token);
    enum dr_code rc = token_hkdf(master_secret, salt, strlen(salt), info, derived, err);
    if (rc == DR_OK) {
        *out = dr_base64_encode(derived, sizeof derived, DR_BASE64_URL);
    }
    OPENSSL_cleanse(derived, sizeof derived);
    return rc;
}

static enum dr_code make_salt(char *digits, size_t room, struct dr_err *err)
{
    uint8_t bytes[SALT_BYTES];
    DR_TRY(dr_token_random(bytes, sizeof bytes, err));
    (void)snprintf(digits, room, "%02x%02x%02x", bytes[0], bytes[1], bytes[2]);
    return DR_OK;
}

static enum dr_code fill_token(const char *master_secret, const struct dr_token_user *u,
                               const char *salt, const char *expires_text, int64_t lifetime_s,
                               struct dr_token *out, struct dr_err *err)
{
    DR_AUTO(free) char *payload = nullptr;
    char own_salt[SALT_DIGITS + 1];
    char own_expires[32];
    if (salt == nullptr) {
        DR_TRY(make_salt(own_salt, sizeof own_salt, err));
        salt = own_salt;
    }
    if (expires_text == nullptr) {
        long long expires = dr_wall_now() / 1000 + lifetime_s;
        (void)snprintf(own_expires, sizeof own_expires, "%lld", expires);
        expires_text = own_expires;
    }
    DR_TRY(dr_token_payload(u, salt, expires_text, &payload, err));
    DR_TRY(sign_payload(master_secret, payload, &out->token, err));
    return derive_secret(master_secret, salt, out->token, &out->derived_secret, err);
}

enum dr_code dr_token_make(const char *master_secret, const struct dr_token_user *u,
                           const char *salt, const char *expires_text, int64_t lifetime_s,
                           struct dr_token *out, struct dr_err *err)
{
    *out = (struct dr_token){};
    enum dr_code rc = fill_token(master_secret, u, salt, expires_text, lifetime_s, out, err);
    if (rc != DR_OK) {
        dr_token_fini(out);
        dr_wrap(err, "token of uid %lld", (long long)u->uid);
    }
    return rc;
}

void dr_token_fini(struct dr_token *t)
{
    dr_free(t->token);
    dr_token_free_secret(t->derived_secret);
    *t = (struct dr_token){};
}

char *dr_token_data_url(const char *node, int64_t uid)
{
    size_t len = strlen(node);
    while (len > 0 && node[len - 1] == '/') {
        len--;
    }
    char *url = dr_asprintf("%.*s/1.5/%lld", (int)len, node, (long long)uid);
    /* Hawk signs the host in lower case, and nodes check that against the Host header as it came.
     */
    unsigned slashes = 0;
    for (char *c = url; c != nullptr && *c != '\0' && slashes < 3; c++) {
        slashes += *c == '/';
        *c = (char)tolower((unsigned char)*c);
    }
    return url;
}
