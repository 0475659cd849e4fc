/* SPDX-License-Identifier: Apache-2.0 */
/* A replica set with access control, and logins that lack a right. */
#include "adapters/mongodb/walk_help.h"

#include "data/warning.h"

/* The login has one built-in role on the database "shop". */
static struct world *begin_as(const char *role)
{
    struct world *w = begin();
    tell("shop", "{'dropAllUsersFromDatabase': 1}");
    tell("shop", "{'createUser': 'u', 'pwd': 'geheim', 'roles': ['%s']}", role);
    (void)snprintf(w->url, sizeof w->url, "mongodb://u:geheim@127.0.0.1:%u/shop", server.port);
    reopen(w);
    fill("shop.plain", 0, 10, "{'x': 1}");
    return w;
}

static void a_replica_set_is_one_node_with_its_own_name(void **state)
{
    void *opened = nullptr;
    char what[64];
    bool is_moving = true;
    struct dr_health health;
    (void)state;
    struct world *w = begin();
    must(w, dr_store_mongodb_ops()->open(server.uri, &opened, &w->err));
    struct mongodb_store *impl = opened;
    assert_false(impl->is_router);
    assert_int_equal(impl->shard_count, 1);
    assert_string_equal(impl->shard[0].name, "a");
    must(w, mongodb_is_moving(impl, nullptr, &is_moving, what, sizeof what, &w->err));
    assert_false(is_moving);
    must(w, mongodb_health(impl, "a", &health, &w->err));
    assert_true(health.is_ok);
    assert_string_equal(impl->shard[0].why_unreadable, "");
    dr_store_mongodb_ops()->close(impl);
    finish(w);
}

static void restore_works_without_the_right_to_bypass_validation(void **state)
{
    (void)state;
    struct world *w = begin_as("readWrite");
    struct dr_range r = scan_range(w, "shop.plain");
    read_first(w, &r, 10, true);
    erase_batch(w, &r);
    must(w, dr_store_restore(w->s, &r, w->batch, &w->tally, &w->err));
    assert_int_equal(w->tally.restored, 10);
    erase_batch(w, &r);
    tell("shop", "{'collMod': 'plain', 'validator': {'x': 2}}");
    must(w, dr_store_restore(w->s, &r, w->batch, &w->tally, &w->err));
    assert_int_equal(w->tally.misfits, 10);
    assert_has(w->batch->item[0].reject->reason, "bypassDocumentValidation");

    tell("shop", "{'grantRolesToUser': 'u', 'roles': ['dbAdmin']}");
    must(w, dr_store_restore(w->s, &r, w->batch, &w->tally, &w->err));
    assert_int_equal(w->tally.restored, 10);
    finish(w);
}

static void a_login_that_cannot_see_the_set_is_identified_by_its_collections(void **state)
{
    struct dr_store_identity found;
    (void)state;
    struct world *w = begin();
    must(w, dr_store_identify(w->s, "a", &found, &w->err));
    assert_has(found.database, "mongodb-set:");
    finish(w);
    w = begin_as("readWrite");
    must(w, dr_store_identify(w->s, "a", &found, &w->err));
    assert_has(found.database, "mongodb-collection:");
    assert_has(found.history, "process:");
    assert_has(found.hosts, "127.0.0.1:");
    finish(w);
}

static void an_erase_without_the_right_is_denied(void **state)
{
    (void)state;
    struct world *w = begin_as("readWrite");
    struct dr_range r = scan_range(w, "shop.plain");
    read_first(w, &r, 10, true);
    tell("shop", "{'updateUser': 'u', 'roles': ['read']}");
    assert_int_equal(dr_store_erase(w->s, &r, w->batch, &w->tally, &w->err), DR_DENIED);
    assert_int_equal(owned("shop.plain"), 10);
    finish(w);
}

static void health_that_may_not_be_read_is_a_warning(void **state)
{
    struct dr_survey *survey = nullptr;
    struct dr_health health;
    (void)state;
    struct world *w = begin_as("readWrite");
    must(w, dr_store_survey(w->s, "shop", nullptr, &survey, &w->err));
    assert_has(dr_warnings_join(survey->collection[0].warnings), "serverStatus");
    must(w, dr_store_health(w->s, "a", &health, &w->err));
    assert_true(health.is_ok);
    dr_survey_destroy(survey);
    finish(w);
}

static void a_wrong_password_is_denied_and_not_shown(void **state)
{
    char url[URI_BYTES];
    struct dr_store *store = nullptr;
    struct dr_err err;
    (void)state;
    (void)snprintf(url, sizeof url, "mongodb://root:geheim@127.0.0.1:%u/", server.port);
    assert_int_equal(dr_store_open(url, &store, &err), DR_DENIED);
    assert_lacks(err.msg, "geheim");
}

int main(int argc, char **argv)
{
    struct CMUnitTest tests[] = {
        cmocka_unit_test(a_replica_set_is_one_node_with_its_own_name),
        cmocka_unit_test(restore_works_without_the_right_to_bypass_validation),
        cmocka_unit_test(a_login_that_cannot_see_the_set_is_identified_by_its_collections),
        cmocka_unit_test(an_erase_without_the_right_is_denied),
        cmocka_unit_test(health_that_may_not_be_read_is_a_warning),
        cmocka_unit_test(a_wrong_password_is_denied_and_not_shown),
    };
    (void)argc;
    return run_tests_on("locked-set", tests, sizeof tests / sizeof tests[0], argv);
}
