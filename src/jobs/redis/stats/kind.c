/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "redis.purge-stats" and the command `drover redis purge-stats`. */
#include "jobs/redis/stats/kind.h"

#include <text/jobs/redis/stats/schema.yaml.h>

#include "base/date.h"
#include "engine/option_shared.h"
#include "jobs/redis/purge/servers.h"

static const struct dr_option options[] = {
    DR_OPTION_REDIS_URL,
    {"service", "ID", "whose statistics; repeat it, or - for standard input", DR_OPT_NAME,
     .key = "services", .is_many = true, .shown = 1, .traits = DR_KEY_SELECTS | DR_KEY_NAMES,
     .safe_edit = DR_EDIT_FEWER_ITEMS},
    {"application", "A", "only of this application; repeat it, or - for standard input",
     DR_OPT_NAME, .key = "applications", .is_many = true, .shown = 2,
     .traits = DR_KEY_SELECTS | DR_KEY_NAMES},
    {"metric", "M", "only this metric; repeat it, or - for standard input", DR_OPT_NAME,
     .key = "metrics", .is_many = true, .shown = 2, .traits = DR_KEY_SELECTS | DR_KEY_NAMES},
    {"user", "U", "only of this end user; repeat it, or - for standard input", DR_OPT_NAME,
     .key = "users", .is_many = true, .shown = 2, .traits = DR_KEY_SELECTS | DR_KEY_NAMES},
    {"from", "T", "start of the period (UTC): 2019-12-16, 2019-12-16T10:00+01:00 or Unix seconds",
     DR_OPT_TEXT, .key = "from", .shown = 2, .traits = DR_KEY_SELECTS},
    {"to", "T", "its end, inclusive; a date means the whole day", DR_OPT_TEXT, .key = "to",
     .shown = 2, .traits = DR_KEY_SELECTS},
    {"overlapping", nullptr, "also lifetime totals and buckets that reach outside the period",
     DR_OPT_FLAG, .key = "overlapping", .traits = DR_KEY_SELECTS},
    {"service-totals", nullptr, "with --application or --user: also the service's own totals",
     DR_OPT_FLAG, .key = "service_totals", .traits = DR_KEY_SELECTS},
    {"marked", nullptr, "the services of the marked set, found by a scan", DR_OPT_FLAG,
     .key = "marked", .shown = 1, .traits = DR_KEY_PLAIN | DR_KEY_READ,
     .at = offsetof(struct dr_redis_stats, marked)},
    {"zero-values", nullptr, "only keys whose value is 0; without --service, of all services",
     DR_OPT_FLAG, .key = "zero_values", .shown = 2, .traits = DR_KEY_SELECTS | DR_KEY_READ,
     .at = offsetof(struct dr_redis_stats, zero_values)},
    {"log-deleted", "FILE", "append \"key value\" for every key that is deleted", DR_OPT_TEXT,
     .key = "log_deleted", .traits = DR_KEY_LOG},
    {"strategy", "auto|keys|scan", "how keys are found (default auto)", DR_OPT_TEXT,
     .key = "strategy", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_ANY},
    {"partition-keys", "N", "keys in a step (default 10000)", DR_OPT_U64, .key = "partition_keys",
     .traits = DR_KEY_PLAIN | DR_KEY_READ, .safe_edit = DR_EDIT_ANY,
     .at = offsetof(struct dr_redis_stats, partition_keys), .min = 1, .max = 1000000},
    {"overwrite", nullptr, "let a rollback overwrite keys written meanwhile", DR_OPT_FLAG,
     .key = "overwrite", .traits = DR_KEY_SELECTS | DR_KEY_READ,
     .at = offsetof(struct dr_redis_stats, overwrite)},
    DR_OPTIONS_ERASE,
    {},
};

/* The keys that no option names. */
static const struct dr_option keys[] = {
    {.key = "layout", .traits = DR_KEY_SELECTS},
    {.key = "deletejobdef", .traits = DR_KEY_PLAIN},
    {.key = "must_exist", .traits = DR_KEY_PLAIN},
    {},
};

/* Unix seconds become a number; dates, 20190101 too, are left to the job's parser. */
static void convert_time(json_t *job, const char *key)
{
    struct dr_date date;
    const char *text = dr_json_get_text(job, key);
    if (text != nullptr && text[0] != '@' && dr_parse_date(text, &date) && date.is_unix) {
        (void)json_object_set_new(job, key, json_integer(date.seconds));
    }
}

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    convert_time(d->job, "from");
    convert_time(d->job, "to");
    return dr_redis_join_urls(d, err);
}

static const char *const body_keys[] = {"applications",   "metrics",      "users",
                                        "from",           "to",           "overlapping",
                                        "service_totals", "deletejobdef", nullptr};
static const char *const sender_keys[] = {"kind", "services", "applications", "metrics", "users",
                                          "from", "to",       "deletejobdef", nullptr};

static const struct dr_form_route route = {
    .method = "DELETE",
    .path = "/services/{id}/stats",
    .name = "deleteServiceStats",
    .other_path = "/internal/services/{id}/stats", /* where 3scale's clients send it */
    .other_name = "deleteServiceStatsAs3scale",
    .other_flag = "service_totals",
    .config_key = "redis_stats",
    .id_key = "services",
    .body_keys = body_keys,
    .sender_keys = sender_keys,
    /* The sender cannot know how many keys there are, so the planner takes the cheaper way. */
    .allows_scan = true,
};

static const struct dr_form form = {
    .command = "redis purge-stats",
    .summary = "delete the statistics of services from Redis",
    .help = "Builds a redis.purge-stats job from its options and runs it. Needs --url and one of "
            "--service, --marked and --zero-values. With applications, metrics and a period the "
            "keys are "
            "generated, otherwise found by a scan.",
    .options = options,
    .finish = finish,
    .route = &route,
};

const struct dr_kind dr_redis_stats_kind = {
    .name = "redis.purge-stats",
    .schema = schema_yaml,
    .summary = "Delete the statistics of services from Redis",
    .say = {"delete", "deletes", "deleted", "keys"},
    .policy = {.engines = "redis", .keys = "services marked zero_values"},
    .form = &form,
    .keys = keys,
    .file_key = "log_deleted",
    .has_own_database = true,
    .needs_spec = true,
    .details_bytes = sizeof(struct dr_redis_stats),
    .parse = dr_redis_stats_parse,
    .guard = dr_redis_stats_guard,
    .resolve = dr_redis_stats_resolve,
    .plan = dr_redis_stats_plan,
};
