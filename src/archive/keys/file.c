/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and reads keys as text, and key files. No state; any thread. */
#include "archive/keys/keys_private.h"

#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/str.h"
#include "base/text.h"
#include "base/words.h"

constexpr size_t KEY_BYTES = 32;
constexpr size_t CHECK_BYTES = 4; /* a mistyped recipient would be a recovery key that nobody has */
constexpr int DIGITS = 2 * (KEY_BYTES + CHECK_BYTES);
constexpr size_t FILE_BYTES_MAX = 1024 * 1024;
constexpr size_t ENTRY_BYTES = 512;
constexpr size_t WHEN_BYTES = 40;

static const char public_prefix[] = "drover-public-";
static const char secret_prefix[] = "drover-secret-";
static const char heading[] = "# Secret keys of drover's archives; the last one is in use. Keep a "
                              "copy in a safe place.\n";

static void hash_key(const uint8_t *key, uint8_t hash[crypto_generichash_BYTES])
{
    dr_cipher_start();
    (void)crypto_generichash(hash, crypto_generichash_BYTES, key, KEY_BYTES, nullptr, 0);
}

static char *write_key(const char *prefix, const uint8_t *key, char text[DR_PUBLIC_KEY_TEXT_BYTES])
{
    uint8_t checked[KEY_BYTES + crypto_generichash_BYTES];
    memcpy(checked, key, KEY_BYTES);
    hash_key(key, checked + KEY_BYTES);
    dr_copy_text(text, DR_PUBLIC_KEY_TEXT_BYTES, prefix);
    (void)sodium_bin2hex(text + strlen(prefix), DIGITS + 1, checked, KEY_BYTES + CHECK_BYTES);
    sodium_memzero(checked, sizeof checked);
    return text;
}

static bool read_key(const char *prefix, const char *text, uint8_t *key_out)
{
    uint8_t checked[KEY_BYTES + CHECK_BYTES];
    uint8_t hash[crypto_generichash_BYTES];
    if (!dr_starts_with(text, prefix) || strlen(text) != strlen(prefix) + DIGITS ||
        sodium_hex2bin(checked, sizeof checked, text + strlen(prefix), DIGITS, nullptr, nullptr,
                       nullptr) != 0) {
        return false;
    }
    memcpy(key_out, checked, KEY_BYTES);
    hash_key(key_out, hash);
    const bool is_valid = memcmp(hash, checked + KEY_BYTES, CHECK_BYTES) == 0;
    sodium_memzero(checked, sizeof checked);
    return is_valid;
}

static void set_id(struct dr_public_key *key)
{
    uint8_t hash[crypto_generichash_BYTES];
    hash_key(key->bytes, hash);
    (void)sodium_bin2hex(key->id, sizeof key->id, hash, sizeof key->id / 2);
}

enum dr_code dr_public_key_parse(const char *where, const char *text, struct dr_public_key *out,
                                 struct dr_err *err)
{
    if (text != nullptr && read_key(public_prefix, text, out->bytes)) {
        set_id(out);
        return DR_OK;
    }
    return dr_fail(err, DR_INPUT, "%s: %s; drover key show prints the public key of a key file",
                   where,
                   text != nullptr && dr_starts_with(text, secret_prefix)
                       ? "is a secret key, which does not belong here"
                       : "is not a public key, or is mistyped");
}

char *dr_public_key_text(const struct dr_public_key *key, char text[DR_PUBLIC_KEY_TEXT_BYTES])
{
    return write_key(public_prefix, key->bytes, text);
}

bool dr_public_keys_have(const struct dr_public_keys *keys, const char *id)
{
    for (size_t i = 0; id != nullptr && i < keys->count; i++) {
        if (strcmp(keys->at[i].id, id) == 0) {
            return true;
        }
    }
    return false;
}

enum dr_code dr_public_keys_add(struct dr_public_keys *keys, const struct dr_public_key *key,
                                struct dr_err *err)
{
    if (dr_public_keys_have(keys, key->id)) {
        return DR_OK;
    }
    if (keys->count == DR_KEYS_MAX) {
        return dr_fail(err, DR_REFUSED, "there can be at most %d keys", DR_KEYS_MAX);
    }
    keys->at[keys->count++] = *key;
    return DR_OK;
}

/* ---- reading a file ---- */

static enum dr_code take_line(const char *path, size_t number, const char *line, struct key_file *f,
                              struct dr_err *err)
{
    if (f->public.count == DR_KEYS_MAX) {
        return dr_fail(err, DR_REFUSED, "%s: has more than %d keys; remove old ones", path,
                       DR_KEYS_MAX);
    }
    struct dr_public_key *key = &f->public.at[f->public.count];
    uint8_t *secret = f->secret[f->public.count];
    if (!read_key(secret_prefix, line, secret) || crypto_scalarmult_base(key->bytes, secret) != 0) {
        return dr_fail(err, DR_REFUSED, "%s: line %zu is %s", path, number,
                       dr_starts_with(line, public_prefix)
                           ? "a public key; a key file holds secret keys"
                           : "not a key from drover key create, or is damaged");
    }
    set_id(key);
    f->public.count++;
    return DR_OK;
}

enum dr_code key_file_read(const char *path, struct key_file *out, struct dr_err *err)
{
    DR_AUTO(free) char *text = nullptr;
    struct dr_err why = {};
    out->public.count = 0;
    enum dr_code rc = dr_text_load(path, FILE_BYTES_MAX, &text, &why);
    const size_t bytes = text == nullptr ? 0 : strlen(text);
    char *rest = text;
    for (size_t number = 1; rc == DR_OK && rest != nullptr; number++) {
        const char *line = strsep(&rest, "\n");
        line += strspn(line, " \t");
        rc = line[0] == '\0' || line[0] == '#' ? DR_OK : take_line(path, number, line, out, &why);
    }
    if (text != nullptr) {
        sodium_memzero(text, bytes);
    }
    if (rc == DR_NOT_FOUND) {
        return dr_fail(err, DR_REFUSED,
                       "the key file %s does not exist; put it back, or name another with "
                       "--key-file",
                       path);
    }
    if (rc == DR_OK && out->public.count == 0) {
        return dr_fail(err, DR_REFUSED, "the key file %s holds no key", path);
    }
    if (rc == DR_NOMEM) {
        return dr_fail_nomem(err);
    }
    return rc == DR_OK ? DR_OK : dr_fail_from(err, DR_REFUSED, &why, "key file: %s", why.msg);
}

/* ---- writing ---- */

/* One write, so that two rotations at once both keep their keys. */
static enum dr_code append_key(int fd, const char *path, const char *before,
                               struct dr_public_key *out, struct dr_err *err)
{
    uint8_t secret[crypto_box_SECRETKEYBYTES];
    char text[2][DR_PUBLIC_KEY_TEXT_BYTES];
    char entry[ENTRY_BYTES];
    char when[WHEN_BYTES];
    dr_cipher_start();
    (void)crypto_box_keypair(out->bytes, secret);
    set_id(out);
    (void)snprintf(entry, sizeof entry, "%s\n# key %s, made %s\n# %s\n%s\n", before, out->id,
                   dr_wall_text(dr_wall_now(), when, sizeof when), dr_public_key_text(out, text[0]),
                   write_key(secret_prefix, secret, text[1]));
    enum dr_code rc = dr_file_write_all(fd, path, entry, strlen(entry), err);
    sodium_memzero(secret, sizeof secret);
    sodium_memzero(text, sizeof text);
    sodium_memzero(entry, sizeof entry);
    return rc == DR_OK ? dr_file_sync(fd, path, err) : rc;
}

enum dr_code dr_key_file_create(const char *path, struct dr_public_key *out, struct dr_err *err)
{
    char copy[DR_REPOSITORY_PATH_BYTES];
    struct stat status;
    int fd = -1;
    if (lstat(path, &status) == 0) {
        return dr_fail(err, DR_EXISTS,
                       "%s exists already, and is never replaced; drover key rotate adds a new key "
                       "to a key file",
                       path);
    }
    dr_copy_text(copy, sizeof copy, path);
    const char *folder = dirname(copy);
    DR_TRY(dr_dir_make(folder, err));
    DR_TRY(dr_file_open(path, O_WRONLY | O_CREAT | O_EXCL, &fd, err));
    enum dr_code rc = append_key(fd, path, heading, out, err);
    (void)close(fd);
    if (rc != DR_OK) {
        (void)unlink(path);
        return rc;
    }
    return dr_dir_sync(folder, err);
}

static enum dr_code check_extensible(const char *path, off_t *bytes_out, struct dr_err *err)
{
    struct stat status;
    DR_AUTO(secret) char *data = nullptr;
    size_t bytes = 0;
    DR_AUTO(free) struct key_file *f = dr_malloc(sizeof *f);
    enum dr_code rc = key_file_read(path, f, err);
    if (rc == DR_OK && f->public.count == DR_KEYS_MAX) {
        rc = dr_fail(err, DR_REFUSED, "%s: has %d keys; remove old ones first", path, DR_KEYS_MAX);
    }
    sodium_memzero(f, sizeof *f);
    DR_TRY(rc);
    if (stat(path, &status) != 0 || !S_ISREG(status.st_mode)) {
        return dr_fail(err, DR_REFUSED, "%s: is not a regular file, so no key can be added", path);
    }
    DR_TRY(dr_file_load(path, FILE_BYTES_MAX, &data, &bytes, err));
    if (strlen(data) != bytes || strchr(data, '\x1a') != nullptr) {
        return dr_fail(err, DR_REFUSED, "%s: save it as plain UTF-8 before a key is added", path);
    }
    *bytes_out = (off_t)bytes;
    return DR_OK;
}

enum dr_code dr_key_file_extend(const char *path, struct dr_public_key *out, struct dr_err *err)
{
    int fd = -1;
    off_t bytes = 0;
    DR_TRY(check_extensible(path, &bytes, err));
    DR_TRY(dr_file_open(path, O_WRONLY | O_APPEND, &fd, err));
    enum dr_code rc = append_key(fd, path, "", out, err);
    if (rc != DR_OK && ftruncate(fd, bytes) != 0) { /* half a line would make the file invalid */
        dr_wrap(err, "remove the unfinished key at the end of %s", path);
    }
    (void)close(fd);
    return rc;
}
