/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a policy's job from its keys, and checks it. Any thread; it connects to no store.
 *
 * A policy need not name a kind, and may say "table" or "collection" for any store. So the kind
 * follows from the store's URL, and the keys are renamed to those of that kind.
 *
 * A checked policy has two texts, which the queue stores without passwords. `text` is what the user
 * wrote. `job` is what that means today, and a change of it counts as an edit. */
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

constexpr size_t ENGINE_BYTES = 32;

static bool has_any_key(const json_t *job, const char *keys)
{
    DR_JSON_MEMBERS (key, value, job) {
        if (dr_is_listed(key, keys)) {
            return true;
        }
    }
    return false;
}

/* Of the kinds for the URL's store: the first that one of the job's keys asks for, or else the one
 * that needs no such key. NULL if there is none. */
static const struct dr_kind *fitting_kind(const json_t *job, const char *url)
{
    char scheme[ENGINE_BYTES];
    const char *engine = dr_url_engine(url);
    if (engine == nullptr) {
        (void)snprintf(scheme, sizeof scheme, "%.*s", (int)strcspn(url, ":"), url);
        engine = scheme;
    }
    const struct dr_kind *usual = nullptr;
    for (size_t i = 0; dr_kinds_at(i) != nullptr; i++) {
        const struct dr_kind *kind = dr_kinds_at(i);
        const struct dr_kind_policy *fit = &kind->policy;
        if (fit->engines == nullptr || !dr_is_listed(engine, fit->engines)) {
            continue;
        }
        if (fit->keys == nullptr) {
            usual = kind;
        } else if (has_any_key(job, fit->keys)) {
            return kind;
        }
    }
    return usual;
}

/* An unknown "kind" leaves *out NULL, for the job's reader to report. */
static enum dr_code choose_kind(const json_t *job, const char *url, const struct dr_kind **out,
                                struct dr_err *err)
{
    const json_t *given = json_object_get(job, "kind");
    if (given == nullptr) {
        *out = fitting_kind(job, url);
        if (*out == nullptr) {
            return dr_fail(err, DR_INPUT,
                           "policy.store: expected the name of a store, or a URL such as "
                           "postgres://HOST/DATABASE; for an unusual store, add \"kind\"");
        }
        return DR_OK;
    }
    *out = json_is_string(given) ? dr_kinds_find(json_string_value(given)) : nullptr;
    if (*out != nullptr && (*out)->policy.engines == nullptr) {
        return dr_fail(err, DR_INPUT, "policy.kind: a %s job cannot be a policy", (*out)->name);
    }
    return DR_OK;
}

/* Renames the job's "table" or "collection" to `wanted`, unless that is NULL or there already. A
 * single name for "collections" becomes a list. */
static enum dr_code rename_table_key(json_t *job, const char *wanted, struct dr_err *err)
{
    if (wanted == nullptr || json_object_get(job, wanted) != nullptr) {
        return DR_OK;
    }
    const char *given = json_object_get(job, "table") != nullptr ? "table" : "collection";
    json_t *name = json_object_get(job, given);
    if (name == nullptr) {
        return DR_OK;
    }
    const bool needs_list = strcmp(wanted, "collections") == 0 && !json_is_array(name);
    DR_TRY(dr_json_set(job, wanted, json_pack(needs_list ? "[O]" : "O", name), err));
    (void)json_object_del(job, given);
    return DR_OK;
}

/* Renames the job's filter from the option's name to its key, under which edits are
 * compared. */
static enum dr_code rename_filter_key(json_t *job, const struct dr_kind *kind, struct dr_err *err)
{
    const struct dr_option *o = dr_kind_key_find(kind, "filter");
    if (o == nullptr || o->name == nullptr) {
        return DR_OK;
    }
    json_t *given = json_object_get(job, o->name);
    if (given == nullptr || json_object_get(job, o->key) != nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_json_set(job, o->key, json_incref(given), err));
    (void)json_object_del(job, o->name);
    return DR_OK;
}

/* Sets the job's "database" to the path of the URL, unless the job has one or the path is empty. */
static enum dr_code add_database(json_t *job, const char *url, struct dr_err *err)
{
    if (json_object_get(job, "database") != nullptr) {
        return DR_OK;
    }
    DR_AUTO(free) char *name = nullptr;
    DR_TRY(dr_url_decode(dr_url_split(url, true).path, &name, err));
    if (name == nullptr || name[0] == '\0') {
        return DR_OK;
    }
    if (json_object_set_new(job, "database", json_string(name)) != 0) {
        return dr_fail(err, DR_INPUT, "policy.store: the database's name is not valid UTF-8");
    }
    return DR_OK;
}

/* As on the command line, unlinking one child does not ask for the deletion of the others. */
static bool only_unlinks_children(const json_t *job)
{
    return json_object_get(job, "set_null") != nullptr &&
           !has_any_key(job, "kind tenant with_children");
}

/* Sets *out to a copy of `keys` without the policy's own, in the spelling of its kind. Release it
 * also after a failure. `url` is that of the store, also if the policy names it. */
static enum dr_code make_job(const json_t *keys, const char *url, json_t **out, struct dr_err *err)
{
    json_t *job = json_deep_copy(keys);
    *out = job;
    if (job == nullptr) {
        return dr_fail_text(err);
    }
    for (const char *const *key = dr_policy_own_keys; *key != nullptr; key++) {
        (void)json_object_del(job, *key);
    }
    if (only_unlinks_children(job)) {
        (void)json_object_set_new(job, "with_children", json_false());
    }
    const struct dr_kind *kind = nullptr;
    DR_TRY(choose_kind(job, url, &kind, err));
    if (kind == nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_json_set(job, "kind", json_string(kind->name), err));
    DR_TRY(rename_table_key(job, kind->policy.table_key, err));
    DR_TRY(rename_filter_key(job, kind, err));
    if (kind->policy.has_database_in_url) {
        return add_database(job, url, err);
    }
    return DR_OK;
}

enum dr_code dr_policy_job(const struct dr_policy *p, json_t **out, struct dr_err *err)
{
    struct dr_jr jr;
    const char *store = "";
    DR_AUTO(free) char *record = nullptr;
    *out = nullptr;
    dr_jr_init(&jr, p->keys, "policy", err);
    (void)dr_jr_string(&jr, "store", true, &store);
    DR_TRY(jr.rc);
    const enum dr_code rc = dr_named_record(store, &record, err);
    if (rc != DR_OK) {
        dr_wrap(err, "policy.store");
        return rc;
    }
    DR_AUTO(json) json_t *job = nullptr;
    DR_TRY(make_job(p->keys, record != nullptr ? record : store, &job, err));
    *out = json_incref(job);
    return DR_OK;
}

/* --- checking --------------------------------------------------------------------------------- */

/* Only checks the job, and keeps nothing of the result. */
static enum dr_code parse(const struct dr_job_rules *rules, json_t *job, struct dr_err *err)
{
    DR_AUTO(prepared) struct dr_prepared prepared = {};
    return dr_job_parse(rules, json_incref(job), "policy", &prepared, err);
}

/* Whether `value` names a store whose URL this process cannot know. CI often has no configuration,
 * or not its variables. A name that the configuration lacks while it has others is a mistake. */
static bool is_unknown_here(const json_t *value, const json_t *stores)
{
    if (!dr_named_is_name(json_string_value(value))) {
        return false;
    }
    const json_t *list = json_object_get(stores, "stores");
    DR_JSON_EACH (store, list) {
        if (json_equal(json_object_get(store, "name"), value)) {
            return !json_is_string(json_object_get(store, "url"));
        }
    }
    return json_array_size(list) == 0;
}

/* How many of the policy's keys the job's kind selects by. */
static int count_fitting_keys(const json_t *keys, const json_t *job)
{
    const char *name = dr_json_get_text(job, "kind");
    const struct dr_kind *kind = name != nullptr ? dr_kinds_find(name) : nullptr;
    if (kind == nullptr) {
        return 0;
    }
    DR_AUTO(json) json_t *shown = dr_kind_key_pick_shown(kind, keys);
    return (int)json_object_size(shown);
}

/* Makes and parses the job as if its store were at `url`. Release *out also after a failure. */
static enum dr_code try_store(const struct dr_policy *p, const struct dr_job_rules *rules,
                              const char *url, json_t **out, struct dr_err *err)
{
    DR_TRY(make_job(p->keys, url, out, err));
    json_t *job = *out;
    (void)json_object_set_new(job, "store", json_string(url));
    if (dr_named_is_name(dr_json_get_text(job, "dest"))) {
        const int scheme_bytes = (int)strcspn(url, ":");
        json_t *dest = json_sprintf("%.*s://other.invalid/db", scheme_bytes, url);
        (void)json_object_set_new(job, "dest", dest);
    }
    return parse(rules, job, err);
}

/* Without its URL, the policy must be right for some kind of store. Sets *out to the job for the
 * first example URL that parses. Otherwise it fails as the kind does that fits most of the keys. */
static enum dr_code guess_job(const struct dr_policy *p, const struct dr_job_rules *rules,
                              json_t **out, struct dr_err *err)
{
    const struct dr_store_description *const *stores = dr_store_descriptions();
    int best = -1;
    for (size_t i = 0; stores[i] != nullptr; i++) {
        const char *url = stores[i]->example_url;
        if (url == nullptr) {
            continue;
        }
        struct dr_err why = {};
        DR_AUTO(json) json_t *job = nullptr;
        if (try_store(p, rules, url, &job, &why) == DR_OK) {
            dr_err_clear(err);
            *out = json_incref(job);
            return DR_OK;
        }
        const int count = count_fitting_keys(p->keys, job);
        if (count > best) {
            best = count;
            *err = why;
        }
    }
    return err->code;
}

/* Replaces the free text under `key` by one with its passwords hidden, if it has any. */
static enum dr_code hide_in_remark(json_t *keys, const char *key, struct dr_err *err)
{
    char hidden[DR_URL_BYTES];
    const char *text = dr_json_get_text(keys, key);
    if (text == nullptr || !dr_secret_is_in(text)) {
        return DR_OK;
    }
    (void)dr_secret_hide(text, strlen(text), hidden, sizeof hidden);
    if (json_object_set_new(keys, key, json_string(hidden)) != 0) {
        return dr_fail(err, DR_INPUT, "policy.%s: remove the password from it", key);
    }
    return DR_OK;
}

/* Sets *out to the JSON text of `keys` without passwords, in the arena. `kind` only says which keys
 * hold URLs. */
static enum dr_code make_stored_text(json_t *keys, json_t *kind, struct dr_arena *a,
                                     const char **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *copy = json_copy(keys);
    DR_TRY(dr_json_set(copy, "kind", json_incref(kind), err));
    DR_TRY(dr_logins_hide(copy, false, err));
    DR_TRY(hide_in_remark(copy, "note", err));
    DR_TRY(hide_in_remark(copy, "description", err));
    if (json_object_get(keys, "kind") == nullptr) {
        (void)json_object_del(copy, "kind");
    }
    DR_AUTO(free) char *text = dr_json_text_in_order(copy);
    if (text == nullptr) {
        *out = nullptr;
        return dr_fail_text(err);
    }
    *out = dr_arena_strdup(a, text);
    return DR_OK;
}

/* Copies the policy's own safeguards into its job. Returns whether there were any to add. */
static bool add_safeguards(json_t **job, const json_t *keys)
{
    static const char *const names[] = {"approve_factor", "approve_above"};
    const size_t before = json_object_size(*job);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (json_object_get(keys, names[i]) != nullptr) {
            dr_json_put(job, names[i], json_deep_copy(json_object_get(keys, names[i])));
        }
    }
    return json_object_size(*job) > before;
}

/* Copies the configuration's max_items into the job's "tuning", unless that has its own. The limit
 * is a safeguard of the policy too. */
static void add_default_limit(json_t **job, const struct dr_job_rules *rules)
{
    json_t *limit = json_object_get(rules->defaults, "max_items");
    if (limit != nullptr) {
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
    const bool is_row_old = add_safeguards(&current, keys);
    if (!is_row_old) {
        return job;
    }
    const bool has_added = add_safeguards(&completed, keys);
    if (!has_added) {
        return job;
    }
    DR_AUTO(free) char *text = dr_json_text_in_order(completed);
    return text != nullptr ? dr_arena_strdup(a, text) : job;
}

/* The job's reader does not know the policy's own keys, so it could not suggest them. */
static enum dr_code check_spelling(const json_t *keys, struct dr_err *err)
{
    constexpr int TYPO_DISTANCE_MAX = 2;
    DR_JSON_MEMBERS (key, value, keys) {
        for (const char *const *own = dr_policy_own_keys; *own != nullptr; own++) {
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
    DR_AUTO(json) json_t *job = nullptr;
    const bool is_guess = is_unknown_here(json_object_get(p->keys, "store"), stores) ||
                          is_unknown_here(json_object_get(p->keys, "dest"), stores);
    p->job = "";
    DR_TRY(check_spelling(p->keys, err));
    if (is_guess) {
        DR_TRY(guess_job(p, rules, &job, err));
    } else {
        DR_TRY(dr_policy_job(p, &job, err));
        DR_TRY(parse(rules, job, err));
    }
    DR_TRY(make_stored_text(p->keys, json_object_get(job, "kind"), a, &p->text, err));
    if (is_guess) {
        return DR_OK;
    }
    /* With the URL of its store, so that a name which leads elsewhere counts as an edit. */
    DR_TRY(dr_logins_record_names(job, err));
    (void)add_safeguards(&job, p->keys);
    add_default_limit(&job, rules);
    return make_stored_text(job, json_object_get(job, "kind"), a, &p->job, err);
}
