# SPDX-License-Identifier: Apache-2.0
"""A primary behind a front goes silent and closes no connection, as when its host loses power. test_table_lifecycle.py
runs this: table_power_loss.py BUILD ENGINE. Needs root, because it drops packets in its own network namespace."""
import contextlib
import ctypes
import os
import subprocess
import sys

from table_apps import SPIDER, Application, Server, admin_url
from table_lib import Case
from table_live import FAILOVER, acknowledged, ask, let_work
from table_standby import Pair
from shard_nodes import Nodes
from harness import ROUTER_ACCEPTED, must, scratch_folder

CLONE_NEWNET = 0x40000000
PATIENCE_SECONDS = 600


def ip(*commands):
    for command in commands:
        subprocess.run(["ip", *command.split()], check=True, env={"PATH": os.environ["PATH"] + ":/usr/sbin"})


def lose_power(case, top, stack):
    def start(number):
        link = stack.enter_context(contextlib.closing(gateway.connect("f1", is_admin=True)))
        link.wire.socket.settimeout(PATIENCE_SECONDS)
        return Application(lambda key: link.query(f"INSERT INTO users (id, v) VALUES ({key}, 'x')"),
                           lambda key: link.query(f"SELECT v FROM users WHERE id = {key}"), number * 1000000)

    options = (*SPIDER, "--spider-net-read-timeout=20") if case.kind == "mariadb" else ()
    gateway = Server(case.kind, os.path.join(top, "gateway"), ("f1",), *options)
    stack.callback(gateway.stop)
    pair = Pair(case, stack)
    url = pair.url(pair.primary, pair.standby).partition("?")[0]
    case.drover.must(*case.create_args(4, 1, (1,), "--node", f"{pair.name}={url}",
                                       "--router", admin_url(gateway, "f1"), *ROUTER_ACCEPTED))
    apps = [start(number) for number in (1, 2, 3, 4)]
    let_work(case, apps, 20)
    ip(f"rule add pref 10 ipproto tcp sport {pair.primary.port} blackhole")
    pair.primary.crash()
    pair.promote()
    case.drover.must(*FAILOVER)
    let_work(case, apps, 1)
    failed = {key for app in apps for key in list(app.errors)}
    let_work(case, apps, 20)
    keys = acknowledged(apps, failed)
    print(f"     {len(failed)} statements failed")
    must(keys <= {int(row[0]) for row in ask(gateway, "f1", "SELECT id FROM users")}, "rows were lost")


def main(build, kind):
    must(ctypes.CDLL(None).unshare(CLONE_NEWNET) == 0, "a network namespace needs root")
    ip("link set lo up", "address add 127.0.0.2/8 dev lo", "rule add pref 100 lookup local", "rule del pref 0")
    with contextlib.ExitStack() as stack:
        top = stack.enter_context(scratch_folder())
        nodes = Nodes(kind, top)
        stack.callback(nodes.stop)
        lose_power(Case(build, nodes, top), top, stack)


if __name__ == "__main__":
    main(*sys.argv[1:])
