#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan=^sqlite plain='^(?!sqlite)' newer long
"""A purge with children at the first try: test_sql_children.py BUILD [--long] [NAME...]

Its options say all that a job file can, it names what it leaves, and it copes with limited logins and servers."""
import json
import pathlib
import re
import shutil
import sys

import paths  # noqa: F401
from harness import (ALL, BLOCKED, INNODB, INPUT, KILLED, NOT_FOUND, REFUSED, SERVERS, STORE, USAGE, case,
                     run_cases, run_drover, same)
from sql_site import open_site

CHILDREN = "--with-children"


def content(site, *tables):
    return [site.rows(table) for table in tables]


def counts(site, *tables):
    return [len(rows) for rows in content(site, *tables)]


def roll_back(site, before, *tables):
    site.drover("rollback", "1", "--yes")
    assert content(site, *tables) == before


def advice(said):
    return re.findall(r"--(?:relation|set-null|tenant-row) \w+(?:[.=]\w+)+", said)


def options_in(said):
    return " ".join(dict.fromkeys(advice(said))).split()


def layout(site, *job, url=None):
    found = json.JSONDecoder().raw_decode(site.purge(*job, "--dry-run", "--json", url=url))[0]["layout"]
    return found["chosen"], found["kept"], found["tree"]


@case("sqlite", long=ALL)
def the_advised_option_unlinks_children(site):
    site.fill("refresh", "id int PRIMARY KEY", "n", 4)
    site.fill("tokens", "id int PRIMARY KEY, source int, FOREIGN KEY (source) REFERENCES refresh (id)", "n, n", 4)
    before = content(site, "refresh", "tokens")
    options = options_in(site.purge("refresh", "id < 3", CHILDREN, code=REFUSED))
    same(options, ["--set-null", "tokens.source"])
    for name, code in ("tokens.sauce", NOT_FOUND), ("source", INPUT), ("tokens.id", INPUT):
        site.purge("refresh", "id < 3", CHILDREN, "--set-null", name, code=code)
    for more in [CHILDREN], []:
        site.purge("refresh", "id < 3", *more, *options)
        same(site.rows("tokens", "source IS NULL", "id"), ["1", "2"])
        roll_back(site, before, "refresh", "tokens")


@case("sqlite", "postgres")
def a_conditional_trigger_decides_nothing(site):
    site.fill("jobs", "id int PRIMARY KEY", "n", 4)
    site.fill("schedules", "id int PRIMARY KEY, job int REFERENCES jobs", "n, n", 4)
    body = "BEGIN UPDATE schedules SET job = NULL WHERE job = OLD.id; END"
    if site.dialect == "postgres":
        site.sql(f"CREATE FUNCTION unlink() RETURNS trigger LANGUAGE plpgsql AS '{body[:-3]} RETURN OLD; END'")
        body = "EXECUTE FUNCTION unlink()"
    site.sql(f"CREATE TRIGGER unlink BEFORE DELETE ON jobs FOR EACH ROW WHEN (OLD.id > 3) {body};")
    job = "jobs", "id < 3", CHILDREN, "--allow-triggers"
    same(options_in(site.purge(*job, code=REFUSED)), ["--set-null", "schedules.job"])
    site.purge(*job, "--accept=deleted-children:schedules.job")
    same(counts(site, "jobs", "schedules"), [2, 2])


@case("sqlite")
def a_drafted_policy_keeps_children_that_cascade(site):
    site.fill("runs", "id int PRIMARY KEY, created_at date", "n, '2001-01-01'", 4)
    site.fill("steps", "run int PRIMARY KEY REFERENCES runs ON DELETE CASCADE", "n", 2)
    path = pathlib.Path(f"{site.folder}-policies.yaml")
    draft = run_drover(site.data, "policy", "suggest", "--url", site.url).stdout
    path.write_text(re.sub(".*with_children.*", "", draft))
    assert "cascading-children:runs" in site.drover("--policies", path, "policy", "plan", "--json", code=REFUSED)
    path.write_text(draft.replace("enabled: false", "enabled: true"))
    site.drover("--policies", path, "policy", "run", "old-runs", "--yes")
    same(counts(site, "runs", "steps"), [2, 2])


@case("sqlite")
def a_policy_that_only_unlinks_deletes_no_child(site):
    site.fill("users", "id int PRIMARY KEY", "n", 4)
    site.fill("notes", "id int PRIMARY KEY, author int REFERENCES users", "n, n", 2)
    site.fill("orders", "id int PRIMARY KEY, buyer int REFERENCES users", "n, n", 1)
    path = pathlib.Path(f"{site.folder}-policies.json")
    policy = {"store": site.url, "table": "users", "where": "id < 3", "set_null": ["notes.author"],
              "approve_above": 1000, "schedule": "@daily"}
    path.write_text(json.dumps({"policies": {"p": policy}}))
    site.drover("--policies", path, "policy", "run", "p", "--yes")
    same(content(site, "users", "notes", "orders"), [["1", "3", "4"], ["1|1", "2|"], ["1|1"]])


@case("sqlite", "postgres", long=ALL)
def a_child_that_a_trigger_unlinks_stays(site):
    def create_trigger(name, value):
        body = f"UPDATE schedules SET job = {value} WHERE job = OLD.id;"
        if site.dialect == "postgres":
            site.sql(f"CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN {body} RETURN OLD; END'")
        run = site.admin if site.kind in INNODB else site.sql
        run(f"CREATE TRIGGER {name} BEFORE DELETE ON jobs FOR EACH ROW " + {
            "postgres": f"EXECUTE FUNCTION {name}()", "sqlite": f"BEGIN {body} END;"}.get(site.dialect, body))

    site.fill("jobs", "id int PRIMARY KEY", "n", 4)
    site.fill("schedules", "id int PRIMARY KEY, job int, FOREIGN KEY (job) REFERENCES jobs (id)", "n, n + 1", 3)
    create_trigger("unlink", "NULL")
    before = content(site, "jobs", "schedules")
    plain = site.sql("BEGIN; DELETE FROM jobs WHERE id < 3; SELECT * FROM schedules ORDER BY id; ROLLBACK;")
    site.purge("jobs", "id < 3", CHILDREN, "--allow-triggers")
    same(site.rows("schedules"), plain.splitlines())
    roll_back(site, before, "jobs", "schedules")
    create_trigger("relink", "4")
    same(options_in(site.purge("jobs", "id < 3", CHILDREN, "--allow-triggers", code=REFUSED)),
         ["--set-null", "schedules.job"])


@case("sqlite", "postgres")
def a_parent_that_its_childs_trigger_deletes_is_not_lost(site):
    site.fill("things", "id int PRIMARY KEY, copy_of int REFERENCES things", "n, CAST(NULL AS int)", 40)
    site.fill("books", "id int PRIMARY KEY REFERENCES things", "n", 40)
    body = "BEGIN DELETE FROM things WHERE id = OLD.id; END"
    if site.dialect == "postgres":
        site.sql(f"CREATE FUNCTION take() RETURNS trigger LANGUAGE plpgsql AS '{body[:-3]} RETURN OLD; END'")
        body = "EXECUTE FUNCTION take()"
    # The rehearsal does not get as far as this row.
    site.sql(f"CREATE TRIGGER take AFTER DELETE ON books FOR EACH ROW WHEN (OLD.id = 15) {body};")
    before = content(site, "things", "books")
    site.purge("things", "id < 20", CHILDREN, "--allow-triggers", code=BLOCKED)
    roll_back(site, before, "things", "books")


@case("sqlite", "postgres", long=ALL)
def a_relation_has_columns_conditions_and_a_rule(site):
    site.fill("orders", "id int PRIMARY KEY, shop int, num int", "n, 7, n + 10", 3)
    site.fill("notes", "id int PRIMARY KEY, s int, o varchar(9), kind varchar(9)",
              "n, 7, 11, CASE n WHEN 1 THEN 'A::B' WHEN 2 THEN 'c,d' ELSE 'e' END", 3)
    before = content(site, "orders", "notes")
    relation = "--relation=notes.s+o=orders,references=shop+num,"
    site.purge("orders", "id = 1", CHILDREN, relation + "wen.kind=e", code=USAGE)
    site.purge("orders", "id = 1", CHILDREN, relation + "on_delete=keep")
    same(content(site, "orders", "notes"), before)
    site.purge("orders", "id = 1", CHILDREN, relation + "when.kind=A::B", relation + "when.kind=c,d,on_delete=set-null")
    same((site.rows("notes", columns="id"), site.rows("notes", "o IS NULL", "id")), (["2", "3"], ["2"]))
    roll_back(site, before, "orders", "notes")


@case("postgres", long=SERVERS)
def a_relation_joins_text_with_numbers_and_uuids(site):
    types = [("bigint", "n")] + [("uuid", "md5(n::text)::uuid")] * (site.dialect == "postgres")
    for kind, value in types:
        for table, own in ("typed", kind), ("texts", "varchar(40)"):
            site.fill(table, f"id {own} PRIMARY KEY, n int", f"{value}, n", 4)
        site.sql("INSERT INTO texts VALUES ('a-slug', 0), ('03', 0), ('1x', 0), ('99999999999999999999', 0)")
        before = content(site, "typed", "texts")
        for parent, child, left, kept in ("typed", "texts", 6, 2), ("texts", "typed", 2, 2):
            job = parent, "n < 3", CHILDREN, f"--relation={child}.id={parent}"
            same(layout(site, *job, "--keep", child)[1], kept)
            site.purge(*job)
            same(counts(site, parent, child), [2, left])
            site.drover("restore", "1", "--table", parent, "n=1", "--yes")
            same(counts(site, parent, child), [3, left + 1])
            roll_back(site, before, "typed", "texts")
        site.sql("DROP TABLE typed, texts")


def create_companies(site):
    site.fill("companies", "id int PRIMARY KEY, owner int, FOREIGN KEY (owner) REFERENCES companies (id)",
              "n, CASE n WHEN 4 THEN 3 END", 4)
    site.fill("orders", "id int PRIMARY KEY, company_id int NOT NULL, "
              "FOREIGN KEY (company_id) REFERENCES companies (id)", "n + 10, n", 4)
    site.fill("events", "id int PRIMARY KEY, company_id varchar(9)", "n, n", 4)
    site.fill("parcels", "id int PRIMARY KEY, order_id int", "n, n + 10", 4)
    site.fill("others", "id int PRIMARY KEY, company_id int", "n, 99", 4)
    return "companies", "orders", "events", "parcels", "others"


@case("sqlite", "mariadb", long=(*ALL, "pgbouncer-transaction"))
def a_purge_of_one_customer_names_what_it_leaves(site):
    tables = create_companies(site)
    same(advice(site.purge("companies", "owner IS NOT NULL", CHILDREN)), [])
    options = options_in(site.purge("companies", "id = 1", CHILDREN))
    same(options[1::2], ["events.company_id=companies", "parcels.order_id=orders"])
    same(counts(site, *tables), [2, 2, 4, 4, 4])
    same(advice(site.purge("companies", "id = 2", CHILDREN, *options)), [])
    same(counts(site, *tables), [1, 1, 3, 3, 4])


@case("sqlite", long=ALL)
def a_tenant_drop_names_what_it_leaves(site):
    def drop(*options, **expected):
        shutil.rmtree(site.data, ignore_errors=True)
        return site.drover("tenant", "drop", "--url", site.url, "--yes", "--tenant", *options, **expected)

    tables = create_companies(site)
    before = content(site, *tables)
    drop("id=2", code=REFUSED)
    options = options_in(drop("company_id=2", "--dry-run"))
    same(options[1::2], ["companies.id", "parcels.order_id=orders"])
    same(advice(drop("company_id=2", *options)), [])
    same(counts(site, *tables), [3, 3, 3, 3, 4])
    roll_back(site, before, *tables)
    drop("company_id=3", *options)  # another tenant refers to its row
    same(counts(site, *tables), [4, 3, 3, 3, 4])


@case("postgres")
def keyless_heirs_go_in_the_time_zone_of_the_job(site):
    site.sql("""CREATE TABLE readings (at timestamptz, value int);
        CREATE TABLE a () INHERITS (readings); CREATE TABLE b (extra int DEFAULT 5) INHERITS (readings);
        INSERT INTO a SELECT timestamptz '2020-01-01Z' + n % 30 * interval '1 hour', 1 FROM generate_series(1, 90) n;
        INSERT INTO b SELECT * FROM a""")
    before, kept = content(site, "a", "b"), site.rows("readings", "at >= '2020-01-01 15:00Z'")
    job = "readings", "at < '2020-01-02'", "--where-timezone", "Asia/Tokyo", CHILDREN, "--allow-no-key"
    site.purge(*job[:-1], code=INPUT)
    site.purge(*job, batch=20, code=KILLED, fault="family.committed=kill")
    roll_back(site, before, "a", "b")
    site.purge(*job, "--max-items", "90", batch=15)
    same(site.rows("readings"), kept)
    roll_back(site, before, "a", "b")
    site.purge("readings", "value = 1", CHILDREN, "--allow-no-key", code=REFUSED)


def create_login(site, rights, limit=0):
    if site.dialect == "postgres":
        site.admin(f"CREATE ROLE guest LOGIN PASSWORD '{site.password}' CONNECTION LIMIT {limit or -1};"
                   f"GRANT {rights} ON ALL TABLES IN SCHEMA public TO guest")
    else:
        site.admin(f"CREATE USER guest@'%' IDENTIFIED BY '{site.password}' WITH MAX_USER_CONNECTIONS {limit};"
                   f"GRANT {rights} ON drover.* TO guest@'%'")
    return site.url.replace("//drover:", "//guest:")


@case("postgres", "mariadb", long=SERVERS)
def a_login_that_only_reads_gets_the_same_counts(site):
    site.sql(f"""CREATE TABLE users (id int PRIMARY KEY, boss int, FOREIGN KEY (boss) REFERENCES users (id));
        CREATE INDEX by_boss ON users (boss);
        INSERT INTO users SELECT seq, CASE WHEN seq BETWEEN 2 AND 6 THEN seq - 1 END FROM {site.series(10100)}""")
    for table, rule, first in ("orders", "CASCADE", 0), ("reviews", "SET NULL", 0), ("bills", "RESTRICT", 20):
        site.fill(table, f"id int PRIMARY KEY, u int, FOREIGN KEY (u) REFERENCES users (id) ON DELETE {rule}",
                  f"n, n + {first}", 30)
    url, bosses = create_login(site, "SELECT"), "--accept=deleted-children:users.boss"
    if site.dialect == "postgres":
        site.admin("REVOKE TEMP ON DATABASE drover FROM PUBLIC")
    for where in "id IN (2, 21)", "id > 9", "id < 0":
        job = "users", where, CHILDREN, "--keep", "bills", bosses
        same(layout(site, *job, url=url), layout(site, *job))
    assert "users.boss" in site.purge("users", "id = 2", CHILDREN, "--dry-run", url=url, code=REFUSED)
    if site.dialect == "postgres":
        site.admin("ALTER ROLE drover SET default_transaction_read_only = on")
        same(layout(site, "users", "id = 2", CHILDREN, bosses, "--sample", "1")[0], 1)


@case("postgres")
def the_plan_looks_at_later_nights(site):
    create_companies(site)
    url = create_login(site, "ALL")
    site.sql("REVOKE INSERT ON orders FROM guest; DELETE FROM orders WHERE company_id = 4;")
    assert re.search("orders.*INSERT", site.purge("companies", "id > 3", CHILDREN, url=url))


@case("postgres")
def a_tenants_rows_in_other_schemas_need_a_decision(site):
    def drop(tenant, *options, **expected):
        said = site.drover("tenant", "drop", "--url", site.url, "--tenant", f"company_id={tenant}", "--yes", *options,
                           **expected)
        return sorted(set(re.findall(r"rows-left-in:(\w+)", said)))

    create_companies(site)
    site.sql("CREATE SCHEMA stats; CREATE TABLE stats.hits AS SELECT n company_id FROM generate_series(2, 3) n;"
             "CREATE SCHEMA far; CREATE TABLE far.hits (company_id uuid);"
             "CREATE TABLE far.lines (company_id int, o int NOT NULL REFERENCES orders);"
             "INSERT INTO far.lines VALUES (1, 11)")
    same(drop(1), [])
    same(drop(2, code=REFUSED), ["stats"])
    drop(2, "--accept=rows-left-in:stats")
    same(drop(2, "--database", "stats"), [])
    same(counts(site, "orders", "stats.hits"), [2, 1])
    site.admin("CREATE SCHEMA closed; CREATE TABLE closed.hits (company_id int);")
    same(drop(4, code=REFUSED), ["closed"])


@case("sqlite", "postgres", "mariadb", long=ALL)
def texts_that_a_relation_would_miss_need_a_decision(site):
    spellings = [("int", "7", "007")]
    if site.dialect == "postgres":
        uuid = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"
        spellings += [("uuid", uuid, uuid.upper())]
    for kind, usual, other in spellings:
        site.sql(f"CREATE TABLE typed (id {kind} PRIMARY KEY, n int); INSERT INTO typed VALUES ('{usual}', 1);"
                 "CREATE TABLE texts (id varchar(40) PRIMARY KEY, n int);"
                 f"INSERT INTO texts VALUES ('{other}', 1), ('x', 2);")
        for parent, child in [("texts", "typed")] * (site.kind != "sqlite") + [("typed", "texts")]:  # SQLite converts
            job = parent, "n = 1", CHILDREN, "--allow-all", f"--relation={child}.id={parent}"
            assert f"misspelt-orphans:{child}.id" in site.purge(*job, code=REFUSED)
        site.purge(*job, "--accept=misspelt-orphans:texts.id", "--dry-run")
        site.sql(f"UPDATE texts SET id = '{usual}' WHERE n = 1;")
        site.purge(*job)
        same(counts(site, "typed", "texts"), [0, 1])
        site.sql("DROP TABLE typed; DROP TABLE texts;")


@case("sqlite", "postgres")
def no_option_is_advised_by_a_guess(site):
    site.fill("job_logs", "log_id int PRIMARY KEY", "n", 9)
    site.fill("shop_log", "log_id int PRIMARY KEY", "n", 9)
    site.fill("download_log", "download_log_id int PRIMARY KEY", "n", 9)
    site.fill("marks", "id int PRIMARY KEY, log_id int, job_log_id int", "n, n, n", 9)
    said = site.purge("job_logs", "log_id = 1", CHILDREN, "--dry-run")
    same(options_in(said), ["--relation", "marks.job_log_id=job_logs"])
    assert "marks.log_id" in said and "shop_log" not in said and "download_log" not in said, said


@case("postgres", long=SERVERS)
def two_connections_are_enough(site):
    tables = create_companies(site)
    before = content(site, *tables)
    site.purge("companies", "id IN (SELECT company_id FROM orders WHERE id < 13)", CHILDREN,
               url=create_login(site, "ALL", limit=2))
    same(counts(site, *tables), [2, 2, 4, 4, 4])
    roll_back(site, before, *tables)


@case("mariadb", long=INNODB)
def transactions_shrink_to_what_the_server_takes(site):
    site.fill("users", "id int PRIMARY KEY", "n", 4)
    site.fill("mails", "u int NOT NULL, body text, FOREIGN KEY (u) REFERENCES users (id)",
              "1 + n % 4, repeat('x', 4000)", 200)
    site.fill("notes", "id int PRIMARY KEY, u int, body text, FOREIGN KEY (u) REFERENCES users (id) ON DELETE SET NULL",
              "n, 1, repeat('x', 4000)", 20)
    tables = "users", "mails", "notes"
    before = content(site, *tables)
    site.admin("SET GLOBAL binlog_format = ROW, GLOBAL max_binlog_cache_size = 524288")
    site.purge("users", "id < 4", CHILDREN, batch=400)
    same(counts(site, *tables), [1, 50, 20])
    site.admin("SET GLOBAL max_binlog_cache_size = 65536")
    site.drover("rollback", "1", "--yes", code=KILLED, fault="family.changed=kill")
    roll_back(site, before, *tables)


@case("sqlite")
def a_column_is_not_taken_for_a_reference_to_a_join_table(site):
    site.fill("auth_user", "id int PRIMARY KEY", "n", 9)
    site.fill("auth_group", "id int PRIMARY KEY", "n", 9)
    site.fill("auth_user_groups", "id int PRIMARY KEY, user_id int NOT NULL REFERENCES auth_user (id),"
              " group_id int REFERENCES auth_group (id)", "n, n, n", 9)
    site.fill("chords", "id int PRIMARY KEY, group_id int", "n, n", 9)
    site.fill("notes", "id int PRIMARY KEY, user_id int", "n, n", 9)
    said = site.purge("auth_user", "id = 1", CHILDREN, "--dry-run", "--verbose")
    same({each for each in advice(said) if "relation" in each}, {"--relation notes.user_id=auth_user"})


@case("postgres")
def a_denied_table_is_not_taken_for_a_typo(site):
    site.fill("users", "id int PRIMARY KEY", "n", 9)
    site.admin("CREATE TABLE user_secrets (id int PRIMARY KEY);")
    assert "users" not in site.purge("user_secrets", "id = 1", code=STORE)


sys.exit(run_cases(open_site))
