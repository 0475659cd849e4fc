#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""`drover archive export`: the databases' own clients load it back equal, and its files are safe."""
import contextlib
import csv
import json
import os
import pathlib
import pty
import random
import shutil
import signal
import sqlite3
import struct
import subprocess
import sys

import paths  # noqa: F401
from sql_site import open_site
import column_types  # sql_site has put its folder on the path
from frozen import is_frozen
import snapshot
from harness import (ALL, DAMAGED, DROVER, FULL, INNODB, INPUT, INTERRUPTED, NOT_FOUND, REFUSED, USAGE, case, run_cases,
                     run_drover, until)

USUAL = ("sqlite", "mariadb", "postgres")
SHAPES = ("geometry", "point", "polygon", "multipoint")
# Settings under which a careless script would load something else.
ODD_SESSION = {
    "postgres": "SET standard_conforming_strings = off; SET client_encoding = SJIS; SET DateStyle = 'SQL, DMY';"
                "SET IntervalStyle = sql_standard; SET timezone = 'Asia/Tokyo'; SET array_nulls = off;"
                "SET xmloption = document;\n",
    "mariadb": "SET NAMES latin1, time_zone = '+09:00', sql_mode = 'NO_BACKSLASH_ESCAPES,TRADITIONAL';\n",
    "sqlite": "PRAGMA foreign_keys = ON;\n",
}


def export(site, *args, code=0, stdout=subprocess.PIPE, archive="1", data=None):
    run = run_drover(data or site.data, "archive", "export", archive, *args, code=code, stdout=stdout, text=False)
    return run.stdout if code == 0 else run


def scratch(site, name):
    path = pathlib.Path(site.data) / name
    shutil.rmtree(path, ignore_errors=True)
    return path


def saved(site, *args):
    path = scratch(site, "exported")
    path.write_bytes(export(site, *args))
    return path


def run_script(site, script):
    options = ["--local-infile"] if site.kind in INNODB else []
    run = subprocess.run([*site.shell, *options], input=script, env=site.env, capture_output=True, check=False)
    assert run.returncode == 0, run.stderr.decode(errors="replace")[-2000:]


def load_sql(site, *args):
    run_script(site, ODD_SESSION[site.dialect].encode() + export(site, "--format", "sql", *args))


def contents(site, table, columns):
    """Each column's exact values."""
    if site.kind == "sqlite":
        with contextlib.closing(sqlite3.connect(site.folder)) as db:
            db.text_factory = lambda data: ("text", data)
            rows = [map(repr, row[1:]) for row in db.execute(f"SELECT * FROM {table} ORDER BY id")]
    else:
        def exact(c):
            if site.kind == "postgres":
                return f"quote_nullable(encode(convert_to({c.name}::text, 'UTF8'), 'hex'))"
            return f"{c.name} + 0e0" if c.declared == "float" else f"HEX(CAST({c.name} AS BINARY))"
        text = site.sql(f"{column_types.SESSION[site.kind]} SELECT {', '.join(map(exact, columns))}"
                        f" FROM {table} ORDER BY id;")
        rows = [line.split("\t") for line in text.splitlines()]
    assert rows
    return dict(zip((f"{c.name} {c.declared}" for c in columns), zip(*rows)))


def assert_same(before, after):
    changed = {name: (values, after[name]) for name, values in before.items() if values != after[name]}
    assert not changed, str(changed)[:3000]


def purge_all(site, table, **options):
    site.purge(table, "id >= 0", "--allow-all", **options)


def purged(site, table, columns):
    column_types.create(site, table, columns)
    before = contents(site, table, columns)
    purge_all(site, table, batch=3)
    return before


def columns_with_unicode(site):
    return [c for c in column_types.columns_of(site.kind) if c.parquet != column_types.BAD_TEXT]


def mysql_value(column, text):
    """The conversions of docs/guides/archives.md."""
    word = column.declared.split("(")[0].split()[0]
    if word == "timestamp":
        return f"SUBSTRING_INDEX({text}, '+', 1)"
    is_binary = word.endswith(("binary", "blob")) or word in ("bit", *SHAPES)
    return f"UNHEX(SUBSTRING({text}, 3))" if is_binary else text


# ---- every type ----

@case(*USUAL, long=ALL)
def sql_brings_every_type_back(site):
    columns = column_types.columns_of(site.kind)
    before = purged(site, "by_sql", columns)
    load_sql(site)
    assert_same(before, contents(site, "by_sql", columns))
    site.sql("DROP TABLE by_sql;")
    load_sql(site)
    assert_same(before, contents(site, "by_sql", columns))


@case("mariadb", "postgres", long=("mysql",))
def exact_csv_brings_every_type_back(site):
    columns = columns_with_unicode(site)
    before = purged(site, "by_csv", columns)
    path = saved(site, "--format", "csv", "--exact")
    if site.kind == "postgres":
        script = f"\\copy by_csv FROM '{path}' (FORMAT csv, HEADER, ENCODING 'UTF8')"
    else:
        site.admin("SET GLOBAL local_infile = 1;")
        values = {c.name: mysql_value(c, "@" + c.name) for c in columns}
        values = {name: value for name, value in values.items() if value != "@" + name}
        script = (f"{column_types.SESSION[site.kind]} LOAD DATA LOCAL INFILE '{path}' INTO TABLE by_csv"
                  " CHARACTER SET utf8mb4 FIELDS TERMINATED BY ',' OPTIONALLY ENCLOSED BY '\"' ESCAPED BY ''"
                  f" IGNORE 1 LINES (id, {', '.join('@' * (c.name in values) + c.name for c in columns)})"
                  f" SET {', '.join(f'{name} = {value}' for name, value in values.items())};")
    run_script(site, script.encode())
    assert_same(before, contents(site, "by_csv", columns))


@case("sqlite")
def exact_csv_brings_back_what_import_can_read(site):
    """.import knows neither NULL, blobs nor infinity, and ends a text at its first NUL."""
    columns = [column_types.Column(f"c{i}", declared, "", literals) for i, (declared, literals) in enumerate([
        ("INTEGER", ("-9223372036854775808", "9223372036854775807", "1.5", "'many'")),
        ("REAL", ("0.1 + 0.2", "1", "-19.99", "1e22")),
        ("DECIMAL(10,2)", ("19.99", "5")),
        ("TEXT", (*column_types.TEXTS[1:], "'a' || char(13, 10, 9) || '\\N'", "CAST(x'ff41' AS TEXT)"))])]
    before = purged(site, "by_csv", columns)
    path = saved(site, "--format", "csv", "--exact")
    nulls = ", ".join(f"{c.name} = nullif({c.name}, '')" for c in columns)
    site.sql(f".import --csv --skip 1 {path} by_csv\nUPDATE by_csv SET {nulls};")
    assert_same(before, contents(site, "by_csv", columns))


@case("mariadb", "postgres", long=("mysql",))
def json_lines_bring_every_type_back(site):
    def value(c):
        if site.kind == "postgres":
            text = f"line->>'{c.name}'"
            if c.parquet == "JSON":
                text = f"coalesce(line->'{c.name}'->>'$json', nullif((line->'{c.name}')::text, 'null'))"
            return f"({text})::{c.declared}"
        member = f"JSON_EXTRACT(line, '$.{c.name}')"
        text = mysql_value(c, f"JSON_UNQUOTE({member})")
        if c.parquet == "JSON":
            text = f"""COALESCE(JSON_UNQUOTE(JSON_EXTRACT({member}, '$."$json"')), CAST({member} AS CHAR))"""
        return f"IF(JSON_TYPE({member}) = 'NULL', NULL, {text + ' + 0' * (c.declared == 'year')})"

    # Line breaks between the tokens of JSON become spaces.
    columns = [c._replace(literals=[text for text in c.literals if c.parquet != "JSON" or "\\n" not in text])
               for c in columns_with_unicode(site)]
    before = purged(site, "by_json", columns)
    path = saved(site, "--format", "jsonl")
    if site.kind == "postgres":
        script = ("CREATE TEMPORARY TABLE raw (line json);\n"
                  f"\\copy raw FROM '{path}' (FORMAT csv, QUOTE E'\\x01', DELIMITER E'\\x02')\n")
    else:
        site.admin("SET GLOBAL local_infile = 1;")
        script = (f"{column_types.SESSION[site.kind]} CREATE TEMPORARY TABLE raw (line longtext) CHARSET utf8mb4;"
                  f"LOAD DATA LOCAL INFILE '{path}' INTO TABLE raw CHARACTER SET utf8mb4 FIELDS ESCAPED BY '';")
    values = ", ".join(map(value, [column_types.Column("id", "integer", "", ()), *columns]))
    run_script(site, f"{script} INSERT INTO by_json SELECT {values} FROM raw;".encode())
    assert_same(before, contents(site, "by_json", columns))


@case("sqlite")
def json_lines_keep_every_storage_class(site):
    def decoded(column, value):
        if isinstance(value, dict):
            return bytes.fromhex(value["$blob"]) if "$blob" in value else ("text", bytes.fromhex(value["$text"]))
        if value in ("Infinity", "-Infinity"):
            return float(value)
        if isinstance(value, str) and column.declared == "BLOB" and value.startswith("\\x"):
            return bytes.fromhex(value[2:])
        return ("text", value.encode()) if isinstance(value, str) else value

    columns = [*column_types.columns_of("sqlite"), column_types.Column("hex", "BLOB", "", (r"'\x41'", "x'41'"))]
    before = purged(site, "by_json", columns)
    rows = [json.loads(line) for line in export(site).splitlines()]
    assert_same(before, {f"{c.name} {c.declared}": tuple(repr(decoded(c, row[c.name])) for row in rows)
                         for c in columns})


@case("sqlite")
def sql_keeps_every_bit_of_a_float(site):
    chance = random.Random(7)
    floats = [struct.unpack("d", chance.randbytes(8))[0] for _ in range(5000)]
    floats += [round(chance.uniform(-1e6, 1e6), chance.randrange(12)) for _ in range(20000)]
    columns = [column_types.Column("x", "REAL", "", ())]
    with contextlib.closing(sqlite3.connect(site.folder)) as db, db:
        db.execute("CREATE TABLE floats (id INTEGER PRIMARY KEY, x REAL)")
        db.executemany("INSERT INTO floats (x) VALUES (?)", zip([*floats, 5e-324, sys.float_info.max]))
    before = contents(site, "floats", columns)
    purge_all(site, "floats", batch=5000)
    load_sql(site)
    assert_same(before, contents(site, "floats", columns))


@case("mariadb", long=INNODB)
def sql_keeps_what_only_lax_servers_store(site):
    site.sql("""SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO';
        CREATE TABLE lax (id int AUTO_INCREMENT PRIMARY KEY, a enum('x'), b enum('', 'x'), f float, s varchar(9));
        INSERT INTO lax VALUES (0, 'x', '', 3.4028234e38, 'a'), (1, 'wrong', 'wrong', 1e-45, 'b'),
            (2, 'x', 'x', 0, 'long');""")
    shown = "id, a + 0, b + 0, f + 0e0, s"
    before = site.rows("lax", columns=shown)
    purge_all(site, "lax")
    load_sql(site)
    assert site.rows("lax", columns=shown) == before
    site.sql("DELETE FROM lax; ALTER TABLE lax MODIFY s varchar(1);")
    run = subprocess.run(site.shell, input=export(site, "--format", "sql"), env=site.env, capture_output=True)
    assert run.returncode != 0 and site.rows("lax") == [], "a value was cut off"


@case("mariadb", long=INNODB)
def text_is_converted_as_the_server_converts_it(site):
    samples = {"latin1": "é€", "latin2": "ő", "latin5": "ğ", "latin7": "ā", "greek": "Ω", "hebrew": "ש", "cp1250": "ř",
               "cp1251": "я", "cp1256": "ش", "cp1257": "ų", "cp850": "ñ", "cp852": "ł", "cp866": "ж", "koi8r": "ю",
               "koi8u": "ї", "armscii8": "Ա", "dec8": "Œ", "hp8": "û", "macce": "ě", "macroman": "ÿ", "tis620": "ก",
               "big5": "漢", "gb2312": "汉", "gbk": "漢", "euckr": "한", "sjis": "表~", "cp932": "①\\\\", "ujis": "あ",
               "eucjpms": "あ", "ucs2": "Ж", "utf16": "😀", "utf16le": "😀", "utf32": "😀", "swe7": "Ä"}
    site.sql(f"CREATE TABLE sets (id int PRIMARY KEY, {', '.join(f'{s} text CHARSET {s}' for s in samples)});"
             f"""INSERT INTO sets VALUES (1, {', '.join(f"REPEAT('a{t}', 700)" for t in samples.values())});""")
    purge_all(site, "sets")
    expected = {name: ("a" + text.replace("\\\\", "\\")) * 700 for name, text in samples.items()}
    assert_same(expected, json.loads(export(site)))


@case("postgres")
def sql_brings_back_text_of_other_encodings(site):
    for encoding, literal, shown in (("LATIN1", r"E'\xe9\'\\'", "é'\\"), ("SQL_ASCII", r"E'\xff'", {"$text": "ff"})):
        name = encoding.lower()
        site.admin(f"CREATE DATABASE {name} OWNER drover TEMPLATE template0 ENCODING {encoding} LOCALE 'C';")
        connect, read = f"\\connect {name}\n", "SELECT textsend(t) FROM texts;"
        before = site.sql(f"{connect} CREATE TABLE texts (id int PRIMARY KEY, t text);"
                          f"INSERT INTO texts VALUES (1, {literal}); SET client_encoding = SQL_ASCII; {read}")
        purge_all(site, "texts", url=f"{site.url.rpartition('/')[0]}/{name}")
        assert json.loads(export(site))["t"] == shown
        run_script(site, connect.encode() + export(site, "--format", "sql"))
        assert site.sql(f"{connect} SET client_encoding = SQL_ASCII; {read}") == before


# ---- scripts ----

@case(*USUAL, long=ALL)
def sql_loads_parents_first_and_leaves_generated_columns_to_the_table(site):
    key = {"postgres": "int GENERATED ALWAYS AS IDENTITY", "mariadb": "int AUTO_INCREMENT", "sqlite": "INTEGER"}
    site.sql(f"""CREATE TABLE owners (id {key[site.dialect]} PRIMARY KEY, n int,
            twice int GENERATED ALWAYS AS (n * 2) STORED);
        INSERT INTO owners (n) VALUES (5), (6);
        CREATE TABLE notes (id int PRIMARY KEY, owner int NOT NULL, next_id int,
            body {'medium' * (site.kind in INNODB)}text,
            FOREIGN KEY (owner) REFERENCES owners (id), FOREIGN KEY (next_id) REFERENCES notes (id));
        CREATE INDEX notes_owner ON notes (owner); CREATE INDEX notes_next ON notes (next_id);""")
    body = "x" * 60000  # the rows need several statements, and refer to each other in both directions
    site.sql(f"INSERT INTO notes VALUES {', '.join(f'''({n}, 1, NULL, '{body}')''' for n in range(1, 21))};"
             f"UPDATE notes SET body = '{body * 10}' WHERE id = 15;"
             "UPDATE notes SET next_id = 20 WHERE id = 2; UPDATE notes SET next_id = 1 WHERE id = 19;")
    before = site.rows("owners"), site.rows("notes")
    site.drover(*site.job("owners", "id = 1"), "--with-children")
    assert site.rows("notes") == []
    load_sql(site)
    assert (site.rows("owners"), site.rows("notes")) == before

    said = export(site, "--format", "csv", code=INPUT)
    assert not said.stdout and all(word in said.stderr for word in (b"--table", b"--output", b"owners", b"notes"))
    summary = json.loads(export(site, "--format", "csv", "--output", scratch(site, "out"), "--json"))
    assert [(pathlib.Path(f["path"]).name, f["rows"]) for f in summary["files"]] == [("owners.csv", 1),
                                                                                     ("notes.csv", 20)]
    assert json.loads(export(site, "--key", "1")) == {"id": 1, "n": 5, "twice": 10}


@case(*USUAL, long=ALL)
def sql_keeps_names_and_values_as_data(site):
    mark = "`" if site.dialect == "mariadb" else '"'
    names = ['a"b', "c`d", "e'f;", "g\\h", "-- i", ":j", "k\n.l\ngo\nm", "=né"]
    texts = ["'); SELECT 1; --", "\\'", "\\", "a\n\\q\n.quit\ngo\n/\ndelimiter x\n\\.\nb", ":x :'x'", "/*", "a\r\nb",
             "日\\'", "\x1a\x1b", "a\n" * 1500, "\n" * 49999, "\n" * 50000]
    as_text = {"postgres": "convert_from('\\x{}', 'UTF8')", "mariadb": "_utf8mb4 x'{}'",
               "sqlite": "CAST(x'{}' AS TEXT)"}[site.dialect].format
    quoted = [mark + name.replace(mark, mark * 2) + mark for name in names]
    rows = (f"({i}, {', '.join([as_text(text.encode().hex())] * len(names))})" for i, text in enumerate(texts))
    site.sql(f"CREATE TABLE odd (id int PRIMARY KEY, {', '.join(f'{name} text' for name in quoted)})"
             f"{' CHARSET utf8mb4' * (mark == '`')}; INSERT INTO odd VALUES {', '.join(rows)};")
    purge_all(site, "odd")
    expected = [{"id": i, **dict.fromkeys(names, text)} for i, text in enumerate(texts)]
    assert [json.loads(line) for line in export(site).splitlines()] == expected
    site.sql("DROP TABLE odd;")
    load_sql(site)
    purge_all(site, "odd")
    assert [json.loads(line) for line in export(site).splitlines()] == expected


@case("sqlite")
def a_script_of_format_1_fills_the_original_table(site):
    folder = scratch(site, "old")
    folder.mkdir(parents=True)
    snapshot.unpack("0.2.0/sqlite-rows-finished", folder, [])
    data, (database,) = folder / "drover-data", folder.glob("*.db")
    summary = json.loads(export(site, "--format", "sql", "--output", folder, "--json", data=data))
    assert {"no_types", "no_names"} <= {gap["code"] for gap in summary["gaps"]}
    shutil.copy(database, folder / "loaded")
    subprocess.run(["sqlite3", "-bail", folder / "loaded"], input=(folder / "log.sql").read_bytes(), check=True)
    run_drover(data, "rollback", "1", "--yes", cwd=folder)
    loaded, rolled_back = (sorted(snapshot.dump_sqlite(path)) for path in (folder / "loaded", database))
    assert summary["rows"] > 0 and loaded == rolled_back


# ---- files and terminals ----

def purge_people(site, rows=600):
    site.fill("people", "id INTEGER PRIMARY KEY, name TEXT", "n, '=' || char(27) || hex(n * 7919)", rows)
    purge_all(site, "people", batch=rows // 6)


@case("sqlite")
def files_are_private_and_never_replaced(site):
    purge_people(site)
    folder = scratch(site, "new") / "out"
    summary = json.loads(export(site, "--format", "csv", "--output", folder, "--json"))
    path = folder / "people.csv"
    assert summary["files"] == [{"table": "people", "action": "deleted", "path": str(path), "rows": 600,
                                 "bytes": path.stat().st_size}]
    assert (summary["rows"], summary["gaps"]) == (600, [])
    assert (folder.stat().st_mode & 0o777, path.stat().st_mode & 0o777) == (0o700, 0o600)
    assert path.read_bytes() == export(site, "--format", "csv")
    with path.open(encoding="utf-8-sig", newline="") as file:
        assert all(row["name"].startswith("'=") for row in csv.DictReader(file))
    path.write_text("mine")
    export(site, "--format", "csv", "--output", folder, code=REFUSED)
    assert path.read_text() == "mine" and os.listdir(folder) == [path.name]


@case("sqlite")
def mistakes_write_nothing_and_no_match_is_an_empty_file(site):
    purge_people(site)
    folder = scratch(site, "out")
    for code, word, *args in ((USAGE, "xlsx", "--format", "xlsx"), (NOT_FOUND, "people", "--table", "nobody"),
                              (INPUT, "nmae", "--filter", '{"nmae": 1}'), (INPUT, "bson", "--format", "bson")):
        said = export(site, *args, "--output", folder, code=code).stderr.decode()
        assert word in said.lower() and said.count("\n") == 1 and not folder.exists(), said
    assert export(site, "--key", "601") == b""
    assert export(site, "--key", "601", "--format", "csv", "--exact") == b"id,name\n"
    site.sql("DROP TABLE people;")
    load_sql(site, "--key", "601")
    assert site.rows("people") == []
    load_sql(site, "--filter", '{"id": 7}')
    assert site.rows("people", columns="id") == ["7"]


@case("sqlite")
def lost_output_is_not_a_success(site):
    purge_people(site, 6000)
    with open("/dev/full", "wb") as full:
        export(site, stdout=full, code=FULL)
    reader, writer = os.pipe()
    os.close(reader)
    export(site, stdout=writer, code=-signal.SIGPIPE)
    os.close(writer)
    folder = scratch(site, "out")
    command = [DROVER, "--data", site.data, "archive", "export", "1", "--output", folder]
    limited = subprocess.run(["sh", "-c", 'trap "" XFSZ; ulimit -f 128; exec "$@"', "sh", *command],
                             capture_output=True, check=False)
    assert limited.returncode == FULL and os.listdir(folder) == [], limited.stderr


@case("sqlite")
def an_interrupted_export_leaves_no_file(site):
    purge_people(site, 6000)
    for number, code, left in ((signal.SIGINT, INTERRUPTED, 0), (signal.SIGKILL, -signal.SIGKILL, 1)):
        folder = scratch(site, "out")
        with subprocess.Popen([DROVER, "--data", site.data, "archive", "export", "1", "--output", folder],
                              env=dict(os.environ, DROVER_FAULT="export.piece=stop"),
                              stderr=subprocess.DEVNULL) as process:
            until(lambda: is_frozen(process))
            has_begun = any(path.stat().st_size for path in folder.iterdir())
            process.send_signal(number)
            process.send_signal(signal.SIGCONT)
        assert has_begun and process.returncode == code
        assert len(os.listdir(folder)) == left and not (folder / "people.jsonl").exists()
    export(site, "--output", folder)


@case("sqlite")
def a_terminal_gets_no_control_characters(site):
    purge_people(site)
    master, terminal = pty.openpty()
    export(site, "--format", "parquet", stdout=terminal, code=USAGE)
    export(site, "--format", "csv", "--exact", "--key", "1", stdout=terminal)
    os.close(terminal)
    assert os.read(master, 4096) == b'id,name\r\n1,"=?37393139"\r\n'
    os.close(master)


@case("sqlite")
def a_bare_folder_with_damage_gives_the_rest(site):
    purge_people(site)
    whole = export(site)
    bare, data = scratch(site, "copy"), scratch(site, "none")
    shutil.copytree(pathlib.Path(site.data) / "archive" / "op-1", bare)
    assert export(site, archive=bare, data=data) == whole and not data.exists()
    segment = next(bare.glob("*.dra"))
    content = bytearray(segment.read_bytes())
    content[content.rindex(b"\x28\xb5\x2f\xfd") + 20] ^= 1  # in the last frame
    segment.write_bytes(content)
    rest = export(site, archive=bare, code=DAMAGED).stdout
    assert whole.startswith(rest) and 500 <= rest.count(b"\n") < 600
    summary = json.loads(export(site, "--output", scratch(site, "out"), "--json", archive=bare, code=DAMAGED).stdout)
    assert pathlib.Path(summary["files"][0]["path"]).read_bytes() == rest
    assert [gap["code"] for gap in summary["gaps"]] == ["damaged"]


sys.exit(run_cases(open_site))
