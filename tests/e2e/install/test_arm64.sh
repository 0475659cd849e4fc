#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only no-build network
# The C programs of `make quick`, built for arm64 and run under qemu-user (`make soak`). test_arm64.sh [PATTERN...]
#
# They use the compiler and libraries of `make release`, but need a build of their own, with fault points.
set -eu
project=$(cd "$(dirname "$0")/../../.." && pwd)
cd "$project"
if [ "${1:-}" != --inside ]; then
    . tests/support/debian_root.sh
    command -v micromamba >/dev/null || skip_all "micromamba is not on PATH"
    why=$(packaging/emulate.py true 2>&1) || skip_all "$why"
    programs=$(tests/run.sh quick --list "$@" | sed -n 's|.*/\(.*\)\.c$|\1|p')
    # shellcheck disable=SC2086
    exec packaging/build_root.sh build/release-roots/arm64 arm64 tests/e2e/install/test_arm64.sh --inside $programs
fi
shift
DEPS_FOLDER=/tests tools/deps.sh build package
apt-get install -qy --no-install-recommends libcmocka-dev:arm64 sqlite3 >/dev/null
tools/toolchain.sh python # for the tests' stand-ins
cmake -S . -B /tests -G Ninja -DDROVER_TESTS=ON -DDROVER_FAULTS=ON -DCMAKE_C_FLAGS_RELWITHDEBINFO=-O0 >/dev/null
cmake --build /tests -j "$(nproc)" --target "$@" >/tests/build.log || { grep -v '^\[' /tests/build.log; exit 1; }
rm -rf /tests/failed /tests/passed /tests/skipped
mkdir /tests/failed /tests/passed /tests/skipped
printf '%s\n' "$@" | xargs -P "$(nproc)" -I NAME \
    sh -c 'if timeout 1200 /tests/NAME >/tests/failed/NAME 2>&1; then mv /tests/failed/NAME /tests/passed; fi'
for log in /tests/failed/*; do
    [ -f "$log" ] || continue
    if grep -q 'io_setup: function not implemented' "$log"; then
        echo "SKIP ${log##*/}: libraft needs the kernel's asynchronous I/O, which qemu-user lacks"
        mv "$log" /tests/skipped
        continue
    fi
    echo "FAIL ${log##*/}"
    grep -vE '^\[ +(RUN|OK) +\]' "$log" | tail -n 30
done
passed=$(find /tests/passed -type f | wc -l)
skipped=$(find /tests/skipped -type f | wc -l)
failed=$(($# - passed - skipped))
echo "$passed passed, $failed failed, $((skipped + $(cat /tests/passed/* | grep -c '^SKIP' || true))) skipped"
[ "$failed" = 0 ] && [ "$passed" -gt 0 ]
