#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The command line, the API and the engine know the kinds only through their descriptions.
exec python3 "$(dirname "$0")/kinds.py" "$1/drover"
