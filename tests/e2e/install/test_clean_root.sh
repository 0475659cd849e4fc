#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only no-build network long=bookworm long=trixie
# Install from a git URL in a fresh Debian, as the portable archive, as packages and with `make install`, and run README's
# first use: test_clean_root.sh [RELEASE]. The release is by default this machine's, or bookworm if this is not Debian.
set -eu
project=$(cd "$(dirname "$0")/../../.." && pwd)
. "$project/tests/support/debian_root.sh"
enter_namespaces "$@"
release=${1:-$(. /etc/os-release && [ "${ID:-}" = debian ] && echo "${VERSION_CODENAME:-sid}" || echo bookworm)}

root=$ROOTS/$release
passed=0
inside() { in_root "$root" "$1"; }
check() { inside "$1" && passed=$((passed + 1)); }
first_use() { # first_use USER DATA_FOLDER
    check "runuser -u $1 -- sh -c 'cd \$(mktemp -d) && sh -ex /srv/first-use.sh' >/srv/log; cat /srv/log
        test \"\$(grep -xE '[0-9]+' /srv/log | xargs)\" = '19000 19001 20000'; test -f $2/queue.db"
}

make_root "$release" "$root"
mount -t proc proc "$root/proc"
print_first_use >"$root/srv/first-use.sh"

commit_working_tree "$root/srv/drover.git"
lend_micromamba "$root"
inside 'apt-get install -qy --no-install-recommends git make ca-certificates
    git clone -q file:///srv/drover.git /srv/drover
    /srv/drover/tools/toolchain.sh gcc cmake
    GZIP_LEVEL=1 make -C /srv/drover package portable install DESTDIR=/srv/staged'
find "$root/srv/drover" \( -name '*.deb' -o -name 'drover-*.tar.gz' \) -exec mv -t "$root/tmp" {} +
rm -rf "$root/srv/drover" "$root/usr/local/lib/toolchain" "$root"/usr/local/bin/*

lend_sqlite "$root"
inside 'tar -C /opt -xf /tmp/drover-*.tar.gz; ln -s /opt/drover-*/bin/drover /usr/local/bin
    useradd --create-home visitor'
first_use visitor /home/visitor/.local/state/drover
inside 'rm -r /opt/* /usr/local/bin/*'

check 'apt-get install -qy --no-install-recommends sqlite3 /tmp/drover_*.deb; test -z "$(dpkg --verify drover)"'
first_use drover /var/lib/drover
check 'drover status 1 2>&1 | grep "/root/.local/state/drover: .*sudo -u drover"' # without $HOME
check 'apt-get install -qy --no-install-recommends /tmp/drover-*.deb; ! ldd /usr/lib/drover/*.so | grep "not found"'
check 'apt-get purge -qy drover; test ! -e /usr/bin/drover; test -f /var/lib/drover/queue.db'
inside 'cp -r /srv/staged/usr/local /usr; useradd --create-home newcomer'
first_use newcomer /home/newcomer/.local/state/drover
echo "$passed passed, 0 failed, 0 skipped"
