#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Peers that lose their disks, and random faults under load.
# test_peers.sh BUILD [--long] [CASE...]; SEED=N repeats one random run.
set -u
build=$1
shift
PYTHONDONTWRITEBYTECODE=1 exec python3 "$(dirname "$0")/peers.py" "$build/drover" "$@"
