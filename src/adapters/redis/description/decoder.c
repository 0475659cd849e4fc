/* SPDX-License-Identifier: Apache-2.0 */
/* The decoder for Redis keys. One thread per state. */
#include <string.h>

#include "adapters/redis/description/keys_private.h"

enum { KEY, TYPE, VALUE, EXPIRES_AT, PART, COLUMNS };
constexpr size_t ARENA_BYTES = 1024;
constexpr size_t INSTANT_BYTES = 48;

static const struct rows_fixed_column columns[COLUMNS] = {
    [KEY] = {.name = "key", .type = "text", .logical = DR_LOGICAL_TEXT},
    [TYPE] = {.name = "type", .type = "text", .logical = DR_LOGICAL_TEXT},
    [VALUE] = {.name = "value", .type = "json", .logical = DR_LOGICAL_JSON},
    [EXPIRES_AT] = {.name = "expires_at", .type = "timestamptz", .logical = DR_LOGICAL_TIMESTAMPTZ},
    [PART] = {.name = "part", .type = "integer", .logical = DR_LOGICAL_INTEGER},
};

struct state {
    struct keys_filter *filter; /* NULL: all keys */
    struct keys_value value;
    bool has_more;
    int64_t rows_given; /* of this key */
    struct dr_str json, held;
    char expires_at[INSTANT_BYTES];
    struct dr_value row[COLUMNS];
};

static enum dr_code describe(const json_t *schema, const json_t *context, struct dr_arena *a,
                             struct dr_archived_table *out, struct dr_err *err)
{
    const json_t *entry = json_array_get(json_object_get(schema, "tables"), 0);
    const char *name =
        json_string_value(schema != nullptr ? json_object_get(entry, "table")
                                            : json_object_get(context, "collection"));
    *out = (struct dr_archived_table){.kind = DR_ARCHIVED_KEY, .engine = "redis"};
    rows_make_shape("", name == nullptr ? "stats" : name, columns, COLUMNS, a, &out->shape);
    return DR_OK;
}

static bool add_key(const struct dr_archive_item *item, struct dr_str *out)
{
    dr_str_addn(out, item->key_len > 0 ? item->key : "", item->key_len);
    return true;
}

/* A key is typed as it is, or as an export writes one that is not UTF-8: {"$text": "hex"}. */
static enum dr_code parse_key(const char *text, struct rows_keys *keys, struct dr_err *err)
{
    struct dr_value key = {.data = text, .len = strlen(text)};
    DR_AUTO(arena) struct dr_arena *a = nullptr;
    DR_AUTO(json) json_t *json = text[0] == '{' ? json_loads(text, 0, nullptr) : nullptr;
    enum dr_code rc = DR_OK;
    if (json_object_get(json, "$blob") != nullptr || json_object_get(json, "$text") != nullptr) {
        a = dr_arena_create(ARENA_BYTES);
        rc = dr_value_from_json(json, a, &key, err);
    }
    if (rc != DR_OK) {
        dr_wrap(err, "key %.100s", text);
    } else if (!rows_keys_add(keys, key.data, key.len)) {
        return dr_fail_nomem(err);
    }
    return rc;
}

static void destroy(void *state)
{
    struct state *s = state;
    if (s != nullptr) {
        keys_filter_destroy(s->filter);
        keys_value_fini(&s->value);
        dr_str_fini(&s->json);
        dr_str_fini(&s->held);
        dr_free(s);
    }
}

static enum dr_code create(const json_t *filter, struct rows_keys *hints, void **state_out,
                           struct dr_err *err)
{
    struct state *s = dr_calloc(1, sizeof *s);
    enum dr_code rc = DR_OK;
    if (filter != nullptr) {
        rc = keys_filter_create(filter, hints, &s->filter, err);
    }
    if (rc != DR_OK) {
        destroy(s);
    }
    *state_out = rc == DR_OK ? s : nullptr;
    return rc;
}

static struct dr_value text_or_null(bool is_there, const void *data, size_t bytes)
{
    return is_there ? (struct dr_value){.type = DR_V_TEXT, .data = data, .len = bytes}
                    : (struct dr_value){.type = DR_V_NULL};
}

/* In the form of an archived SQL instant: "2030-01-31 10:00:00.000+00". */
static void set_expiry(struct state *s)
{
    char *text = s->expires_at;
    text[0] = '\0';
    if (s->value.expires_ms >= 0) {
        (void)dr_wall_text(s->value.expires_ms, text, sizeof s->expires_at - strlen("+00"));
        text[strcspn(text, "T")] = ' ';
        dr_copy_text(text + strcspn(text, "Z"), sizeof "+00", "+00");
    }
    s->row[EXPIRES_AT] = text_or_null(text[0] != '\0', text, strlen(text));
}

static enum dr_code start(void *state, const struct dr_archive_item *item,
                          const struct dr_parts *parts, struct dr_err *err)
{
    struct state *s = state;
    const struct dr_span key = {item->key_len > 0 ? item->key : "", item->key_len};
    bool is_match = true;
    s->has_more = false;
    DR_TRY(keys_value_open(&s->value, item, parts, err));
    if (s->filter != nullptr) {
        DR_TRY(keys_filter_match(s->filter, key, &s->value, &is_match, err));
    }
    if (!is_match) {
        return DR_OK;
    }
    s->row[KEY] = text_or_null(true, key.at, key.bytes);
    s->row[TYPE] = text_or_null(s->value.type.bytes > 0, s->value.type.at, s->value.type.bytes);
    set_expiry(s);
    s->rows_given = 0;
    dr_str_clear(&s->held);
    enum dr_code rc = keys_value_rewind(&s->value, err);
    s->has_more = rc == DR_OK;
    return rc;
}

static enum dr_code next(void *state, const struct dr_value **value_out, struct dr_err *err)
{
    struct state *s = state;
    *value_out = nullptr;
    if (!s->has_more) {
        return DR_OK;
    }
    const bool has_value = s->value.kind != KEYS_UNKNOWN;
    s->has_more = false;
    dr_str_clear(&s->json);
    enum dr_code rc =
        has_value ? keys_write_value(&s->value, &s->held, &s->json, &s->has_more, err) : DR_OK;
    if (rc != DR_OK) {
        s->has_more = false;
        return rc;
    }
    const bool is_whole = s->rows_given++ == 0 && !s->has_more;
    s->row[VALUE] = text_or_null(has_value, s->json.data, s->json.len);
    s->row[PART] = (struct dr_value){.type = is_whole ? DR_V_NULL : DR_V_INT, .i = s->rows_given};
    *value_out = s->row;
    return DR_OK;
}

static void add_parts(const struct dr_archive_item *item, struct dr_str *out)
{
    struct keys_value value = {};
    if (keys_value_open(&value, item, nullptr, nullptr) == DR_OK && value.form == KEYS_BIG_FORM) {
        const struct dr_rows_span span = {value.first_part, value.part_count};
        dr_str_addn(out, &span, sizeof span);
    }
    keys_value_fini(&value);
}

const struct rows_decoder rows_redis_decoder = {
    .add_parts = add_parts,
    .encoding = "redis-key",
    .describe = describe,
    .add_key = add_key,
    .parse_key = parse_key,
    .create = create,
    .destroy = destroy,
    .start = start,
    .next = next,
};
