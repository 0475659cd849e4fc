#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Print the version of this checkout. With a tag, fail unless it is "v" and that version: version.sh [TAG]
set -eu
version=$(sed -n 's/^#define DROVER_VERSION "\(.*\)"$/\1/p' "$(dirname "$0")/../src/base/version.h")
if [ $# -gt 0 ] && [ "$1" != "v$version" ]; then
    echo "version.sh: the tag is '$1', but src/base/version.h asks for v$version" >&2
    exit 1
fi
echo "$version"
