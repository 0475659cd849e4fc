/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the configuration file of `drover mongodb drop` into a job and a store URL. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "base/named.h"
#include "base/str.h"
#include "base/text.h"
#include "base/units.h"
#include "base/url.h"
#include "base/words.h"
#include "jobs/mongodb/drop/config.h"

constexpr int PER_BATCH_DEFAULT = 10000;
constexpr int PER_BATCH_MAX = 1000 * 1000;
constexpr int64_t REBALANCE_S_MAX = 24 * 3600;
constexpr size_t SECRET_BYTES_MAX = 16 * 1024;
constexpr int64_t WTIMEOUT_MS_MAX = 24 * 3600 * 1000;
constexpr size_t WHERE_BYTES = 256;
constexpr size_t NUMBER_BYTES = 64;
constexpr int NAMES = 2; /* the first keys in copy_keys, which name databases */

/* --- URIs, which hold secrets ---------------------------------------------------------------- */

static enum dr_code load_secret(const char *where, const char *path, char **out, struct dr_err *err)
{
    enum dr_code rc = dr_text_load(path, SECRET_BYTES_MAX, out, err);
    if (rc != DR_OK) {
        dr_wrap(err, "%s", where);
        return rc == DR_NOMEM ? rc : DR_INPUT;
    }
    dr_text_keep_first_line(*out);
    return DR_OK;
}

/* The three keys that can supply one URI. */
struct uri_keys {
    const char *plain, *env, *file;
};

/* Reads a URI from one of its three keys. Messages never show the value. */
static enum dr_code read_uri(struct dr_jr *jr, const struct uri_keys *key, bool is_required,
                             char **out, struct dr_err *err)
{
    char where[WHERE_BYTES];
    const char *text = nullptr;
    const char *variable = nullptr;
    const char *file = nullptr;
    int given = dr_jr_string(jr, key->plain, false, &text);
    given += dr_jr_string(jr, key->env, false, &variable);
    given += dr_jr_string(jr, key->file, false, &file);
    if (jr->rc != DR_OK || (given == 0 && !is_required)) {
        return jr->rc;
    }
    if (given != 1) {
        return dr_fail(err, DR_INPUT, "%s: %s of %s, %s and %s is needed", jr->path,
                       given == 0 ? "one" : "only one", key->plain, key->env, key->file);
    }
    if (file != nullptr) {
        (void)snprintf(where, sizeof where, "%.160s.%s", jr->path, key->file);
        return load_secret(where, file, out, err);
    }
    if (variable != nullptr) {
        text = getenv(variable);
        if (text == nullptr) {
            return dr_fail(err, DR_INPUT, "%s.%s: the environment has no variable %.100s", jr->path,
                           key->env, variable);
        }
    }
    *out = dr_strdup(text);
    return DR_OK;
}

static bool is_mongodb_uri(const char *uri)
{
    return dr_starts_with(uri, "mongodb://") || dr_starts_with(uri, "mongodb+srv://");
}

/* --- the file -------------------------------------------------------------------------------- */

/* The script's levels by their Python names, and drover's. */
static enum dr_code read_level(struct dr_jr *jr, struct dr_mongodb_order *o, struct dr_err *err)
{
    static const struct {
        const char *name;
        enum dr_log_level level;
    } levels[] = {
        {"critical", DR_LOG_ERROR}, {"error", DR_LOG_ERROR}, {"warning", DR_LOG_WARN},
        {"warn", DR_LOG_WARN},      {"info", DR_LOG_INFO},   {"debug", DR_LOG_DEBUG},
    };
    const char *name = nullptr;
    if (!dr_jr_string(jr, "log_level", false, &name)) {
        return jr->rc;
    }
    for (size_t i = 0; i < sizeof levels / sizeof levels[0]; i++) {
        if (strcasecmp(levels[i].name, name) == 0) {
            o->log_level = levels[i].level;
            o->is_log_level_given = true;
            return DR_OK;
        }
    }
    return dr_fail(err, DR_INPUT,
                   "%s.log_level: DEBUG, INFO, WARNING, ERROR or CRITICAL, not \"%.40s\"", jr->path,
                   name);
}

/* Copies the keys that map directly to job keys. */
static enum dr_code copy_keys(struct dr_jr *jr, json_t *job, struct dr_err *err)
{
    static const struct {
        const char *key, *job_key;
    } keys[] = {
        {"tenant_db_name", "database"},
        {"alcatraz_db_name", "status_database"},
        {"collections", "collections"},
        {"filter", "filter"},
        {"drop_when_empty", "drop_when_empty"},
        {"stop_balancer", "stop_balancer"},
        {"again", "again"},
        {"time_series", "time_series"},
        {"irreversible", "irreversible"},
        {"temp_index", "temp_index"},
        {"chunk_sizes", "chunk_sizes"},
    };
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        const json_t *value = nullptr;
        const char *name = nullptr;
        if (i < NAMES && !dr_jr_string(jr, keys[i].key, i == 0, &name)) {
            continue; /* so that the error names the file's key */
        }
        if (dr_jr_any(jr, keys[i].key, i == 0, &value)) {
            DR_TRY(dr_json_set(job, keys[i].job_key, json_incref((json_t *)value), err));
        }
    }
    return jr->rc;
}

/* deletes_per_batch and concurrent_deletion_enabled are tuning. */
static enum dr_code read_speed(struct dr_jr *jr, json_t *job, struct dr_err *err)
{
    uint64_t per_batch = PER_BATCH_DEFAULT;
    bool is_concurrent = false;
    (void)dr_jr_count(jr, "deletes_per_batch", false, 1, PER_BATCH_MAX, &per_batch);
    (void)dr_jr_bool(jr, "concurrent_deletion_enabled", false, &is_concurrent);
    DR_TRY(jr->rc);
    json_t *tuning = json_pack("{s:I, s:i}", "batch_items_max", (json_int_t)per_batch, "lanes",
                               is_concurrent ? 0 : 1);
    return dr_json_set(job, "tuning", tuning, err);
}

enum dr_code dr_mongodb_order_read(const json_t *config, const char *name,
                                   struct dr_mongodb_order *o, struct dr_err *err)
{
    static const struct uri_keys keys[] = {
        {"mongo_uri", "mongo_uri_env", "mongo_uri_file"},
        {"config_uri", "config_uri_env", "config_uri_file"},
        {"status_uri", "status_uri_env", "status_uri_file"},
    };
    struct dr_jr jr;
    dr_jr_init(&jr, config, name, err);
    o->is_dry_run = true; /* erasing must be requested explicitly */
    DR_TRY(read_uri(&jr, &keys[0], true, &o->uri, err));
    DR_TRY(read_uri(&jr, &keys[1], false, &o->config_uri, err));
    DR_TRY(read_uri(&jr, &keys[2], false, &o->status_uri, err));
    DR_TRY(copy_keys(&jr, o->job, err));
    (void)dr_jr_string(&jr, "config_db_name", false, &o->config_db);
    (void)dr_jr_bool(&jr, dr_jr_spelling(&jr, "dry_run", "DRY_RUN"), false, &o->is_dry_run);
    (void)dr_jr_string(&jr, "log_file", false, &o->log_file);
    (void)dr_jr_span(&jr, "rebalance_check_seconds", false, DR_SECOND_MS, 1, REBALANCE_S_MAX,
                     &o->rebalance_s);
    (void)dr_jr_object(&jr, "writeConcern", false, &o->write_concern);
    DR_TRY(read_level(&jr, o, err));
    DR_TRY(read_speed(&jr, o->job, err));
    return dr_jr_finish(&jr);
}

/* --- the URL --------------------------------------------------------------------------------- */

static bool has_option(const char *uri, const char *name)
{
    size_t length = strlen(name);
    const char *at = strchr(uri, '?');
    while (at != nullptr) {
        if (strncasecmp(at + 1, name, length) == 0 && at[1 + length] == '=') {
            return true;
        }
        at = strpbrk(at + 1, "&;");
    }
    return false;
}

/* "?name=" or "&name="; a "/" ends the hosts before any option. */
static void add_name(struct dr_str *out, const char *name)
{
    const char *text = dr_str_text(out);
    const char *hosts = strstr(text, "://");
    const char *at = strrchr(text, '@');
    if (hosts == nullptr) {
        return;
    }
    if (strchr(text, '?') != nullptr) {
        char last = text[out->len - 1];
        dr_str_add(out, last == '?' || last == '&' ? "" : "&");
    } else {
        hosts = at != nullptr ? at : hosts + 2;
        dr_str_add(out, strchr(hosts + 1, '/') == nullptr ? "/?" : "?");
    }
    dr_str_addf(out, "%s=", name);
}

static void add_option(struct dr_str *out, const char *name, const char *value)
{
    add_name(out, name);
    dr_str_add_percent(out, value);
}

/* An option that the URI has already is kept there, unless it was named here as well. */
static enum dr_code add_concern(struct dr_str *out, const char *uri, const char *name,
                                const char *key, const char *option, const char *value,
                                bool is_named, struct dr_err *err)
{
    if (!has_option(uri, option)) {
        add_option(out, option, value);
        return DR_OK;
    }
    return !is_named ? DR_OK
                     : dr_fail(err, DR_INPUT,
                               "%s.writeConcern.%s: the URI says %s= as well; say it in one place",
                               name, key, option);
}

/* "majority", a number of members, or the name of a tagged set. */
static enum dr_code read_members(struct dr_jr *jr, char *buf, size_t buf_bytes, bool *is_named_out,
                                 struct dr_err *err)
{
    const json_t *w = nullptr;
    dr_copy_text(buf, buf_bytes, "majority");
    *is_named_out = dr_jr_any(jr, "w", false, &w);
    if (!*is_named_out) {
        return jr->rc;
    }
    const char *text = json_string_value(w);
    if (text != nullptr && text[0] != '\0' && strlen(text) < buf_bytes) {
        dr_copy_text(buf, buf_bytes, text);
        return DR_OK;
    }
    if (json_is_integer(w) && json_integer_value(w) >= 1 && json_integer_value(w) <= 50) {
        (void)snprintf(buf, buf_bytes, "%d", (int)json_integer_value(w));
        return DR_OK;
    }
    return dr_fail(err, DR_INPUT,
                   "%s.w: \"majority\", the name of a tagged set, or a number of members from 1 "
                   "on (unacknowledged writes cannot be counted)",
                   jr->path);
}

static enum dr_code add_write_concern(const struct dr_mongodb_order *o, const char *name,
                                      struct dr_str *out, struct dr_err *err)
{
    struct dr_jr jr;
    char path[WHERE_BYTES];
    char members[NUMBER_BYTES];
    char wtimeout[NUMBER_BYTES];
    bool is_w_named = false;
    bool is_journaled = true;
    uint64_t ms = 0;
    DR_AUTO(json) json_t *none = json_object();
    (void)snprintf(path, sizeof path, "%.200s.writeConcern", name);
    dr_jr_init(&jr, o->write_concern != nullptr ? o->write_concern : none, path, err);
    DR_TRY(read_members(&jr, members, sizeof members, &is_w_named, err));
    bool is_j_named = dr_jr_bool(&jr, "j", false, &is_journaled);
    bool has_timeout = dr_jr_span(&jr, "wtimeout", false, 1, 1, WTIMEOUT_MS_MAX, &ms);
    DR_TRY(dr_jr_finish(&jr));
    DR_TRY(add_concern(out, o->uri, name, "w", "w", members, is_w_named, err));
    DR_TRY(add_concern(out, o->uri, name, "j", "journal", is_journaled ? "true" : "false",
                       is_j_named, err));
    if (has_timeout) {
        (void)snprintf(wtimeout, sizeof wtimeout, "%llu", (unsigned long long)ms);
        DR_TRY(add_concern(out, o->uri, name, "wtimeout", "wtimeoutMS", wtimeout, true, err));
    }
    return DR_OK;
}

/* A name cannot take options or stand in one. Its record can, and gets the real address later. */
#define RECORD_START "mongodb://name/?" DR_URL_STORE_OPTION

static void add_own_options(const struct dr_mongodb_order *o, struct dr_str *out)
{
    char record[sizeof RECORD_START + DR_NAMED_NAME_BYTES];
    if (dr_named_is_name(o->config_uri)) {
        (void)snprintf(record, sizeof record, RECORD_START "%s", o->config_uri);
        add_option(out, "drover.configUri", record);
    } else if (o->config_uri != nullptr) {
        add_option(out, "drover.configUri", o->config_uri);
    }
    if (o->config_db != nullptr) {
        add_option(out, "drover.configDb", o->config_db);
    }
    if (o->rebalance_s != 0) {
        add_name(out, "drover.rebalanceCheck");
        dr_str_addf(out, "%llu", (unsigned long long)o->rebalance_s);
    }
}

static enum dr_code check_uris(const struct dr_mongodb_order *o, const char *name,
                               struct dr_err *err)
{
    const char *const uris[] = {o->uri, o->config_uri, o->status_uri};
    static const char *const what[] = {"the cluster", "its metadata", "status documents"};
    static const char *const key[] = {"mongo_uri", "config_uri", "status_uri"};
    for (size_t i = 0; i < sizeof uris / sizeof uris[0]; i++) {
        if (uris[i] != nullptr && !is_mongodb_uri(uris[i]) && !dr_named_is_name(uris[i])) {
            return dr_fail(err, DR_INPUT,
                           "%s: the URI of %s must begin with mongodb:// or mongodb+srv:// (%s)",
                           name, what[i], key[i]);
        }
    }
    return DR_OK;
}

enum dr_code dr_mongodb_order_finish(struct dr_mongodb_order *o, const char *name,
                                     struct dr_err *err)
{
    DR_AUTO(str) struct dr_str url = {};
    DR_TRY(check_uris(o, name, err));
    DR_AUTO(free) char *record = nullptr;
    if (dr_named_record(o->uri, &record, nullptr) != DR_OK && dr_named_is_name(o->uri)) {
        dr_str_add(&url, RECORD_START); /* a daemon may know the name */
    }
    dr_str_add(&url, record != nullptr && dr_named_is_name(o->uri) ? record : o->uri);
    DR_TRY(add_write_concern(o, name, &url, err));
    add_own_options(o, &url);
    if (json_object_set_new(o->job, "store", json_string(dr_str_text(&url))) != 0) {
        return dr_fail(err, DR_INPUT, "%s: the URI is not valid UTF-8", name);
    }
    if (o->status_uri != nullptr &&
        json_object_set_new(o->job, "status_store", json_string(o->status_uri)) != 0) {
        return dr_fail(err, DR_INPUT, "%s: the status URI is not valid UTF-8", name);
    }
    return DR_OK;
}

void dr_mongodb_order_fini(struct dr_mongodb_order *o)
{
    dr_free(o->uri);
    dr_free(o->config_uri);
    dr_free(o->status_uri);
    *o = (struct dr_mongodb_order){};
}
