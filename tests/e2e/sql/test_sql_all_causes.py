#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: plain=postgres|mariadb asan=sqlite
"""One refusal names the causes in every table of a job, however many there are, and in every interface."""
import json
import pathlib
import re
import sys

import paths  # noqa: F401
from harness import ALL, NOT_FOUND, REFUSED, SERVERS, ask, case, run_cases, run_drover, same, serving
from sql_site import open_site

FAMILY = ("--table", "users", "--where", "id < 9", "--with-children")


def add_table(site, name, parent=None):
    """Returns the name of its trigger."""
    link = f", FOREIGN KEY (id) REFERENCES {parent} (id)" if parent else ""
    site.fill(name, f"id int PRIMARY KEY{link}", "n", rows=20)
    site.add_trigger(f"watch_{name}", name)
    return f"watch_{name}"


def make_family(site, children=2):
    return {add_table(site, "users"), *(add_table(site, f"notes_{n}", "users") for n in range(children))}


def triggers_in(text):
    return set(re.findall(r"watch_\w+", text))


def refuse(site, *words):
    """Returns the lines for people, and the refusals."""
    *lines, last = run_drover(site.data, *words, "--yes", "--json", code=REFUSED).stderr.splitlines()
    return "\n".join(lines), json.loads(last)["error"].get("refusals")


def purge(site):
    return "sql", "purge", "--url", site.url


def keys_of(refusals):
    return [refusal["key"] for refusal in refusals]


def write(site, name, value):
    path = pathlib.Path(f"{site.folder}-{name}.json")
    path.write_text(json.dumps(value))
    return path


@case(*ALL)
def a_family_names_each_trigger_once(site):
    triggers = make_family(site)
    said, refusals = refuse(site, *purge(site), *FAMILY)
    same(sorted(re.findall(r"watch_\w+", said)), sorted(triggers))
    same((keys_of(refusals), triggers_in(json.dumps(refusals))), (["allow_triggers"], triggers))


@case("sqlite")
def no_interface_leaves_out_a_trigger(site):
    triggers = make_family(site, 100)
    for n in range(60):
        site.add_trigger(f"watch_users_in_another_way_{n}", "users")
        triggers.add(f"watch_users_in_another_way_{n}")
    said, refusals = refuse(site, *purge(site), *FAMILY)
    same(triggers_in(said), triggers)
    job = {"store": site.url, "table": "users", "where": "id < 9", "with_children": True}
    policies = write(site, "policies", {"policies": {"p": job | {"schedule": "@daily"}}})
    same(triggers_in(site.drover("--policies", policies, "policy", "plan", code=REFUSED)), triggers)
    with serving("--data", site.data) as daemon:
        answer = json.loads(ask(daemon.port, "POST", "/operations", job | {"kind": "sql.purge-family"})[1])
        same(triggers_in(json.dumps(answer["error"]["refusals"])), triggers)
        for options in (), ("--dry-run",):
            said, remote = refuse(site, *purge(site), *FAMILY, *options, "--server", daemon.url)
            same((sorted(re.findall(r"watch_\w+", said)), remote), (sorted(triggers), refusals))


@case("sqlite", "postgres")
def a_tenant_names_linked_and_other_tables(site):
    triggers = make_family(site) | {add_table(site, "alone"), add_table(site, "apart")}
    triggers.add(add_table(site, "replies", "notes_0"))
    database = "main" if site.dialect == "sqlite" else "public"
    said, refusals = refuse(site, "tenant", "drop", "--url", site.url, "--database", database)
    same((keys_of(refusals), triggers_in(said)), (["allow_triggers"], triggers))


@case("sqlite", "postgres")
def a_file_names_the_causes_of_every_statement(site):
    triggers = {add_table(site, name) for name in ("first", "second", "third")}
    sql = "DELETE FROM first WHERE id < 9;\nDELETE FROM second;\nDELETE FROM third WHERE id > 0;"
    said, refusals = refuse(site, "sql", "run", "--url", site.url, sql)
    same((keys_of(refusals), triggers_in(said)), (["allow_triggers", "whole_collection"], triggers))
    same(re.findall(r"line (\d)", json.dumps(refusals[1])), ["2", "3"])


@case("sqlite")
def triggers_that_only_the_children_bring_are_named(site):
    """The first statement is refused for its trigger before the second one asks for the children."""
    triggers = {add_table(site, "first")} | make_family(site)
    sql = "DELETE FROM first WHERE id < 9; DELETE FROM users WHERE id < 9;"
    said, refusals = refuse(site, "sql", "run", "--url", site.url, sql)
    same((keys_of(refusals), triggers_in(said)), (["allow_triggers", "with_children"], triggers))


@case("sqlite", "postgres")
def an_erasure_names_every_place_and_where_the_key_goes(site):
    triggers = make_family(site, 1) | {add_table(site, "logins")}
    places = {name: {"store": site.url, "table": name, "find": {"id": "id"}} for name in ("users", "logins")}
    places["users"]["children"] = {"notes_0": "delete"}
    the_map = {"version": 3, "identities": ["id"], "links": {site.url: [{"owner": "notes_0.id"}]}, "places": places}
    said, _ = refuse(site, "subject", "erase", "--map", write(site, "map", the_map), "id=1")
    same(triggers_in(said), triggers)
    assert '"allow_triggers"' in said and '"options"' in said, said
    for place in places.values():
        place["options"] = {"allow_triggers": True}
    site.drover("subject", "erase", "--map", write(site, "map", the_map), "id=1", "--yes")
    same(len(site.rows("users")), 19)


@case("postgres")
def what_no_option_lifts_is_listed_with_the_rest(site):
    triggers = make_family(site)
    for name in "notes_0", "notes_1", "users":
        site.sql(f"CREATE RULE keep_{name} AS ON DELETE TO {name} DO INSTEAD NOTHING;")
    said, refusals = refuse(site, *purge(site), *FAMILY)
    same((keys_of(refusals), triggers_in(said)), ([None, "allow_triggers"], triggers))
    same(sorted(re.findall(r"keep_(\w+)", said)), ["notes_0", "notes_1", "users"])
    said, refusals = refuse(site, *purge(site), "--table", "notes_0", "--where", "id > 0")
    same(keys_of(refusals), [None, "allow_triggers", "whole_collection"])


@case("postgres")
def the_search_for_more_causes_runs_no_trigger(site):
    site.fill("events", "id int PRIMARY KEY", "n")
    site.sql("CREATE SEQUENCE runs; CREATE FUNCTION tick() RETURNS trigger LANGUAGE plpgsql"
             " AS $$BEGIN PERFORM nextval('runs'); RETURN OLD; END$$;"
             " CREATE TRIGGER tick AFTER DELETE ON events FOR EACH ROW EXECUTE FUNCTION tick();")
    for sql in "DELETE FROM events WHERE id < 9", "DELETE FROM events WHERE id < 9; DELETE FROM events WHERE id = 9":
        refuse(site, "sql", "run", "--url", site.url, sql)
    same(site.rows("runs", columns="is_called::int"), ["0"])


@case("postgres")
def row_security_names_every_table(site):
    names = [f"hidden_{n}" for n in range(3)]
    for name in names:
        site.fill(name, "id int PRIMARY KEY", "n")
        site.sql(f"ALTER TABLE {name} ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;")
    said, refusals = refuse(site, "tenant", "drop", "--url", site.url, "--database", "public")
    same((keys_of(refusals), sorted(re.findall(r"hidden_\d", said))), (["allow_row_security"], names))


@case(*SERVERS)
def a_login_that_cannot_delete_gets_a_plan_of_a_family_but_no_operation(site):
    site.fill("users", "id int PRIMARY KEY", "n")
    site.fill("notes", "id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES users (id)", "n")
    if site.dialect == "postgres":
        site.admin(f"CREATE ROLE reader LOGIN PASSWORD '{site.password}'; GRANT SELECT ON users, notes TO reader;")
    else:
        site.admin(f"CREATE USER reader IDENTIFIED BY '{site.password}';"
                   " GRANT SELECT, INSERT, CREATE TEMPORARY TABLES ON drover.* TO reader;")
    words = ("sql", "purge", "--url", site.url.replace("//drover:", "//reader:"), *FAMILY)
    site.drover(*words, "--dry-run")
    said, _ = refuse(site, *words)
    assert "users" in said and "notes" in said, said
    site.drover("status", "1", code=NOT_FOUND)


sys.exit(run_cases(open_site))
