/* SPDX-License-Identifier: Apache-2.0 */
/* Detects chunk migrations through config.migrations, config.locks (up to 4.x) and currentOp.
 * Unreadable metadata is an error. Only currentOp, which needs its own privilege, is optional. */
#include <netdb.h>

#include <stdio.h>
#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"

constexpr int LOCK_TAKEN = 2;

typedef enum dr_code (*take_move)(void *arg, const struct mongodb_move *move, struct dr_err *err);

static enum dr_code each_document(struct mongodb_store *s, const char *collection,
                                  const bson_t *query,
                                  void (*read)(const bson_t *doc, struct mongodb_move *out),
                                  take_move take, void *arg, struct dr_err *err)
{
    const bson_t *doc = nullptr;
    char what[160];
    enum dr_code rc = DR_OK;
    mongoc_cursor_t *cursor = mongodb_find(s->config, s->config_db, collection, query, nullptr);
    while (rc == DR_OK && mongoc_cursor_next(cursor, &doc)) {
        struct mongodb_move move;
        read(doc, &move);
        rc = take(arg, &move, err);
    }
    (void)snprintf(what, sizeof what, "look for moving chunks in %.100s.%s", s->config_db,
                   collection);
    return mongodb_cursor_end(s, cursor, rc, what, err);
}

static void read_migration(const bson_t *doc, struct mongodb_move *out)
{
    *out = (struct mongodb_move){.ns = mongodb_text(doc, "ns"),
                                 .from = mongodb_text(doc, "fromShard"),
                                 .to = mongodb_text(doc, "toShard"),
                                 .by = "config.migrations"};
}

static void read_lock(const bson_t *doc, struct mongodb_move *out)
{
    *out = (struct mongodb_move){
        .ns = mongodb_text(doc, "_id"), .from = "", .to = "", .by = "config.locks"};
}

/* Other work takes these locks too: only those whose reason is a migration count. */
static enum dr_code each_lock(struct mongodb_store *s, take_move take, void *arg,
                              struct dr_err *err)
{
    if (!mongodb_dialect(s)->has_migration_locks) {
        return DR_OK;
    }
    DR_AUTO(bson)
    bson_t *query = BCON_NEW("state", BCON_INT32(LOCK_TAKEN), "why", BCON_REGEX("^Migrating", ""));
    return each_document(s, "locks", query, read_lock, take, arg, err);
}

static bool contains(const char *text, const char *word)
{
    return strcasestr(text, word) != nullptr;
}

/* Returns false if the operation is not a migration. */
static bool read_operation(const bson_t *op, struct mongodb_move *out)
{
    static const char *const commands[] = {"command.moveChunk", "command._shardsvrMoveRange",
                                           "command.moveRange", "command._recvChunkStart"};
    const char *desc = mongodb_text(op, "desc");
    *out = (struct mongodb_move){.by = "currentOp"};
    out->ns = "";
    for (size_t i = 0; i < sizeof commands / sizeof commands[0] && out->ns[0] == '\0'; i++) {
        out->ns = mongodb_text(op, commands[i]);
    }
    if (out->ns[0] == '\0' && !contains(desc, "moveChunk") && !contains(desc, "migrat")) {
        return false;
    }
    out->ns = out->ns[0] == '\0' ? mongodb_text(op, "ns") : out->ns;
    out->from = mongodb_text(op, "command.fromShard");
    out->from = out->from[0] == '\0' ? mongodb_text(op, "command.fromShardName") : out->from;
    out->from = out->from[0] == '\0' ? mongodb_text(op, "shard") : out->from;
    out->to = mongodb_text(op, "command.toShard");
    out->to = out->to[0] == '\0' ? mongodb_text(op, "command.toShardName") : out->to;
    out->to = out->to[0] == '\0' ? mongodb_text(op, "command.to") : out->to;
    return true;
}

static enum dr_code each_operation(struct mongodb_store *s, take_move take, void *arg,
                                   struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    bson_t list;
    bson_iter_t it;
    DR_AUTO(bson)
    bson_t *command = BCON_NEW(
        "currentOp", BCON_INT32(1), "$or", "[", "{", "command.moveChunk", "{", "$exists",
        BCON_BOOL(true), "}", "}", "{", "command._shardsvrMoveRange", "{", "$exists",
        BCON_BOOL(true), "}", "}", "{", "command.moveRange", "{", "$exists", BCON_BOOL(true), "}",
        "}", "{", "command._recvChunkStart", "{", "$exists", BCON_BOOL(true), "}", "}", "{", "desc",
        BCON_REGEX("moveChunk|migrat", "i"), "}", "]");
    DR_TRY(mongodb_run(s, "admin", command, false, false, &reply,
                       "look for moving chunks by currentOp", err));
    bool has_list = mongodb_document(&reply, "inprog", &list) && bson_iter_init(&it, &list);
    while (has_list && bson_iter_next(&it)) {
        struct mongodb_move move;
        bson_t op;
        uint32_t bytes = 0;
        const uint8_t *data = nullptr;
        if (!BSON_ITER_HOLDS_DOCUMENT(&it)) {
            continue;
        }
        bson_iter_document(&it, &bytes, &data);
        if (bson_init_static(&op, data, bytes) && read_operation(&op, &move)) {
            DR_TRY(take(arg, &move, err));
        }
    }
    return DR_OK;
}

enum dr_code mongodb_each_move(struct mongodb_store *s, take_move take, void *arg, char *note,
                               size_t note_bytes, struct dr_err *err)
{
    struct dr_err own = {};
    DR_AUTO(document) bson_t all = BSON_INITIALIZER;
    note[0] = '\0';
    if (!s->is_router || s->is_config_hidden) {
        return DR_OK; /* nothing can move, or it cannot be seen */
    }
    DR_TRY(each_document(s, "migrations", &all, read_migration, take, arg, err));
    DR_TRY(each_lock(s, take, arg, err));
    enum dr_code rc = each_operation(s, take, arg, &own);
    if (rc == DR_DENIED) {
        dr_copy_text(note, note_bytes,
                     "currentOp is not permitted (grant inprog, for example by clusterMonitor); "
                     "moves are detected from the metadata alone");
        return DR_OK;
    }
    return rc == DR_OK ? DR_OK : dr_fail_as(err, rc, &own);
}

void mongodb_move_print(const struct mongodb_move *move, char *to, size_t to_bytes)
{
    const char *ns = move->ns[0] == '\0' ? "a collection" : move->ns;
    if (move->from[0] != '\0' && move->to[0] != '\0') {
        (void)snprintf(to, to_bytes, "%.128s: chunk moves from %.64s to %.64s (%s)", ns, move->from,
                       move->to, move->by);
    } else if (move->from[0] != '\0' || move->to[0] != '\0') {
        (void)snprintf(to, to_bytes, "%.128s: chunk moves on shard %.64s (%s)", ns,
                       move->from[0] != '\0' ? move->from : move->to, move->by);
    } else {
        (void)snprintf(to, to_bytes, "%.128s: chunk moves (%s)", ns, move->by);
    }
}

struct search {
    const char *ns;
    bool is_found;
    char *what;
    size_t what_bytes;
};

/* The threads of a move name no collection, but the donor's command does while the move lasts. */
static bool concerns(const struct search *f, const struct mongodb_move *move)
{
    return f->ns == nullptr || (move->ns[0] != '\0' && strcmp(move->ns, f->ns) == 0);
}

static enum dr_code match_move(void *arg, const struct mongodb_move *move, struct dr_err *err)
{
    struct search *f = arg;
    if (!f->is_found && concerns(f, move)) {
        f->is_found = true;
        mongodb_move_print(move, f->what, f->what_bytes);
    }
    return DR_OK;
}

enum dr_code mongodb_is_moving(struct mongodb_store *s, const char *ns, bool *is_moving_out,
                               char *what, size_t what_bytes, struct dr_err *err)
{
    char note[256];
    struct search f = {.ns = ns, .what = what, .what_bytes = what_bytes};
    *is_moving_out = false;
    what[0] = '\0';
    DR_TRY(mongodb_each_move(s, match_move, &f, note, sizeof note, err));
    *is_moving_out = f.is_found;
    if (!f.is_found) {
        dr_copy_text(what, what_bytes, note);
    }
    return DR_OK;
}
