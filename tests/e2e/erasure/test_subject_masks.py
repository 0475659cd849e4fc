#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan=^sqlite plain='^(?!sqlite)' long
"""Masks with templates, the time and keys of JSON columns. Usage: BUILD [--long] [NAME...]"""
import datetime
import json
import pathlib
import sys

import paths  # noqa: F401
from harness import ALL, BLOCKED, INPUT, KILLED, REFUSED, case, run_cases
from sql_site import Site
from subject_maps import review

PROFILE = '{"phone":"555 1",  "n": 1.50, "home": {"street": "Elm", "zip": 12}}'


class MaskSite(Site):
    def reset(self):
        document, time = ("jsonb", "timestamptz") if self.dialect == "postgres" else ("json", "timestamp NULL")
        self.sql(f"""
            CREATE TABLE users (id int PRIMARY KEY, email varchar(60) UNIQUE, name varchar(10), tags text,
                                profile {document}, deleted_at {time});
            CREATE TABLE bills (id int PRIMARY KEY, user_id int, payer text,
                                FOREIGN KEY (user_id) REFERENCES users (id));
            INSERT INTO users VALUES (7, 'ann@example.com', 'Ann', 'a', '{PROFILE}', NULL),
                (18, 'bob@example.com', 'deleted-x', 'b', '{{"phone": null}}', '2020-01-15 12:00:00'),
                (19, 'eve@example.com', 'Eve', 'c', '{{"home": [{{"street": "Oak"}}]}}', NULL);
            INSERT INTO bills VALUES (1, 7, 'Ann'), (2, 18, 'Bob'), (3, 19, 'Eve'), (4, 7, NULL);""")

    def mask(self, *masks, where="id < 19", **more):
        return self.drover("sql", "mask", "--url", self.url, "--table", "users", "--where", where, "--yes",
                           *(f"--mask={mask}" for mask in masks), **more)

    def subject(self, place, *words, **more):
        path = pathlib.Path(self.data + ".yaml")
        users = {"store": self.url, "find": [{"email": "email"}, {"id": "id"}], **place}
        path.write_text(json.dumps({"version": 3, "identities": ["email", "id"],
                                    "links": {self.url: [{"owner": "bills.user_id"}]}, "places": {"users": users}}))
        if not more:
            review(f"{self.data}-review", path)
        said = self.drover("subject", *words, "--map", str(path), "--yes", "--json", **more)
        return more or json.JSONDecoder().raw_decode(said)[0]

    def dump(self):
        return self.rows("users"), self.rows("bills")

    def of_ann(self, column):
        return self.rows("users", "id = 7", column)[0]


@case("sqlite", "postgres", "mariadb", long=ALL)
def each_person_gets_their_own_mask_once(s):
    place = {"mask": {"email": {"text": "deleted-{users.id}@example.invalid"}, "name": {"text": "deleted-{id}"},
                      "tags": {"text": '{"a.b": {}}'}, "deleted_at": "now", "profile.phone": None,
                      "profile.home.street": {"text": "é'{users.id}"}},
             "children": {"bills": {"mask": {"payer": {"text": "it's {users.id}%/{bills.id}"}}}}}
    before = s.dump()
    assert s.subject(place, "erase", "email=ann@example.com", "email=bob@example.com")["verdict"]["verified"]
    assert s.rows("users", columns="name") == ["Eve", "deleted-18", "deleted-7"]
    assert s.rows("bills", "payer IS NOT NULL", "payer") == ["Eve", "it's 18%/2", "it's 7%/1"]
    assert (s.of_ann("email"), s.of_ann("tags")) == ("deleted-7@example.invalid", '{"a.b": {}}')
    assert json.loads(s.of_ann("profile")) == {"phone": None, "n": 1.5, "home": {"street": "é'7", "zip": 12}}
    assert abs(datetime.date.fromisoformat(s.of_ann("deleted_at")[:10]) - datetime.date.today()).days <= 1
    assert s.rows("users", "deleted_at < '2021-01-01'", "id") == ["18"]
    masked = s.dump()
    again = s.subject(place, "erase", "id=7")
    assert again["items"]["done"] == 0 and again["verdict"]["verified"], again
    s.subject(place, "replay")
    assert s.dump() == masked
    s.drover("rollback", "1", "--yes")
    assert s.dump() == before


@case("sqlite", long=ALL)
def a_template_may_use_the_reference_that_is_cleared(s):
    before = s.dump()
    place = {"children": {"bills": {"mask": {"user_id": None, "payer": {"text": "user {users.id}"}}}}}
    assert s.subject(place, "erase", "id=7")["verdict"]["verified"]
    assert s.rows("bills", "id = 1 AND user_id IS NULL", "payer") == ["user 7"]
    s.drover("rollback", "1", "--yes")
    assert s.dump() == before


@case("sqlite", long=ALL)
def a_rollback_keeps_later_changes_of_other_keys(s):
    s.mask("profile.phone=random", "profile.home.zip=hash", "deleted_at=now", fault="erase.after=kill", code=KILLED)
    s.drover("run", "1", "--yes")
    profile = json.loads(s.of_ann("profile"))
    assert profile["phone"].startswith("masked-") and profile["home"]["zip"].startswith("masked-")
    s.sql(f"UPDATE users SET profile = '{json.dumps({**profile, 'n': 2})}', deleted_at = '2022-02-02' WHERE id = 7;")
    s.drover("rollback", "1", "--yes", code=BLOCKED)
    assert s.items()["conflicts"] == 1
    assert json.loads(s.of_ann("profile")) == {**json.loads(PROFILE), "n": 2}
    assert s.of_ann("deleted_at").startswith("2022")


@case("sqlite", long=ALL)
def masks_that_do_not_fit_are_refused(s):
    before = s.dump()
    for mask in "name=template:deleted--{id}", "email=template:x{tags}", "name=template:x{idd}", "deleted_at.x=null":
        s.mask(mask, code=REFUSED)
    s.mask("profile.home.street=null", where="id = 19", code=REFUSED)
    for text, code in ("x{user.id}", INPUT), ("x{users.idd}", REFUSED), ("x{users.email}", INPUT):
        s.subject({"mask": {"email": None, "tags": {"text": text}}}, "erase", "id=7", code=code)
    assert s.dump() == before


def open_site(kind, folder):
    return MaskSite(kind, f"{folder}/{kind}")


sys.exit(run_cases(open_site))
