/* SPDX-License-Identifier: Apache-2.0 */
/* A file's text as a string in a JSON value, without keeping it in memory. Any thread.
 *
 * A long text lies in a spool until the process ends, and the string holds only a ticket for it.
 * A ticket is random and never leaves the process, because dr_json_text and dr_json_hash put the
 * text in its place. So a job means the same, here and at a daemon, however it holds its list. */
#pragma once

#include <stdint.h>

#include "base/json.h"

constexpr size_t DR_LONG_TEXT_PIECE_BYTES = 1024 * 1024;

/* Reads a file as dr_text_load and dr_csv_text_json do. A text of one piece needs no ticket. */
DR_MUST enum dr_code dr_long_text_load(const char *path, size_t bytes_max, json_t **out,
                                       struct dr_err *err);
/* These two take any string. A piece has whole lines. Free it with dr_free. */
uint64_t dr_long_text_piece_count(const json_t *string);
DR_MUST enum dr_code dr_long_text_read(const json_t *string, uint64_t piece, char **out,
                                       struct dr_err *err);
/* As json_dump_callback, with the text in place of each ticket. */
int dr_long_text_dump(const json_t *j, json_dump_callback_t write, void *arg, size_t flags);
