# SPDX-License-Identifier: Apache-2.0
"""A bucket in memory, on loopback, that counts requests and answers after a delay. A real server on the same machine
would spend more processor time on a listing than drover does."""
import bisect
import hashlib
import re
import threading
import time
import urllib.parse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class MemoryBucket(ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.objects: dict[str, bytes] = {}
        self.names: list[str] = []
        self.lock = threading.Lock()
        self.requests = 0
        self.delay_seconds = 0.0
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def put(self, name: str, data: bytes) -> None:
        if name not in self.objects:
            bisect.insort(self.names, name)
        self.objects[name] = data

    def remove(self, name: str) -> None:
        if self.objects.pop(name, None) is not None:
            del self.names[bisect.bisect_left(self.names, name)]

    def page(self, query: dict[str, str]) -> bytes:
        root, tag = ("ListVersionsResult", "Version") if "versions" in query else ("ListBucketResult", "Contents")
        prefix, after = query.get("prefix", ""), query.get("continuation-token", query.get("start-after", ""))
        at = max(bisect.bisect_left(self.names, prefix), bisect.bisect_right(self.names, after))
        end = bisect.bisect_left(self.names, prefix + "~")
        entries: list[str] = []
        while at < end and len(entries) < 1000:
            name = self.names[at]
            if "delimiter" in query and (slash := name.find("/", len(prefix))) >= 0:
                entries.append(f"<CommonPrefixes><Prefix>{name[:slash]}/</Prefix></CommonPrefixes>")
                at = bisect.bisect_left(self.names, name[:slash] + "/~")
            else:
                entries.append(f"<{tag}><Key>{name}</Key><LastModified>2026-01-01T00:00:00.000Z</LastModified>"
                               f"<ETag>&quot;{'0' * 32}&quot;</ETag><Size>{len(self.objects[name])}</Size>"
                               f"<StorageClass>STANDARD</StorageClass></{tag}>")
                at += 1
        if at < end:
            entries.append("<IsTruncated>true</IsTruncated>"
                           f"<NextContinuationToken>{self.names[at - 1]}</NextContinuationToken>")
        return f"<{root}>{''.join(entries)}</{root}>".encode()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: MemoryBucket

    def act(self, body: bytes) -> tuple[int, dict[str, str], bytes]:
        path, _, text = self.path.partition("?")
        query = dict(urllib.parse.parse_qsl(text, keep_blank_values=True))
        name = urllib.parse.unquote(path[1:].partition("/")[2])
        if self.command == "PUT":
            if "If-None-Match" in self.headers and name in self.server.objects:
                return 412, {}, b"<Error><Code>PreconditionFailed</Code></Error>"
            self.server.put(name, body)
            return 200, {"ETag": f'"{hashlib.md5(body).hexdigest()}"'}, b""
        if self.command != "GET":
            for gone in re.findall("<Key>([^<]*)", body.decode()) or [name]:
                self.server.remove(gone)
            return 200, {}, b"<DeleteResult/>"
        if not name:
            return 200, {}, b"<VersioningConfiguration/>" if "versioning" in query else self.server.page(query)
        if (data := self.server.objects.get(name)) is None:
            return 404, {}, b"<Error><Code>NoSuchKey</Code></Error>"
        first, last = map(int, re.findall(r"\d+", self.headers.get("Range", f"0-{len(data)}")))
        part = data[first:last + 1]
        if not part:
            return 416, {}, b"<Error><Code>InvalidRange</Code></Error>"
        return 206, {"Content-Range": f"bytes {first}-{first + len(part) - 1}/{len(data)}"}, part

    def answer(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        time.sleep(self.server.delay_seconds)
        with self.server.lock:
            self.server.requests += 1
            status, headers, data = self.act(body)
        self.send_response_only(status)
        for header in {**headers, "Content-Length": str(len(data))}.items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_PUT = do_POST = do_DELETE = answer
