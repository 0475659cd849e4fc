/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a framed export: pieces that begin with their length in eight hexadecimal digits, then one
 * of length 0 and the summary as JSON. Main thread. */
#include "cli/commands/get_back/download.h"

#include <stdlib.h>
#include <string.h>

#include "base/json_build.h"
#include "cli/remote/remote.h"

constexpr int LENGTH_DIGITS = 8;
constexpr size_t SUMMARY_BYTES_MAX = 1024 * 1024;
constexpr size_t PATH_BYTES = 64;
constexpr size_t WHEN_BYTES = 40;

struct reader {
    const struct dr_download *download;
    char length[LENGTH_DIGITS + 1];
    size_t length_bytes, piece_bytes; /* that have come, and that are still to come */
    bool has_ended;
    struct dr_str summary;
    struct dr_err failure;
};

static bool take_digit(struct reader *r, char digit)
{
    r->length[r->length_bytes++] = digit;
    if (r->length_bytes < LENGTH_DIGITS) {
        return true;
    }
    r->length_bytes = 0;
    r->piece_bytes = strtoul(r->length, nullptr, 16);
    r->has_ended = r->piece_bytes == 0;
    return strspn(r->length, "0123456789abcdef") == LENGTH_DIGITS;
}

static bool take(void *arg, const char *data, size_t bytes)
{
    struct reader *r = arg;
    const char *end = data + bytes;
    while (data < end && !r->has_ended) {
        const size_t left = (size_t)(end - data);
        const size_t used = r->piece_bytes < left ? r->piece_bytes : left;
        if (used == 0 && !take_digit(r, *data++)) {
            (void)dr_fail(&r->failure, DR_UNREACHABLE, "this is not an export from drover");
            return false;
        }
        if (used > 0 && r->download->write(r->download->arg, data, used, &r->failure) != DR_OK) {
            return false;
        }
        data += used;
        r->piece_bytes -= used;
    }
    dr_str_addn(&r->summary, data, (size_t)(end - data));
    return r->summary.len <= SUMMARY_BYTES_MAX;
}

/* Release *out in any case. */
static enum dr_code make_body(const struct dr_download *d, json_t **out, struct dr_err *err)
{
    const struct dr_archive_view *look = d->look;
    json_t *filter = nullptr;
    char since[WHEN_BYTES];
    char until[WHEN_BYTES];
    *out = json_pack(
        "{s:s, s:b, s:b, s:b, s:s*, s:s*, s:s*}", "format", d->options->format, "exact",
        (int)d->options->is_exact, "allow_damage", 1, "framed", 1, "table", look->table, "since",
        look->from != 0 ? dr_wall_text(look->from, since, sizeof since) : nullptr, "until",
        look->upto != 0 ? dr_wall_text(look->upto - 1, until, sizeof until) : nullptr);
    if (look->filter != nullptr) {
        DR_TRY(dr_json_parse("filter", look->filter, strlen(look->filter), &filter, err));
        dr_json_put(out, "filter", filter);
    }
    if (look->key_count > 0) {
        json_t *keys = json_array();
        for (size_t i = 0; i < look->key_count; i++) {
            dr_json_push(&keys, json_string(look->key[i]));
        }
        dr_json_put(out, "keys", keys);
    }
    return *out == nullptr ? dr_fail(err, DR_USAGE, "arguments for a daemon must be valid UTF-8")
                           : DR_OK;
}

enum dr_code dr_cli_download(struct dr_cli *c, const struct dr_download *download,
                             json_t **summary_out, struct dr_err *err)
{
    char path[PATH_BYTES];
    int64_t op_id = download->op_id;
    DR_AUTO(json) json_t *body = nullptr;
    DR_AUTO(json) json_t *answer = nullptr;
    struct reader r = {.download = download};
    *summary_out = nullptr;
    DR_TRY(op_id != 0 ? DR_OK : dr_cli_id(c, 0, &op_id, err));
    DR_TRY(make_body(download, &body, err));
    (void)snprintf(path, sizeof path, "/operations/%lld/archive/export", (long long)op_id);
    const struct dr_cli_request request = {.method = "POST",
                                           .path = path,
                                           .body = body,
                                           .is_repeatable = true,
                                           .is_slow = true,
                                           .take = take,
                                           .take_arg = &r};
    enum dr_code rc = dr_cli_request(c, &request, &answer, err);
    if (r.failure.code != DR_OK) {
        *err = r.failure;
        rc = err->code;
    } else if (rc == DR_UNKNOWN ||
               (rc == DR_OK &&
                (!r.has_ended || dr_json_parse("summary", dr_str_text(&r.summary), r.summary.len,
                                               summary_out, err) != DR_OK))) {
        rc = dr_fail(err, DR_UNREACHABLE,
                     "the export was cut off; see the daemon's log, and run the command again");
    }
    dr_str_fini(&r.summary);
    return rc;
}
