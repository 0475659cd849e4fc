# SPDX-License-Identifier: Apache-2.0
"""A search server with drover beside it, and a front between them that lets a case act in the middle of a job."""
import contextlib
import http.server
import json
import os
import pathlib
import re
import ssl
import threading

from harness import DROVER, run_drover, running, until
from opensearch_server import PASSWORD

OPENSEARCH = ("opensearch", "opensearch-2")
FLAVOURS = (*OPENSEARCH, "elasticsearch")
OLD, NEW = "2020-01-02T03:04:05Z", "2999-01-01T00:00:00Z"
BY_AGE = ("--older-than", "90d", "--column", "at")
cases = {flavour: [] for flavour in FLAVOURS}


def case(*flavours):
    def register(function):
        for flavour in flavours or FLAVOURS:
            cases[flavour].append(function)
        return function
    return register


class Front(http.server.ThreadingHTTPServer):
    """`before(request)` may act first, and may return a status and a body to answer with. A status of None cuts."""
    daemon_threads = True

    def __init__(self, server, tls=None):
        super().__init__(("127.0.0.1", 0), Request)
        self.target, self.before = server, lambda request: None
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def handle_error(self, request, address):
        pass  # a killed drover resets its connections

    def close(self):
        self.shutdown()
        self.server_close()


class Request(http.server.BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def forward(self, body=None):
        return self.server.target.send(self.command, self.path, (self.body if body is None else body) or None)

    def is_delete(self):
        """A real one, and not the rehearsal's."""
        return self.body.startswith(b'{"delete"') and b"9223372036854775807" not in self.body

    def answer(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, body = self.server.before(self) or self.forward()
        if status is None:
            self.close_connection = True
            return
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = do_PUT = do_DELETE = answer

    def log_message(self, *_):
        pass


def make_documents(count=60):
    return {str(n): {"tenant": n % 3, "at": NEW if n % 4 == 0 else OLD, "email": f"user{n}@example.com"}
            for n in range(count)}


class Site:
    """Every index of a case begins with the case's `name`."""

    def __init__(self, server, folder, name):
        self.server, self.name, self.call = server, name.replace("_", "-")[:40], server.call
        self.folder = pathlib.Path(folder, name)
        self.folder.mkdir()
        self.data = self.folder / "data"
        self.url = server.url + "?password_env=SEARCH_PASSWORD" * ("@" in server.url)
        self.variables = {"SEARCH_PASSWORD": PASSWORD, "AWS_EC2_METADATA_DISABLED": "true"}
        self.stack = contextlib.ExitStack()

    def close(self):
        self.stack.close()
        self.server.send("DELETE", f"/_data_stream/{self.name}*")
        for index in self.call("GET", f"/{self.name}*,.ds-{self.name}*/_alias?expand_wildcards=all"):
            self.server.send("PUT", f"/{index}/_settings", {"index.blocks.read_only": None})
            self.server.send("DELETE", f"/{index}")

    def add_front(self, certificate=None, authority=None):
        """From now on drover goes through it, without a login."""
        tls = certificate and ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=authority)
        if tls:
            tls.load_cert_chain(*certificate)
            tls.verify_mode = ssl.CERT_REQUIRED if authority else ssl.CERT_NONE
        self.front = self.stack.enter_context(contextlib.closing(Front(self.server, tls)))
        self.url = f"{self.server.name}{'+https' * bool(tls)}://127.0.0.1:{self.front.server_port}"
        return self.front

    def once(self, is_wanted, action):
        """Calls action(request) before the first such request. Returns a list that gets that request."""
        seen = []

        def before(request):
            if not seen and is_wanted(request):
                seen.append(request)
                return action(request)
        self.front.before = before
        return seen

    def create(self, documents=None, index=None, shards=2, settings=None, **definition):
        """Returns what documents() finds afterwards."""
        index = index or self.name
        self.call("PUT", f"/{index}", {"settings": {"number_of_shards": shards, **(settings or {})}, **definition})
        self.put(make_documents() if documents is None else documents, index)
        return self.documents(index)

    def put(self, documents, index=None, verb="index", **options):
        """A key is an id, or an id and a routing. A source may be text."""
        lines = []
        for key, source in documents.items():
            address = dict(zip(("_id", "routing"), key if isinstance(key, tuple) else (key,)))
            lines += [{verb: {"_index": index or self.name, **address, **options}}, source]
        if lines:
            self.server.bulk(lines)

    def documents(self, expression=None, query=None):
        """{(index, id, routing): the source's very bytes}"""
        expression = expression or self.name
        self.call("POST", f"/{expression}/_refresh")
        status, data = self.server.send("POST", f"/{expression}/_search?allow_partial_search_results=false",
                                        {"size": 10000, "sort": ["_doc"], "query": query or {"match_all": {}}})
        assert status == 200, data
        sources = re.findall(rb'"_source":(.*?),"sort":\[\d+\]', data, re.S)
        hits = json.loads(data)["hits"]["hits"]
        return {(hit["_index"], hit["_id"], hit.get("_routing")): source
                for hit, source in zip(hits, sources or [None] * len(hits), strict=True)}

    def ids(self, expression=None):
        return {key[1] for key in self.documents(expression)}

    def exists(self, index):
        return self.server.send("GET", f"/{index}")[0] == 200

    def configure(self, settings, index=None):
        self.call("PUT", f"/{index or self.name}/_settings", settings)

    def lock_of(self, index):
        """Its blocks, and "closed"."""
        settings = self.call("GET", f"/{index}/_settings?flat_settings=true")[index]["settings"]
        names = {"index.blocks.write": "write", "index.blocks.read_only": "read_only",
                 "index.verified_before_close": "closed"}
        return {word for name, word in names.items() if settings.get(name) == "true"}

    def mount(self, index):
        """Replaces the index by a searchable snapshot of it."""
        repository = f"/_snapshot/{self.name}"
        self.call("PUT", repository, {"type": "fs", "settings": {"location": f"{self.name}-{os.getpid()}"}})
        self.call("PUT", f"{repository}/{index}?wait_for_completion=true", {"indices": index})
        self.call("DELETE", f"/{index}")
        self.call("POST", f"{repository}/{index}/_restore?wait_for_completion=true",
                  {"storage_type": "remote_snapshot"})

    def set_template(self, **template):
        self.call("PUT", f"/_index_template/{self.name}",
                  {"index_patterns": [self.name], "data_stream": {}, "template": template})

    def backing(self):
        stream, = self.call("GET", f"/_data_stream/{self.name}")["data_streams"]
        return [one["index_name"] for one in stream["indices"]]

    def add_stream(self, generations, **template):
        """One backing index for each dictionary of documents."""
        self.set_template(**template)
        self.call("PUT", f"/_data_stream/{self.name}")
        for n, documents in enumerate(generations):
            if n > 0:
                self.call("POST", f"/{self.name}/_rollover")
            self.put(documents, verb="create")

    def drover(self, *words, **how):
        run = run_drover(self.data, *words, variables=self.variables, **how)
        assert PASSWORD not in run.stdout + run.stderr
        return run

    def json(self, *words, **how):
        return json.loads(self.drover(*words, "--json", **how).stdout)

    def purge_words(self, *words, query=None, index=None, url=None):
        return (self.server.name, "purge", "--url", url or self.url, "--index", index or self.name, "--yes", *words,
                *(("--query", json.dumps(query)) if query is not None else ()))

    def purge(self, *words, query=None, index=None, url=None, **how):
        return self.drover(*self.purge_words(*words, query=query, index=index, url=url), **how)

    def plan(self, *words, **how):
        return json.loads(self.purge("--dry-run", "--json", *words, **how).stdout)

    def warnings(self, *words, **how):
        return {warning["code"] for warning in self.plan(*words, **how)["warnings"]}

    def roll_back(self, *words, op="last", **how):
        return self.drover("rollback", op, "--yes", *words, **how)

    def counts(self, op="last"):
        return self.json("status", op)["items"]

    @contextlib.contextmanager
    def waiting(self, words, is_waiting):
        """Runs drover until its operation's status passes the test. After the block it must succeed."""
        with running(DROVER, "--data", self.data, *words, variables=self.variables) as process:
            until(lambda: is_waiting(self.json("status", "last")), ignoring=(AssertionError,))
            yield
            assert process.wait(180) == 0
