/* SPDX-License-Identifier: Apache-2.0 */
/* What the fronts of both engines have in common. A front has one foreign server per node, named by
 * hashes of the front and of the node's URL. */
#include <string.h>

#include "base/words.h"
#include "shard_admin/front_private.h"

/* For how long a front stays locked, beyond the time planned, if drover or a node hangs. */
constexpr int64_t LOCK_GRACE_MS = 10000;

/* What find_servers does about them. */
enum upkeep { NAME_ONLY, ADD_MISSING, RENEW_PASSWORDS };

static const struct admin_front *engine_of(const struct admin_script *x)
{
    return x->sql.is_pg ? &admin_front_postgres : &admin_front_spider;
}

static void put_server(struct admin_script *x, const char *name, const char *node_url, bool exists)
{
    struct dr_sqldb_url url = {};
    const struct dr_url_part hosts = dr_url_split(node_url, true).hosts;
    struct dr_url_part rest = hosts;
    DR_AUTO(free) char *first = admin_url_at(node_url, dr_url_next(&rest, ','), "");
    x->sql.rc = dr_sqldb_url_parse(first, &url, x->sql.err);
    if (url.is_login_temporary) {
        x->sql.rc = dr_fail(x->sql.err, DR_REFUSED,
                            "a router stores the logins of its nodes, so they cannot come from "
                            "password_command or as JSON; use a plain password_file");
    }
    if (dr_sql_ok(&x->sql) && (!exists || x->sql.is_pg)) { /* it may lack its user mapping */
        engine_of(x)->add_server(x, name, &url, hosts);
    }
    if (dr_sql_ok(&x->sql) && exists && url.password != nullptr) {
        engine_of(x)->set_password(x, name, url.password);
    }
    dr_sqldb_url_fini(&url);
}

/* The names of the servers at `urls`. Anyone may read a name, so the password is not part of its
 * hash. */
static const json_t *find_servers(struct admin_script *x, const json_t *urls, enum upkeep upkeep)
{
    const char *prefix = admin_server_prefix(x);
    json_t *known = upkeep == NAME_ONLY ? nullptr : admin_query(x, engine_of(x)->list_servers);
    json_t *names = admin_keep(x, json_array());
    const size_t known_count = json_array_size(known);
    for (size_t i = 0; dr_sql_ok(&x->sql) && i < json_array_size(urls); i++) {
        unsigned long long hash = admin_hash_of_url(admin_at(urls, i));
        json_t *name = admin_keep(x, json_sprintf("%s%016llx", prefix, hash));
        if (json_array_append(names, name) != 0) {
            x->sql.rc = dr_fail_text(x->sql.err);
        } else if (upkeep != NAME_ONLY && !admin_lists(known, json_string_value(name))) {
            put_server(x, json_string_value(name), admin_at(urls, i), false);
            (void)json_array_append(known, name);
        } else if (upkeep == RENEW_PASSWORDS) {
            put_server(x, json_string_value(name), admin_at(urls, i), true);
        }
    }
    if (engine_of(x)->tune_servers != nullptr &&
        (upkeep == RENEW_PASSWORDS || json_array_size(known) > known_count)) {
        engine_of(x)->tune_servers(x, prefix);
    }
    if (x->sql.rc == DR_EXISTS) { /* another move adds the same server */
        x->sql.rc = DR_BUSY;
    }
    return names;
}

static struct admin_layout layout_of(struct admin_script *x, const struct dr_front *f)
{
    for (size_t i = 0; dr_sql_ok(&x->sql) && i < json_array_size(f->urls); i++) {
        x->sql.rc = dr_shard_check_name(admin_at(f->tables, i), x->sql.err);
    }
    return (struct admin_layout){.tables = f->tables,
                                 .servers = find_servers(x, f->urls, NAME_ONLY)};
}

static void drop_servers_except(struct admin_script *x, const json_t *kept)
{
    const char *prefix = admin_server_prefix(x);
    const json_t *known = admin_query(x, engine_of(x)->list_servers);
    for (size_t i = 0; i < json_array_size(known); i++) {
        const char *name = admin_at(known, i);
        if (dr_starts_with(name, prefix) && name[strspn(name, "drover_0123456789abcdef")] == '\0' &&
            !admin_lists(kept, name)) {
            engine_of(x)->drop_server(x, name);
        }
    }
}

static void refuse_second_counter(struct admin_script *x, struct admin_script *model,
                                  const struct dr_front *f)
{
    if (dr_sql_ok(&x->sql) && !f->is_alone &&
        dr_json_get_length(admin_facts(model, model->id->name), "numbered") > 0) {
        x->sql.rc =
            dr_fail(x->sql.err, DR_REFUSED,
                    "%s numbers its rows, and a second router would give out the same numbers; "
                    "to replace the router, declare it down and --remove it",
                    f->id.name);
    }
}

static void make_new(struct admin_script *x, struct admin_script *model, const struct dr_front *f)
{
    const struct admin_front *engine = engine_of(x);
    if (json_array_size(admin_comment(x, f->id.name)) > 0) {
        x->sql.rc = dr_fail(x->sql.err, DR_REFUSED, "the router already has another table named %s",
                            f->id.name);
    }
    refuse_second_counter(x, model, f);
    engine->prepare(x);
    (void)find_servers(x, f->node_urls, RENEW_PASSWORDS);
    const struct admin_layout layout = layout_of(x, f);
    if (dr_sql_ok(&x->sql)) {
        engine->make(x, model, layout);
    }
}

enum dr_code dr_front_make(struct dr_store *s, const struct dr_front *f, struct dr_store *model,
                           struct dr_err *err)
{
    struct admin_script x = admin_begin(s, &f->id, err);
    const bool exists = admin_is_stamped(&x);
    const bool is_copy = exists && engine_of(&x)->is_stale(&x);
    if (is_copy) {
        engine_of(&x)->prepare(&x);
    }
    if (exists) {
        (void)find_servers(&x, f->node_urls, RENEW_PASSWORDS);
    }
    if (!dr_sql_ok(&x.sql) || (exists && !is_copy && model == nullptr)) {
        return admin_end(&x);
    }
    if (model == nullptr) {
        x.sql.rc =
            dr_fail(err, DR_UNREACHABLE, "the node of %s does not answer", admin_at(f->tables, 0));
        return admin_end(&x);
    }
    struct dr_shard_id first = f->id;
    first.name = admin_at(f->tables, 0);
    struct admin_script m = admin_begin(model, &first, err);
    if (is_copy) {
        refuse_second_counter(&x, &m, f);
    }
    if (exists) {
        engine_of(&x)->claim(&x, &m, layout_of(&x, f));
        engine_of(&x)->update(&x, &m);
    } else {
        make_new(&x, &m, f);
    }
    if (admin_end(&m) != DR_OK) {
        x.sql.rc = m.sql.rc;
    }
    return admin_end(&x);
}

enum dr_code dr_front_copy_grants(struct dr_store *s, const struct dr_front *f,
                                  struct dr_store *model, struct dr_err *err)
{
    struct admin_script m = admin_begin(model, &f->id, err);
    struct admin_script x = admin_begin(s, &f->id, err);
    const json_t *grants = admin_grants(&m);
    if (dr_sql_ok(&m.sql) && x.sql.is_pg) {
        dr_sql_exec(&x.sql, "%s", admin_closing(&x, f->id.name, nullptr));
    }
    admin_exec_all(&x, grants);
    enum dr_code rc = admin_end(&m);
    return admin_end(&x) == DR_OK ? rc : x.sql.rc;
}

enum dr_code dr_front_reach(struct dr_store *s, const struct dr_front *f, const char *node_url,
                            struct dr_err *err)
{
    struct admin_script x = admin_begin(s, &f->id, err);
    const json_t *urls = admin_keep(&x, json_pack("[s]", node_url));
    const char *server = admin_at(find_servers(&x, urls, ADD_MISSING), 0);
    if (dr_sql_ok(&x.sql)) {
        engine_of(&x)->ask_server(&x, server);
        x.sql.rc =
            dr_sql_ok(&x.sql) ? DR_OK : DR_BUSY; /* whatever the node said, the front is well */
    }
    return admin_end(&x);
}

enum dr_code dr_front_exists(struct dr_store *s, const struct dr_shard_id *id, bool *out,
                             struct dr_err *err)
{
    struct admin_script x = admin_begin(s, id, err);
    *out = admin_is_stamped(&x);
    return admin_end(&x);
}

enum dr_code dr_front_is_stale(struct dr_store *s, const struct dr_shard_id *id, bool *out,
                               struct dr_err *err)
{
    struct admin_script x = admin_begin(s, id, err);
    *out = admin_is_stamped(&x) && engine_of(&x)->is_stale(&x);
    return admin_end(&x);
}

enum dr_code dr_front_lineage(struct dr_store *s, const struct dr_shard_id *id, char **out,
                              struct dr_err *err)
{
    struct admin_script x = admin_begin(s, id, err);
    const char *query = x.sql.is_pg ? "SELECT oid || ' ' || '\"{shard}\"'::regclass::oid FROM "
                                      "pg_database WHERE datname = current_database()"
                                    : "SELECT DATABASE()";
    const bool is_live = admin_is_stamped(&x) && !engine_of(&x)->is_stale(&x);
    *out = dr_strdup(is_live ? admin_at(admin_query(&x, admin_fill(&x, query)), 0) : "");
    return admin_end(&x);
}

enum dr_code dr_front_drop(struct dr_store *s, const struct dr_front *f, struct dr_err *err)
{
    struct admin_script x = admin_begin(s, &f->id, err);
    if (admin_is_stamped(&x)) {
        dr_sql_exec(
            &x.sql, "%s",
            admin_replace(&x, admin_fill(&x, engine_of(&x)->drop), "{stem}", admin_stem(&x, "")));
    }
    bool is_gone = dr_sql_ok(&x.sql);
    drop_servers_except(&x, nullptr);
    if (is_gone) { /* a user who may not drop servers has not made any either */
        dr_sql_ignore_error(&x.sql, DR_DENIED);
    }
    return admin_end(&x);
}

enum dr_code dr_front_lock(struct dr_store *s, const struct dr_front *f, uint32_t wait_ms,
                           struct dr_err *err)
{
    struct admin_script x = admin_begin(s, &f->id, err);
    if (!admin_is_stamped(&x) && dr_sql_ok(&x.sql)) {
        dr_sql_fail(&x.sql, DR_CONFLICT,
                    "the router's table %s is missing or belongs to someone else", f->id.name);
    }
    (void)find_servers(&x, f->node_urls, ADD_MISSING);
    engine_of(&x)->lock(&x, wait_ms, wait_ms + LOCK_GRACE_MS);
    return admin_end(&x);
}

enum dr_code dr_front_point(struct dr_store *s, const struct dr_front *f, struct dr_err *err)
{
    struct admin_script x = admin_begin(s, &f->id, err);
    engine_of(&x)->point(&x, layout_of(&x, f));
    dr_front_unlock(s);
    drop_servers_except(&x, find_servers(&x, f->node_urls, NAME_ONLY));
    return admin_end(&x);
}

void dr_front_unlock(struct dr_store *s)
{
    struct admin_script x = admin_begin(s, nullptr, nullptr);
    engine_of(&x)->unlock(&x);
    (void)admin_end(&x); /* a lost connection unlocks it too */
}
