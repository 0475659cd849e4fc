#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# A rolling drop on a cluster with access control. Usage: test_mongodb_roles.sh [BUILD [PATTERN]]
exec python3 -B "$(dirname "$0")/mongodb_roles.py" "$@"
