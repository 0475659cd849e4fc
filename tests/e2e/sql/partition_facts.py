# SPDX-License-Identifier: Apache-2.0
"""What the suites of partitions ask the server."""
import pathlib
import subprocess


def is_pg(db):
    return db.dialect == "postgres"


def definition(db, table):
    if not is_pg(db):
        return db.sql(f"SHOW CREATE TABLE {table};")
    dump = pathlib.Path(db.shell[0]).resolve().with_name("pg_dump")
    text = subprocess.run([dump, "-s", "-h127.0.0.1", f"-p{db.port}", "-Upostgres", "-t", f"{table}*", "drover"],
                          env=db.env, check=True, stdout=subprocess.PIPE, text=True).stdout
    return sorted(line for line in text.splitlines() if not line.startswith("\\"))


def leftovers(db):
    return db.rows("information_schema.tables", "table_name LIKE 'drover_detached%'", "table_name")
