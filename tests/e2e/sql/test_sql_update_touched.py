#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""An update takes a row that the application has touched if it still matches, also if WHERE reads its own table."""
import shutil
import sys

import paths  # noqa: F401
from harness import ALL, KILLED, case, run_cases
from sql_site import open_site

USUAL = ("sqlite", "mariadb", "postgres")
ABOVE_AVERAGE = "n > (SELECT avg(n) FROM t)"


def fill(site, key="id int PRIMARY KEY"):
    """The rows from 21 on are above the average."""
    shutil.rmtree(site.data, ignore_errors=True)
    site.sql("DROP TABLE IF EXISTS t;")
    site.fill("t", f"{key}, n int, grp int, at date, note varchar(9)", "n, n, n % 2, '2020-01-01', 'old'", 40)


def interrupt(site, writes, *job):
    site.drover("sql", *job, "--url", site.url, "--yes", "--allow-scan", "--batch-max", "5",
                "--accept", "unchecked-rows:t", fault="worker.saved=kill", code=KILLED)
    site.sql(writes)
    site.drover("run", "1", "--yes")


def update(site, assignments, where, writes):
    interrupt(site, writes, "update", "--table", "t", "--set", assignments, "--where", where)


def ids(site, where):
    return set(map(int, site.rows("t", where, "id")))


@case(*USUAL, long=ALL)
def the_average_is_that_of_the_plan(site):
    """The first batch raises the average above every other row."""
    for key in "id int PRIMARY KEY", "id varchar(9) PRIMARY KEY":
        fill(site, key)
        update(site, "n = n + 10000", ABOVE_AVERAGE,
               "UPDATE t SET n = 21 WHERE id = '38'; UPDATE t SET n = 20 WHERE id = '39';"
               "UPDATE t SET n = 99 WHERE id = '9';")
        assert ids(site, "n > 10000") == set(range(21, 41)) - {39} and ids(site, "n = 10021") == {21, 38}
        site.drover("rollback", "1", "--yes")
        assert ids(site, "n = 21") == {21, 38} and not ids(site, "n > 10000")


@case(*USUAL, long=ALL)
def dates_and_texts_are_kept_too(site):
    fill(site)
    site.sql("UPDATE t SET note = 'it''s' WHERE id > 20;")
    update(site, "at = '2030-01-01', note = 'a'", "at >= (SELECT max(at) FROM t) AND note = (SELECT min(note) FROM t)",
           "UPDATE t SET at = '2021-01-01' WHERE id = 38; UPDATE t SET at = '2019-01-01' WHERE id = 39;")
    assert ids(site, "note = 'a'") == set(range(21, 41)) - {39}


@case(*USUAL, long=ALL)
def other_subqueries_are_asked_as_they_are(site):
    for where in ("n >= (SELECT avg(p.n) FROM t p WHERE p.grp = t.grp AND p.note <> 'none')",
                  "id IN (SELECT id FROM (SELECT id FROM t WHERE n > 20 ORDER BY n LIMIT 30) x)"):
        fill(site)
        planned = ids(site, where)
        site.fill("other", "id int PRIMARY KEY", "n", 40)
        update(site, "note = 'new', grp = grp + (SELECT count(*) - 1 FROM other o WHERE o.id = t.id)", where,
               "UPDATE t SET n = 50 WHERE id = 38; UPDATE t SET n = 1 WHERE id = 39;")
        assert ids(site, "note = 'new'") == planned - {39}, where
        site.sql("DROP TABLE other;")


@case(*USUAL, long=ALL)
def a_kept_value_reaches_a_row_that_still_matches(site):
    fill(site)
    update(site, "grp = (SELECT max(grp) + 1 FROM t), n = 0", ABOVE_AVERAGE,
           "UPDATE t SET n = 50 WHERE id = 38; UPDATE t SET n = 19 WHERE id = 39;")
    assert ids(site, "grp = 2") == set(range(21, 41)) - {39}


@case("sqlite")
def keys_that_compare_as_equal_are_updated_once(site):
    site.fill("t", "id text COLLATE NOCASE NOT NULL, n int, PRIMARY KEY (id COLLATE BINARY)", "'k' || n, n", 40)
    site.sql("INSERT INTO t VALUES ('K39', 1);")
    update(site, "n = n + 10000", ABOVE_AVERAGE, "UPDATE t SET n = 50 WHERE id = 'k39';")
    assert site.rows("t", "id = 'k39'", "n") == ["10050", "50"]


@case(*USUAL, long=ALL)
def a_purge_leaves_a_touched_row(site):
    fill(site)
    interrupt(site, "UPDATE t SET n = 50 WHERE id = 38;", "purge", "--table", "t", "--where", ABOVE_AVERAGE)
    assert ids(site, "n > 20") == {38}


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
