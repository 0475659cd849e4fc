#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# `make check`: formatter, layers, style, scripts, cppcheck, clang-tidy. Names each and stops at none, so that
# one run shows everything. clang-tidy's search for paths is nearly all of its time: it looks at a
# sixteenth of the states it would look at by itself; `make soak` looks at all of them (CHECK_STATES).
set -u
cd "$(dirname "$0")/.." || exit 1
states=${CHECK_STATES:-14000}
fail=0
run() {
    name=$1
    shift
    begun=$(date +%s)
    if ! "$@"; then
        echo "check: $name failed" >&2
        fail=1
    fi
    echo "check: $name took $(($(date +%s) - begun))s"
}
all=$(git ls-files --cached --others --exclude-standard '*.c' '*.h')
# shellcheck disable=SC2086
run format clang-format --dry-run --Werror $all
run layers tools/check_layers.sh src
run layers-self tools/check_layers_test.sh
run style tools/check_style.sh
run scripts tools/check_scripts.sh
cmake -S . -B build/check -DCMAKE_C_COMPILER=clang -DDROVER_TESTS=ON -DDROVER_FAULTS=ON \
    -DDROVER_BENCH=ON >/dev/null || exit 1
cmake --build build/check --target generated_sources >/dev/null || exit 1 # headers clang-tidy has to see
run cppcheck cppcheck --quiet --std=c11 --error-exitcode=1 --inline-suppr \
    --enable=warning,portability --suppress=missingIncludeSystem \
    --suppress=normalCheckLevelMaxBranches -D_GNU_SOURCE -DDROVER_FAULTS -DDROVER_STORE_SQLITE -DDROVER_STORE_REDIS -DDROVER_STORE_MONGODB -DDROVER_STORE_MARIADB -DDROVER_STORE_POSTGRES -DDROVER_STORE_MANTICORE -DDROVER_TOKENSERVER -DDROVER_RAFT -DDROVER_GRPC -DDROVER_HTTP -DDROVER_API \
    -DDROVER_VERSION='"x"' -Isrc -j "$(nproc)" src
# shellcheck disable=SC2046
run clang-tidy tools/tidy.py build/check "$states" $(git ls-files --cached --others --exclude-standard 'src/*.c')
[ "$fail" = 0 ] && echo "check: all clean"
exit "$fail"
