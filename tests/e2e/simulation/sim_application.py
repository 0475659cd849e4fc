# SPDX-License-Identifier: Apache-2.0
"""The application that drover works beside: its first rows, what it writes later, and the files that describe it."""
import datetime
import itertools

from sim_rows import keys_of, with_descendants

NAMES = {1: "ann", 2: "bob", 3: "cyd", 4: "dan"}  # of the first people
POLICY, POLICY_AGE_DAYS = "old-log", 30

# The daemon's timers are off, because what they do at a random moment could not be told from a fault. The steps
# ask for the same work instead.
CONFIGURATION = """\
maintenance: {enabled: false, expire_archives: true}
stores:
  app: {url: "$URL"}
"""
POLICIES = """\
policies:
  {name}: {{store: app, table: log, older_than: {{column: created, age: {age}d}}, schedule: "0 0 1 {month} *"}}
"""
MAP = """\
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

    def add_elsewhere(self, person):
        for place in self.places:
            place.add(self.terminal, next(self.ids), person)

    def read_rows(self):
        return self.database.read() | {(place.TABLE, row["id"]): row for place in self.places for row in place.read()}

    def write_files(self):
        last_month = (datetime.date.today().month - 2) % 12 + 1  # so that no daemon finds the policy due
        addresses = {"URL": self.database.url} | {place.VARIABLE: place.url for place in self.places}
        stores = "".join(f'  {place.TABLE}: {{url: "${place.VARIABLE}"}}\n' for place in self.places)
        self.terminal.write("data/drover.yaml", CONFIGURATION + stores, addresses)
        self.terminal.write("data/policies.yaml", POLICIES.format(name=POLICY, age=POLICY_AGE_DAYS, month=last_month))
        places = "".join(f"  {place.TABLE}: {place.PLACE}\n" for place in self.places)
        names = ", ".join(f"{name}: {name}" for name in ["app", *(place.TABLE for place in self.places)])
        self.terminal.write("data/subject-map.yaml", f"{MAP}{places}stores: {{{names}}}\n")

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
        if family & held or any(row.get("edited_by") == person for key, row in rows.items() if key in held):
            return
        statements = [f"UPDATE posts SET edited_by = NULL WHERE edited_by = {person}"]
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
