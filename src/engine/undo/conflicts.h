/* SPDX-License-Identifier: Apache-2.0 */
/* The list of rows that a rollback could not put back: DIR/archive/op-N/conflicts.jsonl, with one
 * {"table", "key", "reason"} on each line. It holds keys, so it expires with the archive.
 * undo.h writes it. Blocks. */
#pragma once

#include <limits.h>

#include "base/cipher.h"
#include "base/json.h"
#include "base/str.h"

struct dr_op;
struct dr_queue;

constexpr int DR_CONFLICTS_SHOWN_MAX = 100;

/* Both return `path`. */
const char *dr_conflicts_folder(const char *data_dir, int64_t op_id, char path[PATH_MAX]);
const char *dr_conflicts_path(const char *data_dir, int64_t op_id, char path[PATH_MAX]);
/* A line as it is stored, without its end; dr_free it. With a key that is set, all that can show a
 * row's values is sealed. NULL if a text is not UTF-8. */
char *dr_conflicts_line_text(const struct dr_cipher_key *key, const json_t *line);
struct dr_conflicts_visit {
    const struct dr_cipher_key *key;
    void (*visit)(void *arg, const json_t *line);
    void *arg;
};
/* Visits the lines in `shared` state or, if that is NULL, in the data folder. */
DR_MUST enum dr_code dr_conflicts_walk(struct dr_queue *shared, const char *data_dir, int64_t op_id,
                                       const struct dr_conflicts_visit *v, struct dr_err *err);
/* Visits every line, also of its children, borrowed. DR_REFUSED without the key of an encrypted
 * operation. */
DR_MUST enum dr_code dr_conflicts_each(struct dr_queue *q, int64_t op_id,
                                       void (*visit)(void *arg, const json_t *line), void *arg,
                                       struct dr_err *err);
/* {"path", "encrypted", "first": [at most DR_CONFLICTS_SHOWN_MAX]}, or NULL if there is no list.
 * Includes the lines of its children. "path" is null unless all are in one file. Release it with
 * json_decref. */
DR_MUST enum dr_code dr_conflicts_read(struct dr_queue *q, int64_t op_id, json_t **out,
                                       struct dr_err *err);
/* Adds the items of a line to {NAME: items}, if a legal hold has kept them from being put back. */
void dr_conflicts_count_held(void *holds, const json_t *line);
/* The same for the whole list of an operation. Release *out also after a failure. */
DR_MUST enum dr_code dr_conflicts_read_held(struct dr_queue *q, const struct dr_op *op,
                                            json_t **out, struct dr_err *err);
/* A line for each of those holds. `holds` may be NULL. */
void dr_conflicts_print_held(const json_t *holds, bool is_restore, struct dr_str *out);
/* An array of lines, as a table for a terminal. */
void dr_conflicts_print_rows(json_t *lines, size_t rows_max, struct dr_str *out);
/* Appends the whole lines of `text` to an array, until it has `count_max` members. */
void dr_conflicts_take(json_t *list, const char *text, size_t count_max);
/* The result of dr_conflicts_read, for a terminal. */
void dr_conflicts_print(int64_t op_id, const json_t *list, size_t rows_max, struct dr_str *out);
