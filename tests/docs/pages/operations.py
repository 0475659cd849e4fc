# SPDX-License-Identifier: Apache-2.0
"""A purge, its rollback, a night of cron and a notification; the tables of causes and brakes against the program."""
import json
import re

import samples
from page import ROOT, code_in
from harness import same

prepare = samples.app_db


def names_in(header):
    return set(re.findall(r'X\(\w+, "(\w+)"\)', (ROOT / header).read_text(encoding="utf-8")))


def check_night(host):
    same((host.statuses(), samples.sessions_left(host), host.output), (["rolled back", "done"], 1900, ""))
    report = json.loads(host.run("cat last-purge.json"))
    same(set(host.page.keys("Reports")) - set(report), set())


def check(host):
    same(len(host.run("grep -o '\"event\"' notifications.log").split()), 1)
    same(set(host.page.keys("Causes")), names_in("src/engine/queue/cause.h"))
    same({name for row in host.page.rows("Brakes")[1:] for name in code_in(row[1])},
         names_in("src/store/brake.h") - {"other"})
