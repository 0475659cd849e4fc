/* SPDX-License-Identifier: Apache-2.0 */
/* Encrypts and decrypts the records and the context of a segment. Each message is bound to its
 * installation, operation and step, and to the header of its record. One thread per sealer. */
#include "archive/segment.h"

#include <stdio.h>
#include <string.h>

constexpr size_t NAME_BYTES = 2 * DR_ARCHIVE_ID_BYTES + 64;
constexpr size_t LABEL_BYTES = NAME_BYTES + ARCHIVE_BOUND_BYTES;

static char *name_part(const struct dr_archive_location *location, const char *part, char *text)
{
    (void)snprintf(text, NAME_BYTES, "%s of %s/%s/%" PRId64 "/%" PRId64, part,
                   location->installation, location->op_uid, archive_written_op(location),
                   archive_written_step(location));
    return text;
}

static size_t make_label(const struct dr_archive_location *location, const char *part,
                         const uint8_t *header, char label[LABEL_BYTES])
{
    const size_t bytes = strlen(name_part(location, part, label));
    memcpy(label + bytes, header, ARCHIVE_BOUND_BYTES);
    return bytes + ARCHIVE_BOUND_BYTES;
}

enum dr_code archive_unlock(struct archive_segment *s, bool is_needed, struct dr_err *err)
{
    const enum dr_code rc = dr_data_key_load(&s->location, &s->key, err);
    if (rc == DR_REFUSED && !is_needed) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

bool archive_is_locked(const struct archive_segment *s)
{
    return dr_uid_is_encrypted(s->location.op_uid) && !s->key.is_set;
}

/* ---- the context ---- */

char *archive_seal_context(const struct dr_archive_location *location,
                           const struct dr_cipher_key *key, const char *context)
{
    char label[NAME_BYTES];
    return dr_cipher_seal_text(key, name_part(location, "context", label), context);
}

enum dr_code archive_open_context(struct archive_segment *s, const char *sealed, struct dr_err *err)
{
    char label[NAME_BYTES];
    const enum dr_code rc = dr_cipher_open_text(&s->key, name_part(&s->location, "context", label),
                                                sealed, &s->context, nullptr);
    return rc == DR_NOMEM ? dr_fail_nomem(err) : rc;
}

/* ---- records ---- */

static void seal_part(const struct dr_archive_location *location, const struct dr_cipher_key *key,
                      const char *part, const uint8_t *header, uint8_t *message, size_t bytes)
{
    char label[LABEL_BYTES];
    dr_cipher_seal(key, label, make_label(location, part, header, label), message, bytes);
}

void archive_seal_record(const struct dr_archive_location *location,
                         const struct dr_cipher_key *key, struct archive_record *record,
                         uint8_t *whole)
{
    const size_t section_bytes = (size_t)record->section_bytes;
    const size_t payload_bytes = (size_t)record->payload_bytes;
    record->flags |= ARCHIVE_ENCRYPTED;
    record->section_bytes += section_bytes == 0 ? 0 : DR_CIPHER_OVERHEAD_BYTES;
    record->payload_bytes += DR_CIPHER_OVERHEAD_BYTES;
    archive_record_describe(whole, record);
    uint8_t *sections = whole + ARCHIVE_RECORD_HEADER_BYTES;
    uint8_t *payload = sections + record->section_bytes;
    memmove(payload + DR_CIPHER_NONCE_BYTES, sections + section_bytes, payload_bytes);
    seal_part(location, key, "payload", whole, payload, payload_bytes);
    if (section_bytes > 0) {
        memmove(sections + DR_CIPHER_NONCE_BYTES, sections, section_bytes);
        seal_part(location, key, "sections", whole, sections, section_bytes);
    }
}

/* Replaces *part by its plain text in `buffer`. DR_CORRUPT comes without a message. */
static enum dr_code open_part(const struct archive_segment *s, const char *name,
                              const uint8_t *header, struct archive_buffer *buffer,
                              struct archive_part *part, struct dr_err *err)
{
    char label[LABEL_BYTES];
    DR_TRY(archive_reserve(buffer, part->bytes, err));
    if (!dr_cipher_open(&s->key, label, make_label(&s->location, name, header, label), part->data,
                        part->bytes, buffer->data)) {
        return DR_CORRUPT;
    }
    *part = (struct archive_part){buffer->data, part->bytes - DR_CIPHER_OVERHEAD_BYTES};
    return DR_OK;
}

enum dr_code archive_open_sections(struct archive_segment *s, const uint8_t *header,
                                   struct archive_part *sections, struct dr_err *err)
{
    return sections->bytes == 0
               ? DR_OK
               : open_part(s, "sections", header, &s->plain_sections, sections, err);
}

enum dr_code archive_open_record(struct archive_segment *s, const struct archive_record *record,
                                 const uint8_t *whole, struct dr_err *err)
{
    s->sections =
        (struct archive_part){whole + ARCHIVE_RECORD_HEADER_BYTES, (size_t)record->section_bytes};
    s->payload =
        (struct archive_part){archive_record_payload(record, whole), (size_t)record->payload_bytes};
    if (!dr_uid_is_encrypted(s->location.op_uid) || record->type == ARCHIVE_SEAL) {
        return DR_OK;
    }
    if ((record->flags & ARCHIVE_ENCRYPTED) == 0) {
        return DR_CORRUPT;
    }
    if (!s->key.is_set) {
        s->sections.bytes = s->payload.bytes = 0;
        return DR_OK;
    }
    DR_TRY(archive_open_sections(s, whole, &s->sections, err));
    return open_part(s, "payload", whole, &s->plain_payload, &s->payload, err);
}

bool archive_has_unknown_flags(const struct archive_segment *s, const struct archive_record *record)
{
    return (record->flags & ~ARCHIVE_REWRITTEN) !=
           (dr_uid_is_encrypted(s->location.op_uid) ? ARCHIVE_ENCRYPTED : 0);
}
