#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Create the service's user and data folder. The folder holds the archives, so no script ever removes it.
set -eu
[ "$1" = configure ] || exit 0
getent passwd drover >/dev/null || adduser --quiet --system --group --no-create-home --home /var/lib/drover drover
install -d -m 700 -o drover -g drover /var/lib/drover-key
if [ ! -e /var/lib/drover ]; then
    mkdir -m 700 /var/lib/drover
    ln -s /etc/drover/drover.json /var/lib/drover/drover.json
    chown drover:drover /var/lib/drover
fi
if [ -z "${2:-}" ]; then # the configuration may come to hold passwords
    chgrp drover /etc/drover/drover.json
    chmod 640 /etc/drover/drover.json
fi
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
    deb-systemd-invoke try-restart drover.service
fi
