#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Archives over HTTP: roles, audit, rows, exports, search, restore, import and samples.
exec python3 -B "$(dirname "$0")/archive_api.py" "$@"
