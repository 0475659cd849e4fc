# SPDX-License-Identifier: Apache-2.0
"""Cases of test_subject_sql.py: the independent search before the certificate."""
import json

import paths  # noqa: F401
from harness import ALL, BLOCKED, INPUT, KILLED, case


def found(facts):
    return {(row["table"].split(".")[1], row["column"]): row["items"] for row in facts["still_found"]}


@case("sqlite", "postgres", "mariadb", long=ALL)
def values_that_the_map_misses_are_counted_and_not_certified(s):
    s.sql(f"""CREATE TABLE students (id int PRIMARY KEY, email varchar(60));
        CREATE TABLE notices (id int PRIMARY KEY, to_email varchar(60), student_id int, github_student_id int);
        CREATE TABLE hooks (id int PRIMARY KEY, payload json);
        INSERT INTO students VALUES (1, 'zoë@v.example'), (2, 'bob@v.example');
        INSERT INTO notices VALUES (1, ' ZOË@V.example ', 1, 1), (2, 'Zoë <zoë@v.example>, x@y', 2, 1),
            (3, 'jozoë@v.example', 11, 1), (4, 'zoë@v.example.org', NULL, 1), (5, 'a.zoë@v.example', NULL, 1);
        INSERT INTO hooks VALUES (1, '{{"to": ["zo{chr(92) * (2 if s.dialect == "mariadb" else 1)}u00eb@v.example"]}}'),
                                 (2, '{{"to": "bob@v.example.org"}}');""")
    s.write_map("\n  students: {store: db, find: [{email: email}, {id: id}]}")
    expected = {("notices", "to_email"): 2, ("notices", "student_id"): 1, ("hooks", "payload"): 1}
    said = s.subject("erase", "id=1", "--yes", "--quiet", "--json")
    facts = s.certificate()
    assert (found(facts), facts["verified"], facts["not_searched"]) == (expected, False, [])
    assert json.JSONDecoder().raw_decode(said)[0]["verdict"]["still_found"] == facts["still_found"]
    assert "not verified" in said and "Verified" not in facts["result"] and "v.example" not in said + str(facts)
    s.drover("rollback", "1", "--yes")
    many = [f"email=nobody{n}@v.example" for n in range(30)]  # so the columns are read in full
    s.reset()
    s.write_map("\n  students: {store: db, find: [{email: email}, {id: id}]}")
    assert found(s.erase_and_undo(["email=zoë@v.example", *many], {"students": "2"})) == expected
    s.sql("DROP TABLE notices; DROP TABLE hooks;")
    assert s.erase_and_undo(["id=1"], {"students": "2"})["verified"]


@case("sqlite", long=ALL)
def kept_rows_may_hold_the_id_but_not_the_address(s):
    s.sql("""CREATE TABLE patients (id int PRIMARY KEY, email varchar(60));
        CREATE TABLE receipts (id int PRIMARY KEY, patient_id int, email varchar(60));
        INSERT INTO patients VALUES (1, 'ann@k.example'), (2, 'bob@k.example'), (3, 'eve@k.example');
        INSERT INTO receipts VALUES (1, 1, 'ann@k.example'), (2, 2, NULL);""")
    s.write_map("""
      patients: {store: db, find: [{email: email}, {id: id}]}
      receipts: {store: db, find: {patient_id: patients.id}, action: keep, reason: tax}""")
    assert s.erase_and_undo(["id=2"], {"patients": "1 3"})["verified"]
    facts = s.erase_and_undo(["id=1"], {"patients": "2 3"})
    assert (found(facts), facts["verified"], facts["still_found"][0]["kept"]) == (
        {("receipts", "email"): 1}, False, True)
    people = s.map.with_suffix(".csv")
    people.write_text("id,email\n1,bob@k.example\n3,\n")
    s.subject("erase", "--people-from", str(people), "--yes", code=BLOCKED)
    assert (s.certificate()["refused"], s.certificate()["verified"]) == ([{"position": 1}], False)
    assert s.rows("patients", columns="id") == ["1", "2"]


@case("postgres")
def a_table_that_cannot_be_read_in_full_is_not_taken_for_empty(s):
    s.sql("""CREATE SCHEMA guarded; CREATE TABLE guarded.users (id int PRIMARY KEY, email text);
        CREATE TABLE guarded.hidden (email text); CREATE TABLE guarded.closed (email text);
        INSERT INTO guarded.users VALUES (1, 'ann@x'); INSERT INTO guarded.hidden VALUES ('ann@x');
        ALTER TABLE guarded.hidden ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
        CREATE TABLE guarded.versions (name text); REVOKE ALL ON guarded.closed, guarded.versions FROM CURRENT_USER;""")
    s.write_map("\n  users: {store: db, database: guarded, find: {email: email}}")
    facts = s.erase_and_undo(["email=ann@x"], {"guarded.users": ""})
    assert [row["table"] for row in facts["not_searched"]] == ["guarded.closed", "guarded.hidden"]
    assert [row["table"] for row in facts["partly_searched"]] == ["guarded.versions"]
    assert not facts["verified"]


def erase_around(s, person, change):
    """Calls `change` just before the independent search, and returns the certificate."""
    s.subject("erase", person, "--yes", code=KILLED, fault="subject.searching=kill")
    change()
    s.drover("run", "1")
    return s.certificate()


@case("sqlite", "postgres", "mariadb", long=ALL)
def an_address_is_found_in_any_text(s):
    s.sql(f"""CREATE TABLE boarders (id int PRIMARY KEY, email varchar(60)); CREATE TABLE digits (n int);
        CREATE TABLE admin_log (object_repr varchar(200), bemerkung text, cc text{"[]" * (s.kind == "postgres")});
        CREATE TABLE big_mails (id int PRIMARY KEY, line text); CREATE TABLE big_plain (id int PRIMARY KEY, line text);
        INSERT INTO boarders VALUES (1, 'ann@t.example');
        INSERT INTO admin_log VALUES ('Ann@T.example', 'wrote to ann@t.example.', '{{ann@t.example}}'),
                                     ('/?q=to+Ann%40t.example&x', '/?next=%3Fe%3Dann%2540t%2Eexample', NULL),
                                     ('joann@t.example', 'ann, joann%40t.example %4', NULL);
        INSERT INTO digits VALUES {", ".join(f"({n})" for n in range(101))};
        INSERT INTO big_plain SELECT 101 * a.n + b.n, 'text' FROM digits a, digits b;
        INSERT INTO big_mails SELECT id, 'to bob@t.example' FROM big_plain;
        INSERT INTO big_mails VALUES (20000, 'to ann@t.example');
        INSERT INTO big_plain VALUES (20000, 'beyond the sample: ann@t.example');""")
    s.write_map("\n  boarders: {store: db, find: {email: email}}")
    facts = s.erase_and_undo(["email=ann@t.example"], {"boarders": ""})
    s.sql("DROP TABLE admin_log; DROP TABLE big_mails; DROP TABLE big_plain; DROP TABLE digits;")
    assert found(facts) == {("admin_log", "object_repr"): 2, ("admin_log", "bemerkung"): 2, ("admin_log", "cc"): 1,
                            ("big_mails", "line"): 1, ("big_plain", "line"): 1}, facts
    assert (facts["verified"], facts["not_searched"], facts["partly_searched"]) == (False, [], [])


@case("sqlite", long=("sqlite", "postgres"))
def free_text_that_was_not_read_is_not_verified(s):
    s.sql("""CREATE TABLE sailors (id int PRIMARY KEY, email text); INSERT INTO sailors VALUES (1, 'ann@s.example');
        CREATE TABLE huge_log AS WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 1000000)
            SELECT CAST('up' AS text) AS state, CAST('' AS text) AS line FROM n;""")
    verdicts = []
    for excused in ("other", "huge_log.state", "huge_log.state: a word, huge_log.line", "huge_log"):
        s.write_map("\n  sailors: {store: db, find: {email: email}}\nnot_personal: {db: {%s: machines}}" % excused)
        facts = s.erase_and_undo(["email=ann@s.example"], {"sailors": ""})
        assert [(row["table"].split(".")[1], row["columns"]) for row in facts["partly_searched"]] == [("huge_log", 2)]
        verdicts.append((facts["verified"], facts["stores"][0]["verified"]))
    s.sql("DROP TABLE huge_log;")
    assert verdicts == [(False, False), (False, False), (True, True), (True, True)]


@case("sqlite", "postgres", "mariadb", long=ALL)
def an_id_that_cannot_occur_by_chance_is_found_under_any_name(s):
    ann, bob = "6f1c2a9e-0b7d-4c55-9a31-d2e8f4b6a701", "0d4e7b12-93af-4e60-8c27-5b1a9f3c6e02"
    key = "uuid" if s.kind == "postgres" else "varchar(36)"
    s.sql(f"""CREATE TABLE pilots (id {key} PRIMARY KEY); INSERT INTO pilots VALUES ('{ann}'), ('{bob}');
        CREATE TABLE flights (id int PRIMARY KEY, wer {key}, path text, crew json);
        CREATE TABLE fees (id int PRIMARY KEY, payer {key}, copy text); CREATE TABLE tens (n int);
        CREATE TABLE big_legs (id int, wer {key}); CREATE TABLE big_keys (id varchar(36) PRIMARY KEY, line text);
        INSERT INTO flights VALUES (1, '{ann}', '/files/{ann.upper()}.pdf', '["{ann}"]'),
                                   (2, '{bob}', 'a{ann} {ann}0', '["{bob}"]');
        INSERT INTO fees VALUES (1, '{ann}', '{ann}');
        INSERT INTO tens VALUES {", ".join(f"({n})" for n in range(101))};
        INSERT INTO big_legs SELECT 100000 + 101 * a.n + b.n, '{bob}' FROM tens a, tens b;
        INSERT INTO big_keys SELECT replace('{bob[:30]}#', '#', tail), 'text' FROM
            (SELECT CAST(id AS char(6)) AS tail FROM big_legs) ids;
        INSERT INTO big_legs VALUES (1, '{ann}');""")
    s.write_map("""
      pilots: {store: db, find: {id: id}}
      fees: {store: db, find: {payer: pilots.id}, action: keep, reason: tax}""")
    facts = s.erase_and_undo([f"id={ann}"], {"pilots": bob})
    s.sql("".join(f"DROP TABLE {name};" for name in ("flights", "fees", "tens", "big_legs", "big_keys")))
    assert found(facts) == {("flights", "wer"): 1, ("flights", "path"): 1, ("flights", "crew"): 1,
                            ("big_legs", "wer"): 1}, facts
    assert (facts["verified"], facts["not_searched"], facts["partly_searched"]) == (False, [], [])


@case("sqlite", "postgres", "mariadb", long=ALL)
def a_binary_id_is_found_under_any_name(s):
    kind = {"postgres": "bytea", "mariadb": "binary(16)"}.get(s.dialect, "blob")
    literal = "'\\x{}'" if kind == "bytea" else "x'{}'"
    ann, bob = literal.format("00ff" * 8), literal.format("00fe" * 8)
    s.sql(f"""CREATE TABLE divers (id {kind} PRIMARY KEY, email varchar(60)); CREATE TABLE dives (wer {kind});
        INSERT INTO divers VALUES ({ann}, 'ann@d.example'); INSERT INTO dives VALUES ({ann}), ({bob});""")
    s.write_map("\n  divers: {store: db, people: true, find: {email: email}}")
    facts = s.erase_and_undo(["email=ann@d.example"], {})
    s.sql("DROP TABLE dives;")
    assert found(facts) == {("dives", "wer"): 1}, facts


@case("sqlite", "postgres", "mariadb", long=ALL)
def an_id_counts_only_next_to_its_type(s):
    s.sql("""CREATE TABLE applicants (id int PRIMARY KEY); INSERT INTO applicants VALUES (1), (2);
        CREATE TABLE stickers (id int PRIMARY KEY, kind varchar(9), live boolean, target varchar(9));
        CREATE TABLE clips (owner_type varchar(20), owner_id int);
        INSERT INTO clips VALUES ('Applicant', 1), ('Applicant', 2), ('Post', 1);
        INSERT INTO stickers VALUES (1, 'A', true, '1'), (2, 'Post', true, '1'), (3, 'A', false, '1'),
                                    (4, 'A', true, '11'), (5, 'b', true, '1');""")
    s.write_map("""
      applicants: {store: db, find: {id: id}}
      stickers: {store: db, find: {target: applicants.id}, when: {kind: [A, B], live: true}}""")
    facts = s.erase_and_undo(["id=1"], {"stickers": "2 3 4 5"})
    s.sql("DROP TABLE clips;")
    assert found(facts) == {("stickers", "target"): 1, ("clips", "owner_id"): 1}, facts


@case("sqlite", "postgres", "mariadb", long=ALL)
def only_the_rows_that_the_map_keeps_count_as_kept(s):
    s.sql("""CREATE TABLE candidates (id int PRIMARY KEY, email varchar(60));
        CREATE TABLE fees (id int, part varchar(9), candidate_id int, email varchar(60), memo text,
                           PRIMARY KEY (id, part));
        INSERT INTO candidates VALUES (1, 'ann@f.example');
        INSERT INTO fees VALUES (1, 'a', 1, NULL, 'ann@f.example'), (1, 'b', NULL, 'ann@f.example', NULL);""")
    s.write_map("""
      candidates: {store: db, find: {email: email}}
      fees: {store: db, find: {candidate_id: candidates.id}, action: keep, reason: tax}""")
    facts = s.erase_and_undo(["email=ann@f.example"], {"candidates": ""})
    assert {row["column"]: row["kept"] for row in facts["still_found"]} == {"email": False, "memo": True}, facts


@case("sqlite", "postgres", "mariadb", long=ALL)
def a_table_or_column_of_the_map_that_is_gone_is_not_searched(s):
    s.sql("""CREATE TABLE lodgers (id int PRIMARY KEY); INSERT INTO lodgers VALUES (1);
        CREATE TABLE stays (id int PRIMARY KEY, who int); CREATE TABLE meals (id int PRIMARY KEY, who int);""")
    s.write_map("""
      lodgers: {store: db, find: {id: id}}
      stays: {store: db, find: {who: lodgers.id}}
      meals: {store: db, find: {who: lodgers.id}}""")
    facts = erase_around(s, "id=1", lambda: s.sql(
        "ALTER TABLE stays RENAME TO old_stays; ALTER TABLE meals RENAME COLUMN who TO eater;"))
    assert [row["table"].split(".")[1] for row in facts["not_searched"]] == ["meals", "stays"], facts
    assert not facts["verified"]


@case("mariadb", long=("mysql",))
def a_table_of_the_map_that_the_login_no_longer_sees_is_not_searched(s):
    login = "'{}'@'{}'".format(*s.sql("SELECT CURRENT_USER();").strip().split("@"))
    s.admin(f"""CREATE DATABASE annex; CREATE TABLE annex.users (id int PRIMARY KEY);
        GRANT ALL ON annex.* TO {login};""")
    s.write_map("\n  users: {store: db, database: annex, find: {id: id}}")
    facts = erase_around(s, "id=1", lambda: s.admin(f"REVOKE ALL ON annex.* FROM {login};"))
    assert ([row["table"] for row in facts["not_searched"]], facts["verified"]) == (
        ["annex.*", "annex.users"], False), facts


@case("sqlite", long=ALL)
def an_id_is_found_under_the_name_of_a_role_and_after_its_row_is_gone(s):
    s.sql("""CREATE TABLE wp_users (id int PRIMARY KEY); CREATE TABLE wp_usermeta (id int PRIMARY KEY, user_id int);
        CREATE TABLE wp_posts (id int PRIMARY KEY, post_author int, is_owner int, creator_id int);
        CREATE TABLE wp_creators (id int PRIMARY KEY); INSERT INTO wp_users VALUES (1), (3);
        INSERT INTO wp_usermeta VALUES (1, 1), (2, 2); INSERT INTO wp_posts VALUES (1, 2, 1, 1);""")
    s.write_map("""
      wp_users: {store: db, find: {id: id}}
      wp_usermeta: {store: db, find: {user_id: wp_users.id}}""")
    facts = s.erase_and_undo(["id=1", "id=2"], {"wp_usermeta": ""})
    s.sql("DROP TABLE wp_posts; DROP TABLE wp_usermeta;")
    assert {key for key in found(facts) if key[0].startswith("wp_")} == {("wp_posts", "post_author")}, facts


@case("sqlite", "postgres", long=ALL)
def a_personal_row_that_only_the_person_refers_to_is_listed(s):
    s.sql("""CREATE TABLE personas (id int PRIMARY KEY, display_name text);
        CREATE TABLE doors (id int PRIMARY KEY, street text); CREATE TABLE sizes (id int PRIMARY KEY, label text);
        CREATE TABLE countries (id int PRIMARY KEY, phone_code text);
        CREATE TABLE shippers (id int PRIMARY KEY, persona_id int, country_id int,
            FOREIGN KEY (persona_id) REFERENCES personas (id), FOREIGN KEY (country_id) REFERENCES countries (id));
        CREATE TABLE parcels (id int PRIMARY KEY, shipper_id int NOT NULL, door_id int, size_id int,
            FOREIGN KEY (shipper_id) REFERENCES shippers (id), FOREIGN KEY (door_id) REFERENCES doors (id),
            FOREIGN KEY (size_id) REFERENCES sizes (id));
        INSERT INTO personas VALUES (1, 'Ann'); INSERT INTO doors VALUES (1, 'own'), (2, 'shared');
        INSERT INTO sizes VALUES (1, 'S'); INSERT INTO countries VALUES (1, '+1');
        INSERT INTO shippers VALUES (1, 1, 1), (2, NULL, NULL);
        INSERT INTO parcels VALUES (1, 1, 1, 1), (2, 1, 1, NULL), (3, 1, 2, NULL), (4, 2, 2, NULL);""")
    s.link(owner="parcels.shipper_id",
           mention="shippers.persona_id shippers.country_id parcels.door_id parcels.size_id")
    places = "\n  shippers: {store: db, find: {id: id}}"
    s.write_map(places)
    assert "parcels.door_id" in s.subject("erase", "id=1", "--dry-run")
    facts = s.erase_and_undo(["id=1"], {"parcels": "4", "doors": "1 2", "personas": "1"})
    assert (found(facts), facts["verified"]) == ({("personas", "id"): 1, ("doors", "id"): 1}, False), facts
    s.write_map(places + "\n  personas: {store: db, find: {id: shippers.persona_id}}"
                         "\nnot_personal: {db: {doors: lockers}}")
    assert s.erase_and_undo(["id=1"], {"doors": "1 2", "personas": ""})["verified"]


@case("sqlite", long=ALL)
def an_earlier_address_in_an_own_row_is_searched_for_but_erases_nothing(s):
    s.sql("""CREATE TABLE diarists (id int PRIMARY KEY, email varchar(60));
        CREATE TABLE diary_comments (id int PRIMARY KEY, diarist_id int, author_email varchar(60),
                                    recipient_email varchar(60), FOREIGN KEY (diarist_id) REFERENCES diarists (id));
        CREATE TABLE invitations (id int PRIMARY KEY, diarist_id int, email varchar(60));
        INSERT INTO diarists VALUES (1, 'ann@b.example'), (2, 'Bob@b.example');
        INSERT INTO invitations VALUES (1, 1, 'eve@b.example');
        INSERT INTO diary_comments VALUES (1, 1, 'Ann@old.example', 'eve@b.example'), (2, 1, 'bob@b.example', NULL),
            (3, NULL, 'ann@old.example', NULL), (4, NULL, 'eve@b.example', NULL), (5, NULL, 'bob@b.example', NULL);""")
    s.link(owner="diary_comments.diarist_id")
    s.write_map("""
      diarists: {store: db, find: [{email: email}, {id: id}]}
      invitations: {store: db, find: {diarist_id: diarists.id}}""")
    facts = s.erase_and_undo(["id=1"], {"diary_comments": "3 4 5"})
    s.sql("DROP TABLE diary_comments; DROP TABLE invitations;")
    assert found(facts) == {("diary_comments", "author_email"): 1}, facts


@case("sqlite", long=ALL)
def an_id_is_found_by_its_content_type_and_as_the_key_of_a_table_outside_the_map(s):
    s.sql("""CREATE TABLE auth_member (id int PRIMARY KEY); CREATE TABLE groups_member (group_id int, member_id int);
        CREATE TABLE django_content_type (id int PRIMARY KEY, app_label text, model text);
        CREATE TABLE django_admin_log (content_type_id int, object_id text);
        INSERT INTO auth_member VALUES (2), (22);
        INSERT INTO django_content_type VALUES (4, 'auth', 'member'), (5, 'club', 'member');
        INSERT INTO django_admin_log VALUES (4, '2'), (4, '22'), (5, '2');""")
    for table, column, expected in (("auth_member", "id", ("django_admin_log", "object_id")),
                                    ("groups_member", "member_id", ("auth_member", "id"))):
        s.write_map(f"\n  {table}: {{store: db, find: {{{column}: member_id}}}}", "[member_id]")
        assert found(s.erase_and_undo(["member_id=2"], {})) == {expected: 1}


@case("sqlite", "postgres", "mariadb", long=ALL)
def an_address_is_found_among_bytes(s):
    kind, literal = ("bytea", "'\\x{}'") if s.kind == "postgres" else ("blob", "x'{}'")
    values = [literal.format(data.hex())
              for data in (b"Ann@y.example", b"\xff\0\x80ann@y.example\0", b"joann@y.example")]
    s.sql(f"""CREATE TABLE readers (id int PRIMARY KEY, email text); INSERT INTO readers VALUES (1, 'ann@y.example');
        CREATE TABLE spool (email {kind}, payload {kind});
        INSERT INTO spool VALUES ({values[0]}, {values[1]}), ({values[2]}, {values[2]});""")
    s.write_map("\n  readers: {store: db, find: {email: email}}")
    facts = s.erase_and_undo(["email=ann@y.example"], {})
    s.sql("DROP TABLE spool;")
    assert found(facts) == {("spool", "email"): 1, ("spool", "payload"): 1}, facts


@case("postgres")
def materialized_views_and_arrays_are_searched(s):
    s.sql("""CREATE SCHEMA viewed; SET search_path = viewed; CREATE TABLE users (id int PRIMARY KEY, email text);
        CREATE TABLE chats (id int PRIMARY KEY, user_ids int[]); INSERT INTO chats VALUES (1, '{2,1}'), (2, '{11}');
        INSERT INTO users VALUES (1, 'ann@m');
        CREATE MATERIALIZED VIEW digest AS SELECT id AS user_id, email FROM users;
        CREATE MATERIALIZED VIEW unfilled AS SELECT email FROM users WITH NO DATA;""")
    places = "\n  users: {store: db, database: viewed, find: {email: email}}"
    s.write_map(places)
    facts = s.erase_and_undo(["email=ann@m"], {"viewed.users": ""})
    assert (set(found(facts).items()), facts["not_searched"]) == (
        {(("digest", "user_id"), 1), (("digest", "email"), 1), (("chats", "user_ids"), 1)}, []), facts
    s.write_map(places + "\n  chats: {store: db, database: viewed, find: {user_ids: users.id}}")
    assert "user_ids" in s.subject("find", "email=ann@m", code=INPUT)


@case("postgres")
def a_continuous_aggregate_is_searched(s):
    """Built by hand as TimescaleDB builds it, because Debian's edition has none."""
    s.sql("""CREATE SCHEMA timed; SET search_path = timed; CREATE TABLE users (id int PRIMARY KEY, email text);
        INSERT INTO users VALUES (1, 'ann@m'); CREATE SCHEMA _timescaledb_internal;
        CREATE TABLE _timescaledb_internal._materialized_hypertable_2 AS SELECT email FROM users;
        CREATE VIEW daily AS TABLE _timescaledb_internal._materialized_hypertable_2;
        CREATE VIEW ordinary AS TABLE daily;""")
    s.write_map("\n  users: {store: db, database: timed, find: {email: email}}")
    facts = s.erase_and_undo(["email=ann@m"], {"timed.users": ""})
    assert found(facts) == {("daily", "email"): 1}, facts


@case("sqlite", "postgres", long=ALL)
def other_spellings_and_references_are_found(s):
    dashed = "7a1c2a9e-0b7d-4c55-9a31-d2e8f4b6a7aa"
    s.sql(f"""CREATE TABLE skippers (id char(32) PRIMARY KEY, email varchar(60));
        CREATE TABLE diary (id int PRIMARY KEY, object_id text, html text);
        CREATE TABLE email_changes (id int PRIMARY KEY, skipper_id char(32) NOT NULL, from_email varchar(60),
                                    FOREIGN KEY (skipper_id) REFERENCES skippers (id));
        INSERT INTO skippers VALUES ('{dashed.replace("-", "")}', 'o''hara@w.example');
        INSERT INTO email_changes SELECT 1, id, 'old@w.example' FROM skippers;
        INSERT INTO diary VALUES (1, '{dashed}', '<p>o&#x27;hara@w.example</p>'), (2, '&#', 'o&apos;hara@w.example'),
                                 (3, '&amp', 'to old@w.example');""")
    s.link(owner="email_changes.skipper_id")
    places = "\n  skippers: {store: db, find: {email: email}, people: true}"
    s.write_map(places)
    facts = s.erase_and_undo(["email=o'hara@w.example"], {"skippers": ""})
    assert found(facts) == {("diary", "object_id"): 1, ("diary", "html"): 3}, found(facts)
    s.write_map(places + "\n  diary: {store: db, find: {object_id: {from: skippers.id, as: uuid}}}")
    s.erase_and_undo(["email=o'hara@w.example"], {"diary": "2 3"})
    s.sql("DROP TABLE diary; DROP TABLE email_changes; DROP TABLE skippers;")


@case("sqlite")
def a_generic_reference_goes_with_its_own_content_type(s):
    s.sql("""DROP TABLE IF EXISTS django_content_type;
        CREATE TABLE app_rower (id int PRIMARY KEY, email text); INSERT INTO app_rower VALUES (7, 'ann@r.example');
        CREATE TABLE django_content_type (id int PRIMARY KEY, app_label text, model text);
        CREATE TABLE stream (actor_content_type_id int, actor_object_id text, target_content_type_id int,
                             target_object_id text);
        INSERT INTO django_content_type VALUES (1, 'app', 'rower'), (2, 'app', 'boat');
        INSERT INTO stream VALUES (1, '7', 2, '7'), (2, '7', 1, '7'), (2, '7', 1, '7');""")
    s.write_map("\n  app_rower: {store: db, find: {email: email}, people: true}")
    facts = s.erase_and_undo(["email=ann@r.example"], {"app_rower": ""})
    s.sql("DROP TABLE stream; DROP TABLE django_content_type;")
    assert found(facts) == {("stream", "actor_object_id"): 1, ("stream", "target_object_id"): 2}


@case("sqlite", "postgres", long=ALL)
def a_row_that_only_loses_its_mention_must_not_describe_the_person(s):
    s.sql("""CREATE TABLE crate_buyers (id int PRIMARY KEY, email varchar(60));
        CREATE TABLE crates (id int PRIMARY KEY, buyer_id int, street text,
                              FOREIGN KEY (buyer_id) REFERENCES crate_buyers (id) ON DELETE SET NULL);
        INSERT INTO crate_buyers VALUES (1, 'ann@p.example'), (2, 'bob@p.example');
        INSERT INTO crates VALUES (1, 1, 'Elm Street'), (2, 2, '');""")
    s.link(mention="crates.buyer_id")
    places = "\n  crate_buyers: {store: db, find: {email: email}, people: true%s}"
    s.write_map(places % "")
    assert s.erase_and_undo(["email=bob@p.example"], {"crates": "1 2"})["verified"]
    facts = s.erase_and_undo(["email=ann@p.example"], {"crates": "1 2"})
    assert (found(facts), facts["verified"]) == ({("crates", "street"): 1}, False)
    for meaning, mended in (("owner", places % ", children: {crates: {mask: {buyer_id: null, street: null}}}"),
                            ("mention", places % "" + "\nnot_personal: {db: {crates.street: the depot}}")):
        s.link({meaning: "crates.buyer_id"})
        s.write_map(mended)
        assert s.erase_and_undo(["email=ann@p.example"], {"crates": "1 2"})["verified"]
    s.sql("DROP TABLE crates; DROP TABLE crate_buyers;")
