/* SPDX-License-Identifier: Apache-2.0 */
/* Adds up what the operations of a filter have changed, by the day they started. Any thread. */
#include <stdlib.h>
#include <string.h>

#include "base/json_build.h"
#include "engine/history/history_private.h"

constexpr size_t TIME_BYTES = 40;
constexpr int DATE_LENGTH = 10;

static void add_tally(void *by_date, const struct dr_table_tally *tally)
{
    char date[TIME_BYTES];
    (void)dr_wall_text(tally->last_at, date, sizeof date);
    date[DATE_LENGTH] = '\0';
    if (json_object_get(by_date, date) == nullptr) {
        (void)json_object_set_new(by_date, date, dr_history_new_actions());
    }
    dr_history_add_to_action(json_object_get(by_date, date), tally->key.action, tally->items,
                             tally->put_back);
}

/* The negative counts of an outdated summary may have cancelled all of a day. */
static bool has_items(const json_t *actions)
{
    DR_JSON_MEMBERS (action, sum, actions) {
        if (dr_json_get_integer(sum, "items") != 0) {
            return true;
        }
    }
    return false;
}

static int compare_dates(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

enum dr_code dr_history_days(struct dr_queue *q, const struct dr_op_filter *f, json_t **out,
                             struct dr_err *err)
{
    size_t count = 0;
    DR_AUTO(json) json_t *by_date = json_object();
    const struct dr_tally_walk w = {
        .filter = f, .visit = add_tally, .arg = by_date, .is_by_day = true};
    *out = json_array();
    DR_TRY(dr_history_each_tally(q, &w, err));

    DR_AUTO(free) const char **dates = dr_calloc(json_object_size(by_date) + 1, sizeof(char *));
    DR_JSON_MEMBERS (date, actions, by_date) {
        if (has_items(actions)) {
            dates[count++] = date;
        }
    }
    qsort((void *)dates, count, sizeof(char *), compare_dates);
    for (size_t i = 0; i < count; i++) {
        json_t *actions = json_object_get(by_date, dates[i]);
        DR_TRY(
            dr_json_add(*out, json_pack("{s:s, s:O}", "day", dates[i], "actions", actions), err));
    }
    return DR_OK;
}
