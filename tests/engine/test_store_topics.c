/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* What a new store gets from the topics `holds` and `purge` of its description. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "cli/help/examples.h"
#include "engine/legal/legal_private.h"
#include "engine/schema/schema.h"
#include "engine/store_purge.h"
#include "jobs/purge/kind.h"
#include "store/sharded.h"

static const struct dr_store_purge purge = {
    .kind.summary = "Delete notes",
    .form = {.summary = "delete notes", .help = "Deletes notes."},
    .examples = "Delete notes:\ndrover plain purge --url plain://a\n"};
static const struct dr_store_holds unstable = {.keys = "table"};
static const struct dr_store_holds stable = {.keys = "table", .has_stable_identity = true};
static const struct dr_store_description stores[] = {
    {"plain", "Plain", .url.schemes = "plain", .nouns.items = "notes", .holds = &unstable,
     .purge = &purge},
    {"bare", "Bare", .url.schemes = "bare", .nouns.items = "notes"},
    {"stable", "Stable", .url.schemes = "stable", .nouns.items = "notes", .holds = &stable},
    {"fork", "Fork", .url.schemes = "fork", .nouns.items = "notes", .holds = &stable},
};

static enum legal_match match(const char *hold_url, const char *hold_identity, const char *url,
                              const char *identity)
{
    const struct dr_legal_row hold = {.store_url = hold_url, .identity = hold_identity};
    return legal_match_store(&hold, url, identity);
}

static void an_unknown_store_is_never_free_of_holds(void **state)
{
    assert_int_equal(match("new://a", "x", "new://b", "y"), LEGAL_PERHAPS);
    assert_int_equal(match("newer://a", "x", "new://b", "y"), LEGAL_PERHAPS);
    assert_int_equal(match("postgres://a/d", "x", "new://b", "y"), LEGAL_PERHAPS);
    assert_int_equal(match("new://a", "x", "new://b", "x"), LEGAL_SAME);
    /* This URL names a runner, whose steps meet the holds of their own stores. */
    assert_int_equal(match("postgres://a/d", "x", "fleet:", ""), LEGAL_OTHER);
}

static void identities_excuse_only_where_they_are_proof(void **state)
{
    assert_int_equal(match("plain://a", "x", "plain://b", "y"), LEGAL_PERHAPS);
    assert_int_equal(match("bare://a", "x", "bare://b", "y"), LEGAL_PERHAPS);
    assert_int_equal(match("stable://a", "x", "stable://b", "y"), LEGAL_OTHER);
    assert_int_equal(match("stable://a", "x", "stable://b", ""), LEGAL_PERHAPS);
    assert_int_equal(match("stable://a", "", "stable://b", "y"), LEGAL_PERHAPS);
    assert_int_equal(match("stable://a", "x", "stable://a", "y"), LEGAL_SAME);
    assert_int_equal(match("stable://a", "x", "fork://b", "x"), LEGAL_SAME);
    assert_int_equal(match("stable://a", "x", "plain://a", "x"), LEGAL_OTHER);
}

static void each_store_has_its_own_proof(void **state)
{
    assert_int_equal(match("postgres://a/d", "x", "postgres://b/d", "y"), LEGAL_OTHER);
    assert_int_equal(match("mysql://a/d", "m:1:d", "mariadb://b/d", "m:2:d"), LEGAL_PERHAPS);
    assert_int_equal(match("mysql://a/d", "m:1:d", "mysql://b/e", "m:1:e"), LEGAL_SAME);
    assert_int_equal(match("redis://a", "x", "redis://b:6379", "y"), LEGAL_PERHAPS);
    assert_int_equal(match("redis://a", "x", "redis://a:7000", "y"), LEGAL_OTHER);
    assert_int_equal(match("mongodb://a", "mongodb-set:1", "mongodb://b", "y"), LEGAL_PERHAPS);
    assert_int_equal(match("mongodb://a", "mongodb-set:1", "mongodb://b", "mongodb-set:2"),
                     LEGAL_OTHER);
    assert_int_equal(match(DR_SHARDED_URL, "x", "sqlite:/a", "y"), LEGAL_PERHAPS);
    assert_int_equal(match("postgres://a/d", "x", DR_SHARDED_URL, "y"), LEGAL_PERHAPS);
    assert_int_equal(match(DR_SHARDED_URL, "x", "redis://a", "y"), LEGAL_OTHER);
}

static enum dr_code parse_job(const char *url)
{
    struct dr_request *r = nullptr;
    DR_AUTO(json)
    json_t *job = json_pack("{s:s, s:s, s:s, s:s, s:{s:i}}", "kind", "plain.purge", "store", url,
                            "database", "d", "collection", "c", "filter", "a", 1);
    const enum dr_code rc = dr_request_parse(job, "job", &r, &(struct dr_err){});
    dr_request_destroy(r);
    return rc;
}

static void a_description_is_enough_for_a_purge(void **state)
{
    struct dr_example example = {};
    dr_purge_register_store(&stores[0]);
    const struct dr_kind *kind = dr_kinds_find("plain.purge");
    assert_string_equal(kind->form->command, "plain purge");
    assert_string_equal(kind->policy.engines, "plain");
    assert_int_equal(parse_job("plain://a"), DR_OK);
    assert_int_equal(parse_job("stable://a"), DR_INPUT);
    DR_AUTO(json) json_t *schema = nullptr;
    assert_int_equal(dr_schema_create(DR_SCHEMA_JOB, &schema, &(struct dr_err){}), DR_OK);
    const json_t *own =
        json_array_get(json_object_get(schema, "allOf"), dr_json_get_length(schema, "allOf") - 1);
    assert_true(
        dr_json_lists(json_object_get(json_object_get(own, "then"), "required"), "collection"));
    while (!dr_example_is_of(&example, "plain purge")) {
        assert_true(dr_example_next(&example));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_unknown_store_is_never_free_of_holds),
        cmocka_unit_test(identities_excuse_only_where_they_are_proof),
        cmocka_unit_test(each_store_has_its_own_proof),
        cmocka_unit_test(a_description_is_enough_for_a_purge),
    };
    for (size_t i = 0; i < sizeof stores / sizeof stores[0]; i++) {
        dr_store_add(&stores[i]);
    }
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
