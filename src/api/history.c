/* SPDX-License-Identifier: Apache-2.0 */
/* GET /history, and the filter that the lists of operations take. Runs in the connection's thread.
 */
#include <string.h>

#include "api/api_private.h"
#include "base/json_build.h"
#include "base/words.h"
#include "engine/operation/show.h"
#include "engine/queue/history.h"

constexpr int TEXT_BYTES_MAX = 1023;

enum dr_code dr_api_filter_read(const struct dr_call *c, struct dr_api_filter *out,
                                struct dr_err *err)
{
    static const char *const names[] = {"since",  "until",  "store",  "table",
                                        "policy", "status", "search", "by"};
    out->texts = json_object();
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        DR_AUTO(free) char *text = dr_strdup(dr_or_empty(dr_call_query(c, names[i])));
        if (strlen(text) > TEXT_BYTES_MAX) {
            return dr_fail(err, DR_INPUT, "query.%s: is longer than %d bytes", names[i],
                           TEXT_BYTES_MAX);
        }
        (void)MHD_http_unescape(text);
        if (text[0] != '\0') {
            (void)json_object_set_new(out->texts, names[i], json_string_nocheck(text));
        }
    }
    return dr_history_read_json_filter(out->texts, "query.", dr_wall_now(), &out->filter, err);
}

void dr_api_filter_fini(struct dr_api_filter *f)
{
    json_decref(f->texts);
}

/* A mistyped name must not look like a period in which nothing was deleted. */
static enum dr_code add_warnings(struct dr_queue *q, const struct dr_op_filter *filter,
                                 json_t *totals, struct dr_err *err)
{
    DR_AUTO(json) json_t *warnings = json_array();
    const bool is_empty = json_array_size(json_object_get(totals, "tables")) == 0;
    enum dr_code rc = is_empty ? dr_history_check_names(q, filter, err) : DR_OK;
    if (rc == DR_NOT_FOUND) {
        dr_json_push(&warnings, dr_show_text_json(err->msg));
        dr_err_clear(err);
        rc = DR_OK;
    }
    DR_TRY(rc);
    return dr_json_set(totals, "warnings", json_incref(warnings), err);
}

enum dr_code dr_api_history(struct dr_call *c, struct dr_err *err)
{
    struct dr_queue *q = c->api->serve->queue;
    DR_AUTO(api_filter) struct dr_api_filter f = {};
    DR_AUTO(json) json_t *totals = nullptr;
    struct dr_history_figures figures;
    DR_AUTO(json) json_t *days = nullptr;
    dr_wall_ms first_expiry = 0;
    int64_t is_by_day = 0;
    DR_TRY(dr_call_query_i64(c, "by_day", 0, 1, &is_by_day, err));
    DR_TRY(dr_api_filter_read(c, &f, err));
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_history_totals(q, &f.filter, 0, &totals, err));
    DR_TRY(add_warnings(q, &f.filter, totals, err));
    if (is_by_day != 0) {
        DR_TRY(dr_history_days(q, &f.filter, &days, err));
        DR_TRY(dr_json_set(totals, "days", json_incref(days), err));
    }
    DR_TRY(dr_history_figures(q, &figures, err));
    DR_TRY(dr_queue_first_expiry(q, &first_expiry, err));
    DR_TRY(dr_json_set(totals, "archives",
                       json_pack("{s:I, s:I, s:o}", "count", (json_int_t)figures.archives, "bytes",
                                 (json_int_t)figures.archive_bytes, "first_expiry",
                                 dr_json_time(first_expiry)),
                       err));
    c->reply = json_incref(totals);
    return DR_OK;
}
