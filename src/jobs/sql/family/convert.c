/* SPDX-License-Identifier: Apache-2.0 */
/* Relations between a text and a number or UUID, as web frameworks have them.
 *
 * The parent's value is converted, so that the child's index serves. Only the usual spelling
 * matches, which is also how a rollback recognises a parent: "7" refers to 7, and "007" does not.
 * SQLite converts by itself. Pure. */
#include "jobs/sql/family/model_private.h"

#include "base/words.h"

constexpr size_t INTEGER_BYTES_MAX = 20;

static bool is_text(const struct family_column *c)
{
    return c->described->logical == DR_LOGICAL_TEXT;
}

static bool is_uuid(const struct family_column *c)
{
    return c->described->logical == DR_LOGICAL_UUID && c->table->dialect == DR_SQL_POSTGRES;
}

static bool is_id(const struct family_column *c)
{
    return c->described->logical == DR_LOGICAL_INTEGER || is_uuid(c);
}

bool family_needs_conversion(const struct family_column *child, const struct family_column *parent)
{
    return child->table->dialect != DR_SQL_SQLITE &&
           ((is_text(child) && is_id(parent)) || (is_id(child) && is_text(parent)));
}

const char *family_converted_type(const struct family_column *child)
{
    const struct dr_sql_column *c = child->described;
    if (!is_text(child)) {
        return is_uuid(child) ? "uuid" : "bigint";
    }
    return c->is_domain ? "text" : c->cast_type; /* a cast to a domain could cut the value */
}

static bool spells_uuid(const char *text, size_t bytes)
{
    static const char form[] = "00000000-0000-0000-0000-000000000000";
    bool fits = bytes == strlen(form);
    for (size_t i = 0; fits && i < bytes; i++) {
        fits = form[i] == '-' ? text[i] == '-'
                              : dr_is_digit(text[i]) || (text[i] >= 'a' && text[i] <= 'f');
    }
    return fits;
}

static bool spells_integer(const char *text, size_t bytes, bool may_be_unsigned)
{
    char copy[INTEGER_BYTES_MAX + 1] = "";
    int64_t number = 0;
    uint64_t large = 0;
    memcpy(copy, text, bytes < sizeof copy ? bytes : 0);
    const size_t sign = copy[0] == '-';
    return sign + strspn(copy + sign, "0123456789") == bytes && (copy[sign] != '0' || bytes == 1) &&
           (dr_parse_i64(copy, &number) || (may_be_unsigned && dr_parse_u64(copy, &large)));
}

bool family_is_convertible(const struct family_column *child, const struct family_column *parent,
                           const struct dr_value *v)
{
    if (is_text(child) || v->type != DR_V_TEXT) {
        return is_text(child);
    }
    const char *text = family_cell(v);
    size_t bytes = v->len;
    while (bytes > 0 && text[bytes - 1] == ' ' &&
           strcmp(parent->described->base_type, "bpchar") == 0) {
        bytes--;
    }
    return is_uuid(child) ? spells_uuid(text, v->len)
                          : spells_integer(text, bytes, child->table->dialect == DR_SQL_MARIADB);
}

static const char *convert(struct dr_sql_script *x, const struct family_column *child,
                           const char *parent)
{
    static const char integer[] = "'^(0|-{0,1}[1-9][0-9]{0,19})$'";
    if (is_text(child)) {
        return x->is_pg ? dr_sql_format(x, "%s::%s", parent, family_converted_type(child))
                        : dr_sql_format(x, "CONCAT(%s)", parent);
    }
    if (!x->is_pg) {
        return dr_sql_format(x, "CASE WHEN %s REGEXP %s THEN CAST(%s AS DECIMAL(20)) END", parent,
                             integer, parent);
    }
    if (is_uuid(child)) {
        return dr_sql_format(x,
                             "CASE WHEN %s::text COLLATE \"C\" ~ "
                             "'^[0-9a-f]{8}(-[0-9a-f]{4}){4}[0-9a-f]{8}$' THEN %s::uuid END",
                             parent, parent);
    }
    return dr_sql_format(x,
                         "CASE WHEN %s::text COLLATE \"C\" !~ %s THEN NULL WHEN %s::numeric "
                         "BETWEEN -9223372036854775808 AND 9223372036854775807 THEN %s::bigint END",
                         parent, integer, parent, parent);
}

const struct family_columns *family_converted(struct family_db *db, const struct family_link *l)
{
    struct family_columns *converted = dr_arena_memdup(db->x.arena, &l->to, sizeof l->to);
    struct dr_str text = {};
    for (size_t i = 0; i < l->to.count; i++) {
        const struct family_column *from = l->from.at[i], *to = l->to.at[i];
        dr_str_addf(&text, "%s%s", i > 0 ? ", " : "",
                    family_needs_conversion(from, to) ? convert(&db->x, from, to->quoted)
                                                      : to->quoted);
    }
    converted->text = dr_sql_keep(&db->x, &text);
    return converted;
}
