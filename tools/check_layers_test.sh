#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The layer checker's own test: a tree with one include must pass, or fail for the expected reason.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

# expect WORDS FILE INCLUDE: WORDS are a part of the complaint, or "ok".
expect() {
    rm -rf "$dir/src"
    mkdir -p "$dir/src/$(dirname "$2")"
    printf '#include %s\n' "$3" >"$dir/src/$2"
    if said=$("$here/check_layers.sh" "$dir/src" 2>&1); then
        [ "$1" = ok ] && return
    elif [ "$1" != ok ]; then
        case "$said" in *"$1"*) return ;; esac
    fi
    echo "check_layers_test: $2 including $3: expected \"$1\", got \"$said\"" >&2
    exit 1
}
expect ok tables/a.c '"engine/queue/queue.h"'
expect ok engine/step/a.c '"engine/undo/undo.h"'
expect ok engine/step/a.c '"engine/step/step_private.h"'
expect "not lower" base/a.c '"obs/log.h"'
expect "not lower" engine/a.c '"jobs/jobs.h"'
expect "not lower" engine/undo/a.c '"engine/step/step.h"'
expect "not lower" engine/undo/a.c '"engine/legal/legal_hold.h"'
expect "same floor" tables/a.c '"collections/catalog/catalog.h"'
expect "no rank" engine/new/a.c '<stdio.h>'
expect "not in a folder" tables/a.c '"engine/new/a.h"'
expect "no folder" tables/a.c '"a.h"'
expect private tables/a.c '"engine/queue/db/queue_private.h"'
expect private archive/rows/a.c '"archive/a_private.h"'

expect ok adapters/adapters.c '"adapters/sqlite/sqlite_store.h"'
expect ok drover/main.c '"adapters/adapters.h"'
expect ok jobs/qdrant/reshard/a.c '"adapters/qdrant/client.h"'
expect store/store.h tables/a.c '"adapters/sqlite/sqlite_store.h"'
expect store/store.h cli/a.c '"adapters/adapters.h"'
expect store/store.h jobs/qdrant/reshard/a.c '"adapters/redis/redis_store.h"'

expect ok adapters/redis/one/a.c '"adapters/redis/two/a_private.h"'
expect ok adapters/mongodb/walk/a.c '"adapters/mongodb/cluster/cluster.h"'
expect ok adapters/mongodb/a.c '"adapters/mongodb/survey/survey.h"'
expect ok adapters/mongodb/description/a.c '"adapters/mongodb/mongodb_store.h"'
expect "not lower" adapters/mongodb/cluster/a.c '"adapters/mongodb/walk/walk.h"'
expect "not lower" adapters/mongodb/walk/a.c '"adapters/mongodb/mongodb_store.h"'
expect private adapters/mongodb/change/a.c '"adapters/mongodb/walk/walk_private.h"'
expect "no rank" adapters/mongodb/new/a.c '<stdio.h>'
expect store/store.h adapters/redis/a.c '"adapters/mongodb/walk/walk.h"'

expect ok sql/postgres/a.c '<libpq-fe.h>'
expect belongs sql/db/a.c '<libpq-fe.h>'
expect belongs tables/a.c '<sqlite3.h>'
