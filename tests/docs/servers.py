# SPDX-License-Identifier: Apache-2.0
"""Starts test servers under the host names and default ports that the examples use."""
import re
import shlex

from host import Shell
from opensearch_server import Client, why_missing
from page import ROOT
from qdrant_standin import Qdrant
from sql_database import Database

SUPPORT = shlex.quote(str(ROOT / "tests/support"))


def postgres(host, name):
    """Has the database shop, its owner app and the superuser admin, without passwords. sql() runs as app."""
    host.run("printf 'local all all trust\nhost all all all trust\n' >hba.conf; chmod 644 hba.conf")
    db = Database("postgres", host.top / f"postgres-{name}", ["-c", f"hba_file={host.top}/hba.conf"])
    db.shell[-2:] = ["-Upostgres", "postgres"]
    db.sql("CREATE ROLE app LOGIN IN ROLE pg_monitor; CREATE ROLE admin LOGIN SUPERUSER;"
           "ALTER DATABASE drover RENAME TO shop; ALTER DATABASE shop OWNER TO app;")
    db.shell[-2:] = ["-Uapp", "shop"]
    host.publish(name, 5432, db.port)
    return db


def mariadb(host, name):
    return name_mariadb(host, name, Database("mariadb", host.top / f"mariadb-{name}"), "shop")


def name_mariadb(host, name, db, database):
    """Adds the database, and the user app without a password. sql() runs there as root."""
    db.shell[db.shell.index("-udrover")] = "-uroot"
    db.sql(f"CREATE DATABASE {database}; CREATE USER app; GRANT ALL ON {database}.* TO app;"
           "GRANT PROCESS, BINLOG MONITOR, SLAVE MONITOR ON *.* TO app;")
    db.shell[-1] = database
    host.write(".my.cnf", "[mysql]\nskip-ssl\n")  # without a password, the client of 11.8 trusts no server
    host.publish(name, 3306, db.port)
    return db


def control(host, verb, db):
    """The verbs of sql_server.sh: halt, crash, again."""
    host.run(f"{SUPPORT}/sql_server.sh {verb} {db.folder}")


def redis(host, name):
    """Returns a function that runs lines of commands and returns the replies."""
    port = 7000 + len(host.addresses)
    server = Shell(f"redis-server --bind 127.0.0.1 --port {port} --save ''")
    server.run_until("Redis", lambda: "Ready to accept" in server.output())
    host.publish(name, 6379, port)
    return lambda commands: host.run(f"redis-cli -p {port} <<<{shlex.quote(commands)}").split()


def mongodb(host, name):
    """A sharded cluster. Returns a function that runs mongo_tool.py, or None if MongoDB is not installed."""
    if reason := host.run(f"{SUPPORT}/mongo_server.sh available || true").strip():
        host.missing["mongo"] = reason
        return None
    # In a session of their own, the servers get no SIGHUP when the script's terminal closes.
    started = host.run(f"setsid --wait {SUPPORT}/mongo_server.sh start {host.top}/mongodb-{name}")
    port = re.search(r"ROUTER=.*:(\d+)", started)[1]
    host.publish(name, 27017, int(port))
    return lambda *words: host.run(f"python3 -S {SUPPORT}/mongo_tool.py 127.0.0.1:{port} {shlex.join(words)}").strip()


def opensearch(host, name):
    """Returns a client, or None if OpenSearch is not installed. It takes 15 seconds, so only its own guide uses it."""
    if reason := why_missing():
        host.missing["opensearch"] = reason
        return None
    server = Shell(f"exec python3 {SUPPORT}/opensearch_server.py")
    address = re.compile(r"^\d+ opensearch://.*:(\d+)$", re.M)
    server.run_until("OpenSearch", lambda: address.search(server.output()))
    port = int(address.search(server.output())[1])
    host.publish(name, 9200, port)
    return Client(port)


def qdrant(host, name):
    server = Qdrant("drover", f"{host.top}/qdrant-{name}")
    host.publish(name, 6333, server.front.server_port)
    return server
