# SPDX-License-Identifier: Apache-2.0
"""Three daemons against one on operations that wait for their databases; the time of a takeover; the statements of ten
idle daemons. bench_daemons.py DROVER DIR OPERATIONS [LATENCY_MS]"""
import json
import os
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "tests" / "support"))
from daemons_site import Machine, Site, until  # type: ignore[import-not-found]  # noqa: E402
from harness import start_over  # type: ignore[import-not-found]  # noqa: E402
from s3_client import why_no_bucket  # type: ignore[import-not-found]  # noqa: E402

ROWS, BATCH, IDLE_DAEMONS, IDLE_SECONDS = 1000, 100, 10, 10
WISH_RUN, WISH_PAUSE = 1, 2
WORK = ("work", "--forever")


def submit(site: Site, operations: int, rate: int = 0) -> None:
    planner = Machine(site)
    site.shop.sql("".join(f"DROP TABLE IF EXISTS t{n}; CREATE TABLE t{n} (id int PRIMARY KEY, v text);"
                          f" INSERT INTO t{n} SELECT seq, md5(seq::text) FROM {site.shop.series(ROWS)};"
                          for n in range(operations)))
    for n in range(operations):
        job = planner.folder / "job.json"
        job.write_text(json.dumps({"kind": "sql.purge", "store": "shop", "table": f"t{n}", "where": "id > 1",
                                   "allow_scan": True, "tuning": {"batch_items_min": BATCH, "batch_items_max": BATCH,
                                                                  "per_node": 64, "rate": rate}}))
        planner.drover("submit", job, "--yes")


def seconds_for(site: Site, daemons: int, operations: int, latency_ms: int) -> float:
    """From the first step to the last. The operations are paused until all daemons have joined."""
    start_over(site)
    submit(site, operations)
    site.shop_gate.watch = lambda _: time.sleep(latency_ms / 1000)
    site.ask(f"UPDATE operations SET wish = {WISH_PAUSE}")
    for _ in range(daemons):
        Machine(site).start(*WORK)
    site.ask(f"UPDATE operations SET wish = {WISH_RUN}")
    site.wait_for_all(3600)
    if site.number("SELECT sum(items_done) FROM operations") != operations * (ROWS - 1):
        raise RuntimeError("the purges are not exact")
    seconds: float = site.number("SELECT max(ended_at) - min(started_at) FROM operations") / 1000
    at_once = site.number("SELECT sum(duration_ms) FROM steps") / 1000 / seconds
    print(f"{daemons} x 4 threads: {seconds:.1f} s, {at_once:.1f} steps at once", flush=True)
    return seconds


def takeover_seconds(site: Site, is_orderly: bool) -> float:
    """From the signal until another daemon has saved progress."""
    start_over(site)
    submit(site, 1, rate=20)
    owner = Machine(site).start(*WORK)
    until(lambda: site.column(1, "items_done"))
    spare = Machine(site).start(*WORK)
    begin = time.monotonic()
    (owner.stop if is_orderly else owner.destroy)()
    until(lambda: site.owner(1) is spare)
    done = site.column(1, "items_done")
    until(lambda: site.column(1, "items_done") > done)
    return time.monotonic() - begin


def idle_statements(site: Site) -> float:
    """Per second, BEGIN and COMMIT included, as the server logs them."""
    start_over(site)
    submit(site, 3)
    for _ in range(IDLE_DAEMONS):
        Machine(site, config={"notify": {"command": "cat"}}).start()
    site.wait_for_all()
    log = pathlib.Path(site.state.folder, "log")
    site.administer("ALTER SYSTEM SET log_statement = 'all'; SELECT pg_reload_conf();")
    time.sleep(2)
    before = log.stat().st_size
    time.sleep(IDLE_SECONDS)
    text = log.read_bytes()[before:]
    return (text.count(b"LOG:  statement:") + text.count(b"LOG:  execute ")) / IDLE_SECONDS


def main() -> None:
    program, operations = os.path.abspath(sys.argv[1]), int(sys.argv[3])
    latency_ms = int(sys.argv[4]) if len(sys.argv) > 4 else 50
    if reason := why_no_bucket():
        print(f"skipped: {reason}")
        return
    top = pathlib.Path(sys.argv[2], "daemons")
    top.mkdir(0o755)
    site = Site(program, top)
    try:
        one, three = (seconds_for(site, daemons, operations, latency_ms) for daemons in (1, 3))
        print(f"{operations} purges, {latency_ms} ms away: three daemons are {one / three:.2f} times as fast as one"
              " (aim: 2.5)", flush=True)
        print(f"takeover after SIGKILL {takeover_seconds(site, False):.1f} s (aim: 15),"
              f" after SIGTERM {takeover_seconds(site, True):.1f} s", flush=True)
        print(f"{IDLE_DAEMONS} idle daemons: {idle_statements(site):.1f} statements a second (aim: below 50)")
    finally:
        site.close()


if __name__ == "__main__":
    main()
