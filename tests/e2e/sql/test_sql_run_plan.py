#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan=^sqlite plain='^(?!sqlite)'
"""The plan and the refusals of `sql run` claim no more than is known, and name what they are about."""
import contextlib
import json
import re
import sys

import paths  # noqa: F401
from harness import REFUSED, case, run_cases, run_drover
from sql_site import open_site
from tcp_proxy import Rule, TcpProxy

UNBOUNDED_COUNT = rb"(SELECT \(?(SELECT )?count\(\*\)(?!.*LIMIT)|drover_first\), count\(\*\)).*notes"
DEACTIVATE = "UPDATE users SET active = 0 WHERE id <= 10;\n"
DELETE_INACTIVE = "DELETE FROM users WHERE active = 0;\n"


def create_users(site):
    site.fill("users", "id int PRIMARY KEY, active int", "n, 1", rows=30)


def run(site, sql, *words, url=None, code=0):
    return site.drover("sql", "run", "--url", url or site.url, "--allow-scan", sql, *words, code=code)


def plan(site, sql):
    words = "sql", "run", "--url", site.url, "--allow-scan", sql, "--dry-run", "--json"
    return json.loads(run_drover(site.data, *words).stdout)


def totals(site, sql, *words, url=None):
    """How many rows the headline, the detailed plan and the question give. Nobody answers the question."""
    asked = run(site, sql, *words, url=url, code=REFUSED)
    brief = run(site, sql, *words, "--dry-run", url=url)
    detailed = run(site, sql, *words, "--dry-run", "--verbose", url=url)
    places = ((r"^change (.*) rows for", brief),
              (r"^total: \d+ steps, (.*) rows", detailed),
              (r"This changes (.*?) rows", asked))
    return [re.search(pattern, said, re.MULTILINE)[1] for pattern, said in places]


@case("sqlite", "postgres")
def a_total_is_exact_only_if_every_line_is(site):
    create_users(site)
    site.fill("notes", "id int PRIMARY KEY, uid int NOT NULL REFERENCES users (id)", "n, n + 20", rows=9)
    independent = DEACTIVATE + "DELETE FROM notes WHERE id <= 5;"
    assert totals(site, independent) == ["15"] * 3
    assert "approximate" not in plan(site, independent)["layout"]

    assert totals(site, DEACTIVATE + DELETE_INACTIVE) == ["about 10"] * 3
    assert plan(site, DEACTIVATE + DELETE_INACTIVE)["layout"]["approximate"]
    nothing_yet = "UPDATE users SET active = 0 WHERE id > 99;" + DELETE_INACTIVE
    assert totals(site, nothing_yet) == ["an unknown number of"] * 3  # wording: it stands for the count
    overlapping = "DELETE FROM users WHERE id = 21; DELETE FROM notes WHERE id <= 5;"
    assert totals(site, overlapping, "--with-children") == ["about 7"] * 3


@case("postgres")
def a_count_that_fails_is_not_shown_as_exact(site):
    create_users(site)
    site.fill("notes", "id int PRIMARY KEY", "n", rows=9)
    with contextlib.closing(TcpProxy(site.port)) as proxy:
        proxy.set(Rule("cut_before", UNBOUNDED_COUNT, times=1000))
        url = site.url.replace(f":{site.port}/", f":{proxy.port}/") + "?sslmode=disable"
        shown = totals(site, DEACTIVATE + "DELETE FROM notes WHERE id <= 5;", url=url)
        assert not any(total.isdigit() for total in shown), shown
        asked = run(site, "DELETE FROM notes WHERE id <= 5", url=url, code=REFUSED)
        assert re.search(r"This \w+ (about|an unknown number)", asked), asked  # wording: it stands for the count


@case("sqlite", "postgres")
def an_untested_undo_names_its_line(site):
    create_users(site)
    planned = plan(site, DEACTIVATE + "\n" + DELETE_INACTIVE)
    assert planned["rehearsed"], planned
    assert planned["undo_untested"] == "line 3 selects no row yet", planned  # wording: only the sentence has the line


@case("sqlite", "postgres")
def an_untested_undo_names_the_line_whose_rows_are_still_referenced(site):
    create_users(site)
    site.fill("notes", "id int PRIMARY KEY, uid int NOT NULL REFERENCES users (id)", "n, n", rows=9)
    planned = plan(site, DEACTIVATE + "DELETE FROM notes WHERE uid <= 5;\nDELETE FROM users WHERE id <= 5;")
    reason = planned["undo_untested"]
    assert reason.startswith("line 3 can delete no row yet"), reason  # wording: only the sentence has the line


@case("sqlite", "postgres", "mariadb")
def a_refusal_names_the_tables_that_refer_to_the_rows(site):
    def add_child(name, action="", user=1):
        site.fill(name, f"id int PRIMARY KEY, uid int NOT NULL, FOREIGN KEY (uid) REFERENCES users (id) {action}",
                  f"n, {user}", rows=2)

    create_users(site)
    add_child("memberships", "ON DELETE NO ACTION")
    add_child("visits", "ON DELETE CASCADE")
    add_child("invoices", user=2)
    said = run(site, "DELETE FROM users WHERE id = 1", "--yes", code=REFUSED)
    assert "memberships" in said and "visits (on delete cascade)" in said and "--with-children" in said, said
    assert "invoices" not in said and "restrict" not in said, said

    for n in range(9):
        add_child(f"extra_{n}")
    said = run(site, "DELETE FROM users WHERE id = 1", "--yes", code=REFUSED)
    assert len(re.findall(r"extra_\d|memberships|visits", said)) == 8 and "3 more" in said, said
    assert len(site.rows("users")) == 30


sys.exit(run_cases(open_site))
