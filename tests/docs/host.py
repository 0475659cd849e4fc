# SPDX-License-Identifier: Apache-2.0
"""The reader's machine: a folder, a shell and host names. It runs as process 1 of its own namespaces, so
everything that it starts ends with it."""
import contextlib
import json
import os
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import threading
import urllib.request

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from harness import wait_for  # noqa: E402

WAIT_S = 300
LISTEN = "127.0.0.1:8350"
KEPT_VARIABLES = r"SQL_SERVER_|VERBOSE|REFRESH|\w+SAN_OPTIONS|DROVER_TEST_(SERVERS|\w+_BIN)"


def copy(source, target):
    with contextlib.suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(65536):
            target.sendall(data)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


def relay(client, port):
    with client, contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)) as server:
        replies = threading.Thread(target=copy, args=(server, client), daemon=True)
        replies.start()
        copy(client, server)
        replies.join()


def forward(listener, port):
    while True:
        threading.Thread(target=relay, args=(listener.accept()[0], port), daemon=True).start()


class Shell:
    """A running script whose standard input is a terminal."""

    def __init__(self, script):
        self.script = script
        self.keyboard, terminal = os.openpty()
        log, self.log = tempfile.mkstemp()
        self.process = subprocess.Popen(["bash", "-e", "-o", "pipefail", "-c", script], stdin=terminal,
                                        stdout=log, stderr=log, start_new_session=True)
        os.close(terminal)
        os.close(log)
        self.answered = 0

    def output(self):
        return pathlib.Path(self.log).read_text(encoding="utf-8", errors="replace")

    def has_ended(self):
        """Also answers a confirmation that is waiting."""
        for name in re.findall(r"Type (.+?) to go on: |\[y/N\]", self.output())[self.answered:]:
            os.write(self.keyboard, f"{name or 'y'}\n".encode())
            self.answered += 1
        return self.process.poll() is not None

    def run_until(self, what, condition):
        wait_for(what, lambda: self.has_ended() or condition())
        assert not self.has_ended(), f"ended before {what}: {self.script}\n{self.output()}"

    def finish(self, code=0):
        wait_for(self.script, self.has_ended)
        os.close(self.keyboard)
        assert self.process.returncode == code, f"exit {self.process.returncode}: {self.script}\n{self.output()}"
        return self.output()

    def stop(self, number, code):
        os.killpg(self.process.pid, number)
        return self.finish(code)


class Host:
    def __init__(self, build, top, page):
        assert os.getpid() == 1, "the mounts below need private namespaces"
        self.top, self.page = top, page
        self.addresses = {}
        self.output = ""  # of the last example
        self.missing = {}  # a pattern for the examples that need a server which is not installed, and the reason
        script = pathlib.Path(__file__).resolve().parents[1] / "support/server_cache.sh"
        os.environ["DROVER_TEST_SERVERS"] = subprocess.check_output([script], text=True).strip()
        kept = {name: value for name, value in os.environ.items() if re.match(KEPT_VARIABLES, name)}
        path = f"{build}:{os.environ['PATH']}"
        os.environ.clear()
        os.environ.update(kept, PATH=path, HOME=str(top), TMPDIR=str(top), TZ="Europe/Berlin", LANG="C.UTF-8",
                          PYTHONDONTWRITEBYTECODE="1")
        for folder in (top, "/dev/shm"):
            subprocess.run(["mount", "-t", "tmpfs", "tmpfs", folder], check=True)
        os.chdir(top)
        self.write(".curlrc", "fail-with-body\nno-progress-meter\n")
        self.write("hosts", f"127.0.0.1 localhost {socket.gethostname()}\n")
        self.run("chmod 644 hosts; mount --bind hosts /etc/hosts; ip link set lo up; ip address add 10.0.0.1/24 dev lo")

    def publish(self, name, port, server_port):
        """Makes the server at 127.0.0.1:server_port reachable as name:port."""
        address = self.addresses.setdefault(name, f"127.0.1.{len(self.addresses) + 1}")
        with open(self.top / "hosts", "a", encoding="ascii") as hosts:
            print(address, name, file=hosts)
        threading.Thread(target=forward, args=(socket.create_server((address, port)), server_port), daemon=True).start()

    def write(self, name, text):
        (self.top / name).write_text(text, encoding="utf-8")
        (self.top / name).chmod(0o600)

    def run(self, script, code=0):
        return Shell(script).finish(code)

    def json(self, command):
        return json.loads(self.run(f"drover --json {command} 2>/dev/null"))

    def operations(self):
        """Oldest first."""
        return self.json("status")[::-1]

    def statuses(self):
        return [operation["status"] for operation in self.operations()]

    def known_keys(self, command, document):
        """The keys that drover offers instead of the key "????????" in the document."""
        self.write("probe.json", json.dumps(document))
        refusal = self.run(f"drover {command} probe.json", code=4)
        assert "(known: " in refusal, refusal
        return set(re.search(r"\(known: (.*)\)", refusal)[1].split(", "))

    def request(self, method, path, body=None, address=LISTEN):
        request = urllib.request.Request(f"http://{address}{path}", None if body is None else json.dumps(body).encode(),
                                         {"Content-Type": "application/json"}, method=method)
        with urllib.request.urlopen(request, timeout=WAIT_S) as response:
            return json.load(response)

    def is_ready(self, address=LISTEN):
        with contextlib.suppress(OSError):
            return self.request("GET", "/readyz", address=address)
        return False

    def daemon(self, script, address=LISTEN):
        shell = Shell(script)
        shell.run_until(f"the daemon at {address}", lambda: self.is_ready(address))
        return shell
