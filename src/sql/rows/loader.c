/* SPDX-License-Identifier: Apache-2.0 */
/* What a loader knows of its connection: the descriptions of tables. */
#include <string.h>

#include "sql/rows/rows_private.h"

constexpr int KNOWN_MAX = 512;

struct dr_sql_loader *dr_sql_loader_create(struct dr_sqldb *db)
{
    struct dr_sql_loader *loader = dr_calloc(1, sizeof *loader);
    loader->db = db;
    return loader;
}

/* Unlinks and frees *link. */
static void drop_description(struct dr_sql_loader *loader, struct sql_known **link)
{
    struct sql_known *k = *link;
    *link = k->next;
    loader->known_count--;
    dr_sql_table_destroy(k->table); /* its arena holds `k` */
}

void dr_sql_loader_destroy(struct dr_sql_loader *loader)
{
    while (loader != nullptr && loader->known != nullptr) {
        drop_description(loader, &loader->known);
    }
    dr_free(loader);
}

void sql_rows_begin_call(struct dr_sql_loader *loader)
{
    loader->call++;
    while (loader->known_count > KNOWN_MAX) {
        drop_description(loader, &loader->known);
    }
}

/* Reads the table's description from the server, and adds it to the loader. NULL after a failure,
 * and for a missing table, which is not one. */
static struct sql_known *describe(struct sql_run *r, const char *schema, const char *name)
{
    struct dr_sql_table *t = nullptr;
    if (sql_rows_ok(r)) {
        r->x.rc = dr_sql_table_describe(r->x.db, schema, name, &t, &r->err);
        if (r->x.rc == DR_NOT_FOUND) {
            r->x.rc = DR_OK;
        }
    }
    if (t == nullptr) {
        return nullptr;
    }
    struct sql_known *k = dr_arena_alloc(t->arena, sizeof *k);
    *k = (struct sql_known){.next = r->loader->known, .table = t};
    r->loader->known = k;
    r->loader->known_count++;
    return k;
}

/* The link that points to the table's description, or the NULL at the end of the list. */
static struct sql_known **find_link(struct dr_sql_loader *loader, const char *schema,
                                    const char *name)
{
    struct sql_known **link = &loader->known;
    for (; *link != nullptr; link = &(*link)->next) {
        const struct dr_sql_table *t = (*link)->table;
        if (strcmp(t->name, name) == 0 && strcmp(t->schema, schema) == 0) {
            break;
        }
    }
    return link;
}

/* A description is checked once in each call of the loader: it is read again unless the table's
 * stamp shows that nothing has changed. */
struct sql_known *sql_rows_know(struct sql_run *r, const char *schema, const char *name,
                                bool must_lock)
{
    struct sql_known **link = find_link(r->loader, schema, name);
    struct sql_known *k = *link;
    if (k != nullptr && k->call == r->loader->call) {
        return k;
    }
    struct dr_str text = {};
    dr_sql_quote_table(&text, schema, name);
    const char *quoted = dr_sql_keep(&r->x, &text);
    /* Without the privilege to lock, a later statement fails and says which one is missing. */
    const bool is_locked = r->load != nullptr && r->load->is_rehearsal; /* by its own DELETE */
    if (must_lock && !is_locked && r->x.syntax->table_lock != nullptr) {
        dr_str_addf(&r->x.text, r->x.syntax->table_lock, quoted);
        (void)sql_rows_attempt(r, nullptr, nullptr);
    }
    uint64_t stamp = 0;
    if (sql_rows_ok(r)) {
        r->x.rc = dr_sql_table_stamp(r->x.db, schema, name, &stamp, &r->err);
    }
    if (k != nullptr && (stamp == 0 || stamp != k->stamp)) {
        drop_description(r->loader, link);
        k = nullptr;
    }
    if (k == nullptr) {
        k = describe(r, schema, name);
    }
    if (k != nullptr) {
        k->stamp = stamp;
        k->call = r->loader->call;
    }
    return sql_rows_ok(r) ? k : nullptr;
}

/* On PostgreSQL a row lock needs the privilege UPDATE, and a table lock only DELETE. A login with
 * neither has no delete of its own to wait for. */
void sql_rows_await_writers(struct sql_run *r, const struct sql_target *t)
{
    r->scan_end = r->x.syntax->share_lock;
    if (r->x.dialect != DR_SQL_POSTGRES) {
        return;
    }
    dr_str_addf(&r->x.text, "SELECT 1 FROM %s LIMIT 0%s", t->from, r->scan_end);
    if (sql_rows_attempt(r, nullptr, nullptr) == DR_DENIED) {
        r->scan_end = nullptr;
        dr_sql_command(&r->x, "SET LOCAL lock_timeout = '200ms'");
        dr_str_addf(&r->x.text, "LOCK TABLE %s IN SHARE MODE", t->from);
        (void)sql_rows_attempt(r, nullptr, nullptr);
    }
}
