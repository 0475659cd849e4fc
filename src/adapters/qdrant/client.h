/* SPDX-License-Identifier: Apache-2.0 */
/* Calls to Qdrant's HTTP API. A client belongs to one thread at a time, and each call blocks.
 *
 *   http[s]://[:API_KEY@]host[:6333][/prefix]?password_env=NAME&ca_file=PATH&timeout=SECONDS
 *
 * Without a key in the URL or password_env, QDRANT_API_KEY is used if it is set.
 *
 * Calls on points keep to the collection's limits (limits.c). They may wait for their turn, and a
 * list of points or ids may be sent in parts, so a write that fails may have been done in part. */
#pragma once

#include "base/json.h"
#include "base/json_scan.h"

constexpr size_t DR_QDRANT_ANSWER_BYTES_MAX = 256 * 1024 * 1024;
constexpr int DR_QDRANT_CALLS_MAX = 4; /* at once */

struct dr_qdrant; /* opaque */

struct dr_qdrant_call {
    const char *method;
    const char *collection; /* if set, "/collections/NAME" precedes the path; encoded here */
    const char *path;       /* with its query, such as "/points?wait=true"; NULL: "" */
    const char *body;       /* JSON text, or NULL */
    size_t body_bytes;      /* 0: strlen */
    bool is_write;          /* a failure that leaves the outcome open is then DR_UNKNOWN */
};

struct dr_qdrant_answer {
    char *text;                 /* owns the rest */
    struct dr_json_span result; /* the member "result", or the whole answer if it has none */
    uint32_t status;            /* of HTTP, also after a failure; 0: there was no answer */
};

/* Sends nothing yet. DR_INPUT for a bad URL, DR_UNSUPPORTED in a build without HTTP. */
DR_MUST enum dr_code dr_qdrant_open(const char *url, struct dr_qdrant **out, struct dr_err *err);
void dr_qdrant_close(struct dr_qdrant *q); /* accepts NULL */

/* `out` may be NULL; otherwise release it in any case. DR_INPUT (400, 422), DR_DENIED (401, 403),
 * DR_NOT_FOUND, DR_EXISTS (409), DR_BUSY (429), DR_FULL (507). Any other failure, and a write whose
 * status is not "completed" although it has one, is DR_UNKNOWN for a write that may have been sent,
 * and otherwise DR_UNREACHABLE. */
DR_MUST enum dr_code dr_qdrant_send(struct dr_qdrant *q, const struct dr_qdrant_call *call,
                                    struct dr_qdrant_answer *out, struct dr_err *err);
/* Sends up to DR_QDRANT_CALLS_MAX calls at once, waits for all, and returns the first failure. */
DR_MUST enum dr_code dr_qdrant_send_all(struct dr_qdrant *q, const struct dr_qdrant_call *calls,
                                        size_t count, struct dr_qdrant_answer *out,
                                        struct dr_err *err);
/* Waits now, so that the next write to that collection need not. */
void dr_qdrant_await_write(struct dr_qdrant *q, const char *name);
void dr_qdrant_answer_fini(struct dr_qdrant_answer *a);
#define dr_auto_qdrant_answer dr_qdrant_answer_fini

/* The same with the result as a tree (json_decref). Integers above 2^63 - 1 become strings of their
 * digits. Not for points, whose text should be passed on as it is. */
DR_MUST enum dr_code dr_qdrant_ask(struct dr_qdrant *q, const struct dr_qdrant_call *call,
                                   json_t **result_out, struct dr_err *err);
/* Reads JSON text in that way. DR_CORRUPT if it is malformed. */
DR_MUST enum dr_code dr_qdrant_parse(struct dr_json_span text, json_t **out, struct dr_err *err);
