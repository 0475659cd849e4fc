/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the options of a kind's short form into the keys of a job, for the command line and the
 * web page alike. No state. */
#pragma once

#include <stdint.h>

#include "engine/option.h"

/* A count, size or time span in the unit of the option's type. False if `text` is not one. */
bool dr_option_parse_number(const struct dr_option *o, const char *text, uint64_t *out);
constexpr size_t DR_UNIT_WARNING_BYTES = 256;
/* "--grace-period 7" means seconds or days, by the command, because scripts rely on it. A person
 * may have meant another unit, so this writes a warning. False for zero, and if the name has the
 * unit. */
bool dr_option_unit_warning(const struct dr_option *o, const char *text, char *buf,
                            size_t buf_bytes);
/* dr_age_check_spelling, for the options that need it. */
DR_MUST enum dr_code dr_option_check_span(const struct dr_option *o, const char *text,
                                          struct dr_err *err);

/* The list in `given` for a repeatable option, made if necessary. NULL if a text is not UTF-8. */
json_t *dr_draft_list(json_t *given, const struct dr_option *o);
/* Adds one value, as a person writes it, to `given`. A flag ignores `text`. */
DR_MUST enum dr_code dr_draft_give(json_t *given, const struct dr_option *o, const char *text,
                                   struct dr_err *err);
/* Copies the value of every given option that names a key into the job. */
DR_MUST enum dr_code dr_draft_set_keys(const struct dr_option *options, const json_t *given,
                                       json_t *job, struct dr_err *err);
/* Reads the file of --keys-from as base/text.h does; "-" is standard input. Blocks. */
DR_MUST enum dr_code dr_draft_load_list(const char *path, char **text_out, struct dr_err *err);
/* The same as a string of base/long_text.h, for a kind that reads its list in pieces. */
DR_MUST enum dr_code dr_draft_load_long_list(const char *path, json_t **out, struct dr_err *err);
/* Adds the word COLUMN=VALUE to a filter for archived rows. `alternative` is what a message calls
 * the way to give a whole filter. */
DR_MUST enum dr_code dr_draft_add_match(json_t *filter, const char *word, const char *alternative,
                                        struct dr_err *err);
/* Fills the object `fit` (see dr_fit_check) from the given DR_OPTIONS_FIT. */
DR_MUST enum dr_code dr_draft_fit(const json_t *given, json_t *fit, struct dr_err *err);
