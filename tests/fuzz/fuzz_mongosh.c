/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as a filter of mongosh. Reading the result again, as an object or as text, changes
 * nothing. It becomes valid BSON and a neutral filter, or is refused with a reason. */
#include "adapters/mongodb/documents/documents.h"
#include "data/filter.h"
#include "data/mongosh.h"
#include "fuzz/harness.h"

#define NOW_MS INT64_C(1700000000123)

static void check_same_again(const json_t *form, const char *expected)
{
    struct dr_err err = {};
    json_t *again = nullptr;
    must_succeed(dr_mongosh_read("again", form, NOW_MS + 1, &again, &err), &err);
    char *text = dr_json_text_in_order(again);
    must_equal(text, expected);
    dr_free(text);
    json_decref(again);
}

static void check_neutral(const struct fuzz_input *in, const json_t *query)
{
    struct dr_err err = {};
    const struct dr_filter *filter = nullptr, *again = nullptr;
    json_t *neutral = nullptr;
    if (is_ok(dr_mongosh_to_neutral(query, &neutral, &err), &err) &&
        is_ok(dr_filter_parse(neutral, in->arena, &filter, &err), &err)) {
        json_t *stored = dr_filter_to_json(filter);
        must_succeed(dr_filter_parse(stored, in->arena, &again, &err), &err);
        must(again->term_count == filter->term_count);
        json_decref(stored);
    }
    json_decref(neutral);
}

FUZZ_HARNESS(mongosh, 6000)
{
    struct dr_err err = {};
    json_t *typed = json_string(in->text); /* NULL unless it is UTF-8 */
    json_t *query = nullptr;
    bson_t *bson = nullptr;
    const bool is_read =
        typed != nullptr && is_ok(dr_mongosh_read("filter", typed, NOW_MS, &query, &err), &err);
    json_decref(typed);
    if (!is_read) {
        return false;
    }
    char *text = dr_json_text_in_order(query);
    must(json_is_object(query) && text != nullptr);
    json_t *as_text = json_string(text);
    check_same_again(query, text);
    check_same_again(as_text, text);
    check_neutral(in, query);
    if (is_ok(mongodb_filter_from_json(query, &bson, &err), &err)) {
        must(bson_validate(bson, BSON_VALIDATE_NONE, nullptr));
        bson_destroy(bson);
    }
    json_decref(as_text);
    json_decref(query);
    dr_free(text);
    return true;
}
