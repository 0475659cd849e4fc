# SPDX-License-Identifier: Apache-2.0
"""Daemons on one state, with real servers for the state, the bucket and the purged tables. For tests and benchmarks.

Every machine has a data folder of its own, and reaches state and bucket through gates that can be closed."""
import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import threading
import urllib.parse

from frozen import freeze
from sql_database import Database
from tcp_proxy import TcpProxy
from s3_client import s3_server
from harness import run_command, until

HERE = pathlib.Path(__file__).resolve().parent


class Gate(TcpProxy):
    """While it is closed, requests wait and then arrive late. `watch` sees each request before the server does."""

    def __init__(self, port):
        self.is_open = threading.Event()
        self.is_open.set()
        self.watch = None
        super().__init__(port)

    def choose(self, data):
        self.is_open.wait()
        if watch := self.watch:
            watch(data)
        return super().choose(data)


def url_at(database, port, has_password=True):
    url = urllib.parse.urlsplit(database.url)
    login = f"{url.username}:{url.password}" if has_password else url.username
    return url._replace(netloc=f"{login}@127.0.0.1:{port}").geturl()


class Machine:
    def __init__(self, site, has_key=True, has_store=True, config=None):
        self.site = site
        site.machines.append(self)
        self.folder = site.folder / f"machine-{len(site.machines)}"
        self.folder.mkdir()
        self.gates = Gate(urllib.parse.urlsplit(site.state.url).port), Gate(site.bucket_port)
        stores = {name: {"url": url, "password_env": "SHOP_PASSWORD"} for name, url in site.stores.items()}
        (self.folder / "drover.json").write_text(json.dumps({"stores": stores if has_store else {}, **(config or {})}))
        self.env = dict(os.environ, **site.aws, DROVER_DATA=str(self.folder), SHOP_PASSWORD=site.shop.password,
                        DROVER_STATE=url_at(site.state, self.gates[0].port),
                        DROVER_ARCHIVE=f"s3://drover/{site.folder.name}",
                        DROVER_KEY_FILE=str(site.key) if has_key else "none")
        self.env["AWS_ENDPOINT_URL"] = f"http://127.0.0.1:{self.gates[1].port}"
        self.log = self.folder.with_suffix(".log")
        self.process = None

    def drover(self, *args, code=0):
        return json.loads(run_command([self.site.program, "--json", *args], code, env=self.env).stdout or "null")

    def launch(self, *args):
        with self.log.open("a") as log:
            self.process = subprocess.Popen([self.site.program, *args], env=self.env, stdout=log, stderr=log)

    def start(self, *args):
        """Returns once it has joined."""
        self.launch(*(args or ("serve", "--listen", "127.0.0.1:0", "--allow-anonymous")))
        until(lambda: self.process.poll() is not None or self.process.pid in self.site.live_pids())
        assert self.process.poll() is None, self.log.read_text()
        return self

    def stop(self):
        self.process.terminate()
        return self.process.wait(120)

    def destroy(self):
        """The process and its disk."""
        if self.process:
            self.process.kill()
            self.process.wait()
        shutil.rmtree(self.folder, ignore_errors=True)

    def freeze(self):
        freeze(self.process)

    def cut_off(self):
        for gate in self.gates:
            gate.is_open.clear()

    def revive(self):
        for gate in self.gates:
            gate.is_open.set()
        self.process.send_signal(signal.SIGCONT)


class Site:
    def __init__(self, program, folder, state_kind="postgres", shop_kind="postgres"):
        self.program, self.root = program, pathlib.Path(folder)
        self.state = Database(state_kind, str(self.root / "state"))
        self.shop = Database(shop_kind, str(self.root / "shop"))
        self.shop_gate = Gate(self.shop.port)
        self.stores = {"shop": url_at(self.shop, self.shop_gate.port, has_password=False) + "?sslmode=disable"}
        self.stack = contextlib.ExitStack()
        self.aws = self.stack.enter_context(s3_server(self.root / "s3"))
        self.bucket_port = urllib.parse.urlsplit(self.aws["AWS_ENDPOINT_URL"]).port
        self.key = self.root / "key"
        run_command([program, "--data", self.root / "keys", "key", "create", self.key])
        self.machines, self.rounds, self.folder, self.link = [], 0, self.root, None

    def remove_machines(self):
        for machine in self.machines:
            machine.destroy()
            for gate in machine.gates:
                gate.is_open.set()
                gate.close()
        self.machines = []

    def renew(self):
        """No machines, an empty state and an empty shop."""
        self.remove_machines()
        self.shop_gate.watch = self.link = None
        self.state.renew()
        self.shop.renew()

    def reset(self):
        """A new folder, and with it an empty prefix of the bucket."""
        self.rounds += 1
        self.folder = self.root / f"round-{self.rounds}"
        self.folder.mkdir()

    def close(self):
        self.remove_machines()
        self.stack.close()
        self.state.stop()
        self.shop.stop()

    def ask(self, sql):
        """The rows of a query on the state. Polling this way starts no process."""
        if self.link is None:
            self.link = self.state.connect()
            self.link.query("SET search_path = drover_state")
        return self.link.query(sql)

    def number(self, sql):
        rows = self.ask(sql)
        return int(rows[0][0] or 0) if rows else 0

    def live_pids(self):
        if not self.number("SELECT count(to_regclass('live_daemons'))"):
            return set()
        return {int(pid) for pid, in self.ask("SELECT pid FROM live_daemons WHERE beats > 0")}

    def machine_of(self, pid):
        return next((m for m in self.machines if m.process and m.process.pid == pid), None)

    def owner(self, op):
        return self.machine_of(self.number(f"SELECT pid FROM daemons d JOIN operations o ON o.owner = d.id"
                                           f" WHERE o.id = {op}"))

    def leader(self):
        return self.machine_of(self.number("SELECT pid FROM live_daemons JOIN election ON leader = id"))

    def column(self, op, name):
        return self.number(f"SELECT {name} FROM operations WHERE id = {op}")

    def wait_for_all(self, seconds=180):
        until(lambda: not self.number("SELECT count(*) FROM operations WHERE ended_at = 0 OR owner > 0"), seconds)

    def control_state(self, what):
        """See sql_server.sh: crash, halt, again."""
        self.state.tell(what)
        self.link = None

    def administer(self, sql):
        subprocess.run([*self.state.shell, "-Upostgres"], input=sql, text=True, env=self.state.env, check=True,
                       stdout=subprocess.DEVNULL)

    def copy_state(self):
        """Makes a standby that gets nothing from now on."""
        subprocess.run(["pg_basebackup", "-h127.0.0.1", f"-p{self.state.port}", "-Upostgres", "-N", "-cfast",
                        "-D", self.folder / "standby"], env=self.state.env, check=True)
        (self.folder / "standby/standby.signal").touch()

    def fail_over(self):
        """Promotes that standby at the primary's address."""
        data = pathlib.Path(self.state.folder, "data")
        owner = data.owner()
        self.control_state("crash")
        shutil.rmtree(data)
        shutil.move(self.folder / "standby", data)
        subprocess.run(["chown", "-R", owner, data], check=True)
        self.control_state("again")
        self.administer("SELECT pg_promote();")
