# SPDX-License-Identifier: Apache-2.0
"""The jobs and legal holds that operators type, each with its meaning in plain Python.

A job's plan() gives its stages. A stage is one kind of change that a row can undergo, such as one statement."""
import collections
import dataclasses
import datetime
import functools
from typing import Callable

from sim_application import POLICY, POLICY_AGE_DAYS, addresses_of
from sim_rows import (MASK, STAMP, OneOf, children, keys_of, mentioning, unlink, with_ancestors, with_descendants,
                      with_values)
from sim_subject import Subject

SMALL_BATCHES = ("--batch-min", "1", "--batch-max", "2")
CONSENT = ("--allow-scan", "--allow-triggers")
SAME_PERSON = ("--accept", "reused-id", "--accept", "partial-match")  # people come back, and change their addresses
POSTS_GO = "deleted-children:posts.person_id"
VARIABLE = "<one>"  # in a file. Each dialect has its own way to set it and to use it; SQLite has none.
VARIABLES = {"postgres": ("\\set one 1\n", ":one"), "mariadb": ("SET @one = 1;\n", "@one"), "sqlite": ("", "1")}


@dataclasses.dataclass(frozen=True)
class Selection:
    table: str
    where: str = ""
    test: Callable = None
    age_days: int = 0

    def words(self):
        if self.age_days:
            return ("--table", self.table, "--older-than", f"{self.age_days}d", "--column", "created",
                    "--column-timezone", "UTC")
        return "--table", self.table, "--where", self.where

    def keys(self):
        if self.age_days:
            age = {"column": "created", "age": f"{self.age_days}d", "timezone": "UTC"}
            return {"table": self.table, "older_than": age}
        return {"table": self.table, "where": self.where}

    def selects(self, key, row, now):
        if key[0] != self.table:
            return False
        if self.age_days:
            return datetime.datetime.fromisoformat(row["created"]) < now - datetime.timedelta(self.age_days)
        return self.test(row)


@functools.cache  # so that a job equals its repeat
def equal(table, column, value):
    return Selection(table, f"{column} = {value!r}", lambda row: row[column] == value)


@functools.cache
def even(table):
    return Selection(table, "id % 2 = 0", lambda row: row["id"] % 2 == 0)


@dataclasses.dataclass
class Stage:
    """`bind(rows)` returns a function that says whether the stage takes (key, row) while the database has `rows`.
    `values(row)` gives the new values of a row that stays; a stage that deletes has none."""
    bind: Callable
    values: Callable = None
    is_counted: bool = True
    sets_stamp: bool = False
    observe: Callable = None  # is shown the rows from which it may compute its values, until it has changed one

    def result(self, row):
        return self.values and with_values(row, self.values(row))


def delete_childless(selection, now):
    def bind(rows):
        links = children(rows)
        return lambda key, row: selection.selects(key, row, now) and not links[key]
    return Stage(bind)


def change_selected(selection, now, values, sets_stamp=False):
    def takes(key, row):
        return selection.selects(key, row, now) and row | values(row) != row
    return Stage(lambda rows: takes, values, sets_stamp=sets_stamp)


def take_listed(find_keys, values=None, is_counted=True):
    def bind(rows):
        keys = find_keys(rows)
        return lambda key, row: key in keys and (not values or row | values(row) != row)
    return Stage(bind, values, is_counted)


class Job:
    is_exactly_once = False  # typing it again while it is unfinished is refused
    can_be_restored = True

    def prepare(self, terminal, dialect):
        """Writes the files that the command needs."""

    def under_map(self, undecided):
        """The job as it works while the links of these tables have no decision."""
        return self

    def needs_decision(self, rows):
        """Whether drover must refuse it, because it would take rows that nobody has decided about."""
        return False

    def may_skip_rows(self):
        """Whether it leaves out rows that change after it has computed their values."""
        return False

    def subjects(self, rows):
        """The people that it erases."""
        return []

    def is_twin_of(self, other):
        return self == other

    def as_json(self):
        """The job for a job file or HTTP, or None if it is only typed."""

    def kept_with(self, rows, spared, subjects):
        """The rows that may stay because the legal holds spare those others."""
        return spared

    def __repr__(self):
        return " ".join(self.words())


@dataclasses.dataclass(frozen=True, repr=False)
class Purge(Job):
    selection: Selection

    def words(self):
        return "sql", "purge", "--url", "app", *self.selection.words(), *CONSENT, *SMALL_BATCHES, "--yes"

    def as_json(self):
        return {"kind": "sql.purge", "store": "app", **self.selection.keys(), "allow_scan": True}

    def plan(self, rows, now):
        return [delete_childless(self.selection, now)]


class PurgePastTriggers(Purge):
    """For the table whose trigger would give a restored row another id."""

    def words(self):
        return *super().words(), "--undo-without-triggers"

    def as_json(self):
        return super().as_json() | {"allow_triggers": True, "undo_without_triggers": True}


class PurgeByPartitions(Purge):
    def words(self):
        return *super().words(), "--drop-partitions"

    def as_json(self):
        return super().as_json() | {"drop_partitions": True}


class PurgeOfList(Purge):
    """Lists two states of orders. So many others sort between them that each is in a slice of its own."""
    STATES = "paid", "cancelled"

    def __init__(self):
        super().__init__(Selection("orders", test=lambda row: row["status"] in self.STATES))

    def prepare(self, terminal, dialect):
        terminal.write_output("states.txt", f"echo {self.STATES[0]}; seq 10000 12600; echo {self.STATES[1]}")

    def words(self):
        return ("sql", "purge", "--url", "app", "--table", "orders", "--keys-from", "states.txt", "--keys-column",
                "status", *CONSENT, *SMALL_BATCHES, "--yes")

    def as_json(self):
        return None


class PolicyRun(Purge):
    def __init__(self):
        super().__init__(Selection("log", age_days=POLICY_AGE_DAYS))

    def words(self):
        return "policy", "run", POLICY

    def as_json(self):
        return None


@dataclasses.dataclass(frozen=True, repr=False)
class PurgeElsewhere(Purge):
    """Deletes a person's items in one of the further places."""
    command: tuple
    can_be_restored = False

    def words(self):
        return *self.command, "--allow-scan", *SMALL_BATCHES, "--yes"

    def as_json(self):
        return None


class FamilyPurge(Purge):
    def words(self):
        return *super().words(), "--with-children", "--accept", POSTS_GO

    def as_json(self):
        return super().as_json() | {"kind": "sql.purge-family", "accept": [POSTS_GO]}

    def roots(self, rows, now=None):
        return [key for key, row in rows.items() if self.selection.selects(key, row, now)]

    def plan(self, rows, now):
        def families(rows):
            return with_descendants(rows, self.roots(rows))
        return [take_listed(lambda rows: mentioning(rows, families(rows)), unlink, is_counted=False),
                take_listed(families)]

    def kept_with(self, rows, spared, subjects):
        kept = with_descendants(rows, [root for root in self.roots(rows) if with_descendants(rows, [root]) & spared])
        return spared | kept | mentioning(rows, kept)


@dataclasses.dataclass(frozen=True, repr=False)
class FolderPurge(FamilyPurge):
    """Folders refer to their own table. `accepted` has the job's decisions."""
    accepted: tuple = ()

    def words(self):
        return *super().words(), *(f"--accept={name}" for name in self.accepted)

    def as_json(self):
        return None

    def needs_decision(self, rows):
        return not self.accepted and with_descendants(rows, self.roots(rows)) != set(self.roots(rows))


@dataclasses.dataclass(frozen=True, repr=False)
class Update(Job):
    selection: Selection
    assignments: tuple
    values: Callable
    is_exactly_once = True

    def words(self):
        options = (word for assignment in self.assignments for word in ("--set", assignment))
        return "sql", "update", "--url", "app", *self.selection.words(), *options, *CONSENT, *SMALL_BATCHES, "--yes"

    def as_json(self):
        return {"kind": "sql.update", "store": "app", **self.selection.keys(), "set": self.assignments,
                "allow_scan": True, "allow_triggers": True}

    def plan(self, rows, now):
        return [change_selected(self.selection, now, self.values, any(STAMP in text for text in self.assignments))]

    def statement(self):
        return f"UPDATE {self.selection.table} SET {', '.join(self.assignments)} WHERE {self.selection.where};"


class Ranking(Update):
    """Raises the selected prices by 100 and by their rank. A batch would move the ranks of the later ones."""

    def __init__(self, selection):
        ranks = "SELECT id, row_number() OVER (ORDER BY price, id) AS place FROM orders"
        assignment = f"price = price + 100 + (SELECT place FROM ({ranks}) ranks WHERE ranks.id = orders.id)"
        super().__init__(selection, (assignment,), None)

    def plan(self, rows, now):
        prices = collections.defaultdict(OneOf)

        def observe(rows):
            orders = sorted((rows[key]["price"], rows[key]["id"]) for key in keys_of(rows, "orders"))
            for place, (price, id) in enumerate(orders, 1):
                prices[id].add(price + 100 + place)

        stage = change_selected(self.selection, now, lambda row: {"price": OneOf(prices[row["id"]])})
        return [dataclasses.replace(stage, observe=observe)]


@dataclasses.dataclass(frozen=True, repr=False)
class Mask(Job):
    selection: Selection
    column: str
    text: str = None

    def words(self):
        mask = f"{self.column}=text:{self.text}" if self.text else f"{self.column}=null"
        return "sql", "mask", "--url", "app", *self.selection.words(), "--mask", mask, *CONSENT, *SMALL_BATCHES, "--yes"

    def plan(self, rows, now):
        return [change_selected(self.selection, now, lambda row: {self.column: self.text})]


@dataclasses.dataclass(frozen=True, repr=False)
class File(Job):
    """A file of statements. `jobs` are updates and purges, with a check after each if there is one."""
    name: str
    jobs: tuple
    check: str = ""
    selection = None
    is_exactly_once = True
    can_be_restored = False

    def may_skip_rows(self):
        return any(isinstance(job, Ranking) for job in self.jobs)

    def prepare(self, terminal, dialect):
        lines = [job.statement() if isinstance(job, Update)
                 else f"DELETE FROM {job.selection.table} WHERE {job.selection.where};" for job in self.jobs]
        text = "".join(f"{line}\n{self.check}" for line in lines)
        setting, use = VARIABLES[dialect]
        terminal.write(self.name, setting * (VARIABLE in text) + text.replace(VARIABLE, use))

    def words(self):
        return "sql", "run", "--url", "app", "--file", self.name, *CONSENT, *SMALL_BATCHES, "--yes"

    def plan(self, rows, now):
        return [stage for job in self.jobs for stage in job.plan(rows, now)]


@dataclasses.dataclass(frozen=True, repr=False)
class Erasure(Job):
    """Erases one person, who is named by an address, and perhaps by an id too."""
    person: int
    has_id: bool
    undecided: frozenset = frozenset()
    selection = None
    is_request = True  # as opposed to a replay
    is_exactly_once = True
    can_be_restored = False

    def under_map(self, undecided):
        return dataclasses.replace(self, undecided=undecided)

    def email(self):
        return addresses_of(self.person)[0]

    def words(self):
        identities = [f"email={self.email()}", *[f"person_id={self.person}"] * self.has_id]
        return "subject", "erase", *identities, *SAME_PERSON, *SMALL_BATCHES, "--yes"

    def is_twin_of(self, other):
        return isinstance(other, Erasure) and self.person in [each.person for each in other.subjects({})]

    def subjects(self, rows):
        return [Subject.look_up(rows, self.person, self.email(), self.has_id)]

    def blocked(self, rows, subjects):
        return {key for subject in subjects for key in subject.truly().blocked(rows, self.undecided)}

    def plan(self, rows, now):
        subjects = self.subjects(rows)
        collected = {key for subject in subjects for key in subject.truly().items(rows)}

        def items(rows):
            found = {key for subject in subjects for key in subject.truly().items(rows)}
            return (collected | found) - self.blocked(rows, subjects)

        def mentions(rows):
            keys = mentioning(rows, [("people", subject.person) for subject in subjects])
            return keys.difference(keys_of(keys, "uploads"))

        def losing_their_profile(rows):
            profiles = keys_of(items(rows), "profiles")
            people = {("people", subject.person) for subject in subjects} & rows.keys()
            return {key for key in people if ("profiles", rows[key].get("profile_id")) in profiles}

        return [take_listed(lambda rows: keys_of(items(rows), "posts"), lambda row: MASK),
                take_listed(mentions, unlink, is_counted=False),
                take_listed(losing_their_profile, lambda row: {"profile_id": None}, is_counted=False),
                take_listed(lambda rows: {key for key in items(rows) if key[0] != "posts"})]

    def kept_with(self, rows, spared, subjects):
        """A person stays with all their children and mentions if one of those is held."""
        people = [("people", each.person) for each in subjects if ("people", each.person) in spared or not each.has_id]
        kept = with_descendants(rows, [*people, *keys_of(mentioning(rows, people), "uploads")])
        kept |= self.kept_with_blocked(rows, subjects)
        kept |= {key for key in keys_of(rows, "badges") if ("profiles", rows[key]["profile_id"]) in spared}
        known = {key for subject in subjects for key in subject.items(rows)}
        mentions = mentioning(rows, [("people", subject.person) for subject in subjects])
        return spared | kept | mentioning(rows, kept) | (rows.keys() - known - mentions)

    def kept_with_blocked(self, rows, subjects):
        """The addresses lead to a blocked account, and its mentions need to go only when it does."""
        people = keys_of(self.blocked(rows, subjects), "people")
        addresses = {key for key in keys_of(rows, "addresses") if ("people", rows[key]["person_id"]) in people}
        mentions = mentioning(rows, people)
        return addresses | mentions.difference(keys_of(mentions, "uploads"))


class Replay(Erasure):
    """Erases people again, or what legal holds have kept of them."""
    is_request = False

    def __init__(self, subjects, *options, undecided=frozenset()):
        super().__init__(subjects[0].person, True, undecided=undecided)
        self.__dict__.update(known=subjects, options=options)

    def under_map(self, undecided):
        return Replay(self.known, *self.options, undecided=undecided)

    def words(self):
        return "subject", "replay", *(self.options or ("--since", "2000-01-01")), "--yes"

    def subjects(self, rows):
        return self.known


@dataclasses.dataclass(frozen=True, repr=False)
class Hold:
    """`held(rows)` must stay as they are. `related(rows)` may stay too, as may the parents of both."""
    words: tuple
    held: Callable
    related: Callable = lambda rows: set()

    def spared(self, rows):
        return with_ancestors(rows, self.held(rows) | self.related(rows))

    def __repr__(self):
        return " ".join(self.words)


def hold_rows(table, where, test):
    """`test` gives None where the condition is NULL. Such rows may stay too."""
    def keys_with(result):
        return lambda rows: {key for key in keys_of(rows, table) if test(rows[key], rows) is result}
    return Hold(("--url", "app", "--table", table, *(("--where", where) if where else ()), "--without-children"),
                keys_with(True), keys_with(None))


def hold_elsewhere(place, person):
    return Hold(place.hold_words(person),
                lambda rows: {key for key in keys_of(rows, place.TABLE) if rows[key]["person_id"] == person})


def hold_family(person):
    def held(rows):
        return with_descendants(rows, [("people", person)]) & rows.keys()
    return Hold(("--url", "app", "--table", "people", "--where", f"id = {person}", "--with-children"), held,
                lambda rows: with_descendants(rows, mentioning(rows, [("people", person)])))


def hold_person(person):
    def related(rows):
        key = "people", person
        theirs = Subject.look_up(rows, person).truly().items(rows)
        return with_descendants(rows, [key, *theirs, *mentioning(rows, [key])])
    return Hold((f"person_id={person}",), lambda rows: Subject.look_up(rows, person).items(rows), related)


def is_in_team(person, rows):
    return rows.get(("people", person), {}).get("team") == 1


OPEN, CANCELLED = equal("orders", "status", "open"), equal("orders", "status", "cancelled")
RAISE_PRICES = Update(OPEN, ("price = price + 1",), lambda row: {"price": row["price"] + 1})
CANCEL = Update(OPEN, ("status = 'cancelled'",), lambda row: {"status": "cancelled"})
CANCEL_AND_REFUND = Update(OPEN, ("status = 'cancelled'", "price = 7"), lambda row: {"status": "cancelled", "price": 7})
REOPEN = Update(CANCELLED, ("status = 'open'",), lambda row: {"status": "open"})
NOW = f"{STAMP} = CURRENT_TIMESTAMP"

PURGES = [Purge(CANCELLED), Purge(Selection("orders", age_days=30)), Purge(equal("orders", "person_id", 1)),
          PurgeByPartitions(even("log")), PurgePastTriggers(equal("queue", "state", "done")),
          Purge(equal("comments", "person_id", 1))]
LIST_PURGE = PurgeOfList()
LINKED_PURGES = [Purge(even(table)) for table in ("badges", "uploads", "invitations", "mailings")]
FAMILY_PURGES = [FamilyPurge(equal("people", "id", 1)), FamilyPurge(equal("people", "team", 0)),
                 FamilyPurge(equal("posts", "person_id", 2))]
FOLDER_PURGES = [FolderPurge(equal("folders", "state", "old")), FolderPurge(equal("folders", "state", "empty")),
                 FolderPurge(equal("folders", "state", "old"), ("deleted-children:folders.parent_id",))]
# Comments have no trigger, so the servers undo this without reading the rows.
EDIT_COMMENTS = Update(equal("comments", "person_id", 1), ("body = 'edited'",), lambda row: {"body": "edited"})
UPDATES = [RAISE_PRICES, CANCEL, EDIT_COMMENTS,
           Update(equal("orders", "person_id", 1), ("price = price * 2",), lambda row: {"price": row["price"] * 2})]
MASKS = [Mask(even("orders"), "recipient"), Mask(equal("posts", "person_id", 1), "title", "erased"),
         Mask(even("log"), "email")]
FILES = [File("reprice.sql", (RAISE_PRICES, Purge(even("orders")))),
         File("tidy.sql", (Purge(equal("comments", "person_id", 2)), Purge(even("log")))),
         File("cancel.sql", tuple(dataclasses.replace(job, assignments=(*job.assignments, NOW))
                                  for job in (RAISE_PRICES, CANCEL))),
         File("reopen.sql", (CANCEL_AND_REFUND, REOPEN)),
         File("checked.sql", (dataclasses.replace(RAISE_PRICES, assignments=(f"price = price + {VARIABLE}",)), CANCEL),
              check="SELECT status, sum(price) FROM orders GROUP BY status;\n"),
         File("rank.sql", (Ranking(OPEN), Purge(even("orders"))))]
ERASURES = [Erasure(1, True), Erasure(1, False), Erasure(2, False), Erasure(3, True), Erasure(1, True)]
HOLDS = [hold_rows("orders", "person_id = 1", lambda row, rows: row["person_id"] == 1),
         hold_rows("orders", "person_id IN (SELECT id FROM people WHERE team = 1)",
                   lambda row, rows: is_in_team(row["person_id"], rows)),
         hold_rows("posts", "person_id = 2", lambda row, rows: row["person_id"] and row["person_id"] == 2),
         hold_rows("log", "", lambda row, rows: True),
         hold_family(1), hold_family(2), hold_person(1), hold_person(2)]
