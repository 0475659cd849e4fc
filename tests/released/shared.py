# SPDX-License-Identifier: Apache-2.0
"""Moves a release's data folder into shared state and a bucket. Each folder gets a schema and a prefix of its own."""
import contextlib
import json
import subprocess

from program import HERE, same
from sql_database import Database

S3_SERVER = HERE.parent / "support/s3_server.sh"
env = {}  # of the servers, while they run


@contextlib.contextmanager
def servers(top):
    state = Database("postgres", top / "state")
    try:
        lines = subprocess.check_output([S3_SERVER, "start", top / "s3"], text=True).split()
        env.update((line.split("=", 1) for line in lines), DROVER_STATE=state.url)
        yield
    finally:
        subprocess.run([S3_SERVER, "stop", top / "s3"], check=False)
        state.stop()


def migrate(drover, store):
    """Afterwards the folder has neither queue nor archives nor certificates."""
    data, name = drover.folder / "drover-data", drover.folder.name[:20]
    drover.env |= env | {"DROVER_STATE": f"{env['DROVER_STATE']}?schema={name}",
                         "DROVER_ARCHIVE": f"s3://drover/{name}"}
    if store.url and "://" in store.url:
        drover.write("drover-data/drover.json", json.dumps({"stores": {"shop": {"url": store.url}}}))
    same("stores without a login", drover.json("state", "migrate", "--yes")["needs_login"], [])
    for path in [*data.glob("queue.db*"), *data.glob("archive"), *data.glob("certificates")]:
        path.rename(drover.folder / f"{path.name}.moved")
