# SPDX-License-Identifier: Apache-2.0
"""A purge that sends a notification."""
import samples
from harness import same

prepare = samples.app_db


def check(host):
    same(len(host.run("grep -o '\"event\"' notifications.log").split()), 1)
