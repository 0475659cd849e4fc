#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The one allocator of loopback ports for tests and benchmarks. `ports.py [COUNT]` prints that many.

All of a user's processes share one counter, so a port is handed out again only after 10,000 others. It therefore stays
free while its server is down. The ports lie below the range that the kernel gives to outgoing connections, and so do
those 10,000 higher, which a Redis cluster takes for its bus.
"""
import fcntl
import os
import socket
import sys

PORTS = range(12000, 22000)


def is_free(port):
    with socket.socket() as probe:
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


def reserve_ports(count):
    """Returns `count` consecutive free ports."""
    counter = os.open(f"/tmp/drover-test-ports.{os.getuid()}", os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
    try:
        fcntl.flock(counter, fcntl.LOCK_EX)
        start = int(os.read(counter, 5) or 0)
        for step in range(len(PORTS)):
            first = (start + step) % len(PORTS)
            ports = PORTS[first:first + count]
            if len(ports) == count and all(map(is_free, ports)):
                os.pwrite(counter, b"%05d" % (first + count), 0)
                return list(ports)
    finally:
        os.close(counter)
    raise OSError(f"there are no {count} free ports between {PORTS[0]} and {PORTS[-1]}")


def reserve_port():
    return reserve_ports(1)[0]


if __name__ == "__main__":
    chosen = reserve_ports(int(sys.argv[1]) if sys.argv[1:] else 1)
    sys.stdout.write(" ".join(map(str, chosen)) + "\n")  # one write, since several of these may share a pipe
