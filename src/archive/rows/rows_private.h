/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the reader share. README.md explains the terms. */
#pragma once

#include "archive/rows/decoder.h"
#include "archive/rows/typed_private.h"
#include "base/set.h"
#include "data/filter.h"

constexpr size_t ROWS_ARENA_BYTES = 64 * 1024;
constexpr int ROWS_BAD_ITEMS_MAX = 100000;

/* --- keyset.c --- */

struct rows_key {
    uint64_t hash;
    bool is_found;
};
/* A typed key may mean this canonical one. */
struct rows_meaning {
    uint32_t typed, key;
};
struct rows_keys { /* zeroed it is empty */
    struct dr_set set;
    struct rows_key *at; /* by the index in the set */
    size_t room;
    uint32_t typed; /* the number, from 1, of the typed key whose meanings are being added, or 0 */
    struct rows_meaning *meaning;
    size_t meaning_count, meaning_room;
};
uint64_t rows_hash(const void *data, size_t bytes);
/* NULL if the set lacks it. */
struct rows_key *rows_keys_find(const struct rows_keys *keys, const void *key, size_t bytes);
void rows_keys_fini(struct rows_keys *keys);

/* --- form.c: the forms of a frame's items --- */

enum rows_encoding {
    ROWS_SQL,
    ROWS_SQL_NAMED,    /* format 1 of PostgreSQL and MariaDB */
    ROWS_SQL_NAMELESS, /* format 1 of SQLite */
    ROWS_DECODED,
};

/* A table as some frames have it. */
struct rows_form {
    uint64_t hash;
    enum rows_encoding encoding;
    const struct rows_decoder *decoder;
    struct dr_archived_table archived; /* with the hidden rowid */
    struct rows_rule *rule;            /* for each column */
    uint32_t old_key_parts;            /* format 1: values in an item's key */
    /* The rest is set by tables.c. */
    const char *collection; /* of its segments, if a decoder describes it */
    struct rows_table *table;
    struct rows_position *position; /* for each column of the table */
    bool has_lent_key;              /* a later form's, which its frames' indexes lack */
    bool is_direct;                 /* its values are those of the table */
    struct rows_match *match;       /* NULL outside the selection */
};

/* Successive items of a frame. Without a form they are not deleted rows. */
struct rows_run {
    struct rows_form *form;
    uint64_t count; /* 0: all items */
};
struct rows_contents {      /* zeroed it is empty */
    struct dr_arena *arena; /* owns the runs and their forms */
    struct rows_run *run;
    size_t run_count;
    struct dr_str text; /* the schema that was parsed */
    json_t *schema;
    bool is_family;
    bool is_valid;
};
void rows_contents_fini(struct rows_contents *c);
/* Empties it, and makes room for runs. */
void rows_contents_reset(struct rows_contents *c, size_t runs_max);
/* Does nothing for the same text as last time. `context` may be NULL. DR_CORRUPT if the schema is
 * malformed, DR_UNSUPPORTED for an unknown encoding. */
DR_MUST enum dr_code rows_contents_parse(struct rows_contents *c, const char *schema,
                                         const json_t *context, struct dr_err *err);
/* Whether the runs cover exactly so many items. */
bool rows_runs_fit(const struct rows_run *run, size_t run_count, uint64_t items);
/* A member that is a positive number, or else 0. */
uint64_t rows_number(const json_t *object, const char *key);
/* Sets the hash and the rules of an SQL form. */
void rows_form_complete(struct rows_form *form, struct dr_arena *a);

/* Room for reading single items. Zeroed it is empty. */
struct rows_scratch {
    struct dr_value *value;
    size_t value_room;
    struct rows_room room;
    struct dr_str key;
};
void rows_scratch_fini(struct rows_scratch *s);
/* Decodes at most `count_max` values into s->value. Returns their number, or 0. */
uint32_t rows_scratch_decode(struct rows_scratch *s, const void *data, size_t bytes,
                             uint32_t count_max);
/* The values of an SQL item, or NULL if it is malformed. `twins_out` may be NULL. */
const struct dr_value *rows_item_decode(const struct rows_form *form,
                                        const struct dr_archive_item *item, struct rows_scratch *s,
                                        int64_t *twins_out);
uint32_t rows_form_key_parts(const struct rows_form *form); /* of an SQL form */
struct rows_rule rows_form_key_rule(const struct rows_form *form, uint32_t part);
/* Makes s->key the item's canonical key. False if it has none, or is malformed. */
bool rows_item_key(const struct rows_form *form, const struct dr_archive_item *item,
                   struct rows_scratch *s);

/* --- format_1.c --- */

/* The SQL engine of a URL as a schema names it, or "". */
const char *rows_engine_of(const char *url);
/* Like rows_contents_parse, from the items. `url` is the store's, or "". */
DR_MUST enum dr_code rows_contents_guess(struct rows_contents *c, const json_t *context,
                                         const char *url, const struct dr_archive_item *first,
                                         struct dr_err *err);

/* --- index.c --- */

constexpr size_t ROWS_INDEX_RUN_BYTES = 12;

/* Borrows from a frame's sections. A part that is missing or damaged has a count of 0. */
struct rows_index {
    dr_wall_ms archived_at;
    const uint8_t *run;
    size_t run_count;
    const uint8_t *word;
    size_t word_count;
};
struct rows_index rows_index_parse(const uint8_t *sections, size_t bytes, uint64_t frame);
/* Returns the run's number of items. *hash_out is that of its form, or 0. */
uint64_t rows_index_run(const struct rows_index *index, size_t i, uint64_t *hash_out);
bool rows_index_may_contain(const struct rows_index *index, uint64_t form_hash,
                            const struct rows_keys *keys);

/* --- tables.c --- */

constexpr uint32_t ROWS_ABSENT = UINT32_MAX;

/* Where a table's column is in a form. */
struct rows_position {
    uint32_t column; /* or ROWS_ABSENT */
    bool becomes_text;
};

struct rows_parent {
    const char *schema, *table;
};

struct rows_part {
    struct dr_rows_part shown;
    bool is_done; /* its operation has run to its end */
};

struct rows_table {
    struct dr_archived_table shown; /* first, so that one address serves for both */
    struct rows_form **form;
    size_t form_count, form_room;
    uint64_t sure_count; /* rows of the frames that are counted by their headers */
    bool needs_scan;     /* there are other frames */
    uint64_t uncertain;  /* rows given since it was last selected */
    uint64_t left_out;   /* by the sieve, likewise */
    bool is_in_family;
    /* Of the parts that have rows of it, until `shown` is made. */
    const struct rows_part *last_part;
    const char *first_part;
    uint32_t part_count;
    bool is_root_of_part;
    struct rows_parent *parent;
    size_t parent_count, parent_room;
};

struct rows_tables { /* zeroed it is empty */
    struct dr_arena *arena;
    struct rows_table **at;
    size_t count, room;
    struct rows_form **form;
    size_t form_count, form_room, last_found;
    uint32_t columns_max;
    bool has_parts;
};
/* The form with this hash that is known already, or NULL. */
struct rows_form *rows_tables_form(struct rows_tables *t, uint64_t hash, const char *collection);
/* Copies the forms that are new, and notes their links. */
void rows_tables_learn(struct rows_tables *t, const struct rows_contents *c,
                       const char *collection);
/* Notes that a part with a title has rows of the table. */
void rows_table_note_part(struct rows_table *table, const struct rows_part *part);
/* Names and orders the tables. `root` is the job's table in a purge with children, or "". */
void rows_tables_finish(struct rows_tables *t, const char *root);
/* Adds to a list of names for a message, up to a limit. */
void rows_list_name(struct dr_str *list, const char *name);
/* Keeps the message on one line, whatever names it quotes. Returns `code`. */
enum dr_code rows_refuse(struct dr_err *err, enum dr_code code);

/* --- merge.c --- */

/* Makes a table's shape from those of its forms, and places their columns in it. */
void rows_table_merge(struct rows_table *table, struct dr_arena *a);

/* --- match.c: a selection, for one form --- */

struct rows_term {
    enum dr_filter_op op;
    uint32_t column; /* of the form, or ROWS_ABSENT */
    uint32_t count;
    struct rows_literal *literal;
};
struct rows_match {
    struct rows_term *term;
    uint32_t term_count;
    bool needs_key;         /* an item's key must be in `keys` */
    bool has_hints;         /* a frame must hold one of `keys` */
    struct rows_keys *keys; /* `own_keys`, or those of a form with the same kind of key */
    struct rows_keys own_keys;
    void *state;    /* of a decoder */
    json_t *filter; /* owned, since `state` may point into it; or NULL */
};
/* Sets `match` in each form of the table. Release with rows_match_release, also after an error. */
DR_MUST enum dr_code rows_match_compile(struct rows_table *table, const struct dr_rows_query *query,
                                        struct dr_arena *a, struct dr_err *err);
void rows_match_release(struct rows_form *form);
bool rows_match_row(const struct rows_form *form, const struct dr_value *value,
                    struct rows_room *room);

/* --- sql_keys.c --- */

/* Adds the canonical keys that a typed key may mean. */
DR_MUST enum dr_code rows_sql_keys_parse(const struct rows_form *form, const char *text,
                                         struct dr_arena *a, struct rows_keys *keys,
                                         struct dr_err *err);
/* Adds the keys that the terms allow, if they fix each column of the key to a few values. */
DR_MUST enum dr_code rows_sql_keys_hint(const struct rows_form *form, struct rows_match *match,
                                        struct dr_err *err);

/* --- cursor.c: one frame at a time --- */

struct rows_segment {
    const struct rows_part *part;
    struct dr_archive_object known;
    uint64_t frames;          /* when the archive was opened */
    uint64_t first_frame;     /* those before belong to a run that was rolled back */
    uint64_t frames_before;   /* in the earlier segments */
    struct rows_table *table; /* NULL if it has none, or several */
    bool has_rows;
    uint8_t *flags; /* for each frame */
};
enum rows_frame_flag : uint32_t {
    ROWS_FRAME_DAMAGED = 1,
    ROWS_FRAME_EMPTY = 2,   /* it gives no rows */
    ROWS_FRAME_COUNTED = 4, /* in sure_count */
};

struct rows_cursor { /* zeroed it is closed */
    struct rows_segment *segment;
    struct dr_archive_reader *reader;
    json_t *context;
    const char *collection;
    struct rows_contents contents;
    /* The frame that was read last. */
    uint64_t frame;
    const struct dr_archive_item *item;
    uint64_t count;
    const char *schema;
    dr_wall_ms archived_at;
    bool has_returned;
    /* With known forms and true counts. */
    struct rows_run *run;
    size_t run_count, run_room;
};

/* --- doubts.c: items whose outcome nobody saw --- */

struct rows_doubt;
struct rows_doubts {                /* zeroed it is empty */
    uint64_t from, upto;            /* the frames that it covers, counted through all segments */
    const struct rows_table *table; /* only the segments of this one; NULL: all */
    struct rows_doubt *at;
    size_t count, room, open_count;
    uint64_t last_change; /* the last frame that added or settled one */
    struct dr_set latest; /* by identity: the index of its latest doubt, plus 1 */
    struct rows_scratch scratch;
};

struct dr_rows {
    struct dr_archive_location location;
    struct dr_manifest manifest; /* of the first part that has one */
    struct dr_arena *parts;      /* owns them */
    bool trusts_probes;
    bool gives_stayed; /* with is_for_undo */
    bool is_for_undo;
    const atomic_bool *is_stop_asked;
    struct dr_rows_sieve sieve; /* zeroed: none */
    struct rows_segment *segment;
    size_t segment_count, segment_room;
    struct rows_tables tables;
    struct dr_rows_gaps gaps;
    struct dr_set bad_items; /* positions that the gaps count, up to ROWS_BAD_ITEMS_MAX */
    struct rows_cursor cursor;
    struct rows_cursor side; /* for parts and doubts, while the cursor's frame stays valid */
    struct rows_doubts doubts;
    /* Instead of an archive. */
    const char *given_schema;
    const struct dr_archive_item *given_item;
    uint64_t given_count;
    struct rows_walk *walk; /* the selection, in reader.c */
};

void rows_cursor_fini(struct rows_cursor *c);
DR_MUST enum dr_code rows_cursor_open(struct dr_rows *r, struct rows_cursor *c,
                                      struct rows_segment *segment, struct dr_err *err);
/* Reads the frame's items and schema. A damaged frame is counted, and has no items. */
DR_MUST enum dr_code rows_cursor_read(struct dr_rows *r, struct rows_cursor *c, uint64_t n,
                                      struct dr_err *err);
/* Also its runs. With `learns`, new forms are added to the tables. */
DR_MUST enum dr_code rows_cursor_load(struct dr_rows *r, struct rows_cursor *c, uint64_t n,
                                      bool learns, struct dr_err *err);
/* Reads only the frame's index, into *index_out and the runs. No runs: it does not help. Ends the
 * frame that was read last. */
DR_MUST enum dr_code rows_cursor_peek(struct dr_rows *r, struct rows_cursor *c, uint64_t n,
                                      bool with_keys, struct rows_index *index_out,
                                      struct dr_err *err);

enum rows_disposition { ROWS_STAYED, ROWS_DELETED, ROWS_UNCERTAIN, ROWS_IN_DOUBT };
/* By the notes alone. */
enum rows_disposition rows_disposition_of(const struct dr_rows *r, const struct rows_cursor *c,
                                          const struct dr_archive_item *item);
/* Sets is_hidden_out[i] for the items of the cursor's frame that are in doubt and come again. */
DR_MUST enum dr_code rows_doubts_settle(struct dr_rows *r, bool *is_hidden_out, struct dr_err *err);
void rows_doubts_fini(struct rows_doubts *d);

/* --- reader.c --- */

void rows_walk_destroy(struct dr_rows *r);

/* ---- any_column.c ---- */

/* Whether the row has the `value` of a struct dr_rows_query. */
bool rows_has_value(const struct dr_archived_row *row, const char *value, struct dr_str *scratch);
