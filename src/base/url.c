/* SPDX-License-Identifier: Apache-2.0 */
/* Takes a store's URL apart. Pure. */
#include "base/url.h"

#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "base/str.h"
#include "base/url_rules.h"
#include <stdio.h>

constexpr size_t OPTION_NAME_BYTES = 64;

static const char jdbc[] = "jdbc:";

struct dr_url_part dr_url_next(struct dr_url_part *rest, char separator)
{
    struct dr_url_part first = *rest;
    const char *end = first.at == nullptr ? nullptr : memchr(first.at, separator, first.len);
    if (end == nullptr) {
        *rest = (struct dr_url_part){};
        return first;
    }
    first.len = (size_t)(end - first.at);
    *rest = (struct dr_url_part){end + 1, rest->len - first.len - 1};
    return first;
}

/* The bytes in which an @ can end the login: not those of an option's password. */
static size_t login_bytes(struct dr_url_part text)
{
    const char *options = memchr(text.at, '?', text.len);
    const char *password = options == nullptr ? nullptr : strcasestr(options, "password=");
    return password == nullptr ? text.len : (size_t)(password - text.at);
}

struct dr_url dr_url_split(const char *text, bool has_options)
{
    struct dr_url u = {.path = {text, strlen(text)}};
    const size_t prefix = strncasecmp(text, jdbc, strlen(jdbc)) == 0 ? strlen(jdbc) : 0;
    u.path = (struct dr_url_part){text + prefix, u.path.len - prefix};
    u.scheme = (struct dr_url_part){text, prefix + dr_url_next(&u.path, ':').len};
    if (u.path.at == nullptr || !dr_starts_with(u.path.at, "//")) {
        return u;
    }
    u.path = (struct dr_url_part){u.path.at + 2, u.path.len - 2};
    if (has_options) {
        u.options = u.path;
        u.path = dr_url_next(&u.options, '?');
    }
    const char *at = memrchr(u.path.at, '@', login_bytes(u.path));
    if (at != nullptr) {
        u.password = (struct dr_url_part){u.path.at, (size_t)(at - u.path.at)};
        u.path = (struct dr_url_part){at + 1, u.path.len - u.password.len - 1};
        u.user = dr_url_next(&u.password, ':');
    }
    u.hosts = dr_url_next(&u.path, '/');
    return u;
}

bool dr_url_part_is(struct dr_url_part part, const char *text)
{
    return part.at != nullptr && part.len == strlen(text) && memcmp(part.at, text, part.len) == 0;
}

const char *dr_url_address(struct dr_url_part address, struct dr_url_part *host_out, uint32_t *port)
{
    char digits[8] = "";
    uint64_t number = 0;
    if (address.len > 0 && address.at[0] == '[') {
        (void)dr_url_next(&address, '[');
        *host_out = dr_url_next(&address, ']');
        if (address.at == nullptr || dr_url_next(&address, ':').len > 0) {
            return "the host is malformed";
        }
    } else {
        *host_out = dr_url_next(&address, ':');
    }
    if (address.at == nullptr) {
        return nullptr;
    }
    memcpy(digits, address.at, address.len < sizeof digits ? address.len : 0);
    if (!dr_parse_u64(digits, &number) || number == 0 || number > UINT16_MAX) {
        return "the port is not a number from 1 to 65535";
    }
    *port = (uint32_t)number;
    return nullptr;
}

static bool has_sign(struct dr_url_part part)
{
    return part.at != nullptr && memchr(part.at, '@', part.len) != nullptr;
}

bool dr_url_has_stray_password(const char *text)
{
    struct dr_url u = dr_url_split(text, true);
    struct dr_url_part host;
    uint32_t port = 0;
    while (u.hosts.at != nullptr) {
        if (dr_url_address(dr_url_next(&u.hosts, ','), &host, &port) != nullptr) {
            return true;
        }
    }
    return has_sign(u.options) && (u.path.at == nullptr || has_sign(dr_url_next(&u.options, '=')));
}

enum dr_code dr_url_decode(struct dr_url_part part, char **text, struct dr_err *err)
{
    if (part.at == nullptr) {
        return DR_OK;
    }
    char *copy = dr_strndup(part.at, part.len);
    if (!dr_percent_decode(copy)) {
        explicit_bzero(copy, part.len);
        dr_free(copy);
        return dr_fail(err, DR_INPUT, "the URL has a broken %%-escape; write %%25 for a %% sign");
    }
    dr_free(*text);
    *text = copy;
    return DR_OK;
}

/* The entry after the last one stands for an unknown scheme. */
static struct engine {
    const char *name;
    struct dr_url_rules rules;
} engines[DR_STORES_MAX + 1];
static size_t engine_count;

void dr_url_register(const char *engine, const struct dr_url_rules *rules)
{
    engines[engine_count++] = (struct engine){engine, *rules};
}

static const struct engine *find_engine(struct dr_url_part scheme)
{
    for (size_t i = 0; i < engine_count; i++) {
        const char *schemes = engines[i].rules.schemes;
        for (struct dr_url_part rest = {schemes, strlen(schemes)}; rest.at != nullptr;) {
            const struct dr_url_part own = dr_url_next(&rest, ' ');
            if (own.len == scheme.len && strncasecmp(scheme.at, own.at, own.len) == 0) {
                return &engines[i];
            }
        }
    }
    return &engines[engine_count];
}

struct dr_url_part dr_url_plain_scheme(const char *text)
{
    const char *name = text + (strncasecmp(text, jdbc, strlen(jdbc)) == 0 ? strlen(jdbc) : 0);
    const struct dr_url_part plain = {name, strcspn(name, "+:")};
    return find_engine(plain)->rules.allows_driver ? plain
                                                   : (struct dr_url_part){text, strcspn(text, ":")};
}

const char *dr_url_engine(const char *text)
{
    const struct dr_url_part scheme = dr_url_plain_scheme(text);
    return strchr(scheme.at, ':') == nullptr ? nullptr : find_engine(scheme)->name;
}

const struct dr_url_rules *dr_url_rules(const char *url)
{
    return &(dr_url_engine(url) == nullptr ? &engines[engine_count]
                                           : find_engine(dr_url_plain_scheme(url)))
                ->rules;
}

/* ---- comparing ---- */

bool dr_url_part_equals(struct dr_url_part a, struct dr_url_part b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.at, b.at, a.len) == 0);
}

/* Any other option may choose the server or the database, as host= and socket= do. */
static bool is_about_login(struct dr_url_part option)
{
    static const char *const words[] = {"password", "auth", "ssl", "tls", "timeout", "drover."};
    char name[OPTION_NAME_BYTES];
    const struct dr_url_part part = dr_url_next(&option, '=');
    (void)snprintf(name, sizeof name, "%.*s", (int)part.len, part.at);
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strcasestr(name, words[i]) != nullptr) {
            return true;
        }
    }
    return part.len == 0;
}

static bool has_option(struct dr_url_part options, struct dr_url_part wanted)
{
    while (options.at != nullptr) {
        if (dr_url_part_equals(dr_url_next(&options, '&'), wanted)) {
            return true;
        }
    }
    return false;
}

static bool are_options_among(struct dr_url_part options, struct dr_url_part others)
{
    while (options.at != nullptr) {
        const struct dr_url_part option = dr_url_next(&options, '&');
        if (!is_about_login(option) && !has_option(others, option)) {
            return false;
        }
    }
    return true;
}

bool dr_url_is_same_engine(const char *a, const char *b)
{
    const char *x = dr_url_engine(a);
    const char *y = dr_url_engine(b);
    return x != nullptr && y != nullptr
               ? strcmp(x, y) == 0
               : dr_url_part_equals(dr_url_split(a, true).scheme, dr_url_split(b, true).scheme);
}

/* A file's URL has no options, so the name of its store would count as a part of the path. */
static struct dr_url split_location(const char *text)
{
    struct dr_url u = dr_url_split(text, true);
    const char *name = u.hosts.at == nullptr ? strstr(text, DR_URL_STORE_OPTION) : nullptr;
    if (name != nullptr && u.path.at != nullptr && name > u.path.at) {
        u.path.len = (size_t)(name - 1 - u.path.at);
    }
    return u;
}

bool dr_url_is_same_location(const char *a, const char *b)
{
    const struct dr_url x = split_location(a);
    const struct dr_url y = split_location(b);
    const bool is_user_database = x.path.len == 0 && dr_url_rules(a)->defaults_to_user;
    return dr_url_is_same_engine(a, b) && dr_url_part_equals(x.hosts, y.hosts) &&
           dr_url_part_equals(x.path, y.path) &&
           (!is_user_database || dr_url_part_equals(x.user, y.user)) &&
           are_options_among(x.options, y.options) && are_options_among(y.options, x.options);
}
