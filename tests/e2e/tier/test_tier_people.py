#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""A cold tier is one more place of its table: a map applies to it, it follows renames, and it keeps its masks, its
age and its owner. The judge is what the same erasure does to rows that have stayed in the table."""
import json
import os
import pathlib
import shutil
import sys

import paths  # noqa: F401
from harness import KILLED, REFUSED, UNHEALTHY, case, run_cases, run_drover, same
from lake import Lake
from parquet_readers import find_duckdb
from read_archive import read_archive
from sql_site import Site
from subject_maps import review

ANN = "ann@example.org"
SHOP = f"""
    CREATE TABLE users (id INTEGER PRIMARY KEY, email VARCHAR(40) UNIQUE);
    CREATE TABLE invoices (id INTEGER PRIMARY KEY, user_id INTEGER, name VARCHAR(40), phone VARCHAR(40), cents INTEGER,
                           FOREIGN KEY (user_id) REFERENCES users (id));
    CREATE TABLE visits (id INTEGER PRIMARY KEY, page VARCHAR(80), visitor INTEGER,
                         FOREIGN KEY (visitor) REFERENCES users (id));
    CREATE TABLE follows (follower INTEGER NOT NULL, followed INTEGER NOT NULL, PRIMARY KEY (follower, followed),
                          FOREIGN KEY (follower) REFERENCES users (id), FOREIGN KEY (followed) REFERENCES users (id));
    INSERT INTO users VALUES (1, '{ANN}'), (2, 'bob@example.org'), (3, 'cy@example.org');
    INSERT INTO invoices VALUES (1, 1, 'Ann Ash', '5', 10), (2, 2, 'Bob', '6', 20), (3, 1, NULL, '5', 30),
                                (4, 1, 'Ann Ash', '5', 40), (5, 2, 'Bob', '6', 50);
    INSERT INTO visits VALUES (1, 'ash', 1), (2, 'birch', 2), (3, 'ash', 1), (4, 'birch', 2);
    INSERT INTO follows VALUES (1, 2), (2, 1), (2, 3);"""


class Shop(Site):
    def reset(self):
        self.sql(SHOP)
        self.lake = Lake(self)

    def move(self, table, where, *options, **how):
        self.lake.purge(table, where, "--tier-by", "none", *options, **how)

    def rename(self, table, column, name):
        self.sql(f"ALTER TABLE {table} RENAME COLUMN {column} TO {name};")

    def erase(self, *options, bills="invoices", owner="user_id", visitor="visitor", more_masks=None,
              who=(f"email={ANN}",), **how):
        path = pathlib.Path(f"{self.folder}-map.json")
        mask = {owner: None, "name": {"text": "erased"}, "phone": {"hash": ""}} | (more_masks or {})
        owners = [f"{bills}.{owner}", f"visits.{visitor}", "follows.follower", "follows.followed"]
        path.write_text(json.dumps({
            "version": 3, "identities": ["email", "user_id"], "stores": {"shop": self.url},
            "links": {"shop": [{"owner": owners}]},
            "places": {"users": {"store": "shop", "people": True, "find": [{"email": "email"}, {"id": "user_id"}]},
                       bills: {"store": "shop", "mask": mask, "reason": "tax law"}}}))
        review(self.data, path)
        return run_drover(self.data, "subject", "erase", "--map", path, *who, "--yes", *options, **how)

    def finalize(self, **how):
        number = self.lake.ask("subject", "list")["erasures"][0]["operation"]
        self.lake.run("subject", "finalize", number, "--yes", **how)
        return json.loads(pathlib.Path(f"{self.data}/certificates/op-{number}.json").read_text())

    def archived(self, *operations):
        """All bytes of their items."""
        frames = [frame for number in operations
                  for frame in read_archive(pathlib.Path(f"{self.data}/archive/op-{number}"))]
        return b"".join(bytes.fromhex(item["key"] + item["value"]) for frame in frames for item in frame["items"])


def open_shop(kind, folder):
    return Shop(kind, os.path.join(folder, kind))


def check_invoices(site, table="invoices", owner="user_id"):
    """Invoices 1 to 3 are in the tier. The first is what the erasure has made of the fourth."""
    token, = site.rows(table, "id = 4", "phone")
    same(site.lake.query(f"SELECT id, {owner}, name, phone, cents FROM {table} WHERE id <= 3 ORDER BY id"),
         [[1, None, "erased", token, 10], [2, 2, "Bob", "6", 20], [3, None, None, token, 30]])


@case("sqlite", "postgres", long=["mariadb"])
def the_map_decides_in_the_tier_as_in_the_table(site):
    site.move("invoices", "id <= 3")
    site.move("visits", "id <= 2")
    site.move("follows", "follower > 0")
    assert "invoices: 0 to delete, 2 to mask and 0 to keep" in site.erase("--dry-run").stdout
    site.erase()
    same(site.lake.rows("visits", "id"), ["1", "2"], "before the erasure is final")
    certificate = site.finalize()
    assert certificate["verified"]
    same({row["table"]: (row["delete"], row["mask"]) for row in certificate["tier_rows"]},
         {"invoices": (0, 2), "visits": (1, 0), "follows": (2, 0)})
    check_invoices(site)
    same(site.lake.query("SELECT id FROM visits"), [[2]])
    same(site.lake.query("SELECT follower, followed FROM follows"), [[2, 3]])
    assert b"ash" not in site.archived(1, 2).lower() and b"birch" in site.archived(2)
    shutil.rmtree(site.lake.folder / "invoices")
    site.lake.run("tier", "--repair")
    check_invoices(site)
    site.lake.run("rollback", 1, "--yes")
    same(site.rows("invoices", "name = 'erased'", "id"), ["1", "4"])
    same(site.lake.files("invoices"), [])


@case("sqlite", long=["postgres", "mariadb"])
def an_id_finds_the_rows_of_an_account_that_the_application_has_deleted(site):
    """The address leads nowhere, so the request is repeated with the id."""
    site.move("invoices", "id <= 4")
    site.move("visits", "id <= 3")
    site.sql("DELETE FROM follows; DELETE FROM users WHERE id = 1;")
    site.erase()
    site.erase(who=(f"email={ANN}", "user_id=1"))
    certificate = site.finalize()
    same((certificate["verified"], certificate["people_found"]), (True, 1))
    same(site.lake.query("SELECT id FROM visits"), [[2]])
    same(site.lake.query("SELECT id, user_id, name FROM invoices ORDER BY id"),
         [[1, None, "erased"], [2, 2, "Bob"], [3, None, None], [4, None, "erased"]])
    assert b"ash" not in site.archived(1, 2).lower()


@case("sqlite")
def a_kill_while_a_masked_frame_moves_loses_nothing(site):
    site.sql("INSERT INTO invoices SELECT value, 1, 'Ann', value, 0 FROM generate_series(10, 60);")
    site.move("invoices", "id NOT IN (4, 5)")
    site.erase()
    for point in "archive.rewrite.appended", "archive.rewrite.begun", "erasure.scrubbed":
        site.finalize(fault=f"{point}=kill", code=KILLED)
    site.finalize()
    site.lake.run("archive", "verify", 1)
    assert b"Ann" not in site.archived(1)
    check_invoices(site)


@case("sqlite", "postgres", long=["mariadb"])
def renamed_tables_and_columns_are_followed(site):
    site.move("invoices", "id <= 2", "--tier-omit", "cents")
    site.rename("invoices", "user_id", "customer_id")
    site.move("invoices", "id = 3")
    site.sql("ALTER TABLE invoices RENAME TO bills;")
    site.erase(bills="bills", owner="customer_id")
    assert site.finalize()["verified"]
    site.move("bills", "id = 5")
    same(site.lake.query("SELECT id, customer_id, name, left(phone, 6) FROM bills ORDER BY id"),
         [[1, None, "erased", "masked"], [2, 2, "Bob", "6"], [3, None, None, "masked"], [5, 2, "Bob", "6"]])
    assert "cents" not in site.lake.run("tier", "--sql", "duckdb")


@case("sqlite")
def somebody_decides_where_drover_cannot_tell(site):
    site.move("visits", "id <= 2")
    site.rename("visits", "visitor", "guest")  # as the last column, it may as well be a new one
    assert "--rename visitor=guest" in site.erase(visitor="guest", code=REFUSED).stderr
    site.lake.run("tier", "--table", "visits", "--rename", "visitor=guest")
    site.erase(visitor="guest")
    assert site.finalize()["verified"]
    same(site.lake.query("SELECT id, guest FROM visits"), [[2, 2]])


@case("sqlite")
def a_dropped_column_of_a_masked_row_needs_a_decision(site):
    site.sql("ALTER TABLE invoices ADD street TEXT DEFAULT 'Elm Street';")
    site.move("invoices", "id <= 3")
    site.sql("ALTER TABLE invoices DROP street;")
    assert "--personal street" in site.erase(code=REFUSED).stderr
    site.lake.run("tier", "--table", "invoices", "--personal", "street")
    site.erase()
    site.lake.run("tier", "--table", "invoices", "--rename-to", "bills")  # during the undo period
    assert site.finalize()["verified"]
    same(site.lake.query("SELECT id, name FROM invoices WHERE street IS NULL ORDER BY id"), [[1, "erased"], [3, None]])


@case("sqlite")
def a_mask_in_json_leaves_the_other_members_as_they_are(site):
    document = '{"price": 19.99, "buyer": {"phone": %s, "number": 123456789012345678901234567890}}'
    site.sql(f"""ALTER TABLE invoices ADD facts JSON; UPDATE invoices SET facts = '{document % '"555"'}';""")
    site.move("invoices", "id <= 2")
    site.erase(more_masks={"facts.buyer.phone": None})
    site.finalize()
    same(site.lake.rows("invoices", "facts"), [document % "null", document % '"555"'])


@case("postgres")
def the_dropped_table_of_another_tenant_is_not_a_renamed_one(site):
    site.sql("""CREATE SCHEMA other; CREATE TABLE other.visits (LIKE visits INCLUDING ALL);
                INSERT INTO other.visits SELECT * FROM visits;""")
    site.move("visits", "id <= 2", "--database", "other")
    site.sql("DROP SCHEMA other CASCADE;")
    site.erase()
    assert site.finalize()["verified"]
    same(site.lake.rows("visits", "id"), ["1", "2"])


@case("sqlite")
def what_stays_in_the_tier_is_not_verified(site):
    site.sql(f"""UPDATE visits SET page = '/mail?to={ANN}' WHERE id = 2;
        CREATE TABLE likes (id INTEGER PRIMARY KEY, user_id INTEGER); INSERT INTO likes VALUES (1, 1), (2, 2);""")
    site.move("visits", "id <= 2")
    site.move("likes", "id > 0")
    site.sql("DROP TABLE likes;")
    found = json.loads(site.erase("--json", code=UNHEALTHY).stdout)["verdict"]["still_found"]
    same(sorted((row["table"], row["column"], row["items"]) for row in found),
         [("likes in the cold tier", "user_id", 1), ("visits in the cold tier", "page", 1)])


@case("sqlite")
def masks_and_the_age_belong_to_the_table(site):
    site.move("invoices", "id = 1", "--tier-mask", "name=hash", "--tier-omit", "phone", "--tier-keep", "7y")
    site.move("invoices", "id = 2", "--tier-keep", "1y", code=REFUSED)
    site.move("invoices", "id IN (2, 4)")
    names = site.lake.rows("invoices", "name")
    assert all(name.startswith("masked-") for name in names) and len(set(names)) == 2, names
    assert "phone" not in site.lake.run("tier", "--sql", "duckdb")
    site.lake.run("tier", "--table", "invoices", "--keep", "1y", "--yes")
    site.move("invoices", "id = 3", "--tier-keep", "1y")
    same(site.lake.ask("tier")["tiers"][0]["tables"][0]["keep"], "1y")


@case("sqlite")
def a_place_has_one_owner_until_an_import_adopts_it(site):
    site.move("invoices", "id <= 2")
    site.move("invoices", "id = 3")
    site.move("visits", "id <= 2", "--tier-mask", "page=null")
    lost = f"{site.data}-lost"
    run_drover(f"{site.data}-trial", "archive", "import", f"{site.data}/archive")  # which takes nothing away
    site.lake.run("tier", "--repair")
    os.rename(site.data, lost)
    site.move("visits", "id = 4", code=REFUSED)
    same(len(site.rows("visits")), 2)
    assert "has adopted" in site.lake.run("archive", "import", f"{lost}/archive")
    site.move("visits", "id = 4")
    site.erase()
    assert site.finalize()["verified"]
    check_invoices(site)
    same(site.lake.query("SELECT id, page FROM visits ORDER BY id"), [[2, None], [4, None]])
    site.lake.run("rollback", 3, "--yes")
    same(site.lake.rows("visits", "id"), ["4"])
    site.lake.run("tier", "--verify")
    run_drover(lost, *site.lake.job("invoices", "id = 5"), code=REFUSED)


if __name__ == "__main__":
    find_duckdb("the cold tier, read by DuckDB")
    sys.exit(run_cases(open_shop))
