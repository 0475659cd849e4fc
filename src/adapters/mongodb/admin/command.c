/* SPDX-License-Identifier: Apache-2.0 */
/* Commands, each safe to repeat: creating what exists and removing what does not count as done. */
#include <netdb.h>

#include <stdio.h>
#include <string.h>

#include "adapters/mongodb/admin/admin.h"
#include "adapters/mongodb/cluster/cluster.h"

constexpr size_t WHAT_BYTES = 256;
constexpr int UNAUTHORIZED = 13;
constexpr int SHARD_NOT_FOUND = 70;

static bool is_one_of(const char *name, const char *const *list)
{
    for (; *list != nullptr; list++) {
        if (strcasecmp(name, *list) == 0) {
            return true;
        }
    }
    return false;
}

/* The error of a command that found its work done already. */
static bool is_done_already(const char *name, const bson_t *reply)
{
    static const char *const makes[] = {"create", "createIndexes", "shardCollection",
                                        "enableSharding", nullptr};
    static const char *const removes[] = {"drop", "dropIndexes", "deleteIndexes", "dropDatabase",
                                          nullptr};
    int32_t code = mongodb_reply_code(reply);
    const char *message_text = mongodb_text(reply, "errmsg");
    if (bson_has_field(reply, "writeConcernError")) {
        return false;
    }
    if (is_one_of(name, makes)) {
        return code == 48 || code == 68 || code == 23 ||
               strstr(message_text, "already exists") != nullptr ||
               strstr(message_text, "already enabled") != nullptr;
    }
    return is_one_of(name, removes) &&
           (code == 26 || code == 27 || strstr(message_text, "ns not found") != nullptr);
}

/* A primary shard that is no longer available must not keep documents from coming back. */
static bool is_place_gone(const bson_t *command, const bson_t *reply)
{
    int32_t code = mongodb_reply_code(reply);
    return bson_has_field(command, "primaryShard") &&
           (code == SHARD_NOT_FOUND || code == UNAUTHORIZED);
}

static bool takes_write_concern(const char *name)
{
    static const char *const list[] = {"create",       "createIndexes", "drop",   "dropIndexes",
                                       "dropDatabase", "collMod",       "insert", "update",
                                       "delete",       "findAndModify", nullptr};
    return is_one_of(name, list);
}

const char *mongodb_command_name(const bson_t *command)
{
    bson_iter_t it;
    return bson_iter_init(&it, command) && bson_iter_next(&it) ? bson_iter_key(&it) : "";
}

enum dr_code mongodb_run_command(struct mongodb_store *s, const char *database, const bson_t *given,
                                 struct dr_err *err)
{
    char what[WHAT_BYTES];
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_AUTO(bson) bson_t *command = bson_copy(given);
    const char *name = mongodb_command_name(given);
    if (takes_write_concern(name) && !bson_has_field(given, "writeConcern")) {
        mongodb_append_write_concern(s, command);
    }
    (void)snprintf(what, sizeof what, "%.64s on %.64s", name, database);
    DR_TRY(mongodb_run(s, database, command, true, true, &reply, what, err));
    if (!mongodb_is_true(&reply, "ok") || bson_has_field(&reply, "writeErrors") ||
        bson_has_field(&reply, "writeConcernError")) {
        if (!is_done_already(name, &reply) && !is_place_gone(given, &reply)) {
            return mongodb_fail(s, nullptr, &reply, true, what, err);
        }
    }
    return DR_OK;
}

enum dr_code mongodb_dispatch(struct mongodb_store *s, const char *database, const bson_t *command,
                              struct dr_err *err)
{
    const char *name = mongodb_command_name(command);
    bool is_move = strcmp(name, "moveRange") == 0;
    if (strcmp(name, "cleanupOrphaned") == 0) {
        return mongodb_remove_orphans(s, mongodb_text(command, name), err);
    }
    if (is_move || strcmp(name, "updateZoneKeyRange") == 0) {
        DR_TRY(mongodb_coll_use(s, mongodb_text(command, name), err));
        if (!mongodb_is_bound_of(&s->coll, command)) {
            return DR_OK; /* somebody has created the collection again, with another shard key */
        }
    }
    return is_move ? mongodb_place_range(s, command, err)
                   : mongodb_run_command(s, database, command, err);
}

static enum dr_code run_document(struct mongodb_store *s, const char *database, const char *text,
                                 struct dr_err *err)
{
    DR_AUTO(bson) bson_t *command = nullptr;
    DR_TRY(mongodb_command_from_text(text, &command, err));
    return mongodb_dispatch(s, database, command, err);
}

enum dr_code mongodb_is_empty(struct mongodb_store *s, bool *is_empty_out, struct dr_err *err)
{
    bson_t query = BSON_INITIALIZER;
    DR_AUTO(bson) bson_t *found = nullptr;
    DR_AUTO(bson) bson_t *opts = BCON_NEW("projection", "{", "_id", BCON_INT32(1), "}");
    enum dr_code rc =
        mongodb_find_one(s, s->coll.database, s->coll.name, &query, opts, &found, err);
    *is_empty_out = found == nullptr;
    return rc;
}

/* The rollback creates what the plan has seen, so nothing else may be dropped. */
static enum dr_code check_fingerprints(struct mongodb_store *s, const char *planned,
                                       struct dr_err *err)
{
    DR_AUTO(bson) bson_t *listed = nullptr;
    DR_AUTO(bson) bson_t *indexes = nullptr;
    DR_AUTO(str) struct dr_str now = {};
    DR_TRY(mongodb_read_definition(s, &listed, &indexes, err));
    mongodb_print_fingerprints(&s->coll, listed, indexes, &now);
    for (const char *word = dr_str_text(&now); *word != '\0';) {
        size_t bytes = strcspn(word, " ");
        if (memmem(planned, strlen(planned), word, bytes) == nullptr) {
            return dr_fail(
                err, DR_REFUSED,
                "mongodb: the indexes, options or shard key of %s changed after planning, "
                "and a rollback could not bring the change back; run the job again",
                s->coll.ns);
        }
        word += bytes + (word[bytes] == ' ');
    }
    return DR_OK;
}

/* A document written between the check and the drop is lost. `fingerprints` may be NULL. */
static enum dr_code drop_if_empty(struct mongodb_store *s, const char *ns, const char *fingerprints,
                                  struct dr_err *err)
{
    bool is_empty = false;
    DR_TRY(mongodb_coll_use(s, ns, err));
    if (!s->coll.is_there) {
        return DR_OK;
    }
    if (s->coll.kind == MONGODB_SYSTEM || s->coll.kind == MONGODB_VIEW) {
        return dr_fail(err, DR_REFUSED, "mongodb: %s is a %s and is not dropped", ns,
                       s->coll.kind == MONGODB_VIEW ? "view" : "system collection");
    }
    DR_TRY(fingerprints == nullptr ? DR_OK : check_fingerprints(s, fingerprints, err));
    DR_TRY(mongodb_is_empty(s, &is_empty, err));
    if (!is_empty) {
        return dr_fail(
            err, DR_REFUSED,
            "mongodb: %s is not empty: documents were added since it was deleted; run the "
            "job again, or leave the collection",
            ns);
    }
    DR_AUTO(bson) bson_t *command = BCON_NEW("drop", BCON_UTF8(s->coll.name));
    return mongodb_run_command(s, s->coll.database, command, err);
}

static enum dr_code drop_database_if_empty(struct mongodb_store *s, const char *database,
                                           struct dr_err *err)
{
    static const char *const built_in[] = {"admin", "config", "local", nullptr};
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    bson_t list;
    bson_iter_t it;
    if (is_one_of(database, built_in) || strcmp(database, s->config_db) == 0) {
        return dr_fail(err, DR_REFUSED, "mongodb: the database %s is never dropped", database);
    }
    DR_AUTO(bson)
    bson_t *command = BCON_NEW("listCollections", BCON_INT32(1), "nameOnly", BCON_BOOL(true));
    DR_TRY(mongodb_run(s, database, command, false, false, &reply, "list collections", err));
    if (mongodb_document(&reply, "cursor.firstBatch", &list) && bson_iter_init(&it, &list) &&
        bson_iter_next(&it)) {
        bson_t first;
        char key[32];
        (void)snprintf(key, sizeof key, "%s", bson_iter_key(&it));
        return dr_fail(err, DR_REFUSED, "mongodb: the database %s still has collections (%.128s)",
                       database,
                       mongodb_document(&list, key, &first) ? mongodb_text(&first, "name") : "");
    }
    DR_AUTO(bson) bson_t *drop = BCON_NEW("dropDatabase", BCON_INT32(1));
    return mongodb_run_command(s, database, drop, err);
}

enum dr_code mongodb_command(void *impl, const char *node, const struct dr_store_command *first,
                             struct dr_err *err)
{
    (void)node; /* the router knows where; commands concern the whole collection */
    for (const struct dr_store_command *c = first; c != nullptr; c = c->next) {
        if (c->action == DR_DO_DOCUMENT) {
            DR_TRY(run_document(impl, c->schema, c->document, err));
        } else if (c->action == DR_DO_DROP_DATABASE) {
            DR_TRY(drop_database_if_empty(impl, c->schema, err));
        } else if (c->action == DR_DO_DROP_TABLE && c->schema != nullptr) {
            DR_AUTO(free) char *ns = dr_asprintf("%s.%s", c->schema, c->table);
            DR_TRY(drop_if_empty(impl, ns, c->statement, err));
        } else {
            return dr_store_command_unsupported(c, "MongoDB", err);
        }
    }
    return DR_OK;
}
