#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Make the portable archive of a build's target "installed", on Debian: portable.sh BUILD OUTPUT
# GZIP_LEVEL is gzip's level of compression. DEB_HOST_ARCH names the architecture of a cross-build.
#
#   README.md        portable.md: how to start, and where the manual is
#   bin/drover       launcher.c
#   libexec/drover   the program, with its modules in lib/drover
#   lib              Debian's libraries and their plugins, unchanged
#   glibc            for machines that have an older one, or none
#   licenses         of everything in lib and glibc
set -eu
umask 022
unset DESTDIR LD_LIBRARY_PATH
here=$(cd "$(dirname "$0")" && pwd)
build=$(cd "$1" && pwd)
mkdir -p "$2"
output=$(cd "$2" && pwd)
name=drover-$("$build/installed/bin/drover" --version | sed -n 's/^drover //p')
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
die() { echo "portable.sh: $*" >&2; exit 1; }

case ${DEB_HOST_ARCH:-$(dpkg --print-architecture)} in
amd64) machine=x86_64 loader=ld-linux-x86-64.so.2 ;;
arm64) machine=aarch64 loader=ld-linux-aarch64.so.1 ;;
*) die "the archive is made only for x86-64 and arm64" ;;
esac
system=/usr/lib/$machine-linux-gnu

# A newer compiler may have pointed a library's name at a version of its own. So where Debian has a file
# with a longer version in its name, that one is copied.
bundle() { # bundle FOLDER FILE...
    folder=$1
    shift
    mkdir -p "$folder"
    for file in "$@"; do
        packaged=$(dpkg-query --search "$file.[0-9]*" 2>/dev/null | sed -n 's/^[^ ]*: //p' | head -n 1)
        cp -RL "${packaged:-$file}" "$folder/${file##*/}"
        realpath "${packaged:-$file}" >>"$work/bundled"
    done
}

add_program() {
    mkdir libexec
    mv bin/drover libexec/drover
    # Unlike RUNPATH, an RPATH also applies to the modules and to what the libraries need.
    patchelf --force-rpath --set-rpath '$ORIGIN/../lib' libexec/drover
    "${CC:-cc}" -std=c23 -D_GNU_SOURCE -O2 -Wall -Wextra -static -s -o bin/drover "$here/launcher.c"
}

# The machine's older NSS modules need the parts that are empty today, such as libpthread.
add_glibc() {
    for part in "$loader" libc.so.6 libm.so.6 libresolv.so.2 libanl.so.1 libdl.so.2 libnsl.so.1 \
        libnss_compat.so.2 libpthread.so.0 librt.so.1 libutil.so.1 gconv; do
        bundle glibc "$system/$part"
    done
}

add_libraries() {
    mkdir lib/sasl2 # stays empty, so that the machine's plugins are not loaded
    bundle lib/ossl-modules "$system"/ossl-modules/legacy.so
    [ ! -d "$system/libmariadb3" ] || bundle lib/mariadb "$system"/libmariadb3/plugin/*.so
    # A compiler from elsewhere may have put its own libstdc++ in front of Debian's.
    find "$build/installed/bin/drover" lib -type f \( -name drover -o -name '*.so' \) \
        -exec env LD_LIBRARY_PATH="$system" LD_TRACE_LOADED_OBJECTS=1 "$system/$loader" {} \; >"$work/needed"
    ! grep 'not found' "$work/needed" || die "a library is missing on this machine"
    awk '$2 == "=>" { print $3 }' "$work/needed" | sort -u | while read -r library; do
        [ -e "glibc/${library##*/}" ] || bundle lib "$library"
    done
}

add_licenses() {
    mkdir licenses
    cp "$here/../LICENSE" .
    cp -RL /usr/share/common-licenses licenses/
    # dpkg knows a file either below /lib or below /usr/lib.
    sed 'p; s|^/usr||' "$work/bundled" | xargs dpkg-query --search >"$work/owners" 2>/dev/null || true
    while read -r file; do
        grep -qF "${file#/usr}" "$work/owners" || die "$file is not from a Debian package, so its licence is unknown"
    done <"$work/bundled"
    packages=$(sed -n '/^diversion /!s/: .*//p' "$work/owners" | sort -u)
    for package in $packages; do
        cp "/usr/share/doc/${package%:*}/copyright" "licenses/${package%:*}.copyright"
    done
    {
        echo "# The files in lib and glibc, except drover's own, are unchanged copies from these Debian packages."
        echo "# bin/drover contains parts of libc6. To get a package's source: apt-get source SOURCE=VERSION"
        # shellcheck disable=SC2086
        "$here/libraries.sh" / $packages
    } >licenses/packages.txt
}

command -v patchelf >/dev/null || die "patchelf is missing; install the package patchelf"
cmake --install "$build" --prefix "$work/$name" --strip >/dev/null
cd "$work/$name"
add_program
add_glibc
add_libraries
add_licenses
mv "glibc/$loader" glibc/drover
sed 1d "$here/portable.md" >README.md
archive=$output/$name-linux-$machine.tar.gz
tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner -I "gzip -n -${GZIP_LEVEL:-6}" -cf "$archive" "$name"
echo "$archive: $(du -m --apparent-size "$archive" | cut -f 1) MiB, $(du -sm . | cut -f 1) MiB unpacked"
