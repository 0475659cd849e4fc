/* SPDX-License-Identifier: Apache-2.0 */
/* GET /audit: the audit log in pages, newest first. Runs in the connection's thread. */
#include "engine/history/audit.h"

#include "api/api_private.h"
#include "base/json_build.h"
#include "base/mem.h"
#include "engine/queue/watch.h"

constexpr int LINES_DEFAULT = 50;
constexpr int LINES_MAX = 500;

struct reading {
    int64_t op_id; /* 0: all lines */
    int64_t after, before;
    int64_t limit;
    bool has_more;
};

static enum dr_code narrow_to_period(const struct dr_audit_filter *f, struct reading *r,
                                     struct dr_err *err)
{
    int64_t last = 0;
    if (f->filter->from == 0 && f->filter->upto == 0) {
        return DR_OK;
    }
    DR_TRY(dr_queue_audit_range(f->queue, f->filter->from, f->filter->upto, &r->after, &last, err));
    if (last < r->before) {
        r->before = last + 1;
    }
    return DR_OK;
}

/* Looks for one line more than it takes, so the last page is known to be the last. r->before
 * follows the lines that it has passed. */
static enum dr_code read_lines(struct dr_audit_filter *f, struct reading *r, json_t *list,
                               struct dr_err *err)
{
    DR_AUTO(free) struct dr_audit *page = dr_calloc(DR_PAGE, sizeof *page);
    for (uint32_t count = DR_PAGE; count == DR_PAGE && r->before > r->after + 1;) {
        DR_TRY(dr_queue_audits_before(f->queue, r->op_id, r->before, page, DR_PAGE, &count, err));
        for (uint32_t i = 0; i < count; i++) {
            bool is_match = false;
            DR_TRY(dr_history_audit_matches(f, &page[i], &is_match, err));
            r->has_more = is_match && (int64_t)json_array_size(list) == r->limit;
            if (r->has_more) {
                return DR_OK;
            }
            if (is_match) {
                DR_TRY(dr_json_add(list, dr_history_audit_json(&page[i], &f->op), err));
            }
            r->before = page[i].id;
        }
    }
    return DR_OK;
}

enum dr_code dr_api_audit_log(struct dr_call *c, struct dr_err *err)
{
    struct reading r = {.before = INT64_MAX, .limit = LINES_DEFAULT};
    DR_AUTO(json) json_t *list = json_array();
    DR_AUTO(api_filter) struct dr_api_filter asked = {};
    DR_TRY(dr_call_query_i64(c, "operation", 1, INT64_MAX, &r.op_id, err));
    DR_TRY(dr_call_query_i64(c, "before", 1, INT64_MAX, &r.before, err));
    DR_TRY(dr_call_query_i64(c, "limit", 1, LINES_MAX, &r.limit, err));
    DR_TRY(dr_api_filter_read(c, &asked, err));
    DR_AUTO(audit_filter)
    struct dr_audit_filter f = {.queue = c->api->serve->queue,
                                .filter = &asked.filter,
                                .by = dr_json_get_text(asked.texts, "by")};
    c->error_source = DR_AT_DATA;
    DR_TRY(narrow_to_period(&f, &r, err));
    DR_TRY(read_lines(&f, &r, list, err));
    c->reply = json_pack("{s:O, s:o}", "audit", list, "next",
                         r.has_more ? json_integer(r.before) : json_null());
    return c->reply == nullptr ? dr_fail_text(err) : DR_OK;
}
