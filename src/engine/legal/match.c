/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which holds concern a store. Where nothing proves that it is another one, they do. Any
 * thread. */
#include <string.h>

#include "base/json_build.h"
#include "base/named.h"
#include "base/url.h"
#include "engine/address/address.h"
#include "engine/legal/legal_private.h"
#include "engine/runner.h"
#include "store/description.h"

constexpr size_t WHEN_BYTES = 40;

const struct dr_store_holds *legal_rules(const char *url)
{
    static const struct dr_store_holds cautious = {};
    const struct dr_store_description *store = dr_store_describe(url);
    return store != nullptr && store->holds != nullptr ? store->holds : &cautious;
}

bool legal_is_same_kind(const char *hold_url, const char *url)
{
    const struct dr_store_description *held = dr_store_describe(hold_url);
    const struct dr_store_description *store = dr_store_describe(url);
    if (store == nullptr) { /* it may be any store, unless the URL only names a runner */
        return dr_runner_find(url, "{}") == nullptr;
    }
    return held != nullptr &&
           (held == store || (held->holds != nullptr && held->holds == store->holds) ||
            (legal_rules(hold_url)->spans_sql_stores && store->sql != nullptr) ||
            (legal_rules(url)->spans_sql_stores && held->sql != nullptr));
}

enum legal_match legal_match_store(const struct dr_legal_row *hold, const char *url,
                                   const char *identity)
{
    if (!legal_is_same_kind(hold->store_url, url)) {
        return LEGAL_OTHER;
    }
    const struct dr_store_holds *rules = legal_rules(url);
    if (rules->spans_sql_stores || legal_rules(hold->store_url)->spans_sql_stores) {
        return LEGAL_PERHAPS;
    }
    if (dr_identity_shares_word(hold->identity, identity) ||
        dr_named_is_same(hold->store_url, url) || dr_url_is_same_location(hold->store_url, url) ||
        (rules->is_same != nullptr && rules->is_same(hold->identity, identity))) {
        return LEGAL_SAME;
    }
    const bool is_proven_other =
        rules->has_stable_identity && dr_identity_has_id(hold->identity) &&
        dr_identity_has_id(identity) &&
        (rules->may_be_same == nullptr ||
         !rules->may_be_same(hold->store_url, hold->identity, url, identity));
    return is_proven_other ? LEGAL_OTHER : LEGAL_PERHAPS;
}

struct expansion {
    legal_take take;
    void *arg;
};

/* A person's record that cannot be read is passed on as it is, and counts as damaged. */
static void expand(void *arg, const struct dr_legal_row *row)
{
    const struct expansion *x = arg;
    DR_AUTO(json)
    json_t *whole = legal_is_person(row) ? json_loads(row->selection, 0, nullptr) : nullptr;
    if (!json_is_array(json_object_get(whole, "parts"))) {
        x->take(x->arg, row);
    }
    DR_JSON_EACH (part, json_object_get(whole, "parts")) {
        DR_AUTO(free)
        char *name = dr_asprintf("%s/%lld", row->name, dr_json_get_integer(part, "number"));
        x->take(x->arg, &(struct dr_legal_row){name, dr_json_get_string(part, "store"),
                                               dr_json_get_string(part, "identity"),
                                               dr_json_get_string(part, "selection"),
                                               .items = dr_json_get_count(part, "items"),
                                               .added_at = row->added_at});
    }
}

enum dr_code legal_each_part(struct dr_queue *q, legal_take take, void *arg, struct dr_err *err)
{
    return dr_queue_legal_holds(q, false, expand, &(struct expansion){take, arg}, err);
}

struct search {
    const char *url, *identity;
    json_t *found;
    bool is_erasing;
};

/* A selection that cannot be read ends the list. */
static void take_match(void *arg, const struct dr_legal_row *row)
{
    struct search *s = arg;
    char when[WHEN_BYTES];
    const enum legal_match match = legal_match_store(row, s->url, s->identity);
    if (match == LEGAL_OTHER && !legal_is_person(row)) {
        return;
    }
    json_t *hold = legal_is_person(row) ? nullptr : json_loads(row->selection, 0, nullptr);
    if (!dr_identity_shares_word(row->identity, s->identity)) {
        (void)json_object_del(hold, "oid"); /* a restored dump numbers its tables anew */
    }
    dr_json_put(&hold, "name", json_string(row->name));
    dr_json_put(&hold, "is_erasing", json_boolean(s->is_erasing));
    dr_json_put(&hold, "certain", json_boolean(match == LEGAL_SAME));
    dr_json_put(&hold, "added_at", json_string(dr_wall_text(row->added_at, when, sizeof when)));
    dr_json_push(&s->found, hold);
}

static enum dr_code find_holds(struct dr_queue *q, struct search s, json_t **out,
                               struct dr_err *err)
{
    s.found = json_array();
    enum dr_code rc = legal_each_part(q, take_match, &s, err);
    if (rc == DR_OK && s.found == nullptr) {
        rc = dr_fail(err, DR_CORRUPT, "a stored selection is damaged");
    }
    if (rc != DR_OK) {
        dr_wrap(err, "the legal holds cannot be read, so nothing is deleted");
    }
    *out = s.found;
    return rc;
}

enum dr_code legal_holds_on(struct dr_queue *q, const char *url, const char *identity,
                            struct dr_legal_holds *out, struct dr_err *err)
{
    DR_AUTO(json) json_t *list = nullptr;
    DR_TRY(find_holds(q, (struct search){url, .identity = identity}, &list, err));
    dr_legal_holds_read(out, list);
    return DR_OK;
}

static enum dr_code read_version(struct dr_queue *q, bool is_forced, int64_t *out,
                                 struct dr_err *err)
{
    *out = 0;
    enum dr_code rc = q == nullptr ? DR_OK : legal_compare(q, is_forced, nullptr, out, err);
    if (rc != DR_OK) {
        dr_wrap(err, "the legal holds cannot be read, so nothing is deleted");
    }
    return rc;
}

enum dr_code dr_legal_hold_version(struct dr_queue *q, int64_t *out, struct dr_err *err)
{
    return read_version(q, false, out, err);
}

enum dr_code dr_legal_hold_compare(struct dr_queue *q, struct dr_err *err)
{
    return read_version(q, true, &(int64_t){}, err);
}

enum dr_code dr_legal_hold_apply_for(struct dr_queue *q, const char *url, bool is_erasing,
                                     struct dr_store *store, struct dr_err *err)
{
    struct dr_legal_holds *holds = dr_store_legal_holds(store);
    struct dr_store_identity identity;
    DR_AUTO(json) json_t *list = nullptr;
    int64_t version = 0;
    DR_TRY(dr_legal_hold_version(q, &version, err));
    if (version == holds->version && is_erasing == holds->is_erasing) {
        return DR_OK;
    }
    if (version > 0) {
        DR_TRY(dr_store_identify(store, nullptr, &identity, err));
        DR_TRY(find_holds(q, (struct search){url, identity.database, nullptr, is_erasing}, &list,
                          err));
    }
    dr_store_set_legal_holds(store, list);
    holds->version = version;
    holds->is_erasing = is_erasing;
    return DR_OK;
}

enum dr_code dr_legal_hold_apply(struct dr_queue *q, const char *url, struct dr_store *store,
                                 struct dr_err *err)
{
    return dr_legal_hold_apply_for(q, url, false, store, err);
}

enum dr_code dr_legal_hold_guard_table(struct dr_queue *q, const char *url, const char *table,
                                       struct dr_err *err)
{
    DR_AUTO(holds) struct dr_legal_holds list = {};
    int64_t version = 0;
    DR_TRY(dr_legal_hold_version(q, &version, err));
    DR_TRY(version > 0 ? legal_holds_on(q, url, "", &list, err) : DR_OK);
    for (const struct dr_legal_hold *hold = list.first; hold != nullptr; hold = hold->next) {
        if (dr_legal_names(hold, nullptr, table)) {
            return dr_fail(err, DR_REFUSED, "%s may have rows under legal hold %s", table,
                           hold->name);
        }
    }
    return DR_OK;
}

enum dr_code dr_legal_hold_guard_sql_table(struct dr_queue *q, const char *url,
                                           const struct dr_sqldb_guards *guards, const char *schema,
                                           const char *table, struct dr_err *err)
{
    int64_t version = 0;
    DR_TRY(dr_legal_hold_version(q, &version, err));
    if (version == 0) {
        return DR_OK;
    }
    struct dr_store *store = nullptr;
    DR_TRY(dr_store_open_guarded(url, guards, &store, err));
    const struct dr_sqldb *db = dr_store_connection(store);
    if (schema == nullptr) {
        schema = db != nullptr ? dr_sqldb_info(db)->schema : "main";
    }
    enum dr_code rc = dr_legal_hold_apply(q, url, store, err);
    if (rc == DR_OK) {
        rc = dr_store_guard_legal_table(store, schema, table, err);
    }
    dr_store_close(store);
    return rc;
}
