/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as JSON, for the readers that build no tree. They agree with jansson on what is valid,
 * and on the members of what is. */
#include "base/json.h"
#include "base/json_check.h"
#include "base/json_scan.h"
#include "base/unicode.h"
#include "fuzz/harness.h"

constexpr int FLAGS =
    JSON_DECODE_ANY | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL | JSON_REJECT_DUPLICATES;

static void check_members(struct dr_json_span rest, json_t *whole)
{
    struct dr_json_span value;
    void *member = json_object_iter(whole);
    size_t count = 0;
    for (; dr_json_scan_next(&rest, nullptr, &value); count++) {
        json_t *scanned = json_loadb(value.at, value.len, FLAGS, nullptr);
        must(json_equal(scanned, member != nullptr ? json_object_iter_value(member)
                                                   : json_array_get(whole, count)));
        member = json_object_iter_next(whole, member);
        json_decref(scanned);
    }
    must(count == json_array_size(whole) + json_object_size(whole));
}

FUZZ_HARNESS(json_text, 6000)
{
    const char *text = (const char *)in->data;
    const struct dr_json_span span = dr_json_scan_value(text, in->bytes);
    json_error_t error;
    must(span.at == nullptr || (span.at >= text && span.at + span.len <= text + in->bytes));
    (void)dr_json_scan_member(span, "absent");
    if (dr_unicode_valid_bytes(text, in->bytes) < in->bytes || strlen(in->text) < in->bytes) {
        return false;
    }
    const bool is_value = dr_json_is_value(text, in->bytes);
    json_t *json = json_loadb(text, in->bytes, FLAGS, &error);
    if (json == nullptr) { /* jansson also refuses some valid texts */
        must(!is_value || json_error_code(&error) == json_error_numeric_overflow ||
             json_error_code(&error) == json_error_duplicate_key ||
             strstr(in->text, "\\u") != nullptr);
        return false;
    }
    must(is_value || in->bytes > 2 * DR_JSON_CHECK_DEPTH_MAX);
    must(span.at != nullptr && dr_json_is_number(span.at, span.len) == json_is_number(json));
    if (json_is_array(json) || json_is_object(json)) {
        check_members(span, json);
    }
    json_decref(json);
    return true;
}
