/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core=!mongodb+qdrant+opensearch+s3+manticore plain=mongodb mysql */
/* labels: asan=!mongodb+mariadb+postgres+redis */
/* Runs the one list of promises on every store adapter this build has.
 * Usage: test_conform [[!]PART[+PART...]], for the fixtures whose names contain one of the parts,
 * or with ! the others.
 */
#include <stdio.h>
#include <string.h>

#include "base/words.h"
#include "conform/conform.h"
#include "store/description.h"

constexpr int TESTS_MAX = 128;

static const char *wanted = "";
static bool is_server_missing;

static bool is_wanted(const struct conform_fixture *f)
{
    bool is_negated = wanted[0] == '!';
    DR_AUTO(free) char *parts = dr_strdup(wanted + is_negated);
    for (char *rest = parts; rest != nullptr;) {
        if (strstr(f->name, strsep(&rest, "+")) != nullptr) {
            return !is_negated;
        }
    }
    return is_negated;
}

const char *conform_exemption(const struct conform_fixture *f, const char *needs)
{
    const struct dr_store_exemption *e = dr_store_describe_name(f->store)->exemptions;
    for (; e != nullptr && e->promise != nullptr; e++) {
        DR_AUTO(free) char *words = dr_strdup(e->promise);
        for (char *rest = words; rest != nullptr;) {
            if (dr_is_listed(strsep(&rest, " "), needs)) {
                return e->reason;
            }
        }
    }
    return nullptr;
}

/* Why the fixture cannot arrange what a promise needs, or NULL. */
static const char *find_fixture_limit(const struct conform_fixture *f, const char *needs)
{
    const struct {
        const char *need;
        bool is_missing;
        const char *reason;
    } limits[] = {
        {"chunks", f->plain_node != nullptr, "the fixture has one node"},
        {"brakes", f->set_health == nullptr, "the fixture cannot overload a node"},
        {"hashes", f->lie == nullptr, "the fixture cannot change a stored hash"},
        {"missing-hashes", f->unhash == nullptr, "the fixture cannot remove a stored hash"},
        {"mixed-types", f->has_typed_columns, "the fixture's columns have one type each"},
        {"recreation", f->cannot_drop, "the fixture's tables cannot be created again"},
        {"bare-keys", f->always_reads_values, "the fixture's copies are found by their values"},
        {"ordered-names", f->skips_folders,
         "SeaweedFS skips a folder if a listing starts at its name"},
        {"misfits", f->has_no_schema, "the fixture has no schema"},
    };
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        if (limits[i].is_missing && dr_is_listed(limits[i].need, needs)) {
            return limits[i].reason;
        }
    }
    return nullptr;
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
    conform_use(f);
    assert_true(list_count <= TESTS_MAX);
    for (size_t i = 0; i < list_count; i++) {
        const char *reason = conform_exemption(f, list[i].initial_state);
        reason = reason != nullptr ? reason : find_fixture_limit(f, list[i].initial_state);
        if (reason != nullptr) {
            (void)printf("conform: %s: %s does not apply: %s\n", f->name, list[i].name, reason);
        } else {
            const struct CMUnitTest skipped = {.name = list[i].name, .test_func = skip_promise};
            test[count] = is_server_missing ? skipped : list[i];
            test[count++].initial_state = (void *)(uintptr_t)f;
        }
    }
    (void)snprintf(name, sizeof name, "%s: %s", f->name, what);
    int failed = _cmocka_run_group_tests(name, test, count, nullptr, nullptr);
    (void)printf("conform: %s: %zu promises, %d broken; %zu more do not apply\n", name, count,
                 failed, list_count - count);
    return failed;
}

static int run_promises(const struct conform_fixture *f)
{
    if (!is_wanted(f)) {
        return 0;
    }
    conform_use(f);
    is_server_missing = f->start != nullptr && !f->start(f);
    int failed = run_list("looking", conform_reading, conform_reading_count, f);
    if (f->spec != nullptr) {
        failed += run_list("looking by a spec", conform_by_spec, conform_by_spec_count, f);
    }
    failed += run_list("changing", conform_changing, conform_changing_count, f);
    if (f->stop != nullptr && !is_server_missing) {
        f->stop();
    }
    is_server_missing = false;
    return failed;
}

static const struct conform_fixture *const fixtures[] = {
    &conform_memory,
#ifdef DROVER_STORE_SQLITE
    &conform_sqlite_plain,
    &conform_sqlite_sharded,
    &conform_sharded_table,
    &conform_sharded_copies,
#endif
#if defined DROVER_STORE_MARIADB && defined DROVER_STORE_POSTGRES
    &conform_mariadb,
    &conform_postgres,
#endif
#ifdef DROVER_STORE_MONGODB
    &conform_mongodb_plain,
    &conform_mongodb_sharded,
#endif
#ifdef DROVER_STORE_REDIS
    &conform_redis_strings,
    &conform_redis_hashes,
#endif
#ifdef DROVER_STORE_QDRANT
    &conform_qdrant,
#endif
#ifdef DROVER_STORE_OPENSEARCH
    &conform_opensearch,
#endif
#ifdef DROVER_S3
    &conform_s3,
#endif
#ifdef DROVER_STORE_MANTICORE
    &conform_manticore,
#endif
    nullptr,
};

/* The SQL servers' fixtures are left out unless both clients are built. One fixture is enough
 * for an adapter with several names. */
static void every_adapter_has_a_fixture(void **state)
{
    for (const struct dr_store_description *const *d = dr_store_descriptions(); *d != nullptr;
         d++) {
        bool is_covered =
            (*d)->ops == nullptr || (*d)->is_internal || dr_is_listed((*d)->name, "mysql postgres");
        for (size_t i = 0; fixtures[i] != nullptr; i++) {
            is_covered |= dr_store_describe_name(fixtures[i]->store)->ops == (*d)->ops;
        }
        if (!is_covered) {
            fail_msg("%s has no fixture", (*d)->name);
        }
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest coverage[] = {cmocka_unit_test(every_adapter_has_a_fixture)};
    int failed = cmocka_run_group_tests(coverage, nullptr, nullptr);
    wanted = argc > 1 ? argv[1] : "";
    for (size_t i = 0; fixtures[i] != nullptr; i++) {
        failed += run_promises(fixtures[i]);
    }
    failed += run_list("own functions", conform_memory_alone, conform_memory_alone_count,
                       &conform_memory);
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
