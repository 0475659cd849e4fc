#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""Purges and rollbacks of TimescaleDB's hypertables: test_sql_timescale.py BUILD [--long] [CASE]

Debian's build has neither compression nor continuous aggregates. For those cases, set DROVER_TEST_TIMESCALEDB_BIN to
the programs of a PostgreSQL with the community edition."""
import json
import os
import pathlib
import re
import sys

import paths  # noqa: F401
from harness import (BLOCKED, DONE, DROVER, IS_LONG, KILLED, REFUSED, SUPPORT, Skipped, case, run_cases, run_command,
                     running, skip_suite_if, start_over, until)
from sql_site import Site

OLD = "time < '2020-01-08'"
KEYS = ("", ", PRIMARY KEY (time, device)", ", PRIMARY KEY (device, time)")
FAULTS = ("store.sql.take.deleted@{}=kill", "erase.archived@{}=kill", "store.sql.erase.committed@{}=kill",
          "store.sql.erase.committed@{}=error", "erase.after@{}=kill", "store.sql.take.deleted@{}=error")
CONNECTING = "relay.connecting=error"  # the step waits until the further connections have logged in


class Timescale(Site):
    log_start = 0

    def __init__(self, kind, folder):
        super().__init__(kind, os.path.join(folder, kind), (
            "--shared_preload_libraries=timescaledb", "--timescaledb.telemetry_level=off",
            "--timescaledb.max_background_workers=0", "--log_statement=mod", "--log_line_prefix=%p:",
            "--log_parameter_max_length=0"))

    def reset(self):
        self.admin("SET client_min_messages = error; CREATE EXTENSION timescaledb;")

    def make(self, key="", rows=2000, step="10 minutes"):
        """Chunks of a day. Without a key, every tenth row has a twin."""
        self.sql(f"""DROP TABLE IF EXISTS metrics; DROP TABLE IF EXISTS devices;
            CREATE TABLE devices (id int PRIMARY KEY, email text);
            INSERT INTO devices SELECT n, n || '@example.com' FROM generate_series(0, 9) n;
            CREATE TABLE metrics (time timestamptz NOT NULL, device int REFERENCES devices, value float8,
                                  tags jsonb{key});
            SELECT create_hypertable('metrics', 'time', chunk_time_interval => interval '1 day');
            INSERT INTO metrics SELECT '2020-01-01'::timestamptz + n * interval '{step}' + n % 3 * interval '0.25 s',
                                       n % 10, n / 7.0, CASE n % 2 WHEN 0 THEN to_jsonb(n) END
            FROM generate_series(1, {rows}) n;
            INSERT INTO metrics SELECT * FROM metrics WHERE device = 3 ON CONFLICT DO NOTHING; ANALYZE metrics;""")

    def make_crowd(self):
        """Without a key. One time has 360 rows, in groups of 18 twins; the others have a few."""
        self.make()
        self.sql("INSERT INTO metrics SELECT '2020-01-03 12:00', n % 10, n % 20 FROM generate_series(1, 360) n")

    def deletes(self):
        """The DELETEs since the last call, each with its session."""
        log = pathlib.Path(self.folder, "log").read_text()
        fresh, self.log_start = log[self.log_start:], len(log)
        return re.findall(r"(?m)^(\d+):LOG:  [^:]*: (DELETE .*)", fresh)

    def need_community_edition(self):
        if self.sql("SHOW timescaledb.license").strip() == "apache":
            raise Skipped("this TimescaleDB is the Apache edition; see DROVER_TEST_TIMESCALEDB_BIN")

    def compress(self, which=""):
        self.sql(f"""ALTER TABLE metrics SET (timescaledb.compress, timescaledb.compress_segmentby = 'device');
                     SELECT compress_chunk(c, true) FROM show_chunks('metrics'{which}) c;""")

    def comes_back(self, whole):
        for _ in range(2):
            self.drover("rollback", "1", "--yes")
            assert self.rows("metrics") == whole


@case("postgres")
def old_rows_go_and_come_back(site):
    for key in KEYS:
        site.make(key)
        site.there_and_back("metrics", OLD)
        site.sql("INSERT INTO metrics VALUES ('0044-03-15 BC', 3), ('0001-06-01', 3), ('12020-01-01', 3)")
        site.there_and_back("metrics", "device = 3")


@case("postgres")
def an_age_needs_no_consent_and_dropped_chunks_are_made_again(site):
    for key in KEYS:
        start_over(site)
        site.make(key)
        old = site.rows("metrics")
        site.sql("INSERT INTO metrics VALUES (now(), 1)")
        site.drover("sql", "purge", "--url", site.url, "--table", "metrics", "--older-than", "90d", "--column", "time",
                    "--yes")
        assert len(site.rows("metrics")) == 1
        site.sql("SELECT drop_chunks('metrics', now() + interval '9 days')")
        site.comes_back(old)


@case("postgres")
def a_rollback_reads_only_the_chunks_of_its_rows(site):
    site.make(rows=12000, step="1 second")
    site.sql("INSERT INTO metrics VALUES (now(), 1)")
    whole = site.rows("metrics")
    site.purge("metrics", OLD, "--batch-min", "20000", batch=20000)
    reads = ("SELECT seq_scan + idx_scan FROM pg_stat_all_tables WHERE relid = (SELECT show_chunks('metrics',"
             " newer_than => '2021-01-01'::date))")

    def settled_reads():
        until(lambda: len(site.rows("pg_stat_activity", "usename = 'drover'", "pid")) == 1)
        return site.number(reads)

    before = settled_reads()
    site.drover("rollback", "1", "--yes")
    assert settled_reads() == before
    assert site.rows("metrics") == whole


@case("postgres")
def integer_times_and_a_second_dimension(site):
    site.sql("""CREATE TABLE ticks (at bigint NOT NULL, device int);
                SELECT create_hypertable('ticks', 'at', 'device', 3, chunk_time_interval => 100);
                INSERT INTO ticks SELECT n / 2, n % 7 FROM generate_series(-500, 500) n;""")
    site.there_and_back("ticks", "at < 120 AND device <> 2")


@case("postgres")
def a_killed_purge_goes_on_beside_new_chunks(site):
    for key in KEYS[:2]:
        site.make(key)
        old = site.rows("metrics", OLD)
        site.purge("metrics", OLD, fault="store.sql.erase.committed@3=kill", code=KILLED)
        site.sql("INSERT INTO metrics VALUES (now(), 1)")
        kept = site.rows("metrics", f"NOT {OLD}")
        site.drover("run", "1")
        assert site.rows("metrics") == kept and site.items()["done"] == len(old), (key, len(old), site.items())
        site.comes_back(sorted(old + kept))


def is_span_of_times(statement):
    return re.search(r'WHERE "time" >=? \$1', statement) is not None


@case("postgres")
def a_purge_by_time_deletes_spans_of_times(site):
    for key in KEYS:
        site.make(key, rows=20000, step="1 minute")
        site.deletes()
        site.there_and_back("metrics", OLD, batch=400)
        others = [statement for _, statement in site.deletes() if not is_span_of_times(statement)]
        assert len(others) <= 4, (key, others)  # the rehearsal, and the start of the pass


@case("postgres")
def twins_come_back_when_one_time_fills_several_batches(site):
    for has_trigger in False, True:  # with a trigger every batch is read first
        site.make_crowd()
        if has_trigger:
            site.add_trigger("idle", "metrics")
        site.there_and_back("metrics", OLD, *["--allow-triggers"] * has_trigger, batch=50)


@case("postgres")
def spans_follow_dates_local_times_and_years_before_christ(site):
    site.admin("ALTER DATABASE drover SET timezone = 'America/New_York';")
    for kind in "date", "timestamp", "timestamptz":
        site.sql(f"""DROP TABLE IF EXISTS ticks; CREATE TABLE ticks (time {kind} NOT NULL, device int);
            SELECT create_hypertable('ticks', 'time', chunk_time_interval => interval '30 days');
            INSERT INTO ticks SELECT '2019-11-01'::timestamptz + n / 2 * interval '20 minutes', n % 3 / 2
            FROM generate_series(1, 1000) n;
            INSERT INTO ticks SELECT '0044-03-15 BC', n % 4 FROM generate_series(1, 60) n;""")
        site.there_and_back("ticks", "time < '2019-11-06'", "--accept", "undated-rows:ticks.time", batch=40)


@case("postgres")
def a_kill_among_twins_loses_none(site):
    site.make_crowd()
    whole, kept = site.rows("metrics"), site.rows("metrics", f"NOT {OLD}")
    faults = [f"{point}@{passing}=kill" for point in ("erase.archived", "store.sql.erase.committed")
              for passing in (range(1, 12) if IS_LONG else (2, 6))]  # before the crowded time, and within it
    for fault in "store.sql.take.deleted@2=kill", *faults:
        for goes_on in True, False:
            site.purge("metrics", OLD, fault=fault, code=KILLED)
            if goes_on:
                site.drover("run", "1")
                assert site.rows("metrics") == kept and site.items()["done"] == len(whole) - len(kept), fault
            site.drover("rollback", "1", "--yes")
            assert site.rows("metrics") == whole, (fault, goes_on)


@case("postgres")
def batches_side_by_side_survive_kills_and_lost_replies(site):
    for number, key in enumerate(KEYS):
        site.make(key, rows=40000, step="20 seconds")
        whole, kept = site.rows("metrics"), site.rows("metrics", f"NOT {OLD}")
        for fault in FAULTS if IS_LONG else FAULTS[number::3]:
            site.deletes()
            site.purge("metrics", OLD, "--batch-min", "1000", url=site.url + "?drover.holdBack=0", batch=1000,
                       fault=f"{CONNECTING},{fault.format(20)}", code=KILLED if fault.endswith("kill") else DONE)
            sessions = {session for session, statement in site.deletes() if is_span_of_times(statement)}
            assert len(sessions) >= 3, (key, fault, sessions)
            site.drover("run", "1")
            assert site.rows("metrics") == kept and site.items()["done"] == len(whole) - len(kept), (key, fault)
            site.drover("rollback", "1", "--yes")
            assert site.rows("metrics") == whole, (key, fault)


@case("postgres")
def late_rows_in_emptied_chunks_are_archived(site):
    for key in KEYS:
        site.make(key)
        whole = site.rows("metrics")
        site.purge("metrics", OLD, fault="erase.after@5=kill", code=KILLED)
        site.sql("INSERT INTO metrics VALUES ('2020-01-01 00:00:07', 1, -1), ('2019-06-01', 2, -1)")
        late = site.rows("metrics", "value = -1")
        site.drover("run", "1")
        assert not site.rows("metrics", OLD)
        site.comes_back(sorted(whole + late))


@case("postgres")
def a_walk_without_a_key_outlives_its_index(site):
    drop = "DROP INDEX metrics_time_idx"
    for before, after in ("SELECT 1", drop), (drop, "CREATE INDEX ON metrics (time)"):
        site.make_crowd()
        whole, kept = site.rows("metrics"), site.rows("metrics", f"NOT {OLD}")
        site.sql(before)
        site.purge("metrics", OLD, fault="erase.after@6=kill", code=KILLED)
        site.sql(after)
        site.drover("run", "1")
        assert site.rows("metrics") == kept and site.items()["done"] == len(whole) - len(kept)
        site.comes_back(whole)


@case("postgres")
def a_locked_twin_goes_later(site):
    site.make()
    whole, kept = site.rows("metrics"), site.rows("metrics", f"NOT {OLD}")
    lock = "SELECT 1 FROM metrics WHERE device = 3 AND time > '2020-01-03' ORDER BY time LIMIT 1 FOR UPDATE"
    with site.transaction(lock) as send:
        with running(DROVER, "--data", site.data, *site.job("metrics", OLD), "--batch-max", "100") as process:
            until(lambda: not site.rows("metrics", "time < '2020-01-02'"))
            site.deletes()
            until(lambda: any("ctid" in statement for _, statement in site.deletes()))  # it has met the lock
            send("COMMIT; BEGIN;\n")
            assert process.wait() == DONE
    assert site.rows("metrics") == kept
    site.comes_back(whole)


@case("postgres")
def spans_need_no_archive_no_owner_and_no_right_to_update(site):
    site.make(rows=20000, step="1 minute")
    kept, old = site.rows("metrics", f"NOT {OLD}"), site.rows("metrics", OLD)
    site.admin("ALTER TABLE metrics OWNER TO postgres; GRANT SELECT, DELETE ON metrics TO drover;")
    site.purge("metrics", OLD, "--irreversible", batch=2000, fault="store.sql.erase.committed@4=error")
    assert site.rows("metrics") == kept and site.items()["done"] == len(old)


@case("postgres")
def a_hypertable_is_a_child_or_the_root(site):
    for key in KEYS[:2]:
        site.make(key)
        whole = site.rows("metrics")
        for table, where, gone in ("devices", "id = 3", "device = 3"), ("metrics", OLD, OLD):
            kept = site.rows("metrics", f"NOT {gone}")
            site.purge(table, where, "--with-children", "--allow-no-key", "--accept=deleted-children:metrics.device")
            assert site.rows("metrics") == kept
            site.comes_back(whole)


@case("postgres")
def held_rows_stay(site):
    site.make()
    job = site.job("metrics", OLD)
    kept = site.rows("metrics", f"NOT {OLD} OR device = 3")
    site.drover("legal-hold", "add", "case", "--url", site.url, "--table", "metrics", "--where", "device = 3",
                "--note", "a dispute")
    site.drover(*job)
    assert site.rows("metrics") == kept


@case("postgres")
def an_update_is_undone(site):
    site.make(KEYS[1])
    whole = site.rows("metrics")
    site.drover("sql", "run", "--url", site.url, f"UPDATE metrics SET value = -1 WHERE {OLD}", "--yes")
    assert site.rows("metrics", "value = -1") == site.rows("metrics", OLD)
    site.comes_back(whole)


@case("postgres")
def a_person_is_erased(site):
    site.make()
    whole, kept = site.rows("metrics"), site.rows("metrics", "device <> 3")
    path = pathlib.Path(site.folder + "-map.json")
    path.write_text(json.dumps({"version": 3, "identities": ["email"], "stores": {"iot": site.url},
                                "links": {"iot": [{"owner": "metrics.device"}]},
                                "places": {"devices": {"store": "iot", "find": {"email": "email"}}}}))
    site.drover("subject", "erase", "--map", path, "email=3@example.com", "--yes")
    assert site.rows("metrics") == kept
    site.comes_back(whole)


@case("postgres")
def compressed_chunks_are_refused_before_anything_goes(site):
    site.need_community_edition()
    for key in KEYS:
        site.make(key)
        site.compress(", older_than => '2020-01-07'::date, newer_than => '2020-01-05'::date")
        whole = site.rows("metrics")
        assert "decompress_chunk" in site.purge("metrics", OLD, code=REFUSED)
        assert "decompress_chunk" in site.purge("devices", "id = 3", "--with-children", code=REFUSED)
        assert site.rows("metrics") == whole


@case("postgres")
def other_chunks_may_be_compressed_and_all_before_the_rollback(site):
    site.need_community_edition()
    for key in KEYS:
        site.make(key)
        site.compress(", newer_than => '2020-01-08'::date")
        whole, kept = site.rows("metrics"), site.rows("metrics", f"NOT {OLD} OR device = 0")
        site.purge("metrics", f"{OLD} AND device > 0")
        assert site.rows("metrics") == kept
        site.compress()
        site.comes_back(whole)


@case("postgres")
def emptied_chunks_may_be_compressed_before_the_next_night(site):
    site.need_community_edition()
    for key in KEYS:
        site.make(key)
        assert "drop_chunks" in site.purge("metrics", "time < '2020-01-05'", "--drop-partitions")
        site.compress(", older_than => '2020-01-04'::date")
        site.purge("metrics", "time < '2020-01-05'")
        site.there_and_back("metrics", OLD)


@case("postgres")
def compression_during_a_purge_blocks_it(site):
    site.need_community_edition()
    site.make()
    whole = site.rows("metrics")
    site.purge("metrics", OLD, fault="store.sql.erase.committed@2=kill", code=KILLED)
    site.compress()
    assert "decompress_chunk" in site.drover("run", "1", code=BLOCKED)
    site.sql("SELECT decompress_chunk(c, true) FROM show_chunks('metrics', older_than => '2020-01-09'::date) c")
    site.drover("quarantine", "retry", "1")
    site.drover("run", "1")
    assert not site.rows("metrics", OLD)
    site.comes_back(whole)


@case("postgres")
def continuous_aggregates_are_named_and_follow_the_rollback(site):
    site.need_community_edition()
    site.make()
    site.sql("CREATE MATERIALIZED VIEW daily WITH (timescaledb.continuous) AS"
             " SELECT time_bucket('1 day', time), count(*) FROM metrics GROUP BY 1")
    refresh, days = "CALL refresh_continuous_aggregate('daily', NULL, NULL)", site.rows("daily")
    assert "daily" in site.purge("metrics", OLD)
    site.sql(refresh)
    assert site.rows("daily") != days
    site.drover("rollback", "1", "--yes")
    site.sql(refresh)
    assert site.rows("daily") == days


@case(long=["postgres"])
def twins_come_back_from_more_rows_than_are_read_ahead(site):
    site.make(rows=700000, step="1 second")
    site.there_and_back("metrics", OLD, batch=10000)


found = run_command([SUPPORT / "debian13.sh", "bin", "timescaledb"], code=None)
skip_suite_if(found.stdout.strip() * bool(found.returncode), "TimescaleDB")
os.environ["SQL_SERVER_POSTGRES"] = found.stdout.strip()
sys.exit(run_cases(Timescale))
