# SPDX-License-Identifier: Apache-2.0
"""Tables and rows drawn from a seed, and the changes that may happen between a purge and its rollback.

Tables and columns are always called by their archived names here. `Table.name` and `Table.columns` have today's."""
import contextlib

from sql_wire import SqlError

TYPES = {"count": "int", "words": "varchar(40)", "price": "decimal(9,2)", "day": "date", "ratio": "double precision"}
WORDS = ["", "plain", "it's", "back\\slash", "tab\tand\nline", "é漢😀", " padded ", "NULL", "\\N"]


class Table:
    def __init__(self, name, has_key, has_text_key):
        self.archived = self.name = name
        self.has_key, self.has_text_key = has_key, has_text_key
        self.columns = {}  # archived name: today's; a dropped column is left out
        self.links = {}  # column: (parent, "CASCADE" | "SET NULL" | "relation")
        self.numbers = {"price", "ratio"}  # columns that are compared by value
        self.loose = set()  # columns that an option may have converted
        self.options = []  # those that settle the changes
        self.may_refuse = False  # some rows may stay out whatever the options
        self.is_migrated = False

    def key(self, number):
        return f"k {number}" if self.has_text_key else number

    def key_type(self):
        return "varchar(20)" if self.has_text_key else "int"


class Tables:
    def __init__(self, site, draw, with_children):
        self.site, self.draw, self.all, self.sizes = site, draw, [], {}
        self.serial = 0
        for number in range(draw.randint(2, 4) if with_children else 1):
            needs_key = number == 0 and with_children
            self.create(Table(f"t{number}", needs_key or draw.random() < 0.7, draw.random() < 0.3))

    def draw_value(self, column):
        draw = self.draw
        value = {"count": draw.randint(-5, 5), "words": draw.choice(WORDS), "price": draw.randint(1, 9999) / 100,
                 "day": f"20{draw.randint(10, 30)}-02-{draw.randint(10, 28)}", "ratio": draw.random()}[column]
        return None if draw.random() < 0.15 else value

    def draw_links(self, table):
        parents = [other for other in self.all if other.has_key]
        rules = ["CASCADE", "CASCADE", "relation"]
        for number in range(self.draw.choice([1, 1, 2]) if parents else 0):
            resets = ["SET NULL"] * 3 if number > 0 and table.has_key else []
            table.links[f"p{number}"] = (self.draw.choice(parents), self.draw.choice(rules + resets))

    def create(self, table):
        draw = self.draw
        self.draw_links(table)
        extras = ["words", "price", *draw.sample(["count", "day", "ratio"], draw.randint(0, 3))]
        parts = [f"id {table.key_type()} NOT NULL" + " PRIMARY KEY" * table.has_key, "due int",
                 *(f"{column} {parent.key_type()}" for column, (parent, _) in table.links.items()),
                 *(f"{column} {TYPES[column]}" for column in extras),
                 *(f"FOREIGN KEY ({column}) REFERENCES {parent.name} (id) ON DELETE {rule}"
                   for column, (parent, rule) in table.links.items() if rule != "relation")]
        self.site.db.query(f"CREATE TABLE {table.name} ({', '.join(parts)})")
        self.site.tables += [table.name, f"{table.name}_new"]
        self.sizes[table] = draw.randint(12, 40)
        rows = [[table.key(n), int(n == 0 or (n > 1 and draw.random() < 0.5)),
                 *(parent.key(draw.randrange(self.sizes[parent])) for parent, _ in table.links.values()),
                 *map(self.draw_value, extras)] for n in range(self.sizes[table])]
        self.site.insert(table.name, rows + ([] if table.has_key else draw.choices(rows[:4], k=12)))
        table.columns = {column: column for column in ("id", "due", *table.links, *extras)}
        self.all.append(table)

    def relations(self):
        return [f"--relation={table.name}.{column}={parent.name}" for table in self.all
                for column, (parent, rule) in table.links.items() if rule == "relation"]

    def read(self):
        """The rows of each table, as dicts."""
        return {table: [dict(zip(table.columns, row)) for row in
                        self.site.db.query(f"SELECT {', '.join(table.columns.values())} FROM {table.name}")]
                for table in self.all}

    # ---- changes; each takes a table and the rows that were deleted from it ----

    def alter(self, table, text):
        self.site.db.query(f"ALTER TABLE {table.name} {text}")

    def new_name(self, stem):
        self.serial += 1
        return f"{stem}{self.serial}"

    def add_column(self, table, _):
        self.alter(table, f"ADD {self.new_name('added')} int" + self.draw.choice(["", " NOT NULL DEFAULT 7"]))

    def add_required_column(self, table, _):
        if self.site.server:
            name = self.new_name("required")
            self.alter(table, f"ADD {name} int NOT NULL DEFAULT 1")
            self.alter(table, f"ALTER {name} DROP DEFAULT")
            table.options.append(f"--fill-column={table.archived}.{name}=2")
            table.may_refuse |= not table.has_key  # a filled row can be told from its twins only by that value

    def drop_column(self, table, _):
        if self.claim(table):
            self.alter(table, f"DROP COLUMN {table.columns.pop('price')}")
            table.options.append(f"--drop-column={table.archived}.price")

    def rename_column(self, table, _):
        if self.claim(table):
            self.alter(table, "RENAME COLUMN price TO cost")
            table.columns["price"] = "cost"
            table.options.append(f"--rename-column={table.archived}.price=cost")

    def retype(self, table, kind):
        is_done = self.site.server and self.claim(table)
        if is_done:
            self.alter(table, f"ALTER price TYPE {kind}" if self.site.dialect == "postgres" else f"MODIFY price {kind}")
        return is_done

    def widen_column(self, table, _):
        self.retype(table, "decimal(14,2)")

    def narrow_column(self, table, _):
        if self.retype(table, "decimal(9,0)"):
            table.options.append(f"--convert-column={table.archived}.price")
            table.loose.add("price")

    @staticmethod
    def claim(table):
        """Only one migration touches the column `price`."""
        was_migrated, table.is_migrated = table.is_migrated, True
        return not was_migrated

    def rename_table(self, table, _):
        if table.name == table.archived:
            self.alter(table, f"RENAME TO {table.archived}_new")
            table.name += "_new"
            table.options.append(f"--rename-table={table.archived}={table.name}")

    def add_trigger(self, table, _):
        name = self.new_name("stamp")
        head = f"CREATE TRIGGER {name} BEFORE INSERT ON {table.name} FOR EACH ROW"
        self.site.db.query({
            "mariadb": f"{head} SET NEW.words = 'stamped'",
            "postgres": f"CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS "
                        f"$$BEGIN NEW.words = 'stamped'; RETURN NEW; END$$; {head} EXECUTE FUNCTION {name}()",
            "sqlite": f"{head.replace('BEFORE', 'AFTER')} BEGIN "
                      f"UPDATE {table.name} SET words = 'stamped' WHERE rowid = NEW.rowid; END"}[self.site.dialect])
        table.may_refuse |= self.site.kind != "sqlite"

    def insert_new(self, table, key, words="new"):
        """A constraint may object, which is fine."""
        required = [option.split(".")[1].split("=")[0] for option in table.options if "--fill" in option]
        with contextlib.suppress(SqlError):
            self.site.insert(f"{table.name} ({', '.join(['id', 'due', 'words', *required])})",
                             [[key, 0, words, *[3] * len(required)]])

    def take_keys(self, table, deleted):
        for row in self.draw.sample(deleted, min(2, len(deleted))):
            self.insert_new(table, row["id"])

    def add_rows(self, table, _):
        for _ in range(5):
            self.serial += 1
            self.insert_new(table, table.key(1000 + self.serial))

    def add_check(self, table, deleted):
        if self.site.server and deleted:
            with contextlib.suppress(SqlError):
                self.alter(table, f"ADD CHECK (id <> '{self.draw.choice(deleted)['id']}' OR due = 0)")
                table.may_refuse = True

    def add_unique_index(self, table, _):
        """It takes one due row for each word, and so refuses other deleted ones."""
        if self.site.dialect != "mariadb":
            with contextlib.suppress(SqlError):
                self.site.db.query(f"CREATE UNIQUE INDEX {self.new_name('one')} ON {table.name} (words) WHERE due = 1")
                table.may_refuse = True

    def vacuum(self, table, _):
        self.site.db.query({"mariadb": f"OPTIMIZE TABLE {table.name}", "postgres": f"VACUUM FULL {table.name}",
                            "sqlite": "VACUUM"}[self.site.dialect])

    CHANGES = (add_column, add_required_column, drop_column, rename_column, widen_column, narrow_column, rename_table,
               add_trigger, take_keys, take_keys, add_rows, add_check, add_unique_index, vacuum)
