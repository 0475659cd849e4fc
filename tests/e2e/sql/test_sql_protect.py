#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""`protect` knows every name of a table, and a pattern that matches nothing is reported."""
import json
import os
import pathlib
import sys
from unittest import mock

import paths  # noqa: F401
from sql_site import open_site
from harness import ALL, REFUSED, case, run_cases


def protecting(db, *patterns):
    path = pathlib.Path(db.folder + "-config.json")
    path.write_text(json.dumps({"protect": patterns, "stores": {"shop": db.url}}))
    return "--config", path


def create(db):
    db.fill("invoices", "id int PRIMARY KEY", "n", 9)
    db.fill("items", "id int PRIMARY KEY, up int NOT NULL, FOREIGN KEY (up) REFERENCES invoices (id)", "n, 9", 2)


@case("postgres")
def the_name_of_the_database_protects(db):
    create(db)
    for pattern in "drover", "drover.*", "drover.invoices", "drover.public.invoices", "a, invoices", "invoices\u00a0":
        assert "protect" in db.purge("invoices", "id = 1", *protecting(db, pattern), code=REFUSED)
    for pattern in "drover.items", "drover.public.items":
        assert pattern in db.purge("invoices", "id = 9", "--with-children", *protecting(db, pattern), code=REFUSED)
    with mock.patch.dict(os.environ, PGDATABASE="drover"):
        url = db.url.replace(f"{db.port}/drover", f"{db.port}/")
        assert "protect" in db.purge("invoices", "id = 1", *protecting(db, "drover"), url=url, code=REFUSED)
    db.purge("invoices", "id = 1", *protecting(db, "other.invoices", "drover.items"))
    assert len(db.rows("invoices")) == 8
    db.drover("restore", "1", "--filter", '{"id": 1}', "--yes", *protecting(db, "drover"))
    assert len(db.rows("invoices")) == 9


@case("sqlite", "postgres", long=ALL)
def a_pattern_that_matches_nothing_is_reported(db):
    create(db)
    config = protecting(db, "item?", "invoces", "elsewhere")
    said = db.purge("invoices", "id = 1", *config, code=REFUSED)
    assert "invoces" in said and "elsewhere" not in said, said
    db.purge("invoices", "id = 1", "--accept", "unmatched-protect:invoces", *config)
    for said in (db.drover("health", *config), db.drover("stores", "--connect", *config),
                 db.purge("invoices", "id = 2", "--dry-run", "--verbose", "--accept", "unmatched-protect:invoces",
                          *config)):
        assert "invoces" in said and "elsewhere" in said and "item?" not in said, said


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
