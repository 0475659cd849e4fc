#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only no-build network
# Follow the Containerfile without a container engine, each stage in a new root, and then use the result as its USER.
# This builds drover from nothing (`make soak`). test_container.sh [CONTAINERFILE]
set -eu
project=$(cd "$(dirname "$0")/../../.." && pwd)
. "$project/tests/support/debian_root.sh"
enter_namespaces "$@"
containerfile=${1:-$project/packaging/Containerfile}
passed=0
die() { echo "FAIL $*"; exit 1; }
check() { # check "what" COMMAND...
    what=$1
    shift
    "$@" || die "$what"
    passed=$((passed + 1))
}

start_stage() { # start_stage IMAGE [AS NAME]
    [ "$1" = debian:12-slim ] || die "this test has no root for the image $1"
    root=$ROOTS/${3:-image} user=0 folder=/ variables=
    cp -a "$ROOTS/base" "$root"
    mount -t proc proc "$root/proc"
}

in_stage() { # in_stage COMMAND...: a user without a group gets the one of its passwd entry, as in an engine
    # shellcheck disable=SC2086
    env -i http_proxy="${http_proxy:-}" PATH=/usr/local/bin:/usr/sbin:/usr/bin $variables \
        chroot --userspec "$user" "$root" env -C "$folder" "$@" </dev/null
}

copy() { # copy [--from=STAGE] PATTERN FOLDER
    from=$ROOTS/context
    case $1 in
    --from=mambaorg/micromamba:*) lend_micromamba "$root" && return ;; # this machine's stands in for the image's
    --from=*) from=$ROOTS/${1#*=} && shift ;;
    esac
    case $#:$2 in
    2:/*/) to=$root$2 ;;
    2:*/ | 2:.) to=$root$folder/$2 ;;
    *) die "this test copies only one pattern, and only into a folder: $*" ;;
    esac
    mkdir -p "$to"
    # shellcheck disable=SC2086
    for source in "$from"/$1; do
        [ ! -d "$source" ] || source=$source/.
        cp -R "$source" "$to"
    done
}

follow() { # follow INSTRUCTION REST
    echo "== $1 $2"
    set -f
    # shellcheck disable=SC2086
    set -- "$1" "$2" $2
    set +f
    instruction=$1 rest=$2
    shift 2
    case $instruction in
    FROM) start_stage "$@" ;;
    WORKDIR) folder=$1 && mkdir -p "$root$1" ;;
    COPY) copy "$@" ;;
    RUN) check "$rest" in_stage sh -c "$rest" ;;
    USER) user=$1 ;;
    ENV) variables="$variables $rest" ;;
    VOLUME) volume=$1 ;;
    ENTRYPOINT) entrypoint=$(echo "$rest" | jq -r 'join(" ")') ;;
    *) die "this test does not know the instruction $instruction" ;;
    esac
}

# Like the image, the base has no package lists.
make_root bookworm "$ROOTS/base"
rm -rf "$ROOTS"/base/var/lib/apt/lists/* "$ROOTS"/base/var/cache/apt/archives/*.deb
mkdir "$ROOTS/context"
sed '/^#/d; s|^|./|' "$project/.dockerignore" >"$ROOTS/ignored"
tar -C "$project" --anchored --exclude-from "$ROOTS/ignored" -c . | tar -C "$ROOTS/context" -x
check "the context has neither builds nor history" test ! -e "$ROOTS/context/build" -a ! -e "$ROOTS/context/.git"

sed -e '/^#/d; /^$/d' -e ':join' -e '/\\$/{N; s/\\\n *//; b join}' "$containerfile" >"$ROOTS/instructions"
while read -r word line; do follow "$word" "$line"; done <"$ROOTS/instructions"

check "the user is not root" test "$(in_stage id -u)" -gt 0
# shellcheck disable=SC2086
check "the entry point runs" in_stage $entrypoint --version
check "the image has no compiler" in_stage sh -c '! command -v cc'
check "the modules have their libraries" in_stage sh -ec 'ldd /usr/lib/drover/*.so >/tmp/ldd; ! grep "not found" /tmp/ldd'
lend_sqlite "$root"
folder=/tmp
check "README's first use" in_stage sh -ec "exec >log; $(print_first_use)"
check "rows after the purge, the restore and the rollback" \
    test "$(grep -xE '[0-9]+' "$root/tmp/log" | xargs)" = "19000 19001 20000"
check "the queue is in the volume" test -f "$root$volume/queue.db"

mv "$ROOTS/build/src/build/packages" "$ROOTS/packages"
umount "$ROOTS/build/proc" "$ROOTS/image/proc"
rm -rf "$ROOTS/context" "$ROOTS/build" "$ROOTS/image"
mv "$ROOTS/packages" "$ROOTS/context"
while read -r word line; do follow "$word" "$line"; done <"$ROOTS/instructions"
# shellcheck disable=SC2086
check "a folder of packages serves as the context too" in_stage $entrypoint --version
echo "$passed passed, 0 failed, 0 skipped"
