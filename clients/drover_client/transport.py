# SPDX-License-Identifier: Apache-2.0
"""Sends one request, and turns its answer into JSON or an exception. Follows no redirect and uses no proxy."""
import contextlib
import http.client
import ipaddress
import json
import re
import ssl
import urllib.parse
from collections.abc import Mapping

from .errors import Denied, DroverError, InvalidRequest, NotFound, Refused, RequestError, StoreError, Unavailable
from .results import Record

ANSWER_BYTES_MAX = 64 << 20
HEADER_VALUE = re.compile(r"[!-~]+")
GATEWAY_STATUSES = (429, 502, 503, 504)  # of a load balancer, while the daemon restarts
ERRORS: dict[int, type[RequestError]] = {400: InvalidRequest, 401: Denied, 403: Denied, 404: NotFound, 409: Refused,
                                         413: InvalidRequest, 502: StoreError}


def parse_object(text: bytes) -> Record | None:
    try:
        value = json.loads(text)
    except ValueError:
        return None
    return value if isinstance(value, dict) else None


def is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


class Transport:
    def __init__(self, url: str, token: str | None, tls: ssl.SSLContext | None, allow_plain_http: bool) -> None:
        self._address = urllib.parse.urlsplit(url)
        if self._address.scheme not in ("http", "https") or not self._address.hostname or "@" in self._address.netloc:
            raise ValueError("the URL must look like http://HOST:PORT or https://HOST:PORT, without a login")
        if tls is not None and self._address.scheme != "https":
            raise ValueError("tls needs a URL that begins with https://")
        self._url, self._tls = url, tls
        self._headers = {"Content-Type": "application/json"}
        if token is not None:
            if not HEADER_VALUE.fullmatch(token.strip()):
                raise ValueError("the token must be printable ASCII without spaces")
            if not (self._address.scheme == "https" or is_loopback(self._address.hostname) or allow_plain_http):
                raise ValueError("anybody on the network could read the token; use https://, or allow_plain_http=True")
            self._headers["Authorization"] = f"Bearer {token.strip()}"

    def _connect(self, seconds: float) -> http.client.HTTPConnection:
        if self._address.scheme == "https":
            return http.client.HTTPSConnection(self._address.netloc, timeout=seconds, context=self._tls)
        return http.client.HTTPConnection(self._address.netloc, timeout=seconds)

    def _read_answer(self, status: int, text: bytes) -> Record:
        answer = parse_object(text)
        if answer is not None and status in (200, 202):
            return answer
        error = (answer or {}).get("error")
        if isinstance(error, dict) and "code" in error and "message" in error:
            if status == 503:
                raise Unavailable(f"the daemon at {self._url} is not available: {error['message']}")
            raise ERRORS.get(status, RequestError)(status, error)
        if status in GATEWAY_STATUSES:
            raise Unavailable(f"the daemon at {self._url} is not available: HTTP {status}")
        raise DroverError(f"the answer of {self._url} (HTTP {status}) is not drover's; check the URL")

    def send(self, path: str, body: Mapping[str, object] | None, seconds: float, key: str | None = None) -> Record:
        """GET, or POST if there is a body. Raises Unavailable if another attempt may succeed."""
        method = "GET" if body is None else "POST"
        text = None if body is None else json.dumps(dict(body)).encode()
        headers = self._headers | ({} if key is None else {"Idempotency-Key": key})
        try:
            with contextlib.closing(self._connect(seconds)) as connection:
                connection.request(method, self._address.path.rstrip("/") + path, text, headers)
                response = connection.getresponse()
                answer = response.read(ANSWER_BYTES_MAX)
                if response.length and len(answer) < ANSWER_BYTES_MAX:
                    raise http.client.IncompleteRead(answer, response.length)
        except ssl.SSLCertVerificationError as error:
            raise DroverError(f"the certificate of {self._url} is not trusted: {error.verify_message}") from error
        except (OSError, http.client.HTTPException) as error:
            raise Unavailable(f"the daemon at {self._url} does not answer: {error}") from error
        return self._read_answer(response.status, answer)
