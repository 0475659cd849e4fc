# SPDX-License-Identifier: Apache-2.0
"""A node that consists of a primary and a synchronous standby, on real servers."""
import contextlib
import glob
import os
import shutil
import subprocess

from table_apps import Server, admin_url
from shard_nodes import Node

MARIADB_PRIMARY = ("--server-id=2", "--log-bin=bin", "--log-bin-trust-function-creators")


def postgres_program(name):
    if "SQL_SERVER_POSTGRES" in os.environ:
        return os.path.join(os.environ["SQL_SERVER_POSTGRES"], name)
    found = sorted(glob.glob(f"/usr/lib/postgresql/*/bin/{name}"), key=lambda path: float(path.split("/")[4]))
    return found[-1] if found else name


def as_admin(server, *statements):
    with contextlib.closing(server.connect("drover", is_admin=True)) as link:
        return [link.query(one) for one in statements][-1]


class Pair:
    name = "pair"

    def __init__(self, case, stack):
        self.case = case
        self.primary = self.start(stack, "primary", *(MARIADB_PRIMARY if case.kind == "mariadb" else ()))
        self.standby = self.start(stack, "standby")
        (self.follow_mariadb if case.kind == "mariadb" else self.follow_postgres)()

    def start(self, stack, role, *options):
        server = Server(self.case.kind, os.path.join(os.path.dirname(self.case.dir), role), (self.name,), *options)
        stack.callback(server.stop)
        return server

    def node(self, server):
        return Node(self.case.kind, self.name, server)

    def url(self, *servers):
        account = self.node(self.primary).url.rpartition("@")[0]
        hosts = ",".join(f"127.0.0.1:{server.port}" for server in servers)
        return f"{account}@{hosts}/{self.name}?connect_timeout=60"

    def follow_mariadb(self):
        log, position = as_admin(self.primary, "SHOW MASTER STATUS")[0][:2]
        as_admin(self.primary, "SET GLOBAL rpl_semi_sync_master_enabled = 1, rpl_semi_sync_master_timeout = 600000")
        as_admin(self.standby, "SET GLOBAL read_only = 1, rpl_semi_sync_slave_enabled = 1",
                 f"CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {self.primary.port}, "
                 f"MASTER_USER = 'root', MASTER_PASSWORD = '{self.primary.password}', "
                 f"MASTER_LOG_FILE = '{log}', MASTER_LOG_POS = {position}", "START SLAVE")

    def follow_postgres(self):
        data = f"{self.standby.folder}/data"
        self.standby.crash()
        shutil.rmtree(data)
        subprocess.run([postgres_program("pg_basebackup"), "-d", admin_url(self.primary, "drover"), "-D", data,
                        "--write-recovery-conf", "--no-sync", "--checkpoint=fast", "--no-manifest"], check=True)
        subprocess.run(["chown", "-R", f"--reference={self.standby.folder}", data], check=True)
        self.standby.again()
        as_admin(self.primary, "ALTER SYSTEM SET synchronous_standby_names = '*'", "SELECT pg_reload_conf()")
        self.case.until(lambda: as_admin(self.primary, "SELECT sync_state FROM pg_stat_replication") == [("sync",)],
                        120)

    def promote(self):
        if self.case.kind == "postgres":
            as_admin(self.standby, "SELECT pg_promote()")
            return
        log, position = as_admin(self.standby, "STOP SLAVE IO_THREAD", "SHOW SLAVE STATUS")[0][5:7]
        as_admin(self.standby, f"SELECT MASTER_POS_WAIT('{log}', {position})", "STOP SLAVE", "RESET SLAVE ALL",
                 "SET GLOBAL read_only = 0")
