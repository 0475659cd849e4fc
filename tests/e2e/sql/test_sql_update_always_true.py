#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""A backfill or a join may select every row. A condition that is always true needs --allow-all."""
import sys

import paths  # noqa: F401
from harness import ALL, REFUSED, case, run_cases
from sql_site import open_site

USUAL = ("sqlite", "mariadb", "postgres")
CUSTOMER = "EXISTS (SELECT 1 FROM customers c WHERE {})"
SLIPS = (
    "state = state",
    "state = 'open' AND (orders.id >= ID)",
    "state = 'late' OR 1 = 1",
    "id > 0 AND (state IS NULL OR (id = 7 OR 2 > 1))",
    "state <> 'open' OR state != 'late'",
    "state NOT IN ('open', 'new') OR state NOT IN ('late')",
    "state IS NULL OR state IS NOT NULL",
    "state > 'a' OR state <= 'b'",
    "state = 'open' AND customer_id IN (SELECT customer_id FROM customers WHERE region = 'r1')",
    "id > 0 AND " + CUSTOMER.format("region = 'r1'"),
    CUSTOMER.format("c.id = c.id AND region = 'r1'"),
    CUSTOMER.format("c.id = id AND region = 'r1'") + " AND state = 'open'",
    CUSTOMER.format("customer_id = orders.customer_id AND region = 'r1'"),
    CUSTOMER.format("c.id = orders.customer_id OR region = 'r1'"),
    CUSTOMER.format("region = 'r1' AND orders.id > 0"),
    "EXISTS (SELECT count(*) FROM customers c WHERE c.id = orders.customer_id AND region = 'r1')",
)
HONEST = (
    "state = 'open'",
    "1 = 1 AND state <> 'done' AND (NULL IS NULL OR id = 3)",
    "state IS NULL OR state <> 'done' OR 1 = 0",
    "state < 'p' OR state > 'q'",
    "state <> lower('DONE') OR state <> upper(state)",
    "state = 'open' AND customer_id IN (SELECT id FROM customers)",
    "state = 'open' AND id IN (SELECT id FROM orders WHERE customer_id > 0)",
    "state = 'open' AND " + CUSTOMER.format("region = 'r1'"),
    CUSTOMER.format("c.id = orders.customer_id"),
    CUSTOMER.format("id = customer_id OR region = 'none'"),
)


def fill(site):
    site.fill("customers", "id int PRIMARY KEY, region varchar(9)", "n, CASE n WHEN 1 THEN 'r1' ELSE 'r2' END", 5)
    site.fill("orders", "id int PRIMARY KEY, customer_id int, state varchar(9)", "n, n % 5 + 1, 'open'", 20)


def update(site, where, *options, **expected):
    return site.drover("sql", "update", "--url", site.url, "--table", "orders", "--set", "state = 'done'",
                       "--where", where, *options, **expected)


def run(site, sql, *options, **expected):
    return site.drover("sql", "run", "--url", site.url, sql, "--yes", *options, **expected)


def join(site, condition, value="'done'"):
    if site.dialect == "mariadb":
        return f"UPDATE orders o, customers c SET o.state = {value} WHERE {condition}"
    return f"UPDATE orders AS o SET state = {value} FROM customers c WHERE {condition}"


@case(*USUAL, long=ALL)
def a_slip_meets_the_guard(site):
    fill(site)
    for where in SLIPS:
        assert "--allow-all" in update(site, where, "--yes", code=REFUSED), where
    assert len(site.rows("orders", "state = 'open'")) == 20
    update(site, SLIPS[0], "--yes", "--allow-all")
    assert len(site.rows("orders", "state = 'done'")) == 20


@case(*USUAL, long=ALL)
def an_honest_condition_may_select_all(site):
    fill(site)
    for where in HONEST:
        assert len(site.rows("orders", where)) == 20, where
        update(site, where, "--dry-run")


@case(*USUAL, long=ALL)
def statements_and_files_are_judged_alike(site):
    fill(site)
    first = "UPDATE customers SET region = 'r3' WHERE id = 5;"
    rank = "(SELECT count(*) FROM orders p WHERE p.state = 'open' AND p.id < o.id)"
    for condition in "c.id = c.id AND c.region = 'r1'", "c.region = 'r1' AND o.id > 0":
        for sql in join(site, condition), join(site, condition, "c.region"), first + join(site, condition):
            assert "--allow-all" in run(site, sql, code=REFUSED), sql
        if site.kind != "mysql":
            assert "--allow-all" in run(site, join(site, condition, rank), code=REFUSED)
    assert len(site.rows("orders", "state = 'open'")) == 20 and not site.rows("customers", "region = 'r3'")
    if site.kind != "mysql":
        run(site, join(site, "c.id = o.customer_id", rank), "--dry-run")
    if site.dialect == "mariadb":
        counting = "SET @n = 0; UPDATE orders SET customer_id = (@n := @n + 1) WHERE {} ORDER BY id"
        assert "--allow-all" in run(site, counting.format("id > 9 OR 1 = 1"), code=REFUSED)
        run(site, counting.format("customer_id > 0"), "--dry-run")
    run(site, first + join(site, "c.id = o.customer_id", "c.region"))
    assert not site.rows("orders", "state = 'open'")


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
