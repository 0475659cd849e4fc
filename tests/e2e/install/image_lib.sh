# SPDX-License-Identifier: Apache-2.0
# Runs an image without an engine, and as the Helm chart would: as the image's user, with a read-only root.
# Read it after e2e/lib.sh and support/debian_root.sh, in the namespaces of the latter.
# shellcheck shell=sh disable=SC2154
buildah() { command buildah --root "$ROOTS/storage" --runroot "$ROOTS/run" --storage-driver vfs "$@"; }

# `buildah run` cannot keep a root read-only, so this starts the command itself, with the image's user and variables.
in_container() {
    user=$(field .config.User "$top/image.json")
    # shellcheck disable=SC2046
    env -i $(field '.config.Env[]' "$top/image.json") \
        "$(command -v unshare)" --root "$image_root" --wd /srv --setuid "$user" --setgid "$user" "$@"
}

# Only the volume and the working folder stay writable.
make_read_only() {
    mount --bind -o ro "$image_root" "$image_root"
    cp -a "$image_root$volume" "$ROOTS/volume" # as an engine fills a new volume
    mount --bind "$ROOTS/volume" "$image_root$volume"
    mount -t tmpfs tmpfs "$image_root/srv"
    mount -t proc proc "$image_root/proc"
    mount --rbind /dev "$image_root/dev"
}

test_image() { # test_image ARCHITECTURE ARCHIVE
    container=$(buildah from --quiet "oci-archive:$2") || exit 1
    buildah inspect "$container" | jq .OCIv1 >"$top/image.json"
    volume=$(field '.config.Volumes | keys[0]' "$top/image.json")
    image_root=$(buildah mount "$container")
    name="the image for $1"
    holds "$name says so" ".architecture == \"$1\" and .os == \"linux\"" "$top/image.json"
    expect 0 "$name: the entry point runs" "^drover $("$project/packaging/version.sh")" -- \
        buildah run --isolation chroot "$container" -- "$(field '.config.Entrypoint[0]' "$top/image.json")" --version
    same "$name: the user is the chart's" "$(buildah run --isolation chroot "$container" -- id -u)" 835

    lend_sqlite "$image_root"
    make_read_only
    same "$name: its packages are for it" "$(in_container dpkg-query --show --showformat '${Architecture}' drover)" "$1"
    expect 1 "$name: the root is read-only" 'Read-only' -- in_container touch /tmp/file
    expect 0 "$name has no compiler" -- in_container sh -c '! command -v cc'
    expect 0 "$name: the modules have their libraries" libpq -- in_container sh -c 'ldd /usr/lib/drover/*.so'
    same "$name: no library is missing" "$(grep 'not found' "$out")" ""
    expect 0 "$name: README's first use" -- in_container sh -ec "$(print_first_use)"
    same "$name: rows after the purge, the restore and the rollback" "$(grep -xE '[0-9]+' "$out" | xargs)" "19000 19001 20000"
    truth "$name: the queue is in the volume" test -f "$ROOTS/volume/queue.db"
    umount --lazy "$image_root"
    rm -r "$ROOTS/volume"
    buildah rm "$container" >/dev/null
    buildah rmi --all >/dev/null
}
