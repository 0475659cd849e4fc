/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the outline of an SQL database, and asks other stores for theirs. Any thread. */
#include "sql/table/outline.h"

#include <ctype.h>
#include <string.h>
#include <text/sql/table/catalog/postgres_outline.sql.h>

#include "base/instant.h"
#include "base/json_build.h"
#include "base/named.h"
#include "base/url.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/table/table.h"
#include "sql/text/traits.h"
#include "store/handle.h"
#include "store/legal_hold.h"
#include "store/relational.h"

constexpr int PARTITIONS_MAX = 8;
constexpr size_t WORDS_BYTES = 1024;
constexpr int TIME_BYTES = 40;
constexpr size_t DAY_BYTES = sizeof "2026-01-31" - 1;

bool dr_outline_has_word(const char *name, const char *words)
{
    char spaced[WORDS_BYTES] = "_";
    size_t used = 1;
    for (const char *at = name; *at != '\0' && used + 3 < sizeof spaced; at++) {
        const unsigned char c = (unsigned char)*at;
        if (at > name && isupper(c) && islower((unsigned char)at[-1])) {
            spaced[used++] = '_';
        }
        spaced[used++] = isalpha(c) ? (char)tolower(c) : '_';
    }
    spaced[used++] = '_';
    for (const char *word = words; *word != '\0'; word += strspn(word, " ")) {
        const size_t length = strcspn(word, " ");
        for (size_t i = 1; i + length < used; i++) {
            if (spaced[i - 1] == '_' && spaced[i + length] == '_' &&
                memcmp(spaced + i, word, length) == 0) {
                return true;
            }
        }
        word += length;
    }
    return false;
}

bool dr_outline_sounds_like_time(const char *name)
{
    return dr_outline_has_word(name, "at on ts time timestamp date datetime day epoch created "
                                     "updated modified expires expiry expire expiration expired "
                                     "until seen ctime mtime when last started ended sent clock") &&
           !dr_outline_has_word(name, "id by");
}

static bool is_past(double seconds)
{
    return seconds >= DR_TIME_PLAUSIBLE_FROM_S &&
           seconds * DR_SECOND_MS < (double)(dr_wall_now() + DR_DAY_MS);
}

/* Large ids and amounts look like epoch numbers. */
static bool sounds_like_number(const char *name)
{
    const size_t length = strlen(name);
    return (length >= 2 && strcasecmp(name + length - 2, "id") == 0 &&
            !dr_outline_has_word(name, "paid")) ||
           dr_outline_has_word(name, "id by key ref no nr num number code serial seq version hash "
                                     "crc checksum ip phone mobile "
                                     "price cost amount total sum balance cents fee salary revenue "
                                     "value count size bytes views");
}

unsigned dr_outline_time_of_number(const char *name, double number)
{
    const enum dr_time_type type = dr_time_guess(number);
    const bool is_time =
        type != DR_TIME_UNKNOWN &&
        (dr_outline_sounds_like_time(name) ||
         (!sounds_like_number(name) && is_past(number / (double)dr_time_per_second(type))));
    return number > 0 ? 1U << (is_time ? type : DR_TIME_UNKNOWN) : 0;
}

unsigned dr_outline_time_of_text(const char *name, const char *text, size_t bytes)
{
    char start[TIME_BYTES];
    dr_wall_ms at = 0;
    bool is_day = bytes >= DAY_BYTES;
    for (size_t i = 0; is_day && i < DAY_BYTES; i++) {
        is_day = i == 4 || i == 7 ? text[i] == '-' : isdigit((unsigned char)text[i]) != 0;
    }
    if (is_day && !dr_outline_sounds_like_time(name)) {
        dr_copy_text(start, bytes < sizeof start ? bytes + 1 : sizeof start, text);
        is_day = dr_parse_instant(start, &at) && is_past((double)at / DR_SECOND_MS);
    }
    return bytes > 0 ? 1U << (is_day ? DR_TIME_TEXT : DR_TIME_UNKNOWN) : 0;
}

json_t *dr_outline_column(const char *name, const char *class_name, bool is_nullable,
                          bool is_indexed, unsigned seen)
{
    const char *time = nullptr;
    for (unsigned type = DR_TIME_DATE; type < DR_TIME_TYPES; type++) {
        time = seen == 1U << type ? dr_time_type_name((enum dr_time_type)type) : time;
    }
    return json_pack("{s:s, s:s, s:b, s:b, s:s?}", "name", name, "class", class_name, "is_nullable",
                     is_nullable, "is_indexed", is_indexed, "time", time);
}

static thread_local dr_mono_ms list_until; /* 0 outside of dr_outline_list */

bool dr_outline_is_late(void)
{
    return list_until != 0 && dr_mono_now() > list_until;
}

enum dr_code dr_outline_add_table(json_t *tables, json_t *table, struct dr_err *err)
{
    if (json_array_append_new(tables, table) != 0) {
        return dr_fail(err, DR_INPUT, "a name in the database is not valid UTF-8");
    }
    return json_array_size(tables) <= DR_OUTLINE_TABLES_MAX
               ? DR_OK
               : dr_fail(err, DR_REFUSED, "there are more than %d tables; choose with --database",
                         DR_OUTLINE_TABLES_MAX);
}

/* ---- SQL ---- */

/* The parameter is a schema, or '' for the default. */
static const char *const table_lists[] = {
    [DR_SQL_MARIADB] =
        "SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES WHERE "
        "TABLE_SCHEMA = COALESCE(NULLIF(?, ''), DATABASE()) AND TABLE_TYPE IN "
        "('BASE TABLE', 'SYSTEM VERSIONED') AND TABLE_NAME <> '" DR_LEGAL_MARKS "' ORDER BY 1, 2",
    [DR_SQL_POSTGRES] = postgres_outline_sql,
    [DR_SQL_SQLITE] =
        "SELECT schema, name FROM pragma_table_list WHERE schema = 'main' AND ? IN "
        "('', schema) AND type = 'table' AND name NOT GLOB 'sqlite_*' AND name <> '" DR_LEGAL_MARKS
        "' ORDER BY 2",
};

static enum dr_code take_name(void *names, const struct dr_value *v, uint32_t count,
                              struct dr_err *err)
{
    return dr_outline_add_table(names,
                                json_pack("[s%s%bb]", v[0].data, v[0].len, v[1].data, v[1].len,
                                          count > 2 && v[2].i != 0, count > 2 && v[3].i != 0),
                                err);
}

struct sample {
    const char *name;
    unsigned seen;
};

static enum dr_code take_time(void *arg, const struct dr_value *v, uint32_t count,
                              struct dr_err *err)
{
    const double number = v->type == DR_V_INT ? (double)v->i : v->type == DR_V_REAL ? v->r : 0;
    struct sample *s = arg;
    s->seen |= v->type == DR_V_TEXT ? dr_outline_time_of_text(s->name, v->data, v->len)
                                    : dr_outline_time_of_number(s->name, number);
    return DR_OK;
}

static enum dr_code take_count(void *rows, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    *(uint64_t *)rows = (uint64_t)v->i;
    return DR_OK;
}

/* A table that the login may not read is still listed. */
static enum dr_code read_rows(struct dr_sqldb *db, const struct dr_sql_table *t, const char *what,
                              dr_sqldb_row_fn take, void *arg, struct dr_err *err)
{
    DR_AUTO(free)
    char *sql = dr_asprintf("SELECT %s FROM %s LIMIT %d", what, t->quoted, DR_OUTLINE_SAMPLE_ROWS);
    enum dr_code rc = dr_sqldb_query(db, sql, nullptr, 0, take, arg, err);
    if (rc == DR_DENIED) {
        dr_err_clear(err);
        rc = DR_OK;
    }
    return rc;
}

static const char *class_of(const struct dr_sql_column *c)
{
    static const char *const classes[DR_LOGICAL_UUID + 1] = {
        [DR_LOGICAL_INTEGER] = "number",   [DR_LOGICAL_DECIMAL] = "number",
        [DR_LOGICAL_FLOAT] = "number",     [DR_LOGICAL_TEXT] = "text",
        [DR_LOGICAL_DATE] = "time",        [DR_LOGICAL_TIMESTAMP] = "time",
        [DR_LOGICAL_TIMESTAMPTZ] = "time", [DR_LOGICAL_UUID] = "id",
        [DR_LOGICAL_BOOLEAN] = "flag",     [DR_LOGICAL_JSON] = "json",
    };
    if (dr_outline_has_word(c->type, "date datetime timestamp timestamptz") &&
        strchr(c->type, '[') == nullptr && strchr(c->type, '\'') == nullptr) { /* for SQLite */
        return "time";
    }
    if (dr_outline_has_word(c->type, "json jsonb hstore") && strchr(c->type, '\'') == nullptr) {
        return "json";
    }
    return classes[c->logical] != nullptr ? classes[c->logical] : "other";
}

static bool leads_an_index(const struct dr_sql_table *t, uint32_t column)
{
    for (uint32_t i = 0; i < t->index_count; i++) {
        const struct dr_sql_index *index = &t->index[i];
        if (index->part_count > 0 && index->part[0].column == (int)column && index->is_valid &&
            index->predicate == nullptr && !index->is_hidden) {
            return true;
        }
    }
    return false;
}

/* Whether the column alone is the table's key, or refers to another. */
static bool is_key(const struct dr_sql_table *t, uint32_t column)
{
    bool is = t->key.count == 1 && t->key.at[0] == column;
    for (uint32_t i = 0; i < t->foreign_key_count; i++) {
        is = is || t->foreign_key[i].columns.at[0] == column;
    }
    return is;
}

static bool is_unique(const struct dr_sql_table *t, uint32_t column)
{
    bool is = t->key.count == 1 && t->key.at[0] == column;
    for (uint32_t i = 0; i < t->unique_count; i++) {
        is = is || (t->unique[i].columns.count == 1 && t->unique[i].columns.at[0] == column);
    }
    return is;
}

static enum dr_code sample_column(struct dr_sqldb *db, const struct dr_sql_table *t, uint32_t i,
                                  struct sample *s, struct dr_err *err)
{
    const struct dr_sql_column *c = &t->column[i];
    const bool is_typed = t->dialect != DR_SQL_SQLITE; /* SQLite stores anything anywhere */
    const bool is_time = strcmp(class_of(c), "time") == 0;
    if (is_time || dr_outline_sounds_like_time(c->name)) {
        s->name = "time";
        return is_time && is_typed ? DR_OK : read_rows(db, t, c->quoted, take_time, s, err);
    }
    if (is_key(t, i) || (is_typed && !dr_outline_has_word(class_of(c), "number text"))) {
        return DR_OK;
    }
    /* Long texts stay in the database. */
    DR_AUTO(free)
    char *value =
        !is_typed ? dr_asprintf("iif(length(%s) >= %d, 1, %s)", c->quoted, TIME_BYTES, c->quoted)
        : c->logical == DR_LOGICAL_TEXT
            ? dr_asprintf("rtrim(CAST(%s AS CHAR(%d)))", c->quoted, TIME_BYTES)
            : dr_strdup(c->quoted);
    return read_rows(db, t, value, take_time, s, err);
}

static enum dr_code read_columns(struct dr_sqldb *db, const struct dr_sql_table *t,
                                 bool is_measured, json_t **columns, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    for (uint32_t i = 0; rc == DR_OK && i < t->column_count && !t->column[i].is_rowid; i++) {
        const struct dr_sql_column *c = &t->column[i];
        const bool is_time = strcmp(class_of(c), "time") == 0;
        struct sample s = {.name = c->name};
        rc = is_measured ? sample_column(db, t, i, &s, err) : DR_OK;
        json_t *column =
            dr_outline_column(c->name, class_of(c), c->is_nullable, leads_an_index(t, i),
                              is_time && s.seen == 0 ? 1U << DR_TIME_DATE : s.seen);
        dr_json_put(&column, "is_list",
                    json_boolean(t->dialect == DR_SQL_POSTGRES && c->base_type[0] == '_'));
        dr_json_put(&column, "is_unique", json_boolean(is_unique(t, i)));
        dr_json_put(&column, "is_binary", json_boolean(c->logical == DR_LOGICAL_BINARY));
        dr_json_push(columns, column);
    }
    return rc;
}

json_t *dr_outline_columns(const struct dr_sql_table *t)
{
    json_t *columns = json_array();
    (void)read_columns(nullptr, t, false, &columns, nullptr);
    return columns;
}

static json_t *names_of(const struct dr_sql_table *t, struct dr_sql_columns columns)
{
    json_t *names = json_array();
    for (uint32_t i = 0; i < columns.count; i++) {
        dr_json_push(&names, json_string(t->column[columns.at[i]].name));
    }
    return names;
}

static void add_parents(const struct dr_sql_table *t, json_t **parents)
{
    for (uint32_t i = 0; i < t->foreign_key_count; i++) {
        const struct dr_sql_foreign_key *k = &t->foreign_key[i];
        json_t *parent = json_pack(
            "{s:o, s:s?, s:s, s:s, s:b, s:b}", "columns", names_of(t, k->columns), "references",
            k->columns.count == 1 ? k->parent_column[0] : nullptr, "database", k->parent_schema,
            "table", k->parent_table, "is_cascade", k->on_delete == DR_SQL_CASCADE, "is_reset",
            k->on_delete == DR_SQL_SET_NULL || k->on_delete == DR_SQL_SET_DEFAULT);
        size_t n = 0;
        while (n < json_array_size(*parents) && !json_equal(json_array_get(*parents, n), parent)) {
            n++;
        }
        if (n == json_array_size(*parents)) {
            dr_json_push(parents, json_incref(parent));
        }
        json_decref(parent);
    }
}

/* A key may be declared on partitions only. */
static enum dr_code add_parents_of_partitions(struct dr_sqldb *db, const struct dr_sql_table *t,
                                              json_t **parents, struct dr_err *err)
{
    DR_AUTO(sql_table) struct dr_sql_table *whole = nullptr;
    DR_TRY(dr_sql_table_read(db, t->schema, t->name, DR_SQL_STORAGE, &whole, err));
    enum dr_code rc = DR_OK;
    for (uint32_t i = 0; rc == DR_OK && i < whole->partitions.count && i < PARTITIONS_MAX; i++) {
        const struct dr_sql_relative *name = &whole->partitions.at[i];
        DR_AUTO(sql_table) struct dr_sql_table *partition = nullptr;
        if (strcmp(name->schema, t->schema) == 0) { /* the login may not use another */
            rc =
                dr_sql_table_read(db, name->schema, name->name, DR_SQL_UNENFORCED, &partition, err);
        }
        if (partition != nullptr) {
            add_parents(partition, parents);
        }
    }
    return rc;
}

static enum dr_code measure(struct dr_sqldb *db, const struct dr_sql_table *t,
                            struct dr_table_size *size, struct dr_err *err)
{
    enum dr_code rc = dr_sql_table_measure(db, size, err);
    if (rc == DR_DENIED) { /* a schema that the login may not use */
        dr_err_clear(err);
        return DR_OK;
    }
    DR_TRY(rc);
    if (size->is_sample) {
        const uint64_t sampled = size->rows;
        rc = read_rows(db, t, "count(*)", take_count, &size->rows, err);
        size->bytes = sampled == 0 ? 0 : size->bytes * size->rows / sampled;
    }
    return rc;
}

static enum dr_code add_sql_table(struct dr_sqldb *db, const json_t *name, bool is_measured,
                                  json_t *tables, struct dr_err *err)
{
    DR_AUTO(sql_table) struct dr_sql_table *t = nullptr;
    struct dr_table_size size = {.schema = json_string_value(json_array_get(name, 0)),
                                 .table = json_string_value(json_array_get(name, 1))};
    DR_AUTO(json) json_t *columns = json_array();
    DR_AUTO(json) json_t *parents = json_array();
    DR_TRY(dr_sql_table_read(db, size.schema, size.table, DR_SQL_UNENFORCED, &t, err));
    DR_TRY(is_measured ? measure(db, t, &size, err) : DR_OK);
    DR_TRY(t->is_partitioned ? add_parents_of_partitions(db, t, &parents, err) : DR_OK);
    add_parents(t, &parents);
    DR_TRY(read_columns(db, t, is_measured, &columns, err));
    return dr_outline_add_table(
        tables,
        json_pack("{s:s, s:s, s:I, s:I, s:o, s:O, s:O, s:O, s:O}", "database", size.schema, "name",
                  size.table, "rows", (json_int_t)size.rows, "bytes", (json_int_t)size.bytes, "key",
                  names_of(t, t->key), "columns", columns, "parents", parents, "is_view",
                  json_array_get(name, 2), "is_unfilled", json_array_get(name, 3)),
        err);
}

/* Whether `typed` is NAME or SCHEMA.NAME. */
static bool may_name(const char *typed, const char *schema, const char *name)
{
    const size_t length = strlen(schema);
    return strcasecmp(typed, name) == 0 ||
           (strncasecmp(typed, schema, length) == 0 && typed[length] == '.' &&
            strcasecmp(typed + length + 1, name) == 0);
}

/* Unless `only` is NULL, the tables that it does not name get just their "database" and "name". */
static enum dr_code read_sql(const char *url, const char *database, const char *only,
                             bool is_measured, json_t *outline, struct dr_err *err)
{
    const struct dr_value schema = {.type = DR_V_TEXT, .data = database, .len = strlen(database)};
    struct dr_sqldb *db = nullptr;
    DR_AUTO(json) json_t *names = json_array();
    enum dr_code rc = dr_sqldb_open_any(url, &db, err);
    if (rc == DR_OK) {
        const struct dr_sqldb_info *info = dr_sqldb_info(db);
        rc =
            json_object_set_new(outline, "database", json_string(info->schema)) != 0
                ? dr_fail_text(err)
                : dr_sqldb_query(db, table_lists[info->dialect], &schema, 1, take_name, names, err);
    }
    dr_sqldb_catalog_begin();
    DR_JSON_EACH (name, only == nullptr ? names : nullptr) {
        dr_sqldb_catalog_expect(db, json_string_value(json_array_get(name, 0)),
                                json_string_value(json_array_get(name, 1)));
    }
    json_t *tables = json_object_get(outline, "tables");
    for (size_t i = 0; rc == DR_OK && i < json_array_size(names); i++) {
        const json_t *name = json_array_get(names, i);
        const char *owner = json_string_value(json_array_get(name, 0));
        const char *table = json_string_value(json_array_get(name, 1));
        const bool is_view = json_is_true(json_array_get(name, 2));
        if (is_view && (is_measured || only != nullptr)) {
            continue;
        }
        rc = only == nullptr || (may_name(only, owner, table) && !dr_outline_is_late())
                 ? add_sql_table(db, name, is_measured, tables, err)
                 : dr_outline_add_table(
                       tables, json_pack("{s:s, s:s}", "database", owner, "name", table), err);
    }
    dr_sqldb_catalog_end();
    dr_sqldb_close(db);
    return rc;
}

/* ---- all stores ---- */

enum dr_code dr_outline_ask_adapter(const char *url, const char *database, json_t *tables,
                                    struct dr_err *err)
{
    struct dr_store *store = nullptr;
    DR_TRY(dr_store_open(url, &store, err));
    const enum dr_code rc = store->ops->outline(store->impl, database, tables, err);
    dr_store_close(store);
    return rc;
}

static enum dr_code read_collections(const char *url, const char *database, json_t *outline,
                                     struct dr_err *err)
{
    DR_AUTO(free) char *own = nullptr;
    DR_TRY(dr_url_decode(dr_url_split(url, true).path, &own, err));
    const char *usual = own == nullptr ? "" : own + (own[0] == '/');
    database = database[0] != '\0' ? database : usual;
    if (database[0] == '\0') {
        return dr_fail(err, DR_INPUT, "the URL names no database; add it, or give --database");
    }
    DR_TRY(dr_json_set(outline, "database", json_string(usual), err));
    return dr_outline_ask_adapter(url, database, json_object_get(outline, "tables"), err);
}

static enum dr_code read_outline(const char *url, const char *database, const json_t *named,
                                 const char *only, bool is_measured, json_t **out,
                                 struct dr_err *err)
{
    DR_AUTO(free) char *record = nullptr;
    enum dr_code rc = dr_named_record(url, &record, err);
    url = record != nullptr ? record : url;
    database = database != nullptr ? database : "";
    const struct dr_store_description *store = dr_store_describe(url);
    const enum dr_outline_form form = store != nullptr ? store->outline : DR_OUTLINE_NONE;
    const char *engine = store != nullptr ? store->name : "unknown";
    *out = json_pack("{s:s, s:s, s:[]}", "engine", engine, "database",
                     form == DR_OUTLINE_GROUPS ? engine : "", "tables");
    if (*out == nullptr) {
        rc = dr_fail_text(err);
    } else if (rc == DR_OK && dr_sql_traits_of(url) != nullptr) {
        rc = read_sql(url, database, only, is_measured, *out, err);
    } else if (rc == DR_OK && form == DR_OUTLINE_COLLECTIONS) {
        rc = read_collections(url, database, *out, err);
    } else if (rc == DR_OK && form == DR_OUTLINE_GROUPS) {
        DR_AUTO(free) char *names = dr_json_text(named);
        rc = dr_outline_ask_adapter(url, names != nullptr ? names : "{}",
                                    json_object_get(*out, "tables"), err);
    } else if (rc == DR_OK && form == DR_OUTLINE_PREFIXES && is_measured) {
        rc = dr_outline_ask_adapter(url, "", json_object_get(*out, "tables"), err);
    } else if (rc == DR_OK && (only == nullptr || store == nullptr)) {
        rc = dr_fail(
            err, DR_INPUT,
            "expected the URL or the name of an SQL database, MongoDB%s or a search cluster",
            is_measured ? ", Redis" : "");
    }
    if (rc != DR_OK) {
        json_decref(*out);
        *out = nullptr;
    }
    return rc;
}

enum dr_code dr_outline_read(const char *url, const char *database, const json_t *named,
                             bool is_measured, json_t **out, struct dr_err *err)
{
    return read_outline(url, database, named, nullptr, is_measured, out, err);
}

static json_t *list_columns(const json_t *table)
{
    json_t *columns = json_array();
    DR_JSON_EACH (c, json_object_get(table, "columns")) {
        if (json_array_size(columns) < DR_OUTLINE_LIST_NAMES_MAX) {
            dr_json_push(&columns, json_pack("{s:s, s:s}", "name", dr_json_get_string(c, "name"),
                                             "class", dr_json_get_string(c, "class")));
        }
    }
    return columns;
}

enum dr_code dr_outline_list(const char *url, const char *database, const char *table, json_t **out,
                             struct dr_err *err)
{
    DR_AUTO(json) json_t *outline = nullptr;
    DR_AUTO(json) json_t *named = table[0] != '\0' ? json_pack("{s:b}", table, 1) : nullptr;
    list_until = dr_mono_now() + DR_OUTLINE_LIST_MS;
    const enum dr_code rc = read_outline(url, database, named, table, false, &outline, err);
    bool has_more = dr_outline_is_late();
    list_until = 0;
    DR_TRY(rc);
    const json_t *chosen = nullptr;
    json_t *names = json_array();
    DR_JSON_EACH (t, json_object_get(outline, "tables")) {
        const char *schema = dr_json_get_string(t, "database"),
                   *name = dr_json_get_string(t, "name");
        const bool is_usual = database[0] != '\0' || dr_json_has_text(outline, "database", schema);
        if (may_name(table, schema, name) && (is_usual || strcasecmp(table, name) != 0) &&
            (chosen == nullptr || strcmp(table, name) == 0)) {
            chosen = t;
        }
        if (json_array_size(names) == DR_OUTLINE_LIST_NAMES_MAX) {
            has_more = true;
        } else if (!dr_starts_with(name, "drover_")) {
            dr_json_push(&names,
                         is_usual ? json_string(name) : json_sprintf("%s.%s", schema, name));
        }
    }
    *out = json_pack("{s:o, s:o, s:b}", "tables", names, "columns", list_columns(chosen), "more",
                     has_more);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}
