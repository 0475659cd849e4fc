# SPDX-License-Identifier: Apache-2.0
"""Cases of test_subject_sql.py: keys and identifiers that seem to lead to the person, and lead to somebody else."""
import json
import os
import random

import paths  # noqa: F401
from draft_site import without_reviews
from harness import ALL, INPUT, IS_LONG, KILLED, REFUSED, case


def accept_draft(s, database):
    """Saves the draft with each of its proposals accepted, and returns the draft's values."""
    draft = json.loads(s.drover("subject", "map", "--url", s.url, "--database", database, "--json"))
    s.map.write_text(without_reviews(draft["text"]).replace(draft["file"]["stores"]["db"], s.url))
    return draft["file"]


@case("postgres")
def keys_on_some_partitions_count_for_all(s):
    s.sql("""CREATE SCHEMA videos; SET search_path = videos;
        CREATE TABLE customer (id int PRIMARY KEY, email text); CREATE TABLE staff (id int PRIMARY KEY, email text);
        CREATE TABLE payment (id int PRIMARY KEY, customer_id int NOT NULL, staff_id int NOT NULL, paid_by int,
                              cents int) PARTITION BY RANGE (id);
        CREATE TABLE early PARTITION OF payment FOR VALUES FROM (0) TO (10);
        CREATE TABLE late PARTITION OF payment DEFAULT;
        ALTER TABLE early ADD FOREIGN KEY (customer_id) REFERENCES customer,
            ADD FOREIGN KEY (staff_id) REFERENCES staff,
            ADD FOREIGN KEY (paid_by) REFERENCES customer ON DELETE SET NULL;
        INSERT INTO customer VALUES (1, 'a@v'), (2, 'b@v'); INSERT INTO staff VALUES (1, 's@v');
        INSERT INTO payment VALUES (1, 1, 1, NULL), (2, 2, 1, 1), (11, 1, 1, NULL), (12, 2, 1, 1);
        RESET search_path;""")
    accept_draft(s, "videos")
    facts = s.erase_and_undo(["email=a@v"], {"videos.payment": "12 2"})
    assert facts["references_cleared"] == 2
    assert {row["place"]: row["deleted"] for row in facts["places"] if row["deleted"]} == {"customer": 1, "payment": 2}
    s.link(owner="payment.customer_id", mention="payment.staff_id payment.paid_by")
    s.write_map("""
      customer: {store: db, database: videos, find: {email: email}}
      staff: {store: db, database: videos, find: {email: email}, people: true}
      payment: {store: db, database: videos, find: {customer_id: customer.id}}""")
    assert s.erase_and_undo(["email=a@v"], {"videos.payment": "12 2"})["verified"]


@case("sqlite", "postgres", long=ALL)
def a_customer_with_an_employees_address_is_not_the_employee(s):
    s.sql("""CREATE TABLE buyers (id int PRIMARY KEY, email varchar(40), first_name text, last_name text);
        CREATE TABLE employees (id int PRIMARY KEY, email varchar(40), Name text);
        INSERT INTO buyers VALUES (1, 'jane@c', 'Luis', 'Rojas'), (2, 'max@c', 'Eva', 'Park'),
                                  (3, 'eve@c', 'EVE', 'Adams'), (4, 'root@c', 'Ida', 'Lund');
        INSERT INTO employees VALUES (1, 'jane@c', 'Jane Peacock'), (2, 'max@c', 'Max Park'),
                                     (3, 'eve@c', 'Adams, Eve M.'), (4, 'root@c', 'ilund');""")
    places = """
      buyers: {store: db, find: [{id: id}, {email: email}]%s}
      employees: {store: db, find: {email: email}, people: true}"""
    for stated, refused in (("", ["jane@c"]), (", people: true", ["jane@c", "max@c"])):
        s.write_map(places % stated)
        for address in refused:
            s.subject("erase", f"email={address}", "--yes", code=REFUSED)
        facts = s.erase_and_undo(["id=1"], {"buyers": "2 3 4", "employees": "1 2 3 4"})
        assert facts["deleted"] == 1
        s.subject("erase", "email=eve@c", "--dry-run", code=REFUSED if stated else 0)
        s.erase_and_undo(["email=eve@c", "--accept", "two-accounts"], {"buyers": "1 2 4", "employees": "1 2 4"})
        s.erase_and_undo(["id=4", "--accept", "two-accounts"], {"buyers": "1 2 3", "employees": "1 2 3"})
    s.sql("DROP TABLE buyers; DROP TABLE employees;")


@case("sqlite")
def rows_of_guests_and_of_customers_are_not_the_persons(s):
    s.sql("""CREATE TABLE desk_staff (id int PRIMARY KEY, email text); CREATE TABLE desk_clients (id int PRIMARY KEY);
        CREATE TABLE threads (id int PRIMARY KEY, staff_id int NOT NULL REFERENCES desk_staff);
        CREATE TABLE answers (id int PRIMARY KEY, thread_id int NOT NULL REFERENCES threads,
                              staff_id int REFERENCES desk_staff, username text);
        CREATE TABLE deals (id int PRIMARY KEY, staff_id int REFERENCES desk_staff, client int REFERENCES desk_clients);
        INSERT INTO desk_staff VALUES (1, 'a@desk'), (2, 'b@desk'); INSERT INTO desk_clients VALUES (1);
        INSERT INTO threads VALUES (1, 1), (2, 2); INSERT INTO deals VALUES (1, 2, 1);
        INSERT INTO answers VALUES (1, 1, NULL, 'Gus'), (2, 2, 2, 'bob'), (3, 2, NULL, '');""")
    s.link(owner="threads.staff_id answers.thread_id answers.staff_id", mention="deals.staff_id")
    s.write_map("""
      desk_staff: {store: db, find: {email: email}, people: true}""")
    assert "Gus" not in s.subject("export", "email=a@desk")
    assert s.open_links(["desk_staff", "threads", "answers"], "email=a@desk") == {"answers.thread_id"}
    assert s.erase_and_undo(["email=b@desk"], {"answers": "1", "deals": "1"})["references_cleared"] == 1


@case("postgres")
def a_draft_finds_history_rows_by_id_and_takes_no_setting_for_an_address(s):
    s.sql("""CREATE SCHEMA past; CREATE TABLE past.users (id int PRIMARY KEY, email text, login text);
        CREATE TABLE past.versions (version int PRIMARY KEY, id int NOT NULL, email text, login text);
        CREATE TABLE past.inboxes (id int PRIMARY KEY, email_box_user text);
        INSERT INTO past.users VALUES (1, 'ann@h', 'ann'), (2, 'bob@h', 'bob');
        INSERT INTO past.versions VALUES (1, 1, 'old@h', 'ann'), (2, 2, 'ann@h', 'bob');
        INSERT INTO past.inboxes VALUES (1, 'ann@h');""")
    accept_draft(s, "past")
    assert not s.erase_and_undo(["email=ann@h"], {"past.versions": "2", "past.inboxes": "1"})["verified"]


@case("sqlite")
def an_id_that_was_given_out_again_is_not_erased_again(s):
    s.sql("""CREATE TABLE tenants (id int PRIMARY KEY, email text);
        INSERT INTO tenants VALUES (1, 'a@t'), (2, 'b@t');""")
    s.write_map("\n  tenants: {store: db, find: [{id: id}, {email: email}]}")
    s.subject("find", "id=2", "email=former@t", code=REFUSED)
    s.subject("erase", "id=1", "email=a@t", "--yes", code=KILLED, fault="subject.looks_again=kill")
    s.sql("INSERT INTO tenants VALUES (1, 'new@t');")
    s.drover("run", "1")
    s.subject("erase", "id=1", "email=a@t", "--yes", code=REFUSED)
    assert s.rows("tenants", columns="email") == ["b@t", "new@t"]
    s.subject("erase", "id=1", "email=new@t", "--yes")
    assert s.rows("tenants", columns="email") == ["b@t"]


@case("sqlite")
def a_found_identity_is_not_used_if_an_excluded_row_has_it(s):
    s.sql("""CREATE TABLE callers (id int PRIMARY KEY, phone text, kind text);
        CREATE TABLE texts (id int PRIMARY KEY, phone text); INSERT INTO texts VALUES (1, '555'), (2, '777');
        INSERT INTO callers VALUES (1, '555', 'adult'), (2, '555', 'child'), (3, '777', 'adult');""")
    s.write_map("""
      callers: {store: db, find: [{id: id}, {phone: phone}], when: {kind: adult}}
      texts: {store: db, find: {phone: phone}}""", "[id, phone]")
    assert s.counts("id=1") == {"callers": 1}
    assert s.counts("id=3") == {"callers": 1, "texts": 1}


@case("sqlite", "postgres")
def other_spellings_and_kinds_of_ids_are_not_other_people(s):
    s.sql("""CREATE TABLE hits (id int PRIMARY KEY, user_id text, anonymous_id text);
        CREATE TABLE scores (id int PRIMARY KEY, player numeric(8, 1)); INSERT INTO scores VALUES (1, 7), (2, 8);
        INSERT INTO hits VALUES (1, '7', 'cookie'), (2, NULL, '7'), (3, '8', '7');""")
    s.write_map("""
      hits: {store: db, find: [{user_id: user_id}, {anonymous_id: user_id}]}
      scores: {store: db, find: {player: user_id}}""", "[user_id]")
    s.erase_and_undo(["user_id=7"], {"hits": "3", "scores": "2"})


@case("sqlite")
def a_mask_is_not_taken_for_the_persons_address(s):
    s.sql("CREATE TABLE donors (id int PRIMARY KEY, email text); INSERT INTO donors VALUES (1, 'a@d');")
    s.write_map("\n  donors: {store: db, find: [{id: id}, {email: email}], mask: {email: random}}")
    for _ in range(2):
        assert is_verified(s, "erase", "id=1")


@case("sqlite", long=("postgres", "mariadb"))
def an_address_in_a_child_table_leads_to_the_account_and_back(s):
    s.sql("""CREATE TABLE logins (id int PRIMARY KEY); INSERT INTO logins VALUES (1), (2), (3);
        CREATE TABLE aliases (id int PRIMARY KEY, login_id int NOT NULL REFERENCES logins (id), email text);
        CREATE TABLE flyers (id int PRIMARY KEY, email text); INSERT INTO flyers VALUES (1, 'a@work'), (2, 'both@l');
        INSERT INTO aliases VALUES (1, 1, 'a@l'), (2, 1, 'a@work'), (3, 2, 'both@l'), (4, 3, 'both@l');""")
    s.link(owner="aliases.login_id")
    s.write_map("""
      aliases: {store: db, find: [{login_id: logins.id}, {email: email}]}
      logins: {store: db, find: [{id: aliases.login_id}, {id: id}]}
      flyers: {store: db, find: {email: email}}""")
    assert s.erase_and_undo(["email=a@l"], {"logins": "2 3", "aliases": "3 4", "flyers": "2"})["verified"]
    assert s.counts("id=1") == s.counts("id=1", "email=a@work") == s.counts("email=a@l")
    assert s.find("id=1", "email=a@work")["warnings"] == []
    s.subject("find", "id=1", "email=gus@l", code=REFUSED)
    assert "flyers" not in s.counts("id=2")
    for words in ["email=both@l"], ["id=2", "email=a@l"]:
        s.subject("erase", *words, "--yes", code=REFUSED)


@case("sqlite", long=("postgres", "mariadb"))
def a_guest_is_somebody_else_and_a_former_address_is_not(s):
    s.sql("""CREATE TABLE bloggers (id int PRIMARY KEY, email text); INSERT INTO bloggers VALUES (1, 'a@b');
        CREATE TABLE sermons (id int PRIMARY KEY, blogger_id int); INSERT INTO sermons VALUES (1, 1);
        CREATE TABLE retorts (id int PRIMARY KEY, sermon_id int, blogger_id int, email text);
        INSERT INTO retorts VALUES (1, 1, 0, 'gus@b'), (2, 1, 1, 'former@b'), (3, 1, 0, 'a@b'), (4, 1, 0, ''),
                                   (5, 7, 0, 'former@b');""")
    s.write_map("""
      bloggers: {store: db, find: [{id: id}, {email: email}]}
      sermons: {store: db, find: {blogger_id: bloggers.id}}
      retorts: {store: db, find: [{blogger_id: bloggers.id}, {email: email}, {sermon_id: sermons.id}]}""")
    assert "gus@b" not in s.subject("export", "id=1")
    assert s.erase_and_undo(["id=1", "email=former@b", "--accept", "partial-match"], {"retorts": "1"})["others"] == 1
    s.subject("erase", "id=1", "email=gus@b", "--yes", code=REFUSED)
    s.drover("sql", "purge", "--url", s.url, "--table", "retorts", "--where", "id < 5", "--allow-scan", "--yes")
    s.subject("erase", "id=1", "--yes")
    s.drover("rollback", "1", "--yes")
    assert s.rows("retorts", columns="id") == ["1", "5"]


@case("sqlite")
def a_row_in_two_places_is_counted_once(s):
    s.sql("""CREATE TABLE diners (id int PRIMARY KEY, email text); INSERT INTO diners VALUES (1, 'a@d');
        CREATE TABLE suppers (id int PRIMARY KEY, diner_id int REFERENCES diners, email text);
        CREATE TABLE courses (id int PRIMARY KEY, supper_id int NOT NULL REFERENCES suppers);
        INSERT INTO suppers VALUES (1, 1, 'a@d'), (2, 1, NULL), (3, NULL, 'a@d');
        INSERT INTO courses SELECT id, id FROM suppers;""")
    s.link(owner="suppers.diner_id courses.supper_id")
    s.write_map("""
      diners: {store: db, find: {email: email}}
      guest_suppers: {store: db, table: suppers, find: {email: email}}""")
    assert "7 to delete" in s.subject("erase", "email=a@d", "--dry-run")
    s.subject("erase", "email=a@d", "--max-items", "6", "--yes", code=REFUSED)
    assert s.erase_and_undo(["email=a@d", "--max-items", "7"], {"suppers": ""})["deleted"] == 7


@case("sqlite")
def an_id_and_an_address_of_two_kinds_of_people_are_refused(s):
    s.sql("""CREATE TABLE voyagers (id int PRIMARY KEY, email text); INSERT INTO voyagers VALUES (1, 'a@p'), (2, 'c@p');
        CREATE TABLE stewards (id int PRIMARY KEY, email text); INSERT INTO stewards VALUES (1, 'b@p'), (2, 'c@p');""")
    s.write_map("""
      voyagers: {store: db, people: true, find: [{id: id}, {email: email}]}
      stewards: {store: db, people: true, find: {email: email}}""")
    s.subject("erase", "id=1", "email=b@p", "--yes", code=REFUSED)
    assert s.find("id=1")["warnings"] == []
    assert ["voyagers" in text and "stewards" in text for text in s.find("id=2")["warnings"]] == [True]


@case("sqlite")
def the_spelling_in_the_own_row_and_an_archived_address_are_looked_up(s):
    s.sql("""CREATE TABLE rowers (id int PRIMARY KEY); INSERT INTO rowers VALUES (1), (2);
        CREATE TABLE rower_emails (id int PRIMARY KEY, rower_id int NOT NULL REFERENCES rowers, email text);
        INSERT INTO rower_emails VALUES (1, 1, 'Ann@r'), (2, 1, 'work@r'), (3, 1, 'given@r'), (4, 2, 'bob@r');
        CREATE TABLE handouts (id int PRIMARY KEY, email text);
        INSERT INTO handouts SELECT id, email FROM rower_emails;""")
    s.link(owner="rower_emails.rower_id")
    s.write_map("""
      rowers: {store: db, people: true, find: [{id: id}, {id: rower_emails.rower_id}]}
      rower_emails: {store: db, find: [{email: {from: email, ignore_case: true}}, {rower_id: rowers.id}]}
      handouts: {store: db, find: {email: email}}""")
    s.drover("sql", "purge", "--url", s.url, "--table", "rower_emails", "--where", "id IN (2, 3)", "--yes")
    s.sql("INSERT INTO rower_emails VALUES (5, 2, 'given@r');")
    s.subject("erase", "email=Ann Lee <ann@r>", "--yes")
    assert (s.rows("handouts", columns="id"), s.rows("rower_emails", columns="id")) == (["3", "4"], ["4", "5"])


@case("sqlite", long=ALL)
def archived_rows_share_and_lead_as_live_ones_do(s):
    s.sql("""CREATE TABLE bidders (id int PRIMARY KEY, email varchar(40));
        CREATE TABLE depots (id int PRIMARY KEY, street text); CREATE TABLE circulars (email text);
        CREATE TABLE bid_orders (id int PRIMARY KEY, bidder_id int NOT NULL, depot_id int, email varchar(40),
                                 FOREIGN KEY (bidder_id) REFERENCES bidders (id),
                                 FOREIGN KEY (depot_id) REFERENCES depots (id));
        INSERT INTO bidders VALUES (1, 'ann@bid'), (2, 'di@bid'), (3, 'cy@bid');
        INSERT INTO depots VALUES (1, 'Elm'), (2, 'Oak'); INSERT INTO circulars VALUES ('old@bid');
        INSERT INTO bid_orders VALUES (1, 1, 1, NULL), (2, 2, 1, NULL), (3, 3, 2, 'old@bid');""")
    s.drover("sql", "purge", "--url", s.url, "--table", "bid_orders", "--where", "id > 1", "--yes")
    s.link(owner="bid_orders.bidder_id", mention="bid_orders.depot_id")
    places = "\n  bidders: {store: db, find: {email: email}, people: true, children: {bid_orders: delete}}"
    s.write_map(places)
    verdict = json.JSONDecoder().raw_decode(s.subject("erase", "email=cy@bid", "--yes", "--json"))[0]["verdict"]
    assert sorted(row["table"].split(".")[1] for row in verdict["still_found"]) == ["circulars", "depots"]
    s.write_map(places + "\n  depots: {store: db, find: {id: bid_orders.depot_id}, shared: keep}")
    s.subject("erase", "email=ann@bid", "--yes")
    s.drover("rollback", "1", "--yes")
    assert s.rows("bid_orders", columns="id") == ["2"], s.rows("bid_orders")
    assert (s.rows("bid_orders", columns="depot_id"), len(s.rows("depots"))) == (["1"], 2)
    s.sql("DROP TABLE bid_orders; DROP TABLE circulars; DROP TABLE depots; DROP TABLE bidders;")


@case("mariadb", long=ALL)
def text_in_binary_columns_counts_as_text(s):
    kind = {"postgres": "bytea", "mariadb": "varbinary(60)", "sqlite": "blob"}[s.dialect]
    value = "CAST('{}' AS blob)" if s.kind == "sqlite" else "'{}'"
    ann, name = value.format("Ann@wiki"), value.format("Ann")
    s.sql(f"""CREATE TABLE editors (id int PRIMARY KEY, email {kind}, login {kind} UNIQUE);
        CREATE TABLE watchers (id int PRIMARY KEY, email varchar(60), login varchar(60));
        CREATE TABLE revisions (id int PRIMARY KEY, old_text {kind});
        INSERT INTO editors VALUES (1, {ann}, {name}); INSERT INTO revisions VALUES (1, {value.format("ann@wiki!")});
        INSERT INTO watchers VALUES (1, 'ann@wiki', NULL), (2, NULL, 'Ann'), (3, 'ann@wiki ', NULL), (4, 'b@wiki', 'B');
        """)
    mask = ", mask: {email: null, login: random}" * (s.dialect == "mariadb")
    s.write_map("""
      editors: {store: db, find: [{id: id}, {email: {from: email, ignore_case: true}}], people: true%s}
      watchers:
        store: db
        find: [{email: {from: email, ignore_case: true}}, {email: {from: "{email} ", ignore_case: true}},
               {login: editors.login}]""" % mask)
    for request in "id=1", "email=ann@wiki":
        facts = s.erase_and_undo([request], {"watchers": "4", "editors": "1" if mask else ""})
        assert [row["column"] for row in facts["still_found"]] == ["old_text"]
    s.sql("DROP TABLE editors; DROP TABLE watchers; DROP TABLE revisions;")


@case("mariadb", long=ALL)
def an_archived_address_in_a_binary_column_stays_erased(s):
    kind = {"postgres": "bytea", "mariadb": "varbinary(60)", "sqlite": "blob"}[s.dialect]
    ann = "CAST('ann@pages' AS blob)" if s.kind == "sqlite" else "'ann@pages'"
    s.sql(f"""CREATE TABLE scribes (id int PRIMARY KEY, email {kind}); INSERT INTO scribes VALUES (1, {ann});
        CREATE TABLE edits (id int PRIMARY KEY, email {kind}); INSERT INTO edits VALUES (1, {ann}), (2, NULL);""")
    s.drover("sql", "purge", "--url", s.url, "--table", "edits", "--where", "id = 1", "--yes")
    s.write_map("""
      scribes: {store: db, find: {id: id}, people: true}
      edits: {store: db, find: {email: scribes.email}}""")
    s.subject("erase", "id=1", "--yes")
    s.drover("rollback", "1", "--yes")
    assert s.rows("edits", columns="id") == ["2"]
    s.sql("DROP TABLE edits; DROP TABLE scribes;")


@case("sqlite")
def only_bytes_are_decoded_and_a_placeholder_stays_one(s):
    s.sql("""CREATE TABLE coders (id int PRIMARY KEY, tag text, pin blob);
        INSERT INTO coders VALUES (1, '\\x616e6e', x'30');
        CREATE TABLE snippets (id int PRIMARY KEY, tag text); INSERT INTO snippets VALUES (1, 'ann'), (2, '0');""")
    s.write_map("""
      coders: {store: db, find: {id: id}, people: true}
      snippets: {store: db, find: [{tag: coders.tag}, {tag: coders.pin}]}""")
    s.erase_and_undo(["id=1"], {"coders": "", "snippets": "1 2"})


def is_verified(s, *words):
    return json.JSONDecoder().raw_decode(s.subject(*words, "--yes", "--json", "--quiet"))[0]["verdict"]["verified"]


def check_generated_lookups(s, seed):
    """Three lodgers and their crates refer to flats. Plain SQL says which flats each lodger's search finds."""
    rng = random.Random(seed)
    target, key = rng.choice([("id", ""), ("id", "REFERENCES flats"), ("code", ""), ("path", "")])
    s.sql(f"""CREATE TABLE flats (id int PRIMARY KEY, code int, path text);
        CREATE TABLE lodgers (id int PRIMARY KEY, email text, a int {key}, b int {key});
        CREATE TABLE crates (id int PRIMARY KEY, lodger_id int, a int {key}, b int {key});""")
    ways = rng.sample([(table, column) for table in ("lodgers", "crates") for column in "ab"], rng.randint(2, 4))

    def pair(table):
        return ", ".join(str(rng.randint(1, 12)) if (table, column) in ways else "NULL" for column in "ab")
    s.sql("".join([f"INSERT INTO flats VALUES ({n}, {n}, 'f/{n}');" for n in range(1, 13)]
                  + [f"INSERT INTO lodgers VALUES ({n}, '{n}@flat', {pair('lodgers')});" for n in (1, 2, 3)]
                  + [f"INSERT INTO crates VALUES ({n}, {n % 3 + 1}, {pair('crates')});" for n in range(1, 5)]))
    lookups = [{target: ("f/{%s.%s}" if target == "path" else "%s.%s") % way} for way in ways]
    cut = rng.randint(1, len(ways))
    s.link(mention="lodgers.a lodgers.b crates.a crates.b" if key else "")
    places = ["lodgers: {store: db, find: {email: email}}", "crates: {store: db, find: {lodger_id: lodgers.id}}"]
    places += [f"flats{n}: {{store: db, table: flats, find: {json.dumps(some)}}}"
               for n, some in enumerate((lookups[:cut], lookups[cut:])) if some]
    s.write_map("".join("\n  " + place for place in rng.sample(places, len(places))))
    own, others = (set(s.sql(" UNION ".join(
        f"SELECT {column} FROM {table} WHERE {'id' if table == 'lodgers' else 'lodger_id'} {test} 1"
        for table, column in ways) + ";").split()) for test in ("=", "<>"))
    report = s.subject("export", "email=1@flat")
    assert {str(n) for n in range(1, 13) if f'"f/{n}"' in report} == own - others
    left = " ".join(n for n in s.rows("flats", columns="id") if n not in own - others)
    facts = s.erase_and_undo(["email=1@flat"], {"flats": left, "lodgers": "2 3", "crates": "1 2 4"})
    assert facts["verified"] == own.isdisjoint(others), facts
    s.sql("DROP TABLE crates; DROP TABLE lodgers; DROP TABLE flats;")


@case("sqlite", long=("postgres",))
def nothing_goes_that_any_lookup_finds_for_somebody_else(s):
    for seed in [int(os.environ["SEED"])] if "SEED" in os.environ else range(40 if IS_LONG else 6):
        print(f"SEED={seed}", flush=True)
        check_generated_lookups(s, seed)


@case("sqlite", long=("postgres", "mariadb"))
def two_places_find_each_other_by_an_address_alone(s):
    ann = "INSERT INTO aces VALUES (1, 'a@home'); INSERT INTO ace_mails VALUES (1, 1, 'a@work'), (2, 1, 'a@club');"
    s.sql(f"""CREATE TABLE aces (id int PRIMARY KEY, email text);
        CREATE TABLE ace_mails (id int PRIMARY KEY, ace_id int NOT NULL REFERENCES aces (id), email text); {ann}
        INSERT INTO aces VALUES (2, 'b@home'), (3, 'c@home'); INSERT INTO ace_mails VALUES (3, 2, 'c@home');""")
    s.link(owner="ace_mails.ace_id")
    s.write_map("""
      ace_mails: {store: db, find: [{email: email}, {ace_id: aces.id}]}
      aces: {store: db, find: [{email: email}, {id: ace_mails.ace_id}]}""", "[email]")
    for address in "a@home", "a@club":
        assert s.erase_and_undo([f"email={address}"], {"aces": "2 3", "ace_mails": "3"})["verified"]
    s.subject("erase", "email=c@home", "--yes", code=REFUSED)
    s.subject("erase", "email=a@work", "--yes")
    s.sql(ann)
    assert is_verified(s, "replay", "--since", "2020-01-01")
    assert s.rows("ace_mails", columns="id") == ["3"] and s.rows("aces", columns="id") == ["2", "3"]


@case("sqlite")
def rows_with_one_address_and_name_are_one_person_and_a_replay_is_verified(s):
    ann = "INSERT INTO walkins VALUES (1, 'a@walk', 'Ann Lee'), (2, 'a@walk', 'ann lee');"
    tab = "INSERT INTO tabs VALUES (1, 1), (2, 2);"
    s.sql(f"""CREATE TABLE walkins (id int PRIMARY KEY, email text, name text); {ann}
        INSERT INTO walkins VALUES (3, 'b@w', 'Bo Lee'), (4, 'b@w', 'Cy Lee'), (5, 'd@w', NULL), (6, 'd@w', NULL);
        CREATE TABLE tabs (id int PRIMARY KEY, walkin int); {tab} INSERT INTO tabs VALUES (3, 3);
        CREATE TABLE leaflets (id int PRIMARY KEY, email text);""")
    s.write_map("""
      walkins: {store: db, people: true, find: [{id: id}, {email: email}]}
      tabs: {store: db, find: {walkin: id}}
      leaflets: {store: db, find: {email: email}}""")
    for address in "b@w", "d@w":
        s.subject("erase", f"email={address}", "--yes", code=REFUSED)
    for restored in "", ann + tab, tab:
        s.sql(restored)
        assert is_verified(s, *(["replay"] if restored else ["erase", "email=a@walk"])), restored
        assert (s.rows("walkins", columns="id"), s.rows("tabs", columns="id")) == (list("3456"), ["3"])


@case("sqlite", "postgres", long=ALL)
def only_the_matching_elements_of_a_json_column_are_reported(s):
    s.sql("""CREATE TABLE panels (id int PRIMARY KEY, title text, body json, readers json);
        INSERT INTO panels VALUES (1, 'secret', '{"posts": [{"by": 1, "says": "hers"}, {"by": 11, "says": "secret"}]}',
                                   '["a@panel", "secret"]');""")
    posts = "\n  panels: {store: db, find: {body.posts.by: id}, elements: body.posts, %s}"
    keep = "action: keep, reason: test"
    s.write_map(posts % keep + f"""
  readers: {{store: db, table: panels, find: {{readers: email}}, elements: readers, {keep}}}""")
    assert s.counts("id=1", "email=a@panel") == {"panels": 1, "readers": 1}
    report = s.subject("export", "id=1", "email=a@panel")
    assert '"hers"' in report and "secret" not in report
    for rest in "action: delete", "mask: {body.posts.says: null}", "mask: {title: null}":
        s.write_map(posts % rest)
        s.subject("erase", "id=1", "--yes", code=INPUT)
    s.sql("DROP TABLE panels;")


@case("postgres")
def a_draft_asks_about_shared_lists_and_logs_and_then_erases(s):
    s.sql("""CREATE SCHEMA gifts; SET search_path = gifts; CREATE TABLE users (id int PRIMARY KEY, email text);
        CREATE TABLE lists (id int PRIMARY KEY, user_id int NOT NULL REFERENCES users);
        CREATE TABLE shares (id int PRIMARY KEY, list_id int NOT NULL REFERENCES lists, email text);
        CREATE TABLE log (id int PRIMARY KEY, user_id int NOT NULL REFERENCES users, object_id text,
                          content_type_id int);
        INSERT INTO users VALUES (1, 'a@g'), (2, 'b@g'); INSERT INTO lists VALUES (1, 1), (2, 2);
        INSERT INTO shares VALUES (1, 1, 'b@g'), (2, 2, 'c@g'); RESET search_path;""")
    asked = str([entry for entry in accept_draft(s, "gifts")["links"]["db"] if "review" in entry])
    assert all(f"gifts.{link}" in asked for link in ("log.user_id", "shares.list_id", "shares.email")), asked
    assert not s.erase_and_undo(["email=a@g"], {"gifts.shares": "1 2"})["verified"]
    s.map.write_text(s.map.read_text().replace("shared: keep", "shared: erase"))
    s.erase_and_undo(["email=a@g"], {"gifts.shares": "2"})
