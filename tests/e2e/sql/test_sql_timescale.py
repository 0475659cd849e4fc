#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""Purges and rollbacks of TimescaleDB's hypertables: test_sql_timescale.py BUILD [--long] [CASE]

Debian's build has neither compression nor continuous aggregates. For those cases, set DROVER_TEST_TIMESCALEDB_BIN to
the programs of a PostgreSQL with the community edition."""
import json
import os
import pathlib
import sys

import paths  # noqa: F401
from harness import (BLOCKED, KILLED, REFUSED, SUPPORT, Skipped, case, run_cases, run_command, skip_suite_if,
                     start_over, until)
from sql_site import Site

OLD = "time < '2020-01-08'"
KEYS = ("", ", PRIMARY KEY (time, device)", ", PRIMARY KEY (device, time)")


class Timescale(Site):
    def __init__(self, kind, folder):
        super().__init__(kind, os.path.join(folder, kind), (
            "--shared_preload_libraries=timescaledb", "--timescaledb.telemetry_level=off",
            "--timescaledb.max_background_workers=0"))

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
        site.drover("sql", "purge", "--url", site.url, "--table", "metrics", "--older-than", "90d", "--field", "time",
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


@case("postgres")
def a_hypertable_is_a_child_or_the_root(site):
    for key in KEYS[:2]:
        site.make(key)
        whole = site.rows("metrics")
        for table, where, gone in ("devices", "id = 3", "device = 3"), ("metrics", OLD, OLD):
            kept = site.rows("metrics", f"NOT {gone}")
            site.purge(table, where, "--with-children", "--allow-no-key")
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
    path.write_text(json.dumps({"identities": ["email"], "stores": {"iot": site.url},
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
