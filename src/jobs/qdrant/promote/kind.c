/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "qdrant.promote" and the command `drover qdrant promote`. */
#include "jobs/qdrant/promote/promote_private.h"

#include <string.h>
#include <text/jobs/qdrant/promote/schema.yaml.h>

#include "engine/option_shared.h"
#include "engine/request/paths.h"

static const struct dr_option options[] = {
    {"collection", "NAME", "the collection; not an alias", DR_OPT_TEXT, .key = "collection",
     .is_required = true, .shown = 1, .traits = DR_KEY_TARGET},
    {"default-shard-key", "K", "the key all shards get (default \"default\")", DR_OPT_TEXT,
     .key = "default_shard_key", .shown = 1, .traits = DR_KEY_PLAIN | DR_KEY_NAMES},
    {"url", "URL", "check or verify the running cluster; repeat it for each peer", DR_OPT_TEXT,
     .is_many = true, .is_url = true, .is_question = true},
    {"baseline", "FILE", "with --url: record the count and some ids there, or compare with them",
     DR_OPT_TEXT, .is_question = true},
    {"verify", nullptr, "with --url: fail unless the collection is promoted", DR_OPT_FLAG,
     .is_question = true},
    {"storage", "DIR", "the storage folder of a stopped peer; may be repeated", DR_OPT_TEXT,
     .key = "storage", .is_many = true, .shown = 1, .traits = DR_KEY_FILE},
    {"no-peer-check", nullptr, "go on although something listens at another peer's address",
     .type = DR_OPT_FLAG},
    {"confirm", nullptr, "only confirm from folders and receipts that all peers are promoted",
     DR_OPT_FLAG, .is_question = true},
    {"confirm-rollback", nullptr, "only confirm in the same way that no peer is promoted",
     DR_OPT_FLAG, .is_question = true},
    {"receipt", "FILE", "to confirm: the receipt of a peer on another machine; may be repeated",
     DR_OPT_TEXT, .is_many = true, .is_question = true},
    {"dry-run", nullptr, "check and show the plan; write nothing", .type = DR_OPT_FLAG},
    {"note", "TEXT", "a remark that is stored with the operation", DR_OPT_TEXT, .key = "note"},
    DR_OPTION_ACCEPT,
    DR_OPTIONS_REPORT,
    DR_OPTIONS_IDEMPOTENCY,
    {},
};

/* The keys that no option names. */
static const struct dr_option keys[] = {
    {.key = "peer_check", .traits = DR_KEY_PLAIN},
    {},
};

/* 12 is a number, and "12" with its quotes is a string. */
static json_t *key_of(const char *text)
{
    uint64_t number = 0;
    const size_t bytes = strlen(text);
    if (bytes > 0 && text[strspn(text, "0123456789")] == '\0') {
        return dr_parse_u64(text, &number) && number <= INT64_MAX ? json_integer((json_int_t)number)
                                                                  : json_null();
    }
    if (bytes >= 2 && text[0] == '"' && text[bytes - 1] == '"') {
        return json_stringn(text + 1, bytes - 2);
    }
    return json_string(text);
}

static bool has(const struct dr_draft *d, const char *option)
{
    return json_object_get(d->given, option) != nullptr;
}

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    const char *key =
        has(d, "default-shard-key") ? dr_json_get_string(d->given, "default-shard-key") : "default";
    if (json_object_set_new(d->job, "default_shard_key", key_of(key)) != 0 ||
        (has(d, "no-peer-check") && json_object_set_new(d->job, "peer_check", json_false()) != 0)) {
        return dr_fail_text(err);
    }
    return dr_job_resolve_paths(d->job, err);
}

static enum dr_code check_usage(const struct dr_draft *d, struct dr_err *err)
{
    const bool is_live = has(d, "url");
    const bool confirms = has(d, "confirm") || has(d, "confirm-rollback");
    const struct {
        bool is_broken;
        const char *text;
    } rules[] = {
        {is_live && (has(d, "storage") || confirms),
         "--url is for a running cluster; --storage and --confirm are for stopped peers"},
        {!is_live && (has(d, "verify") || has(d, "baseline")),
         "--verify and --baseline need --url"},
        {!confirms && has(d, "receipt"), "--receipt needs --confirm or --confirm-rollback"},
        {has(d, "confirm") && has(d, "confirm-rollback"),
         "give --confirm or --confirm-rollback, not both"},
        {confirms && !has(d, "storage") && !has(d, "receipt"),
         "to confirm, give --storage or --receipt for every peer"},
        {!is_live && !confirms && !has(d, "storage"),
         "give --url to check the running cluster, which prints what to do next"},
        {(is_live || confirms) && (has(d, "no-peer-check") || has(d, "note") || has(d, "report") ||
                                   has(d, "idempotency-key")),
         "--no-peer-check, --note, --report and --idempotency-key are only for the promotion "
         "itself"},
    };
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        if (rules[i].is_broken) {
            return dr_fail(err, DR_USAGE, "%s", rules[i].text);
        }
    }
    return DR_OK;
}

static enum dr_code answer(const struct dr_draft *d, json_t **out, struct dr_str *text_out,
                           struct dr_err *err)
{
    const struct promote_question q = {
        .name = dr_json_get_string(d->job, "collection"),
        .key = json_object_get(d->job, "default_shard_key"),
        .urls = json_object_get(d->given, "url"),
        .storages = json_object_get(d->job, "storage"),
        .receipts = json_object_get(d->given, "receipt"),
        .baseline = dr_json_get_text(d->given, "baseline"),
        .is_verify = has(d, "verify"),
        .is_rollback = has(d, "confirm-rollback"),
        .is_dry_run = d->is_dry_run,
    };
    DR_TRY(check_usage(d, err));
    DR_TRY(promote_check_name(q.name, err));
    DR_TRY(promote_check_key(q.key, err));
    if (q.urls != nullptr) {
        return promote_ask_cluster(&q, out, text_out, err);
    }
    if (q.is_rollback || has(d, "confirm")) {
        return promote_confirm(&q, out, text_out, err);
    }
    return DR_OK;
}

static const struct dr_form form = {
    .command = "qdrant promote",
    .summary = "change a Qdrant collection to custom sharding, without moving points",
    .help = "Begin with --url, which checks the running cluster and prints the procedure. With all "
            "peers stopped, --storage promotes each peer's files. Start no peer until --confirm "
            "has found all of them promoted: a mixed cluster can destroy the collection. Then "
            "--url verifies the result. From then on, every write must send the shard key. A key "
            "such as 12 is a number; to make it a string, write '\"12\"' "
            "(docs/guides/qdrant-sharding.md).",
    .options = options,
    .finish = finish,
    .answer = answer,
};

const struct dr_kind dr_qdrant_promote_kind = {
    .name = "qdrant.promote",
    .schema = schema_yaml,
    .summary = "Change a Qdrant collection to custom sharding, in the folders of stopped peers",
    .say = {"promote", "promotes", "promoted", "shards"},
    .form = &form,
    .runner = &promote_runner,
    .keys = keys,
    .file_key = "storage",
    .has_own_database = true,
    .parse = promote_parse,
    .locate = promote_locate,
    .plan = promote_plan,
    .guard_rollback = promote_guard_rollback,
    .rollback_warning =
        "a cluster in which only some peers are rolled back can destroy the collection. Roll back "
        "every peer before you start any, and check that with drover qdrant promote "
        "--confirm-rollback",
};
