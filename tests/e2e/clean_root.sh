#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Install from a git URL in a fresh Debian 12, as packages and with `make install`, and run README's first use.
#
# clean_root.sh                     builds inside the new system, as a user would (`make soak`)
# clean_root.sh MAKE_ARGUMENT...    builds outside with these arguments, so that ccache has every object (`make test`)
set -eu
project=$(cd "$(dirname "$0")/../.." && pwd)
PATH=$PATH:/usr/sbin
skip() {
    echo "SKIP installing in a fresh Debian: $1"
    echo "0 passed, 0 failed, 1 skipped"
    exit 0
}

if [ -z "${CLEAN_ROOT:-}" ]; then
    [ "$(id -u)" = 0 ] || skip "debootstrap needs root"
    CLEAN_ROOT=$(mktemp -d)
    export CLEAN_ROOT
    trap 'rmdir "$CLEAN_ROOT"' EXIT
    unshare --mount --pid --fork mount -t tmpfs tmpfs "$CLEAN_ROOT" || skip "this machine permits no namespaces"
    unshare --mount --pid --fork --kill-child --mount-proc "$0" "$@"
    exit
fi

root=$CLEAN_ROOT
passed=0
inside() {
    env -i http_proxy="${http_proxy:-}" PATH=/usr/local/bin:/usr/bin:/usr/sbin DEBIAN_FRONTEND=noninteractive \
        chroot "$root" sh -exc "$1"
}
check() { inside "$1" && passed=$((passed + 1)); }
first_use() { # first_use USER DATA_FOLDER
    check "runuser -u $1 -- sh -c 'cd \$(mktemp -d) && sh -ex /srv/first-use.sh' >/srv/log; cat /srv/log
        test \"\$(grep -xE '[0-9]+' /srv/log | xargs)\" = '19000 19001 20000'; test -f $2/queue.db"
}

mount -t tmpfs -o mode=755 tmpfs "$root"
if ! log=$(debootstrap --variant=minbase bookworm "$root" 2>&1); then
    case $log in *"Failed getting release file"*) skip "Debian's mirror cannot be reached" ;; esac
    echo "$log"
    exit 1
fi
mount -t proc proc "$root/proc"
sed -n '/^```sh/,/^```$/p' "$project/README.md" | sed '/^```/d' >"$root/srv/first-use.sh"

# A repository of the working tree, so that uncommitted changes are tested too.
git init -q --bare "$root/srv/drover.git"
in_repository() { git -C "$project" --git-dir "$root/srv/drover.git" --work-tree . -c user.name=test -c user.email=test "$@"; }
in_repository add --all
in_repository commit -qm "The working tree"
if [ $# = 0 ]; then
    inside 'apt-get install -qy --no-install-recommends git make
        git clone -q file:///srv/drover.git /srv/drover
        make -C /srv/drover package install DESTDIR=/srv/staged'
else
    git clone -q "file://$root/srv/drover.git" "$root/srv/drover"
    CCACHE_BASEDIR=$root/srv/drover make -C "$root/srv/drover" package install DESTDIR="$root/srv/staged" "$@" >/dev/null
fi
find "$root/srv/drover" -name '*.deb' -exec mv -t "$root/tmp" {} +
rm -rf "$root/srv/drover"

check 'apt-get install -qy --no-install-recommends sqlite3 /tmp/drover_*.deb; test -z "$(dpkg --verify drover)"'
first_use drover /var/lib/drover
check 'drover status 1 2>&1 | grep "/root/.local/state/drover: .*sudo -u drover"' # without $HOME
check 'apt-get install -qy --no-install-recommends /tmp/drover-*.deb; ! ldd /usr/lib/drover/*.so | grep "not found"'
check 'apt-get purge -qy drover; test ! -e /usr/bin/drover; test -f /var/lib/drover/queue.db'
inside 'cp -r /srv/staged/usr/local /usr; useradd --create-home newcomer'
first_use newcomer /home/newcomer/.local/state/drover
echo "$passed passed, 0 failed"
