# SPDX-License-Identifier: Apache-2.0
"""Rows as the simulation sees them, and the links between them.

`rows` always maps a key, (table, id), to a dict of columns. None stands for a row that does not exist."""
import collections

# For each table, the columns that refer to another table.
LINKS = {
    "people": {"profile_id": "profiles"},
    "addresses": {"person_id": "people"},
    "orders": {"person_id": "people"},
    "posts": {"person_id": "people", "edited_by": "people"},
    "comments": {"person_id": "people", "post_id": "posts"},
    "reviews": {"order_id": "orders"},
    "uploads": {"uploader_id": "people"},
    "shares": {"upload_id": "uploads"},
    "folders": {"parent_id": "folders"},
    "invitations": {"account_id": "people"},
}
MENTIONS = {"edited_by", "uploader_id", "account_id"}  # the links with ON DELETE SET NULL; a table has one at most
STAMP = "updated_at"  # a trigger sets it
ADDED_COLUMNS = {"channel": "web"}  # what a migration adds, with its default
MASKED_TABLE, MASK = "posts", {"person_id": None, "title": "erased"}  # by every map


class Anything:
    """A value that the model cannot foresee, such as the time of a trigger."""

    def __repr__(self):
        return "*"


ANYTHING = Anything()


class OneOf(set):
    """A value that depends on the moment at which drover has computed it."""

    def __eq__(self, value):
        return value in self

    def __ne__(self, value):
        return value not in self


def matches(expected, found):
    """A column that was added after `expected` was read must have its default."""
    if expected is None or found is None:
        return expected is found
    wanted = {column: default for column, default in ADDED_COLUMNS.items() if column in found} | expected
    return all(value is ANYTHING or found.get(column) == value for column, value in wanted.items())


def with_values(row, values):
    """The row after an UPDATE."""
    stamp = {STAMP: ANYTHING} if STAMP in row else {}
    return row | values | stamp


def keys_of(rows, table):
    return [key for key in rows if key[0] == table]


def changed_keys(old, new):
    return sorted(key for key in old.keys() | new.keys() if old.get(key) != new.get(key))


def parents(key, row):
    """Maps each linking column of the row to the key that it refers to."""
    links = LINKS.get(key[0], {})
    return {column: (table, row[column]) for column, table in links.items() if row.get(column) is not None}


def children(rows):
    """Maps each key to the (key, column) pairs that refer to it."""
    found = collections.defaultdict(list)
    for key, row in rows.items():
        for column, parent in parents(key, row).items():
            found[parent].append((key, column))
    return found


def with_ancestors(rows, keys):
    found, waiting = set(), list(keys)
    while waiting:
        key = waiting.pop()
        if key in rows and key not in found:
            found.add(key)
            waiting.extend(parents(key, rows[key]).values())
    return found


def with_descendants(rows, keys):
    """The rows that go when `keys` go. A row that only mentions one of them is not among those."""
    links, found, waiting = children(rows), set(), list(keys)
    while waiting:
        key = waiting.pop()
        if key not in found:
            found.add(key)
            waiting.extend(child for child, column in links[key] if column not in MENTIONS)
    return found


def mentioning(rows, keys):
    links = children(rows)
    return {child for key in keys for child, column in links[key] if column in MENTIONS}


def mention_in(row):
    """The row's column with ON DELETE SET NULL, or None."""
    return next((column for column in row or () if column in MENTIONS), None)


def unlink(row):
    return {mention_in(row): None}


def orphans(rows):
    return {key for key, row in rows.items() if any(parent not in rows for parent in parents(key, row).values())}
