#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: plain=an_option_file_that_asks_for_tls soak-only=test_sqldb,test_sqldb_tls,test_password_leaks long
"""test_sql_connections.py BUILD [--long] [NAME...]: URLs, variables, client files, certificates and PgBouncer.

drover runs with an empty home folder and without PG* and MYSQL_* variables. Every address is one of a test's servers.
"""
import concurrent.futures
import json
import os
import pathlib
import shutil
import socket
import struct
import subprocess
import sys
import urllib.parse

import paths  # noqa: F401
from client_lib import Folder
from sql_site import Site
from tokenserver_world import SECRET, World
from harness import (DROVER, INNODB, INPUT, KILLED, SERVERS, STORE, SUPPORT, USAGE, ask, case, run_cases, run_drover,
                     until)

POOL = "pgbouncer-transaction"
CERTIFICATES = """
for ca in ca other; do
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout $ca.key -out $ca.pem -subj /CN=$ca
done
for name in server client; do
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout $name.key -out $name.pem \
        -subj /CN=$name -CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE
done
chmod 644 *.pem server.key
"""


class Client(Site):
    """The servers have TLS, with a certificate for another name than their address."""

    def __init__(self, kind, folder):
        self.top, self.home = pathlib.Path(folder), pathlib.Path(folder, "home")
        subprocess.run(CERTIFICATES, shell=True, cwd=folder, check=True, capture_output=True)
        options = tuple(f"--ssl-{option}={folder}/{file}" for option, file in (
            ("ca", "ca.pem"), ("cert", "server.pem"), ("key", "server.key"))) if kind in INNODB else ()
        options += ("--bind-address=127.0.0.1,127.0.0.2",) * (kind in INNODB)
        super().__init__(kind, os.path.join(folder, kind), options)
        if kind != "sqlite":
            self.address, self.login = f"127.0.0.1:{self.port}", f"drover:{self.password_url}"
        if kind in INNODB:  # libmariadb 3.4 trusts 127.0.0.1, and a server that knows the password
            self.far_url = f"mysql://far@127.0.0.2:{self.port}/drover"

    def reset(self):
        shutil.rmtree(self.home, ignore_errors=True)
        self.home.mkdir()
        if self.kind in INNODB:
            self.admin("CREATE USER far; GRANT ALL ON drover.* TO far;")
        self.fill("t", "id int PRIMARY KEY", "n", 20)

    def write(self, name, text):
        (self.home / name).write_text(text)
        (self.home / name).chmod(0o600)
        return str(self.home / name)

    def environment(self):
        kept = {name: value for name, value in os.environ.items() if not name.startswith(("PG", "MYSQL_"))}
        return kept | {"HOME": str(self.home)}

    def drover(self, *args, code=0, fault="", env=None):
        run = run_drover(self.data, *args, code=code, cwd=self.top,
                         env=self.environment() | {"DROVER_FAULT": fault} | (env or {}))
        said = run.stdout + run.stderr
        assert "dr@ver" not in said and "dr%40ver" not in said, said
        return said

    def reaches(self, url, *options, code=0, **env):
        """Plans a purge of 7 rows."""
        said = self.drover(*self.job("t", "id <= 7", url), *options, "--dry-run", "--json", code=code, env=env)
        return said if code else json.JSONDecoder().raw_decode(said)[0]

    def count(self, table="t"):
        return self.number(f"SELECT count(*) FROM {table}")


# ---- URLs ----

@case("postgres")
def urls_of_libpq(db):
    services = db.write("services", f"[shop]\nhost=127.0.0.1\nport={db.port}\nuser=drover\ndbname=drover\n")
    db.write(".pgpass", "*:*:*:drover:" + db.password.replace(":", "\\:"))
    variables = {"PGHOST": "127.0.0.1", "PGPORT": str(db.port), "PGUSER": "drover", "PGDATABASE": "drover"}
    db.reaches("postgres://", **variables)
    db.reaches("postgres://?service=shop", PGSERVICEFILE=services)
    db.reaches("postgres:///drover", PGSERVICEFILE=services, PGSERVICE="shop")
    db.reaches(f"postgresql://drover@/drover?host={db.folder}&port={db.port}&keepalives=1&channel_binding=prefer")
    db.reaches(f"host=127.0.0.1 user=drover dbname=drover password='{db.password}'", PGPORT=str(db.port))
    db.reaches(db.url, PGHOST=str(db.home), PGPORT="1", PGUSER="nobody", PGDATABASE="none")
    with socket.create_server(("127.0.0.1", 0)) as silent:
        db.reaches(f"postgres://drover@127.0.0.1:{silent.getsockname()[1]},{db.address}/drover"
                   "?target_session_attrs=read-write&connect_timeout=2")
    db.reaches(f"{db.url}?target_session_attrs=standby", code=STORE)
    for wrong in "service=none", "keepalive=1", "channel_binding=maybe", "port=x", "schema=":
        db.reaches(f"{db.url}?{wrong}", code=INPUT, PGSERVICEFILE=services)


@case(*SERVERS)
def urls_of_frameworks(db):
    place, login = f"{db.address}/drover", f"user=drover&password={db.password_url}"
    urls = (f"postgresql+psycopg2://{db.login}@{place}?options=-c+work_mem%3D8MB",
            f"postgresql://{db.login}@{place}?schema=public&pgbouncer=true&connection_limit=1&pool_timeout=0",
            f"jdbc:postgresql://{place}?{login}&ApplicationName=shop&reWriteBatchedInserts=true&ssl=false"
            ) if db.dialect == "postgres" else (
            f"mysql+pymysql://{db.login}@{place}?charset=utf8mb4",
            f"mysql://{db.login}@{place}?connection_limit=5&sslaccept=accept_invalid_certs",
            f"jdbc:mysql://{place}?{login}&useSSL=true&serverTimezone=UTC&cachePrepStmts=true&connectTimeout=900000")
    for url in urls:
        db.purge("t", "id <= 7", "--with-children", url=url)
        assert db.count() == 13
        db.drover("rollback", "1", "--yes", "--url", urls[-1])
        assert db.count() == 20
    db.reaches(f"{urls[-1]}&trustCertificateKeyStoreUrl=file:/keys", code=INPUT)


@case("sqlite")
def files_as_frameworks_name_them(db):
    for url in "sqlite:///sqlite", f"sqlite:///{db.folder}", "sqlite+pysqlite:///sqlite", "jdbc:sqlite:sqlite":
        db.purge("t", "id <= 7", url=url)
        assert db.count() == 13
        db.drover("rollback", "1", "--yes")


@case("sqlite")
def a_job_may_name_its_store_as_url(db):
    job = {"kind": "sql.purge", "url": db.url, "table": "t", "where": "id = 1"}
    db.drover("run", db.write("job.json", json.dumps(job)), "--yes")
    assert db.count() == 19


@case("postgres")
def the_schema_of_the_url_is_the_one_purged(db):
    db.sql('CREATE SCHEMA "Shop 1"; CREATE TABLE "Shop 1".t (LIKE t INCLUDING ALL); INSERT INTO "Shop 1".t TABLE t;'
           'CREATE TABLE "Shop 1".due AS SELECT 3 AS id;')
    for option in "schema=Shop%201", "currentSchema=%22Shop%201%22,public", 'options=-csearch_path%3D"Shop%5C%201"':
        db.purge("t", "id IN (SELECT id FROM due)", url=f"{db.url}?{option}")
        assert (db.count('"Shop 1".t'), db.count()) == (19, 20), option
        db.drover("rollback", "1", "--yes")
    db.purge("t", "id = 1", "--with-children", env={"PGOPTIONS": '-csearch_path="Shop\\ 1"'})
    assert (db.count('"Shop 1".t'), db.count()) == (20, 19)


# ---- client files ----

@case(*INNODB)
def the_option_file_fills_in_the_url(db):
    extra = db.write("extra.cnf", f"[client]\npassword = \"{db.password}\"  # quoted\n")
    db.write(".my.cnf", f"\ufeff[mysqld]\r\nuser=nobody\r\n[client]\r\nuser = drover\r\nhost=127.0.0.1\r\n"
             f"port={db.port}\r\ninit-command=DROP TABLE t\r\n[mysql]\r\ndatabase=drover\r\n!include {extra}\r\n")
    for url in "mysql://", "mysql:///drover", "mysql://127.0.0.1", f"mysql://drover@{db.address}/drover":
        db.reaches(url)
    db.reaches(f"mysql://root@{db.address}/drover", code=STORE)  # the same password, but for another user
    db.write(".my.cnf", f"[client]\nhost=elsewhere.invalid\npassword={db.password}\n")
    db.reaches(f"mysql://drover@{db.address}/drover", code=STORE)
    db.reaches(f"mysql://drover@{db.address}/drover", MYSQL_PWD=db.password)
    db.reaches(f"mysql://drover@{db.address}/drover?read_default_file={extra}")
    db.reaches(f"{db.url}?read_default_file={extra}.none", code=INPUT)
    db.write(".my.cnf", f"[client]\nsocket={db.folder}/sql.sock\npassword={db.password}\n")
    db.reaches("mysql://drover@/drover")
    db.admin("CREATE USER open; GRANT ALL ON drover.* TO open;")
    db.reaches(f"mysql://open@{db.address}/drover")  # has no password
    db.write(".my.cnf", f"[client]\nsocket={db.folder}/sql.sock\npassword={db.password}\nssl-verify-server-cert\n")
    db.reaches("mysql://drover@/drover")
    assert db.count() == 20


@case("mariadb", "postgres", long=SERVERS)
def an_operation_stays_with_its_server_when_the_environment_changes(db):
    def environment(server):
        db.write(".my.cnf", f"[client]\nhost=127.0.0.1\nport={server.port}\nuser=drover\npassword={db.password}\n")
        return {"PGHOST": "127.0.0.1", "PGPORT": str(server.port), "PGUSER": "drover", "PGPASSWORD": db.password}

    other = Site(db.kind, db.folder + "2")
    other.fill("t", "id int PRIMARY KEY", "n", 20)
    url = db.url.split(":")[0] + ":///drover"
    db.drover(*db.job("t", "id <= 7", url), "--batch-min", "2", "--batch-max", "2", env=environment(db),
              fault="worker.saved@2=kill", code=KILLED)
    assert 13 < db.count() < 20
    db.drover("work", env=environment(other))
    assert (db.count(), len(other.rows("t"))) == (13, 20)
    other.sql("DELETE FROM t;")
    db.drover("rollback", "1", "--yes", env=environment(other))
    assert (db.count(), other.rows("t")) == (20, [])
    other.close()
    stored = b"".join(path.read_bytes() for path in pathlib.Path(db.data).rglob("*") if path.is_file())
    assert b"dr@ver" not in stored and b"dr%40ver" not in stored


@case("mariadb", "postgres")
def a_daemon_lends_its_files_only_to_an_admin(db):
    def plan(url, role, **more):
        job = {"kind": "sql.purge", "store": url, "table": "t", "where": "id = 1"} | more
        return ask(port, "POST", "/plans", {"job": job}, {"Authorization": f"Bearer {role}-token-0123456789"})[0]

    db.write(".my.cnf", f"[client]\npassword={db.password}\n")
    db.write(".pg_service.conf", f"[shop]\npassword={db.password}\n")
    tokens = db.write("tokens", "".join(f"{role}:{role}-token-0123456789\n" for role in ("operate", "admin")))
    bare = db.url.replace(db.login, "drover")
    lent = bare + ("?service=shop" if db.dialect == "postgres" else "?read_default_file=~/.my.cnf")
    folder = Folder(DROVER, db.home)
    folder.env = db.environment() | {"DROVER_DATA": str(db.home / "data")}
    with folder.daemon("--no-catalog", "--tokens", tokens) as port:
        assert (plan(db.url, "operate"), plan(lent, "admin"), plan(lent, "operate")) == (200, 200, 403)
        assert plan(bare, "operate") != 200
        assert plan(db.url, "operate", replicas=[lent]) == 403
        assert plan(f"{db.url}?drover.replica={urllib.parse.quote(lent, safe='')}", "operate") == 403
        if db.dialect == "postgres":
            assert plan(f"host=127.0.0.1 port={db.port} user=drover service=shop", "operate") == 403
        db.drover(*db.job("t", "id = 1", db.url.rpartition("/")[0]), "--server", f"http://127.0.0.1:{port}", code=USAGE)


@case("mariadb", "postgres")
def a_daemon_withholds_messages_that_quote_rows(db):
    value = "(SELECT concat('v', max(id) + 76523) FROM t)"
    folder = Folder(DROVER, db.home)
    with folder.daemon("--no-catalog") as port:
        def plan(where):
            return ask(port, "POST", "/plans",
                       {"job": {"kind": "sql.purge", "store": db.url, "table": "t", "where": where}})[1]

        for where in ([f"id = {value}::{to}::int" for to in ("text", "regclass", "regtype")]
                      + [f"({value} || ' ' || {value})::regtype = 1"]
                      if db.dialect == "postgres" else ["id = extractvalue(1, concat('~v', 76542 + 1))"]):
            local = folder.run(*db.job("t", where, db.url), "--dry-run")
            assert "v76543" in local.stderr, local
            assert "v76543" not in plan(where), where
        for where in "misspelt = 1", "id IN (SELECT id FROM misspelt)", "misspelt(id) = 1":
            assert "misspelt" in plan(where) and "withheld" not in plan(where), where
    assert "v76543" not in (db.home / "serve.log").read_text()


# ---- TLS ----

@case(*INNODB)
def certificates_of_mysql(db):
    db.reaches(f"{db.url}?ssl-mode=VERIFY_CA&ssl-ca=ca.pem")
    db.reaches(f"{db.url}?ssl-mode=VERIFY_CA&ssl-ca=other.pem", code=STORE)
    db.reaches(f"{db.far_url}?ssl-mode=REQUIRED")
    db.reaches(f"{db.far_url}?ssl-mode=VERIFY_CA", code=STORE)
    db.reaches(f"{db.far_url}?ssl-mode=VERIFY_IDENTITY&ssl-ca=ca.pem", code=STORE)
    db.admin("CREATE USER certified REQUIRE X509; GRANT ALL ON drover.* TO certified;")
    url = f"mysql://certified@{db.address}/drover"
    db.reaches(url, code=STORE)
    db.reaches(f"{url}?ssl_cert=client.pem&ssl_key=client.key")
    db.write(".my.cnf", "[client]\nssl-cert=client.pem\nssl_key=client.key\nssl-ca=ca.pem\nssl-mode=VERIFY_CA\n")
    db.reaches(url)
    db.write(".my.cnf", "[client]\nssl-ca=ca.pem\nssl-mode=VERIFY_IDENTITY\n")
    db.reaches(f"{db.far_url}?useSSL=true", code=STORE)


@case("mariadb")
def an_option_file_that_asks_for_tls_refuses_clear_text(db):
    def reaches(url, lines, code=0, group="client"):
        db.write(".my.cnf", "\n".join([f"[{group}]", *lines.split(), ""]))
        return db.reaches(url, code=code)

    verify = "ssl-verify-server-cert"
    plain = Site(db.kind, db.folder + "-plain", ("--skip-ssl",))
    plain.fill("t", "id int PRIMARY KEY", "n", 20)
    for lines in f"ssl {verify} skip-ssl disable-{verify}", "ssl-mode=DISABLED", "ssl-mode=", f"{verify}=off":
        reaches(plain.url, lines)
    for lines in ("ssl", "enable-ssl", "ssl-mode=REQUIRED", "ssl ssl-mode=", f"loose-{verify}", f"{verify} skip-ssl",
                  "ssl_verify_server_cert=1", f"ssl-mode=DISABLED {verify}", f"ssl-ca=ca.pem {verify}", verify):
        reaches(plain.url, lines, STORE)
    db.drover(*db.job("t", "id <= 7", f"{plain.url}?read_default_file={db.home}/.my.cnf"), code=STORE)
    assert len(plain.rows("t")) == 20
    reaches(plain.url, verify, STORE, "drover")
    reaches(f"{plain.url}?ssl-mode=PREFERRED", verify)
    reaches(f"{plain.url}?ssl=true", "skip-ssl", STORE)
    reaches(plain.url, "ssl-mode=REQUIRD", INPUT)
    reaches(f"{plain.url}?ssl-mode=PREFERRED", "ssl-mode=REQUIRD")
    plain.close()
    reaches(db.far_url, verify, STORE)  # it offers TLS, with a certificate that does not pass
    reaches(db.url, "ssl-ca=other.pem", STORE)
    reaches(db.url, "ssl-ca=other.pem skip-ssl")
    reaches(db.url, "ssl-cert=none.pem ssl-key=none.key")
    assert "ssl-mode=require" in reaches(db.url, "ssl")["store"]


def start_tls(db):
    data = pathlib.Path(db.folder, "data")
    shutil.chown(shutil.copy(db.top / "server.key", data), data.owner())
    (data / "server.key").chmod(0o600)
    db.admin(f"ALTER SYSTEM SET ssl_cert_file = '{db.top}/server.pem';"
             f"ALTER SYSTEM SET ssl_ca_file = '{db.top}/ca.pem';"
             "ALTER SYSTEM SET ssl = on; SELECT pg_reload_conf();")
    until(lambda: db.sql("SHOW ssl;") == "on\n")


@case("postgres")
def certificates_of_postgresql(db):
    db.reaches(db.url, PGSSLMODE="", PGGSSENCMODE="")
    db.reaches(f"{db.url}?ssl=true", code=STORE, PGSSLMODE="")
    db.reaches(db.url, code=STORE, PGSSLMODE="require")
    db.reaches(f"{db.url}?ssl=false", code=STORE, PGSSLMODE="require")
    db.reaches(f"{db.url}?ssl=true", code=STORE, PGSSLMODE="disable")
    rules = pathlib.Path(db.folder, "data/pg_hba.conf")
    rules.write_text("hostssl all client all cert\n" + rules.read_text())
    db.admin("CREATE ROLE client LOGIN IN ROLE drover;")
    start_tls(db)
    db.reaches(db.url, PGSSLMODE="verify-ca", PGSSLROOTCERT="ca.pem")
    db.reaches(f"{db.url}?ssl=true", code=STORE, PGSSLMODE="verify-full", PGSSLROOTCERT="ca.pem")
    db.reaches(f"jdbc:{db.url}?ssl=true&sslrootcert=ca.pem", code=STORE)  # JDBC checks the name
    db.reaches(f"postgres://client@{db.address}/drover", code=STORE)
    db.reaches(f"postgres://client@{db.address}/drover?sslcert=client.pem&sslkey=client.key")


# ---- passwords in clear text ----

REMOTE = "127.1"  # reaches this machine, but is not one of the spellings that count as loopback
ALLOWED, VERIFIED = "allow_cleartext_password=true", "sslmode=verify-ca&sslrootcert=ca.pem"


def keeps_password(db, url):
    assert "allow_cleartext_password" in db.reaches(url, code=STORE)


@case("postgres")
def postgresql_gets_a_clear_password_only_if_it_is_verified(db):
    url = db.url.replace("127.0.0.1", REMOTE)
    start_tls(db)
    for mode in "disable", "require":
        db.reaches(f"{url}?sslmode={mode}")
    with socket.create_server(("127.0.0.1", 0)) as silent:
        db.reaches(url.replace("@", f"@{REMOTE}:{silent.getsockname()[1]},") + "?connect_timeout=2")
    db.admin("CREATE ROLE plain LOGIN PASSWORD 'invented' IN ROLE drover;")
    rules = pathlib.Path(db.folder, "data/pg_hba.conf")
    rules.write_text("host all plain all password\n" + rules.read_text())
    db.admin("SELECT pg_reload_conf();")
    url = url.replace(db.login, "plain:invented")
    for options in "sslmode=disable", "sslmode=prefer&sslrootcert=ca.pem", "sslmode=require&sslrootcert=none.pem":
        keeps_password(db, f"{url}?{options}")
    db.write(".pgpass", "*:*:*:plain:invented")
    keeps_password(db, url.replace(":invented", ""))
    for allowed in f"{url}?{ALLOWED}", f"{url}?{VERIFIED}", url.replace(REMOTE, "127.0.0.1"):
        db.reaches(allowed)


@case("mysql")
def mysql_gets_a_clear_password_only_if_it_is_verified(db):
    db.admin("CREATE USER sha IDENTIFIED WITH caching_sha2_password BY 'invented'; GRANT ALL ON drover.* TO sha;")
    url = f"mysql://sha:invented@{REMOTE}:{db.port}/drover"
    for allowed in f"{url}?{ALLOWED}", f"{url}?{VERIFIED}", url.replace(REMOTE, "127.0.0.1"):
        db.admin("FLUSH PRIVILEGES;")  # the server forgets the hashes
        keeps_password(db, url)
        keeps_password(db, f"{url}?ssl-mode=DISABLED")
        db.reaches(allowed)
        db.reaches(url)


@case("mariadb")
def a_server_without_tls_gets_no_login_that_it_must_not_see(db):
    def received(plugin, options):
        greeting = (b"\x0a8.0.35\0" + struct.pack("<I8sxHBHHB10x", 1, b"s" * 8, 0xF7FF, 45, 2, 0x3F, 21)
                    + b"s" * 12 + b"\0" + plugin + b"\0")
        with socket.create_server(("127.0.0.1", 0)) as server, concurrent.futures.ThreadPoolExecutor() as threads:
            server.settimeout(60)
            url = f"mysql://app:invented@{REMOTE}:{server.getsockname()[1]}/shop?{options}"
            run = threads.submit(db.reaches, url, code=STORE)
            with server.accept()[0] as link:
                server.close()
                link.sendall(struct.pack("<I", len(greeting)) + greeting)
                data = link.recv(4096)
            run.result()
            return data

    db.reaches(db.url.replace("127.0.0.1", REMOTE))
    assert b"app" not in received(b"mysql_native_password", "ssl-mode=REQUIRED")
    assert b"invented" not in received(b"mysql_clear_password", "ssl-ca=ca.pem")
    assert b"invented" in received(b"mysql_clear_password", ALLOWED)


# ---- replicas ----

@case(*SERVERS)
def a_replica_needs_no_database_and_its_failure_is_explained(db):
    def warning(login):
        url = f"{db.url.split(':')[0]}://{login}@{db.address}"
        return db.reaches(db.url, "--replica", url)["parts"][0]["warning"]

    db.admin("CREATE USER watcher " + ("PASSWORD" if db.dialect == "postgres" else "IDENTIFIED BY") + " 'pw';")
    assert ("28P01" if db.dialect == "postgres" else "1045") in warning("watcher:wrong")
    assert ("not replicating" if db.dialect == "postgres" else "PROCESS") in warning("watcher:pw")  # wording: cause


# ---- PgBouncer ----

SESSION = """SELECT name, setting FROM pg_settings WHERE source = 'session' AND name <> 'application_name' UNION ALL
    SELECT 'lock', objid::text FROM pg_locks WHERE locktype = 'advisory' UNION ALL
    SELECT 'table', relname FROM pg_class WHERE relpersistence = 't' UNION ALL
    SELECT 'prepared', name FROM pg_prepared_statements"""


def pooled(db, sql):
    return subprocess.check_output([db.shell[0], "-XAt", db.url, "-c", sql], text=True)


def restart_pool(db, settings=""):
    pool = pathlib.Path(db.folder, "pool")
    with open(pool / "pgbouncer.ini", "a") as file:
        file.write(settings)
    for verb in "crash", "again":
        subprocess.run([SUPPORT / "sql_server.sh", verb, pool], check=True)


def share_one_connection(db):
    """From now on all clients use the same connection to the server, and nothing resets it."""
    restart_pool(db, "server_reset_query_always = 0\ndefault_pool_size = 1\nquery_wait_timeout = 60\n")
    pooled(db, "SET work_mem = '9MB'")
    assert "work_mem" in pooled(db, SESSION)
    pooled(db, "RESET work_mem")


def use_every_command(db):
    def content():
        return db.sql("SET extra_float_digits = 3;" + "".join(f"TABLE {t} ORDER BY 1;" for t in tables))

    tables = "parent", "child", "parts"
    whole = content()
    small = ("--batch-min", "7", "--batch-max", "7", "--allow-scan", "--yes")
    commands = (
        ("child", "sql", "purge", "--table", "child", "--where", "at < '2020-01-20'", "--where-timezone", "Asia/Tokyo"),
        ("child", "sql", "purge", "--table", "child", "--where", "id < 30", "--dest", db.url, "--into", "moved"),
        ("parent", "sql", "purge", "--table", "parent", "--with-children", "--analyze",
         "--where", "id IN (SELECT id FROM parent ORDER BY id LIMIT 29)"),
        ("parts", "sql", "purge", "--table", "parts", "--where", "id < 35", "--drop-partitions"),
        ("parent", "tenant", "drop", "--tenant", "tenant=1"),
        ("child", "purge", "--database", "public", "--collection", "child", "--filter", '{"size": {"lt": 9}}'))
    for table, *command in commands:
        shutil.rmtree(db.data, ignore_errors=True)
        db.drover(*command, "--url", db.url, *small, "--dry-run", "--sample", "2")
        db.drover(*command, "--url", db.url, *small)
        assert 0 < db.count(table) < 60, command
        if "--where-timezone" in command:
            db.drover("restore", "1", "--yes")
        else:
            db.drover("rollback", "1", "--yes")
        assert content() == whole, command
        assert (left := pooled(db, SESSION)) == "", (command, left)


@case(POOL)
def a_pool_neither_changes_values_nor_keeps_anything(db):
    db.fill("parent", "id int PRIMARY KEY, tenant int", "n, n % 2", 60)
    db.fill("child", "id int PRIMARY KEY, parent int NOT NULL REFERENCES parent, size float8, at timestamptz,"
            " data bytea,"
            " span interval",
            "n, n, n / 3.0::float8, '2020-01-01'::date + n, int4send(n), n * interval '-1 day 1 s'", 60)
    db.sql("CREATE TABLE parts (LIKE child INCLUDING INDEXES) PARTITION BY RANGE (id);"
           "CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (30);"
           "CREATE TABLE high PARTITION OF parts FOR VALUES FROM (30) TO (90); INSERT INTO parts TABLE child;")
    db.sql("".join(f"ALTER ROLE drover SET {setting};" for setting in (
        "extra_float_digits = -5", "DateStyle = 'SQL, DMY'", "bytea_output = escape", "IntervalStyle = sql_standard",
        "default_transaction_isolation = serializable", "TimeZone = 'Asia/Kolkata'")))
    restart_pool(db)
    use_every_command(db)
    share_one_connection(db)
    use_every_command(db)


@case(POOL)
def a_pool_that_refuses_the_login_is_not_asked_again(db):
    said = db.reaches(db.url.replace(db.password_url, "wrong"), code=STORE)
    assert '"code": "DENIED"' in said, said


@case(POOL)
def the_token_server_purge_leaves_no_lock_in_a_pool(db):
    world = World(POOL, 2)
    try:
        share_one_connection(world.db)
        world.clear()
        world.old(range(1, 41))
        db.drover("tokenserver", "purge", "--oneshot", "--max-records", "10", "--url", world.db.url,
                  env={"DROVER_SECRET": SECRET, "NO_PROXY": "*"})
        assert (world.left(), pooled(world.db, SESSION)) == (30, "")
    finally:
        world.close()


if __name__ == "__main__":
    sys.exit(run_cases(Client))
