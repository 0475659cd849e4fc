/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a caller's URLs and files, and keeps each of the daemon's secrets to the addresses that
 * it is configured for. Any thread. */
#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_build.h"
#include "base/named.h"
#include "base/text.h"
#include "base/url.h"
#include "base/words.h"
#include "base/yaml.h"
#include "engine/privacy/subject/map.h"
#include "engine/queue/documents.h"
#include "engine/request/paths.h"
#include "management/access/access_private.h"
#include "management/policy/file.h"
#include "sql/db/sqldb_url.h"
#include "sql/text/traits.h"
#include "store/sharded.h"

constexpr size_t WHAT_BYTES = 256;
constexpr int URL_BYTES_MAX = 4096;

/* What a URL touches. */
struct reach {
    const struct dr_store_description *engine; /* NULL unless the URL is that of a server */
    struct dr_str address, trust;
    json_t *variables, *inner_urls; /* objects used as sets; NULL if a text is not UTF-8 */
    bool needs_admin;
    char parameter[DR_ACCESS_NAME_BYTES]; /* the one that does, if it is marked */
};

static bool is_set(const char *variable)
{
    const char *value = variable == nullptr ? nullptr : getenv(variable);
    return value != nullptr && value[0] != '\0';
}

/* NULL by default. Callers below admin may then use names, and URLs that the daemon was given. */
static const json_t *named_only_setting(const struct dr_serve *s)
{
    return s->config == nullptr ? nullptr : json_object_get(s->config->json, "named_stores_only");
}

static bool is_named_only(const struct dr_serve *s)
{
    return !json_is_false(named_only_setting(s));
}

/* ---- reading a URL ---- */

/* Names the password that a URL without one would use, or returns NULL. */
static const char *find_default_password(const struct dr_store_description *store)
{
    return is_set(store->url.password_variable)      ? store->url.password_variable
           : store->find_default_password != nullptr ? store->find_default_password()
                                                     : nullptr;
}

static bool brings_password(const char *url, const struct reach *r)
{
    struct dr_sqldb_url u;
    if (dr_sql_traits_of(url) == nullptr) {
        return dr_url_split(url, true).user.at != nullptr || json_object_size(r->variables) > 0;
    }
    const bool brings =
        dr_sqldb_url_read(url, &u, nullptr) == DR_OK &&
        (u.password_env != nullptr ? is_set(u.password_env)
                                   : u.password != nullptr && u.password[0] != '\0');
    dr_sqldb_url_fini(&u);
    return brings;
}

static void note_parameter(const char *url, const char *name, const char *value, struct reach *r)
{
    struct dr_access_rule rule;
    char plain[2 * URL_BYTES_MAX];
    size_t used = 0;
    (void)snprintf(plain, sizeof plain, "%s=%s", name, value);
    for (const char *at = plain; *at != '\0'; at++) {
        if (*at != '-' && *at != '_') {
            plain[used++] = (char)tolower((unsigned char)*at);
        }
    }
    plain[used] = '\0';
    if (!dr_access_find(r->engine->name, plain, &rule)) {
        plain[strcspn(plain, "=")] = '\0';
        if (!dr_access_find(r->engine->name, plain, &rule) && dr_sqldb_url_ignores(url, name)) {
            return;
        }
    }
    if (rule.role != DR_ROLE_NONE) {
        r->needs_admin = true;
        dr_copy_text(r->parameter, sizeof r->parameter, rule.name[0] != '\0' ? name : "");
    } else if (dr_access_touches(&rule, "variable")) {
        dr_json_put(&r->variables, value, json_true());
    } else if (dr_access_touches(&rule, "store")) {
        dr_json_put(&r->inner_urls, value, json_true());
    } else if (!dr_access_touches(&rule, "nothing")) {
        dr_sqldb_url_add(dr_access_touches(&rule, "trust") ? &r->trust : &r->address, plain, value);
    }
}

/* Notes the address, and returns the parameters. */
static struct dr_url_part read_address(const char *url, struct reach *r)
{
    struct dr_url u = dr_url_split(url, !r->engine->url.has_raw_password);
    if (r->engine->url.has_raw_password) {
        u.options = (struct dr_url_part){u.hosts.at, strlen(u.hosts.at)};
        u.path = dr_url_next(&u.options, '?');
        u.hosts = dr_url_next(&u.path, '/');
    }
    const size_t port = strlen(dr_or_empty(r->engine->url.port));
    if (port > 0 && u.hosts.len > port &&
        strncmp(u.hosts.at + u.hosts.len - port, r->engine->url.port, port) == 0) {
        u.hosts.len -= port;
    }
    dr_str_addf(&r->address, "%s %.*s %.*s?", r->engine->name,
                dr_sql_traits_of(url) != nullptr ? 0 : (int)u.scheme.len, url, (int)u.hosts.len,
                u.hosts.at);
    if (dr_sql_traits_of(url) == nullptr && u.user.at != nullptr &&
        strcspn(u.user.at, "/@") < u.user.len) {
        dr_str_addn(&r->address, u.user.at, u.user.len); /* a driver may take it for a host */
    }
    return u.options;
}

/* Release *r in any case. */
static enum dr_code read_reach(const char *url, struct reach *r, struct dr_err *err)
{
    const struct dr_url_rules *rules = dr_url_rules(url);
    const bool is_server = rules->schemes != nullptr && !rules->is_file && !rules->host_is_database;
    *r = (struct reach){.engine = is_server ? dr_store_describe(url) : nullptr,
                        .variables = json_object(),
                        .inner_urls = json_object()};
    if (r->engine == nullptr || dr_url_split(url, true).hosts.at == nullptr) {
        return DR_OK; /* a bucket takes no parameters, and no adapter opens the others */
    }
    enum dr_code rc = DR_OK;
    for (struct dr_url_part rest = read_address(url, r); rc == DR_OK && rest.len > 0;) {
        char *name = nullptr, *value = nullptr;
        struct dr_url_part parameter = dr_url_next(&rest, '&');
        if (parameter.len > 0 &&
            (rc = dr_url_decode(dr_url_next(&parameter, '='), &name, err)) == DR_OK &&
            (rc = dr_url_decode(parameter, &value, err)) == DR_OK) {
            note_parameter(url, name, value != nullptr ? value : "", r);
        }
        dr_text_wipe(name);
        dr_text_wipe(value);
    }
    if (r->variables == nullptr || r->inner_urls == nullptr) {
        return dr_fail_text(err); /* what they held would go unchecked */
    }
    if (!brings_password(url, r) && find_default_password(r->engine) != nullptr) {
        DR_TRY(dr_json_set(r->variables, r->engine->url.password_variable, json_true(), err));
    }
    return rc;
}

static void dr_auto_reach(struct reach *r)
{
    dr_str_fini(&r->address);
    dr_str_fini(&r->trust);
    json_decref(r->variables);
    json_decref(r->inner_urls);
}

/* ---- comparing with the URLs that the daemon was given ---- */

struct comparison {
    const char *url;
    struct reach *reach;
    json_t *here, *anywhere; /* the variables that are configured for its address, and for any */
    bool has_url, has_address, has_engine;
    bool is_partial; /* something could not be read */
};

/* `store` is the URL's entry under "stores", or NULL. */
static void compare_url(struct comparison *x, const char *url, const json_t *store)
{
    DR_AUTO(reach) struct reach own = {};
    const char *variable = dr_json_get_text(store, "password_env"), *inner;
    json_t *ignored;
    if (url == nullptr) {
        return;
    }
    x->is_partial |= read_reach(url, &own, nullptr) != DR_OK;
    if (own.engine != nullptr && own.engine->url.password_variable != nullptr &&
        (variable != nullptr || dr_json_get_text(store, "password_file") != nullptr ||
         json_object_get(store, "password_command") != nullptr)) {
        (void)json_object_del(own.variables, own.engine->url.password_variable);
    }
    if (variable != nullptr) {
        dr_json_put(&own.variables, variable, json_true());
    }
    const bool is_here =
        strcmp(dr_str_text(&own.address), dr_str_text(&x->reach->address)) == 0 &&
        (own.trust.len == 0 || strcmp(own.trust.data, dr_str_text(&x->reach->trust)) == 0);
    x->is_partial |= json_object_update(x->anywhere, own.variables) != 0 ||
                     (is_here && json_object_update(x->here, own.variables) != 0);
    x->has_url |= strcmp(url, x->url) == 0;
    x->has_address |= is_here;
    x->has_engine |= own.engine == x->reach->engine;
    json_object_foreach(own.inner_urls, inner, ignored)
    {
        compare_url(x, inner, nullptr);
    }
}

static void compare_texts(struct comparison *x, json_t *j)
{
    compare_url(x, json_string_value(j), nullptr);
    for (size_t i = 0; i < json_array_size(j); i++) {
        compare_texts(x, json_array_get(j, i));
    }
    DR_JSON_MEMBERS (key, value, j) {
        compare_texts(x, value);
    }
}

/* The policy file and the map may change while the daemon runs. */
static void compare_files(const struct dr_serve *s, struct comparison *x)
{
    struct dr_yaml *policies = nullptr;
    struct dr_subject_map *map = nullptr;
    struct dr_err ignored = {};
    DR_AUTO(free)
    char *path = s->config->policies != nullptr
                     ? dr_strdup(s->config->policies)
                     : dr_policy_default_path(dr_queue_data_dir(s->queue));
    const enum dr_code rc = dr_yaml_load(path, DR_YAML_BYTES_MAX, &policies, &ignored);
    x->is_partial |= rc != DR_OK && rc != DR_NOT_FOUND;
    compare_texts(x, rc == DR_OK ? dr_yaml_root(policies) : nullptr);
    if (dr_subject_map_load_whole(nullptr, &map, &ignored) != DR_OK) {
        x->is_partial |= dr_subject_map_has_default();
    }
    for (uint32_t i = 0; map != nullptr && i < map->place_count; i++) {
        const char *url = map->place[i]->url;
        compare_url(x, url[dr_named_url_bytes(url)] == '\0' ? url : nullptr, nullptr);
    }
    dr_subject_map_destroy(map);
    dr_yaml_destroy(policies);
}

/* Whoever has the state's login in the state's database can give themselves any right. A default
 * password such as PGPASSWORD is not the state's alone. */
static void compare_state(struct comparison *x, const char *url)
{
    struct dr_sqldb_url state = {}, other = {};
    compare_url(x, url, nullptr);
    if (url != nullptr && dr_sqldb_url_read(url, &state, nullptr) == DR_OK &&
        (dr_sqldb_url_read(x->url, &other, nullptr) != DR_OK || other.database == nullptr ||
         state.database == nullptr || strcmp(state.database, other.database) == 0)) {
        x->has_url = false;
        if (state.password_env != nullptr) {
            (void)json_object_del(x->here, state.password_env);
        }
    }
    dr_sqldb_url_fini(&state);
    dr_sqldb_url_fini(&other);
}

static void note_secret_variable(struct comparison *x, const json_t *secret)
{
    const char *variable = dr_json_get_text(secret, "env");
    if (variable != nullptr) {
        dr_json_put(&x->anywhere, variable, json_true());
    }
}

/* The secrets of webhooks are for no store. */
static void note_webhook_variables(struct comparison *x, const json_t *sections)
{
    DR_JSON_MEMBERS (name, section, sections) {
        note_secret_variable(x, json_object_get(section, "webhook_from"));
        note_secret_variable(x, json_object_get(section, "routing_key"));
        DR_JSON_MEMBERS (header, value, json_object_get(section, "headers")) {
            note_secret_variable(x, value);
        }
    }
}

/* Release `here` and `anywhere` of the result. */
static struct comparison compare(const struct dr_serve *s, const char *url, struct reach *reach)
{
    struct comparison x = {url, reach, .here = json_object(), .anywhere = json_object()};
    const char *key;
    json_t *value, *config = s->config->json, *stores = json_object_get(config, "stores");
    compare_state(&x, s->state_url); /* first, because it takes back what a store may add again */
    json_object_foreach(stores, key, value)
    {
        const char *variable = dr_json_get_text(value, "url_env");
        if (dr_named_is_name(key)) {
            compare_url(&x,
                        variable != nullptr     ? getenv(variable)
                        : json_is_string(value) ? json_string_value(value)
                                                : dr_json_get_text(value, "url"),
                        value);
        }
    }
    json_object_foreach(config, key, value)
    {
        compare_url(&x, dr_json_get_text(value, "store"),
                    nullptr); /* the section of a kind's route */
    }
    compare_url(&x, s->points_url, nullptr);
    note_webhook_variables(&x, s->config->json);
    note_webhook_variables(&x, json_object_get(s->config->json, "outside"));
    compare_files(s, &x);
    return x;
}

/* A variable that holds a whole URL is not a password. With an "=", getenv would read into one. */
static bool may_use(const struct comparison *x, const char *variable)
{
    struct dr_access_rule rule;
    const char *value = getenv(variable);
    return json_object_get(x->here, variable) != nullptr ||
           (!x->is_partial && json_object_get(x->anywhere, variable) == nullptr &&
            !dr_access_find("variable", variable, &rule) && strchr(variable, '=') == nullptr &&
            (value == nullptr || strstr(value, "://") == nullptr));
}

/* ---- checks ---- */

enum dr_code access_check_unnamed(const struct dr_command_call *c, const char *what,
                                  struct dr_err *err)
{
    char text[WHAT_BYTES];
    (void)snprintf(
        text, sizeof text,
        "other tokens than admin use only the stores that the daemon's configuration names, so %s",
        what);
    return is_named_only(c->serve) ? c->need(c->call, DR_ROLE_ADMIN, text, err) : DR_OK;
}

/* Whether the configuration, the policy file or the map has this very URL, and that is enough. */
static bool is_configured(const struct dr_serve *s, const char *url)
{
    struct reach nowhere = {};
    if (s->config == nullptr || named_only_setting(s) != nullptr) {
        return false;
    }
    const struct comparison x = compare(s, url, &nowhere);
    json_decref(x.here);
    json_decref(x.anywhere);
    return x.has_url;
}

/* Like realpath, also for a file or folders that do not exist yet. */
static bool resolve_path(const char *path, char out[PATH_MAX])
{
    char part[PATH_MAX];
    if (snprintf(part, sizeof part, "%s/%s", path[0] == '/' ? "/" : ".", path) >= PATH_MAX) {
        return false;
    }
    const size_t whole = strlen(part);
    while (realpath(part, out) == nullptr) {
        char *slash = strrchr(part, '/');
        if (slash == nullptr || strcmp(slash, "/..") == 0) {
            return false;
        }
        *slash = '\0';
    }
    const size_t used = strlen(out), rest = whole - strlen(part);
    return rest == 0 || (size_t)snprintf(out + used, PATH_MAX - used, "/%s",
                                         path + strlen(path) + 1 - rest) < PATH_MAX - used;
}

static bool is_within(const char *real, const char *path)
{
    char other[PATH_MAX];
    return path != nullptr && realpath(path, other) != nullptr && dr_starts_with(real, other) &&
           strchr("/", real[strlen(other)]) != nullptr;
}

enum dr_code access_check_file(const struct dr_command_call *c, const char *path,
                               struct dr_err *err)
{
    char real[PATH_MAX];
    /* SQLite may read "file:" as a URI. */
    const bool is_own = dr_starts_with(path, "file:") || !resolve_path(path, real) ||
                        is_within(real, dr_queue_data_dir(c->serve->queue)) ||
                        is_within(real, c->serve->config->log_file) ||
                        is_within(real, c->serve->config->path) ||
                        is_within(real, c->serve->tokens_path);
    return is_own
               ? c->need(c->call, DR_ROLE_ADMIN,
                         "a path that may lead to the daemon's data folder, configuration or log",
                         err)
               : access_check_unnamed(c, "the path of a file", err);
}

static enum dr_code check_reach(const struct dr_command_call *c, const char *url, struct reach *r,
                                enum dr_api_role elsewhere, struct dr_err *err)
{
    char what[WHAT_BYTES] = "";
    if (!r->needs_admin && json_object_size(r->variables) == 0 && elsewhere == DR_ROLE_NONE) {
        return DR_OK;
    }
    const struct comparison x = compare(c->serve, url, r);
    DR_JSON_MEMBERS (variable, ignored, r->variables) {
        if (!may_use(&x, variable)) {
            (void)snprintf(what, sizeof what,
                           "the URL would use the daemon's %.64s, which is not configured for this "
                           "database%s; use the name of a store. This URL",
                           variable,
                           x.is_partial ? " (the policy file or the map cannot be read)" : "");
        }
    }
    if (r->needs_admin && !x.has_url) {
        (void)snprintf(what, sizeof what, "a URL with %s",
                       r->parameter[0] != '\0' ? r->parameter
                                               : "a parameter that is not known to be safe");
    }
    json_decref(x.here);
    json_decref(x.anywhere);
    if (what[0] != '\0') {
        return c->need(c->call, DR_ROLE_ADMIN, what, err);
    }
    return x.has_address || (!x.has_engine && !x.is_partial)
               ? DR_OK
               : c->need(c->call, elsewhere,
                         "giving a table's rows or logins to a server that is not a named store",
                         err);
}

static enum dr_code check_server(const struct dr_command_call *c, const char *url, bool is_named,
                                 enum dr_api_role elsewhere, struct dr_err *err)
{
    DR_AUTO(reach) struct reach r = {};
    DR_TRY(read_reach(url, &r, err));
    if (is_named) {
        (void)json_object_clear(r.variables); /* the login is the store's own */
    } else {
        DR_TRY(access_check_unnamed(c, "a URL instead of a store's name", err));
    }
    DR_TRY(check_reach(c, url, &r, elsewhere, err));
    DR_JSON_MEMBERS (inner, ignored, r.inner_urls) {
        DR_TRY(access_check_url(c, inner, DR_ROLE_NONE, err));
    }
    return DR_OK;
}

/* Of a named store's record, only the parameters after the name are the caller's. */
static enum dr_code check_record(const struct dr_command_call *c, const char *record,
                                 struct dr_err *err)
{
    const char *added = strchr(record + dr_named_url_bytes(record) + 1, '&');
    if (added == nullptr) {
        return DR_OK;
    }
    DR_AUTO(secret)
    char *url =
        dr_asprintf("%.*s:///?%s", (int)dr_url_split(record, true).scheme.len, record, added + 1);
    return check_server(c, url, true, DR_ROLE_NONE, err);
}

/* libpq's keywords, and the forms of an SQLite file, as the job's parser rewrites them. */
static enum dr_code check_rewritten(const struct dr_command_call *c, const char *url,
                                    enum dr_api_role elsewhere, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = json_pack("{s:s}", "store", url);
    if (job == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(dr_job_resolve_paths(job, err));
    url = dr_json_get_text(job, "store");
    return dr_url_rules(url)->is_file ? access_check_file(c, strchr(url, ':') + 1, err)
                                      : check_server(c, url, false, elsewhere, err);
}

enum dr_code access_check_url(const struct dr_command_call *c, const char *url,
                              enum dr_api_role elsewhere, struct dr_err *err)
{
    DR_AUTO(free) char *record = nullptr;
    if (dr_named_is_name(url) || strcmp(url, DR_SHARDED_URL) == 0) {
        return DR_OK;
    }
    if (strlen(url) > URL_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "a URL may have at most %d bytes", URL_BYTES_MAX);
    }
    enum dr_code rc = dr_named_record(url, &record, err);
    if (record != nullptr) {
        return check_record(c, record, err);
    }
    DR_TRY(rc);
    if (is_configured(c->serve, url)) {
        return DR_OK;
    }
    const bool is_file = dr_url_rules(url)->is_file;
    DR_TRY(is_file ? access_check_file(c, strchr(url, ':') + 1, err) : DR_OK);
    return is_file || dr_url_engine(url) == nullptr || dr_sqldb_url_is_keywords(url)
               ? check_rewritten(c, url, elsewhere, err)
               : check_server(c, url, false, elsewhere, err);
}

/* ---- what stays open ---- */

static json_t *list_unnamed(const struct dr_serve *s)
{
    struct reach nowhere = {.engine = nullptr};
    const struct comparison x = compare(s, "", &nowhere);
    json_t *list = json_pack(
        "[{s:s}, {s:s}, {s:s}]", "what", "any address or bucket that the daemon reaches", "what",
        "any variable that is not configured for a store, through password_env", "what",
        "SQLite files, log files and Qdrant's folders outside the data folder; the statements of "
        "table exec");
    for (const struct dr_store_description *const *e = dr_store_descriptions(); *e != nullptr;
         e++) {
        const char *password = find_default_password(*e);
        if (password != nullptr &&
            json_object_get(x.anywhere, (*e)->url.password_variable) == nullptr) {
            dr_json_push(&list,
                         json_pack("{s:s+}", "what", password, ", which goes to any address"));
        }
    }
    json_decref(x.here);
    json_decref(x.anywhere);
    return list;
}

enum dr_code dr_access_record_open(const struct dr_serve *s, bool has_such_callers,
                                   struct dr_err *err)
{
    const bool is_state_named = dr_named_is_name(s->state_url);
    if (!has_such_callers || (is_named_only(s) && !is_state_named)) {
        return dr_queue_remove_document(s->queue, DR_ACCESS_DOCUMENT, err);
    }
    DR_AUTO(json) json_t *list = is_named_only(s) ? json_array() : list_unnamed(s);
    if (is_state_named) {
        dr_json_push(&list, json_pack("{s:s}", "what",
                                      "the state's database, which is a named store; remove that "
                                      "store, and give the state's URL instead"));
    }
    DR_AUTO(free) char *text = list == nullptr ? nullptr : dr_json_text(list);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    return dr_queue_save_document(s->queue, DR_ACCESS_DOCUMENT, text, err);
}
