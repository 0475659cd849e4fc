#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# List packages of a Debian system, by default all, with their versions and licences: libraries.sh ROOT [PACKAGE...]
set -eu
root=$1
shift

# The fields of a machine-readable copyright file, except those about Debian's own packaging.
find_declared() { # find_declared FILE
    awk '/^Files:/ { is_upstream = $2 !~ /^debian\// }
        /^[ \t]*$/ { is_upstream = 0 }
        is_upstream && sub(/^License: */, "") { print }' "$1"
}

# The other files are prose. They point to Debian's copy of a common licence, or quote a short one.
find_in_prose() { # find_in_prose FILE
    text=$(tr -s '[:space:]' ' ' <"$1")
    printf '%s\n' "$text" | grep -oP 'common-licenses/\K[A-Za-z]+(-[0-9]+(\.[0-9]+)?)?' || true
    case $text in *"Apache License Version 2.0"*) echo Apache-2.0 ;; esac
    case $text in *"GNU Lesser General Public License"*) echo LGPL ;; esac
    case $text in *"Permission is hereby granted, free of charge"*) echo MIT ;; esac
    case $text in *"Redistribution and use in source and binary forms"*) echo BSD-style ;; esac
    case $text in *"Permission to use, copy, modify"*) echo ISC-style ;; esac
    case $text in *"public domain"*) echo public-domain ;; esac
}

echo "# The licences are those that a package's copyright file names. That file says which covers what, and has the terms."
echo "# package version source source-version licences"
packages=$(dpkg-query --admindir "$root/var/lib/dpkg" --show \
    --showformat '${Package} ${Version} ${source:Package} ${source:Version}\n' "$@")
echo "$packages" | while read -r package versions; do
    copyright=$root/usr/share/doc/$package/copyright
    [ -s "$copyright" ] || { echo "libraries.sh: $package has no copyright file" >&2; exit 1; }
    if grep -q '^Format:' "$copyright"; then
        licences=$(find_declared "$copyright")
    else
        licences=$(find_in_prose "$copyright")
    fi
    echo "$package $versions $(echo "${licences:-other}" | awk 'NF && !seen[$0]++' | paste -sd ';' | sed 's/;/; /g')"
done
