/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the rows that have the identity of some items: their key, or else all their values. Rows
 * without a key take one pass over the table, however many they are. */
#include <inttypes.h>

#include "base/words.h"
#include "data/value.h"
#include "sql/rows/rows_private.h"
#include "sql/rows/times.h"

constexpr int LIST_KEYS_MAX = 900; /* MariaDB turns a longer list into a subquery */
constexpr size_t LIST_BYTES_MAX = 256 * 1024;
constexpr int LIST_PARAMS_MAX = 30000;
constexpr int RUN_KEYS_MIN = 20;
constexpr int RANGE_GAP_MAX = 4; /* keys this far apart, on average, are read as a range */
constexpr size_t FILTER_VALUE_BYTES_MAX = 256;

struct scan {
    struct sql_run *run;
    const struct sql_target *target;
    const struct dr_sql_columns *identity;
    struct sql_index index;
    struct sql_item *only; /* scan_rowid's */
    int32_t violation;     /* of the row at hand */
    const struct dr_value *locator;
};

/* ---- what the server's own triggers would have checked ---- */

static void add_parent_check(struct sql_run *r, const struct dr_sql_table *t, uint32_t number)
{
    const struct dr_sql_foreign_key *k = &t->foreign_key[number];
    struct dr_str *sql = &r->x.text;
    dr_str_add(sql, " WHEN ");
    for (uint32_t i = 0; i < k->columns.count; i++) {
        dr_str_addf(sql, "%s IS NOT NULL AND ", t->column[k->columns.at[i]].quoted);
    }
    dr_str_addf(sql, "NOT EXISTS (SELECT 1 FROM %s",
                r->x.is_pg && !k->is_parent_partitioned ? "ONLY " : "");
    dr_sql_quote_table(sql, k->parent_schema, k->parent_table);
    for (uint32_t i = 0; i < k->columns.count; i++) {
        dr_str_add(sql, i == 0 ? " drover_other WHERE drover_other." : " AND drover_other.");
        dr_sql_quote_name(sql, k->parent_column[i]);
        dr_str_addf(sql, " = drover_row.%s", t->column[k->columns.at[i]].quoted);
    }
    dr_str_addf(sql, "%s) THEN %" PRIu32, r->x.syntax->share_lock, number + 1);
}

static void add_unique_check(struct sql_run *r, const struct sql_target *t, uint32_t number)
{
    const struct dr_sql_columns *columns = &t->table->unique[number].columns;
    dr_str_addf(&r->x.text,
                " WHEN EXISTS (SELECT 1 FROM %s drover_other WHERE (tableoid, ctid) <> "
                "(drover_row.tableoid, drover_row.ctid)",
                t->from);
    for (uint32_t i = 0; i < columns->count; i++) {
        const char *name = t->table->column[columns->at[i]].quoted;
        dr_str_addf(&r->x.text, " AND %s = drover_row.%s", name, name);
    }
    dr_str_addf(&r->x.text, ") THEN -%" PRIu32, number + 1);
}

static void add_violation(struct sql_run *r, const struct sql_target *t)
{
    const struct dr_sql_table *table = t->table;
    dr_str_add(&r->x.text, ", CASE WHEN 1 = 0 THEN 0");
    for (uint32_t i = 0; i < table->unique_count; i++) {
        if (table->unique[i].is_deferrable) {
            add_unique_check(r, t, i);
        }
    }
    for (uint32_t i = 0; !r->load->expects_parents && i < table->foreign_key_count; i++) {
        if (sql_rows_lacks_parent(r->load->restore, &table->foreign_key[i])) {
            sql_rows_assume_parents(r, t);
        } else {
            add_parent_check(r, table, i);
        }
    }
    dr_str_add(&r->x.text, " ELSE 0 END");
}

void sql_rows_add_select(struct sql_run *r, const struct sql_target *t)
{
    uint32_t count = t->pair_count;
    while (count > 1 && t->pair[count - 1].read == nullptr) {
        count--;
    }
    for (uint32_t i = 0; i < count; i++) {
        dr_str_add(&r->x.text, i == 0 ? "SELECT " : ", ");
        dr_str_add(&r->x.text, t->pair[i].read == nullptr ? "NULL" : t->pair[i].read);
    }
    if (r->checks_itself) {
        add_violation(r, t);
    } else if (r->locator != nullptr) {
        dr_str_addf(&r->x.text, ", %s", r->locator);
    }
    dr_str_addf(&r->x.text, " FROM %s drover_row WHERE ", t->from);
}

/* ---- the rows that come ---- */

static struct sql_item *find_identity(struct scan *s, const struct dr_value *value,
                                      struct sql_item *item)
{
    for (uint32_t k = 0; k < s->identity->count; k++) {
        uint32_t pair = s->identity->at[k];
        sql_rows_add_canonical(s->run, &s->target->pair[pair], &value[pair], &s->index.bytes);
    }
    return sql_rows_index_find(&s->index, item);
}

static void count_copy(struct scan *s, struct sql_item *item)
{
    struct sql_run *r = s->run;
    struct sql_copy *copy = r->locator == nullptr ? nullptr : sql_rows_alloc(r, 1, sizeof *copy);
    item->found++;
    item->violation = s->violation;
    if (copy != nullptr) {
        *copy = (struct sql_copy){item->copy, *s->locator};
        item->copy = copy;
    }
    if (copy != nullptr && dr_value_has_bytes(s->locator)) {
        copy->locator.data = dr_arena_memdup(r->x.arena, s->locator->data, s->locator->len);
    }
}

static void compare_row(struct scan *s, struct sql_item *item, const struct dr_value *value)
{
    const struct sql_target *t = s->target;
    bool *differs = nullptr;
    for (uint32_t k = 0; sql_rows_ok(s->run) && k < t->compared.count; k++) {
        uint32_t pair = t->compared.at[k];
        if (!sql_rows_is_equal(s->run, &t->pair[pair], &item->value[pair], &value[pair]) &&
            !(s->run->accepts_earlier &&
              sql_rows_is_earlier_value(s->run, item, pair, &value[pair]))) {
            differs = item->differs != nullptr
                          ? item->differs
                          : sql_rows_alloc(s->run, t->pair_count, sizeof(bool));
            item->differs = differs;
            if (differs != nullptr) {
                differs[pair] = true;
            }
        }
    }
    if (differs == nullptr) {
        count_copy(s, item);
    }
}

static enum dr_code take_row(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    struct scan *s = arg;
    struct sql_item *item = s->only != nullptr ? s->only : find_identity(s, value, nullptr);
    s->run->rows_seen++;
    s->locator = &value[count - 1];
    s->violation = s->run->checks_itself ? (int32_t)value[count - 1].i : 0;
    if (item != nullptr && item->is_keyless && s->only == nullptr) {
        count_copy(s, item);
        return s->run->x.rc;
    }
    for (; item != nullptr; item = s->only != nullptr ? nullptr : item->next) {
        compare_row(s, item, value);
    }
    return s->run->x.rc;
}

static void send_query(struct scan *s)
{
    dr_str_add(&s->run->x.text, s->run->scan_end == nullptr ? "" : s->run->scan_end);
    dr_sql_send(&s->run->x, take_row, s);
}

/* ---- conditions ---- */

struct range {
    int64_t first, last;
    bool has_null;
};

/* False unless the column is of an integer type, and all its values are integers or NULL. */
static bool find_range(struct sql_list items, uint32_t pair, struct range *out)
{
    *out = (struct range){INT64_MAX, INT64_MIN, false};
    if (items.at[0]->target->pair[pair].to->logical != DR_LOGICAL_INTEGER) {
        return false;
    }
    for (size_t i = 0; i < items.count; i++) {
        const struct dr_value *v = &items.at[i]->value[pair];
        if (v->type == DR_V_INT) {
            out->first = v->i < out->first ? v->i : out->first;
            out->last = v->i > out->last ? v->i : out->last;
        } else if (v->type == DR_V_NULL) {
            out->has_null = true;
        } else {
            return false;
        }
    }
    return out->first <= out->last;
}

static bool is_dense(const struct range *range, size_t count)
{
    return ((uint64_t)range->last - (uint64_t)range->first) / RANGE_GAP_MAX < count;
}

static void add_range(struct sql_run *r, const struct sql_pair *p, const struct range *range)
{
    dr_str_addf(&r->x.text, "(%s BETWEEN %" PRId64 " AND %" PRId64, p->to->quoted, range->first,
                range->last);
    dr_str_addf(&r->x.text, range->has_null ? " OR %s IS NULL)" : ")", p->to->quoted);
}

void sql_rows_add_key_match(struct sql_run *r, const struct sql_item *item)
{
    const struct sql_target *t = item->target;
    for (uint32_t k = 0; k < t->key.count; k++) {
        dr_str_addf(&r->x.text, "%s%s = ", k > 0 ? " AND " : "", t->pair[t->key.at[k]].to->quoted);
        sql_rows_add_cell(r, item, t->key.at[k]);
    }
}

static int64_t integer_key(struct sql_list items, size_t i)
{
    return items.at[i]->value[items.at[i]->target->key.at[0]].i;
}

static bool begins_run(struct sql_list items, size_t i)
{
    return i == 0 || i == items.count || integer_key(items, i - 1) == INT64_MAX ||
           integer_key(items, i) != integer_key(items, i - 1) + 1;
}

/* The forms that are quicker than a list: runs of consecutive keys, or an array of PostgreSQL.
 * Returns false, and adds nothing, if neither applies. */
static bool add_integers(struct sql_run *r, const struct sql_target *t, struct sql_list items)
{
    const char *column = t->pair[t->key.at[0]].to->quoted;
    struct dr_str *sql = &r->x.text;
    size_t runs = 0;
    for (size_t i = 0; i < items.count; i++) {
        runs += begins_run(items, i);
    }
    if (runs * RUN_KEYS_MIN <= items.count) {
        for (size_t i = 0; i < items.count; i++) {
            if (begins_run(items, i)) {
                dr_str_addf(sql, "%s%s BETWEEN %" PRId64, i == 0 ? "(" : " OR ", column,
                            integer_key(items, i));
            }
            if (begins_run(items, i + 1)) {
                dr_str_addf(sql, " AND %" PRId64, integer_key(items, i));
            }
        }
        dr_str_addc(sql, ')');
        return true;
    }
    if (r->x.is_pg) {
        dr_str_addf(sql, "%s = ANY ('", column);
        for (size_t i = 0; i < items.count; i++) {
            dr_str_addc(sql, i == 0 ? '{' : ',');
            sql_rows_add_integer(integer_key(items, i), sql);
        }
        dr_str_add(sql, "}')");
    }
    return r->x.is_pg;
}

static void add_key_list(struct sql_run *r, const struct sql_target *t, struct sql_list items)
{
    bool is_tuple = t->key.count > 1;
    struct range range;
    if (!is_tuple && !t->pair[t->key.at[0]].is_retyped && find_range(items, t->key.at[0], &range) &&
        !range.has_null && add_integers(r, t, items)) {
        return;
    }
    for (uint32_t k = 0; k < t->key.count; k++) {
        dr_str_addf(&r->x.text, "%c%s", k == 0 ? '(' : ',', t->pair[t->key.at[k]].to->quoted);
    }
    dr_str_addf(&r->x.text, ") IN %s", is_tuple ? r->x.syntax->tuples_open : "(");
    for (size_t i = 0; i < items.count; i++) {
        dr_str_add(&r->x.text, i > 0 ? "," : "");
        for (uint32_t k = 0; k < t->key.count; k++) {
            dr_str_add(&r->x.text, k > 0 ? "," : is_tuple ? "(" : "");
            sql_rows_add_cell(r, items.at[i], t->key.at[k]);
            if (is_tuple && r->x.is_pg) {
                dr_str_addf(&r->x.text, "::%s", t->pair[t->key.at[k]].to->type);
            }
        }
        dr_str_add(&r->x.text, is_tuple ? ")" : "");
    }
    dr_str_add(&r->x.text, is_tuple ? r->x.syntax->tuples_close : ")");
}

/* Sends the query. False if the server cannot compare a value with its column of today. */
static bool try_query(struct scan *s)
{
    struct sql_run *r = s->run;
    if (r->x.dialect != DR_SQL_POSTGRES) {
        send_query(s);
        return !sql_rows_ignore_error(r);
    }
    sql_rows_try(r);
    send_query(s);
    return sql_rows_end_try(r, true);
}

/* ---- by key ---- */

static size_t fit_keys(const struct sql_target *t, struct sql_list items, size_t count_max,
                       size_t bytes_max)
{
    size_t count = 0;
    size_t bytes = 0;
    while (count < items.count && count < count_max && bytes < bytes_max &&
           count * t->key.count < LIST_PARAMS_MAX) {
        for (uint32_t k = 0; k < t->key.count; k++) {
            bytes += 2 * items.at[count]->value[t->key.at[k]].len;
        }
        count++;
    }
    return count;
}

struct sql_list sql_rows_first_keys(struct sql_list items)
{
    return (struct sql_list){items.at,
                             fit_keys(items.at[0]->target, items, LIST_KEYS_MAX, LIST_BYTES_MAX)};
}

static bool are_neighbours(const struct dr_value *low, const struct dr_value *high)
{
    return low->type == DR_V_INT && high->type == DR_V_INT && low->i < high->i &&
           low->i + 1 == high->i;
}

struct sql_list sql_rows_first_keys_or_run(struct sql_list items, bool is_falling)
{
    const struct sql_target *t = items.at[0]->target;
    const uint32_t pair = t->key.at[0];
    const bool is_integer = t->key.count == 1 && !t->pair[pair].is_retyped &&
                            t->pair[pair].to->logical == DR_LOGICAL_INTEGER;
    size_t count = 1;
    for (; is_integer && count < items.count; count++) {
        const struct dr_value *before = &items.at[count - 1]->value[pair];
        const struct dr_value *key = &items.at[count]->value[pair];
        if (!(is_falling ? are_neighbours(key, before) : are_neighbours(before, key))) {
            break;
        }
    }
    return count > LIST_KEYS_MAX ? (struct sql_list){items.at, count} : sql_rows_first_keys(items);
}

void sql_rows_add_keys(struct sql_run *r, struct sql_list items)
{
    if (items.count == 1) {
        sql_rows_add_key_match(r, items.at[0]);
    } else {
        add_key_list(r, items.at[0]->target, items);
    }
}

static size_t list_bytes_max(const struct sql_run *r)
{
    const uint64_t share = r->x.info->packet_bytes / 4;
    return share > 0 && share < LIST_BYTES_MAX ? share : LIST_BYTES_MAX;
}

/* A key that the server cannot even compare is not in the table. */
static void scan_keys(struct scan *s, struct sql_list items)
{
    struct sql_run *r = s->run;
    const struct sql_target *t = s->target;
    struct range range;
    if (t->key.count == 1 && find_range(items, t->key.at[0], &range) &&
        is_dense(&range, items.count)) {
        sql_rows_add_select(r, t);
        add_range(r, &t->pair[t->key.at[0]], &range);
        send_query(s);
        return;
    }
    for (size_t size = LIST_KEYS_MAX; sql_rows_ok(r) && items.count > 0;) {
        struct sql_list some = {items.at, fit_keys(t, items, size, list_bytes_max(r))};
        sql_rows_add_select(r, t);
        sql_rows_add_keys(r, some);
        bool is_read_well = try_query(s);
        size = is_read_well ? (size * 2 < LIST_KEYS_MAX ? size * 2 : LIST_KEYS_MAX)
                            : (some.count + 1) / 2;
        if (is_read_well || some.count == 1) {
            items = (struct sql_list){items.at + some.count, items.count - some.count};
        }
    }
}

/* ---- without a key ---- */

/* Equality on these types is certain to hold for a value that was read from the column. */
static bool can_filter(const struct sql_run *r, const struct sql_pair *p)
{
    enum dr_logical_type type = p->to->logical;
    if (p->is_retyped || (p->from->type == nullptr && p->to->charset != nullptr)) {
        return false;
    }
    return r->x.dialect == DR_SQL_SQLITE || type == DR_LOGICAL_INTEGER || type == DR_LOGICAL_DATE ||
           type == DR_LOGICAL_TIMESTAMP || type == DR_LOGICAL_TIMESTAMPTZ ||
           type == DR_LOGICAL_UUID || type == DR_LOGICAL_BOOLEAN ||
           (type == DR_LOGICAL_TEXT && !dr_is_listed(p->to->base_type, "enum set"));
}

/* Adds " AND column IN (its distinct values)", unless that would be too long. */
static void add_value_list(struct scan *s, struct sql_list items, uint32_t pair)
{
    struct sql_run *r = s->run;
    const struct sql_pair *p = &s->target->pair[pair];
    struct sql_list distinct = {sql_rows_alloc(r, items.count, sizeof(struct sql_item *)), 0};
    struct sql_index seen = {};
    size_t bytes = r->x.text.len;
    bool has_null = false;
    for (size_t i = 0; sql_rows_ok(r) && bytes < LIST_BYTES_MAX && i < items.count; i++) {
        const struct dr_value *v = &items.at[i]->value[pair];
        has_null = has_null || v->type == DR_V_NULL;
        sql_rows_add_canonical(r, p, v, &seen.bytes);
        if (sql_rows_index_find(&seen, items.at[i]) == items.at[i]) {
            distinct.at[distinct.count++] = items.at[i];
            bytes += v->len > FILTER_VALUE_BYTES_MAX ? LIST_BYTES_MAX : v->len + sizeof v->i;
        }
    }
    sql_rows_index_fini(&seen);
    if (distinct.count == 0 || bytes >= list_bytes_max(r) ||
        r->x.param_count + distinct.count > LIST_PARAMS_MAX) {
        return;
    }
    dr_str_addf(&r->x.text, " AND (%s IN ", p->to->quoted);
    for (size_t i = 0; i < distinct.count; i++) {
        dr_str_addc(&r->x.text, i == 0 ? '(' : ',');
        sql_rows_add_cell(r, distinct.at[i], pair);
    }
    dr_str_addf(&r->x.text, has_null ? ") OR %s IS NULL)" : "))", p->to->quoted);
}

/* Rows are mostly purged by age, and the list of a large batch's times is too long. */
static void add_time_span(struct sql_run *r, struct sql_list items, uint32_t pair)
{
    const struct sql_target *t = items.at[0]->target;
    const struct sql_pair *p = &t->pair[pair];
    const enum dr_logical_type type = p->to->logical;
    struct dr_sql_times times = {};
    if (!r->x.is_pg || !can_filter(r, p) || !dr_is_same_text(p->from->type, p->to->type) ||
        (type != DR_LOGICAL_DATE && type != DR_LOGICAL_TIMESTAMP &&
         type != DR_LOGICAL_TIMESTAMPTZ)) {
        return;
    }
    for (size_t i = 0; i < items.count; i++) {
        dr_sql_times_add(&times, &items.at[i]->value[pair]);
    }
    if (times.is_bounded) {
        dr_str_addf(&r->x.text, " AND %s BETWEEN ", p->to->quoted);
        sql_rows_add_in_zone(r, t, p, &times.first);
        dr_str_add(&r->x.text, " AND ");
        sql_rows_add_in_zone(r, t, p, &times.last);
    }
}

/* The conditions only spare reading: they let the server use any index that it has. */
static void scan_whole(struct scan *s, struct sql_list items)
{
    constexpr int LISTS_MAX = 3;
    struct sql_run *r = s->run;
    const struct sql_target *t = s->target;
    unsigned lists = 0;
    sql_rows_add_select(r, t);
    dr_str_add(&r->x.text, "1 = 1");
    for (uint32_t k = 0; k < t->compared.count; k++) {
        uint32_t pair = t->compared.at[k];
        struct range range;
        bool is_range = find_range(items, pair, &range);
        if (is_range) {
            dr_str_add(&r->x.text, " AND ");
            add_range(r, &t->pair[pair], &range);
        }
        add_time_span(r, items, pair);
        if (!(is_range && is_dense(&range, items.count)) && can_filter(r, &t->pair[pair]) &&
            lists++ < LISTS_MAX) {
            add_value_list(s, items, pair);
        }
    }
    if (!try_query(s)) {
        for (size_t i = 0; i < items.count; i++) {
            items.at[i]->found = 0;
            items.at[i]->copy = nullptr;
        }
        sql_rows_add_select(r, t);
        dr_str_add(&r->x.text, "1 = 1");
        send_query(s);
    }
    for (size_t i = 0; i < items.count; i++) {
        items.at[i]->found = items.at[i]->first->found;
        items.at[i]->violation = items.at[i]->first->violation;
    }
}

/* ---- both ---- */

static void forget_scan(struct sql_item *item)
{
    item->first = item;
    item->next = nullptr;
    item->found = 0;
    item->copy = nullptr;
    item->violation = 0;
    item->differs = nullptr;
}

static void scan_kind(struct sql_run *r, const struct sql_target *t, struct sql_list all,
                      bool is_keyless)
{
    struct scan s = {.run = r, .target = t, .identity = is_keyless ? &t->compared : &t->key};
    struct sql_list items = {sql_rows_alloc(r, all.count, sizeof(struct sql_item *)), 0};
    for (size_t i = 0; items.at != nullptr && i < all.count; i++) {
        if (all.at[i]->is_keyless == is_keyless) {
            items.at[items.count++] = all.at[i];
        }
    }
    if (items.count == 0) {
        return;
    }
    for (size_t i = 0; i < items.count; i++) {
        struct sql_item *item = items.at[i];
        item->first = find_identity(&s, item->value, item);
        if (item->first != item) {
            item->next = item->first->next;
            item->first->next = item;
        }
    }
    (is_keyless ? scan_whole : scan_keys)(&s, items);
    sql_rows_index_fini(&s.index);
}

void sql_rows_scan(struct sql_run *r, const struct sql_target *t, struct sql_list items)
{
    r->rows_seen = 0;
    for (size_t i = 0; i < items.count; i++) {
        forget_scan(items.at[i]);
    }
    scan_kind(r, t, items, false);
    scan_kind(r, t, items, true);
}

void sql_rows_scan_rowid(struct sql_run *r, struct sql_item *item, uint32_t rowid_pair)
{
    struct scan s = {.run = r, .target = item->target, .only = item};
    item->found = 0;
    item->differs = nullptr;
    sql_rows_add_select(r, item->target);
    dr_str_addf(&r->x.text, "%s = ", item->target->pair[rowid_pair].to->quoted);
    sql_rows_add_cell(r, item, rowid_pair);
    dr_sql_send(&r->x, take_row, &s);
}
