/* SPDX-License-Identifier: Apache-2.0 */
/* How long the catalog's answers are remembered. A thread has one memory for each URL, from
 * dr_sqldb_catalog_begin to dr_sqldb_catalog_end.
 *
 * A thread that uses spare connections then leaves its memory as a spare too, under the version
 * that PostgreSQL's catalog had before the first answer. A later part takes it over only if the
 * server still reports that version. MariaDB and MySQL have no such version. There the newest
 * memory is kept under the hash of its URL, and only dr_sqldb_catalog_begin_recent takes it over.
 */
#include <pthread.h>
#include <string.h>
#include <text/sql/db/postgres_version.sql.h>

#include "base/clock.h"
#include "base/hash.h"
#include "sql/db/sqldb_memory_private.h"

/* statistics change without a new version */
constexpr int SPARES_MAX = 16;
constexpr int64_t AGE_MS_MAX = 30000;
constexpr int64_t RECENT_MS_MAX = 5000;

static thread_local json_t *memories; /* by URL */
static thread_local unsigned depth;

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static json_t *spares[SPARES_MAX];

static enum dr_code take_version(void *arg, const struct dr_value *v, uint32_t count,
                                 struct dr_err *err)
{
    uint64_t *hash = arg;
    *hash = v->type == DR_V_TEXT ? dr_fnv1a(*hash, v->data, v->len) : 0;
    return DR_OK;
}

static int64_t hash_url(const struct dr_sqldb *db)
{
    return (int64_t)(dr_fnv1a(DR_FNV_START, dr_sqldb_url(db), strlen(dr_sqldb_url(db))) &
                     INT64_MAX);
}

/* 0 if it is not known. */
static int64_t read_version(struct dr_sqldb *db)
{
    uint64_t hash = (uint64_t)hash_url(db);
    return dr_sqldb_query(db, postgres_version_sql, nullptr, 0, take_version, &hash, nullptr) ==
                   DR_OK
               ? (int64_t)(hash & INT64_MAX)
               : 0;
}

void sqldb_memory_sweep(void)
{
    (void)pthread_mutex_lock(&mutex);
    for (size_t i = 0; i < SPARES_MAX; i++) {
        if (dr_mono_now() - dr_json_get_integer(spares[i], "since") >= AGE_MS_MAX) {
            json_decref(spares[i]);
            spares[i] = nullptr;
        }
    }
    (void)pthread_mutex_unlock(&mutex);
}

/* Puts `memory` in the place of a spare with that version, or with 0 in a free place. Returns what
 * was there, or `memory` if there is no such place. */
static json_t *swap_spare(int64_t version, json_t *memory)
{
    sqldb_memory_sweep();
    (void)pthread_mutex_lock(&mutex);
    for (size_t i = 0; i < SPARES_MAX; i++) {
        json_t *spare = spares[i];
        if (dr_json_get_integer(spare, "version") == version) {
            spares[i] = memory;
            memory = spare;
            break;
        }
    }
    (void)pthread_mutex_unlock(&mutex);
    return memory;
}

void dr_sqldb_catalog_begin(void)
{
    if (depth++ == 0) {
        memories = json_object();
    }
}

/* The login may be forbidden to read the version, and that failure would end a transaction. */
static bool is_shared(const struct dr_sqldb *db, enum dr_dialect dialect)
{
    return sqldb_spare_is_used() && !dr_sqldb_in_transaction(db) &&
           dr_sqldb_info(db)->dialect == dialect;
}

bool dr_sqldb_catalog_begin_recent(struct dr_sqldb *db)
{
    dr_sqldb_catalog_begin();
    json_t *spare =
        depth == 1 && is_shared(db, DR_SQL_MARIADB) ? swap_spare(hash_url(db), nullptr) : nullptr;
    if (spare == nullptr || dr_mono_now() - dr_json_get_integer(spare, "since") >= RECENT_MS_MAX) {
        json_decref(spare);
        return false;
    }
    return json_object_set_new_nocheck(memories, dr_sqldb_url(db), spare) == 0;
}

void dr_sqldb_catalog_end(void)
{
    if (--depth > 0) {
        return;
    }
    DR_JSON_MEMBERS (url, memory, memories) {
        if (dr_json_get_integer(memory, "version") != 0 &&
            json_object_set_new(memory, "is_inherited", json_true()) == 0) {
            json_incref(memory); /* only one thread at a time may count its references */
            (void)json_object_iter_set_new(memories, json_object_key_to_iter(url), json_null());
            json_decref(swap_spare(0, memory));
        }
    }
    json_decref(memories);
    memories = nullptr;
}

static json_t *start_memory(struct dr_sqldb *db)
{
    int64_t version = is_shared(db, DR_SQL_POSTGRES) ? read_version(db) : 0;
    json_t *spare = version == 0 ? nullptr : swap_spare(version, nullptr);
    if (is_shared(db, DR_SQL_MARIADB)) {
        version = hash_url(db);
        json_decref(swap_spare(version, nullptr)); /* this memory replaces it */
    }
    return spare != nullptr
               ? spare
               : json_pack("{s:{}, s:{}, s:{}, s:I, s:I}", "expected", "answers", "notes",
                           "version", (json_int_t)version, "since", (json_int_t)dr_mono_now());
}

json_t *sqldb_memory(struct dr_sqldb *db, const char *key)
{
    const char *url = db == nullptr || memories == nullptr ? nullptr : dr_sqldb_url(db);
    if (url != nullptr && json_object_get(memories, url) == nullptr) {
        (void)json_object_set_new_nocheck(memories, url, start_memory(db));
    }
    return url == nullptr ? nullptr : json_object_get(json_object_get(memories, url), key);
}

/* Otherwise a stamp from after a migration could vouch for a description from before it. */
bool sqldb_memory_confirm(struct dr_sqldb *db)
{
    json_t *memory = json_object_get(memories, dr_sqldb_url(db));
    if (json_object_get(memory, "is_inherited") == nullptr ||
        dr_sqldb_info(db)->dialect != DR_SQL_POSTGRES ||
        read_version(db) == dr_json_get_integer(memory, "version")) {
        return true;
    }
    (void)json_object_clear(memory);
    return false;
}
