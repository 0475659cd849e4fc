/* SPDX-License-Identifier: Apache-2.0 */
/* The inside of a segment, for archive/ and its subfolders. docs/reference/archive-format.md has
 * the bytes.
 */
#pragma once

#include <zstd.h>

#include "archive/archive.h"
#include "archive/keys/keys.h"
#include "base/json.h"

constexpr size_t ARCHIVE_CHECKSUM_BYTES = 8;
constexpr size_t ARCHIVE_FIXED_BYTES = 16; /* of the file header, before its text */
constexpr int ARCHIVE_CONTEXT_BYTES_MAX = 64 * 1024;
/* may be in base64 */
constexpr size_t ARCHIVE_TEXT_BYTES_MAX = ARCHIVE_CONTEXT_BYTES_MAX / 3 * 4 + 512;
constexpr size_t ARCHIVE_HEADER_BYTES_MAX = ARCHIVE_FIXED_BYTES + ARCHIVE_TEXT_BYTES_MAX + 8;
constexpr size_t ARCHIVE_RECORD_HEADER_BYTES = 56;
constexpr size_t ARCHIVE_BOUND_BYTES = 40; /* of that header: all but the checksums */
constexpr int ARCHIVE_ENCRYPTED = 1;       /* a flag of a record */
constexpr int ARCHIVE_REWRITTEN = 2;       /* a flag of a frame */
/* what encryption adds to a record */
constexpr size_t ARCHIVE_SEALING_BYTES = 2 * DR_CIPHER_OVERHEAD_BYTES;
constexpr size_t ARCHIVE_OLD_HEADER_BYTES = 40; /* of a frame in format 1 */
constexpr size_t ARCHIVE_ITEM_HEADER_BYTES = 8;
constexpr size_t ARCHIVE_SCHEMA_HEADER_BYTES = 4;
constexpr size_t ARCHIVE_RUN_BYTES = 5;
constexpr size_t ARCHIVE_SEAL_BODY_BYTES = 16;
constexpr size_t ARCHIVE_SEAL_BYTES = ARCHIVE_RECORD_HEADER_BYTES + ARCHIVE_SEAL_BODY_BYTES;

/* A block that only grows; its content is lost when it does. */
struct archive_buffer {
    uint8_t *data;
    size_t room;
};
DR_MUST enum dr_code archive_reserve(struct archive_buffer *b, size_t bytes, struct dr_err *err);

/* --- codec.c: bytes and nothing else --- */

enum archive_type : uint32_t {
    ARCHIVE_FRAME = 1,
    ARCHIVE_OUTCOMES,
    ARCHIVE_GUESSES,
    ARCHIVE_SEAL,
    ARCHIVE_VERDICT,
    ARCHIVE_MOVED_FRAME, /* a rewritten frame that did not fit into its place */
    ARCHIVE_VACANCY,     /* that place */
};

struct archive_record {
    uint8_t version, type;
    uint16_t flags;
    uint64_t owner, sequence;
    uint64_t count, raw_bytes, section_bytes, payload_bytes;
    uint64_t body_checksum;
    uint64_t checksum; /* in format 1, it is set when the body is checked */
};

static inline bool archive_is_frame(const struct archive_record *record)
{
    return record->type == ARCHIVE_FRAME || record->type == ARCHIVE_MOVED_FRAME;
}

bool archive_has_file_magic(const uint8_t *from);
/* Writes a file header around `text`, and returns its length. */
size_t archive_header_encode(uint8_t *to, uint32_t version, const char *text);
/* Writes the first ARCHIVE_BOUND_BYTES of a record's header. */
void archive_record_describe(uint8_t *to, struct archive_record *record);
/* Writes the header before a body that is already in place, and sets both checksums. */
void archive_record_encode(uint8_t *to, struct archive_record *record);
/* False if these bytes do not begin with a record's header. */
bool archive_record_decode(const uint8_t *from, size_t bytes, struct archive_record *out);
uint64_t archive_record_bytes(const struct archive_record *record);
const uint8_t *archive_record_payload(const struct archive_record *record, const uint8_t *whole);
/* Whether the body matches its checksum. Only format 1 has a seed. */
bool archive_record_check(struct archive_record *record, const uint8_t *whole, uint64_t seed);
/* The checksum of a segment after one more record. */
uint64_t archive_chain(uint64_t checksum, const struct archive_record *record);
/* The offset of the first record magic, or `bytes` if there is none. */
size_t archive_find_magic(const uint8_t *data, size_t bytes);
/* Bytes of the items before compression. It stops counting above the limit of a frame. */
uint64_t archive_items_bytes(const struct dr_archive_item *item, uint64_t count);
void archive_items_encode(uint8_t *to, const struct dr_archive_item *item, uint64_t count);
/* Returns how many items fill `data` exactly, or 0. `item` (may be NULL) gets them, borrowing. */
uint64_t archive_items_decode(const uint8_t *data, uint64_t bytes, struct dr_archive_item *item);

/* The items of a rewritten frame are followed by a bit for each, which is set if it is erased. */
size_t archive_marks_bytes(const struct archive_record *frame);
void archive_marks_encode(uint8_t *to, const struct dr_archive_item *item, uint64_t count);
/* Fills `items` from an unpacked frame, in which they begin at `from`. They borrow from `raw`.
 * DR_CORRUPT comes without a message. */
DR_MUST enum dr_code archive_frame_items(const struct archive_record *frame, const uint8_t *raw,
                                         uint64_t from, struct archive_buffer *items,
                                         struct dr_err *err);

/* --- segment.c: one object, read by ranges --- */

struct archive_entry {
    struct dr_archive_frame frame;
    uint64_t note_offset; /* of the record with its outcomes, or 0 */
    uint32_t section_bytes;
    bool is_note_certain;
};

struct archive_part {
    const uint8_t *data;
    size_t bytes;
};

struct archive_segment {
    struct dr_archive_location location;
    char name[DR_REPOSITORY_NAME_BYTES];
    char path[DR_REPOSITORY_PATH_BYTES]; /* for messages */
    uint64_t known_frames, known_bytes;
    uint64_t owner;
    uint64_t size;
    struct dr_cipher_key key;           /* see archive_unlock */
    struct dr_view *view;               /* where the repository has views */
    const struct dr_appender *appender; /* of the writer that scans it, or NULL */
    /* From the file header. */
    uint64_t header_bytes; /* 0 if it is not whole */
    char *context;
    bool has_seed; /* it may hold frames of format 1 */
    uint64_t seed;
    /* From the scan. */
    struct dr_archive_summary summary;
    struct archive_entry *entry; /* summary.frames of them */
    size_t entry_room;
    bool has_records, is_sealed;
    /* The bytes read last. */
    struct archive_buffer window;
    uint64_t window_offset, window_bytes;
    struct archive_part sections, payload; /* of the record loaded last, decrypted */
    struct archive_buffer plain_sections, plain_payload;
    struct archive_buffer raw;
    ZSTD_DCtx *unpacker;
};
/* The numbers in the files of this place. */
int64_t archive_written_op(const struct dr_archive_location *location);
int64_t archive_written_step(const struct dr_archive_location *location);
/* The step that a segment's number stands for, or 0 if there cannot be one. */
int64_t archive_shift_step(const struct dr_archive_location *location, int64_t number);
char *archive_folder_name(int64_t op_id, char name[DR_REPOSITORY_NAME_BYTES]);
char *archive_manifest_name(int64_t op_id, char name[DR_REPOSITORY_NAME_BYTES]);
char *archive_segment_name(const struct dr_archive_location *location,
                           char name[DR_REPOSITORY_NAME_BYTES]);
/* The number in the name of a segment or of a folder, or 0 for any other name. */
int64_t archive_step_of(const char *name);
int64_t archive_op_of(const char *name);
void archive_segment_init(struct archive_segment *s, const struct dr_archive_location *location,
                          const struct dr_archive_known *known);
void archive_segment_fini(struct archive_segment *s);
/* Sets `size`, or summary.is_missing. */
DR_MUST enum dr_code archive_segment_stat(struct archive_segment *s, struct dr_err *err);
/* Bytes inside `size`, borrowed until the next call. */
DR_MUST enum dr_code archive_view(struct archive_segment *s, uint64_t offset, size_t bytes,
                                  const uint8_t **view_out, struct dr_err *err);
/* The record header at `offset`. Its version is 0 if there is none. */
DR_MUST enum dr_code archive_peek(struct archive_segment *s, uint64_t offset,
                                  struct archive_record *out, struct dr_err *err);
/* The whole record, or NULL if it is cut off or fails its checksum or its authentication.
 * Sets s->sections and s->payload. All are borrowed like a view. */
DR_MUST enum dr_code archive_load(struct archive_segment *s, uint64_t offset,
                                  struct archive_record *record, const uint8_t **whole_out,
                                  struct dr_err *err);
/* The offset of the next record magic at or after `from`, or `size`. */
DR_MUST enum dr_code archive_search(struct archive_segment *s, uint64_t from, uint64_t *offset_out,
                                    struct dr_err *err);
/* Decompresses a frame's plain payload into s->raw. DR_CORRUPT, without a message, if it cannot. */
DR_MUST enum dr_code archive_unpack(struct archive_segment *s, const struct archive_record *record,
                                    struct archive_part payload, struct dr_err *err);

/* --- sealing.c: encryption --- */

/* Loads s->key if the operation is encrypted. Unless `is_needed`, a process that cannot open the
 * key goes on without it: it checks checksums, and finds notes and sections empty. */
DR_MUST enum dr_code archive_unlock(struct archive_segment *s, bool is_needed, struct dr_err *err);
bool archive_is_locked(const struct archive_segment *s);
bool archive_has_unknown_flags(const struct archive_segment *s,
                               const struct archive_record *record);
/* In base64; dr_free it. */
char *archive_seal_context(const struct dr_archive_location *location,
                           const struct dr_cipher_key *key, const char *context);
/* Encrypts a body that is in place, with ARCHIVE_SEALING_BYTES of room after it. */
void archive_seal_record(const struct dr_archive_location *location,
                         const struct dr_cipher_key *key, struct archive_record *record,
                         uint8_t *whole);
/* These three return DR_CORRUPT, without a message, for what is not authentic. They set s->context;
 * replace *sections; and set s->sections and s->payload, also of a plain record. */
DR_MUST enum dr_code archive_open_context(struct archive_segment *s, const char *sealed,
                                          struct dr_err *err);
DR_MUST enum dr_code archive_open_sections(struct archive_segment *s, const uint8_t *header,
                                           struct archive_part *sections, struct dr_err *err);
DR_MUST enum dr_code archive_open_record(struct archive_segment *s,
                                         const struct archive_record *record, const uint8_t *whole,
                                         struct dr_err *err);

/* --- identity.c: the file header --- */

/* The text of a new file header; dr_free it. */
char *archive_identity_text(const struct dr_archive_location *location,
                            const struct dr_cipher_key *key, const char *context);
/* Whether a file header or a manifest names the operation of this place. */
bool archive_is_of_operation(const struct dr_archive_location *location, const json_t *identity);
/* Reads the file header, and checks whose it is. A damaged header is not an error. */
DR_MUST enum dr_code archive_identify(struct archive_segment *s, const char *context,
                                      struct dr_err *err);
/* The file header's text, whoever wrote it: an empty object in format 1, NULL if it is damaged. */
DR_MUST enum dr_code archive_read_identity(struct archive_segment *s, json_t **out,
                                           struct dr_err *err);
enum dr_code archive_refuse_foreign(const struct archive_segment *s, struct dr_err *err);

/* --- scan.c: which frames there are --- */

enum archive_depth { ARCHIVE_BY_HEADER, ARCHIVE_BY_CHECKSUM };
/* Fills in all of an initialised segment. */
DR_MUST enum dr_code archive_scan(struct archive_segment *s, const char *context,
                                  enum archive_depth depth, struct dr_err *err);
void archive_note_damage(struct archive_segment *s, uint64_t offset, uint64_t bytes);
void archive_set_verdict(struct archive_entry *e, enum dr_archive_verdict verdict);
/* DR_CORRUPT with a message from the summary. */
enum dr_code archive_refuse_damage(const struct archive_segment *s, struct dr_err *err);
