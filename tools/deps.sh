#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Installs the Debian packages that tasks need: deps.sh TASK...
# The tasks are build, demo, test, test-all, check, package, release and bench.
#
# Says nothing and touches nothing when all packages are there. On a terminal, it asks before it uses sudo, so
# name all tasks in one call. For `build` and `demo`, the libraries of optional parts may stay missing. Without apt
# it checks only for programs, and CMake names the missing libraries. The compiler, CMake, Python and Node.js
# are not Debian's; see toolchain.sh. With DEB_HOST_ARCH=arm64, `build` installs that architecture's libraries.
set -eu
# shellcheck source=tools/versions.sh
. "${0%/*}/versions.sh"
want=""
optional=""
libraries="libhiredis-dev libmicrohttpd-dev libmongoc-dev libssl-dev libmariadb-dev libpq-dev libcurl4-openssl-dev libexpat1-dev libraft-dev libuv1-dev libgrpc-dev libprotobuf-c-dev protobuf-c-compiler"
for_tests="ninja-build mold libcmocka-dev libfaketime sqlite3 jq python3 python3-yaml redis-server redis-tools curl mariadb-server mariadb-client postgresql postgresql-client openssl iproute2 git"
clang="clang-$CLANG_VERSION libclang-rt-$CLANG_VERSION-dev"
case $(cat /etc/debian_version 2>/dev/null) in
12*) repack=postgresql-15-repack ;;
13*) repack=postgresql-17-repack ;;
*) repack="" ;;
esac
for task in "$@"; do
    case "$task" in
    build) want="$want gcc libc6-dev make pkg-config libsqlite3-dev libjansson-dev libyaml-dev libzstd-dev libxxhash-dev libsodium-dev libunistring-dev tzdata" ;;
    test) want="$want $for_tests" ;;
    test-all) want="$want $for_tests $repack ccache debootstrap patchelf zsh fish $clang mariadb-plugin-spider nutcracker pgbouncer sysbench chromium fonts-dejavu-core" ;;
    check) want="$want clang-format-$CLANG_VERSION clang-tidy-$CLANG_VERSION shellcheck $clang" ;;
    package) want="$want dpkg-dev patchelf" ;;
    release) want="$want mmdebstrap qemu-user-static buildah" ;;
    demo) want="$want sqlite3 ninja-build" ;;
    bench) want="$want hyperfine time percona-toolkit sysbench etcd-server etcd-client" ;;
    *) echo "deps.sh: unknown task '$task'" >&2; exit 2 ;;
    esac
done
case " $* " in
" build " | " build demo " | " demo build ") optional=$libraries ;;
*" build "*) want="$want $libraries" ;;
esac

for_arm64() { echo "$*" | sed -E 's/lib[^ ]*-dev/&:arm64/g'; }
if [ "${DEB_HOST_ARCH:-}" = arm64 ] && [ "$(uname -m)" != aarch64 ]; then
    want="$(for_arm64 "$want" libgcc-12-dev) pkgconf:arm64 binutils-aarch64-linux-gnu clang-$CLANG_VERSION"
    want=$(echo "$want" | sed 's/ pkg-config / /')
    optional=$(for_arm64 "$optional")
fi

# Prints those of the packages that are not installed, each once.
find_missing() {
    seen=""
    for package in "$@"; do
        case "$seen " in *" $package "*) continue ;; esac
        seen="$seen $package"
        state=$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null || true)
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
    echo "deps.sh: install $description" >&2
    code=1
}

# Without a terminal, the answer is yes. With one, it is no unless the user types y or yes.
may_use_sudo() {
    [ -t 0 ] || return 0
    question="${missing:+These packages are needed:$missing
}${optional:+These packages are optional:$optional
}Install them with sudo apt-get? [y/N] "
    if [ -t 2 ]; then printf %s "$question" >&2; else printf %s "$question" >/dev/tty || return 1; fi
    read -r answer || { echo >&2; return 1; }
    case $answer in [Yy] | [Yy][Ee][Ss]) ;; *) return 1 ;; esac
}

become_root() {
    sudo=""
    [ "$(id -u)" != 0 ] || return 0
    sudo=sudo
    command -v sudo >/dev/null && may_use_sudo && sudo apt-get --version >/dev/null
}

# sudo drops DEBIAN_FRONTEND. With no input, a package cannot wait for the answer to a question in the log.
apt_install() {
    $sudo apt-get install -y --no-install-recommends "$@" </dev/null >>"$log" 2>&1
}

# One package that apt does not have would fail them all, so the second attempt takes them one by one.
install_optional() {
    if ! apt_install --no-remove "$@" && [ $# -gt 1 ]; then
        for package in "$@"; do apt_install --no-remove "$package" || true; done
    fi
}

code=0
case " $* " in *" build "*)
    need_program "cmake, for example by running: tools/toolchain.sh cmake" cmake
    ;;
esac
if ! command -v apt-get >/dev/null || ! command -v dpkg-query >/dev/null; then
    case " $* " in *" build "*)
        need_program pkg-config "${PKG_CONFIG:-pkg-config}" pkgconf
        need_program "a C compiler (GCC $GCC_VERSION or Clang $CLANG_VERSION)" "${CC:-cc}" gcc clang
        ;;
    esac
    case " $* " in *" demo "*) need_program "the program sqlite3" sqlite3 ;; esac
    exit "$code"
fi
[ "$code" = 0 ] || exit "$code"

# Optional packages that were declined or failed. They are tried again after a day, or after `make clean`.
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
else
    echo "deps.sh: to install the missing packages, run as root:" >&2
    echo "    apt-get update && apt-get install --no-install-recommends$missing$optional" >&2
    [ -z "$missing" ] || exit 1
fi
# shellcheck disable=SC2086
optional=$(find_missing $optional)
if [ -n "$optional" ]; then
    echo "deps.sh: going on without these optional packages:$optional" >&2
    # shellcheck disable=SC2086
    (mkdir -p "${given_up%/*}" && printf '%s\n' $optional >"$given_up") 2>/dev/null || true
fi
