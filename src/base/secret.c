/* SPDX-License-Identifier: Apache-2.0 */
/* Finds passwords in a text, word by word. Any thread. It knows these forms:
 *
 *   scheme://user:PASSWORD@host    also with @ / ? # or spaces in the password
 *   user:PASSWORD@host             the scheme is missing or mistyped
 *   redis://PASSWORD@host          as redis-cli takes it; with password_env, that word is a user
 *   scheme://user:PASSWORD         what follows the colon is not a port: "@host" is missing
 *   password=PASSWORD              in a query or in a libpq connection string
 *   user%3APASSWORD%40host         a URL inside a URL */
#include "base/secret.h"

#include <assert.h>
#include <ctype.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/url_rules.h"

#define COUNT(list) (sizeof(list) / sizeof((list)[0]))

constexpr size_t TEXT_BYTES_MAX = 8192; /* longer than any URL; the rest of a text is cut off */

static const char stars[] = "***";
static const char spaces[] = " \t\r\n";
static const char sentence_marks[] = ":;,.)]\"'`";

struct span {
    const char *from, *upto; /* from is NULL: nothing */
};

struct word {
    const char *from, *upto;
    const char *text_end;
    bool is_url;   /* the caller says that the whole text is one URL; it is then one word */
    bool is_first; /* the text may be one URL with spaces in its password */
};

/* --- characters ------------------------------------------------------------------------------ */

static bool is_one_of(char c, const char *set)
{
    return c != '\0' && strchr(set, c) != nullptr;
}

static const char *find_any(const char *at, const char *end, const char *set)
{
    while (at < end && !is_one_of(*at, set)) {
        at++;
    }
    return at;
}

static const char *skip_any(const char *at, const char *end, const char *set)
{
    while (at < end && is_one_of(*at, set)) {
        at++;
    }
    return at;
}

static const char *skip_name(const char *at, const char *end, const char *other_letters)
{
    while (at < end && (isalnum((unsigned char)*at) || is_one_of(*at, other_letters))) {
        at++;
    }
    return at;
}

static const char *last_sign(const char *from, const char *upto)
{
    return from < upto ? memrchr(from, '@', (size_t)(upto - from)) : nullptr;
}

static bool starts_with(const char *at, const char *end, const char *start)
{
    return (size_t)(end - at) >= strlen(start) && strncasecmp(at, start, strlen(start)) == 0;
}

static const char *find_text(const char *at, const char *end, const char *text)
{
    while (at < end && !starts_with(at, end, text)) {
        at++;
    }
    return at;
}

/* --- name=value ------------------------------------------------------------------------------ */

/* If one of `keys` and "=" stand at `at`, where the value begins; otherwise NULL. */
static const char *value_after(const char *at, const char *end, const char *const *keys,
                               size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (starts_with(at, end, keys[i])) {
            const char *equals = skip_any(at + strlen(keys[i]), end, spaces);
            if (equals < end && *equals == '=') {
                return skip_any(equals + 1, end, spaces);
            }
        }
    }
    return nullptr;
}

static const char *password_at(const char *at, const char *end)
{
    static const char *const keys[] = {"password", "passwd", "passphrase", "pwd"};
    return value_after(at, end, keys, COUNT(keys));
}

/* These names mean a secret only in a URL. A URL inside a URL is hidden whole. */
static const char *url_secret_at(const char *at, const char *end)
{
    static const char *const keys[] = {"pass",    "secret",  "token",  "uri",
                                       "replica", "api_key", "api-key"};
    return value_after(at, end, keys, COUNT(keys));
}

/* A value ends only at the next "name=", since it may contain the separators itself. */
static const char *end_of_value(const char *value, const char *end)
{
    const char *at = value;
    if (at < end && is_one_of(*at, "'\"")) {
        for (at++; at < end && *at != *value; at++) {
            at += *at == '\\' && at + 1 < end;
        }
    }
    for (at = find_any(at, end, "&; \t"); at < end; at = find_any(at + 1, end, "&; \t")) {
        const char *name_end = skip_name(at + 1, end, "_.-");
        if (name_end > at + 1 && starts_with(name_end, end, "=")) {
            break;
        }
    }
    return at;
}

static bool is_hidden(const char *at, const char *end)
{
    if (!starts_with(at, end, stars)) {
        return false;
    }
    const char *after = at + strlen(stars);
    return after == end || is_one_of(*after, "@& \t\n") || is_one_of(*after, sentence_marks);
}

/* The secret value of a key that begins at `at`. */
static struct span find_value(const struct word *w, const char *at, bool is_in_url)
{
    const char *value = password_at(at, w->text_end);
    if (value == nullptr && is_in_url) {
        value = url_secret_at(at, w->text_end);
    }
    if (value == nullptr && starts_with(at, w->upto, "%3A")) {
        value = find_text(at, w->upto, "%40") < w->upto ? at + strlen("%3A") : nullptr;
    }
    if (value == nullptr || (!w->is_url && is_hidden(value, w->text_end))) {
        return (struct span){};
    }
    return (struct span){value, end_of_value(value, w->text_end)};
}

/* --- user:password@host ---------------------------------------------------------------------- */

static bool is_port(const char *at, const char *end)
{
    uint32_t number = 0;
    while (end > at && is_one_of(end[-1], sentence_marks)) {
        end--;
    }
    if (starts_with(at, end, "port") && skip_name(at, end, "") == at + strlen("port")) {
        return true; /* the placeholder in our own advice */
    }
    for (; at < end && isdigit((unsigned char)*at) && number <= UINT16_MAX; at++) {
        number = number * 10 + (uint32_t)(*at - '0');
    }
    return at == end && number <= UINT16_MAX;
}

/* The colon that ends a user's or a host's name, or `end`. Those of "[::1]" do not count. */
static const char *find_colon(const char *at, const char *end)
{
    if (at < end && *at == '[') {
        const char *close = skip_any(at + 1, end, "0123456789abcdefABCDEF:.");
        at = close < end && is_one_of(*close, "]%") ? close : at;
    }
    return find_any(at, end, ":");
}

/* In "host:port,host:port/...", the first colon that is not followed by a port; or NULL. */
static const char *find_bad_port(const char *hosts, const char *end)
{
    const char *hosts_end = find_any(hosts, end, "/?");
    for (const char *at = hosts; at < hosts_end; at++) {
        const char *host_end = find_any(at, hosts_end, ",");
        const char *colon = find_colon(at, host_end);
        const bool is_cut_short = colon + 1 == host_end && host_end < end;
        if (colon < host_end && (is_cut_short || !is_port(colon + 1, host_end))) {
            return colon;
        }
        at = host_end;
    }
    return nullptr;
}

/* How far the @ that ends a password is looked for: not in "?password=", or in the next URL. */
static const char *login_limit(const struct word *w, const char *from)
{
    const char *end = find_text(w->upto, w->text_end, "://");
    const char *at = find_any(from, end, "?&");
    while (at < end && password_at(at, end) == nullptr) {
        at++;
    }
    return at;
}

static const struct dr_url_rules *rules_of(const char *scheme, const char *scheme_end)
{
    char url[32];
    (void)snprintf(url, sizeof url, "%.*s:", (int)(scheme_end - scheme), scheme);
    return dr_url_rules(url);
}

/* Elsewhere, what stands alone before the @ is likely a password or a token. */
static bool names_user_alone(const struct word *w, const char *scheme_end)
{
    const char *options = find_any(find_any(scheme_end, w->upto, "@"), w->upto, "?");
    const bool has_variable = starts_with(options, w->upto, "?password_env=") ||
                              find_text(options, w->upto, "&password_env=") < w->upto;
    const char *scheme = scheme_end;
    while (scheme > w->from &&
           (isalnum((unsigned char)scheme[-1]) || is_one_of(scheme[-1], "+_"))) {
        scheme--;
    }
    scheme_end = find_any(scheme, scheme_end, "+"); /* +srv, +psycopg2 */
    const struct dr_url_rules *rules = rules_of(scheme, scheme_end);
    return rules->allows_user_alone || (rules->has_raw_password && has_variable) ||
           (scheme_end - scheme == 2 && starts_with(scheme, scheme_end, "pg"));
}

/* The @ that ends the login which begins at `login`, or NULL. It may be in a later word, unless
 * this word is a complete URL without a login. */
static const char *find_sign(const struct word *w, const char *login)
{
    const char *limit = login_limit(w, login);
    const bool is_complete =
        find_any(login, w->upto, "/") < w->upto || is_one_of(w->upto[-1], ";,)");
    const bool ends_clause = w->upto[-1] == ':' && find_colon(login, w->upto) < w->upto - 1;
    if ((is_complete || ends_clause) && last_sign(login, w->upto) == nullptr &&
        find_bad_port(login, w->upto) == nullptr) {
        return nullptr;
    }
    return last_sign(login, limit);
}

static struct span find_after_scheme(const struct word *w, const char *login, bool has_user_alone)
{
    const char *rest = w->is_first ? w->text_end : w->upto;
    const char *colon = find_colon(login, w->upto);
    const char *first_sign = find_any(login, w->upto, "@");
    if (!w->is_url &&
        (is_hidden(login, w->upto) || (colon < w->upto && is_hidden(colon + 1, w->upto)) ||
         starts_with(skip_any(login, w->upto, "["), w->upto, "user:password@"))) {
        return (struct span){};
    }
    const char *sign = find_sign(w, login);
    if (sign == nullptr) {
        const bool lacks_host = colon == login && !has_user_alone;
        const char *bad = lacks_host ? colon : find_bad_port(login, w->upto);
        return (struct span){bad == nullptr || bad == w->upto ? nullptr : bad + 1, rest};
    }
    const char *bad = find_bad_port(sign + 1, find_any(sign, w->text_end, spaces));
    const char *upto = bad == nullptr ? sign : sign < rest ? rest : w->text_end;
    if (!has_user_alone && first_sign <= colon) {
        return (struct span){login, upto};
    }
    if (colon < w->upto && colon < sign) {
        return (struct span){colon + 1, upto};
    }
    return (struct span){bad == nullptr ? nullptr : bad + 1, upto};
}

/* Other words have a colon and an @ too: "api:ann@example.com" names a caller, and a database says
 * "db1:3306/shop: access denied for 'app'@'host'". */
static struct span find_without_scheme(const struct word *w)
{
    const char *name = skip_any(w->from, w->upto, "\"'`([");
    const char *colon = skip_name(name, w->upto, "_.%+-/=@");
    const char *sign = last_sign(name, w->upto);
    if (starts_with(name, w->upto, "api:") || starts_with(name, w->upto, "grpc:") ||
        starts_with(name, w->upto, "sqlite:") || starts_with(name, w->upto, "front@") ||
        starts_with(name, w->upto, "***@")) {
        return (struct span){};
    }
    if (sign != nullptr && sign > name &&
        find_any(name, sign, ":=") == sign) { /* PASSWORD@host:port */
        const char *port = find_colon(sign + 1, w->upto) + 1;
        const bool has_port = port < w->upto && isdigit((unsigned char)*port);
        return (struct span){has_port || w->is_url ? name : nullptr, sign};
    }
    if (colon + 1 >= w->upto || *colon != ':' || is_hidden(colon + 1, w->upto)) {
        return (struct span){};
    }
    const char *digits_end = skip_any(colon + 1, w->upto, "0123456789");
    const bool has_number =
        digits_end > colon + 1 && (digits_end == w->upto || is_one_of(*digits_end, ":/,;"));
    if (sign != nullptr || (w->is_first && !has_number)) {
        sign = last_sign(colon, login_limit(w, colon));
    }
    if (sign != nullptr) {
        return (struct span){colon + 1, sign};
    }
    if (!has_number && rules_of(name, colon)->schemes != nullptr) { /* postgres:/user:PASSWORD */
        return find_after_scheme(w, skip_any(colon + 1, w->upto, "/"), true);
    }
    return (struct span){};
}

/* --- the text -------------------------------------------------------------------------------- */

struct output {
    char *buf;
    size_t room, len;
    bool has_hidden;
};

static void put(struct output *out, const char *from, const char *upto)
{
    size_t bytes = (size_t)(upto - from);
    bytes = bytes < out->room - out->len ? bytes : out->room - out->len;
    memcpy(out->buf + out->len, from, bytes);
    out->len += bytes;
}

/* A text that is cut here must not look as if its password were empty. */
static void put_stars(struct output *out)
{
    if (out->room - out->len < strlen(stars)) {
        out->len -= out->len > 0 && out->buf[out->len - 1] == ':';
        out->room = out->len;
    }
    put(out, stars, stars + strlen(stars));
    out->has_hidden = true;
}

/* A "password=" inside a hidden login may reach further than that. */
static const char *end_of_login(const struct word *w, struct span login)
{
    const char *upto = login.upto;
    for (const char *at = login.from; at < login.upto; at++) {
        const char *value = password_at(at, login.upto);
        const char *end = value == nullptr ? upto : end_of_value(value, w->text_end);
        upto = end > upto ? end : upto;
    }
    return upto;
}

static struct span join(struct span a, struct span b)
{
    if (b.from == nullptr) {
        return a;
    }
    return (struct span){a.from < b.from ? a.from : b.from, a.upto > b.upto ? a.upto : b.upto};
}

/* Returns where to go on, which is after the word if its password has spaces. */
static const char *put_word(const struct word *w, struct output *out)
{
    const char *slashes = find_text(w->from, w->upto, "://");
    const bool has_scheme = slashes < w->upto;
    struct span login =
        has_scheme ? find_after_scheme(w, slashes + strlen("://"), names_user_alone(w, slashes))
                   : find_without_scheme(w);
    const char *at = w->from;
    while (at < w->upto || login.from != nullptr) {
        struct span secret = find_value(w, at, has_scheme || w->is_url);
        if (login.from != nullptr && (secret.from == nullptr ? at : secret.upto) >= login.from) {
            login.upto = end_of_login(w, login);
            secret = join(login, secret);
            login.from = nullptr;
        }
        if (secret.from == nullptr) {
            put(out, at, at + 1);
            at++;
        } else {
            put(out, at, secret.from);
            put_stars(out);
            at = secret.upto;
        }
    }
    return at;
}

static void put_text(const char *text, size_t bytes, bool is_url, struct output *out)
{
    const char *end = text + bytes;
    const char *first = skip_any(text, end, spaces);
    if (find_any(text, end, ":=@%") == end) {
        put(out, text, end);
        return;
    }
    for (const char *at = text; at < end;) {
        const char *from = skip_any(at, end, spaces);
        const struct word w = {.from = from,
                               .upto = is_url ? end : find_any(from, end, spaces),
                               .text_end = end,
                               .is_url = is_url,
                               .is_first = from == first};
        put(out, at, from);
        at = put_word(&w, out);
    }
}

static char *hide(const char *text, size_t bytes, bool is_url, char *buf, size_t buf_bytes)
{
    assert(buf_bytes > 0);
    struct output out = {.buf = buf, .room = buf_bytes - 1};
    put_text(text, bytes, is_url, &out);
    buf[out.len] = '\0';
    return buf;
}

char *dr_secret_hide_url(const char *url, char *buf, size_t buf_bytes)
{
    return hide(url, strlen(url), true, buf, buf_bytes);
}

char *dr_secret_hide(const char *text, size_t bytes, char *buf, size_t buf_bytes)
{
    return hide(text, bytes < TEXT_BYTES_MAX ? bytes : TEXT_BYTES_MAX, false, buf, buf_bytes);
}

bool dr_secret_is_in(const char *text)
{
    char none[1];
    struct output out = {.buf = none};
    put_text(text, strnlen(text, TEXT_BYTES_MAX), false, &out);
    return out.has_hidden;
}
