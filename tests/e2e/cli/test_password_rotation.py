#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: idle long
"""Passwords from files and commands: they may change during a run, in SQL, Redis and the state, and are never kept."""
import contextlib
import json
import os
import pathlib
import shutil
import socket
import ssl
import struct
import sys

import paths  # noqa: F401
import redis_site
from harness import (BLOCKED, DROVER, INPUT, STORE, Skipped, ask, case, run_cases, run_drover, running, same, serving,
                     start_command, until)
from ports import reserve_port
from qdrant_server import make_certificate
from sql_site import Site

TOKEN = "db:5432/?Action=connect&X-Amz-Credential=QZQZ%2F+@#&X-Amz-Security-Token="
FILE, COMMAND = {"password_file": "secret"}, {"password_command": ["./print", "a b;$c"]}
AS_JSON = {"password_format": "json"}


class Rotating(Site):
    def reset(self):
        self.home = pathlib.Path(self.folder + "-home")
        self.home.mkdir()
        self.secret, self.log, self.config = self.home / "secret", self.home / "log", self.home / "drover.json"
        self.secret.write_text(self.password)
        self.script('[ "$1" = \'a b;$c\' ] && echo >>calls && cat secret')
        self.plain = self.url.replace(":" + self.password_url, "")
        self.fill("t", "id int PRIMARY KEY", "n", rows=100)

    def script(self, line):
        (self.home / "print").write_text(f"#!/bin/sh\ncd {self.home}\n{line}\n")
        (self.home / "print").chmod(0o700)

    def name(self, source, url=None):
        self.config.write_text(json.dumps({"stores": {"shop": {"url": url or self.plain, **source}}}))

    def run(self, *words, **how):
        return run_drover(self.data, "--config", self.config, *words, **how)

    def change(self, password):
        """Also ends the sessions that used the old one."""
        if self.dialect == "postgres":
            self.admin(f"ALTER ROLE drover PASSWORD '{password}';"
                       "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'drover';")
        else:
            self.admin(f"ALTER USER drover IDENTIFIED BY '{password}'; KILL USER drover;")

    def left(self):
        return int(self.admin("SELECT count(*) FROM t;"))

    @contextlib.contextmanager
    def purging(self, *words, left):
        command = DROVER, "--data", self.data, "--config", self.config, *words, "--rate", "50", "--batch-max", "5"
        with self.log.open("w") as log, running(*command, stdout=log, stderr=log) as process:
            until(lambda: left() < 90 or process.poll() is not None, pause=0.02)
            yield process

    def rotate_late(self, process, password, refusal):
        """The new password arrives only after the server has refused the old one."""
        until(lambda: refusal in self.log.read_text() or process.poll() is not None)
        self.run("health")
        self.secret.write_text(password + "\n")
        same(process.wait(120), 0, self.log.read_text())
        kept = [self.log, *pathlib.Path(self.data).rglob("*")]
        same([path for path in kept if path.is_file() and b"QZQZ" in path.read_bytes()], [])


PURGE = "sql", "purge", "--url", "shop", "--table", "t", "--where", "id > 0", "--allow-all", "--yes"


@case("postgres", "mariadb")
def a_run_waits_for_the_new_password(site, *options):
    site.name(COMMAND if site.dialect == "postgres" else FILE)
    password = TOKEN + "%2F" * 300
    with site.purging(*PURGE, *options, left=site.left) as process:
        site.change(password)
        site.rotate_late(process, password, "28P01" if site.dialect == "postgres" else "1045")
    same(site.left(), 0)
    site.run("rollback", "1", "--yes")
    same(site.left(), 100)


@case(long=("postgres", "mariadb"))
def a_purge_with_children_waits_too(site):
    site.fill("c", "id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES t (id)", "n", rows=100)
    a_run_waits_for_the_new_password(site, "--with-children")


@case(long=("postgres", "mariadb"))
def a_purge_into_a_history_table_waits_too(site):
    site.sql("CREATE TABLE history (id int PRIMARY KEY);")
    a_run_waits_for_the_new_password(site, "--dest", "shop", "--into", "history")


@case("mariadb")
def a_redis_run_waits_for_the_new_password(site):
    with contextlib.closing(redis_site.Site(DROVER, "redis-server", site.home)) as redis:
        server = redis.server("user purger on >first ~* +@all")
        server.many(("SET", f"k:{n}", n) for n in range(100))
        site.secret.write_text("first")
        site.name(COMMAND, server.url.replace("//", "//purger@"))
        with site.purging("redis", "purge", "--url", "shop", "--match", "k:*", "--yes",
                          left=lambda: server("DBSIZE")) as process:
            server.many([("ACL", "SETUSER", "purger", "resetpass", ">" + TOKEN), ("CLIENT", "KILL", "USER", "purger")])
            site.rotate_late(process, TOKEN, "WRONGPASS")
        same(server("DBSIZE"), 0)


@case("postgres")
def each_run_of_pg_repack_gets_the_current_password(site):
    """The password changes after each run, as a token expires between two partitions."""
    if not shutil.which("pg_repack"):
        raise Skipped("pg_repack is not installed")
    site.admin("CREATE EXTENSION pg_repack; ALTER ROLE drover SUPERUSER;")
    site.fill("wide", "id int PRIMARY KEY, body text", f"n, '{'x' * 1800}'", rows=1000)
    site.script(f"""{shutil.which("pg_repack")} "$@"
                    psql -Xwqc "ALTER ROLE drover PASSWORD '$$'" && echo $$ >secret""")
    (site.home / "print").rename(site.home / "pg_repack")
    site.name(FILE)
    ending = site.run("sql", "purge", "--url", "shop", "--table", "wide", "--where", "id > 200", "--reclaim", "--yes",
                      "--json", variables={"PATH": f"{site.home}:{os.environ['PATH']}"})
    same([result["outcome"] for result in json.loads(ending.stdout)["reclaimed"]], ["rebuilt"], ending.stderr)
    assert site.secret.read_text() != site.password


@case("postgres")
def a_lost_privilege_blocks_at_once(site):
    site.name(FILE)
    with site.purging(*PURGE, left=site.left) as process:
        site.admin("REVOKE DELETE ON t FROM drover;")
        same(process.wait(60), BLOCKED)


@case("postgres")
def connections_share_one_run_of_the_command(site):
    site.name(COMMAND)
    site.run("stores")
    assert not (site.home / "calls").exists()
    site.run(*PURGE)
    assert len((site.home / "calls").read_text()) <= 2


@case("postgres")
def a_plan_fails_at_once_and_shows_no_output(site):
    site.name(COMMAND)
    for line, code in (("echo QZQZ", STORE), ("echo QZQZ; echo QZQZ >&2; exit 3", INPUT), ("true", INPUT),
                       ("yes QZQZ", INPUT)):
        site.script(line)
        said = site.run(*PURGE, code=code, timeout=25).stderr
        assert "QZQZ" not in said and (code == STORE or "password_command" in said), said
    for wrong in "cat secret", [], [1], ["./missing"]:
        site.name({"password_command": wrong})
        assert "password_command" in site.run(*PURGE, code=INPUT).stderr
    site.name(FILE | COMMAND)
    site.run("stores", code=INPUT)


@case("postgres")
def a_failure_shows_the_reason_without_secrets(site):
    site.name(COMMAND)
    noise = ('yes noise | head -n 400000 >&2; echo QZQZ-out;'
             'echo "QZQZ-out $VAULT_TOKEN password=QZQZ login_expired" >&2')
    variables = {"VAULT_TOKEN": "QZQZ-variable"}
    for line in "echo login_expired >&2", noise + "; exit 2":
        site.script(line)
        for words in PURGE, (*PURGE, "--json"), ("stores", "--connect"), ("stores", "--connect", "--json"):
            run = site.run(*words, code=None, variables=variables)
            said = run.stdout + run.stderr
            assert "login_expired" in said and "QZQZ" not in said and len(said) < 2000, said
    with serving("--data", site.data, "--config", site.config, "--no-catalog", variables=variables) as daemon:
        job = {"kind": "sql.purge", "store": "shop", "table": "t", "where": "id = 1"}
        said = ask(daemon.port, "POST", "/operations", job)[1]
        assert "login_expired" in said and "QZQZ" not in said, said


@case("postgres")
def a_waiting_run_shows_the_reason(site):
    site.name(COMMAND)
    with site.purging(*PURGE, left=site.left) as process:
        site.script("echo login_expired for $(cat secret) >&2; exit 1")
        site.change("QZQZ")
        until(lambda: "login_expired" in site.run("explain", "1").stdout)
        site.script("echo QZQZ")
        same(process.wait(120), 0)
    assert "login_expired" in site.log.read_text() and site.password not in site.log.read_text()


def issue_login(site, user):
    """As Vault does: a new user, and then the end of the last one."""
    if site.dialect == "postgres":
        site.admin(f"CREATE ROLE {user} LOGIN PASSWORD 'QZQZ{user}' IN ROLE drover;")
    else:
        site.admin(f"CREATE USER {user} IDENTIFIED BY 'QZQZ{user}'; GRANT ALL ON drover.* TO {user};"
                   f"GRANT PROCESS ON *.* TO {user};")
    last = site.secret.read_text().startswith("{") and json.loads(site.secret.read_text())["data"]["username"]
    site.secret.write_text(json.dumps({"lease_id": "database/creds/drover/1", "lease_duration": 3600,
                                       "data": {"username": user, "password": "QZQZ" + user}}, indent=2))
    if last and site.dialect == "postgres":
        site.admin(f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{last}';"
                   f"DROP ROLE {last};")
    elif last:
        site.admin(f"DROP USER {last}; KILL USER {last};")


@case("postgres", "mariadb")
def the_user_changes_with_the_password(site):
    site.name(COMMAND | AS_JSON, site.plain.replace("drover@", ""))
    issue_login(site, "v_qzqz_1")
    site.run("legal-hold", "add", "case", "--url", "shop", "--table", "t", "--where", "id = 100", "--note", "a test")
    issue_login(site, "v_qzqz_2")
    with site.purging(*PURGE, left=site.left) as process:
        issue_login(site, "v_qzqz_3")
        left = site.left()
        until(lambda: site.left() < left - 10)
        process.kill()
    issue_login(site, "v_qzqz_4")
    site.run("run", "1", "--yes")
    same(site.left(), 1, "the held row")
    issue_login(site, "v_qzqz_5")
    site.name(FILE | AS_JSON, site.plain.replace("drover@", ""))
    site.run("rollback", "1", "--yes")
    same(site.left(), 100)
    assert "qzqz" not in site.run("status", "1", "--json").stdout.lower()


@case("mariadb")
def redis_takes_the_user_too(site):
    with contextlib.closing(redis_site.Site(DROVER, "redis-server", site.home)) as redis:
        server = redis.server("user one on >first ~* +@all\nuser two on >second ~* +@all")
        server.many(("SET", f"k:{n}", n) for n in range(10))
        site.name(COMMAND | AS_JSON, server.url)
        site.secret.write_text(json.dumps({"username": "one", "password": "first"}))
        site.run("redis", "purge", "--url", "shop", "--match", "k:*", "--yes")
        server("ACL", "DELUSER", "one")
        site.run("rollback", "1", "--yes", code=(STORE, BLOCKED))
        site.secret.write_text(json.dumps({"username": "two", "password": "second"}))
        site.run("rollback", "1", "--yes")
        same(server("DBSIZE"), 10)


@case("postgres")
def only_the_format_makes_a_password_json(site):
    password = json.dumps({"username": "QZQZ", "password": "QZQZ"})
    site.change(password)
    site.secret.write_text(password)
    for source in COMMAND, COMMAND | {"password_format": "text"}:
        site.name(source)
        site.run(*PURGE, "--dry-run")
    site.name(COMMAND | AS_JSON)
    for text in "QZQZ", '{"password": "QZQZ"}', '{"username": "QZQZ", "password": 1}', '["QZQZ"]', '{"QZQZ':
        site.secret.write_text(text)
        said = site.run(*PURGE, code=INPUT).stderr
        assert "username" in said and "QZQZ" not in said, said
    for wrong in COMMAND | {"password_format": "yaml"}, {"password_env": "A"} | AS_JSON, AS_JSON:
        site.name(wrong)
        assert "password_format" in site.run("stores", code=INPUT).stderr
    site.name(COMMAND | AS_JSON, site.plain.removesuffix("/drover"))
    assert "database" in site.run(*PURGE, code=INPUT).stderr


@case("postgres")
def a_url_cannot_name_a_command(site):
    site.purge("t", "id > 0", url=f"{site.plain}?password_command={site.home}/print", code=INPUT)


@case("mariadb")
def a_long_token_reaches_the_cleartext_plugin_over_tls(site):
    """The test plays the login of RDS, because no open server has such a plugin without PAM."""
    def send(link, number, body):
        link.sendall(struct.pack("<I", len(body) | number << 24) + body)

    def read(link, count):
        data = b""
        while len(data) < count:
            assert (more := link.recv(count - len(data)))
            data += more
        return data

    def receive(link):
        return read(link, int.from_bytes(read(link, 4)[:3], "little"))

    authority, *pair = make_certificate(site.home)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*pair)
    token = TOKEN + "%2F" * 1500
    site.secret.write_text(token + "\n")
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(60)
        site.name(COMMAND, f"mysql://app@127.0.0.1:{server.getsockname()[1]}/shop"
                           f"?ssl-mode=VERIFY_IDENTITY&ssl-ca={authority}")
        with start_command([DROVER, "--data", site.data, "--config", site.config, "stores", "--connect"]):
            link = server.accept()[0]
            send(link, 0, b"\x0a8.0.35\0" + struct.pack("<I8sxHBHHB10x", 1, b"s" * 8, 0xFFFF, 45, 2, 0x3F, 21)
                 + b"s" * 12 + b"\0mysql_native_password\0")
            receive(link)
            with tls.wrap_socket(link, server_side=True) as link:
                receive(link)
                send(link, 3, b"\xfemysql_clear_password\0")
                same(receive(link), token.encode() + b"\0")


@case("postgres")
def the_state_takes_a_new_password(site):
    site.config.write_text(json.dumps({"state": site.plain, "state_login": FILE, "archive": "s3://drover/a"}))
    aws = {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{reserve_port()}", "AWS_ACCESS_KEY_ID": "a",
           "AWS_SECRET_ACCESS_KEY": "b", "AWS_REGION": "us-east-1"}  # an idle daemon needs no bucket
    with site.log.open("w") as log:
        site.admin("CREATE SCHEMA drover_state; CREATE FUNCTION refuse() RETURNS event_trigger LANGUAGE plpgsql AS"
                   " $$BEGIN RAISE 'frozen_schema'; END$$; ALTER SCHEMA drover_state OWNER TO drover;"
                   "CREATE EVENT TRIGGER refuse ON ddl_command_start EXECUTE FUNCTION refuse();")
        assert "frozen_schema" in site.run("serve", "--listen", "127.0.0.1:0", code=None, variables=aws).stderr
        site.admin("DROP EVENT TRIGGER refuse;")
        with serving("--data", site.data, "--config", site.config, "--no-catalog", variables=aws, stderr=log) as daemon:
            same(json.loads(site.run("stores", "--json").stdout)["stores"], [])
            site.change(TOKEN)
            until(lambda: "28P01" in ask(daemon.port, "GET", "/operations")[1])
            site.secret.write_text(TOKEN)
            until(lambda: ask(daemon.port, "GET", "/operations")[0] == 200)
        for source in COMMAND, {"password_env": "OWN"}:
            site.config.write_text(json.dumps({"state": site.plain, "state_login": source}))
            site.run("status", variables={"OWN": TOKEN, **aws})
        site.config.write_text(json.dumps({"state": site.plain.replace("drover@", ""), "state_login": FILE | AS_JSON}))
        for user in "v_1", "v_2":
            issue_login(site, user)
            site.run("status", variables=aws)


def open_site(kind, folder):
    return Rotating(kind, f"{folder}/{kind}")


sys.exit(run_cases(open_site))
