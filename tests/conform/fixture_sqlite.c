/* SPDX-License-Identifier: Apache-2.0 */
/* The fixtures of SQLite: a plain file, a layout file with two shard files, and a sharded table. */
#include "conform/conform.h"

#ifdef DROVER_STORE_SQLITE

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/sqlite.h"
#include "base/str.h"
#include "store/sharded.h"

static char folder[64];
static struct dr_err err;

static void must(enum dr_code rc)
{
    if (rc != DR_OK) {
        print_error("%s\n", err.msg);
    }
    assert_int_equal(rc, DR_OK);
}

static bool is_plain(const char *node)
{
    return strcmp(node, NODE_A) != 0 && strcmp(node, NODE_B) != 0;
}

static void open_node(const char *node, struct dr_sqlite *out)
{
    char path[128];
    (void)snprintf(path, sizeof path, "%s/%s.db", folder, node);
    must(dr_sqlite_open(out, path, DR_SQLITE_CREATE, 5000, &err));
    must(dr_sqlite_exec(out, "PRAGMA journal_mode=WAL; PRAGMA synchronous=OFF", &err));
}

/* The table of a collection, not quoted: a shard file holds several databases. */
static const char *table_name(enum conform_collection of, bool is_plain_file)
{
    static char name[64];
    (void)snprintf(name, sizeof name, "%s%s", is_plain_file ? "" : "shop.",
                   conform_shape(of)->name);
    return name;
}

static void create_table(struct dr_sqlite *sql, enum conform_collection of, bool is_plain_file)
{
    const struct conform_shape *shape = conform_shape(of);
    const char *table = table_name(of, is_plain_file);
    struct dr_str text;
    dr_str_init(&text);
    dr_str_addf(&text, "CREATE TABLE \"%s\"(id INTEGER PRIMARY KEY", table);
    for (uint32_t i = 0; i < shape->column_count; i++) {
        dr_str_addf(&text, ", \"%s\" %s", shape->column[i].name, shape->column[i].sql_type);
    }
    if (shape->hash_column != nullptr) {
        dr_str_addf(&text, ", \"%s\" INTEGER", shape->hash_column);
    }
    dr_str_addf(&text, "); CREATE INDEX \"%s%s\" ON \"%s\"(", is_plain_file ? "" : "shop.",
                shape->index_name, table);
    if (shape->key_count > 1) {
        for (uint32_t i = 0; i < shape->key_count; i++) {
            dr_str_addf(&text, "%s\"%s\"", i == 0 ? "" : ", ", shape->key[i]);
        }
    } else {
        dr_str_addf(&text, "\"%s\"", shape->index_field);
    }
    dr_str_add(&text, ")");
    must(dr_sqlite_exec(sql, dr_str_text(&text), &err));
    dr_str_fini(&text);
}

static void bind_value(sqlite3_stmt *st, int at, const struct dr_value *v)
{
    int rc = SQLITE_OK;
    switch (v->type) {
    case DR_V_INT:
        rc = sqlite3_bind_int64(st, at, v->i);
        break;
    case DR_V_REAL:
        rc = sqlite3_bind_double(st, at, v->r);
        break;
    case DR_V_TEXT:
        rc = sqlite3_bind_text(st, at, v->data, (int)v->len, SQLITE_TRANSIENT);
        break;
    case DR_V_BLOB:
        rc = sqlite3_bind_blob(st, at, v->data, (int)v->len, SQLITE_TRANSIENT);
        break;
    case DR_V_NULL:
        rc = sqlite3_bind_null(st, at);
        break;
    case DR_V_MIN:
    case DR_V_MAX:
    case DR_V_TAGGED:
        fail();
    }
    assert_int_equal(rc, SQLITE_OK);
}

static sqlite3_stmt *prepare_insert(struct dr_sqlite *sql, enum conform_collection of,
                                    bool is_plain_file)
{
    const struct conform_shape *shape = conform_shape(of);
    sqlite3_stmt *st = nullptr;
    struct dr_str text;
    dr_str_init(&text);
    dr_str_addf(&text, "INSERT OR REPLACE INTO \"%s\" VALUES(?", table_name(of, is_plain_file));
    for (uint32_t i = 0; i < shape->column_count + (shape->hash_column != nullptr); i++) {
        dr_str_add(&text, ",?");
    }
    dr_str_add(&text, ")");
    must(dr_sqlite_prepare(sql, dr_str_text(&text), &st, &err));
    dr_str_fini(&text);
    return st;
}

static void insert_row(struct dr_sqlite *sql, sqlite3_stmt *st, const struct conform_row *row)
{
    const struct conform_shape *shape = conform_shape(row->of);
    assert_int_equal(sqlite3_bind_int64(st, 1, row->id), SQLITE_OK);
    for (uint32_t i = 0; i < shape->column_count; i++) {
        bind_value(st, (int)i + 2, &row->value[i]);
    }
    if (shape->hash_column != nullptr) {
        assert_int_equal(sqlite3_bind_int64(st, (int)shape->column_count + 2, row->hash),
                         SQLITE_OK);
    }
    must(dr_sqlite_run(sql, st, &err));
}

/* Make one node's file with those rows that live there; a plain file has them all. */
static void make_node(const char *node)
{
    struct dr_sqlite sql;
    open_node(node, &sql);
    must(dr_sqlite_begin(&sql, &err));
    for (enum conform_collection of = 0; of < C_LIMIT; of++) {
        bool is_here =
            is_plain(node) || conform_shape(of)->chunk_count > 0 || strcmp(node, NODE_A) == 0;
        if (!is_here) {
            continue;
        }
        create_table(&sql, of, is_plain(node));
        sqlite3_stmt *st = prepare_insert(&sql, of, is_plain(node));
        for (uint32_t n = 0; n < conform_row_count(of); n++) {
            struct conform_row row;
            conform_row(of, n, &row);
            if (is_plain(node) || strcmp(row.node, node) == 0) {
                insert_row(&sql, st, &row);
            }
        }
        (void)sqlite3_finalize(st);
    }
    must(dr_sqlite_commit(&sql, &err));
    dr_sqlite_close(&sql);
}

static void clean_folder(void)
{
    if (folder[0] != '\0') {
        char command[96];
        (void)snprintf(command, sizeof command, "rm -rf '%s'", folder);
        assert_int_equal(system(command), 0);
        folder[0] = '\0';
    }
}

static void make_folder(void)
{
    clean_folder();
    (void)snprintf(folder, sizeof folder, "/tmp/drover-conform-XXXXXX");
    assert_non_null(mkdtemp(folder));
}

static void make_plain(void)
{
    make_folder();
    make_node("main");
}

static char *bound_text(const struct dr_bound *b)
{
    json_t *j = dr_bound_to_json(b);
    assert_non_null(j);
    char *text = dr_json_text(j);
    json_decref(j);
    assert_non_null(text);
    return text;
}

static void add_chunk(struct dr_sqlite *layout, const char *name, const struct conform_chunk *chunk)
{
    char *from = bound_text(&chunk->from);
    char *upto = bound_text(&chunk->upto);
    must(dr_sqlite_execf(layout, &err, "INSERT INTO drover_chunks VALUES('shop', %Q, %Q, %Q, %Q)",
                         name, chunk->node, from, upto));
    dr_free(from);
    dr_free(upto);
}

static void make_sharded(void)
{
    static const char *const words[] = {"none", "range", "hashed"};
    static const struct conform_chunk whole = {.node = NODE_A};
    struct dr_sqlite layout;
    make_folder();
    make_node(NODE_A);
    make_node(NODE_B);
    open_node("cluster", &layout);
    must(dr_sqlite_exec(&layout,
                        "CREATE TABLE drover_shards(name TEXT PRIMARY KEY, path TEXT NOT NULL);"
                        "CREATE TABLE drover_collections(database TEXT, name TEXT, sharding TEXT,"
                        " key TEXT, hash_column TEXT, primary_node TEXT, epoch INTEGER,"
                        " PRIMARY KEY(database, name));"
                        "CREATE TABLE drover_chunks(database TEXT, name TEXT, node TEXT, min TEXT,"
                        " max TEXT);"
                        "INSERT INTO drover_shards VALUES('" NODE_A "', '" NODE_A ".db'),"
                        "('" NODE_B "', '" NODE_B ".db')",
                        &err));
    for (enum conform_collection of = 0; of < C_LIMIT; of++) {
        const struct conform_shape *shape = conform_shape(of);
        const char *key = shape->key_count == 0   ? "[]"
                          : shape->key_count == 2 ? "[\"tenant\",\"seq\"]"
                          : of == C_ORDERS        ? "[\"customer\"]"
                                                  : "[\"user\"]";
        must(dr_sqlite_execf(&layout, &err,
                             "INSERT INTO drover_collections VALUES('shop', %Q, %Q, %Q, %Q, %Q, 1)",
                             shape->name, words[shape->sharding], key, shape->hash_column, NODE_A));
        for (uint32_t i = 0; i < shape->chunk_count; i++) {
            add_chunk(&layout, shape->name, &shape->chunk[i]);
        }
        if (shape->chunk_count == 0) {
            add_chunk(&layout, shape->name, &whole);
        }
    }
    dr_sqlite_close(&layout);
}

static const char *plain_url(void)
{
    static char url[128];
    (void)snprintf(url, sizeof url, "sqlite:%s/main.db", folder);
    return url;
}

static const char *sharded_url(void)
{
    static char url[128];
    (void)snprintf(url, sizeof url, "sqlite:%s/cluster.db", folder);
    return url;
}

static void put_row(const struct conform_row *row, const char *node)
{
    struct dr_sqlite sql;
    open_node(node, &sql);
    sqlite3_stmt *st = prepare_insert(&sql, row->of, is_plain(node));
    insert_row(&sql, st, row);
    (void)sqlite3_finalize(st);
    dr_sqlite_close(&sql);
}

static void remove_row(enum conform_collection of, const char *node, int64_t id)
{
    struct dr_sqlite sql;
    open_node(node, &sql);
    must(dr_sqlite_execf(&sql, &err, "DELETE FROM \"%w\" WHERE id = %lld",
                         table_name(of, is_plain(node)), (long long)id));
    dr_sqlite_close(&sql);
}

/* One number about a table; 0 when the node has no such table. */
static int64_t ask_table(enum conform_collection of, const char *node, const char *where)
{
    struct dr_sqlite sql;
    char text[256];
    int64_t answer = 0;
    const char *table = table_name(of, is_plain(node));
    open_node(node, &sql);
    (void)snprintf(text, sizeof text, "SELECT count(*) FROM sqlite_master WHERE name = '%s'",
                   table);
    must(dr_sqlite_int(&sql, text, 0, &answer, &err));
    if (answer > 0) {
        (void)snprintf(text, sizeof text, "SELECT count(*) FROM \"%s\" NOT INDEXED WHERE %s", table,
                       where);
        must(dr_sqlite_int(&sql, text, 0, &answer, &err));
    }
    dr_sqlite_close(&sql);
    return answer;
}

static bool has_row(enum conform_collection of, const char *node, int64_t id)
{
    char where[64];
    (void)snprintf(where, sizeof where, "id = %lld", (long long)id);
    return ask_table(of, node, where) > 0;
}

static uint64_t count_rows(enum conform_collection of, const char *node)
{
    return (uint64_t)ask_table(of, node, "1");
}

static void bump_epoch(enum conform_collection of)
{
    struct dr_sqlite layout;
    open_node("cluster", &layout);
    must(dr_sqlite_execf(&layout, &err,
                         "UPDATE drover_collections SET epoch = epoch + 1 WHERE name = %Q",
                         conform_shape(of)->name));
    dr_sqlite_close(&layout);
}

static void lie_about(const char *node, int64_t id, int64_t hash)
{
    struct dr_sqlite sql;
    open_node(node, &sql);
    must(dr_sqlite_execf(&sql, &err, "UPDATE \"%w\" SET user_hash = %lld WHERE id = %lld",
                         table_name(C_EVENTS, false), (long long)hash, (long long)id));
    dr_sqlite_close(&sql);
}

static void forget_hash(const char *node, int64_t id)
{
    struct dr_sqlite sql;
    open_node(node, &sql);
    must(dr_sqlite_execf(&sql, &err, "UPDATE \"%w\" SET user_hash = NULL WHERE id = %lld",
                         table_name(C_EVENTS, false), (long long)id));
    dr_sqlite_close(&sql);
}

static const char *plain_table(enum conform_collection of)
{
    static char name[64];
    (void)snprintf(name, sizeof name, "\"%s\"", table_name(of, true));
    return name;
}

static const char *sharded_table(enum conform_collection of)
{
    static char name[64];
    (void)snprintf(name, sizeof name, "\"%s\"", table_name(of, false));
    return name;
}

const struct conform_fixture conform_sqlite_plain = {
    .name = "sqlite, plain file",
    .store = "sqlite",
    .prefix = "",
    .database = "main",
    .plain_node = "main",
    .make = make_plain,
    .clean = clean_folder,
    .url = plain_url,
    .put = put_row,
    .remove = remove_row,
    .has = has_row,
    .count = count_rows,
    .table = plain_table,
};

const struct conform_fixture conform_sqlite_sharded = {
    .name = "sqlite, two shards",
    .store = "sqlite",
    .prefix = "",
    .database = "shop",
    .make = make_sharded,
    .clean = clean_folder,
    .url = sharded_url,
    .put = put_row,
    .remove = remove_row,
    .has = has_row,
    .count = count_rows,
    .bump_epoch = bump_epoch,
    .lie = lie_about,
    .unhash = forget_hash,
    .table = sharded_table,
};

/* ---- a sharded table: two shards, of which the first may have a second copy ---- */

static const char *const first_holders[] = {"s0", "s1"};
static const char second_holder[] = "s0-copy";
static bool has_second_holder;

static bool choose_copies(const struct conform_fixture *f)
{
    has_second_holder = f == &conform_sharded_copies;
    return true;
}

static uint32_t route_key(uint32_t shard_count, const char *key, size_t key_bytes)
{
    return (uint32_t)(key[key_bytes - 1] - '0' + 1) % shard_count;
}

static enum dr_code read_map(const char *table, json_t **out, struct dr_err *why)
{
    if (strcmp(table, "orders") != 0) {
        return dr_fail(why, DR_NOT_FOUND, "no table %s", table);
    }
    *out = json_pack(
        "{s:[{s:s, s:[o, o*]}, {s:s, s:[o]}]}", "shards", "table", table, "urls",
        json_sprintf("sqlite:%s/%s.db", folder, first_holders[0]),
        has_second_holder ? json_sprintf("sqlite:%s/%s.db", folder, second_holder) : nullptr,
        "table", table, "urls", json_sprintf("sqlite:%s/%s.db", folder, first_holders[1]));
    return DR_OK;
}

static void make_copy(const char *node, uint32_t shard)
{
    struct dr_sqlite sql;
    open_node(node, &sql);
    must(dr_sqlite_begin(&sql, &err));
    create_table(&sql, C_ORDERS, true);
    sqlite3_stmt *st = prepare_insert(&sql, C_ORDERS, true);
    for (uint32_t n = shard; n < conform_row_count(C_ORDERS); n += 2) {
        struct conform_row row;
        conform_row(C_ORDERS, n, &row);
        insert_row(&sql, st, &row);
    }
    (void)sqlite3_finalize(st);
    must(dr_sqlite_commit(&sql, &err));
    dr_sqlite_close(&sql);
}

static void make_table(void)
{
    static const struct dr_sharded_catalog catalog = {read_map, route_key};
    dr_sharded_use(&catalog);
    make_folder();
    make_copy(first_holders[0], 0);
    make_copy(first_holders[1], 1);
    make_copy(second_holder, 0);
}

static const char *table_url(void)
{
    return DR_SHARDED_URL;
}

static const char *table_spec(enum conform_selection selection)
{
    static const char *const specs[] = {
        [SELECT_ALL] = "{\"table\": \"orders\", \"where\": \"id > 0\"}",
        [SELECT_DEAD] = "{\"table\": \"orders\", \"where\": \"kind = 'dead'\"}",
        [SELECT_NONE] = "{\"table\": \"orders\", \"where\": \"id < 0\"}",
    };
    return specs[selection];
}

static void put_copies(const struct conform_row *row, const char *node)
{
    put_row(row, first_holders[row->n % 2]);
    if (row->n % 2 == 0) {
        put_row(row, second_holder);
    }
}

static void remove_copies(enum conform_collection of, const char *node, int64_t id)
{
    remove_row(of, first_holders[(id - 1) % 2], id);
    remove_row(of, second_holder, id);
}

static bool has_copy(enum conform_collection of, const char *node, int64_t id)
{
    return has_row(of, first_holders[(id - 1) % 2], id) ||
           (has_second_holder && has_row(of, second_holder, id));
}

static uint64_t count_table(enum conform_collection of, const char *node)
{
    const uint64_t first = count_rows(of, first_holders[0]);
    assert_true(!has_second_holder || count_rows(of, second_holder) == first);
    return first + count_rows(of, first_holders[1]);
}

#define TABLE_FIXTURE                                                                              \
    .start = choose_copies, .store = "catalog", .prefix = "", .database = "main",                  \
    .plain_node = "main", .make = make_table, .clean = clean_folder, .url = table_url,             \
    .put = put_copies, .remove = remove_copies, .has = has_copy, .count = count_table,             \
    .spec = table_spec, .order_count = 40

const struct conform_fixture conform_sharded_table = {.name = "sharded table", TABLE_FIXTURE};
const struct conform_fixture conform_sharded_copies = {
    .name = "sharded table with copies", .always_reads_values = true, TABLE_FIXTURE};

#endif
