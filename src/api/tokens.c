/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the tokens file, and checks tokens. The file has lines "ROLE:TOKEN" or
 * "ROLE:NAME:TOKEN"; empty lines and lines that start with # are skipped. It may also be JSON:
 * [{"role": "operate", "name": "console", "token": "..."}]. The audit shows the name.
 * ROLE may end with "+rows" and "+holds"; "rows" alone means "read+rows". */
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "api/api_private.h"
#include "base/mem.h"
#include "base/text.h"
#include "base/url.h"

constexpr int TOKENS_MAX = 256;
constexpr int TOKEN_BYTES = 128; /* 127 characters and the NUL */
constexpr int TOKEN_BYTES_MIN = 16;
constexpr int NAME_BYTES = 64;
constexpr size_t FILE_BYTES_MAX = 256 * 1024;

struct token {
    /* Padded with zeros, so that every comparison looks at equally many bytes. */
    unsigned char text[TOKEN_BYTES];
    char name[NAME_BYTES];
    struct dr_grant grant;
};

struct dr_tokens {
    uint32_t count;
    struct token token[TOKENS_MAX];
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER; /* between lookups and a reload */

const char *dr_role_name(enum dr_api_role role)
{
    switch (role) {
    case DR_ROLE_NONE:
        return "none";
    case DR_ROLE_READ:
        return "read";
    case DR_ROLE_OPERATE:
        return "operate";
    case DR_ROLE_ADMIN:
        return "admin";
    case DR_ROLE_ROWS:
        return "rows";
    case DR_ROLE_HOLDS:
        return "holds";
    }
    return "none";
}

static struct dr_grant parse_role(const char *text)
{
    struct dr_grant grant = {.role = DR_ROLE_READ};
    for (struct dr_url_part rest = {text, strlen(text)}; rest.at != nullptr;) {
        const bool is_first = rest.at == text;
        const struct dr_url_part word = dr_url_next(&rest, '+');
        enum dr_api_role role = DR_ROLE_HOLDS;
        while (role != DR_ROLE_NONE && !dr_url_part_is(word, dr_role_name(role))) {
            role--;
        }
        if (role == DR_ROLE_NONE || (role <= DR_ROLE_ADMIN && !is_first)) {
            return (struct dr_grant){.role = DR_ROLE_NONE};
        }
        grant.role = role <= DR_ROLE_ADMIN ? role : grant.role;
        grant.has_rows = grant.has_rows || role == DR_ROLE_ROWS;
        grant.has_holds = grant.has_holds || role == DR_ROLE_HOLDS;
    }
    return grant;
}

/* The characters of a bearer token (RFC 6750). The file format relies on the colon not being
 * one. */
static bool is_token_text(const char *text)
{
    static const char known[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
                                "-._~+/=";
    size_t length = strlen(text);
    return length >= TOKEN_BYTES_MIN && length < TOKEN_BYTES && strspn(text, known) == length;
}

static bool is_name_text(const char *text)
{
    static const char known[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
                                "-._@";
    size_t length = strlen(text);
    return length > 0 && length < NAME_BYTES && strspn(text, known) == length;
}

/* `where` is "tokens:3"; the message never shows a token. */
static enum dr_code add_token(struct dr_tokens *t, const char *where, const char *role,
                              const char *name, const char *text, struct dr_err *err)
{
    struct token *one = &t->token[t->count];
    if (t->count == TOKENS_MAX) {
        return dr_fail(err, DR_INPUT, "%s: more than %d tokens", where, TOKENS_MAX);
    }
    one->grant = parse_role(role);
    if (one->grant.role == DR_ROLE_NONE) {
        return dr_fail(
            err, DR_INPUT,
            "%s: the role must be read, operate or admin, with or without +rows and +holds", where);
    }
    if (!is_token_text(text)) {
        return dr_fail(err, DR_INPUT,
                       "%s: a token has %d to %d characters out of A-Z a-z 0-9 - . _ ~ + / =; "
                       "make one with: openssl rand -hex 24",
                       where, TOKEN_BYTES_MIN, TOKEN_BYTES - 1);
    }
    if (!is_name_text(name)) {
        return dr_fail(err, DR_INPUT,
                       "%s: a name has at most %d characters out of A-Z a-z 0-9 - . _ @", where,
                       NAME_BYTES - 1);
    }
    memset(one->text, 0, sizeof one->text);
    memcpy(one->text, text, strlen(text));
    dr_copy_text(one->name, sizeof one->name, name);
    for (uint32_t i = 0; i < t->count; i++) {
        if (memcmp(t->token[i].text, one->text, TOKEN_BYTES) == 0 ||
            strcmp(t->token[i].name, one->name) == 0) {
            return dr_fail(err, DR_INPUT, "%s: this token or its name \"%s\" appears twice", where,
                           name);
        }
    }
    t->count++;
    return DR_OK;
}

static enum dr_code add_line(struct dr_tokens *t, const char *where, unsigned number, char *line,
                             struct dr_err *err)
{
    char made[NAME_BYTES];
    char *first = strchr(line, ':');
    if (first == nullptr) {
        return dr_fail(err, DR_INPUT, "%s: expected ROLE:TOKEN or ROLE:NAME:TOKEN", where);
    }
    *first++ = '\0';
    char *second = strchr(first, ':');
    if (second == nullptr) {
        (void)snprintf(made, sizeof made, "%.16s-%u", line, number);
        return add_token(t, where, line, made, first, err);
    }
    *second++ = '\0';
    return add_token(t, where, line, first, second, err);
}

static enum dr_code parse_lines(struct dr_tokens *t, const char *path, char *text,
                                struct dr_err *err)
{
    char where[API_TEXT_BYTES];
    unsigned number = 0;
    for (char *line = text; line != nullptr;) {
        char *end = strchr(line, '\n');
        if (end != nullptr) {
            *end++ = '\0';
        }
        line += strspn(line, " \t");
        (void)snprintf(where, sizeof where, "%.400s:%u", path, ++number);
        if (line[0] != '\0' && line[0] != '#') {
            DR_TRY(add_line(t, where, number, line, err));
        }
        line = end;
    }
    return DR_OK;
}

static enum dr_code parse_json(struct dr_tokens *t, const char *path, const char *text,
                               struct dr_err *err)
{
    char where[API_TEXT_BYTES];
    DR_AUTO(json) json_t *list = nullptr;
    DR_TRY(dr_json_parse(path, text, strlen(text), &list, err));
    for (size_t i = 0; i < json_array_size(list); i++) {
        json_t *item = json_array_get(list, i);
        const char *role = "";
        const char *name = "";
        const char *token = "";
        struct dr_jr r;
        (void)snprintf(where, sizeof where, "%.400s[%zu]", path, i);
        dr_jr_init(&r, item, where, err);
        (void)dr_jr_string(&r, "role", true, &role);
        (void)dr_jr_string(&r, "name", true, &name);
        (void)dr_jr_string(&r, "token", true, &token);
        DR_TRY(dr_jr_finish(&r));
        DR_TRY(add_token(t, where, role, name, token, err));
    }
    return DR_OK;
}

enum dr_code dr_tokens_load(const char *path, struct dr_tokens **out, struct dr_err *err)
{
    char *text = nullptr;
    *out = nullptr;
    enum dr_code rc = dr_text_load_private(path, FILE_BYTES_MAX, &text, err);
    if (rc != DR_OK) {
        dr_wrap(err, "tokens file");
        return rc;
    }
    const size_t bytes = strlen(text);
    struct dr_tokens *t = dr_calloc(1, sizeof *t);
    if (text[strspn(text, " \t\n")] == '[') {
        rc = parse_json(t, path, text, err);
    } else {
        rc = parse_lines(t, path, text, err);
    }
    if (rc == DR_OK && t->count == 0) {
        rc = dr_fail(err, DR_INPUT, "tokens file %s: holds no token, so nobody could do anything",
                     path);
    }
    explicit_bzero(text, bytes);
    dr_free(text);
    if (rc != DR_OK) {
        dr_tokens_destroy(t);
        return rc;
    }
    *out = t;
    return DR_OK;
}

struct dr_tokens *dr_tokens_of_owner(const char *token)
{
    struct dr_tokens *t = dr_calloc(1, sizeof *t);
    t->count = 1;
    t->token[0] = (struct token){
        .name = "owner", .grant = {.role = DR_ROLE_ADMIN, .has_rows = true, .has_holds = true}};
    memcpy(t->token[0].text, token, strnlen(token, TOKEN_BYTES - 1));
    return t;
}

enum dr_code dr_tokens_reload(struct dr_tokens *t, const char *path, struct dr_err *err)
{
    struct dr_tokens *fresh = nullptr;
    DR_TRY(dr_tokens_load(path, &fresh, err));
    (void)pthread_mutex_lock(&mutex);
    *t = *fresh;
    (void)pthread_mutex_unlock(&mutex);
    dr_tokens_destroy(fresh);
    return DR_OK;
}

void dr_tokens_destroy(struct dr_tokens *t)
{
    if (t != nullptr) {
        explicit_bzero(t, sizeof *t);
        dr_free(t);
    }
}

bool dr_tokens_have_senders(const struct dr_tokens *t)
{
    for (uint32_t i = 0; t != nullptr && i < t->count; i++) {
        const struct dr_grant *g = &t->token[i].grant;
        if (g->role == DR_ROLE_OPERATE || (g->role == DR_ROLE_READ && g->has_holds)) {
            return true;
        }
    }
    return false;
}

/* 0 when equal. No branch depends on the bytes. */
static unsigned differ(const unsigned char *a, const unsigned char *b)
{
    volatile unsigned char sum = 0;
    for (size_t i = 0; i < TOKEN_BYTES; i++) {
        sum = (unsigned char)(sum | (a[i] ^ b[i]));
    }
    return sum;
}

bool dr_token_is(const char *expected, const char *given)
{
    unsigned char a[TOKEN_BYTES] = {};
    unsigned char b[TOKEN_BYTES] = {};
    size_t wanted = strnlen(expected, TOKEN_BYTES);
    size_t length = strnlen(given, TOKEN_BYTES);
    if (wanted == 0 || wanted == TOKEN_BYTES || length == 0 || length == TOKEN_BYTES) {
        return false;
    }
    memcpy(a, expected, wanted);
    memcpy(b, given, length);
    bool is = differ(a, b) == 0;
    explicit_bzero(a, sizeof a);
    explicit_bzero(b, sizeof b);
    return is;
}

struct dr_grant dr_tokens_find(const struct dr_tokens *t, const char *token, char *name,
                               size_t name_bytes)
{
    struct dr_grant grant = {.role = DR_ROLE_NONE};
    unsigned char padded[TOKEN_BYTES] = {};
    uint32_t at = TOKENS_MAX;
    size_t length = strnlen(token, TOKEN_BYTES);
    if (length == 0 || length == TOKEN_BYTES) {
        return grant;
    }
    memcpy(padded, token, length);
    (void)pthread_mutex_lock(&mutex);
    for (uint32_t i = 0; i < t->count; i++) { /* no early exit, to keep the time constant */
        at = differ(padded, t->token[i].text) == 0 ? i : at;
    }
    explicit_bzero(padded, sizeof padded);
    if (at < TOKENS_MAX) {
        dr_copy_text(name, name_bytes, t->token[at].name);
        grant = t->token[at].grant;
    }
    (void)pthread_mutex_unlock(&mutex);
    return grant;
}
