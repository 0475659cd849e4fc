# SPDX-License-Identifier: Apache-2.0
"""How long a file of many policies takes to load and to run, and what it costs an idle daemon.
bench_policies.py DROVER DIR POLICIES [IDLE_SECONDS]"""
import datetime
import pathlib
import shutil
import sqlite3
import subprocess
import sys
import time

POLICY = """  policy-{n}:
    store: "sqlite:app.db"
    table: sessions
    where: tenant = {n}
    older_than: {{column: expires, age: 30d, type: seconds}}
    schedule: "{minute} {hour} * * *"
    approve_above: 1000
    timezone: UTC
    run_time: 2h
    max_items: 5M
"""
SETTLE_SECONDS = 5


def seconds_of(*command: str) -> float:
    begin = time.monotonic()
    subprocess.run([*command, "--quiet"], stdout=subprocess.DEVNULL, check=True)
    return time.monotonic() - begin


def processor_seconds(pid: int) -> float:
    return sum(int(task.read_text().split()[0]) for task in pathlib.Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e9


def idle_percent(program: str, data: pathlib.Path, seconds: int) -> float:
    with subprocess.Popen([program, "--data", data, "serve", "--listen", "127.0.0.1:0", "--allow-anonymous"],
                          stderr=subprocess.DEVNULL) as daemon:
        time.sleep(SETTLE_SECONDS)
        before = processor_seconds(daemon.pid)
        time.sleep(seconds)
        used = processor_seconds(daemon.pid) - before
        daemon.terminate()
    if daemon.returncode != 0:
        raise RuntimeError(f"the daemon exited with {daemon.returncode}")
    return 100 * used / seconds


def main() -> None:
    program, data, count = sys.argv[1], pathlib.Path(sys.argv[2]).resolve(), int(sys.argv[3])
    seconds = int(sys.argv[4]) if len(sys.argv) > 4 else 30
    shutil.rmtree(data, ignore_errors=True)
    data.mkdir(parents=True)
    without = idle_percent(program, data, seconds)
    sqlite3.connect(data / "app.db").executescript(
        "CREATE TABLE sessions(id INTEGER PRIMARY KEY, tenant INT, expires INT); CREATE INDEX t ON sessions(tenant);")
    due = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(minutes=5)
    (data / "policies.yaml").write_text(
        "policies:\n" + "".join(POLICY.format(n=n, minute=due.minute, hour=due.hour) for n in range(count)))
    policy = program, "--data", str(data), "policy"
    print(f"{count} policies")
    print(f"{'load (policy check), seconds':44} {seconds_of(*policy, 'check'):6.2f}")
    print(f"{'one run of each with nothing due, seconds':44} {seconds_of(*policy, 'run', '--due'):6.2f}")
    print(f"{'policy list, seconds':44} {seconds_of(*policy, 'list'):6.2f}")
    idle = idle_percent(program, data, seconds)
    print(f"{'idle daemon, % of a core':44} {idle:6.2f} (without policies {without:.2f})")


if __name__ == "__main__":
    main()
