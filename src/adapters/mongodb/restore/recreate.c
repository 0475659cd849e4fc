/* SPDX-License-Identifier: Apache-2.0 */
/* Creates a dropped collection again, from the commands that admin/create_text.c has built. Runs on
 * the handle's thread.
 *
 * The application may have created the collection meanwhile, and the commands may be repeated days
 * later. So they only add what is missing, and never drop or replace anything. The result is read
 * back, and each difference is reported instead of failing: the documents still have to come back.
 */
#include <netdb.h>

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "adapters/mongodb/admin/admin.h"
#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/restore/restore.h"
#include "adapters/mongodb/restore/restore_private.h"
#include "base/words.h"

constexpr size_t REASON_BYTES = 1024;

struct recreation {
    struct mongodb_store *s;
    const struct dr_recreate *how;
    char archived_ns[MONGODB_NS_BYTES];
    char ns[MONGODB_NS_BYTES]; /* after --rename-table */
    bool has_shard_key;        /* it is sharded as it was */
    bool places_chunks;        /* false once the collection is in use: moves would copy its data */
};

DR_PRINTF(4, 5)
static void differ(const struct recreation *r, const char *what, const char *name, const char *fmt,
                   ...)
{
    char reason[REASON_BYTES];
    va_list args;
    va_start(args, fmt);
    (void)vsnprintf(reason, sizeof reason, fmt, args);
    va_end(args);
    DR_AUTO(json) json_t *key = json_pack("{s:s}", what, name);
    DR_AUTO(free) char *text = key == nullptr ? nullptr : dr_json_text(key);
    const struct dr_reject reject = {
        .cause = DR_REJECT_DEFINITION, .key = text == nullptr ? "null" : text, .reason = reason};
    r->how->differ(r->how->arg, r->archived_ns, &reject);
}

static bool is_temporary(enum dr_code rc)
{
    return rc == DR_UNKNOWN || rc == DR_UNREACHABLE || rc == DR_BUSY || rc == DR_STALE ||
           rc == DR_FULL || rc == DR_NOMEM;
}

/* Keeps an error that a retry can mend. Any other is moved to `why`, for the report. */
static enum dr_code tolerate(enum dr_code rc, struct dr_err *why, struct dr_err *err)
{
    if (rc == DR_OK) {
        why->msg[0] = '\0';
    }
    return is_temporary(rc) ? dr_fail_as(err, rc, why) : DR_OK;
}

/* ---- comparing definitions ---- */

static bool is_unset(const bson_t *doc, const char *field)
{
    bson_iter_t it;
    if (!bson_iter_init_find(&it, doc, field) ||
        (BSON_ITER_HOLDS_BOOL(&it) && !bson_iter_bool(&it))) {
        return true;
    }
    return (strcmp(field, "collation") == 0 &&
            strcmp(mongodb_text(doc, "collation.locale"), "simple") == 0) ||
           (strcmp(field, "validationLevel") == 0 &&
            strcmp(mongodb_text(doc, field), "strict") == 0) ||
           (strcmp(field, "validationAction") == 0 &&
            strcmp(mongodb_text(doc, field), "error") == 0);
}

static bool is_same_field(const bson_t *wanted, const bson_t *found, const char *field)
{
    static const char *const ignored[] = {"create", "idIndex", "autoIndexId", "ns", "background"};
    bson_iter_t a, b;
    for (size_t i = 0; i < sizeof ignored / sizeof ignored[0]; i++) {
        if (strcmp(field, ignored[i]) == 0) {
            return true;
        }
    }
    if (strcmp(field, "v") == 0 && is_unset(wanted, field)) {
        return true; /* version 0.2 did not record it */
    }
    if (is_unset(wanted, field) || is_unset(found, field)) {
        return is_unset(wanted, field) && is_unset(found, field);
    }
    return bson_iter_init_find(&a, wanted, field) && bson_iter_init_find(&b, found, field) &&
           mongodb_compare(&a, &b) == 0;
}

/* Calls `take` for each field that differs. */
static void compare(const struct recreation *r, const bson_t *wanted, const bson_t *found,
                    const char *why,
                    void (*take)(const struct recreation *r, const bson_t *wanted,
                                 const char *field, const char *why))
{
    bson_iter_t it, other;
    (void)bson_iter_init(&it, wanted);
    while (bson_iter_next(&it)) {
        if (!is_same_field(wanted, found, bson_iter_key(&it))) {
            take(r, wanted, bson_iter_key(&it), why);
        }
    }
    (void)bson_iter_init(&it, found);
    while (bson_iter_next(&it)) {
        if (!bson_iter_init_find(&other, wanted, bson_iter_key(&it)) &&
            !is_same_field(wanted, found, bson_iter_key(&it))) {
            take(r, wanted, bson_iter_key(&it), why);
        }
    }
}

/* Prints {field: value} of a definition, for a reason. */
static const char *print_field(const bson_t *doc, const char *field, char *to, size_t to_bytes)
{
    bson_iter_t it;
    DR_AUTO(document) bson_t one = BSON_INITIALIZER;
    bool is_set = bson_iter_init_find(&it, doc, field) && bson_append_iter(&one, nullptr, 0, &it);
    char *text = is_set ? bson_as_relaxed_extended_json(&one, nullptr) : nullptr;
    dr_copy_text(to, to_bytes, text != nullptr ? text : "not set");
    bson_free(text);
    return to;
}

/* ---- options ---- */

static void report_option(const struct recreation *r, const bson_t *wanted, const char *field,
                          const char *why)
{
    char was[REASON_BYTES / 2];
    differ(r, "option", field, "%s. It was %s",
           why[0] != '\0' ? why
                          : "the collection exists with another value of this option; use "
                            "--rename-table to restore "
                            "into a new collection",
           print_field(wanted, field, was, sizeof was));
}

/* Adds the options that collMod can set, unless the collection has its own. */
static enum dr_code add_options(struct recreation *r, const bson_t *wanted, const bson_t *found,
                                struct dr_err *why)
{
    static const char *const fields[] = {"validator", "validationLevel", "validationAction",
                                         "changeStreamPreAndPostImages"};
    bson_iter_t it;
    DR_AUTO(bson) bson_t *command = BCON_NEW("collMod", BCON_UTF8(r->s->coll.name));
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        bool is_of_validator = dr_starts_with(fields[i], "validat");
        if (is_unset(found, is_of_validator ? "validator" : fields[i]) &&
            !is_same_field(wanted, found, fields[i]) &&
            bson_iter_init_find(&it, wanted, fields[i])) {
            (void)bson_append_iter(command, nullptr, 0, &it);
        }
    }
    if (bson_count_keys(command) > 1) {
        DR_TRY(mongodb_run_command(r->s, r->s->coll.database, command, why));
    }
    return DR_OK;
}

static enum dr_code read_options(struct recreation *r, bson_t **out, struct dr_err *err)
{
    bson_t *listed = nullptr, options;
    enum dr_code rc = mongodb_read_definition(r->s, &listed, nullptr, err);
    *out = rc == DR_OK && mongodb_document(listed, "options", &options) ? bson_copy(&options)
                                                                        : bson_new();
    bson_destroy(listed);
    return rc;
}

static enum dr_code create_collection(struct recreation *r, const bson_t *command,
                                      struct dr_err *err)
{
    struct dr_err why = {};
    DR_AUTO(bson) bson_t *before = nullptr;
    DR_AUTO(bson) bson_t *after = nullptr;
    if (!r->s->coll.is_there) {
        DR_TRY(mongodb_run_command(r->s, r->s->coll.database, command, err));
    }
    DR_TRY(read_options(r, &before, err));
    if (!bson_has_field(before, "viewOn") && !bson_has_field(before, "timeseries")) {
        DR_TRY(tolerate(add_options(r, command, before, &why), &why, err));
    }
    DR_TRY(read_options(r, &after, err));
    compare(r, command, after, why.msg, report_option);
    return DR_OK;
}

/* ---- indexes ---- */

static void report_index(const struct recreation *r, const bson_t *wanted, const char *field,
                         const char *why)
{
    char was[REASON_BYTES / 2];
    differ(
        r, "index", mongodb_text(wanted, "name"),
        "an index of this name exists, but its %s is not what it was (%s); drop it, then run the "
        "rollback again",
        field, print_field(wanted, field, was, sizeof was));
}

static void check_index(const struct recreation *r, const bson_t *wanted, const bson_t *indexes,
                        const char *why)
{
    char key[REASON_BYTES / 4];
    bson_iter_t it;
    bson_t index;
    (void)bson_iter_init(&it, indexes);
    while (mongodb_next_document(&it, &index)) {
        if (strcmp(mongodb_text(&index, "name"), mongodb_text(wanted, "name")) == 0) {
            compare(r, wanted, &index, why, report_index);
            return;
        }
    }
    differ(r, "index", mongodb_text(wanted, "name"), "the index %s could not be created: %s",
           print_field(wanted, "key", key, sizeof key),
           why[0] != '\0'
               ? why
               : "it exists under another name; drop that one, then run the rollback again");
}

/* The command is sent also for an index that is listed, because that one may still be building. */
static enum dr_code create_index(struct recreation *r, const bson_t *wanted, bool has_collation,
                                 struct dr_err *err)
{
    struct dr_err why = {};
    DR_AUTO(document) bson_t indexes = BSON_INITIALIZER;
    DR_AUTO(bson) bson_t *index = bson_copy(wanted);
    if (has_collation && !bson_has_field(index, "collation")) {
        BCON_APPEND(index, "collation", "{", "locale", "simple", "}");
    }
    DR_AUTO(bson)
    bson_t *command = BCON_NEW("createIndexes", BCON_UTF8(r->s->coll.name), "indexes", "[",
                               BCON_DOCUMENT(index), "]");
    DR_TRY(tolerate(mongodb_run_command(r->s, r->s->coll.database, command, &why), &why, err));
    DR_TRY(mongodb_read_indexes(r->s, &indexes, err));
    check_index(r, wanted, &indexes, why.msg);
    return DR_OK;
}

/* One at a time, so that an index that cannot be built holds back no other. */
static enum dr_code create_indexes(struct recreation *r, const bson_t *command, struct dr_err *err)
{
    bson_iter_t it;
    bson_t index, *options = nullptr;
    enum dr_code rc = read_options(r, &options, err);
    bool has_list = mongodb_list(command, "indexes", &it);
    while (rc == DR_OK && has_list && mongodb_next_document(&it, &index)) {
        if (!mongodb_is_true(&index, "clustered")) { /* that one is an option of the collection */
            rc = create_index(r, &index, !is_unset(options, "collation"), err);
        }
    }
    bson_destroy(options);
    return rc;
}

/* ---- sharding ---- */

static bool has_shard_key(const struct mongodb_coll *c, const bson_t *command)
{
    bson_iter_t wanted, found;
    if (c->kind != MONGODB_SHARDED || !bson_iter_init_find(&wanted, command, "key")) {
        return false;
    }
    DR_AUTO(bson) bson_t *own = BCON_NEW("key", BCON_DOCUMENT(c->pattern));
    return bson_iter_init_find(&found, own, "key") && mongodb_compare(&wanted, &found) == 0;
}

static enum dr_code shard_collection(struct recreation *r, const bson_t *command,
                                     struct dr_err *err)
{
    char key[REASON_BYTES / 4];
    struct dr_err why = {.msg = "it is sharded by another key"};
    bool is_empty = false;
    DR_TRY(mongodb_is_empty(r->s, &is_empty, err));
    r->places_chunks = is_empty || r->s->coll.kind != MONGODB_SHARDED;
    if (r->s->coll.kind != MONGODB_SHARDED) {
        DR_TRY(tolerate(mongodb_run_command(r->s, "admin", command, &why), &why, err));
    }
    DR_TRY(mongodb_coll_use(r->s, r->ns, err));
    r->has_shard_key = has_shard_key(&r->s->coll, command);
    if (!r->has_shard_key) {
        differ(r, "option", "shard key", "the collection could not be sharded by %s: %s",
               print_field(command, "key", key, sizeof key), why.msg);
    }
    return DR_OK;
}

/* Runs a command that restores a part of the layout. */
static enum dr_code lay_out(struct recreation *r, const char *database, const bson_t *command,
                            const char *what, const char *name, struct dr_err *err)
{
    struct dr_err why = {};
    if (!r->has_shard_key) {
        return DR_OK;
    }
    DR_TRY(tolerate(mongodb_dispatch(r->s, database, command, &why), &why, err));
    if (why.msg[0] != '\0') {
        differ(r, what, name, "it could not be restored: %s", why.msg);
    }
    return DR_OK;
}

static enum dr_code add_zone(struct recreation *r, const bson_t *command, struct dr_err *err)
{
    return lay_out(r, "admin", command, "zone", mongodb_text(command, "zone"), err);
}

static enum dr_code place_chunk(struct recreation *r, const bson_t *command, struct dr_err *err)
{
    return r->places_chunks
               ? lay_out(r, "admin", command, "chunk on", mongodb_text(command, "toShard"), err)
               : DR_OK;
}

static enum dr_code stop_balancing(struct recreation *r, struct dr_err *err)
{
    DR_AUTO(bson) bson_t *command = mongodb_no_balance_command(r->ns);
    return lay_out(r, "config", command, "option", "noBalance", err);
}

/* ---- the list of commands ---- */

static const struct part {
    const char *command;
    bool names_database; /* its value is "database.name", and not just the name */
    enum dr_code (*make)(struct recreation *r, const bson_t *command, struct dr_err *err);
} parts[] = {
    {"createIndexes", false, create_indexes}, {"shardCollection", true, shard_collection},
    {"moveRange", true, place_chunk},         {"updateZoneKeyRange", true, add_zone},
    {"create", false, create_collection},
};

static enum dr_code make_part(struct recreation *r, const struct part *part, const bson_t *stored,
                              struct dr_err *err)
{
    DR_TRY(mongodb_coll_use(r->s, r->ns, err));
    bool is_other_kind = r->s->coll.kind == MONGODB_VIEW || r->s->coll.kind == MONGODB_TIMESERIES;
    if (is_other_kind && part->make != create_collection) {
        return DR_OK; /* its options are reported, and it is left alone */
    }
    DR_AUTO(bson)
    bson_t *command =
        BCON_NEW(part->command, BCON_UTF8(part->names_database ? r->ns : r->s->coll.name));
    bson_copy_to_excluding_noinit(stored, command, part->command, nullptr);
    return part->make(r, command, err);
}

static enum dr_code find_name(struct recreation *r, const char *database, const bson_t *create,
                              struct dr_err *err)
{
    (void)snprintf(r->archived_ns, sizeof r->archived_ns, "%s.%s", database,
                   mongodb_text(create, "create"));
    enum dr_code rc = mongodb_coll_use_renamed(r->s, r->archived_ns, r->how->fit, err);
    dr_copy_text(r->ns, sizeof r->ns, r->s->coll.ns);
    return rc;
}

static enum dr_code run_one(struct recreation *r, const char *database, const bson_t *command,
                            struct dr_err *err)
{
    struct dr_err why = {};
    const char *name = mongodb_command_name(command);
    DR_TRY(strcmp(name, "create") == 0 ? find_name(r, database, command, err) : DR_OK);
    if (strcmp(name, "enableSharding") == 0) { /* shardCollection shows whether it was needed */
        return tolerate(mongodb_dispatch(r->s, database, command, &why), &why, err);
    }
    if (r->ns[0] == '\0') { /* no collection is being created: the undo of another kind of step */
        return mongodb_dispatch(r->s, database, command, err);
    }
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        if (strcmp(name, parts[i].command) == 0) {
            return make_part(r, &parts[i], command, err);
        }
    }
    return strcmp(name, "update") == 0 ? stop_balancing(r, err)
                                       : mongodb_dispatch(r->s, database, command, err);
}

enum dr_code mongodb_recreate(void *impl, const struct dr_store_command *first,
                              const struct dr_recreate *how, struct dr_err *err)
{
    struct recreation r = {.s = impl, .how = how};
    for (const struct dr_store_command *c = first; c != nullptr; c = c->next) {
        struct dr_store_command alone = *c;
        DR_AUTO(bson) bson_t *command = nullptr;
        alone.next = nullptr;
        DR_TRY(c->action == DR_DO_DOCUMENT ? mongodb_command_from_text(c->document, &command, err)
                                           : mongodb_command(impl, nullptr, &alone, err));
        if (command != nullptr) {
            DR_TRY(run_one(&r, c->schema, command, err));
        }
    }
    return DR_OK;
}
