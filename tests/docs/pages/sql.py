# SPDX-License-Identifier: Apache-2.0
"""A table for each example. MariaDB is in a zone west of UTC, with sessions that expire two hours around now."""
import servers
from harness import same

MARIADB = """SET GLOBAL time_zone = '-08:00'; SET time_zone = '-08:00';
CREATE TABLE sessions (id INT PRIMARY KEY, expires DATETIME, KEY (expires));
INSERT INTO sessions SELECT seq, NOW() + INTERVAL IF(seq % 2, 2, -2) HOUR FROM seq_1_to_100;
CREATE TABLE orders (id INT PRIMARY KEY, placed DATE, KEY (placed));
INSERT INTO orders SELECT seq, IF(seq % 4, '2024-01-01', '2019-01-01') FROM seq_1_to_100;
CREATE TABLE states (id INT PRIMARY KEY, previous_id INT REFERENCES states (id), updated DATETIME, KEY (updated));
INSERT INTO states SELECT seq, NULLIF(seq - 1, 0), NOW() - INTERVAL IF(seq <= 20, 11, 9) DAY FROM seq_1_to_30;
CREATE TABLE old_log (id INT PRIMARY KEY); INSERT INTO old_log VALUES (1);
"""
POSTGRES = """CREATE TABLE events AS SELECT n AS id, CASE n % 2 WHEN 0 THEN 'debug' END AS kind,
    timestamp '2024-01-01' + n * interval '1 hour' AS at FROM generate_series(0, 71) n;
ALTER TABLE events ADD PRIMARY KEY (id);
CREATE TABLE users (id int PRIMARY KEY, is_admin boolean);
INSERT INTO users SELECT n, n = 23 FROM generate_series(1, 40) n;
CREATE TABLE sessions (id int PRIMARY KEY, expires timestamptz);
INSERT INTO sessions SELECT n, now() - (n + 0.5) * interval '24 hours' FROM generate_series(0, 99) n;
CREATE TABLE visits (id int PRIMARY KEY, created timestamptz, account_id int);
INSERT INTO visits SELECT *, (ARRAY[7, 42, 99, 1])[id % 4 + 1] FROM sessions;
CREATE TABLE builds (id int PRIMARY KEY, finished timestamptz, project_id int);
INSERT INTO builds SELECT * FROM visits;
CREATE INDEX ON sessions (expires); CREATE INDEX ON visits (created); CREATE INDEX ON builds (project_id, finished);
CREATE TABLE logs (id int, created date, PRIMARY KEY (id, created)) PARTITION BY RANGE (created);
CREATE TABLE logs_2024_01 PARTITION OF logs FOR VALUES FROM ('2024-01-01') TO ('2024-02-01');
CREATE TABLE logs_2024_02 PARTITION OF logs FOR VALUES FROM ('2024-02-01') TO ('2024-03-01');
CREATE TABLE logs_2024_03 PARTITION OF logs FOR VALUES FROM ('2024-03-01') TO ('2024-04-01');
INSERT INTO logs SELECT n, DATE '2024-01-01' + n % 90 FROM generate_series(1, 9000) n;
"""


def prepare(host):
    host.maria, host.postgres = servers.mariadb(host, "maria"), servers.postgres(host, "db")
    host.maria.sql(MARIADB)
    host.postgres.sql(POSTGRES)


def ledger(host, text):
    """The statement makes the columns that drover itself has made."""
    host.maria.sql(text.replace("drover_moves", "by_hand").replace("items text", "items longtext"))
    same(host.maria.sql("DESCRIBE by_hand;"), host.maria.sql("DESCRIBE drover_moves;"))


def has_rows(db, **counts):
    same({table: db.number(f"SELECT count(*) FROM {table}") for table in counts}, counts)


def check(host):
    has_rows(host.maria, sessions=50, states=10, orders=75, old_orders=25, old_log_drover_hold=1)
    same(host.maria.number("SELECT count(previous_id) FROM states"), 9)
    has_rows(host.postgres, events=60, users=39, sessions=30, visits=80, builds=40, logs=2100)
    same(host.postgres.number("SELECT count(*) FROM pg_partition_tree('logs') WHERE isleaf"), 1)
    host.run(f"drover rollback {host.operations()[-2]['id']} --yes")
    has_rows(host.postgres, logs=9000, logs_2024_01=3100)
