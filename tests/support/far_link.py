# SPDX-License-Identifier: Apache-2.0
"""Makes a server on loopback seem far away."""
import collections
import contextlib
import multiprocessing
import select
import socket
import time


def carry(listener, port, one_way_s):
    peers, under_way = {}, collections.deque()
    while True:
        wait_s = max(0, under_way[0][0] - time.monotonic()) if under_way else None
        for source in select.select([listener, *peers], [], [], wait_s)[0]:
            if source is listener:
                client, server = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
                peers.update({client: server, server: client})
                for end in client, server:
                    end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                continue
            data = b""
            with contextlib.suppress(OSError):
                data = source.recv(1 << 16)
            under_way.append((time.monotonic() + one_way_s, peers[source] if data else peers.pop(source), data))
        while under_way and under_way[0][0] <= time.monotonic():
            _, target, data = under_way.popleft()
            with contextlib.suppress(OSError):
                target.sendall(data) if data else target.shutdown(socket.SHUT_WR)


@contextlib.contextmanager
def far_port(port, round_trip_ms):
    """Yields a port that leads to `port`."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        forking = multiprocessing.get_context("fork")  # any other way would run the suite again
        relay = forking.Process(target=carry, args=(listener, port, round_trip_ms / 2000), daemon=True)
        relay.start()
        try:
            yield listener.getsockname()[1]
        finally:
            relay.kill()
            relay.join()
