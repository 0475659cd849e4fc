/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which database and tables the items go to, and which tables must be created. Only reads.
 * Runs on the planning thread. */
#include "jobs/archive_restore/restore_private.h"

#include <inttypes.h>
#include <string.h>

#include "base/url.h"
#include "base/words.h"
#include "data/document.h"
#include "data/warning.h"
#include "engine/address/address.h"
#include "engine/queue/archives.h"
#include "sql/db/script.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/dest/dest.h"
#include "sql/rows/create.h"
#include "sql/text/traits.h"
#include "store/sharded.h"

/* ---- the database ---- */

/* Where the id changes with every start, the address may have to do. */
static enum dr_code judge_other_database(const struct restore_selection *s, const char *planned,
                                         bool is_other, struct restore_target *t,
                                         struct dr_err *err)
{
    const struct dr_identity_rules *rules = &t->description->identity;
    if (rules->ends_at_restart != nullptr && rules->ends_at_restart(planned) && !is_other) {
        dr_warn(t->warnings, DR_WARN_NOT_CHECKED,
                "the server has been restarted or replaced since the purge, and only its "
                "address shows that this is the same database");
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED,
                   "the address of operation %" PRId64 " leads to another database now; if it is "
                   "the copy that replaces the first one, set ‹same_database›: true",
                   s->source.id);
}

static enum dr_code compare_databases(const struct dr_request *r, const struct restore_selection *s,
                                      struct restore_target *t, struct dr_err *err)
{
    const struct restore_job *job = r->details;
    struct dr_undo_facts facts;
    struct dr_store_identity found;
    enum dr_code rc = dr_queue_undo_facts(job->context->queue, s->source.id, &facts, err);
    json_decref(facts.fit);
    DR_TRY(rc);
    DR_TRY(dr_store_identify(t->store, nullptr, &found, err));
    const char *planned = facts.store.database;
    if (job->is_same_database ||
        dr_identity_is_same(planned, s->source.created_at, found.database)) {
        return DR_OK;
    }
    t->is_other = job->has_url && !dr_url_is_same_location(s->source.store_url, r->store_url);
    const bool is_other = dr_identity_is_other(planned, s->source.created_at, found.database);
    const bool has_ids = dr_identity_has_id(planned) && dr_identity_has_id(found.database);
    return t->is_other || (!has_ids && !is_other)
               ? DR_OK
               : judge_other_database(s, planned, is_other, t, err);
}

static enum dr_code check_engines(const struct dr_request *r, const struct restore_selection *s,
                                  struct dr_err *err)
{
    const struct restore_job *job = r->details;
    const char *own = s->source.store_url;
    if ((dr_url_engine(own) != nullptr && dr_url_is_same_engine(own, r->store_url)) ||
        !job->has_url) {
        return DR_OK;
    }
    const bool has_rows = dr_sql_traits_of(own) != nullptr || strcmp(own, DR_SHARDED_URL) == 0;
    if (!has_rows || dr_sql_traits_of(r->store_url) == nullptr || job->is_same_database) {
        return dr_fail(err, DR_INPUT,
                       "job.store: must be the same kind of database as that of operation %" PRId64,
                       s->source.id);
    }
    return !dr_rows_gaps(s->rows).lacks_types
               ? DR_OK
               : dr_fail(err, DR_UNSUPPORTED,
                         "an archive of format 1 has no types, so its rows can only go into the "
                         "same kind of database");
}

/* ---- SQL ---- */

static enum dr_code aim_at_table(const char *into, struct restore_selection *s,
                                 const struct dr_sqldb_info *info, struct dr_err *err)
{
    struct dr_aim *aim = &s->choice.aim;
    const char *dot = strchr(into, '.');
    const bool is_dot_in_name = info->dialect == DR_SQL_SQLITE && !dr_starts_with(into, "main.");
    aim->table = into;
    if (dot == nullptr || is_dot_in_name) {
        return DR_OK;
    }
    if (dot == into || dot[1] == '\0') {
        return dr_fail(err, DR_INPUT, "job.into: expected TABLE or SCHEMA.TABLE");
    }
    aim->schema = dr_arena_printf(s->arena, "%.*s", (int)(dot - into), into);
    aim->table = dot + 1;
    return DR_OK;
}

static bool has_shards(const struct restore_selection *s)
{
    return s->choice.step_count > 0 && strcmp(s->step[0].node, "main") != 0;
}

/* Between two PostgreSQL databases, tables keep their schemas. */
static enum dr_code aim_at_sql(const struct dr_request *r, struct restore_selection *s,
                               struct restore_target *t, struct dr_err *err)
{
    const struct restore_job *job = r->details;
    const char *url = r->store_url;
    struct dr_aim *aim = &s->choice.aim;
    if (!t->is_other && has_shards(s)) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "job.into: cannot add a table to a sharded database; name a plain file "
                       "with --url");
    }
    DR_TRY(dr_sqldb_open_any(url, &t->db, err));
    const struct dr_sqldb_info *info = dr_sqldb_info(t->db);
    const bool keeps_schemas =
        dr_sql_has_schemas(t->description->sql) && dr_url_is_same_engine(url, s->source.store_url);
    aim->node = "main";
    if (t->is_other && !keeps_schemas && info->schema != nullptr && info->schema[0] != '\0') {
        aim->schema = info->schema;
    }
    return job->into == nullptr ? DR_OK : aim_at_table(job->into, s, info, err);
}

/* ---- documents ---- */

/* The path of a URL may only be the database of its login, which is why it must differ. */
static enum dr_code read_database(const struct dr_request *r, const char *login_database,
                                  struct restore_selection *s, struct dr_err *err)
{
    DR_AUTO(free) char *own = nullptr;
    DR_AUTO(free) char *given = nullptr;
    DR_TRY(dr_url_decode(dr_url_split(s->source.store_url, true).path, &own, err));
    DR_TRY(dr_url_decode(dr_url_split(r->store_url, true).path, &given, err));
    if (given != nullptr && given[0] != '\0' && strcmp(given, login_database) != 0 &&
        (own == nullptr || strcmp(own, given) != 0)) {
        s->choice.aim.schema = dr_arena_strdup(s->arena, given);
    }
    return DR_OK;
}

/* A router sends each document to its shard, so any shard will do as the node. */
static enum dr_code aim_at_documents(const struct dr_request *r, struct restore_selection *s,
                                     struct restore_target *t, struct dr_err *err)
{
    const struct restore_job *job = r->details;
    const char *archived = dr_rows_table_at(s->rows, 0)->shape.schema;
    struct dr_aim *aim = &s->choice.aim;
    DR_AUTO(survey) struct dr_survey *survey = nullptr;
    DR_TRY(job->has_url && !job->is_same_database
               ? read_database(r, t->description->restore.login_database, s, err)
               : DR_OK);
    aim->table = job->into;
    if (t->is_other) {
        DR_TRY(dr_store_survey(t->store, aim->schema != nullptr ? aim->schema : archived, nullptr,
                               &survey, err));
    }
    if (survey != nullptr && survey->node_count > 0) {
        aim->node = dr_arena_strdup(s->arena, survey->node[0]);
    }
    t->is_other = t->is_other || (aim->schema != nullptr && strcmp(aim->schema, archived) != 0);
    return DR_OK;
}

/* ---- all stores ---- */

static bool has_collections(const struct dr_store_description *store)
{
    return store->sql != nullptr || store->restore.create != nullptr ||
           store->restore.prerequisite != nullptr;
}

static enum dr_code check_into(const struct dr_store_description *store,
                               const struct restore_selection *s, struct dr_err *err)
{
    const char *advice = store->restore.into_advice;
    if (!has_collections(store)) {
        return dr_fail(err, DR_INPUT, "job.into: %s",
                       advice != nullptr ? advice
                                         : "this store cannot take items under another name");
    }
    return s->table != nullptr
               ? DR_OK
               : dr_fail(err, DR_INPUT,
                         "job.into: takes the rows of one table, but the archive has "
                         "%" PRIu32 "; choose one with ‹table›",
                         dr_rows_table_count(s->rows));
}

enum dr_code restore_aim(const struct dr_request *r, struct dr_store *store,
                         struct restore_selection *s, struct restore_target *t, struct dr_err *err)
{
    const struct restore_job *job = r->details;
    *t = (struct restore_target){.store = store, .description = dr_store_describe(r->store_url)};
    DR_TRY(check_engines(r, s, err));
    if (job->into != nullptr) {
        DR_TRY(check_into(t->description, s, err));
    }
    DR_TRY(compare_databases(r, s, t, err));
    if (dr_sql_traits_of(r->store_url) != nullptr && (t->is_other || job->into != nullptr)) {
        DR_TRY(aim_at_sql(r, s, t, err));
    } else if (t->description->restore.login_database != nullptr &&
               dr_rows_table_count(s->rows) > 0) {
        DR_TRY(aim_at_documents(r, s, t, err));
    } else {
        s->choice.aim.table = job->into;
    }
    s->choice.aim.is_copy = t->is_other || job->into != nullptr;
    return DR_OK;
}

void restore_target_close(struct restore_target *t)
{
    dr_sqldb_close(t->db);
    dr_sqldb_close(t->origin);
    *t = (struct restore_target){};
}

/* ---- tables ---- */

/* Where the readers of the purged tables can be looked up, or NULL. An imported URL is not tried.
 */
static struct dr_sqldb *find_origin(const struct restore_selection *s, struct restore_target *t)
{
    struct dr_err ignored = {};
    if (t->is_other && !t->has_tried_origin && s->source.origin.op_id == 0 &&
        dr_store_describe(s->source.store_url) == t->description &&
        dr_sqldb_info(t->db)->dialect == DR_SQL_POSTGRES) {
        t->has_tried_origin = true;
        return dr_sqldb_open(s->source.store_url, &t->origin, &ignored) == DR_OK ? t->origin
                                                                                 : nullptr;
    }
    return t->is_other ? t->origin : t->db;
}

/* On MariaDB, whoever creates a table gets no right to use it, or even to see its columns. */
static enum dr_code check_usable(struct dr_sqldb *db, const struct dr_dest_table *to,
                                 struct dr_err *err)
{
    bool may_create = false;
    bool may_use = true;
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(db, nullptr, err);
    const char *name = dr_sql_table_name(&q, to->schema, to->table);
    if (q.dialect == DR_SQL_MARIADB) {
        DR_TRY(dr_sqldb_may_prepare(db, dr_sql_format(&q, "CREATE TABLE %s (a int)", name),
                                    &may_create, err));
        DR_TRY(dr_sqldb_may_prepare(
            db, dr_sql_format(&q, "INSERT INTO %s SELECT * FROM %s", name, name), &may_use, err));
    }
    return may_use || !may_create ? DR_OK
                                  : dr_fail(err, DR_REFUSED,
                                            "this login could create %s.%s, but not fill it; grant "
                                            "it SELECT and INSERT there",
                                            to->schema, to->table);
}

static enum dr_code create_table(const struct restore_selection *s, struct restore_target *t,
                                 const struct dr_archived_table *table,
                                 struct dr_store_command *command, struct dr_str *text,
                                 struct dr_err *err)
{
    const struct dr_sql_create create = {.shape = &table->shape,
                                         .from_engine = table->engine,
                                         .to_engine = dr_sqldb_engine(t->db),
                                         .schema = command->schema,
                                         .table = command->table,
                                         .has_key = true,
                                         .has_user_types = !t->is_other};
    struct dr_sql_table *found = nullptr;
    enum dr_code rc = dr_sql_table_describe(t->db, command->schema, command->table, &found, err);
    dr_sql_table_destroy(found);
    if (rc != DR_NOT_FOUND) {
        return rc;
    }
    if (dr_rows_gaps(s->rows).lacks_names) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "this archive of format 1 does not name its columns; create %s with the "
                       "columns of %s first",
                       command->table, table->shown);
    }
    dr_err_clear(err);
    const struct dr_dest_table from = {.schema = table->shape.schema, .table = table->shape.table};
    const struct dr_dest_table to = {.schema = command->schema, .table = command->table};
    DR_TRY(check_usable(t->db, &to, err));
    DR_TRY(
        dr_dest_check_subscribers(t->db, to.schema, to.table, nullptr, s->arena, t->warnings, err));
    DR_TRY(dr_sql_add_create(&create, text, err));
    DR_TRY(dr_dest_restrict(find_origin(s, t), &from, t->db, &to, s->arena, text, err));
    command->statement = dr_str_text(text);
    return DR_OK;
}

static enum dr_code create_collection(const struct restore_target *t, const char *name,
                                      struct dr_store_command *command, struct dr_str *text,
                                      struct dr_err *err)
{
    uint64_t epoch = 0;
    enum dr_code rc = dr_store_epoch(t->store, name, &epoch, err);
    if (rc != DR_NOT_FOUND) {
        return rc;
    }
    DR_AUTO(json) json_t *create = t->description->restore.create(command->table);
    DR_AUTO(free) char *document = create == nullptr ? nullptr : dr_json_text_in_order(create);
    dr_err_clear(err);
    dr_str_add(text, document == nullptr ? "" : document);
    *command = (struct dr_store_command){
        .action = DR_DO_DOCUMENT, .schema = command->schema, .document = dr_str_text(text)};
    rc = document == nullptr ? dr_fail_text(err) : DR_OK;
    return rc;
}

/* In a sharded SQLite database, a table's name begins with its database. */
static const char *short_name(const struct restore_selection *s, const struct dr_archived_table *t)
{
    const char *dot = strchr(t->shape.table, '.');
    for (size_t i = 0; dot != nullptr && i < s->choice.step_count; i++) {
        if (strcmp(s->step[i].collection, t->shape.table) == 0) {
            return dot + 1;
        }
    }
    return t->shape.table;
}

enum dr_code restore_location(const struct dr_request *r, struct restore_selection *s,
                              struct restore_target *t, const struct dr_archived_table *table,
                              const char **name_out, const char **command_out, struct dr_err *err)
{
    const struct dr_aim *aim = &s->choice.aim;
    struct dr_store_command command = {
        .action = DR_DO_CREATE_TABLE,
        .schema = aim->schema != nullptr ? aim->schema : table->shape.schema,
        .table = aim->table == nullptr  ? short_name(s, table)
                 : table == s->attached ? dr_document_attached_name(aim->table, s->arena)
                                        : aim->table};
    if (command.table == nullptr) {
        return dr_fail_nomem(err);
    }
    const struct dr_fit_location location = {json_object_get(r->json, "options"), command.schema,
                                             command.table, nullptr};
    DR_AUTO(str) struct dr_str text = {};
    *command_out = nullptr;
    *name_out = table->shown;
    if (!aim->is_copy || !has_collections(t->description)) {
        return DR_OK;
    }
    *name_out = dr_arena_printf(s->arena, "%s.%s", command.schema, command.table);
    if (dr_fit_table_name(&location) != nullptr) {
        return DR_OK;
    }
    if (t->description->restore.prerequisite != nullptr) {
        uint64_t epoch = 0;
        enum dr_code rc = dr_store_epoch(t->store, *name_out, &epoch, err);
        return rc != DR_NOT_FOUND
                   ? rc
                   : dr_fail(err, rc, "there is no %s %s; create it with %s of %s first",
                             t->description->nouns.collection, command.table,
                             t->description->restore.prerequisite, table->shown);
    }
    DR_TRY(t->db != nullptr ? create_table(s, t, table, &command, &text, err)
                            : create_collection(t, *name_out, &command, &text, err));
    if (text.len > 0) {
        *command_out = dr_store_command_text(&command, s->arena);
    }
    /* The rows would bypass the checks of their parents, and the count of identical ones. */
    if (*command_out == nullptr && s->has_children && !t->is_other &&
        restore_is_named(table, *name_out)) {
        return dr_fail(err, DR_INPUT,
                       "job.into: is the table that the rows come from; leave it out");
    }
    return DR_OK;
}

/* ---- tables that the source has dropped ---- */

/* The name under which the command's table is reported as missing, or NULL. */
static const char *find_missing(const struct restore_selection *s, const json_t *differences,
                                const struct dr_store_command *drop)
{
    const char *name = drop->schema == nullptr
                           ? drop->table
                           : dr_arena_printf(s->arena, "%s.%s", drop->schema, drop->table);
    for (size_t i = 0; name != nullptr && i < json_array_size(differences); i++) {
        const json_t *d = json_array_get(differences, i);
        const char *table = dr_json_get_text(d, "table");
        const char *dot = drop->schema == nullptr ? strchr(table, '.') : nullptr;
        if (strcmp(dr_json_get_text(d, "kind"), dr_difference_name(DR_TABLE_MISSING)) == 0 &&
            (strcmp(table, name) == 0 || (dot != nullptr && strcmp(dot + 1, name) == 0))) {
            return table;
        }
    }
    return nullptr;
}

enum dr_code restore_list_dropped(struct dr_queue *q, const struct restore_selection *s,
                                  const json_t *differences, json_t *creations, struct dr_err *err)
{
    DR_AUTO(json) json_t *steps = nullptr;
    DR_TRY(dr_queue_undo_steps(q, &s->source, false, &steps, err));
    for (size_t i = json_array_size(steps); i-- > 0;) {
        const json_t *step = json_array_get(steps, i);
        struct dr_store_command *drop = nullptr;
        struct dr_err ignored = {}; /* a runner's command is not the store's */
        const bool is_drop = dr_store_command_decode(dr_json_get_text(step, "command"), s->arena,
                                                     &drop, &ignored) == DR_OK &&
                             drop->action == DR_DO_DROP_TABLE;
        const char *table = is_drop ? find_missing(s, differences, drop) : nullptr;
        if (table != nullptr) {
            DR_TRY(dr_json_add(creations,
                               json_pack("{s:s, s:s, s:s}", "table", table, "node",
                                         dr_json_get_text(step, "node"), "command",
                                         dr_json_get_text(step, "rollback")),
                               err));
        }
    }
    return DR_OK;
}
