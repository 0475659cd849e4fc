/* SPDX-License-Identifier: Apache-2.0 */
/* Computes rows and values once, and writes the values into the slices. Planning thread.
 *
 * row_number() or an average of the table gives another result once a batch has changed some rows.
 * So one query computes all values, in one snapshot. Each slice gets its own assignments, which
 * look a row's value up by its key:
 *
 *     position = (CASE id WHEN 1 THEN 17 WHEN 2 THEN 4 END)
 *
 * A batch is then an ordinary update. The slice also has a hash of the columns from which each
 * value was computed, so that a row in which the application has changed them is skipped.
 *
 * The cost is that the state holds each value until the update has ended. Memory holds one slice.
 */
#include "sql/select/kept.h"

#include <inttypes.h>
#include <string.h>

#include "base/array.h"
#include "base/json_build.h"
#include "base/words.h"
#include "sql/db/script.h"
#include "sql/select/columns.h"
#include "sql/select/purge_spec.h"
#include "sql/select/select_private.h"
#include "sql/text/sqlscan.h"

constexpr int BRANCHES_MAX = 16; /* of one CASE, where the key is an integer */
/* of a slice with other keys, where each row tries all branches */
constexpr int LINEAR_ROWS_MAX = 500;
/* it compares each constant of a statement with all others */
constexpr int SQLITE_VALUES_MAX = 500;
constexpr size_t VALUES_BYTES_MAX = 256 * 1024;

/* ---- the query ---- */

/* Expression number `k` of those that tell the table's rows apart during one query, or NULL. */
static const char *name_row(const struct dr_sql_table *t, const char *label, uint32_t k,
                            struct dr_arena *a)
{
    const struct dr_sql_column *last = &t->column[t->column_count - 1];
    if (t->key.count > 0) {
        return k < t->key.count ? dr_arena_printf(a, "%s.%s", label, t->column[t->key.at[k]].quoted)
                                : nullptr;
    }
    if (t->dialect == DR_SQL_POSTGRES) {
        return k < 2 ? dr_arena_printf(a, "%s.%s", label, k == 0 ? "ctid" : "tableoid") : nullptr;
    }
    if (k > 0) {
        return nullptr;
    }
    if (last->is_rowid) {
        return dr_arena_printf(a, "%s.%s", label, last->quoted);
    }
    DR_AUTO(str) struct dr_str hash = {};
    dr_str_add(&hash, "CAST(SHA2(CONCAT_WS(','");
    for (uint32_t i = 0; i < t->column_count; i++) {
        dr_str_addf(&hash, ", IFNULL(SHA2(CAST(%s.%s AS BINARY), 256), '')", label,
                    t->column[i].quoted);
    }
    return dr_arena_printf(a, "%s), 256) AS BINARY(64))", hash.data);
}

/* MySQL's client takes double quotes for a text. */
static const char *for_client(const struct dr_sql_table *t, const char *sql, struct dr_arena *a)
{
    char *text = dr_arena_strdup(a, sql);
    for (char *at = text; t->dialect == DR_SQL_MARIADB && *at != '\0';) {
        const size_t len = dr_sql_scan_bytes(t->dialect, at);
        if (*at == '"') {
            at[0] = at[len - 1] = '`';
        }
        at += len;
    }
    return text;
}

const char *dr_sql_kept_keys(const struct dr_sql_table *t, const char *label, struct dr_arena *a)
{
    DR_AUTO(str) struct dr_str list = {};
    const char *name = nullptr;
    for (uint32_t k = 0; (name = name_row(t, label, k, a)) != nullptr; k++) {
        dr_str_addf(&list, "%s%s AS " DR_SQL_KEPT_KEY "%" PRIu32, k > 0 ? ", " : "", name, k + 1);
    }
    return for_client(t, list.data, a);
}

const char *dr_sql_kept_condition(const struct dr_sql_table *t, const char *label,
                                  const char *query, struct dr_arena *a)
{
    DR_AUTO(str) struct dr_str own = {}, kept = {};
    const char *name = nullptr;
    for (uint32_t k = 0; (name = name_row(t, label, k, a)) != nullptr; k++) {
        dr_str_addf(&own, "%s%s", k > 0 ? ", " : "", name);
        dr_str_addf(&kept, "%s" DR_SQL_KEPT_KEY "%" PRIu32, k > 0 ? ", " : "", k + 1);
    }
    return dr_arena_printf(a, "(%s) IN (SELECT %s FROM (%s) drover_kept)",
                           for_client(t, own.data, a), kept.data, query);
}

/* A column of a derived table is named in that table's query too, unless this selects all. */
static bool may_be_of_table(const struct dr_syntax *s, const struct dr_node *column,
                            const struct dr_node *target, const struct dr_sql_table *t,
                            bool selects_all)
{
    const struct dr_node *source = dr_node_table_of(s, column);
    if (source == nullptr || source == target) {
        return true;
    }
    const bool is_derived = source->name == DR_NO_TOKEN || dr_node_cte_of(s, source) != nullptr;
    return is_derived ? selects_all : dr_syntax_is_named(s, source->name, t->listed_name);
}

void dr_sql_kept_watch(const struct dr_syntax *s, const struct dr_node *top,
                       const struct dr_node *target, const struct dr_sql_table *t, json_t *names)
{
    bool selects_all = false;
    DR_NODE_ALL (n, s->root) {
        selects_all |= n->kind == DR_NODE_COLUMN && dr_syntax_is(s, n->name, "*") &&
                       n->parent != nullptr && n->parent->parent != nullptr &&
                       n->parent->parent->kind == DR_NODE_ITEM;
    }
    DR_NODE_ALL (n, top) {
        const bool is_column = n->kind == DR_NODE_COLUMN;
        if (is_column ? !may_be_of_table(s, n, target, t, selects_all)
                      : n->kind != DR_NODE_UNKNOWN && !n->is_natural) {
            continue;
        }
        const bool is_whole_row =
            !is_column ||
            (s->dialect == DR_SQL_POSTGRES &&
             dr_syntax_is_named(s, n->name, dr_syntax_name(s, dr_node_label(target))));
        for (uint32_t i = 0; i < t->column_count; i++) {
            const char *name = t->column[i].name;
            if ((is_whole_row || dr_syntax_is_named(s, n->name, name)) &&
                !dr_json_lists(names, name)) {
                (void)json_array_append_new(names, json_string(name));
            }
        }
    }
}

static enum dr_code accepts(void *db, const char *query, bool *out, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    x.is_verbatim = true;
    (void)dr_sql_number(&x, "EXPLAIN SELECT 1 FROM (%s) drover_kept", query);
    *out = dr_sql_ok(&x);
    (void)dr_sql_ignore_error(&x, DR_INPUT);
    return x.rc;
}

/* Appends a checked text as dr_sql_add_where does, and gives it its assignments back. */
static void add_query(struct dr_str *sql, enum dr_dialect dialect, const char *query)
{
    DR_AUTO(str) struct dr_str text = {};
    for (size_t len = 0; *query != '\0'; query += len) {
        len = dr_sql_token_bytes(query);
        if (dialect == DR_SQL_MARIADB &&
            dr_sql_token_is((struct dr_sql_token){query, len}, DR_SQL_KEPT_BECOMES)) {
            dr_str_add(&text, ":=");
        } else {
            dr_str_addn(&text, query, len);
        }
    }
    dr_sql_add_where(sql, dr_str_text(&text));
}

/* Gives a text of the job the form of a checked one, at the survey's moment. */
static enum dr_code read_text(const struct selection_kept *k, const struct dr_stored_moment *moment,
                              const char *given, const char **out, struct dr_err *err)
{
    struct dr_sql_clock clock = {.dialect = k->table->dialect, .accepts = accepts, .arg = k->db};
    DR_TRY(dr_sql_translate(&k->reading, "kept", given, k->arena, out, err));
    DR_TRY(selection_read_clock(moment, &clock, err));
    return dr_sql_clock_fix(&clock, *out, k->arena, out, err);
}

/* Sets k->from, or without a key k->where. Without a key there are no values, and in a join
 * SQLite's rowid would be ambiguous. */
static void join_query(struct selection_kept *k, const char *query)
{
    const struct dr_sql_table *t = k->table;
    DR_AUTO(str) struct dr_str sql = {}, own = {}, kept = {};
    const char *name = nullptr;
    add_query(&sql, t->dialect, query);
    for (uint32_t i = 0; (name = name_row(t, t->quoted, i, k->arena)) != nullptr; i++) {
        dr_str_addf(&own, "%s%s", i > 0 ? ", " : "", name);
        dr_str_addf(&kept, "%s" DR_SQL_KEPT_KEY "%" PRIu32, i > 0 ? ", " : "", i + 1);
    }
    if (t->key.count > 0) {
        k->from = dr_arena_printf(k->arena, "%s drover_kept JOIN %s ON (%s) = (%s)", sql.data,
                                  t->quoted, own.data, kept.data);
    } else {
        k->where = dr_arena_printf(k->arena, "(%s) IN (SELECT %s FROM %s drover_kept)", own.data,
                                   kept.data, sql.data);
    }
}

static enum dr_code read_query(struct selection_kept *k, const struct dr_sql_selection *s,
                               struct dr_err *err)
{
    const json_t *replay = json_object_get(s->kept, "replay");
    const char *with = dr_json_get_string(replay, "with"), *query = nullptr;
    DR_TRY(read_text(k, s->moment, dr_json_get_string(s->kept, "query"), &query, err));
    if (replay != nullptr && k->table->dialect == DR_SQL_SQLITE) {
        k->replay_with = "";
        DR_TRY(*with == '\0' ? DR_OK : read_text(k, s->moment, with, &k->replay_with, err));
        DR_TRY(read_text(k, s->moment, dr_json_get_string(replay, "rest"), &k->replay_rest, err));
    }
    join_query(k, query);
    k->has_query = true;
    k->is_in_order = dr_json_get_flag(s->kept, "in_order");
    k->why = dr_json_get_text_or(s->kept, "why", "a query gives them");
    return DR_OK;
}

/* Without a query, the assignments themselves show which values must be kept. Marks those in
 * k->set, sets k->why, and adds the columns that they read to `watched`. */
static enum dr_code choose_values(struct selection_kept *k, const struct dr_sql_selection *s,
                                  json_t *watched, struct dr_err *err)
{
    DR_TRY(dr_sql_set_keep(&k->set, s->mask, err));
    k->why = "the new values read what the update changes";
    for (size_t i = 0; i < k->set.count; i++) {
        struct dr_syntax value;
        if (k->set.at[i].is_kept) {
            DR_TRY(dr_syntax_read_expression(k->table->dialect, k->set.at[i].value, k->arena,
                                             &value, err));
            dr_sql_kept_watch(&value, value.root, nullptr, k->table, watched);
        }
    }
    return DR_OK;
}

/* MySQL's older character sets have bytes that UTF-8 cannot hold. Such a text is read as its own
 * literal. */
static bool is_read_as_literal(const struct selection_kept *k, const char *column)
{
    const struct dr_sql_column *c = dr_sql_table_column(k->table, column);
    return k->table->dialect == DR_SQL_MARIADB && c != nullptr && c->charset != nullptr;
}

static void add_read(const struct selection_kept *k, const struct dr_sql_assignment *a,
                     struct dr_str *out)
{
    DR_AUTO(str) struct dr_str value = {};
    add_query(&value, k->table->dialect, a->value);
    if (!is_read_as_literal(k, a->column)) {
        dr_str_add(out, value.data);
        return;
    }
    dr_str_addf(out, "CONCAT('_', CHARSET(CONCAT(%s)), ' x''', HEX(CONCAT(%s)), '''')", value.data,
                value.data);
}

static enum dr_code read_values(struct selection_kept *k, const struct dr_sql_selection *s,
                                json_t *watched, struct dr_err *err)
{
    DR_AUTO(json) json_t *columns = json_object();
    DR_AUTO(str) struct dr_str reads = {};
    k->set = (struct dr_sql_set){k->db, k->table, k->table->dialect, k->arena, .columns = columns};
    DR_TRY(dr_sql_set_read(&k->set, s->set, err));
    DR_TRY(k->has_query ? DR_OK : choose_values(k, s, watched, err));
    DR_TRY(dr_sql_set_fix(&k->set, s->moment, err));
    k->set.columns = nullptr;
    for (size_t i = 0; i < k->set.count; i++) {
        if (k->set.at[i].is_kept) {
            dr_str_add(&reads, ", ");
            add_read(k, &k->set.at[i], &reads);
            dr_str_addf(&reads, " AS drover_new_%zu", ++k->value_count);
            k->read_names =
                dr_arena_printf(k->arena, "%s, drover_new_%zu", k->read_names, k->value_count);
        }
    }
    k->reads = dr_arena_strdup(k->arena, dr_str_text(&reads));
    return DR_OK;
}

enum dr_code selection_kept_read(struct selection_kept *k, const struct dr_sql_selection *s,
                                 bool *is_watched, struct dr_err *err)
{
    DR_AUTO(json) json_t *watched = json_array();
    (void)json_array_extend(watched, json_object_get(s->kept, "watched"));
    k->from = k->table->quoted;
    k->reads = k->read_names = "";
    if (s->kept == nullptr && s->set == nullptr) {
        return DR_OK;
    }
    if (s->kept != nullptr && (s->newest != nullptr || s->list != nullptr)) {
        return dr_fail(err, DR_REFUSED,
                       "%s: \"kept\" selects the rows, so leave out ‹keep_newest› and ‹keys›",
                       k->table->name);
    }
    DR_TRY(selection_read_set_settings(k->db, k->table->dialect, k->arena, &k->reading, err));
    DR_TRY(s->kept != nullptr ? read_query(k, s, err) : DR_OK);
    DR_TRY(s->set != nullptr ? read_values(k, s, watched, err) : DR_OK);
    for (uint32_t i = 0; i < k->table->column_count; i++) {
        is_watched[i] |= dr_json_lists(watched, k->table->column[i].name);
    }
    return DR_OK;
}

/* Sets k->types. A literal gets the type of its value, so that the server converts it as the
 * statement would. */
static void read_types(struct selection_kept *k, struct dr_sql_script *x)
{
    for (size_t i = 0; i < k->value_count; i++) {
        dr_str_addf(&x->text, "%s format_type(pg_typeof(drover_new_%zu), -1)",
                    i == 0 ? "SELECT" : ",", i + 1);
    }
    k->types = dr_sql_query(x, " FROM (SELECT) a LEFT JOIN (SELECT 1%s FROM %s LIMIT 0) b ON true",
                            k->reads, k->from);
    for (size_t i = 0; i < k->types.columns; i++) {
        const bool is_array = strchr(dr_sql_cell(&k->types, 0, i), '[') != nullptr;
        if (is_array && strstr(x->info->styles, "array_nulls=off") != nullptr) {
            dr_sql_fail(x, DR_REFUSED,
                        "arrays that are computed beforehand cannot be written exactly while the "
                        "login has array_nulls=off; turn it on");
        }
    }
}

static void set_variables(const struct selection_kept *k, const json_t *variables,
                          struct dr_sql_script *x)
{
    DR_JSON_MEMBERS (name, first, variables) {
        const char *value = json_is_string(first) ? json_string_value(first) : "NULL";
        if (dr_sql_ok(x)) {
            x->rc =
                dr_sql_translate(&k->reading, "kept.variables", value, x->arena, &value, x->err);
        }
        dr_sql_run(x, "SET @%s = (%s)", dr_sql_name(x, name), value);
    }
}

enum dr_code selection_kept_begin(struct selection_kept *k, const struct dr_sql_selection *s,
                                  struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(k->db, k->arena, err);
    if (k->replay_rest != nullptr) {
        k->has_copy = true;
        return selection_replay(k->db, k->table, k->replay_with, k->replay_rest, err);
    }
    if (k->why == nullptr || x.dialect == DR_SQL_SQLITE) {
        return DR_OK;
    }
    if (!dr_sqldb_in_transaction(k->db)) {
        dr_sql_begin(&x);
    }
    dr_sql_command(&x, x.is_pg ? "SET TRANSACTION READ ONLY" : "START TRANSACTION READ ONLY");
    set_variables(k, json_object_get(s->kept, "variables"), &x);
    if (x.is_pg && k->value_count > 0) {
        read_types(k, &x);
    }
    return x.rc;
}

/* A SELECT only warns of what makes a strict UPDATE fail: a division by zero, a cut GROUP_CONCAT,
 * or a text that is not a number or a date. */
enum dr_code selection_kept_check(const struct selection_kept *k, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(k->db, nullptr, err);
    if (k->value_count == 0 || !selection_is_strict(k->db)) {
        return DR_OK;
    }
    selection_read_last_warning(&x);
    const int64_t code = dr_sql_number(&x, "SELECT @drover_code FROM DUAL WHERE @drover_code IN "
                                           "(1260, 1292, 1365, 1411)");
    return code == 0
               ? x.rc
               : dr_fail(err, DR_REFUSED,
                         "%s: a value cannot be computed for some rows (the server's warning "
                         "%" PRId64 "), so the plain UPDATE would fail; correct the expression",
                         k->table->name, code);
}

/* ---- slices ---- */

static const char *text_at(const struct selection_kept *k, size_t row, size_t column)
{
    return k->texts.data + k->offset[row * (k->slice->parts + k->value_count) + column];
}

static void begin_text(struct selection_kept *k)
{
    DR_ARRAY_GROW(k->offset, k->text_count, k->text_room);
    k->offset[k->text_count++] = k->texts.len;
}

/* MySQL's decimals arrive as texts. */
static bool takes_digits(const struct dr_sql_column *c)
{
    return c != nullptr && (c->logical == DR_LOGICAL_INTEGER || c->logical == DR_LOGICAL_DECIMAL ||
                            strcmp(c->base_type, "bit") == 0);
}

void selection_kept_add_literals(const struct selection_kept *k, const struct dr_value *v,
                                 struct dr_str *out)
{
    for (size_t i = 0; i < k->set.count; i++) {
        const struct dr_sql_column *target = dr_sql_table_column(k->table, k->set.at[i].column);
        if (!k->set.at[i].is_kept) {
            continue;
        }
        const bool is_number = v->type == DR_V_INT || takes_digits(target);
        const struct dr_sql_column any = {
            .logical = is_number ? DR_LOGICAL_DECIMAL : DR_LOGICAL_TEXT, .base_type = ""};
        if (dr_value_has_bytes(v) && is_read_as_literal(k, k->set.at[i].column)) {
            dr_str_addn(out, v->data, v->len);
        } else {
            selection_add_literal(k->table, &any, v, out);
        }
        v++;
        dr_str_addc(out, '\0');
    }
}

void selection_kept_add(struct selection_kept *k, const char *const *key, const char *values)
{
    for (uint32_t i = 0; i < k->slice->parts; i++) {
        begin_text(k);
        dr_str_addn(&k->texts, key[i], strlen(key[i]) + 1);
    }
    for (size_t i = 0; i < k->value_count; i++, values += strlen(values) + 1) {
        begin_text(k);
        dr_str_addn(&k->texts, values, strlen(values) + 1);
    }
    k->row_count++;
}

/* The server compares integers as it sorts them. */
static bool can_bisect(const struct selection_kept *k)
{
    return k->slice->is_sorted && k->slice->parts == 1 &&
           k->slice->column[0]->logical == DR_LOGICAL_INTEGER;
}

/* A longer text would make PostgreSQL compile it, which takes longer than the batch. */
bool selection_kept_is_full(const struct selection_kept *k)
{
    if (k->is_in_order || k->value_count == 0) {
        return k->is_in_order;
    }
    const size_t values_max =
        k->table->dialect == DR_SQL_SQLITE ? SQLITE_VALUES_MAX : DR_PURGE_SLICE_KEYS_MAX;
    return k->texts.len >= VALUES_BYTES_MAX || k->row_count * k->value_count >= values_max ||
           (!can_bisect(k) && k->row_count >= LINEAR_ROWS_MAX);
}

static void add_branches(const struct selection_kept *k, size_t value, size_t from, size_t upto,
                         struct dr_str *out)
{
    const struct selection_slice *s = k->slice;
    const char *exactly = s->dialect == DR_SQL_SQLITE ? " COLLATE BINARY" : "";
    dr_str_addf(out, "CASE%s%s%s", s->parts == 1 ? " " : "", s->parts == 1 ? s->name[0] : "",
                s->parts == 1 ? exactly : "");
    for (size_t row = from; row < upto; row++) {
        dr_str_add(out, " WHEN ");
        for (uint32_t i = 0; s->parts > 1 && i < s->parts; i++) {
            dr_str_addf(out, "%s%s%s = %s", i > 0 ? " AND " : "", s->name[i], exactly,
                        text_at(k, row, i));
        }
        dr_str_add(out, s->parts == 1 ? text_at(k, row, 0) : "");
        dr_str_add(out, " THEN ");
        dr_str_add(out, text_at(k, row, s->parts + value));
    }
    dr_str_add(out, " END");
}

static void add_lookup(const struct selection_kept *k, size_t value, size_t from, size_t upto,
                       struct dr_str *out)
{
    if (upto - from <= BRANCHES_MAX || !can_bisect(k)) {
        add_branches(k, value, from, upto, out);
        return;
    }
    const size_t each = (upto - from + BRANCHES_MAX - 1) / BRANCHES_MAX;
    const size_t step = each < BRANCHES_MAX ? BRANCHES_MAX : each;
    dr_str_add(out, "CASE");
    for (; from < upto; from += step) {
        const size_t end = from + step < upto ? from + step : upto;
        dr_str_addf(out, " WHEN %s <= %s THEN ", k->slice->name[0], text_at(k, end - 1, 0));
        add_lookup(k, value, from, end, out);
    }
    dr_str_add(out, " END");
}

/* Literals are written for drover's own session, and other values are checked already. */
enum dr_code selection_kept_take(struct selection_kept *k, struct dr_arena *a, struct dr_str *out,
                                 struct dr_err *err)
{
    DR_AUTO(str) struct dr_str lookup = {};
    for (size_t i = 0, value = 0; i < k->set.count; i++) {
        const struct dr_sql_assignment *assignment = &k->set.at[i];
        const char *text = assignment->value;
        if (assignment->is_kept) {
            dr_str_clear(&lookup);
            dr_str_addc(&lookup, '(');
            add_lookup(k, value, 0, k->row_count, &lookup);
            dr_str_addf(&lookup, ")%s%s", k->types.count > 0 ? "::" : "",
                        dr_sql_cell(&k->types, 0, value));
            DR_TRY(selection_check_own(k->table->dialect, "set, with the values filled in",
                                       lookup.data, a, &text, err));
            value++;
        }
        dr_str_addf(out, "%s%s = ", i > 0 ? ", " : "", assignment->target);
        dr_str_add(out, text);
    }
    dr_str_clear(&k->texts);
    k->text_count = k->row_count = 0;
    return DR_OK;
}

void selection_kept_fini(struct selection_kept *k)
{
    if (k->has_copy) {
        selection_replay_end(k->db);
    }
    dr_str_fini(&k->texts);
    dr_free(k->offset);
}
