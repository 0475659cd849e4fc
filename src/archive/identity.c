/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a segment's file header, and decides whether the segment belongs to the place where it was
 * found. One thread per segment. */
#include "archive/segment.h"

#include <string.h>
#include <xxhash.h>

#include "base/bytes.h"
#include "base/json.h"

constexpr int SEEDS_MAX = 3;
constexpr int SEED_TRIALS_MAX = 64;

char *archive_identity_text(const struct dr_archive_location *location,
                            const struct dr_cipher_key *key, const char *context)
{
    const char *plain = context == nullptr ? "{}" : context;
    const char *quote = key->is_set ? "\"" : "";
    DR_AUTO(free) char *sealed = key->is_set ? archive_seal_context(location, key, plain) : nullptr;
    return dr_asprintf("{\"installation\":\"%s\",\"uid\":\"%s\",\"operation\":%" PRId64
                       ",\"step\":%" PRId64 ",\"context\":%s%s%s}",
                       location->installation, location->op_uid, archive_written_op(location),
                       archive_written_step(location), quote, key->is_set ? sealed : plain, quote);
}

enum dr_code archive_refuse_foreign(const struct archive_segment *s, struct dr_err *err)
{
    return dr_fail(err, DR_CONFLICT,
                   "%s: was not written by step %" PRId64 " of this operation %" PRId64
                   ", so it is left alone; put the right file there, or move this one away",
                   s->path, s->location.step_id, s->location.op_id);
}

/* The database or file that a URL names. Logins, hosts and folders may have changed since. */
static const char *find_database(const char *url, size_t *bytes_out)
{
    const char *from = strrchr(url, '@') != nullptr ? strrchr(url, '@') : strstr(url, "://");
    from = from == nullptr ? url + strcspn(url, ":") : from + strspn(from, ":/");
    const char *upto = from + strcspn(from, "?");
    const char *slash = memrchr(from, '/', (size_t)(upto - from));
    const char *name = slash != nullptr ? slash + 1 : *from == ':' ? from + 1 : upto;
    *bytes_out = (size_t)(upto - name);
    return name;
}

/* A node may be named by its address. Its port is not compared. */
static const char *find_node(const char *node, size_t *bytes_out)
{
    *bytes_out = strcspn(node, ":");
    return node;
}

static bool is_same_member(const char *key, const json_t *one, const json_t *other)
{
    const bool is_store = strcmp(key, "store") == 0;
    if (!json_is_string(one) || !json_is_string(other) || (!is_store && strcmp(key, "node") != 0)) {
        return other == nullptr || json_equal(one, other);
    }
    const char *(*find)(const char *, size_t *) = is_store ? find_database : find_node;
    size_t one_bytes = 0;
    size_t other_bytes = 0;
    const char *one_part = find(json_string_value(one), &one_bytes);
    const char *other_part = find(json_string_value(other), &other_bytes);
    return one_bytes == other_bytes && memcmp(one_part, other_part, one_bytes) == 0;
}

static enum dr_code check_context(const struct archive_segment *s, const json_t *stored,
                                  const char *context, struct dr_err *err)
{
    DR_AUTO(json) json_t *expected = nullptr;
    expected = context == nullptr ? nullptr : dr_json_parse_stored(context, strlen(context));
    enum dr_code rc = DR_OK;
    DR_JSON_MEMBERS (key, value, expected) {
        if (!is_same_member(key, value, json_object_get(stored, key))) {
            rc = archive_refuse_foreign(s, err);
        }
    }
    return rc;
}

/* An operation without a uid is older than its installation's id, which is made anew if queue.db
 * comes back from a backup of that time. Its number and context stand in for both. */
bool archive_is_of_operation(const struct dr_archive_location *location, const json_t *identity)
{
    return dr_json_has_text(identity, "uid", location->op_uid) &&
           (location->op_uid[0] != '\0'
                ? dr_json_has_text(identity, "installation", location->installation)
                : dr_json_get_integer(identity, "operation") == archive_written_op(location));
}

static bool is_own(const struct dr_archive_location *location, const json_t *header)
{
    return archive_is_of_operation(location, header) &&
           dr_json_get_integer(header, "step") == archive_written_step(location);
}

static enum dr_code take_text(struct archive_segment *s, uint64_t version, const char *text,
                              size_t bytes, const char *context, struct dr_err *err)
{
    const bool has_uid = s->location.op_uid[0] != '\0';
    DR_AUTO(json) json_t *header = dr_json_parse_stored(text, bytes);
    enum dr_code rc = DR_OK;
    const json_t *stored = version == 1 ? header : json_object_get(header, "context");
    if (version == 1 ? has_uid : !is_own(&s->location, header)) {
        rc = archive_refuse_foreign(s, err);
    }
    if (rc == DR_OK && !has_uid) {
        rc = check_context(s, stored, context, err);
    }
    if (rc == DR_OK && s->key.is_set) {
        rc = archive_open_context(s, json_string_value(stored), err);
    } else if (rc == DR_OK) {
        s->context = json_is_object(stored) ? dr_json_text_in_order(stored) : dr_strdup("");
        rc = s->context == nullptr ? dr_fail_text(err) : DR_OK;
    }
    if (rc == DR_CORRUPT) { /* a changed header is a damaged one */
        s->header_bytes = 0;
        return DR_OK;
    }
    return rc;
}

/* Sets has_seed if one of the first frames matches one of the seeds. */
static enum dr_code try_seeds(struct archive_segment *s, const uint64_t *seed, size_t count,
                              struct dr_err *err)
{
    uint64_t at = 0;
    DR_TRY(archive_search(s, 0, &at, err));
    enum dr_code rc = DR_OK;
    for (int trial = 0; trial < SEED_TRIALS_MAX && at < s->size; trial++) {
        struct archive_record record;
        DR_TRY(archive_peek(s, at, &record, err));
        for (size_t i = 0; rc == DR_OK && record.version == 1 && i < count; i++) {
            const uint8_t *whole = nullptr;
            s->seed = seed[i];
            rc = archive_load(s, at, &record, &whole, err);
            if (whole != nullptr) {
                s->has_seed = true;
                return DR_OK;
            }
        }
        DR_TRY(rc);
        DR_TRY(archive_search(s, at + 1, &at, err));
    }
    return DR_OK;
}

/* Frames of format 1 need the checksum of their file header. If that header is damaged, the right
 * one is the stored checksum, that of the stored text, or that of the expected text. */
static enum dr_code recover_seed(struct archive_segment *s, const uint8_t *view, size_t bytes,
                                 const char *context, struct dr_err *err)
{
    uint64_t seed[SEEDS_MAX];
    size_t count = 0;
    size_t end = archive_find_magic(view, bytes);
    if (end >= ARCHIVE_FIXED_BYTES + ARCHIVE_CHECKSUM_BYTES) {
        seed[count++] = dr_get_le(view + end - ARCHIVE_CHECKSUM_BYTES, 8);
        seed[count++] = XXH3_64bits(view, end - ARCHIVE_CHECKSUM_BYTES);
    }
    if (context != nullptr) {
        DR_TRY(archive_reserve(
            &s->raw, ARCHIVE_FIXED_BYTES + strlen(context) + ARCHIVE_CHECKSUM_BYTES, err));
        end = archive_header_encode(s->raw.data, 1, context);
        seed[count++] = dr_get_le(s->raw.data + end - ARCHIVE_CHECKSUM_BYTES, 8);
    }
    return try_seeds(s, seed, count, err);
}

/* The length of the file header, or 0 if it is not whole. */
static size_t measure_header(const uint8_t *view, size_t bytes)
{
    if (bytes < ARCHIVE_FIXED_BYTES || !archive_has_file_magic(view)) {
        return 0;
    }
    const uint64_t covered = ARCHIVE_FIXED_BYTES + dr_get_le(view + 12, 4);
    if (covered + ARCHIVE_CHECKSUM_BYTES > bytes ||
        XXH3_64bits(view, (size_t)covered) != dr_get_le(view + covered, 8)) {
        return 0;
    }
    return (size_t)covered + ARCHIVE_CHECKSUM_BYTES;
}

static size_t header_room(const struct archive_segment *s)
{
    return s->size < ARCHIVE_HEADER_BYTES_MAX ? (size_t)s->size : ARCHIVE_HEADER_BYTES_MAX;
}

enum dr_code archive_read_identity(struct archive_segment *s, json_t **out, struct dr_err *err)
{
    const uint8_t *view = nullptr;
    *out = nullptr;
    enum dr_code rc = s->size == 0 ? DR_OK : archive_view(s, 0, header_room(s), &view, err);
    const size_t bytes = view == nullptr ? 0 : measure_header(view, header_room(s));
    if (bytes == 0) {
        return rc;
    }
    *out = dr_get_le(view + 8, 4) == 1
               ? json_object()
               : dr_json_parse_stored((const char *)view + ARCHIVE_FIXED_BYTES,
                                      bytes - ARCHIVE_FIXED_BYTES - ARCHIVE_CHECKSUM_BYTES);
    return DR_OK;
}

enum dr_code archive_identify(struct archive_segment *s, const char *context, struct dr_err *err)
{
    const uint8_t *view = nullptr;
    const size_t bytes = header_room(s);
    enum dr_code rc = bytes == 0 ? DR_OK : archive_view(s, 0, bytes, &view, err);
    if (view == nullptr) {
        return rc;
    }
    s->header_bytes = measure_header(view, bytes);
    if (s->header_bytes == 0) {
        return s->location.op_uid[0] == '\0' ? recover_seed(s, view, bytes, context, err) : DR_OK;
    }
    const uint64_t version = dr_get_le(view + 8, 4);
    if (version != 1 && version != DR_ARCHIVE_VERSION) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "%s: is in format %" PRIu64 ", and this drover reads formats 1 to %d",
                       s->path, version, DR_ARCHIVE_VERSION);
    }
    const size_t covered = (size_t)s->header_bytes - ARCHIVE_CHECKSUM_BYTES;
    s->seed = dr_get_le(view + covered, 8);
    s->has_seed = version == 1;
    s->summary.checksum = s->seed;
    return take_text(s, version, (const char *)view + ARCHIVE_FIXED_BYTES,
                     covered - ARCHIVE_FIXED_BYTES, context, err);
}
