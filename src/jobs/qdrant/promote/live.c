/* SPDX-License-Identifier: Apache-2.0 */
/* Answers --url: the check before a promotion, or the verification after it. Blocks. */
#include "jobs/qdrant/promote/promote_private.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "adapters/qdrant/client.h"
#include "base/file.h"
#include "base/json_build.h"
#include "base/shell.h"

constexpr size_t COUNT_BYTES = 32;

static enum dr_code open_peer(const struct promote_question *q, size_t i, struct dr_qdrant **out,
                              struct dr_err *err)
{
    return dr_qdrant_open(json_string_value(json_array_get(q->urls, i)), out, err);
}

static enum dr_code take_sample(const struct promote_question *q, const json_t *key, json_t **out,
                                struct dr_err *err)
{
    struct dr_qdrant *client = nullptr;
    DR_TRY(open_peer(q, 0, &client, err));
    const enum dr_code rc = promote_sample_points(client, q->name, key, out, err);
    dr_qdrant_close(client);
    return rc;
}

/* Whether the key (json_null: none) has exactly the shards 0 to shard_number - 1. */
static bool has_first_shards(const json_t *cluster, const json_t *key)
{
    const json_int_t count = dr_json_get_integer(cluster, "shard_number");
    json_int_t found = 0;
    DR_JSON_MEMBERS (id, own, json_object_get(cluster, "shards")) {
        int64_t number = 0;
        const bool is_first = dr_parse_i64(id, &number) && number < count;
        if (is_first != (json_equal(own, key) != 0)) {
            return false;
        }
        found += is_first;
    }
    return found == count;
}

/* ---- the baseline ---- */

static enum dr_code load_baseline(const struct promote_question *q, json_t **out,
                                  struct dr_err *err)
{
    DR_TRY(dr_json_load(q->baseline, out, err));
    if (strcmp(dr_json_get_string(*out, "collection"), q->name) != 0 ||
        !json_is_integer(json_object_get(*out, "points")) ||
        !json_is_array(json_object_get(*out, "sample"))) {
        return dr_fail(err, DR_INPUT, "%s is not a baseline of the collection \"%s\"", q->baseline,
                       q->name);
    }
    return DR_OK;
}

/* Replaces only an earlier baseline of the same collection. */
static enum dr_code save_baseline(const struct promote_question *q, const json_t *cluster,
                                  const json_t *points, struct dr_err *err)
{
    DR_AUTO(json) json_t *earlier = nullptr;
    DR_AUTO(json) json_t *baseline = json_deep_copy(points);
    dr_json_put(&baseline, "collection", json_string(q->name));
    dr_json_put(&baseline, "shard_number",
                json_integer(dr_json_get_integer(cluster, "shard_number")));
    DR_AUTO(free) char *text = baseline != nullptr ? dr_json_text(baseline) : nullptr;
    DR_TRY(access(q->baseline, F_OK) == 0 ? load_baseline(q, &earlier, err) : DR_OK);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    return dr_file_replace(q->baseline, text, strlen(text), err);
}

/* ---- before and after ---- */

static enum dr_code check(const struct promote_question *q, const json_t *cluster,
                          json_t **points_out, struct dr_err *err)
{
    if (q->is_verify) {
        return dr_fail(err, DR_REFUSED, "\"%s\" is not promoted: it has automatic sharding",
                       q->name);
    }
    if (!has_first_shards(cluster, json_null())) {
        return dr_fail(err, DR_REFUSED,
                       "the shards are not those of automatic sharding; if a promotion was "
                       "interrupted, stop all peers and repeat it");
    }
    DR_TRY(take_sample(q, nullptr, points_out, err));
    return q->baseline != nullptr && !q->is_dry_run ? save_baseline(q, cluster, *points_out, err)
                                                    : DR_OK;
}

/* One peer does not know the sharding method of another. */
static bool has_seen_all(const json_t *cluster)
{
    return dr_json_get_integer(cluster, "peers_asked") >= dr_json_get_integer(cluster, "peers");
}

static enum dr_code verify(const struct promote_question *q, const json_t *cluster,
                           json_t **points_out, struct dr_err *err)
{
    if (q->is_verify && !has_seen_all(cluster)) {
        return dr_fail(err, DR_REFUSED,
                       "the URLs lead to only %lld of the cluster's %lld peers, and a forgotten "
                       "peer can destroy the collection; give a --url for each",
                       dr_json_get_integer(cluster, "peers_asked"),
                       dr_json_get_integer(cluster, "peers"));
    }
    if (!has_first_shards(cluster, q->key)) {
        return dr_fail(err, DR_REFUSED,
                       "\"%s\" has custom sharding already, but this key does not have the shards "
                       "0 to %lld; if it was promoted under another, pass --default-shard-key",
                       q->name, dr_json_get_integer(cluster, "shard_number") - 1);
    }
    DR_TRY(q->baseline != nullptr ? load_baseline(q, points_out, err)
                                  : take_sample(q, q->key, points_out, err));
    if (q->baseline != nullptr && dr_json_get_integer(*points_out, "shard_number") !=
                                      dr_json_get_integer(cluster, "shard_number")) {
        return dr_fail(err, DR_REFUSED, "the number of shards differs from that in %s",
                       q->baseline);
    }
    for (size_t i = 0; i < json_array_size(q->urls); i++) {
        struct dr_qdrant *client = nullptr;
        DR_TRY(open_peer(q, i, &client, err));
        const enum dr_code rc = promote_verify_points(client, q, *points_out, err);
        dr_qdrant_close(client);
        DR_TRY(rc);
    }
    return DR_OK;
}

/* ---- printing ---- */

/* The words that every command of the procedure begins with. */
static void add_command(const struct promote_question *q, struct dr_str *out)
{
    char word[PROMOTE_KEY_BYTES_MAX + sizeof "\"\""];
    const char *key = json_is_string(q->key) ? json_string_value(q->key) : "";
    dr_str_add(out, "drover qdrant promote --collection ");
    dr_shell_add_word(out, q->name);
    if (json_is_integer(q->key)) {
        dr_str_addf(out, " --default-shard-key %lld", json_integer_value(q->key));
    } else if (strcmp(key, "default") != 0) {
        const char *quote = key[0] == '"' || key[strspn(key, "0123456789")] == '\0' ? "\"" : "";
        (void)snprintf(word, sizeof word, "%s%s%s", quote, key, quote);
        dr_str_add(out, " --default-shard-key ");
        dr_shell_add_word(out, word);
    }
}

static void print_procedure(const struct promote_question *q, const char *key, struct dr_str *out)
{
    DR_AUTO(str) struct dr_str command = {};
    DR_AUTO(str) struct dr_str baseline = {};
    add_command(q, &command);
    dr_shell_add_word(&baseline, q->baseline != nullptr ? q->baseline : "baseline.json");
    const char *drover = dr_str_text(&command);
    dr_str_addf(out,
                "The collection can be promoted. Nothing in it was changed. The procedure:\n\n"
                "1. Prepare the writers. After the promotion, Qdrant refuses every write that\n"
                "   does not send \"shard_key\": %s. Before it, Qdrant refuses those that do.\n"
                "2. Stop the writers of all collections, take a snapshot, and record the points:\n"
                "     %s --url URL --baseline %s\n"
                "3. Stop ALL peers, and make sure that nothing restarts them.\n"
                "4. Promote every peer's folder, in one command or once on each machine. On\n"
                "   several machines, first run it everywhere with --dry-run.\n"
                "     %s --storage DIR ...\n"
                "5. Confirm that no peer was left out: mixed peers can destroy the collection.\n"
                "   For another machine, copy its DIR/%s/%s/%s here.\n"
                "     %s --confirm --storage DIR ... --receipt FILE ...\n"
                "6. Start the peers, verify with one --url for each, then start the writers:\n"
                "     %s --verify --url URL ... --baseline %s\n",
                key, drover, dr_str_text(&baseline), drover, PROMOTE_SAVED, q->name,
                PROMOTE_RECEIPT, drover, drover, dr_str_text(&baseline));
}

static void tell_of_whole_log(const struct promote_question *q, struct dr_str *out)
{
    dr_str_add(out,
               "the Raft state has no trace of the promotion, as after a restore from a storage "
               "snapshot. A new peer would get other shard numbers. Stop all peers, and run: ");
    add_command(q, out);
    dr_str_add(out, " --storage DIR ...");
}

static void print(const struct promote_question *q, const json_t *result, bool is_custom,
                  struct dr_str *out)
{
    char points[COUNT_BYTES];
    DR_AUTO(free) char *key = dr_json_text(q->key);
    const json_int_t peers = dr_json_get_integer(result, "peers");
    const json_int_t seen =
        dr_json_get_integer(result, is_custom ? "peers_asked" : "peers_reached");
    dr_str_addf(
        out, "collection: %s\nsharding: %s\nshards: %lld\npoints: %s\npeers: %lld\n", q->name,
        dr_json_get_string(result, "method"), dr_json_get_integer(result, "shard_number"),
        dr_human_count((uint64_t)dr_json_get_integer(result, "points"), points, sizeof points),
        peers);
    if (seen < peers) {
        dr_str_addf(out, "warning: only %lld of them could be checked; give a --url for each\n",
                    seen);
    }
    if (!is_custom) {
        dr_str_add(out, "clients: " PROMOTE_CLIENTS "\nsnapshots: " PROMOTE_SNAPSHOTS "\n");
    } else if (!dr_json_get_flag(result, "log_is_cut")) {
        dr_str_add(out, "warning: ");
        tell_of_whole_log(q, out);
        dr_str_addc(out, '\n');
    }
    dr_str_addc(out, '\n');
    if (is_custom && !has_seen_all(result)) {
        dr_str_add(out, "These peers are promoted. Nothing is known about the others.\n");
    } else if (is_custom) {
        dr_str_addf(out,
                    "The promotion is verified%s. %lld sampled points were found under the key%s.\n"
                    "Every write must now send \"shard_key\": %s.\n",
                    q->baseline != nullptr ? ", and the count equals the baseline" : "",
                    dr_json_get_integer(result, "sampled"),
                    q->is_dry_run ? "" : ", and writes reach them", key);
    } else {
        print_procedure(q, key, out);
    }
}

enum dr_code promote_ask_cluster(const struct promote_question *q, json_t **out,
                                 struct dr_str *text_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *result = nullptr;
    DR_AUTO(json) json_t *points = nullptr;
    DR_TRY(promote_survey_cluster(q, &result, err));
    const bool is_custom = strcmp(dr_json_get_string(result, "method"), "custom") == 0;
    DR_TRY(is_custom ? verify(q, result, &points, err) : check(q, result, &points, err));
    if (is_custom && q->is_verify && !dr_json_get_flag(result, "log_is_cut")) {
        DR_AUTO(str) struct dr_str why = {};
        tell_of_whole_log(q, &why);
        return dr_fail(err, DR_REFUSED, "%s", dr_str_text(&why));
    }
    if (json_object_update_new(result,
                               json_pack("{s:s, s:s, s:O, s:I, s:I}", "result",
                                         !is_custom             ? "ready"
                                         : has_seen_all(result) ? "verified"
                                                                : "incomplete",
                                         "collection", q->name, "shard_key", q->key, "points",
                                         dr_json_get_integer(points, "points"), "sampled",
                                         (json_int_t)dr_json_get_length(points, "sample"))) != 0) {
        return dr_fail_text(err);
    }
    print(q, result, is_custom, text_out);
    *out = json_incref(result);
    return DR_OK;
}
