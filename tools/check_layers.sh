#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Fails where an #include goes up or sideways between folders (tools/layers.txt has their ranks), reaches into
# another folder's private header or into an adapter, or brings in a client library outside its folder.
# `tools/check_layers.sh DIR` checks another tree (the checker's own test does that).
set -eu
root=${1:-src}

find "$root" -name '*.[ch]' | LC_ALL=C sort | awk -v root="$root" -v table="$(dirname "$0")/layers.txt" '
function complain(what) { print file ": " what; bad = 1 }
function folder_of(name) { return sub(/\/[^\/]*$/, "", name) ? name : "" }
function top_of(name) { sub(/\/.*/, "", name); return name }
function store_of(name,    step) { return split(name, step, "/") > 1 && step[1] == "adapters" ? step[2] : "" }

function has_rank(name,    pattern) {
    if (store_of(name) != "" && !(name in rank)) {
        pattern = name ~ /\/description$/ ? "adapters/*/description" : "adapters/*"
        if (store_of(name) in has_order && pattern == "adapters/*" && name != "adapters/" store_of(name)) return 0
        rank[name] = rank[pattern]
        floor[name] = floor[pattern]
    }
    return name in rank
}

function read_ranks(    line, names, n, ranks, floors) {
    while ((getline line <table) > 0) {
        if (line ~ /^#/) continue
        if (line == "") floors++
        ranks++
        for (n = split(line, names); n > 0; n--) {
            rank[names[n]] = ranks
            floor[names[n]] = floors
            if (names[n] ~ /^adapters\/[a-z_]+\//) has_order[store_of(names[n])] = 1
        }
    }
}

# A library header that matches `names` may only be included by the files that match `users`.
function library(names, users) { users_of["^(" names ")"] = users }

function may_use_adapter(header) {
    return folder == "adapters" ||
        (path == "drover/main.c" && header == "adapters/adapters.h") ||
        # These kinds manage Qdrant itself, which needs no client library.
        (path ~ /^jobs\/qdrant\// && header ~ /^adapters\/qdrant\//)
}

function check_own(header,    other, is_same_store) {
    other = folder_of(header)
    is_same_store = store_of(other) != "" && store_of(other) == store_of(folder)
    if (other == folder || (is_same_store && !(store_of(folder) in has_order))) return
    if (other == "") {
        complain("\"" header "\" has no folder; write it from src/")
    } else if (!has_rank(other)) {
        complain("\"" header "\" is not in a folder of tools/layers.txt")
    } else if (header ~ /_private\.h$/) {
        complain("\"" header "\" is private to " other "/")
    } else if (rank[other] >= rank[folder]) {
        complain(folder " must not include \"" header "\", whose rank is not lower (tools/layers.txt)")
    } else if (top_of(other) == "adapters") {
        if (!is_same_store && !may_use_adapter(header)) {
            complain("adapters are reached through store/store.h, not \"" header "\"")
        }
    } else if (floor[other] == floor[folder] && top_of(other) != top_of(folder)) {
        complain(top_of(folder) " must not include \"" header "\", which is on the same floor")
    }
}

function check_library(header,    names) {
    for (names in users_of) {
        if (header ~ names && folder ~ /\/description$/) complain("a description must not need <" header ">")
        if (header ~ names && path !~ "^(" users_of[names] ")") complain("<" header "> belongs to " users_of[names])
    }
}

BEGIN {
    read_ranks()
    library("sqlite3.h", "base/sqlite[.]|adapters/sqlite/|engine/queue/db/")
    library("jansson.h", "base/json[.]")
    library("yaml.h", "base/yaml_read.c")
    library("zstd.h", "archive/")
    library("sodium.h", "base/base64.c|base/cipher.c|archive/keys/")
    library("grpc/|protobuf-c/|microhttpd.h", "api/")
    library("raft.h|raft/|uv.h", "raft/")
    library("openssl/", "tokenserver/|adapters/mongodb/|net/s3/|adapters/redis/tls.c|raft/transport")
    library("mongoc|bson", "adapters/mongodb/")
    library("hiredis", "adapters/redis/")
    library("mysql|mariadb|errmsg.h", "sql/mariadb/|adapters/manticore/")
    library("libpq", "sql/postgres/")
    library("curl/", "net/http/")
    library("expat.h", "net/s3/")
}

{
    file = $0
    path = substr(file, length(root) + 2)
    folder = folder_of(path)
    if (!has_rank(folder)) {
        complain("the folder \"" folder "\" has no rank; add it to tools/layers.txt")
        next
    }
    while ((getline line <file) > 0) {
        if (line !~ /^ *# *include *["<]/) continue
        split(line, part, /["<>]/)
        if (line ~ /include *"/) check_own(part[2])
        else check_library(part[2])
    }
    close(file)
}

END { exit bad }' >&2
echo "layers: every include goes down"
