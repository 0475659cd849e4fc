#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# `make check`: formatter, layers, style, scripts, workflows, clang-tidy, and the generated reference.
# Names each and stops at none, so that one run shows everything. clang-tidy's search for paths is nearly all of
# its time: it looks at a sixteenth of the states it would look at by itself.
#
# `check.sh --deep K/N` runs only clang-tidy, with all its states, on the K-th of N parts of the files (`make soak`).
# `check.sh --changed [COMMIT]` formats and lints only the files that changed.sh lists, and leaves out the reference.
# A changed header is linted through the C file of its name.
# With FAILED=1, it runs only the checks that did not pass the last time.
set -u
cd "$(dirname "$0")/.." || exit 1
. tools/versions.sh
export GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.top_pad=16777216 # fewer page faults for the linters
fail=0
passed=build/check-passed${1:-} # has a file for each check that has passed
[ -n "${FAILED:-}" ] || rm -rf "$passed"
mkdir -p "$passed"
run() {
    name=$1
    shift
    [ ! -e "$passed/$name" ] || return 0
    begun=$(date +%s)
    if "$@"; then
        touch "$passed/$name"
    else
        echo "check: $name failed" >&2
        fail=1
    fi
    echo "check: $name took $(($(date +%s) - begun))s"
}
if [ "${1:-}" = --changed ]; then
    files=$(tools/changed.sh "${2:-}") || exit 1
    files=$(echo "$files" | sed 'p; s/\.h$/.c/' | sort -u)
else
    files=$(git ls-files --cached --others --exclude-standard)
fi
# on_files PATTERN COMMAND...: appends the files that match, and does nothing when there is none
on_files() {
    pattern=$1
    shift
    for file in $(echo "$files" | grep -P "$pattern"); do
        if [ -f "$file" ]; then echo "$file"; fi
    done | xargs -r "$@"
}
lint_scripts() {
    result=0
    if echo "$files" | grep -q '\.py$'; then # Debian's linters cannot read the newer syntax
        tests/support/conda.sh install linters
        linters=$(tests/support/conda.sh bin linters) || { echo "check: $linters" >&2; return 1; }
        on_files '\.py$' "$linters/flake8" || result=1
        on_files '^(?!tests/).*\.py$' "$linters/mypy" || result=1
    fi
    on_files '\.sh$|^\.ci/run$' shellcheck --severity=warning --format=gcc || result=1
    return "$result"
}
lint_workflows() {
    echo "$files" | grep -q '^\.github/workflows/' || return 0
    if ! program=$(command -v actionlint); then
        tests/support/conda.sh install actionlint
        if ! program=$(tests/support/conda.sh bin actionlint)/actionlint; then
            echo "check: the workflows were not checked; put actionlint or micromamba on PATH"
            return 0
        fi
    fi
    on_files '^\.github/workflows/.*\.ya?ml$' "$program"
}
# Last, because it needs the program, which a `make test` beside it has built by then.
check_reference() {
    program=$(python3 -B tests/builds.py) && tools/reference.py --check "$program"
}
run_tidy() { # STATES
    echo "$files" | grep -q '^src/.*\.c$' || return 0
    CMAKE_GENERATOR=Ninja cmake -S . -B build/check -DCMAKE_C_COMPILER="clang-$CLANG_VERSION" -DDROVER_FAULTS=ON \
        -DDROVER_REQUIRE_PARTS=ON -DCMAKE_DISABLE_PRECOMPILE_HEADERS=ON >/dev/null &&
        cmake --build build/check --target generated_sources >/dev/null && # headers that clang-tidy has to see
        on_files '^src/.*\.c$' tools/tidy.py "clang-tidy-$CLANG_VERSION" build/check "$1"
}
if [ "${1:-}" = --deep ]; then
    files=$(echo "$files" | grep '^src/.*\.c$' | sed -n "${2%/*}~${2#*/}p")
    run clang-tidy run_tidy 225000
    echo "$((1 - fail)) passed, $fail failed"
    exit "$fail"
fi
run format on_files '\.[ch]$' "clang-format-$CLANG_VERSION" --dry-run --Werror
run layers tools/check_layers.sh src
run layers-self tools/check_layers_test.sh
run store-names tools/check_store_names.py
run store-names-self tools/check_store_names_test.sh
run paths tools/check_paths.py
run paths-self tools/check_paths_test.sh
run style tools/check_style.sh
run scripts lint_scripts
run workflows lint_workflows
run sentences tools/check_sentences.py
run clang-tidy run_tidy 14000
[ "${1:-}" = --changed ] || run reference check_reference
[ "$fail" = 0 ] && echo "check: all clean"
exit "$fail"
