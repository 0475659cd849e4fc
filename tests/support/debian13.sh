#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Debian 13's MariaDB, and its PostgreSQL with TimescaleDB. They are unpacked with their libraries into the folder that
# server_cache.sh names, so the system's own packages stay as they are.
#
#   debian13.sh install                   downloads them once; does nothing without Debian's mirror or patchelf
#   debian13.sh bin mariadb|timescaledb   prints the folder of its programs, or else why there is none, and fails
#
# DROVER_TEST_MARIADB_BIN and DROVER_TEST_TIMESCALEDB_BIN name other folders of programs.
set -eu
root=$("$(dirname "$0")/server_cache.sh")/debian-13
packages='mariadb-server mariadb-plugin-spider postgresql-17-timescaledb'

# The mark is written last, so an interrupted installation is repeated.
is_installed() { [ "$(cat "$root/installed" 2>/dev/null)" = "$packages" ]; }

private_apt() {
    apt-get -qq -o Dir::Etc::SourceList="$root/apt/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State="$root/apt" \
        -o Dir::State::status=/dev/null -o Dir::Cache="$root/apt" -o Acquire::Languages=none -o Acquire::Retries=3 "$@"
}

unpack() { # MIRROR
    mkdir -p "$root/apt/lists/partial" "$root/apt/archives/partial"
    echo "deb [target=Packages signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $1 trixie main" \
        >"$root/apt/sources.list"
    private_apt update
    # shellcheck disable=SC2086
    private_apt install --download-only --no-install-recommends $packages
    for package in "$root"/apt/archives/*.deb; do
        case ${package##*/} in libllvm* | libz3* | *perl* | locales*) ;; *) dpkg-deb --extract "$package" "$root" ;; esac
    done
    rm -r "$root/apt" "$root"/usr/lib/postgresql/*/lib/llvmjit.so
}

relocate() {
    set -- "$root"/usr/lib/*-linux-gnu/ld-linux*.so.*
    for program in "$root"/usr/lib/postgresql/*/bin/* "$root/usr/sbin/mariadbd" "$root/usr/bin/my_print_defaults"; do
        patchelf --set-interpreter "$1" --force-rpath --set-rpath "${1%/*}" "$program"
    done
}

case "$*" in
install)
    if is_installed || ! command -v apt-get >/dev/null || ! command -v patchelf >/dev/null; then exit 0; fi
    # shellcheck disable=SC2016
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' | head -n 1)
    [ -n "$mirror" ] || exit 0
    mkdir -p "${root%/*}"
    exec 9>"$root.lock"
    flock 9
    ! is_installed || exit 0
    echo "unpacking from Debian 13: $packages" >&2
    rm -rf "$root"
    unpack "$mirror"
    relocate
    echo "$packages" >"$root/installed"
    ;;
"bin mariadb" | "bin timescaledb")
    ! printenv "DROVER_TEST_$(echo "$2" | tr '[:lower:]' '[:upper:]')_BIN" || exit 0
    is_installed || { echo "Debian 13's $2 is not unpacked; run tests/support/debian13.sh install"; exit 1; }
    if [ "$2" = mariadb ]; then echo "$root/usr/sbin"; else echo "$root"/usr/lib/postgresql/*/bin; fi
    ;;
*)
    sed -n '3,9s/^# \{0,1\}//p' "$0" >&2
    exit 2
    ;;
esac
