/* SPDX-License-Identifier: Apache-2.0 */
/* Stores that the configuration names, and passwords that stay in memory.
 *
 * A job may give a name where a URL is expected. What is stored is its record: the URL without a
 * password, followed by the option drover.store=NAME. So the record still tells the engine and the
 * database, and whoever connects takes today's address and password from the configuration.
 *
 * The list belongs to the process. Any thread may call these. */
#pragma once

#include "base/err.h"
#include "base/json.h"

constexpr int DR_NAMED_NAME_BYTES = 64;
constexpr int DR_NAMED_STORES_MAX = 10000;

/* Checks the section "stores" of the configuration file `path`, and makes it the list. Relative
 * file names in it are relative to that file's folder. */
DR_MUST enum dr_code dr_named_configure(const json_t *stores, const char *path, struct dr_err *err);
/* Checks one entry, which messages call `where`, and completes its paths in place. */
DR_MUST enum dr_code dr_named_read_entry(json_t *store, const char *where, const char *path,
                                         struct dr_err *err);
/* Like dr_named_resolve, for the checked entry of the state. No job can name that entry. */
DR_MUST enum dr_code dr_named_resolve_state(const json_t *entry, char **out, struct dr_err *err);
/* Forgets the list and the lent passwords. */
void dr_named_clear(void);
/* {"stores": [{"name", "url"}]}, without passwords. A URL is null if its variable is not set. NULL
 * if a text is not UTF-8. */
json_t *dr_named_list(void);

/* Whether `text` has the form of a name, which no URL has. Accepts NULL. */
bool dr_named_is_name(const char *text);
/* The name that a record carries. Returns `name_out`, or NULL for any other URL. Pure. */
const char *dr_named_name_of(const char *url, char name_out[DR_NAMED_NAME_BYTES]);
/* Whether both are records of one name. Pure. */
bool dr_named_is_same(const char *a, const char *b);
/* For people: "NAME (URL)" for a record, and any other URL as it is, without passwords. Returns
 * `buf`. Pure. */
char *dr_named_show(const char *url, char *buf, size_t buf_bytes);
/* The length of a record's URL without the name and what follows it; else of the whole. Pure. */
size_t dr_named_url_bytes(const char *url);

/* Today's record (dr_free) for a name or an older record. *out is NULL for any other text.
 * DR_INPUT if the configuration lacks the name. */
DR_MUST enum dr_code dr_named_record(const char *text, char **out, struct dr_err *err);
/* The URL to connect to (dr_text_wipe), for a name, a record or a lent URL. *out is NULL if `url`
 * can be used as it is. A URL with *** that was not lent takes the login of a store with the same
 * address and user. DR_INPUT if the name, its variable or the key of a sealed password is missing.
 * Pass the URL's password through dr_login_read for each login. */
DR_MUST enum dr_code dr_named_resolve(const char *url, char **out, struct dr_err *err);

/* Returns `url` with *** for its passwords (dr_free). From then on, this process resolves that text
 * to `url`. *out is NULL if there is no password. */
DR_MUST enum dr_code dr_named_lend(const char *url, char **out, struct dr_err *err);
/* DR_INPUT if this process lacks the name or the password of a stored URL. Connects to nothing, and
 * runs no command. */
DR_MUST enum dr_code dr_named_check(const char *url, struct dr_err *err);
