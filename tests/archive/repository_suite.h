/* SPDX-License-Identifier: Apache-2.0 */
/* What every repository must do. A test program lists REPOSITORY_SUITE(setup, teardown), where the
 * setup leaves a pointer to an empty struct dr_repository in the state. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "archive/repository/repository.h"

static void suite_put(const struct dr_repository *r, const char *name, const char *text)
{
    assert_int_equal(r->ops->put(r, name, text, strlen(text), nullptr), DR_OK);
}

static void suite_expect(const struct dr_repository *r, const char *name, uint64_t offset,
                         size_t bytes, const char *wanted, size_t wanted_bytes)
{
    char data[64];
    size_t got = 99;
    assert_int_equal(r->ops->get(r, name, offset, data, bytes, &got, nullptr), DR_OK);
    assert_int_equal(got, wanted_bytes);
    assert_memory_equal(data, wanted, got);
}

struct suite_listing {
    const struct dr_repository *remove_from; /* or NULL */
    uint64_t objects, folders, bytes;
};

static enum dr_code suite_visit(void *arg, const struct dr_repository_entry *entry,
                                struct dr_err *err)
{
    struct suite_listing *l = arg;
    const bool is_folder = entry->name[strlen(entry->name) - 1] == '/';
    l->folders += is_folder;
    l->objects += !is_folder;
    l->bytes += entry->bytes;
    return l->remove_from == nullptr
               ? DR_OK
               : l->remove_from->ops->remove(l->remove_from, entry->name, err);
}

static struct suite_listing suite_list(const struct dr_repository *r, const char *name)
{
    struct suite_listing l = {};
    assert_int_equal(r->ops->list(r, name, suite_visit, &l, nullptr), DR_OK);
    return l;
}

static void an_object_is_read_by_ranges_and_replaced_whole(void **state)
{
    const struct dr_repository *r = *state;
    char text[DR_REPOSITORY_PATH_BYTES];
    uint64_t bytes = 0;
    suite_put(r, "op-1/a", "0123456789");
    suite_expect(r, "op-1/a", 2, 3, "234", 3);
    suite_expect(r, "op-1/a", 8, 9, "89", 2);
    suite_expect(r, "op-1/a", 10, 9, "", 0);
    suite_expect(r, "op-1/a", 50, 9, "", 0);
    suite_put(r, "op-1/a", "");
    assert_int_equal(r->ops->stat(r, "op-1/a", &bytes, nullptr), DR_OK);
    assert_int_equal(bytes, 0);
    assert_int_equal(suite_list(r, "op-1/").objects, 1);
    assert_non_null(strstr(r->ops->locate(r, "op-1/a", text, sizeof text), "op-1/a"));
}

static void a_missing_object_is_not_found_but_can_be_removed(void **state)
{
    const struct dr_repository *r = *state;
    char byte = 0;
    size_t got = 0;
    uint64_t bytes = 0;
    assert_int_equal(r->ops->stat(r, "op-1/a", &bytes, nullptr), DR_NOT_FOUND);
    assert_int_equal(r->ops->get(r, "op-1/a", 0, &byte, 1, &got, nullptr), DR_NOT_FOUND);
    assert_int_equal(r->ops->remove(r, "op-1/a", nullptr), DR_OK);
    assert_int_equal(r->ops->remove(r, "op-1/", nullptr), DR_OK);
    assert_int_equal(suite_list(r, "").folders + suite_list(r, "op-1/").objects, 0);
}

static void a_listing_is_complete_and_stays_in_its_folder(void **state)
{
    constexpr int OBJECTS = 1001; /* more than a page of S3 */
    const struct dr_repository *r = *state;
    for (int i = 0; i < OBJECTS; i++) {
        char name[32];
        (void)snprintf(name, sizeof name, "op-1/step-%d.dra", i);
        suite_put(r, name, "xy");
    }
    suite_put(r, "op-10/a", "z");
    assert_int_equal(r->ops->remove(r, "op-1/", nullptr), DR_OK); /* not empty, so it stays */
    assert_int_equal(suite_list(r, "").folders, 2);
    assert_int_equal(suite_list(r, "").objects, 0);
    struct suite_listing l = {.remove_from = r};
    assert_int_equal(r->ops->list(r, "op-1/", suite_visit, &l, nullptr), DR_OK);
    assert_int_equal(l.objects, OBJECTS);
    assert_int_equal(l.bytes, 2 * OBJECTS);
    assert_int_equal(r->ops->remove(r, "op-1/", nullptr), DR_OK);
    assert_int_equal(suite_list(r, "").folders, 1);
    suite_expect(r, "op-10/a", 0, 9, "z", 1);
}

static enum dr_code suite_refuse(void *arg, const struct dr_repository_entry *entry,
                                 struct dr_err *err)
{
    (*(int *)arg)++;
    return dr_fail(err, DR_STOPPED, "%s", entry->name);
}

static void a_failed_visit_ends_a_listing(void **state)
{
    const struct dr_repository *r = *state;
    int visits = 0;
    suite_put(r, "op-1/a", "a");
    suite_put(r, "op-1/b", "b");
    assert_int_equal(r->ops->list(r, "op-1/", suite_refuse, &visits, nullptr), DR_STOPPED);
    assert_int_equal(visits, 1);
}

static inline void an_object_has_one_appender(void **state)
{
    const struct dr_repository *r = *state;
    struct dr_appender *a = nullptr;
    struct dr_appender *second = nullptr;
    assert_int_equal(r->ops->open(r, "op-1/a", false, &a, nullptr), DR_NOT_FOUND);
    assert_int_equal(r->ops->open(r, "op-1/a", true, &a, nullptr), DR_OK);
    assert_int_equal(r->ops->open(r, "op-1/a", true, &second, nullptr), DR_BUSY);
    assert_int_equal(r->ops->append(a, "abc", 3, nullptr), DR_OK);
    suite_expect(r, "op-1/a", 0, 9, "abc", 3);
    assert_int_equal(r->ops->resize(a, 1, nullptr), DR_OK);
    assert_int_equal(r->ops->resize(a, 2, nullptr), DR_OK);
    assert_int_equal(r->ops->sync(a, nullptr), DR_OK);
    r->ops->close(a);
    assert_int_equal(r->ops->open(r, "op-1/a", true, &a, nullptr), DR_OK);
    assert_int_equal(r->ops->append(a, "d", 1, nullptr), DR_OK);
    r->ops->close(a);
    r->ops->close(nullptr);
    suite_expect(r, "op-1/a", 0, 9, "a\0d", 3);
}

/* For a repository whose objects cannot grow. */
#define REPOSITORY_PLAIN_SUITE(setup, teardown)                                                    \
    cmocka_unit_test_setup_teardown(an_object_is_read_by_ranges_and_replaced_whole, setup,         \
                                    teardown),                                                     \
        cmocka_unit_test_setup_teardown(a_missing_object_is_not_found_but_can_be_removed, setup,   \
                                        teardown),                                                 \
        cmocka_unit_test_setup_teardown(a_listing_is_complete_and_stays_in_its_folder, setup,      \
                                        teardown),                                                 \
        cmocka_unit_test_setup_teardown(a_failed_visit_ends_a_listing, setup, teardown)

#define REPOSITORY_SUITE(setup, teardown)                                                          \
    REPOSITORY_PLAIN_SUITE(setup, teardown),                                                       \
        cmocka_unit_test_setup_teardown(an_object_has_one_appender, setup, teardown)
