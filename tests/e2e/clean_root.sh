#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Install the packages in a fresh Debian 12 and run README's first use there: clean_root.sh PACKAGES
# It needs root and downloads a base system, so it is part of `make soak`.
set -eu
if [ "$(id -u)" != 0 ]; then
    echo "skipped: debootstrap needs root"
    echo "0 passed, 0 failed, 1 skipped"
    exit 0
fi
root=$(mktemp -d)
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"
unshare --mount debootstrap --variant=minbase bookworm "$root" >/dev/null
cp "$1"/*.deb "$root/tmp"
sed -n '/^```sh/,/^```$/p' "$(dirname "$0")/../../README.md" | sed '/^```/d' >"$root/tmp/first-use.sh"
DEBIAN_FRONTEND=noninteractive chroot "$root" sh -ec '
    apt-get install -qy --no-install-recommends sqlite3 /tmp/drover_*.deb
    cd /tmp && runuser -u drover -- sh -ex first-use.sh | tee log
    test "$(grep -xE "[0-9]+" log | xargs)" = "19000 20000"
    apt-get install -qy --no-install-recommends /tmp/drover-*.deb
    apt-get purge -qy drover
    test -f /var/lib/drover/queue.db'
echo "1 passed, 0 failed"
