/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the command `drover redis purge-stats` and its HTTP route. Runs in the main thread. */
#include <string.h>

#include "base/date.h"
#include "base/str.h"
#include "engine/option_shared.h"

static const struct dr_option options[] = {
    {"url", "URL", "redis[s]://host:port[/db][?options]; may be repeated for several servers",
     DR_OPT_TEXT, .key = "store", .is_many = true, .is_required = true, .is_url = true},
    {"service", "ID", "whose statistics; repeat it, or - for standard input", DR_OPT_NAME,
     .key = "services", .is_many = true},
    {"application", "A", "only of this application; repeat it, or - for standard input",
     DR_OPT_NAME, .key = "applications", .is_many = true},
    {"metric", "M", "only this metric; repeat it, or - for standard input", DR_OPT_NAME,
     .key = "metrics", .is_many = true},
    {"user", "U", "only of this end user; repeat it, or - for standard input", DR_OPT_NAME,
     .key = "users", .is_many = true},
    {"from", "T", "start of the period (UTC): 2019-12-16, 2019-12-16T10:00+01:00 or Unix seconds",
     DR_OPT_TEXT, .key = "from"},
    {"to", "T", "its end, inclusive; a date means the whole day", DR_OPT_TEXT, .key = "to"},
    {"overlapping", NULL, "also lifetime totals and buckets that reach outside the period",
     DR_OPT_FLAG, .key = "overlapping"},
    {"marked", NULL, "the services of the marked set, found by a scan", DR_OPT_FLAG,
     .key = "marked"},
    {"zero-values", NULL, "only keys whose value is 0; without --service, of all services",
     DR_OPT_FLAG, .key = "zero_values"},
    {"log-deleted", "FILE", "append \"key value\" for every key that is deleted", DR_OPT_TEXT,
     .key = "log_deleted"},
    {"strategy", "auto|keys|scan", "how keys are found (default auto)", DR_OPT_TEXT,
     .key = "strategy"},
    {"partition-keys", "N", "keys in a step (default 10000)", DR_OPT_U64, .key = "partition_keys"},
    {"overwrite", NULL, "let a rollback overwrite keys written meanwhile", DR_OPT_FLAG,
     .key = "overwrite"},
    DR_OPTIONS_ERASE,
    {0},
};

/* One store of several servers: redis://[user:password@]host:port,host:port[/db]. */
static enum dr_code join_urls(const json_t *urls, struct dr_str *out, struct dr_err *err)
{
    const char *first = json_string_value(json_array_get(urls, 0));
    const char *hosts = first == NULL ? NULL : strstr(first, "://");
    const char *text;
    if (hosts == NULL) {
        return dr_fail(err, DR_USAGE, "--url: a URL like redis://host:6379 is needed");
    }
    const char *at = strchr(hosts + 3, '@');
    size_t head = (size_t)((at != NULL ? at + 1 : hosts + 3) - first);
    size_t body = strcspn(first + head, "/?");
    dr_str_addn(out, first, head + body);
    for (uint32_t n = 1; (text = json_string_value(json_array_get(urls, n))) != NULL; n++) {
        size_t own = strlen(text) > head ? strcspn(text + head, "/?") : 0;
        if (own == 0 || strncmp(text, first, head) != 0 ||
            strcmp(text + head + own, first + head + body) != 0) {
            return dr_fail(
                err, DR_USAGE,
                "--url: several servers must agree in user, password, database and options");
        }
        dr_str_addc(out, ',');
        dr_str_addn(out, text + head, own);
    }
    dr_str_add(out, first + head + body);
    return out->is_short ? dr_fail_nomem(err) : DR_OK;
}

/* Unix seconds become a number; dates, 20190101 too, are left to the job's parser. */
static int convert_time(json_t *job, const char *key)
{
    struct dr_date date;
    const char *text = json_string_value(json_object_get(job, key));
    bool is_number = text != NULL && text[0] != '@' && dr_parse_date(text, &date) && date.is_unix;
    return is_number ? json_object_set_new(job, key, json_integer(date.seconds)) : 0;
}

static enum dr_code finish(struct dr_draft *d, struct dr_err *err)
{
    struct dr_str url;
    dr_str_init(&url);
    enum dr_code rc = join_urls(json_object_get(d->given, "url"), &url, err);
    if (rc == DR_OK && (json_object_set_new(d->job, "store", json_string(dr_str_text(&url))) != 0 ||
                        convert_time(d->job, "from") != 0 || convert_time(d->job, "to") != 0)) {
        rc = dr_fail_nomem(err);
    }
    dr_str_fini(&url);
    return rc;
}

static const char *const body_keys[] = {"applications", "metrics",     "users",        "from",
                                        "to",           "overlapping", "deletejobdef", NULL};
static const char *const sender_keys[] = {"kind", "services", "applications", "metrics", "users",
                                          "from", "to",       "deletejobdef", NULL};

static const struct dr_form_route route = {
    .method = "DELETE",
    .path = "/services/{id}/stats",
    .name = "deleteServiceStats",
    .other_path = "/internal/services/{id}/stats", /* where 3scale's clients send it */
    .other_name = "deleteServiceStatsAs3scale",
    .config_key = "redis_stats",
    .id_key = "services",
    .body_keys = body_keys,
    .sender_keys = sender_keys,
    /* The sender cannot know how many keys there are, so the planner takes the cheaper way. */
    .allows_scan = true,
};

const struct dr_form dr_redis_stats_form = {
    .command = "redis purge-stats",
    .summary = "delete the statistics of services from Redis (short form of run)",
    .help = "Builds a redis.purge-stats job from its options and runs it. Needs --url and one of "
            "--service, --marked and --zero-values. With applications, metrics and a period the "
            "keys are "
            "generated, otherwise found by a scan.",
    .options = options,
    .finish = finish,
    .route = &route,
};
