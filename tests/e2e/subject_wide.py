# SPDX-License-Identifier: Apache-2.0
"""Cases of subject_sql.py on the 142 tables of support/wide_site.py."""
import wide_site
from sql_cases import case


@case("postgres")
def one_user_of_a_wide_schema_takes_at_most_1000_statements(s):
    s.sql(f"CREATE SCHEMA wide; SET search_path = wide; {wide_site.script(s.dialect)}")
    dump = "".join(f"SELECT * FROM wide.{wide_site.name(n)} ORDER BY 1;" for n in (None, *wide_site.FILLED))
    before = s.sql(dump).splitlines()
    s.write_map("\n  auth_user: {store: db, database: wide, find: {email: email}}")
    s.admin("ALTER ROLE drover SET log_statement = 'all';")
    with wide_site.statements(s) as statements:
        s.subject("erase", f"email={wide_site.email(1)}", "--yes")
    s.admin("ALTER ROLE drover RESET log_statement;")
    assert wide_site.ROWS < len(statements) <= 1000, len(statements)
    assert len(before) - len(s.sql(dump).splitlines()) == s.certificate()["deleted"] == wide_site.ROWS
    s.drover("rollback", "1", "--yes")
    assert s.sql(dump).splitlines() == before
