#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs a test on conda-forge's newest MySQL, MongoDB and Redis, and on no other SQL server: on_newest.sh COMMAND...
conda=$(dirname "$0")/conda.sh
case $* in
*mongodb*) server=mongodb ;;
*redis*) server=redis ;;
*) server=mysql ;;
esac
if ! found=$("$conda" bin "newest-$server"); then
    echo "SKIP the newest $server: $found"
    echo "0 passed, 0 failed, 1 skipped"
    exit 0
fi
case $server in
mongodb) export DROVER_TEST_MONGODB_BIN="$found" ;;
redis) export DROVER_TEST_REDIS_SERVER="$found/redis-server" ;;
mysql) export DROVER_TEST_MYSQL_BIN="$found" SQL_SERVER_MYSQL="$found" DROVER_TEST_ON_MYSQL=1 ;;
esac
exec "$@"
