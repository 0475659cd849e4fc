/* SPDX-License-Identifier: Apache-2.0 */
/* Writes items: with COPY or LOAD DATA where the rows allow it, and otherwise with INSERT. */
#include <string.h>

#include "base/hex.h"
#include "base/words.h"
#include "data/value.h"
#include "sql/rows/rows_private.h"

constexpr size_t STATEMENT_BYTES = 1024 * 1024;
constexpr int STATEMENT_PARAMS_MAX = 2000;
constexpr int LOAD_DATA_ITEMS_MIN = 32;
constexpr size_t PIECE_BYTES = 60 * 1024;

/* ---- COPY and LOAD DATA, which read the same lines ---- */

/* Whether one of eight bytes is below a space, or a backslash. */
static bool may_need_escape(const char *text)
{
    const uint64_t ones = UINT64_C(0x0101010101010101);
    uint64_t word;
    memcpy(&word, text, sizeof word);
    uint64_t other = word ^ (ones * '\\');
    return ((((word - ones * ' ') & ~word) | ((other - ones) & ~other)) & (ones << 7)) != 0;
}

static void add_escaped(const struct dr_value *v, struct dr_str *out)
{
    static const char names[256] = {['\t'] = 't', ['\n'] = 'n', ['\r'] = 'r', ['\\'] = '\\'};
    const char *text = v->len == 0 ? "" : v->data;
    const size_t len = v->len;
    size_t from = 0;
    size_t i = 0;
    while (i + sizeof(uint64_t) <= len && !may_need_escape(text + i)) {
        i += sizeof(uint64_t);
    }
    for (; i < len; i++) {
        char name = names[(unsigned char)text[i]];
        if (name != '\0') {
            char escape[] = {'\\', name};
            dr_str_addn(out, text + from, i - from);
            dr_str_addn(out, escape, sizeof escape);
            from = i + 1;
        }
    }
    dr_str_addn(out, text + from, len - from);
}

static void add_line(const struct sql_item *item, struct dr_str *out)
{
    const struct sql_target *t = item->target;
    for (uint32_t k = 0; k < t->written.count; k++) {
        const struct dr_value *v = &item->value[t->written.at[k]];
        if (v->type == DR_V_INT) {
            sql_rows_add_integer(v->i, out);
        } else if (v->type == DR_V_REAL) {
            dr_str_addf(out, "%.17g", v->r);
        } else if (!dr_value_has_bytes(v)) {
            dr_str_addn(out, "\\N", 2);
        } else if (v->type == DR_V_BLOB && t->table->dialect == DR_SQL_POSTGRES &&
                   t->pair[t->written.at[k]].charset == nullptr) {
            dr_str_addn(out, "\\\\x", 3);
            dr_str_add_hex(out, v->data, v->len);
        } else {
            add_escaped(v, out);
        }
        dr_str_addc(out, k + 1 < t->written.count ? '\t' : '\n');
    }
}

/* `arg` is the list of the items that are left. */
static void add_lines(void *arg, struct dr_str *out)
{
    struct sql_list *left = arg;
    for (; left->count > 0 && out->len < PIECE_BYTES; left->at++, left->count--) {
        add_line(left->at[0], out);
    }
}

/* Lines are bytes, so they must be in the character set of their column. */
static bool can_feed_pair(const struct sql_run *r, const struct sql_pair *p)
{
    const struct dr_sql_column *c = p->to;
    bool is_same_charset = p->charset == nullptr || c->charset == nullptr
                               ? p->charset == c->charset
                               : strcmp(p->charset, c->charset) == 0;
    if (!is_same_charset || r->x.is_pg) {
        return is_same_charset && p->fill == nullptr;
    }
    bool is_wide = c->charset != nullptr && dr_is_listed(c->charset, "ucs2 utf16 utf16le utf32");
    bool has_empty_member = strstr(c->type, "''") != nullptr; /* see dr_sql_is_enum_error() */
    return !p->is_retyped && p->fill == nullptr && !is_wide && !has_empty_member &&
           c->logical != DR_LOGICAL_OTHER && c->logical != DR_LOGICAL_JSON &&
           c->logical != DR_LOGICAL_UUID;
}

/* LOAD DATA skips or changes a bad row instead of failing, so it needs a savepoint to go back to.
 */
static bool can_feed(const struct sql_run *r, struct sql_list items)
{
    const struct sql_target *t = items.at[0]->target;
    bool can = t->fill_count == 0 && !t->table->has_row_security;
    if (r->x.dialect != DR_SQL_POSTGRES) {
        can = can && r->x.dialect == DR_SQL_MARIADB && !r->is_feed_off && !r->is_local &&
              !r->checks_itself && t->table->is_transactional && items.count >= LOAD_DATA_ITEMS_MIN;
    }
    for (uint32_t k = 0; can && k < t->written.count; k++) {
        can = can_feed_pair(r, &t->pair[t->written.at[k]]);
    }
    return can;
}

static uint64_t feed(struct sql_run *r, struct sql_list items)
{
    const struct sql_target *t = items.at[0]->target;
    DR_AUTO(str) struct dr_str sql = {};
    uint64_t affected = 0;
    if (r->x.is_pg) {
        dr_str_addf(&sql, "COPY %s (%s) FROM STDIN (ENCODING '%s')", t->table->quoted, t->names,
                    t->table->encoding);
    } else {
        dr_str_addf(&sql, "LOAD DATA LOCAL INFILE 'drover' INTO TABLE %s CHARACTER SET binary (%s)",
                    t->table->quoted, t->names);
    }
    const struct dr_sqldb_input input = {.add_next = add_lines, .arg = &items};
    r->x.refusal.kind = DR_REFUSAL_NONE;
    if (sql_rows_ok(r)) {
        r->x.rc = dr_sqldb_feed(r->x.db, dr_str_text(&sql), &input, &affected, &r->err);
        r->x.refusal = dr_sqldb_refusal(r->x.db);
    }
    return affected;
}

/* False if INSERT has to do it, which also says better what is wrong. The rows are then taken back,
 * and r->is_feed_off is set. */
static bool try_load_data(struct sql_run *r, struct sql_list items)
{
    dr_sql_command(&r->x, "SAVEPOINT drover_feed");
    if (!sql_rows_ok(r) || (feed(r, items) == items.count && sql_rows_ok(r))) {
        return true;
    }
    if (r->x.rc != DR_NOMEM && dr_sqldb_in_transaction(r->x.db)) {
        r->x.rc = DR_OK;
        r->is_feed_off = true;
        dr_sql_command(&r->x, "ROLLBACK TO SAVEPOINT drover_feed");
    }
    return false;
}

/* ---- INSERT ---- */

static void add_row(struct sql_run *r, const struct sql_item *item)
{
    const struct sql_target *t = item->target;
    for (uint32_t k = 0; k < t->written.count; k++) {
        uint32_t pair = t->written.at[k];
        bool is_rowid = t->pair[pair].to->is_rowid;
        dr_str_addc(&r->x.text, k == 0 ? '(' : ',');
        dr_str_add(&r->x.text, is_rowid ? "(SELECT " : "");
        sql_rows_add_cell(r, item, pair);
        if (is_rowid) { /* NULL, and so a new one, if it is taken */
            dr_str_addf(&r->x.text, " WHERE NOT EXISTS (SELECT 1 FROM %s WHERE %s = ", t->from,
                        t->pair[pair].to->quoted);
            sql_rows_add_cell(r, item, pair);
            dr_str_add(&r->x.text, "))");
        }
    }
    for (uint32_t k = 0; k < t->fill_count; k++) {
        dr_str_addc(&r->x.text, ',');
        sql_rows_add_value(r, t->table, t->fill[k].column, nullptr, &t->fill[k].value);
    }
    dr_str_addc(&r->x.text, ')');
}

/* SQLite keeps the statement for one row. PostgreSQL gets all rows at once, for the sake of rings.
 */
static bool is_full(const struct sql_run *r)
{
    size_t bytes = r->x.text.len + r->param_bytes;
    switch (r->x.dialect) {
    case DR_SQL_MARIADB:
        return bytes > STATEMENT_BYTES || bytes > r->packet_bytes / 4 ||
               r->x.param_count > STATEMENT_PARAMS_MAX;
    case DR_SQL_POSTGRES:
        return false;
    case DR_SQL_SQLITE:
        break;
    }
    return true;
}

static uint64_t insert_rows(struct sql_run *r, struct sql_list items)
{
    const struct sql_target *t = items.at[0]->target;
    DR_AUTO(str) struct dr_str head = {};
    uint64_t affected = 0;
    dr_str_addf(&head, r->x.syntax->insert, t->table->quoted, t->names);
    for (size_t i = 0; sql_rows_ok(r) && i < items.count; i++) {
        dr_str_add(&r->x.text, r->x.text.len == 0 ? dr_str_text(&head) : ",");
        add_row(r, items.at[i]);
        if (i + 1 == items.count || is_full(r)) {
            dr_sql_send(&r->x, nullptr, nullptr);
            affected += r->x.count;
        }
    }
    return affected;
}

static void insert_into_one(struct sql_run *r, struct sql_list items)
{
    struct sql_target *t = items.at[0]->target;
    bool is_fed = can_feed(r, items);
    if (r->x.dialect == DR_SQL_SQLITE && t->table->triggers != nullptr) {
        sql_rows_mute(r, !t->fires);
    }
    if (is_fed && r->x.dialect == DR_SQL_MARIADB) {
        if (try_load_data(r, items)) {
            return;
        }
        is_fed = false;
    }
    uint64_t affected = is_fed ? feed(r, items) : insert_rows(r, items);
    t->needs_reading = t->needs_reading || (sql_rows_ok(r) && affected != items.count);
}

/* The server must fill a column in the zone in which it filled the other rows. DELETE triggers of a
 * table without a key have seen UTC, so the triggers that take their work back see it too. */
const char *sql_rows_zone_of(const struct sql_run *r, const struct sql_target *t)
{
    const char *server = dr_sqldb_info(r->x.db)->zone;
    const bool is_filled = t->has_default || (t->has_added && t->fires) || t->needs_triggers;
    const bool reads_zone =
        (t->fires || r->x.dialect == DR_SQL_MARIADB) &&
        dr_sql_table_reads_zone(t->table, DR_SQL_ON_INSERT) &&
        (t->table->key.count > 0 || !dr_sql_table_fires_users(t->table, DR_SQL_ON_DELETE));
    const bool is_own = !t->pair->is_foreign && !r->load->is_history;
    return is_own && (is_filled || reads_zone) && server[0] != '\0' ? server : nullptr;
}

/* On MariaDB, a time in the hour that occurs twice needs a repair afterwards, which needs a key. */
static void insert_in_zone(struct sql_run *r, struct sql_list items)
{
    struct sql_target *t = items.at[0]->target;
    while (sql_rows_ok(r) && items.count > 0) {
        const size_t count = sql_rows_enter_zone(r, sql_rows_zone_of(r, t), items,
                                                 t->key.count > 0 ? &t->key : &t->compared);
        t->needs_reading |= r->is_local && r->x.dialect == DR_SQL_MARIADB;
        insert_into_one(r, (struct sql_list){items.at, count});
        sql_rows_use_zone(r, false);
        items = (struct sql_list){items.at + count, items.count - count};
    }
}

static void insert_with_triggers(struct sql_run *r, struct sql_list items)
{
    const bool has_children = json_object_size(r->load->purged) > 0;
    while (sql_rows_ok(r) && items.count > 0) {
        const struct sql_list some =
            has_children && !r->has_rings ? sql_rows_first_keys(items) : items;
        int64_t changes = -1;
        const bool is_watched = has_children && sql_rows_watch_side_effects(r, some, &changes);
        insert_in_zone(r, some);
        if (is_watched && sql_rows_ok(r)) {
            sql_rows_delete_side_effects(r, some, changes);
        }
        items = (struct sql_list){items.at + some.count, items.count - some.count};
    }
}

/* PostgreSQL checks foreign keys at the end of a statement, so a ring over tables needs one. */
static void insert_together(struct sql_run *r, struct sql_list items)
{
    for (size_t n = 0; n < r->load->part_count; n++) {
        const struct sql_target *t = &r->target[n];
        bool is_open = false;
        for (size_t i = 0; i < items.count; i++) {
            if (items.at[i]->target != t) {
                continue;
            }
            if (!is_open) {
                dr_str_addf(&r->x.text, "%s drover_%zu AS (", r->x.text.len == 0 ? "WITH" : "),",
                            n);
                dr_str_addf(&r->x.text, r->x.syntax->insert, t->table->quoted, t->names);
            }
            dr_str_add(&r->x.text, is_open ? "," : "");
            add_row(r, items.at[i]);
            is_open = true;
        }
    }
    dr_str_add(&r->x.text, ") SELECT 1");
    dr_sql_send(&r->x, nullptr, nullptr);
}

void sql_rows_insert(struct sql_run *r, struct sql_list items)
{
    size_t upto = 0;
    for (size_t from = 0; sql_rows_ok(r) && from < items.count; from = upto) {
        while (upto < items.count && items.at[upto]->target == items.at[from]->target) {
            upto++;
        }
        if (upto < items.count && r->x.is_pg && r->has_rings && !r->checks_itself) {
            insert_together(r, items);
            return;
        }
        const struct sql_list some = {items.at + from, upto - from};
        (some.at[0]->target->fires ? insert_with_triggers : insert_in_zone)(r, some);
    }
}
