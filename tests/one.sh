#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Run one test with a time limit, apart from all others: one.sh SECONDS COMMAND...
#
# Where namespaces are permitted, the test gets its own ports, process numbers, /tmp and /dev/shm. It
# cannot take another test's port or signal its processes, and whatever it leaves behind ends with it.
# DROVER_TEST_ISOLATE=0 turns that off, and so does naming real servers, which would be out of reach.
set -eu
namespaces="--net --ipc --pid --fork --kill-child --mount-proc"
PATH=$PATH:/usr/sbin
# OpenSSL would parse all public authorities for each connection to MySQL. It still finds them in its folder.
export SSL_CERT_FILE=/dev/null

# shellcheck disable=SC2086
if [ "$1" != --inside ]; then
    if [ "${DROVER_TEST_ISOLATE:-1}" = 1 ] && [ -z "${DROVER_TEST_MONGODB_URI:-}" ] &&
        unshare $namespaces ip link set lo up 2>/dev/null; then
        exec unshare $namespaces "$0" --inside "$@"
    fi
    exec timeout --verbose --kill-after 10 "$@"
fi
shift

# A sync that waits for a busy disk makes Raft elect another leader. Tests kill processes, never the
# machine, so memory keeps as much as a disk would. The working folder stays visible.
put_in_memory() {
    case ":${PATH#"$here"/}:${HOME:-}:${TMPDIR:-}:${CCACHE_DIR:-}" in *":$1/"*) return ;; esac
    mount -t tmpfs tmpfs "$1"
    case $here in "$1"/*)
        mkdir -p "$here"
        mount --no-canonicalize --rbind . "$here"
        cd "$here"
        ;;
    esac
}

here=$(pwd -P)
ip link set lo up
ip address add 127.0.0.2/8 dev lo # with 127.0.0.1 alone, getaddrinfo believes there is no IPv4
mkdir -p /run/netns
for folder in /tmp /dev/shm /run/netns; do put_in_memory "$folder"; done
export npm_config_offline=true
# No exec: this shell is process 1 and has to collect the servers that end.
code=0
timeout --verbose --kill-after 10 "$@" || code=$?
# A server's processor time counts for the test only if it is collected here.
while [ $$ = 1 ] && kill -KILL -1 2>/dev/null; do sleep 0.02; done
exit "$code"
