/* SPDX-License-Identifier: Apache-2.0 */
/* The one reader of text that people save: jobs, configurations, tokens, secrets and lists of
 * names. Text is UTF-8, or UTF-16 with a byte-order mark; nothing is guessed. Bytes that are not
 * UTF-8 pass, since only the caller knows where they matter, as in the used cells of a CSV file.
 * Any thread. No message shows any of the text. */
#pragma once

#include <stddef.h>

#include "base/err.h"
#include "base/mem.h"

/* Whether `data` begins with a byte-order mark, or has a NUL for dr_text_decode to explain. */
bool dr_text_needs_decoding(const char *data, size_t bytes);
/* Makes a clean copy (dr_free): UTF-16 becomes UTF-8, every line ends in "\n", and
 * byte-order marks, blanks at the end of a line and a final Ctrl-Z are dropped. DR_INPUT for broken
 * UTF-16 and for a NUL character. `name` is shown in messages. */
DR_MUST enum dr_code dr_text_decode(const char *name, const char *data, size_t bytes, char **out,
                                    struct dr_err *err);
/* Only the conversion to UTF-8, with the same errors. Marks, blanks and line ends stay. */
DR_MUST enum dr_code dr_text_convert(const char *name, const char *data, size_t bytes, char **out,
                                     struct dr_err *err);
/* Reads and decodes a file; "-" is standard input. DR_REFUSED above `bytes_max`. */
DR_MUST enum dr_code dr_text_load(const char *path, size_t bytes_max, char **out,
                                  struct dr_err *err);
/* The same for a plain file that others cannot read and its group cannot change (else DR_REFUSED).
 * A file that is missing or too large is DR_INPUT. */
DR_MUST enum dr_code dr_text_load_private(const char *path, size_t bytes_max, char **out,
                                          struct dr_err *err);

struct dr_text_pieces {
    size_t bytes_min; /* of the file for each piece but the last; an even number */
    enum dr_code (*take)(void *arg, const char *piece, struct dr_err *err);
    void *arg;
};
/* Gives the text of dr_text_load in one or more pieces of whole lines. Not for secrets. */
DR_MUST enum dr_code dr_text_load_pieces(const char *path, size_t bytes_max,
                                         const struct dr_text_pieces *pieces, struct dr_err *err);

/* "standard input" for "-", else `path`. */
const char *dr_text_source(const char *path);
/* Keeps only the first line that is not empty, and overwrites the rest. */
void dr_text_keep_first_line(char *text);
/* Overwrites and frees a secret. Accepts NULL. */
void dr_text_wipe(char *text);

DR_DEFINE_AUTO(secret, char *, dr_text_wipe)
