#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""Whatever `policy suggest` writes, `policy check` and `policy plan` accept unedited. A table without a policy has a
true reason. The schema has the shapes of large applications, and with --long over a thousand tables.

`subject map` drafts a thousand tables in seconds, and asks few questions about them."""
import json
import pathlib
import re
import resource
import sys

import paths  # noqa: F401
from harness import IS_LONG, case, run_cases, run_drover
from sql_site import open_site

COPIES = 64 if IS_LONG else 2
KEY = "id int PRIMARY KEY, created_at date"
ROWS = "INSERT INTO {t} (id, created_at) VALUES (1, '2001-01-01'), (2, '2001-01-01'), (3, '2090-01-01');"
INDEX = "CREATE INDEX i{n} ON {t} (created_at);"
LONG = "reports_of_the_scans_of_all_dependencies_in_any_container"
TRIGGERS = {"postgres": "CREATE TRIGGER g{n} AFTER DELETE ON {t} FOR EACH ROW EXECUTE FUNCTION nothing();",
            "mariadb": "CREATE TRIGGER g{n} AFTER DELETE ON {t} FOR EACH ROW SET @gone = 1;",
            "sqlite": "CREATE TRIGGER g{n} AFTER DELETE ON {t} BEGIN DELETE FROM hub; END;"}
# A name, the columns, and what follows the table's creation.
SHAPES = (
    ("empty", KEY, ""),
    ("indexed", KEY, INDEX + ROWS),
    ("unindexed", KEY, ROWS),
    ("all_old", KEY, INDEX + "INSERT INTO {t} VALUES (1, '2001-01-01');"),
    ("keyless", "id int, created_at date", ROWS),
    ("timeless", "id int PRIMARY KEY", ""),
    (LONG, KEY, ROWS),
    ("child", KEY + ", hub_id int, FOREIGN KEY (hub_id) REFERENCES hub (id) ON DELETE CASCADE", ROWS),
    ("tree", KEY + ", up int, FOREIGN KEY (up) REFERENCES {t} (id) ON DELETE CASCADE", ROWS),
    ("second_in_index", KEY + ", tenant int", "CREATE INDEX i{n} ON {t} (tenant, created_at);" + ROWS),
    ("parent_without_key", "id int UNIQUE, created_at date",
     ROWS + "CREATE TABLE k{n} (id int, FOREIGN KEY (id) REFERENCES {t} (id));"),
    ("watched", KEY, "{trigger}" + ROWS),
    ("watched_indexed", KEY, "{trigger}" + INDEX + ROWS))
MAPPED_TABLES, QUESTIONS_MAX = 1000, 25
MAP_SECONDS_MAX = 20  # of processor time; several times what a build without optimisation needs
PARTITIONED = "id int, part int, created_at date, PRIMARY KEY (id, part)"
OWN_SHAPES = {
    "postgres": (f"CREATE TABLE bare_{{n}} ({PARTITIONED}) PARTITION BY LIST (part);"
                 f"CREATE TABLE parts_{{n}} ({PARTITIONED}) PARTITION BY LIST (part);"
                 "CREATE TABLE pieces.p{n} PARTITION OF parts_{n} FOR VALUES IN (100);"
                 "INSERT INTO parts_{n} VALUES (1, 100, '2001-01-01'), (2, 100, '2090-01-01');"
                 f"CREATE TABLE pieces.indexed_{{n}} ({KEY}); CREATE TABLE no_columns_{{n}} ();"),
    "mariadb": f"CREATE TABLE parts_{{n}} ({PARTITIONED}) PARTITION BY LIST (part) (PARTITION p VALUES IN (100));"
               f"CREATE TABLE isam_{{n}} ({KEY}) ENGINE = MyISAM; CREATE TABLE Mixed_{{n}} ({KEY});"
               f"CREATE TABLE mixed_{{n}} ({KEY});",
    "sqlite": f"CREATE TABLE strict_{{n}} ({KEY}) WITHOUT ROWID; CREATE VIEW seen_{{n}} AS SELECT * FROM hub;"
              f"CREATE TABLE dangling_{{n}} ({KEY}, other int REFERENCES missing (id));"}


def create_schema(site):
    """Returns the names of the tables that have a trigger."""
    text = f"CREATE TABLE hub ({KEY});" + ROWS.format(t="hub")
    if site.dialect == "postgres":
        text += ("CREATE SCHEMA pieces;"
                 "CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';")
    watched, triggers = set(), ""
    for copy in range(COPIES):
        text += OWN_SHAPES[site.dialect].format(n=copy)
        for i, (name, columns, more) in enumerate(SHAPES):
            names = {"t": f"{name}_{copy}", "n": f"{copy}_{i}", "trigger": ""}
            text += f"CREATE TABLE {{t}} ({columns}); {more}\n".format(**names)
            if "{trigger}" in more:
                watched.add(names["t"])
                triggers += TRIGGERS[site.dialect].format(**names)
    site.sql(text)
    (site.admin if site.dialect == "mariadb" else site.sql)(triggers)
    return watched


@case("sqlite", "mariadb", "postgres", long=("mysql",))
def a_draft_is_accepted_unedited_and_its_reasons_are_true(site):
    def drover(*words):
        return json.loads(run_drover(site.data, *words, "--json", timeout=1000).stdout)

    watched = create_schema(site)
    pathlib.Path(site.data).mkdir()
    pathlib.Path(site.data, "drover.json").write_text(json.dumps({"stores": {"app": site.url}}))
    draft = drover("policy", "suggest", "--url", "app", "--limit", "10000")
    pathlib.Path(site.data, "policies.yaml").write_text(draft["text"])
    drover("policy", "check")
    plans = drover("policy", "plan")["policies"]
    assert len(plans) == len(draft["file"]["policies"]) >= 10 * COPIES
    assert not [plan for plan in plans if plan["error"]]
    assert not watched & {policy["table"] for policy in draft["file"]["policies"].values()}
    sections = {re.match(r"  # ([^:]+)", part)[1]: part for part in draft["text"].split("\n\n")[1:]}
    assert all("allow_triggers" in sections[table] for table in watched)
    assert "draft.yaml" not in draft["text"]  # as in a complaint about the draft itself


def create_linked_tables(site):
    """Returns the links to the users. Each of their forty names is frequent enough for a question of its own."""
    def word(n):
        return "thing" + "".join("bcdfghjklm"[int(digit)] for digit in f"{n:03}")

    text, links = "CREATE TABLE users (id int PRIMARY KEY, email text); INSERT INTO users VALUES (1, 'a');", set()
    for n in range(MAPPED_TABLES):
        table, role = f"app_{word(n)}s", f"{word(n % 40)}ed_by_id"
        key = f", FOREIGN KEY ({role}) REFERENCES users (id)" * (n % 3 > 0)
        owner = "user_id" if n < 100 else f"{word(n - 100)}_id"
        text += (f"CREATE TABLE {table} (id int PRIMARY KEY, {owner} int NOT NULL, {role} int, state_id int, note text,"
                 f" amount int, created_at date{key}); INSERT INTO {table} (id, {owner}, {role}) VALUES (1, 1, 1);")
        links |= {f"{table}.{role}", f"{table}.{owner}"}
    site.sql(text)
    return links


@case("sqlite", long=("postgres", "mariadb"))
def a_map_of_a_thousand_tables_is_drafted_quickly_and_has_few_questions(site):
    def processor_seconds():
        return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])

    links = create_linked_tables(site)
    begun = processor_seconds()
    draft = json.loads(run_drover(site.data, "subject", "map", "--url", site.url, "--json", timeout=1000).stdout)
    seconds = processor_seconds() - begun
    print(f"{site.kind}: a map of {MAPPED_TABLES} tables took {seconds:.1f} s of processor time", flush=True)
    assert 0 < sum("review" in entry for entry in draft["file"]["links"]["db"]) <= QUESTIONS_MAX
    assert links <= set(re.findall(r"\w+\.\w+", draft["text"]))
    assert seconds < MAP_SECONDS_MAX


sys.exit(run_cases(open_site))
