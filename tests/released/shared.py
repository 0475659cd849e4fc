# SPDX-License-Identifier: Apache-2.0
"""Where drover keeps its own state: a key file, a bucket and shared state in PostgreSQL.

One server of each kind serves all groups, and starts when it is first needed. Each working folder gets a schema and a
prefix of its own.
"""
import contextlib
import json
import os
import re
import subprocess
import threading
from xml.etree import ElementTree

import s3_client
import snapshot
from program import LIMIT_S, same
from sql_database import Database
from harness import Skipped

# The places of a recording, and what each has besides a plain data folder.
PLACES = {"": (), "encrypted": ("key",), "bucket": ("bucket",), "state": ("state", "bucket"),
          "sealed": ("state", "bucket", "key")}
ROWS = "-- rows\n"  # Where they go in state_schema.sql.
DUMP_NOISE = r"(?m)^((--|\\|SET \w+ = |SELECT pg_catalog.set_config).*)?\n"


class Servers(contextlib.ExitStack):
    """Stops the servers at the end of its block."""

    def __init__(self):
        super().__init__()
        self.top, self.is_migrating = None, False
        self.locks = {"state": threading.Lock(), "s3": threading.Lock()}
        self.database, self.s3_env = None, {}

    def state(self):
        with self.locks["state"]:
            if not self.database:
                self.database = Database("postgres", self.top / "state")
                self.callback(self.database.stop)
        return self.database

    def s3(self):
        """Returns the variables that lead to the server."""
        with self.locks["s3"]:
            if not self.s3_env:
                if reason := s3_client.why_no_bucket():
                    raise Skipped(reason)
                self.s3_env = self.enter_context(s3_client.s3_server(self.top / "s3", "drover", "uploads"))
                os.environ.update(self.s3_env)  # for s3_client
        return self.s3_env


servers = Servers()


def list_objects(bucket, prefix=""):
    page = ElementTree.fromstring(s3_client.send("GET", f"/{bucket}", list_type="2", prefix=prefix)[1])
    return [key.text for key in page.findall(".//{*}Key")]


def ask_state(text):
    with contextlib.closing(servers.state().connect(seconds=LIMIT_S)) as link:
        return link.query(text)


class Place:
    """The state and the archives of one working folder."""

    def __init__(self, drover, name):
        self.drover, self.has, self.name = drover, PLACES[name], drover.folder.name[:20]
        self.ports = [servers.state().port] if "state" in self.has else []
        if "bucket" in self.has:
            drover.env |= servers.s3()

    def facts(self):
        found = {"place": self.name} if "bucket" in self.has else {}
        if "state" in self.has:
            (server, epoch), = ask_state("""SELECT system_identifier,
                date_part('epoch', pg_postmaster_start_time())::numeric(20, 3) FROM pg_control_system()""")
            found |= {"state server": server, "state epoch": epoch}
        return found

    def configure(self, stores):
        config = {"stores": stores} if stores else {}
        if "state" in self.has:
            config["state"] = f"{servers.state().url}?schema={self.name}"
        if "bucket" in self.has:
            config["archive"] = f"s3://drover/{self.name}"
        if config:
            self.drover.write("drover-data/drover.json", json.dumps(config))
        if "key" in self.has:
            self.drover.run("key", "create", "archive.key")

    def dump(self, *words):
        server = servers.state()
        return re.sub(DUMP_NOISE, "", subprocess.check_output(
            ["pg_dump", "--no-owner", "--no-privileges", "-Udrover", "-h127.0.0.1", f"--port={server.port}",
             f"--schema={self.name}", *words, "drover"], env=server.env, text=True))

    def save(self, name):
        """Writes the objects and the state's rows into the folder."""
        for key in list_objects("drover", f"{self.name}/") if "bucket" in self.has else ():
            path = self.drover.folder / "bucket" / key.partition("/")[2]
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(s3_client.send("GET", f"/drover/{key}")[1])
        if "state" in self.has:
            schema = snapshot.schema_of(name, "state")
            if not schema.exists():
                text = self.dump("--section=pre-data") + ROWS + self.dump("--section=post-data")
                schema.write_text(text.replace(self.name, "<place>"))
            rows = self.dump("--section=data", "--rows-per-insert=100")
            self.drover.write("state.sql", rows.replace(f"{self.name}.", ""))

    def load(self, name):
        bucket = self.drover.folder / "bucket"
        for path in filter(os.path.isfile, bucket.rglob("*")):
            s3_client.send("PUT", f"/drover/{self.name}/{path.relative_to(bucket)}", path.read_bytes())
        if "state" in self.has:
            schema = snapshot.schema_of(name, "state").read_text().replace("<place>", self.name)
            rows = (self.drover.folder / "state.sql").read_text()
            # Policies would be suspended if their table had another number, as after a restore from a dump.
            ask_state(f'SET check_function_bodies = off; SET search_path = "{self.name}";' + schema.replace(ROWS, rows)
                      + snapshot.redate_totals(schema)
                      + "UPDATE policy_facts SET value = 'table ' || 'policies'::regclass::oid WHERE name = 'copy';"
                      "UPDATE policy_facts SET value = 'policies'::regclass::oid WHERE name = 'table'")


def migrate(drover, url):
    """Moves a data folder into shared state. Afterwards it has neither queue nor archives nor certificates."""
    data, name = drover.folder / "drover-data", drover.folder.name[:20]
    drover.env |= servers.s3() | {"DROVER_STATE": f"{servers.state().url}?schema={name}",
                                  "DROVER_ARCHIVE": f"s3://drover/{name}"}
    drover.env.setdefault("DROVER_KEY_FILE", "none")
    if "://" in url:
        drover.write("drover-data/drover.json", json.dumps({"stores": {"shop": {"url": url}}}))
    same("stores without a login", drover.json("state", "migrate", "--yes")["needs_login"], [])
    for path in [*data.glob("queue.db*"), *data.glob("archive"), *data.glob("certificates")]:
        path.rename(drover.folder / f"{path.name}.moved")
