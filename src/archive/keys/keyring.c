/* SPDX-License-Identifier: Apache-2.0 */
/* Holds this process's secret keys, and the data keys that it has opened lately. One mutex guards
 * both; any thread. */
#include "archive/keys/keys_private.h"

#include <pthread.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/str.h"

/* Steps can be short and a repository far away, but a key that was destroyed must soon be gone. */
constexpr int CACHED_KEYS_MAX = 64;
constexpr int64_t CACHED_MS = 5000;

struct cached_key {
    char uid[DR_ARCHIVE_ID_BYTES];
    struct dr_cipher_key key;
    dr_mono_ms until;
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct {
    struct dr_key_settings settings;
    struct key_file file;
    bool is_read;
    struct stat status; /* of the file, before it was read */
    struct cached_key cached[CACHED_KEYS_MAX];
} ring;

void dr_keyring_set(const struct dr_key_settings *settings)
{
    sodium_memzero(&ring, sizeof ring);
    ring.settings = *settings;
}

struct dr_key_settings dr_keyring_settings(void)
{
    return ring.settings;
}

static bool is_unchanged(const struct stat *now)
{
    const struct stat *then = &ring.status;
    return now->st_ino == then->st_ino && now->st_size == then->st_size &&
           now->st_mtim.tv_sec == then->st_mtim.tv_sec &&
           now->st_mtim.tv_nsec == then->st_mtim.tv_nsec;
}

/* A pipe can be read only once. */
static enum dr_code refresh(struct dr_err *err)
{
    const char *path = ring.settings.key_file;
    struct stat status = {};
    if (path == nullptr) {
        return dr_fail(err, DR_REFUSED,
                       "no key file is named; use --key-file, $DROVER_KEY_FILE or "
                       "encryption.key_file in the configuration");
    }
    const bool is_there = stat(path, &status) == 0;
    if (ring.is_read && (!S_ISREG(ring.status.st_mode) || (is_there && is_unchanged(&status)))) {
        return DR_OK;
    }
    ring.status = status;
    const enum dr_code rc = key_file_read(path, &ring.file, err);
    ring.is_read = rc == DR_OK;
    return rc;
}

enum dr_code dr_keyring_own(struct dr_public_keys *out, struct dr_err *err)
{
    struct dr_err why = {};
    (void)pthread_mutex_lock(&mutex);
    const enum dr_code rc = refresh(&why);
    out->count = rc == DR_OK ? ring.file.public.count : 0;
    memcpy(out->at, ring.file.public.at, out->count * sizeof *out->at);
    (void)pthread_mutex_unlock(&mutex);
    return rc == DR_OK ? DR_OK : dr_fail_as(err, rc, &why);
}

enum dr_code dr_keyring_recipients(struct dr_public_keys *out, struct dr_err *err)
{
    const json_t *texts = ring.settings.recipients;
    DR_TRY(dr_keyring_own(out, err));
    out->at[0] = out->at[out->count - 1];
    out->count = 1;
    for (size_t i = 0; i < json_array_size(texts); i++) {
        struct dr_public_key key;
        DR_TRY(dr_public_key_parse("encryption.recipients",
                                   json_string_value(json_array_get(texts, i)), &key, err));
        DR_TRY(dr_public_keys_add(out, &key, err));
    }
    return DR_OK;
}

bool keyring_unseal(const char *id, const uint8_t sealed[KEYS_SEALED_BYTES],
                    struct dr_cipher_key *out)
{
    const struct key_file *f = &ring.file;
    out->is_set = false;
    (void)pthread_mutex_lock(&mutex);
    for (size_t i = 0; !out->is_set && i < f->public.count; i++) {
        out->is_set = strcmp(f->public.at[i].id, id) == 0 &&
                      crypto_box_seal_open(out->bytes, sealed, KEYS_SEALED_BYTES,
                                           f->public.at[i].bytes, f->secret[i]) == 0;
    }
    (void)pthread_mutex_unlock(&mutex);
    return out->is_set;
}

/* The operation's entry, or else the oldest. Wipes those whose time is up. */
static struct cached_key *find_entry(const char *uid)
{
    const dr_mono_ms now = dr_mono_now();
    struct cached_key *oldest = ring.cached;
    struct cached_key *own = nullptr;
    for (struct cached_key *c = ring.cached; c < ring.cached + CACHED_KEYS_MAX; c++) {
        if (c->key.is_set && c->until <= now) {
            dr_cipher_key_wipe(&c->key);
        }
        own = strcmp(c->uid, uid) == 0 ? c : own;
        oldest = c->until < oldest->until ? c : oldest;
    }
    return own != nullptr ? own : oldest;
}

void keyring_remember(const char *uid, const struct dr_cipher_key *key)
{
    (void)pthread_mutex_lock(&mutex);
    struct cached_key *c = find_entry(uid);
    dr_copy_text(c->uid, sizeof c->uid, uid);
    c->key = *key;
    c->until = dr_mono_now() + CACHED_MS;
    (void)pthread_mutex_unlock(&mutex);
}

bool keyring_recall(const char *uid, struct dr_cipher_key *out)
{
    (void)pthread_mutex_lock(&mutex);
    const struct cached_key *c = find_entry(uid);
    *out = strcmp(c->uid, uid) == 0 ? c->key : (struct dr_cipher_key){};
    (void)pthread_mutex_unlock(&mutex);
    return out->is_set;
}
