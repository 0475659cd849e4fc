/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether PostgreSQL's foreign key checks can be switched off for a DELETE.
 *
 * PostgreSQL looks for the children of each deleted parent once more, although they are gone. That
 * takes as long as CASCADE, and a child without an index is read in full for every parent. The
 * checks can be left out unless a trigger may have written a child, or the foreign key may find one
 * where a comparison with a literal does not. On the thread of the model's connection. */
#include "jobs/sql/family/model_private.h"

#include <string.h>

enum { POSTGRES_GRANTS_SETTINGS = 150000, POSTGRES_LOOSE_COLLATIONS = 120000 };

static void ask_server(struct family_model *m)
{
    struct dr_sql_script *x = &m->db->x;
    if (m->checks.is_known) {
        return;
    }
    const char *may_switch = x->info->version >= POSTGRES_GRANTS_SETTINGS
                                 ? "has_parameter_privilege('session_replication_role', 'SET')"
                                 : "current_setting('is_superuser')::bool";
    const char *has_loose_collation =
        x->info->version >= POSTGRES_LOOSE_COLLATIONS
            ? "EXISTS (SELECT FROM pg_catalog.pg_collation WHERE NOT collisdeterministic)"
            : "false";
    const struct dr_sql_rows rows =
        dr_sql_query(x, "SELECT (%s)::int, (getdatabaseencoding() = 'UTF8' AND NOT %s)::int",
                     may_switch, has_loose_collation);
    m->checks.is_known = rows.count > 0;
    m->checks.may_switch = rows.count > 0 && rows.at[0][0].number > 0;
    m->checks.compares_bytes = rows.count > 0 && rows.at[0][1].number > 0;
}

static bool is_plain_text(const struct family_column *c)
{
    const char *type = c->described->base_type;
    return strcmp(type, "text") == 0 || strcmp(type, "varchar") == 0;
}

/* Also counts those that fire only while the checks are off. */
static bool has_trigger_on(const struct family_table *t, unsigned event)
{
    for (uint32_t i = 0; i < t->described->trigger_count; i++) {
        if ((t->described->trigger[i].events & event) != 0) {
            return true;
        }
    }
    return false;
}

static bool may_fire_trigger(const struct family_model *m)
{
    for (size_t i = 0; i < m->order_count; i++) {
        if (has_trigger_on(m->order[i], DR_SQL_ON_DELETE)) {
            return true;
        }
        for (const struct family_link *l = m->order[i]->links; l != nullptr; l = l->next) {
            /* An UPDATE that moves a row to another partition deletes and inserts it. */
            if (l->action >= FAMILY_SET_NULL && l->child->described->trigger_count > 0) {
                return true;
            }
        }
    }
    return false;
}

/* The foreign keys to a table, and to the others of its cycle, which share its DELETE. */
struct keys_summary {
    bool has_any, lacks_index;
    bool has_text, has_other_type; /* than numbers and UUIDs, which match their literals exactly */
};

static void add_key(const struct family_link *l, struct keys_summary *s)
{
    s->lacks_index |= family_link_index(l) == nullptr;
    for (size_t i = 0; i < l->to.count; i++) {
        const struct family_column *to = l->to.at[i];
        if (is_plain_text(to) && is_plain_text(l->from.at[i])) {
            s->has_text = true;
        } else if (!to->is_number && to->described->logical != DR_LOGICAL_UUID) {
            s->has_other_type = true;
        }
    }
}

static struct keys_summary summarize(const struct family_model *m, const struct family_table *t)
{
    struct keys_summary s = {};
    for (size_t i = 0; i < m->order_count; i++) {
        const struct family_table *member = m->order[i];
        if (member->component != t->component) {
            continue;
        }
        s.has_any |= member->described->child_count > 0;
        for (const struct family_link *l = member->links; l != nullptr; l = l->next) {
            if (l->is_declared) {
                add_key(l, &s);
            }
        }
    }
    return s;
}

enum family_checks family_checks_of(struct family_model *m, const struct family_table *t)
{
    if (!m->db->x.is_pg) {
        return FAMILY_CHECKS_NONE;
    }
    const struct keys_summary s = summarize(m, t);
    if (!s.has_any) {
        return FAMILY_CHECKS_NONE;
    }
    /* Where the checks are cheap, any trigger is reason enough to keep them. */
    const bool has_trigger = s.lacks_index ? may_fire_trigger(m) : family_has_triggers(m);
    if (has_trigger || s.has_other_type) {
        return FAMILY_CHECKS_NEEDED;
    }
    ask_server(m);
    if (s.has_text && !m->checks.compares_bytes) {
        return FAMILY_CHECKS_NEEDED;
    }
    return m->checks.may_switch ? FAMILY_CHECKS_SKIPPED : FAMILY_CHECKS_FORCED;
}
