/* SPDX-License-Identifier: Apache-2.0 */
/* Takes a store's URL apart: scheme://user:password@hosts/path?name=value&name=value. Unlike a web
 * address it may name several hosts or none. What the parts mean is up to the adapter. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/words.h"

/* Ends the URL of a named store (named.h). */
#define DR_URL_STORE_OPTION "drover.store="

#define DR_URL_FILE "sqlite:"

static inline bool dr_url_is_file(const char *url)
{
    return dr_starts_with(url, DR_URL_FILE);
}

/* What follows the scheme of such a URL. */
static inline const char *dr_url_file(const char *url)
{
    return url + strlen(DR_URL_FILE);
}

/* A piece of the URL's text, still percent-encoded. `at` is NULL if the URL has no such part. */
struct dr_url_part {
    const char *at;
    size_t len;
};

struct dr_url {
    struct dr_url_part scheme, user, password, hosts, path, options; /* without their separators */
};

/* Never fails. A URL without "//" (sqlite:app.db) has only a scheme and a path. The last @ before
 * the options ends the password; without `has_options`, a ? is an ordinary character,
 * unless "password=" follows it. */
struct dr_url dr_url_split(const char *text, bool has_options);
/* Removes and returns the text before the next `separator`. rest->at is NULL after the last. */
struct dr_url_part dr_url_next(struct dr_url_part *rest, char separator);
bool dr_url_part_is(struct dr_url_part part, const char *text);
/* Splits "host", "host:port" or "[v6]:port". *port is unchanged if none is given. Returns what is
 * wrong, or NULL. */
const char *dr_url_address(struct dr_url_part address, struct dr_url_part *host_out,
                           uint32_t *port);
/* Whether a part of the password may stand where dr_url_split(text, true) sees a host or a path,
 * because "@host" is missing or the password has a plain "?". Such parts must not be shown. */
bool dr_url_has_stray_password(const char *text);
/* Replaces *text (dr_free) by the decoded part, unless that is absent. DR_INPUT for a broken
 * escape; the message does not show the part, which may be a password. */
DR_MUST enum dr_code dr_url_decode(struct dr_url_part part, char **text, struct dr_err *err);
/* The scheme; for an SQL server without JDBC's "jdbc:" and SQLAlchemy's "+driver". */
struct dr_url_part dr_url_plain_scheme(const char *text);
/* The name of the store that has this scheme, as in its description: "postgres" for postgresql://.
 * NULL for other schemes. */
const char *dr_url_engine(const char *text);

bool dr_url_part_equals(struct dr_url_part a, struct dr_url_part b);
bool dr_url_is_same_engine(const char *a, const char *b);
/* Whether the URLs differ at most in login, TLS, timeouts and drover's own options. */
bool dr_url_is_same_location(const char *a, const char *b);
