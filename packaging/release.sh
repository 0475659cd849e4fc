#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Make everything that a release has in FOLDER/release: release.sh FOLDER
#
# Each architecture is compiled once, in a Debian 12 of its own below FOLDER/release-roots. A later call compiles only
# what changed; remove that folder to get Debian's updates. FOLDER/release exists only if everything was made.
set -eu
umask 022
here=$(cd "$(dirname "$0")" && pwd)
version=$("$here/version.sh")
mkdir -p "$1"
build=$(cd "$1" && pwd)
output=$build/release.partial

add_chart() {
    tar -C "$here" --sort=name --owner=0 --group=0 --numeric-owner --transform 's/^helm/drover/' -I 'gzip -n' \
        -cf "$output/drover-$version.tgz" helm
}

add_python_client() {
    "$here/../tests/support/conda.sh" install hatchling
    programs=$("$here/../tests/support/conda.sh" bin hatchling) || { echo "release.sh: $programs" >&2; exit 1; }
    (cd "$here/../clients" && "$programs/hatchling" build --directory "$output")
}

add_architecture() { # add_architecture DEBIAN_NAME KERNEL_NAME
    root=$build/release-roots/$1
    packages=$root/build/packages
    rm -rf "$packages"
    "$here/build_root.sh" "$root" "$1" env ${DEBFULLNAME:+"DEBFULLNAME=$DEBFULLNAME"} ${DEBEMAIL:+"DEBEMAIL=$DEBEMAIL"} \
        make package portable B=/build ${JOBS:+"JOBS=$JOBS"} CMAKE_FLAGS=-DDROVER_REQUIRE_PARTS=ON
    archive=drover-$version-linux-$2
    mv "$packages/$archive.tar.gz" "$output"
    tar -xOf "$output/$archive.tar.gz" "drover-$version/licenses/packages.txt" >"$output/$archive.libraries.txt"
    echo "building the image for $1" >&2
    "$here/emulate.py" unshare --pid --fork --kill-child --mount-proc \
        "$here/image.sh" "$1" "$packages" "$output/drover-$version-image-$2"
    mv "$packages"/*.deb "$output"
}

rm -rf "$output" "$build/release"
mkdir "$output"
add_chart
add_python_client
add_architecture amd64 x86_64
add_architecture arm64 aarch64
sums=$(cd "$output" && sha256sum -- *)
echo "$sums" >"$output/SHA256SUMS"
mv "$output" "$build/release"
echo "the release is in $build/release"
