#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Backups of a Spider front with mariadb-dump: test_table_spider_backups.py BUILD [CASE]

A restored front reaches no shard until `table node-up`, and is right afterwards."""
import contextlib
import re
import sys
import tempfile

import paths  # noqa: F401
from table_distribute_site import PATIENT, SERVERS, Site, start_server
from table_steps import YES, fails
from harness import BUILD, DONE, NAMES, REFUSED, UNHEALTHY, attempt, finish, is_chosen, must, run_command, run_in

STATEMENTS = ("SELECT * FROM bills", "SELECT count(*) FROM bills", "INSERT INTO bills (v) VALUES (7)",
              "REPLACE INTO bills (id, v) VALUES (1, 7)", "UPDATE bills SET v = 7", "DELETE FROM bills WHERE id = 1",
              "DELETE FROM bills", "TRUNCATE bills")


class Shop(Site):
    """The account "app" owns a database in which `bills` is distributed. `twin` is an ordinary table elsewhere that
    gets the same writes, and `users` comes last in a dump."""

    def __init__(self, server, top):
        super().__init__(BUILD, server, top)
        self.ask(f"CREATE OR REPLACE USER app IDENTIFIED BY '{server.password}'", "GRANT ALL ON shop.* TO app",
                 "GRANT ALL ON staging.* TO app", "CREATE TABLE bills (id BIGINT AUTO_INCREMENT PRIMARY KEY, v INT)",
                 "CREATE OR REPLACE TABLE drover.twin LIKE bills", "CREATE TABLE users SELECT 1 AS id")
        self.last_number = 0
        self.write()
        self.drover.must(*self.distribute("bills"))
        self.front = next(node["name"] for node in self.drover.table("bills")["nodes"] if node.get("front"))

    def client(self, program, *words, user="app", **how):
        return run_command([program, "--no-defaults", "-h127.0.0.1", f"-P{self.server.port}", f"-u{user}", *words],
                           variables={"MYSQL_PWD": self.server.password}, **how).stdout

    def dump(self, *options):
        return self.client("mariadb-dump", *options, "shop")

    def load(self, dump, *options, database="shop", **how):
        self.ask(f"DROP DATABASE IF EXISTS {database}", f"CREATE DATABASE {database}", database="drover")
        self.client("mariadb", *options, database, input=dump, **how)
        must(self.ask("SELECT id FROM users", database=database), "the dump was not loaded to its end")

    def write(self):
        """AUTO_INCREMENT may skip a number. It must never repeat one, not even that of the deleted last row."""
        for _ in range(6):
            number = int(self.ask("INSERT INTO bills (v) VALUES (0)", "SELECT LAST_INSERT_ID()")[0][0])
            must(number > self.last_number, f"the number {number} follows {self.last_number}")
            self.last_number = number
            self.ask(f"INSERT INTO drover.twin (id, v) VALUES ({number}, 0)")
        for table in ("bills", "drover.twin"):
            self.ask(f"UPDATE {table} SET v = v + id", f"DELETE FROM {table} WHERE id = {self.last_number}")
        query = f"SELECT id, v FROM %s WHERE id IN {tuple(range(300))}"
        rows, wanted = (sorted(self.ask(query % table)) for table in ("bills", "drover.twin"))
        must(rows == wanted, f"{rows} instead of {wanted}")

    def change(self, verb, *options):
        self.drover.must("table", verb, "bills", *options, "--grace-period", "0s", *PATIENT, *YES)
        self.write()

    def check_closed(self, database):
        for statement in STATEMENTS:
            fails(lambda text: self.ask(text, database=database), statement)

    def node_up(self):
        self.drover.must("table", "node-up", self.front, *YES)
        self.write()
        self.drover.must("health")
        fails(self.ask, "UPDATE bills SET id = -1 WHERE id = 1")

    def recover(self):
        self.check_closed("shop")
        self.drover.must("health", wanted=UNHEALTHY, says="stale")
        self.node_up()


def a_copy_reaches_no_shard(shop):
    for options in ((), ("--skip-triggers", "--single-transaction")):
        shop.load(shop.dump(*options), database="staging")
        shop.check_closed("staging")
    code, out = shop.drover.run("sql", "purge", "--url", shop.url("staging"), "--table", "bills", "--where", "id < 3",
                                *YES)
    must(code != DONE, f"the copy was purged: {out}")
    shop.ask("CREATE TABLE copy LIKE bills", "ALTER TABLE bills FORCE")
    fails(shop.ask, "TRUNCATE copy")
    shop.server.crash()
    shop.server.again()
    shop.check_closed("staging")
    failover = ("table", "node-failover", shop.front, *YES, "--url")
    shop.drover.must(*failover, shop.url("staging"), wanted=REFUSED, says="DROP TABLE bills")
    shop.drover.must(*failover, shop.url("shop") + "?connect_timeout=9")
    ordinary = shop.ask("SHOW CREATE TABLE bills", database="staging")[0][1].split("ENGINE")[0]
    shop.ask("DROP TABLE bills", ordinary, *STATEMENTS, database="staging")
    shop.write()
    shop.drover.must("health")


def a_lost_front_is_restored(shop):
    plain = shop.dump()
    shop.client("mariadb", "shop", "-e", "CREATE TRIGGER own AFTER DELETE ON bills FOR EACH ROW SET @gone = OLD.id")
    with_trigger = shop.dump()
    shop.write()
    shop.change("rebalance", "--remove", "n1")
    shop.change("reshard", "--shards", 3)
    must(shop.ask("LOCK TABLES bills READ", "SELECT v FROM bills"), "shards of one node cannot be locked together")
    shop.load(with_trigger)
    shop.recover()
    shop.ask("DROP TRIGGER own")

    shop.drover.must("table", "exec", "bills", "--do", "ALTER TABLE {shard} ADD w INT",
                     "--undo", "ALTER TABLE {shard} DROP w", *YES)
    shop.change("rebalance", "--add", f"n1={shop.url('n1')}")
    shop.load(plain)
    shop.recover()
    shop.ask("SELECT w FROM bills")
    shop.drover.must(*shop.undistribute("bills"))
    shop.check_tidy()
    must("drover" not in shop.dump("--routines"), "something of drover is left in the database")


def a_front_is_restored_on_an_empty_server(shop):
    def empty_server():
        shop.ask("DROP TABLE bills", *(f"DROP SERVER {name}" for (name,) in shop.ask(SERVERS["mariadb"])))

    shop.change("rebalance", "--remove", "n1")
    servers = shop.client("mariadb-dump", "--system=servers", user="root")
    links = shop.client("mariadb-dump", "mysql", "spider_tables", user="root")  # part of --all-databases
    dump = shop.dump()
    empty_server()
    shop.client("mariadb", input=servers, user="root")
    shop.load(dump)
    shop.recover()

    empty_server()
    shop.client("mariadb", "mysql", input=links, user="root")
    shop.load(dump, "--force", code=None)
    shop.check_closed("shop")
    shop.drover.must("health", wanted=UNHEALTHY)
    shop.node_up()


def a_front_without_a_decoy_gets_one(shop):
    definition = shop.ask("SHOW CREATE TABLE bills")[0][1]
    decoy = re.search(r"\w+_decoy", definition)[0]
    shop.ask("DROP TABLE bills", f"DROP SERVER {decoy}", re.sub(f"{decoy} |ENGINES% ", "", definition))
    shop.drover.must("health")
    shop.node_up()
    shop.load(shop.dump(), database="staging")
    shop.check_closed("staging")
    shop.ask("DROP USER app")  # the triggers' definer
    shop.node_up()


def main():
    with tempfile.TemporaryDirectory(prefix="drover-backups.") as top:
        server = start_server("mariadb", top)
        try:
            for case in (a_copy_reaches_no_shard, a_lost_front_is_restored, a_front_is_restored_on_an_empty_server,
                         a_front_without_a_decoy_gets_one):
                if is_chosen(case.__name__, NAMES):
                    attempt(case.__name__, run_in, contextlib.closing(Shop(server, top)), case)
        finally:
            server.stop()
    return finish()


if __name__ == "__main__":
    sys.exit(main())
