/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a policy's job: finds its kind, and spells its table as that kind does. Any thread. */
#include <stdio.h>

#include "base/json_build.h"
#include "base/named.h"
#include "base/secret.h"
#include "base/suggest.h"
#include "base/url.h"
#include "base/words.h"
#include "engine/key.h"
#include "engine/operation/logins.h"
#include "management/policy/policy_private.h"
#include "sql/table/table.h"
#include "store/description.h"

enum { ENGINE_BYTES = 32 };

static bool has_any_key(const json_t *job, const char *keys)
{
    DR_JSON_MEMBERS (key, value, job) {
        if (dr_is_listed(key, keys)) {
            return true;
        }
    }
    return false;
}

static const struct dr_kind *fitting_kind(const json_t *job, const char *url)
{
    char scheme[ENGINE_BYTES];
    const struct dr_kind *usual = NULL;
    const struct dr_kind *kind;
    const char *engine = dr_url_engine(url);
    (void)snprintf(scheme, sizeof scheme, "%.*s", (int)strcspn(url, ":"), url);
    for (size_t i = 0; (kind = dr_kinds_at(i)) != NULL; i++) {
        const struct dr_kind_policy *fit = &kind->policy;
        if (fit->engines == NULL || !dr_is_listed(engine != NULL ? engine : scheme, fit->engines)) {
            continue;
        }
        if (fit->keys != NULL && has_any_key(job, fit->keys)) {
            return kind;
        }
        usual = fit->keys == NULL ? kind : usual;
    }
    return usual;
}

/* An unknown "kind" leaves *out NULL, for the job's reader to report. */
static enum dr_code choose_kind(const json_t *job, const char *url, const struct dr_kind **out,
                                struct dr_err *err)
{
    const json_t *given = json_object_get(job, "kind");
    if (given != NULL) {
        *out = json_is_string(given) ? dr_kinds_find(json_string_value(given)) : NULL;
        return *out == NULL || (*out)->policy.engines != NULL
                   ? DR_OK
                   : dr_fail(err, DR_INPUT, "policy.kind: a %s job cannot be a policy",
                             (*out)->name);
    }
    *out = fitting_kind(job, url);
    return *out != NULL ? DR_OK
                        : dr_fail(err, DR_INPUT,
                                  "policy.store: expected the name of a store, or a URL such as "
                                  "postgres://HOST/DATABASE; for an unusual store, add \"kind\"");
}

static int spell_table(json_t *job, const char *wanted)
{
    static const char *const spellings[] = {"table", "collection"};
    for (size_t i = 0; wanted != NULL && i < sizeof spellings / sizeof spellings[0]; i++) {
        json_t *name = json_object_get(job, spellings[i]);
        if (name != NULL && json_object_get(job, wanted) == NULL) {
            const bool is_list = strcmp(wanted, "collections") == 0 && !json_is_array(name);
            const int bad =
                json_object_set_new(job, wanted, json_pack(is_list ? "[O]" : "O", name));
            return bad | json_object_del(job, spellings[i]);
        }
    }
    return 0;
}

/* Edits are compared under the key that the kind's option has. */
static int spell_filter(json_t *job, const struct dr_kind *kind)
{
    const struct dr_option *o = dr_kind_key_find(kind, "filter");
    json_t *given = o != NULL && o->shown_as != NULL ? json_object_get(job, o->shown_as) : NULL;
    return given == NULL || json_object_get(job, o->key) != NULL
               ? 0
               : json_object_set(job, o->key, given) || json_object_del(job, o->shown_as);
}

static enum dr_code take_database(json_t *job, const char *url, struct dr_err *err)
{
    DR_AUTO(free) char *name = NULL;
    enum dr_code rc = json_object_get(job, "database") != NULL
                          ? DR_OK
                          : dr_url_decode(dr_url_split(url, true).path, &name, err);
    if (name != NULL && name[0] != '\0' &&
        json_object_set_new(job, "database", json_string(name)) != 0) {
        return dr_fail(err, DR_INPUT, "policy.store: the database's name is not valid UTF-8");
    }
    return rc;
}

/* `url` is that of the store, also if the policy names it. */
static enum dr_code make_job(const json_t *keys, const char *url, json_t **out, struct dr_err *err)
{
    const struct dr_kind *kind = NULL;
    json_t *job = *out = json_deep_copy(keys);
    for (const char *const *key = dr_policy_own_keys; *key != NULL; key++) {
        (void)json_object_del(job, *key);
    }
    if (job == NULL) {
        return dr_fail_text(err);
    }
    /* As on the command line, unlinking one child does not ask for the deletion of the others. */
    if (json_object_get(job, "set_null") != NULL && json_object_get(job, "kind") == NULL &&
        json_object_get(job, "tenant") == NULL && json_object_get(job, "with_children") == NULL) {
        (void)json_object_set_new(job, "with_children", json_false());
    }
    DR_TRY(choose_kind(job, url, &kind, err));
    if (kind == NULL) {
        return DR_OK;
    }
    if (json_object_set_new(job, "kind", json_string(kind->name)) != 0 ||
        spell_table(job, kind->policy.table_key) != 0 || spell_filter(job, kind) != 0) {
        return dr_fail_text(err);
    }
    return kind->policy.has_database_in_url ? take_database(job, url, err) : DR_OK;
}

enum dr_code dr_policy_job(const struct dr_policy *p, json_t **out, struct dr_err *err)
{
    struct dr_jr jr;
    const char *store = "";
    DR_AUTO(free) char *record = NULL;
    *out = NULL;
    dr_jr_init(&jr, p->keys, "policy", err);
    (void)dr_jr_string(&jr, "store", true, &store);
    DR_TRY(jr.rc);
    const enum dr_code rc = dr_named_record(store, &record, err);
    if (rc != DR_OK) {
        dr_wrap(err, "policy.store");
        return rc;
    }
    DR_AUTO(json) json_t *job = NULL;
    DR_TRY(make_job(p->keys, record != NULL ? record : store, &job, err));
    *out = json_incref(job);
    return DR_OK;
}

/* --- checking --------------------------------------------------------------------------------- */

static enum dr_code parse(const struct dr_job_rules *rules, json_t *job, struct dr_err *err)
{
    DR_AUTO(prepared) struct dr_prepared prepared = {0};
    return dr_job_parse(rules, json_incref(job), "policy", &prepared, err);
}

/* CI often has no configuration, or not its variables. A name that the configuration lacks while it
 * has others is a mistake. */
static bool is_unknown_here(const json_t *value, const json_t *stores)
{
    const char *name = json_string_value(value);
    const json_t *list = json_object_get(stores, "stores");
    for (size_t i = 0; dr_named_is_name(name) && i < json_array_size(list); i++) {
        const json_t *store = json_array_get(list, i);
        if (json_equal(json_object_get(store, "name"), value)) {
            return !json_is_string(json_object_get(store, "url"));
        }
    }
    return dr_named_is_name(name) && json_array_size(list) == 0;
}

/* How many of the policy's keys the job's kind selects by. */
static int count_fitting_keys(const json_t *keys, const json_t *job)
{
    const char *name = dr_json_get_text(job, "kind");
    const struct dr_kind *kind = name != NULL ? dr_kinds_find(name) : NULL;
    DR_AUTO(json) json_t *shown = kind != NULL ? dr_kind_key_pick_shown(kind, keys) : NULL;
    return (int)json_object_size(shown);
}

/* The policy must be right for some kind of store. These URLs are only parsed. */
static enum dr_code guess_job(const struct dr_policy *p, const struct dr_job_rules *rules,
                              json_t **out, struct dr_err *err)
{
    const struct dr_store_description *const *stores = dr_store_descriptions();
    int best = -1;
    for (size_t i = 0; stores[i] != NULL; i++) {
        const char *url = stores[i]->example_url;
        if (url == NULL) {
            continue;
        }
        struct dr_err why = {0};
        json_t *job = NULL;
        enum dr_code rc = make_job(p->keys, url, &job, &why);
        (void)json_object_set_new(job, "store", json_string(url));
        if (dr_named_is_name(dr_json_get_text(job, "dest"))) {
            (void)json_object_set_new(
                job, "dest", json_sprintf("%.*s://other.invalid/db", (int)strcspn(url, ":"), url));
        }
        if (rc == DR_OK && parse(rules, job, &why) == DR_OK) {
            dr_err_clear(err);
            *out = job;
            return DR_OK;
        }
        const int count = count_fitting_keys(p->keys, job);
        if (count > best) {
            best = count;
            *err = why;
        }
        json_decref(job);
    }
    return err->code;
}

static enum dr_code hide_in_remark(json_t *keys, const char *key, struct dr_err *err)
{
    char hidden[DR_URL_BYTES];
    const char *text = dr_json_get_text(keys, key);
    if (text == NULL || !dr_secret_is_in(text)) {
        return DR_OK;
    }
    (void)dr_secret_hide(text, strlen(text), hidden, sizeof hidden);
    return json_object_set_new(keys, key, json_string(hidden)) == 0
               ? DR_OK
               : dr_fail(err, DR_INPUT, "policy.%s: remove the password from it", key);
}

/* `kind` says which keys hold URLs. */
static enum dr_code store_text(json_t *keys, json_t *kind, struct dr_arena *a, const char **out,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *copy = json_copy(keys);
    DR_TRY(dr_json_set(copy, "kind", json_incref(kind), err));
    DR_TRY(dr_logins_hide(copy, false, err));
    DR_TRY(hide_in_remark(copy, "note", err));
    DR_TRY(hide_in_remark(copy, "description", err));
    if (json_object_get(keys, "kind") == NULL) {
        (void)json_object_del(copy, "kind");
    }
    DR_AUTO(free) char *text = dr_json_text_in_order(copy);
    *out = text != NULL ? dr_arena_strdup(a, text) : NULL;
    return *out == NULL ? dr_fail_text(err) : DR_OK;
}

/* Copies the policy's own safeguards into its job. Returns whether there were any to add. */
static bool add_safeguards(json_t **job, const json_t *keys)
{
    static const char *const names[] = {"approve_factor", "approve_above"};
    const size_t before = json_object_size(*job);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (json_object_get(keys, names[i]) != NULL) {
            dr_json_put(job, names[i], json_deep_copy(json_object_get(keys, names[i])));
        }
    }
    return json_object_size(*job) > before;
}

/* The configuration's limit is a safeguard of the policy too. */
static void add_default_limit(json_t **job, const struct dr_job_rules *rules)
{
    json_t *limit = json_object_get(rules->defaults, "max_items");
    if (limit != NULL) {
        json_t *tuning = json_pack("{s:o}", "max_items", json_deep_copy(limit));
        (void)json_object_update(tuning, json_object_get(*job, "tuning"));
        dr_json_put(job, "tuning", tuning);
    }
}

const char *dr_policy_complete_job(const struct dr_policy_row *row, const char *job,
                                   struct dr_arena *a)
{
    DR_AUTO(json) json_t *keys = dr_policy_parse_stored(row->text);
    DR_AUTO(json) json_t *current = dr_policy_parse_stored(row->job);
    DR_AUTO(json) json_t *completed = dr_policy_parse_stored(job);
    const bool is_old = add_safeguards(&current, keys) && add_safeguards(&completed, keys);
    DR_AUTO(free) char *text = is_old ? dr_json_text_in_order(completed) : NULL;
    const char *kept = text != NULL ? dr_arena_strdup(a, text) : NULL;
    return kept != NULL ? kept : job;
}

/* The job's reader does not know the policy's own keys, so it could not suggest them. */
static enum dr_code check_spelling(const json_t *keys, struct dr_err *err)
{
    enum { TYPO_DISTANCE_MAX = 2 };
    DR_JSON_MEMBERS (key, value, keys) {
        for (const char *const *own = dr_policy_own_keys; *own != NULL; own++) {
            const unsigned distance = dr_suggest_distance(key, *own);
            if (distance > 0 && distance <= TYPO_DISTANCE_MAX) {
                return dr_at_member(err, key,
                                    dr_fail(err, DR_INPUT,
                                            "policy: unknown key \"%s\" (did you mean \"%s\"?)",
                                            key, *own));
            }
        }
    }
    return DR_OK;
}

enum dr_code dr_policy_check_job(struct dr_policy *p, const struct dr_job_rules *rules,
                                 const json_t *stores, struct dr_arena *a, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = NULL;
    const bool is_guess = is_unknown_here(json_object_get(p->keys, "store"), stores) ||
                          is_unknown_here(json_object_get(p->keys, "dest"), stores);
    p->job = "";
    DR_TRY(check_spelling(p->keys, err));
    DR_TRY(is_guess ? guess_job(p, rules, &job, err) : dr_policy_job(p, &job, err));
    if (!is_guess) {
        DR_TRY(parse(rules, job, err));
    }
    DR_TRY(store_text(p->keys, json_object_get(job, "kind"), a, &p->text, err));
    if (is_guess) {
        return DR_OK;
    }
    /* With the URL of its store, so that a name which leads elsewhere counts as an edit. */
    DR_TRY(dr_logins_record_names(job, err));
    (void)add_safeguards(&job, p->keys);
    add_default_limit(&job, rules);
    return store_text(job, json_object_get(job, "kind"), a, &p->job, err);
}
