# SPDX-License-Identifier: Apache-2.0
"""Steps that test_table_lifecycle.py and table_live.py share."""
import contextlib

import paths  # noqa: F401
from harness import Failed, must

YES = ("--yes", "--quiet")
ADD_AGE = ("table", "exec", "users", "--do", "ALTER TABLE {shard} ADD COLUMN age INT DEFAULT 7",
           "--undo", "ALTER TABLE {shard} DROP COLUMN age", *YES)


def fails(what, *args):
    try:
        what(*args)
    except Exception as error:
        return error
    raise Failed(f"it did not fail: {args}")


def leave_held(case, *args, op=None):
    """Runs a job up to its hold and returns the operation."""
    op = op or case.drover.last_op() + 1
    run = case.drover.start(*args)
    try:
        case.until(lambda: case.drover.is_held(op), 300, pause=0.15)
    finally:
        run.terminate()
        case.drover.finish(run)
    return op


def kill_at(case, point, *args):
    code, out = case.drover.run(*args, env={"DROVER_FAULT": f"{point}=kill"})
    must(code < 0 or code > 100, f"not killed at {point}: exit {code}: {out[-400:]}")
    return case.drover.last_op()


@contextlib.contextmanager
def dead(node):
    node.die()
    try:
        yield
    finally:
        node.come_back()
