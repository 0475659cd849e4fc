#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Make Debian packages of a build's target "installed": deb.sh BUILD OUTPUT
# DEB_HOST_ARCH names the architecture of a cross-build.
set -eu
umask 022
unset DESTDIR # `make package install DESTDIR=...` means it for the second target
here=$(cd "$(dirname "$0")" && pwd)
build=$(cd "$1" && pwd)
mkdir -p "$2"
output=$(cd "$2" && pwd)
version=$("$build/installed/bin/drover" --version | sed -n 's/^drover //p')
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

add_service() {
    install -D -m 644 "$here/drover.json" drover/etc/drover/drover.json
    install -D -m 644 "$here/logrotate" drover/etc/logrotate.d/drover
    printf '%s\n' /etc/drover/drover.json /etc/logrotate.d/drover >drover/DEBIAN/conffiles
    install -m 755 "$here/postinst.sh" drover/DEBIAN/postinst
    install -m 755 "$here/prerm.sh" drover/DEBIAN/prerm
    gzip -9n drover/usr/share/man/man1/*.1
}

package() { # package NAME SUMMARY
    cmake --install "$build" --component "$1" --prefix "$work/$1/usr" --strip >/dev/null
    [ -d "$1" ] || return 0 # this part was left out of the build
    mkdir -p "$1/DEBIAN" debian
    : >debian/control # dpkg-shlibdeps insists on it
    libraries=$(find "$1" -type f \( -name '*.so' -o -path '*/bin/*' \) -exec dpkg-shlibdeps -O --warnings=0 {} +)
    needs="drover (= $version)"
    if [ "$1" = drover ]; then
        needs="adduser, ca-certificates, tzdata"
        add_service
    fi
    install -D -m 644 "$here/../LICENSE" "$1/usr/share/doc/$1/copyright"
    cat >"$1/DEBIAN/control" <<CONTROL
Package: $1
Version: $version
Architecture: ${DEB_HOST_ARCH:-$(dpkg --print-architecture)}
Maintainer: ${DEBFULLNAME:-local build} <${DEBEMAIL:-root@localhost}>
Section: database
Priority: optional
Installed-Size: $(du -sk "$1" | cut -f 1)
Depends: $needs, ${libraries#*=}
Description: $2
 drover deletes, moves and reshapes sharded data in small batches. It resumes
 after a crash and can put everything back.
CONTROL
    (cd "$1" && find usr -type f -exec md5sum {} + >DEBIAN/md5sums) # for dpkg --verify
    dpkg-deb --root-owner-group --build "$1" "$output"
}

package drover "delete and move data safely: command line, daemon and SQLite"
package drover-postgresql "PostgreSQL client for drover"
package drover-mariadb "MariaDB and MySQL client for drover"
package drover-redis "Redis client for drover"
package drover-mongodb "MongoDB client for drover"
package drover-manticore "Manticore client for drover"
package drover-collections "gRPC interface to drover's collections"
