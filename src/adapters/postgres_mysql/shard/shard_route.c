/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a parcel and finds the new shard of each line.
 *
 * With a front, the database's own hash decides. PostgreSQL has a function for it. MariaDB has
 * none, and its hash depends on the column's storage format and collation. The keys are therefore
 * written to a table in memory that is partitioned like the front, and read back by partition. */
#include <string.h>

#include "adapters/postgres_mysql/shard/shard_packet_private.h"
#include "shard_admin/plain.h"

/* HASH_PARTITION_SEED and hash_combine64() of PostgreSQL. Partitions on disk depend on both. */
#define PARTITION_HASH "pg_catalog.hash_record_extended(ROW(%s), 8816678312871386365)"
#define PARTITION_ADDEND 5305509591434766563

/* The longest keys fit the default max_heap_table_size, and the statement max_allowed_packet. */
constexpr int ROUTED_KEYS_MAX = 4000;
constexpr size_t STATEMENT_BYTES = 1024 * 1024;

const char *shard_read_field(const char *at, struct dr_str *out)
{
    static const char escaped[256] = {['b'] = '\b', ['f'] = '\f', ['n'] = '\n',
                                      ['r'] = '\r', ['t'] = '\t', ['v'] = '\v'};
    dr_str_clear(out);
    for (;;) {
        const char *from = at;
        while (*at != '\t' && *at != '\n' && *at != '\\') {
            at++;
        }
        dr_str_addn(out, from, (size_t)(at - from));
        if (*at != '\\') {
            return at + 1;
        }
        const char *meant = &escaped[(unsigned char)at[1]];
        dr_str_addn(out, *meant != '\0' ? meant : &at[1], 1);
        at += 2;
    }
}

static bool needs_key(const struct dr_shard_spread *x)
{
    return x->to->shard_count != x->from->shard_count;
}

static bool needs_router(const struct dr_shard_spread *x, const struct sql_shard_move *m)
{
    return needs_key(x) && x->to->shard_count > 1 && x->to->route == nullptr && !m->source->is_pg;
}

/* The first field of each line. */
static const char *route_field(const struct dr_shard_spread *x, const struct sql_shard_move *m)
{
    const struct sql_shard_column *key = m->table.key[0];
    if (!needs_key(x)) {
        return "0";
    }
    if (x->to->route == nullptr && m->source->is_pg) {
        return dr_arena_printf(m->arena, PARTITION_HASH, key->quoted);
    }
    if (x->to->route == nullptr || m->source->is_pg) {
        return key->key_text;
    }
    if (key->kind == SQL_SHARD_PLAIN) { /* without ZEROFILL's padding */
        return dr_arena_printf(m->arena, "%s + 0", key->quoted);
    }
    return strstr(key->definition, " CHARACTER SET ") == nullptr
               ? key->quoted
               : dr_arena_printf(m->arena, "CONVERT(%s USING utf8mb4)", key->quoted);
}

const char *shard_route_filter(const struct dr_shard_spread *x, const struct sql_shard_move *m)
{
    if (!dr_shard_spread_merges(x)) {
        return "true";
    }
    return x->from->route != nullptr
               ? nullptr
               : dr_arena_printf(m->arena,
                                 "mod(mod(" PARTITION_HASH
                                 " + 2::numeric ^ 64 + %lld, 2::numeric ^ 64), %u) = %u",
                                 m->table.key[0]->quoted, (long long)PARTITION_ADDEND,
                                 x->from->shard_count, x->shard);
}

static uint32_t shard_of(const struct dr_shard_layout *layout, const struct shard_line *line,
                         struct dr_str *key)
{
    if (layout->route == nullptr) {
        const struct dr_value hash = {
            .type = DR_V_TEXT, .data = line->at, .len = (size_t)(line->values - line->at)};
        return (uint32_t)((sql_shard_hash_of(&hash) + PARTITION_ADDEND) % layout->shard_count);
    }
    (void)shard_read_field(line->at, key);
    return layout->route(layout->shard_count, dr_str_text(key), key->len);
}

/* ---- MariaDB's hash ---- */

/* Beside the source, unless that is the plain table, whose connection may hold LOCK TABLES. */
static struct sql_shard_move router_location(const struct dr_shard_spread *x,
                                             const struct sql_shard_move *m)
{
    struct sql_shard_move location = *m;
    if (dr_plain_is_named(m->id)) {
        location.source = x->to->shard[0].location->impl;
        location.id = &x->to->shard[0].location->id;
    }
    return location;
}

enum dr_code shard_route_prepare(const struct dr_shard_spread *x, const struct sql_shard_move *m,
                                 struct dr_err *err)
{
    if (!needs_router(x, m)) {
        return DR_OK;
    }
    const struct sql_shard_move router = router_location(x, m);
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(router.source->db, nullptr, err);
    return dr_sql_exec(
        &sql,
        "CREATE TABLE IF NOT EXISTS \"" SQL_SHARD_ROUTER "%s\" (n INT NOT NULL, k %s) "
        "ENGINE=MEMORY COMMENT='" SQL_SHARD_STAMP "%s' PARTITION BY KEY (k) PARTITIONS %u",
        router.id->name, m->table.key[0]->definition, m->id->owner, x->to->shard_count);
}

static enum dr_code take_partition(void *arg, const struct dr_value *v, uint32_t count,
                                   struct dr_err *err)
{
    struct shard_packet *p = arg;
    if (count == 2 && (uint64_t)dr_sql_int(&v[0]) < p->count) {
        p->line[dr_sql_int(&v[0])].shard = (uint32_t)dr_sql_int(&v[1]);
    }
    return DR_OK;
}

/* Puts the keys from line *at on into the router, as many as fit. */
static enum dr_code fill_router(struct dr_sql_script *x, const struct sql_shard_move *m,
                                const struct shard_packet *p, size_t *at)
{
    DR_AUTO(str) struct dr_str key = {};
    const size_t upto = *at + ROUTED_KEYS_MAX < p->count ? *at + ROUTED_KEYS_MAX : p->count;
    dr_sql_exec(x, "DELETE FROM \"" SQL_SHARD_ROUTER "%s\"", m->id->name);
    dr_str_addf(&x->text, "INSERT INTO \"" SQL_SHARD_ROUTER "%s\" VALUES ", m->id->name);
    for (const size_t from = *at; *at < upto && x->text.len < STATEMENT_BYTES; (*at)++) {
        (void)shard_read_field(p->line[*at].at, &key);
        dr_str_addf(&x->text, "%s(%zu,", *at > from ? "," : "", *at);
        shard_add_literal(x, m->table.key[0], dr_str_text(&key));
        dr_str_addc(&x->text, ')');
    }
    return dr_sql_send(x, nullptr, nullptr);
}

static enum dr_code ask_router(const struct dr_shard_spread *x, const struct sql_shard_move *m,
                               struct shard_packet *p, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(m->source->db, nullptr, err);
    DR_AUTO(str) struct dr_str query = {};
    for (uint32_t s = 0; s < x->to->shard_count; s++) {
        dr_str_addf(&query, "%sSELECT n, %u FROM \"" SQL_SHARD_ROUTER "%s\" PARTITION (p%u)",
                    s > 0 ? " UNION ALL " : "", s, m->id->name, s);
    }
    for (size_t at = 0; at < p->count;) {
        DR_TRY(fill_router(&sql, m, p, &at));
        DR_TRY(dr_sql_each(&sql, take_partition, p, "%s", query.data));
    }
    return DR_OK;
}

/* ---- parcels ---- */

static void split_lines(struct shard_packet *p)
{
    const char *end = dr_str_text(&p->text) + p->text.len;
    size_t lines = 0;
    for (const char *at = dr_str_text(&p->text); at < end;
         at = (const char *)rawmemchr(at, '\n') + 1) {
        lines++;
    }
    p->line = dr_calloc(lines + 1, sizeof *p->line);
    for (const char *at = dr_str_text(&p->text); at < end; at = p->line[p->count++].upto) {
        p->line[p->count] = (struct shard_line){.at = at,
                                                .values = (const char *)rawmemchr(at, '\t') + 1,
                                                .upto = (const char *)rawmemchr(at, '\n') + 1,
                                                .shard = UINT32_MAX};
    }
    p->piped.rows = p->count;
}

static enum dr_code route_lines(const struct dr_shard_spread *x, const struct sql_shard_move *m,
                                struct shard_packet *p, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str key = {};
    if (needs_router(x, m)) {
        const struct sql_shard_move router = router_location(x, m);
        return ask_router(x, &router, p, err);
    }
    for (size_t i = 0; i < p->count; i++) {
        p->line[i].shard = needs_key(x) ? shard_of(x->to, &p->line[i], &key) : x->shard;
    }
    return DR_OK;
}

static enum dr_code link_lines(struct shard_packet *p, uint32_t shard_count, struct dr_err *err)
{
    p->first = dr_calloc(shard_count, sizeof(const struct shard_line *));
    for (size_t i = p->count; i > 0; i--) {
        struct shard_line *line = &p->line[i - 1];
        if (line->shard >= shard_count) {
            return dr_fail(err, DR_BUSY, "the server did not tell the shard of a key");
        }
        line->next = p->first[line->shard];
        p->first[line->shard] = line;
    }
    return DR_OK;
}

enum dr_code shard_packet_read(const struct dr_shard_spread *x, const struct sql_shard_move *m,
                               const char *fields, const char *from, uint64_t bytes_max,
                               struct shard_packet *out, struct dr_err *err)
{
    DR_AUTO(free)
    char *select =
        dr_asprintf("SELECT %s AS drover_route, %s FROM %s", route_field(x, m), fields, from);
    const struct dr_sqldb_pipe pipe = {.select = select,
                                       .has_generated = m->table.has_generated,
                                       .bytes_max = bytes_max,
                                       .lines = &out->text};
    DR_TRY(dr_sqldb_pipe(m->source->db, nullptr, nullptr, 0, &pipe, &out->piped, err));
    if (out->piped.is_over) {
        return DR_OK;
    }
    split_lines(out);
    DR_TRY(route_lines(x, m, out, err));
    return link_lines(out, x->to->shard_count, err);
}

enum dr_code shard_packet_check(const struct dr_shard_spread *x, const struct sql_shard_move *m,
                                const struct shard_packet *p, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str key = {};
    const bool is_hashed = m->source->is_pg && x->to->shard_count > 1;
    const bool is_known = dr_shard_spread_merges(x) && (x->from->route != nullptr || is_hashed);
    for (size_t i = 0; is_known && i < p->count; i++) {
        uint32_t shard = shard_of(x->from, &p->line[i], &key);
        if (shard != x->shard) {
            return dr_shard_fail_misplaced(x, shard, err);
        }
    }
    return DR_OK;
}

void shard_packet_fini(struct shard_packet *p)
{
    dr_str_fini(&p->text);
    dr_free(p->line);
    dr_free((void *)p->first);
    *p = (struct shard_packet){};
}
