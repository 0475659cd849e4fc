# SPDX-License-Identifier: Apache-2.0
"""The table and the seven jobs of bench_shapes.py, and for each the script that a careful person would write: 5,000
rows a transaction through the best index, the rows synced to a file, then the commit."""
import contextlib
import dataclasses
import math
import os
import time
from typing import Any, BinaryIO, Callable, Iterable, Iterator

import MySQLdb  # type: ignore[import-untyped]
import psycopg2  # type: ignore[import-untyped]

from bench_sql import BATCH
from sql_database import Database  # type: ignore[import-not-found]  # bench_sql has put its folder on the path

ROWS_OF_ACCOUNT, KEPT = 100, 75
START = "TIMESTAMP '2020-01-01 00:00:00'"


@dataclasses.dataclass(frozen=True)
class Shape:
    name: str
    key: str  # "integer" or "uuid"
    job: str  # "age", "tenants", "keys", "newest" or "mask"
    percent: int  # of the rows go


@dataclasses.dataclass(frozen=True)
class Pace:
    """Of the script for a job by age."""
    rows: int = BATCH
    rest_ratio: float = 0
    seconds_max: float = math.inf


SHAPES = (Shape("backlog", "integer", "age", 50), Shape("backlog-uuid", "uuid", "age", 50),
          Shape("night-uuid", "uuid", "age", 3), Shape("tenants", "integer", "tenants", 8),
          Shape("keys-from", "integer", "keys", 20), Shape("keep-newest", "integer", "newest", 100 - KEPT),
          Shape("mask", "integer", "mask", 25))


def create(db: Database, name: str, key: str) -> str:
    is_pg = db.dialect == "postgres"
    key_type = "bigint" if key == "integer" else "uuid" if is_pg else "char(36) CHARACTER SET ascii"
    return (f"DROP TABLE IF EXISTS {name}; CREATE TABLE {name} (id {key_type} {'NOT NULL' if is_pg else 'PRIMARY KEY'},"
            f" account int NOT NULL, at {'timestamp' if is_pg else 'datetime'} NOT NULL, who varchar(40) NOT NULL,"
            " body varchar(200));")


def fill(db: Database, key: str, rows: int) -> None:
    """Makes the table base_KEY. A row is written each second, and the accounts take turns."""
    if db.dialect == "postgres":
        uuid, at, md5 = "md5(seq::text)::uuid", f"{START} + seq * interval '1 s'", "md5((-seq)::text)"
    else:
        uuid = "INSERT(INSERT(INSERT(INSERT(md5(seq), 21, 0, '-'), 17, 0, '-'), 13, 0, '-'), 9, 0, '-')"
        at, md5 = f"{START} + INTERVAL seq SECOND", "md5(seq + 1)"
    db.sql(f"{create(db, 'base_' + key, key)} INSERT INTO base_{key} SELECT {'seq' if key == 'integer' else uuid},"
           f" seq % {rows // ROWS_OF_ACCOUNT}, {at}, CONCAT('user', seq, '@example.com'),"
           f" CONCAT({md5}, REPEAT(' and so on', 8)) FROM {db.series(rows)}"
           f" {'' if db.dialect == 'postgres' else 'ORDER BY 1'};")


def copy(db: Database, key: str) -> None:
    """Makes the table t."""
    indexes = ("ALTER TABLE t ADD PRIMARY KEY (id); CREATE INDEX t_at ON t (at);"
               " CREATE INDEX t_account ON t (account, at); VACUUM ANALYZE t;" if db.dialect == "postgres" else
               "ALTER TABLE t ADD INDEX t_at (at), ADD INDEX t_account (account, at); ANALYZE TABLE t;")
    db.sql(f"{create(db, 't', key)} INSERT INTO t SELECT * FROM base_{key}; {indexes}")


class Job:
    """One shape on a table of `rows` rows."""

    def __init__(self, db: Database, shape: Shape, rows: int, folder: str):
        self.db, self.shape, self.folder = db, shape, folder
        self.port, self.pace = db.port, Pace()
        self.count = rows * shape.percent // 100
        self.keys_path = os.path.join(folder, "keys.txt")
        self.index, self.order = ("t_account", "account, at") if shape.job == "tenants" else ("t_at", "at")
        step = "+ interval '%d s'" if db.dialect == "postgres" else "+ INTERVAL %d SECOND"
        cutoff = db.sql(f"SELECT {START} {step % self.count};").strip()
        accounts = ", ".join(str(n) for n in range(rows // ROWS_OF_ACCOUNT) if n * 37 % 100 < shape.percent)
        self.where = f"account IN ({accounts})" if shape.job == "tenants" else f"at <= '{cutoff}'"
        if shape.job == "keys":
            with open(self.keys_path, "w", encoding="ascii") as f:
                f.write(db.sql(f"SELECT id FROM base_{shape.key} WHERE account % 100 * 37 % 100 < {shape.percent};"))

    def drover_words(self) -> list[str]:
        options = {"keys": ["--keys-from", self.keys_path],
                   "newest": ["--keep-newest", str(KEPT), "--newest-by", "at", "--newest-per", "account"],
                   "mask": ["--where", self.where, "--mask", "who=text:masked", "--mask", "body=null"]}
        url = self.db.url.replace(f":{self.db.port}/", f":{self.port}/")
        return ["sql", "mask" if self.shape.job == "mask" else "purge", "--url", url, "--table", "t",
                *options.get(self.shape.job, ["--where", self.where]), "--yes", "--quiet"]

    def outcome(self) -> str:
        """What all contestants must agree on."""
        return str(self.db.sql("SELECT count(*), count(body), sum(account), sum(length(who)), min(at) FROM t;"))

    def run_script(self, is_checked: bool = False) -> None:
        """`is_checked` adds the least that drover's promises must ask: the plan, the checks and the verification."""
        link = connect(self.db, self.port)
        with open(os.path.join(self.folder, "rows.tsv"), "wb") as out, contextlib.closing(link):
            script = (PostgresScript if self.db.dialect == "postgres" else InnoDbScript)(self, link, out, is_checked)
            work: Callable[[], None] = getattr(script, self.shape.job)
            due = [self.where + " AND body IS NOT NULL" * (self.shape.job == "mask")]
            due *= self.shape.job not in ("keys", "newest")
            script.count(due)
            work()
            script.count(due)


def connect(db: Database, port: int = 0) -> Any:
    port = port or db.port
    if db.dialect == "postgres":
        return psycopg2.connect(host="127.0.0.1", port=port, user="drover", password=db.password)
    return MySQLdb.connect(host="127.0.0.1", port=port, user="drover", passwd=db.password, db="drover", conv={},
                           use_unicode=False, init_command="SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED")


class Script:
    def __init__(self, job: Job, link: Any, out: BinaryIO, is_checked: bool):
        self.job, self.link, self.cursor, self.out, self.is_checked = job, link, link.cursor(), out, is_checked

    def count(self, conditions: Iterable[str]) -> None:
        for condition in conditions if self.is_checked else ():
            self.cursor.execute(f"SELECT count(*) FROM t WHERE {condition}")

    def commit(self) -> None:
        self.out.flush()
        os.fdatasync(self.out.fileno())
        self.link.commit()

    def listed(self, keys: list[str]) -> str:
        raise NotImplementedError

    def delete_keys(self, keys: list[str]) -> None:
        raise NotImplementedError

    def delete_listed(self, keys: list[str]) -> None:
        batches = [keys[at:at + BATCH] for at in range(0, len(keys), BATCH)]
        self.count(map(self.listed, batches if self.job.shape.job == "keys" else []))
        for batch in batches:
            if self.is_checked and self.job.shape.job == "newest":  # the application may have deleted newer rows
                self.cursor.execute(f"SELECT (SELECT at FROM t WHERE account = p.account ORDER BY at DESC LIMIT 1"
                                    f" OFFSET {KEPT - 1}) FROM (SELECT DISTINCT account FROM t"
                                    f" WHERE {self.listed(batch)}) p")
            self.delete_keys(batch)
            self.commit()
        self.count(map(self.listed, batches))

    def keys(self) -> None:
        with open(self.job.keys_path, encoding="ascii") as f:
            self.delete_listed(f.read().split())

    def newest(self) -> None:
        self.cursor.execute("SELECT id FROM (SELECT id, account, row_number() OVER (PARTITION BY account ORDER BY at"
                            f" DESC, id DESC) AS place FROM t) ranked WHERE place > {KEPT}"
                            f" ORDER BY {'account, ' * self.is_checked}id")
        self.delete_listed([key.decode() if isinstance(key, bytes) else str(key) for key, in self.cursor.fetchall()])

    def spans(self) -> Iterator[str]:
        """Conditions for the batches of a job by age. The index alone tells where each ends."""
        where, pace = self.job.where, self.job.pace
        until = time.monotonic() + pace.seconds_max
        while (begin := time.monotonic()) < until:
            self.cursor.execute(f"SELECT CONCAT(at) FROM t WHERE {where} ORDER BY at LIMIT 1 OFFSET {pace.rows - 1}")
            if not (row := self.cursor.fetchone()):
                yield where
                return
            end = row[0].decode() if isinstance(row[0], bytes) else row[0]
            yield f"{where} AND at <= '{end}'"
            time.sleep((time.monotonic() - begin) * pace.rest_ratio)
            where = f"{self.job.where} AND at > '{end}'"


class PostgresScript(Script):
    """COPY hands the rows to the file without Python looking at them."""

    def archive(self, statement: str) -> int:
        self.cursor.copy_expert(f"COPY ({statement}) TO STDOUT", self.out)
        return int(self.cursor.rowcount)

    def age(self) -> None:
        for span in self.spans():
            self.archive(f"DELETE FROM t WHERE {span} RETURNING *")
            self.commit()

    def tenants(self) -> None:
        while self.archive(f"DELETE FROM t WHERE ctid = ANY (ARRAY(SELECT ctid FROM t WHERE {self.job.where}"
                           f" ORDER BY {self.job.order} LIMIT {BATCH})) RETURNING *"):
            self.commit()

    def listed(self, keys: list[str]) -> str:
        return f"id = ANY ('{{{','.join(keys)}}}')"

    def delete_keys(self, keys: list[str]) -> None:
        self.archive(f"DELETE FROM t WHERE {self.listed(keys)} RETURNING *")

    def mask(self) -> None:
        for span in self.spans():
            self.archive(f"SELECT id, who, body FROM t WHERE {span} FOR UPDATE")
            self.cursor.execute(f"UPDATE t SET who = 'masked', body = NULL WHERE {span}")
            self.commit()


class InnoDbScript(Script):
    def archive(self, statement: str) -> list[bytes]:
        """Returns the keys."""
        self.cursor.execute(statement)
        rows = self.cursor.fetchall()
        self.out.write(b"".join([b"\t".join(row) + b"\n" for row in rows]))
        return [row[0] for row in rows]

    def listed(self, keys: list[str]) -> str:
        return "id IN (%s)" % (",".join(keys) if self.job.shape.key == "integer" else "'%s'" % "','".join(keys))

    def delete(self, rest: str, index: str) -> int:
        if self.job.db.kind == "mariadb":
            return len(self.archive(f"DELETE FROM t WHERE {rest} RETURNING *"))
        keys = self.archive(f"SELECT * FROM t FORCE INDEX ({index}) WHERE {rest} FOR UPDATE")  # MySQL has no RETURNING
        if keys:
            self.cursor.execute(f"DELETE FROM t WHERE {self.listed([key.decode() for key in keys])}")
        return len(keys)

    def age(self) -> None:
        for span in self.spans():
            self.delete(f"{span} ORDER BY at LIMIT {BATCH}", "t_at")
            self.commit()

    def tenants(self) -> None:
        while self.delete(f"{self.job.where} ORDER BY {self.job.order} LIMIT {BATCH}", self.job.index):
            self.commit()

    def delete_keys(self, keys: list[str]) -> None:
        self.delete(self.listed(keys), "PRIMARY")

    def mask(self) -> None:
        for span in self.spans():
            self.archive(f"SELECT id, who, body FROM t FORCE INDEX (t_at) WHERE {span} FOR UPDATE")
            self.cursor.execute(f"UPDATE t FORCE INDEX (t_at) SET who = 'masked', body = NULL WHERE {span}")
            self.commit()
