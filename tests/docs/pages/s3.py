# SPDX-License-Identifier: Apache-2.0
"""A purge and its rollback elsewhere, the variables and the bucket policy."""
import json
import os
import re

import samples
from page import ROOT
from servers import SUPPORT
from harness import same


def prepare(host):
    samples.app_db(host)
    if reason := host.run(f"{SUPPORT}/s3_server.sh available || true").strip():
        host.missing["s3://"] = reason
    sources = "".join(path.read_text() for path in (ROOT / "src/net/s3").glob("*.c"))
    host.s3_variables = set(re.findall(r'"((?:AWS|DROVER_S3)_[A-Z0-9_]+)"', sources))


def bucket(host):
    settings = host.run(f"setsid --wait {SUPPORT}/s3_server.sh start {host.top}/s3 my-bucket")
    os.environ.update(line.split("=", 1) for line in settings.split())


def policy(_host, text):
    """An action on objects does nothing for a bucket's resource, and the other way round."""
    for statement in json.loads(text)["Statement"]:
        same({"Bucket" in action for action in statement["Action"]}, {"/" not in statement["Resource"]})


def check(host):
    same((host.statuses(), samples.sessions_left(host)), (["rolled back"], 2000))
    same(host.s3_variables - set(re.findall(r"\w+", (ROOT / "docs/s3.md").read_text())), set())
