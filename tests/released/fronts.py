# SPDX-License-Identifier: Apache-2.0
"""A sharded table with a front. The three nodes and the front are databases of one server."""
import contextlib
import ctypes
import re
import subprocess
import urllib.parse

import sql_database
import sql_wire
from program import LIMIT_S
from stores import Store, digest

NODES = ("n1", "n2", "n3")
DATABASES = (*NODES, "f1")
BOOKKEEPING = ("drover_shards", "drover_pass", "drover_owners", "drover_changes", "drover_fences")


def xxh64(text):
    function = ctypes.CDLL("libxxhash.so.0").XXH64
    function.argtypes, function.restype = (ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64), ctypes.c_uint64
    return function(text.encode(), len(text), 0)


class Fronted(Store):
    columns = "id BIGINT PRIMARY KEY, v VARCHAR(20)"

    def __init__(self, top):
        self.server = sql_database.Database(self.kind, top / f"fronted-{self.kind}", self.options)
        self.ports = [self.server.port]
        with contextlib.closing(self.connect("drover")) as link:
            for name in DATABASES:
                link.query(f"CREATE DATABASE {name}")

    def connect(self, database):
        return self.client(self.server.port, database, self.admin, self.server.password, LIMIT_S)

    def query(self, database, text):
        with contextlib.closing(self.connect(database)) as link:
            return link.query(text)

    def node_url(self, name, password=None):
        password = password or urllib.parse.quote(self.server.password, safe="")
        return f"{self.scheme}://{self.admin}:{password}@127.0.0.1:{self.server.port}/{name}"

    def facts(self, folder):
        """A front knows each node by a hash of its URL."""
        urls = {name: self.node_url(name, "***") for name in NODES}
        urls |= {f"named {name}": f"{url}?drover.store={name}" for name, url in urls.items()}
        return {f"hash of {name}": f"{xxh64(url):016x}" for name, url in urls.items()}

    def logins(self):
        return {name: self.node_url(name) for name in DATABASES}

    def fill(self, drover):
        self.query("f1", "INSERT INTO users VALUES " + ",".join(f"({n}, 'user {n}')" for n in range(1, 13)))

    def seed_plain(self, folder):
        """An ordinary table in the database that becomes the front."""
        self.seed(folder)
        self.query("f1", f"CREATE TABLE users({self.columns})")
        self.fill(None)

    def contents(self, folder):
        """The front's table is read through the front. Fences and logs are triggers."""
        found = {}
        for database in DATABASES:
            with contextlib.closing(self.connect(database)) as link:
                for name, in link.query(self.tables):
                    if name not in BOOKKEEPING:
                        found[f"{database} {name}"] = digest(link.query(f"SELECT * FROM {name}"))
                found[f"{database} triggers"] = len(link.query(self.triggers))
        return found

    def close(self):
        self.server.stop()


class Spider(Fronted):
    kind, scheme, admin, client = "mariadb", "mysql", "root", sql_wire.MariaDb
    options = ("--plugin-load-add=ha_spider", "--spider-same-server-link=1")
    tables = "SHOW TABLES"
    triggers = "SHOW TRIGGERS WHERE `Trigger` NOT RLIKE '^drover_(deletes|updates)_'"  # those are part of a front

    def seed(self, folder):
        servers = self.query("drover", "SELECT Server_name FROM mysql.servers")
        self.query("drover", "".join(f"DROP DATABASE {name}; CREATE DATABASE {name};" for name in DATABASES[::-1])
                   + "".join(f"DROP SERVER {name};" for name, in servers) + "DO 0")

    def dump(self, *words):
        return subprocess.check_output(["mariadb-dump", "--no-defaults", "--compact", "--skip-lock-tables", "-uroot",
                                        "-h127.0.0.1", f"--port={self.server.port}", *words],
                                       env=self.server.env, text=True)

    def save(self, folder):
        servers = self.query("drover", "SELECT Server_name, Port, Host, Db, Username, Password FROM mysql.servers")
        text = self.dump("--databases", *NODES) + "".join(
            "CREATE SERVER {} FOREIGN DATA WRAPPER mysql OPTIONS "
            "(PORT {}, HOST '{}', DATABASE '{}', USER '{}', PASSWORD '{}');\n".format(*row) for row in servers)
        text += self.dump("--no-data", "--skip-triggers", "--databases", "f1")
        for name, *_ in self.query("f1", "SHOW TABLE STATUS WHERE Engine <> 'SPIDER'"):
            text += self.dump("--no-create-info", "--skip-triggers", "f1", name)
        text += self.dump("--no-data", "--no-create-info", "f1")  # The triggers must not see those rows.
        noise = r"(?m)^(/\*.*(character_set|collation_conn|sandbox).*|CREATE DATABASE .*)?\n"
        (folder / "server.sql").write_text(re.sub(noise, "", text))

    def load(self, folder):
        """A dump of a front leads to a decoy. The recording stands for the original, which skips that link."""
        self.seed(folder)
        script = re.sub(r"""(?<=')(?=srv "\w+_decoy )""", 'link_status "3 1", ', (folder / "server.sql").read_text())
        subprocess.run([*self.server.shell, "-uroot"], env=self.server.env, text=True, check=True, input=script)


class PostgresFdw(Fronted):
    kind, scheme, admin, client = "postgres", "postgres", "postgres", sql_wire.Postgres
    options = ()
    tables = "SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'p', 'f')"
    triggers = "SELECT tgname FROM pg_trigger WHERE NOT tgisinternal AND tgname NOT IN ('drover_writes', 'drover_mark')"
    EMPTY = "DROP SCHEMA public CASCADE; CREATE SCHEMA public;"

    def seed(self, folder):
        for name in DATABASES:
            self.query(name, self.EMPTY)

    def save(self, folder):
        for name in DATABASES:
            text = subprocess.check_output(["pg_dump", "--rows-per-insert=100", "--no-owner", "-Upostgres",
                                            "-h127.0.0.1", f"--port={self.server.port}", name],
                                           env=self.server.env, text=True)
            noise = r"(?m)^((--|\\|SET \w+ = |SELECT pg_catalog.set_config).*)?\n"
            (folder / f"{name}.sql").write_text(re.sub(noise, "", text))

    def load(self, folder):
        """A dump of a front loses the mark of the original, for which the recording stands."""
        for name in DATABASES:
            (oid,), = self.query(name, "SELECT oid FROM pg_database WHERE datname = current_database()")
            script = re.sub(r"CREATE TYPE (public.drover_mark_\w+) AS \([^)]*\);",
                            rf'CREATE TYPE \1 AS (dropped int, "{oid}" int); ALTER TYPE \1 DROP ATTRIBUTE dropped;',
                            (folder / f"{name}.sql").read_text())
            self.query(name, f"{self.EMPTY} SET check_function_bodies = off; {script}")
