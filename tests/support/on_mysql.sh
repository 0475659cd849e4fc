#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs a C test with Oracle's MySQL in the place of MariaDB: on_mysql.sh COMMAND...
if ! why=$("$(dirname "$0")/sql_server.sh" check mysql); then
    echo "SKIP MySQL: $why"
    echo "0 passed, 0 failed, 1 skipped"
    exit 0
fi
DROVER_TEST_ON_MYSQL=1 exec "$@"
