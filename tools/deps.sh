#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Install the Debian packages a task needs: `tools/deps.sh build [test] [check] [demo] [bench]`.
# Says nothing and touches nothing when all of them are there.
# For `build` alone, the libraries of optional parts may stay missing. Without apt it checks only for
# programs, and CMake names the missing libraries.
set -eu
want=""
optional=""
libraries="libhiredis-dev libmicrohttpd-dev libmongoc-dev libssl-dev libmariadb-dev libpq-dev libcurl4-openssl-dev libexpat1-dev libraft-dev libuv1-dev libgrpc-dev libprotobuf-c-dev protobuf-c-compiler"
for task in "$@"; do
    case "$task" in
    build) want="$want gcc libc6-dev make cmake pkg-config libsqlite3-dev libjansson-dev libyaml-dev libzstd-dev libxxhash-dev libsodium-dev libunistring-dev tzdata" ;;
    test) want="$want git ccache debootstrap zsh fish ninja-build mold libfaketime libcmocka-dev clang libclang-rt-dev sqlite3 jq python3 redis-server redis-tools curl mariadb-server mariadb-plugin-spider mariadb-client postgresql postgresql-client nodejs npm openssl iproute2 nutcracker pgbouncer sysbench python3-yaml python3-jsonschema python3-django python3-psycopg2 python3-mysqldb chromium fonts-dejavu-core" ;;
    check) want="$want clang-format clang-tidy cppcheck flake8 mypy shellcheck clang libclang-rt-dev" ;;
    package) want="$want dpkg-dev patchelf" ;;
    demo) want="$want sqlite3" ;;
    bench) want="$want hyperfine time percona-toolkit sysbench python3-pymysql python3-psycopg2 python3-mysqldb etcd-server etcd-client" ;;
    *) echo "deps.sh: unknown task '$task'" >&2; exit 2 ;;
    esac
done
case " $* " in
" build ") optional=$libraries ;;
*" build "*) want="$want $libraries" ;;
esac

# Prints those of the packages that are not installed.
find_missing() {
    for package in "$@"; do
        state=$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null || true)
        # The makers of Node.js ship npm inside their own package, which Debian's npm cannot stand beside.
        if [ "$package" = npm ] && command -v npm >/dev/null; then state=installed; fi
        [ "$state" = installed ] || printf ' %s' "$package"
    done
}

# need_program DESCRIPTION NAME...: one of the names must be on PATH.
need_program() {
    description=$1
    shift
    for program in "$@"; do
        if command -v "${program%% *}" >/dev/null; then return; fi
    done
    echo "deps.sh: install $description first" >&2
    code=1
}

become_root() {
    sudo=""
    [ "$(id -u)" != 0 ] || return 0
    sudo=sudo
    command -v sudo >/dev/null && sudo apt-get --version >/dev/null
}

apt_install() {
    $sudo apt-get install -y --no-install-recommends "$@" >>"$log" 2>&1
}

# One package that apt does not have would fail them all, so the second attempt takes them one by one.
install_optional() {
    if ! apt_install --no-remove "$@" && [ $# -gt 1 ]; then
        for package in "$@"; do apt_install --no-remove "$package" || true; done
    fi
}

if ! command -v apt-get >/dev/null || ! command -v dpkg-query >/dev/null; then
    code=0
    case " $* " in *" build "*)
        need_program "cmake 3.25 or later" cmake
        need_program pkg-config "${PKG_CONFIG:-pkg-config}" pkgconf
        need_program "a C compiler (gcc or clang)" "${CC:-cc}" gcc clang
        ;;
    esac
    case " $* " in *" demo "*) need_program "the program sqlite3" sqlite3 ;; esac
    exit "$code"
fi

# Optional packages that could not be installed. They are tried again after a day, or after `make clean`.
given_up=${DEPS_FOLDER:-build}/not-installed.txt
# shellcheck disable=SC2086
missing=$(find_missing $want) optional=$(find_missing $optional)
if [ -z "$missing" ] && [ -n "$(find "$given_up" -mtime -1 2>/dev/null)" ]; then
    # shellcheck disable=SC2086
    printf '%s\n' $optional | grep -qvxFf "$given_up" || exit 0
fi
[ -n "$missing$optional" ] || exit 0

log=$(mktemp)
trap 'rm -f "$log"' EXIT
# shellcheck disable=SC2086
if become_root; then
    echo "installing:$missing$optional" >&2
    export DEBIAN_FRONTEND=noninteractive
    $sudo apt-get update >"$log" 2>&1 || true # the lists that are there may be good enough
    if [ -n "$missing" ] && ! apt_install $missing; then
        tail -n 20 "$log" >&2
        exit 1
    fi
    [ -z "$optional" ] || install_optional $optional
elif [ -n "$missing" ]; then
    echo "deps.sh: as root: apt-get install --no-install-recommends$missing$optional" >&2
    exit 1
fi
# shellcheck disable=SC2086
optional=$(find_missing $optional)
if [ -n "$optional" ]; then
    echo "deps.sh: could not install these optional packages:$optional" >&2
    # shellcheck disable=SC2086
    (mkdir -p "${given_up%/*}" && printf '%s\n' $optional >"$given_up") 2>/dev/null || true
fi
