#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: no-build
# The test runner hides no failure, ends what hangs, and server scripts signal only their own processes.
set -u
here=$(cd "$(dirname "$0")" && pwd)
set -- "$here" # it needs no build
. "$here/../e2e/lib.sh"
. "$here/../support/process.sh"

tasks() { PYTHONPATH=$here/.. python3 -B -c "from runner import Task, run; raise SystemExit(run([$1], 2, ${2:-None}))"; }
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
times="__import__('pathlib').Path('$top/times')"
tasks "Task('a', ['false']), $(says b '1 passed, 0 failed')" "$times" >/dev/null
tasks "$(says a '2 passed, 0 failed'), $good" "$times" >/dev/null
same "the latest time of each test is kept" "$(sed 1d "$top/times" | cut -f 1,4,5 | sort | xargs)" "a ok 2 b ok 1 good ok 3"
tasks "x := Task('x', ['false'], is_test=False), Task('a', ['true'], [x]), Task('c', ['false']), $good" "$times" >/dev/null
unfinished() { PYTHONPATH=$here/.. python3 -B -c "import times; print(*sorted(times.find_unfinished($times)))"; }
same "a test whose build failed is to be run again" "$(unfinished)" "a c x"
tasks "Task('b', ['sh', '-c', 'kill -KILL \$PPID']), $(says c '1 passed, 0 failed')" "$times" >/dev/null 2>&1
same "so is a test whose run was killed" "$(unfinished)" "a b c x"
tasks "$(says a '1 passed, 0 failed'), $(says c '1 passed, 0 failed')" "$times" >/dev/null
same "a test that has passed is not" "$(unfinished)" "b x"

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
cc -fsanitize=address,undefined -fsanitize-trap=undefined "$top/faulty.c" -o "$top/asan"
cc -fsanitize=thread "$top/faulty.c" -o "$top/tsan"
hidden() { tasks "Task('a', ['sh', '-c', '$top/$1 $2 >/dev/null 2>&1 & wait; echo 1 passed, 0 failed'])"; }
while read -r sanitizer fault report; do
    expect 1 "a hidden $fault fails the test" "$report" -- hidden "$sanitizer" "$fault"
    rm -r "$(sed -n 's/.*reports of a sanitizer in //p' "$out" | tail -n 1)"
done <<LIST
asan freed-memory heap-use-after-free
asan leak LeakSanitizer
asan overflow ILL|TRAP
asan assertion ABRT
tsan race data.race
LIST
expect 0 "a process may fail without a report" '^1 passed, 0 failed' -- hidden asan clean

for isolate in 0 1; do
    export DROVER_TEST_ISOLATE=$isolate
    expect 7 "the exit code is the test's" -- "$here/../one.sh" 60 sh -c 'exit 7'
    expect 124 "a test that hangs is ended" -- "$here/../one.sh" 0.2 sleep 300
done

in_suite() { env -C "$here/../.." PYTHONPATH=tests python3 -B -c "import labels, slices, suite
tests = labels.find_tests().values()
def names(size): return [each.name for each in suite.choose_runs(size)]
$1"; }
expect 0 "every long test is in a slice, and every slice has a test" -- in_suite '
assert set(map(slices.find, names("soak"))) == set(slices.SLICES)'
expect 0 "every test that runs drover also runs under ASan" -- in_suite '
assert {f"asan {test.name}" for test in tests if not test.has("no-build", "network")} <= set(names("soak"))'
expect 0 "make test-all has make test, and every test that is not only for the soak" -- in_suite '
assert set(names("core")) < set(names("all"))
assert {each.test for each in suite.choose_runs("all")} >= {test for test in tests if not test.has("soak-only")}'
expect 0 "no test runs twice" -- in_suite '
for size in suite.SIZES:
    commands = [tuple(suite.command_of(each, 1)) for each in suite.choose_runs(size) if not each.part]
    assert len(set(commands)) == len(commands) and len(set(names(size))) == len(names(size)), size'
expect 0 "make test downloads nothing" -- in_suite '
assert not [test.name for test in tests if test.has("core") and test.has("npm", "network")]'
expect 0 "what a test of the soak leaves to others is run by them" -- in_suite '
stems = {each.test.stem for each in suite.choose_runs("all")}
assert not [name for test in tests for name in test.value("soak-only").split(",") if name and name not in stems]'
printf 'name\twall_seconds\tcpu_seconds\toutcome\tcases\n' >"$top/times"
printf '%s\t%s\t%s\t%s\t1\n' 'core base/test_set.c' 1 1 FAIL 'core base/test_cron.c' 9 5 ok \
    'core base/test_base.c' 5 900 unrun >>"$top/times"
with_times() { in_suite "suite.times.LATEST = suite.times.COMMITTED = $times
$1"; }
same "FAILED=1 chooses what failed or was not run" \
    "$(FAILED=1 with_times 'suite.sys.argv[1:] = ["core", "--list"]; suite.main()' | xargs)" \
    "core base/test_base.c core base/test_set.c"
expect 0 "tests start by their committed times, and those without one first" -- with_times '
order = [each.test.stem for each in suite.sort_longest_first(suite.choose_runs("core"))]
assert order[-3:] == ["test_cron", "test_base", "test_set"], order'
expect 0 "a preflight takes the changed tests that it has time for" '^1 of 3 ' -- with_times '
changed = ["README.md", "tests/base/test_base.c", "tests/base/test_cron.c", "tests/base/test_set.c"]
assert [each.test.stem for each in suite.choose_changed(changed, False)] == ["test_set", "test_cron"]'
expect 0 "costly runs follow the change of their code, and the core always runs" -- in_suite '
def left_out(*changed):
    runs = suite.choose_runs("all")
    return {each.name for each in runs} - {each.name for each in suite.occasional.choose(runs, changed)}
idle = left_out("README.md")
assert {"tsan engine/test_queue.c", "asan raft/test_raft.c", "plain e2e/tables/test_table_purge.py"} <= idle
assert not idle & set(names("core"))
assert {name.split()[1] for name in idle} <= {name.split()[1] for name in names("soak")}
assert idle - left_out("src/engine/worker/pool.c") == {name for name in idle if name.startswith("tsan ")}
assert "plain e2e/tables/test_table_purge.py" in idle - left_out("src/tables/command.c")
assert "asan raft/test_raft.c" in idle - left_out("src/raft/node.c")
assert not left_out("CMakeLists.txt")'
echo '# labels: long cor' >"$top/test_typo.sh"
expect 1 "an unknown label is refused" "'cor'" -- in_suite "
labels.TESTS = labels.Path('$top')
labels.Test(labels.TESTS / 'test_typo.sh')"

ports=$(for _ in 1 2 3 4; do "$support/ports.py" 5 & done; wait)
same "no port is given twice" "$(echo "$ports" | tr ' ' '\n' | sort -u | wc -l)" 20

sleep 300 &
pids=$!
send_signal KILL "$pids:1"
send_signal TERM "$(print_mark "$pids")"
wait "$pids" 2>/dev/null
same "an earlier process with the same number is not this one" $? 143
finish
