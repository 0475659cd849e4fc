#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The cases of test_portable.sh, which has made the roots and the archive in $ROOTS. The servers run outside the roots.
set -u
project=$(cd "$(dirname "$0")/../../.." && pwd)
. "$project/tests/e2e/lib.sh"
. "$project/tests/support/debian_root.sh"
home='/opt/my tools'
debian_store=/etc/ssl/certs/ca-certificates.crt
rhel_store=/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem

# The user has no passwd entry, no home and no variables. Arguments may begin with NAME=VALUE.
inside() {
    env -i PATH=/usr/local/bin:/usr/bin:/bin AWS_EC2_METADATA_DISABLED=true \
        "$(command -v unshare)" --root "$root" --wd /tmp --setuid 4711 --setgid 4711 env "$@"
}
drover() { inside drover "$@"; }
postgres() { psql -XAtq "$postgres_url" -c "$1"; }
mysql() { "$mysql_client" --no-defaults --default-character-set=utf8mb4 -S "$top/mysql/sql.sock" -u root -N drover -e "$1"; }
redis() { redis-cli -p "$redis_port" --tls --cacert "$top/ca.crt" "$@"; }
mongo() { python3 -S "$support/mongo_tool.py" "$ROUTER" "$@"; }

make_certificates() {
    set -- req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2
    openssl "$@" -subj /CN=authority -keyout "$top/ca.key" -out "$top/ca.crt"
    openssl "$@" -subj /CN=server -keyout "$top/tls.key" -out "$top/tls.crt" -CA "$top/ca.crt" -CAkey "$top/ca.key" \
        -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1,DNS:db1
    chmod 755 "$top"
    chown "${SQL_SERVER_USER:-nobody}" "$top/tls.key"
}

start_servers() {
    "$support/sql_server.sh" start postgres "$top/postgres" --owner $$ \
        -c ssl=on -c "ssl_cert_file=$top/tls.crt" -c "ssl_key_file=$top/tls.key" >/dev/null || exit 1
    postgres_url=$(sed -n 's/^URL=//p' "$top/postgres/env")
    postgres "CREATE TABLE t AS SELECT id, md5(id::text) AS note FROM generate_series(1, 1000) id;
        ALTER TABLE t ADD PRIMARY KEY (id)"

    redis_port=$(reserve_port)
    redis-server --port 0 --tls-port "$redis_port" --bind 127.0.0.1 --save '' --dir "$top" --tls-auth-clients no \
        --tls-cert-file "$top/tls.crt" --tls-key-file "$top/tls.key" >"$top/redis.log" &
    pids=$!
    until_true 10 redis ping || exit 1
    for n in $(seq 100); do printf 'SET old:%s %s\nSET new:%s %s\n' "$n" "$n" "$n" "$n"; done | redis --raw >/dev/null

    mysql_url=''
    if why=$("$support/sql_server.sh" check mysql); then
        "$support/sql_server.sh" start mysql "$top/mysql" --owner $$ \
            "--ssl-ca=$top/ca.crt" "--ssl-cert=$top/tls.crt" "--ssl-key=$top/tls.key" >/dev/null || exit 1
        mysql_url=$(sed -n 's/^URL=//p' "$top/mysql/env")
        mysql_client=$(sed -n 's/^CLIENT=//p' "$top/mysql/env")
        mysql "CREATE TABLE t (id int PRIMARY KEY, note varchar(20) CHARSET koi8r); INSERT INTO t
            WITH RECURSIVE n (id) AS (SELECT 1 UNION SELECT id + 1 FROM n WHERE id < 1000) SELECT id, 'привет' FROM n"
    else
        skip "MySQL from the archive" "$why"
    fi

    ROUTER=''
    if why=$("$support/mongo_server.sh" available); then
        started=$("$support/mongo_server.sh" start "$top/mongo") || exit 1
        eval "$started"
        mongo fill app t 1 1000 >/dev/null
    else
        skip "MongoDB from the archive" "$why"
    fi
}

# The system's own tar unpacks it, without root. Then the folder becomes read-only.
unpack() {
    mount -t proc proc "$root/proc"
    lend_sqlite "$root"
    cp "$ROOTS"/drover-*.tar.gz "$root/tmp"
    install -d -o 4711 "$root$home"
    expect 0 "$name: the archive unpacks" -- inside sh -c "tar -C '$home' -xzf drover-*.tar.gz"
    folder=$home/$(ls "$root$home")
    mount --bind -o ro "$root$home" "$root$home"
    ln -s "$folder/bin/drover" "$root/usr/local/bin"
    echo '127.0.0.1 localhost db1' >"$root/etc/hosts"
    cp "$top/tls.crt" "$top/ca.crt" "$root/tmp"
    install -o 4711 "$top/tls.key" "$root/tmp"
    trust $debian_store
}

trust() { # trust [STORE]: only this file has the test's authority
    rm -f "$root$debian_store" "$root$rhel_store"
    [ $# = 0 ] || install -D -m 644 "$top/ca.crt" "$root$1"
}

test_first_use() {
    expect 0 "$name: README's first use" -- inside sh -ec "$(print_first_use)"
    same "$name: rows after the purge, the restore and the rollback" "$(grep -xE '[0-9]+' "$out" | xargs)" "19000 19001 20000"
    expect 11 "$name: a user with a home has the data folder there" /tmp/home/.local/state/drover -- \
        inside sh -c 'mkdir home; cd home; HOME=/tmp/home drover status 1'
}

# round_trip STORE LEFT COUNT DIGEST ARGUMENT...: COUNT and DIGEST are commands
round_trip() {
    store=$1 left=$2 count=$3 digest=$4
    shift 4
    before=$(eval "$digest")
    expect 0 "$name: purge on $store" -- drover "$@" --yes --data "$store"
    same "$name: what is left on $store" "$(eval "$count")" "$left"
    expect 0 "$name: rollback on $store" -- drover rollback 1 --yes --data "$store"
    same "$name: all is back on $store" "$(eval "$digest")" "$before"
}

test_stores() {
    round_trip postgres 600 'postgres "SELECT count(*) FROM t"' 'postgres "TABLE t ORDER BY id" | cksum' \
        sql purge --url "${postgres_url%@*}@db1:${postgres_url##*:}?sslmode=verify-full&sslrootcert=$debian_store" \
        --table t --where 'id <= 400'
    round_trip redis 100 'redis dbsize' 'redis --scan | sort | sed "s/^/GET /" | redis | cksum' \
        redis purge --url "rediss://db1:$redis_port" --match 'old:*'
    if [ -n "$mysql_url" ]; then
        round_trip mysql 600 'mysql "SELECT count(*) FROM t"' 'mysql "TABLE t ORDER BY id" | cksum' \
            sql purge --url "$mysql_url?ssl-mode=VERIFY_IDENTITY" --table t --where 'id <= 400'
        expect 0 "$name: character sets are converted" привет -- drover archive export 1 --format csv --data mysql
    fi
    [ -z "$ROUTER" ] || round_trip mongodb 600 'mongo count app t' 'mongo digest app t' \
        mongodb purge --url "mongodb://$ROUTER" --database app --collection t --filter '{"_id": {"$lte": 400}}'
}

look_at_redis() { inside "$@" drover redis purge --url "rediss://127.0.0.1:$redis_port" --match 'old:*' --dry-run; }
ask_daemon() { inside "$@" drover collection list --server "https://127.0.0.1:$port"; }
fails() { ! "$@" >"$out" 2>&1; }

# OpenSSL finds the store for Redis, and libcurl for the daemon.
test_certificates() {
    for client in look_at_redis ask_daemon; do
        for store in $debian_store $rhel_store; do
            trust "$store"
            expect 0 "$name: $client trusts $store" -- "$client"
        done
        truth "$name: $client prefers the user's store" fails "$client" SSL_CERT_FILE=/dev/null
        trust
        truth "$name: $client trusts nothing else" fails "$client"
        expect 0 "$name: $client trusts the user's store" -- "$client" SSL_CERT_FILE=/tmp/ca.crt
    done
    trust $debian_store
}

test_daemon() { # test_daemon GLIBC: "machine" or "archive"
    port=$(reserve_port)
    inside sh -c 'echo $$ >pid; exec drover "$@"' sh serve --data daemon --listen "127.0.0.1:$port" \
        --grpc-listen 127.0.0.1:0 --tls-cert tls.crt --tls-key tls.key 2>"$top/daemon.log" &
    job=$!
    until_true 10 ask_daemon || fail_with "$name: the daemon answers" "$top/daemon.log"
    pid=$(cat "$root/tmp/pid")
    same "$name: the process that was started is drover" "$(cat "/proc/$pid/comm")" drover
    sed -n 's|^[^/]*\(/.*\.so[.0-9]*\)$|\1|p' "/proc/$pid/maps" | sort -u >"$top/libraries"
    truth "$name: the archive's gRPC is loaded" grep -qF "$folder/lib/libgrpc" "$top/libraries"
    same "$name: glibc comes from the $1" "$(grep -qF "$folder/glibc/libc.so" "$top/libraries" && echo archive || echo machine)" "$1"
    same "$name: all other libraries come from the archive" \
        "$(grep -vF "$folder/" "$top/libraries" | grep -vE '/(ld-linux-x86-64|libc|libm|libresolv)\.so')" ""
    test_certificates
    kill -TERM "$pid"
    wait "$job"
    same "$name: the daemon handles SIGTERM" $? 0
}

test_hook() {
    echo '{"notify": {"command": "cp /proc/self/environ /tmp/environ"}}' >"$root/tmp/hook.json"
    expect 0 "$name: a purge with a hook" -- inside OPENSSL_CONF=/tmp/mine \
        drover --config hook.json sql purge --url sqlite:app.db --table sessions --where 'id < 9' --yes
    same "$name: the hook gets exactly the user's variables" "$(tr '\0' '\n' <"$root/tmp/environ" | sort)" \
        "$(inside OPENSSL_CONF=/tmp/mine env | sort)"
}

# Only the NSS module myhostname knows the names below "localhost".
test_names_and_zones() {
    set -- drover redis purge --url "rediss://cache.localhost:$redis_port?sni=db1" --match 'old:*' --dry-run
    echo 'hosts: files' >"$root/etc/nsswitch.conf"
    expect 5 "$name: a name is unknown without its NSS module" -- "$@"
    echo 'hosts: files myhostname' >"$root/etc/nsswitch.conf"
    expect 0 "$name: the machine's NSS module resolves it" -- "$@"

    set -- drover sql purge --url sqlite:app.db --table sessions --dry-run \
        --older-than 1d --column expires --column-timezone Test/Zone
    expect_error 4 "$name: an unknown time zone" INPUT column-timezone -- "$@"
    install -D -m 644 "$root/usr/share/zoneinfo/Asia/Tokyo" "$root/usr/share/zoneinfo/Test/Zone"
    expect 0 "$name: a time zone that only this machine has" -- "$@"
}

test_contents() {
    cd "$root$folder" || exit 1
    same "neither certificates nor time zones are bundled" "$(find . -name '*.pem' -o -name '*.crt' -o -name zoneinfo)" ""
    missing=$(for library in lib/*.so* glibc/*.so*; do echo "*/x86_64-linux-gnu/${library##*/}"; done |
        xargs dpkg-query --search | cut -d : -f 1 | sort -u | while read -r package; do
        grep -q "^$package [^ ]* [^ ]* " licenses/packages.txt && [ -s "licenses/$package.copyright" ] || echo "$package"
    done)
    same "every library has its licence, version and source" "$missing" ""
    truth "the LGPL is there" test -s licenses/common-licenses/LGPL-2.1
    cd "$ROOTS" || exit 1
}

make_certificates 2>/dev/null
start_servers
for system in bookworm:machine trixie:machine bullseye:archive busybox:archive; do
    name=${system%:*}
    root=$ROOTS/$name
    if [ ! -d "$root/etc" ]; then
        skip "the archive on $name" "Debian's mirror no longer has this release"
        continue
    fi
    unpack
    test_first_use
    test_stores
    test_daemon "${system#*:}"
    test_hook
    [ "$name" = busybox ] || test_names_and_zones
done
test_contents
"$support/mongo_server.sh" stop "$top/mongo"
finish
