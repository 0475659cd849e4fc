# SPDX-License-Identifier: Apache-2.0
"""The slices of `make soak`, each meant for at most 30 minutes on two cores. A test belongs to the first slice whose
pattern matches the beginning of its name."""
import re

# Parts of one long form. The crash tests divide their trials, and the linter its files.
TABLE_PARTS, MANTICORE_PARTS, MONGODB_PARTS, LINT_PARTS = 10, 8, 3, 3

SQL = "crash sql|e2e test_(sql|ages_sql|connecting|rollback|restore|export|legal_holds_sql|subject)"
STORES = "crash mongodb|e2e test_(mongodb|redis|qdrant|s3|bucket|legal_holds_(mongodb|redis|qdrant))"
SHARDS = "crash table|e2e test_(table|cluster|peers|catalog|points)"


def parts(name, count, pattern, what):
    return {f"{name}-{n}": (f"{pattern} {n}$", f"{what}, part {n} of {count}") for n in range(1, count + 1)}


# Name: pattern, description.
SLICES = {
    "asan-sql": (f"asan ({SQL})", "the scripts for SQL purges, under ASan and UBSan"),
    "asan-stores": (f"asan ({STORES})", "those for MongoDB, Redis, Qdrant and S3"),
    "asan-shards": (f"asan ({SHARDS})", "those for sharded tables and collections"),
    "asan-rest": ("asan (crash|e2e)", "all other scripts"),
    "tsan": ("tsan ", "everything that starts threads, under TSan"),
    "fuzz": ("fuzz$", "every parser under libFuzzer"),
    "programs": ("(plain|asan) test_", "every C program, as shipped and under ASan"),
    "other-servers": ("(mysql|valkey) test_", "the C programs of MariaDB on MySQL, and those of Redis on Valkey"),
    "crash": ("long crash$", "5,000 kills on SQLite"),
    "crash-mariadb": ("long crash sql 1", "2,000 kills on MariaDB"),
    "crash-postgres": ("long crash sql 2", "2,000 kills on PostgreSQL"),
    "crash-mysql": ("long crash sql 3", "2,000 kills on MySQL"),
    **parts("crash-mongodb", MONGODB_PARTS, "long crash mongodb", "1,000 kills on MongoDB"),
    **parts("crash-table", TABLE_PARTS, "long crash table", "every fault of sharded tables"),
    **parts("crash-manticore", MANTICORE_PARTS, "long crash table manticore", "every fault of Manticore's tables"),
    "family": ("long e2e test_(sql_family|subject|erasure)", "long forms: purges with children, and erasures"),
    "undo": ("long e2e test_(rollback|restore|sql_rollback|import)", "long forms: rollbacks and restores"),
    "sql-moves": ("long e2e test_sql_(move|partitions|proxy|mask)", "long forms: moves, partitions and masks"),
    "sql-batches": ("long e2e test_sql_(spans|relay|reads)", "long forms: random indexes, relayed batches, rows read"),
    "sql": ("long e2e test_(sql|ages_sql|connecting)", "long forms: the other SQL purges"),
    "archives": ("long e2e test_(archive|export|bucket|encryption|look|s3)", "long forms: archives and buckets"),
    "nights": ("long e2e test_(nights|week|policies|approvals|legal_holds|drafts)",
               "long forms: policies and legal holds"),
    "stores": ("long e2e test_(mongodb|redis|qdrant)", "long forms: MongoDB, Redis and Qdrant"),
    "distribute": ("long e2e test_table_distribute", "long form: sharding a table in use"),
    "reshard": ("long e2e test_table_(reshard|purge)", "long forms: resharding, and purges of sharded tables"),
    "fronts": ("long e2e test_table_(life|judge)", "long form: fronts and nodes that die"),
    "tables": ("long e2e test_table", "long forms: the other changes of sharded tables"),
    "peers": ("long e2e test_(cluster|peers|catalog|points)", "long forms: collections and their peers"),
    "daemons": ("long e2e test_(daemons|shared_state|kubernetes|remote|serve)", "long forms: several daemons"),
    "rest": ("long e2e ", "long forms: released data, the token server, the command line and the manual"),
    "install": ("clean root|container", "builds and packages in a new Debian 12 and 13, and the Containerfile"),
    "libraries": ("portable|parts left out|other libraft", "the portable archive, and builds with other libraries"),
    "debian-13-scripts": ("debian 13 scripts", "`make demo` and the scripts of `make test` in a new Debian 13"),
    "debian-13-rest": ("debian 13 rest", "the rest of `make test` there"),
    **parts("lint", LINT_PARTS, "deep lint", "clang-tidy's full search for paths"),
    "tools": ("stand-in|proxy", "the tests' own tools"),
}


def find(test):
    """The slice of a test. Raises LookupError if it has none, so that no test drops out of `make soak`."""
    for name, (pattern, _) in SLICES.items():
        if re.match(pattern, test):
            return name
    raise LookupError(f"tests/slices.py has no slice for '{test}'")
