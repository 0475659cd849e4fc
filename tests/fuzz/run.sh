#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Run every libFuzzer target: `tests/fuzz/run.sh [SECONDS]`. Without SECONDS, each gets the same inputs on every machine:
# a fixed number, from a fixed seed. With SECONDS in all, the search goes on from the inputs of earlier runs.
# Inputs found before live in tests/fuzz/corpus/NAME; a crash leaves its input in build/fuzz.
set -eu
cd "$(dirname "$0")/../.."
seconds=${1:-0}
level=$((seconds > 60)) # optimising takes longer than a short run
# The fuzzers need no database client and no interface.
cmake -S . -B build/fuzz -DCMAKE_C_COMPILER=clang -DDROVER_FUZZ=ON -DDROVER_FAULTS=ON \
    "-DCMAKE_C_FLAGS_RELWITHDEBINFO=-O$level -g1" -DDROVER_STORE_REDIS=OFF -DDROVER_STORE_MONGODB=OFF \
    -DDROVER_STORE_MARIADB=OFF -DDROVER_STORE_POSTGRES=OFF -DDROVER_STORE_MANTICORE=OFF -DDROVER_STORE_QDRANT=OFF -DDROVER_TOKENSERVER=OFF \
    -DDROVER_API=OFF -DDROVER_GRPC=OFF -DDROVER_RAFT=OFF >/dev/null
cmake --build build/fuzz -j "${CMAKE_BUILD_PARALLEL_LEVEL:-$(nproc)}" --target fuzzers
passed=0
failed=0
count=0
for source in tests/fuzz/fuzz_*.c; do count=$((count + 1)); done
each=$(((seconds + count - 1) / count))
for source in tests/fuzz/fuzz_*.c; do
    name=$(basename "$source" .c)
    corpus=corpus-$name
    limit=-max_total_time=$each
    if [ "$seconds" = 0 ]; then
        corpus=fixed-$name
        case $name in fuzz_catalog | fuzz_redis_value) runs=10000 ;; fuzz_rows) runs=3000 ;; *) runs=60000 ;; esac
        limit="-seed=1 -runs=$runs"
        rm -rf "build/fuzz/$corpus"
    fi
    mkdir -p "build/fuzz/$corpus"
    seeds=tests/fuzz/corpus/$name
    [ -d "$seeds" ] || seeds=
    # shellcheck disable=SC2086
    if (cd build/fuzz && "./$name" $limit -rss_limit_mb=2048 -timeout=10 \
        -print_final_stats=1 "$corpus" ${seeds:+"../../$seeds"}) >"build/fuzz/$name.log" 2>&1; then
        passed=$((passed + 1))
        echo "fuzz: $name: $(sed -n 's/^stat::number_of_executed_units: *//p' "build/fuzz/$name.log") inputs, no finding"
    else
        failed=$((failed + 1))
        echo "fuzz: $name: FAILED"
        tail -n 40 "build/fuzz/$name.log"
    fi
done
echo "$passed passed, $failed failed"
[ "$failed" = 0 ]
