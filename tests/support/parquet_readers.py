# SPDX-License-Identifier: Apache-2.0
"""Two independent readers of Parquet, DuckDB and hyparquet, and one form in which their values and a database's can
be compared. A column is a column_types.Column."""
import contextlib
import decimal
import json
import os
import shutil
import struct
import subprocess

import column_types
from column_types import BAD_TEXT
from conda import find_programs
from harness import SUPPORT, run_command, scratch_folder, skip_suite_if

INSTANT = "TIMESTAMP WITH TIME ZONE"
TIMES = ("DATE", "TIME", "TIMESTAMP", INSTANT)
BYTES = ("VARCHAR", "JSON", "BLOB", BAD_TEXT)
INFINITIES = {"DATE": 2**31 - 1, "TIMESTAMP": 2**63 - 1, INSTANT: 2**63 - 1}  # as DuckDB stores them
decimal.getcontext().prec = 100


def find_duckdb(what):
    """Skips the suite without it."""
    folder, why_missing = find_programs("duckdb")
    skip_suite_if(why_missing, what)
    os.environ["DUCKDB"] = f"{folder}/duckdb"


@contextlib.contextmanager
def both_readers(what):
    """Skips the suite without them. Each suite installs its own hyparquet, because suites run side by side."""
    find_duckdb(what)
    skip_suite_if(not shutil.which("npm") and "npm is not installed", what)
    with scratch_folder() as folder:
        shutil.copytree(SUPPORT / "parquet", folder, dirs_exist_ok=True)
        run_command("npm ci --loglevel=error --ignore-scripts --no-audit --no-fund --prefer-offline".split(),
                    cwd=folder)
        os.environ["READ_JS"] = f"{folder}/read.js"
        yield


def duckdb(query):
    """Returns the rows as lists."""
    setup = "SET autoinstall_known_extensions = false; SET threads = 1; SET timezone = 'Asia/Tokyo';"
    run = subprocess.run([os.environ["DUCKDB"], "-no-init", "-bail", "-json"], input=f"{setup}\n{query};",
                         capture_output=True, text=True, check=False)
    assert run.returncode == 0, run.stderr
    return json.loads(run.stdout or "[]", object_pairs_hook=lambda pairs: [v for _, v in pairs])


def hyparquet(path):
    return json.loads(subprocess.check_output(["node", os.environ["READ_JS"], path]))


# ---- values in one form: numbers, days or microseconds since 1970, and bytes in hexadecimal ----

def comparable(column, text):
    kind = column.parquet
    if text is None:
        return None
    if kind in BYTES:
        return bytes.fromhex(text)
    if kind in ("FLOAT", "DOUBLE"):
        code = "f" if kind == "FLOAT" else "d"
        return repr(struct.unpack(code, struct.pack(code, float(text)))[0])
    if kind == "BOOLEAN":
        return {"true": True, "false": False}[text]
    return text if kind == "UUID" else decimal.Decimal(text)


def postgres_form(column):
    name, kind = column.name, column.parquet
    if kind == "BLOB":
        return f"encode({name}, 'hex')"
    if kind in BYTES:
        return f"CASE WHEN num_nulls({name}) = 0 THEN encode(convert_to(format('%s', {name}), 'UTF8'), 'hex') END"
    if kind in TIMES:
        days = f"CASE WHEN isfinite({name}) THEN ({name} - '1970-01-01')::text ELSE {name}::text END"
        return days if kind == "DATE" else f"(extract(epoch FROM {name}) * 1000000)::text"
    return name + {"money": "::numeric", "bit(4)": "::bigint"}.get(column.declared, "") + "::text"


def innodb_form(column):
    name, kind = column.name, column.parquet
    if kind in ("BLOB", BAD_TEXT):
        return f"HEX(CAST({name} AS BINARY))"
    if kind in BYTES:
        return f"HEX(CAST({name} AS CHAR CHARACTER SET utf8mb4))"
    since_1970 = f"TIMESTAMPDIFF(MICROSECOND, '1970-01-01', {name})"
    forms = {"DATE": f"DATEDIFF({name}, '1970-01-01')", "TIMESTAMP": since_1970, INSTANT: since_1970,
             "TIME": f"FLOOR(TIME_TO_SEC({name})) * 1000000 + MICROSECOND({name})", "FLOAT": f"CAST({name} AS DOUBLE)"}
    return f"CAST({forms.get(kind, name)}{' + 0' * column.declared.startswith('bit(')} AS CHAR)"


def sqlite_form(column):
    name = column.name
    if column.parquet in BYTES:
        return f"iif({name} IS NULL, NULL, hex({name}))"
    if column.parquet in TIMES:
        return f"unixepoch({name}, 'auto') {'/ 86400' if column.parquet == 'DATE' else '* 1000000'}"
    return f"nullif(quote({name}), 'NULL')"


def duckdb_form(column, value):
    kind = column.parquet
    if kind in BYTES:
        return f"hex({value})"
    since_1970 = f"({value} - DATE '1970-01-01')::VARCHAR" if kind == "DATE" else f"epoch_us({value})::VARCHAR"
    if kind in INFINITIES:
        return f"CASE WHEN isfinite({value}) THEN {since_1970} ELSE {value}::VARCHAR END"
    return since_1970 if kind == "TIME" else f"{value}::VARCHAR"


def to_rows(columns, rows):
    return [[comparable(column, text) for column, text in zip(columns, row, strict=True)] for row in rows]


def held_by(site, table, columns):
    form = {"postgres": postgres_form, "mariadb": innodb_form, "sqlite": sqlite_form}[site.dialect]
    forms = ", ".join(f"COALESCE({form(column)}, '~')" for column in columns)
    lines = site.sql(f"{column_types.SESSION[site.kind]} SELECT {forms} FROM {table} ORDER BY id;").splitlines()
    separator = "|" if site.kind == "sqlite" else "\t"
    return to_rows(columns, [[None if text == "~" else text for text in line.split(separator)] for line in lines])


def check_equal(reader, columns, got, held):
    wrong = [f"{column.name} {column.declared}, row {i + 1}: {str(a)[:80]} instead of {str(b)[:80]}"
             for i, rows in enumerate(zip(got, held, strict=True)) for column, a, b in zip(columns, *rows, strict=True)
             if a != b]
    assert not wrong, "\n".join([reader, *wrong])


# ---- files ----

def stored_number(column, text, scale):
    if text and column.parquet in INFINITIES and abs(int(text)) == INFINITIES[column.parquet]:
        return "-infinity" if text.startswith("-") else "infinity"
    return f"{text}e-{scale}" if scale and text else text


def parquet_by_hyparquet(files, columns):
    """Returns the rows of all files, ordered by their first column. That is the key, and is left out."""
    rows = []
    for file in map(hyparquet, files):
        scales = [element.get("scale") for element in file["columns"][1:]]
        rows += [(int(key), list(map(stored_number, columns, row, scales))) for key, *row in file["rows"]]
    return to_rows(columns, [row for _, row in sorted(rows, key=lambda pair: pair[0])])


def check_statistics(path, columns):
    """Readers skip row groups by these, so a wrong bound would hide rows. Returns how many chunks have bounds."""
    groups = f"SELECT *, sum(row_group_num_rows) OVER (PARTITION BY column_id ORDER BY row_group_id) AS upto" \
             f" FROM parquet_metadata('{path}')"
    checks = [f"""SELECT '{name}', (stats_min_value IS NOT NULL)::VARCHAR,
                         (stats_null_count = count(*) - count({name}) AND
                         (stats_min_value IS NULL OR
                          [min({name}), max({name})] = [stats_min_value::{kind}, stats_max_value::{kind}]))::VARCHAR
                  FROM groups JOIN data ON file_row_number < upto AND file_row_number >= upto - row_group_num_rows
                  WHERE path_in_schema = '{name}' GROUP BY upto, stats_null_count, stats_min_value, stats_max_value"""
              for name, kind in columns]
    rows = duckdb(f"CREATE TABLE groups AS {groups}; CREATE TABLE data AS FROM read_parquet('{path}',"
                  f" file_row_number = true); {' UNION ALL '.join(checks)}")
    assert all(is_right == "true" for _, _, is_right in rows), [row for row in rows if row[2] != "true"]
    return sum(has_bounds == "true" for _, has_bounds, _ in rows)
