# SPDX-License-Identifier: Apache-2.0
"""The application that drover works beside: its first rows, what it writes later, and the files that describe it."""
import datetime
import itertools

from sim_database import TEXT
from sim_rows import keys_of, mention_in, mentioning, with_descendants

NAMES = {1: "ann", 2: "bob", 3: "cyd", 4: "dan"}  # of the first people
# Cyd shares a profile with Dan, and Cyd's former address is now Dan's.
PROFILES = {1: 901, 2: 902, 3: 903, 4: 903}
FORMER_ADDRESSES = {1: "ann@old.example", 2: "bob@old.example", 3: "dan@work.example"}
POLICY, POLICY_AGE_DAYS = "old-log", 30

# The daemon's timers are off, because what they do at a random moment could not be told from a fault. The steps
# ask for the same work instead.
CONFIGURATION = """\
maintenance: {enabled: false, expire_archives: true}
tiers: ["$PWD/tier"]
stores:
  app: {url: "$URL"}
"""
POLICIES = """\
policies:
  {name}: {{store: app, table: log, older_than: {{column: created, age: {age}d, timezone: UTC}},
           schedule: "0 0 1 {month} *", approve_above: 1000{more}}}
"""
MAP = """\
version: 3
identities: [email, person_id]
links:
  app:
    - owner: [addresses.person_id, orders.person_id, posts.person_id, comments.person_id]
    - mention: [posts.edited_by, comments.post_id]
places:
  people:
    store: app
    people: true
    find: [{id: person_id}, {id: addresses.person_id}]
    children:
      posts: {mask: {person_id: null, title: {text: erased}}, reason: others have replied}
  addresses: {store: app, find: [{email: email}, {person_id: people.id}]}
  log: {store: app, find: [{email: email}, {email: addresses.email}]}
"""
OLD_MAP = """\
version: 2
identities: [email, person_id]
places:
  people:
    store: app
    find: [{id: person_id}, {id: addresses.person_id}]
    children:
      orders: delete
      comments: {action: delete, owners: [person_id]}
      posts:
        owners: [person_id]
        mentions: [edited_by]
        mask: {person_id: null, title: {text: erased}}
        reason: others have replied
  addresses: {store: app, find: [{email: email}, {person_id: people.id}]}
  log: {store: app, find: [{email: email}, {email: addresses.email}]}
"""
MAP_WITH_LINKED_TABLES = """\
version: 3
identities: [email, person_id]
links:
  app:
    - owner: [orders.person_id, posts.person_id, comments.person_id, uploads.uploader_id]
    - {owner: comments.post_id, shared: keep}
    - owner: {link: badges.profile_id, to: profiles.id}
    - owner: [{link: log.email, to: email}, {link: invitations.email, to: email}, {link: mailings.email, to: email}]
    - mention: [posts.edited_by, invitations.account_id]
    - same_person: [{link: addresses.person_id, to: people.id}, {link: addresses.email, to: email}]
    - same_person: [{link: people.profile_id, to: profiles.id}, {link: people.former_email, to: email}]
    - undecided: shares.upload_id
places:
  people: {store: app, people: true, find: [{id: person_id}, {email: email}]}
  posts: {store: app, mask: {person_id: null, title: {text: erased}}, reason: others have replied}
"""
MAP_FILE = "data/subject-map.yaml"
LATE_LINKS = {"shares": "shares.upload_id", "reviews": "reviews.order_id"}  # that a map may leave open


def name_of(person):
    return NAMES.get(person, f"user{person}")


def addresses_of(person):
    return [f"{name_of(person)}@{domain}.example" for domain in ("home", "work")]


class Sql(str):
    """An expression, as opposed to a text."""


def literal(value):
    if value is None:
        return "NULL"
    return f"'{value}'" if type(value) is str else str(value)


class Application:
    def __init__(self, database, terminal, places):
        self.database, self.terminal, self.places = database, terminal, places
        self.ids = itertools.count(len(NAMES) + 1)
        self.pending = {}
        self.decided = set()  # the tables of LATE_LINKS that the map gives an owner

    def days_ago(self, days):
        """Half a day more, so that no row is near a cutoff."""
        return Sql(self.database.hours_ago(days * 24 + 12))

    def add(self, table, id=None, **values):
        """Returns the id. flush() inserts the row."""
        row = {"id": id or next(self.ids), **values}
        self.pending.setdefault((table, ", ".join(row)), []).append(f"({', '.join(map(literal, row.values()))})")
        return row["id"]

    def flush(self):
        self.database.execute(*(f"INSERT INTO {table} ({columns}) VALUES {', '.join(rows)}"
                                for (table, columns), rows in self.pending.items()))
        self.pending = {}

    def add_person(self, id=None):
        person = id or next(self.ids)
        self.add("people", person, name=name_of(person), team=person % 2)
        for email in addresses_of(person):
            self.add("addresses", person_id=person, email=email)
        return person

    def add_order(self, person, status="open", age_days=0):
        return self.add("orders", person_id=person, status=status, price=10, recipient=name_of(person),
                        created=self.days_ago(age_days))

    def add_log_line(self, email, age_days=0, id=None):
        self.add("log", id, email=email, created=self.days_ago(age_days))

    def install(self):
        self.database.create_schema()
        for person in NAMES:
            self.add_person(person)
        for person in NAMES:
            self.add_order(person, "open", 5)
            self.add_order(person, "paid", 20)
            self.add_order(person, "cancelled" if person % 2 else "open", 50)
            for email, age_days in zip(addresses_of(person), (10 * person, 45)):
                self.add_log_line(email, age_days)
            self.add("queue", state="done" if person > 1 else "new")
        for author, reader in (1, 2), (2, 1), (3, 4), (4, 1):
            post = self.add("posts", person_id=author, edited_by=reader if author > 1 else None, title=name_of(author))
            self.add("comments", post_id=post, person_id=reader, body=name_of(reader))
        self.flush()
        for place in self.places:
            place.empty()
        for person in *NAMES, 1:
            self.add_elsewhere(person)

    def add_linked_tables(self):
        """The shapes that need links of every kind."""
        tables = "profiles", "badges", "uploads", "shares", "invitations", "mailings"
        self.database.execute(*map(self.database.create_statement, tables))
        self.database.add_column("people", "profile_id", "integer REFERENCES profiles (id)")
        self.database.add_column("people", "former_email", TEXT)
        self.database.add_column("people", "email", TEXT)  # only Ann's account has its address itself
        for profile in sorted(set(PROFILES.values())):
            self.add("profiles", profile, motto="hello")
            self.add("badges", profile_id=profile)
            self.add("badges", profile_id=profile)
        for person in NAMES:
            uploads = [self.add("uploads", uploader_id=person, path=f"{name_of(person)}-{n}.png") for n in (1, 2)]
            if person in (1, 4):
                self.add("shares", upload_id=uploads[0])
            self.add("invitations", email=addresses_of(person)[0], account_id=person % len(NAMES) + 1)
        for email in FORMER_ADDRESSES.values():
            self.add("mailings", email=email)
        self.flush()
        self.database.execute(*(f"UPDATE people SET profile_id = {PROFILES[person]},"
                                f" former_email = {literal(FORMER_ADDRESSES.get(person))} WHERE id = {person}"
                                for person in NAMES),
                              f"UPDATE people SET email = '{addresses_of(1)[0]}' WHERE id = 1")

    def add_elsewhere(self, person):
        for place in self.places:
            place.add(self.terminal, next(self.ids), person)

    def read_rows(self):
        return self.database.read() | {(place.TABLE, row["id"]): row for place in self.places for row in place.read()}

    def write_files(self):
        addresses = {"URL": self.database.url, "PWD": self.terminal.folder}
        addresses |= {place.VARIABLE: place.url for place in self.places}
        stores = "".join(f'  {place.TABLE}: {{url: "${place.VARIABLE}"}}\n' for place in self.places)
        self.terminal.write("data/drover.yaml", CONFIGURATION + stores, addresses)
        self.write_policy({})
        self.write_map(MAP)

    def write_policy(self, keys):
        last_month = (datetime.date.today().month - 2) % 12 + 1  # so that no daemon finds the policy due
        more = "".join(f", {key}: {value}" for key, value in keys.items())
        self.terminal.write("data/policies.yaml",
                            POLICIES.format(name=POLICY, age=POLICY_AGE_DAYS, month=last_month, more=more))

    def write_map(self, text):
        places = "".join(f"  {place.TABLE}: {place.PLACE}\n" for place in self.places)
        names = ", ".join(f"{name}: {name}" for name in ["app", *(place.TABLE for place in self.places)])
        self.terminal.write(MAP_FILE, f"{text}{places}stores: {{{names}}}\n")

    def undecided_tables(self):
        return frozenset(LATE_LINKS.keys() - self.decided)

    def decide(self, tables):
        """Makes their links owners."""
        text = self.terminal.read(MAP_FILE)
        for table in sorted(tables):
            text = text.replace(f"    - undecided: {LATE_LINKS[table]}\n", "")
            text = text.replace("links:\n  app:\n", f"links:\n  app:\n    - owner: {LATE_LINKS[table]}\n")
        self.terminal.write(MAP_FILE, text)
        self.decided |= tables

    # What it does for one of its people. None of these commands removes a held row.

    def places_an_order(self, person, rows, held):
        self.add_order(person)
        self.add_log_line(addresses_of(person)[0])
        self.flush()
        self.add_elsewhere(person)

    def comments(self, person, rows, held):
        for _, post in keys_of(rows, "posts")[:1]:
            self.add("comments", post_id=post, person_id=person, body=name_of(person))
            self.flush()

    def changes_prices(self, person, rows, held):
        self.database.execute(f"UPDATE orders SET price = price + 100 WHERE person_id = {person}")

    def cancels_orders(self, person, rows, held):
        self.database.execute(f"UPDATE orders SET status = 'cancelled' WHERE person_id = {person}")

    def cancels_all_orders_by_mistake(self, person, rows, held):
        self.database.execute("UPDATE orders SET status = 'cancelled'")

    def closes_the_account(self, person, rows, held):
        family = with_descendants(rows, [("people", person)])
        mentions = mentioning(rows, family)
        if (family | mentions) & held:
            return
        statements = [f"UPDATE {table} SET {mention_in(rows[table, id])} = NULL WHERE id = {id}"
                      for table, id in sorted(mentions)]
        for table in "reviews", "comments", "posts", "orders", "addresses", "people":
            if ids := sorted(id for _, id in keys_of(family, table)):
                statements.append(f"DELETE FROM {table} WHERE id IN ({', '.join(map(str, ids))})")
        self.database.execute(*statements)

    def signs_somebody_up(self, person, rows, held):
        self.add_order(self.add_person())
        self.flush()

    def works_on_its_queue(self, person, rows, held):
        self.add("queue", state="new")
        self.flush()
        self.database.execute("UPDATE queue SET state = 'done'")


WRITES = [Application.places_an_order, Application.comments, Application.changes_prices, Application.cancels_orders,
          Application.cancels_all_orders_by_mistake, Application.closes_the_account, Application.signs_somebody_up,
          Application.works_on_its_queue]
