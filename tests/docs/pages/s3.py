# SPDX-License-Identifier: Apache-2.0
"""The variables and the bucket policy."""
import json
import re

from host import same
from page import ROOT


def prepare(host):
    sources = "".join(path.read_text() for path in (ROOT / "src/store/s3").glob("*.c"))
    host.s3_variables = set(re.findall(r'"((?:AWS|DROVER_S3)_[A-Z0-9_]+)"', sources))


def policy(_host, text):
    """An action on objects does nothing for a bucket's resource, and the other way round."""
    for statement in json.loads(text)["Statement"]:
        same({"Bucket" in action for action in statement["Action"]}, {"/" not in statement["Resource"]})


def check(host):
    same(host.s3_variables - set(re.findall(r"\w+", (ROOT / "docs/s3.md").read_text())), set())
