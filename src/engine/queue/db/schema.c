/* SPDX-License-Identifier: Apache-2.0 */
/* Opens and closes a queue, and lists the versions of its schema. */
#include <inttypes.h>
#include <text/engine/queue/db/sql/schema_1.sql.h>
#include <text/engine/queue/db/sql/schema_10.sql.h>
#include <text/engine/queue/db/sql/schema_11.sql.h>
#include <text/engine/queue/db/sql/schema_12.sql.h>
#include <text/engine/queue/db/sql/schema_13.sql.h>
#include <text/engine/queue/db/sql/schema_2.sql.h>
#include <text/engine/queue/db/sql/schema_3.sql.h>
#include <text/engine/queue/db/sql/schema_4.sql.h>
#include <text/engine/queue/db/sql/schema_5.sql.h>
#include <text/engine/queue/db/sql/schema_6.sql.h>
#include <text/engine/queue/db/sql/schema_7.sql.h>
#include <text/engine/queue/db/sql/schema_8.sql.h>
#include <text/engine/queue/db/sql/schema_9.sql.h>
#include <unistd.h>

#include "base/str.h"
#include "base/text.h"
#include "engine/queue/db/queue_private.h"
#include "engine/queue/migrate.h"
#include "engine/queue/neighbours.h"
#include "engine/queue/shared.h"

enum opening { MAY_CREATE, MUST_EXIST, MAY_BE_CLOSED };

const char *dr_q_migration(int64_t version)
{
    static const char *const migrations[] = {
        schema_1_sql,  schema_2_sql,  schema_3_sql, schema_4_sql, schema_5_sql,
        schema_6_sql,  schema_7_sql,  schema_8_sql, schema_9_sql, schema_10_sql,
        schema_11_sql, schema_12_sql, schema_13_sql};
    static_assert(sizeof migrations / sizeof *migrations == DROVER_FORMAT,
                  "each version needs its schema_N.sql");
    return migrations[version];
}

enum dr_code dr_q_refuse_newer(const struct dr_queue *q, int64_t version, struct dr_err *err)
{
    return dr_fail(err, DR_UNSUPPORTED,
                   "%s: made by a newer drover (queue version %" PRId64
                   ", this one supports up to %d); use that one, nothing was touched",
                   q->db_path, version, DROVER_FORMAT);
}

enum dr_code dr_q_refuse_upgrade(const struct dr_queue *q, const char *who, struct dr_err *err)
{
    return dr_fail(err, DR_BUSY,
                   "%s: cannot be upgraded while an older drover works on it (%.200s); stop that "
                   "with SIGTERM and try again, or use --server. Nothing was changed",
                   q->db_path, who);
}

void dr_q_conn_open(struct dr_queue *q, struct queue_conn *out)
{
    *out = (struct queue_conn){.dialect = &dr_q_postgres, .queue = q, .schema = q->schema};
}

static void take_installation(struct queue_statement *st, void *arg)
{
    struct dr_queue *q = arg;
    dr_copy_text(q->installation, sizeof q->installation, dr_q_text(st, 0));
}

static enum dr_code open_all(struct dr_queue *q, const char *url, const char *data_dir,
                             bool must_exist, struct dr_err *err)
{
    q->state_url = url == nullptr ? nullptr : dr_strdup(url);
    q->dir = dr_strdup(data_dir);
    q->db_path = dr_asprintf("%s/queue.db", data_dir);
    q->lock_path = dr_asprintf("%s/owner.lock", data_dir);
    DR_TRY(q->w.dialect->open(q, must_exist, err));
    DR_TRY(dr_q_each(&q->r, take_installation, q, err, "SELECT id FROM installation", ""));
    return dr_q_start(q, err);
}

static enum dr_code open_queue(const char *url, const char *data_dir, enum opening opening,
                               struct dr_queue **out, struct dr_err *err)
{
    const struct queue_dialect *dialect = url == nullptr ? &dr_q_sqlite : &dr_q_postgres;
    pthread_mutexattr_t recursive;
    *out = nullptr;
    struct dr_queue *q = dr_calloc(1, sizeof *q);
    q->owner_fd = q->share_fd = q->commands_fd = -1;
    q->may_be_closed = opening == MAY_BE_CLOSED;
    q->owner = url == nullptr ? 0 : -1;
    q->w = (struct queue_conn){.dialect = dialect, .queue = q};
    q->r = (struct queue_conn){.dialect = dialect, .queue = q, .mutex = &q->r_mutex};
    (void)pthread_mutex_init(&q->mutex, nullptr);
    (void)pthread_mutexattr_init(&recursive);
    (void)pthread_mutexattr_settype(&recursive, PTHREAD_MUTEX_RECURSIVE);
    (void)pthread_mutex_init(&q->r_mutex, &recursive);
    (void)pthread_mutexattr_destroy(&recursive);
    (void)pthread_cond_init(&q->has_work, nullptr);
    (void)pthread_cond_init(&q->has_result, nullptr);
    enum dr_code rc = open_all(q, url, data_dir, opening != MAY_CREATE, err);
    if (rc != DR_OK) {
        dr_queue_close(q);
        return rc;
    }
    *out = q;
    return DR_OK;
}

enum dr_code dr_queue_open(const char *data_dir, bool must_exist, struct dr_queue **out,
                           struct dr_err *err)
{
    return open_queue(nullptr, data_dir, must_exist ? MUST_EXIST : MAY_CREATE, out, err);
}

enum dr_code dr_queue_open_shared(const char *url, const char *data_dir, bool must_exist,
                                  struct dr_queue **out, struct dr_err *err)
{
    return open_queue(url, data_dir, must_exist ? MUST_EXIST : MAY_CREATE, out, err);
}

enum dr_code dr_queue_open_to_migrate(const char *data_dir, struct dr_queue **out,
                                      struct dr_err *err)
{
    return open_queue(nullptr, data_dir, MAY_BE_CLOSED, out, err);
}

void dr_queue_close(struct dr_queue *q)
{
    if (q == nullptr) {
        return;
    }
    dr_q_member_fini(q);
    dr_q_stop(q);
    dr_q_conn_close(&q->r);
    dr_q_conn_close(&q->w);
    dr_q_return_reserve(q);
    dr_queue_unshare_folder(q);
    if (q->owner_fd >= 0) {
        (void)close(q->owner_fd);
    }
    (void)pthread_cond_destroy(&q->has_result);
    (void)pthread_cond_destroy(&q->has_work);
    (void)pthread_mutex_destroy(&q->r_mutex);
    (void)pthread_mutex_destroy(&q->mutex);
    dr_text_wipe(q->state_url);
    dr_free(q->schema);
    dr_free(q->dir);
    dr_free(q->db_path);
    dr_free(q->lock_path);
    dr_free(q);
}

const char *dr_queue_data_dir(const struct dr_queue *q)
{
    return q->dir;
}

const char *dr_queue_installation(const struct dr_queue *q)
{
    return q->installation;
}

const char *dr_queue_location(const struct dr_queue *q)
{
    return dr_queue_is_shared(q) ? q->db_path : q->dir;
}

bool dr_queue_is_shared(const struct dr_queue *q)
{
    return q->state_url != nullptr;
}

dr_wall_ms dr_queue_now(const struct dr_queue *q)
{
    return dr_wall_now() + q->clock_skew_ms;
}
