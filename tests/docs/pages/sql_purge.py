# SPDX-License-Identifier: Apache-2.0
"""MariaDB in a zone west of UTC, with sessions that expire two hours before and after now."""
import servers
from harness import same


def prepare(host):
    host.db = servers.mariadb(host, "db")
    host.db.sql("""SET GLOBAL time_zone = '-08:00'; SET time_zone = '-08:00';
        CREATE TABLE sessions (id INT PRIMARY KEY, expires DATETIME, KEY (expires));
        INSERT INTO sessions SELECT seq, NOW() + INTERVAL IF(seq % 2, 2, -2) HOUR FROM seq_1_to_100;
        CREATE TABLE orders (id INT PRIMARY KEY, placed DATE, KEY (placed));
        INSERT INTO orders SELECT seq, IF(seq % 4, '2024-01-01', '2019-01-01') FROM seq_1_to_100;
        CREATE TABLE states (id INT PRIMARY KEY, previous_id INT REFERENCES states (id), updated DATETIME,
            KEY (updated));
        INSERT INTO states SELECT seq, NULLIF(seq - 1, 0), NOW() - INTERVAL IF(seq <= 20, 11, 9) DAY FROM seq_1_to_30;
        CREATE TABLE old_log (id INT PRIMARY KEY); INSERT INTO old_log VALUES (1);""")


def ledger(host, text):
    """The statement makes the columns that drover itself has made."""
    host.db.sql(text.replace("drover_moves", "by_hand").replace("items text", "items longtext"))
    same(host.db.sql("DESCRIBE by_hand;"), host.db.sql("DESCRIBE drover_moves;"))


def check(host):
    same(host.db.sql("SELECT count(*), count(previous_id) FROM states;").split(), ["10", "9"])
    same([host.db.number(f"SELECT count(*) FROM {table}") for table in ("orders", "old_orders")], [75, 25])
    same([host.db.number(f"SELECT count(*) FROM {table}") for table in ("sessions", "old_log_drover_hold")], [50, 1])
