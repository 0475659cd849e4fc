#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan=^sqlite plain='^(?!sqlite)' long
"""Ten data migrations of public applications, retyped for small generated tables. Each names its source.

The twin is a second copy of the tables, which gets the plain statement from the database's own client."""
import sys

import paths  # noqa: F401
from sql_site import open_site
from harness import INNODB, case, run_cases

FOUR = ("sqlite", "postgres", *INNODB)
POSTS = ("id int PRIMARY KEY, topic_id int, post_number int, user_id int", "n, n % 200, 1 + n / 200, n % 7")


def migrate(site, statement, *options, **tables):
    def create():
        for name, (columns, values) in tables.items():
            site.sql(f"DROP TABLE IF EXISTS {name};")
            site.fill(name, columns, values)

    def dump():
        return {name: site.rows(name) for name in tables}

    create()
    original = dump()
    site.sql(statement + ";")
    twin = dump()
    assert twin != original
    create()
    site.drover("sql", "run", "--url", site.url, statement, "--batch-max", "70", "--yes", *options)
    assert dump() == twin
    site.drover("rollback", "last", "--yes")
    assert dump() == original


@case("postgres", long=("postgres", "sqlite"))
def discourse_topic_creator(site):
    """Migration 20151107041044: a topic belongs to the author of its first post."""
    migrate(site, "UPDATE topics AS t SET user_id = opening.user_id FROM posts opening"
                  " WHERE opening.post_number = 1 AND t.id = opening.topic_id AND t.user_id != opening.user_id",
            topics=("id int PRIMARY KEY, user_id int", "n, n % 5"), posts=POSTS)


@case("postgres", long=("postgres", "sqlite"))
def discourse_mail_topic(site):
    """Migration 20210621234939, without its loop: a mail gets the topic of its post."""
    migrate(site, "WITH missing AS (SELECT m.id, p.topic_id AS topic FROM email_logs m JOIN posts p ON m.post_id = p.id"
                  " WHERE m.topic_id IS NULL) UPDATE email_logs SET topic_id = topic FROM missing"
                  " WHERE missing.id = email_logs.id",
            email_logs=("id int PRIMARY KEY, post_id int, topic_id int", "n, 2 * n, nullif(n % 2, 0)"), posts=POSTS)


@case("mariadb", long=INNODB)
def mattermost_read_threads(site):
    """MigrateCRTThreadCountsAndUnreads: a thread is read if its channel was viewed after the last reply."""
    migrate(site, "UPDATE ThreadMemberships m JOIN (SELECT t.PostId, c.UserId, c.LastViewedAt AS seen FROM Threads t"
                  " JOIN ChannelMembers c USING (ChannelId) WHERE c.LastViewedAt >= t.LastReplyAt) r"
                  " ON r.PostId = m.PostId AND r.UserId = m.UserId SET UnreadMentions = 0, LastViewed = r.seen",
            ThreadMemberships=("PostId varchar(26), UserId varchar(26), LastViewed bigint, UnreadMentions int,"
                               " PRIMARY KEY (PostId, UserId)", "n DIV 3, n % 3, 0, 1 + n % 4"),
            Threads=("PostId varchar(26) PRIMARY KEY, ChannelId varchar(26), LastReplyAt bigint", "n, n % 50, n"),
            ChannelMembers=("ChannelId varchar(26), UserId varchar(26), LastViewedAt bigint,"
                            " PRIMARY KEY (ChannelId, UserId)", "n DIV 3, n % 3, n"))


@case("mariadb", long=INNODB)
def erda_reopen_count(site):
    """20211009-issue-reopen-count.sql: a ticket in a reopened state has been reopened once."""
    migrate(site, "UPDATE tickets t LEFT JOIN states s ON s.id = t.state SET reopened = 1"
                  " WHERE reopened = 0 AND s.belong = 'REOPEN'",
            tickets=("id int PRIMARY KEY, state int, reopened int", "n, n % 9, n % 5 = 0"),
            states=("id int PRIMARY KEY, belong text", "n, IF(n % 2, 'REOPEN', 'DONE')"))


@case("sqlite", long=FOUR)
def memos_pinned(site):
    """0.24/01__memo_pinned.sql: a flag moves from a side table to its memo."""
    migrate(site, "UPDATE memo SET pinned = 1 WHERE id IN (SELECT memo_id FROM organizer WHERE pinned <> 0)",
            memo=("id integer PRIMARY KEY, pinned int NOT NULL CHECK (pinned < 2)", "n, 0"),
            organizer=("memo_id int, pinned int", "n % 450, n % 3"))


@case("postgres", long=FOUR)
def codetriage_counter_cache(site):
    """Migration 20121106072214: each repository counts its open tickets."""
    migrate(site, "UPDATE repos AS r SET open_count ="
                  " (SELECT count(*) FROM tickets WHERE repo_id = r.id AND state = 'open')", "--allow-all",
            repos=("id int PRIMARY KEY, open_count int NOT NULL", "n, 0"),
            tickets=("repo_id int, state text", "n % 170, CASE n % 3 WHEN 0 THEN 'closed' ELSE 'open' END"))


@case("sqlite", long=FOUR)
def airflow_numeric_users(site):
    """The downgrade of migration 0035: a user's id that is not a number is cleared."""
    has_letter = {"sqlite": "GLOB '*[^0-9]*'", "postgres": r"~ '\D'", "mariadb": "REGEXP '[^0-9]'"}[site.dialect]
    migrate(site, f"UPDATE notes SET user_id = NULL WHERE user_id {has_letter}",
            notes=("id int PRIMARY KEY, user_id varchar(128)", "n, CASE n % 3 WHEN 0 THEN 'ops' WHEN 1 THEN '17' END"))


@case("mariadb", long=FOUR)
def airflow_dataset_names(site):
    """Migration 0036: two new columns are filled, one of them named by a reserved word."""
    group = "`group`" if site.dialect == "mariadb" else '"group"'
    migrate(site, f"update datasets set {group} = 'asset', name = uri", "--allow-all",
            datasets=(f"id int PRIMARY KEY, uri varchar(99), name varchar(99), {group} text", "n, n, NULL, NULL"))


@case("postgres")
def airflow_task_ids(site):
    """Migration 0042: a stored function makes each task's id from its time. Here it leaves out the random bits."""
    site.sql("CREATE FUNCTION id_at(t timestamptz) RETURNS uuid LANGUAGE plpgsql"
             " AS $$ BEGIN RETURN md5(extract(epoch FROM t)::text); END $$;")
    migrate(site, "UPDATE tasks SET id = id_at(coalesce(queued, now())) WHERE id IS NULL",
            tasks=("dag text, try int, queued timestamptz, id uuid UNIQUE, PRIMARY KEY (dag, try)",
                   "n / 4, n % 4, to_timestamp(n), NULL"))


@case("postgres")
def airflow_xcom_numbers(site):
    """Migration 0049: numbers that JSON lacks are replaced inside binary values."""
    migrate(site, r"""UPDATE xcom SET value = convert_to(regexp_replace( -- keeps what's in front
                      convert_from(value, 'utf8'), '([:,[] ?)(NaN|-?Infinity)', '\1null', 'g'), 'utf8')
                      WHERE value IS NOT NULL""",
            xcom=("id int PRIMARY KEY, value bytea", "n, ('[' || nullif(n % 9, 0) || ', NaN, -Infinity]')::bytea"))


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
