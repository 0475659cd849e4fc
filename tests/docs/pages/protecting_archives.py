# SPDX-License-Identifier: Apache-2.0
"""Rollbacks after a lost key, from a backup of the archives, and from a bucket; the variables and the bucket policy."""
import json
import os
import re

import samples
from page import ROOT, code_in
from servers import SUPPORT
from harness import same


def prepare(host):
    samples.app_db(host)
    if reason := host.run(f"{SUPPORT}/s3_server.sh available || true").strip():
        host.missing["s3://"] = reason


def bucket(host):
    settings = host.run(f"setsid --wait {SUPPORT}/s3_server.sh start {host.top}/s3 my-bucket")
    os.environ.update(line.split("=", 1) for line in settings.split())


def policy(_host, text):
    """An action on objects does nothing for a bucket's resource, and the other way round."""
    for statement in json.loads(text)["Statement"]:
        same({"Bucket" in action for action in statement["Action"]}, {"/" not in statement["Resource"]})


def check(host):
    same(samples.sessions_left(host), 2000)
    for folder in ["drover-data", "new"] + ([] if host.missing else ["other"]):
        operations = host.json(f"--data {folder} status")
        same([(op["status"], op["items"]["undone"]) for op in operations], [("rolled back", 100)])
    sources = "".join(path.read_text() for path in (ROOT / "src/net/s3").glob("*.c"))
    documented = {code.partition("=")[0] for code in code_in(host.page.prose)}
    same(set(re.findall(r'"((?:AWS|DROVER_S3)_[A-Z0-9_]+)"', sources)) - documented, set())
