#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Run a command in the Debian 12 that builds a release for one architecture: build_root.sh FOLDER amd64|arm64 COMMAND...
#
# The first call makes the system in FOLDER. It is always for x86-64. For arm64 it has that architecture's libraries, by
# Debian's multiarch, and compiles with Clang. The command starts in the checkout, which is read-only at /src.
set -eu
project=$(cd "$(dirname "$0")/.." && pwd)
if [ "${1:-}" != --inside ]; then
    exec "$project/packaging/emulate.py" unshare --pid --fork --kill-child --mount-proc "$0" --inside "$@"
fi
root=$(realpath -m "$2")
architecture=$3
shift 3
PATH=$PATH:/usr/sbin

case $architecture in
amd64) tools="gcc cmake" compiler=cc pkg_config=pkg-config options="" ;;
arm64) tools=cmake compiler=aarch64-linux-gnu-clang pkg_config=aarch64-linux-gnu-pkg-config
    options="-Xclang -fno-pch-timestamp" ;; # for ccache
*) echo "build_root.sh: unknown architecture '$architecture'; use amd64 or arm64" >&2; exit 2 ;;
esac

inside() {
    env -i PATH=/usr/local/bin:/usr/bin:/usr/sbin HOME=/root http_proxy="${http_proxy:-}" https_proxy="${https_proxy:-}" \
        DEB_HOST_ARCH="$architecture" CC=$compiler CFLAGS="$options" PKG_CONFIG=$pkg_config \
        CMAKE_C_COMPILER_LAUNCHER=ccache CCACHE_DEPEND=1 CCACHE_SLOPPINESS=pch_defines,time_macros \
        "$(command -v chroot)" "$root" env -C /src "$@" </dev/null
}

# tools/toolchain.sh needs micromamba, and the authorities that this machine trusts for downloads.
make_system() {
    micromamba=$(command -v micromamba) || { echo "build_root.sh: put micromamba on PATH" >&2; exit 1; }
    echo "making a Debian 12 to build for $architecture in $root" >&2
    rm -rf --one-file-system "$root"
    mkdir -p "$root"
    mmdebstrap --quiet --mode=root --skip=chroot/mount/sys --variant=apt --architectures="amd64,$architecture" --dpkgopt=force-unsafe-io \
        --include=ca-certificates,ccache,make,ninja-build bookworm "$root"
    install "$micromamba" "$root/usr/local/bin/micromamba"
    cp /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs/"
    cp /etc/hosts "$root/etc/"
    # Clang takes its target from its name.
    ln -s "/usr/bin/clang-$CLANG_VERSION" "$root/usr/local/bin/aarch64-linux-gnu-clang"
    mkdir "$root/src" # last, so that an interrupted call is repeated
}

# shellcheck source=tools/versions.sh
. "$project/tools/versions.sh"
mkdir -p "${root%/*}"
exec 9>"$root.lock"
flock 9
[ -d "$root/src" ] || make_system
mount --bind -o ro "$project" "$root/src"
mount --rbind /dev "$root/dev"
mount -t proc proc "$root/proc"
mount -t tmpfs tmpfs "$root/tmp"
# shellcheck disable=SC2086
inside tools/toolchain.sh $tools
inside "$@"
