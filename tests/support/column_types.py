# SPDX-License-Identifier: Apache-2.0
"""Every column type of the four SQL engines, with its hard values, for the tests of exports.

A line has the declared type, DuckDB's name of the type that the column has in Parquet, and literals. A type comes
again where its values give it another type in Parquet."""
import collections

Column = collections.namedtuple("Column", "name declared parquet literals")

BAD_TEXT = "BLOB, not text"  # text that has no form in Unicode
TEXTS = ("''", "' a, \"b\"; ''c'' '", "'Grüße 日本 😀'", "'=1+1'", "'NULL'", "'007'")
JSONS = ("""'{"a": [1, 2.50, null], "ü": {"b": "c"}}'""", "'null'", """'"text"'""", "'[]'", "'18446744073709551615'")
UUIDS = ("'00000000-0000-0000-0000-000000000000'", "'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'",
         "'ffffffff-ffff-ffff-ffff-ffffffffffff'")

POSTGRES_SETUP = """
    CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE TYPE pair AS (n int, s text);
    CREATE DOMAIN price AS numeric(8,2); CREATE DOMAIN small AS smallint;"""
POSTGRES = [
    ("smallint", "INTEGER", "-32768", "32767", "0"),
    ("integer", "INTEGER", "-2147483648", "2147483647"),
    ("bigint", "BIGINT", "-9223372036854775808", "9223372036854775807"),
    ("small", "INTEGER", "-7"),
    ("boolean", "BOOLEAN", "true", "false", "true"),
    ("numeric(10,2)", "DECIMAL(10,2)", "-99999999.99", "0.01", "0", "1.5"),
    ("numeric(18,0)", "DECIMAL(18,0)", "999999999999999999", "-999999999999999999"),
    ("numeric(38,10)", "DECIMAL(38,10)", f"{'9' * 28}.{'9' * 10}", f"-{'9' * 28}.{'9' * 10}", "-0.0000000001",
     "-1844674407.3709551616"),
    ("numeric(3,-2)", "DECIMAL(5,0)", "99900", "-100"),
    ("numeric(2,5)", "DECIMAL(5,5)", "0.00099"),
    ("numeric(78,0)", "DECIMAL(38,0)", "9" * 38),
    ("numeric(78,0)", "DOUBLE", "1", "1" + "0" * 38),
    ("numeric(78,0)", "VARCHAR", "1", "1" * 39),
    ("numeric(10,2)", "DOUBLE", "1.5", "'NaN'"),
    ("numeric", "DECIMAL(38,18)", "1.50", "-12345678901234567890.123456789012345678", "100"),
    ("numeric", "DECIMAL(38,20)", "1", "1e-19"),
    ("numeric", "DOUBLE", "'Infinity'", "'-Infinity'", "1e100"),
    ("price", "DECIMAL(8,2)", "12.34"),
    ("real", "FLOAT", "0.1", "'-0'", "3.4028235e38", "1e-45", "'NaN'", "'-Infinity'"),
    ("double precision", "DOUBLE", "0.30000000000000004", "'-0'", "1.7976931348623157e308", "5e-324", "'NaN'",
     "'Infinity'"),
    ("money", "VARCHAR", "-1234.56"),
    ("text", "VARCHAR", *TEXTS, r"E'a\nb\r\n\t\\N\\'", r"E'\\.'"),
    ("varchar(20)", "VARCHAR", *TEXTS),
    ("char(4)", "VARCHAR", "'ab'", "''"),
    ('"char"', "VARCHAR", "'x'"),
    ("name", "VARCHAR", "'näme'"),
    ("bytea", "BLOB", "''", r"'\x00ff0a0d5c22'", "'text'"),
    ("date", "DATE", "'1970-01-01'", "'1969-12-31'", "'2024-02-29'", "'0001-01-01'", "'0001-02-29 BC'",
     "'4713-01-01 BC'", "'5874897-12-31'"),
    ("date", "VARCHAR", "'2024-02-29'", "'infinity'", "'-infinity'"),
    ("time", "TIME", "'00:00:00'", "'23:59:59.999999'", "'12:00:00.5'"),
    ("time", "VARCHAR", "'01:02:03'", "'24:00:00'"),
    ("timetz", "VARCHAR", "'12:00:00+05:30'"),
    ("timestamp", "TIMESTAMP", "'1969-12-31 23:59:59.999999'", "'2024-03-31 02:30:00'", "'0044-03-15 12:00:00 BC'",
     "'12345-01-01 00:00:00.25'"),
    ("timestamp", "VARCHAR", "'294276-12-31 23:59:59'"),
    ("timestamp(0)", "VARCHAR", "'2024-01-01'", "'infinity'"),
    ("timestamptz", "TIMESTAMP WITH TIME ZONE", "'2024-03-31 02:30:00.123456+05:45'", "'1800-01-01 00:00:00-08'",
     "'0044-03-15 12:00:00+00 BC'"),
    ("timestamptz", "VARCHAR", "'2024-01-01 00:00:00+01'", "'-infinity'"),
    ("interval", "VARCHAR", "'1 year 2 mons -3 days 04:05:06.789'"),
    ("uuid", "UUID", *UUIDS),
    ("json", "JSON", *JSONS, "E'{ \"a\" :\\n1 }'"),
    ("jsonb", "JSON", *JSONS),
    ("jsonpath", "VARCHAR", "'$.a[*]'"),
    ("xml", "VARCHAR", "'<a b=\"c\">d</a>'"),
    ("inet", "VARCHAR", "'10.0.0.1'", "'::1/64'"),
    ("cidr", "VARCHAR", "'10.0.0.0/8'"),
    ("macaddr", "VARCHAR", "'08:00:2b:01:02:03'"),
    ("macaddr8", "VARCHAR", "'08:00:2b:01:02:03:04:05'"),
    ("bit(4)", "VARCHAR", "B'0101'"),
    ("varbit", "VARCHAR", "B''", "B'001'"),
    ("point", "VARCHAR", "'(1.5,-2)'"),
    ("line", "VARCHAR", "'{1,2,3}'"),
    ("lseg", "VARCHAR", "'[(0,0),(1,1)]'"),
    ("box", "VARCHAR", "'(1,1),(0,0)'"),
    ("path", "VARCHAR", "'[(0,0),(1,1)]'"),
    ("polygon", "VARCHAR", "'((0,0),(1,1),(1,0))'"),
    ("circle", "VARCHAR", "'<(0,0),2>'"),
    ("tsvector", "VARCHAR", "'a:1 b:2'"),
    ("tsquery", "VARCHAR", "'a & !b'"),
    ("int4range", "VARCHAR", "'[1,5)'", "'empty'"),
    ("numrange", "VARCHAR", "'(1.5,)'"),
    ("daterange", "VARCHAR", "'[2024-01-01,2024-02-01)'"),
    ("tstzrange", "VARCHAR", "'[2024-01-01 00:00+01,)'"),
    ("int8multirange", "VARCHAR", "'{[1,2),[5,9)}'"),
    ("integer[]", "VARCHAR", "'{}'", "'{{1,NULL},{3,4}}'", "'[0:1]={1,2}'"),
    ("text[]", "VARCHAR", """'{"a,b","",NULL}'"""),
    ("numeric(10,2)[]", "VARCHAR", "'{1.5}'"),
    ("oid", "VARCHAR", "4294967295"),
    ("pg_lsn", "VARCHAR", "'16/B374D848'"),
    ("pg_snapshot", "VARCHAR", "'10:20:10,14'"),
    ("mood", "VARCHAR", "'ok'"),
    ("pair", "VARCHAR", "ROW(1, 'a b')", "ROW(NULL, NULL)::pair"),
]

INNODB = [
    ("tinyint", "INTEGER", "-128", "127"),
    ("boolean", "INTEGER", "true", "false", "2"),
    ("smallint unsigned", "INTEGER", "65535"),
    ("mediumint", "INTEGER", "-8388608", "8388607"),
    ("int", "INTEGER", "-2147483648", "2147483647"),
    ("int(5) zerofill", "BIGINT", "42", "0"),
    ("int unsigned", "BIGINT", "4294967295"),
    ("bigint", "BIGINT", "-9223372036854775808", "9223372036854775807"),
    ("bigint unsigned", "UBIGINT", "0", "9223372036854775807", "9223372036854775808", "18446744073709551615"),
    ("year", "INTEGER", "1901", "2155", "0"),
    ("decimal(10,2)", "DECIMAL(10,2)", "-99999999.99", "0.01", "0"),
    ("decimal(6,2) zerofill", "DECIMAL(6,2)", "1.5", "0"),
    ("decimal(38,38)", "DECIMAL(38,38)", "-0." + "9" * 38),
    ("decimal(65,30)", "DECIMAL(38,18)", "1.5", "-0.000000000000000001"),
    ("decimal(65,30)", "VARCHAR", "1.5", f"{'9' * 35}.{'9' * 30}"),
    ("float", "FLOAT", "0.1", "16777216", "1.2345678", "-3.4e38"),
    ("float(7,2)", "FLOAT", "1.1"),
    ("double", "DOUBLE", "0.30000000000000004e0", "1.7976931348623157e308", "-5e-324"),
    ("bit(1)", "BLOB", "0", "1"),
    ("bit(64)", "BLOB", "18446744073709551615", "5"),
    ("char(4)", "VARCHAR", "'ab'", "''"),
    ("varchar(20)", "VARCHAR", *TEXTS),
    ("tinytext", "VARCHAR", "'a'"),
    ("text", "VARCHAR", *TEXTS, r"'a\nb\r\n\t\\N\\'", r"'a\0b'"),
    ("mediumtext", "VARCHAR", "REPEAT('ü', 40000)"),
    ("longtext", "VARCHAR", "'a'"),
    ("varchar(20) CHARACTER SET latin1", "VARCHAR", "'Grüße €'", "''", "x'81'"),
    ("varchar(20) CHARACTER SET cp1251", "VARCHAR", "'Привет'"),
    ("varchar(20) CHARACTER SET sjis", "VARCHAR", "'日本語'"),
    ("varchar(20) CHARACTER SET gbk", "VARCHAR", "'中文'"),
    ("varchar(20) CHARACTER SET utf16", "VARCHAR", "'a😀'"),
    ("varchar(20) CHARACTER SET utf8mb3", "VARCHAR", "'日本'"),
    ("varchar(20) CHARACTER SET ascii", "VARCHAR", "'a'"),
    ("varchar(20) CHARACTER SET cp1250", BAD_TEXT, "'a'", "x'81'"),
    ("enum('', 'a', 'b c')", "VARCHAR", "'b c'", "''"),
    ("set('a', 'b')", "VARCHAR", "'a,b'", "''"),
    ("binary(3)", "BLOB", "x'00ff'"),
    ("varbinary(9)", "BLOB", "''", "x'00ff0a0d5c22'"),
    ("tinyblob", "BLOB", "'text'"),
    ("blob", "BLOB", "x'80'"),
    ("mediumblob", "BLOB", "REPEAT(x'fe', 70000)"),
    ("longblob", "BLOB", "x'00'"),
    ("date", "DATE", "'1000-01-01'", "'1969-12-31'", "'2024-02-29'", "'9999-12-31'"),
    ("date", "VARCHAR", "'2024-02-29'", "'0000-00-00'"),
    ("date", "VARCHAR", "'2024-00-00'"),
    ("date", "VARCHAR", "'2023-02-29'"),
    ("time(6)", "TIME", "'00:00:00'", "'23:59:59.999999'"),
    ("time", "VARCHAR", "'01:02:03'", "'838:59:59'"),
    ("time(2)", "VARCHAR", "'-00:00:01.5'"),
    ("datetime", "TIMESTAMP", "'1000-01-01 00:00:00'", "'9999-12-31 23:59:59'"),
    ("datetime(6)", "TIMESTAMP", "'1969-12-31 23:59:59.999999'"),
    ("datetime", "VARCHAR", "'2024-01-01 00:00:00'", "'0000-00-00 00:00:00'"),
    ("timestamp(3) NULL", "TIMESTAMP WITH TIME ZONE", "'1970-01-01 00:00:01'", "'2038-01-19 03:14:07.999'"),
    ("timestamp NULL", "VARCHAR", "'0000-00-00 00:00:00'"),
    ("geometry", "BLOB", "ST_GeomFromText('LINESTRING(0 0,1 1)')"),
    ("point", "BLOB", "POINT(1.5, -2)"),
    ("polygon", "BLOB", "ST_GeomFromText('POLYGON((0 0,1 1,1 0,0 0))')"),
    ("multipoint", "BLOB"),
]
MARIADB = [
    *INNODB,
    ("json", "VARCHAR", *JSONS),  # another name for longtext
    ("uuid", "UUID", *UUIDS),
    ("inet4", "VARCHAR", "'10.0.0.1'"),
    ("inet6", "VARCHAR", "'::1'"),
]
MYSQL = [
    *(line for line in INNODB if line[0] != "decimal(38,38)"),
    ("decimal(38,30)", "DECIMAL(38,30)", f"-{'9' * 8}.{'9' * 30}"),
    ("json", "JSON", *JSONS),
]

SQLITE = [
    ("INTEGER", "BIGINT", "-9223372036854775808", "9223372036854775807"),
    ("INTEGER", "DOUBLE", "1", "1.5"),
    ("INTEGER", "VARCHAR", "9007199254740993", "1.5"),
    ("INTEGER", "VARCHAR", "1", "'many'", "''"),
    ("REAL", "DOUBLE", "0.1 + 0.2", "1", "1e308", "9e999", "-9e999"),
    ("REAL", "VARCHAR", "1.5", "'NaN'"),
    ("TEXT", "VARCHAR", *TEXTS, "'a' || char(10, 13, 9) || '\\N'", "'a' || char(0) || 'b'"),
    ("VARCHAR(3)", "VARCHAR", "'longer'", "12"),
    ("TEXT", BAD_TEXT, "'a'", "CAST(x'ff41' AS TEXT)"),
    ("TEXT", "BLOB", "'a'", "x'00ff'"),
    ("BLOB", "BLOB", "x''", "x'00ff0a0d5c22'", "'text'", "12"),
    ("NUMERIC", "DOUBLE", "1", "2.5"),
    ("NUMERIC", "BIGINT", "9007199254740993"),
    ("DECIMAL(10,2)", "DECIMAL(10,2)", "19.99", "-0.07", "5", "-99999999.99"),
    ("DECIMAL(30,8)", "DECIMAL(30,8)", "-9223372036854775808", "1234.00000001"),
    ("DECIMAL(10,2)", "DOUBLE", "19.99", "0.1 + 0.2"),
    ("DECIMAL(4,2)", "DOUBLE", "100"),
    ("BOOLEAN", "BIGINT", "true", "false"),
    ("DATE", "VARCHAR", "'2024-02-29'"),
    ("DATETIME", "VARCHAR", "'2024-02-29T10:00:00Z'", "1700000000"),
    ("JSON", "VARCHAR", *JSONS[:4]),
    ("", "BIGINT", "1"),
    ("", "DOUBLE", "1", "2.5"),
    ("", "VARCHAR", "'12'"),
    ("", "BLOB", "1", "2.5", "'a'", "x'ff'"),
    ("", "VARCHAR"),
]

TYPES = {"postgres": POSTGRES, "mariadb": MARIADB, "mysql": MYSQL, "sqlite": SQLITE}
SESSION = {"postgres": "SET timezone = 'UTC'; SET lc_monetary = 'C';", "sqlite": "",
           **dict.fromkeys(("mariadb", "mysql"), "SET time_zone = '+00:00', sql_mode = 'ALLOW_INVALID_DATES';")}


def columns_of(kind):
    return [Column(f"c{i}", line[0], line[1], line[2:]) for i, line in enumerate(TYPES[kind])]


def with_numbers(columns):
    """Money and bits are numbers in Parquet, though the other formats have them as text or bytes."""
    numbers = {"money": "DECIMAL(19,2)", "bit(1)": "BIGINT", "bit(4)": "BIGINT", "bit(64)": "UBIGINT"}
    return [column._replace(parquet=numbers.get(column.declared, column.parquet)) for column in columns]


def create(site, table, columns):
    """Makes a table with the key `id`. Its rows take the literals in turn, and then NULL. Returns their number."""
    count = max(len(column.literals) for column in columns) + 1
    definitions = ", ".join(f"{column.name} {column.declared}" for column in columns)
    script = [SESSION[site.kind]]
    if site.kind == "postgres" and not site.number("SELECT count(*) FROM pg_type WHERE typname = 'mood'"):
        script.append(POSTGRES_SETUP)
    charset = " CHARACTER SET utf8mb4" if site.dialect == "mariadb" else ""
    script.append(f"CREATE TABLE {table} (id integer PRIMARY KEY, {definitions}){charset};")
    for i in range(count):
        values = ", ".join(column.literals[i] if i < len(column.literals) else "NULL" for column in columns)
        script.append(f"INSERT INTO {table} VALUES ({i + 1}, {values});")
    site.sql("\n".join(script))
    return count
