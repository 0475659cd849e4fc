# SPDX-License-Identifier: Apache-2.0
"""Old records on MariaDB, with their data on a storage node."""
import samples
from harness import same


def prepare(host):
    host.tokens = samples.tokenserver(host)
    host.tokens.db.sql("GRANT ALL ON tokenserver.* TO purger;")


def check(host):
    same((host.tokens.left(), host.tokens.data_left(), host.tokens.neighbours_are_safe()), (0, 0, True))
