/* SPDX-License-Identifier: Apache-2.0 */
/* Visits the URLs of a job. Any thread. */
#include "engine/operation/logins.h"

#include <string.h>

#include "base/named.h"
#include "base/secret.h"
#include "base/url_rules.h"
#include "engine/option.h"

constexpr size_t URL_BYTES = 4096;

/* Sets *out (dr_free) to replace `url`. */
struct visitor {
    enum dr_code (*visit)(const struct visitor *v, const char *url, char **out, struct dr_err *err);
    const char *text; /* for find_password */
    bool takes_names;
    bool is_node; /* the URL is one of a list, such as the nodes of a table */
};

/* An option such as --remove NODE may hold a URL, but a word there does not name a store. */
static bool is_url_key(const json_t *job, const char *key, bool *takes_names_out)
{
    const char *name = dr_json_get_text(job, "kind");
    const struct dr_kind *kind = name != nullptr ? dr_kinds_find(name) : nullptr;
    const struct dr_option *o =
        kind == nullptr || kind->form == nullptr ? nullptr : kind->form->options;
    for (; o != nullptr && o->name != nullptr; o++) {
        if (o->is_url && o->key != nullptr && strcmp(o->key, key) == 0) {
            *takes_names_out =
                strstr(o->value, "URL") != nullptr || strstr(o->value, "URI") != nullptr;
            return true;
        }
    }
    *takes_names_out = true;
    return strcmp(key, "store") == 0 || strcmp(key, "url") == 0 || strcmp(key, "dest") == 0 ||
           strcmp(key, "status_store") == 0;
}

/* `value` is the caller's own copy. */
static enum dr_code visit_one(json_t *value, struct visitor *v, struct dr_err *err)
{
    json_t *url = json_is_object(value) ? json_object_get(value, "url") : value;
    DR_AUTO(free) char *other = nullptr;
    enum dr_code rc =
        json_is_string(url) ? v->visit(v, json_string_value(url), &other, err) : DR_OK;
    if (other != nullptr && url != value && json_object_get(value, "name") == nullptr &&
        dr_named_is_name(json_string_value(url)) &&
        json_object_set_new(value, "name", json_copy(url)) != 0) {
        rc = dr_fail_text(err);
    }
    if (other != nullptr && json_string_set(url, other) != 0) {
        return dr_fail(err, DR_INPUT, "a store's URL is not valid UTF-8");
    }
    return rc;
}

/* The values of `job` are replaced in `changed`, which may be NULL or `job` itself. */
static enum dr_code each_url(const json_t *job, json_t *changed, struct visitor *v,
                             struct dr_err *err)
{
    DR_JSON_MEMBERS (key, given, job) {
        if (!is_url_key(job, key, &v->takes_names)) {
            continue;
        }
        DR_AUTO(json) json_t *value = json_deep_copy(given);
        v->is_node = json_is_array(value);
        if (value == nullptr) {
            return dr_fail_text(err);
        }
        DR_TRY(visit_one(value, v, err));
        for (size_t i = 0; i < json_array_size(value); i++) {
            DR_TRY(visit_one(json_array_get(value, i), v, err));
        }
        if (changed != nullptr) {
            DR_TRY(dr_json_set(changed, key, json_incref(value), err));
        }
    }
    return DR_OK;
}

static enum dr_code record_name(const struct visitor *v, const char *url, char **out,
                                struct dr_err *err)
{
    enum dr_code rc = v->takes_names ? dr_named_record(url, out, err) : DR_OK;
    if (*out != nullptr && v->is_node && dr_url_rules(*out)->is_file) {
        (*out)[dr_named_url_bytes(*out)] = '\0'; /* the catalog knows a file by its path */
    }
    return rc;
}

enum dr_code dr_logins_record_names(json_t *job, struct dr_err *err)
{
    struct visitor v = {.visit = record_name};
    return each_url(job, job, &v, err);
}

static bool has_password(const char *url, char hidden[URL_BYTES])
{
    return !dr_url_rules(url)->is_file &&
           strcmp(dr_secret_hide_url(url, hidden, URL_BYTES), url) != 0;
}

/* Stops at the first URL with a password that is in the visitor's text, if it has one. */
static enum dr_code find_password(const struct visitor *v, const char *url, char **out,
                                  struct dr_err *err)
{
    char hidden[URL_BYTES];
    return has_password(url, hidden) && (v->text == nullptr || strstr(v->text, url) != nullptr)
               ? DR_EXISTS
               : DR_OK;
}

bool dr_logins_have_password(const json_t *job)
{
    struct visitor v = {.visit = find_password};
    return each_url(job, nullptr, &v, nullptr) != DR_OK;
}

bool dr_logins_are_in(const json_t *job, const char *text)
{
    struct visitor v = {.visit = find_password, .text = text};
    return text != nullptr && strstr(text, "://") != nullptr &&
           each_url(job, nullptr, &v, nullptr) != DR_OK;
}

static enum dr_code lend(const struct visitor *v, const char *url, char **out, struct dr_err *err)
{
    return dr_named_lend(url, out, err);
}

static enum dr_code hide(const struct visitor *v, const char *url, char **out, struct dr_err *err)
{
    char hidden[URL_BYTES];
    if (!has_password(url, hidden)) {
        return DR_OK;
    }
    *out = dr_strdup(hidden);
    return DR_OK;
}

enum dr_code dr_logins_hide(json_t *job, bool is_lent, struct dr_err *err)
{
    struct visitor v = {.visit = is_lent ? lend : hide};
    return each_url(job, job, &v, err);
}

static enum dr_code check(const struct visitor *v, const char *url, char **out, struct dr_err *err)
{
    return v->takes_names ? dr_named_check(url, err) : DR_OK;
}

enum dr_code dr_logins_check(const json_t *job, struct dr_err *err)
{
    struct visitor v = {.visit = check};
    return each_url(job, nullptr, &v, err);
}
