# SPDX-License-Identifier: Apache-2.0
"""Cases of `tenant drop` on whole tables that foreign keys tie together, and of tables that hide children."""
import json
import os

from checks import GO_ON, LEFT, ROLLBACK, roll_back
from harness import ALL, INNODB, KILLED, REFUSED, case, same


def drop(site, *options, **more):
    return site.drover("tenant", "drop", "--url", site.url, "--database", site.database, "--yes", *options, **more)


def create_tangle(site):
    """Each rule, four levels, a cycle of two tables, a ring, a chain, a list, a table without a key, and a loner."""
    cycle = "FOREIGN KEY (owner) REFERENCES users (id)"
    site.sql(f"CREATE TABLE teams (id int PRIMARY KEY, owner int{f', {cycle}' * (site.kind == 'sqlite')});"
             "CREATE TABLE users (id int PRIMARY KEY, team int REFERENCES teams (id) ON DELETE CASCADE, "
             "friend int REFERENCES users (id));"
             "CREATE TABLE posts (id int PRIMARY KEY, u int REFERENCES users (id) ON DELETE SET NULL, "
             "previous int REFERENCES posts (id), next int REFERENCES posts (id) ON DELETE SET NULL);"
             "CREATE TABLE views (p int REFERENCES posts (id) ON DELETE RESTRICT);"
             "CREATE TABLE unused (id int PRIMARY KEY, p int REFERENCES posts (id));"
             "CREATE TABLE alone (id int PRIMARY KEY); INSERT INTO alone VALUES (1), (2);"
             "INSERT INTO teams VALUES (1, NULL), (2, NULL)")
    site.insert("users", [(n, n % 2 + 1, None) for n in range(1, 7)])
    site.insert("posts", [(n, n % 6 + 1, n - 1 or None, None) for n in range(1, 31)])
    site.insert("views", [[1]] * 12 + [[30], [None]])
    site.sql("UPDATE teams SET owner = id; UPDATE users SET friend = 7 - id; UPDATE posts SET next = id % 30 + 1")
    if site.server:
        site.sql(f"ALTER TABLE teams ADD {cycle}")
    return site.content()


def definitions(site):
    if site.kind == "sqlite":
        return sorted(site.sql("SELECT name, sql FROM sqlite_schema"), key=repr)
    if site.dialect == "mariadb":
        return [site.db.query(f"SHOW CREATE TABLE `{table}`") for table, in site.sql("SHOW TABLES")]
    return site.sql("SELECT conname, pg_get_constraintdef(oid) FROM pg_constraint "
                    "WHERE connamespace = 'public'::regnamespace ORDER BY 1")


@case(*ALL)
def test_tangled_tables_are_emptied_and_come_back(site):
    before = create_tangle(site)
    sample = json.loads(drop(site, "--dry-run", "--sample", "10", "--json"))["sample"]
    assert len(sample["tables"]) >= 4
    drop(site, "--batch-max", "8", code=KILLED, DROVER_FAULT="family.committed@3=kill")
    site.drover(*GO_ON)
    same((site.content(), site.report()["erased"]), (dict.fromkeys(before, []), 54))
    site.drover(*ROLLBACK, code=KILLED, DROVER_FAULT="family.committed@2=kill")
    roll_back(site, before)


@case(*ALL)
def test_tangled_tables_are_dropped_and_created_again(site):
    before, defined = create_tangle(site), definitions(site)
    drop(site, "--drop-when-empty")
    same(definitions(site), [])
    roll_back(site, before)
    same(definitions(site), defined)


@case("sqlite", long=ALL)
def test_tangled_tables_go_without_an_archive(site):
    before = create_tangle(site)
    drop(site, "--irreversible", code=KILLED, DROVER_FAULT="family.certified=kill")
    site.drover(*GO_ON)
    same((site.content(), os.listdir(f"{site.data}/archive")), (dict.fromkeys(before, []), []))


@case("sqlite", "postgres", long=ALL)
def test_a_table_outside_the_job_is_never_changed(site):
    site.sql("CREATE TABLE users (id int PRIMARY KEY); INSERT INTO users VALUES (1), (2);"
             "CREATE TABLE bills (u int REFERENCES users (id) ON DELETE CASCADE); INSERT INTO bills VALUES (1), (NULL)")
    assert "bills" in drop(site, "--table", "users", code=REFUSED)
    site.sql("DELETE FROM bills WHERE u = 1")
    before = site.content()
    assert "bills" in drop(site, "--table", "users", "--drop-when-empty", code=REFUSED)
    drop(site, "--table", "users")
    same(site.content(), {**before, "users": []})
    roll_back(site, before)


@case("postgres")
def test_what_depends_on_a_table_refuses_its_drop(site):
    site.sql("CREATE TABLE log (id serial PRIMARY KEY); INSERT INTO log VALUES (1)")
    for kind, name, definition in [("VIEW", "recent", "AS TABLE log"),
                                   ("MATERIALIZED VIEW", "totals", "AS SELECT count(*) FROM log"),
                                   ("TYPE", "wrapped", "AS (entries log[])"),
                                   ("FUNCTION", "latest", "() RETURNS log LANGUAGE sql AS 'TABLE log'")]:
        site.sql(f"CREATE {kind} {name} {definition}")
        assert name in drop(site, "--drop-when-empty", code=REFUSED)
        assert name in site.purge("--table", "log", "--mode", "drop", "--irreversible", code=REFUSED)
        site.sql(f"DROP {kind} {name}")
    same(site.numbers("SELECT id FROM log"), [1])
    site.purge("--table", "log", "--mode", "drop", "--irreversible")


@case(*INNODB)
def test_a_drop_that_could_not_be_done_or_undone_is_refused(site):
    site.sql("CREATE TABLE log (id int PRIMARY KEY); INSERT INTO log VALUES (1);"
             "CREATE TRIGGER touch BEFORE UPDATE ON log FOR EACH ROW SET NEW.id = NEW.id")
    drop(site, "--drop-when-empty", "--allow-triggers", code=REFUSED)
    site.as_root("DROP TRIGGER drover.touch; REVOKE DROP ON drover.* FROM drover")
    try:
        assert "DROP" in drop(site, "--drop-when-empty", code=REFUSED)
    finally:
        site.as_root("GRANT DROP ON drover.* TO drover")
    same(site.numbers("SELECT id FROM log"), [1])


@case("postgres")
def test_a_partition_without_its_siblings_key_is_not_overlooked(site):
    site.sql("CREATE TABLE users (id int PRIMARY KEY, has_left int); INSERT INTO users VALUES (1, 1), (2, 0);"
             "CREATE TABLE log (u int, year int) PARTITION BY LIST (year);"
             "CREATE TABLE old PARTITION OF log (u REFERENCES users ON DELETE CASCADE) FOR VALUES IN (1);"
             "CREATE TABLE new PARTITION OF log DEFAULT; INSERT INTO log VALUES (1, 1), (1, 2), (2, 2)")
    before = site.content()
    assert "new" in site.purge(*LEFT, code=REFUSED)
    for options, left in (["--relation", "new.u=users"], [2]), (["--relation", "log.u=users"], [2]), \
            (["--keep", "new"], [1, 2]):
        site.forget()
        site.purge(*LEFT, *options)
        same(site.numbers("SELECT u FROM log"), left)
        roll_back(site, before)
    site.forget()
    drop(site)
    same(site.content(), dict.fromkeys(before, []))
    roll_back(site, before)


@case("postgres")
def test_children_that_inherit_or_hide_are_not_overlooked(site):
    site.sql("CREATE TABLE users (id int PRIMARY KEY, has_left int); INSERT INTO users VALUES (1, 1), (2, 0);"
             "CREATE TABLE log (u int REFERENCES users ON DELETE CASCADE); INSERT INTO log VALUES (1);"
             "CREATE TABLE heir () INHERITS (log); INSERT INTO heir VALUES (1)")
    before = site.content()
    site.purge(*LEFT)
    same(site.content()["heir"], [])
    roll_back(site, before)
    site.forget()
    site.sql("DROP TABLE heir; ALTER TABLE log ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY")
    for options in [], ["--keep", "log"], ["--skip-referenced"]:
        assert "log" in site.purge(*LEFT, *options, code=REFUSED)
    site.sql("ALTER TABLE log DROP CONSTRAINT log_u_fkey")
    for options in [], ["--keep", "log"]:
        assert "log" in site.purge(*LEFT, "--relation", "log.u=users", *options, code=REFUSED)
    site.sql("ALTER TABLE users ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY")
    site.purge(*LEFT, code=REFUSED)
