# SPDX-License-Identifier: Apache-2.0
"""Cases of subject_sql.py on the 142 tables of support/wide_site.py."""
import wide_site
from sql_cases import case

LOGGING = {"postgres": ("ALTER ROLE drover SET log_statement = 'all';", "ALTER ROLE drover RESET log_statement;"),
           "mariadb": ("SET GLOBAL general_log_file = 'queries', general_log = 1;", "SET GLOBAL general_log = 0;")}


def count_statements(s, schema, places=()):
    """Of erasing one user. `places` are tables with a place of their own."""
    if s.dialect == "postgres":
        s.sql(f"CREATE SCHEMA {schema}; SET search_path = {schema}; {wide_site.script(s.dialect)}")
    else:
        s.admin(f"CREATE SCHEMA {schema}; GRANT ALL ON {schema}.* TO drover; USE {schema};\n"
                + wide_site.script(s.dialect))
    dump = "".join(f"SELECT * FROM {schema}.{wide_site.name(n)} ORDER BY 1;" for n in (None, *wide_site.FILLED))
    before = s.sql(dump).splitlines()
    finds = {None: "email: email", **dict.fromkeys(places, "user_id: auth_user.id")}
    s.write_map("".join(f"\n  {wide_site.name(n)}: {{store: db, database: {schema}, find: {{{find}}}}}"
                        for n, find in finds.items()))
    s.admin(LOGGING[s.dialect][0])
    with wide_site.statements(s) as statements:
        s.subject("erase", f"email={wide_site.email(1)}", "--yes")
    s.admin(LOGGING[s.dialect][1])
    assert len(before) - len(s.sql(dump).splitlines()) == s.certificate()["deleted"] == wide_site.ROWS
    s.drover("rollback", "1", "--yes")
    assert s.sql(dump).splitlines() == before
    assert len(statements) > wide_site.ROWS
    return len(statements)


@case("postgres", long=("mariadb", "mysql"))
def one_user_of_a_wide_schema_takes_few_statements(s):
    count = count_statements(s, "wide")
    assert count <= {"postgres": 600, "mariadb": 950, "mysql": 1000}[s.kind], count


@case(long=("postgres", "mariadb"))
def further_places_of_a_wide_schema_take_few_statements(s):
    count = count_statements(s, "wider", wide_site.PLACES)
    assert count <= {"postgres": 1100, "mariadb": 2400}[s.kind], count
