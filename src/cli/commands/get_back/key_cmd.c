/* SPDX-License-Identifier: Apache-2.0 */
/* The commands key create, show, list, rotate and reseal. Main thread.
 *
 * DIR/encryption.json notes where the data folder's key file is, so that no later command can
 * forget to encrypt. It holds no secret. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/json_build.h"
#include "base/words.h"
#include "cli/commands/get_back/get_back.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "engine/expiry/keys.h"
#include "engine/operation/show.h"

static json_t *note; /* of the data folder, or NULL; the keyring borrows from it */

static const char *noted(const char *member)
{
    return dr_json_get_text(note, member);
}

static char *note_path(const struct dr_cli *c, char path[PATH_MAX])
{
    (void)snprintf(path, PATH_MAX, "%s/encryption.json", c->data_dir);
    return path;
}

static enum dr_code read_note(const struct dr_cli *c, struct dr_err *err)
{
    char path[PATH_MAX];
    if (access(note_path(c, path), F_OK) != 0) {
        return DR_OK;
    }
    DR_TRY(dr_json_load(path, &note, err));
    if (json_object_get(note, "key_file") == nullptr &&
        json_object_size(note) + json_array_size(note) >
            (json_object_get(note, "key") != nullptr)) {
        json_decref(note); /* another program's */
        note = nullptr;
        return DR_OK;
    }
    if (noted("key_file") == nullptr || noted("key") == nullptr) {
        return dr_fail(err, DR_INPUT, "%s: is damaged; remove it, and name the key with --key-file",
                       path);
    }
    return DR_OK;
}

enum dr_code dr_cli_keyring_init(struct dr_cli *c, struct dr_err *err)
{
    const char *variable = getenv("DROVER_KEY_FILE");
    const char *named =
        dr_args_text(c->args, "key-file",
                     variable != nullptr && variable[0] != '\0' ? variable : c->config.key_file);
    if (named != nullptr && (named[0] == '\0' || strstr(named, "drover-secret-") != nullptr)) {
        return dr_fail(err, DR_USAGE,
                       "--key-file and $DROVER_KEY_FILE need the path of a file, or none");
    }
    const enum dr_code rc = read_note(c, err);
    const bool is_off = named != nullptr && strcmp(named, "none") == 0;
    const char *path = named != nullptr ? named : noted("key_file");
    dr_keyring_set(
        &(struct dr_key_settings){.key_file = is_off ? nullptr : path,
                                  .recipients = c->config.recipients,
                                  .made_key_id = noted("key"),
                                  .is_file_remembered = named == nullptr && path != nullptr,
                                  .is_off = is_off});
    return rc;
}

void dr_cli_keyring_fini(void)
{
    dr_keyring_set(&(struct dr_key_settings){});
    json_decref(note);
    note = nullptr;
}

static enum dr_code write_note(const struct dr_cli *c, const char *key_file,
                               const struct dr_public_key *key, struct dr_err *err)
{
    char path[PATH_MAX];
    DR_AUTO(json) json_t *j = json_pack("{s:s, s:s}", "key_file", key_file, "key", key->id);
    DR_AUTO(free) char *text = j == nullptr ? nullptr : dr_json_text_in_order(j);
    if (text == nullptr) {
        return dr_fail(err, DR_INPUT, "the path of a key file must be UTF-8");
    }
    DR_TRY(dr_dir_make(c->data_dir, err));
    if (text != nullptr) {
        DR_TRY(dr_file_replace(note_path(c, path), text, strlen(text), err));
    }
    return DR_OK;
}

static json_t *key_json(const struct dr_public_key *key, const char *path)
{
    char text[DR_PUBLIC_KEY_TEXT_BYTES];
    return json_pack("{s:s, s:s, s:o}", "id", key->id, "public_key", dr_public_key_text(key, text),
                     "key_file", dr_show_text_json(path));
}

/* Without --json only the public key, so that a script can take it. */
static enum dr_code print_key(const struct dr_cli *c, const struct dr_public_key *key,
                              const char *path, struct dr_err *err)
{
    char text[DR_PUBLIC_KEY_TEXT_BYTES];
    if (c->is_json) {
        return dr_cli_put_json(key_json(key, path), err);
    }
    (void)puts(dr_public_key_text(key, text));
    return DR_OK;
}

/* ---- create and show ---- */

/* Outside the data folder, and under a name that no other data folder has taken. */
static enum dr_code choose_path(char path[PATH_MAX], struct dr_err *err)
{
    const char *config = getenv("XDG_CONFIG_HOME");
    const char *home = getenv("HOME");
    const bool has_config = config != nullptr && config[0] == '/';
    if (!has_config && (home == nullptr || home[0] != '/')) {
        return dr_fail(err, DR_USAGE,
                       "there is no home folder for the key; use drover key create FILE");
    }
    unsigned number = 0;
    do {
        (void)snprintf(path, PATH_MAX, "%s%s/drover/archive-%u.key", has_config ? config : home,
                       has_config ? "" : "/.config", ++number);
    } while (access(path, F_OK) == 0);
    return DR_OK;
}

static void advise(const struct dr_cli *c, const char *path, bool is_noted)
{
    char folder[PATH_MAX];
    if (dr_args_has(c->args, "recovery")) {
        dr_cli_say(c,
                   "Keep the file offline. Add its public key to \"encryption\": {\"recipients\": "
                   "[...]} in the configuration, and run drover key reseal.");
        return;
    }
    if (is_noted) {
        dr_cli_say(c,
                   "New archives of %s are encrypted. Keep a copy of the key file: without it, "
                   "nothing can be rolled back.",
                   c->data_dir);
    } else {
        dr_cli_say(c, "%s keeps using %s; name the new file with --key-file.", c->data_dir,
                   noted("key_file"));
    }
    if (realpath(c->data_dir, folder) != nullptr && dr_starts_with(path, folder) &&
        path[strlen(folder)] == '/') {
        dr_cli_warn("the key is inside the data folder, so whoever copies that "
                    "folder can read its archives");
    }
}

enum dr_code dr_cli_key_create(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    char chosen[PATH_MAX];
    char full[PATH_MAX];
    struct dr_public_key key;
    const bool is_recovery = dr_args_has(c->args, "recovery");
    const char *path = c->word_count > 0 ? c->word[0] : dr_keyring_settings().key_file;
    if (is_recovery && c->word_count == 0) {
        return dr_fail(err, DR_USAGE, "drover key create --recovery needs a FILE");
    }
    if (path != nullptr &&
        (path[0] == '\0' || strcmp(path, "-") == 0 || strcmp(path, "none") == 0)) {
        return dr_fail(err, DR_USAGE, "drover key create needs the path of a new file");
    }
    if (path == nullptr) {
        DR_TRY(choose_path(chosen, err));
    }
    path = path == nullptr ? chosen : path;
    const bool is_noted = !is_recovery && (note == nullptr || access(noted("key_file"), F_OK) != 0);
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_key_file_create(path, &key, err));
    path = realpath(path, full) != nullptr ? full : path;
    dr_cli_say(c, "The key %s is in %s.", key.id, path);
    DR_TRY(is_noted ? write_note(c, path, &key, err) : DR_OK);
    advise(c, path, is_noted);
    return print_key(c, &key, path, err);
}

enum dr_code dr_cli_key_show(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_public_keys own;
    if (c->word_count > 0) {
        dr_keyring_set(&(struct dr_key_settings){.key_file = c->word[0]});
    }
    DR_TRY(dr_keyring_own(&own, err));
    return print_key(c, &own.at[own.count - 1], dr_keyring_settings().key_file, err);
}

/* ---- list ---- */

/* Takes the key's entry out of `counts`. `key` is NULL where only its id is known. */
static void add_row(json_t **rows, json_t *counts, const char *id, const struct dr_public_key *key,
                    const char *role)
{
    char text[DR_PUBLIC_KEY_TEXT_BYTES];
    dr_json_push(rows, json_pack("{s:s, s:s, s:I, s:s?}", "id", id, "role", role, "operations",
                                 dr_json_get_integer(counts, id), "public_key",
                                 key == nullptr ? nullptr : dr_public_key_text(key, text)));
    (void)json_object_del(counts, id);
}

static enum dr_code add_own_rows(json_t **rows, json_t *counts, struct dr_err *err)
{
    struct dr_public_keys own;
    struct dr_public_keys recipients = {.count = 0};
    enum dr_code rc = dr_keyring_own(&own, err);
    if (rc == DR_OK) {
        rc = dr_keyring_recipients(&recipients, err);
    }
    for (size_t i = 0; i < recipients.count; i++) {
        add_row(rows, counts, recipients.at[i].id, &recipients.at[i],
                i == 0 ? "current" : "recipient");
    }
    for (size_t i = own.count; i-- > 0;) {
        if (!dr_public_keys_have(&recipients, own.at[i].id)) {
            add_row(rows, counts, own.at[i].id, &own.at[i], "old");
        }
    }
    return rc;
}

static bool fill_key(void *rows, uint64_t row, struct dr_str *cell)
{
    const json_t *key = json_array_get(rows, row);
    dr_str_add(&cell[0], dr_json_get_string(key, "id"));
    dr_str_add(&cell[1], dr_json_get_string(key, "role"));
    dr_str_addf(&cell[2], "%lld", dr_json_get_integer(key, "operations"));
    return true;
}

static void print_rows(const struct dr_cli *c, json_t *rows)
{
    if (json_array_size(rows) == 0) {
        dr_cli_say(c, "no keys; drover key create makes one");
        return;
    }
    static const struct dr_column columns[] = {
        {.head = "KEY"}, {.head = "ROLE"}, {.head = "OPERATIONS", .is_number = true}};
    dr_cli_put_columns(columns, sizeof columns / sizeof columns[0], rows, fill_key);
}

enum dr_code dr_cli_key_list(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *counts = nullptr;
    DR_AUTO(json) json_t *rows = json_array();
    struct dr_err why = {};
    DR_TRY(dr_cli_queue_if_any(c, err));
    if (c->queue != nullptr) {
        DR_TRY(dr_registry_count_keys(c->queue, &counts, err));
    }
    if (dr_keyring_settings().key_file != nullptr && add_own_rows(&rows, counts, &why) != DR_OK) {
        dr_cli_warn("%s", why.msg);
    }
    while (rows != nullptr && json_object_size(counts) > 0) {
        add_row(&rows, counts, json_object_iter_key(json_object_iter(counts)), nullptr, "other");
    }
    if (c->is_json || rows == nullptr) {
        return dr_cli_put_json(json_incref(rows), err);
    }
    print_rows(c, rows);
    return DR_OK;
}

/* ---- rotate and reseal ---- */

static enum dr_code reseal(struct dr_cli *c, struct dr_resealing *r, struct dr_err *err)
{
    r->by = c->who;
    DR_TRY(c->queue == nullptr ? DR_OK : dr_registry_reseal(c->queue, r, err));
    if (c->is_json) {
        json_t *j = key_json(&r->added.at[0], dr_keyring_settings().key_file);
        dr_json_put(&j, "resealed", json_integer((json_int_t)r->changed));
        dr_json_put(&j, "unchanged", json_integer((json_int_t)r->unchanged));
        dr_json_put(&j, "failed", json_integer((json_int_t)r->failed));
        DR_TRY(dr_cli_put_json(j, err));
    } else {
        (void)printf("operations: %" PRIu64 " resealed, %" PRIu64 " unchanged, %" PRIu64
                     " failed\n",
                     r->changed, r->unchanged, r->failed);
    }
    if (r->failed > 0) {
        DR_TRY(dr_fail_from(err, r->failure.code, &r->failure,
                            "the change of keys is not complete: %s", r->failure.msg));
    }
    return DR_OK;
}

static bool is_noted_file(const char *path)
{
    char full[PATH_MAX];
    return note != nullptr && realpath(path, full) != nullptr &&
           strcmp(full, noted("key_file")) == 0;
}

/* The old keys stay in the file, so a crash at any point leaves every archive readable. */
enum dr_code dr_cli_key_rotate(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    const char *path = dr_keyring_settings().key_file;
    struct dr_resealing r = {};
    struct dr_public_keys old;
    struct dr_public_key key;
    DR_AUTO(json) json_t *removed = json_array();
    DR_TRY(dr_keyring_own(&old, err));
    for (size_t i = 0; i < old.count; i++) {
        dr_json_push(&removed, json_string(old.at[i].id));
    }
    if (removed == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(dr_cli_queue_if_any(c, err));
    DR_TRY(dr_key_file_extend(path, &key, err));
    dr_cli_say(c, "The new key %s is in %s. Update every copy of that file.", key.id, path);
    DR_TRY(is_noted_file(path) ? write_note(c, noted("key_file"), &key, err) : DR_OK);
    DR_TRY(dr_keyring_recipients(&r.added, err));
    r.removed = removed;
    return reseal(c, &r, err);
}

static enum dr_code read_added(const struct dr_cli *c, struct dr_public_keys *added,
                               struct dr_err *err)
{
    const char *text;
    DR_TRY(dr_keyring_recipients(added, err));
    for (uint32_t i = 0; (text = dr_args_nth(c->args, "recipient", i)) != nullptr; i++) {
        struct dr_public_key key;
        DR_TRY(dr_public_key_parse("--recipient", text, &key, err));
        DR_TRY(dr_public_keys_add(added, &key, err));
    }
    return DR_OK;
}

/* A mistyped id must not look like a key that was revoked. */
static enum dr_code read_revoked(const struct dr_cli *c, const struct dr_public_keys *added,
                                 json_t **ids, struct dr_err *err)
{
    const char *id;
    DR_AUTO(json) json_t *counts = nullptr;
    if (dr_args_has(c->args, "revoke")) {
        DR_TRY(dr_registry_count_keys(c->queue, &counts, err));
    }
    for (uint32_t i = 0; (id = dr_args_nth(c->args, "revoke", i)) != nullptr; i++) {
        if (dr_public_keys_have(added, id)) {
            return dr_fail(err, DR_REFUSED,
                           "--revoke: the key %s is in use; rotate it, or take it out of "
                           "encryption.recipients first",
                           id);
        }
        if (json_object_get(counts, id) == nullptr) {
            return dr_fail(
                err, DR_NOT_FOUND,
                "--revoke: no archive has a key with that id; drover key list shows them");
        }
        dr_json_push(ids, json_string(id));
    }
    return *ids == nullptr ? dr_fail_text(err) : DR_OK;
}

enum dr_code dr_cli_key_reseal(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_resealing r = {};
    DR_AUTO(json) json_t *removed = json_array();
    DR_TRY(read_added(c, &r.added, err));
    DR_TRY(dr_args_has(c->args, "revoke") ? dr_cli_queue(c, true, err)
                                          : dr_cli_queue_if_any(c, err));
    DR_TRY(read_revoked(c, &r.added, &removed, err));
    r.removed = removed;
    return reseal(c, &r, err);
}
