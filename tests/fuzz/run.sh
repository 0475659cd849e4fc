#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the harnesses under libFuzzer, one on each core: run.sh [SECONDS [NAME...]]
#
# SECONDS is the time for all of them together, after the build. Each search goes on from the inputs of
# earlier runs, which stay in build/fuzz/corpus. A failing input is left in build/fuzz/found.
# JOBS says how many cores to use.
set -eu
cd "$(dirname "$0")/../.."
. tools/versions.sh
seconds=${1:-60}
[ $# = 0 ] || shift
jobs=${JOBS:-$(nproc)}
folder=build/fuzz

build() {
    export CMAKE_GENERATOR=Ninja
    if command -v ccache >/dev/null; then
        export CMAKE_C_COMPILER_LAUNCHER=ccache CCACHE_BASEDIR="$PWD" CCACHE_NOHASHDIR=1 CCACHE_DEPEND=1
    fi
    # With -O1 the build would take four times as long, and leave too little for the search.
    cmake -S . -B $folder -DCMAKE_C_COMPILER="clang-$CLANG_VERSION" -DDROVER_FUZZ=ON -DDROVER_FAULTS=ON \
        "-DCMAKE_C_FLAGS_RELWITHDEBINFO=-O0 -g1" -DDROVER_STORE_QDRANT=OFF -DDROVER_STORE_OPENSEARCH=OFF -DDROVER_TOKENSERVER=OFF \
        -DDROVER_API=OFF -DDROVER_RAFT=OFF >/dev/null
    cmake --build $folder -j "$jobs" --target fuzzer >$folder/build.log 2>&1 || {
        tail -n 40 $folder/build.log
        exit 1
    }
}

# Runs the harnesses that no other worker has taken.
work() {
    for name; do
        mkdir "$folder/results/$name" 2>/dev/null || continue
        mkdir -p "$folder/corpus/$name"
        log=$folder/results/$name/log
        if FUZZ_HARNESS=$name FUZZ_SEEDS_TO=$folder/corpus/$name $folder/fuzzer -max_total_time="$each" \
            -max_len=4096 -len_control=100 -timeout=60 -print_final_stats=1 \
            -artifact_prefix="$folder/found/$name-" "$folder/corpus/$name" >"$log" 2>&1; then
            touch "$folder/results/$name/passed"
            echo "fuzz: $name: $(sed -n 's/^stat::number_of_executed_units: *//p' "$log") inputs, no finding"
        else
            printf 'fuzz: %s: FAILED; see %s\n%s\n' "$name" "$log" "$(grep -v '^#[0-9]' "$log" | tail -n 60)"
        fi
    done
}

if [ $# = 0 ]; then
    for source in tests/fuzz/fuzz_*.c; do
        source=${source#*/fuzz_}
        set -- "$@" "${source%.c}"
    done
fi
rounds=$((($# + jobs - 1) / jobs))
each=$((seconds > rounds ? seconds / rounds : 1))
build
rm -rf $folder/results
mkdir -p $folder/results $folder/found
for _ in $(seq "$jobs"); do work "$@" & done
wait
passed=$(find $folder/results -name passed | wc -l)
echo "$passed passed, $(($# - passed)) failed, 0 skipped"
[ "$passed" = $# ]
