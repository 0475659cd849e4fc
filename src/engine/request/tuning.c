/* SPDX-License-Identifier: Apache-2.0 */
/* Defaults, limits and JSON form of the settings that may change while an operation runs. */
#include "engine/request/tuning.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/json_build.h"
#include "engine/request/tuning_private.h"

constexpr int64_t FENCE_MS_MIN = 10;
constexpr int64_t FENCE_MS_MAX = 60000;
constexpr int RATE_MAX = 1000 * 1000 * 1000;
constexpr int BATCH_ITEMS_MAX = 1000 * 1000;
constexpr size_t BATCH_BYTES_MIN = 1024;
/* half of what one frame of the archive may hold */
constexpr size_t BATCH_BYTES_MAX = 128 * 1024 * 1024;
constexpr int64_t BATCH_MS_MAX = 10 * 60 * 1000;
constexpr int SLEEP_RATIO_MAX = 1000;
constexpr int PER_NODE_MAX = 1024;
constexpr int LANES_MAX = 1024;
constexpr int PRIORITY_MAX = 100;
constexpr size_t SHOWN_BYTES = 64;
constexpr int TINY_BATCH_ITEMS = 50;

void dr_tuning_default(struct dr_tuning *t)
{
    *t = (struct dr_tuning){
        .batch_items_min = 1,
        .batch_items_max = 10000,
        .batch_bytes_max = UINT64_C(8) * 1024 * 1024,
        .batch_target_ms = DR_BATCH_TARGET_MS_USUAL,
        .per_node = 1,
    };
}

void dr_tuning_lift_throttle(struct dr_tuning *t)
{
    t->rate_items_s = t->max_delay_ms = 0;
    t->sleep_ratio = 0;
    t->quiet_count = 0;
    t->throttle_query[0] = '\0';
}

/* An operator who has set another target time, or tiny batches, has chosen the pace. */
bool dr_tuning_yields(const struct dr_tuning *t, bool has_clients)
{
    return t->max_delay_ms > 0
               ? t->max_delay_ms < DR_BATCH_TARGET_MS_USUAL || t->max_delay_ms < t->batch_target_ms
               : has_clients && t->batch_target_ms == DR_BATCH_TARGET_MS_USUAL &&
                     t->batch_items_max >= TINY_BATCH_ITEMS;
}

/* Shortened and sanitised for a message. */
static const char *show_text(const char *text, char *buf, size_t buf_bytes)
{
    dr_copy_text(buf, buf_bytes, text);
    for (char *at = buf; *at != '\0'; at++) {
        if ((unsigned char)*at < ' ' || (unsigned char)*at >= 0x7f || *at == '"') {
            *at = '?';
        }
    }
    return buf;
}

static void read_quiet(struct dr_jr *jr, struct dr_tuning *t)
{
    const json_t *array = nullptr;
    if (!dr_jr_array(jr, "quiet", false, DR_QUIET_MAX, &array)) {
        return;
    }
    t->quiet_count = 0; /* the list as a whole is replaced */
    for (size_t i = 0; i < json_array_size(array); i++) {
        const json_t *window = json_array_get(array, i);
        const char *text = json_string_value(window);
        if (text != nullptr && dr_tuning_read_quiet(text, &t->quiet[t->quiet_count])) {
            t->quiet_count++;
            continue;
        }
        char shown[SHOWN_BYTES];
        jr->rc = dr_fail(jr->err, DR_INPUT,
                         "%s.quiet[%zu]: expected when not to work, such as \"Mon-Fri "
                         "08:00-20:00\", \"Sat,Sun 00:00-24:00\" or \"22:00-06:00\", found \"%s\"",
                         jr->path, i,
                         show_text(text == nullptr ? "no string" : text, shown, sizeof shown));
        return;
    }
}

static void read_timezone(struct dr_jr *jr, struct dr_tuning *t)
{
    const char *text = nullptr;
    if (dr_jr_string(jr, "timezone", false, &text) && !dr_zone_load(text, &t->zone)) {
        char shown[SHOWN_BYTES];
        jr->rc = dr_fail(jr->err, DR_INPUT,
                         "%s.timezone: expected a name from the tzdata package such as "
                         "\"Europe/Berlin\", \"UTC\", \"local\" or an offset such as "
                         "\"+02:00\" (at most 18:00), found \"%s\"",
                         jr->path, show_text(text, shown, sizeof shown));
    }
}

static void read_numbers(struct dr_jr *jr, struct dr_tuning *t)
{
    uint64_t per_node = t->per_node;
    uint64_t lanes = t->lanes;
    int64_t priority = t->priority;
    (void)dr_jr_count(jr, "rate", false, 0, RATE_MAX, &t->rate_items_s);
    (void)dr_jr_count(jr, "batch_items_min", false, 1, BATCH_ITEMS_MAX, &t->batch_items_min);
    (void)dr_jr_count(jr, "batch_items_max", false, 1, BATCH_ITEMS_MAX, &t->batch_items_max);
    (void)dr_jr_size(jr, "batch_bytes_max", false, BATCH_BYTES_MIN, BATCH_BYTES_MAX,
                     &t->batch_bytes_max);
    (void)dr_jr_span(jr, "batch_target_ms", false, 1, 1, BATCH_MS_MAX, &t->batch_target_ms);
    (void)dr_jr_span(jr, "max_delay_ms", false, 1, 0, BATCH_MS_MAX, &t->max_delay_ms);
    (void)dr_jr_span(jr, "fence_ms", false, 1, FENCE_MS_MIN, FENCE_MS_MAX, &t->fence_ms);
    (void)dr_jr_count(jr, "max_items", false, 0, INT64_MAX, &t->max_items);
    (void)dr_jr_real(jr, "sleep_ratio", false, 0, SLEEP_RATIO_MAX, &t->sleep_ratio);
    (void)dr_jr_count(jr, "per_node", false, 1, PER_NODE_MAX, &per_node);
    (void)dr_jr_count(jr, "lanes", false, 0, LANES_MAX, &lanes);
    (void)dr_jr_i64(jr, "priority", false, -PRIORITY_MAX, PRIORITY_MAX, &priority);
    t->per_node = (uint32_t)per_node;
    t->lanes = (uint32_t)lanes;
    t->priority = (int32_t)priority;
}

static void read_keys(struct dr_jr *jr, struct dr_tuning *t)
{
    const char *query = nullptr;
    if (dr_jr_string(jr, "throttle_query", false, &query) &&
        snprintf(t->throttle_query, DR_THROTTLE_QUERY_BYTES, "%s", query) >=
            DR_THROTTLE_QUERY_BYTES) {
        jr->rc = dr_fail(jr->err, DR_INPUT, "%s.throttle_query: too long; use a view", jr->path);
    }
    read_numbers(jr, t);
    (void)dr_jr_bool(jr, "throttle_rollback", false, &t->throttle_rollback);
    read_quiet(jr, t);
    read_timezone(jr, t);
}

enum dr_code dr_tuning_refuse_loose(const struct dr_jr *job, struct dr_err *err)
{
    DR_AUTO(json) json_t *empty = json_object();
    struct dr_jr jr;
    DR_TRY(job->rc);
    dr_jr_init(&jr, empty, "", err);
    read_keys(&jr, &(struct dr_tuning){});
    for (unsigned i = 0; i < jr.known_count; i++) {
        if (json_object_get(job->object, jr.known[i]) != nullptr &&
            !dr_jr_is_known(job, jr.known[i])) {
            return dr_at_member(err, jr.known[i],
                                dr_fail(err, DR_INPUT,
                                        "%s: unknown key \"%s\" (it belongs under \"tuning\")",
                                        job->path, jr.known[i]));
        }
    }
    return json_object_get(job->object, "max_delay") == nullptr
               ? DR_OK
               : dr_fail(err, DR_INPUT, "%s: write \"max_delay_ms\" under \"tuning\"", job->path);
}

enum dr_code dr_tuning_parse(const json_t *j, const char *path, struct dr_tuning *t,
                             struct dr_err *err)
{
    struct dr_tuning changed = *t; /* all or nothing */
    struct dr_jr jr;
    dr_jr_init(&jr, j, path, err);
    read_keys(&jr, &changed);
    DR_TRY(dr_jr_finish(&jr));
    if (changed.batch_items_min > changed.batch_items_max) {
        return dr_fail(err, DR_INPUT,
                       "%s.batch_items_min: expected at most batch_items_max (%" PRIu64
                       "), found %" PRIu64,
                       path, changed.batch_items_max, changed.batch_items_min);
    }
    *t = changed;
    return DR_OK;
}

static json_t *quiet_to_json(const struct dr_tuning *t)
{
    json_t *array = json_array();
    DR_AUTO(str) struct dr_str text = {};
    for (uint32_t i = 0; i < t->quiet_count; i++) {
        dr_str_clear(&text);
        dr_tuning_print_quiet(&t->quiet[i], &text);
        dr_json_push(&array, json_string(dr_str_text(&text)));
    }
    return array;
}

json_t *dr_tuning_to_json(const struct dr_tuning *t)
{
    json_t *o = json_object();
    dr_json_put(&o, "rate", json_integer((json_int_t)t->rate_items_s));
    dr_json_put(&o, "batch_items_min", json_integer((json_int_t)t->batch_items_min));
    dr_json_put(&o, "batch_items_max", json_integer((json_int_t)t->batch_items_max));
    dr_json_put(&o, "batch_bytes_max", json_integer((json_int_t)t->batch_bytes_max));
    dr_json_put(&o, "batch_target_ms", json_integer((json_int_t)t->batch_target_ms));
    dr_json_put(&o, "max_items", json_integer((json_int_t)t->max_items));
    dr_json_put(&o, "per_node", json_integer((json_int_t)t->per_node));
    dr_json_put(&o, "lanes", json_integer((json_int_t)t->lanes));
    dr_json_put(&o, "priority", json_integer(t->priority));
    dr_json_put(&o, "sleep_ratio", json_real(t->sleep_ratio));
    dr_json_put(&o, "quiet", quiet_to_json(t));
    dr_json_put(&o, "timezone", json_string(dr_zone_name(&t->zone)));
    if (t->fence_ms > 0) {
        dr_json_put(&o, "fence_ms", json_integer((json_int_t)t->fence_ms));
    }
    if (t->max_delay_ms > 0) {
        dr_json_put(&o, "max_delay_ms", json_integer((json_int_t)t->max_delay_ms));
    }
    if (t->throttle_query[0] != '\0') {
        dr_json_put(&o, "throttle_query", json_string(t->throttle_query));
    }
    if (t->throttle_rollback) {
        dr_json_put(&o, "throttle_rollback", json_true());
    }
    return o;
}
