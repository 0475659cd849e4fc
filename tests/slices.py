# SPDX-License-Identifier: Apache-2.0
"""The slices of `make soak`, each meant for at most 30 minutes on two cores. A test belongs to the first slice whose
pattern matches the beginning of its name."""
import re

from labels import find_tests


def suites(stems):
    return rf"e2e/\w+/test_({stems})"


def parts(name, test, what):
    count = len(find_tests()[test].long_forms())
    return {f"{name}-{n}": (f"long {test} {n}$", f"{what}, part {n} of {count}") for n in range(1, count + 1)}


SQL = "crash/crash_sql|" + suites("sql|rollback(?!_after)|restore|export|legal_holds_sql|subject")
STORES = "crash/crash_mongodb|" + suites("mongodb|redis|qdrant|s3|archive_in|legal_holds_(mongodb|redis|qdrant)")
SHARDS = "crash/crash_table|e2e/(tables|collections)/"

# Name: pattern, description.
SLICES = {
    "asan-sql": (f"asan ({SQL})", "the scripts for SQL purges, under ASan and UBSan"),
    "asan-stores": (f"asan ({STORES})", "those for MongoDB, Redis, Qdrant and S3"),
    "asan-search": ("asan e2e/opensearch/", "those for OpenSearch"),
    "asan-shards": (f"asan ({SHARDS})", "those for sharded tables and collections"),
    "asan-rest": ("asan (crash|e2e)/", "all other scripts"),
    "tsan": ("tsan ", "everything that starts threads, under TSan"),
    "fuzz": ("long fuzz/", "every parser under libFuzzer"),
    "programs": ("(plain|asan) ", "every C program, as shipped and under ASan"),
    "other-servers": ("(mysql|valkey) ", "the C programs of MariaDB on MySQL, and those of Redis on Valkey"),
    "newer-servers": ("newer ", "the SQL suites on PostgreSQL 18 and MariaDB 11.8"),
    "newest-stores": ("newest .*(mongodb|redis)", "the tests of MongoDB on 8.3, and those of Redis on 8.8"),
    "newest-mysql": ("newest ", "the SQL suites and sharded tables on MySQL 9.6"),
    "crash": ("long crash/crash.py", "5,000 kills on SQLite"),
    "crash-mariadb": ("long crash/crash_sql.py 1", "2,000 kills on MariaDB"),
    "crash-postgres": ("long crash/crash_sql.py 2", "2,000 kills on PostgreSQL"),
    "crash-mysql": ("long crash/crash_sql.py 3", "2,000 kills on MySQL"),
    **parts("crash-mongodb", "crash/crash_mongodb.py", "1,000 kills on MongoDB"),
    **parts("crash-table", "crash/crash_table.py", "every fault of sharded tables"),
    **parts("crash-manticore", "crash/crash_table_manticore.py", "every fault of Manticore's tables"),
    "family": ("long e2e/(erasure/|sql/test_sql_family)", "long forms: purges with children, and erasures"),
    "simulation": ("long e2e/simulation/", "twenty minutes of simulated histories, with MariaDB and further places"),
    "undo": ("long e2e/undo/", "long forms: rollbacks and restores"),
    "sql-moves": ("long " + suites("sql_(history|partitions|lost|mask)"), "long forms: moves, partitions and masks"),
    "sql-updates": ("long " + suites("sql_update"), "long forms: updates, and their twins"),
    "sql-batches": ("long " + suites("sql_(random|overlapping|rows_read)"),
                    "long forms: random indexes, overlapping batches, rows read"),
    "sql": ("long e2e/sql/", "long forms: the other SQL purges"),
    "archives": ("long e2e/(archive|s3)/", "long forms: archives and buckets"),
    "stores": ("long " + suites("mongodb|redis|qdrant"), "long forms: MongoDB, Redis and Qdrant"),
    "search": ("long e2e/opensearch/", "long forms: OpenSearch 3 and 2, Elasticsearch, and nodes that die"),
    "years": ("long " + suites("three_years"), "three years of nights on a false clock: totals, disk use and alerts"),
    "nights": ("long e2e/(policies|legal_holds)/", "long forms: policies and legal holds"),
    "distribute": ("long " + suites("table_distribute"), "long form: sharding a table in use"),
    "reshard": ("long " + suites("table_(reshard|purge)"), "long forms: resharding, and purges of sharded tables"),
    "fronts": ("long " + suites("table_(lifecycle|front)"), "long form: fronts and nodes that die"),
    "tables": ("long e2e/tables/", "long forms: the other changes of sharded tables"),
    "peers": ("long e2e/collections/", "long forms: collections and their peers"),
    "daemons": ("long e2e/daemon/(?!test_api_answers)", "long forms: several daemons"),
    "install": ("long " + suites("clean_root|container"),
                "builds and packages in a new Debian 12 and 13, and the Containerfile"),
    "release": ("long " + suites("release.sh"), "`make release`, and every file that it makes"),
    "arm64": ("long " + suites("arm64"), "the quick C programs on arm64, under qemu-user"),
    "libraries": ("long " + suites("portable|optional_libraries|other_libraft"),
                  "the portable archive, and builds with other libraries"),
    "debian-13-scripts": ("long " + suites("debian13.sh 1"),
                          "`make demo` and the scripts of `make test-all` in a new Debian 13"),
    "debian-13-rest": ("long " + suites("debian13.sh 2"), "the rest of `make test-all` there"),
    "rest": ("long e2e/", "long forms: released data, the token server, the command line and the manual"),
    **parts("lint", "tools/test_deep_lint.sh", "clang-tidy's full search for paths"),
    "tools": ("long tools/", "the tests' own tools"),
}


def find(test):
    """The slice of a test. Raises LookupError if it has none, so that no test drops out of `make soak`."""
    for name, (pattern, _) in SLICES.items():
        if re.match(pattern, test):
            return name
    raise LookupError(f"tests/slices.py has no slice for '{test}'")
