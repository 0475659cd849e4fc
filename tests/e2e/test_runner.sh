#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The test runner hides no failure, ends what hangs, and server scripts signal only their own processes.
set -u
here=$(cd "$(dirname "$0")" && pwd)
. "$here/lib.sh"
. "$here/../support/process.sh"

tasks() { PYTHONPATH=$here/.. python3 -B -c "from runner import Task, run; raise SystemExit(run([$1], 2))"; }
says() { printf "Task('%s', ['echo', '%s'])" "$1" "$2"; } # says NAME OUTPUT: a task that prints this and exits with 0
good=$(says good '3 passed, 0 failed')
expect 0 "all pass" '^2 passed, 0 failed, 0 skipped' -- tasks "$good, $(says cmocka '[  PASSED  ] 2 test(s).')"
expect 1 "one fails" '^1 passed, 1 failed' -- tasks "Task('a', ['false']), $good"
expect 1 "a build fails" '^0 passed, 2 failed' -- tasks 'a := Task("a", ["false"], is_test=False), Task("b", ["true"], [a])'
expect 1 "a test without counts fails" '^1 passed, 1 failed' -- tasks "Task('a', ['true']), $good"
expect 1 "a test without cases fails" '^1 passed, 1 failed' -- tasks "$(says a '0 passed, 0 failed'), $good"
expect 0 "a skipped test has not passed" '^1 passed, 0 failed, 1 skipped' -- \
    tasks "$(says a 'SKIP a-server: why\n0 passed, 0 failed, 1 skipped'), $good"
truth "the skip is named" grep -q '^SKIP a: a-server: why' "$out"
expect 0 "skipped parts count" '^1 passed, 0 failed, 2 skipped' -- \
    tasks "$(says a 'SKIP x: why\nSKIP y: why\n5 passed, 0 failed, 2 skipped')"
expect 0 "cmocka's skips count" '^0 passed, 0 failed, 1 skipped' -- \
    tasks "$(says a '[  PASSED  ] 0 test(s).\n[  SKIPPED ] 4 test(s), listed below:')"
expect 1 "no test is no success" -- tasks ''

# The faulty program runs in the background, and neither its exit code nor its output reaches the runner.
cat >"$top/faulty.c" <<'C'
#include <assert.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
static volatile int shared = INT_MAX;
/* TSan can miss two accesses at the same instant. This flag parts them in time, and orders nothing. */
static atomic_int is_cleared;
static void *clear(void *arg)
{
    shared = 0;
    atomic_store_explicit(&is_cleared, 1, memory_order_relaxed);
    return arg;
}
static void race(void)
{
    pthread_t thread;
    pthread_create(&thread, NULL, clear, NULL);
    while (!atomic_load_explicit(&is_cleared, memory_order_relaxed)) {}
    shared = 1;
    pthread_join(thread, NULL);
}
int main(int count, char **words)
{
    char *volatile block = malloc(1);
    if (words[1][0] == 'l') { block = NULL; exit(1); }
    free(block);
    if (words[1][0] == 'f') return block[0];
    if (words[1][0] == 'o') return shared + count;
    if (words[1][0] == 'r') race();
    assert(words[1][0] != 'a');
    return 1;
}
C
cc -fsanitize=address,undefined -fno-sanitize-recover=undefined "$top/faulty.c" -o "$top/asan"
cc -fsanitize=thread "$top/faulty.c" -o "$top/tsan"
hidden() { tasks "Task('a', ['sh', '-c', '$top/$1 $2 >/dev/null 2>&1 & wait; echo 1 passed, 0 failed'])"; }
while read -r sanitizer fault report; do
    expect 1 "a hidden $fault fails the test" "$report" -- hidden "$sanitizer" "$fault"
    rm -r "$(sed -n 's/.*reports of a sanitizer in //p' "$out" | tail -n 1)"
done <<LIST
asan freed-memory heap-use-after-free
asan leak LeakSanitizer
asan overflow __ubsan_handle_add_overflow
asan assertion ABRT
tsan race data.race
LIST
expect 0 "a process may fail without a report" '^1 passed, 0 failed' -- hidden asan clean

for isolate in 0 1; do
    export DROVER_TEST_ISOLATE=$isolate
    expect 7 "the exit code is the test's" -- "$here/../one.sh" 60 sh -c 'exit 7'
    expect 124 "a test that hangs is ended" -- "$here/../one.sh" 0.2 sleep 300
done

# Every test of `make soak` is in a slice, every slice has a test, and every script runs under ASan.
expect 0 "the slices cover the long tests" -- env -C "$here/../.." PYTHONPATH=tests python3 -B -c '
import slices, suite
names = [task.name for task in suite.choose_tasks("soak", bool) if task.is_test]
assert set(map(slices.find, names)) == set(slices.SLICES)
assert all(f"asan e2e {script.stem}" in names for script in suite.Path("tests/e2e").glob("test_*.[ps][yh]"))
assert all(f"asan {script.stem}".replace("_", " ") in names for script in suite.Path("tests/crash").glob("crash*.py"))'

ports=$(for _ in 1 2 3 4; do "$support/ports.py" 5 & done; wait)
same "no port is given twice" "$(echo "$ports" | tr ' ' '\n' | sort -u | wc -l)" 20

sleep 300 &
pids=$!
send_signal KILL "$pids:1"
send_signal TERM "$(print_mark "$pids")"
wait "$pids" 2>/dev/null
same "an earlier process with the same number is not this one" $? 143
finish
