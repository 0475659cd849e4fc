# SPDX-License-Identifier: Apache-2.0
"""The client's exceptions. Their classes and attributes are stable, while their messages may change."""
from .results import Operation, Record


class DroverError(Exception):
    """The base of all others."""


class Unavailable(DroverError):
    """The daemon did not answer. It may have received the request, so repeat the call with the same key."""


class TimedOut(DroverError):
    """The call's `timeout` is over. The operation goes on in the daemon: repeat the call, or stop the operation.

    `operation` is its last known state, or None if the daemon never answered."""

    def __init__(self, message: str, operation: Operation | None = None) -> None:
        super().__init__(message)
        self.operation = operation


class RequestError(DroverError):
    """The daemon rejected the request. `refusals` lists the guards that refused a job, and the keys that lift them."""

    def __init__(self, status: int, error: Record) -> None:
        super().__init__(status, error)
        self.status = status
        self.code: str = error["code"]
        self.message: str = error["message"]
        self.field: str | None = error.get("field")
        self.refusals: list[Record] = error.get("refusals", [])

    def __str__(self) -> str:
        return f"{self.message} ({self.code}, HTTP {self.status})"


class InvalidRequest(RequestError):
    """The job or an option is wrong. `field` says which."""


class Denied(RequestError):
    """The token is invalid, or its role is too low."""


class NotFound(RequestError):
    """The operation does not exist."""


class Refused(RequestError):
    """A guard refused the job, the operation's state forbids the request, or the key belongs to another job."""


class StoreError(RequestError):
    """The daemon cannot reach the store, or the store refuses the login."""


class OperationError(DroverError):
    """The operation did not end as asked. Some of its work may be done; `operation` has the counts."""

    def __init__(self, operation: Operation, detail: str = "") -> None:
        super().__init__(operation, detail)
        self.operation = operation
        self.detail = detail

    def __str__(self) -> str:
        detail = f": {self.detail}" if self.detail else ""
        number = self.operation.id
        return f"operation {number} is {self.operation.status}{detail}; see drover explain {number}"


class EndedEarly(OperationError):
    """It was stopped, has reached a limit such as `run_time`, or was never approved. See `operation.cause`."""


class Blocked(OperationError):
    """A step keeps failing, or a rollback or restore could not put everything back."""


class RolledBack(OperationError):
    """It was rolled back instead of completed."""


class Incomplete(OperationError):
    """It has ended, but an update skipped rows, a rollback or restore met conflicts, or an erasure is not verified."""
