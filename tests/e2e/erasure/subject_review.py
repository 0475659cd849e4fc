# SPDX-License-Identifier: Apache-2.0
"""Cases of test_subject_sql.py: the reviewed schema of a map."""
import contextlib
import html
import json
import pathlib
import shutil
import sqlite3

import paths  # noqa: F401
from harness import ALL, INPUT, case, serving
from subject_verify import erase_around

FOUND = 13
PLACES = """
  rowers: {store: db, find: {email: email}, mask: {email: null%s}, children: {oars: delete}}"""


def named(rows):
    return {f"{row['table']}.{column}" for row in rows for column in row["columns"]}


def check(s, code, key="findings", kind="unreviewed"):
    answer = json.JSONDecoder().raw_decode(s.subject("check", "--json", code=code))[0]
    return named(row for row in answer[key] if row["type"] == kind)


@contextlib.contextmanager
def club(s):
    """Yields the path of the review, and a function that writes the map. That excuses other cases' tables."""
    def write(masks="", *excused):
        excuses = json.dumps({"db": dict.fromkeys([*others, *excused], "no")})
        s.write_map(f"{PLACES % masks}\nnot_personal: {excuses}", reviews_itself=False)
    s.sql("""CREATE TABLE rowers (id int PRIMARY KEY, email varchar(40), seat int);
        CREATE TABLE oars (id int PRIMARY KEY, rower int NOT NULL, FOREIGN KEY (rower) REFERENCES rowers (id));
        CREATE TABLE buoys (id int PRIMARY KEY); CREATE TABLE docks (id int PRIMARY KEY, phone text);
        INSERT INTO rowers VALUES (9001, 'a@row.example', 1), (9002, 'b@row.example', 2);
        INSERT INTO oars VALUES (1, 9001), (2, 9002);""")
    s.link(owner="oars.rower")
    review, others = pathlib.Path(f"{s.map}.reviewed"), []
    write()
    refusal = json.JSONDecoder().raw_decode(s.subject("review", "--json", code=FOUND))[0]
    assert not review.exists()
    assert ("unmapped", "buoys") in {(row["type"], row["table"]) for row in refusal["warnings"]}
    others += [row["table"] for row in refusal["findings"]]
    write()
    try:
        yield review, write
    finally:
        review.unlink(missing_ok=True)
        s.sql("".join(f"DROP TABLE IF EXISTS {t};" for t in ("blades", "races", "oars", "rowers", "buoys", "docks")))


def erase(s):
    return s.erase_and_undo(["email=a@row.example"], {"rowers": "9001 9002", "oars": "2"})


@case("sqlite", "postgres", "mariadb", long=ALL)
def a_migration_that_touches_the_person_needs_a_decision(s):
    with club(s) as (review, write):
        facts = erase(s)
        assert (facts["verified"], facts["schema_reviewed"]) == (False, False)
        assert facts["unmasked"] == [{"place": "rowers", "columns": ["id", "seat"]}]
        s.subject("review")
        s.sql("ALTER TABLE buoys ADD colour int;")
        assert check(s, 0, "warnings", "changed") == {"buoys.colour"} and erase(s)["verified"]
        before = review.read_text().splitlines()
        s.sql("""ALTER TABLE rowers ADD zz text; ALTER TABLE oars ADD yy text; ALTER TABLE docks ADD street text;
            CREATE TABLE blades (n int PRIMARY KEY, FOREIGN KEY (n) REFERENCES oars (id));
            CREATE TABLE races (rower_id int);""")
        new = {"rowers.zz", "oars.yy", "docks.street", "blades.n", "races.rower_id"}
        facts = erase(s)
        assert check(s, FOUND) == named(facts["unreviewed"]) == new
        assert not any(row["verified"] for row in [facts, *facts["places"], *facts["stores"]])
        write(", zz: null", "oars.yy", "races")
        assert check(s, FOUND) == {"docks.street", "blades.n"}
        s.link(owner="oars.rower blades.n")
        write(", zz: null", "oars.yy", "races")
        s.subject("review")
        after, lines_of_a_link = review.read_text().splitlines(), 3
        assert len(after) == len(before) + 9 + lines_of_a_link and set(before) < set(after)
        facts = erase(s)
        assert check(s, 0) == set() and facts["verified"] and facts["schema_reviewed"]


@case("sqlite")
def a_lost_foreign_key_and_a_migration_during_the_erasure_are_noticed(s):
    with club(s) as (review, write):
        s.sql("CREATE TABLE blades (n int PRIMARY KEY REFERENCES oars (id));")
        s.link({"owner": "blades.n", "to": "oars.id"}, owner="oars.rower")
        write()
        s.subject("review")
        facts = erase_around(s, "email=a@row.example", lambda: s.sql(
            "DROP TABLE blades; CREATE TABLE blades (n int PRIMARY KEY); ALTER TABLE rowers ADD `<b>: no` text;"))
        assert (named(facts["unreviewed"]), facts["verified"]) == ({"blades.n", "rowers.<b>: no"}, False)
        page = pathlib.Path(s.data, "certificates/op-1.html").read_text()
        assert "<b>" not in page and "<b>: no" in html.unescape(page)
        s.subject("review")
        review.write_bytes(b"\xef\xbb\xbf" + review.read_bytes().replace(b"\n", b"\r\n"))
        assert check(s, 0) == set()
        review.write_text("db:\n<<<<<<< HEAD\n  a: b\n")
        s.subject("erase", "email=b@row.example", "--yes", code=INPUT)
        review.write_text("other: {}\n")
        assert "rowers.email" not in check(s, FOUND) and "oars.rower" in check(s, FOUND)


@case("sqlite")
def a_daemon_uses_the_review_of_its_own_map_and_of_a_clients(s):
    with club(s) as (review, _):
        s.subject("review")
        s.sql("ALTER TABLE rowers ADD zz text;")
        folder = pathlib.Path(s.data + "-reviewed")
        folder.mkdir(mode=0o700)
        shutil.copy(s.map, folder / "subject-map.yaml")
        shutil.copy(review, folder / "subject-map.yaml.reviewed")
        with serving("--data", folder) as daemon:
            for words in ["email=a@row.example"], ["email=b@row.example", "--map", str(s.map)]:
                said = s.drover("subject", "erase", *words, "--yes", "--json", "--server", daemon.url)
                assert named(json.JSONDecoder().raw_decode(said)[0]["verdict"]["unreviewed"]) == {"rowers.zz"}


@case("sqlite")
def a_place_that_is_lost_or_changed_needs_a_review(s):
    with club(s) as (review, write):
        s.sql("INSERT INTO buoys VALUES (9001);")
        write(", seat: null")
        place = "  buoys: {store: db, find: {id: rowers.id}}\n"
        right = s.map.read_text().replace("  rowers:", place + "  rowers:")
        s.map.write_text(right)
        s.subject("review")
        for old, new, changed in ((place, "", {"buoys.store", "buoys.find", "buoys.action"}),
                                  ("rowers.id", "oars.id", {"buoys.find"}),
                                  (", seat: null", "", {"rowers.mask.seat"}),
                                  ("rowers.id}", "rowers.id}, reason: none, shared: keep", set())):
            s.map.write_text(right.replace(old, new))
            facts = erase(s)
            assert check(s, FOUND if changed else 0) == named(facts["unreviewed"]) == changed
            assert facts["verified"] == (not changed)


@case("sqlite")
def without_foreign_keys_every_new_table_needs_a_decision(s):
    path = s.map.with_name("loose.db")
    with club(s), contextlib.closing(sqlite3.connect(path)) as db:
        db.execute("CREATE TABLE users (id int PRIMARY KEY, email text)")
        s.map.write_text(f"version: 3\nidentities: [email]\nstores: {{db: 'sqlite:{path}'}}\n"
                         "places: {users: {store: db, find: {email: email}}}\n")
        s.subject("review")
        db.execute("CREATE TABLE bags (tag text)")
        assert check(s, FOUND) == {"bags.tag"}
        s.map.write_text(s.map.read_text() + "not_personal: {db: {bags: stock}}\n")
        assert check(s, 0) == set()


@case("sqlite", "postgres", "mariadb", long=ALL)
def a_copy_of_a_masked_value_or_a_login_in_a_new_table_is_not_verified(s):
    def found():
        facts = erase(s)
        assert facts["verified"] == (not facts["still_found"])
        return {row["column"]: row["items"] for row in facts["still_found"]}
    with club(s) as (_, write):
        s.sql("""ALTER TABLE rowers ADD nick varchar(20); ALTER TABLE rowers ADD words text;
            ALTER TABLE rowers ADD motto text; CREATE UNIQUE INDEX by_nick ON rowers (nick);
            UPDATE rowers SET nick = 'Quist', words = 'ann quist, 1', motto = 'Lindquist' WHERE seat = 1;""")
        write(", nick: null")
        s.subject("review")
        assert found() == {"words": 1}
        write(", nick: null", "rowers.words")
        s.sql("CREATE TABLE races (who varchar(20)); INSERT INTO races VALUES ('Lindquist');")
        facts = erase(s)
        assert facts["verified"] and named(facts["changed"]) == {"races.who"}
        s.sql("INSERT INTO races VALUES ('Quist');")
        assert found() == {"who": 1}
