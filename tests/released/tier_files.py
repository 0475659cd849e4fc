# SPDX-License-Identifier: Apache-2.0
"""The cold tier of a working folder, read with DuckDB."""
import os

from conda import find_programs
from harness import Skipped
from parquet_readers import duckdb
from stores import digest

PLACE = "lake"


def files(drover, table="*"):
    return sorted(drover.folder.glob(f"{PLACE}/{table}/**/*.parquet"))


def rows(drover, table, columns="*"):
    folder, why_missing = find_programs("duckdb")
    if why_missing:
        raise Skipped(why_missing)
    os.environ["DUCKDB"] = f"{folder}/duckdb"
    return duckdb(f"SELECT {columns} FROM read_parquet({list(map(str, files(drover, table)))})")


def contents(drover):
    tables = {path.relative_to(drover.folder / PLACE).parts[0] for path in files(drover)}
    return {f"{PLACE} {table}": digest(rows(drover, table)) for table in tables}


def verify(drover):
    """The files must agree with drover's record of them."""
    if (drover.folder / PLACE).exists():
        drover.run("tier", "--verify")
