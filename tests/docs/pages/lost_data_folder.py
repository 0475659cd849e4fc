# SPDX-License-Identifier: Apache-2.0
"""A rollback from a backup of the archives alone."""
import samples
from harness import same

prepare = samples.app_db


def check(host):
    same((host.statuses(), samples.sessions_left(host)), (["rolled back"], 2000))
