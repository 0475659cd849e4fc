#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: whole-build no-coverage
# The packages, unpacked outside the checkout: README's first use, modules, data folder, manual and deployment files.
set -u
root=$(cd "$(dirname "$0")/../../.." && pwd)
# shellcheck source=tests/e2e/lib.sh
. "$root/tests/e2e/lib.sh"
cd "$top" || exit 1
unset DROVER_DATA XDG_STATE_HOME
export HOME="$top/home" PATH="$top/usr/bin:$PATH" DPKG_DEB_COMPRESSOR_TYPE=none
block() { sed -n "/^\`\`\`$1/,/^\`\`\`\$/{p;/^\`\`\`\$/q}" "$root/$2" | sed '/^```/d'; }

expect 0 "packages are made" -- "$root/packaging/deb.sh" "$build" debs
dpkg-deb -x debs/drover_*.deb .
same "the core loads no client or TLS library" \
    "$(ldd usr/bin/drover | grep -cE 'lib(pq|maria|mongo|hiredis|grpc|curl|crypto|gnutls|raft)')" 0
expect 11 "a missing data folder is named" "home/.local/state/drover" -- drover status 1
expect 0 "README's first use" -- env TMPDIR="$top" sh -ec "$(block sh README.md)"
truth "it leaves the state folder alone" test ! -e home/.local/state/drover/queue.db
expect 0 "the same without its own folders" -- sh -ec "$(block sh README.md | sed '/^cd /d; s/ --data data//')"
same "rows after the purge, the restore and the rollback" "$(grep -xE '[0-9]+' "$out" | xargs)" "19000 19001 20000"
truth "the state folder is used" test -f home/.local/state/drover/queue.db
mkdir drover-data
expect 11 "a new folder here does not hide where earlier runs are" ".local/state/drover" -- drover status 1
rm -r drover-data
block json docs/reference/jobs.md >job.json
expect 0 "the sample job and configuration" "100 rows" -- drover run job.json --yes --config etc/drover/drover.json

mkdir drover-data
expect 11 "a folder in the working directory comes first" ' \./drover-data' -- drover status 1

# Nothing listens on this port, so a module that loads ends with "unreachable".
port=$(reserve_port)
module() { # module PACKAGE ARGUMENT...
    package=drover-$1
    shift
    expect_error 4 "$package is asked for" UNSUPPORTED " $package\\b" -- drover "$@" --dry-run
    dpkg-deb -x "debs/$package"_*.deb .
    expect 5 "$package loads" -- drover "$@" --dry-run
}
module postgresql sql purge --url "postgres://app@127.0.0.1:$port/shop" --table t --where "id < 1"
module mariadb sql purge --url "mysql://app@127.0.0.1:$port/shop" --table t --where "id < 1"
module redis redis purge-stats --url "redis://127.0.0.1:$port" --service 1
module mongodb mongodb drop --url "mongodb://127.0.0.1:$port/?serverSelectionTimeoutMS=100" --database acme
module manticore tenant drop --url "manticore://127.0.0.1:$port" --database acme
set -- serve --listen "127.0.0.1:$port" --grpc-listen 127.0.0.1:0
expect_error 4 "gRPC is asked for" UNSUPPORTED ' drover-collections\b' -- timeout 60 drover "$@"
dpkg-deb -x debs/drover-collections_*.deb .
drover "$@" 2>serve.log &
pids=$!
truth "the gRPC and HTTP modules load" until_true 10 drover collection list --server "http://127.0.0.1:$port"

kill "$pids" && wait "$pids"
expect 5 "the token server's module loads" -- \
    env SYNC_TOKENSERVER__DATABASE_URL="postgres://app@127.0.0.1:$port/tokens" drover tokenserver purge secret --oneshot

for page in usr/share/man/man1/*; do
    same "$page has examples" "$(zgrep -A 1 '^.SH EXAMPLES' "$page" | tail -n 1)" .TP
done

expect 0 "the installed manual has no dead link" -- python3 -B "$root/tests/docs/links.py" usr/share/doc/drover
rm usr/share/doc/drover/clients/drover_table.py
expect 1 "a missing target is found" "drover_table.py" -- python3 -B "$root/tests/docs/links.py" usr/share/doc/drover
dpkg-deb -x debs/drover_*.deb .

expect 0 "install with DESTDIR" -- env DESTDIR="$top/staged" cmake --install "$build" --prefix /usr
files() { (cd "$1" && find usr -type f ! -name copyright | sed 's/\.gz$//' | sort); }
same "it installs the packages' files" "$(files staged)" "$(files .)"
finish
