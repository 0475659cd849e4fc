# SPDX-License-Identifier: Apache-2.0
"""The calls of the client, and how they are repeated and limited in time. Threads may share a Client."""
import itertools
import math
import ssl
import time
from collections.abc import Callable, Iterator, Mapping

from .endings import check_ending, has_ended
from .errors import DroverError, TimedOut, Unavailable
from .results import Operation, Plan, Record
from .transport import HEADER_VALUE, Transport

type Job = Mapping[str, object]

KEY_LENGTH_MAX = 200
REQUEST_SECONDS_MIN = 0.1  # so that the last look before a deadline can succeed


def pauses() -> Iterator[float]:
    return itertools.chain((0.05, 0.1, 0.2, 0.5), itertools.repeat(1.0))


def deadline_after(timeout: float | None) -> float:
    return math.inf if timeout is None else time.monotonic() + timeout


def sleep_within(seconds: float, deadline: float) -> None:
    time.sleep(max(0, min(seconds, deadline - time.monotonic())))


def path_of(operation: Operation | int) -> str:
    number = operation.id if isinstance(operation, Operation) else operation
    return f"/operations/{number:d}"


def is_same(one: Operation, other: Operation) -> bool:
    """A daemon that has lost its data folder uses the same numbers again."""
    return all(one.data.get(name) == other.data.get(name) for name in ("created_at", "kind", "target"))


def parse[Answer](from_json: Callable[[Record], Answer], data: Record) -> Answer:
    try:
        return from_json(data)
    except (KeyError, TypeError) as error:
        raise DroverError(f"the answer is not drover's ({error!r}); check the URL") from error


class Client:
    """Talks to the daemon at `url`. A job has the keys of a job file. All times are in seconds.

    A request that gets no answer within `request_seconds` is sent again, and so is one that finds the daemon down
    or busy. After `outage_seconds` of that, the call raises Unavailable. A call's own `timeout` limits the whole
    call, and raises TimedOut. `tls` can name a private certificate authority. A token goes to another
    machine by http:// only with `allow_plain_http`.
    """

    def __init__(self, url: str, token: str | None = None, *, request_seconds: float = 60,
                 outage_seconds: float = 600, tls: ssl.SSLContext | None = None,
                 allow_plain_http: bool = False) -> None:
        self._transport = Transport(url, token, tls, allow_plain_http)
        self._request_seconds, self._outage_seconds = request_seconds, outage_seconds

    def plan(self, job: Job, *, timeout: float = 600) -> Plan:
        """A dry run, which changes nothing. Counting rows can be slow, so one request may use the whole timeout."""
        deadline = deadline_after(timeout)

        def attempt() -> Record:
            return self._send("/plans", {"job": dict(job)}, deadline, seconds=timeout)
        return parse(Plan.from_json, self._repeat(attempt, deadline))

    def start(self, job: Job, *, key: str, timeout: float | None = None) -> Operation:
        """Plans the job and starts it, without waiting for its end.

        `key` names this run of the job, such as "sessions-2026-03-01". A second call with that key returns the
        first operation. So a retried task must use the same key, and the next night another."""
        if not HEADER_VALUE.fullmatch(key) or len(key) > KEY_LENGTH_MAX:
            raise ValueError(f"the key must be 1 to {KEY_LENGTH_MAX} printable ASCII characters without spaces")
        deadline = deadline_after(timeout)
        return parse(Operation.from_json, self._repeat(lambda: self._send("/operations", job, deadline, key), deadline))

    def run(self, job: Job, *, key: str, timeout: float | None = None) -> Operation:
        """start() and wait() in one call."""
        deadline = deadline_after(timeout)
        return check_ending(self._follow(self.start(job, key=key, timeout=timeout), deadline), "done")

    def status(self, operation: Operation | int, *, timeout: float | None = None) -> Operation:
        """Returns its present state, whatever that is."""
        deadline = deadline_after(timeout)
        return self._repeat(lambda: self._fetch(operation, deadline), deadline)

    def wait(self, operation: Operation | int, *, timeout: float | None = None) -> Operation:
        """Returns when the operation is done. Any other ending raises an OperationError."""
        deadline = deadline_after(timeout)
        return check_ending(self._follow(self.status(operation, timeout=timeout), deadline), "done")

    def stop(self, operation: Operation | int, *, reason: str = "", timeout: float | None = None) -> Operation:
        """Ends the operation, keeps what is done, and returns its final state. It may have finished just before."""
        deadline = deadline_after(timeout)

        def attempt() -> Operation:
            seen = self._fetch(operation, deadline)
            if seen.status == "done" or seen.data["wish"] in ("stop", "rollback"):
                return seen
            return parse(Operation.from_json, self._send(f"{path_of(seen)}/stop", {"reason": reason}, deadline))
        return self._follow(self._repeat(attempt, deadline), deadline)

    def rollback(self, operation: Operation | int, *, reason: str = "", options: Mapping[str, object] | None = None,
                 again: bool = False, timeout: float | None = None) -> Operation:
        """Returns when everything is back. Any other ending raises an OperationError.

        `options` fit the rows to a changed table, as in {"rename_column": {"old": "new"}}.

        If a rollback was already asked for, this only follows it: a second one would also bring back rows that the
        application has deleted since. Set `again` to run a second one, for example with other options. That
        request is not repeated after a lost reply."""
        deadline = deadline_after(timeout)
        body: Record = {"reason": reason} | ({"options": dict(options)} if options else {})

        def ask() -> Operation:
            return parse(Operation.from_json, self._send(f"{path_of(operation)}/rollback", body, deadline))

        def is_asked(seen: Operation) -> bool:
            return seen.data["wish"] == "rollback" and not seen.data.get("rollback_to")

        def ask_unless_asked() -> Operation:
            seen = self._fetch(operation, deadline)
            return seen if is_asked(seen) else ask()

        if isinstance(operation, Operation) and operation.id is None:
            return operation
        if again:
            self.status(operation, timeout=timeout)  # waits for a daemon that is restarting
        asked = ask() if again else self._repeat(ask_unless_asked, deadline)
        return check_ending(self._follow(asked, deadline), "rolled back")

    def _send(self, path: str, body: Mapping[str, object] | None, deadline: float, key: str | None = None,
              seconds: float | None = None) -> Record:
        limit = min(seconds or self._request_seconds, deadline - time.monotonic())
        return self._transport.send(path, body, max(limit, REQUEST_SECONDS_MIN), key)

    def _fetch(self, operation: Operation | int, deadline: float) -> Operation:
        if isinstance(operation, Operation) and operation.id is None:
            return operation
        seen = parse(Operation.from_json, self._send(path_of(operation), None, deadline))
        if isinstance(operation, Operation) and not is_same(seen, operation):
            raise DroverError(f"the daemon has another operation with the number {seen.id}; check its data folder")
        return seen

    def _repeat[Result](self, attempt: Callable[[], Result], deadline: float, seen: Operation | None = None) -> Result:
        give_up_at = deadline_after(self._outage_seconds)
        pause = pauses()
        while True:
            try:
                return attempt()
            except Unavailable as error:
                if time.monotonic() >= deadline:
                    raise TimedOut(f"the time is over, and {error}", seen) from error
                if time.monotonic() >= give_up_at:
                    raise
            sleep_within(next(pause), min(deadline, give_up_at))

    def _follow(self, seen: Operation, deadline: float) -> Operation:
        pause = pauses()
        while not has_ended(seen):
            if time.monotonic() >= deadline:
                waiting = f" ({seen.data['waiting']})" if seen.data.get("waiting") else ""
                raise TimedOut(f"the time is over, and operation {seen.id} is still {seen.status}{waiting}", seen)
            sleep_within(next(pause), deadline)
            seen = self._repeat(lambda: self._fetch(seen, deadline), deadline, seen)
        return seen
