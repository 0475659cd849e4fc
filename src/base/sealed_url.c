/* SPDX-License-Identifier: Apache-2.0 */
/* Seals and opens the passwords in stored URLs. Any thread.
 *
 * A sealed URL is the URL with *** for its passwords, and a token after the last of them:
 *
 *     postgres://app:***{drover-sealed:3:SECRET:FOLDER}@db/shop
 *
 * The token holds, in base64, the text that replaces the 3 bytes before it, and the folder of its
 * key: a timer lacks the variables of its user's shell. Without the token, the URL has the
 * form that shared state stores, so a lost key needs no code of its own. A text that contains the
 * mark itself gets a } after it.
 *
 * Equal secrets get equal tokens, so that SQL can still compare stored URLs. */
#include "base/sealed_url.h"

#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <pwd.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/base64.h"
#include "base/cipher_repeatable.h"
#include "base/file.h"
#include "base/hex.h"
#include "base/keyed_hash.h"
#include "base/secret.h"
#include "base/url_rules.h"
#include "base/words.h"

constexpr size_t KEY_FOLDERS = 5;
constexpr size_t KEY_DIGITS = 2 * DR_CIPHER_KEY_BYTES;
constexpr size_t PASSWD_BYTES = 4096;
constexpr size_t MEMBER_BYTES = 32;

static const char mark[] = "{drover-sealed:";
static const char store_members[] = "store url urls dest status_store replicas nodes fronts add "
                                    "remove";
/* These hold the user's data, which must never turn into ***. */
static const char data_members[] = "filter query selection set update values";

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static char data_path[PATH_MAX];
static struct dr_cipher_key own_key;
static char own_folder[PATH_MAX]; /* "" if the key is only in memory */
static atomic_bool is_key_missing;

/* ---- the key; the mutex is held ---- */

static bool is_in_data_folder(const char *path)
{
    char real[PATH_MAX];
    const char *whole = realpath(path, real) != nullptr ? real : path;
    const size_t bytes = strlen(data_path);
    return bytes > 0 && dr_starts_with(whole, data_path) &&
           (whole[bytes] == '/' || whole[bytes] == '\0');
}

static void set_folder(const char *base, const char *below, char out[PATH_MAX])
{
    if (base != nullptr && base[0] == '/' && !is_in_data_folder(base)) {
        (void)snprintf(out, PATH_MAX, "%s%s", base, below);
    }
    if (is_in_data_folder(out)) {
        out[0] = '\0';
    }
}

/* The best first; "" for those that do not apply. The home of the packaged service is its data
 * folder, hence the first. */
static void list_key_folders(char out[KEY_FOLDERS][PATH_MAX])
{
    char buf[PASSWD_BYTES];
    struct passwd user = {};
    struct passwd *found = nullptr;
    DR_AUTO(free) char *beside = dr_asprintf("%s-key", data_path);
    (void)getpwuid_r(geteuid(), &user, buf, sizeof buf, &found);
    set_folder(access(beside, F_OK) == 0 ? beside : nullptr, "", out[0]);
    set_folder(getenv("XDG_CONFIG_HOME"), "/drover", out[1]);
    set_folder(getenv("HOME"), "/.config/drover", out[2]);
    set_folder(found != nullptr ? user.pw_dir : nullptr, "/.config/drover", out[3]);
    set_folder(beside, "", out[4]); /* a user without a home */
}

static bool read_key(const char *folder, struct dr_cipher_key *out)
{
    DR_AUTO(free) char *path = dr_asprintf("%s/password.key", folder);
    DR_AUTO(free) char *text = nullptr;
    size_t bytes = 0;
    if (folder[0] == '\0' || access(path, R_OK) != 0 ||
        dr_file_load(path, KEY_DIGITS + 1, &text, &bytes, nullptr) != DR_OK) {
        return false;
    }
    out->is_set = bytes >= KEY_DIGITS && dr_hex_read(text, sizeof out->bytes, out->bytes);
    explicit_bzero(text, bytes);
    return out->is_set;
}

/* link() never replaces a file, so processes that start together end up with the same key. */
static void create_key(const char *folder)
{
    static_assert(DR_HASH_KEY_BYTES == KEY_DIGITS + 1);
    char text[DR_HASH_KEY_BYTES];
    struct stat status;
    if (folder[0] == '\0' || dr_dir_make(folder, nullptr) != DR_OK || stat(folder, &status) != 0) {
        return;
    }
    DR_AUTO(free) char *path = dr_asprintf("%s/password.key", folder);
    DR_AUTO(free) char *draft = dr_asprintf("%s.%ld", path, (long)getpid());
    (void)dr_hash_key_make(text);
    text[KEY_DIGITS] = '\n';
    /* A key that root makes in the service's folder must belong to the service. */
    if (dr_file_replace(draft, text, sizeof text, nullptr) == DR_OK &&
        (geteuid() != 0 || chown(draft, status.st_uid, status.st_gid) == 0) &&
        link(draft, path) == 0) {
        const enum dr_code ignored = dr_dir_sync(folder, nullptr);
        (void)ignored;
    }
    (void)unlink(draft);
    explicit_bzero(text, sizeof text);
}

static void find_own_key(void)
{
    if (own_key.is_set) {
        return;
    }
    char folders[KEY_FOLDERS][PATH_MAX] = {};
    list_key_folders(folders);
    for (size_t i = 0; i < KEY_FOLDERS; i++) {
        if (!read_key(folders[i], &own_key)) {
            create_key(folders[i]);
        }
        if (read_key(folders[i], &own_key)) {
            dr_copy_text(own_folder, sizeof own_folder, folders[i]);
            return;
        }
    }
    dr_cipher_key_make(&own_key);
}

/* The key may have been copied to another place than `first_folder`. */
static bool open_message(const char *first_folder, const uint8_t *message, size_t bytes,
                         char *plain_out)
{
    static struct dr_cipher_key last_key;
    if (dr_cipher_open(&own_key, "", 0, message, bytes, plain_out) ||
        dr_cipher_open(&last_key, "", 0, message, bytes, plain_out)) {
        return true;
    }
    char folders[KEY_FOLDERS + 1][PATH_MAX] = {};
    dr_copy_text(folders[0], PATH_MAX, first_folder);
    list_key_folders(folders + 1);
    for (size_t i = 0; i <= KEY_FOLDERS; i++) {
        if (read_key(folders[i], &last_key) &&
            dr_cipher_open(&last_key, "", 0, message, bytes, plain_out)) {
            return true;
        }
    }
    return false;
}

void dr_sealed_url_set_folder(const char *data_folder)
{
    (void)pthread_mutex_lock(&mutex);
    if (realpath(data_folder, data_path) == nullptr) {
        data_path[0] = '\0';
    }
    (void)pthread_mutex_unlock(&mutex);
}

bool dr_sealed_url_has_key_file(void)
{
    (void)pthread_mutex_lock(&mutex);
    find_own_key();
    const bool is_stored = own_folder[0] != '\0';
    (void)pthread_mutex_unlock(&mutex);
    return is_stored;
}

char *dr_sealed_url_derive_secret(const char *purpose)
{
    char key[DR_HASH_KEY_BYTES] = "";
    char *secret = dr_malloc(DR_KEYED_HASH_BYTES);
    (void)pthread_mutex_lock(&mutex);
    find_own_key();
    dr_hex_write(own_key.bytes, sizeof own_key.bytes, key);
    (void)pthread_mutex_unlock(&mutex);
    (void)dr_keyed_hash(key, purpose, strlen(purpose), secret);
    explicit_bzero(key, sizeof key);
    return secret;
}

bool dr_sealed_url_is_key_missing(void)
{
    return is_key_missing;
}

/* ---- sealing ---- */

static char *seal_secret(const char *secret, size_t bytes)
{
    DR_AUTO(free) uint8_t *message = dr_malloc(bytes + DR_CIPHER_OVERHEAD_BYTES);
    memcpy(message + DR_CIPHER_NONCE_BYTES, secret, bytes);
    (void)pthread_mutex_lock(&mutex);
    find_own_key();
    dr_cipher_seal_repeatable(&own_key, message, bytes);
    DR_AUTO(free)
    char *folder = dr_base64_encode(own_folder, strlen(own_folder), DR_BASE64_STANDARD);
    (void)pthread_mutex_unlock(&mutex);
    DR_AUTO(free)
    char *sealed = dr_base64_encode(message, bytes + DR_CIPHER_OVERHEAD_BYTES, DR_BASE64_STANDARD);
    return dr_asprintf("%s:%s", sealed, folder);
}

static void add_escaped(const char *from, const char *upto, struct dr_str *out)
{
    for (const char *at; (at = memmem(from, (size_t)(upto - from), mark, strlen(mark))) != nullptr;
         from = at + strlen(mark)) {
        dr_str_addn(out, from, (size_t)(at - from));
        dr_str_addf(out, "%s}", mark);
    }
    dr_str_addn(out, from, (size_t)(upto - from));
}

/* If [from, upto) is a store's URL with a password, adds the text from *done to its last password,
 * and advances *done. */
static void add_sealed(const char *from, const char *upto, const char **done, struct dr_str *out)
{
    const size_t bytes = (size_t)(upto - from);
    DR_AUTO(free) char *url = dr_strndup(from, bytes);
    const struct dr_url_rules *rules = dr_url_rules(url);
    if (rules->schemes == nullptr || rules->is_file ||
        (strstr(url, "***") != nullptr && !dr_secret_is_in(url))) {
        return;
    }
    const size_t room = 2 * bytes + sizeof "***";
    DR_AUTO(free) char *hidden = dr_secret_hide_url(url, dr_malloc(room), room);
    const char *stars = strstr(hidden, "***");
    if (stars == nullptr || strcmp(hidden, url) == 0) {
        return;
    }
    const char *stars_end = hidden + strlen(hidden);
    while (stars_end[-1] != '*' || stars_end[-2] != '*' || stars_end[-3] != '*') {
        stars_end--;
    }
    const size_t before = (size_t)(stars - hidden);
    const size_t after = strlen(stars_end);
    DR_AUTO(free) char *token = seal_secret(url + before, bytes - before - after);
    add_escaped(*done, from + before, out);
    add_escaped(stars, stars_end, out);
    dr_str_addf(out, "%s%td:%s}", mark, stars_end - stars, token);
    *done = upto - after;
}

/* The quote that ends the JSON string which begins at `at`, or the end of the text. */
static const char *find_string_end(const char *at)
{
    for (; *at != '\0' && *at != '"'; at++) {
        at += at[0] == '\\' && at[1] != '\0';
    }
    return at;
}

static void add_sealed_members(const char *json, const char **done, struct dr_str *out)
{
    char member[MEMBER_BYTES] = "";
    int depth = 0;
    int data_depth = 0; /* of the object whose member with data is being passed; or 0 */
    for (const char *at = json; *at != '\0'; at++) {
        depth += (*at == '{' || *at == '[') - (*at == '}' || *at == ']');
        if (*at != '"') {
            continue;
        }
        const char *from = at + 1;
        at = find_string_end(from);
        if (*at == '\0') {
            return;
        }
        if (data_depth != 0 && depth > data_depth) {
            continue;
        }
        if (at[1 + strspn(at + 1, " ")] == ':') {
            (void)snprintf(member, sizeof member, "%.*s", (int)(at - from), from);
            data_depth = dr_is_listed(member, data_members) ? depth : 0;
        } else if (dr_is_listed(member, store_members)) {
            add_sealed(from, at, done, out);
        }
    }
}

bool dr_sealed_url_is_in(const char *text)
{
    return strstr(text, mark) != nullptr;
}

bool dr_sealed_url_seal(const char *text, struct dr_str *out)
{
    const char *done = text;
    const char *end = text + strlen(text);
    const bool has_url = strstr(text, "://") != nullptr;
    if (has_url && (text[0] == '{' || text[0] == '[')) {
        add_sealed_members(text, &done, out);
    } else if (has_url) {
        add_sealed(text, end, &done, out);
    }
    if (done == text && !dr_sealed_url_is_in(text)) {
        return false;
    }
    add_escaped(done, end, out);
    return true;
}

/* ---- opening ---- */

/* `at` follows a mark. Replaces the end of `out` by the token's secret, and returns what follows
 * the token. */
static const char *open_token(const char *at, struct dr_str *out)
{
    char *colon = nullptr;
    const size_t replaced = strtoul(at, &colon, 10);
    const char *end = strchr(at, '}');
    if (*colon != ':' || end == nullptr || replaced > out->len) {
        dr_str_add(out, mark);
        return *at == '}' ? at + 1 : at;
    }
    const size_t room = (size_t)(end - colon);
    DR_AUTO(free) char *token = dr_strndup(colon + 1, room - 1);
    DR_AUTO(free) uint8_t *message = dr_malloc(room);
    DR_AUTO(free) char *secret = dr_calloc(room, 1);
    char folder[PATH_MAX] = "";
    char *rest = token;
    const size_t bytes = dr_base64_decode(strsep(&rest, ":"), message, room);
    (void)dr_base64_decode(dr_or_empty(rest), (uint8_t *)folder, sizeof folder - 1);
    (void)pthread_mutex_lock(&mutex);
    const bool is_open = open_message(folder, message, bytes, secret);
    (void)pthread_mutex_unlock(&mutex);
    if (is_open) {
        out->len -= replaced;
        dr_str_add(out, secret);
    } else {
        is_key_missing = true;
    }
    explicit_bzero(secret, room);
    return end + 1;
}

bool dr_sealed_url_open(const char *text, struct dr_str *out)
{
    if (!dr_sealed_url_is_in(text)) {
        return false;
    }
    for (const char *at; (at = strstr(text, mark)) != nullptr;) {
        dr_str_addn(out, text, (size_t)(at - text));
        text = open_token(at + strlen(mark), out);
    }
    dr_str_add(out, text);
    return true;
}
