# SPDX-License-Identifier: Apache-2.0
# Shared by the command line tests: a folder, the sample cluster, expectations with counts.
# shellcheck shell=sh
build=$(cd "${1:-build/test}" && pwd)
drover=$build/drover
support=$(cd "$(dirname "$0")" && pwd)
support=${support%/tests/*}/tests/support
top=$(mktemp -d)
pids=
# The number of a process that has ended may be another's by now. Ours are children, or carry this variable.
export DROVER_TEST_OWNER="$top"
is_ours() {
    grep -qsx "PPid:.$$" "/proc/$1/status" || grep -qszxF "DROVER_TEST_OWNER=$top" "/proc/$1/environ"
}
cleanup() {
    for p in $pids; do
        if is_ours "$p"; then kill -9 "$p" 2>/dev/null || true; fi
    done
    chmod -R u+w "$top" 2>/dev/null || true
    rm -rf "$top"
}
trap cleanup EXIT
export DROVER_DATA="$top/data"
passed=0
failed=0
skipped=0
out=$top/out

reserve_port() { "$support/ports.py"; }
make_cluster() { # make_cluster ROWS
    rm -rf "$top/cluster"
    "$build/drover-sample" "$top/cluster" "$1"
}
sums() { # sums LIKE
    for s in s1 s2 s3 s4; do sqlite3 "$top/cluster/$s.db" ".sha3sum --sha3-256 $1"; done
}
fresh() { rm -rf "$DROVER_DATA"; }
job() { # job NAME JSON: writes $top/NAME, with @ standing for the cluster's URL
    printf '%s\n' "$2" | sed "s|@|sqlite:$top/cluster/cluster.db|" >"$top/$1"
}
# expect EXIT "what" [PATTERN] -- COMMAND...: run, compare the exit code, look for a pattern in the output
expect() {
    want=$1
    what=$2
    pattern=
    shift 2
    if [ "$1" != -- ]; then
        pattern=$1
        shift
    fi
    shift
    code=0
    "$@" >"$out" 2>&1 </dev/null || code=$?
    if [ "$code" != "$want" ]; then
        failed=$((failed + 1))
        echo "FAIL $what: exit $code, not $want: $*"
        sed 's/^/     | /' "$out" | tail -n 15
    elif [ -n "$pattern" ] && ! grep -Eq -- "$pattern" "$out"; then
        failed=$((failed + 1))
        echo "FAIL $what: no line matches '$pattern'"
        sed 's/^/     | /' "$out" | tail -n 15
    else
        passed=$((passed + 1))
    fi
}

# Compare codes and fields, not sentences. A FILTER is a jq expression; a PATTERN is for the option, key,
# value, table or file that a message must name.
#   expect_error 3 "too many rows" REFUSED 'max.items' -- "$drover" run "$top/job" --yes
#   expect_json 0 "all rows go" '.status == "done" and .items.done == 600' -- "$drover" status 1
#   holds "and none is left" '.items.left == 0'               # the same answer again
#   holds "the report agrees" '.operation == 1' report.json   # or any file
#   id=$(field .id)
#   until_true 10 answers '.status == "paused"' "$drover" status 1
# expect_error, expect_json and answers append --json to the command. The first two keep standard output
# in $json_out and standard error in $out.
json_out=$top/json_out
field() { jq -r "$1" "${2:-$json_out}"; } # field FILTER [FILE]
is_true() { [ "$(jq "$1" "${2:-$json_out}" 2>&1)" = true ]; } # is_true FILTER [FILE]: an empty file is false
answers() { # answers FILTER COMMAND...
    answers_filter=$1
    shift
    [ "$("$@" --json 2>/dev/null </dev/null | jq "$answers_filter" 2>&1)" = true ]
}
fail_with() { # fail_with "what" FILE...
    failed=$((failed + 1))
    echo "FAIL $1"
    shift
    tail -q -n 60 "$@" | sed 's/^/     | /'
}
holds() { # holds "what" FILTER [FILE]
    if is_true "$2" "${3:-$json_out}"; then passed=$((passed + 1)); else fail_with "$1: not true: $2" "${3:-$json_out}"; fi
}
exits_with() { # exits_with EXIT "what" COMMAND...: runs it with --json; another exit code counts as a failure
    want=$1
    what=$2
    shift 2
    code=0
    "$@" --json >"$json_out" 2>"$out" </dev/null || code=$?
    [ "$code" = "$want" ] && return
    fail_with "$what: exit $code, not $want: $*" "$json_out" "$out"
    return 1
}
expect_json() { # expect_json EXIT "what" FILTER -- COMMAND...
    want=$1 what=$2 json_filter=$3
    shift 4
    if exits_with "$want" "$what" "$@"; then holds "$what" "$json_filter"; fi
}
expect_error() { # expect_error EXIT "what" CODE [PATTERN...] -- COMMAND...: the message must match every pattern
    want=$1 what=$2 error_code=$3
    shift 3
    : >"$top/patterns"
    while [ "$1" != -- ]; do
        printf '%s\n' "$1" >>"$top/patterns"
        shift
    done
    shift
    exits_with "$want" "$what" "$@" || return 0
    if ! grep -q "^{\"error\": {\"code\": \"$error_code\"" "$out"; then
        fail_with "$what: the error code is not $error_code" "$out"
        return 0
    fi
    while IFS= read -r pattern; do
        if ! grep -v '^{"error": ' "$out" | grep -Eq -- "$pattern"; then
            fail_with "$what: no line matches '$pattern'" "$out"
            return 0
        fi
    done <"$top/patterns"
    passed=$((passed + 1))
}
# truth "what" COMMAND...: the command must succeed
truth() {
    what=$1
    shift
    if "$@"; then passed=$((passed + 1)); else
        failed=$((failed + 1))
        echo "FAIL $what"
    fi
}
same() { # same "what" A B
    if [ "$2" = "$3" ]; then passed=$((passed + 1)); else
        failed=$((failed + 1))
        echo "FAIL $1: '$2' is not '$3'"
    fi
}
# until_true SECONDS COMMAND...: wait for a condition that takes SECONDS at most, and a minute more on a busy machine
until_true() {
    limit=$(($(date +%s) + $1 + 60))
    shift
    while ! "$@" >/dev/null 2>&1; do
        [ "$(date +%s)" -lt "$limit" ] || return 1
        sleep 0.05
    done
}
status_is() { "$drover" status "$1" --json | grep -q "\"status\": *\"$2\""; }
items_done() { "$drover" status "$1" --json | sed -n 's/.*"done": *\([0-9][0-9]*\).*/\1/p' | head -n 1; }
done_at_least() { # done_at_least OP N
    n=$(items_done "$1")
    [ "${n:-0}" -ge "$2" ]
}
skip() { # skip "what" "why, and how to get it"
    skipped=$((skipped + 1))
    echo "SKIP $1: $2"
}
finish() {
    echo "$passed passed, $failed failed, $skipped skipped"
    [ "$failed" = 0 ] && [ $((passed + skipped)) -gt 0 ]
}
