/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out which database a URL leads to, and whether its server may have lost writes. Each engine
 * answers a statement that needs no privilege and no session state. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <text/sql/db/identity_postgres.sql.h>

#include "base/hash.h"
#include "sql/db/identity.h"
#include "sql/db/probe.h"

constexpr size_t UUID_BYTES = 36;
constexpr size_t WORD_BYTES = 128;
constexpr int64_t SIGNS_VALID_MS = 2000;

/* The columns of each statement. */
enum { LASTING_ID, RUNNING_ID, DATABASE_ID, HISTORY, SERVER_FACTS, COLUMN_COUNT };

/* The uptime is counted up to the start of the statement, so the difference never varies. */
#define STARTED(status)                                                                            \
    "/*probe*/(SELECT UNIX_TIMESTAMP() - CAST(VARIABLE_VALUE AS SIGNED) FROM " status              \
    " WHERE VARIABLE_NAME = 'Uptime')/*else (UUID_SHORT() >> 24 & 4294967295)*/"
#define SERVER(started) "CONCAT_WS(' ', @@hostname, @@port, @@datadir, @@server_id, " started ")"
/* See DR_IDENTITY_SERVER. */
#define FACTS(installation, started, may_be_standby)                                               \
    "CONCAT_WS(':', HEX(CRC32(" installation                                                       \
    ")), HEX(CRC32(@@hostname)), HEX(@@server_id), HEX(" started "), HEX(" may_be_standby "))"
#define MYSQL(started)                                                                             \
    "SELECT CONCAT(@@server_uuid, ',', @@global.gtid_executed), NULL, DATABASE(), "                \
    "CONCAT_WS(' ', @@server_uuid, @@global.read_only, " SERVER(started) "), " FACTS(              \
        "@@server_uuid", "0",                                                                      \
        "IF(@@gtid_mode = 'ON', 0, IF(@@auto_increment_increment > 1, 1, " started "))")

/* Outside Galera, MariaDB has no lasting id, and containers share host names, paths and ports. The
 * end of a UUID() is drawn at random when the server starts, which also shows a restart within one
 * second. */
#define MARIADB(started)                                                                           \
    "SELECT /*probe*/(SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE "          \
    "VARIABLE_NAME = 'wsrep_cluster_state_uuid')/*else NULL*/, "                                   \
    "run, DATABASE(), CONCAT(run, ' ', @@global.read_only), " FACTS(                               \
        "CONCAT(@@datadir, @@server_id)", started,                                                 \
        "@@gtid_slave_pos <> ''") " "                                                              \
                                  "FROM (SELECT CONCAT(" SERVER(                                   \
                                      started) ", RIGHT(CAST(UUID() AS CHAR), 17)) AS run) facts"

struct engine {
    const char *name;
    const char *facts; /* the prefix of their word */
    const char *sql;
};
static const struct engine postgres = {"postgresql", DR_IDENTITY_WAL, identity_postgres_sql};
static const struct engine mysql = {"mysql", DR_IDENTITY_SERVER,
                                    MYSQL(STARTED("performance_schema.global_status"))};
static const struct engine mariadb = {"mariadb", DR_IDENTITY_SERVER,
                                      MARIADB(STARTED("information_schema.GLOBAL_STATUS"))};

struct reading {
    const struct engine *engine;
    struct dr_store_identity *out;
};

static uint64_t hash_of(const struct dr_value *v)
{
    return v->len == 0 ? 0 : dr_fnv1a(DR_FNV_START, v->data, v->len);
}

/* A word that does not fit is left out: a part of it could match another database. */
static void add_word(const struct reading *r, const char *server, size_t server_len,
                     const struct dr_value *database)
{
    char word[WORD_BYTES];
    char *words = r->out->database;
    size_t used = strlen(words);
    (void)snprintf(word, sizeof word, "%s:%.*s:%016" PRIx64, r->engine->name, (int)server_len,
                   server, hash_of(database));
    if (strstr(words, word) == nullptr && used + strlen(word) + 1 < sizeof r->out->database) {
        (void)snprintf(words + used, sizeof r->out->database - used, "%s%s", used > 0 ? " " : "",
                       word);
    }
}

/* `ids` is one id, or a set of GTIDs: "uuid:1-5,\nuuid:7". Galera's id is all zeros when it is off.
 */
static void add_lasting_words(const struct reading *r, const struct dr_value *ids,
                              const struct dr_value *database)
{
    const char *text = ids->data;
    for (size_t at = 0; at < ids->len;) {
        size_t len = 0;
        bool is_set = false;
        at += text[at] == '\n';
        for (; at + len < ids->len && text[at + len] != ':' && text[at + len] != ','; len++) {
            is_set = is_set || (text[at + len] != '0' && text[at + len] != '-');
        }
        if (is_set && len <= UUID_BYTES) {
            add_word(r, text + at, len, database);
        }
        const char *comma = memchr(text + at, ',', ids->len - at);
        at = comma == nullptr ? ids->len : (size_t)(comma - text) + 1;
    }
}

static void add_server_word(const struct reading *r, const struct dr_value *v)
{
    char *words = r->out->database;
    const size_t used = strlen(words);
    if (v[SERVER_FACTS].len > 0 && used + WORD_BYTES < sizeof r->out->database) {
        (void)snprintf(words + used, WORD_BYTES, " %s%" PRIx64 ":%.*s", r->engine->facts,
                       dr_fnv1a(DR_FNV_START, words, strcspn(words, " ")), (int)v[SERVER_FACTS].len,
                       (const char *)v[SERVER_FACTS].data);
    }
}

static void take_identity(const struct reading *r, const struct dr_sql_cell *row)
{
    char running[WORD_BYTES];
    struct dr_value v[COLUMN_COUNT];
    for (size_t i = 0; i < COLUMN_COUNT; i++) {
        v[i] = row[i].value;
    }
    add_lasting_words(r, &v[LASTING_ID], &v[DATABASE_ID]);
    if (v[RUNNING_ID].len > 0) {
        (void)snprintf(running, sizeof running, "%016" PRIx64, hash_of(&v[RUNNING_ID]));
        add_word(r, running, strlen(running), &v[DATABASE_ID]);
    }
    add_server_word(r, v);
    (void)snprintf(r->out->history, sizeof r->out->history, "%016" PRIx64, hash_of(&v[HISTORY]));
}

static enum dr_code take_any(void *has_row, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    *(bool *)has_row = true;
    return DR_OK;
}

/* Without GTIDs, a promoted replica shows only that it was told to replicate, to stop or to take
 * writes. A server that does not answer may be one. A server without such signs is not asked again
 * at once. */
static void ask_about_replication(struct dr_sqldb *db, char *words)
{
    static const char *const sql[] = {
        "SHOW GLOBAL STATUS WHERE Variable_name REGEXP "
        "'^Com_(change_(master|replication_source)|(slave|replica)_(start|stop))$' AND Value > 0",
        "SELECT 1 FROM performance_schema.variables_info WHERE variable_name IN ('read_only', "
        "'super_read_only') AND variable_source = 'DYNAMIC'"};
    static _Atomic uint64_t without_signs; /* the hash of its words and of the period */
    const uint64_t hash =
        dr_fnv1a((uint64_t)(dr_mono_now() / SIGNS_VALID_MS), words, strlen(words));
    char *fact =
        strstr(words, " " DR_IDENTITY_SERVER) != nullptr ? strrchr(words, ':') + 1 : nullptr;
    struct dr_err ignored = {};
    bool has_signs = false;
    if (fact == nullptr || strlen(fact) <= 1 || without_signs == hash) {
        return;
    }
    for (size_t i = 0; !has_signs && i < sizeof sql / sizeof sql[0]; i++) {
        const enum dr_code rc =
            dr_sqldb_query(db, sql[i], nullptr, 0, take_any, &has_signs, &ignored);
        has_signs |= rc != DR_OK;
    }
    if (has_signs) {
        dr_copy_text(fact, sizeof "1", "1");
    } else {
        without_signs = hash;
    }
}

enum dr_code dr_identity_read_sql(struct dr_sqldb *db, struct dr_store_identity *out,
                                  struct dr_err *err)
{
    const struct dr_sqldb_info *info = dr_sqldb_info(db);
    struct reading r = {.engine = info->dialect == DR_SQL_POSTGRES ? &postgres
                                  : info->is_mysql                 ? &mysql
                                                                   : &mariadb,
                        .out = out};
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    struct dr_sql_rows rows;
    if (dr_sql_probe(&x, r.engine->sql, &rows) && rows.columns == COLUMN_COUNT) {
        take_identity(&r, rows.at[0]);
    }
    if (info->is_mysql) {
        ask_about_replication(db, out->database);
    }
    return x.rc;
}
