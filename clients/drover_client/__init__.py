# SPDX-License-Identifier: Apache-2.0
"""Plans, starts, follows and rolls back operations through the HTTP API of `drover serve`.

    drover = Client("http://127.0.0.1:8350", token)
    job = {"kind": "sql.purge", "store": "shop", "table": "sessions", "where": "expires < now()"}
    print(drover.plan(job).estimated)
    operation = drover.run(job, key="sessions-2026-03-01", timeout=3600)
    drover.rollback(operation, reason="a test")

Every failure is a DroverError. The module `drover_table` reads and writes sharded tables.
"""
from .client import Client
from .errors import (Blocked, Denied, DroverError, EndedEarly, Incomplete, InvalidRequest, NotFound, OperationError,
                     Refused, RequestError, RolledBack, StoreError, TimedOut, Unavailable)
from .results import Operation, Plan

__all__ = ["Blocked", "Client", "Denied", "DroverError", "EndedEarly", "Incomplete", "InvalidRequest", "NotFound",
           "Operation", "OperationError", "Plan", "Refused", "RequestError", "RolledBack", "StoreError", "TimedOut",
           "Unavailable"]
