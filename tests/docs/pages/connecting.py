# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL and MariaDB, each with 100 sessions and an administrator."""
import samples
import servers
from harness import same


def prepare(host):
    host.postgres, host.maria = samples.shop(host), servers.mariadb(host, "maria")
    host.maria.sql("""CREATE USER admin; GRANT ALL ON *.* TO admin WITH GRANT OPTION;
        CREATE TABLE sessions (id INT PRIMARY KEY, expires DATETIME, KEY (expires));
        INSERT INTO sessions SELECT seq, NOW() + INTERVAL IF(seq % 2, 2, -2) DAY FROM seq_1_to_100;""")


def check(host):
    same([(op["status"], op["items"]["undone"]) for op in host.operations()], [("rolled back", 50)] * 2)
