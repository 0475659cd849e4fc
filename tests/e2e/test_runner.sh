#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The test runner hides no failure, ends what hangs, and server scripts signal only their own processes.
set -u
here=$(cd "$(dirname "$0")" && pwd)
. "$here/lib.sh"
. "$here/../support/process.sh"

tasks() { PYTHONPATH=$here/.. python3 -B -c "from runner import Task, run; raise SystemExit(run([$1], 2))"; }
expect 0 "all pass" '^2 passed, 0 failed' -- tasks 'Task("a", ["true"]), Task("b", ["true"])'
expect 1 "one fails" '^1 passed, 1 failed' -- tasks 'Task("a", ["false"]), Task("b", ["true"])'
expect 1 "a build fails" 'FAIL b: not run' -- tasks 'a := Task("a", ["false"], is_test=False), Task("b", ["true"], [a])'
expect 1 "no test is no success" -- tasks ''

for isolate in 0 1; do
    export DROVER_TEST_ISOLATE=$isolate
    expect 7 "the exit code is the test's" -- "$here/../one.sh" 60 sh -c 'exit 7'
    expect 124 "a test that hangs is ended" -- "$here/../one.sh" 0.2 sleep 300
done

sleep 300 &
pids=$!
send_signal KILL "$pids:1"
send_signal TERM "$(print_mark "$pids")"
wait "$pids" 2>/dev/null
same "an earlier process with the same number is not this one" $? 143
finish
