# SPDX-License-Identifier: Apache-2.0
"""Cases with a child that has no index. It must be read a few times for each batch, and not for each parent."""
import contextlib
import json
import pathlib

from checks import roll_back
from harness import ALL, INNODB, KILLED, ask_json, case, same, serving, start_over, until
from tcp_proxy import Rule, TcpProxy

POSTS, MARKS = 400, 2000
OLD = ["--table", "posts", "--where", "is_old = 1", "--with-children"]
LARGE_BATCHES = ["--batch-min", "2000"]  # however slow the machine is
RELATION = ["--relation", "marks.post=posts"]
LOCK_WAITS = "SELECT count(*) FROM information_schema.INNODB_TRX WHERE trx_state = 'LOCK WAIT'"

REPOSTS = "ALTER TABLE posts ADD FOREIGN KEY (repost_of) REFERENCES posts ON DELETE CASCADE"
REPLIES = "ALTER TABLE posts ADD FOREIGN KEY (reply_to) REFERENCES posts ON DELETE "
# The type of the key, what happens to a mark, and further definitions.
SHAPES = {
    "a self reference": ("int", "CASCADE", REPOSTS),
    "two self references": ("int", "CASCADE", f"{REPOSTS}; {REPLIES} CASCADE"),
    "references that are reset": ("int", "SET NULL", f"{REPOSTS}; {REPLIES} SET NULL"),
    "a cycle of two tables": ("int", "CASCADE",
                              "CREATE TABLE polls (id int PRIMARY KEY, post int REFERENCES posts ON DELETE CASCADE);"
                              "INSERT INTO polls SELECT id, id FROM posts;"
                              "ALTER TABLE posts ADD FOREIGN KEY (repost_of) REFERENCES polls ON DELETE CASCADE"),
    "a key that is a text": ("text", "CASCADE", REPOSTS),
    "a trigger that does not fire": ("int", "CASCADE", f"{REPOSTS}; CREATE TRIGGER t BEFORE UPDATE ON posts "
                                     "FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()"),
}


def create_posts(site, key="int", rule=None, more=None):
    """The first half is old. Of the others, every tenth is a repost of an old one, and the next replies to that."""
    site.sql(f"CREATE TABLE posts (id {key} PRIMARY KEY, is_old int, repost_of {key}, reply_to {key});"
             f"CREATE TABLE marks (id int PRIMARY KEY, post {key}{f' REFERENCES posts ON DELETE {rule}' * bool(rule)})")
    site.insert("posts", [(n, 1, None, None) for n in range(POSTS)])
    site.insert("posts", [(n, 0, n - POSTS if n % 10 == 0 else None, n - 1 if n % 10 == 1 else None)
                          for n in range(POSTS, 2 * POSTS)])
    site.insert("marks", [(n, n % (2 * POSTS)) for n in range(MARKS)])
    if more:
        site.sql(more)
    if site.kind == "postgres":
        site.sql("ANALYZE posts, marks")


def after_cascade(site):
    site.sql("BEGIN; DELETE FROM posts WHERE is_old = 1")
    content = site.content()
    site.sql("ROLLBACK")
    return content


def scans_of_marks(site):
    """PostgreSQL. A session has reported its scans when it has ended."""
    site.db.close()
    site.db = site.connect()
    until(lambda: site.numbers("SELECT count(*) FROM pg_stat_activity WHERE usename = current_user") == [1])
    return site.numbers("SELECT seq_scan FROM pg_stat_user_tables WHERE relname = 'marks'")[0]


def line_of_marks(site):
    plan = json.loads(site.purge(*OLD, "--dry-run", "--json"))
    assert any(warning["code"] == "child_needs_index" and "marks_post" in warning["message"]
               for warning in plan["warnings"])
    return next(line for line in plan["layout"]["tree"] if line["table"] == "marks")


@case("postgres")
def test_a_child_without_an_index_is_not_read_for_each_parent(site):
    for name, shape in SHAPES.items():
        start_over(site)
        create_posts(site, *shape)
        before, after = site.content(), after_cascade(site)
        scans = scans_of_marks(site)
        with site.may_skip_checks():
            site.purge(*OLD, *LARGE_BATCHES, "--allow-triggers")
        scans = scans_of_marks(site) - scans
        assert 0 < scans < POSTS / 8, (name, scans)
        same(site.content(), after, name)
        roll_back(site, before)


@case("postgres")
def test_the_plan_says_why_a_child_is_read_for_each_parent(site):
    create_posts(site, "text", "CASCADE", REPOSTS)
    same(line_of_marks(site)["scan_per_row"], "missing_privilege")
    with site.may_skip_checks():
        assert "scan_per_row" not in line_of_marks(site)
        site.sql("CREATE COLLATION loose (provider = icu, locale = 'und-u-ks-level2', deterministic = false)")
        same(line_of_marks(site)["scan_per_row"], "checks_needed")
        site.sql("DROP COLLATION loose; CREATE TRIGGER t AFTER DELETE ON posts FOR EACH ROW EXECUTE FUNCTION "
                 "suppress_redundant_updates_trigger(); ALTER TABLE posts ENABLE REPLICA TRIGGER t")
        same(line_of_marks(site)["scan_per_row"], "checks_needed")


@case("postgres")
def test_a_child_that_arrives_while_a_cycle_waits_for_its_parent_goes_too(site):
    create_posts(site, "int", "CASCADE", REPOSTS)
    with site.may_skip_checks(), contextlib.closing(site.connect()) as application:
        application.query(f"BEGIN; INSERT INTO posts VALUES (-1, 0, {POSTS}, NULL); INSERT INTO marks VALUES (-1, -1)")
        process = site.start("sql", "purge", "--url", site.url, "--yes", *OLD, *LARGE_BATCHES)
        until(lambda: site.numbers("SELECT count(*) FROM posts WHERE is_old = 1") == [1])
        application.query("COMMIT")
        site.finish(process)
    same(site.numbers("SELECT id FROM posts WHERE id < 0 OR is_old = 1 UNION SELECT id FROM marks WHERE id < 0"), [])


def count_commits(site, *options):
    log = pathlib.Path(site.data, "fault_points")
    site.purge(*OLD, *LARGE_BATCHES, *options, DROVER_FAULT_LOG=str(log))
    return log.read_text().split().count("family.committed")


@case(*ALL)
def test_relations_without_an_index_leave_the_batches_large(site):
    create_posts(site)
    before = site.content()
    to_itself = ["--relation", "posts.repost_of=posts", "--relation", "posts.reply_to=posts"]
    commits = count_commits(site, *RELATION, *to_itself)
    assert 0 < commits < 10, commits
    same(site.numbers("SELECT count(*) FROM posts"), [POSTS * 8 // 10])
    same(site.numbers("SELECT id FROM marks WHERE post NOT IN (SELECT id FROM posts)"), [])
    roll_back(site, before)


@case(*INNODB)
def test_an_uncommitted_child_of_such_a_relation_is_not_left_behind(site):
    create_posts(site)
    with contextlib.closing(site.connect()) as application:
        application.query("BEGIN; INSERT INTO marks VALUES (-1, 2)")
        process = site.start("sql", "purge", "--url", site.url, "--yes", *OLD, *RELATION)
        until(lambda: process.poll() is not None or site.numbers(LOCK_WAITS) != [0], pause=0.2)
        application.query("COMMIT")
        site.finish(process)
    same(site.numbers(f"SELECT id FROM marks WHERE post < {POSTS}"), [])


@case("postgres")
def test_an_index_that_only_ends_with_the_key_is_not_searched_for_each_parent(site):
    create_posts(site, "int", "CASCADE", "CREATE INDEX marks_pair ON marks (id, post)")
    with site.may_skip_checks():
        site.purge(*OLD, *LARGE_BATCHES)
    assert scans_of_marks(site) > 0
    searches = site.numbers("SELECT idx_scan FROM pg_stat_user_indexes WHERE indexrelname = 'marks_pair'")[0]
    assert searches < POSTS / 8, searches


@case("postgres")
def test_explain_repeats_the_index_that_the_plan_has_advised(site):
    create_posts(site, "int", "CASCADE")
    site.drover("sql", "purge", "--url", site.url, "--yes", *OLD, code=KILLED, DROVER_FAULT="worker.leased=kill")
    explained = json.loads(site.drover("explain", "1", "--json"))
    assert any("marks_post" in line for line in explained["explanation"]), explained


@case("postgres")
def test_batches_with_a_fixed_cost_grow_again_and_explain_names_the_index(site):
    create_posts(site, "int", "CASCADE")
    site.sql(f"INSERT INTO marks SELECT -n, n % {POSTS} FROM generate_series(1, {2 * MARKS}) n")
    with contextlib.closing(TcpProxy(site.server.port)) as proxy, site.may_skip_checks():
        proxy.set(Rule("delay", rb'DELETE FROM "public"."marks"', times=10 ** 6, seconds=0.4))
        log = pathlib.Path(site.data, "fault_points")
        site.drover("sql", "purge", "--url", site.url_through(proxy), "--yes", *OLD, "--target-ms", "200",
                    DROVER_FAULT_LOG=str(log))
    assert log.read_text().split().count("family.committed") < POSTS / 10
    explained = json.loads(site.drover("explain", "1", "--json"))
    same(explained["batch_overhead"], "missing_index")
    assert any("marks (post)" in line for line in explained["explanation"])
    with serving("--data", site.data, "--no-catalog") as daemon:
        same(ask_json(daemon.port, "/operations/1/explain")["batch_overhead"], "missing_index")
