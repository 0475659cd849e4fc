/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "mongodb.drop" and the command `drover mongodb drop`. */
#include "jobs/mongodb/drop/kind.h"

#include <text/jobs/mongodb/drop/schema.yaml.h>

#include "base/mem.h"
#include "base/words.h"
#include "engine/option_shared.h"
#include "jobs/mongodb/drop/config.h"

constexpr int SECONDS_PER_DAY = 86400;

/* With a configuration file nothing is erased unless that file, or --live, says so. */
static const struct dr_option options[] = {
    {"live", nullptr, "delete although the --config file says dry_run (its default)",
     .type = DR_OPT_FLAG},
    {"url", "URL", "the cluster's router: mongodb://host:27017", DR_OPT_TEXT, .key = "store",
     .is_required = true, .is_url = true},
    {"database", "NAME", "the tenant's database", DR_OPT_TEXT, .key = "database",
     .is_required = true, .shown = 1, .traits = DR_KEY_TARGET},
    {"collection", "NAME", "only this collection; repeat it, or - for standard input", DR_OPT_NAME,
     .key = "collections", .is_many = true, .shown = 2, .traits = DR_KEY_PLAIN | DR_KEY_NAMES,
     .safe_edit = DR_EDIT_FEWER_ITEMS},
    {"filter", "QUERY", "only documents that match, as in mongosh; needs one --collection",
     DR_OPT_QUERY, .key = "filter", .shown = 3, .traits = DR_KEY_PLAIN,
     .safe_edit = DR_EDIT_MORE_MEMBERS},
    {"config-url", "URL", "where the cluster's metadata is read (default: --url)", DR_OPT_TEXT,
     .is_url = true},
    {"config-database", "NAME", "the metadata's database (default config)", .type = DR_OPT_TEXT},
    {"status-url", "URL", "where status documents are kept (default: --url)", DR_OPT_TEXT,
     .key = "status_store", .is_url = true, .traits = DR_KEY_URL},
    {"status-database", "NAME", "database of the status documents (default: none are kept)",
     DR_OPT_TEXT, .key = "status_database", .traits = DR_KEY_PLAIN},
    {"rebalance-check", "DURATION", "how often to check if a migration has ended (default 2s)",
     .type = DR_OPT_DURATION},
    {"write-concern", "JSON", "default {\"w\": \"majority\", \"j\": true}", .type = DR_OPT_JSON},
    {"stop-balancer", nullptr, "turn off balancing of the collections while the job runs",
     DR_OPT_FLAG, .key = "stop_balancer", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_ANY},
    {"drop-when-empty", nullptr, "drop the empty collections, and the database, as well",
     DR_OPT_FLAG, .key = "drop_when_empty", .traits = DR_KEY_PLAIN | DR_KEY_READ,
     .safe_edit = DR_EDIT_TURN_OFF, .at = offsetof(struct dr_mongodb_drop, drop_when_empty)},
    {"time-series", nullptr, "empty time series as well (MongoDB 7.0 or later)", DR_OPT_FLAG,
     .key = "time_series", .traits = DR_KEY_PLAIN | DR_KEY_READ,
     .at = offsetof(struct dr_mongodb_drop, takes_time_series)},
    {"again", nullptr, "include shards whose status documents say completed", DR_OPT_FLAG,
     .key = "again", .traits = DR_KEY_PLAIN | DR_KEY_READ,
     .at = offsetof(struct dr_mongodb_drop, again)},
    {"temp-index", nullptr, "make an index for the filter and remove it afterwards", DR_OPT_FLAG,
     .key = "temp_index", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_ANY},
    {"no-chunk-sizes", nullptr, "do not measure chunks: faster planning, no sizes",
     .type = DR_OPT_FLAG},
    {"allow-all", nullptr, "allow a filter that matches every document", DR_OPT_FLAG,
     .key = "whole_collection"},
    DR_OPTIONS_ERASE,
    {},
};

/* The keys that no option names. */
static const struct dr_option keys[] = {
    {.key = "chunk_sizes", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_ANY},
    {},
};

static bool is_given(const struct dr_draft *d, const char *option)
{
    return json_object_get(d->given, option) != nullptr;
}

/* The cluster and the selection come from the file alone. Other options override the file. */
static enum dr_code read_file(struct dr_draft *d, const char *path, struct dr_mongodb_order *o,
                              struct dr_err *err)
{
    static const char file_only[] = "url database collection filter config-url status-url "
                                    "config-database status-database rebalance-check write-concern";
    for (const struct dr_option *option = options; option->name != nullptr; option++) {
        if (dr_is_listed(option->name, file_only) && is_given(d, option->name)) {
            return dr_fail(err, DR_USAGE, "--%s: with --config this is a key of the file",
                           option->name);
        }
    }
    if (is_given(d, "live") && d->is_dry_run) {
        return dr_fail(err, DR_USAGE, "--live and --dry-run contradict each other");
    }
    DR_AUTO(json) json_t *overrides = json_copy(d->job);
    DR_TRY(dr_mongodb_order_read(d->config, path, o, err));
    if (json_object_update_recursive(d->job, overrides) != 0) {
        return dr_fail_text(err);
    }
    d->is_dry_run = d->is_dry_run || (o->is_dry_run && !is_given(d, "live"));
    d->log_file = o->log_file;
    d->log_level = o->log_level;
    d->is_log_level_given = o->is_log_level_given;
    return DR_OK;
}

static void copy_option(const struct dr_draft *d, const char *option, char **out)
{
    const char *text = dr_json_get_text(d->given, option);
    *out = text == nullptr ? nullptr : dr_strdup(text);
}

static enum dr_code read_options(const struct dr_draft *d, struct dr_mongodb_order *o,
                                 struct dr_err *err)
{
    if (is_given(d, "live")) {
        return dr_fail(
            err, DR_USAGE,
            "--live overrides dry_run of a --config file; without one leave out --dry-run");
    }
    o->write_concern = json_object_get(d->given, "write-concern");
    o->config_db = dr_json_get_text(d->given, "config-database");
    o->rebalance_s = dr_json_get_count(d->given, "rebalance-check");
    if (is_given(d, "rebalance-check") &&
        (o->rebalance_s < 1 || o->rebalance_s > SECONDS_PER_DAY)) {
        return dr_fail(err, DR_USAGE, "--rebalance-check: from 1 second to 1 day");
    }
    copy_option(d, "url", &o->uri);
    copy_option(d, "config-url", &o->config_uri);
    copy_option(d, "status-url", &o->status_uri);
    return DR_OK;
}

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    DR_AUTO(mongodb_order) struct dr_mongodb_order o = {.job = d->job};
    const char *path = dr_json_get_text(d->given, "config");
    DR_TRY(path != nullptr ? read_file(d, path, &o, err) : read_options(d, &o, err));
    DR_TRY(dr_mongodb_order_finish(&o, path != nullptr ? path : "options", err));
    if (is_given(d, "no-chunk-sizes")) {
        DR_TRY(dr_json_set(d->job, "chunk_sizes", json_false(), err));
    }
    return DR_OK;
}

static const struct dr_form form = {
    .command = "mongodb drop",
    .summary = "empty a tenant's MongoDB database, chunk by chunk",
    .help =
        "Builds a mongodb.drop job and runs it. Either --config FILE, a JSON object with "
        "mongo_uri, tenant_db_name, config_db_name, alcatraz_db_name (the database for status "
        "documents), log_file, log_level, "
        "dry_run, deletes_per_batch, concurrent_deletion_enabled, writeConcern and more "
        "(docs/guides/mongodb.md); it is a dry run unless the file says \"dry_run\": false or "
        "--live is given. Or --url and --database; that deletes unless --dry-run is given. What "
        "was interrupted goes on with drover run OP.",
    .options = options,
    .title = "rolling drop",
    .reads_config = true,
    .finish = finish,
};

const struct dr_kind dr_mongodb_drop_kind = {
    .name = "mongodb.drop",
    .schema = schema_yaml,
    .summary = "Delete a tenant's data from a MongoDB cluster, chunk by chunk",
    .say = {"delete", "deletes", "deleted", "documents"},
    .policy = {.engines = "mongodb",
               .keys = "",
               .table_key = "collections",
               .has_database_in_url = true},
    .form = &form,
    .keys = keys,
    .needs_spec = true,
    .keeps_order = true,
    .details_bytes = sizeof(struct dr_mongodb_drop),
    .parse = dr_mongodb_drop_parse,
    .guard = dr_mongodb_drop_guard,
    .resolve = dr_mongodb_drop_resolve,
    .plan = dr_mongodb_drop_plan,
};
