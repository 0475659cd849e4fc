/* SPDX-License-Identifier: Apache-2.0 */
/* drover's own options taken out of a store's URL. Messages never show the URL: it may hold a
 * password. */
#include <netdb.h>

#include <stdlib.h>
#include <string.h>

#include "adapters/mongodb/connection/connection.h"
#include "base/url.h"
#include "base/words.h"

constexpr int64_t DAY_MS = 24 * 60 * 60 * 1000;

static bool is_mongodb_uri(const char *text)
{
    return dr_starts_with(text, "mongodb://") || dr_starts_with(text, "mongodb+srv://");
}

static bool is_database_name(const char *text)
{
    return text[0] != '\0' && strlen(text) < MONGODB_NAME_BYTES &&
           strpbrk(text, "/\\. \"$") == nullptr;
}

/* Give `value` to the option `name` (behind "drover."). Takes over nothing. */
static enum dr_code take_option(struct mongodb_url *u, const char *name, const char *value,
                                struct dr_err *err)
{
    char **text = strcmp(name, "configUri") == 0  ? &u->config_uri
                  : strcmp(name, "configDb") == 0 ? &u->config_db
                                                  : nullptr;
    if (strcmp(name, "rebalanceCheck") == 0) {
        return dr_parse_duration_ms(value, &u->rebalance_ms) && u->rebalance_ms > 0 &&
                       u->rebalance_ms <= DAY_MS
                   ? DR_OK
                   : dr_fail(err, DR_INPUT,
                             "mongodb URL: drover.rebalanceCheck takes a duration from 1ms to one "
                             "day, for example 300 (seconds) or 5m");
    }
    if (text == nullptr) {
        return dr_fail(err, DR_INPUT,
                       "mongodb URL: no option drover.%.64s; there are drover.configUri, "
                       "drover.configDb and drover.rebalanceCheck",
                       name);
    }
    dr_free(*text);
    *text = dr_strdup(value);
    if (text == &u->config_uri && !is_mongodb_uri(value)) {
        return dr_fail(err, DR_INPUT,
                       "mongodb URL: drover.configUri is not a percent-encoded mongodb:// URI");
    }
    if (text == &u->config_db && !is_database_name(value)) {
        return dr_fail(err, DR_INPUT,
                       "mongodb URL: drover.configDb is not a valid name for a database");
    }
    return DR_OK;
}

/* One "name=value" of the query: an option of drover's, or one for the driver. */
static enum dr_code take_part(struct mongodb_url *u, const char *part, size_t bytes,
                              struct dr_str *rest, bool *has_rest, struct dr_err *err)
{
    static const char prefix[] = "drover.";
    const size_t prefix_bytes = sizeof prefix - 1;
    if (bytes < prefix_bytes || strncmp(part, prefix, prefix_bytes) != 0) {
        if (bytes > 0) {
            dr_str_addc(rest, *has_rest ? '&' : '?');
            dr_str_addn(rest, part, bytes);
            *has_rest = true;
        }
        return DR_OK;
    }
    DR_AUTO(free) char *copy = dr_strndup(part + prefix_bytes, bytes - prefix_bytes);
    char *value = strchr(copy, '=');
    if (value == nullptr) {
        return dr_fail(err, DR_INPUT, "mongodb URL: an option drover.* has no value");
    }
    *value++ = '\0';
    if (!dr_percent_decode(value)) {
        return dr_fail(err, DR_INPUT, "mongodb URL: drover.%.64s holds a broken %%-escape", copy);
    }
    return take_option(u, copy, value, err);
}

enum dr_code mongodb_url_parse(const char *url, struct mongodb_url *out, struct dr_err *err)
{
    *out = (struct mongodb_url){.rebalance_ms = MONGODB_REBALANCE_S * UINT64_C(1000)};
    DR_AUTO(str) struct dr_str rest = {};
    bool has_rest = false;
    enum dr_code rc = DR_OK;
    if (!is_mongodb_uri(url)) {
        return dr_fail(err, DR_INPUT, "not a mongodb:// or mongodb+srv:// URL");
    }
    struct dr_url_part options = dr_url_split(url, true).options;
    dr_str_addn(&rest, url, strcspn(url, "?"));
    while (rc == DR_OK && options.len > 0) {
        struct dr_url_part option = dr_url_next(&options, '&');
        rc = take_part(out, option.at, option.len, &rest, &has_rest, err);
    }
    if (rc != DR_OK) {
        mongodb_url_fini(out);
        return rc;
    }
    if (out->config_db == nullptr) {
        out->config_db = dr_strdup("config");
    }
    out->uri = dr_str_take(&rest);
    return DR_OK;
}

void mongodb_url_fini(struct mongodb_url *u)
{
    dr_free(u->uri);
    dr_free(u->config_uri);
    dr_free(u->config_db);
    *u = (struct mongodb_url){};
}

/* ---- password_env ---- */

/* Moves the options to `others`, except password_env, whose value goes to *name_out (dr_free). */
static enum dr_code split_options(struct dr_url_part options, struct dr_str *others,
                                  char **name_out, struct dr_err *err)
{
    while (options.len > 0) {
        const struct dr_url_part option = dr_url_next(&options, '&');
        struct dr_url_part value = option;
        if (dr_url_part_is(dr_url_next(&value, '='), "password_env") && value.at != nullptr) {
            DR_TRY(dr_url_decode(value, name_out, err));
        } else {
            dr_str_addc(others, others->len > 0 ? '&' : '?');
            dr_str_addn(others, option.at, option.len);
        }
    }
    return DR_OK;
}

static enum dr_code print_with_password(const char *uri, const char *name, struct dr_str *out,
                                        struct dr_err *err)
{
    const struct dr_url url = dr_url_split(uri, true);
    const char *password = getenv(name);
    if (password == nullptr) {
        return dr_fail(err, DR_INPUT,
                       "mongodb URL: password_env names the environment variable %.64s, but it is "
                       "not set",
                       name);
    }
    if (url.user.len == 0 || url.hosts.at == nullptr) {
        return dr_fail(err, DR_INPUT,
                       "mongodb URL: password_env needs a user, as in mongodb://USER@HOST/");
    }
    dr_str_addn(out, uri, (size_t)(url.user.at - uri) + url.user.len);
    dr_str_addc(out, ':');
    dr_str_add_percent(out, password);
    dr_str_addc(out, '@');
    dr_str_addn(out, url.hosts.at, strcspn(url.hosts.at, "?"));
    dr_str_add(out, url.hosts.at[url.hosts.len] == '/' ? "" : "/");
    return DR_OK;
}

enum dr_code mongodb_url_add_password(const char *uri, char **out, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str others = {};
    DR_AUTO(str) struct dr_str whole = {};
    DR_AUTO(free) char *name = nullptr;
    *out = nullptr;
    DR_TRY(split_options(dr_url_split(uri, true).options, &others, &name, err));
    if (name != nullptr) {
        DR_TRY(print_with_password(uri, name, &whole, err));
        dr_str_add(&whole, dr_str_text(&others));
    } else {
        dr_str_add(&whole, uri);
    }
    *out = dr_str_take(&whole);
    return DR_OK;
}
