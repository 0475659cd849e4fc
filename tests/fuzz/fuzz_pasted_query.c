/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as a search server's query. It becomes one clause, or is refused with a reason. Reading
 * the clause again, as an object or as text, changes nothing. */
#include "adapters/opensearch/description/pasted.h"
#include "fuzz/harness.h"

static void check_same_again(const json_t *form, const json_t *expected)
{
    struct dr_err err = {};
    DR_AUTO(json) json_t *again = nullptr;
    must_succeed(dr_opensearch_read_query("again", form, "users", nullptr, &again, &err), &err);
    must(json_equal(again, expected));
}

FUZZ_HARNESS(pasted_query, 6000)
{
    struct dr_err err = {};
    DR_AUTO(json) json_t *typed = json_string(in->text); /* NULL unless it is UTF-8 */
    DR_AUTO(json) json_t *query = nullptr;
    if (!is_ok(dr_opensearch_read_query("query", typed, "users", nullptr, &query, &err), &err)) {
        must(query == nullptr);
        return false;
    }
    must(json_object_size(query) == 1);
    DR_AUTO(free) char *text = dr_json_text_in_order(query);
    DR_AUTO(json) json_t *as_text = json_string(text);
    check_same_again(query, query);
    check_same_again(as_text, query);
    return true;
}
