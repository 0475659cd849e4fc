#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Size, libraries and start-up time of the core package, beside the program with everything linked in:
# bench_install.sh BUILD
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
"$(dirname "$0")/../packaging/deb.sh" "$1" "$work" >/dev/null
dpkg-deb -x "$work"/drover_*.deb "$work/core"
du -sh "$work"/drover_*.deb "$work/core"
for program in "$work/core/usr/bin/drover" "$1/drover"; do
    libraries=$(ldd "$program" | awk '/=>/ { print $3 }')
    echo "$program: $(echo "$libraries" | wc -l) libraries, $(echo "$libraries" | xargs du -Lch | tail -n 1)"
done
hyperfine --shell none --warmup 10 --runs 200 "$work/core/usr/bin/drover --version" "$1/drover --version"
