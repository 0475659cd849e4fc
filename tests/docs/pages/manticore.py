# SPDX-License-Identifier: Apache-2.0
"""Three Manticore nodes, real ones if searchd is on PATH."""
from manticore_nodes import Nodes
from manticore_real import is_available
from harness import same


def prepare(host):
    host.nodes = Nodes(str(host.top), 3, is_available())
    host.nodes.wipe()
    for node in host.nodes.all:
        host.publish(f"search{node.number}", 9306, int(node.sql.split(":")[1]))


def crash_c(host):
    host.nodes.all[0].ask("INSERT INTO articles (id, views) VALUES " + ",".join(f"({n}, 1)" for n in range(1, 21)))
    host.nodes.all[2].die()


def restart_c(host):
    host.nodes.all[2].start()


def cut_power(host):
    host.nodes.stop()
    for node in host.nodes.all:
        node.start()


def check(host):
    same([node.count("articles") for node in host.nodes.all], [20] * 3)
    host.nodes.stop()
