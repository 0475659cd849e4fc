#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What a client of Redis feels of a command: redis_foreground.py PORT COMMAND...

Sends a GET every millisecond. The command is suspended half of the time, so that the machine's own noise is the
same in both measurements. Prints the seconds that the command ran, the p99 in ms without and with it, and the
smaller number of samples.
"""
import signal
import socket
import subprocess
import sys
import time

PHASE_SECONDS = 0.25


def stolen_ticks() -> int:
    with open("/proc/stat", encoding="ascii") as stat:
        return int(stat.readline().split()[8])


def measure(server: socket.socket, command: "subprocess.Popen[bytes]") -> list[float]:
    """One phase. It does not count if a hypervisor took processor time away, which would hide what drover does."""
    took = []
    stolen = stolen_ticks()
    end = time.monotonic() + PHASE_SECONDS
    while time.monotonic() < end and command.poll() is None:
        time.sleep(0.001)
        begin = time.monotonic()
        server.sendall(b"GET foreground\r\n")
        server.recv(64)
        took.append(time.monotonic() - begin)
    return took if stolen_ticks() == stolen else []


def p99_ms(took: list[float]) -> float:
    return sorted(took)[len(took) * 99 // 100] * 1000 if took else float("nan")


def main() -> int:
    idle: list[float] = []
    busy: list[float] = []
    seconds = 0.0
    with socket.create_connection(("127.0.0.1", int(sys.argv[1]))) as server:
        command = subprocess.Popen(sys.argv[2:], stdout=subprocess.DEVNULL)
        while command.poll() is None:
            begin = time.monotonic()
            busy += measure(server, command)
            seconds += time.monotonic() - begin
            command.send_signal(signal.SIGSTOP)
            try:
                idle += measure(server, command)
            finally:
                command.send_signal(signal.SIGCONT)
    print(f"{seconds:.3f} {p99_ms(idle):.3f} {p99_ms(busy):.3f} {min(len(idle), len(busy))}")
    return command.returncode


if __name__ == "__main__":
    sys.exit(main())
