# SPDX-License-Identifier: Apache-2.0
"""The costly runs that `make test-all` makes only after a change of their code. `make soak` always makes them, and
the core of each product always runs."""
import re

from labels import find_tests

TABLES = r"src/(tables|shard_admin|adapters/(sharded|manticore|postgres_mysql/shard))/|tests/(e2e/)?tables/"
COLLECTIONS = r"src/(collections/|raft/|api/(catalog|grpc))|api/proto/|tests/(e2e/)?(collections|raft)/"
BATCHES = r"src/(store|engine/step)/"
MONGODB = rf"src/(adapters|jobs)/mongodb/|tests/e2e/mongodb/|{BATCHES}"
OPENSEARCH = rf"src/(adapters/opensearch|net/service)/|tests/e2e/opensearch/|{BATCHES}"
HISTORY = r"src/engine/(history|queue)/|tests/e2e/history/"
BUILD = r"CMakeLists\.txt|tools/versions\.sh|tests/builds\.py"


def find_rules():
    """Pairs of patterns: for the beginning of a run's name, and of the files that it watches."""
    tests = [test for test in find_tests().values() if test.has("tsan", "threads")]
    threaded = [f"tests/{test.name}" for test in tests] + [file for test in tests for file in test.values("threads")]
    return [("tsan ", "|".join(map(re.escape, filter(None, threaded)))),
            ("(plain|asan) (e2e/)?tables/", TABLES),
            ("(plain|asan) (e2e/)?(collections|raft)/", COLLECTIONS),
            ("plain e2e/mongodb/", MONGODB),
            ("plain e2e/opensearch/", OPENSEARCH),
            ("plain e2e/history/test_long_history", HISTORY)]


def choose(runs, changed):
    """Leaves out the runs that watch none of the changed files."""
    idle = [name for name, watched in find_rules()
            if not any(re.match(f"{watched}|{BUILD}", file) for file in changed)]
    return [each for each in runs if not any(re.match(name, each.name) for name in idle)]
