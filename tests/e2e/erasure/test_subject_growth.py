#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: plain
"""Each further table of a schema adds the same work to a review, a check and an erasure.

Work is counted as reads from JSON values. Usage: BUILD [NAME...]"""
import os
import pathlib
import subprocess
import sys

import paths  # noqa: F401
from test_subject_links import ANN, open_site, users
from harness import case, cases, run_cases, run_drover

cases.clear()  # those of the imported suite

STEP = 60
COMMANDS = ("review",), ("check",), ("erase", ANN, "--yes")


def count_reads(s, library, data, words):
    counts = pathlib.Path(f"{data}-{words[0]}.reads")
    run_drover(data, "subject", *words, "--map", str(s.map),
               env=os.environ | {"LD_PRELOAD": library, "JSON_READS": str(counts)})
    return sum(map(int, counts.read_text().split()))


@case("sqlite")
def the_last_tables_cost_no_more_than_the_first(s):
    library = f"{s.data}.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, pathlib.Path(__file__).with_name("count_json_reads.c")],
                   check=True)
    s.create(users=users(), orders=("user_id int REFERENCES users", "(1, 1)"))
    s.decide({"owner": "orders.user_id"}, review=False)
    rounds = []
    for first in range(100, 100 + 3 * STEP, STEP):
        s.sql("BEGIN;" + "".join(f"CREATE TABLE t{n} (id int PRIMARY KEY, part_id int, label text);"
                                 for n in range(first, first + STEP)) + "COMMIT;")
        rounds.append([count_reads(s, library, f"{s.data}-{first}", words) for words in COMMANDS])
        s.sql("INSERT INTO users VALUES (1, 'ann@x.example'); INSERT INTO orders VALUES (1, 1);")
    for words, (small, middle, large) in zip(COMMANDS, zip(*rounds)):
        # A single visit of each table for each table would add 2 * STEP ** 2.
        assert middle > small and (large - middle) - (middle - small) < STEP ** 2, (words, small, middle, large)


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
