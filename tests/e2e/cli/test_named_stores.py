#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""test_named_stores.py BUILD [--long] [NAME...]: stores that the configuration names, and passwords in the state."""
import json
import os
import pathlib
import shutil
import subprocess
import sys
import urllib.parse

import paths  # noqa: F401
from client_lib import Folder
from sql_site import Site
import redis_site
from harness import (ALL, DROVER, INPUT, KILLED, REFUSED, ROUTER_ACCEPTED, STORE, ask, case, run_cases, run_drover,
                     wait_for)

HERE = ("mariadb", "postgres")


class Shop(Site):
    def __init__(self, kind, folder):
        super().__init__(kind, os.path.join(folder, kind))
        self.top, self.variables = pathlib.Path(folder), {}
        self.plain = self.url if kind == "sqlite" else self.url.replace(f":{self.password_url}@", "@")

    def reset(self):
        os.mkdir(self.data)
        self.fill("t", "id int PRIMARY KEY", "n", 300)
        self.variables = {}
        if self.kind == "sqlite":
            self.name(shop=self.url)
        else:
            (self.top / "password").write_text(f"\ufeff{self.password}\r\n", encoding="utf-8")
            self.name(shop={"url": self.plain, "password_file": "../password"})

    def name(self, **stores):
        pathlib.Path(self.data, "drover.json").write_text(json.dumps({"stores": stores}))

    def drover(self, *args, code=0, fault=""):
        env = {name: value for name, value in os.environ.items() if not name.startswith(("PG", "MYSQL_"))}
        run = run_drover(self.data, *args, code=code, env=env | self.variables, fault=fault)
        self.said = run.stderr
        return run.stdout

    def json(self, *args, **expected):
        return json.loads(self.drover(*args, "--json", **expected))

    def erase(self, *options, url="shop", where="id <= 200", **expected):
        return self.drover("sql", "purge", "--url", url, "--table", "t", "--where", where, "--yes", "--batch-max", "50",
                           *options, **expected)

    def count(self, table="t"):
        return int(self.sql(f"SELECT count(*) FROM {table};"))

    def files_with_password(self):
        return files_with(self.data, self.password, self.password_url)


def files_with(folder, *texts):
    return [path.name for path in pathlib.Path(folder).rglob("*")
            if path.is_file() and any(text.encode() in path.read_bytes() for text in texts)]


@case("sqlite", *HERE, long=ALL)
def a_name_serves_from_the_plan_to_the_restore(s):
    s.erase(fault="archive.put.synced@2=kill", code=KILLED)
    s.drover("run", "1")
    assert s.count() == 100 and s.json("status", "1")["store_name"] == "shop"
    s.drover("restore", "1", "--url", "shop", "--into", "t_old", "--yes")
    s.drover("rollback", "1", "--yes")
    assert (s.count(), s.count("t_old")) == (300, 200)
    assert s.kind == "sqlite" or not s.files_with_password()


@case("sqlite", *HERE)
def children_and_a_history_table_take_names(s):
    s.erase("--dest", "shop", "--into", "t_old")
    assert (s.count(), s.count("t_old")) == (100, 200)
    s.drover("rollback", "1", "--yes")
    s.fill("c", "id int PRIMARY KEY, t_id int NOT NULL, FOREIGN KEY (t_id) REFERENCES t (id)", "n, n", 300)
    s.sql("CREATE INDEX c_t ON c (t_id);")
    s.erase("--with-children")
    assert s.count("c") == 100
    s.drover("rollback", "2", "--yes")
    assert (s.count(), s.count("c"), s.count("t_old")) == (300, 300, 0)
    assert s.kind == "sqlite" or not s.files_with_password()


@case(*HERE)
def a_variable_may_hold_the_whole_url_and_an_import_needs_no_url(s):
    s.variables = {"SHOP_URL": s.url}
    s.name(shop={"url_env": "SHOP_URL"})
    s.erase("--replica", "shop", "--dry-run")
    s.erase()
    assert not s.files_with_password()
    for path in pathlib.Path(s.data).glob("queue.db*"):
        path.unlink()
    assert s.json("archive", "import")["archives"][0]["warnings"] == []
    s.drover("rollback", "1", "--yes")
    assert s.count() == 300


@case("postgres")
def a_missing_name_or_password_is_refused_before_anything_changes(s):
    s.erase(url="shpo", code=INPUT)
    assert "shop" in s.said
    s.erase()
    for store in ({}, {"shop": {"url": s.plain, "password_env": "NOT_SET"}}):
        s.name(**store)
        s.drover("rollback", "1", "--yes", code=INPUT)
        assert s.json("status", "1")["status"] == "done"
    assert "NOT_SET" in s.json("stores", code=INPUT)["stores"][0]["error"]
    s.variables = {"NOT_SET": s.password}
    assert s.json("stores", "--connect")["stores"] == [{"name": "shop", "url": s.plain, "error": None}]
    s.drover("rollback", "1", "--yes")
    assert s.count() == 300


@case("postgres")
def a_name_follows_its_database_but_not_to_another(s):
    s.erase(fault="archive.put.synced@2=kill", code=KILLED)
    left = s.count()
    s.admin("CREATE DATABASE staging OWNER drover;")
    staging = [*s.shell[:-1], "staging", "-c"]
    subprocess.run([*staging, "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 300)"],
                   env=s.env, check=True)
    s.name(shop=s.url.rsplit("/", 1)[0] + "/staging")
    s.drover("rollback", "1", "--yes", code=REFUSED)
    s.drover("run", "1", code=9)
    assert subprocess.check_output([*staging, "SELECT count(*) FROM t"], env=s.env).strip() == b"300"
    assert s.count() == left
    s.name(shop=s.url.replace("127.0.0.1", "localhost"))
    s.drover("rollback", "1", "--yes")
    assert s.count() == 300


@case("sqlite")
def a_moved_file_needs_a_word_from_the_operator(s):
    s.erase()
    shutil.copy(s.folder, s.top / "moved.db")
    s.name(shop="sqlite:../moved.db")
    s.drover("rollback", "1", "--yes", code=REFUSED)
    s.drover("rollback", "1", "--yes", "--url", "shop", "--same-database")
    assert subprocess.check_output(["sqlite3", s.top / "moved.db", "SELECT count(*) FROM t"]).strip() == b"300"


@case("postgres")
def a_job_cannot_send_the_password_to_another_address(s):
    s.erase(url="postgres://drover@127.0.0.1:1/other?drover.store=shop&host=127.0.0.1&port=1")
    assert s.count() == 100 and ":1/" not in s.json("status", "1")["store"]


def seals_in_queue(s):
    return files_with(s.data, "{drover-sealed:")


@case(*HERE)
def a_password_in_a_url_is_sealed_and_goes_when_it_is_no_longer_needed(s):
    s.name()
    s.variables = {"XDG_CONFIG_HOME": str(s.top / "own")}
    s.erase("--dest", s.url, "--into", "t_old", url=s.url, fault="archive.put.synced@2=kill", code=KILLED)
    assert seals_in_queue(s) and not s.files_with_password()
    assert (s.top / "own/drover/password.key").stat().st_mode & 0o777 == 0o600
    s.variables = {}  # as in a timer
    s.drover("run", "1")
    assert s.count() == 100
    s.drover("rollback", "1", "--yes")
    assert s.count() == 300 and not s.files_with_password()
    s.drover("archive", "expire", "1", "--yes")
    assert not seals_in_queue(s)
    s.erase("--irreversible", url=s.url)
    assert s.count() == 100 and not seals_in_queue(s) and not s.files_with_password()


@case("postgres")
def without_the_key_a_store_or_a_url_gives_the_password(s):
    s.name()
    s.variables = {"XDG_CONFIG_HOME": str(s.top / "lost")}
    s.erase(url=s.url, fault="archive.put.synced@2=kill", code=KILLED)
    shutil.rmtree(s.top / "lost")
    s.drover("run", "1", code=INPUT)
    assert "password.key" in s.said, s.said
    s.name(shop=s.url)
    s.drover("run", "1")
    assert s.count() == 100
    s.name()
    s.drover("rollback", "1", "--yes", code=INPUT)
    assert "--url" in s.said, s.said
    s.drover("rollback", "1", "--yes", "--url", s.url)
    assert s.count() == 300 and not s.files_with_password()


@case("postgres")
def the_passwords_of_nodes_are_sealed_in_the_catalog(s):
    s.admin("CREATE DATABASE s1 OWNER drover; CREATE DATABASE s2 OWNER drover;")
    east, west = (s.url.rsplit("/", 1)[0] + "/" + database for database in ("s1", "s2"))
    s.name()
    s.variables = {"XDG_CONFIG_HOME": str(s.top / "lost")}
    s.drover("table", "create", "users", "--columns", "id int PRIMARY KEY", "--shards", "2", "--rf", "1", "--node",
             east, "--yes")
    s.drover("table", "rebalance", "users", "--add", west, "--grace-period", "0s", "--yes")
    s.drover("table", "route", "users", "7")
    assert "sealed" not in s.said and not s.files_with_password()
    shutil.rmtree(s.top / "lost")
    s.drover("table", "reshard", "users", "--shards", "3", "--grace-period", "0s", "--yes", code=STORE)
    assert "password.key" in s.said, s.said
    s.name(east=east, west=west)
    s.drover("table", "reshard", "users", "--shards", "3", "--grace-period", "0s", "--yes")


@case("postgres")
def the_nodes_and_the_front_of_a_table_take_names(s):
    s.admin("CREATE DATABASE n1 OWNER drover; CREATE DATABASE n2 OWNER drover; ALTER ROLE drover SUPERUSER;")
    s.variables = {"WORD": s.password}
    s.name(**{name: {"url": s.plain.rsplit("/", 1)[0] + "/" + database, "password_env": "WORD"}
              for name, database in (("east", "n1"), ("west", "n2"), ("shop", "drover"))})
    s.drover("table", "create", "users", "--columns", "id int PRIMARY KEY", "--shards", "2", "--rf", "1", "--node",
             "east", "--router", "shop", "--yes", *ROUTER_ACCEPTED)
    s.sql("INSERT INTO users SELECT id FROM t;")
    s.drover("table", "rebalance", "users", "--add", "west", "--remove", "east", "--grace-period", "0s", "--yes")
    s.drover("health")
    assert s.count("users") == 300 and not s.files_with_password()
    s.admin("ALTER ROLE drover NOSUPERUSER;")


@case("sqlite")
def redis_takes_a_name_from_the_command_line_and_over_http(s):
    word = "p@ss/w:rd?#% &"
    site = redis_site.Site(DROVER, "redis-server", str(s.top))
    try:
        server = site.server()
        server.many(("SET", f"session:{n}", n) for n in range(50))
        server("CONFIG", "SET", "requirepass", word)
        folder = Folder(DROVER, s.top / "daemon")
        folder.env["CACHE"] = word
        folder.write("drover.json", {"stores": {"cache": {"url": server.url, "password_env": "CACHE"}}})
        folder.json("--config", "drover.json", "redis", "purge", "--url", "cache", "--match", "session:*")
        assert server("DBSIZE") == 0
        with folder.daemon("--config", "drover.json", "--no-catalog") as port:
            assert json.loads(ask(port, "GET", "/stores")[1]) == {"stores": [{"name": "cache", "url": server.url}]}
            assert ask(port, "POST", "/operations/1/rollback", {"url": "other"})[0] == 400
            assert ask(port, "POST", "/operations/1/rollback", {"url": "cache"})[0] == 202
            wait_for("the rollback", lambda: server("DBSIZE") == 50)
        assert not files_with(folder.path, word, urllib.parse.quote(word, safe=""))
    finally:
        site.close()


@case("sqlite")
def a_wrong_entry_is_refused_with_its_key(s):
    url = "postgres://app@127.0.0.1:1/shop"
    for name, store in (("a b", url), ("shop", 5), ("shop", {}), ("shop", "127.0.0.1/shop"), ("shop", None),
                        ("shop", {"url": url, "password": "hunter2"}), ("shop", {"url": url, "url_env": "A"}),
                        ("shop", {"url": url, "password_env": "A", "password_file": "b"}),
                        ("shop", {"url": "postgres://app:hunter2@127.0.0.1:1/shop", "password_env": "A"}),
                        ("shop", {"url": "sqlite:a.db", "password_env": "A"})):
        s.name(**{name: store})
        s.drover("stores", code=INPUT)
        assert name in s.said and "hunter2" not in s.said, s.said


if __name__ == "__main__":
    sys.exit(run_cases(Shop))
