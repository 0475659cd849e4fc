/* SPDX-License-Identifier: Apache-2.0 */
/* Implements sqldb_spare.h. */
#include "sql/db/sqldb_spare.h"

#include <pthread.h>
#include <string.h>

#include "base/text.h"
#include "base/words.h"
#include "sql/db/sqldb_memory_private.h"
#include "sql/text/sqltext.h"

/* After AGE_MS_MAX, the address and the password are looked up again. */
constexpr int SPARES_MAX = 4;
constexpr int64_t AGE_MS_MAX = 5000;

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct {
    char *url; /* NULL: the slot is free */
    struct sqldb_spare spare;
} slots[SPARES_MAX];
static thread_local bool is_used, is_passed;

void dr_sqldb_spare_use(bool is_on)
{
    is_used = is_on;
}

void dr_sqldb_spare_pass(bool is_on)
{
    is_passed = is_on;
}

bool sqldb_spare_is_used(void)
{
    return is_used;
}

static bool is_young(const struct sqldb_spare *spare)
{
    return dr_mono_now() - spare->opened_at < AGE_MS_MAX;
}

static void free_slot(size_t i)
{
    dr_text_wipe(slots[i].url);
    slots[i].url = nullptr;
}

void dr_sqldb_spare_close(bool takes_all)
{
    sqldb_memory_sweep();
    (void)pthread_mutex_lock(&mutex);
    for (size_t i = 0; i < SPARES_MAX; i++) {
        if (slots[i].url != nullptr && (takes_all || !is_young(&slots[i].spare))) {
            slots[i].spare.driver->close(slots[i].spare.impl);
            free_slot(i);
        }
    }
    (void)pthread_mutex_unlock(&mutex);
}

static _Atomic uint64_t sent[DR_SQL_DIALECTS];

uint64_t dr_sqldb_own_activity(enum dr_dialect dialect)
{
    return sent[dialect];
}

/* Reading changes nothing in a session. On PostgreSQL a rollback also takes back settings and
 * temporary tables, and whatever triggers have done. */
void sqldb_spare_note(struct sqldb_spare *spare, const char *sql, bool is_in_transaction)
{
    static const char *const reading[] = {
        "SELECT", "WITH", "EXPLAIN", "SHOW", "START TRANSACTION", "ROLLBACK", nullptr};
    static const char *const lasting[] = {"COMMIT", "PREPARE", nullptr};
    static const char *const beginning[] = {"START", "SAVEPOINT", nullptr};
    const enum dr_dialect dialect = spare->info.dialect;
    sent[dialect] += dialect != DR_SQL_POSTGRES || dr_sql_begins_with(sql, beginning);
    while (dr_starts_with(sql, "--") && strchr(sql, '\n') != nullptr) {
        sql = strchr(sql, '\n') + 1;
    }
    const bool is_undone = is_in_transaction && spare->info.dialect == DR_SQL_POSTGRES &&
                           !dr_sql_begins_with(sql, lasting);
    spare->needs_reset =
        spare->needs_reset || !is_used || strcasestr(sql, "_lock(") != nullptr ||
        (!is_undone && (!dr_sql_begins_with(sql, reading) || strstr(sql, ":=") != nullptr ||
                        strstr(sql, "set_config(") != nullptr));
}

static bool make_ready(struct sqldb_spare *spare, bool is_idle)
{
    if (!is_idle || (spare->needs_reset && !is_passed)) {
        spare->needs_reset = false;
        spare->prepared_count = 0;
        return spare->driver->reset != nullptr && spare->driver->reset(spare->impl);
    }
    return spare->info.dialect != DR_SQL_SQLITE && !spare->info.is_pooled &&
           !spare->info.is_read_only && spare->driver->is_alive(spare->impl);
}

bool sqldb_spare_take(const char *url, struct sqldb_spare *out)
{
    bool is_taken = false;
    (void)pthread_mutex_lock(&mutex);
    for (size_t i = 0; (is_used || is_passed) && !is_taken && i < SPARES_MAX; i++) {
        const struct sqldb_spare *spare = &slots[i].spare;
        is_taken = slots[i].url != nullptr && strcmp(slots[i].url, url) == 0 && is_young(spare) &&
                   (is_passed || !spare->needs_reset) && spare->driver->is_alive(spare->impl);
        if (is_taken) {
            *out = *spare;
            free_slot(i);
        }
    }
    (void)pthread_mutex_unlock(&mutex);
    return is_taken;
}

bool sqldb_spare_keep(const char *url, struct sqldb_spare *spare, bool is_idle)
{
    bool is_kept = false;
    if ((!is_used && !is_passed) || !is_young(spare) || !make_ready(spare, is_idle)) {
        return false;
    }
    dr_sqldb_spare_close(false);
    (void)pthread_mutex_lock(&mutex);
    for (size_t i = 0; !is_kept && i < SPARES_MAX; i++) {
        if (slots[i].url == nullptr) {
            slots[i].url = dr_strdup(url);
            slots[i].spare = *spare;
            is_kept = true;
        }
    }
    (void)pthread_mutex_unlock(&mutex);
    return is_kept;
}
