/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core=!mongodb slow mysql */
/* Runs the one list of promises on every store adapter this build has.
 * Usage: test_conform [PART], for the fixtures whose names contain PART, or with !PART the others.
 */
#include <stdio.h>
#include <string.h>

#include "conform/conform.h"

enum { TESTS_MAX = 128 };

static const char *wanted = "";
static bool is_server_missing;

static bool is_wanted(const struct conform_fixture *f)
{
    bool is_negated = wanted[0] == '!';
    return (strstr(f->name, wanted + is_negated) != NULL) != is_negated;
}

static bool applies(enum conform_need need, const struct conform_fixture *f)
{
    switch (need) {
    case NEEDS_NOTHING:
        return true;
    case NEEDS_SHARDS:
        return f->plain_node == NULL;
    case NEEDS_SET_HEALTH:
        return f->set_health != NULL;
    case NEEDS_LIE:
        return f->lie != NULL;
    case NEEDS_UNHASH:
        return f->unhash != NULL;
    case NEEDS_MIXED_TYPES:
        return !f->has_typed_columns; /* test_sql_store.c covers their filters */
    case NEEDS_DROP:
        return !f->cannot_drop;
    case NEEDS_SCHEMA:
        return !f->has_no_schema;
    }
    return true;
}

static void skip_promise(void **state)
{
    (void)state;
    skip();
}

/* Copies the promises that apply, and gives each the fixture as its first state. */
static int run_list(const char *what, const struct CMUnitTest *list, size_t list_count,
                    const struct conform_fixture *f)
{
    struct CMUnitTest test[TESTS_MAX];
    size_t count = 0;
    char name[96];
    if (!is_wanted(f)) {
        return 0;
    }
    assert_true(list_count <= TESTS_MAX);
    for (size_t i = 0; i < list_count; i++) {
        if (applies((enum conform_need)(uintptr_t)list[i].initial_state, f)) {
            const struct CMUnitTest skipped = {.name = list[i].name, .test_func = skip_promise};
            test[count] = is_server_missing ? skipped : list[i];
            test[count++].initial_state = (void *)(uintptr_t)f;
        }
    }
    (void)snprintf(name, sizeof name, "%s: %s", f->name, what);
    int failed = _cmocka_run_group_tests(name, test, count, NULL, NULL);
    (void)printf("conform: %s: %zu promises, %d broken\n", name, count, failed);
    return failed;
}

static int run_promises(const struct conform_fixture *f)
{
    return run_list("looking", conform_reading, conform_reading_count, f) +
           run_list("changing", conform_changing, conform_changing_count, f);
}

#ifdef DROVER_STORE_MONGODB
static int run_on_mongodb(const struct conform_fixture *f)
{
    if (!is_wanted(f)) {
        return 0;
    }
    is_server_missing = !conform_mongodb_start(f);
    int failed = run_promises(f);
    is_server_missing = false;
    conform_mongodb_stop();
    return failed;
}
#endif

int main(int argc, char **argv)
{
    wanted = argc > 1 ? argv[1] : "";
    int failed = run_promises(&conform_memory);
    failed += run_list("own functions", conform_memory_alone, conform_memory_alone_count,
                       &conform_memory);
#ifdef DROVER_STORE_SQLITE
    failed += run_promises(&conform_sqlite_plain);
    failed += run_promises(&conform_sqlite_sharded);
#endif
#if defined DROVER_STORE_MARIADB && defined DROVER_STORE_POSTGRES
    failed += run_promises(&conform_mariadb);
    failed += run_promises(&conform_postgres);
#endif
#ifdef DROVER_STORE_MONGODB
    failed += run_on_mongodb(&conform_mongodb_plain);
    failed += run_on_mongodb(&conform_mongodb_sharded);
    conform_hash_by(NULL);
#endif
#ifdef DROVER_FAULTS
    struct conform_fixture wrapped = conform_memory;
    wrapped.name = "fault over memory";
    wrapped.prefix = "fault:none|";
    failed += run_promises(&wrapped);
    failed += run_list("faults", conform_faults, conform_faults_count, &conform_memory);
#ifdef DROVER_STORE_SQLITE
    wrapped = conform_sqlite_sharded;
    wrapped.name = "fault over sqlite";
    wrapped.prefix = "fault:erase=none@1+1000;;*=delay:0@3|";
    failed += run_promises(&wrapped);
    failed += run_list("faults", conform_faults, conform_faults_count, &conform_sqlite_sharded);
#endif
#endif
    return failed == 0 ? 0 : 1;
}
