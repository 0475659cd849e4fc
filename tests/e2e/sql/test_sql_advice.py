#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: plain=postgres|mariadb asan=sqlite
"""Whoever does what a refusal of an SQL job says gets a plan. See support/advice.py."""
import json
import pathlib
import sys

import paths  # noqa: F401
from advice import AS_PRINTED, LEAVE_OUT, Advice, dry_runs, follow_all, follow_to_command
from harness import case, run_cases
from sql_site import open_site

PURGE, UPDATE, RUN = "sql purge --url $URL", "sql update --url $URL", "sql run --url $URL"
FILTER = "purge --url $URL --database $DATABASE --collection"
TENANT = "tenant drop --url $URL --database $DATABASE"
FEW = f"{PURGE} --table events --where 'id < 9'"
USERS = f"{PURGE} --table users --where 'id < 9'"
ALL_EVENTS = f"{PURGE} --table events --where 'id > 0'"
NEWEST = f"{PURGE} --table events --keep-newest 1 --newest-by id --newest-per n"
RESET = f"{USERS} --with-children --set-null orders.user_id"
CHAIN = f"{PURGE} --table posts --keep-newest 1 --newest-by id --with-children"
BY_WRONG_KEY = f"{PURGE} --table events --where 'rank_n = 1' --order-by id"
RENUMBERED = f"{PURGE} --table renumbered --where 'id < 9' --allow-triggers"
NOT_ONE = json.dumps({"n": {"ne": 1}})

EVERYWHERE = [
    Advice("sql/table/guard.c", "allow_triggers", f"{PURGE} --table watched --where 'id < 9'"),
    Advice("sql/table/guard.c", "allow_triggers", f"{RUN} 'DELETE FROM watched WHERE id < 9'"),
    Advice("sql/table/guard.c", "allow_triggers", f"{TENANT} --table watched"),
    Advice("sql/table/guard.c", "allow_triggers", f"{FILTER} watched --filter '{{\"id\": 1}}'"),
    Advice("engine/plan/guard.c", "whole_collection", f"{PURGE} --table users --where 'id > 0' --with-children"),
    Advice("engine/plan/guard.c", "max_items", f"{FEW} --max-items 3", "8"),
    Advice("jobs/purge/request.c", "whole_collection", f"{FILTER} events --filter '{NOT_ONE}'"),
    Advice("jobs/purge/strategy.c", "allow_scan", f"{FILTER} events --filter '{{\"n\": 1}}'"),
    Advice("jobs/sql/purge/plan.c", "--with-children", USERS),
    Advice("jobs/sql/purge/plan.c", "--skip-referenced", USERS),
    Advice("jobs/sql/purge/plan.c", "whole_collection", ALL_EVENTS),
    Advice("jobs/sql/purge/plan.c", "whole_collection", f"{UPDATE} --table events --set 'n = 0' --where 'id > 0'"),
    Advice("jobs/sql/purge/plan.c", "mode", ALL_EVENTS, "drop", also="--irreversible", without="--where"),
    Advice("jobs/sql/purge/plan.c", "allow_scan", f"{PURGE} --table events --where 'n = 1'"),
    Advice("jobs/sql/purge/plan_table.c", "mode", f"{PURGE} --table users --mode drop --irreversible", AS_PRINTED,
           also="--where 'id < 9'"),
    Advice("jobs/sql/purge/plan_table.c", "--with-children", f"{PURGE} --table users --mode drop --irreversible",
           also="--where 'id < 9'", without="--mode"),
    Advice("jobs/sql/purge/request.c", "irreversible", f"{PURGE} --table events --mode drop"),
    Advice("jobs/sql/purge/dest.c", "mode", f"{PURGE} --table events --mode drop --irreversible --dest $URL --into old",
           LEAVE_OUT, also="--where 'id < 9'", without="--irreversible"),
    Advice("jobs/sql/purge/dest.c", "dest", f"{PURGE} --table events --mode drop --irreversible --dest $URL --into old",
           LEAVE_OUT, without="--into"),
    Advice("jobs/sql/purge/dest.c", "archive_days", f"{FEW} --dest $URL --into old --irreversible", AS_PRINTED,
           without="--irreversible"),
    Advice("jobs/sql/purge/dest.c", "irreversible", f"{FEW} --dest $URL --into old --irreversible", LEAVE_OUT),
    Advice("sql/dest/survey.c", "--into", f"{FEW} --dest $URL --into events", "old"),
    Advice("sql/dest/survey.c", "--into", f"{FEW} --dest $URL --into drover_old", "old"),
    Advice("sql/dest/survey.c", "--into", f"{FEW} --dest $URL --into recent", "old"),
    Advice("jobs/sql/family/guard.c", "--keep", RESET, AS_PRINTED, without="--set-null"),
    Advice("jobs/sql/family/guard.c", "--relation", RESET, AS_PRINTED, without="--set-null"),
    Advice("jobs/sql/family/guard.c", "--set-null", RESET, LEAVE_OUT),
    Advice("jobs/sql/family/request.c", "cut_chain", CHAIN, "parent"),
    Advice("jobs/sql/family/request.c", "keep_newest", CHAIN, LEAVE_OUT, also="--where 'id = 600'",
           without="--newest-by"),
    Advice("jobs/sql/family/whole.c", "--table", f"{TENANT} --table posts --table users", "posts",
           also="--table orders"),
    Advice("jobs/sql/run/job.c", "with_children", f"{RUN} 'DELETE FROM users WHERE id < 9'"),
    Advice("jobs/sql/run/job.c", "whole_collection", f"{RUN} 'DELETE FROM events'"),
    Advice("jobs/sql/run/kind.c", "max_items",
           f"{RUN} 'DELETE FROM events WHERE id < 4; DELETE FROM orders WHERE id < 4' --max-items 4", "6"),
    Advice("jobs/sql/update/kind.c", "whole_collection", f"{UPDATE} --table events --set 'n = 0'"),
    Advice("jobs/sql/update/kind.c", "where", f"{UPDATE} --table events --set 'n = 0'", "id < 9"),
    Advice("jobs/sql/update/kind.c", "archive_days",
           f"{UPDATE} --table events --set 'n = 0' --where 'id < 9' --irreversible", AS_PRINTED,
           without="--irreversible"),
    Advice("jobs/sql/update/kind.c", "irreversible",
           f"{UPDATE} --table events --set 'n = 0' --where 'id < 9' --irreversible", LEAVE_OUT),
    Advice("sql/age/age.c", "where", f"{PURGE} --table events --older-than 9d --column note", "id < 9",
           without="--older-than --column"),
    Advice("sql/select/newest.c", "allow_scan", NEWEST.replace("events", "large")),
    Advice("sql/select/fix_list.c", "allow_scan", f"{PURGE} --table large --keys-from $KEYS --keys-column n"),
    Advice("jobs/subject_erase/plan.c", "max_items", "subject erase --map $MAP id=1 --max-items 1", "2"),
    Advice("jobs/archive_restore/survey.c", "max_items", "restore 1 --table users --max-items 1", "4"),
    # Mistakes in the use of options.
    Advice("jobs/purge/request.c", "filter", f"{FILTER} events --older-than 9d --column n --column-type seconds"
           " --filter {}", LEAVE_OUT),
    Advice("jobs/sql/purge/kind.c", "--where", f"{PURGE} --table events", "id < 9"),
    Advice("jobs/sql/purge/kind.c", "--keys-from", f"{FEW} --keys-column id", "$KEYS"),
    Advice("jobs/sql/mask/kind.c", "--where", "sql mask --url $URL --table events --mask n=null", "id < 9"),
    Advice("jobs/sql/family/unlink.c", "--relation", f"{USERS} --with-children --set-null events.n", "events.n=users"),
    Advice("jobs/sql/family/model.c", "--relation", f"{FEW} --cut-chain n", AS_PRINTED),
]
ON_SERVERS = [
    Advice("jobs/sql/purge/plan.c", "allow_no_key", "sql mask --url $URL --table loose --mask n=null --where n=1"),
    Advice("jobs/sql/purge/plan.c", "allow_no_key", f"{PURGE} --table loose --where 'n < 9'"),
    Advice("jobs/sql/purge/plan.c", "allow_no_key", f"{RUN} 'DELETE FROM loose WHERE n < 9'"),
    Advice("sql/dest/survey.c", "--dest-database",
           f"{FEW} --dest $URL --into old --dest-database nowhere", "$DATABASE"),
]
ONLY = {
    "sqlite": [
        Advice("jobs/sql/purge/plan.c", "allow_scan", BY_WRONG_KEY),
        Advice("jobs/sql/purge/plan.c", "key", BY_WRONG_KEY, AS_PRINTED),
        Advice("jobs/purge/strategy.c", "allow_scan",
               f"{FILTER} events --temp-index --allow-all --filter '{NOT_ONE}'"),
        Advice("jobs/sql/purge/plan_table.c", "mode", f"{PURGE} --table events --mode truncate --irreversible",
               AS_PRINTED),
        Advice("jobs/sql/purge/plan_table.c", "whole_collection",
               f"{PURGE} --table events --mode truncate --irreversible", also="--where 'id > 0'", without="--mode"),
        Advice("jobs/purge/strategy.c", "temp_index", f"{FILTER} events --filter '{{\"n\": 1}}'"),
        Advice("engine/plan/walk.c", "drop_when_empty", f"{TENANT} --table watched --allow-triggers --drop-when-empty",
               LEAVE_OUT),
    ],
    "postgres": [
        *ON_SERVERS,
        Advice("engine/plan/guard.c", "allow_row_security", f"{PURGE} --table hidden --where 'id < 9'"),
        Advice("engine/plan/guard.c", "allow_row_security", f"{TENANT} --table hidden"),
        Advice("jobs/sql/purge/plan_table.c", "allow_row_security",
               f"{PURGE} --table hidden --mode drop --irreversible"),
        Advice("jobs/sql/purge/plan_table.c", "max_items",
               f"{PURGE} --table hidden --mode drop --irreversible --allow-row-security --max-items 9", LEAVE_OUT),
        Advice("jobs/tenant_drop/plan.c", "drop_when_empty", f"{TENANT} --table hidden --drop-when-empty", LEAVE_OUT),
        Advice("sql/rows/batch.c", "undo_without_triggers", RENUMBERED),
        Advice("sql/rows/batch.c", "allow_misfits", RENUMBERED),
        Advice("jobs/sql/family/whole.c", "allow_misfits", f"{TENANT} --table unchecked"),
    ],
    "mariadb": [
        *ON_SERVERS,
        Advice("jobs/sql/family/guard.c", "--with-children",
               f"{PURGE} --table loose --where 'n < 9' --allow-no-key --with-children", LEAVE_OUT),
    ],
}


def make_tables(site):
    site.fill("events", "id int PRIMARY KEY, n int, rank_n int, note varchar(9)", "n, n, n, 'text'")
    site.fill("large", "id int PRIMARY KEY, n int", "a.n * 600 + b.n, a.n * 600 + b.n FROM s a, s b WHERE a.n < 40"
              " UNION ALL SELECT n, n")
    site.fill("users", "id int PRIMARY KEY", "n")
    site.fill("orders", "id int PRIMARY KEY, user_id int NOT NULL, FOREIGN KEY (user_id) REFERENCES users (id)"
              " ON DELETE CASCADE", "n, n")
    site.fill("posts", "id int PRIMARY KEY, parent int, FOREIGN KEY (parent) REFERENCES posts (id)", "n, nullif(1, n)")
    site.fill("watched", "id int PRIMARY KEY", "n")
    site.fill("loose", "n int", "n")
    site.sql("CREATE INDEX ranks ON events (rank_n); CREATE VIEW recent AS SELECT * FROM large;")
    site.add_trigger("watch", "watched")
    if site.dialect == "postgres":
        site.fill("renumbered", "id int PRIMARY KEY", "n")
        site.sql("CREATE FUNCTION shift() RETURNS trigger LANGUAGE plpgsql"
                 " AS 'BEGIN NEW.id := NEW.id + 1000; RETURN NEW; END';"
                 " CREATE TRIGGER shift BEFORE INSERT ON renumbered FOR EACH ROW EXECUTE FUNCTION shift();")
        site.fill("hidden", "id int PRIMARY KEY", "n")
        site.fill("unchecked", "id int PRIMARY KEY, parent int REFERENCES unchecked", "n, nullif(1, n)")
        site.sql("ALTER TABLE hidden ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;"
                 " ALTER TABLE unchecked ADD CHECK (id > 99) NOT VALID; ANALYZE;")


def write_files(site):
    keys, the_map = pathlib.Path(f"{site.folder}-keys"), pathlib.Path(f"{site.folder}-map.json")
    keys.write_text("".join(f"{n}\n" for n in range(1, 20000)))
    place = {"store": site.url, "table": "users", "find": {"id": "id"}, "children": {"orders": "delete"}}
    links = {site.url: [{"owner": "orders.user_id"}]}
    the_map.write_text(json.dumps({"version": 3, "identities": ["id"], "links": links, "places": {"users": place}}))
    return {"KEYS": keys, "MAP": the_map}


@case("sqlite", "postgres", "mariadb")
def advice_leads_on(site):
    make_tables(site)
    database = {"sqlite": "main", "postgres": "public", "mariadb": "drover"}[site.dialect]
    fields = {"URL": site.url, "DATABASE": database, **write_files(site)}
    site.purge("users", "id > 598", "--with-children")
    run = dry_runs(site.data, DROVER_FAULT="plan.light_scan=limit:1")
    follow_all(site.kind, run, EVERYWHERE + ONLY[site.dialect], **fields)
    follow_to_command(run, f"{FILTER} events --filter {{}}", f"{TENANT} --table events", **fields)


sys.exit(run_cases(open_site))
