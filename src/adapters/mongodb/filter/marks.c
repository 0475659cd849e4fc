/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the marks of legal holds (store/legal_hold.h) as documents of one collection in the held
 * database. Runs on the handle's thread. */
#include "adapters/mongodb/filter/filter.h"

/* A router that looks up an unknown collection waits for replication, and a listing does not. */
static bool lacks_marks(struct mongodb_store *s, const char *database)
{
    bson_t listed;
    bson_iter_t it;
    struct dr_err ignored = {};
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_AUTO(bson)
    bson_t *command = BCON_NEW("listCollections", BCON_INT32(1), "nameOnly", BCON_BOOL(true),
                               "filter", "{", "name", DR_LEGAL_MARKS, "}");
    return mongodb_run(s, database, command, false, false, &reply, "list collections", &ignored) ==
               DR_OK &&
           mongodb_list(&reply, "cursor.firstBatch", &it) && !mongodb_next_document(&it, &listed);
}

static enum dr_code read_database(struct mongodb_store *s, const char *database, json_t *texts,
                                  struct dr_err *err)
{
    const bson_t all = BSON_INITIALIZER;
    const bson_t *found = nullptr;
    enum dr_code rc = DR_OK;
    if (lacks_marks(s, database)) {
        return DR_OK;
    }
    mongoc_cursor_t *cursor =
        mongodb_find_on_primary(s->client, database, DR_LEGAL_MARKS, &all, nullptr);
    while (rc == DR_OK && mongoc_cursor_next(cursor, &found)) {
        rc = dr_json_add(texts, json_string_nocheck(mongodb_text(found, "mark")), err);
    }
    rc = mongodb_cursor_end(s, cursor, rc, "read the marks of legal holds", err);
    dr_err_clear(rc == DR_DENIED ? err : nullptr);
    return rc == DR_DENIED ? DR_OK : rc;
}

enum dr_code mongodb_legal_read_marks(void *impl, const char *database, json_t *texts,
                                      struct dr_err *err)
{
    struct mongodb_store *s = impl;
    if (database != nullptr) {
        return read_database(s, database, texts, err);
    }
    bson_t listed;
    bson_iter_t it;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_AUTO(bson)
    bson_t *command = BCON_NEW("listDatabases", BCON_INT32(1), "nameOnly", BCON_BOOL(true));
    DR_TRY(mongodb_run(s, "admin", command, false, false, &reply, "list databases", err));
    const bool has_list = mongodb_list(&reply, "databases", &it);
    while (has_list && mongodb_next_document(&it, &listed)) {
        DR_TRY(read_database(s, mongodb_text(&listed, "name"), texts, err));
    }
    return DR_OK;
}

enum dr_code mongodb_legal_write_mark(void *impl, const struct dr_legal_mark *mark,
                                      struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_AUTO(bson) bson_t *id = BCON_NEW("_id", BCON_UTF8(mark->id));
    DR_AUTO(bson) bson_t *command = nullptr;
    if (mark->text == nullptr) {
        command = BCON_NEW("delete", DR_LEGAL_MARKS, "deletes", "[", "{", "q", BCON_DOCUMENT(id),
                           "limit", BCON_INT32(1), "}", "]");
    } else {
        command =
            BCON_NEW("update", DR_LEGAL_MARKS, "updates", "[", "{", "q", BCON_DOCUMENT(id), "u",
                     "{", "mark", BCON_UTF8(mark->text), "}", "upsert", BCON_BOOL(true), "}", "]");
    }
    return mongodb_run(impl, mark->database, command, true, false, &reply,
                       "write the mark of a legal hold", err);
}
