/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a query in the forms that people paste. Pure. */
#pragma once

#include "base/json.h"
#include "data/warning.h"

/* Sets *out to a new reference to one clause of the query DSL. Reading that again changes nothing.
 *
 * `given` is a clause or a request body, as an object or as text. A text may also be a request from
 * Dev Tools, a curl command, Lucene's query string or KQL. A request must name `index` or no index;
 * NULL skips that check. Adds to `warnings`, which may be NULL.
 *
 * DR_INPUT, with `where` before the message, for whatever could select more than it seems to. */
DR_MUST enum dr_code dr_opensearch_read_query(const char *where, const json_t *given,
                                              const char *index, struct dr_warnings *warnings,
                                              json_t **out, struct dr_err *err);
/* Whether a text in Lucene's syntax names the field of every value, and every operator. */
bool dr_opensearch_is_explicit(const char *text);
/* The same query in the DSL, if KQL would read the text in the same way; or NULL. Release it. */
json_t *dr_opensearch_translate(const char *text);
