#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: no-build
"""The proxy loses what its rules say, and nothing else."""
import contextlib
import os
import socket
import socketserver
import sys
import threading
import unittest

import paths  # noqa: F401
from tcp_proxy import Rule, TcpProxy
from harness import finish


class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        if data := self.request.recv(100):
            self.server.heard.append(data)
            self.request.sendall(data)


def ask(proxy, data):
    with socket.create_connection(("127.0.0.1", proxy.port), 60) as link:
        link.sendall(data)
        return link.recv(100)


class ProxyTest(unittest.TestCase):
    def setUp(self):
        self.server = self.enterContext(socketserver.TCPServer(("127.0.0.1", 0), Echo))
        self.server.heard = []
        threading.Thread(target=self.server.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(self.server.shutdown)

    def start_proxy(self):
        return self.enterContext(contextlib.closing(TcpProxy(self.server.server_address[1])))

    def test_a_request_or_its_answer_is_lost(self):
        proxy = self.start_proxy()
        proxy.set(Rule("cut_before", b"a", nth=2), Rule("cut_after", b"b"))
        self.assertEqual([ask(proxy, data) for data in (b"a1", b"a2", b"b1", b"b2")], [b"a1", b"", b"", b"b2"])
        self.assertEqual(self.server.heard, [b"a1", b"b1", b"b2"])

    def test_a_closed_proxy_refuses_connections(self):
        proxy = self.start_proxy()
        ask(proxy, b"a")
        proxy.close()
        self.assertRaises(ConnectionRefusedError, ask, proxy, b"b")

    def test_a_closed_proxy_takes_no_connection_from_the_next(self):
        old = self.start_proxy()
        ask(old, b"a")
        old.close()
        new = self.start_proxy()
        os.setegid(os.getegid())  # the C library interrupts every thread for this, and their system calls start again
        for _ in range(5):
            ask(new, b"b")
        self.assertEqual((old.connections, new.connections), (1, 5))


if __name__ == "__main__":
    result = unittest.main(exit=False, warnings="ignore").result
    failed = len(result.failures + result.errors)
    sys.exit(finish(passed=result.testsRun - failed, failed=failed))
