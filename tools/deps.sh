#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Install the Debian packages a task needs: `tools/deps.sh build [test] [check] [demo] [bench]`.
# Says nothing and touches nothing when all of them are there.
set -eu
want=""
for task in "$@"; do
    case "$task" in
    build) want="$want gcc libc6-dev make cmake pkg-config libsqlite3-dev libjansson-dev libyaml-dev libzstd-dev libxxhash-dev libsodium-dev libunistring-dev tzdata libhiredis-dev libmicrohttpd-dev libmongoc-dev libssl-dev libmariadb-dev libpq-dev libcurl4-openssl-dev libexpat1-dev libraft-dev libuv1-dev libgrpc-dev libprotobuf-c-dev protobuf-c-compiler" ;;
    test) want="$want git ccache debootstrap zsh fish ninja-build mold libfaketime libcmocka-dev clang libclang-rt-dev sqlite3 jq python3 redis-server redis-tools curl mariadb-server mariadb-plugin-spider mariadb-client postgresql postgresql-client nodejs npm openssl iproute2 nutcracker pgbouncer sysbench python3-yaml python3-jsonschema python3-django python3-psycopg2 python3-mysqldb chromium fonts-dejavu-core" ;;
    check) want="$want clang-format clang-tidy cppcheck flake8 mypy shellcheck clang libclang-rt-dev" ;;
    package) want="$want dpkg-dev" ;;
    demo) want="$want sqlite3" ;;
    bench) want="$want hyperfine percona-toolkit python3-pymysql etcd-server etcd-client" ;;
    *) echo "deps.sh: unknown task '$task'" >&2; exit 2 ;;
    esac
done
missing=""
for package in $want; do
    state=$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null || true)
    # The makers of Node.js ship npm inside their own package, which Debian's npm cannot stand beside.
    if [ "$package" = npm ] && command -v npm >/dev/null; then state=installed; fi
    [ "$state" = installed ] || missing="$missing $package"
done
[ -n "$missing" ] || exit 0
command -v apt-get >/dev/null || {
    echo "deps.sh: install these first (no apt-get here):$missing" >&2
    exit 1
}
sudo=""
if [ "$(id -u)" != 0 ]; then
    command -v sudo >/dev/null || {
        echo "deps.sh: as root: apt-get install --no-install-recommends$missing" >&2
        exit 1
    }
    sudo=sudo
fi
echo "installing:$missing" >&2
export DEBIAN_FRONTEND=noninteractive
log=$(mktemp)
# shellcheck disable=SC2086
if ! { $sudo apt-get update && $sudo apt-get install -y --no-install-recommends $missing; } >"$log" 2>&1; then
    tail -n 20 "$log" >&2
    rm -f "$log"
    exit 1
fi
rm -f "$log"
