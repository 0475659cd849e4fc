#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Prints the path of promtool, or fails. "install" unpacks it from Debian's package, if apt can get that.
# conda-forge's Prometheus has no promtool, and installing Debian's would start a server.
set -eu
cache=$("$(dirname "$0")/server_cache.sh")/promtool
PATH=$PATH:$cache/usr/bin
if [ "${1:-}" != install ]; then
    command -v promtool
elif ! command -v promtool >/dev/null && command -v apt-get >/dev/null; then
    mkdir -p "$cache"
    cd "$cache"
    if apt-get -qq download promtool 2>/dev/null || apt-get -qq download prometheus 2>/dev/null; then
        dpkg-deb --fsys-tarfile ./*.deb | tar -x ./usr/bin/promtool
        rm ./*.deb
    fi
fi
