#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The MongoDB of a C test program (tests/adapters/mongodb/server_help.h). It runs until standard input ends.

  mongo_real.py cluster SHARD SHARD   a sharded cluster, and wire_proxy.py in front of it
  mongo_real.py set NAME              a replica set of one member
  mongo_real.py locked-set NAME       the same with access control; the login is root:root

The first line of output is "SKIP reason", or the ports of the server, the proxy and both shards. After that, each
line of input is a request to the proxy, and is answered with a number.
"""
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from conda import find_programs
from mongo_bson import from_ejson
from mongo_client import Client
from ports import reserve_port
from wire_proxy import WireProxy

HERE = Path(__file__).resolve().parent
SERVER_SCRIPT = HERE / "mongo_server.sh"
START_SECONDS_MAX = 600


def serve_cluster(folder, *shard_names):
    try:
        output = subprocess.check_output([SERVER_SCRIPT, "start", folder, *shard_names], text=True)
        port = int(output.rsplit(":", 1)[1])
        hosts = {shard["_id"]: shard["host"] for shard in Client(port).find("config", "shards")}
        shard_ports = {name: int(hosts[name].rsplit(":", 1)[1]) for name in shard_names}
        proxy = WireProxy({"router": port, **shard_ports})
        print(port, proxy.ports["router"], *shard_ports.values(), flush=True)
        for line in sys.stdin:
            print(proxy.control(from_ejson(json.loads(line))), flush=True)
    finally:
        subprocess.run([SERVER_SCRIPT, "stop", folder], check=True)


def wait_for(server, attempt):
    deadline = time.monotonic() + START_SECONDS_MAX
    while server.poll() is None and time.monotonic() < deadline:
        try:
            if result := attempt():
                return result
        except ConnectionRefusedError:
            pass
        time.sleep(0.05)
    sys.exit("mongod did not start")


def serve_set(folder, name, is_locked):
    programs = find_programs("mongodb").folder
    program = f"{programs}/mongod" if programs else shutil.which("mongod")
    key_file, port = Path(folder, "key"), reserve_port()
    key_file.touch(0o600)
    key_file.write_text("onlyfortests")
    server = subprocess.Popen(
        [program, "--replSet", name, "--dbpath", folder, "--port", str(port), "--bind_ip", "127.0.0.1",
         "--nounixsocket", "--logpath", f"{folder}/log", "--wiredTigerCacheSizeGB", "0.25", "--oplogSize", "990",
         "--setParameter", "enableTestCommands=1", "--setParameter", "diagnosticDataCollectionEnabled=false",
         *(["--keyFile", key_file] if is_locked else [])], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
    try:
        client = wait_for(server, lambda: Client(port, timeout=START_SECONDS_MAX))
        client.admin(replSetInitiate={"_id": name, "members": [{"_id": 0, "host": f"127.0.0.1:{port}"}]})
        wait_for(server, lambda: client.admin(isMaster=1)["ismaster"])
        if is_locked:
            client.admin(createUser="root", pwd="root", roles=["root"])
        print(port, 0, 0, 0, flush=True)
        sys.stdin.read()
    finally:
        server.kill()
        server.wait()


def main():
    kind, *names = sys.argv[1:]
    os.environ.pop("DROVER_TEST_MONGODB_URI", None)  # these tests drop every database
    os.environ.pop("DROVER_TEST_MONGODB_SECONDARIES", None)
    available = subprocess.run([SERVER_SCRIPT, "available"], capture_output=True, text=True)
    if available.returncode != 0:
        print("SKIP", available.stdout.strip(), flush=True)
        return
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        if kind == "cluster":
            serve_cluster(folder, *names)
        else:
            serve_set(folder, *names, kind == "locked-set")


if __name__ == "__main__":
    main()
