/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kinds "redis.purge" and "redis.expire" and the command `drover redis purge`. */
#include "jobs/redis/purge/kind.h"

#include <string.h>
#include <text/jobs/redis/purge/schema.yaml.h>

#include "base/text.h"
#include "engine/draft.h"
#include "engine/option_shared.h"
#include "engine/request/age.h"
#include "jobs/redis/purge/names.h"
#include "jobs/redis/purge/servers.h"

static const struct dr_option options[] = {
    DR_OPTION_REDIS_URL,
    {"match", "PATTERN", "keys that match, such as 'session:*'; may be repeated", DR_OPT_TEXT,
     .key = "match", .is_many = true, .shown = 1, .traits = DR_KEY_SELECTS | DR_KEY_NAMES,
     .safe_edit = DR_EDIT_FEWER_ITEMS},
    {"except", "PATTERN", "leave keys that match this; may be repeated", DR_OPT_TEXT,
     .key = "except", .is_many = true, .shown = 1, .traits = DR_KEY_SELECTS | DR_KEY_NAMES,
     .safe_edit = DR_EDIT_MORE_ITEMS},
    {"keys-from", "FILE", "the keys in this file, one a line; - for standard input",
     .type = DR_OPT_TEXT},
    {"all-keys", nullptr, "choose from all keys of the database", DR_OPT_FLAG, .key = "all_keys",
     .shown = 1, .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_TURN_OFF},
    {"type", "TYPE", "only string, list, set, zset, hash or stream; may be repeated", DR_OPT_TEXT,
     .key = "types", .is_many = true, .shown = 2, .traits = DR_KEY_SELECTS,
     .safe_edit = DR_EDIT_FEWER_ITEMS},
    {"no-ttl", nullptr, "only keys without an expiry", DR_OPT_FLAG, .key = "no_ttl", .shown = 2,
     .traits = DR_KEY_SELECTS, .safe_edit = DR_EDIT_TURN_ON},
    {"idle", "DURATION", "only keys that nobody has used for this long, such as 30d",
     DR_OPT_DURATION, .key = "idle", .shown = 2, .traits = DR_KEY_SELECTS,
     .safe_edit = DR_EDIT_LONGER},
    DR_OPTIONS_OLDER_THAN,
    {"larger-than", "SIZE", "only keys that take more memory, such as 10MB", DR_OPT_SIZE,
     .key = "larger_than", .shown = 3, .traits = DR_KEY_SELECTS},
    {"expire", "DURATION", "set this expiry instead of deleting", DR_OPT_DURATION, .key = "expire",
     .shown = 3, .traits = DR_KEY_SELECTS, .safe_edit = DR_EDIT_LONGER},
    {"spread", "DURATION", "spread the expiries over this time (default: a tenth of --expire)",
     DR_OPT_DURATION, .key = "spread", .traits = DR_KEY_SELECTS},
    {"allow-all", nullptr, "allow a selection that matches every key", DR_OPT_FLAG,
     .key = "whole_collection"},
    DR_OPTIONS_ERASE,
    {},
};

/* The keys that no option names. */
static const struct dr_option other_keys[] = {
    {.key = "keys", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_FEWER_ITEMS},
    {.key = "listed_keys", .shown = 1},
    {},
};

/* A line that is not UTF-8 is quoted, since a job is JSON. */
static json_t *key_json(const char *line, size_t bytes)
{
    DR_AUTO(str) struct dr_str quoted = {};
    json_t *key = json_stringn(line, bytes);
    if (key == nullptr) {
        dr_redis_name_add_quoted(line, bytes, &quoted);
        key = json_string(quoted.data);
    }
    return key;
}

static enum dr_code add_lines(const char *name, const char *text, json_t *keys, struct dr_err *err)
{
    for (size_t bytes = 0; *text != '\0'; text += bytes + (text[bytes] == '\n')) {
        text += strspn(text, " \t");
        bytes = strcspn(text, "\n");
        if (bytes > 0) {
            DR_TRY(dr_json_add(keys, key_json(text, bytes), err));
        }
        if (json_array_size(keys) > DR_REDIS_LISTED_MAX) {
            return dr_fail(err, DR_INPUT, "%s: more than %d keys; split the list", name,
                           DR_REDIS_LISTED_MAX);
        }
    }
    return json_array_size(keys) > 0
               ? DR_OK
               : dr_fail(err, DR_INPUT, "%s is empty; expected one key a line", name);
}

static enum dr_code load_keys(const char *path, json_t *job, struct dr_err *err)
{
    DR_AUTO(free) char *text = nullptr;
    json_t *keys = json_array();
    DR_TRY(dr_json_set(job, "keys", keys, err));
    DR_TRY(dr_draft_load_list(path, &text, err));
    return add_lines(dr_text_source(path), text, keys, err);
}

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    const char *path = dr_json_get_text(d->given, "keys-from");
    const bool is_expiring = json_object_get(d->job, "expire") != nullptr;
    if (!is_expiring && json_object_get(d->job, "spread") != nullptr) {
        return dr_fail(err, DR_USAGE, "--spread needs --expire");
    }
    if (is_expiring) {
        DR_TRY(dr_json_set(d->job, "kind", json_string(dr_redis_expire_kind.name), err));
    }
    DR_TRY(dr_redis_join_urls(d, err));
    return path != nullptr ? load_keys(path, d->job, err) : DR_OK;
}

static const struct dr_form form = {
    .command = "redis purge",
    .summary = "delete or expire Redis keys by pattern",
    .help = "Needs --url and one of --match, --keys-from and --all-keys. A key must meet all "
            "conditions, which are checked again when it is deleted. --dry-run counts the keys and "
            "their memory (docs/guides/redis.md).",
    .options = options,
    .finish = finish,
};

#define COMMON                                                                                     \
    .has_own_database = true, .needs_spec = true, .details_bytes = sizeof(struct dr_redis_purge),  \
    .parse = dr_redis_purge_parse, .guard = dr_redis_purge_guard, .survey = dr_redis_purge_survey, \
    .resolve = dr_redis_purge_resolve, .plan = dr_redis_purge_plan

const struct dr_kind dr_redis_purge_kind = {
    .name = "redis.purge",
    .schema = schema_yaml,
    .summary = "Delete Redis keys by pattern, type, expiry, idle time or size",
    .say = {"delete", "deletes", "deleted", "keys"},
    .policy = {.engines = "redis"},
    .form = &form,
    .keys = other_keys,
    COMMON,
};

const struct dr_kind dr_redis_expire_kind = {
    .name = "redis.expire",
    .schema = schema_yaml,
    .summary = "Give Redis keys an expiry, spread over time",
    .say = {"expire", "sets an expiry on", "set to expire", "keys"},
    .policy = {.engines = "redis", .keys = "expire"},
    .like = &dr_redis_purge_kind,
    COMMON,
};
