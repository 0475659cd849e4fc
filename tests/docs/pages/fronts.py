# SPDX-License-Identifier: Apache-2.0
"""Two PostgreSQL nodes and a front."""
import servers
from harness import same


def prepare(host):
    for name in ("db1", "db2", "gateway"):
        servers.postgres(host, name)


def check(host):
    same(host.run("psql -At postgres://admin@gateway/shop -c 'SELECT * FROM users'"), "7|Ann|\n")
