# SPDX-License-Identifier: Apache-2.0
"""Cases of test_sql_rollback.py in which an address leads to another server than at the plan."""
import contextlib
import json
import pathlib
import re
import shutil
import subprocess

from sql_site import Site
from tcp_proxy import TcpProxy
from harness import BLOCKED, DROVER, KILLED, REFUSED, SERVERS, case, running, until


@contextlib.contextmanager
def tunnelled(db, suffix, *options):
    """Another server, a tunnel that leads to `db`, and its URL."""
    other = Site(db.kind, db.folder + suffix, options)
    with contextlib.closing(other), contextlib.closing(TcpProxy(db.port)) as tunnel:
        yield other, tunnel, db.url.replace(f":{db.port}/", f":{tunnel.port}/")


@case("postgres", "mariadb", long=SERVERS)
def another_server_at_the_same_address_is_left_alone(db):
    with tunnelled(db, "3") as (other, tunnel, url):
        for site in (db, other):
            site.fill("tunnelled", "id int PRIMARY KEY, port int", f"n, {site.port}", 300)
        whole, untouched = db.rows("tunnelled"), other.rows("tunnelled")
        for options, fault in (((), "erase.after"), (("--with-children",), "family.committed")):
            tunnel.target = ("127.0.0.1", db.port)
            db.purge("tunnelled", "id <= 200", *options, url=url, batch=20, fault=f"{fault}=kill", code=KILLED)
            tunnel.target = ("127.0.0.1", other.port)
            db.drover("run", "1", code=BLOCKED)
            db.drover("rollback", "1", "--dry-run", code=REFUSED)
            db.drover("rollback", "1", "--yes", "--url", url, code=REFUSED)
            db.drover("rollback", "1", "--yes", code=BLOCKED)
            tunnel.target = ("127.0.0.1", db.port)
            db.drover("rollback", "1", "--yes")
            assert (db.rows("tunnelled"), other.rows("tunnelled")) == (whole, untouched)

        # The server closes an idle connection, and the next one leads elsewhere.
        with running(DROVER, "--data", db.data, *db.job("tunnelled", "id <= 290", url), "--rate", "10",
                     "--batch-max", "2") as purge:
            until(lambda: len(db.rows("tunnelled")) < 300)
            tunnel.target = ("127.0.0.1", other.port)
            db.admin("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'drover';"
                     if db.kind == "postgres" else
                     db.admin("SELECT CONCAT('KILL ', id, ';') FROM information_schema.processlist"
                              " WHERE user = 'drover' AND command = 'Sleep';") if db.kind == "mysql" else
                     "KILL USER drover;")
            assert purge.wait(300) == BLOCKED
        assert other.rows("tunnelled") == untouched

        other.sql("DELETE FROM tunnelled;")
        db.drover("rollback", "1", "--yes", "--url", url, "--same-database")
        assert set(other.rows("tunnelled") + db.rows("tunnelled")) == set(whole)

        # The other server stands for an upgraded one, which has the temporary index too.
        tunnel.target = ("127.0.0.1", db.port)
        db.fill("upgraded", "id int PRIMARY KEY, due int", "n, n")
        other.fill("upgraded", "id int PRIMARY KEY, due int", "n, n")
        db.drover("purge", "--url", url, "--database", "public" if db.kind == "postgres" else url.split("/")[-1],
                  "--collection", "upgraded", "--filter", '{"due": {"lt": 9}}', "--temp-index", "--yes",
                  fault="erase.after=kill", code=KILLED)
        tunnel.target = ("127.0.0.1", other.port)
        db.drover("stop", "2")
        db.drover("work")
        index = re.search(r'"index":"(\w+)"', db.drover("cleanup", "--dry-run"))[1]
        other.sql(f"CREATE INDEX {index} ON upgraded (due);")
        db.drover("cleanup", code=REFUSED)
        db.drover("cleanup", "--same-database", "2")
        other.sql(f"CREATE INDEX {index} ON upgraded (due);")


@case("mysql")
def a_server_that_never_replicated_is_not_taken_for_a_standby(db):
    with tunnelled(db, "6", "--server-id=9", "--gtid-mode=OFF") as (other, tunnel, url):
        db.fill("unrelated", "id int PRIMARY KEY", "n", 20)
        other.sql("CREATE TABLE unrelated (id int PRIMARY KEY);")
        db.purge("unrelated", "id <= 10", url=url)
        tunnel.target = ("127.0.0.1", other.port)
        db.drover("rollback", "1", "--yes", code=BLOCKED)
        assert not other.rows("unrelated")
        other.admin("STOP REPLICA;")  # as a promotion does
        db.drover("rollback", "1", "--yes")
        assert len(other.rows("unrelated")) == 10


@case("postgres")
def a_promoted_copy_is_a_failover_only_if_it_was_promoted_after_the_plan(db):
    db.fill("copied", "id int PRIMARY KEY", "n", 300)
    whole = db.rows("copied")
    with tunnelled(db, "4") as (copy, tunnel, url):
        data = pathlib.Path(copy.folder, "data")
        owner = data.owner()
        copy.tell("crash")
        shutil.rmtree(data)
        subprocess.run(["pg_basebackup", "-h127.0.0.1", f"-p{db.port}", "-Upostgres", "-N", "-cfast", "-D", data],
                       env=db.env, check=True)
        (data / "standby.signal").touch()
        subprocess.run(["chown", "-R", owner, data], check=True)
        copy.tell("again")

        def roll_back_on(planned, found, *options, code=0):
            tunnel.target = ("127.0.0.1", planned.port)
            db.purge("copied", "id <= 100", url=url)
            if found is copy and copy.admin("SELECT pg_is_in_recovery();") == "t\n":
                copy.admin("SELECT pg_promote();")
            found.sql("DELETE FROM copied WHERE id <= 100;")
            tunnel.target = ("127.0.0.1", found.port)
            db.drover("rollback", "1", "--yes", *options, code=code)
            assert len(found.rows("copied")) == (200 if code else 300)
            for site in (db, copy):
                site.sql("INSERT INTO copied SELECT generate_series(1, 100) ON CONFLICT DO NOTHING;")

        roll_back_on(db, copy)  # although the standby has missed the plan
        roll_back_on(db, copy, code=BLOCKED)
        db.drover("restore", "1", "--key", "1", "--yes", code=REFUSED)
        roll_back_on(db, copy, "--url", copy.url.replace(copy.password_url, db.password_url), code=REFUSED)
        roll_back_on(db, copy, "--url", url, "--same-database")
        roll_back_on(copy, db, code=BLOCKED)
        assert db.rows("copied") == copy.rows("copied") == whole


@case("postgres", long=SERVERS)
def an_erasure_and_a_move_do_not_go_on_in_another_database(db):
    with tunnelled(db, "5") as (other, tunnel, url):
        for site in (db, other):
            site.fill("users", "id int PRIMARY KEY, email varchar(20)", f"n, concat(n, '@{site.port}')", 3)
            site.fill("visits", "id int PRIMARY KEY, user_id int", "n, n % 3 + 1", 30)
        before = other.rows("users"), other.rows("visits")
        places = {"users": {"store": url, "find": {"id": "id"}},
                  "visits": {"store": url, "find": {"user_id": "users.id"}}}
        path = pathlib.Path(db.data + ".json")
        path.write_text(json.dumps({"version": 3, "identities": ["id"], "places": places}))
        for person, fault in (("id=1", "child.planned"), ("id=2", "subject.searching")):
            shutil.rmtree(db.data, ignore_errors=True)
            db.drover("subject", "erase", "--map", str(path), person, "--yes", fault=f"{fault}=kill", code=KILLED)
            tunnel.target = ("127.0.0.1", other.port)
            db.drover("run", "1", code=BLOCKED)
            assert (other.rows("users"), other.rows("visits")) == before
            assert not pathlib.Path(db.data, "certificates/op-1.json").exists()
            tunnel.target = ("127.0.0.1", db.port)
            db.drover("quarantine", "retry", "1")
            db.drover("run", "1")
        assert db.rows("users", columns="id") == db.rows("visits", columns="DISTINCT user_id") == ["3"]

        db.purge("visits", "id > 0", "--dest", url, "--into", "old_visits", "--allow-all", batch=2,
                 fault="erase.after=kill", code=KILLED)
        tunnel.target = ("127.0.0.1", other.port)
        db.drover("run", "1", code=BLOCKED)
        other.sql("CREATE TABLE old_visits (id int); CREATE TABLE drover_moves (id int);")
        tunnel.target = ("127.0.0.1", db.port)
        db.drover("quarantine", "retry", "1")
        db.drover("run", "1")
        assert (len(db.rows("visits")), len(db.rows("old_visits"))) == (0, 10)
