# SPDX-License-Identifier: Apache-2.0
"""A throw-away SQL server for tests in Python, reached by the server's own shell."""
import contextlib
import os
import pathlib
import subprocess
import urllib.parse

import sql_baseline
import sql_wire

HERE = pathlib.Path(__file__).resolve().parent
# Debian's /usr/bin/psql is a Perl script that costs more than most statements.
PSQL = str(max(pathlib.Path("/usr/lib/postgresql").glob("*/bin/psql"), default="psql"))
RENEW_SECONDS_MAX = 120


def why_missing(kind):
    """Returns why a kind of server cannot be started here, or "" if it can."""
    run = subprocess.run([HERE / "sql_server.sh", "check", kind], stdout=subprocess.PIPE, text=True, check=False)
    if run.returncode != 0 and not run.stdout:
        raise ValueError(f"unknown kind of server: {kind}")
    return run.stdout.strip()


def renew_sqlite(path):
    """Replaces a database by an empty one. Sessions that are still open keep the old file."""
    for ending in "", "-wal", "-shm", "-journal":
        pathlib.Path(f"{path}{ending}").unlink(missing_ok=True)
    pathlib.Path(path).touch()


class Database:
    """A server of a `kind` that sql_server.sh knows, reached by its own shell.

    `dialect` is "mariadb", also for MySQL, or "postgres". `url` leads through the pool if there is one; `port`, the
    shell and `connect` do not."""

    def __init__(self, kind, folder, options=()):
        self.kind = kind
        self.folder = folder
        out = subprocess.run(
            [HERE / "sql_server.sh", "start", kind, folder, "--owner", str(os.getpid()), *options],
            check=True, stdout=subprocess.PIPE, text=True).stdout
        env = dict(line.split("=", 1) for line in out.splitlines())
        self.url, self.dialect, self.port = env["URL"], env["DIALECT"], int(env["PORT"])
        self.pid, self.baseline = int(env["PID"]), None
        self.password_url = urllib.parse.urlsplit(self.url).password
        self.password = urllib.parse.unquote(self.password_url)
        if self.dialect == "mariadb":
            self.shell = [env["CLIENT"], "--no-defaults", "-h127.0.0.1", f"-P{self.port}", "-udrover",
                          "--default-character-set=utf8mb4", *["--skip-ssl"] * (kind == "mariadb"),
                          *["--commands=ON"] * (kind == "mysql" and "SQL_SERVER_MYSQL" in os.environ),
                          "-N", "-B", "drover"]
            self.env = dict(os.environ, MYSQL_PWD=self.password)
        else:
            self.shell = [env["CLIENT"], "-X", "-q", "-A", "-t", "-F\t", "-v", "ON_ERROR_STOP=1",
                          "-h127.0.0.1", f"-p{self.port}", "-Udrover", "drover"]
            self.env = dict(os.environ, PGPASSWORD=self.password)

    def connect(self, user="drover", seconds=900, database="drover"):
        client = sql_wire.MariaDb if self.dialect == "mariadb" else sql_wire.Postgres
        return client(self.port, database, user, self.password, seconds)

    def tell(self, verb, part=""):
        """See sql_server.sh: crash, halt, again. `part` is "pool" for the pool."""
        subprocess.run([HERE / "sql_server.sh", verb, os.path.join(self.folder, part)], check=True,
                       stdout=subprocess.DEVNULL)

    def renew(self):
        """Ends all sessions, and leaves an empty database "drover" and no other.

        Accounts and settings become what they were at the first call. A stopped server is started."""
        baseline = sql_baseline.OF_DIALECT[self.dialect]

        def connect(database=baseline.ADMIN_DATABASE):
            return self.connect(baseline.ADMIN, RENEW_SECONDS_MAX, database)

        try:
            admin = connect()
        except (sql_wire.Lost, sql_wire.SqlError):
            self.tell("crash")
            self.tell("again")
            admin = connect()
        self.pid = int(pathlib.Path(self.folder, "pid").read_text())
        with contextlib.closing(admin):
            self.baseline = self.baseline or baseline(admin, self.folder, connect)
            if has_pool := self.kind.startswith("pgbouncer"):  # it remembers settings and failed logins
                self.tell("crash", "pool")
            self.baseline.restore(admin)
        if has_pool:
            self.tell("again", "pool")
        if self.kind == "mysql":  # it accepts a login without TLS only after one with TLS
            self.connect().close()

    def series(self, count):
        """A table expression with the numbers 1 to `count` in the column seq."""
        if self.kind == "mysql":
            return (f"(WITH RECURSIVE s(seq) AS (SELECT 1 UNION ALL SELECT seq + 1 FROM s WHERE seq < {count}) "
                    "SELECT seq FROM s) s")
        return f"seq_1_to_{count}" if self.kind == "mariadb" else f"generate_series(1, {count}) seq"

    def sql(self, text):
        run = subprocess.run(self.shell, input=text, env=self.env, capture_output=True, text=True,
                             check=False)
        if run.returncode != 0:
            raise RuntimeError(f"{self.kind}: {run.stderr}\n{text[:400]}")
        return run.stdout

    def number(self, text):
        return int(self.sql(text + ";"))

    def load(self, path):
        self.sql(path.read_text())

    def load_zone(self, zone):
        """MariaDB and MySQL know no zone by its name at first."""
        root = ["mariadb", "--no-defaults", "-S", pathlib.Path(self.folder, "sql.sock"), "-uroot", "mysql"]
        if not subprocess.check_output([*root, "-e", f"SELECT 1 FROM time_zone_name WHERE Name = '{zone}'"]):
            loader = (pathlib.Path(self.shell[0]).with_name("mysql_tzinfo_to_sql") if self.kind == "mysql"
                      else "mariadb-tzinfo-to-sql")
            subprocess.run(root, input=subprocess.check_output([loader, f"/usr/share/zoneinfo/{zone}", zone]),
                           check=True)

    def stop(self):
        subprocess.run([HERE / "sql_server.sh", "stop", self.folder], check=False)
