# SPDX-License-Identifier: Apache-2.0
"""Cases of test_rollback_twin.py: what triggers do during a purge or a mask is taken back, or listed."""
import paths  # noqa: F401
from harness import ALL, BLOCKED, INNODB, SERVERS, case

OLD = "'2006-02-15 04:57:20'"


def purge(site, table, where, *more):
    site.purge("--table", table, "--where", where, "--allow-triggers", "--allow-scan", *more)


def roll_back(site, is_privileged=True, firing=(), code=0):
    with site.privileged(is_privileged):
        site.drover("rollback", "1", "--yes", *site.firing(*firing), code=code)
    return [line["cause"] for line in site.listed()]


def make_threads(site, lowers):
    """Comments c name their parent without a foreign key. A trigger makes their totals s, and counts the replies."""
    site.sql("CREATE TABLE c (id int PRIMARY KEY, up int);"
             "CREATE TABLE s (id int PRIMARY KEY, a int, n int, FOREIGN KEY (id) REFERENCES c (id))")
    site.each([*site.trigger("born", "AFTER INSERT", "c", "INSERT INTO s VALUES (NEW.id, 0, 0); "
                             "UPDATE s SET n = n + 2 WHERE id = NEW.up"),
               *site.trigger("gone", "AFTER DELETE", "c", "UPDATE s SET n = n - 2 WHERE id = OLD.up") * lowers])
    site.sql("INSERT INTO c VALUES (9, NULL); INSERT INTO c VALUES (2, 9); INSERT INTO c VALUES (1, 2);"
             "UPDATE s SET n = n + 10")


@case("postgres", "mariadb", long=SERVERS)
def test_a_row_that_a_trigger_makes_gets_its_archived_counters(site):
    make_threads(site, False)
    site.sql("INSERT INTO c VALUES (0, NULL)")
    before = site.content()
    purge(site, "c", "id > 0", "--with-children")
    assert not roll_back(site, False, ["c"]) and site.content() == before, site.content()


@case("sqlite", "postgres", long=ALL)
def test_a_row_that_a_trigger_makes_gives_way_beside_totals(site):
    make_threads(site, True)
    site.sql("UPDATE s SET a = id")
    before = site.content()
    purge(site, "c", "id < 9", "--with-children")
    assert not roll_back(site) and site.content() == before, site.content()


@case("postgres")
def test_a_row_that_a_trigger_made_in_an_earlier_batch_is_listed(site):
    make_threads(site, False)
    site.sql("UPDATE c SET up = 2 WHERE id = 2")
    purge(site, "c", "id = 2", "--with-children", "--batch-min", "1", "--batch-max", "1")
    assert roll_back(site, False, ["c"], BLOCKED) == ["trigger_changed"]


@case("sqlite", "postgres", "mariadb", long=ALL)
def test_children_that_count_each_other_keep_their_values(site):
    site.sql("CREATE TABLE p (id int PRIMARY KEY); INSERT INTO p VALUES (1), (2)")
    for table in "az":
        site.sql(f"CREATE TABLE {table} (id int PRIMARY KEY, p int NOT NULL, n int, FOREIGN KEY (p) REFERENCES p (id));"
                 f"CREATE INDEX by_{table} ON {table} (p); INSERT INTO {table} VALUES (1, 1, 5), (2, 1, 5), (3, 2, 5)")
    before = site.content()
    for event, row in ("INSERT", "NEW"), ("DELETE", "OLD"):
        for table, other in "az", "za":
            site.each(site.trigger(f"{table}_{row}", f"AFTER {event}", table,
                                   f"UPDATE {other} SET n = n + 3 WHERE p = {row}.p"))
        site.forget()
        purge(site, "p", "id = 1", "--with-children")
        assert not roll_back(site, False, ["a", "z"]) and site.content() == before, (event, site.content())


@case("sqlite", "postgres")
def test_a_copy_is_filled_again_but_nobody_is_greeted(site):
    site.sql("CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE copy (id int PRIMARY KEY); CREATE TABLE log (id int);"
             "INSERT INTO t VALUES (1), (2), (3), (4); INSERT INTO copy SELECT * FROM t")
    site.each([*site.trigger("hello", "AFTER INSERT", "t", "INSERT INTO log VALUES (NEW.id)"),
               *site.trigger("bye", "AFTER DELETE", "t", "INSERT INTO log VALUES (-OLD.id)")])
    purge(site, "t", "id = 1")
    assert not roll_back(site) and site.numbers("SELECT id FROM log") == [-1]
    site.each([*site.trigger("fill", "AFTER INSERT", "t", "INSERT INTO copy VALUES (NEW.id)"),
               *site.trigger("drain", "AFTER DELETE", "t", "DELETE FROM copy WHERE id = OLD.id"),
               *site.trigger("veto", "BEFORE INSERT", "t", "SELECT RAISE(ABORT, 'no') WHERE NEW.id = 3"
                             if site.kind == "sqlite" else "IF NEW.id = 3 THEN RAISE 'no'; END IF")])
    site.forget()
    purge(site, "t", "id < 4", "--allow-rejected")  # only the rollback's login can get past the veto
    with site.privileged():
        assert "fill" in site.drover("rollback", "1", "--dry-run", "--json", *site.firing("t"))
    assert not roll_back(site, firing=["t"]) and site.numbers("SELECT id FROM t") == [1, 2, 3, 4]
    assert site.numbers("SELECT id FROM copy") == [1, 2, 4]


@case("postgres")
def test_a_dropped_partition_is_not_counted_twice(site):
    site.sql("CREATE TABLE t (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE total (n int PRIMARY KEY);"
             "CREATE UNLOGGED TABLE t1 PARTITION OF t FOR VALUES FROM (0) TO (5);"  # a published one is not dropped
             "CREATE TABLE t2 PARTITION OF t FOR VALUES FROM (5) TO (99);"
             "INSERT INTO t VALUES (1), (2), (7); INSERT INTO total VALUES (3)")
    site.purge("--table", "t", "--where", "id < 5", "--drop-partitions")
    assert site.numbers("SELECT count(*) FROM pg_tables WHERE tablename = 't1'") == [0]
    site.each([*site.trigger("up", "AFTER INSERT", "t", "UPDATE total SET n = n + 1"),
               *site.trigger("down", "AFTER DELETE", "t", "UPDATE total SET n = n - 1")])
    assert not roll_back(site) and site.numbers("SELECT n FROM total UNION SELECT count(*) FROM t") == [3]


def make_stamped(site):
    """Rows t with a time that a trigger keeps."""
    site.sql("CREATE TABLE p (id int PRIMARY KEY); INSERT INTO p VALUES (1), (2), (3);"
             "CREATE TABLE t (id int PRIMARY KEY, p int, mail varchar(9), a int, at timestamp(6) NULL,"
             "FOREIGN KEY (p) REFERENCES p (id) ON DELETE SET NULL); CREATE INDEX by_p ON t (p);"
             f"INSERT INTO t SELECT id, id, 'x', 0, {OLD} FROM p")
    site.each(site.trigger("stamp", "AFTER UPDATE", "t",
                           "UPDATE t SET at = strftime('%Y-%m-%d %H:%M:%f', 'now') WHERE id = NEW.id")
              if site.kind == "sqlite" else
              site.trigger("stamp", "BEFORE UPDATE", "t",
                           "SET NEW.at = now(6)" if site.kind in INNODB else "NEW.at = now()"))


def check_stamps(site, change):
    """Row 1 is left alone after the change, and the application edits row 2."""
    make_stamped(site)
    change()
    site.sql("UPDATE t SET a = 1 WHERE id = 2")
    edited = site.sql("SELECT a, at FROM t WHERE id = 2")
    causes = roll_back(site, code=BLOCKED if site.kind in INNODB else 0)
    assert site.numbers("SELECT id FROM t WHERE p = id AND mail = 'x'") == [1, 2, 3]
    if site.kind in INNODB:
        assert set(causes) == {"trigger_changed"}, causes
    else:
        assert not causes and site.numbers(f"SELECT id FROM t WHERE at = {OLD}") == [1, 3], site.content()
        assert site.sql("SELECT a, at FROM t WHERE id = 2") == edited


@case("sqlite", "postgres", "mariadb", long=ALL)
def test_a_time_that_a_trigger_keeps_survives_a_mask(site):
    check_stamps(site, lambda: site.drover("sql", "mask", "--url", site.url, "--table", "t", "--where", "id < 3",
                                           "--mask", "mail=null", "--allow-triggers", "--yes"))


@case("sqlite", "postgres")
def test_the_time_of_an_edit_in_a_new_column_is_kept(site):
    make_stamped(site)
    site.drover("sql", "mask", "--url", site.url, "--table", "t", "--where", "id < 3", "--mask", "mail=null",
                "--allow-triggers", "--yes")
    site.sql("ALTER TABLE t ADD note int; UPDATE t SET note = 1 WHERE id = 2")
    edited = site.sql("SELECT at FROM t WHERE id = 2")
    roll_back(site)
    assert site.sql("SELECT at FROM t WHERE id = 2 AND mail = 'x'") == edited


@case("sqlite", "postgres", "mariadb", long=ALL)
def test_a_time_that_a_trigger_keeps_survives_a_reset(site):
    check_stamps(site, lambda: purge(site, "p", "id < 3", "--with-children"))
