#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The pods of packaging/kubernetes.yaml, on loopback. Usage: test_kubernetes.sh BUILD
exec python3 -B "$(dirname "$0")/kubernetes.py" "$@"
