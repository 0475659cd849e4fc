#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# `make bench`: everything side by side in one run. BENCH_DIR names the disk to measure (default:
# build/bench/work); BENCH_ROWS, BENCH_BATCH and BENCH_ROUNDS size the erase contest,
# BENCH_KEYS that of Redis, BENCH_SQL_ROWS (half of them go) and BENCH_TOKENS those of SQL.
set -eu
cd "$(dirname "$0")/.."
cmake -S . -B build/bench -DDROVER_BENCH=ON >/dev/null
cmake --build build/bench -j "$(nproc)" >/dev/null
dir=${BENCH_DIR:-build/bench/work}
mkdir -p "$dir"
dir=$(cd "$dir" && pwd)
trap 'rm -rf "$dir"' EXIT
echo "== the queue"
mkdir "$dir/queue"
build/bench/bench_queue "$dir/queue"
echo "== the queue in PostgreSQL, which does not sync"
server=$(mktemp -u)
state=$(tests/support/sql_server.sh start postgres "$server" --owner $$ | sed -n 's/^URL=//p')
build/bench/bench_queue "$dir/queue" "${BENCH_STATE_STEPS:-10000}" 3 "$state"
tests/support/sql_server.sh stop "$server"
echo "== key sequences"
build/bench/bench_keyseq
echo "== the catalog"
build/bench/bench_catalog
bench/bench_raft.sh build/bench "$dir/raft" "${BENCH_PROPOSALS:-20000}" 48 "${BENCH_RAFT_ROUNDS:-3}"
for batch in ${BENCH_BATCH:-1000 5000}; do
    echo "== erasing, batches of $batch"
    build/bench/bench_erase "$PWD/build/bench/drover" "$dir" "${BENCH_ROWS:-500000}" "$batch" "${BENCH_ROUNDS:-5}"
done
echo "== Redis"
bench/bench_redis.sh build/bench "$dir/redis" "${BENCH_KEYS:-1000000}" "${BENCH_REDIS_ROUNDS:-3}"
echo "== SQL"
tests/support/conda.sh install drivers
with_drivers=$(tests/support/conda.sh bin drivers)/python3
chmod o+x "$dir"
cmake --build build/bench --target installed >/dev/null
"$with_drivers" bench/bench_shapes.py build/bench/installed/bin/drover "$dir/shapes" --rows "${BENCH_SHAPE_ROWS:-500000}" --rounds "${BENCH_SHAPE_ROUNDS:-5}"
"$with_drivers" bench/bench_update.py build/bench/installed/bin/drover "$dir/update" --rows "${BENCH_SHAPE_ROWS:-500000}" --rounds "${BENCH_SHAPE_ROUNDS:-5}"
"$with_drivers" bench/bench_tier.py build/bench/installed/bin/drover "$dir/tier" --rows "${BENCH_SHAPE_ROWS:-500000}"
"$with_drivers" bench/bench_application.py build/bench/installed/bin/drover "$dir/application"
"$with_drivers" bench/bench_far_family.py build/bench/installed/bin/drover "$dir/far-family"
bench/bench_sql.sh build/bench "$dir/sql" "${BENCH_SQL_ROWS:-2000000}" "${BENCH_SQL_ROUNDS:-1}"
python3 bench/bench_sql_rollback.py build/bench/drover "$dir/rollback" "${BENCH_SQL_ROWS:-2000000}" "${BENCH_SQL_ROUNDS:-1}"
python3 bench/bench_export.py build/bench/drover "$dir/export" "${BENCH_SQL_ROWS:-2000000}" "${BENCH_SQL_ROUNDS:-1}"
python3 bench/bench_policies.py build/bench/drover "$dir/policies" "${BENCH_POLICIES:-1000}"
python3 bench/bench_sql_move.py build/bench/drover "$dir/move" "${BENCH_SQL_ROWS:-2000000}" "${BENCH_SQL_ROUNDS:-1}"
python3 bench/bench_partitions.py build/bench/drover "$dir/partitions" "${BENCH_SQL_ROWS:-2000000}" "${BENCH_SQL_ROUNDS:-1}"
python3 bench/bench_hypertable.py build/bench/drover "$dir/hypertable" "${BENCH_SQL_ROWS:-2000000}" "${BENCH_SQL_ROUNDS:-1}"
python3 bench/bench_bucket.py build/bench/drover "$dir/bucket" "${BENCH_SQL_ROWS:-2000000}" "${BENCH_SQL_ROUNDS:-1}"
echo "== an installation's age"
cmake --build build/bench --target installed >/dev/null
python3 bench/bench_age.py build/bench/installed/bin/drover "$dir"
echo "== a long history"
python3 bench/bench_history.py build/bench/drover "$dir" --operations "${BENCH_HISTORY_OPERATIONS:-1000}"
echo "== several daemons"
python3 bench/bench_daemons.py build/bench/drover "$dir" "${BENCH_DAEMON_OPERATIONS:-60}"
echo "== encryption"
python3 bench/bench_encryption.py build/bench/drover "$dir/encryption" "${BENCH_SQL_ROWS:-2000000}" "${BENCH_ROUNDS:-5}"
echo "== finding an archived row"
python3 bench/bench_archive_find.py build/bench/drover "$dir" "${BENCH_ARCHIVED_ROWS:-10000000}" 3
echo "== moving a shard"
bench/bench_shard_move.sh build/bench "$dir/shard" "${BENCH_SHARD_ROWS:-1000000}" "${BENCH_SHARD_ROUNDS:-3}"
echo "== sharded tables"
python3 bench/bench_table.py build/bench "$dir/tables" "${BENCH_TABLE_ROUNDS:-5}"
echo "== obsolete token server records"
bench/bench_tokenserver.sh build/bench "${BENCH_TOKENS:-20000}" "${BENCH_TOKENS_SEQUENTIAL:-5000}" "${BENCH_TOKENS_ROUNDS:-3}"
echo "== MongoDB"
bench/bench_mongodb.sh build/bench "$dir/mongodb" "${BENCH_DOCUMENTS:-20000}" "${BENCH_MONGODB_ROUNDS:-3}"
python3 bench/bench_mongodb_purge.py build/bench/drover "$dir" "${BENCH_PURGED_DOCUMENTS:-1000000}" "${BENCH_MONGODB_ROUNDS:-3}"
echo "== users with their rows"
"$with_drivers" bench/bench_family.py build/bench "$dir/family" "${BENCH_USERS:-100000}"
echo "== erasing people in five stores"
python3 bench/bench_subject.py build/bench/drover "${BENCH_PEOPLE:-10000}"
echo "== a table behind a front"
python3 bench/bench_front.py build/bench
echo "== distributing, resharding and gathering a table"
python3 bench/bench_distribute.py build/bench "${BENCH_SHARD_ROWS:-1000000}"
echo "== points on three peers"
python3 bench/bench_points.py build/bench/drover
echo "== copying a collection of Qdrant"
python3 bench/bench_qdrant_reshard.py build/bench/drover "$dir" "${BENCH_QDRANT_POINTS:-100000}" "${BENCH_QDRANT_ROUNDS:-3}"
echo "== promoting a Qdrant collection in place"
python3 bench/bench_qdrant_promote.py build/bench/drover "$dir" "${BENCH_QDRANT_POINTS:-100000}" 5
echo "== OpenSearch"
python3 bench/bench_opensearch.py build/bench/drover "$dir" "${BENCH_SEARCH_DOCUMENTS:-100000}" "${BENCH_SEARCH_ROUNDS:-3}"
echo "== watching a large drop on the page"
cmake --build build/bench --target drover-sample >/dev/null
bench/bench_page.sh build/bench
echo "== the installed program"
bench/bench_install.sh build/bench
