/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the backlog: counts it, lists its keys and fetches its rows. One thread.
 *
 * PostgreSQL's index (service, replaced_at) does not order records with the same replaced_at, so
 * each ordered query sorts all of them. A walk therefore lists keys in pages that grow quickly, and
 * fetches each batch by primary key just before it is needed. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/compare.h"
#include "base/mem.h"
#include "base/str.h"
#include "tokenserver/purge_private.h"

constexpr int PAGE_GROWTH = 16;
constexpr int PAGE_KEYS_MAX = 250000;
constexpr int PARAMS_MAX = 8;
constexpr int FETCH_COLUMNS = 10;

/* A statement under construction with its parameters. */
struct statement {
    struct dr_str sql;
    struct dr_value param[PARAMS_MAX];
    uint32_t param_count;
};

static void add_param(struct statement *s, int64_t value)
{
    assert(s->param_count < PARAMS_MAX);
    s->param[s->param_count++] = (struct dr_value){.type = DR_V_INT, .i = value};
}

void dr_purge_add_uids(struct dr_str *sql, const int64_t *uid, size_t count)
{
    assert(count > 0);
    for (size_t i = 0; i < count; i++) {
        dr_str_addf(sql, "%s%" PRId64, i == 0 ? "(" : ", ", uid[i]);
    }
    dr_str_addc(sql, ')');
}

/* ---- reading values ---- */

enum dr_code dr_purge_read_int(const struct dr_value *v, const char *what, int64_t *out,
                               struct dr_err *err)
{
    if (v->type != DR_V_INT) {
        return dr_fail(err, DR_CORRUPT,
                       "column %s of the token server's table is not a 64-bit number; is this the "
                       "token server's database?",
                       what);
    }
    *out = v->i;
    return DR_OK;
}

static size_t text_bytes(const struct dr_value *v)
{
    return v->type == DR_V_TEXT || v->type == DR_V_BLOB ? v->len : 0;
}

/* Copies text and a NUL to `to`. Returns the position after them. */
static char *put_text(char *to, const struct dr_value *v)
{
    size_t len = text_bytes(v);
    if (len > 0) {
        memcpy(to, v->data, len);
    }
    to[len] = '\0';
    return to + len + 1;
}

char *dr_purge_copy_text(const struct dr_value *v)
{
    char *text = dr_malloc(text_bytes(v) + 1);
    (void)put_text(text, v);
    return text;
}

/* ---- what is eligible ---- */

/* PostgreSQL has no implicit comparison of a boolean with a number, and the column is either. */
static const char *downed_text(const struct dr_tokenserver *t)
{
    return dr_sqldb_info(t->db)->dialect == DR_SQL_POSTGRES ? "n.downed::int" : "n.downed";
}

static void add_eligible(const struct dr_tokenserver *t, struct statement *s)
{
    dr_str_add(&s->sql, " FROM users u LEFT JOIN nodes n ON n.id = u.nodeid"
                        " WHERE u.service = ? AND u.replaced_at IS NOT NULL AND u.replaced_at < ?");
    add_param(s, t->service_id);
    add_param(s, t->cutoff);
    if (t->o.has_range_start) {
        dr_str_addf(&s->sql, " AND u.uid > %" PRId64, t->o.range_start);
    }
    if (t->o.has_range_end) {
        dr_str_addf(&s->sql, " AND u.uid < %" PRId64, t->o.range_end);
    }
}

static enum dr_code take_counts(void *arg, const struct dr_value *value, uint32_t count,
                                struct dr_err *err)
{
    struct dr_tokenserver_result *result = arg;
    int64_t all = 0, downed = 0;
    assert(count == 2);
    DR_TRY(dr_purge_read_int(&value[0], "count", &all, err));
    DR_TRY(dr_purge_read_int(&value[1], "count", &downed, err));
    result->backlog = (uint64_t)all;
    result->skipped_downed = (uint64_t)downed;
    return DR_OK;
}

static enum dr_code find_service(struct dr_tokenserver *t, struct dr_err *err)
{
    const struct dr_value name = {
        .type = DR_V_TEXT, .data = DR_PURGE_SERVICE, .len = strlen(DR_PURGE_SERVICE)};
    struct dr_value id = {};
    bool is_found = false;
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(256);
    DR_TRY(dr_sqldb_value(t->db, "SELECT id FROM services WHERE service = ?", &name, 1, a, &id,
                          &is_found, err));
    if (!is_found) {
        return dr_fail(err, DR_NOT_FOUND,
                       "table services has no service \"%s\"; is this the token server's database?",
                       DR_PURGE_SERVICE);
    }
    return dr_purge_read_int(&id, "services.id", &t->service_id, err);
}

static enum dr_code note_found(void *arg, const struct dr_value *value, uint32_t count,
                               struct dr_err *err)
{
    *(bool *)arg = true;
    return DR_OK;
}

/* A mistyped id would leave the active data on the real Spanner node unprotected. */
static enum dr_code check_spanner_node(struct dr_tokenserver *t, struct dr_err *err)
{
    const struct dr_value id = {.type = DR_V_INT, .i = t->o.spanner_node_id};
    bool is_found = false;
    DR_TRY(dr_sqldb_query(t->db, "SELECT id FROM nodes WHERE id = ?", &id, 1, note_found, &is_found,
                          err));
    if (!is_found) {
        return dr_fail(err, DR_INPUT,
                       "$SYNC_TOKENSERVER__SPANNER_NODE_ID is %" PRId64
                       ", but table nodes has no such id",
                       id.i);
    }
    return DR_OK;
}

enum dr_code dr_purge_survey(struct dr_tokenserver *t, struct dr_err *err)
{
    struct statement s = {};
    DR_TRY(find_service(t, err));
    if (t->o.has_spanner_node) {
        DR_TRY(check_spanner_node(t, err));
    }
    dr_str_addf(&s.sql, "SELECT COUNT(*), COUNT(CASE WHEN %s <> 0 THEN 1 END)", downed_text(t));
    add_eligible(t, &s);
    enum dr_code rc =
        dr_sqldb_query(t->db, s.sql.data, s.param, s.param_count, take_counts, &t->result, err);
    if (t->o.is_forced) {
        t->result.skipped_downed = 0;
    }
    dr_str_fini(&s.sql);
    return rc;
}

/* ---- fetching ---- */

bool dr_purge_is_same_batch(const int64_t *before, size_t before_count, const int64_t *now,
                            size_t now_count)
{
    return now_count > 0 && before_count == now_count &&
           memcmp(before, now, now_count * sizeof *now) == 0;
}

void dr_purge_scan_fini(struct dr_purge_scan *scan)
{
    dr_free(scan->page.key);
    *scan = (struct dr_purge_scan){};
}

struct fetch {
    struct dr_tokenserver *t;
    struct dr_purge_batch queued;
};

void dr_purge_pass_over(struct dr_tokenserver *t, int64_t uid)
{
    DR_ARRAY_GROW(t->passed, t->passed_count, t->passed_room);
    size_t at = t->passed_count++;
    while (at > 0 && t->passed[at - 1] > uid) {
        t->passed[at] = t->passed[at - 1];
        at--;
    }
    t->passed[at] = uid;
}

/* Witnesses, kept records, and failed rows that could not be deferred or whose clock was set back.
 */
static bool is_passed_over(const struct dr_tokenserver *t, int64_t uid)
{
    return t->passed_count > 0 && bsearch(&uid, t->passed, t->passed_count, sizeof *t->passed,
                                          dr_compare_int64) != nullptr;
}

static enum dr_code read_numbers(const struct dr_value *v, struct dr_purge_row *row,
                                 struct dr_err *err)
{
    DR_TRY(dr_purge_read_int(&v[0], "uid", &row->uid, err));
    DR_TRY(dr_purge_read_int(&v[1], "replaced_at", &row->replaced_at, err));
    DR_TRY(dr_purge_read_int(&v[2], "generation", &row->generation, err));
    row->has_keys_changed_at = v[3].type != DR_V_NULL;
    if (row->has_keys_changed_at) {
        DR_TRY(dr_purge_read_int(&v[3], "keys_changed_at", &row->keys_changed_at, err));
    }
    return DR_OK;
}

/* uid, replaced_at, generation, keys_changed_at, email, client_state, nodeid, node, downed */
static enum dr_code read_row(const struct dr_value *v, struct dr_purge_row **out,
                             struct dr_err *err)
{
    struct dr_purge_row *row =
        dr_calloc(1, sizeof *row + text_bytes(&v[4]) + text_bytes(&v[5]) + 2);
    *out = nullptr;
    enum dr_code rc = read_numbers(v, row, err);
    if (rc != DR_OK) {
        dr_free(row);
        return rc;
    }
    row->email = row->text;
    char *next = put_text(row->text, &v[4]);
    row->client_state = next;
    (void)put_text(next, &v[5]);
    *out = row;
    return DR_OK;
}

/* Put the row into the queue of the node that will be asked. */
static enum dr_code route_row(struct dr_tokenserver *t, struct dr_purge_row *row,
                              const struct dr_value *v, struct dr_err *err)
{
    int64_t node_id = 0, downed = 0;
    struct dr_purge_node *node = nullptr;
    DR_TRY(dr_purge_read_int(&v[6], "nodeid", &node_id, err));
    DR_TRY(dr_purge_read_int(&v[8], "downed", &downed, err));
    row->is_forced = downed != 0;
    bool is_override = row->is_forced && t->override_node != nullptr;
    DR_AUTO(free) char *url = is_override ? dr_strdup(t->override_node) : dr_purge_copy_text(&v[7]);
    dr_purge_find_node(t, node_id, url, is_override, &node);
    row->node = node;
    dr_purge_list_push(&node->fresh, row);
    return DR_OK;
}

static enum dr_code take_row(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    struct fetch *f = arg;
    struct dr_purge_row *row = nullptr;
    assert(count == FETCH_COLUMNS);
    DR_TRY(read_row(value, &row, err));
    if (f->queued.count == DR_PURGE_BATCH_ROWS_MAX) {
        dr_free(row);
        return dr_fail(err, DR_CORRUPT, "users.uid or nodes.id is not unique");
    }
    f->queued.uid[f->queued.count++] = row->uid;
    if (value[9].type == DR_V_NULL) { /* no such node any more */
        dr_purge_confirm(f->t, row, DR_PURGE_NODELESS);
        return DR_OK;
    }
    enum dr_code rc = route_row(f->t, row, value, err);
    if (rc != DR_OK) {
        dr_free(row);
    }
    return rc;
}

/* Nodes that walk their own rows are left out of the main walk, so that rows which cannot be worked
 * on are not fetched again and again. */
static void add_left_out(const struct dr_tokenserver *t, struct statement *s)
{
    bool is_first = true;
    for (size_t i = 0; i < t->node_count; i++) {
        const struct dr_purge_node *n = t->node[i];
        if (!n->has_scan) {
            continue;
        }
        if (n->is_override) {
            dr_str_addf(&s->sql, " AND (n.id IS NULL OR %s = 0)", downed_text(t));
        }
    }
    for (size_t i = 0; i < t->node_count; i++) {
        const struct dr_purge_node *n = t->node[i];
        if (!n->has_scan || n->is_override) {
            continue;
        }
        dr_str_addf(&s->sql, "%s%" PRId64, is_first ? " AND (n.id IS NULL OR n.id NOT IN (" : ", ",
                    n->id);
        is_first = false;
    }
    dr_str_add(&s->sql, is_first ? "" : "))");
}

static void add_node(const struct dr_tokenserver *t, const struct dr_purge_node *n,
                     struct statement *s)
{
    if (n->is_override) {
        dr_str_addf(&s->sql, " AND %s <> 0", downed_text(t));
    } else {
        dr_str_addf(&s->sql, " AND u.nodeid + 0 = %" PRId64 " AND n.id IS NOT NULL", n->id);
        if (t->o.is_forced && t->override_node != nullptr) {
            dr_str_addf(&s->sql, " AND %s = 0",
                        downed_text(t)); /* those belong to the override node */
        }
    }
}

/* Which rows belong to the walk of `node`, or to the main walk if it is NULL. */
static void add_walk(const struct dr_tokenserver *t, const struct dr_purge_node *node,
                     struct statement *s)
{
    if (t->skips_retired) {
        dr_str_addf(&s->sql, " AND u.generation <> %" PRId64, DR_PURGE_RETIRED);
    }
    if (!t->o.is_forced) {
        dr_str_addf(&s->sql, " AND (n.id IS NULL OR %s = 0)", downed_text(t));
    }
    if (node == nullptr) {
        add_left_out(t, s);
    } else {
        add_node(t, node, s);
    }
}

static void write_listing(const struct dr_tokenserver *t, const struct dr_purge_node *node,
                          const struct dr_purge_scan *scan, struct statement *s)
{
    dr_str_addf(&s->sql, "SELECT u.replaced_at, u.uid, n.id, %s", downed_text(t));
    add_eligible(t, s);
    add_walk(t, node, s);
    if (scan->has_from) {
        dr_str_add(&s->sql, " AND u.replaced_at >= ? AND (u.replaced_at > ? OR u.uid > ?)");
        add_param(s, scan->from.replaced_at);
        add_param(s, scan->from.replaced_at);
        add_param(s, scan->from.uid);
    }
    if (scan->has_upto) {
        dr_str_add(&s->sql, " AND u.replaced_at <= ? AND (u.replaced_at < ? OR u.uid < ?)");
        add_param(s, scan->upto.replaced_at);
        add_param(s, scan->upto.replaced_at);
        add_param(s, scan->upto.uid);
    }
    dr_str_addf(&s->sql, " ORDER BY u.replaced_at, u.uid LIMIT %" PRIu64, scan->page.limit);
    if (scan->offset > 0) {
        dr_str_addf(&s->sql, " OFFSET %" PRIu64, scan->offset);
    }
}

/* After the last batch, ends the walk or wraps around to what the offset skipped. */
static void end_scan(struct dr_purge_scan *scan)
{
    dr_free(scan->page.key);
    scan->page = (struct dr_purge_page){};
    if (!scan->is_turning) {
        scan->is_done = true;
        return;
    }
    scan->is_turning = false;
    scan->has_from = false;
    scan->has_upto = scan->has_first;
    scan->upto = scan->first;
    scan->previous.count = 0;
}

/* replaced_at, uid, the node's id, downed */
static enum dr_code take_key(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    struct dr_purge_page *page = arg;
    assert(count == 4);
    struct dr_purge_key key = {.node_id = v[2].type == DR_V_INT ? v[2].i : DR_PURGE_NO_NODE,
                               .is_downed = v[3].type == DR_V_INT && v[3].i != 0};
    if (dr_purge_read_int(&v[0], "replaced_at", &key.replaced_at, err) != DR_OK ||
        dr_purge_read_int(&v[1], "uid", &key.uid, err) != DR_OK) {
        return DR_CORRUPT;
    }
    DR_ARRAY_GROW(page->key, page->count, page->room);
    page->key[page->count++] = key;
    return DR_OK;
}

static enum dr_code list_page(struct dr_tokenserver *t, const struct dr_purge_node *node,
                              struct dr_purge_scan *scan, struct dr_err *err)
{
    struct dr_purge_page *page = &scan->page;
    struct statement s = {};
    uint64_t limit = page->limit == 0 ? t->o.max_per_loop : page->limit * PAGE_GROWTH;
    page->limit = limit < PAGE_KEYS_MAX ? limit : PAGE_KEYS_MAX;
    page->count = page->next = 0;
    write_listing(t, node, scan, &s);
    enum dr_code rc =
        dr_sqldb_query(t->db, s.sql.data, s.param, s.param_count, take_key, page, err);
    dr_str_fini(&s.sql);
    dr_log(t->log, DR_LOG_DEBUG, "keys listed", "keys=%zu after=%" PRId64, page->count,
           scan->from.uid);
    scan->offset = 0; /* only the start is random */
    if (page->count > 0 && !scan->has_first) {
        scan->has_first = true;
        scan->first = page->key[0];
    }
    return rc;
}

/* Has the key's node got a walk of its own since the page was listed? */
static bool is_split_off(const struct dr_tokenserver *t, const struct dr_purge_key *key)
{
    for (size_t i = 0; i < t->node_count; i++) {
        const struct dr_purge_node *n = t->node[i];
        if (n->has_scan && (n->is_override ? key->is_downed : n->id == key->node_id)) {
            return true;
        }
    }
    return false;
}

static enum dr_code next_batch(const struct dr_tokenserver *t, struct dr_purge_scan *scan,
                               struct dr_purge_batch *out, struct dr_err *err)
{
    struct dr_purge_page *page = &scan->page;
    while (page->next < page->count && out->count < t->o.max_per_loop) {
        scan->has_from = true;
        scan->from = page->key[page->next++];
        if (!is_passed_over(t, scan->from.uid) &&
            (scan != &t->scan || !is_split_off(t, &scan->from))) {
            out->uid[out->count++] = scan->from.uid;
        }
    }
    if (dr_purge_is_same_batch(scan->previous.uid, scan->previous.count, out->uid, out->count)) {
        return dr_fail(err, DR_CONFLICT,
                       "loop: the same %zu users came twice in a row, first uid %" PRId64
                       "; something else is changing users.replaced_at during the purge",
                       out->count, out->uid[0]);
    }
    scan->previous = *out;
    if (page->next == page->count && page->count < page->limit) {
        end_scan(scan);
    }
    return DR_OK;
}

static bool has_uid(const struct dr_purge_batch *batch, int64_t uid)
{
    for (size_t i = 0; i < batch->count; i++) {
        if (batch->uid[i] == uid) {
            return true;
        }
    }
    return false;
}

/* Queues those rows of the batch that are still eligible. "+ 0" keeps a planner with stale
 * statistics on the primary key. */
static enum dr_code read_batch(struct dr_tokenserver *t, const struct dr_purge_node *node,
                               const struct dr_purge_batch *batch, struct dr_err *err)
{
    struct statement s = {};
    struct fetch f = {.t = t};
    dr_str_addf(&s.sql,
                "SELECT u.uid, u.replaced_at, u.generation, u.keys_changed_at, u.email,"
                " u.client_state, u.nodeid, n.node, %s, n.id"
                " FROM users u LEFT JOIN nodes n ON n.id = u.nodeid + 0"
                " WHERE u.service + 0 = %" PRId64 " AND u.replaced_at + 0 < %" PRId64
                " AND u.uid IN ",
                downed_text(t), t->service_id, t->cutoff);
    dr_purge_add_uids(&s.sql, batch->uid, batch->count);
    add_walk(t, node, &s);
    dr_str_add(&s.sql, " ORDER BY u.replaced_at, u.uid");
    enum dr_code rc = dr_sqldb_query(t->db, s.sql.data, nullptr, 0, take_row, &f, err);
    dr_str_fini(&s.sql);
    for (size_t i = 0; i < batch->count; i++) {
        if (!has_uid(&f.queued, batch->uid[i])) {
            dr_purge_drop_claim(t, batch->uid[i]);
        }
    }
    if (f.queued.count > 0) {
        t->result.fetched += f.queued.count;
        dr_statsd_count(t->statsd, "purge.batch.fetched", (int64_t)f.queued.count, nullptr);
        dr_log(t->log, DR_LOG_DEBUG, "batch fetched", "rows=%zu node=%s", f.queued.count,
               node == nullptr ? "all" : node->url);
    }
    return rc;
}

static enum dr_code fetch_batch(struct dr_tokenserver *t, struct dr_purge_node *node,
                                struct dr_purge_scan *scan, struct dr_err *err)
{
    struct dr_purge_batch batch = {};
    DR_TRY(scan->page.next < scan->page.count ? DR_OK : list_page(t, node, scan, err));
    DR_TRY(next_batch(t, scan, &batch, err));
    /* First, so that the read sees the last holder's work. */
    DR_TRY(dr_purge_claim(t, &batch, err));
    return batch.count > 0 ? read_batch(t, node, &batch, err) : DR_OK;
}

enum dr_code dr_purge_fetch(struct dr_tokenserver *t, struct dr_purge_node *node,
                            struct dr_purge_scan *scan, struct dr_err *err)
{
    assert(!scan->is_done);
    enum dr_code rc = fetch_batch(t, node, scan, err);
    if (rc != DR_OK) {
        dr_wrap(err, "read old user records");
    }
    return rc;
}

enum dr_code dr_purge_fetch_spread(struct dr_tokenserver *t, struct dr_purge_node *node,
                                   uint32_t count, struct dr_err *err)
{
    struct dr_purge_scan rest = node->has_scan ? node->scan : t->scan;
    struct dr_purge_batch batch = {};
    rest.page = (struct dr_purge_page){.limit = PAGE_KEYS_MAX};
    enum dr_code rc = rest.is_done ? DR_OK : list_page(t, node, &rest, err);
    size_t listed = 0;
    for (size_t i = 0; i < rest.page.count; i++) { /* earlier witnesses may not be deleted yet */
        if (!is_passed_over(t, rest.page.key[i].uid)) {
            rest.page.key[listed++] = rest.page.key[i];
        }
    }
    batch.count = listed < count ? listed : count;
    for (size_t i = 0; i < batch.count; i++) {
        batch.uid[i] = rest.page.key[(i + 1) * listed / batch.count - 1].uid;
    }
    dr_free(rest.page.key);
    DR_TRY(rc);
    DR_TRY(dr_purge_claim(t, &batch, err));
    for (size_t i = 0; i < batch.count; i++) {
        dr_purge_pass_over(t, batch.uid[i]);
    }
    return batch.count > 0 ? read_batch(t, node, &batch, err) : DR_OK;
}
