#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Fails where an #include goes up or sideways between folders, reaches into another folder's private header,
# or brings in a client library outside its store. The floors are those of ARCHITECTURE.md.
# `tools/check_layers.sh DIR` checks another tree (the checker's own test does that).
set -eu
root=${1:-src}
fail=0

find_rank() {
    case "$1" in
    base) rank=0 ;;
    obs) rank=1 ;;
    store) rank=2 ;;
    archive | raft) rank=3 ;;
    engine) rank=4 ;;
    jobs | tables | collections | tokenserver) rank=5 ;;
    care) rank=6 ;;
    api | cli) rank=7 ;;
    drover) rank=8 ;;
    *) rank=none ;;
    esac
}

complain() {
    echo "$1" >&2
    fail=1
}

check_own_header() {
    other=${include%%/*}
    find_rank "$other"
    theirs=$rank
    case "$include" in
    */*) ;;
    *) complain "$file: \"$include\" has no folder; write it from src/" ; return ;;
    esac
    if [ "$theirs" = none ]; then
        complain "$file: \"$include\" is in no known folder"
    elif [ "$other" != "$folder" ] && [ "$theirs" -ge "$own" ]; then
        complain "$file: $folder (rank $own) must not include \"$include\" (rank $theirs)"
    fi
    case "$include" in
    *_private.h)
        [ "${include%/*}" = "${path%/*}" ] ||
            complain "$file: \"$include\" is private to ${include%/*}/"
        ;;
    esac
    case "$include" in
    store/*/*)
        case "$path:$include" in
        *:store/values/* | *:store/selection/* | *:store/sql_text/* | *:store/connection/* | *:store/sql_walk/*) ;; # no adapters
        store/adapters*.c:* | "${include%/*}"/*) ;;
        jobs/qdrant_*:store/qdrant/*) ;; # kinds that manage Qdrant itself; it needs no client library
        *) complain "$file: adapters are reached through store/store.h, not \"$include\"" ;;
        esac
        ;;
    esac
}

check_library_header() {
    case "$include" in
    sqlite3.h) case "$path" in base/sql.[ch] | store/sqlite/* | engine/queue/db/*) ;;
        *) complain "$file: <sqlite3.h> belongs behind base/sql.h, store/sqlite and queue/db" ;; esac ;;
    jansson.h) case "$path" in base/json.[ch]) ;;
        *) complain "$file: <jansson.h> comes through base/json.h" ;; esac ;;
    yaml.h) case "$path" in base/yaml_read.c) ;;
        *) complain "$file: <yaml.h> belongs to base/yaml_read.c" ;; esac ;;
    zstd.h) case "$path" in archive/*) ;;
        *) complain "$file: <zstd.h> belongs to archive/" ;; esac ;;
    sodium.h) case "$path" in base/cipher.c | archive/keys/*) ;;
        *) complain "$file: <sodium.h> belongs to base/cipher.c and archive/keys/" ;; esac ;;
    grpc/* | protobuf-c/*) case "$path" in api/*) ;;
        *) complain "$file: <$include> belongs to api/" ;; esac ;;
    raft.h | raft/* | uv.h) case "$path" in raft/*) ;;
        *) complain "$file: <$include> belongs to raft/*" ;; esac ;;
    microhttpd.h) case "$path" in api/*) ;;
        *) complain "$file: <microhttpd.h> belongs to api/" ;; esac ;;
    openssl/*) case "$path" in tokenserver/* | store/mongodb/* | store/s3/* | store/redis/tls.c | raft/transport*) ;;
        *) complain "$file: <$include> belongs to tokenserver/, store/mongodb/, store/s3/, store/redis/tls.c and raft/transport*" ;; esac ;;
    mongoc*|bson*|hiredis*|mysql*|mariadb*|libpq*|curl/*|expat.h) case "$path" in
        store/values/* | store/selection/* | store/sql_text/* | store/connection/* | store/sql_walk/*)
            complain "$file: <$include> belongs to an adapter" ;;
        store/*/*) ;;
        *) complain "$file: <$include> belongs to its folder in store/" ;; esac ;;
    esac
}

# Lines of "FILE file", "FILE own HEADER" and "FILE library HEADER".
list_includes() {
    find "$root" -name '*.[ch]' -exec awk -F '["<>]' '
        FNR == 1 { print FILENAME, "file" }
        /^ *# *include *"/ { print FILENAME, "own", $2 }
        /^ *# *include *</ { print FILENAME, "library", $2 }' {} + | sort
}

while read -r file kind include; do
    path=${file#"$root"/}
    folder=${path%%/*}
    find_rank "$folder"
    own=$rank
    case "$own,$kind" in
    none,file) complain "$file: folder '$folder' has no rank (see ARCHITECTURE.md)" ;;
    none,*) ;;
    *,own) check_own_header ;;
    *,library) check_library_header ;;
    esac
done <<LIST
$(list_includes)
LIST
[ "$fail" = 0 ] && echo "layers: every include goes down"
exit "$fail"
