#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The accounts and triggers of a Spider front: test_table_spider_upkeep.py BUILD [CASE]"""
import contextlib
import re
import sys
import tempfile

import paths  # noqa: F401
from table_distribute_site import PATIENT, start_server
from table_steps import YES, fails
from test_table_spider_backups import Shop
from harness import NAMES, ROUTER_ACCEPTED, UNHEALTHY, attempt, finish, is_chosen, must, run_in

DEFINERS = "SELECT DISTINCT DEFINER FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA = 'shop'"


def only_a_definer_that_fails_is_replaced(shop):
    def check_kept(definer):
        shop.node_up()
        must([row[0] for row in shop.ask(DEFINERS)] == [definer], f"the definer is not {definer}")

    shop.ask("CREATE USER second", "GRANT ALL ON shop.* TO second")
    check_kept("app@%")
    for loss, heir in (("REVOKE TRIGGER ON shop.* FROM app", "second@%"), ("DROP USER second", "root@%")):
        shop.ask(loss)
        fails(shop.ask, "UPDATE bills SET v = 7")
        shop.drover.must("health", wanted=UNHEALTHY, says="definer*node-up")
        check_kept(heir)
    shop.ask("GRANT ALL ON shop.* TO app")
    check_kept("root@%")


def an_unprotected_front_is_reported(shop):
    shop.load(re.sub(r'\w+_decoy |ENGINES% |active_link_count "1", |AUTO_INCREMENT=\d+', "", shop.dump()))
    shop.drover.must("health", says="could use the live shards")
    shop.node_up()
    must("restored copy" not in shop.drover.run("health")[1], "the warning stays")


def the_links_need_not_be_readable(shop):
    shop.ask(f"CREATE USER modest IDENTIFIED BY '{shop.server.password}'", "GRANT FEDERATED ADMIN ON *.* TO modest",
             "GRANT SELECT ON mysql.servers TO modest", "GRANT ALL ON shop.* TO modest", "TRUNCATE drover.twin")
    shop.drover.must("table", "drop", "bills", "--grace-period", "0s", *YES)
    shop.drover.must("table", "create", "bills", "--columns", "id BIGINT AUTO_INCREMENT PRIMARY KEY, v INT",
                     "--shards", 2, "--rf", 1, *shop.nodes(), *ROUTER_ACCEPTED,
                     "--router", shop.url("shop").replace("root", "modest"),
                     *YES)
    shop.last_number = 0
    shop.write()
    dump = shop.dump()
    shop.change("rebalance", "--remove", "n1")
    shop.node_up()
    shop.load(dump, user="modest")
    shop.check_closed("shop")
    shop.drover.must("health", says="SELECT on mysql.spider_tables")
    shop.node_up()
    shop.ask("DROP USER modest")


def no_timer_runs_while_triggers_are_parsed(shop):
    """MariaDB would keep the triggers that it had not parsed yet as broken."""
    shop.ask("CREATE TABLE notes (id INT AUTO_INCREMENT PRIMARY KEY)", "INSERT INTO notes VALUES (1), (2)",
             "CREATE TRIGGER own AFTER DELETE ON notes FOR EACH ROW SET @gone = OLD.id",
             "SET GLOBAL log_output = 'TABLE', general_log = 1")
    shop.drover.must(*shop.distribute("notes", "trigger:own"))
    shop.drover.must("table", "rebalance", "notes", "--remove", "n1", "--grace-period", "0s", *PATIENT, *YES)
    log = [row[0] for row in shop.ask("SET GLOBAL general_log = 0", "SELECT argument FROM mysql.general_log")]
    must(any("RENAME TABLE" in line for line in log), "nothing was logged")
    for at, line in enumerate(log):
        timed = re.match(r"SET STATEMENT max_statement_time.*? FOR (?!INSERT)(.*)", line)
        must(not timed or f"{timed[1]} NOWAIT" in log[:at], line)


def main():
    with tempfile.TemporaryDirectory(prefix="drover-upkeep.") as top:
        server = start_server("mariadb", top)
        try:
            for case in (only_a_definer_that_fails_is_replaced, an_unprotected_front_is_reported,
                         the_links_need_not_be_readable, no_timer_runs_while_triggers_are_parsed):
                if is_chosen(case.__name__, NAMES):
                    attempt(case.__name__, run_in, contextlib.closing(Shop(server, top)), case)
        finally:
            server.stop()
    return finish()


if __name__ == "__main__":
    sys.exit(main())
