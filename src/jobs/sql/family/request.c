/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a job of this kind. Its keys stay in the job's JSON, where model.c reads them. No state.
 */
#include "jobs/sql/family/kind.h"

#include <stdio.h>
#include <string.h>

#include "base/url.h"
#include "base/words.h"
#include "engine/request/parse.h"
#include "jobs/sql/family/model_private.h"
#include "jobs/sql/purge/kind.h"
#include "sql/text/stored_moment.h"

constexpr size_t PATH_BYTES = 512;
constexpr int RELATIONS_MAX = 2000;
constexpr int VALUE_BYTES_MAX = 1000;

static bool is_name(const json_t *name)
{
    return json_string_length(name) > 0 &&
           json_string_length(name) <= (size_t)2 * DR_REQUEST_NAME_BYTES_MAX;
}

/* One name, or a list of them. */
static void check_names(struct dr_jr *jr, const char *key, bool is_required, size_t count_max)
{
    const json_t *names = nullptr;
    if (!dr_jr_any(jr, key, is_required, &names) || is_name(names)) {
        return;
    }
    bool is_good = json_is_array(names) && json_array_size(names) <= count_max;
    for (size_t i = 0; i < json_array_size(names); i++) {
        is_good = is_good && is_name(json_array_get(names, i));
    }
    if (!is_good) {
        jr->rc = dr_fail(jr->err, DR_INPUT, "%s.%s: expected at most %zu names, none of them empty",
                         jr->path, key, count_max);
    }
}

/* A value to compare a column with is stored as a text. */
static enum dr_code normalise_value(json_t *object, const char *key, const char *path,
                                    struct dr_err *err)
{
    const json_t *value = json_object_get(object, key);
    if (json_is_integer(value)) {
        json_t *text = json_sprintf("%" JSON_INTEGER_FORMAT, json_integer_value(value));
        return dr_json_set(object, key, text, err);
    }
    if (json_string_length(value) == 0 || json_string_length(value) > VALUE_BYTES_MAX) {
        return dr_fail(err, DR_INPUT,
                       "%s: the value must be a whole number or a text of 1 to %d bytes", path,
                       VALUE_BYTES_MAX);
    }
    return DR_OK;
}

static enum dr_code check_relation(json_t *relation, const char *path, struct dr_err *err)
{
    struct dr_jr jr;
    const char *name = nullptr;
    const char *rule = "delete";
    const json_t *value = nullptr;
    dr_jr_init(&jr, relation, path, err);
    (void)dr_jr_string(&jr, "table", true, &name);
    (void)dr_jr_string(&jr, "of", true, &name);
    check_names(&jr, "column", true, DR_KEY_PARTS_MAX);
    check_names(&jr, "references", false, DR_KEY_PARTS_MAX);
    (void)dr_jr_string(&jr, "on_delete", false, &rule);
    (void)dr_jr_object(&jr, "when", false, &value);
    DR_TRY(dr_jr_finish(&jr));
    if (strcmp(rule, "set null") != 0 && !dr_is_listed(rule, "delete keep gone")) {
        return dr_fail(err, DR_INPUT, "%s.on_delete: expected delete, set null or keep", path);
    }
    json_t *when = json_object_get(relation, "when");
    json_object_foreach(when, name, value)
    {
        DR_TRY(normalise_value(when, name, path, err));
    }
    return DR_OK;
}

static enum dr_code parse_tenant(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    char path[PATH_BYTES];
    struct dr_jr inner;
    const char *column = nullptr;
    const json_t *value = nullptr;
    const char *engine = dr_url_engine(r->store_url);
    if (engine == nullptr || !dr_is_listed(engine, "mysql postgres sqlite")) {
        return dr_fail(
            err, DR_INPUT,
            "%s.store: a tenant column needs a mysql://, mariadb://, postgres:// or sqlite: URL",
            jr->path);
    }
    DR_TRY(dr_sql_purge_read_database(jr, r, err));
    r->json = json_deep_copy(jr->object);
    json_t *tenant = json_object_get(r->json, "tenant");
    (void)snprintf(path, sizeof path, "%.460s.tenant", jr->path);
    dr_jr_init(&inner, tenant, path, err);
    dr_request_read_name(&inner, "column", r->arena, &column);
    (void)dr_jr_string(&inner, "row", false, &column);
    (void)dr_jr_any(&inner, "value", true, &value);
    DR_TRY(dr_jr_finish(&inner));
    return normalise_value(tenant, "value", path, err);
}

/* The table, the expression, its zone and the replicas are read as for sql.purge. */
static enum dr_code parse_table(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    const json_t *columns = nullptr;
    if (dr_jr_array(jr, "cut_chain", false, DR_KEY_PARTS_MAX, &columns)) {
        check_names(jr, "cut_chain", false, DR_KEY_PARTS_MAX);
    }
    DR_TRY(dr_sql_purge_parse(jr, r, err));
    const struct dr_sql_purge *p = dr_sql_purge_of(r);
    if (dr_sql_purge_is_move(r)) {
        return dr_fail(err, DR_INPUT,
                       "%s.dest: moves the rows of one table, without ‹with_children›, "
                       "‹skip_referenced› or ‹cut_chain›; move the children first",
                       jr->path);
    }
    if (p->drops_partitions) {
        return dr_fail(err, DR_INPUT, "%s.drop_partitions: applies only to a table by itself",
                       jr->path);
    }
    if (p->mode != DR_SQL_ROWS || p->key_count > 0) {
        return dr_fail(err, DR_INPUT, "%s: ‹mode› and ‹key› apply only to a table by itself",
                       jr->path);
    }
    return DR_OK;
}

enum dr_code dr_sql_family_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    char path[PATH_BYTES];
    const json_t *value = nullptr;
    bool flag = false;
    (void)dr_jr_bool(jr, "with_children", false, &flag);
    (void)dr_jr_bool(jr, "skip_referenced", false, &flag);
    (void)dr_jr_bool(jr, "allow_triggers", false, &flag);
    (void)dr_jr_bool(jr, "allow_row_security", false, &r->allow_row_security);
    (void)dr_jr_bool(jr, "allow_misfits", false, &r->allow_misfits);
    (void)dr_jr_bool(jr, "undo_without_triggers", false, &r->undo_without_triggers);
    (void)dr_jr_array(jr, "relations", false, RELATIONS_MAX, &value);
    if (dr_jr_array(jr, "keep", false, FAMILY_TABLES_MAX, &value)) {
        check_names(jr, "keep", false, FAMILY_TABLES_MAX);
    }
    if (dr_jr_array(jr, "set_null", false, RELATIONS_MAX, &value)) {
        check_names(jr, "set_null", false, RELATIONS_MAX);
    }
    bool is_tenant = dr_jr_object(jr, "tenant", false, &value);
    DR_TRY(jr->rc);
    DR_TRY(is_tenant ? parse_tenant(jr, r, err) : parse_table(jr, r, err));
    const json_t *relations = json_object_get(r->json, "relations");
    for (size_t i = 0; i < json_array_size(relations); i++) {
        (void)snprintf(path, sizeof path, "%.460s.relations[%zu]", jr->path, i);
        DR_TRY(check_relation(json_array_get(relations, i), path, err));
    }
    return dr_json_set(r->json, "database", json_string(r->database), err);
}

/* The configuration may protect any table that the job turns out to change. */
static void guard_names(struct dr_request *r, const json_t *names)
{
    r->guarded = (struct dr_names){
        .name = dr_arena_array(r->arena, json_array_size(names) + 1, sizeof(char *))};
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = dr_arena_strdup(r->arena, json_string_value(json_array_get(names, i)));
        r->guarded.name[r->guarded.count++] = name;
    }
}

/* A row that is kept could be the child of an older one. */
static enum dr_code guard_newest(const struct dr_request *r, const json_t *tree, struct dr_err *err)
{
    const json_t *root = json_object_get(json_array_get(tree, 0), "table");
    for (size_t i = 1; r->age != nullptr && r->age->newest.count > 0 && i < json_array_size(tree);
         i++) {
        const json_t *line = json_array_get(tree, i);
        if (json_equal(json_object_get(line, "table"), root) &&
            strcmp(dr_json_get_text(line, "action"), "delete") == 0) {
            return dr_fail(err, DR_REFUSED,
                           "%s: the newest rows could be deleted as children (%s); use "
                           "‹cut_chain›, or leave out ‹keep_newest›",
                           r->target, dr_json_get_text(line, "via"));
        }
    }
    return DR_OK;
}

enum dr_code dr_sql_family_resolve(struct dr_request *r, const struct dr_survey *s,
                                   struct dr_err *err)
{
    DR_AUTO(json) json_t *extra = nullptr;
    DR_TRY(dr_json_parse("survey", s->extra, strlen(s->extra), &extra, err));
    const struct dr_stored_moment moment = dr_stored_moment_of(extra);
    if (moment.is_present) {
        DR_TRY(dr_stored_moment_put(r->json, &moment, err));
    }
    json_t *unlinked = json_object_get(extra, "set_null");
    if (unlinked != nullptr) {
        DR_TRY(dr_json_set(r->json, "set_null", json_incref(unlinked), err));
    }
    guard_names(r, json_object_get(extra, "names"));
    DR_TRY(guard_newest(r, json_object_get(json_object_get(extra, "layout"), "tree"), err));
    return dr_sql_purge_resolve_fixed(r, s, err);
}
