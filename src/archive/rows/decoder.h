/* SPDX-License-Identifier: Apache-2.0 */
/* How an encoding with one table in a frame, such as documents or keys, becomes rows.
 *
 * The reader finds the frames, leaves out what stayed, and matches keys. A decoder sees single
 * items. Their bytes may come from anywhere. One thread per state. */
#pragma once

#include "archive/rows/rows.h"
#include "store/parts.h"

/* A set of canonical keys. */
struct rows_keys;
/* Copies the key. False on a failure. */
DR_MUST bool rows_keys_add(struct rows_keys *keys, const void *key, size_t bytes);

struct rows_decoder {
    const char *encoding; /* as in a schema */

    /* Fills in `kind`, `engine` and `shape` in the arena; shape.schema may be "". `schema` is NULL
     * in format 1. `context` is the segment's, and NULL if that is lost or there is none. Results
     * with the same shape.schema and shape.table are one table. DR_CORRUPT if it is malformed. */
    enum dr_code (*describe)(const json_t *schema, const json_t *context, struct dr_arena *a,
                             struct dr_archived_table *out, struct dr_err *err);

    /* Appends the item's canonical key: equal bytes for keys that the store takes as equal. False
     * if the item is malformed. The writer calls it for every item, so it must be fast. Its hash is
     * stored in the frame's index: describe the bytes in archive/rows/README.md, and
     * never change them. */
    bool (*add_key)(const struct dr_archive_item *item, struct dr_str *out);
    /* Adds every canonical key that a typed key may mean, such as 42 and "42". DR_INPUT in one
     * line if it cannot be a key. */
    enum dr_code (*parse_key)(const char *text, struct rows_keys *keys, struct dr_err *err);

    /* Makes the state of one selection. `filter` is NULL, or the user's JSON, which outlives the
     * state. DR_INPUT names what is wrong in one line. If the filter can only match some keys, it
     * may add them to `hints`; frames without any of them are then skipped. */
    enum dr_code (*create)(const json_t *filter, struct rows_keys *hints, void **state_out,
                           struct dr_err *err);
    void (*destroy)(void *state); /* accepts NULL */

    /* Begins an item, which stays valid until the next start. `parts` has `get`, for the parts in
     * the item's segment; it is valid as long as the item, and NULL without an archive.
     * DR_CORRUPT from start or next counts one damaged item, and the reader goes on with the next.
     */
    enum dr_code (*start)(void *state, const struct dr_archive_item *item,
                          const struct dr_parts *parts, struct dr_err *err);
    /* The item's next row that matches the filter: a value for each column, borrowed until the
     * next call. NULL after the last, or at once if the item does not match. */
    enum dr_code (*next)(void *state, const struct dr_value **value_out, struct dr_err *err);
    /* May be NULL. Called when a filter alone has seen every item and matched none. DR_INPUT if
     * the items show that the filter is wrong. */
    enum dr_code (*finish)(void *state, struct dr_err *err);

    /* May be NULL. Appends a struct dr_rows_span for each run of frames with parts of the item. */
    void (*add_parts)(const struct dr_archive_item *item, struct dr_str *out);
};

struct rows_fixed_column {
    const char *name, *type;
    enum dr_logical_type logical;
};
/* Copies names and columns into the arena. The first column is the key. */
void rows_make_shape(const char *schema, const char *table, const struct rows_fixed_column *column,
                     uint32_t column_count, struct dr_arena *a, struct dr_sql_shape *out);

/* Four functions of a decoder whose items are JSON objects, with one member for each column. */
struct rows_json_layout {
    const struct rows_fixed_column *column;
    uint32_t column_count;
    const char *noun;       /* "point" */
    const char *body;       /* the member in which a filter's fields are looked up */
    const char *own_fields; /* except these, which are separated by spaces */
    bool has_dotted_names;  /* the field a.b also finds a member "a.b" */
};
DR_MUST enum dr_code rows_json_create(const struct rows_json_layout *layout, const json_t *filter,
                                      void **state_out, struct dr_err *err);
void rows_json_destroy(void *state);
DR_MUST enum dr_code rows_json_start(void *state, const struct dr_archive_item *item,
                                     const struct dr_parts *parts, struct dr_err *err);
DR_MUST enum dr_code rows_json_next(void *state, const struct dr_value **value_out,
                                    struct dr_err *err);
