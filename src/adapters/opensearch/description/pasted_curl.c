/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a curl command as "Copy as cURL" writes it. Whatever a shell would expand is refused. No
 * message quotes the command, which may contain a login. Pure. */
#include <strings.h>

#include "adapters/opensearch/description/pasted_private.h"

struct command {
    struct dr_str method, url, body;
};

static void dr_auto_command(struct command *c)
{
    dr_str_fini(&c->method);
    dr_str_fini(&c->url);
    dr_str_fini(&c->body);
}

static const char *skip_separators(const char *at)
{
    at = pasted_skip_blanks(at);
    while (dr_starts_with(at, "\\\n")) {
        at = pasted_skip_blanks(at + 2);
    }
    return at;
}

static bool is_escape(const char *at, char quote)
{
    if (at[0] != '\\' || at[1] == '\0' || quote == '\'') {
        return false;
    }
    return quote == '\0' || strchr("\"\\$`\n", at[1]) != nullptr;
}

static bool is_for_shell(char c, char quote)
{
    return quote != '\'' && strchr(quote == '"' ? "$`" : "$`|&;<>()", c) != nullptr;
}

/* Sets `word` to the next word without its quotes, and moves *cursor to the one after it. */
static enum dr_code read_word(const char **cursor, struct dr_str *word, struct dr_err *err)
{
    const char *at = *cursor;
    char quote = '\0';
    dr_str_clear(word);
    for (; *at != '\0' && (quote != '\0' || strchr(PASTED_BLANKS, *at) == nullptr); at++) {
        if (is_escape(at, quote)) {
            at++;
            dr_str_addn(word, at, *at == '\n' ? 0 : 1);
        } else if (*at == quote) {
            quote = '\0';
        } else if (quote == '\0' && (*at == '\'' || *at == '"')) {
            quote = *at;
        } else if (is_for_shell(*at, quote)) {
            return dr_fail(
                err, DR_INPUT,
                "the curl command needs a shell for its %c; give only the request's body", *at);
        } else {
            dr_str_addc(word, *at);
        }
    }
    if (quote != '\0') {
        return dr_fail(err, DR_INPUT, "the curl command has a quote that is not closed");
    }
    *cursor = skip_separators(at);
    return DR_OK;
}

static enum dr_code set_once(struct dr_str *part, const char *value, struct dr_err *err)
{
    if (part->len > 0) {
        return dr_fail(err, DR_INPUT,
                       "the curl command has several URLs, methods or bodies; give one request");
    }
    dr_str_add(part, value);
    return DR_OK;
}

static enum dr_code fail_option(struct dr_err *err)
{
    return dr_fail(err, DR_INPUT,
                   "a curl command may have only a URL, -X, -d and -H Content-Type; remove the "
                   "login and other options, or give only the request's body");
}

static bool is_harmless_header(const char *header)
{
    return strncasecmp(header, "content-type:", strlen("content-type:")) == 0 ||
           dr_starts_with(header, "kbn-xsrf:") || dr_starts_with(header, "osd-xsrf:");
}

/* Stores the option `word` in `c`. Moves *cursor if its value is the next word. */
static enum dr_code read_option(const char *word, const char **cursor, struct command *c,
                                struct dr_err *err)
{
    DR_AUTO(str) struct dr_str value = {};
    const size_t name_bytes = word[1] == '-' ? strlen(word) : strnlen(word, 2);
    DR_AUTO(free) char *name = dr_strndup(word, name_bytes);
    dr_str_add(&value, word + name_bytes);
    if (value.len == 0) {
        DR_TRY(read_word(cursor, &value, err));
    }
    if (dr_is_listed(name, "-X --request")) {
        return set_once(&c->method, dr_str_text(&value), err);
    }
    if (dr_is_listed(name, "-d --data --data-raw --data-binary --json")) {
        return set_once(&c->body, dr_str_text(&value), err);
    }
    if (dr_is_listed(name, "-H --header") && is_harmless_header(dr_str_text(&value))) {
        return DR_OK;
    }
    return fail_option(err);
}

/* curl takes a URL without a scheme for HTTP. */
static enum dr_code set_url(struct command *c, const char *word, struct dr_err *err)
{
    const bool has_scheme = dr_starts_with(word, "http://") || dr_starts_with(word, "https://");
    DR_AUTO(free) char *url = dr_asprintf("%s%s", has_scheme ? "" : "http://", word);
    return set_once(&c->url, url, err);
}

enum dr_code pasted_read_curl(struct pasted_reader *r, const char *text, json_t **out)
{
    DR_AUTO(command) struct command c = {};
    DR_AUTO(str) struct dr_str buffer = {};
    for (const char *at = skip_separators(text + strlen("curl")); *at != '\0';) {
        DR_TRY(read_word(&at, &buffer, r->err));
        const char *word = dr_str_text(&buffer);
        if (word[0] != '-') {
            DR_TRY(set_url(&c, word, r->err));
        } else if (!dr_is_listed(word, "-s -S -sS -k --silent --insecure")) {
            DR_TRY(read_option(word, &at, &c, r->err));
        }
    }
    const char *method = c.method.len > 0 ? c.method.data : "GET";
    return pasted_read_request(r, method, dr_str_text(&c.url), dr_str_text(&c.body), out);
}
