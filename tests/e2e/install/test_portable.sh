#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only network
# The portable archive on systems where nothing was installed for it: Debian 12 and 13, Debian 11 with its older glibc,
# and BusyBox without any library. test_portable.sh [BUILD], whose target "installed" must be built (`make soak`).
#
# This script downloads the systems. portable_cases.sh then tests in them, without a network beyond loopback.
set -eu
project=$(cd "$(dirname "$0")/../../.." && pwd)
. "$project/tests/support/debian_root.sh"
enter_namespaces "$@"
build=$(cd "${1:-$project/build/test}" && pwd)
cd "$ROOTS"
"$project/packaging/portable.sh" "$build" .

# Installs only these packages, without those that they need.
add_packages() { # add_packages ROOT PACKAGE...
    into=$1
    shift
    in_root "$into" "cd /tmp; apt-get download -qq $*; dpkg --force-depends --install ./*.deb; rm ./*.deb" >log 2>&1 ||
        { cat log; exit 1; }
}

make_root bookworm bookworm
make_root trixie trixie
log=$(make_root bullseye bullseye) || { echo "$log"; exit 1; } # in a subshell, so that only its cases are skipped
for release in bookworm trixie bullseye; do
    [ ! -d $release/etc ] || add_packages $release libnss-myhostname tzdata
done
add_packages bookworm busybox-static
mkdir -p busybox/bin busybox/etc busybox/proc busybox/dev busybox/opt
mkdir -m 1777 busybox/tmp
cp -a bookworm/dev/null bookworm/dev/urandom busybox/dev
cp bookworm/bin/busybox busybox/bin
chroot busybox /bin/busybox --install -s /bin

"$project/tests/one.sh" 1200 "$project/tests/e2e/install/portable_cases.sh" "$build"
