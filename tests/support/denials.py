# SPDX-License-Identifier: Apache-2.0
"""Takes functions and views away from an ordinary login, as hosted servers do."""
import contextlib
import re

from tcp_proxy import TcpProxy

WAYS = ("revoked", "raises", "missing")
RAISE = "LANGUAGE plpgsql AS $$BEGIN RAISE SQLSTATE ''55000''; END$$"
# For each way, the statements for a function and for a view. The arguments of format() are in deny().
STATEMENTS = {
    "revoked": ("REVOKE EXECUTE ON FUNCTION %1$s FROM PUBLIC", "REVOKE SELECT ON %1$s FROM PUBLIC"),
    "missing": ("ALTER FUNCTION %1$s RENAME TO former_%2$s", "ALTER VIEW %1$s RENAME TO former_%1$s"),
    "raises": ("ALTER FUNCTION %1$s RENAME TO former_%2$s; CREATE FUNCTION pg_catalog.%2$s(%3$s) RETURNS %4$s " + RAISE,
               f"ALTER VIEW %1$s RENAME TO former_%1$s; CREATE FUNCTION fail_%1$s() RETURNS SETOF former_%1$s {RAISE};"
               "CREATE VIEW pg_catalog.%1$s AS SELECT * FROM fail_%1$s(); GRANT SELECT ON %1$s TO PUBLIC")}


def deny(db, names, way="revoked", database="drover"):
    """In one database of a PostgreSQL server."""
    function, view = STATEMENTS[way]
    listed = f"ANY ('{{{','.join(names)}}}')"
    with contextlib.closing(db.connect("postgres", database=database)) as admin:
        rows = admin.query(
            f"SELECT format('{function}', oid::regprocedure, proname,"
            " regexp_replace(pg_get_function_arguments(oid), '^pid ', ''),"  # PL/pgSQL allows no name twice
            f" pg_get_function_result(oid)) FROM pg_proc WHERE proname = {listed} UNION ALL"
            f" SELECT format('{view}', relname) FROM pg_class WHERE relname = {listed}")
        admin.query(";".join(["SET allow_system_table_mods = on", *(row[0] for row in rows)]))


class Renamer(TcpProxy):
    """Replaces texts in requests by others that are not longer, since MySQL's own views cannot be changed."""

    def __init__(self, db, texts=()):
        self.texts = dict(texts)
        super().__init__(db.port)
        self.url = db.url.replace(f":{db.port}/", f":{self.port}/")

    def rewrite(self, data):
        for old, new in self.texts.items():
            data = re.sub(re.escape(old.encode()) + rb"\b", new.ljust(len(old)).encode(), data, flags=re.IGNORECASE)
        return data
