#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The servers and tools that Debian 12 does not have, from conda-forge.
#
#   conda.sh install [NAME...]   installs the missing ones, by default all, or does nothing without micromamba
#   conda.sh bin NAME            prints the folder of its programs, or else why there is none, and fails
#
# They are kept in the folder that server_cache.sh names. DROVER_TEST_NAME_BIN, such as
# DROVER_TEST_MONGODB_BIN, names another folder of programs, for example of another version.
set -eu
cache=$("$(dirname "$0")/server_cache.sh")

# NAME PACKAGE...
# "drivers" and "linters" bring Python 3.14, since conda-forge has no builds of them for 3.15 yet.
table='mongodb mongodb=8.0
mongo-tools mongo-tools=100
mysql mysql-server=8.4 mysql-client=8.4
newest-mysql mysql-server=9.6 mysql-client=9.6
newest-redis redis-server=8.8
valkey valkey-server=9
duckdb duckdb-cli=1.5
seaweedfs seaweedfs=4.18
minio minio-server=2025.01 minio-client
postgres postgresql=18
kubernetes kubernetes-server=1.34 kubernetes-helm=4 etcd=3.4
opensearch opensearch=3.5
drivers django=6 psycopg2=2.9 mysqlclient=2.2 pymysql=1 pyyaml=6 jsonschema=4 python=3.14
linters mypy=1.20 flake8=7 python=3.14
actionlint actionlint=1.7'
# Only for `make soak`, `make bench` and `make release`, and installed only by name.
named_only='newest-mongodb mongodb=8.3
opensearch-2 opensearch=2.19 openjdk=21
opensearch-py opensearch-py=2.5
hatchling hatchling=1 python=3.15'

look_up() { # NAME: sets $packages, $prefix and $given
    packages=$(printf '%s\n' "$table" "$named_only" | sed -n "s/^$1 //p")
    [ -n "$packages" ] || { echo "conda.sh: unknown server '$1'" >&2; exit 2; }
    prefix=$cache/$(echo "${packages%% *}" | tr '=' -)
    given=$(printenv "DROVER_TEST_$(echo "$1" | tr '[:lower:]-' '[:upper:]_')_BIN" || true)
}

# The mark is written last, so an interrupted installation is repeated.
is_installed() { [ "$(cat "$prefix/installed" 2>/dev/null)" = "$packages" ]; }

install_one() { # NAME
    look_up "$1"
    if [ -n "$given" ] || is_installed; then return; fi
    echo "installing from conda-forge: $packages" >&2
    rm -rf "$prefix"
    # shellcheck disable=SC2086
    micromamba create --yes --quiet --root-prefix "$cache/root" --prefix "$prefix" \
        --override-channels --channel conda-forge $packages
    echo "$packages" >"$prefix/installed"
}

case ${1:-} in
install)
    command -v micromamba >/dev/null || exit 0
    mkdir -p "$cache"
    exec 9>"$cache/lock"
    flock 9
    shift
    names=${*:-$(echo "$table" | cut -d ' ' -f 1)}
    for name in $names; do install_one "$name"; done
    ;;
bin)
    look_up "${2:-}"
    if [ -n "$given" ]; then
        echo "$given"
    elif is_installed; then
        echo "$prefix/bin"
    else
        echo "${packages%% *} is not installed; put micromamba on PATH and run tests/support/conda.sh install"
        exit 1
    fi
    ;;
*)
    sed -n '3,9s/^# \{0,1\}//p' "$0" >&2
    exit 2
    ;;
esac
