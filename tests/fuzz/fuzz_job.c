/* SPDX-License-Identifier: Apache-2.0 */
/* A job's text from anywhere: parsed and guarded, or refused with a reason; never a crash. A job
 * that was taken must be taken again from its own record, and its tuning from its own JSON. */
#include "base/json.h"
#include "engine/request/request.h"
#include "fuzz/harness.h"

static void check_tuning(const struct dr_tuning *t)
{
    struct dr_err err = {};
    struct dr_tuning again;
    json_t *j = dr_tuning_to_json(t);
    must(j != nullptr);
    dr_tuning_default(&again);
    must(dr_tuning_parse(j, "again", &again, &err) == DR_OK);
    json_decref(j);
    must(again.quiet_count == t->quiet_count && strcmp(again.zone.name, t->zone.name) == 0);
    for (uint32_t i = 0; i < t->quiet_count; i++) {
        const struct dr_quiet *a = &again.quiet[i], *b = &t->quiet[i];
        must(a->days == b->days && a->from_min == b->from_min && a->upto_min == b->upto_min);
    }
    for (dr_wall_ms now = 1700000000123; now < 1700000000123 + 7 * 86400000LL; now += 39600000) {
        dr_wall_ms over = 0;
        if (dr_tuning_is_quiet(t, now, &over)) {
            must(over > now && over <= now + 7 * 86400000LL);
        } else {
            must(over == now);
        }
    }
}

static void check_request(const struct dr_request *r, bool has_keys)
{
    struct dr_err err = {};
    struct dr_request *again = nullptr;
    must(dr_request_target(r)[0] != '\0');
    enum dr_code rc = dr_request_guard(r, nullptr, &err);
    must(rc == DR_OK || rc == DR_REFUSED);
    must((rc == DR_OK) == (err.msg[0] == '\0'));
    check_tuning(&r->tuning);
    if (has_keys) {
        return;
    }
    must_succeed(dr_request_parse(r->json, "again", &again, &err), &err);
    must(strcmp(dr_request_target(again), dr_request_target(r)) == 0);
    must(dr_request_guard(again, nullptr, nullptr) == rc);
    dr_request_destroy(again);
}

FUZZ_HARNESS(job, 4000)
{
    const uint8_t *data = in->data;
    const size_t size = in->bytes;
    struct dr_err err = {};
    json_t *job = nullptr;
    if (dr_json_parse("job", (const char *)data, size, &job, &err) != DR_OK) {
        must(err.msg[0] != '\0');
        return false;
    }
    struct dr_request *r = nullptr;
    enum dr_code rc = dr_request_parse(job, "job", &r, &err);
    const bool has_keys =
        json_object_get(job, "keys") != nullptr; /* the record may leave them out */
    json_decref(job);
    must((rc == DR_OK) == (r != nullptr));
    if (is_ok(rc, &err)) {
        check_request(r, has_keys);
        dr_request_destroy(r);
    }
    return rc == DR_OK;
}
