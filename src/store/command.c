/* SPDX-License-Identifier: Apache-2.0 */
/* The encoder and the decoder of commands. Pure. */
#include "store/command.h"

#include <inttypes.h>
#include <string.h>

#include "base/json.h"
#include "store/handle.h"

constexpr size_t DATE_BYTES = 40;

static const char line_start[] = "{\"action\":";

static const char *const action_names[] = {
    [DR_DO_CREATE_TABLE] = "create_table",
    [DR_DO_DROP_TABLE] = "drop_table",
    [DR_DO_CREATE_INDEX] = "create_index",
    [DR_DO_DROP_INDEX] = "drop_index",
    [DR_DO_TRUNCATE] = "truncate",
    [DR_DO_RENAME] = "rename",
    [DR_DO_WAIT_UNTIL] = "hold",
    [DR_DO_DROP_AFTER_GRACE] = "drop_held",
    [DR_DO_DROP_DATABASE] = "drop_database",
    [DR_DO_ADD_MEMBER] = "add_member",
    [DR_DO_REMOVE_MEMBER] = "remove_member",
    [DR_DO_STATEMENT] = "statement",
    [DR_DO_ANALYZE] = "analyze",
    [DR_DO_DOCUMENT] = "document",
};

/* A name or definition need not be valid UTF-8; such a text is written as {"percent":"caf%E9"}. */
static void encode_text(struct dr_str *out, const char *key, const char *text)
{
    if (text == nullptr) {
        return;
    }
    DR_AUTO(json) json_t *string = json_string(text);
    DR_AUTO(free) char *quoted = string == nullptr ? nullptr : dr_json_text(string);
    if (quoted != nullptr) {
        dr_str_addf(out, ",\"%s\":%s", key, quoted);
    } else {
        dr_str_addf(out, ",\"%s\":{\"percent\":\"", key);
        dr_str_add_percent(out, text);
        dr_str_add(out, "\"}");
    }
}

void dr_store_command_encode(const struct dr_store_command *c, struct dr_str *out)
{
    dr_str_addf(out, "%s%s\"%s\"", out->len > 0 ? "\n" : "", line_start, action_names[c->action]);
    encode_text(out, "schema", c->schema);
    encode_text(out, "table", c->table);
    encode_text(out, "to", c->to);
    encode_text(out, "index", c->index);
    encode_text(out, "column", c->column);
    encode_text(out, "set", c->set);
    encode_text(out, "member", c->member);
    encode_text(out, "statement", c->statement);
    if (c->document != nullptr) {
        dr_str_addf(out, ",\"document\":%s", c->document);
    }
    if (c->action == DR_DO_WAIT_UNTIL) {
        dr_str_addf(out, ",\"until\":%" PRId64, c->until);
    }
    dr_str_addc(out, '}');
}

const char *dr_store_command_text(const struct dr_store_command *c, struct dr_arena *a)
{
    DR_AUTO(str) struct dr_str text = {};
    dr_store_command_encode(c, &text);
    return dr_arena_strdup(a, dr_str_text(&text));
}

char *dr_store_read_text(struct dr_jr *r, const char *key, struct dr_arena *a)
{
    const json_t *value = nullptr;
    if (!dr_jr_any(r, key, false, &value)) {
        return nullptr;
    }
    const json_t *percent = json_object_get(value, "percent");
    const char *given = json_string_value(percent != nullptr ? percent : value);
    char *text = given == nullptr ? nullptr : dr_arena_strdup(a, given);
    if (given == nullptr || (percent != nullptr && !dr_percent_decode(text))) {
        r->rc = dr_fail(r->err, DR_INPUT, "command.%s is not a text", key);
    }
    return text;
}

const char *dr_store_read_document(struct dr_jr *r, const char *key, struct dr_arena *a)
{
    const json_t *value = nullptr;
    if (!dr_jr_object(r, key, false, &value) || json_object_size(value) == 0) {
        return nullptr;
    }
    DR_AUTO(free)
    char *text = dr_json_text_in_order(value); /* the first key is the command's name */
    const char *kept = text == nullptr ? nullptr : dr_arena_strdup(a, text);
    if (kept == nullptr) {
        r->rc = dr_fail_text(r->err);
    }
    return kept;
}

static void read_fields(struct dr_jr *r, struct dr_arena *a, struct dr_store_command *c)
{
    const char *name = nullptr;
    size_t action = 0;
    if (!dr_jr_string(r, "action", true, &name)) {
        return;
    }
    while (strcmp(name, action_names[action]) != 0) {
        if (++action == sizeof action_names / sizeof action_names[0]) {
            r->rc = dr_fail(r->err, DR_REFUSED, "this version has no command \"%.64s\"", name);
            return;
        }
    }
    c->action = (enum dr_store_action)action;
    c->schema = dr_store_read_text(r, "schema", a);
    c->table = dr_store_read_text(r, "table", a);
    c->to = dr_store_read_text(r, "to", a);
    c->index = dr_store_read_text(r, "index", a);
    c->column = dr_store_read_text(r, "column", a);
    c->set = dr_store_read_text(r, "set", a);
    c->member = dr_store_read_text(r, "member", a);
    c->statement = dr_store_read_text(r, "statement", a);
    c->document = dr_store_read_document(r, "document", a);
    (void)dr_jr_i64(r, "until", c->action == DR_DO_WAIT_UNTIL, 0, INT64_MAX, &c->until);
}

static enum dr_code read_line(const char **at, struct dr_arena *a, struct dr_store_command *c,
                              struct dr_err *err)
{
    DR_AUTO(json) json_t *line = nullptr;
    struct dr_jr r;
    size_t bytes = strcspn(*at, "\n");
    DR_TRY(dr_json_parse("command", *at, bytes, &line, err));
    *at += bytes;
    dr_jr_init(&r, line, "command", err);
    read_fields(&r, a, c);
    return dr_jr_finish(&r);
}

static bool is_name(const char *name)
{
    return name != nullptr && name[0] != '\0';
}

static bool is_held(const char *name)
{
    size_t bytes = strlen(name);
    size_t suffix = strlen(DR_SOFT_DROPPED_SUFFIX);
    return bytes > suffix && strcmp(name + bytes - suffix, DR_SOFT_DROPPED_SUFFIX) == 0;
}

static bool is_valid(const struct dr_store_command *c)
{
    bool has_full_name = is_name(c->schema) && is_name(c->table);
    switch (c->action) {
    case DR_DO_CREATE_TABLE:
        return c->table != nullptr && c->statement != nullptr;
    case DR_DO_DROP_TABLE:
        return c->table != nullptr;
    case DR_DO_CREATE_INDEX:
        return c->table != nullptr && c->index != nullptr &&
               (c->column == nullptr) != (c->statement == nullptr);
    case DR_DO_DROP_INDEX:
        return c->index != nullptr;
    case DR_DO_TRUNCATE:
    case DR_DO_ANALYZE:
        return has_full_name;
    case DR_DO_RENAME:
        return has_full_name && is_name(c->to) && is_held(c->table) != is_held(c->to);
    case DR_DO_WAIT_UNTIL:
        return c->until >= 0;
    case DR_DO_DROP_AFTER_GRACE:
        return has_full_name && is_held(c->table);
    case DR_DO_DROP_DATABASE:
        return is_name(c->schema);
    case DR_DO_ADD_MEMBER:
    case DR_DO_REMOVE_MEMBER:
        return c->set != nullptr && c->member != nullptr;
    case DR_DO_STATEMENT:
        return c->statement != nullptr;
    case DR_DO_DOCUMENT:
        return is_name(c->schema) && c->document != nullptr;
    }
    return false;
}

enum dr_code dr_store_command_decode(const char *text, struct dr_arena *a,
                                     struct dr_store_command **first_out, struct dr_err *err)
{
    static const char between[] = " \t\r\n";
    struct dr_store_command **link = first_out;
    *first_out = nullptr;
    for (const char *at = text + strspn(text, between); *at != '\0'; at += strspn(at, between)) {
        const char *start = at;
        struct dr_store_command c = {};
        DR_TRY(read_line(&at, a, &c, err));
        if (!is_valid(&c)) {
            return dr_fail(err, DR_INPUT, "command %.120s: a name is missing or not allowed for %s",
                           start, action_names[c.action]);
        }
        *link = dr_arena_memdup(a, &c, sizeof c);
        link = &(*link)->next;
    }
    return *first_out != nullptr ? DR_OK : dr_fail(err, DR_REFUSED, "the command is empty");
}

enum dr_code dr_store_command_unsupported(const struct dr_store_command *c, const char *database,
                                          struct dr_err *err)
{
    return dr_fail(err, DR_UNSUPPORTED, "%s has no command \"%s\"", database,
                   action_names[c->action]);
}

enum dr_code dr_store_wait_until(dr_wall_ms until, dr_wall_ms now, struct dr_err *err)
{
    char date[DATE_BYTES];
    return now >= until
               ? DR_OK
               : dr_fail(err, DR_BRAKED,
                         "the grace period lasts until %s; drover rollback puts the table back",
                         dr_wall_text(until, date, sizeof date));
}
