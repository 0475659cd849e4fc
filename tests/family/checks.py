# SPDX-License-Identifier: Apache-2.0
"""Commands and checks that the cases share."""
from harness import same

LEFT = ["--table", "users", "--where", "has_left = 1", "--with-children"]
GO_ON = ["run", "1", "--yes"]
ROLLBACK = ["rollback", "1", "--yes"]
DENIED = 5


def check_purged(site, schema):
    same(site.content(), schema.after)
    report = site.report()
    same({t["table"]: t["deleted"] for t in report["certificate"]["tables"] if t["deleted"]}, schema.deleted)
    same((report["erased"], report["certificate"]["verified"]), (sum(schema.deleted.values()), True))


def roll_back(site, before):
    site.drover(*ROLLBACK)
    check_restored(site, before)


def check_restored(site, before):
    for table, rows in site.content().items():
        same((table, rows), (table, before[table]))
    report = site.report()
    same((report["put_back"], report["conflicts"], report.get("certificate")), (report["erased"], 0, None))
