# SPDX-License-Identifier: Apache-2.0
"""A rollback after the key was lost, recovered and rotated."""
import samples
from harness import same

prepare = samples.app_db


def check(host):
    same((host.statuses(), samples.sessions_left(host)), (["rolled back"], 2000))
