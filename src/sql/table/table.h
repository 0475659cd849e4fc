/* SPDX-License-Identifier: Apache-2.0 */
/* The description of a table in PostgreSQL, MariaDB, MySQL or SQLite, as its catalog has it now.
 * Calls that take a connection block on it. One thread per connection. */
#pragma once

#include "sql/db/sqldb.h"
#include "store/store.h"

/* clang-format off */
#define DR_LOGICAL_MAP(X)                                                                          \
    X(OTHER, "other") X(INTEGER, "integer") X(DECIMAL, "decimal") X(FLOAT, "float")                \
    X(BOOLEAN, "boolean") X(TEXT, "text") X(BINARY, "binary") X(DATE, "date") X(TIME, "time")      \
    X(TIMESTAMP, "timestamp") X(TIMESTAMPTZ, "timestamptz") X(JSON, "json") X(UUID, "uuid")
/* clang-format on */
enum dr_logical_type {
#define X(name, text) DR_LOGICAL_##name,
    DR_LOGICAL_MAP(X)
#undef X
};

/* A column of today's table, or of a shape. A shape has only the fields down to `is_rowid`. */
struct dr_sql_column {
    const char *name;
    const char *type;        /* as declared; NULL in a shape of format 1 */
    const char *domain_base; /* of a domain, the type under all domains: "numeric(12,2)"; or NULL */
    enum dr_logical_type logical;
    const char *charset; /* of the bytes that `read` gives; NULL: it gives UTF-8, or not text */
    const char *labels;  /* of PostgreSQL's enum, or an array of one: JSON {label: oid}; or NULL */
    const char *attributes; /* the same of a composite type: [[attribute, number, oid]] */
    const char *after;      /* in the archive of an update: the column whose new value this is */
    int64_t number;         /* PostgreSQL's attnum; 0: not known */
    bool is_generated;
    bool is_rowid; /* SQLite's hidden one: kept if it is free, never compared */

    const char *quoted;
    const char *read;        /* the expression that gives the archived value; has no table prefix */
    const char *base_type;   /* without length, and for a domain its base: "int4", "varchar" */
    const char *cast_type;   /* PostgreSQL: `type` without its length. Elsewhere `type` itself. */
    const char *default_sql; /* "DEFAULT" for identity and AUTO_INCREMENT; NULL: there is none */
    bool is_archived;        /* false for a virtual generated column; the caller may change it */
    bool is_domain;
    bool is_nullable;
    bool has_not_null; /* declared on the column itself, not on its domain */
    bool has_default;  /* also identity, AUTO_INCREMENT and SQLite's rowid */
    bool is_stamped;   /* ON UPDATE CURRENT_TIMESTAMP */
    bool ignores_case; /* citext, or a collation of MariaDB; for SQLite see the index parts */
};

struct dr_sql_columns {
    uint32_t count;
    uint32_t *at; /* indexes into the columns of the table or shape */
};

struct dr_sql_index_part {
    int column;            /* -1: an expression */
    uint32_t prefix;       /* MariaDB: only so many characters are indexed; 0: all */
    const char *collation; /* SQLite: in capitals. PostgreSQL: NULL unless the column's differs. */
    bool is_descending;
    bool has_own_order; /* PostgreSQL: an operator class, or NULLs placed against the default */
};

struct dr_sql_index {
    const char *name;
    /* In small letters: "btree", "brin", "hash", "fulltext"... SQLite's INTEGER PRIMARY KEY is
     * listed as the index "PRIMARY" with the method "rowid". */
    const char *method;
    const char *predicate; /* of a partial index, or NULL */
    uint32_t part_count;
    struct dr_sql_index_part *part;
    bool is_unique; /* also on prefixes, and WITHOUT OVERLAPS (whose method is "gist") */
    bool is_primary;
    bool is_deferrable;
    bool is_valid;      /* false while PostgreSQL builds it, or after that has failed */
    bool is_hidden;     /* from the optimizer of MariaDB or MySQL, so it cannot be forced */
    bool is_constraint; /* SQLite: made by CREATE TABLE */
};

/* A valid unique index on columns, without a condition. */
struct dr_sql_unique {
    const char *name;
    struct dr_sql_columns columns;
    bool is_primary;
    bool is_deferrable;
};

/* What a foreign key does to the children of a deleted row. */
enum dr_sql_action {
    DR_SQL_RESTRICT, /* also NO ACTION */
    DR_SQL_CASCADE,
    DR_SQL_SET_NULL,
    DR_SQL_SET_DEFAULT,
    DR_SQL_UNKNOWN_ACTION, /* this login may not see it */
};

struct dr_sql_foreign_key {
    const char *name;
    const char *child_schema, *child_table, *parent_schema, *parent_table;
    /* `count` is 0 for a key that is hidden from this login. `at` is about the described table: the
     * child in `foreign_key`, the parent in `child`. */
    struct dr_sql_columns columns;
    const char **child_column, **parent_column; /* one name for each of `columns` */
    bool *is_reset;                             /* which of them SET NULL or SET DEFAULT changes */
    enum dr_sql_action on_delete;
    bool is_self;
    bool is_parent_partitioned;
    bool is_unenforced; /* the server neither checks it nor acts on it; see DR_SQL_UNENFORCED */

    /* Only in `child`: */
    const char *root_schema, *root_table; /* of which the child is a partition, or NULL */
    bool is_readable;                     /* this login sees all rows of the child */
    bool is_indexed;                      /* an index of the child begins with one of the columns */
    bool is_to_partition;                 /* it is declared on one partition of the parent */
    bool has_period;                      /* the last columns match if they overlap */
    bool is_implied; /* the child is a partition that lacks this key, which a sibling has */
};

/* The numbers are those of PostgreSQL's pg_trigger. */
enum dr_sql_event : uint32_t {
    DR_SQL_ON_INSERT = 4,
    DR_SQL_ON_DELETE = 8,
    DR_SQL_ON_UPDATE = 16,
    DR_SQL_ON_TRUNCATE = 32,
};

/* A trigger or rule of the table, or a row trigger of one of its partitions. */
struct dr_sql_trigger {
    const char *name;
    unsigned events;     /* of enum dr_sql_event */
    bool only_fills_row; /* so an INSERT may run it without consent */
    bool is_enabled;     /* it fires in an ordinary session */
    bool is_firm;        /* it cannot or must not be kept from firing during a restore */
    bool is_rule;
    bool is_replacing; /* a rule with DO INSTEAD */
    bool is_ours;      /* of drover's moves or of TimescaleDB, so it must fire */
};

/* A partition (a leaf, on any level), or a table that inherits. */
struct dr_sql_relative {
    const char *schema, *name; /* a partition of MariaDB has the schema of its table */
    uint64_t rows_estimate;
};

struct dr_sql_relatives {
    uint32_t count;
    struct dr_sql_relative *at;
};

struct dr_sql_privileges {
    const char *login; /* as GRANT names it */
    bool may_delete, may_insert;
    bool may_create;        /* a table of this name */
    bool may_miss_triggers; /* MySQL lists them only to a login with the privilege TRIGGER */
};

struct dr_sql_hypertable {
    const char *time_column; /* NULL: the table is not a hypertable of TimescaleDB */
    const char *aggregates;  /* the names of its continuous aggregates, or NULL */
    bool has_compressed_chunks;
};

struct dr_sql_table {
    struct dr_arena *arena; /* owns everything here */
    enum dr_dialect dialect;
    const char *schema, *name; /* as asked for */
    const char *listed_name;   /* as the catalog spells it */
    const char *quoted;        /* "schema"."name" */
    const char *identity;      /* PostgreSQL: survives migrations, but not a dump; else NULL */
    uint32_t column_count;
    struct dr_sql_column *column; /* in the table's order, then SQLite's hidden rowid */
    /* The primary key, or else a unique index on NOT NULL columns, or else empty. Never the hidden
     * rowid. SQLite allows NULL in a primary key; such a row counts as a row without a key. */
    struct dr_sql_columns key;
    uint32_t index_count, unique_count, foreign_key_count, trigger_count;
    struct dr_sql_index *index;   /* by name */
    struct dr_sql_unique *unique; /* the primary key is first */
    struct dr_sql_foreign_key *foreign_key;
    struct dr_sql_trigger *trigger;
    const char *triggers;      /* names of the triggers and rules that INSERT runs, or NULL */
    const char *firm_triggers; /* those that cannot or must not be kept from firing, or NULL */
    const char *encoding;      /* PostgreSQL: of the database */
    bool is_view;
    bool is_special; /* a foreign or virtual table, or a sequence */
    bool is_system;  /* it belongs to the server, or to a virtual table */
    bool is_transactional;
    bool is_partitioned;   /* by PostgreSQL or TimescaleDB */
    bool is_without_rowid; /* SQLite */
    bool is_versioned;     /* MariaDB keeps the history of its rows */
    bool has_row_security; /* for this login */
    bool may_hide_rows;    /* its policies do not plainly let this login read and delete all rows */
    enum dr_sight sight;
    struct dr_sql_hypertable hypertable;
    bool has_deferrable; /* a key, unique, exclusion or foreign key constraint */
    bool has_deferrable_trigger;
    bool can_check_itself; /* the loader could check what PostgreSQL's own triggers check */

    /* DR_SQL_CHILDREN */
    uint32_t child_count;
    struct dr_sql_foreign_key *child; /* that refer to it; by the child's schema and table */
    bool may_miss_children;           /* MariaDB hides foreign keys from a login without PROCESS */

    /* DR_SQL_STORAGE */
    struct dr_sql_relatives partitions;
    struct dr_sql_relatives heirs; /* all that inherit from it, on any level */
    int64_t rows_estimate;         /* -1: not known */
    uint64_t bytes;
    const char *shard_of; /* the sharded table of which this is a piece, or NULL */
    bool is_only_copy;    /* of that piece, as far as the catalog here knows */
    bool has_foreign_partition;
    bool has_unreadable_column;
    bool has_hidden_cascade;      /* with DR_SQL_CHILDREN: a missed key may change rows */
    bool has_hidden_triggers;     /* this login may change rows, and cannot see if it has any */
    const char *login;            /* as GRANT names it; only set with one of these two */
    bool has_zoned_index;         /* its entries depend on the time zone of the session */
    bool logs_statements;         /* binlog_format is STATEMENT for this session */
    const char *publication;      /* that publishes deletions of `without_identity`, or NULL */
    const char *without_identity; /* the table or a partition, if it has no replica identity */

    struct dr_sql_privileges privileges; /* DR_SQL_PRIVILEGES */
};

/* Facts that cost further queries. */
enum dr_sql_facts : uint32_t {
    DR_SQL_CHILDREN = 1,
    DR_SQL_STORAGE = 2,
    DR_SQL_PRIVILEGES = 4,
    DR_SQL_UNENFORCED = 8, /* also the foreign keys that only say which rows belong together */
    /* Leaves out the triggers, and what follows from policies and deferrable constraints. Those
     * take a look at every partition. */
    DR_SQL_ONLY_TO_READ = 16,
    DR_SQL_FOR_GUARDS = DR_SQL_CHILDREN | DR_SQL_STORAGE,
};

/* Describes a table, a view or a special table, with these further `facts`. DR_NOT_FOUND if there
 * is none, which leaves a transaction usable. SQLite's schema is "main". */
DR_MUST enum dr_code dr_sql_table_read(struct dr_sqldb *db, const char *schema, const char *name,
                                       unsigned facts, struct dr_sql_table **out,
                                       struct dr_err *err);
/* The same without further facts, for what holds rows of its own. Five queries of the catalog. */
DR_MUST enum dr_code dr_sql_table_describe(struct dr_sqldb *db, const char *schema,
                                           const char *name, struct dr_sql_table **out,
                                           struct dr_err *err);
/* Says that the table and its descendants will be described (sqldb_catalog.h), so that MariaDB and
 * MySQL answer each query for all levels at once. A hint: it may miss tables, or name too many. */
void dr_sql_table_expect_family(struct dr_sqldb *db, const char *schema, const char *name);
void dr_sql_table_destroy(struct dr_sql_table *t); /* accepts NULL */
DR_DEFINE_AUTO(sql_table, struct dr_sql_table *, dr_sql_table_destroy)

/* The column of that name, or NULL. MariaDB and SQLite ignore case. */
struct dr_sql_column *dr_sql_table_column(const struct dr_sql_table *t, const char *name);
/* Whether an enabled trigger or rule runs for one of the events. */
bool dr_sql_table_fires(const struct dr_sql_table *t, unsigned events);
/* MariaDB and MySQL: whether the server lists triggers to a login without the privilege TRIGGER. */
bool dr_sql_table_shows_triggers(const struct dr_sqldb *db);
/* Whether such a change runs triggers or MariaDB's generated columns, which see the session's zone.
 */
bool dr_sql_table_reads_zone(const struct dr_sql_table *t, unsigned events);
/* The server's time zone, if the change must run in it. NULL if UTC will do. */
const char *dr_sql_table_zone(const struct dr_sqldb *db, const struct dr_sql_table *t,
                              unsigned events);
/* The same for a statement with this text. MariaDB would take an instant in it for local time. */
const char *dr_sql_table_zone_for(const struct dr_sqldb *db, const struct dr_sql_table *t,
                                  unsigned events, const char *text);
/* Whether a foreign key of `t` refers to another table of that name, in any schema. */
bool dr_sql_table_has_parent(const struct dr_sql_table *t, const char *name);
bool dr_sql_table_fires_users(const struct dr_sql_table *t, unsigned events); /* not drover's */
/* The events for which the trigger runs only with the job's consent. */
unsigned dr_sql_trigger_guarded_events(const struct dr_sql_trigger *g);
bool dr_sql_table_needs_consent(const struct dr_sql_table *t, unsigned events);
const char *dr_sql_action_name(enum dr_sql_action action); /* "cascade", "set null"... */

DR_MUST enum dr_code dr_sql_table_measure(struct dr_sqldb *db, struct dr_table_size *size,
                                          struct dr_err *err);

/* A number that changes with what dr_sql_table_describe reads, and is much cheaper. 0: there is no
 * such table, or this login may not see it. */
DR_MUST enum dr_code dr_sql_table_stamp(struct dr_sqldb *db, const char *schema, const char *name,
                                        uint64_t *out, struct dr_err *err);
/* The hash that stored plans hold of a table on a server. It leaves out plain indexes and
 * partitions. DR_NOT_FOUND if there is no such table. */
DR_MUST enum dr_code dr_sql_table_epoch(struct dr_sqldb *db, const char *schema, const char *name,
                                        uint64_t *out, struct dr_err *err);
/* Whether a foreign key refers to the table that t->child lacks. That is only asked of MariaDB and
 * MySQL, whose stamp does not show it. It is cheap with the privilege PROCESS. */
DR_MUST enum dr_code dr_sql_table_has_new_child(struct dr_sqldb *db, const struct dr_sql_table *t,
                                                bool *out, struct dr_err *err);

/* Reads the column as bytes in `charset`, or as the driver gives it if that is NULL. */
void dr_sql_table_add_read(const struct dr_sql_table *t, const struct dr_sql_column *c,
                           const char *charset, struct dr_str *sql);

/* What a server without strict mode stores in an ENUM for an unknown word. */
bool dr_sql_is_enum_error(const struct dr_sql_column *c, const struct dr_value *v);
