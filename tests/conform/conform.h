/* SPDX-License-Identifier: Apache-2.0 */
/* The conformance suite: one list of promises, run on every store adapter.
 *
 * A fixture makes a store that holds the rows of conform_data.c and changes it behind the adapter's
 * back. Adding a store means adding a fixture file and naming it in test_conform.c. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "store/store.h"

constexpr int CONFORM_FIELDS_MAX = 6;
constexpr int CONFORM_ROWS_MAX = 1024;
constexpr size_t CONFORM_TEXT_BYTES = 32;
constexpr int ORDERS_COUNT = 240;
constexpr int EVENTS_COUNT = 160;
constexpr int PAIRS_COUNT = 60;
constexpr int SETTINGS_COUNT = 30;

/* The collections, by their short names, in order of names. */
enum conform_collection { C_EVENTS, C_ORDERS, C_PAIRS, C_SETTINGS, C_LIMIT };

struct conform_column {
    const char *name;
    const char *sql_type;
};

struct conform_chunk {
    const char *node;
    struct dr_bound from, upto;
};

/* What a fixture has to lay out. Row ids count from 1 within a collection. */
struct conform_shape {
    const char *name; /* short */
    enum dr_sharding sharding;
    uint32_t key_count;
    const char *key[DR_KEY_PARTS_MAX];
    const char *hash_column; /* for stores that keep the hash in a column */
    uint32_t column_count;   /* the id aside */
    struct conform_column column[CONFORM_FIELDS_MAX];
    const char *index_name; /* index over the column index_field */
    const char *index_field;
    uint32_t chunk_count;
    struct conform_chunk chunk[4];
};

struct conform_row {
    enum conform_collection of;
    const char *node; /* where it lives when the store is sharded */
    int64_t id;
    int64_t n; /* 0 .. count-1: what the promises reason about */
    int64_t hash;
    struct dr_value value[CONFORM_FIELDS_MAX];
    char text[2][CONFORM_TEXT_BYTES];
};

/* Nodes of the sharded fixtures; a plain one has conform_fixture.plain_node only. */
#define NODE_A "n1"
#define NODE_B "n2"

/* Which orders a spec selects. */
enum conform_selection { SELECT_ALL, SELECT_DEAD, SELECT_NONE };

struct conform_fixture {
    const char *name;
    const char *store; /* the name of the description that may exempt it from promises */
    /* Optional. Starts the server, or prints a SKIP line and returns false. */
    bool (*start)(const struct conform_fixture *f);
    void (*stop)(void);
    const char *prefix;     /* before the URL: a wrapping store, or "" */
    const char *database;   /* "shop", or "main" of a plain file */
    const char *plain_node; /* the only node, or NULL: sharded over NODE_A and NODE_B */
    void (*make)(void);     /* a fresh store with all rows; what was there before is gone */
    void (*clean)(void);
    const char *(*url)(void);
    void (*put)(const struct conform_row *row, const char *node); /* insert or replace */
    void (*remove)(enum conform_collection of, const char *node, int64_t id);
    bool (*has)(enum conform_collection of, const char *node, int64_t id);
    uint64_t (*count)(enum conform_collection of, const char *node);
    void (*bump_epoch)(enum conform_collection of);          /* NULL: layouts of it never change */
    void (*lie)(const char *node, int64_t id, int64_t hash); /* of an event; NULL: no hashes */
    void (*unhash)(const char *node, int64_t id);     /* no hash stored at all; NULL: cannot be */
    void (*set_health)(const char *node, bool is_ok); /* NULL: cannot be made unwell */
    const char *(*table)(enum conform_collection of); /* as a CREATE INDEX names it, quoted */
    bool has_typed_columns; /* a column cannot hold both numbers and texts */
    bool has_no_schema;     /* its batches have none, and it knows no misfits */
    bool cannot_drop;       /* its survey has no commands to drop and create a collection */
    /* Of stores that are no SQL database; NULL: as the others do it. */
    bool is_routed; /* one walk reaches all nodes, orphans are never seen, and a chunk's bounds
                       have all parts of the key */
    int64_t (*id)(const struct dr_item *item);
    int64_t (*hash)(const struct dr_value *v); /* of a hashed key */
    const char *(*index_command)(enum conform_collection of,
                                 bool is_drop); /* drover_tmp(kind, at) */
    /* For a store without indexes: some command, its inverse, and whether it is in effect. */
    const char *command, *undo_command;
    bool (*is_command_done)(void);

    /* For a store that selects by a spec instead of a filter. It holds only the orders. */
    const char *(*spec)(enum conform_selection selection);
    const char *collection; /* the store's name for the orders, with the database */
    uint32_t order_count;   /* fewer than ORDERS_COUNT for a slow server; 0: all */
    void (*complete_range)(struct dr_range *range); /* optional: adds what a plan would */
    bool always_reads_values;                       /* also for a scan that asks only for keys */
    bool reads_versions;  /* such a scan gives each key's version as its value */
    bool has_write_times; /* any write changes an item, and takes it out of SELECT_DEAD */
    bool skips_folders;   /* a listing that starts at the name of a folder misses its contents */
};

extern const struct conform_fixture conform_memory;
extern const struct conform_fixture conform_sqlite_plain;
extern const struct conform_fixture conform_sqlite_sharded;
extern const struct conform_fixture conform_mariadb;
extern const struct conform_fixture conform_postgres;
extern const struct conform_fixture conform_mongodb_plain;
extern const struct conform_fixture conform_mongodb_sharded;
extern const struct conform_fixture conform_sharded_table;
extern const struct conform_fixture conform_sharded_copies;
extern const struct conform_fixture conform_redis_strings;
extern const struct conform_fixture conform_redis_hashes;
extern const struct conform_fixture conform_qdrant;
extern const struct conform_fixture conform_opensearch;
extern const struct conform_fixture conform_s3;
extern const struct conform_fixture conform_manticore;

/* ---- conform_data.c ---- */
const struct conform_shape *conform_shape(enum conform_collection of);
uint32_t conform_row_count(enum conform_collection of);
void conform_row(enum conform_collection of, int64_t n, struct conform_row *out);
/* From now on, the rows are those of this fixture. */
void conform_use(const struct conform_fixture *f);
/* The row's fields as a JSON object, for stores without columns. Valid until the next call. */
const char *conform_row_text(const struct conform_row *row);
bool conform_is_dead(const struct conform_row *order);
#define FOR_EACH_COLLECTION(c, of)                                                                 \
    for (enum conform_collection of = (c)->f->spec != nullptr ? C_ORDERS : 0;                      \
         (of) < ((c)->f->spec != nullptr ? C_ORDERS + 1 : C_LIMIT); (of)++)
/* The chunk that a row of a sharded collection belongs to. */
uint32_t conform_chunk_of(const struct conform_row *row);

/* ---- conform_walk.c: what every promise starts with ---- */
struct conform {
    const struct conform_fixture *f;
    struct dr_store *s;
    struct dr_survey *survey;
    struct dr_batch *batch;
    struct dr_arena *arena;
    struct dr_err err;
};
extern const struct dr_cursor conform_start;
int conform_setup(void **state);
int conform_teardown(void **state);

const char *conform_name(const struct conform *c, enum conform_collection of); /* "shop.orders" */
const char *conform_node(const struct conform *c, const char *sharded_node);
const struct dr_collection *conform_find(const struct dr_survey *survey, const char *name);
/* The surveyed collection; fails the test when it is missing. */
const struct dr_collection *conform_collection(const struct conform *c, enum conform_collection of);
/* The range of one chunk, as a plan would make it. */
struct dr_range conform_range(const struct conform *c, enum conform_collection of, uint64_t chunk);
/* A bound of a shape as the store tells it: a routed one with every part of the key. */
struct dr_bound conform_bound(const struct conform *c, enum conform_collection of,
                              const struct dr_bound *bound);
struct dr_range conform_scan_range(const struct conform *c, enum conform_collection of,
                                   const char *node);
const struct dr_filter *conform_filter(struct conform *c, const char *json);
void conform_select(struct conform *c, enum conform_selection selection, struct dr_range *range);
/* Surveys all rows. Destroy the result. */
struct dr_survey *conform_survey(struct conform *c);
/* The id in a key that is text and ends with it. */
int64_t conform_id_in_text(const struct dr_item *item);
struct dr_budget conform_budget(uint64_t items_max, bool with_values);
/* The row id of an item. */
int64_t conform_id(const struct dr_item *item);
/* Walk a range to its end, counting how often each id was given; returns the items. */
uint64_t conform_walk(struct conform *c, const struct dr_range *range,
                      const struct dr_budget *budget, uint32_t *seen, uint32_t seen_count);
uint64_t conform_walk_from(struct conform *c, const struct dr_range *range,
                           const struct dr_budget *budget, const struct dr_cursor *from,
                           uint32_t *seen, uint32_t seen_count);
/* Read the first items of a range into c->batch. */
void conform_read(struct conform *c, const struct dr_range *range, uint64_t items_max,
                  bool with_values);
uint64_t conform_total(const struct conform *c, enum conform_collection of); /* all nodes */
/* Is the row there, on any node? */
bool conform_has(const struct conform *c, enum conform_collection of, int64_t id);
#define assert_ok(c, call)                                                                         \
    do {                                                                                           \
        enum dr_code rc_ = (call);                                                                 \
        if (rc_ != DR_OK) {                                                                        \
            print_error("%s: %s\n", #call, (c)->err.msg);                                          \
        }                                                                                          \
        assert_int_equal(rc_, DR_OK);                                                              \
    } while (0)

/* ---- the promises ---- */
/* `needs` has a word for each thing that a store must have for the promise to apply. An exemption
 * in the store's description names such words. */
#define PROMISE_WITHOUT_ITEMS(needs, f)                                                            \
    cmocka_unit_test_prestate_setup_teardown(f, conform_setup, conform_teardown, (void *)(needs))
#define PROMISE_IF(needs, f) PROMISE_WITHOUT_ITEMS("items " needs, f)
#define PROMISE(f) PROMISE_IF("", f)

/* The reason why the store's description exempts it from one of `needs`, or NULL. */
const char *conform_exemption(const struct conform_fixture *f, const char *needs);

extern const struct CMUnitTest conform_reading[];
extern const size_t conform_reading_count;
extern const struct CMUnitTest conform_by_spec[];
extern const size_t conform_by_spec_count;
extern const struct CMUnitTest conform_changing[];
extern const size_t conform_changing_count;
extern const struct CMUnitTest conform_faults[]; /* of the fault store over any fixture */
extern const size_t conform_faults_count;
extern const struct CMUnitTest conform_memory_alone[]; /* of the memory store's own functions */
extern const size_t conform_memory_alone_count;
