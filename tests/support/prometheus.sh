#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Prints the path of promtool or prometheus-alertmanager, or fails. "install" unpacks both from Debian's packages, if apt
# can get those. conda-forge's Prometheus has no promtool, and installing Debian's packages would start their servers.
set -eu
cache=$("$(dirname "$0")/server_cache.sh")/promtool
PATH=$PATH:$cache/usr/bin

# unpack PROGRAM PACKAGE...: takes the program from the first package that exists.
unpack() {
    program=$1
    shift
    for package; do
        if ! command -v "$program" >/dev/null && apt-get -qq download "$package" 2>/dev/null; then
            dpkg-deb --fsys-tarfile ./*.deb | tar -x "./usr/bin/$program" ./usr/share
            rm ./*.deb
        fi
    done
}

if [ "$1" != install ]; then
    command -v "$1"
elif command -v apt-get >/dev/null; then
    mkdir -p "$cache"
    cd "$cache"
    unpack promtool promtool prometheus
    unpack prometheus-alertmanager prometheus-alertmanager
fi
