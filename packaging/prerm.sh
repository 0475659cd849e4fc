#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Stop the service before its program is removed.
set -eu
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then
    systemctl disable --now drover.service
fi
