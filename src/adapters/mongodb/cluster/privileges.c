/* SPDX-License-Identifier: Apache-2.0 */
/* Asks what the login may do. Reads only, on the handle's thread. */
#include <netdb.h>

#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"

/* An empty name in a resource stands for every database, or every collection. */
static bool covers(const bson_t *privilege, const char *database, const char *collection)
{
    const char *its_database = mongodb_text(privilege, "resource.db");
    const char *its_collection = mongodb_text(privilege, "resource.collection");
    if (mongodb_is_true(privilege, "resource.anyResource")) {
        return true;
    }
    if (database == nullptr) {
        return mongodb_is_true(privilege, "resource.cluster");
    }
    bool is_any_database = its_database[0] == '\0' && strcmp(database, "config") != 0;
    return bson_has_field(privilege, "resource.db") &&
           (is_any_database || strcmp(its_database, database) == 0) &&
           (its_collection[0] == '\0' || strcmp(its_collection, collection) == 0);
}

static bool has_action(const bson_t *privilege, const char *action)
{
    bson_iter_t it;
    bool has_list = mongodb_list(privilege, "actions", &it);
    while (has_list && bson_iter_next(&it)) {
        const char *name = BSON_ITER_HOLDS_UTF8(&it) ? bson_iter_utf8(&it, nullptr) : "";
        if (strcmp(name, action) == 0 || strcmp(name, "anyAction") == 0) {
            return true;
        }
    }
    return false;
}

bool mongodb_login_may(const bson_t *login, const char *action, const char *database,
                       const char *collection)
{
    bson_iter_t it;
    bson_t privilege;
    if (login == nullptr || !mongodb_list(login, "authInfo.authenticatedUserPrivileges", &it)) {
        return true;
    }
    while (mongodb_next_document(&it, &privilege)) {
        if (covers(&privilege, database, collection) && has_action(&privilege, action)) {
            return true;
        }
    }
    return false;
}

bool mongodb_login_may_here(const struct mongodb_store *s, const bson_t *login, const char *action)
{
    return mongodb_login_may(login, action, s->coll.database, s->coll.name);
}

bool mongodb_login_is_enforced(struct mongodb_store *s, const bson_t *login)
{
    struct dr_err denied;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    if (mongodb_login_may(login, "hostInfo", nullptr, nullptr)) {
        return true;
    }
    return mongodb_ask(s, "hostInfo", &reply, &denied) != DR_OK;
}

enum dr_code mongodb_read_login(struct mongodb_store *s, bson_t **out, struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_AUTO(bson)
    bson_t *command =
        BCON_NEW("connectionStatus", BCON_INT32(1), "showPrivileges", BCON_BOOL(true));
    enum dr_code rc =
        mongodb_run(s, "admin", command, false, true, &reply, "connectionStatus", err);
    *out = rc == DR_OK && bson_has_field(&reply, "authInfo.authenticatedUsers.0")
               ? bson_copy(&reply)
               : nullptr;
    return rc;
}

static enum dr_code ask_may(struct mongodb_store *s, const char *action, bool *may_out,
                            struct dr_err *err)
{
    DR_AUTO(bson) bson_t *login = nullptr;
    enum dr_code rc = mongodb_read_login(s, &login, err);
    *may_out = mongodb_login_may_here(s, login, action) || !mongodb_login_is_enforced(s, login);
    return rc;
}

enum dr_code mongodb_may_bypass_validation(struct mongodb_store *s, bool *may_out,
                                           struct dr_err *err)
{
    return ask_may(s, "bypassDocumentValidation", may_out, err);
}

enum dr_code mongodb_may_drop_database(struct mongodb_store *s, const char *database, bool *may_out,
                                       struct dr_err *err)
{
    DR_AUTO(bson) bson_t *login = nullptr;
    DR_TRY(mongodb_read_login(s, &login, err));
    *may_out = mongodb_login_may(login, "dropDatabase", database, "") ||
               !mongodb_login_is_enforced(s, login);
    return DR_OK;
}

enum dr_code mongodb_check_may_insert(struct mongodb_store *s, struct dr_err *err)
{
    bool may_insert = true;
    DR_TRY(ask_may(s, "insert", &may_insert, err));
    return may_insert
               ? DR_OK
               : dr_fail(err, DR_DENIED,
                         "mongodb: the login may not insert into %s; grant readWrite", s->coll.ns);
}

bool mongodb_active_validator(const bson_t *listed, bson_t *out)
{
    return mongodb_document(listed, "options.validator", out) && !bson_empty(out) &&
           strcmp(mongodb_text(listed, "options.validationLevel"), "off") != 0 &&
           strcmp(mongodb_text(listed, "options.validationAction"), "warn") != 0;
}

bool mongodb_may_validate(const bson_t *listed)
{
    return bson_has_field(listed, "options.validator") ||
           bson_has_field(listed, "options.encryptedFields");
}

bson_t *mongodb_match_invalid(const bson_t *listed)
{
    bson_t validator;
    const bool has_validator = mongodb_active_validator(listed, &validator);
    if (!bson_has_field(listed, "options.encryptedFields")) {
        return has_validator ? BCON_NEW("$nor", "[", BCON_DOCUMENT(&validator), "]") : nullptr;
    }
    DR_AUTO(bson)
    bson_t *plain = BCON_NEW("__safeContent__", "{", "$exists", BCON_BOOL(false), "}");
    if (has_validator) {
        BCON_APPEND(plain, "$and", "[", BCON_DOCUMENT(&validator), "]");
    }
    return BCON_NEW("$nor", "[", BCON_DOCUMENT(plain), "]");
}
