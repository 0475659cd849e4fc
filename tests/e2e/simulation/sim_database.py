# SPDX-License-Identifier: Apache-2.0
"""The application's SQL database on each engine: its schema, its rows, and its backups and replicas."""
import pathlib
import shlex
import shutil
import subprocess

from harness import SUPPORT, run_command
from sql_wire import Sqlite

TEXT, TIME = "varchar(60)", "{time}"
COLUMNS = {
    "people": {"name": TEXT, "team": "integer NOT NULL"},
    "addresses": {"person_id": "integer NOT NULL", "email": f"{TEXT} NOT NULL UNIQUE"},
    "orders": {"person_id": "integer NOT NULL", "status": TEXT, "price": "integer", "recipient": TEXT, "created": TIME,
               "updated_at": TIME},
    "posts": {"person_id": "integer", "edited_by": "integer", "title": TEXT},
    "comments": {"post_id": "integer NOT NULL", "person_id": "integer NOT NULL", "body": TEXT},
    "queue": {"state": TEXT},
    "log": {"email": TEXT, "created": TIME},
}
LATER_COLUMNS = {  # tables that migrations add
    "reviews": {"order_id": "integer NOT NULL", "stars": "integer"},
    "newsletter": {"email": TEXT},
    "profiles": {"motto": TEXT},
    "badges": {"profile_id": "integer NOT NULL"},  # without a foreign key
    "uploads": {"uploader_id": "integer", "path": TEXT},
    "shares": {"upload_id": "integer NOT NULL"},
    "invitations": {"email": TEXT, "account_id": "integer"},
    "mailings": {"email": TEXT},
    "folders": {"state": TEXT, "parent_id": "integer"},
}
FOREIGN_KEYS = {
    "addresses": ["(person_id) REFERENCES people (id)"],
    "orders": ["(person_id) REFERENCES people (id)"],
    "posts": ["(person_id) REFERENCES people (id)", "(edited_by) REFERENCES people (id) ON DELETE SET NULL"],
    "comments": ["(person_id) REFERENCES people (id)", "(post_id) REFERENCES posts (id) ON DELETE CASCADE"],
    "reviews": ["(order_id) REFERENCES orders (id)"],
    "uploads": ["(uploader_id) REFERENCES people (id) ON DELETE SET NULL"],
    "folders": ["(parent_id) REFERENCES folders (id)"],
    "shares": ["(upload_id) REFERENCES uploads (id)"],
    "invitations": ["(account_id) REFERENCES people (id) ON DELETE SET NULL"],
}


def from_text(value):
    return int(value) if value is not None and value.isdigit() else value


class Database:
    """What is the same on all engines. `site` is a Site of sql_site.py."""

    def __init__(self, site, terminal):
        self.site, self.terminal = site, terminal
        self.url = site.url
        self.columns = {}
        self.copy = f"{site.folder}-copy"
        self.session = self.connect()
        terminal.record(*self.opening_lines())

    def close(self):
        self.session.close()

    def execute(self, *statements):
        if not statements:
            return
        self.terminal.record(*(f'sql "{statement}"' for statement in statements))
        self.send("".join(f"{statement};\n" for statement in statements))

    def create_statement(self, table):
        columns = (COLUMNS | LATER_COLUMNS)[table]
        self.columns[table] = ["id", *columns]
        parts = ["id integer PRIMARY KEY", *(f"{name} {kind.format(time=self.TIME)}" for name, kind in columns.items()),
                 *(f"FOREIGN KEY {key}" for key in FOREIGN_KEYS.get(table, []))]
        return f"CREATE TABLE {table} ({', '.join(parts)})"

    def create_schema(self):
        self.execute(*map(self.create_statement, COLUMNS), *self.TRIGGER)

    def add_column(self, table, column, definition):
        self.execute(f"ALTER TABLE {table} ADD COLUMN {column} {definition}")
        self.columns[table].append(column)

    def read(self):
        rows = {}
        for table, columns in self.columns.items():
            for values in self.session.query(f"SELECT {', '.join(columns)} FROM {table} ORDER BY id"):
                row = dict(zip(columns, map(from_text, values)))
                rows[table, row["id"]] = row
        return rows

    def read_schema(self):
        return sorted(self.session.query(self.SCHEMA))


class SqliteDatabase(Database):
    """A replica is a copy of the file, as a backup is."""
    TIME = "timestamp"
    TRIGGER = ["CREATE TRIGGER touch AFTER UPDATE ON orders BEGIN UPDATE orders"
               " SET updated_at = strftime('%Y-%m-%d %H:%M:%f', 'now') WHERE id = NEW.id; END"]
    SCHEMA = "SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL"
    NOTICES_PROMOTION = False

    def connect(self):
        return Sqlite(self.site.folder, seconds=60)

    def opening_lines(self):
        return ['URL=sqlite:$PWD/app.db; sql() { sqlite3 -cmd ".timeout 9000" app.db "$1"; }']

    def send(self, text):
        self.site.sql(f"BEGIN IMMEDIATE; {text} COMMIT;")

    @staticmethod
    def hours_ago(hours):
        return f"datetime('now', '-{hours} hours')"

    def take_copy(self, is_replica):
        self.terminal.record('sql ".backup copy.db"')
        self.site.sql(f".backup {self.copy}")

    def return_to_copy(self, is_replica):
        self.terminal.record('sql ".restore copy.db"')
        self.site.sql(f".restore {self.copy}")


class ServerDatabase(Database):
    """A backup is a copy of the stopped server's files."""
    NOTICES_PROMOTION = True

    def connect(self):
        return self.site.connect()

    def opening_lines(self):
        return [f"server={SUPPORT}/sql_server.sh; chmod 755 .",
                f"export $($server start {self.site.kind} $PWD/db --owner $$)", self.SHELL]

    def send(self, text):
        self.session.query(text)

    def shell(self, line):
        """Runs a line of the script, in which db is the server's folder."""
        self.terminal.record(line.format(db="$PWD/db", copy="$PWD/copy"))
        variables = {"server": f"{SUPPORT}/sql_server.sh", "URL": self.url,
                     "ADMIN_URL": self.url.replace("://drover:", "://postgres:")}
        line = line.format(db=shlex.quote(self.site.folder), copy=shlex.quote(self.copy))
        run_command(["bash", "-ec", line], variables=variables, stdout=subprocess.DEVNULL)

    def execute_as_admin(self, *statements):
        self.terminal.record(*(f'{self.ADMIN_SHELL} "{statement}"' for statement in statements))
        return self.site.admin("".join(f"{statement};\n" for statement in statements))

    def reconnect(self):
        self.session.close()
        self.session = self.connect()

    def take_copy(self, is_replica):
        self.shell("rm -rf {copy}; $server halt {db}; cp -a {db}/data {copy}; $server again {db}")
        self.reconnect()

    def return_to_copy(self, is_replica):
        self.shell("$server crash {db}; rm -r {db}/data; mv {copy} {db}/data; $server again {db}")
        self.reconnect()

    def close(self):
        super().close()
        if pathlib.Path(self.copy).exists():
            shutil.rmtree(self.copy)


class PostgresDatabase(ServerDatabase):
    TIME = "timestamp"
    TRIGGER = ["CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql"
               " AS 'BEGIN NEW.updated_at = clock_timestamp(); RETURN NEW; END'",
               "CREATE TRIGGER touch BEFORE UPDATE ON orders FOR EACH ROW EXECUTE FUNCTION touch()",
               # The model needs to know the application's ids, so only those of drover's session are replaced.
               "CREATE FUNCTION give_id() RETURNS trigger LANGUAGE plpgsql"
               " AS 'BEGIN NEW.id = NEW.id + 9000; RETURN NEW; END'",
               "CREATE TRIGGER give_id BEFORE INSERT ON queue FOR EACH ROW"
               " WHEN (current_setting('application_name') = 'drover') EXECUTE FUNCTION give_id()"]
    SCHEMA = ("SELECT relname || ' ' || relnatts FROM pg_class WHERE relnamespace = 'public'::regnamespace UNION ALL"
              " SELECT tgname || ' ' || tgenabled::text FROM pg_trigger")
    SHELL = 'sql() { psql -q "$URL" -c "$1"; }'
    ADMIN_SHELL = 'psql -q "$ADMIN_URL" -c'
    HIDE_FAR = ["CREATE SCHEMA far"]
    DROP_FAR = ["DROP TABLE far.pins", "DROP SCHEMA far"]
    QUEUE = "public.queue"

    def create_statement(self, table):
        """The log has partitions so small that a purge often selects all rows of one."""
        statement = super().create_statement(table)
        if table != "log":
            return statement
        partitions = (f"CREATE TABLE log_{n} PARTITION OF log FOR VALUES WITH (MODULUS 5, REMAINDER {n})"
                      for n in range(5))
        return "; ".join((f"{statement} PARTITION BY HASH (id)", *partitions))

    @staticmethod
    def hours_ago(hours):
        return f"localtimestamp(0) - interval '{hours} hours'"

    def take_copy(self, is_replica):
        """The replica is a standby that has received nothing more since this moment."""
        if not is_replica:
            return super().take_copy(is_replica)
        self.shell('rm -rf {copy}; pg_basebackup -d "$ADMIN_URL" -N -c fast -D {copy}; touch {copy}/standby.signal;'
                   " chown -R --reference={db}/data {copy}")

    def return_to_copy(self, is_replica):
        super().return_to_copy(is_replica)
        if is_replica:
            self.shell('psql -q "$ADMIN_URL" -c "SELECT pg_promote()"')
            self.reconnect()


class MariadbDatabase(ServerDatabase):
    TIME = "datetime(6)"
    TRIGGER = ["CREATE TRIGGER touch BEFORE UPDATE ON orders FOR EACH ROW SET NEW.updated_at = sysdate(6)"]
    SCHEMA = ("SELECT concat(table_name, ' ', column_name) FROM information_schema.columns"
              " WHERE table_schema = 'drover' UNION ALL SELECT concat(table_name, ' ', index_name)"
              " FROM information_schema.statistics WHERE table_schema = 'drover'")
    SHELL = 'sql() { mariadb --no-defaults -S "$SOCKET" -uroot drover -e "$1"; }'
    ADMIN_SHELL = "sql"
    HIDE_FAR = ["CREATE DATABASE far", "REVOKE PROCESS ON *.* FROM drover"]
    DROP_FAR = ["DROP DATABASE far", "GRANT PROCESS ON *.* TO drover"]
    QUEUE = "drover.queue"

    def create_schema(self):
        self.site.admin("SET GLOBAL log_bin_trust_function_creators = 1;")  # or only root may create a trigger
        super().create_schema()

    @staticmethod
    def hours_ago(hours):
        return f"now() - INTERVAL {hours} HOUR"


ENGINES = {"sqlite": SqliteDatabase, "postgres": PostgresDatabase, "mariadb": MariadbDatabase}
