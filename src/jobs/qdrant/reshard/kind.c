/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "qdrant.reshard" and the command `drover qdrant reshard`. */
#include "jobs/qdrant/reshard/reshard_private.h"

#include <text/jobs/qdrant/reshard/schema.yaml.h>

#include "engine/option_shared.h"

constexpr int64_t GRACE_S_MAX = 365 * 24 * 3600;

static const struct dr_option options[] = {
    {"url", "URL", "a peer of Qdrant, as http://localhost:6333", DR_OPT_TEXT, .key = "store",
     .is_required = true, .is_url = true},
    {"collection", "NAME", "the collection, or an alias of it", DR_OPT_TEXT, .key = "collection",
     .is_required = true, .shown = 1, .traits = DR_KEY_TARGET | DR_KEY_READ,
     .at = offsetof(struct reshard_job, collection)},
    {"default-shard-key", "KEY", "the key of all points that get no other (default: default)",
     DR_OPT_TEXT, .key = "default_shard_key", .shown = 2,
     .traits = DR_KEY_PLAIN | DR_KEY_NAMES | DR_KEY_READ,
     .at = offsetof(struct reshard_job, default_key)},
    {"shard-key-field", "FIELD", "give each value of this payload field a shard key", DR_OPT_TEXT,
     .key = "shard_key_field", .shown = 2, .traits = DR_KEY_PLAIN | DR_KEY_NAMES | DR_KEY_READ,
     .at = offsetof(struct reshard_job, field)},
    {"dedicated", "TENANT", "give only this value a key; may be repeated, and - reads a list",
     DR_OPT_NAME, .key = "dedicated", .is_many = true, .shown = 2,
     .traits = DR_KEY_PLAIN | DR_KEY_NAMES},
    {"shards", "N", "shards for each key; given alone, it keeps the sharding method", DR_OPT_U64,
     .key = "shard_number", .shown = 2, .traits = DR_KEY_PLAIN},
    {"into", "NAME", "the new collection (default: the name with _2)", DR_OPT_TEXT, .key = "into",
     .shown = 1, .traits = DR_KEY_PLAIN | DR_KEY_NAMES | DR_KEY_READ,
     .at = offsetof(struct reshard_job, into)},
    {"alias", "NAME", "first create this alias, for the application to use", DR_OPT_TEXT,
     .key = "alias", .shown = 1, .traits = DR_KEY_PLAIN | DR_KEY_NAMES | DR_KEY_READ,
     .at = offsetof(struct reshard_job, alias)},
    {"writes-stopped", nullptr,
     "nothing writes to the collection, so do not pause before the switch", DR_OPT_FLAG,
     .key = "writes_stopped", .traits = DR_KEY_PLAIN | DR_KEY_READ,
     .at = offsetof(struct reshard_job, has_stopped_writes)},
    {"grace-period", "AGE", "keep the old collection this long (default 1d)", DR_OPT_DURATION,
     .key = "hold_s", .traits = DR_KEY_PLAIN | DR_KEY_READ,
     .at = offsetof(struct reshard_job, grace_s), .max = GRACE_S_MAX},
    {"dry-run", nullptr, "only show the plan", .type = DR_OPT_FLAG},
    {"note", "TEXT", "a remark that is stored with the operation", DR_OPT_TEXT, .key = "note"},
    DR_OPTION_ACCEPT,
    DR_OPTIONS_REPORT,
    DR_OPTIONS_IDEMPOTENCY,
    DR_OPTIONS_SPEED,
    {},
};

static const struct dr_form form = {
    .command = "qdrant reshard",
    .summary = "copy a live Qdrant collection into new shards, and switch its aliases",
    .help = "Creates a collection with the same settings and other shards, and copies the points "
            "while the application works. It then pauses: stop the writers, and continue with "
            "drover run OP. When a comparison finds no difference, the aliases move to the new "
            "collection. The old one is dropped after --grace-period. Until then, drover rollback "
            "switches back with what was written since (docs/guides/qdrant-sharding.md).",
    .options = options,
};

const struct dr_kind dr_qdrant_reshard_kind = {
    .name = "qdrant.reshard",
    .schema = schema_yaml,
    .summary = "Copy a collection of Qdrant into new shards, and switch its aliases",
    .say = {"copy", "copies", "copied", "points"},
    .form = &form,
    .runner = &reshard_runner,
    .has_own_database = true,
    .details_bytes = sizeof(struct reshard_job),
    .parse = reshard_parse,
    .survey = reshard_survey,
    .resolve = reshard_resolve,
    .plan = reshard_plan,
    .find_live = reshard_find_live,
};
