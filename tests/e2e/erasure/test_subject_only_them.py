#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan=^sqlite plain='^(?!sqlite)' long
"""Nobody but the person is erased or exported, and the second search looks for all that was theirs.

Usage: BUILD [--long] [NAME...]"""
import json
import pathlib
import sys

import paths  # noqa: F401
from subject_verify import found
from test_subject_links import ANN, open_site, users
from test_subject_sql import refers
from harness import ALL, KILLED, REFUSED, UNHEALTHY, case, cases, run_cases, start_over

cases.clear()  # those of the imported suites

BY_USER = f"user_id int, {refers('user_id', 'users')}"
BY_EMAIL = {"people": True, "find": {"email": "email"}}
SAME_PERSON = "--accept", "partial-match"


def certify(s, *words):
    """Runs a command that ends an erasure, which need not be verified. Returns the newest certificate."""
    s.drover(*words, code=(0, UNHEALTHY))
    written = [json.loads(path.read_text()) for path in pathlib.Path(s.data).glob("certificates/op-*.json")]
    return max((facts for facts in written if "people" in facts), key=lambda facts: facts["operation"])


def erase(s, *words):
    return certify(s, "subject", "erase", "--map", str(s.map), *words, "--yes")


# ---- identifiers that contradict each other ----

@case("sqlite", long=ALL)
def an_address_with_a_strangers_id_is_refused_by_every_command(s):
    s.create(users=users())
    s.decide()
    mistyped = "email=ann@old.example", "id=2"
    hold = "legal-hold", "add", "case", "--map", str(s.map), "--note", "x", *mistyped
    for words in ("find",), ("export",), ("erase", "--yes"):
        said = s.subject(*words, *mistyped, code=REFUSED)
        assert "--accept partial-match" in said and "bob@" not in said, said
    s.drover(*hold, code=REFUSED)
    assert "bob@" in s.subject("export", *mistyped, *SAME_PERSON)
    s.drover(*hold, *SAME_PERSON)
    assert s.counts("email=ANN@x.example", "id=1") == {"users": 1}


@case("sqlite", long=ALL)
def a_contradiction_counts_although_the_map_does_not_compare_that_column(s):
    s.create(users=users(), visits=("visitor int, email varchar(40)", "(1, 2, NULL)"))
    for own, other in ({"id": "id"}, {"email": "email"}), ({"email": "email"}, {"visitor": "id"}):
        s.decide(users={"people": True, "find": own}, visits={"find": other}, review=False)
        s.subject("erase", ANN, "id=2", "--yes", code=REFUSED)
        assert s.counts(ANN, "id=1") == {"users": 1}


@case("sqlite")
def a_former_address_that_a_link_or_an_archive_shows_is_no_contradiction(s):
    s.create(users=users(", former_email varchar(40)", ", 'ann@old.example'", ", NULL"))
    s.decide({"same_person": {"link": "users.former_email", "to": "email"}}, review=False)
    assert s.counts("email=ann@old.example", "id=1") == {"users": 1}
    s.drover("sql", "update", "--url", s.url, "--table", "users", "--where", "id = 2", "--set",
             "email = 'bob@new.example'", "--yes")
    assert s.counts("email=bob@x.example", "id=2") == {"users": 1}
    for address, key in ("ann@old.example", 2), ("bob@x.example", 1):
        s.subject("find", f"email={address}", f"id={key}", code=REFUSED)


# ---- replays ----

@case("sqlite", "postgres", long=ALL)
def a_replay_spares_an_account_that_was_made_after_the_erasure(s):
    s.create(users=users(", created_at timestamp NULL", ", '2020-01-01 10:00:00'", ", '2020-01-01 10:00:00'"),
             letters=("email varchar(40)", "(1, 'ann@x.example')"))
    s.decide(users=BY_EMAIL, letters={"find": {"email": "users.email"}})
    s.erase(ANN, "email=bob@x.example")
    s.sql("""INSERT INTO users VALUES (2, 'bob@x.example', '2020-01-01 10:00:00'),
                                      (3, 'ann@x.example', CURRENT_TIMESTAMP);
        INSERT INTO letters VALUES (1, 'ann@x.example'), (2, 'bob@x.example');""")
    s.subject("replay", "--yes")
    assert s.ids() == {"users": "3", "letters": "1"}


@case("sqlite")
def a_replay_that_cannot_tell_needs_the_time_of_the_backup(s):
    for table in "users", "letters":
        start_over(s)
        s.tables = ["users", "letters"]
        s.sql("""CREATE TABLE users (id INTEGER PRIMARY KEY, email text); INSERT INTO users VALUES (1, 'ann@x.example');
            CREATE TABLE letters (id INTEGER PRIMARY KEY, email text);""")
        s.decide(letters={"find": {"email": "email"}})
        s.erase()
        s.sql(f"INSERT INTO {table} (email) VALUES ('ann@x.example');")  # SQLite gives her the same id
        assert "--since" in s.subject("replay", "--yes", code=REFUSED)
        assert s.ids()[table] == "1"
        s.subject("replay", "--since", "2020-01-01", "--yes")
        assert s.ids()[table] == ""


# ---- the second search ----

@case("sqlite", "postgres", "mariadb", long=ALL)
def the_addresses_in_the_persons_rows_are_searched_for_but_not_those_of_others(s):
    s.create(users=users(", paypal text, settings json", """, 'ann@pay.example', '{"backup": "ann@json.example"}'""",
                         ", NULL, NULL"),
             xyz=(f"work_email varchar(60), {BY_USER}",
                  "(1, 'Ann <ann@work.example>', 1), (2, 'office@work.example', 1), (3, 'office@work.example', 2)"),
             aliases=(f"address varchar(60), {BY_USER}", "(1, 'ann@alias.example', 1)"),
             notes=(f"to_email varchar(60), {BY_USER}", "(1, 'eve@x.example', 1)"),
             letters=("line varchar(60)", "(1, 'ann@work.example'), (2, 'ann@alias.example'), (3, 'ann@pay.example'), "
                      "(4, 'ann@json.example'), (5, 'eve@x.example'), (6, 'office@work.example')"))
    s.decide({"owner": ["xyz.user_id", "aliases.user_id", "notes.user_id"]})
    facts = erase(s, ANN)
    assert (found(facts), facts["verified"]) == ({("letters", "line"): 4}, False), facts


@case("sqlite", "postgres", "mariadb", long=ALL)
def an_id_or_a_second_phone_number_is_found_inside_json(s):
    documents = ({"a": [{"b": {"user_id": 1}}]}, {"user": {"id": "1"}}, {"user_id": 11, "amount": 1},
                 {"phone": "555-2"}, {"serial": "555-2"})
    s.create(users=users(", phone varchar(9)", ", '555-1'", ", NULL"),
             lines_of=(f"phone varchar(9), {BY_USER}", "(1, '555-2', 1)"),
             hooks=("body json", ", ".join(f"({n}, '{json.dumps(one)}')" for n, one in enumerate(documents))))
    s.link(owner="lines_of.user_id")
    s.write_map("\n  users: {store: db, people: true, find: [{email: email}, {phone: phone}]}", "[email, phone]")
    holds = {row["holds"]: row["items"] for row in erase(s, ANN)["still_found"] if row["column"] == "body"}
    assert holds == {"users.id": 2, "phone": 1}, holds


@case("mariadb", long=("mysql",))
def tables_that_the_server_may_hide_are_not_searched(s):
    login = "'{}'@'{}'".format(*s.sql("SELECT CURRENT_USER();").strip().split("@"))
    s.admin(f"""CREATE DATABASE narrow; CREATE TABLE narrow.users (id int PRIMARY KEY, email text);
        CREATE TABLE narrow.hidden (email text); INSERT INTO narrow.hidden VALUES ('ann@x.example');
        GRANT ALL ON narrow.users TO {login};""")
    s.write_map("\n  users: {store: db, database: narrow, find: {email: email}}")
    s.subject("review")
    facts = erase(s, ANN)
    assert ([row["table"] for row in facts["not_searched"]], facts["verified"]) == (["narrow.*"], False), facts
    s.admin(f"GRANT SELECT ON narrow.* TO {login};")
    facts = erase(s, ANN)
    assert (facts["not_searched"], found(facts)) == ([], {("hidden", "email"): 1}), facts


def order_during_the_erasure(s, *links, **places):
    """Returns the certificate of an erasure after whose plan Ann has got order 2 and its receipt."""
    s.create(users=users(), orders=(BY_USER if links else "user_id int", "(1, 1)"),
             receipts=("number int", "(1, 1)"))
    s.decide(*links, **places, receipts={"find": {"number": "orders.id"}})
    s.subject("erase", ANN, "--yes", code=KILLED, fault="child.planned=kill")
    s.sql("INSERT INTO orders VALUES (2, 1); INSERT INTO receipts VALUES (2, 2);")
    return certify(s, "run", "1")


@case("sqlite", long=ALL)
def the_receipt_of_an_order_that_came_meanwhile_is_not_certified(s):
    facts = order_during_the_erasure(s, {"owner": "orders.user_id"}, orders={"action": "delete"})
    assert not facts["verified"] and [row["table"].split(".")[1] for row in facts["not_searched"]] == ["orders"], facts
    erase(s, ANN)
    assert s.ids() == {"users": "2", "orders": "", "receipts": ""}


@case("sqlite", long=ALL)
def nor_is_that_of_an_order_that_is_kept(s):
    facts = order_during_the_erasure(s, orders={"find": {"user_id": "users.id"}, "action": "keep", "reason": "tax"})
    assert (facts["verified"], found(facts)) == (False, {("orders", "user_id"): 1}), facts


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
