/* SPDX-License-Identifier: Apache-2.0 */
/* Reads people's rows from SQL tables, some thousand values to a statement. A row is an object of
 * texts. The server finds candidates in the column's collation; a text must then be equal here. */
#include <assert.h>
#include <ctype.h>
#include <inttypes.h>
#include <string.h>

#include "archive/rows/cell.h"
#include "base/array.h"
#include "base/json_write.h"
#include "base/redact.h"
#include "base/url.h"
#include "base/words.h"
#include "jobs/subject_erase/walk/search.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/select/select.h"

enum { VALUES_PER_QUERY = 5000, TUPLES_PER_QUERY = 200, NO_LOOKUP = -1 };

/* A column that is read, and its name in the row. */
struct output {
    const struct dr_sql_column *column;
    const char *name;
    bool is_parsed; /* JSON, or an array as JSON */
};

struct query {
    struct subject_search *search;
    struct subject_site *site; /* gets the rows; or else `take` does */
    subject_take take;
    void *take_arg;
    const struct dr_sql_table *table;
    long lookup;
    uint64_t rows_max; /* of each statement; 0: all */
    json_t *spellings; /* as keys of subject_combine: what a lookup that ignores case has found */

    uint32_t compared_count;
    const struct dr_sql_column *compared[DR_KEY_PARTS_MAX];
    bool is_lowered[DR_KEY_PARTS_MAX];
    bool is_part; /* the only value may stand anywhere in the only column */
    bool is_sifted[DR_KEY_PARTS_MAX], has_sifted; /* see subject_rows_are_sifted */

    struct dr_archived_table archived;
    struct dr_cells cells;
    struct output *output;
    size_t output_count, output_room;
    size_t kept_count;    /* the outputs after these are only for subject_repeated_see */
    uint32_t whole_count; /* if not 0, all columns come first */
    struct dr_set twins;  /* how often each row without a key has come */
    struct dr_str text, id;
};

/* ---- values ---- */

static bool is_text(const struct dr_sql_table *t, const struct dr_sql_column *c)
{
    return c->logical == DR_LOGICAL_TEXT || c->ignores_case ||
           (t->dialect == DR_SQL_SQLITE && c->logical != DR_LOGICAL_INTEGER &&
            c->logical != DR_LOGICAL_BINARY && c->logical != DR_LOGICAL_BOOLEAN &&
            c->logical != DR_LOGICAL_DECIMAL && c->logical != DR_LOGICAL_FLOAT);
}

/* Bytes are written \x00ff. A UUID stands for its 16 bytes, and any other text for its own. */
static bool fit_bytes(enum dr_subject_type type, struct dr_str *text)
{
    DR_AUTO(str) struct dr_str hex = {0};
    dr_str_add(&hex, dr_str_text(text));
    const bool is_hex =
        type != DR_SUBJECT_STRING &&
        (type > DR_SUBJECT_INTEGER || strncmp(dr_str_text(text), "\\x", 2) == 0 ||
         (strchr(dr_str_text(text), '-') != NULL && subject_convert(DR_SUBJECT_UUID, &hex))) &&
        subject_convert(DR_SUBJECT_HEX, &hex);
    if (!is_hex) {
        dr_str_clear(&hex);
        dr_json_write_hex(&hex, text->data, text->len);
    }
    dr_str_clear(text);
    dr_str_addf(text, "\\x%s", dr_str_text(&hex));
    return true;
}

bool subject_rows_fit(const struct dr_sql_table *t, const struct dr_subject_term *term,
                      struct dr_str *text)
{
    const struct dr_sql_column *c = dr_sql_table_column(t, term->field);
    if (term->type == DR_SUBJECT_BOOLEAN && c->logical != DR_LOGICAL_TEXT) {
        const bool is_true = dr_str_text(text)[0] == 't';
        dr_str_clear(text);
        dr_str_addc(text, is_true ? '1' : '0');
    }
    if (is_text(t, c)) {
        return true;
    }
    return c->logical == DR_LOGICAL_INTEGER  ? subject_convert(DR_SUBJECT_INTEGER, text)
           : c->logical == DR_LOGICAL_UUID   ? subject_convert(DR_SUBJECT_UUID, text)
           : c->logical == DR_LOGICAL_BINARY ? fit_bytes(term->type, text)
                                             : dr_sql_key_doubt(t, c, dr_str_text(text)) == NULL;
}

static bool is_array(const struct dr_sql_table *t, const struct dr_sql_column *c)
{
    return t->dialect == DR_SQL_POSTGRES && c->base_type[0] == '_';
}

/* A list of a source gives each of its entries, so others may share one. */
bool subject_rows_are_sifted(const struct subject_site *site, const char *field)
{
    const struct dr_sql_column *c = dr_sql_table_column(site->table, field);
    return c == NULL || dr_is_same_text(field, site->place->elements) ||
           (site->given != NULL && (c->logical == DR_LOGICAL_JSON || is_array(site->table, c)));
}

/* Sets q->text as a list of keys takes the value. */
static void read_text(struct query *q, const struct dr_sql_column *c, const struct dr_value *v)
{
    dr_str_clear(&q->text);
    if (v->type == DR_V_INT) {
        dr_str_addf(&q->text, "%" PRId64, v->i);
        return;
    }
    const struct dr_cell cell = dr_cells_get(&q->cells, (uint32_t)(c - q->table->column), v);
    if (cell.kind == DR_CELL_BYTES || cell.kind == DR_CELL_BAD_TEXT) {
        dr_str_add(&q->text, cell.len > 0 ? "\\x" : "");
        dr_json_write_hex(&q->text, cell.data, cell.len);
        return;
    }
    size_t len = cell.len;
    while (len > 0 && cell.data[len - 1] == ' ' && strcmp(c->base_type, "bpchar") == 0) {
        len--;
    }
    dr_str_addn(&q->text, cell.data, len);
}

static json_t *output_json(struct query *q, const struct output *o, const struct dr_value *v)
{
    if (v->type == DR_V_NULL) {
        return json_null();
    }
    read_text(q, o->column, v);
    json_t *parsed = o->is_parsed ? json_loads(dr_str_text(&q->text), JSON_DECODE_ANY, NULL) : NULL;
    return parsed != NULL ? parsed : json_stringn_nocheck(dr_str_text(&q->text), q->text.len);
}

/* ---- rows ---- */

/* A row without a key is known by all its values, and by how many equal rows came before it. */
static void make_id(struct query *q, const struct dr_value *value)
{
    const uint32_t keys = q->table->key.count;
    dr_str_clear(&q->id);
    for (uint32_t i = 0; i < (keys > 0 ? keys : q->whole_count); i++) {
        dr_values_encode(&value[keys > 0 ? q->whole_count + i : i], 1, &q->id);
    }
    if (keys == 0) {
        dr_str_addf(&q->id, "#%" PRIu64, (*dr_set_put(&q->twins, q->id.data, q->id.len))++);
    }
}

/* Numbers and dates have several spellings, so there the server's word counts. */
static bool is_exact(struct query *q, const json_t *row)
{
    if (q->lookup == NO_LOOKUP ||
        subject_values_match(q->search, q->site, (uint32_t)q->lookup, row, NULL)) {
        return true;
    }
    for (uint32_t i = 0; i < q->compared_count; i++) {
        if (q->has_sifted || q->is_lowered[i] || is_text(q->table, q->compared[i])) {
            return false;
        }
    }
    return true;
}

static void gather(struct subject_search *s, const struct subject_site *site, json_t *row)
{
    const bool is_needed = dr_subject_map_has_links(s->map) && !site->is_mention;
    for (size_t i = 0; is_needed && i < s->map->place_count; i++) {
        if (s->site[i]->gathered != NULL && s->site[i]->table == site->table) {
            subject_push(s, s->site[i]->gathered, json_incref(row));
        }
    }
}

static void keep_row(struct query *q, json_t *row, const struct dr_value *value)
{
    struct subject_search *s = q->search;
    struct subject_site *site = q->site;
    const char *field[DR_SUBJECT_TERMS_MAX];
    const char *elements = site->place->elements;
    if ((elements != NULL && !subject_keep_elements(s, site, row)) || !is_exact(q, row)) {
        site->near_misses += !q->has_sifted;
        return;
    }
    for (uint32_t i = 0; q->spellings != NULL && i < q->compared_count; i++) {
        field[i] = site->place->lookup[q->lookup].term[i].field;
    }
    if (q->spellings != NULL) {
        subject_combine(s, row, field, q->compared_count, q->spellings);
    }
    if ((!site->is_listed && site->action == DR_SUBJECT_KEEP &&
         subject_is_deleted(s, q->table, q->id.data, q->id.len)) ||
        !subject_site_see(s, site, q->id.data, q->id.len, row)) {
        return;
    }
    subject_repeated_see(s, site, row);
    for (size_t i = q->kept_count; i < q->output_count; i++) {
        (void)json_object_del(row, q->output[i].name);
    }
    subject_push(s, site->rows, json_incref(row));
    gather(s, site, row);
    if (s->wants_items && !site->is_mention) {
        const struct dr_archived_row whole = {.table = &q->archived, .value = value};
        subject_push(s, site->items,
                     elements == NULL ? dr_cell_row_json(&whole)
                                      : json_pack("{s:O*, s:O}", dr_or_empty(subject_key_of(site)),
                                                  json_object_get(row, subject_key_of(site)),
                                                  elements, json_object_get(row, elements)));
    }
}

static enum dr_code take_row(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    struct query *q = arg;
    struct subject_search *s = q->search;
    DR_AUTO(json) json_t *row = json_object();
    for (size_t i = 0; i < q->output_count; i++) {
        const struct output *o = &q->output[i];
        subject_put(s, row, o->name, output_json(q, o, &value[q->whole_count + i]));
    }
    make_id(q, value);
    if (subject_ok(s)) {
        if (q->site == NULL) {
            q->take(q->take_arg, row, q->id.data, q->id.len);
        } else {
            keep_row(q, row, value);
        }
    }
    return subject_ok(s) ? DR_OK : dr_fail_text(err);
}

/* ---- statements ---- */

static void add_output(struct query *q, const struct dr_sql_column *c, const char *name,
                       bool is_wanted)
{
    for (size_t i = 0; i < q->output_count; i++) {
        if (strcmp(q->output[i].name, name) == 0) {
            return;
        }
    }
    DR_ARRAY_GROW(q->output, q->output_count, q->output_room);
    q->output[q->output_count++] = (struct output){
        c, name,
        is_wanted && (c->logical == DR_LOGICAL_JSON || is_array(q->table, c) ||
                      (q->site != NULL && dr_is_same_text(name, q->site->place->elements)))};
}

/* A column of its own, or the one that the path begins with. */
static void add_path(struct query *q, const char *path, bool is_wanted)
{
    const struct dr_sql_column *c = subject_column_of(q->table, path);
    if (c == NULL) {
        subject_fail(q->search, DR_DENIED,
                     "this login may not see the column %s of %s; grant SELECT", path,
                     q->table->name);
        return;
    }
    const size_t bytes = strlen(c->name);
    const char *name =
        path[bytes] == '\0' ? path : dr_arena_printf(q->search->arena, "%.*s", (int)bytes, path);

    add_output(q, c, name, is_wanted || name != path);
}

static void add_site_outputs(struct query *q, const struct subject_site *site)
{
    const struct dr_subject_place *p = site->place;
    for (uint32_t i = 0; site->root == site && i < p->lookup_count; i++) {
        for (uint32_t k = 0; k < p->lookup[i].term_count; k++) {
            add_path(q, p->lookup[i].term[k].field, p->elements != NULL);
        }
    }
    for (size_t i = 0; i < site->wanted.count; i++) {
        add_path(q, dr_set_key(&site->wanted, i, NULL), true);
    }
    for (size_t i = 0; i < site->traced.count; i++) {
        add_path(q, dr_set_key(&site->traced, i, NULL), false);
    }
    for (size_t i = 0; i < site->names.count; i++) {
        add_path(q, dr_set_key(&site->names, i, NULL), false);
    }
    if (site->joined != NULL) {
        add_path(q, site->joined, false);
    }
    for (uint32_t i = 0; i < site->table->unique_count; i++) {
        const char *unique = subject_review_unique_text(q->search, site, i);
        if (unique != NULL) {
            add_path(q, unique, false);
        }
    }
}

/* A generated column changes with the mask. */
static void add_all_texts(struct query *q)
{
    const struct dr_sql_table *t = q->table;
    for (uint32_t i = 0; !t->has_unreadable_column && i < t->column_count; i++) {
        const struct dr_sql_column *c = &t->column[i];
        if (!c->is_generated &&
            (is_text(t, c) || c->logical == DR_LOGICAL_JSON || c->logical == DR_LOGICAL_OTHER)) {
            add_path(q, c->name, false);
        }
    }
}

/* The key comes first. */
static void choose_outputs(struct query *q)
{
    const struct subject_search *s = q->search;
    const struct dr_sql_table *t = q->table;
    for (uint32_t i = 0; i < t->key.count; i++) {
        add_path(q, t->column[t->key.at[i]].name, false);
    }
    for (size_t i = 0; i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        for (uint32_t n = 0; n < l->key->columns.count; n++) {
            if (l->parent->table == t) {
                add_path(q, l->key->parent_column[n], false);
            }
            if (l->table == t) {
                add_path(q, l->key->child_column[n], false);
            }
        }
        for (size_t n = 0; l->table == t && n < l->personal.count; n++) {
            add_path(q, dr_set_key(&l->personal, n, NULL), false);
        }
    }
    for (size_t i = 0; i < s->site_count; i++) {
        if (s->site[i]->table == t) {
            add_site_outputs(q, s->site[i]);
        }
    }
    const struct dr_set *needed = &s->table[subject_table_index(s, t)].needed;
    for (size_t i = 0; i < needed->count; i++) {
        add_path(q, dr_set_key(needed, i, NULL), false);
    }
    q->kept_count = q->output_count;
    if (q->site != NULL && subject_repeated_is_checked(s, q->site)) {
        add_all_texts(q);
    }
}

static void add_select(const struct query *q, struct dr_str *sql)
{
    dr_str_add(sql, "SELECT ");
    for (uint32_t i = 0; i < q->whole_count; i++) {
        dr_str_addf(sql, "%s, ", q->table->column[i].read);
    }
    for (size_t i = 0; i < q->output_count; i++) {
        const struct dr_sql_column *c = q->output[i].column;
        if (q->output[i].is_parsed && is_array(q->table, c)) {
            dr_str_addf(sql, "to_json(%s), ", c->quoted);
        } else {
            dr_str_addf(sql, "%s, ", c->read);
        }
    }
    dr_str_addf(sql, "1 FROM %s WHERE ", q->table->quoted);
}

/* What stands before and after a value. Only SQLite lowers bytes as they are. */
static const char *const *around(const struct query *q, uint32_t i)
{
    static const char *const plain[] = {"", ""}, *const text[] = {"lower(", ")"};
    static const char *const bytes[][2] = {[DR_SQL_MARIADB] = {"lower(CONVERT(", " USING latin1))"},
                                           [DR_SQL_POSTGRES] = {"lower(encode(", ", 'escape'))"},
                                           [DR_SQL_SQLITE] = {"lower(", ")"}};
    return !q->is_lowered[i]                              ? plain
           : q->compared[i]->logical == DR_LOGICAL_BINARY ? bytes[q->table->dialect]
                                                          : text;
}

static void add_column(const struct query *q, uint32_t i, struct dr_str *sql)
{
    dr_str_addf(sql, "%s%s%s", around(q, i)[0], q->compared[i]->quoted, around(q, i)[1]);
}

static void add_literal(const struct query *q, uint32_t i, const json_t *tuple, struct dr_str *sql)
{
    dr_str_add(sql, around(q, i)[0]);
    dr_sql_key_add_literal(
        q->table, q->compared[i],
        json_string_value(json_is_array(tuple) ? json_array_get(tuple, i) : tuple), sql);
    dr_str_add(sql, around(q, i)[1]);
}

/* JSON may escape any other character, so the value's longest plain word must do. */
static void add_sieve(const struct query *q, uint32_t i, const char *text, struct dr_str *sql)
{
    static const char plain[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    const char *word = text;
    size_t bytes = 0;
    for (const char *at = text; *at != '\0'; at++) {
        word = strspn(at, plain) > bytes ? at : word;
        bytes = strspn(word, plain);
    }
    dr_str_addf(sql, "lower(CAST(%s AS %s)) LIKE '%%", q->compared[i]->quoted,
                q->table->dialect == DR_SQL_MARIADB ? "CHAR" : "text");
    for (size_t n = 0; n < bytes; n++) {
        dr_str_addc(sql, (char)tolower((unsigned char)word[n]));
    }
    dr_str_add(sql, "%'");
}

static void add_comparison(const struct query *q, uint32_t i, const json_t *tuple,
                           struct dr_str *sql)
{
    if (q->is_sifted[i]) {
        add_sieve(q, i, json_string_value(json_array_get(tuple, i)), sql);
        return;
    }
    add_column(q, i, sql);
    dr_str_add(sql, " = ");
    add_literal(q, i, tuple, sql);
}

static bool is_constant(const struct query *q, uint32_t i)
{
    return q->lookup != NO_LOOKUP && q->site->place->lookup[q->lookup].term[i].is_constant;
}

/* Appends a condition for some of the tuples from `first` on, and returns how many. Where the rows
 * are sifted, one look at all of them costs less than many. */
static size_t add_condition(const struct query *q, const json_t *tuples, size_t first,
                            struct dr_str *sql)
{
    uint32_t varying = q->compared_count;
    assert(varying > 0);
    if (q->is_part) {
        const bool lacks_instr = q->table->dialect == DR_SQL_POSTGRES;
        dr_str_addf(sql, lacks_instr ? "position(" : "instr(%s, ", q->compared[0]->quoted);
        add_literal(q, 0, json_array_get(tuples, 0), sql);
        dr_str_addf(sql, lacks_instr ? " IN %s) > 0" : ") > 0", q->compared[0]->quoted);
        return 1;
    }
    for (; varying > 1 && is_constant(q, varying - 1); varying--) {
        add_comparison(q, varying - 1, json_array_get(tuples, 0), sql);
        dr_str_add(sql, " AND ");
    }
    const bool is_list = varying == 1 && !q->is_sifted[0];
    const size_t most = is_list ? VALUES_PER_QUERY : TUPLES_PER_QUERY;
    const size_t left = json_array_size(tuples) - first;
    const size_t count = left < most ? left : most;
    if (q->has_sifted && !is_list && count < left) {
        dr_str_addf(sql, "%s IS NOT NULL", q->compared[0]->quoted);
        return left;
    }
    if (is_list) {
        add_column(q, 0, sql);
    }
    dr_str_add(sql, is_list ? " IN (" : "(");
    for (size_t n = 0; n < count; n++) {
        dr_str_add(sql, n == 0 ? "" : is_list ? ", " : " OR ");
        for (uint32_t i = 0; i < varying; i++) {
            dr_str_add(sql, i > 0 ? " AND " : "");
            (is_list ? add_literal : add_comparison)(q, i, json_array_get(tuples, first + n), sql);
        }
    }
    dr_str_addc(sql, ')');
    return count;
}

static void run_query(struct query *q, const json_t *tuples, size_t first)
{
    struct subject_search *s = q->search;
    const struct dr_sql_table *t = q->table;
    const uint32_t shown = t->column_count - t->column[t->column_count - 1].is_rowid;
    DR_AUTO(str) struct dr_str sql = {0};
    struct dr_err err = {0};
    if (first >= json_array_size(tuples)) {
        return;
    }
    struct dr_sqldb *db = s->table[subject_table_index(s, t)].db;
    q->archived = (struct dr_archived_table){
        .engine = dr_url_engine(s->table[subject_table_index(s, t)].url),
        .shown = t->name,
        .shape = {
            .schema = t->schema, .table = t->name, .column_count = shown, .column = t->column}};
    q->whole_count =
        (s->wants_items && q->site != NULL && q->site->take == NULL) || t->key.count == 0 ? shown
                                                                                          : 0;
    dr_cells_init(&q->cells, &q->archived);
    choose_outputs(q);
    for (size_t done = first; subject_ok(s) && done < json_array_size(tuples);) {
        dr_str_clear(&sql);
        add_select(q, &sql);
        done += add_condition(q, tuples, done, &sql);
        if (q->rows_max > 0) {
            dr_str_addf(&sql, " LIMIT %" PRIu64, q->rows_max);
        }
        if (subject_ok(s) && dr_sqldb_query(db, sql.data, NULL, 0, take_row, q, &err) != DR_OK) {
            subject_fail(s, err.code, "%s: reading %s: %s",
                         (q->site != NULL ? q->site : s->site[0])->place->where, t->name, err.msg);
            (void)dr_withhold_from(&s->err, &err.withheld, s->rc);
        }
    }
    dr_cells_fini(&q->cells);
    dr_set_fini(&q->twins);
    dr_free(q->output);
    dr_str_fini(&q->text);
    dr_str_fini(&q->id);
}

static enum dr_code stop_at_row(void *arg, const struct dr_value *value, uint32_t count,
                                struct dr_err *err)
{
    return DR_EXISTS;
}

bool subject_rows_are_gone(const json_t *job)
{
    const json_t *columns = json_object_get(job, "keys_columns");
    const json_t *keys = json_object_get(job, "keys");
    struct dr_sqldb *db = NULL;
    DR_AUTO(sql_table) struct dr_sql_table *t = NULL;
    DR_AUTO(str) struct dr_str sql = {0};
    struct dr_err ignored = {0};
    bool is_gone = columns != NULL &&
                   dr_sqldb_open_any(dr_json_get_text(job, "store"), &db, &ignored) == DR_OK;
    if (is_gone) {
        (void)dr_sqldb_catalog_begin_recent(db);
        is_gone = dr_sql_table_describe(db, dr_json_get_text(job, "database"),
                                        dr_json_get_text(job, "table"), &t, &ignored) == DR_OK &&
                  !t->may_hide_rows;
        dr_sqldb_catalog_end();
    }
    struct query q = {.table = t, .lookup = NO_LOOKUP};
    for (; is_gone && q.compared_count < json_array_size(columns); q.compared_count++) {
        q.compared[q.compared_count] =
            dr_sql_table_column(t, json_string_value(json_array_get(columns, q.compared_count)));
        is_gone = q.compared[q.compared_count] != NULL;
    }
    for (size_t done = 0; is_gone && done < json_array_size(keys);) {
        dr_str_clear(&sql);
        add_select(&q, &sql);
        done += add_condition(&q, keys, done, &sql);
        dr_str_add(&sql, " LIMIT 1");
        is_gone = dr_sqldb_query(db, sql.data, NULL, 0, stop_at_row, NULL, &ignored) == DR_OK;
    }
    dr_sqldb_close(db);
    return is_gone;
}

/* ---- places and links ---- */

json_t *subject_tuples_of(struct subject_search *s, const json_t *rows, size_t first,
                          const char *const *column, uint32_t count)
{
    json_t *tuples = json_array();
    DR_AUTO(set) struct dr_set seen = {0};
    DR_AUTO(str) struct dr_str id = {0};
    for (size_t n = first; subject_ok(s) && n < json_array_size(rows); n++) {
        DR_AUTO(json) json_t *tuple = json_array();
        dr_str_clear(&id);
        for (uint32_t i = 0; i < count; i++) {
            json_t *value = json_object_get(json_array_get(rows, n), column[i]);
            if (json_is_string(value)) {
                subject_push(s, tuple, json_incref(value));
                dr_str_addf(&id, "%zu:%s", json_string_length(value), json_string_value(value));
            }
        }
        if (subject_ok(s) && json_array_size(tuple) == count && dr_set_add_text(&seen, id.data)) {
            subject_push(s, tuples, json_incref(tuple));
        }
    }
    return tuples;
}

json_t *subject_rows_tuples(struct subject_search *s, const struct subject_site *site, size_t first,
                            const char *const *column, uint32_t count)
{
    return subject_tuples_of(s, site->rows, first, column, count);
}

static void run_by_columns(struct query q, const char *const *column, uint32_t count,
                           const json_t *tuples)
{
    q.lookup = NO_LOOKUP;
    for (; q.compared_count < count; q.compared_count++) {
        q.compared[q.compared_count] = dr_sql_table_column(q.table, column[q.compared_count]);
    }
    run_query(&q, tuples, 0);
}

void subject_rows_each(struct subject_search *s, const struct dr_sql_table *t,
                       const char *const *column, uint32_t count, const json_t *tuples,
                       subject_take take, void *arg)
{
    run_by_columns((struct query){.search = s, .table = t, .take = take, .take_arg = arg}, column,
                   count, tuples);
}

void subject_each_referrer(struct subject_search *s, const struct subject_link *l,
                           subject_take take, void *arg)
{
    const struct dr_sql_foreign_key *k = l->key;
    DR_AUTO(json)
    json_t *tuples = subject_rows_tuples(s, l->parent, 0, k->parent_column, k->columns.count);
    subject_rows_each(s, l->table, k->child_column, k->columns.count, tuples, take, arg);
}

void subject_rows_with(struct subject_search *s, const struct dr_sql_table *t, const char *column,
                       const char *part, subject_take take, void *arg)
{
    DR_AUTO(str) struct dr_str text = {0};
    dr_str_add(&text, part);
    (void)subject_rows_fit(t, &(struct dr_subject_term){.field = column}, &text);
    DR_AUTO(json) json_t *tuples = json_pack("[s]", dr_str_text(&text));
    if (subject_have(s, tuples != NULL)) {
        run_by_columns(
            (struct query){.search = s, .table = t, .take = take, .take_arg = arg, .is_part = true},
            &column, 1, tuples);
    }
}

void subject_rows_some(struct subject_search *s, const struct dr_sql_table *t,
                       const struct dr_sql_foreign_key *k, const json_t *tuples, uint64_t rows_max,
                       subject_take take, void *arg)
{
    run_by_columns(
        (struct query){
            .search = s, .table = t, .take = take, .take_arg = arg, .rows_max = rows_max},
        k->child_column, k->columns.count, tuples);
}

/* Reads the children of rows that were not followed yet. Returns whether there were such rows. */
static bool follow_links(struct subject_search *s, const struct subject_site *root,
                         bool takes_unlisted_kept)
{
    bool has_moved = false;
    for (size_t i = 0; subject_ok(s) && i < s->link_count; i++) {
        struct subject_link *l = s->link[i];
        const size_t first = l->followed;
        if (l->parent->root == root && l->child != NULL && l->child->is_read && !l->is_repeated &&
            first < json_array_size(l->parent->rows) &&
            (takes_unlisted_kept || l->child->is_listed || l->child->action != DR_SUBJECT_KEEP)) {
            const struct dr_sql_foreign_key *k = l->key;
            DR_AUTO(json)
            json_t *tuples =
                subject_rows_tuples(s, l->parent, first, k->parent_column, k->columns.count);
            l->followed = json_array_size(l->parent->rows);
            run_by_columns((struct query){.search = s, .site = l->child, .table = l->table},
                           k->child_column, k->columns.count, tuples);
            has_moved = true;
        }
    }
    return has_moved;
}

/* An erasure may have masked the values that led to the parent of held rows. Its finish puts
 * "PLACE.*" into `known`, and such parents are then read by what their children refer to. */
static void read_masked_parents(struct subject_search *s, const struct subject_site *root)
{
    if (json_object_get(s->known, dr_arena_printf(s->arena, "%s.*", root->name)) == NULL) {
        return;
    }
    for (size_t i = 0; subject_ok(s) && i < s->link_count; i++) {
        struct subject_site *parent = s->link[i]->parent;
        const struct dr_sql_foreign_key *k = s->link[i]->key;
        if (parent->root == root && parent->action != DR_SUBJECT_DELETE && k->columns.count == 1) {
            const char *name =
                dr_arena_printf(s->arena, "%s.%s", parent->name, k->parent_column[0]);
            parent->is_looking_up = true;
            run_by_columns((struct query){.search = s, .site = parent, .table = parent->table},
                           k->parent_column, 1, json_object_get(s->known, name));
            parent->is_looking_up = false;
        }
    }
}

/* A row that goes with one parent does not stay with another, so what goes is read first. */
void subject_rows_follow(struct subject_search *s, const struct subject_site *root)
{
    read_masked_parents(s, root);
    while (root->place->elements == NULL &&
           (follow_links(s, root, false) || follow_links(s, root, true))) {
    }
}

/* Jobs compare exactly, so the spellings that were found join the values. */
static void add_spellings(struct query *q, json_t *tuples)
{
    for (size_t i = 0; q->compared_count == 1 && i < json_array_size(tuples); i++) {
        (void)json_object_del(q->spellings,
                              json_string_value(json_array_get(json_array_get(tuples, i), 0)));
    }
    DR_JSON_MEMBERS (id, tuple, q->spellings) {
        subject_push(q->search, tuples, json_incref(tuple));
    }
    json_decref(q->spellings);
}

void subject_rows_read(struct subject_search *s, struct subject_site *root)
{
    for (uint32_t i = 0; subject_ok(s) && i < root->place->lookup_count; i++) {
        const struct dr_subject_lookup *l = &root->place->lookup[i];
        struct subject_values *values = &root->values[i];
        struct query q = {.search = s,
                          .site = root,
                          .table = root->table,
                          .lookup = i,
                          .compared_count = l->term_count};
        for (uint32_t k = 0; k < l->term_count; k++) {
            q.compared[k] = subject_column_of(root->table, l->term[k].field);
            q.is_sifted[k] = subject_rows_are_sifted(root, l->term[k].field);
            if (!q.is_sifted[k] && !l->term[k].is_constant &&
                is_array(root->table, q.compared[k])) {
                subject_fail(
                    s, DR_INPUT,
                    "%s: the column %s is an array, and \"find\" cannot compare its entries; "
                    "report them with \"elements\", and let the application remove them",
                    l->term[k].where, q.compared[k]->name);
            }
            q.has_sifted = q.has_sifted || q.is_sifted[k];
            q.is_lowered[k] = l->term[k].ignores_case && !q.compared[k]->ignores_case &&
                              (is_text(root->table, q.compared[k]) ||
                               q.compared[k]->logical == DR_LOGICAL_BINARY);
            if (l->term[k].ignores_case && q.spellings == NULL) {
                q.spellings = json_object();
            }
        }
        run_query(&q, values->tuples, values->read);
        add_spellings(&q, values->tuples);
        values->read = json_array_size(values->tuples);
    }
}
