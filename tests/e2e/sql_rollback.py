# SPDX-License-Identifier: Apache-2.0
"""What `sql purge` promises about its undo, and rollbacks after the database has changed.
sql_rollback.py BUILD [--long] [NAME...]; see support/sql_cases.py."""
import json
import os
import shutil
import sys

from sql_site import BLOCKED, REFUSED, open_site
from sql_cases import INNODB, SERVERS, case, run_cases


def password_words(db):
    return "PASSWORD" if db.dialect == "postgres" else "IDENTIFIED BY"


def login(db, user, *grants):
    """Creates a user with these privileges, and returns its URL."""
    db.admin(f"CREATE USER {user} {password_words(db)} 'first';" + "".join(f"GRANT {x} TO {user};" for x in grants))
    return db.url.replace(f"drover:{db.password_url}", f"{user}:first")


def whole_plan(db, table, where, *options, **more):
    return json.JSONDecoder().raw_decode(db.purge(table, where, *options, "--dry-run", "--json", **more))[0]


@case(*SERVERS)
def a_login_that_could_not_undo_is_refused(db):
    db.fill("guarded", "id int PRIMARY KEY, v int", "n, n", 20)
    reader = login(db, "reader", "SELECT ON guarded")
    assert not whole_plan(db, "guarded", "id < 5", url=reader)["rehearsed"]
    url = login(db, "deleter", "SELECT, DELETE, UPDATE, INSERT (id) ON guarded")
    said = db.purge("guarded", "id < 5", url=url, code=REFUSED)
    assert "INSERT" in said and "--irreversible" in said
    assert len(db.rows("guarded")) == 20
    db.purge("guarded", "id < 3", "--irreversible", url=url)
    db.admin("GRANT INSERT ON guarded TO deleter")
    whole = db.rows("guarded")
    db.purge("guarded", "id < 9", url=url)
    db.drover("rollback", "1", "--yes")
    assert db.rows("guarded") == whole


@case(*SERVERS)
def dropping_a_tenant_needs_the_right_to_create_its_tables(db):
    if db.kind == "postgres":
        url = login(db, "keeper")
        db.admin("CREATE SCHEMA tenant; GRANT USAGE ON SCHEMA tenant TO keeper;"
                 "CREATE TABLE tenant.t (id int PRIMARY KEY); INSERT INTO tenant.t VALUES (1);"
                 "ALTER TABLE tenant.t OWNER TO keeper;")
    else:
        db.admin("CREATE DATABASE tenant; CREATE TABLE tenant.t (id int PRIMARY KEY); INSERT INTO tenant.t VALUES (1);")
        url = login(db, "keeper", "SELECT ON drover.*", "SELECT, INSERT, UPDATE, DELETE, DROP ON tenant.*")
    shutil.rmtree(db.data, ignore_errors=True)
    job = "tenant", "drop", "--store", url, "--database", "tenant", "--drop-when-empty", "--yes"
    assert "CREATE" in db.drover(*job, code=REFUSED)
    db.admin(f"GRANT CREATE ON {'SCHEMA tenant' if db.kind == 'postgres' else 'tenant.*'} TO keeper")
    db.drover(*job)
    db.drover("rollback", "1", "--yes")
    assert db.admin("SELECT id FROM tenant.t") == "1\n"


@case("postgres")
def rows_that_a_constraint_would_refuse_stay(db):
    db.fill("owners", "id int PRIMARY KEY", "n", 599)
    db.sql("CREATE DOMAIN level AS int;")
    db.fill("lax", "id int PRIMARY KEY, v int, doc jsonb, owner int, level level",
            "n, n - 7, jsonb_build_object(CASE n WHEN 250 THEN 'b' ELSE 'a' END, 1), NULLIF(n + 200, 300), n")
    db.sql("ALTER TABLE lax ADD CONSTRAINT nonzero CHECK (v <> 0) NOT VALID, ADD CHECK (doc ? 'a') NOT VALID,"
           " ADD FOREIGN KEY (owner) REFERENCES owners NOT VALID;"
           "ALTER DOMAIN level ADD CHECK (VALUE <> 333) NOT VALID;")
    whole, kept = db.rows("lax"), db.rows("lax", "id IN (7, 250, 333) OR id >= 400")
    assert "nonzero" in db.plan("lax", "id <= 400")["warning"]
    assert "nonzero" in db.purge("lax", "id <= 400", code=BLOCKED)
    assert db.rows("lax") == kept
    db.drover("rollback", "1", "--yes")
    assert db.rows("lax") == whole
    db.there_and_back("lax", "id BETWEEN 8 AND 249")
    db.purge("lax", "id <= 400", "--irreversible")
    assert len(db.rows("lax")) == 200


@case(*INNODB)
def a_row_above_the_packet_limit_stays(db):
    db.fill("bulky", "id int PRIMARY KEY, a longblob, b longtext",
            "n, REPEAT(x'27', CASE n WHEN 3 THEN 1200000 WHEN 4 THEN 400000 ELSE 1 END), NULL", 9)
    columns = "id, MD5(a), b"
    whole, kept = db.rows("bulky", columns=columns), db.rows("bulky", "id IN (3, 9)", columns)
    db.admin("SET GLOBAL max_allowed_packet = 1048576")
    try:
        assert "max_allowed_packet" in db.plan("bulky", "id < 9")["warning"]
        assert "max_allowed_packet" in db.purge("bulky", "id < 9", code=BLOCKED)
        assert db.rows("bulky", columns=columns) == kept
        db.drover("rollback", "1", "--yes")
        assert db.rows("bulky", columns=columns) == whole
        db.purge("bulky", "id < 9", code=BLOCKED)
    finally:
        db.admin("SET GLOBAL max_allowed_packet = 67108864")
    db.drover("quarantine", "retry", "1")
    db.drover("run", "1", "--yes")
    assert db.rows("bulky", columns="id") == ["9"]
    db.drover("rollback", "1", "--yes")
    assert db.rows("bulky", columns=columns) == whole


@case("postgres")
def large_objects_are_named_in_the_plan(db):
    db.fill("files", "id int PRIMARY KEY, content oid", "n, CASE WHEN n < 3 THEN lo_from_bytea(0, 'x') ELSE 1 END", 5)
    assert "vacuumlo" in db.plan("files", "id < 3")["warning"]
    assert db.plan("files", "id > 3")["warning"] is None


if __name__ == "__main__":
    os.environ["TZ"] = "JST-9"
    sys.exit(run_cases(open_site))
