# SPDX-License-Identifier: Apache-2.0
"""Cases of test_tokenserver.py for an existing deployment: its environment, Spanner, several purgers."""
import pathlib
import re
import signal
import ssl
import subprocess
import threading

from tokenserver_lib import KIND, begin, end, once, same, truth, w, wait_for
import storage_node
from frozen import freeze
from tokenserver_world import DAY_S, SECRET
from harness import BLOCKED, DONE, INPUT, INTERRUPTED, USAGE

SPANNER = {"SYNC_TOKENSERVER__SPANNER_NODE_ID": "1"}
RETIRED = 2**63 - 1
KEY_ID = "0000000001234-qrvM3Q"  # of World.users()


def read_until(process, text):
    truth(f"the log says {text}", any(text in line for line in process.stderr))


def stop(process):
    process.terminate()
    same("stopped", end(process).code, INTERRUPTED)


def as_admin(sql):
    user = {"-udrover": "-uroot", "-Udrover": "-Upostgres"}
    subprocess.run([user.get(word, word) for word in w.db.shell], input=sql, env=w.db.env, text=True, check=True)


# ---- data and capacity ----

def case_slots_return_to_their_own_nodes():
    w.old(range(1, 6), node=0)
    w.old([11, 12, 13], node=1)
    for uid in 11, 12:  # the third has not signed in since, so that record stays and keeps its slot
        w.users([(100 + uid, 3, None)], email=f"user{uid}@example.com", state="00")
    w.old([21], node=2)
    w.down(1)
    w.nodes.tell(2, status=503)
    once("--force", "--override_node", w.nodes.url(3))
    same("slots", w.db.sql("SELECT available, current_load FROM nodes WHERE id <= 4 ORDER BY id;").split(),
         "5 -5 2 -2 0 0 0 0".split())


def case_documented_grants_are_enough():
    manual = pathlib.Path(__file__).resolve().parents[3] / "docs/guides/tokenserver.md"
    *grants, for_slots = (line for line in manual.read_text().splitlines() if line.startswith("GRANT "))
    as_admin(f"CREATE USER purger {'PASSWORD' if KIND == 'postgres' else 'IDENTIFIED BY'} 'pw';" + "".join(grants))
    url = w.db.url.replace(f"drover:{w.db.password_url}", "purger:pw")
    w.old([1, 2], node=0)
    e = once(url=url)
    same("without the grant on nodes", (e.code, w.left(), w.freed()), (DONE, 0, 0))
    truth("the grant is named", any(re.search("UPDATE.*nodes", x["message"]) for x in e.events(code="DENIED")), e.log)
    as_admin(for_slots)
    w.old([1, 2, 3], node=0)
    w.nodes.tell(0, status=503, times=1)
    e = once(url=url)
    same("with it", (e.code, e.result()["deferred"], w.freed()), (BLOCKED, 1, 2))


def case_spanner_keeps_the_data_of_active_records():
    w.old(range(1, 6), node=0)
    w.old([6], node=1)
    w.nodes.tell(0, accounts=[f"user{uid} {KEY_ID}" for uid in range(1, 6)])
    w.users([(101, 0, None)], email="user1@example.com")
    w.users([(102, 0, None)], email="user2@example.com", state="00")
    w.users([(103, 0, 60)], email="user3@example.com", generation=RETIRED)
    w.users([(104, 0, None)], email="user4@example.com")
    w.db.sql("UPDATE users SET created_at = 1 WHERE uid = 104;")  # of two sign-ins, the later one was replaced
    w.users([(106, 1, None)], email="user6@example.com")
    for wrong in ("99", "spanner"):
        same("a wrong node id", (once(env=dict.fromkeys(SPANNER, wrong)).code, w.requests()), (INPUT, 0))
    e = once("--dryrun", env=SPANNER)
    same("the dry run", sorted(x["uid"] for x in e.events(action="purge_user")), [2, 3, 5])
    same("records go, slots stay", (once(env=SPANNER).code, w.left("uid < 6"), w.freed()), (DONE, 0, 0))
    same("active data stays", w.nodes.report(0)["accounts"], [f"user1 {KEY_ID}", f"user4 {KEY_ID}"])
    same("another node may share data too", (w.nodes.report(1)["deleted"], w.left("uid = 6")), ([], 1))


def case_deleted_account_loses_its_data_on_the_override_node():
    w.users([(1, 1, 4 * DAY_S)], email="gone@example.com", state="00", generation=RETIRED)
    w.db.sql("UPDATE users SET keys_changed_at = 7 WHERE uid = 1;")
    w.users([(2, 1, 2 * DAY_S)], email="gone@example.com")
    w.down(1)
    w.nodes.tell(0, accounts=[f"gone {KEY_ID}", "gone 0000000000007-AA"])
    for _ in range(2):
        once("--force", "--override_node", w.nodes.url(0), "--max-records", 1, env=SPANNER)
    same("with every key it had", (w.left(), w.nodes.report(0)["accounts"]), (0, []))


def add_sleeper():
    """A migrated user whose only record is the replaced one on the downed node."""
    w.users([(50, 1, 2 * DAY_S)], email="sleeper@example.com")
    w.down(1)
    w.nodes.tell(0, accounts=[f"sleeper {KEY_ID}"])
    return "--force", "--override_node", w.nodes.url(0)


def sleepers(where="true"):
    return w.db.number(f"SELECT COUNT(*) FROM users WHERE email = 'sleeper@example.com' AND {where}")


def case_migrated_user_gets_a_record_on_the_spanner_node():
    forced = add_sleeper()
    same("the dry run", (len(once(*forced, "--dryrun", env=SPANNER).events(action="move_record")), w.left()), (1, 1))
    killed = end(begin("--oneshot", *forced, env={**SPANNER, "DROVER_FAULT": "tokenserver.confirmed=kill"}))
    same("killed between the two writes", (killed.code, sleepers()), (-signal.SIGKILL, 2))
    e = once(*forced, env=SPANNER)
    live = sleepers("nodeid = 1 AND replaced_at IS NULL AND generation = 1234 AND client_state = 'aabbccdd'")
    same("one live record", (e.code, sleepers(), live, w.requests()), (DONE, 1, 1, 0))
    w.db.sql(f"UPDATE users SET generation = {RETIRED}, keys_changed_at = 1234, replaced_at = 5"
             " WHERE replaced_at IS NULL AND email = 'sleeper@example.com';")
    once(*forced, env=SPANNER)
    same("deleting the account reaches the data", (sleepers(), w.nodes.report(0)["accounts"]), (0, []))


def case_migrated_user_keeps_the_old_record_if_no_new_one_can_be_made():
    forced = add_sleeper()
    as_admin(f"CREATE USER limited {'PASSWORD' if KIND == 'postgres' else 'IDENTIFIED BY'} 'pw'; GRANT SELECT ON"
             " services TO limited; GRANT SELECT ON nodes TO limited;"
             " GRANT SELECT, UPDATE, DELETE ON users TO limited;")
    url = w.db.url.replace(f"drover:{w.db.password_url}", "limited:pw")
    for e in once(*forced), once(*forced, url=url, env=SPANNER):
        same("kept", (e.code, e.result()["kept"], e.result()["purged"], w.left("uid = 50"), w.left()),
             (DONE, 1, 0, 1, 1))
    same("with its data", w.requests(), 0)


# ---- failing users ----

def case_failing_users_do_not_stop_their_node():
    for failing, how in ((range(1, 41), {"status": 500}), (range(1, 281), {"status": 504}),
                         ([*range(1, 101), *range(201, 301)], {"status": 502})):
        w.clear()
        w.old(range(1, 301), node=0)
        w.nodes.tell(0, only=list(failing), **how)
        e = once("--breaker-rest", 3600)
        result = e.result()
        same(how, (e.code, result["purged"], result["nodes_left_out"]), (BLOCKED, 300 - len(failing), 0))
        same("each is asked once", w.requests(), 300)


def case_users_that_get_503_cost_one_suspension():
    w.old(range(1, 141), node=0)
    w.nodes.tell(0, only=list(range(1, 41)), status=503)
    same("the others", once("--breaker-rest", 1).result()["purged"], 100)


def case_a_node_that_fails_for_everyone_is_left_out():
    w.old(range(1, 301), node=0)
    w.nodes.tell(0, status=500)
    result = once("--breaker-rest", 1).result()
    same("nothing is purged", (result["purged"], result["nodes_left_out"], w.left()), (0, 1, 300))
    truth("after two trials", w.requests() <= 8 + 8 + 1 + 8, w.requests())


# ---- speed and company ----

def case_common_replaced_at_is_sorted_a_few_times():
    w.users([(uid, 77, 2 * DAY_S) for uid in range(1, 2501)])
    e = once("-vv")
    same("a removed node's records", (e.code, e.result()["nodeless"], w.left()), (DONE, 2500, 0))
    same("pages", [x["keys"] for x in e.events("keys")], [10, 160, 2330])


def begin_holder():
    """A purger that has claimed all eight records and is then frozen."""
    w.old(range(1, 9), node=0)
    w.nodes.tell(0, held=True)
    holder = begin("--oneshot", "--per-node", 1)
    wait_for("its request", lambda: w.nodes.report(0)["requests"] == 1)
    freeze(holder)
    w.nodes.tell(0, held=False)
    return holder


def case_records_of_a_killed_purger_are_taken_over():
    holder = begin_holder()
    other = begin("--oneshot")
    read_until(other, '"action":"wait"')
    same("claims are respected", w.requests(), 1)
    holder.kill()
    end(holder)
    same("in the same run", (end(other).code, w.left(), w.data_left(), w.freed()), (DONE, 0, 0, 8))


def case_records_of_a_frozen_purger_are_taken_over():
    holder = begin_holder()
    same("after the timeout", (once("--request-timeout", 2, "--breaker-failures", 99).code, w.left()), (DONE, 0))
    holder.send_signal(signal.SIGCONT)
    same("each slot is freed once", (end(holder).code, w.freed()), (DONE, 8))


def case_conflict_delays_only_its_record():
    w.old(range(1, 61), node=0)
    w.nodes.tell(0, status=409, times=8, retry_after="500")
    p = begin("--oneshot")
    wait_for("the others go", lambda: w.left() == 8)
    stop(p)
    same("nobody is asked again early", w.requests(), 60)
    w.nodes.tell(0, status=409, times=1, retry_after="3600")
    same("a long delay defers the record", (once().result()["deferred"], w.left()), (1, 1))


def case_backoff_with_a_200_rests_the_node():
    w.old(range(1, 4), node=0)
    w.old(range(11, 14), node=1)
    w.nodes.tell(0, backoff="3600")
    p = begin("--per-node", 1, "--purge-interval", 0, "--log-level", "info")
    for _ in range(2):
        read_until(p, '"fetched":')
    stop(p)
    same("also in the next run", (w.nodes.report(0)["requests"], w.left()), (1, 2))


# ---- deployments ----

def case_metrics_and_log_level_come_from_the_environment():
    w.old([1], node=0)
    e = once("-v", "--metric_host=", env={"SYNC_STATSD_HOST": "127.0.0.1", "SYNC_STATSD_PORT": str(w.statsd.port),
                                          "PYTHON_LOG": "warning"})
    same("a quiet run", (e.code, e.log), (DONE, ""))
    wait_for("its metric", lambda: w.statsd.counted("delete_data") == 1)
    w.old([1], node=0)
    e = once(env={"SYNC_STATSD_HOST": "not..a name"})  # refused without asking a name server
    same("without metrics", (e.code, w.left(), len(e.events(severity="WARNING", code="UNREACHABLE"))), (DONE, 0, 1))


def case_command_lines_are_read_as_by_optparse():
    w.old(range(1, 6), node=0)
    e = once("-vv", "--max-rec", 1, "--max-rec=2", "--range_start", "", "--range_end=", "--override_node=",
             "--metric_port", "", "--d", env={"SYNC_TOKENSERVER__SPANNER_NODE_ID": "", "PYTHON_LOG": ""})
    same("a dry run of two", (e.code, e.result()["purged"], w.left()), (DONE, 2, 5))
    same("ambiguous beginnings", [once("--max", 1).code, once("--h").code], [USAGE, USAGE])


def case_database_urls_of_sqlalchemy():
    rest = w.db.url.split(":", 1)[1]
    if KIND == "postgres":
        urls = [f"postgresql+psycopg2:{rest}?application_name=purge",
                f"postgresql:{rest.replace('127.0.0.1', '')}?host={w.db.folder}"]
    else:
        urls = [f"mysql+pymysql:{rest}?charset=utf8",
                f"mysql:{rest.split('@')[0]}@/drover?unix_socket={w.db.folder}/sql.sock"]
    for url in [w.db.url + "\n", *urls]:
        w.old([1], node=0)
        e = once(url=url)
        truth(url, e.code == DONE and w.left() == 0, e.log)


def start_tls_node(certificate):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=localhost", "-addext",
                    "subjectAltName=DNS:localhost", "-keyout", certificate + ".key", "-out", certificate],
                   check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, certificate + ".key")
    server = storage_node.Server(("127.0.0.1", 0), storage_node.Handler)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    server.node = storage_node.Node(SECRET.encode())
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server


def case_private_authority_and_host_in_capitals():
    certificate = f"{w.top}/node.pem"
    server = start_tls_node(certificate)
    w.db.sql(f"UPDATE nodes SET node = 'https://LocalHost:{server.server_address[1]}' WHERE id = 1;")
    w.old([1], node=0)
    p = begin("--oneshot")
    read_until(p, "certificate")
    stop(p)
    same("an unknown authority is not trusted", server.node.requests, 0)
    same("a missing file", once("--ca-file", f"{w.top}/none").code, INPUT)
    same("--ca-file", (once("--ca-file", certificate, "--grace-period", 0).code, w.left()), (DONE, 0))
    for name in ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE", "SSL_CERT_FILE"):
        w.old([1], node=0)
        same(name, (once(env={name: certificate}).code, w.left()), (DONE, 0))
    same("the signatures", (server.node.requests, server.node.refusals), (4, []))
    server.shutdown()


def case_proxy_variables_are_honoured():
    proxy = w.nodes.url(1)
    for env, requests in (({"http_proxy": proxy}, [0, 1]), ({"HTTP_PROXY": proxy}, [0, 2]),
                          ({"HTTP_PROXY": proxy, "NO_PROXY": "127.0.0.1"}, [1, 2])):
        w.old([1], node=0)
        once(env=env)
        same(f"node and proxy with {env}", [w.nodes.report(i)["requests"] for i in (0, 1)], requests)
