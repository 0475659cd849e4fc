#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only no-build network long='e2e/' long='^(?!.*e2e/)'
# README's two commands in a new Debian 13, with its own servers and libraries: test_debian13.sh [PATTERN]
# PATTERN chooses among the tests. Only the caches of the compiler and of conda-forge come from outside.
set -eu
project=$(cd "$(dirname "$0")/../../.." && pwd)
. "$project/tests/support/debian_root.sh"
enter_namespaces "$@"
root=$ROOTS/trixie
servers=$("$project/tests/support/server_cache.sh")

lend() { # lend FOLDER PLACE
    mkdir -p "$1" "$root$2"
    mount --rbind "$1" "$root$2"
}

make_root trixie "$root"
mount --bind "$root" "$root" # the tests' own namespaces need a mount point here
for folder in /proc /dev /sys "$servers"; do lend "$folder" "$folder"; done
lend "$project/build/ccache-debian-13" /root/.cache/ccache
cp /etc/hosts "$root/etc"
printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d" # packages start no servers
chmod +x "$root/usr/sbin/policy-rc.d"
lend_micromamba "$root"
commit_working_tree "$root/srv/drover.git"

in_root "$root" "apt-get install -qy --no-install-recommends git make ca-certificates >/dev/null
    git clone -q file:///srv/drover.git /srv/drover
    cd /srv/drover
    export HOME=/root DROVER_TEST_SERVERS='$servers' NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt
    tools/toolchain.sh
    make demo
    make test-all ONLY='${1:-}'"
