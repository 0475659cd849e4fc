#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: idle network builds=test_raft
# src/raft builds with the libraft of the other Debian release, and peers of both work together and open each
# other's folders: test_other_libraft.sh BUILD
set -eu
cd "$(dirname "$0")/../../.."
build=$(cd "$1" && pwd)
skip() {
    echo "SKIP the other libraft: $1"
    echo "0 passed, 0 failed, 1 skipped"
    exit 0
}
case $(pkg-config --modversion raft) in
0.15.*) release=trixie packages="libraft-dev libraft0 libc6" ;; # it needs its own C library
*) release=bookworm packages="libraft-dev libraft2" ;;
esac
other=$PWD/build/libraft-$release

download() {
    # shellcheck disable=SC2016
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    mkdir -p "$work/lists/partial"
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $release main" >"$work/sources.list"
    set -- -qq -o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::Lists="$work/lists" \
        -o Dir::State::Status=/dev/null -o Dir::Cache="$work" -o Acquire::Languages=none -o APT::Sandbox::User="$(id -un)"
    apt-get "$@" --error-on=any update || skip "Debian's mirror cannot be reached"
    # shellcheck disable=SC2086
    (cd "$work" && apt-get "$@" download $packages)
    for package in "$work"/*.deb; do dpkg-deb -x "$package" "$other"; done
    touch "$other/whole"
}
[ -f "$other/whole" ] || download

libraries=$other/usr/lib/$(cc -print-multiarch)
loader=$(find "$libraries" -name 'ld-linux*')
link() { # link NAME: these sources come before their twins in libdrover.a
    # shellcheck disable=SC2046
    cc -Wall -Werror -D_GNU_SOURCE -DDROVER_FAULTS -isystem "$other/usr/include" -Isrc -Itests -I"$build/generated" \
        -o "$other/$1" "tests/raft/$1.c" src/raft/*.c "$build/libdrover.a" "$libraries/libraft.so" -lm -lunistring \
        $(pkg-config --libs cmocka jansson yaml-0.1 libuv libssl libcrypto libxxhash libzstd libsodium sqlite3) \
        -Wl,--as-needed,--allow-shlib-undefined,--disable-new-dtags,-rpath,"$libraries" ${loader:+"-Wl,-I,$loader"}
}
link test_raft_filter
link raft_peer
"$other/test_raft_filter"
RAFT_OTHER_PEER=$other/raft_peer tests/one.sh 900 "$build/test_raft"
