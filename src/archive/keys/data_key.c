/* SPDX-License-Identifier: Apache-2.0 */
/* Writes, opens and destroys the object op-N/key. No state; any thread. */
#include "archive/keys/keys_private.h"

#include <stdio.h>
#include <string.h>

#include "base/base64.h"
#include "base/json_build.h"
#include "base/keyed_hash.h"
#include "base/str.h"

constexpr int FORMAT = 1;
constexpr size_t OBJECT_BYTES_MAX = 64 * 1024;
constexpr int BASE64 = sodium_base64_VARIANT_ORIGINAL;
constexpr size_t HEX_BYTES = 2 * crypto_generichash_BYTES + 1;
constexpr int IDS_SHOWN_MAX = 5;

char *dr_data_key_name(int64_t op_id, char name[DR_REPOSITORY_NAME_BYTES])
{
    (void)snprintf(name, DR_REPOSITORY_NAME_BYTES, "op-%" PRId64 "/key", op_id);
    return name;
}

/* ---- hashes with the data key ---- */

static char *hash_text(const struct dr_cipher_key *key, const char *text, char hex[HEX_BYTES])
{
    uint8_t hash[crypto_generichash_BYTES];
    (void)crypto_generichash(hash, sizeof hash, (const uint8_t *)text, strlen(text), key->bytes,
                             sizeof key->bytes);
    return sodium_bin2hex(hex, HEX_BYTES, hash, sizeof hash);
}

static char *make_uid(const struct dr_cipher_key *key, char uid[DR_ARCHIVE_ID_BYTES])
{
    char hex[HEX_BYTES];
    uid[0] = 'k';
    dr_copy_text(uid + 1, DR_ARCHIVE_ID_BYTES - 1, hash_text(key, "uid", hex));
    return uid;
}

json_t *dr_data_key_sign(const struct dr_cipher_key *key, const char *text)
{
    char hex[HEX_BYTES];
    return json_string(hash_text(key, text, hex));
}

bool dr_data_key_has_signed(const struct dr_cipher_key *key, const char *text, const json_t *mac)
{
    char hex[HEX_BYTES];
    return json_string_length(mac) == HEX_BYTES - 1 &&
           sodium_memcmp(hash_text(key, text, hex), json_string_value(mac), HEX_BYTES - 1) == 0;
}

/* ---- the object ---- */

static enum dr_code refuse_object(const struct dr_archive_location *location, const char *state,
                                  struct dr_err *err)
{
    char name[DR_REPOSITORY_NAME_BYTES];
    char path[DR_REPOSITORY_PATH_BYTES];
    const struct dr_repository *r = &location->repository;
    return dr_fail(err, DR_CORRUPT,
                   "%s: %s, and the encrypted archive cannot be read without it; restore the file "
                   "from a backup",
                   r->ops->locate(r, dr_data_key_name(location->op_id, name), path, sizeof path),
                   state);
}

/* *out is NULL if the object is not JSON. */
static enum dr_code fetch(const struct dr_archive_location *location, json_t **out,
                          struct dr_err *err)
{
    char name[DR_REPOSITORY_NAME_BYTES];
    const struct dr_repository *r = &location->repository;
    size_t bytes = 0;
    DR_AUTO(free) char *text = dr_malloc(OBJECT_BYTES_MAX);
    *out = nullptr;
    DR_TRY(r->ops->get(r, dr_data_key_name(location->op_id, name), 0, text, OBJECT_BYTES_MAX,
                       &bytes, err));
    *out = dr_json_parse_stored(text, bytes);
    return DR_OK;
}

/* Its entries: {"key": ID, "sealed": BASE64}, or the only one {"open": BASE64}. */
static enum dr_code fetch_entries(const struct dr_archive_location *location, json_t **out,
                                  struct dr_err *err)
{
    DR_AUTO(json) json_t *object = nullptr;
    enum dr_code rc = fetch(location, &object, err);
    json_t *entries = json_object_get(object, "recipients");
    if (rc == DR_NOT_FOUND) {
        rc = refuse_object(location, "is missing", err);
    } else if (rc == DR_OK &&
               (json_array_size(entries) == 0 || dr_json_get_integer(object, "format") != FORMAT)) {
        rc = refuse_object(location, "is damaged", err);
    } else if (rc == DR_OK && strcmp(dr_json_get_string(object, "uid"), location->op_uid) != 0) {
        rc = refuse_object(location, "is not this operation's key", err);
    }
    *out = rc == DR_OK ? json_incref(entries) : nullptr;
    return rc;
}

/* Takes the reference to `entries`, which is NULL if a text is not UTF-8. */
static enum dr_code store_entries(const struct dr_archive_location *location, json_t *entries,
                                  struct dr_err *err)
{
    char name[DR_REPOSITORY_NAME_BYTES];
    const struct dr_repository *r = &location->repository;
    if (json_array_size(entries) > DR_KEYS_MAX) {
        json_decref(entries);
        return dr_fail(err, DR_REFUSED, "an archive can have at most %d recipients", DR_KEYS_MAX);
    }
    DR_AUTO(json)
    json_t *object = json_pack("{s:i, s:s, s:o}", "format", FORMAT, "uid", location->op_uid,
                               "recipients", entries);
    DR_AUTO(free) char *text = object == nullptr ? nullptr : dr_json_text_in_order(object);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    const size_t bytes = strlen(text);
    text[bytes] = '\n';
    return r->ops->put(r, dr_data_key_name(location->op_id, name), text, bytes + 1, err);
}

static enum dr_code add_entries(const struct dr_cipher_key *key, const struct dr_public_keys *keys,
                                json_t **entries, struct dr_err *err)
{
    for (const struct dr_public_key *to = keys->at; to < keys->at + keys->count; to++) {
        uint8_t sealed[KEYS_SEALED_BYTES];
        char text[sodium_base64_ENCODED_LEN(KEYS_SEALED_BYTES, BASE64)];
        if (crypto_box_seal(sealed, key->bytes, sizeof key->bytes, to->bytes) != 0) {
            return dr_fail(err, DR_INPUT, "the public key %s cannot be used", to->id);
        }
        (void)sodium_bin2base64(text, sizeof text, sealed, sizeof sealed, BASE64);
        dr_json_push(entries, json_pack("{s:s, s:s}", "key", to->id, "sealed", text));
    }
    return DR_OK;
}

void dr_data_key_make(struct dr_cipher_key *out, char uid_out[DR_ARCHIVE_ID_BYTES])
{
    dr_cipher_key_make(out);
    (void)make_uid(out, uid_out);
}

static json_t *open_entries_json(const struct dr_cipher_key *key)
{
    char text[sodium_base64_ENCODED_LEN(DR_CIPHER_KEY_BYTES, BASE64)];
    return json_pack("[{s:s}]", "open",
                     sodium_bin2base64(text, sizeof text, key->bytes, sizeof key->bytes, BASE64));
}

enum dr_code dr_data_key_store(const struct dr_archive_location *location,
                               const struct dr_cipher_key *key, struct dr_err *err)
{
    const struct dr_key_settings settings = dr_keyring_settings();
    if (dr_uid_is_private(location->op_uid) && (settings.is_off || settings.key_file == nullptr)) {
        return store_entries(location, open_entries_json(key), err);
    }
    struct dr_public_keys recipients;
    DR_AUTO(json) json_t *entries = json_array();
    DR_TRY(dr_keyring_recipients(&recipients, err));
    DR_TRY(add_entries(key, &recipients, &entries, err));
    return store_entries(location, json_incref(entries), err);
}

/* ---- opening ---- */

static bool is_key_of(const struct dr_cipher_key *key, const char *uid)
{
    char own_uid[DR_ARCHIVE_ID_BYTES];
    (void)make_uid(key, own_uid);
    if (dr_uid_is_private(uid)) {
        dr_uid_make_private(own_uid);
    }
    return strcmp(own_uid, uid) == 0;
}

static bool is_open(const json_t *entry)
{
    return json_object_get(entry, "open") != nullptr;
}

static bool open_entry(const json_t *entry, const char *uid, struct dr_cipher_key *out)
{
    if (is_open(entry)) {
        out->is_set = dr_base64_decode(dr_json_get_string(entry, "open"), out->bytes,
                                       sizeof out->bytes) == sizeof out->bytes;
        return out->is_set && dr_uid_is_private(uid) && is_key_of(out, uid);
    }
    uint8_t sealed[KEYS_SEALED_BYTES] = {};
    const char *text = dr_json_get_string(entry, "sealed");
    return sodium_base642bin(sealed, sizeof sealed, text, strlen(text), nullptr, nullptr, nullptr,
                             BASE64) == 0 &&
           keyring_unseal(dr_json_get_string(entry, "key"), sealed, out) && is_key_of(out, uid);
}

/* `why` is the failure to read the key file, if any. */
static enum dr_code refuse_locked(const struct dr_archive_location *location, const json_t *entries,
                                  const struct dr_err *why, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str ids = {};
    for (size_t i = 0; i < json_array_size(entries) && i < IDS_SHOWN_MAX; i++) {
        const char *id = dr_json_get_string(json_array_get(entries, i), "key");
        dr_str_addf(&ids, "%s%.*s", i > 0 ? " or " : "", (int)strspn(id, "0123456789abcdef"), id);
    }
    if (why->code == DR_OK) {
        (void)dr_fail(err, DR_REFUSED,
                      "operation %" PRId64 " is encrypted for the key %.100s, which is not in %s; "
                      "name the right file with --key-file",
                      location->op_id, dr_str_text(&ids), dr_keyring_settings().key_file);
    } else {
        (void)dr_fail_from(err, DR_REFUSED, why,
                           "operation %" PRId64 " is encrypted for the key %.100s, but %s",
                           location->op_id, dr_str_text(&ids), why->msg);
    }
    return DR_REFUSED;
}

static enum dr_code open_entries(const struct dr_archive_location *location, const json_t *entries,
                                 struct dr_cipher_key *out, struct dr_err *err)
{
    struct dr_public_keys own;
    struct dr_err why = {};
    bool is_named = false;
    if (dr_keyring_own(&own, &why) == DR_NOMEM) {
        return dr_fail_nomem(err);
    }
    DR_JSON_EACH (entry, entries) {
        const bool is_own =
            is_open(entry) || dr_public_keys_have(&own, dr_json_get_string(entry, "key"));
        if (is_own && open_entry(entry, location->op_uid, out)) {
            return DR_OK;
        }
        is_named = is_named || is_own;
    }
    dr_cipher_key_wipe(out);
    return is_named ? refuse_object(location, "is damaged", err)
                    : refuse_locked(location, entries, &why, err);
}

enum dr_code dr_data_key_load(const struct dr_archive_location *location, struct dr_cipher_key *out,
                              struct dr_err *err)
{
    DR_AUTO(json) json_t *entries = nullptr;
    *out = (struct dr_cipher_key){};
    if (!dr_uid_is_encrypted(location->op_uid) || keyring_recall(location->op_uid, out)) {
        return DR_OK;
    }
    DR_TRY(fetch_entries(location, &entries, err));
    DR_TRY(open_entries(location, entries, out, err));
    keyring_remember(location->op_uid, out);
    return DR_OK;
}

/* ---- recipients ---- */

enum dr_code dr_data_key_recipients(const struct dr_archive_location *location, json_t **out,
                                    struct dr_err *err)
{
    DR_AUTO(json) json_t *entries = nullptr;
    const enum dr_code rc = fetch_entries(location, &entries, err);
    *out = rc == DR_OK ? json_array() : nullptr;
    for (size_t i = 0; i < json_array_size(entries) && !is_open(json_array_get(entries, i)); i++) {
        const char *id = dr_json_get_string(json_array_get(entries, i), "key");
        dr_json_push(out, json_stringn(id, strspn(id, "0123456789abcdef")));
    }
    return rc;
}

static enum dr_code reseal(const struct dr_archive_location *location,
                           const struct dr_public_keys *added, const json_t *removed,
                           struct dr_cipher_key *key, bool *is_changed_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *before = nullptr;
    DR_AUTO(json) json_t *after = json_array();
    size_t unchanged = 0;
    *is_changed_out = false;
    DR_TRY(fetch_entries(location, &before, err));
    DR_TRY(open_entries(location, before, key, err));
    DR_TRY(add_entries(key, added, &after, err));
    DR_JSON_EACH (entry, before) {
        const bool is_added = dr_public_keys_have(added, dr_json_get_string(entry, "key"));
        const bool stays =
            is_open(entry) ? added->count == 0
                           : !is_added && !dr_json_lists(removed, dr_json_get_string(entry, "key"));
        if (stays) {
            dr_json_push(&after, json_incref(entry));
        }
        unchanged += is_added || stays;
    }
    *is_changed_out = unchanged != json_array_size(before) || unchanged != json_array_size(after);
    return *is_changed_out ? store_entries(location, json_incref(after), err) : DR_OK;
}

enum dr_code dr_data_key_reseal(const struct dr_archive_location *location,
                                const struct dr_public_keys *added, const json_t *removed,
                                bool *is_changed_out, struct dr_err *err)
{
    struct dr_cipher_key key = {};
    enum dr_code rc = reseal(location, added, removed, &key, is_changed_out, err);
    dr_cipher_key_wipe(&key);
    return rc;
}

enum dr_code dr_data_key_destroy(const struct dr_archive_location *location, struct dr_err *err)
{
    char name[DR_REPOSITORY_NAME_BYTES];
    const struct dr_repository *r = &location->repository;
    DR_AUTO(json) json_t *object = nullptr;
    if (!dr_uid_is_encrypted(location->op_uid)) {
        return DR_OK;
    }
    keyring_remember(location->op_uid, &(struct dr_cipher_key){});
    enum dr_code rc = fetch(location, &object, err);
    const char *uid = dr_json_get_string(object, "uid");
    const bool is_foreign = uid[0] != '\0' && strcmp(uid, location->op_uid) != 0;
    if (is_foreign || (rc != DR_OK && rc != DR_NOT_FOUND)) {
        return rc;
    }
    dr_err_clear(err);
    rc = r->ops->remove(r, dr_data_key_name(location->op_id, name), err);
    strchr(name, '/')[1] = '\0';
    return rc == DR_OK ? r->ops->remove(r, name, err) : rc; /* makes the removal durable */
}
