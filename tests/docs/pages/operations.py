# SPDX-License-Identifier: Apache-2.0
"""A purge, its rollback and a night of cron; the table of exit codes against the manual page."""
import re

import samples
from harness import same

prepare = samples.app_db


def check(host):
    same((host.statuses(), samples.sessions_left(host), host.output), (["rolled back", "done"], 1900, ""))
    section = host.run("drover manual").split(".SH EXIT")[1].split(".SH")[0]
    same({row[0] for row in host.page.rows("Exit codes")[1:]}, set(re.findall(r"^\\fB(\d+)", section, re.M)))
