/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses between JSON and YAML, and finds the line of a key for messages. Any thread. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "base/secret.h"
#include "base/str.h"
#include "base/text.h"
#include "base/words.h"
#include "base/yaml_private.h"

constexpr size_t SHOWN_BYTES = 100;

static bool has_ending(const char *name, const char *ending)
{
    const char *dot = strrchr(name, '.');
    return dot != nullptr && strcasecmp(dot, ending) == 0;
}

/* Broken JSON is often valid YAML with another meaning, so it must not get a second chance. */
static bool must_be_json(const char *name, const char *text)
{
    if (has_ending(name, ".yaml") || has_ending(name, ".yml")) {
        return false;
    }
    text += strspn(text, " \t\n");
    return has_ending(name, ".json") || text[0] == '\0' || strchr("[/`", text[0]) != nullptr ||
           (text[0] == '{' && !isalpha((unsigned char)text[1 + strspn(text + 1, " \t\n")]));
}

static enum dr_code read_text(struct dr_yaml *d, const char *text, bool is_trusted,
                              struct dr_err *err)
{
    struct dr_err json_err = {};
    const enum dr_code rc =
        dr_json_parse_upto(d->name, text, strlen(text), SIZE_MAX, &d->root, &json_err);
    if (rc == DR_OK) {
        d->json_text = dr_strdup(text);
        return DR_OK;
    }
    return rc != DR_INPUT || must_be_json(d->name, text) ? dr_fail_as(err, rc, &json_err)
                                                         : dr_yaml_read(d, text, is_trusted, err);
}

static enum dr_code parse(const char *name, const char *text, bool is_trusted, struct dr_yaml **out,
                          struct dr_err *err)
{
    struct dr_yaml *d = dr_calloc(1, sizeof *d);
    *out = nullptr;
    d->name = dr_strdup(name);
    const enum dr_code rc = read_text(d, text, is_trusted, err);
    if (rc != DR_OK) {
        dr_yaml_destroy(d);
        return rc;
    }
    *out = d;
    return DR_OK;
}

static _Atomic bool expects_requests;

void dr_yaml_expect_requests(void)
{
    expects_requests = true;
}

enum dr_code dr_yaml_parse(const char *name, const char *text, struct dr_yaml **out,
                           struct dr_err *err)
{
    return parse(name, text, !expects_requests, out, err);
}

enum dr_code dr_yaml_load(const char *path, size_t bytes_max, struct dr_yaml **out,
                          struct dr_err *err)
{
    DR_AUTO(free) char *text = nullptr;
    *out = nullptr;
    enum dr_code rc = dr_text_load(path, bytes_max, &text, err);
    if (rc == DR_REFUSED) {
        return dr_fail(err, DR_INPUT, "%s: file of more than %zu bytes", dr_text_source(path),
                       bytes_max);
    }
    DR_TRY(rc);
    return parse(dr_text_source(path), text, true, out, err);
}

void dr_yaml_destroy(struct dr_yaml *d)
{
    if (d != nullptr) {
        json_decref(d->root);
        json_decref(d->position);
        dr_free(d->json_text);
        dr_free(d->name);
        dr_free(d);
    }
}

json_t *dr_yaml_root(const struct dr_yaml *d)
{
    return d->root;
}

const char *dr_yaml_name(const struct dr_yaml *d)
{
    return d->name;
}

bool dr_yaml_is_json(const struct dr_yaml *d)
{
    return d->json_text != nullptr;
}

/* Walks a text that jansson has accepted. */
struct scanner {
    const char *at;
    size_t line;
};

static void skip_separators(struct scanner *s)
{
    for (; *s->at != '\0' && strchr(" \t\r\n,:", *s->at) != nullptr; s->at++) {
        s->line += *s->at == '\n';
    }
}

static void skip_scalar(struct scanner *s)
{
    if (*s->at != '"') {
        s->at += strcspn(s->at, " \t\r\n,]}");
        return;
    }
    for (s->at++; *s->at != '"'; s->at++) {
        s->at += *s->at == '\\';
    }
    s->at++;
}

/* The inside of the next value's place. */
static json_t *scan_inside(struct scanner *s)
{
    const bool is_object = *s->at == '{';
    if (!is_object && *s->at != '[') {
        skip_scalar(s);
        return json_null();
    }
    json_t *inside = is_object ? json_object() : json_array();
    s->at++;
    for (skip_separators(s); *s->at != '}' && *s->at != ']'; skip_separators(s)) {
        const struct scanner start = *s;
        if (!is_object) {
            (void)json_array_append_new(inside, position_create(start.line, scan_inside(s)));
            continue;
        }
        skip_scalar(s);
        json_t *key = json_loadb(start.at, (size_t)(s->at - start.at), JSON_DECODE_ANY, nullptr);
        skip_separators(s);
        (void)json_object_set_new(inside, json_string_value(key),
                                  position_create(start.line, scan_inside(s)));
        json_decref(key);
    }
    s->at++;
    return inside;
}

/* A position in the document: the deepest place found so far, and the way to it as text. */
struct cursor {
    const json_t *position;
    struct dr_str path;
};

/* Moves to a key, or with NULL to the item `index`. The path grows even if there is no such place.
 */
static void step(struct cursor *c, const char *key, size_t index)
{
    char shown[SHOWN_BYTES];
    const json_t *inside = position_inside(c->position);
    const json_t *next =
        key != nullptr ? json_object_get(inside, key) : json_array_get(inside, index);
    c->position = next != nullptr ? next : c->position;
    if (key != nullptr) {
        dr_str_addf(&c->path, "%s%s", c->path.len > 0 ? "." : "",
                    dr_json_show(key, shown, sizeof shown));
    } else {
        dr_str_addf(&c->path, "[%zu]", index);
    }
}

struct way {
    const struct way *up;
    const char *key;
    size_t index;
};

static void follow(struct cursor *c, const struct way *way)
{
    if (way != nullptr) {
        follow(c, way->up);
        step(c, way->key, way->index);
    }
}

/* Readers go through policies or places in order, so the search resumes at the last one. */
static bool search(struct dr_yaml *d, json_t *from, const json_t *node, const struct way *way,
                   struct cursor *c)
{
    if (from == node) {
        follow(c, way);
        return true;
    }
    struct way next = {.up = way};
    for (; next.index < json_array_size(from); next.index++) {
        if (search(d, json_array_get(from, next.index), node, &next, c)) {
            return true;
        }
    }
    const bool is_second = way != nullptr && way->up == nullptr;
    void *at = is_second ? json_object_iter_at(from, d->last_member) : nullptr;
    for (size_t left = json_object_size(from); left > 0; left--) {
        at = at != nullptr ? at : json_object_iter(from);
        next.key = json_object_iter_key(at);
        if (search(d, json_object_iter_value(at), node, &next, c)) {
            if (is_second) {
                dr_copy_text(d->last_member, sizeof d->last_member, next.key);
            }
            return true;
        }
        at = json_object_iter_next(from, at);
    }
    return false;
}

static void cursor_init(struct cursor *c, struct dr_yaml *d, const json_t *node, const char *key)
{
    if (d->position == nullptr) {
        struct scanner s = {.at = d->json_text, .line = 1};
        skip_separators(&s);
        const size_t line = s.line;
        d->position = position_create(line, scan_inside(&s));
    }
    c->position = d->position;
    dr_str_init(&c->path);
    if (node != nullptr) {
        (void)search(d, d->root, node, nullptr, c);
    }
    if (key != nullptr) {
        step(c, key, 0);
    }
}

/* Releases the cursor. */
static enum dr_code fail_at(const struct dr_yaml *d, struct cursor *c, enum dr_code code,
                            const char *what, struct dr_err *err)
{
    (void)dr_fail(err, code, "%s:%u: %s%s%s", d->name, position_line(c->position),
                  dr_str_text(&c->path), c->path.len > 0 ? ": " : "", what);
    dr_str_fini(&c->path);
    return dr_at_line(err, position_line(c->position), code);
}

enum dr_code dr_yaml_fail(struct dr_yaml *d, const json_t *node, const char *key,
                          struct dr_err *err, const char *fmt, ...)
{
    char what[DR_ERR_BYTES];
    struct cursor c;
    va_list args;
    va_start(args, fmt);
    (void)dr_secret_vformat(what, sizeof what, fmt, args);
    va_end(args);
    cursor_init(&c, d, node, key);
    return fail_at(d, &c, DR_INPUT, what, err);
}

/* The longest key at the cursor that `text` begins with, followed by one of `ends`. Keys may hold
 * dots, so the text cannot be split first. */
static const char *key_at(const struct cursor *c, const char *text, const char *ends)
{
    json_t *inside = position_inside(c->position);
    const char *best = nullptr;
    for (void *at = json_object_iter(inside); at != nullptr;
         at = json_object_iter_next(inside, at)) {
        const char *key = json_object_iter_key(at);
        const size_t length = strlen(key);
        if (length > 0 && strncmp(text, key, length) == 0 &&
            strchr(ends, text[length]) != nullptr && (best == nullptr || length > strlen(best))) {
            best = key;
        }
    }
    return best;
}

/* Follows the path that `text` begins with, such as ".tuning.windows[2]: ", and returns the rest.
 */
static const char *follow_text(struct cursor *c, const char *text)
{
    for (;;) {
        char *end = nullptr;
        const size_t skipped = text[0] == '.' ? 1 : dr_starts_with(text, ": ") ? 2 : 0;
        const char *key = skipped > 0 ? key_at(c, text + skipped, ".[:") : nullptr;
        const size_t index = text[0] == '[' ? strtoul(text + 1, &end, 10) : 0;
        if (key != nullptr) {
            step(c, key, 0);
            text += skipped + strlen(key);
        } else if (end != nullptr && *end == ']') {
            step(c, nullptr, index);
            text = end + 1;
        } else {
            break;
        }
    }
    if (text[0] == '.') { /* a key that the file does not have */
        const size_t length = strcspn(text, ": ");
        const size_t dot = c->path.len == 0;
        dr_str_addn(&c->path, text + dot, length - dot);
        text += length;
    }
    return text + strspn(text, ": ");
}

/* Moves to the line of the first text that a message quotes, if that is a key at the cursor or the
 * value of one: unknown key "tabel", or no store is named "shpo". */
static void point_at_quoted(struct cursor *c, const json_t *object, const char *what)
{
    const char *quote = strchr(what, '"');
    const char *found = quote != nullptr ? key_at(c, quote + 1, "\"") : nullptr;
    DR_JSON_MEMBERS (key, value, object) {
        const size_t length = json_string_length(value);
        if (found == nullptr && quote != nullptr && length > 0 &&
            strncmp(quote + 1, json_string_value(value), length) == 0 && quote[1 + length] == '"') {
            found = key;
        }
    }
    const json_t *position = json_object_get(position_inside(c->position), found);
    c->position = position != nullptr ? position : c->position;
}

void dr_yaml_locate(struct dr_yaml *d, const json_t *node, const char *name, struct dr_err *err)
{
    if (d == nullptr || err == nullptr || err->code == DR_OK || err->code == DR_NOMEM) {
        return;
    }
    struct cursor c;
    const char *what = err->msg;
    const size_t length = strlen(name);
    cursor_init(&c, d, node, nullptr);
    if (strncmp(what, name, length) == 0 && strchr(".[:", what[length]) != nullptr) {
        what = follow_text(&c, what + length);
    }
    point_at_quoted(&c, node != nullptr ? node : d->root, what);
    (void)fail_at(d, &c, err->code, what, err);
}
