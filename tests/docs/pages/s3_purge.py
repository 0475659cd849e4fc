# SPDX-License-Identifier: Apache-2.0
"""One user's objects are purged, partly restored, and then rolled back."""
import samples
from harness import same


def prepare(host):
    samples.uploads(host)


def check(host):
    same(host.statuses(), ["rolled back", "done"])
