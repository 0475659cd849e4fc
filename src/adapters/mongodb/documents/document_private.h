/* SPDX-License-Identifier: Apache-2.0 */
/* What the files behind data/document.h share. */
#pragma once

#include "adapters/mongodb/documents/documents.h"
#include "adapters/mongodb/documents/number.h"

constexpr int MONGODB_DOCUMENT_DEPTH_MAX = 250; /* servers stop at 200 */

/* --- mask_values.c ---------------------------------------------------------------------------- */
void mongodb_document_add_cleared(const void *document, size_t bytes, const json_t *paths,
                                  struct dr_str *out);

/* --- document_json.c -------------------------------------------------------------------------- */
bool mongodb_document_add_json(const void *document, size_t bytes, struct dr_str *out);
bool mongodb_document_add_id_json(const void *document, size_t bytes, struct dr_str *out);

/* --- document_key.c --------------------------------------------------------------------------- */
/* Meanings have empty names, except for the two of a fraction: the decimal 19.99 is not the double
 * 19.99, and each is for values of its own kind. */
#define MONGODB_FOR_DECIMALS "decimal"
#define MONGODB_FOR_NON_DECIMALS "double"
/* Appends what a JSON value may mean: first the value itself, then for example the ObjectId or the
 * date that a string spells. DR_INPUT if it is not Extended JSON. */
DR_MUST enum dr_code mongodb_append_meanings(bson_t *to, const json_t *value, struct dr_err *err);
/* Gives the canonical key of each value in `list`. */
DR_MUST enum dr_code mongodb_give_keys(const bson_t *list, const struct dr_document_keys *keys,
                                       struct dr_err *err);
double mongodb_document_count_attached(const void *document, size_t bytes);
bool mongodb_document_add_owner_key(const void *document, size_t bytes, struct dr_str *out);
bool mongodb_document_add_key(const void *document, size_t bytes, struct dr_str *out);
DR_MUST enum dr_code mongodb_document_parse_key(const char *text,
                                                const struct dr_document_keys *keys,
                                                struct dr_err *err);
