/* SPDX-License-Identifier: Apache-2.0 */
/* What the readers of pasted queries share. Each fails with DR_INPUT, and each *out is a new
 * reference. Pure. */
#pragma once

#include "adapters/opensearch/description/pasted.h"
#include "base/json_form.h"
#include "base/words.h"

#define PASTED_BLANKS " \t\n"
constexpr int PASTED_GROUP_DEPTH_MAX = 16;

struct pasted_reader {
    const char *index; /* that a request must name, or NULL */
    struct dr_warnings *warnings;
    bool is_delete; /* the text is a request to _delete_by_query */
    struct dr_err *err;
};

static inline const char *pasted_skip_blanks(const char *at)
{
    return at + strspn(at, PASTED_BLANKS);
}

/* ---- pasted_body.c ---- */

/* Accepts or refuses a key beside the query, in a body or a URL. May add a warning. */
DR_MUST enum dr_code pasted_check_key(const struct pasted_reader *r, const char *key,
                                      const json_t *value);
DR_MUST enum dr_code pasted_read_body(const struct pasted_reader *r, const json_t *body,
                                      json_t **out);
/* A body, or a single clause. */
DR_MUST enum dr_code pasted_read_object(const struct pasted_reader *r, const json_t *object,
                                        json_t **out);

/* ---- pasted_console.c ---- */

const char *pasted_skip_comments(const char *at); /* and blanks */
/* Whether the text begins with one of the lower-case `commands`, and not with a field so named. */
bool pasted_begins_with_command(const char *text, const char *commands);
bool pasted_is_request(const char *text);
/* Parses JSON that may have comments and strings in triple quotes. */
DR_MUST enum dr_code pasted_parse_json(const char *text, json_t **out, struct dr_err *err);
DR_MUST enum dr_code pasted_read_console(struct pasted_reader *r, const char *text, json_t **out);

/* ---- pasted_request.c ---- */

/* `body` may be empty. Sets r->is_delete. */
DR_MUST enum dr_code pasted_read_request(struct pasted_reader *r, const char *method,
                                         const char *url, const char *body, json_t **out);

/* ---- pasted_curl.c ---- */

DR_MUST enum dr_code pasted_read_curl(struct pasted_reader *r, const char *text, json_t **out);

/* ---- pasted_search.c ---- */

/* The text of a search bar, or, if `is_lucene`, of the parameter q. */
DR_MUST enum dr_code pasted_read_search(const char *text, bool is_lucene, json_t **out,
                                        struct dr_err *err);
/* The position after the first of `ends` that is not escaped, or NULL. */
const char *pasted_skip_until(const char *at, const char *ends);
/* The position after the phrase that opens at `quote`, or NULL if it is not closed. */
const char *pasted_skip_phrase(const char *quote);
/* Says what is wrong, and quotes the text from `at` on. */
enum dr_code pasted_fail_at(const char *at, const char *problem, struct dr_err *err);

/* ---- pasted_lucene.c and pasted_kql.c; every phrase of their texts must be closed ---- */

DR_MUST enum dr_code pasted_read_lucene(const char *text, bool may_be_kql, json_t **out,
                                        struct dr_err *err);
DR_MUST enum dr_code pasted_read_kql(const char *text, json_t **out, struct dr_err *err);
