/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and checks the history table of a "sql.purge". Runs on the planning thread. */
#include <string.h>

#include "base/url.h"
#include "base/words.h"
#include "data/consent.h"
#include "engine/request/parse.h"
#include "jobs/sql/purge/access.h"
#include "jobs/sql/purge/kind.h"

constexpr int URL_BYTES_MAX = 2000;

bool dr_sql_purge_is_move(const struct dr_request *r)
{
    return dr_sql_purge_of(r)->move.dest.url != nullptr;
}

static bool is_sql_url(const char *url)
{
    const char *engine = dr_url_engine(url);
    return engine != nullptr && strlen(url) <= URL_BYTES_MAX && strcmp(url, "sqlite:") != 0 &&
           dr_is_listed(engine, "mysql postgres sqlite");
}

enum dr_code dr_sql_purge_read_dest(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    struct dr_sql_purge *p = r->details;
    struct dr_dest_table *to = &p->move.dest;
    const char *text = nullptr;
    if (dr_jr_string(jr, "dest_database", false, &text)) {
        dr_request_read_name(jr, "dest_database", r->arena, &to->schema);
    }
    if (dr_jr_string(jr, "dest_table", false, &text)) {
        dr_request_read_name(jr, "dest_table", r->arena, &to->table);
    }
    if (!dr_jr_string(jr, "dest", false, &text)) {
        return jr->rc != DR_OK || (to->schema == nullptr && to->table == nullptr)
                   ? jr->rc
                   : dr_fail(err, DR_INPUT,
                             "%s.dest: missing; give the URL of the history table's database, "
                             "which may be the store's",
                             jr->path);
    }
    if (!is_sql_url(text)) {
        return dr_fail(err, DR_INPUT,
                       "%s.dest: expected a mysql://, mariadb://, postgres:// or sqlite: URL of at "
                       "most %d bytes",
                       jr->path, URL_BYTES_MAX);
    }
    p->move.may_split = to->table != nullptr;
    to->table = to->table != nullptr ? to->table : p->table;
    to->url = dr_arena_strdup(r->arena, text);
    return DR_OK;
}

enum dr_code dr_sql_purge_guard_dest(const struct dr_request *r, struct dr_err *err)
{
    const struct dr_sql_purge *p = r->details;
    if (p->mode != DR_SQL_ROWS) {
        return dr_fail(err, DR_REFUSED,
                       "%s.%s: TRUNCATE and DROP move no rows; leave out ‹mode› or ‹dest›",
                       r->database, p->table);
    }
    if (r->irreversible) {
        return dr_fail(err, DR_REFUSED,
                       "%s.%s: a move needs its archive to go on after a crash; instead of "
                       "‹irreversible›, set ‹archive_days›: 1",
                       r->database, p->table);
    }
    return DR_OK;
}

/* Fills the purge's `move`, and may warn. */
static enum dr_code survey_access(const struct dr_request *r, struct dr_err *err)
{
    struct dr_sql_purge *p = r->details;
    DR_TRY(dr_sql_purge_check_reader(r, &p->move.is_read_only_dry_run, err));
    return dr_sql_purge_is_move(r) ? dr_dest_survey(&p->move, r->arena, err) : DR_OK;
}

/* A table without a key is surveyed too, so that the plan can see what the lack would cost. That
 * sets "allow_no_key" in r->json. */
static enum dr_code survey_table(const struct dr_request *r, struct dr_store *store,
                                 struct dr_survey **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = dr_sql_purge_first_spec(r);
    const enum dr_code rc = dr_sql_purge_first_survey(r, store, job, out, err);
    if (rc == DR_OK || err == nullptr || err->consent != DR_CONSENT_NO_KEY) {
        return rc;
    }
    dr_err_clear(err);
    DR_TRY(dr_json_set(r->json, "allow_no_key", json_true(), err));
    DR_TRY(dr_json_set(job, "allow_no_key", json_true(), err));
    return dr_sql_purge_first_survey(r, store, job, out, err);
}

static enum dr_code survey(const struct dr_request *r, struct dr_store *store,
                           struct dr_survey **out, struct dr_err *err)
{
    struct dr_sql_purge *p = r->details;
    DR_TRY(dr_sql_purge_find_table(r, store, err));
    DR_TRY(dr_sql_purge_settle_age(r, store, err));
    DR_TRY(survey_table(r, store, out, err));
    /* The plan says what is wrong with a missing table or a view. */
    if ((*out)->collection_count == 0 || (*out)->collection[0].is_view) {
        return DR_OK;
    }
    enum dr_code rc = dr_sql_purge_survey_fixed(r, store, out, err);
    p->move.source = (struct dr_dest_table){r->store_url, r->database, p->table};
    if (rc == DR_OK) {
        rc = survey_access(r, err);
    }
    if (rc != DR_OK) {
        dr_survey_destroy(*out);
        *out = nullptr;
    }
    return rc;
}

enum dr_code dr_sql_purge_survey(const struct dr_request *r, struct dr_store *store,
                                 struct dr_survey **out, struct dr_err *err)
{
    return dr_sql_purge_suggest_tables(r, survey(r, store, out, err), err);
}
