# SPDX-License-Identifier: Apache-2.0
"""Maps, lists of people, and erasures in each SQL engine. Usage: BUILD [--long] [NAME...]"""
import contextlib
import json
import pathlib
import shutil
import subprocess
import sys

from sql_site import DROVER, KILLED, REFUSED, Site  # first, because it finds tests/support
from ports import reserve_port
from sql_cases import ALL, case, run_cases
from tcp_proxy import Rule, TcpProxy

USAGE, INPUT = 2, 4


class SubjectSite(Site):
    def reset(self):
        shutil.rmtree(self.data, ignore_errors=True)
        self.map = pathlib.Path(self.data + ".yaml")

    def write_map(self, places, identities="[email, id]"):
        """The first place is in line 4."""
        self.map.write_text(f"identities: {identities}\nstores: {{db: '{self.url}', r: 'redis://127.0.0.1:1'}}\n"
                            f"places:{places}\n")

    def subject(self, verb, *words, **more):
        return self.drover("subject", verb, "--map", str(self.map), *words, **more)

    def find(self, *words):
        return json.JSONDecoder().raw_decode(self.subject("find", *words, "--json"))[0]

    def counts(self, *words):
        return {place["place"]: place["count"] for place in self.find(*words)["places"] if place["count"]}

    def certificate(self):
        return json.loads(pathlib.Path(self.data, "certificates/op-1.json").read_text())

    def erase_and_undo(self, words, expected):
        """`expected` has the ids that stay in each table."""
        before = {table: self.rows(table) for table in expected}
        self.subject("erase", *words, "--yes")
        assert {table: " ".join(self.rows(table, columns="id")) for table in expected} == expected
        facts = self.certificate()
        self.drover("rollback", "1", "--yes")
        assert {table: self.rows(table) for table in expected} == before
        shutil.rmtree(self.data)
        return facts


def refers(column, table, rule=""):
    return f"FOREIGN KEY ({column}) REFERENCES {table} (id) {rule}"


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
    s.erase_and_undo(["email=jose@x", "email=o'neil@x"], {"names": "2 3 4 6 7"})
    s.write_map("\n  names: {store: db, find: {email: {from: email, ignore_case: true}}}")
    s.erase_and_undo(["email=JOSE@X"], {"names": "3 4 5 6 7"})


@case("postgres")
def a_place_that_could_not_be_counted_passes_no_limit(s):
    s.fill("calls", "id int PRIMARY KEY, caller int", "n, n % 2", 20)
    with contextlib.closing(TcpProxy(s.port)) as proxy:
        proxy.set(Rule("cut_before", rb"count\(\*\), count.*calls", times=1000))
        url = s.url.replace(f":{s.port}/", f":{proxy.port}/") + "?sslmode=disable"
        s.map.write_text(f"identities: [id]\nplaces: {{calls: {{store: '{url}', find: {{caller: id}}}}}}\n")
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
    s.write_map("""
      people: {store: db, find: {id: id}}
      homes: {store: db, find: {id: people.home}}
      visits: {store: db, find: {person: "p-{people.id}"}}""")
    assert s.counts("id=1") == {"people": 1, "homes": 1, "posts": 1, "likes": 2, "visits": 2}
    assert "p-1" not in s.subject("erase", "id=1", "--dry-run", "--json")  # a plan shows no values of rows
    facts = s.erase_and_undo(["id=1"], {"homes": "2", "people": "2 3", "posts": "2", "likes": "2", "visits": "2"})
    assert (facts["deleted"], facts["references_cleared"], facts["verified"]) == (7, 2, True)
    assert ":5:" in s.subject("erase", "id=2", "--yes", code=REFUSED)  # a shared home


@case("sqlite", "postgres", long=ALL)
def invoices_stay_if_a_mask_lets_go_or_their_user_is_masked(s):
    s.sql(f"""CREATE TABLE buyers (id int PRIMARY KEY, email varchar(60) NOT NULL UNIQUE);
        CREATE TABLE bills (id int PRIMARY KEY, buyer int, name varchar(20), {refers("buyer", "buyers")});
        CREATE TABLE tokens (id int PRIMARY KEY, buyer int NOT NULL, {refers("buyer", "buyers")});
        INSERT INTO buyers VALUES (1, 'ann@x'), (2, 'bob@x'); INSERT INTO bills VALUES (1, 1, 'Ann'), (2, 2, 'Bob');
        INSERT INTO tokens VALUES (1, 1), (2, 2);""")
    buyers = "\n  buyers:\n    store: db\n    find: {email: email}\n    "
    for children in ("bills: {action: keep, reason: tax}", "bills: {mask: {name: null}}",
                     "tokens: {mask: {buyer: null}}"):
        s.write_map(f"{buyers}children:\n      {children}")
        assert ":8:" in s.subject("erase", "email=ann@x", "--yes", code=REFUSED)
    s.write_map(f"{buyers}mask: {{email: hash}}\n    children: {{tokens: delete}}")
    facts = s.erase_and_undo(["email=ann@x"], {"buyers": "1 2", "bills": "1 2", "tokens": "2"})
    assert [facts[key] for key in ("deleted", "masked", "kept")] == [1, 1, 1]
    s.write_map(f"{buyers}\n  bills: {{store: db, find: {{buyer: buyers.id}}, mask: {{buyer: null, name: null}}}}")
    s.erase_and_undo(["email=ann@x"], {"buyers": "2", "bills": "1 2", "tokens": "2"})


@case("sqlite", long=ALL)
def a_child_that_is_written_late_is_masked_and_its_parent_goes(s):
    s.sql(f"""CREATE TABLE payers (id int PRIMARY KEY);
        CREATE TABLE slips (id int PRIMARY KEY, payer int, {refers("payer", "payers")});
        INSERT INTO payers VALUES (1); INSERT INTO slips VALUES (1, 1);""")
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


@case("sqlite")
def a_wrong_map_is_refused_with_its_line(s):
    s.sql("CREATE TABLE t (id int PRIMARY KEY, email text); CREATE TABLE u (id int PRIMARY KEY);")
    for place in ("{store: nowhere, find: {id: id}}", "{store: db, find: {nothing: id}}", "{store: db}",
                  "{store: db, table: nothing, find: {id: id}}", "{store: db, find: {id: t.nothing}}",
                  "{store: db, find: {id: phone}}", "{store: db, find: {id: u.id}}", "{store: db, find: {}}",
                  "{store: db, find: {id: {t.id}}}", "{store: db, find: {id: id}, action: keep}",
                  "{store: db, find: {id: id}, action: mask}", "{store: db, find: {id: id}, mask: {nothing: null}}",
                  "{store: db, find: {id: id}, children: {c: {table: t}}}", "{store: db, find: {id: '{id}-{t.id}'}}",
                  "{store: r, patterns: 'user:{id}*'}", "{store: r, patterns: '*{id}'}", "{store: r, keys: plain}",
                  "{store: r, patterns: 'u:{id}?:*'}", "{store: r, keys: '{t.id}{t.email}'}", "{store: r, keys: '{id'}",
                  "{store: 's3://b', prefixes: 'u/{id}-'}", "{store: r, keys: '{id}', mask: {a: null}}"):
        s.write_map(f"\n  t: {{store: db, find: {{id: id}}}}\n  u: {place}")
        assert f"{s.map}:5:" in s.subject("erase", "id=1", "--yes", code=INPUT), place
    assert not pathlib.Path(s.data, "certificates").exists()


@case("sqlite")
def a_list_is_read_as_saved_and_no_message_shows_a_value(s):
    s.sql("CREATE TABLE listed (id int PRIMARY KEY, email text); INSERT INTO listed VALUES (1, 'a@x'), (2, 'b@x');")
    s.write_map("\n  listed: {store: db, find: [{email: email}, {id: id}]}")
    people = pathlib.Path(s.data + ".csv")
    for text, words in (("email\na@x\n\nb@x\nemail\n", ()), (" a@x \r\nb@x", ("--identity", "email")),
                        ('Leavers\n\nName,ID,E-Mail\n"A, B",1,\nC,,b@x\n', ()), ("\ufeffsep=;\nid;x\n1;\n2;\n", ())):
        people.write_text(text)
        found = s.find("--people-from", str(people), *words)
        assert (found["people"], found["found"]) == (2, 2), text
    for text in ("", "email\n", "secret@x\n", "id,email\n1,secret@x,y\n", "id\n1.2E+15\n", "id\n1.0\n",
                 'email\n"secret@x\n', "id,x\n,1\n"):
        people.write_text(text)
        assert "secret" not in s.subject("find", "--people-from", str(people), code=INPUT), text
    for words, code in (((), USAGE), (("secret@x",), USAGE), (("phone=secret",), INPUT), (("email=",), INPUT),
                        (("email=secret@x", "--note", "for Secret@x"), INPUT)):
        assert "secret" not in s.subject("erase", *words, "--yes", code=code).lower(), words


@case("sqlite")
def a_client_needs_no_map_when_its_daemon_has_one(s):
    s.sql("CREATE TABLE served (id int PRIMARY KEY); INSERT INTO served VALUES (1), (2);")
    s.write_map("\n  served: {store: db, find: {id: id}}")
    s.drover("subject", "erase", "id=1", "--yes", code=INPUT)
    folder, address = pathlib.Path(s.data + "-daemon"), f"127.0.0.1:{reserve_port()}"
    folder.mkdir(mode=0o700)
    shutil.copy(s.map, folder / "subject-map.yaml")
    with subprocess.Popen([DROVER, "--data", folder, "serve", "--listen", address],
                          stderr=subprocess.DEVNULL) as daemon:
        try:
            s.drover("subject", "erase", "id=1", "--yes", "--server", f"http://{address}", "--server-wait", "2m")
        finally:
            daemon.terminate()
    assert s.rows("served") == ["2"]


def open_site(kind, folder):
    return SubjectSite(kind, f"{folder}/{kind}")


sys.exit(run_cases(open_site))
