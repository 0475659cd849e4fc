# SPDX-License-Identifier: Apache-2.0
"""The README's sessions, and a table of payments on PostgreSQL and on MariaDB, each with an empty database."""
import samples
import servers
from harness import same

PAYMENTS = """CREATE TABLE payments (id bigint PRIMARY KEY, amount decimal(10,2), note text, paid {0}, receipt {1});
    INSERT INTO payments VALUES (1, 19.90, '', '2026-01-05 10:00:00', {2}), (2, NULL, NULL, NULL, NULL),
        (3, 5, 'kept', NULL, NULL);"""
ROWS = "SELECT * FROM payments WHERE id < 3 ORDER BY id;"


def prepare(host):
    samples.app_db(host)
    postgres, mariadb = servers.postgres(host, "db"), servers.mariadb(host, "maria")
    postgres.sql(PAYMENTS.format("timestamptz", "bytea", r"'\x0041'") + "\n\\c shop admin\n"
                 "CREATE DATABASE scratch OWNER app;")
    mariadb.sql(PAYMENTS.format("timestamp NULL", "blob", "x'0041'") + "CREATE DATABASE scratch;"
                "GRANT ALL ON scratch.* TO app;")
    host.before = [(db, db.sql(ROWS)) for db in (postgres, mariadb)]


def check(host):
    host.run("""drover archive export 1 --format csv --exact >sessions.csv
        sqlite3 app.db '.import --csv --skip 1 sessions.csv sessions'""")
    same([samples.sessions_left(host), int(host.run("sqlite3 copy.db 'SELECT count(*) FROM sessions'"))], [2000, 100])
    for db, rows in host.before:
        same(db.sql(ROWS), rows)
        db.shell[-1] = "scratch"
        same(db.sql(ROWS), rows)
