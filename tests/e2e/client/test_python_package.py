#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: network no-coverage
"""pip installs the Python client from a path and from a git URL, without an index. The result has drover's version,
types that mypy finds, and the router byte for byte, and it runs a job on the oldest Python that it allows.
The network is only for getting the build backend from conda-forge."""
import contextlib
import json
import pathlib
import shutil
import sys
import tomllib

import paths
from conda import find_programs
from harness import DROVER, SUPPORT, Skipped, run_command, run_each, same, scratch_folder, serving

CLIENTS = paths.TESTS.parent / "clients"
TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY); INSERT INTO t VALUES (1), (2);"
PROGRAM = """
import importlib.metadata, json, sys
import drover_client, drover_table

job = {"kind": "sql.purge", "store": f"sqlite:{sys.argv[2]}", "table": "t", "where": "id = 2"}
drover = drover_client.Client(sys.argv[1])
undone: int = drover.rollback(drover.run(job, key="night-1")).undone
shard: int = drover_table.shard_of(7, 1)
print(json.dumps([importlib.metadata.version("drover-client"), "%d.%d" % sys.version_info[:2], undone, shard]))
"""


def programs_of(name):
    run_command([SUPPORT / "conda.sh", "install", name], code=None)
    folder, why_missing = find_programs(name)
    if why_missing:
        raise Skipped(why_missing)
    return folder


@contextlib.contextmanager
def open_site(_name):
    """A folder with a copy of clients/ in a repository, so that uncommitted changes are tested too."""
    with scratch_folder() as folder:
        shutil.copytree(CLIENTS, f"{folder}/drover/clients", ignore=shutil.ignore_patterns("__pycache__"))
        for words in (["init"], ["add", "."], ["commit", "--no-gpg-sign", "-m", "A clone"]):
            run_command(["git", "-c", "user.name=test", "-c", "user.email=test@localhost", *words],
                        cwd=f"{folder}/drover")
        yield pathlib.Path(folder)


def install_and_use(folder, source):
    target = folder / "site"
    run_command([programs_of("hatchling") / "python3", "-m", "pip", "install", "--no-index", "--no-build-isolation",
                 "--check-build-dependencies", "--no-cache-dir", "--target", target, source], cwd=folder)
    same((target / "drover_table/__init__.py").read_bytes(), (CLIENTS / "drover_table.py").read_bytes())
    (folder / "task.py").write_text(PROGRAM)
    run_command(["sqlite3", folder / "app.db"], input=TABLE)
    with serving("--no-catalog", "--data", folder / "data") as daemon:
        task = run_command([programs_of("drivers") / "python3", folder / "task.py", daemon.url, folder / "app.db"],
                           variables={"PYTHONPATH": str(target)})
    version = run_command([DROVER, "--version"]).stdout.split()[1]
    oldest = tomllib.loads((CLIENTS / "pyproject.toml").read_text())["project"]["requires-python"].removeprefix(">=")
    same(json.loads(task.stdout), [version, oldest, 1, 0])


def from_a_path(folder):
    install_and_use(folder, "./drover/clients")
    run_command([programs_of("linters") / "mypy", "--strict", "task.py"], cwd=folder,
                variables={"PYTHONPATH": str(folder / "site")})


def from_a_git_url(folder):
    install_and_use(folder, f"git+file://{folder}/drover#subdirectory=clients")


sys.exit(run_each([from_a_path, from_a_git_url], open_site))
