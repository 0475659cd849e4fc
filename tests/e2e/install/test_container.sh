#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only no-build network
# The Containerfile builds drover from a checkout, and the image runs (`make soak`). It compiles without optimisation, to
# save time. test_release.sh tests the images that are made from packages.
set -u
project=$(cd "$(dirname "$0")/../../.." && pwd)
. "$project/tests/support/debian_root.sh"
command -v micromamba >/dev/null || skip_all "micromamba is not on PATH"
enter_namespaces "$@"
set -- .
. "$project/tests/e2e/lib.sh"
. "$project/tests/e2e/install/image_lib.sh"
architecture=$(dpkg --print-architecture)

# The build downloads its compiler, so it has to trust the authorities that this machine trusts.
authorities=/usr/local/share/ca-certificates
"$project/packaging/image.sh" "$architecture" "$project" "$ROOTS/drover" --volume "$authorities:$authorities:ro" \
    --build-arg CMAKE_FLAGS=-DCMAKE_C_FLAGS_RELWITHDEBINFO=-O0 || exit 1
test_image "$architecture" "$ROOTS/drover.oci.tar"
finish
