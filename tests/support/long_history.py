# SPDX-License-Identifier: Apache-2.0
"""An installation whose policies have run for years. For tests and benchmarks.

The first night really runs, and its archives expire. Its rows in the state are then copied for every other night up to
yesterday, without their summaries, as an upgrade finds them. Today's runs are real again, and keep their archives."""
import contextlib
import json
import os
import sqlite3
import time

from harness import listening, run_command, start_command
from ports import reserve_port

DAY_MS = 86_400_000
ROWS_PER_RUN = 3
RARE_TABLE = "mails"  # purged once, in the first night
# What that page asks.
OVERVIEW = ["/events?folded=1", "/history?since=30d&by_day=1", "/policies", "/erasures", "/health"]
ROUTES = [*OVERVIEW, "/metrics", "/operations", "/audit", f"/operations?table={RARE_TABLE}"]

# The columns of a copy that differ from the first night's. `n` is the number of its night.
LATER = "CASE WHEN {0} > 0 THEN {0} + n * {day} ELSE {0} END"
OWN_OP = "op_id + n * {ops}"
COPIES = {
    "operations": {"id": "id + n * {ops}", "first_step": "first_step + n * {steps}", "summary_stamp": "0",
                   "operation_group": "kind || '-' || target || '-' || (id + n * {ops})",
                   "uid": "substr(uid, 1, 24) || (10000000 + n)", "idempotency_key": "idempotency_key || '-' || n",
                   **dict.fromkeys(("created_at", "started_at", "ended_at", "progress_at", "archive_until",
                                    "manifest_ended_at", "wanted_since"), LATER)},
    "steps": {"id": "id + n * {steps}", "op_id": OWN_OP, "created_at": LATER, "updated_at": LATER},
    "texts": {"op_id": OWN_OP},
    "stages": {"op_id": OWN_OP},
    "lanes": {"op_id": OWN_OP},
    "audit": {"id": None, "op_id": OWN_OP, "at": LATER},
    "policy_runs": {"id": None, "op_id": OWN_OP, **dict.fromkeys(("due_at", "started_at", "ended_at"), LATER)},
}


class SqliteState:
    def __init__(self, path):
        self.path = path

    def query(self, text):
        with contextlib.closing(sqlite3.connect(self.path, timeout=60)) as db, db:
            return db.execute(text).fetchall()

    def columns(self, table):
        return [name for name, in self.query(f"SELECT name FROM pragma_table_info('{table}')")]

    def count_ids(self):
        for table in "operations", "steps":
            self.query(f"UPDATE sqlite_sequence SET seq = (SELECT max(id) FROM {table}) WHERE name = '{table}'")


class PostgresState:
    def __init__(self, database):
        self.link = database.connect()
        self.link.query("SET search_path = drover_state")

    def query(self, text):
        return self.link.query(text)

    def columns(self, table):
        return [name for name, in self.query("SELECT column_name FROM information_schema.columns WHERE "
                                             f"table_schema = 'drover_state' AND table_name = '{table}'")]

    def count_ids(self):
        for table in "operations", "steps":
            self.query(f"UPDATE counters SET seq = (SELECT max(id) FROM {table}) WHERE name = '{table}'")
        self.query("ANALYZE")  # as autovacuum would have done


class LongHistory:
    """`shared` is None, or a Database for the state and the variables that name a bucket."""

    def __init__(self, program, folder, policies=20, shared=None):
        self.program, self.folder, self.data = program, folder, folder / "data"
        self.tables = [f"events{n:02}" for n in range(policies)]
        self.shop = SqliteState(folder / "shop.db")
        self.data.mkdir(parents=True)
        self.env = dict(os.environ, DROVER_DATA=str(self.data))
        self.state = SqliteState(self.data / "queue.db")
        if shared:
            database, bucket = shared
            self.env.update(bucket, DROVER_STATE=database.url)
            self.state = PostgresState(database)
        self.configure(maintenance={"daily_at": "off", "weekly_at": "off", "expire_archives": True})
        rules = {f"old-{table}": {"store": "shop", "table": table, "where": "is_old = 1", "allow_scan": True,
                                  "approve_above": 1000, "schedule": "0 3 1 1 *"} for table in self.tables}
        (self.data / "policies.yaml").write_text(json.dumps({"policies": rules}))
        for table in (*self.tables, RARE_TABLE):
            self.shop.query(f"CREATE TABLE {table} (id INTEGER PRIMARY KEY, is_old INTEGER)")
            self.shop.query(f"INSERT INTO {table} (is_old) VALUES " + ", ".join(["(0)"] * 50))

    def configure(self, **sections):
        config = {"stores": {"shop": f"sqlite:{self.shop.path}"}, **sections}
        (self.data / "drover.json").write_text(json.dumps(config))

    def drover(self, *words, **how):
        return run_command([self.program, *words], env=self.env, **how)

    def start(self, *words, **how):
        return start_command([self.program, *words], env=self.env, **how)

    def answer(self, *words, **how):
        return json.loads(self.drover("--json", *words, **how).stdout)

    @contextlib.contextmanager
    def serving(self):
        port = reserve_port()
        with listening([self.program, "serve", "--listen", f"127.0.0.1:{port}", "--no-catalog",
                        "--allow-anonymous"], port,
                       env=self.env) as daemon:
            daemon.port = port
            yield daemon

    def age_rows(self, table):
        self.shop.query(f"INSERT INTO {table} (is_old) VALUES " + ", ".join(["(1)"] * ROWS_PER_RUN))

    def run_night(self):
        for table in self.tables:
            self.age_rows(table)
            self.drover("policy", "run", f"old-{table}", "--quiet")

    def grow(self, old_nights, nights_today):
        """Returns the number of operations."""
        self.age_rows(RARE_TABLE)
        self.drover("sql", "purge", "--url", "shop", "--table", RARE_TABLE, "--where", "is_old = 1", "--allow-scan",
                    "--note", "ticket OPS-4711", "--yes")
        self.run_night()
        for number in range(1, len(self.tables) + 2):
            self.drover("archive", "expire", str(number), "--yes")
        self.copy_first_night(old_nights)
        for _ in range(nights_today):
            self.run_night()
        return 1 + len(self.tables) * (old_nights + nights_today)

    def copy_first_night(self, nights):
        [(steps,)] = self.state.query("SELECT count(*) FROM steps WHERE op_id > 1")
        shift = {"ops": len(self.tables), "steps": int(steps), "day": f"CAST({DAY_MS} AS bigint)"}
        series = f"WITH RECURSIVE nights(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM nights WHERE n < {nights - 1})"
        if "summary_stamp" in self.state.columns("operations"):  # older releases have none
            self.state.query("UPDATE operations SET summary_stamp = 0")
        for table, changes in COPIES.items():
            for column in (column for column, change in changes.items() if change == LATER):
                self.state.query(f"UPDATE {table} SET {column} = {column} - {nights * DAY_MS} WHERE {column} > 0")
            columns = [column for column in self.state.columns(table) if changes.get(column, "") is not None]
            values = [changes.get(column, '"{0}"').format(column, **shift) for column in columns]
            names, number = '", "'.join(columns), "id" if table == "operations" else "op_id"
            self.state.query(f'INSERT INTO {table} ("{names}") SELECT * FROM ({series} SELECT {", ".join(values)} '
                             f"FROM nights CROSS JOIN {table} WHERE {number} > 1 ORDER BY n, {number}) AS copies")
        self.state.count_ids()

    def commands(self):
        """Everyday commands whose answers do not grow with the history."""
        day = time.strftime("%Y-%m-%d", time.gmtime(time.time() - 10 * DAY_MS / 1000))
        table = self.tables[0]
        many = ["--since 3d", "--since 20y", f"--until {day}", "--store shop", "--status done", "--search events"]
        few = [f"--since {day} --until {day}", f"--table {RARE_TABLE}", "--table unknown", "--status blocked",
               "--search ops-4711", "--totals"]
        return ["status --limit 100", *(f"status {option} --limit 100" for option in many),
                f"status --table {table} --limit 40", f"status --policy old-{table} --limit 40",
                *(f"status {option}" for option in few), "health", "archive list", f"archive list --table {table}",
                "archive find id=1", "policy list",
                f"audit --since {day} --until {day}", "quarantine list", "policy run --due --quiet"]
