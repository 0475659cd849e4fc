# SPDX-License-Identifier: Apache-2.0
"""A legal hold reaches other machines in mid-run, and keeps their encrypted archives in a bucket.
usage: legal_holds_daemons.py BUILD [--long] [NAME...]"""
import sys

from daemons import REFUSED, Machine, Purge, case, open_site, sql_cases, why_no_bucket

sql_cases.cases.clear()


@case("postgres", long=sql_cases.INNODB)
def running_daemons_obey_a_new_hold(site):
    daemon, counsel = Machine(site).start(), Machine(site)
    shapes = (False, True) if "--long" in sys.argv else (False,)
    purges = [Purge(site, has_children=has_children).submit(daemon, rate=20) for has_children in shapes]
    held = []
    for purge in purges:
        purge.wait_for_progress()
        table = list(purge.tables)[-1]
        counsel.drover("legal-hold", "add", table, "--url", "shop", "--table", table, "--where", "id % 3 = 0",
                       "--reason", "case 17")
        query = f"SELECT id FROM {purge.name} WHERE id % 3 = 0 ORDER BY id;"
        held.append((query, site.shop.sql(query)))
        purge.hurry(counsel)
    site.wait_for_all()
    for purge, (query, rows) in zip(purges, held):
        status = counsel.drover("status", purge.id)
        assert site.shop.sql(query) == rows
        assert status["status"] == "done" and status["items"]["held"] > 0 and status["items"]["late"] == 0, status
        counsel.drover("archive", "expire", purge.id, "--yes", code=REFUSED)
        counsel.drover("rollback", purge.id, "--yes")
        assert purge.rows() == purge.whole


if __name__ == "__main__":
    if reason := why_no_bucket():
        print(f"SKIP legal holds on daemons: {reason}\n0 passed, 0 failed, 1 skipped")
        sys.exit(0)
    sys.exit(sql_cases.run_cases(open_site))
