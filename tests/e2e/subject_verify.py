# SPDX-License-Identifier: Apache-2.0
"""Cases of subject_sql.py: the independent search before the certificate."""
import json

from sql_cases import ALL, case

BLOCKED = 9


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
        REVOKE ALL ON guarded.closed FROM CURRENT_USER;""")
    s.write_map("\n  users: {store: db, database: guarded, find: {email: email}}")
    facts = s.erase_and_undo(["email=ann@x"], {"guarded.users": ""})
    assert [row["table"] for row in facts["not_searched"]] == ["guarded.closed", "guarded.hidden"]
    assert not facts["verified"]
