/* SPDX-License-Identifier: Apache-2.0 */
/* Changes the files of one locked and checked folder. Blocks.
 *
 *   promote:  no receipt > claim > save > cut the log > note the cut > mapping > configuration >
 * receipt revert:   no receipt > claim > configuration > mapping > receipt
 *
 * The configuration decides. Custom sharding without its mapping would be a collection without
 * shards, so that state never exists. */
#include "jobs/qdrant/promote/promote_private.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/file.h"
#include "base/json_build.h"
#include "base/json_scan.h"

constexpr size_t TIME_BYTES = 32;

static enum dr_code put_text(const struct promote_folder *f, const char *folder, const char *name,
                             const struct dr_str *text, struct dr_err *err)
{
    char path[PATH_MAX];
    struct stat like;
    const struct promote_content content = {.head = text->data, .head_bytes = text->len};
    if (stat(promote_path(f->path, PROMOTE_CONFIG, path), &like) != 0) {
        return dr_fail_errno(err, errno, "read", path);
    }
    return promote_replace(folder, name, &content, &like, err);
}

/* Leaves *out empty if there is no such file. */
static enum dr_code get_text(const char *folder, const char *name, struct dr_str *out,
                             struct dr_err *err)
{
    char path[PATH_MAX];
    DR_AUTO(free) char *text = nullptr;
    size_t bytes = 0;
    if (!promote_exists(folder, name)) {
        return DR_OK;
    }
    DR_TRY(
        dr_file_load(promote_path(folder, name, path), PROMOTE_FILE_BYTES_MAX, &text, &bytes, err));
    dr_str_addn(out, text, bytes);
    return DR_OK;
}

/* Edits the text, so that every other byte stays as Qdrant wrote it. False without "params". */
static bool set_method(const struct dr_str *config, const char *method, struct dr_str *out)
{
    const char *text = dr_str_text(config);
    const struct dr_json_span params =
        dr_json_scan_member(dr_json_scan_value(text, config->len), "params");
    if (params.at == nullptr) {
        return false;
    }
    const struct dr_json_span old = dr_json_scan_member(params, "sharding_method");
    const size_t from = (size_t)((old.at != nullptr ? old.at : params.at + 1) - text);
    const size_t upto = from + (old.at != nullptr ? old.len : 0);
    dr_str_addn(out, text, from);
    dr_str_addf(out, old.at != nullptr ? "\"%s\"" : "\"sharding_method\":\"%s\",", method);
    dr_str_addn(out, text + upto, config->len - upto);
    return true;
}

static enum dr_code write_method(const struct promote_folder *f, const char *method,
                                 struct dr_err *err)
{
    DR_AUTO(str) struct dr_str config = {};
    DR_AUTO(str) struct dr_str changed = {};
    DR_TRY(get_text(f->path, PROMOTE_CONFIG, &config, err));
    if (!set_method(&config, method, &changed)) {
        return dr_fail(err, DR_CORRUPT, "%s/%s: has no params", f->path, PROMOTE_CONFIG);
    }
    return put_text(f, f->path, PROMOTE_CONFIG, &changed, err);
}

/* With NULL, the empty mapping of automatic sharding. */
static enum dr_code write_mapping(const struct promote_folder *f, const json_t *key,
                                  struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    DR_AUTO(free) char *key_text = key != nullptr ? dr_json_text(key) : nullptr;
    if (key != nullptr && key_text == nullptr) {
        return dr_fail_text(err);
    }
    if (key != nullptr) {
        dr_str_addf(&text, "[{\"key\":%s,\"shard_ids\":[0", key_text);
    }
    for (uint32_t id = 1; key != nullptr && id < f->shards; id++) {
        dr_str_addf(&text, ",%" PRIu32, id);
    }
    dr_str_add(&text, key != nullptr ? "]}]" : "[]");
    return put_text(f, f->path, PROMOTE_MAPPING, &text, err);
}

static enum dr_code save_json(const struct promote_folder *f, const char *name, const json_t *value,
                              struct dr_err *err)
{
    DR_AUTO(str) struct dr_str line = {};
    DR_AUTO(free) char *text = value != nullptr ? dr_json_text(value) : nullptr;
    dr_str_addf(&line, "%s\n", text != nullptr ? text : "");
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    return put_text(f, f->saved, name, &line, err);
}

json_t *promote_dated_receipt(const struct promote_folder *f, const json_t *key)
{
    char text[TIME_BYTES];
    const dr_wall_ms now = dr_wall_now();
    json_t *receipt = promote_folder_receipt(f, key);
    dr_json_put(&receipt, "written_at", json_string(dr_wall_text(now, text, sizeof text)));
    dr_json_put(&receipt, "applied", json_integer((json_int_t)f->applied));
    dr_json_put(&receipt, "ran_ms", json_integer(f->ran_ms));
    dr_json_put(&receipt, "edited_ms", json_integer(f->edited_ms));
    return receipt;
}

enum dr_code promote_write_receipt(const struct promote_folder *f, const json_t *key,
                                   struct dr_err *err)
{
    DR_AUTO(json) json_t *receipt = promote_dated_receipt(f, key);
    return save_json(f, PROMOTE_RECEIPT, receipt, err);
}

/* Qdrant's API does not show where the log begins, but it shows the cluster's metadata. A new peer
 * inherits that. A peer that is restored from a storage snapshot loses it together with the cut. */
static enum dr_code note_cut(const struct promote_folder *f, struct dr_err *err)
{
    const json_t *metadata = json_object_get(f->raft, "cluster_metadata");
    DR_AUTO(str) struct dr_str state = {};
    DR_AUTO(str) struct dr_str changed = {};
    if (json_object_get(metadata, PROMOTE_CUT_KEY) != nullptr) {
        return DR_OK;
    }
    DR_TRY(get_text(f->storage, PROMOTE_RAFT, &state, err));
    const struct dr_json_span whole = dr_json_scan_value(dr_str_text(&state), state.len);
    const char *brace =
        metadata == nullptr ? whole.at : dr_json_scan_member(whole, "cluster_metadata").at;
    if (brace != nullptr && *brace == '{') {
        dr_str_addn(&changed, whole.at, (size_t)(brace + 1 - whole.at));
        dr_str_addf(&changed,
                    metadata == nullptr ? "\"cluster_metadata\":{\"%s\":true}," : "\"%s\":true",
                    PROMOTE_CUT_KEY);
        dr_str_add(&changed, json_object_size(metadata) > 0 ? "," : "");
        dr_str_add(&changed, brace + 1);
        DR_TRY(put_text(f, f->storage, PROMOTE_RAFT, &changed, err));
    }
    return DR_OK;
}

static enum dr_code begin(const struct promote_folder *f, const json_t *claim, struct dr_err *err)
{
    char parent[PATH_MAX];
    DR_TRY(promote_make_folder(f->storage, PROMOTE_SAVED, f->path, err));
    DR_TRY(promote_make_folder(promote_path(f->storage, PROMOTE_SAVED, parent), f->name, f->path,
                               err));
    DR_TRY(promote_remove(f->saved, PROMOTE_RECEIPT, err));
    return save_json(f, PROMOTE_CLAIM, claim, err);
}

static enum dr_code save(const struct promote_folder *f, const char *name, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    DR_TRY(get_text(f->path, name, &text, err));
    if (text.len > 0) {
        DR_TRY(put_text(f, f->saved, name, &text, err));
    }
    return DR_OK;
}

enum dr_code promote_apply(const struct promote_folder *f, const json_t *key, const json_t *claim,
                           struct dr_err *err)
{
    const bool has_mapping = promote_folder_has_key(f, key);
    DR_TRY(begin(f, claim, err));
    if (!f->is_custom) {
        DR_TRY(save(f, PROMOTE_CONFIG, err));
    }
    if (!has_mapping) {
        DR_TRY(save(f, PROMOTE_MAPPING, err));
    }
    DR_TRY(promote_log_cut(f->storage, &f->log, err));
    DR_TRY(note_cut(f, err));
    if (!has_mapping) {
        DR_TRY(write_mapping(f, key, err));
    }
    if (!f->is_custom) {
        DR_TRY(write_method(f, "custom", err));
    }
    return promote_write_receipt(f, key, err);
}

/* The saved file comes back only if nothing else has changed. Settings made since must stay, or the
 * configuration would no longer describe the segments. */
static enum dr_code restore_config(const struct promote_folder *f, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str former = {};
    DR_AUTO(str) struct dr_str promoted = {};
    DR_AUTO(str) struct dr_str current = {};
    DR_TRY(get_text(f->saved, PROMOTE_CONFIG, &former, err));
    DR_TRY(get_text(f->path, PROMOTE_CONFIG, &current, err));
    const bool is_unchanged = set_method(&former, "custom", &promoted) &&
                              strcmp(dr_str_text(&promoted), dr_str_text(&current)) == 0 &&
                              strcmp(dr_str_text(&former), dr_str_text(&current)) != 0;
    return is_unchanged ? put_text(f, f->path, PROMOTE_CONFIG, &former, err)
                        : write_method(f, "auto", err);
}

enum dr_code promote_revert(const struct promote_folder *f, const json_t *claim, struct dr_err *err)
{
    DR_TRY(begin(f, claim, err));
    if (f->is_custom) {
        DR_TRY(restore_config(f, err));
    }
    DR_TRY(write_mapping(f, nullptr, err));
    return promote_write_receipt(f, nullptr, err);
}
