/* SPDX-License-Identifier: Apache-2.0 */
/* What is checked when a plan is made: the user's rights, and whether a service exists.
 *
 * A user with few rights may not ask for them (ACL DRYRUN is an admin command), so each command is
 * tried in a form that changes nothing, on a random key that does not exist. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "adapters/redis/big_private.h"
#include "base/backoff.h"
#include "base/words.h"

constexpr int WORDS_MAX = 6;
constexpr int SEARCH_PAGES_MAX = 400;

struct trial {
    bool is_needed;
    const char *right;
    const char *words[WORDS_MAX + 1];
};

static enum dr_code is_allowed(struct redis_node *n, const char **words, bool *is_out,
                               struct dr_err *err)
{
    DR_AUTO(reply) redisReply *reply = nullptr;
    int count = 0;
    while (words[count] != nullptr) {
        count++;
    }
    enum dr_code rc = redis_ask(n, &reply, err, count, words);
    *is_out = !redis_is_unavailable(reply);
    return rc;
}

/* Without MULTI, the commands of a transaction would run unguarded. */
static enum dr_code has_transactions(struct redis_store *s, struct redis_node *n, bool *has_out,
                                     struct dr_err *err)
{
    enum dr_code rc = is_allowed(n, (const char *[]){"UNWATCH", nullptr}, has_out, err);
    n->watch_token = 0;
    DR_TRY(rc);
    if (*has_out) {
        DR_TRY(is_allowed(n, (const char *[]){"MULTI", nullptr}, has_out, err));
    }
    if (!*has_out) {
        return DR_OK;
    }
    DR_TRY(is_allowed(n, (const char *[]){"EXEC", nullptr}, has_out, err));
    if (!*has_out) {
        redis_node_drop(n); /* it may still be inside the transaction */
        DR_TRY(redis_node_use(s, n, err));
    }
    return DR_OK;
}

static const char *make_absent_key(struct redis_store *s, const char *pattern)
{
    char *key = dr_arena_printf(s->scratch, "%.*s/drover-probe-%016" PRIx64,
                                (int)strlen(pattern) - 1, pattern, dr_random());
    char *to = key;
    for (const char *from = key;; from++) {
        from += *from == '\\';
        *to++ = *from;
        if (*from == '\0') {
            break;
        }
    }
    return key;
}

static enum dr_code list_missing(struct redis_store *s, struct redis_node *n, const json_t *job,
                                 const char *set, const char *key, struct dr_str *out,
                                 struct dr_err *err)
{
    /* SADD has no harmless form; from 7.0 on a script can ask about it. */
    static const char may_add[] =
        "return redis.acl_check_cmd('SADD', ARGV[1], 'x') or {err = 'NOPERM sadd'}";
    const struct redis_spec *p = s->spec;
    const bool has_undo = !dr_json_get_flag(job, "irreversible");
    const bool is_marked = dr_json_get_flag(job, "marked");
    const bool has_dumps = has_undo && redis_spec_has_collections(p);
    const char *expiry = s->lacks_pexpiretime ? "pttl" : "pexpiretime";
    /* Of the default user, only what keeps the data safe is asked. */
    const bool is_named = s->user != nullptr;
    bool has_eval = false;
    DR_TRY(is_allowed(n, (const char *[]){"EVAL", "return 1", "0", nullptr}, &has_eval, err));
    const bool needs_multi = has_dumps || (!has_eval && (has_undo || p->zero_values));
    const bool has_strings =
        has_undo && (!has_dumps || (p->keys.is_general && !p->are_types_given));
    const bool needs_eval =
        redis_has_conditions(p) || (p->keys.is_general && p->are_types_given && !has_undo);
    struct trial trials[] = {
        {needs_eval, "eval", {"EVAL", "return 1", "0"}},
        {p->no_ttl, "pttl", {"PTTL", key}},
        {p->age != nullptr && p->age->column != nullptr, "hget", {"HGET", key, "field"}},
        {p->age != nullptr && p->age->column == nullptr, "getrange", {"GETRANGE", key, "0", "0"}},
        {p->idle_s > 0, "object|idletime", {"OBJECT", "IDLETIME", key}},
        {p->larger_than > 0, "memory|usage", {"MEMORY", "USAGE", key}},
        {p->expiry_from_ms > 0, "pexpiretime (Redis 7.0 or later)", {"PEXPIRETIME", key}},
        {p->expiry_from_ms > 0, "pexpireat", {"PEXPIREAT", key, "1"}},
        {p->expiry_from_ms > 0 && has_undo, "persist (for the undo)", {"PERSIST", key}},
        {p->expiry_from_ms > 0 && has_undo, "time (for the undo)", {"TIME"}},
        {is_named, "unlink", {"UNLINK", key}},
        {is_named, "mget", {"MGET", key}},
        {is_named, "exists", {"EXISTS", key}},
        {is_named, "dbsize", {"DBSIZE"}},
        {is_named, "type", {"TYPE", key}},
        {is_named && (p->zero_values || p->log_path != nullptr),
         "getrange",
         {"GETRANGE", key, "0", "1"}},
        {is_named && has_undo, expiry, {expiry, key}},
        {is_named && has_strings, "get", {"GET", key}},
        {has_strings, "set (for the undo)", {"SET", key, "0", "XX"}},
        {has_dumps, "dump", {"DUMP", key}},
        {has_dumps, "restore (for the undo)", {"RESTORE", key, "-1", ""}},
        {needs_multi, has_dumps ? "@transaction" : "eval", {"WATCH", key}},
        {is_named && is_marked, "srem", {"SREM", set, key}},
        {is_marked && has_undo && has_eval, "sadd (for the undo)", {"EVAL", may_add, "0", set}},
        {is_named && s->is_cluster, "cluster|nodes", {"CLUSTER", "NODES"}},
        {is_named && s->is_cluster, "asking", {"ASKING"}},
    };
    for (size_t i = 0; i < sizeof trials / sizeof trials[0]; i++) {
        bool is_fine = true;
        if (trials[i].is_needed) {
            DR_TRY(is_allowed(n, trials[i].words, &is_fine, err));
        }
        if (trials[i].is_needed && is_fine && strcmp(trials[i].words[0], "WATCH") == 0) {
            DR_TRY(has_transactions(s, n, &is_fine, err));
        }
        if (!is_fine) {
            dr_str_addf(out, " +%s", trials[i].right);
        }
    }
    return DR_OK;
}

enum dr_code redis_check_rights(struct redis_store *s, struct redis_node *n, const char *spec,
                                const json_t *job, const char *marked_set, struct dr_err *err)
{
    struct redis_spec *p = nullptr;
    DR_AUTO(str) struct dr_str missing = {};
    DR_TRY(redis_spec_use(s, spec, &p, err));
    if (n->is_proxy && redis_spec_has_collections(p)) {
        return dr_fail(err, DR_UNSUPPORTED, "redis %s: only strings can be deleted through a proxy",
                       n->name);
    }
    if (n->is_proxy) {
        return DR_OK;
    }
    const char *key = make_absent_key(s, p->keys.first_pattern);
    /* The default user's key patterns may be narrower than the name that is tried. */
    bool may_try = true;
    if (s->user == nullptr) {
        DR_TRY(is_allowed(n, (const char *[]){"EXISTS", key, nullptr}, &may_try, err));
    }
    if (!may_try) {
        return DR_OK;
    }
    DR_TRY(list_missing(s, n, job, marked_set, key, &missing, err));
    bool may_delete = true, may_read = false;
    if (missing.len > 0 && s->is_dry_run) {
        DR_TRY(is_allowed(n, (const char *[]){"UNLINK", key, nullptr}, &may_delete, err));
        DR_TRY(is_allowed(n, (const char *[]){"EXISTS", key, nullptr}, &may_read, err));
    }
    if (may_read && !may_delete) {
        (void)snprintf(s->run_needs, sizeof s->run_needs,
                       "this user may only read; the real run needs%s", missing.data);
    } else if (missing.len > 0) {
        return dr_fail(
            err, DR_DENIED,
            "redis %s: the user lacks%s, or access to the keys ~%s; grant that with ACL SETUSER, "
            "and check that no rename-command hides it",
            n->name, missing.data, p->keys.pattern);
    }
    return DR_OK;
}

/* ---- big keys ---- */

static enum dr_code try_command(struct redis_store *s, struct redis_node *n,
                                const struct dr_item *name, const char *const *words,
                                const char **missing, struct dr_err *err)
{
    struct redis_call call;
    DR_AUTO(reply) redisReply *reply = nullptr;
    redis_call_words(s, &call, name, words);
    DR_TRY(redis_append(n, call.argc, call.argv, call.bytes, err));
    DR_TRY(redis_receive(n, false, &reply, err));
    /* A server that does not know the commands for them has no fields that expire. */
    const bool is_optional = dr_starts_with(words[0], "HPEXPIRE");
    if (redis_is_unavailable(reply) && !(is_optional && redis_is_unknown_command(reply))) {
        *missing = words[0];
    }
    return DR_OK;
}

static enum dr_code try_commands(struct redis_store *s, struct redis_node *n,
                                 const struct dr_item *name, const struct redis_big_type *type,
                                 const char **missing, bool *is_fine, struct dr_err *err)
{
    static const char *const common[][REDIS_TRIAL_WORDS_MAX] = {
        {"RENAME", REDIS_THE_KEY, REDIS_THE_KEY},
        {"RENAMENX", REDIS_THE_KEY, REDIS_THE_KEY},
        {"PEXPIRE", REDIS_THE_KEY, "1"},
        {"PEXPIREAT", REDIS_THE_KEY, "1"},
        {"PERSIST", REDIS_THE_KEY},
    };
    for (size_t i = 0; i < sizeof common / sizeof common[0]; i++) {
        DR_TRY(try_command(s, n, name, common[i], missing, err));
    }
    for (size_t i = 0; type->trial[i][0] != nullptr; i++) {
        DR_TRY(try_command(s, n, name, type->trial[i], missing, err));
    }
    return is_allowed(n, (const char *[]){"DISCARD", nullptr}, is_fine, err);
}

/* The server checks the rights for a command when it queues it, so nothing has to run. */
static enum dr_code find_missing(struct redis_store *s, struct redis_node *n,
                                 const struct dr_item *name, const struct redis_big_type *type,
                                 const char **missing, struct dr_err *err)
{
    bool is_fine = false;
    enum dr_code rc = is_allowed(n, (const char *[]){"MULTI", nullptr}, &is_fine, err);
    if (rc != DR_OK || !is_fine) {
        *missing = "MULTI";
        return rc;
    }
    rc = try_commands(s, n, name, type, missing, &is_fine, err);
    if (rc != DR_OK || !is_fine) {
        *missing = "DISCARD";
        redis_node_drop(n);
    }
    return rc;
}

enum dr_code redis_check_piece_rights(struct redis_store *s, const char *node,
                                      const struct dr_item *key, const struct redis_big_type *type,
                                      struct dr_err *err)
{
    struct dr_item name;
    struct redis_node *n = nullptr;
    const char *missing = "MULTI, EXEC or WATCH";
    bool is_fine = false;
    DR_TRY(redis_temporary_name(s, key, "restore", dr_random(), &name, err));
    DR_TRY(redis_route(s, node, redis_slot_of(s, key->key, key->key_len), &n, err));
    if (!n->is_proxy) {
        DR_TRY(has_transactions(s, n, &is_fine, err));
    }
    if (is_fine) {
        missing = nullptr;
        DR_TRY(try_command(s, n, &name, REDIS_WORDS("WATCH", REDIS_THE_KEY), &missing, err));
    }
    if (is_fine) {
        DR_TRY(find_missing(s, n, &name, type, &missing, err));
    }
    return missing == nullptr
               ? DR_OK
               : dr_fail(err, DR_DENIED,
                         "redis %s: a big %s is written in pieces as KEY:drover-restore-..., for "
                         "which the user lacks %s; grant that with ACL SETUSER",
                         n->name, type->name, missing);
}

/* ---- unknown services ---- */

struct traces {
    bool is_known;
    bool is_search_cut; /* a server was not read to its end */
    bool has_registry;  /* the servers hold 3scale's list of services */
};

/* Sets *is_there if the key exists, or if the user may not know. */
static enum dr_code find_key(struct redis_store *s, const char *node, const char *key,
                             bool *is_there, struct dr_err *err)
{
    const struct dr_item item = {.key = key, .key_len = (uint32_t)strlen(key)};
    struct redis_call call;
    redis_call_make(s, &call, "EXISTS", &item, 1);
    enum dr_code rc = redis_exchange(s, node, &call, 1, nullptr, err);
    if (rc == DR_OK && (call.reply->type != REDIS_REPLY_INTEGER || call.reply->integer > 0)) {
        *is_there = true;
    }
    redis_calls_free(&call, 1);
    return rc;
}

static enum dr_code find_statistics(struct redis_node *n, const char *pattern, struct traces *t,
                                    struct dr_err *err)
{
    char cursor[24] = "0";
    const char *words[] = {"SCAN", cursor, "MATCH", pattern, "COUNT", "500"};
    bool has_page = !n->is_proxy;
    for (int i = 0; has_page && !t->is_known && i < SEARCH_PAGES_MAX; i++) {
        DR_AUTO(reply) redisReply *r = nullptr;
        DR_TRY(redis_ask(n, &r, err, 6, words));
        has_page = r->type == REDIS_REPLY_ARRAY && r->elements == 2 &&
                   r->element[0]->type == REDIS_REPLY_STRING;
        if (has_page) {
            dr_copy_text(cursor, sizeof cursor, r->element[0]->str);
            t->is_known = r->element[1]->elements > 0;
        }
        if (has_page && strcmp(cursor, "0") == 0) {
            return DR_OK;
        }
    }
    t->is_search_cut = true;
    return DR_OK;
}

enum dr_code redis_check_service(struct redis_store *s, const char *spec, const json_t *job,
                                 struct dr_err *err)
{
    const char *id = json_string_value(json_array_get(json_object_get(job, "services"), 0));
    uint16_t primary[REDIS_NODES_MAX];
    const uint32_t count = redis_primaries(s, primary);
    struct traces t = {};
    struct redis_spec *p = nullptr;
    if (id == nullptr) {
        return DR_OK;
    }
    const char *key = dr_arena_printf(s->scratch, "service/id:%s/provider_key", id);
    DR_TRY(redis_spec_use(s, spec, &p, err));
    for (uint32_t i = 0; !t.is_known && i < count; i++) {
        struct redis_node *n = s->node[primary[i]];
        DR_TRY(find_key(s, n->name, key, &t.is_known, err));
        DR_TRY(find_key(s, n->name, "services_set", &t.has_registry, err));
        DR_TRY(redis_node_use(s, n, err));
        DR_TRY(find_statistics(n, p->keys.first_pattern, &t, err));
    }
    if (t.is_known || (t.is_search_cut && !t.has_registry)) {
        return DR_OK;
    }
    return dr_fail(err, DR_NOT_FOUND,
                   "service not found: %s is not registered, and no statistics of it were found",
                   id);
}
