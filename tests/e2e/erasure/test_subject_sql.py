#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""Maps, lists of people, and erasures in each SQL engine. Usage: BUILD [--long] [NAME...]"""
import contextlib
import json
import pathlib
import re
import shutil
import sys

import paths  # noqa: F401
from sql_site import Site
from tcp_proxy import Rule, TcpProxy
import subject_owners  # noqa: F401 (it registers its cases)
import subject_review  # noqa: F401 (it registers its cases)
import subject_verify  # noqa: F401 (it registers its cases)
import subject_wide  # noqa: F401 (it registers its cases)
from harness import ALL, BLOCKED, INPUT, KILLED, REFUSED, SERVERS, USAGE, case, run_cases, serving, start_over
from subject_maps import links, review

NOT_STARTED = INPUT, REFUSED, USAGE  # exit codes


class SubjectSite(Site):
    def reset(self):
        shutil.rmtree(self.data, ignore_errors=True)
        self.map = pathlib.Path(self.data + ".yaml")
        pathlib.Path(f"{self.map}.reviewed").unlink(missing_ok=True)
        self.links, self.reviews_itself, self.is_reviewed = [], False, False

    def link(self, *entries, **names_by_meaning):
        """Sets the links of the following maps; see subject_maps.links."""
        self.links = [*entries, *links(**names_by_meaning)]

    def write_map(self, places, identities="[email, id]", reviews_itself=True):
        """The first place is in line 4. The map is reviewed before an erasure, if it or the schema is new."""
        self.map.write_text(f"identities: {identities}\nstores: {{db: '{self.url}', r: 'redis://127.0.0.1:1'}}\n"
                            f"places:{places}\nversion: 3\nlinks: {json.dumps({'db': self.links})}\n")
        self.reviews_itself, self.is_reviewed = reviews_itself, False

    def sql(self, text, *words, **more):
        if re.search(r"\b(CREATE|ALTER|DROP)\b", text):
            self.is_reviewed = False
        return super().sql(text, *words, **more)

    def subject(self, verb, *words, **more):
        if verb == "erase" and self.reviews_itself and not self.is_reviewed and more.get("code") not in NOT_STARTED:
            review(f"{self.data}-review", self.map)
            self.is_reviewed = True
        return self.drover("subject", verb, "--map", str(self.map), *words, **more)

    def find(self, *words):
        return json.JSONDecoder().raw_decode(self.subject("find", *words, "--json"))[0]

    def counts(self, *words):
        return {place["place"]: place["count"] for place in self.find(*words)["places"] if place["count"]}

    def certificate(self):
        return json.loads(pathlib.Path(self.data, "certificates/op-1.json").read_text())

    def erase_and_undo(self, words, expected):
        """`expected` has the ids that stay in each table. Returns the certificate, and removes the data folder."""
        before = {table: self.rows(table) for table in expected}
        self.subject("erase", *words, "--yes")
        assert {table: " ".join(self.rows(table, columns="id")) for table in expected} == expected
        facts = self.certificate()
        expected_back = self.preview_rollback()["items"]["undone"]
        self.drover("rollback", "1", "--yes")
        assert self.items()["undone"] == expected_back
        assert {table: self.rows(table) for table in expected} == before
        shutil.rmtree(self.data)
        return facts

    def open_links(self, staying, *words):
        """Erases, checks that all rows of the tables `staying` stay, and rolls back.

        Returns the open links, and removes the data folder."""
        facts = self.erase_and_undo(words, {table: " ".join(self.rows(table, columns="id")) for table in staying})
        assert not facts["verified"]
        return {row["link"] for row in facts["open_links"]}

    def preview_rollback(self, code=0):
        return json.loads(self.drover("rollback", "1", "--dry-run", "--json", code=code))

    def roll_back_as_foreseen(self, code=0):
        """Returns [undone, conflicts, misfits, left_out], which the dry run must have too."""
        names = "undone", "conflicts", "misfits", "left_out"
        preview = self.preview_rollback(code)["items"]
        self.drover("rollback", "1", "--yes", code=code)
        items = self.items()
        assert [items[name] for name in names] == [preview[name] for name in names], (items, preview)
        return [items[name] for name in names]


def refers(column, table, rule=""):
    return f"FOREIGN KEY ({column}) REFERENCES {table} (id) {rule}"


def warned_of(preview):
    return " ".join(one.get("warning", "") for one in preview["differences"])


# ---- the rollback of an erasure ----

@case("postgres", "mariadb", long=SERVERS)
def a_dry_rollback_expects_the_parents_of_other_parts(s):
    s.sql(f"""CREATE TABLE golfers (id int PRIMARY KEY, email varchar(40));
        CREATE TABLE clubs (id int PRIMARY KEY);
        CREATE TABLE cards (id int PRIMARY KEY, golfer int NOT NULL, email varchar(40), club int,
                            {refers("golfer", "golfers")}, {refers("club", "clubs")});
        CREATE TABLE stamps (id int PRIMARY KEY, card int NOT NULL, {refers("card", "cards")});
        CREATE TABLE seats (id int PRIMARY KEY, club int NOT NULL, email varchar(40), {refers("club", "clubs")});
        INSERT INTO golfers VALUES (1, 'a@x'), (2, 'b@x'); INSERT INTO clubs VALUES (1), (2), (3);
        INSERT INTO cards SELECT id, id, email, id + 1 FROM golfers; INSERT INTO stamps SELECT id, id FROM cards;
        INSERT INTO seats SELECT id, 1, email FROM golfers WHERE id = 1;""")
    tables = "golfers", "cards", "seats"
    s.link(owner="cards.golfer stamps.card", unrelated="cards.club seats.club")
    s.write_map("".join(f"\n  {table}: {{store: db, find: {{email: email}}}}" for table in tables), "[email]")
    s.erase_and_undo(["email=a@x"], {"golfers": "2", "cards": "2", "stamps": "2", "seats": ""})
    s.subject("erase", "email=a@x", "--yes")
    s.sql("DELETE FROM clubs WHERE id = 1;")
    preview = s.preview_rollback(code=BLOCKED)
    assert (preview["items"]["undone"], preview["items"]["misfits"]) == (3, 1), preview
    s.sql("DELETE FROM clubs WHERE id = 2;")
    preview = s.preview_rollback(code=BLOCKED)
    assert "cards" in warned_of(preview), preview
    assert s.kind == "postgres" or preview["items"]["misfits"] == 3, preview  # it names only the first key that fails


@case("postgres", "mariadb", long=SERVERS)
def a_dry_rollback_tries_references_that_were_cleared_or_masked(s):
    s.sql(f"""CREATE TABLE riders (id int PRIMARY KEY, email varchar(40));
        CREATE TABLE mopeds (id int PRIMARY KEY, rider int NOT NULL, email varchar(40), follows int,
                            {refers("rider", "riders")}, {refers("follows", "mopeds")});
        CREATE TABLE fares (id int PRIMARY KEY, rider int, {refers("rider", "riders")});
        INSERT INTO riders VALUES (1, 'a@x'), (2, 'b@x'); INSERT INTO mopeds VALUES (1, 1, 'a@x', NULL);
        INSERT INTO mopeds VALUES (2, 2, 'b@x', 1), (3, 2, 'b@x', 1); INSERT INTO fares VALUES (1, 1), (2, 2);""")
    s.link(owner="mopeds.rider fares.rider", mention="mopeds.follows")
    s.write_map("""
      riders: {store: db, find: {email: email}}
      mopeds: {store: db, find: {email: email}}
      fares: {store: db, find: {rider: riders.id}, mask: {rider: null}}""", "[email]")
    s.erase_and_undo(["email=a@x"], {"riders": "2", "mopeds": "2 3", "fares": "1 2"})
    s.subject("erase", "email=a@x", "--yes")
    assert "fares" in warned_of(s.preview_rollback())
    s.sql("ALTER TABLE mopeds ADD CHECK (id <> 3 OR follows IS NULL);")
    preview = s.preview_rollback(code=BLOCKED)
    s.drover("rollback", "1", "--yes", code=BLOCKED)
    assert preview["items"]["misfits"] == s.items()["misfits"] == 1, preview


@case("sqlite", "postgres", "mariadb", long=ALL)
def a_rollback_links_nothing_to_a_strangers_row(s):
    s.sql(f"""CREATE TABLE campers (id int PRIMARY KEY, email varchar(40));
        CREATE TABLE huts (id int PRIMARY KEY, street varchar(20) UNIQUE);
        CREATE TABLE nights (id int PRIMARY KEY, camper int, hut int, {refers("camper", "campers")},
                            {refers("hut", "huts")});
        CREATE TABLE leases (id int PRIMARY KEY, email varchar(40));
        CREATE TABLE rents (id int PRIMARY KEY, email varchar(40), lease int NOT NULL, {refers("lease", "leases")});
        CREATE TABLE dues (id int PRIMARY KEY, rent int NOT NULL, {refers("rent", "rents")});
        INSERT INTO campers VALUES (1, 'a@x'); INSERT INTO huts VALUES (1, 'one'), (2, 'two');
        INSERT INTO nights SELECT id, 1, id FROM huts; INSERT INTO leases SELECT id, 'a@x' FROM huts;
        INSERT INTO rents SELECT id, email, id FROM leases; INSERT INTO dues SELECT id, id FROM rents;""")
    s.link(owner="nights.camper rents.lease dues.rent", mention="nights.hut")
    s.write_map("""
      campers: {store: db, find: {email: email}}
      nights: {store: db, find: {camper: campers.id}, mask: {camper: null, hut: null}}
      huts: {store: db, find: {id: nights.hut}}
      leases: {store: db, find: {email: email}}
      rents: {store: db, find: {email: email}}""", "[email]")
    tables = "huts", "nights", "leases", "rents", "dues"
    before = [s.rows(table) for table in tables]
    s.subject("erase", "email=a@x", "--yes")

    # Strangers have the keys of a hut and a lease.
    s.sql("INSERT INTO huts VALUES (1, 'stranger'); INSERT INTO leases VALUES (1, 'stranger');")
    assert s.roll_back_as_foreseen(code=BLOCKED) == [6, 5, 0, 0]
    assert s.rows("nights", "hut = 1") == s.rows("rents", "lease = 1") == []
    assert "5 items" in json.loads(s.drover("subject", "list", "--json"))["erasures"][0]["caveat"]
    assert "5 items" in s.drover("subject", "finalize", "1", code=REFUSED)

    # The keys are free again, but a stranger has the street of the hut.
    s.sql("DELETE FROM leases WHERE id = 1;")
    s.sql("UPDATE huts SET id = 3, street = 'one' WHERE id = 1;")
    assert s.roll_back_as_foreseen(code=BLOCKED) == [9, 2, 0, 0]

    # Nothing is in the way.
    s.sql("DELETE FROM huts WHERE id <> 2;")
    assert s.roll_back_as_foreseen() == [11, 0, 0, 0]
    assert [s.rows(table) for table in tables] == before
    s.drover("subject", "finalize", "1")


LOAF_LINKS = {"crumbs": "loaf", "seeds": "crumb", "dockets": "loaf", "wrappers": "code", "crusts": "loaf"}


def erase_a_baker(s):
    """Each table of LOAF_LINKS is a part of its own, and its rows 1 and 2 belong to the loaves 1 and 2."""
    s.sql(f"""
        CREATE TABLE bakers (id int PRIMARY KEY, email varchar(40));
        CREATE TABLE loaves (id int PRIMARY KEY, baker int, code varchar(9) UNIQUE, {refers("baker", "bakers")});
        CREATE TABLE crumbs (id int PRIMARY KEY, loaf int, email varchar(40));
        CREATE TABLE seeds (id int PRIMARY KEY, crumb int);
        CREATE TABLE dockets (id int PRIMARY KEY, loaf int);
        CREATE TABLE wrappers (id int PRIMARY KEY, email varchar(40), code varchar(9),
                               FOREIGN KEY (code) REFERENCES loaves (code));
        CREATE TABLE crusts (id int PRIMARY KEY, email varchar(40), loaf int,
                             FOREIGN KEY (loaf) REFERENCES loaves (ID));
        INSERT INTO bakers VALUES (1, 'a@x'), (2, 'b@x'); INSERT INTO loaves VALUES (1, 1, 'one'), (2, 1, 'two');
        INSERT INTO crumbs SELECT id, id, NULL FROM loaves; INSERT INTO seeds SELECT id, id FROM crumbs;
        INSERT INTO dockets SELECT id, id FROM loaves; INSERT INTO wrappers SELECT id, 'a@x', code FROM loaves;
        INSERT INTO crusts SELECT id, 'a@x', id FROM loaves;""")
    s.link(owner="loaves.baker wrappers.code crusts.loaf")
    s.write_map("""
      bakers: {store: db, find: {email: email}}
      loaves: {store: db, find: {baker: bakers.id}}
      crumbs: {store: db, find: [{loaf: loaves.id}, {email: email}]}
      seeds: {store: db, find: {crumb: crumbs.id}}
      dockets: {store: db, find: {loaf: loaves.id}, mask: {loaf: null}}
      wrappers: {store: db, find: {email: email}}
      crusts: {store: db, find: {email: email}}""", "[email]")
    before = [s.rows(table) for table in ("loaves", *LOAF_LINKS)]
    s.subject("erase", "email=a@x", "--yes")
    return before


@case("sqlite", "postgres", "mariadb", long=ALL)
def a_rollback_gives_a_stranger_nothing_by_any_kind_of_link(s):
    for change, remedy, is_gone in (
            ("INSERT INTO loaves VALUES (1, 2, 'new');", "DELETE FROM loaves WHERE baker = 2;", False),
            ("INSERT INTO loaves VALUES (3, 2, 'one');", "DELETE FROM loaves WHERE baker = 2;", False),
            ("ALTER TABLE loaves RENAME TO breads;", "ALTER TABLE breads RENAME TO loaves;", True)):
        start_over(s)
        before = erase_a_baker(s)
        s.sql(change)
        for _ in range(2):
            counts = s.roll_back_as_foreseen(BLOCKED)
            assert counts == ([1, 0, 12, 0] if is_gone else [7, 6, 0, 0]), counts
            for table, column in LOAF_LINKS.items():
                assert s.rows(table, f"{column} IS NOT NULL", columns="id") == ([] if is_gone else ["2"]), table
        s.sql(remedy)
        assert s.roll_back_as_foreseen() == [13, 0, 0, 0]
        assert [s.rows(table) for table in ("loaves", *LOAF_LINKS)] == before


@case("sqlite", "postgres", "mariadb", long=ALL)
def a_rollback_gives_the_next_owner_of_the_persons_id_nothing(s):
    erase_a_baker(s)
    s.sql("INSERT INTO bakers VALUES (1, 'c@x');")
    assert s.roll_back_as_foreseen(code=BLOCKED)[3] == 10
    assert not any(s.rows(table, f"{column} IS NOT NULL") for table, column in LOAF_LINKS.items())


@case("sqlite", "postgres", "mariadb", long=ALL)
def a_rollback_follows_binary_keys_and_leaves_a_strangers_row_alone(s):
    binary, value = {"postgres": ("bytea", "'\\x017f'"), "sqlite": ("blob", "x'017f'")}.get(
        s.kind, ("varbinary(2)", "x'017f'"))
    s.sql(f"""CREATE TABLE anglers (id int PRIMARY KEY, email varchar(40) UNIQUE, phone varchar(9));
        CREATE TABLE piers (id int PRIMARY KEY); CREATE TABLE reels (id int PRIMARY KEY, angler int);
        CREATE TABLE boats (id {binary} PRIMARY KEY, angler int, pier int, reel int,
                            {refers("pier", "piers", "ON DELETE SET NULL")},
                            {refers("reel", "reels", "ON DELETE SET NULL")});
        CREATE TABLE oars (id int PRIMARY KEY, boat varchar(9));
        CREATE TABLE hails (id int PRIMARY KEY, phone varchar(9));
        INSERT INTO anglers VALUES (1, 'a@x', '555 1234'); INSERT INTO piers VALUES (1);
        INSERT INTO reels VALUES (1, 1);
        INSERT INTO boats VALUES ({value}, 1, 1, 1); INSERT INTO oars VALUES (1, '017f');
        INSERT INTO hails VALUES (1, '555 1234');""")
    s.link(mention="boats.pier boats.reel")
    s.write_map("""
      anglers: {store: db, find: {email: email}}
      hails: {store: db, find: {phone: anglers.phone}}
      boats: {store: db, find: {angler: anglers.id}}
      reels: {store: db, find: {angler: anglers.id}}
      piers: {store: db, find: {id: boats.pier}}
      oars: {store: db, find: {boat: {from: boats.id, as: hex}}}""", "[email]")
    tables = "anglers", "hails", "boats", "reels", "piers", "oars"
    before = [s.rows(table) for table in tables]
    s.subject("erase", "email=a@x", "--yes")
    s.sql("INSERT INTO anglers VALUES (2, 'a@x', NULL);")  # she is back, and nobody can take her phone number
    s.drover("rollback", "1", "--yes", code=BLOCKED)
    assert [len(s.rows(table)) for table in tables] == [1, 1, 0, 0, 1, 0]
    s.sql(f"DELETE FROM anglers; INSERT INTO boats VALUES ({value}, 2, NULL, NULL);")
    s.drover("rollback", "1", "--yes", code=BLOCKED)
    assert not s.rows("boats", "pier IS NOT NULL OR reel IS NOT NULL") + s.rows("oars")
    s.sql("DELETE FROM boats;")
    s.drover("rollback", "1", "--yes")
    assert [s.rows(table) for table in tables] == before


@case("sqlite", "postgres", "mariadb", long=ALL)
def a_second_rollback_knows_the_rows_that_came_back_and_have_changed(s):
    s.sql("""CREATE TABLE skiers (id int PRIMARY KEY, email varchar(40), logins int);
        CREATE TABLE lifts (id char(4) PRIMARY KEY, skier int, rides int);
        CREATE TABLE stubs (id int PRIMARY KEY, lift varchar(4)); INSERT INTO skiers VALUES (1, 'a@x', 0);
        INSERT INTO lifts VALUES ('a', 1, 0), ('b', 1, 0); INSERT INTO stubs VALUES (1, 'a'), (2, 'b');""")
    s.write_map("""
      skiers: {store: db, find: {email: email}}
      lifts: {store: db, find: {skier: skiers.id}}
      stubs: {store: db, find: {lift: lifts.id}}""", "[email]")
    s.subject("erase", "email=a@x", "--yes")
    s.sql("INSERT INTO stubs VALUES (1, 'x'), (2, 'x');")
    assert s.roll_back_as_foreseen(code=BLOCKED) == [3, 2, 0, 0]
    s.sql("""UPDATE skiers SET logins = 1; UPDATE lifts SET rides = 1; DELETE FROM stubs;
        DELETE FROM lifts WHERE id = 'b'; INSERT INTO lifts VALUES ('b', 2, 0);""")
    assert s.roll_back_as_foreseen(code=BLOCKED) == [1, 4, 0, 0]
    assert s.rows("stubs", columns="lift") == ["a"]


@case("postgres", long=ALL)
def a_mask_that_writes_no_reference_is_undone_without_its_parent(s):
    s.sql(f"""CREATE TABLE payees (id int PRIMARY KEY, email varchar(40) UNIQUE);
        CREATE TABLE quotes (id int PRIMARY KEY, payee int, name varchar(9),
                             {refers("payee", "payees", "ON DELETE SET NULL")});
        INSERT INTO payees VALUES (1, 'a@x'); INSERT INTO quotes VALUES (1, 1, 'Ann');""")
    s.link(owner="quotes.payee")
    s.write_map("""
      payees: {store: db, find: {email: email}}
      quotes: {store: db, find: {payee: payees.id}, mask: {name: null}}""", "[email]")
    s.subject("erase", "email=a@x", "--yes")
    s.sql("INSERT INTO payees VALUES (2, 'a@x');")
    s.drover("rollback", "1", "--yes", code=BLOCKED)
    assert s.rows("quotes", "payee IS NULL", columns="name") == ["Ann"]


# ---- what an erasure finds ----

@case("sqlite", "postgres", "mariadb", long=ALL)
def equal_means_equal_in_every_collation(s):
    loose = " COLLATE NOCASE" if s.kind == "sqlite" else ""
    s.sql(f"""CREATE TABLE names (id int PRIMARY KEY, email varchar(40){loose}, code varchar(9));
        INSERT INTO names VALUES (1, 'jose@x', '4'), (2, 'Jose@x', '4abc'), (3, 'josé@x', '04'), (4, 'jose@x ', ''),
                                 (5, 'o''neil@x', NULL), (6, '', '1'), (7, NULL, '1abc');""")
    s.write_map("\n  names: {store: db, find: [{email: email}, {id: id}]}"
                "\n  coded: {store: db, table: names, find: {code: {from: id, as: integer}}}")
    assert s.counts("id=4abc", "id=04", "email=%", "email=' OR ''='", "email=\\") == {}
    assert s.counts("id=1") == {"names": 1, "coded": 1}
    s.erase_and_undo(["email=jose@x", "email=o'neil@x"], {"names": "2 3 4 7"})  # 6 has the id of 1 as its code
    s.write_map("\n  names: {store: db, find: {email: {from: email, ignore_case: true}}}")
    s.erase_and_undo(["email=JOSE@X"], {"names": "3 4 5 6 7"})


@case("postgres")
def a_place_that_could_not_be_counted_passes_no_limit(s):
    s.fill("calls", "id int PRIMARY KEY, caller int", "n, n % 2", 20)
    with contextlib.closing(TcpProxy(s.port)) as proxy:
        proxy.set(Rule("cut_before", rb"count\(\*\), count.*calls", times=1000))
        url = s.url.replace(f":{s.port}/", f":{proxy.port}/") + "?sslmode=disable"
        s.map.write_text(f"version: 3\nidentities: [id]\nplaces: {{calls: {{store: '{url}', find: {{caller: id}}}}}}\n")
        assert "--max-items" in s.subject("erase", "id=1", "--max-items", "5", "--yes", code=REFUSED)
        assert len(s.rows("calls")) == 20
        s.subject("erase", "id=1", "--yes")
    assert s.rows("calls", columns="DISTINCT caller") == ["0"]


@case("sqlite", "postgres", long=ALL)
def other_people_stay_and_parents_go_after_their_children(s):
    s.sql(f"""CREATE TABLE homes (id int PRIMARY KEY);
        CREATE TABLE people (id int PRIMARY KEY, home int NOT NULL, boss int, {refers("home", "homes")},
                             {refers("boss", "people", "ON DELETE CASCADE")});
        CREATE TABLE posts (id int PRIMARY KEY, author int NOT NULL, answers int, {refers("author", "people")},
                            {refers("answers", "posts")});
        CREATE TABLE likes (id int, post int, {refers("post", "posts")});
        CREATE TABLE visits (id int, person varchar(9));
        INSERT INTO homes VALUES (1), (2); INSERT INTO people VALUES (1, 1, NULL), (2, 2, 1), (3, 2, 2);
        INSERT INTO posts VALUES (1, 1, NULL), (2, 2, 1); INSERT INTO likes VALUES (1, 1), (1, 1), (2, 2);
        INSERT INTO visits VALUES (1, 'p-1'), (1, 'p-1'), (2, 'p-11');""")
    s.link(owner="posts.author likes.post", mention="people.home people.boss posts.answers")
    s.write_map("""
      people: {store: db, find: {id: id}}
      homes: {store: db, find: {id: people.home}}
      visits: {store: db, find: {person: "p-{people.id}"}}""")
    assert s.counts("id=1") == {"people": 1, "homes": 1, "posts": 1, "likes": 2, "visits": 2}
    assert "p-1" not in s.subject("erase", "id=1", "--dry-run", "--json")  # a plan shows no values of rows
    facts = s.erase_and_undo(["id=1"], {"homes": "2", "people": "2 3", "posts": "2", "likes": "2", "visits": "2"})
    assert (facts["deleted"], facts["references_cleared"], facts["verified"]) == (7, 2, True)
    s.erase_and_undo(["id=2"], {"homes": "1 2", "people": "1 3"})  # a shared home


def create_buyers(s):
    """Ann and Bob each have a bill and a token."""
    s.sql(f"""CREATE TABLE buyers (id int PRIMARY KEY, email varchar(60) NOT NULL UNIQUE);
        CREATE TABLE bills (id int PRIMARY KEY, buyer int, name varchar(20), {refers("buyer", "buyers")});
        CREATE TABLE tokens (id int PRIMARY KEY, buyer int NOT NULL, {refers("buyer", "buyers")});
        INSERT INTO buyers VALUES (1, 'ann@x'), (2, 'bob@x'); INSERT INTO bills VALUES (1, 1, 'Ann'), (2, 2, 'Bob');
        INSERT INTO tokens VALUES (1, 1), (2, 2);""")
    s.link(owner="bills.buyer tokens.buyer")


BUYERS = "\n  buyers:\n    store: db\n    find: {email: email}\n    "


@case("sqlite", "postgres", long=ALL)
def a_child_that_stays_must_be_able_to_lose_its_parent(s):
    create_buyers(s)
    for children in ("bills: {action: keep, reason: tax}", "bills: {mask: {name: null}}",
                     "tokens: {mask: {buyer: null}}"):
        s.write_map(f"{BUYERS}children:\n      {children}")
        assert ":8:" in s.subject("erase", "email=ann@x", "--yes", code=REFUSED)


@case("sqlite", "postgres", long=ALL)
def the_children_of_a_masked_person_go_unless_the_map_keeps_them(s):
    create_buyers(s)
    s.write_map(f"{BUYERS}mask: {{email: hash}}\n    children: {{bills: {{action: keep, reason: tax}}}}")
    facts = s.erase_and_undo(["email=ann@x"], {"buyers": "1 2", "bills": "1 2", "tokens": "2"})
    assert [facts[key] for key in ("deleted", "masked", "kept")] == [1, 1, 1]


@case("sqlite", "postgres", long=ALL)
def a_child_stays_if_its_mask_clears_the_reference(s):
    create_buyers(s)
    s.write_map(f"{BUYERS}\n  bills: {{store: db, find: {{buyer: buyers.id}}, mask: {{buyer: null, name: null}}}}")
    s.erase_and_undo(["email=ann@x"], {"buyers": "2", "bills": "1 2", "tokens": "2"})


@case("postgres", "mariadb", long=SERVERS)
def a_held_person_outlasts_purges_and_erasures_until_the_release(s):
    s.sql(f"""CREATE TABLE divers (id int PRIMARY KEY, email varchar(40));
        CREATE TABLE dives (id int PRIMARY KEY, diver int NOT NULL, {refers("diver", "divers", "ON DELETE CASCADE")});
        CREATE TABLE depths (id int PRIMARY KEY, dive int NOT NULL, {refers("dive", "dives")});
        INSERT INTO divers VALUES (1, 'a@x'), (2, 'b@x'), (3, 'c@x'); INSERT INTO dives SELECT id, id FROM divers;""")
    s.link(owner="dives.diver depths.dive")
    s.write_map("\n  divers: {store: db, find: {email: email}}", "[email]")
    s.drover("legal-hold", "add", "case", "email=a@x", "--map", str(s.map), "--note", "x")
    s.sql("INSERT INTO dives VALUES (4, 1); INSERT INTO depths SELECT id, id FROM dives;")
    s.subject("erase", "email=a@x", "email=b@x", "--yes")
    purge = "sql", "purge", "--url", s.url, "--where", "id > 0", "--allow-all", "--yes", "--table"
    s.drover(*purge, "depths")
    s.drover(*purge, "divers", "--with-children")
    tables = "divers", "dives", "depths"
    assert [s.rows(table, columns="id") for table in tables] == [["1"], ["1", "4"], ["1", "4"]]
    s.drover("legal-hold", "release", "case")
    s.subject("replay", "--finish", "1", "--yes")
    assert not any(s.rows(table) for table in tables)


@case("sqlite", long=ALL)
def a_child_that_is_written_late_is_masked_and_its_parent_goes(s):
    s.sql(f"""CREATE TABLE payers (id int PRIMARY KEY);
        CREATE TABLE slips (id int PRIMARY KEY, payer int, {refers("payer", "payers")});
        INSERT INTO payers VALUES (1); INSERT INTO slips VALUES (1, 1);""")
    s.link(owner="slips.payer")
    s.write_map("\n  payers: {store: db, find: {id: id}, children: {slips: {mask: {payer: null}}}}")
    s.subject("erase", "id=1", "--yes", code=KILLED, fault="child.planned=kill")
    assert "drover run 1" in s.subject("erase", "id=1", "--yes", code=REFUSED)
    s.sql("INSERT INTO slips VALUES (2, 1);")
    s.drover("run", "1")
    assert (s.rows("payers"), s.rows("slips", "payer = 1"), s.certificate()["masked"]) == ([], [], 2)


@case("postgres")
def values_come_from_arrays_json_and_pairs_in_any_type(s):
    token = "00112233-4455-6677-8899-aabbccddeeff"
    s.sql(f"""CREATE SCHEMA "Other";
        CREATE TABLE accounts (tenant int, id int, token uuid, files int[], prefs jsonb, PRIMARY KEY (tenant, id));
        CREATE TABLE "Other".files (id int PRIMARY KEY); CREATE TABLE devices (id text PRIMARY KEY);
        CREATE TABLE keys (id int PRIMARY KEY, token bytea);
        CREATE TABLE notes (id int, tenant int, account int, is_own bool, PRIMARY KEY (id, tenant))
            PARTITION BY HASH (tenant);
        CREATE TABLE notes_all PARTITION OF notes FOR VALUES WITH (MODULUS 1, REMAINDER 0);
        INSERT INTO accounts VALUES (1, 2, '{token}', '{{1,NULL,2}}', '{{"on": [{{"id": "a"}}, {{"id": ""}}]}}'),
                                    (2, 1, '{token}', NULL, NULL), (1, 1, NULL, '{{3}}', NULL);
        INSERT INTO "Other".files VALUES (1), (2), (3); INSERT INTO devices VALUES ('a'), (''), ('b');
        INSERT INTO keys VALUES (1, '\\x{token.replace("-", "")}'), (2, '');
        INSERT INTO notes VALUES (1, 1, 2, true), (2, 2, 1, true), (3, 1, 1, true), (4, 1, 2, false);""")
    s.write_map("""
      accounts: {store: db, find: {token: token}}
      files: {store: db, table: Other.files, find: {id: accounts.files}}
      devices: {store: db, find: {id: accounts.prefs.on.id}}
      keys: {store: db, find: {token: accounts.token}}
      notes: {store: db, find: {tenant: accounts.tenant, account: accounts.id}, when: {is_own: true}}""", "[token]")
    s.erase_and_undo([f"token={token.upper()}"],
                     {"accounts": "1", '"Other".files': "3", "devices": " b", "keys": "2", "notes": "3 4"})


# ---- rows of other people ----

def shared(found):
    return {place["place"]: place["shared"] for place in found["places"] if place["shared"]}


FORUM = f"""CREATE TABLE users (id int PRIMARY KEY, email varchar(40), invited_by int, {refers("invited_by", "users")});
    CREATE TABLE topics (id int PRIMARY KEY, user_id int NOT NULL, editor_id int, body varchar(20),
                         {refers("user_id", "users")}, {refers("editor_id", "users")});
    CREATE TABLE replies (id int PRIMARY KEY, topic_id int NOT NULL, user_id int NOT NULL, body varchar(20),
                          {refers("topic_id", "topics", "ON DELETE CASCADE")}, {refers("user_id", "users")});
    CREATE TABLE follows (id int PRIMARY KEY, fan int NOT NULL, star int NOT NULL,
                          {refers("fan", "users")}, {refers("star", "users")});
    CREATE TABLE letters (id int PRIMARY KEY, sender int NOT NULL, receiver int NOT NULL, body varchar(20),
                          {refers("sender", "users")}, {refers("receiver", "users")});
    INSERT INTO users VALUES (1, 'ann@x', NULL), (2, 'bob@x', 1), (3, 'cy@x', NULL), (4, 'di@x', NULL);
    INSERT INTO topics VALUES (1, 1, 2, 'of ann'), (2, 2, 1, 'of bob');
    INSERT INTO replies VALUES (1, 1, 1, 'of ann'), (2, 2, 1, 'of ann'); INSERT INTO follows VALUES (1, 3, 1);"""
USERS = "\n  users:\n    store: db\n    find: {email: email}\n    "
OWNERS, MENTIONS = "topics.user_id replies.user_id follows.fan follows.star", "topics.editor_id users.invited_by"
SHARED = "replies.topic_id letters.sender letters.receiver"
# Bob replies to Ann's topic, and Ann writes to Di.
ROWS_OF_OTHERS = "INSERT INTO replies VALUES (3, 1, 2, 'of bob'); INSERT INTO letters VALUES (1, 1, 4, 'to di');"


@case("sqlite", "postgres", long=ALL)
def a_row_that_only_mentions_the_person_stays(s):
    s.sql(FORUM)
    s.link(owner=f"{OWNERS} {SHARED}", mention=MENTIONS)
    s.write_map(USERS + "children: {topics: delete, replies: delete}")
    assert "of bob" not in s.subject("export", "email=ann@x")
    assert json.loads(s.subject("erase", "email=ann@x", "--dry-run", "--json", "--quiet"))["layout"]["others"] == 2
    s.erase_and_undo(["email=ann@x"], {"users": "2 3 4", "topics": "2", "replies": "", "follows": ""})


@case("sqlite", "postgres", long=ALL)
def rows_of_others_go_only_if_the_map_says_so(s):
    s.sql(FORUM + ROWS_OF_OTHERS)
    s.link(owner=f"{OWNERS} letters.sender letters.receiver", erase="replies.topic_id", mention=MENTIONS)
    s.write_map(USERS)
    assert shared(s.find("email=ann@x")) == {"letters": 1}
    report = s.subject("export", "email=ann@x")
    assert "of bob" not in report and "to di" not in report
    assert "shared: erase" in s.subject("erase", "email=ann@x", "--dry-run")
    assert s.open_links(["users", "letters"], "email=ann@x") == {"letters.sender"}
    s.link(owner=OWNERS, erase=SHARED, mention=MENTIONS)
    s.write_map(USERS)
    report = s.subject("export", "email=ann@x")
    assert "of bob" not in report and "to di" in report
    s.erase_and_undo(["email=ann@x"], {"users": "2 3 4", "topics": "2", "replies": "", "letters": ""})


@case("sqlite", "postgres", long=ALL)
def owners_in_the_map_decide_whose_a_row_is(s):
    s.sql(FORUM + ROWS_OF_OTHERS)
    s.link(owner=OWNERS, erase="replies.topic_id letters.receiver", mention=f"{MENTIONS} letters.sender")
    s.write_map(USERS)
    assert s.open_links(["users", "letters"], "email=ann@x") == {"letters.sender"}  # a mention that cannot be NULL
    s.sql("UPDATE letters SET receiver = 1;")
    s.erase_and_undo(["email=ann@x"], {"users": "2 3 4", "letters": ""})
    s.link(owner=f"{OWNERS} users.invited_by", erase=SHARED, mention="topics.editor_id")
    s.write_map(USERS)
    assert s.open_links(["users"], "email=ann@x") == {"users.invited_by"}
    s.link(owner=OWNERS, erase=f"{SHARED} users.invited_by", mention="topics.editor_id")
    s.write_map(USERS)
    s.erase_and_undo(["email=ann@x"], {"users": "3 4", "topics": ""})


@case("sqlite", "mariadb", long=ALL)
def a_mask_of_mentions_clears_only_the_column_that_names_the_person(s):
    s.sql(f"""CREATE TABLE agents (id int PRIMARY KEY); INSERT INTO agents VALUES (1), (2);
        CREATE TABLE tickets (id int PRIMARY KEY, assigned_to int, closed_by int, body varchar(20),
                              {refers("assigned_to", "agents")}, {refers("closed_by", "agents")});
        CREATE TABLE pages (id int PRIMARY KEY, made_by int, changed_by int, body varchar(20));
        INSERT INTO tickets VALUES (1, 1, 2, 'of others'), (2, 2, 1, 'of others');
        INSERT INTO pages VALUES (1, 1, 2, 'of others'), (2, 2, 1, 'of others');""")
    s.link(mention="tickets.assigned_to tickets.closed_by")
    s.write_map("""
      agents: {store: db, find: {id: id}}
      pages: {store: db, find: [{made_by: agents.id}, {changed_by: id}], mask: {made_by: null, changed_by: null}}""")
    assert "of others" not in s.subject("export", "id=1")
    s.subject("erase", "id=1", "--yes")
    assert s.rows("tickets", "assigned_to IS NULL AND closed_by = 2", "id") == ["1"]
    assert s.rows("tickets", "assigned_to = 2 AND closed_by IS NULL", "id") == ["2"]
    assert s.rows("pages", "made_by IS NULL AND changed_by = 2", "id") == ["1"]
    assert s.rows("pages", "made_by = 2 AND changed_by IS NULL", "id") == ["2"]


@case("sqlite", "postgres", long=ALL)
def what_others_share_stays_until_the_map_decides(s):
    s.sql(f"""CREATE TABLE sites (id int PRIMARY KEY); INSERT INTO sites VALUES (1), (2), (3);
        CREATE TABLE clients (id int PRIMARY KEY, email varchar(40), site int, avatar varchar(20),
                              {refers("site", "sites")});
        CREATE TABLE sales (id int PRIMARY KEY, client_id int, email varchar(40), ship_to int,
                            {refers("ship_to", "sites")});
        CREATE TABLE carts (id int PRIMARY KEY, client_id int); CREATE TABLE images (id varchar(20) PRIMARY KEY);
        INSERT INTO clients VALUES (1, 'ann@x', 1, 'default'), (2, 'bob@x', 2, 'default'), (3, 'cy@x', 3, 'cy');
        INSERT INTO sales VALUES (1, 0, 'ann@x', NULL), (2, 0, 'guest@x', NULL), (3, 2, 'ann@x', 1), (4, 3, 'x', 3);
        INSERT INTO carts VALUES (1, 0), (2, 1), (3, 2); INSERT INTO images VALUES ('default'), ('cy');""")
    s.link(mention="clients.site sales.ship_to")
    places = """
      clients: {store: db, find: [{email: email}, {id: id}]}
      sales: {store: db, find: [{client_id: clients.id}, {email: email}]}
      sites: {store: db, find: {id: clients.site}}
      carts: {store: db, find: [{client_id: id}, {client_id: sales.client_id}]}
      images: {store: db, find: {id: clients.avatar}%s}"""
    s.write_map(places % "")
    found = s.find("id=1")
    assert shared(found) == {"sales": 1, "sites": 1, "carts": 1, "images": 1} and found["others"] == 1
    assert shared(s.find("id=0", "email=guest@x")) == {"carts": 1}
    s.erase_and_undo(["id=1"], {"clients": "2 3", "sales": "2 3 4", "sites": "1 2 3", "carts": "1 3",
                                "images": "cy default"})
    s.erase_and_undo(["id=3"], {"clients": "1 2", "sales": "1 2 3", "sites": "1 2", "images": "default"})
    s.erase_and_undo(["id=1", "id=2"], {"sales": "2 4", "sites": "3", "carts": "1", "images": "cy"})
    s.write_map(places % ", shared: erase")
    s.erase_and_undo(["id=1"], {"images": "cy"})


def create_members(s):
    """The members 2 and 3 share an address, and 4 has none."""
    s.sql("""CREATE TABLE members (id int PRIMARY KEY, email varchar(40));
        CREATE TABLE mails (id int PRIMARY KEY, email varchar(40));
        INSERT INTO members VALUES (1, 'ann@m'), (2, 'family@m'), (3, 'family@m'), (4, NULL);
        INSERT INTO mails VALUES (1, 'ANN@m'), (2, 'family@m');""")
    s.write_map("""
      members: {store: db, find: [{email: email}, {id: id}]}
      mails: {store: db, find: {email: {from: email, ignore_case: true}}}""")


@case("sqlite", long=ALL)
def a_request_that_finds_two_people_is_refused(s):
    create_members(s)
    for words in (["email=family@m"], ["email=ann@m", "id=2"]):
        for verb in ("find", "export"):
            s.subject(verb, *words, code=REFUSED)
        s.subject("erase", *words, "--yes", code=REFUSED)
    found = s.find("email=family@m", "email=ann@m")
    assert (found["refused"], found["found"], found["not_found"]) == ([1], 1, [])


@case("sqlite", long=ALL)
def a_person_gets_the_identities_of_their_row_unless_others_share_them(s):
    create_members(s)
    assert s.erase_and_undo(["id=1"], {"members": "2 3 4", "mails": "2"})["verified"]
    assert s.erase_and_undo(["id=4"], {"members": "1 2 3"})["verified"]
    assert not s.erase_and_undo(["id=2"], {"members": "1 3 4", "mails": "1 2"})["verified"]
    s.erase_and_undo(["id=2", "id=3"], {"members": "1 4", "mails": "1"})


@case("sqlite", "postgres", "mariadb", long=ALL)
def a_map_names_relations_json_paths_and_several_types(s):
    s.sql(f"""CREATE TABLE patrons (id int PRIMARY KEY, email varchar(40));
        CREATE TABLE loans (id int PRIMARY KEY, patron int, lent_by int);
        CREATE TABLE events (id int PRIMARY KEY, data {"text" if s.kind == "sqlite" else "json"});
        CREATE TABLE stars (id int PRIMARY KEY, kind varchar(9), target int);
        INSERT INTO patrons VALUES (1, 'zoë@x'), (2, 'bob@x'); INSERT INTO loans VALUES (1, 1, 2), (2, 2, 1);
        INSERT INTO events VALUES (1, '{{"to": [{{"email": "zoë@x"}}]}}'), (2, '{{"from": {{"email": "zoë@x"}}}}');
        INSERT INTO stars VALUES (1, 'User', 1), (2, 'Admin', 1), (3, 'Post', 1);""")
    s.link({"owner": "loans.patron", "to": "patrons.id"}, {"mention": "loans.lent_by", "to": "patrons.id"})
    s.write_map("""
      patrons: {store: db, find: {id: id}}
      events: {store: db, find: {data.to.email: patrons.email}}
      stars: {store: db, find: {target: patrons.id}, when: {kind: [User, Admin]}}""")
    facts = s.erase_and_undo(["id=1"], {"patrons": "2", "loans": "2", "events": "2", "stars": "3"})
    assert facts["references_cleared"] == 1


@case("sqlite")
def no_second_way_leads_to_somebody_elses_row(s):
    s.sql("""CREATE TABLE guests (id int PRIMARY KEY, email text, flat int REFERENCES flats);
        CREATE TABLE flats (id int PRIMARY KEY, guest_id int NOT NULL REFERENCES guests);
        CREATE TABLE staff (id int PRIMARY KEY, email text);
        CREATE TABLE gifts (id int PRIMARY KEY, guest_id int REFERENCES guests ON DELETE SET NULL, email text);
        INSERT INTO guests VALUES (1, 'a@g', NULL), (2, 'b@g', 5), (3, 'c@g', 5); INSERT INTO flats VALUES (5, 2);
        INSERT INTO staff VALUES (1, 'boss@g'); INSERT INTO gifts VALUES (1, 2, 'a@g'), (2, NULL, 'a@g');""")
    s.link(owner="flats.guest_id", mention="guests.flat gifts.guest_id")
    s.write_map("""
      guests: {store: db, find: [{email: email}, {id: id}]}
      staff: {store: db, find: [{email: email}, {id: id}]}
      gifts: {store: db, find: {email: email}}
      flats: {store: db, find: {id: guests.flat}, shared: keep}""")
    s.erase_and_undo(["email=a@g"], {"guests": "2 3", "staff": "1", "gifts": "1"})
    assert s.open_links(["guests", "flats"], "email=b@g") == {"flats.guest_id"}


# ---- older archives ----

def purge(s, table, where, *options):
    s.drover("sql", "purge", "--url", s.url, "--table", table, "--where", where, "--allow-scan", "--yes", *options)


@case("sqlite", "postgres", long=ALL)
def an_older_archive_gives_a_mention_back_as_null_and_outlasts_the_erasure(s):
    s.sql(f"""CREATE TABLE clerks (id int PRIMARY KEY); INSERT INTO clerks VALUES (1), (2);
        CREATE TABLE cases (id int PRIMARY KEY, assigned_to int, {refers("assigned_to", "clerks")});
        INSERT INTO cases VALUES (1, 1), (2, 1), (3, 1), (4, 2), (5, 2);""")
    s.link(mention="cases.assigned_to")
    s.write_map("\n  clerks: {store: db, find: {id: id}}")
    purge(s, "cases", "id < 3")
    purge(s, "cases", "id < 5", "--with-children")
    number = json.JSONDecoder().raw_decode(s.subject("erase", "id=1", "--yes", "--json"))[0]["id"]
    s.drover("archive", "find", "--table", "cases", "--key", "4")
    s.drover("subject", "finalize", str(number), "--yes")
    for operation in "21":
        s.drover("rollback", operation, "--yes")
    assert s.rows("cases", "assigned_to IS NULL", "id") == ["1", "2", "3"] and len(s.rows("cases")) == 5


def create_students(s):
    s.sql("""CREATE TABLE students_old (id int PRIMARY KEY, email text);
        CREATE TABLE marks (id int PRIMARY KEY, of_id int);
        INSERT INTO students_old VALUES (1, 'a@s'), (2, 'b@s'), (3, 'c@s'); INSERT INTO marks VALUES (1, 1), (2, 2);""")
    s.write_map("""
      pupils: {store: db, table: students_old, find: [{email: email}, {id: id}]}
      marks: {store: db, find: {of_id: pupils.id}}""")


@case("sqlite")
def a_repeated_request_changes_nothing(s):
    create_students(s)
    for _ in range(2):
        s.subject("erase", "email=a@s", "--yes")
    s.drover("rollback", "1", "--yes")
    assert (len(s.rows("students_old")), len(s.rows("marks"))) == (3, 2)


@case("sqlite")
def an_archived_person_leads_to_their_live_rows(s):
    create_students(s)
    for _ in range(2):  # earlier requests, of which the first is undone, must not change the result
        s.subject("erase", "email=a@s", "--yes")
    s.drover("rollback", "1", "--yes")
    purge(s, "students_old", "id < 3")
    s.sql("INSERT INTO students_old VALUES (2, 'new@s');")
    s.subject("erase", "email=a@s", "email=b@s", "--yes")
    assert s.rows("marks", columns="id") == ["2"]  # that id has a new owner


@case("sqlite")
def a_reused_id_is_not_the_same_person(s):
    s.sql("""CREATE TABLE pupils (id int PRIMARY KEY, email text);
        CREATE TABLE essays (id int PRIMARY KEY, pupil_id int REFERENCES pupils);
        INSERT INTO pupils VALUES (1, 'other@p'), (2, 'first@p'); INSERT INTO essays VALUES (1, 2);""")
    s.link(owner="essays.pupil_id")
    s.write_map("\n  pupils: {store: db, find: [{email: email}, {id: id}]}")
    purge(s, "pupils", "id = 2", "--with-children", "--accept=deleted-children:essays.pupil_id")
    s.sql("INSERT INTO pupils VALUES (2, 'second@p');")
    s.subject("erase", "id=2", "--yes")
    s.drover("rollback", "1", "--yes")
    s.subject("replay", "--yes")
    assert (s.rows("pupils", "id = 2", "email"), len(s.rows("essays"))) == (["first@p"], 1)


@case("sqlite", long=ALL)
def the_time_of_creation_tells_an_older_address_from_an_earlier_owner(s):
    kind = {"postgres": "timestamptz", "sqlite": "text"}.get(s.kind, "timestamp(3) NULL")
    s.sql(f"""CREATE TABLE subscribers (id int PRIMARY KEY, email text, created_at {kind});
        CREATE TABLE renewals (id int PRIMARY KEY, subscriber_id int, {refers("subscriber_id", "subscribers")});""")
    s.link(owner="renewals.subscriber_id")
    s.write_map("\n  subscribers: {store: db, find: [{email: email}, {id: id}]}")
    first, backdated = "'2020-05-01 10:00:00.250'", "'2019-01-01 00:00:00'"
    for way, created, is_theirs in (("restore", first, True), ("restore", "'2020-05-01 10:00:00'", True),
                                    ("restore", backdated, False), ("restore", "NULL", False),
                                    ("restore and purge", first, True), ("restore and purge", backdated, False),
                                    ("rollback", "NULL", True), ("rollback", backdated, False),
                                    ("mask", first, True), ("mask", backdated, False)):
        s.sql(f"""DELETE FROM renewals; DELETE FROM subscribers;
            INSERT INTO subscribers VALUES (1, 'bob@m', NULL), (2, 'old@m', {first});
            INSERT INTO renewals VALUES (1, 2);""")
        shutil.rmtree(s.data, ignore_errors=True)
        purge(s, "renewals", "id = 1", "--allow-all")
        if way == "mask":
            s.drover("sql", "mask", "--url", s.url, "--table", "subscribers", "--where", "id > 0", "--allow-scan",
                     "--allow-all", "--mask", "email=null", "--yes")
        else:
            purge(s, "subscribers", "id > 0", "--allow-all")
            s.drover(way.split()[0], "2", *["id=1"] * (way != "rollback" and not is_theirs), "--yes")
        s.sql(f"DELETE FROM subscribers WHERE id = 2; INSERT INTO subscribers VALUES (2, 'new@m', {created});")
        if "purge" in way:
            purge(s, "subscribers", "id = 2")
        s.subject("erase", "email=new@m", "--yes")
        texts = [s.drover("archive", "show", op, "--json") for op in "12"]
        shown = [len(json.JSONDecoder().raw_decode(text)[0]["rows"]) for text in texts]
        assert shown == ([0, 1] if is_theirs else [1, 2]), (way, created, shown)


# ---- maps and lists of people ----

@case("sqlite")
def a_wrong_map_is_refused_with_its_line(s):
    s.sql("CREATE TABLE t (id int PRIMARY KEY, email text); CREATE TABLE u (id int PRIMARY KEY);")
    for place in ("{store: nowhere, find: {id: id}}", "{store: db, find: {nothing: id}}", "{store: r}",
                  "{store: db, table: nothing, find: {id: id}}", "{store: db, find: {id: t.nothing}}",
                  "{store: db, find: {id: phone}}", "{store: db, find: {id: u.id}}", "{store: db, find: {}}",
                  "{store: db, find: {id: {t.id}}}", "{store: db, find: {id: id}, action: keep}",
                  "{store: db, find: {id: id}, action: mask}", "{store: db, find: {id: id}, mask: {nothing: null}}",
                  "{store: db, find: {id: id}, children: {c: {}}}", "{store: db, find: {id: '{id}-{t.id}'}}",
                  "{store: r, patterns: 'user:{id}*'}", "{store: r, patterns: '*{id}'}", "{store: r, keys: plain}",
                  "{store: r, patterns: 'u:{id}?:*'}", "{store: r, keys: '{t.id}{t.email}'}", "{store: r, keys: '{id'}",
                  "{store: 's3://b', prefixes: 'u/{id}-'}", "{store: r, keys: '{id}', mask: {a: null}}",
                  "{store: db, find: {id: id}, owners: nothing}", "{store: db, find: {id: id}, shared: perhaps}",
                  "{store: db, find: {id: id}, relations: [{column: id, of: t, references: [id, email]}]}",
                  "{store: r, keys: '{id}', mentions: a}", "{store: 'manticore://127.0.0.1', find: {id: id}}"):
        s.write_map(f"\n  t: {{store: db, find: {{id: id}}}}\n  u: {place}")
        assert f"{s.map}:5:" in s.subject("erase", "id=1", "--yes", code=INPUT), place
    assert not pathlib.Path(s.data, "certificates").exists()


def create_listed(s):
    s.sql("CREATE TABLE listed (id int PRIMARY KEY, email text); INSERT INTO listed VALUES (1, 'a@x'), (2, 'b@x');")
    s.write_map("\n  listed: {store: db, find: [{email: email}, {id: id}]}")


@case("sqlite")
def a_list_is_read_as_a_spreadsheet_saves_it(s):
    create_listed(s)
    people = pathlib.Path(s.data + ".csv")
    for text, words in (("email\na@x\n\nb@x\nemail\n", ()), (" a@x \r\nb@x", ("--identity", "email")),
                        ("Email Address\na@x\nb@x\n", ()),
                        ('Leavers\n\nName,ID,E-Mail\n"A, B",1,\nC,,b@x\n', ()), ("\ufeffsep=;\nid;x\n1;\n2;\n", ())):
        people.write_text(text)
        found = s.find("--people-from", str(people), *words)
        assert (found["people"], found["found"]) == (2, 2), text


@case("sqlite")
def the_message_for_a_wrong_list_shows_no_value(s):
    create_listed(s)
    people = pathlib.Path(s.data + ".csv")
    for text in ("", "email\n", "secret@x\n", "id,email\n1,secret@x,y\n", "id\n1.2E+15\n", "id\n1.0\n",
                 'email\n"secret@x\n', "id,x\n,1\n"):
        people.write_text(text)
        assert "secret" not in s.subject("find", "--people-from", str(people), code=INPUT), text


@case("sqlite")
def the_message_for_a_wrong_request_shows_no_value(s):
    create_listed(s)
    for words, code in (((), USAGE), (("secret@x",), USAGE), (("phone=secret",), INPUT), (("email=",), INPUT),
                        (("email=secret@x", "--note", "for Secret@x"), INPUT)):
        assert "secret" not in s.subject("erase", *words, "--yes", code=code).lower(), words


@case("sqlite")
def a_client_needs_no_map_when_its_daemon_has_one(s):
    s.sql("CREATE TABLE served (id int PRIMARY KEY); INSERT INTO served VALUES (1), (2);")
    s.write_map("\n  served: {store: db, find: {id: id}}")
    s.drover("subject", "erase", "id=1", "--yes", code=INPUT)
    folder = pathlib.Path(s.data + "-daemon")
    folder.mkdir(mode=0o700)
    shutil.copy(s.map, folder / "subject-map.yaml")
    with serving("--data", folder) as daemon:
        s.drover("subject", "erase", "id=1", "--yes", "--server", daemon.url, "--server-wait", "2m")
    assert s.rows("served") == ["2"]


def open_site(kind, folder):
    return SubjectSite(kind, f"{folder}/{kind}")


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
