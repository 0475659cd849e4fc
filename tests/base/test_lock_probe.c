/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* A process that only looks whether a data folder is owned must not keep its owner out. */
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/fault.h"
#include "base/file.h"

constexpr int FILE_OPERATIONS_MIN = 40; /* far more than it takes to give up on a real holder */

struct owner {
    const char *path;
    int fd;
    enum dr_code rc;
    atomic_bool has_ended;
};

static void *take_lock(void *arg)
{
    struct owner *owner = arg;
    owner->rc = dr_file_lock(owner->path, "owner", &owner->fd, nullptr, 0, nullptr);
    atomic_store(&owner->has_ended, true);
    return nullptr;
}

static void test_a_slow_probe_is_not_taken_for_a_holder(void **state)
{
    char path[] = "/tmp/drover-lock.XXXXXX";
    struct owner owner = {.path = path};
    pthread_t thread;
    (void)state;
    int probe = mkstemp(path);
    assert_int_equal(flock(probe, LOCK_SH), 0); /* as dr_file_is_locked() does */

    assert_int_equal(pthread_create(&thread, nullptr, take_lock, &owner), 0);
    for (uint64_t seen = 0; seen < FILE_OPERATIONS_MIN && !atomic_load(&owner.has_ended);) {
        seen += dr_fault_io_at(0);
        (void)sched_yield();
    }
    (void)close(probe);
    assert_int_equal(pthread_join(thread, nullptr), 0);

    assert_int_equal(owner.rc, DR_OK);
    assert_true(dr_file_is_locked(path, nullptr, 0));
    (void)close(owner.fd);
    assert_int_equal(unlink(path), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_slow_probe_is_not_taken_for_a_holder),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
