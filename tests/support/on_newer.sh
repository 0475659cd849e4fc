#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs a test with PostgreSQL 18 and MariaDB 11.8 in the place of the system's, and without MySQL: on_newer.sh COMMAND...
skip() {
    echo "SKIP newer servers: $1"
    echo "0 passed, 0 failed, 1 skipped"
    exit 0
}
postgres=$("$(dirname "$0")/conda.sh" bin postgres) || skip "$postgres"
mariadb=$("$(dirname "$0")/debian13.sh" bin mariadb) || skip "$mariadb"
export SQL_SERVER_POSTGRES="$postgres" SQL_SERVER_MARIADB="$mariadb" PATH="$postgres:$PATH"
exec "$@"
