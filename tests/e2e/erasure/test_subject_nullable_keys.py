#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan=^sqlite plain='^(?!sqlite)' long
"""People and their rows in tables whose only key is a unique column that allows NULL, as in Synapse.

Usage: BUILD [--long] [NAME...]"""
import json
import sys

import paths  # noqa: F401
from test_subject_links import ANN, ENGINES, open_site
from harness import ALL, REFUSED, case, cases, run_cases

cases.clear()  # those of the imported suite

USERS = {"store": "db", "people": True, "find": [{"name": "id"}, {"email": "email"}]}
OWNED = {"owner": ["devices.user_name", "sessions.device"]}
INVITED = {"mention": "invites.sender"}
# Cy has no name, and one device of each of the others has no id.
SCHEMA = """
    CREATE TABLE users (name varchar(20) UNIQUE, email varchar(40));
    CREATE TABLE devices (device varchar(20) UNIQUE, user_name varchar(20), label varchar(20),
        FOREIGN KEY (user_name) REFERENCES users (name));
    CREATE TABLE sessions (id int PRIMARY KEY, device varchar(20), FOREIGN KEY (device) REFERENCES devices (device));
    CREATE TABLE invites (code varchar(20) UNIQUE, sender varchar(20), FOREIGN KEY (sender) REFERENCES users (name));
    INSERT INTO users VALUES ('ann', 'ann@x.example'), ('bob', 'bob@x.example'), (NULL, 'cy@x.example'),
        (NULL, 'di@x.example');
    INSERT INTO devices VALUES ('a1', 'ann', 'phone'), (NULL, 'ann', 'old'), ('b1', 'bob', 'phone'),
        (NULL, 'bob', 'old');
    INSERT INTO sessions VALUES (1, 'a1'), (2, 'b1');
    INSERT INTO invites VALUES ('i1', 'ann'), (NULL, 'ann'), (NULL, 'bob');"""


def create(s):
    s.tables = ["users", "devices", "sessions", "invites"]
    s.sql(SCHEMA)
    return s.dump()


def sizes(s):
    return [len(rows) for rows in s.dump().values()]


@case(*ENGINES, long=ALL)
def people_are_exported_erased_and_put_back(s):
    before = create(s)
    s.decide(OWNED, INVITED, users=USERS)
    exported = json.JSONDecoder().raw_decode(s.subject("export", ANN))[0]
    assert sorted(item["label"] for place in exported["places"] for item in place.get("items", [])
                  if "label" in item) == ["old", "phone"], exported
    facts = s.erase(ANN, "email=cy@x.example")
    assert facts["verified"] and facts["deleted"] == 5, facts
    assert sizes(s) == [2, 2, 1, 3] and s.count("devices", "user_name = 'bob'") == 2
    assert s.count("invites", "sender IS NULL") == 2 and s.count("users", "email = 'di@x.example'") == 1
    s.drover("rollback", s.operation, "--yes")
    assert s.dump() == before


@case(*ENGINES, long=ALL)
def people_and_their_rows_are_masked_and_put_back(s):
    before = create(s)
    s.decide(OWNED, INVITED, users=USERS | {"mask": {"email": None}}, devices={"mask": {"label": None}})
    assert s.erase(ANN, "email=cy@x.example")["verified"]
    assert (s.count("users", "email IS NULL"), s.count("devices", "label IS NULL")) == (2, 2)
    assert s.count("devices", "user_name = 'bob' AND label IS NOT NULL") == 2
    s.drover("rollback", s.operation, "--yes")
    assert s.dump() == before


@case("sqlite", "postgres", long=ALL)
def a_hold_on_a_person_keeps_only_their_rows(s):
    create(s)
    s.decide(OWNED, INVITED, users=USERS)
    s.drover("legal-hold", "add", "case", "id=bob", "--map", str(s.map), "--note", "x")
    s.subject("erase", ANN, "email=bob@x.example", "--yes", code=None)
    assert sizes(s) == [3, 2, 1, 3] and s.count("devices", "user_name = 'bob'") == 2


@case("sqlite", long=ALL)
def a_link_without_a_decision_keeps_the_rows_above_it(s):
    create(s)
    s.decide({"owner": "devices.user_name"}, {"undecided": "sessions.device"}, INVITED, users=USERS)
    assert "open links" in s.subject("erase", ANN, "--yes", code=REFUSED)
    s.sql("UPDATE devices SET device = 'a2' WHERE device IS NULL AND user_name = 'ann'")
    assert not s.erase()["verified"]
    assert sizes(s) == [4, 3, 2, 3] and s.count("devices", "device = 'a1'") == 1


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
