# SPDX-License-Identifier: Apache-2.0
"""Records a new server's accounts and settings, and restores them with an empty database "drover".

This is the work of Database.renew(). It costs far less than a new server. Logs, statistics of the whole server and
the time zones of Database.load_zone() are kept. `connect(database)` opens a session of the superuser."""
import contextlib
import pathlib
import re
import time

from sql_wire import SqlError

SESSIONS_END_S = 60


def column(session, query):
    return [row[0] for row in session.query(query)]


def end_sessions(admin, query, end):
    """Calls end(id) for the sessions that the query lists, until all are gone."""
    deadline = time.monotonic() + SESSIONS_END_S
    while sessions := column(admin, query):
        if time.monotonic() > deadline:
            raise TimeoutError(f"the sessions {sessions} of an earlier case do not end")
        for session in sessions:
            end(session)
        time.sleep(0.002)


class Postgres:
    ADMIN, ADMIN_DATABASE = "postgres", "postgres"
    FILES = ("data/postgresql.conf", "data/postgresql.auto.conf", "data/pg_hba.conf", "pool/pgbouncer.ini",
             "pool/users")

    def __init__(self, admin, folder, connect):
        self.connect = connect
        paths = (pathlib.Path(folder, name) for name in self.FILES)
        self.files = {path: path.read_bytes() for path in paths if path.exists()}
        self.password, = column(admin, "SELECT rolpassword FROM pg_authid WHERE rolname = 'drover'")

    def restore_files(self, admin):
        changed = [path for path, content in self.files.items() if path.read_bytes() != content]
        for path in changed:
            path.write_bytes(self.files[path])
        if changed:
            admin.query("SELECT pg_reload_conf()")

    def release_databases(self, admin):
        """Removes what makes DROP DATABASE fail."""
        for database, statements in admin.query(
                "SELECT database, format('ROLLBACK PREPARED %L', gid) FROM pg_prepared_xacts UNION ALL"
                " SELECT datname, format('ALTER SUBSCRIPTION %1$I DISABLE; ALTER SUBSCRIPTION %1$I SET"
                " (slot_name = NONE); DROP SUBSCRIPTION %1$I', subname)"
                " FROM pg_subscription JOIN pg_database d ON d.oid = subdbid"):
            with contextlib.closing(self.connect(database)) as session:
                session.query(statements)
        admin.query("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")

    def restore(self, admin):
        self.restore_files(admin)
        admin.query("SET default_transaction_read_only = off")
        end_sessions(admin, "SELECT pid FROM pg_stat_activity WHERE pid <> pg_backend_pid()"
                            " AND (datid IS NOT NULL OR backend_type = 'walsender')",
                     lambda pid: admin.query(f"SELECT pg_terminate_backend({pid})"))
        admin.query("DELETE FROM pg_db_role_setting")
        self.release_databases(admin)
        for name in column(admin, "SELECT quote_ident(datname) FROM pg_database"
                                  " WHERE datname NOT IN ('postgres', 'template0', 'template1')"):
            admin.query(f"DROP DATABASE {name} (FORCE)")
        names = column(admin, "SELECT quote_ident(rolname) FROM pg_roles WHERE rolname !~ '^(pg_|postgres$)'")
        if roles := ", ".join(names):
            admin.query(f"DROP OWNED BY {roles} CASCADE; DROP ROLE {roles}")
        admin.query(f"CREATE ROLE drover LOGIN PASSWORD '{self.password}' IN ROLE pg_monitor")
        # The OID is a new one. PostgreSQL 15 can crash when it drops a database whose OID was used before.
        admin.query("CREATE DATABASE drover OWNER drover STRATEGY file_copy")


class MariaDb:
    """Also for MySQL."""
    ADMIN, ADMIN_DATABASE = "root", "mysql"
    UNKNOWN_SESSION, READ_ONLY_VARIABLE, ROLLED_BACK = 1094, 1238, 1402

    def __init__(self, admin, folder, connect):
        self.settings, self.accounts = self.read_settings(admin), self.read_accounts(admin)
        self.login = self.read_login(admin)
        self.databases = set(column(admin, "SHOW DATABASES")) - {"drover"}

    @staticmethod
    def read_settings(admin):
        return dict(admin.query("SHOW GLOBAL VARIABLES WHERE Variable_name NOT LIKE '%gtid%'"))

    @staticmethod
    def read_accounts(admin):
        return set(admin.query("SELECT quote(user), quote(host) FROM mysql.user"))

    @staticmethod
    def read_login(admin):
        """The statements that create the user drover as it is now."""
        return column(admin, "SHOW CREATE USER drover; SHOW GRANTS FOR drover")

    @staticmethod
    def run_ignoring(admin, statement, code):
        try:
            admin.query(statement)
        except SqlError as error:
            if error.code != code:
                raise

    def restore_settings(self, admin):
        for name, value in self.read_settings(admin).items():
            if (first := self.settings.get(name, value)) != value:
                literal = first if re.fullmatch(r"\d+(\.\d+)?", first) else f"'{first}'"
                self.run_ignoring(admin, f"SET GLOBAL {name} = {literal}", self.READ_ONLY_VARIABLE)

    def restore_accounts(self, admin):
        accounts = self.read_accounts(admin)
        for user, host in accounts - self.accounts:
            admin.query(f"DROP ROLE {user}" if host == "''" else f"DROP USER {user}@{host}")
        if not self.accounts <= accounts or self.read_login(admin) != self.login:
            admin.query(";".join(["DROP USER IF EXISTS drover", *self.login]))

    def restore(self, admin):
        end_sessions(admin, "SELECT id FROM information_schema.processlist WHERE id <> connection_id()"
                            " AND user NOT IN ('system user', 'event_scheduler')",
                     lambda session: self.run_ignoring(admin, f"KILL {session}", self.UNKNOWN_SESSION))
        self.restore_settings(admin)
        for form, length, _, xid in admin.query("XA RECOVER"):
            parts = xid.encode()[:int(length)].hex(), xid.encode()[int(length):].hex()
            self.run_ignoring(admin, f"XA ROLLBACK X'{parts[0]}', X'{parts[1]}', {form}", self.ROLLED_BACK)
        admin.query("SET foreign_key_checks = 0, sql_mode = ''")
        for name in set(column(admin, "SHOW DATABASES")) - self.databases:
            admin.query(f"DROP DATABASE `{name.replace('`', '``')}`")
        admin.query("CREATE DATABASE drover")
        self.restore_accounts(admin)


OF_DIALECT = {"postgres": Postgres, "mariadb": MariaDb}
