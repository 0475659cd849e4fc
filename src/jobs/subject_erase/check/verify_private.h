/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the independent search share. verify.c describes its command. */
#pragma once

#include "jobs/subject_erase/check/check.h"

constexpr int SAMPLE_ROWS = 10000;
constexpr int FREE_TEXT_ROWS_MAX = 1000000;
constexpr int64_t WHOLE_BYTES_MAX = 4LL << 30; /* of a collection whose documents are all read */
constexpr int TABLES_PER_SAMPLE = 16;
constexpr int RARE_BYTES_MIN = 16;
constexpr size_t RARE_BYTES_MAX = 128;
/* with more values, a store does not narrow the items down */
constexpr int NARROWED_VALUES_MAX = 20;

/* The parsed command. It borrows from the JSON. */
struct command {
    const char *store, *name;
    bool is_sql;
    json_t *not_personal, *unrelated, *of_others, *databases, *changed;
    size_t kind_count;
    struct value_kind {
        const char *name, *of; /* `of` may be NULL */
        const char *rare;      /* one of its ids that cannot occur by chance, or "" */
        json_t *set;           /* owned; see dr_subject_probe.values */
        bool is_id, is_unique;
    } *kind;
};

/* What the command says about a table. */
struct mapped_table {
    bool is_in_map;
    const char *key, *ids;
    int64_t kept;
    json_t *kept_ids, *id_columns, *columns;
};

/* The search for one kind of value in one column. */
struct probe {
    const char *column;
    const struct value_kind *kind;
    json_t *when; /* owned; if it is a list, an item must meet one of its entries */
    bool is_free; /* neither the map nor its name suggests the column */
    bool is_number, is_list, is_binary;
    bool is_json;           /* the value counts only under a key that is named like it */
    uint64_t last_document; /* of an unlisted field: the number of the last one that it counted */
    int id_bytes;           /* a value of this length may be anybody's id */
    const char *link;       /* its key in command.of_others, or NULL */
    int64_t others;         /* rows that keep a value by that link's decision */
    int64_t items, strays;  /* those found, and those of them that the map does not keep */
};

/* A table or collection that is searched. */
struct target {
    const json_t *table; /* from the outline */
    struct mapped_table mapped;
    struct probe *probe;
    size_t probe_count, probe_room;
    json_t *unlisted; /* by path, class and kind: each such column, with the index of its "probe" */
    json_t *conditions; /* the SQL columns that a "when" needs, with their values in the last row */
    bool is_large, has_candidates, has_anybody, may_hide_rows; /* from the sample */
    bool has_unlisted;  /* its documents may have fields that the outline lacks */
    bool is_read_whole; /* so all of them are read, and such fields get further probes */
};

struct verifier {
    struct subject_search memory; /* only remembers a failure */
    struct command command;
    json_t *result;
    const struct dr_store_subject *traits;
    struct dr_sqldb *db;                /* NULL without SQL */
    const json_t *tables;               /* of the database that is being searched */
    const struct dr_guess_index *index; /* of those */
    const json_t *mapped;               /* what the command says about them */
    json_t *content_types;              /* Django's: {"APP_MODEL" or "MODEL": ID} */
    struct target target[TABLES_PER_SAMPLE];
    size_t target_count;
    struct target *current; /* the one that is being read */
    bool is_excluding; /* a value that is found belongs to a row that exists, so it is dropped */
    struct dr_str text, folded, id;
};

/* Gives the kind its `set` and `rare`. Overwrites v->folded. */
void verify_fold_values(struct verifier *v, struct value_kind *kind, const json_t *values);
/* Whether the text holds a value of the probe's kind. While v->is_excluding, an equal value is
 * first dropped from the kind's set. Overwrites v->folded. */
bool verify_contains(struct verifier *v, const struct probe *probe, const char *data, size_t bytes);
/* The same for a list of ids, or bytes with text in them: tries each run between the separators. */
bool verify_contains_entry(struct verifier *v, const struct probe *probe, const char *data,
                           size_t bytes);

/* Appends to a list of the outline what only the map names, as copies of `blank`, which it takes.
 * So what is gone or hidden fails to be read, instead of being skipped. */
void verify_add_missing(struct verifier *v, json_t *list, json_t *mapped, json_t *blank);
/* Adds the table to v->target, unless there is nothing to look for in it. Appends to the table's
 * "columns" those that only the map names. */
void verify_add_target(struct verifier *v, const json_t *table, const json_t *mapped);
/* Adds a probe to the target if the column may hold that kind of value. It borrows the name. */
void verify_add_probe(struct verifier *v, struct target *t, const json_t *column,
                      const struct value_kind *kind);
void verify_target_fini(struct target *t);

/* Counts an item of v->current that holds a value of the probe, in the probe's `others`, `items`
 * and `strays`. Nothing is counted unless it meets the probe's "when", nor for an id in an item
 * that the map keeps. Overwrites v->text and v->folded. */
void verify_count_item(struct verifier *v, struct probe *probe, const json_t *item, const void *id,
                       size_t id_bytes);

/* ---- verify_documents.c ---- */

/* Counts the documents of v->current in its probes, and appends to `gaps` what the store could not
 * search. May add probes. It walks through what a job would select, which never runs. Blocks. */
DR_MUST enum dr_code verify_read_documents(struct verifier *v, json_t *gaps, struct dr_err *err);
/* For a probe that `is_json`. Overwrites v->folded. */
bool verify_json_contains(struct verifier *v, const struct probe *probe, const char *data,
                          size_t bytes);

/* ---- verify_sql.c ---- */

void verify_add_table_name(const struct target *t, struct dr_str *sql);
/* Looks at the first rows of these targets in one statement, and sets their flags. Blocks. */
DR_MUST enum dr_code verify_sample_rows(struct verifier *v, size_t from, size_t upto,
                                        struct dr_err *err);
/* Reads the rows of v->current that may hold a value, and counts them in its probes. Blocks. While
 * v->is_excluding, it drops the values that it finds from their kinds' sets. Overwrites the
 * target's `conditions`. */
DR_MUST enum dr_code verify_read_rows(struct verifier *v, struct dr_err *err);
