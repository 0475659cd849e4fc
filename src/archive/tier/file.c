/* SPDX-License-Identifier: Apache-2.0 */
/* Writes a file from a pile, or from the bytes of other files, and takes its checksums. */
#include "archive/tier/file.h"

#include <string.h>
#include <xxhash.h>

#include "archive/tier/encoder_private.h"

constexpr int MIB = 1024 * 1024;
constexpr size_t MAGIC_BYTES = 4;
constexpr size_t FOOTER_BYTES_MAX = 64 * MIB;
constexpr size_t DRAIN_BYTES_MIN = MIB / 8;

/* ---- the file that is being written ---- */

struct output {
    const struct dr_tier_io *io;
    struct dr_tier_file *file;
    struct tier_parquet parquet;
    struct dr_tier_upload *upload;
    XXH3_state_t *hash; /* of the bytes since it was reset */
};

static void dr_auto_output(struct output *o)
{
    tier_parquet_fini(&o->parquet);
    dr_tier_upload_destroy(o->upload);
    (void)XXH3_freeState(o->hash);
}

static enum dr_code go_on(const struct dr_tier_io *io, struct dr_err *err)
{
    return io->go_on == nullptr ? DR_OK : io->go_on(io->arg, err);
}

static enum dr_code write_bytes(struct output *o, const void *data, size_t bytes,
                                struct dr_err *err)
{
    o->file->bytes += bytes;
    return dr_tier_upload_write(o->upload, data, bytes, err);
}

static enum dr_code flush(struct output *o, struct dr_err *err)
{
    (void)XXH3_64bits_update(o->hash, o->parquet.pending.data, o->parquet.pending.len);
    DR_TRY(write_bytes(o, o->parquet.pending.data, o->parquet.pending.len, err));
    dr_str_clear(&o->parquet.pending);
    return DR_OK;
}

/* Small columns wait for the next, which saves writes. */
static enum dr_code drain(void *output, struct dr_err *err)
{
    struct output *o = output;
    return o->parquet.pending.len >= DRAIN_BYTES_MIN ? flush(o, err) : DR_OK;
}

static uint64_t take_checksum(struct output *o)
{
    const uint64_t checksum = XXH3_64bits_digest(o->hash);
    (void)XXH3_64bits_reset(o->hash);
    return checksum;
}

static enum dr_code begin_file(struct output *o, struct dr_err *err)
{
    DR_TRY(tier_parquet_init(&o->parquet, o->file->columns, err));
    o->hash = XXH3_createState();
    if (o->hash == nullptr) {
        return dr_fail_nomem(err);
    }
    parquet_set_drain(o->parquet.writer, drain, o);
    (void)XXH3_64bits_reset(o->hash);
    o->file->bytes = 0;
    DR_TRY(dr_tier_upload_create(o->io->place, o->file->name, &o->upload, err));
    DR_TRY(flush(o, err));
    (void)take_checksum(o);
    return DR_OK;
}

static enum dr_code end_file(struct output *o, struct dr_err *err)
{
    DR_TRY(parquet_finish(o->parquet.writer, &o->parquet.pending, err));
    DR_TRY(flush(o, err));
    o->file->checksum = take_checksum(o);
    DR_TRY(go_on(o->io, err));
    return dr_tier_upload_finish(o->upload, err);
}

/* ---- a pile ---- */

static enum dr_code copy_pack(void *output, const void *record, size_t bytes, struct dr_err *err)
{
    struct output *o = output;
    const uint8_t *pack = record;
    const size_t footer_bytes =
        parquet_footer_bytes(pack + bytes - PARQUET_TAIL_BYTES) + PARQUET_TAIL_BYTES;
    DR_AUTO(free) struct parquet_group *group = nullptr;
    size_t count = 0;
    DR_TRY(parquet_read_groups(pack + bytes - footer_bytes, footer_bytes, &group, &count, err));
    for (size_t i = 0; i < count; i++) {
        (void)XXH3_64bits_update(o->hash, pack + group[i].offset, group[i].bytes);
        DR_TRY(write_bytes(o, pack + group[i].offset, group[i].bytes, err));
        parquet_adopt_group(o->parquet.writer, &group[i]);
    }
    return go_on(o->io, err);
}

enum dr_code dr_tier_write_pile(const struct dr_tier_io *io, const struct dr_tier_rows *rows,
                                struct dr_tier_file *file, uint64_t *raw_values, struct dr_err *err)
{
    DR_AUTO(output) struct output o = {.io = io, .file = file};
    const struct dr_tier_pile *packs = dr_tier_piles_find(rows->packs, rows->pile->key);
    DR_TRY(begin_file(&o, err));
    if (packs != nullptr) {
        DR_TRY(dr_tier_piles_read(rows->packs, packs, copy_pack, &o, err));
    }
    DR_TRY(tier_encode_pile(&o.parquet, rows, io, raw_values, err));
    DR_TRY(flush(&o, err));
    file->part->checksum = take_checksum(&o);
    file->part->groups = parquet_group_count(o.parquet.writer);
    return end_file(&o, err);
}

/* ---- a file that exists ---- */

struct input {
    const struct dr_tier_io *io;
    const struct dr_tier_file *file;
    char *footer;
    struct parquet_group *group;
    size_t group_count;
    XXH3_state_t *hash;
};

static void dr_auto_input(struct input *in)
{
    dr_free(in->footer);
    dr_free(in->group);
    (void)XXH3_freeState(in->hash);
}

static enum dr_code fail_changed(const struct input *in, struct dr_err *err)
{
    return dr_fail(err, DR_CORRUPT, "%s/%s has changed since it was written",
                   dr_tier_place_name(in->io->place), in->file->name);
}

static enum dr_code read_footer(struct input *in, struct dr_err *err)
{
    const struct dr_tier_file *f = in->file;
    uint8_t tail[PARQUET_TAIL_BYTES];
    DR_TRY(
        dr_tier_place_read(in->io->place, f->name, f->bytes - sizeof tail, tail, sizeof tail, err));
    const size_t bytes = parquet_footer_bytes(tail) + sizeof tail;
    if (bytes > f->bytes || bytes > FOOTER_BYTES_MAX) {
        return fail_changed(in, err);
    }
    in->footer = dr_malloc(bytes);
    DR_TRY(dr_tier_place_read(in->io->place, f->name, f->bytes - bytes, in->footer, bytes, err));
    if (XXH3_64bits(in->footer, bytes) != f->checksum) {
        return fail_changed(in, err);
    }
    return parquet_read_groups(in->footer, bytes, &in->group, &in->group_count, err);
}

/* Checks a part's bytes, and appends them to `to` unless that is NULL. */
static enum dr_code read_part(struct input *in, const struct dr_tier_part *part,
                              const struct parquet_group *first, struct output *to,
                              struct dr_err *err)
{
    const struct parquet_group *last = first + part->groups - 1;
    const uint64_t upto = last->offset + last->bytes;
    const size_t piece_bytes = upto - first->offset < 4UL * MIB ? upto - first->offset : 4UL * MIB;
    DR_AUTO(free) char *piece = dr_malloc(piece_bytes);
    (void)XXH3_64bits_reset(in->hash);
    for (uint64_t at = first->offset; at < upto; at += piece_bytes) {
        const size_t bytes = upto - at < piece_bytes ? upto - at : piece_bytes;
        DR_TRY(go_on(in->io, err));
        DR_TRY(dr_tier_place_read(in->io->place, in->file->name, at, piece, bytes, err));
        (void)XXH3_64bits_update(in->hash, piece, bytes);
        if (to != nullptr) {
            DR_TRY(write_bytes(to, piece, bytes, err));
        }
    }
    for (const struct parquet_group *group = first; to != nullptr && group <= last; group++) {
        parquet_adopt_group(to->parquet.writer, group);
    }
    return XXH3_64bits_digest(in->hash) == part->checksum ? DR_OK : fail_changed(in, err);
}

static enum dr_code read_parts(const struct dr_tier_io *io, const struct dr_tier_file *file,
                               struct output *to, struct dr_err *err)
{
    DR_AUTO(input) struct input in = {.io = io, .file = file, .hash = XXH3_createState()};
    size_t at = 0;
    if (in.hash == nullptr) {
        return dr_fail_nomem(err);
    }
    DR_TRY(read_footer(&in, err));
    for (size_t i = 0; i < file->part_count; i++) {
        const struct dr_tier_part *part = &file->part[i];
        if (part->groups == 0 || part->groups > in.group_count - at) {
            return fail_changed(&in, err);
        }
        if (!part->is_dropped) {
            DR_TRY(read_part(&in, part, &in.group[at], to, err));
        }
        at += part->groups;
    }
    return at == in.group_count ? DR_OK : fail_changed(&in, err);
}

enum dr_code dr_tier_copy_parts(const struct dr_tier_io *io, struct dr_tier_file *const *from,
                                size_t count, struct dr_tier_file *file, struct dr_err *err)
{
    DR_AUTO(output) struct output o = {.io = io, .file = file};
    DR_TRY(begin_file(&o, err));
    for (size_t i = 0; i < count; i++) {
        DR_TRY(read_parts(io, from[i], &o, err));
    }
    return end_file(&o, err);
}

enum dr_code dr_tier_verify_file(const struct dr_tier_io *io, const struct dr_tier_file *file,
                                 struct dr_err *err)
{
    char magic[MAGIC_BYTES];
    DR_TRY(dr_tier_place_read(io->place, file->name, 0, magic, sizeof magic, err));
    if (memcmp(magic, "PAR1", sizeof magic) != 0) {
        return fail_changed(&(struct input){.io = io, .file = file}, err);
    }
    return read_parts(io, file, nullptr, err);
}
