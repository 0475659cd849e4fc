/* SPDX-License-Identifier: Apache-2.0 */
/* Reads passwords from files and commands. A command may take seconds, so one thread runs it, and
 * the connections that open at about the same time share its result. Any thread. */
#include "base/password.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/complaint.h"
#include "base/program.h"
#include "base/str.h"
#include "base/text.h"

constexpr size_t FILE_BYTES_MAX = 16384;
constexpr int64_t COMMAND_MS_MAX = 30000;
constexpr int64_t SHARED_MS = 10000;
constexpr int64_t SHARED_AFTER_FAILURE_MS = 1000;
constexpr int64_t LEASE_S_MAX = 2 * 3600;

struct source {
    struct source *next;
    char *label, *ticket;
    json_t *store;           /* under `mutex` */
    pthread_mutex_t reading; /* guards the last result, which follows */
    json_t *read_from;       /* the entry that it came from */
    struct dr_login login;
    dr_mono_ms shared_ms;
    struct dr_err failure;
    dr_mono_ms read_at;
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct source *sources;
static _Atomic dr_mono_ms failed_at;

static const char *address_of(const json_t *store)
{
    return dr_json_get_string(store, json_object_get(store, "url") != nullptr ? "url" : "url_env");
}

const char *dr_password_ticket(const char *label, const json_t *store)
{
    (void)pthread_mutex_lock(&mutex);
    struct source *s = sources;
    while (s != nullptr &&
           (strcmp(s->label, label) != 0 || strcmp(address_of(s->store), address_of(store)) != 0)) {
        s = s->next;
    }
    if (s == nullptr) {
        uint64_t bits[2];
        if (getentropy(bits, sizeof bits) != 0) {
            abort();
        }
        s = dr_calloc(1, sizeof *s);
        s->label = dr_strdup(label);
        s->ticket = dr_asprintf("%016" PRIx64 "%016" PRIx64, bits[0], bits[1]);
        (void)pthread_mutex_init(&s->reading, nullptr);
        s->next = sources;
        sources = s;
    }
    json_decref(s->store);
    s->store = json_deep_copy(store);
    (void)pthread_mutex_unlock(&mutex);
    return s->ticket;
}

/* NULL unless `given` is a ticket. *store_out is a copy. */
static struct source *find_source(const char *given, json_t **store_out)
{
    (void)pthread_mutex_lock(&mutex);
    struct source *s = given != nullptr ? sources : nullptr;
    while (s != nullptr && strcmp(s->ticket, given) != 0) {
        s = s->next;
    }
    *store_out = s != nullptr ? json_deep_copy(s->store) : nullptr;
    (void)pthread_mutex_unlock(&mutex);
    return s;
}

bool dr_password_is_command(const char *given)
{
    DR_AUTO(json) json_t *store = nullptr;
    return find_source(given, &store) != nullptr &&
           json_object_get(store, "password_command") != nullptr;
}

static bool is_json_format(const json_t *store)
{
    return strcmp(dr_json_get_string(store, "password_format"), "json") == 0;
}

bool dr_password_names_user(const char *given)
{
    DR_AUTO(json) json_t *store = nullptr;
    return find_source(given, &store) != nullptr && is_json_format(store);
}

void dr_login_fini(struct dr_login *login)
{
    dr_text_wipe(login->user);
    dr_text_wipe(login->password);
    *login = (struct dr_login){};
}

/* Vault puts the login under "data", and its key-value store does so twice. Each run makes Vault
 * create a user, so a login with a lease serves for half of that. */
static enum dr_code take_json(struct source *s, const char *text, struct dr_err *err)
{
    DR_AUTO(json)
    json_t *whole = json_loads(text, 0, nullptr); /* its message would quote the text */
    const json_t *login = whole;
    while (login != nullptr && json_object_get(login, "password") == nullptr) {
        login = json_object_get(login, "data");
    }
    const char *user = dr_json_get_string(login, "username");
    const char *password = dr_json_get_string(login, "password");
    if (user[0] == '\0' || password[0] == '\0') {
        return dr_fail(err, DR_INPUT,
                       "expected a JSON object with the texts \"username\" and \"password\"");
    }
    s->login = (struct dr_login){dr_strdup(user), dr_strdup(password)};
    const int64_t lease_s = dr_json_get_integer(whole, "lease_duration");
    if (lease_s > 0 && dr_json_get_string(whole, "lease_id")[0] != '\0') {
        s->shared_ms = (lease_s < LEASE_S_MAX ? lease_s : LEASE_S_MAX) * 1000 / 2;
    }
    return DR_OK;
}

/* Sets s->login. */
static enum dr_code fetch(struct source *s, const json_t *store, struct dr_err *err)
{
    const char *file = dr_json_get_text(store, "password_file");
    const json_t *command = json_object_get(store, "password_command");
    DR_AUTO(secret) char *text = nullptr;
    if (file != nullptr) {
        DR_TRY(dr_text_load(file, FILE_BYTES_MAX, &text, err));
    } else {
        DR_TRY(dr_program_run(command, "", COMMAND_MS_MAX, &text, err));
    }
    if (is_json_format(store)) {
        return take_json(s, text, err);
    }
    dr_text_keep_first_line(text);
    if (text[0] == '\0') {
        return dr_fail(err, DR_INPUT, "%s is empty", file != nullptr ? file : "its output");
    }
    s->login = (struct dr_login){.password = dr_strdup(text)};
    return DR_OK;
}

static bool is_result_current(const struct source *s, const json_t *store)
{
    const dr_mono_ms age_ms = dr_mono_now() - s->read_at;
    if (json_object_get(store, "password_file") != nullptr || !json_equal(store, s->read_from)) {
        return false;
    }
    return age_ms < (dr_password_has_failed(s->read_at) ? SHARED_AFTER_FAILURE_MS : s->shared_ms);
}

/* After a failure the last password is kept, only to hide it in messages. */
static void read_again(struct source *s, const json_t *store)
{
    struct dr_login last = s->login;
    s->shared_ms = SHARED_MS;
    s->failure.code = fetch(s, store, &s->failure);
    if (s->failure.code == DR_OK) {
        dr_login_fini(&last);
    } else {
        dr_complaint_hide(s->failure.msg, last.password);
    }
    json_decref(s->read_from);
    s->read_from = json_deep_copy(store);
    s->read_at = dr_mono_now();
}

static struct dr_login copy_login(const char *user, const char *password)
{
    return (struct dr_login){.user = user != nullptr ? dr_strdup(user) : nullptr,
                             .password = password != nullptr ? dr_strdup(password) : nullptr};
}

static enum dr_code read_source(struct source *s, const json_t *store, const char *user,
                                struct dr_login *out, struct dr_err *err)
{
    if (!is_result_current(s, store)) {
        read_again(s, store);
    }
    if (s->failure.code != DR_OK) {
        const bool is_file = json_object_get(store, "password_file") != nullptr;
        const char *key = is_file ? "password_file" : "password_command";
        const enum dr_code code = s->failure.code == DR_STOPPED ? DR_STOPPED : DR_INPUT;
        failed_at = dr_mono_now();
        return dr_fail_from(err, code, &s->failure, "%s: %s: %s", s->label, key, s->failure.msg);
    }
    if (s->login.user != nullptr) {
        user = s->login.user;
    }
    *out = copy_login(user, s->login.password);
    return DR_OK;
}

enum dr_code dr_login_read(const char *user, const char *given, struct dr_login *out,
                           struct dr_err *err)
{
    DR_AUTO(json) json_t *store = nullptr;
    struct source *s = find_source(given, &store);
    if (s == nullptr) {
        *out = copy_login(user, given);
        return DR_OK;
    }
    *out = (struct dr_login){};
    (void)pthread_mutex_lock(&s->reading);
    const enum dr_code rc = read_source(s, store, user, out, err);
    (void)pthread_mutex_unlock(&s->reading);
    return rc;
}

enum dr_code dr_password_read(const char *given, char **out, struct dr_err *err)
{
    DR_AUTO(login) struct dr_login login = {};
    const enum dr_code rc = dr_login_read(nullptr, given, &login, err);
    *out = login.password;
    login.password = nullptr;
    return rc;
}

enum dr_code dr_password_note_login(enum dr_code rc)
{
    if (rc == DR_DENIED) {
        failed_at = dr_mono_now();
    }
    return rc;
}

bool dr_password_has_failed(dr_mono_ms since)
{
    return failed_at >= since;
}
