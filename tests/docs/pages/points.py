# SPDX-License-Identifier: Apache-2.0
"""One daemon."""
from harness import same


def prepare(host):
    host.daemon()


def check(host):
    same(host.request("POST", "/collections/books/points/count", {})["result"]["count"], 1)
