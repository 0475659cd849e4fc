# SPDX-License-Identifier: Apache-2.0
"""Looking changes nothing: one purge has run, and its rows stay deleted."""
import samples
from harness import same

prepare = samples.app_db


def check(host):
    same((host.statuses(), samples.sessions_left(host)), (["done"], 1900))
