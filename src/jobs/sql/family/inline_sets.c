/* SPDX-License-Identifier: Apache-2.0 */
/* The census's sets for a dry run that cannot create temporary tables, such as one on a standby.
 *
 * A set is written into each statement: few rows as their keys, and many as the query that finds
 * them. Those queries nest, in a cycle without end, so a set stops growing at a limit and the plan
 * says that its counts are incomplete. Planning thread. */
#include "jobs/sql/family/model_private.h"

#include <string.h>

constexpr int KEYS_MAX = 10000;
constexpr int SELECTS_MAX = 60; /* MariaDB nests at most 63 */
constexpr size_t SET_BYTES_MAX = 2 * 1024 * 1024;
constexpr size_t TOTAL_BYTES_MAX = 32 * 1024 * 1024;

static const char joint[] = " UNION ALL ";

const char *family_inline_text(struct family_model *m, const struct family_inline_set *s)
{
    const struct family_table *t = s->keys.table;
    const char *text =
        s->keys.count == 0 && s->queries[0] != '\0'
            ? dr_sql_format(&m->db->x, "(%s) drover_set", s->queries + strlen(joint))
            : dr_sql_format(&m->db->x, "(SELECT %s FROM %s WHERE %s%s) drover_set", t->handle.text,
                            t->quoted, family_by_key(m->db, &s->keys), s->queries);
    m->inline_bytes += strlen(text);
    return text;
}

static size_t count_selects(const char *sql)
{
    size_t count = 0;
    for (; (sql = strstr(sql, "SELECT ")) != nullptr; sql++) {
        count++;
    }
    return count;
}

uint64_t family_inline_add(struct family_model *m, struct family_inline_set *s, const char *rows)
{
    struct family_db *db = m->db;
    const char *handle = s->keys.table->handle.text;
    const size_t before = s->keys.count;
    if (m->inline_bytes > TOTAL_BYTES_MAX) {
        m->is_incomplete = true;
        return 0;
    }
    family_rows_read(
        db, &s->keys,
        dr_sql_format(&db->x, "SELECT %s FROM %s LIMIT %zu", handle, rows, KEYS_MAX + 1 - before));
    if (s->keys.count <= KEYS_MAX) {
        return s->keys.count - before;
    }
    s->keys.count = before;
    if (strlen(s->queries) + strlen(rows) > SET_BYTES_MAX ||
        count_selects(s->queries) + count_selects(rows) > SELECTS_MAX) {
        m->is_incomplete = true;
        return 0;
    }
    s->queries = dr_sql_format(&db->x, "%s%sSELECT %s FROM %s", s->queries, joint, handle, rows);
    return dr_sql_count(&db->x, "SELECT count(*) FROM %s", rows);
}
