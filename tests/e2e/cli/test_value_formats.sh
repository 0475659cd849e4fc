#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Values as people write them, through the program: units, zones, saved files and long lists.
set -u
. "$(dirname "$0")/../lib.sh"
make_cluster 200
drop() { "$drover" tenant drop --url "sqlite:$top/cluster/cluster.db" --database acme "$@"; }
windows() { sed 's/$/ \r/' | iconv -f UTF-8 -t UTF-16; }
from() { # from FILE COMMAND...
    input=$1
    shift
    "$@" <"$top/$input"
}

# --- units ---
expect 0 "weeks as days" '"archive_days": 14' -- drop --archive-days 2w --batch-bytes 4MB --dry-run --json
expect_error 2 "a part of a day" USAGE '--archive-days' '36h' -- drop --archive-days 36h --dry-run
expect 4 "a mistake names the option" '--batch-max: ' -- drop --batch-max 2M --dry-run
touch "$top/a.db"
expect 0 "a table" -- "$drover" table create logs --columns 'id BIGINT PRIMARY KEY' --shards 2 --rf 1 \
    --node "sqlite:$top/a.db" --give-up 5m --yes
expect 4 "a grace period needs a unit" '7d' -- "$drover" table drop logs --grace-period 7 --yes
hold_s='[.step_list[].query | fromjson | .hold_s // empty]'
expect_json 0 "a hold with a unit" "$hold_s == [604800]" -- "$drover" table drop logs --grace-period 1w --dry-run
holds "needs no warning" '.warnings == []'
expect 4 "a bare age" '30d' -- "$drover" cleanup --older-than 30 --dry-run
expect 4 "minutes or months" '180d.*6min' -- "$drover" table drop logs --grace-period 6m --yes

# --- lists ---
seq 5000 | windows >"$top/ids"
# shellcheck disable=SC2046
"$drover" table route logs $(seq 5000) >"$top/routes"
expect 0 "ids from standard input" '^5000: shard' -- from ids "$drover" table route logs -
truth "are routed like words" cmp -s "$out" "$top/routes"
expect_error 4 "no ids" INPUT -- "$drover" table route logs -
expect 0 "a dash as an id" '^-: shard' -- "$drover" table route logs -- -
printf ' \r\n\n' >"$top/blank"
expect_error 4 "no names are not all names" INPUT '^drover: --table: ' -- from blank drop --table - --yes
echo orders | windows >"$top/names"
expect 0 "names from standard input" 'orders' -- from names drop --table - --dry-run

# --- a job saved on Windows, planned in one zone and read in another ---
fresh
job clean '{"kind":"tenant.drop","store":"@","database":"acme","tuning":{"rate":"10k","quiet":["08:00-18:00"]}}'
windows <"$top/clean" >"$top/saved"
expect 0 "UTF-16 from a file" -- env TZ=Asia/Kolkata "$drover" plan "$top/saved" --save
expect 0 "and from standard input" -- from saved "$drover" plan -
expect 0 "the zone stays" 'Asia/Kolkata' -- env TZ=America/Denver "$drover" tune 1 --concurrency 2 --json
truth "the rate has its unit" grep -q '"rate": 10000' "$out"
printf '{"note":"caf\351"}' >"$top/latin"
expect 4 "another encoding is named" 'UTF-8' -- "$drover" plan "$top/latin"

# --- accents ---
job decomposed '{"kind":"tenant.drop","store":"@","database":"cafe\u0301"}'
expect 11 "decomposed accents are named" 'NFD' -- "$drover" plan "$top/decomposed"
printf '%s\n' '{"protect":["caf\u00e9"]}' | windows >"$top/config"
expect_error 3 "both spellings are protected" REFUSED '"café"' -- "$drover" plan "$top/decomposed" --config "$top/config"

# --- token files and a daemon ---
token=admin-0123456789abcdef
echo "admin:$token" | windows >"$top/tokens"
echo "$token" | windows >"$top/token"
chmod 600 "$top/tokens" "$top/token"
port=$(reserve_port)
"$drover" serve --listen "127.0.0.1:$port" --tokens "$top/tokens" >"$top/serve.out" 2>&1 &
pids="$pids $!"
collection() { "$drover" collection "$@" --server "http://127.0.0.1:$port" --token-file "$top/token"; }
truth "the daemon starts" until_true 60 curl -fs "http://127.0.0.1:$port/readyz"
expect 0 "token files saved on Windows" -- collection create c --shards 2 --timeout 1m
expect 0 "thousands of ids" '^5000: shard' -- from ids collection route c -
echo '{"rate":"2k"}' | windows >"$top/body"
expect 0 "a body saved on Windows" '"rate":2000' -- curl -sS -H "Authorization: Bearer $token" \
    -H 'Content-Type: application/json' --data-binary "@$top/body" "http://127.0.0.1:$port/operations/1/tune"
finish
