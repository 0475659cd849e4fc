/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the condition for some keys. Pure.
 *
 *     (a = 1 AND b IN (4, 5) OR a = 2 AND b IN (3)) AND hash IN (...)
 *
 * Keys that differ only in their last column form a group, and the groups are joined by OR. Every
 * planner finds that form by the key's index. PostgreSQL is quicker with arrays, and with VALUES in
 * place of many ORs. Which form is best is known only at the end, so `keys` and `rows` may be
 * written side by side. The subqueries avoid the word SELECT, because a purge with children does
 * not ask a slice with that word again. */
#include <stdlib.h>
#include <string.h>

#include "base/unicode.h"
#include "sql/select/purge_spec.h"
#include "sql/select/select_private.h"

constexpr int KEYLESS_MAX = 1000; /* the slice is repeated for each row that is deleted */
constexpr int GROUPS_MAX = 500;
constexpr int GROUPS_IN_A_ROW = 25; /* each OR counts against SQLite's limit of depth */
constexpr size_t BYTES_MAX = 256 * 1024;
constexpr int MARIADB_GROUP_MAX = 999; /* it makes a join of a longer list */
constexpr int SQLITE_ARGUMENTS_MAX = 100;

static void set_text(struct dr_str *s, const char *text)
{
    dr_str_clear(s);
    dr_str_add(s, text);
}

static void add_to_list(struct dr_str *list, uint64_t position, const char *item)
{
    if (position > 0) {
        dr_str_addc(list, ',');
    }
    dr_str_add(list, item);
}

/* ---- groups: a = 1 AND b IN (4, 5) ---- */

static const char *skip_quote(const char *literal)
{
    return *literal == '\'' ? literal + 1 : literal;
}

/* PostgreSQL plans an array three times as fast as a list. The array has the column's own type, so
 * a listed number that might not fit stays outside. Returns the literal's length without quotes, or
 * 0 if it cannot go into an array. */
static size_t measure_element(const struct selection_slice *s, const char *literal)
{
    static const struct {
        const char *type;
        int64_t most;
    } integers[] = {{"int8", INT64_MAX}, {"int4", INT32_MAX}, {"int2", INT16_MAX}};
    if (s->dialect != DR_SQL_POSTGRES) {
        return 0;
    }
    const char *type = s->column[s->parts - 1]->base_type;
    const char *bare = skip_quote(literal);
    const char *closing = bare == literal ? "" : "'";
    const size_t len = strspn(bare, "0123456789abcdefABCDEF-");
    if (strcmp(bare + len, closing) != 0) {
        return 0;
    }
    for (size_t i = 0; i < sizeof integers / sizeof integers[0]; i++) {
        if (strcmp(type, integers[i].type) == 0) {
            const long long n = strtoll(bare, nullptr, 10);
            const bool fits = n > -integers[i].most && n < integers[i].most;
            return fits ? len : 0;
        }
    }
    return strcmp(type, "uuid") == 0 ? len : 0;
}

/* Whether a subquery hides the number of keys. For thousands, PostgreSQL would read all of a
 * middling table. */
static bool hides_key_count(const struct selection_slice *s)
{
    return s->lookup == SELECTION_PROBES && s->parts == 1;
}

/* Ends the open group's array, if it has one. The group's own parenthesis stays open. */
static void close_array(struct selection_slice *s)
{
    if (!s->is_array) {
        return;
    }
    if (hides_key_count(s)) {
        const char *type = s->column[s->parts - 1]->base_type;
        dr_str_addf(&s->keys, "}'::%s[]))::%s[]", type, type);
    } else {
        dr_str_add(&s->keys, "}'");
    }
    s->is_array = false;
}

/* Whether the key whose leading columns are in s->next_prefix cannot join the open group. */
static bool needs_new_group(const struct selection_slice *s, bool is_element)
{
    if (s->count == 0 || s->is_array != is_element) {
        return true;
    }
    if (s->dialect == DR_SQL_MARIADB && s->group_count == MARIADB_GROUP_MAX) {
        return true;
    }
    return s->parts > 1 && strcmp(dr_str_text(&s->next_prefix), dr_str_text(&s->prefix)) != 0;
}

/* Closes the open group, and begins one for s->next_prefix. */
static void open_group(struct selection_slice *s, bool is_array)
{
    close_array(s);
    if (s->count == 0) {
        dr_str_add(&s->keys, "(");
    } else if (s->groups % GROUPS_IN_A_ROW == 0) {
        dr_str_add(&s->keys, ")) OR (");
    } else {
        dr_str_add(&s->keys, ") OR ");
    }
    set_text(&s->prefix, dr_str_text(&s->next_prefix));
    dr_str_addf(&s->keys, "%s%s ", dr_str_text(&s->prefix), s->name[s->parts - 1]);
    if (!is_array) {
        dr_str_add(&s->keys, "IN (");
    } else if (hides_key_count(s)) {
        dr_str_add(&s->keys, "= ANY ((VALUES ('{");
    } else {
        dr_str_add(&s->keys, "= ANY ('{");
    }
    s->is_array = is_array;
    s->groups++;
    s->group_count = 0;
}

/* Adds a key to s->keys. For a key of several columns, it keeps the first column's value in
 * s->first or s->last. */
static void add_key(struct selection_slice *s, const char *const *literal)
{
    const uint32_t last = s->parts - 1;
    const size_t element_len = measure_element(s, literal[last]);
    const bool is_element = element_len > 0;
    dr_str_clear(&s->next_prefix);
    for (uint32_t k = 0; k < last; k++) {
        dr_str_addf(&s->next_prefix, "%s = %s AND ", s->name[k], literal[k]);
    }
    if (needs_new_group(s, is_element)) {
        open_group(s, is_element);
    }
    if (s->group_count > 0) {
        dr_str_addc(&s->keys, ',');
    }
    if (is_element) {
        dr_str_addn(&s->keys, skip_quote(literal[last]), element_len);
    } else {
        dr_str_add(&s->keys, literal[last]);
    }
    s->group_count++;
    if (s->parts > 1) {
        struct dr_str *end = s->count == 0 ? &s->first : &s->last;
        set_text(end, literal[0]);
    }
}

/* ---- rows: (a, b) IN (VALUES (1, 4), (1, 5)) ---- */

/* Whether the keys are also written as rows of VALUES. Those need a cast, and a cast to a domain
 * would cut or round a listed value until it names another row. */
static bool has_rows(const struct selection_slice *s)
{
    const bool is_compound = s->parts > 1 && s->lookup != SELECTION_LISTS;
    const bool is_hidden_text = hides_key_count(s) && s->column[0]->logical == DR_LOGICAL_TEXT;
    if (!is_compound && !is_hidden_text) {
        return false;
    }
    for (uint32_t k = 0; k < s->parts; k++) {
        if (s->column[k]->is_domain || s->column[k]->logical == DR_LOGICAL_OTHER) {
            return false;
        }
    }
    return true;
}

/* Adds a key to s->rows. The first row gives the types. A listed number keeps its own, since it may
 * not fit. */
static void add_row(struct selection_slice *s, const char *const *literal)
{
    const bool is_first_row = s->count == 0;
    dr_str_add(&s->rows, is_first_row ? "(" : ",(");
    for (uint32_t k = 0; k < s->parts; k++) {
        add_to_list(&s->rows, k, literal[k]);
        if (is_first_row && strchr("-0123456789", *literal[k]) == nullptr) {
            dr_str_addf(&s->rows, "::%s", s->column[k]->cast_type);
        }
    }
    dr_str_addc(&s->rows, ')');
}

/* ---- the slice ---- */

void selection_slice_add(struct selection_slice *s, const char *const *literal)
{
    if (s->parts > 0) {
        add_key(s, literal);
    }
    if (has_rows(s)) {
        add_row(s, literal);
    }
    uint32_t next = s->parts;
    if (s->hash != nullptr) {
        add_to_list(&s->hashes, s->count, literal[next]);
        next++;
    }
    if (s->tested_hash != nullptr) {
        add_to_list(&s->tested_hashes, s->count, literal[next]);
    }
    s->count++;
}

bool selection_slice_is_full(const struct selection_slice *s)
{
    const uint64_t count_max = s->parts == 0 ? KEYLESS_MAX : DR_PURGE_SLICE_KEYS_MAX;
    if (s->count >= count_max) {
        return true;
    }
    const size_t hash_bytes = s->hashes.len + s->tested_hashes.len;
    if (has_rows(s)) {
        return s->rows.len + hash_bytes >= BYTES_MAX;
    }
    return s->groups >= GROUPS_MAX || s->keys.len + hash_bytes >= BYTES_MAX;
}

/* Appends the part of the condition that names the keys. */
static void take_keys(struct selection_slice *s, struct dr_str *out)
{
    /* BETWEEN helps a walk that keeps to the order of the index. MariaDB does not compare an ENUM
     * as it sorts it, and needs no such help. */
    if (s->groups > 1 && s->parts > 1 && s->is_sorted && s->dialect != DR_SQL_MARIADB) {
        dr_str_addf(out, "%s BETWEEN %s AND %s AND ", s->name[0], dr_str_text(&s->first),
                    dr_str_text(&s->last));
    }
    close_array(s);
    if (has_rows(s) && s->parts == 1) {
        dr_str_addf(out, "%s = ANY (ARRAY(VALUES %s))", s->name[0], s->rows.data);
    } else if (has_rows(s) && s->groups > GROUPS_IN_A_ROW) { /* it plans a long OR very slowly */
        for (uint32_t k = 0; k < s->parts; k++) {
            dr_str_addf(out, "%s%s", k == 0 ? "(" : ", ", s->name[k]);
        }
        dr_str_addf(out, ") IN (VALUES %s)", s->rows.data);
    } else if (s->parts > 0) {
        dr_str_addf(out, "(%s)))", dr_str_text(&s->keys));
    }
}

/* IS TRUE keeps MariaDB from making a join of it. */
void selection_slice_take_hashes(struct selection_slice *s, struct dr_str *out)
{
    dr_str_addf(out, "(%s IN (%s)) IS TRUE", s->hash, dr_str_text(&s->hashes));
    dr_str_clear(&s->hashes);
}

void selection_slice_take(struct selection_slice *s, struct dr_str *out)
{
    take_keys(s, out);
    if (s->hashes.len > 0) {
        dr_str_add(out, s->parts > 0 ? " AND " : "");
        selection_slice_take_hashes(s, out);
    }
    if (s->tested_hash != nullptr) { /* unlike OR, CASE leaves the order to no planner */
        dr_str_addf(out, " AND (CASE WHEN %s IN (%s) THEN 1 = 1 ELSE %s END) IS TRUE",
                    s->tested_hash, dr_str_text(&s->tested_hashes), s->if_touched);
    }
    dr_str_clear(&s->tested_hashes);
    dr_str_clear(&s->keys);
    dr_str_clear(&s->rows);
    s->count = 0;
    s->groups = 0;
}

void selection_slice_fini(struct selection_slice *s)
{
    struct dr_str *all[] = {&s->keys,        &s->rows,  &s->hashes, &s->prefix,
                            &s->next_prefix, &s->first, &s->last,   &s->tested_hashes};
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        dr_str_fini(all[i]);
    }
}

/* ---- literals and hashes ---- */

void selection_add_literal(const struct dr_sql_table *t, const struct dr_sql_column *c,
                           const struct dr_value *v, struct dr_str *out)
{
    /* A text of SQLite need not be UTF-8. Such a text is written as a BLOB with a cast. */
    const bool is_invalid_text = v->type == DR_V_TEXT && t->dialect == DR_SQL_SQLITE &&
                                 dr_unicode_valid_bytes(v->data, v->len) < v->len;
    if (!is_invalid_text) {
        dr_sql_table_add_literal(t, c, v, out);
        return;
    }
    struct dr_value bytes = *v;
    bytes.type = DR_V_BLOB;
    dr_str_add(out, "CAST(");
    dr_sql_table_add_literal(t, c, &bytes, out);
    dr_str_add(out, " AS TEXT)");
}

enum dr_code selection_check_own(enum dr_dialect dialect, const char *name, const char *text,
                                 struct dr_arena *a, const char **out, struct dr_err *err)
{
    const struct dr_sql_reading own = {.dialect = dialect, .quotes_enclose_names = true};
    if (strchr(text, '\\') == nullptr &&
        dr_sql_check_where("", text, dialect == DR_SQL_POSTGRES, nullptr) == DR_OK) {
        *out = dr_arena_strdup(a, text); /* it has that form already */
        return DR_OK;
    }
    return dr_sql_translate(&own, name, text, a, out, err);
}

void selection_add_hash(const struct dr_sql_table *t, const bool *is_chosen, struct dr_str *out)
{
    static const char *const open[] = {[DR_SQL_MARIADB] = "CAST(CONV(LEFT(SHA2(CONCAT_WS(',', ",
                                       [DR_SQL_POSTGRES] = "hashtextextended(ROW(",
                                       [DR_SQL_SQLITE] = "drover_hash("};
    static const char *const close[] = {[DR_SQL_MARIADB] = "), 256), 15), 16, 10) AS SIGNED)",
                                        [DR_SQL_POSTGRES] = ")::text COLLATE \"C\", 0)",
                                        [DR_SQL_SQLITE] = ")"};
    uint32_t count = 0;
    uint32_t calls = 1;
    dr_str_add(out, open[t->dialect]);
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (!is_chosen[i]) {
            continue;
        }
        if (count > 0) {
            dr_str_add(out, ", ");
        }
        count++;
        /* SQLite limits the number of arguments, so the rest go into a nested call. */
        if (t->dialect == DR_SQL_SQLITE && count % SQLITE_ARGUMENTS_MAX == 0) {
            dr_str_add(out, open[t->dialect]);
            calls++;
        }
        if (t->dialect == DR_SQL_MARIADB) {
            dr_str_addf(out, "IFNULL(SHA2(CAST(%s AS BINARY), 256), '')", t->column[i].quoted);
        } else {
            dr_str_add(out, t->column[i].quoted);
        }
    }
    for (; calls > 0; calls--) {
        dr_str_add(out, close[t->dialect]);
    }
}
