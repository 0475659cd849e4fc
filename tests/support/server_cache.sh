#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Prints the folder in which the tests keep the servers that they download. Root runs most servers as another user, who
# cannot enter root's home.
default=${XDG_CACHE_HOME:-$HOME/.cache}/drover/servers
[ "$(id -u)" != 0 ] || default=/var/cache/drover-tests
echo "${DROVER_TEST_SERVERS:-$default}"
