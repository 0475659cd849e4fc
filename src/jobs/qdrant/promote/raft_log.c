/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a stopped peer's Raft log, and cuts off its first entry. Blocks.
 *
 *   segment:  "wal" 0 | seed (4) | record ...          named open-N or closed-N
 *   record:   length (8) | entry | padding to 8 | CRC (4)
 *
 * An entry is raft-rs's protobuf message. Each CRC continues the one before it, and the first
 * continues the seed. So a segment stays valid without its first record if that record's CRC
 * becomes the seed. As in Qdrant, the first wrong CRC ends a segment. */
#include "jobs/qdrant/promote/promote_private.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/file.h"

constexpr int HEADER_BYTES = 8;
constexpr size_t MAGIC_BYTES = 4;
constexpr size_t CRC_BYTES = 4;
constexpr int BYTE_VALUES = 256;
constexpr int FIELD_TYPE = 1;
constexpr int FIELD_INDEX = 3;
constexpr int FIELD_DATA = 4;
constexpr int WIRE_NUMBER = 0;
constexpr size_t WIRE_BYTES = 2;

constexpr uint32_t CRC32C_POLYNOMIAL = 0x82f63b78U;

struct segment {
    const uint8_t *data;
    struct stat stat;
    size_t bytes;
    size_t second, end; /* the offsets after the first record and after the last one */
    uint64_t first, last, last_change;
};

static void make_crc_table(uint32_t table[BYTE_VALUES])
{
    for (uint32_t i = 0; i < BYTE_VALUES; i++) {
        table[i] = i;
        for (int bit = 0; bit < 8; bit++) {
            table[i] = table[i] >> 1 ^ (table[i] & 1 ? CRC32C_POLYNOMIAL : 0);
        }
    }
}

/* Qdrant starts from the previous CRC with its bits reversed. */
static uint32_t next_crc(const uint32_t table[BYTE_VALUES], uint32_t previous, const uint8_t *data,
                         size_t bytes)
{
    uint32_t crc = 0;
    for (int bit = 0; bit < 32; bit++) {
        crc = crc << 1 | (previous >> bit & 1);
    }
    for (size_t i = 0; i < bytes; i++) {
        crc = crc >> 8 ^ table[(crc ^ data[i]) & 0xff];
    }
    return ~crc;
}

static bool take_varint(const uint8_t **at, const uint8_t *end, uint64_t *out)
{
    *out = 0;
    for (unsigned shift = 0; *at < end && shift < 64; shift += 7) {
        const uint8_t byte = *(*at)++;
        *out |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80) {
            return true;
        }
    }
    return false;
}

static bool take_entry(const uint8_t *at, const uint8_t *end, struct segment *s)
{
    uint64_t index = 0;
    bool is_change = false;
    while (at < end) {
        uint64_t tag = 0;
        uint64_t value = 0;
        if (!take_varint(&at, end, &tag) || !take_varint(&at, end, &value)) {
            return false;
        }
        if ((tag & 7) == WIRE_BYTES && value <= (uint64_t)(end - at)) {
            at += value;
        } else if ((tag & 7) != WIRE_NUMBER) {
            return false;
        }
        index = tag >> 3 == FIELD_INDEX ? value : index;
        is_change = is_change || ((tag >> 3 == FIELD_TYPE || tag >> 3 == FIELD_DATA) && value != 0);
    }
    if (index == 0 || (s->last != 0 && index != s->last + 1)) {
        return false;
    }
    s->first = s->first == 0 ? index : s->first;
    s->last = index;
    s->last_change = is_change ? index : s->last_change;
    return true;
}

static bool take_records(struct segment *s)
{
    uint32_t table[BYTE_VALUES];
    make_crc_table(table);
    s->end = HEADER_BYTES;
    while (s->end + HEADER_BYTES + CRC_BYTES < s->bytes) {
        const uint8_t *record = s->data + s->end;
        const uint64_t length = dr_get_le(record, HEADER_BYTES);
        const uint64_t covered = HEADER_BYTES + length + ((CRC_BYTES - length) & 7);
        if (length > s->bytes || covered + CRC_BYTES > s->bytes - s->end ||
            next_crc(table, (uint32_t)dr_get_le(record - CRC_BYTES, CRC_BYTES), record, covered) !=
                dr_get_le(record + covered, CRC_BYTES)) {
            break;
        }
        if (!take_entry(record + HEADER_BYTES, record + HEADER_BYTES + length, s)) {
            return false;
        }
        s->end += covered + CRC_BYTES;
        s->second = s->second == 0 ? s->end : s->second;
    }
    return true;
}

static void close_segment(const struct segment *s)
{
    if (s->data != nullptr) {
        (void)munmap((void *)s->data, s->bytes);
    }
}

/* Close *out in any case. */
static enum dr_code open_segment(const char *folder, const char *name, struct segment *out,
                                 struct dr_err *err)
{
    char path[PATH_MAX];
    int fd = -1;
    *out = (struct segment){};
    DR_TRY(dr_file_open(promote_path(folder, name, path), O_RDONLY, &fd, err));
    enum dr_code rc = DR_OK;
    if (fstat(fd, &out->stat) != 0) {
        rc = dr_fail_errno(err, errno, "read", path);
    } else if (out->stat.st_size >= HEADER_BYTES) {
        out->bytes = (size_t)out->stat.st_size & ~(size_t)7;
        const void *data = mmap(nullptr, out->bytes, PROT_READ, MAP_PRIVATE, fd, 0);
        out->data = data == MAP_FAILED ? nullptr : data;
        rc = data == MAP_FAILED ? dr_fail_errno(err, errno, "map", path) : DR_OK;
    }
    (void)close(fd);
    DR_TRY(rc);
    if (out->data == nullptr || memcmp(out->data, "wal", MAGIC_BYTES) != 0 || !take_records(out)) {
        return dr_fail(err, DR_CORRUPT, "%s: is not a Raft log in a format that drover knows",
                       path);
    }
    return DR_OK;
}

static enum dr_code add_segment(const char *folder, const char *name, struct promote_log *log,
                                struct dr_err *err)
{
    struct segment s;
    enum dr_code rc = open_segment(folder, name, &s, err);
    log->has_segments = true;
    log->last = s.last > log->last ? s.last : log->last;
    log->last_change = s.last_change > log->last_change ? s.last_change : log->last_change;
    if (s.first == 1) {
        dr_copy_text(log->head, sizeof log->head, name);
        log->head_last = s.last;
    }
    close_segment(&s);
    return rc;
}

enum dr_code promote_log_read(const char *storage, struct promote_log *out, struct dr_err *err)
{
    char folder[PATH_MAX];
    enum dr_code rc = DR_OK;
    *out = (struct promote_log){};
    DIR *list = opendir(promote_path(storage, PROMOTE_LOG, folder));
    if (list == nullptr) {
        return errno == ENOENT ? DR_OK : dr_fail_errno(err, errno, "list", folder);
    }
    for (const struct dirent *e; rc == DR_OK && (e = readdir(list)) != nullptr;) {
        if (dr_glob_match("open-*", e->d_name) || dr_glob_match("closed-*", e->d_name)) {
            rc = add_segment(folder, e->d_name, out, err);
        }
    }
    (void)closedir(list);
    return rc;
}

/* Later segments count on the length of this one, so then it goes whole, as in a compaction. */
enum dr_code promote_log_cut(const char *storage, const struct promote_log *log, struct dr_err *err)
{
    char folder[PATH_MAX];
    uint8_t header[HEADER_BYTES] = "wal";
    struct segment s;
    if (log->head[0] == '\0') {
        return DR_OK;
    }
    (void)promote_path(storage, PROMOTE_LOG, folder);
    if (log->head_last < log->last) {
        return promote_remove(folder, log->head, err);
    }
    enum dr_code rc = open_segment(folder, log->head, &s, err);
    if (rc == DR_OK && s.data != nullptr && s.first == 1) {
        memcpy(header + MAGIC_BYTES, s.data + s.second - CRC_BYTES, CRC_BYTES);
        const struct promote_content content = {.head = header,
                                                .head_bytes = sizeof header,
                                                .rest = s.data + s.second,
                                                .rest_bytes = s.end - s.second,
                                                .file_bytes = s.bytes};
        rc = promote_replace(folder, log->head, &content, &s.stat, err);
    }
    close_segment(&s);
    return rc;
}
