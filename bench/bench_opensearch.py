# SPDX-License-Identifier: Apache-2.0
"""Half of an index of log lines, purged and put back by drover, against `_delete_by_query` and the bulk helper of the
official client. The last line has ten times the documents. bench_opensearch.py DROVER DIR DOCUMENTS ROUNDS"""
import json
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import time
from typing import Any

SUPPORT = pathlib.Path(__file__).resolve().parents[1] / "tests/support"
sys.path.insert(0, str(SUPPORT))
from opensearch_server import AS_SHIPPED, cluster  # type: ignore[import-not-found]  # noqa: E402
from peak import MEASURE  # type: ignore[import-not-found]  # noqa: E402

QUERY = {"range": {"tenant": {"lt": 50}}}
BULK_HELPER = """
import json, sys
from opensearchpy import OpenSearch, helpers
client = OpenSearch(sys.argv[1], timeout=600)
helpers.bulk(client, ({"_op_type": "create", "_index": "logs", "_id": line[:20], "_source": line[21:-1]}
                      for line in open(sys.argv[2])))
client.indices.refresh(index="logs")"""


def make_source(n: int) -> str:
    return json.dumps({"@timestamp": 1700000000000 + n * 100, "tenant": n % 100, "host": f"web-{n % 17}",
                       "status": 200 + n % 5, "user": f"user{n * 7919 % 100000}@example.com",
                       "message": f"GET /api/orders/{n * 104729 % 1000003} took {n % 900} ms for a client of the shop"})


def fill(node: Any, count: int) -> None:
    node.send("DELETE", "/logs")
    types = {"@timestamp": "date", "tenant": "long", "host": "keyword", "status": "short", "user": "keyword"}
    node.call("PUT", "/logs", {"settings": {"number_of_shards": 2, "number_of_replicas": 0}, "mappings": {
        "properties": {"message": {"type": "text"}, **{name: {"type": kind} for name, kind in types.items()}}}})
    for first in range(0, count, 10000):
        node.bulk((line for n in range(first, min(first + 10000, count))
                   for line in (f'{{"index":{{"_index":"logs","_id":"{n:020}"}}}}', make_source(n))),
                  "filter_path=errors")
    node.call("POST", "/logs/_refresh")
    node.call("POST", "/logs/_flush")


def there_and_back(node: Any, count: int, commands: list[list[str]]) -> list[float]:
    """The seconds of both commands, and the larger peak in MiB."""
    fill(node, count)
    seconds, peak = [], 0.0
    for command, left in zip(commands, (count // 2, count)):
        start = time.monotonic()
        peak = max(peak, int(subprocess.check_output([sys.executable, "-c", MEASURE, os.devnull, *command])) / 1024)
        seconds.append(time.monotonic() - start)
        if node.call("GET", "/logs/_count")["count"] != left:
            raise RuntimeError(f"{command} left something else")
    return [*seconds, peak]


def compare(node: Any, folder: str, count: int, rounds: int) -> str:
    url = f"http://127.0.0.1:{node.port}"
    python = subprocess.check_output([SUPPORT / "conda.sh", "bin", "opensearch-py"], text=True).strip() + "/python"
    drover = [sys.argv[1], "--data", f"{folder}/data", "--yes", "--quiet"]
    with open(f"{folder}/saved", "w") as saved:
        saved.writelines(f"{n:020} {make_source(n)}\n" for n in range(count) if n % 100 < 50)
    rivals = [["curl", "-sf", "--json", json.dumps({"query": QUERY}), f"{url}/logs/_delete_by_query?refresh=true"],
              [python, "-c", BULK_HELPER, url, f"{folder}/saved"]]
    ours = [[*drover, "opensearch", "purge", "--url", node.url, "--index", "logs", "--query", json.dumps(QUERY)],
            [*drover, "rollback", "last"]]
    runs = [there_and_back(node, count, rivals) + there_and_back(node, count, ours) for _ in range(rounds)]
    by_query, helper, _, purge, rollback, peak = (statistics.median(column) for column in zip(*runs))
    return (f"{count:10} {count / 2 / purge:9.0f} {by_query / purge:20.2f} {count / 2 / rollback:12.0f}"
            f" {helper / rollback:14.2f} {peak:5.0f}")


def main() -> None:
    folder, count, rounds = f"{sys.argv[2]}/opensearch", int(sys.argv[3]), int(sys.argv[4])
    subprocess.run([SUPPORT / "conda.sh", "install", "opensearch", "opensearch-py"], check=True)
    os.makedirs(folder)
    try:
        with cluster(jvm=AS_SHIPPED) as (node,):
            compare(node, folder, count, 2)  # until the server's code is compiled
            print(" documents   purge/s  of _delete_by_query   rollback/s  of the helper   MiB")
            print(compare(node, folder, count, rounds), flush=True)
            print(compare(node, folder, 10 * count, 1))
    finally:
        shutil.rmtree(folder)


if __name__ == "__main__":
    main()
