#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Purging obsolete token server records, over 4 local nodes that answer in 2 ms: drover against a
# sequential client that does what the reference script does, as a ratio of one run.
# Usage: bench_tokenserver.sh BUILD [RECORDS] [SEQUENTIAL] [ROUNDS] [COMMON]; the sequential client purges only
# SEQUENTIAL records, rates are compared. Then COMMON records with one replaced_at, on PostgreSQL.
set -eu
build=$(cd "$1" && pwd)
here=$(cd "$(dirname "$0")" && pwd)
"$here/../tests/support/conda.sh" install drivers
python=$("$here/../tests/support/conda.sh" bin drivers)/python3
"$python" "$here/bench_tokenserver.py" "$build/drover" "$build/bench_node" "${2:-20000}" "${3:-5000}" "${4:-3}" "${5:-100000}"
