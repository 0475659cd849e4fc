# SPDX-License-Identifier: Apache-2.0
# Shared by the tests that work in a new Debian system. Read it after setting $project.
# DEBIAN_ROOTS names a folder of unused systems, such as DEBIAN_ROOTS/bookworm, to copy instead of downloading them.
# shellcheck shell=sh disable=SC2154
PATH=$PATH:/usr/sbin

skip_all() { # skip_all WHY
    echo "SKIP ${0##*/} in a fresh Debian: $1"
    echo "0 passed, 0 failed, 1 skipped"
    exit 0
}

# enter_namespaces "$@": starts the script again with its own mounts and processes, and with an empty folder in memory,
# $ROOTS. That folder is not below /tmp, which tests/one.sh hides.
enter_namespaces() {
    [ "${DROVER_TEST_ROOTS_OF:-}" != "$0" ] || return 0
    [ "$(id -u)" = 0 ] || skip_all "debootstrap needs root"
    ROOTS=$(mktemp -d -p /var/tmp)
    export ROOTS DROVER_TEST_ROOTS_OF="$0"
    trap 'rmdir "$ROOTS"' EXIT
    unshare --mount --pid --fork mount -t tmpfs tmpfs "$ROOTS" || skip_all "this machine permits no namespaces"
    unshare --mount --pid --fork --kill-child --mount-proc \
        sh -ec 'mount -t tmpfs -o mode=755 tmpfs "$ROOTS"; exec "$@"' sh "$0" "$@"
    exit
}

make_root() { # make_root RELEASE FOLDER
    if [ -n "${DEBIAN_ROOTS:-}" ] && [ -d "$DEBIAN_ROOTS/$1" ]; then
        cp -a "$DEBIAN_ROOTS/$1" "$2"
    elif ! log=$(debootstrap --variant=minbase "$1" "$2" 2>&1); then
        case $log in *"Failed getting release file"*) skip_all "Debian's mirror cannot be reached, or has no $1" ;; esac
        echo "$log"
        exit 1
    fi
}

# lend_micromamba FOLDER: for tools/toolchain.sh, with the authorities that this machine trusts for downloads.
lend_micromamba() {
    program=$(command -v micromamba) || skip_all "micromamba is not on PATH"
    install -D "$program" "$1/usr/local/bin/micromamba"
    mkdir -p "$1/usr/local/share"
    [ ! -d /usr/local/share/ca-certificates ] || cp -R /usr/local/share/ca-certificates "$1/usr/local/share"
}

in_root() { # in_root FOLDER COMMANDS
    env -i http_proxy="${http_proxy:-}" PATH=/usr/local/bin:/usr/bin:/usr/sbin DEBIAN_FRONTEND=noninteractive \
        chroot "$1" sh -exc "$2"
}

# commit_working_tree REPOSITORY: makes a new one, so that uncommitted changes are tested too.
commit_working_tree() {
    git init -q --bare "$1"
    set -- git -C "$project" --git-dir "$1" --work-tree . -c user.name=test -c user.email=test
    "$@" add --all
    "$@" commit -qm "The working tree"
}

# Without its own folders, so that it shows which data folder an installation uses.
print_first_use() { sed -n '/^```sh$/,/^```$/p' "$project/README.md" | sed '/^```/d; /^cd /d; s/ --data data//'; }

# lend_sqlite FOLDER: adds /usr/local/bin/sqlite3, which the first use needs. Its package would install one of
# drover's libraries, so this is a copy of the machine's program, with libraries that nothing else finds.
lend_sqlite() {
    mkdir -p "$1/opt/sqlite" "$1/usr/local/bin"
    ldd "$(command -v sqlite3)" | grep -o '/[^ ]*' | xargs cp -t "$1/opt/sqlite" "$(command -v sqlite3)"
    printf '%s\n' '#!/bin/sh' 'lib=/opt/sqlite' \
        'exec $lib/ld-linux-x86-64.so.2 --library-path $lib $lib/sqlite3 "$@"' >"$1/usr/local/bin/sqlite3"
    chmod +x "$1/usr/local/bin/sqlite3"
}
