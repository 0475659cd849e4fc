#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Manticore nodes for tests, on free loopback ports: real ones if searchd is on PATH, else stand-ins.
#
#   manticore_server.sh start N DIR [--owner PID [--standin]]
#       Make DIR, start N nodes and print for each k of 1..N (also into DIR/env):
#         NODEk=host:port of SQL   BINARYk=host:port of the binary port   DATAk=data_dir   PIDk=...
#       Hooks need --standin.
#       With --owner the nodes stop when that process ends.
#   manticore_server.sh crash|halt|again DIR K    kill at once / stop orderly / start once more
#   manticore_server.sh hook DIR K [TEXT]         trouble on demand; without a text: forget all of it
#   manticore_server.sh query DIR K SQL           rows as tab separated lines
#   manticore_server.sh stop DIR                  stop all and remove DIR
set -euo pipefail

here=$(dirname "$(readlink -f "$0")")
. "$here/process.sh"
standin=$here/manticore_standin.py
say() { echo "manticore_server.sh: $*" >&2; }
die() { say "$*"; exit 1; }

fact() { # DIR NAME
    sed -n "s/^$2=//p" "$1/env" | tail -n 1
}

launch() { # DIR K
    local dir=$1 k=$2 owner
    owner=$(fact "$dir" OWNER)
    : >"$dir/n$k.log"
    setsid python3 "$(fact "$dir" PROGRAM)" --sql "$(fact "$dir" "NODE$k")" --binary "$(fact "$dir" "BINARY$k")" \
        --data-dir "$(fact "$dir" "DATA$k")" --no-sync --watch "${owner:-0}" \
        >"$dir/n$k.log" 2>&1 </dev/null &
    echo "PID$k=$!" >>"$dir/env"
    print_mark $! >"$dir/n$k.mark"
    for _ in $(seq 1 1200); do
        grep -q 'accepting connections' "$dir/n$k.log" && return
        sleep 0.05
    done
    cat "$dir/n$k.log" >&2
    die "node $k did not start"
}

start() { # N DIR [--owner PID]
    local count=$1 dir=$2 owner=0 k ports
    [ "${3:-}" = --owner ] && owner=$4
    mkdir -p "$dir"
    printf 'OWNER=%s\nPROGRAM=%s\n' "$owner" "$standin" >"$dir/env"
    if [ "${5:-}" != --standin ] && command -v searchd >/dev/null; then
        echo "PROGRAM=$here/manticore_real.py" >>"$dir/env"
    fi
    read -r -a ports <<<"$("$here/ports.py" $((2 * count)))"
    for k in $(seq 1 "$count"); do
        {
            echo "NODE$k=127.0.0.1:${ports[2 * k - 2]}"
            echo "BINARY$k=127.0.0.1:${ports[2 * k - 1]}"
            echo "DATA$k=$dir/n$k"
        } >>"$dir/env"
    done
    for k in $(seq 1 "$count"); do
        launch "$dir" "$k"
    done
    cat "$dir/env"
}

end_one() { # DIR K SIGNAL
    local node
    node=$(cat "$1/n$2.mark" 2>/dev/null) || return 0
    send_signal "$3" "$node"
    while is_alive "$node"; do sleep 0.02; done
}

[ $# -ge 2 ] || die "see the head of this file"
verb=$1
shift
case "$verb" in
start) start "$@" ;;
crash) end_one "$1" "$2" KILL ;;
halt) end_one "$1" "$2" TERM ;;
again) launch "$1" "$2" ;;
hook) python3 "$standin" hook "$(fact "$1" "BINARY$2")" "${3:-}" ;;
query) python3 "$standin" query "$(fact "$1" "NODE$2")" "$3" ;;
stop)
    [ -f "$1/env" ] || exit 0
    for file in "$1"/n*.mark; do
        if [ -f "$file" ]; then send_signal KILL "$(cat "$file")"; fi
    done
    rm -rf "$1"
    ;;
*) die "what is \"$verb\"?" ;;
esac
