# SPDX-License-Identifier: Apache-2.0
"""The daemon's answers. Each keeps its whole JSON in `data`, which docs/openapi.json describes."""
from dataclasses import dataclass, field
from typing import Any, Self

type Record = dict[str, Any]


@dataclass(frozen=True)
class Plan:
    """What a job would do. Each warning has a `code`, a `risk` and a `message`."""

    estimated: int | None
    warnings: list[Record]
    data: Record = field(repr=False)

    @classmethod
    def from_json(cls, data: Record) -> Self:
        return cls(data["estimated"], data.get("warnings", []), data)


@dataclass(frozen=True)
class Operation:
    """An operation as it was last seen. `id` is None if nothing was due, since drover then stores none."""

    id: int | None
    status: str
    cause: str | None  # why it is not moving
    done: int  # items deleted or changed
    undone: int  # items that a rollback has put back
    conflicts: int  # items that a rollback left out, because something newer is in their place
    data: Record = field(repr=False)

    @classmethod
    def from_json(cls, data: Record) -> Self:
        items = data["items"]
        return cls(data["id"], data["status"], data.get("cause"), items["done"], items["undone"], items["conflicts"],
                   data)
