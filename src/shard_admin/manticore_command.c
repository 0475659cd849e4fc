/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes Manticore commands. The decoder checks every name that goes into a statement.
 */
#include "shard_admin/manticore_command.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/str.h"

constexpr size_t NAME_BYTES_MAX = 120;
constexpr int MEMBERS_MAX = 1000;
enum command_field : uint32_t {
    CLUSTER = 1,
    TABLE = 2,
    COLUMNS = 4,
    AT = 8,
    NODE = 16,
    SIZE = 32,
    ASIDE = 64,
    NOTE = 128
};

static const struct {
    const char *name;
    unsigned needs;
    const char *form;
} verbs[] = {
    [DR_MC_CREATE_TABLE] = {"create-table", TABLE | COLUMNS,
                            "CREATE TABLE IF NOT EXISTS %t (%l)%o"},
    [DR_MC_CREATE_WRAPPER] = {"create-wrapper", TABLE | COLUMNS, "CREATE TABLE %t (%l)%o"},
    [DR_MC_PUBLISH] = {"publish", TABLE | COLUMNS, "CREATE TABLE %t (%l)%o"},
    [DR_MC_DROP_TABLE] = {"drop-table", TABLE, "DROP TABLE IF EXISTS %t"},
    [DR_MC_DROP_WRAPPER] = {"drop-wrapper", TABLE, "DROP TABLE IF EXISTS %t OPTION force=1"},
    [DR_MC_CREATE_CLUSTER] = {"create-cluster", CLUSTER, "CREATE CLUSTER %c '%c' as path"},
    [DR_MC_JOIN_CLUSTER] = {"join-cluster", CLUSTER | AT, "JOIN CLUSTER %c AT '%a' '%c' as path"},
    [DR_MC_ALTER_ADD] = {"alter-cluster-add", CLUSTER | TABLE, "ALTER CLUSTER %c ADD %t"},
    [DR_MC_ALTER_DROP] = {"alter-cluster-drop", CLUSTER | TABLE, "ALTER CLUSTER %c DROP %t"},
    [DR_MC_ALTER_UPDATE] = {"update-nodes", CLUSTER, "ALTER CLUSTER %c UPDATE nodes"},
    [DR_MC_DELETE_CLUSTER] = {"delete-cluster", CLUSTER, "DELETE CLUSTER %c"},
    [DR_MC_EXIT_CLUSTER] = {"exit-cluster", CLUSTER, "EXIT CLUSTER %c"},
    [DR_MC_BOOTSTRAP] = {"bootstrap", CLUSTER, "SET CLUSTER %c GLOBAL 'pc.bootstrap' = 1"},
    [DR_MC_ALTER_TABLE] = {"alter-table", TABLE, "ALTER TABLE %t%o"},
    [DR_MC_WAIT_SYNCED] = {"wait-synced", CLUSTER | SIZE, ""},
    [DR_MC_WAIT_UNUSED] = {"wait-unused", TABLE, ""},
    [DR_MC_SAME_COUNT] = {"same-count", TABLE | NODE, ""},
    [DR_MC_DROP_SHARD] = {"drop-shard", TABLE, ""},
    [DR_MC_WITHDRAW] = {"withdraw", TABLE, ""},
    [DR_MC_LEAVE] = {"leave", CLUSTER | TABLE, ""},
    [DR_MC_WAIT_TURN] = {"wait-turn", 0, ""},
    [DR_MC_REVIVE] = {"revive", CLUSTER, ""},
    [DR_MC_MERGE] = {"merge", TABLE | NODE | ASIDE, ""},
    [DR_MC_SET_ASIDE] = {"set-aside", TABLE | NODE | ASIDE, ""},
    [DR_MC_NOTE] = {"note", TABLE | NOTE, ""},
    [DR_MC_WAIT_APPLIED] = {"wait-applied", NODE, ""},
    [DR_MC_COMPARE_COUNTS] = {"compare-counts", TABLE | NODE, ""},
};
constexpr int VERB_COUNT = sizeof verbs / sizeof verbs[0];

static bool put_text(json_t *j, const char *key, const char *text)
{
    return text == nullptr || json_object_set_new(j, key, json_string(text)) == 0;
}

json_t *dr_manticore_encode(const struct dr_manticore_command *c)
{
    json_t *j = json_object();
    if (put_text(j, "manticore", verbs[c->verb].name) && put_text(j, "cluster", c->cluster) &&
        put_text(j, "table", c->table) && put_text(j, "columns", c->columns) &&
        put_text(j, "options", c->options) && put_text(j, "at", c->at) &&
        put_text(j, "node", c->node)) {
        if (c->size != 0) {
            (void)json_object_set_new(j, "size", json_integer((json_int_t)c->size));
        }
        if (put_text(j, "without", c->without) && put_text(j, "aside", c->aside) &&
            put_text(j, "key", c->key) && put_text(j, "value", c->value)) {
            if (c->is_only_empty) {
                (void)json_object_set_new(j, "only_empty", json_true());
            }
            if (c->is_only_settled) {
                (void)json_object_set_new(j, "only_settled", json_true());
            }
            return j;
        }
    }
    json_decref(j);
    return nullptr;
}

static bool is_name(const char *name)
{
    size_t bytes = 0;
    while (isalnum((unsigned char)name[bytes]) || name[bytes] == '_') {
        bytes++;
    }
    return bytes > 0 && bytes <= NAME_BYTES_MAX && name[bytes] == '\0' &&
           !isdigit((unsigned char)name[0]);
}

static bool is_table_name(const char *name)
{
    return is_name(strncasecmp(name, "system.", 7) == 0 ? name + 7 : name);
}

static bool is_address(const char *text)
{
    return strchr(text, ':') != nullptr && strpbrk(text, "'\\") == nullptr;
}

static char *read_text(struct dr_jr *r, struct dr_arena *a, const char *key, bool is_required,
                       bool (*is_valid)(const char *))
{
    const char *text = nullptr;
    if (!dr_jr_string(r, key, is_required, &text)) {
        return nullptr;
    }
    char *copy = dr_arena_strdup(a, text);
    if (is_valid != nullptr && !is_valid(text)) {
        r->rc = dr_fail(r->err, DR_INPUT, "command.%s: \"%.100s\" is not valid", key, text);
    }
    return copy;
}

enum dr_code dr_manticore_decode(const json_t *j, struct dr_arena *a,
                                 struct dr_manticore_command *out, struct dr_err *err)
{
    struct dr_jr r;
    const char *name = nullptr;
    unsigned verb = 0;
    *out = (struct dr_manticore_command){};
    dr_jr_init(&r, j, "command", err);
    if (!dr_jr_string(&r, "manticore", true, &name)) {
        return r.rc;
    }
    while (verb < VERB_COUNT && strcmp(verbs[verb].name, name) != 0) {
        verb++;
    }
    if (verb == VERB_COUNT) {
        return dr_fail(err, DR_REFUSED, "Manticore command \"%.64s\" is unknown", name);
    }
    unsigned needs = verbs[verb].needs;
    char *table = read_text(&r, a, "table", (needs & TABLE) != 0, is_table_name);
    for (char *at = table; at != nullptr && *at != '\0'; at++) {
        *at = (char)tolower((unsigned char)*at); /* as the node keeps it */
    }
    out->verb = (enum dr_manticore_verb)verb;
    out->table = table;
    out->cluster = read_text(&r, a, "cluster", (needs & CLUSTER) != 0, is_name);
    out->columns = read_text(&r, a, "columns", (needs & COLUMNS) != 0, nullptr);
    out->options = read_text(&r, a, "options", false, nullptr);
    out->at = read_text(&r, a, "at", (needs & AT) != 0, is_address);
    out->node = read_text(&r, a, "node", (needs & NODE) != 0, is_address);
    out->without = read_text(&r, a, "without", false, nullptr);
    out->aside = read_text(&r, a, "aside", (needs & ASIDE) != 0, is_table_name);
    out->key = read_text(&r, a, "key", (needs & NOTE) != 0, nullptr);
    out->value = read_text(&r, a, "value", (needs & NOTE) != 0, nullptr);
    (void)dr_jr_u64(&r, "size", (needs & SIZE) != 0, 1, MEMBERS_MAX, &out->size);
    (void)dr_jr_bool(&r, "only_empty", false, &out->is_only_empty);
    (void)dr_jr_bool(&r, "only_settled", false, &out->is_only_settled);
    return dr_jr_finish(&r);
}

const char *dr_manticore_form(enum dr_manticore_verb verb)
{
    return verbs[verb].form;
}

const char *dr_manticore_quote(const char *table)
{
    return strchr(table, '.') == nullptr ? "`" : "";
}

const char *dr_manticore_statement(const struct dr_manticore_command *c, struct dr_arena *a)
{
    static const char letters[] = "ctloa";
    const char *const field[] = {c->cluster, c->table, c->columns, c->options, c->at};
    DR_AUTO(str) struct dr_str sql = {};
    for (const char *at = verbs[c->verb].form; *at != '\0'; at++) {
        if (*at != '%') {
            dr_str_addc(&sql, *at);
            continue;
        }
        at++;
        const char *text = field[strchr(letters, *at) - letters];
        if (text != nullptr && text[0] != '\0') {
            const char *quote = *at == 't' ? dr_manticore_quote(text) : "";
            dr_str_addf(&sql, "%s%s%s", *at == 'o' ? " " : quote, text, quote);
        }
    }
    return dr_arena_strdup(a, dr_str_text(&sql));
}
