/* SPDX-License-Identifier: Apache-2.0 */
/* Commands that wait until something is so. Each waits a little and then says DR_BUSY or DR_BRAKED:
 * the queue asks again. */
#include <stdio.h>
#include <string.h>

#include "adapters/manticore/manticore_private.h"
#include "base/array.h"
#include "base/backoff.h"
#include "base/clock.h"
#include "base/words.h"

constexpr int64_t WAIT_MS = 2000;
constexpr int64_t STEP_MS = 20;
constexpr int64_t TURN_STEP_MS = 100;
constexpr int64_t HTTP_WAIT_MS = 10000;

/* Stands for the statement of a busy HTTP session, which the node does not show. */
static const char http_request[] = "an HTTP request";

static const char list_sessions[] = "SELECT * FROM @@system.sessions LIMIT 100000";

enum dr_code manticore_wait_synced(struct manticore_store *s, const struct dr_manticore_command *c,
                                   struct dr_arena *a, struct dr_err *err)
{
    dr_mono_ms end = dr_mono_now() + WAIT_MS;
    for (;;) {
        struct manticore_cluster *there = nullptr;
        DR_TRY(manticore_cluster_read(s, c->cluster, a, &there, err));
        bool is_out = there == nullptr || c->without == nullptr ||
                      !manticore_list_has(there->nodes_view, c->without);
        if (there != nullptr && manticore_cluster_is_ready(there) && there->size >= c->size &&
            is_out) {
            return DR_OK;
        }
        if (dr_mono_now() >= end) {
            return dr_fail(err, DR_BUSY,
                           "Manticore node %s: cluster %s is %s, %s with %llu members, wanted: "
                           "primary, synced with %llu%s%s",
                           s->shown, c->cluster, there == nullptr ? "not there" : there->status,
                           there == nullptr ? "not there" : there->node_state,
                           (unsigned long long)(there == nullptr ? 0 : there->size),
                           (unsigned long long)c->size, c->without == nullptr ? "" : ", without ",
                           c->without == nullptr ? "" : c->without);
        }
        (void)dr_wait_ms(STEP_MS, nullptr, nullptr);
    }
}

/* --- wait-applied --- */

static enum dr_code catch_up(struct manticore_store *s, const struct manticore_cluster *theirs,
                             struct dr_arena *a, struct dr_err *err)
{
    dr_mono_ms end = dr_mono_now() + WAIT_MS;
    for (;;) {
        struct manticore_cluster *ours = nullptr;
        DR_TRY(manticore_cluster_read(s, theirs->name, a, &ours, err));
        if (ours == nullptr || strcmp(ours->status, "primary") != 0 ||
            strcmp(ours->node_state, "joining") == 0 ||
            strcmp(ours->nodes_view, theirs->nodes_view) != 0 ||
            ours->committed >= theirs->committed) {
            return DR_OK;
        }
        if (dr_mono_now() >= end) {
            return dr_fail(err, DR_BUSY, "Manticore node %s has yet to apply writes of cluster %s",
                           s->shown, ours->name);
        }
        (void)dr_wait_ms(STEP_MS, nullptr, nullptr);
    }
}

enum dr_code manticore_catch_up(struct manticore_store *s, struct manticore_store *other,
                                struct dr_arena *a, struct dr_err *err)
{
    struct manticore_cluster *theirs = nullptr;
    uint32_t count = 0;
    DR_TRY(manticore_clusters_read(other, a, &theirs, &count, err));
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(catch_up(s, &theirs[i], a, err));
    }
    return DR_OK;
}

enum dr_code manticore_wait_applied(struct manticore_store *s, const struct dr_manticore_command *c,
                                    struct dr_arena *a, struct dr_err *err)
{
    struct manticore_store *other = nullptr;
    enum dr_code rc = manticore_open_other(s, c->node, &other, err);
    if (rc == DR_OK) {
        rc = manticore_catch_up(s, other, a, err);
    }
    manticore_close(other);
    return rc;
}

/* --- wait-unused -------------------------------------------------------------------------------
 */
struct session {
    const char *conn, *text;
    double seconds; /* since the statement began */
    bool is_past;
};

struct sessions {
    struct dr_arena *arena;
    const char *table;
    struct session *session;
    uint32_t count;
    size_t room;
};

/* The table's name as a whole word. */
static bool names_table(const char *text, const char *table)
{
    size_t bytes = strlen(table);
    for (const char *p = strcasestr(text, table); p != nullptr; p = strcasestr(p + 1, table)) {
        bool is_start = p == text || strchr(" \t\r\n`,:.(", p[-1]) != nullptr;
        bool is_end = p[bytes] == '\0' || strchr(" \t\r\n`,:;()=", p[bytes]) != nullptr;
        if (is_start && is_end) {
            return true;
        }
    }
    return false;
}

static const char *cell_of(const char *const *cell, const char *const *name, uint32_t count,
                           const char *wanted)
{
    for (uint32_t i = 0; i < count; i++) {
        if (strcasecmp(name[i], wanted) == 0) {
            return cell[i] == nullptr ? "" : cell[i];
        }
    }
    return "";
}

/* "" for a session that waits for its client: it has ended its statement. */
static const char *running_statement(const char *const *cell, const char *const *name,
                                     uint32_t count)
{
    const char *state = cell_of(cell, name, count, "state");
    bool is_idle = strcasestr(state, "idle") != nullptr || strcasestr(state, "net_") != nullptr;
    return is_idle ? "" : cell_of(cell, name, count, "last cmd");
}

/* "0.000123", "573us", "4ms", "2s" or "1m 5s". */
static double seconds_of(const char *text)
{
    double n = 0;
    char unit[4] = "";
    // NOLINTNEXTLINE(bugprone-unchecked-string-to-number-conversion)
    int got = sscanf(text, "%lf%3s", &n, unit);
    if (got < 1) {
        return 0;
    }
    if (strcmp(unit, "m") == 0 || strcmp(unit, "h") == 0) {
        return n * (unit[0] == 'm' ? 60 : 3600);
    }
    return strcmp(unit, "us") == 0 ? n / 1e6 : strcmp(unit, "ms") == 0 ? n / 1e3 : n;
}

/* What the session is running, if that may use the table; else NULL. */
static const char *possible_use(const char *const *cell, const char *const *name, uint32_t count,
                                const char *table)
{
    const char *text = running_statement(cell, name, count);
    if (strcmp(text, list_sessions) == 0) { /* a table may be named "sessions" */
        return nullptr;
    }
    if (dr_starts_with(cell_of(cell, name, count, "proto"), "http")) {
        return strcmp(cell_of(cell, name, count, "state"), "net_idle") == 0 ? nullptr
                                                                            : http_request;
    }
    /* A write that another node's wrapper has sent. The time of one that has ended lacks the "ago".
     */
    bool is_forwarded = strcmp(text, "shard_write") == 0 &&
                        strstr(cell_of(cell, name, count, "last cmd time"), "ago") != nullptr;
    return is_forwarded || names_table(text, table) || names_table(text, "COMMIT") ? text : nullptr;
}

static enum dr_code note_session(void *arg, const char *const *cell, const char *const *name,
                                 uint32_t count, struct dr_err *err)
{
    struct sessions *all = arg;
    const char *text = possible_use(cell, name, count, all->table);
    if (text == nullptr) {
        return DR_OK;
    }
    DR_ARRAY_GROW_IN(all->arena, all->session, all->count, all->room);
    struct session one = {.conn = dr_arena_strdup(all->arena, cell_of(cell, name, count, "connid")),
                          .text = dr_arena_strdup(all->arena, text),
                          .seconds = seconds_of(cell_of(cell, name, count, "last cmd time"))};
    all->session[all->count++] = one;
    return DR_OK;
}

static enum dr_code read_sessions(struct manticore_store *s, const char *table, struct dr_arena *a,
                                  struct sessions *out, struct dr_err *err)
{
    *out = (struct sessions){.arena = a, .table = table};
    return manticore_ask(s, list_sessions, note_session, out, err);
}

/* Is this very statement still running? The same text with less time behind it is a later one. */
static bool still_runs(const struct session *one, const struct sessions *now)
{
    for (uint32_t i = 0; i < now->count; i++) {
        const struct session *n = &now->session[i];
        if (strcmp(n->conn, one->conn) == 0) {
            return strcmp(n->text, one->text) == 0 && n->seconds >= one->seconds;
        }
    }
    return false;
}

/* Statements that began before the wrapper was made anew may still send rows to the old holders.
 * Those that run now are waited for; whatever begins from here on knows the new wrapper. */
enum dr_code manticore_wait_unused(struct manticore_store *s, const struct dr_manticore_command *c,
                                   struct dr_arena *a, struct dr_err *err)
{
    struct sessions first;
    dr_mono_ms start = dr_mono_now();
    DR_TRY(read_sessions(s, c->table, a, &first, err));
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && first.count > 0) {
        struct sessions now;
        uint32_t statements = 0;
        uint32_t requests = 0;
        (void)dr_wait_ms(STEP_MS, nullptr, nullptr);
        rc = read_sessions(s, c->table, a, &now, err);
        for (uint32_t i = 0; rc == DR_OK && i < first.count; i++) {
            struct session *one = &first.session[i];
            one->is_past = one->is_past || !still_runs(one, &now);
            *(strcmp(one->text, http_request) == 0 ? &requests : &statements) += !one->is_past;
        }
        if (statements + requests == 0) {
            break;
        }
        /* An HTTP session has to be seen idle between two requests, which takes more looks. */
        if (dr_mono_now() >= start + (statements > 0 ? WAIT_MS : HTTP_WAIT_MS)) {
            return dr_fail(
                err, DR_BUSY,
                "Manticore node %s: %u statements on the former %s and %u HTTP requests still run",
                s->shown, statements, c->table, requests);
        }
    }
    return rc;
}

/* --- statements that change a cluster --- */

static enum dr_code note_cluster_change(void *arg, const char *const *cell, const char *const *name,
                                        uint32_t count, struct dr_err *err)
{
    static const char *const changes[] = {"CREATE CLUSTER ", "JOIN CLUSTER ",
                                          "ALTER CLUSTER ",  "EXIT CLUSTER ",
                                          "DELETE CLUSTER ", "ALTER TABLE system."};
    const struct manticore_store *s = arg;
    const char *text = running_statement(cell, name, count);
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        if (strncasecmp(text, changes[i], strlen(changes[i])) == 0) {
            return dr_fail(err, DR_BRAKED, "Manticore node %s is still running %.120s", s->shown,
                           text);
        }
    }
    return DR_OK;
}

static void add_progress(struct manticore_store *s, struct dr_arena *a, struct dr_err *err)
{
    struct manticore_cluster *all = nullptr;
    uint32_t count = 0;
    if (manticore_clusters_read(s, a, &all, &count, nullptr) != DR_OK) {
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (strcmp(all[i].sst_stage, "-") != 0) {
            dr_wrap(err, "%.4s%% (%.30s)", all[i].sst_total, all[i].sst_stage);
        }
    }
}

/* Such a statement goes on after its client has left, and only the sessions show it. */
enum dr_code manticore_wait_turn(struct manticore_store *s, struct dr_arena *a, struct dr_err *err)
{
    dr_mono_ms end = dr_mono_now() + WAIT_MS;
    for (;;) {
        enum dr_code rc = manticore_ask(s, list_sessions, note_cluster_change, s, err);
        if (rc != DR_BRAKED) {
            return rc;
        }
        if (dr_mono_now() >= end) {
            add_progress(s, a, err);
            return rc;
        }
        dr_err_clear(err);
        (void)dr_wait_ms(TURN_STEP_MS, nullptr, nullptr);
    }
}
