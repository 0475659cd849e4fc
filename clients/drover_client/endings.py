# SPDX-License-Identifier: Apache-2.0
"""Decides whether an operation has ended, and whether that ending is a success. An unknown status never is."""
from .errors import Blocked, EndedEarly, Incomplete, OperationError, RolledBack
from .results import Operation

MOVING = ("queued", "running", "pausing", "stopping", "rolling back")


def has_ended(operation: Operation) -> bool:
    """A person who pauses an operation will also resume or stop it, so that pause is not an ending."""
    is_paused_by_person = operation.status == "paused" and operation.cause == "user"
    return operation.status not in MOVING and not is_paused_by_person


def is_unverified_erasure(operation: Operation) -> bool:
    verdict = operation.data.get("verdict") or {}
    is_settled = verdict.get("settled_at") or verdict.get("settled_by_operation")
    return bool(verdict.get("refused")) or (verdict.get("verified") is False and not is_settled)


def check_ending(operation: Operation, expected_status: str) -> Operation:
    """Returns the operation if it has that status and left nothing out. Otherwise raises an OperationError."""
    data, items = operation.data, operation.data["items"]
    reason = data.get("reason", "")
    if lost := items.get("misfits", 0) + items.get("damaged", 0):
        raise Blocked(operation, f"rejected or damaged items did not come back ({lost})")
    if operation.status in ("blocked", "rollback blocked"):
        raise Blocked(operation, data.get("last_error") or "")
    if operation.status != expected_status:
        kinds = {"planned": EndedEarly, "paused": EndedEarly, "stopped": EndedEarly, "rolled back": RolledBack}
        raise kinds.get(operation.status, OperationError)(operation, reason)
    if operation.cause == "incomplete":
        raise Incomplete(operation, f"items did not come back because of conflicts ({operation.conflicts})")
    if operation.status == "done" and items.get("skipped"):
        raise Incomplete(operation, f"it skipped rows that the application had changed ({items['skipped']})")
    if operation.status == "done" and is_unverified_erasure(operation):
        raise Incomplete(operation, "the erasure is not verified")
    return operation
