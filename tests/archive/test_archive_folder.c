/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The local folder passes the suite for repositories. */
#include "archive/archive_sample.h"
#include "archive/repository_suite.h"

static int make_repository(void **state)
{
    *state = &location.repository;
    return make_folder(state);
}

int main(void)
{
    const struct CMUnitTest tests[] = {REPOSITORY_SUITE(make_repository, remove_folder)};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
