#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The S3 server of a test or benchmark: SeaweedFS from conda.sh, on loopback.
#
#   s3_server.sh available               succeeds silently, or prints why there is no server and fails
#   s3_server.sh start DIR [BUCKET...]   makes the buckets (default: drover) and prints the AWS_* variables as
#                                        NAME=VALUE lines, also into DIR/env. After stop, it keeps ports and data.
#   s3_server.sh stop DIR
#   s3_server.sh curl DIR PATH [ARG...]  sends a signed request, such as: curl DIR '/drover?list-type=2'
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/process.sh"
what=${1:-}
dir=${2:-}
key=drover-test
secret=secret/of+the-test

request() { # PATH ARG...
    path=$1
    shift
    curl --silent --fail-with-body --noproxy '*' --max-time 60 --aws-sigv4 aws:amz:us-east-1:s3 --user "$key:$secret" \
        --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@" "$(sed -n 's/^AWS_ENDPOINT_URL=//p' "$dir/env")$path"
}

stop() {
    server=$(cat "$dir/pid" 2>/dev/null) || return 0
    send_signal KILL "$server"
    while is_alive "$server"; do sleep 0.02; done
}

# Each service also listens 10,000 above its port, which ports.py keeps free.
launch() {
    bin=$("$here/conda.sh" bin seaweedfs) || { echo "s3_server: $bin" >&2; exit 1; }
    mkdir -p "$dir/data"
    [ -f "$dir/ports" ] || "$here/ports.py" 4 >"$dir/ports"
    read -r master volume filer s3 <"$dir/ports"
    cat >"$dir/identities.json" <<JSON
{"identities": [{"name": "test", "credentials": [{"accessKey": "$key", "secretKey": "$secret"}],
                 "actions": ["Admin", "Read", "Write", "List", "Tagging"]}]}
JSON
    printf '%s\n' "AWS_ENDPOINT_URL=http://127.0.0.1:$s3" "AWS_ACCESS_KEY_ID=$key" "AWS_SECRET_ACCESS_KEY=$secret" \
        AWS_REGION=us-east-1 >"$dir/env"
    env -C "$dir" -u AWS_ACCESS_KEY_ID -u AWS_SECRET_ACCESS_KEY "$bin/weed" -logtostderr server -dir=data \
        -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false \
        -master.port="$master" -master.peers=none -master.volumeSizeLimitMB=256 \
        -volume.port="$volume" -volume.max=200 -volume.minFreeSpace=0 \
        -filer.port="$filer" -filer.localSocket=filer.sock \
        -s3 -s3.port="$s3" -s3.port.iceberg=0 -s3.localSocket=s3.sock -s3.config=identities.json \
        >"$dir/log" 2>&1 </dev/null &
    print_mark $! >"$dir/pid"
}

is_writable() { # BUCKET
    request "/$1" -X PUT || true
    # The second write waits until the server has made its volumes, which can take 15 seconds.
    request "/$1/ready" -X PUT --data x && request "/$1/ready" -X PUT --data y && request "/$1/ready" -X DELETE
}

wait_until_writable() { # BUCKET...
    deadline=$(($(date +%s) + 180))
    for bucket in "$@"; do
        until is_writable "$bucket" >/dev/null; do
            if ! is_alive "$(cat "$dir/pid")" || [ "$(date +%s)" -gt "$deadline" ]; then
                tail -n 5 "$dir/log" >&2
                stop
                echo "s3_server: SeaweedFS did not start" >&2
                exit 1
            fi
            sleep 0.2
        done
    done
}

# In SeaweedFS 4.12 to 4.20, each service connects to the master twice at its start. If the second connection is
# registered before the first is removed, the server keeps a core busy from then on (seaweedfs/seaweedfs#9045).
is_spinning() {
    awk '$5 == "client" { events[$6] = events[$6] $4; found += events[$6] ~ /[+][+]/ } END { exit !found }' "$dir/log"
}

# Only a new server is replaced if it spins, because that loses nothing.
start() { # BUCKET...
    if [ -d "$dir/data" ]; then replacements=0; else replacements=3; fi
    launch
    wait_until_writable "$@"
    while [ "$replacements" -gt 0 ] && is_spinning; do
        replacements=$((replacements - 1))
        stop
        rm -r "$dir/data"
        launch
        wait_until_writable "$@"
    done
    cat "$dir/env"
}

case $what:$dir in
available:) bin=$("$here/conda.sh" bin seaweedfs) || { echo "$bin"; exit 1; } ;;
start:?*)
    shift 2
    [ $# -gt 0 ] || set -- drover
    start "$@"
    ;;
stop:?*) stop ;;
curl:?*)
    shift 2
    request "$@"
    ;;
*)
    sed -n '3,9s/^# \{0,1\}//p' "$0" >&2
    exit 2
    ;;
esac
