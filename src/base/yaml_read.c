/* SPDX-License-Identifier: Apache-2.0 */
/* Builds values and their places from libyaml's events. No message quotes a value, which may be a
 * password. No state; any thread. */
#include <string.h>
#include <yaml.h>

#include "base/cost.h"
#include "base/mem.h"
#include "base/set.h"
#include "base/words.h"
#include "base/yaml_private.h"

constexpr size_t VALUE_BYTES = 32;
constexpr size_t SHOWN_BYTES = 64;
/* The memory of a value with its place, and of the copy for each byte that an alias counts. */
constexpr size_t SCALAR_COST_BYTES = 280;
constexpr size_t COLLECTION_COST_BYTES = 600;
constexpr size_t ALIAS_COST_BYTES = 16;

struct reader {
    yaml_parser_t parser;
    yaml_event_t event; /* the current one */
    const char *name, *text;
    json_t *anchors;    /* name: [value, inside, bytes, height], and then sql if it has one */
    size_t bytes;       /* of all values so far, with aliases expanded */
    size_t alias_bytes; /* the part of it that aliases added */
    size_t alias_bytes_max;
    bool is_in_set;     /* every text below a job's key "set" is SQL */
    unsigned job_depth; /* of the keys of jobs, below the current key of the root */
    struct dr_err *err;
};

struct node {
    json_t *value, *inside;
    json_t *sql;     /* from dr_yaml_unfold_sql, or NULL */
    unsigned height; /* levels of objects and lists in it */
};

static void node_fini(struct node *n)
{
    json_decref(n->value);
    json_decref(n->inside);
    json_decref(n->sql);
    *n = (struct node){};
}

static enum dr_code refuse_at(const struct reader *r, yaml_mark_t mark, const char *what,
                              const char *more)
{
    const size_t line = mark.line + 1;
    (void)dr_fail(r->err, DR_INPUT, "%s:%zu:%zu: %s%s", r->name, line, mark.column + 1, what, more);
    return dr_at_line(r->err, (unsigned)line, DR_INPUT);
}

static enum dr_code refuse(const struct reader *r, const char *what)
{
    return refuse_at(r, r->event.start_mark, what, "");
}

static enum dr_code refuse_key(const struct reader *r, const yaml_event_t *key, const char *what)
{
    char shown[SHOWN_BYTES];
    (void)dr_json_show((const char *)key->data.scalar.value, shown, sizeof shown);
    DR_AUTO(free) char *subject = dr_asprintf("key \"%s\" ", shown);
    return refuse_at(r, key->start_mark, subject, what);
}

static const char *line_at(const char *text, size_t line)
{
    for (; line > 0 && strchr(text, '\n') != nullptr; line--) {
        text = strchr(text, '\n') + 1;
    }
    return text;
}

static const char *likely_cause(const struct reader *r)
{
    static const struct {
        const char *sign, *cause;
    } causes[] = {
        {"alphabetic or numeric", "; put a value that begins with * or & in quotes"},
        {"mapping values are not",
         "; check the indentation, and put a value with \": \" in quotes"},
        {"cannot start any token", "; put a value that begins with @, % or ` in quotes"},
        {"unknown escape", "; use single quotes around a value with a backslash"},
        {"end of stream", "; a closing quote is missing"},
        {"expected key", "; check the indentation, and that quotes enclose the whole value"},
        {"expected ':'", "; write a colon and a space after the key"},
    };
    const char *line = line_at(r->text, r->parser.problem_mark.line);
    if (line[strspn(line, " ")] == '\t') {
        return "; indent with spaces, not tabs";
    }
    const char *before =
        line_at(r->text, r->parser.problem_mark.line - (r->parser.problem_mark.line > 0));
    if (memmem(before, (size_t)(line - before) + strcspn(line, "\n"), "\xc2\xa0", 2) != nullptr) {
        return "; this line or the one before has a no-break space, write a plain one";
    }
    if (dr_starts_with(line, "```")) {
        return "; remove the Markdown fence";
    }
    for (size_t i = 0; i < sizeof causes / sizeof causes[0]; i++) {
        if (strstr(r->parser.problem, causes[i].sign) != nullptr) {
            return causes[i].cause;
        }
    }
    return "";
}

static enum dr_code refuse_syntax(const struct reader *r)
{
    const yaml_parser_t *p = &r->parser;
    if (p->error == YAML_MEMORY_ERROR || p->problem == nullptr) {
        return dr_fail_nomem(r->err);
    }
    if (p->error == YAML_READER_ERROR) { /* it has an offset instead of a mark */
        yaml_mark_t mark = {};
        for (size_t i = 0; i < p->problem_offset && r->text[i] != '\0'; i++) {
            mark.column = r->text[i] == '\n' ? 0 : mark.column + 1;
            mark.line += r->text[i] == '\n';
        }
        return refuse_at(r, mark, p->problem, "; save the file as UTF-8 text");
    }
    /* An open quote or a key without a colon is only noticed on a later line. */
    const bool is_late = p->error == YAML_SCANNER_ERROR && p->context != nullptr &&
                         (strstr(p->problem, "end of stream") != nullptr ||
                          strstr(p->problem, "expected ':'") != nullptr);
    return refuse_at(r, is_late ? p->context_mark : p->problem_mark, p->problem, likely_cause(r));
}

static enum dr_code advance(struct reader *r)
{
    yaml_event_delete(&r->event);
    return yaml_parser_parse(&r->parser, &r->event) ? DR_OK : refuse_syntax(r);
}

static bool is_plain(const yaml_event_t *e, const char *text)
{
    return e->type == YAML_SCALAR_EVENT && e->data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
           e->data.scalar.tag == nullptr &&
           (text == nullptr || strcmp((const char *)e->data.scalar.value, text) == 0);
}

/* A tag that was ignored would turn `where: ! deleted` into its opposite. */
static enum dr_code check_tag(const struct reader *r, const yaml_char_t *tag, const char *allowed)
{
    return tag == nullptr || strcmp((const char *)tag, allowed) == 0
               ? DR_OK
               : refuse(r, "tags are not supported; put a value that begins with ! in quotes");
}

static enum dr_code check_scalar(struct reader *r)
{
    const yaml_event_t *e = &r->event;
    if (strlen((const char *)e->data.scalar.value) != e->data.scalar.length) {
        return refuse(r, "a text cannot hold a NUL character");
    }
    r->bytes += e->data.scalar.length;
    return check_tag(r, e->data.scalar.tag, YAML_STR_TAG);
}

static json_t *read_as_sql(const struct reader *r, const char *text)
{
    const yaml_event_t *e = &r->event;
    if (e->start_mark.line == e->end_mark.line ||
        e->data.scalar.style == YAML_LITERAL_SCALAR_STYLE ||
        (strstr(text, "--") == nullptr && strchr(text, '#') == nullptr)) {
        return nullptr;
    }
    const char *source = line_at(r->text, e->start_mark.line);
    for (size_t column = 0; column < e->start_mark.column && *source != '\0';) {
        column += (*++source & 0xc0) != 0x80;
    }
    return dr_yaml_unfold_sql(source, text);
}

static enum dr_code read_scalar(struct reader *r, struct node *out)
{
    const char *text = (const char *)r->event.data.scalar.value;
    DR_TRY(check_scalar(r));
    const bool is_unquoted = is_plain(&r->event, nullptr);
    out->value = is_unquoted ? dr_yaml_plain_value(text) : json_string(text);
    out->inside = is_unquoted ? json_string(text) : json_null();
    out->sql = read_as_sql(r, text);
    if (r->is_in_set && out->sql != nullptr &&
        json_string_set(out->value, json_string_value(out->sql)) != 0) {
        return refuse(r, "an SQL comment in lines that YAML joins; begin the text with |");
    }
    return out->value == nullptr || out->inside == nullptr ? dr_fail_text(r->err) : DR_OK;
}

static enum dr_code check_depth(const struct reader *r, unsigned depth)
{
    if (depth <= DR_JSON_DEPTH_MAX) {
        return DR_OK;
    }
    DR_AUTO(free) char *what = dr_asprintf("nested deeper than %d levels", DR_JSON_DEPTH_MAX);
    return refuse(r, what);
}

/* The value is shared until the whole text is read, so that refusing a huge expansion is cheap. */
static enum dr_code read_alias(struct reader *r, unsigned depth, struct node *out)
{
    const json_t *anchor = json_object_get(r->anchors, (const char *)r->event.data.alias.anchor);
    if (anchor == nullptr) {
        return refuse(r, "no complete anchor of this name stands before the alias; put a value "
                         "that begins with * in quotes");
    }
    const size_t bytes = (size_t)json_integer_value(json_array_get(anchor, 2));
    r->bytes += bytes;
    r->alias_bytes += bytes;
    if (r->alias_bytes > r->alias_bytes_max) {
        DR_AUTO(free)
        char *what = dr_asprintf("aliases expand to more than %zu bytes", r->alias_bytes_max);
        return refuse(r, what);
    }
    out->value = json_incref(json_array_get(anchor, 0));
    out->inside = json_incref(json_array_get(anchor, 1));
    out->sql = json_incref(json_array_get(anchor, 4));
    out->height = (unsigned)json_integer_value(json_array_get(anchor, 3));
    return check_depth(r, depth + out->height);
}

static enum dr_code read_node(struct reader *r, unsigned depth, struct node *out);

static void raise_height(struct node *parent, unsigned height)
{
    parent->height = height > parent->height ? height : parent->height;
}

static enum dr_code read_item(struct reader *r, unsigned depth, struct node *list)
{
    const size_t line = r->event.start_mark.line + 1;
    struct node item = {};
    enum dr_code rc = read_node(r, depth, &item);
    if (rc == DR_OK && (json_array_append(list->value, item.value) != 0 ||
                        json_array_append_new(
                            list->inside, position_create(line, json_incref(item.inside))) != 0)) {
        rc = dr_fail_text(r->err);
    }
    raise_height(list, item.height + 1);
    node_fini(&item);
    return rc;
}

/* `<<`: adds the keys that the object lacks, from one object or from a list of them. */
static enum dr_code merge(struct reader *r, const yaml_event_t *key, const struct node *from,
                          struct node *object)
{
    const bool is_list = json_is_array(from->value);
    for (size_t i = 0; i < (is_list ? json_array_size(from->value) : 1); i++) {
        json_t *value = is_list ? json_array_get(from->value, i) : from->value;
        json_t *inside = is_list ? position_inside(json_array_get(from->inside, i)) : from->inside;
        if (!json_is_object(value)) {
            return refuse_key(r, key, "takes an alias of a mapping, or a list of such aliases");
        }
        if (json_object_update_missing(object->value, value) != 0 ||
            json_object_update_missing(object->inside, inside) != 0) {
            return dr_fail_text(r->err);
        }
    }
    raise_height(object, from->height - is_list);
    return DR_OK;
}

static enum dr_code add_pair(struct reader *r, const yaml_event_t *key, const struct node *value,
                             struct node *object)
{
    const char *name = (const char *)key->data.scalar.value;
    raise_height(object, value->height + 1);
    const bool is_sql = value->sql != nullptr && strcmp(name, "where") == 0;
    if (is_sql && !json_is_string(value->sql)) {
        return refuse_key(r, key, "has a comment in lines that YAML joins; write \"where: |\"");
    }
    return json_object_set(object->value, name, is_sql ? value->sql : value->value) != 0 ||
                   json_object_set_new(
                       object->inside, name,
                       position_create(key->start_mark.line + 1,
                                       is_sql ? json_null() : json_incref(value->inside))) != 0
               ? dr_fail_text(r->err)
               : DR_OK;
}

/* `written` holds the keys that the object has itself, as opposed to merged ones. */
static enum dr_code read_pair(struct reader *r, unsigned depth, bool is_flow,
                              struct dr_set *written, struct node *object)
{
    if (r->event.type != YAML_SCALAR_EVENT) {
        return refuse(r, "a key must be text; put a value that begins with { or [ in quotes");
    }
    DR_TRY(check_scalar(r));
    struct node value = {};
    yaml_event_t key = r->event;
    const char *name = (const char *)key.data.scalar.value;
    memset(&r->event, 0, sizeof r->event);
    enum dr_code rc = DR_OK;
    if (dr_starts_with(name, "\xc2\xa0") && is_plain(&key, nullptr)) {
        rc = refuse_key(r, &key, "is indented with a no-break space; write a plain one");
        goto out;
    }
    rc = dr_set_add_text(written, name) ? advance(r) : refuse_key(r, &key, "is given twice");
    if (rc != DR_OK) {
        goto out;
    }
    /* {status:old} would be the key "status:old" with null, which as a filter matches anything. */
    if (is_flow && is_plain(&r->event, "")) {
        rc = refuse_at(r, key.start_mark, "a key has no value",
                       "; write a space after the colon, and put a value with a comma in quotes");
        goto out;
    }
    const bool was_in_set = r->is_in_set;
    if (depth == 1) {
        const bool is_shared = strcmp(name, "defaults") == 0 || dr_starts_with(name, "x-");
        r->job_depth = strcmp(name, "policies") == 0 ? 3 : 1U + is_shared;
    }
    r->is_in_set |= depth == r->job_depth && strcmp(name, "set") == 0;
    rc = read_node(r, depth, &value);
    r->is_in_set = was_in_set;
    if (rc == DR_OK) {
        rc = is_plain(&key, "<<") ? merge(r, &key, &value, object)
                                  : add_pair(r, &key, &value, object);
    }
out:
    node_fini(&value);
    yaml_event_delete(&key);
    return rc;
}

static enum dr_code read_collection(struct reader *r, unsigned depth, struct node *out)
{
    const bool is_list = r->event.type == YAML_SEQUENCE_START_EVENT;
    const bool is_flow = !is_list && r->event.data.mapping_start.style == YAML_FLOW_MAPPING_STYLE;
    DR_TRY(is_list ? check_tag(r, r->event.data.sequence_start.tag, YAML_SEQ_TAG)
                   : check_tag(r, r->event.data.mapping_start.tag, YAML_MAP_TAG));
    DR_AUTO(set) struct dr_set written = {};
    out->value = is_list ? json_array() : json_object();
    out->inside = is_list ? json_array() : json_object();
    out->height = 1;
    DR_TRY(check_depth(r, depth + 1));
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && (rc = advance(r)) == DR_OK &&
           r->event.type != (is_list ? YAML_SEQUENCE_END_EVENT : YAML_MAPPING_END_EVENT)) {
        rc = is_list ? read_item(r, depth + 1, out)
                     : read_pair(r, depth + 1, is_flow, &written, out);
    }
    return rc;
}

/* Reads from the current event to the node's last one. The caller releases *out in any case. */
static enum dr_code read_node(struct reader *r, unsigned depth, struct node *out)
{
    const yaml_event_t *e = &r->event;
    if (e->type == YAML_ALIAS_EVENT) {
        return read_alias(r, depth, out);
    }
    const yaml_char_t *given = e->type == YAML_SCALAR_EVENT ? e->data.scalar.anchor
                               : e->type == YAML_SEQUENCE_START_EVENT
                                   ? e->data.sequence_start.anchor
                                   : e->data.mapping_start.anchor;
    DR_AUTO(free) char *anchor = given == nullptr ? nullptr : dr_strdup((const char *)given);
    const size_t bytes_before = r->bytes;
    r->bytes += VALUE_BYTES;
    DR_TRY(e->type == YAML_SCALAR_EVENT ? read_scalar(r, out) : read_collection(r, depth, out));
    if (anchor != nullptr) {
        DR_TRY(dr_json_set(r->anchors, anchor,
                           json_pack("[OOIiO*]", out->value, out->inside,
                                     (json_int_t)(r->bytes - bytes_before), (int)out->height,
                                     out->sql),
                           r->err));
    }
    return DR_OK;
}

/* Empty documents, such as a final "---", are skipped. Without any other, the root is null. */
static enum dr_code read_stream(struct reader *r, struct node *root, size_t *line_out)
{
    enum dr_code rc;
    while ((rc = advance(r)) == DR_OK && r->event.type != YAML_STREAM_END_EVENT) {
        const yaml_event_type_t type = r->event.type;
        if (type == YAML_STREAM_START_EVENT || type == YAML_DOCUMENT_START_EVENT ||
            type == YAML_DOCUMENT_END_EVENT || is_plain(&r->event, "")) {
            continue;
        }
        if (root->value != nullptr) {
            return refuse(r, "a second document begins here; a file holds only one");
        }
        *line_out = r->event.start_mark.line + 1;
        DR_TRY(read_node(r, 0, root));
    }
    if (root->value == nullptr) {
        *root = (struct node){.value = json_null(), .inside = json_null()};
    }
    return rc;
}

/* Builds nothing. Stops at a mistake, which the reader reports. */
static uint64_t estimate_cost(const char *text)
{
    yaml_parser_t parser;
    yaml_event_t e;
    uint64_t sum = 0;
    int depth = 0;
    if (!yaml_parser_initialize(&parser)) {
        dr_mem_exit();
    }
    yaml_parser_set_encoding(&parser, YAML_UTF8_ENCODING);
    yaml_parser_set_input_string(&parser, (const unsigned char *)text, strlen(text));
    while (depth <= DR_JSON_DEPTH_MAX && yaml_parser_parse(&parser, &e) &&
           e.type != YAML_NO_EVENT) {
        if (e.type == YAML_SEQUENCE_START_EVENT || e.type == YAML_MAPPING_START_EVENT) {
            depth++;
            sum += COLLECTION_COST_BYTES;
        } else if (e.type == YAML_SEQUENCE_END_EVENT || e.type == YAML_MAPPING_END_EVENT) {
            depth--;
        } else {
            sum += SCALAR_COST_BYTES;
        }
        yaml_event_delete(&e);
    }
    yaml_parser_delete(&parser);
    return sum;
}

enum dr_code dr_yaml_read(struct dr_yaml *d, const char *text, bool is_trusted, struct dr_err *err)
{
    const size_t length = strlen(text);
    const uint64_t limit = dr_cost_limit(length, DR_COST_DENSE);
    if (!is_trusted && estimate_cost(text) > limit) {
        return dr_fail(err, DR_INPUT, "%s: has too many values for YAML; write it as JSON",
                       d->name);
    }
    /* A block of text at the end reads the same with and without a final line end. */
    DR_AUTO(free)
    char *whole = dr_asprintf("%s%s", text, length > 0 && text[length - 1] == '\n' ? "" : "\n");
    struct reader r = {.name = d->name,
                       .text = whole,
                       .anchors = json_object(),
                       .alias_bytes_max = is_trusted ? DR_YAML_ALIAS_BYTES_MAX
                                                     : (size_t)(limit / ALIAS_COST_BYTES),
                       .err = err};
    struct node root = {};
    size_t line = 1;
    enum dr_code rc = DR_OK;
    if (!yaml_parser_initialize(&r.parser)) {
        rc = dr_fail_nomem(err);
        goto out;
    }
    yaml_parser_set_encoding(&r.parser, YAML_UTF8_ENCODING);
    yaml_parser_set_input_string(&r.parser, (const unsigned char *)whole, strlen(whole));
    rc = read_stream(&r, &root, &line);
    yaml_event_delete(&r.event);
    yaml_parser_delete(&r.parser);
    if (rc == DR_OK) {
        d->root = r.alias_bytes > 0 ? json_deep_copy(root.value) : json_incref(root.value);
        d->position = position_create(line, json_incref(root.inside));
        rc = d->root == nullptr || d->position == nullptr ? dr_fail_text(err) : DR_OK;
    }
out:
    node_fini(&root);
    json_decref(r.anchors);
    return rc;
}
