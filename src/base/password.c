/* SPDX-License-Identifier: Apache-2.0 */
/* Reads passwords from files and commands. A command may take seconds, so one thread runs it, and
 * the connections that open at about the same time share its result. Any thread. */
#include "base/password.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/program.h"
#include "base/str.h"
#include "base/text.h"

enum { FILE_BYTES_MAX = 16384, COMMAND_MS_MAX = 30000 };
enum { SHARED_MS = 10000, SHARED_AFTER_FAILURE_MS = 1000 };

struct source {
    struct source *next;
    char *label, *ticket;
    json_t *store;           /* under `mutex` */
    pthread_mutex_t reading; /* guards the last result, which follows */
    char *password;
    struct dr_err failure;
    dr_mono_ms read_at;
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct source *sources;
static _Atomic dr_mono_ms failed_at;

static const char *address_of(const json_t *store)
{
    return dr_json_get_string(store, json_object_get(store, "url") != NULL ? "url" : "url_env");
}

const char *dr_password_ticket(const char *label, const json_t *store)
{
    (void)pthread_mutex_lock(&mutex);
    struct source *s = sources;
    while (s != NULL &&
           (strcmp(s->label, label) != 0 || strcmp(address_of(s->store), address_of(store)) != 0)) {
        s = s->next;
    }
    if (s == NULL) {
        uint64_t bits[2];
        if (getentropy(bits, sizeof bits) != 0) {
            abort();
        }
        s = dr_calloc(1, sizeof *s);
        s->label = dr_strdup(label);
        s->ticket = dr_asprintf("%016" PRIx64 "%016" PRIx64, bits[0], bits[1]);
        (void)pthread_mutex_init(&s->reading, NULL);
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
    struct source *s = given != NULL ? sources : NULL;
    while (s != NULL && strcmp(s->ticket, given) != 0) {
        s = s->next;
    }
    *store_out = s != NULL ? json_deep_copy(s->store) : NULL;
    (void)pthread_mutex_unlock(&mutex);
    return s;
}

bool dr_password_is_command(const char *given)
{
    DR_AUTO(json) json_t *store = NULL;
    return find_source(given, &store) != NULL && json_object_get(store, "password_command") != NULL;
}

static enum dr_code fetch(const char *file, const json_t *command, char **out, struct dr_err *err)
{
    DR_TRY(file != NULL ? dr_text_load(file, FILE_BYTES_MAX, out, err)
                        : dr_program_run(command, "", COMMAND_MS_MAX, out, err));
    dr_text_keep_first_line(*out);
    return **out != '\0'
               ? DR_OK
               : dr_fail(err, DR_INPUT, "%s is empty", file != NULL ? file : "its output");
}

static enum dr_code read_source(struct source *s, const json_t *store, char **out,
                                struct dr_err *err)
{
    const char *file = dr_json_get_text(store, "password_file");
    const dr_mono_ms shared_ms =
        dr_password_has_failed(s->read_at) ? SHARED_AFTER_FAILURE_MS : SHARED_MS;
    if (file != NULL || s->read_at == 0 || dr_mono_now() - s->read_at >= shared_ms) {
        dr_text_wipe(s->password);
        s->password = NULL;
        s->failure.code =
            fetch(file, json_object_get(store, "password_command"), &s->password, &s->failure);
        s->read_at = dr_mono_now();
    }
    if (s->failure.code != DR_OK) {
        failed_at = dr_mono_now();
        return dr_fail(err, DR_INPUT, "%s: %s: %s", s->label,
                       file != NULL ? "password_file" : "password_command", s->failure.msg);
    }
    *out = dr_strdup(s->password);
    return DR_OK;
}

enum dr_code dr_password_read(const char *given, char **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *store = NULL;
    struct source *s = find_source(given, &store);
    if (s == NULL) {
        *out = given != NULL ? dr_strdup(given) : NULL;
        return DR_OK;
    }
    *out = NULL;
    (void)pthread_mutex_lock(&s->reading);
    const enum dr_code rc = read_source(s, store, out, err);
    (void)pthread_mutex_unlock(&s->reading);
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
