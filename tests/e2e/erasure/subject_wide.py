# SPDX-License-Identifier: Apache-2.0
"""Cases of test_subject_sql.py: an erasure takes few statements on the 142 tables of support/wide_site.py, and still
notices what changes between its steps."""
import contextlib
import time

import paths  # noqa: F401
import wide_site
from tcp_proxy import TcpProxy
from harness import BLOCKED, case

LOGGING = {"postgres": ("ALTER ROLE drover SET log_statement = 'all';", "ALTER ROLE drover RESET log_statement;"),
           "mariadb": ("SET GLOBAL general_log_file = 'queries', general_log = 1;", "SET GLOBAL general_log = 0;")}
HEALTH_MARK, HEALTH_STATEMENTS = "SELECT 'horizon'", 7  # of one reading of PostgreSQL's health


def count_statements(s, schema, places=()):
    """Of erasing one user. `places` are tables with a place of their own. The health is read again each second,
    which does not count, since a slow machine would fail by it."""
    if s.dialect == "postgres":
        s.sql(f"CREATE SCHEMA {schema}; SET search_path = {schema}; {wide_site.script(s.dialect)}")
    else:
        s.admin(f"CREATE SCHEMA {schema}; GRANT ALL ON {schema}.* TO drover; USE {schema};\n"
                + wide_site.script(s.dialect))
    dump = "".join(f"SELECT * FROM {schema}.{wide_site.name(n)} ORDER BY 1;" for n in (None, *wide_site.FILLED))
    before = s.sql(dump).splitlines()
    s.map.write_text(wide_site.subject_map(s.url, places, schema))
    s.admin(LOGGING[s.dialect][0])
    began = time.monotonic()
    with wide_site.statements(s) as statements:
        s.subject("erase", f"email={wide_site.email(1)}", "--yes")
    repeats = [text for text in statements if HEALTH_MARK in text][1:1 + int(time.monotonic() - began)]
    s.admin(LOGGING[s.dialect][1])
    assert len(before) - len(s.sql(dump).splitlines()) == s.certificate()["deleted"] == wide_site.ROWS
    s.drover("rollback", "1", "--yes")
    assert s.sql(dump).splitlines() == before
    assert len(statements) > wide_site.ROWS
    return len(statements) - HEALTH_STATEMENTS * len(repeats)


@case("postgres", long=("mariadb", "mysql"))
def one_user_of_a_wide_schema_takes_few_statements(s):
    count = count_statements(s, "wide")
    assert count <= {"postgres": 600, "mariadb": 650, "mysql": 750}[s.kind], count


@case(long=("postgres", "mariadb", "mysql"))
def further_places_of_a_wide_schema_take_few_statements(s):
    count = count_statements(s, "wider", wide_site.PLACES)
    assert count <= {"postgres": 1100, "mariadb": 1300, "mysql": 1450}[s.kind], count


def erase_with_change(s, name, change, code=0):
    """Erases row 1 of `name`, whose child table is empty. `change` runs after planning, as keys are collected."""
    s.sql(f"""CREATE TABLE {name} (id int PRIMARY KEY); INSERT INTO {name} VALUES (1), (2);
        CREATE TABLE {name}_posts (id int PRIMARY KEY, author int NOT NULL,
                                   FOREIGN KEY (author) REFERENCES {name} (id));""")

    class Changing(TcpProxy):
        sets = 0

        def choose(self, data):
            if b"CREATE TEMPORARY TABLE" in data and b"drover_set_0_0 (" in data:
                self.sets += 1
                if self.sets == 3:  # after those of the preview and the plan
                    s.admin(change)

    with contextlib.closing(Changing(s.port)) as proxy:
        url = s.url.replace(f":{s.port}/", f":{proxy.port}/")
        s.map.write_text(f"version: 3\nidentities: [id]\nlinks: {{'{url}': [{{owner: {name}_posts.author}}]}}\n"
                         f"places: {{{name}: {{store: '{url}', find: {{id: id}}}}}}\n")
        return s.subject("erase", "id=1", "--yes", code=code)


@case("mariadb")
def a_trigger_that_is_added_after_planning_stops_the_erasure(s):
    trigger = "CREATE TRIGGER late BEFORE DELETE ON guarded FOR EACH ROW SET @fired = 1;"
    erase_with_change(s, "guarded", trigger, BLOCKED)
    assert s.rows("guarded") == ["1", "2"] and "(late)" in s.drover("explain", "2")


@case("mariadb")
def a_late_child_in_a_table_that_the_plan_found_empty_is_erased_too(s):
    assert " in_ms=" in erase_with_change(s, "busy", "INSERT INTO busy_posts VALUES (7, 1);")  # a second try
    assert (s.rows("busy"), s.rows("busy_posts"), s.certificate()["deleted"]) == (["2"], [], 2)
