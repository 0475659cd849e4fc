#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Build the Containerfile into an OCI archive, without an engine or a registry:
#
#   image.sh amd64|arm64 CONTEXT OUTPUT [BUILDAH_OPTION...]
#
# CONTEXT is a folder of packages, or a checkout. The base is a new minimal Debian 12. This writes OUTPUT.oci.tar, and
# lists the image's packages in OUTPUT.libraries.txt. Needs root and micromamba; for arm64, run it under emulate.py.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
architecture=$1 context=$2 output=$3
shift 3
version=$("$here/version.sh")
micromamba=$(command -v micromamba) || { echo "image.sh: put micromamba on PATH" >&2; exit 1; }
work=$(mktemp -d -p /var/tmp)
trap 'rm -rf --one-file-system "$work"' EXIT
export BUILDAH_ISOLATION=chroot
buildah() { command buildah --root "$work/storage" --runroot "$work/run" --storage-driver vfs "$@"; }

# Like Debian's slim images, it has no manuals and no translations, but keeps the licences. The hook spares it Perl.
make_base() {
    container=$(buildah from --arch "$architecture" scratch)
    root=$(buildah mount "$container")
    mmdebstrap --quiet --mode=root --variant=apt --architectures="$architecture" --include=passwd \
        --hook-dir=/usr/share/mmdebstrap/hooks/merged-usr --skip=check/qemu,chroot/mount/sys \
        --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-include=/usr/share/doc/*/copyright' \
        --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
        --dpkgopt='path-include=/usr/share/doc/drover/*' bookworm "$root" >/dev/null
    : >"$root/etc/resolv.conf" # these two were copied from this machine
    : >"$root/etc/hostname"
    buildah config --arch "$architecture" --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$container"
    buildah commit --quiet --rm "$container" localhost/base >/dev/null
}

make_base
install -D "$micromamba" "$work/micromamba/bin/micromamba"
buildah build --quiet --pull-never --arch "$architecture" --build-arg BASE=localhost/base \
    --build-context "mambaorg/micromamba:2=$work/micromamba" --file "$here/Containerfile" --tag drover "$@" "$context" \
    >"$work/log" 2>&1 || { tail -n 40 "$work/log" >&2; exit 1; }
buildah push --quiet drover "oci-archive:$output.oci.tar:localhost/drover:$version"
"$here/libraries.sh" "$(buildah mount "$(buildah from --pull-never --arch "$architecture" drover)")" >"$output.libraries.txt"
