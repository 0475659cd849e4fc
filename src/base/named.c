/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the names of stores into records, and records into URLs with passwords. Any thread. */
#include "base/named.h"

#include <ctype.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/file.h"
#include "base/mem.h"
#include "base/password.h"
#include "base/program.h"
#include "base/sealed_url.h"
#include "base/secret.h"
#include "base/str.h"
#include "base/text.h"
#include "base/url.h"
#include "base/url_rules.h"
#include "base/words.h"

constexpr size_t URL_BYTES = 4096;
constexpr int LENT_MAX = 4096;

static const char marker[] = DR_URL_STORE_OPTION;

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static json_t *configured; /* name: {url or url_env, and at most one source of a password} */
static json_t *lent;       /* URL with ***: URL; the oldest first */

static size_t name_bytes(const char *text)
{
    size_t n = 0;
    while (isalnum((unsigned char)text[n]) || text[n] == '_' || (n > 0 && text[n] == '-')) {
        n++;
    }
    return n < DR_NAMED_NAME_BYTES ? n : 0;
}

bool dr_named_is_name(const char *text)
{
    return text != nullptr && text[0] != '\0' && text[name_bytes(text)] == '\0';
}

/* The ? or & before the mark, or NULL. */
static const char *find_marker(const char *url)
{
    for (const char *at = strpbrk(url, "?&"); at != nullptr; at = strpbrk(at + 1, "?&")) {
        if (dr_starts_with(at + 1, marker) && name_bytes(at + 1 + strlen(marker)) > 0) {
            return at;
        }
    }
    return nullptr;
}

const char *dr_named_name_of(const char *url, char name_out[DR_NAMED_NAME_BYTES])
{
    const char *at = url == nullptr ? nullptr : find_marker(url);
    if (at == nullptr) {
        return nullptr;
    }
    at += 1 + strlen(marker);
    (void)snprintf(name_out, DR_NAMED_NAME_BYTES, "%.*s", (int)name_bytes(at), at);
    return name_out;
}

bool dr_named_is_same(const char *a, const char *b)
{
    char x[DR_NAMED_NAME_BYTES];
    char y[DR_NAMED_NAME_BYTES];
    return dr_named_name_of(a, x) != nullptr && dr_named_name_of(b, y) != nullptr &&
           strcmp(x, y) == 0;
}

char *dr_named_show(const char *url, char *buf, size_t buf_bytes)
{
    char name[DR_NAMED_NAME_BYTES];
    (void)dr_secret_hide_url(url, buf, buf_bytes);
    if (dr_named_name_of(url, name) != nullptr) {
        DR_AUTO(free) char *address = dr_strndup(buf, dr_named_url_bytes(buf));
        (void)snprintf(buf, buf_bytes, "%s (%s)", name, address);
    }
    return buf;
}

size_t dr_named_url_bytes(const char *url)
{
    const char *at = find_marker(url);
    return at == nullptr ? strlen(url) : (size_t)(at - url);
}

/* ---- the configuration ---- */

static bool is_file(const char *url)
{
    return dr_url_is_file(url);
}

/* What is wrong with a store's URL, or NULL. */
static const char *find_mistake(const char *url, bool has_password_source)
{
    if (strlen(url) >= URL_BYTES - DR_NAMED_NAME_BYTES - sizeof marker) {
        return "is too long";
    }
    for (const char *at = url; *at != '\0'; at++) {
        if (iscntrl((unsigned char)*at)) {
            return "has a control character";
        }
    }
    const struct dr_url parts = dr_url_split(url, true);
    if (dr_url_engine(url) == nullptr || (parts.hosts.at == nullptr && !is_file(url))) {
        return "must be a URL such as postgres://user@host/database";
    }
    if (has_password_source && is_file(url)) {
        return "is an SQLite file, which has no password";
    }
    return has_password_source &&
                   (parts.password.len > 0 || strstr(url, "password_env=") != nullptr)
               ? "has a password already; leave it out, or leave out password_env, password_file "
                 "and password_command"
               : nullptr;
}

static json_t *with_folder(const char *prefix, const char *folder, const char *file)
{
    return file[0] == '/' ? json_sprintf("%s%s", prefix, file)
                          : json_sprintf("%s%s/%s", prefix, folder, file);
}

static void find_folder(const char *path, char folder[PATH_MAX])
{
    DR_AUTO(free) char *given = dr_path_beside(path, ".");
    if (realpath(given, folder) == nullptr) {
        dr_copy_text(folder, PATH_MAX, ".");
    }
}

static enum dr_code check_format(const char *format, bool has_source, const char *where,
                                 struct dr_err *err)
{
    if (strcmp(format, "text") != 0 && strcmp(format, "json") != 0) {
        return dr_fail(err, DR_INPUT, "%s.password_format: must be text or json", where);
    }
    if (!has_source) {
        return dr_fail(err, DR_INPUT, "%s.password_format: needs password_file or password_command",
                       where);
    }
    return DR_OK;
}

enum dr_code dr_named_read_entry(json_t *store, const char *where, const char *path,
                                 struct dr_err *err)
{
    char folder[PATH_MAX];
    struct dr_jr r;
    const char *url = nullptr;
    const char *url_env = nullptr;
    const char *password_env = nullptr;
    const char *file = nullptr;
    const char *format = nullptr;
    const json_t *command = nullptr;
    dr_jr_init(&r, store, where, err);
    (void)dr_jr_string(&r, "url", false, &url);
    (void)dr_jr_string(&r, "url_env", false, &url_env);
    int sources = dr_jr_string(&r, "password_env", false, &password_env);
    sources += dr_jr_string(&r, "password_file", false, &file);
    sources += dr_jr_array(&r, "password_command", false, DR_PROGRAM_WORDS_MAX, &command);
    (void)dr_jr_string(&r, "password_format", false, &format);
    DR_TRY(dr_jr_finish(&r));
    if (format != nullptr) {
        DR_TRY(check_format(format, file != nullptr || command != nullptr, where, err));
    }
    if ((url == nullptr) == (url_env == nullptr)) {
        return dr_fail(err, DR_INPUT, "%s: needs either url or url_env", where);
    }
    if (sources > 1) {
        return dr_fail(err, DR_INPUT,
                       "%s: takes only one of password_env, password_file and password_command",
                       where);
    }
    if (command != nullptr && !dr_program_is_valid(command)) {
        return dr_fail(err, DR_INPUT,
                       "%s.password_command: must list a program and its arguments as texts",
                       where);
    }
    const char *mistake = url == nullptr ? nullptr : find_mistake(url, sources > 0);
    if (mistake != nullptr) {
        return dr_fail(err, DR_INPUT, "%s.url: %s", where, mistake);
    }
    dr_program_resolve(json_object_get(store, "password_command"), path);
    find_folder(path, folder);
    int bad = 0;
    if (url != nullptr && is_file(url)) {
        bad |=
            json_object_set_new(store, "url", with_folder(DR_URL_FILE, folder, dr_url_file(url)));
    }
    if (file != nullptr) {
        bad |= json_object_set_new(store, "password_file", with_folder("", folder, file));
    }
    return bad != 0 ? dr_fail_text(err) : DR_OK;
}

static enum dr_code add_store(json_t *list, const char *name, const json_t *given, const char *path,
                              struct dr_err *err)
{
    char where[PATH_MAX + DR_NAMED_NAME_BYTES];
    if (!dr_named_is_name(name)) {
        return dr_fail(err, DR_INPUT,
                       "%s.stores: \"%.70s\" is not a name of up to %d letters, digits, _ and -",
                       path, name, DR_NAMED_NAME_BYTES - 1);
    }
    (void)snprintf(where, sizeof where, "%s.stores.%s", path, name);
    json_t *store =
        json_is_string(given) ? json_pack("{s:O}", "url", given) : json_deep_copy(given);
    DR_TRY(dr_json_set(list, name, store, err));
    return dr_named_read_entry(store, where, path, err);
}

static void replace(json_t **list, json_t *by)
{
    (void)pthread_mutex_lock(&mutex);
    json_decref(*list);
    *list = by;
    (void)pthread_mutex_unlock(&mutex);
}

enum dr_code dr_named_configure(const json_t *stores, const char *path, struct dr_err *err)
{
    if (json_object_size(stores) > DR_NAMED_STORES_MAX) {
        return dr_fail(err, DR_INPUT, "%s.stores: has more than %d entries", path,
                       DR_NAMED_STORES_MAX);
    }
    json_t *list = json_object();
    enum dr_code rc = DR_OK;
    DR_JSON_MEMBERS (name, store, stores) {
        if (rc == DR_OK && !dr_starts_with(name, "//")) {
            rc = add_store(list, name, store, path, err);
        }
    }
    if (rc != DR_OK) {
        json_decref(list);
        return rc;
    }
    replace(&configured, list);
    return DR_OK;
}

void dr_named_clear(void)
{
    replace(&configured, nullptr);
    replace(&lent, nullptr);
}

/* ---- looking up; the mutex is held ---- */

static enum dr_code fail_unknown(const char *name, struct dr_err *err)
{
    char known[160] = "";
    DR_JSON_MEMBERS (other, store, configured) {
        const size_t used = strlen(known);
        if (used + strlen(other) + sizeof ", , ..." > sizeof known) {
            (void)snprintf(known + used, sizeof known - used, ", ...");
            break;
        }
        (void)snprintf(known + used, sizeof known - used, "%s%s", used > 0 ? ", " : "", other);
    }
    return dr_fail(err, DR_INPUT,
                   "\"%s\" is not a URL, and \"stores\" in the configuration has %s%s", name,
                   known[0] == '\0' ? "no names" : "only ", known);
}

static enum dr_code read_variable(const char *name, const char *variable, const char **out,
                                  struct dr_err *err)
{
    *out = getenv(variable);
    return *out != nullptr && **out != '\0'
               ? DR_OK
               : dr_fail(err, DR_INPUT, "store %s: the environment variable %.64s is not set", name,
                         variable);
}

/* *url_out is the URL as configured, perhaps with a password. */
static enum dr_code find_url(const char *name, const json_t *store, struct dr_str *url_out,
                             struct dr_err *err)
{
    const char *url = dr_json_get_text(store, "url");
    if (store == nullptr) {
        return fail_unknown(name, err);
    }
    if (url == nullptr) {
        const char *variable = dr_json_get_text(store, "url_env");
        DR_TRY(read_variable(name, variable, &url, err));
        const char *mistake = find_mistake(url, json_object_size(store) > 1);
        if (mistake == nullptr && is_file(url) && url[strlen(DR_URL_FILE)] != '/') {
            mistake = "needs the file's full path";
        }
        if (mistake != nullptr) {
            return dr_fail(err, DR_INPUT, "store %s: the value of %.64s %s", name, variable,
                           mistake);
        }
    }
    dr_str_addn(url_out, url, dr_named_url_bytes(url));
    return DR_OK;
}

static void dr_auto_wiped(struct dr_str *s)
{
    if (s->data != nullptr) {
        explicit_bzero(s->data, s->len);
    }
    dr_str_fini(s);
}

/* A job may add drover's own options, and a write concern or a schema unless the store has one. Any
 * other option could send the password elsewhere. */
static bool may_add(struct dr_url_part option, const char *url)
{
    /* The host then follows the last @, even if that stands in an option. */
    if (dr_url_rules(url)->has_raw_password) {
        return false;
    }
    const struct dr_url_part name = dr_url_next(&option, '=');
    if (!dr_url_part_is(name, "w") && !dr_url_part_is(name, "journal") &&
        !dr_url_part_is(name, "wtimeoutMS") && !dr_url_part_is(name, "schema")) {
        return name.len > strlen("drover.") && dr_starts_with(name.at, "drover.") &&
               !dr_starts_with(name.at, marker);
    }
    for (struct dr_url_part rest = dr_url_split(url, true).options; rest.at != nullptr;) {
        struct dr_url_part own = dr_url_next(&rest, '&');
        if (dr_url_part_equals(dr_url_next(&own, '='), name)) {
            return false;
        }
    }
    return true;
}

static void begin_option(struct dr_str *url)
{
    const char *text = dr_str_text(url);
    const bool needs_slash =
        dr_url_rules(text)->needs_slash && dr_url_split(text, true).path.at == nullptr;
    dr_str_add(url, strchr(text, '?') != nullptr ? "&" : needs_slash ? "/?" : "?");
}

static void add_job_options(const char *record, struct dr_str *out)
{
    const char *at = find_marker(record);
    struct dr_url_part rest = dr_url_split(record, true).options;
    if (at != nullptr && rest.at != nullptr) {
        rest = (struct dr_url_part){at + 1, strlen(at + 1)};
    }
    while (rest.at != nullptr && !is_file(dr_str_text(out))) {
        const struct dr_url_part option = dr_url_next(&rest, '&');
        if (may_add(option, dr_str_text(out))) {
            begin_option(out);
            dr_str_addn(out, option.at, option.len);
        }
    }
}

/* `older` is a record whose job's options are kept, or the name. */
static enum dr_code make_record(const char *name, const char *older, char **out, struct dr_err *err)
{
    char hidden[URL_BYTES];
    const json_t *store = json_object_get(configured, name);
    DR_AUTO(wiped) struct dr_str url = {};
    DR_TRY(find_url(name, store, &url, err));
    const char *text = dr_str_text(&url);
    struct dr_str record = {};
    dr_str_add(&record, is_file(text) ? text : dr_secret_hide_url(text, hidden, sizeof hidden));
    begin_option(&record);
    dr_str_addf(&record, "%s%s", marker, name);
    add_job_options(older, &record);
    *out = dr_str_take(&record);
    return DR_OK;
}

static void add_login(const char *url, const char *password, struct dr_str *out)
{
    if (password == nullptr) {
        dr_str_add(out, url);
        return;
    }
    const struct dr_url parts = dr_url_split(url, true);
    const char *user_end =
        parts.user.at == nullptr ? parts.hosts.at : parts.user.at + parts.user.len;
    dr_str_addn(out, url, (size_t)(user_end - url));
    if (parts.user.len == 0 && dr_password_names_user(password)) {
        dr_str_add(out, "drover"); /* a driver must see a login with a name; it is never sent */
    }
    dr_str_addc(out, ':');
    dr_str_add_percent(out, password);
    dr_str_addf(out, "@%s", parts.hosts.at);
}

/* NULL unless the entry has a password_file or a password_command. */
static const char *find_ticket(const char *label, const json_t *store)
{
    const bool has_source = json_object_get(store, "password_file") != nullptr ||
                            json_object_get(store, "password_command") != nullptr;
    return has_source ? dr_password_ticket(label, store) : nullptr;
}

static enum dr_code make_url(const char *name, const char *record, char **out, struct dr_err *err)
{
    const json_t *store = json_object_get(configured, name);
    DR_AUTO(wiped) struct dr_str plain = {};
    DR_AUTO(wiped) struct dr_str url = {};
    DR_TRY(find_url(name, store, &plain, err));
    DR_AUTO(free) char *label = dr_asprintf("store %s", name);
    const char *password = find_ticket(label, store);
    const char *variable = dr_json_get_text(store, "password_env");
    if (variable != nullptr) {
        DR_TRY(read_variable(name, variable, &password, err));
    }
    add_login(dr_str_text(&plain), password, &url);
    add_job_options(record, &url);
    *out = dr_strdup(dr_str_text(&url));
    return DR_OK;
}

static bool lacks_password(const char *url)
{
    return !is_file(url) && (strstr(url, ":***@") != nullptr || strstr(url, "=***") != nullptr);
}

/* The name of a store with the address and the user of `url`, or NULL. */
static const char *find_twin(const char *url)
{
    DR_JSON_MEMBERS (name, store, configured) {
        DR_AUTO(free) char *record = nullptr;
        const bool is_twin =
            make_record(name, name, &record, nullptr) == DR_OK &&
            dr_url_is_same_location(url, record) &&
            dr_url_part_equals(dr_url_split(url, true).user, dr_url_split(record, true).user);
        if (is_twin) {
            return name;
        }
    }
    return nullptr;
}

/* ---- for callers ---- */

static const char *name_in(const char *text, char buf[DR_NAMED_NAME_BYTES])
{
    return dr_named_is_name(text) ? text : dr_named_name_of(text, buf);
}

enum dr_code dr_named_record(const char *text, char **out, struct dr_err *err)
{
    char buf[DR_NAMED_NAME_BYTES];
    const char *name = name_in(text, buf);
    *out = nullptr;
    (void)pthread_mutex_lock(&mutex);
    enum dr_code rc = name == nullptr ? DR_OK : make_record(name, text, out, err);
    (void)pthread_mutex_unlock(&mutex);
    return rc;
}

enum dr_code dr_named_resolve(const char *url, char **out, struct dr_err *err)
{
    char buf[DR_NAMED_NAME_BYTES];
    enum dr_code rc = DR_OK;
    *out = nullptr;
    (void)pthread_mutex_lock(&mutex);
    const char *given = dr_json_get_text(lent, url);
    const char *name = name_in(url, buf);
    if (name == nullptr && given == nullptr && lacks_password(url)) {
        name = find_twin(url);
    }
    if (name != nullptr) {
        rc = make_url(name, given != nullptr ? given : url, out, err);
    } else if (given != nullptr) {
        *out = dr_strdup(given);
    } else if (lacks_password(url) && dr_sealed_url_is_key_missing()) {
        rc = dr_fail(err, DR_INPUT,
                     "the password of %s is encrypted with a key that is not here; put a copy of "
                     "password.key from where the job began into a new folder DATA-key beside the "
                     "data folder, or add a store with "
                     "this address and user to the configuration",
                     url);
    }
    (void)pthread_mutex_unlock(&mutex);
    return rc;
}

enum dr_code dr_named_resolve_state(const json_t *entry, char **out, struct dr_err *err)
{
    DR_AUTO(wiped) struct dr_str plain = {}, url = {};
    DR_TRY(find_url("of the state", entry, &plain, err));
    add_login(dr_str_text(&plain), find_ticket("state", entry), &url);
    if (json_object_get(entry, "password_env") != nullptr) { /* the daemon guards this variable */
        begin_option(&url);
        dr_str_add(&url, "password_env=");
        dr_str_add_percent(&url, dr_json_get_text(entry, "password_env"));
    }
    *out = dr_str_take(&url);
    return DR_OK;
}

json_t *dr_named_list(void)
{
    DR_AUTO(json) json_t *list = json_array();
    int bad = 0;
    (void)pthread_mutex_lock(&mutex);
    DR_JSON_MEMBERS (name, store, configured) {
        DR_AUTO(free) char *record = nullptr;
        bad |= make_record(name, name, &record, nullptr) == DR_NOMEM;
        if (record != nullptr) {
            record[dr_named_url_bytes(record)] = '\0';
        }
        bad |= json_array_append_new(list, json_pack("{s:s, s:s?}", "name", name, "url", record));
    }
    (void)pthread_mutex_unlock(&mutex);
    return bad != 0 ? nullptr : json_pack("{s:O}", "stores", list);
}

enum dr_code dr_named_lend(const char *url, char **out, struct dr_err *err)
{
    char hidden[URL_BYTES];
    *out = nullptr;
    if (is_file(url) || strcmp(dr_secret_hide_url(url, hidden, sizeof hidden), url) == 0) {
        return DR_OK;
    }
    (void)pthread_mutex_lock(&mutex);
    lent = lent == nullptr ? json_object() : lent;
    (void)json_object_del(lent, hidden);
    if (json_object_size(lent) >= LENT_MAX) {
        (void)json_object_del(lent, json_object_iter_key(json_object_iter(lent)));
    }
    const int bad = json_object_set_new(lent, hidden, json_string(url));
    (void)pthread_mutex_unlock(&mutex);
    *out = bad != 0 ? nullptr : dr_strdup(hidden);
    return *out == nullptr ? dr_fail_nomem(err) : DR_OK;
}

enum dr_code dr_named_check(const char *url, struct dr_err *err)
{
    DR_AUTO(secret) char *resolved = nullptr;
    DR_TRY(dr_named_resolve(url, &resolved, err));
    if (resolved == nullptr && lacks_password(url)) {
        return dr_fail(err, DR_INPUT,
                       "the password of %s is not stored; add a store with this address and user "
                       "to the configuration",
                       url);
    }
    const struct dr_url_part part = dr_url_split(dr_or_empty(resolved), true).password;
    DR_AUTO(secret) char *given = dr_strndup(dr_or_empty(part.at), part.len), *password = nullptr;
    return dr_password_is_command(given) ? DR_OK : dr_password_read(given, &password, err);
}
