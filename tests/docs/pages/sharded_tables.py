# SPDX-License-Identifier: Apache-2.0
"""Four PostgreSQL servers, of which one crashes and returns."""
import servers
from harness import same


def prepare(host):
    host.nodes = {name: servers.postgres(host, name) for name in ("db1", "db2", "db3", "db4")}


def crash_db2(host):
    servers.control(host, "crash", host.nodes["db2"])


def restart_db2(host):
    servers.control(host, "again", host.nodes["db2"])


def check(host):
    host.run(f"drover rollback {host.operations()[-1]['id']}")
    copies = "SELECT count(*) FROM information_schema.columns WHERE table_name ~ '^users_g1_s' AND column_name = 'age'"
    same([node.number(copies) for node in host.nodes.values()], [4, 0, 4, 4])
