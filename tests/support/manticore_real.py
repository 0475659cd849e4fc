#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Becomes the searchd on PATH, on loopback and without telemetry. Takes the options of manticore_standin.py."""
import os
import pathlib
import shutil
import signal
import time

from ports import reserve_ports

from manticore_standin import options


def is_available():
    return shutil.which("searchd") is not None


def end_with(owner):
    server = os.getpid()
    if owner and os.fork() == 0:
        while os.getppid() == server:
            if not os.path.exists(f"/proc/{owner}"):
                os.kill(server, signal.SIGKILL)
            time.sleep(0.5)
        os._exit(0)


def main():
    asked = options()
    folder = os.path.abspath(asked.data_dir)
    os.makedirs(folder, exist_ok=True)
    noted = pathlib.Path(folder + ".replication-port")  # a node that starts again keeps its ports
    if not noted.exists():
        noted.write_text(str(reserve_ports(80)[0]))
    first = int(noted.read_text())
    with open(folder + ".conf", "w", encoding="utf-8") as file:
        file.write(f"""searchd {{
            listen = {asked.binary}
            listen = {asked.sql}:mysql
            listen = 127.0.0.1:{first}-{first + 79}:replication
            data_dir = {folder}
            log = {folder}.searchd.log
            pid_file = {folder}.pid
            server_id = {int(folder[-1]) + 1}
            threads = 4
            telemetry = 0
            buddy_path =
        }}\n""")
    end_with(asked.watch)
    os.execvp("searchd", ["searchd", "--config", folder + ".conf", "--nodetach"])


if __name__ == "__main__":
    main()
