/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and checks the configuration file. */
#include "management/config.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "archive/keys/keys.h"
#include "archive/tier/settings.h"
#include "base/file.h"
#include "base/host.h"
#include "base/mem.h"
#include "base/named.h"
#include "base/words.h"
#include "engine/option.h"
#include "engine/outside/outside.h"
#include "engine/request/reloaded.h"
#include "engine/schema/schema.h"
#include "management/health.h"
#include "management/notify.h"

constexpr int THREADS_MAX = 256;
constexpr int HOSTS_MAX = 256;
constexpr int TIERS_MAX = 256;
constexpr size_t PATH_BYTES = 4096;

static enum dr_code check_tiers(const json_t *list, const char *name, struct dr_err *err)
{
    char place[DR_TIER_PLACE_BYTES];
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *text = json_string_value(json_array_get(list, i));
        if (dr_tier_parse_place(text != nullptr ? text : "", place, err) != DR_OK) {
            dr_wrap(err, "%s.tiers[%zu]", name, i);
            return DR_INPUT;
        }
    }
    return DR_OK;
}

static enum dr_code read_protect(struct dr_config *c, const json_t *list, const char *name,
                                 struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *item = json_array_get(list, i);
        const char *text = json_string_value(item);
        if (text == nullptr || text[0] == '\0') {
            return dr_fail(err, DR_INPUT, "%s.protect[%zu]: must be a name or a pattern", name, i);
        }
        c->rules.protect.pattern[c->rules.protect.count++] = text;
    }
    return DR_OK;
}

enum dr_code dr_config_check_host(const char *where, const char *name, struct dr_err *err)
{
    struct dr_host host;
    if (name != nullptr && dr_host_parse(name, strlen(name), &host)) {
        return DR_OK;
    }
    return dr_fail(err, DR_INPUT,
                   "%s: must be one host name or address, such as drover.example.com or [fd00::1], "
                   "without a scheme, path or wildcard",
                   where);
}

static enum dr_code check_hosts(const json_t *list, const char *name, struct dr_err *err)
{
    char path[PATH_BYTES + 48];
    for (size_t i = 0; i < json_array_size(list); i++) {
        (void)snprintf(path, sizeof path, "%s.allowed_hosts[%zu]", name, i);
        DR_TRY(dr_config_check_host(path, json_string_value(json_array_get(list, i)), err));
    }
    return DR_OK;
}

static enum dr_code check_defaults(const struct dr_config *c, const char *name, struct dr_err *err)
{
    char path[PATH_BYTES + 16];
    struct dr_tuning checked;
    dr_tuning_default(&checked);
    (void)snprintf(path, sizeof path, "%s.defaults", name);
    return dr_tuning_parse(c->rules.defaults, path, &checked, err);
}

static enum dr_code read_encryption(struct dr_config *c, const json_t *section, const char *name,
                                    struct dr_err *err)
{
    char path[PATH_BYTES + 64];
    struct dr_jr r;
    struct dr_public_key key;
    (void)snprintf(path, sizeof path, "%s.encryption", name);
    dr_jr_init(&r, section, path, err);
    (void)dr_jr_string(&r, "key_file", false, &c->key_file);
    (void)dr_jr_array(&r, "recipients", false, DR_KEYS_MAX - 1, &c->recipients);
    DR_TRY(dr_jr_finish(&r));
    for (size_t i = 0; i < json_array_size(c->recipients); i++) {
        (void)snprintf(path, sizeof path, "%s.encryption.recipients[%zu]", name, i);
        DR_TRY(dr_public_key_parse(path, json_string_value(json_array_get(c->recipients, i)), &key,
                                   err));
    }
    return DR_OK;
}

/* The section that a kind's route starts its jobs from. Its other keys are checked with each job.
 */
static enum dr_code check_route_section(const json_t *section, const struct dr_form_route *route,
                                        const char *name, struct dr_err *err)
{
    const char *store = dr_json_get_text(section, "store");
    if (store == nullptr || store[0] == '\0') {
        return dr_fail(err, DR_INPUT, "%s.%s.store: must be the URL or the name of the store", name,
                       route->config_key);
    }
    for (const char *const *key = route->sender_keys; *key != nullptr; key++) {
        if (json_object_get(section, *key) != nullptr) {
            return dr_fail(err, DR_INPUT, "%s.%s.%s: comes from each request, not from here", name,
                           route->config_key, *key);
        }
    }
    return DR_OK;
}

static enum dr_code read_route_sections(struct dr_jr *r, const char *name, struct dr_err *err)
{
    const struct dr_kind *kind;
    DR_TRY(r->rc);
    for (size_t i = 0; (kind = dr_kinds_at(i)) != nullptr; i++) {
        const struct dr_form_route *route = dr_kind_route(kind);
        const json_t *section = nullptr;
        if (route != nullptr && dr_jr_object(r, route->config_key, false, &section)) {
            DR_TRY(check_route_section(section, route, name, err));
        }
    }
    return DR_OK;
}

static enum dr_code read_state(struct dr_config *c, struct dr_jr *r, const char *name,
                               struct dr_err *err)
{
    json_t *login = json_object_get(c->json, "state_login");
    (void)dr_jr_string(r, "state", false, &c->state);
    if (!dr_jr_object(r, "state_login", false, &c->state_entry)) {
        return DR_OK;
    }
    DR_AUTO(free) char *where = dr_asprintf("%s.state_login", name);
    struct dr_jr keys;
    dr_jr_init(&keys, login, where, err);
    (void)dr_jr_string(&keys, "password_env", false, &(const char *){nullptr});
    (void)dr_jr_string(&keys, "password_file", false, &(const char *){nullptr});
    (void)dr_jr_string(&keys, "password_format", false, &(const char *){nullptr});
    (void)dr_jr_array(&keys, "password_command", false, SIZE_MAX, &(const json_t *){nullptr});
    DR_TRY(dr_jr_finish(&keys));
    if (c->state == nullptr) {
        return dr_fail(err, DR_INPUT, "%s needs the database's URL under \"state\"", where);
    }
    DR_TRY(dr_json_set(login, "url", json_string(c->state), err));
    c->state = nullptr;
    return dr_named_read_entry(login, where, name, err);
}

/* JSON has no comments, so a key that starts with // is one. */
static void remove_comments(json_t *config)
{
    const char *key;
    json_t *value;
    void *next;
    json_object_foreach_safe(config, next, key, value)
    {
        if (dr_starts_with(key, "//")) {
            (void)json_object_del(config, key);
        }
    }
}

static enum dr_code check_schedules(const json_t *config, const char *name, struct dr_err *err)
{
    static const char *const sections[] = {"alerts", "notify"};
    for (size_t i = 0; i < sizeof sections / sizeof sections[0]; i++) {
        DR_TRY(dr_receivers_resolve(json_object_get(config, sections[i]), sections[i], name, err));
    }
    DR_TRY(dr_scheduler_check(config, err));
    return dr_notifier_check(config, err);
}

static enum dr_code read_config(struct dr_config *c, const char *name, struct dr_err *err)
{
    struct dr_jr r;
    const json_t *protect = nullptr;
    const json_t *schedule = nullptr; /* only checked here; schedule.c and notify.c read it */
    const json_t *encryption = nullptr;
    const json_t *stores = nullptr;
    const char *level = nullptr;
    const char *policies = nullptr;
    uint64_t threads = 0;
    remove_comments(c->json);
    dr_jr_init(&r, c->json, name, err);
    (void)dr_jr_array(&r, "protect", false, DR_PROTECT_MAX, &protect);
    (void)dr_jr_array(&r, "tiers", false, TIERS_MAX, &c->rules.tiers);
    (void)dr_jr_u64(&r, "threads", false, 1, THREADS_MAX, &threads);
    (void)dr_jr_string(&r, "log_level", false, &level);
    (void)dr_jr_string(&r, "archive", false, &c->archive);
    (void)dr_jr_string(&r, "log_file", false, &c->log_file);
    (void)dr_jr_array(&r, "allowed_hosts", false, HOSTS_MAX, &c->allowed_hosts);
    DR_TRY(read_state(c, &r, name, err));
    (void)dr_jr_string(&r, "subject_map", false, &c->subject_map);
    if (dr_jr_string(&r, "policies", false, &policies)) {
        c->policies = dr_path_beside(name, policies);
    }
    (void)dr_jr_bool(&r, "allow_rows", false, &c->allows_rows);
    (void)dr_jr_bool(&r, "named_stores_only", false, &(bool){false}); /* for access/urls.c */
    (void)dr_jr_object(&r, "stores", false, &stores);
    (void)dr_jr_object(&r, "defaults", false, &c->rules.defaults);
    (void)dr_jr_object(&r, "encryption", false, &encryption);
    (void)dr_jr_object(&r, "alerts", false, &schedule);
    (void)dr_jr_object(&r, dr_jr_spelling(&r, "maintenance", "tend"), false, &schedule);
    (void)dr_jr_object(&r, "notify", false, &schedule);
    (void)dr_jr_object(&r, "outside", false, &(const json_t *){nullptr});
    DR_TRY(read_route_sections(&r, name, err));
    DR_TRY(dr_jr_finish(&r));
    DR_TRY(dr_outside_check_section(json_object_get(c->json, "outside"), name, err));
    if (encryption != nullptr) {
        DR_TRY(read_encryption(c, encryption, name, err));
    }
    if (protect != nullptr) {
        DR_TRY(read_protect(c, protect, name, err));
    }
    DR_TRY(check_tiers(c->rules.tiers, name, err));
    DR_TRY(check_hosts(c->allowed_hosts, name, err));
    if (level != nullptr) {
        c->is_log_level_given = dr_log_level_parse(level, &c->log_level);
        if (!c->is_log_level_given) {
            return dr_fail(err, DR_INPUT,
                           "%s.log_level: must be error, warn, info or debug, not \"%.40s\"", name,
                           level);
        }
    }
    if (c->rules.defaults != nullptr) {
        DR_TRY(check_defaults(c, name, err));
    }
    c->threads = (uint32_t)threads;
    const enum dr_code rc = schedule != nullptr ? check_schedules(c->json, name, err) : DR_OK;
    if (rc == DR_INPUT) {
        dr_wrap(err, "%s", name);
    }
    DR_TRY(rc);
    /* These two take effect, so they come last. */
    DR_TRY(dr_named_configure(stores, name, err));
    dr_outside_configure(json_object_get(c->json, "outside"));
    return DR_OK;
}

enum dr_code dr_config_load(struct dr_config *c, const char *path, struct dr_err *err)
{
    c->path = dr_strdup(path);
    struct dr_yaml *file = nullptr;
    enum dr_code rc = dr_schema_load(DR_SCHEMA_CONFIG, path, &file, err);
    if (rc == DR_NOT_FOUND) {
        return dr_fail(err, DR_NOT_FOUND, "%s: there is no such configuration file", path);
    }
    if (rc != DR_OK) {
        return rc == DR_NOMEM ? rc : DR_INPUT; /* an unreadable file is an input error too */
    }
    json_t *root = dr_yaml_root(file);
    c->json = json_is_null(root) && !dr_yaml_is_json(file) ? json_object() : json_incref(root);
    rc = read_config(c, path, err);
    if (rc != DR_OK) {
        dr_yaml_locate(file, nullptr, path, err);
    }
    dr_yaml_destroy(file);
    return rc;
}

static struct dr_config *reloaded; /* the latest; `older` leads to the others */

static void release(struct dr_config *c)
{
    json_decref(c->json);
    dr_free(c->path);
    dr_free(c->policies);
    memset(c, 0, sizeof *c);
}

enum dr_code dr_config_reload(const struct dr_config *first, const char *data_dir,
                              const struct dr_config **out, struct dr_err *err)
{
    char found[PATH_BYTES];
    struct stat facts;
    struct dr_config fresh = {};
    const char *path = first->path != nullptr ? first->path : found;
    *out = reloaded != nullptr ? reloaded : first;
    if (first->path == nullptr) {
        DR_TRY(dr_config_find(data_dir, found, sizeof found, &(bool){false}, err));
    }
    if (path[0] == '\0') {
        return DR_OK;
    }
    /* A pipe that was read before, or a file that is being written, would protect nothing. */
    if (stat(path, &facts) != 0 || facts.st_size == 0) {
        return dr_fail(err, DR_INPUT, "%s is missing or empty", path);
    }
    const enum dr_code rc = dr_config_load(&fresh, path, err);
    if (rc == DR_OK) {
        struct dr_config *c = dr_malloc(sizeof *c);
        *c = *first;
        c->json = json_incref(fresh.json);
        c->rules = fresh.rules;
        c->allowed_hosts = fresh.allowed_hosts;
        c->older = reloaded;
        *out = reloaded = c;
        dr_job_rules_replace(&c->rules);
    }
    release(&fresh);
    return rc;
}

void dr_config_fini(struct dr_config *c)
{
    dr_named_clear();
    dr_outside_configure(nullptr);
    dr_job_rules_replace(nullptr);
    while (reloaded != nullptr) {
        DR_AUTO(free) struct dr_config *last = reloaded;
        json_decref(last->json);
        reloaded = last->older;
    }
    release(c);
}
