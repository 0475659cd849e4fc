# SPDX-License-Identifier: Apache-2.0
"""A schema drawn from a seed, with its rows, a purge, and what that purge must leave.

Links point anywhere, so there are diamonds, self references and cycles. The result is worked out here, row by row."""
import random
from collections import Counter, namedtuple

Link = namedtuple("Link", "child columns parent rule")
KEYS = [["int"], ["varchar(20)"], ["int", "varchar(20)"], []]
RULES = ["CASCADE", "RESTRICT", "SET NULL"]


class Drawn:
    def __init__(self, seed):
        self.random = draw = random.Random(seed)
        self.keys = {f"t{n}": draw.choice(KEYS if n else KEYS[:-1]) for n in range(draw.randint(2, 6))}
        self.rows = {table: [self.draw_row(table, n) for n in range(draw.randint(5, 25))] for table in self.keys}
        self.links = []
        for child in list(self.keys)[1:] + draw.choices(list(self.keys), k=draw.randint(0, 4)):
            self.draw_link(child)
        self.kept = draw.sample(list(self.keys)[1:], draw.random() < 0.3)
        self.options = ["--table", "t0", "--where", "n < 3", "--with-children", "--batch-max",
                        draw.choice(["2", "9", "40", "1000"]), *(f"--keep={table}" for table in self.kept)]
        if self.find_gone(only_cascades=True) != self.find_gone():
            self.options += [f"--accept=deleted-children:{link.child}.{'+'.join(link.columns)}" for link in self.links]
        gone = self.find_gone()
        self.deleted = dict(Counter(table for table, _ in gone))
        self.before, self.after = self.content_without(set()), self.content_without(gone)

    def draw_row(self, table, number):
        parts = [number] if len(self.keys[table]) == 1 else [number % 4, number // 4]
        key = {f"k{i}": parts[i] if kind == "int" else f"it's \\ é {parts[i]}"
               for i, kind in enumerate(self.keys[table])}
        return {**key, "n": self.random.randrange(10)}

    def key_of(self, table, row):
        return [row[f"k{i}"] for i in range(len(self.keys[table]))]

    def draw_link(self, child):
        draw = self.random
        parent = draw.choice(["t0", *(table for table, key in self.keys.items() if key)])
        columns = [f"f{len(self.links)}_{i}" for i in range(len(self.keys[parent]))]
        self.links.append(Link(child, columns, parent, draw.choice(RULES if self.keys[child] else RULES[:-1])))
        share = draw.choice([0.2, 0.6, 1])
        for row in self.rows[child]:
            values = self.key_of(parent, draw.choice(self.rows[parent]))
            row.update(zip(columns, values if draw.random() < share else [None] * len(values)))

    def references(self, table, number):
        """The link and the number of each row that refers to this one."""
        key = self.key_of(table, self.rows[table][number])
        return [(link, n) for link in self.links if link.parent == table
                for n, row in enumerate(self.rows[link.child]) if [row[c] for c in link.columns] == key]

    def family_of(self, number, only_cascades=False):
        """Empty if a kept row depends on it."""
        rules = RULES[:1] if only_cascades else RULES[:2]
        family = [("t0", number)]
        for member in family:
            for link, n in self.references(*member):
                if link.child in self.kept:
                    return []
                if link.rule in rules and (link.child, n) not in family:
                    family.append((link.child, n))
        return family

    def find_gone(self, only_cascades=False):
        roots = [n for n, row in enumerate(self.rows["t0"]) if row["n"] < 3 and self.family_of(n)]
        return {member for n in roots for member in self.family_of(n, only_cascades)}

    def content_without(self, gone):
        reset = {(link.child, n, column) for member in gone for link, n in self.references(*member)
                 for column in link.columns}
        return {table: sorted((tuple(None if v is None or (table, n, c) in reset else str(v) for c, v in row.items())
                               for n, row in enumerate(rows) if (table, n) not in gone), key=repr)
                for table, rows in self.rows.items()}

    def key_names(self, table):
        return ", ".join(f"k{i}" for i in range(len(self.keys[table])))

    def constraint(self, link):
        return (f"FOREIGN KEY ({', '.join(link.columns)}) REFERENCES {link.parent} ({self.key_names(link.parent)}) "
                f"ON DELETE {link.rule}")

    def load(self, site):
        """Servers get their foreign keys last, because of cycles."""
        for table, key in self.keys.items():
            links = [link for link in self.links if link.child == table]
            parts = [*(f"k{i} {kind} NOT NULL" for i, kind in enumerate(key)), "n int",
                     *(f"{c} {kind}" for link in links for c, kind in zip(link.columns, self.keys[link.parent])),
                     *([f"PRIMARY KEY ({self.key_names(table)})"] if key else []),
                     *map(self.constraint, links if site.kind == "sqlite" else [])]
            site.sql(f"CREATE TABLE {table} ({', '.join(parts)})")
            site.insert(table, self.before[table])
        for link in self.links if site.kind != "sqlite" else ():
            site.sql(f"ALTER TABLE {link.child} ADD {self.constraint(link)}")
        return self
