#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A value is computed once if a stored function may read what the update changes, or if it depends on an order."""
import sys

import paths  # noqa: F401
from harness import case, run_cases
from sql_site import open_site

READERS = (
    "SELECT max(a) INTO v FROM t;",
    "PERFORM 1 FROM t WHERE a > 1;",
    "SELECT * INTO r FROM t LIMIT 1;",
    "SELECT x INTO r FROM public.t x LIMIT 1;",
    "FOR r IN SELECT x.* FROM other o, t x LOOP v := 1; END LOOP;",
    "-- it's (\n SELECT count(*) INTO v FROM t WHERE note IN (';', ')', '--') AND a > 1;",
)
OTHERS = "SELECT max(a) INTO v FROM other;", "SELECT count(*) INTO v FROM t WHERE note IS NULL;"


def fill(site):
    for table in "t", "other":
        site.fill(table, "id int PRIMARY KEY, a int, note varchar(9)", "n, n, NULL", 12)


def is_kept(site, value):
    said = site.drover("sql", "update", "--url", site.url, "--table", "t", "--set", f"a = {value}",
                       "--where", "id > 1", "--dry-run", "--json")
    return "fixed keys" in said  # wording: the label of that line of the plan


@case("postgres")
def the_code_of_a_function_is_searched(site):
    fill(site)
    for n, body in enumerate(READERS + OTHERS):
        site.sql(f"CREATE FUNCTION f{n}() RETURNS int LANGUAGE plpgsql STABLE AS"
                 f" $$ DECLARE v int; r record; BEGIN {body} RETURN v; END $$;")
        assert is_kept(site, f"f{n}()") == (body in READERS), body


@case("sqlite", "mariadb", "postgres")
def an_order_across_rows_is_decided_once(site):
    fill(site)
    assert is_kept(site, "(SELECT n FROM (SELECT id, row_number() OVER (ORDER BY note) n FROM other) x"
                         " WHERE x.id = t.id)")
    assert is_kept(site, "(SELECT a FROM other ORDER BY note LIMIT 1)")
    assert not is_kept(site, "(SELECT a FROM other WHERE other.id >= t.id ORDER BY note LIMIT 1)")


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
